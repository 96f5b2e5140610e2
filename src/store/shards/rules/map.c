/*
 * map.c - spans of keys, and sorted maps from ranges to shards.
 */
#include "store/shards/rules/map.h"

/* A shard's own map can have boundaries that the directory has since dropped. */
#define STORED_RANGES_MAX (100 * SHARD_RANGES_MAX)

/* ---------------------------------------------------------------- spans */

struct shard_span shard_span_of_key(struct shard_text partition, struct shard_text key)
{
	return (struct shard_span){.partition = partition, .start = key, .is_key = true};
}

struct shard_span shard_span_of_partition(struct shard_text partition)
{
	return (struct shard_span){.partition = partition, .start = shard_text_of("")};
}

struct shard_span shard_span_of_operation(const struct operation *operation)
{
	uint8_t scope = operation_type(operation)->scope;
	struct shard_span span = {
		.partition = {operation->partition, operation->partition_length},
		.start = {operation->key_length > 0 ? operation->key : "", operation->key_length},
		.is_key = scope != SCOPE_RANGE && scope != SCOPE_PREFIX && scope != SCOPE_PARTITION};

	if (!span.is_key)
	{
		struct key_range range = operation_range(operation, shard_alloc(operation->key_length + 1));

		span.end = (struct shard_text){range.end, range.end_length};
	}
	return span;
}

struct operation shard_span_operation(enum operation_kind kind, const struct shard_span *span)
{
	return (struct operation){.kind = (uint8_t) kind,
							  .partition = span->partition.data,
							  .partition_length = (uint16_t) span->partition.length,
							  .key = span->start.data,
							  .key_length = span->start.length,
							  .value_kind = span->end.data != NULL ? VALUE_TEXT : VALUE_NONE,
							  .value = span->end.data,
							  .value_length = span->end.length};
}

bool shard_span_contains(const struct shard_span *span, struct shard_text partition, struct shard_text key)
{
	int order;

	if (shard_text_compare(span->partition, partition) != 0)
		return false;
	order = shard_text_compare(key, span->start);
	if (span->is_key)
		return order == 0;
	return order >= 0 && (span->end.data == NULL || shard_text_compare(key, span->end) < 0);
}

bool shard_spans_overlap(const struct shard_span *a, const struct shard_span *b)
{
	return shard_span_contains(a, b->partition, b->start) || shard_span_contains(b, a->partition, a->start);
}

struct shard_span shard_span_intersection(const struct shard_span *a, const struct shard_span *b)
{
	struct shard_span both = *a;

	if (shard_text_compare(b->start, both.start) > 0)
		both.start = b->start;
	if (both.end.data == NULL || (b->end.data != NULL && shard_text_compare(b->end, both.end) < 0))
		both.end = b->end;
	return both;
}

void shard_span_write(struct shard_writer *writer, const struct shard_span *span)
{
	shard_write_text(writer, span->partition);
	shard_write_text(writer, span->start);
	shard_write_number(writer, span->end.data != NULL);
	if (span->end.data != NULL)
		shard_write_text(writer, span->end);
}

struct shard_span shard_span_read(struct shard_reader *reader)
{
	struct shard_span span = {0};

	span.partition = shard_read_text(reader);
	span.start = shard_read_text(reader);
	if (shard_read_small(reader, 1) != 0)
		span.end = shard_read_text(reader);
	reader->failed |= span.partition.length > COMMAND_KEY_BYTES_MAX;
	return span;
}

/* ---------------------------------------------------------------- lookups */

static int compare_starts(const struct shard_span *a, const struct shard_span *b)
{
	int order = shard_text_compare(a->partition, b->partition);

	return order != 0 ? order : shard_text_compare(a->start, b->start);
}

