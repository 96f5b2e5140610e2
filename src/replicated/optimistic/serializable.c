/*
 * serializable.c - W25: SERIALIZABLE across replicated tables and a node's own.
 *
 * PostgreSQL's SSI cannot see a dependency that leads through the log: a transaction that writes replicated rows is rolled back
 * here, and apply, which writes them, is not serializable.  So whoever reads one kind of table and writes the other commits only
 * if what it has read is still current:
 *
 * - A writer of local tables checks the replicated tables that it has read, as its command would if it had one.
 * - A writer of replicated tables checks that nobody has committed a change to the local rows that it has read.  It then counts
 *   as committed for SSI, so that later writers of these rows find its predicate locks.
 *
 * The second kind takes effect only some time after its check.  Locks keep writers of the local tables that it has read from
 * committing in between.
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
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "catalog/store_tables.h"
#include "client/relation_locks.h"
#include "command/command.h"
#include "replicated/optimistic/local_effects.h"
#include "replicated/optimistic/serializable.h"
#include "replicated/table.h"
#include "replicated/table_state.h"

/* ---------------------------------------------------------------- the read set */

/* Of the running transaction. */
static struct
{
	List *tables; /* OIDs of replicated tables, in its memory */
	LocalTables local_tables;
	bool in_parallel; /* workers may have read tables that are not noted yet */
} reads;

static void reads_forget(void)
{
	memset(&reads, 0, sizeof(reads));
}

static void reads_note_table(Oid table)
{
	MemoryContext context;

	if (!IsolationIsSerializable() || table < FirstNormalObjectId || !OidIsValid(replicated_schema()))
		return;
	if (!replicated_is_table(table))
	{
		if (get_rel_relkind(table) != RELKIND_VIEW)
			reads.local_tables |= local_table_bit(table);
		return;
	}
	context = MemoryContextSwitchTo(TopTransactionContext);
	reads.tables = list_append_unique_oid(reads.tables, table);
	MemoryContextSwitchTo(context);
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

	if (!reads.in_parallel || !OidIsValid(replicated_schema()))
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

static const List *reads_replicated_tables(void)
{
	note_reads_of_workers();
	return reads.tables;
}

static LocalTables reads_local_tables(void)
{
	note_reads_of_workers();
	return reads.local_tables;
}

/* ROLLBACK TO may have given its lock up; and the name has to be that of the definition that the command is made under. */
static const char *lock_and_name(Oid table)
{
	const char *name;

	LockRelationOid(table, AccessShareLock);
	name = get_rel_name(table);
	if (name == NULL)
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("could not commit because of concurrent changes"),
						errdetail("A table that the transaction has read was dropped. Nothing was changed."),
						errhint("Try again from BEGIN on.")));
	return name;
}

List *read_set_checks(void)
{
	const List *tables = reads_replicated_tables();
	uint64 slot = tables == NIL ? 0 : store_applied_slot();
	List *checks = NIL;
	ListCell *cell;

	foreach (cell, tables)
	{
		struct operation *check = palloc0(sizeof(*check));
		uint8 *operand = palloc(PRECONDITION_SLOT_BYTES);

		put_u64(operand, slot);
		check->kind = OPERATION_CHECK;
		check->precondition = PRECONDITION_TABLE;
		check->partition = lock_and_name(lfirst_oid(cell));
		check->partition_length = (uint16_t) strlen(check->partition);
		check->operand = (char *) operand;
		check->operand_length = PRECONDITION_SLOT_BYTES;
		checks = lappend(checks, check);
	}
	return checks;
}

void read_set_add_checks(WriteSet *change)
{
	const List *checks = read_set_checks();
	struct operation definition;
	ListCell *cell;

	if (checks == NIL)
		return;
	definition = write_set_ddl_check().operation;
	write_set_add(change, &definition, 1);
	foreach (cell, checks)
		write_set_add(change, lfirst(cell), 1);
}

