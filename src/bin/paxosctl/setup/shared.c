/*
 * shared.c - the commands that show and change the settings and login rules that all nodes share.
 *
 * Each change reads the latest version, edits it in SQL, and hands the result to paxoskv.configure(), which has the nodes check it.
 */
#include <string.h>

#include "command.h"
#include "output.h"
#include "request.h"
#include "say.h"
#include "shared.h"

/* Longer than an order to restart lasts, or a switchover takes to show. */
#define LOCK_MS "15000"
#define LOCK_WAIT_MS 30000
#define PATIENCE " -c paxoskv.commit_timeout=10s"

#define LATEST "(SELECT * FROM paxoskv.shared_configuration ORDER BY version DESC LIMIT 1) AS latest"
/* Expressions on an element of column "settings". */
#define NAME "split_part(setting, '=', 1)"
#define VALUE "substr(setting, strpos(setting, '=') + 1)"
#define WITHOUT_NAMES                                                                                        \
	"SELECT setting FROM unnest(settings) AS setting WHERE " NAME " <> ALL ($2::text::text[])"
#define DATA_NODES                                                                                           \
	"WITH nodes AS (SELECT * FROM paxoskv.stat_configuration WHERE node_id NOT IN (SELECT node_id FROM "     \
	"paxoskv.stat_physical AS p WHERE " IS_WITNESS ")) "
#define NODES_WITH(column)                                                                                   \
	"(SELECT string_agg(node_id::text, ', ' ORDER BY node_id) FROM nodes"                                    \
	" WHERE name = ANY (string_to_array(lower(" column "), ', ')))"
#define VALUES(...) ((const char *const[3]){__VA_ARGS__})
#define SQUEEZED(rule) "regexp_replace(btrim(" rule "), '\\s+', ' ', 'g')"

/* ---------------------------------------------------------------- connecting */

/* A standby that "join" has set up has the administrator's password, so the command works on any node's own socket too. */
static struct connection *find_writable(struct setup *setup, bool may_fail)
{
	struct connection *any = &setup->local;
	const char *password = NULL;

	for (int i = 0; i < any->n_nodes; i++)
	{
		connection_pin(any, i);
		if (first_value(sql_try(any, "SELECT pg_is_in_recovery()"))[0] == 'f')
			return any;
	}
	connection_pin(any, -1);
	password = may_fail ? first_value(sql_try(any, READ_CREDENTIAL, "password"))
						: sql_value(any, READ_CREDENTIAL, "password");
	password = next_item(&(const char *){password}, '\n');
	if (password == NULL || !standby_connect_to_primary(setup, any, password, may_fail))
		return NULL;
	if (setup->member.n_nodes == 0)
		return any;
	connection_leave(&setup->member, NULL);
	connection_set(&setup->member, "options", SETUP_OPTIONS NO_SESSION_LIBRARIES PATIENCE);
	return &setup->member;
}

void shared_go_through_primary(struct setup *setup)
{
	if (find_writable(setup, false) == &setup->member)
	{
		connection_leave(&setup->local, NULL);
		setup->local = setup->member;
		setup->member = (struct connection){0};
	}
	connection_pin(&setup->local, -1);
}

struct connection *shared_connect(struct setup *setup)
{
	static const char options[] = SETUP_OPTIONS PATIENCE;
	struct connection *any = &setup->local;

	*any = connection_duplicate(&setup->session->connection, options);
	(void) sql_try_connect(any);
	if (!sql_is_true(any, "SELECT current_setting('is_superuser')::boolean"))
		setup_fail("role \"%s\" is not a superuser\nHINT:  Run this command with sudo, or use the join file.",
				   PQuser(any->server));
	/* A witness has no shared configuration, so the primary takes its place. */
	if (local_is_witness(setup))
		shared_go_through_primary(setup);
	return any;
}

struct connection *shared_try_writable(struct setup *setup)
{
	return find_writable(setup, true);
}

/* A node may lag, so the versions are read where they are written, after all earlier changes. */
struct connection *shared_connect_for_change(struct setup *setup)
{
	struct connection *writable;

	if (setup->local.n_nodes == 0)
		(void) shared_connect(setup);
	if ((writable = find_writable(setup, false)) == NULL)
		setup_fail(
			"this server is a standby\nHINT:  Run the command on the primary, or list all nodes in --host.");
	(void) sql_rows(writable, "SELECT @paxos_sync(NULL::text)");
	return writable;
}

