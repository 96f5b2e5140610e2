/*
 * nodes.c - commands about what a node knows and does.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "command.h"
#include "memory.h"
#include "output.h"
#include "request.h"
#include "say.h"
#include "shard_list.h"

/* Some columns of a view, or all of them. */
static enum exit_status show(struct session *session, const struct arguments *arguments, const char *columns,
							 const char *from)
{
	char *text = format_text("SELECT %s FROM %s", arguments->option[OPTION_LONG] ? "*" : columns, from);
	struct statement statement = {.query = {.text = text}};
	enum exit_status status;

	connection_avoid_relay(&session->connection, true);
	status = request_table(session, arguments, &statement);
	free(text);
	return status;
}

/* The formats that programs read keep their released rows and columns. */
static bool is_for_people(const struct arguments *arguments)
{
	const char *const *option = arguments->option;

	return option[OPTION_JSON] == NULL && option[OPTION_CSV] == NULL && option[OPTION_NO_ALIGN] == NULL &&
		   option[OPTION_TUPLES_ONLY] == NULL && option[OPTION_LONG] == NULL;
}

/* The view is new in 0.7.0. */
static const char mode_query[] =
	"SELECT pg_catalog.current_setting('paxoskv.physical', true), pg_catalog.has_table_privilege("
	"pg_catalog.to_regclass('paxoskv.stat_configuration')::pg_catalog.oid, 'SELECT')";

static bool is_physical(const PGresult *mode)
{
	return strcmp(PQgetvalue(mode, 0, 0), "on") == 0;
}

/* Returns the select list's item for the pending restarts of node "n", or "" if the server cannot tell. */
static const char *restart_column(const PGresult *mode)
{
	return PQgetvalue(mode, 0, 1)[0] != 't' ? ""
											: "(SELECT c.pending_restart FROM paxoskv.stat_configuration AS c"
											  " WHERE c.node_id" IS "n.node_id) AS pending_restart, ";
}

/* In physical mode a node's data comes by WAL, so its position in the log says little. */
enum exit_status run_nodes(struct session *session, const struct arguments *arguments)
{
	/* Each term has the timeline of its number (U6).  A node in any other state may still be on an earlier one. */
	static const char timeline[] = "CASE WHEN wal_state" IS "ANY ('{primary, streaming}') THEN"
								   " (SELECT term FROM @paxos_status()) END AS timeline, ";
	static const struct statement question = {.query = {.text = mode_query}};
	enum exit_status status;
	const char *restarts;
	PGresult *mode;
	char *columns;

	connection_avoid_relay(&session->connection, true);
	if ((mode = request(session, arguments, &question, &status)) == NULL)
		return status;
	restarts = is_for_people(arguments) ? restart_column(mode) : "";
	if (is_physical(mode))
		columns = format_text("node_id, address, voter, wal_state, is_successor, wal_lag_bytes, %s%s"
							  "coalesce(trouble, replay_error) AS trouble",
							  is_for_people(arguments) ? timeline : "", restarts);
	else
		columns =
			format_text("node_id, address, leader, connected, applied_slot, lag_slots, %strouble", restarts);
	status =
		show(session, arguments, columns,
			 is_physical(mode)
				 ? "paxoskv.nodes AS n JOIN paxoskv.stat_physical AS p (member_id, wal_state, is_successor, "
				   "wal_lag_bytes) ON member_id" IS "node_id ORDER BY node_id"
				 : "paxoskv.nodes AS n ORDER BY node_id");
	free(columns);
	PQclear(mode);
	return status;
}

enum exit_status run_snapshots(struct session *session, const struct arguments *arguments)
{
	return show(session, arguments,
				"role, node_id, phase, rows_done, rows_total, bytes_done, bytes_total, started_at, remaining",
				"paxoskv.snapshot_progress");
}

/* ---------------------------------------------------------------- status: of each node that is named */

/* Returns "" for a column that the rows lack. */
static const char *value_of(const PGresult *rows, int row, const char *name)
{
	return PQfnumber(rows, name) < 0 ? "" : PQgetvalue(rows, row, PQfnumber(rows, name));
}

