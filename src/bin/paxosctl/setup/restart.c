/*
 * restart.c - "paxosctl restart" restarts the nodes one at a time, and the primary or the leader last.
 *
 * Each server restarts itself on an order that any node can pass on, so the command needs a connection to only one of them.  It keeps no
 * state: after an interruption, the nodes still report what is pending.
 */
#include <string.h>

#include "command.h"
#include "request.h"
#include "say.h"
#include "shared.h"

/* A node may have a long shutdown checkpoint, or much WAL to replay. */
#define RETURN_MS 600000
#define OTHERS_MS 30000
#define PREFERRED_MS 10000
#define RENEW_MS 5000

static int64_t renew_at;
static bool has_begun_switchover;
static bool is_physical;

/* A node is ready if it would count in an election and in a commit.  The primary or leader comes last. */
static const char nodes[] =
	"WITH nodes AS MATERIALIZED (SELECT n.node_id, n.voter, c.started_at, c.problem, pending_restart IS NOT "
	"NULL AS is_pending,"
	" pending_restart, only_lowers, coalesce(p.state = 'primary', n.node_id = s.primary_id, n.leader) AS "
	"is_last, "
	"is_successor, preference, p.state,"
	" started_at IS NOT NULL AND trouble IS NULL AND coalesce(p.state IN ('primary', 'streaming', 'witness', "
	"'delayed'),"
	" n.connected AND n.lag_slots <= 1000) AS is_ready, n.self FROM paxoskv.nodes AS n"
	" JOIN paxoskv.stat_configuration AS c USING (node_id) LEFT JOIN paxoskv.stat_physical AS p USING "
	"(node_id),"
	" @paxos_status() AS s WHERE n.state <> 'leaving') ";

static bool lacks_password(struct setup *setup)
{
	const PGresult *row = sql_try(&setup->local, READ_CREDENTIAL, "password");

	return row != NULL && first_value(row)[0] == '\0';
}

/* In a cluster that was set up by hand, the new primary may be out of reach after the switchover.  Stopping halfway would be worse than having no lock. */
static bool try_lock(struct setup *setup, bool may_fail)
{
	struct connection *primary = shared_try_writable(setup);
	bool is_held = primary != NULL ? shared_lock(primary, true, may_fail)
								   : has_begun_switchover && lacks_password(setup);

	connection_pin(&setup->local, -1);
	if (is_held)
		renew_at = now_ms() + RENEW_MS;
	return is_held;
}

static void unlock(struct setup *setup)
{
	struct connection *primary = shared_try_writable(setup);

	if (primary != NULL)
		(void) shared_lock(primary, false, true);
	connection_pin(&setup->local, -1);
	renew_at = INT64_MAX;
}

/* The node that answers may be restarting itself, so this keeps trying.  Returns the first row's value once there is one. */
static const PGresult *await_row(struct setup *setup, const char *text, const char *first, const char *second,
								 int64_t until)
{
	for (;; setup_pause())
	{
		const PGresult *row = sql_try(&setup->local, keep_format("%s%s", nodes, text), first, second);

		if (PQntuples(row) > 0)
			return row;
		if (row != NULL && now_ms() >= renew_at)
			(void) try_lock(setup, true);
		if (now_ms() >= until)
			return NULL;
	}
}

static const char *ask_nodes(struct setup *setup, const char *text, const char *value)
{
	const PGresult *row = await_row(setup, text, value, NULL, now_ms() + OTHERS_MS);

	/* Another attempt reports the error, if that is the cause. */
	if (row == NULL && PQntuples(row = sql_rows(&setup->local, keep_format("%s%s", nodes, text), value)) == 0)
		setup_fail("could not read the state of the nodes\nHINT:  See \"paxosctl health\".");
	return first_value(row);
}

/*
 * CF7: waits until the node may stop.  The lock may have expired while no node answered, and another run must not stop a second node on the same grounds.  With one or
 * two voters, any restart interrupts the service.
 */
