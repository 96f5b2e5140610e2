/*
 * attempt.c - runs SQL in a subtransaction, takes what it changed, rolls it back, and has apply do it on all nodes.
 *
 * Nothing stays locked while the command is under way: apply could wait for the row, and this backend for apply, which no
 * deadlock detector would see.
 */
#include "postgres.h"

#include "access/toast_compression.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "datatype/timestamp.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "client/client.h"
#include "client/joined.h"
#include "client/relation_locks.h"
#include "replicated/capture.h"
#include "replicated/optimistic/attempt.h"
#include "replicated/optimistic/local_effects.h"
#include "replicated/optimistic/serializable.h"
#include "replicated/preempt.h"
#include "replicated/write_set.h"
#include "shared/settings.h"

/* ---------------------------------------------------------------- taking turns */

/*
 * W16: statements of one node that conflict on a row run again one after the other.
 *
 * A turn is a heavyweight lock, which gives a FIFO queue and is released by an error.  Its holder runs the user's SQL, which may
 * take any time and need not even touch the row, so those in the queue do not wait for that part for long.  A second lock tells
 * them that the holder is past it.
 *
 * A turn only saves retries.  Nothing is wrong if a statement runs without one.
 */

typedef struct Turn
{
	uint64 row; /* a hash of its key; 0: no turn is held */
	bool submitting;
} Turn;

#define TURN_WAIT_MS 100

static LOCKTAG lock_of(uint64 row, PrivateLock kind)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, (uint32) (row >> 32), (uint32) row, kind);
	return tag;
}

