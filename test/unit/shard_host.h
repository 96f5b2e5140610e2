/*
 * shard_host.h - what the tests of src/store/shards/rules share: shard_alloc(), random numbers, and short ways to write spans.
 */
#ifndef SHARD_HOST_H
#define SHARD_HOST_H

#include "store/shards/rules/directory.h"

/* Frees all that shard_alloc() has returned.  Each piece is a separate allocation, so that sanitizers see its bounds. */
void shard_free_all(void);

/* One of 0 to n - 1, from a fixed sequence. */
uint32_t random_below(uint32_t n);

/* A NULL end means that there is no upper bound. */
struct shard_span range_of(const char *partition, const char *start, const char *end);
struct shard_span key_of(const char *partition, const char *key);

/* Has the shards "a", "b" and so on, and lists no range. */
struct shard_directory *directory_of(uint32_t n_shards);

/* Such as "p:=a p:m=b>c": each range's partition, start, owner, and its target if that differs. */
const char *describe_map(const struct shard_map *map);

#endif /* SHARD_HOST_H */
