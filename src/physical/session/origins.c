/*
 * origins.c - keeps a table's OID from meaning two tables to one client (M38).
 *
 * RowDescription names the table of each column, and drivers cache what they learn about that OID.  On the next primary, it may be that of
 * another table, and only then is it withheld.  Withholding all would break updatable result sets for as long as the connection lasts.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "common/hashfn.h"
#include "libpq/pqformat.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "store/client/replies.h"
#include "physical/session/records.h"

/* These follow a column's name.  The first ones are its table and its number there. */
#define COLUMN_BYTES 18
#define ORIGIN_BYTES 6
/* The record has an OID and a hash for each table.  Beyond this many, a session that moves is told no new ones. */
#define RECORD_MAX (2048 * 8)

typedef struct Origin
{
	Oid table;
	uint32 name_hash;
	bool is_checked; /* against this node's catalogs */
	bool is_withheld;
} Origin;

static HTAB *origins = NULL;
static StringInfo record = NULL;
static int reported_length = 0;
static bool has_unknown_origins = false; /* the record was full when the session moved */
static Oid last_shown = InvalidOid;

static void begin_tracking(void)
{
	HASHCTL options = {.keysize = sizeof(Oid), .entrysize = sizeof(Origin)};
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	origins = hash_create("paxoskv column origins", 16, &options, HASH_ELEM | HASH_BLOBS);
	record = makeStringInfo();
	MemoryContextSwitchTo(context);
}

static void add_origin(Oid table, uint32 name_hash, bool is_checked)
{
	*(Origin *) hash_search(origins, &table, HASH_ENTER, NULL) =
		(Origin){table, name_hash, is_checked, false};
	pq_sendint32(record, table);
	pq_sendint32(record, name_hash);
}

static uint32 hash_name(Oid table)
{
	const char *name = IsTransactionState() ? get_rel_name(table) : NULL;
	const char *schema = name != NULL ? get_namespace_name(get_rel_namespace(table)) : NULL;

	return schema != NULL ? hash_combine(string_hash(schema, NAMEDATALEN), string_hash(name, NAMEDATALEN))
						  : 0;
}

static bool may_show(Oid table)
{
	Origin *origin;

	if (origins == NULL)
		begin_tracking();
	if ((origin = hash_search(origins, &table, HASH_FIND, NULL)) == NULL)
	{
		if (record->len < RECORD_MAX)
			add_origin(table, hash_name(table), true);
		return !has_unknown_origins;
	}
	if (!origin->is_checked)
		origin->is_withheld = origin->name_hash != hash_name(table);
	origin->is_checked = true;
	return !origin->is_withheld;
}

bool origins_check_description(const char *body, size_t length)
{
	char *copy = NULL;

	for (size_t at = 2; at < length; at += COLUMN_BYTES)
	{
		Oid table;

		at += strlen(body + at) + 1;
		memcpy(&table, body + at, sizeof(table));
		table = pg_ntoh32(table);
		if (table < FirstNormalObjectId || table == last_shown)
			continue;
		if (may_show(table))
		{
			last_shown = table;
			continue;
		}
		if (copy == NULL)
			copy = memcpy(palloc(length), body, length);
		memset(copy + at, 0, ORIGIN_BYTES);
	}
	if (copy != NULL)
		replies_send('T', copy, length);
	return copy == NULL;
}

void origins_report(RecordSink sink)
{
	if (record == NULL || record->len == reported_length)
		return;
	sink(RECORD_ORIGINS, record->data, record->len);
	reported_length = record->len;
}

/* If the session has run in this process before, the saved record has all that it knew then. */
void origins_restore(StringInfo saved)
{
	if (origins == NULL)
		begin_tracking();
	resetStringInfo(record);
	reported_length = 0;
	last_shown = InvalidOid;
	has_unknown_origins = saved->len >= RECORD_MAX;
	while (saved->cursor < saved->len)
	{
		Oid table = pq_getmsgint(saved, 4);

		add_origin(table, pq_getmsgint(saved, 4), false);
	}
}
