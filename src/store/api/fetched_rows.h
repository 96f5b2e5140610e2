/*
 * fetched_rows.h - holds the rows that a scan has fetched from other shards, and finds those within given bounds.
 */
#ifndef PAXOSKV_API_FETCHED_ROWS_H
#define PAXOSKV_API_FETCHED_ROWS_H

#include "postgres.h"

#include "store/shards/route.h"

typedef struct FetchedRows FetchedRows;

/* All of these allocate in the current memory context, which must be the same one. */
extern FetchedRows *fetched_rows_read(const ShardRead *read);
/* Goes before the first row within the bounds, in the direction of the read.  Either bound can be NULL. */
extern void fetched_rows_restart(FetchedRows *rows, KeyRange bounds);
/* Fills in the columns of paxoskv.key_value, which stay valid until the next call.  Returns false after the last row. */
extern bool fetched_rows_next(FetchedRows *rows, Datum *values, bool *nulls);
extern void fetched_rows_end(FetchedRows *rows);

#endif /* PAXOSKV_API_FETCHED_ROWS_H */
