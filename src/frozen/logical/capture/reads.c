/*
 * reads.c - a read of replicated tables sees every acknowledged transaction, or fails (M21).
 *
 * A statement waits for replay once; above READ COMMITTED, a transaction does.  The wait should precede name lookups and locks, so it
 * comes early if the statement's text suggests a read.  Safety does not depend on that: every query and COPY is checked when it
 * starts, and waits then if it has not yet.  By then it may have used any definition, so it fails if DDL was replayed since it began.
 *
 * PostgreSQL takes a statement's MVCC snapshot before any hook runs.  So we take another one after the wait, the "floor", and raise
 * all older snapshots to it before they are used.
 */
#include "postgres.h"

/* The GSSAPI headers, which libpq.h would include, may not be installed. */
#undef ENABLE_GSS
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "common/hashfn.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "frozen/logical/board.h"
#include "store/client/client.h"
#include "store/client/request.h"
#include "frozen/logical/capture/read_forecast.h"
#include "frozen/logical/capture/reads.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/keeper/blockers.h"
#include "frozen/logical/keeper/healing.h"
#include "store/shared/workers.h"

#define POLL_MS 20
#define EAGER_POLLS 10
/* In speculativeToken, which MVCC snapshots do not use and their copies inherit: the snapshot is current, and must stay as it is. */
#define SNAPSHOT_APPROVED 1
/* A query is scanning local tables with it, and would miss or repeat rows if it were raised. */
#define SNAPSHOT_SCANNING 2
/* Such a snapshot was approved, so later queries get a raised copy.  The position in "deferred_floors" is added to this. */
#define SNAPSHOT_DEFERRED 3

typedef enum WaitOutcome
{
	NOT_WAITED,
	CAUGHT_UP,
	REPLAY_BEHIND,
	REPLAY_BLOCKED, /* by this transaction */
	SNAPSHOT_STALE, /* and already in use */
	DEFINITIONS_STALE
} WaitOutcome;

/* Reset at the end of each transaction. */
static struct
{
	WaitOutcome outcome;
	TimestampTz message_start; /* of the client's message that has waited */
	uint64 bind_text; /* if a Bind message had arrived before that wait, the hash of the statement; else 0 */
	Snapshot floor;   /* NULL if there is nothing to raise */
	List *deferred_floors;
	bool has_used_snapshot;
	TimestampTz statement_start; /* of the first message that looked up a name for this statement, or 0 */
	TimestampTz ddl_before_statement; /* the board's ddl_time after this statement's early wait, or 0 */
	bool has_replayed_ddl;
} reads;

/* The board's ddl_time when the previous transaction ended. */
static TimestampTz ddl_before_transaction = 0;

/* ---------------------------------------------------------------- errors */

pg_noreturn static void refuse_stale_read(void)
{
	const char *error = primary_read_replay_error();

	ereport(
		ERROR,
		(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
		 errmsg("this node has not yet replayed the primary's latest transactions"),
		 error[0] != '\0' && superuser() ? errdetail("%s", error) : 0,
		 errhint(
			 "Retry, use another node, or set paxoskv.read_consistency to \"local\" to read stale data.")));
}

pg_noreturn static void refuse_incomplete(void)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_INSUFFICIENT_RESOURCES), errmsg("this node has not finished loading a snapshot"),
		 errdetail("Its copy of the replicated schemas is incomplete."),
		 errhint(
			 "Retry later, or use another node. View paxoskv.snapshot_progress shows the remaining time.")));
}

pg_noreturn static void refuse_conflict(const char *detail)
{
	ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					errmsg("could not serialize access due to a conflict with replay"),
					errdetail_internal("%s", detail), errhint("Retry the transaction.")));
}

