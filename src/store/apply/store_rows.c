/*
 * store_rows.c - the store's tables by the table's own functions: rows are found once, and written
 * at the place where they were found.
 *
 * No statement could do that: each would look the row up again, lock it, and copy its columns through arrays.
 * Nobody else changes these tables (protect.c), and the transaction holds them open, so a place stays good
 * until its end.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/heaptoast.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/apply/apply.h"
#include "store/apply/deleted_keys.h"
#include "store/apply/large_delete.h"
#include "store/catalog/kv_lookup.h"
#include "store/catalog/kv_scan.h"
#include "store/catalog/store_tables.h"
#include "paxos/formation.h"
#include "store/shared/clock.h"
#include "store/shared/expiry_board.h"
#include "store/shared/tid_cache.h"

#define BULK_ROWS 64
#define BULK_VALUE_BYTES 1000
/*
 * The fillfactor that leaves room for a second version of each row, with its line pointer and a slightly longer value.  Two of the
 * largest rows that are not toasted would not share a page with the lower one.
 */
#define SPARSE_FILLFACTOR(row_bytes) ((row_bytes) > 1000 ? 50 : 45)

/* One table, open in the transaction that runs. */
typedef struct OpenTable
{
	Relation relation;
	EState *executor;
	ResultRelInfo *result; /* its indexes, once they are needed */
	TupleTableSlot *slot;  /* a row on its way in */
} OpenTable;

/* paxoskv.kv, and the way to its rows. */
struct StoreRows
{
	OpenTable table;
	Lookup lookup;
	TupleTableSlot *bulk[BULK_ROWS]; /* created when they are first needed */
};

/* ---------------------------------------------------------------- opening and closing */

static OpenTable open_table(const char *name, int n_columns)
{
	OpenTable table;

	table.relation = try_table_open(store_relation_id(name), RowExclusiveLock);
	if (table.relation == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE), errmsg("relation \"paxoskv.%s\" does not exist", name)));
	if (RelationGetDescr(table.relation)->natts != n_columns)
		ereport(ERROR, (errcode(ERRCODE_DATATYPE_MISMATCH),
						errmsg("table \"paxoskv.%s\" does not have the expected columns", name)));
	table.executor = CreateExecutorState();
	table.result = makeNode(ResultRelInfo);
	InitResultRelInfo(table.result, table.relation, 0, NULL, 0);
	table.slot = MakeSingleTupleTableSlot(RelationGetDescr(table.relation), &TTSOpsVirtual);
	return table;
}

static void close_table(OpenTable *table)
{
	ExecDropSingleTupleTableSlot(table->slot);
	ExecCloseIndices(table->result);
	FreeExecutorState(table->executor);
	table_close(table->relation, NoLock);
}

StoreRows *store_open_rows(void)
{
	StoreRows *rows = palloc0(sizeof(StoreRows));

	rows->table = open_table("kv", KV_COLUMNS);
	rows->lookup = lookup_begin(rows->table.relation);
	return rows;
}

void store_close_rows(StoreRows *rows)
{
	for (int i = 0; i < BULK_ROWS && rows->bulk[i] != NULL; i++)
		ExecDropSingleTupleTableSlot(rows->bulk[i]);
	lookup_end(&rows->lookup);
	close_table(&rows->table);
	pfree(rows);
}

/* ---------------------------------------------------------------- writing a row */

static void open_indexes(OpenTable *table)
{
	MemoryContext caller;

	if (table->result->ri_IndexRelationDescs != NULL)
		return;
	caller = MemoryContextSwitchTo(table->executor->es_query_cxt);
	ExecOpenIndices(table->result, false);
	MemoryContextSwitchTo(caller);
}

/*
 * Index entries for a row that moved to another page, or whose key was deleted.  No other row has that key, so they are not
 * compared with those of its other versions: while somebody's old snapshot keeps these, there are more and more of them.  The
 * indexes are those of the install script, of columns alone and of all rows, and REINDEX CONCURRENTLY's copies of them.
 */
