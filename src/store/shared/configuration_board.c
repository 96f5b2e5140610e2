/*
 * configuration_board.c - this node's progress with the shared configuration, in shared memory.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/guc_tables.h"

#include "base/physical_files.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* Physical mode overrides hot_standby, so no change of the files can make that setting pending. */
bool configuration_awaits_promotion(const struct configuration_report *report)
{
	return paxoskv_physical && strcmp(report->pending, "hot_standby") == 0;
}

void configuration_add_name(char names[STATE_NAMES_MAX], const char *name)
{
	if (names[0] != '\0')
		strlcat(names, ", ", STATE_NAMES_MAX);
	strlcat(names, name, STATE_NAMES_MAX);
}

/* Some settings only have a minimum.  Those that need a restart may also have been raised or chosen automatically, which no later start repeats. */
bool configuration_is_overruled(const struct config_generic *setting, const char *value)
{
	const char *name = setting->name;
	bool is_on = false;
	int number;

	(void) parse_bool(value, &is_on);
	if (!paxoskv_physical)
		return false;
	if (strcmp(name, "synchronous_commit") == 0)
		return pg_strcasecmp(value, "remote_apply") != 0 && !is_on;
	if (strcmp(name, "wal_level") == 0)
		return pg_strcasecmp(value, "minimal") == 0;
	if (strcmp(name, "max_wal_senders") == 0 || strcmp(name, "max_replication_slots") == 0)
		return parse_int(value, &number, 0, NULL) && number < SENDERS_AND_SLOTS_MIN;
	if (setting->source != PGC_S_OVERRIDE)
		return false;
	if (setting->vartype == PGC_BOOL)
		return is_on != *((const struct config_bool *) setting)->variable;
	return setting->context != PGC_POSTMASTER && strcmp(value, GetConfigOption(name, false, false)) != 0;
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

uint64 configuration_board_request_trial(void)
{
	ConfigurationBoard *board = &paxos_shared->state.configuration;
	uint64 wanted;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	wanted = board->trial_wanted = ++board->n_wanted;
	LWLockRelease(paxos_shared->status_lock);
	configuration_board_announce();
	return wanted;
}

/* A peer's text can be in any encoding, and may have been cut within a character. */
char *configuration_board_start_problem(uint32 node_id)
{
	const StateBoard *board = &paxos_shared->state;
	char *problem = palloc0(STATE_REASON_MAX);

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (const NodeState *node = board->nodes; node < board->nodes + board->n_nodes; node++)
		if (node->node_id == node_id)
			strlcpy(problem, node->details.configuration.start_problem, STATE_REASON_MAX);
	if (node_id == (uint32) paxoskv_node_id)
		strlcpy(problem, board->configuration.start_problem, STATE_REASON_MAX);
	LWLockRelease(paxos_shared->status_lock);
	for (char *at = problem; *at != '\0'; at++)
		*at = IS_HIGHBIT_SET(*at) ? '?' : *at;
	return problem;
}

void configuration_board_request_restore(struct restore_order order)
{
	ConfigurationBoard *board = &paxos_shared->state.configuration;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->n_wanted += board->restore.version != order.version;
	board->restore = order;
	LWLockRelease(paxos_shared->status_lock);
	shmem_wake_consensus();
}
