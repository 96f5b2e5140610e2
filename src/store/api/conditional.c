/*
 * conditional.c - the SQL functions that write one key under a condition: insert, update, cas, cas_revision.
 *
 * Apply decides, in log order, from the row as it is then; the verdict is the same on all nodes and is what the
 * caller gets.
 */
#include "postgres.h"

#include "fmgr.h"

#include "store/api/arguments.h"

PG_FUNCTION_INFO_V1(paxos_insert);
PG_FUNCTION_INFO_V1(paxos_insert_any);
PG_FUNCTION_INFO_V1(paxos_update);
PG_FUNCTION_INFO_V1(paxos_update_any);
PG_FUNCTION_INFO_V1(paxos_cas);
PG_FUNCTION_INFO_V1(paxos_cas_any);
PG_FUNCTION_INFO_V1(paxos_cas_revision);
PG_FUNCTION_INFO_V1(paxos_cas_revision_any);

/* A put whose condition has no operand. */
static Datum put_if(FunctionCallInfo fcinfo, ValueArgument value_argument, const char *function,
					enum operation_precondition precondition)
{
	TextArgument request_id;
	struct operation operation;

	client_check_may_write(function);
	operation = sql_put_arguments(fcinfo, value_argument, 1, &request_id);
	operation.precondition = (uint8) precondition;
	PG_RETURN_BOOL(sql_submit_operations(&operation, 1, request_id).succeeded);
}

Datum paxos_insert(PG_FUNCTION_ARGS)
{
	return put_if(fcinfo, sql_text_argument, "paxos_insert()", PRECONDITION_ABSENT);
}

Datum paxos_insert_any(PG_FUNCTION_ARGS)
{
	return put_if(fcinfo, sql_any_argument, "paxos_insert()", PRECONDITION_ABSENT);
}

Datum paxos_update(PG_FUNCTION_ARGS)
{
	return put_if(fcinfo, sql_text_argument, "paxos_update()", PRECONDITION_EXISTS);
}

Datum paxos_update_any(PG_FUNCTION_ARGS)
{
	return put_if(fcinfo, sql_any_argument, "paxos_update()", PRECONDITION_EXISTS);
}

/* Expected NULL: the key is absent. */
static Datum put_if_value(FunctionCallInfo fcinfo, ValueArgument value_argument)
{
	TextArgument request_id;
	struct operation operation;

	client_check_may_write("paxos_cas()");
	operation = sql_put_arguments(fcinfo, value_argument, 2, &request_id);
	if (PG_ARGISNULL(1))
		operation.precondition = PRECONDITION_ABSENT;
	else
	{
		TextArgument expected = value_argument(fcinfo, 1, "expected");
		char *operand = palloc((Size) expected.length + 1);

		condition_set_value(&operation, COMPARE_EQUAL, expected.data, expected.length, operand);
	}
	PG_RETURN_BOOL(sql_submit_operations(&operation, 1, request_id).succeeded);
}

Datum paxos_cas(PG_FUNCTION_ARGS)
{
	return put_if_value(fcinfo, sql_text_argument);
}

Datum paxos_cas_any(PG_FUNCTION_ARGS)
{
	return put_if_value(fcinfo, sql_any_argument);
}

/* Expected NULL or 0: the key is absent. */
static Datum put_if_revision(FunctionCallInfo fcinfo, ValueArgument value_argument)
{
	char operand[PRECONDITION_NUMBER_BYTES];
	TextArgument request_id;
	struct operation operation;
	int64 expected;

	client_check_may_write("paxos_cas_revision()");
	operation = sql_put_arguments(fcinfo, value_argument, 2, &request_id);
	expected = PG_ARGISNULL(1) ? 0 : PG_GETARG_INT64(1);
	if (expected < 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("parameter \"%s\" must not be negative", "expected"),
						errhint("Pass a revision that a write returned, or 0 or NULL to require that the key "
								"does not exist.")));
	condition_set_number(&operation, PRECONDITION_REVISION, COMPARE_EQUAL, (uint64) expected, operand);
	PG_RETURN_BOOL(sql_submit_operations(&operation, 1, request_id).succeeded);
}

Datum paxos_cas_revision(PG_FUNCTION_ARGS)
{
	return put_if_revision(fcinfo, sql_text_argument);
}

Datum paxos_cas_revision_any(PG_FUNCTION_ARGS)
{
	return put_if_revision(fcinfo, sql_any_argument);
}
