/*
 * row_sizes.c - on the primary, checks that a row also fits its page and its indexes on the other nodes.
 *
 * Values travel uncompressed, and each node compresses them as the column says, by default with pglz.  Here a value may be smaller:
 * the writer may have chosen lz4, copied a compressed value, or changed the column's storage later.  Such a row would stop replay,
 * and no snapshot with it could be loaded.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/ginblock.h"
#include "access/heaptoast.h"
#include "access/nbtree.h"
#include "access/relation.h"
#include "access/toast_compression.h"
#include "access/toast_internals.h"
#include "catalog/index.h"
#include "catalog/pg_am.h"
#include "catalog/pg_inherits.h"
#include "executor/executor.h"
#include "utils/array.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/capture/row_sizes.h"
#include "frozen/rows/table.h"

/* The value of BTMaxItemSize, which needs a page before PostgreSQL 18. */
#define BTREE_ENTRY_MAX                                                                                      \
	(MAXALIGN_DOWN((BLCKSZ - MAXALIGN(SizeOfPageHeaderData + 3 * sizeof(ItemIdData)) -                       \
					MAXALIGN(sizeof(BTPageOpaqueData))) /                                                    \
				   3) -                                                                                      \
	 MAXALIGN(sizeof(ItemPointerData)))

typedef struct Sizes
{
	Size uncompressed;
	Size in_page; /* at least */
} Sizes;

static Sizes measure(TupleDesc columns, const Datum *values, const bool *nulls)
{
	Sizes sizes = {0};

	for (int i = 0; i < columns->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(columns, i);
		Size size;

		if (nulls[i] || column->attisdropped || column->attlen < -1)
			continue;
		size = column->attlen == -1 ? toast_raw_datum_size(values[i]) : (Size) column->attlen;
		sizes.uncompressed += size;
		sizes.in_page += column->attstorage == TYPSTORAGE_PLAIN ? size : 1;
	}
	return sizes;
}

/* ---------------------------------------------------------------- index entries */

/* The entries of other GIN operator classes are short. */
static bool has_array_elements(Relation index, int column)
{
	return index->rd_rel->relam == GIN_AM_OID && index->rd_opcintype[column] == ANYARRAYOID;
}

static bool may_compress(Relation index)
{
	bool found = false;

	for (int i = 0; i < RelationGetNumberOfAttributes(index); i++)
		found |= TupleDescAttr(RelationGetDescr(index), i)->attlen == -1 &&
				 (index->rd_rel->relam == BTREE_AM_OID || has_array_elements(index, i));
	return found && index->rd_index->indisready;
}

/* As index_form_tuple() does it on another node. */
static Datum compress(Form_pg_attribute column, Datum stored)
{
	Datum value = PointerGetDatum(PG_DETOAST_DATUM(stored));
	Datum compressed = (Datum) 0;

	if (VARSIZE(DatumGetPointer(value)) > TOAST_INDEX_TARGET &&
		(column->attstorage == TYPSTORAGE_EXTENDED || column->attstorage == TYPSTORAGE_MAIN))
		compressed = toast_compress_datum(value, CompressionMethodIsValid(column->attcompression)
													 ? column->attcompression
													 : TOAST_PGLZ_COMPRESSION);
	return compressed != (Datum) 0 ? compressed : value;
}

static void check_size(Relation index, Size size, Size limit)
{
	if (size > limit)
		ereport(
			ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("row would be too large for index \"%s\" on the other nodes",
					RelationGetRelationName(index)),
			 errdetail("Its entry would take %zu bytes there, and the maximum is %zu. Those nodes ignore "
					   "default_toast_compression.",
					   size, limit),
			 errhint("Index a hash of the value. For a B-tree, you can instead give the column SET STORAGE "
					 "EXTENDED and SET COMPRESSION lz4.")));
}

static void check_gin_entries(Relation index, const Datum *values, const bool *nulls)
{
	int n_columns = RelationGetNumberOfAttributes(index);

	for (int i = 0; i < n_columns; i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(index), i);
		/* An entry of a multicolumn index begins with the column's number. */
		Size header = sizeof(IndexTupleData) + (n_columns > 1 ? sizeof(int32) : 0);
		ArrayIterator elements;
		Datum element;
		bool is_null;

		if (nulls[i] || column->attlen != -1 || !has_array_elements(index, i))
			continue;
		elements = array_create_iterator(DatumGetArrayTypeP(values[i]), 0, NULL);
		while (array_iterate(elements, &element, &is_null))
			if (!is_null && MAXALIGN(header + toast_raw_datum_size(element)) > GinMaxItemSize)
				check_size(index, MAXALIGN(header + VARSIZE(DatumGetPointer(compress(column, element)))),
						   GinMaxItemSize);
	}
}

static void check_btree_entry(Relation index, Datum *values, bool *nulls)
{
	TupleDesc columns = RelationGetDescr(index);
	unsigned short flags = 0;
	Size size;

	/* There is room for the header and for alignment. */
	if (measure(columns, values, nulls).uncompressed + (Size) (columns->natts + 2) * MAXIMUM_ALIGNOF <=
		BTREE_ENTRY_MAX)
		return;
	for (int i = 0; i < columns->natts; i++)
		if (nulls[i])
			flags = INDEX_NULL_MASK;
		else if (TupleDescAttr(columns, i)->attlen == -1)
			values[i] = compress(TupleDescAttr(columns, i), values[i]);
	size = MAXALIGN(IndexInfoFindDataOffset(flags) + heap_compute_data_size(columns, values, nulls));
	check_size(index, size, BTREE_ENTRY_MAX);
}

