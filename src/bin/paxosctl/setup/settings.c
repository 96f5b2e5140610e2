/*
 * settings.c - plans the changes to a server's settings.
 *
 * A setting that the user has made is changed in its own place.  All others go into one file, which postgresql.conf includes first, so that
 * whatever the user sets later overrides it.  But what a member has from ALTER SYSTEM or the shared settings stays in that layer, so that
 * the same change has the same effect on all nodes.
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
#define OWN_FILE "paxoskv.conf"
#define OWN_HEADER "# Written by paxosctl.  Settings in any other file override these.\n"
/* "leave" of release 0.7.0 wrote copies of the shared settings with this mark.  The code for them can be deleted in 0.9.0. */
#define COPY_MARK "\t# copied from " SHARED_SETTINGS_FILE "\n"
/* The settings that tie a server to its cluster. */
#define NODE_SETTINGS "paxoskv[.](node_id|peers|join|listen|physical|witness|secret_file)"
/* Physical mode overrides these.  On a plain server they could stop a recovery early, or make commits wait. */
#define REPLICATION_SETTINGS                                                                                 \
	"primary_.*|promote_trigger_file|recovery_(target.*|min_apply_delay|end_command)|restore_command|"       \
	"synchronous_standby_names"
/* These describe the machine, or its place among other servers. */
#define UNCOPIED_SETTINGS                                                                                    \
	"^(" NODE_SETTINGS "|" REPLICATION_SETTINGS "|paxoskv[.](sql_address|tls|suspend_at)|" FILE_SETTINGS     \
	"|port|listen_addresses|"                                                                                \
	"unix_socket_.*|cluster_name|dynamic_shared_memory_type|ssl|ssl_passphrase_.*)$"

/* ---------------------------------------------------------------- lines */

static const char *own_file(const struct setup *setup)
{
	return keep_format("%s" OWN_FILE, directory_of(setup->config_file));
}

/*
 * With an absolute path, the server would keep using its old data directory after pg_upgrade, until that is deleted.  Outside that
 * directory it is the other way round, because pg_upgradecluster copies only the files that it knows.
 */
static const char *portable_path(const struct setup *setup, const char *path)
{
	const char *prefix = local_path(setup, "");

	return strncmp(path, prefix, strlen(prefix)) == 0 ? path + strlen(prefix) : path;
}

static const char *format_line(const char *name, const char *value)
{
	return keep_format("%s = '%s'", name, keep_text(escape_quotes(value, '\'')));
}

static const char *include_line(const struct setup *setup)
{
	return keep_format("include '%s'", keep_text(escape_quotes(portable_path(setup, own_file(setup)), '\'')));
}

/* Returns the start of the last line that sets it, or NULL. */
static const char *find_line(const char *text, const char *name)
{
	const char *found = NULL;

	for (const char *line = text; *line != '\0'; line += strcspn(line, "\n"), line += *line != '\0')
	{
		const char *word = line + strspn(line, " \t");

		if (strcspn(word, " \t='\r\n") == strlen(name) && strncasecmp(word, name, strlen(name)) == 0)
			found = line;
	}
	return found;
}

/* The settings of applications and extensions can be secrets, and so can commands and connection strings. */
static bool may_be_secret(const char *name)
{
	bool is_custom = strchr(name, '.') != NULL && strncmp(name, "paxoskv.", strlen("paxoskv.")) != 0;

	return is_custom || strstr(name, "_command") != NULL || strstr(name, "_conninfo") != NULL;
}

static const char *describe_line(const char *name, const char *line)
{
	return may_be_secret(name) ? keep_format("%s = ...", name) : line;
}

