/*
 * ddl_execute.h - runs DDL in schema "replicated" so that it has the same result on every node.
 */
#ifndef PAXOSKV_MULTIWRITER_DDL_EXECUTE_H
#define PAXOSKV_MULTIWRITER_DDL_EXECUTE_H

#include "postgres.h"

#include "access/attnum.h"
#include "datatype/timestamp.h"
#include "lib/stringinfo.h"
#include "nodes/nodes.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"

#include "base/state_hash.h"
#include "frozen/multiwriter/table_state.h"

/* The name of the trigger that records changed rows on every replicated table (capture.c). */
#define CAPTURE_TRIGGER "paxoskv_capture"

/* What a statement has done. */
typedef struct DdlEffects
{
	List *relations;      /* at least those it created or changed in the schema */
	Oid table;            /* target of ALTER TABLE or CREATE INDEX, or InvalidOid */
	AttrNumber first_new; /* the first attribute number that is new in "table" */
	bool rewritten;       /* whether "table" was rewritten */
} DdlEffects;

/*
 * Runs a statement and sets up new tables and sequences for replication.  Updates paxoskv.table_state as of
 * the statement's slot, and adds the change in the tables' hashes to *hash.  Slot 0 means a trial on the
 * origin, which the caller rolls back.  Needs a transaction with an active snapshot.
 */
extern DdlEffects ddl_execute(const Definition *definition, struct state_hash *hash);

/* Returns whether this process is inside ddl_execute(), the only place where the schema may change (W17). */
extern bool ddl_is_executing(void);

/* Sets the times that now() and statement_timestamp() return.  The caller must restore them, also after an error. */
extern void ddl_set_clock(TimestampTz transaction, TimestampTz statement);

/* Sets the settings under which DDL is parsed and run.  Pass the result to replicated_unpin_settings(). */
extern int ddl_pin_settings(void);
/* Returns the raw parse tree of a string that holds one statement. */
extern Node *ddl_parse(const char *sql);
/* The replicated table that a CREATE INDEX or ALTER TABLE names; InvalidOid for other statements. */
extern Oid ddl_target_table(const Node *statement);

/* Called by multiwriter_hooks.c when the server looks up a name that is qualified with this schema. */
extern void ddl_note_schema(Oid schema);
/* Returns a schema other than "replicated" and pg_catalog that the last statement named, or InvalidOid. */
extern Oid ddl_other_schema(void);

/*
 * Finds all replicated tables and locks them for reading.  Returns false if DDL has been applied since the
 * active snapshot was taken.  A table has its latest columns under any snapshot, so its rows could then look
 * corrupt (W20).
 */
extern bool ddl_lock_tables(List **tables);
/* Repeats that with a new snapshot until it succeeds.  The caller pops the snapshot. */
extern List *ddl_lock_tables_and_push_snapshot(void);
extern void ddl_unlock_tables(const List *tables);

/* ---------------------------------------------------------------- values of added columns */

/*
 * The value that ADD COLUMN gives to existing rows comes from the origin (W21).
 *
 * The origin runs the statement as written and reads the values from its catalog.  All nodes then run it with
 * these values as the defaults, and set the real defaults afterwards, which does not evaluate them.
 */

typedef enum AddedValues
{
	ADDED_AS_WRITTEN, /* the statement rewrote the table, and each node will do the same */
	ADDED_STORED,     /* no rewrite, so all existing rows share one value */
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

#endif /* PAXOSKV_MULTIWRITER_DDL_EXECUTE_H */
