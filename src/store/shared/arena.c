/*
 * arena.c - allocates pages of shared memory for commands that do not fit into their request.
 */
#include "postgres.h"

#include "storage/proc.h"
#include "storage/shmem.h"

#include "pg_compat.h"
#include "store/shared/arena.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/waiters.h"

#define ARENA_MIN_BYTES (16u << 20)
/*
 * While so many bytes are under way, further commands wait in the line.  More of them in the log would not make a busy disk
 * faster: they would be done after their clients had given up, and each of those would have to doubt its write.
 */
#define UNDER_WAY_BYTES (8u << 20)

/* All but the constants: lock. */
typedef struct Arena
{
	LWLock *lock;
	uint32 n_pages; /* constant */
	uint32 cursor;  /* behind the pages taken last */
	uint32 n_taken;
} Arena;

static Arena *arena;
static uint8 *map; /* a page each: 1 taken */
static uint8 *pages;

/* ---------------------------------------------------------------- layout */

/* Room for a few of the largest commands, so that one does not shut the others out. */
static uint32 n_pages_wanted(void)
{
	uint64 bytes = Max((uint64) ARENA_MIN_BYTES, 3 * (uint64) paxoskv_max_command_size);

	return (uint32) ((bytes + ARENA_PAGE_BYTES - 1) / ARENA_PAGE_BYTES);
}

Size arena_shmem_size(void)
{
	Size size = add_size(MAXALIGN(sizeof(Arena)), MAXALIGN(n_pages_wanted()));

	return add_size(size, mul_size(n_pages_wanted(), ARENA_PAGE_BYTES));
}

void arena_attach(void *memory, LWLock *lock, bool is_new)
{
	arena = memory;
	map = (uint8 *) memory + MAXALIGN(sizeof(Arena));
	pages = map + MAXALIGN(n_pages_wanted());
	if (!is_new)
		return;
	arena->lock = lock;
	arena->n_pages = n_pages_wanted();
	arena->cursor = 0;
	arena->n_taken = 0;
	memset(map, 0, arena->n_pages);
}

uint64 arena_bytes(void)
{
	return (uint64) arena->n_pages * ARENA_PAGE_BYTES;
}

uint8 *arena_page(uint32 page)
{
	return pages + (Size) page * ARENA_PAGE_BYTES;
}

/* ---------------------------------------------------------------- pages */

/* First fit of n pages in [from, to), or UINT32_MAX. */
static uint32 find_pages(uint32 from, uint32 to, uint32 n)
{
	uint32 run = 0;

	for (uint32 page = from; page < to; page++)
	{
		run = map[page] ? 0 : run + 1;
		if (run == n)
			return page + 1 - n;
	}
	return UINT32_MAX;
}

/* Behind the last ones taken, if they fit there. */
static bool mark_pages(uint32 n, uint32 *first)
{
	*first = find_pages(arena->cursor, arena->n_pages, n);
	if (*first == UINT32_MAX)
		*first = find_pages(0, arena->n_pages, n);
	if (*first == UINT32_MAX)
		return false;
	memset(map + *first, 1, n);
	arena->n_taken += n;
	arena->cursor = *first + n < arena->n_pages ? *first + n : 0;
	return true;
}

static bool try_take(uint32 n, uint32 *first)
{
	bool taken;

	LWLockAcquire(arena->lock, LW_EXCLUSIVE);
	taken = arena->n_taken < UNDER_WAY_BYTES / ARENA_PAGE_BYTES && mark_pages(n, first);
	LWLockRelease(arena->lock);
	return taken;
}

/*
 * A process joins the queue before its last attempt.  So whoever frees pages or leaves the queue after that attempt finds it
 * there, and no wakeup is lost.
 */
bool arena_take(uint32 n, uint32 *first)
{
	if (waiters_first(FULL_ARENA) == NO_PROC && try_take(n, first))
		return true;
	waiters_join(FULL_ARENA);
	return waiters_first(FULL_ARENA) == compat_my_procno() && try_take(n, first);
}

void arena_give_back(uint32 first, uint32 n)
{
	LWLockAcquire(arena->lock, LW_EXCLUSIVE);
	memset(map + first, 0, n);
	arena->n_taken -= n;
	LWLockRelease(arena->lock);
	shmem_wake_proc(waiters_first(FULL_ARENA));
}
