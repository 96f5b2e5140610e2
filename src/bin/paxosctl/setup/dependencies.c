/*
 * dependencies.c - lists all that a member depends on outside its data directory, and that the joining machine lacks.
 *
 * A standby replays without most of these, and would fail only as the primary.  Something is an obstacle if this server could not
 * start, copy the data or read it.  The rest gets a warning.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "say.h"
#include "setup.h"

/* SQL cannot tell the server's PATH. */
#define PROGRAM_PATH ".:/usr/local/bin:/usr/local/sbin:/usr/bin:/usr/sbin:/bin"
#define WORD_SEPARATORS " \t'\"=;&|()<>`"
/* The part of a collation's version that belongs to its library. */
#define LIBRARY_VERSION(function) "substring(" function "(oid) FROM '^\\d+[.]\\d+')"

struct survey
{
	struct setup *setup;
	const struct node_spec *node;
	const char *library_path;
	const char *reported;
	int n_obstacles;
};

/* "user" is what needs the thing.  Each problem is reported only for the first. */
static void report(struct survey *survey, bool is_obstacle, const char *problem, const char *user,
				   const char *hint)
{
	if (strstr(survey->reported, problem) != NULL)
		return;
	survey->reported = keep_format("%s\n%s", survey->reported, problem);
	survey->n_obstacles += is_obstacle;
	complain("%s%s\nDETAIL:  The cluster needs it for %s.\nHINT:  %s",
			 is_obstacle ? "" : "WARNING:  ", problem, user, hint);
}

/* ---------------------------------------------------------------- files */

/* A name without a slash is looked up in the directories.  Relative paths begin in the server's data directory. */
static bool has_file(struct connection *server, const char *name, const char *directories)
{
	static const char text[] = "SELECT true FROM string_to_table($2, ':') AS directory, "
							   "unnest('{\"\",.so}'::text[]) AS suffix, pg_config AS l, pg_config AS s,"
							   " replace(replace(CASE WHEN $1 ~ '/' THEN $1 ELSE directory || '/' || $1 END, "
							   "'$libdir', l.setting), '$sharedir', s.setting) AS path"
							   " WHERE l.name = 'PKGLIBDIR' AND s.name = 'SHAREDIR' AND (pg_stat_file(path "
							   "|| suffix, true)).size >= 0 LIMIT 1";

	return first_value(sql_try(server, text, name, directories))[0] == 't';
}

/* The name need not be that of a file at all, because only what the member has can be missing. */
static void check_file(struct survey *survey, bool is_obstacle, const char *name, const char *directories,
					   const char *user)
{
	if (name[0] != '\0' && has_file(&survey->setup->member, name, directories) &&
		!has_file(&survey->setup->local, name, directories))
		report(survey, is_obstacle, keep_format("this machine lacks \"%s\"", name), user,
			   "Install, copy or mount it here, and make it accessible to the server's user.");
}

/* Each word may be a program or a path.  Of one that has a placeholder or a variable, only the directories before that are known. */
static void check_command(struct survey *survey, const char *command, const char *user)
{
	for (size_t length; *(command += strspn(command, WORD_SEPARATORS)) != '\0'; command += length)
	{
		size_t known = strcspn(command, WORD_SEPARATORS "%$");

		length = strcspn(command, WORD_SEPARATORS);
		while (known < length && known > 0 && command[known - 1] != '/')
			known--;
		check_file(survey, false, keep_format("%.*s", (int) known, command), PROGRAM_PATH, user);
	}
}

/* PostgreSQL does not start with a rule whose list of names is missing. */
static void check_rules(struct survey *survey)
{
	const char *directory = directory_of(sql_setting(&survey->setup->local, "hba_file"));
	const char *rules = rules_read_copies(survey->setup, survey->node);
	bool is_quoted = false;

	for (const char *at = rules; *at != '\0'; at++)
	{
		const char *path;

		is_quoted ^= *at == '"';
		if (is_quoted || strchr(" \t,", at[0]) == NULL || at[1] != '@')
			continue;
		path = keep_format("%s%.*s", at[2] == '/' ? "" : directory, (int) strcspn(at + 2, " \t,\n"), at + 2);
		if (strchr(path, '"') == NULL && eaccess(path, R_OK) != 0)
			report(survey, true, keep_format("this machine lacks \"%s\"", path), "a rule of pg_hba.conf",
				   "Copy it from a member, and make it readable for the server's user.");
	}
}

