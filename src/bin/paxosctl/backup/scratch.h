/*
 * scratch.h - a private, temporary server with one node, into which a backup is restored to verify it or to replay its log.
 *
 * It is made from the PostgreSQL programs beside paxosctl or else those it was built for, in $TMPDIR, and has only a Unix socket that other users cannot reach.
 */
#ifndef SCRATCH_H
#define SCRATCH_H

#include <stdio.h>

#include "exit_status.h"
#include "restore_plan.h"

/*
 * Starts a server, restores the plan into it, and removes it again.  Unless "result" is NULL, it reads a backup of the restored state
 * in between.  After reporting an error, returns EXIT_NOT_DONE if the server could not be set up, and otherwise EXIT_NOT_SO.
 */
enum exit_status scratch_restore(const struct restore_plan *plan, struct contents *result);

/* Returns a file without a name in the directory of the temporary servers, or NULL after reporting an error. */
FILE *temporary_file_open(void);

/* Reports the error in errno for such a file, and returns false. */
bool temporary_file_failed(void);

#endif /* SCRATCH_H */
