/*
 * pacing.c - acknowledges commits at the rate at which the best successor replays them.
 *
 * A fixed delay would depend on the number of clients, and one that grows with the lag would stop the application after a long index build.
 * So replay measures what each class of transaction costs, and the primary's keeper hands out credit at a rate that follows from that.
 *
 * A transaction pays after it has committed and released its locks.  Only then is its class known, and a job cannot escape by reconnecting.
 * Each class has its own queue, so that small transactions never wait behind a bulk load or a migration.
 * Size does not reveal every expensive transaction, such as a DELETE from a table without an index, so replay also reports slow changes.
 * A change is what one transaction does to one table.  Changes with the same signature are expected to cost about the same.
 *
 * Pacing begins at half of TARGET_MS.  Small transactions get between half and twice their replay rate, and exactly that rate at TARGET_MS.
 * Each other class gets as little as a tenth.  The report has the slow signatures that have recently taken the most time, and any others
 * count towards the small class.  Each has its own cost and queue, and together they get the share of one class.  A small transaction also
 * waits in the queue of each of its slow changes.  A cost counts for no more than the backlog, because it may be days old (M36).
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/latch.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "base/crc32c.h"
#include "frozen/logical/board.h"
#include "store/client/command.h"
#include "frozen/logical/spool.h"
#include "frozen/logical/keeper/pacing.h"
#include "store/shared/metrics.h"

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
/* Writers run ahead until their cost is known, so a slow batch counts at once.  A lock wait is forgotten after this much work. */
#define RECENT_US 1000000
/* A signature is slow if its changes take this long on average.  The minimum count discounts a cold cache. */
#define SLOW_CHANGE_US 20000
#define CHANGES_MIN 16
/* Older changes lose half their weight in the mean at either of these limits. */
#define CHANGES_MAX 256
#define CHANGES_MAX_US 8000000
/* If fast changes cleared a signature at once, the slow ones between them would never be paced. */
#define SLOW_HOLD_US 10000000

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

/*
 * A STEP_TABLE names the table and the key by which old rows are looked up.  Deletions and updates precede insertions, so the next step
 * tells whether there are any.  The result is never 0.
 */
static uint32 signature_of(uint32 table_crc, char next_step)
{
	return crc32c(table_crc, &next_step, 1) | 1;
}

/* ---------------------------------------------------------------- on a secondary */

static struct
{
	uint64 begun_us;
	uint64 bytes;
	bool has_ddl;
	uint64 slow_us;   /* spent on slow changes, which have their own classes */
	uint32 table_crc; /* of the previous step if that was a STEP_TABLE, or else 0 */
	uint32 signature; /* of the current change, or 0 */
	uint64 change_begun_us;
} replaying;

/* A signature is watched from its first change that takes SLOW_CHANGE_US.  An unused entry is all zeroes. */
typedef struct Suspect
{
	uint32 signature;
	bool is_slow;
	uint64 count;
	uint64 mean_us;
	uint64 suspected_us; /* when the mean was last at least SLOW_CHANGE_US */
} Suspect;

static Sample batch[PACE_SLOW];
static Sample of_class[PACE_SLOW][SAMPLES];
static Suspect suspects[SLOW_CHANGES];

/* Adds a sample, and returns the cost of a unit over the latest ones that fill the window. */
static uint32 update_cost(Sample samples[SAMPLES], Sample latest, uint64 window_us, bool omit_longest)
{
	Sample sum = {0};
	Sample omitted = {0};

	memmove(samples + 1, samples, (SAMPLES - 1) * sizeof(Sample));
	samples[0] = latest;
	for (int i = 0; i < SAMPLES && sum.duration_us < window_us; i++)
	{
		sum.duration_us += samples[i].duration_us;
		sum.units += samples[i].units;
		if (omit_longest && samples[i].duration_us > omitted.duration_us)
			omitted = samples[i];
	}
	return (uint32) Min((sum.duration_us - omitted.duration_us) / Max(sum.units - omitted.units, 1),
						PG_UINT32_MAX);
}