/* Returns the number of ranges that begin at or before the span's start. */
static uint32_t count_through(const struct shard_map *map, const struct shard_span *span)
{
	uint32_t low = 0;
	uint32_t high = map->n;

	while (low < high)
	{
		uint32_t middle = low + (high - low) / 2;

		if (compare_starts(&map->ranges[middle].span, span) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool is_listed(const struct shard_map *map, uint32_t count, const struct shard_span *span)
{
	return count > 0 && shard_text_compare(map->ranges[count - 1].span.partition, span->partition) == 0;
}

struct shard_range shard_map_find(const struct shard_map *map, const struct shard_span *span)
{
	uint32_t count = count_through(map, span);

	if (is_listed(map, count, span))
		return map->ranges[count - 1];
	return (struct shard_range){.span = shard_span_of_partition(span->partition),
								.owner = map->first_shard,
								.target = map->first_shard};
}

static bool begins_within(const struct shard_map *map, uint32_t index, const struct shard_span *span)
{
	return index < map->n &&
		   shard_span_contains(span, map->ranges[index].span.partition, map->ranges[index].span.start);
}

const char *shard_map_owner(const struct shard_map *map, const struct shard_span *span, uint64_t *since)
{
	struct shard_range first = shard_map_find(map, span);

	for (uint32_t i = span->is_key ? map->n : count_through(map, span); begins_within(map, i, span); i++)
	{
		if (strcmp(map->ranges[i].owner, first.owner) != 0)
			return NULL;
		if (map->ranges[i].since > first.since)
			first.since = map->ranges[i].since;
	}
	if (since != NULL)
		*since = first.since;
	return first.owner;
}

bool shard_map_owns_all(const struct shard_map *map, const char *name, const struct shard_span *span)
{
	const char *owner = shard_map_owner(map, span, NULL);

	return owner != NULL && strcmp(owner, name) == 0;
}

bool shard_map_owns_any(const struct shard_map *map, const char *name, const struct shard_span *span)
{
	for (uint32_t i = count_through(map, span); begins_within(map, i, span); i++)
		if (strcmp(map->ranges[i].owner, name) == 0)
			return true;
	return strcmp(shard_map_find(map, span).owner, name) == 0;
}

/* ---------------------------------------------------------------- changes */

/* Replaces the array by a copy that has the range at that index; NULL inserts nothing. */
static void copy_ranges(struct shard_map *map, uint32_t index, const struct shard_range *inserted)
{
	struct shard_range *ranges = shard_alloc((map->n + 1) * sizeof(*ranges));

	for (uint32_t i = 0; i < map->n; i++)
		ranges[inserted != NULL && i >= index ? i + 1 : i] = map->ranges[i];
	if (inserted != NULL)
	{
		ranges[index] = *inserted;
		map->n++;
	}
	map->ranges = ranges;
}

uint32_t shard_map_split(struct shard_map *map, struct shard_text partition, struct shard_text key)
{
	struct shard_span at = shard_span_of_key(partition, key);
	struct shard_range range = shard_map_find(map, &at);
	uint32_t count = count_through(map, &at);
	bool was_listed = is_listed(map, count, &at);

	copy_ranges(map, count, was_listed ? NULL : &range);
	count += !was_listed;
	if (shard_text_compare(range.span.start, key) == 0)
		return count - 1;
	map->ranges[count - 1].span.end = key;
	range.span.start = key;
	range.merges = false;
	copy_ranges(map, count, &range);
	return count;
}

void shard_map_assign(struct shard_map *map, const struct shard_span *span, const char *owner, uint64_t since)
{
	if (span->end.data != NULL)
		(void) shard_map_split(map, span->partition, span->end);
	for (uint32_t i = shard_map_split(map, span->partition, span->start); begins_within(map, i, span); i++)
	{
		map->ranges[i].owner = map->ranges[i].target = owner;
		map->ranges[i].since = since;
	}
}

static bool rests_in(const struct shard_range *range, const char *name)
{
	return strcmp(range->owner, name) == 0 && strcmp(range->target, name) == 0;
}

void shard_map_merge(struct shard_map *map, bool only_marked)
{
	uint32_t n = 0;

	copy_ranges(map, 0, NULL);
	for (uint32_t i = 0; i < map->n; i++)
	{
		struct shard_range range = map->ranges[i];
		struct shard_range *previous = range.span.start.length > 0 ? &map->ranges[n - 1] : NULL;

		if (previous == NULL || (only_marked && !range.merges) || !rests_in(&range, range.owner) ||
			!rests_in(previous, range.owner))
		{
			map->ranges[n++] = range;
			continue;
		}
		previous->span.end = range.span.end;
		if (range.since > previous->since)
			previous->since = range.since;
	}
	map->n = n;
}

/* ---------------------------------------------------------------- encoding */

void shard_map_write(struct shard_writer *writer, const struct shard_map *map)
{
	shard_write_string(writer, map->first_shard);
	shard_write_number(writer, map->n);
	for (uint32_t i = 0; i < map->n; i++)
	{
		const struct shard_range *range = &map->ranges[i];

		shard_write_text(writer, range->span.partition);
		shard_write_text(writer, range->span.start);
		shard_write_string(writer, range->owner);
		shard_write_string(writer, range->target);
		shard_write_number(writer, range->merges);
		shard_write_number(writer, range->since);
	}
}

struct shard_map shard_map_read(struct shard_reader *reader)
{
	struct shard_map map = {.first_shard = shard_read_string(reader)};

	map.n = shard_read_small(reader, reader->rest.length < STORED_RANGES_MAX ? reader->rest.length
																			 : STORED_RANGES_MAX);
	map.ranges = shard_alloc((map.n + 1) * sizeof(*map.ranges));
	for (uint32_t i = 0; i < map.n && !reader->failed; i++)
	{
		struct shard_range *range = &map.ranges[i];

		range->span.partition = shard_read_text(reader);
		range->span.start = shard_read_text(reader);
		range->owner = shard_read_string(reader);
		range->target = shard_read_string(reader);
		range->merges = shard_read_small(reader, 1) != 0;
		range->since = shard_read_number(reader);
		reader->failed |= i > 0 && compare_starts(&range[-1].span, &range->span) >= 0;
		if (is_listed(&map, i, &range->span))
			range[-1].span.end = range->span.start;
		else
			reader->failed |= range->span.start.length > 0;
	}
	return reader->failed ? (struct shard_map){.first_shard = ""} : map;
}
