/*
 * base_backup.c - finds room for a copy of the donor, and runs pg_basebackup.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/log_limit.h"
#include "clone.h"
#include "say.h"
#include "supervisor.h"
#include "wait.h"

#define PROGRESS_MS 5000
/* The WAL that the donor writes during the copy is unknown.  Allow for this much, and a twentieth of the data. */
#define WAL_BYTES (UINT64_C(64) << 20)

/* A directory that the copy writes to. */
struct destination
{
	const char *path;
	uint64_t bytes;
};

/* ---------------------------------------------------------------- directories */

/* Returns a new name made of the path and the time, in which the suffix of an earlier clone is not repeated. */
static const char *fresh_path(struct clone *clone, const char *path, const char *suffix)
{
	const char *earlier = strstr(path, suffix);
	int length = (int) (earlier != NULL ? (size_t) (earlier - path) : strlen(path));

	return clone_format(clone, "%.*s%s%lld", length, path, suffix, (long long) time(NULL));
}

/* In a tablespace mapping, a backslash is special only before an equals sign. */
static const char *escape_mapping(struct clone *clone, const char *path)
{
	char *escaped = resize(NULL, 2 * strlen(path) + 1);
	char *end = escaped;

	for (; *path != '\0'; *end++ = *path++)
		if (*path == '=')
			*end++ = '\\';
	*end = '\0';
	return clone_keep(clone, escaped);
}

/* The old database may still use the same location, so the copy gets a subdirectory of it. */
static const char *place_tablespace(struct clone *clone, const char *location, struct texts *command)
{
	const char *path = fresh_path(clone, location, "/paxoskv_clone_");

	texts_add(command, format_text("--tablespace-mapping=%s=%s", escape_mapping(clone, location),
								   escape_mapping(clone, path)));
	if (files_add_external(clone, path))
		return path;
	complain("the donor has a tablespace in \"%s\"\nHINT:  Create that directory here, owned by the server's "
			 "user.",
			 location);
	return NULL;
}

static uint64_t device_of(const char *path)
{
	struct stat status;

	return stat(path, &status) == 0 ? status.st_dev : 0;
}

/* If this node has its WAL on another disk, so will the clone. */
static const char *place_wal(struct clone *clone, struct texts *command)
{
	const char *usual = clone_path(clone, "pg_wal");
	const char *path = clone_keep(clone, realpath(usual, NULL));
	const char *parent;

	if (path == NULL || strcmp(path, usual) == 0)
		return clone->data_directory;
	parent = clone_format(clone, "%s/..", path);
	if (device_of(parent) == device_of(path) && access(parent, W_OK) == 0)
		path = fresh_path(clone, path, ".paxoskv_clone_");
	else
		path = fresh_path(clone, path, "/paxoskv_clone_");
	texts_add(command, format_text("--waldir=%s", path));
	return files_add_external(clone, path) ? path : NULL;
}

/* Checks the file system of "path" against all destinations that are on it. */
static bool check_space(struct clone *clone, const char *path, const struct destination *all, int count)
{
	bool discards = clone->arguments->option[OPTION_DISCARD_OLD] != NULL;
	uint64_t device = device_of(path);
	uint64_t needed = 0;
	uint64_t available;
	struct statvfs disk;

	if (!files_check(statvfs(path, &disk) == 0, "get the free space of", path))
		return false;
	for (int i = 0; i < count; i++)
		needed += device_of(all[i].path) == device ? all[i].bytes : 0;
	available = (uint64_t) disk.f_bavail * disk.f_frsize;
	if (needed > available && discards)
		available += files_old_bytes(clone, device);
	if (needed > available)
		complain("not enough disk space in \"%s\": the copy needs %" PRIu64 " MB, but %" PRIu64
				 " MB are available\n"
				 "HINT:  Free space or enlarge the disk.%s",
				 path, needed >> 20, available >> 20,
				 discards ? "" : " If you do not need the old database, --discard-old deletes it first.");
	return needed <= available;
}

static bool place_all(struct clone *clone, const PGresult *tablespaces, struct texts *command)
{
	int count = PQntuples(tablespaces) + 1;
	struct destination *all = resize(NULL, (size_t) count * sizeof *all);
	bool fits;

	all[0] = (struct destination){place_wal(clone, command), WAL_BYTES};
	fits = all[0].path != NULL;
	for (int i = 1; fits && i < count; i++)
	{
		const char *location = PQgetvalue(tablespaces, i - 1, 0);

		all[i].path = location[0] == '/' ? place_tablespace(clone, location, command) : clone->data_directory;
		all[i].bytes = strtoull(PQgetvalue(tablespaces, i - 1, 1), NULL, 10);
		all[0].bytes += all[i].bytes / 20;
		fits = all[i].path != NULL;
	}
	for (int i = 0; fits && i < count; i++)
		fits = check_space(clone, all[i].path, all, count);
	free(all);
	return fits;
}

