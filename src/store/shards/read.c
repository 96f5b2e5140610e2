/*
 * read.c - guards the reads of this shard (N2, N3), and forwards those of other shards' keys.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/pg_type_d.h"
#include "lib/qunique.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "store/client/privileges.h"
#include "store/shards/route.h"
#include "store/shared/arena.h"
#include "store/shared/clock.h"

#define PART_BYTES (128 * 1024)
/* The commands of a transaction have a few operations of their own. */
#define PART_KEYS_MAX 65000
#define OWN_OPERATIONS_BYTES 16384

static struct shard_span span_of_key(const ShardRead *read, int index)
{
	return shard_span_of_key(read->span.partition,
							 (struct shard_text){read->keys[index].data, read->keys[index].length});
}

/* Every cluster has its own members and prepared transactions. */
static bool has_owner(const ShardRead *read)
{
	return !is_members_partition(read->span.partition.data, read->span.partition.length) &&
		   !is_commits_partition(read->span.partition.data, read->span.partition.length);
}

/* ---------------------------------------------------------------- this shard */

static enum shard_verdict guard_read(const struct shard_holdings *shard, const ShardRead *read)
{
	enum shard_verdict verdict = read->keys == NULL ? shard_guard_read(shard, &read->span) : SHARD_DONE;

	for (int i = 0; read->keys != NULL && i < read->n_keys && verdict == SHARD_DONE; i++)
	{
		struct shard_span span = span_of_key(read, i);

		verdict = shard_guard_read(shard, &span);
	}
	return verdict;
}

bool shard_read_seems_local(const ShardRead *read)
{
	const ShardState *state;
	struct shard_holdings shard;

	if (shards_use() == SHARDS_ABSENT || !client_in_store_database() || !has_owner(read) ||
		(state = shard_state()) == NULL)
		return true;
	shard_await_posted();
	shard = shard_holdings_of(state);
	return guard_read(&shard, read) == SHARD_DONE;
}

/* Leaves the snapshot pushed only for SHARD_DONE.  shared/shard_board.h explains the counters. */
static enum shard_verdict try_snapshot(const ShardRead *read)
{
	ShardBoard *board = &paxos_shared->shards;
	uint64 layout = pg_atomic_read_u64(&board->layout);
	uint64 intents = pg_atomic_read_u64(&board->intents);
	struct shard_holdings shard;
	enum shard_verdict verdict;
	const ShardState *state;

	pg_read_barrier();
	PushActiveSnapshot(GetLatestSnapshot());
	pg_read_barrier();
	if (shards_use() == SHARDS_ABSENT || !has_owner(read) ||
		(state = shard_state_in(GetActiveSnapshot(), layout)) == NULL)
		return SHARD_DONE;
	shard = shard_holdings_of(state);
	if (read->level != READ_LOCAL && (intents % 2 != 0 || pg_atomic_read_u64(&board->intents) != intents))
		shard_intents_read(&shard, GetActiveSnapshot(), PG_UINT64_MAX);
	if ((verdict = guard_read(&shard, read)) != SHARD_DONE)
		PopActiveSnapshot();
	return verdict;
}

static const struct shard_member *this_shard(void)
{
	const ShardState *state = shard_state();

	return state != NULL ? shard_directory_member(state->directory, state->self.name) : NULL;
}

/* N3: pausing new prepares would only hold up other clients while the read waits for an intent that is older than itself. */
static bool waits_for_old_intent(const ShardRead *read, uint64 first_slot)
{
	struct shard_holdings shard = shard_holdings_of(shard_require_state());

	shard_intents_read(&shard, NULL, first_slot);
	return guard_read(&shard, read) == SHARD_BUSY;
}