/* The only way to stop waiting for a lock is an error, hence the subtransaction.  The lock belongs to the caller's owner. */
static bool acquire_with_timeout(const LOCKTAG *tag)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	int users_timeout = LockTimeout;
	ErrorData *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	CurrentResourceOwner = owner;
	LockTimeout = TURN_WAIT_MS;
	PG_TRY();
	{
		(void) LockAcquire(tag, ExclusiveLock, false, false);
		CHECK_FOR_INTERRUPTS(); /* the timeout may have expired just as the lock was granted */
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	LockTimeout = users_timeout;
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	if (error != NULL && error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
		ReThrowError(error);
	return compat_lock_is_held(tag, ExclusiveLock);
}

static bool is_holder_submitting(uint64 row)
{
	LOCKTAG tag = lock_of(row, LOCK_TURN_SUBMITTING);

	if (LockAcquire(&tag, ShareLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return true;
	LockRelease(&tag, ShareLock, false);
	return false;
}

/* Queues for the row.  Gives up at the deadline, or soon if the statement in front is still running its SQL. */
static Turn turn_take(uint64 row, TimestampTz deadline)
{
	LOCKTAG tag = lock_of(row, LOCK_TURN);

	if (row == 0 || LockAcquire(&tag, ExclusiveLock, false, true) != LOCKACQUIRE_NOT_AVAIL)
		return (Turn){.row = row};
	while (!acquire_with_timeout(&tag))
		if (!is_holder_submitting(row) || GetCurrentTimestamp() >= deadline)
			return (Turn){0};
	return (Turn){.row = row};
}

/* The SQL has run; what remains is a round of consensus, which is worth waiting for. */
static void turn_begin_submitting(Turn *turn)
{
	LOCKTAG tag = lock_of(turn->row, LOCK_TURN_SUBMITTING);

	turn->submitting =
		turn->row != 0 && LockAcquire(&tag, ExclusiveLock, false, true) != LOCKACQUIRE_NOT_AVAIL;
}

static void turn_release(Turn *turn)
{
	LOCKTAG submitting = lock_of(turn->row, LOCK_TURN_SUBMITTING);
	LOCKTAG tag = lock_of(turn->row, LOCK_TURN);

	if (turn->submitting)
		LockRelease(&submitting, ExclusiveLock, false);
	if (turn->row != 0)
		LockRelease(&tag, ExclusiveLock, false);
	*turn = (Turn){0};
}

/* The SQL of an attempt runs just now. */
static bool running = false;
/* session_sets before the first one. */
static uint64 sets_before;

/* ---------------------------------------------------------------- one attempt */

/* Others' rows were in the way of the SQL itself, or it in theirs: the next one sees them. */
static bool is_worth_repeating(int sqlstate)
{
	return sqlstate == ERRCODE_T_R_SERIALIZATION_FAILURE || sqlstate == ERRCODE_T_R_DEADLOCK_DETECTED ||
		   (sqlstate == ERRCODE_QUERY_CANCELED && preempt_is_resolved());
}

/* Keys that it has written belong to its command. */
static void add_writes(WriteSet *change, uint32 first)
{
	uint32 n;
	const struct operation *operations = joined_operations(&n);

	write_set_add(change, operations + first, n - first);
}

/* Runs the SQL, and takes its change into the current context.  False: it has failed; *error says why. */
static bool run_and_take(const Attempt *attempt, WriteSet *change, ErrorData **error)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	XLogRecPtr last_record = XactLastRecEnd;
	int isolation = XactIsoLevel;
	/* A statement by itself has changed nothing when it waits for its command, and is told otherwise to go (W18). */
	int tables = attempt->keeps_locks ? 0 : preempt_table_count();
	volatile bool ran = false;
	const List *outer_deferred = deferred_tables();
	uint32 first_write;
	int first_note;

	(void) capture_notes(&first_note);
	(void) joined_operations(&first_write);
	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	joined_begin();
	running = true;
	/* as apply has it: what is too long for an index is an error here, and no conflict there */
	if (default_toast_compression != TOAST_PGLZ_COMPRESSION)
		(void) set_config_option("default_toast_compression", "pglz", PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_LOCAL, true, 0, false);
	PG_TRY();
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		if (attempt->one_snapshot)
			XactIsoLevel = XACT_REPEATABLE_READ;
		attempt->run(attempt->argument);
		deferred_fire(outer_deferred, first_note);
		*change = write_set_take(first_note, read_set_checks);
		add_writes(change, first_write);
		local_effects_check();
		PopActiveSnapshot();
		if (session_sets != sets_before)
			change->settings = session_keep_settings();
		ran = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		*error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	running = false;
	joined_end();
	XactIsoLevel = isolation;
	RollbackAndReleaseCurrentSubTransaction();
	preempt_keep_tables(tables);
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	/* W15: what was rolled back is no reason to sync the WAL at the transaction's end. */
	XactLastRecEnd = last_record;
	return ran;
}

/* ---------------------------------------------------------------- submitting */

static void add_statement(const Attempt *attempt, WriteSet *change)
{
	struct operation *operations = palloc((change->n_operations + 1) * sizeof(struct operation));

	memcpy(operations, change->operations, change->n_operations * sizeof(struct operation));
	operations[change->n_operations++] = (struct operation){
		.kind = OPERATION_STATEMENT,
		.value_kind = VALUE_TEXT,
		.key = attempt->digest,
		.key_length = STATEMENT_DIGEST_BYTES,
		.value = attempt->answer->data,
		.value_length = (uint32_t) attempt->answer->len,
	};
	change->operations = operations;
}

/* W14: the answer that is remembered of a request id's first call, in place of this one's. */
static void take_answer(const ClientResult *result, StringInfo answer)
{
	ClientDetail detail;
	uint32 at = 0;

	resetStringInfo(answer);
	while (client_next_detail(result, &at, &detail))
		if (detail.kind == OPERATION_STATEMENT)
			appendBinaryStringInfo(answer, detail.value, (int) detail.value_length);
}

bool attempt_find_answer(const Attempt *attempt, uint64 *revision)
{
	struct operation statement = {.kind = OPERATION_STATEMENT,
								  .value_kind = VALUE_TEXT,
								  .key = attempt->digest,
								  .key_length = STATEMENT_DIGEST_BYTES};
	ClientResult result = {0};

	if (attempt->request_id.length == 0 ||
		!client_is_remembered(&statement, 1, attempt->request_id.data, attempt->request_id.length, &result))
		return false;
	*revision = result.revision;
	take_answer(&result, attempt->answer);
	return true;
}

/* ---------------------------------------------------------------- until it is done */

pg_noreturn static void give_up(const Attempt *attempt, const ErrorData *error)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
		 errmsg("could not change the rows because of concurrent changes"),
		 error != NULL && !attempt->only_once ? errdetail("%s. Nothing was changed.", error->message)
		 : attempt->only_once || IsolationUsesXactSnapshot()
			 ? errdetail(
				   "Others have changed the same rows, or rows that a constraint needs. Nothing was changed.")
			 : errdetail("Others have changed the same rows, again and again, for paxoskv.commit_timeout. "
						 "Nothing was changed."),
		 errhint("Try again.")));
}

