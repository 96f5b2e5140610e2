/*
 * plain_reads.c - makes plain queries of paxoskv.kv follow paxoskv.read_consistency (R8).
 *
 * PostgreSQL has no hook before it takes a statement's snapshot.  So a query that scans the table waits when its executor starts, which cached
 * plans, cursors and the queries of functions all pass, and then advances its snapshot to include what apply has committed meanwhile.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "lib/ilist.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/predicate.h"
#include "storage/procarray.h"
#include "tcop/pquery.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/rls.h"
#include "utils/snapmgr.h"

#include "libs/command/members.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "store/planner/planner.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

/* Two snapshots that agree in these show the same transactions, because below a given xmax they can only end. */
typedef struct SnapshotAge
{
	TransactionId xmax;
	uint32 running;
	int32 running_subtransactions;
} SnapshotAge;

/* Reset at the end of each transaction.  Only one with a fixed snapshot needs it. */
static struct
{
	bool has_used_snapshot;
	bool has_waited;
	SnapshotAge outdated; /* of the snapshot before it was advanced; otherwise xmax is invalid */
} transaction;

/* The snapshot with which the STABLE functions of one query read keys.  It lives in that query's memory, and that query's older one holds back VACUUM. */
typedef struct FunctionSnapshot
{
	dlist_node node;
	const QueryDesc *caller;
	SnapshotData snapshot;
	MemoryContextCallback on_reset;
} FunctionSnapshot;

static dlist_head function_snapshots = DLIST_STATIC_INIT(function_snapshots);

/* Whether the last top-level utility statement is from pg_dump or pg_restore. */
static bool is_dump;

/* ---------------------------------------------------------------- which queries wait */

static bool selects_partition(const Expr *clause, const char *partition)
{
	const OpExpr *equality = (const OpExpr *) clause;
	const Var *column;
	const Const *value;

	if (!IsA(clause, OpExpr) || equality->opfuncid != F_TEXTEQ)
		return false;
	column = linitial(equality->args);
	value = lsecond(equality->args);
	return IsA(column, Var) && column->varattno == KV_PARTITION && IsA(value, Const) && !value->constisnull &&
		   strcmp(TextDatumGetCString(value->constvalue), partition) == 0;
}

bool scans_partition(const RelOptInfo *relation, const char *partition)
{
	ListCell *cell;

	foreach (cell, relation->baserestrictinfo)
		if (selects_partition(lfirst_node(RestrictInfo, cell)->clause, partition))
			return true;
	return false;
}

/*
 * The monitoring views read the cluster's own partition, and are needed most when there is no majority.  The mark has to survive in a cached
 * plan, so it is kept in inFromCl, which only matters for parsing and for showing a query.
 */
void plain_reads_note_scan(const RelOptInfo *relation, RangeTblEntry *entry)
{
	if (entry_is_kv(entry))
		entry->inFromCl = !scans_partition(relation, MEMBERS_PARTITION);
}

static bool reads_keys(const PlannedStmt *plan)
{
	ListCell *cell;

	foreach (cell, plan->rtable)
		if (lfirst_node(RangeTblEntry, cell)->inFromCl && entry_is_kv(lfirst(cell)))
			return true;
	return false;
}

/*
 * Our workers must not wait for each other, and logical replication needs the snapshot of its slot.  Another database has only a copy of the
 * table.  For a removed node, protect_check_read() decides.
 */
static bool must_wait(void)
{
	return paxoskv_read_consistency != READ_LOCAL && worker_kind == WORKER_OTHER && !am_walsender &&
		   !(is_dump && statement_nesting > 0) && client_in_store_database() &&
		   pg_atomic_read_u32(&paxos_shared->admission) != ADMIT_REMOVED;
}

/* ---------------------------------------------------------------- snapshots */

static void wait_for_keys(void)
{
	(void) client_wait_for_read(client_await_standby((ReadLevel) paxoskv_read_consistency));
}

static TransactionId *copy_xids(MemoryContext memory, const TransactionId *xids, Size n)
{
	return n == 0 ? NULL : memcpy(MemoryContextAlloc(memory, n * sizeof(*xids)), xids, n * sizeof(*xids));
}

