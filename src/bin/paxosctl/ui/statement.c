/*
 * statement.c - runs a statement for the console's page, and returns its results as JSON.
 *
 * The request is {"server": N, "kind": K, "sql": S, "params": [...], "id": N}, where the kind is one of:
 *
 *	 view	a query that the page repeats.  It reuses a connection, and has a deadline.
 *	 write	a change that the page makes.  A new connection cannot have been lost beforehand, which would leave the outcome unknown.
 *	 user	SQL that the user typed, with an optional "consistency".  Nothing of its session outlasts it.
 *
 * The answer has "results", "notices", "ms" and, after a failure, "error".  "lost" is true if the statement was sent but its
 * outcome is unknown.  "sent" is false if it certainly did not begin.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "query.h"
#include "ui.h"

#define MAX_ROWS 10000       /* of one result; further rows are only counted */
#define MAX_BYTES (32 << 20) /* of all values of one answer; the same */
#define MAX_RESULTS 1000
#define MAX_NOTICES 1000
#define VIEW_MS 10000
#define CANCEL_MS 3000 /* for a server to answer a canceled statement */
#define SLICE_MS 50    /* how often a waiting statement checks whether it was canceled */

struct run
{
	struct ui *ui;
	PGconn *server;
	json_int_t id; /* 0: it cannot be canceled by ID */
	int browser_socket;
	int64_t cancel_at_ms;
	int64_t abandon_at_ms; /* NEVER until it was canceled */
	int64_t checked_ms;
	int64_t ms; /* how long it took, without connecting */

	json_t *results;
	json_t *notices;
	json_t *error;
	bool sent;
	bool lost;
	json_t *rows; /* of the result that is arriving */
	json_int_t n_rows;
	size_t bytes;
};

/* ---------------------------------------------------------------- canceling */

/* Returns whether the ID is among the recent ones, and optionally adds it.  0 is no ID. */
static bool is_recent(struct ui *ui, struct recent_ids *recent, json_int_t id, bool add)
{
	bool found = false;

	pthread_mutex_lock(&ui->lock);
	for (int i = 0; i < UI_RECENT_IDS && id != 0; i++)
		found |= recent->ids[i] == id;
	if (add && id != 0 && !found)
		recent->ids[recent->count++ % UI_RECENT_IDS] = id;
	pthread_mutex_unlock(&ui->lock);
	return found;
}

/* A cancel can overtake its statement, so it is remembered rather than delivered. */
void statement_cancel(struct ui *ui, json_int_t id)
{
	is_recent(ui, &ui->canceled, id, true);
}

static bool should_cancel(const struct run *run)
{
	struct pollfd browser = {.fd = run->browser_socket, .events = POLLRDHUP};

	return interrupt_came() || now_ms() >= run->cancel_at_ms || poll(&browser, 1, 0) > 0 ||
		   is_recent(run->ui, &run->ui->canceled, run->id, false);
}

/* Sends and receives for a moment.  Returns false once there is no point in waiting any longer. */
static bool exchange(struct run *run)
{
	struct pollfd socket = {.fd = PQsocket(run->server),
							.events = PQflush(run->server) == 1 ? POLLIN | POLLOUT : POLLIN};

	if (run->abandon_at_ms == NEVER && now_ms() - run->checked_ms >= SLICE_MS)
	{
		run->checked_ms = now_ms();
		if (should_cancel(run))
		{
			connection_cancel(&(struct connection){.server = run->server});
			run->abandon_at_ms = now_ms() + CANCEL_MS;
		}
	}
	if (poll(&socket, 1, SLICE_MS) > 0)
		PQconsumeInput(run->server); /* if it fails, the next result says so */
	return now_ms() < run->abandon_at_ms;
}

/* ---------------------------------------------------------------- results */

