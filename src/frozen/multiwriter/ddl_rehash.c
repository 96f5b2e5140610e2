/*
 * ddl_rehash.c - updates the row counts and hashes of the tables whose name or columns a DDL statement has
 * changed.
 *
 * A row's hash depends on both, so such a table is scanned again.  That is also the moment to check that a
 * joining node could still store every row.  It parses each row from text and inserts it under the final
 * schema, which is not how the nodes that ran the DDL got their rows.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heaptoast.h"
#include "access/htup_details.h"
#include "access/reloptions.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_attribute.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "frozen/multiwriter/ddl_rehash.h"
#include "frozen/multiwriter/index_limits.h"
#include "frozen/rows/row_writer.h"

/*
 * ADD COLUMN skips the scan only while the added values stay below this size.  They make rows longer without
 * a check, and a snapshot chunk has only limited room beyond the maximum size of a row.
 */
#define ADDED_BYTES_MAX 65536
/* Upper bounds for a tuple header with a null bitmap for 1600 columns, and for a padded TOAST pointer. */
#define ROW_OVERHEAD_BYTES 256
#define TOASTED_VALUE_BYTES 32

typedef struct Shape
{
	Oid id;
	NameData name;
	char kind;
	int toast_target;
	List *columns; /* copies of the fixed part of their pg_attribute rows */
} Shape;

/* ---------------------------------------------------------------- reading the catalogs */

static int toast_target_of(HeapTuple class, Relation catalog)
{
	const StdRdOptions *options =
		(const StdRdOptions *) extractRelOptions(class, RelationGetDescr(catalog), NULL);

	return options != NULL ? options->toast_tuple_target : (int) TOAST_TUPLE_TARGET;
}

/*
 * Reads the relation as the snapshot sees it, or as it is now if that is NULL, without its columns.  Returns
 * NULL if it is not in the schema.
 */
static Shape *read_relation(Oid id, Snapshot snapshot)
{
	Relation catalog = table_open(RelationRelationId, AccessShareLock);
	Shape *shape = NULL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&key, Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(id));
	scan = systable_beginscan(catalog, ClassOidIndexId, true, snapshot, 1, &key);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple) && ((Form_pg_class) GETSTRUCT(tuple))->relnamespace == replicated_schema())
	{
		Form_pg_class class = (Form_pg_class) GETSTRUCT(tuple);

		shape = palloc(sizeof(*shape));
		*shape = (Shape){.id = id, .name = class->relname, .kind = class->relkind};
		if (class->relkind == RELKIND_RELATION)
			shape->toast_target = toast_target_of(tuple, catalog);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return shape;
}

bool relation_is_new(Oid relation, Snapshot before)
{
	return read_relation(relation, before) == NULL;
}

