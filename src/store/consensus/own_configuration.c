/*
 * own_configuration.c - describes what this node keeps in its own files, so that paxos_health() can compare the nodes (shared/vitals.h).
 *
 * The consensus worker does this because it runs on standbys too, and has the server's own settings: it opens no database, and overrides none.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "common/string.h"
#include "libpq/hba.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/varlena.h"

#include "base/physical_files.h"
#include "base/shared_files.h"
#include "base/state_hash.h"
#include "pg_compat.h"
#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

/* Custom settings beyond this many bytes of names share one entry.  PostgreSQL's own need less than the rest of the text. */
#define CUSTOM_BYTES_MAX (STATE_CONFIGURATION_MAX / 2)

static char configuration[STATE_CONFIGURATION_MAX];
static struct state_details details;
static struct tls_expiry ssl_expiry;
static time_t started_at;

static uint64 hash_next(uint64 hash, const char *text)
{
	return state_hash_bytes(hash, text, (uint32) strlen(text)).low;
}

/* "words" has a space on both sides of each. */
static bool is_one_of(const char *word, const char *words)
{
	return strstr(words, psprintf(" %s ", word)) != NULL;
}

/* Returns the entry's length. */
static int add_entry(StringInfo text, const char *name, bool is_default, uint64 hash)
{
	int before = text->len;

	appendStringInfo(text, "\n%s=%c%0*x", name, is_default ? CONFIGURATION_IS_DEFAULT : CONFIGURATION_IS_SET,
					 CONFIGURATION_HASH_DIGITS, (uint32) hash);
	return text->len - before;
}

/* ---------------------------------------------------------------- pg_hba.conf */

/* Quotes matter only around a keyword or a group. */
static bool is_special(const AuthToken *token)
{
	return !token->quoted && (token->string[0] == '+' ||
							  is_one_of(token->string, " all sameuser samerole samegroup replication "));
}

static bool may_match_database(const AuthToken *token)
{
	if (paxoskv_physical || token->string[0] == '/')
		return true;
	return is_special(token) ? strcmp(token->string, "replication") != 0
							 : strcmp(token->string, paxoskv_database) == 0;
}

static const char *first_word(const List *fields, int field)
{
	return field < list_length(fields) ? ((AuthToken *) linitial(list_nth(fields, field)))->string : "";
}

/* A client on the same machine cannot turn to another node, and the default rules for such clients depend on the packager. */
static bool is_for_own_machine(const List *fields)
{
	return strcmp(first_word(fields, 0), "local") == 0 ||
		   is_one_of(first_word(fields, 3), " 127.0.0.1/32 127.0.0.1 ::1/128 ::1 localhost samehost ");
}

/* The hash stays as it is if the rule does not apply. */
static uint64 hash_rule(uint64 before, const List *fields)
{
	uint64 hash = before;
	bool applies = false;
	ListCell *field;
	ListCell *cell;

	foreach (field, fields)
	{
		bool is_database = foreach_current_index(field) == 1;

		foreach (cell, (List *) lfirst(field))
		{
			const AuthToken *token = lfirst(cell);

			if (is_database && !may_match_database(token))
				continue;
			applies |= is_database;
			hash = hash_next(hash + is_special(token), token->string);
		}
		hash = hash_next(hash, "");
	}
	return applies && !is_for_own_machine(fields) ? hash : before;
}

/* The tokens are not parsed any further, because that can mean waiting for a name server. */
static uint64 hash_rules(void)
{
	FILE *file = compat_open_auth_file(HbaFileName);
	List *lines = NIL;
	uint64 hash = 0;
	ListCell *cell;

	if (file == NULL)
		return 0;
	compat_tokenize_auth_file(HbaFileName, file, &lines);
	foreach (cell, lines)
		hash = hash_rule(hash, ((TokenizedAuthLine *) lfirst(cell))->fields);
	compat_free_auth_file(file);
	return hash;
}

/* ---------------------------------------------------------------- settings */

