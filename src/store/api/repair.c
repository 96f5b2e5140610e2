/*
 * repair.c - the SQL functions that detect and repair divergence: paxos_verify(), paxos_resync() and paxos_recover().
 */
#include "postgres.h"

#include "access/xact.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/api/result.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"

/* ---------------------------------------------------------------- paxos_verify() */

PG_FUNCTION_INFO_V1(paxos_verify);

#define VERIFY_COLUMNS 5

static uint64 slot_argument(FunctionCallInfo fcinfo)
{
	int64 slot;

	if (PG_ARGISNULL(0))
		return 0;
	slot = PG_GETARG_INT64(0);
	if (slot < 1)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("slot must be at least 1"),
						errhint("Omit the slot to compare the current state of the nodes.")));
	return (uint64) slot;
}

static void warn_of_silence(const ClientVerified *node)
{
	ereport(WARNING, (errmsg("could not verify node %u", node->node_id),
					  node->connected ? errdetail("It did not answer within paxoskv.commit_timeout.")
									  : errdetail("It is not connected."),
					  node->connected ? errhint("Raise paxoskv.commit_timeout if there are many rows. If "
												"that does not help, check that node's server log.")
									  : 0));
}

static void add_node(RowBuilder *row, const ClientVerified *node)
{
	uint8 hash[16];

	row_add_int32(row, node->node_id);
	if (!node->answered)
	{
		for (int i = 1; i < VERIFY_COLUMNS; i++)
			row_add_null(row);
		return;
	}
	state_hash_to_bytes(node->state.hash, hash);
	row_add_int64(row, node->state.slot);
	row_add_hex(row, hash, sizeof(hash));
	row_add_int64(row, node->state.rows);
	if (node->judged)
		row_add_bool(row, node->agrees);
	else
		row_add_null(row);
}