static void check_outcome(WaitOutcome outcome)
{
	Assert(outcome != NOT_WAITED);

	if (outcome == REPLAY_BLOCKED)
		refuse_conflict("The statement has to wait for replay, which is waiting for this transaction.");
	if (outcome == SNAPSHOT_STALE)
		refuse_conflict("The transaction took its snapshot before this node had caught up.");
	if (outcome == DEFINITIONS_STALE)
		refuse_conflict("DDL was replayed after the statement had begun.");
	if (outcome != CAUGHT_UP)
		refuse_stale_read();
}

static void check_not_diverged(void)
{
	bool is_loaded = pg_atomic_read_u32(&primary_board->is_loaded) != 0;

	if ((is_loaded ? pg_atomic_read_u32(&logical_board->has_diverged) : healing_saved_divergence()) == 0 ||
		(paxoskv_read_consistency == READ_LOCAL && paxoskv_new_objects == NEW_OBJECTS_LOCAL && superuser()))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
			 errmsg("this node's copy of the replicated schemas differs from the primary's"),
			 errhint("Use another node until this one has loaded a snapshot. To read this copy, a superuser "
					 "can set both paxoskv.read_consistency and paxoskv.new_objects to \"local\".")));
}

/* ---------------------------------------------------------------- MVCC snapshots */

static TransactionId *copy_xids(const TransactionId *xids, Size n)
{
	return n == 0 ? NULL
				  : memcpy(MemoryContextAlloc(TopTransactionContext, n * sizeof(*xids)), xids,
						   n * sizeof(*xids));
}

static Snapshot take_floor(void)
{
	Snapshot floor = MemoryContextAlloc(TopTransactionContext, sizeof(SnapshotData));

	Assert(FirstSnapshotSet);

	*floor = *GetLatestSnapshot();
	if (floor->suboverflowed)
		floor->subxcnt = 0;
	floor->xip = copy_xids(floor->xip, floor->xcnt);
	floor->subxip = copy_xids(floor->subxip, (Size) floor->subxcnt);
	return floor;
}

static bool is_approved(Snapshot snapshot)
{
	return snapshot != NULL && snapshot->snapshot_type == SNAPSHOT_MVCC &&
		   (snapshot->speculativeToken == SNAPSHOT_APPROVED ||
			snapshot->speculativeToken >= SNAPSHOT_DEFERRED);
}

/*
 * The portal and the snapshot stack point to the snapshot, so it is changed in place.  Its xmin stays, as snapshots are ordered by
 * it, and an older one is still a valid lower bound.
 */
static void raise_to(Snapshot snapshot, const SnapshotData *floor)
{
	snapshot->speculativeToken = SNAPSHOT_APPROVED;
	if (floor == NULL || TransactionIdFollows(snapshot->xmax, floor->xmax) ||
		(snapshot->xmax == floor->xmax && snapshot->xcnt <= floor->xcnt))
		return;
	Assert(TransactionIdPrecedesOrEquals(snapshot->xmin, floor->xmin));
	snapshot->xip = floor->xip;
	snapshot->xcnt = floor->xcnt;
	snapshot->subxip = floor->subxip;
	snapshot->subxcnt = floor->subxcnt;
	snapshot->suboverflowed = floor->suboverflowed;
	snapshot->xmax = floor->xmax;
}

static bool awaits_approval(Snapshot snapshot)
{
	return snapshot != NULL && snapshot->snapshot_type == SNAPSHOT_MVCC && snapshot->copied &&
		   !is_approved(snapshot);
}

static void approve(Snapshot snapshot)
{
	Assert(reads.outcome == CAUGHT_UP);

	if (!awaits_approval(snapshot))
		return;
	if (snapshot->speculativeToken == SNAPSHOT_SCANNING && reads.floor != NULL)
	{
		MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);

		reads.deferred_floors = lappend(reads.deferred_floors, reads.floor);
		snapshot->speculativeToken = SNAPSHOT_DEFERRED + list_length(reads.deferred_floors) - 1;
		MemoryContextSwitchTo(context);
	}
	else
		raise_to(snapshot, reads.floor);
}

