/*
 * paxos_execute.h - paxos_execute(), which runs SQL on replicated tables as one transaction.
 */
#ifndef PAXOSKV_MULTIWRITER_OPTIMISTIC_PAXOS_EXECUTE_H
#define PAXOSKV_MULTIWRITER_OPTIMISTIC_PAXOS_EXECUTE_H

#include "postgres.h"

#include "executor/spi.h"
#include "lib/stringinfo.h"
#include "tcop/dest.h"
#include "utils/jsonb.h"

#include "store/client/client.h"

typedef struct TextParameters
{
	int n;
	Datum *values; /* texts */
	bool *nulls;
} TextParameters;

/*
 * Runs SQL as one transaction, retrying it after conflicts, and returns the result object of paxos_execute().
 * Raises 22023 if the SQL needs more parameters than are given.  "parameters" may be NULL.
 */
extern Jsonb *execute_replicated(const char *sql, const TextParameters *parameters, TextArgument request_id);

/* ---------------------------------------------------------------- paxos_execute_result.c */

/* The rows that a statement returns, collected as a JSON array. */

typedef struct ReturnedRows ReturnedRows;

/* Allocates in the current context.  With as_text, the array is also kept as text and must fit in a command. */
extern ReturnedRows *returned_create(bool as_text);
/* The receiver keeps the rows of the last statement that returns any, and raises 54000 if they are too large. */
extern DestReceiver *returned_receiver(ReturnedRows *rows);
extern void returned_discard(ReturnedRows *rows);
/* Sets the row count to "processed", unless the statement returned rows. */
extern void returned_finish(ReturnedRows *rows, uint64 processed);

/* Appends the members "rows" and "returned" of a JSON object.  Needs as_text. */
extern void returned_append_text(const ReturnedRows *rows, StringInfo to);
/* Parses the output of returned_append_text(), allocating in the current memory context. */
extern ReturnedRows *returned_from_text(const char *members);
/* Returns an object with the keys "rows", "returned" and "revision".  A revision of 0 becomes null. */
extern Jsonb *returned_as_jsonb(const ReturnedRows *rows, uint64 revision);

#endif /* PAXOSKV_MULTIWRITER_OPTIMISTIC_PAXOS_EXECUTE_H */
