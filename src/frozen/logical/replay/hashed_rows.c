/*
 * hashed_rows.c - deletes rows from a table without a unique key, given their hashes (M10).
 *
 * Only the hash of its text decides whether a row is deleted.  Computing it is expensive, so the key that comes with it is used to
 * narrow the search: first in the indexes, and then in a scan that compares stored values.  Both may miss a row, because a last scan
 * hashes every row if any is left.
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/tableam.h"
#include "catalog/pg_am.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "libs/command/row.h"
#include "nodes/nodeFuncs.h"
#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/capture/row_key.h"
#include "frozen/logical/replay/hashed_rows.h"
#include "frozen/logical/spool.h"
#include "utils/builtins.h"

/* Beyond this, the rows are looked up and their keys are discarded. */
#define KEPT_STEP_BYTES (16 * 1024 * 1024)
#define FILTER_BITS_PER_VALUE 32
/* Scanning a page costs about as much as this many lookups, or as following this many index entries. */
#define LOOKUPS_PER_PAGE 2
#define ENTRIES_PER_PAGE 16
#define ENTRIES_PER_TURN 4

typedef struct WantedRow
{
	struct state_hash hash;
	uint32 copies; /* that are still to be deleted */
	char status;   /* for the hash table */
} WantedRow;

#define SH_PREFIX wanted
#define SH_ELEMENT_TYPE WantedRow
#define SH_KEY_TYPE struct state_hash
#define SH_KEY hash
#define SH_HASH_KEY(table, key) ((uint32) (key).low)
#define SH_EQUAL(table, a, b) ((a).low == (b).low && (a).high == (b).high)
#define SH_SCOPE static inline pg_attribute_unused()
#define SH_DECLARE
#define SH_DEFINE
#include "lib/simplehash.h"
#include "frozen/logical/pending_index.h"

typedef struct Lookup
{
	Relation index;
	IndexInfo *info;
	IndexScanDesc scan; /* for the current row, or NULL */
} Lookup;

struct HashedRows
{
	RowWriter *writer;
	MemoryContext memory;
	MemoryContext step_memory; /* "steps" and "filter" */
	MemoryContext key_memory;  /* reset for each wanted row */
	MemoryContext row_memory;  /* reset for each row of the table */
	wanted_hash *wanted;
	uint64 n_left;
	List *steps; /* payloads */
	Size step_bytes;
	bool lacks_keys; /* some wanted rows are not in "steps" */
	uint8 *filter;   /* a bit for each prefix of each key, by its hash; NULL lets all rows pass */
	uint32 filter_bits;
	Lookup *lookups;
	int n_lookups;
	int best_lookup;    /* the one that finished first for the previous row */
	int64 entries_left; /* until a scan would have been cheaper than the indexes */
};

/* ---------------------------------------------------------------- recognizing a row */

/* The other columns of the result are null. */
static TupleTableSlot *read_key(HashedRows *rows, const char *step)
{
	const ReplicatedTable *table = rows->writer->table;
	TupleTableSlot *key = ExecClearTuple(rows->writer->new);
	Datum values[INDEX_MAX_KEYS];
	bool nulls[INDEX_MAX_KEYS];

	CHECK_FOR_INTERRUPTS();
	Assert(CurrentMemoryContext == rows->key_memory);
	MemoryContextReset(rows->key_memory);
	replicated_read_key(table, step + STEP_HASH_BYTES, values, nulls);
	memset(key->tts_isnull, true, key->tts_tupleDescriptor->natts * sizeof(bool));
	for (int i = 0; i < table->n_keys; i++)
	{
		int at = table->columns[table->keys[i]].number - 1;

		key->tts_values[at] = values[i];
		key->tts_isnull[at] = nulls[i];
	}
	return ExecStoreVirtualTuple(key);
}