static void check_index(Relation index, TupleTableSlot *row)
{
	IndexInfo *info = BuildIndexInfo(index);
	EState *executor = CreateExecutorState();
	ExprContext *context = GetPerTupleExprContext(executor);
	Datum values[INDEX_MAX_KEYS];
	bool nulls[INDEX_MAX_KEYS];

	context->ecxt_scantuple = row;
	if (ExecQual(ExecPrepareQual(info->ii_Predicate, executor), context))
	{
		FormIndexDatum(info, row, executor, values, nulls);
		if (index->rd_rel->relam == GIN_AM_OID)
			check_gin_entries(index, values, nulls);
		else
			check_btree_entry(index, values, nulls);
	}
	FreeExecutorState(executor);
}

static bool is_computed(Relation index)
{
	return !heap_attisnull(index->rd_indextuple, Anum_pg_index_indexprs, NULL) ||
		   !heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL);
}

static void check_indexes(Relation table, TupleTableSlot *row)
{
	ListCell *cell;

	foreach (cell, RelationGetIndexList(table))
	{
		/* The index may be in the process of being dropped concurrently. */
		Relation index = try_relation_open(lfirst_oid(cell), AccessShareLock);
		Identity identity;

		if (index == NULL)
			continue;
		if (may_compress(index) && !is_computed(index))
			check_index(index, row);
		else if (may_compress(index) && index_check_become(RelationGetRelid(table), &identity))
		{
			check_index(index, row);
			replay_restore(identity);
		}
		relation_close(index, NoLock);
	}
}

void row_sizes_check(Relation table, TupleTableSlot *row)
{
	Sizes sizes;

	slot_getallattrs(row);
	sizes = measure(RelationGetDescr(table), row->tts_values, row->tts_isnull);
	if (sizes.uncompressed <= TOAST_TUPLE_THRESHOLD)
		return;
	if (MAXALIGN(SizeofHeapTupleHeader) + sizes.in_page > MaxHeapTupleSize)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
						errmsg("row would be too large for table \"%s\" on the other nodes",
							   RelationGetRelationName(table)),
						errdetail("Those nodes do not compress the values of columns with PLAIN storage."),
						errhint("Use SET STORAGE MAIN instead.")));
	check_indexes(table, row);
}

/* ---------------------------------------------------------------- DDL */

/* Whether the index compresses values of that column of its table.  InvalidAttrNumber stands for any value. */
static bool compresses_column(Oid id, AttrNumber column)
{
	Relation index = try_relation_open(id, AccessShareLock);
	bool found = column == InvalidAttrNumber;

	if (index == NULL)
		return false;
	for (int i = 0; i < index->rd_index->indnatts; i++)
		found |= index->rd_index->indkey.values[i] == column;
	found &= may_compress(index);
	relation_close(index, AccessShareLock);
	return found;
}

static bool needs_compression(Oid id, const char *name)
{
	AttrNumber column = get_attnum(id, name);
	Relation table = relation_open(id, AccessShareLock);
	bool found = false;
	ListCell *cell;

	if (column > 0 && TupleDescAttr(RelationGetDescr(table), column - 1)->attlen == -1)
	{
		found = TupleDescAttr(RelationGetDescr(table), column - 1)->attstorage == TYPSTORAGE_PLAIN;
		foreach (cell, RelationGetIndexList(table))
			found |= compresses_column(lfirst_oid(cell), column);
	}
	relation_close(table, NoLock);
	return found;
}

static void check_scanned_row(ReplicatedTable *table, TupleTableSlot *row, void *unused)
{
	row_sizes_check(table->relation, row);
}

static void check_table(Oid id)
{
	ReplicatedTable *table = objects_open_table(id, AccessShareLock);

	PushActiveSnapshot(GetLatestSnapshot());
	replicated_scan(table, check_scanned_row, NULL);
	PopActiveSnapshot();
	replicated_close(table);
}

void row_sizes_check_ddl(const Node *statement, Oid table, const StatementEffects *effects)
{
	List *commands = IsA(statement, AlterTableStmt) ? ((const AlterTableStmt *) statement)->cmds : NIL;
	List *new_relations = effects_objects(effects, RelationRelationId, true);
	List *tables = NIL;
	ListCell *inheritor;
	ListCell *cell;

	foreach (cell, commands)
	{
		const AlterTableCmd *command = lfirst(cell);

		/* Its new indexes have the entries of the old ones, and it must not take the time for a scan. */
		if (command->subtype == AT_AlterColumnType)
			new_relations = NIL;
		if (command->subtype == AT_SetStorage || command->subtype == AT_SetCompression)
			foreach (inheritor, find_all_inheritors(table, NoLock, NULL))
				if (needs_compression(lfirst_oid(inheritor), command->name))
					tables = list_append_unique_oid(tables, lfirst_oid(inheritor));
	}
	foreach (cell, new_relations)
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_INDEX && relation_is_replicated(lfirst_oid(cell)) &&
			compresses_column(lfirst_oid(cell), InvalidAttrNumber))
			tables = list_append_unique_oid(tables, IndexGetRelation(lfirst_oid(cell), false));
	/* The rows of a rewritten table are checked as they are sent. */
	foreach (cell, list_difference_oid(tables, effects->rewritten))
		if (relation_has_replicated_rows(lfirst_oid(cell)))
			check_table(lfirst_oid(cell));
}
