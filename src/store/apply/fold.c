/*
 * fold.c - the keys that a batch names, held in memory while its operations change them, and then written at once (T3).
 *
 * A clear or a range delete is a barrier: the changes so far are written first, and it then works on the table.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/memutils.h"

#include "store/apply/deleted_keys.h"
#include "store/apply/events.h"
#include "store/apply/fold.h"
#include "store/apply/history.h"
#include "store/apply/large_delete.h"
#include "store/apply/policy.h"
#include "base/bytes.h"
#include "store/catalog/kv_scan.h"
#include "libs/command/leases.h"
#include "libs/command/shards.h"
#include "store/legacy/table_engines.h"
#include "store/shared/backlog_board.h"
#include "store/shared/tid_cache.h"

/* The hash table's entry; the row itself does not move. */
typedef struct RowSlot
{
	ApplyRow *row;
	uint32 hash;
	char status;
} RowSlot;

static bool is_same_key(const ApplyRow *left, const ApplyRow *right)
{
	return left->partition_length == right->partition_length && left->key_length == right->key_length &&
		   memcmp(left->partition, right->partition, left->partition_length) == 0 &&
		   memcmp(left->key, right->key, left->key_length) == 0;
}

#define SH_PREFIX row_table
#define SH_ELEMENT_TYPE RowSlot
#define SH_KEY_TYPE ApplyRow *
#define SH_KEY row
#define SH_HASH_KEY(table, row) ((row)->key_hash)
#define SH_EQUAL(table, left, right) is_same_key(left, right)
#define SH_STORE_HASH
#define SH_GET_HASH(table, slot) ((slot)->hash)
#define SH_SCOPE static inline
#define SH_DECLARE
#define SH_DEFINE
#include "lib/simplehash.h"
#include "utils/snapmgr.h"

/* ---------------------------------------------------------------- the table of rows */

void fold_init(Fold *fold, ApplyState *state, int n_keys)
{
	fold->table = row_table_create(CurrentMemoryContext, 2 * (uint32) n_keys, NULL);
	fold->room = 256;
	fold->rows = palloc(fold->room * sizeof(ApplyRow *));
	fold->n_rows = 0;
	fold->store = NULL;
	fold->details_bytes = 0;
	fold->policy_changed = false;
	fold->state = state;
}

static ApplyRow probe_for(const struct operation *operation, const char *key, uint32 key_length)
{
	return (ApplyRow){.partition = operation->partition,
					  .partition_length = operation->partition_length,
					  .key = key,
					  .key_length = key_length,
					  .key_hash =
						  tid_cache_hash(operation->partition, operation->partition_length, key, key_length)};
}

ApplyRow *fold_named_row(Fold *fold, const struct operation *operation, const char *key, uint32 key_length)
{
	ApplyRow probe = probe_for(operation, key, key_length);
	RowSlot *slot = row_table_lookup(fold->table, &probe);

	return slot != NULL ? slot->row : NULL;
}

ApplyRow *fold_find_row(Fold *fold, const struct operation *operation)
{
	ApplyRow probe = probe_for(operation, operation->key, operation->key_length);
	RowSlot *slot;
	bool found;

	slot = row_table_insert(fold->table, &probe, &found);
	if (found)
		return slot->row;
	slot->row = palloc(sizeof(ApplyRow));
	*slot->row = probe;
	if (fold->n_rows == fold->room)
	{
		fold->room *= 2;
		fold->rows = repalloc_huge(fold->rows, fold->room * sizeof(ApplyRow *));
	}
	fold->rows[fold->n_rows++] = slot->row;
	return slot->row;
}

static StoreRows *open_store(Fold *fold)
{
	if (fold->store == NULL)
		fold->store = store_open_rows();
	return fold->store;
}

void fold_open_table(Fold *fold)
{
	(void) open_store(fold);
}

void fold_read_rows(Fold *fold)
{
	if (fold->n_rows > 0)
		store_read_rows(open_store(fold), fold->rows, fold->n_rows);
}

ApplyRow *fold_load_row(Fold *fold, const struct operation *operation)
{
	int n_rows = fold->n_rows;
	ApplyRow *row = fold_find_row(fold, operation);

	if (fold->n_rows > n_rows)
	{
		row->key = pnstrdup(operation->key, operation->key_length);
		store_read_rows(open_store(fold), &row, 1);
	}
	return row;
}

