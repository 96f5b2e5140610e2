/*
 * arena.h - pages of shared memory for commands that do not fit into their request.
 *
 * A process that finds no room waits in a queue (waiters.h).  Only the head of the queue is woken when pages are freed, and the
 * next process when that one has left.  So a worker that frees a command wakes one client, however many are waiting.
 */
#ifndef PAXOSKV_SHARED_ARENA_H
#define PAXOSKV_SHARED_ARENA_H

#include "postgres.h"

#include "storage/lwlock.h"
#include "utils/freepage.h"

#define ARENA_PAGE_BYTES FPM_PAGE_SIZE

extern Size arena_shmem_size(void);
/* In the memory that was asked for; is_new: it has to be set up. */
extern void arena_attach(void *memory, LWLock *lock, bool is_new);

extern uint64 arena_bytes(void);
extern uint8 *arena_page(uint32 page);

/*
 * Takes n contiguous pages.  Returns false if there is no room or others came first; this process's latch is then set when it should
 * retry.  With either result it may be in the queue afterwards, so the caller must end with waiters_leave().
 */
extern bool arena_take(uint32 n, uint32 *first);
extern void arena_give_back(uint32 first, uint32 n);

#endif /* PAXOSKV_SHARED_ARENA_H */
