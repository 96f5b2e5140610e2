/*
 * commit.h - transaction blocks that changed replicated tables, or wrote keys that wait for it: their COMMIT.
 */
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_COMMIT_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_COMMIT_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

#include "pg_compat.h"

/* Whether a top-level command is the COMMIT of such a block. */
extern bool commit_is_replicated(const PlannedStmt *command);
/* Runs it: returns where the block is committed on all nodes; 40001 where others were faster. */
extern void commit_run(void);
pg_noreturn extern void commit_refuse_conflict(void);

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_COMMIT_H */
