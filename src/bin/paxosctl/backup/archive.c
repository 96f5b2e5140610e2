/*
 * archive.c - follows the log into an archive directory, takes base backups, and expires old files (Z4, Z5).
 *
 * The directory is the only state, so the archiver can be killed at any time.  Errors of the cluster are retried forever.  Errors of
 * the directory end the program, because nothing that it reports as archived may be missing there.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/bytes.h"

#include "archive_directory.h"
#include "backup.h"
#include "command.h"
#include "request.h"
#include "say.h"
#include "shard_list.h"
#include "times.h"

#define POLL_MS 100
#define SYNC_MS 200
#define REPORT_MS 5000
#define RETRY_MS 2000
#define BACKUP_RETRY_MS 60000
/* A log file is finished, and so can be copied off site, when it reaches either limit. */
#define LOG_FILE_MS 60000
#define LOG_FILE_BYTES (64 << 20)
/* A reply of this size suggests that more entries are waiting. */
#define BUSY_BYTES (64 << 10)

#define BASE_TEMPORARY "base.tmp"
#define LOG_TEMPORARY "log.tmp"

struct archiver
{
	const struct arguments *arguments;
	const char *directory;
	const char *name;
	int64_t retain_us;
	int64_t backup_every_us;
	int lock_fd;
	struct connection connection;
	struct archive files;
	char cluster_id[CLUSTER_ID_DIGITS + 1]; /* "" while the archive is empty */
	uint64_t next;                          /* the first revision that is not archived, or 0 */
	uint64_t unbroken_from;                 /* the log has no gap from this revision to "next" */
	uint64_t backup_needed; /* the newest base backup should not be older than this revision */

	struct file_writer *log; /* NULL between files */
	uint64_t log_first;
	uint64_t log_bytes;
	int64_t finish_ms;
	int64_t sync_ms; /* NEVER if everything is durable */
	int64_t report_ms;

	pid_t child; /* takes a base backup */
	int64_t backup_retry_ms;
};

/* A row of paxos_archive_read(). */
struct batch
{
	PGresult *result;
	const char *cluster_id;
	const char *cluster_name;
	uint64_t base_slot;
	uint64_t backup_needed;
	uint64_t first_slot;
	const uint8_t *entries;
	size_t length;
};

enum step
{
	STEP_BUSY,
	STEP_IDLE,
	STEP_RETRY,
	STEP_FATAL
};

static const struct archive_file *newest_base(const struct archiver *archiver)
{
	const struct archive_files *bases = &archiver->files.bases;

	return bases->count > 0 ? &bases->item[bases->count - 1] : NULL;
}

static bool remove_file(const char *path)
{
	if (unlink(path) == 0 || errno == ENOENT)
		return true;
	complain("could not remove file \"%s\": %s", path, strerror(errno));
	return false;
}

/* Opens a writer on a file of the directory, in place of what an earlier attempt has left. */
static struct file_writer *open_temporary(const struct archiver *archiver, const char *name,
										  enum file_kind kind, const char *cluster_id)
{
	char *path = format_text("%s/%s", archiver->directory, name);
	struct file_writer *writer = remove_file(path) ? writer_open(path, kind, cluster_id) : NULL;

	free(path);
	return writer;
}

/* ---------------------------------------------------------------- the cluster */

static bool read_batch(struct archiver *archiver, struct connection *connection, uint64_t slot,
					   struct batch *batch)
{
	char *number = format_text("%" PRIu64, slot);
	struct statement statement = {
		.query =
			{.text =
				 "SELECT cluster_id, base_slot::pg_catalog.text, backup_needed::pg_catalog.text, "
				 "first_slot::pg_catalog.text, entries, pg_catalog.current_setting('paxoskv.cluster_name') "
				 "FROM @paxos_archive_read($1::bigint)",
			 .values = {number},
			 .count = 1,
			 .binary_result = true},
		.keeps_interrupt = true};
	PGresult *row = ask(connection, &statement, timeout_of(archiver->arguments), NULL);

