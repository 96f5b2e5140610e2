/*
 * part.c - see part.h.
 */
#include <stdlib.h>

#include "part.h"
#include "query.h"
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

/* Like PQexec(), but Ctrl-C cancels the statement, and returns NULL at once. */
static PGresult *execute_cancelably(PGconn *server, const char *sql)
{
	PGresult *result = NULL;

	if (interrupt_came() || !PQsendQuery(server, sql) ||
		query_receive(server, &(struct query){0}, NEVER, &result) == WAKE_READY)
		return result;
	connection_cancel(&(struct connection){.server = server});
	PQclear(result);
	return NULL;
}

PGresult *part_execute(PGconn *server, const char *sql)
{
	PGresult *result = execute_cancelably(server, sql);
	ExecStatusType status = PQresultStatus(result);
	char *trouble;

	if (status == PGRES_TUPLES_OK || status == PGRES_COMMAND_OK || status == PGRES_COPY_IN ||
		status == PGRES_COPY_OUT)
		return result;
	trouble = result == NULL && interrupt_came() ? copy_text("canceled") : trouble_text(result, server);
	complain("%s", trouble);
	free(trouble);
	PQclear(result);
	return NULL;
}

bool part_run(struct part *part, PGconn *server, char *sql)
{
	PGresult *result = part_execute(server, part_keep(part, sql));

	PQclear(result);
	return result != NULL;
}

const struct connection *part_target_cluster(const struct part *part)
{
	return part->first_shard.n_nodes > 0 ? &part->first_shard : &part->cluster;
}

bool part_restore_scratch(struct part *part, struct scratch *scratch, const struct restore_plan *plan)
{
	return scratch_restore(scratch, plan) && part_run(part, scratch->server, copy_text(SESSION_SETTINGS));
}

const char *part_value_of(struct part *part, char *sql)
{
	PGresult *row = part_execute(part->target, part_keep(part, sql));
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

bool part_copy(struct part *part, PGconn *from, char *copy_out, PGconn *to, char *copy_in)
{
	char *row;
	int length;
	bool copied = true;

	part_keep(part, copy_in);
	if (!part_run(part, from, copy_out) || !part_run(part, to, copy_text(copy_in)))
		return false;
	for (; copied && (length = PQgetCopyData(from, &row, false)) > 0; PQfreemem(row))
		copied = PQputCopyData(to, row, length) == 1 && !interrupt_came();
	/* A row that is missing from the copy would be deleted from the target, so both ends must confirm that it is complete. */
	copied = copied && PQputCopyEnd(to, NULL) == 1;
	for (int end = 0; end < 2 && copied; end++)
	{
		PGconn *server = end == 0 ? from : to;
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
