/*
 * relation_locks.c - looks at and gives up locks of the transaction itself.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/catalog.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/resowner.h"
#include "utils/timeout.h"

#include "pg_compat.h"
#include "client/relation_locks.h"

void locks_release(const List *relations, LOCKMODE mode)
{
	ResourceOwner owner = CurrentResourceOwner;
	ListCell *cell;

	CurrentResourceOwner = TopTransactionResourceOwner;
	foreach (cell, relations)
	{
		LOCKTAG tag;

		SET_LOCKTAG_RELATION(tag, MyDatabaseId, lfirst_oid(cell));
		while (compat_lock_is_held(&tag, mode) && LockRelease(&tag, mode, false))
			;
	}
	CurrentResourceOwner = owner;
}

bool locks_held(Oid relation, LOCKMODE weakest)
{
	LOCKTAG tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relation);
	for (LOCKMODE mode = weakest; mode <= AccessExclusiveLock; mode++)
		if (compat_lock_is_held(&tag, mode))
			return true;
	return false;
}

/* The backend's own lock table is private to PostgreSQL, so this takes a copy of the shared one, as pg_locks does. */
List *locks_relations(void)
{
	LockData *all = GetLockStatusData();
	List *relations = NIL;

	for (int i = 0; i < all->nelements; i++)
	{
		const LOCKTAG *tag = &all->locks[i].locktag;

		if (all->locks[i].pid == MyProcPid && tag->locktag_type == LOCKTAG_RELATION &&
			!IsCatalogRelationOid(tag->locktag_field2))
			relations = lappend_oid(relations, tag->locktag_field2);
	}
	pfree(all->locks);
	return relations;
}

/*
 * The only way to stop waiting for a lock is an error, hence the subtransaction.  A lock is taken under the caller's resource
 * owner, so it survives the rollback.  LockTimeout is assigned directly: the lock manager reads the variable when it starts to
 * wait, and the user's value is back before any SQL can see it.
 */
ErrorData *locks_wait_briefly(void (*wait)(void *argument), void *argument, int timeout_ms)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	int users_timeout = LockTimeout;
	bool had_statement_timeout = get_timeout_active(STATEMENT_TIMEOUT);
	ErrorData *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	CurrentResourceOwner = owner;
	LockTimeout = timeout_ms;
	PG_TRY();
	{
		wait(argument);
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
	/* If both timeouts expire together, PostgreSQL reports only the earlier one, so the statement's has to fire again. */
	if (had_statement_timeout && error != NULL && error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE &&
		!get_timeout_active(STATEMENT_TIMEOUT) && !QueryCancelPending)
		enable_timeout_after(STATEMENT_TIMEOUT, 1);
	return error;
}

int locks_capacity(void)
{
	return (int) Min((int64) max_locks_per_xact * MaxBackends, PG_INT32_MAX);
}

/* After an error, the owner is released along with its parent. */
void locks_release_after(void (*work)(void *argument), void *argument)
{
	ResourceOwner parent = CurrentResourceOwner;
	ResourceOwner owner = ResourceOwnerCreate(parent, "paxoskv temporary locks");

	CurrentResourceOwner = owner;
	work(argument);
	CurrentResourceOwner = parent;
	ResourceOwnerRelease(owner, RESOURCE_RELEASE_BEFORE_LOCKS, true, false);
	ResourceOwnerRelease(owner, RESOURCE_RELEASE_LOCKS, false, false);
	ResourceOwnerRelease(owner, RESOURCE_RELEASE_AFTER_LOCKS, true, false);
	ResourceOwnerDelete(owner);
}