	free(number);
	if (row == NULL)
		return false;
	*batch = (struct batch){.result = row,
							.cluster_id = PQgetvalue(row, 0, 0),
							.cluster_name = PQgetvalue(row, 0, 5),
							.base_slot = strtoull(PQgetvalue(row, 0, 1), NULL, 10),
							.backup_needed = strtoull(PQgetvalue(row, 0, 2), NULL, 10),
							.first_slot = strtoull(PQgetvalue(row, 0, 3), NULL, 10),
							.entries = (const uint8_t *) PQgetvalue(row, 0, 4),
							.length = (size_t) PQgetlength(row, 0, 4)};
	return true;
}

/* A node that has loaded a snapshot lacks log that the others may still have, so all are asked before a gap is accepted. */
static bool read_next_batch(struct archiver *archiver, struct batch *batch)
{
	for (int left = connection_choices(&archiver->connection) - 1;; left--)
	{
		if (!read_batch(archiver, &archiver->connection, archiver->next, batch))
			return false;
		if (left == 0 || archiver->next == 0 || batch->first_slot <= archiver->next)
			return true;
		PQclear(batch->result);
		connection_leave(&archiver->connection, NULL);
	}
}

/* Lets the cluster trim its log through the revision.  This is idempotent, so it can be retried like a read. */
static bool report(struct archiver *archiver, uint64_t revision)
{
	const struct archive_file *base = newest_base(archiver);
	char *number = format_text("%" PRIu64, revision);
	char *time = base != NULL ? time_text(base->time_us) : NULL;
	struct statement statement = {
		.query = {"SELECT @paxos_archive_report($1, $2::bigint, $3::timestamp with time zone)",
				  {archiver->name, number, time},
				  3},
		.keeps_interrupt = true};
	enum exit_status status = ask_status(&archiver->connection, &statement, timeout_of(archiver->arguments));

	archiver->report_ms = now_ms() + REPORT_MS;
	free(number);
	free(time);
	return status == EXIT_DONE;
}

/* ---------------------------------------------------------------- log files */

static bool finish_log(struct archiver *archiver)
{
	char *path;
	bool finished;

	if (archiver->log == NULL)
		return true;
	path = archive_log_path(archiver->directory, archiver->log_first, archiver->next - 1);
	finished = writer_finish(archiver->log, path);
	archiver->log = NULL;
	archiver->sync_ms = NEVER;
	free(path);
	return finished;
}

static bool begin_log(struct archiver *archiver)
{
	char *path = archive_log_path(archiver->directory, archiver->next, LAST_UNKNOWN);

	archiver->log = writer_open(path, FILE_LOG, archiver->cluster_id);
	if (archiver->log == NULL)
		(void) unlink(path);
	archiver->log_first = archiver->next;
	archiver->log_bytes = 0;
	archiver->finish_ms = now_ms() + LOG_FILE_MS;
	free(path);
	return archiver->log != NULL;
}

static bool append_entries(struct archiver *archiver, const struct batch *batch)
{
	size_t length = LOG_CHUNK_HEAD_BYTES + batch->length;
	uint8_t *payload = resize(NULL, length);
	LogChunkReader reader;
	bool appended;

	put_u64(payload, batch->first_slot);
	memcpy(payload + LOG_CHUNK_HEAD_BYTES, batch->entries, batch->length);
	if (!(appended = log_chunk_open(&reader, payload, length)))
		complain("the server sent malformed log entries");
	appended = appended && (archiver->log != NULL || begin_log(archiver)) &&
			   writer_add_chunk(archiver->log, CHUNK_LOG, payload, length);
	if (appended)
		archiver->next = reader.end_slot;
	archiver->log_bytes += length;
	if (archiver->sync_ms == NEVER)
		archiver->sync_ms = now_ms() + SYNC_MS;
	free(payload);
	return appended;
}

static bool sync_log(struct archiver *archiver)
{
	bool is_durable = archiver->sync_ms == NEVER;

	archiver->sync_ms = NEVER;
	return is_durable || writer_sync(archiver->log);
}

