/*
 * watch_digest.c - the record of key changes that keeps those of quiet keys longest: one writer, any number of readers, and no lock.
 */
#include "postgres.h"

#include <stdlib.h>

#include "miscadmin.h"

#include "store/shared/settings.h"
#include "store/shared/watch_digest.h"

/* The digest is this much smaller than the ring, because condensing it holds up apply. */
#define RING_SHARE 16
#define LEAST_CAPACITY 1024
/* A group of keys is busy once it has this share of the events' bytes.  It then keeps its newest events, up to a quarter of that share. */
#define BUSY_SHARE 64
#define LEAST_BUSY_BYTES 256
/* A character is rare if only this share of a group's keys has it. */
#define RARE_SHARE 32
/* No event takes more than this share of the digest. */
#define LARGEST_SHARE 16
/* A reader waits so long for the writer, and then goes to the table. */
#define COPY_WAIT_MS 1000

typedef struct Digest
{
	uint64 capacity; /* constant */
	/* Written by the apply worker.  The version is odd while it changes events in place; appending leaves it alone. */
	pg_atomic_uint64 version;
	pg_atomic_uint64 length;
	pg_atomic_uint64 base;    /* every change after this revision has an event or a gap ... */
	pg_atomic_uint64 through; /* ... up to and including this one */
} Digest;

static Digest *digest = NULL;
static char *digest_events;

Size digest_shmem_size(void)
{
	return MAXALIGN(sizeof(Digest)) + Max((Size) paxoskv_watch_buffer * 1024 / RING_SHARE, LEAST_CAPACITY);
}

void digest_attach(void *memory, bool is_new)
{
	digest = memory;
	digest_events = (char *) memory + MAXALIGN(sizeof(Digest));
	if (!is_new)
		return;
	digest->capacity = digest_shmem_size() - MAXALIGN(sizeof(Digest));
	pg_atomic_init_u64(&digest->version, 0);
	pg_atomic_init_u64(&digest->length, 0);
	pg_atomic_init_u64(&digest->base, 0);
	pg_atomic_init_u64(&digest->through, 0);
}

uint64 digest_capacity(void)
{
	return digest->capacity;
}

uint32 digest_largest_event(void)
{
	return (uint32) Max(digest->capacity / LARGEST_SHARE, LEAST_BUSY_BYTES) & ~(uint32) 7;
}

/* ---------------------------------------------------------------- names and gaps */

/* The *name* of a key is its partition, a zero byte and the key.  That of an event is a prefix of the names of all its keys. */
static uint32 name_length(const WatchHead *head)
{
	if (head->kind == WATCH_CLEAR_ALL)
		return 0;
	if (head->kind == WATCH_GAP_IN_PARTITIONS)
		return head->partition_length;
	return head->partition_length + 1 + (head->kind != WATCH_CLEAR ? head->key_length : 0);
}

/* Returns -1 beyond the name's end. */
static int name_byte(const WatchHead *event, uint32 i)
{
	const uint8 *text = (const uint8 *) (event + 1);

	if (i >= name_length(event))
		return -1;
	return i < event->partition_length ? text[i] : i == event->partition_length ? 0 : text[i - 1];
}

uint64 digest_alphabet(const char *text, uint32 length)
{
	uint64 set = 0;

	for (const char *c = text; c < text + length; c++)
		set |= (uint64) 1 << (*c >= 'a' && *c <= 'z'   ? *c - 'a'
							  : *c >= 'A' && *c <= 'Z' ? *c - 'A' + 26
							  : *c >= '/' && *c <= '9' ? *c - '/' + 52
													   : 63);
	return set;
}

/* Returns the characters that the event's keys can have after so many bytes of its name. */
static uint64 alphabet_after(const WatchHead *head, const char *key, uint32 length)
{
	uint32 skipped = length - head->partition_length - 1;

	if (length <= head->partition_length || head->kind == WATCH_CLEAR)
		return UINT64_MAX;
	return digest_alphabet(key + skipped, head->key_length - skipped) |
		   (head->kind == WATCH_GAP ? head->create_revision : 0);
}

/* Turns the event into a gap for so many bytes of its name.  The field "length" is left to the caller. */
static void make_gap(WatchHead *head, uint32 length, uint64 alphabet)
{
	bool has_partition = length > head->partition_length;

	head->kind = has_partition ? WATCH_GAP : WATCH_GAP_IN_PARTITIONS;
	head->key_length = has_partition ? length - head->partition_length - 1 : 0;
	head->partition_length = (uint16) Min(head->partition_length, length);
	head->value_length = 0;
	head->create_revision = alphabet;
}

