/*
 * backup.c - takes, verifies and lists backups.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive_directory.h"
#include "backup.h"
#include "command.h"
#include "output.h"
#include "progress.h"
#include "request.h"
#include "say.h"
#include "terminal.h"
#include "times.h"

/* Returns 32 hexadecimal digits, as paxos_status() shows them.  The caller frees the result. */
static char *hash_text(struct state_hash hash)
{
	return format_text("%016" PRIx64 "%016" PRIx64, hash.high, hash.low);
}

/* ---------------------------------------------------------------- taking a backup */

struct download
{
	struct file_writer *writer;
	struct contents *contents;
	uint64_t bytes;
	bool failed;
};

const char *backup_parse_chunk(const PGresult *row, SnapshotChunk *chunk, const uint8_t **payload)
{
	const uint8_t *bytes = (const uint8_t *) PQgetvalue(row, 0, 0);
	size_t length = (size_t) PQgetlength(row, 0, 0);

	if (length < SNAPSHOT_CHUNK_HEADER_BYTES || !snapshot_get_chunk(bytes, chunk) ||
		chunk->length != length - SNAPSHOT_CHUNK_HEADER_BYTES ||
		!snapshot_chunk_is_whole(chunk, bytes + SNAPSHOT_CHUNK_HEADER_BYTES))
		return "A chunk was damaged in transit.";
	*payload = bytes + SNAPSHOT_CHUNK_HEADER_BYTES;
	return NULL;
}

void backup_reject(const char *problem)
{
	complain("the server sent an invalid backup\nDETAIL:  %s\n"
			 "HINT:  Run \"paxosctl verify\", and take the backup from another node.",
			 problem);
}

void cancel_silently(void)
{
	set_silent(true);
	raise(SIGINT);
}

static void on_chunk(void *context, const PGresult *row)
{
	struct download *download = context;
	const uint8_t *bytes = (const uint8_t *) PQgetvalue(row, 0, 0);
	size_t length = (size_t) PQgetlength(row, 0, 0);
	const uint8_t *payload;
	const char *problem;
	SnapshotChunk chunk;

	if (download->failed)
		return;
	if ((problem = backup_parse_chunk(row, &chunk, &payload)) == NULL)
		problem = contents_add(download->contents, &chunk, payload);
	if (problem != NULL)
		backup_reject(problem);
	download->failed =
		problem != NULL || (download->writer != NULL && !writer_add(download->writer, bytes, length));
	download->bytes += length;
	if (download->failed)
		cancel_silently();
	else
		progress_show("backing up", download->bytes,
					  strtoull(contents_field(download->contents, "table_bytes"), NULL, 10));
}

bool backup_download(struct connection *connection, const struct arguments *arguments,
					 struct file_writer *writer, struct contents *contents)
{
	struct download download = {.writer = writer, .contents = contents};
	struct statement statement = {.query = {.text = BACKUP_QUERY,
											.values = {arguments->option[OPTION_CONSISTENCY],
													   arguments->option[OPTION_FAST] != NULL ? "t" : "f"},
											.count = 2,
											.on_row = on_chunk,
											.context = &download,
											.binary_result = true},
								  .no_limit = true,
								  .keeps_interrupt = true};
	PGresult *result = ask(connection, &statement, timeout_of(arguments), NULL);
	bool answered = result != NULL;

	PQclear(result);
	progress_end();
	set_silent(false);
	if (download.failed)
		interrupt_forget();
	else if (answered && !contents->is_complete)
		complain("the server sent an incomplete backup");
	return answered && !download.failed && contents->is_complete;
}

static bool check_destination(const char *path, const char *what)
{
	struct stat status;

	if (strcmp(path, "-") == 0 && stdout_is_terminal())
		complain("cannot write %s to a terminal\nHINT:  Name a file, or redirect standard output.", what);
	else if (strcmp(path, "-") != 0 && stat(path, &status) == 0 && !S_ISREG(status.st_mode))
		complain("\"%s\" is not a regular file\nHINT:  Name a file, or use \"-\" for standard output.", path);
	else
		return true;
	return false;
}

