/*
 * statements.h - which statements may run on this node in physical mode (U13, U28).
 */
#ifndef PAXOSKV_PHYSICAL_STATEMENTS_H
#define PAXOSKV_PHYSICAL_STATEMENTS_H

#include "postgres.h"

#include "physical/utility.h"

/* Waits until this node's data is known to be the cluster's, or raises an error. */
extern void physical_check_may_read(void);

extern void statements_check_plan(const PlannedStmt *plan, int flags);
extern void statements_run_utility(Utility *utility, RunStatement next, void *argument);
extern void statements_check_function(Oid function);
/* Before and after a statement: ends the session if this server can no longer serve it. */
extern void statements_check_server(void);
/* While the library is preloaded: guards pg_promote(), and keeps relayed sessions from changing the primary's physical slots unawares. */
extern void physical_watch_builtins(void);

#endif /* PAXOSKV_PHYSICAL_STATEMENTS_H */
