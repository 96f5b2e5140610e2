/*
 * shard_list.h - the shards of a store and their addresses, as a server lists them or as the user writes them.
 */
#ifndef SHARD_LIST_H
#define SHARD_LIST_H

#include "ask.h"

/* The columns of shard_list_read(). */
enum
{
	SHARD_NAME,
	SHARD_ADDRESSES,
	SHARD_CLUSTER_ID
};

/*
 * Sets *shards to a row for each shard, beginning with the first shard, or to NULL if the store is not sharded.  The caller clears
 * it.  Returns false if it has reported an error.
 */
bool shard_list_read(struct connection *connection, int64_t timeout_ms, PGresult **shards);

/*
 * A detached or removed shard still lists the addresses of the store that it came from, and must not lead a command there.  The query
 * returns the ID of the connected cluster; which one a role may run depends on its privileges.  Returns false if it has reported an error.
 */
bool shard_list_check_member(struct connection *connection, int64_t timeout_ms, const PGresult *shards,
							 const char *id_query);

/*
 * Makes an unopened connection to the first shard of the store that "any" leads to, for connection_free().  It stays zero if the
 * store is not sharded.  Returns false if it has reported an error.  id_query is NULL if "any" is known to be a member.
 */
bool connect_to_first_shard(struct connection *first, struct connection *any, int64_t timeout_ms,
							const char *id_query);

/* Arguments of the form NAME=ADDRESSES.  Zero-initialize it. */
struct shard_arguments
{
	struct texts names;
	struct texts addresses;
};

/* Returns false if it has reported an error.  Either way, release the result with shard_arguments_free(). */
bool shard_arguments_parse(struct shard_arguments *shards, char *const *words, int count);
void shard_arguments_free(struct shard_arguments *shards);

/* Overrides addresses in a list, which may be NULL, by NAME=ADDRESSES.  Returns false after reporting an error. */
bool shard_list_override(PGresult *shards, char *const *words, int count);

/* Calls paxos_reattach_shards(). */
enum exit_status shards_reattach(struct connection *connection, const struct shard_arguments *shards,
								 bool is_forced, int64_t timeout_ms);

#endif /* SHARD_LIST_H */