/* The list of shards came from a node's own tables, which may have been behind. */
static bool check_is_whole_store(const struct arguments *arguments, const struct contents *contents)
{
	if (!contents->is_shard || arguments->option[OPTION_THIS_SHARD] != NULL)
		return true;
	complain("the cluster is a shard, but did not list the shards of its store\n"
			 "HINT:  Run the backup again, or add --this-shard to back up only this cluster.");
	return false;
}

struct store_download
{
	const struct arguments *arguments;
	struct connection connection;
	struct contents contents;
};

static bool download_store(struct file_writer *writer, void *context)
{
	struct store_download *download = context;
	struct shard_snapshots store = {.verb = "back up", .arguments = download->arguments};
	bool done = snapshots_find_shards(&store, &download->connection) &&
				writer_add_header(writer, store.shards != NULL ? FILE_SHARDS : FILE_BACKUP, NULL);

	if (store.shards != NULL)
		done = done && backup_download_shards(&store, &download->connection, writer, &download->contents);
	else
		done = done &&
			   backup_download(&download->connection, download->arguments, writer, &download->contents) &&
			   check_is_whole_store(download->arguments, &download->contents);
	snapshots_free(&store);
	return done;
}

static void report_backup(const struct contents *contents)
{
	for (int i = 0; i < contents->n_shards; i++)
		remark("backed up shard %s at slot %" PRIu64, contents->shards[i].shard_name,
			   contents->shards[i].header.slot);
	if (contents->is_shard)
		remark("backed up only this shard, at slot %" PRIu64
			   "; backups of other shards are not consistent with it",
			   contents->header.slot);
	else if (contents->n_shards == 0)
		remark("backed up revision %" PRIu64, contents->header.slot);
}

bool backup_write_file(const char *name, const char *what, bool (*fill)(struct file_writer *, void *),
					   void *context)
{
	bool is_stdout = strcmp(name, "-") == 0;
	/* The file behind a symbolic link is replaced, not the link. */
	char *resolved = is_stdout ? NULL : realpath(name, NULL);
	const char *path = resolved != NULL ? resolved : name;
	char *temporary = is_stdout ? copy_text(path) : format_text("%s.%d.partial", path, (int) getpid());
	struct file_writer *writer;
	bool done;

	interrupt_on_termination(true);
	writer = check_destination(path, what) ? writer_create(temporary) : NULL;
	done = writer != NULL && fill(writer, context);
	if (done)
		done = writer_finish(writer, path);
	else if (writer != NULL)
		writer_abandon(writer);
	if (!done && !is_stdout)
		unlink(temporary);
	interrupt_on_termination(false);
	free(temporary);
	free(resolved);
	return done;
}

static enum exit_status take_backup(struct session *session, const struct arguments *arguments)
{
	struct store_download download = {
		.arguments = arguments, .connection = connection_duplicate(&session->connection, DIRECT_OPTIONS)};
	bool done = backup_write_file(arguments->words[0], "a backup", download_store, &download);

	if (done)
		report_backup(&download.contents);
	connection_leave(&download.connection, NULL);
	contents_free(&download.contents);
	return done ? EXIT_DONE : EXIT_NOT_DONE;
}

/* ---------------------------------------------------------------- --list and --verify */

/* A shard's revisions can be higher than its slots (N12), and a backup knows only its slot. */
static const char *position_name(const struct contents *contents)
{
	return contents->is_shard ? "slot" : "revision";
}

/* Takes over the value.  The list of a sharded store's backup begins with one more column. */
static void add_line(PGresult *table, const struct contents *contents, const char *name, char *value)
{
	int row = PQntuples(table);
	int column = 0;

	if (contents->shard_name != NULL)
		PQsetvalue(table, row, column++, (char *) contents->shard_name, (int) strlen(contents->shard_name));
	PQsetvalue(table, row, column++, (char *) name, (int) strlen(name));
	PQsetvalue(table, row, column, value, (int) strlen(value));
	free(value);
}

