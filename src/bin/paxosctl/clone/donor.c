/*
 * donor.c - the cluster's part in a clone: choosing a donor, admitting a new node, and holding the log.
 */
#include <stdlib.h>
#include <string.h>

#include "clone.h"
#include "libs/command/clone.h"
#include "paxos/formation.h"
#include "request.h"
#include "say.h"

/* This is well below the age at which an archive's report raises an alert. */
#define RENEW_MS 30000

PGresult *donor_ask(struct clone *clone, const char *sql, const char *first, const char *second)
{
	const struct statement statement = {.query = {sql, {first, second}, (first != NULL) + (second != NULL)},
										.keeps_interrupt = true};

	return ask(&clone->donor, &statement, timeout_of(clone->arguments), NULL);
}

static bool run(struct clone *clone, const char *sql, const char *first, const char *second)
{
	PGresult *result = donor_ask(clone, sql, first, second);
	bool succeeded = result != NULL;

	PQclear(result);
	return succeeded;
}

/* A cluster may lack a majority until this very node is repaired.  It writes nothing then, so there is nothing to wait for or hold. */
#define IF_QUORUM " FROM @paxos_status() WHERE quorum"

/* ---------------------------------------------------------------- the choice */

static const char fitness[] =
	"SELECT node_id, applied_slot, pg_catalog.host(pg_catalog.inet_client_addr()), CASE"
	" WHEN node_id OPERATOR(pg_catalog.=) $1::integer THEN 'it has the ID of the node to be replaced'"
	" WHEN pg_catalog.current_database() OPERATOR(pg_catalog.<>) $2::pg_catalog.name"
	"  THEN 'its paxoskv.database differs from that of this server'"
	" WHEN role OPERATOR(pg_catalog.<>) ALL ('{leader,follower,candidate}'::pg_catalog.text[])"
	"  THEN pg_catalog.concat('its role is ', role)"
	" WHEN EXISTS (SELECT FROM paxoskv.state WHERE diverged IS NOT NULL) THEN 'it has diverged'"
	" WHEN NOT EXISTS (SELECT FROM paxoskv.state)"
	"  THEN 'it does not have all the data yet'"
	" WHEN EXISTS (SELECT FROM pg_catalog.pg_subscription WHERE subenabled)"
	"  THEN 'it has an enabled subscription, whose changes the clone would consume'"
	" WHEN (SELECT pg_catalog.count(*) OPERATOR(pg_catalog.+) 2 FROM pg_catalog.pg_stat_replication)"
	"  OPERATOR(pg_catalog.>) pg_catalog.current_setting('max_wal_senders')::integer"
	"  THEN 'it needs two free WAL senders; check its max_wal_senders and wal_level'"
	" WHEN (SELECT pg_catalog.count(*) FROM pg_catalog.pg_replication_slots)"
	"  OPERATOR(pg_catalog.>=) pg_catalog.current_setting('max_replication_slots')::integer"
	"  THEN 'it needs a free replication slot; increase its max_replication_slots'"
	" END FROM @paxos_status()";

/* pg_basebackup would find this out too, but only after the node has been changed. */
static bool check_replication(struct clone *clone, const char *client)
{
	const char *user = PQuser(clone->donor.server);
	const char *const keywords[] = {"dbname", "password", "replication", "connect_timeout", NULL};
	const char *const values[] = {clone_keep(clone, connection_string(&clone->donor)),
								  PQpass(clone->donor.server), "true", "10", NULL};
	PGconn *server = PQconnectdbParams(keywords, values, true);
	bool is_open = PQstatus(server) == CONNECTION_OK;
	const char *error = clone_keep(clone, trouble_text(NULL, server));
	const char *line =
		clone_keep(clone, client[0] == '\0' ? format_text("local replication \"%s\" peer", user)
											: format_text("host replication \"%s\" %s/%d scram-sha-256", user,
														  client, strchr(client, ':') != NULL ? 128 : 32));

	PQfinish(server);
	if (is_open)
		return true;
	if (strstr(error, "pg_hba.conf") != NULL)
		complain("node %s refuses a replication connection: %s\n"
				 "HINT:  Add this line to its pg_hba.conf, and reload its configuration: %s",
				 clone->donor_id, error, line);
	else
		complain("node %s refuses a replication connection: %s\n"
				 "HINT:  The donor needs wal_level = replica or higher, and two free max_wal_senders.",
				 clone->donor_id, error);
	return false;
}

