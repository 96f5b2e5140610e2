/*
 * speculation.h - replays the leading parts of a large transaction while it is still running on the primary (M47).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_SPECULATION_H
#define PAXOSKV_PRIMARY_REPLAY_SPECULATION_H

#include "postgres.h"

#include "frozen/logical/replay/replay.h"

/* Whether a transaction has begun to arrive that has not been tried yet. */
extern bool speculation_is_due(void);
/*
 * Replays its parts as they arrive, until any transaction in the queue is complete.  Calls on_poll() regularly.  Returns the slot of the last
 * part that it has read, or 0 if there was none; steps of that part may be left in replay->pending.  It gives up by raising an error.
 *
 * The caller may commit only if the first complete transaction in the queue continues that part, and only together with the rest of it.
 */
extern uint64 speculation_run(StepReplay *replay, void (*on_poll)(void));
/* Call this when the local transaction has ended, with the error if there was one.  Returns whether it was speculative. */
extern bool speculation_end(const ErrorData *error);

#endif /* PAXOSKV_PRIMARY_REPLAY_SPECULATION_H */
