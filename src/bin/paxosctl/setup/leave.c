/*
 * leave.c - "paxosctl leave" turns the local node back into a plain server.
 *
 * Applications may go on listing all servers, so only one may stay open to them.  With --keep that is this one, which first takes over as
 * the primary and removes all other nodes.  The extension stays, because it has the keys.
 */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "command.h"
#include "say.h"
#include "setup.h"

#define REMOVAL_MS 120000
#define NOTICE_MS 30000
/* The line of postmaster.pid with the first address on which the server listens, if there is one. */
#define LISTEN_LINE 6

struct departure
{
	bool keeps;
	bool is_forced;
	bool is_physical;
	bool tells_cluster; /* the node is a member, and reaches a majority */
	const char *id;
	const char *log_directory;
	const char *steps; /* those that concern the cluster */
};

/* ---------------------------------------------------------------- checking */

static void check_keeping(struct setup *setup, const struct departure *departure)
{
	if (departure->is_forced)
		return;
	if (sql_is_true(&setup->local,
					"SELECT state IN ('active', 'leaving') AND shards > 1 FROM paxoskv.stat_shard"))
		setup_fail("this cluster is one of several shards\nHINT:  First move its keys away, with \"paxosctl "
				   "shards remove\".");
}

/* Without a majority, nothing rules out that the other nodes are serving, or have later commits. */
static void check_isolated(struct setup *setup, const struct departure *departure, bool is_removed)
{
	const char *other =
		sql_value(&setup->local, "SELECT min(node_id) FROM paxoskv.nodes WHERE connected AND NOT self");

	if (!departure->keeps && !is_removed && !departure->is_forced)
		setup_fail(
			"this node cannot reach a majority of its cluster\n"
			"HINT:  If the cluster is gone, or you will remove this node on another one, add --force.");
	if (departure->keeps && (is_removed || !departure->is_physical || !departure->is_forced))
		setup_fail("%s, so its data may be out of date\nHINT:  %s",
				   is_removed ? "this node has been removed from its cluster"
							  : "this node cannot reach a majority of its cluster",
				   is_removed
					   ? "To close it, omit --keep."
					   : "If the other nodes are gone for good, see \"A majority is lost\" in the manual.");
	if (departure->keeps && other[0] != '\0')
		setup_fail("node %s is still running, and may have later commits\n"
				   "HINT:  Keep the survivor that has the most WAL, and first run \"paxosctl leave --force\" "
				   "on the others.",
				   other);
}

/* Returns the steps that concern the cluster. */
static const char *check_node(struct setup *setup, struct departure *departure)
{
	static const char text[] = "SELECT cluster_id IS NULL, role = 'removed', quorum AND role IN ('leader', "
							   "'follower', 'candidate', 'leaving'),"
							   " (SELECT string_agg(node_id::text, ', ' ORDER BY node_id) FROM paxoskv.nodes "
							   "WHERE NOT self AND state <> 'leaving') FROM @paxos_status()";
	const PGresult *row = sql_run(&setup->local, setup->must_close, (const char *const[]){text, NULL});
	const char *others;
	bool is_removed;

	if (row == NULL)
		return "";
	is_removed = PQgetvalue(row, 0, 1)[0] == 't';
	others = PQgetvalue(row, 0, 3);
	if (first_value(row)[0] == 't' && !is_removed && !departure->is_physical)
		return "";
	if (!(departure->tells_cluster = PQgetvalue(row, 0, 2)[0] == 't'))
	{
		check_isolated(setup, departure, is_removed);
		return "";
	}
	if (!departure->keeps && others[0] == '\0' && !departure->is_forced)
		setup_fail("this is the cluster's only node\nHINT:  To keep it open to applications, add --keep. To "
				   "close it, add --force.");
	if (!departure->keeps && others[0] == '\0')
	{
		departure->tells_cluster = false;
		return "";
	}
	if (!departure->keeps)
		return keep_format("before all that, remove node %s from the cluster\n", departure->id);
	check_keeping(setup, departure);
	return others[0] == '\0'
			   ? ""
			   : keep_format("before all that, take over, and remove these nodes from the cluster: %s\n",
							 others);
}

