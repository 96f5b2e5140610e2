/*
 * recent_writes.c - the row versions that the latest commands replaced: an array in memory, and paxoskv.recent_writes.
 *
 * The table has one row for each batch.  It is only read when a process starts to use it.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "store/catalog/store_tables.h"
#include "frozen/multiwriter/recent_writes.h"

enum
{
	WRITES_SLOT = 1, /* slot of the row's newest entry */
	WRITES_ENTRIES,
	WRITES_COLUMNS = WRITES_ENTRIES
};

/* Old rows are deleted after this many new entries, which is few enough not to slow a batch noticeably. */
#define PRUNE_EVERY 512
#define EXPORT_ENTRIES 2048

typedef struct RecentWrite
{
	uint64 slot;
	uint64 hash;
} RecentWrite;

static struct
{
	bool loaded;
	RecentWrite *entries; /* in slot order */
	int n;
	int room;
	int stored;          /* entries before this one are in the table */
	int since_pruned;    /* entries stored since rows were last deleted */
	uint64 pruned_below; /* rows of lower slots are deleted */
} recent;

/* ---------------------------------------------------------------- memory */

static void append(uint64 slot, uint64 hash)
{
	Assert(recent.n <= recent.room);

	if (recent.n == recent.room)
	{
		int room = Max(2 * recent.room, 1024);
		Size bytes = (Size) room * sizeof(RecentWrite);

		recent.entries = recent.entries == NULL ? MemoryContextAlloc(TopMemoryContext, bytes)
												: repalloc(recent.entries, bytes);
		recent.room = room;
	}
	recent.entries[recent.n++] = (RecentWrite){slot, hash};
}

/* Both a hash and a RecentWrite begin with the number to sort by. */
static int compare_numbers(const void *a, const void *b)
{
	uint64 left = *(const uint64 *) a;
	uint64 right = *(const uint64 *) b;

	return left < right ? -1 : left > right;
}

/* If all remembered writes are newer than "base", an older one may have been forgotten, so report a conflict. */
bool recent_writes_conflict(uint64 base, uint64 *hashes, int n)
{
	Assert(recent.loaded);

	if (n == 0)
		return false;
	qsort(hashes, (size_t) n, sizeof(uint64), compare_numbers);
	for (int i = recent.n - 1; i >= 0 && recent.entries[i].slot > base; i--)
		if (recent.n - i == RECENT_WRITES ||
			bsearch(&recent.entries[i].hash, hashes, (size_t) n, sizeof(uint64), compare_numbers) != NULL)
			return true;
	return false;
}

void recent_writes_add(uint64 slot, const uint64 *hashes, int n)
{
	Assert(n == 0 || recent.loaded);

	for (int i = 0; i < n; i++)
		append(slot, hashes[i]);
}

static bytea *encode(int first, int n)
{
	bytea *bytes = palloc(VARHDRSZ + (Size) n * RECENT_WRITE_BYTES);
	uint8 *at = (uint8 *) VARDATA(bytes);

	Assert(first >= 0);
	Assert(first + n <= recent.n);

	SET_VARSIZE(bytes, VARHDRSZ + n * RECENT_WRITE_BYTES);
	for (int i = first; i < first + n; i++, at += RECENT_WRITE_BYTES)
	{
		put_u64(at, recent.entries[i].slot);
		put_u64(at + 8, recent.entries[i].hash);
	}
	return bytes;
}

/* ---------------------------------------------------------------- the table */

