/*
 * watch.c - paxos_watch() and paxos_watch_stream(): what has happened to keys since a revision, now or as soon as something does.
 *
 * shared/watch_answer.c decides what the rows of an answer are.  This file is its host: arguments, the table, the wait, the result.  A stream
 * is a series of such answers, which api/row_stream.c sends to the client.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_collation_d.h"
#include "catalog/pg_operator_d.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "utils/tuplesort.h"

#include "pg_compat.h"
#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/api/row_stream.h"
#include "store/catalog/caller.h"
#include "store/catalog/history_rows.h"
#include "store/catalog/kv_scan.h"
#include "store/client/privileges.h"
#include "store/client/request.h"
#include "store/client/row_limit.h"
#include "store/client/watch_wait.h"
#include "store/shards/functions.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/watch_answer.h"

PG_FUNCTION_INFO_V1(paxos_watch);
PG_FUNCTION_INFO_V1(paxos_watch_stream);

enum
{
	ARGUMENT_AFTER,
	ARGUMENT_PREFIX,
	ARGUMENT_MAX_WAIT,
	ARGUMENT_PARTITION,
	ARGUMENT_CONSISTENCY
};

enum
{
	COLUMN_KIND,
	COLUMN_REVISION,
	COLUMN_KEY,
	COLUMN_VALUE,
	COLUMN_CREATE_REVISION,
	COLUMN_SEEN,
	COLUMN_CONSISTENT,
	WATCH_COLUMNS
};

/* An answer ends at the revision in which it gets larger than that. */
#define ANSWER_BYTES (16u << 20)
#define ANSWER_ROWS 100000
/* A year. */
#define MAX_WAIT_MS (366 * 86400000.0)

typedef struct Watch
{
	const char *function; /* for messages */
	WatchedKeys keys;
	KeyRange *ranges; /* one for each prefix */
	ReturnSetInfo *result;
	MemoryContext row_memory;
	WatchWait wait;
	uint64 deadline;
	bool is_stream;      /* that sends to this backend's own client */
	bool is_confirmed;   /* H4: the read has been made, */
	uint64 confirmed_ms; /* at this time */
	int64 after;         /* negative if the watcher knows nothing yet */
	ShardRead wanted;
	uint64 layout;
	bool was_interrupted; /* by a change of the ranges, or to read the history */
	uint64 since;         /* N12: from which revision this shard has owned the keys */
} Watch;

/* ---------------------------------------------------------------- shards */

/* Returns false if the keys are in another shard. */
static bool is_owned(const Watch *watch, uint64 *since)
{
	const ShardState *state = shard_state();
	const char *owner;

	*since = 0;
	if (state == NULL || is_members_partition(watch->keys.partition.data, watch->keys.partition.length))
		return true;
	owner = shard_map_owner(&state->own, &watch->wanted.span, since);
	return owner != NULL && strcmp(owner, state->self.name) == 0 && shard_is_attached(state);
}

static bool is_still_owned(const Watch *watch)
{
	uint64 since;

	return is_owned(watch, &since) && since == watch->since;
}

/* ---------------------------------------------------------------- rows */

static void add_text(RowBuilder *row, const char *bytes, uint32 length)
{
	if (bytes == NULL)
		row_add_null(row);
	else
		row_add_bytes_as_text(row, bytes, length);
}

/* The values last until the next call. */
static void form_row(const Watch *watch, const WatchRow *event, uint64 seen, RowBuilder row)
{
	MemoryContext caller = MemoryContextSwitchTo(watch->row_memory);

	MemoryContextReset(watch->row_memory);
	row_add_text_or_null(&row, event->kind);
	row_add_int64_or_null(&row, event->revision);
	add_text(&row, event->key, event->key_length);
	add_text(&row, event->value, event->value_length);
	row_add_int64_or_null(&row, event->create_revision);
	row_add_int64_or_null(&row, seen);
	/* Any other row is in the middle of a listing or of a revision. */
	if (row.n < watch->result->setDesc->natts) /* Extension 0.7.0 lacks this column. */
		row_add_bool(&row, seen != 0 && seen >= event->revision);
	MemoryContextSwitchTo(caller);
}

