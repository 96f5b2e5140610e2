/*
 * node_link.c - the console's connections to a node, and the conversion of a server's messages to JSON.
 */
#include <stdlib.h>
#include <string.h>

#include "query.h"
#include "ui.h"

#define CONNECT_MS 3000
#define SAFE_PATH "pg_catalog,pg_temp"
/* The views must work without a majority. */
#define CONSOLE_OPTIONS "-c search_path=" SAFE_PATH " -c jit=off -c paxoskv.read_consistency=local"

/* The console has to see each node itself, not the primary behind it. */
#define NO_RELAY "-c paxoskv.relay=off "

/* A rollback does not undo a write to a key, and PostgreSQL 15 lets RESET make a read-only transaction writable. */
#define READ_ONLY "-c paxoskv.read_only=on "

#define POOLER_HINT "\nHINT:  Connect to the nodes directly, not through a pooler."

void ui_prepare_models(struct ui *ui, const struct connection *given)
{
	ui->models[SESSION_CONSOLE] = connection_duplicate(
		given, ui->read_only ? NO_RELAY READ_ONLY CONSOLE_OPTIONS : NO_RELAY CONSOLE_OPTIONS);
	ui->models[SESSION_USER] = connection_duplicate(given, ui->read_only ? NO_RELAY READ_ONLY : NO_RELAY);
	ui->models[SESSION_USER].keeps_defaults = true;
}

PGresult *ui_execute(PGconn *server, const char *sql, int64_t timeout_ms)
{
	const struct query query = {.text = sql};
	int64_t until = now_ms() + timeout_ms;
	PGresult *result = NULL;
	enum wake wake = query_send(server, &query, until) == WAKE_READY ? WAKE_LATE : WAKE_INTERRUPTED;

	/* Ctrl-C may be delivered to another thread, so no single wait is long. */
	while (wake == WAKE_LATE && now_ms() < until)
		wake = query_receive(server, &query, now_ms() + 250, &result);
	if (wake == WAKE_READY)
		return result;
	PQclear(result);
	return NULL;
}

/* A pooler can drop startup options.  The console's SQL could then run functions of other roles. */
static bool has_safe_path(PGconn *server)
{
	PGresult *result = ui_execute(server, "SHOW search_path", CONNECT_MS);
	bool safe = PQresultStatus(result) == PGRES_TUPLES_OK && strcmp(PQgetvalue(result, 0, 0), SAFE_PATH) == 0;

	PQclear(result);
	return safe;
}

static void ignore_notice(void *unused, const PGresult *notice)
{
}

PGconn *ui_connect(const struct ui_node *node, enum session_kind kind, char **schema, char **trouble,
				   bool *is_refused)
{
	struct node address = node->address;
	struct connection connection = connection_to_node(&node->ui->models[kind], &address);
	int64_t until = now_ms() + CONNECT_MS;

	(void) connection_open(&connection, until);
	if (connection.server != NULL && kind == SESSION_CONSOLE && !has_safe_path(connection.server))
		connection_leave(&connection,
						 copy_text("the server ignored the console's startup options" POOLER_HINT));
	else if (address.trouble != NULL && strstr(address.trouble, "unsupported startup parameter") != NULL)
		connection_blame(&connection, format_text("%s" POOLER_HINT, address.trouble));
	*trouble = NULL;
	if (is_refused != NULL)
		*is_refused = address.has_refused_login;
	if (connection.server == NULL)
		*trouble = address.trouble != NULL ? address.trouble : copy_text("the console is shutting down");
	else
		PQsetNoticeReceiver(connection.server, ignore_notice, NULL);
	if (schema != NULL)
		*schema = connection.schema;
	else
		free(connection.schema);
	free(connection.functions);
	free(connection.version);
	return connection.server;
}

/* Text in another encoding comes from libpq's own translations, and from a user's SET client_encoding. */
json_t *ui_string(const char *text, size_t length)
{
	json_t *string = json_stringn(text, length);
	char *ascii;

	if (string != NULL)
		return string;
	ascii = copy_bytes(text, length);
	for (size_t i = 0; i < length; i++)
	{
		if ((unsigned char) ascii[i] > 127)
			ascii[i] = '?';
	}
	string = require_memory(json_stringn(ascii, length));
	free(ascii);
	return string;
}

json_t *ui_report(const PGresult *result, const PGconn *server)
{
	static const struct
	{
		int code;
		const char *name;
	} fields[] = {{PG_DIAG_SEVERITY, "severity"},       {PG_DIAG_SQLSTATE, "sqlstate"},
				  {PG_DIAG_MESSAGE_PRIMARY, "message"}, {PG_DIAG_MESSAGE_DETAIL, "detail"},
				  {PG_DIAG_MESSAGE_HINT, "hint"},       {PG_DIAG_STATEMENT_POSITION, "position"},
				  {PG_DIAG_CONTEXT, "context"}};
	json_t *report = json_object();

	for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++)
	{
		const char *value = PQresultErrorField(result, fields[i].code);

		if (value != NULL)
			json_object_set_new(report, fields[i].name, ui_string(value, strlen(value)));
	}
	if (json_object_get(report, "message") == NULL)
		json_object_set_new(report, "message",
							ui_string(PQerrorMessage(server), strlen(PQerrorMessage(server))));
	return report;
}
