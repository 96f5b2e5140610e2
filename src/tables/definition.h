/*
 * definition.h - what is defined in schema "replicated", run on each node alike.
 */
#ifndef PAXOSKV_TABLES_DEFINITION_H
#define PAXOSKV_TABLES_DEFINITION_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/state_hash.h"

/* The trigger that each table has: it notes which rows a transaction changes (sql/tables/capture.c). */
#define CAPTURE_TRIGGER "paxoskv_capture"

/*
 * Runs one definition, in a transaction with a snapshot, and gives new tables and sequences what they need here.  What is
 * kept of the tables becomes what it is then, as of that slot; their hashes' change is added to *hash.
 */
extern void definition_run(const char *sql, uint64 slot, struct state_hash *hash);

/* Whether a process runs one just now: it may change what nobody else may (W17). */
extern bool definition_is_running(void);

/* The settings under which a definition is read and run, until replicated_unpin_settings(). */
extern int definition_pin_settings(void);

/* The server looks up a name that is written with that schema. */
extern void definition_note_schema(Oid schema);
/* A schema that the last definition has named, and that is neither "replicated" nor pg_catalog; InvalidOid: none. */
extern Oid definition_other_schema(void);

/*
 * W20: finds all tables, and locks them for reading.  False: a definition is newer than the active snapshot.  A table has its newest
 * columns whatever the snapshot is, and so its rows could look damaged.
 */
extern bool definition_lock_tables(List **tables);

/* Reads all rows of a table, with the active snapshot. */
struct TableState;
struct ReplicatedTable;
extern void definition_count_rows(struct ReplicatedTable *table, int64 *rows, struct state_hash *hash);

#endif /* PAXOSKV_TABLES_DEFINITION_H */
