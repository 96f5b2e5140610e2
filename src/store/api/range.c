/*
 * range.c - the SQL functions that read many rows: get_many, range, prefix.
 *
 * They give a row a call, so in a SELECT list the walk is as far as the caller is: a cursor over a million rows holds
 * one.  In FROM the executor would collect all rows of any function first; planner/range_scan.c sees to that.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "executor/executor.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "store/api/range.h"
#include "store/api/result.h"
#include "store/catalog/store_tables.h"
#include "store/client/privileges.h"

/* ---------------------------------------------------------------- scanning */

static void check_privileges(const RowQuery *query)
{
	if (query->keys == NULL)
		privileges_check_range(&query->range);
	for (int i = 0; i < query->n_keys; i++)
		privileges_check_read((TextArgument){query->range.partition, query->range.partition_length},
							  query->keys[i]);
}

/* Returns false if this shard does not own all the keys.  The table is locked before the snapshot is taken. */
static bool begin_here(RowScan *scan, const ShardRead *read)
{
	shard_wait_for_read(read);
	scan->table = store_open_table("kv");
	if (!shard_push_snapshot(read))
	{
		table_close(scan->table, AccessShareLock);
		return false;
	}
	scan->snapshot = RegisterSnapshot(GetActiveSnapshot());
	PopActiveSnapshot();
	check_privileges(&scan->query);
	return true;
}

/* The index scan keeps a pointer to the array. */
static void position_here(RowScan *scan, const RowWindow *window)
{
	KeyRange range = key_range_intersect(scan->query.range, window->bounds);
	ArrayType *previous = scan->window_keys;
	ArrayType *keys = scan->query.key_array;

	if (window->keys != NULL)
		keys = scan->window_keys = DatumGetArrayTypePCopy(PointerGetDatum(window->keys));
	if (scan->stored.scan == NULL)
		kv_scan_begin_listed(&scan->stored, &range, keys, scan->snapshot);
	else
		kv_scan_restart(&scan->stored, &range, keys);
	scan->stored.direction = scan->is_backward ? BackwardScanDirection : ForwardScanDirection;
	if (previous != NULL)
		pfree(previous);
}

static int compare_own_writes(const ListCell *left, const ListCell *right)
{
	TextArgument a = ((const OwnWrite *) lfirst(left))->key;
	TextArgument b = ((const OwnWrite *) lfirst(right))->key;

	return compare_bytes(a.data, a.length, b.data, b.length);
}

/* They are collected at the start, so a query that writes while it reads does not meet its own rows. */
static List *collect_own_writes(const RowScan *scan, const KeyRange *range, uint64 max_rows)
{
	const RowQuery *query = &scan->query;
	TextArgument partition = {query->range.partition, query->range.partition_length};
	List *found = query->keys == NULL ? deferred_writes_in_range(range, scan->is_backward, max_rows) : NIL;
	List *distinct = NIL;
	OwnWrite *write;
	ListCell *cell;

	for (int i = 0; i < query->n_keys; i++)
		if ((write = deferred_writes_find(partition, query->keys[i])) != NULL)
			found = lappend(found, write);
	list_sort(found, compare_own_writes);
	foreach (cell, found)
		if (distinct == NIL || compare_own_writes(list_tail(distinct), cell) != 0)
			distinct = lappend(distinct, lfirst(cell));
	return distinct;
}

