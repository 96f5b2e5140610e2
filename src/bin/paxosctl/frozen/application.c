/*
 * application.c - "paxosctl replicate --role" replicates a database's schemas for an application, and prints its connection string.
 */
#include <string.h>

#include "command.h"
#include "say.h"
#include "schemas.h"
#include "setup/setup.h"

#define ADDRESSES_MS 30000
/* Whether schema "n" has tables besides those of extensions. */
#define HAS_TABLES                                                                                           \
	"EXISTS (SELECT FROM pg_class AS c WHERE relnamespace = n.oid AND relkind IN ('r', 'p')"                 \
	" AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (c.tableoid, c.oid, 'e')))"
#define FIRST_WITH_TABLES                                                                                    \
	"SELECT nspname FROM pg_namespace AS n WHERE nspname = ANY ($1::name[]) AND " HAS_TABLES " LIMIT 1"

struct application
{
	struct connection *primary;
	const char *role;     /* NULL if there is only --dry-run */
	const char *password; /* NULL if the role exists */
	const char *schemas;  /* these three are SQL arrays */
	const char *new_schemas;
	const char *empty_schemas;
	bool gets_database;
};

static const char *list_names(const struct application *application, const char *array)
{
	return sql_value(application->primary,
					 "SELECT string_agg(quote_ident(name), ', ') FROM unnest($1::name[]) AS name", array);
}

/* ---------------------------------------------------------------- checking */

/* Once any schema is replicated, the others are local on purpose. */
static void choose_schemas(struct application *application, const struct arguments *arguments)
{
	static const char all[] = "SELECT coalesce((SELECT array_agg(name ORDER BY name) FROM paxoskv.schemas),"
							  " ARRAY(SELECT nspname FROM pg_namespace WHERE nspname !~ "
							  "'^(pg_|(information_schema|paxoskv|replicated)$)' ORDER BY 1))";
	static const char new[] =
		"SELECT ARRAY(SELECT unnest($1::name[]) EXCEPT SELECT name FROM paxoskv.schemas ORDER BY 1)";
	static const char empty[] =
		"SELECT ARRAY(SELECT nspname FROM pg_namespace AS n WHERE nspname = ANY ($1::name[]) AND "
		"NOT " HAS_TABLES " AND (nspname = 'public' OR $2::boolean) ORDER BY 1)";

	application->schemas = arguments->count > 0 ? keep_text(array_of(arguments->words, arguments->count))
												: sql_value(application->primary, all);
	application->new_schemas = sql_value(application->primary, new, application->schemas);
	application->empty_schemas =
		sql_value(application->primary, empty, application->schemas, arguments->count > 0 ? "true" : "false");
}

static void list_obstacles(const struct application *application)
{
	static const char unlogged[] = "SELECT string_agg(c.oid::regclass::text, ', ' ORDER BY c.oid) FROM "
								   "pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace WHERE "
								   "nspname = ANY ($1::name[]) AND relkind = 'r' AND relpersistence = 'u'";
	const PGresult *rows = sql_rows(application->primary,
									"SELECT DISTINCT concat_ws(E'\\n', message, 'DETAIL:  ' || detail, "
									"'HINT:  ' || hint) FROM paxoskv.read_obstacles($1::name[]) ORDER BY 1",
									application->new_schemas);
	const char *tables = sql_value(application->primary, unlogged, application->new_schemas);
	const char *subscriptions = sql_value(
		application->primary, "SELECT string_agg(quote_ident(subname), ', ') FROM pg_subscription"
							  " JOIN pg_database AS d ON d.oid = subdbid WHERE datname = current_database()");
	const char *triggers = sql_value(application->primary,
									 "SELECT string_agg(quote_ident(evtname), ', ')"
									 " FROM pg_event_trigger WHERE evtevent = 'login' AND evtenabled <> 'D'");

	if (triggers[0] != '\0')
		complain(
			"WARNING:  these login triggers will fail on a secondary if they write: %s\n"
			"HINT:  Have them catch read_only_sql_transaction, because pg_is_in_recovery() is false there.",
			triggers);
	if (subscriptions[0] != '\0')
		complain("WARNING:  these subscriptions can write to replicated tables only while this node is the "
				 "primary: %s",
				 subscriptions);
	if (tables[0] != '\0')
		complain("WARNING:  every change of primary will empty these unlogged tables: %s", tables);
	for (int i = 0; i < PQntuples(rows); i++)
		complain("%s", PQgetvalue(rows, i, 0));
	if (PQntuples(rows) > 0)
		setup_fail("found %d obstacle%s to replication\nHINT:  \"paxosctl init --physical\" replicates a "
				   "whole server without these restrictions.",
				   PQntuples(rows), PQntuples(rows) > 1 ? "s" : "");
}

