/*
 * export.c - the source's side of a step of a move: what the destination lacks, as of one snapshot (N9, N11, N13).
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "store/catalog/history_rows.h"
#include "store/client/request_history.h"
#include "store/leases/cluster_clock.h"
#include "store/shards/worker.h"
#include "store/shared/clock.h"
#include "store/shared/watch.h"

/* The destination applies nothing else while it imports a command, so that should take only milliseconds. */
#define COMMAND_BYTES (512 * 1024)
#define COMMAND_ROWS 3000
#define COMMAND_IDS 500
#define IDS_PER_STEP 5000

/* ---------------------------------------------------------------- calling */

static void collect_command(struct shard_text part, void *argument)
{
	struct shard_text *copy = palloc(sizeof(*copy));
	List **commands = argument;

	*copy = (struct shard_text){shard_text_copy(part), part.length};
	*commands = lappend(*commands, copy);
}

ShardExport shard_export(const struct shard_member *source, const struct shard_move *move)
{
	ShardExport export = {0};
	ShardCall call = {
		.shard = source, .method = METHOD_EXPORT, .on_part = collect_command, .argument = &export.commands};
	struct shard_reader *reply;

	shard_write_text(&call.arguments, shard_move_encode(move));
	reply = shard_call(&call);
	if ((export.verdict = shard_read_verdict(reply)) != SHARD_DONE)
		return export;
	export.source_state = (enum shard_move_state) shard_read_small(reply, MOVE_KEPT);
	export.page = shard_read_text(reply);
	export.move = shard_move_decode(shard_read_text(reply));
	export.n_changes = shard_read_number(reply);
	export.has_all_ids = shard_read_number(reply) != 0;
	export.have_ids_expired = shard_read_number(reply) != 0;
	reply->failed |= export.move.number != move->number;
	shard_check_message(reply);
	return export;
}

/* ---------------------------------------------------------------- commands */

typedef struct Export
{
	ShardReply *reply;
	struct shard_move move;
	uint64 revision; /* of the snapshot */
	uint64 n_changes;
	List *changed; /* the KeyRanges of the keys that send_changes() has found */
	Marks clock;   /* read when it is first needed */
	/* the command that is being filled */
	struct operation operations[COMMAND_ROWS];
	uint32 n;
	uint64 bytes;
} Export;

static struct shard_writer take_command(Export *export)
{
	struct shard_writer entry = {0};

	if (export->n == 0)
		return entry;
	entry.length = entry.capacity = command_size(0, export->operations, export->n);
	entry.data = shard_alloc(entry.length);
	command_encode((uint8 *) entry.data, 0, 0, 0, "", 0, export->operations, export->n);
	export->n = 0;
	export->bytes = 0;
	return entry;
}

static void send_command(Export *export)
{
	struct shard_writer entry = take_command(export);

	shard_reply_part(export->reply, &entry);
}

/* A large row gets a command of its own, which is then hardly larger than the one that wrote it. */
static bool has_room(const Export *export, uint64 bytes, uint32 max_operations)
{
	return export->n == 0 || (export->n < max_operations && export->bytes + bytes <= COMMAND_BYTES);
}

static void add_operation(Export *export, struct operation operation)
{
	export->operations[export->n++] = operation;
	export->bytes += (uint64) operation.partition_length + operation.key_length + operation.value_length;
}

/* K12: the destination counts from the import, so it gets only what is left of the TTL at most. */
static struct key_expiry remaining_expiry(Export *export, struct key_expiry expiry)
{
	const Marks *clock = &export->clock;

	if (expiry.ttl_ms == 0)
		return expiry;
	if (clock->marks == NULL)
		export->clock = cluster_clock_read();
	expiry.ttl_ms -=
		Min(lease_age_by_marks(clock->marks, clock->n, expiry.since, clock->time_ms), expiry.ttl_ms - 1);
	return expiry;
}

/* Without a value, the row is deleted. */
static void add_row(Export *export, struct shard_text partition, const ShardKeyValue *row)
{
	struct shard_span span = {partition, row->key, row->value, false};
	struct operation import = shard_span_operation(OPERATION_IMPORT, &span);
	uint8 *operand = palloc(SHARD_IMPORT_BYTES + EXPIRY_BYTES);

	put_u64(operand, row->revision);
	put_u64(operand + 8, row->create_revision);
	put_u64(operand + 16, (uint64) (row->written_at + UNIX_EPOCH_US));
	import.operand = (const char *) operand;
	import.operand_length = SHARD_IMPORT_BYTES + expiry_encode(operand + SHARD_IMPORT_BYTES,
															   remaining_expiry(export, row->expiry));
	add_operation(export, import);
}

/* ---------------------------------------------------------------- changed rows */

