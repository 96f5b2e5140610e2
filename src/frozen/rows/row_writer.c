/*
 * row_writer.c - writes rows that arrive as bytes into a replicated table and its indexes.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/heaptoast.h"
#include "access/htup_details.h"
#include "access/multixact.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/heap.h"
#include "catalog/index.h"
#include "catalog/pg_am.h"
#include "commands/cluster.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "libs/command/ddl_inputs.h"
#include "frozen/rows/row_writer.h"

/* A run's first rows are inserted one by one, so that small transactions do not pay for its setup. */
#define RUN_SINGLE_ROWS 64
#define RUN_GROUP_ROWS 256

typedef struct InsertRun
{
	int n_single;
	int n_grouped;
	BulkInsertState bulk;
	TupleTableSlot *rows[RUN_GROUP_ROWS];
} InsertRun;

bool row_writer_in_index = false;

void row_writer_open(RowWriter *writer, ReplicatedTable *table)
{
	writer->table = table;
	writer->executor = CreateExecutorState();
	writer->result = makeNode(ResultRelInfo);
	InitResultRelInfo(writer->result, table->relation, 0, NULL, 0);
	ExecOpenIndices(writer->result, false);
	writer->old = table_slot_create(table->relation, NULL);
	writer->stored = table_slot_create(table->relation, NULL);
	writer->new = MakeSingleTupleTableSlot(RelationGetDescr(table->relation), &TTSOpsVirtual);
	writer->run = NULL;
	writer->indexes_stored_form = true;
	writer->checks_constraints = true;
	writer->skips_indexes = false;
	writer->is_bulk_update = false;
	writer->settings = NULL;
	writer->visit_entry = NULL;
}

void row_writer_close(RowWriter *writer)
{
	ExecDropSingleTupleTableSlot(writer->old);
	ExecDropSingleTupleTableSlot(writer->stored);
	ExecDropSingleTupleTableSlot(writer->new);
	ExecCloseIndices(writer->result);
	FreeExecutorState(writer->executor);
}

/*
 * Since PostgreSQL 17, BRIN keeps buffers pinned in ii_AmCache from one insert to the next.  A pin must not
 * cross a subtransaction boundary.  After an abort the pins are already released, so the cache is only
 * forgotten.
 */
void row_writer_unpin(RowWriter *writer, bool aborted)
{
	for (int i = 0; i < writer->result->ri_NumIndices; i++)
	{
		Relation index = writer->result->ri_IndexRelationDescs[i];
		IndexInfo *info = writer->result->ri_IndexRelationInfo[i];

		if (index->rd_rel->relam != BRIN_AM_OID)
			continue;
		if (!aborted)
			compat_index_insert_cleanup(index, info);
		info->ii_AmCache = NULL;
	}
}

static Size data_size(const TupleTableSlot *slot)
{
	Assert(slot->tts_nvalid == slot->tts_tupleDescriptor->natts);

	return heap_compute_data_size(slot->tts_tupleDescriptor, slot->tts_values, slot->tts_isnull);
}

/* 256 bytes cover the tuple header with the null bitmap of the widest table, which takes 200. */
bool row_may_be_toasted(const TupleTableSlot *slot)
{
	return data_size(slot) + 256 > TOAST_TUPLE_THRESHOLD;
}

/* ---------------------------------------------------------------- index entries */

bool row_writer_form_entry(RowWriter *writer, IndexInfo *index, TupleTableSlot *row, Datum *values,
						   bool *nulls)
{
	ExprContext *context = GetPerTupleExprContext(writer->executor);

	context->ecxt_scantuple = row;
	if (index->ii_Predicate != NIL && index->ii_PredicateState == NULL)
		index->ii_PredicateState = ExecPrepareQual(index->ii_Predicate, writer->executor);
	if (!ExecQual(index->ii_PredicateState, context))
		return false;
	FormIndexDatum(index, row, writer->executor, values, nulls);
	return true;
}

/*
 * ExecInsertIndexTuples() always looks for duplicates in a unique index.  After an update it finds the old version, and therefore
 * searches each full page for dead entries.  That keeps an index small under short transactions, but is futile if this transaction has
 * made the duplicates itself.
 */
