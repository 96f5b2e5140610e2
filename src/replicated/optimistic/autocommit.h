/*
 * autocommit.h - single statements on replicated tables, outside of a transaction block.
 */
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_AUTOCOMMIT_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_AUTOCOMMIT_H

#include "postgres.h"

#include "access/xact.h"
#include "executor/execdesc.h"
#include "nodes/plannodes.h"

/* Whether a top-level statement that is about to run changes replicated tables and is a transaction by itself. */
extern bool autocommit_handles_query(const QueryDesc *query);
/* Runs it in place of the executor. */
extern void autocommit_run_query(QueryDesc *query);

/* Such a statement, or a COPY, has taken effect in that slot; 0: it has changed nothing. */
extern void autocommit_note_effect(uint64 slot);
/* Before each statement of the client: 0A000 if it would miss what an earlier one of its pipeline has written. */
extern void autocommit_check_snapshot(void);

/* Called by hooks.c. */
extern void autocommit_xact_event(XactEvent event);

/* ---------------------------------------------------------------- COPY */

/*
 * COPY into replicated tables, outside of a transaction block.
 */

/* The replicated table that a command copies into; InvalidOid if it does not. */
extern Oid copy_replicated_target(const PlannedStmt *command);
/* Whether a top-level command is one that is a transaction by itself. */
extern bool autocommit_handles_copy(const PlannedStmt *command);
/* run(argument) runs the command. */
extern void autocommit_run_copy(void (*run)(void *argument), void *argument);

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_AUTOCOMMIT_H */
