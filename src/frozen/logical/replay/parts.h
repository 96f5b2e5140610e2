/*
 * parts.h - reads the steps of a transaction from its parts in the replay queue (M20).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_PARTS_H
#define PAXOSKV_PRIMARY_REPLAY_PARTS_H

#include "postgres.h"

#include "frozen/logical/replay_queue.h"
#include "frozen/logical/spool.h"

/* Passes the part to steps_cut(). */
extern void parts_cut_one(const QueuedPart *part, StringInfo pending, StepVisitor visit, void *argument);
/*
 * The same for a transaction's parts after one slot and through another, each of which may be 0.  Raises an error, before it visits
 * any step, unless both belong to the same transaction.
 */
extern void parts_cut_through(Relation queue, uint64 after_slot, uint64 last_slot, StringInfo pending,
							  StepVisitor visit, void *argument);

#endif /* PAXOSKV_PRIMARY_REPLAY_PARTS_H */
