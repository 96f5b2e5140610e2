/*
 * analyzer.c - a short-lived worker that gathers the planner statistics that a new primary or a new copy lacks.
 *
 * ANALYZE is not replicated.  Autovacuum makes up for that only where many rows change, which leaves out small tables, parents, and new
 * columns, expression indexes and statistics objects.  Like autovacuum, this worker gives way to any process that waits for it.
 */
#include "postgres.h"

#include <signal.h>

#include "access/table.h"
#include "commands/vacuum.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/keeper/analyzer.h"
#include "store/client/relation_locks.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define RETRY_MS 5000
#define YIELD_CHECK_MS 100

/* ---------------------------------------------------------------- the term keeper's side */

/* Waits for rows are skipped, because there can be many, and each look locks the whole lock table. */
static bool is_in_the_way(int pid)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		const volatile PGPROC *process = GetPGProcByNumber(i);
		const LOCK *awaited = process->waitLock;

		if (awaited != NULL && awaited->tag.locktag_type != LOCKTAG_TRANSACTION &&
			awaited->tag.locktag_type != LOCKTAG_TUPLE && list_member_int(blockers_of(process->pid), pid))
			return true;
	}
	return false;
}

void analyzer_tend(void)
{
	static uint64 launch_ms = 0;
	static uint64 check_ms = 0;
	int procno = (int) pg_atomic_read_u32(&primary_board->workers[ANALYZER]);
	int pid = procno != NO_PROC ? GetPGProcByNumber(procno)->pid : 0;

	if (pg_atomic_read_u32(&logical_board->analyze_requests) == 0)
		launch_ms = 0;
	else if (pid != 0 && clock_ms() >= check_ms)
	{
		check_ms = clock_ms() + YIELD_CHECK_MS;
		if (is_in_the_way(pid))
			(void) kill(pid, SIGTERM);
	}
	else if (pid == 0 && clock_ms() >= launch_ms && !primary_cannot_replay())
	{
		launch_ms = clock_ms() + RETRY_MS;
		(void) worker_launch(ANALYZER);
	}
}

/* ---------------------------------------------------------------- the worker */

/* Nothing keeps a parent's statistics up to date, so they count as missing unless they are recent.  Small tables come first. */
static const char *const lacking_tables =
	"SELECT c.oid FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace "
	"WHERE relkind IN ('r', 'm', 'p') AND ('s', nspname) IN (TABLE paxoskv.replicated_objects) AND ("
	"relhassubclass AND coalesce(pg_stat_get_last_analyze_time(c.oid) < now() - interval '1 h', true) "
	"OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped "
	"AND attstattarget IS DISTINCT FROM 0 "
	"AND NOT EXISTS (SELECT FROM pg_statistic WHERE starelid = attrelid AND staattnum = attnum)) "
	"OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indexprs IS NOT NULL AND relkind <> 'p' "
	"AND NOT EXISTS (SELECT FROM pg_statistic WHERE starelid = indexrelid)) "
	"OR EXISTS (SELECT FROM pg_statistic_ext AS e WHERE stxrelid = c.oid "
	"AND NOT EXISTS (SELECT FROM pg_statistic_ext_data WHERE stxoid = e.oid))) "
	"ORDER BY relhassubclass, relpages";

/* The planner assumes that a table that was never analyzed will grow, which is safer than knowing that it is empty. */
static bool may_have_rows(Oid id)
{
	Relation table = table_open(id, NoLock);
	bool may_have = table->rd_rel->relhassubclass ||
					(RELKIND_HAS_STORAGE(table->rd_rel->relkind) && RelationGetNumberOfBlocks(table) > 0);

	table_close(table, NoLock);
	return may_have;
}

/* The functions of indexes and statistics objects run as they do in replay (M16). */
static void analyze_table(void *argument)
{
	Oid table = *(Oid *) argument;
	VacuumParams parameters = {.options = VACOPT_ANALYZE, .log_min_duration = -1};

	Assert(worker_kind == WORKER_SCHEMA_REPLAY);
	worker_begin_transaction("gathering planner statistics");
	LockRelationOid(table, ShareUpdateExclusiveLock);
	PushActiveSnapshot(GetTransactionSnapshot());
	/* During a staged load, a table may not have its owner yet. */
	if (relation_is_replicated(table) && !objects_are_incomplete() && may_have_rows(table))
	{
		Identity identity = replay_become_found((TableOwner){relation_owner(table), true});

		analyze_rel(table, NULL, &parameters, NIL, false, GetAccessStrategy(BAS_VACUUM));
		replay_restore(identity);
	}
	PopActiveSnapshot();
	worker_end_transaction();
}

void paxoskv_analyzer_main(Datum arg)
{
	uint32 requests;
	List *tables;
	ListCell *cell;

	worker_start(NULL);
	requests = pg_atomic_read_u32(&logical_board->analyze_requests);
	if (requests == 0 || !primary_worker_attach(ANALYZER))
		return;
	worker_begin_transaction("looking for tables without planner statistics");
	MemoryContextSwitchTo(TopMemoryContext);
	tables = objects_are_replicated() ? catalog_query(lacking_tables, NULL) : NIL;
	worker_end_transaction();
	foreach (cell, tables)
	{
		Oid table = (Oid) strtoul(lfirst(cell), NULL, 10);
		ErrorData *error = worker_try(analyze_table, &table);

		if (error != NULL)
			ereport(LOG, (errcode(error->sqlerrcode),
						  errmsg("paxoskv could not analyze a table: %s", error->message),
						  errdetail("Its OID is %u.", table)));
	}
	(void) pg_atomic_compare_exchange_u32(&logical_board->analyze_requests, &requests, 0);
}
