/*
 * backup_shards.c - backs up all shards of a store into one file (N18).
 *
 * No chunk is written until the hold on the shards is known to have lasted, so a failed attempt can be repeated even on standard
 * output.  The shards' chunks are then interleaved, because a server cancels a backup that is left unread.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "backup.h"
#include "progress.h"
#include "request.h"
#include "say.h"

#define POLL_MS 200

/* ---------------------------------------------------------------- the snapshots */

static void start_backup(struct shard_snapshots *backup, struct source *source)
{
	char *text = connection_qualify(&source->connection, BACKUP_QUERY);
	const struct query query = {
		.text = text,
		.values = {"linearizable", backup->arguments->option[OPTION_FAST] != NULL ? "t" : "f"},
		.count = 2,
		.binary_result = true,
		.row_by_row = true};

	/* A failure shows when the first chunk is awaited. */
	(void) query_send(source->connection.server, &query, now_ms() + backup->timeout_ms);
	free(text);
}

/* Receives the next chunk, or the end.  Returns NULL, or the reason for a failure, which the caller frees. */
static char *receive(struct source *source, int64_t until)
{
	PGresult *result = NULL;
	enum wake wake =
		interrupt_came() ? WAKE_INTERRUPTED : query_next_result(source->connection.server, until, &result);
	char *cause = NULL;
	char *trouble;

	if (wake == WAKE_INTERRUPTED)
		return copy_text("canceled");
	if (PQresultStatus(result) == PGRES_SINGLE_TUPLE)
	{
		source->row = result;
		return NULL;
	}
	source->has_ended = PQresultStatus(result) == PGRES_TUPLES_OK;
	if (!source->has_ended)
		cause = wake == WAKE_LATE ? copy_text("timed out waiting for a response")
								  : trouble_text(result, source->connection.server);
	trouble = cause != NULL ? format_text("could not back up shard \"%s\": %s", source->name, cause) : NULL;
	PQclear(result);
	free(cause);
	return trouble;
}

/* A server has taken its snapshot when it sends its first chunk. */
static enum attempt take_snapshots(struct shard_snapshots *backup)
{
	int64_t until = now_ms() + backup->timeout_ms;

	for (int i = 0; i < backup->count; i++)
		start_backup(backup, &backup->sources[i]);
	for (int i = 0; i < backup->count; i++)
	{
		char *trouble = receive(&backup->sources[i], until);

		if (trouble != NULL)
			return snapshots_repeat(backup, trouble);
	}
	return ATTEMPT_DONE;
}

/* ---------------------------------------------------------------- the file */

static bool write_manifest(const struct shard_snapshots *backup, struct file_writer *writer,
						   struct contents *contents)
{
	struct texts manifest = {0};
	const char *problem;
	size_t length;
	uint8_t *row;
	bool written;

	for (int i = 0; i < backup->count; i++)
	{
		texts_add(&manifest, copy_text("shard"));
		texts_add(&manifest, copy_text(backup->sources[i].name));
	}
	row = manifest_encode(&manifest, &length);
	texts_free(&manifest);
	problem =
		contents_add_to_stream(contents, 0, &(SnapshotChunk){.kind = CHUNK_MANIFEST, .length = length}, row);
	if (problem != NULL)
		backup_reject(problem);
	written = problem == NULL && writer_add_stream_number(writer, 0) &&
			  writer_add_chunk(writer, CHUNK_MANIFEST, row, length);
	free(row);
	return written;
}

/* Writes the chunk that was last received. */
static bool copy_chunk(struct source *source, uint32_t stream, struct file_writer *writer,
					   struct contents *contents)
{
	const uint8_t *payload;
	SnapshotChunk chunk;
	const char *problem = backup_parse_chunk(source->row, &chunk, &payload);
	bool copied;

	if (problem == NULL)
		problem = contents_add_to_stream(contents, stream, &chunk, payload);
	if (problem != NULL)
	{
		backup_reject(problem);
		complain("could not back up shard \"%s\"", source->name);
	}
	copied = problem == NULL && writer_add_stream_number(writer, stream) &&
			 writer_add(writer, PQgetvalue(source->row, 0, 0), (size_t) PQgetlength(source->row, 0, 0));
	PQclear(source->row);
	source->row = NULL;
	return copied;
}

/* One shard can be silent for a long time, and the others must be read meanwhile.  Returns false if it has reported an error. */
static bool receive_if_ready(struct source *source)
{
	PGconn *server = source->connection.server;
	char *trouble;

	if (source->has_ended || source->row != NULL ||
		(!interrupt_came() && PQisBusy(server) && PQconsumeInput(server) && PQisBusy(server)) ||
		(trouble = receive(source, NEVER)) == NULL)
		return true;
	progress_end();
	complain("%s", trouble);
	free(trouble);
	return false;
}

static void wait_for_any(const struct shard_snapshots *backup)
{
	struct pollfd *sockets = resize(NULL, (size_t) backup->count * sizeof *sockets);

	for (int i = 0; i < backup->count; i++)
	{
		const struct source *source = &backup->sources[i];

		sockets[i] = (struct pollfd){.fd = source->has_ended ? -1 : PQsocket(source->connection.server),
									 .events = POLLIN};
	}
	(void) poll(sockets, (nfds_t) backup->count, POLL_MS);
	free(sockets);
}

static uint64_t table_bytes(const struct contents *contents)
{
	uint64_t bytes = 0;

	for (int i = 0; i < contents->n_shards; i++)
		bytes += strtoull(contents_field(&contents->shards[i], "table_bytes"), NULL, 10);
	return bytes;
}

static bool copy_chunks(struct shard_snapshots *backup, struct file_writer *writer, struct contents *contents)
{
	uint64_t bytes = 0;

	for (bool has_more = true; has_more; progress_show("backing up", bytes, table_bytes(contents)))
	{
		uint64_t before = bytes;

		has_more = false;
		for (int i = 0; i < backup->count; i++)
		{
			struct source *source = &backup->sources[i];

			if (!receive_if_ready(source))
				return false;
			has_more |= !source->has_ended;
			if (source->row == NULL)
				continue;
			bytes += (uint64_t) PQgetlength(source->row, 0, 0);
			if (!copy_chunk(source, (uint32_t) i + 1, writer, contents))
				return false;
		}
		if (has_more && bytes == before)
			wait_for_any(backup);
	}
	if (!contents->is_complete)
		complain("a shard sent an incomplete backup");
	return contents->is_complete;
}

bool backup_download_shards(struct shard_snapshots *backup, const struct connection *connection,
							struct file_writer *writer, struct contents *contents)
{
	bool done;

	backup->take = take_snapshots;
	done = snapshots_take(backup, connection) && write_manifest(backup, writer, contents) &&
		   copy_chunks(backup, writer, contents);
	progress_end();
	return done;
}
