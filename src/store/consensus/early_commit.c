/*
 * early_commit.c - lets the primary's transactions commit as soon as they are chosen (M45).
 *
 * The verdict on such a command depends only on the term.  Apply publishes the term as of its applied slot, so that is also the term
 * at the command's slot if nothing but other transactions lies in between.  In any other case, the backend waits for apply.
 */
#include "postgres.h"

#include "libs/command/steps.h"
#include "store/consensus/early_commit.h"
#include "store/shared/primary_board.h"

/* The latest entry that could change a verdict, which is any that is not known to be harmless. */
static uint64 barrier_slot = 0;

static bool is_certain(const ConsensusWorker *consensus, uint64 term)
{
	if (consensus->admission != ADMIT || pg_atomic_read_u64(&paxos_shared->applied_slot) < barrier_slot)
		return false;
	/* Apply publishes a new term, or ends the claimed one, before it publishes the slot. */
	pg_read_barrier();
	return pg_atomic_read_u64(&primary_board->term) == term &&
		   pg_atomic_read_u64(&primary_board->claimed_term) == term;
}

/* A snapshot's sender adds its veto and then reads the slot.  We do the opposite, so either we see it, or it waits for this commit. */
static bool announce(uint64 slot)
{
	if (slot > pg_atomic_read_u64(&primary_board->early_slot))
		pg_atomic_write_u64(&primary_board->early_slot, slot);
	pg_memory_barrier();
	return pg_atomic_read_u32(&primary_board->early_vetoes) == 0;
}

/* The request must have been resolved in this very slot, because a duplicate in another one has no effect (X5). */
static bool answer_request(uint64 number, uint64 slot, Answered *answered)
{
	uint32 *entry = shmem_map_entry(number);
	Request *request;
	bool may_answer;

	LWLockAcquire(paxos_shared->map_lock, LW_EXCLUSIVE);
	request = *entry == 0 ? NULL : shmem_request(*entry - 1);
	may_answer = request != NULL && request->may_end_early &&
				 pg_atomic_read_u64(&request->chosen_slot) == slot && !request->may_be_void;
	if (may_answer)
	{
		*entry = 0;
		request->outcome = OUTCOME_OK;
		request->succeeded = true;
		request->slot = slot;
		if (shmem_request_move(request, REQUEST_NUMBERED, REQUEST_DONE))
			answers_add(answered, request->procno);
		shmem_request_drop(request, HOLD_APPLY);
	}
	LWLockRelease(paxos_shared->map_lock);
	return may_answer;
}

bool early_commit_try(ConsensusWorker *consensus, uint64 slot, const struct paxos_entry *entry,
					  Answered *answered)
{
	struct entry_header header;
	struct steps_key key = {0};
	bool has_only_steps = entry_has_only_steps(entry, &key);

	if (!has_only_steps)
		barrier_slot = Max(barrier_slot, slot);
	if (!entry_decode_header(entry, &header) || header.session != consensus->session)
		return false;
	if (has_only_steps && is_certain(consensus, key.term) && announce(slot) &&
		answer_request(header.number, slot, answered))
		return true;
	consensus->awaited_slot = Max(consensus->awaited_slot, slot);
	return false;
}
