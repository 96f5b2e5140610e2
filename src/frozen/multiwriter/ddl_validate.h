/*
 * ddl_validate.h - checks that DDL has the same effect on all nodes, for existing and future rows (W11, W12).
 */
#ifndef PAXOSKV_MULTIWRITER_DDL_VALIDATE_H
#define PAXOSKV_MULTIWRITER_DDL_VALIDATE_H

#include "postgres.h"

#include "access/htup.h"
#include "nodes/nodes.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"

#include "pg_compat.h"

#define WHAT_CAN_BE_DEFINED                                                                                  \
	"Only ordinary tables, indexes, sequences, enum types, domains, views, functions, procedures, "          \
	"triggers, policies, "                                                                                   \
	"statistics and comments can be replicated."

/* Returns whether this kind of statement can be replicated. */
extern bool ddl_is_supported(const Node *statement);

/* Parses the string, and raises 0A000 unless it is a single statement of a kind that can be replicated. */
extern Node *ddl_parse_supported(const char *sql);

/*
 * Checks the statement before it runs, and raises 0A000 if it is unsafe.  With "recomputes", each node
 * computes the new rows if the table is rewritten.
 */
extern void ddl_validate_statement(const Node *statement, bool recomputes);

/*
 * Checks the catalogs after the statement has run, and raises 0A000 if its result could differ between nodes.
 * "relations" are those that it touched.  With "recomputes", each node computes values for existing rows.
 * Returns the function that the statement created, if any.
 */
extern Oid ddl_validate_result(const Node *statement, const List *relations, bool is_format_2,
							   bool recomputes);

/* Likewise checks the indexes that it created, altered or rebuilt.  Version 0.3.0 accepted all kinds. */
extern void ddl_validate_new_indexes(const List *relations);

/* Returns the existing relation that a statement alters or creates an object for, or NULL. */
extern const RangeVar *ddl_target_relation(const Node *statement);

/* ---------------------------------------------------------------- ddl_determinism.c */

/* Raises 0A000 with the message "cannot replicate <what>", and the given DETAIL and HINT. */
pg_noreturn extern void ddl_refuse(const char *what, const char *why, const char *instead);

/* ---------------------------------------------------------------- expressions */

/*
 * These functions check expressions that every node evaluates: those of indexes, and those that DDL applies
 * to existing rows (W11).  The expression may be NULL or a list.  They raise 0A000, with "where" as the noun
 * phrase that names it.
 */

/* Checks that every node can evaluate it.  Returns the OIDs of the user-defined functions that it reaches. */
extern List *expression_check_portable(Node *expression, const char *where);

/* Also checks that every node gets the same value. */
extern void expression_check_deterministic(Node *expression, const char *where);

/* Returns the node tree in a column of a system cache's row, or NULL. */
extern Node *stored_expression(int cache, HeapTuple row, AttrNumber column);

/* ---------------------------------------------------------------- collations */

/* Returns the first collation in the statement that is not built in, palloc'd, or NULL. */
extern const char *find_local_collation(const char *sql);

/* ---------------------------------------------------------------- dependencies */

/*
 * Checks the dependencies that the trial has recorded, and raises 0A000 for one on an object that is neither
 * built in nor replicated (W11).  "tables" lists the relations that it touched.  Returns the function that it
 * created or replaced, or InvalidOid.
 */
extern Oid dependencies_check(const List *tables);

#endif /* PAXOSKV_MULTIWRITER_DDL_VALIDATE_H */