/* The queries of a STABLE function share the snapshot of the query that calls it. */
static void raise_copy_if_deferred(QueryDesc *query)
{
	Snapshot shared = query->snapshot;

	if (!is_approved(shared) || shared->speculativeToken < SNAPSHOT_DEFERRED)
		return;
	PushCopiedSnapshot(shared);
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
	PopActiveSnapshot();
	raise_to(query->snapshot,
			 list_nth(reads.deferred_floors, (int) shared->speculativeToken - SNAPSHOT_DEFERRED));
	UnregisterSnapshot(shared);
}

bool reads_push_snapshot(const QueryDesc *query)
{
	if (reads.deferred_floors == NIL || !is_approved(query->snapshot))
		return false;
	PushActiveSnapshot(query->snapshot);
	return true;
}

/* No snapshot is older than an ID that is about to wrap around. */
static bool precedes_all_snapshots(uint64 xid)
{
	return xid == 0 || U64FromFullTransactionId(ReadNextFullTransactionId()) - xid >= PG_INT32_MAX / 2 ||
		   TransactionIdPrecedes((TransactionId) xid, TransactionXmin);
}

static bool sees_all_replay(Snapshot snapshot)
{
	uint64 xid = pg_atomic_read_u64(&logical_board->replay_xid);

	return precedes_all_snapshots(xid) || !XidInMVCCSnapshot((TransactionId) xid, snapshot);
}

/* Replay refills a table in a new file, where an older snapshot would find no rows. */
static void check_sees_file(Oid relation, Snapshot snapshot)
{
	HeapTuple tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relation));
	Relation classes;
	ScanKeyData key;
	SysScanDesc scan;
	bool is_newer;
	Oid file;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for relation %u", relation);
	file = ((Form_pg_class) GETSTRUCT(tuple))->relfilenode;
	is_newer = ((Form_pg_class) GETSTRUCT(tuple))->relkind != RELKIND_SEQUENCE && snapshot != NULL &&
			   snapshot->snapshot_type == SNAPSHOT_MVCC &&
			   XidInMVCCSnapshot(HeapTupleHeaderGetXmin(tuple->t_data), snapshot);
	ReleaseSysCache(tuple);
	if (!is_newer)
		return;
	classes = table_open(RelationRelationId, AccessShareLock);
	ScanKeyInit(&key, Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relation));
	scan = systable_beginscan(classes, ClassOidIndexId, true, snapshot, 1, &key);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple) && ((Form_pg_class) GETSTRUCT(tuple))->relfilenode != file)
		refuse_conflict(psprintf("Relation \"%s\" was truncated or rewritten after the snapshot was taken.",
								 NameStr(((Form_pg_class) GETSTRUCT(tuple))->relname)));
	systable_endscan(scan);
	table_close(classes, AccessShareLock);
}

/* ---------------------------------------------------------------- waiting */

static bool is_replayed(uint64 slot)
{
	return pg_atomic_read_u64(&logical_board->replayed_slot) >= slot || primary_active_term() != 0;
}

static bool is_replay_expected(void)
{
	return !primary_cannot_replay() ||
		   (pg_atomic_read_u32(&logical_board->replay_stopped) == REPLAY_RESUMING &&
			!primary_is_incomplete());
}

/* Gives up if replay has stopped, or has not got there within paxoskv.commit_timeout. */
static WaitOutcome wait_for_replay(uint64 applied)
{
	uint64 queued = pg_atomic_read_u64(&logical_board->queued_slot);
	uint64 slot = Min(applied, queued);
	uint64 deadline = request_deadline();
	bool is_blocker = false;

	if (!is_replayed(slot))
		primary_wake(REPLAY_WORKER);
	for (int n = 1;
		 !is_replayed(slot) && !is_blocker && is_replay_expected() && request_time_left(deadline) > 0; n++)
	{
		(void) ConditionVariableTimedSleep(&primary_board->changed_cv, POLL_MS,
										   compat_wait_event("PaxoskvReplay"));
		/* This locks the whole lock table, so it is done less often in a long wait. */
		if (n <= EAGER_POLLS || n % EAGER_POLLS == 0)
			is_blocker = blockers_include_me();
	}
	ConditionVariableCancelSleep();
	if (is_replayed(slot))
		return CAUGHT_UP;
	return is_blocker ? REPLAY_BLOCKED : REPLAY_BEHIND;
}

