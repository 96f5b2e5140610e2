/*
 * sequences.h - replicates the positions of sequences in replicated schemas (M19).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_SEQUENCES_H
#define PAXOSKV_PRIMARY_CAPTURE_SEQUENCES_H

#include "postgres.h"

#include "frozen/logical/spool.h"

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

/* These are callbacks of the Replicator. */
extern List *moved_sequences_finish_term(uint64 term);
extern bool drawn_numbers_exist(bool only_changes);
extern void drawn_numbers_save(StringInfo record);
extern void drawn_numbers_restore(StringInfo record);

extern void sequence_send_position(StepSink sink, Oid sequence, bool may_move_back);
/*
 * These send the positions of all idle sequences.  After the first, each secondary takes them over; after the second, it logs and
 * advances those that are behind.  Only the checker calls them, because they may commit the current transaction and start a new one.
 */
extern void sequences_send_all(void);
extern void sequences_compare(void);

/* These take the fields of a STEP_SEQUENCE.  The second is for a skipped transaction, and returns false if the position does not fit. */
extern void sequence_replay_position(Oid sequence, const List *fields);
extern bool sequence_salvage_position(const List *fields);
/* Called before a statement is replayed. */
extern void sequences_prepare_for_ddl(Node *statement);

#endif /* PAXOSKV_PRIMARY_CAPTURE_SEQUENCES_H */
