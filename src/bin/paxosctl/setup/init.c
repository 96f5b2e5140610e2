/*
 * init.c - "paxosctl init" makes the local server a cluster of one, and writes the file with which others join it.
 *
 * On a member of a larger cluster, it only writes that file.
 */
#include <string.h>

#include "command.h"
#include "say.h"
#include "setup.h"

#define NAME_BYTES_MAX 63
#define START_MS 30000

/* A repeated command need not repeat the option. */
static bool is_physical(struct setup *setup)
{
	return setup->arguments->option[OPTION_PHYSICAL] != NULL ||
		   sql_is_true(&setup->local, "SELECT nullif($1, '')::boolean",
					   local_configured(setup, "paxoskv.physical"));
}

/* ---------------------------------------------------------------- the database */

/* The choice is permanent, so it is not left to a default if there is more than one candidate. */
static const char *choose_database(struct setup *setup)
{
	const char *named = connection_setting(&setup->session->connection, "dbname");
	const char *configured = local_configured(setup, "paxoskv.database");
	const char *others =
		sql_value(&setup->local, "SELECT string_agg(quote_ident(datname), ', ' ORDER BY datname) FROM "
								 "pg_database WHERE NOT datistemplate AND datname <> 'postgres'");

	if (setup->arguments->option[OPTION_DBNAME] == NULL && strcmp(named, "postgres") == 0)
	{
		if (configured[0] == '\0' && others[0] != '\0' && !is_physical(setup))
			setup_fail("the keys belong to one database, and this server has several: postgres, "
					   "%s\nHINT:  Choose one with --dbname.",
					   others);
		return configured[0] != '\0' ? configured : named;
	}
	if (named[0] == '\0' || strlen(named) > NAME_BYTES_MAX || named[0] == ' ' ||
		named[strlen(named) - 1] == ' ')
		setup_fail("invalid database name \"%s\"\nHINT:  Use 1 to %d bytes, with no space at either end.",
				   named, NAME_BYTES_MAX);
	return named;
}

static void plan_database(struct setup *setup, const char *database)
{
	const char *encoding = sql_value(
		&setup->local, "SELECT pg_encoding_to_char(encoding) FROM pg_database WHERE datname = $1", database);

	if (encoding[0] == '\0')
		plan_statement(
			setup, keep_format("CREATE DATABASE %s TEMPLATE template0 ENCODING 'UTF8'", quote_name(database)),
			keep_format("create the database %s", quote_name(database)));
	else if (strcmp(encoding, "UTF8") != 0)
		setup_fail("database \"%s\" has the encoding %s, but paxoskv needs UTF8\nHINT:  Name a new database "
				   "with --dbname, and restore any data into that.",
				   database, encoding);
	else if (setup->local.version[0] != '\0')
		return;
	else if (sql_is_true(&setup->local, "SELECT to_regnamespace('paxoskv') IS NOT NULL"))
		setup_fail("schema \"paxoskv\" already exists in database \"%s\"\nHINT:  Drop or rename it.",
				   database);
}

/* ---------------------------------------------------------------- the node */

static const char *configured_or(struct setup *setup, const char *name, const char *fallback)
{
	const char *value = local_configured(setup, name);

	return value[0] != '\0' ? value : fallback;
}

/* Such an application works until the first failover. */
static void warn_about_superusers(struct setup *setup)
{
	const char *roles =
		sql_value(&setup->local, "SELECT string_agg(DISTINCT quote_ident(rolname), ', ') FROM "
								 "pg_stat_activity JOIN pg_roles AS r ON r.oid = usesysid"
								 " WHERE rolsuper AND backend_type = 'client backend' AND client_addr IS NOT "
								 "NULL AND pid <> pg_backend_pid()");

	if (roles[0] != '\0' && local_configured(setup, "paxoskv.relay_roles")[0] == '\0')
		complain("WARNING:  these superusers have sessions here, which will not follow the primary to "
				 "another node: %s\n"
				 "HINT:  If they are an application's, give it an ordinary role, or list all its roles in "
				 "paxoskv.relay_roles.",
				 roles);
}

