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

bool standby_connect_to_primary(struct setup *setup, struct connection *node, const char *password,
								bool may_fail)
{
	static const char text[] = "SELECT coalesce(sender_host, nullif(pg_is_in_recovery(), true)::text), "
							   "sender_port, current_database()"
							   " FROM (SELECT) AS one LEFT JOIN pg_stat_wal_receiver ON status = 'streaming'";
	int64_t until = now_ms() + PRIMARY_MS;

	for (const PGresult *row;; setup_pause())
	{
		/* The clock is read before the attempt, so that the last attempt always reports its error. */
		bool is_last = now_ms() >= until;

		row = may_fail || !is_last ? sql_try(node, text) : sql_rows(node, text);
		if (row != NULL && !PQgetisnull(row, 0, 0) && PQgetisnull(row, 0, 1))
			return true;
		if (is_last && may_fail)
			return false;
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
		local_has_file(setup, REPLACE_SIGNAL_FILE) || setup->arguments->count > 1 ? "false" : "true");
}

/* Describes something that a new server would not have, or returns "". */
static const char *find_data(struct setup *setup)
{
	const char *found = sql_value(
		&setup->local,
		"SELECT format('database %I', datname) FROM pg_database WHERE datname !~ '^(postgres|template[01])$'"
		" UNION ALL SELECT format('role %I', rolname) FROM pg_roles WHERE oid >= 16384");

	for (const char *name, *rest = "template1,postgres";
		 found[0] == '\0' && (name = next_item(&rest, ',')) != NULL;)
	{
		local_use_database(setup, name);
		found = local_find_object(setup);
	}
	return found;
}

void standby_check(struct setup *setup, struct node_spec *node)
{
	bool is_resuming = local_has_file(setup, REPLACE_SIGNAL_FILE) && has_secret_of(setup, node);
	const char *data = setup->arguments->option[OPTION_DISCARD_OLD] == NULL ? find_data(setup) : "";

	if (data[0] != '\0')
		setup_fail("this server is not empty: it has %s\n"
				   "HINT:  Joining replaces all its databases and roles. If none of them is needed, add "
				   "--discard-old.",
				   data);
	node->forgets_cluster = !is_resuming;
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
static bool show_progress(struct setup *setup, const char *id, struct progress *progress)
{
	static const char text[] =
		"SELECT state <> 'down', 'copied ' || pg_size_pretty(cloned_bytes) || ' of ' "
		"|| pg_size_pretty(clone_total_bytes),"
		" state = 'streaming', replay_error, state = 'cloning' FROM (SELECT) AS one LEFT JOIN "
		"paxoskv.stat_physical ON node_id = $1::int";
	const PGresult *row = sql_rows(&setup->watcher, text, id);
	bool is_copying = !PQgetisnull(row, 0, 1);
	bool is_cloning = PQgetvalue(row, 0, 4)[0] == 't';

	if (is_cloning && progress->clone_reason == NULL)
		progress->clone_reason = PQgetvalue(row, 0, 3);
	if (first_value(row)[0] == 't')
		progress->heard_ms = now_ms();
	if (now_ms() > progress->heard_ms + SILENCE_MS)
		setup_fail(
			"the cluster does not hear from this server\nHINT:  See its log, and that of the primary.");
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
		(void) show_progress(setup, node->id, &progress);
		setup_pause();
	}
	result = PQgetResult(primary);
	if (PQresultStatus(result) != PGRES_TUPLES_OK)
		setup_fail("%s", keep_text(trouble_text(result, primary)));
	for (; result != NULL; result = PQgetResult(primary))
		PQclear(result);
	while (!show_progress(setup, node->id, &progress))
		setup_pause();
}

/* A replica that is still copying has a command of its own, which gets here later. */
bool standby_give_votes(struct setup *setup)
{
	static const char text[] =
		"SELECT count(*) FILTER (WHERE voter) >= 3, count(*) FILTER (WHERE voter OR p.state = 'streaming') "
		">= 3,"
		" count(*) FILTER (WHERE voter OR p.state IN ('streaming', 'catching_up', 'waiting')) >= 3,"
		" array_to_string((array_agg(node_id ORDER BY node_id) FILTER (WHERE NOT voter AND p.state = "
		"'streaming'))"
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
