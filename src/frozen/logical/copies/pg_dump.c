/*
 * pg_dump.c - runs the server's own pg_dump and pg_restore, to get the SQL that creates the replicated objects.
 *
 * The whole database is dumped, because --schema leaves out what is in no schema, such as casts.  The archive's table of contents has
 * each object's OID, by which the replicated ones are selected.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "catalog/pg_class.h"
#include "common/string.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/wait_event.h"

#include "pg_compat.h"
#include "frozen/logical/copies/dump_session.h"
#include "frozen/logical/copies/pg_dump.h"
#include "frozen/logical/objects.h"

#define POLL_MS 5
#define DEPENDENCIES_PREFIX ";\tdepends on:"

/* ---------------------------------------------------------------- running a program */

/* What has to be cleaned up after an error. */
static struct
{
	pid_t pid;
	pgsocket listener;
	pgsocket connection;
	int output[2]; /* a pipe */
} child = {0, PGINVALID_SOCKET, PGINVALID_SOCKET, {PGINVALID_SOCKET, PGINVALID_SOCKET}};

static void close_socket(pgsocket *socket)
{
	if (*socket != PGINVALID_SOCKET)
		(void) close(*socket);
	*socket = PGINVALID_SOCKET;
}

/* A postmaster that is process 1 of a container would inherit an orphan, and take its death for a crash. */
static void end_child(int code, Datum argument)
{
	if (child.pid != 0 && kill(child.pid, SIGKILL) == 0)
		while (waitpid(child.pid, NULL, 0) < 0 && errno == EINTR)
			;
	child.pid = 0;
	close_socket(&child.listener);
	close_socket(&child.connection);
	close_socket(&child.output[0]);
	close_socket(&child.output[1]);
}

static char *read_and_close(File file)
{
	off_t size = FileSize(file);
	char *text = palloc((Size) Max(size, 0) + 1);

	if (size < 0 || FileRead(file, text, (int) size, 0, PG_WAIT_EXTENSION) != size)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not read file \"%s\": %m", FilePathName(file))));
	text[size] = '\0';
	FileClose(file);
	return text;
}

/* The server's environment is not passed on, because variables such as PGSERVICE or PGHOSTADDR would redirect the connection. */
static void start_program(char **words, File errors)
{
	const char *libraries = getenv("LD_LIBRARY_PATH");
	char *environment[] = {libraries != NULL ? psprintf("LD_LIBRARY_PATH=%s", libraries) : NULL, NULL};
	char path[MAXPGPATH];
	posix_spawn_file_actions_t files;
	pid_t pid = 0;
	int error;

	strlcpy(path, my_exec_path, sizeof(path));
	get_parent_directory(path);
	join_path_components(path, path, words[0]);
	/* Without PATH, the program would begin its messages by complaining that it cannot find itself. */
	words[0] = pstrdup(path);
	if (pipe2(child.output, O_CLOEXEC) != 0 || !pg_set_noblock(child.output[0]))
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not create a pipe: %m")));
	if ((error = posix_spawn_file_actions_init(&files)) == 0)
	{
		error = posix_spawn_file_actions_adddup2(&files, child.output[1], STDOUT_FILENO);
		if (error == 0)
			error =
				posix_spawn_file_actions_addopen(&files, STDERR_FILENO, FilePathName(errors), O_WRONLY, 0);
		if (error == 0)
			error = posix_spawn(&pid, path, &files, NULL, words, environment);
		(void) posix_spawn_file_actions_destroy(&files);
	}
	errno = error;
	if (error != 0)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not run \"%s\": %m", path),
				 errhint("Install the client programs of PostgreSQL %s on the server.", PG_MAJORVERSION)));
	child.pid = pid;
}