static void make_entries_blindly(RowWriter *writer, TupleTableSlot *slot)
{
	Datum values[INDEX_MAX_KEYS];
	bool nulls[INDEX_MAX_KEYS];

	for (int i = 0; i < writer->result->ri_NumIndices; i++)
	{
		IndexInfo *info = writer->result->ri_IndexRelationInfo[i];
		Relation index = writer->result->ri_IndexRelationDescs[i];
		bool has_entry = info->ii_ReadyForInserts && row_writer_form_entry(writer, info, slot, values, nulls);

		if (writer->visit_entry != NULL)
			writer->visit_entry(writer->visitor, index, has_entry ? values : NULL, nulls);
		if (has_entry)
			(void) index_insert(index, values, nulls, &slot->tts_tid, writer->table->relation,
								UNIQUE_CHECK_NO, false, info);
	}
}

static void make_entries(RowWriter *writer, TupleTableSlot *slot, CompatUpdateIndexes which)
{
	int level = 0;

	if (writer->skips_indexes || writer->result->ri_NumIndices == 0)
		return;
	if (writer->settings != NULL)
	{
		level = NewGUCNestLevel();
		use_unpinned_settings(writer->settings, false);
	}
	row_writer_in_index = true;
	if (writer->checks_constraints)
		list_free(compat_update_index_tuples(writer->result, slot, writer->executor, which));
	else if ((writer->is_bulk_update || writer->visit_entry != NULL) && compat_update_all_indexes(which))
		make_entries_blindly(writer, slot);
	else
		list_free(compat_index_tuples_unchecked(writer->result, slot, writer->executor, which));
	row_writer_in_index = false;
	if (level != 0)
		AtEOXact_GUC(false, level);
	ResetPerTupleExprContext(writer->executor);
}

void row_writer_index_at(RowWriter *writer, ItemPointer place, CompatUpdateIndexes which)
{
	Assert(ItemPointerIsValid(place));

	if (!table_tuple_fetch_row_version(writer->table->relation, place, SnapshotAny, writer->stored))
		elog(ERROR, "could not find the row that was just written");
	/* The slot would otherwise keep its buffer pinned beyond the command's subtransaction. */
	ExecMaterializeSlot(writer->stored);
	make_entries(writer, writer->stored, which);
}

void row_writer_index_new(RowWriter *writer, CompatUpdateIndexes which)
{
	if (writer->indexes_stored_form && row_may_be_toasted(writer->new))
		row_writer_index_at(writer, &writer->new->tts_tid, which);
	else
		make_entries(writer, writer->new, which);
}

/* ---------------------------------------------------------------- one row */

static void insert_new(RowWriter *writer)
{
	simple_table_tuple_insert(writer->table->relation, writer->new);
	row_writer_index_new(writer, COMPAT_ALL_INDEXES);
}

void row_writer_insert(RowWriter *writer, const char *bytes)
{
	replicated_read_row(writer->table, bytes, NULL, writer->new);
	insert_new(writer);
}

static CompatUpdateIndexes replace_old(RowWriter *writer)
{
	CompatUpdateIndexes which;

	Assert(ItemPointerIsValid(&writer->old->tts_tid));

	simple_table_tuple_update(writer->table->relation, &writer->old->tts_tid, writer->new,
							  GetActiveSnapshot(), &which);
	return which;
}

CompatUpdateIndexes row_writer_update(RowWriter *writer, const char *bytes)
{
	replicated_read_row(writer->table, bytes, writer->old, writer->new);
	return replace_old(writer);
}

/* ---------------------------------------------------------------- many rows */

static void insert_group(RowWriter *writer)
{
	InsertRun *run = writer->run;

	if (run->n_grouped > 0)
		table_multi_insert(writer->table->relation, run->rows, run->n_grouped, GetCurrentCommandId(true), 0,
						   run->bulk);
	for (int i = 0; i < run->n_grouped; i++)
	{
		make_entries(writer, run->rows[i], COMPAT_ALL_INDEXES);
		ExecClearTuple(run->rows[i]);
	}
	run->n_grouped = 0;
}

static void add_to_group(RowWriter *writer)
{
	MemoryContext context = MemoryContextSwitchTo(writer->executor->es_query_cxt);
	InsertRun *run = writer->run;

	if (run->bulk == NULL)
		run->bulk = GetBulkInsertState();
	if (run->rows[run->n_grouped] == NULL)
		run->rows[run->n_grouped] = table_slot_create(writer->table->relation, NULL);
	MemoryContextSwitchTo(context);
	ExecCopySlot(run->rows[run->n_grouped++], writer->new);
	if (run->n_grouped == RUN_GROUP_ROWS)
		insert_group(writer);
}

