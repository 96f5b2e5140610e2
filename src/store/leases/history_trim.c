/*
 * history_trim.c - deletes the oldest records of a history, and raises its floor in the same commands (K13).
 *
 * Records are ordered by key, so a *pass* has to read them all, over several turns.  It deletes those through a cutoff revision, and measures
 * the rest.  If that is too large, another pass follows with a later cutoff.  Otherwise the next one waits until it can delete about a tenth.
 * The histories take turns, so that a long pass delays no other.
 */
#include "postgres.h"

#include <math.h>

#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/catalog/history_rows.h"
#include "store/catalog/policy_rows.h"
#include "store/client/command.h"
#include "store/leases/expiry.h"
#include "store/leases/history_trim.h"
#include "store/shards/rules/moves.h"
#include "store/shards/state/state.h"
#include "store/shared/backlog_board.h"
#include "store/shared/clock.h"
#include "store/shared/expiry_board.h"
#include "store/shared/injection.h"

/* Reading a record is so many times cheaper than deleting it. */
#define READS_PER_DELETE 20
#define IDLE_MS 1000
/* A trim begins with a put of the floor, which has its condition, and an import, which sets its date. */
#define FLOOR_OPERATIONS 2
/* Sizes are summed by the logarithm of the distance from the newest revision, in steps of about 4%. */
#define CLASSES_PER_DOUBLING 16
#define AGE_CLASSES (64 * CLASSES_PER_DOUBLING + 1)

typedef struct Pass
{
	bool is_running;
	HistoryLimits limits;
	uint64 create_revision; /* of the history's floor, which a move changes */
	bool is_importing;      /* a move is bringing some of the history's keys, whose records the pass skips */
	uint64 newest;          /* the applied revision at its beginning */
	uint64 begun_bytes;     /* recorded_bytes() at that time */
	uint64 due_bytes;       /* once it has ended: the next pass is due when that has reached this value */
	uint64 cutoff;
	uint64 oldest;                         /* of the records that are kept */
	char last[HISTORY_NAME_BYTES_MAX + 2]; /* the name of the last record that was read */
	struct
	{
		int64 bytes;
		uint64 newest;
	} classes[AGE_CLASSES];
} Pass;

static struct
{
	uint64 kept_since_ms;   /* 0 if there is no history */
	uint64 policy_revision; /* any change of the policy makes all histories due, */
	uint32 generation;      /* and so does a new state (shared/expiry_board.h) */
	uint64 idle_until_ms;   /* unless more is recorded than this: */
	uint64 idle_bytes;
	int last_history;
	Pass passes[BACKLOGS_MAX];
} trim;

static uint64 recorded_bytes(void)
{
	return pg_atomic_read_u64(&paxos_shared->policy.history_bytes);
}

uint64 history_is_kept_for_ms(void)
{
	if (shmem_policy_use() == POLICY_ABSENT || policy_partitions(POLICY_HISTORY, 1) == NIL)
		return trim.kept_since_ms = 0;
	if (trim.kept_since_ms == 0)
		trim.kept_since_ms = clock_ms();
	return clock_ms() + 1 - trim.kept_since_ms;
}

bool history_is_kept(void)
{
	return trim.kept_since_ms != 0;
}

/* ---------------------------------------------------------------- passes */

static uint64 age_ms(const Pass *pass, uint64 revision)
{
	return expiry_age_ms(Max(revision, pass->create_revision));
}

/* Returns the last revision that is older than the retention, or 0. */
static uint64 last_outdated(const Pass *pass)
{
	uint64 low = 0;

	for (uint64 high = pass->newest; low < high;)
	{
		uint64 middle = high - (high - low) / 2;

		if (age_ms(pass, middle) > lease_lifetime_ms(pass->limits.retention_ms))
			low = middle;
		else
			high = middle - 1;
	}
	return low;
}