/* Replaces the last line for a setting, or removes it if the value is NULL.  A line of the user's remains as a comment. */
static void replace_line(struct setup *setup, const char *path, const char *name, const char *value)
{
	const char *text = plan_text(setup, path);
	const char *start = find_line(text, name);
	const char *rest = start;
	const char *old = next_item(&rest, '\n');
	bool is_own_file = strcmp(path, own_file(setup)) == 0;
	const char *lines = "";

	if (value != NULL && has_controls(value))
		setup_fail("the value of %s must not contain control characters", name);
	if (old != NULL)
		plan_show_line(setup, path, '-', describe_line(name, old));
	if (old != NULL && !is_own_file && strstr(old, ADDED_MARK) == NULL)
		lines = keep_format("#%s\n", old);
	if (value != NULL)
	{
		plan_show_line(setup, path, '+', describe_line(name, format_line(name, value)));
		lines = keep_format("%s%s%s\n", lines, format_line(name, value), is_own_file ? "" : ADDED_MARK);
	}
	if (old == NULL)
		start = rest = text + strlen(text);
	plan_splice(setup, path, start, rest, lines);
}

/* Returns the file whose line takes effect, or "". */
static const char *find_file(struct setup *setup, const char *name)
{
	return sql_value(
		&setup->local,
		"SELECT sourcefile FROM pg_file_settings WHERE lower(name) = $1 ORDER BY seqno DESC LIMIT 1", name);
}

static size_t start_of_file(const char *text)
{
	return 0;
}

/* The file is planned before the line that includes it, and so written first. */
static void plan_own_file(struct setup *setup)
{
	const char *text = plan_text(setup, own_file(setup));

	if (text[0] == '\0')
		plan_splice(setup, own_file(setup), text, text, OWN_HEADER);
	if (!sql_is_true(&setup->local, "SELECT true FROM pg_file_settings WHERE sourcefile = $1",
					 own_file(setup)) &&
		strstr(plan_text(setup, setup->config_file), include_line(setup)) == NULL)
		plan_line(setup, setup->config_file, include_line(setup), start_of_file);
}

/* ---------------------------------------------------------------- one setting */

/* The user's own command may start the server without that option. */
static void check_not_on_command_line(struct setup *setup, const char *name, const char *value)
{
	if (setup->arguments->option[OPTION_RESTART_COMMAND] == NULL &&
		sql_is_true(&setup->local, "SELECT source = 'command line' FROM pg_settings WHERE lower(name) = $1",
					name))
		setup_fail("%s is set on the server's command line\nHINT:  Remove it there, or change it to \"%s\".",
				   name, value);
}

/* A member would restore its line.  On a restored server, the file belongs to no cluster, and the view cannot be read. */
static void check_not_shared(struct setup *setup, const char *file, const char *name, const char *value)
{
	if (!setup->is_leaving && strcmp(basename(file), SHARED_SETTINGS_FILE) == 0 &&
		PQntuples(sql_try(&setup->local, "SELECT FROM paxoskv.shared_configuration WHERE version > 0")) > 0)
		setup_fail("%s is a shared setting\nHINT:  Change it to \"%s\" with \"paxosctl settings set\".", name,
				   value);
}

static void plan_setting(struct setup *setup, const char *name, const char *value)
{
	const char *file;

	if (strcmp(local_configured(setup, name), value) == 0)
		return;
	check_not_on_command_line(setup, name, value);
	file = find_file(setup, name);
	check_not_shared(setup, file, name, value);
	if (!setup->is_leaving)
		plan_own_file(setup);
	replace_line(setup,
				 file[0] != '\0'     ? file
				 : setup->is_leaving ? setup->config_file
									 : own_file(setup),
				 name, value);
}

static void plan_path_setting(struct setup *setup, const char *name, const char *path)
{
	plan_setting(setup, name, portable_path(setup, path));
}

static bool is_item(const char *item, const char *wanted)
{
	return strcmp(basename(item), wanted) == 0 || strcmp(item, quote_name(wanted)) == 0;
}

static const char *with_item(const char *list, const char *wanted)
{
	const char *rest = list;

	for (const char *item; (item = next_item(&rest, ',')) != NULL;)
		if (is_item(item, wanted))
			return list;
	return list[strspn(list, " \"")] == '\0' ? wanted : keep_format("%s, %s", list, wanted);
}

/* ---------------------------------------------------------------- a member's settings */

/* A setting's values on the member.  Each is NULL if that layer has none. */
struct layers
{
	const char *file;
	const char *automatic;
	const char *shared;
};

