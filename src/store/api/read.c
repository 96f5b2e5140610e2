/*
 * read.c - the SQL functions that read one key, get, get_bytea, get_row and ttl, and those that wait for plain queries' sake, sync and
 * wait.
 *
 * A read first waits until this node has applied what its level must see (R1 to R3), then looks the key up
 * in this node's table with a snapshot taken after that wait, whatever snapshot the caller's query has.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/catalog/kv_lookup.h"
#include "store/catalog/store_tables.h"
#include "store/client/privileges.h"
#include "store/shards/functions.h"
#include "store/shared/absent_cache.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/tid_cache.h"

PG_FUNCTION_INFO_V1(paxos_get);
PG_FUNCTION_INFO_V1(paxos_get_bytea);
PG_FUNCTION_INFO_V1(paxos_get_row);
PG_FUNCTION_INFO_V1(paxos_ttl);
PG_FUNCTION_INFO_V1(paxos_sync);
PG_FUNCTION_INFO_V1(paxos_wait);

/* The row of one key.  "columns" says which of paxoskv.kv are wanted; values and nulls get copies of them, detoasted. */
typedef struct KeyRead
{
	TextArgument partition;
	TextArgument key;
	const AttrNumber *columns;
	int n_columns;
	Datum *values;
	bool *nulls;
	bool found;
	MemoryContext memory;
} KeyRead;

/* Finds the row in the active snapshot. */
static bool find_row(Relation table, TextArgument partition, TextArgument key, const AttrNumber *columns,
					 int n_columns, Datum *values, bool *nulls)
{
	TupleDesc descriptor = RelationGetDescr(table);
	uint32 hash = tid_cache_hash(partition.data, partition.length, key.data, key.length);
	LookupKey wanted = {partition.data, partition.length, key.data, key.length, tid_cache_find(hash)};
	Lookup lookup;
	bool found;

	privileges_check_read(partition, key);
	lookup = lookup_begin(table);
	found = !absent_has((AbsentKey){hash, partition.data, partition.length, key.data, key.length}) &&
			lookup_row(&lookup, &wanted);
	/* A guess that was wrong may be the place of a newer version, which apply will ask for. */
	if (found && !ItemPointerIsValid(&wanted.guess))
		tid_cache_note(hash, &lookup.found->tts_tid);
	if (found)
	{
		for (int i = 0; i < n_columns; i++)
		{
			Form_pg_attribute attribute = TupleDescAttr(descriptor, columns[i] - 1);

			values[i] = slot_getattr(lookup.found, columns[i], &nulls[i]);
			if (nulls[i])
				continue;
			if (attribute->attlen == -1)
				values[i] = PointerGetDatum(PG_DETOAST_DATUM_COPY(values[i]));
			else
				values[i] = datumCopy(values[i], attribute->attbyval, attribute->attlen);
		}
	}
	lookup_end(&lookup);
	return found;
}

static void receive_row(const ShardKeyValue *row, void *argument)
{
	KeyRead *read = argument;
	MemoryContext caller = MemoryContextSwitchTo(read->memory);
	Datum columns[KV_COLUMNS];

	sql_columns_of_shard_row(columns, read->partition, row);
	for (int i = 0; i < read->n_columns; i++)
	{
		read->values[i] = columns[read->columns[i] - 1];
		read->nulls[i] = false;
	}
	read->found = true;
	MemoryContextSwitchTo(caller);
}

static bool read_own_write(KeyRead *read, const OwnWrite *write)
{
	Datum columns[KV_COLUMNS];
	bool nulls[KV_COLUMNS];

	privileges_check_read(read->partition, read->key);
	if (!write->state.exists)
		return false;
	sql_columns_of_own_write(columns, nulls, read->partition, write);
	for (int i = 0; i < read->n_columns; i++)
	{
		read->values[i] = columns[read->columns[i] - 1];
		read->nulls[i] = nulls[read->columns[i] - 1];
	}
	return true;
}

/* R7: a get may follow a lock in its query, so its first call never uses a read index that another get has obtained. */
static MemoryContext enter_call_site(FmgrInfo *function)
{
	if (function == NULL)
		return NULL;
	if (function->fn_extra == NULL && running_query() != NULL)
		running_query()->read_index = 0;
	function->fn_extra = function;
	return function->fn_mcxt;
}

