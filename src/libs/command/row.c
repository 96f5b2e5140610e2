/*
 * row.c - a row of a replicated table as bytes.
 */
#include "libs/command/row.h"

#include <string.h>

#include "base/bytes.h"

/* A kind of hashed bytes, beside those of outcome.c; on disk by way of the state's hash, so it never changes. */
#define HASH_DEFINITION 17

void row_put_column(uint8_t at[ROW_COLUMN_BYTES], enum row_format format, uint32_t length)
{
	at[0] = (uint8_t) format;
	put_u32(at + 1, length);
}

static bool is_known(const uint8_t *column)
{
	return column[0] == ROW_TEXT ||
		   ((column[0] == ROW_NULL || column[0] == ROW_UNCHANGED) && get_u32(column + 1) == 0);
}

bool row_is_whole(const char *bytes, uint32_t length)
{
	const uint8_t *at = (const uint8_t *) bytes;
	const uint8_t *end = at + length;
	uint16_t n;

	if (length < ROW_HEADER_BYTES)
		return false;
	n = get_u16(at);
	at += ROW_HEADER_BYTES;
	for (; n > 0; n--)
	{
		if (end - at < ROW_COLUMN_BYTES || !is_known(at) ||
			(uint64_t) (end - at - ROW_COLUMN_BYTES) < get_u32(at + 1))
			return false;
		at += ROW_COLUMN_BYTES + get_u32(at + 1);
	}
	return at == end;
}

struct row_reader row_open(const char *bytes)
{
	const uint8_t *at = (const uint8_t *) bytes;

	return (struct row_reader){get_u16(at), at + ROW_HEADER_BYTES};
}

struct row_column row_next(struct row_reader *reader)
{
	struct row_column column = {reader->next[0], get_u32(reader->next + 1),
								(const char *) reader->next + ROW_COLUMN_BYTES};

	reader->next += ROW_COLUMN_BYTES + column.length;
	return column;
}

static bool needs_quotes(const struct row_column *column)
{
	for (uint32_t i = 0; i < column->length; i++)
		if (column->bytes[i] <= ' ' || strchr("(),\"\\", column->bytes[i]) != NULL)
			return true;
	return column->length == 0;
}

static char *write_quoted(char *at, const struct row_column *column)
{
	*at++ = '"';
	for (uint32_t i = 0; i < column->length; i++)
	{
		if (column->bytes[i] == '"' || column->bytes[i] == '\\')
			*at++ = column->bytes[i];
		*at++ = column->bytes[i];
	}
	*at++ = '"';
	return at;
}

/* Each column takes at most twice its bytes and four more, of which its head has five. */
size_t row_write_text(const char *bytes, char *text)
{
	struct row_reader reader = row_open(bytes);
	char *at = text;

	*at++ = '(';
	for (uint16_t n = reader.n_columns; n > 0; n--)
	{
		struct row_column column = row_next(&reader);

		if (column.format == ROW_UNCHANGED)
			at = (char *) memcpy(at, "...", 3) + 3;
		else if (column.format == ROW_TEXT && needs_quotes(&column))
			at = write_quoted(at, &column);
		else if (column.length > 0)
			at = (char *) memcpy(at, column.bytes, column.length) + column.length;
		if (n > 1)
			*at++ = ',';
	}
	*at++ = ')';
	return (size_t) (at - text);
}

struct state_hash definition_hash(uint64_t slot, const char *sql, uint32_t length)
{
	uint8_t bytes[8];

	put_u64(bytes, slot);
	return state_hash_bytes(state_hash_bytes(HASH_DEFINITION, bytes, sizeof(bytes)).low, sql, length);
}
