/*
 * upgrade.c - "paxosctl upgrade" takes a cluster in physical mode to a new major version of PostgreSQL.
 *
 * The primary first removes all other nodes, so that it has every acknowledged commit, and no old node can ever commit again.  It then runs
 * pg_upgrade, and forms a new cluster (U29).  The other nodes join that with an empty server, under their old ID and configuration.
 *
 * A file in the new server's configuration directory has the state.  While it says "preparing", the new server has never been open, so a
 * failure or the next run goes back to the old one.  Once it says "upgraded", or "joining" on another node, every step can be repeated.  The last one removes the file.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "command.h"
#include "say.h"
#include "upgrade.h"

#define REMOVAL_MS 10000
#define START_MS 120000
/* The old cluster's members are kept in a key, so that the other nodes need nothing but the primary's address.  $1 is the new version. */
#define UPGRADE_PARTITION "'paxosctl_upgrade'::text"
#define OLD_MEMBERS                                                                                          \
	"jsonb_to_recordset(@paxos_get($1::text, " UPGRADE_PARTITION                                             \
	", NULL::text)::jsonb) AS old (node_id int, address text, sql_address text, voter boolean, is_witness "  \
	"boolean, zone text, preference int)"
#define HAS_NOT_JOINED "old.node_id NOT IN (SELECT node_id FROM paxoskv.nodes)"

/* ---------------------------------------------------------------- both kinds of nodes */

static void open_server(const struct upgrade *upgrade, const char *directory)
{
	struct setup *setup = upgrade->setup;
	struct node *node = &setup->session->connection.nodes[0];

	free(node->port);
	node->port = copy_text(step_run(upgrade, "setting", "port"));
	PQfinish(setup->local.server);
	setup->local.server = NULL;
	local_act_as_caller(true);
	local_open(setup);
	if (strcmp(directory_of(setup->config_file), keep_format("%s/", directory)) != 0)
		setup_fail("the server on port %s is not the one in \"%s\"", node->port, directory);
	(void) local_enter_database(setup, sql_setting(&setup->local, "paxoskv.database"));
}

static void go_back(const struct upgrade *upgrade)
{
	setup_note_change();
	(void) step_run(upgrade, "restore_old", NULL);
	(void) step_run(upgrade, "root_start", upgrade->old_version);
	(void) step_run(upgrade, "discard", NULL);
}

static void start_new_server(const struct upgrade *upgrade)
{
	setup_note_change();
	if (step_try(upgrade, "root_configure_pgbackrest", NULL) == NULL)
		complain(
			"WARNING:  could not update the configuration of pgBackRest\nHINT:  Set its pg1-path yourself.");
	(void) step_run(upgrade, "disable_old", NULL);
	(void) step_run(upgrade, "root_stop_old", NULL);
	(void) step_run(upgrade, "enable_new", NULL);
	(void) step_run(upgrade, "root_start", upgrade->new_version);
	open_server(upgrade, upgrade->new_directory);
}

static void restore_options(const struct upgrade *upgrade, struct connection *primary, const char *id)
{
	(void) sql_rows(primary,
					"SELECT @paxos_alter_node(node_id, zone, preference, nullif(voter, true), NULL::text) "
					"FROM " OLD_MEMBERS " WHERE node_id = $2::int",
					upgrade->new_version, id);
}

static enum exit_status finish(const struct upgrade *upgrade, struct connection *primary)
{
	const char *others = sql_value(
		primary,
		"SELECT string_agg(sql_address, ', ' ORDER BY NOT voter, is_witness, node_id) FROM " OLD_MEMBERS
		" WHERE " HAS_NOT_JOINED,
		upgrade->new_version);
	/* Until the last node has joined, the verdict would only ask for more nodes. */
	enum exit_status status = others[0] == '\0' ? verdict_await(primary, VERDICT_SETTLED) : EXIT_DONE;

	(void) step_run(upgrade, "finish", NULL);
	if (others[0] == '\0')
		setup_print(
			"All nodes run PostgreSQL %s. Take a backup, and then run \"sudo pg_dropcluster %s %s\" on each.",
			upgrade->new_version, upgrade->old_version, upgrade->name);
	else
		setup_print(
			"Now run \"sudo paxosctl upgrade %s %s\" on these nodes, in this order: %s", upgrade->new_version,
			sql_value(primary, "SELECT sql_address FROM paxoskv.stat_physical WHERE state = 'primary'"),
			others);
	return status;
}

/* ---------------------------------------------------------------- the primary */