static void insert_entries_unchecked(OpenTable *table, TupleTableSlot *slot)
{
	ResultRelInfo *result = table->result;
	Datum values[INDEX_MAX_KEYS];
	bool nulls[INDEX_MAX_KEYS];

	open_indexes(table);
	for (int i = 0; i < result->ri_NumIndices; i++)
	{
		IndexInfo *index = result->ri_IndexRelationInfo[i];

		if (!index->ii_ReadyForInserts)
			continue;
		FormIndexDatum(index, slot, table->executor, values, nulls);
		(void) index_insert(result->ri_IndexRelationDescs[i], values, nulls, &slot->tts_tid, table->relation,
							UNIQUE_CHECK_NO, true, index);
	}
}

/* K12: tells the keeper when to look at the page on which a row has just been put.  Only the keeper knows how old a running TTL is. */
static void note_expiry(ApplyRow *row, BlockNumber old_block)
{
	BlockNumber block = ItemPointerGetBlockNumber(&row->place);

	if (row->expiry.ttl_ms != 0 && row->expiry.since != row->stored_since)
		expiry_board_note(block, clock_ms() + row->expiry.ttl_ms);
	else if (row->expiry.ttl_ms != 0 && block != old_block)
		expiry_board_note(block, 0);
	row->stored_since = row->expiry.since;
}

/* Indexes a row that has just been inserted from the slot, and notes its place. */
static void finish_insert(OpenTable *table, TupleTableSlot *slot, ApplyRow *row)
{
	open_indexes(table);
	if (deleted_take(row))
		insert_entries_unchecked(table, slot);
	else
		list_free(compat_insert_index_tuples(table->result, slot, table->executor, false));
	row->place = slot->tts_tid;
	note_expiry(row, InvalidBlockNumber);
	ExecClearTuple(slot);
}

/* What the new row takes on its page.  If this were too little, a page that needs pruning could be left as it is, and all its rows would move. */
static Size size_of_tuple(TupleTableSlot *slot)
{
	Size size = MAXALIGN(SizeofHeapTupleHeader + BITMAPLEN(slot->tts_tupleDescriptor->natts)) +
				heap_compute_data_size(slot->tts_tupleDescriptor, slot->tts_values, slot->tts_isnull);

	return Min(MAXALIGN(size), TOAST_TUPLE_TARGET);
}

/*
 * Removes dead versions from a row's page when the next one does not fit.  An index scan would do it each time that it
 * comes by, for one dead version at a time, but we go to the row without one.
 *
 * Returns false if the page is full of the versions that this transaction has replaced.
 */
static bool make_room(OpenTable *table, ItemPointer place)
{
	Buffer buffer = ReadBuffer(table->relation, ItemPointerGetBlockNumber(place));
	Page page = BufferGetPage(buffer);
	Size size = size_of_tuple(table->slot);
	bool is_crowded = false;

	/* This takes no lock, like the first test of heap_page_prune_opt(), because a wrong answer only costs time. */
	if (PageGetHeapFreeSpace(page) < size)
	{
		heap_page_prune_opt(table->relation, buffer);
		is_crowded = PageGetHeapFreeSpace(page) < size &&
					 TransactionIdEquals(((PageHeader) page)->pd_prune_xid, GetCurrentTransactionId());
	}
	ReleaseBuffer(buffer);
	return !is_crowded;
}

static void replace_tuple(OpenTable *table, ItemPointer place)
{
	CompatUpdateIndexes update_indexes;

	simple_table_tuple_update(table->relation, place, table->slot, GetActiveSnapshot(), &update_indexes);
	if (compat_update_all_indexes(update_indexes))
		insert_entries_unchecked(table, table->slot);
}

/* Changes this process's cached copy of the option, unless an invalidation has replaced that. */
static void swap_fillfactor(Relation relation, int expected, int fillfactor)
{
	StdRdOptions *options = (StdRdOptions *) relation->rd_options;

	if (options != NULL && options->fillfactor == expected)
		options->fillfactor = fillfactor;
}

