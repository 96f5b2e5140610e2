/*
 * blockers.c - W24: finds out who holds the lock that apply could not get.
 *
 * Apply waits for a lock no longer than its lock_timeout, and then starts over.  By the time of that error PostgreSQL has
 * forgotten which lock it was, so a timer takes note of it during the wait.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "executor/spi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/json.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/apply/blockers.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

/* What the names may take of the status detail. */
#define NAMES_BYTES_MAX 380

static TimeoutId timer = MAX_TIMEOUTS;
static bool watching = false;
/* The last lock that the timer found this process waiting for. */
static LOCKTAG awaited_tag;
static volatile LOCKMODE awaited_mode = NoLock;

/* ---------------------------------------------------------------- the awaited lock */

/* A signal handler.  A lock stays in shared memory for as long as this process waits for it. */
static void note_awaited(void)
{
	/* If the worker exits while it is watching, the timer keeps running after the PGPROC has been released. */
	const LOCK *lock = MyProc != NULL ? MyProc->waitLock : NULL;

	if (lock == NULL)
		return;
	awaited_tag = lock->tag;
	awaited_mode = MyProc->waitLockMode;
}

void blockers_watch(bool watch)
{
	int period_ms = Min(Max(LockTimeout / 3, 1), PREEMPT_MS);

	if (watch == watching || (watch && LockTimeout == 0))
		return;
	if (timer == MAX_TIMEOUTS)
		timer = RegisterTimeout(USER_TIMEOUT, note_awaited);
	if (watch)
		enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), period_ms), period_ms);
	else
		disable_timeout(timer, false);
	watching = watch;
}

/* ---------------------------------------------------------------- the wait-for graph */

/* A prepared transaction has no pid, and is known by its virtual transaction id. */
static bool is_same_owner(const LockInstanceData *a, const LockInstanceData *b)
{
	return a->pid == b->pid && (a->pid != 0 || compat_same_virtual_transaction(a, b));
}

static bool has_owner(const List *locks, const LockInstanceData *lock)
{
	ListCell *cell;

	foreach (cell, locks)
		if (is_same_owner(lfirst(cell), lock))
			return true;
	return false;
}

/* Adds one entry for each owner that holds the lock in a conflicting mode, and optionally for those that queue for one. */
static List *add_conflicting(List *found, const LockData *all, const LOCKTAG *tag, LOCKMODE mode, bool queued)
{
	LOCKMASK conflicts = GetLockTagsMethodTable(tag)->conflictTab[mode];

	for (int i = 0; i < all->nelements; i++)
	{
		LockInstanceData *lock = &all->locks[i];
		LOCKMASK modes = lock->holdMask | (queued ? LOCKBIT_ON(lock->waitLockMode) : 0);

		if (memcmp(&lock->locktag, tag, sizeof(*tag)) == 0 && (modes & conflicts) != 0 &&
			!has_owner(found, lock))
			found = lappend(found, lock);
	}
	return found;
}

/* Everybody whom the blocker waits for, directly or not.  The list grows while it is walked, and has each owner once. */
static List *awaited_by(const LockData *all, LockInstanceData *blocker)
{
	List *found = list_make1(blocker);

	for (int next = 0; next < list_length(found); next++)
		for (int i = 0; i < all->nelements; i++)
			if (all->locks[i].waitLockMode != NoLock && is_same_owner(&all->locks[i], list_nth(found, next)))
				found =
					add_conflicting(found, all, &all->locks[i].locktag, all->locks[i].waitLockMode, false);
	return list_delete_first(found);
}

/* ---------------------------------------------------------------- names */

/* A prepared transaction holds the lock on its own transaction id.  NULL if it has ended meanwhile. */
static const char *prepared_name(const LockData *all, const LockInstanceData *owner)
{
	for (int i = 0; i < all->nelements; i++)
	{
		const LockInstanceData *lock = &all->locks[i];

		if (lock->locktag.locktag_type == LOCKTAG_TRANSACTION && is_same_owner(lock, owner) &&
			SPI_execute(psprintf("SELECT gid FROM pg_catalog.pg_prepared_xacts "
								 "WHERE transaction OPERATOR(pg_catalog.=) '%u'::pg_catalog.xid "
								 "AND database OPERATOR(pg_catalog.=) pg_catalog.current_database()",
								 lock->locktag.locktag_field1),
						false, 1) == SPI_OK_SELECT &&
			SPI_processed == 1)
			return SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1);
	}
	return NULL;
}

