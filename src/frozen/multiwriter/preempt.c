/*
 * preempt.c - cancels local transactions that block the apply worker, as a hot standby does on a recovery
 * conflict (W8).
 *
 * Both sides poll with a timer.  The apply worker's timer publishes in shared memory what it is waiting for.
 * A backend runs a timer while its transaction may hold replicated rows, compares that with what it holds,
 * and interrupts itself.  Because the backend decides, a request can never hit a later, unrelated
 * transaction.
 *
 * Timer handlers run in signal context.  They may only read variables and set flags, and must not allocate,
 * lock or raise errors.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "tcop/tcopprot.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/client/doomed.h"
#include "store/client/relation_locks.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "frozen/multiwriter/preempt.h"
#include "frozen/rows/table.h"
#include "store/shared/shmem.h"

/* ---------------------------------------------------------------- the apply worker */

/*
 * What apply waits for is published in one of three forms:
 *
 * - An XID, if it waits for the transaction that changed a row.
 *
 * - A "queue", which is a table OID, if it waits for a tuple lock.  Other backends are then ahead of it in
 *   the queue for a row, and they must yield before apply can learn the XID.
 *
 * - A table OID, if DDL waits for a relation lock.  For a sequence, PREEMPT_ALL addresses all writers.
 */

/*
 * Published in place of a table if DDL is waiting for a sequence.  Any transaction that has changed a table may hold that lock, and none
 * of them could commit after the DDL (W10).
 */
#define PREEMPT_ALL 1

/* Only the apply worker writes these.  0 means that it waits for nothing. */
typedef struct PreemptBoard
{
	pg_atomic_uint32 xid;
	pg_atomic_uint32 queue;
	pg_atomic_uint32 table;
} PreemptBoard;

/* NULL unless the library is preloaded. */
static PreemptBoard *board = NULL;

Size preempt_shmem_size(void)
{
	return sizeof(PreemptBoard);
}

void preempt_shmem_attach(void)
{
	bool found;

	board = ShmemInitStruct("paxoskv preemption", sizeof(PreemptBoard), &found);
	if (found)
		return;
	pg_atomic_init_u32(&board->xid, 0);
	pg_atomic_init_u32(&board->queue, 0);
	pg_atomic_init_u32(&board->table, 0);
}

static TimeoutId apply_timer = MAX_TIMEOUTS;
static bool apply_active = false;
static const List *expected_sequences = NIL;

static void request_preemption(uint32 xid, uint32 queue, uint32 table)
{
	pg_atomic_write_u32(&board->xid, xid);
	pg_atomic_write_u32(&board->queue, queue);
	pg_atomic_write_u32(&board->table, table);
}

/* This is a signal handler.  The lock that it reads stays in place while this process is waiting for it. */
static void on_apply_timer(void)
{
	/* Both timers can still fire while the process exits. */
	const LOCK *lock = MyProc != NULL ? MyProc->waitLock : NULL;

	if (lock == NULL)
		return;
	if (lock->tag.locktag_type == LOCKTAG_TRANSACTION)
		request_preemption(lock->tag.locktag_field1, 0, 0);
	else if (lock->tag.locktag_type == LOCKTAG_TUPLE)
		request_preemption(0, lock->tag.locktag_field2, 0);
	else if (lock->tag.locktag_type == LOCKTAG_RELATION)
		request_preemption(0, 0,
						   list_member_oid(expected_sequences, lock->tag.locktag_field2)
							   ? PREEMPT_ALL
							   : lock->tag.locktag_field2);
}

void preempt_expect_sequences(const List *sequences)
{
	Assert(apply_active);

	expected_sequences = sequences;
}

void preempt_begin_apply(void)
{
	/* With a short deadlock_timeout, apply gives up on a lock before PREEMPT_MS have passed. */
	int period_ms = LockTimeout > 0 ? Min(Max(LockTimeout / 3, 1), PREEMPT_MS) : PREEMPT_MS;

	if (apply_active)
		return;
	if (apply_timer == MAX_TIMEOUTS)
		apply_timer = RegisterTimeout(USER_TIMEOUT, on_apply_timer);
	enable_timeout_every(apply_timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), period_ms),
						 period_ms);
	apply_active = true;
}

void preempt_end_apply(void)
{
	if (!apply_active)
		return;
	disable_timeout(apply_timer, false);
	apply_active = false;
	expected_sequences = NIL;
	request_preemption(0, 0, 0);
}

/* ---------------------------------------------------------------- backends */

