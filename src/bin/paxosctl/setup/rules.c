/*
 * rules.c - plans the changes to a server's pg_hba.conf and pg_ident.conf.
 */
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "say.h"
#include "setup.h"

/* This role grants nothing, because the nodes go on to authenticate each other with their own credentials. */
#define RELAY_RULE "hostssl all " RELAY_ROLE " all scram-sha-256"

/* ---------------------------------------------------------------- adding rules */

/* Returns the next line with its continuations and without its comment, or NULL at the end. */
const char *rules_next(const char **text)
{
	const char *line = next_item(text, '\n');
	bool is_quoted = false;

	while (line != NULL && line[0] != '\0' && line[strlen(line) - 1] == '\\' && **text != '\0')
	{
		const char *next = *text;
		const char *rest = next_item(text, '\n');

		line = keep_format("%.*s%.*s%s", (int) strlen(line) - 1, line, (int) strspn(next, " \t"), next, rest);
	}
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

	for (const char *line; (line = rules_next(&rest)) != NULL;)
		if (line[0] != '\0' && !may_follow_ours(line))
			end = rest;
	return (size_t) (end - text);
}

/* The first matching line wins.  The user's lines keep deciding for the application's roles, but must not catch our own. */
static void plan_rule(struct setup *setup, const char *rule, size_t (*find_offset)(const char *text))
{
	const char *path = sql_setting(&setup->local, "hba_file");
	const char *text = plan_text(setup, path);

	for (const char *line; (line = rules_next(&text)) != NULL;)
		if (strcmp(line, rule) == 0)
			return;
	plan_line(setup, path, rule, find_offset);
}

static void plan_administrator(struct setup *setup, const char *network)
{
	plan_rule(setup, keep_format("hostssl all,replication " DBA_ROLE " %s scram-sha-256", network),
			  start_of_rules);
}

/* In physical mode, applications keep their own databases and roles. */
static void plan_network(struct setup *setup, const struct node_spec *node, const char *network)
{
	plan_administrator(setup, network);
	plan_rule(setup,
			  node->is_physical ? keep_format("hostssl all all %s scram-sha-256", network)
								: keep_format("hostssl %s +" APPLICATION_ROLE " %s scram-sha-256",
											  quote_name(node->database), network),
			  end_of_rules);
}

void rules_plan_clients(struct setup *setup, const struct node_spec *node)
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
		plan_network(setup, node, network);
	}
}

/* ---------------------------------------------------------------- copying a member's rules */

/* Returns the file and line of each rule, in order. */
static const PGresult *find_rules(struct connection *server)
{
	return sql_rows(server,
					"SELECT " RULE_FILE ", line_number FROM pg_hba_file_rules AS r WHERE type IS NOT NULL");
}

static const char *skip_to_line(const char *text, const char *number)
{
	for (int i = atoi(number); i > 1 && strchr(text, '\n') != NULL; i--)
		text = strchr(text, '\n') + 1;
	return text;
}

/* Returns the line if it is a shared rule, whose comment the server needs to recognize it.  Otherwise returns NULL. */
static const char *shared_rule(const char *line)
{
	line = next_item(&line, '\n');
	return line != NULL && strstr(line, SHARED_RULE_MARK) != NULL ? line : NULL;
}

/* Returns the lines that begin at those places as they are written, one per line. */
static const char *read_lines(struct connection *server, const PGresult *rows)
{
	const char *rules = "";
	const char *text = NULL;

	for (int i = 0; i < PQntuples(rows); i++)
	{
		const char *line;

		if (i == 0 || strcmp(PQgetvalue(rows, i, 0), PQgetvalue(rows, i - 1, 0)) != 0)
			text = sql_read_file(server, PQgetvalue(rows, i, 0));
		line = skip_to_line(text, PQgetvalue(rows, i, 1));
		rules =
			keep_format("%s%s\n", rules, shared_rule(line) != NULL ? shared_rule(line) : rules_next(&line));
	}
	return rules;
}

static const char *read_rules(struct connection *server)
{
	return read_lines(server, find_rules(server));
}

