/*
 * sequences.h - sequences in schema "replicated" (W13).
 *
 * nextval() cannot wait for other nodes, so each node has its own copy of a sequence and returns only its own
 * share of the values.  All copies advance together, past the values that any node has used.  A copy's
 * position is local state, and never decides whether a command takes effect.
 */
#ifndef PAXOSKV_MULTIWRITER_SEQUENCES_H
#define PAXOSKV_MULTIWRITER_SEQUENCES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/pg_list.h"

#define SEQUENCE_SHARES 16

/* An integer column that owns a sequence. */
typedef struct SequenceColumn
{
	Oid sequence;
	Oid table;
	AttrNumber column;
	Oid type;
	struct SequenceCopy *copy; /* private; NULL until a number is noted */
} SequenceColumn;

/* Returns the table's integer columns that own a sequence, as a list of SequenceColumn. */
extern List *sequences_of_table(Oid table);
/* Whether an integer column owns it and no other default uses it, so that apply sees its numbers in the rows. */
extern bool sequence_shows_in_rows(Oid sequence);
/* Returns the sequence's type: smallint, integer or bigint. */
extern Oid sequences_type(Oid sequence);

/* Gives a sequence that DDL has just created this node's increment and start. */
extern void sequence_divide(Oid sequence);
/* Makes it an ordinary sequence again, which continues beyond the shares of all nodes. */
extern void sequence_unite(Oid sequence);

/*
 * Gets the last value that this node's copy has returned or passed.  Returns false if there is none, or if
 * the copy is exhausted.
 */
extern bool sequence_last(Oid sequence, int64 *last);
/* A number beyond all that this node's copy has returned or passed, for RESTART or sequence_advance_to(). */
extern int64 sequence_next(Oid sequence);

/* Moves this node's copy into its share, after setval(), RESTART or a change of members. */
extern void sequence_align(Oid sequence);
/* Moves all copies in a clone of the donor's database from its share into this node's (T9). */
extern void sequences_take_over(uint32 donor);
/* Aligns the copy, and advances it to the position of another node's copy. */
extern void sequence_advance_to(Oid sequence, int64 next);
/* Aligns the copy, and advances it past a used value.  A value far ahead cannot use up over half the range. */
extern void sequence_advance_past(Oid sequence, int64 number);

/* The same for many rows of a table with these columns: note each row, then advance once.  old: what the row replaces, or NULL. */
extern void sequences_note_row(const List *columns, TupleTableSlot *row, TupleTableSlot *old);
extern void sequences_advance_to_noted(const List *columns);

/* Advances the sequences of a table past the numbers in its rows, which it scans with the active snapshot. */
extern void sequences_advance_past_rows(Oid table);

#endif /* PAXOSKV_MULTIWRITER_SEQUENCES_H */
