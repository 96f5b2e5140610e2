/*
 * tid_cache.c - a million places in buckets of one cache line.  An entry has 16 bits of the hash, 32 of the block and 16 of the
 * offset, which is never 0.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "port/atomics.h"

#include "store/shared/tid_cache.h"

#define BUCKETS (1u << 17)
#define WAYS 8

static pg_atomic_uint64 *entries;

Size tid_cache_shmem_size(void)
{
	return sizeof(*entries) * BUCKETS * WAYS + PG_CACHE_LINE_SIZE;
}

void tid_cache_attach(void *memory, bool first)
{
	entries = (pg_atomic_uint64 *) CACHELINEALIGN(memory);
	for (uint32 i = 0; first && i < BUCKETS * WAYS; i++)
		pg_atomic_init_u64(&entries[i], 0);
}

uint32 tid_cache_hash(const char *partition, uint32 partition_length, const char *key, uint32 key_length)
{
	return hash_combine(hash_bytes((const unsigned char *) partition, (int) partition_length),
						hash_bytes((const unsigned char *) key, (int) key_length));
}

static pg_atomic_uint64 *bucket_of(uint32 hash)
{
	return &entries[(Size) (hash % BUCKETS) * WAYS];
}

/* The entry of that hash, or the first empty one; NULL: others fill the bucket. */
static pg_atomic_uint64 *entry_of(uint32 hash)
{
	pg_atomic_uint64 *bucket = bucket_of(hash);

	for (int i = 0; i < WAYS; i++)
	{
		uint64 entry = pg_atomic_read_u64(&bucket[i]);

		if (entry == 0 || entry >> 48 == hash >> 16)
			return &bucket[i];
	}
	return NULL;
}

ItemPointerData tid_cache_find(uint32 hash)
{
	pg_atomic_uint64 *found = entry_of(hash);
	uint64 entry = found == NULL ? 0 : pg_atomic_read_u64(found);
	ItemPointerData place;

	ItemPointerSet(&place, (BlockNumber) (entry >> 16), (OffsetNumber) entry);
	return place;
}

void tid_cache_note(uint32 hash, ItemPointer place)
{
	static uint32 evicted = 0;
	pg_atomic_uint64 *entry = entry_of(hash);

	if (entry == NULL)
		entry = &bucket_of(hash)[evicted++ % WAYS];
	pg_atomic_write_u64(entry, (uint64) (hash >> 16) << 48 | (uint64) ItemPointerGetBlockNumber(place) << 16 |
								   ItemPointerGetOffsetNumber(place));
}