/* The server has been restored, has left already, or is a node that never got the cluster's data. */
static void check_plain_server(struct setup *setup, const struct departure *departure)
{
	if (departure->keeps && local_has_file(setup, RESTORED_FILE))
		network_check_former_members(setup);
	if (departure->keeps && local_is_at_recovery_target(setup))
		local_plan_end_of_recovery(setup);
	else if (departure->keeps && !departure->is_forced && local_is_standby(setup))
		setup_fail("this server is a standby, so its data may be out of date\n"
				   "HINT:  If no other server is open to the applications, add --force.");
}

/* ---------------------------------------------------------------- the cluster */

/* Gives up silently, because a node that has not heard of its removal can still be closed with --force. */
static void await_no_row(struct connection *local, const char *query, const char *id)
{
	for (int64_t until = now_ms() + NOTICE_MS; PQntuples(sql_rows(local, query, id)) > 0 && now_ms() < until;)
		setup_pause();
}

/* Once this server has restarted, no node is left to tell the others of their removal.  In physical mode, the former primary is away for a moment. */
static void take_over(struct setup *setup, const struct departure *departure)
{
	struct connection *local = &setup->local;
	const char *primary = sql_value(local, "SELECT nullif(primary_id, node_id) FROM @paxos_status()");

	if (primary[0] != '\0')
	{
		(void) sql_rows(local, "SELECT @paxos_transfer_primary($1::int)", departure->id);
		/* The session has begun on a standby. */
		connection_leave(local, NULL);
		await_no_row(local,
					 "SELECT FROM paxoskv.stat_physical WHERE node_id = $1::int AND state <> 'streaming'",
					 primary);
	}
	(void) sql_rows(
		local,
		"SELECT @paxos_set_nodes(node_id || '=' || address, NULL::interval, NULL::text) FROM paxoskv.nodes"
		" WHERE self AND EXISTS (SELECT FROM paxoskv.nodes WHERE NOT self AND state <> 'leaving')");
	await_no_row(local, "SELECT FROM paxoskv.nodes WHERE node_id <> $1::int AND connected", departure->id);
}

/* In physical mode only the primary can record the removal.  If that is this node, it then hands over and restarts, which ends the call. */
static void remove_self(struct setup *setup, const void *argument)
{
	const struct departure *departure = argument;
	static const char call[] = "SELECT @paxos_remove_node($1::int, NULL::text, NULL::text)";
	const char *file = local_read_credential(setup, "password");
	struct connection *node = &setup->local;
	int64_t until;

	if (departure->is_physical && local_is_standby(setup))
	{
		if (file == NULL)
			setup_fail(
				"paxosctl has no login for the primary\nHINT:  First call paxos_remove_node(%s) there.",
				departure->id);
		(void) standby_connect_to_primary(setup, &setup->local, next_item(&file, '\n'), false);
		node = setup->member.n_nodes > 0 ? &setup->member : node;
	}
	if (departure->is_forced)
		sql_execute(node, keep_format("SET statement_timeout = %d", NOTICE_MS));
	if (sql_try(node, call, departure->id) == NULL && node->server != NULL &&
		strcmp(node->sqlstate, "55000") == 0)
		(void) sql_rows(node, call, departure->id);
	until = now_ms() + (departure->is_forced ? NOTICE_MS : REMOVAL_MS);
	for (; first_value(sql_try(&setup->local, "SELECT role = 'removed' FROM @paxos_status()"))[0] != 't';
		 setup_pause())
		if (now_ms() >= until)
			setup_fail("this node has not been removed yet\nHINT:  \"paxosctl members\" shows what the "
					   "change is waiting for.");
}

/* The last voter cannot be removed, and a removal can wait forever.  Neither may keep the server open. */
static void try_to_remove_self(struct setup *setup, const struct departure *departure)
{
	if (!setup_attempt(setup, remove_self, departure))
		complain("WARNING:  closing the server, although node %s may still be a member\n"
				 "HINT:  If its cluster goes on, run \"paxosctl members remove %s\" on another node.",
				 departure->id, departure->id);
}

/* ---------------------------------------------------------------- the server */