/* A node always starts as a standby, and PostgreSQL empties unlogged tables in any recovery. */
static void warn_about_unlogged_tables(struct setup *setup)
{
	static const char find_tables[] =
		"SELECT string_agg(oid::regclass::text, ', ' ORDER BY oid) FROM pg_class"
		" WHERE relpersistence = 'u' AND relkind IN ('r', 'S') AND pg_relation_size(oid) > 0";
	const char *current = sql_value(&setup->local, "SELECT current_database()");
	const PGresult *databases =
		sql_rows(&setup->local,
				 "SELECT datname, datallowconn AND datconnlimit <> -2 AND pg_encoding_to_char(encoding) <> "
				 "'MULE_INTERNAL' FROM pg_database WHERE datname <> 'template0' ORDER BY 1");

	for (int i = 0; i < PQntuples(databases); i++)
	{
		const char *name = PQgetvalue(databases, i, 0);
		const char *tables = "any that it has, which paxosctl cannot list";

		if (PQgetvalue(databases, i, 1)[0] == 't')
		{
			local_use_database(setup, name);
			tables = sql_value(&setup->local, find_tables);
		}
		if (tables[0] != '\0')
			complain("WARNING:  the restart will empty the unlogged tables and sequences of database %s: %s\n"
					 "HINT:  So does every change of the primary. To keep their contents, first use ALTER "
					 "TABLE ... SET LOGGED.",
					 quote_name(name), tables);
	}
	local_use_database(setup, current);
}

static void warn_about_synchronous_standbys(struct setup *setup)
{
	if (sql_is_true(&setup->local, "SELECT setting <> '' AND source <> 'override' FROM pg_settings"
								   " WHERE name = 'synchronous_standby_names'"))
		complain(
			"WARNING:  commits will no longer wait for this server's synchronous standbys\n"
			"HINT:  Until a second node has joined, new commits are only on this server's disk. Join the "
			"standbys one at a time.");
}

static void check_mode(struct setup *setup, bool has_extension)
{
	if (has_extension && is_physical(setup) && !local_runs_physical_mode(setup))
		setup_fail("this server belongs to a cluster that is not in physical mode\n"
				   "HINT:  First make it a plain server, with \"paxosctl leave --keep\".");
	if (is_physical(setup) && local_is_at_recovery_target(setup))
		local_plan_end_of_recovery(setup);
	else if (!local_runs_physical_mode(setup))
		local_refuse_standby(setup);
}

static struct node_spec describe_first_node(struct setup *setup, const char *database, const char *password)
{
	const char *peers = local_configured(setup, "paxoskv.peers");
	const char *name = setup->arguments->option[OPTION_NAME];
	struct node_spec node = {
		.id = configured_or(setup, "paxoskv.node_id", "1"),
		.cluster_name = name != NULL ? name : configured_or(setup, "paxoskv.cluster_name", "paxoskv"),
		.database = database,
		.is_physical = is_physical(setup),
		.relay_roles = local_configured(setup, "paxoskv.relay_roles"),
		.password = password != NULL ? password : random_hex(24),
		.ca_certificate = local_read_credential(setup, "ca.crt"),
		.ca_key = local_read_credential(setup, "ca.key")};

	node.forgets_cluster = node.is_physical && !local_runs_physical_mode(setup) &&
						   (setup->local.version[0] != '\0' || local_is_preloaded(setup) ||
							local_has_file(setup, RESTORED_FILE));
	/* A node that has been closed or restored may lack the CA's key, without which no server could join. */
	if (node.forgets_cluster && node.ca_key == NULL)
		node.ca_certificate = NULL;
	if (node.forgets_cluster)
		network_check_former_members(setup);
	else if (strchr(peers, ',') != NULL || local_configured(setup, "paxoskv.join")[0] != '\0')
		setup_fail("this server is already configured for a cluster, in paxoskv.peers or paxoskv.join\n"
				   "HINT:  To join that cluster, run \"paxosctl join\". If it is gone for good, remove those "
				   "settings to start a new one.");
	if (node.cluster_name[0] == '\0' || strlen(node.cluster_name) > NAME_BYTES_MAX)
		setup_fail("the cluster's name must have 1 to %d bytes", NAME_BYTES_MAX);
	(void) next_item(&peers, '=');
	node.address = address_of_node(setup, strchr(peers, ',') == NULL ? peers : "");
	/* With a new secret, the nodes of an earlier cluster cannot reach this one. */
	if (node.forgets_cluster || local_configured(setup, "paxoskv.secret_file")[0] == '\0')
		node.secret = keep_format("%s\n", random_hex(32));
	return node;
}

/* On Debian, the credentials outlive the data directory.  An interrupted run would have created the role before them. */
static void warn_about_old_credentials(struct setup *setup)
{
	if (sql_is_true(&setup->local, "SELECT to_regrole('" DBA_ROLE "') IS NULL"))
		complain("WARNING:  reusing the credentials of an earlier cluster, so its join files remain valid\n"
				 "HINT:  To get new ones, first delete \"%s\" and the settings marked \"added by paxosctl\".",
				 local_credential(setup, ""));
}

