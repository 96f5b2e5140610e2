/*
 * clone.c - adopts a physical copy of another member's database (T9).  command/clone.h lists the steps.
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"
#include "storage/ipc.h"

#include "libs/command/clone.h"
#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

static const char *describe_refusal(enum clone_verdict verdict, const struct clone_facts *facts)
{
	switch (verdict)
	{
		case CLONE_WRONG_LOG:
			return psprintf("The log directory is not the one that the cluster has registered for node %u.",
							facts->node_id);
		case CLONE_OTHER_CLUSTER:
			return "The donor is not a member of this node's cluster.";
		case CLONE_DIVERGED:
			return "The donor had diverged from the cluster.";
		case CLONE_TOO_OLD:
			return psprintf("The copy is too old: it has applied slot " UINT64_FORMAT
							" in epoch " UINT64_FORMAT ", but the log begins at slot " UINT64_FORMAT
							" and is in epoch " UINT64_FORMAT ".",
							facts->copy_applied, facts->copy_config->epoch, facts->log_first_slot,
							facts->log_config->epoch);
		case CLONE_ACCEPTED:
		case CLONE_OWN:
		case CLONE_NO_SIGNAL:
			break;
	}
	elog(ERROR, "unexpected verdict %d on a clone", verdict);
}

static void adopt(ConsensusWorker *consensus, const struct clone_facts *facts)
{
	pg_atomic_uint32 *request = &paxos_shared->backup.clone_donor;
	uint32 donor = clone_store_owner(facts->copy_config, &facts->copy_store_id);
	struct plog_error error;

	/* The core was created while the tables were unreadable, so it does not know of the copy. */
	if (consensus->core != NULL)
		proc_exit(1);
	if (plog_begin_restore(consensus->log, facts->copy_applied, &error) != PLOG_OK)
		consensus_log_failed(consensus, &error);
	consensus->state.restoring = facts->copy_applied;
	pg_atomic_write_u32(request, donor);
	shmem_wake_apply();
	while (pg_atomic_read_u32(request) != 0)
	{
		if (ending_is_asked())
			ending_now();
		consensus_wait_refusing(consensus, true, compat_wait_event("PaxoskvStart"));
	}
	ereport(LOG, (errmsg("paxoskv has adopted a clone of node %u as of slot %llu", donor,
						 (unsigned long long) facts->copy_applied)));
}

void clone_adopt_if_signaled(ConsensusWorker *consensus)
{
	struct paxos_config copy_config;
	struct clone_facts facts = {.has_signal = access(CLONE_SIGNAL_FILE, F_OK) == 0,
								.node_id = (uint32) paxoskv_node_id,
								.log_store_id = consensus->state.store_id,
								.log_config = formation_activated(&consensus->formation),
								.log_first_slot = plog_first_slot(consensus->log),
								.copy_config = &copy_config};
	enum clone_verdict verdict;
	bool has_state;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	has_state = paxos_shared->report.database == DATABASE_READY && paxos_shared->report.has_state;
	copy_config = paxos_shared->members.table_config;
	facts.copy_store_id = paxos_shared->report.store_id;
	facts.copy_applied = pg_atomic_read_u64(&paxos_shared->applied_slot);
	facts.copy_diverged = pg_atomic_read_u32(&paxos_shared->state.diverged) != 0;
	LWLockRelease(paxos_shared->status_lock);
	if (!facts.has_signal || !has_state)
		return;
	verdict = clone_judge(&facts);
	if (verdict == CLONE_ACCEPTED)
		adopt(consensus, &facts);
	else if (verdict != CLONE_OWN)
		consensus_stay_dormant(
			consensus, "outsider", ADMIT_OUTSIDER, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
			"the cloned database cannot be used", describe_refusal(verdict, &facts),
			verdict == CLONE_WRONG_LOG
				? "Move this node's own log directory back. If it is lost, set up an empty "
				  "server with paxoskv.join, and run \"paxosctl clone\" for that."
				: "Run \"paxosctl clone\" with a healthy member of this cluster as the donor.");
	(void) durable_unlink(CLONE_SIGNAL_FILE, LOG);
}