uint32 digest_write_event(char *to, const WatchHead *head, const char *partition, const char *key,
						  const char *value)
{
	WatchHead written = *head;
	uint32 kept = Min(name_length(head), digest_largest_event() - (uint32) sizeof(written));

	if (watch_event_length(head) > digest_largest_event())
		make_gap(&written, kept, alphabet_after(head, key, kept));
	return watch_write_event(to, written, partition, key, value);
}

/* ---------------------------------------------------------------- condensing */

typedef struct Link
{
	WatchHead *event;
	struct Link *older;
	uint64 alphabet;
} Link;

/* The events whose names have a common prefix, as a list. */
typedef struct Group
{
	Link *newest;
	Link *oldest;
	uint32 prefix_length;
} Group;

static void extend_prefix(Group *group)
{
	uint32 common = name_length(group->newest->event);

	for (const Link *link = group->newest->older; link != NULL && common > group->prefix_length;
		 link = link->older)
	{
		uint32 n = group->prefix_length;

		while (n < common && name_byte(link->event, n) == name_byte(group->newest->event, n))
			n++;
		common = n;
	}
	group->prefix_length = common;
}

/* Divides the group by the byte after its prefix, and appends the busy parts to "busy".  If there are none, the group stays intact. */
static int split_group(const Group *group, uint64 threshold, Group *busy)
{
	uint64 bytes[1 + 256] = {0};
	Group *parts[1 + 256] = {0};
	Link *older;
	int n = 0;

	for (const Link *link = group->newest; link != NULL; link = link->older)
		bytes[1 + name_byte(link->event, group->prefix_length)] += link->event->length;
	/* A part that is dwarfed by another is spared, since it would free little. */
	for (int i = 1; i <= 256; i++)
		threshold = Max(threshold, bytes[i] / 4);
	for (int i = 1; i <= 256; i++)
		if (bytes[i] >= threshold)
			*(parts[i] = &busy[n++]) = (Group){.prefix_length = group->prefix_length + 1};
	for (Link *link = group->newest; n > 0 && link != NULL; link = older)
	{
		Group *part = parts[1 + name_byte(link->event, group->prefix_length)];

		older = link->older;
		link->older = NULL;
		if (part == NULL)
			continue;
		*(part->newest == NULL ? &part->newest : &part->oldest->older) = link;
		part->oldest = link;
	}
	return n;
}

/* Sets each link's alphabet, and returns the characters that are not rare, or all if those do not make up half of the events. */
static uint64 find_usual_characters(Link *newest, uint32 prefix_length)
{
	uint32 counts[64] = {0};
	uint64 usual = 0;
	uint32 n_usual = 0;
	uint32 n = 0;

	for (Link *link = newest; link != NULL; link = link->older, n++)
	{
		link->alphabet = alphabet_after(
			link->event, (const char *) (link->event + 1) + link->event->partition_length, prefix_length);
		for (uint64 rest = link->alphabet; rest != 0; rest &= rest - 1)
			counts[__builtin_ctzll(rest)]++;
	}
	for (int i = 0; i < 64; i++)
		usual |= (uint64) (counts[i] > 1 + n / RARE_SHARE) << i;
	for (const Link *link = newest; link != NULL; link = link->older)
		n_usual += (link->alphabet & ~usual) == 0;
	return n_usual > n / 2 ? usual : UINT64_MAX;
}

/*
 * The gap takes the place of the newest event that goes, so it has the highest revision, and the order is kept.  Keys with unusual characters
 * stay, because they are likely to be somebody else's.
 */
static void replace_older_events(const Group *group, uint64 kept_bytes)
{
	uint64 usual = find_usual_characters(group->newest, group->prefix_length);
	WatchHead *gap = NULL;
	uint64 bytes = 0;

	for (const Link *link = group->newest; link != NULL; link = link->older)
	{
		if ((bytes += link->event->length) <= kept_bytes || (link->alphabet & ~usual) != 0)
			continue;
		if (gap == NULL)
			make_gap(gap = link->event, group->prefix_length, 0);
		else
			link->event->kind = WATCH_VOID;
		gap->create_revision |= link->alphabet;
	}
}

