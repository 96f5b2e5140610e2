/*
 * execute.h - paxos_execute(): SQL that changes replicated tables in one call.
 */
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_EXECUTE_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_EXECUTE_H

#include "postgres.h"

#include "executor/spi.h"
#include "lib/stringinfo.h"
#include "tcop/dest.h"
#include "utils/jsonb.h"

#include "client/client.h"

typedef struct TextParameters
{
	int n;
	Datum *values; /* texts */
	bool *nulls;
} TextParameters;

/*
 * Runs SQL as one transaction on all nodes, retrying it after conflicts, and returns the result object of paxos_execute().
 * With parameters it must be a single statement (08P01 if their number is wrong); NULL allows several.
 */
extern Jsonb *execute_replicated(const char *sql, const TextParameters *parameters, TextArgument request_id);

/* ---------------------------------------------------------------- execute_result.c */

/*
 * Collects the rows that a statement returns as a JSON array, in memory of the order of its size.
 */

typedef struct ReturnedRows ReturnedRows;

/* In the current memory context.  With as_text the array is also kept as text, and has to fit into a command. */
extern ReturnedRows *returned_create(bool as_text);
/* It keeps the rows of the last statement that returns any.  54000 as soon as they are too many. */
extern DestReceiver *returned_receiver(ReturnedRows *rows);
extern void returned_discard(ReturnedRows *rows);
/* Gives the number of rows that the statement has changed, which counts unless it is one that returns rows. */
extern void returned_finish(ReturnedRows *rows, uint64 processed);

/* Appends the members "rows" and "returned" of a JSON object.  Needs as_text. */
extern void returned_append_text(const ReturnedRows *rows, StringInfo to);
/* The reverse, in the current memory context. */
extern ReturnedRows *returned_from_text(const char *members);
/* The object of "rows", "returned" and "revision", which is null for 0. */
extern Jsonb *returned_as_jsonb(const ReturnedRows *rows, uint64 revision);

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_EXECUTE_H */