void row_writer_append(RowWriter *writer, const char *bytes)
{
	if (writer->run == NULL)
		writer->run = MemoryContextAllocZero(writer->executor->es_query_cxt, sizeof(InsertRun));
	replicated_read_row(writer->table, bytes, NULL, writer->new);
	/* A large row needs its index entries from its stored form, and a group of them would take much memory. */
	if (writer->run->n_single == RUN_SINGLE_ROWS && !row_may_be_toasted(writer->new))
	{
		add_to_group(writer);
		return;
	}
	writer->run->n_single = Min(writer->run->n_single + 1, RUN_SINGLE_ROWS);
	insert_group(writer);
	insert_new(writer);
}

void row_writer_flush(RowWriter *writer)
{
	InsertRun *run = writer->run;

	if (run == NULL)
		return;
	run->n_single = 0;
	if (run->bulk == NULL)
		return;
	insert_group(writer);
	for (int i = 0; i < RUN_GROUP_ROWS && run->rows[i] != NULL; i++)
		ExecDropSingleTupleTableSlot(run->rows[i]);
	FreeBulkInsertState(run->bulk);
	memset(run, 0, sizeof(*run));
}

void rows_insert_list(ReplicatedTable *table, const char *rows, uint32 length)
{
	const char *end = rows + length;
	const char *row;
	RowWriter writer;

	row_writer_open(&writer, table);
	while ((row = row_list_next(&rows, end, &length)) != NULL)
	{
		CHECK_FOR_INTERRUPTS();
		row_writer_insert(&writer, row);
	}
	row_writer_close(&writer);
}

static void store_again(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	RowWriter *writer = argument;
	StringInfoData bytes;

	initStringInfo(&bytes);
	replicated_append_row(&bytes, table, row, NULL);
	replicated_read_row(table, bytes.data, NULL, writer->new);
	/* Nothing compresses the values of a smaller row, not even an index. */
	if (data_size(writer->new) <= TOAST_INDEX_TARGET)
		return;
	writer->old->tts_tid = row->tts_tid;
	row_writer_index_new(writer, replace_old(writer));
}

/*
 * Uses updates instead of a table rewrite, because transactions with an older snapshot must still see the
 * rows.
 */
void rows_store_again(ReplicatedTable *table)
{
	RowWriter writer;

	row_writer_open(&writer, table);
	replicated_scan(table, store_again, &writer);
	row_writer_close(&writer);
}

/* ---------------------------------------------------------------- rewriting a table */

static void copy_rows(Relation from, Oid id)
{
	Relation to = table_open(id, AccessExclusiveLock);
	TupleTableSlot *old = table_slot_create(from, NULL);
	/* A virtual slot fills in the values of columns that were added after the row was written. */
	TupleTableSlot *new = MakeSingleTupleTableSlot(RelationGetDescr(to), &TTSOpsVirtual);
	TableScanDesc scan = table_beginscan(from, GetActiveSnapshot(), 0, NULL);

	while (table_scan_getnextslot(scan, ForwardScanDirection, old))
	{
		CHECK_FOR_INTERRUPTS();
		ExecCopySlot(new, old);
		for (int i = 0; i < RelationGetNumberOfAttributes(from); i++)
			new->tts_isnull[i] |= TupleDescAttr(RelationGetDescr(from), i)->attisdropped;
		simple_table_tuple_insert(to, new);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(old);
	ExecDropSingleTupleTableSlot(new);
	table_close(to, NoLock);
}

/* Swaps in a new heap with the functions that CLUSTER uses, which also rebuild the indexes. */
void rewrite_table(Oid table, bool with_rows)
{
	Relation old = table_open(table, AccessExclusiveLock);
	char persistence = old->rd_rel->relpersistence;
	Oid new;

	/* As in TRUNCATE, files that a rollback would discard are emptied in place.  Each new heap would keep its locks until the commit. */
	if (!with_rows && RelationGetNumberOfBlocks(old) > 0 &&
		(old->rd_createSubid == GetCurrentSubTransactionId() ||
		 old->rd_newRelfilelocatorSubid == GetCurrentSubTransactionId()))
		heap_truncate_one_rel(old);
	if (RelationGetNumberOfBlocks(old) == 0)
	{
		table_close(old, NoLock);
		return;
	}
	new = make_new_heap(table, old->rd_rel->reltablespace, old->rd_rel->relam, persistence,
						AccessExclusiveLock);
	/* The swap expects this lock, which older minor versions do not take when they create the heap. */
	LockRelationOid(new, AccessExclusiveLock);
	if (with_rows)
		copy_rows(old, new);
	table_close(old, NoLock);
	finish_heap_swap(table, new, false, false, true, true, RecentXmin, ReadNextMultiXactId(), persistence);
	CommandCounterIncrement();
}