/* Descends to the longest prefixes that are still busy, so that a gap covers as few other keys as possible. */
static void mark_busy_groups(Link *links, char *events, uint64 length)
{
	uint64 threshold = Max(length / BUSY_SHARE, LEAST_BUSY_BYTES);
	/* The groups on this stack are busy and disjoint.  The threshold is rounded down, which leaves room for a few more. */
	Group stack[2 * BUSY_SHARE] = {{0}};

	for (uint64 at = 0; at < length; at += ((WatchHead *) (events + at))->length)
	{
		*links = (Link){(WatchHead *) (events + at), stack[0].newest, 0};
		stack[0].newest = links++;
	}
	for (int n = 1; n > 0;)
	{
		Group group = stack[--n];
		int n_busy;

		extend_prefix(&group);
		if ((n_busy = split_group(&group, threshold, stack + n)) == 0)
			replace_older_events(&group, threshold / 4);
		n += n_busy;
	}
}

/* Drops the void events and shortens the gaps.  Returns the new length, and the last revision. */
static uint64 compact(char *events, uint64 length, uint64 *revision)
{
	uint64 kept = 0;
	WatchHead head;

	for (uint64 at = 0; at < length; at += head.length)
	{
		head = *(WatchHead *) (events + at);
		*revision = head.revision;
		if (head.kind == WATCH_VOID)
			continue;
		memmove(events + kept, events + at, watch_event_length(&head));
		((WatchHead *) (events + kept))->length = (uint32) watch_event_length(&head);
		kept += watch_event_length(&head);
	}
	return kept;
}

/* This cannot fail, because the batch may be committed already.  Without memory or progress, one gap covers everything. */
uint64 digest_condense(char *events, uint64 length)
{
	Link *links = malloc((length / sizeof(WatchHead) + 1) * sizeof(Link));
	uint64 revision = 0;
	uint64 before = UINT64_MAX;

	length = compact(events, length, &revision);
	while (links != NULL && length > digest->capacity / 2 && length < before - before / (4 * BUSY_SHARE))
	{
		before = length;
		mark_busy_groups(links, events, length);
		length = compact(events, length, &revision);
	}
	free(links);
	if (length <= digest->capacity / 2)
		return length;
	*(WatchHead *) events =
		(WatchHead){.length = sizeof(WatchHead), .kind = WATCH_GAP_IN_PARTITIONS, .revision = revision};
	return sizeof(WatchHead);
}

/* ---------------------------------------------------------------- the writer */

static void set_changing(bool is_changing)
{
	uint64 version = pg_atomic_read_u64(&digest->version);

	if (version % 2 == is_changing)
		return;
	pg_write_barrier();
	pg_atomic_write_u64(&digest->version, version + 1);
	pg_write_barrier();
}

static void publish(uint64 length, uint64 through)
{
	pg_write_barrier();
	pg_atomic_write_u64(&digest->length, length);
	pg_write_barrier();
	pg_atomic_write_u64(&digest->through, through);
	set_changing(false);
}

void digest_begin(uint64 revision)
{
	set_changing(true);
	pg_atomic_write_u64(&digest->base, revision);
	publish(0, revision);
}

void digest_put(const char *events, uint64 length, uint64 through)
{
	uint64 used = pg_atomic_read_u64(&digest->length);
	const WatchHead *head;

	for (uint64 at = 0; at < length; at += head->length)
	{
		const char *partition = events + at + sizeof(*head);
		const char *key;

		head = (const WatchHead *) (events + at);
		key = partition + head->partition_length;
		if (used + digest_largest_event() > digest->capacity)
		{
			set_changing(true);
			used = digest_condense(digest_events, used);
		}
		if (head->kind != WATCH_VOID)
			used += digest_write_event(digest_events + used, head, partition, key, key + head->key_length);
	}
	publish(used, through);
}

/* ---------------------------------------------------------------- readers */

char *digest_copy(uint64 after, uint64 *length, uint64 *through)
{
	char *copy = palloc(digest->capacity);

	for (int waited_ms = 0; waited_ms < COPY_WAIT_MS; waited_ms++)
	{
		uint64 version = pg_atomic_read_u64(&digest->version);

		pg_read_barrier();
		if (pg_atomic_read_u64(&digest->base) > after)
			break;
		*through = pg_atomic_read_u64(&digest->through);
		pg_read_barrier();
		*length = pg_atomic_read_u64(&digest->length);
		pg_read_barrier();
		memcpy(copy, digest_events, *length);
		pg_read_barrier();
		if (version % 2 == 0 && pg_atomic_read_u64(&digest->version) == version)
			return copy;
		CHECK_FOR_INTERRUPTS();
		pg_usleep(1000);
	}
	pfree(copy);
	return NULL;
}