static bool wants_more(const Watch *watch)
{
	return !row_limit_is_reached(watch->result, watch->wanted.max_rows);
}

static void give_row(WatchAnswer *answer, const WatchRow *event, uint64 seen)
{
	const Watch *watch = answer->context;
	Datum values[WATCH_COLUMNS];
	bool nulls[WATCH_COLUMNS];

	/* This also drops the last row of a listing that was cut short, whose "seen" would claim that it is complete. */
	if (!wants_more(watch))
		return;
	form_row(watch, event, seen, (RowBuilder){values, nulls, 0});
	tuplestore_putvalues(watch->result->setResult, watch->result->setDesc, values, nulls);
}

static void forget_rows(WatchAnswer *answer)
{
	const Watch *watch = answer->context;

	tuplestore_clear(watch->result->setResult);
}

/* ---------------------------------------------------------------- the table */

/* H3: the rows and the revision that they are as of come from one snapshot.  Returns that revision, or 0 if read() fails. */
static uint64 read_in_snapshot(WatchAnswer *answer, bool (*read)(WatchAnswer *answer))
{
	Relation table = store_open_table("kv");
	uint64 revision;

	PushActiveSnapshot(GetLatestSnapshot());
	revision = read(answer) ? shard_applied_revision() : 0;
	PopActiveSnapshot();
	table_close(table, AccessShareLock);
	return revision;
}

/* Each key as a put of the revision that it has. */
static bool list_rows(WatchAnswer *answer)
{
	const Watch *watch = answer->context;
	KvScan scan;

	for (int i = 0; i < watch->keys.n_prefixes; i++)
	{
		kv_scan_begin(&scan, &watch->ranges[i], GetActiveSnapshot());
		while (wants_more(watch) && kv_scan_next(&scan))
			watch_answer_list(answer,
							  (WatchRow){"put", DatumGetUInt64(scan.columns[KV_REVISION - 1]), scan.key,
										 kv_scan_value(&scan), scan.key_length, scan.value_length,
										 DatumGetUInt64(scan.columns[KV_CREATE_REVISION - 1])});
		kv_scan_end(&scan);
	}
	return true;
}

static uint64 list_keys(WatchAnswer *answer)
{
	return read_in_snapshot(answer, list_rows);
}

/* ---------------------------------------------------------------- the history */

/* The changes after a revision, as rows of the result. */
typedef struct Recall
{
	const Watch *watch;
	uint64 after;
	Tuplesortstate *sort;
	TupleTableSlot *slot;
	bool has_gap;
} Recall;

static bool sort_change(const KeyChange *change, void *argument)
{
	Recall *recall = argument;
	const struct key_state *state = change->after.exists ? &change->after : &change->before;
	WatchRow row = {.kind = change->after.exists ? "put" : "delete",
					.revision = change->revision,
					.key = change->key,
					.value = state->value,
					.key_length = change->key_length,
					.value_length = state->value_length,
					.create_revision = state->create_revision};

	if (change->revision <= recall->after)
		return true;
	recall->has_gap |= !change->is_recorded;
	ExecClearTuple(recall->slot);
	form_row(recall->watch, &row, 0, (RowBuilder){recall->slot->tts_values, recall->slot->tts_isnull, 0});
	tuplesort_puttupleslot(recall->sort, ExecStoreVirtualTuple(recall->slot));
	return !recall->has_gap;
}

static WatchRow row_of_slot(TupleTableSlot *slot)
{
	const Datum *values = slot->tts_values;
	const text *key;
	const text *value;

	slot_getallattrs(slot);
	key = DatumGetTextPP(values[COLUMN_KEY]);
	value = DatumGetTextPP(values[COLUMN_VALUE]);
	return (WatchRow){.kind = *VARDATA_ANY(DatumGetTextPP(values[COLUMN_KIND])) == 'p' ? "put" : "delete",
					  .revision = DatumGetUInt64(values[COLUMN_REVISION]),
					  .key = VARDATA_ANY(key),
					  .value = VARDATA_ANY(value),
					  .key_length = VARSIZE_ANY_EXHDR(key),
					  .value_length = VARSIZE_ANY_EXHDR(value),
					  .create_revision = DatumGetUInt64(values[COLUMN_CREATE_REVISION])};
}

