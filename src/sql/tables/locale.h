/*
 * locale.h - what depends on the database's locale, which is each node's own (W11).
 */
#ifndef PAXOSKV_SQL_TABLES_LOCALE_H
#define PAXOSKV_SQL_TABLES_LOCALE_H

#include "postgres.h"

#include "nodes/nodes.h"

/* Whether an expression, or one in a list, calls such a function without the name of a collation. */
extern bool depends_on_locale(Node *expression);

/* The first collation that a statement names and that is not PostgreSQL's own, palloc'd; NULL: none. */
extern const char *find_local_collation(const char *sql);

#endif /* PAXOSKV_SQL_TABLES_LOCALE_H */
