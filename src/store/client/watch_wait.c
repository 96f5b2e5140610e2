/*
 * watch_wait.c - waiting for changes of keys.
 *
 * A statement's snapshot keeps all later versions of every row of the database.  One that waits for minutes would make each
 * change of a busy key dearer than the last.  So while it only waits, and needs its snapshot for nothing, it is left out of
 * what VACUUM considers, as VACUUM itself is (H6).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/plannodes.h"
#include "optimizer/optimizer.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/client/client.h"
#include "store/client/watch_wait.h"
#include "store/shared/clock.h"
#include "store/shared/watchers.h"

/* For so long a statement may wait whose snapshot is needed. */
#define UNHIDDEN_MS 1000
/* The answer comes so long before statement_timeout would end it. */
#define ANSWER_MS 200

/* ---------------------------------------------------------------- the snapshot */

/* paxos_watch() is one.  Any other may look at tables, with the statement's snapshot. */
static bool calls_other_functions(const PlannedStmt *plan)
{
	int n = 0;
	ListCell *cell;

	foreach (cell, plan->invalItems)
		n += lfirst_node(PlanInvalItem, cell)->cacheId == PROCOID;
	return n > 1;
}

/* A function in another language could read tables after it has called ours, as could the output function of another type. */
static bool is_plain_c_function(const Expr *expression)
{
	const FuncExpr *call = (const FuncExpr *) expression;
	HeapTuple function;
	bool is_c;

	if (!IsA(expression, FuncExpr) || (call->funcresulttype != VOIDOID && call->funcresulttype != INT8OID) ||
		!HeapTupleIsValid(function = SearchSysCache1(PROCOID, ObjectIdGetDatum(call->funcid))))
		return false;
	is_c = ((Form_pg_proc) GETSTRUCT(function))->prolang == ClanguageId;
	ReleaseSysCache(function);
	return is_c;
}

/* SELECT ... FROM f(...), or SELECT f(...), and nothing that could look at a table. */
static bool only_calls(const PlannedStmt *plan)
{
	const Plan *scan = plan->planTree;

	if (scan->qual != NIL || plan->subplans != NIL || calls_other_functions(plan))
		return false;
	if (IsA(scan, Result))
		return scan->lefttree == NULL && list_length(scan->targetlist) == 1 &&
			   is_plain_c_function(linitial_node(TargetEntry, scan->targetlist)->expr);
	return IsA(scan, FunctionScan) && !contain_mutable_functions((Node *) scan->targetlist);
}

/* Whether nothing that runs now will look at a table with the snapshot that it has. */
static bool can_hide(const PlannedStmt *plan)
{
	if (plan == NULL || plan->planTree == NULL || !statement_is_top_level(statement_nesting - 1) ||
		!only_calls(plan))
		return false;
	/* Any catalog lookup leaves this snapshot registered, and the next one takes a new one. */
	InvalidateCatalogSnapshot();
	return !IsTransactionBlock() && XactIsoLevel == XACT_READ_COMMITTED &&
		   !TransactionIdIsValid(GetTopTransactionIdIfAny()) && ThereAreNoPriorRegisteredSnapshots();
}

static void set_hidden(bool hidden)
{
	LWLockAcquire(ProcArrayLock, LW_EXCLUSIVE);
	if (hidden)
		MyProc->statusFlags |= PROC_IN_VACUUM;
	else
		MyProc->statusFlags &= ~PROC_IN_VACUUM;
	ProcGlobal->statusFlags[MyProc->pgxactoff] = MyProc->statusFlags;
	LWLockRelease(ProcArrayLock);
}

void client_sleep_without_snapshot(long ms)
{
	bool hides = ActivePortal != NULL && ActivePortal->queryDesc != NULL &&
				 can_hide(ActivePortal->queryDesc->plannedstmt);

	if (hides)
		set_hidden(true);
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, ms,
					 compat_wait_event("PaxoskvShard"));
	if (hides)
		set_hidden(false);
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}

/* ---------------------------------------------------------------- waiting */

void watch_wait_begin(WatchWait *wait, TextArgument partition, TextArgument prefix, const PlannedStmt *plan)
{
	wait->hidden = can_hide(plan);
	wait->ended = false;
	wait->quiet = (WatchCursor){0};
	watcher_register(partition.data, partition.length, prefix.data, prefix.length);
	if (MyBackendType == B_BACKEND)
		pg_atomic_fetch_add_u32(&watch_ring()->clients, 1);
}

void watch_wait_end(WatchWait *wait)
{
	if (wait->ended)
		return;
	wait->ended = true;
	if ((MyProc->statusFlags & PROC_IN_VACUUM) != 0) /* a caught error does not end the transaction */
		set_hidden(false);
	watcher_unregister();
	if (MyBackendType == B_BACKEND)
		pg_atomic_fetch_sub_u32(&watch_ring()->clients, 1);
}

void watch_wait_failed(int code, Datum wait)
{
	watch_wait_end((WatchWait *) DatumGetPointer(wait));
}

/* In milliseconds from now. */
static long time_left(const WatchWait *wait, uint64 deadline)
{
	uint64 now = clock_ms();
	int64 left = deadline > now ? (int64) (deadline - now) : 0;

	if (get_timeout_active(STATEMENT_TIMEOUT))
	{
		int64 statement =
			(get_timeout_finish_time(STATEMENT_TIMEOUT) - GetCurrentTimestamp()) / 1000 - ANSWER_MS;

		left = Min(left, Max(statement, 0));
	}
	return (long) Min(left, INT_MAX / 2);
}

/* Not inlined: gcc warns of variables that live across the jump. */
static pg_noinline void sleep_until_called(WatchWait *wait, uint64 deadline)
{
	long left;

	while ((left = time_left(wait, deadline)) > 0 && !watcher_prepare_sleep())
	{
		if (wait->hidden && (MyProc->statusFlags & PROC_IN_VACUUM) == 0)
			set_hidden(true);
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, left,
						 compat_wait_event("PaxoskvWatch"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
}

bool watch_wait(WatchWait *wait, uint64 deadline)
{
	bool is_called;

	PG_ENSURE_ERROR_CLEANUP(watch_wait_failed, PointerGetDatum(wait));
	{
		sleep_until_called(wait, wait->hidden ? deadline : Min(deadline, clock_ms() + UNHIDDEN_MS));
	}
	PG_END_ENSURE_ERROR_CLEANUP(watch_wait_failed, PointerGetDatum(wait));
	is_called = watcher_rearm(&wait->quiet);
	if ((MyProc->statusFlags & PROC_IN_VACUUM) != 0)
		set_hidden(false);
	return is_called;
}
