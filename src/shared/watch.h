/*
 * watch.h - the latest changes of keys, in a ring in shared memory, and who waits for some (section H of docs/internals/protocol.md).
 *
 * The apply worker puts in what it has committed, before it says that it is applied (H1).  Whoever reads copies first, and
 * looks then whether the writer has overtaken him (H3).  Positions count bytes and only rise.
 */
#ifndef PAXOSKV_SHARED_WATCH_H
#define PAXOSKV_SHARED_WATCH_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/condition_variable.h"

typedef enum WatchKind
{
	WATCH_VOID = 0, /* another one of the same revision has taken its place */
	WATCH_PUT,
	WATCH_DELETE,
	WATCH_CLEAR,    /* a partition */
	WATCH_CLEAR_ALL /* all partitions */
} WatchKind;

/* An event in the ring: this head, the partition, the key, the value (of a delete: what was deleted). */
typedef struct WatchHead
{
	uint32 length; /* with the head, a multiple of 8 */
	uint8 kind;
	uint16 partition_length;
	uint32 key_length;
	uint32 value_length;
	uint64 revision;
	uint64 create_revision;
} WatchHead;

/* Watchers sleep by a hash of their partition and of what their prefix begins with, up to so many bytes. */
#define WATCH_SLEEPERS 1024
#define WATCH_HASHED_MAX 32
/* They are counted by more bits of it: else, with a thousand prefixes, most changes would wake somebody in vain. */
#define WATCH_PLACES (64 * WATCH_SLEEPERS)

typedef struct WatchSleepers
{
	ConditionVariable queue;
	pg_atomic_uint64 calls; /* how often all of them were to be woken */
} WatchSleepers;

typedef struct WatchRing
{
	uint64 size; /* constant; 0: there is none */
	/* the apply worker */
	pg_atomic_uint64 begin;
	pg_atomic_uint64 end;
	pg_atomic_uint64 base;    /* all events of later revisions are there, ... */
	pg_atomic_uint64 through; /* ... up to this one's */
	pg_atomic_uint64
		woken_end; /* end and through, when sleepers were last called; 0: not since apply began */
	pg_atomic_uint64 woken_through;
	/* watchers, by how many bytes of their prefix are hashed */
	pg_atomic_uint32 watchers[WATCH_HASHED_MAX + 1];
	pg_atomic_uint32 at_place[WATCH_PLACES]; /* ... and by watch_place() */
	WatchSleepers sleepers[WATCH_SLEEPERS];
} WatchRing;

extern Size watch_shmem_size(void);
/* In the memory that was asked for; is_new: it has to be set up. */
extern void watch_attach(void *memory, bool is_new);
/* NULL: paxoskv.watch_buffer is 0. */
extern WatchRing *watch_ring(void);

/* ---- the apply worker */

/* Begins anew where apply does, unless that is where the ring ends (H2). */
extern void watch_begin(uint64 applied);
/* Adds events, and says that all through that revision are there. */
extern void watch_put(const char *events, uint64 length, uint64 through);
/* Wakes who may wait for one of them.  Each that wakes wakes others: watch_pass_on(). */
extern void watch_wake_all(void);
extern void watch_wake(const char *events, uint64 length);

/* ---- watchers */

/* No event before that position is of a later revision.  A reader keeps one, so that it need not walk from the begin. */
typedef struct WatchCursor
{
	uint64 revision;
	uint64 position;
} WatchCursor;

/* Moves it to the first event behind that revision; false: not all of them are there any more. */
extern bool watch_find(WatchCursor *cursor, uint64 revision);
/* Copies n bytes from there; false: they have gone meanwhile. */
extern bool watch_copy(uint64 position, void *to, uint64 n);

extern uint32 watch_hashed_length(uint32 prefix_length);
extern uint32 watch_place(const char *partition, uint32 partition_length, const char *key,
						  uint32 hashed_length);
extern WatchSleepers *watch_sleepers(uint32 place);
/* Wakes the first of them, which passes it on. */
extern void watch_call(WatchSleepers *sleepers);
/* H5: for a watcher that wakes or leaves, before anything else.  *calls: those that it has passed on, or that came before it. */
extern void watch_pass_on(WatchSleepers *sleepers, uint64 *calls);
/* H8: how far nothing has happened for a watcher that has looked at the ring since that call; all zero: not known. */
extern WatchCursor watch_quiet_through(WatchSleepers *sleepers, uint64 calls);

#endif /* PAXOSKV_SHARED_WATCH_H */
