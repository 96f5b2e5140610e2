/*
 * admin.h - what administrators and backups ask of a store with shards.
 *
 *	 members.c	 adds and removes shards (N14)
 *	 candidate.c inspects a cluster before it is added
 *	 reattach.c	 puts restored, forced and replaced shards back
 *	 balance.c	 measures, splits and moves ranges
 *	 hold.c		 holds all shards for a backup (N18)
 *
 * A change is declared in the directory, and carried out by the workers.  So canceling one of these calls only ends its wait.
 */
#ifndef PAXOSKV_SHARDS_ADMIN_H
#define PAXOSKV_SHARDS_ADMIN_H

#include "store/shards/submit.h"

/* ---- members.c, candidate.c and reattach.c */

extern void shard_add(const char *name, const char *addresses, bool is_forced);
/* Both lists have strings. */
extern void shard_reattach_all(const List *names, const List *addresses, bool is_forced);
/* Makes that cluster serve nothing until it is added again, unless its row "self" has changed since it was read. */
extern void shard_detach(const struct shard_member *shard, ShardRow self);
extern void shard_remove(const char *name);
/* The part of METHOD_CHECK_JOIN that follows the check of the members' versions. */
extern void shard_serve_check_join(struct shard_reader *arguments, ShardReply *reply);

/* ---- balance.c */

typedef struct ShardSize
{
	uint64 keys;
	uint64 bytes;
	bool is_leased;           /* N15 */
	struct shard_text median; /* only if it was asked for, and there are two keys */
} ShardSize;

typedef enum ShardMeasure
{
	MEASURE_LEASES,
	MEASURE_SIZE,
	MEASURE_MEDIAN,
	MEASURE_SLICE /* the size of the leading keys; "median" is the key that follows them, if any */
} ShardMeasure;

extern ShardCall shard_measure_call(const struct shard_member *shard, const struct shard_span *span,
									ShardMeasure what);
extern ShardSize shard_measure_result(struct shard_reader *reply);
/* Adds the first shard's other partitions to the directory's map, from the answer to METHOD_PARTITIONS. */
extern void shard_add_partitions(struct shard_map *map, struct shard_reader *reply);
extern void shard_serve_measure(struct shard_reader *arguments, ShardReply *reply);
extern void shard_serve_partitions(struct shard_reader *arguments, ShardReply *reply);

/* Without a key, it splits the partition's largest range at its median.  Returns the key. */
extern struct shard_text shard_split_range(struct shard_text partition, const struct shard_text *key);
/* The span is a key, or a whole partition. */
extern void shard_move_range(const char *destination, const struct shard_span *span);

/* Raises an error unless all staying shards answer.  Only its destination can end a move, and all other moves wait for that. */
extern void shard_check_destinations(const struct shard_directory *directory);
/*
 * Returns the struct shard_ranges that it has declared moves for; "since" has their bytes.  It scans all keys of the store, and calls
 * "yield", unless that is NULL, every few milliseconds.
 */
extern List *shard_declare_balance(void (*yield)(void));
extern void shard_set_rebalance_interval(uint64 interval_ms);
/* Waits until the range is with its target.  Raises 55000 if its move is canceled. */
extern void shard_await_move(const struct shard_span *span, const char *destination);
/* Returns this node's directory once that has reached the version, which must not be newer than the first shard's. */
extern const struct shard_directory *shard_await_directory(uint64 version);

/* ---- hold.c */

extern const char *shard_hold(void);
extern bool shard_release_hold(const char *token);

#endif /* PAXOSKV_SHARDS_ADMIN_H */
