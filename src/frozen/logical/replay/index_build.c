/*
 * index_build.c - builds the index of a CREATE INDEX CONCURRENTLY beside replay, in a worker of its own.
 */
#include "postgres.h"

#include <signal.h>

#include "access/table.h"
#include "catalog/namespace.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "parser/parse_utilcmd.h"
#include "storage/bufmgr.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/replay/index_build.h"
#include "frozen/logical/replay/replay.h"
#include "serving/term/term.h"
#include "frozen/rows/table.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

/* A smaller table is indexed faster than a worker could wait for the node's readers. */
#define DEFERRED_PAGES_MIN 1024
#define START_TIMEOUT_MS 10000
#define RETRY_MS 10000
#define LEFTOVER_TIMEOUT "500ms"

/* ---------------------------------------------------------------- which index */

bool index_build_is_deferred(const List *fields)
{
	PendingIndex index;
	Relation table;
	bool is_large;

	if (!pending_index_read(fields, &index))
		return false;
	table = table_open(index.table, AccessShareLock);
	is_large = RelationGetNumberOfBlocks(table) >= DEFERRED_PAGES_MIN;
	table_close(table, AccessShareLock);
	return is_large;
}

void index_build_terminate(void)
{
	int procno = (int) pg_atomic_read_u32(&primary_board->workers[INDEX_BUILDER]);
	int pid = procno != NO_PROC ? GetPGProcByNumber(procno)->pid : 0;

	if (pid != 0)
		(void) kill(pid, SIGTERM);
}

/* ---------------------------------------------------------------- the replay worker's side */

/* By clock_ms(), or 0 if no builder has been started for the pending index. */
static uint64 started_ms = 0;

void index_build_publish(void)
{
	IndexBuild *build = &logical_board->index_build;
	PendingIndex index;
	bool is_pending = pending_index_find(&index);

	pg_atomic_write_u32(&build->table, is_pending ? index.table : InvalidOid);
	pg_atomic_write_u32(&build->is_unique, is_pending && index.statement->unique);
	if (is_pending)
		return;
	pg_atomic_write_u32(&build->is_awaited, 0);
	started_ms = 0;
}

/* A plain build would block the application's writes, so a primary retries the builder instead. */
bool index_build_tend(void)
{
	IndexBuild *build = &logical_board->index_build;
	bool is_primary = pg_atomic_read_u64(&primary_board->active_term) != 0;
	uint64 now = clock_ms();

	if (!OidIsValid(pending_index_table()) || primary_worker_is_running(INDEX_BUILDER))
		return false;
	if (started_ms != 0 && pg_atomic_read_u32(&build->has_ended) == 0 && now < started_ms + START_TIMEOUT_MS)
		return false;
	if (started_ms != 0 && (!is_primary || now < started_ms + RETRY_MS))
		return !is_primary;
	started_ms = now;
	pg_atomic_write_u32(&build->has_ended, 0);
	return !worker_launch(INDEX_BUILDER) && !is_primary;
}

void index_build_run_here(void)
{
	PendingIndex index;

	PushActiveSnapshot(GetTransactionSnapshot());
	if (pending_index_find(&index))
	{
		(void) ddl_lock(ExclusiveLock, true);
		replay_ddl(index.fields, false);
	}
	PopActiveSnapshot();
}

/* ---------------------------------------------------------------- the builder */

/* Reading a constant can call a user's function, through a domain's constraint, so this is done as the statement's role (M16). */
static void analyze(PendingIndex *index)
{
	Identity identity;

	LockRelationOid(index->table, AccessShareLock);
	identity = replay_become(replay_ddl_role(index->fields));
	index->statement = transformIndexStmt(index->table, index->statement, list_nth(index->fields, DDL_SQL));
	replay_restore(identity);
}

/*
 * The build commits several times, so it cannot run in a security-restricted operation as other DDL does.  It needs none:
 * PostgreSQL switches to the table's owner and restricts it wherever it evaluates the index's functions.  ProcessUtility() is not
 * used, because it would fire event triggers as a superuser, with the search_path that the statement's role has chosen.
 */
static void build(const PendingIndex *index, MemoryContext memory)
{
	worker_begin_transaction(list_nth(index->fields, DDL_SQL));
	PushActiveSnapshot(GetTransactionSnapshot());
	MemoryContextSwitchTo(memory);
	(void) compat_define_index(index->table, index->statement);
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	worker_end_transaction();
}

static void report_end(int code, Datum argument)
{
	pg_atomic_write_u32(&logical_board->index_build.has_ended, 1);
}

/* An error ends the worker, and is logged.  The replay worker then sees that the index is still pending. */
void paxoskv_index_builder_main(Datum arg)
{
	MemoryContext memory =
		AllocSetContextCreate(TopMemoryContext, "paxoskv index build", ALLOCSET_DEFAULT_SIZES);
	PendingIndex index;
	bool is_pending;

	before_shmem_exit(report_end, (Datum) 0);
	worker_start(NULL);
	if (!primary_worker_attach(INDEX_BUILDER))
		return;
	replicated_deepen_stack();
	worker_begin_transaction("preparing to build an index");
	replay_lock();
	PushActiveSnapshot(GetTransactionSnapshot());
	/* The application, replay and the snapshot loader would all queue behind a long wait for dropping a leftover index. */
	(void) set_config_option("lock_timeout", LEFTOVER_TIMEOUT, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
							 true, 0, false);
	MemoryContextSwitchTo(memory);
	if ((is_pending = pending_index_find(&index)))
	{
		replay_set_settings(index.fields, GUC_ACTION_SET);
		replay_drop_invalid_index(index.table, index.statement->idxname);
		analyze(&index);
	}
	PopActiveSnapshot();
	worker_end_transaction();
	if (is_pending)
		build(&index, memory);
	primary_wake(REPLAY_WORKER);
}
