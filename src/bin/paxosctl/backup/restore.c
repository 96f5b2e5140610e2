/*
 * restore.c - streams a backup, and the archived log after it, into an empty cluster (Z2, Z3).
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "libs/command/row.h"

#include "backup.h"
#include "command.h"
#include "progress.h"
#include "request.h"
#include "restore.h"
#include "say.h"
#include "shard_list.h"
#include "times.h"

/* Chunks are collected up to this size, to save round trips. */
#define SEND_BYTES (1 << 20)
#define POLL_MS 100

static void append(struct buffer *buffer, const void *bytes, size_t length)
{
	if (buffer->length + length > buffer->capacity)
	{
		buffer->capacity = buffer->length + length + SEND_BYTES;
		buffer->bytes = resize(buffer->bytes, buffer->capacity);
	}
	memcpy(buffer->bytes + buffer->length, bytes, length);
	buffer->length += length;
}

static void append_chunk(struct buffer *buffer, SnapshotChunkKind kind, uint8_t table, const void *payload,
						 size_t length)
{
	uint8_t header[SNAPSHOT_CHUNK_HEADER_BYTES];

	snapshot_put_chunk(header, kind, table, payload, length);
	append(buffer, header, sizeof header);
	append(buffer, payload, length);
}

static void append_end(struct buffer *buffer)
{
	static const uint8_t no_rows[8 * SNAPSHOT_TABLES];

	append_chunk(buffer, CHUNK_END, 0, no_rows, sizeof no_rows);
}

/* ---------------------------------------------------------------- statements */

static PGresult *run(struct restore *restore, struct query query, enum effect effect)
{
	struct statement statement = {
		.query = query, .effect = effect, .no_limit = true, .in_transaction = true, .keeps_interrupt = true};

	return ask(&restore->connection, &statement, timeout_of(restore->arguments), &restore->status);
}

static bool begin(struct restore *restore, const void *manifest, size_t length, uint64_t highest)
{
	struct statement start = {.query = {"BEGIN ISOLATION LEVEL READ COMMITTED, READ WRITE"}};
	char *revision;
	PGresult *row;

	restore->status = ask_status(&restore->connection, &start, timeout_of(restore->arguments));
	if (restore->status != EXIT_DONE)
		return false;
	revision = format_text("%" PRIu64, highest);
	row = run(
		restore,
		(struct query){.text = "SELECT @paxos_restore_begin($1, $2::bigint) WHERE " NO_TRANSACTION_TIMEOUT,
					   .values = {manifest, revision},
					   .count = 2,
					   .bytea_length = (int) length},
		EFFECT_NONE);
	restore->has_begun = row != NULL;
	restore->may_have_begun = row == NULL && (interrupt_came() || restore->connection.server == NULL);
	if (row != NULL)
		restore->new_base = strtoull(PQgetvalue(row, 0, 0), NULL, 10);
	PQclear(row);
	free(revision);
	return restore->has_begun;
}

/* The server commits as soon as it has the last chunk, so the outcome is unknown if the reply to that is lost. */
static bool send_unsent(struct restore *restore, enum effect effect)
{
	struct query query = {.text = "SELECT @paxos_restore_write($1)",
						  .values = {(const char *) restore->unsent.bytes},
						  .count = 1,
						  .bytea_length = (int) restore->unsent.length};

	if (restore->unsent.length == 0)
		return true;
	PQclear(run(restore, query, effect));
	restore->unsent.length = 0;
	return restore->status == EXIT_DONE;
}

static bool send_if_full(struct restore *restore)
{
	return restore->unsent.length < SEND_BYTES || send_unsent(restore, EFFECT_NONE);
}

/* ---------------------------------------------------------------- the stream */

bool restore_check_shards(const struct restore *restores, int count, const struct contents *backup)
{
	bool wants_one = restores->is_private || restores->arguments->option[OPTION_SHARD] != NULL;
	char *example;

	for (int i = 0; i < count; i++)
	{
		if (restores[i].shard != NULL && plan_find_shard(backup, restores[i].shard) == NULL)
			return false;
	}
	if (backup->n_shards == 0 || (restores->shard != NULL && (wants_one || count == backup->n_shards)))
		return true;
	example = plan_shard_names(backup, "=ADDRESSES", " ");
	complain("the backup is of a sharded store, and each of its shards needs an empty cluster\n"
			 "HINT:  Run \"paxosctl restore FILE %s\". To restore one lost shard alone, use --shard.",
			 example);
	free(example);
	return false;
}

