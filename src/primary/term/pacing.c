/*
 * pacing.c - admits write transactions at the rate at which the best successor replays them.
 *
 * A fixed delay would depend on the number of clients, and one that grows with the lag would stop the application after a long index build.
 * The rate therefore stays between half and twice that of replay, and equals it when replay has TARGET_MS of work left.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"

#include "pg_compat.h"
#include "primary/term/pacing.h"
#include "shared/metrics.h"

#define TARGET_MS 4000
#define TRANSFER_SLOWDOWN 4
/* The longest wait for each part of the session's previous transaction, so that bulk writers bear the lag that they cause. */
#define WAIT_PER_PART_US 1000000
#define SLEEP_MS 20
#define SAMPLES 7

static uint64 last_parts = 1;

/* ---------------------------------------------------------------- on a secondary */

static int compare_samples(const void *a, const void *b)
{
	return (*(const uint32 *) a > *(const uint32 *) b) - (*(const uint32 *) a < *(const uint32 *) b);
}

/* Adds a sample and returns the median, which a single migration or lock wait does not move. */
static uint32 median_with(uint32 samples[SAMPLES], uint64 sample)
{
	uint32 sorted[SAMPLES];

	memmove(samples + 1, samples, (SAMPLES - 1) * sizeof(uint32));
	samples[0] = (uint32) Min(sample, PG_UINT32_MAX);
	memcpy(sorted, samples, sizeof(sorted));
	qsort(sorted, SAMPLES, sizeof(uint32), compare_samples);
	return sorted[SAMPLES / 2];
}

void pacing_note_batch(uint64 duration_us, uint64 n_slots, int n_transactions)
{
	static uint32 per_slot[SAMPLES];
	static uint32 per_transaction[SAMPLES];

	Assert(n_transactions > 0);
	Assert(n_slots >= (uint64) n_transactions);
	pg_atomic_write_u32(&primary_board->slot_cost_us, median_with(per_slot, duration_us / n_slots));
	pg_atomic_write_u32(&primary_board->transaction_cost_us,
						median_with(per_transaction, duration_us / (uint64) n_transactions));
}

/* ---------------------------------------------------------------- on the primary */

void pacing_follow(const NodeReport *successor, bool is_awaited)
{
	uint64 pace_us = 0;

	if (is_awaited)
		pace_us = TRANSFER_SLOWDOWN * successor->transaction_us;
	else if (successor->catch_up_ms >= TARGET_MS / 2)
		pace_us = successor->transaction_us * Min(successor->catch_up_ms, 2 * TARGET_MS) / TARGET_MS;
	pg_atomic_write_u64(&primary_board->pace_us, pace_us);
}

void pacing_note_commit(uint64 n_parts)
{
	last_parts = Max(n_parts, 1);
}

/* Returns when the caller may begin.  If the queue is longer than its longest wait, it takes no place in it. */
static uint64 take_turn(uint64 pace_us, uint64 now)
{
	uint64 latest = now + last_parts * WAIT_PER_PART_US;
	uint64 next = pg_atomic_read_u64(&primary_board->next_write_us);

	while (next <= latest)
		if (pg_atomic_compare_exchange_u64(&primary_board->next_write_us, &next, Max(next, now) + pace_us))
			return next;
	return latest;
}

void pacing_wait(void)
{
	uint64 pace_us = pg_atomic_read_u64(&primary_board->pace_us);
	uint64 until;
	uint64 now;

	if (pace_us == 0 || MyProcPort == NULL)
		return;
	until = take_turn(pace_us, metrics_clock_us());
	while ((now = metrics_clock_us()) + 1000 <= until && pg_atomic_read_u64(&primary_board->pace_us) != 0)
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
						 (long) Min((until - now) / 1000, SLEEP_MS), compat_wait_event("PaxoskvReplayLag"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
}
