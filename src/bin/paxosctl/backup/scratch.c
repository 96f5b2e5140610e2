/*
 * scratch.c - sets up a temporary server, and restores a backup into it.
 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "ask.h"
#include "backup.h"
#include "child.h"
#include "request.h"
#include "restore.h"
#include "say.h"
#include "scratch.h"
#include "wait.h"

#define POLL_MS 50
#define OPEN_DIRECTORIES 16
/* The catalogs, and the first segments of the WAL and of the log. */
#define EMPTY_SERVER_MB 100

struct scratch
{
	char *directory;
	char *programs;
	char *conninfo;
	pid_t postmaster;
	FILE *log;
};

/* libpq's variables describe the user's cluster, and must not redirect a connection that is meant for the scratch server. */
static char **hide_libpq_variables(void)
{
	char **original = environ;
	int count = 0;

	while (original[count] != NULL)
		count++;
	environ = require_memory(calloc((size_t) count + 1, sizeof(char *)));
	for (int i = 0, kept = 0; i < count; i++)
	{
		if (strncmp(original[i], "PG", 2) != 0)
			environ[kept++] = original[i];
	}
	return original;
}

static void restore_variables(char **original)
{
	free(environ);
	environ = original;
}

static void show_log(const struct scratch *scratch)
{
	char *line = NULL;
	size_t size = 0;

	rewind(scratch->log);
	while (getline(&line, &size, scratch->log) > 0)
		complain("temporary server: %.*s", (int) strcspn(line, "\n"), line);
	free(line);
	complain(
		"could not start the temporary server\n"
		"HINT:  This command needs paxoskv installed for the PostgreSQL in \"%s\", and space in $TMPDIR.",
		scratch->programs);
}

/* The first word is the name of one of PostgreSQL's programs, and the last is NULL. */
static pid_t start_program(const struct scratch *scratch, const char **words)
{
	char *path = format_text("%s/%s", scratch->programs, words[0]);
	int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
	pid_t child;

	words[0] = path;
	child = child_spawn((char *const *) words, null, fileno(scratch->log), false);
	close(null);
	free(path);
	return child;
}

static const char *temporary_directory(void)
{
	const char *directory = getenv("TMPDIR");

	return directory != NULL && directory[0] == '/' ? directory : "/var/tmp";
}

bool temporary_file_failed(void)
{
	complain("could not use a temporary file in \"%s\": %s\n"
			 "HINT:  Set TMPDIR to a writable directory with room for all keys.",
			 temporary_directory(), strerror(errno));
	return false;
}

FILE *temporary_file_open(void)
{
	char *path = format_text("%s/paxosctl.XXXXXX", temporary_directory());
	int fd = mkostemp(path, O_CLOEXEC);
	FILE *file = fd >= 0 && unlink(path) == 0 ? fdopen(fd, "w+") : NULL;

	if (file == NULL)
		temporary_file_failed();
	free(path);
	return file;
}

static bool make_directory(struct scratch *scratch)
{
	char *directory = format_text("%s/paxosctl.XXXXXX", temporary_directory());

	if (geteuid() == 0)
		complain("cannot start a temporary server as root\nHINT:  Run paxosctl as another user, such as "
				 "postgres.");
	else if (strchr(directory, ',') != NULL ||
			 strlen(directory) + sizeof "/.s.PGSQL.5432" > sizeof((struct sockaddr_un){0}.sun_path))
		complain("cannot create a socket in \"%s\"\nHINT:  Set TMPDIR to a short path without commas.",
				 directory);
	else if ((scratch->log = tmpfile()) == NULL || mkdtemp(directory) == NULL)
		complain("could not create directory \"%s\": %s", directory, strerror(errno));
	else
		scratch->directory = copy_text(directory);
	free(directory);
	return scratch->directory != NULL;
}

/* A backup of version 0.4.0 does not record the size of its indexes. */
static bool check_space(const struct scratch *scratch, const struct contents *base)
{
	const char *bytes = contents_field(base, "disk_bytes");
	uint64_t needed_mb =
		EMPTY_SERVER_MB +
		(strtoull(bytes[0] != '\0' ? bytes : contents_field(base, "table_bytes"), NULL, 10) >> 20);
	struct statvfs disk;
	uint64_t free_mb;

	if (statvfs(scratch->directory, &disk) != 0 || disk.f_blocks == 0 ||
		(free_mb = ((uint64_t) disk.f_bavail * disk.f_frsize) >> 20) >= needed_mb)
		return true;
	complain("not enough disk space for the temporary server in \"%s\"\n"
			 "DETAIL:  It needs about %" PRIu64 " MB, and %" PRIu64 " MB are free.\n"
			 "HINT:  Set TMPDIR to a directory with more space.",
			 scratch->directory, needed_mb, free_mb);
	return false;
}

