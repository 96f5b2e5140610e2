/*
 * server.c - reads the settings and the identity of the local server, and stops and starts it.
 *
 * None of this needs a connection or an intact database.
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "utils/pidfile.h"

#include "child.h"
#include "clone.h"
#include "say.h"
#include "wait.h"

#define POLL_MS 100
/* A fast shutdown can hang on a broken database, so an immediate one follows after this time. */
#define FAST_SHUTDOWN_MS 60000
/* A start command may return this long before the server appears. */
#define START_MS 10000

bool clone_pause(void)
{
	return wait_until(-1, 0, now_ms() + POLL_MS) != WAKE_INTERRUPTED;
}

/* ---------------------------------------------------------------- running programs */

/* Starts the server, or only has it print a setting if one is named. */
static pid_t spawn_postgres(struct clone *clone, const char *setting, int output, int errors)
{
	struct texts words = {0};
	pid_t child;

	texts_add(&words, format_text("%s/postgres", clone->programs));
	if (setting != NULL)
		texts_add(&words, format_text("-C%s", setting));
	texts_add(&words, copy_text("-D"));
	texts_add(&words, copy_text(clone->config_directory));
	for (int i = 0; i < clone->server_options.count; i++)
		texts_add(&words, copy_text(clone->server_options.item[i]));
	child = child_spawn(words.item, output, errors, setting == NULL);
	texts_free(&words);
	return child;
}

/* ---------------------------------------------------------------- settings */

/* The library is not loaded, so its settings are unknown unless they are set.  Without a fallback, a failure is reported. */
static const char *read_setting(struct clone *clone, const char *name, const char *fallback)
{
	FILE *output = tmpfile();
	int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
	char *value = NULL;

	if (files_check(output != NULL, "create a file in", P_tmpdir))
	{
		if (child_succeeds(
				spawn_postgres(clone, name, fileno(output), fallback != NULL ? null : STDERR_FILENO)))
			value = read_whole_file(output);
		fclose(output);
	}
	close(null);
	if (clone_keep(clone, value) == NULL || strlen(value) <= 1)
		return fallback;
	value[strlen(value) - 1] = '\0';
	return value;
}

/* postmaster.opts has the program's path, and then each argument in double quotes, with nothing escaped. */
static void read_command_line(struct clone *clone, const char *directory)
{
	const char *line = files_read(clone, clone_format(clone, "%s/postmaster.opts", directory));
	const char *end = strstr(line, "/postgres \"");
	bool is_directory = false;

	/* Option -b means that pg_upgrade was the last to start the server. */
	if (end == NULL || strstr(line, " \"-b\"") != NULL)
		return;
	if (access(clone_format(clone, "%.*s/postgres", (int) (end - line), line), X_OK) == 0)
		clone->programs = clone_keep(clone, copy_bytes(line, (size_t) (end - line)));
	for (const char *word = strchr(end, '"') + 1;; word = end + 3)
	{
		if ((end = strstr(word, "\" \"")) == NULL && (end = strrchr(word, '"')) == NULL)
			return;
		if (!is_directory && strncmp(word, "-D", 2) != 0)
			texts_add(&clone->server_options, copy_bytes(word, (size_t) (end - word)));
		is_directory = strncmp(word, "-D\"", 3) == 0;
		if (strncmp(end, "\" \"", 3) != 0)
			return;
	}
}

static bool find_data_directory(struct clone *clone)
{
	const char *path;

	read_command_line(clone, clone->config_directory);
	if ((path = read_setting(clone, "data_directory", NULL)) == NULL)
	{
		complain("could not read the configuration of the server in \"%s\"\n"
				 "HINT:  Specify the directory that has this node's postgresql.conf.",
				 clone->config_directory);
		return false;
	}
	(void) mkdir(path, 0700);
	clone->data_directory = clone_keep(clone, realpath(path, NULL));
	if (!files_check(clone->data_directory != NULL, "open directory", path))
		return false;
	if (strcmp(clone->data_directory, clone->config_directory) == 0)
		return true;
	/* A copy of a data directory must not lead to the replacement of its original. */
	if (access(clone_format(clone, "%s/postmaster.opts", clone->config_directory), F_OK) == 0)
	{
		complain("the configuration of data directory \"%s\" refers to another one, \"%s\"\n"
				 "HINT:  Correct data_directory, or remove the outdated postmaster.opts.",
				 clone->config_directory, path);
		return false;
	}
	read_command_line(clone, clone->data_directory);
	return true;
}