/* Extends the hash of a key's first i columns by the next one. */
static uint32 extend_hash(uint32 hash, const ReplicatedTable *table, TupleTableSlot *row, int i)
{
	AttrNumber number = table->columns[table->keys[i]].number;
	Form_pg_attribute column = TupleDescAttr(row->tts_tupleDescriptor, number - 1);
	bool is_null;
	Datum value = slot_getattr(row, number, &is_null);

	if (is_null)
		return murmurhash32(hash + 1);
	/* The upper half of a four-byte value's Datum depends on where it came from. */
	if (column->attbyval && column->attlen <= 4)
		return murmurhash32(hash_combine(hash, DatumGetUInt32(value)));
	return hash_combine(hash, datum_image_hash(value, column->attbyval, column->attlen));
}

static void build_filter(HashedRows *rows)
{
	const ReplicatedTable *table = rows->writer->table;
	ListCell *cell;

	rows->filter_bits = pg_nextpower2_32(list_length(rows->steps) * table->n_keys * FILTER_BITS_PER_VALUE);
	rows->filter = MemoryContextAllocZero(rows->step_memory, rows->filter_bits / BITS_PER_BYTE);
	foreach (cell, rows->steps)
	{
		TupleTableSlot *key = read_key(rows, lfirst(cell));
		uint32 hash = 0;

		for (int i = 0; i < table->n_keys; i++)
		{
			hash = extend_hash(hash, table, key, i);
			rows->filter[(hash & (rows->filter_bits - 1)) / BITS_PER_BYTE] |= 1 << hash % BITS_PER_BYTE;
		}
	}
}

/* Most rows fail at the first selective column, so the later ones are never extracted. */
static bool passes_filter(const HashedRows *rows, TupleTableSlot *row)
{
	const ReplicatedTable *table = rows->writer->table;
	uint32 hash = 0;

	for (int i = 0; rows->filter != NULL && i < table->n_keys; i++)
	{
		hash = extend_hash(hash, table, row, i);
		if ((rows->filter[(hash & (rows->filter_bits - 1)) / BITS_PER_BYTE] & 1 << hash % BITS_PER_BYTE) == 0)
			return false;
	}
	return true;
}

static void delete_if_wanted(HashedRows *rows, TupleTableSlot *row)
{
	const ReplicatedTable *table = rows->writer->table;
	MemoryContext context = MemoryContextSwitchTo(rows->row_memory);
	WantedRow *wanted = NULL;

	if (passes_filter(rows, row))
		wanted = wanted_lookup(rows->wanted, replicated_row_hashes(table, row, NULL).whole);
	if (wanted != NULL && wanted->copies > 0)
	{
		simple_table_tuple_delete(table->relation, &row->tts_tid, GetActiveSnapshot());
		wanted->copies--;
		rows->n_left--;
	}
	MemoryContextSwitchTo(context);
	MemoryContextReset(rows->row_memory);
}

/* ---------------------------------------------------------------- searching the indexes */

IndexScanDesc replay_scan_equal(Relation table, Relation index, const Datum *values, const bool *nulls)
{
	StrategyNumber strategy =
		index->rd_rel->relam == HASH_AM_OID ? HTEqualStrategyNumber : BTEqualStrategyNumber;
	int n = IndexRelationGetNumberOfKeyAttributes(index);
	IndexScanDesc scan = compat_index_beginscan(table, index, SnapshotSelf, n);
	ScanKeyData keys[INDEX_MAX_KEYS];

	for (int i = 0; i < n; i++)
	{
		Oid type = index->rd_opcintype[i];
		Oid equal = get_opfamily_member(index->rd_opfamily[i], type, type, strategy);

		ScanKeyEntryInitialize(&keys[i], nulls[i] ? SK_ISNULL | SK_SEARCHNULL : 0, (AttrNumber) (i + 1),
							   strategy, InvalidOid, index->rd_indcollation[i], get_opcode(equal), values[i]);
	}
	index_rescan(scan, keys, n, NULL, 0);
	return scan;
}

