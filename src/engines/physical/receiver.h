/*
 * receiver.h - whom the WAL receiver follows, and the fence that stops it (U3, U4).
 */
#ifndef PAXOSKV_ENGINES_PHYSICAL_RECEIVER_H
#define PAXOSKV_ENGINES_PHYSICAL_RECEIVER_H

#include "postgres.h"

#include "engines/physical/rules/steward.h"

/* In the postmaster. */
extern void receiver_install(void);

/* For the steward: see ACTION_FENCE and ACTION_FOLLOW. */
extern void receiver_fence(void);
extern void receiver_follow(uint64 term, struct wal_position reach);
/* U4: ends a pause of replay, and any query that it is waiting for, whatever max_standby_streaming_delay says. */
extern void receiver_clear_way(void);
/* Whether replay is waiting for more WAL from the receiver. */
extern bool receiver_is_replay_waiting(void);
/* Sets the facts about the stream.  Returns whether the receiver is parked, and has no permission to connect. */
extern bool receiver_describe(struct steward_facts *facts);

/* See Replicator.catch_up. */
extern bool receiver_catch_up(uint64 deadline);

#endif /* PAXOSKV_ENGINES_PHYSICAL_RECEIVER_H */
