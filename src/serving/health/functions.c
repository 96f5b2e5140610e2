/*
 * functions.c - paxos_health(), the console's list of possible successors, and the sessions that a switchover would end.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"

#include "pg_compat.h"
#include "store/api/result.h"
#include "store/client/errors.h"
#include "serving/health/health.h"
#include "serving/term/report.h"
#include "serving/health/shards.h"

#define HEALTH_COLUMNS 5
#define SUCCESSOR_COLUMNS 3
#define PIN_COLUMNS 2

PG_FUNCTION_INFO_V1(paxos_health);
PG_FUNCTION_INFO_V1(paxoskv_read_successors);
PG_FUNCTION_INFO_V1(paxoskv_read_pins);

static void put_problem(FunctionCallInfo fcinfo, HealthVerdict verdict, const HealthProblem *problem)
{
	static const char *const names[] = {
		[HEALTHY] = "healthy", [DEGRADED] = "degraded", [UNAVAILABLE] = "unavailable"};
	RowBuilder row = row_begin(HEALTH_COLUMNS);

	row_add_text_or_null(&row, names[verdict]);
	row_add_int32_or_null(&row, problem->node_id);
	row_add_text_or_null(&row, problem->check);
	row_add_text_or_null(&row, problem->problem);
	row_add_text_or_null(&row, problem->remedy);
	row_put(fcinfo, &row);
}

/* The worst problems come first, so the first one decides the verdict. */
Datum paxos_health(PG_FUNCTION_ARGS)
{
	HealthVerdict verdict = HEALTHY;
	List *problems;
	ListCell *cell;

	client_require_database();
	InitMaterializedSRF(fcinfo, 0);
	problems = health_of_store().problems;
	for (HealthVerdict severity = UNAVAILABLE; severity > HEALTHY; severity--)
		foreach (cell, problems)
		{
			if (((HealthProblem *) lfirst(cell))->verdict != severity)
				continue;
			verdict = Max(verdict, severity);
			put_problem(fcinfo, verdict, lfirst(cell));
		}
	if (problems == NIL)
		put_problem(fcinfo, HEALTHY, &(HealthProblem){HEALTHY, 0, "", "", ""});
	PG_RETURN_NULL();
}

Datum paxoskv_read_successors(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));

	client_require_database();
	InitMaterializedSRF(fcinfo, 0);
	if (primary_board == NULL || primary_read_view().term == 0 || !health_try_lock_keys())
		PG_RETURN_NULL();
	client_status(status);
	for (int i = 0; i < status->n_nodes; i++)
	{
		const char *obstacle = health_obstacle(status->nodes[i].node_id);
		RowBuilder row = row_begin(SUCCESSOR_COLUMNS);
		NodeReport report;

		row_add_int32(&row, status->nodes[i].node_id);
		if (status->nodes[i].connected && node_report_read(status->nodes[i].node_id, &report))
			row_add_int64(&row, report.lag_ms);
		else
			row_add_null(&row);
		row_add_text_or_null(&row, obstacle != NULL ? obstacle : "");
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* Returns NULL if the session can move, at least once its transaction has ended. */
static const char *why_pinned(PrimaryBackend *backend)
{
	uint32 pin = pg_atomic_read_u32(&backend->pin);

	if (pg_atomic_read_u32(&backend->phase) != SESSION_FIXED)
		return pin != PIN_NONE && pin != PIN_UNREPORTED ? session_pin_text(pin) : NULL;
	if (pg_atomic_read_u32(&backend->relay_node) != 0)
		return "The relaying node's version of paxoskv cannot move sessions.";
	return "The session's role is local or not in paxoskv.relay_roles, or it has connected with "
		   "paxoskv.relay=off.";
}

Datum paxoskv_read_pins(PG_FUNCTION_ARGS)
{
	client_require_database();
	InitMaterializedSRF(fcinfo, 0);
	/* An empty result would read as "no session would end". */
	if (primary_board != NULL && primary_read_view().term != 0 && primary_active_term() == 0)
		ereport(WARNING, (errmsg("only the primary knows which sessions are pinned"),
						  errhint("Connect to the node that primary_id in paxos_status() names.")));
	for (int i = 0; primary_board != NULL && i < MaxBackends; i++)
	{
		uint32 pid = pg_atomic_read_u32(&primary_board->backends[i].pid);
		const char *reason = why_pinned(&primary_board->backends[i]);
		RowBuilder row = row_begin(PIN_COLUMNS);

		if (pid == 0 || reason == NULL)
			continue;
		row_add_int32(&row, pid);
		row_add_text_or_null(&row, reason);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}