/* A deletion needs no privileges on an index's functions, so an index is skipped if the table's owner lacks them. */
static void list_lookups(HashedRows *rows)
{
	const ReplicatedTable *table = rows->writer->table;
	const ResultRelInfo *result = rows->writer->result;
	Bitmapset *known = NULL;

	for (int i = 0; i < table->n_keys; i++)
		known =
			bms_add_member(known, table->columns[table->keys[i]].number - FirstLowInvalidHeapAttributeNumber);
	rows->lookups = palloc(result->ri_NumIndices * sizeof(Lookup));
	for (int i = 0; i < result->ri_NumIndices; i++)
	{
		Relation index = result->ri_IndexRelationDescs[i];
		IndexInfo *info = result->ri_IndexRelationInfo[i];

		if (index_can_find_old_rows(index) && bms_is_subset(row_key_index_columns(index), known) &&
			!OidIsValid(
				find_forbidden_function(list_make2(info->ii_Expressions, info->ii_Predicate), GetUserId())))
			rows->lookups[rows->n_lookups++] = (Lookup){index, info, NULL};
	}
}

/* Returns NULL if the row has no entry in the index. */
static IndexScanDesc begin_lookup(RowWriter *writer, const Lookup *lookup, TupleTableSlot *key)
{
	Datum values[INDEX_MAX_KEYS];
	bool nulls[INDEX_MAX_KEYS];

	if (!row_writer_form_entry(writer, lookup->info, key, values, nulls))
		return NULL;
	if (nulls[0] && lookup->index->rd_rel->relam == HASH_AM_OID)
		return NULL;
	return replay_scan_equal(writer->table->relation, lookup->index, values, nulls);
}

/* Returns false if the search is over.  The entries of dead rows count too, or one turn could take arbitrarily long. */
static bool take_turn(HashedRows *rows, IndexScanDesc scan)
{
	CHECK_FOR_INTERRUPTS();
	for (int i = 0; i < ENTRIES_PER_TURN; i++)
	{
		if (index_getnext_tid(scan, ForwardScanDirection) == NULL)
			return false;
		if (index_fetch_heap(scan, rows->writer->old))
			delete_if_wanted(rows, rows->writer->old);
		if (--rows->entries_left <= 0 || rows->n_left == 0)
			return false;
	}
	return true;
}

/*
 * Statistics may be missing, and say little about a particular value.  So the indexes take turns until one has no more entries for the
 * key, which costs at most a multiple of what the best one does.  After the row is found, we go on for as long as that finds other
 * wanted rows.  Otherwise each of many rows with the same key would have to pass the entries of those before it.
 */
static void look_up_row(HashedRows *rows, const WantedRow *wanted, TupleTableSlot *key)
{
	bool has_scans = false;
	int64 last_hit = 0;

	for (int64 turn = 0; turn < rows->n_lookups || has_scans; turn++)
	{
		int i = (int) ((rows->best_lookup + turn) % rows->n_lookups);
		Lookup *lookup = &rows->lookups[i];
		uint64 n_left = rows->n_left;

		if (turn < rows->n_lookups)
			lookup->scan = begin_lookup(rows->writer, lookup, key);
		has_scans |= lookup->scan != NULL;
		if (lookup->scan != NULL && !take_turn(rows, lookup->scan))
		{
			rows->best_lookup = i;
			break;
		}
		if (rows->n_left < n_left)
			last_hit = turn;
		if (wanted->copies == 0 && turn > 2 * last_hit + rows->n_lookups)
			break;
	}
	ExecClearTuple(rows->writer->old);
	for (int i = 0; i < rows->n_lookups; i++)
	{
		if (rows->lookups[i].scan != NULL)
			index_endscan(rows->lookups[i].scan);
		rows->lookups[i].scan = NULL;
	}
	ResetPerTupleExprContext(rows->writer->executor);
}

static bool pending_index_could_help(Relation table)
{
	PendingIndex index;

	return pending_index_table() == RelationGetRelid(table) && pending_index_find(&index) &&
		   (strcmp(index.statement->accessMethod, "btree") == 0 ||
			strcmp(index.statement->accessMethod, "hash") == 0);
}