static void on_notice(void *context, const PGresult *notice)
{
	struct run *run = context;

	if (json_array_size(run->notices) < MAX_NOTICES && run->bytes < MAX_BYTES)
	{
		run->bytes += strlen(PQresultErrorMessage(notice));
		json_array_append_new(run->notices, ui_report(notice, NULL));
	}
}

/* Estimates the memory that a value takes in the answer, where a control character has up to six bytes. */
static size_t json_size(const char *value, size_t length)
{
	size_t size = length + 16;

	for (size_t i = 0; i < length; i++)
		size += (unsigned char) value[i] < ' ' && value[i] != '\n' ? 5 : 0;
	return size;
}

/* Counts a row, and returns true if it is to be kept.  The rows that are kept are always the first ones. */
static bool admit_row(struct run *run, size_t bytes)
{
	bool complete_so_far = (json_int_t) json_array_size(run->rows) == run->n_rows++;

	if (!complete_so_far || run->n_rows > MAX_ROWS || run->bytes + bytes > MAX_BYTES)
		return false;
	run->bytes += bytes;
	return true;
}

static void add_row(struct run *run, const PGresult *result)
{
	size_t bytes = 0;
	json_t *row;

	for (int i = 0; i < PQnfields(result); i++)
		bytes += json_size(PQgetvalue(result, 0, i), (size_t) PQgetlength(result, 0, i));
	if (!admit_row(run, bytes))
		return;
	row = json_array();
	for (int i = 0; i < PQnfields(result); i++)
		json_array_append_new(row, PQgetisnull(result, 0, i) ? json_null()
															 : ui_string(PQgetvalue(result, 0, i),
																		 (size_t) PQgetlength(result, 0, i)));
	json_array_append_new(run->rows, row);
}

static void end_result(struct run *run, PGresult *result)
{
	json_t *columns = json_array();

	for (int i = 0; i < PQnfields(result); i++)
		json_array_append_new(columns, json_pack("{so sI}", "name",
												 ui_string(PQfname(result, i), strlen(PQfname(result, i))),
												 "type", (json_int_t) PQftype(result, i)));
	/* Past the limit, each result replaces the previous one, so that the last is always there. */
	if (json_array_size(run->results) == MAX_RESULTS)
		json_array_remove(run->results, MAX_RESULTS - 1);
	json_array_append_new(run->results, json_pack("{ss so so sI}", "tag", PQcmdStatus(result), "columns",
												  columns, "rows", run->rows, "count", run->n_rows));
	run->rows = json_array();
	run->n_rows = 0;
}

/* Each line of COPY TO STDOUT becomes a row with one value. */
static void receive_copy(struct run *run)
{
	char *line;
	int length;

	while ((length = PQgetCopyData(run->server, &line, true)) >= 0)
	{
		if (length == 0 && (!exchange(run) || PQstatus(run->server) != CONNECTION_OK))
			return;
		if (length > 0 && admit_row(run, json_size(line, (size_t) length)))
			json_array_append_new(
				run->rows, json_pack("[o]", ui_string(line, (size_t) length - (line[length - 1] == '\n'))));
		PQfreemem(line);
	}
}

static void take_result(struct run *run, PGresult *result)
{
	switch (PQresultStatus(result))
	{
		case PGRES_SINGLE_TUPLE:
			add_row(run, result);
			break;
		case PGRES_TUPLES_OK:
		case PGRES_COMMAND_OK:
			end_result(run, result);
			break;
		case PGRES_COPY_OUT:
			receive_copy(run);
			break;
		case PGRES_COPY_IN:
		case PGRES_COPY_BOTH:
			PQputCopyEnd(run->server, "the console cannot send data to COPY; use psql");
			break;
		case PGRES_EMPTY_QUERY:
			break;
		default:
			if (run->error == NULL)
				run->error = ui_report(result, run->server);
	}
}

