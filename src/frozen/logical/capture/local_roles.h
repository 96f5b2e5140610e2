/*
 * local_roles.h - keeps statements that run on one node only from changing replicated roles.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_LOCAL_ROLES_H
#define PAXOSKV_PRIMARY_CAPTURE_LOCAL_ROLES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Called in primary mode for any statement that will not be replicated, in any database.  Raises 0A000. */
extern void local_roles_check_statement(Node *statement);
/* Returns the RoleSpecs that the options of CREATE ROLE or ALTER GROUP name as members. */
extern List *members_in_options(const List *options);

#endif /* PAXOSKV_PRIMARY_CAPTURE_LOCAL_ROLES_H */