static bool is_fit(struct clone *clone)
{
	PGresult *row = donor_ask(clone, fitness, clone->node_id, clone->database);
	int major = PQserverVersion(clone->donor.server) / 10000;
	bool fits = false;

	if (row == NULL)
		return false;
	clone->donor_id = clone_keep(clone, copy_text(PQgetvalue(row, 0, 0)));
	clone->donor_slot = clone_keep(clone, copy_text(PQgetvalue(row, 0, 1)));
	if (!PQgetisnull(row, 0, 3))
		complain("node %s cannot be the donor: %s", clone->donor_id, PQgetvalue(row, 0, 3));
	else if (major != clone->major)
		complain("node %s cannot be the donor: it runs PostgreSQL %d, but this server has version %d",
				 clone->donor_id, major, clone->major);
	else
		fits = check_replication(clone, PQgetvalue(row, 0, 2)) &&
			   run(clone, "SELECT @paxos_sync()" IF_QUORUM, NULL, NULL);
	PQclear(row);
	return fits;
}

bool donor_choose(struct clone *clone)
{
	for (int i = 0; i < clone->donor.n_nodes && !interrupt_came(); i++)
	{
		connection_pin(&clone->donor, i);
		if (is_fit(clone))
			return true;
	}
	complain("no usable donor\nHINT:  List other, healthy members in --host, and connect as a superuser.");
	return false;
}

bool donor_check_discard(struct clone *clone)
{
	static const char other_voters[] =
		"SELECT (self OR connected) AND applied_slot OPERATOR(pg_catalog.>) 0,"
		" (SELECT pg_catalog.count(*) FROM paxoskv.nodes WHERE voter)"
		" FROM paxoskv.nodes WHERE voter AND node_id OPERATOR(pg_catalog.<>) $1::integer";
	PGresult *rows = run(clone, "SELECT @paxos_sync()", NULL, NULL)
						 ? donor_ask(clone, other_voters, clone->node_id, NULL)
						 : NULL;
	int others = PQntuples(rows);
	int copies = 0;
	bool is_safe;

	for (int i = 0; i < others; i++)
		copies += PQgetvalue(rows, i, 0)[0] == 't';
	is_safe = others > 0 && (copies == others || copies > atoi(PQgetvalue(rows, 0, 1)) / 2);
	if (!is_safe)
		complain("cannot discard the database of node %s\nDETAIL:  %s\n"
				 "HINT:  Start or repair the other members first, or clone without --discard-old.",
				 clone->node_id,
				 rows == NULL ? "The donor could not confirm that it is up to date."
							  : "Too few other voters are connected and have all the data.");
	PQclear(rows);
	return is_safe;
}

/* ---------------------------------------------------------------- membership */

static bool read_config(struct clone *clone, struct paxos_config *config)
{
	PGresult *row = donor_ask(clone, "SELECT config FROM paxoskv.state", NULL, NULL);
	size_t length = 0;
	uint8_t *bytes =
		PQntuples(row) == 1 ? PQunescapeBytea((const uint8_t *) PQgetvalue(row, 0, 0), &length) : NULL;
	bool is_valid = bytes != NULL && config_decode(config, bytes, (uint32_t) length);

	if (row != NULL && !is_valid)
		complain("could not read the member list of node %s\nHINT:  Use the paxosctl of its version.",
				 clone->donor_id);
	PQfreemem(bytes);
	PQclear(row);
	return is_valid;
}

bool donor_sees_follower(struct clone *clone)
{
	PGresult *rows = donor_ask(clone,
							   "SELECT FROM @paxos_status() WHERE $1::integer"
							   " OPERATOR(pg_catalog.<>) leader_id",
							   clone->node_id, NULL);
	bool is_follower = PQntuples(rows) == 1;

	PQclear(rows);
	return is_follower;
}