static void check_role(struct application *application)
{
	const char *role = application->role;
	const PGresult *row = sql_rows(
		application->primary,
		"SELECT oid = 10, rolcanlogin AND rolpassword LIKE 'SCRAM%' FROM pg_authid WHERE rolname = $1", role);

	if (sql_is_true(application->primary,
					"SELECT $1 ~ '^(pg_|paxoskv_|(public|none|)$)' OR $1::name::text <> $1", role))
		setup_fail("role name \"%s\" is reserved, empty or too long", role);
	if (first_value(row)[0] == 't')
		setup_fail("role \"%s\" is the bootstrap superuser, which is not replicated\nHINT:  Give the "
				   "application a role of its own.",
				   role);
	if (PQntuples(row) == 0)
		application->password = random_hex(16);
	else if (PQgetvalue(row, 0, 1)[0] != 't')
		complain("WARNING:  role \"%s\" cannot log in with a SCRAM password\nHINT:  Give it one with "
				 "\\password in psql, or admit it in pg_hba.conf on every node, above the lines "
				 "for " APPLICATION_ROLE ".",
				 role);
	if (!sql_is_true(application->primary,
					 "SELECT regexp_split_to_array(current_setting('paxoskv.relay_roles'), '[\\s,\"]+') && "
					 "ARRAY[$1, '+" APPLICATION_ROLE "']",
					 role))
		setup_fail("the nodes would not relay the sessions of role \"%s\"\nHINT:  Add +" APPLICATION_ROLE
				   " to paxoskv.relay_roles on every node, and reload.",
				   role);
}

/* Only a database that "init" has created changes hands, and only while it has no tables or keys, and still belongs to a superuser. */
static bool is_database_unclaimed(const struct application *application)
{
	return sql_is_true(application->primary,
					   "SELECT rolsuper AND shobj_description(d.oid, 'pg_database') = " NEW_DATABASE_COMMENT
					   " AND NOT EXISTS (SELECT FROM pg_namespace AS n WHERE nspname !~ "
					   "'^(pg_|(information_schema|paxoskv)$)' AND " HAS_TABLES ")"
					   " AND NOT EXISTS (SELECT FROM paxoskv.kv WHERE partition !~ '^paxos(kv:|ctl_)')"
					   " FROM pg_database AS d JOIN pg_roles AS r ON r.oid = datdba"
					   " WHERE datname = current_database()");
}

/* Such a role works until the primary moves, and no health check can tell whether it is still in use. */
static void warn_about_other_roles(const struct application *application)
{
	static const char text[] = "SELECT string_agg(quote_ident(rolname), ', ' ORDER BY rolname) FROM pg_roles"
							   " WHERE rolcanlogin AND NOT rolsuper"
							   " AND pg_has_role(oid, to_regrole(quote_ident($1)), 'MEMBER') IS NOT TRUE"
							   " AND has_database_privilege(oid, current_database(), 'CONNECT')"
							   " AND NOT pg_has_role(oid, to_regrole('" APPLICATION_ROLE "'), 'MEMBER')";
	const char *roles = sql_value(application->primary, text, application->role);

	if (roles[0] != '\0')
		complain("WARNING:  these roles will not follow the primary to another node: %s\n"
				 "HINT:  Run this command for each one that writes to this database, too.",
				 roles);
}

