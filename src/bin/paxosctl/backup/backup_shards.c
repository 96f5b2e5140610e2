/*
 * backup_shards.c - backs up all shards of a store into one file (N18).
 *
 * Each shard takes its snapshot while the store holds back moves and transactions across shards.  No chunk is written until the hold
 * is known to have lasted, so a failed attempt can be repeated even on standard output.  The shards' chunks are then interleaved,
 * because a server cancels a backup that is left unread.
 */
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "backup.h"
#include "progress.h"
#include "request.h"
#include "say.h"
#include "shard_list.h"

#define LEAST_ATTEMPTS 3
#define RETRY_MS 200

struct source
{
	const char *name;
	struct connection connection;
	PGresult *row; /* received, but not yet written */
	bool has_ended;
};

struct store_backup
{
	const struct arguments *arguments;
	int64_t timeout_ms;
	const PGresult *shards;
	struct connection control; /* to the first shard, for the hold */
	struct source *sources;
	int count;
	char *trouble; /* why the last attempt has to be repeated */
};

enum attempt
{
	ATTEMPT_DONE,
	ATTEMPT_REPEAT,
	ATTEMPT_FAILED /* and has reported why */
};

/* Takes over the text. */
static enum attempt repeat_because(struct store_backup *backup, char *trouble)
{
	free(backup->trouble);
	backup->trouble = trouble;
	return ATTEMPT_REPEAT;
}

/* ---------------------------------------------------------------- one shard */

/* Connects to a node that has a majority.  An address can have come to mean another cluster, so the ID is checked too (N14). */
static bool connect_to_shard(struct store_backup *backup, struct connection *connection, int shard)
{
	static const struct statement identify = {.query = {BACKUP_ID_QUERY}, .keeps_interrupt = true};
	const char *name = PQgetvalue(backup->shards, shard, SHARD_NAME);
	const char *addresses = PQgetvalue(backup->shards, shard, SHARD_ADDRESSES);
	enum exit_status status = EXIT_DONE;

	for (int left = connection->n_nodes; left > 0 && status == EXIT_DONE; left--)
	{
		PGresult *row = ask(connection, &identify, backup->timeout_ms, &status);
		bool is_right = row != NULL && strcmp(PQgetvalue(row, 0, 0),
											  PQgetvalue(backup->shards, shard, SHARD_CLUSTER_ID)) == 0;

		PQclear(row);
		if (is_right)
			return true;
		connection_leave(connection, NULL);
	}
	if (status == EXIT_DONE)
		complain("could not back up shard \"%s\": another cluster answers at %s\n"
				 "HINT:  Correct its addresses with \"paxosctl shards add\".",
				 name, addresses);
	else if (!interrupt_came())
		complain("could not back up shard \"%s\" at %s\n"
				 "HINT:  paxosctl must be able to log in to each shard with the same credentials. "
				 "To use other addresses, or to bypass a pooler, add %s=ADDRESSES. "
				 "To back up only the shard of --host, add --this-shard.",
				 name, addresses, name);
	return false;
}

static void start_backup(struct store_backup *backup, struct source *source)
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

/* The next attempt begins with the shard's next node. */
static void stop_backup(struct source *source)
{
	if (source->connection.server != NULL && !source->has_ended &&
		PQtransactionStatus(source->connection.server) == PQTRANS_ACTIVE)
		connection_cancel(&source->connection);
	if (source->connection.server != NULL)
		connection_leave(&source->connection, NULL);
	PQclear(source->row);
	source->row = NULL;
	source->has_ended = false;
}

/* ---------------------------------------------------------------- the snapshots */

/* A server has taken its snapshot when it sends its first chunk. */
static enum attempt take_snapshots(struct store_backup *backup)
{
	int64_t until = now_ms() + backup->timeout_ms;

	for (int i = 0; i < backup->count; i++)
		start_backup(backup, &backup->sources[i]);
	for (int i = 0; i < backup->count; i++)
	{
		char *trouble = receive(&backup->sources[i], until);

		if (trouble != NULL)
			return repeat_because(backup, trouble);
	}
	return ATTEMPT_DONE;
}

/* Clients are waiting for this, so it is also done after Ctrl-C. */
static enum attempt release_hold(struct store_backup *backup, const char *token, enum attempt so_far)
{
	const struct statement release = {.query = {"SELECT @paxos_release_shards($1)", {token}, 1},
									  .keeps_interrupt = true};
	bool was_interrupted = interrupt_came();
	PGresult *row;
	bool has_lasted;

	interrupt_forget();
	row = ask(&backup->control, &release, backup->timeout_ms, NULL);
	has_lasted = row != NULL && PQgetvalue(row, 0, 0)[0] == 't';
	PQclear(row);
	if (was_interrupted)
		raise(SIGINT);
	if (has_lasted || so_far != ATTEMPT_DONE)
		return so_far;
	return repeat_because(
		backup, copy_text("the hold on the shards ended before all of them had taken their snapshots"));
}

