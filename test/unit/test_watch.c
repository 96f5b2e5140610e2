/*
 * test_watch.c - S18: a watcher's copy of the keys is what the log made of them through "seen", whatever the writer of the ring
 * does between any two of the reader's steps, and the reader between the writer's.
 *
 * One apply worker commits changes in batches, puts them into the real ring (src/store/shared/watch.c) and says then that they are
 * applied.  Now and then it begins elsewhere: behind another node's table.  The reader goes on from "seen" as paxos_watch() does.
 */
#define PAXOSKV_SHARED_SETTINGS_H /* of all settings only this one */
static int paxoskv_watch_buffer = 1;

#include "../../src/store/shared/watch.c"
#include "../../src/store/shared/watch_digest.c"

#include <stdlib.h>

#include "unit.h"

#define KEYS 6
#define REVISIONS 600 /* of each world; they go on where the last one's end */
#define GONE 0

enum bug
{
	NO_BUG,
	NOT_LOOKED_AFTERWARDS, /* the reader takes what it has copied (H3) */
	BEGIN_KEPT,            /* the ring goes on behind a table that came from elsewhere (H2) */
	APPLIED_TOO_EARLY      /* ... is said before the ring has it (H1) */
};

static uint64 first; /* what all have seen when the world begins */
/* What each revision since has left of each key: the revision that wrote it. */
static uint64 folds[REVISIONS + 1][KEYS];
static WatchHead changes[REVISIONS + 1];

static const uint64 *fold(uint64 revision)
{
	return folds[revision - first];
}

static enum bug bug;
static uint64 committed; /* what a snapshot of the table shows */
static uint64 applied;   /* what a read waits for */
static bool writes;
static bool reads;

static uint64 copy[KEYS];
static uint64 seen;
static unsigned wrong;
static unsigned listings;
static unsigned digested;

/* ---------------------------------------------------------------- the log */

static void make_log(void)
{
	memset(folds[0], 0, sizeof(folds[0]));
	for (uint64 r = 1; r <= REVISIONS; r++)
	{
		uint32 key = (uint32) rand() % KEYS;
		WatchKind kind = rand() % 40 == 0 ? WATCH_CLEAR : rand() % 4 == 0 ? WATCH_DELETE : WATCH_PUT;
		uint32 value_length = rand() % 50 == 0 ? 600 : (uint32) rand() % 60;

		memcpy(folds[r], folds[r - 1], sizeof(folds[r]));
		if (kind == WATCH_CLEAR)
			memset(folds[r], 0, sizeof(folds[r]));
		else
			folds[r][key] = kind == WATCH_PUT ? first + r : GONE;
		changes[r] = (WatchHead){.kind = (uint8) kind,
								 .partition_length = 1,
								 .key_length = kind == WATCH_CLEAR ? 0 : 1,
								 .value_length = kind == WATCH_PUT ? value_length : 0,
								 .revision = first + r,
								 .create_revision = key};
		changes[r].length =
			(uint32) MAXALIGN(sizeof(WatchHead) + 1 + changes[r].key_length + changes[r].value_length);
	}
}

/* ---------------------------------------------------------------- the apply worker */

void *palloc(Size size)
{
	return malloc(size);
}

void pfree(void *pointer)
{
	free(pointer);
}

/* Nobody sleeps here. */
void watch_wake_all(void)
{
}

static uint64 some_later(int most)
{
	uint64 revision = committed + 1 + (uint64) (rand() % most);

	return Min(revision, first + REVISIONS);
}

static void apply_batch(void)
{
	static char events[REVISIONS * 700];
	uint64 to = some_later(4);
	uint64 length = 0;

	for (uint64 r = committed + 1; r <= to; r++)
	{
		const WatchHead *head = &changes[r - first];

		memset(events + length, (int) (r % 251), head->length);
		memcpy(events + length, head, sizeof(*head));
		length += head->length;
	}
	committed = to;
	if (bug == APPLIED_TOO_EARLY)
		applied = to;
	unit_interleave();
	watch_put(events, length, false, to);
	applied = to;
}

static void load_table(void)
{
	committed = some_later(30);
	unit_interleave();
	if (bug != BEGIN_KEPT)
		watch_begin(committed);
	applied = committed;
}

