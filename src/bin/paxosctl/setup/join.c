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
/* A reservation's key is the cluster's ID and the node ID, since shards have their keys in common.  Its value is the address. */
#define CLUSTER_ID "(SELECT cluster_id || '/' FROM @paxos_status())"
#define RESERVED                                                                                             \
	"(SELECT split_part(key, '/', 2)::int AS id, value AS address FROM @paxos_prefix(" CLUSTER_ID            \
	", NULL::bigint, " RESERVATIONS ", NULL::text)) AS reserved"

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

	if (sql_try(&setup->member, "SELECT") != NULL)
		return;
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
	const PGresult *extensions =
		sql_rows(&setup->member, "SELECT extname, extversion FROM pg_extension WHERE ('e', extname) IN "
								 "(TABLE paxoskv.replicated_objects)");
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
	require_extensions(&setup->local, "this server", extensions);
}

/*
 * Warns about settings that an application would find changed after a failover.  A value comes from the configuration files if our
 * session or its database overrides it, or if a restart could change it.  The names of categories are translated, so each category is
 * identified by one of its settings.
 */
static void warn_about_settings(struct setup *setup)
{
	static const char settings[] =
		"SELECT json_object_agg(name, btrim(regexp_replace(value, '(,\\s*)?paxoskv', '', 'g'), ', '))"
		" FROM pg_settings AS s, coalesce(CASE WHEN source = 'command line'"
		" OR source !~ 'client|database|user' AND context <> 'postmaster' THEN reset_val END,"
		" (SELECT setting FROM pg_file_settings WHERE lower(name) = lower(s.name)"
		" ORDER BY seqno DESC LIMIT 1), boot_val, '') AS value"
		" WHERE name IN ('max_connections', 'max_locks_per_transaction', 'wal_level')"
		" OR category IN (SELECT category FROM pg_settings WHERE name IN"
		" ('search_path', 'TimeZone', 'shared_preload_libraries', 'standard_conforming_strings'))";
	static const char differences[] =
		"SELECT key, own.value, theirs.value"
		" FROM json_each_text($1::json) AS own JOIN json_each_text($2::json) AS theirs USING (key)"
		" WHERE lower(replace(own.value, ' ', '')) <> lower(replace(theirs.value, ' ', '')) ORDER BY 1";
	const PGresult *rows = sql_rows(&setup->local, differences, sql_value(&setup->local, settings),
									sql_value(&setup->member, settings));

	for (int i = 0; i < PQntuples(rows); i++)
		complain("WARNING:  %s is \"%s\" here, but \"%s\" in the cluster", PQgetvalue(rows, i, 0),
				 PQgetvalue(rows, i, 1), PQgetvalue(rows, i, 2));
}

/* These belong to applications and extensions, which may not be loaded yet.  Their values can be secrets. */
static void warn_about_custom_settings(struct setup *setup)
{
	const PGresult *rows =
		sql_rows(&setup->member, "SELECT DISTINCT ON (1) lower(name), setting FROM pg_file_settings"
								 " WHERE name ~ '[.]' AND name !~* '^paxoskv[.]' ORDER BY 1, seqno DESC");

	for (int i = 0; i < PQntuples(rows); i++)
		if (strcmp(local_configured(setup, PQgetvalue(rows, i, 0)), PQgetvalue(rows, i, 1)) != 0)
			complain("WARNING:  this setting has another value here than in the cluster: %s",
					 PQgetvalue(rows, i, 0));
}

static void warn_about_roles(struct setup *setup)
{
	const char *roles = sql_value(
		&setup->member, "SELECT ARRAY(SELECT name FROM paxoskv.replicated_objects WHERE kind = 'r')");

	roles = sql_value(&setup->local,
					  "SELECT string_agg(quote_ident(rolname), ', ') FROM pg_roles WHERE rolname = ANY "
					  "($1::name[]) AND rolname !~ '^paxoskv_'",
					  roles);
	if (roles[0] != '\0')
		complain("WARNING:  the cluster's roles will overwrite these on this server, including their "
				 "passwords: %s",
				 roles);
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
	static const char first_object[] =
		"SELECT pg_describe_object(classid, objid, 0) FROM pg_depend AS d JOIN pg_namespace AS n ON "
		"(n.tableoid, n.oid) = (refclassid, refobjid)"
		" WHERE nspname !~ '^(pg_|information_schema$|paxoskv$)' AND deptype = 'n' AND objid NOT IN (SELECT "
		"oid FROM pg_extension WHERE extname = 'paxoskv')"
		" AND NOT EXISTS (SELECT FROM pg_depend AS e WHERE (e.classid, e.objid, e.deptype) = (d.classid, "
		"d.objid, 'e')) ORDER BY objid LIMIT 1";
	const char *object = sql_value(&setup->local, first_object);

	if (object[0] == '\0')
		object = sql_value(&setup->local, "SELECT 'large objects' FROM pg_largeobject_metadata LIMIT 1");
	if (object[0] == '\0' && setup->local.version[0] != '\0')
		object = sql_value(&setup->local, "SELECT 'keys' FROM paxoskv.kv LIMIT 1");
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
			"is no longer needed, use a new data directory, or see \"Uninstalling\" in the manual.");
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

