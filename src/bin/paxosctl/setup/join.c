/*
 * join.c - "paxosctl join" configures an empty server like a member, and adds it to that member's cluster.
 *
 * A configured server keeps asking to join under its node ID, even if the command was interrupted.  So a key reserves that ID until the
 * server is a member, or a later command could give it to another server, and admit the wrong one.
 */
#include <string.h>

#include "command.h"
#include "say.h"
#include "setup.h"

#define CONTACT_MS 30000
#define COPY_STEP "replace all databases and roles of this server with a copy of the primary's"
/* A reservation's key is the cluster's ID and the node ID, since shards have their keys in common.  Its value is the address. */
#define CLUSTER_ID "(SELECT cluster_id || '/' FROM @paxos_status())"
/* Any role that can write keys can put malformed ones into this partition, so those are ignored. */
#define IS_RESERVATION "key ~ '^[^/]*/[1-9]\\d{0,8}$'"
#define RESERVED                                                                                             \
	"(SELECT split_part(key, '/', 2)::int AS id, value AS address FROM @paxos_prefix(" CLUSTER_ID            \
	", NULL::bigint, " RESERVATIONS ", NULL::text) WHERE " IS_RESERVATION " OFFSET 0) AS reserved"

#define LOCALE_OPTIONS                                                                                       \
	"SELECT format('ENCODING %L LC_COLLATE %L LC_CTYPE %L LOCALE_PROVIDER ', "                               \
	"pg_encoding_to_char(encoding), datcollate, datctype) ||"                                                \
	" CASE datlocprovider WHEN 'c' THEN 'libc' WHEN 'i' THEN 'icu ICU_LOCALE ' ELSE 'builtin "               \
	"BUILTIN_LOCALE ' END ||"                                                                                \
	" concat(quote_literal(coalesce(j ->> 'daticulocale', j ->> 'datlocale')), ' ICU_RULES ' || "            \
	"quote_literal(j ->> 'daticurules'))"                                                                    \
	" FROM pg_database AS d, to_jsonb(d) AS j WHERE datname = $1"

/* ---------------------------------------------------------------- comparing with the cluster */

static void connect_to_member(struct setup *setup)
{
	const struct node *node = &setup->member.nodes[0];
	const char *hint =
		"Check that this machine can resolve that name, that the port is open, and that listen_addresses "
		"covers it. If that server is gone, run \"paxosctl init FILE\" on another member.";

	for (int i = 0; i < setup->member.n_nodes; i++)
	{
		struct connection *member = &setup->member;

		connection_pin(member, i);
		/* A listed server may have left the cluster, or be the one that is joining. */
		if (sql_try(member, "SELECT") == NULL)
		{
			/* A refusal tells more than the silence of another host. */
			if (member->nodes[i].trouble != NULL &&
				(node->trouble == NULL || strstr(node->trouble, DBA_ROLE) == NULL))
				node = &member->nodes[i];
		}
		else if (first_value(sql_try(
					 member, "SELECT role NOT IN ('joining', 'removed') FROM @paxos_status()"))[0] == 't')
			return;
	}
	if (node->trouble == NULL)
		setup_fail("none of the servers in the join file is a member\nHINT:  Run \"paxosctl init FILE\" on a "
				   "member.");
	if (strstr(node->trouble, "pg_hba.conf") != NULL)
		hint = "Admit this machine by running \"paxosctl init FILE --clients NETWORK\" on that server.";
	else if (strstr(node->trouble, DBA_ROLE) != NULL)
		hint = "The file may be outdated, or from another cluster. \"paxosctl init FILE\" on a member writes "
			   "a new one.";
	setup_fail("could not connect to the cluster at \"%s\": %s\nHINT:  %s",
			   address_text((struct address){node->host, node->port}), node->trouble, hint);
}

