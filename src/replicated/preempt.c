/*
 * preempt.c - W8: cancels local transactions that block the apply worker, as a hot standby does on a recovery conflict.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "client/frontend.h"
#include "client/relation_locks.h"
#include "client/request.h"
#include "replicated/preempt.h"
#include "shared/shmem.h"

/* ---------------------------------------------------------------- the apply worker */

/*
 * W8: names whom apply has waited for too long.
 *
 * Who wants a row that another one has changed stands in a queue, and the first of it waits for that transaction.  Where users
 * are in the queue before apply, they have to go first.
 */

static TimeoutId apply_timer = MAX_TIMEOUTS;
static bool apply_active = false;
static const List *expected_sequences = NIL;

static void request_preemption(uint32 xid, uint32 queue, uint32 table)
{
	pg_atomic_write_u32(&paxos_shared->preempt_xid, xid);
	pg_atomic_write_u32(&paxos_shared->preempt_queue, queue);
	pg_atomic_write_u32(&paxos_shared->preempt_table, table);
}

/* A signal handler: what this process waits for does not change meanwhile. */
static void on_apply_timer(void)
{
	const LOCK *lock = MyProc->waitLock;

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

/* More tables than these count as all. */
#define CHANGED_MAX 64
/* Who has been asked so often gives no way: his client does not take what is sent to it, or sends nothing to a COPY. */
#define ASKED_MAX 10
/* So often a session is spared between two messages of the extended protocol, where it is not idle as a rule. */
#define ASKED_BETWEEN_MESSAGES 3

static TimeoutId timer = MAX_TIMEOUTS;
static bool active = false;
static volatile sig_atomic_t asked = false;
static volatile sig_atomic_t n_asked = 0;
/* The session waits for its client in wait_while_idle(). */
static volatile sig_atomic_t idle = false;
/* The transaction was rolled back while it was idle, and the client has yet to end its block. */
static bool rolled_back = false;

/* Whose rows the transaction has changed, or asked for by foreign keys. */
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

/* A signal handler must not follow the transaction's own lists, which may be growing; those in shared memory stay in place. */
static bool is_own(TransactionId xid)
{
	if (xid == MyProc->xid)
		return true;
	for (int i = 0; i < MyProc->subxidStatus.count; i++)
		if (MyProc->subxids.xids[i] == xid)
			return true;
	return MyProc->subxidStatus.overflowed && TransactionIdIsCurrentTransactionId(xid);
}

static bool blocks_apply(void)
{
	TransactionId xid = pg_atomic_read_u32(&paxos_shared->preempt_xid);
	Oid queue = pg_atomic_read_u32(&paxos_shared->preempt_queue);
	Oid table = pg_atomic_read_u32(&paxos_shared->preempt_table);

	return (xid != InvalidTransactionId && is_own(xid)) ||
		   (OidIsValid(queue) && waits_for_row() && has_changed(queue)) ||
		   (OidIsValid(table) && (table == PREEMPT_ALL ? n_changed > 0 : has_changed(table)));
}

/*
 * The session ends as by idle_in_transaction_session_timeout, which PostgreSQL minds only where it is set; it has no more use
 * for its own value.
 */
static void end_idle_session(void)
{
	IdleInTransactionSessionTimeout = 1;
	IdleInTransactionSessionTimeoutPending = true;
	InterruptPending = true;
}

/* The timer's signal handler.  PostgreSQL sets the latch after it. */
static void on_timer(void)
{
	if (!blocks_apply())
		return;
	asked = true;
	if (idle)
		return;
	if (++n_asked > ASKED_MAX)
		ProcDiePending = true;
	else if (debug_query_string != NULL)
		QueryCancelPending = true;
	else if (n_asked > ASKED_BETWEEN_MESSAGES)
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
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot prepare a transaction that changed or locked replicated rows"),
						errdetail("It could not give way to other nodes' changes. Nothing was changed."),
						errhint("Use COMMIT.")));
	if (!active || (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT && event != XACT_EVENT_PREPARE))
		return;
	disable_timeout(timer, false);
	active = false;
	/* It holds nothing any more: a COMMIT, which has taken its change, goes on. */
	if (asked)
		QueryCancelPending = false;
	asked = false;
	n_asked = 0;
	n_changed = 0;
}

static void arm_timer(void)
{
	enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), PREEMPT_MS), PREEMPT_MS);
}

/* ---------------------------------------------------------------- idle transactions */

/*
 * The client believes that it is in a transaction block, and must not go on in autocommit mode.  So an empty block takes the
 * place of the real one, and preempt_check_statement() refuses everything in it.
 */
static void roll_back_idle_transaction(void)
{
	MemoryContext context = CurrentMemoryContext;
	SavedTransactionCharacteristics characteristics;

	SaveTransactionCharacteristics(&characteristics);
	AbortOutOfAnyTransaction();
	StartTransactionCommand();
	BeginTransactionBlock();
	CommitTransactionCommand();
	RestoreTransactionCharacteristics(&characteristics);
	MemoryContextSwitchTo(context);
	rolled_back = true;
}

/*
 * COMMIT releases its rows before apply writes them (W2), so another session of this node can take one in between.  That is an
 * ordinary conflict, which must not cost it its connection.  PostgreSQL runs no extension code in a backend that waits for its
 * client, so a transaction that may hold rows does the waiting here, where it can be rolled back.
 */
static void wait_while_idle(void)
{
	idle = true;
	while (active && !replies_wait_for_client())
	{
		if (!asked || !blocks_apply())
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
	/* An error stops all timers of the session, but behind a savepoint the transaction goes on and keeps its rows. */
	if (active && type == REPLY_ERROR && !get_timeout_active(timer))
		arm_timer();
	if (active && type == REPLY_READY_FOR_QUERY)
		wait_while_idle();
}

void preempt_check_statement(const Node *command)
{
	const TransactionStmt *ending =
		command != NULL && IsA(command, TransactionStmt) ? (const TransactionStmt *) command : NULL;

	if (!rolled_back)
		return;
	if (ending != NULL && (ending->kind == TRANS_STMT_COMMIT || ending->kind == TRANS_STMT_PREPARE ||
						   ending->kind == TRANS_STMT_ROLLBACK))
	{
		rolled_back = false;
		if (ending->kind == TRANS_STMT_ROLLBACK || IsAbortedTransactionBlockState())
			return;
		UserAbortTransactionBlock(false); /* a COMMIT that fails ends its block */
	}
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("the transaction was rolled back because of concurrent changes"),
			 errdetail("It was idle, and held rows that a committed transaction has changed. Nothing was "
					   "changed."),
			 errhint("Try again from BEGIN on.")));
}

/* ---------------------------------------------------------------- statements */

static void begin(void)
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
	if (paxos_shared == NULL)
		return;
	if (!has_changed(table))
	{
		changed[n_changed] = table;
		n_changed++;
	}
	if (!active)
		begin();
}

int preempt_table_count(void)
{
	return n_changed;
}

void preempt_keep_tables(int n)
{
	n_changed = n;
}

bool preempt_is_resolved(void)
{
	if (!asked || blocks_apply() || OidIsValid(pg_atomic_read_u32(&paxos_shared->preempt_table)))
		return false;
	asked = false;
	n_asked = 0;
	return true;
}

bool preempt_was_requested(void)
{
	bool was = asked;

	asked = false;
	return was;
}

void preempt_raise(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("the transaction held rows that another node's transaction has changed"),
			 errdetail("What is committed on one node is applied on all, and waits for nobody for long."),
			 errhint("Try again.")));
}
