/*
 * text_row.h - converts between a list of strings, which may be NULL, and a row of command/row.h.
 */
#ifndef PAXOSKV_STORE_CATALOG_TEXT_ROW_H
#define PAXOSKV_STORE_CATALOG_TEXT_ROW_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

extern void text_row_append(StringInfo to, const List *fields);
/* The caller has checked the row with row_is_whole(). */
extern List *text_row_read(const char *row);

#endif /* PAXOSKV_STORE_CATALOG_TEXT_ROW_H */
