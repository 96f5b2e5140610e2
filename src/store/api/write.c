/*
 * write.c - the SQL functions that change the store: put, delete, range deletes, clear, clear_all, batch.
 *
 * Each call submits one command.  Unless the write is deferred until commit (client/deferred_writes.h), it has taken effect
 * when the call returns, even if the enclosing transaction rolls back.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "nodes/execnodes.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/hsearch.h"
#include "utils/tuplestore.h"

#include "pg_compat.h"
#include "store/api/arguments.h"
#include "store/client/deferred_writes.h"
#include "libs/command/partitions.h"

PG_FUNCTION_INFO_V1(paxos_put);
PG_FUNCTION_INFO_V1(paxos_put_any);
PG_FUNCTION_INFO_V1(paxos_delete);
PG_FUNCTION_INFO_V1(paxos_increment);
PG_FUNCTION_INFO_V1(paxos_increment_by_names);
PG_FUNCTION_INFO_V1(paxos_delete_prefix);
PG_FUNCTION_INFO_V1(paxos_delete_range);
PG_FUNCTION_INFO_V1(paxos_clear);
PG_FUNCTION_INFO_V1(paxos_clear_all);
PG_FUNCTION_INFO_V1(paxos_batch);

/* ---------------------------------------------------------------- one key */

static Datum put_argument(FunctionCallInfo fcinfo, ValueArgument value_argument)
{
	struct operation operation;
	TextArgument request_id;
	uint64 revision;

	client_check_may_write("paxos_put()");
	operation = sql_put_arguments(fcinfo, value_argument, 1, &request_id);
	revision = sql_submit_operations(&operation, 1, request_id).revision;
	if (revision == 0) /* the write is deferred until commit */
		PG_RETURN_NULL();
	PG_RETURN_INT64((int64) revision);
}

Datum paxos_put(PG_FUNCTION_ARGS)
{
	return put_argument(fcinfo, sql_text_argument);
}

Datum paxos_put_any(PG_FUNCTION_ARGS)
{
	return put_argument(fcinfo, sql_any_argument);
}

static Datum increment(FunctionCallInfo fcinfo, int key_position, int ttl_position)
{
	struct operation operation = {.kind = OPERATION_INCREMENT};
	TextArgument key = sql_text_argument(fcinfo, key_position, "key");
	TextArgument partition = sql_text_argument(fcinfo, 2, "partition");
	TextArgument request_id = sql_request_id_argument(fcinfo, 3);
	char amount[MAXINT8LEN + 1];
	struct operation_result sum;
	ClientResult result;
	uint32 at = 0;

	client_check_may_write("paxos_increment()");
	sql_require_argument(fcinfo, 1, "by");
	if (PG_NARGS() > 4)
		operation.ttl_ms = sql_ttl_argument(fcinfo, ttl_position);
	else
		sql_check_ttl_as_partition(partition);
	sql_operation_set_checked_key(&operation, partition, key);
	sql_operation_set_value(&operation,
							(TextArgument){amount, (uint32) pg_lltoa(PG_GETARG_INT64(1), amount)});
	result = sql_submit_operations(&operation, 1, request_id);
	if (!client_next_detail(&result, &at, &sum))
		elog(ERROR, "increment has no result");
	PG_RETURN_INT64(pg_strtoint64(pnstrdup(sum.row.value, sum.row.value_length)));
}

Datum paxos_increment(PG_FUNCTION_ARGS)
{
	return increment(fcinfo, 0, 4);
}

Datum paxos_increment_by_names(PG_FUNCTION_ARGS)
{
	return increment(fcinfo, 5, 0);
}

Datum paxos_delete(PG_FUNCTION_ARGS)
{
	struct operation operation = {.kind = OPERATION_DELETE};
	TextArgument key;
	TextArgument partition;
	TextArgument request_id;

	client_check_may_write("paxos_delete()");
	key = sql_text_argument(fcinfo, 0, "key");
	partition = sql_text_argument(fcinfo, 1, "partition");
	request_id = sql_request_id_argument(fcinfo, 2);
	sql_operation_set_checked_key(&operation, partition, key);
	PG_RETURN_BOOL(sql_submit_operations(&operation, 1, request_id).rows_removed > 0);
}

/* ---------------------------------------------------------------- many keys */

