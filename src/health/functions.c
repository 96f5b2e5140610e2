/*
 * functions.c - paxos_health(), the lists of possible successors and of physical mode's members, and the sessions that a switchover would end.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"

#include "pg_compat.h"
#include "physical/replay.h"
#include "health/evidence.h"
#include "store/api/result.h"
#include "store/client/errors.h"
#include "health/health.h"
#include "health/shards.h"
#include "store/shared/settings.h"

#define HEALTH_COLUMNS 5
#define SUCCESSOR_COLUMNS 3
#define PHYSICAL_COLUMNS 10
#define FAILOVER_COLUMNS 3
#define PIN_COLUMNS 2

PG_FUNCTION_INFO_V1(paxos_health);
PG_FUNCTION_INFO_V1(paxoskv_read_successors);
PG_FUNCTION_INFO_V1(paxoskv_read_stat_physical);
PG_FUNCTION_INFO_V1(paxoskv_read_stat_failover);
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
	Health health;
	ListCell *cell;

	client_require_database();
	InitMaterializedSRF(fcinfo, 0);
	health = health_of_store();
	for (HealthVerdict severity = UNAVAILABLE; severity > HEALTHY; severity--)
		foreach (cell, health.problems)
		{
			if (((HealthProblem *) lfirst(cell))->verdict != severity)
				continue;
			verdict = Max(verdict, severity);
			put_problem(fcinfo, verdict, lfirst(cell));
		}
	if (health.problems == NIL)
		put_problem(fcinfo, HEALTHY, &health.advice);
	PG_RETURN_NULL();
}

static void add_if_known(RowBuilder *row, bool is_known, uint64 value)
{
	if (is_known)
		row_add_int64(row, value);
	else
		row_add_null(row);
}

static void add_replay_lag(RowBuilder *row, const MemberStatus *status)
{
	NodeEvidence node = evidence_recall(status->node_id);

	add_if_known(row, node.wal.state == MEMBER_STREAMING || node.wal.state == MEMBER_PRIMARY,
				 node.details.replay_lag_ms);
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

		row_add_int32(&row, status->nodes[i].node_id);
		add_replay_lag(&row, &status->nodes[i]);
		row_add_text_or_null(&row, obstacle != NULL ? obstacle : "");
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

static void put_member(FunctionCallInfo fcinfo, uint32 node_id)
{
	static const char *const states[] = {[MEMBER_DOWN] = "down",
										 [MEMBER_PRIMARY] = "primary",
										 [MEMBER_STREAMING] = "streaming",
										 [MEMBER_WITNESS] = "witness",
										 [MEMBER_CATCHING_UP] = "catching_up",
										 [MEMBER_WAITING] = "waiting",
										 [MEMBER_DELAYED] = "delayed",
										 [MEMBER_CLONING] = "cloning",
										 [MEMBER_FOREIGN_DATA] = "foreign_data",
										 [MEMBER_LOST_WAL] = "lost_wal"};
	NodeEvidence node = evidence_recall(node_id);
	MemberState state = node.wal.state;
	bool keeps_up = state == MEMBER_PRIMARY || ((state == MEMBER_STREAMING || state == MEMBER_WITNESS) &&
												node.details.replay_lag_ms == 0);
	RowBuilder row = row_begin(PHYSICAL_COLUMNS);

	row_add_int32(&row, node_id);
	row_add_text_or_null(&row, states[state]);
	row_add_bool(&row, state != MEMBER_PRIMARY && health_obstacle(node_id) == NULL);
	add_if_known(&row, keeps_up || (node.wal.has_position && state < MEMBER_CLONING),
				 keeps_up ? 0 : node.wal.lag_bytes);
	add_if_known(&row, node.wal.has_position, node.wal.retained_bytes);
	row_add_int64_or_null(&row, state != MEMBER_DOWN ? node.details.wal_limit : 0);
	row_add_bool(&row, state == MEMBER_PRIMARY && (node.vitals & VITAL_ARCHIVING_FAILS) != 0);
	row_add_text_or_null(&row, state != MEMBER_DOWN ? node.details.replay_error : "");
	row_add_text_or_null(&row, node.wal.sql_address != NULL ? node.wal.sql_address : "");
	row_add_bool(&row, node.wal.is_witness);
	row_put(fcinfo, &row);
}

Datum paxoskv_read_stat_physical(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));

	InitMaterializedSRF(fcinfo, 0);
	client_status(status);
	for (int i = 0; paxoskv_physical && i < status->n_nodes; i++)
		put_member(fcinfo, status->nodes[i].node_id);
	PG_RETURN_NULL();
}

Datum paxoskv_read_stat_failover(PG_FUNCTION_ARGS)
{
	RowBuilder row = row_begin(FAILOVER_COLUMNS);
	uint64 replay_ms;
	uint32 awaited;

	InitMaterializedSRF(fcinfo, 0);
	if (!paxoskv_physical || primary_board == NULL)
		PG_RETURN_NULL();
	awaited = replay_find_awaited(&replay_ms);
	add_if_known(&row, awaited != 0, paxoskv_primary_timeout + replay_ms);
	add_if_known(&row, awaited != 0, replay_ms);
	row_add_int32_or_null(&row, awaited);
	row_put(fcinfo, &row);
	PG_RETURN_NULL();
}

/* Returns NULL if the session can move, at least once its transaction has ended. */
static const char *why_pinned(PrimaryBackend *backend)
{
	uint32 pin = pg_atomic_read_u32(&backend->pin);

	if (pg_atomic_read_u32(&backend->phase) != SESSION_FIXED)
		return pin != PIN_NONE && pin != PIN_UNREPORTED ? session_pin_text(pin) : NULL;
	return "The session's role is not in paxoskv.relay_roles, or it has connected with paxoskv.relay=off.";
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
