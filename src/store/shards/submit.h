/*
 * submit.h - submits a command to a given shard, and reads a shard's own rows.  Everything else is built on these two calls.
 */
#ifndef PAXOSKV_SHARDS_SUBMIT_H
#define PAXOSKV_SHARDS_SUBMIT_H

#include "store/client/command.h"
#include "store/shards/link.h"

/* Returns the call that submits the command.  The operations that are checked must be its first ones, or its prepared part. */
extern ShardCall shard_submit_call(const struct shard_member *shard, const Command *command,
								   ShardEffect effect);
/* Reads its reply.  For SHARD_NOT_HERE, the shard's own map is left in the reader. */
extern ClientResult shard_submit_result(struct shard_reader *reply);
/* Submits operations on the shard's own rows.  The session's statement does not count as applied because of them (W19). */
extern ClientResult shard_submit(const struct shard_member *shard, const struct operation *operations,
								 uint32 n);

/* Writes a verdict, which for SHARD_NOT_HERE is followed by this shard's own map. */
extern void shard_reply_verdict(ShardReply *reply, enum shard_verdict verdict);
extern enum shard_verdict shard_read_verdict(struct shard_reader *reply);
/* Whether this shard owns all keys of the command, as far as this node knows. */
extern bool shard_owns_command(const ShardState *state, const Command *command);
/* Returns the operations of an entry, with room for that many more.  Raises 08P01 if apply could not execute it. */
extern struct operation *shard_decode_command(struct shard_text entry, uint32 n_more, Command *command);

/* What a shard had in one snapshot, after a linearizable wait. */
typedef struct ShardRows
{
	const char *cluster_id;
	const char *cluster_name;
	uint64 revision;
	List *rows; /* ShardRows, in the order of the prefixes and then of the keys */
} ShardRows;

/* The prefixes are separated by spaces. */
extern ShardCall shard_rows_call(const struct shard_member *shard, const char *prefixes);
extern ShardRows shard_rows_result(struct shard_reader *reply);
extern ShardRows shard_fetch_rows(const struct shard_member *shard, const char *prefixes);

/* Returns 32 random hexadecimal digits. */
extern char *shard_random_name(void);

extern void shard_serve_submit(struct shard_reader *arguments, ShardReply *reply);
extern void shard_serve_rows(struct shard_reader *arguments, ShardReply *reply);

#endif /* PAXOSKV_SHARDS_SUBMIT_H */
