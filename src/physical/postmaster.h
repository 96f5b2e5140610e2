/*
 * postmaster.h - what the postmaster does in physical mode: it always starts as a standby, and restarts under the same process ID (U2, U14).
 */
#ifndef PAXOSKV_PHYSICAL_POSTMASTER_H
#define PAXOSKV_PHYSICAL_POSTMASTER_H

#include "postgres.h"

#include "physical/redo.h"

#include "pg_compat.h"

/* U39: why this run of the server does not begin its recovery. */
typedef enum Hold
{
	HOLD_NONE,
	HOLD_FOR_SPACE,
	HOLD_FOR_TABLESPACE,
	HOLD_FOR_CLONE,
	HOLD_FOR_OPERATOR
} Hold;

/* While the library is preloaded.  U26: whether the server is being restored from a backup, or has been, and must run without paxoskv. */
extern bool postmaster_runs_restored_data(void);
/* Likewise.  If a rejoin is pending, this carries it out and starts over. */
extern void postmaster_start(void);
/* Whenever shared memory is created, which includes the restart after a crash. */
extern void postmaster_start_as_standby(void);

/* In any child.  Unlike PostmasterIsAlive(), this is never late. */
extern bool postmaster_is_alive(void);

/* The rest is for workers.  From now on, the server starts again even after a failure that ends the postmaster. */
extern void postmaster_note_running(void);
/* Recovery has reached the end of the WAL, so its earlier failures no longer count. */
extern void postmaster_note_replayed(void);
extern Hold postmaster_hold(void);
extern const char *postmaster_explain_hold(void);
/* Whether recovery should get another attempt, which takes a restart. */
extern bool postmaster_should_end_hold(void);
/* Whether replay needs higher settings than this server has.  A restart raises them. */
extern bool postmaster_lacks_resources(void);
/* Whether this standby needs a restart to replay, or to accept connections. */
extern bool postmaster_has_stale_settings(void);
/* SIGINT requests a fast shutdown first, and SIGQUIT an immediate one.  If the server is being stopped anyway, it stays down. */
pg_noreturn extern void postmaster_restart(int signal_number);

/* See redo.c. */
extern void postmaster_redo_restored(XLogReaderState *record, RedoFunction next);

#endif /* PAXOSKV_PHYSICAL_POSTMASTER_H */