/* ---------------------------------------------------------------- checking the other nodes */

/* Nodes publish their SQL addresses only once there is a primary.  Until then we try our own port, and check who answers. */
static bool connect_to_node(struct setup *setup, const char *id)
{
	static const char find_address[] =
		"SELECT coalesce(split_part(value, E'\\n', 1),"
		" regexp_replace(address, '\\d+$', current_setting('port'))) FROM paxoskv.nodes"
		" LEFT JOIN paxoskv.kv ON partition = 'paxoskv:cluster' AND key = 'primary/node/' || node_id"
		" WHERE node_id = $1::int AND connected";
	const char *address = sql_value(&setup->local, find_address, id);
	const char *file = sql_value(&setup->local, READ_CREDENTIAL, "password");

	if (address[0] == '\0' || file[0] == '\0')
		return false;
	connection_free(&setup->member);
	prepare_admin_login(&setup->member, address_parse(address), PQdb(setup->local.server),
						next_item(&file, '\n'));
	return strcmp(first_value(sql_try(&setup->member, "SHOW paxoskv.node_id")), id) == 0;
}

/* Any object of its own would stop its replay, as in objects_in_schema().  Multi-writer tables are on every node already. */
static void check_node_schemas(struct connection *node, const char *id, const struct application *application)
{
	static const char first_object[] =
		"SELECT nspname, " HAS_TABLES ", pg_describe_object(classid, objid, 0)"
		" FROM pg_namespace AS n JOIN pg_depend AS d ON (refclassid, refobjid) = (n.tableoid, n.oid)"
		" JOIN pg_extension AS x ON extname = 'paxoskv' AND (classid, objid) <> (x.tableoid, x.oid)"
		" WHERE nspname = ANY ($1::name[]) AND nspname <> 'replicated' AND deptype = 'n'"
		" AND NOT EXISTS (SELECT FROM pg_depend"
		" WHERE (classid, objid, refobjid, deptype) = (d.classid, d.objid, x.oid, 'e'))"
		" ORDER BY 2 DESC, objid LIMIT 1";
	const PGresult *row = sql_rows(node, first_object, application->new_schemas);

	if (PQntuples(row) == 0)
		return;
	if (PQgetvalue(row, 0, 1)[0] == 't')
		setup_fail("schema \"%s\" has tables on node %s\n"
				   "HINT:  To replicate those, run this command on that node, after transferring the primary "
				   "to it if there is one. Otherwise move them to another schema.",
				   first_value(row), id);
	setup_fail("schema \"%s\" has objects on node %s, such as %s\n"
			   "HINT:  Drop them there, or move them to another schema. That node will get a copy of this "
			   "node's objects.",
			   first_value(row), id, PQgetvalue(row, 0, 2));
}

static void check_node(struct connection *node, const char *id, const struct application *application)
{
	static const char extensions[] =
		"SELECT extname, extversion FROM pg_extension JOIN pg_namespace AS n ON n.oid = extnamespace"
		" WHERE nspname = ANY ($1::name[])";

	check_node_schemas(node, id, application);
	require_extensions(node, keep_format("node %s", id),
					   sql_rows(application->primary, extensions, application->new_schemas));
	/* Its own role would lose its password, which an application may still be using. */
	if (application->password != NULL &&
		sql_is_true(node, "SELECT true FROM pg_roles WHERE rolname = $1", application->role))
		setup_fail("role \"%s\" exists on node %s, and is not replicated\n"
				   "HINT:  To keep its password and memberships, run this command on that node, after "
				   "transferring the primary to it if there is one.",
				   application->role, id);
}