static void check_versions(struct setup *setup)
{
	int own = PQserverVersion(setup->local.server) / 10000;
	int theirs = PQserverVersion(setup->member.server) / 10000;

	if (own != theirs)
		setup_fail("this server runs PostgreSQL %d, but the cluster runs %d\nHINT:  Use the same major "
				   "version on all nodes.",
				   own, theirs);
	if (strcmp(setup->member.version, VERSION) != 0)
		setup_fail("this server has paxoskv " VERSION ", but the cluster has %s\nHINT:  Install the same "
				   "version, or first finish the cluster's upgrade.",
				   setup->member.version);
}

/* A new server looks like the remedy for a lost one, but it takes a majority to admit it. */
static void check_majority(struct setup *setup)
{
	static const char text[] =
		"SELECT 2 * count(*) FILTER (WHERE connected) <= count(*) FROM paxoskv.nodes WHERE voter";

	if (sql_is_true(&setup->member, text))
		setup_fail("no server can join, because the member at \"%s\" cannot reach a majority of the nodes\n"
				   "HINT:  Start the missing nodes. If they are gone for good, see \"A majority is lost\" in "
				   "the manual.",
				   PQhost(setup->member.server));
}

/* Returns the value for paxoskv.join. */
static const char *check_members(struct setup *setup, struct address own)
{
	const char *members = sql_value(&setup->member,
									"SELECT string_agg(address, ',' ORDER BY node_id) FROM paxoskv.nodes "
									"WHERE connected AND address <> $1",
									address_text(own));
	const char *rest = members;

	for (const char *member; (member = next_item(&rest, ',')) != NULL;)
		network_check_member(address_parse(member));
	return members;
}

/* ---------------------------------------------------------------- the local database */

static void check_empty(struct setup *setup, const char *database)
{
	const char *object = local_find_object(setup);

	if (object[0] != '\0')
		setup_fail(
			"database \"%s\" on this server is not empty: it has %s\nHINT:  A joining server gets all data "
			"from the cluster. Rename or drop this database, or run \"init\" here if it is the one to keep.",
			database, object);
}

static void plan_database(struct setup *setup, const char *database)
{
	const char *theirs = sql_value(&setup->member, LOCALE_OPTIONS, database);
	const char *own = sql_value(&setup->local, LOCALE_OPTIONS, database);

	if (own[0] == '\0')
	{
		plan_statement(setup,
					   keep_format("CREATE DATABASE %s TEMPLATE template0 %s", quote_name(database), theirs),
					   keep_format("create the database %s, with %s", quote_name(database), theirs));
		return;
	}
	check_empty(setup, database);
	if (!sql_is_true(&setup->local,
					 "SELECT replace(lower($1), 'utf-8', 'utf8') = replace(lower($2), 'utf-8', 'utf8')", own,
					 theirs))
		setup_fail("database \"%s\" has another encoding or locale here than in the cluster\nDETAIL:  Here "
				   "it has %s.\nHINT:  It is empty, so create it again with TEMPLATE template0 %s.",
				   database, own, theirs);
}

/* Returns this server's node ID if the cluster has admitted it, or "". */
static const char *find_membership(struct setup *setup, const char *database)
{
	const char *cluster =
		local_enter_database(setup, database)
			? sql_value(&setup->local, "SELECT cluster_id FROM @paxos_status() WHERE role <> 'joining'")
			: "";
	const char *id = sql_setting(&setup->local, "paxoskv.node_id");

	if (cluster[0] == '\0' &&
		(local_configured(setup, "paxoskv.peers")[0] == '\0' || !local_has_extension(setup)))
		return "";
	if (!sql_is_true(
			&setup->member,
			"SELECT cluster_id = $1 FROM @paxos_status(), paxoskv.nodes AS n WHERE n.node_id::text = $2",
			cluster, id))
		setup_fail(
			"this server belongs to another cluster, or has been removed from this one\nHINT:  If its data "
			"is no longer needed, use a new data directory, or see \"Leaving\" in the manual.");
	return id;
}

/* ---------------------------------------------------------------- the node ID */

