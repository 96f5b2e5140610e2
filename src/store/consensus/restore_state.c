/*
 * restore_state.c - decides whether the cluster is waiting for a jump or a restore, and whether this node may load the backup (C16).
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "paxos/entry.h"
#include "paxos/quorum.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

struct RestoreWatch
{
	uint64 finished_base; /* a majority has been seen with the state at this slot */
	uint64 next_slot;     /* the log has no command between the jump and this slot */
};

/* Counts of the nodes that have the restored state, according to the peers' latest status messages. */
typedef struct Census
{
	uint32 voters;
	uint32 voters_with;
	uint32 voters_without;
	bool somebody_has_it;
} Census;

uint64 restore_find_command(ConsensusWorker *consensus, uint64 slot, uint64 session)
{
	struct plog_error error;
	struct paxos_entry entry;
	struct entry_header header;

	host_pump_writes(consensus);
	for (; slot <= consensus->status.end; slot++)
	{
		if (slot < plog_first_slot(consensus->log) ||
			plog_read(consensus->log, slot, &entry, &error) != PLOG_OK)
			break;
		if (entry_decode_header(&entry, &header) && entry_is_numbered(header.kind) &&
			header.session > session)
			break;
	}
	return slot;
}

static bool has_state(const ConsensusWorker *consensus)
{
	return pg_atomic_read_u64(&paxos_shared->applied_slot) >= consensus->config.base.slot;
}

static Census take_census(const ConsensusWorker *consensus)
{
	Census census = {0};

	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];
		bool is_self = peer->node_id == (uint32) paxoskv_node_id;
		bool has = is_self ? has_state(consensus) : peer->applied >= consensus->config.base.slot;

		census.somebody_has_it |= has;
		if (consensus->config.members[i].learner)
			continue;
		census.voters++;
		census.voters_with += has;
		census.voters_without += !has && (is_self || peer->last_heard_ms != 0);
	}
	return census;
}

/* A command, or a trimmed log, proves that a restore has finished, even if this node has lost its database since. */
static bool is_restorer(ConsensusWorker *consensus, const Census *census)
{
	struct RestoreWatch *watch = consensus->restore;
	uint64 base = consensus->config.base.slot;

	if (config_restorer(&consensus->config) != (uint32) paxoskv_node_id || census->somebody_has_it ||
		!config_has_jumped(&consensus->config) || consensus->status.changing ||
		consensus->status.first_slot != base + 1)
		return false;
	watch->next_slot = restore_find_command(consensus, Max(watch->next_slot, base + 1), base);
	return watch->next_slot > consensus->status.end;
}

bool restore_is_pending(ConsensusWorker *consensus)
{
	struct RestoreWatch *watch = consensus->restore;
	BackupBoard *board = &paxos_shared->backup;
	uint64 base = consensus->config.base.slot;
	bool is_pending = false;
	bool lacks_state;
	bool restores;
	Census census = {0};

	if (consensus->core == NULL || consensus->status.epoch != consensus->config.epoch)
		return consensus->admission == ADMIT_RESTORING;
	if (watch->finished_base != base && config_restorer(&consensus->config) != 0)
	{
		census = take_census(consensus);
		if (census.voters_with >= quorum_majority(census.voters))
			watch->finished_base = base;
		else
			is_pending = census.voters_without > 0 || consensus->admission == ADMIT_RESTORING;
	}
	lacks_state = config_restorer(&consensus->config) != 0 && !has_state(consensus);
	if (pg_atomic_read_u32(&board->lacks_state) != 0 && !lacks_state)
		(void) unlink(RESTORE_MARKER_FILE);
	pg_atomic_write_u32(&board->lacks_state, lacks_state);
	restores = is_pending && is_restorer(consensus, &census);
	if (census.somebody_has_it || (is_pending && !restores && !consensus->status.changing))
		pg_atomic_write_u64(&board->restored_slot, base);
	pg_atomic_write_u32(&board->is_awaited, restores);
	/* Without a command since, only the other nodes can tell a restorer that has lost its database that they have the state. */
	pg_atomic_write_u64(&board->awaited_slot,
						restores && census.voters_without > census.voters / 2 ? base : 0);
	if (lacks_state && config_keeps_state(&consensus->config))
		shmem_wake_apply();
	return is_pending;
}

/* C15: the table still knows the old cluster: it learns of the new one by the stop sign of a jump, which repeats the configuration. */
bool force_wants_jump(ConsensusWorker *consensus)
{
	const MembersBoard *board = &paxos_shared->members;
	bool other;

	if (!state_machine->is_in_tables || consensus->core == NULL)
		return false;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	other = board->table_config.n_members > 0 &&
			!paxos_id_equal(&board->table_config.cluster_id, &consensus->config.cluster_id);
	LWLockRelease(paxos_shared->status_lock);
	return other;
}

void restore_describe(ConsensusWorker *consensus, char *text, size_t size)
{
	Census census = take_census(consensus);

	if (config_keeps_state(&consensus->config))
		strlcpy(text, "The forced new cluster is about to continue with higher revisions.", size);
	else if (census.somebody_has_it)
		strlcpy(text, "A backup has been restored, and is being copied to a majority of the nodes.", size);
	else if (census.voters_without <= census.voters / 2)
		strlcpy(text, "The cluster was closed for a restore, and this node has not heard from a majority.",
				size);
	else
		snprintf(text, size, "The cluster is waiting for a backup to be restored on node %u.",
				 config_restorer(&consensus->config));
}

void restore_start(ConsensusWorker *consensus)
{
	consensus->restore = consensus_part(consensus->restore, sizeof(*consensus->restore));
}