bool shared_lock(struct connection *writable, bool is_wanted, bool may_fail)
{
	static const char text[] = "SELECT paxoskv.lock_configuration($1, $2::int)";
	static char holder[33];

	/* The name is copied, because the end of each command frees its strings. */
	if (holder[0] == '\0')
		(void) snprintf(holder, sizeof(holder), "%s", random_hex(16));
	return first_value(sql_run(writable, may_fail,
							   (const char *const[]){text, holder, is_wanted ? LOCK_MS : "0", NULL}))[0] ==
		   't';
}

void shared_note_wait(bool is_late, bool is_first)
{
	if (is_late)
		setup_fail("could not lock the shared configuration\n"
				   "HINT:  Wait until any other change or restart has ended, or see \"paxosctl health\".");
	if (is_first)
		remark("waiting for another change or restart");
}

static enum exit_status show(struct setup *setup, const char *text, const char *value)
{
	struct connection *any = shared_connect(setup);

	/* Without a majority, this node's last version is better than none. */
	(void) sql_try(any, "SELECT @paxos_sync(NULL::text)");
	print_table(setup->arguments, any, sql_rows(any, text, value));
	return EXIT_DONE;
}

/* ---------------------------------------------------------------- making a change */

/* Returns false if a node that is running has not applied the version. */
static bool report_nodes(struct connection *connection, const char *version)
{
	static const char text[] =
		"SELECT format('Node %s has not applied it yet: %s.', node_id, CASE WHEN version IS NULL THEN 'it "
		"does not "
		"answer' ELSE coalesce(problem, 'it is catching up') END) FROM nodes WHERE coalesce(version < "
		"$1::bigint, true)"
		" UNION ALL SELECT format('Node %s overrides %s.', node_id, overridden) FROM nodes WHERE overridden "
		"IS NOT NULL"
		" UNION ALL SELECT format('Run \"paxosctl restart\" to apply %s.', string_agg(DISTINCT name, ', '))"
		" FROM nodes, string_to_table(pending_restart, ', ') AS name HAVING count(*) > 0";
	const PGresult *rows = sql_try(connection, keep_format(DATA_NODES "%s", text), version);

	for (int i = 0; i < PQntuples(rows); i++)
		setup_print("%s", PQgetvalue(rows, i, 0));
	return PQntuples(sql_try(connection,
							 DATA_NODES
							 "SELECT FROM nodes WHERE version < $1::bigint AND node_id NOT IN"
							 " (SELECT node_id FROM paxoskv.stat_physical WHERE state = 'delayed')",
							 version)) == 0;
}

/* The expressions can use the columns of the latest version, and the three values as $1 to $3. */
static enum exit_status change(struct setup *setup, struct connection *connection, const char *settings,
							   const char *rules, const char *const values[3])
{
	const struct statement statement = {
		.query = {keep_format("SELECT paxoskv.configure(%s, %s, version%s), $1::text, $2::text FROM " LATEST,
							  settings, rules,
							  setup->arguments->option[OPTION_FORCE] != NULL ? ", true" : ""),
				  {values[0], values[1], values[2]},
				  3},
		.effect = EFFECT_ONCE,
		.no_limit = true};
	int64_t until = now_ms() + LOCK_WAIT_MS;
	enum exit_status status;
	const char *version;
	PGresult *row;

	/* A configuration manager runs the same command on all nodes at once. */
	for (bool is_first = true; !shared_lock(connection, true, false); is_first = false, setup_pause())
		shared_note_wait(now_ms() >= until, is_first);
	row = ask(connection, &statement, timeout_of(setup->arguments), &status);
	version = keep_format("%s", first_value(row));
	PQclear(row);
	(void) shared_lock(connection, false, true);
	if (status != EXIT_DONE)
		return status;
	setup_note_change();
	setup_print("The shared configuration is at version %s.", version);
	return report_nodes(connection, version) ? EXIT_DONE : EXIT_NOT_SO;
}

static const char *append_element(const char *elements, const char *text)
{
	const char *escaped = quote_text(text, '\\', "\\\\");

	escaped = keep_format("%.*s", (int) strlen(escaped) - 2, escaped + 1);
	return keep_format("%s%s%s", elements, elements[0] != '\0' ? "," : "", quote_text(escaped, '"', "\\\""));
}

