/*
 * role_defaults.c - gives a process the settings that a new login of its role would get.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_db_role_setting.h"
#include "common/hashfn.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "primary/relay/role_defaults.h"
#include "primary/session/records.h"

/* The value of a setting for a role without defaults.  PostgreSQL forgets it when it applies a default. */
typedef struct ServerValue
{
	const char *name;
	const char *value; /* NULL for the built-in value */
	GucSource source;
} ServerValue;

/* Settings that have their built-in value are not listed. */
static List *server_values = NIL;
static TimestampTz server_values_time = 0;

static uint64 defaults_hash = 0;

/* ---------------------------------------------------------------- during the login */

static void add_server_value(const char *name, const char *value, GucSource source)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	ServerValue *entry = palloc(sizeof(*entry));

	*entry = (ServerValue){pstrdup(name), pstrdup(value != NULL ? value : ""), source};
	server_values = lappend(server_values, entry);
	MemoryContextSwitchTo(context);
}

void role_defaults_begin_login(void)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	for (int i = 0; i < n; i++)
		if (all[i]->source != PGC_S_DEFAULT && all[i]->context >= PGC_SUSET)
			add_server_value(all[i]->name, variables_exact_value(all[i], NULL), all[i]->source);
	server_values_time = PgReloadTime;
}

static uint64 hash_defaults_of(Oid database, Oid role, uint64 hash)
{
	Relation catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&keys[0], Anum_pg_db_role_setting_setdatabase, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(database));
	ScanKeyInit(&keys[1], Anum_pg_db_role_setting_setrole, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(role));
	scan = systable_beginscan(catalog, DbRoleSettingDatidRolidIndexId, true, NULL, lengthof(keys), keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool is_null;
		Datum value =
			heap_getattr(tuple, Anum_pg_db_role_setting_setconfig, RelationGetDescr(catalog), &is_null);
		const struct varlena *array = is_null ? NULL : PG_DETOAST_DATUM(value);

		if (array != NULL)
			hash = hash_bytes_extended((const unsigned char *) array, (int) VARSIZE(array), hash);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return hash;
}

static uint64 hash_defaults(void)
{
	uint64 hash = hash_defaults_of(InvalidOid, InvalidOid, 0);

	hash = hash_defaults_of(MyDatabaseId, InvalidOid, hash);
	hash = hash_defaults_of(InvalidOid, GetAuthenticatedUserId(), hash);
	return hash_defaults_of(MyDatabaseId, GetAuthenticatedUserId(), hash);
}

void role_defaults_end_login(void)
{
	defaults_hash = hash_defaults();
}

/* ---------------------------------------------------------------- afterwards */

/* This is process_settings(), which PostgreSQL does not export.  Their sources rank the values below the client's own. */
static void apply_defaults(void)
{
	Relation catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	Snapshot snapshot = RegisterSnapshot(GetCatalogSnapshot(DbRoleSettingRelationId));

	ApplySetting(snapshot, MyDatabaseId, GetAuthenticatedUserId(), catalog, PGC_S_DATABASE_USER);
	ApplySetting(snapshot, InvalidOid, GetAuthenticatedUserId(), catalog, PGC_S_USER);
	ApplySetting(snapshot, MyDatabaseId, InvalidOid, catalog, PGC_S_DATABASE);
	ApplySetting(snapshot, InvalidOid, InvalidOid, catalog, PGC_S_GLOBAL);
	UnregisterSnapshot(snapshot);
	table_close(catalog, AccessShareLock);
}

static char *preloaded_libraries(void)
{
	return psprintf("%s\n%s", session_preload_libraries_string, local_preload_libraries_string);
}

static ServerValue find_server_value(const char *name)
{
	ServerValue found = {name, NULL, PGC_S_DEFAULT};
	ListCell *cell;

	foreach (cell, server_values)
		if (pg_strcasecmp(((ServerValue *) lfirst(cell))->name, name) == 0)
			found = *(ServerValue *) lfirst(cell);
	/* PostgreSQL sets this one when it opens the database, which is after the list was made. */
	if (strcmp(name, "client_encoding") == 0 && found.source <= PGC_S_DYNAMIC_DEFAULT)
		found = (ServerValue){name, GetDatabaseEncodingName(), PGC_S_DYNAMIC_DEFAULT};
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
	ServerValue server = find_server_value(setting->name);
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

/* Runs the check of SET ROLE without changing anything.  The membership behind a default role may have been revoked. */
static bool may_keep_role(void)
{
	return set_config_option("role", GetConfigOption("role", false, false), PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SET, false, DEBUG1, false) != 0;
}

bool role_defaults_refresh(void)
{
	uint64 hash = hash_defaults();
	const char *libraries = preloaded_libraries();
	struct config_generic **all;
	List *not_undone = NIL;
	ListCell *cell;
	int n;

	if (hash == defaults_hash && may_keep_role())
		return true;
	defaults_hash = hash;
	/* All defaults are undone first, because a new value can depend on the current ones, as a partial DateStyle does. */
	all = compat_guc_variables(&n);
	for (int i = 0; i < n; i++)
		if (has_default(all[i]) && !undo_default(all[i]))
			not_undone = lappend(not_undone, all[i]);
	apply_defaults();
	foreach (cell, not_undone)
		if (!has_default(lfirst(cell)))
			return false;
	return strcmp(libraries, preloaded_libraries()) == 0;
}
