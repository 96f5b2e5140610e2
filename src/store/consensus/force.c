/*
 * force.c - C15: a majority is lost for good, and a survivor begins a new cluster with what it has.
 *
 * The new configuration goes into the log's metadata, under another cluster id, and a new life of this worker enters it: all that
 * the log holds counts as chosen then.  A jump after that tells the table, and skips the revisions that are lost.  The old cluster's other nodes are strangers to
 * the new one, should they ever come back.
 */
#include "postgres.h"

#include "storage/ipc.h"

#include "store/consensus/consensus.h"
#include "paxos/quorum.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

/* A shorter outage is no loss for good: whoever calls it one would have two clusters. */
#define OUTAGE_MS 10000

/* ---------------------------------------------------------------- whether it may */

/* One whose log, or whose table, holds more than this node's. */
static uint32 find_better_survivor(ConsensusWorker *consensus)
{
	const struct paxos_status *status = &consensus->status;

	for (uint32 i = 0; i < status->n_peers; i++)
	{
		const struct paxos_peer_status *peer = &status->peers[i];
		int order = paxos_ballot_compare(peer->accepted, status->accepted);

		if (peer->node_id == (uint32) paxoskv_node_id || !peer->connected || peer->last_heard_ms == 0)
			continue;
		if (peer->epoch > status->epoch || order > 0 || (order == 0 && peer->end > status->durable_end) ||
			peer->applied > status->durable_end)
			return peer->node_id;
	}
	return 0;
}

/* One whose disk is full or slow is no part of a quorum now, and will be again. */
static bool cluster_survives(ConsensusWorker *consensus)
{
	const struct paxos_status *status = &consensus->status;
	uint32 n_answers = 0;

	for (uint32 i = 0; i < status->n_peers; i++)
		n_answers +=
			!consensus->config.members[i].learner && status->peers[i].answers && !status->peers[i].damaged;
	return quorum_survives(quorums_of(&consensus->config), status->quorum, n_answers);
}

/* Why it can't be done here now; "": it can. */
static void judge(ConsensusWorker *consensus, char *refusal, size_t size)
{
	uint32 better;

	refusal[0] = '\0';
	if (consensus->core == NULL)
		strlcpy(refusal, "This node is not an active member of a cluster.", size);
	else if (cluster_survives(consensus) || consensus->status.forming_view)
		snprintf(refusal, size, "This node can reach %s. Use paxos_remove_node() to remove lost nodes.",
				 consensus->config.write_quorum == 0 ? "a majority of the nodes"
													 : "a working leader or an election quorum");
	else if (consensus->no_quorum_since_ms == 0 ||
			 consensus->now_ms < consensus->no_quorum_since_ms + OUTAGE_MS)
		snprintf(refusal, size,
				 "The cluster was available a moment ago. Retry after %d seconds without a quorum.",
				 OUTAGE_MS / 1000);
	else if (consensus->status.damage.damaged || consensus->status.behind != 0 || consensus->loading ||
			 consensus->admission == ADMIT_DIVERGED || consensus->admission == ADMIT_APPLY_STOPPED)
		strlcpy(refusal, "This node's own log or data is incomplete or corrupt.", size);
	else if (consensus_is_leaving(consensus))
		strlcpy(refusal, "This node was removed from the cluster.", size);
	else if (consensus->status.changing && consensus->status.chosen >= consensus->status.end)
		strlcpy(refusal, "This node's epoch has just ended. Retry the call.", size);
	else if ((better = find_better_survivor(consensus)) != 0)
		snprintf(refusal, size,
				 "Node %u is reachable and has more recent data. Call the function on that node.", better);
}

/* ---------------------------------------------------------------- doing it */

static struct paxos_config make_config(ConsensusWorker *consensus, const char *reason)
{
	struct paxos_config config = consensus->config;
	struct paxos_member self = config.members[config_find(&config, (uint32) paxoskv_node_id)];

	memset(config.members, 0, sizeof(config.members));
	config.epoch++;
	consensus_random(&config.cluster_id, sizeof(config.cluster_id));
	config.n_members = 1;
	config.members[0] = self;
	config.members[0].learner = false;
	/* Without a stop sign at its end, which is no write: it may drop this node, whose commands would then count for nothing. */
	config.start = consensus->status.durable_end - (consensus->status.changing ? 1 : 0);
	config.first_leader = 0;
	config.write_quorum = 0;
	config.same_members = config.first_members = false;
	snprintf(config.reason, sizeof(config.reason), "%s", reason);
	return config;
}

static void answer(uint64 asked, const char *refusal, const struct paxos_id *cluster_id)
{
	MembersBoard *board = &paxos_shared->members;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->force_answered = asked;
	strlcpy(board->force_refusal, refusal, sizeof(board->force_refusal));
	if (cluster_id != NULL)
		board->forced_cluster = *cluster_id;
	LWLockRelease(paxos_shared->status_lock);
	ConditionVariableBroadcast(&board->changed_cv);
}

static bool is_withdrawn(void)
{
	bool withdrawn;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	withdrawn = paxos_shared->members.force_callers == 0;
	LWLockRelease(paxos_shared->status_lock);
	return withdrawn;
}

/* Ends this life, unless the callers have given up; perhaps only while the disk took its time. */
static void begin_new_cluster(ConsensusWorker *consensus, uint64 asked, const char *reason)
{
	struct paxos_config config;
	uint8 blob[FORMATION_BLOB_MAX];
	struct plog_error error;

	sync_all(consensus);
	if (is_withdrawn())
	{
		ereport(LOG, (errmsg("paxoskv: node %d did not force a new cluster, because the call was canceled",
							 paxoskv_node_id)));
		answer(asked, "The call was canceled.", NULL);
		return;
	}
	status_refresh(consensus, true);
	config = make_config(consensus, reason);
	if (plog_set_config(consensus->log, blob, config_blob(&config, false, blob, sizeof(blob)), &error) !=
		PLOG_OK)
		consensus_log_failed(consensus, &error);
	ereport(LOG,
			(errmsg("paxoskv: node %d is forcing a new single-node cluster with its log through slot %llu",
					paxoskv_node_id, (unsigned long long) config.start),
			 errdetail("Reason: %s.", reason)));
	answer(asked, "", &config.cluster_id);
	proc_exit(1);
}

void force_step(ConsensusWorker *consensus)
{
	MembersBoard *board = &paxos_shared->members;
	char refusal[sizeof(board->force_refusal)];
	char reason[PAXOS_REASON_MAX + 1];
	uint64 asked;

	if (pg_atomic_read_u64(&board->force_asked) == board->force_answered)
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	asked = pg_atomic_read_u64(&board->force_asked);
	strlcpy(reason, board->force_reason, sizeof(reason));
	LWLockRelease(paxos_shared->status_lock);
	if (consensus->core != NULL)
		status_refresh(consensus, true);
	judge(consensus, refusal, sizeof(refusal));
	if (refusal[0] != '\0')
		answer(asked, refusal, NULL);
	else
		begin_new_cluster(consensus, asked, reason);
}
