/*
 * snapshot_rows.c - scans, serializes and bulk-loads the rows of the store's tables, for snapshots.
 *
 * Like apply/store_rows.c, this uses the table access methods directly.  Going through SQL would copy each row three times.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/multixact.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "commands/cluster.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "store/catalog/snapshot_rows.h"
#include "store/catalog/store_tables.h"

#define NULL_LENGTH UINT32_MAX

/*
 * The two strings have one character per column.  The first gives the type: 'v' for varlena, '2', '4' or '8' for an integer of
 * that size, 'b' for boolean and 't' for timestamptz.  In the second, 'n' marks a nullable column.
 */
const SnapshotTable snapshot_tables[SNAPSHOT_TABLES] = {
	[SNAPSHOT_KV] = {"kv", "kv_key", KV_COLUMNS, 2, "vvv288tv", "..n....."},
	[SNAPSHOT_REQUESTS] = {"requests", "requests_pkey", REQUEST_COLUMNS, 1, "v28vb8vbv", "......n.."},
	[SNAPSHOT_VOID_NUMBERS] = {"void_numbers", "void_numbers_pkey", VOID_COLUMNS, 2, "88", ".."},
	[SNAPSHOT_CLOSED_SESSIONS] = {"closed_sessions", "closed_sessions_pkey", CLOSED_COLUMNS, 1, "848", "..."},
};

StaticAssertDecl(REQUEST_COLUMNS <= SNAPSHOT_COLUMNS_MAX && KV_COLUMNS <= SNAPSHOT_COLUMNS_MAX &&
					 STATE_COLUMNS <= SNAPSHOT_COLUMNS_MAX,
				 "the widest table fits a row");

static Relation open_table(const SnapshotTable *table, LOCKMODE lock)
{
	Relation relation = table_open(store_relation_id(table->name), lock);

	if (RelationGetDescr(relation)->natts != table->n_columns)
		ereport(ERROR, (errcode(ERRCODE_DATATYPE_MISMATCH),
						errmsg("table \"paxoskv.%s\" does not have the expected columns", table->name)));
	return relation;
}

/* ---------------------------------------------------------------- reading */

void snapshot_scan_begin(SnapshotScan *scan, const SnapshotTable *table)
{
	scan->table = table;
	scan->relation = open_table(table, AccessShareLock);
	scan->index = index_open(store_relation_id(table->index), AccessShareLock);
	scan->scan = systable_beginscan_ordered(scan->relation, scan->index, GetActiveSnapshot(), 0, NULL);
	scan->tuple = NULL;
}

bool snapshot_scan_next(SnapshotScan *scan)
{
	scan->tuple = systable_getnext_ordered(scan->scan, ForwardScanDirection);
	if (!HeapTupleIsValid(scan->tuple))
		return false;
	heap_deform_tuple(scan->tuple, RelationGetDescr(scan->relation), scan->row.values, scan->row.nulls);
	return true;
}

void snapshot_scan_end(SnapshotScan *scan)
{
	systable_endscan_ordered(scan->scan);
	index_close(scan->index, AccessShareLock);
	table_close(scan->relation, AccessShareLock);
}

/* ---------------------------------------------------------------- serialization */

static int64 number_of(char letter, Datum value)
{
	switch (letter)
	{
		case '2':
			return DatumGetInt16(value);
		case '4':
			return DatumGetInt32(value);
		case 'b':
			return DatumGetBool(value) ? 1 : 0;
		default:
			return DatumGetInt64(value);
	}
}

/* Returns false if the number is out of range for the column's type. */
static bool datum_of(char letter, int64 number, Datum *value)
{
	switch (letter)
	{
		case '2':
			*value = Int16GetDatum((int16) number);
			return number == (int16) number;
		case '4':
			*value = Int32GetDatum((int32) number);
			return number == (int32) number;
		case 'b':
			*value = BoolGetDatum(number != 0);
			return number == 0 || number == 1;
		default:
			*value = Int64GetDatum(number);
			return true;
	}
}

