/*
 * metrics.c - counters for monitoring: added to without a lock, added up when somebody reads them.
 */
#include "postgres.h"

#include "storage/proc.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/shared/metrics.h"

const double metrics_bounds[METRICS_BOUNDS] = {0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025,
											   0.005,   0.01,   0.025,   0.05,   0.1,   0.25,
											   0.5,     1,      2.5,     5,      10,    30};

const char *const metrics_kind_names[CALL_KINDS] = {
	[CALL_PUT] = "put",
	[CALL_DELETE] = "delete",
	[CALL_CLEAR] = "clear",
	[CALL_CONDITIONAL] = "conditional",
	[CALL_BATCH] = "batch",
	[CALL_TRANSACTION] = "transaction",
	[CALL_MEMBERS] = "members",
	[CALL_GIVE_UP] = "give_up",
	[CALL_READ_LINEARIZABLE] = "read_linearizable",
	[CALL_READ_LEASE] = "read_lease",
	[CALL_READ_LEADER] = "read_leader",
	[CALL_READ_LOCAL] = "read_local",
	[CALL_WAIT] = "wait",
};

const char *const metrics_outcome_names[CALL_OUTCOMES] = {
	[CALL_DONE] = "done", [CALL_NOT_DONE] = "not_done", [CALL_UNKNOWN] = "unknown"};

const char *const metrics_refusal_names[REFUSALS] = {
	[REFUSAL_OTHER] = "other",
	[REFUSAL_CANCELLED] = "cancelled",
	[REFUSAL_TIMEOUT] = "timeout",
	[REFUSAL_QUEUE_FULL] = "queue_full",
	[REFUSAL_MEMORY_FULL] = "memory_full",
	[REFUSAL_REQUEST_ID] = "request_id",
	[REFUSAL_QUOTA] = "quota",
	[REFUSAL_NO_MAJORITY] = "no_majority",
	[REFUSAL_APPLY_BEHIND] = "apply_behind",
	[REFUSAL_APPLY_STOPPED] = "apply_stopped",
	[REFUSAL_ROWS_DIFFER] = "rows_differ",
	[REFUSAL_LOG_DISK_FULL] = "log_disk_full",
	[REFUSAL_STARTING] = "starting",
	[REFUSAL_NOT_MEMBER] = "not_member",
	[REFUSAL_DORMANT] = "dormant",
};

static Metrics *counted = NULL;

/* ---------------------------------------------------------------- beginning */

/* pg_atomic_init_u64() or pg_atomic_write_u64() */
typedef void (*SetCounter)(volatile pg_atomic_uint64 *counter, uint64 value);

static void clear_histogram(Histogram *histogram, SetCounter set)
{
	for (int i = 0; i <= METRICS_BOUNDS; i++)
		set(&histogram->buckets[i], 0);
	set(&histogram->total_us, 0);
}

static void clear_all(SetCounter set)
{
	for (int copy = 0; copy < METRICS_COPIES; copy++)
	{
		CallCounters *counters = &counted->copies[copy];

		for (int i = 0; i < CALL_KINDS * CALL_OUTCOMES; i++)
			clear_histogram(&counters->calls[i / CALL_OUTCOMES][i % CALL_OUTCOMES], set);
		for (int i = 0; i < REFUSALS; i++)
			set(&counters->refusals[i], 0);
	}
	clear_histogram(&counted->syncs, set);
	for (int role = 0; role < SNAPSHOT_ROLES; role++)
	{
		set(&counted->transfers[role], 0);
		set(&counted->failed_transfers[role], 0);
		set(&counted->transferred_bytes[role], 0);
	}
	set(&counted->reset_at, (uint64) GetCurrentTimestamp());
}

/* What is counted at the same moment may be counted before or after, or half of it. */
void metrics_reset(void)
{
	clear_all(pg_atomic_write_u64);
}

void metrics_attach(Metrics *metrics, bool first)
{
	counted = metrics;
	if (first)
		clear_all(pg_atomic_init_u64);
}

TimestampTz metrics_reset_at(void)
{
	return (TimestampTz) pg_atomic_read_u64(&counted->reset_at);
}

/* ---------------------------------------------------------------- counting */

static void count_time(Histogram *histogram, uint64 took_us)
{
	double seconds = (double) took_us / 1000000;
	int bucket = 0;

	while (bucket < METRICS_BOUNDS && seconds > metrics_bounds[bucket])
		bucket++;
	pg_atomic_fetch_add_u64(&histogram->buckets[bucket], 1);
	pg_atomic_fetch_add_u64(&histogram->total_us, (int64) took_us);
}

static CallCounters *own_copy(void)
{
	return &counted->copies[compat_my_procno() % METRICS_COPIES];
}

void metrics_count_call(CallKind kind, CallOutcome outcome, uint64 took_us)
{
	/* A read on a single node can be faster than the clock's resolution. */
	count_time(&own_copy()->calls[kind][outcome], Max(took_us, 1));
}

void metrics_count_refusal(Refusal refusal)
{
	pg_atomic_fetch_add_u64(&own_copy()->refusals[refusal], 1);
}

static uint64 sync_begun_us = 0;

void metrics_sync_begins(void)
{
	sync_begun_us = metrics_clock_us();
}

void metrics_sync_ended(void)
{
	count_time(&counted->syncs, metrics_clock_us() - sync_begun_us);
}

void metrics_count_transfer(SnapshotRole role, bool done, uint64 bytes)
{
	pg_atomic_fetch_add_u64(done ? &counted->transfers[role] : &counted->failed_transfers[role], 1);
	pg_atomic_fetch_add_u64(&counted->transferred_bytes[role], (int64) bytes);
}

/* ---------------------------------------------------------------- adding up */

static void add_histogram(HistogramSum *sum, Histogram *histogram)
{
	for (int i = 0; i <= METRICS_BOUNDS; i++)
		sum->buckets[i] += pg_atomic_read_u64(&histogram->buckets[i]);
	sum->total_us += pg_atomic_read_u64(&histogram->total_us);
}

void metrics_sum_calls(CallKind kind, CallOutcome outcome, HistogramSum *sum)
{
	memset(sum, 0, sizeof(*sum));
	for (int copy = 0; copy < METRICS_COPIES; copy++)
		add_histogram(sum, &counted->copies[copy].calls[kind][outcome]);
}

uint64 metrics_sum_refusals(Refusal refusal)
{
	uint64 sum = 0;

	for (int copy = 0; copy < METRICS_COPIES; copy++)
		sum += pg_atomic_read_u64(&counted->copies[copy].refusals[refusal]);
	return sum;
}

void metrics_sum_syncs(HistogramSum *sum)
{
	memset(sum, 0, sizeof(*sum));
	add_histogram(sum, &counted->syncs);
}

void metrics_read_transfers(SnapshotRole role, uint64 *done, uint64 *failed, uint64 *bytes)
{
	*done = pg_atomic_read_u64(&counted->transfers[role]);
	*failed = pg_atomic_read_u64(&counted->failed_transfers[role]);
	*bytes = pg_atomic_read_u64(&counted->transferred_bytes[role]);
}