/* Whether an application would notice the setting after a failover, or a standby depends on it. */
static bool is_compared(const struct config_generic *setting)
{
	/* The second one has a check of its own. */
	if ((setting->flags & GUC_DISALLOW_IN_FILE) != 0 ||
		strcmp(setting->name, "default_transaction_read_only") == 0)
		return false;
	if (setting->group == CLIENT_CONN_STATEMENT || setting->group == CLIENT_CONN_LOCALE ||
		setting->group == CLIENT_CONN_PRELOAD || setting->group == COMPAT_OPTIONS_PREVIOUS ||
		is_one_of(setting->name, " ssl transform_null_equals "))
		return true;
	return paxoskv_physical &&
		   is_one_of(setting->name, " archive_mode archive_command archive_library wal_level max_connections "
									"max_worker_processes max_wal_senders max_prepared_transactions "
									"max_locks_per_transaction ");
}

static const char *boot_value(struct config_generic *setting)
{
	if (setting->vartype == PGC_INT)
		return psprintf("%d", ((struct config_int *) setting)->boot_val);
	if (setting->vartype == PGC_ENUM)
		return config_enum_lookup_by_value((struct config_enum *) setting,
										   ((struct config_enum *) setting)->boot_val);
	return setting->vartype == PGC_STRING ? ((struct config_string *) setting)->boot_val : NULL;
}

/* A setting that needs a restart counts as the files have it.  Otherwise a rolling restart that changes it would never be healthy. */
static const char *configured_value(struct config_generic *setting, const ConfigVariable *lines)
{
	const char *value;

	if (setting->context != PGC_POSTMASTER || setting->source == PGC_S_ARGV)
		return GetConfigOption(setting->name, false, false);
	for (value = boot_value(setting); lines != NULL; lines = lines->next)
		if (lines->name != NULL && pg_strcasecmp(lines->name, setting->name) == 0)
			value = lines->value;
	return value;
}

/* Returns the last line that sets it, or NULL. */
static const ConfigVariable *find_line(const ConfigVariable *lines, const char *name, bool only_shared)
{
	const ConfigVariable *found = NULL;

	for (; lines != NULL; lines = lines->next)
		if (lines->name != NULL && pg_strcasecmp(lines->name, name) == 0 &&
			(!only_shared || pg_str_endswith(lines->filename, "/" SHARED_SETTINGS_FILE)))
			found = lines;
	return found;
}

/* Physical mode raises these to the primary's values, so PostgreSQL's flag does not tell whether a restart would change them. */
static bool follows_primary(const struct config_generic *setting)
{
	return paxoskv_physical && setting->source != PGC_S_ARGV &&
		   is_one_of(setting->name, " max_connections max_worker_processes max_wal_senders "
									"max_prepared_transactions max_locks_per_transaction ");
}

/* Returns 1 if a restart would change the setting, -1 if the primary has to lower it first, and otherwise 0. */
static int compare_with_running(struct config_generic *setting, const ConfigVariable *lines)
{
	bool is_raised = setting->source == PGC_S_OVERRIDE && strcmp(setting->name, "max_replication_slots") == 0;
	int running;
	int wanted;

	/* PostgreSQL itself overrides a value of wal_buffers or its like that asks it to choose one. */
	if (setting->source == PGC_S_OVERRIDE && pg_str_endswith(setting->name, "_buffers"))
		return (setting->status & GUC_PENDING_RESTART) != 0;
	/* The flag stays set if a line is added and then removed again. */
	if (!follows_primary(setting) && !is_raised)
		return (setting->status & GUC_PENDING_RESTART) != 0 && setting->source <= PGC_S_FILE &&
			   (setting->source == PGC_S_FILE || find_line(lines, setting->name, false) != NULL);
	running = *((struct config_int *) setting)->variable;
	if (!parse_int(configured_value(setting, lines), &wanted, 0, NULL))
		return 0;
	if (strcmp(setting->name, "max_wal_senders") == 0)
		wanted = Max(wanted, SENDERS_AND_SLOTS_MIN);
	return (wanted > running) - (wanted < running && !is_raised);
}

