/*
 * watch_answer.c - the rows that a watcher is told, and the "seen" of each.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "libs/command/operation.h"
#include "store/shared/watch_answer.h"
#include "store/shared/watch_digest.h"

static void give_last(WatchAnswer *answer, uint64 seen)
{
	if (answer->last.kind != NULL)
		answer->host->give(answer, &answer->last, seen);
}

static void hold(WatchAnswer *answer, WatchRow row)
{
	if (answer->held != NULL)
		pfree(answer->held);
	answer->held = NULL;
	answer->last = row;
	if (row.key == NULL)
		return;
	answer->held = palloc((Size) row.key_length + row.value_length);
	answer->last.key = memcpy(answer->held, row.key, row.key_length);
	answer->last.value = memcpy(answer->held + row.key_length, row.value, row.value_length);
}

/* ---------------------------------------------------------------- all keys */

/* A watcher that has only a part of the listing must begin anew. */
void watch_answer_list(WatchAnswer *answer, WatchRow row)
{
	give_last(answer, 0);
	hold(answer, row);
}

static void list_all(WatchAnswer *answer)
{
	answer->last = (WatchRow){.kind = "clear"};
	answer->seen = answer->host->list(answer);
}

/* ---------------------------------------------------------------- changes */

/* For these, only the table can tell which keys remain. */
static bool hides_changes(const WatchHead *head)
{
	return head->kind == WATCH_GAP || head->kind == WATCH_GAP_IN_PARTITIONS ||
		   (head->kind == WATCH_CLEAR && head->key_length + head->value_length > 0);
}

static bool begins_with(const char *text, uint32 length, const char *prefix, uint32 prefix_length)
{
	return length >= prefix_length && memcmp(text, prefix, prefix_length) == 0;
}

static bool is_within_gap(const WatchHead *gap, const char *key, WatchBytes prefix)
{
	return begins_with(prefix.data, prefix.length, key, gap->key_length) &&
		   (digest_alphabet(prefix.data + gap->key_length, prefix.length - gap->key_length) &
			~gap->create_revision) == 0;
}

/* Whether the event's key has the prefix, or its range can contain such a key. */
static bool meets_prefix(const WatchHead *head, const char *key, WatchBytes prefix)
{
	if (head->kind != WATCH_CLEAR)
		return begins_with(key, head->key_length, prefix.data, prefix.length) ||
			   (head->kind == WATCH_GAP && is_within_gap(head, key, prefix));
	return compare_bytes(key, Min(head->key_length, prefix.length), prefix.data, prefix.length) <= 0 &&
		   (head->value_length == 0 ||
			compare_bytes(prefix.data, prefix.length, key + head->key_length, head->value_length) < 0);
}

static bool is_watched(const WatchedKeys *keys, const WatchHead *head, const char *partition)
{
	if (head->kind == WATCH_VOID)
		return false;
	if (head->kind == WATCH_CLEAR_ALL)
		return true;
	if (head->kind == WATCH_GAP_IN_PARTITIONS)
		return begins_with(keys->partition.data, keys->partition.length, partition, head->partition_length);
	if (compare_bytes(partition, head->partition_length, keys->partition.data, keys->partition.length) != 0)
		return false;
	for (int i = 0; i < keys->n_prefixes; i++)
		if (meets_prefix(head, partition + head->partition_length, keys->prefixes[i]))
			return true;
	return false;
}

static WatchRow row_of_event(const WatchHead *head, const char *partition)
{
	const char *key = partition + head->partition_length;

	if (head->kind == WATCH_CLEAR || head->kind == WATCH_CLEAR_ALL)
		return (WatchRow){.kind = "clear", .revision = head->revision};
	return (WatchRow){.kind = head->kind == WATCH_PUT ? "put" : "delete",
					  .revision = head->revision,
					  .key = key,
					  .value = key + head->key_length,
					  .key_length = head->key_length,
					  .value_length = head->value_length,
					  .create_revision = head->create_revision};
}

/* A revision is seen with its last row. */
static void add_change(WatchAnswer *answer, WatchRow row)
{
	if (answer->last.kind != NULL && answer->last.revision != row.revision)
		answer->seen = answer->last.revision;
	give_last(answer, answer->seen);
	hold(answer, row);
	answer->bytes += row.key_length + row.value_length;
	answer->rows++;
}

static bool is_full(const WatchAnswer *answer)
{
	return answer->bytes > answer->max_bytes || answer->rows > answer->max_rows;
}

