/*
 * ddl_validate.h - W11, W12: whether a definition does the same on all nodes, now and for all rows that come.
 */
#ifndef PAXOSKV_REPLICATED_DDL_VALIDATE_H
#define PAXOSKV_REPLICATED_DDL_VALIDATE_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"

#include "pg_compat.h"

#define WHAT_CAN_BE_DEFINED                                                                                  \
	"Only ordinary tables, indexes, sequences, enum types, domains, views, functions, procedures, "          \
	"triggers, policies, "                                                                                   \
	"statistics and comments can be replicated."

/* Whether it is a statement of a kind that may define something here. */
extern bool ddl_is_supported(const Node *statement);

/* The statement that the text is; 0A000 unless it is one that may define something here. */
extern Node *ddl_parse_supported(const char *sql);

/* Before it runs: 0A000 for what it must not do.  recomputes: if it rewrites a table, each node will compute the new rows. */
extern void ddl_validate_statement(const Node *statement, bool recomputes);

/*
 * When it has run: 0A000 if it has made something that nodes could take for different things.  relations: those that it has
 * touched.  recomputes: each node will compute values for existing rows.  Returns the function that it has created, if any.
 */
extern Oid ddl_validate_result(const Node *statement, const List *relations, bool is_format_2,
							   bool recomputes);

/* Likewise for the kinds of indexes that it has created, altered or rebuilt.  Version 0.3.0 accepted them all. */
extern void ddl_validate_new_indexes(const List *relations);

/* The relation that a statement changes or creates something for; NULL: none. */
extern const RangeVar *ddl_target_relation(const Node *statement);

/* ---------------------------------------------------------------- ddl_determinism.c */

/*
 * The error for a definition that nodes would not do alike (W11, W12).
 */

pg_noreturn extern void ddl_refuse(const char *what, const char *why, const char *instead);

/* ---------------------------------------------------------------- expressions */

/*
 * Expressions that each node computes by itself: those of indexes, and those that a definition applies to the rows
 * that there are (W11).
 *
 * An expression may be NULL, or a list of them.  "where" names it in the error, which is 0A000.
 */

/* That every node can run it.  Returns the OIDs of the functions that it comes to and that are not built in. */
extern List *expression_check_portable(Node *expression, const char *where);

/* That, and that every node gets the same value. */
extern void expression_check_deterministic(Node *expression, const char *where);

/* ---------------------------------------------------------------- locales and collations */

/*
 * What depends on the database's locale, which is each node's own (W11).
 */

/* Whether an expression, or one in a list, calls such a function without the name of a collation. */
extern bool depends_on_locale(Node *expression);

/* The first collation that a statement names and that is not PostgreSQL's own, palloc'd; NULL: none. */
extern const char *find_local_collation(const char *sql);

/* ---------------------------------------------------------------- dependencies */

/*
 * W11: a replicated object may depend only on what is built in, or is replicated too.
 */

/*
 * Checks the dependencies that the running transaction has recorded, and raises 0A000 for any other.  tables: the OIDs of the
 * relations that it has touched.  Returns the function that it has created or replaced, or InvalidOid.
 */
extern Oid dependencies_check(const List *tables);

#endif /* PAXOSKV_REPLICATED_DDL_VALIDATE_H */