/* Like read_relation(), but with the columns.  Returns NULL unless the relation is a replicated table. */
static Shape *read_table(Oid id, Snapshot snapshot)
{
	Shape *shape = read_relation(id, snapshot);
	Relation catalog;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;

	if (shape == NULL || shape->kind != RELKIND_RELATION)
		return NULL;
	catalog = table_open(AttributeRelationId, AccessShareLock);
	ScanKeyInit(&key, Anum_pg_attribute_attrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(id));
	scan = systable_beginscan(catalog, AttributeRelidNumIndexId, true, snapshot, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_attribute column = (Form_pg_attribute) GETSTRUCT(tuple);

		if (column->attnum > 0 && !column->attisdropped)
			shape->columns =
				lappend(shape->columns, memcpy(palloc0(sizeof(*column)), column, ATTRIBUTE_FIXED_PART_SIZE));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return shape;
}

/* ---------------------------------------------------------------- comparing */

/* Looks up a column by number, since a catalog scan promises no order.  Returns NULL if there is none. */
static const FormData_pg_attribute *find_column(const Shape *shape, AttrNumber number)
{
	ListCell *cell;

	foreach (cell, shape->columns)
		if (((Form_pg_attribute) lfirst(cell))->attnum == number)
			return lfirst(cell);
	return NULL;
}

typedef struct Difference
{
	bool loses_values;    /* a column was dropped or has a new type */
	bool changes_storage; /* storage mode, compression or toast_tuple_target */
	bool adds_columns;
} Difference;

static Difference compare_shapes(const Shape *before, const Shape *after)
{
	Difference difference = {.changes_storage = before->toast_target != after->toast_target};
	int kept = 0;
	ListCell *cell;

	Assert(before->id == after->id);

	foreach (cell, before->columns)
	{
		const FormData_pg_attribute *old = lfirst(cell);
		const FormData_pg_attribute *new = find_column(after, old->attnum);

		kept += new != NULL;
		difference.loses_values |=
			new == NULL || new->atttypid != old->atttypid || new->atttypmod != old->atttypmod;
		difference.changes_storage |=
			new != NULL && (new->attstorage != old->attstorage || new->attcompression != old->attcompression);
	}
	difference.adds_columns = kept < list_length(after->columns);
	return difference;
}

/* Returns whether a row of this table could exceed a page even with everything possible moved out of line. */
static bool may_exceed_page(const Shape *shape)
{
	Size bytes = ROW_OVERHEAD_BYTES;
	ListCell *cell;

	foreach (cell, shape->columns)
	{
		const FormData_pg_attribute *column = lfirst(cell);

		if (column->attlen < 0 && column->attstorage == TYPSTORAGE_PLAIN)
			return true;
		bytes += column->attlen < 0 ? TOASTED_VALUE_BYTES : MAXALIGN(column->attlen);
	}
	return bytes > MaxHeapTupleSize;
}

/* ---------------------------------------------------------------- counting rows */

typedef struct Count
{
	TableState *state;
	bool checks_size;
	bool checks_values;
} Count;

static void count_row(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	const Count *count = argument;
	RowHashes hashes = replicated_row_hashes(table, row, count->state->added);
	StringInfoData bytes;

	count->state->hash = state_hash_add(count->state->hash, hashes.counted);
	count->state->rows++;
	if (count->checks_size)
		replicated_check_size(table, hashes.bytes);
	if (!count->checks_values)
		return;
	initStringInfo(&bytes);
	replicated_append_row(&bytes, table, row, NULL);
	replicated_check_size(table, bytes.len);
	replicated_check_row(table, bytes.data);
}

/*
 * Input functions use many SQLSTATEs for text that they cannot parse.  Apply must treat them all as bad data,
 * and not as a local failure, so they are mapped to class 22 (W7).
 */
static void check_and_count(ReplicatedTable *table, Count *count)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		replicated_scan(table, count_row, count);
	}
	PG_CATCH();
	{
		ErrorData *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		if (table_error_judge(error->sqlerrcode) == TABLE_ERROR_STAYS &&
			error->sqlerrcode != ERRCODE_PROGRAM_LIMIT_EXCEEDED &&
			ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_DATA_EXCEPTION)
			error->sqlerrcode = ERRCODE_DATA_EXCEPTION;
		ReThrowError(error);
	}
	PG_END_TRY();
}

static void count_rows(ReplicatedTable *table, Count count)
{
	int settings = replicated_pin_settings();

	count.state->rows = 0;
	count.state->hash = (struct state_hash){0, 0};
	if (count.checks_values)
		check_and_count(table, &count);
	else
		replicated_scan(table, count_row, &count);
	replicated_unpin_settings(settings);
}

void table_count_rows(ReplicatedTable *table, TableState *state)
{
	count_rows(table, (Count){.state = state});
}

/* ---------------------------------------------------------------- one table */

typedef struct TableChange
{
	const Shape *before; /* NULL if the table is new */
	const Shape *after;  /* NULL if it was dropped */
	Difference difference;
	bool rewritten;
	bool recounts;
} TableChange;

/*
 * Records the values that new columns were added with.  A row keeps its hash while it still has these values,
 * so no scan is needed (W23).  Returns false if they are too large, and the table must be scanned after all.
 */
