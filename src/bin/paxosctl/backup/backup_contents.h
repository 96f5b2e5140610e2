/*
 * backup_contents.h - takes stock of a backup's chunks, and recomputes its state hash without a server.
 */
#ifndef BACKUP_CONTENTS_H
#define BACKUP_CONTENTS_H

#include "libs/command/command.h"

#include "backup_file.h"
#include "memory.h"

/* Gets each row of paxoskv.kv as it is read, and so before the backup is known to be correct. */
struct key_visitor
{
	void (*visit)(void *context, int shard, const struct hashed_row *row);
	void *context;
	int shard; /* the index in "shards", or 0 */
};

/* Zero-initialize it.  The backup of a sharded store has only a manifest of its own; the data is in "shards". */
struct contents
{
	struct key_visitor visitor; /* optional; set by the caller */
	uint64_t chunks;
	char cluster_id[CLUSTER_ID_DIGITS + 1]; /* set by contents_verify() */
	bool is_complete;
	bool has_tables;       /* of an engine of version 0.7.0, so the backup was not read to its end */
	struct texts manifest; /* alternating names and values */
	SnapshotHeader header; /* without its configuration and sessions */
	uint64_t rows[SNAPSHOT_TABLES];
	uint64_t users_keys; /* outside of the partitions that paxoskv itself uses */
	struct state_hash sum;

	struct contents *shards; /* the first shard comes first */
	int n_shards;
	const char *shard_name; /* in an element of "shards"; otherwise NULL */
	bool is_shard;          /* its cluster was a shard, whether or not the backup has the others */
	char *self_row;         /* the values of SHARD_SELF and SHARD_OWN, or NULL */
	char *own_row;
	char *hold; /* the revision and value of SHARD_HOLD_PREPARES, which identify this backup; or NULL */
};

/* Checks the next chunk.  Returns NULL, or a sentence that says what is wrong with it. */
const char *contents_add(struct contents *contents, const SnapshotChunk *chunk, const uint8_t *payload);

/* Likewise for the backup of a sharded store.  Stream 0 has its manifest, and stream N has shards[N - 1]. */
const char *contents_add_to_stream(struct contents *store, uint32_t stream, const SnapshotChunk *chunk,
								   const uint8_t *payload);

/* Returns the shard of that name, or NULL. */
const struct contents *contents_find_shard(const struct contents *store, const char *name);

/* Reads and checks the next chunk.  READ_END means that the whole backup is correct. */
enum read_result contents_read(struct contents *contents, struct file_reader *reader);

/* Reads and checks a whole file.  Returns false if it has reported a problem, or was interrupted. */
bool contents_verify(struct contents *contents, const char *path);

/* Returns the first value of that name in the manifest, or "". */
const char *contents_field(const struct contents *contents, const char *name);

/* Returns the payload of a manifest.  The caller frees it. */
uint8_t *manifest_encode(const struct texts *manifest, size_t *length);

/* Reports that the file or archive has tables of an engine of version 0.7.0. */
void complain_of_tables(const char *name);

/* When the backup was taken, in microseconds since 1970. */
int64_t contents_time(const struct contents *contents);

void contents_free(struct contents *contents);

/* Whether paxoskv keeps its own keys there. */
bool is_reserved_partition(const char *name, size_t length);

/* PostgreSQL counts time from 2000-01-01, and the state hash from 1970-01-01. */
#define POSTGRES_EPOCH_US UINT64_C(946684800000000)

#endif /* BACKUP_CONTENTS_H */