void primary_wait_for_replay(uint64 slot)
{
	WaitOutcome outcome = wait_for_replay(slot);

	/* Readiness probes rely on this. */
	if (primary_is_incomplete())
		refuse_incomplete();
	if (pg_atomic_read_u32(&logical_board->replay_stopped) != REPLAY_STOPPED)
		check_outcome(outcome);
}

/* A snapshot that the transaction has used, or that parallel workers share, cannot be raised. */
static void note_outcome(WaitOutcome outcome)
{
	reads.message_start = GetCurrentStatementStartTimestamp();
	reads.bind_text = 0;
	reads.floor = NULL;
	if (outcome == CAUGHT_UP && FirstSnapshotSet && !HistoricSnapshotActive())
	{
		if (!IsInParallelMode() && !(IsolationUsesXactSnapshot() && reads.has_used_snapshot))
			reads.floor = take_floor();
		else if (!sees_all_replay(IsInParallelMode() ? GetActiveSnapshot() : GetTransactionSnapshot()))
			outcome = SNAPSHOT_STALE;
	}
	reads.outcome = outcome;
	if (reads.floor != NULL && IsolationUsesXactSnapshot())
		approve(GetTransactionSnapshot());
}

static uint64 hash_of_statement(void)
{
	const char *sql = debug_query_string != NULL ? debug_query_string : "";

	return hash_bytes_extended((const unsigned char *) sql, (int) strlen(sql), 0);
}

/* Whether the last wait holds for the current message of the client. */
static bool has_waited(void)
{
	if (reads.outcome == NOT_WAITED)
		return false;
	if (IsolationUsesXactSnapshot() || reads.message_start == GetCurrentStatementStartTimestamp())
		return true;
	if (reads.bind_text == 0 || reads.bind_text != hash_of_statement())
		reads.outcome = NOT_WAITED;
	reads.bind_text = 0;
	reads.message_start = GetCurrentStatementStartTimestamp();
	return reads.outcome != NOT_WAITED;
}

static TimestampTz last_ddl_time(void)
{
	return (TimestampTz) pg_atomic_read_u64(&logical_board->ddl_time);
}

/* Returns the time of the last DDL that the catalog caches are sure to reflect. */
static TimestampTz catch_up(void)
{
	TimestampTz ddl_time;

	Assert(worker_kind == WORKER_OTHER);
	Assert(reads.outcome == NOT_WAITED);

	note_outcome(wait_for_replay(client_wait_for_read((ReadLevel) paxoskv_read_consistency)));
	ddl_time = last_ddl_time();
	AcceptInvalidationMessages();
	return ddl_time;
}

static bool wants_current_data(void)
{
	return paxoskv_read_consistency != READ_LOCAL && !RecoveryInProgress();
}

/* ---------------------------------------------------------------- waiting early */

static bool is_client_of_secondary(void)
{
	return MyBackendType == B_BACKEND && pg_atomic_read_u64(&primary_board->active_term) == 0 &&
		   pg_atomic_read_u64(&primary_board->term) != 0;
}

/* We cannot be sure yet that a replicated table will be read.  Without a quorum, or if replay is behind, only such a read fails. */
static bool can_wait_early(void)
{
	return wants_current_data() && !has_waited() && pg_atomic_read_u32(&paxos_shared->admission) == ADMIT;
}

void reads_before_transaction_snapshot(void)
{
	if (!IsolationUsesXactSnapshot() || FirstSnapshotSet)
		return;
	if (primary_active_term() != 0)
		note_outcome(CAUGHT_UP);
	else if (can_wait_early())
		(void) catch_up();
}

