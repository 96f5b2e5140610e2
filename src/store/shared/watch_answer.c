/*
 * watch_answer.c - the rows that a watcher is told, and the "seen" of each.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "libs/command/operation.h"
#include "store/shared/watch_answer.h"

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

static bool is_range_delete(const WatchHead *head)
{
	return head->kind == WATCH_CLEAR && head->key_length + head->value_length > 0;
}

/* Whether the event's key has the prefix, or the range of a WATCH_CLEAR can contain such a key. */
static bool meets_prefix(const WatchHead *head, const char *key, WatchBytes prefix)
{
	if (head->kind != WATCH_CLEAR)
		return head->key_length >= prefix.length && memcmp(key, prefix.data, prefix.length) == 0;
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
			if (is_range_delete(&head)) /* only the table can tell which keys remain */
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

/* Adds what has happened behind "seen", or what comes in time.  False: not all of it is known any more. */
static bool wait_for_changes(WatchAnswer *answer)
{
	do
	{
		uint64 through = pg_atomic_read_u64(&watch_ring()->through);

		pg_read_barrier();
		if (!watch_find(answer->cursor, answer->seen) ||
			!add_changes(answer, answer->cursor->position, through))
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

/* The rows from the ring may end within a revision, so this starts over if there are any. */
static void answer_from_table(WatchAnswer *answer, int64 after)
{
	uint64 through;

	answer->host->forget(answer);
	if (answer->rows > 0)
		answer->seen = (uint64) after;
	answer->last.kind = NULL;
	answer->bytes = answer->rows = 0;
	if (after < 0 || answer->host->recall == NULL || (through = answer->host->recall(answer)) == 0)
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
