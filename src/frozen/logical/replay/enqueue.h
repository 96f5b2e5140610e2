/*
 * enqueue.h - the TableEngine's callbacks for apply, which queue the primary's transactions for replay.
 *
 * Apply never waits for the schemas themselves, so nothing that happens there can delay keys.
 */
#ifndef PAXOSKV_ENGINES_LOGICAL_REPLAY_ENQUEUE_H
#define PAXOSKV_ENGINES_LOGICAL_REPLAY_ENQUEUE_H

#include "postgres.h"

#include "store/engine/engine.h"

/* A reader that sees the applied slot must know that it may be in the queue. */
extern void steps_note_start(uint64 applied);
extern void steps_begin_batch(ReplayTarget target);
extern void steps_enqueue(uint64 slot, const struct operation *operation);
extern void steps_end_batch(uint64 applied);
extern void steps_publish(uint64 applied);
extern void steps_wake_replay(void);

#endif /* PAXOSKV_ENGINES_LOGICAL_REPLAY_ENQUEUE_H */