/* Turns the readable part of a partial file into a finished one.  The cluster may no longer have those entries. */
static bool salvage_log(struct archiver *archiver, const struct archive_file *file)
{
	struct file_reader *reader;
	struct file_writer *writer;
	enum read_result result = READ_FAILED;
	uint64_t next = file->first;
	LogChunkReader entries;
	bool salvaged;
	char *path;

	if (archive_partial_is_empty(file))
		return remove_file(file->path);
	if ((reader = archive_open_log(file)) == NULL)
		return false;
	writer = open_temporary(archiver, LOG_TEMPORARY, FILE_LOG, reader->cluster_id);
	while (writer != NULL && (result = archive_read_log(reader, file, &next, &entries)) == READ_CHUNK &&
		   writer_add_chunk(writer, CHUNK_LOG, reader->payload, reader->chunk.length))
		;
	reader_close(reader);
	path = archive_log_path(archiver->directory, file->first, next - 1);
	salvaged = result == READ_END;
	if (salvaged && next > file->first)
		salvaged = writer_finish(writer, path);
	else if (writer != NULL)
		writer_abandon(writer);
	free(path);
	return salvaged && remove_file(file->path);
}

/* ---------------------------------------------------------------- base backups */

/* Keeps the newest base backup that is older than the retention period, since the start of that period is restored from it. */
static bool expire(struct archiver *archiver)
{
	const struct archive *files = &archiver->files;
	int oldest = 0;

	while (oldest + 1 < files->bases.count &&
		   files->bases.item[oldest + 1].time_us <= time_now() - archiver->retain_us)
		oldest++;
	if (oldest == 0)
		return true;
	for (int i = 0; i < oldest; i++)
	{
		if (!remove_file(files->bases.item[i].path))
			return false;
	}
	for (int i = 0; i < files->logs.count; i++)
	{
		if (files->logs.item[i].last <= files->bases.item[oldest].first &&
			!remove_file(files->logs.item[i].path))
			return false;
	}
	remark("expired the files before revision %" PRIu64, files->bases.item[oldest].first);
	return archive_scan(&archiver->files, archiver->directory);
}

/* A host name can come to mean another cluster at any time, so the backup's own connection is asked which one it has reached. */
static bool is_same_cluster(struct archiver *archiver, struct connection *connection, const char *cluster_id)
{
	struct batch batch;
	bool is_same;

	connection_pin(connection, connection->at);
	if (!read_batch(archiver, connection, INT64_MAX, &batch))
		return false;
	if (!(is_same = strcmp(batch.cluster_id, cluster_id) == 0))
		complain("the base backup came from another cluster");
	PQclear(batch.result);
	return is_same;
}

static void remove_base_temporary(const struct archiver *archiver)
{
	char *path = format_text("%s/" BASE_TEMPORARY, archiver->directory);

	(void) remove_file(path);
	free(path);
}

static bool take_base(struct archiver *archiver, const char *cluster_id)
{
	struct connection connection = connection_duplicate(&archiver->connection, "");
	struct file_writer *writer = open_temporary(archiver, BASE_TEMPORARY, FILE_BACKUP, cluster_id);
	struct contents contents = {0};
	bool taken = writer != NULL && backup_download(&connection, archiver->arguments, writer, &contents) &&
				 is_same_cluster(archiver, &connection, cluster_id);
	char *path = archive_base_path(archiver->directory, contents.header.slot, contents_time(&contents));

	connection_leave(&connection, NULL);
	if (taken)
		taken = writer_finish(writer, path);
	else if (writer != NULL)
		writer_abandon(writer);
	if (taken)
		remark("took a base backup of revision %" PRIu64, contents.header.slot);
	else
		remove_base_temporary(archiver);
	contents_free(&contents);
	free(path);
	return taken;
}

static void stop_child(struct archiver *archiver)
{
	/* connection_cancel() may have reaped it, in which case its process ID is no longer ours to signal. */
	if (archiver->child != 0 && waitpid(archiver->child, NULL, WNOHANG) == 0)
	{
		kill(archiver->child, SIGKILL);
		waitpid(archiver->child, NULL, 0);
		remove_base_temporary(archiver);
	}
	archiver->child = 0;
}

/* Whether the log that is being archived cannot be restored yet. */
static bool lacks_base(const struct archiver *archiver)
{
	return newest_base(archiver) == NULL || newest_base(archiver)->first + 1 < archiver->unbroken_from;
}

