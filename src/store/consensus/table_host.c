/*
 * table_host.c - this node's tables as the consensus worker's state machine.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "store/consensus/consensus.h"

/* The apply worker knows where the database stands; chosen begins there (A5). */
static void wait_for_apply_report(ConsensusWorker *consensus)
{
	for (;;)
	{
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		consensus_reload_if_asked(consensus);
		if (database_reported_state() != DATABASE_UNKNOWN)
			return;
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH, -1, compat_wait_event("PaxoskvStart"));
	}
}

static void start(ConsensusWorker *consensus)
{
	wait_for_apply_report(consensus);
	database_check_version(consensus);
	open_log(consensus);
	snapshot_start(consensus);
}

static bool find_base(struct paxos_base *base, bool *has_earlier_keys)
{
	const PaxosShared *shared = paxos_shared;

	*base = shared->report.base;
	*has_earlier_keys = base->slot > 0 || shared->loads > shared->drops; /* a dump may have no keys */
	return shared->report.database == DATABASE_READY && shared->report.base_known &&
		   shared->report.base_loads == shared->loads;
}

static StatePosition position(const ConsensusWorker *consensus)
{
	uint64 applied = pg_atomic_read_u64(&paxos_shared->applied_slot);

	return (StatePosition){applied, pg_atomic_read_u64(&paxos_shared->flushed_slot), applied,
						   &paxos_shared->members.table_config};
}

static uint64 highest_slot(const ConsensusWorker *consensus)
{
	return position(consensus).applied;
}

static void step(ConsensusWorker *consensus)
{
	/* A lock may have kept apply from checking this before its first report. */
	database_check_version(consensus);
	snapshot_step(consensus);
}

/* C15: until the jump, what is declared is still the old cluster's. */
static bool plan(ConsensusWorker *consensus, const struct plan_view *view, struct paxos_config *next)
{
	return !force_wants_jump(consensus) && plan_step(view, next);
}

static const StateMachine table_machine = {
	.is_in_tables = true,
	.start = start,
	.find_base = find_base,
	.position = position,
	.highest_slot = highest_slot,
	.step = step,
	.next_deadline = snapshot_next_deadline,
	.stream_open = snapshot_stream_open,
	.stream_bytes = snapshot_stream_bytes,
	.stream_end = snapshot_stream_end,
	.plan = plan,
};

const StateMachine *state_machine = &table_machine;
