/*
 * history_rows.c - names and reads the rows that hold the history of keys.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "libs/command/shards.h"
#include "store/catalog/history_rows.h"
#include "store/catalog/policy_rows.h"

#define ESCAPE '\1'
#define ESCAPED '\2'
/* What follows the key in a record's name: two ESCAPEs and the revision. */
#define SUFFIX_BYTES 18

static KeyRange rows_between(const char *start, uint32 start_length, const char *end, uint32 end_length)
{
	return (KeyRange){HISTORY_PARTITION, strlen(HISTORY_PARTITION), start, start_length, end, end_length};
}

struct operation history_operation(enum operation_kind kind, const char *key, const char *value)
{
	return (struct operation){.kind = (uint8) kind,
							  .partition = HISTORY_PARTITION,
							  .partition_length = strlen(HISTORY_PARTITION),
							  .key = key,
							  .key_length = (uint32) strlen(key),
							  .value_kind = value != NULL ? VALUE_TEXT : VALUE_NONE,
							  .value = value,
							  .value_length = value != NULL ? (uint32) strlen(value) : 0};
}

/* ---------------------------------------------------------------- histories */

char *history_name(const char *kind, const char *partition, const char *prefix)
{
	return psprintf("%s%zu/%s/%s", kind, strlen(partition), partition, prefix);
}

KeptHistory history_of_name(const char *name, uint32 length)
{
	char *partition;
	unsigned long partition_length = strtoul(pnstrdup(name, length), &partition, 10);
	const char *prefix;

	if (*partition++ != '/' || partition_length >= strlen(partition))
		return (KeptHistory){.keys = key_range_of_prefix("", 0, "", 0)};
	partition[partition_length] = '\0';
	prefix = partition + partition_length + 1;
	return (KeptHistory){
		.keys = key_range_of_prefix(partition, (uint32) partition_length, prefix, (uint32) strlen(prefix))};
}

KeptHistory history_of_floor(const char *key, uint32 key_length, const char *value, uint32 value_length)
{
	KeptHistory kept = history_of_name(key + strlen(HISTORY_FLOOR), key_length - strlen(HISTORY_FLOOR));

	(void) lease_read_number(value, value_length, &kept.floor);
	return kept;
}

bool history_is_floor(const struct operation *operation)
{
	return operation->kind == OPERATION_IMPORT &&
		   is_history_partition(operation->partition, operation->partition_length) &&
		   operation->key_length > strlen(HISTORY_FLOOR) &&
		   memcmp(operation->key, HISTORY_FLOOR, strlen(HISTORY_FLOOR)) == 0;
}

List *history_kept(const char *partition, Snapshot snapshot, MemoryContext memory)
{
	const char *start = partition != NULL ? history_name(HISTORY_FLOOR, partition, "") : HISTORY_FLOOR;
	KeyRange floors =
		key_range_of_prefix(HISTORY_PARTITION, strlen(HISTORY_PARTITION), start, (uint32) strlen(start));
	List *histories = NIL;
	KvScan scan;

	kv_scan_begin(&scan, &floors, snapshot);
	while (kv_scan_next(&scan))
	{
		MemoryContext caller = MemoryContextSwitchTo(memory);
		KeptHistory *kept = palloc(sizeof(*kept));

		*kept = history_of_floor(scan.key, scan.key_length, kv_scan_value(&scan), scan.value_length);
		kept->floor_revision = DatumGetUInt64(scan.columns[KV_REVISION - 1]);
		kept->create_revision = DatumGetUInt64(scan.columns[KV_CREATE_REVISION - 1]);
		kept->floor_date_us = kv_scan_state(&scan).written_at_us;
		histories = lappend(histories, kept);
		MemoryContextSwitchTo(caller);
	}
	kv_scan_end(&scan);
	return histories;
}

