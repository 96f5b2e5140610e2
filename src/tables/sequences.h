/*
 * sequences.h - W13: sequences in schema "replicated", of which each node has its own.
 *
 * They rise by SEQUENCE_STEP, from another number on each node, so that rows that are inserted on two nodes at once have
 * different numbers.  Apply lifts them above what comes from elsewhere.
 */
#ifndef PAXOSKV_TABLES_SEQUENCES_H
#define PAXOSKV_TABLES_SEQUENCES_H

#include "postgres.h"

#include "nodes/pg_list.h"

#define SEQUENCE_STEP 16

/* A column that takes its numbers from a sequence. */
typedef struct SequenceColumn
{
	Oid sequence;
	Oid table;
	AttrNumber column;
} SequenceColumn;

/* Of a table, as a list of SequenceColumn. */
extern List *sequences_of_table(Oid table);
/* smallint, integer or bigint. */
extern Oid sequences_type(Oid sequence);

/*
 * Gives this node its part of those that are not in the list, or go on elsewhere now, but for those with a step of their own.
 * With SPI connected.
 */
extern void sequences_divide(const List *known);

/* A row has that number in its column: lifts the sequence above it if it could come to it, or is not in this node's part. */
extern void sequences_note(const SequenceColumn *column, int64 number);
/* Lifts all above what is there: after a crash, which may set them back, and with another's rows. */
extern void sequences_lift_all(void);

#endif /* PAXOSKV_TABLES_SEQUENCES_H */
