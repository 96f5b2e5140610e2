/*
 * pacing.h - slows down the primary's writers while no other node could take over promptly (M36).
 */
#ifndef PAXOSKV_PRIMARY_TERM_PACING_H
#define PAXOSKV_PRIMARY_TERM_PACING_H

#include "postgres.h"

#include "libs/command/steps.h"
#include "frozen/term/report.h"
#include "store/engine/engine.h"

/* For replay: around each transaction, before each of its steps, after each STEP_TABLE, and after a batch of that many slots. */
extern void pacing_begin_replay(void);
extern void pacing_note_step(enum step_kind kind, uint32 length);
extern void pacing_note_table(const char *payload, uint32 length);
extern void pacing_end_replay(void);
extern void pacing_note_batch(uint64 duration_us, uint64 n_slots);
/* For the keeper of a node that lags. */
extern void pacing_report_costs(NodeReport *report, EngineProgress progress, uint64 now);
/* For the primary's keeper.  Takes the report of the best successor, or of the one that a transfer is waiting for. */
extern void pacing_follow(const NodeReport *successor, bool is_awaited);
/* For XACT_EVENT_COMMIT of a transaction that has gone through the log, before its spool is reset. */
extern void pacing_note_commit(uint64 bytes);

#endif /* PAXOSKV_PRIMARY_TERM_PACING_H */
