/*
 * absent_cache.h - keys that the apply worker has deleted recently and not put again, for readers.
 *
 * While an old snapshot keeps dead rows, the index has an entry for each time that a key existed, and a lookup that finds no
 * live row visits them all.  Unlike shared/tid_cache.h this cache is exact: a key in it does not exist in the latest committed state.
 */
#ifndef PAXOSKV_SHARED_ABSENT_CACHE_H
#define PAXOSKV_SHARED_ABSENT_CACHE_H

#include "postgres.h"

typedef struct AbsentKey
{
	uint32 hash; /* tid_cache_hash() */
	const char *partition;
	uint32 partition_length;
	const char *key;
	uint32 key_length;
} AbsentKey;

extern Size absent_shmem_size(void);
extern void absent_attach(void *memory, bool first);

/* True: the key does not exist now.  False says nothing. */
extern bool absent_has(AbsentKey key);

/* ---- the apply worker */

/* The current transaction deletes the key.  It counts once absent_commit() has been called. */
extern void absent_add(AbsentKey key);
/* Must be called before a transaction that inserts a key with that hash commits. */
extern void absent_remove(uint32 hash);
extern void absent_commit(void);
extern void absent_forget_all(void);

#endif /* PAXOSKV_SHARED_ABSENT_CACHE_H */
