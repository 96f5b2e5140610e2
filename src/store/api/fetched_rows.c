/*
 * fetched_rows.c - holds the rows that a scan has fetched from other shards, and finds those within given bounds.
 *
 * All rows are fetched at once, so that each shard's come from one snapshot, and no shard keeps that while the caller takes its time.  They
 * are stored in the order of the scan.  A join or a subquery restarts the scan with other bounds for each of its rows, and *bookmarks* keep
 * that from reading the tuplestore from its beginning each time.
 */
#include "postgres.h"

#include "catalog/pg_collation_d.h"
#include "catalog/pg_operator_d.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/tuplesort.h"
#include "utils/tuplestore.h"

#include "store/api/arguments.h"
#include "store/api/fetched_rows.h"
#include "store/api/result.h"

#define ROWS_PER_BOOKMARK 16

/* The position after the row with this key. */
typedef struct Bookmark
{
	TextArgument key;
	int read_pointer;
} Bookmark;

struct FetchedRows
{
	TextArgument partition;
	bool is_backward;
	Tuplesortstate *sort; /* while the rows of a backward read arrive */
	Tuplestorestate *store;
	TupleTableSlot *slot;
	KeyRange bounds;
	MemoryContext bounds_memory; /* NULL before the first restart */
	Bookmark *bookmarks;         /* NULL until they are needed */
	int64 n_bookmarks;
};

/* ---------------------------------------------------------------- fetching */

static void receive_row(const ShardKeyValue *row, void *argument)
{
	FetchedRows *rows = argument;
	TupleTableSlot *slot = ExecClearTuple(rows->slot);
	Datum columns[KV_COLUMNS];

	sql_columns_of_shard_row(columns, rows->partition, row);
	for (int i = 0; i < KEY_VALUE_COLUMNS; i++)
	{
		slot->tts_values[i] = columns[key_value_columns[i] - 1];
		slot->tts_isnull[i] = false;
	}
	if (rows->sort != NULL)
		tuplesort_puttupleslot(rows->sort, ExecStoreVirtualTuple(slot));
	else
		tuplestore_putvalues(rows->store, slot->tts_tupleDescriptor, slot->tts_values, slot->tts_isnull);
	for (int i = 0; i < KEY_VALUE_COLUMNS; i++)
		if (key_value_types[i] == TEXTOID)
			pfree(DatumGetPointer(slot->tts_values[i]));
}

/* A shard of version 0.7.0 sends all its rows, in ascending order.  Version 0.9.0 can do without the sort. */
static void read_backward(FetchedRows *rows, const ShardRead *read)
{
	AttrNumber column = KV_KEY;
	Oid greater = get_commutator(TextLessOperator);
	Oid collation = C_COLLATION_OID;
	bool nulls_first = false;

	rows->sort = tuplesort_begin_heap(rows->slot->tts_tupleDescriptor, 1, &column, &greater, &collation,
									  &nulls_first, work_mem, NULL, TUPLESORT_NONE);
	shard_read(read, receive_row, rows);
	tuplesort_performsort(rows->sort);
	for (uint64 n = 0;
		 n < read->max_rows && tuplesort_gettupleslot(rows->sort, true, false, rows->slot, NULL); n++)
	{
		CHECK_FOR_INTERRUPTS();
		tuplestore_puttupleslot(rows->store, rows->slot);
	}
	ExecClearTuple(rows->slot);
	tuplesort_end(rows->sort);
	rows->sort = NULL;
}

FetchedRows *fetched_rows_read(const ShardRead *read)
{
	TupleDesc descriptor = CreateTemplateTupleDesc(KEY_VALUE_COLUMNS);
	FetchedRows *rows = palloc(sizeof(*rows));

	Assert(key_value_columns[KV_KEY - 1] == KV_KEY);
	for (int i = 0; i < KEY_VALUE_COLUMNS; i++)
		TupleDescInitEntry(descriptor, (AttrNumber) (i + 1), NULL, key_value_types[i], -1, 0);
	*rows = (FetchedRows){.partition = {read->span.partition.data, read->span.partition.length},
						  .is_backward = read->is_backward,
						  .store = tuplestore_begin_heap(false, false, work_mem),
						  .slot = MakeSingleTupleTableSlot(descriptor, &TTSOpsMinimalTuple)};
	if (read->is_backward)
		read_backward(rows, read);
	else
		shard_read(read, receive_row, rows);
	return rows;
}

