/*
 * table_state.h - what is kept of each replicated table beside its rows: their number, the sum of their hashes, and when it
 * changed last.  And the definitions that made them.
 *
 * All of it follows from the log; the apply worker changes it with the rows, in one transaction.
 */
#ifndef PAXOSKV_REPLICATED_TABLE_STATE_H
#define PAXOSKV_REPLICATED_TABLE_STATE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/state_hash.h"

typedef struct TableState
{
	NameData name;
	int64 rows;
	struct state_hash hash;
	uint64 changed;     /* slot of the last command that changed a row or the definition */
	const bytea *added; /* W23: the values that its last columns were added with, as a row; NULL: none */
} TableState;

/* False: there is none of that name.  With the active snapshot. */
extern bool table_state_read(const char *name, TableState *state);
extern void table_state_write(const TableState *state);
extern void table_state_delete(const char *name);

typedef struct Definition
{
	uint64 slot;
	char *sql;          /* empty if it had no effect, or only switched the table format */
	const char *inputs; /* command/ddl_inputs.h; NULL in table format 1 */
	uint32 inputs_length;
} Definition;

/* All of them, by slot, from paxoskv.definitions or a table like it. */
extern List *definitions_read(const char *table);

/* Slot of the newest definition; 0: there is none. */
extern uint64 definition_newest(void);
/* The same, and whether it is of table format 2: then all later commands are, too (W22). */
extern uint64 definition_newest_with_format(bool *is_format_2);
/* What one of them, and all of them, count in the state's hash. */
extern struct state_hash definition_state_hash(const Definition *definition);
extern struct state_hash definitions_hash(void);
extern void definition_remember(const Definition *definition);

#endif /* PAXOSKV_REPLICATED_TABLE_STATE_H */