static void load(void)
{
	Relation table = table_open(store_relation_id("recent_writes"), AccessShareLock);
	SysScanDesc scan = systable_beginscan(table, InvalidOid, false, GetActiveSnapshot(), 0, NULL);
	HeapTuple tuple;

	recent.n = 0;
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool is_null;
		bytea *bytes =
			DatumGetByteaPP(heap_getattr(tuple, WRITES_ENTRIES, RelationGetDescr(table), &is_null));
		const uint8 *at = (const uint8 *) VARDATA_ANY(bytes);

		for (Size left = VARSIZE_ANY_EXHDR(bytes) / RECENT_WRITE_BYTES; left > 0;
			 left--, at += RECENT_WRITE_BYTES)
			append(get_u64(at), get_u64(at + 8));
	}
	systable_endscan(scan);
	table_close(table, AccessShareLock);
	if (recent.n > 0)
		qsort(recent.entries, (size_t) recent.n, sizeof(RecentWrite), compare_numbers);
	recent.pruned_below = 0;
	recent.loaded = true;
}

static void insert(Relation table, const bytea *entries)
{
	const uint8 *newest = (const uint8 *) entries + VARSIZE(entries) - RECENT_WRITE_BYTES;
	Datum values[WRITES_COLUMNS] = {Int64GetDatum((int64) get_u64(newest)), PointerGetDatum(entries)};
	bool nulls[WRITES_COLUMNS] = {false};

	CatalogTupleInsert(table, heap_form_tuple(RelationGetDescr(table), values, nulls));
}

/*
 * The lower bound skips the index entries of rows that were deleted earlier.  Rows that a failed batch did
 * not delete are removed after the next load().
 */
static void prune(Relation table, uint64 below)
{
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&keys[0], WRITES_SLOT, BTGreaterEqualStrategyNumber, F_INT8GE,
				Int64GetDatum((int64) recent.pruned_below));
	ScanKeyInit(&keys[1], WRITES_SLOT, BTLessStrategyNumber, F_INT8LT, Int64GetDatum((int64) below));
	scan = systable_beginscan(table, store_relation_id("recent_writes_slot_idx"), true, GetActiveSnapshot(),
							  2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		CatalogTupleDelete(table, &tuple->t_self);
	systable_endscan(scan);
	recent.pruned_below = below;
	recent.since_pruned = 0;
}

/* ---------------------------------------------------------------- a batch */

void recent_writes_begin(uint64 applied)
{
	if (!recent.loaded)
		load();
	while (recent.n > 0 && recent.entries[recent.n - 1].slot > applied)
		recent.n--;
	if (recent.n >= RECENT_WRITES + RECENT_WRITES / 2)
	{
		memmove(recent.entries, recent.entries + recent.n - RECENT_WRITES,
				RECENT_WRITES * sizeof(RecentWrite));
		recent.n = RECENT_WRITES;
	}
	recent.stored = recent.n;
}

void recent_writes_end(void)
{
	int added = recent.n - recent.stored;
	Relation table;

	Assert(recent.loaded);
	Assert(added >= 0);

	if (added == 0)
		return;
	table = table_open(store_relation_id("recent_writes"), RowExclusiveLock);
	insert(table, encode(recent.stored, added));
	recent.stored = recent.n;
	recent.since_pruned += added;
	if (recent.since_pruned >= PRUNE_EVERY && recent.n > RECENT_WRITES)
		prune(table, recent.entries[recent.n - RECENT_WRITES].slot);
	table_close(table, NoLock);
}

void recent_writes_forget(void)
{
	recent.loaded = false;
}

/* ---------------------------------------------------------------- snapshots */

void recent_writes_export(void (*send)(const char *bytes, uint32 length))
{
	load();
	for (int i = Max(recent.n - RECENT_WRITES, 0); i < recent.n; i += EXPORT_ENTRIES)
	{
		bytea *bytes = encode(i, Min(recent.n - i, EXPORT_ENTRIES));

		send(VARDATA(bytes), VARSIZE(bytes) - VARHDRSZ);
		pfree(bytes);
	}
}

void recent_writes_import(const char *bytes, uint32 length)
{
	Relation table = table_open(store_relation_id("recent_writes"), RowExclusiveLock);

	insert(table, (const bytea *) DatumGetPointer(store_bytes_datum(bytes, length)));
	table_close(table, NoLock);
}
