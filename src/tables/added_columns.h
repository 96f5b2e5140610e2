/*
 * added_columns.h - W21: the value that ADD COLUMN gives to existing rows comes from the origin.
 *
 * The origin runs the statement as written and reads the values from its catalog.  All nodes then run it with these values as
 * the defaults, and set the real defaults afterwards, which does not evaluate them.
 */
#ifndef PAXOSKV_TABLES_ADDED_COLUMNS_H
#define PAXOSKV_TABLES_ADDED_COLUMNS_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/parsenodes.h"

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

#endif /* PAXOSKV_TABLES_ADDED_COLUMNS_H */