/*
 * Keys that were written together are likely to be written together again, and then each needs room for two versions on its page.  With
 * the table's fillfactor, most of them would move, and need a new index entry, every time.  So they move to pages with more room.
 */
static void replace_tuple_on_sparse_page(OpenTable *table, ItemPointer place)
{
	volatile int usual = RelationGetFillFactor(table->relation, HEAP_DEFAULT_FILLFACTOR);
	volatile int sparse = Min(usual, SPARSE_FILLFACTOR(size_of_tuple(table->slot)));

	swap_fillfactor(table->relation, usual, sparse);
	PG_TRY();
	{
		replace_tuple(table, place);
	}
	PG_FINALLY();
	{
		swap_fillfactor(table->relation, sparse, usual);
	}
	PG_END_TRY();
}

static void update_tuple(OpenTable *table, ItemPointer place)
{
	if (make_room(table, place))
		replace_tuple(table, place);
	else
		replace_tuple_on_sparse_page(table, place);
	*place = table->slot->tts_tid;
	ExecClearTuple(table->slot);
	ResetPerTupleExprContext(table->executor);
}

/* ---------------------------------------------------------------- rows */

static Datum column(TupleTableSlot *slot, int number)
{
	bool is_null;
	Datum value = slot_getattr(slot, number, &is_null);

	if (is_null)
		elog(ERROR, "unexpected null in column %d of a row of the store", number);
	return value;
}

