/*
 * row_key.c - chooses the columns by which other nodes find a table's old rows (M10).
 *
 * A key that is not unique also gets the columns of all B-tree and hash indexes.  Otherwise an index with few distinct values, or wrong
 * statistics, could turn milliseconds on the primary into minutes of replay, during which there is no successor.  A key with a regproc or
 * regoper is not used, because reading it can fail for a row that the primary is still able to delete.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/relation.h"
#include "access/sysattr.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "optimizer/optimizer.h"
#include "storage/bufmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg_compat.h"
#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/capture/row_key.h"
#include "frozen/rows/nested_names.h"

/* With more old rows than this, hashing all rows of the table is cheaper than sending keys. */
#define OLD_ROWS_PER_PAGE 16
/* Columns without an index are added until the key has this many, if their values are short. */
#define FILTER_COLUMNS 12
#define FILTER_VALUE_BYTES 80
#define KEY_VALUE_BYTES_MAX 8192

/* ---------------------------------------------------------------- the key of one index */

enum
{
	KEY_UNUSABLE,
	KEY_AMBIGUOUS,
	KEY_MOSTLY_UNIQUE,
	KEY_UNIQUE,
	KEY_PRIMARY
};

/* DROP ATTRIBUTE can make values of a row type equal, and PostgreSQL does not check their unique indexes again. */
static bool contains_row_type(Form_pg_attribute column)
{
	return column->atttypid >= FirstNormalObjectId && (type_contents(column->atttypid) & CONTAINS_ROW) != 0;
}

static int rank_index(Relation table, Relation index)
{
	Form_pg_index form = index->rd_index;
	bool may_repeat = false;

	if (!replicated_index_is_plain(index))
		return KEY_UNUSABLE;
	if (!form->indisunique || !form->indimmediate)
		return form->indisunique ? KEY_MOSTLY_UNIQUE : KEY_AMBIGUOUS;
	for (int i = 0; i < form->indnkeyatts; i++)
		may_repeat |= !compat_has_no_nulls(RelationGetDescr(table), form->indkey.values[i] - 1) ||
					  contains_row_type(TupleDescAttr(RelationGetDescr(table), form->indkey.values[i] - 1));
	if (may_repeat)
		return KEY_MOSTLY_UNIQUE;
	return form->indisprimary ? KEY_PRIMARY : KEY_UNIQUE;
}

/* An index that may have many rows per key is only worth it for few rows: otherwise one scan finds them all. */
bool row_key_choose(ReplicatedTable *table, int n_old_rows)
{
	Relation relation = table->relation;
	bool prefers_scan = n_old_rows > FEW_OLD_ROWS && n_old_rows > relation->rd_rel->reltuples / 1000;
	int best = prefers_scan ? KEY_MOSTLY_UNIQUE : KEY_UNUSABLE;
	List *indexes = n_old_rows > 0 ? RelationGetIndexList(relation) : NIL;
	ListCell *cell;

	foreach (cell, indexes)
	{
		/* The index may be in the process of being dropped concurrently. */
		Relation index = try_relation_open(lfirst_oid(cell), AccessShareLock);
		int rank = index != NULL ? rank_index(relation, index) : KEY_UNUSABLE;

		if (rank > best)
			replicated_use_key(table, index);
		best = Max(best, rank);
		if (index != NULL)
			relation_close(index, NoLock);
		if (best == KEY_PRIMARY)
			break;
	}
	return best >= KEY_UNIQUE;
}

/* ---------------------------------------------------------------- more columns */

/* Reading an old value stops replay if it names an object that is gone.  A row's stored bytes can also predate a change of its type. */
static bool is_always_readable(const ReplicatedColumn *column)
{
	Oid type = column->input_type; /* of the elements, for an array */

	if (column->has_names || type == ACLITEMOID)
		return false;
	switch (get_typtype(type))
	{
		case TYPTYPE_BASE:
		case TYPTYPE_ENUM:
			return true;
		case TYPTYPE_RANGE:
			return type < FirstGenbkiObjectId;
		default:
			return false;
	}
}

static void add_column(ReplicatedTable *table, int position)
{
	for (int i = 0; i < table->n_keys; i++)
		if (table->keys[i] == position)
			return;
	if (table->n_keys < INDEX_MAX_KEYS && is_always_readable(&table->columns[position]))
		table->keys[table->n_keys++] = position;
}

Bitmapset *row_key_index_columns(Relation index)
{
	Bitmapset *columns = NULL;

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		if (index->rd_index->indkey.values[i] != InvalidAttrNumber)
			columns = bms_add_member(columns,
									 index->rd_index->indkey.values[i] - FirstLowInvalidHeapAttributeNumber);
	pull_varattnos((Node *) RelationGetIndexExpressions(index), 1, &columns);
	pull_varattnos((Node *) RelationGetIndexPredicate(index), 1, &columns);
	return columns;
}

static Bitmapset *indexed_columns(Relation table)
{
	Bitmapset *columns = NULL;
	ListCell *cell;

	foreach (cell, RelationGetIndexList(table))
	{
		Relation index = try_relation_open(lfirst_oid(cell), AccessShareLock);

		if (index == NULL)
			continue;
		if (index_can_find_old_rows(index))
			columns = bms_join(columns, row_key_index_columns(index));
		relation_close(index, NoLock);
	}
	return columns;
}

static bool is_short(TupleTableSlot *row, AttrNumber number)
{
	bool is_null;
	Datum value = slot_getattr(row, number, &is_null);

	return TupleDescAttr(row->tts_tupleDescriptor, number - 1)->attlen > 0 ||
		   (!is_null && toast_raw_datum_size(value) <= FILTER_VALUE_BYTES);
}

void row_key_widen(ReplicatedTable *table, int n_old_rows, TupleTableSlot *sample)
{
	const int *chosen = table->keys;
	Bitmapset *indexed;

	if (n_old_rows > FEW_OLD_ROWS &&
		(BlockNumber) n_old_rows / OLD_ROWS_PER_PAGE > RelationGetNumberOfBlocks(table->relation))
		return;
	table->keys = palloc(INDEX_MAX_KEYS * sizeof(int));
	for (int i = 0; i < table->n_keys; i++)
		table->keys[i] = chosen[i];
	indexed = indexed_columns(table->relation);
	for (int i = 0; i < table->n_columns; i++)
		if (bms_is_member(table->columns[i].number - FirstLowInvalidHeapAttributeNumber, indexed))
			add_column(table, i);
	for (int i = 0; i < table->n_columns && table->n_keys < FILTER_COLUMNS; i++)
		if (is_short(sample, table->columns[i].number))
			add_column(table, i);
}

void row_key_drop_long_columns(ReplicatedTable *table, int n_kept, TupleTableSlot *row)
{
	for (int i = n_kept; i < table->n_keys; i++)
	{
		AttrNumber number = table->columns[table->keys[i]].number;
		bool is_null;
		Datum value = slot_getattr(row, number, &is_null);

		if (is_null || TupleDescAttr(row->tts_tupleDescriptor, number - 1)->attlen > 0 ||
			toast_raw_datum_size(value) <= KEY_VALUE_BYTES_MAX)
			table->keys[n_kept++] = table->keys[i];
	}
	table->n_keys = n_kept;
}