static bool start_server(struct scratch *scratch)
{
	const char *directory = scratch->directory;
	const char *initdb[] = {"initdb",          "--no-sync",   "--auth=trust",
							"--encoding=UTF8", "--no-locale", "--username=postgres",
							"--pgdata",        directory,     NULL};
	const char *postgres[] = {"postgres",
							  "-D",
							  directory,
							  "-k",
							  directory,
							  "-p",
							  "5432",
							  "--listen_addresses=",
							  "--max_worker_processes=24",
							  "--shared_preload_libraries=paxoskv",
							  "--paxoskv.verify_interval=0",
							  "--paxoskv.node_id=1",
							  "--paxoskv.commit_timeout=1h",
							  "--log_line_prefix=",
							  "--lc_messages=C",
							  "--full_page_writes=off",
							  NULL};

	scratch->programs = child_server_programs();
	if (child_succeeds(start_program(scratch, initdb)))
		scratch->postmaster = start_program(scratch, postgres);
	while (scratch->postmaster > 0 && waitpid(scratch->postmaster, NULL, WNOHANG) == 0)
	{
		if (PQping(scratch->conninfo) == PQPING_OK)
			return true;
		if (wait_until(-1, 0, now_ms() + POLL_MS) == WAKE_INTERRUPTED)
			return false;
	}
	scratch->postmaster = 0;
	if (!interrupt_came())
		show_log(scratch);
	return false;
}

static bool create_extension(const struct connection *model, int64_t timeout_ms)
{
	const struct statement create = {
		.query.text = "CREATE EXTENSION paxoskv", .no_limit = true, .keeps_interrupt = true};
	struct connection connection = connection_duplicate(model, "");
	enum exit_status status;

	connection.accepts_plain_server = true;
	status = ask_status(&connection, &create, timeout_ms);
	connection_leave(&connection, NULL);
	return status == EXIT_DONE;
}

static char *conninfo_of(const struct scratch *scratch)
{
	char *host = escape_quotes(scratch->directory, '\'');
	char *settings = escape_quotes(DIRECT_OPTIONS, '\'');
	char *conninfo =
		format_text("host='%s' port=5432 dbname=postgres user=postgres client_encoding=UTF8 options='%s'",
					host, settings);

	free(settings);
	free(host);
	return conninfo;
}

static enum exit_status restore_into(struct scratch *scratch, const struct restore_plan *plan,
									 struct contents *result)
{
	struct arguments arguments = {.option[OPTION_NO_PASSWORD] = "", .option[OPTION_FAST] = ""};
	struct connection connection = {0};
	bool done;

	arguments.option[OPTION_DBNAME] = scratch->conninfo = conninfo_of(scratch);
	if (!start_server(scratch) || !connection_prepare(&connection, &arguments) ||
		!create_extension(&connection, timeout_of(&arguments)))
		return EXIT_NOT_DONE;
	done = restore_privately(&connection, &arguments, plan) &&
		   (result == NULL || backup_download(&connection, &arguments, NULL, result));
	connection_leave(&connection, NULL);
	return done ? EXIT_DONE : EXIT_NOT_SO;
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *position)
{
	return remove(path);
}

static void remove_server(struct scratch *scratch)
{
	int status;

	if (scratch->postmaster > 0 && waitpid(scratch->postmaster, NULL, WNOHANG) == 0 &&
		kill(scratch->postmaster, SIGQUIT) == 0)
		child_wait(scratch->postmaster, &status);
	if (scratch->directory != NULL &&
		nftw(scratch->directory, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS) != 0)
		complain("could not remove directory \"%s\": %s", scratch->directory, strerror(errno));
	if (scratch->log != NULL)
		fclose(scratch->log);
	free(scratch->directory);
	free(scratch->programs);
	free(scratch->conninfo);
}

enum exit_status scratch_restore(const struct restore_plan *plan, struct contents *result)
{
	char **variables = hide_libpq_variables();
	struct scratch scratch = {0};
	enum exit_status status = EXIT_NOT_DONE;

	if (make_directory(&scratch) && check_space(&scratch, plan_base(plan)))
		status = restore_into(&scratch, plan, result);
	remove_server(&scratch);
	restore_variables(variables);
	return status;
}
