/*
 * server.c - finds the local server, takes on its user's identity, reads its configuration, and restarts it.
 *
 * Under sudo, only the join file and the service manager get root's privileges.  All other paths and programs are named by the server,
 * and are therefore used as its user.
 */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "child.h"
#include "say.h"
#include "setup.h"

#define SERVER_USER "postgres"
/* A restart command may return this long before the server appears. */
#define START_MS 15000
/* A server that restarts itself is away for about a second. */
#define SELF_RESTART_MS 3000
/* A query that fails this often in a row, on a server that is up, has not merely met a restart. */
#define RECOVERY_RETRIES 10

/* ---------------------------------------------------------------- connecting */

void local_act_as_caller(bool as_caller)
{
	const struct passwd *user;

	if (getuid() != 0)
		return;
	if (as_caller)
	{
		setup_check(seteuid(0) == 0 && setegid(getgid()) == 0, "switch to user", "root");
		/* Root's programs must not load anything from the other user's home directory. */
		setenv("HOME", (user = getpwuid(0)) != NULL ? user->pw_dir : "/", true);
		return;
	}
	if ((user = getpwnam(SERVER_USER)) == NULL)
		setup_fail("there is no user \"" SERVER_USER
				   "\"\nHINT:  Run paxosctl as the user that owns the data directory.");
	/* libpq fails if it cannot look for certificates in the home directory. */
	setenv("HOME", user->pw_dir, true);
	setup_check(initgroups(user->pw_name, user->pw_gid) == 0 && setegid(user->pw_gid) == 0 &&
					seteuid(user->pw_uid) == 0,
				"switch to user", SERVER_USER);
}

void local_use_database(struct setup *setup, const char *database)
{
	connection_leave(&setup->local, NULL);
	connection_set(&setup->local, "dbname", database);
}

bool local_use_any_database(struct setup *setup, const char *preferred)
{
	const char *const names[] = {preferred, connection_setting(&setup->session->connection, "dbname"),
								 "postgres", "template1"};

	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
	{
		if (i > 0 && strcmp(names[i], preferred) == 0)
			continue;
		local_use_database(setup, names[i]);
		if (sql_try_connect(&setup->local))
			return true;
	}
	return false;
}

/* Waits while the server is starting or recovering, and until that time for it to appear.  Returns whether it is up. */
static bool await_server(struct setup *setup, int64_t until)
{
	const struct node *node = &setup->local.nodes[0];
	const char *const keywords[] = {"host", "port", "user", "dbname", "options", NULL};
	const char *const values[] = {node->host,
								  node->port,
								  connection_setting(&setup->local, "user"),
								  "template1",
								  "-c paxoskv.relay=off",
								  NULL};
	int64_t show_ms = now_ms() + START_MS;
	PGPing state;

	for (; (state = PQpingParams(keywords, values, false)) == PQPING_REJECT ||
		   (state != PQPING_OK && now_ms() < until);
		 setup_pause())
		if (state == PQPING_REJECT && now_ms() >= show_ms)
		{
			remark("waiting for the server to accept connections");
			show_ms = NEVER;
		}
	return state == PQPING_OK;
}

/*
 * Waits until an archive recovery has ended or has paused at its target.  Before that, a restored node may restart at any moment to raise a
 * setting, so no other query is safe.  recovery.signal is no guide, because PostgreSQL removes it before the recovery's last checkpoint.
 */
static void await_recovery(struct setup *setup)
{
	static const char *const is_replaying[] = {
		"SELECT CASE WHEN pg_is_in_recovery() AND (pg_stat_file('standby.signal', true)).size IS NULL"
		" THEN pg_get_wal_replay_pause_state() <> 'paused' END",
		NULL};
	bool has_remarked = false;

	for (int failures = 0;; setup_pause())
	{
		const PGresult *row = sql_run(&setup->local, failures < RECOVERY_RETRIES, is_replaying);

		failures = row == NULL ? failures + 1 : 0;
		if (row == NULL && !await_server(setup, now_ms() + START_MS))
			setup_fail("the server has stopped\nHINT:  Its log says why. Start it, and repeat this command.");
		if (row != NULL && first_value(row)[0] != 't')
			return;
		if (row != NULL && !has_remarked)
			remark("waiting for the recovery to reach its target");
		has_remarked |= row != NULL;
	}
}