/* A list of keys counts as the range from its first to its last. */
void shard_wait_for_read(const ShardRead *read)
{
	KeyRange keys = shard_key_range(&read->span);

	for (int i = 0; i < read->n_keys; i++)
	{
		KeyRange one =
			key_range_of_key(keys.partition, keys.partition_length, read->keys[i].data, read->keys[i].length);

		if (i == 0 || compare_bytes(one.start, one.start_length, keys.start, keys.start_length) < 0)
			keys = (KeyRange){one.partition, one.partition_length, one.start, one.start_length,
							  keys.end,      keys.end_length};
		if (i == 0 || compare_bytes(one.end, one.end_length, keys.end, keys.end_length) > 0)
			keys = (KeyRange){one.partition, one.partition_length, keys.start, keys.start_length,
							  one.end,       one.end_length};
	}
	client_wait_for_range(read->level, &keys);
}

bool shard_push_snapshot(const ShardRead *read)
{
	enum shard_verdict verdict = try_snapshot(read);
	ShardRetry retry;
	uint64 first_slot;

	if (verdict != SHARD_BUSY)
		return verdict == SHARD_DONE;
	retry = shard_retry_begin(REFUSED_READ);
	first_slot = pg_atomic_read_u64(&paxos_shared->chosen_slot);
	do
	{
		if (shard_retry_may_pause(&retry) && !waits_for_old_intent(read, first_slot))
			shard_retry_pause(&retry, this_shard());
		/* A follower would otherwise gather more entries before it applies the finish. */
		shmem_await_slot(pg_atomic_read_u64(&paxos_shared->chosen_slot));
		shard_retry_wait(&retry, SHARD_BUSY);
	} while ((verdict = try_snapshot(read)) == SHARD_BUSY);
	shard_retry_end(&retry);
	return verdict == SHARD_DONE;
}

/* ---------------------------------------------------------------- serving */

static ShardKeyValue row_of_columns(const Datum *columns, struct shard_text key, struct shard_text value)
{
	return (ShardKeyValue){key,
						   value,
						   DatumGetUInt64(columns[KV_REVISION - 1]),
						   DatumGetUInt64(columns[KV_CREATE_REVISION - 1]),
						   DatumGetTimestampTz(columns[KV_WRITTEN_AT - 1]),
						   kv_expiry_of(columns[KV_HASH - 1])};
}

ShardKeyValue shard_row_of_scan(KvScan *scan)
{
	return row_of_columns(scan->columns, (struct shard_text){scan->key, scan->key_length},
						  (struct shard_text){kv_scan_value(scan), scan->value_length});
}

bool shard_look_up(Lookup *lookup, struct shard_text partition, struct shard_text key, ShardKeyValue *row)
{
	LookupKey wanted = {.partition = partition.data,
						.partition_length = partition.length,
						.key = key.data,
						.key_length = key.length};
	const text *value;

	CHECK_FOR_INTERRUPTS();
	if (!lookup_row(lookup, &wanted))
		return false;
	slot_getallattrs(lookup->found);
	value = lookup->found->tts_isnull[KV_VALUE - 1]
				? NULL
				: DatumGetTextPCopy(lookup->found->tts_values[KV_VALUE - 1]);
	*row = row_of_columns(lookup->found->tts_values, key,
						  value != NULL ? (struct shard_text){VARDATA(value), VARSIZE(value) - VARHDRSZ}
										: shard_text_of(""));
	return true;
}

static void send_row(ShardReply *reply, struct shard_writer *part, const ShardKeyValue *row)
{
	shard_write_text(part, row->key);
	shard_write_text(part, row->value);
	shard_write_number(part, row->revision);
	shard_write_number(part, row->create_revision);
	shard_write_number(part, (uint64) row->written_at);
	if (part->length >= PART_BYTES)
		shard_reply_part(reply, part);
}

