/*
 * state.c - reads the shard's rows, and caches the ones that every call needs.
 */
#include "postgres.h"

#include "access/table.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "store/shards/state/state.h"

KeyRange shard_key_range(const struct shard_span *span)
{
	return (KeyRange){span->partition.data, span->partition.length, span->start.data,
					  span->start.length,   span->end.data,         span->end.length};
}

bool shard_has_leased_key(const struct shard_span *span, Snapshot snapshot)
{
	KeyRange attachments =
		key_range_of_prefix(LEASES_PARTITION, strlen(LEASES_PARTITION), "key/", strlen("key/"));
	bool found = false;
	KvScan scan;

	kv_scan_begin(&scan, &attachments, snapshot);
	while (!found && kv_scan_next(&scan))
	{
		struct shard_span row = {shard_text_of(LEASES_PARTITION),
								 {scan.key, scan.key_length},
								 {kv_scan_value(&scan), scan.value_length},
								 false};
		struct operation put = shard_span_operation(OPERATION_PUT, &row);
		struct operation attached;

		found = shard_attached_key(&put, &attached) &&
				shard_span_contains(span, (struct shard_text){attached.partition, attached.partition_length},
									(struct shard_text){attached.key, attached.key_length});
	}
	kv_scan_end(&scan);
	return found;
}

char *shard_cluster_id_text(const struct paxos_id *id)
{
	char *text = palloc0(2 * sizeof(id->bytes) + 1);

	hex_encode((const char *) id->bytes, sizeof(id->bytes), text);
	return text;
}

/* ---------------------------------------------------------------- rows */

Relation shard_begin_snapshot(void)
{
	Relation table = store_open_table("kv");

	PushActiveSnapshot(GetLatestSnapshot());
	return table;
}

void shard_end_snapshot(Relation table)
{
	PopActiveSnapshot();
	table_close(table, AccessShareLock);
}

static void begin_prefix(KvScan *scan, const char *prefix, Snapshot snapshot)
{
	KeyRange range =
		key_range_of_prefix(MEMBERS_PARTITION, strlen(MEMBERS_PARTITION), prefix, (uint32) strlen(prefix));

	kv_scan_begin(scan, &range, snapshot);
}

const char *shard_row_suffix(const ShardRow *row, const char *prefix)
{
	return strncmp(row->key, prefix, strlen(prefix)) == 0 ? row->key + strlen(prefix) : NULL;
}

List *shard_rows_read(const char *prefix, Snapshot snapshot)
{
	List *rows = NIL;
	KvScan scan;

	begin_prefix(&scan, prefix, snapshot);
	while (kv_scan_next(&scan))
	{
		ShardRow *row = palloc(sizeof(*row));
		struct shard_text value = {kv_scan_value(&scan), scan.value_length};
		const char *space = memchr(value.data, ' ', value.length);

		row->key = pnstrdup(scan.key, scan.key_length);
		if (shard_row_suffix(row, SHARD_INTENT) != NULL && space != NULL)
			value.length = (uint32) (space - value.data);
		row->value = (struct shard_text){shard_text_copy(value), value.length};
		row->revision = DatumGetUInt64(scan.columns[KV_REVISION - 1]);
		row->create_revision = DatumGetUInt64(scan.columns[KV_CREATE_REVISION - 1]);
		row->written_at = DatumGetTimestampTz(scan.columns[KV_WRITTEN_AT - 1]);
		rows = lappend(rows, row);
	}
	kv_scan_end(&scan);
	return rows;
}

ShardRow shard_rows_find(const List *rows, const char *key)
{
	ListCell *cell;

	foreach (cell, rows)
		if (strcmp(((ShardRow *) lfirst(cell))->key, key) == 0)
			return *(ShardRow *) lfirst(cell);
	return (ShardRow){.key = key, .value = shard_text_of("")};
}

ShardRow shard_row_read(const char *key, Snapshot snapshot)
{
	return shard_rows_find(shard_rows_read(key, snapshot), key);
}

struct shard_text shard_intent_encode(const struct operation *prepare)
{
	uint32 length = prepare->operand_length + 1 + 2 * prepare->value_length;
	char *value = shard_alloc(length);

	memcpy(value, prepare->operand, prepare->operand_length);
	value[prepare->operand_length] = ' ';
	hex_encode(prepare->value, prepare->value_length, value + prepare->operand_length + 1);
	return (struct shard_text){value, length};
}

struct paxos_entry shard_intent_decode(const char *value, uint32 length)
{
	const char *space = memchr(value, ' ', length);
	uint32 n_digits = space != NULL ? (uint32) (value + length - space - 1) : 0;
	char *bytes = shard_alloc(n_digits / 2 + 1);

	return (struct paxos_entry){(const uint8 *) bytes,
								n_digits > 0 ? (uint32) hex_decode(space + 1, n_digits, bytes) : 0};
}