static bool note_added_columns(const TableChange *table, uint64 slot)
{
	ReplicatedTable *open = replicated_open_id(table->after->id, AccessShareLock);
	int settings = replicated_pin_settings();
	TableState state;

	Assert(table->difference.adds_columns);
	Assert(!table->difference.loses_values);

	(void) table_state_read(NameStr(table->after->name), &state);
	state.added = replicated_extend_added(open, state.added, list_length(table->before->columns));
	state.changed = slot;
	replicated_unpin_settings(settings);
	replicated_close(open);
	if (VARSIZE(state.added) > ADDED_BYTES_MAX)
		return false;
	table_state_write(&state);
	return true;
}

static TableChange find_change(const ShapeChange *change, Oid id)
{
	TableChange table = {.before = read_table(id, change->before),
						 .after = read_table(id, NULL),
						 .rewritten = id == change->rewritten};

	if (table.before == NULL || table.after == NULL)
	{
		table.recounts = true;
		return table;
	}
	table.difference = compare_shapes(table.before, table.after);
	table.recounts = table.rewritten || table.difference.loses_values ||
					 strcmp(NameStr(table.before->name), NameStr(table.after->name)) != 0;
	if (!table.recounts && table.difference.adds_columns)
		table.recounts = !change->is_format_2 || !note_added_columns(&table, change->slot);
	return table;
}

static void remove_table_state(const Shape *shape, struct state_hash *hash)
{
	TableState state;

	if (!table_state_read(NameStr(shape->name), &state))
		return;
	*hash = state_hash_subtract(*hash, state.hash);
	table_state_delete(NameStr(shape->name));
}

static void recount(const ShapeChange *change, const TableChange *table, struct state_hash *hash)
{
	ReplicatedTable *open = replicated_open_id(table->after->id, AccessShareLock);
	TableState state = {.name = table->after->name, .changed = change->slot};
	bool has_new_values = table->rewritten || table->difference.adds_columns;

	Assert(table->after != NULL);

	count_rows(open,
			   (Count){&state, .checks_size = true, .checks_values = change->checks_rows && has_new_values});
	replicated_close(open);
	*hash = state_hash_add(*hash, state.hash);
	table_state_write(&state);
}

static void check_index_limits(ReplicatedTable *table, TupleTableSlot *row, void *limits)
{
	index_limits_check(limits, row);
}

/* Checks that the existing rows fit in new indexes, and under changed storage settings (W11). */
static void check_rows(const ShapeChange *change, const TableChange *table)
{
	ReplicatedTable *open = replicated_open_id(table->after->id, AccessShareLock);
	List *indexes = NIL;
	List *limits;
	ListCell *cell;

	Assert(table->before != NULL);
	Assert(table->after != NULL);

	foreach (cell, RelationGetIndexList(open->relation))
		if (table->rewritten || relation_is_new(lfirst_oid(cell), change->before))
			indexes = lappend_oid(indexes, lfirst_oid(cell));
	limits = index_limits_prepare(indexes);
	if (limits != NIL)
		replicated_scan(open, check_index_limits, limits);
	index_limits_free(limits);
	if (table->difference.changes_storage ||
		(table->difference.adds_columns && !table->rewritten && may_exceed_page(table->after)))
		rows_store_again(open);
	replicated_close(open);
}

/* All old names are forgotten before new ones are stored, since a table may take the name of another. */
void table_shapes_update(const ShapeChange *change, struct state_hash *hash)
{
	int n = list_length(change->relations);
	TableChange *tables = palloc((Size) n * sizeof(TableChange));

	for (int i = 0; i < n; i++)
	{
		tables[i] = find_change(change, list_nth_oid(change->relations, i));
		if (tables[i].before != NULL && tables[i].recounts)
			remove_table_state(tables[i].before, hash);
	}
	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	for (int i = 0; i < n; i++)
	{
		if (tables[i].after != NULL && tables[i].recounts)
			recount(change, &tables[i], hash);
		if (tables[i].after != NULL && tables[i].before != NULL && change->checks_rows)
			check_rows(change, &tables[i]);
	}
	PopActiveSnapshot();
	CommandCounterIncrement();
}
