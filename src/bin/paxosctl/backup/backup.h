/*
 * backup.h - takes a backup, for "paxosctl backup" and "paxosctl archive".
 */
#ifndef BACKUP_H
#define BACKUP_H

#include "backup_contents.h"
#include "connection.h"
#include "exit_status.h"
#include "shard_snapshots.h"

/* In the select list, the function's rows are streamed.  In FROM, they would be spooled to disk first. */
#define BACKUP_QUERY "SELECT @paxos_backup($1, $2::boolean) WHERE " NO_TRANSACTION_TIMEOUT

/* Verifies a backup as it arrives, and copies it into the writer unless that is NULL.  Returns false if it has reported an error. */
bool backup_download(struct connection *connection, const struct arguments *arguments,
					 struct file_writer *writer, struct contents *contents);

/* Has "fill" write a file, which gets its name only once it is complete.  "-" is standard output.  "what" is for messages. */
bool backup_write_file(const char *name, const char *what, bool (*fill)(struct file_writer *, void *),
					   void *context);

/* Cancels the running statement after its rows have caused an error.  Messages are suppressed until set_silent(false). */
void cancel_silently(void);

/* Returns the ID of the node's cluster to a role that may back up, provided that the node has a majority. */
#define BACKUP_ID_QUERY "SELECT cluster_id FROM @paxos_archive_read(0::bigint)"

/* Takes the chunk out of a row of paxos_backup().  Returns NULL, or a sentence that says what is wrong with it. */
const char *backup_parse_chunk(const PGresult *row, SnapshotChunk *chunk, const uint8_t **payload);

/* Reports such a problem. */
void backup_reject(const char *problem);

/* Prints the result of --verify for a cluster or a shard. */
void backup_print_verified(const struct contents *contents);

/* prove.c: implements --verify --restore. */
enum exit_status backup_prove(const struct arguments *arguments);

/* backup_shards.c: as backup_download(), for the shards that snapshots_find_shards() has found through the connection. */
bool backup_download_shards(struct shard_snapshots *backup, const struct connection *connection,
							struct file_writer *writer, struct contents *contents);

#endif /* BACKUP_H */