static bool can_create(const char *path)
{
	while (eaccess(path, F_OK) != 0 && errno == ENOENT)
		path = strrchr(path, '/') > path ? keep_format("%.*s", (int) (strrchr(path, '/') - path), path) : "/";
	return eaccess(path, W_OK | X_OK) == 0;
}

/* A link that this server already has decides where the copy goes. */
static void check_tablespaces(struct survey *survey)
{
	struct setup *setup = survey->setup;
	const PGresult *rows = sql_rows(
		&setup->member,
		"SELECT path, 'pg_tblspc/' || oid, format('tablespace \"%s\"', spcname),"
		" format('%s/PG_%s_%s', path, current_setting('server_version_num')::int / 10000, catalog_version_no)"
		" FROM pg_tablespace, pg_tablespace_location(oid) AS path, pg_control_system() WHERE path LIKE '/%'");

	for (int i = 0; i < PQntuples(rows); i++)
	{
		const char *path = PQgetvalue(rows, i, 0);
		const char *link = local_path(setup, PQgetvalue(rows, i, 1));
		const char *hint = keep_format(
			"Provide it as an empty directory of the server's user, or make \"%s\" a symbolic link to one.",
			link);

		if (local_has_file(setup, link) ||
			sql_is_true(&setup->local,
						"SELECT true FROM pg_tablespace WHERE pg_tablespace_location(oid) = $1", path))
			continue;
		if (local_has_file(setup, PQgetvalue(rows, i, 3)))
			report(survey, true, keep_format("directory \"%s\" has the files of another server", path),
				   PQgetvalue(rows, i, 2), hint);
		else if (!can_create(path))
			report(survey, true, keep_format("the server's user cannot write to directory \"%s\"", path),
				   PQgetvalue(rows, i, 2), hint);
		else if (!local_has_file(setup, path))
			report(survey, false, keep_format("directory \"%s\" is missing, and will be created", path),
				   PQgetvalue(rows, i, 2), "If it belongs on a disk of its own, mount that first.");
	}
}

/* ---------------------------------------------------------------- locales */

#define TRY_LOCALE "SELECT set_config('lc_time', $1, true)"

/* An object that uses such a locale is broken already, and would be no more so here. */
static bool member_lacks_locale(struct connection *member, const char *locale)
{
	return sql_try(member, TRY_LOCALE, locale) == NULL && strcmp(member->sqlstate, "22023") == 0;
}

static void check_locale(struct survey *survey, bool is_obstacle, const char *locale, const char *user)
{
	if (sql_try(&survey->setup->local, TRY_LOCALE, locale) == NULL)
		report(survey, is_obstacle, keep_format("this machine lacks the locale \"%s\"", locale), user,
			   "Install it, and restart PostgreSQL.");
}

/* Each row has its user, two locales, a provider, and that one's version.  With another version, the copied indexes could miss rows. */
static void check_collations(struct survey *survey, const PGresult *rows)
{
	static const char text[] = "SELECT version FROM (SELECT " LIBRARY_VERSION(
		"pg_collation_actual_version") " AS version FROM pg_collation WHERE collprovider::text = $1) AS own "
									   "WHERE version "
									   "IS NOT NULL LIMIT 1";

	for (int i = 0; i < PQntuples(rows); i++)
	{
		const char *user = PQgetvalue(rows, i, 0);
		const char *version =
			PQgetisnull(rows, i, 4) ? "" : sql_value(&survey->setup->local, text, PQgetvalue(rows, i, 3));

		for (int column = 1; column <= 2; column++)
			if (!member_lacks_locale(&survey->setup->member, PQgetvalue(rows, i, column)))
				check_locale(survey, true, PQgetvalue(rows, i, column), user);
		if (version[0] != '\0' && strcmp(version, PQgetvalue(rows, i, 4)) != 0)
			report(survey, true,
				   keep_format("this machine has version %s of a collation library instead of %s, so indexes "
							   "could give wrong results",
							   version, PQgetvalue(rows, i, 4)),
				   user, "Use the same release of the operating system on all nodes.");
	}
}

/* ---------------------------------------------------------------- settings */

static bool has_suffix(const char *name, const char *suffix)
{
	return strlen(name) >= strlen(suffix) && strcmp(name + strlen(name) - strlen(suffix), suffix) == 0;
}

