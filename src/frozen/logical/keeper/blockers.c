/*
 * blockers.c - keeps readers' locks from blocking replay or the loading of a snapshot for good (M21).
 */
#include "postgres.h"

#include <signal.h>

#include "postmaster/bgworker.h"
#include "storage/procarray.h"
#include "storage/procsignal.h"
#include "utils/wait_event.h"

#include "frozen/logical/board.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/keeper/blockers.h"
#include "serving/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define TERMINATE_AFTER_MS 1000

/* ---------------------------------------------------------------- sessions */

/* By boot_clock_ms(), or 0 if no worker is blocked, or no blocker has been canceled yet. */
static uint64 blocked_since_ms = 0;
static uint64 canceled_since_ms = 0;

/* A reader may hold up the index builder for as long as nothing waits for that.  A primary's sessions are never canceled. */
static int awaited_index_builder(bool for_promotion)
{
	IndexBuild *build = &logical_board->index_build;
	int procno = (int) pg_atomic_read_u32(&primary_board->workers[INDEX_BUILDER]);
	int replay = (int) pg_atomic_read_u32(&primary_board->workers[REPLAY_WORKER]);
	bool is_awaited = pg_atomic_read_u32(&build->is_awaited) != 0 ||
					  (for_promotion && pg_atomic_read_u32(&build->is_unique) != 0) ||
					  (replay != NO_PROC && GetPGProcByNumber(replay)->waitLock != NULL);

	return is_awaited && pg_atomic_read_u64(&primary_board->active_term) == 0 ? procno : NO_PROC;
}

static List *blocked_workers(bool for_promotion)
{
	int procnos[] = {awaited_index_builder(for_promotion),
					 (int) pg_atomic_read_u32(&primary_board->workers[REPLAY_WORKER]),
					 (int) pg_atomic_read_u32(&paxos_shared->snapshot.sides[SNAPSHOT_RECEIVING].procno)};
	List *pids = NIL;

	for (int i = 0; i < (int) lengthof(procnos); i++)
		if (procnos[i] != NO_PROC && GetPGProcByNumber(procnos[i])->waitLock != NULL)
			pids = lappend_int(pids, GetPGProcByNumber(procnos[i])->pid);
	return pids;
}

/* A backend that is in the middle of a message to or from its client ignores a cancel request until the client goes on. */
static void signal_blocker(int pid, bool is_overdue)
{
	const PGPROC *blocker = BackendPidGetProc(pid);

	if (blocker == NULL || !compat_is_client_backend(blocker))
		return;
	(void) SendProcSignal(pid, PROCSIG_RECOVERY_CONFLICT_LOCK, -1);
	if (is_overdue && (blocker->wait_event_info == WAIT_EVENT_CLIENT_READ ||
					   blocker->wait_event_info == WAIT_EVENT_CLIENT_WRITE))
		(void) kill(pid, SIGTERM);
}

/*
 * A backup or comparison is treated like a query.  A new node's snapshot gives way only to a failover,
 * or regular DDL could keep it from finishing.
 */
static void terminate_if_copying(int pid, bool is_urgent)
{
	const char *type = GetBackgroundWorkerTypeByPid(pid);

	if (type != NULL &&
		(strcmp(type, worker_name(BACKUP_WORKER)) == 0 || strcmp(type, worker_name(SCHEMA_CHECKER)) == 0 ||
		 (is_urgent && strcmp(type, worker_name(SNAPSHOT_SENDER)) == 0)))
		(void) kill(pid, SIGTERM);
}

bool blockers_include_me(void)
{
	return blocks_any_of(blocked_workers(false));
}

/* They get the error that a hot standby gives its readers. */
static void cancel_blockers_of(int worker, bool is_urgent, bool is_overdue)
{
	ListCell *cell;

	foreach (cell, blockers_of(worker))
	{
		signal_blocker(lfirst_int(cell), is_overdue);
		terminate_if_copying(lfirst_int(cell), is_urgent);
	}
}

/* Blockers get no time at all if the cluster is waiting for us. */
void blockers_cancel(const TermView *view, uint64 changed_ms)
{
	const List *workers = blocked_workers(true);
	uint64 now = boot_clock_ms();
	bool is_urgent = term_is_ours() || view->primary_id == 0 || view->successor == (uint32) paxoskv_node_id ||
					 now - changed_ms >= view->timeout_ms;
	ListCell *cell;

	if (workers == NIL)
	{
		blocked_since_ms = canceled_since_ms = 0;
		return;
	}
	if (blocked_since_ms == 0)
		blocked_since_ms = now;
	if (!is_urgent &&
		(paxoskv_max_apply_delay < 0 || now - blocked_since_ms < (uint64) paxoskv_max_apply_delay))
		return;
	if (canceled_since_ms == 0)
		canceled_since_ms = now;
	foreach (cell, workers)
		cancel_blockers_of(lfirst_int(cell), is_urgent, now - canceled_since_ms >= TERMINATE_AFTER_MS);
}

/* ---------------------------------------------------------------- prepared transactions */

static bool has_new_dependency = false;

void blockers_note_dependency(void)
{
	has_new_dependency = true;
}

/*
 * Nothing can cancel a prepared transaction, and it outlasts this node's term.  It will read nothing more, so it can give up its
 * read locks, unless they keep a table from being dropped under a view that it has created.
 */
static void release_for_prepare(void)
{
	List *relations = NIL;
	bool is_refused = has_new_dependency;
	ListCell *cell;

	foreach (cell, locks_relations())
		if (relation_is_replicated(lfirst_oid(cell)))
			relations = lappend_oid(relations, lfirst_oid(cell));
	locks_release(relations, AccessShareLock);
	foreach (cell, relations)
		is_refused |= locks_held(lfirst_oid(cell), AccessShareLock);
	if (is_refused)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot prepare a transaction that has changed or locked replicated objects"),
						errhint("Use COMMIT instead.")));
}

void blockers_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_PRE_PREPARE && objects_are_replicated())
		release_for_prepare();
	has_new_dependency = false;
}