static void await_turn(struct setup *setup, const char *id)
{
	static const char text[] =
		"SELECT FROM nodes HAVING count(*) FILTER (WHERE voter AND is_ready AND node_id <> $1::int) >= least("
		"(SELECT election_quorum FROM paxoskv.quorums), count(*) FILTER (WHERE voter AND node_id <> "
		"$1::int))";
	int64_t until = now_ms() + OTHERS_MS;

	for (bool is_first = true;; is_first = false, setup_pause())
	{
		bool is_late;

		if (await_row(setup, text, id, NULL, until) == NULL)
			setup_fail("cannot restart node %s, because too few other voters are ready to serve without it\n"
					   "HINT:  Repair them first; see \"paxosctl health\".",
					   id);
		if (try_lock(setup, true) && await_row(setup, text, id, NULL, 0) != NULL)
			return;
		/* If the lock was out of reach because the primary refuses the login, this reports that error. */
		is_late = now_ms() >= until;
		if (is_late)
			(void) shared_connect_for_change(setup);
		shared_note_wait(is_late, is_first);
	}
}

static const char *start_time(struct setup *setup, const char *id)
{
	return ask_nodes(setup, "SELECT started_at FROM nodes WHERE node_id = $1::int AND started_at IS NOT NULL",
					 id);
}

static void await_node(struct setup *setup, const char *id, const char *text, const char *first,
					   const char *second)
{
	if (await_row(setup, text, first, second, now_ms() + RETURN_MS) == NULL)
		setup_fail(
			"node %s has not come back\nHINT:  See its server log. The remaining nodes were not restarted.",
			id);
}

static void await_return(struct setup *setup, const char *id, const char *started_at)
{
	await_node(setup, id,
			   "SELECT FROM nodes WHERE node_id = $1::int AND started_at <> $2::timestamptz AND is_ready", id,
			   started_at);
}

/* A node gives the transactions that it relays only a short time.  A long one would fail, as it would make a switchover fail. */
static void await_writers(struct setup *setup, const char *id)
{
	static const char writer[] =
		"SELECT min(pid), min(since) FROM coalesce(nullif($1, '')::timestamptz, now()) AS since"
		" LEFT JOIN pg_stat_activity ON backend_type = 'client backend' AND backend_xid IS NOT NULL"
		" AND xact_start < since";
	const char *since = "";

	for (int64_t until = now_ms() + OTHERS_MS;; setup_pause())
	{
		struct connection *primary = shared_try_writable(setup);
		const PGresult *row = primary != NULL ? sql_rows(primary, writer, since) : NULL;

		connection_pin(&setup->local, -1);
		/* Without a primary at hand, await_turn() decides whether to go on. */
		if (row == NULL || PQgetisnull(row, 0, 0))
			return;
		since = PQgetvalue(row, 0, 1);
		if (now_ms() >= until)
			setup_fail("cannot restart node %s, because process %s on the primary has not finished its "
					   "transaction\nHINT:  Repeat the command when it has; see pg_stat_activity there.",
					   id, first_value(row));
		if (now_ms() >= renew_at)
			(void) try_lock(setup, true);
	}
}

/* Such a node has restarted in order to be promoted, and must not stay that way. */
static bool accepts_no_connections(struct setup *setup, const char *id)
{
	return ask_nodes(setup, "SELECT pending_restart = 'hot_standby' FROM nodes WHERE node_id = $1::int",
					 id)[0] == 't';
}

/* If the node no longer has that start time, another run of this command has restarted it, and this one only waits. */
static void restart_node(struct setup *setup, const char *id, const char *started_at, bool lowers)
{
	static const char has_gone[] =
		"SELECT FROM nodes WHERE node_id = $1::int AND started_at IS DISTINCT FROM $2::timestamptz";

	if (is_physical && !accepts_no_connections(setup, id))
		await_writers(setup, id);
	await_turn(setup, id);
	remark(lowers ? "restarting node %s with the lower settings; it accepts no connections until this "
					"command has promoted it"
				  : "restarting node %s",
		   id);
	setup_note_change();
	for (int64_t until = now_ms() + RETURN_MS; now_ms() < until; await_turn(setup, id))
	{
		(void) sql_try(&setup->local, "SELECT paxoskv.restart_node($1::int, $2::timestamptz, $3::boolean)",
					   id, started_at, lowers ? "true" : "false");
		/* Without any answer, the node that has gone is the one that this command talks to. */
		if (await_row(setup, has_gone, id, started_at, now_ms() + 2000) != NULL ||
			await_row(setup, "SELECT FROM nodes", NULL, NULL, 0) == NULL)
			break;
	}
	await_return(setup, id, started_at);
}

