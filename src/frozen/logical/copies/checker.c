/*
 * checker.c - a short-lived worker that hashes this node's replicated tables for one round of a comparison (M24).
 *
 * All nodes hash the same state.  The primary holds back commits while it commits a STEP_CHECK and takes a snapshot, and each
 * secondary pauses replay after that step until it has one.  The scans then run beside the application, with
 * read locks on only the tables of the round.  Names and enum labels in rows are looked up as of the snapshot.
 *
 * On the primary, this worker also removes the parts of transactions that were aborted in mid-commit (M20), and aligns the
 * sequences, which a crash or a deposed primary may have left ahead on some node.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/fmgrprotos.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/crc32c.h"
#include "frozen/logical/board.h"
#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/move.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/copies/misplaced_rows.h"
#include "frozen/logical/frozen_catalog.h"
#include "frozen/logical/spool.h"
#include "frozen/logical/keeper/comparison.h"
#include "serving/term/term.h"
#include "frozen/rows/table.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

/* A round exceeds this size only if it has a single table. */
#define ROUND_BYTES (64 * 1024 * 1024)
#define ROUND_TABLES 500
/* Later attempts at a round keep their locks, as pg_dump would.  Otherwise regular DDL could keep a table from ever being compared. */
#define YIELDING_ATTEMPTS 2
#define YIELD_CHECK_MS 100
#define LOCKING_ATTEMPTS 20

pg_noreturn static void yield_to_ddl(void)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
		 errmsg("paxoskv is postponing the comparison of the replicated schemas because of concurrent DDL")));
}

/* ---------------------------------------------------------------- the tables of a round */

typedef struct RoundTable
{
	Oid id;
	uint32 position;
	int64 bytes;
} RoundTable;

static int compare_positions(const ListCell *a, const ListCell *b)
{
	const RoundTable *left = lfirst(a);
	const RoundTable *right = lfirst(b);

	return (left->position > right->position) - (left->position < right->position);
}

static int compare_sizes(const ListCell *a, const ListCell *b)
{
	const RoundTable *left = lfirst(a);
	const RoundTable *right = lfirst(b);

	return (left->bytes > right->bytes) - (left->bytes < right->bytes);
}

/* Returns the tables in the round's range, replicated or not, by position.  The list outlasts the transaction. */
static List *tables_in_range(const Round *round)
{
	Relation classes = table_open(RelationRelationId, AccessShareLock);
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	List *tables = NIL;
	SysScanDesc scan;
	HeapTuple tuple;

	AcceptInvalidationMessages();
	scan = systable_beginscan(classes, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_class form = (Form_pg_class) GETSTRUCT(tuple);
		const char *name = NameStr(form->relname);
		RoundTable table = {.id = form->oid};
		char *schema;

		if ((form->relkind != RELKIND_RELATION && form->relkind != RELKIND_MATVIEW) ||
			(schema = get_namespace_name(form->relnamespace)) == NULL)
			continue;
		table.position = crc32c(crc32c(0, schema, strlen(schema) + 1), name, strlen(name));
		if (table.position >= round->first && table.position <= round->last)
			tables = lappend(tables, memcpy(palloc(sizeof(table)), &table, sizeof(table)));
		pfree(schema);
	}
	systable_endscan(scan);
	MemoryContextSwitchTo(context);
	table_close(classes, AccessShareLock);
	list_sort(tables, compare_positions);
	return tables;
}

/* The lock belongs to the session, because the primary commits its STEP_CHECK before it scans. */
static bool lock_table(Oid id, bool wait)
{
	LOCKTAG tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, id);
	if (LockAcquire(&tag, AccessShareLock, true, !wait) == LOCKACQUIRE_NOT_AVAIL)
		return false;
	AcceptInvalidationMessages();
	return true;
}

/* Returns 0 if the table was dropped before we locked it. */
static int64 size_of(Oid id)
{
	return get_rel_relkind(id) != '\0'
			   ? DatumGetInt64(DirectFunctionCall1(pg_table_size, ObjectIdGetDatum(id)))
			   : 0;
}

/*
 * Locks tables from the start of the range, and ends the round before the first that is busy or does not fit.  The wait for the very
 * first one needs no timeout, because we hold nothing that others could be waiting for.
 */
static void choose_tables(Round *round)
{
	List *tables = tables_in_range(round);
	int timeout_ms = LockTimeout;
	uint32 position = 0;
	int64 bytes = 0;
	int n = 0;
	ListCell *cell;

	foreach (cell, tables)
	{
		const RoundTable *table = lfirst(cell);
		bool can_end = n > 0 && table->position != position;
		bool is_locked;

		if (!relation_has_replicated_rows(table->id))
			continue;
		LockTimeout = n == 0 ? 0 : timeout_ms;
		is_locked = lock_table(table->id, !can_end);
		LockTimeout = timeout_ms;
		bytes += is_locked ? size_of(table->id) : 0;
		if (can_end && (!is_locked || n >= ROUND_TABLES || bytes > ROUND_BYTES))
		{
			round->last = position;
			break;
		}
		position = table->position;
		n++;
	}
	list_free_deep(tables);
}