/* The last two arguments are the partition and the request ID. */
static Datum delete_range(FunctionCallInfo fcinfo, enum operation_kind kind, TextArgument start,
						  const TextArgument *end)
{
	struct operation operation = {.kind = (uint8) kind};
	TextArgument partition = sql_text_argument(fcinfo, PG_NARGS() - 2, "partition");
	TextArgument request_id = sql_request_id_argument(fcinfo, PG_NARGS() - 1);

	sql_operation_set_range(&operation, partition, start, end);
	PG_RETURN_INT64(sql_submit_operations(&operation, 1, request_id).rows_removed);
}

Datum paxos_delete_prefix(PG_FUNCTION_ARGS)
{
	client_check_may_write("paxos_delete_prefix()");
	return delete_range(fcinfo, OPERATION_DELETE_PREFIX, sql_text_argument(fcinfo, 0, "prefix"), NULL);
}

Datum paxos_delete_range(PG_FUNCTION_ARGS)
{
	TextArgument start = PG_ARGISNULL(0) ? (TextArgument){"", 0} : sql_text_argument(fcinfo, 0, "start_key");
	TextArgument end = PG_ARGISNULL(1) ? (TextArgument){"", 0} : sql_text_argument(fcinfo, 1, "end_key");

	client_check_may_write("paxos_delete_range()");
	return delete_range(fcinfo, OPERATION_DELETE_RANGE, start, PG_ARGISNULL(1) ? NULL : &end);
}

Datum paxos_clear(PG_FUNCTION_ARGS)
{
	struct operation operation = {.kind = OPERATION_CLEAR};
	TextArgument partition;
	TextArgument request_id;

	client_check_may_write("paxos_clear()");
	partition = sql_text_argument(fcinfo, 0, "partition");
	request_id = sql_request_id_argument(fcinfo, 1);
	sql_check_partition(partition);
	sql_operation_set_partition(&operation, partition);
	PG_RETURN_INT64(sql_submit_operations(&operation, 1, request_id).rows_removed);
}

/* Requiring the cluster's name guards against clearing the wrong cluster by mistake. */
Datum paxos_clear_all(PG_FUNCTION_ARGS)
{
	struct operation operation = {.kind = OPERATION_CLEAR_ALL};
	TextArgument name;
	TextArgument request_id;

	client_check_may_write("paxos_clear_all()");
	name = sql_text_argument(fcinfo, 0, "cluster_name");
	request_id = sql_request_id_argument(fcinfo, 1);
	sql_check_cluster_name(name);
	sql_operation_set_key(&operation, name);
	PG_RETURN_INT64(sql_submit_operations(&operation, 1, request_id).rows_removed);
}

/* A hash table entry that maps a key of a batch to the index of its operation. */
typedef struct BatchKey
{
	TextArgument key;
	uint32 operation;
} BatchKey;

static uint32 hash_batch_key(const void *key, Size size)
{
	const TextArgument *text = key;

	return hash_bytes((const unsigned char *) text->data, (int) text->length);
}

static int match_batch_keys(const void *a, const void *b, Size size)
{
	const TextArgument *x = a;
	const TextArgument *y = b;

	return x->length == y->length ? memcmp(x->data, y->data, x->length) : 1;
}

/* Builds one put per distinct key, with the last value given for it.  Returns the number of operations. */
static uint32 fill_batch(struct operation *operations, TextArgument partition, const TextArgument *keys,
						 const TextArgument *values, int n)
{
	HASHCTL control = {.keysize = sizeof(TextArgument),
					   .entrysize = sizeof(BatchKey),
					   .hash = hash_batch_key,
					   .match = match_batch_keys,
					   .hcxt = CurrentMemoryContext};
	HTAB *seen =
		hash_create("keys of a batch", n, &control, HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_CONTEXT);
	uint32 n_operations = 0;

	for (int i = 0; i < n; i++)
	{
		bool found;
		BatchKey *entry;

		sql_check_key(partition, keys[i]);
		entry = hash_search(seen, &keys[i], HASH_ENTER, &found);
		if (!found)
		{
			entry->operation = n_operations++;
			operations[entry->operation].kind = OPERATION_PUT;
			sql_operation_set_partition(&operations[entry->operation], partition);
			sql_operation_set_key(&operations[entry->operation], keys[i]);
		}
		sql_operation_set_value(&operations[entry->operation], values[i]);
	}
	hash_destroy(seen);
	return n_operations;
}