/* N14: a shard that was restored has lost changes that the watcher may have seen, and no history records that. */
static bool may_be_lost(const Watch *watch, uint64 revision)
{
	return revision < watch->since &&
		   revision < strtou64(shard_row_read(SHARD_FLOOR, GetActiveSnapshot()).value.data, NULL, 10);
}

static bool has_history_after(const Watch *watch, uint64 revision)
{
	for (int i = 0; i < watch->keys.n_prefixes; i++)
	{
		const KeptHistory *kept = history_covering(&watch->ranges[i]);

		if (kept == NULL || kept->floor > revision)
			return false;
	}
	return !may_be_lost(watch, revision);
}

static bool recall_rows(WatchAnswer *answer)
{
	Watch *watch = answer->context;
	Recall recall = {.watch = watch, .after = answer->seen};
	AttrNumber columns[] = {COLUMN_REVISION + 1, COLUMN_KEY + 1};
	Oid operators[] = {Int8LessOperator, TextLessOperator};
	Oid collations[] = {InvalidOid, C_COLLATION_OID};
	bool nulls_first[] = {false, false};
	/* K13: this shard has recorded every change since it took over the keys.  Only a key's row shows that its former owner missed one. */
	HistoryScope scope = recall.after >= watch->since ? RECORDED_KEYS : ALL_KEYS;

	if (!has_history_after(watch, recall.after))
		return false;
	recall.slot = MakeSingleTupleTableSlot(watch->result->setDesc, &TTSOpsMinimalTuple);
	recall.sort = tuplesort_begin_heap(watch->result->setDesc, lengthof(columns), columns, operators,
									   collations, nulls_first, work_mem, NULL, TUPLESORT_NONE);
	for (int i = 0; i < watch->keys.n_prefixes; i++)
		history_walk(&watch->ranges[i], recall.after, HISTORY_END, scope, sort_change, &recall);
	tuplesort_performsort(recall.sort);
	while (!recall.has_gap && tuplesort_gettupleslot(recall.sort, true, false, recall.slot, NULL) &&
		   watch_answer_recall(answer, row_of_slot(recall.slot)))
		CHECK_FOR_INTERRUPTS();
	ExecDropSingleTupleTableSlot(recall.slot);
	tuplesort_end(recall.sort);
	/* A watcher that has missed nothing goes on to wait. */
	watch->was_interrupted = !recall.has_gap && answer->rows == 0 && clock_ms() < watch->deadline;
	return !recall.has_gap;
}

static uint64 recall_changes(WatchAnswer *answer)
{
	return read_in_snapshot(answer, recall_rows);
}

/* ---------------------------------------------------------------- the answer */

static bool wait_for_change(WatchAnswer *answer)
{
	Watch *watch = answer->context;
	bool is_called;

	/* Apply wakes all watchers when the ranges have changed.  The wait must not look at any table (H6). */
	watch->was_interrupted =
		shards_use() == SHARDS_PRESENT && pg_atomic_read_u64(&paxos_shared->shards.layout) != watch->layout;
	if (watch->was_interrupted || primary_awaits_session())
		return false;
	/* H4: all watchers are woken when the node begins to refuse reads. */
	if (watch->wanted.level != READ_LOCAL)
		request_check_admission(REQUEST_READ, false);
	is_called = watch_wait(&watch->wait, watch->deadline);
	if (watch->wait.quiet.revision > answer->seen)
	{
		answer->seen = watch->wait.quiet.revision;
		*answer->cursor = watch->wait.quiet;
	}
	return is_called;
}