/* ---------------------------------------------------------------- writing */

static void hash_row(ApplyRow *row)
{
	uint8 expiry[EXPIRY_BYTES];
	struct hashed_row columns = {
		.partition = row->partition,
		.partition_length = row->partition_length,
		.key = row->key,
		.key_length = row->key_length,
		.value = row->value,
		.value_length = row->value_length,
		.value_kind = row->value_kind,
		.revision = row->revision,
		.create_revision = row->create_revision,
		.written_at_us = row->written_at_us,
		.expiry = (const char *) expiry,
		.expiry_length = expiry_encode(expiry, row->expiry),
	};

	row->hash = state_hash_row(&columns);
}

static void count_row(ApplyState *state, ApplyRow *row)
{
	if (row->counted)
	{
		state->hash = state_hash_subtract(state->hash, row->counted_hash);
		state->rows--;
	}
	if (row->exists)
	{
		hash_row(row);
		state->hash = state_hash_add(state->hash, row->hash);
		state->rows++;
	}
	row->counted = row->exists;
	row->counted_hash = row->hash;
	row->uncounted = false;
}

void fold_count_rows(Fold *fold)
{
	for (int i = 0; i < fold->n_rows; i++)
		if (fold->rows[i]->uncounted)
			count_row(fold->state, fold->rows[i]);
}

void fold_write_rows(Fold *fold)
{
	ApplyRow **changed = palloc((fold->n_rows + 1) * sizeof(ApplyRow *));
	int n = 0;

	fold_count_rows(fold);
	for (int i = 0; i < fold->n_rows; i++)
	{
		ApplyRow *row = fold->rows[i];

		if (row->dirty && (row->exists || row->stored))
			changed[n++] = row;
	}
	if (n > 0)
		store_write_rows(fold->store, changed, n);
	for (int i = 0; i < n; i++)
	{
		changed[i]->stored = changed[i]->exists;
		changed[i]->dirty = false;
	}
	pfree(changed);
}

void fold_end(Fold *fold)
{
	fold_write_rows(fold);
	if (fold->store != NULL)
		store_close_rows(fold->store);
}

/* ---------------------------------------------------------------- folding */

Value fold_fetch_prefix(Fold *fold, const ApplyRow *row, uint32 limit)
{
	Value value = {row->value, row->value_length, NULL};
	MemoryContext context;

	if (!row->exists || row->value != NULL || limit == 0)
		return value;
	value.memory = AllocSetContextCreate(CurrentMemoryContext, "paxoskv value", ALLOCSET_SMALL_SIZES);
	context = MemoryContextSwitchTo(value.memory);
	value.bytes = store_read_value(fold->store, row, limit, &value.length);
	MemoryContextSwitchTo(context);
	return value;
}

Value fold_fetch_value(Fold *fold, const ApplyRow *row)
{
	return fold_fetch_prefix(fold, row, PG_UINT32_MAX);
}

void fold_release_value(Value value)
{
	if (value.memory != NULL)
		MemoryContextDelete(value.memory);
}

/* What is declared of the nodes is no user's data. */
static bool is_watched(const ApplyRow *row)
{
	return events_are_wanted() && !is_members_partition(row->partition, row->partition_length) &&
		   !is_history_partition(row->partition, row->partition_length);
}

static void set_state(ApplyRow *row, const struct key_state *state)
{
	row->dirty = row->uncounted = true;
	row->exists = state->exists;
	row->value = state->value;
	row->value_length = state->value_length;
	row->value_kind = state->exists ? VALUE_TEXT : VALUE_NONE;
	row->revision = state->revision;
	row->create_revision = state->create_revision;
	row->written_at_us = state->written_at_us;
	/* K12: a command can set two TTLs, which count from the same revision. */
	if (row->expiry.ttl_ms != state->expiry.ttl_ms)
		row->stored_since = 0;
	row->expiry = state->expiry;
}

