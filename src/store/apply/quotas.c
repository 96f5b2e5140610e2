/*
 * quotas.c - enforces the quotas of partitions and keeps track of their usage (V5).
 *
 * A command is counted twice: before it is executed, to see whether it fits, and while it is executed, to update the usage.  The
 * usage is a row of the batch like any other, so it is current for each command and part of the state hash.
 */
#include "postgres.h"

#include "mb/pg_wchar.h"

#include "store/apply/dry_run.h"
#include "store/apply/policy.h"
#include "store/apply/quotas.h"
#include "store/apply/shards.h"
#include "store/catalog/kv_scan.h"
#include "libs/command/condition.h"

/* The count in progress, and the PartitionPolicies whose usage it changes. */
static uint64 count_number = 0;
static List *changed = NIL;

/* ---------------------------------------------------------------- counting */

void quotas_begin_counting(void)
{
	count_number++;
	changed = NIL;
}

/* Returns NULL unless the operation's partition has a quota. */
static PartitionPolicy *quota_of(const struct operation *operation)
{
	PartitionPolicy *policy;

	if (!policy_is_in_use() || is_internal_partition(operation->partition, operation->partition_length))
		return NULL;
	policy = policy_of_partition(operation->partition, operation->partition_length);
	return policy->has_quota ? policy : NULL;
}

static void add_change(PartitionPolicy *policy, int64 keys, int64 bytes)
{
	if (policy->count_number != count_number)
	{
		policy->count_number = count_number;
		policy->change = (Usage){0};
		changed = lappend(changed, policy);
	}
	policy->change.keys += keys;
	policy->change.bytes += bytes;
}

/* A key is never empty, so a size of 0 means that it does not exist. */
static void add_resize(PartitionPolicy *policy, int64 old_bytes, int64 new_bytes)
{
	add_change(policy, (new_bytes > 0) - (old_bytes > 0), new_bytes - old_bytes);
}

static int64 size_of(const ApplyRow *row, struct key_state state)
{
	return state.exists ? (int64) row->key_length + state.value_length : 0;
}

/* ---------------------------------------------------------------- the stored usage */

static Usage read_usage(Fold *fold, const PartitionPolicy *policy)
{
	const ApplyRow *row = fold_load_row(fold, &policy->usage_row);
	Value value = fold_fetch_value(fold, row);
	Usage usage = row->exists ? usage_from_text(value.bytes, value.length) : (Usage){0};

	fold_release_value(value);
	return usage;
}

static void write_usage(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						const char *key, Usage usage)
{
	struct operation put = policy_operation(OPERATION_PUT, key, usage_to_text(usage));

	(void) fold_key(fold, entry, header, &put);
}

void quotas_store_usage(Fold *fold, const ApplyEntry *entry, const struct entry_header *header)
{
	ListCell *cell;

	foreach (cell, changed)
	{
		const PartitionPolicy *policy = lfirst(cell);
		Usage usage;

		if (policy->change.keys == 0 && policy->change.bytes == 0)
			continue;
		usage = read_usage(fold, policy);
		write_usage(fold, entry, header, policy->usage_row.key,
					(Usage){usage.keys + policy->change.keys, usage.bytes + policy->change.bytes});
	}
}

CountedWrite quotas_before_write(Fold *fold, const struct operation *operation)
{
	CountedWrite write = {.policy = quota_of(operation)};

	if (write.policy != NULL)
	{
		write.row = fold_find_row(fold, operation);
		write.old_bytes = size_of(write.row, fold_state(write.row));
	}
	return write;
}

void quotas_after_write(const CountedWrite *write)
{
	if (write->policy != NULL)
		add_resize(write->policy, write->old_bytes, size_of(write->row, fold_state(write->row)));
}

void quotas_count_deleted(const struct operation *operation, Usage deleted)
{
	PartitionPolicy *policy = quota_of(operation);

	if (policy != NULL)
		add_change(policy, -deleted.keys, -deleted.bytes);
}

static void count_emptied(Fold *fold, PartitionPolicy *policy)
{
	Usage usage = read_usage(fold, policy);

	add_change(policy, 0, 0);
	policy->change = (Usage){-usage.keys, -usage.bytes};
}

void quotas_count_clear(Fold *fold, const struct operation *operation)
{
	ListCell *cell;

	if (operation_type(operation)->scope == SCOPE_PARTITION && quota_of(operation) != NULL)
		count_emptied(fold, quota_of(operation));
	if (operation_type(operation)->scope == SCOPE_STORE && policy_is_in_use())
		foreach (cell, policy_partitions(POLICY_QUOTA, 0))
			count_emptied(fold, policy_of_partition(lfirst(cell), (uint32) strlen(lfirst(cell))));
}