/* A transaction that has registered this many tables counts as having changed all. */
#define CHANGED_MAX 64
/*
 * A backend that has not yielded after this many requests is terminated.  It is stuck where a cancel has no
 * effect, because its client is not reading results or has stopped sending COPY data.
 */
#define REQUESTS_MAX 10
/*
 * The number of requests that a backend ignores between two messages of the extended protocol, where the next
 * message usually follows at once.
 */
#define REQUESTS_BETWEEN_MESSAGES 3

static TimeoutId timer = MAX_TIMEOUTS;
static bool active = false;
static volatile sig_atomic_t yield_requested = false;
static volatile sig_atomic_t n_requests = 0;
/* True while the session waits for its client in wait_while_idle(). */
static volatile sig_atomic_t idle = false;
/* A subtransaction is committing, which can reallocate its parent's list of XIDs. */
static volatile sig_atomic_t in_subcommit = false;
/* A statement has been canceled for apply, and the error is on its way to the client. */
static bool was_canceled = false;

static const DoomedReason idle_conflict = {
	"transaction was rolled back because of concurrent changes",
	"The transaction was idle while holding rows that a committed transaction changed. Nothing was changed."};
static const DoomedReason active_conflict = {
	"canceling statement due to conflict with a replicated change",
	"The transaction held a lock that was needed to apply a committed change."};

/* The tables in which the transaction has changed rows, or locked them for a foreign key. */
static Oid changed[CHANGED_MAX];
static volatile sig_atomic_t n_changed = 0;

static bool has_changed(Oid table)
{
	for (int i = 0; i < n_changed; i++)
		if (changed[i] == table || i == CHANGED_MAX - 1)
			return true;
	return false;
}

static bool waits_for_row(void)
{
	const LOCK *lock = MyProc->waitLock;

	return lock != NULL &&
		   (lock->tag.locktag_type == LOCKTAG_TRANSACTION || lock->tag.locktag_type == LOCKTAG_TUPLE);
}

/*
 * Returns whether the XID belongs to this transaction.  The signal may arrive while the transaction's own
 * list of subtransactions is being reallocated, so the fixed array in PGPROC is tried first.  If that has
 * overflowed and the list is in flux, the next tick of the timer decides.
 */
static bool is_own_xid(TransactionId xid)
{
	if (xid == MyProc->xid)
		return true;
	for (int i = 0; i < MyProc->subxidStatus.count; i++)
		if (MyProc->subxids.xids[i] == xid)
			return true;
	return MyProc->subxidStatus.overflowed && !in_subcommit && TransactionIdIsCurrentTransactionId(xid);
}

void preempt_subxact_event(SubXactEvent event)
{
	in_subcommit = event == SUBXACT_EVENT_PRE_COMMIT_SUB;
}

static bool blocks_apply(void)
{
	TransactionId xid = pg_atomic_read_u32(&board->xid);
	Oid queue = pg_atomic_read_u32(&board->queue);
	Oid table = pg_atomic_read_u32(&board->table);

	return (xid != InvalidTransactionId && is_own_xid(xid)) ||
		   (OidIsValid(queue) && waits_for_row() && has_changed(queue)) ||
		   (OidIsValid(table) && (table == PREEMPT_ALL ? n_changed > 0 : has_changed(table)));
}

/*
 * Terminates the session with 25P03, as idle_in_transaction_session_timeout would.  ProcessInterrupts()
 * ignores the flag while that setting is 0, so it is overwritten; the session has no further use for it.
 */
static void end_idle_session(void)
{
	IdleInTransactionSessionTimeout = 1;
	IdleInTransactionSessionTimeoutPending = true;
	InterruptPending = true;
}

/*
 * The backend's timer handler.  It sets the flags that PostgreSQL's own signal handlers set, and the next
 * CHECK_FOR_INTERRUPTS() acts on them.  timeout.c sets the latch.
 *
 * debug_query_string tells whether a client's message is being processed.  If none is, a cancel would be
 * ignored, and only ending the session releases the rows.  An idle session is left to wait_while_idle().
 */
static void on_timer(void)
{
	if (MyProc == NULL || !blocks_apply())
		return;
	yield_requested = true;
	if (idle)
		return;
	if (++n_requests > REQUESTS_MAX)
		ProcDiePending = true;
	else if (debug_query_string != NULL)
		QueryCancelPending = true;
	else if (n_requests > REQUESTS_BETWEEN_MESSAGES)
		end_idle_session();
	InterruptPending = true;
}

bool preempt_may_hold_rows(void)
{
	for (int i = 0; i < n_changed; i++)
		if (i == CHANGED_MAX - 1 || locks_held(changed[i], RowShareLock))
			return true;
	return false;
}