/* A failure must not prevent the repair of a node that is too broken to hand over. */
void donor_transfer_leader(struct clone *clone)
{
	/* The donor comes last among equals, because it is about to be busy. */
	static const char choice[] = "SELECT n.node_id FROM paxoskv.nodes AS n, @paxos_status() AS s"
								 " WHERE s.quorum AND s.leader_id OPERATOR(pg_catalog.=) $1::integer"
								 " AND n.node_id OPERATOR(pg_catalog.<>) $1::integer AND n.voter"
								 " AND (n.self OR (n.connected AND n.trouble IS NULL))"
								 " ORDER BY n.preference DESC, n.self LIMIT 1";
	PGresult *row = donor_ask(clone, choice, clone->node_id, NULL);

	if (PQntuples(row) == 1)
	{
		const char *successor = PQgetvalue(row, 0, 0);
		/* The server limits the wait. */
		const struct statement transfer = {
			.query = {"SELECT @paxos_transfer_leader($1::integer)", {successor}, 1},
			.no_limit = true,
			.keeps_interrupt = true};

		remark("making node %s the leader", successor);
		(void) ask_status(&clone->donor, &transfer, timeout_of(clone->arguments));
	}
	PQclear(row);
}

bool donor_needs_vote(struct clone *clone)
{
	PGresult *rows =
		donor_ask(clone,
				  "SELECT FROM paxoskv.nodes WHERE voter HAVING pg_catalog.bool_or(connected"
				  " AND node_id OPERATOR(pg_catalog.=) $1::integer AND applied_slot OPERATOR(pg_catalog.>) 0)"
				  " AND (pg_catalog.count(*) FILTER (WHERE self OR connected) OPERATOR(pg_catalog.-) 1)"
				  " OPERATOR(pg_catalog.<=) (pg_catalog.count(*) OPERATOR(pg_catalog./) 2)",
				  clone->node_id, NULL);
	bool is_needed = PQntuples(rows) == 1;

	PQclear(rows);
	return is_needed;
}

bool donor_read_epoch(struct clone *clone)
{
	struct paxos_config config;

	if (!read_config(clone, &config))
		return false;
	clone->copy_epoch = config.epoch;
	return true;
}

/* The copy's WAL has whatever the donor commits before it has sent the last file, so the epoch must be read first. */
void donor_follow_epoch(struct clone *clone)
{
	struct paxos_config config;
	PGresult *rows;

	if (!server_is_past_copy(clone) || !read_config(clone, &config))
		return;
	rows = donor_ask(
		clone,
		"SELECT FROM pg_catalog.pg_stat_progress_basebackup AS b, pg_catalog.pg_stat_get_activity(b.pid)"
		" WHERE application_name OPERATOR(pg_catalog.=) $1"
		" AND phase OPERATOR(pg_catalog.=) 'streaming database files'",
		donor_hold_name(clone), NULL);
	if (PQntuples(rows) == 1)
		clone->copy_epoch = config.epoch;
	PQclear(rows);
}

static bool has_joined(struct clone *clone)
{
	struct plog_metadata log;

	return server_read_log(clone, &log) && log.config_length > 0;
}

/* A wrong paxoskv.node_id must not evict a healthy member. */
static bool check_id_is_free(struct clone *clone)
{
	PGresult *rows = donor_ask(
		clone,
		"SELECT FROM paxoskv.nodes WHERE node_id OPERATOR(pg_catalog.=) $1::integer AND connected"
		" AND last_heard_at OPERATOR(pg_catalog.>) (pg_catalog.now() OPERATOR(pg_catalog.-) interval '5 s')",
		clone->node_id, NULL);
	bool is_free = rows != NULL && (PQntuples(rows) == 0 || has_joined(clone));

	if (rows != NULL && !is_free)
		complain("another server is running as node %s\nHINT:  Correct paxoskv.node_id, or stop that server "
				 "to replace it.",
				 clone->node_id);
	PQclear(rows);
	return is_free;
}

