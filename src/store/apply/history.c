/*
 * history.c - records what a command replaces, for the prefixes that keep a history (K13).
 *
 * A history begins and ends only with a change of the policy, which ends its batch (V4).  So the cached prefixes are always current.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "store/apply/deleted_keys.h"
#include "store/apply/history.h"
#include "store/apply/policy.h"
#include "store/shared/backlog_board.h"

static List *histories_of(const struct operation *operation)
{
	if (!policy_is_in_use() || is_internal_partition(operation->partition, operation->partition_length))
		return NIL;
	return policy_of_partition(operation->partition, operation->partition_length)->histories;
}

/* ---------------------------------------------------------------- recording */

/* A key has one record for each revision, which its first change in the command writes. */
static void record(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
				   const KeptHistory *kept, KeyChange change)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv record", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	struct operation put;

	change.revision = fold_revision(fold, entry);
	change.role_tag = header->role_tag;
	change.changed_at_us = header->origin_time_us;
	put = history_put_of_change(kept->keys.partition, kept->keys.partition_length, &change);
	if (fold_add_row(fold, &put,
					 (struct key_state){.exists = true,
										.revision = change.revision,
										.create_revision = change.revision,
										.value = put.value,
										.value_length = put.value_length,
										.written_at_us = change.changed_at_us}))
	{
		fold->state->history_bytes += (int64) put.key_length + put.value_length;
		backlog_add(backlog_find(BACKLOG_HISTORY, &kept->keys), (int64) put.key_length + put.value_length,
					change.revision);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(memory);
}

/* K17: a trim begins with a put of its history's floor, which is followed by the deletes of records. */
static void count_trim(const struct operation *operation, const ApplyRow *row)
{
	static Backlog *trimmed = NULL;
	KeptHistory kept;

	if (operation->kind == OPERATION_DELETE)
		backlog_remove(trimmed, (int64) row->key_length + row->value_length);
	if (operation->kind != OPERATION_PUT || row->key_length <= strlen(HISTORY_FLOOR))
		return;
	kept = history_of_floor(row->key, row->key_length, operation->value, operation->value_length);
	trimmed = backlog_find(BACKLOG_HISTORY, &kept.keys);
}

void history_record_key(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						const struct operation *operation, const ApplyRow *row)
{
	KeyChange change = {.key = row->key,
						.key_length = row->key_length,
						.is_expiry = operation->kind == OPERATION_EXPIRE,
						.before = fold_state(row)};
	ListCell *cell;

	if (is_history_partition(row->partition, row->partition_length))
		count_trim(operation, row);
	foreach (cell, histories_of(operation))
	{
		const KeptHistory *kept = lfirst(cell);
		Value value;

		if (!key_range_contains(&kept->keys, row->partition, row->partition_length, row->key,
								row->key_length))
			continue;
		value = fold_fetch_value(fold, row);
		change.before.value = value.bytes;
		change.before.value_length = value.length;
		record(fold, entry, header, kept, change);
		fold_release_value(value);
	}
}

void history_record_range(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						  const struct operation *operation)
{
	bool is_all = operation_type(operation)->scope == SCOPE_STORE;
	ListCell *cell;

	foreach (cell, is_all ? history_kept(NULL, NULL, CurrentMemoryContext) : histories_of(operation))
	{
		const KeptHistory *kept = lfirst(cell);
		KeyRange keys = is_all ? kept->keys : key_range_of_operation(operation);
		KvScan scan;

		if (!history_narrow(kept, &keys))
			continue;
		fold_write_rows(fold);
		fold_open_table(fold);
		kv_scan_begin(&scan, &keys, NULL);
		for (int64 n = 0; kv_scan_next(&scan); deleted_note_progress(++n))
			record(
				fold, entry, header, kept,
				(KeyChange){.key = scan.key, .key_length = scan.key_length, .before = kv_scan_state(&scan)});
		kv_scan_end(&scan);
	}
}

/* ---------------------------------------------------------------- beginning and ending */

static void delete_rows(Fold *fold, const ApplyEntry *entry, KeyRange rows)
{
	struct operation delete = history_operation(OPERATION_DELETE_RANGE, "", "");

	delete.key = rows.start;
	delete.key_length = rows.start_length;
	delete.value = rows.end;
	delete.value_length = rows.end_length;
	if (fold_delete_range(fold, entry, &delete).keys > 0)
		backlog_forget_all();
}

void history_list_backlogs(void)
{
	List *histories = history_kept(NULL, NULL, CurrentMemoryContext);
	int n = Min(list_length(histories), BACKLOGS_MAX);

	for (int i = 0; i < n; i++)
		backlog_set_history(i, &((KeptHistory *) list_nth(histories, i))->keys,
							history_limits(list_nth(histories, i)).max_bytes);
	backlog_count_histories(n);
}

void history_purge(Fold *fold, const ApplyEntry *entry, const struct operation *purge)
{
	KeyRange keys = key_range_of_operation(purge);

	if (histories_of(purge) != NIL)
		delete_rows(fold, entry, history_records_range(&keys));
}

/* X7: a node of 0.5.0 can get the row as a copy from another shard, and would record nothing.  Any version key excludes such nodes. */
static bool do_all_nodes_record(void)
{
	return policy_partitions(VERSION_PREFIX, 1) != NIL;
}

/* If two calls have raced past the check for overlapping prefixes, the later one replaces the other's history. */
void history_note_policy(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						 const struct operation *operation)
{
	bool begins = operation_type(operation)->stores;
	KeptHistory named;
	struct operation put;
	ListCell *cell;

	if (!is_own_key_with_prefix(operation, POLICY_HISTORY))
		return;
	named = history_of_name(operation->key + strlen(POLICY_HISTORY),
							operation->key_length - strlen(POLICY_HISTORY));
	fold_write_rows(fold);
	foreach (cell, history_kept(named.keys.partition, NULL, CurrentMemoryContext))
	{
		const KeptHistory *kept = lfirst(cell);
		bool is_named = strcmp(kept->keys.start, named.keys.start) == 0;
		KeyRange common = named.keys;

		if (begins && is_named)
			return;
		if (begins ? !history_narrow(kept, &common) : !is_named)
			continue;
		delete_rows(fold, entry, history_floor_range(kept));
		delete_rows(fold, entry, history_records_range(&kept->keys));
	}
	if (!begins || !do_all_nodes_record())
		return;
	put =
		history_operation(OPERATION_PUT, history_name(HISTORY_FLOOR, named.keys.partition, named.keys.start),
						  psprintf(UINT64_FORMAT, fold_revision(fold, entry)));
	(void) fold_add_row(fold, &put,
						(struct key_state){.exists = true,
										   .revision = fold_revision(fold, entry),
										   .create_revision = fold_revision(fold, entry),
										   .value = put.value,
										   .value_length = put.value_length,
										   .written_at_us = header->origin_time_us});
}