#define VALUE_IN(layer) "(array_agg(setting ORDER BY seqno DESC) FILTER (WHERE layer = '" layer "'))[1]"

/*
 * Outside physical mode, each node has a WAL of its own, and so needs an archive of its own.  What overrides a shared setting is the member's own too.
 * A witness gets only paxoskv's settings, because it may be a much smaller machine.
 */
const PGresult *settings_read_members(struct setup *setup, const struct node_spec *node)
{
	return sql_rows(&setup->member,
					"WITH lines AS (SELECT lower(name) AS name, setting, seqno, " SETTING_LAYER
					" AS layer FROM pg_file_settings WHERE name ~* $2)"
					" SELECT name, " VALUE_IN("file") ", " VALUE_IN("automatic") ", " VALUE_IN(
						"shared") " FROM lines AS l"
								  " WHERE layer = 'shared' OR name !~ '" UNCOPIED_SETTINGS
								  "' AND ($1::boolean OR name !~ '^archive_')"
								  " AND NOT EXISTS (SELECT FROM lines WHERE name = l.name AND layer = "
								  "'shared' AND seqno < l.seqno)"
								  " GROUP BY 1 ORDER BY 1",
					node->is_physical ? "true" : "false", node->is_witness ? "^paxoskv[.]" : "");
}

static struct layers find_layers(const struct node_spec *node, const char *name)
{
	const char *values[3] = {0};

	for (int i = 0; i < PQntuples(node->settings); i++)
		for (int layer = 0; layer < 3 && strcmp(PQgetvalue(node->settings, i, 0), name) == 0; layer++)
			values[layer] =
				PQgetisnull(node->settings, i, layer + 1) ? NULL : PQgetvalue(node->settings, i, layer + 1);
	return (struct layers){values[0], values[1], values[2]};
}

static const char *members_value(struct layers layers)
{
	return layers.shared != NULL ? layers.shared : layers.automatic != NULL ? layers.automatic : layers.file;
}

/* Whether the file's present line for the setting ends with that mark. */
static bool has_mark(const char *file, const char *name, const char *mark)
{
	const char *line = find_line(read_required_file(file), name);

	return line != NULL && strstr(keep_format("%s\n", next_item(&line, '\n')), mark) != NULL;
}

/* ALTER SYSTEM lets a smaller machine keep a value of its own.  But "leave" also puts its former cluster's secrets into that file. */
static bool has_own_value(struct setup *setup, const char *name)
{
	const char *file = find_file(setup, name);

	return strcmp(basename(file), AUTOMATIC_FILE) == 0 && !has_mark(file, name, ADDED_MARK) &&
		   !has_mark(file, name, COPY_MARK);
}

const char *settings_choose_value(struct setup *setup, const struct node_spec *node, const char *name)
{
	const char *value = members_value(find_layers(node, name));

	return value != NULL && !has_own_value(setup, name) ? value : local_configured(setup, name);
}

/* Sets or removes the line of ALTER SYSTEM, or the last one in the ordinary files. */
static void plan_layer(struct setup *setup, const char *name, const char *value, bool is_automatic)
{
	const PGresult *row =
		sql_rows(&setup->local,
				 "SELECT sourcefile, setting FROM pg_file_settings WHERE lower(name) = $1 AND " SETTING_LAYER
				 " = $2 ORDER BY seqno DESC LIMIT 1",
				 name, is_automatic ? "automatic" : "file");
	const char *file = first_value(row);

	if (file[0] == '\0'
			? value == NULL
			: value != NULL && strcmp(PQgetvalue(row, 0, 1), value) == 0 && !has_mark(file, name, COPY_MARK))
		return;
	if (!is_automatic)
		plan_own_file(setup);
	replace_line(setup,
				 file[0] != '\0' ? file
				 : is_automatic  ? local_path(setup, AUTOMATIC_FILE)
								 : own_file(setup),
				 name, value);
}

