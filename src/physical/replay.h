/*
 * replay.h - watches a standby's replay, on which the time of a failover depends (U4, U37).
 */
#ifndef PAXOSKV_PHYSICAL_REPLAY_H
#define PAXOSKV_PHYSICAL_REPLAY_H

#include "postgres.h"

/* In the postmaster. */
extern void replay_install(void);

/*
 * U4: ends a pause of replay, or cancels all readers if it is waiting for one, regardless of max_standby_streaming_delay.  If an election
 * awaits this node, it goes on to terminate all clients.  Call this repeatedly.  It returns false if only a restart can still help.
 */
extern bool replay_clear_way(bool is_awaited);
/* Whether replay is paused, or waiting for a reader. */
extern bool replay_is_held(void);
extern bool replay_awaits_snapshot(void);
/* Whether replay is waiting for more WAL from the receiver. */
extern bool replay_awaits_stream(void);
/* For the WAL keeper: whether "recovery_min_apply_delay" is what keeps replay behind. */
extern bool replay_is_delayed(void);

/* For the WAL keeper, at every turn: estimates this node's backlog, and keeps the voters' backlogs within their limit. */
extern void replay_watch(void);
/* On the primary, before a commit. */
extern void replay_pace_commit(void);
/* U37: returns the voter for whose replay a failover would wait, and for how long.  Returns 0 if too few voters are running. */
extern uint32 replay_find_awaited(uint64 *replay_ms);

#endif /* PAXOSKV_PHYSICAL_REPLAY_H */