void fetched_rows_end(FetchedRows *rows)
{
	ExecDropSingleTupleTableSlot(rows->slot);
	tuplestore_end(rows->store);
}

/* ---------------------------------------------------------------- scanning */

static bool read_row(FetchedRows *rows, TextArgument *key)
{
	CHECK_FOR_INTERRUPTS();
	if (!tuplestore_gettupleslot(rows->store, true, false, rows->slot))
		return false;
	slot_getallattrs(rows->slot);
	*key = sql_text_of_datum(rows->slot->tts_values[KV_KEY - 1]);
	return true;
}

/* Returns a negative number if the scan meets the key before the bounds, a positive one if after them, and otherwise 0. */
static int locate(const FetchedRows *rows, TextArgument key)
{
	const KeyRange *bounds = &rows->bounds;
	int before = rows->is_backward ? 1 : -1;

	if (bounds->start != NULL && compare_bytes(key.data, key.length, bounds->start, bounds->start_length) < 0)
		return before;
	if (bounds->end != NULL && compare_bytes(key.data, key.length, bounds->end, bounds->end_length) >= 0)
		return -before;
	return 0;
}

static void set_bookmarks(FetchedRows *rows)
{
	TextArgument key;

	rows->bookmarks = palloc_extended(
		tuplestore_tuple_count(rows->store) / ROWS_PER_BOOKMARK * sizeof(Bookmark), MCXT_ALLOC_HUGE);
	tuplestore_rescan(rows->store);
	for (int64 n = 1; read_row(rows, &key); n++)
		if (n % ROWS_PER_BOOKMARK == 0)
		{
			int pointer = tuplestore_alloc_read_pointer(rows->store, EXEC_FLAG_REWIND);

			/* A new pointer does not get the position within a temporary file. */
			tuplestore_copy_read_pointer(rows->store, 0, pointer);
			rows->bookmarks[rows->n_bookmarks++] =
				(Bookmark){{pnstrdup(key.data, key.length), key.length}, pointer};
		}
}

static void copy_bounds(FetchedRows *rows, KeyRange bounds)
{
	MemoryContext caller = MemoryContextSwitchTo(rows->bounds_memory);

	MemoryContextReset(rows->bounds_memory);
	rows->bounds = bounds;
	if (bounds.start != NULL)
		rows->bounds.start = pnstrdup(bounds.start, bounds.start_length);
	if (bounds.end != NULL)
		rows->bounds.end = pnstrdup(bounds.end, bounds.end_length);
	MemoryContextSwitchTo(caller);
}

void fetched_rows_restart(FetchedRows *rows, KeyRange bounds)
{
	int64 n_before = 0;

	/* Most scans run only once, and need no bookmarks. */
	if (rows->bounds_memory == NULL)
		rows->bounds_memory =
			AllocSetContextCreate(CurrentMemoryContext, "paxoskv bounds", ALLOCSET_SMALL_SIZES);
	else if (rows->bookmarks == NULL)
		set_bookmarks(rows);
	copy_bounds(rows, bounds);
	for (int64 high = rows->n_bookmarks; n_before < high;)
	{
		int64 middle = (n_before + high) / 2;

		if (locate(rows, rows->bookmarks[middle].key) < 0)
			n_before = middle + 1;
		else
			high = middle;
	}
	if (n_before > 0)
		tuplestore_copy_read_pointer(rows->store, rows->bookmarks[n_before - 1].read_pointer, 0);
	else
		tuplestore_rescan(rows->store);
}

bool fetched_rows_next(FetchedRows *rows, Datum *values, bool *nulls)
{
	TextArgument key;
	int place = -1;

	while (place < 0 && read_row(rows, &key))
		place = locate(rows, key);
	if (place != 0)
		return false;
	memcpy(values, rows->slot->tts_values, KEY_VALUE_COLUMNS * sizeof(*values));
	memcpy(nulls, rows->slot->tts_isnull, KEY_VALUE_COLUMNS * sizeof(*nulls));
	return true;
}