static void send_range(const ShardRead *read, ShardReply *reply, struct shard_writer *part)
{
	KeyRange range = shard_key_range(&read->span);
	KvScan scan;

	privileges_check_range(&range);
	kv_scan_begin_listed(&scan, &range, read->filter, GetActiveSnapshot());
	scan.direction = read->is_backward ? BackwardScanDirection : ForwardScanDirection;
	for (uint64 n = 0; n < read->max_rows && kv_scan_next(&scan); n++)
	{
		ShardKeyValue row = shard_row_of_scan(&scan);

		send_row(reply, part, &row);
	}
	kv_scan_end(&scan);
}

static void send_keys(const ShardRead *read, Relation table, ShardReply *reply, struct shard_writer *part)
{
	Lookup lookup = lookup_begin(table);
	ShardKeyValue row;

	for (int i = 0; i < read->n_keys; i++)
		privileges_check_read((TextArgument){read->span.partition.data, read->span.partition.length},
							  read->keys[i]);
	for (int i = 0; i < read->n_keys; i++)
		if (shard_look_up(&lookup, read->span.partition, span_of_key(read, i).start, &row))
		{
			send_row(reply, part, &row);
			if (row.value.length > 0)
				pfree(unconstify(char *, row.value.data - VARHDRSZ));
		}
	lookup_end(&lookup);
}

static void decode_hints(struct shard_reader *arguments, ShardRead *read)
{
	ArrayBuildState *filter;

	read->is_backward = shard_read_number(arguments) != 0;
	read->max_rows = shard_read_number(arguments);
	if (shard_read_number(arguments) == 0)
		return;
	filter = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	while (shard_reader_has_more(arguments))
		accumArrayResult(filter, CStringGetTextDatum(shard_read_string(arguments)), false, TEXTOID,
						 CurrentMemoryContext);
	read->filter = DatumGetArrayTypeP(makeArrayResult(filter, CurrentMemoryContext));
}

static ShardRead decode_read(struct shard_reader *arguments)
{
	ShardRead read = {.span = shard_span_read(arguments)};
	TextArgument *keys;

	read.level = (ReadLevel) shard_read_small(arguments, READ_LOCAL);
	read.max_rows = shard_read_number(arguments);
	read.n_keys = (int) shard_read_small(arguments, arguments->rest.length);
	keys = read.n_keys > 0 ? shard_alloc(read.n_keys * sizeof(*keys)) : NULL;
	for (int i = 0; i < read.n_keys; i++)
	{
		struct shard_text key = shard_read_text(arguments);

		keys[i] = (TextArgument){key.data, key.length};
	}
	read.keys = keys;
	if (shard_reader_has_more(arguments))
		decode_hints(arguments, &read);
	shard_check_message(arguments);
	return read;
}

void shard_serve_read(struct shard_reader *arguments, ShardReply *reply)
{
	ShardRead read = decode_read(arguments);
	struct shard_writer part = {0};
	Relation table;
	bool is_here;

	if (read.n_keys == 1)
		client_wait_for_key(read.level, (TextArgument){read.span.partition.data, read.span.partition.length},
							read.keys[0], NULL);
	else
		shard_wait_for_read(&read);
	table = store_open_table("kv");
	if ((is_here = shard_push_snapshot(&read)))
	{
		if (read.keys != NULL)
			send_keys(&read, table, reply, &part);
		else
			send_range(&read, reply, &part);
		shard_reply_part(reply, &part);
		PopActiveSnapshot();
	}
	table_close(table, AccessShareLock);
	shard_reply_verdict(reply, is_here ? SHARD_DONE : SHARD_NOT_HERE);
}

/* ---------------------------------------------------------------- forwarding */

typedef struct Reading
{
	ShardRead read; /* what is left of it */
	ShardRowReceiver receiver;
	void *argument;
	bool is_done;
} Reading;

