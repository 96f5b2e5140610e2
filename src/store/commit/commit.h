/*
 * commit.h - COMMIT of a transaction block that has deferred writes of keys.
 */
#ifndef PAXOSKV_STORE_COMMIT_COMMIT_H
#define PAXOSKV_STORE_COMMIT_COMMIT_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

#include "pg_compat.h"

/* May add deferred writes once the deferred triggers have run. */
typedef void (*CommitAddition)(void);

/* Set in physical mode.  Waits until no failover can lose the WAL through that position, or raises an error. */
extern void (*commit_await_wal)(uint64 end);

/* Returns whether a top-level command is the COMMIT of such a block. */
extern bool commit_is_replicated(const PlannedStmt *command);
/* Commits the block through the log, and returns once this node has applied it.  Raises 40001 on a conflict. */
extern void commit_run(CommitAddition add_writes);
/* Whether the end of a transaction is only a step of commit_run(), which leaves another transaction open. */
extern bool commit_is_running(void);

/* Raises the 40001 of a COMMIT whose command had no effect. */
pg_noreturn extern void commit_refuse_conflict(void);

#endif /* PAXOSKV_STORE_COMMIT_COMMIT_H */
