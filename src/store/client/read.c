/*
 * read.c - a backend's half of a read: asks what it must see, and waits until this node has applied that.
 */
#include "postgres.h"

#include "postmaster/bgworker.h"
#include "storage/ipc.h"

#include "store/client/call_stats.h"
#include "store/client/client.h"
#include "store/client/request.h"
#include "pg_compat.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"

/* The names of the extension's own partitions begin with this. */
#define OWN_PARTITIONS "paxoskv:"
#define EARLY_COMMITS_WAIT_MS 250

/* Waits until this node's applied slot or revision has reached that value, unless apply stops first.  Returns false at the deadline. */
static bool await_applied(pg_atomic_uint64 *applied, uint64 value, uint64 deadline)
{
	PaxosShared *shared = paxos_shared;
	long left = 1;

	if (pg_atomic_read_u64(applied) >= value)
		return true;
	ConditionVariablePrepareToSleep(&shared->applied_cv);
	while (pg_atomic_read_u64(applied) < value)
	{
		Admission admission = (Admission) pg_atomic_read_u32(&shared->admission);

		/* The slot of a revision is not known before it has been applied. */
		shmem_await_slot(applied == &shared->applied_slot ? value
														  : pg_atomic_read_u64(&shared->applied_slot) + 1);
		if (admission == ADMIT_APPLY_STOPPED || admission == ADMIT_DIVERGED)
		{
			ConditionVariableCancelSleep();
			client_refuse(REFUSED_READ, admission);
		}
		if ((left = request_time_left(deadline)) <= 0)
			break;
		(void) ConditionVariableTimedSleep(&shared->applied_cv, left, compat_wait_event("PaxoskvApplied"));
	}
	ConditionVariableCancelSleep();
	return left > 0;
}

/* Returns the value reached. */
static uint64 wait_applied(pg_atomic_uint64 *applied, uint64 value, uint64 deadline)
{
	if (!await_applied(applied, value, deadline))
		client_refuse_not_applied(value, pg_atomic_read_u64(applied));
	return pg_atomic_read_u64(applied);
}

/*
 * Q3, Q7.  Returns false if the read must take the ordinary path.  The extension's own workers read all the time, so they must not
 * keep a lease alive.
 */
static bool read_under_lease(uint32 bucket)
{
	uint64 index;

	if (paxoskv_read_lease == 0 || MyBgworkerEntry != NULL)
		return false;
	read_lease_ask();
	if (!read_lease_find_index(bucket, &index))
		return false;
	return index <= pg_atomic_read_u64(&paxos_shared->applied_slot) ||
		   await_applied(&paxos_shared->applied_slot, index,
						 clock_ms() + Min(paxoskv_heartbeat_interval, paxoskv_commit_timeout / 2));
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

static uint64 wait_for_read(Call *call, ReadLevel level, uint32 bucket)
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
	if (level == READ_LINEARIZABLE && read_under_lease(bucket))
	{
		call->kind = CALL_READ_LEASE;
		return pg_atomic_read_u64(&paxos_shared->applied_slot);
	}
	deadline = request_deadline();
	return wait_applied(&paxos_shared->applied_slot,
						request_slot(REQUEST_READ, level == READ_LEADER, deadline), deadline);
}

static uint64 wait_for_value(pg_atomic_uint64 *applied, uint64 value)
{
	client_require_primary();
	request_check_not_diverged(REQUEST_READ, false);
	/* What is applied stays so, whatever has become of this node; what is not may never be. */
	if (pg_atomic_read_u64(applied) < value)
		request_check_admission(REQUEST_READ, false);
	return wait_applied(applied, value, request_deadline());
}

/* Either, counted with the time that it took. */
static uint64 wait_counted(CallKind kind, ReadLevel level, uint32 bucket, uint64 value, bool is_revision)
{
	Call call;
	uint64 reached = 0;

	client_require_preloaded();
	client_require_database();
	call = call_begins(kind);
	PG_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
	{
		reached = kind == CALL_WAIT ? wait_for_value(is_revision ? &paxos_shared->applied_revision
																 : &paxos_shared->applied_slot,
													 value)
									: wait_for_read(&call, level, bucket);
	}
	PG_END_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
	call_done(&call);
	return reached;
}

static CallKind kind_of(ReadLevel level)
{
	if (level == READ_LOCAL)
		return CALL_READ_LOCAL;
	return level == READ_LEADER ? CALL_READ_LEADER : CALL_READ_LINEARIZABLE;
}

uint64 client_wait_for_read(ReadLevel level)
{
	return wait_counted(kind_of(level), level, ANY_KEY, 0, false);
}

void client_wait_for_key(ReadLevel level, TextArgument partition, TextArgument key)
{
	uint32 bucket = ANY_KEY;

	/* Apply writes some of the extension's own keys without a command that names them. */
	if (paxoskv_read_lease != 0 && !(partition.length >= strlen(OWN_PARTITIONS) &&
									 memcmp(partition.data, OWN_PARTITIONS, strlen(OWN_PARTITIONS)) == 0))
		bucket = heard_keys_bucket(partition.data, partition.length, key.data, key.length);
	(void) wait_counted(kind_of(level), level, bucket, 0, false);
}

bool client_lags_behind_lease(void)
{
	uint64 index;

	return read_lease_find_index(ANY_KEY, &index) && index > pg_atomic_read_u64(&paxos_shared->applied_slot);
}

bool client_try_sync(uint64 deadline)
{
	Request *request;
	uint64 slot;
	bool is_answered;
	Full full;

	if (pg_atomic_read_u32(&paxos_shared->admission) != ADMIT ||
		(request = shmem_request_allocate(0, &full)) == NULL)
		return false;
	HOLD_INTERRUPTS();
	request->kind = REQUEST_READ;
	request->leader_only = request->has_request_id = false;
	request_run_while(request, request_is_in_time, &deadline);
	is_answered = shmem_request_state(request) == REQUEST_DONE && request->outcome == OUTCOME_OK;
	slot = request->slot;
	request_release(0, PointerGetDatum(request));
	RESUME_INTERRUPTS();
	return is_answered && await_applied(&paxos_shared->applied_slot, slot, deadline);
}

/* If apply is stuck, a session waits only once. */
void client_await_early_commits(void)
{
	static uint64 awaited = 0;
	uint64 slot = primary_board != NULL ? pg_atomic_read_u64(&primary_board->early_slot) : 0;
	uint64 deadline = clock_ms() + EARLY_COMMITS_WAIT_MS;

	if (slot <= awaited)
		return;
	shmem_await_slot(slot);
	while (pg_atomic_read_u64(&paxos_shared->applied_slot) < slot && request_time_left(deadline) > 0)
		(void) ConditionVariableTimedSleep(&paxos_shared->applied_cv, request_time_left(deadline),
										   compat_wait_event("PaxoskvApplied"));
	ConditionVariableCancelSleep();
	awaited = slot;
}

uint64 client_wait_for_applied(uint64 slot)
{
	return wait_counted(CALL_WAIT, READ_LINEARIZABLE, ANY_KEY, slot, false);
}

uint64 client_wait_for_revision(uint64 revision)
{
	return wait_counted(CALL_WAIT, READ_LINEARIZABLE, ANY_KEY, revision, true);
}

uint64 client_applied_revision(void)
{
	pg_read_barrier();
	return paxos_shared != NULL ? pg_atomic_read_u64(&paxos_shared->applied_revision) : 0;
}
