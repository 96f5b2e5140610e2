/*
 * waiters.h - who waits for a place for a request, and since when: so that a newcomer can tell how long it would take.
 */
#ifndef PAXOSKV_SHARED_WAITERS_H
#define PAXOSKV_SHARED_WAITERS_H

#include "postgres.h"

#include "shared/shmem.h"

extern Size waiters_shmem_size(void);
extern void waiters_attach(void *memory, bool is_new);

/* How long the first one in that line has waited; 0: the line is empty. */
extern uint64 waiters_longest_ms(Full full);
/* Puts this process into that line.  It has to leave again, however its wait ends. */
extern void waiters_join(Full full);
extern void waiters_leave(void);

#endif /* PAXOSKV_SHARED_WAITERS_H */