/* Gives a setting the member's layers, if there are any, with "value" in the one that takes effect. */
static void plan_copy(struct setup *setup, const struct node_spec *node, const char *name, const char *value)
{
	struct layers layers = find_layers(node, name);
	bool is_automatic = layers.automatic != NULL ||
						(layers.shared != NULL && strcmp(layers.shared, value) != 0) ||
						has_own_value(setup, name);
	const char *in_file = is_automatic || layers.shared != NULL ? layers.file : value;

	if (members_value(layers) == NULL)
	{
		plan_setting(setup, name, value);
		return;
	}
	if (strcmp(local_configured(setup, name), value) != 0)
		check_not_on_command_line(setup, name, value);
	if (in_file != NULL)
		plan_layer(setup, name, in_file, false);
	plan_layer(setup, name, is_automatic ? value : NULL, true);
}

void settings_plan_copies(struct setup *setup, const struct node_spec *node)
{
	static const char planned[] = " shared_preload_libraries max_worker_processes paxoskv.cluster_name "
								  "paxoskv.database paxoskv.relay_roles ";

	for (int i = 0; i < PQntuples(node->settings); i++)
	{
		const char *name = PQgetvalue(node->settings, i, 0);
		const char *value = settings_choose_value(setup, node, name);

		/* A former standby may have it from an old copy of its primary. */
		if (strcmp(value, members_value(find_layers(node, name))) != 0)
			complain("WARNING:  this server keeps its own value of %s, which differs from the cluster's\n"
					 "HINT:  If that is not intended, first use ALTER SYSTEM RESET.",
					 name);
		if (strstr(planned, keep_format(" %s ", name)) == NULL)
			plan_copy(setup, node, name, value);
	}
}

/* ---------------------------------------------------------------- the shared settings */

static const char *shared_file(const char *config_file)
{
	return keep_format("%s" SHARED_SETTINGS_FILE, directory_of(config_file));
}

/* Returns the offset of the line that includes the shared settings, or else the length of the text. */
static size_t find_shared_include(const char *text)
{
	const char *found = strstr(text, "\n" SHARED_SETTINGS_INCLUDE);

	return found != NULL ? (size_t) (found + 1 - text) : strlen(text);
}

/* In a cluster, the lines with COPY_MARK would outlast a reset of the shared setting.  Returns them. */
static const char *remove_shared_lines(struct setup *setup, const char *path)
{
	const char *lines = "";

	for (const char *text, *mark; (mark = strstr(text = plan_text(setup, path), COPY_MARK)) != NULL;)
	{
		const char *start = mark;

		while (start > text && start[-1] != '\n')
			start--;
		lines = keep_format("%s%.*s\n", lines, (int) (mark - start), start);
		plan_show_line(setup, path, '-', keep_format("%.*s = ...", (int) strcspn(start, " ="), start));
		plan_splice(setup, path, start, mark + strlen(COPY_MARK), "");
	}
	return lines;
}

static const char *read_members_shared_file(struct setup *setup, const struct node_spec *node)
{
	const char *path = shared_file(sql_setting(&setup->member, "config_file"));
	const char *text = sql_is_true(&setup->member, "SELECT size > 0 FROM pg_stat_file($1, true)", path)
						   ? sql_read_file(&setup->member, path)
						   : "";
	const char *kept = node->is_witness ? "" : text;

	for (const char *line; node->is_witness && (line = next_item(&text, '\n')) != NULL;)
		if (strncmp(line, "paxoskv.", strlen("paxoskv.")) == 0)
			kept = keep_format("%s%s\n", kept, line);
	return kept;
}

