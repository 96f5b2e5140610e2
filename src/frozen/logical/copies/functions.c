/*
 * functions.c - the SQL functions that begin and end the replication of schemas.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "funcapi.h"
#include "utils/array.h"

#include "pg_compat.h"
#include "store/api/result.h"
#include "store/client/client.h"
#include "store/client/errors.h"
#include "frozen/logical/copies/replicate.h"

PG_FUNCTION_INFO_V1(paxos_replicate);
PG_FUNCTION_INFO_V1(paxos_replicate_many);
PG_FUNCTION_INFO_V1(paxoskv_read_obstacles);
PG_FUNCTION_INFO_V1(paxos_stop_replicating);

static void check_call(FunctionCallInfo fcinfo, const char *function, const char *required_parameter)
{
	client_require_preloaded();
	client_require_database();
	client_check_may_write(function);
	if (required_parameter != NULL && PG_ARGISNULL(0))
		ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
						errmsg("parameter \"%s\" must not be null", required_parameter)));
}

Datum paxos_replicate(PG_FUNCTION_ARGS)
{
	check_call(fcinfo, "paxos_replicate()", "schema");
	PG_RETURN_INT64((int64) replicate_schemas(list_make1(NameStr(*PG_GETARG_NAME(0))), !PG_ARGISNULL(1)));
}

static List *schemas_argument(FunctionCallInfo fcinfo, const char *function)
{
	List *schemas = NIL;
	Datum *names;
	int n;

	check_call(fcinfo, function, "schemas");
	deconstruct_array(PG_GETARG_ARRAYTYPE_P(0), NAMEOID, NAMEDATALEN, false, TYPALIGN_CHAR, &names, NULL, &n);
	if (n == 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("parameter \"%s\" must not be empty", "schemas")));
	for (int i = 0; i < n; i++)
		schemas = lappend(schemas, NameStr(*DatumGetName(names[i])));
	return schemas;
}

Datum paxos_replicate_many(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64(
		(int64) replicate_schemas(schemas_argument(fcinfo, "paxos_replicate()"), !PG_ARGISNULL(1)));
}

Datum paxoskv_read_obstacles(PG_FUNCTION_ARGS)
{
	List *errors = replicate_find_obstacles(schemas_argument(fcinfo, "paxoskv.read_obstacles()"));
	ListCell *cell;

	InitMaterializedSRF(fcinfo, 0);
	foreach (cell, errors)
	{
		const ErrorData *error = lfirst(cell);
		const char *fields[] = {error->message, error->detail, error->hint};
		RowBuilder row = row_begin(lengthof(fields));

		for (int i = 0; i < (int) lengthof(fields); i++)
			row_add_text_or_null(&row, fields[i] != NULL ? fields[i] : "");
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

Datum paxos_stop_replicating(PG_FUNCTION_ARGS)
{
	check_call(fcinfo, "paxos_stop_replicating()", NULL);
	PG_RETURN_INT64((int64) replicate_stop(PG_ARGISNULL(0) ? NULL : NameStr(*PG_GETARG_NAME(0))));
}