/* A shard that has been added since the list was read can already own a range. */
static bool check_same_shards(struct store_backup *backup)
{
	PGresult *now;
	bool is_same;

	if (!shard_list_read(&backup->control, backup->timeout_ms, &now))
		return false;
	is_same = PQntuples(now) == backup->count;
	for (int i = 0; i < backup->count && is_same; i++)
		is_same = strcmp(PQgetvalue(now, i, SHARD_NAME), PQgetvalue(backup->shards, i, SHARD_NAME)) == 0 &&
				  strcmp(PQgetvalue(now, i, SHARD_CLUSTER_ID),
						 PQgetvalue(backup->shards, i, SHARD_CLUSTER_ID)) == 0;
	if (!is_same)
		complain("a shard was added, replaced or removed during the backup\nHINT:  Run the backup again.");
	PQclear(now);
	return is_same;
}

/* All connections are made first, to keep the hold short. */
static enum attempt attempt_snapshots(struct store_backup *backup)
{
	static const struct statement hold = {
		.query = {"SELECT @paxos_hold_shards()"}, .no_limit = true, .keeps_interrupt = true};
	enum attempt result;
	PGresult *token;

	for (int i = 0; i < backup->count; i++)
	{
		if (!connect_to_shard(backup, &backup->sources[i].connection, i))
			return ATTEMPT_FAILED;
	}
	if (!connect_to_shard(backup, &backup->control, 0) ||
		(token = ask(&backup->control, &hold, backup->timeout_ms, NULL)) == NULL)
		return ATTEMPT_FAILED;
	result = release_hold(backup, PQgetvalue(token, 0, 0), take_snapshots(backup));
	PQclear(token);
	return result == ATTEMPT_DONE && !check_same_shards(backup) ? ATTEMPT_FAILED : result;
}

/* There are enough attempts to try each node of each shard. */
static bool take_consistent_snapshots(struct store_backup *backup)
{
	int attempts = LEAST_ATTEMPTS;
	enum attempt result;

	for (int i = 0; i < backup->count; i++)
	{
		if (attempts < backup->sources[i].connection.n_nodes)
			attempts = backup->sources[i].connection.n_nodes;
	}
	while ((result = attempt_snapshots(backup)) == ATTEMPT_REPEAT && --attempts > 0 && !interrupt_came())
	{
		remark("starting over: %s", backup->trouble);
		for (int i = 0; i < backup->count; i++)
			stop_backup(&backup->sources[i]);
		(void) wait_until(-1, 0, now_ms() + RETRY_MS);
	}
	if (result == ATTEMPT_REPEAT)
		complain("%s", backup->trouble);
	return result == ATTEMPT_DONE;
}

/* ---------------------------------------------------------------- the file */

static bool write_manifest(const struct store_backup *backup, struct file_writer *writer,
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

static void wait_for_any(const struct store_backup *backup)
{
	struct pollfd *sockets = resize(NULL, (size_t) backup->count * sizeof *sockets);

	for (int i = 0; i < backup->count; i++)
	{
		const struct source *source = &backup->sources[i];

		sockets[i] = (struct pollfd){.fd = source->has_ended ? -1 : PQsocket(source->connection.server),
									 .events = POLLIN};
	}
	(void) poll(sockets, (nfds_t) backup->count, RETRY_MS);
	free(sockets);
}

static uint64_t table_bytes(const struct contents *contents)
{
	uint64_t bytes = 0;

	for (int i = 0; i < contents->n_shards; i++)
		bytes += strtoull(contents_field(&contents->shards[i], "table_bytes"), NULL, 10);
	return bytes;
}

static bool copy_chunks(struct store_backup *backup, struct file_writer *writer, struct contents *contents)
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

bool backup_download_shards(const struct connection *connection, const struct arguments *arguments,
							const PGresult *shards, struct file_writer *writer, struct contents *contents)
{
	struct store_backup backup = {
		.arguments = arguments,
		.timeout_ms = timeout_of(arguments),
		.shards = shards,
		.sources = require_memory(calloc((size_t) PQntuples(shards), sizeof(struct source))),
		.count = PQntuples(shards)};
	bool done = connection_to_addresses(&backup.control, connection, PQgetvalue(shards, 0, SHARD_ADDRESSES));

	for (int i = 0; i < backup.count && done; i++)
	{
		backup.sources[i].name = PQgetvalue(shards, i, SHARD_NAME);
		done = connection_to_addresses(&backup.sources[i].connection, connection,
									   PQgetvalue(shards, i, SHARD_ADDRESSES));
	}
	done = done && take_consistent_snapshots(&backup) && write_manifest(&backup, writer, contents) &&
		   copy_chunks(&backup, writer, contents);
	progress_end();
	for (int i = 0; i < backup.count; i++)
	{
		stop_backup(&backup.sources[i]);
		connection_free(&backup.sources[i].connection);
	}
	connection_free(&backup.control);
	free(backup.sources);
	free(backup.trouble);
	return done;
}
