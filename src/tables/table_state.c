/*
 * table_state.c - paxoskv.table_state and paxoskv.definitions, row by row.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "store/row.h"
#include "tables/table_state.h"
#include "tables/tables.h"
#include "tables/values.h"

enum
{
	TABLE_NAME = 1,
	TABLE_ROWS,
	TABLE_HASH,
	TABLE_CHANGED,
	TABLE_COLUMNS = TABLE_CHANGED
};

enum
{
	DEFINITION_SLOT = 1,
	DEFINITION_SQL,
	DEFINITION_COLUMNS = DEFINITION_SQL
};

/* ---------------------------------------------------------------- tables */

/* The row of that name, a copy; NULL: there is none. */
static HeapTuple find_table(Relation relation, const char *name)
{
	HeapTuple tuple;
	SysScanDesc scan;
	ScanKeyData key;

	store_text_condition(&key, TABLE_NAME, BTEqualStrategyNumber, F_TEXTEQ, name, strlen(name));
	scan = systable_beginscan(relation, store_relation_id("table_state_pkey"), true, GetActiveSnapshot(), 1,
							  &key);
	tuple = heap_copytuple(systable_getnext(scan));
	systable_endscan(scan);
	return tuple;
}

bool table_state_read(const char *name, TableState *state)
{
	Relation relation = table_open(store_relation_id("table_state"), AccessShareLock);
	HeapTuple tuple = find_table(relation, name);
	Datum values[TABLE_COLUMNS];
	bool nulls[TABLE_COLUMNS];

	memset(state, 0, sizeof(*state));
	namestrcpy(&state->name, name);
	if (HeapTupleIsValid(tuple))
	{
		heap_deform_tuple(tuple, RelationGetDescr(relation), values, nulls);
		state->rows = DatumGetInt64(values[TABLE_ROWS - 1]);
		state->hash = store_hash_of(values[TABLE_HASH - 1]);
		state->changed = (uint64) DatumGetInt64(values[TABLE_CHANGED - 1]);
	}
	table_close(relation, AccessShareLock);
	return HeapTupleIsValid(tuple);
}

void table_state_write(const TableState *state)
{
	Relation relation = table_open(store_relation_id("table_state"), RowExclusiveLock);
	HeapTuple old = find_table(relation, NameStr(state->name));
	Datum values[TABLE_COLUMNS];
	bool nulls[TABLE_COLUMNS] = {false};
	HeapTuple tuple;

	values[TABLE_NAME - 1] = CStringGetTextDatum(NameStr(state->name));
	values[TABLE_ROWS - 1] = Int64GetDatum(state->rows);
	values[TABLE_HASH - 1] = store_hash_datum(state->hash);
	values[TABLE_CHANGED - 1] = Int64GetDatum((int64) state->changed);
	tuple = heap_form_tuple(RelationGetDescr(relation), values, nulls);
	if (HeapTupleIsValid(old))
		CatalogTupleUpdate(relation, &old->t_self, tuple);
	else
		CatalogTupleInsert(relation, tuple);
	table_close(relation, NoLock);
}

void table_state_delete(const char *name)
{
	Relation relation = table_open(store_relation_id("table_state"), RowExclusiveLock);
	HeapTuple old = find_table(relation, name);

	if (HeapTupleIsValid(old))
		CatalogTupleDelete(relation, &old->t_self);
	table_close(relation, NoLock);
}

static void forget_rows(const char *name)
{
	Relation relation = table_open(store_relation_id(name), RowExclusiveLock);
	SysScanDesc scan = systable_beginscan(relation, InvalidOid, false, GetActiveSnapshot(), 0, NULL);
	HeapTuple tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		CatalogTupleDelete(relation, &tuple->t_self);
	systable_endscan(scan);
	table_close(relation, NoLock);
}

void table_states_forget(void)
{
	forget_rows("table_state");
}