static void restart_each(struct setup *setup, const char *condition)
{
	const char *ids = ask_nodes(
		setup,
		keep_format("SELECT string_agg(node_id || ',' || started_at, ',' ORDER BY node_id) FROM nodes"
					" WHERE NOT is_last AND started_at IS NOT NULL AND %s",
					condition),
		NULL);

	for (const char *id; (id = next_item(&ids, ',')) != NULL;)
		restart_node(setup, id, next_item(&ids, ','), false);
}

/* This command may know no other node than the former primary, so the time of its restart does not count against the deadline. */
static bool move_primary(struct setup *setup, const char *primary, const char *successor)
{
	for (int64_t until = now_ms() + OTHERS_MS;; await_turn(setup, primary))
	{
		int64_t ordered_at;

		(void) sql_try(&setup->local, "SELECT @paxos_transfer_primary($1::int)", successor);
		/* That session outlasts the shutdown for a moment, so its answer would not show that the node is back. */
		connection_leave(&setup->local, NULL);
		ordered_at = now_ms();
		await_node(setup, primary, "SELECT FROM nodes", NULL, NULL);
		until += now_ms() - ordered_at;
		if (await_row(setup, "SELECT FROM nodes WHERE is_last AND node_id <> $1::int", primary, NULL,
					  now_ms() + 2000) != NULL)
			return true;
		if (now_ms() >= until)
			return false;
	}
}

/* A transfer overrides the preferences until one of them is set. */
static void restore_preferences(struct setup *setup, const char *id)
{
	struct connection *primary = shared_try_writable(setup);

	if (primary == NULL ||
		sql_try(primary,
				"SELECT @paxos_alter_node(node_id, preference => preference) FROM paxoskv.nodes"
				" WHERE node_id = $1::int",
				id) == NULL)
		remark("node %s stays the primary regardless of preferences, until you set one with \"paxosctl "
			   "members alter\"",
			   id);
	connection_pin(&setup->local, -1);
}

/* A standby that has just restarted needs a moment to qualify, and must not lose to a less preferred one because of that. */
static const PGresult *await_successors(struct setup *setup, const char *text)
{
	(void) await_row(setup,
					 "SELECT FROM nodes HAVING max(preference) FILTER (WHERE is_successor) >= "
					 "max(preference) FILTER (WHERE voter AND state = 'streaming')",
					 NULL, NULL, now_ms() + PREFERRED_MS);
	return await_row(setup, text, NULL, NULL, now_ms() + OTHERS_MS);
}

/*
 * A former primary restarts by itself.  A standby cannot lower max_connections and its like below the primary's values, unless it accepts no
 * connections.  So the successor restarts that way, and the others can follow once it has been promoted.
 */
static void switch_over(struct setup *setup, const char *primary, const char *started_at)
{
	static const char successors[] =
		"SELECT node_id, is_pending, self FROM nodes WHERE is_successor AND "
		"is_ready ORDER BY is_pending, self AND is_pending, preference DESC, self, node_id";
	const PGresult *row = await_successors(setup, successors);
	const char *id = first_value(row);
	bool lowers = row != NULL && PQgetvalue(row, 0, 1)[0] == 't';

	if (row == NULL)
		setup_fail("no node can take over from the primary, node %s\nHINT:  See \"paxosctl health\".",
				   primary);
	if (lowers && PQgetvalue(row, 0, 2)[0] == 't')
		shared_go_through_primary(setup);
	if (lowers)
		restart_node(setup, id, start_time(setup, id), true);
	await_turn(setup, primary);
	remark("moving the primary from node %s to node %s", primary, id);
	setup_note_change();
	has_begun_switchover = true;
	if (move_primary(setup, primary, id))
	{
		restore_preferences(setup, id);
		await_return(setup, primary, started_at);
		return;
	}
	has_begun_switchover = false;
	if (lowers)
		restart_node(setup, id, start_time(setup, id), false);
	setup_fail("could not move the primary to node %s\nHINT:  \"paxosctl transfer-primary %s\" shows why.",
			   id, id);
}

