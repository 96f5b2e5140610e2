/*
 * ddl_history.c - reads, hashes and copies the rows of paxoskv.ddl_history.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "utils/builtins.h"
#include "utils/rel.h"

#include "base/bytes.h"
#include "libs/command/row.h"
#include "store/catalog/store_tables.h"
#include "store/legacy/ddl_history.h"

#define DDL_HISTORY "ddl_history"

enum
{
	COLUMN_SLOT,
	COLUMN_SQL,
	COLUMN_INPUTS,
	COLUMNS
};

/* ---------------------------------------------------------------- the table */

static int compare_slots(const ListCell *a, const ListCell *b)
{
	uint64 first = ((const DdlRow *) lfirst(a))->slot;
	uint64 second = ((const DdlRow *) lfirst(b))->slot;

	return (first > second) - (first < second);
}

List *ddl_history_read(Snapshot snapshot)
{
	List *rows = NIL;
	Relation table;
	SysScanDesc scan;
	HeapTuple tuple;

	if (!OidIsValid(store_find_relation(DDL_HISTORY)))
		return NIL;
	table = store_open_table(DDL_HISTORY);
	scan = systable_beginscan(table, InvalidOid, false, snapshot, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		DdlRow *row = palloc(sizeof(*row));
		Datum values[COLUMNS];
		bool nulls[COLUMNS];

		heap_deform_tuple(tuple, RelationGetDescr(table), values, nulls);
		row->slot = DatumGetUInt64(values[COLUMN_SLOT]);
		row->sql = TextDatumGetCString(values[COLUMN_SQL]);
		row->inputs = nulls[COLUMN_INPUTS] ? NULL : DatumGetByteaPCopy(values[COLUMN_INPUTS]);
		rows = lappend(rows, row);
	}
	systable_endscan(scan);
	table_close(table, AccessShareLock);
	list_sort(rows, compare_slots);
	return rows;
}

void ddl_history_replace(const List *rows)
{
	Relation table = table_open(store_relation_id(DDL_HISTORY), RowExclusiveLock);
	ListCell *cell;

	store_table_empty(DDL_HISTORY);
	foreach (cell, rows)
	{
		const DdlRow *row = lfirst(cell);
		Datum values[COLUMNS] = {UInt64GetDatum(row->slot), CStringGetTextDatum(row->sql),
								 PointerGetDatum(row->inputs)};
		bool nulls[COLUMNS] = {[COLUMN_INPUTS] = row->inputs == NULL};

		CatalogTupleInsert(table, heap_form_tuple(RelationGetDescr(table), values, nulls));
	}
	table_close(table, NoLock);
}

struct state_hash ddl_history_hash(const List *rows)
{
	struct state_hash sum = {0, 0};
	ListCell *cell;

	foreach (cell, rows)
	{
		const DdlRow *row = lfirst(cell);
		struct state_hash hash = definition_hash(row->slot, row->sql, (uint32) strlen(row->sql));

		if (row->inputs != NULL)
			hash = state_hash_bytes(hash.low, VARDATA(row->inputs), VARSIZE(row->inputs) - VARHDRSZ);
		sum = state_hash_add(sum, hash);
	}
	return sum;
}

bool ddl_history_has_objects(const List *rows)
{
	return rows != NIL && strcmp(((const DdlRow *) linitial(rows))->sql, SNAPSHOT_RELEASE_SQL) != 0;
}

/* ---------------------------------------------------------------- chunks */

uint32 ddl_history_snapshot_version(const List *rows)
{
	if (rows == NIL)
		return SNAPSHOT_VERSION;
	return ((const DdlRow *) llast(rows))->inputs != NULL ? SNAPSHOT_VERSION_WITH_FORMAT_2
														  : SNAPSHOT_VERSION_WITH_TABLES;
}

SnapshotChunkKind ddl_row_encode(const DdlRow *row, StringInfo payload)
{
	uint8 number[8];

	put_u64(number, row->slot);
	appendBinaryStringInfo(payload, (char *) number, 8);
	if (row->inputs != NULL)
	{
		put_u32(number, VARSIZE(row->inputs) - VARHDRSZ);
		appendBinaryStringInfo(payload, (char *) number, 4);
		appendBinaryStringInfo(payload, VARDATA(row->inputs), (int) (VARSIZE(row->inputs) - VARHDRSZ));
	}
	appendStringInfoString(payload, row->sql);
	return row->inputs != NULL ? CHUNK_DEFINITION_2 : CHUNK_DEFINITION;
}

DdlRow *ddl_row_decode(const SnapshotChunk *chunk, const uint8 *payload)
{
	SnapshotDefinition definition;
	DdlRow *row;

	if (!snapshot_get_definition(chunk, payload, &definition))
		return NULL;
	row = palloc0(sizeof(*row));
	row->slot = definition.slot;
	row->sql = pnstrdup(definition.sql, definition.sql_length);
	if (definition.inputs != NULL)
		row->inputs =
			(bytea *) DatumGetPointer(store_bytes_datum(definition.inputs, definition.inputs_length));
	return row;
}
