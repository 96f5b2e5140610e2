/*
 * waiters.c - the queues of processes that wait for a free request or for pages of the arena.
 */
#include "postgres.h"

#include "lib/ilist.h"
#include "miscadmin.h"
#include "storage/shmem.h"
#include "storage/spin.h"

#include "pg_compat.h"
#include "store/shared/clock.h"
#include "store/shared/waiters.h"

typedef struct Waiter
{
	dlist_head *queue; /* NULL: it is not waiting */
	dlist_node link;
	uint64 since_ms;
} Waiter;

/* The lock protects everything.  A Waiter's "queue" is written by its own process only, which may read it without the lock. */
typedef struct Waiters
{
	slock_t lock;
	dlist_head queues[FULL_ARENA + 1];       /* in order of arrival */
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
	for (size_t i = 0; i < lengthof(waiters->queues); i++)
		dlist_init(&waiters->queues[i]);
	for (int procno = 0; procno < MaxBackends; procno++)
		waiters->by_procno[procno].queue = NULL;
}

/* The lock is held. */
static Waiter *head_of(Full full)
{
	return dlist_is_empty(&waiters->queues[full]) ? NULL
												  : dlist_head_element(Waiter, link, &waiters->queues[full]);
}

int waiters_first(Full full)
{
	const Waiter *head;

	SpinLockAcquire(&waiters->lock);
	head = head_of(full);
	SpinLockRelease(&waiters->lock);
	return head != NULL ? (int) (head - waiters->by_procno) : NO_PROC;
}

uint64 waiters_longest_ms(Full full)
{
	uint64 now_ms = clock_ms();
	uint64 since_ms;

	SpinLockAcquire(&waiters->lock);
	since_ms = head_of(full) != NULL ? head_of(full)->since_ms : now_ms;
	SpinLockRelease(&waiters->lock);
	return now_ms - Min(since_ms, now_ms);
}

/* A process that changes queues keeps its time of arrival, or else a long wait could go unnoticed. */
void waiters_join(Full full)
{
	Waiter *waiter = &waiters->by_procno[compat_my_procno()];
	dlist_head *queue = &waiters->queues[full];
	uint64 since_ms;
	dlist_node *before;

	if (waiter->queue == queue)
		return;
	since_ms = waiter->queue != NULL ? waiter->since_ms : clock_ms();
	waiters_leave();
	SpinLockAcquire(&waiters->lock);
	waiter->queue = queue;
	waiter->since_ms = since_ms;
	before = queue->head.prev;
	while (before != &queue->head && dlist_container(Waiter, link, before)->since_ms > since_ms)
		before = before->prev;
	dlist_insert_after(before, &waiter->link);
	SpinLockRelease(&waiters->lock);
}

void waiters_leave(void)
{
	Waiter *waiter = &waiters->by_procno[compat_my_procno()];
	const dlist_head *queue = waiter->queue;

	if (queue == NULL)
		return;
	SpinLockAcquire(&waiters->lock);
	dlist_delete(&waiter->link);
	waiter->queue = NULL;
	SpinLockRelease(&waiters->lock);
	if (queue == &waiters->queues[FULL_ARENA])
		shmem_wake_proc(waiters_first(FULL_ARENA));
}

/* A latch must not be set under a spinlock, so this visits each process instead of walking the queue. */
void waiters_wake_all(Full full)
{
	for (int procno = 0; procno < MaxBackends; procno++)
	{
		bool waits;

		SpinLockAcquire(&waiters->lock);
		waits = waiters->by_procno[procno].queue == &waiters->queues[full];
		SpinLockRelease(&waiters->lock);
		if (waits)
			shmem_wake_proc(procno);
	}
}