/* A failure of the archive's first base backup is fatal, since it suggests a wrong setup. */
static bool note_end_of_child(struct archiver *archiver)
{
	archiver->child = 0;
	archiver->report_ms = 0;
	if (!archive_scan(&archiver->files, archiver->directory) || !expire(archiver))
		return false;
	if (lacks_base(archiver))
		archiver->backup_retry_ms = now_ms() + RETRY_MS;
	if (newest_base(archiver) != NULL || interrupt_came())
		return true;
	complain("could not take the first base backup");
	return false;
}

/* A base backup runs in a child process, so that the log does not fall behind meanwhile. */
static bool tend_base_backups(struct archiver *archiver)
{
	if (archiver->child != 0)
		return waitpid(archiver->child, NULL, WNOHANG) == 0 || note_end_of_child(archiver);
	if (now_ms() < archiver->backup_retry_ms ||
		(!lacks_base(archiver) && newest_base(archiver)->first >= archiver->backup_needed &&
		 time_now() < newest_base(archiver)->time_us + archiver->backup_every_us))
		return true;
	archiver->backup_retry_ms =
		now_ms() + (archiver->backup_every_us / 1000 < BACKUP_RETRY_MS ? archiver->backup_every_us / 1000
																	   : BACKUP_RETRY_MS);
	if ((archiver->child = fork()) == 0)
	{
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		_exit(take_base(archiver, archiver->cluster_id) ? EXIT_DONE : EXIT_NOT_DONE);
	}
	if (archiver->child < 0)
	{
		complain("could not start a base backup: %s", strerror(errno));
		archiver->child = 0;
	}
	return true;
}

/*
 * Continues at the end of the cluster's log, which makes a base backup due.  The revisions that are left out keep a restore from
 * crossing the break (Z5), and tell a restarted archiver that the backup is still missing.
 */
static enum step start_over(struct archiver *archiver, const char *cluster_id)
{
	struct batch now;
	bool is_held;

	stop_child(archiver);
	if (!finish_log(archiver) || !archive_scan(&archiver->files, archiver->directory))
		return STEP_FATAL;
	if (!read_batch(archiver, &archiver->connection, 0, &now))
		return STEP_RETRY;
	/* The cluster must keep the log that follows the backup, from before that is taken. */
	is_held = report(archiver, now.first_slot - 1);
	PQclear(now.result);
	if (!is_held || now.first_slot <= archiver->next)
		return STEP_RETRY;
	memcpy(archiver->cluster_id, cluster_id, strnlen(cluster_id, CLUSTER_ID_DIGITS));
	archiver->next = archiver->unbroken_from = now.first_slot;
	archiver->backup_retry_ms = 0;
	return STEP_BUSY;
}

/* ---------------------------------------------------------------- following the log */

static bool has_cluster_name(const struct archive_file *base, const char *name)
{
	struct file_reader *reader = reader_open(base->path, FILE_BACKUP);
	struct contents contents = {0};
	bool has = reader != NULL && contents_read(&contents, reader) == READ_CHUNK &&
			   strcmp(contents_field(&contents, "cluster_name"), name) == 0;

	if (reader != NULL)
		reader_close(reader);
	contents_free(&contents);
	return has;
}

static enum step take_batch(struct archiver *archiver, const struct batch *batch)
{
	const struct archive_file *base = newest_base(archiver);
	bool is_foreign = archiver->cluster_id[0] != '\0' && strcmp(archiver->cluster_id, batch->cluster_id) != 0;