static void read_row(TupleTableSlot *slot, ApplyRow *row)
{
	bool is_null;
	Datum value = slot_getattr(slot, KV_VALUE, &is_null);

	row->place = slot->tts_tid;
	row->value_length = is_null ? 0 : kv_text_length(value);
	row->revision = (uint64) DatumGetInt64(column(slot, KV_REVISION));
	row->create_revision = (uint64) DatumGetInt64(column(slot, KV_CREATE_REVISION));
	row->written_at_us = DatumGetTimestampTz(column(slot, KV_WRITTEN_AT)) +
						 (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY;
	row->counted_hash = kv_hash_of(column(slot, KV_HASH));
	row->expiry = kv_expiry_of(column(slot, KV_HASH));
	row->stored_since = row->expiry.since;
}

static void find_row(StoreRows *rows, ApplyRow *row)
{
	LookupKey key = {row->partition, row->partition_length, row->key, row->key_length, row->place};

	row->stored = !deleted_has(row) && lookup_row(&rows->lookup, &key);
	row->exists = row->counted = row->stored;
	if (row->stored)
		read_row(rows->lookup.found, row);
}

static int compare_key(const ApplyRow *row, const char *key, uint32 key_length)
{
	return compare_bytes(row->key, row->key_length, key, key_length);
}

/* Returns how many of the leading rows are imported keys of one partition in ascending order, but at least 1. */
static int count_sorted_imports(ApplyRow *const *rows, int n)
{
	int i = 1;

	while (i < n && rows[0]->is_imported && rows[i]->is_imported &&
		   compare_bytes(rows[0]->partition, rows[0]->partition_length, rows[i]->partition,
						 rows[i]->partition_length) == 0 &&
		   compare_key(rows[i - 1], rows[i]->key, rows[i]->key_length) < 0)
		i++;
	return i;
}

/*
 * Returns how many of the leading rows of a sorted run are certainly not in the table.  A page of a move consists of new keys, so this
 * one scan replaces thousands of lookups.  The last row only bounds the scan.  Other commands do not take this path, because
 * their keys can be far apart, with any number of dead rows in between.
 */
static int count_absent(ApplyRow *const *rows, int n)
{
	KeyRange range = {rows[0]->partition,  rows[0]->partition_length, rows[0]->key,
					  rows[0]->key_length, rows[n - 1]->key,          rows[n - 1]->key_length};
	int n_absent = 0;
	bool has_row;
	KvScan scan;

	kv_scan_begin(&scan, &range, GetActiveSnapshot());
	has_row = kv_scan_next(&scan);
	while (n_absent < n - 1 && (!has_row || compare_key(rows[n_absent], scan.key, scan.key_length) < 0))
		n_absent++;
	kv_scan_end(&scan);
	return n_absent;
}

/* A row starts out as absent, so those that are skipped need no change. */
static void find_sorted_rows(StoreRows *open, ApplyRow **rows, int n)
{
	for (int i = 0; i < n; i++)
	{
		find_row(open, rows[i]);
		if (!rows[i]->stored && i + 2 < n)
			i += count_absent(rows + i + 1, n - i - 1);
	}
}

/* The disk then reads the pages of all rows at once, instead of one after the other.  Returns false if the row is absent. */
static bool prefetch_row(StoreRows *open, ApplyRow *row)
{
	LookupKey key = {row->partition, row->partition_length, row->key, row->key_length, row->place};

	if (row->is_imported || deleted_has(row))
		return true;
	if (!lookup_prefetch(&open->lookup, &key))
		return false;
	row->place = key.guess;
	return true;
}

void store_read_rows(StoreRows *open, ApplyRow **rows, int n)
{
	ApplyRow **wanted = palloc(n * sizeof(*wanted));
	int n_wanted = 0;

	/* All places first: the processor waits for many cache misses at once then. */
	for (int i = 0; i < n; i++)
		rows[i]->place = tid_cache_find(rows[i]->key_hash);
	for (int i = 0; i < n; i++)
		if (n == 1 || prefetch_row(open, rows[i]))
			wanted[n_wanted++] = rows[i];
	for (int i = 0, n_sorted; i < n_wanted; i += n_sorted)
	{
		n_sorted = count_sorted_imports(wanted + i, n_wanted - i);
		find_sorted_rows(open, wanted + i, n_sorted);
	}
	pfree(wanted);
	lookup_release(&open->lookup);
}

bool store_has_row(const ApplyRow *row)
{
	KeyRange range = key_range_of_key(row->partition, row->partition_length, row->key, row->key_length);
	KvScan scan;
	bool has_row;

	kv_scan_begin(&scan, &range, NULL);
	has_row = kv_scan_next(&scan);
	kv_scan_end(&scan);
	return has_row;
}

/*
 * One at a time, when it is looked at: a short command can name more and larger values than there is memory for.
 * The row's place is that of its version before this transaction: one that was written has its value in memory.
 */
const char *store_read_value(StoreRows *open, const ApplyRow *row, uint32 limit, uint32 *length)
{
	ItemPointerData place = row->place;
	text *value;

	if (!table_tuple_fetch_row_version(open->table.relation, &place, GetActiveSnapshot(), open->lookup.found))
		elog(ERROR, "could not refetch a row of the store");
	if (limit < row->value_length)
		value = (text *) PG_DETOAST_DATUM_SLICE(column(open->lookup.found, KV_VALUE), 0, limit);
	else
		value = DatumGetTextPCopy(column(open->lookup.found, KV_VALUE));
	ExecClearTuple(open->lookup.found);
	*length = VARSIZE(value) - VARHDRSZ;
	return VARDATA(value);
}

const char *store_read_old_value(StoreRows *open, ItemPointerData place)
{
	text *value;

	if (!table_tuple_fetch_row_version(open->table.relation, &place, SnapshotAny, open->lookup.found))
		elog(ERROR, "could not refetch a row of the store");
	value = DatumGetTextPCopy(column(open->lookup.found, KV_VALUE));
	ExecClearTuple(open->lookup.found);
	return VARDATA(value);
}

/* The row as a tuple in the slot; its bytes live until the executor's next reset. */
static void fill_slot(OpenTable *table, TupleTableSlot *slot, const ApplyRow *row)
{
	MemoryContext context = MemoryContextSwitchTo(GetPerTupleMemoryContext(table->executor));
	Datum *values = slot->tts_values;

	ExecClearTuple(slot);
	memset(slot->tts_isnull, 0, KV_COLUMNS * sizeof(bool));
	values[KV_PARTITION - 1] = store_bytes_datum(row->partition, row->partition_length);
	values[KV_KEY - 1] = store_bytes_datum(row->key, row->key_length);
	slot->tts_isnull[KV_VALUE - 1] = row->value_kind == VALUE_NONE;
	values[KV_VALUE - 1] =
		row->value_kind == VALUE_NONE ? (Datum) 0 : store_bytes_datum(row->value, row->value_length);
	values[KV_VALUE_KIND - 1] = Int16GetDatum((int16) row->value_kind);
	values[KV_REVISION - 1] = Int64GetDatum((int64) row->revision);
	values[KV_CREATE_REVISION - 1] = Int64GetDatum((int64) row->create_revision);
	values[KV_WRITTEN_AT - 1] =
		TimestampTzGetDatum(row->written_at_us - (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY);
	values[KV_HASH - 1] = kv_hash_datum(row->hash, row->expiry);
	ExecStoreVirtualTuple(slot);
	MemoryContextSwitchTo(context);
}

static void write_row(OpenTable *table, ApplyRow *row)
{
	if (!row->exists)
	{
		simple_table_tuple_delete(table->relation, &row->place, GetActiveSnapshot());
		deleted_add(row);
		return;
	}
	fill_slot(table, table->slot, row);
	if (row->stored)
	{
		BlockNumber old_block = ItemPointerGetBlockNumber(&row->place);

		update_tuple(table, &row->place);
		note_expiry(row, old_block);
		return;
	}
	simple_table_tuple_insert(table->relation, table->slot);
	finish_insert(table, table->slot, row);
	ResetPerTupleExprContext(table->executor);
}

/* Whether the first BULK_ROWS rows are all new, and small enough to share pages. */
static bool begins_with_bulk(ApplyRow *const *rows, int n)
{
	int i = 0;

	while (n >= BULK_ROWS && i < BULK_ROWS && !rows[i]->stored && rows[i]->value_length <= BULK_VALUE_BYTES)
		i++;
	return i == BULK_ROWS;
}

/* Inserts BULK_ROWS rows as COPY does, with one lock and one WAL record for each page instead of each row. */
static void insert_bulk(StoreRows *open, ApplyRow **rows)
{
	OpenTable *table = &open->table;
	MemoryContext caller = MemoryContextSwitchTo(table->executor->es_query_cxt);

	for (int i = 0; i < BULK_ROWS; i++)
	{
		if (open->bulk[i] == NULL)
			open->bulk[i] = table_slot_create(table->relation, NULL);
		fill_slot(table, open->bulk[i], rows[i]);
	}
	MemoryContextSwitchTo(GetPerTupleMemoryContext(table->executor));
	table_multi_insert(table->relation, open->bulk, BULK_ROWS, GetCurrentCommandId(true), 0, NULL);
	MemoryContextSwitchTo(caller);
	for (int i = 0; i < BULK_ROWS; i++)
		finish_insert(table, open->bulk[i], rows[i]);
	ResetPerTupleExprContext(table->executor);
}

void store_write_rows(StoreRows *open, ApplyRow **rows, int n)
{
	large_delete_before_rows(rows, n);
	for (int i = 0; i < n;)
		if (begins_with_bulk(rows + i, n - i))
		{
			insert_bulk(open, rows + i);
			i += BULK_ROWS;
		}
		else
			write_row(&open->table, rows[i++]);
	for (int i = 0; i < n; i++)
		if (rows[i]->exists)
			tid_cache_note(rows[i]->key_hash, &rows[i]->place);
	/* what comes behind in this transaction sees them, a clear above all */
	CommandCounterIncrement();
}

void store_delete_row(StoreRows *open, ItemPointer place)
{
	simple_table_tuple_delete(open->table.relation, place, GetActiveSnapshot());
}

/* ---------------------------------------------------------------- the state's one row */

static bool find_state_by_scan(Relation relation, TupleTableSlot *slot)
{
	TableScanDesc scan = table_beginscan(relation, GetActiveSnapshot(), 0, NULL);
	bool found = table_scan_getnextslot(scan, ForwardScanDirection, slot);

	/* the slot points into the scan */
	if (found)
		ExecMaterializeSlot(slot);
	table_endscan(scan);
	return found;
}

/* At the place where it was written last, or where VACUUM FULL moved it. */
static bool find_state(Relation relation, ItemPointer place, TupleTableSlot *slot)
{
	/* A scan would read all dead versions, while somebody's old snapshot keeps them. */
	if (lookup_has_place(relation, place) &&
		table_tuple_fetch_row_version(relation, place, GetActiveSnapshot(), slot))
		return true;
	return find_state_by_scan(relation, slot);
}

/* Opens the table with a copy of its row in the slot. */
static OpenTable open_state(ItemPointer place)
{
	OpenTable table = open_table("state", STATE_COLUMNS);
	TupleTableSlot *old = table_slot_create(table.relation, NULL);

	if (!find_state(table.relation, place, old))
		ereport(ERROR, (errcode(ERRCODE_UNDEFINED_TABLE), errmsg("the row of paxoskv.state is missing")));
	*place = old->tts_tid;
	ExecCopySlot(table.slot, old);
	ExecDropSingleTupleTableSlot(old);
	return table;
}

void store_update_state(ApplyState *state, Datum sessions)
{
	OpenTable table = open_state(&state->place);
	Datum *values = table.slot->tts_values;
	uint8 bytes[CONFIG_BYTES_MAX];

	values[STATE_APPLIED_SLOT - 1] = Int64GetDatum((int64) state->applied);
	values[STATE_HASH - 1] = store_hash_datum(state->hash);
	values[STATE_ROW_COUNT - 1] = Int64GetDatum(state->rows);
	values[STATE_SESSIONS - 1] = sessions;
	values[STATE_REQUEST_COUNT - 1] = Int64GetDatum(state->request_count);
	values[STATE_NEWEST_DROPPED - 1] = Int64GetDatum((int64) state->newest_dropped);
	if (state->config_changed)
		values[STATE_CONFIG - 1] =
			store_bytes_datum(bytes, config_encode(&state->config, bytes, sizeof(bytes)));
	update_tuple(&table, &state->place);
	close_table(&table);
}

void store_write_store_id(const struct paxos_id *store_id)
{
	ItemPointerData place = {0};
	OpenTable table = open_state(&place);

	table.slot->tts_values[STATE_STORE_ID - 1] = store_bytes_datum(store_id, sizeof(*store_id));
	update_tuple(&table, &place);
	close_table(&table);
	ForceSyncCommit();
}

void store_write_diverged(const char *why)
{
	ItemPointerData place = {0};
	OpenTable table = open_state(&place);

	table.slot->tts_values[STATE_DIVERGED - 1] = why != NULL ? CStringGetTextDatum(why) : (Datum) 0;
	table.slot->tts_isnull[STATE_DIVERGED - 1] = why == NULL;
	update_tuple(&table, &place);
	close_table(&table);
	ForceSyncCommit();
}

/* ---------------------------------------------------------------- what a statement found */

/*
 * Not by DELETE, which fails where a publication could not tell its subscribers (CheckCmdReplicaIdentity): that is no
 * reason to stop.
 */
void store_delete_found(const char *name)
{
	Relation relation = table_open(store_relation_id(name), RowExclusiveLock);

	for (uint64 i = 0; i < SPI_processed; i++)
	{
		bool is_null;
		Datum place = SPI_getbinval(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1, &is_null);

		simple_table_tuple_delete(relation, (ItemPointer) DatumGetPointer(place), GetActiveSnapshot());
	}
	table_close(relation, NoLock);
}