static bool is_due(const Pass *pass, uint64 recorded)
{
	return recorded >= pass->due_bytes ||
		   age_ms(pass, pass->oldest) > pass->limits.retention_ms + pass->limits.retention_ms / 10;
}

/* The caller must have read "recorded" before the active snapshot was taken, or it could include records that the pass misses. */
static void begin_pass(Pass *pass, const KeptHistory *kept, bool is_importing, uint64 recorded)
{
	uint64 cutoff = kept->create_revision == pass->create_revision ? pass->cutoff : 0;

	*pass = (Pass){.limits = history_limits(kept),
				   .create_revision = kept->create_revision,
				   .is_importing = is_importing,
				   .newest = shard_applied_revision(),
				   .begun_bytes = recorded};
	pass->cutoff = last_outdated(pass);
	pass->cutoff = Max(pass->cutoff, cutoff);
	pass->oldest = pass->newest + 1;
	pass->is_running = true;
}

/* If the history is too large, this leaves the next pass due at once, with a cutoff that brings it a tenth below its limit. */
static void end_pass(Pass *pass)
{
	int64 max_bytes = pass->limits.max_bytes;
	uint64 cutoff = 0;
	int64 total = 0;

	for (int i = 0; i < AGE_CLASSES; i++)
		if ((total += pass->classes[i].bytes) > max_bytes - max_bytes / 10)
			cutoff = Max(cutoff, pass->classes[i].newest);
	if (total > max_bytes)
		pass->cutoff = cutoff;
	else
		pass->due_bytes = pass->begun_bytes + (uint64) (max_bytes - total) + (uint64) max_bytes / 10 + 1;
	pass->is_running = false;
}

static void measure_record(Pass *pass, uint64 revision, int64 bytes)
{
	int age_class =
		(int) (CLASSES_PER_DOUBLING * log2((double) (pass->newest - Min(revision, pass->newest)) + 1));

	pass->classes[age_class].bytes += bytes;
	pass->classes[age_class].newest = Max(pass->classes[age_class].newest, revision);
	pass->oldest = Min(pass->oldest, revision);
}

/* Fills in the deletes after the operations on the floor, and raises the floor in *kept to cover them.  Returns the number of operations. */
static uint32 read_records(Pass *pass, KeptHistory *kept, const KeyRange *incoming, int64 budget,
						   struct operation *operations)
{
	KeyRange records = history_records_range(&kept->keys);
	bool is_complete = false;
	uint32 n = FLOOR_OPERATIONS;
	KvScan scan;

	if (pass->last[0] != '\0')
	{
		records.start = psprintf("%s\1", pass->last);
		records.start_length = (uint32) strlen(records.start);
	}
	kv_scan_begin(&scan, &records, GetActiveSnapshot());
	for (int64 reads = budget * READS_PER_DELETE;
		 reads > 0 && budget > 0 && !(is_complete = !kv_scan_next(&scan)); reads--)
	{
		uint64 revision = DatumGetUInt64(scan.columns[KV_REVISION - 1]);
		uint32 length = Min(scan.key_length, sizeof(pass->last) - 1);

		memcpy(pass->last, scan.key, length);
		pass->last[length] = '\0';
		if (pass->is_importing && key_range_contains(incoming, HISTORY_PARTITION, strlen(HISTORY_PARTITION),
													 scan.key, scan.key_length))
			continue;
		if (revision > pass->cutoff)
		{
			measure_record(pass, revision, (int64) scan.key_length + scan.value_length);
			continue;
		}
		operations[n++] = history_operation(OPERATION_DELETE, pnstrdup(scan.key, scan.key_length), NULL);
		budget -= cleanup_cost(scan.key_length, scan.value_length);
		kept->floor = Max(kept->floor, revision);
		kept->floor_date_us =
			Max(kept->floor_date_us, DatumGetTimestampTz(scan.columns[KV_WRITTEN_AT - 1]) + UNIX_EPOCH_US);
	}
	kv_scan_end(&scan);
	if (is_complete)
		end_pass(pass);
	return n;
}

