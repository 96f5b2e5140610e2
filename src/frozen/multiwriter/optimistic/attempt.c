/*
 * attempt.c - runs SQL in a subtransaction, takes its write set, rolls back, submits, and retries on
 * conflict.
 *
 * This is the path of autocommit statements and paxos_execute().  The rollback comes before the submission,
 * so that no row stays locked while the command is in flight (W2).  Otherwise apply could wait for the row
 * while this backend waits for apply, a cycle that the deadlock detector cannot see.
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
#include "store/client/client.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/relation_locks.h"
#include "frozen/multiwriter/optimistic/attempt.h"
#include "store/commit/local_effects.h"
#include "store/commit/serializable.h"
#include "frozen/multiwriter/preempt.h"
#include "frozen/multiwriter/write_set.h"
#include "frozen/rows/capture.h"
#include "store/shared/settings.h"

/* ---------------------------------------------------------------- taking turns */

/*
 * Statements of one node that conflict on a row retry one at a time, instead of defeating each other again
 * (W16).
 *
 * A turn is a heavyweight lock, which provides a FIFO queue and is released on error.  Its holder first runs
 * the user's SQL, which may take any time and need not even touch the row, so waiters give up on that phase
 * after TURN_WAIT_MS.  A second lock tells them that the holder has finished its SQL and is only waiting for
 * consensus.
 *
 * Turns only save retries.  Correctness never depends on holding one.
 */

typedef struct Turn
{
	uint64 row; /* hash of the row's key; 0 if no turn is held */
	bool submitting;
} Turn;

#define TURN_WAIT_MS 100

static LOCKTAG turn_lock_tag(uint64 row, PrivateLock kind)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, (uint32) (row >> 32), (uint32) row, kind);
	return tag;
}

static void acquire_exclusive(void *tag)
{
	(void) LockAcquire(tag, ExclusiveLock, false, false);
}

/* Waits up to TURN_WAIT_MS for a lock, and returns whether it was granted. */
static bool acquire_with_timeout(LOCKTAG *tag)
{
	ErrorData *error;

	Assert(!compat_lock_is_held(tag, ExclusiveLock));

	error = locks_wait_briefly(acquire_exclusive, tag, TURN_WAIT_MS);
	if (error != NULL && error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
		ReThrowError(error);
	return compat_lock_is_held(tag, ExclusiveLock);
}

static bool is_holder_submitting(uint64 row)
{
	LOCKTAG tag = turn_lock_tag(row, LOCK_TURN_SUBMITTING);

	if (LockAcquire(&tag, ShareLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return true;
	LockRelease(&tag, ShareLock, false);
	return false;
}

/* Queues for the row.  Gives up at the deadline, or earlier if the holder is still running its SQL. */
static Turn turn_take(uint64 row, TimestampTz deadline)
{
	LOCKTAG tag = turn_lock_tag(row, LOCK_TURN);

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
	LOCKTAG tag = turn_lock_tag(turn->row, LOCK_TURN_SUBMITTING);

	Assert(!turn->submitting);

	turn->submitting =
		turn->row != 0 && LockAcquire(&tag, ExclusiveLock, false, true) != LOCKACQUIRE_NOT_AVAIL;
}

static void turn_release(Turn *turn)
{
	LOCKTAG submitting = turn_lock_tag(turn->row, LOCK_TURN_SUBMITTING);
	LOCKTAG tag = turn_lock_tag(turn->row, LOCK_TURN);

	Assert(turn->row != 0 || !turn->submitting);

	if (turn->submitting)
		LockRelease(&submitting, ExclusiveLock, false);
	if (turn->row != 0)
		LockRelease(&tag, ExclusiveLock, false);
	*turn = (Turn){0};
}

/* ---------------------------------------------------------------- one attempt */

/* True while the SQL of an attempt is running. */
static bool running = false;
/* The value of session_sets before the first attempt. */
static uint64 sets_before;

/* These errors come from a conflict with another transaction or with apply, which a retry may not meet. */
static bool is_retryable(int sqlstate)
{
	return sqlstate == ERRCODE_T_R_SERIALIZATION_FAILURE || sqlstate == ERRCODE_T_R_DEADLOCK_DETECTED ||
		   (sqlstate == ERRCODE_QUERY_CANCELED && preempt_is_resolved());
}

/* Adds the writes to the key-value store that the SQL has made, so that they commit with its rows. */
static void add_writes(WriteSet *change, uint32 first)
{
	uint32 n;
	const struct operation *operations;

	(void) deferred_writes_operations(&n);
	if (change->n_operations > 0 || n > first)
		read_set_check_keys();
	operations = deferred_writes_operations(&n);
	write_set_add(change, operations + first, n - first);
}

/*
 * Runs the SQL and builds its write set in the current memory context.  On failure, returns false and sets
 * *error.  The subtransaction is rolled back in either case.
 *
 * With one_snapshot, XactIsoLevel is raised for the duration, which SET TRANSACTION would refuse this late.
 * GetTransactionSnapshot() then keeps returning the snapshot that was just taken, and the executor raises
 * 40001 for a concurrently updated row instead of following the update.
 */
static bool run_and_take(const Attempt *attempt, WriteSet *change, ErrorData **error)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	XLogRecPtr last_record = XactLastRecEnd;
	int isolation = XactIsoLevel;
	/*
	 * An autocommit statement holds no rows while it waits for its command, so it need not stay preemptible.
	 * If DDL needs its tables, apply tells it that its command has no effect (W18).
	 */
	int tables = attempt->keeps_locks ? 0 : preempt_table_count();
	volatile bool ran = false;
	const List *outer_deferred = deferred_tables();
	uint32 first_write;
	int first_note;

	Assert(!running);
	Assert(*error == NULL);

	(void) capture_notes(&first_note);
	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	deferred_writes_begin();
	(void) deferred_writes_operations(&first_write);
	running = true;
	/* Compress as apply does, so that a value too long for an index fails here and not as a conflict there. */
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
	deferred_writes_end();
	XactIsoLevel = isolation;
	RollbackAndReleaseCurrentSubTransaction();
	preempt_keep_tables(tables);
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	/*
	 * The subtransaction has given the parent an XID, so the parent's commit would flush the WAL if
	 * XactLastRecEnd showed any record.  All of those records belong to rolled-back work, and the write is
	 * durable in the Paxos log, so forget them and save the flush (W15).
	 */
	XactLastRecEnd = last_record;
	Assert(ran == (*error == NULL));
	return ran;
}

/* ---------------------------------------------------------------- submitting */

/* Appends the operation that binds the request ID to the statement and stores its result (W14). */
static void add_statement(const Attempt *attempt, WriteSet *change)
{
	struct operation *operations = palloc((change->n_operations + 1) * sizeof(struct operation));

	Assert(attempt->digest != NULL);
	Assert(attempt->answer != NULL);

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

/* Replaces this call's result with the one stored for the first call with its request ID (W14). */
static void take_answer(const ClientResult *result, StringInfo answer)
{
	struct operation_result detail;
	uint32 at = 0;

	resetStringInfo(answer);
	while (client_next_detail(result, &at, &detail))
		if (operation_types[detail.kind].answers)
			appendBinaryStringInfo(answer, detail.row.value, (int) detail.row.value_length);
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

/* ---------------------------------------------------------------- retrying */

pg_noreturn static void give_up(const Attempt *attempt, const ErrorData *error)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
		 errmsg("could not modify multi-writer tables because of concurrent changes"),
		 error != NULL && !attempt->only_once ? errdetail("%s. Nothing was changed.", error->message)
		 : attempt->only_once || IsolationUsesXactSnapshot()
			 ? errdetail("Another transaction changed the same rows, or rows that a constraint depends on. "
						 "Nothing was changed.")
			 : errdetail("The statement conflicted with other transactions until paxoskv.commit_timeout "
						 "expired. Nothing was changed."),
		 errhint("Retry the statement.")));
}

/* Apply is about to run DDL on tables that this statement has locked, so retrying would block it (W18). */
pg_noreturn static void refuse_concurrent_ddl(void)
{
	ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					errmsg("could not modify multi-writer tables because of concurrent DDL"),
					errdetail("Nothing was changed."), errhint("Retry the statement.")));
}