bool server_inspect(struct clone *clone, const char *directory)
{
	clone->programs = clone_keep(clone, child_server_programs());
	clone->config_directory = clone_keep(clone, realpath(directory, NULL));
	if (!files_check(clone->config_directory != NULL, "open directory", directory) ||
		!find_data_directory(clone))
		return false;
	clone->major = atoi(read_setting(clone, "server_version", "0"));
	clone->node_id = read_setting(clone, "paxoskv.node_id", "1");
	clone->listen = read_setting(clone, "paxoskv.listen", "");
	clone->database = read_setting(clone, "paxoskv.database", "postgres");
	clone->log_directory = read_setting(clone, "paxoskv.log_directory", "paxoskv/pgsql_tmp_log");
	if (clone->log_directory[0] != '/')
		clone->log_directory = clone_path(clone, clone->log_directory);
	clone->server_log = clone_path(clone, "paxoskv_clone.log");
	if (strcmp(read_setting(clone, "archive_mode", "off"), "off") != 0)
		remark("WARNING:  archive_mode is on, and the clone will have the donor's system identifier\n"
			   "HINT:  Give this node a new WAL archive of its own.");
	return true;
}

/* This is no error, because the address may be translated on the way from the other nodes. */
void server_check_address(struct clone *clone, const char *address)
{
	const char *colon = strrchr(address, ':');
	const char *host = address + (address[0] == '[');
	const char *trouble = NULL;

	if (colon == NULL)
		return;
	host = clone_keep(clone, copy_bytes(host, strcspn(host, address[0] == '[' ? "]" : ":")));
	if (strchr(clone->listen, ':') != NULL && strstr(clone->listen, colon) == NULL)
		trouble = "does not have the port of paxoskv.listen";
	else if (connection_probe(host, colon + 1) != NULL)
		trouble = "does not answer";
	if (trouble != NULL)
		complain("WARNING:  address \"%s\" %s\n"
				 "HINT:  If it is wrong, correct it after the clone with paxos_move_node().",
				 address, trouble);
}

/* ---------------------------------------------------------------- the log */

static int open_log_file(struct clone *clone, const char *name)
{
	return open(clone_format(clone, "%s/%s", clone->log_directory, name), O_RDONLY | O_CLOEXEC);
}

bool server_read_log(struct clone *clone, struct plog_metadata *metadata)
{
	bool is_valid = false;

	for (int i = 0; i < 2 && !is_valid; i++)
	{
		int file = open_log_file(clone, i == 0 ? "metadata.1" : "metadata.2");
		uint8_t block[PLOG_BLOCK];

		if (file < 0)
			continue;
		is_valid = read(file, block, PLOG_BLOCK) == PLOG_BLOCK &&
				   format_get_metadata(block, metadata) == FORMAT_GOOD;
		close(file);
	}
	return is_valid;
}

bool server_is_past_copy(struct clone *clone)
{
	struct plog_metadata log;

	/* C4: the promise of an epoch is written along with its configuration. */
	return server_read_log(clone, &log) && log.promise_epoch > clone->copy_epoch;
}

/* This also detects a server in another container, whose processes are invisible. */
static bool check_log_is_unused(struct clone *clone)
{
	int file = open_log_file(clone, "lock");
	bool is_used = file >= 0 && flock(file, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;

	if (file >= 0)
		close(file);
	if (is_used)
		complain(
			"log directory \"%s\" is still in use\nHINT:  Stop the server with the tool that manages it.",
			clone->log_directory);
	return !is_used;
}

/* ---------------------------------------------------------------- processes */

/* A PID file can be stale or missing, but all of a server's processes work in its data directory. */
static bool is_server_process(const struct clone *clone, int pid)
{
	char path[64];
	char text[4096] = "";
	const char *program;

	snprintf(path, sizeof path, "/proc/%d/cwd", pid);
	if (readlink(path, text, sizeof text - 1) < 0 || strcmp(text, clone->data_directory) != 0)
		return false;
	memset(text, 0, sizeof text);
	snprintf(path, sizeof path, "/proc/%d/exe", pid);
	program = readlink(path, text, sizeof text - 1) > 0 ? strrchr(text, '/') : NULL;
	return program != NULL &&
		   (strcmp(program, "/postgres") == 0 || strcmp(program, "/postgres (deleted)") == 0);
}

/* Returns whether the server has any process.  Signal 0 only checks that. */
static bool signal_processes(const struct clone *clone, int signal_number)
{
	bool found = false;
	glob_t all = {0};

	(void) glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &all);
	for (size_t i = 0; i < all.gl_pathc; i++)
	{
		int pid = atoi(all.gl_pathv[i] + strlen("/proc/"));

		found |= is_server_process(clone, pid) && kill(pid, signal_number) == 0;
	}
	globfree(&all);
	return found;
}

