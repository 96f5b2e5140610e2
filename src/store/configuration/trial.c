/*
 * trial.c - tests whether the server would start with a version's settings.
 *
 * Asked for its shared_memory_size, a postmaster goes through the first half of a start: it checks the settings against each other, preloads
 * the libraries, and loads the certificates.  It needs a data directory that is not locked, so it gets one that has links to all files of the
 * real one, and it writes to none of them.  The checks below cover what a start does after that.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/string.h"
#include "miscadmin.h"
#include "nodes/value.h"
#include "pgtime.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/varlena.h"

#include "base/shared_files.h"
#include "libs/transport/secret.h"
#include "pg_compat.h"
#include "store/catalog/system_catalogs.h"
#include "store/configuration/document.h"
#include "store/configuration/trial.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

/* Base backups skip names that begin with "pgsql_tmp". */
#define DIRECTORY "pgsql_tmp_paxoskv_trial"
/* This variable also passes the program's path to the shell, which saves quoting it. */
#define TRIAL "PAXOSKV_TRIAL"
#define COMMAND "\"$" TRIAL "\" -D " DIRECTORY " -c log_line_prefix= -C shared_memory_size 2>&1 </dev/null"
#define LOGIN_MS 100
#define LOADED "paxoskv is loaded"
#define REJECTED "paxoskv has found no use of "

/*
 * A library that is loaded discards a setting with its prefix if it does not know the name or accept the value, and only warns.  A worker
 * cannot take on all kinds of settings, but the postmaster has tried those.
 */
static List *list_rejected(void)
{
	List *names = NIL;

	for (const ConfigVariable *line = paxoskv_settings_read_files(); line != NULL; line = line->next)
	{
		const struct config_generic *setting;

		if (line->name == NULL || strchr(line->name, '.') == NULL)
			continue;
		setting = setting_find(line->name);
		if (setting == NULL ||
			(setting->source < PGC_S_FILE && (!IsUnderPostmaster || setting->context > PGC_BACKEND)))
			names = lappend(names, makeString(line->name));
	}
	return names;
}

static void print_rejected(int code, Datum unused)
{
	ListCell *cell;

	foreach (cell, code == 0 ? list_rejected() : NIL)
		printf(REJECTED "%s\n", strVal(lfirst(cell)));
}

bool trial_is_running(void)
{
	if (getenv(TRIAL) == NULL)
		return false;
	on_proc_exit(print_rejected, 0);
	return puts(LOADED) >= 0 && fflush(stdout) == 0;
}

/* ---------------------------------------------------------------- the settings after the change */

/* Adds the file's settings, or only those that follow the line that includes the shared ones. */
static List *add_file(List *settings, const char *path, bool only_rest)
{
	FILE *file = AllocateFile(path, "r");
	ConfigVariable *first = NULL;
	ConfigVariable *last = NULL;

	if (file == NULL)
		return settings;
	for (char *line; only_rest && (line = pg_get_line(file, NULL)) != NULL;)
		only_rest = !files_is_include(line);
	(void) ParseConfigFp(file, path, 0, ERROR, &first, &last);
	(void) FreeFile(file);
	for (const ConfigVariable *line = first; line != NULL; line = line->next)
		if (!pg_str_endswith(line->filename, "/" SHARED_SETTINGS_FILE))
			settings = lappend(settings, psprintf("%s=%s", line->name, line->value));
	return settings;
}

static const char *value_of(const List *settings, const char *name, const char *value)
{
	ListCell *cell;

	foreach (cell, settings)
		if (pg_strcasecmp(setting_name(lfirst(cell)), name) == 0)
			value = strchr(lfirst(cell), '=') + 1;
	return value;
}

/*
 * Returns "name=value" for all settings of the next start.  The last one of a name counts.  The image's entry point makes its option for
 * shared_preload_libraries from the files, so a shared value of that setting is tried in any case.
 */
static List *list_settings(const List *shared)
{
	List *settings = list_concat(add_file(NIL, ConfigFileName, false), shared);
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	settings = add_file(add_file(settings, ConfigFileName, true), PG_AUTOCONF_FILENAME, false);
	for (int i = 0; i < n; i++)
		if (all[i]->source == PGC_S_ARGV && (strcmp(all[i]->name, "shared_preload_libraries") != 0 ||
											 value_of(shared, all[i]->name, NULL) == NULL))
			settings = lappend(settings,
							   psprintf("%s=%s", all[i]->name, GetConfigOption(all[i]->name, false, false)));
	return settings;
}

