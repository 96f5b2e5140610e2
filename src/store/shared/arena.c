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
	uint32 n_taken;
	FreePageManager free_pages;
} Arena;

static Arena *arena;

/* ---------------------------------------------------------------- layout */

/* Room for a few of the largest commands, so that one does not shut the others out. */
static uint32 n_pages_wanted(void)
{
	uint64 bytes = Max((uint64) ARENA_MIN_BYTES, 3 * (uint64) paxoskv_max_command_size);

	return (uint32) ((bytes + ARENA_PAGE_BYTES - 1) / ARENA_PAGE_BYTES);
}

/* The first page holds the struct, because the manager can only refer to what lies behind its base. */
StaticAssertDecl(sizeof(Arena) <= ARENA_PAGE_BYTES, "the arena's state must fit in a page");

Size arena_shmem_size(void)
{
	return mul_size(1 + n_pages_wanted(), ARENA_PAGE_BYTES);
}

static void free_all_pages(void)
{
	FreePageManagerInitialize(&arena->free_pages, (char *) arena);
	FreePageManagerPut(&arena->free_pages, 1, arena->n_pages);
}

void arena_attach(void *memory, LWLock *lock, bool is_new)
{
	arena = memory;
	if (!is_new)
		return;
	*arena = (Arena){.lock = lock, .n_pages = n_pages_wanted()};
	free_all_pages();
}

uint64 arena_bytes(void)
{
	return (uint64) arena->n_pages * ARENA_PAGE_BYTES;
}

uint8 *arena_page(uint32 page)
{
	return (uint8 *) arena + (Size) page * ARENA_PAGE_BYTES;
}

/* ---------------------------------------------------------------- pages */

static bool try_take(uint32 n, uint32 *first)
{
	Size page = 0;
	bool taken;

	LWLockAcquire(arena->lock, LW_EXCLUSIVE);
	taken = arena->n_taken < UNDER_WAY_BYTES / ARENA_PAGE_BYTES &&
			FreePageManagerGet(&arena->free_pages, n, &page);
	if (taken)
		arena->n_taken += n;
	LWLockRelease(arena->lock);
	*first = (uint32) page;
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
	arena->n_taken -= n;
	/* The manager keeps some free pages for itself, which must not split an empty arena. */
	if (arena->n_taken == 0)
		free_all_pages();
	else
		FreePageManagerPut(&arena->free_pages, first, n);
	LWLockRelease(arena->lock);
	shmem_wake_proc(waiters_first(FULL_ARENA));
}