Datum paxos_verify(PG_FUNCTION_ARGS)
{
	uint64 slot = slot_argument(fcinfo);
	ClientVerified nodes[PAXOS_MAX_MEMBERS];
	int n;

	client_check_session_may_write("paxos_verify()");
	client_require_database();
	InitMaterializedSRF(fcinfo, 0);
	n = client_verify(slot, nodes);
	for (int i = 0; i < n; i++)
	{
		RowBuilder row = row_begin(VERIFY_COLUMNS);

		if (!nodes[i].answered)
			warn_of_silence(&nodes[i]);
		add_node(&row, &nodes[i]);
		Assert(row.n == VERIFY_COLUMNS);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* ---------------------------------------------------------------- paxos_resync() */

PG_FUNCTION_INFO_V1(paxos_resync);
PG_FUNCTION_INFO_V1(paxoskv_read_snapshot_progress);
PG_FUNCTION_INFO_V1(paxoskv_read_snapshot_remaining);

#define PROGRESS_COLUMNS 10

/* It can take the tables' locks, and would wait for a transaction that has read them and waits for it. */
static void check_not_in_transaction(void)
{
	if (IsTransactionBlock())
		ereport(ERROR, (errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
						errmsg("paxos_resync() cannot run inside a transaction block"),
						errdetail("It may have to wait for all transactions that use the replicated data, "
								  "including this one."),
						errhint("Call it outside a transaction block.")));
}

Datum paxos_resync(PG_FUNCTION_ARGS)
{
	client_require_database();
	client_check_may_write("paxos_resync()");
	check_not_in_transaction();
	PG_RETURN_INT64((int64) client_resync());
}

static const char *phase_name(SnapshotPhase phase)
{
	static const char *const names[] = {
		[SNAPSHOT_NONE] = "",
		[SNAPSHOT_CONNECTING] = "connecting",
		[SNAPSHOT_STARTING] = "starting",
		[SNAPSHOT_WAITING] = "waiting for apply",
		[SNAPSHOT_LOCKING] = "waiting for a lock",
		[SNAPSHOT_COPYING] = "copying rows",
		[SNAPSHOT_VERIFYING] = "verifying",
		[SNAPSHOT_COMMITTING] = "committing",
		[SNAPSHOT_ENDING] = "waiting for the receiver",
	};

	return (int) phase < (int) lengthof(names) ? names[phase] : "";
}

/* The rows of view paxoskv.snapshot_progress. */
Datum paxoskv_read_snapshot_progress(PG_FUNCTION_ARGS)
{
	ClientSnapshot snapshots[SNAPSHOT_ROLES];
	int n;

	InitMaterializedSRF(fcinfo, 0);
	n = client_snapshots(snapshots);
	for (int i = 0; i < n; i++)
	{
		const ClientSnapshot *snapshot = &snapshots[i];
		RowBuilder row = row_begin(PROGRESS_COLUMNS);

		row_add_int32_or_null(&row, snapshot->pid);
		row_add_text_or_null(&row, snapshot->role == SNAPSHOT_SENDING ? "sending" : "receiving");
		row_add_int32_or_null(&row, snapshot->peer);
		row_add_text_or_null(&row, phase_name(snapshot->phase));
		row_add_int64_or_null(&row, snapshot->slot);
		row_add_int64_or_null(&row, snapshot->rows_total);
		row_add_int64(&row, snapshot->rows_done);
		row_add_int64_or_null(&row, snapshot->bytes_total);
		row_add_int64(&row, snapshot->bytes_done);
		row_add_int64(&row, (uint64) snapshot->started); /* a timestamptz is an int64 */
		Assert(row.n == PROGRESS_COLUMNS);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* The view's last column, for the worker with this process ID.  It is null once the estimate has proved too short. */
Datum paxoskv_read_snapshot_remaining(PG_FUNCTION_ARGS)
{
	ClientSnapshot snapshots[SNAPSHOT_ROLES];
	Interval *remaining = palloc0(sizeof(Interval));

	for (int i = client_snapshots(snapshots) - 1; i >= 0; i--)
		if (snapshots[i].pid == PG_GETARG_UINT32(0))
			remaining->time = snapshots[i].expected_end - GetCurrentTimestamp();
	if (remaining->time <= 0)
		PG_RETURN_NULL();
	remaining->time += USECS_PER_SEC - remaining->time % USECS_PER_SEC;
	PG_RETURN_INTERVAL_P(remaining);
}

/* ---------------------------------------------------------------- paxos_recover() */

/*
 * paxos_recover(): the way out when every node has stopped (T6).
 *
 * It checks that no member is still serving, has this node's apply worker carry on from its own state, and reports what that gives
 * up.  The other nodes notice the recovery and take a snapshot by themselves (consensus/compare_state.c).
 */

PG_FUNCTION_INFO_V1(paxos_recover);

#define POLL_MS 50
/* Nodes report once a second, and the one that was asked may have stopped before the others. */
#define OTHERS_STOP_MS 3000
#define RESULT_COLUMNS 3
/* Beside advisory locks, which have 1 and 2. */
#define RECOVERY_LOCK 15

/* What this node knows of all members. */
typedef struct Members
{
	NodeState nodes[PAXOS_MAX_MEMBERS];
	int n;
	bool stopped; /* this node */
	bool diverged;
	uint64 applied;
	uint32 recoveries;
} Members;

static void look(Members *members)
{
	const StateBoard *board = &paxos_shared->state;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	members->n = 0;
	for (int i = 0; i < board->n_nodes; i++)
		if (board->nodes[i].node_id != (uint32) paxoskv_node_id)
			members->nodes[members->n++] = board->nodes[i];
	members->stopped = paxos_shared->report.stopped && paxos_shared->report.database == DATABASE_READY;
	members->diverged = pg_atomic_read_u32(&paxos_shared->state.diverged) != 0;
	members->applied = pg_atomic_read_u64(&paxos_shared->applied_slot);
	members->recoveries = board->recoveries;
	LWLockRelease(paxos_shared->status_lock);
}

static void pause_briefly(void)
{
	request_pause(POLL_MS, compat_wait_event("PaxoskvRecover"));
}

static void add_result(FunctionCallInfo fcinfo, uint32 node_id, uint64 slot, const char *text)
{
	Datum values[RESULT_COLUMNS];
	bool nulls[RESULT_COLUMNS];
	RowBuilder row = {values, nulls, 0};

	row_add_int32_or_null(&row, node_id);
	row_add_int64_or_null(&row, slot);
	row_add_text_or_null(&row, text);
	row_put(fcinfo, &row);
}

/* ---------------------------------------------------------------- whether it may be done */

typedef struct Objection
{
	const char *detail; /* NULL: there is none */
	const char *hint;
} Objection;

static Objection objection_of(const Members *members, const NodeState *node, bool force)
{
	if (!node->connected || !node->heard)
		return force ? (Objection){0}
					 : (Objection){psprintf("Node %u is not reachable, and may have applied commands that "
											"this node has not.",
											node->node_id),
								   "Start that node. If it is lost, use force => true."};
	if (node->recoveries > members->recoveries)
		return (Objection){psprintf("Node %u has already been recovered.", node->node_id),
						   "This node loads a snapshot from it automatically. If that node stops again, call "
						   "paxos_recover() there."};
	if (!node->stopped && !node->diverged)
		return (Objection){psprintf("Node %u has not stopped.", node->node_id),
						   "Fix the cause on this node, or call paxos_resync() here."};
	if (!members->diverged && state_points_last(&node->points) > members->applied)
		return (Objection){
			psprintf("Node %u has applied the command at which this node stopped.", node->node_id),
			"Call paxos_recover() on that node."};
	return (Objection){0};
}

/* Leaves what it has seen in *members. */
static Objection find_objection(Members *members, bool force)
{
	uint64 until = clock_ms() + OTHERS_STOP_MS;

	for (;; pause_briefly())
	{
		Objection objection = {0};

		look(members);
		if (!members->stopped)
			objection = (Objection){"Apply has not stopped on this node.",
									"paxoskv.nodes shows the state of each node."};
		for (int i = 0; i < members->n && objection.detail == NULL; i++)
			objection = objection_of(members, &members->nodes[i], force);
		if (objection.detail == NULL || clock_ms() >= until)
			return objection;
	}
}

static void check_caller(void)
{
	LOCKTAG one_at_a_time;

	client_require_database();
	client_check_may_write("paxos_recover()");
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied for paxos_recover()"),
				 errdetail("Only superusers may choose the node from which the cluster is recovered.")));
	if (IsTransactionBlock())
		ereport(ERROR, (errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
						errmsg("paxos_recover() cannot run inside a transaction block"),
						errhint("Call it outside a transaction block.")));
	SET_LOCKTAG_ADVISORY(one_at_a_time, MyDatabaseId, 0, 0, RECOVERY_LOCK);
	(void) LockAcquire(&one_at_a_time, ExclusiveLock, false, false);
}

/* ---------------------------------------------------------------- asking apply */

static RecoveryBoard copy_board(void)
{
	RecoveryBoard board;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	board = paxos_shared->state.recovery;
	LWLockRelease(paxos_shared->status_lock);
	return board;
}

/* A canceled call must not be carried out later. */
static void withdraw(int code, Datum argument)
{
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	if (paxos_shared->state.recovery.step == RECOVERY_ASKED)
		paxos_shared->state.recovery.step = RECOVERY_IDLE;
	LWLockRelease(paxos_shared->status_lock);
}

/* An apply worker that has resumed meanwhile will not answer. */
static bool is_pending(void)
{
	RecoveryBoard *board = &paxos_shared->state.recovery;
	bool pending;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	if (board->step == RECOVERY_ASKED && !paxos_shared->report.stopped)
		board->step = RECOVERY_IDLE;
	pending = board->step == RECOVERY_ASKED || board->step == RECOVERY_RUNNING;
	LWLockRelease(paxos_shared->status_lock);
	return pending;
}

static void wait_for_apply(void)
{
	PG_ENSURE_ERROR_CLEANUP(withdraw, (Datum) 0);
	{
		while (is_pending())
			pause_briefly();
	}
	PG_END_ENSURE_ERROR_CLEANUP(withdraw, (Datum) 0);
}

/* The apply worker of an earlier, canceled call may still be at it. */
static RecoveryBoard ask_apply(const Members *members)
{
	wait_for_apply();
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	paxos_shared->state.recovery = (RecoveryBoard){
		.step = RECOVERY_ASKED, .applied = members->applied, .count = members->recoveries + 1};
	LWLockRelease(paxos_shared->status_lock);
	shmem_wake_apply();
	wait_for_apply();
	return copy_board();
}

/* Returns whether apply has stopped again before it got through that slot. */
static bool stops_before(uint64 slot, Members *members)
{
	for (look(members); members->applied < slot && !members->stopped; look(members))
		pause_briefly();
	return members->applied < slot;
}

/* The consensus worker admits requests by its own, slightly older view: the caller's next one must not be refused. */
static void wait_for_admission(Members *members)
{
	for (look(members); !members->stopped && !members->diverged; look(members))
	{
		Admission admission = pg_atomic_read_u32(&paxos_shared->admission);

		if (admission != ADMIT_APPLY_STOPPED && admission != ADMIT_DIVERGED)
			return;
		pause_briefly();
	}
}

/* ---------------------------------------------------------------- all of it */

static void report_other_nodes(FunctionCallInfo fcinfo, const Members *members)
{
	for (int i = 0; i < members->n; i++)
	{
		const NodeState *node = &members->nodes[i];

		add_result(
			fcinfo, node->node_id, state_points_last(&node->points),
			psprintf("%s: it saves the rows that differ from this node's in its table paxoskv.displaced_rows",
					 node->connected ? "that node's state"
									 : "that node's state, when it is reachable again"));
	}
}

/* A client may have retried the command several times, so this goes on through all that was chosen when it began. */
Datum paxos_recover(PG_FUNCTION_ARGS)
{
	bool force = !PG_ARGISNULL(0) && PG_GETARG_BOOL(0);
	Members *members = palloc(sizeof(*members));
	Members *at_first = palloc(sizeof(*members));
	Objection objection;
	uint64 chosen;

	check_caller();
	InitMaterializedSRF(fcinfo, 0);
	look(members);
	objection = find_objection(members, force);
	if (objection.detail != NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot recover the cluster from this node"),
						errdetail_internal("%s", objection.detail), errhint("%s", objection.hint)));
	*at_first = *members;
	chosen = pg_atomic_read_u64(&paxos_shared->chosen_slot);
	do
	{
		RecoveryBoard result = ask_apply(members);

		if (result.step == RECOVERY_INTERRUPTED)
			ereport(ERROR, (errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
							errmsg("the apply worker exited during paxos_recover()"),
							errhint("See the server log for any commands that were given up. Call it again "
									"if the node remains stopped.")));
		if (result.step != RECOVERY_DONE && members->recoveries == at_first->recoveries)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("cannot recover the cluster from this node"),
					 errdetail("%s.", result.step == RECOVERY_FAILED ? result.text
																	 : "Apply has resumed in the meantime"),
					 errhint("Nothing was given up. If this node's tables cannot be read, call it on "
							 "another node.")));
		if (result.step != RECOVERY_DONE)
			break;
		if (result.slot != 0)
			add_result(fcinfo, result.origin, result.slot, result.text);
	} while (stops_before(chosen, members) && find_objection(members, force).detail == NULL);
	wait_for_admission(members);
	if (members->stopped)
		ereport(WARNING, (errmsg("apply has stopped again on this node"),
						  errhint("See column \"detail\" of paxos_status() for the cause.")));
	report_other_nodes(fcinfo, at_first);
	PG_RETURN_NULL();
}
