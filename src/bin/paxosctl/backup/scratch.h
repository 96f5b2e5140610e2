/*
 * scratch.h - a private, temporary server with one node, into which a backup is restored to verify it or read a part of it.
 *
 * It is made from the PostgreSQL programs beside paxosctl or else those it was built for, in $TMPDIR, and has only a Unix socket that other users cannot reach.
 */
#ifndef SCRATCH_H
#define SCRATCH_H

#include <stdio.h>
#include <sys/types.h>

#include "connection.h"
#include "restore_plan.h"

/* Zero-initialize it. */
struct scratch
{
	char *directory;
	char *programs;
	char *conninfo;
	bool is_set_up; /* the server was ready for the restore */
	pid_t postmaster;
	FILE *log;
	struct connection server;
};

/* Starts the server, restores the plan into it, and connects.  Returns false if it has reported an error. */
bool scratch_restore(struct scratch *scratch, const struct restore_plan *plan);

/* Stops the server and removes its files. */
void scratch_remove(struct scratch *scratch);

/* Returns $TMPDIR, or else a directory that is meant for large files. */
const char *temporary_directory(void);

#endif /* SCRATCH_H */
