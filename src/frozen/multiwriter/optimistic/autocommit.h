/*
 * autocommit.h - statements that change replicated tables outside a transaction block.
 */
#ifndef PAXOSKV_MULTIWRITER_OPTIMISTIC_AUTOCOMMIT_H
#define PAXOSKV_MULTIWRITER_OPTIMISTIC_AUTOCOMMIT_H

#include "postgres.h"

#include "access/xact.h"
#include "executor/execdesc.h"
#include "nodes/plannodes.h"

/* Returns whether a top-level statement changes replicated tables and is a transaction of its own. */
extern bool autocommit_handles_query(const QueryDesc *query);
/* Runs such a statement in place of ExecutorRun(). */
extern void autocommit_run_query(QueryDesc *query);

/* Records that such a statement, or a COPY, took effect in the given slot; 0 means that it changed nothing. */
extern void autocommit_note_effect(uint64 slot);
/* Raises 0A000 if the client's next statement would not see what an earlier one in its pipeline wrote. */
extern void autocommit_check_snapshot(void);

/* Called by multiwriter_hooks.c. */
extern void autocommit_xact_event(XactEvent event);

/* ---------------------------------------------------------------- COPY */

/* Returns the replicated table that a COPY FROM writes, or InvalidOid for any other command. */
extern Oid copy_replicated_target(const PlannedStmt *command);
/* Returns whether a top-level command is such a COPY outside a transaction block. */
extern bool autocommit_handles_copy(const PlannedStmt *command);
/* Calls run(argument), which performs the COPY, and commits its rows through the log. */
extern void autocommit_run_copy(void (*run)(void *argument), void *argument);

#endif /* PAXOSKV_MULTIWRITER_OPTIMISTIC_AUTOCOMMIT_H */
