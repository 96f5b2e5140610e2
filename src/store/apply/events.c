/*
 * events.c - gathers the changes of a batch in the order of the log, for those who watch keys.
 *
 * The rows that are written in the end are one for each key; here each revision has its own.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/memutils.h"

#include "store/apply/events.h"
#include "store/shared/watch_digest.h"
#include "store/shared/watchers.h"

/* Memory beyond that is given back. */
#define KEPT_BYTES (1 << 20)

static StringInfoData events;
static bool overflows; /* the batch is too large for the ring, so "events" is only a digest of it */

void events_begin(void)
{
	if (events.data != NULL && events.maxlen > KEPT_BYTES)
	{
		pfree(events.data);
		events.data = NULL;
	}
	if (events.data == NULL)
	{
		MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

		initStringInfo(&events);
		MemoryContextSwitchTo(context);
	}
	resetStringInfo(&events);
	overflows = false;
}

bool events_are_wanted(void)
{
	return watch_ring() != NULL;
}

bool events_need_value(uint32 length)
{
	return !overflows || length <= digest_largest_event();
}

/* H8, H11: from here on, watchers are called at once, because their events may be replaced by gaps. */
static void append_to_digest(const WatchHead *head, const char *partition, const char *key, const char *value)
{
	if (!overflows)
		watchers_begin_overflow(events.data, (uint64) events.len);
	overflows = true;
	watchers_call(head, partition, key);
	if ((uint64) events.len > digest_capacity())
		events.len = (int) digest_condense(events.data, (uint64) events.len);
	enlargeStringInfo(&events, (int) digest_largest_event());
	events.len += (int) digest_write_event(events.data + events.len, head, partition, key, value);
}

static void append(const WatchHead *head, const char *partition, const char *key, const char *value)
{
	if (overflows || (uint64) events.len + watch_event_length(head) > watch_ring()->size / 2)
	{
		append_to_digest(head, partition, key, value);
		return;
	}
	enlargeStringInfo(&events, (int) watch_event_length(head));
	events.len += (int) watch_write_event(events.data + events.len, *head, partition, key, value);
}

/* One for each key and revision: of several operations of a command the last one counts.  In a digest, the earlier one may have moved. */
void events_take_back(const ApplyRow *row, uint64 slot)
{
	WatchHead gap = {.kind = WATCH_GAP,
					 .partition_length = (uint16) row->partition_length,
					 .key_length = row->key_length,
					 .revision = slot};

	if (row->event_slot == slot && overflows)
		append(&gap, row->partition, row->key, "");
	else if (row->event_slot == slot)
		((WatchHead *) (events.data + row->event))->kind = WATCH_VOID;
}

void events_add(WatchKind kind, ApplyRow *row, uint64 slot, const char *value, uint32 value_length)
{
	WatchHead head = {.kind = (uint8) kind,
					  .partition_length = (uint16) row->partition_length,
					  .key_length = row->key_length,
					  .value_length = value_length,
					  .revision = slot,
					  .create_revision = row->create_revision};

	if (kind == WATCH_DELETE && row->event_slot == slot)
		head.create_revision = row->visible.create_revision;
	events_take_back(row, slot);
	row->event = events.len;
	row->event_slot = slot;
	append(&head, row->partition, row->key, value);
}

void events_add_clear(WatchKind kind, const struct operation *operation, uint64 slot)
{
	char end[COMMAND_KEY_BYTES_MAX + 1];
	struct key_range range = operation_range(operation, end);
	WatchHead head = {.kind = (uint8) kind,
					  .partition_length = operation->partition_length,
					  .key_length = range.start_length,
					  .value_length = range.end_length,
					  .revision = slot};

	append(&head, operation->partition, range.start, range.end != NULL ? range.end : "");
}

void events_publish(uint64 applied)
{
	watch_put(events.data, (uint64) events.len, overflows, applied);
}

void events_wake(void)
{
	if (events_are_wanted())
		watchers_call_for_events(events.data, overflows ? 0 : (uint64) events.len);
}
