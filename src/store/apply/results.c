/*
 * results.c - tells the backends what became of their commands, and everybody how far the tables are.
 */
#include "postgres.h"

#include "storage/dsm.h"
#include "utils/memutils.h"

#include "store/apply/worker.h"
#include "store/shared/failed_operation.h"

void apply_publish_points(ApplyWorker *apply)
{
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	paxos_shared->state.points = apply->state.points;
	LWLockRelease(paxos_shared->status_lock);
}

void apply_publish_applied(const ApplyState *state)
{
	pg_atomic_write_u64(&paxos_shared->applied_revision, apply_revision(state));
	pg_write_barrier();
	pg_atomic_write_u64(&paxos_shared->applied_slot, state->applied);
}

static Request *numbered_request(uint64 session, uint64 number)
{
	uint32 *entry = shmem_map_entry(number);
	Request *request;

	if (session != paxos_shared->map_session || *entry == 0)
		return NULL;
	request = shmem_request(*entry - 1);
	return request->session == session && request->number == number ? request : NULL;
}

/* Gives the outcome to its client.  map_lock is held. */
static void finish_request(Request *request, RequestOutcome outcome, const ApplyResult *result,
						   Answered *answered)
{
	int procno = request->procno;
	bool moved;

	request->outcome = outcome;
	request->slot = result->slot;
	request->revision = result->revision;
	request->verdict = result->verdict;
	request->is_repeated = result->is_repeated;
	request->rows_removed = result->rows_removed;
	request->succeeded = result->succeeded;
	*shmem_map_entry(request->number) = 0;
	moved = shmem_request_move(request, REQUEST_NUMBERED, REQUEST_DONE);
	shmem_request_drop(request, HOLD_APPLY);
	if (moved)
		answers_add(answered, procno);
}

/* A pinned segment with the result's details; DSM_HANDLE_INVALID: there is no room. */
static dsm_handle make_segment(const ApplyResult *result)
{
	MemoryContext context = CurrentMemoryContext;
	volatile dsm_handle handle = DSM_HANDLE_INVALID;

	PG_TRY();
	{
		dsm_segment *segment = dsm_create(result->details_length, DSM_CREATE_NULL_IF_MAXSEGMENTS);

		if (segment != NULL)
		{
			memcpy(dsm_segment_address(segment), result->details, result->details_length);
			dsm_pin_segment(segment);
			handle = dsm_segment_handle(segment);
			dsm_detach(segment);
		}
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
	}
	PG_END_TRY();
	return handle;
}

/*
 * Large details get segments before map_lock is taken, which the consensus worker waits for; only those of this node's
 * session, and some for nobody, as what the session is may change until then.
 */
static void make_segments(ApplyResult *results, int n)
{
	for (int i = 0; i < n; i++)
	{
		results[i].segment = DSM_HANDLE_INVALID;
		if (results[i].details_length > REQUEST_INLINE_DETAILS &&
			results[i].session == paxos_shared->map_session)
			results[i].segment = make_segment(&results[i]);
	}
}

static void drop_segments(ApplyResult *results, int n)
{
	for (int i = 0; i < n; i++)
		if (results[i].segment != DSM_HANDLE_INVALID)
			dsm_unpin_segment(results[i].segment);
}

/* Puts what the command's operations did where its client finds it; the outcome to tell it.  map_lock is held. */
static RequestOutcome hand_over(Request *request, ApplyResult *result)
{
	if (result->outcome == APPLY_CONFLICT)
		return OUTCOME_CONFLICT;
	if (result->outcome == APPLY_GIVEN_UP)
		return OUTCOME_GIVEN_UP;
	if (result->outcome == APPLY_TOO_OLD)
		return OUTCOME_TOO_OLD;
	if (result->outcome == APPLY_STALE)
		return OUTCOME_STALE;
	if (result->outcome == APPLY_GUARDED)
		return OUTCOME_GUARDED;
	if (result->outcome == APPLY_OVER_QUOTA || result->outcome == APPLY_FAILED)
	{
		StaticAssertStmt(Max(sizeof(QuotaExcess), sizeof(FailedOperation)) <= REQUEST_INLINE_DETAILS,
						 "the reason for a refusal must fit in a request");
		memcpy(request->details, result->details, result->details_length);
		return result->outcome == APPLY_FAILED ? OUTCOME_FAILED : OUTCOME_OVER_QUOTA;
	}
	request->details_lost = result->details_lost;
	if (result->details_lost)
		return OUTCOME_RESULT_LOST;
	request->details_length = result->details_length;
	if (result->details_length > REQUEST_INLINE_DETAILS)
	{
		request->details_segment = result->segment;
		result->segment = DSM_HANDLE_INVALID; /* the request's last holder lets go of it */
		return request->details_segment != DSM_HANDLE_INVALID ? OUTCOME_OK : OUTCOME_RESULT_LOST;
	}
	if (result->details_length > 0)
		memcpy(request->details, result->details, result->details_length);
	return OUTCOME_OK;
}

void apply_publish_results(ApplyWorker *apply, ApplyResult *results, int n)
{
	Answered answered = {0};

	apply_publish_points(apply);
	apply_publish_applied(&apply->state);
	if (n > 0)
	{
		make_segments(results, n);
		LWLockAcquire(paxos_shared->map_lock, LW_EXCLUSIVE);
		for (int i = 0; i < n; i++)
		{
			Request *request = numbered_request(results[i].session, results[i].number);

			if (request != NULL)
				finish_request(request, hand_over(request, &results[i]), &results[i], &answered);
		}
		LWLockRelease(paxos_shared->map_lock);
		drop_segments(results, n);
	}
	answers_wake(&answered);
	ConditionVariableBroadcast(&paxos_shared->applied_cv);
}

/* O, V6: whether a command that is next in its session may have had no effect all the same. */
static bool may_be_void(ApplyWorker *apply, const Request *request)
{
	const struct session *session = session_find(&apply->state.sessions, request->session);

	return request->has_request_id || request->can_fail || session == NULL || session->has_void ||
		   (request->is_governed && shmem_policy_use() != POLICY_ABSENT);
}

void apply_publish_lost_results(ApplyWorker *apply)
{
	PaxosShared *shared = paxos_shared;
	Answered answered = {0};

	LWLockAcquire(shared->map_lock, LW_EXCLUSIVE);
	for (uint32 i = 0; i < shared->map_size; i++)
	{
		uint32 index = *shmem_map_entry(i);
		Request *request = index == 0 ? NULL : shmem_request(index - 1);
		uint64 slot = request == NULL ? 0 : pg_atomic_read_u64(&request->chosen_slot);

		if (slot != 0 && slot <= apply->state.applied)
			finish_request(request, may_be_void(apply, request) ? OUTCOME_UNKNOWN : OUTCOME_RESULT_LOST,
						   &(ApplyResult){.slot = slot, .revision = slot}, &answered);
	}
	LWLockRelease(shared->map_lock);
	answers_wake(&answered);
	ConditionVariableBroadcast(&shared->applied_cv);
}
