/*
 * configuration.c - plans the roles, settings and lines of pg_hba.conf that make a server a node, keeping what the user has configured.
 */
#include <stdlib.h>
#include <string.h>

#include "say.h"
#include "setup.h"
#include "terminal.h"

/* PostgreSQL's default, and what paxoskv needs in addition (docs/operating/sizing.md). */
#define DEFAULT_WORKER_SLOTS 8
#define WORKER_SLOTS 14
#define WORKER_SLOTS_MIN (DEFAULT_WORKER_SLOTS + WORKER_SLOTS)
/* This role grants nothing, because the nodes go on to authenticate each other with their own credentials. */
#define RELAY_RULE "hostssl all " RELAY_ROLE " all scram-sha-256"
/* A condition on pg_hba_file_rules. */
#define IS_REMOTE_RULE "(address !~ '^(127[.][0-9.]*|::1|localhost|samehost)$' OR netmask !~ '^(255|ffff)')"

/* ---------------------------------------------------------------- settings */

/* The last line for a setting wins, and postgresql.auto.conf is read after all other files. */
static void plan_setting(struct setup *setup, const char *name, const char *value)
{
	static const char automatic[] = "SELECT sourcefile FROM pg_file_settings WHERE lower(name) = $1 AND "
									"sourcefile LIKE '%/postgresql.auto.conf'";
	const char *file;

	if (strcmp(local_configured(setup, name), value) == 0)
		return;
	if (has_controls(value))
		setup_fail("the value of %s must not contain control characters", name);
	if (sql_is_true(&setup->local, "SELECT source = 'command line' FROM pg_settings WHERE name = $1", name))
		setup_fail("%s is set on the server's command line\nHINT:  Remove it there, or change it to \"%s\".",
				   name, value);
	file = sql_value(&setup->local, automatic, name);
	plan_line(setup, file[0] != '\0' ? file : setup->config_file,
			  keep_format("%s = '%s'", name, keep_text(escape_quotes(value, '\''))), strlen);
}

/* With an absolute path, the server would keep using its old data directory after pg_upgrade, until that is deleted. */
static void plan_path_setting(struct setup *setup, const char *name, const char *path)
{
	const char *prefix = local_path(setup, "");

	plan_setting(setup, name, strncmp(path, prefix, strlen(prefix)) == 0 ? path + strlen(prefix) : path);
}

static void plan_restart_setting(struct setup *setup, const char *name, const char *value)
{
	plan_setting(setup, name, value);
	if (setup->plan.restart_command == NULL && strcmp(sql_setting(&setup->local, name), value) != 0)
		setup->plan.restart_command = local_find_restart_command(setup);
}

static const char *with_item(const char *list, const char *wanted)
{
	const char *rest = list;

	for (const char *item; (item = next_item(&rest, ',')) != NULL;)
		if (strcmp(basename(item), wanted) == 0 || strcmp(item, quote_name(wanted)) == 0)
			return list;
	return list[strspn(list, " \"")] == '\0' ? wanted : keep_format("%s, %s", list, wanted);
}

static void check_no_remote_trust(struct setup *setup)
{
	const char *line = sql_value(
		&setup->local,
		"SELECT " RULE_PLACE " FROM pg_hba_file_rules AS r WHERE auth_method = 'trust' AND " IS_REMOTE_RULE);

	if (line[0] != '\0')
		setup_fail("%s would let other machines log in without a password\n"
				   "DETAIL:  The server has to listen on the network, which it does not do yet.\n"
				   "HINT:  Change that line. If it is intended, set listen_addresses to '*' yourself.",
				   line);
}

/* Addresses that the user has chosen are kept. */
static const char *choose_listen_addresses(struct setup *setup, const char *host)
{
	const char *configured = local_configured(setup, "listen_addresses");
	const char *rest = configured;

	for (const char *item; (item = next_item(&rest, ',')) != NULL;)
		if (!host_is_loopback(item))
			return configured;
	if (host_is_loopback(host))
		return with_item(configured, host);
	check_no_remote_trust(setup);
	return "*";
}

