/*
 * standby.c - what "paxosctl join" does differently in physical mode.
 *
 * The server copies the primary by itself once it has been admitted, and restarts when the copy is complete.  Until then it does not have
 * the extension, so we learn about it from the primary.
 */
#include <string.h>

#include "say.h"
#include "setup.h"

#define PRIMARY_MS 30000
/* A server is silent while it installs its copy, which includes deleting its old data. */
#define SILENCE_MS 120000
#define PROGRESS_MS 5000

/* A server that has no free connection also refuses a login after the password, but does not name the role. */
static bool has_rejected_password(const struct connection *connection)
{
	const struct node *node = &connection->nodes[0];

	return connection->n_nodes == 1 && node->has_refused_login && node->trouble != NULL &&
		   strstr(node->trouble, DBA_ROLE) != NULL;
}

bool standby_connect_to_primary(struct setup *setup, struct connection *node, const char *password,
								bool may_fail)
{
	static const char text[] = "SELECT coalesce(sender_host, nullif(pg_is_in_recovery(), true)::text), "
							   "sender_port, current_database()"
							   " FROM (SELECT) AS one LEFT JOIN pg_stat_wal_receiver ON status = 'streaming'";
	/* The stream of a witness does not show in that view. */
	static const char on_witness[] = "SELECT a[1], a[2], current_database() FROM (SELECT) AS one LEFT JOIN "
									 "paxoskv.stat_physical ON state = 'primary',"
									 " regexp_match(translate(sql_address, '[]', ''), '(.*):(.*)') AS a";
	int64_t until = now_ms() + PRIMARY_MS;

	for (const PGresult *row;; setup_pause())
	{
		/* The clock is read before the attempt, so that the last attempt always reports its error. */
		bool is_last = now_ms() >= until;

		row = sql_run(node, may_fail || !is_last,
					  (const char *const[]){
						  node == &setup->local && local_is_witness(setup) ? on_witness : text, NULL});
		if (row != NULL && !PQgetisnull(row, 0, 0) && PQgetisnull(row, 0, 1))
			return true;
		if (is_last && may_fail)
			return false;
		if (row == NULL && !may_fail && has_rejected_password(node))
			setup_fail("could not log in at the primary: %s\nHINT:  If the password of " DBA_ROLE
					   " has changed, write the new one into the file \"password\" "
					   "in this node's directory " CREDENTIALS_DIRECTORY
					   ", or in its subdirectory. Or run the command on the primary.",
					   node->nodes[0].trouble);
		if (is_last)
			setup_fail("could not find the cluster's primary\nHINT:  See \"paxosctl health\".");
		if (row == NULL || PQgetisnull(row, 0, 0))
			continue;
		node = &setup->member;
		prepare_admin_login(node, (struct address){PQgetvalue(row, 0, 0), PQgetvalue(row, 0, 1)},
							PQgetvalue(row, 0, 2), password);
	}
}

/* ---------------------------------------------------------------- checking */

static bool has_secret_of(struct setup *setup, const struct node_spec *node)
{
	const char *secret = local_read_credential(setup, "secret");

	return secret != NULL && strcmp(secret, node->secret) == 0;
}

const char *standby_find_membership(struct setup *setup, const struct node_spec *node)
{
	if (!local_runs_physical_mode(setup) || !has_secret_of(setup, node))
		return "";
	/* Without the copy, only the address tells this server from another that has the same configuration. */
	return sql_value(
		&setup->member,
		"SELECT node_id FROM paxoskv.nodes WHERE node_id = $1::int AND connected AND state <> 'leaving'"
		" AND (address = $2 OR $3::boolean)",
		sql_setting(&setup->local, "paxoskv.node_id"), address_text(node->address),
		(local_has_file(setup, REPLACE_SIGNAL_FILE) && !local_is_witness(setup)) ||
				setup->arguments->count > 1
			? "false"
			: "true");
}

/* Describes something that a new server would not have, or returns "".  A witness may already have the extension, with its database and groups. */
static const char *find_data(struct setup *setup, const struct node_spec *node)
{
	const char *own = node->is_witness ? node->database : "";
	const char *found =
		sql_value(&setup->local,
				  "SELECT format('database %I', datname) FROM pg_database WHERE datname NOT IN ('postgres', "
				  "'template0', 'template1', $1)"
				  " UNION ALL SELECT format('role %I', rolname) FROM pg_roles WHERE oid >= 16384"
				  " AND ($1 = '' OR rolcanlogin OR rolsuper OR rolname !~ '^paxoskv_')",
				  own);
	const PGresult *names = sql_rows(
		&setup->local,
		"SELECT datname FROM pg_database WHERE datname IN ('template1', 'postgres', $1) ORDER BY oid", own);

	for (int i = 0; found[0] == '\0' && i < PQntuples(names); i++)
	{
		local_use_database(setup, PQgetvalue(names, i, 0));
		found = local_find_object(setup);
	}
	return found;
}

