/*
 * serializable.c - SERIALIZABLE isolation across keys and local tables (W25).
 *
 * PostgreSQL's SSI cannot see a dependency that leads through the log: a transaction that writes only keys is
 * rolled back on its origin, and apply, which really writes them, is not serializable.  So a writer commits
 * only if what it has read is still current:
 *
 * - The keys that plain queries have read are checked by key_queries.c.
 *
 * - A writer of keys checks that no change to the local rows that it has read has been committed.  It then
 *   counts as committed for SSI, so that later writers of those rows find its predicate locks.
 *
 * A command takes effect only some time after that last check.  Commit locks keep serializable writers of
 * those local tables from committing in between.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "port/pg_bitutils.h"
#include "storage/lmgr.h"
#include "storage/predicate.h"
#include "storage/predicate_internals.h"
#include "utils/lsyscache.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/relation_locks.h"
#include "store/commit/key_queries.h"
#include "store/commit/local_effects.h"
#include "store/commit/serializable.h"
#include "store/shared/settings.h"

/* ---------------------------------------------------------------- the read set */

/* The tables that the current transaction has read. */
static struct
{
	LocalTables local_tables;
	bool has_keys;         /* a plain query has read paxoskv.kv */
	bool keys_are_checked; /* by the transaction's command */
	bool in_parallel;      /* workers may have read tables that are not noted yet */
} reads;

static void reads_forget(void)
{
	memset(&reads, 0, sizeof(reads));
	command_own_revisions = NIL;
}

/* Whether keys and tables can meet in one transaction. */
static bool tracks_local_tables(void)
{
	return !paxoskv_physical && client_in_store_database();
}

static void reads_note_table(Oid table)
{
	if (!IsolationIsSerializable() || table < FirstNormalObjectId)
		return;
	reads.has_keys |= table == store_find_relation("kv") && client_in_store_database();
	if (tracks_local_tables() && get_rel_relkind(table) != RELKIND_VIEW)
		reads.local_tables |= local_table_bit(table);
}

void read_set_note_plan(const PlannedStmt *plan)
{
	ListCell *cell;

	if (!IsolationIsSerializable())
		return;
	reads.in_parallel |= plan->parallelModeNeeded;
	foreach (cell, plan->rtable)
		if (lfirst_node(RangeTblEntry, cell)->rtekind == RTE_RELATION)
			reads_note_table(lfirst_node(RangeTblEntry, cell)->relid);
}

/* COPY TO reads its table without starting the executor. */
void read_set_note_utility(const Node *command)
{
	const CopyStmt *copy = (const CopyStmt *) command;

	if (IsolationIsSerializable() && IsA(command, CopyStmt) && !copy->is_from && copy->relation != NULL)
		reads_note_table(RangeVarGetRelid(copy->relation, NoLock, true));
}

/*
 * A function in a parallel worker runs queries of its own, which this backend's hooks never see.  But workers take their
 * predicate locks in the leader's name, and each scan takes at least one, on the table or on an index.
 */
static void note_reads_of_workers(void)
{
	const PredicateLockData *locks;

	if (!reads.in_parallel)
		return;
	locks = GetPredicateLockStatusData();
	for (int i = 0; i < locks->nelements; i++)
	{
		Oid relation = GET_PREDICATELOCKTARGETTAG_RELATION(locks->locktags[i]);
		Oid table;

		if (locks->xacts[i].pid != MyProcPid ||
			(locks->xacts[i].flags & (SXACT_FLAG_COMMITTED | SXACT_FLAG_ROLLED_BACK)) != 0)
			continue;
		table = IndexGetRelation(relation, true);
		reads_note_table(OidIsValid(table) ? table : relation);
	}
	reads.in_parallel = false;
}

static LocalTables reads_local_tables(void)
{
	note_reads_of_workers();
	return reads.local_tables;
}

/* ---------------------------------------------------------------- commit locks */

/* Each of these modes conflicts with the other, and neither with itself. */
#define MODE_OF_COMMAND ShareLock
#define MODE_OF_LOCAL_COMMIT RowExclusiveLock

/*
 * There is one lock for each bit of LocalTables.  They are session locks, because they must survive the
 * origin's rollback and must not be transferred to a prepared transaction.
 */
static LocalTables held = 0;
static LOCKMODE held_mode = NoLock;
static bool outlasts_rollback = false;

static LOCKTAG commit_lock(int bit)
{
	LOCKTAG tag;

	Assert(bit >= 0);
	Assert(bit < LOCAL_TABLE_BITS);

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, bit, LOCK_SERIALIZABLE_COMMIT);
	return tag;
}

static void release_commit_locks(void)
{
	Assert(held == 0 || held_mode != NoLock);

	for (; held != 0; held &= held - 1)
	{
		LOCKTAG tag = commit_lock(pg_rightmost_one_pos64(held));

		LockRelease(&tag, held_mode, true);
	}
}