/* Unlike GetLatestSnapshot(), this also works in a function that a parallel plan calls.  The result is valid until the next call. */
static Snapshot take_snapshot(bool is_serializable)
{
	static SnapshotData latest = {.snapshot_type = SNAPSHOT_MVCC};

	return is_serializable ? GetSerializableTransactionSnapshot(&latest) : GetSnapshotData(&latest);
}

/* Its xmin stays, because the server orders snapshots by it, and an older one is still a valid lower bound. */
static void advance(Snapshot snapshot, const SnapshotData *latest)
{
	Assert(snapshot->copied);
	Assert(TransactionIdPrecedesOrEquals(snapshot->xmin, latest->xmin));

	snapshot->xip = copy_xids(TopTransactionContext, latest->xip, latest->xcnt);
	snapshot->subxip = copy_xids(TopTransactionContext, latest->subxip, (Size) latest->subxcnt);
	snapshot->xcnt = latest->xcnt;
	snapshot->subxcnt = latest->subxcnt;
	snapshot->suboverflowed = latest->suboverflowed;
	snapshot->takenDuringRecovery = latest->takenDuringRecovery;
	snapshot->xmax = latest->xmax;
}

static SnapshotAge age_of(const SnapshotData *snapshot)
{
	return (SnapshotAge){snapshot->xmax, snapshot->xcnt, snapshot->subxcnt};
}

static bool has_age(const SnapshotData *snapshot, SnapshotAge age)
{
	return snapshot->xmax == age.xmax && snapshot->xcnt == age.running &&
		   snapshot->subxcnt == age.running_subtransactions;
}

/* Each statement and function that was running when the transaction's snapshot advanced has a copy of the old one. */
static void update_copy(Snapshot snapshot)
{
	if (TransactionIdIsValid(transaction.outdated.xmax) && has_age(snapshot, transaction.outdated))
		advance(snapshot, GetTransactionSnapshot());
}

/*
 * A fixed snapshot can advance only as long as nothing has been read with it.  Later, the wait merely keeps a node without a majority from
 * answering.  A serializable transaction registers again, or PostgreSQL would judge its conflicts by the time of the old snapshot.
 */