/* Each of these modes conflicts with the other, and neither with itself. */
#define MODE_OF_COMMAND ShareLock
#define MODE_OF_LOCAL_COMMIT RowExclusiveLock

/* They are session locks: they have to outlast a rollback, and must not go into a prepared transaction. */
static LocalTables held = 0;
static LOCKMODE held_mode = NoLock;
static bool outlasts_rollback = false;

/* ---------------------------------------------------------------- the locks */

static LOCKTAG commit_lock(int bit)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, bit, LOCK_SERIALIZABLE_COMMIT);
	return tag;
}

static void release(void)
{
	for (; held != 0; held &= held - 1)
	{
		LOCKTAG tag = commit_lock(pg_rightmost_one_pos64(held));

		LockRelease(&tag, held_mode, true);
	}
}

/* Everybody takes them in the same order, so there is no deadlock. */
static void acquire(LocalTables tables, LOCKMODE mode)
{
	release();
	held_mode = mode;
	for (; tables != 0; tables &= tables - 1)
	{
		int bit = pg_rightmost_one_pos64(tables);
		LOCKTAG tag = commit_lock(bit);

		(void) LockAcquire(&tag, mode, true, false);
		held |= UINT64CONST(1) << bit;
	}
}

pg_noreturn static void refuse(const char *what)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg("could not commit because of concurrent changes"),
		 errdetail("Another transaction has changed %s that this one has read. Nothing was changed.", what),
		 errhint("Try again from BEGIN on.")));
}

/* ---------------------------------------------------------------- writers of replicated tables */

/* Whether a transaction that is committed or prepared has overwritten what this one has read. */
static bool has_stale_reads(void)
{
	SERIALIZABLEXACT *own = ShareSerializableXact();
	bool stale;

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

void serializable_before_submit(bool rolls_back)
{
	if (!IsolationIsSerializable() || reads_local_tables() == 0)
		return;
	acquire(reads_local_tables(), MODE_OF_COMMAND);
	if (has_stale_reads())
		refuse("rows");
	PreCommit_CheckForSerializationFailure();
	if (!rolls_back)
		return;
	/* If the command has no effect after all, others may fail needlessly, which SSI allows. */
	ReleasePredicateLocks(true, false);
	outlasts_rollback = true;
}

void serializable_after_submit(void)
{
	release();
	reads_forget();
}

/* ---------------------------------------------------------------- writers of local tables */

static void check_replicated_tables(const List *tables)
{
	uint64 snapshot_slot;
	ListCell *cell;

	PushActiveSnapshot(GetTransactionSnapshot());
	snapshot_slot = store_applied_slot();
	PopActiveSnapshot();
	PushActiveSnapshot(GetLatestSnapshot());
	foreach (cell, tables)
	{
		const char *name = get_rel_name(lfirst_oid(cell));
		TableState state;

		if (name == NULL || !table_state_read(name, &state) || state.changed > snapshot_slot)
			refuse("a replicated table");
	}
	PopActiveSnapshot();
}

/*
 * Apply can still overwrite these tables before the local changes become visible, for a prepared transaction much later.  A third
 * transaction that saw the overwrite but not these changes would close a cycle.  So SSI is told that the overwrite has happened,
 * and fails those who miss the changes.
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

static void before_local_commit(void)
{
	if (!IsolationIsSerializable() || !TransactionIdIsValid(GetTopTransactionIdIfAny()) ||
		!OidIsValid(replicated_schema()) || !local_effects_has_changes())
		return;
	acquire(local_effects_changed_tables(), MODE_OF_LOCAL_COMMIT);
	if (reads_replicated_tables() == NIL)
		return;
	check_replicated_tables(reads_replicated_tables());
	assume_overwritten();
}

void serializable_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
		before_local_commit();
	else if (outlasts_rollback)
		outlasts_rollback = false;
	else
		release();
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		reads_forget();
}
