/*
 * dormant.c - a node that can't take part, whatever it does: it stays, and tells everybody who asks why.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"

#include "store/consensus/consensus.h"
#include "store/shared/workers.h"

/* How often what may have passed is looked at again. */
#define TRY_AGAIN_MS 1000

/* As a sentence begins: a setting's name stays as it is. */
void consensus_begin_sentence(char *text)
{
	if (strncmp(text, "paxoskv", 7) != 0)
		text[0] = pg_toupper((unsigned char) text[0]);
}

static void publish_dormant(ConsensusWorker *consensus, const char *role, Admission admission,
							const char *message, const char *detail, const char *hint)
{
	PaxosShared *shared = paxos_shared;

	consensus->admission = admission;
	pg_atomic_write_u32(&shared->admission, admission);
	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	strlcpy(shared->status.role, role, sizeof(shared->status.role));
	snprintf(shared->status.detail, sizeof(shared->status.detail), "%s. %s", message, detail);
	consensus_begin_sentence(shared->status.detail);
	strlcpy(shared->hint, hint == NULL ? "" : hint, sizeof(shared->hint));
	shared->status.leader_id = 0;
	shared->status.quorum = false;
	shared->status.run = consensus->state.run;
	shared->status.store_id = consensus->state.store_id;
	if (consensus->core == NULL && admission != ADMIT_REMOVED)
		status_list_dormant_nodes(consensus, &shared->status);
	LWLockRelease(shared->status_lock);
	shmem_wake_waiting();
}

void consensus_wait_refusing(ConsensusWorker *consensus, bool may_pass, uint32 wait_event)
{
	requests_take(consensus);
	requests_refuse_waiting(consensus);
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | (may_pass ? WL_TIMEOUT : 0), TRY_AGAIN_MS,
					 wait_event);
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	(void) worker_reload_settings();
}

void consensus_stay_dormant(ConsensusWorker *consensus, const char *role, Admission admission, int sqlstate,
							const char *message, const char *detail, const char *hint)
{
	ending_leave_loop();
	ereport(LOG, (errcode(sqlstate), errmsg("paxoskv consensus worker is dormant: %s", message),
				  errdetail("%s", detail), hint ? errhint("%s", hint) : 0));
	transport_destroy(consensus->transport);
	consensus->transport = NULL;
	snapshot_abandon(consensus);
	publish_dormant(consensus, role, admission, message, detail, hint);
	consensus->core = NULL;
	if (consensus->commands.items == NULL)
		requests_start(consensus);
	else
		requests_give_up_numbered();
	for (;;)
	{
		consensus_wait_refusing(consensus, consensus->reason_is_over != NULL,
								compat_wait_event("PaxoskvDormant"));
		if (consensus->reason_is_over != NULL && consensus->reason_is_over())
			proc_exit(1);
	}
}
