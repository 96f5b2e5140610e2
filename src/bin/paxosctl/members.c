/*
 * members.c - commands about which nodes the cluster has, and who leads.
 */
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "command.h"
#include "memory.h"
#include "request.h"
#include "say.h"

/* Those that there are, and those that are still to come or to go. */
enum exit_status run_members(struct session *session, const struct arguments *arguments)
{
	static const struct statement members = {
		.query = {.text = "SELECT coalesce(n.node_id, c.node_id) AS node_id,"
						  " n.address, n.state, n.leader, c.waits_for, c.since"
						  " FROM paxoskv.nodes AS n FULL JOIN paxoskv.changes AS c"
						  " ON n.node_id OPERATOR(pg_catalog.=) c.node_id ORDER BY 1"}};

	return request_table(session, arguments, &members);
}

enum exit_status run_members_history(struct session *session, const struct arguments *arguments)
{
	static const struct statement history = {
		.query = {
			.text =
				"SELECT epoch, slot, voters, copying, reason FROM paxoskv.configurations ORDER BY epoch"}};

	return request_table(session, arguments, &history);
}

/* $1 is the request id, then come the command's arguments.  The answer is the epoch in which it is so. */
static enum exit_status change(struct session *session, const struct arguments *arguments, const char *call,
							   const char *more)
{
	struct statement statement = {.effect = EFFECT_MEMBERS, .no_limit = true};
	char *text = format_text("SELECT @%s AS epoch", call);
	int count = 0;
	enum exit_status status;

	statement.query.values[count++] = request_name(&statement, arguments);
	for (int i = 0; i < arguments->count; i++)
		statement.query.values[count++] = arguments->words[i];
	statement.query.values[count++] = more;
	statement.query.count = count;
	statement.query.text = text;
	status = request_value(session, arguments, &statement);
	free(text);
	return status;
}

enum exit_status run_members_add(struct session *session, const struct arguments *arguments)
{
	if (!check_number(arguments->words[0], "a node ID"))
		return EXIT_NOT_DONE;
	return change(session, arguments, "paxos_add_node($2::integer, $3, $1)", NULL);
}

enum exit_status run_members_remove(struct session *session, const struct arguments *arguments)
{
	if (!check_number(arguments->words[0], "a node ID"))
		return EXIT_NOT_DONE;
	return change(session, arguments, "paxos_remove_node($2::integer, $3, $1)",
				  arguments->option[OPTION_FORCE_REASON]);
}

enum exit_status run_members_replace(struct session *session, const struct arguments *arguments)
{
	if (!check_number(arguments->words[0], "a node ID") || !check_number(arguments->words[1], "a node ID"))
		return EXIT_NOT_DONE;
	return change(session, arguments, "paxos_replace_node($2::integer, $3::integer, $4, $1)", NULL);
}

enum exit_status run_members_move(struct session *session, const struct arguments *arguments)
{
	if (!check_number(arguments->words[0], "a node ID"))
		return EXIT_NOT_DONE;
	return change(session, arguments, "paxos_move_node($2::integer, $3, $1)", NULL);
}

enum exit_status run_members_set(struct session *session, const struct arguments *arguments)
{
	return change(session, arguments, "paxos_set_nodes($2, $3::interval, $1)",
				  arguments->option[OPTION_REPLACE_LOST_AFTER]);
}

enum exit_status run_members_alter(struct session *session, const struct arguments *arguments)
{
	const char *const *option = arguments->option;
	struct statement alter = {
		.query = {"SELECT @paxos_alter_node($2::integer, $3, $4::integer, $5::boolean, $1) AS epoch",
				  {NULL, arguments->words[0], option[OPTION_ZONE], option[OPTION_PREFERENCE],
				   option[OPTION_VOTER]},
				  5},
		.effect = EFFECT_MEMBERS,
		.no_limit = true};

	if (!check_number(arguments->words[0], "a node ID"))
		return EXIT_NOT_DONE;
	if (option[OPTION_ZONE] == NULL && option[OPTION_PREFERENCE] == NULL && option[OPTION_VOTER] == NULL)
	{
		complain("members alter needs --zone, --preference or --voter");
		return EXIT_NOT_DONE;
	}
	alter.query.values[0] = request_name(&alter, arguments);
	return request_value(session, arguments, &alter);
}

enum exit_status run_zones(struct session *session, const struct arguments *arguments)
{
	static const struct statement zones = {.query = {.text = "SELECT * FROM paxoskv.zones ORDER BY zone"}};

	return request_table(session, arguments, &zones);
}

enum exit_status run_write_quorum(struct session *session, const struct arguments *arguments)
{
	static const struct statement quorums = {.query = {.text = "SELECT * FROM paxoskv.quorums"}};

	if (arguments->count == 0)
		return request_table(session, arguments, &quorums);
	if (strcasecmp(arguments->words[0], "majority") == 0)
		return change(session, arguments, "paxos_set_write_quorum(NULL::integer, $1)", NULL);
	if (!check_number(arguments->words[0], "a write quorum other than \"majority\""))
		return EXIT_NOT_DONE;
	return change(session, arguments, "paxos_set_write_quorum($2::integer, $1)", NULL);
}

enum exit_status run_transfer_leader(struct session *session, const struct arguments *arguments)
{
	const char *node = arguments->count > 0 ? arguments->words[0] : NULL;
	const struct statement transfer = {
		.query = {"SELECT @paxos_transfer_leader($1::integer) AS leader_id", {node}, 1},
		.effect = EFFECT_ONCE};

	if (node != NULL && !check_number(node, "a node ID"))
		return EXIT_NOT_DONE;
	return request_value(session, arguments, &transfer);
}

enum exit_status run_transfer_primary(struct session *session, const struct arguments *arguments)
{
	bool is_forced = arguments->option[OPTION_FORCE] != NULL;
	const struct statement transfer = {
		.query = {is_forced ? "SELECT @paxos_transfer_primary($1::integer, force => true) AS term"
							: "SELECT @paxos_transfer_primary($1::integer) AS term",
				  {arguments->words[0]},
				  1},
		.effect = EFFECT_ONCE,
		.no_limit = true};

	if (!check_number(arguments->words[0], "a node ID"))
		return EXIT_NOT_DONE;
	/* A relayed login would wait for the primary. */
	connection_avoid_relay(&session->connection, true);
	return request_value(session, arguments, &transfer);
}

static enum exit_status set_failover(struct session *session, const struct arguments *arguments,
									 bool is_automatic)
{
	const struct statement set = {
		.query = {"SELECT @paxos_set_failover($1::boolean)", {is_automatic ? "true" : "false"}, 1},
		.effect = EFFECT_ONCE};
	enum exit_status status;

	connection_avoid_relay(&session->connection, true);
	if ((status = ask_status(&session->connection, &set, timeout_of(arguments))) == EXIT_DONE)
		remark(is_automatic ? "automatic failover has resumed"
							: "automatic failover is paused until you run \"paxosctl resume\"");
	return status;
}

enum exit_status run_pause(struct session *session, const struct arguments *arguments)
{
	return set_failover(session, arguments, false);
}

enum exit_status run_resume(struct session *session, const struct arguments *arguments)
{
	return set_failover(session, arguments, true);
}
