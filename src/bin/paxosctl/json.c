/*
 * json.c - see json.h.
 */
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "json.h"
#include "terminal.h"

/* From pg_type.dat: these are the same in every PostgreSQL. */
enum type
{
	TYPE_BOOL = 16,
	TYPE_INT8 = 20,
	TYPE_INT4 = 23,
	TYPE_JSONB = 3802
};

/* JSON requires escapes for C0 only.  On a terminal, DEL and C1 get them too.  Returns the number of bytes consumed. */
static size_t print_character(const char *text)
{
	struct character character = {1, 0};

	if (stdout_is_terminal())
		character = first_character(text);
	if (character.control != 0)
		printf("\\u%04x", (unsigned int) character.control);
	else
	{
		for (size_t i = 0; i < character.length; i++)
			putchar(text[i]);
	}
	return character.length;
}

static void print_string(const char *text)
{
	putchar('"');
	while (*text != '\0')
	{
		unsigned char byte = (unsigned char) *text;
		size_t length = 1;

		if (byte == '"' || byte == '\\')
			printf("\\%c", byte);
		else if (byte == '\n')
			fputs("\\n", stdout);
		else if (byte == '\t')
			fputs("\\t", stdout);
		else if (byte < ' ')
			printf("\\u%04x", byte);
		else
			length = print_character(text);
		text += length;
	}
	putchar('"');
}

/* The server's output has control characters only within strings, where an escape means the same. */
static void print_json(const char *text)
{
	while (*text != '\0')
		text += print_character(text);
}

static void print_cell(const PGresult *rows, int row, int column)
{
	const char *value = PQgetvalue(rows, row, column);

	if (PQgetisnull(rows, row, column))
		fputs("null", stdout);
	else if (PQftype(rows, column) == TYPE_BOOL)
		fputs(value[0] == 't' ? "true" : "false", stdout);
	else if (PQftype(rows, column) == TYPE_INT8 || PQftype(rows, column) == TYPE_INT4 ||
			 PQftype(rows, column) == TYPE_JSONB)
		print_json(value);
	else
		print_string(value);
}

void json_print_rows(const PGresult *rows)
{
	for (int row = 0; row < PQntuples(rows); row++)
	{
		for (int column = 0; column < PQnfields(rows); column++)
		{
			fputs(column == 0 ? "{" : ", ", stdout);
			print_string(PQfname(rows, column));
			fputs(": ", stdout);
			print_cell(rows, row, column);
		}
		puts("}");
	}
}
