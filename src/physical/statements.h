/*
 * statements.h - which statements may run on this node in physical mode (U13, U28).  See EngineHooks.
 */
#ifndef PAXOSKV_PHYSICAL_STATEMENTS_H
#define PAXOSKV_PHYSICAL_STATEMENTS_H

#include "postgres.h"

#include "store/engine/hooks.h"

/* Waits until this node's data is known to be the cluster's, or raises an error. */
extern void physical_check_may_read(void);

extern void physical_executor_start(QueryDesc *query, int flags, RunStatement next, void *argument);
extern void physical_run_utility(Utility *utility, RunStatement next, void *argument);
extern void physical_end_statement(bool may_have_written);
extern void physical_object_access(ObjectAccessType access, Oid catalog, Oid object, int column,
								   void *argument);
/* While the library is preloaded: guards pg_promote(), and keeps relayed sessions from changing the primary's physical slots unawares. */
extern void physical_watch_builtins(void);

#endif /* PAXOSKV_PHYSICAL_STATEMENTS_H */