bool base_backup_prepare(struct clone *clone, struct texts *command)
{
	static const char *const fixed[] = {"--checkpoint=fast", "--no-manifest", "--no-password", "--progress"};
	const char *copy = clone_path(clone, STAGE_COPYING);
	PGresult *tablespaces;
	bool fits;

	(void) mkdir(clone_path(clone, WORK_DIRECTORY), 0700);
	if (!files_check(mkdir(copy, 0700) == 0, "create directory", copy))
		return false;
	texts_add(command, format_text("%s/pg_basebackup", clone->programs));
	if (!files_check(access(command->item[0], X_OK) == 0, "run", command->item[0]))
		return false;
	for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++)
		texts_add(command, copy_text(fixed[i]));
	texts_add(command, format_text("--pgdata=%s", copy));
	texts_add(command,
			  format_text("--dbname=%s application_name=%s",
						  clone_keep(clone, connection_string(&clone->donor)), donor_hold_name(clone)));
	tablespaces =
		donor_ask(clone,
				  "SELECT pg_catalog.pg_tablespace_location(oid), pg_catalog.pg_tablespace_size(oid)"
				  " FROM pg_catalog.pg_tablespace",
				  NULL, NULL);
	fits = tablespaces != NULL && place_all(clone, tablespaces, command);
	PQclear(tablespaces);
	return fits;
}

/* ---------------------------------------------------------------- the copy */

struct progress
{
	int64_t begun_ms; /* of the first report, which follows the donor's checkpoint */
	int64_t shown_ms;
	bool is_complete;
};

static void show_line(struct progress *progress, const char *line)
{
	char remaining[LOG_LIMIT_TEXT_MAX];
	uint64_t done_kb, total_kb;

	if (sscanf(line, "%" SCNu64 "/%" SCNu64 " kB", &done_kb, &total_kb) != 2)
	{
		if (strcmp(line, "waiting for checkpoint") != 0)
			complain("%s", line);
		return;
	}
	if (progress->begun_ms == 0)
		progress->begun_ms = progress->shown_ms = now_ms();
	if (done_kb == 0 ||
		(now_ms() < progress->shown_ms + PROGRESS_MS && (done_kb < total_kb || progress->is_complete)))
		return;
	progress->shown_ms = now_ms();
	progress->is_complete = done_kb >= total_kb;
	if (progress->is_complete)
		total_kb = done_kb;
	log_limit_duration((uint64_t) (now_ms() - progress->begun_ms) * (total_kb - done_kb) / done_kb,
					   remaining);
	remark("copied %" PRIu64 " of %" PRIu64 " MB (%" PRIu64 "%%), about %s left", done_kb >> 10,
		   total_kb >> 10, 100 * done_kb / total_kb, remaining);
}

/* Returns at the end of the output, which is about one line per second, or after Ctrl-C. */
static void follow(struct clone *clone, int output)
{
	struct progress progress = {0};
	char line[1024];
	size_t length = 0;
	enum wake wake;

	while ((wake = wait_until(output, POLLIN, clone->renew_ms)) != WAKE_INTERRUPTED)
	{
		if (wake == WAKE_LATE)
			donor_renew_hold(clone);
		else if (read(output, &line[length], 1) != 1)
			return;
		else if (line[length] == '\n' || ++length == sizeof line - 1)
		{
			line[length] = '\0';
			show_line(&progress, line);
			donor_follow_epoch(clone);
			length = 0;
		}
	}
}

/* pg_basebackup leaves its WAL streamer running if it is killed, so it needs the supervisor. */
bool base_backup_run(struct clone *clone, const struct texts *command)
{
	const char *password = PQpass(clone->donor.server);
	const struct variable variables[] = {
		{"LC_ALL", "C"}, {password != NULL && password[0] != '\0' ? "PGPASSWORD" : NULL, password}, {0}};
	struct supervisor supervisor;
	struct program_result result = {PROGRAM_UNSUPERVISED, EXIT_FAILURE};
	int output[2];
	int errors;
	bool started;

	remark("copying the database of node %s", clone->donor_id);
	if (!files_check(pipe2(output, O_CLOEXEC) == 0, "start", command->item[0]))
		return false;
	errors = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
	dup2(output[1], STDERR_FILENO);
	close(output[1]);
	started = supervisor_start(&supervisor, -1, command->item, variables, "");
	dup2(errors, STDERR_FILENO);
	close(errors);
	follow(clone, output[0]);
	if (started && interrupt_came())
		supervisor_report_lost_lock(&supervisor);
	if (started)
		result = supervisor_finish(&supervisor);
	close(output[0]);
	return result.end == PROGRAM_EXITED && result.status == 0 && !interrupt_came();
}
