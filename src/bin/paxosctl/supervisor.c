/*
 * supervisor.c - see supervisor.h.
 *
 * The supervisor is a forked copy of paxosctl, and the program's parent.  Three things make it work:
 *
 * It is a child subreaper.  Orphans become its children, even those that have called setsid(), so it has no children
 * exactly when the whole process tree is gone.  A process group would miss daemons, and would take the program out of
 * the terminal's foreground group; this way, input, Ctrl-C and Ctrl-Z reach the program as usual.
 *
 * It inherits the socket of the connection that holds the lock.  If paxosctl is killed, the server sees no end of file,
 * and keeps the lock, until the supervisor has terminated the tree and exited.  The supervisor never reads or writes
 * that socket, but it notices at once when the server closes it.
 *
 * It avoids the signals that are meant for paxosctl: it blocks all that it can, and has a process group and a name of
 * its own.  If it is killed nevertheless, the orphans pass to paxosctl, which terminates them.
 */
#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/prctl.h>
#endif

#include "exit_status.h"
#include "memory.h"
#include "say.h"
#include "supervisor.h"
#include "wait.h"

#ifndef POLLRDHUP
#define POLLRDHUP 0
#endif

#define POLL_MS 20
/* Time for background processes to finish after the program has exited; a logger may still be draining its pipe. */
#define LINGER_MS 1000
/* Time between SIGTERM and SIGKILL.  It is short if the lock is lost, because the next holder may be running already. */
#define GRACE_MS 2000
#define GRACE_WITHOUT_LOCK_MS 500

/* ---------------------------------------------------------------- the process tree */

struct process
{
	pid_t pid;
	pid_t parent;
};

struct program
{
	pid_t pid; /* 0 once it has been reaped */
	int status;
};

static void adopt_orphans(bool adopt)
{
#ifdef __linux__
	prctl(PR_SET_CHILD_SUBREAPER, adopt ? 1UL : 0UL);
#endif
}

/* Returns false if /proc has no such process. */
static bool read_process(const char *name, struct process *process)
{
	char *path = format_text("/proc/%s/stat", name);
	FILE *file = fopen(path, "r");
	char text[256];
	const char *after_name;
	size_t length;
	int pid, parent;

	free(path);
	if (file == NULL)
		return false;
	length = fread(text, 1, sizeof text - 1, file);
	fclose(file);
	text[length] = '\0';
	/* The format is "pid (name) state parent ...", and the name may contain any character. */
	after_name = strrchr(text, ')');
	if (after_name == NULL || sscanf(text, "%d", &pid) != 1 || sscanf(after_name, ") %*c %d", &parent) != 1)
		return false;
	*process = (struct process){pid, parent};
	return true;
}

/* Returns all processes, or none if /proc is missing or shows the numbers of another PID namespace. */
static struct process *list_processes(size_t *count)
{
	struct process *all = NULL;
	struct process process;
	struct dirent *entry;
	DIR *directory;

	*count = 0;
	if (!read_process("self", &process) || process.pid != getpid())
		return NULL;
	directory = opendir("/proc");
	if (directory == NULL)
		return NULL;
	while ((entry = readdir(directory)) != NULL)
	{
		if (entry->d_name[0] < '1' || entry->d_name[0] > '9' || !read_process(entry->d_name, &process))
			continue;
		all = resize(all, (*count + 1) * sizeof *all);
		all[(*count)++] = process;
	}
	closedir(directory);
	return all;
}

/* Signals parents before their children, so that a script does not start its next command when a child dies. */
static void signal_descendants(const struct program *program, int signal_number)
{
	size_t count;
	struct process *all = list_processes(&count);
	pid_t parent = getpid();
	size_t found = 0;

	/* This is a breadth-first search whose queue is the front of the array. */
	for (size_t next = 0;; parent = all[next++].pid)
	{
		for (size_t i = found; i < count; i++)
		{
			struct process process = all[i];

			if (process.parent != parent)
				continue;
			kill(process.pid, signal_number);
			all[i] = all[found];
			all[found++] = process;
		}
		if (next == found)
			break;
	}
	if (found == 0 && program->pid > 0)
		kill(program->pid, signal_number);
	free(all);
}

/* Reaps the children that have exited.  Returns true if any remain. */
static bool reap_children(struct program *program)
{
	int wait_status;
	pid_t child;

	while ((child = waitpid(-1, &wait_status, WNOHANG)) > 0)
	{
		if (child == program->pid)
			*program = (struct program){0, child_exit_status(wait_status)};
	}
	return child == 0;
}

