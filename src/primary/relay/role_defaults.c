/*
 * role_defaults.c - gives a process the settings that a new login of its role would get.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "primary/guard_setting.h"
#include "primary/relay/role_defaults.h"
#include "primary/session/records.h"

typedef struct SettingValue
{
	const char *name;
	const char *value; /* NULL for the built-in value */
	GucSource source;
} SettingValue;

/* The values for a role without defaults, unless they are built in.  PostgreSQL forgets such a value when it applies a default. */
static List *server_values = NIL;
static TimestampTz server_values_time = 0;

static uint64 defaults_hash = 0;

/* ---------------------------------------------------------------- during the login */

static List *append_value(List *values, const char *name, const char *value, GucSource source)
{
	SettingValue *entry = palloc(sizeof(*entry));

	*entry = (SettingValue){pstrdup(name), pstrdup(value != NULL ? value : ""), source};
	return lappend(values, entry);
}

void role_defaults_begin_login(void)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	for (int i = 0; i < n; i++)
		if (all[i]->source != PGC_S_DEFAULT && all[i]->context >= PGC_SUSET)
			server_values = append_value(server_values, all[i]->name, variables_exact_value(all[i], NULL),
										 all[i]->source);
	server_values_time = PgReloadTime;
	MemoryContextSwitchTo(context);
}

static List *parse_defaults(ArrayType *array, GucSource source)
{
	List *defaults = NIL;
	Datum *assignments;
	int n;

	deconstruct_array(array, TEXTOID, -1, false, TYPALIGN_INT, &assignments, NULL, &n);
	for (int i = 0; i < n; i++)
	{
		const char *assignment = TextDatumGetCString(assignments[i]);
		const char *equals = strchr(assignment, '=');

		if (equals != NULL)
			defaults = append_value(defaults, pnstrdup(assignment, equals - assignment), equals + 1, source);
	}
	return defaults;
}

static List *read_defaults_of(Oid database, Oid role, GucSource source)
{
	Relation catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple tuple;
	List *defaults = NIL;

	ScanKeyInit(&keys[0], Anum_pg_db_role_setting_setdatabase, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(database));
	ScanKeyInit(&keys[1], Anum_pg_db_role_setting_setrole, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(role));
	scan = systable_beginscan(catalog, DbRoleSettingDatidRolidIndexId, true, NULL, lengthof(keys), keys);
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool is_null;
		Datum value =
			heap_getattr(tuple, Anum_pg_db_role_setting_setconfig, RelationGetDescr(catalog), &is_null);

		if (!is_null)
			defaults = parse_defaults(DatumGetArrayTypeP(value), source);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return defaults;
}

/* Returns them in the order of PostgreSQL's process_settings().  Their sources rank them below the client's own options. */
static List *read_defaults(void)
{
	List *defaults = read_defaults_of(MyDatabaseId, GetAuthenticatedUserId(), PGC_S_DATABASE_USER);

	defaults = list_concat(defaults, read_defaults_of(InvalidOid, GetAuthenticatedUserId(), PGC_S_USER));
	defaults = list_concat(defaults, read_defaults_of(MyDatabaseId, InvalidOid, PGC_S_DATABASE));
	return list_concat(defaults, read_defaults_of(InvalidOid, InvalidOid, PGC_S_GLOBAL));
}

static uint64 hash_defaults(const List *defaults)
{
	uint64 hash = 0;
	ListCell *cell;

	foreach (cell, defaults)
	{
		const SettingValue *entry = lfirst(cell);
		const char *text = psprintf("%d %s=%s", (int) entry->source, entry->name, entry->value);

		hash = hash_bytes_extended((const unsigned char *) text, (int) strlen(text), hash);
	}
	return hash;
}

void role_defaults_end_login(void)
{
	defaults_hash = hash_defaults(read_defaults());
}

/* ---------------------------------------------------------------- afterwards */

/* The login guard has no effect on a session that has begun. */
static char *preloaded_libraries(void)
{
	return psprintf("%s\n%s", session_preload_libraries_string,
					strcmp(local_preload_libraries_string, LOGIN_GUARD) != 0 ? local_preload_libraries_string
																			 : "");
}