/* A joining server gets the member's file.  The first node keeps its own, or restores it from the copies. */
void settings_plan_shared(struct setup *setup, const struct node_spec *node)
{
	const char *path = shared_file(setup->config_file);
	const char *copies = remove_shared_lines(setup, setup->config_file);
	const char *secrets = remove_shared_lines(setup, local_path(setup, AUTOMATIC_FILE));
	const char *old = plan_text(setup, path);
	const char *text = node->members != NULL ? read_members_shared_file(setup, node)
					   : old[0] != '\0'      ? old
											 : keep_format("%s%s", copies, secrets);
	const char *end = plan_text(setup, setup->config_file);

	if (strcmp(text, old) != 0 && text[0] == '\0')
		plan_removal(setup, path);
	else if (strcmp(text, old) != 0)
	{
		plan_show_line(setup, path, '+', "the shared settings");
		plan_splice(setup, path, old, old + strlen(old), text);
	}
	end += find_shared_include(end);
	if (text[0] == '\0' || end[0] != '\0')
		return;
	plan_show_line(setup, setup->config_file, '+', SHARED_SETTINGS_INCLUDE);
	plan_splice(setup, setup->config_file, end, end, SHARED_SETTINGS_INCLUDE "\n");
}

/* The lines of ALTER SYSTEM that paxoskv.configure() accepts.  Outside physical mode, each node needs an archive of its own. */
#define AUTOMATIC_LINES                                                                                      \
	"(SELECT DISTINCT ON (1) key AS name, key || '=' || f.setting AS item"                                   \
	" FROM pg_file_settings AS f CROSS JOIN lower(f.name) AS key"                                            \
	" LEFT JOIN pg_settings AS s ON lower(s.name) = key"                                                     \
	" WHERE f.sourcefile LIKE '%/" AUTOMATIC_FILE "' AND key ~ '^[a-z_][a-z0-9_.]*$'"                        \
	" AND key !~ '" UNSHARED_SETTINGS "' AND key !~ '" UNCOPIED_SETTINGS "'"                                 \
	" AND (key !~ '^archive_' OR $1::boolean) AND f.setting !~ '[\\r\\n]'"                                   \
	" AND category IS DISTINCT FROM 'Developer Options'"                                                     \
	" AND (key ~ '^paxoskv[.]' AND 'NOT_IN_SAMPLE' = ANY (pg_settings_get_flags(key))) IS NOT TRUE"          \
	" ORDER BY 1, seqno DESC) AS lines"

const char *settings_find_automatic(struct setup *setup, bool is_physical)
{
	return sql_value(&setup->local, "SELECT string_agg(name, ', ') FROM " AUTOMATIC_LINES,
					 is_physical ? "true" : "false");
}

/*
 * Every node would otherwise get these values as overrides, and no shared change of them would have an effect.  A value that is set after the
 * first version is meant as an override.  The lines go last, so that an interrupted command can be repeated.  One stays if
 * postgresql.conf overrides the shared value.
 */
void settings_share_automatic(struct setup *setup, bool is_physical)
{
	static const char share[] =
		"SELECT paxoskv.configure(ARRAY(SELECT item FROM unnest(settings) AS item WHERE split_part(item, "
		"'=', 1) <> ALL (names)"
		" UNION SELECT unnest(items) ORDER BY 1), rules, -1, true) FROM paxoskv.shared_configuration,"
		" (SELECT array_agg(name) AS names, array_agg(item) AS items FROM " AUTOMATIC_LINES
		") AS moved WHERE version = 0 AND items IS NOT NULL";
	const char *mode = is_physical ? "true" : "false";
	const PGresult *rows;

	if (settings_find_automatic(setup, is_physical)[0] == '\0')
		return;
	if (sql_try(&setup->local, share, mode) == NULL)
	{
		complain("WARNING:  could not share the values of ALTER SYSTEM: %s\nHINT:  Until you use ALTER "
				 "SYSTEM RESET, they override \"paxosctl settings\".",
				 setup->local.nodes[0].trouble);
		return;
	}
	rows = sql_rows(&setup->local,
					"SELECT name FROM " AUTOMATIC_LINES
					" WHERE item IN (SELECT unnest(settings) FROM paxoskv.shared_configuration"
					" WHERE version = (SELECT max(version) FROM paxoskv.shared_configuration))"
					" AND (SELECT sourcefile LIKE '%/" SHARED_SETTINGS_FILE "' FROM pg_file_settings AS f"
					" WHERE lower(f.name) = lines.name AND sourcefile NOT LIKE '%/" AUTOMATIC_FILE "'"
					" ORDER BY seqno DESC LIMIT 1)",
					mode);
	setup->plan = (struct plan){0};
	for (int i = 0; i < PQntuples(rows); i++)
		while (find_line(plan_text(setup, local_path(setup, AUTOMATIC_FILE)), PQgetvalue(rows, i, 0)) != NULL)
			replace_line(setup, local_path(setup, AUTOMATIC_FILE), PQgetvalue(rows, i, 0), NULL);
	plan_apply(setup);
}