static void append_u32(StringInfo to, uint32 number)
{
	uint8 bytes[4];

	put_u32(bytes, number);
	appendBinaryStringInfo(to, (char *) bytes, sizeof(bytes));
}

void snapshot_row_append(StringInfo to, const SnapshotTable *table, const SnapshotRow *row)
{
	for (int i = 0; i < table->n_columns; i++)
	{
		uint8 bytes[8];
		struct varlena *value;

		if (table->columns[i] != 'v')
		{
			if (row->nulls[i])
				elog(ERROR, "column %d of a row of paxoskv.%s is null", i + 1, table->name);
			put_u64(bytes, (uint64) number_of(table->columns[i], row->values[i]));
			appendBinaryStringInfo(to, (char *) bytes, sizeof(bytes));
			continue;
		}
		if (row->nulls[i])
		{
			append_u32(to, NULL_LENGTH);
			continue;
		}
		value = PG_DETOAST_DATUM_PACKED(row->values[i]);
		append_u32(to, (uint32) VARSIZE_ANY_EXHDR(value));
		appendBinaryStringInfo(to, VARDATA_ANY(value), (int) VARSIZE_ANY_EXHDR(value));
	}
}

pg_noreturn static void refuse_row(const SnapshotTable *table)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED),
					errmsg("snapshot contains an invalid row of paxoskv.%s", table->name)));
}

static Datum read_bytes(const SnapshotTable *table, const uint8 **at, const uint8 *end, uint32 length)
{
	Datum value;

	if ((uint64) (end - *at) < length)
		refuse_row(table);
	value = store_bytes_datum(*at, length);
	*at += length;
	return value;
}

void snapshot_row_read(SnapshotRow *row, const SnapshotTable *table, const uint8 **at, const uint8 *end)
{
	for (int i = 0; i < table->n_columns; i++)
	{
		bool bytes = table->columns[i] == 'v';
		uint32 length;

		if (end - *at < (bytes ? 4 : 8))
			refuse_row(table);
		row->nulls[i] = false;
		if (!bytes)
		{
			if (!datum_of(table->columns[i], (int64) get_u64(*at), &row->values[i]))
				refuse_row(table);
			*at += 8;
			continue;
		}
		length = get_u32(*at);
		*at += 4;
		row->nulls[i] = length == NULL_LENGTH;
		if (row->nulls[i] && table->nullable[i] != 'n')
			refuse_row(table);
		row->values[i] = row->nulls[i] ? (Datum) 0 : read_bytes(table, at, end, length);
	}
}

static int compare_datums(Datum a, Datum b)
{
	struct varlena *x = PG_DETOAST_DATUM_PACKED(a);
	struct varlena *y = PG_DETOAST_DATUM_PACKED(b);
	Size n = VARSIZE_ANY_EXHDR(x);
	Size m = VARSIZE_ANY_EXHDR(y);
	int result = memcmp(VARDATA_ANY(x), VARDATA_ANY(y), Min(n, m));

	return result != 0 ? result : (n > m) - (n < m);
}

int snapshot_row_compare(const SnapshotTable *table, const SnapshotRow *a, const SnapshotRow *b)
{
	for (int i = 0; i < table->n_keys; i++)
	{
		char letter = table->columns[i];
		int64 x =
			letter == 'v' ? compare_datums(a->values[i], b->values[i]) : number_of(letter, a->values[i]);
		int64 y = letter == 'v' ? 0 : number_of(letter, b->values[i]);

		if (x != y)
			return x > y ? 1 : -1;
	}
	return 0;
}

