/*
 * jump.c - makes the log jump ahead for a restore or a forced new cluster, and starts a new run after the jump (C16).
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/timestamp.h"

#include "store/consensus/consensus.h"
#include "store/shared/injection.h"
#include "store/shared/workers.h"

/* The jump must pass the end of every log, including that of a deposed leader, which can be ahead of this one. */
#define JUMP_SLOTS_MIN 1000000

/* The backend checks its tables again, and repeats its request, until it sees the jump. */
static void jump_if_asked(ConsensusWorker *consensus)
{
	pg_atomic_uint64 *request = &paxos_shared->backup.empty_at;
	uint64 empty_at;
	uint64 slot;

	if (pg_atomic_read_u64(request) == 0)
		return;
	empty_at = pg_atomic_exchange_u64(request, 0);
	slot = (uint64) Max(GetCurrentTimestamp(), 0);
	status_refresh(consensus, true);
	if (!paxos_can_change(consensus->core) || consensus->admission != ADMIT ||
		empty_at + 1 < consensus->status.first_slot || slot < consensus->status.end + JUMP_SLOTS_MIN ||
		restore_find_command(consensus, empty_at + 1, 0) <= consensus->status.end)
		return;
	host_note_input(consensus, "jump");
	paxos_jump(consensus->core, slot, false);
	host_pump_writes(consensus);
}

/*
 * C15.  The jump discards the log, so the tables must have all of it, durably.  Commands are refused meanwhile, which lets apply get there.
 * Unlike a restore, this must not wait for a clock that is behind.
 */
static void jump_if_forced(ConsensusWorker *consensus)
{
	uint64 stop_slot;
	uint64 distance;

	if (!force_wants_jump(consensus))
		return;
	host_pump_writes(consensus);
	status_refresh(consensus, true);
	stop_slot = consensus->status.end + 1;
	if (!paxos_can_change(consensus->core) ||
		pg_atomic_read_u64(&paxos_shared->applied_slot) + 1 != stop_slot)
		return;
	worker_flush_wal();
	injection_point("before_forced_jump");
	distance = (uint64) Max(GetCurrentTimestamp() - (int64) stop_slot, (int64) FORCED_JUMP_MODULUS);
	host_note_input(consensus, "jump");
	paxos_jump(consensus->core, stop_slot + distance - distance % FORCED_JUMP_MODULUS, true);
	host_pump_writes(consensus);
}

void jump_restart_if_outdated(ConsensusWorker *consensus, const struct paxos_config *config)
{
	if (consensus->session == 0 || consensus->session > config->base.slot)
		return;
	ereport(LOG, (errmsg("paxoskv consensus worker is restarting: %s",
						 config_keeps_state(config) ? "the new cluster continues with higher revisions"
													: "the cluster is being restored from a backup")));
	proc_exit(1);
}

/* A torn record could otherwise leave a quorum of logs that end before the jump, and no leader may adopt such a log. */
void jump_trim_damaged_log(ConsensusWorker *consensus)
{
	const struct paxos_durable_state *state = &consensus->state.paxos;
	uint64 slot = consensus->config.base.slot;
	struct plog_error error;
	enum plog_code code;

	if (!state->damage.damaged || !config_has_jumped(&consensus->config) ||
		(state->first_slot > slot && state->damage.lowest_written > slot))
		return;
	code = plog_trim(consensus->log, slot + 1, &error);
	if (code != PLOG_OK && code != PLOG_NO_SPACE)
		consensus_log_failed(consensus, &error);
	plog_refresh_state(consensus->log, &consensus->state);
}

void jump_step(ConsensusWorker *consensus)
{
	if (consensus->core == NULL)
		return;
	jump_restart_if_outdated(consensus, &consensus->config);
	jump_if_asked(consensus);
	jump_if_forced(consensus);
}
