/*
 * tunnel.c - runs pg_basebackup against the primary, and the other programs of a job.
 */
#include "postgres.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "libpq/pqcomm.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"

#include "pg_compat.h"
#include "physical/senders.h"
#include "physical/tunnel.h"
#include "physical/term/term.h"
#include "store/client/replies.h"
#include "store/shared/restart.h"

#define SOCKET_FILE NODE_DIRECTORY "/.s.PGSQL.5432"
#define LOCK_FILE NODE_DIRECTORY "/lock"
/* Keepalives do not reveal a server that hangs.  But a long checkpoint is silent too, so another login has to decide. */
#define SILENCE_TIMEOUT_MS 10000
#define POLL_MS 20
#define BUFFER_BYTES (128 * 1024)

static const struct control *source; /* NULL during a login or a probe */
/* The one in which the last query has run, or NULL for the usual one.  A job's programs use it too. */
static const char *database;

/* ---------------------------------------------------------------- processes */

static pid_t fork_child(void)
{
	pid_t parent = getpid();
	pid_t child;

	(void) fflush(NULL);
	if ((child = fork()) < 0)
		ereport(LOG, (errmsg("could not fork new process: %m")));
	if (child != 0)
		return child;
	MyProcPid = getpid();
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
		_exit(1);
	return 0;
}

/* All descendants inherit the lock.  Returns -1 if "flags" has LOCK_NB, and a job is running. */
static int lock_out_jobs(int flags)
{
	int lock = open(LOCK_FILE, O_RDWR | O_CREAT, S_IRUSR | S_IWUSR);

	if (lock >= 0 && flock(lock, LOCK_EX | flags) == 0)
		return lock;
	if (errno != EWOULDBLOCK)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not lock file \"%s\": %m", LOCK_FILE)));
	(void) close(lock);
	return -1;
}

void tunnel_run_between_jobs(void (*work)(void))
{
	int lock = lock_out_jobs(LOCK_NB);

	if (lock < 0)
		return;
	work();
	(void) close(lock);
}

pid_t tunnel_start_job(bool (*job)(const struct control *control), const struct control *control)
{
	pid_t child = fork_child();
	sigset_t none;

	/* Both processes set the group, so that it exists whichever runs first. */
	if (child >= 0)
		(void) setpgid(child, 0);
	if (child != 0)
		return child;
	on_exit_reset();
	PG_exception_stack = NULL;
	MyProc = NULL;
	for (int number = 1; number < NSIG; number++)
		(void) signal(number, number == SIGPIPE ? SIG_IGN : SIG_DFL);
	(void) sigemptyset(&none);
	(void) sigprocmask(SIG_SETMASK, &none, NULL);
	(void) lock_out_jobs(0);
	_exit(job(control) ? 0 : 1);
}

/* libpq's variables in the server's environment are not meant for this connection. */
pg_noreturn static void execute(List *words)
{
	extern char **environ;
	char **arguments = restart_make_arguments(words);
	List *variables = NIL;

	for (char **variable = environ; *variable != NULL; variable++)
		if (strncmp(*variable, "PG", 2) != 0)
			variables = lappend(variables, *variable);
	arguments[0] =
		psprintf("%.*s/%s", (int) (strrchr(my_exec_path, '/') - my_exec_path), my_exec_path, arguments[0]);
	/* Errors go to the server log, but initdb's advice would mislead there. */
	(void) dup2(open(DEVNULL, O_WRONLY), STDOUT_FILENO);
	(void) execve(arguments[0], arguments, restart_make_arguments(variables));
	ereport(FATAL, (errcode_for_file_access(), errmsg("could not execute \"%s\": %m", arguments[0])));
}

/* The shell only finds the program, as it would for "archive_command". */
bool tunnel_run_from_path(List *words)
{
	pid_t program = fork_child();
	int status = -1;

	if (program == 0)
	{
		(void) dup2(open(DEVNULL, O_WRONLY), STDOUT_FILENO);
		(void) execv("/bin/sh",
					 restart_make_arguments(list_concat(list_make4("sh", "-c", "exec \"$@\"", "sh"), words)));
		_exit(1);
	}
	return program > 0 && waitpid(program, &status, 0) == program && status == 0;
}

/* ---------------------------------------------------------------- the primary */

static bool is_source_alive(void)
{
	const struct control *control = source;
	List *values;
	bool is_alive = control != NULL && tunnel_query(control, "", &values);

	source = control;
	return is_alive;
}

/* Unlike a job, a worker has to obey signals, and can tell when the other node is gone. */
static bool await(Link *link)
{
	struct pollfd socket = {link->socket, link->awaited == WL_SOCKET_READABLE ? POLLIN : POLLOUT, 0};
	bool is_worker = MyBgworkerEntry != NULL && MyProc != NULL;

	for (int n_polls = 1; poll(&socket, 1, POLL_MS) <= 0; n_polls++)
	{
		if (is_worker)
			CHECK_FOR_INTERRUPTS();
		if ((is_worker && !term_node_is_live(link->live_node)) ||
			(n_polls % (SILENCE_TIMEOUT_MS / POLL_MS) == 0 && !is_source_alive()))
			return link_fail(link, "That node did not answer.");
	}
	return true;
}

static bool report_failure(const struct control *control, const Link *link)
{
	ereport(LOG,
			(errcode(ERRCODE_CONNECTION_FAILURE),
			 errmsg("paxoskv could not copy from the primary, node %u", control->primary_id),
			 errdetail_internal("%s", link->failure), link->hint != NULL ? errhint("%s", link->hint) : 0));
	return false;
}

