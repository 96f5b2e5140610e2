/*
 * admin_functions.h - keeps blanket grants from giving access to the administrative functions.
 */
#ifndef PAXOSKV_API_ADMIN_FUNCTIONS_H
#define PAXOSKV_API_ADMIN_FUNCTIONS_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Returns the statement to run.  A GRANT or REVOKE ON ALL FUNCTIONS may be copied, to leave out administrative functions. */
extern PlannedStmt *admin_functions_omit_from_grant(PlannedStmt *statement);

/* Revokes what default privileges have granted on them.  Only for the end of the install script. */
extern void admin_functions_revoke_defaults(void);

/* Called before any function is executed.  Raises 42501 if it is administrative, and the user has only a blanket grant. */
extern void admin_functions_check_caller(Oid function);

/* Returns a warning for paxos_status() if a blanket grant includes them, or else the empty string. */
extern const char *admin_functions_warning(void);

/* Revokes the administrative functions from the roles whose blanket grant this marker reveals. */
extern void admin_functions_revoke_blanket(const char *marker);

#endif /* PAXOSKV_API_ADMIN_FUNCTIONS_H */
