/*
 * dead_rows.c - repeats a failed index build without the table's dead rows (M12).
 *
 * PostgreSQL also indexes the dead rows that a snapshot can still see, except for old versions in a HOT chain.  Both differ between nodes,
 * so a secondary's build can fail on a value that the application has removed for the sake of that very index.
 *
 * The first attempt is an ordinary build, because queries cannot use an index without dead rows until older transactions have ended.
 */
#include "postgres.h"

#include "access/amapi.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "nodes/execnodes.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "frozen/logical/replay/dead_rows.h"
#include "store/shared/workers.h"

static bool has_created_index = false;
static bool is_skipping = false;

/*
 * The scan of a concurrent build sees only live rows.  It needs no second pass here, because the table is locked against writes.  Reporting a
 * broken HOT chain makes PostgreSQL set indcheckxmin, so that no snapshot that still sees a skipped row uses the index.
 */
static IndexBuildResult *build_from_live_rows(Relation table, Relation index, IndexInfo *info)
{
	IndexBuildResult *result;

	index->rd_indam->ambuild = GetIndexAmRoutine(index->rd_amhandler)->ambuild;
	Assert(!info->ii_Concurrent);
	info->ii_Concurrent = true;
	result = index->rd_indam->ambuild(table, index, info);
	info->ii_Concurrent = false;
	info->ii_BrokenHotChain = true;
	return result;
}

static void hide_from_older_snapshots(Oid index)
{
	Relation catalog = table_open(IndexRelationId, RowExclusiveLock);
	HeapTuple tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", index);
	((Form_pg_index) GETSTRUCT(tuple))->indcheckxmin = true;
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
}

static void prepare_index(Relation index)
{
	/* ALTER COLUMN TYPE can pass on the storage of an index that lacks dead rows, but does not pass on its indcheckxmin. */
	bool reuses_storage = index->rd_rel->relfilenode != RelationGetRelid(index);

	has_created_index = true;
	if (!reuses_storage && !is_skipping)
		return;
	/* index_create() is about to do this too.  It gives the entry its own copy of the routines, which survives invalidations. */
	CommandCounterIncrement();
	if (reuses_storage)
		hide_from_older_snapshots(RelationGetRelid(index));
	else
		index->rd_indam->ambuild = build_from_live_rows;
}

void dead_rows_note_relation(Oid id)
{
	Relation relation;

	if (worker_kind != WORKER_SCHEMA_REPLAY || (relation = RelationIdGetRelation(id)) == NULL)
		return;
	if (relation->rd_rel->relkind == RELKIND_INDEX)
		prepare_index(relation);
	RelationClose(relation);
}

bool dead_rows_begin_skipping(void)
{
	if (is_skipping || !has_created_index)
		return false;
	is_skipping = true;
	return true;
}

void dead_rows_reset(void)
{
	has_created_index = is_skipping = false;
}
