/*
 * request.c - a request's way from a backend to the workers and back: a place in the queue, an interruptible
 * wait, the truth about the outcome.
 *
 * Until the consensus worker has numbered a command its backend can withdraw it by compare-and-swap: then
 * it is certainly not applied (X2).  After that every way out, by time-out, cancel or termination, is 40003.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/lock.h"
#include "storage/proc.h"

#include "pg_compat.h"
#include "store/client/relation_locks.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/waiters.h"

/* Nothing wakes a backend when its command is chosen, so request_run_while() polls for that. */
#define WATCHED_POLL_MS 10

/* ---------------------------------------------------------------- before submitting */

static Refused refused_as(RequestKind kind, bool has_request_id)
{
	if (kind == REQUEST_TRIM)
		return REFUSED_TRIM;
	if (kind != REQUEST_COMMAND)
		return REFUSED_READ;
	return has_request_id ? REFUSED_ATTEMPT : REFUSED_COMMAND;
}

void request_check_admission(RequestKind kind, bool has_request_id)
{
	Admission admission = (Admission) pg_atomic_read_u32(&paxos_shared->admission);

	if (admission == ADMIT || admission == ADMIT_STARTING || kind == REQUEST_LOG)
		return;
	if (kind == REQUEST_READ && (admission == ADMIT_APPLY_BEHIND || admission == ADMIT_DISK_FULL))
		return;
	client_refuse(refused_as(kind, has_request_id), admission);
}

void request_check_not_diverged(RequestKind kind, bool has_request_id)
{
	if (pg_atomic_read_u32(&paxos_shared->state.diverged) != 0)
		client_refuse(refused_as(kind, has_request_id), ADMIT_DIVERGED);
}

void request_check_not_restoring(void)
{
	if (pg_atomic_read_u32(&paxos_shared->backup.lacks_state) != 0)
		client_refuse(REFUSED_READ, ADMIT_RESTORING);
}

void request_check_answered(Refused refused)
{
	request_check_answered_in(refused, (Admission) pg_atomic_read_u32(&paxos_shared->admission));
}

void request_check_answered_in(Refused refused, Admission admission)
{
	if (admission == ADMIT_UNFORMED || admission == ADMIT_OUTSIDER || admission == ADMIT_SHUT_OUT ||
		admission == ADMIT_FORGOT || admission == ADMIT_REMOVED || admission == ADMIT_JOINING ||
		admission == ADMIT_RESTORING || admission == ADMIT_DORMANT)
		client_refuse(refused, admission);
}

/* One millisecond more, because the one that has begun does not count. */
uint64 request_deadline(void)
{
	return clock_ms() + (uint64) paxoskv_commit_timeout + 1;
}

long request_time_left(uint64 deadline)
{
	uint64 now = clock_ms();

	return now >= deadline ? 0 : (long) (deadline - now);
}

void request_pause(long ms, uint32 wait_event)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, ms, wait_event);
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}

/* However this process ends its wait: those behind it go on, also if it was the one who had been woken. */
static void leave_line(int code, Datum arg)
{
	waiters_leave();
	ConditionVariableCancelSleep();
	ConditionVariableSignal(&paxos_shared->request_cv);
}

static void sleep_in_line(Full full, long ms)
{
	/* The first call for a variable only prepares and returns at once, so nothing is missed. */
	if (full == FULL_POOL)
		(void) ConditionVariableTimedSleep(&paxos_shared->request_cv, ms, compat_wait_event("PaxoskvQueue"));
	else
		request_pause(ms, compat_wait_event("PaxoskvQueue"));
}

/*
 * Who would spend more than half of his time in the line is refused at once.  Else overload makes all wait until the end, and
 * those who get a place at last have no time left: their writes end as unknown.  Workers wait all the same: what keeps leases
 * alive must not be the first to go.
 */
static void check_line(Refused refused, Full full)
{
	uint64 longest_ms = waiters_longest_ms(full);

	if (MyBgworkerEntry != NULL || longest_ms <= (uint64) paxoskv_commit_timeout / 2)
		return;
	waiters_leave();
	client_refuse_overloaded(refused, full == FULL_ARENA, longest_ms);
}

