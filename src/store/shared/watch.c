/*
 * watch.c - the ring of the latest changes of keys: one writer, any number of readers, and no lock.
 */
#include "postgres.h"

#include "store/shared/settings.h"
#include "store/shared/watch_digest.h"

static WatchRing *ring = NULL;
static char *bytes;

Size watch_shmem_size(void)
{
	return MAXALIGN(sizeof(WatchRing)) + (Size) paxoskv_watch_buffer * 1024 + digest_shmem_size();
}

void watch_attach(void *memory, bool is_new)
{
	ring = memory;
	bytes = (char *) memory + MAXALIGN(sizeof(WatchRing));
	digest_attach(bytes + (is_new ? (uint64) paxoskv_watch_buffer * 1024 : ring->size), is_new);
	if (!is_new)
		return;
	memset(ring, 0, sizeof(*ring));
	ring->size = (uint64) paxoskv_watch_buffer * 1024;
	pg_atomic_init_u64(&ring->begin, 0);
	pg_atomic_init_u64(&ring->end, 0);
	pg_atomic_init_u64(&ring->base, 0);
	pg_atomic_init_u64(&ring->through, 0);
	pg_atomic_init_u64(&ring->line_start, 0);
	pg_atomic_init_u32(&ring->clients, 0);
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

void watch_set_line_start(uint64 revision)
{
	if (watch_ring() != NULL)
		pg_atomic_write_u64(&ring->line_start, revision);
}

void watch_begin(uint64 applied)
{
	if (watch_ring() != NULL && pg_atomic_read_u64(&ring->through) != applied)
	{
		digest_begin(applied);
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

void watch_put(const char *events, uint64 length, bool has_gaps, uint64 through)
{
	uint64 end;

	if (watch_ring() == NULL)
		return;
	digest_put(events, length, through);
	if (has_gaps || length > ring->size / 2) /* one large revision is no reason to hold all others' back */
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
