/*
 * row_key.h - chooses the columns by which other nodes find a table's old rows (M10).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_ROW_KEY_H
#define PAXOSKV_PRIMARY_CAPTURE_ROW_KEY_H

#include "postgres.h"

#include "frozen/rows/table.h"

/* Up to this many old rows, lookups in a non-unique index are cheaper than a scan. */
#define FEW_OLD_ROWS 100

/* Sets the table's key to the columns of its best plain B-tree, if any.  Returns whether that key is unique. */
extern bool row_key_choose(ReplicatedTable *table, int n_old_rows);
/* Adds the columns that help to find rows whose key is not unique.  "sample" is one of the old rows. */
extern void row_key_widen(ReplicatedTable *table, int n_old_rows, TupleTableSlot *sample);
/* Removes those of the added columns that would be expensive to send for this row.  The first n_kept were not added. */
extern void row_key_drop_long_columns(ReplicatedTable *table, int n_kept, TupleTableSlot *row);
/* Returns the columns in the index's keys and predicate, offset by FirstLowInvalidHeapAttributeNumber. */
extern Bitmapset *row_key_index_columns(Relation index);

#endif /* PAXOSKV_PRIMARY_CAPTURE_ROW_KEY_H */
