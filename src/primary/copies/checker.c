/*
 * checker.c - a short-lived worker that hashes this node's replicated tables for term/comparison.c (M24).
 *
 * All nodes hash the same state.  The primary holds back commits while it commits a STEP_CHECK and takes a snapshot, and each
 * secondary pauses replay after that step until it has one.  The scans then run beside the application.
 *
 * On the primary, this worker also removes the parts of transactions that were aborted in mid-commit (M20), and aligns the
 * sequences, which a crash or a deposed primary may have left ahead on some node.
 */
#include "postgres.h"

#include "access/table.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "catalog/replay_queue.h"
#include "client/relation_locks.h"
#include "primary/capture/commit.h"
#include "primary/capture/move.h"
#include "primary/capture/sequences.h"
#include "primary/spool.h"
#include "primary/term/comparison.h"
#include "primary/term/term.h"
#include "rows/table.h"
#include "shared/clock.h"
#include "shared/shmem.h"
#include "shared/workers.h"

#define YIELD_CHECK_MS 100

/* ---------------------------------------------------------------- hashing */

typedef struct Hashing
{
	List *tables; /* those that are still locked */
	struct state_hash sum;
	uint64 yield_check_ms;
} Hashing;

pg_noreturn static void yield_to_ddl(void)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
		 errmsg("paxoskv is postponing the comparison of the replicated schemas because of concurrent DDL")));
}

static bool is_ours(const Hashing *scan, const LOCKTAG *tag)
{
	if (tag->locktag_type == LOCKTAG_ADVISORY)
		return tag->locktag_field4 == LOCK_SCHEMA_DDL;
	return tag->locktag_type == LOCKTAG_RELATION && tag->locktag_field1 == MyDatabaseId &&
		   list_member_oid(scan->tables, tag->locktag_field2);
}

/*
 * DDL must not wait for a scan, because the application would queue up behind it.  Reading other processes' lock waits without a
 * lock is good enough: entries of the lock table are reused but never unmapped.
 */
static void yield_if_in_the_way(Hashing *scan)
{
	scan->yield_check_ms = clock_ms() + YIELD_CHECK_MS;
	for (int i = 0; i < MaxBackends; i++)
	{
		const volatile PGPROC *process = GetPGProcByNumber(i);
		const LOCK *awaited = process->waitLock;

		if (awaited != NULL && process->waitLockMode >= ExclusiveLock && is_ours(scan, &awaited->tag))
			yield_to_ddl();
	}
}

static void add_row(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	Hashing *scan = argument;

	scan->sum = state_hash_add(scan->sum, replicated_row_hashes(table, row, NULL).whole);
	if (clock_ms() >= scan->yield_check_ms)
		yield_if_in_the_way(scan);
}

/* Begins a transaction, locks the tables, and takes the snapshot. */
static Hashing begin_scan(void)
{
	Hashing scan = {.yield_check_ms = clock_ms() + YIELD_CHECK_MS};
	ListCell *cell;

	worker_begin_transaction("comparing the replicated schemas");
	if (!ddl_lock(ShareLock, false))
		yield_to_ddl();
	foreach (cell, objects_relations())
	{
		if (!relation_has_replicated_rows(lfirst_oid(cell)))
			continue;
		if (!ConditionalLockRelationOid(lfirst_oid(cell), AccessShareLock))
			yield_to_ddl();
		scan.tables = lappend_oid(scan.tables, lfirst_oid(cell));
	}
	PushActiveSnapshot(GetTransactionSnapshot());
	/* Apply is ahead of replay, so the list may already have a schema that the primary's scan did not include. */
	if (move_is_incomplete())
		yield_to_ddl();
	return scan;
}

static void finish_scan(Hashing *scan, uint64 slot, uint32 loads)
{
	while (scan->tables != NIL)
	{
		ReplicatedTable *table = objects_open_table(linitial_oid(scan->tables), NoLock);

		replicated_scan(table, add_row, scan);
		table_close(table->relation, AccessShareLock);
		scan->tables = list_delete_first(scan->tables);
	}
	PopActiveSnapshot();
	/* The loader cannot have committed yet, because it needs the DDL lock. */
	if (pg_atomic_read_u32(&primary_board->loads) == loads)
		pg_atomic_write_u64(&primary_board->hashed_slot, slot);
	checker_publish(slot, scan->sum);
	worker_end_transaction();
}

static void check_as_secondary(uint64 slot)
{
	uint32 loads = pg_atomic_read_u32(&primary_board->loads);
	Hashing scan = begin_scan();
	uint64 expected = slot;

	/* A snapshot loader resets replayed_slot before it changes anything. */
	if (pg_atomic_read_u64(&primary_board->replayed_slot) == slot &&
		pg_atomic_compare_exchange_u64(&primary_board->check_slot, &expected, 0))
		finish_scan(&scan, slot, loads);
}

static void check_as_primary(void)
{
	uint32 loads = pg_atomic_read_u32(&primary_board->loads);
	Hashing scan;

	worker_begin_transaction("starting a comparison of the replicated schemas");
	if (!checker_is_requested())
		return;
	(void) term_begin_write("compare the replicated schemas");
	primary_commit_hold_back(true);
	step_send(spool_write, STEP_CHECK, NIL);
	worker_end_transaction();
	scan = begin_scan();
	/* If the term has lasted, no transaction before ours is an orphan, and the snapshot sees them all. */
	term_check_session();
	primary_commit_hold_back(false);
	finish_scan(&scan, primary_commit_last_slot(), loads);
}

/* ---------------------------------------------------------------- cleanup */

/* A transaction that begins to submit parts after the slot was read gets later slots. */
static void clean_up(void)
{
	uint64 slot = pg_atomic_read_u64(&paxos_shared->applied_slot);
	Relation queue;

	if (pg_atomic_exchange_u32(&primary_board->needs_cleanup, 0) == 0)
		return;
	for (int i = 0; i < MaxBackends; i++)
		if (pg_atomic_read_u32(&primary_board->backends[i].has_parts) != 0)
		{
			pg_atomic_write_u32(&primary_board->needs_cleanup, 1);
			return;
		}
	worker_begin_transaction("cleaning up after aborted transactions");
	(void) term_begin_write("clean up");
	PushActiveSnapshot(GetTransactionSnapshot());
	queue = replay_queue_open(RowExclusiveLock);
	replay_queue_sweep(queue, 0, slot);
	table_close(queue, NoLock);
	PopActiveSnapshot();
	step_send(spool_write, STEP_SWEEP, list_make1(psprintf(UINT64_FORMAT, slot)));
	sequences_send_all();
	worker_end_transaction();
}

void paxoskv_checker_main(Datum arg)
{
	uint64 slot;

	worker_start(NULL);
	if (!primary_worker_attach(PRIMARY_CHECKER))
		return;
	replicated_pin_settings_for_life();
	if ((slot = pg_atomic_read_u64(&primary_board->check_slot)) != 0)
		check_as_secondary(slot);
	else if (primary_active_term() != 0)
	{
		clean_up();
		check_as_primary();
	}
}