static void receive_part(struct shard_text part, void *argument)
{
	struct shard_reader reader = shard_reader_of(part);
	Reading *reading = argument;

	while (shard_reader_has_more(&reader))
	{
		ShardKeyValue row;

		row.key = shard_read_text(&reader);
		row.value = shard_read_text(&reader);
		row.revision = shard_read_number(&reader);
		row.create_revision = shard_read_number(&reader);
		row.written_at = (TimestampTz) shard_read_number(&reader);
		shard_check_message(&reader);
		reading->receiver(&row, reading->argument);
		reading->read.max_rows -= reading->read.max_rows > 0;
	}
}

/* These fields only save work.  Version 0.7.0 ignores them, and sends the whole span in ascending order. */
static void encode_hints(struct shard_writer *arguments, const ShardRead *read)
{
	ArrayIterator keys;
	bool is_null;
	Datum key;

	shard_write_number(arguments, read->is_backward);
	shard_write_number(arguments, read->max_rows);
	shard_write_number(arguments, read->filter != NULL);
	if (read->filter == NULL)
		return;
	keys = array_create_iterator(read->filter, 0, NULL);
	while (array_iterate(keys, &key, &is_null))
		if (!is_null)
			shard_write_string(arguments, TextDatumGetCString(key));
	array_free_iterator(keys);
}

static enum shard_verdict read_from(const struct shard_member *shard, Reading *reading,
									const struct shard_span *span, uint64 deadline)
{
	ShardCall call = {.shard = shard,
					  .method = METHOD_READ,
					  .deadline = deadline,
					  .on_part = receive_part,
					  .argument = reading};
	const ShardRead *read = &reading->read;
	struct shard_map own;

	shard_span_write(&call.arguments, span);
	shard_write_number(&call.arguments, read->level);
	shard_write_number(&call.arguments, read->is_backward ? PG_UINT64_MAX : read->max_rows);
	shard_write_number(&call.arguments, (uint64) read->n_keys);
	for (int i = 0; i < read->n_keys; i++)
		shard_write_text(&call.arguments, span_of_key(read, i).start);
	if (read->is_backward || read->filter != NULL)
		encode_hints(&call.arguments, read);
	if (shard_read_verdict(shard_call(&call)) == SHARD_DONE)
	{
		if (call.address != NULL)
			shards_count(COUNT_FORWARDED);
		return SHARD_DONE;
	}
	own = shard_map_read(&call.reply);
	if (read->keys == NULL)
		shard_learn(shard->name, &own, span);
	for (int i = 0; i < read->n_keys; i++)
	{
		struct shard_span key = span_of_key(read, i);

		shard_learn(shard->name, &own, &key);
	}
	return SHARD_NOT_HERE;
}

/* Reads the leading keys that lie in one shard, or the trailing ones if the read is backward. */
static enum shard_verdict read_piece(ShardState *state, Reading *reading, const ShardRetry *retry)
{
	struct shard_span *rest = &reading->read.span;
	struct shard_range range = shard_map_find(&state->routes, rest);
	const char *owner = range.owner;
	struct shard_span piece = *rest;
	enum shard_verdict verdict;
	bool is_last = true;

	while (range.span.end.data != NULL && shard_span_contains(rest, rest->partition, range.span.end))
	{
		struct shard_span next = shard_span_of_key(rest->partition, range.span.end);

		if (strcmp((range = shard_map_find(&state->routes, &next)).owner, owner) == 0)
			continue;
		is_last = false;
		if (!reading->read.is_backward)
		{
			piece.end = next.start;
			break;
		}
		piece.start = next.start;
		owner = range.owner;
	}
	verdict = read_from(shard_directory_member(state->directory, owner), reading, &piece, retry->deadline);
	reading->is_done = verdict == SHARD_DONE && (is_last || reading->read.max_rows == 0);
	if (verdict != SHARD_DONE || is_last)
		return verdict;
	/* The new bound points into the routes, which last for the transaction. */
	if (reading->read.is_backward)
		rest->end = piece.start;
	else
		rest->start = piece.end;
	return verdict;
}