static long count_rows(const char *from)
{
	return list_length(catalog_query(psprintf("SELECT 1 FROM %s", from), NULL));
}

const char *trial_find_override(const List *shared, const char *name)
{
	const struct config_generic *setting = setting_find(name);

	/* This process may have the setting from a source that hides that one. */
	if (catalog_query("SELECT 1 FROM pg_db_role_setting, unnest(setconfig) AS item WHERE setrole = 0"
					  " AND setdatabase = 0 AND split_part(lower(item), '=', 1) = $1",
					  name) != NIL)
		return "ALTER ROLE ALL";
	if (strcmp(value_of(list_settings(shared), name, ""), value_of(shared, name, "")) == 0)
		return NULL;
	if (setting != NULL && setting->source == PGC_S_ARGV)
		return "the server's command line";
	return value_of(add_file(NIL, PG_AUTOCONF_FILENAME, false), name, NULL) != NULL
			   ? "ALTER SYSTEM"
			   : "a line at the end of postgresql.conf";
}

static bool is_on(const List *settings, const char *name)
{
	bool result = false;

	return parse_bool(value_of(settings, name, "off"), &result) && result;
}

/* ---------------------------------------------------------------- the first half of a start */

static void remove_directory(void)
{
	if (access(DIRECTORY, F_OK) == 0)
		(void) rmtree(DIRECTORY, true);
}

/* The links serve every relative path, except one that begins by leaving the data directory. */
static const char *anchor_path(const char *value)
{
	const char *parent = strstr(value, "../");

	return parent != NULL && parent < value + strspn(value, "./") ? psprintf("%s/%s", DataDir, value) : value;
}

/* It gets the data directory's mode, which the postmaster checks. */
static void make_directory(const List *settings)
{
	StringInfo text = makeStringInfo();
	DIR *data = AllocateDir(".");
	struct stat status;
	ListCell *cell;

	remove_directory();
	if (MakePGDirectory(DIRECTORY) != 0 || stat(".", &status) != 0 || chmod(DIRECTORY, status.st_mode) != 0)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not create directory \"%s\": %m", DIRECTORY)));
	foreach (cell, settings)
	{
		const char *name = setting_name(lfirst(cell));

		if (pg_strcasecmp(name, "data_directory") != 0 && pg_strcasecmp(name, "config_file") != 0)
			appendStringInfoString(text,
								   files_format_setting(name, anchor_path(strchr(lfirst(cell), '=') + 1)));
	}
	files_write(DIRECTORY "/postgresql.conf", text->data);
	files_write(DIRECTORY "/" PG_AUTOCONF_FILENAME, "");
	for (struct dirent *entry; (entry = ReadDir(data, ".")) != NULL;)
		if (strncmp(entry->d_name, "postmaster.", strlen("postmaster.")) != 0 &&
			strcmp(entry->d_name, DIRECTORY) != 0 &&
			symlink(psprintf("../%s", entry->d_name), psprintf(DIRECTORY "/%s", entry->d_name)) != 0 &&
			errno != EEXIST)
			ereport(ERROR, (errcode_for_file_access(),
							errmsg("could not create a symbolic link in \"%s\": %m", DIRECTORY)));
	(void) FreeDir(data);
}

/* Returns the size of the shared memory, in megabytes. */
static long run_postmaster(List **rejected)
{
	StringInfo messages = makeStringInfo();
	bool is_loaded = false;
	const char *last = "";
	FILE *pipe;

	if (setenv(TRIAL, my_exec_path, 1) != 0 || (pipe = OpenPipeStream(COMMAND, "r")) == NULL)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not execute \"%s\": %m", my_exec_path)));
	for (char *line; (line = pg_get_line(pipe, NULL)) != NULL;)
	{
		(void) pg_strip_crlf(line);
		if (strcmp(line, LOADED) == 0)
			is_loaded = true;
		else if (strncmp(line, REJECTED, strlen(REJECTED)) == 0)
			*rejected = lappend(*rejected, makeString(line + strlen(REJECTED)));
		else
			appendStringInfo(messages, " %s", last = line);
	}
	if (ClosePipeStream(pipe) != 0)
		ereport(ERROR, (errmsg("the server would not start:%s", messages->data)));
	if (!is_loaded)
		ereport(ERROR, (errmsg("the server would start without paxoskv in shared_preload_libraries")));
	return strtol(last, NULL, 10);
}