/* All backends take the locks in the same order, so they cannot deadlock on them. */
static void acquire_commit_locks(LocalTables tables, LOCKMODE mode)
{
	Assert(mode == MODE_OF_COMMAND || mode == MODE_OF_LOCAL_COMMIT);

	release_commit_locks();
	held_mode = mode;
	for (; tables != 0; tables &= tables - 1)
	{
		int bit = pg_rightmost_one_pos64(tables);
		LOCKTAG tag = commit_lock(bit);

		(void) LockAcquire(&tag, mode, true, false);
		held |= UINT64CONST(1) << bit;
	}
}

pg_noreturn static void refuse_stale_reads(const char *what)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg("could not commit because of concurrent changes"),
		 errdetail("Another transaction changed %s that this transaction read. Nothing was changed.", what),
		 errhint("Retry the transaction.")));
}

void read_set_check_keys(void)
{
	if (!IsolationIsSerializable())
		return;
	note_reads_of_workers();
	key_queries_check_command(reads.has_keys);
	reads.keys_are_checked = true;
}

/* ---------------------------------------------------------------- writers of keys */

/*
 * Returns whether a committed or prepared transaction has overwritten something that this one has read.
 *
 * SSI records that as an outgoing rw-conflict, or as a flag if the writer has been summarized, but offers no
 * function to ask for it.  ShareSerializableXact() exists for parallel query and returns our own
 * SERIALIZABLEXACT, whose conflict list is protected by SerializableXactHashLock.
 */
static bool has_stale_reads(void)
{
	SERIALIZABLEXACT *own = ShareSerializableXact();
	bool stale;

	Assert(IsolationIsSerializable());

	if (own == InvalidSerializableXact)
		return false;
	LWLockAcquire(SerializableXactHashLock, LW_SHARED);
	stale = (own->flags & SXACT_FLAG_SUMMARY_CONFLICT_OUT) != 0;
	for (const CompatConflictLink *head = compat_conflicts_head(&own->outConflicts), *link = head->next;
		 link != head && !stale; link = link->next)
	{
		const RWConflictData *conflict =
			(const RWConflictData *) ((const char *) link - offsetof(RWConflictData, outLink));

		stale = (conflict->sxactIn->flags & (SXACT_FLAG_PREPARED | SXACT_FLAG_COMMITTED)) != 0;
	}
	LWLockRelease(SerializableXactHashLock);
	return stale;
}

void serializable_before_submit(void)
{
	if (!IsolationIsSerializable() || reads_local_tables() == 0)
		return;
	acquire_commit_locks(reads_local_tables(), MODE_OF_COMMAND);
	if (has_stale_reads())
		refuse_stale_reads("rows");
	PreCommit_CheckForSerializationFailure();
	/*
	 * Tell SSI that the transaction has committed.  Its predicate locks then outlive the rollback, which
	 * finds no serializable transaction left to clean up.  If the command has no effect after all, others may
	 * fail needlessly, which SSI allows.
	 */
	ReleasePredicateLocks(true, false);
	outlasts_rollback = true;
}

/* ---------------------------------------------------------------- writers of local tables */

/*
 * Apply can still overwrite the keys that were read before the local changes become visible,
 * which for a prepared transaction may be much later.  A third transaction that saw the overwrite but not the
 * local changes would close a cycle.  So we set the flag by which SSI records a conflict out to a committed
 * transaction, and SSI then cancels transactions that miss the local changes.
 */
static void assume_overwritten(void)
{
	SERIALIZABLEXACT *own = ShareSerializableXact();

	if (own == InvalidSerializableXact)
		return;
	LWLockAcquire(SerializableXactHashLock, LW_EXCLUSIVE);
	own->flags |= SXACT_FLAG_SUMMARY_CONFLICT_OUT;
	LWLockRelease(SerializableXactHashLock);
}

static void check_keys_before_commit(void)
{
	uint32 n_deferred;

	(void) deferred_writes_operations(&n_deferred);
	if (n_deferred == 0 && !((reads.has_keys || reads.in_parallel) && local_effects_has_changes()))
		return;
	note_reads_of_workers();
	if (reads.has_keys && !reads.keys_are_checked)
		key_queries_check_local();
	if (reads.has_keys)
		assume_overwritten();
}

static void before_local_commit(void)
{
	check_keys_before_commit();
	if (IsolationIsSerializable() && local_effects_has_changes() && tracks_local_tables())
		acquire_commit_locks(local_effects_changed_tables(), MODE_OF_LOCAL_COMMIT);
}

void serializable_xact_event(XactEvent event)
{
	/* The commit locks are kept across the origin's rollback, and released when the next transaction ends. */
	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
		before_local_commit();
	else if (outlasts_rollback)
		outlasts_rollback = false;
	else
		release_commit_locks();
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		reads_forget();
}
