/*
 * steps.h - apply's part of primary mode: it queues the primary's transactions for replay, and publishes the term.
 *
 * Apply never touches the schemas themselves, so nothing that happens there can delay keys.
 */
#ifndef PAXOSKV_APPLY_STEPS_H
#define PAXOSKV_APPLY_STEPS_H

#include "postgres.h"

#include "libs/command/command.h"

/* These run in a transaction with an active snapshot. */
extern void steps_begin_batch(void);
extern void steps_enqueue(uint64 slot, const struct operation *operation);
extern void steps_end_batch(uint64 applied);
/* Returns whether the operation is on one of primary mode's keys, and remembers that these must be read again. */
extern bool steps_note_key(const struct operation *operation);
/* Whether primary mode is in use, according to the rows that have been written so far. */
extern bool steps_term_exists(void);
/* Reads the keys if they have changed. */
extern void steps_read_term(void);
/* Reads the keys when apply starts, or resumes after a snapshot. */
extern void steps_read_all(void);
/* Likewise, but before the applied slot is published: a reader that sees that slot must know that it may be in the queue. */
extern void steps_note_start(uint64 applied);

/* After the commit and before the applied slot is published: publishes what the transaction has queued and read. */
extern void steps_publish(uint64 applied);
/* After the applied slot has been published. */
extern void steps_wake_replay(void);

#endif /* PAXOSKV_APPLY_STEPS_H */