/* A history is no larger than its partition's quota, so that rewriting keys cannot get around that. */
HistoryLimits history_limits(const KeptHistory *kept)
{
	uint64 revision;
	char *text = policy_read(history_name(POLICY_HISTORY, kept->keys.partition, kept->keys.start), &revision);
	const char *quota = policy_read(policy_key(POLICY_QUOTA, kept->keys.partition), &revision);
	int64 quota_bytes = quota != NULL ? usage_from_text(quota, (uint32) strlen(quota)).bytes : UNLIMITED;
	HistoryLimits limits = {0};

	if (text == NULL)
		return limits;
	limits.retention_ms = strtou64(text, &text, 10);
	limits.max_bytes = strtoi64(text, NULL, 10);
	if (quota_bytes != UNLIMITED)
		limits.max_bytes = Min(limits.max_bytes, quota_bytes);
	return limits;
}

bool history_narrow(const KeptHistory *kept, KeyRange *keys)
{
	if (compare_bytes(keys->start, keys->start_length, kept->keys.start, kept->keys.start_length) < 0)
	{
		keys->start = kept->keys.start;
		keys->start_length = kept->keys.start_length;
	}
	if (keys->end == NULL ||
		compare_bytes(keys->end, keys->end_length, kept->keys.end, kept->keys.end_length) > 0)
	{
		keys->end = kept->keys.end;
		keys->end_length = kept->keys.end_length;
	}
	return compare_bytes(keys->start, keys->start_length, keys->end, keys->end_length) < 0;
}

/* A range such as ['a/', 'a0') ends after the prefix's own bound, but no key lies between the two. */
static bool ends_within(const KeyRange *keys, const KeyRange *prefix)
{
	uint32 length = prefix->start_length;

	if (length == 0 || keys->end == NULL)
		return length == 0;
	return compare_bytes(keys->end, keys->end_length, prefix->end, prefix->end_length) <= 0 ||
		   (keys->end_length == length && memcmp(keys->end, prefix->start, length - 1) == 0 &&
			keys->end[length - 1] == prefix->start[length - 1] + 1);
}

const KeptHistory *history_covering(const KeyRange *keys)
{
	ListCell *cell;

	foreach (cell, history_kept(pnstrdup(keys->partition, keys->partition_length), GetActiveSnapshot(),
								CurrentMemoryContext))
	{
		const KeptHistory *kept = lfirst(cell);

		if (key_range_contains(&kept->keys, keys->partition, keys->partition_length, keys->start,
							   keys->start_length) &&
			ends_within(keys, &kept->keys))
			return kept;
	}
	return NULL;
}

KeyRange history_floor_range(const KeptHistory *kept)
{
	const char *name = history_name(HISTORY_FLOOR, kept->keys.partition, kept->keys.start);

	return key_range_of_key(HISTORY_PARTITION, strlen(HISTORY_PARTITION), name, (uint32) strlen(name));
}

struct operation history_import_of_floor(const KeptHistory *kept)
{
	struct operation import = history_operation(OPERATION_IMPORT, history_floor_range(kept).start,
												psprintf(UINT64_FORMAT, kept->floor));
	uint8 *operand = palloc(SHARD_IMPORT_BYTES);

	put_u64(operand, kept->floor_revision);
	put_u64(operand + 8, kept->create_revision);
	put_u64(operand + 16, (uint64) kept->floor_date_us);
	import.operand = (const char *) operand;
	import.operand_length = SHARD_IMPORT_BYTES;
	return import;
}

/* ---------------------------------------------------------------- records */

static StringInfo escaped_name(const char *partition, uint32 partition_length, const char *key,
							   uint32 key_length)
{
	StringInfo name = makeStringInfo();

	appendStringInfo(name, "%u/%.*s/", partition_length, (int) partition_length, partition);
	for (uint32 i = 0; i < key_length; i++)
	{
		appendStringInfoChar(name, key[i]);
		if (key[i] == ESCAPE)
			appendStringInfoChar(name, ESCAPED);
	}
	return name;
}

KeyRange history_records_range(const KeyRange *keys)
{
	StringInfo start = escaped_name(keys->partition, keys->partition_length, keys->start, keys->start_length);
	StringInfo end =
		escaped_name(keys->partition, keys->partition_length, keys->end != NULL ? keys->end : "\xFF",
					 keys->end != NULL ? keys->end_length : 1);

	return rows_between(start->data, (uint32) start->len, end->data, (uint32) end->len);
}