static bool send_manifest(struct restore *restore, const struct contents *contents)
{
	const struct restore_plan *plan = restore->plan;
	uint64_t highest = contents->header.slot > plan->highest ? contents->header.slot : plan->highest;
	size_t length;
	uint8_t *manifest = manifest_encode(&contents->manifest, &length);
	bool sent = begin(restore, manifest, length, highest);

	free(manifest);
	return sent;
}

/* Passes on the chunk that has just been added to the contents. */
static bool send_chunk(struct restore *restore, const struct contents *contents,
					   const struct file_reader *reader)
{
	const SnapshotChunk *chunk = &reader->chunk;
	bool sent;

	if (chunk->kind == CHUNK_MANIFEST)
		return true;
	append(&restore->unsent, reader->bytes, SNAPSHOT_CHUNK_HEADER_BYTES + chunk->length);
	sent = chunk->kind == CHUNK_HEADER ? send_manifest(restore, contents) : send_if_full(restore);
	if (!sent && restore->shard != NULL)
		complain("could not restore shard \"%s\"", restore->shard);
	return sent;
}

static bool route_chunk(struct restore *restores, int count, const struct contents *contents,
						const struct file_reader *reader)
{
	const struct contents *shard = reader->stream > 0 ? &contents->shards[reader->stream - 1] : NULL;

	if (contents->chunks == 1 && !restore_check_shards(restores, count, contents))
		return false;
	if (!reader->is_sharded)
		return send_chunk(restores, contents, reader);
	for (int i = 0; i < count && shard != NULL; i++)
	{
		if (!restores[i].is_skipped && strcmp(restores[i].shard, shard->shard_name) == 0)
			return send_chunk(&restores[i], shard, reader);
	}
	return true;
}

/* The file is verified again as it is sent, because a pipe can be read only once. */
bool restore_send_base(struct restore *restores, int count, struct contents *contents)
{
	struct file_reader *reader = reader_open(restores->plan->base_path, FILE_BACKUP);
	enum read_result result = READ_FAILED;
	bool ok = reader != NULL;

	while (ok && (result = contents_read(contents, reader)) == READ_CHUNK)
	{
		ok = route_chunk(restores, count, contents, reader);
		progress_show("restoring", reader->position, reader->size);
	}
	if (reader != NULL)
		reader_close(reader);
	return ok && result == READ_END;
}

static bool send_base(struct restore *restore)
{
	struct contents contents = {0};
	bool sent = restore_send_base(restore, 1, &contents);

	contents_free(&contents);
	return sent;
}

static bool send_entries(struct restore *restore)
{
	if (restore->entries.length > 0)
		append_chunk(&restore->unsent, CHUNK_LOG, 0, restore->entries.bytes, restore->entries.length);
	restore->entries.length = 0;
	return send_if_full(restore);
}

static enum visit add_entry(void *context, uint64_t revision, const struct paxos_entry *entry)
{
	struct restore *restore = context;
	const struct restore_plan *plan = restore->plan;
	uint8_t number[LOG_CHUNK_HEAD_BYTES];

	if (restore->entries.length + entry->length > SEND_BYTES && !send_entries(restore))
		return VISIT_FAILED;
	if (restore->entries.length == 0)
	{
		put_u64(number, revision);
		append(&restore->entries, number, sizeof number);
	}
	put_u32(number, entry->length);
	append(&restore->entries, number, sizeof(uint32_t));
	append(&restore->entries, entry->bytes, entry->length);
	restore->log_bytes += entry->length;
	progress_show("replaying", restore->log_bytes, plan->log_bytes);
	return revision < plan->revision ? VISIT_CONTINUE : VISIT_STOP;
}

static bool send_log(struct restore *restore)
{
	enum visit visit;

	if (restore->plan->revision == restore->plan->base_revision)
		return true;
	visit = plan_walk_log(restore->plan, add_entry, restore);
	if (visit == VISIT_CONTINUE)
		complain("the archive changed during the restore");
	return visit == VISIT_STOP && send_entries(restore);
}

