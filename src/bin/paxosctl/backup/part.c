/*
 * part.c - see part.h.
 */
#include <stdlib.h>

#include "ask.h"
#include "part.h"
#include "request.h"
#include "say.h"
#include "scratch.h"

#define COPY_BYTES (64 << 10)

const char *part_keep(struct part *part, char *text)
{
	texts_add(&part->owned, text);
	return text;
}

const char *part_literal(struct part *part, const char *text)
{
	char *escaped = escape_quotes(text, '\'');
	const char *quoted = part_format(part, "E'%s'", escaped);

	free(escaped);
	return quoted;
}

PGresult *part_execute(struct part *part, const char *sql)
{
	const struct statement statement = {.query.text = sql,
										.is_verbatim = true,
										.no_limit = true,
										.in_transaction = true,
										.keeps_interrupt = true};

	/* An earlier statement may have finished before its cancellation arrived. */
	if (interrupt_came())
	{
		complain("canceled");
		return NULL;
	}
	return ask(part->target, &statement, timeout_of(part->arguments), NULL);
}

bool part_run(struct part *part, char *sql)
{
	PGresult *result = part_execute(part, part_keep(part, sql));

	PQclear(result);
	return result != NULL;
}

/* Row security must not hide rows silently.  Without statistics, the planner would compare each key with every leased one. */
bool part_configure(struct part *part)
{
	return part_run(
		part,
		copy_text(
			"SELECT pg_catalog.set_config(name, value, false) FROM (VALUES ('search_path', 'pg_catalog, "
			"pg_temp'), "
			"('client_encoding', 'UTF8'), ('client_min_messages', 'warning'), ('DateStyle', 'ISO'), "
			"('IntervalStyle', 'postgres'), "
			"('idle_session_timeout', '0'), ('idle_in_transaction_session_timeout', '0'), "
			"('statement_timeout', '0'), "
			"('default_transaction_read_only', 'off'), ('row_security', 'off'), ('lock_timeout', '10s'), "
			"('enable_nestloop', 'off')) "
			"AS settings (name, value) WHERE " NO_TRANSACTION_TIMEOUT));
}

const char *part_value_of(struct part *part, char *sql)
{
	PGresult *row = part_execute(part, part_keep(part, sql));
	const char *value = row != NULL ? part_keep(part, copy_text(PQgetvalue(row, 0, 0))) : NULL;

	PQclear(row);
	return value;
}

bool part_commit(struct part *part, char *sql)
{
	bool is_sent = !interrupt_came();
	bool done = part_run(part, sql);

	part->is_unknown = !done && is_sent;
	return done;
}

/* A row that is missing from the copy would be deleted from the target, so only a complete copy is ended. */
bool part_copy(struct part *part, char *sql, FILE *file)
{
	static char buffer[COPY_BYTES];
	PGconn *server;
	PGresult *result;
	size_t length;
	bool copied = true;

	if (!part_run(part, sql))
		return false;
	if (fseeko(file, 0, SEEK_SET) != 0)
		return temporary_file_failed();
	server = part->target->server;
	(void) PQsetnonblocking(server, 0);
	while (copied && !interrupt_came() && (length = fread(buffer, 1, sizeof buffer, file)) > 0)
		copied = PQputCopyData(server, buffer, (int) length) == 1;
	if (ferror(file))
		return temporary_file_failed();
	copied = copied && PQputCopyEnd(server, interrupt_came() ? "canceled" : NULL) == 1;
	result = PQgetResult(server);
	if (!(copied = copied && PQresultStatus(result) == PGRES_COMMAND_OK))
		complain("%s", part_keep(part, trouble_text(result, server)));
	PQclear(result);
	PQclear(PQgetResult(server)); /* the end of the command */
	return copied;
}