static const char *pid_file_line(struct clone *clone, int number)
{
	const char *line = files_read(clone, clone_path(clone, "postmaster.pid"));

	while (--number > 0)
		line = strchr(line, '\n') != NULL ? strchr(line, '\n') + 1 : "";
	return clone_keep(clone, copy_bytes(line, strcspn(line, "\n")));
}

bool server_is_running(struct clone *clone)
{
	return is_server_process(clone, atoi(pid_file_line(clone, LOCK_FILE_LINE_PID)));
}

bool server_stop(struct clone *clone, int signal_number)
{
	int pid = atoi(pid_file_line(clone, LOCK_FILE_LINE_PID));
	int64_t patient_until = 0;

	if (is_server_process(clone, pid))
	{
		const char *link = clone_format(clone, "/proc/%d/fd/2", pid);
		const char *log = clone_keep(clone, realpath(link, NULL));
		struct stat status;

		if (log != NULL && stat(log, &status) == 0 && S_ISREG(status.st_mode) && access(log, W_OK) == 0)
			clone->server_log = log;
		remark("stopping the server");
		(void) kill(pid, signal_number);
		patient_until = now_ms() + FAST_SHUTDOWN_MS;
	}
	while (signal_processes(clone, now_ms() < patient_until ? 0 : SIGQUIT))
		if (!clone_pause())
			return false;
	return check_log_is_unused(clone);
}

/* Returns the postmaster's PID, 0 if the user's command has started it, or -1. */
static pid_t launch(struct clone *clone)
{
	const char *command = clone->arguments->option[OPTION_START_COMMAND];
	pid_t child;
	int log;

	if (command != NULL)
	{
		remark("starting the server");
		if (child_succeeds(child_spawn((char *const[]){"/bin/sh", "-c", (char *) command, NULL},
									   STDERR_FILENO, STDERR_FILENO, false)))
			return 0;
		/* pg_ctl also fails if recovery takes longer than its timeout. */
		return server_is_running(clone) ? 0 : -1;
	}
	log = open(clone->server_log, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (!files_check(log >= 0, "open", clone->server_log))
		return -1;
	remark("starting the server, with its output in \"%s\"", clone->server_log);
	child = spawn_postgres(clone, NULL, log, log);
	close(log);
	return child;
}

/* pg_hba.conf may admit the role through only one of the two. */
static const char *list_addresses(struct clone *clone)
{
	const char *port = pid_file_line(clone, LOCK_FILE_LINE_PORT);
	const char *sockets = pid_file_line(clone, LOCK_FILE_LINE_SOCKET_DIR);
	const char *host = pid_file_line(clone, LOCK_FILE_LINE_LISTEN_ADDR);
	const char *tcp;

	if (host[0] == '\0' || host[0] == '*')
		host = "localhost";
	tcp = clone_format(clone, strchr(host, ':') != NULL ? "[%s]:%s" : "%s:%s", host, port);
	return sockets[0] == '/' ? clone_format(clone, "%s:%s,%s", sockets, port, tcp) : tcp;
}

const char *server_start(struct clone *clone, void (*on_wait)(struct clone *clone))
{
	pid_t child = server_is_running(clone) ? 0 : launch(clone);
	int64_t until = now_ms() + START_MS;

	while (child > 0 ? waitpid(child, NULL, WNOHANG) == 0
					 : child == 0 && (now_ms() < until || server_is_running(clone)))
	{
		if (server_is_running(clone) &&
			strcmp(pid_file_line(clone, LOCK_FILE_LINE_PM_STATUS), PM_STATUS_READY) == 0)
			return list_addresses(clone);
		on_wait(clone);
		if (!clone_pause())
			return NULL;
	}
	complain("the server did not start\nHINT:  Its log has the reason.");
	return NULL;
}