/* ---------------------------------------------------------------- settings */

static enum exit_status list_settings(struct setup *setup)
{
	static const char text[] =
		"WITH nodes AS MATERIALIZED (TABLE paxoskv.stat_configuration)"
		" SELECT name, value, " NODES_WITH("overridden") " AS overridden_on, " NODES_WITH(
			"pending_restart") " AS restart_pending_on FROM (SELECT " NAME " AS name, " VALUE
							   " AS value FROM " LATEST ", unnest(settings) AS setting) AS settings WHERE "
							   "lower($1) IN ('', name) ORDER BY 1";

	return show(setup, text, setup->arguments->count > 0 ? setup->arguments->words[0] : "");
}

static const char *lower_name(const char *name)
{
	char *copy = copy_text(name);

	for (char *at = copy; *at != '\0'; at++)
		*at = *at >= 'A' && *at <= 'Z' ? (char) (*at - 'A' + 'a') : *at;
	return keep_text(copy);
}

/* A value that was pasted from postgresql.conf still has its quotes. */
static const char *unquote(const char *value)
{
	const char *end = value[0] == '\'' ? strchr(value + 1, '\'') : NULL;

	return end != NULL && end[1] == '\0' ? keep_format("%.*s", (int) (end - value - 1), value + 1) : value;
}

/* A pair can also be one word, as in postgres -c. */
static enum exit_status set_settings(struct setup *setup)
{
	const struct arguments *arguments = setup->arguments;
	const char *settings = "";
	const char *names = "";

	for (int i = 0; i < arguments->count; i++)
	{
		const char *word = arguments->words[i];
		const char *equals = strchrnul(word, '=');
		const char *name = lower_name(keep_format("%.*s", (int) (equals - word), word));

		if (*equals == '\0' && (++i == arguments->count || strcmp(arguments->words[i], "=") == 0))
			setup_fail("no value is given for \"%s\"\nHINT:  Write NAME VALUE or NAME=VALUE.", name);
		names = append_element(names, name);
		settings = append_element(
			settings,
			keep_format("%s=%s", name, unquote(*equals != '\0' ? equals + 1 : arguments->words[i])));
	}
	return change(setup, shared_connect_for_change(setup),
				  "ARRAY(" WITHOUT_NAMES " UNION ALL (SELECT DISTINCT ON (" NAME
				  ") setting FROM unnest($1::text::text[])"
				  " WITH ORDINALITY AS given (setting, n) ORDER BY " NAME ", n DESC) ORDER BY 1)",
				  "rules", VALUES(keep_format("{%s}", settings), keep_format("{%s}", names)));
}

static enum exit_status reset_settings(struct setup *setup)
{
	struct connection *connection = shared_connect_for_change(setup);
	const char *names = "";

	for (int i = 0; i < setup->arguments->count; i++)
	{
		const char *name = lower_name(setup->arguments->words[i]);

		if (!sql_is_true(connection,
						 "SELECT true FROM " LATEST ", unnest(settings) AS setting WHERE " NAME " = $1",
						 name))
			setup_fail("\"%s\" is not a shared setting\nHINT:  \"paxosctl settings\" lists those.", name);
		names = append_element(names, name);
	}
	return change(setup, connection, "ARRAY(" WITHOUT_NAMES ")", "rules",
				  VALUES("", keep_format("{%s}", names)));
}

/* ---------------------------------------------------------------- rules */

static enum exit_status list_rules(struct setup *setup)
{
	const char *nodes;

	(void) show(setup,
				"SELECT number, rule FROM " LATEST ", unnest(rules) WITH ORDINALITY AS r (rule, number)",
				NULL);
	nodes = sql_value(&setup->local, "SELECT string_agg(node_id::text, ', ') FROM paxoskv.stat_configuration"
									 " WHERE overridden ~ 'pg_hba[.]conf'");
	if (nodes[0] != '\0')
		remark("these nodes have rules of their own before the shared ones: %s", nodes);
	return EXIT_DONE;
}

/* Returns the number of the shared rule that has this text or number, or "". */
static const char *find_rule(struct connection *connection, const char *rule)
{
	return sql_value(connection,
					 "SELECT n FROM " LATEST ", unnest(rules) WITH ORDINALITY AS r (rule, n) WHERE " SQUEEZED(
						 "$1") " IN (n::text, " SQUEEZED("rule") ")",
					 rule);
}