static pg_noinline Request *wait_in_line(RequestKind kind, bool has_request_id, uint32 length,
										 uint64 deadline)
{
	Request *request;
	Full full;

	PG_ENSURE_ERROR_CLEANUP(leave_line, (Datum) 0);
	{
		while ((request = shmem_request_allocate(length, &full)) == NULL)
		{
			long left = request_time_left(deadline);

			if (left <= 0)
				client_refuse_full(refused_as(kind, has_request_id), full == FULL_ARENA);
			waiters_join(full);
			sleep_in_line(full, left);
			request_check_admission(kind, has_request_id); /* by now it may refuse what asks for a place */
		}
	}
	PG_END_ENSURE_ERROR_CLEANUP(leave_line, (Datum) 0);
	ConditionVariableCancelSleep();
	return request;
}

/* Not inlined: its variables would be live across request_slot()'s setjmp. */
pg_noinline Request *request_allocate(RequestKind kind, bool has_request_id, uint32 length, uint64 deadline)
{
	Full full;
	Request *request = shmem_request_allocate(length, &full);

	if (request == NULL)
	{
		check_line(refused_as(kind, has_request_id), full);
		request = wait_in_line(kind, has_request_id, length, deadline);
	}
	waiters_leave();
	request->kind = kind;
	request->log_many = false;
	request->has_request_id = has_request_id;
	return request;
}

/* ---------------------------------------------------------------- waiting */

void request_release(int code, Datum arg)
{
	Request *request = (Request *) DatumGetPointer(arg);

	(void) shmem_request_move(request, REQUEST_SUBMITTED, REQUEST_WITHDRAWN);
	shmem_request_drop(request, HOLD_CLIENT);
}

/* Whether the command has no effect and never will; it is withdrawn if it still can be. */
static bool is_without_effect(Request *request)
{
	RequestState state;

	if (shmem_request_move(request, REQUEST_SUBMITTED, REQUEST_WITHDRAWN))
		return true;
	state = shmem_request_state(request);
	if (state != REQUEST_DONE)
		return state == REQUEST_WITHDRAWN;
	return request->outcome == OUTCOME_REFUSED || request->outcome == OUTCOME_CONFLICT ||
		   request->outcome == OUTCOME_GIVEN_UP || request->outcome == OUTCOME_TOO_OLD ||
		   request->outcome == OUTCOME_STALE || request->outcome == OUTCOME_OVER_QUOTA ||
		   request->outcome == OUTCOME_GUARDED || request->outcome == OUTCOME_FAILED;
}

/* An interrupt came after the command was handed over; by now it may be applied. */
pg_noreturn static void raise_too_late(Request *request, const char *why)
{
	if (shmem_request_state(request) == REQUEST_DONE && request->outcome != OUTCOME_UNKNOWN)
		client_raise_cancelled(request->session, request->number, request->slot, why);
	client_raise_unknown(request, why);
}

bool request_is_reporting_error(void)
{
	int category = ERRCODE_TO_CATEGORY(geterrcode());

	return category != ERRCODE_SUCCESSFUL_COMPLETION && category != ERRCODE_WARNING;
}

/* An error_context_callback.  If an error ends the wait and the command has no effect, the DETAIL says so. */
static void add_detail(void *arg)
{
	Request *request = arg;

	if (request_is_reporting_error() && is_without_effect(request))
		errdetail("%s", client_explain_refusal(refused_as(request->kind, request->has_request_id)));
}

/*
 * An interrupt's error is raised as it is if the request could be withdrawn.  If it could not, the command may be
 * applied, and the error becomes 40003.  The end of the connection can't be caught: the client gets the 40003 first, and
 * the connection ends right after it.
 */
static void check_command_interrupts(Request *request)
{
	MemoryContext context = CurrentMemoryContext;
	ErrorContextCallback callback = {error_context_stack, add_detail, request};
	const char *end = compat_end_of_connection();

	if (end != NULL && !is_without_effect(request))
		raise_too_late(request, psprintf("The connection is being terminated due to %s.", end));
	PG_TRY();
	{
		error_context_stack = &callback;
		CHECK_FOR_INTERRUPTS();
		error_context_stack = callback.previous;
	}
	PG_CATCH();
	{
		char why[256];

		if (is_without_effect(request))
			PG_RE_THROW();
		client_error_as_sentence(context, why, sizeof(why));
		raise_too_late(request, why);
	}
	PG_END_TRY();
}