static Usage measure_partition(Fold *fold, const char *partition)
{
	const KeyRange all = {
		.partition = partition, .partition_length = (uint32) strlen(partition), .start = ""};
	Usage usage = {0};
	KvScan scan;

	fold_write_rows(fold);
	kv_scan_begin(&scan, &all, NULL);
	while (kv_scan_next(&scan))
	{
		usage.keys++;
		usage.bytes += (int64) scan.key_length + scan.value_length;
	}
	kv_scan_end(&scan);
	return usage;
}

void quotas_note_policy(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						const struct operation *operation)
{
	const char *partition;
	struct operation usage_row;

	if (!operation_type(operation)->stores || !is_own_key_with_prefix(operation, POLICY_QUOTA))
		return;
	partition = pnstrdup(operation->key, operation->key_length) + strlen(POLICY_QUOTA);
	usage_row = policy_operation(OPERATION_GET, policy_key(POLICY_USAGE, partition), NULL);
	if (!fold_load_row(fold, &usage_row)->exists)
		write_usage(fold, entry, header, usage_row.key, measure_partition(fold, partition));
}

/* ---------------------------------------------------------------- admission */

static bool has_quota(const struct operation *operation)
{
	return operation_is_of_keys(operation) && operation_type(operation)->writes &&
		   quota_of(operation) != NULL;
}

/* Only growth can exceed a limit, so a partition that is over its quota can still shrink. */
static bool exceeds(int64 used, int64 change, int64 limit)
{
	return limit != UNLIMITED && change > 0 && used + change > limit;
}

static bool exceeds_quota(const PartitionPolicy *policy, Usage usage)
{
	return exceeds(usage.keys, policy->change.keys, policy->limits.keys) ||
		   exceeds(usage.bytes, policy->change.bytes, policy->limits.bytes);
}

/* Whether the key was counted already, by name or with an earlier range. */
static bool is_planned(Fold *fold, const DryRun *plan, const struct operation *range, const KvScan *scan)
{
	const ApplyRow *row = fold_named_row(fold, range, scan->key, scan->key_length);

	for (int i = 0; list_nth(plan->ranges, i) != range; i++)
		if (operation_covers_key(list_nth(plan->ranges, i), range->partition, range->partition_length,
								 scan->key, scan->key_length))
			return true;
	return row != NULL && row->plan_number == plan->number;
}

/* Subtracts what the command's range deletes would free, but reads only as many keys as it takes to fit the quota. */
static void credit_ranges(Fold *fold, const DryRun *plan, PartitionPolicy *policy, Usage usage)
{
	ListCell *cell;

	foreach (cell, plan->ranges)
	{
		KeyRange range = key_range_of_operation(lfirst(cell));
		KvScan scan;

		if (quota_of(lfirst(cell)) != policy || !exceeds_quota(policy, usage))
			continue;
		fold_write_rows(fold);
		kv_scan_begin(&scan, &range, NULL);
		while (exceeds_quota(policy, usage) && kv_scan_next(&scan))
			if (!is_planned(fold, plan, lfirst(cell), &scan))
				add_resize(policy, (int64) scan.key_length + scan.value_length, 0);
		kv_scan_end(&scan);
	}
}

static QuotaExcess describe_excess(const PartitionPolicy *policy, Usage usage)
{
	QuotaExcess excess = {false, policy->limits.bytes, usage.bytes, policy->change.bytes, ""};

	if (exceeds(usage.keys, policy->change.keys, policy->limits.keys))
		excess = (QuotaExcess){true, policy->limits.keys, usage.keys, policy->change.keys, ""};
	memcpy(excess.partition, policy->name.bytes,
		   pg_mbcliplen(policy->name.bytes, (int) policy->name.length, sizeof(excess.partition) - 1));
	return excess;
}

ApplyOutcome quotas_admit(Fold *fold, struct command_reader command, bool succeeds, QuotaExcess *excess)
{
	DryRun plan = dry_run(fold, command, succeeds, has_quota);
	ListCell *cell;

	quotas_begin_counting();
	foreach (cell, plan.rows)
	{
		const ApplyRow *row = lfirst(cell);

		add_resize(policy_of_partition(row->partition, row->partition_length), size_of(row, fold_state(row)),
				   size_of(row, *row->planned));
	}
	foreach (cell, changed)
	{
		PartitionPolicy *policy = lfirst(cell);
		Usage usage;
		Usage promised;

		if (policy->change.keys <= 0 && policy->change.bytes <= 0)
			continue;
		usage = read_usage(fold, policy);
		promised = shards_reserved(policy->name.bytes, policy->name.length);
		promised = (Usage){usage.keys + promised.keys, usage.bytes + promised.bytes};
		credit_ranges(fold, &plan, policy, promised);
		if (!exceeds_quota(policy, promised))
			continue;
		*excess = describe_excess(policy, usage);
		return exceeds_quota(policy, usage) ? APPLY_OVER_QUOTA : APPLY_GUARDED;
	}
	return APPLY_DONE;
}
