/*
 * pacing.h - slows down the primary's writers while no other node could take over promptly (M36).
 */
#ifndef PAXOSKV_PRIMARY_TERM_PACING_H
#define PAXOSKV_PRIMARY_TERM_PACING_H

#include "postgres.h"

#include "primary/term/report.h"

/* For replay, after a batch of that many slots and transactions.  A batch with DDL counts no transactions. */
extern void pacing_note_batch(uint64 duration_us, uint64 n_slots, int n_transactions);
/* For the primary's keeper.  Takes the report of the best successor, or of the one that a transfer is waiting for. */
extern void pacing_follow(const NodeReport *successor, bool is_awaited);
/* For a session: before a transaction's first write, and when it commits in that many parts (M20). */
extern void pacing_wait(void);
extern void pacing_note_commit(uint64 n_parts);

#endif /* PAXOSKV_PRIMARY_TERM_PACING_H */