/* If the batch names the row, as a later trim of the history does, it has been read already, and has to change in memory. */
bool fold_add_row(Fold *fold, const struct operation *operation, struct key_state state)
{
	ApplyRow unnamed = probe_for(operation, operation->key, operation->key_length);
	ApplyRow *row = fold_named_row(fold, operation, operation->key, operation->key_length);

	if (row != NULL)
	{
		if (row->exists)
			return false;
		state.value = memcpy(MemoryContextAlloc(GetMemoryChunkContext(row), state.value_length), state.value,
							 state.value_length);
		set_state(row, &state);
		return true;
	}
	row = &unnamed;
	set_state(row, &state);
	if (store_has_row(row))
		return false;
	count_row(fold->state, row);
	store_write_rows(open_store(fold), &row, 1);
	return true;
}

enum operation_failure fold_evaluate(Fold *fold, const ApplyRow *row, const struct operation *operation,
									 struct write_context write, struct key_state *state,
									 struct operation_result *result)
{
	enum operation_failure failure;
	struct key_state loaded;
	Value value = {0};

	if (!operation_type(operation)->computes)
		return evaluate(operation, write, state, result);
	loaded = *state;
	if (state->exists && state->value == NULL)
	{
		value = fold_fetch_prefix(fold, row, COMPUTED_INPUT_BYTES);
		loaded.value = value.bytes;
		loaded.value_length = value.length;
	}
	write.buffer = palloc(COMPUTED_VALUE_BYTES);
	if ((failure = evaluate(operation, write, &loaded, result)) == FAILURE_NONE)
		*state = loaded;
	fold_release_value(value);
	return failure;
}

/* A watcher is told the value from before the command, and nothing if the key did not exist then. */
static void add_delete_event(Fold *fold, ApplyRow *row, uint64 revision)
{
	const struct VisibleRow *visible = &row->visible;
	const char *value = visible->value;
	MemoryContext memory;
	MemoryContext caller;

	if (!visible->exists)
	{
		events_take_back(row, revision);
		return;
	}
	memory = AllocSetContextCreate(CurrentMemoryContext, "paxoskv value", ALLOCSET_SMALL_SIZES);
	caller = MemoryContextSwitchTo(memory);
	if (value == NULL && visible->value_length > 0 && events_need_value(visible->value_length))
		value = store_read_old_value(fold->store, visible->place);
	MemoryContextSwitchTo(caller);
	events_add(WATCH_DELETE, row, revision, value != NULL ? value : "", visible->value_length);
	MemoryContextDelete(memory);
}

/* K17: counts an expiry, or a write that sets a TTL, before it changes the row. */
static void count_for_expiry(const struct operation *operation, const ApplyRow *row, uint64 revision,
							 bool deletes)
{
	KeyRange partition = {
		.partition = row->partition, .partition_length = row->partition_length, .start = ""};
	KeyRange all_partitions = {.partition = "", .start = ""};
	uint32 name_bytes = row->partition_length + row->key_length;
	uint64 since = operation->kind == OPERATION_EXPIRE ? get_u64((const uint8 *) operation->operand) : 0;

	if (operation->kind != OPERATION_EXPIRE)
	{
		int64 cost = cleanup_cost(name_bytes, operation->value_length);

		backlog_add(backlog_find(BACKLOG_EXPIRY, &partition), cost, revision);
		backlog_add(backlog_find(BACKLOG_EXPIRY, &all_partitions), cost, revision);
	}
	else if (since == EXPIRY_IS_BEHIND || since == EXPIRY_HAS_CAUGHT_UP)
		backlog_announce_expiry(&partition, since == EXPIRY_IS_BEHIND);
	else if (since == EXPIRY_ALL_ARE_BEHIND || since == EXPIRY_ALL_HAVE_CAUGHT_UP)
		backlog_announce_expiry(&all_partitions, since == EXPIRY_ALL_ARE_BEHIND);
	else if (deletes)
	{
		int64 cost = cleanup_cost(name_bytes, row->value_length);

		backlog_remove(backlog_find(BACKLOG_EXPIRY, &partition), cost);
		backlog_remove(backlog_find(BACKLOG_EXPIRY, &all_partitions), cost);
	}
}

static ApplyRow *load_no_ttl_row(Fold *fold)
{
	return fold_load_row(fold, &(struct operation){.partition = LEASES_PARTITION,
												   .partition_length = strlen(LEASES_PARTITION),
												   .key = LEASES_NO_TTL,
												   .key_length = strlen(LEASES_NO_TTL)});
}