/* Servers join empty and get higher IDs, so an existing application is most likely on the first node. */
static void judge_unchecked_node(const char *id, bool is_first, const struct application *application)
{
	if (is_first && !sql_is_true(application->primary,
								 "SELECT EXISTS (TABLE paxoskv.schemas) OR EXISTS (" FIRST_WITH_TABLES ")",
								 application->schemas))
		setup_fail("this node has no tables to replicate, but the cluster's first node may have some\n"
				   "HINT:  Run this command on node %s. If you are sure that no node has tables, "
				   "you can instead run \"paxosctl replicate SCHEMA\" here first.",
				   id);
	complain("WARNING:  could not check node %s for objects of its own in these schemas, or a role of the "
			 "same name",
			 id);
}

static void check_other_nodes(struct setup *setup, const struct application *application)
{
	const PGresult *nodes = sql_rows(&setup->local, "SELECT node_id, self FROM paxoskv.nodes ORDER BY 1");

	for (int i = 0; i < PQntuples(nodes); i++)
	{
		const char *id = PQgetvalue(nodes, i, 0);

		if (PQgetvalue(nodes, i, 1)[0] == 't')
			continue;
		if (connect_to_node(setup, id))
			check_node(&setup->member, id, application);
		else
			judge_unchecked_node(id, i == 0, application);
	}
}

/* ---------------------------------------------------------------- the role */

/* A privilege on the database makes the group replicated, and with it all its members. */
static void set_up_role(const struct application *application)
{
	struct connection *primary = application->primary;
	const char *role = quote_name(application->role);
	const char *database = quote_name(PQdb(primary->server));
	const char *empty = list_names(application, application->empty_schemas);

	sql_execute(primary, "BEGIN");
	sql_execute(primary, "SET LOCAL paxoskv.new_objects = replicated");
	sql_execute(primary, "SET LOCAL " WITHOUT_EVENT_TRIGGERS);
	if (sql_is_true(primary, "SELECT to_regrole('" APPLICATION_ROLE "') IS NULL"))
		sql_execute(primary, "CREATE ROLE " APPLICATION_ROLE);
	sql_execute(primary, keep_format("GRANT CONNECT ON DATABASE %s TO " APPLICATION_ROLE, database));
	if (application->password != NULL)
		sql_execute(primary, keep_format("CREATE ROLE %s LOGIN PASSWORD %s", role,
										 sql_password(primary, application->password)));
	sql_execute(primary, keep_format("GRANT " APPLICATION_ROLE " TO %s", role));
	sql_execute(primary, keep_format("GRANT EXECUTE ON FUNCTION %s.paxos_sync(text) TO " APPLICATION_ROLE,
									 primary->schema));
	if (application->gets_database)
		sql_execute(primary, keep_format("ALTER DATABASE %s OWNER TO %s", database, role));
	if (empty[0] != '\0')
		sql_execute(primary, keep_format("GRANT ALL ON SCHEMA %s TO %s", empty, role));
	setup_note_change();
	sql_execute(primary, "COMMIT");
}

/* Each node publishes its address for SQL connections shortly after the first schema has been replicated. */
static const char *list_hosts(struct connection *primary)
{
	static const char text[] = "SELECT string_agg(split_part(value, E'\\n', 1), ',' ORDER BY node_id), "
							   "string_agg(node_id::text, ', ') FILTER (WHERE value IS NULL)"
							   " FROM paxoskv.nodes LEFT JOIN paxoskv.kv ON partition = 'paxoskv:cluster' "
							   "AND key = 'primary/node/' || node_id";
	int64_t until = now_ms() + ADDRESSES_MS;
	const PGresult *row;

	while (!PQgetisnull(row = sql_rows(primary, text), 0, 1) && now_ms() < until)
		setup_pause();
	if (!PQgetisnull(row, 0, 1))
		complain("WARNING:  the connection string lacks node %s, whose address is not known yet",
				 PQgetvalue(row, 0, 1));
	return first_value(row);
}