/* ---------------------------------------------------------------- a node's own settings */

static void plan_restart_setting(struct setup *setup, const struct node_spec *node, const char *name,
								 const char *value)
{
	plan_copy(setup, node, name, value);
	if (strcmp(sql_setting(&setup->local, name), value) != 0)
		plan_restart(setup);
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

/* If the member listens only on certain addresses, this server must not be open on its other networks either. */
static const char *listen_like_member(struct setup *setup, const char *configured, const char *host)
{
	const char *theirs = sql_setting(&setup->member, "listen_addresses");
	const char *rest = theirs;

	for (const char *item; (item = next_item(&rest, ',')) != NULL;)
		if (item[strspn(item, "*0.:\"")] == '\0')
			return theirs;
	return with_item(configured, network_listen_address(setup, address_for_sql(setup, host).host));
}

/* Addresses that the user has chosen are kept, also if "leave" has closed the server since. */
static const char *choose_listen_addresses(struct setup *setup, const struct node_spec *node)
{
	static const char text[] =
		"SELECT coalesce(nullif($1, ''), (SELECT setting FROM pg_file_settings WHERE lower(name) = "
		"'listen_addresses' AND setting <> '' ORDER BY seqno DESC LIMIT 1))";
	const char *configured = sql_value(&setup->local, text, local_configured(setup, "listen_addresses"));
	const char *host = node->address.host;
	const char *rest = configured;

	for (const char *item; (item = next_item(&rest, ',')) != NULL;)
		if (!host_is_loopback(item))
			return configured;
	if (host_is_loopback(host))
		return with_item(configured, host);
	check_no_remote_trust(setup);
	return node->members != NULL ? listen_like_member(setup, configured, host) : "*";
}

static bool has_standbys(struct setup *setup)
{
	return sql_is_true(
		&setup->local,
		"SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical')"
		" OR EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walsender' AND datid IS NULL)");
}

/* Physical mode raises max_wal_senders, which stops a standby just as more worker slots do. */
static void check_wal_senders(struct setup *setup)
{
	if (atoi(sql_setting(&setup->local, "max_wal_senders")) < SENDERS_AND_SLOTS_MIN && has_standbys(setup))
		setup_fail(
			"paxoskv needs more WAL senders, but adding them would stop this server's physical standbys\n"
			"HINT:  Set max_wal_senders to %d on each standby, and restart it. Then do the same here.",
			SENDERS_AND_SLOTS_MIN);
}

/*
 * A hot standby pauses its recovery if its primary has more worker slots than it has itself.  We cannot see its setting, so the user
 * has to raise both.
 */
static int choose_worker_slots(struct setup *setup, const struct node_spec *node, bool adds_library)
{
	int configured = atoi(settings_choose_value(setup, node, "max_worker_processes"));
	int wanted = configured + (adds_library ? WORKER_SLOTS : 0);
	bool streams;

	if (wanted < WORKER_SLOTS_MIN)
		wanted = WORKER_SLOTS_MIN;
	if (wanted == configured)
		return wanted;
	streams = has_standbys(setup);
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
	const char *libraries = settings_choose_value(setup, node, "shared_preload_libraries");
	/* A server that has left a cluster still has the slots. */
	int slots = choose_worker_slots(setup, node,
									with_item(libraries, "paxoskv") != libraries &&
										find_file(setup, "paxoskv.tls")[0] == '\0');

	local_check_libraries(setup, libraries);
	if (node->is_physical && node->members == NULL)
		check_wal_senders(setup);
	plan_restart_setting(setup, node, "max_worker_processes", keep_format("%d", slots));
	plan_restart_setting(setup, node, "shared_preload_libraries", with_item(libraries, "paxoskv"));
	plan_restart_setting(setup, node, "listen_addresses", choose_listen_addresses(setup, node));
}

void settings_plan_node(struct setup *setup, const struct node_spec *node)
{
	struct address listen = {host_is_loopback(node->address.host) ? node->address.host : "*",
							 node->address.port};
	const char *shared_roles = find_layers(node, "paxoskv.relay_roles").shared;

	plan_restart_setting(setup, node, "paxoskv.cluster_name", node->cluster_name);
	plan_restart_setting(setup, node, "paxoskv.database", node->database);
	plan_restart_setting(setup, node, "paxoskv.node_id", node->id);
	/* Either setting may have outlived an earlier data directory. */
	plan_restart_setting(setup, node, "paxoskv.peers",
						 node->members != NULL ? ""
											   : keep_format("%s=%s", node->id, address_text(node->address)));
	plan_restart_setting(setup, node, "paxoskv.join", node->members != NULL ? node->members : "");
	plan_restart_setting(setup, node, "paxoskv.listen", address_text(listen));
	if (node->is_physical)
		plan_restart_setting(setup, node, "paxoskv.physical", "on");
	if (node->is_witness || find_file(setup, "paxoskv.witness")[0] != '\0')
		plan_restart_setting(setup, node, "paxoskv.witness", node->is_witness ? "on" : "off");
	if (node->is_physical)
		plan_copy(setup, node, "paxoskv.relay_roles",
				  shared_roles != NULL ? shared_roles : node->relay_roles);
	if (node->secret != NULL)
		plan_path_setting(setup, "paxoskv.secret_file", local_credential(setup, "secret"));
	plan_server_settings(setup, node);
}

void settings_plan_private_files(struct setup *setup)
{
	for (const char *name, *rest = "password,secret,ca.key"; (name = next_item(&rest, ',')) != NULL;)
	{
		const char *from = local_plain_credential(setup, name);
		const char *to = local_credential(setup, name);

		if (strcmp(from, to) == 0 || read_optional_file(from) == NULL)
			continue;
		(void) plan_credential(setup, name, local_read_credential(setup, name), 0600);
		plan_removal(setup, from);
		if (strcmp(local_path(setup, local_configured(setup, "paxoskv.secret_file")), from) == 0)
			plan_path_setting(setup, "paxoskv.secret_file", to);
	}
}

/* Clients may be verifying the server's present certificate, unless that is Debian's placeholder. */
bool settings_keep_certificate(struct setup *setup)
{
	const char *present = local_configured(setup, "ssl_cert_file");

	return sql_is_true(&setup->local, "SELECT $1::boolean", local_configured(setup, "ssl")) &&
		   strstr(present, "snakeoil") == NULL && strstr(present, CREDENTIALS_DIRECTORY) == NULL &&
		   strcmp(present, local_configured(setup, "paxoskv.tls_cert_file")) != 0;
}

void settings_plan_tls(struct setup *setup, struct tls_files files)
{
	if (!setup->is_renewing)
		plan_setting(setup, "paxoskv.tls", "require");
	plan_path_setting(setup, "paxoskv.tls_cert_file", files.certificate);
	plan_path_setting(setup, "paxoskv.tls_key_file", files.key);
	plan_path_setting(setup, "paxoskv.tls_ca_file", files.ca);
	if (settings_keep_certificate(setup))
		return;
	plan_path_setting(setup, "ssl_cert_file", files.certificate);
	plan_path_setting(setup, "ssl_key_file", files.key);
	plan_setting(setup, "ssl", "on");
}

/* If the old cluster goes on, its next restore would follow this server's timeline, and silently lack all later commits. */
void settings_plan_no_archiving(struct setup *setup)
{
	if (!local_has_file(setup, RESTORED_FILE) ||
		strcmp(sql_setting(&setup->local, "archive_mode"), "off") == 0)
		return;
	complain("WARNING:  archiving will be turned off, because this server's former cluster may still use the "
			 "archive\n"
			 "HINT:  Turn it on again once this server has an archive of its own, or that cluster is gone.");
	plan_setting(setup, "archive_mode", "off");
	plan_restart(setup);
}

/* ---------------------------------------------------------------- leaving */

/* On Debian, everyone can read postgresql.conf. */
static void move_secrets(struct setup *setup)
{
	const PGresult *rows =
		sql_rows(&setup->local, "SELECT lower(name), setting FROM pg_file_settings WHERE sourcefile = $1",
				 own_file(setup));

	for (int i = 0; i < PQntuples(rows); i++)
	{
		const char *name = PQgetvalue(rows, i, 0);

		if (!may_be_secret(name) || find_line(plan_text(setup, own_file(setup)), name) == NULL)
			continue;
		replace_line(setup, own_file(setup), name, NULL);
		if (strcmp(find_file(setup, name), own_file(setup)) == 0)
			replace_line(setup, local_path(setup, AUTOMATIC_FILE), name, PQgetvalue(rows, i, 1));
	}
}

/* Applications still depend on the addresses and certificates, and the data on the worker slots and paxoskv.database. */
static void dissolve_own_file(struct setup *setup)
{
	const char *text = plan_text(setup, setup->config_file);
	const char *start = strstr(text, include_line(setup));
	const char *rest = start;
	const char *own;

	if (next_item(&rest, '\n') == NULL || (start != text && start[-1] != '\n'))
		return;
	move_secrets(setup);
	own = plan_text(setup, own_file(setup));
	plan_show_line(setup, setup->config_file, '+',
				   "the remaining lines of " OWN_FILE ", in place of its include");
	plan_splice(setup, setup->config_file, start, rest,
				own + (strncmp(own, OWN_HEADER, strlen(OWN_HEADER)) == 0 ? strlen(OWN_HEADER) : 0));
	plan_removal(setup, own_file(setup));
}

/* The server starts as a standby once more, which needs the values that physical mode has raised. */
static void keep_raised_settings(struct setup *setup)
{
	const PGresult *rows =
		sql_rows(&setup->local, "SELECT name, setting FROM pg_settings WHERE source = 'override' AND context "
								"= 'postmaster' AND name ~ '^(max_|hot_standby$|wal_level$)'");

	for (int i = 0; i < PQntuples(rows); i++)
		plan_setting(setup, PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1));
}

