/*
 * table_state.h - the row count, hash and last change of each replicated table, and the DDL history.
 *
 * All of this is replicated state that follows from the log.  Apply changes it in the same transaction as the
 * rows.
 */
#ifndef PAXOSKV_MULTIWRITER_TABLE_STATE_H
#define PAXOSKV_MULTIWRITER_TABLE_STATE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/state_hash.h"

typedef struct TableState
{
	NameData name;
	int64 rows;
	struct state_hash hash;
	uint64 changed;     /* slot of the last change to its rows or columns */
	const bytea *added; /* a row of the values that columns were added with (W23), or NULL */
} TableState;

/* Reads with the active snapshot.  Returns false, and a zeroed state with that name, if there is no such row. */
extern bool table_state_read(const char *name, TableState *state);
extern void table_state_write(const TableState *state);
extern void table_state_delete(const char *name);

/* One statement of the DDL history. */
typedef struct Definition
{
	uint64 slot;
	char *sql;          /* empty if it had no effect, or only switched the table format */
	const char *inputs; /* command/ddl_inputs.h; NULL in table format 1 */
	uint32 inputs_length;
} Definition;

/* Returns all statements in slot order, from paxoskv.ddl_history or a table like it. */
extern List *definitions_read(const char *table);

/* Returns the schema version, which is the slot of the latest DDL command, or 0 if there is none. */
extern uint64 definition_newest(void);
/* Also tells whether that command used table format 2, in which case all later ones do (W22). */
extern uint64 definition_newest_with_format(bool *is_format_2);
/* The contribution of one statement, and of all statements, to the state hash. */
extern struct state_hash definition_state_hash(const Definition *definition);
extern struct state_hash definitions_hash(void);
extern void definition_remember(const Definition *definition);

#endif /* PAXOSKV_MULTIWRITER_TABLE_STATE_H */