/*
 * SIGKILL is repeated because processes can fork during a scan.  A process that we may not signal is waited for, however
 * long that takes: to give up would release the lock while it runs.
 */
static void terminate_descendants(struct program *program, int64_t grace_ms)
{
	int64_t until = now_ms() + grace_ms;

	if (!reap_children(program))
		return;
	signal_descendants(program, SIGTERM);
	signal_descendants(program, SIGCONT);
	while (reap_children(program))
	{
		if (now_ms() >= until)
			signal_descendants(program, SIGKILL);
		(void) poll(NULL, 0, POLL_MS);
	}
}

/* ---------------------------------------------------------------- in the supervisor */

/* Returns when all descendants have exited, or when those that remain must be terminated. */
static enum program_end watch_program(struct program *program, int channel, int lock_socket)
{
	int64_t linger_until = NEVER;

	while (reap_children(program))
	{
		struct pollfd sockets[] = {{.fd = channel, .events = POLLIN},
								   {.fd = lock_socket, .events = POLLRDHUP}};
		char byte;

		if (program->pid == 0 && linger_until == NEVER)
			linger_until = now_ms() + LINGER_MS;
		if (now_ms() >= linger_until)
			return PROGRAM_LEFT_PROCESSES;
		if (poll(sockets, 2, POLL_MS) <= 0)
			continue;
		/* On the channel, a byte means that the lock is lost, and end of file that paxosctl is gone. */
		if (sockets[1].revents != 0 || recv(channel, &byte, 1, 0) == 1)
			return PROGRAM_LOST_LOCK;
		return PROGRAM_UNSUPERVISED;
	}
	return PROGRAM_EXITED;
}

static void __attribute__((noreturn)) supervise(int channel, int lock_socket, char *const *words,
												const struct variable *variables, const char *input)
{
	struct program program = {0, EXIT_NOT_DONE};
	struct program_result result;

	adopt_orphans(true);
#ifdef __linux__
	prctl(PR_SET_NAME, "lock-supervisor");
#endif
	program.pid = child_start(words, variables, input);
	/* The program has inherited paxosctl's process group, and stays in it. */
	(void) setpgid(0, 0);
	result.end = watch_program(&program, channel, lock_socket);
	terminate_descendants(&program, result.end == PROGRAM_LOST_LOCK ? GRACE_WITHOUT_LOCK_MS : GRACE_MS);
	result.status = program.status;
	(void) send(channel, &result, sizeof result, MSG_NOSIGNAL);
	_exit(0);
}

/* ---------------------------------------------------------------- in paxosctl */

bool supervisor_start(struct supervisor *supervisor, int lock_socket, char *const *words,
					  const struct variable *variables, const char *input)
{
	sigset_t all, before;
	int channel[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, channel) != 0)
	{
		complain("could not start \"%s\": %s", words[0], strerror(errno));
		return false;
	}
	/* If our parent had SIGCHLD ignored, exit statuses would be discarded. */
	signal(SIGCHLD, SIG_DFL);
	fflush(NULL);
	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before);
	*supervisor = (struct supervisor){fork(), channel[0]};
	if (supervisor->pid == 0)
	{
		close(channel[0]);
		supervise(channel[1], lock_socket, words, variables, input);
	}
	if (supervisor->pid < 0)
	{
		complain("could not start \"%s\": %s", words[0], strerror(errno));
		close(channel[0]);
	}
	adopt_orphans(supervisor->pid > 0);
	sigprocmask(SIG_SETMASK, &before, NULL);
	close(channel[1]);
	return supervisor->pid > 0;
}

bool supervisor_wait(const struct supervisor *supervisor, int64_t until)
{
	enum wake wake;

	/* Ctrl-C is for the program, which gets it from the terminal. */
	while ((wake = wait_until(supervisor->channel, POLLIN, until)) == WAKE_INTERRUPTED)
		interrupt_forget();
	return wake == WAKE_READY;
}

void supervisor_report_lost_lock(const struct supervisor *supervisor)
{
	(void) send(supervisor->channel, "", 1, MSG_NOSIGNAL);
}

struct program_result supervisor_finish(const struct supervisor *supervisor)
{
	struct program_result result;
	int status;

	(void) child_wait(supervisor->pid, &status);
	if (recv(supervisor->channel, &result, sizeof result, MSG_DONTWAIT) != (ssize_t) sizeof result)
	{
		struct program unknown = {0, EXIT_UNKNOWN};

		terminate_descendants(&unknown, GRACE_MS);
		result = (struct program_result){PROGRAM_UNSUPERVISED, EXIT_UNKNOWN};
	}
	adopt_orphans(false);
	close(supervisor->channel);
	return result;
}