/* Returns the last "seen".  Not inlined: gcc warns of variables that live across the jump. */
static pg_noinline uint64 give_answer(Watch *watch, int64 after)
{
	static const WatchHost host = {give_row, forget_rows, list_keys, wait_for_change, recall_changes};
	static WatchCursor cursor;
	const EState *query = watch->result->econtext->ecxt_estate;
	/* A stream's client does not hold a whole answer, and cutting one would only have the history sorted again for the rest. */
	WatchAnswer answer = {.host = &host,
						  .context = watch,
						  .cursor = &cursor,
						  .keys = watch->keys,
						  .max_bytes = watch->is_stream ? PG_UINT64_MAX : ANSWER_BYTES,
						  .max_rows =
							  watch->is_stream ? PG_UINT64_MAX : Min(watch->wanted.max_rows, ANSWER_ROWS),
						  .since = watch->since};

	/* A transaction block may hold locks that apply needs (W24), so its wait stays short. */
	watch_wait_begin(&watch->wait, &watch->keys,
					 watch->is_stream || (query != NULL && !IsTransactionBlock() &&
										  client_can_hide_snapshot(query->es_plannedstmt)));
	PG_ENSURE_ERROR_CLEANUP(watch_wait_failed, PointerGetDatum(&watch->wait));
	{
		watch_answer(&answer, after);
	}
	PG_END_ENSURE_ERROR_CLEANUP(watch_wait_failed, PointerGetDatum(&watch->wait));
	watch_wait_end(&watch->wait);
	return answer.seen;
}

/* ---------------------------------------------------------------- one answer, in any shard */

static void check_state(const Watch *watch)
{
	/* A call from another shard has this server's default isolation level, and waits for a second at most. */
	if (IsolationUsesXactSnapshot() && !caller_is_remote())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("%s cannot run in a REPEATABLE READ or SERIALIZABLE transaction", watch->function),
				 errdetail("The transaction's snapshot would hold back VACUUM during the wait."),
				 errhint("Call %s before BEGIN, under READ COMMITTED.", watch->function)));
	if (watch_ring() == NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("watches are disabled on this node"), errdetail("paxoskv.watch_buffer is 0."),
						errhint("Set it to a few megabytes and restart the server.")));
}

static void check_privileges(const Watch *watch)
{
	for (int i = 0; i < watch->keys.n_prefixes; i++)
		privileges_check_range(&watch->ranges[i]);
}

/*
 * H4.  What was seen elsewhere may not be applied here yet, nor what was seen here just when it was committed.  A confirmed read
 * has waited for all that there is, but a stream's later answers make none.
 */
static void wait_for_revision(bool has_confirmed_read, int64 after)
{
	uint64 applied = client_applied_revision();

	if (after <= (int64) applied)
		return;
	if (has_confirmed_read)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("revision %lld does not exist yet in this cluster", (long long) after),
						errdetail("This node has applied through slot %llu.", (unsigned long long) applied),
						errhint("Pass NULL to restart the watch from the current state.")));
	(void) client_wait_for_revision((uint64) after);
}

/*
 * The owner is checked before and after the answer is put together.  So no watcher is told a revision of this shard from after the
 * release, which could be above the next owner's (N12).
 */
static bool watch_here(void *argument)
{
	Watch *watch = argument;
	int64 after = watch->after;
	bool reads = !watch->is_confirmed;

	if (reads)
	{
		(void) client_wait_for_read(watch->wanted.level);
		watch->confirmed_ms = clock_ms();
	}
	watch->is_confirmed = true;
	/* Only apply fills the ring. */
	if (after >= 0 && RecoveryInProgress())
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot watch for changes on a standby"),
						paxoskv_physical ? errhint("Connect to the primary, or as a relayed role.")
										 : errhint("Connect to a node of the cluster.")));
	for (;;)
	{
		uint64 seen;

		tuplestore_clear(watch->result->setResult);
		watch->was_interrupted = false;
		watch->layout = pg_atomic_read_u64(&paxos_shared->shards.layout);
		if (!is_owned(watch, &watch->since))
			return false;
		/*
		 * An earlier owner's revision only calls for a look at the table.  It can be above the revision that apply has published, because
		 * the takeover that raises this shard's revisions is visible a moment sooner.
		 */
		if (watch->after >= (int64) watch->since)
			wait_for_revision(reads && watch->wanted.level == READ_LINEARIZABLE, watch->after);
		check_state(watch);
		/* H12: until the first revision after a recovery exists, every answer would be another listing. */
		if (client_applied_revision() < pg_atomic_read_u64(&watch_ring()->line_start))
			(void) client_wait_for_revision(pg_atomic_read_u64(&watch_ring()->line_start));
		check_privileges(watch);
		seen = give_answer(watch, after);
		if (!is_still_owned(watch))
			continue;
		if (!watch->was_interrupted)
			break;
		after = (int64) seen; /* an interrupted answer has no changes */
	}
	/* No row has been sent yet, and the privilege may have been revoked during the wait. */
	check_privileges(watch);
	return true;
}

