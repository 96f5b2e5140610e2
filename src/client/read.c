/*
 * read.c - a backend's half of a read: asks what it must see, and waits until this node has applied that.
 */
#include "postgres.h"

#include "storage/ipc.h"

#include "pg_compat.h"
#include "client/call_stats.h"
#include "client/client.h"
#include "client/request.h"

/* Waits until this node has applied through slot, unless apply stops first; returns where it is. */
static uint64 wait_applied(uint64 slot, uint64 deadline)
{
	PaxosShared *shared = paxos_shared;
	uint64 applied = pg_atomic_read_u64(&shared->applied_slot);

	if (applied >= slot)
		return applied;
	ConditionVariablePrepareToSleep(&shared->applied_cv);
	while ((applied = pg_atomic_read_u64(&shared->applied_slot)) < slot)
	{
		long left = request_time_left(deadline);
		Admission admission = (Admission) pg_atomic_read_u32(&shared->admission);

		if (admission == ADMIT_APPLY_STOPPED || admission == ADMIT_DIVERGED)
		{
			ConditionVariableCancelSleep();
			client_refuse(REFUSED_READ, admission);
		}
		if (left <= 0)
		{
			ConditionVariableCancelSleep();
			client_refuse_not_applied(slot);
		}
		(void) ConditionVariableTimedSleep(&shared->applied_cv, left, compat_wait_event("PaxoskvApplied"));
	}
	ConditionVariableCancelSleep();
	return applied;
}

/* C10: what it shows is of another day, and never gets newer. */
static void notice_removed(void)
{
	static bool told = false;

	if (told || pg_atomic_read_u32(&paxos_shared->admission) != ADMIT_REMOVED)
		return;
	told = true;
	ereport(NOTICE, (errmsg("this node was removed from the cluster"),
					 errdetail("Its data is as of slot %llu.",
							   (unsigned long long) pg_atomic_read_u64(&paxos_shared->applied_slot))));
}

static uint64 wait_for_read(ReadLevel level)
{
	uint64 deadline;

	if (level == READ_LOCAL)
	{
		request_check_not_restoring();
		notice_removed();
		return pg_atomic_read_u64(&paxos_shared->applied_slot);
	}
	client_require_primary();
	request_check_not_diverged(REQUEST_READ, false);
	request_check_admission(REQUEST_READ, false);
	deadline = request_deadline();
	return wait_applied(request_slot(REQUEST_READ, level == READ_LEADER, deadline), deadline);
}

static uint64 wait_for_revision(uint64 slot)
{
	client_require_primary();
	request_check_not_diverged(REQUEST_READ, false);
	/* What is applied stays so, whatever has become of this node; what is not may never be. */
	if (pg_atomic_read_u64(&paxos_shared->applied_slot) < slot)
		request_check_admission(REQUEST_READ, false);
	return wait_applied(slot, request_deadline());
}

/* Either, counted with the time that it took. */
static uint64 wait_counted(CallKind kind, ReadLevel level, uint64 slot)
{
	Call call;
	uint64 reached = 0;

	client_require_preloaded();
	client_require_database();
	call = call_begins(kind);
	PG_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
	{
		reached = kind == CALL_WAIT ? wait_for_revision(slot) : wait_for_read(level);
	}
	PG_END_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
	call_done(&call);
	return reached;
}

uint64 client_wait_for_read(ReadLevel level)
{
	CallKind kind = level == READ_LOCAL ? CALL_READ_LOCAL : CALL_READ_LINEARIZABLE;

	return wait_counted(level == READ_LEADER ? CALL_READ_LEADER : kind, level, 0);
}

uint64 client_wait_for_applied(uint64 slot)
{
	return wait_counted(CALL_WAIT, READ_LINEARIZABLE, slot);
}