/* Replaces or appends row "at".  The results may come from nodes of different releases. */
static void copy_row(PGresult *all, int at, const PGresult *rows, int row)
{
	for (int column = 0; column < PQnfields(all); column++)
	{
		int from = PQfnumber(rows, PQfname(all, column));
		bool is_null = from < 0 || PQgetisnull(rows, row, from);

		PQsetvalue(all, at, column, is_null ? NULL : PQgetvalue(rows, row, from),
				   is_null ? -1 : PQgetlength(rows, row, from));
	}
}

/* The last columns are shown only in physical mode. */
static PGresult *summarize(const PGresult *all, bool has_primary)
{
	static const char *const names[] = {"shard",        "shard_state", "node_id",    "host",
										"role",         "leader_id",   "quorum",     "chosen_slot",
										"applied_slot", "row_count",   "wal_lag",    "pending_restart",
										"detail",       "primary_id",  "replay_lag", "replay_error"};
	PGresAttDesc columns[sizeof names / sizeof names[0]];
	PGresult *summary = require_memory(PQcopyResult(all, 0));
	int n = 0;

	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
	{
		int from = PQfnumber(all, names[i]);

		if (!has_primary && strcmp(names[i], "primary_id") == 0)
			break;
		if (from < 0)
			continue;
		columns[n++] = (PGresAttDesc){.name = PQfname(all, from),
									  .typid = PQftype(all, from),
									  .typlen = PQfsize(all, from),
									  .atttypmod = -1};
	}
	PQsetResultAttrs(summary, n, columns);
	for (int row = 0; row < PQntuples(all); row++)
		copy_row(summary, row, all, row);
	return summary;
}

static void print_status(const struct arguments *arguments, const struct connection *connection,
						 const PGresult *all)
{
	int term = PQfnumber(all, "term");
	bool has_primary = false;
	PGresult *summary;

	for (int row = 0; row < PQntuples(all) && term >= 0; row++)
		has_primary |= !PQgetisnull(all, row, term);
	summary = summarize(all, has_primary);
	print_table(arguments, connection, arguments->option[OPTION_LONG] ? all : summary);
	PQclear(summary);
}

/* Returns NULL if the statement fails, as it does for a role that may not see the shards, and on a detached shard. */
static PGresult *request_quietly(struct session *session, const struct arguments *arguments, const char *text)
{
	/* No other node would answer differently. */
	const struct statement statement = {
		.query = {.text = text}, .in_transaction = true, .keeps_interrupt = true};

	return ask_silently(&session->connection, &statement, timeout_of(arguments));
}

/* Only a shard's node has the columns for that, so the output for other clusters stays as released. */
static PGresult *read_status(struct session *session, const struct arguments *arguments,
							 enum exit_status *status)
{
	static const struct statement plain = {.query = {.text = "SELECT * FROM @paxos_status()"}};
	PGresult *row = request(session, arguments, &plain, status);
	PGresult *with_shard = NULL;

	if (row != NULL)
		with_shard = request_quietly(session, arguments,
									 "SELECT n.*, s.name AS shard, s.state AS shard_state FROM "
									 "paxoskv.stat_shard AS s, @paxos_status() AS n");
	if (PQntuples(with_shard) == 0)
	{
		PQclear(with_shard);
		return row;
	}
	PQclear(row);
	return with_shard;
}

/*
 * Replaces a node's own row of the status with a row for each member that it knows, if the role and the server's version allow that.
 * "hearsay" is NULL for the node itself.  For the others it is 1, or 2 if the node has no quorum.  Of columns with the same name, only the
 * first is used.
 */
