/*
 * rows.c - encodes and decodes a shard's rows.
 */
#include "store/shards/rules/rows.h"

#include "libs/command/condition.h"

struct operation shard_row_operation(enum operation_kind kind, const char *key)
{
	return (struct operation){.kind = (uint8_t) kind,
							  .partition = MEMBERS_PARTITION,
							  .partition_length = sizeof(MEMBERS_PARTITION) - 1,
							  .key = key,
							  .key_length = (uint32_t) strlen(key)};
}

struct operation shard_row_put(const char *key, struct shard_text value)
{
	struct operation put = shard_row_operation(OPERATION_PUT, key);

	put.value_kind = VALUE_TEXT;
	put.value = value.data;
	put.value_length = value.length;
	return put;
}

struct operation shard_row_require(const char *key, uint64_t revision)
{
	struct operation require = shard_row_operation(OPERATION_REQUIRE, key);

	condition_set_number(&require, PRECONDITION_REVISION, COMPARE_EQUAL, revision,
						 shard_alloc(PRECONDITION_NUMBER_BYTES));
	return require;
}

struct shard_reader shard_row_open(struct shard_text value)
{
	struct shard_reader reader = shard_reader_of(value);
	uint64_t format = shard_read_number(&reader);

	reader.failed |= format != SHARD_FORMAT;
	return reader;
}

struct shard_text shard_self_encode(const struct shard_self *self)
{
	struct shard_writer writer = {0};

	shard_write_number(&writer, SHARD_FORMAT);
	shard_write_string(&writer, self->name);
	shard_write_string(&writer, self->cluster_id);
	shard_write_string(&writer, self->store_id);
	return shard_written(&writer);
}

struct shard_self shard_self_decode(struct shard_text value)
{
	struct shard_reader reader = shard_row_open(value);
	struct shard_self self;

	self.name = shard_read_string(&reader);
	self.cluster_id = shard_read_string(&reader);
	self.store_id = shard_read_string(&reader);
	return reader.failed ? (struct shard_self){"?", "", ""} : self;
}

struct shard_text shard_own_encode(const struct shard_map *own)
{
	struct shard_writer writer = {0};

	shard_write_number(&writer, SHARD_FORMAT);
	shard_map_write(&writer, own);
	return shard_written(&writer);
}

struct shard_map shard_own_decode(struct shard_text value)
{
	struct shard_reader reader = shard_row_open(value);

	return shard_map_read(&reader);
}

struct shard_text shard_move_encode(const struct shard_move *move)
{
	struct shard_writer writer = {0};

	shard_write_number(&writer, SHARD_FORMAT);
	shard_write_number(&writer, move->number);
	shard_write_number(&writer, move->state);
	shard_span_write(&writer, &move->span);
	shard_write_number(&writer, move->has_failed);
	shard_write_number(&writer, move->through);
	shard_write_number(&writer, move->ids_through);
	shard_write_text(&writer, move->next);
	shard_write_number(&writer, move->is_complete);
	shard_write_number(&writer, move->copied_keys);
	return shard_written(&writer);
}

struct shard_move shard_move_decode(struct shard_text value)
{
	struct shard_reader reader = shard_row_open(value);
	struct shard_move move;

	move.number = shard_read_number(&reader);
	move.state = (enum shard_move_state) shard_read_small(&reader, MOVE_KEPT);
	move.span = shard_span_read(&reader);
	move.has_failed = shard_read_small(&reader, 1) != 0;
	move.through = shard_read_number(&reader);
	move.ids_through = shard_read_number(&reader);
	move.next = shard_read_text(&reader);
	move.is_complete = shard_read_small(&reader, 1) != 0;
	move.copied_keys = shard_read_number(&reader);
	return reader.failed ? (struct shard_move){0} : move;
}