/* G14: the second node of a cluster has no vote yet, but gets it together with the third. */
static void check_witness(struct setup *setup, const struct node_spec *node)
{
	static const char text[] =
		"SELECT count(*) FILTER (WHERE NOT is_witness) <= count(*) FILTER (WHERE is_witness) + 1,"
		" count(*) FILTER (WHERE NOT is_witness), count(*) + 1 FROM paxoskv.nodes AS n JOIN "
		"paxoskv.stat_physical USING (node_id)"
		" WHERE node_id <> $1::int AND n.state <> 'leaving' AND (voter OR (SELECT count(*) < 3 FROM "
		"paxoskv.nodes WHERE voter))";
	const PGresult *row = sql_rows(&setup->member, text, node->id);

	if (!sql_is_true(
			&setup->member,
			"SELECT true FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key ~ '^version/([89]|..)'"))
		setup_fail("a witness cannot join until all nodes have been upgraded to paxoskv 0.8.0\nHINT:  "
				   "Upgrade the others, and start those that are down.");
	if (first_value(row)[0] == 't')
		setup_fail("the voters with data must outnumber the witnesses\nDETAIL:  Only %s of %s voters would "
				   "have data.\n"
				   "HINT:  Join this server without --witness. If it replaces a lost witness, first remove "
				   "that with \"paxosctl members remove\".",
				   PQgetvalue(row, 0, 1), PQgetvalue(row, 0, 2));
}

void standby_check(struct setup *setup, struct node_spec *node)
{
	bool is_resuming = local_has_file(setup, REPLACE_SIGNAL_FILE) && has_secret_of(setup, node);
	const char *data = node->is_witness || setup->arguments->option[OPTION_DISCARD_OLD] == NULL
						   ? find_data(setup, node)
						   : "";

	if (node->is_witness)
		check_witness(setup, node);
	if (data[0] != '\0')
		setup_fail("this server is not empty: it has %s\nHINT:  %s", data,
				   node->is_witness
					   ? "A witness needs a new data directory."
					   : "Joining replaces all its databases and roles. If none of them is needed, add "
						 "--discard-old.");
	node->forgets_cluster = !is_resuming;
}

void standby_prepare_witness(struct setup *setup, const struct node_spec *node)
{
	if (local_is_standby(setup))
		return;
	if (!sql_is_true(&setup->local, "SELECT true FROM pg_database WHERE datname = $1", node->database))
		sql_execute(&setup->local, keep_format("CREATE DATABASE %s", quote_name(node->database)));
	local_use_database(setup, node->database);
	sql_execute(&setup->local, "CREATE EXTENSION IF NOT EXISTS paxoskv SCHEMA public");
}

/* ---------------------------------------------------------------- admitting */

struct progress
{
	int64_t heard_ms;
	int64_t shown_ms;
	bool was_copying;
	const char *clone_reason; /* why it has begun its copy, or NULL */
};

/* The reason for the copy is no news, and remains until the server has restarted. */
static void show_wait(const struct progress *progress, bool is_cloning, const char *reason)
{
	if (is_cloning)
		remark(progress->was_copying ? "finishing the copy" : "waiting for the copy of the cluster's data");
	else if (reason[0] != '\0' &&
			 (progress->clone_reason == NULL || strcmp(reason, progress->clone_reason) != 0))
		remark("waiting: %s", reason);
	else if (progress->clone_reason != NULL || progress->was_copying)
		remark("waiting for this server to restart with its copy, and to catch up");
	else
		remark("waiting for this server to follow the primary");
}

