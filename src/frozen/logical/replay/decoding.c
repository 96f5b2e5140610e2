/*
 * decoding.c - tells logical decoding which tables replay has emptied.
 *
 * Replay swaps in a new heap, which decoding ignores, so we write the WAL record that TRUNCATE would.  Tables that are emptied together
 * share a record, because a subscriber cannot truncate them one by one if a foreign key links them.
 */
#include "postgres.h"

#include "access/heapam_xlog.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "frozen/logical/objects.h"
#include "frozen/logical/replay/decoding.h"

static List *emptied = NIL; /* OIDs, in TopMemoryContext */
static bool is_copy = false;

void decoding_reset(void)
{
	list_free(emptied);
	emptied = NIL;
	is_copy = false;
}

void decoding_expect_copy(void)
{
	is_copy = true;
}

void decoding_note_emptied(Oid table)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	if (XLogLogicalInfoActive())
		emptied = lappend_oid(emptied, table);
	MemoryContextSwitchTo(context);
}

void decoding_note_created(Oid relation)
{
	if (is_copy)
		decoding_note_emptied(relation);
}

static bool has_all_partitions(const List *tables, Oid parent)
{
	ListCell *cell;

	foreach (cell, find_all_inheritors(parent, NoLock, NULL))
		if (relation_has_replicated_rows(lfirst_oid(cell)) && !list_member_oid(tables, lfirst_oid(cell)))
			return false;
	return true;
}

/* The primary names only partitions, which a publication with publish_via_partition_root leaves out. */
static List *tables_to_log(void)
{
	List *tables = NIL;
	List *parents = NIL;
	ListCell *cell;

	foreach (cell, emptied)
	{
		Oid id = lfirst_oid(cell);

		if (relation_has_replicated_rows(id) ||
			(get_rel_relkind(id) == RELKIND_PARTITIONED_TABLE && relation_is_replicated(id)))
			tables = list_append_unique_oid(tables, id);
		if (get_rel_relkind(id) == RELKIND_RELATION && get_rel_relispartition(id) &&
			relation_has_replicated_rows(id))
			parents = list_concat_unique_oid(parents, get_partition_ancestors(id));
	}
	foreach (cell, parents)
		if (has_all_partitions(tables, lfirst_oid(cell)))
			tables = list_append_unique_oid(tables, lfirst_oid(cell));
	return tables;
}

void decoding_flush(void)
{
	const List *tables = tables_to_log();
	xl_heap_truncate record = {.dbId = MyDatabaseId, .nrelids = list_length(tables)};
	Oid *ids;

	list_free(emptied);
	emptied = NIL;
	if (tables == NIL)
		return;
	Assert(XLogLogicalInfoActive());
	ids = palloc(record.nrelids * sizeof(Oid));
	for (int i = 0; i < list_length(tables); i++)
		ids[i] = list_nth_oid(tables, i);
	/* The record needs a transaction ID, and emptying an empty table has assigned none. */
	(void) GetCurrentTransactionId();
	XLogBeginInsert();
	XLogRegisterData((char *) &record, SizeOfHeapTruncate);
	XLogRegisterData((char *) ids, record.nrelids * sizeof(Oid));
	(void) XLogInsert(RM_HEAP_ID, XLOG_HEAP_TRUNCATE);
}