#define MAP_OF(line) "substring(" line " FROM '^map\\s+\"?([^\\s\"]+)')"
#define LACKS_MAP(rules) "NOT EXISTS (SELECT FROM unnest(" rules ") AS rule WHERE " MAP_OF("rule") " = map)"
#define IS_NEW_RULE SQUEEZED("rule") " NOT IN (SELECT " SQUEEZED("known") " FROM unnest(rules) AS known)"

/*
 * A rule is of no use without its user map.  So a map that the rules name, but do not have, keeps its shared lines.  If it has none, only a
 * new rule brings in this node's, because they may have been withdrawn.
 */
static enum exit_status change_rules(struct setup *setup, struct connection *connection, const char *rules,
									 const char *first, const char *second)
{
	static const char missing[] =
		"SELECT line FROM unnest(rules || ARRAY(SELECT '" SHARED_MAP_PREFIX "' || own"
		" FROM string_to_table($3, E'\\n') AS own)) WITH ORDINALITY AS l (line, n), " MAP_OF(
			"line") " AS map"
					" WHERE map IN (SELECT substring(rule FROM '\\s\"?map=\"?([^\\s\",]+)') FROM "
					"unnest(wanted) AS rule"
					" WHERE n <= cardinality(rules) OR " IS_NEW_RULE
					" AND " LACKS_MAP("rules") ")"
											   " AND " LACKS_MAP("wanted") " ORDER BY n";

	return change(
		setup, connection, "settings",
		keep_format("(SELECT wanted || ARRAY(%s) FROM (SELECT %s AS wanted) AS given)", missing, rules),
		VALUES(first, second, strstr(first, "map=") != NULL ? rules_read_own_maps(&setup->local) : ""));
}

/* Adding a rule again only moves it, so a script can be repeated. */
static enum exit_status add_rule(struct setup *setup)
{
	const struct arguments *arguments = setup->arguments;
	const char *position = arguments->count > 1 ? arguments->words[1] : NULL;
	struct connection *connection;

	if (position != NULL && !check_number(position, "the position"))
		return EXIT_NOT_DONE;
	connection = shared_connect_for_change(setup);
	if (position == NULL)
		position = find_rule(connection, arguments->words[0]);
	return change_rules(
		setup, connection,
		"ARRAY(SELECT rule FROM (SELECT rule, row_number() OVER (ORDER BY n) FROM unnest(rules) WITH "
		"ORDINALITY AS r (rule, n) WHERE " SQUEEZED("rule") " <> " SQUEEZED(
			"$1") " UNION ALL SELECT btrim($1), nullif($2::text, '')::numeric - 0.5) AS r (rule, n) ORDER BY "
				  "n)",
		arguments->words[0], position);
}

static enum exit_status remove_rule(struct setup *setup)
{
	struct connection *connection = shared_connect_for_change(setup);
	const char *number = find_rule(connection, setup->arguments->words[0]);

	if (number[0] == '\0')
		setup_fail(
			"there is no such shared rule\nHINT:  \"paxosctl rules\" lists them. To overrule a line of the "
			"nodes' own files, add a rule with the method \"reject\".");
	/* Another change may come first, and the number would then mean another rule. */
	return change(setup, connection, "settings", "array_remove(rules, $1::text)",
				  VALUES(sql_value(connection, "SELECT rules[$1::int] FROM " LATEST, number)));
}

static enum exit_status set_rules(struct setup *setup)
{
	const char *path = setup->arguments->words[0];
	char *copy = copy_text(read_required_file(strcmp(path, "-") == 0 ? "/dev/stdin" : path));
	const char *text = keep_text(copy);
	const char *rules = "";

	/* With CR for line ends, a comment would otherwise swallow all rules after it. */
	for (char *at = copy; (at = strchr(at, '\r')) != NULL; at++)
		*at = at[1] == '\n' ? ' ' : '\n';
	text += strncmp(text, "\xEF\xBB\xBF", 3) == 0 ? 3 : 0;
	for (const char *rule; (rule = rules_next(&text)) != NULL;)
		if (rule[0] != '\0')
			rules = append_element(rules, rule);
	return change_rules(setup, shared_connect_for_change(setup), "$1::text::text[]",
						keep_format("{%s}", rules), "");
}

