/*
 * computed.h - expressions that each node computes by itself: those of indexes, and those that a definition applies to the rows
 * that there are (W11).
 *
 * An expression may be NULL, or a list of them.  "where" names it in the error, which is 0A000.
 */
#ifndef PAXOSKV_SQL_TABLES_COMPUTED_H
#define PAXOSKV_SQL_TABLES_COMPUTED_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* That every node can run it.  Returns the OIDs of the functions that it comes to and that are not built in. */
extern List *computed_check_runs(Node *expression, const char *where);

/* That, and that every node gets the same value. */
extern void computed_check_same(Node *expression, const char *where);

#endif /* PAXOSKV_SQL_TABLES_COMPUTED_H */