/* Returns the ID of the lost member that has this address, or "". */
static const char *find_lost_member(struct setup *setup, const char *address)
{
	const PGresult *row =
		sql_rows(&setup->member,
				 "SELECT node_id, connected FROM paxoskv.nodes WHERE lower(address) = lower($1)", address);

	if (PQntuples(row) > 0 && PQgetvalue(row, 0, 1)[0] == 't')
		setup_fail("address \"%s\" is that of node %s, which is running\nHINT:  Give this server's own "
				   "address after the file name.",
				   address, first_value(row));
	if (PQntuples(row) > 0 && setup->arguments->option[OPTION_FORCE] == NULL)
		setup_fail("address \"%s\" is that of node %s, but this server does not have its data\nHINT:  If "
				   "that node's disk is lost for good, replace it by adding --force.",
				   address, first_value(row));
	return first_value(row);
}

static const char *choose_id(struct setup *setup, const char *address)
{
	static const char text[] =
		"WITH known AS (SELECT node_id FROM paxoskv.nodes UNION SELECT node_id FROM paxoskv.changes WHERE "
		"NOT wanted)"
		" SELECT coalesce(min(id) FILTER (WHERE address = $1 AND id NOT IN (TABLE known)),"
		" 1 + greatest(max(id), (SELECT max(node_id) FROM known), (SELECT max(node_id) FROM paxoskv.changes),"
		" (SELECT max(m[1]::int) FROM paxoskv.configurations, regexp_matches(concat(voters, ',', copying), "
		"'(\\d+)=', 'g') AS m))) FROM " RESERVED;

	return sql_value(&setup->member, text, address);
}

static void release_id(struct setup *setup, const char *id)
{
	(void) sql_rows(&setup->member,
					"SELECT @paxos_delete(" CLUSTER_ID " || $1, " RESERVATIONS ", NULL::text)", id);
}

/* Returns false if another server has taken the ID since it was chosen. */
static bool reserve_id(struct setup *setup, const char *id, const char *address)
{
	bool is_new = sql_is_true(&setup->member,
							  "SELECT @paxos_insert(" CLUSTER_ID " || $1, $2, " RESERVATIONS ", NULL::text)",
							  id, address);

	setup_note_change();
	if (strcmp(choose_id(setup, address), id) == 0)
		return true;
	if (is_new)
		release_id(setup, id);
	return false;
}

/* ---------------------------------------------------------------- joining */

static const char *read_members_file(struct setup *setup, const char *setting)
{
	if (sql_setting(&setup->member, setting)[0] == '\0')
		setup_fail("the cluster no longer sets %s\nHINT:  See \"Manual configuration\" in the manual.",
				   setting);
	return sql_read_file(&setup->member, sql_setting(&setup->member, setting));
}

static struct node_spec describe_new_node(struct setup *setup, const char *database, bool is_physical)
{
	const char *ca_key = sql_value(&setup->member, READ_CREDENTIAL, "ca.key");
	struct node_spec node = {.address = address_of_node(setup, ""),
							 .cluster_name = sql_setting(&setup->member, "paxoskv.cluster_name"),
							 .database = database,
							 .relay_roles = sql_setting(&setup->member, "paxoskv.relay_roles"),
							 .password = connection_setting(&setup->member, "password"),
							 .secret = read_members_file(setup, "paxoskv.secret_file"),
							 .ca_certificate = read_members_file(setup, "paxoskv.tls_ca_file"),
							 .ca_key = ca_key[0] != '\0' ? ca_key : NULL,
							 .is_physical = is_physical,
							 .is_witness = setup->arguments->option[OPTION_WITNESS] != NULL};

	node.settings = settings_read_members(setup, &node);
	return node;
}

static void make_plan(struct setup *setup, const struct node_spec *node)
{
	setup->plan = (struct plan){0};
	if (!node->is_physical)
		plan_database(setup, node->database);
	configuration_plan(setup, node);
}

/* Once a member has answered, the detail names the function that admits the node.  That function would wait forever for a silent one. */
static void await_contact(struct setup *setup)
{
	static const char text[] =
		"SELECT cluster_id IS NOT NULL OR detail ~ 'paxos_(add|replace)_node', detail FROM @paxos_status()";
	int64_t until = now_ms() + CONTACT_MS;

	for (const PGresult *row; first_value(row = sql_rows(&setup->local, text))[0] != 't'; setup_pause())
		if (now_ms() >= until)
			setup_fail("this server could not contact the cluster\nDETAIL:  %s\nHINT:  See its log, and that "
					   "of a member.",
					   PQgetvalue(row, 0, 1));
}

