/*
 * receiver.h - whom the WAL receiver follows, and the fence that stops it (U3, U4).
 */
#ifndef PAXOSKV_PHYSICAL_RECEIVER_H
#define PAXOSKV_PHYSICAL_RECEIVER_H

#include "postgres.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/link/link.h"

/* Two messages of the streaming replication protocol. */
#define WAL_DATA 'w'
#define STATUS_UPDATE 'r'

/* In the postmaster. */
extern void receiver_install(void);

/* For the steward: see ACTION_FENCE, and the actions of a permit. */
extern void receiver_fence(void);
extern void receiver_permit(Permit permit);
/* Sets the facts about the stream.  Returns whether the receiver is parked, and has no permission to connect. */
extern bool receiver_describe(struct steward_facts *facts);

/* Waits until this node has replayed all that the primary has committed so far.  Returns false if it cannot, in time. */
extern bool receiver_catch_up(uint64 deadline);
/* U42: asks the primary for the end of its WAL, and returns the number of that ping. */
extern uint64 receiver_ping(void);
extern Pong receiver_last_pong(void);

/* ---- In the WAL receiver, while it stores or fetches WAL.  Those that use the connection exit after a failure or a fence. */

extern bool receiver_is_fenced(void);
/* Sleeps until the latch is set, at the longest. */
extern void receiver_pause(long ms);
/* Tells the steward that WAL has arrived. */
extern void receiver_note_progress(void);
/* Connects to the primary in order to store, in place of any earlier connection. */
extern void receiver_log_in(Permit permit);
/* Returns the columns of the result, which has at least one. */
extern List *receiver_query(const char *command);
extern Link *receiver_start_stream(XLogRecPtr start, TimeLineID timeline);
/* Returns 'd' for a message of the stream, 'c' at its end, or 0.  The body is valid until the next call. */
extern char receiver_read_stream(StringInfo body);
/* Returns false if that event has not occurred, in that time or before the latch was set. */
extern bool receiver_await_socket(int awaited, long ms);
/* Reports the link's failure. */
pg_noreturn extern void receiver_fail(void);

#endif /* PAXOSKV_PHYSICAL_RECEIVER_H */
