/*
 * child.c - see child.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <libpq-fe.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/prctl.h>
#endif

#include "child.h"
#include "memory.h"
#include "say.h"

/* What a shell exits with where there is no such program. */
#define NOT_FOUND 127

/* A file takes all of it, however slowly it is read, or not at all. */
static FILE *file_of(const char *text)
{
	FILE *file = tmpfile();

	if (file == NULL || fputs(text, file) < 0 || fflush(file) != 0)
		complain("could not write to a temporary file: %s", strerror(errno));
	else
	{
		rewind(file);
		return file;
	}
	if (file != NULL)
		fclose(file);
	return NULL;
}

/* Ignored and blocked signals survive exec.  A write at the prompt ignores SIGPIPE, and the supervisor blocks all. */
static void reset_signals(bool outlives_parent)
{
	sigset_t none;

#ifdef __linux__
	prctl(PR_SET_PDEATHSIG, outlives_parent ? 0 : SIGTERM);
#endif
	signal(SIGINT, SIG_DFL);
	signal(SIGPIPE, SIG_DFL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

static void run(char *const *words, const struct variable *variables, FILE *input)
{
	reset_signals(false);
	for (; variables->name != NULL; variables++)
		setenv(variables->name, variables->value, 1);
	if (input != NULL)
		dup2(fileno(input), STDIN_FILENO);
	execvp(words[0], words);
	complain("could not run \"%s\": %s", words[0], strerror(errno));
	_exit(NOT_FOUND);
}

pid_t child_start(char *const *words, const struct variable *variables, const char *input)
{
	FILE *file = input != NULL ? file_of(input) : NULL;
	pid_t child;

	if (input != NULL && file == NULL)
		return -1;
	fflush(NULL);
	child = fork();
	if (child == 0)
		run(words, variables, file);
	if (child < 0)
		complain("could not start \"%s\": %s", words[0], strerror(errno));
	if (file != NULL)
		fclose(file);
	return child;
}

pid_t child_spawn(char *const *words, int output, int errors, bool is_daemon)
{
	pid_t child;

	fflush(NULL);
	if ((child = fork()) < 0)
		complain("could not start \"%s\": %s", words[0], strerror(errno));
	if (child != 0)
		return child;
	for (const PQconninfoOption *option = PQconndefaults(); option != NULL && option->keyword != NULL;
		 option++)
		if (option->envvar != NULL)
			(void) unsetenv(option->envvar);
	if (is_daemon)
		(void) setsid();
	dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
	dup2(output, STDOUT_FILENO);
	dup2(errors, STDERR_FILENO);
	/* A shell would otherwise go back to the real user, who may be root. */
	if (setregid(getegid(), getegid()) == 0 && setreuid(geteuid(), geteuid()) == 0)
	{
		reset_signals(is_daemon);
		execv(words[0], words);
	}
	complain("could not run \"%s\": %s", words[0], strerror(errno));
	_exit(EXIT_FAILURE);
}

int child_exit_status(int wait_status)
{
	return WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 128 + WTERMSIG(wait_status);
}

bool child_wait(pid_t child, int *status)
{
	int wait_status;
	pid_t found;

	do
		found = waitpid(child, &wait_status, 0);
	while (found < 0 && errno == EINTR);
	if (found != child)
		return false;
	*status = child_exit_status(wait_status);
	return true;
}

bool child_succeeds(pid_t child)
{
	int status;

	return child > 0 && child_wait(child, &status) && status == 0;
}

/* Debian's package has paxosctl in /usr/bin, apart from the server. */
char *child_server_programs(void)
{
	char *self = realpath("/proc/self/exe", NULL);
	char *server = format_text("%s/postgres", self != NULL ? dirname(self) : SERVER_BINDIR);
	char *directory = copy_text(access(server, X_OK) == 0 ? dirname(server) : SERVER_BINDIR);

	free(server);
	free(self);
	return directory;
}