/* If the value is only that of a role or a database, the server starts and accepts other logins without what it names. */
static void check_setting(struct survey *survey, const char *name, const char *value, bool is_global)
{
	const char *user = keep_format("the setting %s", name);

	if (strncmp(name, "lc_", strlen("lc_")) == 0)
		check_locale(survey, is_global, value, user);
	else if (has_suffix(name, "_command"))
		check_command(survey, value, user);
	else if (strcmp(name, "timezone_abbreviations") == 0)
		check_file(survey, is_global, value, "$sharedir/timezonesets", user);
	else if (has_suffix(name, "file"))
		check_file(survey, false, value, ".", user);
	else if (has_suffix(name, "_preload_libraries") || has_suffix(name, "_library"))
		for (const char *item; (item = next_item(&value, ',')) != NULL;)
			check_file(survey, is_global && has_suffix(name, "_libraries"),
					   item[0] == '"' ? next_item(&(const char *){item + 1}, '"') : item,
					   survey->library_path, user);
}

static void check_settings(struct survey *survey)
{
	const PGresult *copied = survey->node->settings;
	/* A default needs no line in any file.  A database's values are in its own encoding, so only those that may name something are read. */
	const PGresult *others =
		sql_try(&survey->setup->member,
				"SELECT DISTINCT split_part(item, '=', 1), substr(item, strpos(item, '=') + 1) FROM "
				"pg_db_role_setting, unnest(setconfig) AS item WHERE $1::boolean"
				" AND split_part(item, '=', 1) ~ '^lc_|(_command|_file|_librar(y|ies)|_abbreviations)$'"
				" UNION SELECT name, regexp_replace(setting, '^FILE:', '') FROM pg_settings WHERE name = "
				"'krb_server_keyfile' AND source = 'default'",
				survey->node->is_physical ? "true" : "false");

	for (int i = 0; i < PQntuples(copied); i++)
		check_setting(survey, PQgetvalue(copied, i, 0),
					  settings_choose_value(survey->setup, survey->node, PQgetvalue(copied, i, 0)), true);
	for (int i = 0; i < PQntuples(others); i++)
		check_setting(survey, PQgetvalue(others, i, 0), PQgetvalue(others, i, 1), false);
}

/* Settings that name a file are not copied, because the server might not start without it. */
static void check_uncopied_files(struct survey *survey)
{
	static const char text[] =
		"SELECT name FROM (SELECT DISTINCT ON (1) lower(name) AS name, setting, sourcefile FROM "
		"pg_file_settings ORDER BY 1, seqno DESC) AS last"
		" WHERE name ~ '^(" FILE_SETTINGS ")$' AND setting <> '' AND " SETTING_LAYER " <> 'shared'"
		" AND name !~ "
		"'^((data|paxoskv[.]log)_directory|(hba|ident|external_pid|promote_trigger|ssl_key|paxoskv[.](secret|"
		"tls_cert|tls_key|tls_ca))_file)$'"
		" AND (name <> 'ssl_cert_file' OR setting <> current_setting('paxoskv.tls_cert_file'))";
	struct setup *setup = survey->setup;
	const PGresult *rows = sql_rows(&setup->member, text);

	for (int i = 0; i < PQntuples(rows); i++)
	{
		const char *name = PQgetvalue(rows, i, 0);

		if (strcmp(name, "ssl_cert_file") == 0 && !settings_keep_certificate(setup))
			report(
				survey, false,
				"this server has no certificate of its own for clients, and will get one from paxoskv's CA",
				"any clients that verify the member's present certificate",
				"Get a certificate for this machine from the same CA, set ssl_cert_file, ssl_key_file and "
				"ssl, and reload.");
		else if (strcmp(name, "ssl_cert_file") != 0 &&
				 !sql_is_true(&setup->local, "SELECT true FROM pg_file_settings WHERE lower(name) = $1",
							  name))
			complain("WARNING:  the cluster's servers set %s, but this one does not\n"
					 "HINT:  If this server needs what that names, as for logins, copy it here and set it.",
					 name);
	}
}

/* ---------------------------------------------------------------- databases */