/* K12: a key has got a TTL.  The row can exist only from cluster version 7 on, so older nodes need not know of this. */
static void delete_no_ttl_row(Fold *fold)
{
	ApplyRow *row = load_no_ttl_row(fold);

	if (row->exists)
		set_state(row, &(struct key_state){0});
}

/*
 * The dry run has refused any command that would fail here, and a coordinator commits no branch that would.  If a faulty shard
 * sends one anyway, every node skips that operation alike, since an error would stop them all.
 */
struct operation_result fold_key(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
								 const struct operation *operation)
{
	ApplyRow *row = fold_find_row(fold, operation);
	struct write_context write = {.revision = fold_revision(fold, entry),
								  .written_at_us = header->origin_time_us};
	struct key_state state = fold_state(row);
	struct operation_result result;
	enum operation_failure failure;

	if (write.revision != entry->slot &&
		row_counts_in_slots(row->partition, row->partition_length, row->key, row->key_length))
		write.revision = entry->slot;
	failure = fold_evaluate(fold, row, operation, write, &state, &result);
	if (failure == FAILURE_UNKNOWN_KIND)
		fold_raise_unknown(entry, operation);
	if (operation->ttl_ms != 0 || operation->kind == OPERATION_EXPIRE)
		count_for_expiry(operation, row, write.revision, result.count > 0);
	if (failure != FAILURE_NONE || !operation_type(operation)->writes ||
		(operation->kind == OPERATION_EXPIRE && result.count == 0))
		return result;
	if (state.expiry.ttl_ms != 0)
		delete_no_ttl_row(fold);
	if (policy_is_in_use() && (row->exists || state.exists))
		history_record_key(fold, entry, header, operation, row);
	if (row->event_slot != write.revision)
		row->visible =
			(struct VisibleRow){row->exists, row->place, row->value_length, row->value, row->create_revision};
	if (row->exists && !state.exists && is_watched(row))
		add_delete_event(fold, row, write.revision);
	set_state(row, &state);
	if (row->exists && is_watched(row))
		events_add(WATCH_PUT, row, row->revision, row->value, row->value_length);
	return result;
}

void fold_raise_unknown(const ApplyEntry *entry, const struct operation *operation)
{
	elog(ERROR, "entry of slot %llu has an operation of unknown kind %d", (unsigned long long) entry->slot,
		 operation->kind);
}

/* K12: the source has sent what is left of a TTL, which counts from here, because this shard's marks say nothing about the source's revisions. */
void fold_import(Fold *fold, const ApplyEntry *entry, const struct operation *operation)
{
	const uint8 *operand = (const uint8 *) operation->operand;
	struct key_expiry expiry =
		expiry_decode(operand + SHARD_IMPORT_BYTES, operation->operand_length - SHARD_IMPORT_BYTES);

	if (expiry.ttl_ms != 0)
	{
		expiry.since = fold_revision(fold, entry);
		delete_no_ttl_row(fold);
	}
	set_state(fold_find_row(fold, operation),
			  &(struct key_state){.exists = operation->value_kind != VALUE_NONE,
								  .revision = get_u64(operand),
								  .create_revision = get_u64(operand + 8),
								  .value = operation->value,
								  .value_length = operation->value_length,
								  .written_at_us = (int64) get_u64(operand + 16),
								  .expiry = expiry});
}

/* X7: this reads the table, with the rows of this batch, because shared memory can be ahead of the replicated state. */
static bool has_cluster_version(void)
{
	bool has_one;

	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	has_one = policy_partitions(VERSION_PREFIX, 1) != NIL;
	PopActiveSnapshot();
	return has_one;
}

/*
 * All of a store, but for its own partition: what is declared of the nodes is no user's data.  In the first epoch an older
 * version may be among them, which knows no such thing; not after a recovery, whose count must stay (T6), nor in the primary mode of 0.7.0,
 * nor with privileges, quotas or a cluster version.
 */
static StoreClear what_is_cleared(const ApplyState *state, const struct operation *operation)
{
	if (operation_type(operation)->scope == SCOPE_PARTITION)
		return CLEAR_PARTITION;
	if (state->config.epoch > 1 || policy_is_in_use() || recoveries_read() > 0 || engines_have_term() ||
		has_cluster_version())
		return CLEAR_ALL_BUT_MEMBERS;
	return CLEAR_ALL;
}

