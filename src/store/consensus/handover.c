/*
 * handover.c - a leader transfers leadership of its own accord (G7).
 *
 * It does so before its server shuts down, so that writes continue at once.  It also does so when its apply worker or its lease
 * keeper is stuck: only the leader's keeper ends expired leases, and it cannot see leases that its node has not applied.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

/* The server waits for this worker: no longer than an election would take, and in any case not for longer than that. */
#define HANDOVER_MS 1000
#define RELEASE_TERM_MS 500

/* In election timeouts. */
#define STUCK_AFTER 3

static uint64 until_ms = 0; /* 0: not begun */

/* ---------------------------------------------------------------- a leader that is stuck */

/* The core has been told of consensus->applied in the last turn of the loop. */
static bool is_apply_stuck(ConsensusWorker *consensus)
{
	static uint64 last_applied = 0;
	bool stuck = consensus->applied == last_applied && consensus->applied < consensus->chosen;

	last_applied = consensus->applied;
	return stuck;
}

/* Whether the condition has held for STUCK_AFTER; *since_ms is 0 while it does not hold. */
static bool has_lasted(const ConsensusWorker *consensus, bool condition, uint64 *since_ms)
{
	if (!condition)
		*since_ms = 0;
	else if (*since_ms == 0)
		*since_ms = consensus->now_ms;
	return condition && consensus->now_ms >= *since_ms + STUCK_AFTER * (uint64) paxoskv_election_timeout;
}

static void hand_over_if_stuck(ConsensusWorker *consensus)
{
	static uint64 apply_since_ms = 0;
	static uint64 keeper_since_ms = 0;
	static uint64 retry_ms = 0;
	bool leads =
		consensus->core != NULL && consensus->status.role == PAXOS_LEADER && consensus->status.quorum;
	bool apply = has_lasted(consensus, leads && is_apply_stuck(consensus), &apply_since_ms);
	bool keeper = has_lasted(consensus, leads && pg_atomic_read_u32(&paxos_shared->keeper_fails) != 0,
							 &keeper_since_ms);

	if ((!apply && !keeper) || consensus->now_ms < retry_ms)
		return;
	retry_ms = consensus->now_ms + (uint64) paxoskv_election_timeout;
	/* The successor must be past the slot that holds this node up: if all nodes are stuck there, the leader stays. */
	if (apply)
		(void) members_hand_over(consensus, consensus->applied + 1, "cannot apply commands");
	else
		(void) members_hand_over(consensus, consensus->applied, "cannot end leases");
}

/* ---------------------------------------------------------------- a shutdown */

static bool is_done(ConsensusWorker *consensus)
{
	if (consensus->core == NULL || consensus->transport == NULL || consensus->now_ms >= until_ms)
		return true;
	status_refresh(consensus, true);
	return consensus->status.role != PAXOS_LEADER && consensus->status.leader_id != 0;
}

/* The steward has been asked to exit too, and needs the log to release this node's term first. */
static bool is_releasing_term(const ConsensusWorker *consensus)
{
	static uint64 release_until_ms = 0;

	if (release_until_ms == 0)
		release_until_ms = consensus->now_ms + RELEASE_TERM_MS;
	return consensus->now_ms < release_until_ms && primary_steward_is_running();
}

/* Otherwise the other nodes' writes would wait for it to expire. */
static void return_read_lease(ConsensusWorker *consensus)
{
	if (!lease_holder_wants_lease())
		return;
	lease_holder_step(consensus);
	host_pump_messages(consensus);
}

void handover_step(ConsensusWorker *consensus)
{
	if (!ending_is_asked())
	{
		/* U25: in physical mode the leadership stays with the primary. */
		if (state_machine->is_in_tables)
			hand_over_if_stuck(consensus);
		return;
	}
	return_read_lease(consensus);
	if (until_ms == 0 && is_releasing_term(consensus))
		return;
	if (until_ms == 0)
	{
		until_ms = consensus->now_ms + Min(HANDOVER_MS, (uint64) paxoskv_election_timeout);
		if (consensus->core == NULL || !members_hand_over(consensus, 0, "shuts down"))
			ending_now();
	}
	if (is_done(consensus))
		ending_now();
}

uint64 handover_next_deadline(ConsensusWorker *consensus)
{
	return ending_is_asked() ? consensus->now_ms + 10 : UINT64_MAX;
}