/* A removed node commits nothing, but a client that lists it would get errors instead of trying its next host.  The file keeps it closed. */
static void stop_removed_node(const struct upgrade *upgrade, const char *address)
{
	struct connection *node = &upgrade->setup->member;
	const PGresult *row;
	int64_t until = now_ms() + REMOVAL_MS;

	upgrade_prepare_login(upgrade, address, PQdb(upgrade->setup->local.server));
	while (first_value(row = sql_try(node, "SELECT role = 'removed' FROM @paxos_status()"))[0] == 'f' &&
		   now_ms() < until)
		setup_pause();
	/* An earlier run may have stopped it. */
	if (row == NULL)
		return;
	if (first_value(row)[0] != 't')
		setup_fail("the node at \"%s\" has not noticed its removal\nHINT:  Stop it yourself.", address);
	/* The shutdown ends this session, so its outcome says nothing. */
	(void) sql_try_execute(node,
						   keep_format("COPY (SELECT WHERE false) TO PROGRAM 'touch " RESTORED_FILE
									   " && sync . && /usr/lib/postgresql/%s/bin/pg_ctl -D . -s -W stop'",
									   upgrade->old_version));
}

/* A repeated run finds no other members, and must not forget them. */
static void remove_other_nodes(const struct upgrade *upgrade)
{
	struct connection *local = &upgrade->setup->local;
	const PGresult *rows;

	(void) sql_rows(
		local,
		"SELECT @paxos_put($1::text, jsonb_agg(to_jsonb(n) || to_jsonb(p))::text, " UPGRADE_PARTITION
		", NULL::text)"
		" FROM paxoskv.nodes AS n JOIN paxoskv.stat_physical AS p USING (node_id) HAVING count(*) > 1 OR "
		"@paxos_get($1::text, " UPGRADE_PARTITION ", NULL::text) IS NULL",
		upgrade->new_version);
	rows = sql_rows(local,
					"SELECT sql_address FROM " OLD_MEMBERS
					" WHERE NOT is_witness AND node_id <> current_setting('paxoskv.node_id')::int",
					upgrade->new_version);
	/* The second checkpoint has less to write, and leaves little for the shutdown. */
	sql_execute(local, "CHECKPOINT");
	(void) sql_rows(local, "SELECT @paxos_set_nodes(node_id || '=' || address, NULL::interval, NULL::text) "
						   "FROM paxoskv.nodes WHERE self");
	for (int i = 0; i < PQntuples(rows); i++)
		stop_removed_node(upgrade, PQgetvalue(rows, i, 0));
	sql_execute(local, "CHECKPOINT");
	if (!sql_is_true(local,
					 "SELECT bool_and(self OR NOT voter) AND NOT pg_is_in_recovery() FROM paxoskv.nodes"))
		setup_fail("this server is no longer the primary");
}

static bool confirm_on_primary(const struct upgrade *upgrade)
{
	return plan_confirm(
		upgrade->setup,
		keep_format("remove all other nodes from the cluster, and stop them\n"
					"stop PostgreSQL %s, which ends all sessions and empties unlogged tables\n"
					"run pg_upgrade --link, and start the old server again if that fails\n"
					"start PostgreSQL %s as a cluster of one, with a copy of this configuration in %s\n%s\n"
					"update the path and stanza of pgBackRest, if that is in use\ncollect statistics",
					upgrade->old_version, upgrade->new_version, upgrade->new_directory,
					step_run(upgrade, "list_changes", NULL)),
		true);
}

/* Returns false for --dry-run. */
static bool switch_primary(const struct upgrade *upgrade)
{
	struct connection *local = &upgrade->setup->local;

	if (step_try(upgrade, "old_has_file", RESTORED_FILE) != NULL)
		upgrade_refuse_standby(upgrade);
	open_server(upgrade, upgrade->old_directory);
	upgrade_check_cluster(upgrade);
	upgrade_rehearse(upgrade);
	if (!confirm_on_primary(upgrade))
		return false;
	/* The rehearsal and the question can take any time. */
	upgrade_check_cluster(upgrade);
	upgrade_create_server(
		upgrade,
		sql_value(
			local,
			"SELECT format('paxoskv.peers = %L', node_id || '=' || address) FROM paxoskv.nodes WHERE self"));
	setup_note_change();
	remove_other_nodes(upgrade);
	remark("stopping PostgreSQL %s, and running pg_upgrade", upgrade->old_version);
	if (step_try(upgrade, "disable_old", NULL) == NULL || step_try(upgrade, "root_stop_old", NULL) == NULL ||
		step_try(upgrade, "upgrade", NULL) == NULL || interrupt_came())
	{
		go_back(upgrade);
		setup_fail("the upgrade has been undone, and PostgreSQL %s is running again\nDETAIL:  It has all "
				   "commits, but no other nodes.\n"
				   "HINT:  To stay with this version, see \"Going back\" in the manual.",
				   upgrade->old_version);
	}
	setup_print("From here on, there is no way back to PostgreSQL %s.", upgrade->old_version);
	(void) step_run(upgrade, "commit", "upgraded " RESET_SIGNAL_FILE " " UPGRADED_FILE);
	return true;
}