/* Lists and locks the round's tables while no DDL can commit.  Returns false if one of them is busy. */
static bool lock_round(const Round *round, List **tables)
{
	ListCell *cell;

	*tables = tables_in_range(round);
	foreach (cell, *tables)
	{
		Oid id = ((RoundTable *) lfirst(cell))->id;

		if (!relation_has_replicated_rows(id))
			*tables = foreach_delete_current(*tables, cell);
		else if (!lock_table(id, false))
			return false;
	}
	return true;
}

/* ---------------------------------------------------------------- hashing */

typedef struct Hashing
{
	Round round;
	List *tables; /* of RoundTable: those that are still locked */
	uint64 yield_check_ms;
	SchemaSummary *summary; /* only in the last round */
} Hashing;

static bool is_ours(const Hashing *scan, const LOCKTAG *tag)
{
	ListCell *cell;

	if (tag->locktag_type != LOCKTAG_RELATION || tag->locktag_field1 != MyDatabaseId)
		return false;
	foreach (cell, scan->tables)
		if (((RoundTable *) lfirst(cell))->id == tag->locktag_field2)
			return true;
	return false;
}

/*
 * The application would queue up behind DDL that waits for a scan.  Reading other processes' lock waits without a lock is good enough:
 * entries of the lock table are reused but never unmapped.
 */
static void yield_if_in_the_way(Hashing *scan)
{
	scan->yield_check_ms = clock_ms() + YIELD_CHECK_MS;
	for (int i = 0; i < MaxBackends; i++)
	{
		const volatile PGPROC *process = GetPGProcByNumber(i);
		const LOCK *awaited = process->waitLock;

		if (awaited != NULL && process->waitLockMode == AccessExclusiveLock && is_ours(scan, &awaited->tag))
			yield_to_ddl();
	}
}

static void add_row(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	Hashing *scan = argument;

	scan->round.sum = state_hash_add(scan->round.sum, replicated_row_hashes(table, row, NULL).whole);
	if (scan->round.attempt < YIELDING_ATTEMPTS && clock_ms() >= scan->yield_check_ms)
		yield_if_in_the_way(scan);
}

static void hash_tables(void *argument)
{
	Hashing *scan = argument;

	scan->yield_check_ms = clock_ms() + YIELD_CHECK_MS;
	for (; scan->tables != NIL; scan->tables = list_delete_first(scan->tables))
	{
		Oid id = ((RoundTable *) linitial(scan->tables))->id;
		List *storage = frozen_catalog_open_storage(id);
		ReplicatedTable *table = objects_open_table(id, NoLock);
		uint64 before = scan->round.sum.low;

		replicated_scan(table, add_row, scan);
		if (scan->summary != NULL)
			summary_add_rows(scan->summary, id, scan->round.sum.low - before);
		frozen_catalog_close_storage(storage);
		table_close(table->relation, AccessShareLock);
	}
	if (scan->summary != NULL)
		summary_add_objects(scan->summary);
}

static void take_snapshot(void)
{
	frozen_catalog_lock();
	LockRelationOid(store_relation_id(LIST_TABLE), AccessShareLock);
	LockRelationOid(store_relation_id(HISTORY_TABLE), AccessShareLock);
	PushActiveSnapshot(GetTransactionSnapshot());
	/* Apply is ahead of replay, so the list may already have a schema that the primary's scan did not include. */
	if (move_is_incomplete())
		yield_to_ddl();
}

/* Each table is unlocked once it has been read, so the small ones come first. */
static void finish_round(Hashing *scan)
{
	Round *round = &scan->round;
	ListCell *cell;

	foreach (cell, scan->tables)
	{
		RoundTable *table = lfirst(cell);

		LockRelationOid(table->id, AccessShareLock);
		table->bytes = size_of(table->id);
	}
	LockReleaseSession(DEFAULT_LOCKMETHOD);
	list_sort(scan->tables, compare_sizes);
	if (round->last == LAST_POSITION)
		scan->summary = summary_begin(round->slot);
	frozen_catalog_run(hash_tables, scan);
	PopActiveSnapshot();
	if (round->state == ROUND_UNFINISHED)
		round->state = ROUND_DONE;
	if (round->last == LAST_POSITION)
		(void) pg_atomic_exchange_u64(&logical_board->hashed_slot, round->slot);
	/* A snapshot loader that counts itself after this check resets hashed_slot on its own. */
	if (pg_atomic_read_u32(&logical_board->loads) == round->loads)
		checker_publish(round, scan->summary);
	worker_end_transaction();
}

