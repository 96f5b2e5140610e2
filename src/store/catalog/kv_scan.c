/*
 * kv_scan.c - scans a range of keys in paxoskv.kv, in bytewise order.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/table.h"
#include "catalog/pg_collation.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/catalog/kv_scan.h"
#include "libs/command/partitions.h"

KeyRange key_range_of_operation(const struct operation *operation)
{
	return operation_range(operation, palloc((Size) operation->key_length + 1));
}

KeyRange key_range_of_prefix(const char *partition, uint32 partition_length, const char *prefix,
							 uint32 prefix_length)
{
	KeyRange range = key_range_of_operation(
		&(struct operation){.kind = OPERATION_DELETE_PREFIX, .key = prefix, .key_length = prefix_length});

	range.partition = partition;
	range.partition_length = partition_length;
	return range;
}

/* Text has no zero bytes, so no key lies between a key and the same followed by the byte 1. */
KeyRange key_range_of_key(const char *partition, uint32 partition_length, const char *key, uint32 key_length)
{
	return (KeyRange){
		partition,     partition_length, key, key_length, psprintf("%.*s\1", (int) key_length, key),
		key_length + 1};
}

KeyRange key_range_intersect(KeyRange range, KeyRange other)
{
	if (other.start != NULL && (range.start == NULL || compare_bytes(other.start, other.start_length,
																	 range.start, range.start_length) > 0))
	{
		range.start = other.start;
		range.start_length = other.start_length;
	}
	if (other.end != NULL &&
		(range.end == NULL || compare_bytes(other.end, other.end_length, range.end, range.end_length) < 0))
	{
		range.end = other.end;
		range.end_length = other.end_length;
	}
	return range;
}

/* The positions in KvScan.conditions. */
enum
{
	CONDITION_PARTITION,
	CONDITION_START,
	CONDITION_END,
	CONDITION_LIST
};

/* No text has the byte 0xFF, so it can stand for a missing end.  A restart cannot change the number of conditions. */
static void set_bounds(KvScan *scan, const KeyRange *range, ArrayType *keys)
{
	store_text_condition(&scan->conditions[CONDITION_START], KV_KEY, BTGreaterEqualStrategyNumber,
						 F_TEXT_PATTERN_GE, range->start, range->start_length);
	store_text_condition(&scan->conditions[CONDITION_END], KV_KEY, BTLessStrategyNumber, F_TEXT_PATTERN_LT,
						 range->end != NULL ? range->end : "\xFF",
						 range->end != NULL ? range->end_length : 1);
	if (keys != NULL)
		ScanKeyEntryInitialize(&scan->conditions[CONDITION_LIST], SK_SEARCHARRAY, KV_KEY,
							   BTEqualStrategyNumber, InvalidOid, C_COLLATION_OID, F_TEXTEQ,
							   PointerGetDatum(keys));
}

void kv_scan_begin_listed(KvScan *scan, const KeyRange *range, ArrayType *keys, Snapshot snapshot)
{
	scan->table = store_open_table("kv");
	scan->index = index_open(RelationGetReplicaIndex(scan->table), AccessShareLock);
	scan->direction = ForwardScanDirection;
	scan->row_memory = AllocSetContextCreate(CurrentMemoryContext, "paxoskv key", ALLOCSET_SMALL_SIZES);
	store_text_condition(&scan->conditions[CONDITION_PARTITION], KV_PARTITION, BTEqualStrategyNumber,
						 F_TEXTEQ, range->partition, range->partition_length);
	set_bounds(scan, range, keys);
	scan->scan = systable_beginscan_ordered(scan->table, scan->index, snapshot,
											CONDITION_LIST + (keys != NULL), scan->conditions);
}

void kv_scan_begin(KvScan *scan, const KeyRange *range, Snapshot snapshot)
{
	kv_scan_begin_listed(scan, range, NULL, snapshot);
}

static void rescan(KvScan *scan)
{
	index_rescan(scan->scan->iscan, scan->conditions, scan->scan->iscan->numberOfKeys, NULL, 0);
}

void kv_scan_restart(KvScan *scan, const KeyRange *range, ArrayType *keys)
{
	Assert(scan->scan->iscan->numberOfKeys == CONDITION_LIST + (keys != NULL));
	pfree(DatumGetPointer(scan->conditions[CONDITION_START].sk_argument));
	pfree(DatumGetPointer(scan->conditions[CONDITION_END].sk_argument));
	set_bounds(scan, range, keys);
	rescan(scan);
}

void kv_scan_seek(KvScan *scan, const char *start, uint32 start_length)
{
	Datum *bound = &scan->conditions[CONDITION_START].sk_argument;

	pfree(DatumGetPointer(*bound));
	*bound = PointerGetDatum(cstring_to_text_with_len(start, (int) start_length));
	rescan(scan);
}

uint32 kv_text_length(Datum value)
{
	return (uint32) (toast_raw_datum_size(value) - VARHDRSZ);
}

#define HASH_BYTES 16

