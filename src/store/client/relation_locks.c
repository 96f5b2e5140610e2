/*
 * relation_locks.c - looks at and gives up locks of the transaction itself.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/array.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/timeout.h"

#include "pg_compat.h"
#include "store/client/relation_locks.h"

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

static volatile sig_atomic_t has_cancel_request = false;

/*
 * A timeout raises the same signal as a cancel request, so only the sender tells them apart.  A request is still lost if it arrives in the
 * microseconds while the timeout's signal is pending, because the kernel merges the two.
 */
static void note_cancel_request(int signal_number, siginfo_t *info, void *context)
{
	int saved_errno = errno;

	if (info->si_pid != MyProcPid)
		has_cancel_request = true;
	StatementCancelHandler(signal_number);
	errno = saved_errno;
}

static void watch_cancel_requests(struct sigaction *previous)
{
	struct sigaction action = {.sa_sigaction = note_cancel_request, .sa_flags = SA_SIGINFO | SA_RESTART};

	has_cancel_request = false;
	sigemptyset(&action.sa_mask);
	sigaction(SIGINT, &action, previous);
}

/* PostgreSQL reports only the lock timeout if a cancel request or a later statement timeout is pending at the same time. */
static void repeat_masked_interrupt(bool had_statement_timeout)
{
	if (has_cancel_request)
		StatementCancelHandler(SIGINT);
	else if (had_statement_timeout && !get_timeout_active(STATEMENT_TIMEOUT) && !QueryCancelPending)
		enable_timeout_after(STATEMENT_TIMEOUT, 1);
}

ErrorData *locks_catch_error(void (*wait)(void *argument), void *argument)
{
	MemoryContext context = CurrentMemoryContext;
	bool had_statement_timeout = get_timeout_active(STATEMENT_TIMEOUT);
	ErrorData *volatile error = NULL;
	struct sigaction usual_handler;

	watch_cancel_requests(&usual_handler);
	PG_TRY();
	{
		/* An interrupt that is already pending must not be mistaken for the lock timeout later. */
		CHECK_FOR_INTERRUPTS();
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
	sigaction(SIGINT, &usual_handler, NULL);
	if (error != NULL && error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE)
		repeat_masked_interrupt(had_statement_timeout);
	return error;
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
	ErrorData *error;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	LockTimeout = timeout_ms;
	error = locks_catch_error(wait, argument);
	LockTimeout = users_timeout;
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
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

/* ---------------------------------------------------------------- blocking processes */

List *blockers_of(int pid)
{
	/* Given this, the iterator needs no catalog, and so no transaction. */
	ArrayMetaState integers = {
		.element_type = INT4OID, .typlen = sizeof(int32), .typbyval = true, .typalign = TYPALIGN_INT};
	ArrayIterator pids = array_create_iterator(
		DatumGetArrayTypeP(DirectFunctionCall1(pg_blocking_pids, Int32GetDatum(pid))), 0, &integers);
	List *blockers = NIL;
	Datum value;
	bool is_null;

	while (array_iterate(pids, &value, &is_null))
		blockers = lappend_int(blockers, DatumGetInt32(value));
	return blockers;
}

bool blocks_any_of(List *pids)
{
	MemoryContext memory =
		AllocSetContextCreate(CurTransactionContext, "paxoskv blockers", ALLOCSET_SMALL_SIZES);
	MemoryContext context = MemoryContextSwitchTo(memory);
	bool found = false;
	ListCell *cell;

	foreach (cell, pids)
		found |= list_member_int(blockers_of(lfirst_int(cell)), MyProcPid);
	MemoryContextSwitchTo(context);
	MemoryContextDelete(memory);
	list_free(pids);
	return found;
}

bool blockers_have_waiters(void)
{
	List *pids = NIL;

	for (int i = 0; i < MaxBackends; i++)
		if (GetPGProcByNumber(i)->waitLock != NULL)
			pids = lappend_int(pids, GetPGProcByNumber(i)->pid);
	return blocks_any_of(pids);
}
