/*
 * ddl_execute.h - runs DDL in schema "replicated", with the same result on each node.
 */
#ifndef PAXOSKV_REPLICATED_DDL_EXECUTE_H
#define PAXOSKV_REPLICATED_DDL_EXECUTE_H

#include "postgres.h"

#include "access/attnum.h"
#include "lib/stringinfo.h"
#include "nodes/nodes.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"

#include "base/state_hash.h"
#include "replicated/table_state.h"

/* The trigger that each table has: it notes which rows a transaction changes (capture.c). */
#define CAPTURE_TRIGGER "paxoskv_capture"

/* What a statement has done. */
typedef struct DdlEffects
{
	List *relations;      /* of the schema, that it has created or changed; there may be others among them */
	Oid table;            /* the table of ALTER TABLE or CREATE INDEX; InvalidOid for other statements */
	AttrNumber first_new; /* the number that this table's next column had */
	bool rewritten;       /* whether it has been rewritten */
} DdlEffects;

/*
 * Runs a statement, in a transaction with a snapshot, and gives new tables and sequences what they need here.  Updates
 * paxoskv.table_state as of the definition's slot, and adds the change of the tables' hashes to *hash.  Slot 0 is a trial on the
 * origin, which the caller rolls back.
 */
extern DdlEffects ddl_execute(const Definition *definition, struct state_hash *hash);

/* Whether a process runs one just now: it may change what nobody else may (W17). */
extern bool ddl_is_executing(void);

/* The settings under which a definition is read and run, until replicated_unpin_settings(). */
extern int ddl_pin_settings(void);
/* The raw parse tree of a text that holds one statement. */
extern Node *ddl_parse(const char *sql);
/* The replicated table that a CREATE INDEX or ALTER TABLE names; InvalidOid for other statements. */
extern Oid ddl_target_table(const Node *statement);

/* The server looks up a name that is written with that schema. */
extern void ddl_note_schema(Oid schema);
/* A schema that the last definition has named, and that is neither "replicated" nor pg_catalog; InvalidOid: none. */
extern Oid ddl_other_schema(void);

/*
 * W20: finds all tables, and locks them for reading.  False: a definition is newer than the active snapshot.  A table has its newest
 * columns whatever the snapshot is, and so its rows could look damaged.
 */
extern bool ddl_lock_tables(List **tables);
/* The same with a new snapshot, until that fits.  The caller pops it. */
extern List *ddl_lock_tables_and_push_snapshot(void);
extern void ddl_unlock_tables(const List *tables);

/* ---------------------------------------------------------------- values of added columns */

/*
 * W21: the value that ADD COLUMN gives to existing rows comes from the origin.
 *
 * The origin runs the statement as written and reads the values from its catalog.  All nodes then run it with these values as
 * the defaults, and set the real defaults afterwards, which does not evaluate them.
 */

typedef enum AddedValues
{
	ADDED_AS_WRITTEN, /* the statement rewrote the table, and each node will do the same */
	ADDED_STORED,     /* it did not: there is one value for all existing rows */
	ADDED_NULL        /* the rewritten rows travel, so that no default is needed */
} AddedValues;

/*
 * On the origin, after the statement has run: appends the row of values that command/ddl_inputs.h describes.  Returns whether it
 * replaces any default.  Columns from number "first_new" on are new.
 */
extern bool added_columns_append(StringInfo to, const Node *statement, Oid table, AttrNumber first_new,
								 AddedValues which);

/* Puts the values into a raw statement.  Returns the statement that sets the real defaults afterwards, or NULL. */
extern Node *added_columns_substitute(Node *statement, const char *values);

#endif /* PAXOSKV_REPLICATED_DDL_EXECUTE_H */
