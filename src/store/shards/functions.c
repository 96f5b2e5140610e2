/*
 * functions.c - METHOD_FUNCTION, by which leases, locks, watches and the history of keys work from any shard.
 *
 * That method's arguments are the function's name and its SQL arguments.  Each part of the reply is a row.  A value is 0 for NULL,
 * or 1 and its text; an interval is sent in binary and a timestamp as a number, because their text depends on settings.
 *
 * A read adds the number of rows that its query will use.  That is only a hint, since more rows do no harm: version 0.7.0 neither sends
 * nor reads it.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "executor/executor.h"
#include "funcapi.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "store/leases/lease.h"
#include "store/shards/functions.h"
#include "store/shared/clock.h"

/* A session that lets its locks expire never unlocks them, so the oldest are forgotten. */
#define HELD_LOCKS_MAX 10000

static const char *const forwarded_functions[] = {"paxos_watch",
												  "paxos_txn",
												  "paxos_lease",
												  "paxos_lease_put",
												  "paxos_keep_alive",
												  "paxos_keep_alive_many",
												  "paxos_end_lease",
												  "paxos_lock",
												  "paxos_try_lock",
												  "lease_of",
												  "paxos_ttl",
												  "paxos_history",
												  "paxos_as_of",
												  "paxos_as_of_time",
												  "paxos_watch_stream",
												  "paxos_lease_lock",
												  "paxos_lease_try_lock",
												  "paxos_lease_unlock"};

/* Set while a function runs for another shard: where a read leaves its verdict instead of being forwarded again. */
static enum shard_verdict *served_verdict = NULL;
static uint64 served_max_rows;

/* ---------------------------------------------------------------- values */

/* The overloads with these types convert their argument, and are sent as the variant that takes text. */
static bool is_sent_as_text(Oid type)
{
	return type == ANYELEMENTOID || type == CHAROID;
}

/* Nearly all columns are text or bigint, and looking up their I/O functions for each value would cost more than reading the rows. */
static void write_value(struct shard_writer *writer, Oid type, Datum value, bool is_null)
{
	char digits[MAXINT8LEN + 1];
	bool is_varlena;
	Oid output;

	shard_write_number(writer, !is_null);
	if (is_null)
		return;
	if (type == TEXTOID || type == INTERVALOID)
	{
		const bytea *bytes =
			DatumGetByteaPP(type == TEXTOID ? value : DirectFunctionCall1(interval_send, value));

		shard_write_text(writer, (struct shard_text){VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes)});
	}
	else if (type == INT8OID || type == TIMESTAMPTZOID)
		shard_write_text(writer,
						 (struct shard_text){digits, (uint32) pg_lltoa(DatumGetInt64(value), digits)});
	else
	{
		getTypeOutputInfo(type, &output, &is_varlena);
		shard_write_string(writer, OidOutputFunctionCall(output, value));
	}
}

static Datum read_value(struct shard_reader *reader, Oid type, bool *is_null)
{
	struct shard_text text;
	Oid parameter;
	Oid input;

	if ((*is_null = shard_read_number(reader) == 0))
		return (Datum) 0;
	text = shard_read_text(reader);
	shard_check_message(reader);
	if (type == INTERVALOID)
	{
		StringInfoData bytes = {.data = shard_text_copy(text), .len = (int) text.length};

		return DirectFunctionCall3(interval_recv, PointerGetDatum(&bytes), ObjectIdGetDatum(type),
								   Int32GetDatum(-1));
	}
	(void) pg_verify_mbstr(PG_UTF8, text.data, (int) text.length, false);
	if (type == TEXTOID)
		return PointerGetDatum(cstring_to_text_with_len(text.data, (int) text.length));
	if (type == INT8OID || type == TIMESTAMPTZOID)
		return Int64GetDatum(pg_strtoint64(shard_text_copy(text)));
	getTypeInputInfo(type, &input, &parameter);
	return OidInputFunctionCall(input, shard_text_copy(text), parameter, -1);
}

/* ---------------------------------------------------------------- calling a function */

/* The tuplestore can spill, so nothing else may grow with the number of rows. */
static void receive_row(struct shard_text part, void *argument)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv forwarded row", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	struct shard_reader reader = shard_reader_of(part);
	const ReturnSetInfo *result = argument;
	Datum values[FUNC_MAX_ARGS];
	bool nulls[FUNC_MAX_ARGS];

	for (int i = 0; i < result->setDesc->natts; i++)
		values[i] = read_value(&reader, TupleDescAttr(result->setDesc, i)->atttypid, &nulls[i]);
	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(memory);
}

