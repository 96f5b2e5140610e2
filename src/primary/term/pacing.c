/*
 * pacing.c - acknowledges commits at the rate at which the best successor replays them.
 *
 * A fixed delay would depend on the number of clients, and one that grows with the lag would stop the application after a long index build.
 * So replay measures what each class of transaction costs, and the primary's keeper hands out credit at a rate that follows from that.
 *
 * A transaction pays after it has committed and released its locks.  Only then is its class known, and a job cannot escape by reconnecting.
 * Each class has its own queue, so that small transactions never wait behind a bulk load or a migration.
 * Size does not reveal every expensive transaction, such as a DELETE from a table without an index, so replay also reports slow tables.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/pg_bitutils.h"
#include "postmaster/bgworker.h"
#include "storage/latch.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "client/command.h"
#include "primary/spool.h"
#include "primary/term/pacing.h"
#include "shared/metrics.h"

#define TARGET_MS 4000
#define MEDIUM_BYTES (32 * 1024)
/* Replay is this many times faster than a class at most.  The shares of all classes must add up to less than one. */
#define SMALL_SLOWDOWN_MAX 2.0
#define SLOWDOWN_MAX 10.0
#define TRANSFER_SLOWDOWN 4.0
/* Credit is counted in these fractions of a unit, because a unit may take longer than a turn of the keeper. */
#define CREDIT_PER_UNIT 65536
#define SLEEP_MS 20
#define SAMPLES 16
#define RECENT_US 1000000
/* A table is slow if small transactions spend this long on it on average.  The minimum count discounts a cold cache. */
#define SLOW_TABLE_US 20000
#define TABLE_TRANSACTIONS_MIN 16
#define TABLE_TRANSACTIONS_MAX 256
/* If fast transactions cleared a table at once, the slow ones between them would never be paced. */
#define SLOW_TABLE_HOLD_US 10000000

typedef struct Sample
{
	uint64 duration_us;
	uint64 units;
} Sample;

static PaceClass classify(uint64 bytes, bool has_ddl)
{
	if (has_ddl)
		return PACE_DDL;
	return bytes < MEDIUM_BYTES ? PACE_SMALL : bytes < STEPS_PART_BYTES_MAX ? PACE_MEDIUM : PACE_BULK;
}

static uint64 units_of(PaceClass kind, uint64 bytes)
{
	return kind == PACE_MEDIUM || kind == PACE_BULK ? bytes / MEDIUM_BYTES : 1;
}

/* ---------------------------------------------------------------- on a secondary */

static struct
{
	uint64 begun_us;
	uint64 bytes;
	bool has_ddl;
	uint64 tables;
	int table; /* the bucket of the current one */
	uint64 table_begun_us;
	uint64 table_us[TABLE_BUCKETS];
} replaying;

static Sample batch[PACE_CLASSES];
static Sample of_class[PACE_CLASSES][SAMPLES];
static uint64 slow_tables = 0;

static const Sample *add_sample(Sample samples[SAMPLES], Sample sample)
{
	memmove(samples + 1, samples, (SAMPLES - 1) * sizeof(Sample));
	samples[0] = sample;
	return samples;
}

/* Writers run ahead until their cost is known, so a slow batch counts at once.  A lock wait is forgotten after a second of work. */
static uint32 recent_cost(const Sample samples[SAMPLES])
{
	Sample sum = {0};

	for (int i = 0; i < SAMPLES && sum.duration_us < RECENT_US; i++)
	{
		sum.duration_us += samples[i].duration_us;
		sum.units += samples[i].units;
	}
	return (uint32) Min(sum.duration_us / Max(sum.units, 1), PG_UINT32_MAX);
}

/* The health verdict extrapolates this to the whole backlog, so the longest sample is left out. */
static uint32 typical_cost(const Sample samples[SAMPLES])
{
	Sample sum = {0};
	Sample longest = {0};

	for (int i = 0; i < SAMPLES; i++)
	{
		sum.duration_us += samples[i].duration_us;
		sum.units += samples[i].units;
		if (samples[i].duration_us > longest.duration_us)
			longest = samples[i];
	}
	return (uint32) Min((sum.duration_us - longest.duration_us) / Max(sum.units - longest.units, 1),
						PG_UINT32_MAX);
}

static void judge_table(int bucket, uint64 duration_us, uint64 now)
{
	static Sample sums[TABLE_BUCKETS];
	static uint64 slow_until_us[TABLE_BUCKETS];
	Sample *sum = &sums[bucket];
	uint64 bit = UINT64CONST(1) << bucket;

	sum->duration_us += duration_us;
	if (++sum->units == TABLE_TRANSACTIONS_MAX)
		*sum = (Sample){sum->duration_us / 2, sum->units / 2};
	if (sum->duration_us >= Max(sum->units, TABLE_TRANSACTIONS_MIN) * SLOW_TABLE_US)
	{
		/* The table's earlier transactions have inflated the cost of the small class. */
		if ((slow_tables & bit) == 0)
			memset(of_class[PACE_SMALL], 0, sizeof(of_class[PACE_SMALL]));
		slow_tables |= bit;
		slow_until_us[bucket] = now + SLOW_TABLE_HOLD_US;
	}
	else if (now >= slow_until_us[bucket])
		slow_tables &= ~bit;
}

static void charge_table(uint64 now)
{
	if (replaying.tables != 0)
		replaying.table_us[replaying.table] += now - replaying.table_begun_us;
	replaying.table_begun_us = now;
}

void pacing_begin_replay(void)
{
	memset(&replaying, 0, sizeof(replaying));
	replaying.begun_us = metrics_clock_us();
}

