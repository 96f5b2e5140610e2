/*
 * range.h - a walk over many rows of the store in bytewise key order, all as one snapshot shows them.
 *
 * range.c's SQL functions are made of it, and the plan node in planner/range_scan.c that takes their place in FROM.
 */
#ifndef PAXOSKV_API_RANGE_H
#define PAXOSKV_API_RANGE_H

#include "postgres.h"

#include "fmgr.h"
#include "utils/snapshot.h"

#include "store/api/arguments.h"
#include "store/api/fetched_rows.h"
#include "store/api/result.h"
#include "store/catalog/kv_scan.h"

/* Which rows are wanted. */
typedef struct RowQuery
{
	ReadLevel level;
	bool limited;
	uint64 max_rows; /* if limited */
	/* What needs the read privilege: the listed keys if there is a list, and otherwise the range.  They point into the arguments. */
	KeyRange range;
	const TextArgument *keys;
	int n_keys;
	ArrayType *key_array; /* the same keys */
} RowQuery;

/* What the rest of a query will use of a call that has neither a list of keys nor max_rows. */
typedef struct RowWindow
{
	/* Rows outside these two may or may not be returned. */
	KeyRange bounds; /* its partition is not set, and either bound can be NULL */
	ArrayType *keys; /* of text; NULL either at every restart or at none */
	bool is_backward;
	/* The part of those conditions that is the same at every restart. */
	KeyRange fixed_bounds;
	ArrayType *fixed_keys;
	uint64 max_rows; /* of the rows within fixed_bounds */
} RowWindow;

#define WHOLE_WINDOW ((RowWindow){.max_rows = PG_UINT64_MAX})

/* Reads the arguments of a call into a query, which is zero until then. */
typedef void (*RowQueryReader)(FunctionCallInfo fcinfo, RowQuery *query);

/* An SQL function that gives rows of type key_value. */
typedef struct RowFunction
{
	const char *name;
	PGFunction function;
	RowQueryReader read_query;
	int max_rows_argument; /* its position, or -1 */
} RowFunction;

#define ROW_FUNCTIONS 3
extern const RowFunction row_functions[ROW_FUNCTIONS];

/* A walk in progress. */
typedef struct RowScan
{
	MemoryContext memory; /* of all that it points to */
	RowQuery query;
	bool is_backward;
	uint64 n_rows; /* given since it began */
	Relation table;
	Snapshot snapshot;
	KvScan stored;
	ArrayType *window_keys; /* a copy, for as long as the index scan uses it */
	/* Instead of those, if other shards own some of the keys. */
	FetchedRows *fetched;
	/* The transaction's deferred writes, as OwnWrites in ascending order.  They replace the stored rows of their keys. */
	List *own_writes;
	int first_own; /* those from first_own up to end_own lie in the window, and are yet to come */
	int end_own;
	/* While they are merged: the next stored row, if it has been read ahead. */
	bool has_ahead;
	bool is_at_end;
	Datum ahead[KEY_VALUE_COLUMNS];
	bool ahead_nulls[KEY_VALUE_COLUMNS];
} RowScan;

/*
 * Reads a call's arguments, waits until this node has applied what the call must see (R1 to R3), and begins before
 * the first row.  The walk lives in the current memory context; its locks, pins and snapshot belong to the current
 * resource owner, which gives them back after an error.
 */
extern RowScan *row_scan_begin(FunctionCallInfo fcinfo, RowQueryReader read_query, RowWindow window);

/*
 * Fills the columns of key_value with the next row; false when there is none.  They point into the table's page, where
 * they stay until the next row is asked for.  What is stored out of line is left there, as in a scan of the table: the
 * snapshot of the caller's query, which is no newer than the walk's, keeps it for as long as that query may want it.
 */
extern bool row_scan_next(RowScan *scan, Datum *values, bool *nulls);

/* Goes back before the first row of the window.  The snapshot and the direction stay. */
extern void row_scan_restart(RowScan *scan, RowWindow window);

extern void row_scan_end(RowScan *scan);

#endif /* PAXOSKV_API_RANGE_H */