/* pgBackRest takes no backup of a new primary before its first checkpoint. */
static void make_checkpoint(struct setup *setup)
{
	struct connection *primary = shared_try_writable(setup);

	if (primary != NULL)
		(void) sql_try(primary, "CHECKPOINT");
}

/* The plan and the check of the files are made under the lock, because another run moves the primary. */
static bool begin(struct setup *setup)
{
	const struct statement check = {.query.text = "SELECT paxoskv.check_restart()", .no_limit = true};
	int64_t begun = now_ms();
	enum exit_status status;

	renew_at = INT64_MAX;
	has_begun_switchover = false;
	(void) ask_nodes(setup, "SELECT node_id FROM nodes WHERE is_last AND is_ready", NULL);
	(void) shared_connect_for_change(setup);
	/* Another run also causes errors, but not for long. */
	for (bool is_first = true; !try_lock(setup, now_ms() < begun + OTHERS_MS);
		 is_first = false, setup_pause())
		shared_note_wait(now_ms() >= begun + RETURN_MS, is_first);
	PQclear(ask(shared_connect_for_change(setup), &check, timeout_of(setup->arguments), &status));
	connection_pin(&setup->local, -1);
	if (status != EXIT_DONE)
		unlock(setup);
	return status == EXIT_DONE;
}

static enum exit_status restart(struct setup *setup)
{
	const char *is_due = setup->arguments->option[OPTION_ALL] != NULL ? "true" : "is_pending";
	const char *last;
	const char *started_at;
	const char *left;
	bool is_last_due;

	is_physical = sql_is_physical(shared_connect(setup));
	if (!begin(setup))
		return EXIT_NOT_DONE;
	last = ask_nodes(setup, "SELECT node_id FROM nodes WHERE is_last", NULL);
	started_at = start_time(setup, last);
	is_last_due =
		ask_nodes(setup, keep_format("SELECT %s FROM nodes WHERE node_id = $1::int", is_due), last)[0] == 't';
	/* While the primary has higher values, a restart would change nothing on a standby that only has to lower them. */
	restart_each(setup, is_last_due ? keep_format("%s AND NOT only_lowers", is_due) : is_due);
	/* Another run of this command may have been quicker. */
	is_last_due &= strcmp(start_time(setup, last), started_at) == 0;
	if (is_last_due && is_physical &&
		ask_nodes(setup, "SELECT count(*) > 1 FROM nodes WHERE voter", NULL)[0] == 't')
	{
		switch_over(setup, last, started_at);
		restart_each(setup, "is_pending");
		make_checkpoint(setup);
	}
	else if (is_last_due)
	{
		restart_node(setup, last, started_at,
					 is_physical && ask_nodes(setup, "SELECT is_pending FROM nodes WHERE node_id = $1::int",
											  last)[0] == 't');
		restart_each(setup, "is_pending");
	}
	unlock(setup);
	left = ask_nodes(setup,
					 "SELECT string_agg(node_id::text, ', ') FROM nodes WHERE is_pending OR started_at IS "
					 "NULL OR problem IS NOT NULL",
					 NULL);
	if (left[0] != '\0')
		complain("WARNING:  these nodes do not answer, refuse the latest version, or keep a higher value "
				 "that the primary or a prepared transaction needs: %s\n"
				 "HINT:  See paxoskv.stat_configuration.",
				 left);
	else
		setup_print("All nodes run with their current settings.");
	return left[0] != '\0' ? EXIT_NOT_SO : EXIT_DONE;
}

enum exit_status run_restart(struct session *session, const struct arguments *arguments)
{
	return setup_run(session, arguments, restart);
}