pg_noreturn static void refuse_nested(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("paxos_execute() cannot run inside a statement that changes multi-writer tables"),
			 errdetail("The outer statement may be retried, and the call would take effect each time."),
			 errhint("Run the SQL directly, without paxos_execute().")));
}

/*
 * Makes one attempt, allocating in the current memory context.  Returns true and sets *revision if it is
 * done, or false if it met a conflict.  Other errors are raised.
 */
static bool try_once(const Attempt *attempt, Turn *turn, WriteSet *change, uint64 *revision,
					 ErrorData **error)
{
	ClientResult result;

	*error = NULL;
	change->settings = NULL;
	if (!run_and_take(attempt, change, error))
	{
		/* The error may come from rows that an earlier call with the same request ID has written. */
		if (attempt_find_answer(attempt, revision))
			return true;
		if (!is_retryable((*error)->sqlerrcode))
			ReThrowError(*error);
		return false;
	}
	if (change->n_operations == 0 && attempt->request_id.length == 0)
		return true;
	if (attempt->request_id.length > 0)
		add_statement(attempt, change);
	serializable_before_submit(false);
	turn_begin_submitting(turn);
	result = command_submit(change->operations, change->n_operations, attempt->request_id.data,
							attempt->request_id.length);
	if (result.succeeded)
	{
		serializable_after_submit();
		*revision = result.revision;
		/* If a concurrent call with the same request ID won, its rows were written and its result counts. */
		if (attempt->request_id.length > 0)
			take_answer(&result, attempt->answer);
	}
	else if (result.revision == 0 && attempt->keeps_locks)
		refuse_concurrent_ddl();
	return result.succeeded;
}

uint64 attempt_until_done(const Attempt *attempt)
{
	/* The row that this session last queued for.  Its next statement probably wants the same row. */
	static uint64 contended_row = 0;
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext context = AllocSetContextCreate(outer, "paxoskv change", ALLOCSET_DEFAULT_SIZES);
	TimestampTz until = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), paxoskv_commit_timeout);
	ErrorData *error;
	uint64 revision = 0;
	WriteSet change = {0};
	Turn turn;

	Assert(IsTransactionState());
	Assert(attempt->request_id.length == 0 || attempt->answer != NULL);

	if (running)
		refuse_nested();
	sets_before = session_sets;
	turn = turn_take(IsolationUsesXactSnapshot() ? 0 : contended_row, until);
	contended_row = turn.row;
	for (;;)
	{
		bool done;

		MemoryContextReset(context);
		MemoryContextSwitchTo(context);
		done = try_once(attempt, &turn, &change, &revision, &error);
		turn_release(&turn);
		if (done)
			break;
		/* Under REPEATABLE READ a retry would reuse the snapshot and meet the same conflict. */
		if (attempt->only_once || GetCurrentTimestamp() >= until || IsolationUsesXactSnapshot())
			give_up(attempt, error);
		CHECK_FOR_INTERRUPTS();
		if (change.n_operations > 0)
			turn = turn_take(contended_row = change.contended, until);
	}
	if (change.settings != NULL)
		session_set_settings(change.settings);
	if (change.contended != contended_row)
		contended_row = 0;
	MemoryContextSwitchTo(outer);
	MemoryContextDelete(context);
	return revision;
}