static bool bind_has_arrived(void)
{
	int type;

	if (whereToSendOutput != DestRemote || pq_is_reading_msg() || !compat_has_buffered_input())
		return false;
	pq_startmsgread();
	type = pq_peekbyte();
	pq_endmsgread();
	return type == 'B';
}

/* PostgreSQL has already resolved "schema", unless that is InvalidOid, and perhaps part of the search path.  It will not do so again. */
void reads_before_lookup(Oid schema)
{
	static TimestampTz examined = 0;
	bool covers_bind;
	const char *name;
	List *path;

	if (reads.statement_start == 0)
		reads.statement_start = GetCurrentStatementStartTimestamp();
	if (!is_client_of_secondary() || examined == GetCurrentStatementStartTimestamp() ||
		debug_query_string == NULL || !IsTransactionState() || !can_wait_early())
		return;
	examined = GetCurrentStatementStartTimestamp();
	name = OidIsValid(schema) ? get_namespace_name(schema) : NULL;
	if (!objects_are_replicated() || !forecast_reads_replicated(debug_query_string, &path))
		return;
	/* Parse leaves its locks behind, so Bind should not wait again.  It need not, if it was sent before this wait. */
	covers_bind = bind_has_arrived();
	reads.ddl_before_statement = catch_up();
	reads.bind_text = covers_bind ? hash_of_statement() : 0;
	if (name != NULL && (get_namespace_oid(name, true) != schema || !equal(path, forecast_search_path())))
		refuse_conflict("A schema was changed while the statement was looking up a name.");
}

/* These statements look up no name before they run. */
void reads_before_utility(const Node *statement)
{
	if (IsA(statement, CopyStmt) || IsA(statement, LockStmt) || IsA(statement, ExecuteStmt) ||
		IsA(statement, PrepareStmt) || IsA(statement, DoStmt))
		reads_before_lookup(InvalidOid);
}

/*
 * No hook precedes parse analysis, or the locks of a cached plan.  But both begin by consulting the search path, and recomputing
 * that calls the object access hook.  So we mark the path as outdated.
 */
static void expect_statement(void)
{
	if (is_client_of_secondary() && paxoskv_read_consistency != READ_LOCAL)
		assign_search_path(namespace_search_path, NULL);
}

void reads_statement_end(void)
{
	reads.has_used_snapshot = FirstSnapshotSet;
	reads.statement_start = 0;
	reads.ddl_before_statement = 0;
	expect_statement();
}

void reads_note_replayed_ddl(void)
{
	reads.has_replayed_ddl = true;
}

static void publish_ddl_time(void *argument)
{
	pg_atomic_write_u64(&logical_board->ddl_time, (uint64) GetCurrentTimestamp());
}

/* Transaction callbacks run before other backends are told to invalidate their caches.  The transaction's memory is freed after that. */
static void publish_ddl(void)
{
	static MemoryContextCallback callback = {.func = publish_ddl_time};

	pg_atomic_write_u64(&logical_board->ddl_time, (uint64) DT_NOEND);
	MemoryContextRegisterResetCallback(TopTransactionContext, &callback);
}

void reads_note_replayed_rows(void)
{
	pg_atomic_write_u64(&logical_board->replay_xid, U64FromFullTransactionId(GetTopFullTransactionId()));
}

void reads_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT && reads.has_replayed_ddl)
		publish_ddl();
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
	{
		memset(&reads, 0, sizeof(reads));
		ddl_before_transaction = last_ddl_time();
		expect_statement();
	}
	else if (worker_kind == WORKER_SCHEMA_REPLAY && event == XACT_EVENT_PRE_COMMIT &&
			 TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
			 (int) pg_atomic_read_u32(&primary_board->workers[REPLAY_WORKER]) == compat_my_procno())
		reads_note_replayed_rows();
}

/* ---------------------------------------------------------------- reads beside a snapshot's load (M28) */

