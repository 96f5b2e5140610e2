/*
 * direct.h - replays small transactions straight from the log, in the apply worker's own transaction (M46).
 *
 * This is only a shortcut.  Whatever it declines or fails to do goes through the replay queue, and only the replay worker judges errors.
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_DIRECT_H
#define PAXOSKV_PRIMARY_REPLAY_DIRECT_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "libs/command/operation.h"

/* An OPERATION_STEPS whose command has taken effect.  It points into the batch's entry. */
typedef struct ChosenPart
{
	uint64 slot;
	struct operation operation;
} ChosenPart;

/* Call this before looking for receipts, and after the batch's entries have been chosen. */
extern void direct_replay_begin_batch(void);
/* Takes each transaction's last part, in order.  Returns false if the caller has to queue it. */
extern bool direct_replay_offer(ChosenPart part);
/* Replays what it has accepted.  Returns the ChosenParts for which there was no time, which the caller has to queue. */
extern List *direct_replay_run(void);

/* After the commit, and before the batch's transactions are announced in queued_slot. */
extern void direct_replay_publish(void);
/* After an abort.  Returns whether direct replay may have been the cause, in which case the next attempt queues everything. */
extern bool direct_replay_has_failed(const ErrorData *error);

#endif /* PAXOSKV_PRIMARY_REPLAY_DIRECT_H */
