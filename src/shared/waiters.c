/*
 * waiters.c - see waiters.h
 */
#include "postgres.h"

#include "lib/ilist.h"
#include "miscadmin.h"
#include "storage/shmem.h"
#include "storage/spin.h"

#include "pg_compat.h"
#include "shared/clock.h"
#include "shared/waiters.h"

typedef struct Waiter
{
	dlist_node link;
	uint64 came_ms;
} Waiter;

typedef struct Waiters
{
	slock_t lock;
	dlist_head lines[FULL_ARENA + 1];        /* as they came */
	Waiter by_procno[FLEXIBLE_ARRAY_MEMBER]; /* every process that can wait is one of MaxBackends */
} Waiters;

static Waiters *waiters;

Size waiters_shmem_size(void)
{
	return MAXALIGN(add_size(sizeof(Waiters), mul_size(MaxBackends, sizeof(Waiter))));
}

void waiters_attach(void *memory, bool is_new)
{
	waiters = memory;
	if (!is_new)
		return;
	SpinLockInit(&waiters->lock);
	for (size_t i = 0; i < lengthof(waiters->lines); i++)
		dlist_init(&waiters->lines[i]);
}

uint64 waiters_longest_ms(Full full)
{
	uint64 now_ms = clock_ms();
	uint64 came_ms = now_ms;

	SpinLockAcquire(&waiters->lock);
	if (!dlist_is_empty(&waiters->lines[full]))
		came_ms = dlist_head_element(Waiter, link, &waiters->lines[full])->came_ms;
	SpinLockRelease(&waiters->lock);
	return now_ms - Min(came_ms, now_ms);
}

void waiters_join(Full full)
{
	Waiter *waiter = &waiters->by_procno[compat_my_procno()];

	waiter->came_ms = clock_ms();
	SpinLockAcquire(&waiters->lock);
	dlist_push_tail(&waiters->lines[full], &waiter->link);
	SpinLockRelease(&waiters->lock);
}

void waiters_leave(void)
{
	Waiter *waiter = &waiters->by_procno[compat_my_procno()];

	SpinLockAcquire(&waiters->lock);
	dlist_delete(&waiter->link);
	SpinLockRelease(&waiters->lock);
}