/*
 * A hot standby pauses its recovery if its primary has more worker slots than it has itself.  We cannot see its setting, so the user
 * has to raise both.
 */
static int choose_worker_slots(struct setup *setup, bool adds_library)
{
	static const char has_standby[] =
		"SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical')"
		" OR EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walsender' AND datid IS NULL)";
	int configured = atoi(local_configured(setup, "max_worker_processes"));
	int wanted = configured + (adds_library ? WORKER_SLOTS : 0);
	bool streams;

	if (wanted < WORKER_SLOTS_MIN)
		wanted = WORKER_SLOTS_MIN;
	if (wanted == configured)
		return wanted;
	streams = sql_is_true(&setup->local, has_standby);
	if (!streams && strcmp(sql_setting(&setup->local, "archive_mode"), "off") == 0)
		return wanted;
	if (configured >= WORKER_SLOTS_MIN)
	{
		remark(
			"keeping max_worker_processes at %d for any standbys; paxoskv will use up to %d of those slots",
			configured, WORKER_SLOTS);
		return configured;
	}
	if (streams)
		setup_fail(
			"paxoskv needs more worker slots, but adding them would stop this server's physical standbys\n"
			"HINT:  Set max_worker_processes to %d on each standby, and restart it. Then set it here too, "
			"and run this command again.",
			wanted);
	complain("WARNING:  any standby that restores this server's WAL archive would stop\n"
			 "HINT:  First set max_worker_processes to %d there, and restart it.",
			 wanted);
	return wanted;
}

static void plan_server_settings(struct setup *setup, const struct node_spec *node)
{
	const char *libraries = local_configured(setup, "shared_preload_libraries");
	int slots = choose_worker_slots(setup, with_item(libraries, "paxoskv") != libraries);

	plan_restart_setting(setup, "max_worker_processes", keep_format("%d", slots));
	plan_restart_setting(setup, "shared_preload_libraries", with_item(libraries, "paxoskv"));
	plan_restart_setting(setup, "listen_addresses", choose_listen_addresses(setup, node->address.host));
}

static void plan_node_settings(struct setup *setup, const struct node_spec *node)
{
	struct address listen = {host_is_loopback(node->address.host) ? node->address.host : "*",
							 node->address.port};

	plan_restart_setting(setup, "paxoskv.cluster_name", node->cluster_name);
	plan_restart_setting(setup, "paxoskv.database", node->database);
	plan_restart_setting(setup, "paxoskv.node_id", node->id);
	/* Either setting may have outlived an earlier data directory. */
	plan_restart_setting(setup, "paxoskv.peers",
						 node->members != NULL ? ""
											   : keep_format("%s=%s", node->id, address_text(node->address)));
	plan_restart_setting(setup, "paxoskv.join", node->members != NULL ? node->members : "");
	plan_restart_setting(setup, "paxoskv.listen", address_text(listen));
	plan_setting(setup, "paxoskv.relay_roles",
				 node->members != NULL ? node->relay_roles
									   : with_item(node->relay_roles, "+" APPLICATION_ROLE));
	if (node->secret != NULL)
		plan_path_setting(setup, "paxoskv.secret_file", local_credential(setup, "secret"));
}

/* Clients may be verifying the server's present certificate, unless that is Debian's placeholder. */
static void plan_tls_settings(struct setup *setup, struct tls_files files)
{
	const char *present = local_configured(setup, "ssl_cert_file");
	bool has_ssl = sql_is_true(&setup->local, "SELECT $1::boolean", local_configured(setup, "ssl"));

	plan_setting(setup, "paxoskv.tls", "require");
	plan_path_setting(setup, "paxoskv.tls_cert_file", files.certificate);
	plan_path_setting(setup, "paxoskv.tls_key_file", files.key);
	plan_path_setting(setup, "paxoskv.tls_ca_file", files.ca);
	if (has_ssl && strstr(present, "snakeoil") == NULL && strstr(present, CREDENTIALS_DIRECTORY) == NULL)
		return;
	plan_path_setting(setup, "ssl_cert_file", files.certificate);
	plan_path_setting(setup, "ssl_key_file", files.key);
	plan_setting(setup, "ssl", "on");
}

