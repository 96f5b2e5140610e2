/*
 * events.c - gathers the changes of a batch in the order of the log, for those who watch keys.
 *
 * The rows that are written in the end are one for each key; here each revision has its own.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/memutils.h"

#include "store/apply/events.h"
#include "store/shared/watchers.h"

/* Memory beyond that is given back. */
#define KEPT_BYTES (1 << 20)

static StringInfoData events;
static bool lost; /* more than the ring can hold */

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
	lost = false;
}

bool events_are_wanted(void)
{
	return watch_ring() != NULL;
}

bool events_need_values(void)
{
	return !lost;
}

/* False: there is no room for so much at once, and the ring begins anew behind it (H2). */
static bool append(const WatchHead *head, const char *partition, const char *key, const char *value)
{
	uint64 length =
		MAXALIGN(sizeof(*head) + head->partition_length + head->key_length + (uint64) head->value_length);
	WatchHead written = *head;

	if (!lost && (uint64) events.len + length > watch_ring()->size / 2)
	{
		lost = true;
		watchers_begin_overflow(events.data, (uint64) events.len);
	}
	if (lost)
	{
		watchers_call(head, partition, key);
		return false;
	}
	written.length = (uint32) length;
	enlargeStringInfo(&events, (int) length);
	appendBinaryStringInfoNT(&events, (char *) &written, sizeof(written));
	appendBinaryStringInfoNT(&events, partition, head->partition_length);
	appendBinaryStringInfoNT(&events, key, (int) head->key_length);
	appendBinaryStringInfoNT(&events, value, (int) head->value_length);
	while ((uint64) events.len % MAXIMUM_ALIGNOF != 0)
		appendStringInfoChar(&events, '\0');
	return true;
}

/* One for each key and revision: of several operations of a command the last one counts. */
void events_take_back(const ApplyRow *row, uint64 slot)
{
	if (row->event_slot == slot)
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
	int place = events.len;

	if (kind == WATCH_DELETE && row->event_slot == slot)
		head.create_revision = row->visible.create_revision;
	events_take_back(row, slot);
	if (!append(&head, row->partition, row->key, value))
		return;
	row->event = place;
	row->event_slot = slot;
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

	(void) append(&head, operation->partition, range.start, range.end != NULL ? range.end : "");
}

void events_publish(uint64 applied)
{
	watch_put(events.data, lost ? UINT64_MAX : (uint64) events.len, applied);
}

void events_wake(void)
{
	if (events_are_wanted())
		watchers_call_for_events(events.data, lost ? 0 : (uint64) events.len);
}
