/*
 * scratch.c - sets up a temporary server, restores a backup into it, and dumps its tables.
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
#include "frozen/inventory.h"
#include "restore.h"
#include "say.h"
#include "scratch.h"
#include "wait.h"

#define SERVER_LOG "server.log"
#define POLL_MS 50
#define OPEN_DIRECTORIES 16
/* The catalogs, and the first segments of the WAL and of the log. */
#define EMPTY_SERVER_MB 100

/* Extensions that cannot be created unless they are preloaded, and the settings that keep them from running jobs. */
static const struct
{
	const char *name;
	const char *settings;
} preloaded[] = {
	{"pg_cron", "cron.max_running_jobs = 0\ncron.log_run = off"},
	{"pg_squeeze", ""},
	{"pgaudit", ""},
	{"timescaledb", "timescaledb.max_background_workers = 0\ntimescaledb.telemetry_level = off"},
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

static bool run_initdb(const struct scratch *scratch, const struct restore_plan *plan, const char *superuser)
{
	bool is_icu = plan->locale_provider[0] == 'i';
	/* For libc, this ends the list. */
	const char *provider = is_icu                            ? "--locale-provider=icu"
						   : plan->locale_provider[0] == 'b' ? "--locale-provider=builtin"
															 : NULL;
	const char *const words[] = {"initdb",
								 "--no-sync",
								 "--auth=trust",
								 "--encoding=UTF8",
								 "--username",
								 superuser,
								 "--pgdata",
								 scratch->directory,
								 "--locale",
								 plan->locale,
								 "--lc-ctype",
								 plan->ctype[0] != '\0' ? plan->ctype : plan->locale,
								 provider,
								 is_icu ? "--icu-locale" : "--builtin-locale",
								 plan->provider_locale,
								 NULL};

	return run_program(scratch, words);
}

/* An installation can have been moved as a whole, so the path is relative to its programs. */
static bool has_library(const struct scratch *scratch, const char *name)
{
	char *path = format_text("%s/" SERVER_LIBRARIES "/%s.so", scratch->programs, name);
	bool exists = access(path, R_OK) == 0;

	free(path);
	return exists;
}

/* The manifest does not list what queued or archived transactions create, so every such extension that is installed is preloaded. */
static bool configure_libraries(const struct scratch *scratch)
{
	char *path = format_text("%s/postgresql.conf", scratch->directory);
	char *libraries = copy_text("paxoskv");
	FILE *file = fopen(path, "ae");
	bool written = file != NULL;

	for (size_t i = 0; written && i < sizeof preloaded / sizeof preloaded[0]; i++)
	{
		char *shorter = libraries;

		if (!has_library(scratch, preloaded[i].name))
			continue;
		written = fprintf(file, "%s\n", preloaded[i].settings) > 0;
		libraries = format_text("%s,%s", shorter, preloaded[i].name);
		free(shorter);
	}
	written = written && fprintf(file, "shared_preload_libraries = '%s'\n", libraries) > 0;
	if (file != NULL && fclose(file) != 0)
		written = false;
	if (!written)
		complain("could not write to file \"%s\": %s", path, strerror(errno));
	free(libraries);
	free(path);
	return written;
}

/* Shows the server's messages that begin with the prefix, along with their details. */
static void show_messages(const struct scratch *scratch, const char *prefix)
{
	char *path = format_text("%s/" SERVER_LOG, scratch->directory);
	FILE *file = fopen(path, "re");
	bool is_shown = false;
	char *line = NULL;
	size_t size = 0;

	while (file != NULL && getline(&line, &size, file) > 0)
	{
		if (line[0] != '\t' && strstr(line, "DETAIL:") != line && strstr(line, "CONTEXT:") != line)
			is_shown = strstr(line, prefix) == line;
		if (is_shown)
			complain("temporary server: %.*s", (int) strcspn(line, "\n"), line);
	}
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
									"--max_locks_per_transaction=512",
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
			show_messages(scratch, "");
			complain("the temporary server did not start\nHINT:  paxoskv must be installed for the "
					 "PostgreSQL in \"%s\".",
					 scratch->programs);
			scratch->postmaster = 0;
			return false;
		}
	}
	return true;
}