/* W18: apply has said so before it needs the tables, which this statement has locked. */
pg_noreturn static void refuse_new_definition(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg("replicated tables are being defined anew"),
			 errdetail("Nothing was changed."), errhint("Try again.")));
}

pg_noreturn static void refuse_nested(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("paxos_execute() cannot run inside a statement that changes replicated tables"),
			 errdetail("That statement may be run several times, and the call would take effect each time."),
			 errhint("Run the call's SQL directly.")));
}

/* In the attempt's own context.  True: it is done, *revision says where. */
static bool try_once(const Attempt *attempt, Turn *turn, WriteSet *change, uint64 *revision,
					 ErrorData **error)
{
	ClientResult result;

	*error = NULL;
	change->settings = NULL;
	if (!run_and_take(attempt, change, error))
	{
		/* It may have met the rows of its own first call. */
		if (attempt_find_answer(attempt, revision))
			return true;
		if (!is_worth_repeating((*error)->sqlerrcode))
			ReThrowError(*error);
		return false;
	}
	if (change->n_operations == 0 && attempt->request_id.length == 0)
		return true;
	if (attempt->request_id.length > 0)
		add_statement(attempt, change);
	serializable_before_submit(false);
	turn_begin_submitting(turn);
	result = client_submit_now(change->operations, change->n_operations, attempt->request_id.data,
							   attempt->request_id.length);
	if (result.succeeded)
	{
		serializable_after_submit();
		*revision = result.revision;
		/* Another call of that id may have been faster, and its rows are those that there are. */
		if (attempt->request_id.length > 0)
			take_answer(&result, attempt->answer);
	}
	else if (result.revision == 0 && attempt->keeps_locks)
		refuse_new_definition();
	return result.succeeded;
}

uint64 attempt_until_done(const Attempt *attempt)
{
	/* What this session had to queue for: it probably wants the same row again. */
	static uint64 awaited = 0;
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext context = AllocSetContextCreate(outer, "paxoskv change", ALLOCSET_DEFAULT_SIZES);
	TimestampTz until = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), paxoskv_commit_timeout);
	ErrorData *error;
	uint64 revision = 0;
	WriteSet change = {0};
	Turn turn;

	if (running)
		refuse_nested();
	sets_before = session_sets;
	turn = turn_take(IsolationUsesXactSnapshot() ? 0 : awaited, until);
	awaited = turn.row;
	for (;;)
	{
		bool done;

		MemoryContextReset(context);
		MemoryContextSwitchTo(context);
		done = try_once(attempt, &turn, &change, &revision, &error);
		turn_release(&turn);
		if (done)
			break;
		if (attempt->only_once || GetCurrentTimestamp() >= until || IsolationUsesXactSnapshot())
			give_up(attempt, error);
		CHECK_FOR_INTERRUPTS();
		if (change.n_operations > 0)
			turn = turn_take(awaited = change.contended, until);
	}
	if (change.settings != NULL)
		session_set_settings(change.settings);
	if (change.contended != awaited)
		awaited = 0;
	MemoryContextSwitchTo(outer);
	MemoryContextDelete(context);
	return revision;
}
