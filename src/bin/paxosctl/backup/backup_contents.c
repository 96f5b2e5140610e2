/*
 * backup_contents.c - see backup_contents.h.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "libs/command/command.h"
#include "libs/command/outcome.h"
#include "libs/command/row.h"
#include "store/shards/rules/rows.h"

#include "backup_contents.h"
#include "progress.h"
#include "say.h"
#include "wait.h"

#define MALFORMED "A chunk is malformed."
#define HASH_BYTES 16
#define SHARD_NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"

/* ---------------------------------------------------------------- fields of a payload */

/* Reading beyond the end sets "failed", and returns zeros. */
struct cursor
{
	const uint8_t *next;
	size_t left;
	bool failed;
};

static const uint8_t *take(struct cursor *cursor, size_t length)
{
	const uint8_t *bytes = cursor->next;

	cursor->failed |= length > cursor->left;
	if (cursor->failed)
		return NULL;
	cursor->next += length;
	cursor->left -= length;
	return bytes;
}

static uint64_t take_number(struct cursor *cursor)
{
	const uint8_t *bytes = take(cursor, 8);

	return bytes != NULL ? get_u64(bytes) : 0;
}

/* Returns NULL for a null value. */
static const char *take_text(struct cursor *cursor, uint32_t *length)
{
	const uint8_t *head = take(cursor, 4);
	const uint8_t *bytes = head != NULL && get_u32(head) != UINT32_MAX ? take(cursor, get_u32(head)) : NULL;

	*length = bytes != NULL ? get_u32(head) : 0;
	return (const char *) bytes;
}

static const char *take_required_text(struct cursor *cursor, uint32_t *length)
{
	const char *text = take_text(cursor, length);

	cursor->failed |= text == NULL;
	return text;
}

static struct state_hash take_hash_column(struct cursor *cursor)
{
	uint32_t length;
	const char *bytes = take_text(cursor, &length);

	cursor->failed |= length != HASH_BYTES;
	return cursor->failed ? (struct state_hash){0, 0} : state_hash_from_bytes((const uint8_t *) bytes);
}

/* ---------------------------------------------------------------- the store's tables, as in catalog/snapshot_rows.c */

static bool equals(const char *bytes, size_t length, const char *text)
{
	return length == strlen(text) && memcmp(bytes, text, length) == 0;
}

bool is_reserved_partition(const char *name, size_t length)
{
	static const char *const reserved[] = {"paxoskv:cluster", "paxoskv:commits", "paxoskv:history",
										   "paxoskv:leases"};

	for (size_t i = 0; i < sizeof reserved / sizeof reserved[0]; i++)
	{
		if (equals(name, length, reserved[i]))
			return true;
	}
	return false;
}

static void note_shard_row(struct contents *contents, const struct hashed_row *row)
{
	if (!equals(row->partition, row->partition_length, MEMBERS_PARTITION))
		return;
	contents->is_shard |= equals(row->key, row->key_length, SHARD_SELF);
	if (row->value == NULL)
		return;
	if (equals(row->key, row->key_length, SHARD_SELF) && contents->self_row == NULL)
		contents->self_row = copy_bytes(row->value, row->value_length);
	if (equals(row->key, row->key_length, SHARD_OWN) && contents->own_row == NULL)
		contents->own_row = copy_bytes(row->value, row->value_length);
	if (equals(row->key, row->key_length, SHARD_HOLD_PREPARES) && contents->hold == NULL)
		contents->hold = format_text("%" PRIu64 " %.*s", row->revision, (int) row->value_length, row->value);
}

static struct state_hash take_key(struct contents *contents, struct cursor *cursor)
{
	struct hashed_row row;
	const char *stored;
	uint32_t length;

	row.partition = take_required_text(cursor, &row.partition_length);
	row.key = take_required_text(cursor, &row.key_length);
	row.value = take_text(cursor, &row.value_length);
	row.value_kind = (uint8_t) take_number(cursor);
	row.revision = take_number(cursor);
	row.create_revision = take_number(cursor);
	row.written_at_us = (int64_t) (take_number(cursor) + POSTGRES_EPOCH_US);
	stored = take_text(cursor, &length);
	cursor->failed |= length != HASH_BYTES && length != HASH_BYTES + EXPIRY_BYTES;
	if (cursor->failed)
		return (struct state_hash){0, 0};
	row.expiry = stored + HASH_BYTES;
	row.expiry_length = length - HASH_BYTES;
	contents->users_keys += !is_reserved_partition(row.partition, row.partition_length);
	note_shard_row(contents, &row);
	if (contents->visitor.visit != NULL)
		contents->visitor.visit(contents->visitor.context, contents->visitor.shard, &row);
	return state_hash_row(&row);
}

static struct state_hash take_request(struct cursor *cursor)
{
	struct remembered request = {0};
	struct state_hash stored;