/* The backup's DDL can refer to the extension's functions, so they must be in the same schema as they were. */
static bool create_extension(struct scratch *scratch, const char *schema)
{
	PGresult *result;
	char *quoted;
	char *sql;
	bool created;

	scratch->server = PQconnectdb(scratch->conninfo);
	if (schema[0] == '\0')
		schema = "public";
	quoted = PQescapeIdentifier(scratch->server, schema, strlen(schema));
	if (quoted != NULL && strcmp(schema, "public") != 0 && strcmp(schema, "pg_catalog") != 0)
		sql = format_text("CREATE SCHEMA %s; CREATE EXTENSION paxoskv SCHEMA %s", quoted, quoted);
	else
		sql = format_text("CREATE EXTENSION paxoskv SCHEMA %s", quoted != NULL ? quoted : "");
	result = PQexec(scratch->server, sql);
	if (!(created = PQresultStatus(result) == PGRES_COMMAND_OK))
		complain("could not set up the temporary server: %s", PQerrorMessage(scratch->server));
	PQclear(result);
	scratch->schema = copy_text(quoted != NULL ? quoted : "");
	PQfreemem(quoted);
	free(sql);
	return created;
}

/* Every statement of primary mode has the name.  The caller frees the result. */
static char *read_superuser(const struct restore_plan *plan)
{
	const struct contents *base = plan_base(plan);
	uint32_t stream = plan->shard != NULL ? (uint32_t) (base - plan->contents.shards) + 1 : 0;
	struct file_reader *reader = base->steps_bytes > 0 ? reader_open(plan->base_path, FILE_BACKUP) : NULL;
	struct inventory inventory = {0};
	char *name;

	while (reader != NULL && inventory.superuser == NULL && !interrupt_came() &&
		   reader_next(reader) == READ_CHUNK)
	{
		if (reader->stream == stream)
			inventory_add(&inventory, &reader->chunk, reader->payload);
	}
	if (reader != NULL)
		reader_close(reader);
	name = copy_text(inventory.superuser != NULL ? inventory.superuser : "postgres");
	inventory_free(&inventory);
	return name;
}

bool scratch_restore(struct scratch *scratch, const struct restore_plan *plan, const char *superuser)
{
	char *name = superuser != NULL ? copy_text(superuser) : read_superuser(plan);
	char *user = escape_quotes(name, '\'');
	char **variables = hide_libpq_variables();
	struct arguments arguments = {.option[OPTION_NO_PASSWORD] = ""};
	struct connection connection = {0};
	bool restored = make_directory(scratch) && check_space(scratch, plan_base(plan));

	if (restored)
	{
		char *host = escape_quotes(scratch->directory, '\'');

		arguments.option[OPTION_DBNAME] = scratch->conninfo =
			format_text("host='%s' port=5432 dbname=postgres user='%s' client_encoding=UTF8 options='%s'",
						host, user, STREAMING_OPTIONS);
		free(host);
	}
	scratch->is_set_up = restored && run_initdb(scratch, plan, name) && configure_libraries(scratch) &&
						 start_server(scratch) && create_extension(scratch, plan->functions_in) &&
						 connection_prepare(&connection, &arguments);
	restored = scratch->is_set_up && restore_privately(&connection, &arguments, plan);
	/* Only these warnings tell which statements were skipped, and the log is about to be removed. */
	if (scratch->is_set_up)
		show_messages(scratch, "WARNING:");
	restore_variables(variables);
	free(name);
	free(user);
	return restored;
}

/* Newer versions of pg_dump wrap their script in two psql commands, which a server would reject. */
static void blank_psql_commands(char *script)
{
	char *first = strstr(script, "\n\\restrict ");
	char *last = NULL;

	for (char *at = script; first != NULL && (at = strstr(at, "\n\\unrestrict ")) != NULL; at++)
		last = at;
	if (last == NULL)
		return;
	memcpy(first + 1, "--", 2);
	memcpy(last + 1, "--", 2);
}

