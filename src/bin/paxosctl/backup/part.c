/*
 * part.c - see part.h.
 */
#include <stdlib.h>

#include "ask.h"
#include "part.h"
#include "request.h"
#include "say.h"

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

PGresult *part_execute(struct part *part, struct connection *server, const char *sql)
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
	return ask(server, &statement, timeout_of(part->arguments), NULL);
}

bool part_run(struct part *part, struct connection *server, char *sql)
{
	PGresult *result = part_execute(part, server, part_keep(part, sql));

	PQclear(result);
	return result != NULL;
}

/* Row security must not hide rows silently. */
bool part_configure(struct part *part, struct connection *server)
{
	return part_run(
		part, server,
		copy_text(
			"SELECT pg_catalog.set_config(name, value, false) FROM (VALUES ('search_path', 'pg_catalog, "
			"pg_temp'), "
			"('client_encoding', 'UTF8'), ('client_min_messages', 'warning'), ('DateStyle', 'ISO'), "
			"('IntervalStyle', 'postgres'), "
			"('idle_session_timeout', '0'), ('idle_in_transaction_session_timeout', '0'), "
			"('statement_timeout', '0'), "
			"('default_transaction_read_only', 'off'), ('row_security', 'off'), ('lock_timeout', '10s')) "
			"AS settings (name, value) WHERE " NO_TRANSACTION_TIMEOUT));
}

bool part_restore_scratch(struct part *part, struct scratch *scratch, const struct restore_plan *plan)
{
	return scratch_restore(scratch, plan) && part_configure(part, &scratch->server);
}

const char *part_value_of(struct part *part, char *sql)
{
	PGresult *row = part_execute(part, part->target, part_keep(part, sql));
	const char *value = row != NULL ? part_keep(part, copy_text(PQgetvalue(row, 0, 0))) : NULL;

	PQclear(row);
	return value;
}

bool part_commit(struct part *part, char *sql)
{
	bool is_sent = !interrupt_came();
	bool done = part_run(part, part->target, sql);

	part->is_unknown = !done && is_sent;
	return done;
}

bool part_copy(struct part *part, struct connection *from, char *copy_out, struct connection *to,
			   char *copy_in)
{
	char *row;
	int length;
	bool copied = true;

	part_keep(part, copy_in);
	if (!part_run(part, from, copy_out) || !part_run(part, to, copy_text(copy_in)))
		return false;
	(void) PQsetnonblocking(to->server, 0);
	for (; copied && (length = PQgetCopyData(from->server, &row, false)) > 0; PQfreemem(row))
		copied = PQputCopyData(to->server, row, length) == 1 && !interrupt_came();
	/* A row that is missing from the copy would be deleted from the target, so both ends must confirm that it is complete. */
	copied = copied && PQputCopyEnd(to->server, NULL) == 1;
	for (int end = 0; end < 2 && copied; end++)
	{
		PGconn *server = (end == 0 ? from : to)->server;
		PGresult *result = PQgetResult(server);

		if (!(copied = PQresultStatus(result) == PGRES_COMMAND_OK))
			complain("%s", part_keep(part, trouble_text(result, server)));
		PQclear(result);
		PQclear(PQgetResult(server)); /* the end of the command */
	}
	if (!copied)
		complain("could not copy the rows from the temporary server");
	return copied;
}
