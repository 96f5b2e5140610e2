/*
 * output.h - answers on standard output: by psql's own printer, as JSON, or a value alone.
 *
 * A terminal gets control characters as escapes.  A pipe or a file gets the stored bytes.
 */
#ifndef OUTPUT_H
#define OUTPUT_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "arguments.h"
#include "connection.h"

struct table;

/* A table in the form that the options name.  What it is given has to outlive it. */
struct table *table_begin(const struct arguments *arguments, const struct connection *connection);

/* Whether its rows can be printed as they come; an aligned table needs all of them to know its widths. */
bool table_streams(const struct table *table);

/* One more row; the context is the table. */
void table_add(void *table, const PGresult *row);

/* Rows that no others may follow for long: their last line is ended, and no pager waits. */
void table_add_whole(struct table *table, const PGresult *rows);

/* Prints these, and what a table ends with, and frees it.  NULL: it was broken off. */
void table_end(struct table *table, const PGresult *rows);

/* Returns a result with these text columns and no rows, for a table that does not come from a server. */
PGresult *make_text_result(const char *const *names, int count);

/* All of a result at once. */
void print_table(const struct arguments *arguments, const struct connection *connection,
				 const PGresult *rows);

/* Prints text as escape_controls() returns it. */
void print_escaped(const char *text, const char *keep);

/* The first row's first column alone, unless the options ask for its whole row. */
void print_value(const struct arguments *arguments, const struct connection *connection, const PGresult *row);

/* Whether the options ask for rows where a value alone is usual. */
bool wants_row(const struct arguments *arguments);

/* False: not all could be written, and it has said so. */
bool output_flush(void);

#endif /* OUTPUT_H */
