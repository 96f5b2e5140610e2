/*
 * restart_drain.h - ends the sessions between their transactions before a planned restart (CF7).
 */
#ifndef PAXOSKV_SHARED_RESTART_DRAIN_H
#define PAXOSKV_SHARED_RESTART_DRAIN_H

#include "postgres.h"

#include "pg_compat.h"

/* For the consensus worker.  The drain lasts until the server has restarted. */
extern void restart_drain_begin(void);
extern bool restart_drain_is_done(void);

extern bool restart_is_draining(void);
/* These end a client's session during the drain: at its login, before it begins a transaction, or in a relay that is idle. */
extern void restart_drain_check_login(const char *role);
extern void restart_drain_check_statement(void);
pg_noreturn extern void restart_drain_end_session(void);

#endif /* PAXOSKV_SHARED_RESTART_DRAIN_H */
