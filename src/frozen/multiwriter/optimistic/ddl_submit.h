/*
 * ddl_submit.h - submits DDL on schema "replicated" to the log.
 */
#ifndef PAXOSKV_MULTIWRITER_OPTIMISTIC_DDL_SUBMIT_H
#define PAXOSKV_MULTIWRITER_OPTIMISTIC_DDL_SUBMIT_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "nodes/plannodes.h"

#include "store/client/client.h"

/* A DDL statement to replicate, from paxos_define(), paxoskv.restore_ddl() or a plain statement. */
typedef struct DdlCall
{
	TextArgument sql;
	TextArgument request_id;
	TimestampTz clock;       /* the time that 'now' stands for */
	bool only_if_it_changes; /* submit nothing if the trial changes nothing */
	bool is_restore;         /* the statement comes from a dump */
} DdlCall;

/*
 * Runs the statement on all nodes; not allowed in a transaction block.  Returns its revision, or 0 if only_if_it_changes is set and
 * the statement has no effect here, as with IF NOT EXISTS.
 */
extern uint64 ddl_submit(DdlCall call);

/* Switches the cluster to table format 2, unless it already uses it.  All members must support it (W22). */
extern void ddl_switch_format(void);

/* ---------------------------------------------------------------- plain DDL statements */

/*
 * Returns whether a top-level command is DDL that paxoskv.replicate_definitions sends to all nodes.  "text" is
 * the client's query string, which may contain other statements.
 */
extern bool ddl_is_replicated(const PlannedStmt *command, const char *text);
/* Runs such a command on all nodes, in place of ProcessUtility(). */
extern void ddl_run_replicated(const PlannedStmt *command, const char *text);

#endif /* PAXOSKV_MULTIWRITER_OPTIMISTIC_DDL_SUBMIT_H */
