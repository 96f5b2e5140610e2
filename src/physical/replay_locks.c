/*
 * replay_locks.c - makes room for replay in a standby's lock table.
 *
 * If the startup process finds that table full, the whole server stops.  So it first takes each lock in a way that can fail, and terminates
 * the session with the most locks until that succeeds.  PostgreSQL's own request for the same lock then needs no shared memory.
 */
#include "postgres.h"

#include <signal.h>

#include "access/transam.h"
#include "access/xlog_internal.h"
#include "access/xlogutils.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands_xlog.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/procarray.h"
#include "storage/standbydefs.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "physical/replay_locks.h"

#define POLL_MS 10
#define EXIT_WAIT_MS 5000

static int compare_holders(const void *a, const void *b)
{
	return ((const LockInstanceData *) a)->pid - ((const LockInstanceData *) b)->pid;
}

/* Returns 0 if no other process has a lock that takes room in the table. */
static pid_t find_largest_holder(void)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv locks", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	LockData *data = GetLockStatusData();
	pid_t largest = 0;
	int most = 0;

	qsort(data->locks, data->nelements, sizeof(LockInstanceData), compare_holders);
	for (int i = 0, n = 0; i < data->nelements; i++)
	{
		const LockInstanceData *lock = &data->locks[i];

		if (i > 0 && lock->pid != lock[-1].pid)
			n = 0;
		if (lock->pid == 0 || lock->pid == MyProcPid || lock->fastpath || ++n <= most)
			continue;
		most = n;
		largest = lock->pid;
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(memory);
	return largest;
}

/* Returns false if there is no such session, or if it does not exit. */
static bool end_largest_holder(void)
{
	pid_t pid = find_largest_holder();

	if (pid == 0)
		return false;
	ereport(LOG, (errmsg("paxoskv is terminating process %d, because replay needs room in the lock table",
						 (int) pid),
				  errhint("You might need to increase \"max_locks_per_transaction\".")));
	/* The signal is repeated, because a session can block while it reports the first one to a client that does not read. */
	for (int ms = 0; ms < EXIT_WAIT_MS; ms += POLL_MS)
	{
		if (BackendPidGetProc(pid) == NULL || kill(pid, SIGTERM) != 0)
			return true;
		pg_usleep(POLL_MS * 1000L);
	}
	return false;
}

/* This waits for conflicting sessions as PostgreSQL's own request would.  If it returns false, that request is left to fail. */
static bool acquire(const LOCKTAG *tag)
{
	while (compat_lock_if_room(tag, AccessExclusiveLock) == LOCKACQUIRE_NOT_AVAIL)
		if (!end_largest_holder())
			return false;
	return true;
}

void replay_locks_redo_standby(XLogReaderState *record, RedoFunction next)
{
	const xl_standby_locks *locks = (const xl_standby_locks *) XLogRecGetData(record);
	bool takes_locks =
		(XLogRecGetInfo(record) & ~XLR_INFO_MASK) == XLOG_STANDBY_LOCK && standbyState != STANDBY_DISABLED;
	LOCKTAG *held = takes_locks ? palloc(locks->nlocks * sizeof(LOCKTAG)) : NULL;
	int n = 0;

	for (int i = 0; takes_locks && i < locks->nlocks; i++)
	{
		const xl_standby_lock *lock = &locks->locks[i];

		/* PostgreSQL skips the locks of transactions that have ended. */
		if (!TransactionIdIsValid(lock->xid) || TransactionIdDidCommit(lock->xid) ||
			TransactionIdDidAbort(lock->xid))
			continue;
		SET_LOCKTAG_RELATION(held[n], lock->dbOid, lock->relOid);
		n += acquire(&held[n]);
	}
	next(record);
	while (n > 0)
		(void) LockRelease(&held[--n], AccessExclusiveLock, true);
	if (held != NULL)
		pfree(held);
}

void replay_locks_redo_database(XLogReaderState *record, RedoFunction next)
{
	bool is_held = false;
	LOCKTAG tag;

	if ((XLogRecGetInfo(record) & ~XLR_INFO_MASK) == XLOG_DBASE_DROP && InHotStandby)
	{
		SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId,
						   ((const xl_dbase_drop_rec *) XLogRecGetData(record))->db_id, 0);
		is_held = acquire(&tag);
	}
	next(record);
	if (is_held)
		(void) LockRelease(&tag, AccessExclusiveLock, true);
}
