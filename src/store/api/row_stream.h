/*
 * row_stream.h - sends the rows of a set-returning function to the client while the function is still running (H10).
 *
 * The function fills its tuplestore as usual, sends those rows, and repeats that.  It returns with an empty tuplestore.
 */
#ifndef PAXOSKV_API_ROW_STREAM_H
#define PAXOSKV_API_ROW_STREAM_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "fmgr.h"

typedef struct RowStream
{
	Oid function;
	Tuplestorestate *rows;
	QueryDesc *query;
} RowStream;

/* Fails unless the statement does nothing but pass the function's rows to its client.  The function must have set up its result. */
extern RowStream row_stream_begin(FunctionCallInfo fcinfo);
/* Fails if the role has lost its privilege on the function, which PostgreSQL checks only when the statement starts. */
extern void row_stream_check(const RowStream *stream);
/* Returns the next row of the tuplestore, with its values extracted, or NULL. */
extern TupleTableSlot *row_stream_next(RowStream *stream);
/* Sends that row.  While the client does not read, this waits without a snapshot. */
extern void row_stream_send(RowStream *stream);
/* Empties the tuplestore and the output buffer.  If nothing was sent, this checks that the client is still there. */
extern void row_stream_flush(RowStream *stream, bool is_empty);

#endif /* PAXOSKV_API_ROW_STREAM_H */
