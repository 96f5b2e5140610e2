/*
 * watch.h - a shared-memory ring buffer of recent key changes.
 *
 * The apply worker appends changes after it commits them and before it reports them as applied (H1).  A reader copies data
 * first, then checks that the writer has not overwritten it (H3).  Positions are byte offsets that never decrease.  The rules
 * are in section H of docs/internals/store.md.
 */
#ifndef PAXOSKV_SHARED_WATCH_H
#define PAXOSKV_SHARED_WATCH_H

#include "postgres.h"

#include "port/atomics.h"

typedef enum WatchKind
{
	WATCH_VOID = 0, /* superseded by another event of the same revision */
	WATCH_PUT,
	WATCH_DELETE,
	WATCH_CLEAR,     /* one partition, or the range from the key to the value if either is not empty */
	WATCH_CLEAR_ALL, /* all partitions */
	/* Only the digest has these (shared/watch_digest.h). */
	WATCH_GAP,              /* in the keys of the partition that begin with the key */
	WATCH_GAP_IN_PARTITIONS /* in all keys of the partitions that begin with the partition */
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
	uint64 create_revision; /* of a WATCH_GAP: the digest_alphabet() of its keys, after the prefix */
} WatchHead;

static inline uint64 watch_event_length(const WatchHead *head)
{
	return MAXALIGN(sizeof(*head) + head->partition_length + head->key_length + (uint64) head->value_length);
}

/* Returns the event's length, including its padding. */
static inline uint32 watch_write_event(char *to, WatchHead head, const char *partition, const char *key,
									   const char *value)
{
	char *text = to + sizeof(head);

	head.length = (uint32) watch_event_length(&head);
	memcpy(to, &head, sizeof(head));
	memcpy(text, partition, head.partition_length);
	memcpy(text + head.partition_length, key, head.key_length);
	memcpy(text + head.partition_length + head.key_length, value, head.value_length);
	return head.length;
}

typedef struct WatchRing
{
	uint64 size; /* constant; 0 if the ring is disabled */
	/* Written by the apply worker. */
	pg_atomic_uint64 begin;
	pg_atomic_uint64 end;
	pg_atomic_uint64 base;    /* the ring has every event after this revision ... */
	pg_atomic_uint64 through; /* ... up to and including this one */
	pg_atomic_uint64
		line_start; /* H12: an earlier revision may stand for a state that this one does not descend from */
	/* The number of watchers that are not background workers. */
	pg_atomic_uint32 clients;
} WatchRing;

extern Size watch_shmem_size(void);
/* Attaches to watch_shmem_size() bytes of shared memory, and initializes them if is_new. */
extern void watch_attach(void *memory, bool is_new);
/* Returns NULL if paxoskv.watch_buffer is 0. */
extern WatchRing *watch_ring(void);

/* ---- the apply worker */

/* Resets the ring and the digest, unless apply resumes exactly where the ring ends (H2). */
extern void watch_begin(uint64 applied);
/* H12: no watcher may resume from before this revision. */
extern void watch_set_line_start(uint64 revision);
/* Appends events to the digest and the ring, and marks both as complete up to the given revision.  Events with gaps reset the ring. */
extern void watch_put(const char *events, uint64 length, bool has_gaps, uint64 through);
/* Any process may call this.  It is in watchers.c, which the simulator does without. */
extern void watch_wake_all(void);

/* ---- watchers */

#define WATCH_PREFIXES_MAX 100

typedef struct WatchBytes
{
	const char *data;
	uint32 length;
} WatchBytes;

/* The keys that a watcher follows.  The prefixes are sorted, and none begins with another. */
typedef struct WatchedKeys
{
	WatchBytes partition;
	const WatchBytes *prefixes;
	int n_prefixes;
} WatchedKeys;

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

#endif /* PAXOSKV_SHARED_WATCH_H */
