/*
 * events.h - what _PG_init() and src/hooks.c tell physical mode.  Outside that mode, these functions do nothing.
 */
#ifndef PAXOSKV_PHYSICAL_EVENTS_H
#define PAXOSKV_PHYSICAL_EVENTS_H

#include "postgres.h"

#include "access/xact.h"
#include "executor/execdesc.h"

#include "physical/utility.h"

/* Once the settings are known.  Returns true if paxoskv must stay inactive on this server. */
extern bool physical_stays_inactive(void);
/* In the postmaster, before it has started any process. */
extern void physical_start_server(void);
extern void physical_request_shmem(void);
/* After the store has attached, and again after each crash. */
extern void physical_attach_shmem(void);

/* The relay calls these two, so they run only in physical mode.  The first may still refuse the client. */
extern void physical_login_passed(const char *role);
extern void physical_login_failed(const char *role);

extern void physical_before_executor(const PlannedStmt *plan, int flags);
/* Calls run() in either mode. */
extern void physical_run_utility(Utility *utility, RunStatement run, void *argument);
/* The outermost statement has succeeded. */
extern void physical_end_statement(void);
extern void physical_note_function(Oid function);
/* For emit_log_hook. */
extern void physical_note_error(ErrorData *error);

/* The first phase of a commit or prepare: raises an error if the transaction must not end that way. */
extern void physical_refuse(XactEvent event);
/* The second phase, after which the commit waits for its quorum. */
extern void physical_submit(XactEvent event);
/* The third phase, for all other events. */
extern void physical_finish(XactEvent event);

#endif /* PAXOSKV_PHYSICAL_EVENTS_H */