/* Returns whether the node is streaming. */
static bool show_progress(struct setup *setup, const struct node_spec *node, struct progress *progress)
{
	static const char text[] = "SELECT state <> 'down', 'copied ' || pg_size_pretty(cloned_bytes) || ' of ' "
							   "|| pg_size_pretty(clone_total_bytes),"
							   " state IN ($2, 'delayed'), replay_error, state = 'cloning' FROM (SELECT) "
							   "AS one LEFT JOIN paxoskv.stat_physical ON node_id = $1::int";
	const PGresult *row =
		sql_rows(&setup->watcher, text, node->id, node->is_witness ? "witness" : "streaming");
	bool is_copying = !PQgetisnull(row, 0, 1);
	bool is_cloning = PQgetvalue(row, 0, 4)[0] == 't';

	if (is_cloning && progress->clone_reason == NULL)
		progress->clone_reason = PQgetvalue(row, 0, 3);
	/* A witness has nothing to copy, so that is all the time that it gets. */
	if (first_value(row)[0] == 't' && !node->is_witness)
		progress->heard_ms = now_ms();
	if (now_ms() > progress->heard_ms + SILENCE_MS)
		setup_fail("%s\nHINT:  See its log, and that of the primary.",
				   node->is_witness ? "this server has not become a witness"
									: "the cluster does not hear from this server");
	if (now_ms() >= progress->shown_ms + PROGRESS_MS || (is_copying && !progress->was_copying))
	{
		if (is_copying)
			remark("%s", PQgetvalue(row, 0, 1));
		else
			show_wait(progress, is_cloning, PQgetvalue(row, 0, 3));
		progress->shown_ms = now_ms();
	}
	progress->was_copying |= is_copying;
	return !is_copying && PQgetvalue(row, 0, 2)[0] == 't';
}

/* With two voters, the loss of either would stop the application.  So the second node gets its vote together with the third. */
void standby_admit(struct setup *setup, const struct node_spec *node, const char *call)
{
	struct progress progress = {.heard_ms = now_ms(), .shown_ms = now_ms()};
	PGconn *primary;
	PGresult *result;

	(void) sql_rows(
		&setup->member,
		"SELECT @paxos_alter_node($1::int, NULL::text, NULL::int, false, NULL::text) FROM paxoskv.nodes"
		" HAVING count(*) FILTER (WHERE voter) = 1 AND NOT bool_or(node_id = $1::int)",
		node->id);
	/* The server restarts when its copy is complete, and would send this connection a warning. */
	connection_leave(&setup->local, NULL);
	setup->watcher = connection_duplicate(&setup->member, "");
	primary = setup->member.server;
	/* A replacement must be requested only once, so the call waits while we watch through another connection. */
	(void) PQsendQueryParams(primary, keep_text(connection_qualify(&setup->member, call)), 2, NULL,
							 (const char *const[]){node->id, address_text(node->address)}, NULL, NULL, 0);
	while (PQflush(primary) >= 0 && PQconsumeInput(primary) && PQisBusy(primary))
	{
		(void) show_progress(setup, node, &progress);
		setup_pause();
	}
	result = PQgetResult(primary);
	if (PQresultStatus(result) != PGRES_TUPLES_OK)
		setup_fail("%s", keep_text(trouble_text(result, primary)));
	for (; result != NULL; result = PQgetResult(primary))
		PQclear(result);
	while (!show_progress(setup, node, &progress))
		setup_pause();
}

/* A replica that is still copying has a command of its own, which gets here later. */
bool standby_give_votes(struct setup *setup)
{
	static const char text[] =
		"SELECT count(*) FILTER (WHERE voter) >= 3, count(*) FILTER (WHERE voter OR p.state IN ('streaming', "
		"'witness')) "
		">= 3,"
		" count(*) FILTER (WHERE voter OR p.state IN ('streaming', 'witness', 'catching_up', 'waiting')) >= "
		"3,"
		" array_to_string((array_agg(node_id ORDER BY is_witness, node_id) FILTER (WHERE NOT voter AND "
		"p.state IN "
		"('streaming', 'witness')))"
		"[:3 - count(*) FILTER (WHERE voter)], ',')"
		" FROM paxoskv.nodes AS n JOIN paxoskv.stat_physical AS p USING (node_id) WHERE n.state <> 'leaving'";
	int64_t until = now_ms() + PRIMARY_MS;
	const PGresult *row;
	const char *ids;

	for (; PQgetvalue(row = sql_rows(&setup->member, text), 0, 1)[0] != 't'; setup_pause())
		if (PQgetvalue(row, 0, 2)[0] != 't' || now_ms() >= until)
			return false;
	ids = first_value(row)[0] == 't' ? "" : PQgetvalue(row, 0, 3);
	for (const char *id; (id = next_item(&ids, ',')) != NULL;)
		(void) sql_rows(&setup->member,
						"SELECT @paxos_alter_node($1::int, NULL::text, NULL::int, true, NULL::text)", id);
	return true;
}
