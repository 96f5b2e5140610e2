/*
 * watch.c - the ring of the latest changes of keys: one writer, any number of readers, and no lock.
 */
#include "postgres.h"

#include "common/hashfn.h"

#include "store/shared/settings.h"
#include "store/shared/watch.h"

static WatchRing *ring = NULL;
static char *bytes;

Size watch_shmem_size(void)
{
	return MAXALIGN(sizeof(WatchRing)) + (Size) paxoskv_watch_buffer * 1024;
}

void watch_attach(void *memory, bool is_new)
{
	ring = memory;
	bytes = (char *) memory + MAXALIGN(sizeof(WatchRing));
	if (!is_new)
		return;
	memset(ring, 0, sizeof(*ring));
	ring->size = (uint64) paxoskv_watch_buffer * 1024;
	pg_atomic_init_u64(&ring->begin, 0);
	pg_atomic_init_u64(&ring->end, 0);
	pg_atomic_init_u64(&ring->base, 0);
	pg_atomic_init_u64(&ring->through, 0);
	pg_atomic_init_u64(&ring->woken_end, 0);
	pg_atomic_init_u64(&ring->woken_through, 0);
	pg_atomic_init_u32(&ring->clients, 0);
	for (int i = 0; i <= WATCH_HASHED_MAX; i++)
		pg_atomic_init_u32(&ring->watchers[i], 0);
	for (int i = 0; i < WATCH_PLACES; i++)
		pg_atomic_init_u32(&ring->at_place[i], 0);
	for (int i = 0; i < WATCH_SLEEPERS; i++)
	{
		ConditionVariableInit(&ring->sleepers[i].queue);
		pg_atomic_init_u64(&ring->sleepers[i].calls, 0);
	}
}

WatchRing *watch_ring(void)
{
	return ring != NULL && ring->size > 0 ? ring : NULL;
}

/* ---------------------------------------------------------------- bytes */

static void copy_in(uint64 position, const char *from, uint64 n)
{
	uint64 place = position % ring->size;
	uint64 first = Min(n, ring->size - place);

	memcpy(bytes + place, from, first);
	memcpy(bytes, from + first, n - first);
}

static void copy_out(uint64 position, char *to, uint64 n)
{
	uint64 place = position % ring->size;
	uint64 first = Min(n, ring->size - place);

	memcpy(to, bytes + place, first);
	memcpy(to + first, bytes, n - first);
}

bool watch_copy(uint64 position, void *to, uint64 n)
{
	copy_out(position, to, n);
	pg_read_barrier();
	return pg_atomic_read_u64(&ring->begin) <= position;
}

/* ---------------------------------------------------------------- the writer */

/* Everything before that revision's end is forgotten. */
static void begin_anew(uint64 revision)
{
	pg_atomic_write_u64(&ring->base, revision);
	pg_write_barrier();
	pg_atomic_write_u64(&ring->begin, pg_atomic_read_u64(&ring->end));
	pg_write_barrier();
	pg_atomic_write_u64(&ring->through, revision);
}

void watch_begin(uint64 applied)
{
	if (watch_ring() != NULL && pg_atomic_read_u64(&ring->through) != applied)
	{
		pg_atomic_write_u64(&ring->woken_through, 0);
		begin_anew(applied);
		watch_wake_all();
	}
}

/* What is forgotten is said before it is overwritten. */
static void make_room(uint64 length)
{
	uint64 begin = pg_atomic_read_u64(&ring->begin);
	uint64 end = pg_atomic_read_u64(&ring->end);

	while (end + length - begin > ring->size)
	{
		WatchHead head;

		copy_out(begin, (char *) &head, sizeof(head));
		pg_atomic_write_u64(&ring->base, head.revision);
		begin += head.length;
	}
	pg_write_barrier();
	pg_atomic_write_u64(&ring->begin, begin);
	pg_memory_barrier();
}

void watch_put(const char *events, uint64 length, uint64 through)
{
	uint64 end;

	if (watch_ring() == NULL)
		return;
	if (length > ring->size / 2) /* one large revision is no reason to hold all others' back */
	{
		begin_anew(through);
		return;
	}
	make_room(length);
	end = pg_atomic_read_u64(&ring->end);
	copy_in(end, events, length);
	pg_write_barrier();
	pg_atomic_write_u64(&ring->end, end + length);
	pg_write_barrier();
	pg_atomic_write_u64(&ring->through, through);
}

/* ---------------------------------------------------------------- sleepers */

