/*
 * table_state.c - reads and writes paxoskv.table_state and paxoskv.ddl_history.
 *
 * Until ALTER EXTENSION UPDATE, these tables have the columns of an older version, so the last column of each
 * may be missing.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "libs/command/row.h"
#include "frozen/multiwriter/table_state.h"

enum
{
	TABLE_NAME = 1,
	TABLE_ROWS,
	TABLE_HASH,
	TABLE_CHANGED,
	TABLE_ADDED, /* missing in 0.3.0 */
	TABLE_COLUMNS = TABLE_ADDED
};

enum
{
	DEFINITION_SLOT = 1,
	DEFINITION_SQL,
	DEFINITION_INPUTS, /* missing in 0.3.0 */
	DEFINITION_COLUMNS = DEFINITION_INPUTS
};

/* ---------------------------------------------------------------- tables */

/* Returns a copy of the table's row, or NULL. */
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
	bool nulls[TABLE_COLUMNS] = {[TABLE_ADDED - 1] = true};

	memset(state, 0, sizeof(*state));
	namestrcpy(&state->name, name);
	if (HeapTupleIsValid(tuple))
	{
		heap_deform_tuple(tuple, RelationGetDescr(relation), values, nulls);
		state->rows = DatumGetInt64(values[TABLE_ROWS - 1]);
		state->hash = store_hash_of(values[TABLE_HASH - 1]);
		state->changed = (uint64) DatumGetInt64(values[TABLE_CHANGED - 1]);
		state->added = nulls[TABLE_ADDED - 1] ? NULL : DatumGetByteaPCopy(values[TABLE_ADDED - 1]);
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
	values[TABLE_ADDED - 1] = PointerGetDatum(state->added);
	nulls[TABLE_ADDED - 1] = state->added == NULL;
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

/* ---------------------------------------------------------------- DDL history */

/* Version 0.2.0 of the extension has no such table. */
static bool has_definitions(void)
{
	return OidIsValid(store_find_relation("ddl_history"));
}

/* The name of the index follows that of the table, which depends on the extension's version. */
static Relation open_primary_key(Relation table)
{
	char name[2 * NAMEDATALEN];

	snprintf(name, sizeof(name), "%s_pkey", RelationGetRelationName(table));
	return index_open(store_relation_id(name), AccessShareLock);
}

uint64 definition_newest_with_format(bool *is_format_2)
{
	uint64 newest = 0;
	Relation relation;
	Relation index;
	SysScanDesc scan;
	HeapTuple tuple;
	bool is_null;

	*is_format_2 = false;
	if (!has_definitions())
		return 0;
	relation = table_open(store_relation_id("ddl_history"), AccessShareLock);
	index = open_primary_key(relation);
	scan = systable_beginscan_ordered(relation, index, GetActiveSnapshot(), 0, NULL);
	tuple = systable_getnext_ordered(scan, BackwardScanDirection);
	if (HeapTupleIsValid(tuple))
	{
		newest = (uint64) DatumGetInt64(
			heap_getattr(tuple, DEFINITION_SLOT, RelationGetDescr(relation), &is_null));
		*is_format_2 = !heap_attisnull(tuple, DEFINITION_INPUTS, NULL);
	}
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(relation, AccessShareLock);
	return newest;
}

uint64 definition_newest(void)
{
	bool is_format_2;

	return definition_newest_with_format(&is_format_2);
}

List *definitions_read(const char *table)
{
	List *definitions = NIL;
	Relation relation;
	Relation index;
	SysScanDesc scan;
	HeapTuple tuple;

	if (!has_definitions())
		return NIL;
	relation = table_open(store_relation_id(table), AccessShareLock);
	index = open_primary_key(relation);
	scan = systable_beginscan_ordered(relation, index, GetActiveSnapshot(), 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext_ordered(scan, ForwardScanDirection)))
	{
		Definition *definition = palloc0(sizeof(*definition));
		Datum values[DEFINITION_COLUMNS];
		bool nulls[DEFINITION_COLUMNS] = {[DEFINITION_INPUTS - 1] = true};

		heap_deform_tuple(tuple, RelationGetDescr(relation), values, nulls);
		definition->slot = (uint64) DatumGetInt64(values[DEFINITION_SLOT - 1]);
		definition->sql = TextDatumGetCString(values[DEFINITION_SQL - 1]);
		if (!nulls[DEFINITION_INPUTS - 1])
		{
			bytea *inputs = DatumGetByteaPCopy(values[DEFINITION_INPUTS - 1]);

			definition->inputs = VARDATA(inputs);
			definition->inputs_length = VARSIZE(inputs) - VARHDRSZ;
		}
		definitions = lappend(definitions, definition);
	}
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(relation, AccessShareLock);
	return definitions;
}

struct state_hash definition_state_hash(const Definition *definition)
{
	struct state_hash hash =
		definition_hash(definition->slot, definition->sql, (uint32) strlen(definition->sql));

	return definition->inputs == NULL
			   ? hash
			   : state_hash_bytes(hash.low, definition->inputs, definition->inputs_length);
}

struct state_hash definitions_hash(void)
{
	struct state_hash sum = {0, 0};
	ListCell *cell;

	foreach (cell, definitions_read("ddl_history"))
		sum = state_hash_add(sum, definition_state_hash(lfirst(cell)));
	return sum;
}

void definition_remember(const Definition *definition)
{
	Relation relation = table_open(store_relation_id("ddl_history"), RowExclusiveLock);
	Datum values[DEFINITION_COLUMNS] = {0};
	bool nulls[DEFINITION_COLUMNS] = {[DEFINITION_INPUTS - 1] = definition->inputs == NULL};

	values[DEFINITION_SLOT - 1] = Int64GetDatum((int64) definition->slot);
	values[DEFINITION_SQL - 1] = CStringGetTextDatum(definition->sql);
	if (definition->inputs != NULL)
		values[DEFINITION_INPUTS - 1] = store_bytes_datum(definition->inputs, definition->inputs_length);
	CatalogTupleInsert(relation, heap_form_tuple(RelationGetDescr(relation), values, nulls));
	/* Backends cache the schema version until they see a relcache invalidation (write_set.c). */
	CacheInvalidateRelcache(relation);
	table_close(relation, NoLock);
}
