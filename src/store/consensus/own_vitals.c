/*
 * own_vitals.c - adds what the consensus worker knows to this node's vitals (shared/vitals.h).  It touches no disk.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "storage/proc.h"

#include "store/consensus/consensus.h"
#include "store/shared/backlog_board.h"
#include "store/shared/logins.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"
#include "store/shared/storage_faults.h"

/* A keeper's turn can include several waits of one timeout each. */
#define KEEPER_TIMEOUTS 5
#define KEEPER_MIN_MS 5000

/* Whether a slot that was chosen an election timeout ago has still not been applied. */
static bool apply_lags(const ConsensusWorker *consensus)
{
	static uint64 awaited_slot = 0;
	static uint64 since_ms = 0;

	if (pg_atomic_read_u64(&paxos_shared->applied_slot) >= Min(awaited_slot, consensus->chosen))
	{
		awaited_slot = consensus->chosen;
		since_ms = consensus->now_ms;
	}
	return consensus->now_ms >= since_ms + (uint64) paxoskv_election_timeout;
}

/* A node counts a slot as chosen only once it has flushed it, so apply_lags() would notice this too late. */
static bool slow_disk_lags(const ConsensusWorker *consensus)
{
	for (uint32 i = 0; consensus->now_ms < consensus->slow_until_ms && i < consensus->status.n_peers; i++)
		if (consensus->status.peers[i].applied > consensus->applied ||
			consensus->status.peers[i].epoch > consensus->config.epoch)
			return true;
	return false;
}

static bool is_stuck(const ConsensusWorker *consensus, pg_atomic_uint64 *turn_ms, int timeout_ms)
{
	return consensus->now_ms >
		   pg_atomic_read_u64(turn_ms) + Max(KEEPER_TIMEOUTS * (uint64) timeout_ms, KEEPER_MIN_MS);
}

/* A single failure can be that of a source which is restarting. */
static bool snapshots_keep_failing(const ConsensusWorker *consensus)
{
	return consensus->n_failed_snapshots >= 2 && consensus->status.behind != 0;
}

static uint32 status_vitals(void)
{
	const NodeStatus *status = &paxos_shared->status;
	uint32 vitals = 0;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	if (status->detail[0] != '\0' || paxos_shared->report.detail[0] != '\0')
		vitals |= VITAL_HAS_DETAIL;
	for (int i = 0; i < status->n_nodes; i++)
		if (status->nodes[i].connected && status->nodes[i].trouble[0] != '\0')
			vitals |= VITAL_PEER_TROUBLE;
	LWLockRelease(paxos_shared->status_lock);
	return vitals;
}

uint32 own_vitals(const ConsensusWorker *consensus)
{
	VitalsBoard *board = &paxos_shared->state.vitals;
	uint32 vitals = VITAL_REPORTED | VITAL_TELLS_CONFIGURATION | pg_atomic_read_u32(&board->measured) |
					pg_atomic_read_u32(&board->physical) | pg_atomic_read_u32(&board->reload) |
					status_vitals();

	if (primary_active_term() != 0 && pg_atomic_read_u32(&primary_board->is_draining) == 0)
		vitals |= VITAL_SERVES_AS_PRIMARY;
	if (consensus->log_full)
		vitals |= VITAL_LOG_FULL;
	else if (consensus->admission != ADMIT)
		vitals |= VITAL_REFUSES_CALLS;
	if (DefaultXactReadOnly)
		vitals |= VITAL_READ_ONLY;
	if (storage_is_failing())
		vitals |= VITAL_STORAGE_FAILS;
	if (consensus->sync_overdue)
		vitals |= VITAL_LOG_HANGS;
	if (snapshots_keep_failing(consensus))
		vitals |= VITAL_SNAPSHOTS_FAIL;
	/* U24: a standby does not apply the log. */
	if ((!RecoveryInProgress() && apply_lags(consensus)) || slow_disk_lags(consensus))
		vitals |= VITAL_APPLY_LAGS;
	if (optional_workers_are_missing() ||
		is_stuck(consensus, &board->measured_ms, paxoskv_election_timeout) ||
		(paxoskv_physical && is_stuck(consensus, &board->term_keeper_ms, paxoskv_primary_timeout)))
		vitals |= VITAL_WORKER_MISSING;
	return vitals;
}

struct state_details own_details(const ConsensusWorker *consensus)
{
	VitalsBoard *board = &paxos_shared->state.vitals;
	struct transport_security security = {0};
	struct state_details details = own_configuration_details();

	if (consensus->transport != NULL)
		(void) transport_connection_security(consensus->transport, (uint32) paxoskv_node_id, &security);
	details.certificate_ends_at = security.is_renewal_due ? security.certificate_ends_at : 0;
	shared_configuration_describe(consensus, &details.configuration);
	for (int kind = 0; kind < N_BACKLOG_KINDS; kind++)
		details.cleanup[kind] = backlog_board_report((enum backlog_kind) kind);
	if (paxoskv_physical)
	{
		char *error = primary_read_trouble();

		strlcpy(details.replay_error, error, sizeof(details.replay_error));
		pfree(error);
		logins_add_own(&details);
		details.wal_limit = pg_atomic_read_u64(&board->wal_limit);
		details.replay_lag_ms = pg_atomic_read_u64(&board->replay_lag_ms);
		details.backlog_ms = pg_atomic_read_u64(&board->backlog_ms);
		details.stall_ms = pg_atomic_read_u64(&board->stall_ms);
		details.archive_left_s = pg_atomic_read_u64(&board->archive_left_s);
		details.slots = pg_atomic_read_u64(&board->slots);
		details.transfer_blocker = pg_atomic_read_u32(&board->transfer_blocker);
		details.server_version = (uint32) atoi(GetConfigOption("server_version_num", false, false));
		details.catalog_xmin = pg_atomic_read_u32(RecoveryInProgress() ? &board->needed_catalog_xmin
																	   : &board->held_catalog_xmin);
		LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
		strlcpy(details.idle_slot, board->idle_slot, sizeof(details.idle_slot));
		strlcpy(details.missing_slot, board->missing_slot, sizeof(details.missing_slot));
		LWLockRelease(paxos_shared->status_lock);
	}
	return details;
}
