/*
 * watch_wait.h - waiting for changes of keys, as cheaply as can be for who makes them and for VACUUM.
 */
#ifndef PAXOSKV_CLIENT_WATCH_WAIT_H
#define PAXOSKV_CLIENT_WATCH_WAIT_H

#include "postgres.h"

#include "nodes/plannodes.h"

#include "store/client/client.h"
#include "store/shared/watch.h"

typedef struct WatchWait
{
	WatchCursor quiet; /* H8: up to here, nothing that the last watch_wait() waited for has happened */
	bool hidden;       /* its snapshot holds nothing back */
	bool ended;
} WatchWait;

/* From here on nothing is missed.  A process has only one wait at a time.  Unless its snapshot can be hidden, it waits a second at most. */
extern void watch_wait_begin(WatchWait *wait, const WatchedKeys *keys, bool hides_snapshot);
/* Until something has changed that may be wanted; false: the deadline has come (clock_ms()). */
extern bool watch_wait(WatchWait *wait, uint64 deadline);
extern void watch_wait_end(WatchWait *wait);
/* The same after an error; one of watch_wait() itself has done it. */
extern void watch_wait_failed(int code, Datum wait);

/* Returns the milliseconds until the deadline, or until shortly before statement_timeout. */
extern long watch_wait_time_left(uint64 deadline);

/* The plan of the client's running query, or NULL. */
extern const PlannedStmt *client_running_plan(void);
/* Whether the transaction has no snapshot that outlasts the running statement, and no transaction ID. */
extern bool client_has_only_own_snapshot(void);
/* Whether nothing in this transaction will read a table with a snapshot that it has now.  The plan is the calling statement's, or NULL. */
extern bool client_can_hide_snapshot(const PlannedStmt *plan);
/* Stops holding back VACUUM until the next snapshot is taken.  No existing snapshot may be used afterwards. */
extern void client_give_up_snapshot(void);
/*
 * For other long waits: does not hold back VACUUM if the statement does nothing else.  The caller must read no table until it has passed
 * false.
 */
extern void client_hide_snapshot(bool hides);
/* Sleeps once in that way, interruptibly. */
extern void client_sleep_without_snapshot(long ms);

#endif /* PAXOSKV_CLIENT_WATCH_WAIT_H */