/* ---------------------------------------------------------------- turns */

/* Finds the records that a move is still copying.  If some were deleted meanwhile, a key could lose later records but not earlier ones. */
static bool find_incoming(const KeptHistory *kept, const struct shard_move *move, KeyRange *records)
{
	KeyRange keys;

	if (!shard_move_has_copy(move) || compare_bytes(move->span.partition.data, move->span.partition.length,
													kept->keys.partition, kept->keys.partition_length) != 0)
		return false;
	keys = shard_key_range(&move->span);
	if (!history_narrow(kept, &keys))
		return false;
	*records = history_records_range(&keys);
	return true;
}

/* Returns the history to work on, whose pass is that of trim.last_history, or NULL. */
static KeptHistory *choose_history(uint64 recorded, KeyRange *incoming)
{
	List *histories = history_kept(NULL, GetActiveSnapshot(), CurrentMemoryContext);
	struct shard_move move = shard_move_decode(shard_row_read(SHARD_MOVE, GetActiveSnapshot()).value);
	uint64 revision = shard_row_read(POLICY_VERSION_KEY, GetActiveSnapshot()).revision;
	int n = Min(list_length(histories), BACKLOGS_MAX);

	if (revision != trim.policy_revision || expiry_board_generation() != trim.generation)
	{
		memset(trim.passes, 0, n * sizeof(Pass));
		trim.policy_revision = revision;
		trim.generation = expiry_board_generation();
	}
	for (int i = 0; i < n; i++)
	{
		KeptHistory *kept = list_nth(histories, trim.last_history = (trim.last_history + 1) % n);
		Pass *pass = &trim.passes[trim.last_history];
		bool is_importing = find_incoming(kept, &move, incoming);

		if (kept->create_revision != pass->create_revision || is_importing != pass->is_importing ||
			(!pass->is_running && is_due(pass, recorded)))
			begin_pass(pass, kept, is_importing, recorded);
		if (pass->is_running)
			return kept;
	}
	return NULL;
}

bool history_trim(int64 budget)
{
	uint64 recorded = recorded_bytes();
	struct operation *operations;
	char revision[PRECONDITION_NUMBER_BYTES];
	KeptHistory *kept;
	KeyRange incoming = {0};
	uint64 applied;
	Relation table;
	Pass pass;
	uint32 n;

	if (!history_is_kept() || (clock_ms() < trim.idle_until_ms && recorded == trim.idle_bytes))
		return false;
	table = shard_begin_snapshot();
	if (!expiry_marks_are_valid() || (kept = choose_history(recorded, &incoming)) == NULL)
	{
		shard_end_snapshot(table);
		injection_point("no_history_due");
		trim.idle_until_ms = clock_ms() + IDLE_MS;
		trim.idle_bytes = recorded;
		return false;
	}
	/* The pass advances only if the command succeeds.  Otherwise it could delete a key's later records without its earlier ones. */
	pass = trim.passes[trim.last_history];
	operations = palloc((FLOOR_OPERATIONS + budget) * sizeof(*operations));
	n = read_records(&pass, kept, &incoming, budget, operations);
	applied = shard_applied_revision();
	shard_end_snapshot(table);
	operations[0] = history_operation(OPERATION_PUT, history_floor_range(kept).start,
									  psprintf(UINT64_FORMAT, kept->floor));
	condition_set_number(&operations[0], PRECONDITION_REVISION, COMPARE_EQUAL, kept->floor_revision,
						 revision);
	kept->floor_revision = Max(applied, kept->floor_revision + 1);
	operations[1] = history_import_of_floor(kept);
	if (n > FLOOR_OPERATIONS &&
		!command_submit_here(&(Command){.operations = operations, .n_operations = n}).succeeded)
		return false;
	trim.passes[trim.last_history] = pass;
	return true;
}
