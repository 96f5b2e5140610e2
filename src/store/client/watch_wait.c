/*
 * watch_wait.c - waiting for changes of keys.
 *
 * A statement's snapshot keeps all later versions of every row of the database.  One that waits for minutes would make each
 * change of a busy key dearer than the last.  So while it only waits, and needs its snapshot for nothing, it does not advertise
 * an xmin (H6).  PostgreSQL sets that again with the next snapshot.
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
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/catalog/caller.h"
#include "store/client/client.h"
#include "store/client/port.h"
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

/* A function in another language could read tables after it has called ours. */
static bool is_c_function(const FuncExpr *call)
{
	HeapTuple function;
	bool is_c;

	if (!IsA(call, FuncExpr) ||
		!HeapTupleIsValid(function = SearchSysCache1(PROCOID, ObjectIdGetDatum(call->funcid))))
		return false;
	is_c = ((Form_pg_proc) GETSTRUCT(function))->prolang == ClanguageId;
	ReleaseSysCache(function);
	return is_c;
}

static bool is_call_of(const Expr *expression, Oid type)
{
	return IsA(expression, FuncExpr) && ((const FuncExpr *) expression)->funcresulttype == type;
}

/* Returns the expression if the plan is that of SELECT ... FROM f(...), of SELECT f(...), or of another shard's call. */
static const void *sole_call(const Plan *plan)
{
	const List *columns = plan->targetlist;
	const Expr *first;

	if (IsA(plan, FunctionScan))
	{
		const List *functions = ((const FunctionScan *) plan)->functions;

		return list_length(functions) == 1 && !contain_mutable_functions((Node *) columns)
				   ? linitial_node(RangeTblFunction, functions)->funcexpr
				   : NULL;
	}
	if (columns == NIL)
		return NULL;
	first = linitial_node(TargetEntry, columns)->expr;
	if (IsA(plan, ProjectSet) && caller_is_remote())
	{
		const FuncExpr *last = (const FuncExpr *) llast_node(TargetEntry, columns)->expr;

		/* A link's first call also asks for the process ID. */
		if (list_length(columns) == 2 && IsA(last, FuncExpr) && last->funcid == F_PG_BACKEND_PID)
			columns = list_make1(linitial(columns));
		plan = plan->lefttree;
	}
	/* The output function of another type could read tables. */
	else if (!is_call_of(first, VOIDOID) && !is_call_of(first, INT8OID))
		return NULL;
	return IsA(plan, Result) && plan->lefttree == NULL && list_length(columns) == 1 ? first : NULL;
}

bool client_has_only_own_snapshot(void)
{
	/* Any catalog lookup leaves this snapshot registered, and the next one takes a new one. */
	InvalidateCatalogSnapshot();
	/* Cursors, suspended portals, large objects and exported snapshots are all registered. */
	return XactIsoLevel == XACT_READ_COMMITTED && !TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		   ThereAreNoPriorRegisteredSnapshots();
}

bool client_can_hide_snapshot(const PlannedStmt *plan)
{
	const FuncExpr *call;

	if (plan == NULL || plan->planTree == NULL || !statement_is_top_level(statement_nesting - 1) ||
		plan->planTree->qual != NIL || plan->subplans != NIL || calls_other_functions(plan) ||
		(call = sole_call(plan->planTree)) == NULL || !is_c_function(call))
		return false;
	/* An argument such as lo_open() can keep the statement's own snapshot for later statements. */
	if (IsTransactionBlock() && contain_volatile_functions((Node *) call->args))
		return false;
	return client_has_only_own_snapshot();
}

/* Like SnapshotResetXmin(), this needs no lock. */
void client_give_up_snapshot(void)
{
	InvalidateCatalogSnapshot();
	MyProc->xmin = InvalidTransactionId;
}

/* Even a read of the latest state needs an xmin, so that VACUUM leaves the values that are stored out of line. */
static void set_hidden(bool hidden)
{
	if (hidden)
		client_give_up_snapshot();
	else if (!TransactionIdIsValid(MyProc->xmin) && ActiveSnapshotSet())
		(void) GetLatestSnapshot();
}

const PlannedStmt *client_running_plan(void)
{
	return ActivePortal != NULL && ActivePortal->queryDesc != NULL ? ActivePortal->queryDesc->plannedstmt
																   : NULL;
}

void client_hide_snapshot(bool hides)
{
	set_hidden(hides && client_can_hide_snapshot(client_running_plan()));
}

void client_sleep_without_snapshot(long ms)
{
	client_hide_snapshot(true);
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, ms,
					 compat_wait_event("PaxoskvShard"));
	client_hide_snapshot(false);
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}

/* ---------------------------------------------------------------- waiting */

void watch_wait_begin(WatchWait *wait, const WatchedKeys *keys, bool hides_snapshot)
{
	wait->hidden = hides_snapshot;
	wait->ended = false;
	wait->quiet = (WatchCursor){0};
	watcher_register(keys);
	if (MyBackendType == B_BACKEND)
		pg_atomic_fetch_add_u32(&watch_ring()->clients, 1);
}

void watch_wait_end(WatchWait *wait)
{
	if (wait->ended)
		return;
	wait->ended = true;
	watcher_unregister();
	if (MyBackendType == B_BACKEND)
		pg_atomic_fetch_sub_u32(&watch_ring()->clients, 1);
}

void watch_wait_failed(int code, Datum wait)
{
	watch_wait_end((WatchWait *) DatumGetPointer(wait));
}

long watch_wait_time_left(uint64 deadline)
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

/* A backend that only waits for its latch would keep its connection slot long after its client has gone. */
static void sleep_beside_client(long ms)
{
	uint32 reason = compat_wait_event("PaxoskvWatch");
	WaitEvent event;

	if (MyProcPort == NULL || !WaitEventSetCanReportClosed())
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, ms, reason);
		return;
	}
	ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_CLOSED, NULL);
	if (WaitEventSetWait(FeBeWaitSet, ms, &event, 1, reason) == 0)
		return;
	if (event.events & WL_POSTMASTER_DEATH)
		proc_exit(1);
	if (event.events & WL_SOCKET_CLOSED)
		ClientConnectionLost = InterruptPending = true;
}

/* Not inlined: gcc warns of variables that live across the jump. */
static pg_noinline void sleep_until_called(WatchWait *wait, uint64 deadline)
{
	long left;

	while ((left = watch_wait_time_left(deadline)) > 0 && !watcher_prepare_sleep())
	{
		if (wait->hidden)
			client_give_up_snapshot();
		sleep_beside_client(left);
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
	set_hidden(false);
	return is_called;
}