/* U32: every member has standby.signal.  A server that is closed keeps it, as does a standby that is promoted afterwards. */
static void plan_lifting_guard(struct setup *setup, const struct departure *departure)
{
	const char *path = local_path(setup, AUTOMATIC_FILE);
	const char *line = strstr(plan_text(setup, path), MEMBER_INCLUDE);

	if (line != NULL)
	{
		plan_show_line(setup, path, '-', keep_format("%.*s", (int) strlen(MEMBER_INCLUDE) - 1, line));
		plan_splice(setup, path, line, line + strlen(MEMBER_INCLUDE), "");
	}
	if (local_has_file(setup, MEMBER_FILE))
		plan_removal(setup, local_path(setup, MEMBER_FILE));
	if (departure->is_physical && !departure->keeps)
		plan_signal(setup, "standby.signal");
	else if (departure->is_physical && (departure->tells_cluster || !local_is_standby(setup)))
		plan_removal(setup, local_path(setup, "standby.signal"));
}

static void plan_server(struct setup *setup, const struct departure *departure)
{
	const char *host = PQhost(setup->local.server);

	if (departure->is_physical && !departure->keeps && !departure->is_forced && host[0] != '/' &&
		host[0] != '@')
		setup_fail(
			"the server would no longer accept this connection\nHINT:  Connect through its Unix socket.");
	rules_plan_leaving(setup);
	settings_plan_no_archiving(setup);
	settings_plan_leaving(setup, departure->is_physical);
	plan_lifting_guard(setup, departure);
	if (departure->keeps || departure->is_physical)
		settings_plan_closed(setup, !departure->keeps);
	if (strstr(sql_setting(&setup->local, "shared_preload_libraries"), "paxoskv") != NULL)
		plan_restart(setup);
	if (setup->plan.restart_command != NULL && !departure->is_forced)
		local_check_pending_settings(setup);
	if (setup->plan.restart_command != NULL && !setup->must_close)
		local_check_ssl_files(setup);
}

/* The server does this, because it has the privileges of its user and no others. */
static void delete_files(struct setup *setup, const struct departure *departure)
{
	const char *command =
		"rm -rf paxoskv pg_wal/pgsql_tmp_stored " RESTORED_FILE " " REPLACE_SIGNAL_FILE " " RESET_SIGNAL_FILE;
	const char *secrets =
		departure->keeps || departure->id[0] == '\0' ? "secret,password" : "secret,password,ca.key";

	for (const char *name; (name = next_item(&secrets, ',')) != NULL;)
		command = keep_format("%s %s %s", command, quote_word(local_credential(setup, name)),
							  quote_word(local_plain_credential(setup, name)));
	if (departure->log_directory[0] != '\0')
		command = keep_format("%s; rm -f %s/*", command, quote_word(departure->log_directory));
	(void) sql_try_execute(&setup->local,
						   sql_value(&setup->local,
									 "SELECT format('COPY (SELECT WHERE false) TO PROGRAM %L', $1::text)",
									 command));
}

/* This uses no connection, because the server may no longer accept one. */
static void stop_if_open(struct setup *setup)
{
	const char *lines = read_optional_file(local_path(setup, "postmaster.pid"));
	int pid = lines != NULL ? atoi(lines) : 0;
	const char *address = NULL;

	setup->on_failure = NULL;
	for (int i = 0; i < LISTEN_LINE; i++)
		address = next_item(&lines, '\n');
	if (pid <= 0 || (address != NULL && address[0] == '\0') || (kill(pid, 0) != 0 && errno == ESRCH))
		return;
	setup_note_change();
	setup_check(kill(pid, SIGINT) == 0, "stop the server in", setup->data_directory);
	setup_fail("the server is being stopped, because it still listens on the network\n"
			   "HINT:  Before you start it again, make sure that listen_addresses is empty, and that its "
			   "command line has neither that setting nor -h.");
}

