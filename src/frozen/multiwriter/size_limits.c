/*
 * size_limits.c - counts a transaction's rows and bytes while its statements write them.
 *
 * The capture trigger is of no use for this: AFTER triggers fire when the statement has written all its rows, however many.
 * PostgreSQL has no hook for a written row, so the count is attached to something that it does call for each one.
 *
 * The bytes are a lower bound of the command's size.  What passes here is checked exactly when the command is made.
 */
#include "postgres.h"

#include "access/amapi.h"
#include "access/detoast.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_type.h"
#include "utils/datum.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/client/client.h"
#include "store/client/errors.h"
#include "libs/command/command.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/size_limits.h"
#include "pg_compat.h"
#include "frozen/rows/capture.h"
#include "frozen/rows/table.h"

/* No built-in type is stored in more than this many times the bytes of its text. */
#define STORED_PER_TEXT_BYTE_MAX 16

/* The transaction's totals.  Each subtransaction that adds to them has a copy, which its rollback discards. */
typedef struct Totals
{
	SubTransactionId subtransaction;
	int64 rows;
	int64 bytes;
	struct Totals *previous;
} Totals;

/* A COPY that is running. */
typedef struct WatchedCopy
{
	Relation index;
	aminsert_function insert;
	TupleTableSlot *row;
	int nesting;
} WatchedCopy;

static Totals *totals = NULL;
static WatchedCopy copy;

/* ---------------------------------------------------------------- totals */

void size_limits_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		totals = NULL;
}

/* Subtransaction IDs only increase, so the totals of an aborted one and its children are on top. */
void size_limits_subxact_event(SubXactEvent event, SubTransactionId id)
{
	while (event == SUBXACT_EVENT_ABORT_SUB && totals != NULL && totals->subtransaction >= id)
	{
		Totals *aborted = totals;

		totals = aborted->previous;
		pfree(aborted);
	}
}

static Totals *own_totals(void)
{
	Totals *own;

	if (totals != NULL && totals->subtransaction >= GetCurrentSubTransactionId())
		return totals;
	own = MemoryContextAlloc(TopTransactionContext, sizeof(*own));
	*own = totals != NULL ? *totals : (Totals){0};
	own->subtransaction = GetCurrentSubTransactionId();
	own->previous = totals;
	return totals = own;
}

/* ---------------------------------------------------------------- one row */

/* Returns a lower bound for the text length of a varlena value, without fetching or decompressing it. */
static int64 text_bytes(Form_pg_attribute column, Datum value)
{
	int64 stored = (int64) toast_raw_datum_size(value) - VARHDRSZ;
	Oid type = column->atttypid;

	if (type == TEXTOID || type == VARCHAROID || type == BPCHAROID || type == JSONOID || type == BYTEAOID)
		return stored;
	return stored / STORED_PER_TEXT_BYTE_MAX;
}

/*
 * Sums the values that the row does not share with its other version, as a command omits unchanged large
 * ones.
 */
static int64 bytes_of_row(TupleTableSlot *row, TupleTableSlot *other)
{
	int64 bytes = 0;

	if (row == NULL)
		return 0;
	slot_getallattrs(row);
	if (other != NULL)
		slot_getallattrs(other);
	for (int i = 0; i < row->tts_tupleDescriptor->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(row->tts_tupleDescriptor, i);

		if (column->attlen != -1 || column->attisdropped || row->tts_isnull[i])
			continue;
		if (other == NULL || other->tts_isnull[i] ||
			!datumIsEqual(row->tts_values[i], other->tts_values[i], false, -1))
			bytes += text_bytes(column, row->tts_values[i]);
	}
	return bytes;
}

/* old is NULL for an insert, new for a delete.  Only the last version of a row goes into the command (W3). */
static void count_row(TupleTableSlot *old, TupleTableSlot *new)
{
	Totals *own = own_totals();

	Assert(old != NULL || new != NULL);

	if (old != NULL && TransactionIdIsCurrentTransactionId(
						   HeapTupleHeaderGetXmin(ExecFetchSlotHeapTuple(old, false, NULL)->t_data)))
		own->bytes = Max(own->bytes - bytes_of_row(old, new), 0);
	else if (++own->rows >= COMMAND_OPERATIONS_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
						errmsg("transaction changes too many rows of multi-writer tables"),
						errdetail("The limit is %d.", COMMAND_OPERATIONS_MAX - 1),
						errhint("Split the change into several transactions, for example by key "
								"range." PHYSICAL_MODE_HINT)));
	own->bytes += bytes_of_row(new, old);
	client_check_command_bytes((uint64) own->bytes);
}

/* ---------------------------------------------------------------- INSERT, UPDATE, DELETE and MERGE */

static Datum evaluate_condition(ExprState *condition, ExprContext *rows, bool *is_null)
{
	count_row(rows->ecxt_innertuple, rows->ecxt_outertuple);
	*is_null = false;
	return BoolGetDatum(true);
}

/* Gives the capture trigger a WHEN condition that counts the row and is always true. */
static void add_condition(ResultRelInfo *target)
{
	for (int i = 0; target->ri_TrigDesc != NULL && i < target->ri_TrigDesc->numtriggers; i++)
		if (strcmp(target->ri_TrigDesc->triggers[i].tgname, CAPTURE_TRIGGER) == 0)
			capture_set_condition(target, i, evaluate_condition);
}

void size_limits_watch_executor(EState *executor)
{
	ListCell *cell;

	foreach (cell, executor->es_opened_result_relations)
		if (replicated_is_table(RelationGetRelid(((ResultRelInfo *) lfirst(cell))->ri_RelationDesc)))
			add_condition(lfirst(cell));
}

/* ---------------------------------------------------------------- COPY */

static bool insert_into_index(Relation index, Datum *values, bool *nulls, ItemPointer place, Relation table,
							  IndexUniqueCheck check, bool unchanged, struct IndexInfo *info)
{
	Assert(copy.insert != NULL);
	Assert(copy.insert != insert_into_index);

	/* The statements of triggers are counted by the executor. */
	if (statement_nesting == copy.nesting &&
		table_tuple_fetch_row_version(table, place, SnapshotAny, copy.row))
	{
		count_row(NULL, copy.row);
		ExecClearTuple(copy.row);
	}
	return copy.insert(index, values, nulls, place, table, check, unchanged, info);
}

/*
 * The executor state of COPY is out of reach.  But every row goes into the primary key's index through
 * rd_indam, so aminsert is wrapped for the duration.  That struct is a private copy in this backend's
 * relcache entry, which stays in place while the index is open.  PG_FINALLY restores it.
 */
void size_limits_watch_copy(Oid table, void (*run)(void *argument), void *argument)
{
	Relation relation = table_open(table, RowExclusiveLock);
	WatchedCopy outer = copy;
	aminsert_function insert;

	copy.index = index_open(compat_primary_key(relation), RowExclusiveLock);
	insert = copy.index->rd_indam->aminsert;
	/* A trigger may run COPY on the same table; all primary keys are B-trees. */
	if (insert != insert_into_index)
		copy.insert = insert;
	copy.row = table_slot_create(relation, NULL);
	copy.nesting = statement_nesting;
	PG_TRY();
	{
		copy.index->rd_indam->aminsert = insert_into_index;
		run(argument);
	}
	PG_FINALLY();
	{
		copy.index->rd_indam->aminsert = insert;
		ExecDropSingleTupleTableSlot(copy.row);
		index_close(copy.index, NoLock);
		copy = outer;
	}
	PG_END_TRY();
	table_close(relation, NoLock);
}