/* A set-returning function must have set up its result. */
static ShardCall function_call(FunctionCallInfo fcinfo, const struct shard_member *shard, ShardEffect effect)
{
	ShardCall call = {.shard = shard, .method = METHOD_FUNCTION, .effect = effect, .needs_link = true};
	Oid *types;
	int n;

	(void) get_func_signature(fcinfo->flinfo->fn_oid, &types, &n);
	shard_write_string(&call.arguments, get_func_name(fcinfo->flinfo->fn_oid));
	for (int i = 0; i < n; i++)
		write_value(&call.arguments, is_sent_as_text(types[i]) ? TEXTOID : types[i], fcinfo->args[i].value,
					fcinfo->args[i].isnull);
	if (fcinfo->flinfo->fn_retset)
	{
		call.on_part = receive_row;
		call.argument = fcinfo->resultinfo;
	}
	shards_count(COUNT_FORWARDED);
	return call;
}

/* Leaves the function's result in the reader. */
static void note_function_reply(ShardCall *call)
{
	(void) shard_read_verdict(&call->reply);
	if (shard_read_number(&call->reply) != 0)
		command_note_forwarded();
}

bool shard_leases_are_elsewhere(void)
{
	const ShardState *state = shards_use() != SHARDS_ABSENT ? shard_active_state() : NULL;

	return state != NULL && !shard_is_first(state);
}

Datum shard_ask_first(FunctionCallInfo fcinfo)
{
	ShardCall call = function_call(fcinfo, &shard_require_state()->directory->members[0], EFFECT_NONE);

	(void) shard_call(&call);
	note_function_reply(&call);
	return read_value(&call.reply, get_func_rettype(fcinfo->flinfo->fn_oid), &fcinfo->isnull);
}

Datum shard_call_first(FunctionCallInfo fcinfo, TextArgument request_id, bool may_block)
{
	ShardCall call;

	client_check_write_allowed();
	if (fcinfo->flinfo->fn_retset)
		InitMaterializedSRF(fcinfo, 0);
	call = function_call(fcinfo, &shard_require_state()->directory->members[0], EFFECT_WRITE);
	call.may_block = may_block;
	if (request_id.length > 0)
		call.request_id = pnstrdup(request_id.data, request_id.length);
	(void) shard_call(&call);
	note_function_reply(&call);
	if (fcinfo->flinfo->fn_retset)
		PG_RETURN_NULL();
	return read_value(&call.reply, get_func_rettype(fcinfo->flinfo->fn_oid), &fcinfo->isnull);
}

/* ---------------------------------------------------------------- locks */

/* The locks that this session has taken in the first shard.  A link may end at any time, so its session there cannot keep them. */
typedef struct HeldLock
{
	uint64 token;
	uint64 holder;           /* see lease_holder() */
	uint64 ttl_ms;           /* 0 if the outcome of changing it is unknown */
	TimestampTz transaction; /* the start of the one that took it */
	char name[FLEXIBLE_ARRAY_MEMBER];
} HeldLock;

static List *held_locks = NIL;

static void forget_held_lock(HeldLock *held)
{
	held_locks = list_delete_ptr(held_locks, held);
	command_holds_forwarded_locks = held_locks != NIL;
	lease_release_elsewhere(held->holder);
	pfree(held);
}

/* Returns NULL if this session has not taken the lock, or has run DISCARD ALL since. */
static HeldLock *find_held_lock(TextArgument name)
{
	ListCell *cell;

	while (held_locks != NIL && ((HeldLock *) linitial(held_locks))->holder != lease_holder())
		forget_held_lock(linitial(held_locks));
	foreach (cell, held_locks)
	{
		HeldLock *held = lfirst(cell);

		if (compare_bytes(held->name, (uint32) strlen(held->name), name.data, name.length) == 0)
			return held;
	}
	return NULL;
}

static void note_held_lock(TextArgument name, uint64 token, uint64 ttl_ms)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	HeldLock *held = palloc0(sizeof(*held) + name.length + 1);

	held->token = token;
	held->holder = lease_hold_elsewhere();
	held->ttl_ms = ttl_ms;
	held->transaction = GetCurrentTransactionStartTimestamp();
	memcpy(held->name, name.data, name.length);
	held_locks = lappend(held_locks, held);
	command_holds_forwarded_locks = true;
	if (list_length(held_locks) > HELD_LOCKS_MAX)
		forget_held_lock(linitial(held_locks));
	MemoryContextSwitchTo(caller);
}

/* Calls paxos_keep_alive() or paxos_end_lease().  Returns false if the lease had ended. */
static bool call_on_lease(const char *function, uint64 lease)
{
	ShardCall call = {.shard = &shard_require_state()->directory->members[0],
					  .method = METHOD_FUNCTION,
					  .effect = EFFECT_WRITE,
					  .needs_link = true};
	bool ends = strcmp(function, "paxos_end_lease") == 0;
	bool is_null;

	client_check_write_allowed();
	shard_write_string(&call.arguments, function);
	write_value(&call.arguments, INT8OID, UInt64GetDatum(lease), false);
	if (ends)
		write_value(&call.arguments, TEXTOID, (Datum) 0, true);
	if (!shard_try_call(&call) && call.sqlstate == ERRCODE_UNDEFINED_OBJECT)
		return false;
	if (call.status != CALL_ANSWERED)
		shard_raise_failure(&call);
	note_function_reply(&call);
	return !ends || DatumGetBool(read_value(&call.reply, BOOLOID, &is_null));
}