static PGresult *add_members(struct session *session, const struct arguments *arguments, PGresult *own)
{
	static const char shard[] = "(SELECT name FROM paxoskv.stat_shard) AS shard,"
								" (SELECT state FROM paxoskv.stat_shard) AS shard_state, ";
	static const char of_keys[] =
		"n.host, coalesce(pg_catalog.replace(s.role, 'follower', coalesce(n.replica, 'follower')),"
		" CASE WHEN NOT n.connected THEN 'down' WHEN n.leader THEN 'leader'"
		" WHEN n.voter THEN 'follower' ELSE n.state END) AS role,"
		" coalesce(s.applied_slot, n.applied_slot) AS applied_slot, coalesce(s.detail, n.trouble) AS detail, "
		"s.*"
		" FROM n";
	static const char of_physical_mode[] =
		"coalesce(p.sql_address, n.host) AS host,"
		" coalesce(pg_catalog.replace(p.state, 'streaming', coalesce(n.replica, 'standby')), s.role) AS role,"
		" pg_catalog.pg_size_pretty(p.lag_bytes) AS wal_lag, coalesce(s.detail, CASE WHEN NOT s.quorum"
		" THEN 'This node cannot reach a quorum.' END, n.trouble, p.replay_error) AS detail"
		" FROM n LEFT JOIN paxoskv.stat_physical AS p ON p.node_id" IS "n.node_id";
	PGresult *mode = request_quietly(session, arguments, mode_query);
	PGresult *members;
	char *text;

	if (mode == NULL)
		return own;
	text = format_text(
		"WITH n AS (SELECT *, pg_catalog.regexp_replace(address, ':[0-9]+$', '') AS host,"
		" CASE WHEN state" IS "'replica' THEN state END AS replica FROM paxoskv.nodes)"
		" SELECT coalesce(n.node_id, s.node_id) AS node_id, pg_catalog.max(s.cluster_id) OVER () AS "
		"cluster_id,"
		" CASE WHEN s.role IS NOT NULL THEN NULL WHEN pg_catalog.bool_or(s.quorum) OVER () THEN 1 ELSE 2 END "
		"AS hearsay,"
		" %s%s%s FULL JOIN @paxos_status() AS s ON s.node_id" IS "n.node_id ORDER BY 1",
		PQfnumber(own, "shard") >= 0 ? shard : "", restart_column(mode),
		is_physical(mode) ? of_physical_mode : of_keys);
	members = request_quietly(session, arguments, text);
	free(text);
	PQclear(mode);
	if (members == NULL)
		return own;
	PQclear(own);
	return members;
}

/* Two hosts that answer are never taken for one node.  A node that is joining does not know its cluster yet. */
static bool is_same_node(const PGresult *all, int at, const PGresult *rows, int row)
{
	const char *one = value_of(all, at, "cluster_id");
	const char *other = value_of(rows, row, "cluster_id");

	return (value_of(all, at, "hearsay")[0] != '\0' || value_of(rows, row, "hearsay")[0] != '\0') &&
		   strcmp(value_of(all, at, "node_id"), value_of(rows, row, "node_id")) == 0 &&
		   (one[0] == '\0' || other[0] == '\0' || strcmp(one, other) == 0);
}

/* Returns the most reliable row that either has for each node, with the columns of the wider one.  Takes over both. */
static PGresult *combine(PGresult *all, PGresult *rows)
{
	PGresult *both =
		require_memory(PQcopyResult(PQnfields(rows) > PQnfields(all) ? rows : all, PG_COPYRES_ATTRS));

	for (int row = 0; row < PQntuples(all); row++)
		copy_row(both, row, all, row);
	for (int row = 0; row < PQntuples(rows); row++)
	{
		int at = 0;

		while (at < PQntuples(both) && !is_same_node(both, at, rows, row))
			at++;
		if (at == PQntuples(both) ||
			strcmp(value_of(rows, row, "hearsay"), value_of(both, at, "hearsay")) < 0)
			copy_row(both, at, rows, row);
	}
	PQclear(all);
	PQclear(rows);
	return both;
}

/* A second table would break the formats that programs read, so those have only the nodes. */
static void print_other_shards(struct session *session, const struct arguments *arguments)
{
	struct table *table = table_begin(arguments, &session->connection);
	PGresult *shards = NULL;

	if (!table_streams(table) && arguments->option[OPTION_TUPLES_ONLY] == NULL)
		shards = request_quietly(session, arguments,
								 "SELECT name AS other_shard, addresses, state, detail FROM paxoskv.shards "
								 "WHERE NOT is_local ORDER BY 1");
	table_end(table, PQntuples(shards) > 0 ? shards : NULL);
	PQclear(shards);
}