void preempt_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_PRE_PREPARE && preempt_may_hold_rows())
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot prepare a transaction that changed or locked rows of multi-writer tables"),
			 errdetail("A prepared transaction cannot release its rows when replicated changes need them. "
					   "Nothing was changed."),
			 errhint("Use COMMIT." PHYSICAL_MODE_HINT)));
	if (!active || (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT && event != XACT_EVENT_PREPARE))
		return;
	disable_timeout(timer, false);
	active = false;
	/*
	 * The transaction holds no rows now.  Withdraw our cancel, so that a COMMIT can still submit its write
	 * set.
	 */
	if (yield_requested)
		QueryCancelPending = false;
	yield_requested = false;
	n_requests = 0;
	n_changed = 0;
}

static void arm_timer(void)
{
	Assert(timer != MAX_TIMEOUTS);

	enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), PREEMPT_MS), PREEMPT_MS);
}

/* ---------------------------------------------------------------- idle transactions */

/*
 * The client believes that it is in a transaction block, and must not go on in autocommit mode.  So an empty, doomed block
 * takes the place of the real one.
 */
static void roll_back_idle_transaction(void)
{
	MemoryContext context = CurrentMemoryContext;
	SavedTransactionCharacteristics characteristics;

	Assert(active);

	SaveTransactionCharacteristics(&characteristics);
	AbortOutOfAnyTransaction();
	Assert(!active);
	StartTransactionCommand();
	BeginTransactionBlock();
	CommitTransactionCommand();
	RestoreTransactionCharacteristics(&characteristics);
	MemoryContextSwitchTo(context);
	doomed_begin(&idle_conflict, false);
}

/*
 * COMMIT releases its rows before apply writes them (W2), so another session of this node can lock one in
 * between.  That is an ordinary conflict and must not cost that session its connection.  But PostgreSQL runs
 * no extension code in a backend that waits for its client.  So a transaction that may hold rows waits here
 * instead, inside the call that sends ReadyForQuery, where no statement is running and it can be rolled back.
 */
static void wait_while_idle(void)
{
	idle = true;
	while (active && !replies_wait_for_client(-1))
	{
		if (!yield_requested || !blocks_apply())
			continue;
		if (request_table_change_is_pending())
			roll_back_idle_transaction();
		else
			end_idle_session();
	}
	idle = false;
}

static void on_reply(char type)
{
	/*
	 * Error recovery disables all timeouts, but after a savepoint the transaction survives and keeps its
	 * rows.
	 */
	if (active && type == REPLY_ERROR && !get_timeout_active(timer))
		arm_timer();
	/* The cancel may have hit a statement whose errors the driver ignores, such as PDO's DEALLOCATE. */
	if (was_canceled && type == REPLY_READY_FOR_QUERY)
	{
		was_canceled = false;
		if (IsAbortedTransactionBlockState())
			doomed_begin(&active_conflict, false);
	}
	if (active && type == REPLY_READY_FOR_QUERY)
		wait_while_idle();
}

/* ---------------------------------------------------------------- statements */

static void start_watching(void)
{
	if (timer == MAX_TIMEOUTS)
	{
		timer = RegisterTimeout(USER_TIMEOUT, on_timer);
		replies_set_listener(on_reply);
	}
	arm_timer();
	active = true;
}

void preempt_register_table(Oid table)
{
	if (board == NULL)
		return;
	if (!has_changed(table))
	{
		Assert(n_changed < CHANGED_MAX);
		changed[n_changed] = table;
		n_changed++;
	}
	if (!active)
		start_watching();
}

int preempt_table_count(void)
{
	return n_changed;
}

void preempt_keep_tables(int n)
{
	Assert(n >= 0);
	Assert(n <= n_changed);

	n_changed = n;
}

bool preempt_is_resolved(void)
{
	if (!yield_requested || blocks_apply() || OidIsValid(pg_atomic_read_u32(&board->table)))
		return false;
	yield_requested = false;
	n_requests = 0;
	return true;
}

void preempt_correct_error(ErrorData *error)
{
	if (!yield_requested || error->elevel != ERROR || error->sqlerrcode != ERRCODE_QUERY_CANCELED)
		return;
	yield_requested = false;
	was_canceled = true;
	error->sqlerrcode = ERRCODE_T_R_SERIALIZATION_FAILURE;
	error->message = pstrdup(active_conflict.message);
	error->detail = pstrdup(active_conflict.detail);
	error->hint = pstrdup("Retry the transaction.");
}
