/*
 * watchers.c - finds and wakes the processes that a change of a key concerns.
 *
 * Armed watchers are in a hash table, by partition and prefix.  The hash is computed byte by byte, so one pass over a key looks up all of its
 * prefixes.  Only hashes are compared, because a needless call does no harm.
 */
#include "postgres.h"

#include "lib/ilist.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/shmem.h"

#include "pg_compat.h"
#include "store/shared/watchers.h"

#define BUCKETS 4096
#define PARTITION_GROUPS 251
/* H5: how many sleepers one process wakes. */
#define FAN_OUT 4

/* The parameters of the 64-bit FNV-1a hash. */
#define FNV_BASIS UINT64CONST(0xcbf29ce484222325)
#define FNV_PRIME UINT64CONST(0x100000001b3)

typedef enum WatcherState
{
	WATCHER_UNUSED = 0,
	WATCHER_ARMED, /* its prefixes are in their buckets */
	WATCHER_DUE,   /* called, and in the queue of those to wake */
	WATCHER_CALLED
} WatcherState;

typedef struct Prefix
{
	dlist_node link;
	uint64 hash;
	struct Watcher *watcher;
} Prefix;

typedef struct Watcher
{
	dlist_node link; /* in the queue */
	WatcherState state;
	bool is_asleep;
	bool is_armed_in_overflow;
	uint64 partition_hash;
	WatchCursor quiet; /* the registry's, when it was called */
	int n_prefixes;
	Prefix prefixes[WATCH_PREFIXES_MAX];
} Watcher;

/* The lock protects all of it. */
typedef struct Registry
{
	WatchCursor quiet; /* the watchers of all events up to here have been called */
	bool is_overflowing;
	int n_armed[PARTITION_GROUPS]; /* by the hash of the partition */
	dlist_head due;
	dlist_head buckets[BUCKETS];
	Watcher by_procno[FLEXIBLE_ARRAY_MEMBER];
} Registry;

static Registry *registry;
static LWLock *registry_lock;

Size watchers_shmem_size(void)
{
	return add_size(offsetof(Registry, by_procno), mul_size(MaxBackends, sizeof(Watcher)));
}

void watchers_attach(LWLock *lock)
{
	bool found;

	registry_lock = lock;
	registry = ShmemInitStruct("paxoskv watchers", watchers_shmem_size(), &found);
	if (found)
		return;
	memset(registry, 0, watchers_shmem_size());
	dlist_init(&registry->due);
	for (int i = 0; i < BUCKETS; i++)
		dlist_init(&registry->buckets[i]);
}

/* ---------------------------------------------------------------- the table */

static uint64 extend_hash(uint64 hash, const char *bytes, uint32 length)
{
	for (uint32 i = 0; i < length; i++)
		hash = (hash ^ (uint8) bytes[i]) * FNV_PRIME;
	return hash;
}

/* This is also the hash of the partition's empty prefix.  A zero byte separates the partition from the key. */
static uint64 hash_partition(const char *partition, uint32 length)
{
	return extend_hash(extend_hash(FNV_BASIS, partition, length), "", 1);
}

static dlist_head *bucket_of(uint64 hash)
{
	return &registry->buckets[(hash ^ hash >> 32) % BUCKETS];
}

static void set_state(Watcher *watcher, WatcherState state)
{
	Assert(LWLockHeldByMe(registry_lock));
	if (watcher->state == WATCHER_DUE)
		dlist_delete(&watcher->link);
	for (int i = 0; watcher->state == WATCHER_ARMED && i < watcher->n_prefixes; i++)
		dlist_delete(&watcher->prefixes[i].link);
	registry->n_armed[watcher->partition_hash % PARTITION_GROUPS] +=
		(state == WATCHER_ARMED) - (watcher->state == WATCHER_ARMED);
	watcher->state = state;
	if (state == WATCHER_DUE)
		dlist_push_tail(&registry->due, &watcher->link);
	if (state == WATCHER_ARMED)
		watcher->is_armed_in_overflow = registry->is_overflowing;
	for (int i = 0; state == WATCHER_ARMED && i < watcher->n_prefixes; i++)
		dlist_push_tail(bucket_of(watcher->prefixes[i].hash), &watcher->prefixes[i].link);
}

/* H5: each sleeper that this wakes comes here in turn, so the queue always drains. */
static void unlock_and_wake(void)
{
	int procnos[FAN_OUT];
	int n = 0;

	while (n < FAN_OUT && !dlist_is_empty(&registry->due))
	{
		Watcher *watcher = dlist_head_element(Watcher, link, &registry->due);

		set_state(watcher, WATCHER_CALLED);
		procnos[n++] = (int) (watcher - registry->by_procno);
	}
	LWLockRelease(registry_lock);
	for (int i = 0; i < n; i++)
		SetLatch(compat_proc_latch(procnos[i]));
}

/* ---------------------------------------------------------------- calling */

static void call(Watcher *watcher)
{
	if (watcher->state != WATCHER_ARMED)
		return;
	watcher->quiet = registry->quiet;
	set_state(watcher, watcher->is_asleep ? WATCHER_DUE : WATCHER_CALLED);
}