bool snapshot_row_equal(const SnapshotTable *table, const SnapshotRow *a, const SnapshotRow *b)
{
	for (int i = 0; i < table->n_columns; i++)
	{
		char letter = table->columns[i];

		if (a->nulls[i] != b->nulls[i])
			return false;
		if (a->nulls[i])
			continue;
		if (letter == 'v' ? compare_datums(a->values[i], b->values[i]) != 0
						  : number_of(letter, a->values[i]) != number_of(letter, b->values[i]))
			return false;
	}
	return true;
}

/* ---------------------------------------------------------------- writing */

static void begin_writing(SnapshotWriter *writer, const SnapshotTable *table, Relation relation, int options)
{
	memset(writer, 0, sizeof(*writer));
	writer->table = table;
	writer->relation = relation;
	writer->options = options;
	writer->executor = CreateExecutorState();
	writer->result = makeNode(ResultRelInfo);
	InitResultRelInfo(writer->result, writer->relation, 0, NULL, 0);
	ExecOpenIndices(writer->result, false);
	writer->bulk = GetBulkInsertState();
	writer->batch_context =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv snapshot batch", ALLOCSET_DEFAULT_SIZES);
}

void snapshot_writer_begin(SnapshotWriter *writer, const SnapshotTable *table)
{
	begin_writing(writer, table, open_table(table, RowExclusiveLock), 0);
}

/*
 * The rows are inserted frozen.  A query that waits for the lock during the file swap has an MVCC snapshot from before our
 * commit, and would otherwise see an empty table.  If the transaction aborts, the new files are removed.
 */
void snapshot_writer_begin_anew(SnapshotWriter *writer, const SnapshotTable *table)
{
	Relation old = open_table(table, ShareUpdateExclusiveLock);

	begin_writing(writer, table, snapshot_rewrite_begin(old), TABLE_INSERT_SKIP_FSM | TABLE_INSERT_FROZEN);
	table_close(old, NoLock);
}

static uint64 row_bytes(const SnapshotTable *table, const SnapshotRow *row)
{
	uint64 bytes = 64;

	for (int i = 0; i < table->n_columns; i++)
		if (table->columns[i] == 'v' && !row->nulls[i])
			bytes += VARSIZE_ANY_EXHDR(DatumGetPointer(row->values[i]));
	return bytes;
}

static TupleTableSlot *snapshot_writer_slot(SnapshotWriter *writer)
{
	TupleTableSlot *slot = writer->slots[writer->n_slots];

	if (slot == NULL)
	{
		MemoryContext outer = MemoryContextSwitchTo(writer->executor->es_query_cxt);

		slot = writer->slots[writer->n_slots] = table_slot_create(writer->relation, NULL);
		MemoryContextSwitchTo(outer);
	}
	ExecClearTuple(slot);
	return slot;
}

static void snapshot_writer_add(SnapshotWriter *writer, uint64 bytes)
{
	ExecMaterializeSlot(writer->slots[writer->n_slots]);
	writer->n_slots++;
	writer->bytes += bytes;
	if (writer->n_slots == SNAPSHOT_BATCH_ROWS || writer->bytes >= SNAPSHOT_BATCH_BYTES)
		snapshot_writer_flush(writer);
}

void snapshot_writer_insert(SnapshotWriter *writer, const SnapshotRow *row)
{
	int n = writer->table->n_columns;
	TupleTableSlot *slot = snapshot_writer_slot(writer);

	memcpy(slot->tts_values, row->values, (Size) n * sizeof(Datum));
	memcpy(slot->tts_isnull, row->nulls, (Size) n * sizeof(bool));
	ExecStoreVirtualTuple(slot);
	snapshot_writer_add(writer, row_bytes(writer->table, row));
}

