/*
 * fragile_rows.c - makes DDL wait for uncommitted rows whose replay it could break (M11).
 *
 * A regclass or similar value travels as a name, and the functions of indexes are checked when a row is converted to a step.  If a rename
 * or REVOKE reached the log between that conversion and its commit, the secondaries would fail on the row, or store a different one.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/rel.h"

#include "store/client/relation_locks.h"
#include "frozen/logical/capture/commit_locks.h"
#include "frozen/logical/capture/fragile_rows.h"
#include "frozen/logical/identity.h"
#include "frozen/rows/nested_names.h"

#define UNQUEUED_WAITS 5

static LOCKTAG fragile_tag(void)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 2, LOCK_SCHEMA_COMMIT);
	return tag;
}

bool table_has_fragile_rows(const ReplicatedTable *table)
{
	for (int i = 0; i < table->n_columns; i++)
		if ((table->columns[i].contents & (CONTAINS_NAME | CONTAINS_UNSTABLE_NAME)) != 0)
			return true;
	return indexes_may_call_users(RelationGetRelid(table->relation));
}

/* Before COMMIT, scans may be open, so the transaction cannot give up any of its table locks. */
void fragile_rows_protect(bool is_at_commit)
{
	LOCKTAG tag = fragile_tag();

	if (is_at_commit)
		commit_lock_acquire(&tag, RowExclusiveLock);
	else
		(void) LockAcquire(&tag, RowExclusiveLock, false, false);
	AcceptInvalidationMessages();
}

/* A constraint gives its own name to the index that it takes over. */
static bool drops_or_renames(const AlterTableStmt *statement)
{
	ListCell *cell;

	foreach (cell, statement->cmds)
	{
		const AlterTableCmd *command = lfirst(cell);

		if (command->subtype == AT_DropColumn || command->subtype == AT_DropConstraint ||
			(command->subtype == AT_AddConstraint && ((const Constraint *) command->def)->indexname != NULL))
			return true;
	}
	return false;
}

/* These statements lock whatever they change.  Any other one counts: even a new function can make a name ambiguous. */
bool fragile_rows_conflict_with(const Node *statement)
{
	if (IsA(statement, AlterTableStmt))
		return drops_or_renames((const AlterTableStmt *) statement);
	return !IsA(statement, CreateStmt) && !IsA(statement, CreateTableAsStmt) && !IsA(statement, IndexStmt) &&
		   !IsA(statement, CreateSeqStmt) && !IsA(statement, AlterSeqStmt) &&
		   !IsA(statement, RefreshMatViewStmt) && !IsA(statement, CommentStmt);
}

/* A holder may be waiting for apply, which the deadlock detector cannot see.  If we could be blocking apply, the wait is left to COMMIT. */
void fragile_rows_await_current(void)
{
	LOCKTAG tag = fragile_tag();
	int n_holders;

	(void) GetLockConflicts(&tag, ShareLock, &n_holders);
	if (n_holders > 0 && locks_that_may_block_apply() == NIL)
		WaitForLockers(tag, ShareLock, false);
}

/* A large transaction can hold the lock for long.  Queuing behind it would block all other writers of such tables meanwhile. */
void fragile_rows_await(void)
{
	LOCKTAG tag = fragile_tag();

	if (LockAcquire(&tag, ShareLock, false, true) != LOCKACQUIRE_NOT_AVAIL)
		return;
	release_locks_that_block_apply();
	/* Long transactions may have begun during a long wait.  In the end we have to queue, or a stream of commits would starve us. */
	for (int i = 0; i < UNQUEUED_WAITS; i++)
		WaitForLockers(tag, ShareLock, false);
	(void) LockAcquire(&tag, ShareLock, false, false);
}