uint32 watch_hashed_length(uint32 prefix_length)
{
	return Min(prefix_length, WATCH_HASHED_MAX);
}

uint32 watch_place(const char *partition, uint32 partition_length, const char *key, uint32 hashed_length)
{
	uint32 hash = hash_combine(hash_bytes((const unsigned char *) partition, (int) partition_length),
							   hash_bytes((const unsigned char *) key, (int) hashed_length));

	return hash_combine(hash, hashed_length) % WATCH_PLACES;
}

WatchSleepers *watch_sleepers(uint32 place)
{
	return &ring->sleepers[place % WATCH_SLEEPERS];
}

void watch_call(WatchSleepers *sleepers)
{
	pg_atomic_fetch_add_u64(&sleepers->calls, 1);
	ConditionVariableSignal(&sleepers->queue);
}

/* Once for each call: a watcher that wakes is at the end of the queue again, so they would wake each other for ever. */
void watch_pass_on(WatchSleepers *sleepers, uint64 *calls)
{
	uint64 now = pg_atomic_read_u64(&sleepers->calls);

	if (now == *calls)
		return;
	*calls = now;
	ConditionVariableSignal(&sleepers->queue);
	ConditionVariableSignal(&sleepers->queue);
}

WatchCursor watch_quiet_through(WatchSleepers *sleepers, uint64 calls)
{
	WatchCursor quiet;

	quiet.position = pg_atomic_read_u64(&ring->woken_end);
	pg_read_barrier();
	quiet.revision = pg_atomic_read_u64(&ring->woken_through);
	pg_read_barrier();
	return pg_atomic_read_u64(&sleepers->calls) == calls ? quiet : (WatchCursor){0};
}

void watch_wake_all(void)
{
	if (watch_ring() == NULL)
		return;
	for (int i = 0; i < WATCH_SLEEPERS; i++)
		watch_call(&ring->sleepers[i]);
}

static void wake_for_key(const WatchHead *head, const char *partition, bool woken[WATCH_SLEEPERS])
{
	const char *key = partition + head->partition_length;

	for (uint32 length = 0; length <= Min(head->key_length, WATCH_HASHED_MAX); length++)
	{
		uint32 place;

		if (pg_atomic_read_u32(&ring->watchers[length]) == 0)
			continue;
		place = watch_place(partition, head->partition_length, key, length);
		if (pg_atomic_read_u32(&ring->at_place[place]) == 0 || woken[place % WATCH_SLEEPERS])
			continue;
		watch_call(watch_sleepers(place));
		woken[place % WATCH_SLEEPERS] = true;
	}
}

static bool are_there_watchers(void)
{
	for (int i = 0; i <= WATCH_HASHED_MAX; i++)
		if (pg_atomic_read_u32(&ring->watchers[i]) > 0)
			return true;
	return false;
}

static void wake_for_events(const char *events, uint64 length)
{
	bool woken[WATCH_SLEEPERS] = {false};

	for (uint64 at = 0; at < length;)
	{
		WatchHead head;

		memcpy(&head, events + at, sizeof(head));
		if (head.kind == WATCH_CLEAR || head.kind == WATCH_CLEAR_ALL)
		{
			watch_wake_all();
			return;
		}
		if (head.kind != WATCH_VOID)
			wake_for_key(&head, events + at + sizeof(head), woken);
		at += head.length;
	}
}

void watch_wake(const char *events, uint64 length)
{
	if (watch_ring() == NULL)
		return;
	pg_memory_barrier(); /* a watcher that is not counted yet will find the events */
	if (length > 0 && are_there_watchers())
		wake_for_events(events, length);
	pg_write_barrier();
	pg_atomic_write_u64(&ring->woken_through, pg_atomic_read_u64(&ring->through));
	pg_write_barrier();
	pg_atomic_write_u64(&ring->woken_end, pg_atomic_read_u64(&ring->end));
}

/* ---------------------------------------------------------------- readers */

bool watch_find(WatchCursor *cursor, uint64 revision)
{
	uint64 end = pg_atomic_read_u64(&ring->end);
	uint64 at = pg_atomic_read_u64(&ring->begin);

	pg_read_barrier();
	if (pg_atomic_read_u64(&ring->base) > revision)
		return false;
	if (cursor->revision <= revision && cursor->position >= at && cursor->position <= end)
		at = cursor->position;
	while (at < end)
	{
		WatchHead head;

		if (!watch_copy(at, &head, sizeof(head)))
			return false;
		if (head.revision > revision)
			break;
		at += head.length;
	}
	*cursor = (WatchCursor){revision, at};
	return true;
}
