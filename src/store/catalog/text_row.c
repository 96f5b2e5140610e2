/*
 * text_row.c - converts between a list of strings and a row of command/row.h.
 */
#include "postgres.h"

#include "base/bytes.h"
#include "libs/command/row.h"
#include "store/catalog/text_row.h"

void text_row_append(StringInfo to, const List *fields)
{
	uint8 head[ROW_COLUMN_BYTES];
	ListCell *cell;

	put_u16(head, (uint16) list_length(fields));
	appendBinaryStringInfo(to, (char *) head, ROW_HEADER_BYTES);
	foreach (cell, fields)
	{
		const char *text = lfirst(cell);

		row_put_column(head, text != NULL ? ROW_TEXT : ROW_NULL, text != NULL ? (uint32) strlen(text) : 0);
		appendBinaryStringInfo(to, (char *) head, sizeof(head));
		appendStringInfoString(to, text != NULL ? text : "");
	}
}

List *text_row_read(const char *row)
{
	struct row_reader reader = row_open(row);
	List *fields = NIL;

	for (int i = reader.n_columns; i > 0; i--)
	{
		struct row_column field = row_next(&reader);

		fields = lappend(fields, field.format == ROW_TEXT ? pnstrdup(field.bytes, field.length) : NULL);
	}
	return fields;
}