/* The slot would retain all WAL from now on. */
static void finish(struct setup *setup, const struct departure *departure)
{
	static const char should_be_closed[] =
		"SELECT setting = '' FROM pg_file_settings"
		" WHERE lower(name) = 'listen_addresses' ORDER BY seqno DESC LIMIT 1";
	struct connection *local = &setup->local;

	if (strstr(sql_setting(local, "shared_preload_libraries"), "paxoskv") != NULL)
		setup_fail("the server has not been restarted\nHINT:  Restart it yourself, or run this command with "
				   "sudo or --restart-command.");
	if (departure->keeps && local_is_standby(setup))
		sql_execute(local, PROMOTE);
	sql_execute(
		local,
		"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'paxoskv'");
	if (!local_is_standby(setup) &&
		sql_is_true(local, "SELECT rolcanlogin FROM pg_roles WHERE rolname = '" DBA_ROLE "'"))
		sql_execute(local, "ALTER ROLE " DBA_ROLE " NOLOGIN");
	delete_files(setup, departure);
	/* The server's command line takes precedence over the line that closes it. */
	if (!departure->keeps && sql_is_true(local, should_be_closed))
		stop_if_open(setup);
}

/* ---------------------------------------------------------------- the command */

/* Once the user has agreed, no failure of "leave --force" leaves the server open. */
static bool confirm(struct setup *setup, const char *steps)
{
	if (!setup->must_close)
		return plan_confirm(setup, steps, true);
	if (!plan_confirm(setup, keep_format("%sstop the server if it cannot be closed\n", steps), true))
		return false;
	setup->on_failure = stop_if_open;
	return true;
}

/* This needs only the file of ALTER SYSTEM, which the server's user can always write. */
static void plan_closing(struct setup *setup, const void *unused)
{
	setup->plan = (struct plan){0};
	settings_plan_closed(setup, true);
}

static enum exit_status only_close(struct setup *setup)
{
	/* Without a restart command, the plan still has the line for the server's next start. */
	(void) setup_attempt(setup, plan_closing, NULL);
	if (!confirm(setup, ""))
		return EXIT_DONE;
	plan_apply(setup);
	stop_if_open(setup);
	setup_fail("the server no longer listens on the network, but it is still a node\n"
			   "HINT:  Remove the cause of the first error.");
}

static void plan_departure(struct setup *setup, const void *argument)
{
	struct departure *departure = (struct departure *) argument;

	if (departure->keeps && local_is_witness(setup))
		setup_fail("this server is a witness, which has no data to keep\nHINT:  Use --keep on a data node.");
	departure->id = sql_setting(&setup->local, "paxoskv.node_id");
	departure->log_directory = local_configured(setup, "paxoskv.log_directory");
	departure->is_physical = sql_is_physical(&setup->local);
	if (local_enter_database(setup, sql_setting(&setup->local, "paxoskv.database")))
		departure->steps = check_node(setup, departure);
	else
		check_plain_server(setup, departure);
	plan_server(setup, departure);
}

static enum exit_status leave(struct setup *setup)
{
	struct departure departure = {.keeps = setup->arguments->option[OPTION_KEEP] != NULL,
								  .is_forced = setup->arguments->option[OPTION_FORCE] != NULL,
								  .steps = ""};

	setup->is_leaving = true;
	setup->must_close = departure.is_forced && !departure.keeps;
	local_open(setup);
	if (!setup->must_close)
		plan_departure(setup, &departure);
	else if (!setup_attempt(setup, plan_departure, &departure))
		return only_close(setup);
	if (!confirm(setup,
				 keep_format("delete the node's log and secret, and disable the login of " DBA_ROLE "\n%s",
							 departure.steps)))
		return EXIT_DONE;
	setup_note_change();
	if (departure.tells_cluster && departure.keeps)
		take_over(setup, &departure);
	else if (departure.tells_cluster && departure.is_forced)
		try_to_remove_self(setup, &departure);
	else if (departure.tells_cluster)
		remove_self(setup, &departure);
	plan_apply(setup);
	(void) local_use_any_database(setup, "template1");
	finish(setup, &departure);
	setup_print(
		departure.keeps
			? "This is a plain server now, and open to its applications. Run \"paxosctl leave\" on any other "
			  "nodes."
			: "This is a plain server now. Applications can no longer use its copy of the cluster's data.");
	return EXIT_DONE;
}

enum exit_status run_leave(struct session *session, const struct arguments *arguments)
{
	return setup_run(session, arguments, leave);
}
