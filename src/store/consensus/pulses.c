/*
 * pulses.c - sends and echoes the pulses that extend the primary's lease while renewals are late (M2).
 *
 * The consensus worker does this because it keeps running while a flush of the log stalls, and the steward may not.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

static struct term_pulses pulses;

/* The next step is due at due_ms, by boot_clock_ms(), or when the lease no longer ends at seen_until_ms. */
static uint64 due_ms = UINT64_MAX;
static uint64 seen_until_ms = 0;

static uint64 troubled_ms = 0; /* see term_ignores_pulses() */

static void unlock_lease(const struct term_lease *lease, uint64 now)
{
	due_ms = term_pulses_due_ms(&pulses, lease, now);
	seen_until_ms = lease->until_ms;
	primary_unlock_lease();
}

/* These are no stalls that are about to end, so another node should take over without delay. */
static bool has_failed(const ConsensusWorker *consensus)
{
	return consensus->admission == ADMIT_DISK_FULL || consensus->admission == ADMIT_APPLY_STOPPED ||
		   consensus->admission == ADMIT_DIVERGED;
}

void pulses_step(ConsensusWorker *consensus)
{
	struct term_pulse out[PAXOS_MAX_MEMBERS];
	struct term_lease *lease;
	uint64 now;
	uint32 n;

	if (has_failed(consensus))
	{
		due_ms = UINT64_MAX;
		seen_until_ms = 0;
		return;
	}
	if (consensus->core == NULL || (seen_until_ms == pg_atomic_read_u64(&primary_board->valid_until_ms) &&
									(due_ms == UINT64_MAX || boot_clock_ms() < due_ms)))
		return;
	lease = primary_lock_lease();
	now = boot_clock_ms();
	n = term_send_pulses(&pulses, lease, &consensus->config, (uint32) paxoskv_node_id, now, out);
	unlock_lease(lease, now);
	for (uint32 i = 0; i < n && consensus->transport != NULL; i++)
		(void) transport_send_pulse(consensus->transport, &out[i]);
}

/* Outside the inbox, a pulse can only arrive while this worker is waiting for its disk. */
static bool is_troubled(const ConsensusWorker *consensus)
{
	/* A slow flush counts for twice its duration, so that a brief one hardly delays a failover. */
	bool was_slow = consensus->now_ms + (uint64) paxoskv_election_timeout < consensus->slow_until_ms;

	return !consensus->is_in_inbox || consensus->sync_overdue || was_slow || consensus->admission != ADMIT ||
		   !consensus->status.quorum || consensus->status.leader_id == 0;
}

void pulses_heard(ConsensusWorker *consensus, const struct term_pulse *pulse)
{
	struct term_lease *lease;
	struct term_pulse echo;
	bool has_echo;
	uint64 now;

	if (consensus->core == NULL)
		return;
	lease = primary_lock_lease();
	now = boot_clock_ms();
	if (is_troubled(consensus))
		troubled_ms = now;
	has_echo =
		(pulse->is_echo || !term_ignores_pulses(lease, primary_board->view.timeout_ms, troubled_ms, now)) &&
		term_recv_pulse(&pulses, lease, &consensus->config, pulse, now, &echo);
	unlock_lease(lease, now);
	if (has_echo)
		(void) transport_send_pulse(consensus->transport, &echo);
}

uint64 pulses_next_deadline(void)
{
	uint64 now;

	if (due_ms == UINT64_MAX)
		return UINT64_MAX;
	now = boot_clock_ms();
	return due_ms <= now ? 0 : clock_ms() + (due_ms - now);
}
