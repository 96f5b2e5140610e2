/*
 * tid_cache.h - a shared cache of the TIDs of rows in paxoskv.kv, by the hash of their keys.
 *
 * It spares apply and readers the search through the index; and where somebody's old snapshot keeps all versions of a row that
 * is written again and again, the index leads to all of them.
 *
 * A place is a guess, and anybody may note one without a lock.  What is there says whether it is right: the row may have been
 * deleted, its transaction may have failed, VACUUM FULL may have moved it, or another key has the same hash.
 */
#ifndef PAXOSKV_SHARED_TID_CACHE_H
#define PAXOSKV_SHARED_TID_CACHE_H

#include "postgres.h"

#include "storage/itemptr.h"

extern Size tid_cache_shmem_size(void);
extern void tid_cache_attach(void *memory, bool first);

extern uint32 tid_cache_hash(const char *partition, uint32 partition_length, const char *key,
							 uint32 key_length);
/* Invalid: none is known. */
extern ItemPointerData tid_cache_find(uint32 hash);
extern void tid_cache_note(uint32 hash, ItemPointer place);

#endif /* PAXOSKV_SHARED_TID_CACHE_H */
