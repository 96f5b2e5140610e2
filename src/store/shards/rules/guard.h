/*
 * guard.h - whether a shard may execute a command or serve a read (N1, N2, N4, N10).  Pure.
 */
#ifndef PAXOSKV_SHARDS_RULES_GUARD_H
#define PAXOSKV_SHARDS_RULES_GUARD_H

#include "libs/command/shards.h"
#include "store/shards/rules/map.h"

struct shard_held_key
{
	struct shard_text partition;
	struct shard_text key;
	bool is_written;    /* in either branch */
	uint64_t put_bytes; /* the size of the row that a put would leave, or 0 */
};

/* The keys that a prepared transaction holds in this shard, sorted.  A key appears once for each operation on it. */
struct shard_intent
{
	struct shard_held_key *keys;
	uint32_t n_keys;
};

/* The keys point into the command, which is the value of an OPERATION_PREPARE. */
struct shard_intent shard_intent_of(const struct paxos_entry *part);
bool shard_intent_holds(const struct shard_intent *intent, const struct shard_span *span,
						bool only_if_written);
/* N17: adds the most that the intent can add to a partition. */
void shard_intent_add_reserved(const struct shard_intent *intent, struct shard_text partition, int64_t *keys,
							   int64_t *bytes);

struct shard_holdings
{
	const char *name;
	bool is_attached; /* N14 */
	struct shard_map own;
	const struct shard_intent *intents;
	uint32_t n_intents;
};

bool shard_owns(const struct shard_holdings *shard, const struct shard_span *span);
/* Whether any of the intents holds a key of the span. */
bool shard_holds(const struct shard_holdings *shard, const struct shard_span *span, bool only_if_written);
/* Returns SHARD_DONE, SHARD_NOT_HERE or SHARD_BUSY.  The caller checks OPERATION_REQUIRE, and the leases of a release. */
enum shard_verdict shard_guard_command(const struct shard_holdings *shard, struct command_reader command);
enum shard_verdict shard_guard_read(const struct shard_holdings *shard, const struct shard_span *span);

/* Sorts by partition and key. */
void shard_sort_keys(struct shard_held_key *keys, uint32_t n);
/* Returns the index of the first of these sorted keys that is not below the span's start. */
uint32_t shard_search_keys(const struct shard_held_key *keys, uint32_t n, const struct shard_span *span);

#endif /* PAXOSKV_SHARDS_RULES_GUARD_H */
