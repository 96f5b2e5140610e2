/*
 * commit.c - COMMIT of a transaction block that changed replicated tables, or wrote keys that wait for it.
 *
 * What it changed is taken, the transaction is rolled back, and the change submitted as one command.  The client hears COMMIT
 * when its node has applied that.  Where other tables were changed beside keys, two_phase.c has another way.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "client/command.h"
#include "client/joined.h"
#include "client/late_errors.h"
#include "client/relation_locks.h"
#include "replicated/capture.h"
#include "replicated/optimistic/commit.h"
#include "replicated/optimistic/local_effects.h"
#include "replicated/optimistic/serializable.h"
#include "replicated/optimistic/two_phase.h"
#include "replicated/preempt.h"
#include "replicated/table.h"
#include "replicated/write_set.h"

/* ---------------------------------------------------------------- which ones */

/* Whether the transaction has something that only a command can commit. */
static bool has_change(void)
{
	uint32 n_writes;
	int n_notes;

	(void) capture_notes(&n_notes);
	(void) joined_operations(&n_writes);
	return n_notes > 0 || n_writes > 0;
}

bool commit_is_replicated(const PlannedStmt *command)
{
	const TransactionStmt *statement = (const TransactionStmt *) command->utilityStmt;

	if (!IsA(statement, TransactionStmt) || statement->kind != TRANS_STMT_COMMIT || !has_change() ||
		!IsTransactionBlock() || IsAbortedTransactionBlockState())
		return false;
	if (statement->chain)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("COMMIT AND CHAIN cannot end a transaction that changed replicated tables"),
						errhint("Use COMMIT, then BEGIN.")));
	return true;
}

/* ---------------------------------------------------------------- committing */

/* In its own memory, which the transaction's end leaves alone. */
static WriteSet take_change(void)
{
	const struct operation *writes;
	uint32 n_writes;
	WriteSet change;

	PushActiveSnapshot(GetTransactionSnapshot());
	deferred_fire(NIL, 0);
	change = write_set_take(0, read_set_checks);
	if (change.n_rows == 0)
		read_set_add_checks(&change);
	PopActiveSnapshot();
	writes = joined_operations(&n_writes);
	write_set_add(&change, writes, n_writes);
	return change;
}

static void roll_back(void)
{
	UserAbortTransactionBlock(false);
	CommitTransactionCommand();
	StartTransactionCommand();
	XactReadOnly = false; /* the block was not, whatever the default is */
}

static void submit(const WriteSet *change)
{
	uint64 applied = client_commands_applied();
	ClientResult result;

	if (change->n_operations == 0)
		return;
	result = client_submit_now(change->operations, change->n_operations, NULL, 0);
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
			 "Another transaction, perhaps on another node, has changed the same rows or keys, or rows that "
			 "a constraint needs. Nothing was changed."),
		 errhint("Try again from BEGIN on.")));
}

/* Whether the transaction must stay open until its keys are written: it has changed or locked rows of this server's tables. */
static bool needs_two_phases(void)
{
	ListCell *cell;

	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return false;
	if (local_effects_has_changes())
		return true;
	foreach (cell, locks_relations())
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_RELATION && !replicated_is_table(lfirst_oid(cell)) &&
			locks_held(lfirst_oid(cell), RowShareLock))
			return true;
	return false;
}

/* All that can fail while the block is open.  True: the change is keys, beside changes of this server's tables. */
static bool take_and_check(WriteSet *change)
{
	MemoryContext context = CurrentMemoryContext;

	*change = take_change();
	/* The command that runs belongs to the innermost savepoint, and goes with it. */
	while (IsSubTransaction())
		ReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	if (change->n_rows == 0 && !preempt_may_hold_rows() && needs_two_phases())
	{
		two_phase_check();
		return true;
	}
	change->settings = session_keep_settings();
	local_effects_check();
	/* A key may carry a number from nextval(), which a crash must not hand out again.  A rollback flushes no WAL. */
	if (change->n_rows == 0 && TransactionIdIsValid(GetTopTransactionIdIfAny()))
		XLogFlush(XactLastRecEnd);
	if (change->n_operations > 0)
		serializable_before_submit(true);
	return false;
}

void commit_run(void)
{
	MemoryContext context = AllocSetContextCreate(MessageContext, "paxoskv commit", ALLOCSET_DEFAULT_SIZES);
	volatile bool has_two_phases = false;
	WriteSet change;

	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		has_two_phases = take_and_check(&change);
	}
	PG_CATCH();
	{
		/* A COMMIT that fails ends its block: drivers and pools send no ROLLBACK behind it. */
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
