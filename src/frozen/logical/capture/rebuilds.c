/*
 * rebuilds.c - has the other nodes rebuild the indexes whose keys REINDEX, VACUUM FULL or CLUSTER may have changed (M50).
 *
 * An index was rebuilt if it has a new file, whichever statement has done that.  Other indexes are each node's own to maintain, because
 * replay would stand still while it rebuilt them.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "catalog/index.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "frozen/logical/capture/ddl_capture.h"
#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/capture/rebuilds.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/roles.h"
#include "serving/term/term.h"

/* The valid indexes whose expressions or predicates use something that DDL can redefine.  Built-in objects have no dependencies. */
#define REDEFINABLE_INDEXES                                                                                  \
	"FROM pg_index JOIN pg_class AS c ON c.oid = indexrelid WHERE relkind = 'i' AND indisvalid AND EXISTS (" \
	"SELECT FROM pg_depend WHERE (classid, objid) = (c.tableoid, c.oid) AND refclassid = ANY "               \
	"('{pg_proc, pg_operator, pg_ts_config, pg_ts_dict}'::regclass[]))"
#define THEIR_FILES "SELECT array_agg(relfilenode)::text " REDEFINABLE_INDEXES
#define WITH_OTHER_FILES "SELECT c.oid " REDEFINABLE_INDEXES " AND relfilenode <> ALL ($1::oid[]) ORDER BY 1"

/* The result has to outlive the statement's transactions, as the portal does. */
char *rebuilds_begin(void)
{
	List *files = term_await_claim() ? catalog_query(THEIR_FILES, NULL) : NIL;

	if (files == NIL)
		return NULL;
	/* The other nodes need the rows first, because the rebuild of a unique index may rely on their changes. */
	send_changes(statement_nesting <= 1);
	return MemoryContextStrdup(PortalContext != NULL ? PortalContext : CurrentMemoryContext, linitial(files));
}

/* The transaction's own snapshot may be older than the rows that the rebuild has indexed. */
static bool has_rows(Oid id)
{
	Relation table = table_open(id, AccessShareLock);
	Snapshot snapshot = RegisterSnapshot(GetLatestSnapshot());
	TupleTableSlot *row = table_slot_create(table, NULL);
	TableScanDesc scan = table_beginscan(table, snapshot, 0, NULL);
	bool found = table_scan_getnextslot(scan, ForwardScanDirection, row);

	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(table, NoLock);
	return found;
}

static void send_rebuild(Oid index)
{
	Oid table = IndexGetRelation(index, true);
	const char *name;
	List *fields;

	if (!relation_has_replicated_rows(table))
		return;
	(void) term_begin_write("rebuild an index of a replicated table");
	(void) ddl_lock(ExclusiveLock, true);
	pending_index_check_ddl();
	/* The statement may have released its locks, so the index can be gone. */
	if ((name = get_rel_name(index)) == NULL)
		return;
	/* An empty table has no keys to correct, and no row with which to check that replay can run the index's functions. */
	if (!has_rows(table))
		return;
	index_check_sample(table);
	name = quote_qualified_identifier(get_namespace_name(get_rel_namespace(index)), name);
	fields = list_concat(ddl_fields_of_sql(psprintf("REINDEX INDEX %s", name), NULL), ddl_current_settings());
	fields =
		list_concat(fields, list_make2("search_path", pstrdup(replay_search_path(relation_owner(table)))));
	history_record(STEP_DDL, fields);
}

void rebuilds_send(char *before)
{
	ListCell *cell;

	if (before == NULL)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach (cell, catalog_query(WITH_OTHER_FILES, before))
		send_rebuild(atooid(lfirst(cell)));
	PopActiveSnapshot();
	pfree(before);
}
