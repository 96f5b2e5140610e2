/*
 * pacing.c - admits write transactions at the rate at which the best successor replays them.
 *
 * A fixed delay would depend on the number of clients, and one that grows with the lag would stop the application after a long index build.
 * The rate therefore stays between half and twice that of replay, and equals it when replay has TARGET_MS of work left.
 *
 * That rate is the one for small transactions.  A session that commits a large one pauses instead, so that it bears the lag that it causes.
 */
#include "postgres.h"

#include <time.h>

#include "miscadmin.h"
#include "storage/latch.h"

#include "pg_compat.h"
#include "primary/term/pacing.h"
#include "shared/metrics.h"

#define TARGET_MS 4000
#define TRANSFER_SLOWDOWN 4
#define QUEUE_MAX_US 1000000
/* Replay ends a batch well before this, unless a single transaction takes long. */
#define LONG_BATCH_US 250000
/* A transaction is large if it has several parts, or takes more CPU time than this. */
#define SMALL_CPU_US 10000
#define PAUSE_PER_PART_US 1000000
/* One worker replays the work of all sessions, so their large transactions together get only a fraction of one CPU. */
#define PAUSE_PER_CPU 4
/* A medium transaction must not wait for seconds behind a bulk job.  This is also how many bulk writers the queue can hold. */
#define QUEUE_PER_PAUSE 12
#define CPU_PAUSE_MAX_US 10000000
#define SLEEP_MS 20
#define SAMPLES 7

static uint64 begun_cpu_us = 0;
static uint64 pause_until_us = 0; /* applies only while writers are paced */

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

	Assert(n_slots > 0);
	Assert(n_slots >= (uint64) n_transactions);
	pg_atomic_write_u32(&primary_board->slot_cost_us, median_with(per_slot, duration_us / n_slots));
	if (n_transactions > 0 && duration_us < LONG_BATCH_US)
		pg_atomic_write_u32(&primary_board->transaction_cost_us,
							median_with(per_transaction, duration_us / (uint64) n_transactions));
}

/* ---------------------------------------------------------------- on the primary */

void pacing_follow(const NodeReport *successor, bool is_awaited)
{
	uint64 pace_us = 0;

	/* If only large transactions have been replayed, there is no cost to go by, but their sessions must still pause. */
	if (is_awaited && successor->lag_ms != 0)
		pace_us = 1 + TRANSFER_SLOWDOWN * successor->transaction_us;
	else if (successor->catch_up_ms >= TARGET_MS / 2)
		pace_us = 1 + successor->transaction_us * Min(successor->catch_up_ms, 2 * TARGET_MS) / TARGET_MS;
	pg_atomic_write_u64(&primary_board->pace_us, pace_us);
}

static uint64 cpu_time_us(void)
{
	struct timespec used = {0};

	(void) clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
	return (uint64) used.tv_sec * 1000000 + (uint64) used.tv_nsec / 1000;
}

/* Takes a place of that length in a queue, and returns when it begins.  If the queue reaches beyond "latest", it returns that instead. */
static uint64 take_turn(pg_atomic_uint64 *queue_end_us, uint64 length_us, uint64 now, uint64 latest)
{
	uint64 end = pg_atomic_read_u64(queue_end_us);

	while (end <= latest)
		if (pg_atomic_compare_exchange_u64(queue_end_us, &end, Max(end, now) + length_us))
			return Max(end, now);
	return latest;
}

/* Unlike elapsed time, CPU time leaves out the waits for locks and for the client, which replay does not repeat. */
void pacing_note_commit(uint64 n_parts)
{
	uint64 cpu_us = cpu_time_us() - begun_cpu_us;
	uint64 pause_us = cpu_us > SMALL_CPU_US ? Min(PAUSE_PER_CPU * cpu_us, CPU_PAUSE_MAX_US) : 0;
	uint64 now = metrics_clock_us();

	pause_until_us = now + pause_us;
	if (pause_us > 0 && pg_atomic_read_u64(&primary_board->pace_us) != 0)
		pause_until_us = take_turn(&primary_board->next_bulk_us, pause_us, now,
								   now + Min(QUEUE_PER_PAUSE * pause_us, CPU_PAUSE_MAX_US)) +
						 pause_us;
	if (n_parts > 1)
		pause_until_us = Max(pause_until_us, now + n_parts * PAUSE_PER_PART_US);
}

void pacing_wait(void)
{
	uint64 pace_us = pg_atomic_read_u64(&primary_board->pace_us);
	uint64 until;
	uint64 now;

	begun_cpu_us = cpu_time_us();
	if (pace_us == 0 || MyProcPort == NULL)
		return;
	now = metrics_clock_us();
	until = take_turn(&primary_board->next_write_us, pace_us, now, now + QUEUE_MAX_US);
	until = Max(until, pause_until_us);
	while ((now = metrics_clock_us()) + 1000 <= until && pg_atomic_read_u64(&primary_board->pace_us) != 0)
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
						 (long) Min((until - now) / 1000, SLEEP_MS), compat_wait_event("PaxoskvReplayLag"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
	/* The wakeups of a long pause take enough CPU time to make a small transaction count as large. */
	begun_cpu_us = cpu_time_us();
}