/* Returns whether the owner is a prepared transaction that can end only when apply has gone on. */
static bool append_name(StringInfo names, const LockData *all, const LockInstanceData *owner)
{
	const char *name;

	if (owner->pid != 0)
	{
		appendStringInfo(names, "process %d", owner->pid);
		return false;
	}
	name = prepared_name(all, owner);
	appendStringInfoString(names, "prepared transaction ");
	escape_json(names, name != NULL ? name : "?"); /* any role can choose a name, with control characters */
	return name != NULL && strncmp(name, PREPARED_PREFIX, strlen(PREPARED_PREFIX)) == 0;
}

/*
 * The process waits for a prepared transaction, that one for its command to be applied, and apply for the process.  The edge in
 * the middle is no lock, so PostgreSQL's deadlock detector misses the cycle, and no timeout ends it.
 */
static void break_deadlock(int pid)
{
	ereport(LOG,
			(errmsg("paxoskv is canceling the statement of process %d to break a deadlock", pid),
			 errdetail("Apply waits for the process, which waits for a prepared transaction that waits for "
					   "apply.")));
	(void) kill(pid, SIGINT);
}

/* Such a statement would otherwise stop all writes for as long as any role keeps a transaction open. */
static void cancel_unless_superuser(int pid)
{
	const PGPROC *process = BackendPidGetProc(pid);
	Oid role = process != NULL ? process->roleId : InvalidOid;

	if (!OidIsValid(role) || superuser_arg(role))
		return;
	ereport(LOG, (errmsg("paxoskv is canceling the statement of process %d to let writes continue", pid),
				  errdetail("Apply waits for the process, which is itself waiting for a lock.")));
	(void) kill(pid, SIGINT);
}

static void append_blockers(StringInfo names, LOCKTAG tag, LOCKMODE mode)
{
	const LockData *all = GetLockStatusData();
	ListCell *cell;

	foreach (cell, add_conflicting(NIL, all, &tag, mode, true))
	{
		LockInstanceData *blocker = lfirst(cell);
		List *awaited = awaited_by(all, blocker);
		bool deadlock = false;
		ListCell *other;

		appendStringInfoString(names, names->len > 0 ? ", " : "");
		(void) append_name(names, all, blocker);
		foreach (other, awaited)
		{
			appendStringInfoString(names, foreach_current_index(other) == 0 ? " (waiting for " : ", ");
			deadlock |= append_name(names, all, lfirst(other));
		}
		appendStringInfoString(names, awaited != NIL ? ")" : "");
		if (deadlock && blocker->pid != 0)
			break_deadlock(blocker->pid);
		else if (awaited != NIL && tag.locktag_type == LOCKTAG_RELATION && mode <= RowExclusiveLock)
			cancel_unless_superuser(blocker->pid);
	}
}

/* An error here must not end the worker: the caller has just handled one, and goes on with the names found so far. */
static void find_blockers(StringInfo names, LOCKTAG tag, LOCKMODE mode)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		worker_begin_transaction("looking for blocking processes");
		PushActiveSnapshot(GetTransactionSnapshot());
		SPI_connect();
		append_blockers(names, tag, mode);
		SPI_finish();
		PopActiveSnapshot();
		worker_end_transaction();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
		AbortCurrentTransaction();
		worker_is_idle();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
}

void blockers_explain(ErrorData *error)
{
	LOCKMODE mode = awaited_mode;
	StringInfoData names;

	awaited_mode = NoLock;
	if (mode == NoLock || (error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE &&
						   error->sqlerrcode != ERRCODE_T_R_DEADLOCK_DETECTED))
		return;
	initStringInfo(&names);
	find_blockers(&names, awaited_tag, mode);
	if (names.len > 0)
	{
		char *message = error->message;

		error->message =
			psprintf("%s, blocked by %.*s%s", message, pg_mbcliplen(names.data, names.len, NAMES_BYTES_MAX),
					 names.data, names.len > NAMES_BYTES_MAX ? " ..." : "");
		pfree(message);
	}
	pfree(names.data);
}