	request.request_id = take_required_text(cursor, &request.request_id_length);
	request.kind = (enum remembered_kind) take_number(cursor);
	request.slot = take_number(cursor);
	request.digest = take_hash_column(cursor);
	request.succeeded = take_number(cursor) != 0;
	request.rows_removed = take_number(cursor);
	request.details = take_text(cursor, &request.details_length);
	request.details_lost = take_number(cursor) != 0;
	stored = take_hash_column(cursor);
	cursor->failed |= request.request_id_length > COMMAND_REQUEST_ID_MAX;
	return cursor->failed ? stored : remembered_hash(&request);
}

static struct state_hash take_row(struct contents *contents, int table, struct cursor *cursor)
{
	uint64_t session;
	uint64_t second;

	if (table == SNAPSHOT_KV)
		return take_key(contents, cursor);
	if (table == SNAPSHOT_REQUESTS)
		return take_request(cursor);
	session = take_number(cursor);
	second = take_number(cursor);
	if (table == SNAPSHOT_VOID_NUMBERS)
		return void_number_hash(session, second);
	return closed_session_hash(session, (uint32_t) second, take_number(cursor));
}

static void add_store_rows(struct contents *contents, int table, struct cursor *cursor)
{
	cursor->failed |= table >= SNAPSHOT_TABLES;
	while (cursor->left > 0 && !cursor->failed)
	{
		contents->sum = state_hash_add(contents->sum, take_row(contents, table, cursor));
		contents->rows[table]++;
	}
}

/* ---------------------------------------------------------------- what the table engines of version 0.7.0 have left */

/* A cluster that has left the engines keeps a row in its DDL history, which counts in the state hash. */
static void add_definition(struct contents *contents, const SnapshotDefinition *definition)
{
	struct state_hash hash =
		definition_hash(definition->slot, definition->sql, (uint32_t) definition->sql_length);

	if (definition->inputs != NULL)
		hash = state_hash_bytes(hash.low, definition->inputs, definition->inputs_length);
	contents->sum = state_hash_add(contents->sum, hash);
}

void complain_of_tables(const char *name)
{
	complain("%s has tables that paxoskv 0.7.0 replicates\n"
			 "DETAIL:  This version cannot restore them.\n"
			 "HINT:  Convert it with paxoskv-convert, as described under \"Leaving the table engines\" in "
			 "the changelog.",
			 name);
}

/* ---------------------------------------------------------------- chunks */

static const char *add_manifest(struct contents *contents, const SnapshotChunk *chunk, const uint8_t *payload)
{
	struct row_reader reader;

	if (chunk->kind != CHUNK_MANIFEST || !row_is_whole((const char *) payload, (uint32_t) chunk->length))
		return "It does not begin with a manifest.";
	reader = row_open((const char *) payload);
	for (int left = reader.n_columns; left > 0; left--)
	{
		struct row_column column = row_next(&reader);

		texts_add(&contents->manifest, copy_bytes(column.bytes, column.length));
	}
	return NULL;
}

static void append_column(uint8_t **row, size_t *length, const char *text)
{
	*row = resize(*row, *length + ROW_COLUMN_BYTES + strlen(text));
	row_put_column(*row + *length, ROW_TEXT, (uint32_t) strlen(text));
	memcpy(*row + *length + ROW_COLUMN_BYTES, text, strlen(text));
	*length += ROW_COLUMN_BYTES + strlen(text);
}

uint8_t *manifest_encode(const struct texts *manifest, size_t *length)
{
	uint8_t *row = resize(NULL, ROW_HEADER_BYTES);
	uint16_t columns = 0;

	*length = ROW_HEADER_BYTES;
	for (int i = 0; i + 1 < manifest->count; i += 2)
	{
		append_column(&row, length, manifest->item[i]);
		append_column(&row, length, manifest->item[i + 1]);
		columns += 2;
	}
	put_u16(row, columns);
	return row;
}

static const char *add_header(struct contents *contents, const SnapshotChunk *chunk, const uint8_t *payload)
{
	if (chunk->kind != CHUNK_HEADER || !snapshot_get_header(payload, chunk->length, &contents->header))
		return "Its snapshot header is missing, or has a version that needs a newer paxosctl.";
	contents->header.config = contents->header.sessions = NULL;
	return NULL;
}

static const char *add_end(struct contents *contents, struct cursor *cursor)
{
	for (int i = 0; i < SNAPSHOT_TABLES; i++)
	{
		if (take_number(cursor) != contents->rows[i] || cursor->failed)
			return "The number of rows does not match its end marker.";
	}
	if (contents->rows[SNAPSHOT_KV] != contents->header.rows ||
		contents->sum.low != contents->header.hash.low || contents->sum.high != contents->header.hash.high)
		return "The rows do not match the state hash of its revision.";
	contents->is_complete = true;
	return NULL;
}