/* Receives all results of what was sent.  Returns true if there was no error. */
static bool receive(struct run *run)
{
	bool answered = false;

	PQsetSingleRowMode(run->server);
	while (!answered && now_ms() < run->abandon_at_ms)
	{
		PGresult *result;

		if (PQisBusy(run->server) && PQstatus(run->server) == CONNECTION_OK)
		{
			exchange(run);
			continue;
		}
		result = PQgetResult(run->server);
		if (result != NULL)
			take_result(run, result);
		/* libpq can repeat a COPY result forever on a dead connection. */
		answered = result == NULL ||
				   (PQstatus(run->server) != CONNECTION_OK && PQresultStatus(result) == PGRES_COPY_OUT);
		PQclear(result);
	}
	run->lost = !answered || PQstatus(run->server) != CONNECTION_OK;
	if (run->lost && run->error == NULL)
		run->error = answered ? ui_report(NULL, run->server)
							  : json_pack("{ss}", "message", "the server does not respond");
	return run->error == NULL;
}

/* ---------------------------------------------------------------- running */

/* Runs statements that precede the page's own.  A failure there means that the latter was never sent. */
static bool prepare_session(struct run *run, const char *sql)
{
	bool done = PQsendQuery(run->server, sql) && receive(run);

	if (!done && run->error == NULL)
		run->error = ui_report(NULL, run->server);
	run->lost = false;
	json_array_clear(run->results);
	return done;
}

/* Before 0.8.0, plain queries ignore paxoskv.read_consistency, so the node has to catch up first. */
static bool set_consistency(struct run *run, const char *schema, const char *level)
{
	char *sql =
		strcmp(level, "local") == 0
			? copy_text("SET paxoskv.read_consistency = local")
			: format_text("SET paxoskv.read_consistency = %s; SELECT %s.paxos_sync('%s'::pg_catalog.text)",
						  level, schema, level);
	bool done = prepare_session(run, sql);

	if (!done)
		json_object_set_new(
			run->error, "context",
			json_string("The statement was not run, because the node could not confirm that it is current. "
						"Local consistency reads its copy as it is."));
	free(sql);
	return done;
}

static void send_statement(struct run *run, const char *sql, const json_t *params)
{
	const char *values[MAX_VALUES];
	int count = (int) json_array_size(params);

	for (int i = 0; i < count; i++)
		values[i] = json_string_value(json_array_get(params, i));
	if (should_cancel(run))
	{
		run->error =
			json_pack("{ss ss}", "message", "canceled before the statement was sent", "sqlstate", "57014");
		return;
	}
	/* SET TRANSACTION READ WRITE fails after the first query.  The extended protocol keeps a statement from following a COMMIT. */
	if (run->ui->read_only && !prepare_session(run, "BEGIN READ ONLY; SELECT"))
		return;
	run->sent = true;
	if (count > 0 || run->ui->read_only
			? PQsendQueryParams(run->server, sql, count, NULL, values, NULL, NULL, 0)
			: PQsendQuery(run->server, sql))
		receive(run);
	else
		run->error = ui_report(NULL, run->server);
	if (run->lost || PQtransactionStatus(run->server) == PQTRANS_IDLE)
		return;
	if (run->ui->read_only)
		PQclear(ui_execute(run->server, "ROLLBACK", CANCEL_MS));
	else if (run->error == NULL)
		json_array_append_new(run->notices,
							  json_pack("{ss ss ss}", "severity", "WARNING", "message",
										"the open transaction was rolled back", "hint",
										"Each run has its own session. Put COMMIT in the same run. "
										"By default, a rollback does not undo writes to keys."));
}

/* Puts a connection in the node's place for an idle one, and returns what was there. */
static PGconn *swap_idle(struct ui_node *node, PGconn *server)
{
	PGconn *previous;

	pthread_mutex_lock(&node->ui->lock);
	previous = node->idle_view;
	node->idle_view = server;
	pthread_mutex_unlock(&node->ui->lock);
	return previous;
}

