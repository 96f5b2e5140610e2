/*
 * receiver.h - whom the WAL receiver follows, and the fence that stops it (U3, U4).
 */
#ifndef PAXOSKV_PHYSICAL_RECEIVER_H
#define PAXOSKV_PHYSICAL_RECEIVER_H

#include "postgres.h"

#include "physical/board.h"

/* In the postmaster. */
extern void receiver_install(void);

/* For the steward: see ACTION_FENCE and ACTION_FOLLOW. */
extern void receiver_fence(void);
extern void receiver_follow(uint64 term, struct wal_position reach);
/* Sets the facts about the stream.  Returns whether the receiver is parked, and has no permission to connect. */
extern bool receiver_describe(struct steward_facts *facts);

/* Waits until this node has replayed all that the primary has committed so far.  Returns false if it cannot, in time. */
extern bool receiver_catch_up(uint64 deadline);
/* U42: asks the primary for the end of its WAL, and returns the number of that ping. */
extern uint64 receiver_ping(void);
extern Pong receiver_last_pong(void);

#endif /* PAXOSKV_PHYSICAL_RECEIVER_H */