static void connect_locally(struct setup *setup)
{
	struct connection *local = &setup->local;
	const char *host;

	*local = connection_duplicate(&setup->session->connection, SETUP_OPTIONS);
	local->accepts_plain_server = true;
	host = local->nodes[0].host != NULL ? local->nodes[0].host : local->nodes[0].hostaddr;
	if (local->n_nodes > 1 || (host != NULL && host[0] != '/' && !host_is_loopback(host)))
		setup_fail("this command sets up the local server, but the connection options name another "
				   "host\nHINT:  Omit --host, and unset PGHOST and PGSERVICE.");
	if (!local_use_any_database(setup, "postgres") &&
		(!await_server(setup, now_ms() + SELF_RESTART_MS) || !local_use_any_database(setup, "postgres")))
		setup_fail("could not connect to the local server: %s\nHINT:  Start PostgreSQL, and run this command "
				   "with sudo or as the server's user. Use --port if it is not the default one, and "
				   "--dbname if only some databases admit that user.",
				   local->nodes[0].trouble);
	if (strcmp(PQparameterStatus(local->server, "is_superuser"), "on") != 0)
		setup_fail("role \"%s\" is not a superuser\nHINT:  Run this command with sudo, or use --username.",
				   PQuser(local->server));
	await_recovery(setup);
}

/* PostgreSQL also reports an error for a setting that merely awaits a restart, or names an object that only other databases have. */
const char *local_find_broken_line(struct setup *setup)
{
	static const char text[] =
		"SELECT format('line %s of \"%s\": %s', sourceline, sourcefile, concat_ws(': ', name, error)) FROM "
		"pg_file_settings AS f"
		" WHERE error IS NOT NULL AND sourcefile IS NOT NULL"
		" AND (name ~* '^(default_(table|text_search)|temp_tablespaces)') IS NOT TRUE AND NOT EXISTS"
		" (SELECT FROM pg_settings AS s WHERE lower(s.name) = lower(f.name) AND context = 'postmaster')"
		" UNION ALL SELECT concat(" RULE_PLACE
		", ': ', error) FROM pg_hba_file_rules AS r WHERE type IS NULL";

	return sql_value(&setup->local, text);
}

static void check_server(struct setup *setup)
{
	struct connection *local = &setup->local;
	const char *version =
		sql_value(local, "SELECT default_version FROM pg_available_extensions WHERE name = 'paxoskv'");
	const char *error = local_find_broken_line(setup);

	if (strcmp(version, VERSION) != 0)
		setup_fail(
			"paxoskv " VERSION " is not installed for this server, which runs PostgreSQL %d%s%s\nHINT:  "
			"Install the same version of the extension and of paxosctl.",
			PQserverVersion(local->server) / 10000, version[0] != '\0' ? " and has paxoskv " : "", version);
	if (error[0] != '\0')
		setup_fail("the server's configuration has an error in %s\nHINT:  Correct it first, or the server "
				   "could not be restarted.",
				   error);
}