static bool is_cleared(StoreClear what, const struct operation *operation, const ApplyRow *row)
{
	if (what == CLEAR_ALL_BUT_MEMBERS)
		return !is_members_partition(row->partition, row->partition_length) &&
			   !is_history_partition(row->partition, row->partition_length);
	return what == CLEAR_ALL || (row->partition_length == operation->partition_length &&
								 memcmp(row->partition, operation->partition, row->partition_length) == 0);
}

int64 fold_clear(Fold *fold, const ApplyEntry *entry, const struct operation *operation)
{
	StoreClear what;
	struct state_hash sum;
	int64 removed;
	Usage prepared;

	if (large_delete_take(operation, fold->state, &prepared))
		return prepared.keys;
	large_delete_before_range(operation);
	fold_write_rows(fold);
	what = what_is_cleared(fold->state, operation);
	/* If a later TTL loaded this row, the batch's snapshot would still show it. */
	if (what != CLEAR_PARTITION)
		(void) load_no_ttl_row(fold);
	removed = store_clear(what, operation->partition, operation->partition_length, &sum);
	fold->state->hash = state_hash_subtract(fold->state->hash, sum);
	fold->state->rows -= removed;
	for (int i = 0; i < fold->n_rows; i++)
		if (is_cleared(what, operation, fold->rows[i]))
			fold->rows[i]->stored = fold->rows[i]->exists = fold->rows[i]->counted = false;
	fold->state->members_changed |= what == CLEAR_ALL;
	if (events_are_wanted())
		events_add_clear(what == CLEAR_PARTITION ? WATCH_CLEAR : WATCH_CLEAR_ALL, operation,
						 fold_revision(fold, entry));
	return removed;
}

/* Returns the row of the batch if there is one, because a key has only one event in each revision. */
static ApplyRow *row_to_delete(Fold *fold, const struct operation *range, const KvScan *scan,
							   ApplyRow *unnamed)
{
	ApplyRow *row = fold_named_row(fold, range, scan->key, scan->key_length);

	if (row != NULL)
		return row;
	*unnamed = probe_for(range, scan->key, scan->key_length);
	unnamed->create_revision = DatumGetUInt64(scan->columns[KV_CREATE_REVISION - 1]);
	return unnamed;
}

Usage fold_delete_range(Fold *fold, const ApplyEntry *entry, const struct operation *operation)
{
	KeyRange range = key_range_of_operation(operation);
	StoreRows *store = open_store(fold);
	bool is_purge = operation_is_of_shards(operation);
	Usage deleted = {0};
	KvScan scan;

	if (large_delete_take(operation, fold->state, &deleted))
		return deleted;
	large_delete_before_range(operation);
	fold_write_rows(fold);
	kv_scan_begin(&scan, &range, NULL);
	fold->purged_key = (Value){0};
	while (fold->purged_key.bytes == NULL && kv_scan_next(&scan))
	{
		ApplyRow unnamed;
		ApplyRow *row = row_to_delete(fold, operation, &scan, &unnamed);

		if (!is_purge && row->event_slot == fold_revision(fold, entry))
			add_delete_event(fold, row, row->event_slot);
		else if (!is_purge && is_watched(row))
		{
			/* The command may go on to create the key and delete it again. */
			row->visible =
				(struct VisibleRow){true, scan.place, scan.value_length, NULL, row->create_revision};
			events_add(WATCH_DELETE, row, fold_revision(fold, entry),
					   events_need_value(scan.value_length) ? kv_scan_value(&scan) : "", scan.value_length);
		}
		row->stored = row->exists = row->counted = false;
		fold->state->hash = state_hash_subtract(fold->state->hash, kv_hash_of(scan.columns[KV_HASH - 1]));
		deleted_note_progress(++deleted.keys);
		deleted.bytes += (int64) scan.key_length + scan.value_length;
		if (is_purge && deleted.keys == SHARD_PURGE_KEYS)
			fold->purged_key = (Value){pnstrdup(scan.key, scan.key_length), scan.key_length, NULL};
		store_delete_row(store, &scan.place);
	}
	kv_scan_end(&scan);
	CommandCounterIncrement();
	fold->state->rows -= deleted.keys;
	return deleted;
}