/* The call would return only when the node has the data.  It is canceled once the log has joined, and the change continues. */
static bool join_cluster(struct clone *clone, bool replaces)
{
	struct connection *donor = &clone->donor;
	const char *call = replaces ? "SELECT @paxos_replace_node($1::integer, $1::integer, $2)"
								: "SELECT @paxos_add_node($1::integer, $2)";
	const struct query query = {.text = clone_keep(clone, connection_qualify(donor, call)),
								.values = {clone->node_id, clone->arguments->words[1]},
								.count = 2};
	enum wake wake = WAKE_LATE;
	PGresult *result = NULL;

	/* The change may have been requested already. */
	if (has_joined(clone))
		return run(clone, "SELECT @paxos_sync()", NULL, NULL);
	remark("%s node %s", replaces ? "replacing the lost log of" : "adding", clone->node_id);
	if (query_send(donor->server, &query, NEVER) != WAKE_READY)
		return false;
	while (wake == WAKE_LATE && !has_joined(clone))
		wake = query_receive(donor->server, &query, now_ms() + 100, &result);
	if (wake != WAKE_READY)
		connection_cancel(donor);
	else if (!has_joined(clone))
		complain("this server has not joined the cluster: %s",
				 PQresultStatus(result) == PGRES_TUPLES_OK
					 ? "another server has its node ID"
					 : clone_keep(clone, trouble_text(result, donor->server)));
	PQclear(result);
	connection_leave(donor, NULL);
	return has_joined(clone) && run(clone, "SELECT @paxos_sync()", NULL, NULL);
}

bool donor_admit(struct clone *clone)
{
	bool is_new = !has_joined(clone);
	uint32_t node_id = (uint32_t) atoi(clone->node_id);
	struct paxos_config config;
	struct plog_metadata log;

	if (is_new && clone->arguments->count < 2)
	{
		complain("there is no log of a member in \"%s\"\n"
				 "HINT:  For a new node, or if the log is lost, set up an empty server with paxoskv.join, "
				 "and give its "
				 "HOST:PORT after the directory.",
				 clone->log_directory);
		return false;
	}
	if (is_new && (!check_id_is_free(clone) || server_start(clone, donor_renew_hold) == NULL ||
				   !read_config(clone, &config) || !join_cluster(clone, config_keeps(&config, node_id))))
		return false;
	if (is_new)
		server_check_address(clone, clone->arguments->words[1]);
	if (!read_config(clone, &config))
		return false;
	if (server_read_log(clone, &log) && clone_store_owner(&config, &log.store_id) == node_id &&
		config_keeps(&config, node_id))
		return true;
	complain(
		"the log in \"%s\" does not belong to node %u of the donor's cluster\n"
		"HINT:  Check --host. A node that has been removed or replaced must start again as an empty server.",
		clone->log_directory, node_id);
	return false;
}

/* ---------------------------------------------------------------- the hold on the log (T8) */

const char *donor_hold_name(struct clone *clone)
{
	return clone_format(clone, CLONE_ARCHIVE_PREFIX "%s", clone->node_id);
}

bool donor_hold_log(struct clone *clone)
{
	clone->renew_ms = now_ms() + RENEW_MS;
	return run(clone, "SELECT @paxos_archive_report($1, $2::bigint, pg_catalog.now())" IF_QUORUM,
			   donor_hold_name(clone), clone->donor_slot);
}

/* Only the hold itself records the slot of an earlier run's copy. */
void donor_resume_hold(struct clone *clone)
{
	PGresult *row =
		donor_ask(clone, "SELECT revision FROM paxoskv.archives WHERE name OPERATOR(pg_catalog.=) $1",
				  donor_hold_name(clone), NULL);

	if (PQntuples(row) == 1)
	{
		clone->donor_slot = clone_keep(clone, copy_text(PQgetvalue(row, 0, 0)));
		(void) donor_hold_log(clone);
	}
	PQclear(row);
}

/* A failure is no reason to give up the copy, because the hold outlasts many renewals. */
void donor_renew_hold(struct clone *clone)
{
	if (clone->renew_ms != 0 && now_ms() >= clone->renew_ms)
		(void) donor_hold_log(clone);
}

void donor_release_log(struct clone *clone)
{
	interrupt_forget();
	connection_pin(&clone->donor, -1);
	if (!run(clone, "SELECT @paxos_archive_drop($1)", donor_hold_name(clone), NULL))
		complain(
			"could not release the log that was kept for the clone\nHINT:  Run: paxosctl drop-archive %s",
			donor_hold_name(clone));
}