static StringInfo record_name(const char *partition, uint32 partition_length, const char *key,
							  uint32 key_length, uint64 revision)
{
	StringInfo name = escaped_name(partition, partition_length, key, key_length);

	appendStringInfo(name, "%c%c%016llx", ESCAPE, ESCAPE, (unsigned long long) revision);
	return name;
}

KeyRange history_records_after(const KeyRange *key, uint64 revision)
{
	StringInfo first =
		record_name(key->partition, key->partition_length, key->start, key->start_length, revision + 1);
	KeyRange records = history_records_range(key);

	records.start = first->data;
	records.start_length = (uint32) first->len;
	return records;
}

struct operation history_put_of_change(const char *partition, uint32 partition_length,
									   const KeyChange *change)
{
	StringInfo name =
		record_name(partition, partition_length, change->key, change->key_length, change->revision);
	struct key_state before = change->before.exists ? change->before : (struct key_state){.value = ""};
	StringInfo value = makeStringInfo();

	appendStringInfo(value, "%u %d " UINT64_FORMAT " " UINT64_FORMAT " " INT64_FORMAT " ", change->role_tag,
					 change->is_expiry, before.revision, before.create_revision, before.written_at_us);
	appendBinaryStringInfo(value, before.value, (int) before.value_length);
	return history_operation(OPERATION_PUT, name->data, value->data);
}

/* ---------------------------------------------------------------- walking */

/* A record with its own copy of the bytes. */
typedef struct Record
{
	KeyChange change;
	StringInfoData key;
	StringInfoData value;
} Record;

typedef struct Walk
{
	KvScan records;
	uint32 key_offset; /* in a record's name */
	Record buffers[2];
	Record *next; /* NULL after the last one */
	bool (*visit)(const KeyChange *change, void *argument);
	void *argument;
	const KeyRange *keys;
	uint64 from;
	uint64 through;
	bool has_ended; /* at the visitor's request */
} Walk;

/* The buffer of the previous record stays valid. */
static void read_next_record(Walk *walk)
{
	Record *record = &walk->buffers[walk->next == &walk->buffers[0]];
	KeyChange *change = &record->change;
	struct key_state row;
	char *at;

	if ((walk->next = kv_scan_next(&walk->records) ? record : NULL) == NULL)
		return;
	row = kv_scan_state(&walk->records);
	resetStringInfo(&record->key);
	for (uint32 i = walk->key_offset; i + SUFFIX_BYTES < walk->records.key_length;
		 i += 1 + (walk->records.key[i] == ESCAPE))
		appendStringInfoChar(&record->key, walk->records.key[i]);
	resetStringInfo(&record->value);
	appendBinaryStringInfo(&record->value, row.value, (int) row.value_length);
	*change = (KeyChange){.key = record->key.data,
						  .key_length = (uint32) record->key.len,
						  .revision = row.revision,
						  .changed_at_us = row.written_at_us,
						  .is_recorded = true};
	change->role_tag = (uint32) strtoul(record->value.data, &at, 10);
	change->is_expiry = strtol(at, &at, 10) != 0;
	change->before.revision = strtou64(at, &at, 10);
	change->before.create_revision = strtou64(at, &at, 10);
	change->before.written_at_us = strtoi64(at, &at, 10);
	change->before.exists = change->before.revision != 0;
	change->before.value = at + (*at == ' ');
	change->before.value_length = (uint32) (record->value.data + record->value.len - change->before.value);
}

static bool is_next_of_key(const Walk *walk, const char *key, uint32 key_length)
{
	return walk->next != NULL &&
		   compare_bytes(walk->next->change.key, walk->next->change.key_length, key, key_length) == 0;
}

static bool is_next_through(const Walk *walk, const char *key, uint32 key_length, uint64 revision)
{
	return is_next_of_key(walk, key, key_length) && walk->next->change.revision <= revision;
}

/* Passes the key's records through that revision.  Many keys have only one, and a step costs much less than a seek. */
static void skip_records(Walk *walk, const char *key, uint32 key_length, uint64 revision)
{
	StringInfo name;

	if (is_next_through(walk, key, key_length, revision))
		read_next_record(walk);
	if (!is_next_through(walk, key, key_length, revision))
		return;
	name = record_name(walk->keys->partition, walk->keys->partition_length, key, key_length, revision + 1);
	kv_scan_seek(&walk->records, name->data, (uint32) name->len);
	pfree(name->data);
	pfree(name);
	read_next_record(walk);
}

