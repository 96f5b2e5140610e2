/*
 * leases.c - the command "watch", and the commands for leases.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "child.h"
#include "command.h"
#include "memory.h"
#include "output.h"
#include "request.h"
#include "say.h"

/* ---------------------------------------------------------------- watch */

enum
{
	WATCH_KIND,
	WATCH_REVISION,
	WATCH_KEY,
	WATCH_VALUE,
	WATCH_CREATE_REVISION,
	WATCH_SEEN
};

/* Escapes control characters even for a pipe or a file, since readers rely on one line per event. */
static void print_event(const char *kind, const char *key, const char *value)
{
	fputs(kind, stdout);
	if (key[0] != '\0')
	{
		putchar(' ');
		print_escaped(key, "");
	}
	if (strcmp(kind, "put") == 0)
	{
		putchar(' ');
		print_escaped(value, "");
	}
	putchar('\n');
}

struct watcher
{
	char *const *program;
	struct table *table;
	char seen[32];     /* empty if the next answer has to be a listing */
	struct texts held; /* the kind, key and value of each event that the program has not got yet */
};

static void run_program(char *const *program, char *kind, char *key, char *value)
{
	const struct variable variables[] = {{"PAXOS_EVENT", kind}, {"PAXOS_KEY", key}, {NULL, NULL}};
	pid_t child = child_start(program, variables, value);
	int status = 0;

	if (child > 0 && child_wait(child, &status) && status != 0)
		remark("\"%s\" exited with status %d", program[0], status);
}

/* A listing is read to its end first.  At the pace of a slow program, it might never get there before statement_timeout. */
static void pass_to_program(struct watcher *watcher, const char *kind, const char *key, const char *value)
{
	struct texts *held = &watcher->held;

	if (strcmp(kind, "clear") == 0)
		texts_free(held);
	texts_add(held, copy_text(kind));
	texts_add(held, copy_text(key));
	texts_add(held, copy_text(value));
	if (watcher->seen[0] == '\0')
		return;
	for (int i = 0; i < held->count; i += 3)
		run_program(watcher->program, held->item[i], held->item[i + 1], held->item[i + 2]);
	texts_free(held);
}

static void take_event(void *context, const PGresult *event)
{
	struct watcher *watcher = context;
	const char *kind = PQgetvalue(event, 0, WATCH_KIND);
	const char *key = PQgetvalue(event, 0, WATCH_KEY);
	const char *value = PQgetvalue(event, 0, WATCH_VALUE);

	snprintf(watcher->seen, sizeof watcher->seen, "%s", PQgetvalue(event, 0, WATCH_SEEN));
	if (strcmp(kind, "idle") == 0)
		return;
	if (watcher->program != NULL)
		pass_to_program(watcher, kind, key, value);
	else if (watcher->table != NULL)
		table_add_whole(watcher->table, event);
	else
		print_event(kind, key, value);
	if (watcher->seen[0] != '\0' && !output_flush())
		exit(EXIT_NOT_DONE);
}

/* NULL: the options name no form in which rows are printed as they come. */
static struct table *table_of_events(const struct session *session, const struct arguments *arguments)
{
	struct table *table = table_begin(arguments, &session->connection);

	if (table_streams(table) && arguments->behind == 0)
		return table;
	table_end(table, NULL);
	return NULL;
}

/* The wait is short, so that a node that says nothing is soon left. */
static const char watch_query[] =
	"SELECT kind, revision, key, value, create_revision, seen FROM @paxos_watch_stream"
	"(CASE WHEN $1 OPERATOR(pg_catalog.<>) '' THEN $1::bigint END, ARRAY[$2], '1 s'::interval, $3)";

/* Whoever is asked next, "seen" is where to go on. */
enum exit_status run_watch(struct session *session, const struct arguments *arguments)
{
	int n_words = arguments->count - arguments->behind;
	struct watcher watcher = {.program = arguments->behind > 0 ? arguments->words + n_words : NULL};
	const struct statement watch = {
		.repeats = true,
		.query = {watch_query,
				  {watcher.seen, n_words > 0 ? arguments->words[0] : "", partition_of(arguments)},
				  3,
				  take_event,
				  &watcher}};
	enum exit_status status = EXIT_DONE;

	if (n_words > 1)
	{
		complain("watch takes one prefix\nHINT:  Put -- before the program to run.");
		return EXIT_NOT_DONE;
	}
	watcher.table = table_of_events(session, arguments);
	while (status == EXIT_DONE)
		PQclear(request(session, arguments, &watch, &status));
	texts_free(&watcher.held);
	if (watcher.table != NULL)
		table_end(watcher.table, NULL);
	return status;
}

/* ---------------------------------------------------------------- leases */

enum exit_status run_lease(struct session *session, const struct arguments *arguments)
{
	struct statement lease = {.effect = EFFECT_WRITE};
	const char *id = request_name(&lease, arguments);

	lease.query = (struct query){.text = "SELECT @paxos_lease($1::interval, $2) AS lease",
								 .values = {arguments->words[0], id},
								 .count = 2};
	return request_value(session, arguments, &lease);
}

enum exit_status run_keep_alive(struct session *session, const struct arguments *arguments)
{
	const struct statement keep = {
		.query = {"SELECT @paxos_keep_alive($1::bigint) AS left", {arguments->words[0]}, 1}};

	if (!check_number(arguments->words[0], "a lease"))
		return EXIT_NOT_DONE;
	return request_value(session, arguments, &keep);
}

enum exit_status run_end(struct session *session, const struct arguments *arguments)
{
	struct statement end = {.effect = EFFECT_WRITE};
	const char *id = request_name(&end, arguments);
	enum exit_status status;
	PGresult *row;

	if (!check_number(arguments->words[0], "a lease"))
		return EXIT_NOT_DONE;
	end.query = (struct query){.text = "SELECT @paxos_end_lease($1::bigint, $2)::integer AS ended",
							   .values = {arguments->words[0], id},
							   .count = 2};
	row = request(session, arguments, &end, &status);
	if (row != NULL)
	{
		print_value(arguments, &session->connection, row);
		status = strcmp(PQgetvalue(row, 0, 0), "0") == 0 ? EXIT_NOT_SO : EXIT_DONE;
	}
	PQclear(row);
	return status;
}
