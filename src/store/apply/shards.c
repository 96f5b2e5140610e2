/*
 * shards.c - guards commands against a shard's ranges and intents, and executes prepares, finishes and imports (section N).
 *
 * The ranges and intents are cached between batches, and updated by the operations that change their rows.  Each update gives the
 * cache a new generation, which only the batch's copy of the state has.  So after an abort, the cache is read again.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "store/apply/history.h"
#include "store/apply/quotas.h"
#include "store/apply/shards.h"
#include "base/bytes.h"
#include "libs/command/condition.h"
#include "store/shards/state/state.h"
#include "store/shared/injection.h"
#include "store/shared/watch.h"
#include "store/shared/workers.h"

#define IMPORT_HEADROOM 3
#include "store/shared/clock.h"
#include "store/shared/settings.h"

typedef struct CachedIntent
{
	MemoryContext memory;
	struct shard_text key;
	struct paxos_entry part;
	uint64 added_ms;
} CachedIntent;

static struct
{
	uint64 generation;
	bool is_in_use;
	bool has_new_layout; /* since it was last published */
	MemoryContext memory;
	MemoryContext own_memory;
	struct shard_self self;
	struct shard_map own;
	uint64 imported_at; /* the slot that last changed the offset, or 0 */
	/* The two arrays run in parallel. */
	CachedIntent *intents;
	struct shard_intent *held;
	uint32 n_intents;
	uint32 capacity;
} cache;

/* ---------------------------------------------------------------- the cache */

static void note_change(ApplyState *state)
{
	state->shards_generation = ++cache.generation;
}

static struct shard_text copy_of(struct shard_text text)
{
	return (struct shard_text){shard_text_copy(text), text.length};
}

static void set_self(const struct shard_text *value)
{
	MemoryContext caller = MemoryContextSwitchTo(cache.memory);

	cache.is_in_use = value != NULL;
	cache.self = shard_self_decode(value != NULL ? *value : shard_text_of(""));
	MemoryContextSwitchTo(caller);
}

static void set_own(struct shard_text value)
{
	MemoryContext caller = MemoryContextSwitchTo(cache.own_memory);

	MemoryContextReset(cache.own_memory);
	cache.own = shard_own_decode(copy_of(value));
	MemoryContextSwitchTo(caller);
}

