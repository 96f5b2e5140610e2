/*
 * watch.h - a shared-memory ring buffer of recent key changes, and the watchers that wait for them.
 *
 * The apply worker appends changes after it commits them and before it reports them as applied (H1).  A reader copies data
 * first, then checks that the writer has not overwritten it (H3).  Positions are byte offsets that never decrease.  The rules
 * are in section H of docs/internals/protocol.md.
 */
#ifndef PAXOSKV_SHARED_WATCH_H
#define PAXOSKV_SHARED_WATCH_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/condition_variable.h"

typedef enum WatchKind
{
	WATCH_VOID = 0, /* superseded by another event of the same revision */
	WATCH_PUT,
	WATCH_DELETE,
	WATCH_CLEAR,    /* one partition */
	WATCH_CLEAR_ALL /* all partitions */
} WatchKind;

/* The header of an event.  The partition, the key and the value follow it; for a delete, that is the old value. */
typedef struct WatchHead
{
	uint32 length; /* including the header; a multiple of 8 */
	uint8 kind;
	uint16 partition_length;
	uint32 key_length;
	uint32 value_length;
	uint64 revision;
	uint64 create_revision;
} WatchHead;

/* A watcher's wait queue is chosen by hashing its partition and the first WATCH_HASHED_MAX bytes of its prefix. */
#define WATCH_SLEEPERS 1024
#define WATCH_HASHED_MAX 32
/* Watchers are counted in finer buckets.  Otherwise, with a thousand prefixes, most changes would cause a spurious wakeup. */
#define WATCH_PLACES (64 * WATCH_SLEEPERS)

typedef struct WatchSleepers
{
	ConditionVariable queue;
	pg_atomic_uint64 calls; /* number of wakeups requested for this queue */
} WatchSleepers;

typedef struct WatchRing
{
	uint64 size; /* constant; 0 if the ring is disabled */
	/* Written by the apply worker. */
	pg_atomic_uint64 begin;
	pg_atomic_uint64 end;
	pg_atomic_uint64 base;    /* the ring has every event after this revision ... */
	pg_atomic_uint64 through; /* ... up to and including this one */
	/* The values of end and through at the last wakeup, or 0 if there has been none since the ring was reset. */
	pg_atomic_uint64 woken_end;
	pg_atomic_uint64 woken_through;
	/* The number of watchers, by the hashed length of their prefix ... */
	pg_atomic_uint32 watchers[WATCH_HASHED_MAX + 1];
	pg_atomic_uint32 at_place[WATCH_PLACES]; /* ... and by watch_place() */
	pg_atomic_uint32 clients;                /* the number of watchers that are not background workers */
	WatchSleepers sleepers[WATCH_SLEEPERS];
} WatchRing;

extern Size watch_shmem_size(void);
/* Attaches to watch_shmem_size() bytes of shared memory, and initializes them if is_new. */
extern void watch_attach(void *memory, bool is_new);
/* Returns NULL if paxoskv.watch_buffer is 0. */
extern WatchRing *watch_ring(void);

/* ---- the apply worker */

/* Resets the ring, unless apply resumes exactly where the ring ends (H2). */
extern void watch_begin(uint64 applied);
/* Appends events, and marks the ring as complete up to the given revision. */
extern void watch_put(const char *events, uint64 length, uint64 through);
/* These wake all watchers, or those that the events may concern.  The wakeup spreads through watch_pass_on(). */
extern void watch_wake_all(void);
extern void watch_wake(const char *events, uint64 length);

/* ---- watchers */

/* No event before the position has a later revision.  A reader keeps a cursor to avoid rescanning the ring. */
typedef struct WatchCursor
{
	uint64 revision;
	uint64 position;
} WatchCursor;

/* Moves the cursor to the first event after the revision.  Returns false if some of those events have been discarded. */
extern bool watch_find(WatchCursor *cursor, uint64 revision);
/* Copies n bytes out of the ring.  Returns false if they may have been overwritten. */
extern bool watch_copy(uint64 position, void *to, uint64 n);

extern uint32 watch_hashed_length(uint32 prefix_length);
extern uint32 watch_place(const char *partition, uint32 partition_length, const char *key,
						  uint32 hashed_length);
extern WatchSleepers *watch_sleepers(uint32 place);
/* Wakes the first watcher in the queue, which passes the wakeup on. */
extern void watch_call(WatchSleepers *sleepers);
/*
 * A watcher must call this first whenever it wakes up or stops waiting (H5).  *calls counts the wakeups that it has already
 * passed on, or that preceded its wait.
 */
extern void watch_pass_on(WatchSleepers *sleepers, uint64 *calls);
/*
 * For a watcher that has scanned the ring since wakeup number "calls", returns the point up to which no event concerns it (H8).
 * The result is all zeros if that is unknown.
 */
extern WatchCursor watch_quiet_through(WatchSleepers *sleepers, uint64 calls);

#endif /* PAXOSKV_SHARED_WATCH_H */