/* Canceling a restore means restoring the state of a cluster that has applied nothing. */
static bool send_empty_state(struct restore *restore)
{
	static const uint8_t manifest[ROW_HEADER_BYTES];
	SnapshotHeader header = {.version = SNAPSHOT_VERSION, .config = manifest, .sessions = manifest};
	uint8_t bytes[SNAPSHOT_HEADER_MAX];

	append_chunk(&restore->unsent, CHUNK_HEADER, 0, bytes, snapshot_put_header(bytes, &header));
	append_end(&restore->unsent);
	return begin(restore, manifest, sizeof manifest, 0);
}

/* ---------------------------------------------------------------- the end */

/* The wait has no time limit, because the other nodes copy the whole state. */
static void wait_until_open(struct restore *restore)
{
	struct statement probe = {.query = {"SELECT first_slot FROM @paxos_archive_read(0::bigint)"},
							  .keeps_interrupt = true};
	int64_t remark_ms = now_ms() + timeout_of(restore->arguments);
	enum exit_status status;

	while (true)
	{
		set_silent(true);
		PQclear(ask(&restore->connection, &probe, timeout_of(restore->arguments), &status));
		set_silent(false);
		if (status == EXIT_DONE)
			return;
		if (interrupt_came() || wait_until(-1, 0, now_ms() + POLL_MS) == WAKE_INTERRUPTED)
			break;
		if (now_ms() < remark_ms)
			continue;
		remark("waiting for a majority of the nodes to copy the restored data; Ctrl-C ends only the wait");
		remark_ms = NEVER;
	}
	remark("the cluster opens by itself once a majority of the nodes has the restored data");
}

/* The base backup cannot tell, because a cluster can become a shard in the archived log that follows it. */
static void find_restored_shard(struct restore *restore)
{
	static const struct statement find = {.query = {"SELECT name FROM paxoskv.stat_shard"},
										  .keeps_interrupt = true};
	PGresult *row;

	row = ask_silently(&restore->connection, &find, timeout_of(restore->arguments));
	if (PQntuples(row) > 0 || restore->shard != NULL)
		restore->restored_shard = copy_text(restore->shard != NULL ? restore->shard : PQgetvalue(row, 0, 0));
	PQclear(row);
}

/* A shard's revisions can be higher than its slots (N12), and the server reports slots. */
static void print_result(const struct restore *restore, const char *slot, const char *hash)
{
	if (restore->restored_shard != NULL)
		printf("restored shard %s at slot %s, state hash %s\n", restore->restored_shard, slot, hash);
	else if (restore->arguments->option[OPTION_CANCEL] == NULL)
		printf("restored revision %s, state hash %s\n", slot, hash);
	if (restore->restored_shard == NULL)
		remark("revisions continue after %" PRIu64, restore->new_base);
}

bool restore_finish(struct restore *restore)
{
	static const struct query finish = {.text = "SELECT revision, state_hash FROM @paxos_restore_finish()"};
	PGresult *row;

	if (!send_unsent(restore, EFFECT_NONE))
		return false;
	append_end(&restore->unsent);
	row = send_unsent(restore, EFFECT_ONCE) ? run(restore, finish, EFFECT_NONE) : NULL;
	progress_end();
	if (row == NULL)
	{
		/* The worker commits on its own, so only its own error proves that it has not. */
		restore->status = restore->connection.has_restore_failed ? EXIT_NOT_DONE : EXIT_UNKNOWN;
		return false;
	}
	PQclear(run(restore, (struct query){.text = "COMMIT"}, EFFECT_NONE));
	wait_until_open(restore);
	if (!restore->is_private)
	{
		find_restored_shard(restore);
		print_result(restore, PQgetvalue(row, 0, 0), PQgetvalue(row, 0, 1));
	}
	PQclear(row);
	return true;
}

static enum exit_status explain_failure(const struct restore *restore)
{
	if (restore->status == EXIT_UNKNOWN)
	{
		complain("it is not known whether the restore finished\n"
				 "HINT:  Run it again. If it had finished, it is refused because the cluster holds data.");
		return EXIT_UNKNOWN;
	}
	if (restore->has_begun || restore->may_have_begun)
		complain("the restore did not finish, and the cluster %s closed to clients\n"
				 "HINT:  Run the restore again on the same node, or reopen the empty cluster with \"paxosctl "
				 "restore --cancel\".",
				 restore->has_begun ? "stays" : "may be");
	return EXIT_NOT_DONE;
}