static bool run_pg_dump(const struct scratch *scratch, const PGresult *quoted_names, bool is_complete,
						const char *path)
{
	const char *const fixed[] = {"pg_dump", "--schema-only", "--format=custom", "--no-sync", "--file",
								 path,      "--dbname",      scratch->conninfo};
	size_t count = sizeof fixed / sizeof fixed[0];
	const char **words =
		require_memory(calloc(count + 2 * (size_t) PQntuples(quoted_names) + 4, sizeof *words));
	bool dumped;

	memcpy(words, fixed, sizeof fixed);
	for (int i = 0; i < PQntuples(quoted_names); i++)
	{
		words[count++] = "--table";
		words[count++] = PQgetvalue(quoted_names, i, 0);
	}
	if (!is_complete)
	{
		words[count++] = "--section=pre-data";
		words[count] = "--no-privileges";
	}
	dumped = run_program(scratch, words);
	free(words);
	return dumped;
}

static char *read_output(const char *path)
{
	FILE *file = fopen(path, "re");
	char *text = file != NULL ? read_whole_file(file) : NULL;

	if (text == NULL)
		complain("could not read file \"%s\": %s", path, strerror(errno));
	if (file != NULL)
		fclose(file);
	return text;
}

/* A line of "pg_restore --list" has the entry's number, the OIDs of its catalog and object, and its type.  An attachment has no OIDs. */
static bool is_entry(const char *line, const char *type)
{
	const char *oids = line + strspn(line, "0123456789;");

	return (strncmp(oids, " 0 0 ", strlen(" 0 0 ")) == 0) == (strstr(type, "ATTACH") != NULL) &&
		   strncmp(oids + strspn(oids, "0123456789 "), type, strlen(type)) == 0;
}

/*
 * pg_dump attaches a partition before it creates its indexes, but a parent that already exists would then have created them too.  If
 * the indexes come first, attaching the partition attaches them as well.
 */
static bool attach_after_indexes(const char *path)
{
	char *list = read_output(path);
	struct texts lines = {0};
	int last = 0;
	FILE *file;
	bool written;

	if (list == NULL)
		return false;
	for (char *rest = list, *line; (line = strsep(&rest, "\n")) != NULL;)
	{
		if (is_entry(line, "TABLE ATTACH ") || is_entry(line, "INDEX ") || is_entry(line, "CONSTRAINT "))
			last = lines.count;
		if (!is_entry(line, "INDEX ATTACH "))
			texts_add(&lines, copy_text(line));
	}
	written = (file = fopen(path, "we")) != NULL;
	for (int pass = 0; pass < 2; pass++)
	{
		for (int i = 0; written && i < lines.count; i++)
		{
			if ((i > last || is_entry(lines.item[i], "TABLE ATTACH ")) == (pass == 1))
				written = fprintf(file, "%s\n", lines.item[i]) > 0;
		}
	}
	if (file != NULL && fclose(file) != 0)
		written = false;
	if (!written)
		complain("could not write to file \"%s\": %s", path, strerror(errno));
	texts_free(&lines);
	free(list);
	return written;
}

char *scratch_dump_tables(const struct scratch *scratch, const PGresult *quoted_names, bool is_complete)
{
	char *dump = format_text("%s/tables.dump", scratch->directory);
	char *list = format_text("%s/tables.list", scratch->directory);
	char *sql = format_text("%s/tables.sql", scratch->directory);
	const char *const write_list[] = {"pg_restore", "--list", "--file", list, dump, NULL};
	const char *const write_sql[] = {
		"pg_restore", "--use-list", list, "--file", sql, dump, is_complete ? NULL : "--no-owner", NULL};
	char **variables = hide_libpq_variables();
	char *script = NULL;

	if (run_pg_dump(scratch, quoted_names, is_complete, dump) && run_program(scratch, write_list) &&
		attach_after_indexes(list) && run_program(scratch, write_sql) && (script = read_output(sql)) != NULL)
		blank_psql_commands(script);
	restore_variables(variables);
	free(dump);
	free(list);
	free(sql);
	return script;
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
	free(scratch->schema);
}
