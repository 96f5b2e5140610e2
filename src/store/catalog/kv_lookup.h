/*
 * kv_lookup.h - rows of paxoskv.kv by their keys, as the active snapshot sees them.
 */
#ifndef PAXOSKV_CATALOG_KV_LOOKUP_H
#define PAXOSKV_CATALOG_KV_LOOKUP_H

#include "postgres.h"

#include "access/genam.h"
#include "executor/tuptable.h"

typedef struct LookupKey
{
	const char *partition;
	uint32 partition_length;
	const char *key;
	uint32 key_length;
	ItemPointerData guess; /* of its place (shared/tid_cache.h); invalid: none */
} LookupKey;

typedef struct Lookup
{
	Relation table;
	TupleTableSlot *found;
	Relation index; /* NULL: no row had to be searched yet */
	IndexScanDesc scan;
	BlockNumber prefetched;
} Lookup;

/* Whether that is a place on one of the table's pages, as they are while the caller has it open. */
extern bool lookup_has_place(Relation table, ItemPointer place);

/* The caller keeps the table open, and the snapshot active, until the end. */
extern Lookup lookup_begin(Relation table);
/* True: the row is in "found" until the next call. */
extern bool lookup_row(Lookup *lookup, const LookupKey *key);
/* Gives the key a guess if it has none, and starts to read that page.  Returns false if the key certainly has no row. */
extern bool lookup_prefetch(Lookup *lookup, LookupKey *key);
/* Unpins the last row's page, so that it can be pruned. */
extern void lookup_release(Lookup *lookup);
extern void lookup_end(Lookup *lookup);

/* Returns a palloc'd copy of one key's value, and its revision; NULL and 0 if the key does not exist. */
extern char *lookup_text(const char *partition, const char *key, uint64 *revision);

#endif /* PAXOSKV_CATALOG_KV_LOOKUP_H */