/* Functions and views count too: until the load is complete, they may lack their owners and privileges. */
void reads_check_is_loaded(Oid catalog, Oid object)
{
	if (object < FirstNormalObjectId || worker_kind != WORKER_OTHER || IsParallelWorker() ||
		MyBackendType == B_AUTOVAC_WORKER || !objects_are_incomplete() ||
		object_placement(catalog, object) != PLACED_REPLICATED)
		return;
	refuse_incomplete();
}

/* An older MVCC snapshot would find some of the new tables empty. */
void reads_check_sees_load(Snapshot snapshot)
{
	static uint64 seen = 0;
	uint64 xid = pg_atomic_read_u64(&logical_board->copy_xid);

	if (xid == seen || worker_kind != WORKER_OTHER || snapshot == NULL ||
		snapshot->snapshot_type != SNAPSHOT_MVCC)
		return;
	if (precedes_all_snapshots(xid))
		seen = xid;
	else if (XidInMVCCSnapshot((TransactionId) xid, snapshot) && TransactionIdDidCommit((TransactionId) xid))
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("could not serialize access because this node has just loaded a snapshot"),
						errhint("Retry the transaction.")));
}

/* ---------------------------------------------------------------- waiting late */

/* An earlier message than the current one may have planned the statement: Parse, Bind or DECLARE. */
static TimestampTz statement_start(void)
{
	TimestampTz start =
		reads.statement_start != 0 ? reads.statement_start : GetCurrentStatementStartTimestamp();

	return ActivePortal != NULL ? Min(start, ActivePortal->creation_time) : start;
}

/*
 * The statement has resolved names, made plans and compiled functions, and must not apply them to the rows of a later migration.
 * The conflict is kept as the outcome, so that a function cannot catch the error and read on.
 */
static void note_wait_was_late(void)
{
	TimestampTz ddl_time = last_ddl_time();
	bool was_known = ddl_time != DT_NOEND &&
					 (ddl_time == ddl_before_transaction || ddl_time == reads.ddl_before_statement);

	if (reads.outcome == CAUGHT_UP && !was_known && ddl_time >= statement_start())
		reads.outcome = DEFINITIONS_STALE;
}

/* ---------------------------------------------------------------- checking each read */

/* A statement that began while this node was catching up must not run on the primary with the snapshot that it took then. */
static void check_snapshot_is_of_term(Snapshot snapshot)
{
	static uint64 seen_term = 0;
	uint64 term = pg_atomic_read_u64(&primary_board->active_term);

	if (term == 0 || term == seen_term)
		return;
	if (!primary_transaction_precedes_promotion())
	{
		seen_term = term;
		return;
	}
	if (IsolationUsesXactSnapshot() && IsTransactionBlock())
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("could not serialize access because this node has just become the primary"),
						errhint("Retry the transaction.")));
	if (!has_waited() || reads.outcome != CAUGHT_UP)
	{
		note_outcome(CAUGHT_UP);
		note_wait_was_late();
	}
	check_outcome(reads.outcome);
	approve(snapshot);
}

/* A cursor or portal has waited when it was opened, and the functions that it calls later need not wait again. */
static void check_is_current(Snapshot snapshot)
{
	check_not_diverged();
	if (!wants_current_data() || is_approved(snapshot))
		return;
	if (!has_waited())
	{
		if (ActivePortal != NULL && ActivePortal->queryDesc != NULL &&
			is_approved(ActivePortal->queryDesc->snapshot))
			return;
		(void) catch_up();
		note_wait_was_late();
	}
	check_outcome(reads.outcome);
	approve(snapshot);
}

static bool reads_on_secondary(void)
{
	return worker_kind == WORKER_OTHER && primary_active_term() == 0;
}

/* The snapshots of such a transaction may be older than what replay did before the promotion. */
static bool began_before_promotion(void)
{
	return worker_kind == WORKER_OTHER && primary_transaction_precedes_promotion();
}

/*
 * A user's function may read tables that the plan does not show, and a parallel worker cannot renew its snapshot.  So unless this node
 * is known to be current, the leader runs such a plan alone.  The plan may be cached, and is therefore copied.
 */
