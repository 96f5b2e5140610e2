/*
 * status.c - what this node says of itself and of the others: paxos_status(), view paxoskv.nodes.
 *
 * Both work in every state of the node, also where it can't do anything else.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xlog.h"
#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/api/admin_functions.h"
#include "store/api/result.h"
#include "store/catalog/store_tables.h"
#include "store/shared/primary_board.h"

PG_FUNCTION_INFO_V1(paxos_status_sql);
PG_FUNCTION_INFO_V1(paxos_status_0_4);
PG_FUNCTION_INFO_V1(paxoskv_read_join_state);
PG_FUNCTION_INFO_V1(paxoskv_read_nodes);
PG_FUNCTION_INFO_V1(paxoskv_read_member);
PG_FUNCTION_INFO_V1(paxoskv_read_member_0_4);

#define STATUS_COLUMNS 26
#define NODE_COLUMNS 11
#define MEMBER_COLUMNS 7

/* What the database has applied, all of one moment. */
typedef struct AppliedState
{
	uint64 applied_slot;
	uint64 row_count;
	uint8 hash[16];
} AppliedState;

/* Returns false until apply has written its first row. */
static bool scan_applied_state(Relation table, AppliedState *state)
{
	TupleDesc descriptor = RelationGetDescr(table);
	SysScanDesc scan;
	HeapTuple tuple;
	bool is_null;

	PushActiveSnapshot(GetLatestSnapshot());
	scan = store_scan_state(table, GetActiveSnapshot());
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple))
	{
		bytea *hash = DatumGetByteaPP(heap_getattr(tuple, STATE_HASH, descriptor, &is_null));

		state->applied_slot = DatumGetInt64(heap_getattr(tuple, STATE_APPLIED_SLOT, descriptor, &is_null));
		state->row_count = DatumGetInt64(heap_getattr(tuple, STATE_ROW_COUNT, descriptor, &is_null));
		memset(state->hash, 0, sizeof(state->hash));
		memcpy(state->hash, VARDATA_ANY(hash), Min(VARSIZE_ANY_EXHDR(hash), sizeof(state->hash)));
	}
	systable_endscan(scan);
	PopActiveSnapshot();
	return HeapTupleIsValid(tuple);
}

/*
 * Also returns false if the table is locked, or a VACUUM FULL is queued for it.  That is when apply waits, too, and the status is
 * needed most.
 */
static bool read_applied_state(AppliedState *state)
{
	Relation table = store_try_open_table("state");
	bool found;

	if (table == NULL)
		return false;
	found = scan_applied_state(table, state);
	table_close(table, AccessShareLock);
	return found;
}

/* applied_slot, log_bytes, state_hash, row_count: slot and hash belong together. */
static void add_applied(RowBuilder *row, const NodeStatus *status, const AppliedState *state)
{
	row_add_int64(row, state ? state->applied_slot : status->applied_slot);
	row_add_int64(row, status->log_bytes);
	if (state != NULL)
	{
		row_add_hex(row, state->hash, sizeof(state->hash));
		row_add_int64(row, state->row_count);
	}
	else
	{
		row_add_null(row);
		row_add_null(row);
	}
}

static const char *detail_of(const NodeStatus *status)
{
	return status->detail[0] != '\0' ? status->detail : admin_functions_warning();
}

static void add_status(RowBuilder *row, const NodeStatus *status, const AppliedState *state)
{
	row_add_int32(row, status->node_id);
	row_add_text_or_null(row, status->role);
	row_add_int32_or_null(row, status->leader_id);
	row_add_ballot(row, status->ballot);
	row_add_int64_or_null(row, status->epoch);
	row_add_int64(row, status->first_slot);
	row_add_int64(row, status->last_slot);
	row_add_int64(row, Max(status->chosen_slot, state ? state->applied_slot : 0));
	add_applied(row, status, state);
	row_add_text_or_null(row, status->cluster_name);
	row_add_id(row, status->cluster_id);
	row_add_id(row, status->store_id);
	row_add_bool(row, status->quorum);
	row_add_int64_or_null(row, status->session);
	row_add_int64_or_null(row, status->run);
	row_add_int64(row, status->elections);
	row_add_int64(row, status->commands);
	row_add_int64(row, status->syncs);
	row_add_text_or_null(row, detail_of(status));
}

static bool keeps_up(void)
{
	VitalsBoard *board = &paxos_shared->state.vitals;

	return (pg_atomic_read_u32(&board->physical) & (VITAL_STREAMS | VITAL_CATCHES_UP)) == VITAL_STREAMS &&
		   pg_atomic_read_u64(&board->replay_lag_ms) == 0;
}

