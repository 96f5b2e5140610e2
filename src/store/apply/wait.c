/*
 * wait.c - what the apply worker does between its transactions: it waits, and says what for.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/interrupt.h"
#include "storage/latch.h"

#include "pg_compat.h"
#include "store/apply/blockers.h"
#include "store/apply/deleted_keys.h"
#include "store/apply/flush.h"
#include "store/apply/worker.h"
#include "store/shared/workers.h"

/* How often to look whether the server has flushed what was committed. */
#define FLUSH_POLL_MS 200
/* What the last transactions changed is reported after so long, if nothing else comes: autovacuum goes by it. */
#define STATISTICS_MS 1000
#define RESTART_POLL_MS 1000

/* ---------------------------------------------------------------- saying what for */

void apply_report(ApplyWorker *apply, DatabaseState database, bool stopped, const char *detail)
{
	PaxosShared *shared = paxos_shared;

	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	shared->report.database = database;
	shared->report.has_state = apply->state.stored;
	shared->report.store_id = apply->state.store_id;
	shared->report.log_place = apply->log_place;
	shared->report.base_known = apply->base_known;
	shared->report.base = apply->base;
	shared->report.base_loads = apply->base_loads;
	shared->report.stopped = stopped;
	strlcpy(shared->report.detail, detail, sizeof(shared->report.detail));
	LWLockRelease(shared->status_lock);
	shmem_wake_consensus();
}

bool apply_is_reminder_due(ApplyWorker *apply)
{
	apply->waits = true;
	return log_limit_pass(&apply->waiting, clock_ms(), NULL);
}

void apply_no_longer_waits(ApplyWorker *apply)
{
	apply->over.burst = 4;
	if (apply->waits && log_limit_pass(&apply->over, clock_ms(), NULL))
		apply->waiting = (struct log_limit){0};
	apply->waits = false;
}

/* ---------------------------------------------------------------- waiting */

bool apply_is_hold_asked(void)
{
	return pg_atomic_read_u32(&paxos_shared->snapshot.hold) != 0 ||
		   pg_atomic_read_u32(&paxos_shared->backup.restore_pid) != 0;
}

void apply_check_interrupts(void)
{
	if (!IsTransactionState())
		QueryCancelPending = false;
	CHECK_FOR_INTERRUPTS();
}

/* A timer that is turned off still fires once.  If every wake-up started it again, an idle worker would never stay asleep. */
void apply_begin_transaction(const char *activity)
{
	blockers_watch(true);
	worker_begin_transaction(activity);
}

/* -1: without end. */
static long sooner(long timeout_ms, long other_ms)
{
	return timeout_ms < 0 ? other_ms : Min(timeout_ms, other_ms);
}

void apply_wait(long timeout_ms)
{
	int events;

	flush_publish();
	if (flush_is_awaited())
		timeout_ms = sooner(timeout_ms, FLUSH_POLL_MS);
	if (pgstat_report_stat(false) > 0)
		timeout_ms = sooner(timeout_ms, STATISTICS_MS);
	if (pg_atomic_read_u32(&paxos_shared->consensus_procno) == (uint32) NO_PROC)
	{
		workers_remind_postmaster();
		timeout_ms = sooner(timeout_ms, RESTART_POLL_MS);
	}
	events = WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | (timeout_ms >= 0 ? WL_TIMEOUT : 0);
	blockers_watch(false);
	if (WaitLatch(MyLatch, events, timeout_ms, compat_wait_event("PaxoskvApply")) & WL_TIMEOUT)
		(void) pgstat_report_stat(true);
	ResetLatch(MyLatch);
	apply_check_interrupts();
}

bool apply_wait_until(uint64 until_ms)
{
	uint64 now = clock_ms();

	if (now >= until_ms || ConfigReloadPending)
		return false;
	apply_wait((long) (until_ms - now));
	return true;
}

ErrorData *apply_take_error(MemoryContext context)
{
	ErrorData *error = worker_abort_transaction(context);

	deleted_forget_all();
	blockers_explain(error);
	return error;
}