	/* A restored cluster may take over the directory, because its revisions follow all that are in it.  A drill's must not. */
	if (is_foreign &&
		(batch->base_slot < archiver->next || (base != NULL && !has_cluster_name(base, batch->cluster_name))))
	{
		complain("directory \"%s\" holds the archive of another cluster\n"
				 "DETAIL:  The archive is of cluster %s, and the server belongs to cluster %s.\n"
				 "HINT:  Use a new directory. Only a restored cluster with the same paxoskv.cluster_name can "
				 "continue an archive.",
				 archiver->directory, archiver->cluster_id, batch->cluster_id);
		return STEP_FATAL;
	}
	if (archiver->next == 0)
		return start_over(archiver, batch->cluster_id);
	if (batch->base_slot >= archiver->next)
		remark("the cluster has been restored or recovered; taking a new base backup");
	else if (batch->first_slot > archiver->next)
		complain("the archive has a gap: the cluster no longer has revisions %" PRIu64 " to %" PRIu64 "\n"
				 "DETAIL:  No revision from the start of the gap to the new base backup can be restored.\n"
				 "HINT:  Keep the archiver running, or increase paxoskv.max_archive_retention.",
				 archiver->next, batch->first_slot - 1);
	/* Z5: the cluster names only the latest such change, so none of the log before it can be trusted either. */
	else if (batch->backup_needed >= archiver->next)
		complain("revision %" PRIu64 " made a change that is not in the log; taking a new base backup\n"
				 "DETAIL:  No revision from %" PRIu64 " to that backup can be restored.",
				 batch->backup_needed, archiver->next);
	else
	{
		/* Z5: a recovery has changed the state outside of the log. */
		if (batch->backup_needed > archiver->backup_needed)
		{
			archiver->backup_needed = batch->backup_needed;
			archiver->backup_retry_ms = 0;
		}
		if (batch->length > 0 && !append_entries(archiver, batch))
			return STEP_FATAL;
		return batch->length >= BUSY_BYTES ? STEP_BUSY : STEP_IDLE;
	}
	return start_over(archiver, batch->cluster_id);
}

static enum step step(struct archiver *archiver)
{
	struct batch batch;
	enum step result;

	/* A failover can make the next read take seconds, and what has been received should not wait for that. */
	if (now_ms() + POLL_MS >= archiver->sync_ms && !sync_log(archiver))
		return STEP_FATAL;
	/* This comes before the read, so that the last file is also finished when the cluster has been lost. */
	if ((archiver->log_bytes >= LOG_FILE_BYTES || now_ms() >= archiver->finish_ms) && !finish_log(archiver))
		return STEP_FATAL;
	if (!read_next_batch(archiver, &batch))
		return sync_log(archiver) ? STEP_RETRY : STEP_FATAL;
	result = take_batch(archiver, &batch);
	PQclear(batch.result);
	if (result == STEP_RETRY || result == STEP_FATAL)
		return result;
	if (now_ms() >= archiver->report_ms)
	{
		if (!sync_log(archiver))
			return STEP_FATAL;
		(void) report(archiver, archiver->next - 1);
	}
	return tend_base_backups(archiver) ? result : STEP_FATAL;
}

/* ---------------------------------------------------------------- startup */

