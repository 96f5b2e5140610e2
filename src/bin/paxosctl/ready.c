/*
 * ready.c - "paxosctl ready", whose exit status tells a load balancer, Kubernetes or cron about one node.
 */
#include <stdio.h>
#include <string.h>

#include "command.h"
#include "ready.h"
#include "request.h"
#include "say.h"

bool readiness_has_role(const char *readiness, const char *wanted)
{
	bool is_first = strcmp(readiness, "primary") == 0 || strcmp(readiness, "leader") == 0;

	return strcmp(readiness, "unready") != 0 &&
		   (wanted == NULL || is_first == (strcmp(wanted, "primary") == 0));
}

enum exit_status run_ready(struct session *session, const struct arguments *arguments)
{
	/* A probe must neither wait for a failover nor retry. */
	static const struct statement show = {.query = {.text = "SHOW paxoskv.readiness"},
										  .in_transaction = true};
	const char *wanted = arguments->count > 0 ? arguments->words[0] : NULL;
	const char *address = arguments->option[OPTION_LISTEN];
	struct connection connection;
	enum exit_status status;
	PGresult *row;

	if (session->connection.n_nodes > 1)
	{
		complain("this command asks one node, but several hosts were given\n"
				 "HINT:  Specify a single host with --host.");
		return EXIT_NOT_DONE;
	}
	if (wanted != NULL &&
		(address != NULL || (strcmp(wanted, "primary") != 0 && strcmp(wanted, "standby") != 0)))
	{
		complain("usage: paxosctl ready [primary | standby | --listen [HOST:]PORT]");
		return EXIT_NOT_DONE;
	}
	connection =
		connection_duplicate(&session->connection, "-c paxoskv.relay=off -c paxoskv.standby_reads=off "
												   "-c paxoskv.commit_timeout=500ms");
	connection.accepts_plain_server = true;
	if (address != NULL)
		return serve_readiness(&connection, arguments);
	if ((row = ask(&connection, &show, timeout_of(arguments), &status)) != NULL)
	{
		puts(PQgetvalue(row, 0, 0));
		status = readiness_has_role(PQgetvalue(row, 0, 0), wanted) ? EXIT_DONE : EXIT_NOT_SO;
	}
	PQclear(row);
	connection_leave(&connection, NULL);
	return status;
}
