/*
 * kv_scan.h - scans a range of keys in paxoskv.kv, in bytewise order.
 */
#ifndef PAXOSKV_CATALOG_KV_SCAN_H
#define PAXOSKV_CATALOG_KV_SCAN_H

#include "postgres.h"

#include "access/genam.h"
#include "utils/array.h"

#include "store/catalog/store_tables.h"
#include "libs/command/evaluate.h"

typedef struct key_range KeyRange;

/* These allocate the end of the range in the current memory context. */
extern KeyRange key_range_of_prefix(const char *partition, uint32 partition_length, const char *prefix,
									uint32 prefix_length);
extern KeyRange key_range_of_key(const char *partition, uint32 partition_length, const char *key,
								 uint32 key_length);
/* For an operation that deletes a range or a prefix, or clears a partition. */
extern KeyRange key_range_of_operation(const struct operation *operation);
/* Returns the part of the range that is also within the bounds of the other.  NULL is no bound, and the other's partition is ignored. */
extern KeyRange key_range_intersect(KeyRange range, KeyRange other);

typedef struct KvScan
{
	Relation table;
	Relation index;
	SysScanDesc scan;
	ScanKeyData conditions[4];
	ScanDirection direction; /* forward, unless the caller changes it before the first row */
	MemoryContext row_memory;
	/* The current row, valid until the next call. */
	ItemPointerData place;
	Datum columns[KV_COLUMNS];
	bool nulls[KV_COLUMNS];
	const char *key;
	uint32 key_length;
	uint32 value_length;
} KvScan;

/* Without a snapshot, the scan sees the latest state, including this transaction's earlier commands.  It works in parallel mode. */
extern void kv_scan_begin(KvScan *scan, const KeyRange *range, Snapshot snapshot);
/* The same, but returns only the keys that are in the text array, unless that is NULL.  The array must outlast the scan. */
extern void kv_scan_begin_listed(KvScan *scan, const KeyRange *range, ArrayType *keys, Snapshot snapshot);
/* Starts over with other bounds in the same partition.  "keys" must be NULL if, and only if, it was at the beginning. */
extern void kv_scan_restart(KvScan *scan, const KeyRange *range, ArrayType *keys);
/* Continues at that key, instead of the range's start. */
extern void kv_scan_seek(KvScan *scan, const char *start, uint32 start_length);
extern bool kv_scan_next(KvScan *scan);
/*
 * Use this instead of kv_scan_next() to read only the index, which is many times faster.  It sets nothing but the key, and also returns
 * keys that the snapshot does not see, possibly more than once.
 */
extern bool kv_scan_next_index_entry(KvScan *scan);
/* Returns the current row's value, which is fetched only on request because it can be large. */
extern const char *kv_scan_value(KvScan *scan);
/* Returns the current row, with its value. */
extern struct key_state kv_scan_state(KvScan *scan);
extern void kv_scan_end(KvScan *scan);

/* Returns the first partition of users' keys after that one in the active snapshot, palloc'd, or NULL. */
extern char *kv_next_user_partition(const char *after);

/* Returns the length of a text column's value without fetching it. */
extern uint32 kv_text_length(Datum value);

/*
 * Column "hash" has the row's hash, followed by its expiry if it has one.  With a column of its own, a node could not apply a TTL before
 * its extension is updated, and programs that copy the table's rows would break.
 */
extern Datum kv_hash_datum(struct state_hash hash, struct key_expiry expiry);
extern struct state_hash kv_hash_of(Datum column);
extern struct key_expiry kv_expiry_of(Datum column);

#endif /* PAXOSKV_CATALOG_KV_SCAN_H */