/* A call also unlinks the watcher's other prefixes.  If the iterator's next entry is one of them, that still points to its successor. */
static void call_for_prefix(uint64 hash)
{
	dlist_mutable_iter iter;

	dlist_foreach_modify(iter, bucket_of(hash))
	{
		const Prefix *prefix = dlist_container(Prefix, link, iter.cur);

		if (prefix->hash == hash)
			call(prefix->watcher);
	}
}

static void call_for_event(const WatchHead *head, const char *partition, const char *key)
{
	uint64 hash = hash_partition(partition, head->partition_length);

	if (head->kind == WATCH_CLEAR || head->kind == WATCH_CLEAR_ALL)
	{
		for (int i = 0; i < MaxBackends; i++)
			if (head->kind == WATCH_CLEAR_ALL || registry->by_procno[i].partition_hash == hash)
				call(&registry->by_procno[i]);
		return;
	}
	if (registry->n_armed[hash % PARTITION_GROUPS] == 0)
		return;
	call_for_prefix(hash);
	for (uint32 i = 0; i < head->key_length; i++)
	{
		hash = extend_hash(hash, key + i, 1);
		call_for_prefix(hash);
	}
}

static void call_for_events(const char *events, uint64 length)
{
	for (uint64 at = 0; at < length;)
	{
		const WatchHead *head = (const WatchHead *) (events + at);
		const char *partition = events + at + sizeof(*head);

		if (head->kind != WATCH_VOID)
			call_for_event(head, partition, partition + head->partition_length);
		at += head->length;
	}
}

void watchers_call_for_events(const char *events, uint64 length)
{
	LWLockAcquire(registry_lock, LW_EXCLUSIVE);
	call_for_events(events, length);
	for (int i = 0; registry->is_overflowing && i < MaxBackends; i++)
		if (registry->by_procno[i].is_armed_in_overflow)
			call(&registry->by_procno[i]);
	registry->is_overflowing = false;
	registry->quiet =
		(WatchCursor){pg_atomic_read_u64(&watch_ring()->through), pg_atomic_read_u64(&watch_ring()->end)};
	unlock_and_wake();
}

void watchers_begin_overflow(const char *events, uint64 length)
{
	LWLockAcquire(registry_lock, LW_EXCLUSIVE);
	registry->is_overflowing = true;
	call_for_events(events, length);
	unlock_and_wake();
}

void watchers_call(const WatchHead *head, const char *partition, const char *key)
{
	LWLockAcquire(registry_lock, LW_EXCLUSIVE);
	call_for_event(head, partition, key);
	unlock_and_wake();
}

/* The ring may have been reset, even to an earlier revision, so the quiet point is unknown until the next batch. */
void watch_wake_all(void)
{
	LWLockAcquire(registry_lock, LW_EXCLUSIVE);
	for (int i = 0; i < MaxBackends; i++)
		call(&registry->by_procno[i]);
	registry->quiet = (WatchCursor){0};
	unlock_and_wake();
}

/* ---------------------------------------------------------------- a watcher */

static Watcher *lock_own_entry(void)
{
	Assert(compat_my_procno() < MaxBackends);
	LWLockAcquire(registry_lock, LW_EXCLUSIVE);
	return &registry->by_procno[compat_my_procno()];
}

/* Nobody else reads the prefixes of an unused entry, so they need no lock. */
void watcher_register(const WatchedKeys *keys)
{
	uint64 partition_hash = hash_partition(keys->partition.data, keys->partition.length);
	Watcher *watcher = &registry->by_procno[compat_my_procno()];

	Assert(watcher->state == WATCHER_UNUSED && keys->n_prefixes <= WATCH_PREFIXES_MAX);
	watcher->n_prefixes = keys->n_prefixes;
	for (int i = 0; i < keys->n_prefixes; i++)
		watcher->prefixes[i] =
			(Prefix){.hash = extend_hash(partition_hash, keys->prefixes[i].data, keys->prefixes[i].length),
					 .watcher = watcher};
	watcher = lock_own_entry();
	watcher->partition_hash = partition_hash;
	set_state(watcher, WATCHER_ARMED);
	LWLockRelease(registry_lock);
}

void watcher_unregister(void)
{
	Watcher *watcher = lock_own_entry();

	watcher->is_asleep = false;
	set_state(watcher, WATCHER_UNUSED);
	unlock_and_wake();
}

bool watcher_prepare_sleep(void)
{
	Watcher *watcher = lock_own_entry();
	bool is_called = watcher->state != WATCHER_ARMED;

	watcher->is_asleep = true;
	LWLockRelease(registry_lock);
	return is_called;
}

bool watcher_rearm(WatchCursor *quiet)
{
	Watcher *watcher = lock_own_entry();
	bool is_called = watcher->state != WATCHER_ARMED;

	*quiet = is_called ? watcher->quiet : registry->quiet;
	watcher->is_asleep = false;
	if (is_called)
		set_state(watcher, WATCHER_ARMED);
	unlock_and_wake();
	return is_called;
}