/* Returns the position of the first own write that is not below the key. */
static int find_own_write(const RowScan *scan, TextArgument key)
{
	int low = 0;

	for (int high = list_length(scan->own_writes); low < high;)
	{
		int middle = (low + high) / 2;
		const OwnWrite *write = list_nth(scan->own_writes, middle);

		if (compare_bytes(write->key.data, write->key.length, key.data, key.length) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

RowScan *row_scan_begin(FunctionCallInfo fcinfo, RowQueryReader read_query, RowWindow window)
{
	RowScan *scan = palloc0(sizeof(RowScan));
	const RowQuery *query = &scan->query;
	uint64 max_rows = window.max_rows;
	KeyRange range;
	ShardRead read;

	scan->memory = CurrentMemoryContext;
	read_query(fcinfo, &scan->query);
	range = key_range_intersect(query->range, window.fixed_bounds);
	scan->is_backward = window.is_backward;
	if (query->limited)
		max_rows = query->max_rows;
	scan->own_writes = collect_own_writes(scan, &range, max_rows);
	/* Each own write may hide one of the rows that another shard sends. */
	if (max_rows != PG_UINT64_MAX)
		max_rows += list_length(scan->own_writes);
	read = (ShardRead){shard_span_of_range(&range), query->keys,      query->n_keys, query->level, max_rows,
					   window.is_backward,          window.fixed_keys};
	if (!shard_read_seems_local(&read) || !begin_here(scan, &read))
		scan->fetched = fetched_rows_read(&read);
	row_scan_restart(scan, window);
	return scan;
}

static void pick_columns(Datum *values, bool *nulls, const Datum *columns, const bool *column_nulls)
{
	for (int i = 0; i < KEY_VALUE_COLUMNS; i++)
	{
		values[i] = columns[key_value_columns[i] - 1];
		nulls[i] = column_nulls[key_value_columns[i] - 1];
	}
}

/* The index scan and the tuplestore allocate as they advance. */
static bool next_stored(RowScan *scan, Datum *values, bool *nulls)
{
	MemoryContext caller = MemoryContextSwitchTo(scan->memory);
	bool found =
		scan->fetched != NULL ? fetched_rows_next(scan->fetched, values, nulls) : kv_scan_next(&scan->stored);

	MemoryContextSwitchTo(caller);
	if (found && scan->fetched == NULL)
		pick_columns(values, nulls, scan->stored.columns, scan->stored.nulls);
	return found;
}

/* Compares the next stored row's key with that of an own write, which may be NULL.  The end of either comes last. */
static int compare_ahead(RowScan *scan, const OwnWrite *write)
{
	TextArgument key;

	if (!scan->has_ahead && !scan->is_at_end)
		scan->has_ahead = next_stored(scan, scan->ahead, scan->ahead_nulls);
	scan->is_at_end = !scan->has_ahead;
	if (scan->is_at_end || write == NULL)
		return scan->is_at_end ? 1 : -1;
	Assert(key_value_columns[KV_KEY - 1] == KV_KEY);
	key = sql_text_of_datum(scan->ahead[KV_KEY - 1]);
	return compare_bytes(key.data, key.length, write->key.data, write->key.length) *
		   (scan->is_backward ? -1 : 1);
}

static bool next_merged(RowScan *scan, Datum *values, bool *nulls)
{
	Datum columns[KV_COLUMNS];
	bool column_nulls[KV_COLUMNS];
	const OwnWrite *write;

	do
	{
		int order;

		write = scan->first_own < scan->end_own
					? list_nth(scan->own_writes, scan->is_backward ? scan->end_own - 1 : scan->first_own)
					: NULL;
		if ((order = compare_ahead(scan, write)) <= 0)
			scan->has_ahead = false;
		if (order < 0)
		{
			memcpy(values, scan->ahead, sizeof(scan->ahead));
			memcpy(nulls, scan->ahead_nulls, sizeof(scan->ahead_nulls));
			return true;
		}
		if (write == NULL)
			return false;
		if (scan->is_backward)
			scan->end_own--;
		else
			scan->first_own++;
	} while (!write->state.exists);
	sql_columns_of_own_write(columns, column_nulls,
							 (TextArgument){scan->query.range.partition, scan->query.range.partition_length},
							 write);
	pick_columns(values, nulls, columns, column_nulls);
	return true;
}

bool row_scan_next(RowScan *scan, Datum *values, bool *nulls)
{
	if (scan->query.limited && scan->n_rows >= scan->query.max_rows)
		return false;
	scan->n_rows++;
	return scan->own_writes == NIL ? next_stored(scan, values, nulls) : next_merged(scan, values, nulls);
}

void row_scan_restart(RowScan *scan, RowWindow window)
{
	const KeyRange *bounds = &window.bounds;
	MemoryContext caller;

	scan->n_rows = 0;
	scan->first_own =
		bounds->start != NULL ? find_own_write(scan, (TextArgument){bounds->start, bounds->start_length}) : 0;
	scan->end_own = bounds->end != NULL
						? find_own_write(scan, (TextArgument){bounds->end, bounds->end_length})
						: list_length(scan->own_writes);
	scan->has_ahead = scan->is_at_end = false;
	caller = MemoryContextSwitchTo(scan->memory);
	if (scan->fetched != NULL)
		fetched_rows_restart(scan->fetched, window.bounds);
	else
		position_here(scan, &window);
	MemoryContextSwitchTo(caller);
}

void row_scan_end(RowScan *scan)
{
	if (scan->fetched != NULL)
	{
		fetched_rows_end(scan->fetched);
		return;
	}
	kv_scan_end(&scan->stored);
	UnregisterSnapshot(scan->snapshot);
	table_close(scan->table, AccessShareLock);
}

PG_FUNCTION_INFO_V1(paxos_get_many);
PG_FUNCTION_INFO_V1(paxos_range);
PG_FUNCTION_INFO_V1(paxos_prefix);

/* ---------------------------------------------------------------- arguments */

static void add_partition(RowQuery *query, TextArgument partition)
{
	sql_check_partition(partition);
	query->range = (KeyRange){.partition = partition.data, .partition_length = partition.length, .start = ""};
}

static void set_limit(RowQuery *query, FunctionCallInfo fcinfo, int position)
{
	int64 max_rows;

	if (PG_ARGISNULL(position))
		return;
	max_rows = PG_GETARG_INT64(position);
	if (max_rows < 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("max_rows must not be negative"),
						errhint("Pass NULL for no limit.")));
	query->limited = true;
	query->max_rows = (uint64) max_rows;
}

/* The walk sorts the keys, and takes each once. */
static void read_get_many(FunctionCallInfo fcinfo, RowQuery *query)
{
	int n;
	TextArgument *keys = sql_text_array_argument(fcinfo, 0, "keys", &n);
	TextArgument partition = sql_text_argument(fcinfo, 1, "partition");

	query->level = sql_consistency_argument(fcinfo, 2);
	add_partition(query, partition);
	for (int i = 0; i < n; i++)
		sql_check_key(partition, keys[i]);
	query->keys = keys;
	query->n_keys = n;
	query->key_array = PG_GETARG_ARRAYTYPE_P_COPY(0);
}

/* Bounds may be longer than any key: the next page of one that ends with the longest key begins so. */
static void read_range(FunctionCallInfo fcinfo, RowQuery *query)
{
	TextArgument start = {"", 0};
	TextArgument end = {0};

	set_limit(query, fcinfo, 2);
	add_partition(query, sql_text_argument(fcinfo, 3, "partition"));
	query->level = sql_consistency_argument(fcinfo, 4);
	if (!PG_ARGISNULL(0))
		start = sql_text_argument(fcinfo, 0, "start_key");
	if (!PG_ARGISNULL(1))
		end = sql_text_argument(fcinfo, 1, "end_key");
	query->range = (KeyRange){query->range.partition,
							  query->range.partition_length,
							  start.data,
							  start.length,
							  end.data,
							  end.length};
}

static void read_prefix(FunctionCallInfo fcinfo, RowQuery *query)
{
	TextArgument prefix = sql_text_argument(fcinfo, 0, "prefix");

	set_limit(query, fcinfo, 1);
	add_partition(query, sql_text_argument(fcinfo, 2, "partition"));
	query->level = sql_consistency_argument(fcinfo, 3);
	query->range = key_range_of_prefix(query->range.partition, query->range.partition_length, prefix.data,
									   prefix.length);
}

const RowFunction row_functions[ROW_FUNCTIONS] = {
	{"paxos_get_many", paxos_get_many, read_get_many, -1},
	{"paxos_range", paxos_range, read_range, 2},
	{"paxos_prefix", paxos_prefix, read_prefix, 1},
};

/* ---------------------------------------------------------------- rows */

/* A walk that gives a row a call. */
typedef struct RowCursor
{
	RowScan *scan;
	Datum *values; /* of the width that the type has now: columns that somebody added to it are null */
	bool *nulls;
} RowCursor;

/* When the executor wants no more rows, or wants them from the start.  Not called after an error. */
static void end_early(Datum argument)
{
	row_scan_end((RowScan *) DatumGetPointer(argument));
}

static ExprContext *caller_context(FunctionCallInfo fcinfo)
{
	return ((ReturnSetInfo *) fcinfo->resultinfo)->econtext;
}

static void open_cursor(FunctionCallInfo fcinfo, FuncCallContext *call, RowQueryReader read_query)
{
	MemoryContext caller = MemoryContextSwitchTo(call->multi_call_memory_ctx);
	RowCursor *cursor = palloc(sizeof(RowCursor));

	call->tuple_desc = sql_result_type(fcinfo);
	sql_check_key_value(call->tuple_desc);
	cursor->values = palloc0(call->tuple_desc->natts * sizeof(Datum));
	cursor->nulls = palloc(call->tuple_desc->natts * sizeof(bool));
	memset(cursor->nulls, true, call->tuple_desc->natts * sizeof(bool));
	cursor->scan = row_scan_begin(fcinfo, read_query, WHOLE_WINDOW);
	call->user_fctx = cursor;
	MemoryContextSwitchTo(caller);
	RegisterExprContextCallback(caller_context(fcinfo), end_early, PointerGetDatum(cursor->scan));
}

static Datum next_row(FunctionCallInfo fcinfo, RowQueryReader read_query)
{
	FuncCallContext *call;
	RowCursor *cursor;

	if (SRF_IS_FIRSTCALL())
	{
		call = SRF_FIRSTCALL_INIT();
		open_cursor(fcinfo, call, read_query);
	}
	call = SRF_PERCALL_SETUP();
	cursor = call->user_fctx;
	if (!row_scan_next(cursor->scan, cursor->values, cursor->nulls))
	{
		UnregisterExprContextCallback(caller_context(fcinfo), end_early, PointerGetDatum(cursor->scan));
		row_scan_end(cursor->scan);
		SRF_RETURN_DONE(call);
	}
	SRF_RETURN_NEXT(call,
					HeapTupleGetDatum(heap_form_tuple(call->tuple_desc, cursor->values, cursor->nulls)));
}

Datum paxos_get_many(PG_FUNCTION_ARGS)
{
	return next_row(fcinfo, read_get_many);
}

Datum paxos_range(PG_FUNCTION_ARGS)
{
	return next_row(fcinfo, read_range);
}

Datum paxos_prefix(PG_FUNCTION_ARGS)
{
	return next_row(fcinfo, read_prefix);
}