/*
 * Writes n keys (at least one) to a partition and returns the revision.  If a key is repeated, its last value wins.
 * Validates the keys, and raises 54000 if they do not fit in one command.
 */
static uint64 sql_submit_batch(TextArgument partition, const TextArgument *keys, const TextArgument *values,
							   int n, TextArgument request_id)
{
	struct operation *operations = MemoryContextAllocExtended(
		CurrentMemoryContext, sizeof(struct operation) * (Size) n, MCXT_ALLOC_ZERO | MCXT_ALLOC_HUGE);
	uint32 n_operations = fill_batch(operations, partition, keys, values, n);

	if (n_operations > COMMAND_OPERATIONS_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("too many keys in one batch"),
						errdetail("The batch has %u keys, and the limit is %d.", n_operations,
								  COMMAND_OPERATIONS_MAX),
						errhint("Split the batch. Each part is then atomic, but the whole is not.")));
	return sql_submit_operations(operations, n_operations, request_id).revision;
}

/*
 * The backup recipe of version 0.2.0 copies all of paxoskv.kv, and restores each partition with paxos_batch().  Since 0.3.0 the
 * table also holds the cluster's metadata, which must not be restored.  An error would abort the restore halfway, so only warn.
 */
static bool skips_own_partition(TextArgument partition)
{
	if (!is_internal_partition(partition.data, partition.length))
		return false;
	ereport(WARNING,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("partition \"%.*s\" is reserved for paxoskv", (int) partition.length, partition.data),
			 errdetail("The batch was not written.")));
	return true;
}

/* Returns NULL for an empty batch, because nothing is written and so there is no revision. */
Datum paxos_batch(PG_FUNCTION_ARGS)
{
	TextArgument *keys;
	TextArgument *values;
	TextArgument partition;
	TextArgument request_id;
	uint64 revision;
	int n_keys;
	int n_values;

	client_check_may_write("paxos_batch()");
	keys = sql_text_array_argument(fcinfo, 0, "keys", &n_keys);
	values = sql_text_array_argument(fcinfo, 1, "vals", &n_values);
	partition = sql_text_argument(fcinfo, 2, "partition");
	request_id = sql_request_id_argument(fcinfo, 3);
	if (n_keys != n_values)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("parameters \"%s\" and \"%s\" must have the same length", "keys", "vals"),
						errdetail("They have %d and %d elements.", n_keys, n_values)));
	sql_check_partition(partition);
	if (n_keys == 0 || skips_own_partition(partition))
		PG_RETURN_NULL();
	revision = sql_submit_batch(partition, keys, values, n_keys, request_id);
	if (revision == 0)
		PG_RETURN_NULL();
	PG_RETURN_INT64((int64) revision);
}

/* ---------------------------------------------------------------- paxos_batch_json() */

/*
 * paxos_batch_json() writes the members of a JSON object in one command.
 *
 * Strings are stored unquoted, and null is rejected.  Other values are stored as JSON, which is normalized for jsonb
 * input and verbatim for json and text.  PostgreSQL's json_each_text() and jsonb_each_text() do the parsing.
 */

PG_FUNCTION_INFO_V1(paxos_batch_json_jsonb);
PG_FUNCTION_INFO_V1(paxos_batch_json_json);
PG_FUNCTION_INFO_V1(paxos_batch_json_text);

/* The object's n keys and values, in order.  Keys can be repeated. */
typedef struct Pairs
{
	TextArgument *keys;
	TextArgument *values;
	int n;
	int capacity;
} Pairs;

static TextArgument copy_text(Datum datum)
{
	return sql_text_of_datum(PointerGetDatum(DatumGetTextPCopy(datum)));
}

static void *grow(void *array, int capacity)
{
	return repalloc_huge(array, sizeof(TextArgument) * (Size) capacity);
}

/* A JSON null is ambiguous: it could mean either no value or the string "null". */
static void refuse_null(TextArgument key)
{
	ereport(ERROR,
			(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
			 errmsg("parameter \"%s\" must not contain nulls", "pairs"),
			 errdetail("The value of key \"%.*s\" is null.", pg_mbcliplen(key.data, (int) key.length, 64),
					   key.data),
			 errhint("Remove the key, for example with jsonb_strip_nulls(), or use the string \"null\".")));
}

