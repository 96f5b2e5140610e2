/*
 * shard_snapshots.h - has all shards of a store take a snapshot, for a backup or an export (N18).
 */
#ifndef SHARD_SNAPSHOTS_H
#define SHARD_SNAPSHOTS_H

#include "connection.h"

enum attempt
{
	ATTEMPT_DONE,
	ATTEMPT_REPEAT,
	ATTEMPT_FAILED /* and has reported why */
};

struct source
{
	const char *name;
	struct connection connection;
	PGresult *row; /* received, but not yet written */
	bool has_ended;
};

/* The caller sets the first three fields, and zeroes the others. */
struct shard_snapshots
{
	const char *verb; /* for messages */
	const struct arguments *arguments;
	enum attempt (*take)(struct shard_snapshots *store); /* takes a snapshot on each source */

	int64_t timeout_ms;
	PGresult *shards;          /* as shard_list_read() returns them */
	struct connection control; /* to the first shard, for the hold */
	struct source *sources;
	int count;
	char *trouble; /* why the last attempt has to be repeated */
};

/* Leaves "shards" NULL if there are none, or with --this-shard.  These two return false if they have reported an error. */
bool snapshots_find_shards(struct shard_snapshots *store, struct connection *connection);
/* Connects to the shards with the credentials of "model", and calls "take" while they are held. */
bool snapshots_take(struct shard_snapshots *store, const struct connection *model);
/* Takes over the text, and returns ATTEMPT_REPEAT. */
enum attempt snapshots_repeat(struct shard_snapshots *store, char *trouble);
void snapshots_free(struct shard_snapshots *store);

#endif /* SHARD_SNAPSHOTS_H */
