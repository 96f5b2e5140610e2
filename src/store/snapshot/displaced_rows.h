/*
 * displaced_rows.h - keeps the rows that a snapshot replaces on a node that had stopped.
 *
 * Such a node may have acknowledged a write that the others judged differently, and then it has the only copy.  So whatever it has
 * and the snapshot has not goes into the ordinary table paxoskv.displaced_rows, in the loader's transaction.
 */
#ifndef PAXOSKV_SNAPSHOT_DISPLACED_ROWS_H
#define PAXOSKV_SNAPSHOT_DISPLACED_ROWS_H

#include "postgres.h"

/* Before the load: copies this node's rows to a temporary table, if it has stopped.  Returns whether it has. */
extern bool displaced_begin(void);
/* After it: saves those that are gone or changed. */
extern void displaced_end(void);

#endif /* PAXOSKV_SNAPSHOT_DISPLACED_ROWS_H */
