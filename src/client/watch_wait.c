/*
 * watch_wait.c - waiting for changes of keys.
 *
 * A statement's snapshot keeps all later versions of every row of the database.  One that waits for minutes would make each
 * change of a busy key dearer than the last.  So while it only waits, and needs its snapshot for nothing, it is left out of
 * what VACUUM considers, as VACUUM itself is (H6).
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "nodes/plannodes.h"
#include "optimizer/optimizer.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/proc.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "client/client.h"
#include "client/watch_wait.h"
#include "shared/clock.h"
#include "shared/watch.h"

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

/* SELECT ... FROM paxos_watch(...), and nothing that could look at a table. */
static bool only_watches(const PlannedStmt *plan)
{
	const Plan *scan = plan->planTree;

	return IsA(scan, FunctionScan) && scan->qual == NIL && plan->subplans == NIL &&
		   !contain_mutable_functions((Node *) scan->targetlist) && !calls_other_functions(plan);
}

/* Whether nothing that runs now will look at a table with the snapshot that it has. */
static bool can_hide(const ExprContext *context)
{
	return context != NULL && context->ecxt_estate != NULL && context->ecxt_estate->es_plannedstmt != NULL &&
		   statement_is_top_level(statement_nesting - 1) &&
		   only_watches(context->ecxt_estate->es_plannedstmt) && !IsTransactionBlock() &&
		   XactIsoLevel == XACT_READ_COMMITTED && !TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		   ThereAreNoPriorRegisteredSnapshots();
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

/* ---------------------------------------------------------------- waiting */

void watch_wait_begin(WatchWait *wait, TextArgument partition, TextArgument prefix,
					  const ExprContext *context)
{
	wait->hashed_length = watch_hashed_length(prefix.length);
	wait->place = watch_place(partition.data, partition.length, prefix.data, wait->hashed_length);
	wait->sleepers = watch_sleepers(wait->place);
	wait->hidden = can_hide(context);
	wait->ended = false;
	pg_atomic_fetch_add_u32(&watch_ring()->at_place[wait->place], 1);
	pg_atomic_fetch_add_u32(&watch_ring()->watchers[wait->hashed_length], 1);
	wait->calls = pg_atomic_read_u64(&wait->sleepers->calls);
	ConditionVariablePrepareToSleep(&wait->sleepers->queue);
}

void watch_wait_end(WatchWait *wait)
{
	if (wait->ended)
		return;
	wait->ended = true;
	if ((MyProc->statusFlags & PROC_IN_VACUUM) != 0) /* a caught error does not end the transaction */
		set_hidden(false);
	(void) ConditionVariableCancelSleep();
	watch_pass_on(wait->sleepers, &wait->calls); /* it may have been woken on its way out */
	pg_atomic_fetch_sub_u32(&watch_ring()->at_place[wait->place], 1);
	pg_atomic_fetch_sub_u32(&watch_ring()->watchers[wait->hashed_length], 1);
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

bool watch_wait(WatchWait *wait, uint64 deadline)
{
	volatile bool woken = false;
	long left;

	if (!wait->hidden)
		deadline = Min(deadline, clock_ms() + UNHIDDEN_MS);
	left = time_left(wait, deadline);
	if (left <= 0)
		return false;
	if (wait->hidden)
		set_hidden(true);
	PG_ENSURE_ERROR_CLEANUP(watch_wait_failed, PointerGetDatum(wait));
	{
		woken = !ConditionVariableTimedSleep(&wait->sleepers->queue, left, compat_wait_event("PaxoskvWatch"));
	}
	PG_END_ENSURE_ERROR_CLEANUP(watch_wait_failed, PointerGetDatum(wait));
	if (woken)
		watch_pass_on(wait->sleepers, &wait->calls);
	if (wait->hidden)
		set_hidden(false);
	return woken;
}