static SettingValue find_server_value(const char *name)
{
	SettingValue found = {name, NULL, PGC_S_DEFAULT};
	ListCell *cell;

	foreach (cell, server_values)
		if (pg_strcasecmp(((SettingValue *) lfirst(cell))->name, name) == 0)
			found = *(SettingValue *) lfirst(cell);
	/* PostgreSQL sets this one when it opens the database, which is after the list was made. */
	if (strcmp(name, "client_encoding") == 0 && found.source <= PGC_S_DYNAMIC_DEFAULT)
		found = (SettingValue){name, GetDatabaseEncodingName(), PGC_S_DYNAMIC_DEFAULT};
	return found;
}

static bool has_default(const struct config_generic *setting)
{
	return setting->reset_source >= PGC_S_GLOBAL && setting->reset_source <= PGC_S_DATABASE_USER;
}

static bool try_set(const char *name, const char *value, GucContext context, GucSource source)
{
	return set_config_option(name, value, context, source, GUC_ACTION_SET, true, DEBUG1, false) != 0;
}

/*
 * Puts the server's value in place of a default.  Returns false if the result may differ from that of a login without this default.
 *
 * The current source cannot simply be lowered to PGC_S_DEFAULT, because PostgreSQL 16 and later keep a private list of the settings that
 * have any other.  The server's value therefore ranks too low to take effect at once.  It becomes the value for RESET, and a RESET follows.
 */
static bool undo_default(struct config_generic *setting)
{
	SettingValue server = find_server_value(setting->name);
	bool is_in_effect = setting->source == setting->reset_source;

	/* This source ranks just below all defaults, so a new default can still take effect if a step below fails. */
	if (is_in_effect)
		setting->source = PGC_S_ARGV;
	setting->reset_source = PGC_S_DEFAULT;
	if (!try_set(setting->name, server.value, PGC_SIGHUP, server.source) ||
		(is_in_effect && !try_set(setting->name, NULL, PGC_SUSET, PGC_S_SESSION)))
		return false;
	/* A reload skips settings that have a default.  Reading the file now could apply edits that nobody has reloaded. */
	if (PgReloadTime != server_values_time || ConfigReloadPending)
		return false;
	/* A custom setting cannot be removed from a process, so current_setting() would return an empty string instead of NULL. */
	return (setting->flags & GUC_CUSTOM_PLACEHOLDER) == 0 || server.value != NULL;
}

/* PostgreSQL's own array can move when a default creates a custom setting. */
static List *list_settings(void)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);
	List *settings = NIL;

	for (int i = 0; i < n; i++)
		settings = lappend(settings, all[i]);
	return settings;
}

static struct config_generic *find_setting(const List *settings, const char *name)
{
	ListCell *cell;

	foreach (cell, settings)
		if (pg_strcasecmp(((struct config_generic *) lfirst(cell))->name, name) == 0)
			return lfirst(cell);
	return NULL;
}

/*
 * Applies the defaults that are not in effect.  That includes those that the login rejected, because their role or other object may be
 * available by now.  Unlike a login, a move does not warn about an invalid default.
 */
static void apply_missing_defaults(const List *settings, const List *defaults)
{
	ListCell *cell;

	foreach (cell, defaults)
	{
		const SettingValue *entry = lfirst(cell);
		const struct config_generic *setting = find_setting(settings, entry->name);

		if (setting == NULL || setting->reset_source < entry->source)
			(void) try_set(entry->name, entry->value, PGC_SUSET, entry->source);
	}
}

bool role_defaults_refresh(void)
{
	const List *defaults = read_defaults();
	uint64 hash = hash_defaults(defaults);
	const char *libraries = preloaded_libraries();
	const List *settings = list_settings();
	const struct config_generic *role = find_setting(settings, "role");
	List *not_undone = NIL;
	ListCell *cell;

	/* The role is always looked up again.  It may have been revoked, and its name may belong to another role by now. */
	if (role->reset_source == PGC_S_CLIENT &&
		!try_set("role", GetConfigOptionResetString("role"), PGC_USERSET, PGC_S_CLIENT))
		return false;
	/* If any default has changed, all are undone, because a new value can depend on the current ones, as a partial DateStyle does. */
	foreach (cell, settings)
	{
		struct config_generic *setting = lfirst(cell);

		if (has_default(setting) && (hash != defaults_hash || setting == role) && !undo_default(setting))
			not_undone = lappend(not_undone, setting);
	}
	defaults_hash = hash;
	apply_missing_defaults(settings, defaults);
	foreach (cell, not_undone)
		if (!has_default(lfirst(cell)))
			return false;
	return strcmp(libraries, preloaded_libraries()) == 0;
}