void shard_intents_read(struct shard_holdings *shard, Snapshot snapshot, uint64 through_slot)
{
	struct shard_writer intents = {0};
	KvScan scan;

	begin_prefix(&scan, SHARD_INTENT, snapshot);
	while (kv_scan_next(&scan))
	{
		struct paxos_entry part = shard_intent_decode(kv_scan_value(&scan), scan.value_length);
		struct shard_intent intent = shard_intent_of(&part);

		if (DatumGetUInt64(scan.columns[KV_REVISION - 1]) <= through_slot)
			shard_write_bytes(&intents, &intent, sizeof(intent));
	}
	kv_scan_end(&scan);
	shard->intents = (const struct shard_intent *) intents.data;
	shard->n_intents = (uint32) (intents.length / sizeof(struct shard_intent));
}

uint64 shard_offset_read(Snapshot snapshot)
{
	return strtou64(shard_row_read(SHARD_OFFSET, snapshot).value.data, NULL, 10);
}

uint64 shard_applied_revision(void)
{
	return store_applied_slot() +
		   (shards_use() != SHARDS_ABSENT ? shard_offset_read(GetActiveSnapshot()) : 0);
}

/* ---------------------------------------------------------------- a backend's view */

static ShardState *cached = NULL;

static uint64 revision_of(const char *key, Snapshot snapshot)
{
	uint64 revision = 0;
	KvScan scan;

	begin_prefix(&scan, key, snapshot);
	if (kv_scan_next(&scan) && scan.key_length == strlen(key))
		revision = DatumGetUInt64(scan.columns[KV_REVISION - 1]);
	kv_scan_end(&scan);
	return revision;
}

/* The memory belongs to the transaction until all is read, so that an error leaks nothing. */
static ShardState *read_state(Snapshot snapshot)
{
	MemoryContext memory =
		AllocSetContextCreate(TopTransactionContext, "paxoskv shard", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	ShardState *state = palloc0(sizeof(*state));

	state->memory = memory;
	state->self = shard_self_decode(shard_row_read(SHARD_SELF, snapshot).value);
	state->own = shard_own_decode(shard_row_read(SHARD_OWN, snapshot).value);
	state->directory = shard_directory_decode(shard_row_read(SHARD_DIRECTORY, snapshot).value);
	MemoryContextSwitchTo(caller);
	if (state->directory == NULL)
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("could not decode the directory of shards"),
						errhint("It may have been written by a newer version of paxoskv.")));
	state->routes = state->directory->map;
	MemoryContextSetParent(memory, TopMemoryContext);
	return state;
}

/* If the board's counter cannot vouch for the cache, as on a standby, the revisions of the rows can. */
ShardState *shard_state_in(Snapshot snapshot, uint64 layout)
{
	uint64 revisions[lengthof(cached->revisions)];
	bool is_stable;

	pg_memory_barrier();
	is_stable = layout % 2 == 0 && pg_atomic_read_u64(&paxos_shared->shards.layout) == layout;
	if (is_stable && cached != NULL && cached->layout == layout)
		return cached;
	if ((revisions[0] = revision_of(SHARD_SELF, snapshot)) == 0)
		return NULL;
	revisions[1] = revision_of(SHARD_OWN, snapshot);
	revisions[2] = revision_of(SHARD_DIRECTORY, snapshot);
	if (cached == NULL || memcmp(cached->revisions, revisions, sizeof(revisions)) != 0)
	{
		ShardState *state = read_state(snapshot);

		/* Callers may still be using the old one. */
		if (cached != NULL)
			MemoryContextSetParent(cached->memory, TopTransactionContext);
		cached = state;
		memcpy(cached->revisions, revisions, sizeof(revisions));
	}
	cached->layout = is_stable ? layout : 0;
	return cached;
}

ShardState *shard_state(void)
{
	ShardState *state;
	Relation table;
	uint64 layout;

	if (shards_use() == SHARDS_ABSENT)
		return NULL;
	layout = pg_atomic_read_u64(&paxos_shared->shards.layout);
	if (cached != NULL && cached->layout == layout)
		return cached;
	table = shard_begin_snapshot();
	state = shard_state_in(GetActiveSnapshot(), layout);
	shard_end_snapshot(table);
	return state;
}

/* This runs for every call, so it takes the lock only if the ID seems to have changed. */
const char *shard_live_cluster_id(void)
{
	static struct paxos_id id;
	static char text[2 * sizeof(id.bytes) + 1];

	if (!paxos_id_equal(&id, &paxos_shared->status.cluster_id))
	{
		LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
		id = paxos_shared->status.cluster_id;
		LWLockRelease(paxos_shared->status_lock);
		hex_encode((const char *) id.bytes, sizeof(id.bytes), text);
	}
	return paxos_id_is_none(&id) ? "" : text;
}

/* A standby or a starting node has no ID, and can serve only local reads. */
bool shard_is_attached(const ShardState *state)
{
	const char *id = shard_live_cluster_id();

	return id[0] == '\0' || strcmp(id, state->self.cluster_id) == 0;
}

struct shard_holdings shard_holdings_of(const ShardState *state)
{
	return (struct shard_holdings){
		.name = state->self.name, .is_attached = shard_is_attached(state), .own = state->own};
}