/* Once a write has been applied, the new cluster has taken the keys over.  After an interruption, another node can be its primary. */
static struct connection *await_new_cluster(struct setup *setup)
{
	static const char write[] = "SELECT @paxos_delete('none'::text, " UPGRADE_PARTITION ", NULL::text)";

	for (int64_t until = now_ms() + START_MS;
		 sql_run(&setup->local, now_ms() < until, (const char *const[]){write, NULL}) == NULL; setup_pause())
		if (first_value(sql_try(&setup->local, "SELECT status = 'streaming' FROM pg_stat_wal_receiver"))[0] ==
			't')
		{
			const char *file = local_read_credential(setup, "password");

			(void) standby_connect_to_primary(setup, &setup->local, next_item(&file, '\n'), false);
			return local_is_standby(setup) ? &setup->member : &setup->local;
		}
	return &setup->local;
}

static enum exit_status finish_primary(const struct upgrade *upgrade)
{
	struct setup *setup = upgrade->setup;
	struct connection *primary;
	const char *line;

	start_new_server(upgrade);
	primary = await_new_cluster(setup);
	(void) unlink(local_path(setup, UPGRADED_FILE));
	setup_print("PostgreSQL %s is open to applications.", upgrade->new_version);
	restore_options(upgrade, primary, sql_setting(&setup->local, "paxoskv.node_id"));
	line = sql_value(primary,
					 "SELECT 'paxoskv.join = ' || quote_literal(string_agg(address, ',')) FROM " OLD_MEMBERS
					 " WHERE node_id <> $2::int",
					 upgrade->new_version, sql_setting(&setup->local, "paxoskv.node_id"));
	(void) step_run(upgrade, "set_join", line);
	if (primary != &setup->local)
	{
		complain("WARNING:  the last steps were skipped, because the primary has moved\nHINT:  There, run "
				 "\"vacuumdb --all --analyze-only\", and pgBackRest's stanza-upgrade if that is in use.");
		return finish(upgrade, primary);
	}
	if (strstr(sql_setting(&setup->local, "archive_command"), "archive-push") != NULL &&
		step_try(upgrade, "upgrade_stanza", NULL) == NULL)
		complain("WARNING:  WAL is not being archived\nHINT:  Give pgBackRest the new data directory, "
				 "\"%s\", and run its command stanza-upgrade.",
				 setup->data_directory);
	remark("collecting statistics");
	if (step_try(upgrade, "analyze", NULL) == NULL)
		complain("WARNING:  the planner lacks statistics\nHINT:  Run \"vacuumdb --all --analyze-only\".");
	return finish(upgrade, &setup->local);
}

/* ---------------------------------------------------------------- the other nodes */

static void connect_to_primary(const struct upgrade *upgrade)
{
	struct setup *setup = upgrade->setup;
	const char *address = setup->arguments->words[1];

	if (host_port_parse(address).port == NULL)
		address =
			address_text((struct address){address_parse(address).host, step_run(upgrade, "setting", "port")});
	upgrade_prepare_login(upgrade, address, step_run(upgrade, "setting", "paxoskv.database"));
	if (!sql_is_true(&setup->member, "SELECT current_setting('server_version_num')::int / 10000 = $1::int",
					 upgrade->new_version))
		setup_fail("the server at \"%s\" does not run PostgreSQL %s\nHINT:  First run this command on the "
				   "primary, without an address.",
				   address, upgrade->new_version);
	(void) standby_connect_to_primary(setup, &setup->member, connection_setting(&setup->member, "password"),
									  false);
}

