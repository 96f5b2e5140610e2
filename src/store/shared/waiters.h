/*
 * waiters.h - the queues of processes that wait for a free request or for pages of the arena.
 *
 * The arena hands out pages in queue order.  Both queues tell a newcomer how long it would have to wait.
 */
#ifndef PAXOSKV_SHARED_WAITERS_H
#define PAXOSKV_SHARED_WAITERS_H

#include "postgres.h"

#include "store/shared/shmem.h"

extern Size waiters_shmem_size(void);
extern void waiters_attach(void *memory, bool is_new);

/* The number of the process at the head of the queue, or NO_PROC. */
extern int waiters_first(Full full);
/* How long that process has been waiting; 0 if the queue is empty. */
extern uint64 waiters_longest_ms(Full full);

/* Adds this process to the queue, unless it is there already, and takes it out of the other one. */
extern void waiters_join(Full full);
/* Must be called however a wait ends, and is harmless otherwise.  Wakes the next process in the arena's queue. */
extern void waiters_leave(void);
extern void waiters_wake_all(Full full);

#endif /* PAXOSKV_SHARED_WAITERS_H */