Datum kv_hash_datum(struct state_hash hash, struct key_expiry expiry)
{
	uint8 bytes[HASH_BYTES + EXPIRY_BYTES];

	state_hash_to_bytes(hash, bytes);
	return store_bytes_datum(bytes, HASH_BYTES + expiry_encode(bytes + HASH_BYTES, expiry));
}

struct state_hash kv_hash_of(Datum column)
{
	bytea *bytes = DatumGetByteaPP(column);

	if (VARSIZE_ANY_EXHDR(bytes) != HASH_BYTES + EXPIRY_BYTES)
		return store_hash_of(PointerGetDatum(bytes));
	return state_hash_from_bytes((const uint8 *) VARDATA_ANY(bytes));
}

struct key_expiry kv_expiry_of(Datum column)
{
	bytea *bytes = DatumGetByteaPP(column);

	return expiry_decode((const uint8 *) VARDATA_ANY(bytes) + HASH_BYTES,
						 (uint32) VARSIZE_ANY_EXHDR(bytes) - HASH_BYTES);
}

static const char *detoast(KvScan *scan, Datum value)
{
	MemoryContext caller = MemoryContextSwitchTo(scan->row_memory);
	text *plain = DatumGetTextPP(value);

	MemoryContextSwitchTo(caller);
	return VARDATA_ANY(plain);
}

bool kv_scan_next(KvScan *scan)
{
	HeapTuple tuple;

	CHECK_FOR_INTERRUPTS();
	MemoryContextReset(scan->row_memory);
	tuple = systable_getnext_ordered(scan->scan, scan->direction);
	if (!HeapTupleIsValid(tuple))
		return false;
	heap_deform_tuple(tuple, RelationGetDescr(scan->table), scan->columns, scan->nulls);
	scan->place = tuple->t_self;
	scan->key = detoast(scan, scan->columns[KV_KEY - 1]);
	scan->key_length = kv_text_length(scan->columns[KV_KEY - 1]);
	scan->value_length = scan->nulls[KV_VALUE - 1] ? 0 : kv_text_length(scan->columns[KV_VALUE - 1]);
	return true;
}

bool kv_scan_next_index_entry(KvScan *scan)
{
	IndexScanDesc index_scan = scan->scan->iscan;
	bool is_null;
	Datum key;

	CHECK_FOR_INTERRUPTS();
	MemoryContextReset(scan->row_memory);
	if (!index_scan->xs_want_itup)
	{
		index_scan->xs_want_itup = true;
		rescan(scan);
	}
	if (index_getnext_tid(index_scan, scan->direction) == NULL)
		return false;
	key = index_getattr(index_scan->xs_itup, KV_KEY, index_scan->xs_itupdesc, &is_null);
	scan->key = detoast(scan, key);
	scan->key_length = kv_text_length(key);
	return true;
}

const char *kv_scan_value(KvScan *scan)
{
	return scan->value_length > 0 ? detoast(scan, scan->columns[KV_VALUE - 1]) : "";
}

struct key_state kv_scan_state(KvScan *scan)
{
	return (struct key_state){.exists = true,
							  .revision = DatumGetUInt64(scan->columns[KV_REVISION - 1]),
							  .create_revision = DatumGetUInt64(scan->columns[KV_CREATE_REVISION - 1]),
							  .value = kv_scan_value(scan),
							  .value_length = scan->value_length,
							  .written_at_us = DatumGetTimestampTz(scan->columns[KV_WRITTEN_AT - 1]) +
											   (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY,
							  .expiry = kv_expiry_of(scan->columns[KV_HASH - 1])};
}

void kv_scan_end(KvScan *scan)
{
	systable_endscan_ordered(scan->scan);
	index_close(scan->index, AccessShareLock);
	table_close(scan->table, AccessShareLock);
	MemoryContextDelete(scan->row_memory);
}

char *kv_next_user_partition(const char *after)
{
	Relation table = store_open_table("kv");
	Relation index = index_open(RelationGetReplicaIndex(table), AccessShareLock);
	char *partition = NULL;

	do
	{
		const char *previous = partition != NULL ? partition : after;
		ScanKeyData key;
		SysScanDesc scan;
		HeapTuple tuple;
		bool is_null;

		CHECK_FOR_INTERRUPTS();
		store_text_condition(&key, KV_PARTITION, BTGreaterStrategyNumber, F_TEXT_PATTERN_GT, previous,
							 (uint32) strlen(previous));
		scan = systable_beginscan_ordered(table, index, GetActiveSnapshot(), 1, &key);
		tuple = systable_getnext_ordered(scan, ForwardScanDirection);
		partition =
			HeapTupleIsValid(tuple)
				? TextDatumGetCString(heap_getattr(tuple, KV_PARTITION, RelationGetDescr(table), &is_null))
				: NULL;
		systable_endscan_ordered(scan);
	} while (partition != NULL && is_internal_partition(partition, (uint32) strlen(partition)));
	index_close(index, AccessShareLock);
	table_close(table, AccessShareLock);
	return partition;
}