uint64 table_state_slot(void)
{
	Relation relation = store_open_table("state");
	SysScanDesc scan = systable_beginscan(relation, InvalidOid, false, GetActiveSnapshot(), 0, NULL);
	HeapTuple tuple = systable_getnext(scan);
	uint64 slot = 0;
	bool is_null;

	if (HeapTupleIsValid(tuple))
		slot = (uint64) DatumGetInt64(
			heap_getattr(tuple, STATE_APPLIED_SLOT, RelationGetDescr(relation), &is_null));
	systable_endscan(scan);
	table_close(relation, AccessShareLock);
	return slot;
}

/* ---------------------------------------------------------------- definitions */

/* The objects of 0.2.0 have no such table. */
static bool has_definitions(void)
{
	return OidIsValid(get_relname_relid("definitions", get_namespace_oid(PAXOSKV_SCHEMA, true)));
}

uint64 definition_newest(void)
{
	uint64 newest = 0;
	Relation relation;
	Relation index;
	SysScanDesc scan;
	HeapTuple tuple;
	bool is_null;

	if (!has_definitions())
		return 0;
	relation = table_open(store_relation_id("definitions"), AccessShareLock);
	index = index_open(store_relation_id("definitions_pkey"), AccessShareLock);
	scan = systable_beginscan_ordered(relation, index, GetActiveSnapshot(), 0, NULL);
	tuple = systable_getnext_ordered(scan, BackwardScanDirection);
	if (HeapTupleIsValid(tuple))
		newest = (uint64) DatumGetInt64(
			heap_getattr(tuple, DEFINITION_SLOT, RelationGetDescr(relation), &is_null));
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(relation, AccessShareLock);
	return newest;
}

List *definitions_read(void)
{
	List *definitions = NIL;
	Relation relation;
	Relation index;
	SysScanDesc scan;
	HeapTuple tuple;

	if (!has_definitions())
		return NIL;
	relation = table_open(store_relation_id("definitions"), AccessShareLock);
	index = index_open(store_relation_id("definitions_pkey"), AccessShareLock);
	scan = systable_beginscan_ordered(relation, index, GetActiveSnapshot(), 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext_ordered(scan, ForwardScanDirection)))
	{
		Definition *definition = palloc(sizeof(*definition));
		Datum values[DEFINITION_COLUMNS];
		bool nulls[DEFINITION_COLUMNS];

		heap_deform_tuple(tuple, RelationGetDescr(relation), values, nulls);
		definition->slot = (uint64) DatumGetInt64(values[DEFINITION_SLOT - 1]);
		definition->sql = TextDatumGetCString(values[DEFINITION_SQL - 1]);
		definitions = lappend(definitions, definition);
	}
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(relation, AccessShareLock);
	return definitions;
}

struct state_hash definitions_hash(void)
{
	struct state_hash sum = {0, 0};
	ListCell *cell;

	foreach (cell, definitions_read())
	{
		const Definition *definition = lfirst(cell);

		sum = state_hash_add(
			sum, definition_hash(definition->slot, definition->sql, (uint32) strlen(definition->sql)));
	}
	return sum;
}

void definitions_forget(void)
{
	forget_rows("definitions");
}

void definition_remember(uint64 slot, const char *sql, uint32 length)
{
	Relation relation = table_open(store_relation_id("definitions"), RowExclusiveLock);
	Datum values[DEFINITION_COLUMNS];
	bool nulls[DEFINITION_COLUMNS] = {false};

	values[DEFINITION_SLOT - 1] = Int64GetDatum((int64) slot);
	values[DEFINITION_SQL - 1] = PointerGetDatum(cstring_to_text_with_len(sql, (int) length));
	CatalogTupleInsert(relation, heap_form_tuple(RelationGetDescr(relation), values, nulls));
	CacheInvalidateRelcache(relation); /* sessions keep the newest one's slot */
	table_close(relation, NoLock);
}