/* ---------------------------------------------------------------- pg_hba.conf */

/* Returns the next line with its continuations and without its comment, or NULL at the end. */
static const char *next_rule(const char **text)
{
	const char *line = next_item(text, '\n');
	bool is_quoted = false;

	while (line != NULL && line[0] != '\0' && line[strlen(line) - 1] == '\\' && **text != '\0')
		line = keep_format("%.*s %s", (int) strlen(line) - 1, line, next_item(text, '\n'));
	for (const char *at = line; at != NULL && *at != '\0'; at++)
	{
		is_quoted ^= *at == '"';
		if (*at == '#' && !is_quoted)
			return next_item(&(const char *){keep_format("%.*s ", (int) (at - line), line)}, '\n');
	}
	return line;
}

/*
 * Whether the application's lines can go ahead of this rule at the end of the file.  Rules for local and replication connections never
 * match the same clients.  A final rule that rejects everyone only states PostgreSQL's default, and would hide any line after it.
 */
static bool may_follow_ours(const char *rule)
{
	int length = 0;

	(void) sscanf(rule, "local%n", &length);
	(void) sscanf(rule, "%*s replication%*[ \t]%n", &length);
	(void) sscanf(rule, "%*s all all all reject%n", &length);
	(void) sscanf(rule, "%*s all all %*[0.:]/0 reject%n", &length);
	return length > 0;
}

static size_t start_of_rules(const char *text)
{
	(void) text;
	return 0;
}

static size_t end_of_rules(const char *text)
{
	const char *rest = text;
	const char *end = text;

	for (const char *line; (line = next_rule(&rest)) != NULL;)
		if (line[0] != '\0' && !may_follow_ours(line))
			end = rest;
	return (size_t) (end - text);
}

/* The first matching line wins.  The user's lines keep deciding for the application's roles, but must not catch our own. */
static void plan_rule(struct setup *setup, const char *rule)
{
	const char *path = sql_setting(&setup->local, "hba_file");
	const char *text = read_required_file(path);

	for (const char *line; (line = next_rule(&text)) != NULL;)
		if (strcmp(line, rule) == 0)
			return;
	plan_line(setup, path, rule, strstr(rule, "+" APPLICATION_ROLE) == NULL ? start_of_rules : end_of_rules);
}

static void plan_network(struct setup *setup, const char *database, const char *network)
{
	plan_rule(setup, keep_format("hostssl all,replication " DBA_ROLE " %s scram-sha-256", network));
	plan_rule(setup, keep_format("hostssl %s +" APPLICATION_ROLE " %s scram-sha-256", quote_name(database),
								 network));
}

void configuration_plan_clients(struct setup *setup, const char *database)
{
	const char *networks = setup->arguments->option[OPTION_CLIENTS];

	for (const char *given; (given = next_item(&networks, ',')) != NULL;)
	{
		const char *network = strcasecmp(given, "all") == 0
								  ? "all"
								  : first_value(sql_try(&setup->local, "SELECT network($1::inet)", given));

		if (network[0] == '\0')
			setup_fail("invalid network \"%s\" in --clients\nHINT:  Write an IP address, a network such as "
					   "10.1.0.0/16, or \"all\".",
					   given);
		plan_network(setup, database, network);
	}
}

/* Other methods than SCRAM can need files that this server lacks. */
static void copy_rules(struct setup *setup, const char *text, const char *role)
{
	bool is_found = false;

	for (const char *line; (line = next_rule(&text)) != NULL;)
		if (strstr(line, "scram-sha-256") != NULL && strstr(line, role) != NULL)
		{
			plan_rule(setup, line);
			is_found = true;
		}
	if (!is_found && setup->arguments->option[OPTION_CLIENTS] == NULL)
		complain("WARNING:  the member's pg_hba.conf has no line with method scram-sha-256 for %s\n"
				 "HINT:  Admit that role on this server with --clients, or with your own lines.",
				 role);
}