static const char *read_maps(struct connection *server)
{
	return read_lines(
		server,
		sql_rows(server,
				 "SELECT coalesce(to_jsonb(m) ->> 'file_name', current_setting('ident_file')), line_number"
				 " FROM pg_ident_file_mappings AS m WHERE error IS NULL"));
}

const char *rules_read_own_maps(struct connection *server)
{
	const char *maps = read_maps(server);
	const char *own = "";

	for (const char *map; (map = next_item(&maps, '\n')) != NULL;)
		if (shared_rule(map) == NULL)
			own = keep_format("%s%s\n", own, map);
	return own;
}

/* A comment takes the continuation lines with it.  This goes by line numbers, so it must be the first change to these files. */
static void disable_rules(struct setup *setup, const PGresult *rows)
{
	for (int i = 0; i < PQntuples(rows); i++)
	{
		const char *path = PQgetvalue(rows, i, 0);
		const char *start = skip_to_line(plan_text(setup, path), PQgetvalue(rows, i, 1));
		const char *line = start;

		plan_show_line(setup, path, '-', rules_next(&line));
		plan_splice(setup, path, start, start, "#");
	}
}

/* A shared line keeps its comment, or it would outlast its removal from the shared rules. */
static void copy_user_maps(struct setup *setup)
{
	const char *maps = read_maps(&setup->member);
	const char *present = keep_format("\n%s", read_maps(&setup->local));

	for (const char *map; (map = next_item(&maps, '\n')) != NULL;)
		if (strstr(present, keep_format("\n%s\n", map)) == NULL)
			plan_line(setup, sql_setting(&setup->local, "ident_file"), map, strlen);
}

/*
 * Returns a rule that keeps this command's own login working, or "" if the member's rules certainly admit it.  Peer authentication
 * grants nothing to the server's user, who can change the rules anyway.
 */
static const char *keep_own_login(struct setup *setup)
{
	static const char first_match[] =
		"SELECT concat(auth_method, (SELECT string_agg(format(' \"%s\"', o), '') FROM unnest(options) AS o)),"
		" database = '{all}' AND user_name && ARRAY['all', $1] FROM pg_hba_file_rules WHERE type = 'local'"
		" AND CASE WHEN $2::boolean THEN user_name && ARRAY['all', $1] AND database && '{all,postgres}'"
		" ELSE (user_name && ARRAY['all', $1] OR user_name::text ~ '[+/]') AND database <> '{replication}' "
		"END LIMIT 1";
	const char *role = sql_value(&setup->local, "SELECT session_user");
	const PGresult *theirs = sql_rows(&setup->member, first_match, role, "false");
	const struct passwd *user = getpwuid(geteuid());
	const char *method = user != NULL && strcmp(user->pw_name, role) == 0
							 ? "peer"
							 : sql_value(&setup->local, first_match, role, "true");

	if (method[0] == '\0' ||
		(PQntuples(theirs) > 0 && PQgetvalue(theirs, 0, 1)[0] == 't' &&
		 (strcmp(first_value(theirs), method) == 0 || strcmp(first_value(theirs), "trust") == 0)))
		return "";
	return keep_format("local all %s %s\n", quote_name(role), method);
}

/*
 * That rule would hide the member's own rule for the role, such as one with a user map.  So it stays only if no login could work without it.
 * Outside physical mode, the role may lack the password that it has on the member.
 */
void rules_drop_own_login(struct setup *setup)
{
	const char *path = first_value(sql_try(&setup->local, "SHOW hba_file"));
	/* In physical mode, the copy may not have the role at all. */
	const char *rule = path[0] != '\0' ? keep_own_login(setup) : "";
	const char *line = keep_format("%.*s" ADDED_MARK "\n", (int) strcspn(rule, "\n"), rule);
	const char *text;
	const char *start;
	bool works;

	setup->plan = (struct plan){0};
	if (rule[0] == '\0' || (start = strstr(text = plan_text(setup, path), line)) == NULL)
		return;
	plan_splice(setup, path, start, start + strlen(line), "");
	plan_apply(setup);
	setup_pause();
	PQfinish(setup->watcher.server);
	setup->watcher = connection_duplicate(&setup->local, "");
	setup->watcher.ask_password = false;
	works = sql_try(&setup->watcher, "SELECT") != NULL ||
			(setup->watcher.nodes[0].has_refused_login &&
			 sql_is_true(&setup->local,
						 "SELECT rolpassword IS NOT NULL FROM pg_authid WHERE rolname = session_user"));
	if (works)
		return;
	write_file(setup->plan.files[0].path, text, setup->plan.files[0].mode);
	sql_execute(&setup->local, "SELECT pg_reload_conf()");
	complain(
		"WARNING:  this server keeps the rule \"%s\" before the cluster's, which would not admit you here",
		next_item(&rule, '\n'));
}