/* ---------------------------------------------------------------- the functions */

static uint64 max_wait_ms(FunctionCallInfo fcinfo)
{
	const Interval *wait;
	double ms; /* an interval may be longer than a clock can show */

	sql_require_argument(fcinfo, ARGUMENT_MAX_WAIT, "max_wait");
	wait = PG_GETARG_INTERVAL_P(ARGUMENT_MAX_WAIT);
	ms = (double) wait->time / 1000 +
		 (wait->day + (double) wait->month * DAYS_PER_MONTH) * (SECS_PER_DAY * 1000.0);
	return (uint64) Min(Max(ms, 0), MAX_WAIT_MS);
}

/* Reads the other arguments, and sets up the result. */
static void begin_watch(Watch *watch, FunctionCallInfo fcinfo)
{
	TextArgument partition = sql_text_argument(fcinfo, ARGUMENT_PARTITION, "partition");
	const WatchBytes *prefixes = watch->keys.prefixes;
	int n = watch->keys.n_prefixes;

	sql_check_partition(partition);
	watch->keys.partition = (WatchBytes){partition.data, partition.length};
	watch->deadline = clock_ms() + max_wait_ms(fcinfo);
	client_require_database();
	InitMaterializedSRF(fcinfo, 0);
	watch->result = (ReturnSetInfo *) fcinfo->resultinfo;
	watch->row_memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv watch row", ALLOCSET_DEFAULT_SIZES);
	watch->after = PG_ARGISNULL(ARGUMENT_AFTER) ? -1 : PG_GETARG_INT64(ARGUMENT_AFTER);
	watch->wanted.level = sql_consistency_argument(fcinfo, ARGUMENT_CONSISTENCY);
	watch->wanted.max_rows = row_limit_of_call(fcinfo, InvalidAttrNumber);
	watch->ranges = palloc(n * sizeof(KeyRange));
	for (int i = 0; i < n; i++)
		watch->ranges[i] =
			key_range_of_prefix(partition.data, partition.length, prefixes[i].data, prefixes[i].length);
	watch->wanted.span = shard_span_of_range(&watch->ranges[0]);
	watch->wanted.span.end = shard_span_of_range(&watch->ranges[n - 1]).end;
}

Datum paxos_watch(PG_FUNCTION_ARGS)
{
	TextArgument prefix = sql_text_argument(fcinfo, ARGUMENT_PREFIX, "prefix");
	WatchBytes watched = {prefix.data, prefix.length};
	Watch watch = {.function = "paxos_watch()", .keys = {.prefixes = &watched, .n_prefixes = 1}};

	begin_watch(&watch, fcinfo);
	shard_route_read(fcinfo, &watch.wanted, watch_here, &watch, NULL);
	MemoryContextDelete(watch.row_memory);
	/* A client that does not read the answer must hold up neither VACUUM nor a transfer. */
	if (watch.wait.hidden)
		client_give_up_snapshot();
	PG_RETURN_NULL();
}

static int compare_prefixes(const void *a, const void *b)
{
	const WatchBytes *one = a;
	const WatchBytes *other = b;

	return compare_bytes(one->data, one->length, other->data, other->length);
}