/* ---------------------------------------------------------------- the rest of a start, and logins */

/* Returns 0 if the kernel does not report that figure. */
static long read_memory_figure(const char *name)
{
	FILE *file = AllocateFile("/proc/meminfo", "r");
	long figure = 0;

	for (char *line; file != NULL && (line = pg_get_line(file, NULL)) != NULL;)
		if (strncmp(line, name, strlen(name)) == 0)
			figure = strtol(line + strlen(name), NULL, 10);
	if (file != NULL)
		(void) FreeFile(file);
	return figure;
}

static void check_memory(const List *settings, long megabytes)
{
	bool needs_huge_pages = is_on(settings, "huge_pages");
	long available = read_memory_figure(needs_huge_pages ? "Hugetlb:" : "MemTotal:") / 1024;

	if (megabytes > available)
		ereport(ERROR, (errmsg("the server would need %ld MB of shared memory, but the machine has %ld MB%s",
							   megabytes, available, needs_huge_pages ? " of huge pages" : "")));
}

static void check_minimum(const List *settings, const char *name, const char *otherwise, long needed)
{
	int value;

	if (parse_int(value_of(settings, name, otherwise), &value, 0, NULL) && value < needed)
		ereport(ERROR, (errmsg("the server needs %s to be at least %ld", name, needed)));
}

/* Physical mode raises the first three by itself. */
static void check_existing_objects(const List *settings)
{
	const char *level = value_of(settings, "wal_level", "replica");
	const char *origins = "max_active_replication_origins";

	if (GetConfigOption(origins, true, false) == NULL)
		origins = "max_replication_slots";
	if (!paxoskv_physical)
	{
		check_minimum(settings, "max_replication_slots", "10", count_rows("pg_replication_slots"));
		check_minimum(settings, "max_prepared_transactions", "0", count_rows("pg_prepared_xacts"));
		if (pg_strcasecmp(level, "minimal") == 0 && count_rows("pg_replication_slots") > 0)
			ereport(ERROR,
					(errmsg("the server needs a higher wal_level, because it has a replication slot")));
	}
	check_minimum(settings, origins, "10", count_rows("pg_replication_origin_status"));
	check_minimum(settings, "max_worker_processes", "8", Min(max_worker_processes, workers_slots_needed()));
	if (pg_strcasecmp(level, "logical") != 0 &&
		count_rows("pg_replication_slots WHERE plugin IS NOT NULL") > 0)
		ereport(ERROR,
				(errmsg("the server needs wal_level to be \"logical\", because it has a logical slot")));
}

static void check_log_directory(const List *settings)
{
	const char *directory = value_of(settings, "log_directory", "log");
	pg_time_t now = time(NULL);
	char path[MAXPGPATH] = "";

	if (!is_on(settings, "logging_collector"))
		return;
	(void) MakePGDirectory(directory);
	(void) pg_strftime(path, sizeof(path),
					   psprintf("%s/%s", directory, value_of(settings, "log_filename", "log")),
					   pg_localtime(&now, log_timezone));
	get_parent_directory(path);
	if (access(path, W_OK) != 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not write to directory \"%s\": %m", path)));
}

/* A login is a transaction too, and this limit applies to it before any option of the client does. */
static void check_login_time(const List *settings)
{
	int limit_ms;

	if (parse_int(value_of(settings, "transaction_timeout", "0"), &limit_ms, GUC_UNIT_MS, NULL) &&
		limit_ms > 0 && limit_ms < LOGIN_MS)
		ereport(ERROR,
				(errmsg("logins would fail unless transaction_timeout is 0 or at least %d ms", LOGIN_MS)));
}

/* No session could begin if one of these failed to load.  This worker is short-lived, so it can try that itself. */
static void check_libraries(const List *settings, const char *name, const char *directory)
{
	List *libraries;
	ListCell *cell;

	if (!SplitDirectoriesString(pstrdup(value_of(settings, name, "")), ',', &libraries))
		ereport(ERROR, (errmsg("invalid list syntax in parameter \"%s\"", name)));
	foreach (cell, libraries)
		load_file(psprintf("%s%s", first_dir_separator(lfirst(cell)) == NULL ? directory : "",
						   (char *) lfirst(cell)),
				  directory[0] != '\0');
}

