/*
 * epoch.c - this node from one configuration to the next (C4), and out of the cluster (C10).
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "store/consensus/consensus.h"

/* ---------------------------------------------------------------- words */

/* "1, 2, 3 (copying), 4 (replica)" */
static char *describe_nodes(const ConsensusWorker *consensus)
{
	const struct paxos_config *config = &consensus->config;
	StringInfoData text;

	initStringInfo(&text);
	for (uint32 i = 0; i < config->n_members; i++)
	{
		const struct paxos_member *member = &config->members[i];
		const char *note =
			declared_options(&consensus->declared, member->node_id)->replica ? " (replica)" : " (copying)";

		if (!member->leaving)
			appendStringInfo(&text, "%s%u%s", text.len > 0 ? ", " : "", member->node_id,
							 member->learner ? note : "");
	}
	return text.data;
}

static void report(const ConsensusWorker *consensus)
{
	const struct paxos_config *config = &consensus->config;
	char *nodes = describe_nodes(consensus);

	ereport(LOG, (errmsg("paxoskv: epoch %llu started after slot %llu: nodes %s",
						 (unsigned long long) config->epoch, (unsigned long long) config->start, nodes),
				  config->reason[0] != '\0' ? errdetail("Reason: %s.", config->reason) : 0));
	pfree(nodes);
}

/* ---------------------------------------------------------------- in */

void epoch_publish(const struct paxos_config *config)
{
	PaxosShared *shared = paxos_shared;

	LWLockAcquire(shared->status_lock, LW_EXCLUSIVE);
	shared->config_length = config_encode(config, shared->config, sizeof(shared->config));
	shared->member = true;
	LWLockRelease(shared->status_lock);
	shmem_wake_apply();
}

static void take_config(ConsensusWorker *consensus, const struct paxos_config *config)
{
	consensus->config = *config;
	formation_enter(&consensus->formation, config);
	epoch_publish(config);
	if (consensus->transport != NULL)
		transport_set_members(consensus->transport, config);
	state_forget_members(consensus);
	members_look_again(consensus);
	/* A majority has just agreed on it; whether there is one now shows when a round of this epoch has ended. */
	consensus->no_quorum_since_ms = 0;
}

void epoch_entered(ConsensusWorker *consensus)
{
	take_config(consensus, paxos_configuration(consensus->core));
	report(consensus);
	/* C14: all of this node's commands that are in the log were told of before: no other one ever takes effect. */
	if (consensus_is_leaving(consensus))
		requests_refuse_numbered(ADMIT_REMOVED);
	status_refresh(consensus, true);
	status_publish(consensus, true);
}

/* ---------------------------------------------------------------- out */

void epoch_stay_removed(ConsensusWorker *consensus)
{
	MembersView *view = &paxos_shared->members.view;
	char detail[200];

	snprintf(detail, sizeof(detail), "The cluster has continued without this node since epoch %llu.",
			 (unsigned long long) consensus->formation.proposal.epoch);
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	view->config = consensus->formation.proposal;
	for (uint32 i = 0; i < view->config.n_members; i++) /* it hears of none of them any more */
		view->servers[i] = (struct plan_server){.node_id = view->config.members[i].node_id,
												.store_id = view->config.members[i].store_id};
	view->released = true;
	LWLockRelease(paxos_shared->status_lock);
	consensus_stay_dormant(consensus, "removed", ADMIT_REMOVED, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "this node was removed from the cluster", detail,
						   "Its log is no longer needed. To rejoin, stop the server, remove its log "
						   "directory, set paxoskv.join, start it, and call paxos_add_node() on a member.");
}

/* C10, C11: said durably, so that this store never takes part again. */
void epoch_released(ConsensusWorker *consensus)
{
	uint8 blob[FORMATION_BLOB_MAX];
	uint32 length = config_blob(&consensus->config, true, blob, sizeof(blob));
	struct plog_error error;

	sync_all(consensus);
	if (plog_set_config(consensus->log, blob, length, &error) != PLOG_OK)
		consensus_log_failed(consensus, &error);
	epoch_stay_removed(consensus);
}