/* Each row has a name and a version. */
static void check_extensions(struct survey *survey, const PGresult *rows, const char *user)
{
	static const char text[] = "SELECT default_version FROM pg_available_extensions WHERE name = $1";

	for (int i = 0; i < PQntuples(rows); i++)
	{
		const char *name = PQgetvalue(rows, i, 0);
		const PGresult *own = sql_rows(&survey->setup->local, text, name);
		const char *theirs = sql_value(&survey->setup->member, text, name);
		const char *hint = keep_format("Install its package here, in version %s.",
									   theirs[0] != '\0' ? theirs : PQgetvalue(rows, i, 1));

		if (PQntuples(own) == 0)
			report(survey, true, keep_format("extension \"%s\" is not available on this server", name), user,
				   hint);
		else if (theirs[0] != '\0' && strcmp(first_value(own), theirs) != 0)
			report(survey, false, keep_format("this server has another version of extension \"%s\"", name),
				   user, hint);
	}
}

static void check_database(struct survey *survey, struct connection *database, const char *user)
{
	static const char collations[] =
		"SELECT format('collation \"%s\" in database \"%s\"', collname, current_database()), collcollate, "
		"collctype, collprovider, " LIBRARY_VERSION(
			"pg_collation_actual_version") " FROM pg_collation AS c WHERE EXISTS (SELECT FROM pg_depend "
										   "WHERE (refclassid, "
										   "refobjid) = (c.tableoid, c.oid))";
	static const char files[] =
		"SELECT probin, $1::text, 'a function' FROM pg_proc AS p WHERE probin IS NOT NULL AND oid >= 16384"
		" AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (p.tableoid, p.oid, 'e'))"
		" UNION SELECT file, '$sharedir/tsearch_data', 'a text search dictionary' FROM pg_ts_dict AS d,"
		" pg_ls_dir((SELECT setting || '/tsearch_data' FROM pg_config WHERE name = 'SHAREDIR'), true, false) "
		"AS file"
		" WHERE d.oid >= 16384 AND strpos(dictinitoption, quote_literal(split_part(file, '.', 1))) > 0"
		" UNION SELECT option_value, '.', 'a foreign table' FROM pg_foreign_table, "
		"pg_options_to_table(ftoptions) WHERE option_name = 'filename'";
	const PGresult *rows = sql_rows(database, files, survey->library_path);

	check_extensions(survey, sql_rows(database, "SELECT extname, extversion FROM pg_extension"), user);
	check_collations(survey, sql_rows(database, collations));
	for (int i = 0; i < PQntuples(rows); i++)
		check_file(survey, false, PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1),
				   keep_format("%s in %s", PQgetvalue(rows, i, 2), user));
}

static void check_all_databases(struct survey *survey)
{
	struct setup *setup = survey->setup;
	const PGresult *rows = sql_rows(
		&setup->member,
		"SELECT format('database \"%s\"', datname), datcollate, datctype, datlocprovider, " LIBRARY_VERSION(
			"pg_database_collation_actual_version") ", datname, datallowconn AND datconnlimit <> -2 FROM "
													"pg_database");

	check_collations(survey, rows);
	setup->watcher = connection_duplicate(&setup->member, "");
	setup->watcher.accepts_plain_server = true;
	/* Not every encoding can be converted to UTF8. */
	connection_set(&setup->watcher, "client_encoding", "SQL_ASCII");
	for (int i = 0; i < PQntuples(rows); i++)
	{
		if (PQgetvalue(rows, i, 6)[0] != 't')
			continue;
		connection_set(&setup->watcher, "dbname", PQgetvalue(rows, i, 5));
		check_database(survey, &setup->watcher, PQgetvalue(rows, i, 0));
		connection_leave(&setup->watcher, NULL);
	}
}

/* Outside physical mode, the server creates only the database for the keys. */
static void check_replicated_database(struct survey *survey)
{
	struct connection *member = &survey->setup->member;

	check_collations(survey, sql_rows(member, "SELECT 'its database', datcollate, datctype, NULL, NULL FROM "
											  "pg_database WHERE datname = current_database()"));
}

void dependencies_check(struct setup *setup, const struct node_spec *node)
{
	struct survey survey = {
		setup, node,
		keep_format("%s:$libdir/plugins", settings_choose_value(setup, node, "dynamic_library_path")), "", 0};

	check_settings(&survey);
	check_uncopied_files(&survey);
	check_rules(&survey);
	if (node->is_physical)
	{
		check_all_databases(&survey);
		check_tablespaces(&survey);
	}
	else
		check_replicated_database(&survey);
	if (survey.n_obstacles > 0)
		setup_fail("found %d obstacle%s to joining", survey.n_obstacles, survey.n_obstacles > 1 ? "s" : "");
}
