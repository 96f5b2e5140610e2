/*
 * ddl_trial.h - runs a DDL statement on its origin and rolls it back, to refuse it or to learn what has to travel with it (W11, W21).
 */
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_DDL_TRIAL_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_DDL_TRIAL_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

typedef struct Trial
{
	/* from the caller */
	const char *sql;
	TimestampTz clock; /* what 'now' means in it */
	bool is_format_2;
	bool is_restore;    /* it comes from the history of a cluster, perhaps one of version 0.3.0 */
	bool may_send_rows; /* false: if it rewrites a table, each node has to do so itself */
	/* results, in the caller's memory context */
	bool changes;          /* false for IF NOT EXISTS of something that exists, and the like */
	StringInfoData inputs; /* command/ddl_inputs.h; empty in format 1 */
	List *relies_on; /* if rows travel: the names of the tables that must not have changed since; else NIL */
} Trial;

/* Returns the statement's error, or NULL.  It holds no lock afterwards. */
extern ErrorData *trial_run(Trial *trial);

/* The inputs of a statement that has computed nothing. */
extern StringInfoData trial_empty_inputs(TimestampTz clock);

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_DDL_TRIAL_H */