/* A prefix that begins with another one is dropped, so that no key is listed twice. */
static WatchedKeys read_prefixes(FunctionCallInfo fcinfo)
{
	int n;
	const TextArgument *given = sql_text_array_argument(fcinfo, ARGUMENT_PREFIX, "prefixes", &n);
	WatchBytes *prefixes = palloc(n * sizeof(*prefixes));
	int n_kept = 1;

	if (n == 0 || n > WATCH_PREFIXES_MAX)
		ereport(ERROR,
				(errcode(n == 0 ? ERRCODE_INVALID_PARAMETER_VALUE : ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("cannot watch %d prefixes", n),
				 errdetail("A stream follows 1 to %d prefixes.", WATCH_PREFIXES_MAX),
				 errhint("A shorter prefix covers more keys, and an empty one covers the partition.")));
	for (int i = 0; i < n; i++)
		prefixes[i] = (WatchBytes){given[i].data, given[i].length};
	qsort(prefixes, n, sizeof(*prefixes), compare_prefixes);
	for (int i = 1; i < n; i++)
	{
		WatchBytes last = prefixes[n_kept - 1];

		if (prefixes[i].length < last.length || memcmp(prefixes[i].data, last.data, last.length) != 0)
			prefixes[n_kept++] = prefixes[i];
	}
	return (WatchedKeys){.prefixes = prefixes, .n_prefixes = n_kept};
}

/* Gets the next answer and sends it.  Returns false if the stream has to end, so that the client can repeat the call in time or elsewhere. */
static bool stream_answer(Watch *watch, FunctionCallInfo fcinfo, RowStream *stream, uint64 wait_ms)
{
	Interval wait = {.time = (TimeOffset) watch_wait_time_left(watch->deadline) * 1000};
	bool is_sent = false;
	TupleTableSlot *row;
	bool goes_on;

	/* H4: a node that falls behind may still have changes to send. */
	watch->is_confirmed &= clock_ms() < watch->confirmed_ms + wait_ms;
	/* Another shard is asked with the call's arguments. */
	fcinfo->args[ARGUMENT_AFTER] = (NullableDatum){Int64GetDatum(watch->after), watch->after < 0};
	fcinfo->args[ARGUMENT_MAX_WAIT].value = IntervalPGetDatum(&wait);
	shard_route_read(fcinfo, &watch->wanted, watch_here, watch, NULL);
	goes_on = wait_ms > 0 && watch_wait_time_left(PG_INT64_MAX) > 0 && !primary_awaits_session();
	row_stream_check(stream);
	while ((row = row_stream_next(stream)) != NULL)
	{
		bool is_idle = *VARDATA_ANY(DatumGetTextPP(row->tts_values[COLUMN_KIND])) == 'i';

		watch->after = DatumGetInt64(row->tts_values[COLUMN_SEEN]);
		/* H4: a stream without changes repeats its read, as a loop of calls would. */
		watch->is_confirmed &= !is_idle;
		/* Another shard answers each second, whatever max_wait is. */
		if ((is_sent = !is_idle || !goes_on || clock_ms() >= watch->deadline))
			row_stream_send(stream);
	}
	row_stream_flush(stream, !is_sent);
	if (is_sent)
		watch->deadline = clock_ms() + wait_ms;
	return goes_on;
}

Datum paxos_watch_stream(PG_FUNCTION_ARGS)
{
	Watch watch = {.function = "paxos_watch_stream()", .keys = read_prefixes(fcinfo)};
	uint64 wait_ms = max_wait_ms(fcinfo);
	MemoryContext memory;
	MemoryContext caller;
	RowStream stream;

	begin_watch(&watch, fcinfo);
	/* Another shard gets one answer for each call. */
	if (caller_is_remote())
	{
		shard_route_read(fcinfo, &watch.wanted, watch_here, &watch, NULL);
		PG_RETURN_NULL();
	}
	check_state(&watch);
	stream = row_stream_begin(fcinfo);
	watch.is_stream = true;
	watch.deadline = 0; /* the first answer comes at once */
	memory = AllocSetContextCreate(CurrentMemoryContext, "paxoskv watch answer", ALLOCSET_DEFAULT_SIZES);
	caller = MemoryContextSwitchTo(memory);
	while (stream_answer(&watch, fcinfo, &stream, wait_ms))
		MemoryContextReset(memory);
	MemoryContextSwitchTo(caller);
	PG_RETURN_NULL();
}
