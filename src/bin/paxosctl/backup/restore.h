/*
 * restore.h - what the restores of a cluster, of a sharded store and of a part need from each other.
 */
#ifndef RESTORE_H
#define RESTORE_H

#include "exit_status.h"
#include "restore_plan.h"
#include "session.h"

struct buffer
{
	uint8_t *bytes;
	size_t length;
	size_t capacity;
};

/* A restore into one cluster.  The caller sets the first group of fields, and the others to zero. */
struct restore
{
	const struct arguments *arguments;
	const struct restore_plan *plan;
	struct connection connection;
	const char *shard; /* which shard of the backup it gets, or NULL if that has none */
	bool is_private;   /* it goes into a scratch server */
	bool is_skipped;   /* an earlier run has restored it */

	struct buffer unsent;
	struct buffer entries; /* the payload of the next CHUNK_LOG */
	bool has_begun;        /* the cluster is closed */
	bool may_have_begun;
	char *restored_shard; /* the name of the detached shard that the cluster has become, or NULL */
	uint64_t new_base;
	uint64_t log_bytes;
	enum exit_status status; /* of the last statement */
};

/* ---- restore.c; these return false if they have reported an error */

/* Checks that the restores fit the backup: each names one of its shards and, unless one is wanted alone, each shard has one. */
bool restore_check_shards(const struct restore *restores, int count, const struct contents *backup);

/* Reads the base backup once into "contents", and sends each cluster its part.  The restores have the same plan. */
bool restore_send_base(struct restore *restores, int count, struct contents *contents);

/* Commits the restore, waits until the cluster is open, and prints the result. */
bool restore_finish(struct restore *restore);

/* Prints what --dry-run has found. */
void restore_print_plan(const struct restore_plan *plan, const char *shard);

/* Closes the connection, and frees the buffers. */
void restore_release(struct restore *restore);

/* Restores the plan into the empty server, and prints only errors. */
bool restore_privately(const struct connection *connection, const struct arguments *arguments,
					   const struct restore_plan *plan);

/* ---- restore_shards.c */

/* Restores all shards into the clusters that the arguments after the file name, and reattaches them. */
enum exit_status restore_shards(struct session *session, const struct arguments *arguments);

/* ---- restore_part.c */

/* Brings back what --partition and --prefix select. */
enum exit_status restore_part(struct session *session, const struct arguments *arguments);

#endif /* RESTORE_H */