/* Outside physical mode, the server keeps its other databases, whose clients must be neither locked out nor added to.  Returns one, or "". */
static const char *find_other_database(struct setup *setup, const struct node_spec *node)
{
	static const char text[] = "SELECT min(datname::text) FROM pg_database WHERE NOT datistemplate AND "
							   "datname NOT IN ('postgres', $1)";

	return node->is_physical ? "" : sql_value(&setup->local, text, node->database);
}

const char *rules_read_copies(struct setup *setup, const struct node_spec *node)
{
	const char *rules = read_rules(&setup->member);
	const char *local = rules;

	if (find_other_database(setup, node)[0] != '\0')
		return "";
	while (*local != '\0' && strncmp(local, "local", strlen("local")) != 0)
		local = strchr(local, '\n') + 1;
	return keep_format("%.*s%s%s", (int) (local - rules), rules, keep_own_login(setup), local);
}

/* The server adds the shared rules by itself, once it is a member. */
static void copy_only_our_rules(struct setup *setup, const char *other)
{
	const char *rules = read_rules(&setup->member);
	const char *reversed = "";

	if (strcmp(rules, read_rules(&setup->local)) == 0)
		return;
	complain(
		"WARNING:  this server keeps its own rules in pg_hba.conf, because it also has the database \"%s\"\n"
		"HINT:  Copy any rules that the application needs. \"paxosctl health\" reports differences.",
		other);
	for (const char *rule; (rule = next_item(&rules, '\n')) != NULL;)
		if (shared_rule(rule) != NULL)
			continue;
		else if (strstr(rule, DBA_ROLE) != NULL || strstr(rule, RELAY_ROLE) != NULL)
			reversed = keep_format("%s\n%s", rule, reversed);
		else if (strstr(rule, "+" APPLICATION_ROLE) != NULL)
			plan_rule(setup, rule, end_of_rules);
	for (const char *rule; (rule = next_item(&reversed, '\n')) != NULL;)
		plan_rule(setup, rule, start_of_rules);
}

/* A rule of this server's own would admit or reject other clients than the cluster does.  So would a local one, through the relay. */
static void copy_rules(struct setup *setup, const struct node_spec *node)
{
	const char *rules = rules_read_copies(setup, node);

	copy_user_maps(setup);
	if (rules[0] == '\0')
		copy_only_our_rules(setup, find_other_database(setup, node));
	else if (strcmp(rules, read_rules(&setup->local)) != 0)
	{
		disable_rules(setup, find_rules(&setup->local));
		for (const char *rule; (rule = next_item(&rules, '\n')) != NULL;)
			plan_line(setup, sql_setting(&setup->local, "hba_file"), rule, strlen);
	}
}

/* ---------------------------------------------------------------- the whole node */

void rules_plan(struct setup *setup, const struct node_spec *node)
{
	if (node->members != NULL)
		copy_rules(setup, node);
	else
		plan_rule(setup, RELAY_RULE, start_of_rules);
	if (node->members == NULL && node->is_physical)
		plan_administrator(setup, "samenet");
	else if (node->members == NULL)
		plan_network(setup, node, "samenet");
	rules_plan_clients(setup, node);
}

void rules_plan_leaving(struct setup *setup)
{
	disable_rules(setup,
				  sql_rows(&setup->local, "SELECT " RULE_FILE ", line_number FROM pg_hba_file_rules AS r"
										  " WHERE user_name IN ('{" DBA_ROLE "}', '{" RELAY_ROLE "}')"));
}

void rules_warn_about_order(struct setup *setup, const char *database)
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
