/*
 * hashed_rows.h - deletes rows from a table without a unique key, given their hashes (M10).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_HASHED_ROWS_H
#define PAXOSKV_PRIMARY_REPLAY_HASHED_ROWS_H

#include "postgres.h"

#include "access/genam.h"

#include "frozen/rows/row_writer.h"

typedef struct HashedRows HashedRows;

extern HashedRows *hashed_rows_begin(RowWriter *writer, MemoryContext parent);
/* Takes the payload of a STEP_DELETE.  The row may stay until hashed_rows_finish(). */
extern void hashed_rows_add(HashedRows *rows, const char *payload, uint32 length);
/* Deletes the rows and frees the set.  Returns false if some were not found. */
extern bool hashed_rows_finish(HashedRows *rows);

/* Begins a scan of a B-tree or hash index, with SnapshotSelf, for the entries that have these values. */
extern IndexScanDesc replay_scan_equal(Relation table, Relation index, const Datum *values,
									   const bool *nulls);

#endif /* PAXOSKV_PRIMARY_REPLAY_HASHED_ROWS_H */