/* Whether the member's configuration is still that of a cluster of one.  The second node always joins through such a member. */
static bool member_would_form_cluster(struct setup *setup)
{
	static const char text[] =
		"SELECT current_setting('paxoskv.peers') !~ ',' AND current_setting('paxoskv.join') = ''"
		" AND NOT EXISTS (SELECT FROM pg_file_settings WHERE lower(name) = 'paxoskv.join' AND setting <> '')";

	return sql_is_true(&setup->member, text);
}

/* If a new data directory got that configuration, as from pg_upgradecluster, the server would accept writes as a second cluster. */
static void make_member_rejoin(struct setup *setup, const char *address)
{
	/* The line must be beside paxoskv.peers.  On Debian, that file outlives the data directory, but postgresql.auto.conf does not. */
	const char *file = quote_word(
		sql_value(&setup->member, "SELECT sourcefile FROM pg_settings WHERE name = 'paxoskv.peers'"));
	const char *statement = sql_value(&setup->member,
									  "SELECT format('COPY (SELECT %L, ''# added by paxosctl'') TO PROGRAM "
									  "%L', 'paxoskv.join = ' || quote_literal($1::text), $2::text)",
									  address, keep_format("(echo; cat) >>%s && sync %s", file, file));

	if (!sql_try_execute(&setup->member, statement))
		complain("WARNING:  could not set paxoskv.join on the member at \"%s\"\n"
				 "HINT:  Set it to \"%s\" there, so that the server cannot form a second cluster if it "
				 "loses its log.",
				 PQhost(setup->member.server), address);
}

/* A copy of the file that lists only one server would stop working with that. */
static void update_join_file(struct setup *setup, const struct node_spec *node, const char *addresses)
{
	const char *own = address_text(address_for_sql(setup, node->address.host));
	const char *path = setup->arguments->words[0];
	bool is_writable;

	if (!node->is_witness && strstr(keep_format(",%s,", addresses), keep_format(",%s,", own)) == NULL)
		addresses = keep_format("%s,%s", addresses, own);
	local_act_as_caller(true);
	is_writable = join_file_is_writable(path);
	local_act_as_caller(false);
	if (is_writable)
		join_file_write(path, addresses, node->database, connection_setting(&setup->member, "password"));
}

static enum exit_status admit(struct setup *setup, const struct node_spec *node, bool replaces)
{
	const char *address = address_text(node->address);
	const char *call = replaces ? "SELECT @paxos_replace_node($1::int, $1::int, $2, NULL::text)"
								: "SELECT @paxos_add_node($1::int, $2, NULL::text)";
	const char *addresses;

	remark(node->is_witness ? "waiting for node %s to receive the primary's WAL"
							: "waiting for node %s to have the cluster's data",
		   node->id);
	setup_note_change();
	/* The admission goes on even if this command is interrupted. */
	if (member_would_form_cluster(setup))
		make_member_rejoin(setup, address);
	if (node->is_physical)
		standby_admit(setup, node, call);
	else
		(void) sql_rows(&setup->member, call, node->id, address);
	release_id(setup, node->id);
	addresses = list_sql_addresses(&setup->member);
	update_join_file(setup, node, addresses);
	rules_drop_own_login(setup);
	setup_print("This server is node %s, %sat \"%s\".", node->id, node->is_witness ? "a witness, " : "",
				address);
	if (!node->is_physical)
		return verdict_await(&setup->local, VERDICT_SETTLED);
	if (standby_give_votes(setup))
		print_connection_settings(addresses, NULL, NULL, NULL, true);
	return verdict_await(&setup->member, VERDICT_SETTLED);
}