/* Also builds the filter. */
static void look_up_rows(HashedRows *rows)
{
	Relation table = rows->writer->table->relation;
	int64 n_pages = RelationGetNumberOfBlocks(table);
	MemoryContext context = MemoryContextSwitchTo(rows->key_memory);
	ListCell *cell;

	build_filter(rows);
	if (list_length(rows->steps) <= Max(FEW_OLD_ROWS, n_pages * LOOKUPS_PER_PAGE))
	{
		rows->entries_left = (n_pages + list_length(rows->steps)) * ENTRIES_PER_PAGE;
		foreach (cell, rows->steps)
		{
			const WantedRow *wanted = wanted_lookup(rows->wanted, state_hash_from_bytes(lfirst(cell)));

			if (rows->n_lookups > 0 && rows->entries_left > 0 && wanted->copies > 0)
				look_up_row(rows, wanted, read_key(rows, lfirst(cell)));
		}
		/* Waiting for a pending index is faster than a scan for each transaction, which would also hold up the build. */
		if (rows->n_left > 0 && pending_index_could_help(table))
			pending_index_check_replay(RelationGetRelid(table));
	}
	ExecClearTuple(rows->writer->new);
	MemoryContextSwitchTo(context);
}

/* ---------------------------------------------------------------- the set of rows */

static void scan_table(HashedRows *rows)
{
	TupleTableSlot *row = rows->writer->old;
	TableScanDesc scan;

	/* The scan must not see what has been deleted already, which may have the same hash as a wanted row. */
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
	scan = table_beginscan(rows->writer->table->relation, GetActiveSnapshot(), 0, NULL);
	while (rows->n_left > 0 && table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		CHECK_FOR_INTERRUPTS();
		delete_if_wanted(rows, row);
	}
	ExecClearTuple(row);
	table_endscan(scan);
}

static void discard_keys(HashedRows *rows)
{
	MemoryContextReset(rows->step_memory);
	rows->steps = NIL;
	rows->step_bytes = 0;
	rows->filter = NULL;
	rows->lacks_keys = rows->n_left > 0;
}

HashedRows *hashed_rows_begin(RowWriter *writer, MemoryContext parent)
{
	MemoryContext memory = AllocSetContextCreate(parent, "paxoskv hashed rows", ALLOCSET_DEFAULT_SIZES);
	MemoryContext context = MemoryContextSwitchTo(memory);
	HashedRows *rows = palloc(sizeof(*rows));

	*rows = (HashedRows){.writer = writer, .memory = memory, .lacks_keys = writer->table->n_keys == 0};
	rows->step_memory = AllocSetContextCreate(memory, "paxoskv steps", ALLOCSET_DEFAULT_SIZES);
	rows->key_memory = AllocSetContextCreate(memory, "paxoskv key", ALLOCSET_DEFAULT_SIZES);
	rows->row_memory = AllocSetContextCreate(memory, "paxoskv row", ALLOCSET_DEFAULT_SIZES);
	rows->wanted = wanted_create(memory, 7, NULL);
	list_lookups(rows);
	MemoryContextSwitchTo(context);
	return rows;
}

void hashed_rows_add(HashedRows *rows, const char *payload, uint32 length)
{
	MemoryContext context;
	WantedRow *wanted;
	bool exists;

	if (length < STEP_HASH_BYTES)
		step_refuse_malformed();
	wanted = wanted_insert(rows->wanted, state_hash_from_bytes((const uint8 *) payload), &exists);
	wanted->copies = exists ? wanted->copies + 1 : 1;
	rows->n_left++;
	if (rows->lacks_keys || wanted->copies > 1)
		return;
	if (!row_is_whole(payload + STEP_HASH_BYTES, length - STEP_HASH_BYTES))
		step_refuse_malformed();
	context = MemoryContextSwitchTo(rows->step_memory);
	rows->steps = lappend(rows->steps, memcpy(palloc(length), payload, length));
	MemoryContextSwitchTo(context);
	rows->step_bytes += length;
	if (rows->step_bytes < KEPT_STEP_BYTES)
		return;
	look_up_rows(rows);
	discard_keys(rows);
}

bool hashed_rows_finish(HashedRows *rows)
{
	bool has_found_all;

	if (rows->steps != NIL)
	{
		look_up_rows(rows);
		if (rows->n_left > 0)
			scan_table(rows);
		discard_keys(rows);
	}
	/* The filter misses values that have the same text but other bytes, such as a NaN with another sign. */
	if (rows->n_left > 0)
		scan_table(rows);
	has_found_all = rows->n_left == 0;
	MemoryContextDelete(rows->memory);
	return has_found_all;
}
