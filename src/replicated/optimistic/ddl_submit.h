/*
 * ddl_submit.h - definitions in schema "replicated", on all nodes.
 */
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_DDL_SUBMIT_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_DDL_SUBMIT_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "nodes/plannodes.h"

#include "client/client.h"

/* A call of paxos_define(), or what stands for one. */
typedef struct DdlCall
{
	TextArgument sql;
	TextArgument request_id;
	TimestampTz clock;
	bool only_if_it_changes;
	bool is_restore;
} DdlCall;

/*
 * Runs the statement on all nodes; not allowed in a transaction block.  Returns its revision, or 0 if only_if_it_changes is set and
 * the statement has no effect here, as with IF NOT EXISTS.
 */
extern uint64 ddl_submit(DdlCall call);

/* W22: makes table format 2 the cluster's, unless it is already.  All members must support it. */
extern void ddl_switch_format(void);

/* ---------------------------------------------------------------- plain DDL statements */

/*
 * CREATE, ALTER and DROP in schema "replicated" as programs send them (paxoskv.replicate_definitions).
 */

/* Whether a top-level command is to be done on all nodes; text: what the client has sent, perhaps with other statements. */
extern bool ddl_is_replicated(const PlannedStmt *command, const char *text);
/* Does it. */
extern void ddl_run_replicated(const PlannedStmt *command, const char *text);

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_DDL_SUBMIT_H */