/* The second and third node get votes, whatever they are.  So a replica waits for the voters, and a witness for the second data node. */
static struct node_spec describe_node_to_join(const struct upgrade *upgrade)
{
	struct connection *primary = &upgrade->setup->member;
	const char *id = step_run(upgrade, "setting", "paxoskv.node_id");
	const PGresult *row =
		sql_rows(primary,
				 "WITH old AS (SELECT * FROM " OLD_MEMBERS
				 ") SELECT address, is_witness, (SELECT min(sql_address) FROM old WHERE " HAS_NOT_JOINED
				 " AND voter AND"
				 " (SELECT NOT own.voter AND count(*) FILTER (WHERE voter) < 3 OR own.is_witness AND NOT "
				 "old.is_witness AND count(*) < 2 FROM paxoskv.nodes))"
				 " FROM old AS own WHERE node_id = $2::int",
				 upgrade->new_version, id);

	if (PQntuples(row) == 0)
		setup_fail("the cluster at \"%s\" is not waiting for node %s\nHINT:  To add this machine to it, "
				   "create a new server, and use \"paxosctl join\".",
				   PQhost(primary->server), id);
	if (!PQgetisnull(row, 0, 2))
		setup_fail("it is too early for this node\nHINT:  First upgrade the voter at \"%s\". If that is "
				   "lost, add another one with \"paxosctl join\".",
				   PQgetvalue(row, 0, 2));
	return (struct node_spec){
		.id = id, .address = address_parse(first_value(row)), .is_witness = PQgetvalue(row, 0, 1)[0] == 't'};
}

/* Returns false for --dry-run. */
static bool switch_other_node(const struct upgrade *upgrade, const struct node_spec *node)
{
	if (!plan_confirm(
			upgrade->setup,
			keep_format(
				"stop and disable PostgreSQL %s, but keep its data\nstart PostgreSQL %s, with a copy of this "
				"configuration in %s\n%s\n"
				"update the path of pgBackRest, if that is in use\njoin the upgraded cluster as node %s",
				upgrade->old_version, upgrade->new_version, upgrade->new_directory,
				step_run(upgrade, "list_changes", NULL), node->id),
			true))
		return false;
	setup_note_change();
	(void) step_run(upgrade, "create",
					sql_value(&upgrade->setup->member,
							  "SELECT format('paxoskv.join = %L', string_agg(address, ',')) "
							  "FROM paxoskv.nodes WHERE connected"));
	if (node->is_witness)
		(void) step_run(upgrade, "prepare_witness", NULL);
	(void) step_run(upgrade, "commit", "joining " RESET_SIGNAL_FILE " " REPLACE_SIGNAL_FILE);
	return true;
}

static enum exit_status upgrade_other_node(const struct upgrade *upgrade, bool has_switched)
{
	struct setup *setup = upgrade->setup;
	struct node_spec node;

	connect_to_primary(upgrade);
	node = describe_node_to_join(upgrade);
	if (!has_switched && !switch_other_node(upgrade, &node))
		return EXIT_DONE;
	start_new_server(upgrade);
	restore_options(upgrade, &setup->member, node.id);
	standby_admit(setup, &node, "SELECT @paxos_add_node($1::int, $2, NULL::text)");
	(void) standby_give_votes(setup);
	return finish(upgrade, &setup->member);
}

/* ---------------------------------------------------------------- the command */

static enum exit_status upgrade_node(struct setup *setup)
{
	struct upgrade upgrade = upgrade_locate(setup);
	const char *state = read_optional_file(keep_format("%s/paxoskv_upgrade", upgrade.new_directory));
	bool has_switched = state != NULL && strcmp(state, "preparing\n") != 0;

	if (state == NULL && access(keep_format("%s/paxoskv.conf", upgrade.new_directory), F_OK) == 0 &&
		access(keep_format("%s/start.conf.saved", upgrade.old_directory), F_OK) == 0)
	{
		setup_print("This server has already been upgraded.");
		return EXIT_DONE;
	}
	if (has_switched && (strcmp(state, "joining\n") == 0) != (setup->arguments->count > 1))
		setup_fail("the interrupted command had other arguments\nHINT:  Give the primary's address on all "
				   "nodes but the one that was upgraded first.");
	if (state != NULL && !plan_confirm(setup,
									   has_switched ? "finish the interrupted upgrade"
													: "undo the interrupted upgrade, and begin again",
									   false))
		return EXIT_DONE;
	if (state != NULL && !has_switched)
		go_back(&upgrade);
	if (!has_switched)
		upgrade_check_machine(&upgrade);
	if (setup->arguments->count > 1)
		return upgrade_other_node(&upgrade, has_switched);
	return has_switched || switch_primary(&upgrade) ? finish_primary(&upgrade) : EXIT_DONE;
}

enum exit_status run_upgrade(struct session *session, const struct arguments *arguments)
{
	return setup_run(session, arguments, upgrade_node);
}