static void plan_rules(struct setup *setup, const struct node_spec *node)
{
	plan_rule(setup, RELAY_RULE);
	if (node->hba_text == NULL)
		plan_network(setup, node->database, "samenet");
	else
	{
		copy_rules(setup, node->hba_text, DBA_ROLE);
		copy_rules(setup, node->hba_text, "+" APPLICATION_ROLE);
	}
	configuration_plan_clients(setup, node->database);
}

/* The application may be using one node's own line, and would notice only when that node fails. */
static void warn_about_earlier_rules(struct setup *setup, const char *database)
{
	static const char text[] =
		"WITH rules AS (SELECT * FROM pg_hba_file_rules() WITH ORDINALITY)"
		" SELECT " RULE_PLACE ", auth_method FROM rules AS r"
		" WHERE type IN ('host', 'hostssl', 'hostnogssenc')"
		" AND database && ARRAY['all', $1] AND ('all' = ANY (user_name) OR user_name::text ~ '/')"
		" AND " IS_REMOTE_RULE " AND auth_method NOT IN ('scram-sha-256', 'md5', 'password', 'trust')"
		" AND ordinality < ANY (SELECT ordinality FROM rules WHERE user_name = '{+" APPLICATION_ROLE "}')";
	const PGresult *rows = sql_rows(&setup->local, text, database);

	for (int i = 0; i < PQntuples(rows); i++)
		complain("WARNING:  %s, with method \"%s\", takes precedence over those "
				 "for " APPLICATION_ROLE "\n"
				 "HINT:  If it matches your application's addresses, move it below them and reload.",
				 PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1));
}

/* ---------------------------------------------------------------- the whole node */

static void plan_roles(struct setup *setup, const char *password)
{
	bool has_admin = sql_is_true(&setup->local, "SELECT to_regrole('" DBA_ROLE "') IS NOT NULL");

	if (plan_credential(setup, "password", keep_format("%s\n", password), 0600) || !has_admin)
		plan_statement(setup,
					   keep_format("%s ROLE " DBA_ROLE " SUPERUSER LOGIN PASSWORD %s",
								   has_admin ? "ALTER" : "CREATE", sql_password(&setup->local, password)),
					   has_admin ? "set the password of superuser " DBA_ROLE
								 : "create the superuser " DBA_ROLE
								   ", for administration and for joining servers");
	if (sql_is_true(&setup->local, "SELECT to_regrole('" APPLICATION_ROLE "') IS NULL"))
		plan_statement(setup, "CREATE ROLE " APPLICATION_ROLE,
					   "create the group " APPLICATION_ROLE ", for applications' roles");
}

void configuration_plan(struct setup *setup, const struct node_spec *node)
{
	struct tls_files files;

	/* Files are written in this order, so the configuration never names one that is missing. */
	plan_roles(setup, node->password);
	if (node->secret != NULL)
		(void) plan_credential(setup, "secret", node->secret, 0600);
	files = certificates_plan(setup, node);
	plan_rules(setup, node);
	plan_node_settings(setup, node);
	plan_tls_settings(setup, files);
	plan_server_settings(setup, node);
	if (setup->plan.restart_command != NULL)
		local_check_restart(setup);
}

void configuration_finish(struct setup *setup, const struct node_spec *node, const char *schema)
{
	if (setup->plan.restart_command != NULL)
	{
		setup->plan = (struct plan){0};
		plan_node_settings(setup, node);
		plan_server_settings(setup, node);
	}
	if (setup->plan.restart_command != NULL)
		setup_fail("the server has not been restarted\nHINT:  Restart it yourself, or run this command with "
				   "sudo or --restart-command.");
	warn_about_earlier_rules(setup, node->database);
	local_use_database(setup, node->database);
	if (local_has_extension(setup))
		return;
	setup_note_change();
	sql_execute(&setup->local, "SET " WITHOUT_EVENT_TRIGGERS);
	sql_execute(&setup->local, keep_format("CREATE SCHEMA IF NOT EXISTS %s", schema));
	sql_execute(&setup->local, keep_format("CREATE EXTENSION paxoskv SCHEMA %s", schema));
	local_use_database(setup, node->database);
}