/* Waits for what the level must see, and reads the row in the shard that owns it.  Returns false if there is no such key. */
static bool read_key(FunctionCallInfo fcinfo, KeyRead *read, ReadLevel level)
{
	ShardRead wanted = {.span.partition = {read->partition.data, read->partition.length},
						.keys = &read->key,
						.n_keys = 1,
						.level = level};
	const OwnWrite *write = deferred_writes_find(read->partition, read->key);
	bool is_here;

	if (write != NULL)
		return read_own_write(read, write);
	if ((is_here = shard_read_seems_local(&wanted)))
	{
		Relation table;

		client_wait_for_key(level, read->partition, read->key, enter_call_site(fcinfo->flinfo));
		table = store_open_table("kv");
		if ((is_here = shard_push_snapshot(&wanted)))
		{
			read->found = find_row(table, read->partition, read->key, read->columns, read->n_columns,
								   read->values, read->nulls);
			PopActiveSnapshot();
		}
		table_close(table, AccessShareLock);
	}
	if (!is_here)
	{
		wanted.span.start = shard_text_of("");
		read->memory = CurrentMemoryContext;
		shard_read(&wanted, receive_row, read);
	}
	return read->found;
}

/* A read under a lease, or during a long delete, has not waited for the partition's other keys. */
static void notice_empty_partition(TextArgument partition)
{
	if (!client_may_lag())
		sql_notice_empty_partition(partition, "key, partition, consistency");
}

Datum paxos_get(PG_FUNCTION_ARGS)
{
	static const AttrNumber columns[] = {KV_VALUE};
	TextArgument key = sql_text_argument(fcinfo, 0, "key");
	TextArgument partition = sql_text_argument(fcinfo, 1, "partition");
	ReadLevel level = sql_consistency_argument(fcinfo, 2);
	Datum value;
	bool is_null;

	sql_check_key(partition, key);
	if (!read_key(fcinfo,
				  &(KeyRead){partition, key, columns, lengthof(columns), &value, &is_null, false, NULL},
				  level))
	{
		notice_empty_partition(partition);
		PG_RETURN_NULL();
	}
	if (is_null)
		PG_RETURN_NULL();
	PG_RETURN_DATUM(value);
}

/* Whether the text is that of a bytea, as a put stores it. */
static bool is_hex_format(TextArgument text)
{
	if (text.length < 2 || text.length % 2 != 0 || memcmp(text.data, "\\x", 2) != 0)
		return false;
	for (uint32 i = 2; i < text.length; i++)
		if (!isxdigit((unsigned char) text.data[i]))
			return false;
	return true;
}

/* Unlike a cast, this returns the bytes of any other text unchanged, even if it has backslashes. */
Datum paxos_get_bytea(PG_FUNCTION_ARGS)
{
	Datum value = paxos_get(fcinfo);
	TextArgument text;
	bytea *bytes;

	if (fcinfo->isnull)
		PG_RETURN_NULL();
	text = sql_text_of_datum(value);
	if (!is_hex_format(text))
		PG_RETURN_DATUM(value);
	bytes = palloc(VARHDRSZ + text.length / 2);
	SET_VARSIZE(bytes, VARHDRSZ + hex_decode(text.data + 2, text.length - 2, VARDATA(bytes)));
	PG_RETURN_BYTEA_P(bytes);
}

Datum paxos_get_row(PG_FUNCTION_ARGS)
{
	TextArgument key = sql_text_argument(fcinfo, 0, "key");
	TextArgument partition = sql_text_argument(fcinfo, 1, "partition");
	ReadLevel level = sql_consistency_argument(fcinfo, 2);
	ReturnSetInfo *result;
	Datum *values;
	bool *nulls;

	sql_check_key(partition, key);
	client_require_database();
	InitMaterializedSRF(fcinfo, 0);
	result = (ReturnSetInfo *) fcinfo->resultinfo;
	sql_check_key_value(result->setDesc);
	values = palloc0(result->setDesc->natts * sizeof(Datum));
	nulls = palloc(result->setDesc->natts * sizeof(bool));
	memset(nulls, true, result->setDesc->natts * sizeof(bool));
	if (read_key(fcinfo,
				 &(KeyRead){partition, key, key_value_columns, KEY_VALUE_COLUMNS, values, nulls, false, NULL},
				 level))
		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	else
		notice_empty_partition(partition);
	PG_RETURN_NULL();
}

