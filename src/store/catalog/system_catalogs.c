/*
 * system_catalogs.c - lookups in PostgreSQL's own catalogs.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "store/catalog/system_catalogs.h"

List *dependencies_of(Oid catalog, Oid object)
{
	Relation depend = table_open(DependRelationId, AccessShareLock);
	List *found = NIL;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(catalog));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object));
	scan = systable_beginscan(depend, DependDependerIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_depend row = (Form_pg_depend) GETSTRUCT(tuple);
		Dependency *dependency = palloc(sizeof(*dependency));

		dependency->object = (ObjectAddress){row->refclassid, row->refobjid, row->refobjsubid};
		dependency->type = row->deptype;
		found = lappend(found, dependency);
	}
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
	return found;
}

Oid extension_schema(Oid extension)
{
	ListCell *cell;

	foreach (cell, dependencies_of(ExtensionRelationId, extension))
		if (((Dependency *) lfirst(cell))->object.classId == NamespaceRelationId)
			return ((Dependency *) lfirst(cell))->object.objectId;
	/* No dependency on a pinned object is recorded. */
	return PG_CATALOG_NAMESPACE;
}

static List *fetch_first_column(const char *sql, const char *argument)
{
	MemoryContext caller = CurrentMemoryContext;
	Datum value = CStringGetTextDatum(argument != NULL ? argument : "");
	Oid type = TEXTOID;
	List *values = NIL;

	SPI_connect();
	if (SPI_execute_with_args(sql, 1, &type, &value, NULL, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not run \"%s\"", sql);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		MemoryContext spi = MemoryContextSwitchTo(caller);
		char *text = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);

		if (text != NULL)
			values = lappend(values, text);
		MemoryContextSwitchTo(spi);
	}
	SPI_finish();
	return values;
}

/* An error restores the user and the settings when it aborts the transaction or subtransaction. */
List *catalog_query(const char *sql, const char *argument)
{
	int settings = NewGUCNestLevel();
	int security;
	Oid user;
	List *values;

	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	(void) set_config_option("standard_conforming_strings", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	GetUserIdAndSecContext(&user, &security);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, security | SECURITY_LOCAL_USERID_CHANGE);
	CommandCounterIncrement();
	PushActiveSnapshot(HistoricSnapshotActive() ? GetCatalogSnapshot(InvalidOid) : GetLatestSnapshot());
	values = fetch_first_column(sql, argument);
	PopActiveSnapshot();
	SetUserIdAndSecContext(user, security);
	AtEOXact_GUC(true, settings);
	return values;
}