/* The user's own list of relayed roles stays, for a cluster that the server may begin later. */
void settings_plan_leaving(struct setup *setup, bool is_physical)
{
	const PGresult *rows =
		sql_rows(&setup->local,
				 "SELECT sourcefile, lower(name) FROM pg_file_settings WHERE name ~* '^" NODE_SETTINGS "$'"
				 " OR ($1::boolean AND name ~* '^(" REPLICATION_SETTINGS ")$')"
				 " OR (lower(name) = 'paxoskv.relay_roles' AND setting ~ '" APPLICATION_ROLE "')",
				 is_physical ? "true" : "false");
	const char *libraries = local_configured(setup, "shared_preload_libraries");
	const char *others = "";

	for (const char *item, *rest = libraries; (item = next_item(&rest, ',')) != NULL;)
		if (!is_item(item, "paxoskv"))
			others = with_item(others, item);
	if (with_item(libraries, "paxoskv") == libraries)
		plan_setting(setup, "shared_preload_libraries", others);
	for (int i = 0; i < PQntuples(rows); i++)
		replace_line(setup, PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1), NULL);
	if (is_physical)
		keep_raised_settings(setup);
	dissolve_own_file(setup);
}

/* Every driver tries its next host if the connection is refused, but few do so after an error. */
void settings_plan_closed(struct setup *setup, bool is_closed)
{
	const char *path = local_path(setup, AUTOMATIC_FILE);
	bool was_closed = local_configured(setup, "listen_addresses")[0] == '\0' &&
					  strcmp(basename(find_file(setup, "listen_addresses")), AUTOMATIC_FILE) == 0;

	if (is_closed == was_closed)
		return;
	replace_line(setup, path, "listen_addresses", is_closed ? "" : NULL);
	plan_restart(setup);
}
