/*
 * directory.h - the store's shards, ranges and moves, as the first shard keeps them.  Pure.
 *
 * Administrators only declare where ranges should be.  shard_directory_advance() derives the one open move from that.
 */
#ifndef PAXOSKV_SHARDS_RULES_DIRECTORY_H
#define PAXOSKV_SHARDS_RULES_DIRECTORY_H

#include "store/shards/rules/map.h"

#define SHARDS_MAX 64
#define SHARD_NAME_MAX 63

struct shard_member
{
	const char *name;
	const char *addresses;
	const char *cluster_id; /* in hexadecimal */
	bool is_leaving;
};

/* The open move. */
struct shard_plan
{
	uint64_t number; /* the version of the directory that opened it; 0 if no move is open */
	struct shard_span span;
	const char *source;
	const char *destination;
};

struct shard_directory
{
	uint64_t version;
	struct shard_member members[SHARDS_MAX]; /* the first shard comes first */
	uint32_t n_members;
	struct shard_map map;
	struct shard_plan plan;
	uint64_t rebalance_ms; /* the interval, or 0 */
};

/* These return NULL and -1 for an unknown name. */
const struct shard_member *shard_directory_member(const struct shard_directory *directory, const char *name);
int shard_directory_index(const struct shard_directory *directory, const char *name);
uint32_t shard_directory_count_ranges(const struct shard_directory *directory, struct shard_text partition);
/* Whether the shard owns no listed range, and none is going there. */
bool shard_directory_is_vacant(const struct shard_directory *directory, const char *name);
/* Whether the range of the open move is no longer wanted at its destination. */
bool shard_directory_is_canceled(const struct shard_directory *directory);

/* Declares where the range that contains the span's key should be.  A span that is no key means its whole partition. */
void shard_directory_declare(struct shard_directory *directory, const struct shard_span *span,
							 const char *target);
/* Ends the open move.  If it has failed, the range stays where it is instead of being tried again. */
void shard_directory_close_move(struct shard_directory *directory, bool has_moved, bool has_failed);
void shard_directory_remove(struct shard_directory *directory, const char *name);
/* Must end each change: raises the version, sends the ranges of leaving shards elsewhere, and opens the next move. */
void shard_directory_advance(struct shard_directory *directory);

/*
 * Declares moves until the shards' sizes are within 20% of the largest, or no move brings two of them closer.  "bytes" has the
 * size of each range, and ranges that are marked in "is_pinned" stay.  Returns the number of ranges that got a new target.
 */
uint32_t shard_directory_rebalance(struct shard_directory *directory, const uint64_t *bytes,
								   const bool *is_pinned);

struct shard_text shard_directory_encode(const struct shard_directory *directory);
/* Returns NULL if the text is malformed.  The result points into it. */
struct shard_directory *shard_directory_decode(struct shard_text text);

#endif /* PAXOSKV_SHARDS_RULES_DIRECTORY_H */
