/*
 * supervisor.h - runs a program so that neither it nor any of its descendants outlives a lock.
 */
#ifndef SUPERVISOR_H
#define SUPERVISOR_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "child.h"

struct supervisor
{
	pid_t pid;
	int channel; /* paxosctl's end of a socket pair */
};

enum program_end
{
	PROGRAM_EXITED,         /* and so did all its descendants */
	PROGRAM_LEFT_PROCESSES, /* it exited; its background processes were terminated */
	PROGRAM_LOST_LOCK,      /* terminated because the lock or its connection was lost */
	PROGRAM_UNSUPERVISED    /* terminated because paxosctl or the supervisor was killed */
};

struct program_result
{
	enum program_end end;
	int status; /* the program's exit status, as a shell reports it */
};

/*
 * Starts the program as child_start() does.  lock_socket is the connection that holds the lock.  Returns false after
 * reporting an error.
 */
bool supervisor_start(struct supervisor *supervisor, int lock_socket, char *const *words,
					  const struct variable *variables, const char *input);

/* Waits until the deadline at most.  Returns true if there is nothing left to supervise. */
bool supervisor_wait(const struct supervisor *supervisor, int64_t until);

/* Has the program and its descendants terminated. */
void supervisor_report_lost_lock(const struct supervisor *supervisor);

/* Returns once the program and all its descendants are gone. */
struct program_result supervisor_finish(const struct supervisor *supervisor);

#endif /* SUPERVISOR_H */