static const char *describe_steps(struct setup *setup, const struct node_spec *node, bool replaces)
{
	return keep_format(
		"%s\n%s node %s, at \"%s\"\nlist all members in the join file%s",
		node->is_witness    ? "create the extension, and become a witness, which stores only WAL"
		: node->is_physical ? COPY_STEP
							: "create the extension",
		replaces ? "replace the cluster's lost" : "join the cluster as", node->id,
		address_text(node->address),
		member_would_form_cluster(setup) ? "\nset paxoskv.join on the first node, for its next restart" : "");
}

static enum exit_status join_new_server(struct setup *setup, struct node_spec node)
{
	const char *address = address_text(node.address);
	const char *lost_id = find_lost_member(setup, address);
	bool replaces = lost_id[0] != '\0';

	check_majority(setup);
	node.id = replaces ? lost_id : choose_id(setup, address);
	node.members = check_members(setup, node.address);
	if (node.is_physical)
		standby_check(setup, &node);
	if (!node.is_witness)
		dependencies_check(setup, &node);
	make_plan(setup, &node);
	network_check_own(setup, node.address);
	if (!plan_confirm(setup, describe_steps(setup, &node, replaces), true))
		return EXIT_DONE;
	while (!replaces && !reserve_id(setup, node.id, address))
	{
		node.id = choose_id(setup, address);
		remark("another server is joining too, so this one becomes node %s", node.id);
		make_plan(setup, &node);
	}
	if (node.is_witness)
		standby_prepare_witness(setup, &node);
	plan_apply(setup);
	configuration_finish(setup, &node, setup->member.schema);
	network_check_sql_port(setup, node.address.host);
	if (!node.is_physical)
		await_contact(setup);
	return admit(setup, &node, replaces);
}

/* The node keeps its log, and so its vote. */
static enum exit_status convert_witness(struct setup *setup, struct node_spec node)
{
	node.members = check_members(setup, node.address);
	dependencies_check(setup, &node);
	make_plan(setup, &node);
	if (!plan_confirm(setup, keep_format(COPY_STEP "\nturn node %s from a witness into a data node", node.id),
					  true))
		return EXIT_DONE;
	plan_apply(setup);
	configuration_finish(setup, &node, setup->member.schema);
	return admit(setup, &node, false);
}

static enum exit_status join(struct setup *setup)
{
	struct node_spec node;
	const char *database;
	bool is_physical;

	join_file_read(setup, setup->arguments->words[0]);
	database = connection_setting(&setup->member, "dbname");
	connection_set(&setup->session->connection, "client_encoding", "UTF8");
	local_open(setup);
	connect_to_member(setup);
	check_versions(setup);
	if ((is_physical = sql_is_physical(&setup->member)))
	{
		check_majority(setup);
		(void) standby_connect_to_primary(setup, &setup->member,
										  connection_setting(&setup->member, "password"), false);
	}
	else if (setup->arguments->option[OPTION_DISCARD_OLD] != NULL ||
			 setup->arguments->option[OPTION_WITNESS] != NULL)
		setup_fail("%s is only for a cluster in physical mode",
				   setup->arguments->option[OPTION_WITNESS] != NULL ? "--witness" : "--discard-old");
	else
		local_refuse_standby(setup);
	node = describe_new_node(setup, database, is_physical);
	node.id = is_physical ? standby_find_membership(setup, &node) : find_membership(setup, database);
	if (node.id[0] == '\0')
		return join_new_server(setup, node);
	node.address = address_parse(
		sql_value(&setup->member, "SELECT address FROM paxoskv.nodes WHERE node_id = $1::int", node.id));
	if (node.is_witness && !local_is_witness(setup))
		setup_fail(
			"this server is node %s, which is not a witness\nHINT:  A witness needs a new data directory.",
			node.id);
	if (!node.is_witness && local_is_witness(setup))
		return convert_witness(setup, node);
	rules_plan_clients(setup, &node);
	if (!plan_confirm(
			setup,
			keep_format("check this server, which has already joined as node %s and keeps its address \"%s\"",
						node.id, address_text(node.address)),
			false))
		return EXIT_DONE;
	plan_apply(setup);
	return admit(setup, &node, false);
}

enum exit_status run_join(struct session *session, const struct arguments *arguments)
{
	return setup_run(session, arguments, join);
}