/* ---------------------------------------------------------------- what is left of a TTL */

typedef struct TtlRead
{
	TextArgument partition;
	TextArgument key;
	ShardRead wanted;
	struct key_expiry expiry;
} TtlRead;

/* The rows that shards send each other have no expiry, so the whole call goes to the owner. */
static bool read_expiry_here(void *argument)
{
	static const AttrNumber columns[] = {KV_HASH};
	TtlRead *read = argument;
	Relation table;
	Datum hash;
	bool is_null;
	bool is_here;

	client_wait_for_key(read->wanted.level, read->partition, read->key, NULL);
	table = store_open_table("kv");
	if ((is_here = shard_push_snapshot(&read->wanted)))
	{
		if (find_row(table, read->partition, read->key, columns, lengthof(columns), &hash, &is_null))
			read->expiry = kv_expiry_of(hash);
		PopActiveSnapshot();
	}
	table_close(table, AccessShareLock);
	return is_here;
}

Datum paxos_ttl(PG_FUNCTION_ARGS)
{
	TtlRead read = {.key = sql_text_argument(fcinfo, 0, "key"),
					.partition = sql_text_argument(fcinfo, 1, "partition")};
	Interval *left = palloc0(sizeof(Interval));
	NullableDatum forwarded = {.isnull = true};
	const OwnWrite *write;
	int64 now_us;

	sql_check_key(read.partition, read.key);
	client_require_database();
	read.wanted.level = sql_consistency_argument(fcinfo, 2);
	read.wanted.span = shard_span_of_key((struct shard_text){read.partition.data, read.partition.length},
										 (struct shard_text){read.key.data, read.key.length});
	if ((write = deferred_writes_find(read.partition, read.key)) != NULL)
	{
		privileges_check_read(read.partition, read.key);
		read.expiry = write->state.expiry;
	}
	else
		shard_route_read(fcinfo, &read.wanted, read_expiry_here, &read, &forwarded);
	if (!forwarded.isnull)
		return forwarded.value;
	if (read.expiry.ttl_ms == 0)
		PG_RETURN_NULL();
	now_us = GetCurrentTimestamp() + UNIX_EPOCH_US;
	left->time = (int64) read.expiry.ttl_ms * 1000;
	if (read.expiry.since != 0)
		left->time = read.expiry.at_us > now_us ? Min(left->time, read.expiry.at_us - now_us) : 0;
	PG_RETURN_INTERVAL_P(left);
}

/* ---------------------------------------------------------------- waits */

/* A later plain SELECT must take its snapshot after the call, which REPEATABLE READ and SERIALIZABLE don't. */
static void check_new_snapshots(const char *function_name)
{
	if (IsolationUsesXactSnapshot())
		ereport(
			ERROR,
			(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
			 errmsg("%s cannot run in a REPEATABLE READ or SERIALIZABLE transaction", function_name),
			 errdetail(
				 "Later queries would use the transaction's snapshot, which is taken before the wait ends."),
			 errhint("Call %s before BEGIN, under READ COMMITTED.", function_name)));
}

/* Returns the revision reached. */
Datum paxos_sync(PG_FUNCTION_ARGS)
{
	ReadLevel level = sql_consistency_argument(fcinfo, 0);
	uint64 revision;

	client_require_database();
	check_new_snapshots("paxos_sync()");
	revision = client_wait_for_read(client_await_standby(level));
	/* A standby has no apply worker to publish its revision. */
	if (RecoveryInProgress())
	{
		PushActiveSnapshot(GetLatestSnapshot());
		revision = shard_applied_revision();
		PopActiveSnapshot();
		PG_RETURN_INT64((int64) revision);
	}
	if (shards_use() != SHARDS_ABSENT)
		revision = Max(revision, client_applied_revision());
	PG_RETURN_INT64((int64) revision);
}

/* Returns the revision reached. */
Datum paxos_wait(PG_FUNCTION_ARGS)
{
	int64 revision;

	sql_require_argument(fcinfo, 0, "revision");
	revision = PG_GETARG_INT64(0);
	if (revision < 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("revision must not be negative"),
						errhint("Pass a revision that a write or paxos_get_row() returned.")));
	client_require_database();
	check_new_snapshots("paxos_wait()");
	PG_RETURN_INT64((int64) client_wait_for_revision((uint64) revision));
}
