/*
 * history_trim.c - deletes the oldest records of a history, and raises its floor in the same commands (K13).
 *
 * Records are ordered by key, so a *pass* has to read them all, over several turns.  It deletes those from before a cutoff, and measures
 * the rest.  If that is too large, another pass follows with a later cutoff.  Otherwise the next one waits until it can delete about a tenth.
 */
#include "postgres.h"

#include <math.h>

#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/catalog/history_rows.h"
#include "store/catalog/policy_rows.h"
#include "store/client/command.h"
#include "store/leases/history_trim.h"
#include "store/shards/rules/moves.h"
#include "store/shards/state/state.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"

#define DELETES_PER_COMMAND 1000
#define RECORDS_PER_TURN 10000
#define IDLE_MS 1000
/* Sizes are summed by the logarithm of the age in milliseconds, in steps of about 4%. */
#define CLASSES_PER_DOUBLING 16
#define AGE_CLASSES (64 * CLASSES_PER_DOUBLING)

/* When a history needs its next pass: at that time, or once apply has recorded so many bytes. */
typedef struct Schedule
{
	int64 at_us;
	uint64 at_bytes;
} Schedule;

typedef struct Pass
{
	int history; /* its position in the list */
	int64 retention_us;
	int64 max_bytes;
	int64 begun_us;
	uint64 begun_bytes;
	int64 cutoff_us;
	char last[HISTORY_NAME_BYTES_MAX + 2]; /* the name of the last record that was read */
	bool was_last_kept;
	int64 oldest_us; /* of the records that are kept and could have gone */
	int64 bytes_by_age[AGE_CLASSES];
} Pass;

static struct
{
	uint64 policy_revision; /* any change of the policy makes all histories due */
	uint64 idle_until_ms;
	Schedule schedules[HISTORIES_MAX];
	bool has_pass;
	Pass pass;
} trim;

static uint64 recorded_bytes(void)
{
	return pg_atomic_read_u64(&paxos_shared->policy.history_bytes);
}

/* ---------------------------------------------------------------- passes */

/* A history is no larger than its partition's quota, so that rewriting keys cannot get around that. */
static void read_limits(Pass *pass, const KeptHistory *kept)
{
	uint64 revision;
	char *limits =
		policy_read(history_name(POLICY_HISTORY, kept->keys.partition, kept->keys.start), &revision);
	const char *quota = policy_read(policy_key(POLICY_QUOTA, kept->keys.partition), &revision);
	int64 quota_bytes = quota != NULL ? usage_from_text(quota, (uint32) strlen(quota)).bytes : UNLIMITED;

	if (limits == NULL)
		return;
	pass->retention_us = strtoi64(limits, &limits, 10) * 1000;
	pass->max_bytes = strtoi64(limits, NULL, 10);
	if (quota_bytes != UNLIMITED)
		pass->max_bytes = Min(pass->max_bytes, quota_bytes);
}

/* The caller must have read "recorded" before the snapshot of the pass's first turn, or it could include records that the pass misses. */
static void begin_pass(const List *histories, int history, int64 least_cutoff_us, uint64 recorded)
{
	Pass *pass = &trim.pass;

	*pass = (Pass){
		.history = history, .begun_us = GetCurrentTimestamp() + UNIX_EPOCH_US, .begun_bytes = recorded};
	read_limits(pass, list_nth(histories, history));
	pass->cutoff_us = Max(pass->begun_us - pass->retention_us, least_cutoff_us);
	pass->oldest_us = pass->begun_us;
	trim.has_pass = true;
}

/* Class 0 also has the records that are dated in the future, so deleting it has to take them all. */
static int64 cutoff_of_class(const Pass *pass, int age_class)
{
	return age_class == 0
			   ? PG_INT64_MAX
			   : pass->begun_us - (int64) (1000 * (exp2((double) age_class / CLASSES_PER_DOUBLING) - 1));
}

static void end_pass(const List *histories)
{
	const Pass *pass = &trim.pass;
	int64 target = pass->max_bytes - pass->max_bytes / 10;
	int64 total = 0;
	int n_fitting = 0;

	for (int i = 0; i < AGE_CLASSES; i++)
		if ((total += pass->bytes_by_age[i]) <= target)
			n_fitting++;
	/* Only the clocks of the nodes that wrote them can keep old records behind newer ones, and then the cutoff has to advance further. */
	if (total > pass->max_bytes)
	{
		while (n_fitting > 0 && cutoff_of_class(pass, n_fitting) <= pass->cutoff_us)
			n_fitting--;
		begin_pass(histories, pass->history, cutoff_of_class(pass, n_fitting), recorded_bytes());
		return;
	}
	trim.schedules[pass->history % HISTORIES_MAX] = (Schedule){
		pass->oldest_us + pass->retention_us + pass->retention_us / 10,
		pass->begun_bytes + (uint64) (pass->max_bytes - total) + (uint64) pass->max_bytes / 10 + 1};
	trim.has_pass = false;
}