/* Files are read as bytea, because their comments need not be valid UTF8. */
static const char *decode_file(const char *value)
{
	size_t length;
	char *bytes = require_memory(PQunescapeBytea((const unsigned char *) value, &length));
	const char *text = keep_text(copy_bytes(bytes, length));

	PQfreemem(bytes);
	return text;
}

static const char *read_members_file(struct setup *setup, const char *setting)
{
	if (sql_setting(&setup->member, setting)[0] == '\0')
		setup_fail("the cluster no longer sets %s\nHINT:  See \"Manual configuration\" in the manual.",
				   setting);
	return decode_file(sql_value(&setup->member, "SELECT pg_read_binary_file(current_setting($1))", setting));
}

static const char *read_members_rules(struct setup *setup)
{
	static const char text[] = "SELECT string_agg(pg_read_binary_file(file), E'\\n' ORDER BY position)"
							   " FROM (SELECT " RULE_FILE " AS file, min(ordinality) AS position"
							   " FROM pg_hba_file_rules() WITH ORDINALITY AS r GROUP BY 1) AS files";

	return decode_file(sql_value(&setup->member, text));
}

static struct node_spec describe_new_node(struct setup *setup, const char *database)
{
	const char *ca_key = sql_value(&setup->member, READ_CREDENTIAL, "ca.key");

	return (struct node_spec){.address = address_of_node(setup, ""),
							  .cluster_name = sql_setting(&setup->member, "paxoskv.cluster_name"),
							  .database = database,
							  .relay_roles = sql_setting(&setup->member, "paxoskv.relay_roles"),
							  .password = connection_setting(&setup->member, "password"),
							  .secret = read_members_file(setup, "paxoskv.secret_file"),
							  .ca_certificate = read_members_file(setup, "paxoskv.tls_ca_file"),
							  .ca_key = ca_key[0] != '\0' ? ca_key : NULL,
							  .hba_text = read_members_rules(setup)};
}

static void make_plan(struct setup *setup, const struct node_spec *node)
{
	setup->plan = (struct plan){0};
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
				 setup->member.nodes[0].host, address);
}

static enum exit_status admit(struct setup *setup, const char *id, const char *address, bool replaces)
{
	remark("waiting for node %s to have the cluster's data", id);
	setup_note_change();
	(void) sql_rows(&setup->member,
					replaces ? "SELECT @paxos_replace_node($1::int, $1::int, $2, NULL::text)"
							 : "SELECT @paxos_add_node($1::int, $2, NULL::text)",
					id, address);
	if (member_would_form_cluster(setup))
		make_member_rejoin(setup, address);
	release_id(setup, id);
	setup_print("This server is node %s, at \"%s\".", id, address);
	return verdict_await(&setup->local, VERDICT_SETTLED);
}

static enum exit_status join_new_server(struct setup *setup, const char *database)
{
	struct node_spec node = describe_new_node(setup, database);
	const char *address = address_text(node.address);
	const char *lost_id = find_lost_member(setup, address);
	bool replaces = lost_id[0] != '\0';

	check_majority(setup);
	node.id = replaces ? lost_id : choose_id(setup, address);
	node.members = check_members(setup, node.address);
	make_plan(setup, &node);
	network_check_own(setup, node.address);
	warn_about_settings(setup);
	warn_about_custom_settings(setup);
	warn_about_roles(setup);
	if (!plan_confirm(setup,
					  keep_format("create the extension\n%s node %s, at \"%s\"%s",
								  replaces ? "replace the cluster's lost" : "join the cluster as", node.id,
								  address,
								  member_would_form_cluster(setup)
									  ? "\nset paxoskv.join on the first node, for its next restart"
									  : ""),
					  true))
		return EXIT_DONE;
	while (!replaces && !reserve_id(setup, node.id, address))
	{
		node.id = choose_id(setup, address);
		remark("another server is joining too, so this one becomes node %s", node.id);
		make_plan(setup, &node);
	}
	plan_apply(setup);
	configuration_finish(setup, &node, setup->member.schema);
	network_check_sql_port(setup, node.address.host);
	await_contact(setup);
	return admit(setup, node.id, address, replaces);
}

static enum exit_status join(struct setup *setup)
{
	const char *database;
	const char *id;
	const char *address;

	join_file_read(setup, setup->arguments->words[0]);
	database = connection_setting(&setup->member, "dbname");
	connection_set(&setup->session->connection, "client_encoding", "UTF8");
	local_open(setup);
	connect_to_member(setup);
	check_versions(setup);
	if ((id = find_membership(setup, database))[0] == '\0')
		return join_new_server(setup, database);
	address = sql_value(&setup->member, "SELECT address FROM paxoskv.nodes WHERE node_id = $1::int", id);
	configuration_plan_clients(setup, database);
	if (!plan_confirm(
			setup,
			keep_format("check this server, which has already joined as node %s and keeps its address \"%s\"",
						id, address),
			false))
		return EXIT_DONE;
	plan_apply(setup);
	return admit(setup, id, address, false);
}

enum exit_status run_join(struct session *session, const struct arguments *arguments)
{
	return setup_run(session, arguments, join);
}
