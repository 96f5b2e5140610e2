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

/* From here on nothing is missed.  A process has only one wait at a time.  The plan is that of the calling statement, or NULL. */
extern void watch_wait_begin(WatchWait *wait, TextArgument partition, TextArgument prefix,
							 const PlannedStmt *plan);
/* Until something has changed that may be wanted; false: the deadline has come (clock_ms()). */
extern bool watch_wait(WatchWait *wait, uint64 deadline);
extern void watch_wait_end(WatchWait *wait);
/* The same after an error; one of watch_wait() itself has done it. */
extern void watch_wait_failed(int code, Datum wait);

/* The plan of the client's running query, or NULL. */
extern const PlannedStmt *client_running_plan(void);
/*
 * For other long waits: does not hold back VACUUM if the statement does nothing else.  The caller must read no table or catalog until it
 * has passed false, which it must also do after an error.
 */
extern void client_hide_snapshot(bool hides);
/* Sleeps once in that way, interruptibly. */
extern void client_sleep_without_snapshot(long ms);

#endif /* PAXOSKV_CLIENT_WATCH_WAIT_H */
