/*
 * absent_cache.c - a direct-mapped cache of deleted keys in shared memory.  Only the apply worker writes it.
 */
#include "postgres.h"

#include "port/atomics.h"
#include "storage/spin.h"

#include "libs/command/command.h"
#include "store/shared/absent_cache.h"

#define ENTRIES 256

typedef struct AbsentEntry
{
	pg_atomic_uint32 hash; /* also read without the lock, so that reads of other keys do not contend for it */
	slock_t lock;
	uint64 transaction; /* counts once "committed" has reached it; 0: the entry is empty */
	uint32 partition_length;
	uint32 key_length;
	char bytes[COMMAND_KEY_BYTES_MAX]; /* the partition, then the key */
} AbsentEntry;

typedef struct AbsentCache
{
	pg_atomic_uint64 committed; /* the number of calls of absent_commit() */
	AbsentEntry entries[ENTRIES];
} AbsentCache;

static AbsentCache *cache = NULL;

Size absent_shmem_size(void)
{
	return MAXALIGN(sizeof(AbsentCache));
}

void absent_attach(void *memory, bool first)
{
	cache = memory;
	if (!first)
		return;
	pg_atomic_init_u64(&cache->committed, 0);
	for (int i = 0; i < ENTRIES; i++)
	{
		pg_atomic_init_u32(&cache->entries[i].hash, 0);
		SpinLockInit(&cache->entries[i].lock);
		cache->entries[i].transaction = 0;
	}
}

bool absent_has(AbsentKey key)
{
	AbsentEntry *entry = cache == NULL ? NULL : &cache->entries[key.hash % ENTRIES];
	uint64 committed;
	bool has;

	if (entry == NULL || pg_atomic_read_u32(&entry->hash) != key.hash)
		return false;
	committed = pg_atomic_read_u64(&cache->committed);
	SpinLockAcquire(&entry->lock);
	has = entry->transaction != 0 && entry->transaction <= committed &&
		  entry->partition_length == key.partition_length && entry->key_length == key.key_length &&
		  memcmp(entry->bytes, key.partition, key.partition_length) == 0 &&
		  memcmp(entry->bytes + key.partition_length, key.key, key.key_length) == 0;
	SpinLockRelease(&entry->lock);
	return has;
}

void absent_add(AbsentKey key)
{
	AbsentEntry *entry = &cache->entries[key.hash % ENTRIES];
	uint64 transaction = pg_atomic_read_u64(&cache->committed) + 1;

	if (key.partition_length + key.key_length > sizeof(entry->bytes))
		return;
	SpinLockAcquire(&entry->lock);
	pg_atomic_write_u32(&entry->hash, key.hash);
	entry->transaction = transaction;
	entry->partition_length = key.partition_length;
	entry->key_length = key.key_length;
	memcpy(entry->bytes, key.partition, key.partition_length);
	memcpy(entry->bytes + key.partition_length, key.key, key.key_length);
	SpinLockRelease(&entry->lock);
}

static void clear(AbsentEntry *entry)
{
	SpinLockAcquire(&entry->lock);
	pg_atomic_write_u32(&entry->hash, 0);
	entry->transaction = 0;
	SpinLockRelease(&entry->lock);
}

void absent_remove(uint32 hash)
{
	if (pg_atomic_read_u32(&cache->entries[hash % ENTRIES].hash) == hash)
		clear(&cache->entries[hash % ENTRIES]);
}

void absent_commit(void)
{
	pg_atomic_fetch_add_u64(&cache->committed, 1);
}

void absent_forget_all(void)
{
	for (int i = 0; i < ENTRIES; i++)
		clear(&cache->entries[i]);
}