void shard_serve_relock(struct shard_reader *arguments, ShardReply *reply)
{
	struct shard_text name = shard_read_text(arguments);
	uint64 token = shard_read_number(arguments);
	uint64 ttl_ms = shard_read_number(arguments);

	arguments->failed |= name.length == 0 || ttl_ms == 0;
	shard_check_message(arguments);
	client_check_may_write("paxos_lock()");
	shard_write_number(&reply->fields,
					   lock_acquire_again((TextArgument){name.data, name.length}, token, ttl_ms));
}

/* Returns false if the lock has ended.  With the same TTL this is a keep-alive. */
static bool lock_again(HeldLock *held, uint64 ttl_ms)
{
	ShardCall call = {.shard = &shard_require_state()->directory->members[0],
					  .method = METHOD_RELOCK,
					  .effect = EFFECT_WRITE,
					  .needs_link = true};
	uint64 old_ttl_ms = held->ttl_ms;

	if (old_ttl_ms == ttl_ms)
		return call_on_lease("paxos_keep_alive", held->token);
	client_check_write_allowed();
	shard_write_string(&call.arguments, held->name);
	shard_write_number(&call.arguments, held->token);
	shard_write_number(&call.arguments, ttl_ms);
	held->ttl_ms = 0;
	if (!shard_try_call(&call))
	{
		if (call.status != CALL_LOST)
			held->ttl_ms = old_ttl_ms;
		shard_raise_failure(&call);
	}
	if (shard_read_number(&call.reply) == 0)
		return false;
	command_note_forwarded();
	held->ttl_ms = ttl_ms;
	return true;
}

/* As in the first shard, a lock with a TTL is reentrant only within the transaction that took it. */
Datum shard_lock_in_first(FunctionCallInfo fcinfo, TextArgument name, uint64 ttl_ms, bool waits)
{
	HeldLock *held = find_held_lock(name);
	Datum token;

	if (held != NULL && held->transaction == GetCurrentTransactionStartTimestamp() &&
		lock_again(held, ttl_ms))
		return UInt64GetDatum(held->token);
	if (held != NULL)
		forget_held_lock(held);
	token = shard_call_first(fcinfo, (TextArgument){0}, waits);
	if (!fcinfo->isnull)
		note_held_lock(name, DatumGetUInt64(token), ttl_ms);
	return token;
}

/* If the call fails, the lock stays on the list, so that it can be repeated. */
bool shard_unlock_in_first(TextArgument name)
{
	HeldLock *held = find_held_lock(name);
	bool was_held;

	if (held == NULL)
		return false;
	was_held = call_on_lease("paxos_end_lease", held->token);
	forget_held_lock(held);
	return was_held;
}

/* ---------------------------------------------------------------- reads of one shard's keys */

/* The other shard must use this session's default level, and not its own. */
static bool read_elsewhere(FunctionCallInfo fcinfo, const struct shard_member *shard, const ShardRead *wanted,
						   NullableDatum *result)
{
	NullableDatum *level = &fcinfo->args[PG_NARGS() - 1];
	NullableDatum given = *level;
	struct shard_map own;
	ShardCall call;

	if (given.isnull)
		*level = (NullableDatum){
			CStringGetTextDatum(GetConfigOption("paxoskv.read_consistency", false, false)), false};
	call = function_call(fcinfo, shard, EFFECT_NONE);
	*level = given;
	shard_write_number(&call.arguments, wanted->max_rows);
	if (shard_read_verdict(shard_call(&call)) != SHARD_DONE)
	{
		own = shard_map_read(&call.reply);
		shard_learn(shard->name, &own, &wanted->span);
		return false;
	}
	(void) shard_read_number(&call.reply); /* whether it has applied a command */
	if (result != NULL)
		result->value = read_value(&call.reply, get_func_rettype(fcinfo->flinfo->fn_oid), &result->isnull);
	return true;
}

static bool try_read(FunctionCallInfo fcinfo, const ShardRead *wanted, bool (*read_here)(void *argument),
					 void *argument, NullableDatum *result)
{
	const ShardState *state = shard_require_state();
	const struct shard_span *span = &wanted->span;
	const char *owner = shard_map_owns_all(&state->own, state->self.name, span)
							? state->self.name
							: shard_map_owner(&state->routes, span, NULL);

	if (owner == NULL)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("%s() cannot span several shards", get_func_name(fcinfo->flinfo->fn_oid)),
						errdetail("Each shard counts its own revisions."),
						errhint("Use a longer prefix that lies in one row of paxoskv.ranges, or move the "
								"partition to one shard.")));
	if (strcmp(owner, state->self.name) != 0)
		return read_elsewhere(fcinfo, shard_directory_member(state->directory, owner), wanted, result);
	if (read_here(argument))
		return true;
	state = shard_require_state();
	shard_learn(state->self.name, &state->own, span);
	return false;
}

