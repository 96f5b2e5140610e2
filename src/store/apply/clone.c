/*
 * clone.c - makes a physical copy of another member's database this node's own (T9).
 *
 * Anything in the database that depends on the node's identity has to be converted here.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "store/apply/worker.h"
#include "store/shared/workers.h"

/* An error restarts the worker, which then finds the same request. */
void apply_adopt_clone_if_asked(ApplyWorker *apply)
{
	uint32 donor = pg_atomic_read_u32(&paxos_shared->backup.clone_donor);
	MemoryContext context = CurrentMemoryContext;
	struct paxos_id store_id;

	if (donor == 0)
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	store_id = paxos_shared->store_id;
	LWLockRelease(paxos_shared->status_lock);
	if (!paxos_id_equal(&apply->state.store_id, &store_id))
	{
		apply_begin_transaction("adopting a clone");
		PushActiveSnapshot(GetTransactionSnapshot());
		store_write_store_id(&store_id);
		apply->log_place_noted = log_place_write(&store_id);
		PopActiveSnapshot();
		worker_end_transaction();
		MemoryContextSwitchTo(context);
		apply->state.store_id = store_id;
		apply_report(apply, DATABASE_READY, false, "");
	}
	pg_atomic_write_u32(&paxos_shared->backup.clone_donor, 0);
	shmem_wake_consensus();
}