/* ---------------------------------------------------------------- earlier versions */

static enum exit_status list_versions(struct setup *setup)
{
	static const char text[] =
		"SELECT version, date_trunc('second', changed_at) AS changed_at, changed_by, "
		"coalesce(nullif(array_to_string("
		"ARRAY(SELECT '-' || item FROM unnest(earlier) AS item WHERE item <> ALL (items)) ||"
		" ARRAY(SELECT '+' || item FROM unnest(items) AS item WHERE item <> ALL (earlier)), '; '), ''),"
		" CASE WHEN items = earlier THEN 'none' ELSE 'the order of the rules' END) AS changes"
		" FROM (SELECT *, settings || rules AS items,"
		" lag(settings || rules, 1, '{}') OVER (ORDER BY version) AS earlier FROM "
		"paxoskv.shared_configuration) AS v"
		" WHERE version > 0 ORDER BY 1";

	return show(setup, text, NULL);
}

static const PGresult *read_version(struct connection *connection, const char *version)
{
	const PGresult *row = sql_rows(
		connection, "SELECT settings, rules FROM paxoskv.shared_configuration WHERE version = $1::numeric",
		version);

	if (PQntuples(row) == 0)
		setup_fail("there is no version %s\nHINT:  \"paxosctl config-history\" lists the last 100.", version);
	return row;
}

/* CF8: the latest version may be the reason why the cluster cannot record a change.  The nodes may be restarting meanwhile. */
static void restore_without_primary(struct setup *setup, const char *version)
{
	static const char order[] = "SELECT paxoskv.restore_configuration($1::bigint)";
	/* A node has the state "primary" as soon as it is elected, but primary_id names it only once its term is established. */
	static const char can_record[] =
		"SELECT quorum AND (NOT current_setting('paxoskv.physical')::boolean OR EXISTS (SELECT FROM "
		"paxoskv.stat_physical WHERE state = 'primary' AND node_id = primary_id)) FROM @paxos_status()";
	struct connection *any = shared_connect(setup);
	int64_t until = now_ms() + 3 * timeout_of(setup->arguments);

	/* The nodes need a moment to notice that the primary has died. */
	for (; sql_is_true(any, can_record); setup_pause())
		if (shared_try_writable(setup) != NULL || now_ms() >= until)
			return;
	(void) read_version(any, version);
	(void) sql_rows(any, order, version);
	setup_note_change();
	remark("the cluster has no primary or no majority, so each node restores version %s by itself", version);
	for (; first_value(sql_try(any, can_record))[0] != 't'; setup_pause())
		if (now_ms() < until)
			(void) sql_try(any, order, version);
		else
			setup_fail(
				"the cluster cannot record the change yet\nDETAIL:  The nodes that have heard of it keep "
				"version %s meanwhile.\n"
				"HINT:  If a setting needs a restart, restart each node by hand. See \"paxosctl health\".",
				version);
}

static enum exit_status restore_version(struct setup *setup)
{
	const char *version = setup->arguments->words[0];
	struct connection *connection;
	const PGresult *row;

	if (!check_number(version, "the version"))
		return EXIT_NOT_DONE;
	restore_without_primary(setup, version);
	connection = shared_connect_for_change(setup);
	row = read_version(connection, version);
	return change(setup, connection, "$1::text::text[]", "$2::text::text[]",
				  VALUES(PQgetvalue(row, 0, 0), PQgetvalue(row, 0, 1)));
}

/* ---------------------------------------------------------------- the commands */

#define SETUP_COMMAND(name, function)                                                                        \
	enum exit_status name(struct session *session, const struct arguments *arguments)                        \
	{                                                                                                        \
		return setup_run(session, arguments, function);                                                      \
	}

SETUP_COMMAND(run_settings, list_settings)
SETUP_COMMAND(run_settings_set, set_settings)
SETUP_COMMAND(run_settings_reset, reset_settings)
SETUP_COMMAND(run_rules, list_rules)
SETUP_COMMAND(run_rules_add, add_rule)
SETUP_COMMAND(run_rules_remove, remove_rule)
SETUP_COMMAND(run_rules_set, set_rules)
SETUP_COMMAND(run_config_history, list_versions)
SETUP_COMMAND(run_config_restore, restore_version)