static void restrict_parallelism(QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;

	if (!plan->parallelModeNeeded || plan->invalItems == NIL || !reads_on_secondary() ||
		(!primary_cannot_replay() &&
		 (!wants_current_data() ||
		  (is_approved(query->snapshot) && query->snapshot->speculativeToken < SNAPSHOT_DEFERRED))))
		return;
	query->plannedstmt = memcpy(palloc(sizeof(*plan)), plan, sizeof(*plan));
	query->plannedstmt->parallelModeNeeded = false;
}

/* The leader has checked the worker's own plan, but not the queries of its functions.  Those of an index build are exempt. */
void reads_check_worker_query(const QueryDesc *query)
{
	static bool works_for_query = false;
	ListCell *cell;

	Assert(IsParallelWorker());

	if (query->dest != NULL && query->dest->mydest == DestTupleQueue)
		works_for_query = true;
	else if (works_for_query && (reads_on_secondary() || began_before_promotion()))
		foreach (cell, query->plannedstmt->rtable)
		{
			const RangeTblEntry *entry = lfirst(cell);

			if (entry->rtekind != RTE_RELATION || !relation_is_replicated(entry->relid))
				continue;
			if (objects_are_incomplete())
				refuse_incomplete();
			check_sees_file(entry->relid, query->snapshot);
			reads_check_sees_load(query->snapshot);
		}
}

static void check_sees_files(const QueryDesc *query)
{
	ListCell *cell;

	foreach (cell, query->plannedstmt->rtable)
	{
		const RangeTblEntry *entry = lfirst(cell);

		if (entry->rtekind == RTE_RELATION && relation_is_replicated(entry->relid))
			check_sees_file(entry->relid, query->snapshot);
	}
}

static void check_replicated_query(QueryDesc *query)
{
	bool is_secondary = reads_on_secondary();

	if (is_secondary)
		check_is_current(query->snapshot);
	check_snapshot_is_of_term(query->snapshot);
	raise_copy_if_deferred(query);
	if (is_secondary || began_before_promotion())
		check_sees_files(query);
	reads_check_sees_load(query->snapshot);
}

void reads_check_query(QueryDesc *query)
{
	bool has_relations = false;
	bool has_replicated = false;
	ListCell *cell;

	if (has_waited() && reads.outcome == CAUGHT_UP)
		approve(query->snapshot);
	foreach (cell, query->plannedstmt->rtable)
	{
		const RangeTblEntry *entry = lfirst(cell);

		has_relations |= entry->rtekind == RTE_RELATION;
		has_replicated =
			has_replicated || (entry->rtekind == RTE_RELATION && relation_is_replicated(entry->relid));
	}
	if (has_replicated)
		check_replicated_query(query);
	else if (has_relations && !IsolationUsesXactSnapshot() && awaits_approval(query->snapshot))
		query->snapshot->speculativeToken = SNAPSHOT_SCANNING;
	reads.has_used_snapshot |= has_relations;
	restrict_parallelism(query);
}

void reads_check_copy(const RangeVar *name)
{
	Snapshot snapshot = GetActiveSnapshot();
	Oid relation;

	if (reads_on_secondary())
		check_is_current(NULL);
	else if (!began_before_promotion())
		return;
	/* A dump that began with a current snapshot survives this node's promotion. */
	else if (!has_waited() || reads.outcome != CAUGHT_UP)
		check_snapshot_is_of_term(snapshot);
	relation = RangeVarGetRelid(name, AccessShareLock, false);
	if (has_waited() && reads.outcome == CAUGHT_UP)
	{
		/* Replay may have refilled the table while we waited for the lock. */
		if (!IsolationUsesXactSnapshot())
			note_outcome(CAUGHT_UP);
		approve(snapshot);
	}
	check_sees_file(relation, snapshot);
}

/* This is all that "pg_dump --schema-only" does with a table. */
void reads_check_lock(void)
{
	if (MyBackendType == B_BACKEND && reads_on_secondary())
		check_is_current(NULL);
}