static void add_pair(Pairs *pairs, Datum key, Datum value, bool value_is_null)
{
	if (pairs->n == pairs->capacity)
	{
		pairs->capacity *= 2;
		pairs->keys = grow(pairs->keys, pairs->capacity);
		pairs->values = grow(pairs->values, pairs->capacity);
	}
	pairs->keys[pairs->n] = copy_text(key);
	if (value_is_null)
		refuse_null(pairs->keys[pairs->n]);
	pairs->values[pairs->n] = copy_text(value);
	pairs->n++;
}

/* Calls a set-returning function with one argument in materialize mode, as a FROM clause would. */
static void call_for_rows(Oid function, Datum argument, ReturnSetInfo *result)
{
	LOCAL_FCINFO(call, 1);
	FmgrInfo info;

	fmgr_info(function, &info);
	InitFunctionCallInfoData(*call, &info, 1, InvalidOid, NULL, (Node *) result);
	call->args[0].value = argument;
	call->args[0].isnull = false;
	memset(result, 0, sizeof(*result));
	result->type = T_ReturnSetInfo;
	result->econtext = CreateStandaloneExprContext();
	result->allowedModes = SFRM_Materialize;
	result->returnMode = SFRM_ValuePerCall;
	(void) FunctionCallInvoke(call);
	if (result->returnMode != SFRM_Materialize || result->setResult == NULL)
		elog(ERROR, "function %u did not return a result set", function);
}

static Pairs take_apart(Oid each_text, Datum object)
{
	Pairs pairs = {.capacity = 64};
	ReturnSetInfo result;
	TupleTableSlot *slot;

	pairs.keys = palloc(sizeof(TextArgument) * pairs.capacity);
	pairs.values = palloc(sizeof(TextArgument) * pairs.capacity);
	call_for_rows(each_text, object, &result);
	slot = MakeSingleTupleTableSlot(result.setDesc, &TTSOpsMinimalTuple);
	while (tuplestore_gettupleslot(result.setResult, true, false, slot))
	{
		slot_getallattrs(slot);
		add_pair(&pairs, slot->tts_values[0], slot->tts_values[1], slot->tts_isnull[1]);
	}
	ExecDropSingleTupleTableSlot(slot);
	tuplestore_end(result.setResult);
	FreeExprContext(result.econtext, true);
	return pairs;
}

static void check_object(PGFunction type_of, Datum json)
{
	char *type = TextDatumGetCString(DirectFunctionCall1(type_of, json));

	if (strcmp(type, "object") != 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("parameter \"%s\" must be a JSON object", "pairs"),
						errdetail("The value of \"%s\" has JSON type %s.", "pairs", type),
						errhint("Pass an object that maps each key to its value.")));
}

/* Returns NULL for an empty object, because nothing is written and so there is no revision. */
static Datum batch_json(FunctionCallInfo fcinfo, PGFunction to_json, PGFunction type_of, Oid each_text)
{
	TextArgument partition;
	TextArgument request_id;
	uint64 revision;
	Datum json;
	Pairs pairs;

	client_check_may_write("paxos_batch_json()");
	sql_require_argument(fcinfo, 0, "pairs");
	partition = sql_text_argument(fcinfo, 1, "partition");
	request_id = sql_request_id_argument(fcinfo, 2);
	sql_check_partition(partition);
	json = PG_GETARG_DATUM(0);
	if (to_json != NULL)
		json = DirectFunctionCall1(to_json, CStringGetDatum(TextDatumGetCString(json)));
	check_object(type_of, json);
	pairs = take_apart(each_text, json);
	if (pairs.n == 0)
		PG_RETURN_NULL();
	revision = sql_submit_batch(partition, pairs.keys, pairs.values, pairs.n, request_id);
	if (revision == 0 &&
		!deferred_writes_is_wanted()) /* it spans shards; a deferred batch has always returned 0 */
		PG_RETURN_NULL();
	PG_RETURN_INT64((int64) revision);
}

Datum paxos_batch_json_jsonb(PG_FUNCTION_ARGS)
{
	return batch_json(fcinfo, NULL, jsonb_typeof, F_JSONB_EACH_TEXT);
}

Datum paxos_batch_json_json(PG_FUNCTION_ARGS)
{
	return batch_json(fcinfo, NULL, json_typeof, F_JSON_EACH_TEXT);
}

Datum paxos_batch_json_text(PG_FUNCTION_ARGS)
{
	return batch_json(fcinfo, json_in, json_typeof, F_JSON_EACH_TEXT);
}
