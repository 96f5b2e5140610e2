/*
 * commit.c - COMMIT of a transaction block that has deferred writes of keys.
 *
 * COMMIT takes the write set, rolls the local transaction back, and submits the write set as one command.
 * The client gets its reply once this node has applied the command.  A transaction that wrote keys and
 * also changed local tables cannot be rolled back, and goes through two_phase.c instead.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_class.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/late_errors.h"
#include "store/client/relation_locks.h"
#include "store/commit/commit.h"
#include "store/commit/local_effects.h"
#include "store/commit/serializable.h"
#include "store/commit/two_phase.h"
#include "store/shared/settings.h"

void (*commit_await_wal)(uint64 end) = NULL;

/* ---------------------------------------------------------------- recognizing statements */

/* Whether the transaction has something that only a command can commit. */
static bool has_change(void)
{
	uint32 n_writes;

	(void) deferred_writes_operations(&n_writes);
	return n_writes > 0;
}

bool commit_is_replicated(const PlannedStmt *command)
{
	const TransactionStmt *statement = (const TransactionStmt *) command->utilityStmt;

	if (!IsA(statement, TransactionStmt) || statement->kind != TRANS_STMT_COMMIT || !has_change() ||
		!IsTransactionBlock() || IsAbortedTransactionBlockState())
		return false;
	if (statement->chain)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot use COMMIT AND CHAIN in a transaction that has deferred writes of keys"),
				 errhint("Use COMMIT followed by BEGIN.")));
	return true;
}

/* ---------------------------------------------------------------- committing */

/* Builds the write set in the current memory context, which must survive the end of the transaction. */
static WriteSet take_change(CommitAddition add_writes)
{
	const struct operation *writes;
	uint32 n_writes;
	WriteSet change = {0};

	PushActiveSnapshot(GetTransactionSnapshot());
	/* This is SET CONSTRAINTS ALL IMMEDIATE.  Deferred triggers may still write. */
	AfterTriggerSetState(makeNode(ConstraintsSetStmt));
	PopActiveSnapshot();
	read_set_check_keys();
	add_writes();
	writes = deferred_writes_operations(&n_writes);
	/* As a conflict, this would be retried forever. */
	if (n_writes > 0 && deferred_writes_have_deleted_checked())
		ereport(ERROR, (errcode(ERRCODE_INVALID_TRANSACTION_STATE),
						errmsg("cannot commit a transaction that has ended a lease on which it depends"),
						errdetail("It has checked that lease or read one of its keys. The lease has ended, "
								  "and nothing else was changed."),
						errhint("Call paxos_end_lease() and paxos_lease_unlock() after COMMIT.")));
	write_set_add(&change, writes, n_writes);
	return change;
}

/*
 * Ends the transaction block from inside the COMMIT statement, and starts a new transaction.
 *
 * These are the calls that the server would make for ROLLBACK and for the start of the next statement.  The
 * rollback releases all row locks before the command is submitted.  The new transaction gives the rest of
 * this statement catalog access, and gives the server a transaction to finish when the statement returns.
 * The portal that runs COMMIT survives, because cleanup skips an active portal.
 */
static void roll_back(void)
{
	Assert(IsTransactionBlock());
	Assert(!IsSubTransaction());

	UserAbortTransactionBlock(false);
	CommitTransactionCommand();
	StartTransactionCommand();
	/* The block was read-write, even if default_transaction_read_only is on. */
	XactReadOnly = false;
}

static void submit(const WriteSet *change)
{
	uint64 applied = client_commands_applied();
	ClientResult result;

	Assert(!TransactionIdIsValid(GetTopTransactionIdIfAny()));
	if (change->n_operations == 0)
		return;
	result = command_submit(change->operations, change->n_operations, NULL, 0);
	if (!result.succeeded)
	{
		command_discount(applied);
		commit_refuse_conflict();
	}
	late_errors_expect(result.revision);
}

void commit_refuse_conflict(void)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg("could not commit because of concurrent changes"),
		 errdetail(
			 "Another transaction, possibly on another node, changed the same keys. Nothing was changed."),
		 errhint("Retry the transaction.")));
}

/*
 * Returns whether the transaction has changed or locked rows of local tables.  It must then stay open until
 * its keys are written.
 */
static bool needs_two_phases(void)
{
	ListCell *cell;

	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return false;
	if (local_effects_has_changes())
		return true;
	foreach (cell, locks_relations())
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_RELATION &&
			locks_held(lfirst_oid(cell), RowShareLock))
			return true;
	return false;
}

/*
 * Does everything that can fail while the block is still open.  Returns true if the transaction needs
 * two-phase commit.
 */
static bool take_and_check(WriteSet *change, CommitAddition add_writes)
{
	MemoryContext context = CurrentMemoryContext;

	*change = take_change(add_writes);
	/*
	 * The portal that runs COMMIT belongs to the innermost savepoint and would be dropped with it.  Releasing
	 * the savepoints also merges their statistics and settings into the top level, where the checks below
	 * look.
	 */
	while (IsSubTransaction())
		ReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	/* Nothing below records the ID, so paxos_outcome() would call these writes "not applied". */
	if (paxoskv_transaction_id[0] != '\0' && change->n_operations > 0 && paxoskv_physical)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot use paxoskv.transaction_id for deferred key writes in physical mode"),
						errdetail("This transaction was rolled back."),
						errhint("Write the keys with paxos_txn(), which takes a request ID.")));
	if (needs_two_phases())
	{
		two_phase_check();
		return true;
	}
	change->settings = session_keep_settings();
	local_effects_check();
	/* A key may carry a number from nextval(), which a crash must not hand out again.  A rollback flushes no WAL. */
	if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
	{
		XLogFlush(XactLastRecEnd);
		if (commit_await_wal != NULL)
			commit_await_wal(XactLastRecEnd);
	}
	if (change->n_operations > 0)
		serializable_before_submit();
	return false;
}

static void run(CommitAddition add_writes)
{
	MemoryContext context = AllocSetContextCreate(MessageContext, "paxoskv commit", ALLOCSET_DEFAULT_SIZES);
	volatile bool has_two_phases = false;
	WriteSet change;

	Assert(IsTransactionBlock());
	Assert(!IsAbortedTransactionBlockState());

	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		has_two_phases = take_and_check(&change, add_writes);
	}
	PG_CATCH();
	{
		/* A failed COMMIT must end the block, because drivers and pools send no ROLLBACK after it. */
		UserAbortTransactionBlock(false);
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (has_two_phases)
		two_phase_commit(&change);
	else
	{
		roll_back();
		MemoryContextSwitchTo(context);
		submit(&change);
		session_set_settings(change.settings);
	}
	MemoryContextSwitchTo(CurTransactionContext);
	MemoryContextDelete(context);
}

static bool is_running = false;

bool commit_is_running(void)
{
	return is_running;
}

void commit_run(CommitAddition add_writes)
{
	is_running = true;
	PG_TRY();
	{
		run(add_writes);
	}
	PG_FINALLY();
	{
		is_running = false;
	}
	PG_END_TRY();
}
