/*
 * index_build.h - builds the index of a CREATE INDEX CONCURRENTLY beside replay, in a worker of its own (M26).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_INDEX_BUILD_H
#define PAXOSKV_PRIMARY_REPLAY_INDEX_BUILD_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* ---- in the replay worker */

/* Whether the statement of this DDL step is left to the builder. */
extern bool index_build_is_deferred(const List *fields);

/* Finds out whether an index is pending, and publishes that.  Needs a transaction. */
extern void index_build_publish(void);
/* Starts the builder if necessary.  Returns true if it has failed, and index_build_run_here() has to be called. */
extern bool index_build_tend(void);
extern void index_build_run_here(void);

/* ---- elsewhere */

/* For the snapshot loader, whose locks the builder would wait for, and the other way around. */
extern void index_build_terminate(void);

#endif /* PAXOSKV_PRIMARY_REPLAY_INDEX_BUILD_H */
