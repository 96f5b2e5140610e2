/*
 * extension_tables.h - makes a snapshot's extensions and their tables match the sender's.
 *
 * A dump only says CREATE EXTENSION.  What that creates can differ from what the sender has: update scripts may have added columns in
 * another order, somebody may have added a table or column, or the package may no longer have the sender's version.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_EXTENSION_TABLES_H
#define PAXOSKV_PRIMARY_COPIES_EXTENSION_TABLES_H

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

/* ---- on the sender */

/* Returns the further fields of the table's STEP_COPY_NOTE, or NIL unless it belongs to an extension. */
extern List *extension_table_describe(Oid table);
/* Whether the table belongs to an extension, and its rows can be loaded before the users' objects exist. */
extern bool extension_table_stands_alone(Oid table);

/* ---- on the receiver; these take the further fields of a STEP_COPY_NOTE */

/* After CREATE EXTENSION IF NOT EXISTS: sets the extension's owner, schema and version. */
extern void extension_adjust(const List *facts);
extern bool extension_has_other_version(const List *fields);
/* Appends to "defaults" the values of the columns that only this node's version has, as those of a row.  Returns their number. */
extern int extension_table_adjust(const char *schema, const char *name, const List *description,
								  StringInfo defaults);

#endif /* PAXOSKV_PRIMARY_COPIES_EXTENSION_TABLES_H */
