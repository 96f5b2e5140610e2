/*
 * kv_lookup.c - a row is looked for where it was seen last, and then by the index.  A snapshot sees one row of a key at most, so
 * the way to it makes no difference.
 */
#include "postgres.h"

#include "access/stratnum.h"
#include "access/table.h"
#include "access/tableam.h"
#include "storage/bufmgr.h"
#include "storage/smgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "store/catalog/kv_lookup.h"
#include "store/catalog/store_tables.h"

/*
 * To ask for a table's size takes a system call.  What this process heard last will do where it is enough: who makes a table
 * shorter has all others forget that, before they get their locks.
 */
bool lookup_has_place(Relation table, ItemPointer place)
{
	BlockNumber heard = RelationGetSmgr(table)->smgr_cached_nblocks[MAIN_FORKNUM];

	if (!ItemPointerIsValid(place))
		return false;
	return (heard != InvalidBlockNumber && ItemPointerGetBlockNumber(place) < heard) ||
		   ItemPointerGetBlockNumber(place) < RelationGetNumberOfBlocks(table);
}

Lookup lookup_begin(Relation table)
{
	return (Lookup){.table = table, .found = table_slot_create(table, NULL)};
}

void lookup_release(Lookup *lookup)
{
	ExecClearTuple(lookup->found);
	if (lookup->index != NULL)
		table_index_fetch_reset(lookup->scan->xs_heapfetch);
}

void lookup_end(Lookup *lookup)
{
	ExecDropSingleTupleTableSlot(lookup->found);
	if (lookup->index == NULL)
		return;
	index_endscan(lookup->scan);
	index_close(lookup->index, AccessShareLock);
}

static bool column_is(TupleTableSlot *slot, int number, const char *bytes, uint32 length)
{
	bool is_null;
	Datum datum = slot_getattr(slot, number, &is_null);
	text *value = is_null ? NULL : DatumGetTextPP(datum);

	return value != NULL && VARSIZE_ANY_EXHDR(value) == length &&
		   memcmp(VARDATA_ANY(value), bytes, length) == 0;
}

/* An index entry points to the start of a HOT chain. */
static bool fetch_from_chain(Lookup *lookup, ItemPointerData root)
{
	bool has_more = false;

	return lookup->index != NULL &&
		   table_index_fetch_tuple(lookup->scan->xs_heapfetch, &root, GetActiveSnapshot(), lookup->found,
								   &has_more, NULL);
}

static bool find_at_guess(Lookup *lookup, const LookupKey *key)
{
	ItemPointerData place = key->guess;

	return lookup_has_place(lookup->table, &place) &&
		   (table_tuple_fetch_row_version(lookup->table, &place, GetActiveSnapshot(), lookup->found) ||
			fetch_from_chain(lookup, place)) &&
		   column_is(lookup->found, KV_KEY, key->key, key->key_length) &&
		   column_is(lookup->found, KV_PARTITION, key->partition, key->partition_length);
}

/* Without "reads_row", this stops at the key's first index entry, whose row may be dead. */
static bool search_index(Lookup *lookup, const LookupKey *key, bool reads_row)
{
	ScanKeyData conditions[2];
	bool found;

	if (lookup->index == NULL)
	{
		lookup->index = index_open(store_relation_id("kv_key"), AccessShareLock);
		lookup->scan =
			compat_index_beginscan(lookup->table, lookup->index, GetActiveSnapshot(), lengthof(conditions));
	}
	store_text_condition(&conditions[0], 1, BTEqualStrategyNumber, F_TEXTEQ, key->partition,
						 key->partition_length);
	store_text_condition(&conditions[1], 2, BTEqualStrategyNumber, F_TEXTEQ, key->key, key->key_length);
	index_rescan(lookup->scan, conditions, lengthof(conditions), NULL, 0);
	found = reads_row ? index_getnext_slot(lookup->scan, ForwardScanDirection, lookup->found)
					  : index_getnext_tid(lookup->scan, ForwardScanDirection) != NULL;
	pfree(DatumGetPointer(conditions[0].sk_argument));
	pfree(DatumGetPointer(conditions[1].sk_argument));
	return found;
}

bool lookup_row(Lookup *lookup, const LookupKey *key)
{
	return find_at_guess(lookup, key) || search_index(lookup, key, true);
}

bool lookup_prefetch(Lookup *lookup, LookupKey *key)
{
	if (!lookup_has_place(lookup->table, &key->guess))
	{
		if (!search_index(lookup, key, false))
			return false;
		key->guess = lookup->scan->xs_heaptid;
	}
	if (ItemPointerGetBlockNumber(&key->guess) != lookup->prefetched)
		(void) PrefetchBuffer(lookup->table, MAIN_FORKNUM,
							  lookup->prefetched = ItemPointerGetBlockNumber(&key->guess));
	return true;
}

char *lookup_text(const char *partition, const char *key, uint64 *revision)
{
	LookupKey wanted = {.partition = partition,
						.partition_length = (uint32) strlen(partition),
						.key = key,
						.key_length = (uint32) strlen(key)};
	Relation table = store_open_table("kv");
	Lookup lookup = lookup_begin(table);
	char *value = NULL;
	bool is_null;

	*revision = 0;
	if (search_index(&lookup, &wanted, true))
	{
		Datum datum = slot_getattr(lookup.found, KV_VALUE, &is_null);

		value = is_null ? pstrdup("") : TextDatumGetCString(datum);
		*revision = DatumGetUInt64(slot_getattr(lookup.found, KV_REVISION, &is_null));
	}
	lookup_end(&lookup);
	table_close(table, AccessShareLock);
	return value;
}