static void add_intent(struct shard_text key, struct shard_text part)
{
	MemoryContext memory = AllocSetContextCreate(cache.memory, "paxoskv intent", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	CachedIntent intent = {
		memory, copy_of(key), {(const uint8 *) shard_text_copy(part), part.length}, clock_ms()};

	if (cache.n_intents == cache.capacity)
	{
		cache.capacity *= 2;
		cache.intents = repalloc(cache.intents, cache.capacity * sizeof(*cache.intents));
		cache.held = repalloc(cache.held, cache.capacity * sizeof(*cache.held));
	}
	cache.held[cache.n_intents] = shard_intent_of(&intent.part);
	cache.intents[cache.n_intents++] = intent;
	MemoryContextSwitchTo(caller);
	(void) pg_atomic_fetch_or_u64(&paxos_shared->shards.intents, 1);
}

static void remove_intent(uint32 index, bool is_aborted)
{
	MemoryContext memory = cache.intents[index].memory;
	struct shard_intent held = cache.held[index];

	cache.n_intents--;
	cache.intents[index] = cache.intents[cache.n_intents];
	cache.held[index] = cache.held[cache.n_intents];
	shard_note_finished(&(struct shard_holdings){.intents = cache.held, .n_intents = cache.n_intents}, &held,
						is_aborted);
	MemoryContextDelete(memory);
}

static void read_intents(void)
{
	KeyRange range =
		key_range_of_prefix(MEMBERS_PARTITION, strlen(MEMBERS_PARTITION), SHARD_INTENT, strlen(SHARD_INTENT));
	KvScan scan;

	kv_scan_begin(&scan, &range, NULL);
	while (kv_scan_next(&scan))
	{
		struct paxos_entry part = shard_intent_decode(kv_scan_value(&scan), scan.value_length);

		add_intent((struct shard_text){scan.key, scan.key_length},
				   (struct shard_text){(const char *) part.bytes, part.length});
	}
	kv_scan_end(&scan);
}

static void empty_cache(void)
{
	cache.generation++;
	if (cache.memory == NULL)
		cache.memory = AllocSetContextCreate(TopMemoryContext, "paxoskv shard", ALLOCSET_SMALL_SIZES);
	MemoryContextReset(cache.memory);
	cache.own_memory = AllocSetContextCreate(cache.memory, "paxoskv ranges", ALLOCSET_SMALL_SIZES);
	cache.n_intents = 0;
	cache.capacity = 16;
	cache.intents = MemoryContextAlloc(cache.memory, cache.capacity * sizeof(*cache.intents));
	cache.held = MemoryContextAlloc(cache.memory, cache.capacity * sizeof(*cache.held));
}

void shards_load(ApplyState *state)
{
	ShardRow self;

	if (state->shards_generation != 0 && state->shards_generation == cache.generation)
		return;
	empty_cache();
	self = shard_row_read(SHARD_SELF, NULL);
	set_self(self.revision != 0 ? &self.value : NULL);
	set_own(shard_row_read(SHARD_OWN, NULL).value);
	read_intents();
	state->revision_offset = shard_offset_read(NULL);
	cache.imported_at = shard_row_read(SHARD_OFFSET, NULL).revision;
	state->shards_generation = cache.generation;
	cache.has_new_layout = true;
	/* H2: if the rows could not be read when apply began, the ring began without the offset. */
	if (am_apply_worker() && state->stored)
		watch_begin(apply_revision(state));
}

static void make_even(pg_atomic_uint64 *counter)
{
	if (pg_atomic_read_u64(counter) % 2 != 0)
		pg_atomic_fetch_add_u64(counter, 1);
}

void shards_publish(void)
{
	ShardBoard *board = &paxos_shared->shards;

	if (cache.n_intents == 0)
		make_even(&board->intents);
	if (!cache.has_new_layout)
		return;
	cache.has_new_layout = false;
	pg_atomic_write_u64(&board->session_tag, cache.is_in_use ? session_tag_of_shard(cache.self.name) : 0);
	(void) pg_atomic_exchange_u32(&board->use, cache.is_in_use ? SHARDS_PRESENT : SHARDS_ABSENT);
	make_even(&board->layout);
	if (!cache.is_in_use)
		return;
	injection_point("ranges_changed");
	watch_wake_all(); /* N12 */
	shmem_wake_proc((int) pg_atomic_read_u32(&board->worker) - 1);
	shmem_wake_consensus(); /* which starts that worker */
}

bool shards_are_in_use(void)
{
	return cache.is_in_use;
}

bool shards_note_row(ApplyState *state, const struct operation *operation)
{
	struct shard_text key = {operation->key, operation->key_length};
	struct shard_text value = {operation->value_length > 0 ? operation->value : "", operation->value_length};

	if (!is_own_key_with_prefix(operation, SHARD_PREFIX))
		return false;
	if (operation->kind != OPERATION_PUT && operation->kind != OPERATION_DELETE)
		return true;
	if (shard_text_compare(key, shard_text_of(SHARD_SELF)) == 0)
	{
		note_change(state);
		(void) pg_atomic_exchange_u32(&paxos_shared->shards.use, SHARDS_UNKNOWN);
		set_self(operation->kind == OPERATION_PUT ? &value : NULL);
	}
	else if (shard_text_compare(key, shard_text_of(SHARD_OWN)) == 0)
	{
		note_change(state);
		set_own(value);
	}
	else if (shard_text_compare(key, shard_text_of(SHARD_DIRECTORY)) != 0)
		return true;
	(void) pg_atomic_fetch_or_u64(&paxos_shared->shards.layout, 1);
	cache.has_new_layout = true;
	return true;
}

/* ---------------------------------------------------------------- the guard */

/*
 * A row that is first read in the middle of a batch is read with the batch's snapshot, which does not show the batch's own range
 * deletes.  The keys of an earlier batch's intent are safe from those.
 */
void shards_name_rows(Fold *fold, const struct operation *prepare)
{
	struct command_reader part;
	struct operation operation;

	for (bool is_open = shard_open_part(&part, prepare);
		 is_open && command_next(&part, &operation) == DECODE_OK;)
		(void) fold_find_row(fold, &operation);
}

static bool has_leased_key(Fold *fold, const struct operation *release)
{
	struct shard_span span = shard_span_of_operation(release);

	fold_write_rows(fold);
	return shard_has_leased_key(&span, NULL);
}

static enum shard_verdict check_rows(Fold *fold, struct command_reader command)
{
	struct operation operation;

	while (command_next(&command, &operation) == DECODE_OK)
	{
		const ApplyRow *row;

		if (operation.kind == OPERATION_RELEASE && has_leased_key(fold, &operation))
			return SHARD_LEASED;
		/* The move waits for the policy, because the history would otherwise have a gap. */
		if (history_is_floor(&operation) && !fold_find_row(fold, &operation)->exists)
			return SHARD_REQUIRED;
		if (operation.kind != OPERATION_REQUIRE && operation.kind != OPERATION_PREPARE)
			continue;
		row = fold_find_row(fold, &operation);
		if (operation.kind == OPERATION_PREPARE
				? row->exists
				: !condition_holds(&operation,
								   &(struct key_state){.exists = row->exists, .revision = row->revision}))
			return SHARD_REQUIRED;
	}
	return SHARD_DONE;
}

static struct operation smallest_key(struct command_reader command)
{
	struct operation smallest = {0};
	struct operation operation;

	while (command_next(&command, &operation) == DECODE_OK)
		shard_note_smallest(&smallest, &operation);
	return smallest;
}

/* O3: the ID may have been used, and have expired, in another shard while the command's range was away. */
static bool was_stamped_before_takeover(struct command_reader command)
{
	struct operation smallest = smallest_key(command);
	struct shard_span span = shard_span_of_operation(&smallest);

	return smallest.kind != 0 && command.header.stamp < shard_map_find(&cache.own, &span).since;
}

/* N4: readers need not yield to such a command.  This uses the local clock, so no verdict may depend on it. */
static bool waits_for_lasting_intent(struct shard_holdings shard, struct command_reader command)
{
	shard.n_intents = 1;
	for (uint32 i = 0; i < cache.n_intents; i++)
	{
		shard.intents = &cache.held[i];
		if (clock_ms() >= cache.intents[i].added_ms + (uint64) paxoskv_election_timeout &&
			shard_guard_command(&shard, command) == SHARD_BUSY)
			return true;
	}
	return false;
}

enum shard_verdict shards_guard(Fold *fold, struct command_reader command)
{
	enum shard_verdict verdict = SHARD_DONE;

	if (cache.is_in_use)
	{
		const char *cluster_id = shard_cluster_id_text(&fold->state->config.cluster_id);
		struct shard_holdings shard = {cache.self.name, strcmp(cluster_id, cache.self.cluster_id) == 0,
									   cache.own, cache.held, cache.n_intents};

		verdict = shard_guard_command(&shard, command);
		if (verdict != SHARD_BUSY || !waits_for_lasting_intent(shard, command))
			shard_note_waiting_writes(&shard, command, verdict);
		if (verdict == SHARD_DONE && command.request_id_length > 0 && was_stamped_before_takeover(command))
			verdict = SHARD_BUSY;
	}
	if (verdict == SHARD_DONE && (command.header.features & ENTRY_FEATURE_SHARDS) != 0)
		verdict = check_rows(fold, command);
	return verdict;
}

bool shards_unwrap_prepare(struct command_reader *command)
{
	struct command_reader outer = *command;
	struct operation operation;

	while ((outer.header.features & ENTRY_FEATURE_SHARDS) != 0 &&
		   command_next(&outer, &operation) == DECODE_OK)
		if (shard_open_part(command, &operation))
		{
			command->header.stamp = outer.header.stamp;
			return true;
		}
	return false;
}

Usage shards_reserved(const char *partition, uint32 length)
{
	int64_t keys = 0;
	int64_t bytes = 0;

	for (uint32 i = 0; i < cache.n_intents; i++)
		shard_intent_add_reserved(&cache.held[i], (struct shard_text){partition, length}, &keys, &bytes);
	return (Usage){keys, bytes};
}

/* ---------------------------------------------------------------- transactions */

static void prepare(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
					const struct operation *operation)
{
	struct shard_text key = {operation->key, operation->key_length};
	struct operation put = shard_row_put(shard_text_copy(key), shard_intent_encode(operation));

	note_change(fold->state);
	add_intent(key, (struct shard_text){operation->value, operation->value_length});
	(void) fold_key(fold, entry, header, &put);
}

/* The batch's rows point into the part, so it is copied out of the cache. */
static void run_branch(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
					   struct paxos_entry part, bool succeeds)
{
	struct command_reader reader;
	struct operation operation;

	part.bytes = memcpy(shard_alloc(part.length), part.bytes, part.length);
	for (bool is_open = command_open(&reader, &part) == DECODE_OK;
		 is_open && command_next(&reader, &operation) == DECODE_OK;)
	{
		struct entry_header authored = *header;
		CountedWrite write;

		authored.role_tag = reader.header.role_tag;
		if (!operation_type(&operation)->writes || !operation_is_done(&operation, succeeds))
			continue;
		(void) fold_load_row(fold, &operation);
		write = quotas_before_write(fold, &operation);
		(void) fold_key(fold, entry, &authored, &operation);
		quotas_after_write(&write);
	}
}

/* N8 */
static void finish(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
				   const struct operation *operation)
{
	struct shard_text key = {operation->key, operation->key_length};
	struct operation delete = shard_row_operation(OPERATION_DELETE, shard_text_copy(key));

	for (uint32 i = 0; i < cache.n_intents; i++)
	{
		if (shard_text_compare(cache.intents[i].key, key) != 0)
			continue;
		note_change(fold->state);
		if (operation->operand[0] != SHARD_ABORTED)
			run_branch(fold, entry, header, cache.intents[i].part, operation->operand[0] == BRANCH_THEN);
		(void) fold_key(fold, entry, header, &delete);
		remove_intent(i, operation->operand[0] == SHARD_ABORTED);
		return;
	}
}

/* ---------------------------------------------------------------- revisions and request IDs */

static void set_offset(Fold *fold, const ApplyEntry *entry, const struct entry_header *header, uint64 offset)
{
	struct operation put = shard_row_put(SHARD_OFFSET, shard_text_of(psprintf(UINT64_FORMAT, offset)));

	note_change(fold->state);
	fold->state->revision_offset = offset;
	cache.imported_at = entry->slot;
	(void) fold_load_row(fold, &put);
	(void) fold_key(fold, entry, header, &put);
}

/* N12, N13 */
static void raise_revision(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						   const struct operation *operation)
{
	uint64 least = get_u64((const uint8 *) operation->operand);

	if (least > entry->slot + fold->state->revision_offset)
		set_offset(fold, entry, header, least - entry->slot);
	if (operation->operand[8] != 0)
		fold->state->newest_dropped = Max(fold->state->newest_dropped, 1);
}

static void store_request(ApplyState *state, const struct remembered *remembered)
{
	uint8 *bytes = palloc(remembered_size(remembered));

	remembered_encode(bytes, remembered);
	request_history_add(state, &(struct remembered){.request_id = remembered->request_id,
													.request_id_length = remembered->request_id_length,
													.kind = REMEMBERED_ENCODED,
													.slot = remembered->slot,
													.digest = remembered->digest,
													.succeeded = remembered->succeeded,
													.details = (const char *) bytes,
													.details_length = (uint32) remembered_size(remembered)});
}

/* After an import, this shard's own IDs are the oldest, however recent they are.  So the limit is higher for a while. */
int64 shards_ids_kept(const ApplyState *state, uint64 slot)
{
	int64 limit = state->config.request_ids_kept;

	if (!cache.is_in_use)
		return limit;
	if (cache.imported_at != 0 && slot < cache.imported_at + (uint64) limit)
		limit *= IMPORT_HEADROOM;
	return Max(limit, state->request_count - IDS_DROPPED_AT_ONCE);
}

void shards_remember(ApplyState *state, struct command_reader command, struct remembered remembered)
{
	struct operation smallest = smallest_key(command);

	/* Tables and members belong to this shard, so the IDs of their commands get a key that never moves. */
	if (smallest.kind == 0)
		smallest = shard_row_operation(OPERATION_GET, SHARD_SELF);
	remembered.partition = smallest.partition;
	remembered.partition_length = smallest.partition_length;
	remembered.key = smallest.key;
	remembered.key_length = smallest.key_length;
	store_request(state, &remembered);
}

/* The table orders IDs by a unique revision, so each imported one uses up a revision. */
static void import_request(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						   const struct operation *operation)
{
	struct remembered imported = {.request_id = operation->key, .request_id_length = operation->key_length};
	struct remembered known;

	if (!remembered_decode(operation->value, operation->value_length, &imported))
		return;
	if (request_history_find(operation->key, operation->key_length, &known, CurrentMemoryContext))
	{
		if (known.kind == REMEMBERED_COMMAND || imported.kind != REMEMBERED_COMMAND)
			return;
		request_history_forget(fold->state, operation->key, operation->key_length);
	}
	set_offset(fold, entry, header, fold->state->revision_offset + 1);
	imported.slot = entry->slot + fold->state->revision_offset;
	store_request(fold->state, &imported);
}

/* K13: a history has one floor in each shard.  If this one already has some of its keys, the higher floor holds for all of them. */
static bool keeps_own_floor(Fold *fold, const struct operation *import)
{
	KeptHistory imported;
	struct shard_span span;
	Value own;

	if (!history_is_floor(import))
		return false;
	imported = history_of_floor(import->key, import->key_length, import->value, import->value_length);
	span = shard_span_of_range(&imported.keys);
	own = fold_fetch_value(fold, fold_find_row(fold, import));
	return shard_map_owns_any(&cache.own, cache.self.name, &span) &&
		   history_of_floor(import->key, import->key_length, own.bytes, own.length).floor > imported.floor;
}

int64 shards_execute(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
					 const struct operation *operation)
{
	Usage purged = {0};
	CountedWrite write;

	switch (operation->kind)
	{
		case OPERATION_PREPARE:
			prepare(fold, entry, header, operation);
			break;
		case OPERATION_FINISH:
			finish(fold, entry, header, operation);
			break;
		case OPERATION_IMPORT:
			write = quotas_before_write(fold, operation);
			if (!keeps_own_floor(fold, operation))
				fold_import(fold, entry, operation);
			quotas_after_write(&write);
			break;
		case OPERATION_PURGE:
			history_purge(fold, entry, operation);
			purged = fold_delete_range(fold, entry, operation);
			quotas_count_deleted(operation, purged);
			break;
		case OPERATION_REMEMBER:
			import_request(fold, entry, header, operation);
			break;
		case OPERATION_RAISE:
			raise_revision(fold, entry, header, operation);
			break;
		case OPERATION_ANSWER:
		case OPERATION_RELEASE:
			break;
		default:
			fold_raise_unknown(entry, operation);
	}
	return purged.keys;
}