/* A cluster of one forms at its first write, even one that changes nothing. */
static void form_cluster(struct setup *setup)
{
	static const char write[] = "SELECT @paxos_delete('none'::text, " RESERVATIONS ", NULL::text)";
	int64_t until = now_ms() + START_MS;

	while (sql_try(&setup->local, write) == NULL && now_ms() < until)
		setup_pause();
	(void) sql_rows(&setup->local, write);
}

/* ---------------------------------------------------------------- the command */

static void write_join_file(struct setup *setup, const char *host, const char *database, const char *password)
{
	struct address address = address_for_sql(setup, host);
	const char *addresses = address_text(address);

	join_file_check_login(setup, address, database, password);
	if (sql_is_true(&setup->local, "SELECT count(*) > 1 FROM paxoskv.nodes"))
		addresses = list_sql_addresses(&setup->local);
	join_file_write(setup->arguments->words[0], addresses, database, password);
	setup_print("The join file \"%s\" is ready. Keep it secret.", setup->arguments->words[0]);
}

static enum exit_status init_member(struct setup *setup, const char *database, const char *password)
{
	struct address address =
		address_parse(sql_value(&setup->local, "SELECT address FROM paxoskv.nodes WHERE self"));

	if (password == NULL)
		setup_fail("this server is a member of a cluster that paxosctl has not set up\nHINT:  To add nodes "
				   "to it, see \"Manual configuration\" in the manual.");
	setup_print("This server is already a member at \"%s\", and keeps its settings.", address_text(address));
	settings_plan_private_files(setup);
	rules_plan_clients(setup, &(struct node_spec){.database = database, .is_physical = is_physical(setup)});
	if (!plan_confirm(setup, "write the join file", false))
		return EXIT_DONE;
	plan_apply(setup);
	write_join_file(setup, address.host, database, password);
	return verdict_await(&setup->local, VERDICT_AT_ONCE);
}

static const char *describe_steps(struct setup *setup, const struct node_spec *node, bool has_extension)
{
	const char *names = settings_find_automatic(setup, node->is_physical);
	bool shares = names[0] != '\0' &&
				  !(has_extension &&
					PQntuples(sql_try(&setup->local,
									  "SELECT FROM paxoskv.shared_configuration WHERE version > 0")) > 0);

	return keep_format(
		"%s%swrite the join file", setup->local.version[0] == '\0' ? "create the extension\n" : "",
		shares ? keep_format("move these values from ALTER SYSTEM to the shared configuration: %s\n", names)
			   : "");
}

static enum exit_status init(struct setup *setup)
{
	const char *database;
	const char *password;
	struct node_spec node;
	bool has_extension;

	join_file_check_path(setup->arguments->words[0]);
	local_open(setup);
	database = choose_database(setup);
	password = local_read_credential(setup, "password");
	password = next_item(&password, '\n');
	has_extension = local_enter_database(setup, database);
	check_mode(setup, has_extension);
	if (has_extension && sql_is_true(&setup->local, "SELECT role = 'removed' FROM @paxos_status()"))
		setup_fail("this server has been removed from its cluster\n"
				   "HINT:  To get a join file, run this command on a member. To start a new cluster here, "
				   "first see \"Leaving\" in the manual.");
	if (has_extension && sql_is_true(&setup->local,
									 "SELECT bool_or(self) AND (count(*) > 1 OR $1 <> '') FROM "
									 "paxoskv.nodes, @paxos_status() WHERE cluster_id IS NOT NULL",
									 local_configured(setup, "paxoskv.join")))
		return init_member(setup, database, password);
	node = describe_first_node(setup, database, password);
	if (password != NULL)
		warn_about_old_credentials(setup);
	if (node.is_physical)
	{
		warn_about_superusers(setup);
		warn_about_synchronous_standbys(setup);
		if (!local_is_standby(setup))
			warn_about_unlogged_tables(setup);
	}
	network_check_own(setup, node.address);
	plan_database(setup, database);
	if (setup->arguments->option[OPTION_FORCE] != NULL)
		settings_plan_no_archiving(setup);
	configuration_plan(setup, &node);
	if (!plan_confirm(setup, describe_steps(setup, &node, has_extension), !has_extension))
		return EXIT_DONE;
	plan_apply(setup);
	configuration_finish(setup, &node, "public");
	form_cluster(setup);
	settings_share_automatic(setup, node.is_physical);
	network_check_sql_port(setup, node.address.host);
	write_join_file(setup, node.address.host, database, node.password);
	return verdict_await(&setup->local, VERDICT_SETTLED);
}

enum exit_status run_init(struct session *session, const struct arguments *arguments)
{
	return setup_run(session, arguments, init);
}