static bool lock_directory(struct archiver *archiver)
{
	if ((mkdir(archiver->directory, 0700) != 0 && errno != EEXIST) ||
		(archiver->lock_fd = open(archiver->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
		complain("could not open or create directory \"%s\": %s", archiver->directory, strerror(errno));
	/* Any other error means that the file system has no locks. */
	else if (flock(archiver->lock_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
		complain("another archiver is using directory \"%s\"", archiver->directory);
	/* This is checked before the first report, which would move the position of an archive of the same name. */
	else if (access(archiver->directory, W_OK) != 0)
		complain("could not write to directory \"%s\": %s", archiver->directory, strerror(errno));
	else
		return true;
	return false;
}

static bool continue_after(struct archiver *archiver, const struct archive_file *file, enum file_kind kind)
{
	struct file_reader *reader = reader_open(file->path, kind);

	if (reader == NULL)
		return false;
	/* A base backup can have overtaken the log, which must then still be completed.  Another cluster's log cannot be. */
	if (archiver->next == 0 ||
		(file->last >= archiver->next && strcmp(reader->cluster_id, archiver->cluster_id) != 0))
	{
		archiver->next = file->last + 1;
		memcpy(archiver->cluster_id, reader->cluster_id, CLUSTER_ID_DIGITS);
	}
	reader_close(reader);
	return true;
}

static bool find_position(struct archiver *archiver)
{
	const struct archive_files *logs = &archiver->files.logs;
	const struct archive_file *base = newest_base(archiver);

	if ((logs->count > 0 && !continue_after(archiver, &logs->item[logs->count - 1], FILE_LOG)) ||
		(base != NULL && !continue_after(archiver, base, FILE_BACKUP)))
		return false;
	archiver->unbroken_from = archiver->next;
	for (int i = logs->count - 1; i >= 0; i--)
	{
		if (logs->item[i].last + 1 >= archiver->unbroken_from)
			archiver->unbroken_from = logs->item[i].first;
	}
	if (archiver->next != 0)
		remark("resuming after revision %" PRIu64, archiver->next - 1);
	return true;
}

static bool open_archive(struct archiver *archiver)
{
	const struct archive_files *logs = &archiver->files.logs;

	if (!lock_directory(archiver) || !archive_scan(&archiver->files, archiver->directory))
		return false;
	for (int i = 0; i < logs->count; i++)
	{
		if (logs->item[i].last == LAST_UNKNOWN && !salvage_log(archiver, &logs->item[i]))
			return false;
	}
	return archive_scan(&archiver->files, archiver->directory) && find_position(archiver);
}

/* This is only advice, so a failure is left for the archiver's own statements to report. */
static void remark_if_sharded(struct archiver *archiver)
{
	PGresult *shards;

	set_silent(true);
	(void) shard_list_read(&archiver->connection, timeout_of(archiver->arguments), &shards);
	set_silent(false);
	if (shards != NULL)
		remark(
			"archiving only this shard of the store; the revisions of this archive are the slots of its log\n"
			"HINT:  Run an archiver for each shard. Their archives have no common point in time, so also run "
			"\"paxosctl backup\", "
			"which covers all shards consistently.");
	PQclear(shards);
}

/* Runs until Ctrl-C or a fatal error.  A failure of the very first step is fatal too, since it suggests a wrong option. */
static bool follow(struct archiver *archiver)
{
	enum step result = step(archiver);
	bool has_advised = false;

	if (result == STEP_RETRY && !interrupt_came())
		return false;
	while (result != STEP_FATAL && !interrupt_came())
	{
		if (!has_advised && !lacks_base(archiver))
		{
			remark_if_sharded(archiver);
			has_advised = true;
		}
		if (result != STEP_BUSY &&
			wait_until(-1, 0, now_ms() + (result == STEP_IDLE ? POLL_MS : RETRY_MS)) == WAKE_INTERRUPTED)
			break;
		result = step(archiver);
	}
	return result != STEP_FATAL && finish_log(archiver);
}

enum exit_status run_archive(struct session *session, const struct arguments *arguments)
{
	struct archiver archiver = {.arguments = arguments,
								.directory = arguments->words[0],
								.name = option_or(arguments, OPTION_NAME, "default"),
								.lock_fd = -1,
								.connection = connection_duplicate(&session->connection, DIRECT_OPTIONS),
								.sync_ms = NEVER};
	bool stopped_cleanly;

	interrupt_on_termination(true);
	stopped_cleanly =
		duration_parse(option_or(arguments, OPTION_RETAIN, "7d"), "--retain", &archiver.retain_us) &&
		duration_parse(option_or(arguments, OPTION_BACKUP_EVERY, "1d"), "--backup-every",
					   &archiver.backup_every_us) &&
		open_archive(&archiver) && follow(&archiver);
	interrupt_on_termination(false);
	stop_child(&archiver);
	if (archiver.log != NULL)
		writer_abandon(archiver.log);
	if (archiver.lock_fd >= 0)
		close(archiver.lock_fd);
	connection_leave(&archiver.connection, NULL);
	archive_free(&archiver.files);
	return stopped_cleanly ? EXIT_DONE : EXIT_NOT_DONE;
}

enum exit_status run_drop_archive(struct session *session, const struct arguments *arguments)
{
	struct statement statement = {.query = {"SELECT @paxos_archive_drop($1)", {arguments->words[0]}, 1},
								  .effect = EFFECT_ONCE};
	enum exit_status status;
	PGresult *row = request(session, arguments, &statement, &status);

	if (row != NULL && strcmp(PQgetvalue(row, 0, 0), "t") != 0)
	{
		complain("archive \"%s\" does not exist", arguments->words[0]);
		status = EXIT_NOT_SO;
	}
	PQclear(row);
	return status;
}