enum exit_status run_status(struct session *session, const struct arguments *arguments)
{
	struct connection *connection = &session->connection;
	enum exit_status worst = EXIT_DONE;
	PGresult *all = NULL;
	int shard_node = -1;

	connection_avoid_relay(connection, true);
	for (int i = 0; i < connection->n_nodes; i++)
	{
		enum exit_status status;
		PGresult *row;

		connection_pin(connection, i);
		row = read_status(session, arguments, &status);
		worst = status != EXIT_DONE ? status : worst;
		if (shard_node < 0 && PQfnumber(row, "shard") >= 0)
			shard_node = i;
		if (row != NULL)
			all = combine(all, is_for_people(arguments) ? add_members(session, arguments, row) : row);
	}
	if (all != NULL)
		print_status(arguments, connection, all);
	if (shard_node >= 0)
	{
		connection_pin(connection, shard_node);
		print_other_shards(session, arguments);
	}
	connection_pin(connection, -1);
	PQclear(all);
	return worst;
}

/* ---------------------------------------------------------------- health */

static bool has_verdict(const PGresult *rows, const char *verdict)
{
	return PQntuples(rows) > 0 && strcmp(PQgetvalue(rows, 0, 0), verdict) == 0;
}

/* Describes two rows of paxos_status() that belong to different clusters, other than shards, or returns NULL.  The caller frees it. */
static char *find_second_cluster(const PGresult *all)
{
	for (int i = 0; i < PQntuples(all); i++)
		for (int j = 0; j < i; j++)
		{
			const char *one = value_of(all, j, "cluster_id");
			const char *other = value_of(all, i, "cluster_id");

			if (one[0] != '\0' && other[0] != '\0' && strcmp(one, other) != 0 &&
				strcmp(value_of(all, i, "shard"), value_of(all, j, "shard")) == 0)
				return format_text("The hosts belong to different clusters: node %s has the cluster ID %s, "
								   "but node %s has %s.",
								   value_of(all, j, "node_id"), one, value_of(all, i, "node_id"), other);
		}
	return NULL;
}

/* No node can report this, because the clusters do not hear each other.  Takes over the problem. */
static void add_second_cluster(PGresult *rows, char *problem)
{
	char *verdict = format_text("%s", has_verdict(rows, "healthy") ? "degraded" : PQgetvalue(rows, 0, 0));
	char *values[] = {verdict, NULL, "cluster", problem,
					  "Applications that list these hosts can write to both. Stop the servers of the "
					  "outdated cluster, and join them to the other one."};
	int row = PQgetisnull(rows, 0, PQfnumber(rows, "problem")) ? 0 : PQntuples(rows);

	for (int column = 0; column < PQnfields(rows) && column < (int) (sizeof values / sizeof *values);
		 column++)
		PQsetvalue(rows, row, column, values[column],
				   values[column] != NULL ? (int) strlen(values[column]) : -1);
	for (int i = 0; i < row; i++)
		PQsetvalue(rows, i, 0, verdict, (int) strlen(verdict));
	free(verdict);
	free(problem);
}

/*
 * A node that is cut off cannot tell whether the others are serving, so "degraded" overrides its "unavailable".  "healthy" overrides
 * nothing, because some faults show only on the node that has them, such as a wrong password for another shard.
 */
enum exit_status run_health(struct session *session, const struct arguments *arguments)
{
	static const struct statement health = {.query = {.text = "SELECT * FROM @paxos_health()"}};
	struct connection *connection = &session->connection;
	enum exit_status status;
	PGresult *best = NULL;
	PGresult *all = NULL;
	char *problem;