/* Adds the changes from there on through that revision, or fewer where there are many.  False: they have gone meanwhile. */
static bool add_changes(WatchAnswer *answer, uint64 position, uint64 through)
{
	uint64 end = pg_atomic_read_u64(&watch_ring()->end);

	while (position < end)
	{
		WatchHead head;
		char *copy;

		CHECK_FOR_INTERRUPTS();
		if (!watch_copy(position, &head, sizeof(head)))
			return false;
		if (is_full(answer))
			through = answer->last.revision;
		if (head.revision > through)
			break;
		copy = palloc(head.length);
		if (!watch_copy(position, copy, head.length))
			return false;
		if (is_watched(&answer->keys, &head, copy + sizeof(head)))
		{
			if (hides_changes(&head))
				return false;
			add_change(answer, row_of_event(&head, copy + sizeof(head)));
		}
		pfree(copy);
		position += head.length;
	}
	/* The ring may end before what the watcher has seen, if this node was given an older table. */
	answer->seen = Max(answer->seen, through);
	return true;
}

/* Returns the next watched event in the digest's copy, from *at on, or NULL. */
static const WatchHead *next_in_digest(const WatchedKeys *keys, const char **at, const char *end,
									   uint64 after, uint64 through)
{
	while (*at < end)
	{
		const WatchHead *head = (const WatchHead *) *at;

		*at += head->length;
		if (head->revision > after && head->revision <= through &&
			is_watched(keys, head, (const char *) (head + 1)))
			return head;
	}
	return NULL;
}

/* H11.  A gap can stand for changes before earlier events, so nothing is added unless there is none, and the answer is not cut. */
static bool add_from_digest(WatchAnswer *answer)
{
	uint64 after = answer->seen;
	uint64 through;
	uint64 length;
	char *events = digest_copy(after, &length, &through);
	const char *at = events;
	const WatchHead *head;
	bool is_complete = true;

	if (events == NULL)
		return false;
	while (is_complete &&
		   (head = next_in_digest(&answer->keys, &at, events + length, after, through)) != NULL)
		is_complete = !hides_changes(head);
	at = events;
	while (is_complete &&
		   (head = next_in_digest(&answer->keys, &at, events + length, after, through)) != NULL)
		add_change(answer, row_of_event(head, (const char *) (head + 1)));
	if (is_complete)
		answer->seen = Max(after, through);
	pfree(events);
	return is_complete;
}

/* If that fails, the rows that it has added may end within a revision, so they are taken back. */
static bool add_from_ring(WatchAnswer *answer)
{
	uint64 after = answer->seen;
	uint64 through = pg_atomic_read_u64(&watch_ring()->through);

	pg_read_barrier();
	if (watch_find(answer->cursor, after) && add_changes(answer, answer->cursor->position, through))
		return true;
	answer->host->forget(answer);
	answer->seen = after;
	answer->last.kind = NULL;
	answer->bytes = answer->rows = 0;
	return false;
}

static bool is_before_break(const WatchAnswer *answer)
{
	return answer->seen < pg_atomic_read_u64(&watch_ring()->line_start);
}

/* Adds what has happened behind "seen", or what comes in time.  False: not all of it is known any more, and nothing was added. */
static bool wait_for_changes(WatchAnswer *answer)
{
	do
	{
		if (is_before_break(answer) || (!add_from_ring(answer) && !add_from_digest(answer)))
			return false;
	} while (answer->last.kind == NULL && answer->host->wait(answer));
	return true;
}

bool watch_answer_recall(WatchAnswer *answer, WatchRow row)
{
	answer->has_more = is_full(answer) && row.revision != answer->last.revision;
	if (!answer->has_more)
		add_change(answer, row);
	return !answer->has_more;
}

static void answer_from_table(WatchAnswer *answer, int64 after)
{
	uint64 through;

	if (after < 0 || is_before_break(answer) || answer->host->recall == NULL ||
		(through = answer->host->recall(answer)) == 0)
		list_all(answer);
	else
		answer->seen = answer->has_more ? answer->last.revision : through;
}

void watch_answer(WatchAnswer *answer, int64 after)
{
	answer->seen = (uint64) Max(after, 0);
	if (after < (int64) answer->since || !wait_for_changes(answer))
		answer_from_table(answer, after);
	if (answer->last.kind == NULL)
		answer->last = (WatchRow){.kind = "idle"};
	give_last(answer, answer->seen);
}