/* "current" is the key's row.  The key is copied, because it may lie in a record's buffer. */
static void walk_key(Walk *walk, const char *borrowed_key, uint32 key_length, struct key_state current)
{
	char *key = pnstrdup(borrowed_key, key_length);
	KeyChange change = {.key = key, .key_length = key_length};

	skip_records(walk, key, key_length, walk->from);
	for (;;)
	{
		bool has_next = is_next_of_key(walk, key, key_length);

		change.after = has_next ? walk->next->change.before : current;
		change.until = has_next ? walk->next->change.revision : PG_UINT64_MAX;
		if (!change.is_recorded)
		{
			change.revision = change.after.revision;
			change.changed_at_us = change.after.written_at_us;
		}
		/* A command can create a key and delete it again. */
		if (change.before.exists || change.after.exists)
			walk->has_ended = !walk->visit(&change, walk->argument);
		if (walk->has_ended || !has_next || change.until > walk->through)
			break;
		change = walk->next->change;
		read_next_record(walk);
	}
	skip_records(walk, key, key_length, HISTORY_END);
	pfree(key);
}

static void begin_walk(Walk *walk, const KeyRange *keys, const KeyRange *records)
{
	walk->key_offset = (uint32) escaped_name(keys->partition, keys->partition_length, "", 0)->len;
	for (int i = 0; i < (int) lengthof(walk->buffers); i++)
	{
		initStringInfo(&walk->buffers[i].key);
		initStringInfo(&walk->buffers[i].value);
	}
	kv_scan_begin(&walk->records, records, GetActiveSnapshot());
	read_next_record(walk);
}

void history_walk(const KeyRange *keys, uint64 from, uint64 through, HistoryScope scope,
				  bool (*visit)(const KeyChange *change, void *argument), void *argument)
{
	Walk walk = {.visit = visit, .argument = argument, .keys = keys, .from = from, .through = through};
	KeyRange records = history_records_range(keys);
	KvScan rows;
	bool has_row;

	begin_walk(&walk, keys, &records);
	kv_scan_begin(&rows, keys, GetActiveSnapshot());
	has_row = kv_scan_next(&rows);
	while (!walk.has_ended && (walk.next != NULL || (has_row && scope == ALL_KEYS)))
	{
		const KeyChange *next = walk.next != NULL ? &walk.next->change : NULL;
		int order = !has_row       ? -1
					: next == NULL ? 1
								   : compare_bytes(next->key, next->key_length, rows.key, rows.key_length);

		if (order < 0)
		{
			walk_key(&walk, next->key, next->key_length, (struct key_state){0});
			continue;
		}
		if (order > 0 && scope == RECORDED_KEYS)
			kv_scan_seek(&rows, next->key, next->key_length);
		else
			walk_key(&walk, rows.key, rows.key_length, kv_scan_state(&rows));
		has_row = kv_scan_next(&rows);
	}
	kv_scan_end(&rows);
	kv_scan_end(&walk.records);
}

struct key_state history_version_at(const KeyRange *key, uint64 revision, bool *has_earlier)
{
	KeyRange later = history_records_after(key, revision);
	KeyRange earlier = history_records_range(key);
	struct key_state version = {0};
	Walk walk = {0};
	KvScan scan;

	if (has_earlier != NULL)
	{
		earlier.end = later.start;
		earlier.end_length = later.start_length;
		kv_scan_begin(&scan, &earlier, GetActiveSnapshot());
		*has_earlier = kv_scan_next(&scan);
		kv_scan_end(&scan);
	}
	begin_walk(&walk, key, &later);
	kv_scan_end(&walk.records);
	if (walk.next != NULL)
		return walk.next->change.before;
	kv_scan_begin(&scan, key, GetActiveSnapshot());
	if (kv_scan_next(&scan))
	{
		version = kv_scan_state(&scan);
		version.value = pnstrdup(version.value, version.value_length);
	}
	kv_scan_end(&scan);
	return version;
}
