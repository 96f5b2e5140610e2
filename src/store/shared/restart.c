/*
 * restart.c - lets the server restart itself under the same process ID.
 *
 * There is no daemon that could start the server again.  So the postmaster executes its own program once more, from an exit callback.
 * Whatever supervises it sees one process that never ends.
 */
#include "postgres.h"

#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/string.h"
#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "storage/fd.h"
#include "utils/guc.h"

#include "store/shared/restart.h"

/* The postmaster itself has only a few files, and one socket for each address. */
#define FILES_MAX 1024

/* Outlasts the server's shared memory. */
typedef struct RestartRequest
{
	volatile pid_t requester;
	volatile unsigned int limit_s;
} RestartRequest;

static const int stop_signals[] = {SIGINT, SIGTERM, SIGQUIT};

static RestartRequest *request;
static volatile sig_atomic_t is_stopped = false;
static struct sigaction server_actions[NSIG];
static char **arguments;
static int first_output[2];
/* The value of NOTIFY_SOCKET, or NULL, and its first character. */
static char *notify_socket;
static char notify_start;

char **restart_make_arguments(const List *words)
{
	char **array = palloc0((list_length(words) + 1) * sizeof(char *));

	for (int i = 0; i < list_length(words); i++)
		array[i] = list_nth(words, i);
	return array;
}

/* The paths on the original command line may be relative to a directory that the server has left. */
void restart_save_command_line(void)
{
	FILE *file = AllocateFile(COMMAND_LINE_FILE, "r");
	List *words = NIL;
	char *word = NULL;
	size_t size = 0;

	if (file == NULL)
		ereport(FATAL,
				(errcode_for_file_access(), errmsg("could not open file \"%s\": %m", COMMAND_LINE_FILE)));
	while (getdelim(&word, &size, '\0', file) >= 0)
		words = lappend(words, pstrdup(words == NIL ? my_exec_path : word));
	free(word);
	(void) FreeFile(file);
	if (getenv(RESTARTED) == NULL)
		words = list_concat(lappend(words, "-D"),
							list_make5(DataDir, psprintf("--config-file=%s", ConfigFileName),
									   psprintf("--data-directory=%s", DataDir),
									   psprintf("--hba-file=%s", HbaFileName),
									   psprintf("--ident-file=%s", IdentFileName)));
	arguments = restart_make_arguments(words);
	first_output[0] = dup(STDOUT_FILENO);
	first_output[1] = dup(STDERR_FILENO);
}

/* "pg_ctl restart" repeats the options in this file, so a later change of hba_file would never take effect. */
void restart_hide_paths(void)
{
	FILE *file = getenv(RESTARTED) != NULL ? AllocateFile("postmaster.opts", "r+") : NULL;
	const char *line = file != NULL ? pg_get_line(file, NULL) : NULL;
	const char *paths =
		line != NULL
			? strstr(line, psprintf(" \"-D\" \"%s\" \"--config-file=%s\" \"--data-directory=", DataDir,
									ConfigFileName))
			: NULL;

	if (paths != NULL &&
		(pwrite(fileno(file), "\n", 1, paths - line) != 1 || ftruncate(fileno(file), paths - line + 1) != 0))
		ereport(LOG,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", "postmaster.opts")));
	if (file != NULL)
		(void) FreeFile(file);
}

bool restart_pause(long ms)
{
	sigset_t signals;

	(void) sigfillset(&signals);
	(void) sigprocmask(SIG_SETMASK, &signals, NULL);
	(void) sigemptyset(&signals);
	for (size_t i = 0; i < lengthof(stop_signals); i++)
		(void) sigaddset(&signals, stop_signals[i]);
	if (!is_stopped)
		is_stopped = sigtimedwait(&signals, NULL, &(struct timespec){ms / 1000, ms % 1000 * 1000000}) > 0;
	return !is_stopped;
}

void restart_execute(const char *note)
{
	if (notify_socket != NULL)
		notify_socket[0] = notify_start;
	(void) setenv(RESTARTED, note, 1);
	/* The logging collector exits once its pipe is closed. */
	(void) dup2(first_output[0], STDOUT_FILENO);
	(void) dup2(first_output[1], STDERR_FILENO);
	for (int file = STDERR_FILENO + 1; file < FILES_MAX; file++)
		(void) close(file);
	(void) execv(my_exec_path, arguments);
	write_stderr("could not execute \"%s\": %m\n", my_exec_path);
	_exit(1);
}

bool restart_is_requested(void)
{
	return request->requester != 0;
}

static void restart_if_requested(int code, Datum argument)
{
	(void) alarm(0);
	if (restart_is_requested() && restart_pause(0))
		restart_execute("");
}

/* The workers have exited by then, so only the postmaster can watch the time. */
static void on_alarm(int number)
{
	request->requester = getpid();
	(void) kill(getpid(), SIGQUIT);
}

/* A stop signal from anyone else wins over a restart.  systemd must not hear "STOPPING=1" of a restart, or it would kill the server. */
static void on_stop_signal(int number, siginfo_t *sender, void *context)
{
	if (request->requester == 0 || sender->si_pid != request->requester)
		is_stopped = true;
	else if (notify_socket != NULL)
		notify_socket[0] = '\0';
	if (is_stopped)
		(void) alarm(0);
	else if (number == SIGINT && request->limit_s != 0 && signal(SIGALRM, on_alarm) != SIG_ERR)
		(void) alarm(request->limit_s);
	if ((server_actions[number].sa_flags & SA_SIGINFO) != 0)
		server_actions[number].sa_sigaction(number, sender, context);
	else
		server_actions[number].sa_handler(number);
}

void restart_prepare(pg_on_exit_callback at_exit)
{
	request = mmap(NULL, sizeof(RestartRequest), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (request == MAP_FAILED)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	if ((notify_socket = getenv("NOTIFY_SOCKET")) != NULL)
		notify_start = notify_socket[0];
	on_proc_exit(at_exit != NULL ? at_exit : restart_if_requested, (Datum) 0);
	for (size_t i = 0; i < lengthof(stop_signals); i++)
	{
		struct sigaction action;

		(void) sigaction(stop_signals[i], NULL, &action);
		server_actions[stop_signals[i]] = action;
		action.sa_sigaction = on_stop_signal;
		action.sa_flags |= SA_SIGINFO;
		(void) sigaction(stop_signals[i], &action, NULL);
	}
}

void restart_request(int signal_number, unsigned int limit_s)
{
	if (request == NULL)
	{
		ereport(WARNING, (errmsg("the server cannot restart itself, because it cannot read \"%s\"",
								 COMMAND_LINE_FILE)));
		return;
	}
	request->limit_s = limit_s;
	request->requester = MyProcPid;
	(void) kill(PostmasterPid, signal_number);
}