void snapshot_writer_flush(SnapshotWriter *writer)
{
	MemoryContext outer;

	if (writer->n_slots == 0)
		return;
	outer = MemoryContextSwitchTo(writer->batch_context);
	table_multi_insert(writer->relation, writer->slots, writer->n_slots, GetCurrentCommandId(true),
					   writer->options, writer->bulk);
	for (int i = 0; i < writer->n_slots; i++)
	{
		list_free(compat_insert_index_tuples(writer->result, writer->slots[i], writer->executor, false));
		ResetPerTupleExprContext(writer->executor);
		ExecClearTuple(writer->slots[i]);
	}
	MemoryContextSwitchTo(outer);
	MemoryContextReset(writer->batch_context);
	writer->n_slots = 0;
	writer->bytes = 0;
}

void snapshot_writer_delete(SnapshotWriter *writer, ItemPointer place)
{
	simple_table_tuple_delete(writer->relation, place, GetActiveSnapshot());
}

void snapshot_writer_end(SnapshotWriter *writer)
{
	snapshot_writer_flush(writer);
	table_finish_bulk_insert(writer->relation, writer->options);
	FreeBulkInsertState(writer->bulk);
	for (int i = 0; i < SNAPSHOT_BATCH_ROWS && writer->slots[i] != NULL; i++)
		ExecDropSingleTupleTableSlot(writer->slots[i]);
	ExecCloseIndices(writer->result);
	FreeExecutorState(writer->executor);
	MemoryContextDelete(writer->batch_context);
	table_close(writer->relation, NoLock);
}

/* ---------------------------------------------------------------- replacing the files of a table */

/*
 * If the contents of the store's tables are unusable, we load new heaps and swap them in (T5), as REFRESH MATERIALIZED VIEW
 * does.
 *
 * The old files are never read, so corruption in them does no harm, and the indexes are rebuilt from the new rows.  Queries
 * see the old rows during the load.  They block from the time we lock the tables until we commit or abort, which covers the
 * index builds and the recount.
 */

/* How long to poll for the locks before joining the lock queue, which blocks new queries. */
#define PATIENCE_MS 10000
/* The tables in a snapshot, plus paxoskv.state. */
#define REWRITES_MAX (SNAPSHOT_TABLES + 1)

static struct
{
	Oid table;
	Oid files; /* the transient table that owns the new files until the swap */
	char persistence;
} rewrites[REWRITES_MAX];
static int n_rewrites = 0;

Relation snapshot_rewrite_begin(Relation table)
{
	Form_pg_class class = table->rd_rel;
	Oid files = make_new_heap(RelationGetRelid(table), class->reltablespace, class->relam,
							  class->relpersistence, ShareUpdateExclusiveLock);

	Assert(n_rewrites < REWRITES_MAX);
	rewrites[n_rewrites].table = RelationGetRelid(table);
	rewrites[n_rewrites].files = files;
	rewrites[n_rewrites].persistence = class->relpersistence;
	n_rewrites++;
	return table_open(files, AccessExclusiveLock);
}

/* Locks all the tables or none, so that a query that reads several is not blocked while we wait for the rest. */
static bool try_to_lock(void)
{
	for (int i = 0; i < n_rewrites; i++)
	{
		if (ConditionalLockRelationOid(rewrites[i].table, AccessExclusiveLock))
			continue;
		while (--i >= 0)
			UnlockRelationOid(rewrites[i].table, AccessExclusiveLock);
		return false;
	}
	return true;
}

static void lock_tables(void (*wait)(void))
{
	TimestampTz until = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), PATIENCE_MS);

	while (GetCurrentTimestamp() < until)
	{
		if (try_to_lock())
			return;
		wait();
	}
	for (int i = 0; i < n_rewrites; i++)
		LockRelationOid(rewrites[i].table, AccessExclusiveLock);
}

void snapshot_rewrite_finish(void (*wait)(void))
{
	lock_tables(wait);
	for (int i = 0; i < n_rewrites; i++)
	{
		CHECK_FOR_INTERRUPTS();
		finish_heap_swap(rewrites[i].table, rewrites[i].files, false, false, true, true, RecentXmin,
						 ReadNextMultiXactId(), rewrites[i].persistence);
	}
	n_rewrites = 0;
}