static void write_some(void)
{
	if (writes || committed == first + REVISIONS)
		return;
	writes = true;
	if (rand() % 60 == 0)
		load_table();
	else
		apply_batch();
	writes = false;
}

/* ---------------------------------------------------------------- the watcher */

static bool still_there(uint64 position, void *to, uint64 n)
{
	return watch_copy(position, to, n) || bug == NOT_LOOKED_AFTERWARDS;
}

static void take(const WatchHead *head)
{
	if (head->kind == WATCH_CLEAR)
		memset(copy, 0, sizeof(copy));
	else
		copy[head->create_revision % KEYS] = head->kind == WATCH_PUT ? head->revision : GONE;
}

/* False: not all of them are there any more. */
static bool read_events(uint64 position, uint64 through)
{
	uint64 end = pg_atomic_read_u64(&watch_ring()->end);

	while (position < end)
	{
		WatchHead head;

		if (!still_there(position, &head, sizeof(head)))
			return false;
		if (head.revision > through || head.length == 0)
			break;
		take(&head);
		position += head.length;
	}
	seen = through;
	return true;
}

/* H11.  This reader watches everything, so any gap concerns it. */
static bool read_digest(void)
{
	uint64 length;
	uint64 through;
	char *events = digest_copy(seen, &length, &through);
	bool is_complete = events != NULL;

	for (uint64 at = 0; is_complete && at < length; at += ((WatchHead *) (events + at))->length)
	{
		const WatchHead *head = (WatchHead *) (events + at);

		if (head->revision <= seen || head->revision > through)
			continue;
		is_complete = head->kind != WATCH_GAP && head->kind != WATCH_GAP_IN_PARTITIONS;
		take(head);
	}
	free(events);
	digested += is_complete;
	seen = is_complete ? Max(seen, through) : seen;
	return is_complete;
}

static void list_all(void)
{
	uint64 snapshot = committed;

	memcpy(copy, fold(snapshot), sizeof(copy));
	seen = snapshot;
	listings++;
}

static void read_some(void)
{
	static WatchCursor cursor;
	uint64 through;

	if (reads || applied < seen) /* it would wait */
		return;
	reads = true;
	through = pg_atomic_read_u64(&watch_ring()->through);
	if (bug == NO_BUG && rand() % 4 == 0
			? !read_digest()
			: !watch_find(&cursor, seen) || !read_events(cursor.position, through))
		list_all();
	wrong += memcmp(copy, fold(seen), sizeof(copy)) != 0;
	reads = false;
}

void unit_interleave(void)
{
	if (writes && !reads && rand() % 8 == 0)
		read_some();
	else if (reads && !writes && rand() % 8 == 0)
		for (int n = rand() % 12; n >= 0; n--)
			write_some();
}

/* ---------------------------------------------------------------- worlds */

/* How many answers of 500 worlds were wrong. */
static unsigned run_worlds(enum bug planted)
{
	bug = planted;
	wrong = listings = 0;
	for (unsigned seed = 1; seed <= 500; seed++)
	{
		srand(seed);
		committed = applied = seen = first += REVISIONS;
		memset(copy, 0, sizeof(copy));
		make_log();
		watch_begin(first);
		for (int step = 0; step < 20 * REVISIONS && seen < first + REVISIONS; step++)
			if (rand() % 2 == 0)
				write_some();
			else
				read_some();
	}
	return wrong;
}

int main(void)
{
	void *memory = calloc(1, watch_shmem_size());

	watch_attach(memory, true);
	is_u64(run_worlds(NO_BUG), 0, "every copy is what the log made of the keys");
	ok(listings > 500, "now and then the ring does not reach back (%u times)", listings);
	ok(digested > 500, "some answers come from the digest (%u)", digested);
	ok(run_worlds(NOT_LOOKED_AFTERWARDS) > 0, "found: copies that are taken though the writer was faster");
	ok(run_worlds(BEGIN_KEPT) > 0, "found: a ring that goes on behind another's table");
	ok(run_worlds(APPLIED_TOO_EARLY) > 0, "found: a slot that is applied before the ring has its changes");
	free(memory);
	return done();
}
