/*
 * sequences.h - replicates the positions of sequences in replicated schemas (M19).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_SEQUENCES_H
#define PAXOSKV_PRIMARY_CAPTURE_SEQUENCES_H

#include "postgres.h"

#include "primary/spool.h"

/* The transaction may move a sequence: by DDL or an identity column, or by the function that is about to be called. */
extern void moved_sequences_expect(void);
extern void moved_sequences_note_function(Oid function);
/* At the end of a top-level statement: tells other sessions which sequences this one has moved. */
extern void moved_sequences_publish(void);

/* At COMMIT: spools the sequences that any session has moved.  After the verdict: notes that these are in the log. */
extern void moved_sequences_send(void);
extern void moved_sequences_confirm(void);
extern void moved_sequences_xact_event(XactEvent event);
extern void moved_sequences_subxact_event(SubXactEvent event);

/* Spools the position of every replicated sequence.  Waits for no lock. */
extern void sequences_send_all(void);
extern void sequence_send_position(StepSink sink, Oid sequence, bool may_move_back);
extern void sequence_replay_position(Oid sequence, int64 value, bool is_called, bool may_move_back);

#endif /* PAXOSKV_PRIMARY_CAPTURE_SEQUENCES_H */