/*
 * Any setting may decide whether a library can be found or a rule is valid, so this worker reloads its configuration from the trial's
 * directory.  Returns the names of the settings that the libraries reject.
 */
static List *begin_session(const List *settings)
{
	char *data_directory = DataDir;
	char *config_file = ConfigFileName;
	List *volatile rejected = NIL;

	PG_TRY();
	{
		DataDir = psprintf("%s/" DIRECTORY, data_directory);
		ConfigFileName = psprintf("%s/postgresql.conf", DataDir);
		ProcessConfigFile(PGC_SIGHUP);
		check_libraries(settings, "session_preload_libraries", "");
		check_libraries(settings, "local_preload_libraries", "$libdir/plugins/");
		rejected = list_rejected();
	}
	PG_FINALLY();
	{
		DataDir = data_directory;
		ConfigFileName = config_file;
	}
	PG_END_TRY();
	return rejected;
}

/* The trial opens no socket, because the running server has those.  A setting changes too if its line has been removed. */
static void check_same_sockets(const List *settings)
{
	static const char *const names[] = {"port", "listen_addresses", "unix_socket_directories",
										"unix_socket_group", "paxoskv.listen"};

	for (size_t i = 0; i < lengthof(names); i++)
	{
		const char *next = value_of(settings, names[i], NULL);

		if (next != NULL ? strcmp(next, GetConfigOption(names[i], false, false)) != 0
						 : setting_find(names[i])->source == PGC_S_FILE)
			ereport(ERROR,
					(errmsg("the new value of %s cannot be tested, so first restart that server by hand",
							names[i])));
	}
}

static int ask_passphrase(char *buffer, int size)
{
	return paxoskv_settings_passphrase_command()[0] != '\0'
			   ? paxoskv_settings_run_passphrase_command(buffer, size)
			   : 0;
}

/* Without these files, the server would start, but its consensus worker would stay dormant. */
static void check_credentials(void)
{
	uint8 secret[TRANSPORT_SECRET_MAX + 1];
	char error[TLS_ERROR_MAX];
	struct tls_options tls;
	struct tls_context *context;
	uint32 length;
	const char *trouble =
		paxoskv_secret_file[0] != '\0' ? secret_read(paxoskv_secret_file, secret, &length) : NULL;

	explicit_bzero(secret, sizeof(secret));
	if (trouble != NULL)
		ereport(ERROR, (errmsg("paxoskv.secret_file cannot be used: %s", trouble)));
	paxoskv_settings_tls(&tls);
	tls.passphrase = ask_passphrase;
	if (tls.mode == TLS_OFF)
		return;
	if ((context = tls_context_new(&tls, error)) == NULL)
		ereport(ERROR, (errmsg("the TLS certificate cannot be used: %s", error)));
	tls_context_free(context);
}

static bool has_override(const List *settings, const List *shared)
{
	ListCell *cell;

	foreach (cell, shared)
		if (strcmp(value_of(settings, setting_name(lfirst(cell)), ""), strchr(lfirst(cell), '=') + 1) != 0)
			return true;
	return false;
}

/* A machine that is smaller than the others overrides a setting because it lacks the memory, so that counts only with its overrides. */
static List *try_directory(const List *settings, Trial trial)
{
	List *rejected = NIL;
	long megabytes;

	make_directory(settings);
	megabytes = run_postmaster(&rejected);
	if (trial != TRIAL_WITHOUT_OVERRIDES)
		check_memory(settings, megabytes);
	check_existing_objects(settings);
	check_log_directory(settings);
	check_login_time(settings);
	rejected = list_concat(rejected, begin_session(settings));
	if (trial == TRIAL_RESTART)
		check_credentials();
	return rejected;
}

List *trial_check_settings(const List *shared, Trial trial)
{
	const List *settings = list_settings(shared);
	List *volatile rejected = NIL;

	if (trial == TRIAL_RESTART)
		check_same_sockets(settings);
	if (trial == TRIAL_WITHOUT_OVERRIDES && !has_override(settings, shared))
		return NIL;
	PG_TRY();
	{
		rejected = try_directory(
			trial == TRIAL_WITHOUT_OVERRIDES ? list_concat_copy(settings, shared) : settings, trial);
	}
	PG_FINALLY();
	{
		remove_directory();
	}
	PG_END_TRY();
	return rejected;
}
