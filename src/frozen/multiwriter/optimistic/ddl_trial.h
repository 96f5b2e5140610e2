/*
 * ddl_trial.h - runs a DDL statement on its origin and rolls it back, to validate it and to collect the
 * values that must travel with it (W11, W21).
 */
#ifndef PAXOSKV_MULTIWRITER_OPTIMISTIC_DDL_TRIAL_H
#define PAXOSKV_MULTIWRITER_OPTIMISTIC_DDL_TRIAL_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

typedef struct Trial
{
	/* Set by the caller. */
	const char *sql;
	TimestampTz clock; /* the time that 'now' stands for */
	bool is_format_2;
	bool is_restore;    /* from a dump, possibly of version 0.3.0 */
	bool may_send_rows; /* if false, each node rewrites the table itself */
	/* Results, allocated in the caller's memory context. */
	bool changes;          /* false if it did nothing, as with IF NOT EXISTS */
	StringInfoData inputs; /* command/ddl_inputs.h; empty in format 1 */
	List *relies_on;       /* names of tables that must not change; NIL unless rows travel */
} Trial;

/* Returns the statement's error, or NULL.  The locks that the statement took are released. */
extern ErrorData *trial_run(Trial *trial);

/* The inputs of a statement that has computed nothing. */
extern StringInfoData trial_empty_inputs(TimestampTz clock);

#endif /* PAXOSKV_MULTIWRITER_OPTIMISTIC_DDL_TRIAL_H */