/* Collects the struct shard_held_keys of the copied rows that the ring names.  Returns false if it cannot tell them all. */
static bool read_ring(const Export *export, const struct shard_span *copied, struct shard_writer *keys)
{
	static WatchCursor cursor;
	char names[COMMAND_KEY_BYTES_MAX];
	uint64 end = pg_atomic_read_u64(&watch_ring()->end);
	WatchHead head;

	if (!watch_find(&cursor, export->move.through))
		return false;
	for (uint64 position = cursor.position; position < end; position += head.length)
	{
		struct shard_held_key named = {0};

		if (!watch_copy(position, &head, sizeof(head)) ||
			!watch_copy(position + sizeof(head), names,
						Min(head.partition_length + head.key_length, sizeof(names))))
			return false;
		if (head.revision > export->revision)
			break;
		named.partition = (struct shard_text){names, head.partition_length};
		named.key = (struct shard_text){names + head.partition_length, head.key_length};
		if (head.kind == WATCH_CLEAR_ALL ||
			(head.kind == WATCH_CLEAR && shard_text_compare(named.partition, copied->partition) == 0))
			return false;
		if (head.kind == WATCH_CLEAR || !shard_span_contains(copied, named.partition, named.key))
			continue;
		named = (struct shard_held_key){.partition = copied->partition,
										.key = {shard_text_copy(named.key), named.key.length}};
		shard_write_bytes(keys, &named, sizeof(named));
	}
	/* The ring may have been reset since its end was read. */
	return pg_atomic_read_u64(&watch_ring()->base) <= export->move.through;
}

static bool send_changes(Export *export, Relation table)
{
	struct shard_span copied = export->move.span;
	struct shard_writer named = {0};
	struct shard_held_key *keys;
	Lookup lookup;
	uint32 n;

	if (export->move.through == 0)
		return true;
	if (!export->move.is_complete)
		copied.end = export->move.next;
	(void) client_wait_for_revision(export->revision); /* H1: the ring has the snapshot's changes then */
	if (!read_ring(export, &copied, &named))
		return false;
	keys = (struct shard_held_key *) named.data;
	n = (uint32) (named.length / sizeof(*keys));
	shard_sort_keys(keys, n);
	lookup = lookup_begin(table);
	for (uint32 i = 0; i < n; i++)
	{
		ShardKeyValue row = {.key = keys[i].key};
		KeyRange *changed;

		if (i > 0 && shard_text_compare(keys[i - 1].key, row.key) == 0)
			continue;
		changed = palloc(sizeof(*changed));
		*changed =
			key_range_of_key(copied.partition.data, copied.partition.length, row.key.data, row.key.length);
		export->changed = lappend(export->changed, changed);
		(void) shard_look_up(&lookup, copied.partition, row.key, &row);
		if (!has_room(export, (uint64) row.key.length + row.value.length, COMMAND_ROWS))
			send_command(export);
		add_row(export, copied.partition, &row);
		export->n_changes++;
	}
	lookup_end(&lookup);
	return true;
}

/* ---------------------------------------------------------------- request IDs and the next page */

/* Returns whether none is left. */
static bool send_ids(Export *export, bool *have_expired)
{
	List *requests = client_requests_after(export->move.ids_through, IDS_PER_STEP, have_expired);
	ListCell *cell;

	foreach (cell, requests)
	{
		const struct remembered *id = lfirst(cell);
		struct operation remember = {.kind = OPERATION_REMEMBER,
									 .key = id->request_id,
									 .key_length = id->request_id_length,
									 .value_kind = VALUE_BYTES,
									 .value_length = (uint32) remembered_size(id)};
		uint8 *bytes;

		export->move.ids_through = id->slot;
		if (id->partition_length > 0 &&
			!shard_span_contains(&export->move.span, (struct shard_text){id->partition, id->partition_length},
								 (struct shard_text){id->key, id->key_length}))
			continue;
		remembered_encode(bytes = palloc(remember.value_length), id);
		remember.value = (const char *) bytes;
		if (!has_room(export, remember.value_length, COMMAND_IDS))
			send_command(export);
		add_operation(export, remember);
		export->n_changes++;
	}
	return list_length(requests) < IDS_PER_STEP;
}

static void add_page(Export *export)
{
	struct shard_span rest = export->move.span;
	KeyRange range;
	KvScan scan;

	rest.start = export->move.next;
	range = shard_key_range(&rest);
	kv_scan_begin(&scan, &range, GetActiveSnapshot());
	while (!(export->move.is_complete = !kv_scan_next(&scan)))
	{
		ShardKeyValue row;

		export->move.next = (struct shard_text){pnstrdup(scan.key, scan.key_length), scan.key_length};
		if (!has_room(export, (uint64) scan.key_length + scan.value_length, COMMAND_ROWS))
			break;
		row = shard_row_of_scan(&scan);
		row.key = export->move.next;
		row.value.data = shard_text_copy(row.value);
		add_row(export, rest.partition, &row);
		export->move.copied_keys++;
	}
	kv_scan_end(&scan);
}