static void prepare_fixed_snapshot(void)
{
	Snapshot latest;

	if (!transaction.has_waited)
		wait_for_keys();
	transaction.has_waited = true;
	if (transaction.has_used_snapshot || IsInParallelMode() ||
		TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	if (IsolationIsSerializable())
		ReleasePredicateLocks(false, false);
	latest = take_snapshot(IsolationIsSerializable());
	if (has_age(latest, age_of(GetTransactionSnapshot())))
		return;
	transaction.outdated = age_of(GetTransactionSnapshot());
	advance(GetTransactionSnapshot(), latest);
}

/* Returns the outermost running query that shares the snapshot, as the caller of a STABLE function does, or else NULL. */
static QueryRun *find_caller(Snapshot snapshot)
{
	QueryRun *caller = NULL;

	for (QueryRun *run = query_stack; run != NULL && run->query->snapshot == snapshot; run = run->outer)
		if (run->query->estate != NULL) /* another extension's hook can run a query before that */
			caller = run;
	return caller;
}

static void forget_function_snapshot(void *kept)
{
	dlist_delete(&((FunctionSnapshot *) kept)->node);
}

/* A STABLE function must give one answer throughout a query, or a policy that calls it would show the rows of several states. */
static Snapshot function_snapshot(const QueryRun *caller)
{
	MemoryContext memory = caller->query->estate->es_query_cxt;
	FunctionSnapshot *kept;
	Snapshot latest;
	dlist_iter iter;

	dlist_foreach(iter, &function_snapshots)
	{
		kept = dlist_container(FunctionSnapshot, node, iter.cur);
		if (kept->caller == caller->query)
			return &kept->snapshot;
	}
	latest = take_snapshot(false);
	kept = MemoryContextAlloc(memory, sizeof(*kept));
	*kept = (FunctionSnapshot){.caller = caller->query,
							   .snapshot = *latest,
							   .on_reset = {.func = forget_function_snapshot, .arg = kept}};
	kept->snapshot.xip = copy_xids(memory, latest->xip, latest->xcnt);
	kept->snapshot.subxip = copy_xids(memory, latest->subxip, (Size) latest->subxcnt);
	MemoryContextRegisterResetCallback(memory, &kept->on_reset);
	dlist_push_head(&function_snapshots, &kept->node);
	return &kept->snapshot;
}

/* ---------------------------------------------------------------- hooks */

/* The old snapshot may be in use by a query that is half done, so this one gets its own.  Returns false if it needs none. */
static bool replace_snapshot(QueryDesc *query)
{
	QueryRun *caller = find_caller(query->snapshot);
	Snapshot old = query->snapshot;

	if (caller != NULL && plain_reads_has_own_snapshot(caller->query))
		return false;
	if (caller == NULL || !caller->has_waited)
		wait_for_keys();
	if (caller != NULL)
		caller->has_waited = true;
	/* This makes a copy. */
	query->snapshot = RegisterSnapshot(caller != NULL ? function_snapshot(caller) : take_snapshot(false));
	query->snapshot->curcid = old->curcid;
	UnregisterSnapshot(old);
	return true;
}

int plain_reads_start(QueryDesc *query, int flags)
{
	if (statement_nesting == 0)
		is_dump = false;
	/* A parallel worker gets its snapshot from a leader that has waited. */
	if (reads_keys(query->plannedstmt) && !(flags & EXEC_FLAG_EXPLAIN_ONLY) &&
		query->dest->mydest != DestTupleQueue && must_wait())
	{
		if (IsolationUsesXactSnapshot())
			prepare_fixed_snapshot();
		else if (replace_snapshot(query))
			flags |= EXEC_FLAG_OWN_SNAPSHOT;
	}
	update_copy(query->snapshot);
	transaction.has_used_snapshot |= !(flags & EXEC_FLAG_EXPLAIN_ONLY);
	return flags;
}

/* COPY TO starts no executor, unless row security turns it into a query.  It is not allowed where it would share its snapshot. */
void plain_reads_before_utility(const Node *command)
{
	const CopyStmt *copy = (const CopyStmt *) command;
	Oid table;

	/*
	 * A dump must work on any node, and a restore precedes the forming of its cluster.  Both programs empty the search path, and each turns
	 * one of these settings off.
	 */
	if (statement_nesting == 1)
		is_dump = namespace_search_path[0] == '\0' && (!synchronize_seqscans || !check_function_bodies);
	if (!IsA(command, CopyStmt) || copy->is_from || copy->relation == NULL)
		return;
	table = RangeVarGetRelid(copy->relation, NoLock, true);
	if (!OidIsValid(table) || table != store_find_relation("kv") || !must_wait() ||
		check_enable_rls(table, InvalidOid, true) == RLS_ENABLED)
		return;
	if (IsolationUsesXactSnapshot())
	{
		prepare_fixed_snapshot();
		update_copy(GetActiveSnapshot());
	}
	else
	{
		wait_for_keys();
		advance(GetActiveSnapshot(), take_snapshot(false));
	}
}

bool plain_reads_before_planning(void)
{
	return transaction.has_used_snapshot;
}

/* The planner runs STABLE functions for its estimates.  Nobody sees their results, so they must not keep a fixed snapshot from advancing. */
void plain_reads_after_planning(bool had_used_snapshot)
{
	transaction.has_used_snapshot = had_used_snapshot;
}

/* EXPLAIN uses its snapshot only in the executor, which notes that itself.  A statement that needs none can still import the first. */
bool plain_reads_utility_may_use_snapshot(PlannedStmt *statement)
{
	return !IsA(statement->utilityStmt, ExplainStmt) &&
		   (!FirstSnapshotSet || PlannedStmtRequiresSnapshot(statement));
}

void plain_reads_note_snapshot(void)
{
	transaction.has_used_snapshot |= FirstSnapshotSet;
}

void plain_reads_end_transaction(void)
{
	memset(&transaction, 0, sizeof(transaction));
}
