/*
 * child.h - programs that commands start.
 */
#ifndef CHILD_H
#define CHILD_H

#include <stdbool.h>
#include <sys/types.h>

/* One more variable of its environment. */
struct variable
{
	const char *name;
	const char *value;
};

/*
 * Starts a program with these variables, up to one without a name, and that text as its standard input; NULL: its own.  It
 * gets SIGTERM when its parent dies.  -1: it could not, and it has said so.
 */
pid_t child_start(char *const *words, const struct variable *variables, const char *input);

/*
 * Starts a server or one of its tools, as the effective user.  It gets none of libpq's variables, which a server would misread.  Only a daemon
 * outlives paxosctl.
 */
pid_t child_spawn(char *const *words, int output, int errors, bool is_daemon);

/* Converts a status from waitpid() to the exit status that a shell would report. */
int child_exit_status(int wait_status);

/* Waits for a child to end, and sets its exit status.  Returns false if there is no such child. */
bool child_wait(pid_t child, int *status);

/* Waits for a child, which may have failed to start, and returns whether its exit status is 0. */
bool child_succeeds(pid_t child);

/* Returns the directory of the PostgreSQL programs beside paxosctl, or else of those that it was built for.  The caller frees it. */
char *child_server_programs(void);

#endif /* CHILD_H */
