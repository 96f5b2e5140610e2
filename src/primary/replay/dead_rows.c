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
#include "access/xact.h"
#include "nodes/execnodes.h"
#include "utils/rel.h"

#include "primary/replay/dead_rows.h"
#include "shared/workers.h"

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
	/* An index that has taken over another one's storage is first built by some later transaction. */
	if (index->rd_createSubid == InvalidSubTransactionId)
		return index->rd_indam->ambuild(table, index, info);
	Assert(!info->ii_Concurrent);
	info->ii_Concurrent = true;
	result = index->rd_indam->ambuild(table, index, info);
	info->ii_Concurrent = false;
	info->ii_BrokenHotChain = true;
	return result;
}

void dead_rows_note_relation(Oid id)
{
	Relation relation;

	if (worker_kind != WORKER_SCHEMA_REPLAY || (relation = RelationIdGetRelation(id)) == NULL)
		return;
	has_created_index |= relation->rd_rel->relkind == RELKIND_INDEX;
	if (is_skipping && relation->rd_rel->relkind == RELKIND_INDEX)
	{
		/* index_create() is about to do this too.  It gives the entry its own copy of the routines, which survives invalidations. */
		CommandCounterIncrement();
		relation->rd_indam->ambuild = build_from_live_rows;
	}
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