static void add_lines(PGresult *table, const struct contents *contents)
{
	add_line(table, contents, position_name(contents), format_text("%" PRIu64, contents->header.slot));
	add_line(table, contents, "state_hash", hash_text(contents->header.hash));
	for (int i = 0; i + 1 < contents->manifest.count; i += 2)
	{
		const char *name = contents->manifest.item[i];

		add_line(table, contents, name,
				 strcmp(name, "time") == 0 ? time_text(contents_time(contents))
										   : copy_text(contents->manifest.item[i + 1]));
	}
	add_line(table, contents, "keys", format_text("%" PRIu64, contents->users_keys));
	add_line(table, contents, "request_ids", format_text("%" PRIu64, contents->rows[SNAPSHOT_REQUESTS]));
}

static void print_contents(struct session *session, const struct arguments *arguments,
						   const struct contents *contents)
{
	static const char *const columns[] = {"shard", "item", "value"};
	PGresult *table =
		contents->n_shards > 0 ? make_text_result(columns, 3) : make_text_result(columns + 1, 2);

	if (contents->n_shards == 0)
		add_lines(table, contents);
	for (int i = 0; i < contents->n_shards; i++)
		add_lines(table, &contents->shards[i]);
	print_table(arguments, &session->connection, table);
	PQclear(table);
}

void backup_print_verified(const struct contents *contents)
{
	char *hash = hash_text(contents->header.hash);

	if (contents->shard_name != NULL)
		printf("verified shard %s at slot %" PRIu64 ", state hash %s\n", contents->shard_name,
			   contents->header.slot, hash);
	else
		printf("verified %s %" PRIu64 ", state hash %s\n", position_name(contents), contents->header.slot,
			   hash);
	free(hash);
}

static enum exit_status inspect_backup(struct session *session, const struct arguments *arguments)
{
	struct contents contents = {0};
	bool is_correct = contents_verify(&contents, arguments->words[0]);

	if (is_correct && arguments->option[OPTION_LIST] != NULL)
		print_contents(session, arguments, &contents);
	else if (is_correct && contents.n_shards == 0)
		backup_print_verified(&contents);
	else if (is_correct)
	{
		for (int i = 0; i < contents.n_shards; i++)
			backup_print_verified(&contents.shards[i]);
	}
	if (is_correct && arguments->option[OPTION_VERIFY] != NULL)
		remark("checked only the checksums and the state hash\nHINT:  To prove that the backup can be "
			   "restored, add --restore.");
	contents_free(&contents);
	return is_correct ? EXIT_DONE : interrupt_came() ? EXIT_NOT_DONE : EXIT_NOT_SO;
}

enum exit_status run_backup(struct session *session, const struct arguments *arguments)
{
	const char *const *option = arguments->option;
	bool reads = option[OPTION_VERIFY] != NULL || option[OPTION_LIST] != NULL;

	if (arguments->count > 1 && (reads || option[OPTION_THIS_SHARD] != NULL))
		complain("--verify, --list and --this-shard take only one FILE");
	else if (option[OPTION_RESTORE] != NULL && (option[OPTION_VERIFY] == NULL || option[OPTION_LIST] != NULL))
		complain("--restore needs --verify, and cannot be used with --list");
	else if (option[OPTION_RESTORE] != NULL)
		return backup_prove(arguments);
	else if (!reads)
		return take_backup(session, arguments);
	else if (!is_directory(arguments->words[0]))
		return inspect_backup(session, arguments);
	else
		complain("\"%s\" is a directory\nHINT:  To verify an archive, run \"paxosctl restore --dry-run "
				 "DIRECTORY\" for its checksums, "
				 "or \"paxosctl backup --verify --restore DIRECTORY\".",
				 arguments->words[0]);
	return EXIT_NOT_DONE;
}