void shard_route_read(FunctionCallInfo fcinfo, ShardRead *wanted, bool (*read_here)(void *argument),
					  void *argument, NullableDatum *result)
{
	ShardRetry retry;

	if (served_verdict != NULL)
	{
		wanted->max_rows = served_max_rows;
		*served_verdict = read_here(argument) ? SHARD_DONE : SHARD_NOT_HERE;
		return;
	}
	if (shard_read_seems_local(wanted) && read_here(argument))
		return;
	retry = shard_retry_begin(REFUSED_READ);
	for (uint64 begun_ms = clock_ms(); !try_read(fcinfo, wanted, read_here, argument, result);
		 begun_ms = clock_ms())
	{
		retry.deadline += clock_ms() - begun_ms; /* the range may have left in the middle of a long wait */
		shard_retry_wait(&retry, SHARD_NOT_HERE);
	}
	shard_retry_end(&retry);
}

/* ---------------------------------------------------------------- serving a function */

static bool is_overload(const FormData_pg_proc *function)
{
	for (int i = 0; i < function->pronargs; i++)
		if (is_sent_as_text(function->proargtypes.values[i]))
			return true;
	return false;
}

/* Anybody who may create functions could have made one with the same name. */
static Oid find_function(const char *name)
{
	Oid extension = get_extension_oid(PAXOSKV_EXTENSION, false);
	Oid found = InvalidOid;

	for (size_t i = 0; i < lengthof(forwarded_functions); i++)
		if (strcmp(name, forwarded_functions[i]) == 0)
		{
			CatCList *candidates = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum(name));

			for (int j = 0; j < candidates->n_members; j++)
			{
				Form_pg_proc function = (Form_pg_proc) GETSTRUCT(&candidates->members[j]->tuple);

				if (!is_overload(function) &&
					getExtensionOfObject(ProcedureRelationId, function->oid) == extension)
					found = function->oid;
			}
			ReleaseSysCacheList(candidates);
		}
	shard_check_message(&(struct shard_reader){.failed = !OidIsValid(found)});
	return found;
}

static void send_rows(const ReturnSetInfo *result, ShardReply *reply)
{
	TupleTableSlot *slot = MakeSingleTupleTableSlot(result->setDesc, &TTSOpsMinimalTuple);
	struct shard_writer row = {0};

	while (tuplestore_gettupleslot(result->setResult, true, false, slot))
	{
		slot_getallattrs(slot);
		for (int i = 0; i < result->setDesc->natts; i++)
			write_value(&row, TupleDescAttr(result->setDesc, i)->atttypid, slot->tts_values[i],
						slot->tts_isnull[i]);
		shard_reply_part(reply, &row);
	}
	ExecDropSingleTupleTableSlot(slot);
	tuplestore_end(result->setResult);
}

void shard_serve_function(struct shard_reader *arguments, ShardReply *reply)
{
	static enum shard_verdict verdict;
	const char *name = shard_read_string(arguments);
	Oid function = find_function(name);
	ReturnSetInfo result = {
		.type = T_ReturnSetInfo, .econtext = CreateStandaloneExprContext(), .allowedModes = SFRM_Materialize};
	uint64 applied = client_commands_applied();
	LOCAL_FCINFO(call, FUNC_MAX_ARGS);
	FmgrInfo info;
	Datum value;
	Oid *types;
	int n;
	Oid result_type = get_func_signature(function, &types, &n);

	fmgr_info(function, &info);
	InitFunctionCallInfoData(*call, &info, (short) n, InvalidOid, NULL, (Node *) &result);
	for (int i = 0; i < n; i++)
		call->args[i].value = read_value(arguments, types[i], &call->args[i].isnull);
	served_max_rows = shard_reader_has_more(arguments) ? shard_read_number(arguments) : PG_UINT64_MAX;
	shard_check_message(arguments);
	verdict = SHARD_DONE;
	served_verdict = &verdict;
	value = FunctionCallInvoke(call);
	if (info.fn_retset)
		send_rows(&result, reply);
	shard_reply_verdict(reply, verdict);
	if (verdict == SHARD_DONE)
		shard_write_number(&reply->fields, client_commands_applied() > applied);
	if (!info.fn_retset)
		write_value(&reply->fields, result_type, value, call->isnull);
}

void shard_end_function(void)
{
	served_verdict = NULL;
}
