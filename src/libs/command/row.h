/*
 * row.h - a row of a replicated table as bytes, and what of it counts in the state's hash.
 *
 *	 2	number of columns, each:
 *		 1	format: 'n' null, 't' text, 'u' as in the old row; 'b' is kept for binary
 *		 4	length, then its bytes
 *
 * A key is written in the same way: the columns of the primary key, in its order.  Pure.
 */
#ifndef PAXOSKV_COMMAND_ROW_H
#define PAXOSKV_COMMAND_ROW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/state_hash.h"

enum row_format
{
	ROW_NULL = 'n',
	ROW_TEXT = 't',
	ROW_UNCHANGED = 'u'
};

#define ROW_HEADER_BYTES 2
#define ROW_COLUMN_BYTES 5

struct row_column
{
	uint8_t format;
	uint32_t length;
	const char *bytes;
};

/* Writes a column's head at "at", whose bytes follow. */
void row_put_column(uint8_t at[ROW_COLUMN_BYTES], enum row_format format, uint32_t length);

/* Walks the columns of a row that is whole. */
struct row_reader
{
	uint16_t n_columns;
	const uint8_t *next;
};

/* Whether the bytes are a row: every length fits, every format is known. */
bool row_is_whole(const char *bytes, uint32_t length);
struct row_reader row_open(const char *bytes);
struct row_column row_next(struct row_reader *reader);

/*
 * A row for people, written as PostgreSQL writes a record: (17,"a pear",).  What is as in the old row is an ellipsis.  "text"
 * has room for ROW_TEXT_MAX(length) bytes; it gets no end.  Returns how many it has.
 */
#define ROW_TEXT_MAX(length) (2 * (size_t) (length) + 2)
size_t row_write_text(const char *bytes, char *text);

/* What a definition, the one of that slot, counts in the state's hash. */
struct state_hash definition_hash(uint64_t slot, const char *sql, uint32_t length);

#endif /* PAXOSKV_COMMAND_ROW_H */