/* A standby's tables show how far its WAL has carried the log.  They always trail a little, because apply commits asynchronously. */
static uint64 replay_lag(void)
{
	AppliedState state;
	uint64 chosen;

	if (!RecoveryInProgress() || keeps_up() || !read_applied_state(&state))
		return 0;
	chosen = pg_atomic_read_u64(&paxos_shared->chosen_slot);
	return chosen > state.applied_slot ? chosen - state.applied_slot : 0;
}

/* Adds primary_id, term, replay_lag and replay_error. */
static void add_primary(RowBuilder *row)
{
	TermView view = primary_board != NULL ? primary_read_latest_view() : (TermView){0};

	row_add_int32_or_null(row, view.primary_id);
	row_add_int64_or_null(row, view.term);
	if (view.term == 0)
	{
		row_add_null(row);
		row_add_null(row);
		return;
	}
	row_add_int64(row, replay_lag());
	row_add_text_or_null(row, primary_read_trouble());
}

static RowBuilder status_row(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	AppliedState state;
	bool has_state;
	RowBuilder row = row_begin(STATUS_COLUMNS);

	client_require_database();
	/* The table first: what it has applied was chosen, and published, before. */
	has_state = read_applied_state(&state);
	client_status(status);
	add_status(&row, status, has_state ? &state : NULL);
	return row;
}

/* paxos_status() until the extension is updated to 0.4.0. */
Datum paxos_status_sql(PG_FUNCTION_ARGS)
{
	RowBuilder row = status_row();

	return row_as_result(&row, fcinfo);
}

/* This has a symbol of its own, so that an older library raises an error instead of returning too few columns. */
Datum paxos_status_0_4(PG_FUNCTION_ARGS)
{
	RowBuilder row = status_row();

	add_primary(&row);
	return row_as_result(&row, fcinfo);
}

Datum paxoskv_read_join_state(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));

	client_status(status);
	if (status->join_state[0] == '\0')
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(status->join_state));
}

static void add_node(RowBuilder *row, const MemberStatus *node, uint64 chosen_slot)
{
	row_add_int32(row, node->node_id);
	row_add_text_or_null(row, node->address);
	row_add_bool(row, node->voter);
	row_add_bool(row, node->leader);
	row_add_bool(row, node->connected);
	row_add_bool(row, node->self);
	if (node->applied_known)
	{
		row_add_int64(row, node->applied_slot);
		row_add_int64(row, chosen_slot > node->applied_slot ? chosen_slot - node->applied_slot : 0);
	}
	else
	{
		row_add_null(row);
		row_add_null(row);
	}
	if (node->bytes_behind >= 0)
		row_add_int64(row, (uint64) node->bytes_behind);
	else
		row_add_null(row);
	row_add_int64_or_null(row, (uint64) node->last_heard_at); /* a timestamptz is an int64 */
	row_add_text_or_null(row, node->trouble);
}

/* The rows of view paxoskv.nodes. */
Datum paxoskv_read_nodes(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));

	InitMaterializedSRF(fcinfo, 0);
	client_status(status);
	for (int i = 0; i < status->n_nodes; i++)
	{
		RowBuilder row = row_begin(NODE_COLUMNS);

		add_node(&row, &status->nodes[i], status->chosen_slot);
		Assert(row.n == NODE_COLUMNS);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

static void add_connection(RowBuilder *row, const MemberStatus *node)
{
	if (node != NULL && node->encryption_known)
		row_add_bool(row, node->encrypted);
	else
		row_add_null(row);
	row_add_text_or_null(row, node != NULL ? node->protocol : "");
	if (node != NULL && node->certificate_ends_at != 0)
		row_add_int64(row, (uint64) node->certificate_ends_at); /* a timestamptz is an int64 */
	else
		row_add_null(row);
}

/*
 * The last columns of view paxoskv.nodes, which came later.  Until the extension is updated to 0.4.0, the result type
 * leaves out the last two of them.
 */
Datum paxoskv_read_member(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	const MemberStatus *node = NULL;
	RowBuilder row = row_begin(MEMBER_COLUMNS);

	client_status(status);
	client_read_node_options(status);
	for (int i = 0; i < status->n_nodes; i++)
		if (!PG_ARGISNULL(0) && status->nodes[i].node_id == (uint32) PG_GETARG_INT32(0))
			node = &status->nodes[i];
	row_add_int64_or_null(&row, node == NULL ? 0 : node->epoch);
	row_add_text_or_null(&row, node == NULL ? "" : node->state);
	add_connection(&row, node);
	row_add_text_or_null(&row, node == NULL ? "" : node->options.zone);
	row_add_int32(&row, node == NULL ? 0 : (uint32) node->options.preference);
	return row_as_result(&row, fcinfo);
}

/* As paxos_status_0_4(). */
Datum paxoskv_read_member_0_4(PG_FUNCTION_ARGS)
{
	return paxoskv_read_member(fcinfo);
}