static void receive_details(Reading *reading, const ClientResult *result)
{
	struct operation_result detail;
	uint32 at = 0;

	for (int i = 0; i < reading->read.n_keys && client_next_detail(result, &at, &detail); i++)
		if (detail.count > 0)
			reading->receiver(&(ShardKeyValue){span_of_key(&reading->read, i).start,
											   {detail.row.value, detail.row.value_length},
											   detail.row.revision,
											   detail.row.create_revision,
											   detail.row.written_at_us - UNIX_EPOCH_US,
											   {0}},
							  reading->argument);
}

/* A shard's part must fit in one command, and a prepare names each key twice: to read it, and in its intent. */
static void check_part(const struct shard_part *part)
{
	size_t size = command_size(0, part->operations, part->n);
	size_t limit = (arena_bytes() - OWN_OPERATIONS_BYTES) / 2;

	if (part->n > PART_KEYS_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("too many keys in one read across shards"),
				 errdetail("Shard \"%s\" has %u of them, and the limit is %d.", part->shard, part->n,
						   PART_KEYS_MAX),
				 errhint("Read them in several calls.")));
	if (size == 0 || size > limit)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
						errmsg("the key names of a read across shards are too large"),
						errdetail("For the keys in shard \"%s\", the limit is %zu bytes, including overhead.",
								  part->shard, limit),
						errhint("Read them in several calls.")));
}

/* Keys of several shards are read by a transaction, so that they are of one moment. */
static enum shard_verdict read_keys(ShardState *state, Reading *reading, const ShardRetry *retry)
{
	uint32 n = (uint32) reading->read.n_keys;
	struct operation *gets = shard_alloc(n * sizeof(*gets));
	struct shard_split *split = palloc(sizeof(*split));
	struct shard_span span;
	ClientResult result;

	for (uint32 i = 0; i < n; i++)
	{
		span = span_of_key(&reading->read, (int) i);
		gets[i] = shard_span_operation(OPERATION_GET, &span);
	}
	if (is_leases_partition(span.partition.data, span.partition.length))
		return read_from(&state->directory->members[0], reading, &reading->read.span, retry->deadline);
	(void) shard_split_command(&state->routes, gets, n, split);
	if (split->n_parts == 1)
		return read_from(shard_directory_member(state->directory, split->parts[0].shard), reading,
						 &reading->read.span, retry->deadline);
	for (uint32 i = 0; i < split->n_parts; i++)
		check_part(&split->parts[i]);
	result = shard_commit_across(state, &(Command){gets, n, NULL, 0, gets, n}, split, retry->deadline, true);
	if (result.verdict == SHARD_DONE)
		receive_details(reading, &result);
	return (enum shard_verdict) result.verdict;
}

static int compare_keys(const void *left, const void *right)
{
	const TextArgument *a = left;
	const TextArgument *b = right;

	return compare_bytes(a->data, a->length, b->data, b->length);
}

static void sort_keys(ShardRead *read)
{
	TextArgument *keys =
		memcpy(shard_alloc(read->n_keys * sizeof(*keys)), read->keys, read->n_keys * sizeof(*keys));

	qsort(keys, read->n_keys, sizeof(*keys), compare_keys);
	read->n_keys = (int) qunique(keys, read->n_keys, sizeof(*keys), compare_keys);
	read->keys = keys;
}

void shard_read(const ShardRead *read, ShardRowReceiver receiver, void *argument)
{
	Reading reading = {*read, receiver, argument, false};

	if (read->keys != NULL)
		sort_keys(&reading.read);
	while (!reading.is_done)
	{
		ShardRetry retry = shard_retry_begin(REFUSED_READ);
		enum shard_verdict verdict;

		while ((verdict = (read->keys != NULL ? read_keys : read_piece)(shard_require_state(), &reading,
																		&retry)) != SHARD_DONE)
			shard_retry_wait(&retry, verdict);
		shard_retry_end(&retry);
		reading.is_done |= read->keys != NULL;
	}
}