/* An idle connection has input only if the server has ended it. */
static PGconn *reuse_connection(struct ui_node *node)
{
	PGconn *server = swap_idle(node, NULL);
	struct pollfd socket = {.fd = PQsocket(server), .events = POLLIN};

	if (server == NULL || poll(&socket, 1, 0) == 0)
		return server;
	PQfinish(server);
	return NULL;
}

static void run_on_node(struct run *run, struct ui_node *node, const char *kind, const char *sql,
						const json_t *params, const char *consistency)
{
	bool is_view = strcmp(kind, "view") == 0;
	char *schema = NULL;
	char *trouble = NULL;
	PQnoticeReceiver receiver;

	run->server = is_view ? reuse_connection(node) : NULL;
	if (run->server == NULL)
		run->server = ui_connect(node, strcmp(kind, "user") == 0 ? SESSION_USER : SESSION_CONSOLE, &schema,
								 &trouble, NULL);
	if (run->server == NULL)
	{
		run->error =
			json_pack("{so ss}", "message", ui_string(trouble, strlen(trouble)), "sqlstate", "08001");
		free(trouble);
		free(schema);
		return;
	}
	run->cancel_at_ms = is_view ? now_ms() + VIEW_MS : NEVER;
	receiver = PQsetNoticeReceiver(run->server, on_notice, run);
	if (is_view || consistency == NULL || set_consistency(run, schema, consistency))
	{
		int64_t begun_ms = now_ms();

		send_statement(run, sql, params);
		run->ms = now_ms() - begun_ms;
	}
	PQsetNoticeReceiver(run->server, receiver, NULL);
	free(schema);
	/* A cancel request that is still under way would hit the next statement. */
	if (is_view && run->abandon_at_ms == NEVER && PQtransactionStatus(run->server) == PQTRANS_IDLE)
		run->server = swap_idle(node, run->server);
	PQfinish(run->server);
}

static bool is_one_of(const char *word, const char *first, const char *second, const char *third)
{
	return strcmp(word, first) == 0 || strcmp(word, second) == 0 || strcmp(word, third) == 0;
}

static struct ui_node *node_at(struct ui *ui, int index)
{
	bool exists;

	pthread_mutex_lock(&ui->lock);
	exists = index >= 0 && index < ui->n_nodes;
	pthread_mutex_unlock(&ui->lock);
	return exists ? &ui->nodes[index] : NULL;
}

json_t *statement_run(struct ui *ui, json_t *request, int browser_socket)
{
	struct run run = {.ui = ui, .browser_socket = browser_socket, .abandon_at_ms = NEVER};
	const char *kind, *sql, *consistency = NULL;
	json_t *params = NULL;
	int server;

	if (json_unpack(request, "{si ss ss s?o s?I s?s}", "server", &server, "kind", &kind, "sql", &sql,
					"params", &params, "id", &run.id, "consistency", &consistency) != 0 ||
		node_at(ui, server) == NULL || json_array_size(params) > MAX_VALUES ||
		!is_one_of(kind, "view", "write", "user") ||
		(consistency != NULL && !is_one_of(consistency, "linearizable", "leader", "local")))
		return NULL;
	run.results = json_array();
	run.notices = json_array();
	run.rows = json_array();
	if (ui->read_only && strcmp(kind, "write") == 0)
		run.error =
			json_pack("{ss ss}", "message", "the console was started with --read-only", "sqlstate", "25006");
	else if (is_recent(ui, &node_at(ui, server)->started, run.id, true))
	{
		/* Browsers silently resend a POST if its connection breaks before the answer begins. */
		run.error =
			json_pack("{ss}", "message", "the connection to paxosctl broke while the statement was running");
		run.lost = true;
	}
	else
		run_on_node(&run, node_at(ui, server), kind, sql, params, consistency);
	json_decref(run.rows);
	return json_pack("{so so so* sb sb sI}", "results", run.results, "notices", run.notices, "error",
					 run.error, "sent", run.sent, "lost", run.lost, "ms", (json_int_t) run.ms);
}
