/*
 * map.h - which shard owns which ranges of keys.  Pure.
 *
 * The directory has a map, and so does each shard.  In a shard's own map only the ranges that name this shard are authoritative; the
 * other names say where a range went.
 */
#ifndef PAXOSKV_SHARDS_RULES_MAP_H
#define PAXOSKV_SHARDS_RULES_MAP_H

#include "libs/command/command.h"
#include "store/shards/rules/codec.h"

/* The directory is one row, which is rewritten for each change. */
#define SHARD_RANGES_MAX 1000

/* One key of a partition, or its keys from "start" up to but excluding "end". */
struct shard_span
{
	struct shard_text partition;
	struct shard_text start;
	struct shard_text end; /* data is NULL if there is no upper bound */
	bool is_key;
};

struct shard_span shard_span_of_key(struct shard_text partition, struct shard_text key);
struct shard_span shard_span_of_partition(struct shard_text partition);
struct shard_span shard_span_of_operation(const struct operation *operation);
bool shard_span_contains(const struct shard_span *span, struct shard_text partition, struct shard_text key);
bool shard_spans_overlap(const struct shard_span *a, const struct shard_span *b);
/* For two ranges that overlap. */
struct shard_span shard_span_intersection(const struct shard_span *a, const struct shard_span *b);
/* Returns an operation of that kind on a range; it points to the same bytes. */
struct operation shard_span_operation(enum operation_kind kind, const struct shard_span *span);

void shard_span_write(struct shard_writer *writer, const struct shard_span *span);
struct shard_span shard_span_read(struct shard_reader *reader);

struct shard_range
{
	struct shard_span span;
	const char *owner;
	/* In the directory: where the range is to go, which is the owner unless a move is wanted. */
	const char *target;
	bool merges;    /* in the directory: it joins the range before it as soon as both rest in one shard */
	uint64_t since; /* in a shard's own map: a watch from before this revision needs a listing (N12) */
};

/* The ranges are sorted, and cover each partition that they mention completely.  Their bytes must outlive the map. */
struct shard_map
{
	const char *first_shard; /* owns all other partitions */
	struct shard_range *ranges;
	uint32_t n;
};

/* Returns the range that contains the span's start. */
struct shard_range shard_map_find(const struct shard_map *map, const struct shard_span *span);
/* Returns the owner of the whole span, or NULL if there are several.  Unless it is NULL, *since gets the highest of the ranges'. */
const char *shard_map_owner(const struct shard_map *map, const struct shard_span *span, uint64_t *since);
bool shard_map_owns_all(const struct shard_map *map, const char *name, const struct shard_span *span);
bool shard_map_owns_any(const struct shard_map *map, const char *name, const struct shard_span *span);

/* Makes a range begin at that key, and returns its index.  Like the functions below, it leaves copies of the map unchanged. */
uint32_t shard_map_split(struct shard_map *map, struct shard_text partition, struct shard_text key);
/* Gives the span to that shard, keeping the boundaries within it. */
void shard_map_assign(struct shard_map *map, const struct shard_span *span, const char *owner,
					  uint64_t since);
/* Joins neighbors that rest in the same shard: all of them, or only those that are marked. */
void shard_map_merge(struct shard_map *map, bool only_marked);

void shard_map_write(struct shard_writer *writer, const struct shard_map *map);
/* Fails the reader unless the ranges are in order. */
struct shard_map shard_map_read(struct shard_reader *reader);

#endif /* PAXOSKV_SHARDS_RULES_MAP_H */