const char *contents_add(struct contents *contents, const SnapshotChunk *chunk, const uint8_t *payload)
{
	struct cursor cursor = {payload, chunk->length, false};
	SnapshotDefinition definition;

	if (++contents->chunks <= 2)
		return (contents->chunks == 1 ? add_manifest : add_header)(contents, chunk, payload);
	if (contents->is_complete)
		return "A chunk follows its end marker.";
	if ((contents->has_tables = snapshot_chunk_needs_engine(chunk, payload)))
		return "It has tables that paxoskv 0.7.0 replicates.";
	if (chunk->kind == CHUNK_END)
		return add_end(contents, &cursor);
	if (chunk->kind == CHUNK_ROWS)
		add_store_rows(contents, chunk->table, &cursor);
	else if (snapshot_get_definition(chunk, payload, &definition))
		add_definition(contents, &definition);
	else if (chunk->kind != CHUNK_WRITES && chunk->kind != CHUNK_QUEUED)
		return "It has a chunk that does not belong in a backup.";
	return cursor.failed ? MALFORMED : NULL;
}

/* ---------------------------------------------------------------- the shards of a store */

const struct contents *contents_find_shard(const struct contents *store, const char *name)
{
	for (int i = 0; i < store->n_shards; i++)
	{
		if (strcmp(store->shards[i].shard_name, name) == 0)
			return &store->shards[i];
	}
	return NULL;
}

static const char *list_shards(struct contents *store)
{
	for (int i = 0; i + 1 < store->manifest.count; i += 2)
	{
		const char *name = store->manifest.item[i + 1];

		if (strcmp(store->manifest.item[i], "shard") != 0)
			continue;
		if (name[0] == '\0' || name[strspn(name, SHARD_NAME_CHARACTERS)] != '\0' ||
			contents_find_shard(store, name) != NULL)
			return "Its manifest has an invalid or duplicate shard name.";
		store->shards = resize(store->shards, (size_t) (store->n_shards + 1) * sizeof *store->shards);
		store->shards[store->n_shards] = (struct contents){.shard_name = name, .visitor = store->visitor};
		store->shards[store->n_shards].visitor.shard = store->n_shards;
		store->n_shards++;
	}
	return store->n_shards > 0 ? NULL : "Its manifest lists no shards.";
}

const char *contents_add_to_stream(struct contents *store, uint32_t stream, const SnapshotChunk *chunk,
								   const uint8_t *payload)
{
	const char *problem;

	if (++store->chunks == 1 && stream == 0)
		return (problem = add_manifest(store, chunk, payload)) != NULL ? problem : list_shards(store);
	if (stream == 0 || stream > (uint32_t) store->n_shards)
		return "A chunk belongs to none of its shards.";
	problem = contents_add(&store->shards[stream - 1], chunk, payload);
	store->has_tables |= store->shards[stream - 1].has_tables;
	store->is_complete = true;
	for (int i = 0; i < store->n_shards; i++)
		store->is_complete &= store->shards[i].is_complete;
	return problem;
}

/* ---------------------------------------------------------------- files */

enum read_result contents_read(struct contents *contents, struct file_reader *reader)
{
	enum read_result result = reader_next(reader);
	const char *problem = NULL;

	if (result == READ_CHUNK && reader->is_sharded)
		problem = contents_add_to_stream(contents, reader->stream, &reader->chunk, reader->payload);
	else if (result == READ_CHUNK)
		problem = contents_add(contents, &reader->chunk, reader->payload);
	else if (result == READ_END && !contents->is_complete)
		problem = "It has no end marker.";
	if (problem == NULL)
		return result;
	if (contents->has_tables)
		complain_of_tables(reader->name);
	else
		reader_reject(reader, problem);
	return READ_FAILED;
}

bool contents_verify(struct contents *contents, const char *path)
{
	struct file_reader *reader = reader_open(path, FILE_BACKUP);
	enum read_result result = READ_CHUNK;

	if (reader == NULL)
		return false;
	memcpy(contents->cluster_id, reader->cluster_id, sizeof contents->cluster_id);
	while (!interrupt_came() && (result = contents_read(contents, reader)) == READ_CHUNK)
		progress_show("verifying", reader->position, reader->size);
	progress_end();
	if (result == READ_CHUNK)
		complain("canceled");
	reader_close(reader);
	return result == READ_END;
}

const char *contents_field(const struct contents *contents, const char *name)
{
	for (int i = 0; i + 1 < contents->manifest.count; i += 2)
	{
		if (strcmp(contents->manifest.item[i], name) == 0)
			return contents->manifest.item[i + 1];
	}
	return "";
}

int64_t contents_time(const struct contents *contents)
{
	return strtoll(contents_field(contents, "time"), NULL, 10);
}

void contents_free(struct contents *contents)
{
	for (int i = 0; i < contents->n_shards; i++)
		contents_free(&contents->shards[i]);
	free(contents->shards);
	free(contents->self_row);
	free(contents->own_row);
	free(contents->hold);
	texts_free(&contents->manifest);
	*contents = (struct contents){0};
}
