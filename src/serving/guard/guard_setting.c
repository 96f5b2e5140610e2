/*
 * guard_setting.c - keeps the login guard in the settings of a database that is replicated to other nodes.
 *
 * Unlike the configuration files and the extension, the setting stays with the tables, also through pg_upgrade and physical copies.
 * Each node maintains its own, and neither the log nor snapshots, backups or dumps carry it.  We do not use session_preload_libraries,
 * because values for the server, the database and a role override each other, and users need that one for auto_explain.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "store/client/members.h"
#include "serving/guard/guard_setting.h"
#include "store/shared/settings.h"

/* Returns the database's own value of the parameter, or NULL. */
static const char *read_setting(Relation catalog)
{
	static const char prefix[] = GUARD_PARAMETER "=";
	const char *found = NULL;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple tuple;
	Datum *settings = NULL;
	Datum array = 0;
	bool is_null = true;
	int n = 0;

	ScanKeyInit(&keys[0], Anum_pg_db_role_setting_setdatabase, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(MyDatabaseId));
	ScanKeyInit(&keys[1], Anum_pg_db_role_setting_setrole, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(InvalidOid));
	scan = systable_beginscan(catalog, DbRoleSettingDatidRolidIndexId, true, NULL, lengthof(keys), keys);
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
		array = heap_getattr(tuple, Anum_pg_db_role_setting_setconfig, RelationGetDescr(catalog), &is_null);
	if (!is_null)
		deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT, &settings, NULL, &n);
	for (int i = 0; i < n; i++)
	{
		const char *setting = TextDatumGetCString(settings[i]);

		if (strncmp(setting, prefix, strlen(prefix)) == 0)
			found = setting + strlen(prefix);
	}
	systable_endscan(scan);
	return found;
}

/* The only node of a cluster has the only copy.  A node that does not know its members yet may have others. */
static bool is_only_node(void)
{
	MembersView *view = palloc(sizeof(MembersView));
	bool is_alone;

	client_copy_members(view);
	is_alone = view->config.n_members > 0 && !view->released;
	for (uint32 i = 0; i < view->config.n_members; i++)
		is_alone &=
			view->config.members[i].leaving != (view->config.members[i].node_id == (uint32) paxoskv_node_id);
	pfree(view);
	return is_alone;
}

/*
 * Every login would fail if the library were missing, as after a downgrade to 0.5.0 or in an image that cannot add to $libdir.  Nor may the
 * setting override the administrator's own list of libraries.
 */
static bool can_add_guard(void)
{
	const char *configured = GetConfigOptionResetString(GUARD_PARAMETER);

	return (configured[0] == '\0' || strcmp(configured, LOGIN_GUARD) == 0) &&
		   store_has_extension_version("0.6.0") &&
		   access(psprintf("%s/plugins/" LOGIN_GUARD DLSUFFIX, pkglib_path), R_OK) == 0;
}

static void alter_database(const char *clause)
{
	Node *parsed = linitial_node(RawStmt, raw_parser(clause, RAW_PARSE_DEFAULT))->stmt;

	AlterSetting(MyDatabaseId, InvalidOid, castNode(VariableSetStmt, parsed));
	CommandCounterIncrement();
}

/* The lock is kept even if nothing changes, so that the term keeper does not act on a list of schemas that is about to change. */
void guard_setting_update(bool is_replicated)
{
	Relation catalog = table_open(DbRoleSettingRelationId, RowExclusiveLock);
	bool is_wanted = is_replicated && !is_only_node();
	const char *value;

	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	value = read_setting(catalog);
	if (is_wanted && value == NULL && can_add_guard())
		alter_database("SET " GUARD_SETTING);
	else if (!is_wanted && value != NULL && strcmp(value, LOGIN_GUARD) == 0)
		alter_database("RESET " GUARD_PARAMETER);
	PopActiveSnapshot();
	table_close(catalog, NoLock);
}

void guard_setting_maintain(void)
{
	if (ConditionalLockRelationOid(DbRoleSettingRelationId, ShareRowExclusiveLock))
		guard_setting_update(true);
}

/* A database that is restored from pg_dump --create belongs to no cluster, and its server may not even have the library. */
void guard_setting_hide_from_dump(Query *query, const char *text)
{
	static const char of_pg_dump[] =
		"SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setrole = 0 AND setdatabase = '";
	FuncExpr *unnest;
	Const *setting;

	if (!query->hasTargetSRFs || text == NULL || strncmp(text, of_pg_dump, strlen(of_pg_dump)) != 0)
		return;
	unnest = (FuncExpr *) linitial_node(TargetEntry, query->targetList)->expr;
	if (!IsA(unnest, FuncExpr) || unnest->funcid != F_UNNEST_ANYARRAY || unnest->funcresulttype != TEXTOID)
		return;
	setting = makeConst(TEXTOID, -1, C_COLLATION_OID, -1, CStringGetTextDatum(GUARD_SETTING), false, false);
	unnest->args = list_make1(makeFuncExpr(F_ARRAY_REMOVE, TEXTARRAYOID, lappend(unnest->args, setting),
										   C_COLLATION_OID, C_COLLATION_OID, COERCE_EXPLICIT_CALL));
}