void pacing_note_step(enum step_kind kind, uint32 length)
{
	replaying.bytes += STEP_HEADER_BYTES + length;
	replaying.has_ddl |= kind == STEP_DDL;
	pg_atomic_write_u32(&primary_board->replaying_class, classify(replaying.bytes, replaying.has_ddl));
}

void pacing_note_table(int bucket)
{
	charge_table(metrics_clock_us());
	replaying.table = bucket;
	replaying.tables |= UINT64CONST(1) << bucket;
}

void pacing_end_replay(void)
{
	PaceClass kind = classify(replaying.bytes, replaying.has_ddl);
	uint64 now = metrics_clock_us();

	charge_table(now);
	for (uint64 rest = replaying.tables; kind == PACE_SMALL && rest != 0; rest &= rest - 1)
	{
		int bucket = pg_rightmost_one_pos64(rest);

		judge_table(bucket, replaying.table_us[bucket], now);
	}
	if (kind == PACE_SMALL && (replaying.tables & slow_tables) != 0)
		kind = PACE_SLOW;
	batch[kind].duration_us += now - replaying.begun_us;
	batch[kind].units += units_of(kind, replaying.bytes);
}

void pacing_note_batch(uint64 duration_us, uint64 n_slots)
{
	static Sample of_slots[SAMPLES];

	Assert(n_slots > 0);
	pg_atomic_write_u32(&primary_board->slot_cost_us,
						typical_cost(add_sample(of_slots, (Sample){duration_us, n_slots})));
	for (int kind = 0; kind < PACE_CLASSES; kind++)
		if (batch[kind].units > 0)
			pg_atomic_write_u32(&primary_board->paces[kind].cost_us,
								recent_cost(add_sample(of_class[kind], batch[kind])));
	pg_atomic_write_u64(&primary_board->slow_tables, slow_tables);
	memset(batch, 0, sizeof(batch));
}

/* ---------------------------------------------------------------- on the primary */

static double slowdown_of(PaceClass kind, uint64 behind_ms, bool is_awaited)
{
	double backlog = (double) behind_ms / TARGET_MS;

	if (is_awaited)
		return kind == PACE_SMALL ? TRANSFER_SLOWDOWN : SLOWDOWN_MAX;
	return kind == PACE_SMALL ? Min(backlog, SMALL_SLOWDOWN_MAX) : Min(2 * backlog, SLOWDOWN_MAX);
}

/* Unused credit expires, and debts are forgiven when pacing ends. */
void pacing_follow(const NodeReport *successor, bool is_awaited)
{
	static uint64 followed_us = 0;
	uint64 now = metrics_clock_us();
	uint64 elapsed_us = Min(now - followed_us, TARGET_MS * 1000);
	/* The estimate reacts sooner to a burst, but it misses a few slow transactions among many fast ones. */
	uint64 behind_ms = Max(successor->catch_up_ms, successor->lag_ms);
	bool is_paced = is_awaited ? successor->lag_ms != 0 : behind_ms >= TARGET_MS / 2;

	followed_us = now;
	for (int kind = 0; kind < PACE_CLASSES; kind++)
	{
		Pace *pace = &primary_board->paces[kind];
		uint64 credit = pg_atomic_read_u64(&pace->spent);
		/* Without this limit, a quick ALTER TABLE would pay for yesterday's index build. */
		uint64 cost_us = Min(successor->costs_us[kind], behind_ms * 1000);
		double unit_us = 1 + (double) cost_us * slowdown_of(kind, behind_ms, is_awaited);

		if (is_paced)
			credit = Min(credit, pg_atomic_read_u64(&pace->credit)) +
					 (uint64) ((double) elapsed_us * CREDIT_PER_UNIT / unit_us);
		pg_atomic_write_u64(&pace->credit, credit);
	}
	pg_atomic_write_u64(&primary_board->paced_tables, successor->slow_tables);
	pg_atomic_write_u32(&primary_board->is_paced, is_paced);
}

static bool is_paced(void)
{
	return pg_atomic_read_u32(&primary_board->is_paced) != 0 && primary_active_term() != 0 &&
		   pg_atomic_read_u32(&primary_board->is_draining) == 0;
}

static uint64 needed_credit = 0;

/* The transaction has committed, so a cancel request only ends the wait, as it does for synchronous replication. */
static void await_credit(void *argument)
{
	Pace *pace = argument;

	while (pg_atomic_read_u64(&pace->credit) < needed_credit && is_paced() && !QueryCancelPending &&
		   !ProcDiePending)
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, SLEEP_MS,
						 compat_wait_event("PaxoskvReplayLag"));
		ResetLatch(MyLatch);
	}
	if (statement_nesting == 0)
		QueryCancelPending = false;
	SetLatch(MyLatch);
}

/* The transaction's memory is freed after its locks have been released and its notifications sent. */
void pacing_note_commit(uint64 bytes, bool has_ddl, uint64 tables)
{
	static MemoryContextCallback callback = {.func = await_credit};
	PaceClass kind = classify(bytes, has_ddl);
	Pace *pace;

	if (!is_paced() || (MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_library_name, "paxoskv") == 0))
		return;
	if (kind == PACE_SMALL && (tables & pg_atomic_read_u64(&primary_board->paced_tables)) != 0)
		kind = PACE_SLOW;
	pace = &primary_board->paces[kind];
	needed_credit = pg_atomic_add_fetch_u64(&pace->spent, (int64) units_of(kind, bytes) * CREDIT_PER_UNIT);
	callback.arg = pace;
	MemoryContextRegisterResetCallback(TopTransactionContext, &callback);
}