static void note_changes(struct config_generic *setting, const ConfigVariable *lines)
{
	struct configuration_report *report = &details.configuration;
	const ConfigVariable *shared = find_line(lines, setting->name, true);
	int change = setting->context == PGC_POSTMASTER ? compare_with_running(setting, lines) : 0;

	if (shared != NULL &&
		(shared != find_line(lines, setting->name, false) || setting->source == PGC_S_ARGV ||
		 configuration_is_overruled(setting, shared->value)))
		configuration_add_name(report->overridden, setting->name);
	/* "paxosctl join" sets this on the first node, where it matters only if the log is lost. */
	if (change == 0 || strcmp(setting->name, "paxoskv.join") == 0)
		return;
	report->only_lowers = change < 0 && (report->only_lowers || report->pending[0] == '\0');
	configuration_add_name(report->pending, setting->name);
}

/* Spaces and quotes in a list do not matter, and neither does the order of libraries. */
static uint64 hash_value(const struct config_generic *setting, const char *value)
{
	uint64 hash = 0;
	List *items;
	ListCell *cell;

	if (value == NULL)
		value = "";
	if ((setting->flags & GUC_LIST_INPUT) == 0 || !SplitGUCList(pstrdup(value), ',', &items))
		return hash_next(0, value);
	foreach (cell, items)
		hash = setting->group == CLIENT_CONN_PRELOAD ? hash + hash_next(0, lfirst(cell))
													 : hash_next(hash, lfirst(cell));
	return hash;
}

/* Placeholders belong to applications, and to libraries that sessions load.  The settings of preloaded ones often depend on the machine. */
static void add_settings(StringInfo text)
{
	ConfigVariable *lines = paxoskv_settings_read_files();
	int custom_bytes = 0;
	uint64 further = 0;
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	for (int i = 0; i < n; i++)
	{
		struct config_generic *setting = all[i];
		bool is_default = setting->source < PGC_S_ENV_VAR && setting->context != PGC_POSTMASTER;
		bool is_custom = (setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0;
		uint64 hash;

		note_changes(setting, lines);
		/* CloudNativePG gives each server a hash of its own configuration. */
		if (is_custom ? is_default || strncmp(setting->name, "cnpg.", strlen("cnpg.")) == 0
					  : !is_compared(setting))
			continue;
		/* No restart changes a value that the command line or physical mode overrides. */
		details.pending_restarts +=
			(setting->status & GUC_PENDING_RESTART) != 0 && setting->source <= PGC_S_FILE;
		hash = hash_value(setting, configured_value(setting, lines));
		if (!is_custom)
			(void) add_entry(text, setting->name, is_default, hash);
		else if (custom_bytes < CUSTOM_BYTES_MAX)
			custom_bytes += add_entry(text, setting->name, false, hash);
		else
			further = hash_next(further + hash, setting->name);
	}
	(void) add_entry(text, "further custom settings", false, further);
}

void own_configuration_read(void)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv configuration", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	StringInfo text = makeStringInfo();
	struct stat options;

	started_at = stat("postmaster.opts", &options) == 0 ? options.st_mtime : time(NULL);
	details.pending_restarts = 0;
	details.configuration = (struct configuration_report){0};
	configuration_board_note(0, true);
	/* U34: the postmaster loads pg_hba.conf after it has signaled this worker, but before it accepts the next connection. */
	details.reload_mark = Max(details.reload_mark + 1, (uint64) GetCurrentTimestamp());
	pg_atomic_fetch_add_u64(&paxos_shared->state.changes, 1);
	(void) add_entry(text, "pg_hba.conf", false, hash_rules());
	add_settings(text);
	/* CF9: a reload has checked all settings but those that await a restart. */
	if (details.configuration.pending[0] != '\0' || configuration_board_read().start_problem[0] != '\0')
		(void) configuration_board_request_trial();
	strlcpy(configuration, text->data, sizeof(configuration));
	ssl_expiry = tls_file_expiry(EnableSSL ? GetConfigOption("ssl_cert_file", false, false) : "");
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(memory);
}

const char *own_configuration(void)
{
	return configuration;
}

struct state_details own_configuration_details(void)
{
	details.uptime_s = (uint64) Max(time(NULL) - started_at, 0);
	details.ssl_ends_at = tls_end_if_due(ssl_expiry);
	return details;
}