/* Returns the host name for libpq.  A socket in the abstract namespace needs no directory, and leaves nothing behind. */
static char *open_listener(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	uint64 random;
	char *host;
	int length;

	if (!pg_strong_random(&random, sizeof(random)))
		elog(ERROR, "could not generate a random number");
	host = psprintf("@paxoskv-" UINT64_FORMAT, random);
	length = snprintf(address.sun_path, sizeof(address.sun_path), "%s/.s.PGSQL.1", host);
	address.sun_path[0] = '\0';
	if ((child.listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)) < 0 ||
		bind(child.listener, (struct sockaddr *) &address, offsetof(struct sockaddr_un, sun_path) + length) !=
			0 ||
		listen(child.listener, SOMAXCONN) != 0)
		ereport(ERROR, (errcode_for_socket_access(), errmsg("could not create a socket for pg_dump: %m")));
	return host;
}

/* Any local process can connect to such a socket, and queries run as a superuser.  So the kernel must confirm that this is our child. */
static void serve_if_connected(void)
{
	struct ucred peer;
	socklen_t length = sizeof(peer);

	if (child.listener == PGINVALID_SOCKET ||
		(child.connection = accept4(child.listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) < 0)
		return;
	if (getsockopt(child.connection, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0 && peer.pid == child.pid)
	{
		close_socket(&child.listener);
		dump_session_serve(child.connection);
	}
	close_socket(&child.connection);
}

/* Appends what is in the pipe.  We keep its other end open, so there is no end of file. */
static void read_output(StringInfo output)
{
	char piece[BLCKSZ];
	ssize_t length;

	while ((length = read(child.output[0], piece, sizeof(piece))) > 0)
		appendBinaryStringInfo(output, piece, (int) length);
	if (errno != EAGAIN)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not read from a pipe: %m")));
}

/* Older releases of pg_dump crash if an identity column was added to an extension's table. */
pg_noreturn static void report_failure(const char *name, int status, char *message)
{
	ereport(ERROR, (errcode(ERRCODE_EXTERNAL_ROUTINE_EXCEPTION),
					errmsg("program \"%s\" failed: %s", name, wait_result_to_str(status)),
					pg_strip_crlf(message) > 0 ? errdetail_internal("%s", message) : 0,
					wait_result_is_signal(status, SIGSEGV)
						? errhint("Install the latest minor release of PostgreSQL %s.", PG_MAJORVERSION)
						: 0));
}

/* Returns the program's output.  A file would not do for that, because pg_restore does not notice if its last write fails. */
static char *run_program(char **words)
{
	const char *name = words[0];
	StringInfo output = makeStringInfo();
	File errors = OpenTemporaryFile(false);
	int status = -1;
	char *message;

	start_program(words, errors);
	while (waitpid(child.pid, &status, WNOHANG) == 0)
	{
		(void) WaitLatchOrSocket(MyLatch,
								 WL_SOCKET_READABLE | WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
								 child.output[0], POLL_MS, compat_wait_event("PaxoskvSnapshot"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		read_output(output);
		serve_if_connected();
	}
	child.pid = 0;
	read_output(output);
	end_child(0, (Datum) 0);
	CHECK_FOR_INTERRUPTS();
	message = read_and_close(errors);
	if (status != 0)
		report_failure(name, status, message);
	return output->data;
}

/* ---------------------------------------------------------------- selecting the replicated objects */

typedef struct Entry
{
	int id;
	char *dependencies; /* IDs; only set for an entry without an object of its own, such as a comment */
} Entry;

/* An entry is "ID; CATALOG OID ...", and may be followed by a line with its dependencies.  Names have no line breaks here. */
static List *parse_contents(char *contents, Bitmapset **excluded)
{
	List *entries = NIL;
	Oid object = InvalidOid;
	char *rest;

	for (char *line = strtok_r(contents, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
	{
		Placement placement;
		Entry *entry;
		Oid catalog;

		CHECK_FOR_INTERRUPTS();
		if (strncmp(line, DEPENDENCIES_PREFIX, strlen(DEPENDENCIES_PREFIX)) == 0 && entries != NIL &&
			!OidIsValid(object))
			((Entry *) llast(entries))->dependencies = line + strlen(DEPENDENCIES_PREFIX);
		if (line[0] == ';')
			continue;
		entries = lappend(entries, entry = palloc0(sizeof(*entry)));
		if ((entry->id = (int) strtol(line, &line, 10)) <= 0 || line[0] != ';')
			elog(ERROR, "unexpected output from pg_restore: %s", line);
		catalog = (Oid) strtoul(line + 1, &line, 10);
		object = (Oid) strtoul(line, NULL, 10);
		/* ROW SECURITY has its table's OID, but no catalog. */
		placement = object_placement(OidIsValid(catalog) ? catalog : RelationRelationId, object);
		if (placement == PLACED_LOCAL || placement == PLACED_BUILTIN)
			*excluded = bms_add_member(*excluded, entry->id);
	}
	return entries;
}

static bool is_selected(const Entry *entry, const Bitmapset *excluded)
{
	char *rest = entry->dependencies;

	for (int id = entry->id; id > 0; id = rest != NULL ? (int) strtol(rest, &rest, 10) : 0)
		if (bms_is_member(id, excluded))
			return false;
	return true;
}

/* Returns a file for pg_restore --use-list. */
static File select_entries(File archive)
{
	char *words[] = {"pg_restore", "--list", "--verbose", FilePathName(archive), NULL};
	char *contents = run_program(words);
	Bitmapset *excluded = NULL;
	List *entries = parse_contents(contents, &excluded);
	File file = OpenTemporaryFile(false);
	StringInfo list = makeStringInfo();
	ListCell *cell;

	appendStringInfoString(list, ";\n");
	foreach (cell, entries)
		if (is_selected(lfirst(cell), excluded))
			appendStringInfo(list, "%d\n", ((Entry *) lfirst(cell))->id);
	if (FileWrite(file, list->data, list->len, 0, PG_WAIT_EXTENSION) != list->len)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", FilePathName(file))));
	list_free_deep(entries);
	pfree(contents);
	return file;
}

/* ---------------------------------------------------------------- the scripts */

/* Blanks out the psql commands that enclose a script.  Their key is random, so no function's body has the second one. */
static void remove_psql_commands(char *script)
{
	char *first = strstr(script, "\n\\restrict ");
	char *last;
	int length;

	if (first == NULL || first > strstr(script, "\nSET "))
		return;
	length = (int) strcspn(first + 2, "\n");
	if ((last = strstr(first, psprintf("\n\\un%.*s\n", length, first + 2))) != NULL)
		*last = '\0';
	memset(first + 1, ' ', length + 1);
}

static char *script_of(File archive, File list, char *section)
{
	char *words[] = {"pg_restore", "--file=-",   "--verbose",        "--no-tablespaces",
					 section,      "--use-list", FilePathName(list), FilePathName(archive),
					 NULL};
	char *script = run_program(words);

	if (strstr(script + strlen(script) - Min(strlen(script), 256), "-- PostgreSQL database dump complete") ==
		NULL)
		ereport(ERROR, (errcode(ERRCODE_IO_ERROR), errmsg("the output of pg_restore is incomplete")));
	remove_psql_commands(script);
	return script;
}

/* pg_dump writes while it is still connected, when we would not be reading a pipe.  pg_restore rejects a truncated archive. */
static void make_scripts(DumpScripts *scripts)
{
	File archive = OpenTemporaryFile(false);
	char *words[] = {"pg_dump",
					 "--schema-only",
					 "--format=custom",
					 "--compress=0",
					 "--no-sync",
					 "--file",
					 FilePathName(archive),
					 "--no-publications",
					 "--no-subscriptions",
					 "--no-password",
					 "--username=paxoskv",
					 "--dbname=paxoskv",
					 "--port=1",
					 "--host",
					 open_listener(),
					 NULL};
	File list;

	(void) run_program(words);
	list = select_entries(archive);
	scripts->before_rows = script_of(archive, list, "--section=pre-data");
	scripts->after_rows = script_of(archive, list, "--section=post-data");
	FileClose(list);
	FileClose(archive);
}

DumpScripts pg_dump_schema(void)
{
	DumpScripts scripts;

	PG_ENSURE_ERROR_CLEANUP(end_child, (Datum) 0);
	{
		make_scripts(&scripts);
	}
	PG_END_ENSURE_ERROR_CLEANUP(end_child, (Datum) 0);
	return scripts;
}
