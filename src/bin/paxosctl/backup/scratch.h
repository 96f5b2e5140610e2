/*
 * scratch.h - a private, temporary server with one node, into which a backup is restored to verify it or read a part of it.
 *
 * It is made from the PostgreSQL programs beside paxosctl or else those it was built for, in $TMPDIR, and has only a Unix socket that other users cannot reach.
 */
#ifndef SCRATCH_H
#define SCRATCH_H

#include <libpq-fe.h>
#include <sys/types.h>

#include "restore_plan.h"

/* Zero-initialize it. */
struct scratch
{
	char *directory;
	char *programs;
	char *conninfo;
	char *schema;   /* of the extension, quoted */
	bool is_set_up; /* the server was ready for the restore */
	pid_t postmaster;
	PGconn *server;
};

/*
 * Starts the server, restores the plan into it, and connects.  If "superuser" is NULL, the bootstrap superuser is named as in the
 * backup.  Returns false if it has reported an error.
 */
bool scratch_restore(struct scratch *scratch, const struct restore_plan *plan, const char *superuser);

/*
 * Returns the SQL that creates the tables, one per row, or NULL after reporting an error.  Unless "is_complete", it omits owners,
 * privileges, indexes, keys, triggers and rules, which can depend on objects that another database lacks.
 */
char *scratch_dump_tables(const struct scratch *scratch, const PGresult *quoted_names, bool is_complete);

/* Stops the server and removes its files. */
void scratch_remove(struct scratch *scratch);

#endif /* SCRATCH_H */
