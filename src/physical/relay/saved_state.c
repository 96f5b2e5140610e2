/*
 * saved_state.c - keeps the records that the primary reports about a relayed session.
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "nodes/pg_list.h"
#include "utils/guc.h"
#include "utils/hsearch.h"

#include "libs/command/conversation.h"
#include "physical/relay/saved_state.h"
#include "physical/session/records.h"

typedef struct Record
{
	uint64 key;
	char *bytes;
	int length;
} Record;

static MemoryContext memory = NULL;
static HTAB *records = NULL;
static StringInfo report = NULL; /* the one that is arriving */
static List *unconfirmed = NIL;  /* whole reports of records */

void saved_state_begin(void)
{
	HASHCTL options = {.keysize = sizeof(uint64), .entrysize = sizeof(Record), .hcxt = CurrentMemoryContext};

	memory = CurrentMemoryContext;
	records = hash_create("paxoskv session state", 16, &options, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	report = makeStringInfo();
	unconfirmed = NIL;
}

void saved_state_put(uint64 key, const char *bytes, int length)
{
	bool is_found;
	Record *record = hash_search(records, &key, HASH_ENTER, &is_found);

	if (is_found)
		pfree(record->bytes);
	if (length == 0)
		(void) hash_search(records, &key, HASH_REMOVE, NULL);
	else
		*record = (Record){key, memcpy(MemoryContextAlloc(memory, length), bytes, length), length};
}

/* ---------------------------------------------------------------- reports */

/* As settings of the session, these survive a reload of this node's configuration. */
static void take_tcp_settings(void)
{
	static const char *const names[] = {"tcp_keepalives_idle", "tcp_keepalives_interval",
										"tcp_keepalives_count", "tcp_user_timeout"};

	for (int i = 0; i < (int) lengthof(names); i++)
		SetConfigOption(names[i], psprintf("%u", pq_getmsgint(report, 4)), PGC_USERSET, PGC_S_SESSION);
}

static void put_reported(StringInfo record)
{
	uint64 key = (uint64) pq_getmsgint64(record);

	saved_state_put(key, record->data + record->cursor, record->len - record->cursor);
}

/* That record does not depend on the outcome of a request, and an idle session sends no ReadyForQuery that would confirm it. */
static bool reports_login(void)
{
	StringInfoData copy = *report;

	return (uint64) pq_getmsgint64(&copy) == RECORD_LOGIN;
}

void saved_state_take_report(void *argument, const char *bytes, size_t length, bool is_last)
{
	int kind;

	appendBinaryStringInfo(report, bytes, (int) length);
	if (!is_last)
		return;
	kind = pq_getmsgbyte(report);
	if (kind == REPORT_TCP_SETTINGS)
		take_tcp_settings();
	else if (kind == REPORT_RECORD && reports_login())
		put_reported(report);
	else if (kind == REPORT_RECORD)
	{
		MemoryContext context = MemoryContextSwitchTo(memory);

		unconfirmed = lappend(unconfirmed, report);
		report = makeStringInfo();
		MemoryContextSwitchTo(context);
	}
	resetStringInfo(report);
}

void saved_state_confirm(void *argument)
{
	ListCell *cell;

	foreach (cell, unconfirmed)
		put_reported(lfirst(cell));
	saved_state_discard_unconfirmed();
}

void saved_state_discard_unconfirmed(void)
{
	ListCell *cell;

	foreach (cell, unconfirmed)
		pfree(((StringInfo) lfirst(cell))->data);
	list_free_deep(unconfirmed);
	unconfirmed = NIL;
	resetStringInfo(report);
}

/* ---------------------------------------------------------------- resuming */

static int compare_keys(const ListCell *a, const ListCell *b)
{
	return ((const Record *) lfirst(a))->key < ((const Record *) lfirst(b))->key ? -1 : 1;
}

StringInfo saved_state_encode(StringInfo state, int flags)
{
	List *sorted = NIL;
	HASH_SEQ_STATUS scan;
	Record *record;
	ListCell *cell;

	hash_seq_init(&scan, records);
	while ((record = hash_seq_search(&scan)) != NULL)
		sorted = lappend(sorted, record);
	list_sort(sorted, compare_keys);
	pq_sendbyte(state, flags);
	foreach (cell, sorted)
	{
		record = lfirst(cell);
		pq_sendint64(state, record->key);
		pq_sendint32(state, record->length);
		pq_sendbytes(state, record->bytes, record->length);
	}
	return state;
}

const char *saved_state_unnamed(int *length)
{
	const uint64 key = RECORD_UNNAMED;
	const Record *record = hash_search(records, &key, HASH_FIND, NULL);

	if (record == NULL || record->length <= UNNAMED_HASH_BYTES)
		return NULL;
	*length = record->length - UNNAMED_HASH_BYTES;
	return record->bytes + UNNAMED_HASH_BYTES;
}
