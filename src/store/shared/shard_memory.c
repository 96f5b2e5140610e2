/*
 * shard_memory.c - gives the pure code of shards its memory, from the current memory context.
 */
#include "postgres.h"

#include "store/shards/rules/codec.h"

void *shard_alloc(size_t size)
{
	return MemoryContextAllocExtended(CurrentMemoryContext, size, MCXT_ALLOC_HUGE | MCXT_ALLOC_ZERO);
}
