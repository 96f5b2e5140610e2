/*
 * execute.c - paxos_execute(): SQL that changes replicated tables, all or nothing, on all nodes.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/jsonb.h"

#include "sql/arguments.h"
#include "sql/tables/attempt.h"
#include "sql/tables/parameters.h"

PG_FUNCTION_INFO_V1(paxos_execute);

typedef struct Execution
{
	const char *sql;
	bool has_parameters;
	TextParameters parameters;
	StringInfoData result; /* of the last statement, as members of a JSON object */
} Execution;

/* ---------------------------------------------------------------- running */

static void append_row(StringInfo to, HeapTuple row, TupleDesc columns)
{
	Datum record = heap_copy_tuple_as_datum(row, BlessTupleDesc(columns));

	appendStringInfoString(to, TextDatumGetCString(DirectFunctionCall1(row_to_json, record)));
}

static void note_result(Execution *execution)
{
	resetStringInfo(&execution->result);
	appendStringInfo(&execution->result, "\"rows\": " UINT64_FORMAT ", \"returned\": [", SPI_processed);
	for (uint64 i = 0; SPI_tuptable != NULL && i < SPI_tuptable->numvals; i++)
	{
		if (i > 0)
			appendStringInfoChar(&execution->result, ',');
		append_row(&execution->result, SPI_tuptable->vals[i], SPI_tuptable->tupdesc);
	}
	appendStringInfoChar(&execution->result, ']');
	/* Not all json is jsonb: that has to fail before the rows are changed. */
	(void) DirectFunctionCall1(jsonb_in, CStringGetDatum(psprintf("{%s}", execution->result.data)));
}

static void run(void *argument)
{
	Execution *execution = argument;
	int result;

	SPI_connect();
	if (execution->has_parameters)
		parameters_run(execution->sql, &execution->parameters);
	else if ((result = SPI_execute(execution->sql, false, 0)) < 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("paxos_execute() cannot run this: %s", SPI_result_code_string(result)),
				 errhint("It runs statements that read and change rows; BEGIN and COMMIT are its own.")));
	note_result(execution);
	SPI_finish();
}

/* ---------------------------------------------------------------- arguments and answer */

static void take_parameters(FunctionCallInfo fcinfo, Execution *execution)
{
	execution->has_parameters = !PG_ARGISNULL(1);
	if (execution->has_parameters)
		deconstruct_array(PG_GETARG_ARRAYTYPE_P(1), TEXTOID, -1, false, TYPALIGN_INT,
						  &execution->parameters.values, &execution->parameters.nulls,
						  &execution->parameters.n);
}

/* W14: what was asked, and not what came of it. */
static void make_digest(const Execution *execution, uint8 digest[STATEMENT_DIGEST_BYTES])
{
	StringInfoData asked;

	initStringInfo(&asked);
	appendStringInfo(&asked, "%zu:%s", strlen(execution->sql), execution->sql);
	for (int i = 0; i < execution->parameters.n; i++)
		if (execution->parameters.nulls[i])
			appendStringInfoString(&asked, "-:");
		else
		{
			const char *value = TextDatumGetCString(execution->parameters.values[i]);

			appendStringInfo(&asked, "%zu:%s", strlen(value), value);
		}
	state_hash_to_bytes(state_hash_bytes(STATEMENT_DIGEST_BYTES, asked.data, (uint32) asked.len), digest);
	pfree(asked.data);
}

static Datum answer(uint64 revision, const Execution *execution)
{
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfoString(&text, "{\"revision\": ");
	if (revision == 0)
		appendStringInfoString(&text, "null");
	else
		appendStringInfo(&text, UINT64_FORMAT, revision);
	appendStringInfo(&text, ", %s}", execution->result.data);
	return DirectFunctionCall1(jsonb_in, CStringGetDatum(text.data));
}

/*
 * Like paxos_put() it takes effect when it returns, whatever becomes of the transaction around it.  One that has a snapshot
 * of its own for all of its statements could not see what others did meanwhile.
 */
static void check_isolation(void)
{
	if (IsolationUsesXactSnapshot())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("paxos_execute() cannot run under REPEATABLE READ or SERIALIZABLE"),
				 errhint("Change the rows by ordinary statements there; COMMIT makes it so on all nodes.")));
}

Datum paxos_execute(PG_FUNCTION_ARGS)
{
	Execution execution = {0};
	uint8 digest[STATEMENT_DIGEST_BYTES];
	Attempt attempt = {
		.run = run, .argument = &execution, .one_snapshot = true, .digest = (const char *) digest};
	TextArgument sql;
	uint64 revision;

	sql_check_may_write("paxos_execute()");
	sql = sql_text_argument(fcinfo, 0, "sql");
	take_parameters(fcinfo, &execution);
	attempt.request_id = sql_request_id_argument(fcinfo, 3);
	check_isolation();
	client_wait_for_read(sql_consistency_argument(fcinfo, 2));
	execution.sql = pnstrdup(sql.data, sql.length);
	initStringInfo(&execution.result);
	attempt.answer = &execution.result;
	make_digest(&execution, digest);
	if (!attempt_find_answer(&attempt, &revision))
		revision = attempt_until_done(&attempt);
	return answer(revision, &execution);
}
