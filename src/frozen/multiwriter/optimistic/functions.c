/*
 * functions.c - the SQL functions of replicated tables: paxos_execute(), paxos_define() and paxos_dump_tables().
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "funcapi.h"
#include "utils/array.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/api/arguments.h"
#include "frozen/multiwriter/optimistic/ddl_submit.h"
#include "frozen/multiwriter/optimistic/paxos_execute.h"
#include "frozen/multiwriter/snapshot.h"

PG_FUNCTION_INFO_V1(paxos_execute);
PG_FUNCTION_INFO_V1(paxos_define);
PG_FUNCTION_INFO_V1(paxoskv_restore_ddl);
PG_FUNCTION_INFO_V1(paxos_dump_tables);

/*
 * Like paxos_put() it takes effect when it returns, whatever becomes of the transaction around it.  One that has a snapshot
 * of its own for all of its statements could not see what others did meanwhile.
 */
static void check_isolation(void)
{
	if (IsolationUsesXactSnapshot())
		ereport(ERROR, (errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
						errmsg("paxos_execute() cannot run under REPEATABLE READ or SERIALIZABLE"),
						errhint("Use ordinary statements instead. Their changes are replicated at COMMIT.")));
}

Datum paxos_execute(PG_FUNCTION_ARGS)
{
	TextParameters parameters;
	TextArgument sql;
	TextArgument request_id;

	client_check_may_write("paxos_execute()");
	sql = sql_text_argument(fcinfo, 0, "sql");
	if (!PG_ARGISNULL(1))
		deconstruct_array(PG_GETARG_ARRAYTYPE_P(1), TEXTOID, -1, false, TYPALIGN_INT, &parameters.values,
						  &parameters.nulls, &parameters.n);
	request_id = sql_request_id_argument(fcinfo, 3);
	check_isolation();
	client_wait_for_read(sql_consistency_argument(fcinfo, 2));
	PG_RETURN_JSONB_P(
		execute_replicated(pnstrdup(sql.data, sql.length), PG_ARGISNULL(1) ? NULL : &parameters, request_id));
}

Datum paxos_define(PG_FUNCTION_ARGS)
{
	DdlCall call = {.clock = GetCurrentTransactionStartTimestamp()};

	client_check_may_write("paxos_define()");
	call.sql = sql_text_argument(fcinfo, 0, "sql");
	call.request_id = sql_request_id_argument(fcinfo, 1);
	PG_RETURN_INT64((int64) ddl_submit(call));
}

/* For the scripts of paxos_dump_tables(): 'now' in an old statement means what it meant then. */
Datum paxoskv_restore_ddl(PG_FUNCTION_ARGS)
{
	DdlCall call = {.clock =
						PG_ARGISNULL(1) ? GetCurrentTransactionStartTimestamp() : PG_GETARG_TIMESTAMPTZ(1),
					.is_restore = true};

	client_check_may_write("paxoskv.restore_ddl()");
	call.sql = sql_text_argument(fcinfo, 0, "sql");
	PG_RETURN_INT64((int64) ddl_submit(call));
}

Datum paxos_dump_tables(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	replicated_dump((ReturnSetInfo *) fcinfo->resultinfo);
	PG_RETURN_NULL();
}