/* Nothing can tell which writes the shard had after the backup, so the user has to judge. */
static void warn_of_single_shard(const struct restore *restore)
{
	complain(
		"WARNING:  this restored only one shard, which serves nothing until it is added to its store again\n"
		"DETAIL:  Its keys go back in time, and those of the other shards do not. Transactions across shards "
		"since the backup "
		"are then half undone, and ranges that have moved to this shard since are lost.\n"
		"HINT:  Make sure that the old cluster of this shard stays down, and run \"paxosctl shards add %s "
		"ADDRESSES\" on another shard, if there is one.",
		restore->restored_shard);
}

void restore_print_plan(const struct restore_plan *plan, const char *shard)
{
	const char *unit = plan->contents.is_shard ? "slot" : "revision";
	char *time;

	for (int i = 0; i < plan->contents.n_shards; i++)
	{
		const struct contents *contents = &plan->contents.shards[i];

		if (shard != NULL && strcmp(shard, contents->shard_name) != 0)
			continue;
		time = time_text(contents_time(contents));
		printf("would restore shard %s at slot %" PRIu64 " (%s)\n", contents->shard_name,
			   contents->header.slot, time);
		free(time);
	}
	if (plan->contents.n_shards > 0)
		return;
	time = time_text(plan->time_us);
	printf("would restore %s %" PRIu64 " (%s) from the backup of %s %" PRIu64 " and %" PRIu64
		   " log entries\n",
		   unit, plan->revision, time, unit, plan->base_revision, plan->revision - plan->base_revision);
	free(time);
}

void restore_release(struct restore *restore)
{
	progress_end();
	connection_leave(&restore->connection, NULL);
	free(restore->restored_shard);
	free(restore->unsent.bytes);
	free(restore->entries.bytes);
}

bool restore_privately(const struct connection *connection, const struct arguments *arguments,
					   const struct restore_plan *plan)
{
	struct restore restore = {.arguments = arguments,
							  .connection = connection_duplicate(connection, ""),
							  .plan = plan,
							  .shard = plan->shard,
							  .is_private = true};
	bool done = send_base(&restore) && send_log(&restore) && restore_finish(&restore);

	restore_release(&restore);
	return done;
}

static bool restore_cluster(struct restore *restore, struct restore_plan *plan)
{
	if (!plan_restore(plan, restore->arguments))
		return false;
	if (restore->arguments->option[OPTION_DRY_RUN] != NULL)
	{
		if (restore->shard != NULL && plan_find_shard(&plan->contents, restore->shard) == NULL)
			return false;
		restore_print_plan(plan, restore->shard);
		return true;
	}
	if (!send_base(restore) || !send_log(restore) || !restore_finish(restore))
		return false;
	if (restore->restored_shard != NULL)
		warn_of_single_shard(restore);
	return true;
}

enum exit_status run_restore(struct session *session, const struct arguments *arguments)
{
	const char *const *option = arguments->option;
	bool is_partial =
		option[OPTION_PARTITION] != NULL || option[OPTION_PREFIX] != NULL || option[OPTION_INTO] != NULL;
	bool cancels = option[OPTION_CANCEL] != NULL;
	struct restore_plan plan = {0};
	struct restore restore = {.arguments = arguments,
							  .plan = &plan,
							  .shard = option[OPTION_SHARD],
							  .connection = connection_duplicate(&session->connection, DIRECT_OPTIONS)};
	bool done = false;

	if (cancels &&
		(arguments->count > 0 || is_partial || option[OPTION_DRY_RUN] != NULL || restore.shard != NULL ||
		 option[OPTION_TO_REVISION] != NULL || option[OPTION_TO_TIME] != NULL))
		complain("--cancel cannot be used with a backup or with other options of restore");
	else if (cancels)
		done = send_empty_state(&restore) && restore_finish(&restore);
	else if (arguments->count == 0)
		complain("usage: paxosctl restore FILE [SHARD=ADDRESSES...] | DIRECTORY | --cancel");
	else if (arguments->count > 1 && (is_partial || restore.shard != NULL))
		complain("too many arguments (%d)\nHINT:  To restore one shard or a part of the data, give the "
				 "cluster with --host.",
				 arguments->count);
	else if (arguments->count > 1)
		return restore_shards(session, arguments);
	else if (is_partial)
		return restore_part(session, arguments);
	else
		done = restore_cluster(&restore, &plan);
	restore_release(&restore);
	plan_free(&plan);
	return done ? EXIT_DONE : explain_failure(&restore);
}