/* ---------------------------------------------------------------- history */

static void send_history_rows(Export *export, KeyRange rows)
{
	KvScan scan;

	kv_scan_begin(&scan, &rows, GetActiveSnapshot());
	while (kv_scan_next(&scan))
	{
		ShardKeyValue row;

		if (!has_room(export, (uint64) scan.key_length + scan.value_length, COMMAND_ROWS))
			send_command(export);
		row = shard_row_of_scan(&scan);
		row.key.data = shard_text_copy(row.key);
		row.value.data = shard_text_copy(row.value);
		add_row(export, shard_text_of(HISTORY_PARTITION), &row);
		export->n_changes++;
	}
	kv_scan_end(&scan);
}

/* K13: the floor comes first, because a destination that does not know the history yet has to refuse its records. */
static void send_history(Export *export, uint64 after_revision)
{
	bool has_history = false;
	ListCell *cell;

	foreach (cell, history_kept(shard_text_copy(export->move.span.partition), GetActiveSnapshot(),
								CurrentMemoryContext))
	{
		const KeptHistory *kept = lfirst(cell);
		KeyRange keys = shard_key_range(&export->move.span);

		if (!history_narrow(kept, &keys))
			continue;
		send_history_rows(export, history_floor_range(kept));
		if (after_revision == 0)
			send_history_rows(export, history_records_range(&keys));
		has_history = true;
	}
	if (has_history && after_revision != 0)
		foreach (cell, export->changed)
			send_history_rows(export, history_records_after(lfirst(cell), after_revision));
	send_command(export);
}

/* ---------------------------------------------------------------- serving */

static bool owns_range(const struct shard_span *span)
{
	struct shard_map own = shard_own_decode(shard_row_read(SHARD_OWN, GetActiveSnapshot()).value);

	return shard_map_owns_all(&own, shard_require_state()->self.name, span);
}

/*
 * Once the purge has begun, the rows here mean nothing.  Only a destination that has lost its takeover asks again then (N14), and its
 * own copy is the best there is.
 */
static enum shard_verdict export_snapshot(Export *export, Relation table)
{
	struct shard_move own = shard_move_decode(shard_row_read(SHARD_MOVE, GetActiveSnapshot()).value);
	enum shard_move_state state = own.number == export->move.number ? own.state : MOVE_NONE;
	struct shard_writer *fields = &export->reply->fields;
	/* Records never change, so they are all sent with the last page, and later steps add those of the changed keys. */
	uint64 history_through = export->move.is_complete ? export->move.through : 0;
	struct shard_writer page;
	bool have_ids_expired;
	bool has_all_ids;

	if (own.number > export->move.number || (state != MOVE_RELEASED && !owns_range(&export->move.span)))
		return SHARD_REQUIRED;
	if (state == MOVE_RELEASED && own.is_complete)
		export->move.is_complete = true;
	else if (!send_changes(export, table))
		return SHARD_GAP;
	has_all_ids = send_ids(export, &have_ids_expired);
	/* N9: the command that records the progress comes last.  It can take the rest if there is no page. */
	if (!export->move.is_complete)
	{
		send_command(export);
		add_page(export);
	}
	page = take_command(export);
	if (export->move.is_complete)
		send_history(export, history_through);
	export->move.through = export->revision;
	shard_write_number(fields, SHARD_DONE);
	shard_write_number(fields, state);
	shard_write_text(fields, shard_written(&page));
	shard_write_text(fields, shard_move_encode(&export->move));
	shard_write_number(fields, export->n_changes);
	shard_write_number(fields, has_all_ids);
	shard_write_number(fields, have_ids_expired);
	return SHARD_DONE;
}

void shard_serve_export(struct shard_reader *arguments, ShardReply *reply)
{
	Export *export = palloc0(sizeof(*export));
	enum shard_verdict verdict;
	Relation table;

	export->reply = reply;
	export->move = shard_move_decode(shard_read_text(arguments));
	arguments->failed |=
		export->move.number == 0 ||
		is_internal_partition(export->move.span.partition.data, export->move.span.partition.length);
	shard_check_message(arguments);
	if (watch_ring() == NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot move a range from a node whose paxoskv.watch_buffer is 0"),
						errhint("Set it to a few megabytes and restart the server.")));
	(void) client_wait_for_read(READ_LINEARIZABLE);
	table = shard_begin_snapshot();
	export->revision = shard_applied_revision();
	if ((verdict = export_snapshot(export, table)) != SHARD_DONE)
		shard_reply_verdict(reply, verdict);
	shard_end_snapshot(table);
}