void local_open(struct setup *setup)
{
	struct stat status;

	if (setup->session->at_prompt)
		setup_fail("this command cannot run at the prompt or in a script of paxosctl");
	local_act_as_caller(false);
	connect_locally(setup);
	setup->config_file = sql_setting(&setup->local, "config_file");
	setup->data_directory = sql_setting(&setup->local, "data_directory");
	if (stat(local_path(setup, "postmaster.pid"), &status) != 0 || status.st_uid != geteuid())
		setup_fail("the server in \"%s\" does not run as this user on this machine\nHINT:  Run paxosctl as "
				   "the user that owns that directory.",
				   setup->data_directory);
	setup->lock = open(setup->data_directory, O_RDONLY | O_CLOEXEC);
	if (flock(setup->lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
		setup_fail("another paxosctl is setting up the server in \"%s\"", setup->data_directory);
	if (!setup->must_close)
		check_server(setup);
}

/* ---------------------------------------------------------------- its state */

bool local_has_file(const struct setup *setup, const char *name)
{
	return eaccess(local_path(setup, name), F_OK) == 0;
}

bool local_is_preloaded(struct setup *setup)
{
	return !local_has_file(setup, RESTORED_FILE) &&
		   sql_is_true(
			   &setup->local,
			   "SELECT true FROM pg_settings WHERE name = 'paxoskv.node_id' AND context = 'postmaster'");
}

bool local_runs_physical_mode(struct setup *setup)
{
	return local_is_preloaded(setup) && sql_is_physical(&setup->local);
}

bool local_is_witness(struct setup *setup)
{
	return first_value(sql_try(
			   &setup->local,
			   "SELECT current_setting('paxoskv.witness', true) = 'on' AND pg_is_in_recovery()"))[0] == 't';
}

bool local_is_standby(struct setup *setup)
{
	return sql_is_true(&setup->local, "SELECT pg_is_in_recovery()");
}

void local_refuse_standby(struct setup *setup)
{
	if (local_is_standby(setup))
		setup_fail(
			"this server is a standby\nHINT:  Run \"init\" on its primary, and \"join\" on empty servers.");
}

/* local_open() has waited for the recovery, so a server that is still in it has paused.  With both signal files, a server is a standby. */
bool local_is_at_recovery_target(struct setup *setup)
{
	return local_has_file(setup, "recovery.signal") && !local_has_file(setup, "standby.signal") &&
		   local_is_standby(setup);
}

void local_plan_end_of_recovery(struct setup *setup)
{
	plan_statement(setup, PROMOTE,
				   keep_format("end the recovery, after the last commit at %s",
							   sql_value(&setup->local, "SELECT pg_last_xact_replay_timestamp()")));
}

bool local_has_extension(struct setup *setup)
{
	return local_is_preloaded(setup) && setup->local.version[0] != '\0';
}

static bool runs_in_database(struct setup *setup, const char *database)
{
	if (!sql_is_true(&setup->local, "SELECT true FROM pg_database WHERE datname = $1", database))
		return false;
	local_use_database(setup, database);
	if (setup->must_close && !sql_try_connect(&setup->local))
	{
		complain("WARNING:  the cluster will not be told that this node leaves: %s\n"
				 "HINT:  If it goes on, run \"paxosctl members remove\" on another node.",
				 setup->local.nodes[0].trouble);
		(void) local_use_any_database(setup, "postgres");
		return false;
	}
	return local_has_extension(setup);
}

bool local_enter_database(struct setup *setup, const char *database)
{
	const char *current = sql_setting(&setup->local, "paxoskv.database");

	if (strcmp(current, database) != 0 && runs_in_database(setup, current))
		setup_fail("paxoskv is already running on this server, in database \"%s\"\nHINT:  To use database "
				   "\"%s\" instead, first see \"Leaving\" in the manual.",
				   current, database);
	return runs_in_database(setup, database) && strcmp(current, database) == 0;
}

const char *local_find_object(struct setup *setup)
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
	{
		/* The server may belong to no cluster. */
		sql_execute(&setup->local, "SET paxoskv.read_consistency = local");
		object = sql_value(&setup->local, "SELECT 'keys' FROM paxoskv.kv LIMIT 1");
		sql_execute(&setup->local, "RESET paxoskv.read_consistency");
	}
	return object;
}

const char *local_configured(struct setup *setup, const char *name)
{
	static const char text[] =
		"SELECT coalesce((SELECT setting FROM pg_settings WHERE name = $1 AND source = 'command line'),"
		" (SELECT setting FROM pg_file_settings WHERE lower(name) = $1 ORDER BY seqno DESC LIMIT 1),"
		" (SELECT boot_val FROM pg_settings WHERE name = $1))";

	return sql_value(&setup->local, text, name);
}

const char *local_plain_credential(const struct setup *setup, const char *name)
{
	return keep_format("%s" CREDENTIALS_DIRECTORY "/%s", directory_of(setup->config_file), name);
}

static const char *real_directory(const char *path)
{
	const char *real = keep_text(realpath(path, NULL));

	setup_check(real != NULL, "find directory", path);
	return keep_format("%s/", real);
}

/* The server's own key stays in backups, because a restored server could not start without it.  It admits no node without the secret. */
const char *local_credential(const struct setup *setup, const char *name)
{
	const char *private_directory = local_plain_credential(setup, PRIVATE_DIRECTORY);
	const char *data = real_directory(setup->data_directory);
	bool is_backed_up = strncmp(real_directory(directory_of(setup->config_file)), data, strlen(data)) == 0;

	if (name[0] == '\0' || strstr(name, ".crt") != NULL || strcmp(name, "server.key") == 0 ||
		(!is_backed_up && access(private_directory, F_OK) != 0))
		return local_plain_credential(setup, name);
	return keep_format("%s/%s", private_directory, name);
}

const char *local_read_credential(const struct setup *setup, const char *name)
{
	const char *text = read_optional_file(local_credential(setup, name));

	return text != NULL ? text : read_optional_file(local_plain_credential(setup, name));
}

const char *local_path(const struct setup *setup, const char *name)
{
	return name[0] == '/' ? name : keep_format("%s/%s", setup->data_directory, name);
}

/* ---------------------------------------------------------------- restarting */

static bool run_shell(const char *command, bool as_root)
{
	pid_t child;

	if (as_root)
		local_act_as_caller(true);
	/* In a session of its own, Ctrl-C cannot end a restart halfway. */
	child = child_spawn((char *const[]){"/bin/sh", "-c", (char *) command, NULL}, STDERR_FILENO,
						STDERR_FILENO, true);
	if (as_root)
		local_act_as_caller(false);
	return child_succeeds(child);
}

static const char *read_control_groups(int pid)
{
	const char *groups = read_optional_file(keep_format("/proc/%d/cgroup", pid));

	return groups != NULL ? groups : "";
}

/* pg_ctlcluster passes a restart on to systemd, which fails if it has not started that server. */
static const char *debian_command(const struct setup *setup, int pid)
{
	bool bypasses_systemd =
		access("/run/systemd/system", F_OK) == 0 && strstr(read_control_groups(pid), "/postgresql@") == NULL;
	char name[256];
	int major;
	int end = 0;

	if (sscanf(setup->config_file, "/etc/postgresql/%d/%255[^/]/postgresql.conf%n", &major, name, &end) !=
			2 ||
		setup->config_file[end] != '\0' || access("/usr/bin/pg_ctlcluster", X_OK) != 0)
		return NULL;
	return keep_format("pg_ctlcluster %s%d %s restart", bypasses_systemd ? "--skip-systemctl-redirect " : "",
					   major, quote_word(name));
}

/* A server that was started by hand may be in the control group of an unrelated service, such as sshd's. */
static const char *systemd_command(int pid)
{
	const char *groups = read_control_groups(pid);

	for (const char *line; (line = next_item(&groups, '\n')) != NULL;)
	{
		const char *unit = strrchr(line, '/');

		if (unit != NULL && strstr(unit, ".service") != NULL &&
			run_shell(keep_format("[ \"$(systemctl show -p MainPID --value -- %s 2>/dev/null)\" = %d ]",
								  quote_word(unit + 1), pid),
					  false))
			return keep_format("systemctl restart -- %s", quote_word(unit + 1));
	}
	return NULL;
}

/* pg_ctl repeats the server's last command line, which fails if that has a relative path.  Process 1 would take its container with it. */
static const char *pg_ctl_command(struct setup *setup, int pid)
{
	const char *directory = strstr(read_required_file(local_path(setup, "postmaster.opts")), " \"-D");
	const char *log = keep_text(realpath(keep_format("/proc/%d/fd/2", pid), NULL));
	const char *program =
		sql_value(&setup->local, "SELECT setting || '/pg_ctl' FROM pg_config WHERE name = 'BINDIR'");
	const char *environment =
		sql_value(&setup->local, "SELECT format('PGPORT=%s ', setting) FROM pg_settings"
								 " WHERE name = 'port' AND source = 'environment variable'");
	struct stat status;

	if (pid == 1 || (directory != NULL && directory[strspn(directory, " \"-D")] != '/'))
		setup_fail("could not find out how to restart the server\nHINT:  Give the command with "
				   "--restart-command. To restart the server yourself, give \"true\".");
	if (log == NULL || stat(log, &status) != 0 || !S_ISREG(status.st_mode) || eaccess(log, W_OK) != 0)
		log = local_path(setup, "paxoskv_restart.log");
	/* If pg_ctl gave up during a long shutdown checkpoint, the server would stay down. */
	return keep_format("%s%s restart -s -t 3600 -D %s -l %s", environment, quote_word(program),
					   quote_word(directory_of(setup->config_file)), quote_word(log));
}

/* Restoring our own changes would not bring the server back if such a value is invalid.  A shared one has passed a trial start. */
void local_check_pending_settings(struct setup *setup)
{
	static const char text[] =
		"SELECT string_agg(s.name, ', ') FROM pg_file_settings AS f JOIN pg_settings AS s"
		" ON lower(s.name) = lower(f.name) WHERE error IS NOT NULL AND context = 'postmaster'"
		" AND source NOT IN ('command line', 'override') AND f.sourcefile NOT LIKE '%/" SHARED_SETTINGS_FILE
		"'"
		" AND s.name !~ '^(paxoskv[.].*|listen_addresses|max_worker_processes|shared_preload_libraries)$'";
	const char *names = sql_value(&setup->local, text);

	if (names[0] != '\0')
		setup_fail("a restart would also apply earlier changes to these settings: %s\n"
				   "HINT:  Undo those changes, or check them and restart the server first.",
				   names);
}

/* With a search path of the user's, only the server can tell where a library is. */
void local_check_libraries(struct setup *setup, const char *libraries)
{
	static const char text[] =
		"SELECT library FROM string_to_table($1, ',') AS item, btrim(item, E' \\t\"') AS library, pg_config,"
		" regexp_replace(library, '^([$]libdir/|(?!.*/))', setting || '/') AS path"
		" WHERE name = 'PKGLIBDIR' AND $2 = '$libdir'"
		" AND pg_stat_file(path, true) IS NULL AND pg_stat_file(path || '.so', true) IS NULL";
	const char *missing =
		sql_value(&setup->local, text, libraries, local_configured(setup, "dynamic_library_path"));

	if (missing[0] != '\0')
		setup_fail("the server could not be restarted, because library \"%s\" is missing\n"
				   "HINT:  Install it, or remove it from shared_preload_libraries.",
				   missing);
}

/* A reload only logs that such a file is missing. */
static void check_ssl_file(struct setup *setup, const char *setting)
{
	const char *name = local_configured(setup, setting);

	if (name[0] != '\0' && eaccess(local_path(setup, name), R_OK) != 0)
		setup_fail("the server could not be restarted, because it cannot read \"%s\": %s\n"
				   "HINT:  Correct %s, or turn ssl off.",
				   name, strerror(errno), setting);
}

void local_check_ssl_files(struct setup *setup)
{
	if (!sql_is_true(&setup->local, "SELECT $1::boolean", local_configured(setup, "ssl")))
		return;
	check_ssl_file(setup, "ssl_cert_file");
	check_ssl_file(setup, "ssl_key_file");
	check_ssl_file(setup, "ssl_ca_file");
	check_ssl_file(setup, "ssl_crl_file");
}

const char *local_find_restart_command(struct setup *setup)
{
	const char *command = setup->arguments->option[OPTION_RESTART_COMMAND];
	int pid = atoi(read_required_file(local_path(setup, "postmaster.pid")));

	if (command == NULL && (command = systemd_command(pid)) == NULL)
		command = debian_command(setup, pid);
	setup->restarts_as_root = command != NULL;
	return command != NULL ? command : pg_ctl_command(setup, pid);
}

bool local_restart(struct setup *setup)
{
	connection_leave(&setup->local, NULL);
	return await_server(
		setup, run_shell(setup->plan.restart_command, setup->restarts_as_root) ? now_ms() + START_MS : 0);
}
