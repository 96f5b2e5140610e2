/*
 * frozen_catalog.c - reads the catalogs as of an MVCC snapshot, by the mechanism that logical decoding uses for its own.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "frozen/logical/frozen_catalog.h"

static Snapshot frozen = NULL;

/* GetTransactionSnapshot() asserts that a transaction with a historic snapshot has taken no other. */
static void freeze(void)
{
	SetupHistoricSnapshot(frozen, NULL);
	FirstSnapshotSet = false;
}

static void thaw(void)
{
	TeardownHistoricSnapshot(false);
	FirstSnapshotSet = true;
}

/* The frozen pg_class would lead to the old file of a rewritten catalog, which is empty until it is removed. */
void frozen_catalog_lock(void)
{
	ListCell *cell;

	foreach (cell, list_concat(relations_of_schema(PG_CATALOG_NAMESPACE, RELKIND_RELATION),
							   relations_of_schema(PG_CATALOG_NAMESPACE, RELKIND_INDEX)))
		LockRelationOid(lfirst_oid(cell), AccessShareLock);
}

void frozen_catalog_run(void (*work)(void *argument), void *argument)
{
	Assert(MyBackendType == B_BG_WORKER);
	Assert(FirstSnapshotSet);
	Assert(frozen == NULL);

	frozen = GetActiveSnapshot();
	PG_TRY();
	{
		freeze();
		InvalidateSystemCaches();
		work(argument);
	}
	PG_FINALLY();
	{
		thaw();
		frozen = NULL;
	}
	PG_END_TRY();
	/* After an error the caches stay as they are, and the worker has to exit. */
	InvalidateSystemCaches();
}

Snapshot frozen_snapshot_or(Snapshot otherwise)
{
	return frozen != NULL ? frozen : otherwise;
}

/* Bypasses the caches.  Returns InvalidOid if the table has been dropped. */
static Oid current_file_of(Oid table)
{
	Relation classes = table_open(RelationRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;
	Oid file;

	ScanKeyInit(&key, Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(table));
	scan = systable_beginscan(classes, ClassOidIndexId, true, NULL, 1, &key);
	tuple = systable_getnext(scan);
	file = HeapTupleIsValid(tuple) ? ((Form_pg_class) GETSTRUCT(tuple))->relfilenode : InvalidOid;
	systable_endscan(scan);
	table_close(classes, AccessShareLock);
	return file;
}

/* A read lock on the table does not keep REINDEX from replacing its TOAST index, so that is opened as it is now. */
List *frozen_catalog_open_storage(Oid id)
{
	Relation table = table_open(id, AccessShareLock);
	List *storage = list_make1(table);
	ListCell *cell;

	thaw();
	InvalidateCatalogSnapshot();
	if (current_file_of(id) != table->rd_rel->relfilenode)
		ereport(
			ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("table \"%s\" was dropped or rewritten during the copy", RelationGetRelationName(table)),
			 errhint("Retry, or increase max_locks_per_transaction so that the copy can lock all tables.")));
	if (OidIsValid(table->rd_rel->reltoastrelid))
	{
		storage = lappend(storage, table_open(table->rd_rel->reltoastrelid, AccessShareLock));
		foreach (cell, RelationGetIndexList(lsecond(storage)))
			storage = lappend(storage, relation_open(lfirst_oid(cell), AccessShareLock));
	}
	freeze();
	return storage;
}

void frozen_catalog_close_storage(List *storage)
{
	ListCell *cell;

	foreach (cell, storage)
		relation_close(lfirst(cell), AccessShareLock);
}