	connection_avoid_relay(connection, true);
	for (int i = 0; i < connection->n_nodes; i++)
	{
		PGresult *rows;
		PGresult *row;

		connection_pin(connection, i);
		if ((rows = request(session, arguments, &health, &status)) == NULL)
			continue;
		if (connection->n_nodes > 1 && (row = read_status(session, arguments, &status)) != NULL)
			all = combine(all, row);
		if (best != NULL && (has_verdict(rows, "healthy") || has_verdict(best, "degraded")))
		{
			PQclear(rows);
			continue;
		}
		PQclear(best);
		best = rows;
	}
	if ((problem = find_second_cluster(all)) != NULL)
		add_second_cluster(best, problem);
	PQclear(all);
	if (best != NULL)
		print_table(arguments, connection, best);
	connection_pin(connection, -1);
	status = best == NULL ? EXIT_NOT_DONE : has_verdict(best, "healthy") ? EXIT_DONE : EXIT_NOT_SO;
	PQclear(best);
	return status;
}

/* ---------------------------------------------------------------- log and verify */

static enum exit_status show_node_log(struct session *session, const struct arguments *arguments)
{
	/* without a slot the newest ones, with all operations of each */
	static const char newest[] = "@paxos_log((SELECT greatest(first_slot,"
								 " chosen_slot OPERATOR(pg_catalog.-) $1::bigint OPERATOR(pg_catalog.+) 1)"
								 " FROM @paxos_status()), NULL::bigint)";
	const char *limit = option_or(arguments, OPTION_LIMIT, "20");
	const char *slot = arguments->count > 0 ? arguments->words[0] : NULL;
	char *text =
		format_text("SELECT %s FROM %s",
					arguments->option[OPTION_LONG] ? "*" : "slot, kind, partition, key, value, request_id",
					slot != NULL ? "@paxos_log($2::bigint, $1::bigint)" : newest);
	const struct statement log = {.query = {text, {limit, slot}, 2}};
	enum exit_status status = EXIT_NOT_DONE;

	connection_avoid_relay(&session->connection, true);
	if (check_number(limit, "--limit") && (slot == NULL || check_number(slot, "a slot")))
		status = request_table(session, arguments, &log);
	free(text);
	return status;
}

enum exit_status run_log(struct session *session, const struct arguments *arguments)
{
	const char *const *option = arguments->option;

	if (option[OPTION_ARCHIVE] != NULL)
		return search_archive(session, arguments);
	if (option[OPTION_PARTITION] == NULL && option[OPTION_PREFIX] == NULL)
		return show_node_log(session, arguments);
	complain("log accepts --partition and --prefix only together with --archive");
	return EXIT_NOT_DONE;
}

/* A node that differs is a "no"; one that could not be compared leaves it open. */
enum exit_status run_verify(struct session *session, const struct arguments *arguments)
{
	const struct statement verify = {.query = {.text = "SELECT * FROM @paxos_verify()"}, .no_limit = true};
	enum exit_status status;
	PGresult *rows = request(session, arguments, &verify, &status);
	int agrees = PQfnumber(rows, "agrees");

	for (int row = 0; row < PQntuples(rows); row++)
	{
		if (PQgetisnull(rows, row, agrees))
			status = status == EXIT_NOT_SO ? status : EXIT_UNKNOWN;
		else if (PQgetvalue(rows, row, agrees)[0] == 'f')
			status = EXIT_NOT_SO;
	}
	if (rows != NULL)
		print_table(arguments, &session->connection, rows);
	PQclear(rows);
	return status;
}

/* ---------------------------------------------------------------- what is done to one node */

/* The next node would be another one's disk or rows. */
static enum exit_status do_here(struct session *session, const struct arguments *arguments, const char *call)
{
	const struct statement statement = {.query = {.text = call}, .effect = EFFECT_ONCE, .no_limit = true};

	if (session->connection.n_nodes > 1)
	{
		complain("this command acts on one node, but several hosts were given\n"
				 "HINT:  Specify a single host with --host.");
		return EXIT_NOT_DONE;
	}
	connection_avoid_relay(&session->connection, true);
	return request_value(session, arguments, &statement);
}

enum exit_status run_trim(struct session *session, const struct arguments *arguments)
{
	return do_here(session, arguments, "SELECT @paxos_trim() AS first_slot");
}

enum exit_status run_resync(struct session *session, const struct arguments *arguments)
{
	return do_here(session, arguments, "SELECT @paxos_resync() AS slot");
}
