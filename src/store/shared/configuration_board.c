/*
 * configuration_board.c - this node's progress with the shared configuration, in shared memory.
 */
#include "postgres.h"

#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* Physical mode overrides hot_standby, so no change of the files can make that setting pending. */
bool configuration_awaits_promotion(const struct configuration_report *report)
{
	return paxoskv_physical && strcmp(report->pending, "hot_standby") == 0;
}

ConfigurationBoard configuration_board_read(void)
{
	ConfigurationBoard copy;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	copy = paxos_shared->state.configuration;
	LWLockRelease(paxos_shared->status_lock);
	return copy;
}

void configuration_board_announce(void)
{
	pg_atomic_fetch_add_u64(&paxos_shared->state.changes, 1);
	shmem_wake_consensus();
}

void configuration_board_note(uint64 slot, bool has_reloaded)
{
	ConfigurationBoard *board = &paxos_shared->state.configuration;
	bool is_due;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	is_due = slot > board->slot || (has_reloaded && board->slot != 0);
	board->slot = Max(board->slot, slot);
	board->n_wanted += is_due;
	LWLockRelease(paxos_shared->status_lock);
	if (is_due)
		configuration_board_announce();
}