/* The deadline has come.  True: the request is done after all. */
static bool give_up(Request *request)
{
	if (shmem_request_move(request, REQUEST_SUBMITTED, REQUEST_WITHDRAWN))
		client_refuse_late(refused_as(request->kind, request->has_request_id));
	if (shmem_request_state(request) == REQUEST_DONE)
		return true;
	client_raise_unknown(request, "This node did not apply it within paxoskv.commit_timeout.");
}

static void wait_until_done(Request *request, uint64 deadline)
{
	long at_first = request_time_left(deadline);

	for (;;)
	{
		long left;

		ResetLatch(MyLatch);
		if (shmem_request_state(request) == REQUEST_DONE)
			return;
		if (request->kind == REQUEST_COMMAND)
			check_command_interrupts(request);
		else
			CHECK_FOR_INTERRUPTS();
		left = request_time_left(deadline);
		if (left <= 0 && give_up(request))
			return;
		answers_await((uint64) (at_first - left), left);
	}
}

/* Raises what was refused or is unknown. */
static void check_outcome(Request *request)
{
	FailedOperation failed;
	QuotaExcess excess;

	switch (request->outcome)
	{
		case OUTCOME_OK:
		case OUTCOME_RESULT_LOST:
		case OUTCOME_BEHIND:
		case OUTCOME_STALE:
		case OUTCOME_GUARDED:
			return;
		case OUTCOME_FAILED:
			memcpy(&failed, request->details, sizeof(failed));
			client_raise_failed(&failed, refused_as(request->kind, request->has_request_id));
		case OUTCOME_OVER_QUOTA:
			memcpy(&excess, request->details, sizeof(excess));
			client_raise_over_quota(&excess, refused_as(request->kind, request->has_request_id));
		case OUTCOME_REFUSED:
			client_refuse(refused_as(request->kind, request->has_request_id), request->admission);
		case OUTCOME_UNKNOWN:
			client_raise_unknown(request, "The worker that was processing it has exited.");
		case OUTCOME_CONFLICT:
			client_raise_conflict(request_id_of(request), request_id_length_of(request));
		case OUTCOME_GIVEN_UP:
			client_raise_given_up();
		case OUTCOME_TOO_OLD:
			client_raise_too_old(request);
		case OUTCOME_NONE:
			break;
	}
	elog(ERROR, "request completed without an outcome");
}

void request_run(Request *request, uint64 deadline)
{
	shmem_request_submit(request);
	wait_until_done(request, deadline);
	check_outcome(request);
}

/* V6: whether there may be a policy by the time that apply reaches the slot. */
static bool may_meet_policy(uint64 slot)
{
	bool may_change = pg_atomic_read_u64(&paxos_shared->policy.unchanged_through) < slot;

	pg_read_barrier();
	return may_change || shmem_policy_use() != POLICY_ABSENT;
}

bool request_is_chosen(Request *request)
{
	uint64 slot = pg_atomic_read_u64(&request->chosen_slot);

	/* A command that has a request ID, was given up or can fail may have no effect even if it is chosen. */
	pg_read_barrier();
	return slot != 0 && !request->has_request_id && !request->may_be_void && !request->can_fail &&
		   !(request->is_governed && may_meet_policy(slot));
}

bool request_is_in_time(bool is_chosen, void *deadline)
{
	return request_time_left(*(uint64 *) deadline) > 0;
}

void request_run_while(Request *request, bool (*keep_waiting)(bool is_chosen, void *argument), void *argument)
{
	uint64 begun_ms = clock_ms();

	shmem_request_submit(request);
	for (;;)
	{
		ResetLatch(MyLatch);
		if (shmem_request_state(request) == REQUEST_DONE ||
			!keep_waiting(request_is_chosen(request), argument))
			return;
		answers_await(clock_ms() - begun_ms, WATCHED_POLL_MS);
	}
}

uint64 request_slot(RequestKind kind, bool leader_only, uint64 deadline)
{
	Request *request = request_allocate(kind, false, 0, deadline);
	uint64 slot = 0;

	PG_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	{
		request->leader_only = leader_only;
		request_run(request, deadline);
		slot = request->slot;
	}
	PG_END_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	request_release(0, PointerGetDatum(request));
	return slot;
}
