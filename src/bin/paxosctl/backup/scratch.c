/*
 * scratch.c - sets up a temporary server, and restores a backup into it.
 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "backup.h"
#include "child.h"
#include "restore.h"
#include "say.h"
#include "scratch.h"
#include "wait.h"

#define SERVER_LOG "server.log"
#define POLL_MS 50
#define OPEN_DIRECTORIES 16
/* The catalogs, and the first segments of the WAL and of the log. */
#define EMPTY_SERVER_MB 100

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

/* Starts one of PostgreSQL's programs, with its standard output discarded.  The words end with NULL. */
static pid_t start_program(const struct scratch *scratch, const char *const *words)
{
	struct texts command = {0};
	int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
	int output = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
	pid_t child;

	texts_add(&command, format_text("%s/%s", scratch->programs, words[0]));
	while (*++words != NULL)
		texts_add(&command, copy_text(*words));
	fflush(stdout);
	dup2(null, STDOUT_FILENO);
	child = child_start(command.item, (const struct variable[]){{0}}, NULL);
	dup2(output, STDOUT_FILENO);
	close(output);
	close(null);
	texts_free(&command);
	return child;
}

static bool run_program(const struct scratch *scratch, const char *const *words)
{
	pid_t child = start_program(scratch, words);
	int status;

	if (child > 0 && child_wait(child, &status) && status == 0)
		return true;
	complain("%s failed for the temporary server\n"
			 "HINT:  This command needs PostgreSQL's server programs and paxoskv on this machine, and "
			 "space in $TMPDIR.",
			 words[0]);
	return false;
}

static bool make_directory(struct scratch *scratch)
{
	const char *parent = getenv("TMPDIR");
	char *directory =
		format_text("%s/paxosctl.XXXXXX", parent != NULL && parent[0] == '/' ? parent : "/var/tmp");
	char *self = realpath("/proc/self/exe", NULL);

	if (geteuid() == 0)
		complain("cannot start a temporary server as root\nHINT:  Run paxosctl as another user, such as "
				 "postgres.");
	else if (strchr(directory, ',') != NULL ||
			 strlen(directory) + sizeof "/.s.PGSQL.5432" > sizeof((struct sockaddr_un){0}.sun_path))
		complain("cannot create a socket in \"%s\"\nHINT:  Set TMPDIR to a short path without commas.",
				 directory);
	else if (self == NULL || mkdtemp(directory) == NULL)
		complain("could not create directory \"%s\": %s", directory, strerror(errno));
	else
	{
		char *initdb = format_text("%s/initdb", dirname(self));

		/* Debian's package has paxosctl in /usr/bin, apart from the server. */
		scratch->programs = copy_text(access(initdb, X_OK) == 0 ? dirname(initdb) : SERVER_BINDIR);
		free(initdb);
		scratch->directory = copy_text(directory);
	}
	free(directory);
	free(self);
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

static void show_log(const struct scratch *scratch)
{
	char *path = format_text("%s/" SERVER_LOG, scratch->directory);
	FILE *file = fopen(path, "re");
	char *line = NULL;
	size_t size = 0;

	while (file != NULL && getline(&line, &size, file) > 0)
		complain("temporary server: %.*s", (int) strcspn(line, "\n"), line);
	if (file != NULL)
		fclose(file);
	free(line);
	free(path);
}

/* Like start_program(), but its errors go to SERVER_LOG. */
static pid_t start_with_log(const struct scratch *scratch, const char *const *words)
{
	char *path = format_text("%s/" SERVER_LOG, scratch->directory);
	int log = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	int errors = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
	pid_t child = -1;

	if (log < 0)
		complain("could not create file \"%s\": %s", path, strerror(errno));
	else
	{
		dup2(log, STDERR_FILENO);
		child = start_program(scratch, words);
		dup2(errors, STDERR_FILENO);
		close(log);
	}
	close(errors);
	free(path);
	return child;
}

static bool start_server(struct scratch *scratch)
{
	const char *directory = scratch->directory;
	const char *const postgres[] = {"postgres",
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

	scratch->postmaster = start_with_log(scratch, postgres);
	while (PQping(scratch->conninfo) != PQPING_OK)
	{
		if (wait_until(-1, 0, now_ms() + POLL_MS) == WAKE_INTERRUPTED)
			return false;
		if (scratch->postmaster < 0 || waitpid(scratch->postmaster, NULL, WNOHANG) != 0)
		{
			show_log(scratch);
			complain("the temporary server did not start\nHINT:  paxoskv must be installed for the "
					 "PostgreSQL in \"%s\".",
					 scratch->programs);
			scratch->postmaster = 0;
			return false;
		}
	}
	return true;
}

static bool create_extension(struct scratch *scratch)
{
	PGresult *result;
	bool created;

	scratch->server = PQconnectdb(scratch->conninfo);
	result = PQexec(scratch->server, "CREATE EXTENSION paxoskv");
	if (!(created = PQresultStatus(result) == PGRES_COMMAND_OK))
		complain("could not set up the temporary server: %s", PQerrorMessage(scratch->server));
	PQclear(result);
	return created;
}

static bool run_initdb(const struct scratch *scratch)
{
	return run_program(scratch, (const char *[]){"initdb", "--no-sync", "--auth=trust", "--encoding=UTF8",
												 "--no-locale", "--username=postgres", "--pgdata",
												 scratch->directory, NULL});
}

bool scratch_restore(struct scratch *scratch, const struct restore_plan *plan)
{
	char **variables = hide_libpq_variables();
	struct arguments arguments = {.option[OPTION_NO_PASSWORD] = ""};
	struct connection connection = {0};
	bool restored = make_directory(scratch) && check_space(scratch, plan_base(plan));

	if (restored)
	{
		char *host = escape_quotes(scratch->directory, '\'');

		arguments.option[OPTION_DBNAME] = scratch->conninfo =
			format_text("host='%s' port=5432 dbname=postgres user=postgres client_encoding=UTF8 options='%s'",
						host, STREAMING_OPTIONS);
		free(host);
	}
	scratch->is_set_up = restored && run_initdb(scratch) && start_server(scratch) &&
						 create_extension(scratch) && connection_prepare(&connection, &arguments);
	restored = scratch->is_set_up && restore_privately(&connection, &arguments, plan);
	restore_variables(variables);
	return restored;
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *position)
{
	return remove(path);
}

void scratch_remove(struct scratch *scratch)
{
	int status;

	PQfinish(scratch->server);
	if (scratch->postmaster > 0 && waitpid(scratch->postmaster, NULL, WNOHANG) == 0 &&
		kill(scratch->postmaster, SIGQUIT) == 0)
		child_wait(scratch->postmaster, &status);
	if (scratch->directory != NULL &&
		nftw(scratch->directory, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS) != 0)
		complain("could not remove directory \"%s\": %s", scratch->directory, strerror(errno));
	free(scratch->directory);
	free(scratch->programs);
	free(scratch->conninfo);
}