/* No statement may fail between the commit and this output, or a new password would be lost. */
static void publish_role(const struct application *application)
{
	const char *hosts = list_hosts(application->primary);
	bool has_ssl = strcmp(sql_setting(application->primary, "ssl"), "on") == 0;

	set_up_role(application);
	print_connection_settings(hosts, PQdb(application->primary->server), application->role,
							  application->password, has_ssl);
}

/* ---------------------------------------------------------------- the command */

static const char *describe_steps(const struct application *application)
{
	const char *new = list_names(application, application->new_schemas);
	const char *empty = list_names(application, application->empty_schemas);
	const char *steps = new[0] != '\0'
							? keep_format("replicate these schemas, with this node as the primary: %s\n", new)
							: "";

	if (application->role == NULL)
		return new[0] != '\0' ? steps : "change nothing";
	if (application->password != NULL)
		steps = keep_format("%screate the role %s, with a random password\n", steps,
							quote_name(application->role));
	if (application->gets_database)
		steps = keep_format("%smake %s the owner of the database\n", steps, quote_name(application->role));
	if (empty[0] != '\0')
		steps =
			keep_format("%sallow %s to create objects in %s\n", steps, quote_name(application->role), empty);
	return keep_format("%sadd %s to " APPLICATION_ROLE ", whose members can connect through any node", steps,
					   quote_name(application->role));
}

static enum exit_status replicate_for_role(struct setup *setup)
{
	const struct arguments *arguments = setup->arguments;
	struct application application = {.primary = &setup->local, .role = arguments->option[OPTION_ROLE]};
	bool has_new_schemas;

	setup->local = connection_duplicate(&setup->session->connection, SESSION_OPTIONS);
	if (!sql_is_true(&setup->local, "SELECT current_setting('is_superuser')::boolean"))
		setup_fail("must be superuser to replicate schemas");
	choose_schemas(&application, arguments);
	has_new_schemas = strcmp(application.new_schemas, "{}") != 0;
	schemas_warn(setup->session, arguments, application.schemas);
	if (has_new_schemas)
		list_obstacles(&application);
	if (application.role != NULL)
	{
		check_role(&application);
		warn_about_other_roles(&application);
		application.gets_database = is_database_unclaimed(&application);
	}
	if (has_new_schemas || application.password != NULL)
		check_other_nodes(setup, &application);
	if (!plan_confirm(setup, describe_steps(&application), true) || application.role == NULL)
		return EXIT_DONE;
	if (has_new_schemas)
	{
		enum exit_status status = schemas_replicate(setup->session, arguments, application.new_schemas);

		if (status != EXIT_DONE)
			return status;
		setup_note_change();
	}
	publish_role(&application);
	return verdict_await(&setup->local, VERDICT_COMPARED);
}

enum exit_status run_replicate(struct session *session, const struct arguments *arguments)
{
	enum exit_status status;

	if (arguments->option[OPTION_ROLE] == NULL && arguments->option[OPTION_DRY_RUN] == NULL)
		return schemas_replicate_named(session, arguments);
	if (session->at_prompt && arguments->option[OPTION_DRY_RUN] == NULL &&
		arguments->option[OPTION_YES] == NULL)
	{
		complain("at the prompt or in a script, --role needs --yes or --dry-run");
		return EXIT_NOT_DONE;
	}
	if (!session->at_prompt)
	{
		session->connection = connection_duplicate(&session->connection, SESSION_OPTIONS);
		session->connection.lifts_transaction_timeout = true;
	}
	connection_avoid_relay(&session->connection, true);
	status = schemas_pin_primary(session, arguments) ? setup_run(session, arguments, replicate_for_role)
													 : EXIT_NOT_DONE;
	connection_pin(&session->connection, -1);
	return status;
}