static bool log_in(const struct control *control, Link *link, bool is_replication)
{
	*link = (Link){.live_node = control->primary_id, .await = await};
	source = NULL;
	return senders_dial(link, control, NULL, database, is_replication);
}

/* Any database will do for a copy.  A session in template1 holds up CREATE DATABASE, so that comes last. */
static bool open_session(const struct control *control, Link *link, const char *name)
{
	static const char *const databases[] = {NULL, "postgres", "template1"};

	for (size_t i = 0; i < lengthof(databases); i++)
	{
		Reply reply = {0};

		database = name != NULL ? name : databases[i];
		if (!log_in(control, link, false))
			break;
		if (senders_read_reply(link, &reply) == REPLY_READY_FOR_QUERY)
			return true;
		link_close(link);
		if (!reply.lacks_database || name != NULL)
			break;
	}
	return false;
}

static bool run_query(const struct control *control, Link *link, const char *name, const char *sql,
					  List **values)
{
	bool is_good;

	*values = NIL;
	if (!open_session(control, link, name))
		return false;
	source = sql[0] != '\0' ? control : NULL;
	is_good = link_send(link, 'Q', sql, (int) strlen(sql) + 1) &&
			  senders_read_reply(link, &(Reply){.values = values}) == REPLY_READY_FOR_QUERY;
	if (is_good)
		(void) link_send(link, 'X', "", 0);
	link_close(link);
	return is_good;
}

bool tunnel_query(const struct control *control, const char *sql, List **values)
{
	Link link;

	return run_query(control, &link, NULL, sql, values) || report_failure(control, &link);
}

bool tunnel_read_history(const struct control *control, List **lines)
{
	return tunnel_query(control,
						psprintf("SELECT string_to_table(pg_read_file('" XLOGDIR "/%08X.history'), chr(10))",
								 (TimeLineID) control->term),
						lines);
}

const char *tunnel_query_member(const struct control *control, uint32 node_id, const char *database_name,
								const char *sql, List **values)
{
	struct control *redirected = palloc(sizeof(*redirected));
	Link link;

	*redirected = *control;
	redirected->primary_id = node_id;
	return run_query(redirected, &link, database_name, sql, values) ? NULL : link.failure;
}

/* ---------------------------------------------------------------- the program's connections */

static bool write_all(int client, const char *bytes, ssize_t length)
{
	for (ssize_t n; length > 0; bytes += n, length -= n)
		if ((n = write(client, bytes, (size_t) length)) < 0)
			return false;
	return true;
}

/* Returns whether the startup packet asks for a replication connection.  Nothing else in it matters. */
static bool read_startup_packet(int client)
{
	char packet[MAX_STARTUP_PACKET_LENGTH];
	uint32 length;

	if (recv(client, &length, sizeof(length), MSG_WAITALL) != sizeof(length) ||
		(length = pg_ntoh32(length) - sizeof(length)) > sizeof(packet) ||
		recv(client, packet, length, MSG_WAITALL) != (ssize_t) length)
		_exit(1);
	return memmem(packet, length, "replication", sizeof("replication")) != NULL;
}

pg_noreturn static void serve(const struct control *control, int client)
{
	static char bytes[BUFFER_BYTES];
	Link link;

	if (!log_in(control, &link, read_startup_packet(client)) && !report_failure(control, &link))
		_exit(1);
	source = control;
	for (;;)
	{
		struct pollfd sockets[] = {{client, POLLIN, 0}, {link.socket, POLLIN, 0}};
		ssize_t n = link_read(&link, bytes, sizeof(bytes));

		if (n < 0 || !write_all(client, bytes, n))
			_exit(0);
		/* The program's replies must also get through while the primary never pauses, or its sender would time out. */
		if (poll(sockets, lengthof(sockets), n > 0 ? 0 : SILENCE_TIMEOUT_MS) == 0 && n == 0 &&
			!is_source_alive())
			_exit(0);
		if (sockets[0].revents == 0)
			continue;
		if ((n = read(client, bytes, sizeof(bytes))) <= 0 || !link_send_bytes(&link, bytes, (size_t) n))
			_exit(0);
	}
}

static int open_socket(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = SOCKET_FILE};
	int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	/* Whoever connects acts as a superuser, so a group that may read the data directory must not be able to. */
	(void) unlink(SOCKET_FILE);
	if (listener < 0 || bind(listener, (struct sockaddr *) &address, sizeof(address)) != 0 ||
		chmod(SOCKET_FILE, S_IRUSR | S_IWUSR) != 0 || listen(listener, SOMAXCONN) != 0)
		ereport(FATAL,
				(errcode_for_socket_access(), errmsg("could not create socket \"%s\": %m", SOCKET_FILE)));
	return listener;
}

bool tunnel_run(const struct control *control, List *words)
{
	struct pollfd listener = {open_socket(), POLLIN, 0};
	pid_t program = fork_child();
	List *tunnels = NIL;
	int status = -1;
	ListCell *cell;

	if (program == 0)
		execute(words);
	while (program > 0 && waitpid(program, &status, WNOHANG) == 0)
	{
		int client = poll(&listener, 1, POLL_MS) > 0 ? accept(listener.fd, NULL, NULL) : -1;
		pid_t tunnel = client >= 0 ? fork_child() : -1;

		if (tunnel == 0)
			serve(control, client);
		if (tunnel > 0)
			tunnels = lappend_int(tunnels, tunnel);
		if (client >= 0)
			(void) close(client);
	}
	foreach (cell, tunnels)
		if (kill(lfirst_int(cell), SIGKILL) == 0)
			(void) waitpid(lfirst_int(cell), NULL, 0);
	(void) close(listener.fd);
	(void) unlink(SOCKET_FILE);
	return status == 0;
}
