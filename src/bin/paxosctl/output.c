/*
 * output.c - see output.h.  The printer is libpgfeutils', which psql is made of.
 */
#include "postgres_fe.h"

#include "catalog/pg_type_d.h"
#include "fe_utils/print.h"

#include "json.h"
#include "memory.h"
#include "output.h"
#include "say.h"
#include "terminal.h"

struct table
{
	printQueryOpt options;
	const struct connection *connection;
	bool json;
};

static bool given(const struct arguments *arguments, enum option_id option)
{
	return arguments->option[option] != NULL;
}

struct table *table_begin(const struct arguments *arguments, const struct connection *connection)
{
	struct table *table = resize(NULL, sizeof *table);
	printTableOpt *options = &table->options.topt;
	const char *separator = arguments->option[OPTION_FIELD_SEPARATOR];
	const char *columns = getenv("COLUMNS");

	memset(table, 0, sizeof *table);
	table->connection = connection;
	table->json = given(arguments, OPTION_JSON);
	options->format = PRINT_ALIGNED;
	if (given(arguments, OPTION_CSV))
		options->format = PRINT_CSV;
	else if (given(arguments, OPTION_NO_ALIGN))
		options->format = PRINT_UNALIGNED;
	options->expanded = given(arguments, OPTION_EXPANDED);
	options->border = 1;
	options->pager = 1; /* if it is longer than the terminal */
	options->tuples_only = given(arguments, OPTION_TUPLES_ONLY);
	options->start_table = true;
	options->default_footer = true;
	options->fieldSep.separator = (char *) (separator != NULL ? separator : "|");
	options->recordSep.separator = (char *) "\n";
	options->recordSep.separator_zero = given(arguments, OPTION_RECORD_SEPARATOR_ZERO);
	options->csvFieldSep[0] = ',';
	options->env_columns = columns != NULL ? atoi(columns) : 0;
	return table;
}

bool table_streams(const struct table *table)
{
	return table->json || table->options.topt.format != PRINT_ALIGNED;
}

/* Returns a copy of the rows with control characters escaped.  The caller clears it. */
static PGresult *escape_rows(const PGresult *rows, const char *keep)
{
	PGresult *copy = require_memory(PQcopyResult(rows, PG_COPYRES_ATTRS | PG_COPYRES_TUPLES));

	for (int row = 0; row < PQntuples(rows); row++)
	{
		for (int column = 0; column < PQnfields(rows); column++)
		{
			char *escaped;

			if (!has_controls(PQgetvalue(rows, row, column)))
				continue;
			escaped = escape_controls(PQgetvalue(rows, row, column), keep);
			if (!PQsetvalue(copy, row, column, escaped, (int) strlen(escaped)))
				require_memory(NULL);
			free(escaped);
		}
	}
	return copy;
}

static void print_rows(struct table *table, const PGresult *rows, bool last)
{
	printTableOpt *options = &table->options.topt;
	PGresult *escaped = NULL;

	if (table->json)
	{
		json_print_rows(rows);
		return;
	}
	options->encoding = table->connection->encoding;
	options->stop_table = last;
	/* An aligned table marks continued lines and expands tabs. */
	if (stdout_is_terminal())
		escaped = escape_rows(rows, options->format == PRINT_ALIGNED ? "\n\t" : "");
	printQuery(escaped != NULL ? escaped : rows, &table->options, stdout, false, NULL);
	PQclear(escaped);
	options->start_table = false;
	options->prior_records += PQntuples(rows);
}

void table_add(void *table, const PGresult *row)
{
	print_rows(table, row, false);
}

void table_add_whole(struct table *table, const PGresult *rows)
{
	printTableOpt *options = &table->options.topt;

	options->pager = 0;
	options->default_footer = false;
	options->start_table = true;
	print_rows(table, rows, true);
	options->tuples_only = true;
}

void table_end(struct table *table, const PGresult *rows)
{
	if (rows != NULL)
		print_rows(table, rows, true);
	free(table);
}

PGresult *make_text_result(const char *const *names, int count)
{
	PGresAttDesc *columns = resize(NULL, (size_t) count * sizeof *columns);
	PGresult *result = require_memory(PQmakeEmptyPGresult(NULL, PGRES_TUPLES_OK));

	for (int i = 0; i < count; i++)
		columns[i] = (PGresAttDesc){.name = (char *) names[i], .typid = TEXTOID};
	PQsetResultAttrs(result, count, columns);
	free(columns);
	return result;
}

void print_table(const struct arguments *arguments, const struct connection *connection, const PGresult *rows)
{
	table_end(table_begin(arguments, connection), rows);
}

bool wants_row(const struct arguments *arguments)
{
	return given(arguments, OPTION_JSON) || given(arguments, OPTION_CSV) ||
		   given(arguments, OPTION_EXPANDED) || given(arguments, OPTION_LONG);
}

void print_escaped(const char *text, const char *keep)
{
	char *escaped = escape_controls(text, keep);

	fputs(escaped, stdout);
	free(escaped);
}

void print_value(const struct arguments *arguments, const struct connection *connection, const PGresult *row)
{
	if (wants_row(arguments))
	{
		print_table(arguments, connection, row);
		return;
	}
	if (stdout_is_terminal())
		print_escaped(PQgetvalue(row, 0, 0), "\n\t");
	else
		fputs(PQgetvalue(row, 0, 0), stdout);
	if (!given(arguments, OPTION_NO_NEWLINE))
		putchar('\n');
}

bool output_flush(void)
{
	if (fflush(stdout) == 0 && !ferror(stdout))
		return true;
	complain("could not write to standard output: %s", strerror(errno));
	clearerr(stdout);
	return false;
}