/* An idle entry is kept for the next run of its job, but it becomes ever easier to displace. */
static uint64 weight_of(const Suspect *suspect, uint64 now)
{
	return (suspect->mean_us * suspect->count) >> Min((now - suspect->suspected_us) / SLOW_HOLD_US, 63);
}

/* Returns NULL if the signature is not worth watching. */
static Suspect *find_suspect(uint32 signature, uint64 duration_us, uint64 now)
{
	Suspect *lightest = &suspects[0];

	for (int i = 0; i < SLOW_CHANGES; i++)
		if (suspects[i].signature == signature)
			return &suspects[i];
	if (duration_us < SLOW_CHANGE_US)
		return NULL;
	for (int i = 1; i < SLOW_CHANGES; i++)
		if (weight_of(&suspects[i], now) < weight_of(lightest, now) || suspects[i].signature == 0)
			lightest = &suspects[i];
	if (weight_of(lightest, now) > duration_us)
		return NULL;
	*lightest = (Suspect){.signature = signature};
	return lightest;
}

static void end_change(uint64 now)
{
	uint64 duration_us = now - replaying.change_begun_us;
	Suspect *suspect;

	if (replaying.signature == 0 || classify(replaying.bytes, replaying.has_ddl) != PACE_SMALL ||
		(suspect = find_suspect(replaying.signature, duration_us, now)) == NULL)
		return;
	if (suspect->count == CHANGES_MAX || suspect->mean_us * suspect->count >= CHANGES_MAX_US)
		suspect->count /= 2;
	suspect->mean_us = (suspect->mean_us * suspect->count + duration_us) / (suspect->count + 1);
	suspect->count++;
	if (!suspect->is_slow &&
		suspect->mean_us * suspect->count >= Max(suspect->count, CHANGES_MIN) * SLOW_CHANGE_US)
	{
		/* Its earlier changes have inflated the cost of the small class. */
		memset(of_class[PACE_SMALL], 0, sizeof(of_class[PACE_SMALL]));
		batch[PACE_SMALL] = (Sample){0};
		suspect->is_slow = true;
	}
	if (suspect->is_slow)
		replaying.slow_us += duration_us;
	if (suspect->mean_us >= SLOW_CHANGE_US)
		suspect->suspected_us = now;
	else if (now >= suspect->suspected_us + SLOW_HOLD_US)
		*suspect = (Suspect){0};
}

void pacing_begin_replay(void)
{
	memset(&replaying, 0, sizeof(replaying));
	replaying.begun_us = metrics_clock_us();
}

void pacing_note_step(enum step_kind kind, uint32 length)
{
	if (replaying.table_crc != 0)
		replaying.signature = signature_of(replaying.table_crc, (char) kind);
	replaying.table_crc = 0;
	replaying.bytes += STEP_HEADER_BYTES + length;
	replaying.has_ddl |= kind == STEP_DDL;
	pg_atomic_write_u32(&logical_board->replaying_class, classify(replaying.bytes, replaying.has_ddl));
}

void pacing_note_table(const char *payload, uint32 length)
{
	uint64 now = metrics_clock_us();

	end_change(now);
	replaying.table_crc = crc32c(0, payload, length);
	replaying.signature = 0;
	replaying.change_begun_us = now;
}

void pacing_end_replay(void)
{
	PaceClass kind = classify(replaying.bytes, replaying.has_ddl);
	uint64 now = metrics_clock_us();

	end_change(now);
	batch[kind].duration_us += now - replaying.begun_us - (kind == PACE_SMALL ? replaying.slow_us : 0);
	batch[kind].units += units_of(kind, replaying.bytes);
}

