/*
 * blockers.c - cancels the readers whose locks block replay or the loading of a snapshot (M21).
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "storage/procarray.h"
#include "storage/procsignal.h"
#include "utils/array.h"
#include "utils/fmgrprotos.h"

#include "replicated/primary/blockers.h"
#include "replicated/primary/term.h"
#include "shared/clock.h"
#include "shared/shmem.h"

/* By boot_clock_ms(), or 0 if no worker is blocked. */
static uint64 blocked_since_ms = 0;

/* A reader may hold up the index builder for as long as nothing waits for that.  A primary's sessions are never canceled. */
static int awaited_index_builder(void)
{
	IndexBuild *build = &primary_board->index_build;
	int procno = (int) pg_atomic_read_u32(&primary_board->workers[PRIMARY_INDEX_BUILDER]);
	int replay = (int) pg_atomic_read_u32(&primary_board->workers[PRIMARY_REPLAY]);
	bool is_awaited = pg_atomic_read_u32(&build->is_awaited) != 0 ||
					  pg_atomic_read_u32(&build->is_unique) != 0 ||
					  (replay != NO_PROC && GetPGProcByNumber(replay)->waitLock != NULL);

	return is_awaited && pg_atomic_read_u64(&primary_board->active_term) == 0 ? procno : NO_PROC;
}

static List *blocked_workers(void)
{
	int procnos[] = {awaited_index_builder(),
					 (int) pg_atomic_read_u32(&primary_board->workers[PRIMARY_REPLAY]),
					 (int) pg_atomic_read_u32(&paxos_shared->snapshot.sides[SNAPSHOT_RECEIVING].procno)};
	List *pids = NIL;

	for (int i = 0; i < (int) lengthof(procnos); i++)
		if (procnos[i] != NO_PROC && GetPGProcByNumber(procnos[i])->waitLock != NULL)
			pids = lappend_int(pids, GetPGProcByNumber(procnos[i])->pid);
	return pids;
}

/* They get the error that a hot standby gives its readers. */
static void cancel_blockers_of(int worker)
{
	/* Given this, the iterator needs no catalog, and so no transaction. */
	ArrayMetaState integers = {
		.element_type = INT4OID, .typlen = sizeof(int32), .typbyval = true, .typalign = TYPALIGN_INT};
	ArrayIterator pids = array_create_iterator(
		DatumGetArrayTypeP(DirectFunctionCall1(pg_blocking_pids, Int32GetDatum(worker))), 0, &integers);
	Datum value;
	bool is_null;

	while (array_iterate(pids, &value, &is_null))
	{
		int pid = DatumGetInt32(value);
		const PGPROC *blocker = BackendPidGetProc(pid);

		if (blocker != NULL && compat_is_client_backend(blocker))
			(void) SendProcSignal(pid, PROCSIG_RECOVERY_CONFLICT_LOCK, -1);
	}
}

/* Blockers get no time at all if the cluster is waiting for us. */
void blockers_cancel(const TermView *view, uint64 changed_ms)
{
	const List *workers = blocked_workers();
	uint64 now = boot_clock_ms();
	bool is_urgent = term_is_ours() || view->primary_id == 0 || now - changed_ms >= view->timeout_ms;
	ListCell *cell;

	if (workers == NIL || blocked_since_ms == 0)
		blocked_since_ms = workers == NIL ? 0 : now;
	if (is_urgent ||
		(paxoskv_max_apply_delay >= 0 && now - blocked_since_ms >= (uint64) paxoskv_max_apply_delay))
		foreach (cell, workers)
			cancel_blockers_of(lfirst_int(cell));
}