/* Returns whether the record can go.  A key's records go from the oldest on, because each describes what the previous change wrote. */
static bool judge_record(Pass *pass, const KvScan *scan)
{
	int64 changed_at_us = DatumGetTimestampTz(scan->columns[KV_WRITTEN_AT - 1]) + UNIX_EPOCH_US;
	bool follows_kept = pass->was_last_kept && strlen(pass->last) == scan->key_length &&
						memcmp(pass->last, scan->key, history_key_bytes(scan->key_length)) == 0;
	double age_ms = Max((double) pass->begun_us - (double) changed_at_us, 0) / 1000;

	snprintf(pass->last, sizeof(pass->last), "%.*s", (int) scan->key_length, scan->key);
	pass->was_last_kept = follows_kept || changed_at_us > pass->cutoff_us;
	if (!pass->was_last_kept)
		return true;
	if (!follows_kept)
		pass->oldest_us = Min(pass->oldest_us, changed_at_us);
	pass->bytes_by_age[(int) (CLASSES_PER_DOUBLING * log2(age_ms + 1))] +=
		(int64) scan->key_length + scan->value_length;
	return false;
}

/* Fills in the deletes from operations[1] on, and raises *floor to cover them.  Returns whether the last record has been read. */
static bool read_records(const KeptHistory *kept, struct operation *operations, uint32 *n, uint64 *floor)
{
	KeyRange records = history_records_range(&kept->keys);
	bool is_complete = false;
	KvScan scan;

	if (trim.pass.last[0] != '\0')
	{
		records.start = psprintf("%s\1", trim.pass.last);
		records.start_length = (uint32) strlen(records.start);
	}
	kv_scan_begin(&scan, &records, GetActiveSnapshot());
	for (int i = 0;
		 i < RECORDS_PER_TURN && *n <= DELETES_PER_COMMAND && !(is_complete = !kv_scan_next(&scan)); i++)
	{
		if (!judge_record(&trim.pass, &scan))
			continue;
		operations[(*n)++] = history_operation(OPERATION_DELETE, pnstrdup(scan.key, scan.key_length), NULL);
		*floor = Max(*floor, DatumGetUInt64(scan.columns[KV_REVISION - 1]));
	}
	kv_scan_end(&scan);
	return is_complete;
}

/* ---------------------------------------------------------------- turns */

/* The next step of a move would replace the raised floor with the source's. */
static bool is_importing(void)
{
	struct shard_move move = shard_move_decode(shard_row_read(SHARD_MOVE, GetActiveSnapshot()).value);

	return shard_move_has_copy(&move);
}

/* Returns the history to work on, or NULL. */
static const KeptHistory *choose_history(const List *histories, uint64 recorded)
{
	int64 now_us = GetCurrentTimestamp() + UNIX_EPOCH_US;
	uint64 revision;

	(void) policy_read(POLICY_VERSION_KEY, &revision);
	if (revision != trim.policy_revision || trim.pass.history >= list_length(histories))
	{
		memset(&trim, 0, sizeof(trim));
		trim.policy_revision = revision;
	}
	if (histories == NIL || is_importing())
	{
		trim.has_pass = false;
		return NULL;
	}
	for (int i = 1; i <= list_length(histories) && !trim.has_pass; i++)
	{
		int history = (trim.pass.history + i) % list_length(histories);
		const Schedule *schedule = &trim.schedules[history % HISTORIES_MAX];

		if (now_us >= schedule->at_us || recorded >= schedule->at_bytes)
			begin_pass(histories, history, 0, recorded);
	}
	return trim.has_pass ? list_nth(histories, trim.pass.history) : NULL;
}

bool history_trim(void)
{
	uint64 recorded = recorded_bytes();
	struct operation *operations;
	const KeptHistory *kept;
	char revision[PRECONDITION_NUMBER_BYTES];
	bool is_complete;
	List *histories;
	Relation table;
	uint64 floor;
	uint32 n = 1;

	if (shmem_policy_use() != POLICY_PRESENT || clock_ms() < trim.idle_until_ms)
		return false;
	table = shard_begin_snapshot();
	histories = history_kept(NULL, GetActiveSnapshot(), CurrentMemoryContext);
	if ((kept = choose_history(histories, recorded)) == NULL)
	{
		shard_end_snapshot(table);
		injection_point("no_history_due");
		trim.idle_until_ms = clock_ms() + IDLE_MS;
		return false;
	}
	/* If anything fails from here on, the pass must start over, or it could delete a key's later records without its earlier ones. */
	trim.has_pass = false;
	operations = palloc((1 + DELETES_PER_COMMAND) * sizeof(*operations));
	floor = kept->floor;
	is_complete = read_records(kept, operations, &n, &floor);
	shard_end_snapshot(table);
	operations[0] =
		history_operation(OPERATION_PUT, history_floor_range(kept).start, psprintf(UINT64_FORMAT, floor));
	condition_set_number(&operations[0], PRECONDITION_REVISION, COMPARE_EQUAL, kept->floor_revision,
						 revision);
	if (n > 1 && !command_submit_here(&(Command){.operations = operations, .n_operations = n}).succeeded)
		return false;
	trim.has_pass = true;
	if (is_complete)
		end_pass(histories);
	return true;
}