void pacing_note_batch(uint64 duration_us, uint64 n_slots)
{
	static Sample of_slots[SAMPLES];

	Assert(n_slots > 0);
	/* The health verdict extrapolates this cost to the whole backlog, so a single long batch must not count. */
	pg_atomic_write_u32(&logical_board->slot_cost_us,
						update_cost(of_slots, (Sample){duration_us, n_slots}, PG_UINT64_MAX, true));
	for (int kind = 0; kind < PACE_SLOW; kind++)
		if (batch[kind].units > 0)
			pg_atomic_write_u32(&logical_board->paces[kind].cost_us,
								update_cost(of_class[kind], batch[kind], RECENT_US, false));
	for (int i = 0; i < SLOW_CHANGES; i++)
	{
		Suspect slow = suspects[i].is_slow ? suspects[i] : (Suspect){0};

		pg_atomic_write_u32(&logical_board->slow_signatures[i], slow.signature);
		pg_atomic_write_u32(&logical_board->paces[PACE_SLOW + i].cost_us,
							(uint32) Min(slow.mean_us, PG_UINT32_MAX));
	}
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

/* The slow classes that have waiters divide one share of replay's time among them. */
static int count_sharers(PaceClass kind)
{
	int n = 1;

	if (kind < PACE_SLOW)
		return n;
	for (PaceClass other = PACE_SLOW; other < PACE_CLASSES; other++)
	{
		Pace *pace = &logical_board->paces[other];

		if (other != kind && pg_atomic_read_u64(&pace->spent) > pg_atomic_read_u64(&pace->credit))
			n++;
	}
	return n;
}

/*
 * Each secondary lists its slow changes in its own order, and the best successor can change with every report.  This moves each change to
 * the queue that it already has, or its waiters would pay the cost of another one.
 */
static NodeReport match_queues(const NodeReport *original)
{
	NodeReport report = *original;
	uint32 *signatures = report.slow_signatures;
	uint64 *costs_us = report.costs_us + PACE_SLOW;

	for (int queue = 0; queue < SLOW_CHANGES; queue++)
	{
		uint32 signature = pg_atomic_read_u32(&logical_board->paced_signatures[queue]);

		for (int i = 0; signature != 0 && i < SLOW_CHANGES; i++)
		{
			uint64 cost_us = costs_us[i];

			if (signatures[i] != signature)
				continue;
			signatures[i] = signatures[queue];
			costs_us[i] = costs_us[queue];
			signatures[queue] = signature;
			costs_us[queue] = cost_us;
		}
	}
	return report;
}

/* Unused credit expires, and debts are forgiven when pacing ends. */
void pacing_follow(const NodeReport *successor, bool is_awaited)
{
	static uint64 followed_us = 0;
	NodeReport matched = match_queues(successor);
	uint64 now = metrics_clock_us();
	uint64 elapsed_us = Min(now - followed_us, TARGET_MS * 1000);
	/* The estimate reacts sooner to a burst, but it misses a few slow transactions among many fast ones. */
	uint64 behind_ms = Max(successor->catch_up_ms, successor->lag_ms);
	bool is_paced = is_awaited ? successor->lag_ms != 0 : behind_ms >= TARGET_MS / 2;

	followed_us = now;
	for (int kind = 0; kind < PACE_CLASSES; kind++)
	{
		Pace *pace = &logical_board->paces[kind];
		uint64 credit = pg_atomic_read_u64(&pace->spent);
		/* Without this limit, a quick ALTER TABLE would pay for yesterday's index build. */
		uint64 cost_us = Min(matched.costs_us[kind], behind_ms * 1000);
		double unit_us =
			1 + (double) cost_us * slowdown_of(kind, behind_ms, is_awaited) * count_sharers(kind);

		if (is_paced)
			credit = Min(credit, pg_atomic_read_u64(&pace->credit)) +
					 (uint64) ((double) elapsed_us * CREDIT_PER_UNIT / unit_us);
		pg_atomic_write_u64(&pace->credit, credit);
	}
	for (int i = 0; i < SLOW_CHANGES; i++)
		pg_atomic_write_u32(&logical_board->paced_signatures[i], matched.slow_signatures[i]);
	pg_atomic_write_u32(&logical_board->is_paced, is_paced);
}

static bool is_paced(void)
{
	return pg_atomic_read_u32(&logical_board->is_paced) != 0 && primary_active_term() != 0 &&
		   pg_atomic_read_u32(&primary_board->is_draining) == 0;
}

static uint64 needed_credit[PACE_CLASSES];

static void charge(PaceClass kind, uint64 units)
{
	needed_credit[kind] =
		pg_atomic_add_fetch_u64(&logical_board->paces[kind].spent, (int64) units * CREDIT_PER_UNIT);
}

/* The transaction has committed, so this must not fail, and can neither allocate memory nor read the spool's file. */
static void charge_slow_changes(void)
{
	const char *steps = spool_in_memory();
	uint32 table_crc = 0;
	uint32 length;

	/* A small transaction is rarely in the file, as after a large rollback.  It could contain any slow change. */
	if (steps == NULL)
	{
		for (int kind = PACE_SLOW; kind < PACE_CLASSES && spool_length() > 0; kind++)
			charge(kind, 1);
		return;
	}
	for (const char *step = steps; step < steps + spool_length(); step += STEP_HEADER_BYTES + length)
	{
		for (int i = 0; table_crc != 0 && i < SLOW_CHANGES; i++)
			if (pg_atomic_read_u32(&logical_board->paced_signatures[i]) == signature_of(table_crc, step[0]))
				charge(PACE_SLOW + i, 1);
		length = get_u32((const uint8 *) step + 1);
		table_crc = step[0] == STEP_TABLE ? crc32c(0, step + STEP_HEADER_BYTES, length) : 0;
	}
}

static bool lacks_credit(void)
{
	for (int kind = 0; kind < PACE_CLASSES; kind++)
		if (pg_atomic_read_u64(&logical_board->paces[kind].credit) < needed_credit[kind])
			return true;
	return false;
}

/* The transaction has committed, so a cancel request only ends the wait, as it does for synchronous replication. */
static void await_credit(void *argument)
{
	while (lacks_credit() && is_paced() && !QueryCancelPending && !ProcDiePending)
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
void pacing_note_commit(uint64 bytes)
{
	static MemoryContextCallback callback = {.func = await_credit};
	PaceClass kind;

	if (!is_paced() || (MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_library_name, "paxoskv") == 0))
		return;
	kind = classify(bytes, spool_has_ddl());
	memset(needed_credit, 0, sizeof(needed_credit));
	charge(kind, units_of(kind, bytes));
	if (kind == PACE_SMALL)
		charge_slow_changes();
	MemoryContextRegisterResetCallback(TopTransactionContext, &callback);
}

/* ---------------------------------------------------------------- a lagging node's report */

#define REPLAY_STALL_MS 2000
#define STALLED_COST_MAX_US 1000

/*
 * M36: replay measures nothing during a long statement.  If a backfill came just before an index build, the cost of its batches would
 * otherwise set the pace of all writers until the index is built.
 */
static void limit_stale_costs(NodeReport *report, uint64 replayed, uint64 now)
{
	static uint64 position = 0;
	static uint64 advanced_ms = 0;

	if (replayed != position || pg_atomic_read_u32(&logical_board->replaying_class) == PACE_SMALL)
		advanced_ms = now;
	position = replayed;
	if (now < advanced_ms + REPLAY_STALL_MS)
		return;
	report->costs_us[PACE_SMALL] = Min(report->costs_us[PACE_SMALL], STALLED_COST_MAX_US);
	for (int i = PACE_SLOW; i < PACE_CLASSES; i++)
		report->costs_us[i] = Min(report->costs_us[i], STALLED_COST_MAX_US);
}

void pacing_report_costs(NodeReport *report, EngineProgress progress, uint64 now)
{
	uint64 replayed = progress.replayed_slot;

	report->catch_up_ms = replayed != 0 ? (progress.received_slot - replayed) *
											  pg_atomic_read_u32(&logical_board->slot_cost_us) / 1000
										: report->lag_ms;
	for (int i = 0; i < PACE_CLASSES; i++)
		report->costs_us[i] = pg_atomic_read_u32(&logical_board->paces[i].cost_us);
	for (int i = 0; i < SLOW_CHANGES; i++)
		report->slow_signatures[i] = pg_atomic_read_u32(&logical_board->slow_signatures[i]);
	limit_stale_costs(report, replayed, now);
}