static void check_as_secondary(uint64 slot)
{
	Hashing scan = {.round = round_posted()};
	uint64 expected = slot;
	bool is_ready;

	worker_begin_transaction("comparing the replicated schemas");
	round_join(&scan.round);
	/* After a crash, replay can repeat a step that this node has already reported on. */
	is_ready = scan.round.slot == slot && round_of_node((uint32) paxoskv_node_id).slot < slot &&
			   scan.round.state != ROUND_ABSENT && lock_round(&scan.round, &scan.tables);
	take_snapshot();
	/* A snapshot loader resets replayed_slot before it changes anything. */
	is_ready &= pg_atomic_read_u64(&logical_board->replayed_slot) == slot;
	if (pg_atomic_compare_exchange_u64(&logical_board->check_slot, &expected, 0) && is_ready)
		finish_round(&scan);
}

/*
 * Commits a STEP_CHECK, and keeps holding back other commits.  Returns false if no round is due.  The tables are locked beforehand,
 * because a transaction that holds one could not commit afterwards.  Only one that is created in between can still be busy.
 */
static bool begin_round(Hashing *scan)
{
	for (int i = 0; i < LOCKING_ATTEMPTS; i++)
	{
		worker_begin_transaction("starting a comparison of the replicated schemas");
		if (!round_is_due(&scan->round, checker_is_requested()))
			return false;
		choose_tables(&scan->round);
		/* Any wait for the catalogs has to come before commits are held back. */
		frozen_catalog_lock();
		(void) term_begin_write("compare the replicated schemas");
		primary_commit_hold_back(true);
		if (lock_round(&scan->round, &scan->tables))
		{
			step_send(spool_write, STEP_CHECK, list_make1(round_text(&scan->round)));
			worker_end_transaction();
			return true;
		}
		primary_commit_hold_back(false);
		LockReleaseSession(DEFAULT_LOCKMETHOD);
		worker_end_transaction();
	}
	yield_to_ddl();
}

static void check_as_primary(void)
{
	Hashing scan = {0};

	if (!begin_round(&scan))
		return;
	worker_begin_transaction("comparing the replicated schemas");
	round_set_slot(&scan.round, primary_commit_last_slot());
	round_post(&scan.round);
	round_join(&scan.round);
	take_snapshot();
	/* If the term has lasted, no transaction before ours is an orphan, and the snapshot sees them all. */
	term_check_session();
	primary_commit_hold_back(false);
	finish_round(&scan);
}

/* ---------------------------------------------------------------- cleanup */

/* A transaction that begins to submit parts after the slot was read gets later slots. */
static void clean_up(void)
{
	uint32 needs = pg_atomic_exchange_u32(&logical_board->needs_cleanup, 0);
	uint64 n_abandoned = pg_atomic_read_u64(&logical_board->abandoned_parts);
	uint64 applied = pg_atomic_read_u64(&paxos_shared->applied_slot);
	uint64 slot = applied;
	Relation queue;

	if (needs == 0)
		return;
	pg_read_barrier();
	for (int i = 0; i < MaxBackends; i++)
	{
		uint64 parts_after = pg_atomic_read_u64(&logical_board->backends[i].parts_after);

		/* That transaction asks for another cleanup when it ends. */
		if (parts_after != 0)
			slot = Min(slot, parts_after);
	}
	worker_begin_transaction("cleaning up after aborted transactions");
	(void) term_begin_write("clean up");
	PushActiveSnapshot(GetTransactionSnapshot());
	queue = replay_queue_open(RowExclusiveLock);
	replay_queue_sweep(queue, 0, slot);
	table_close(queue, NoLock);
	PopActiveSnapshot();
	step_send(spool_write, STEP_SWEEP, list_make1(psprintf(UINT64_FORMAT, slot)));
	if (needs == CLEANUP_ALL)
		sequences_send_all();
	worker_end_transaction();
	if (slot == applied)
		(void) pg_atomic_fetch_sub_u64(&logical_board->abandoned_parts, (int64) n_abandoned);
}

/* Returns whether a new comparison is about to begin. */
static bool compare_sequences(void)
{
	Round round;
	bool begins;

	worker_begin_transaction("comparing the replicated sequences");
	if ((begins = round_is_due(&round, checker_is_requested()) && round.base == 0))
		sequences_compare();
	worker_end_transaction();
	return begins;
}

void paxoskv_checker_main(Datum arg)
{
	uint64 slot;

	worker_start(NULL);
	if (!primary_worker_attach(SCHEMA_CHECKER))
		return;
	replicated_pin_settings_for_life();
	if ((slot = pg_atomic_read_u64(&logical_board->check_slot)) != 0)
		check_as_secondary(slot);
	else if (primary_active_term() != 0)
	{
		uint64 term = primary_active_term();

		clean_up();
		if (compare_sequences() || pg_atomic_read_u64(&logical_board->repaired_term) != term)
			misplaced_rows_move();
		pg_atomic_write_u64(&logical_board->repaired_term, term);
		check_as_primary();
	}
}
