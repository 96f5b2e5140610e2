/*
 * report.c - what the server's log is told of the cluster: who leads, whether a majority is there,
 * and why a cluster does not form.
 *
 * Each is said when it changes; what goes on is said again ever more rarely, and what changes all the time
 * is summed up (base/log_limit.h).
 */
#include "postgres.h"

#include "base/log_limit.h"
#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

/* Changes that are said one by one, until they are summed up. */
#define CHANGES_BURST 4
/* A cluster that forms within this is no news. */
#define FORMING_MS 10000

/* What keeps the cluster from forming, without what changes from attempt to attempt. */
struct formation_key
{
	uint32 outsider;
	uint32 troubles[PAXOS_MAX_MEMBERS];
};

struct Reports
{
	struct paxos_ballot leader_ballot; /* of the leader last met */
	bool leader_is_news;
	uint32 leader_changes; /* since the last line */
	struct log_limit leader;

	bool majority_said_lost;
	uint64 majority_lost_ms;
	struct log_limit majority;
	struct log_limit majority_reminder;

	struct formation_key unformed;
	struct formation_key unformed_said;
	uint64 unformed_since_ms; /* it is as "unformed" says; 0: not looked at yet */
	struct log_limit forming;
	struct log_limit forming_reminder;
};

/* ---------------------------------------------------------------- the leader */

static void say_leader(ConsensusWorker *consensus)
{
	char who[64] = "this node";
	char changes[64] = "";

	if (consensus->status.leader_id != (uint32) paxoskv_node_id)
		snprintf(who, sizeof(who), "node %u", consensus->status.leader_id);
	if (consensus->reports->leader_changes > 1)
		snprintf(changes, sizeof(changes), "; %u changes since the last report",
				 consensus->reports->leader_changes);
	ereport(LOG, (errmsg("paxoskv: the leader is now %s (ballot %llu.%u.%u%s)", who,
						 (unsigned long long) consensus->reports->leader_ballot.round,
						 consensus->reports->leader_ballot.priority,
						 consensus->reports->leader_ballot.node_id, changes)));
	consensus->reports->leader_changes = 0;
	consensus->reports->leader_is_news = false;
}

static void report_leader(ConsensusWorker *consensus)
{
	const struct paxos_status *status = &consensus->status;

	consensus->reports->leader.burst = CHANGES_BURST;
	if (status->leader_id != 0 &&
		paxos_ballot_compare(status->ballot, consensus->reports->leader_ballot) != 0)
	{
		consensus->reports->leader_ballot = status->ballot;
		consensus->reports->leader_is_news = true;
		consensus->reports->leader_changes++;
	}
	if (consensus->reports->leader_is_news && status->leader_id != 0 &&
		log_limit_pass(&consensus->reports->leader, consensus->now_ms, NULL))
		say_leader(consensus);
}

/* ---------------------------------------------------------------- the majority */

static void say_majority_lost(ConsensusWorker *consensus)
{
	char duration[LOG_LIMIT_TEXT_MAX];

	log_limit_duration(consensus->now_ms - consensus->reports->majority_lost_ms, duration);
	ereport(
		LOG,
		(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
		 consensus->config.write_quorum == 0
			 ? errmsg("paxoskv: this node has been unable to reach a majority of the nodes for %s", duration)
			 : errmsg("paxoskv: this node has been without a working leader or an election quorum for %s",
					  duration),
		 errdetail("This node rejects all writes, and all reads except those with consistency \"local\"."),
		 errhint("The view paxoskv.nodes shows which nodes are connected, and why the others are not.")));
}

static void report_majority(ConsensusWorker *consensus, bool lost)
{
	char duration[LOG_LIMIT_TEXT_MAX];

	consensus->reports->majority.burst = CHANGES_BURST;
	if (!lost)
	{
		log_limit_duration(consensus->now_ms - consensus->reports->majority_lost_ms, duration);
		if (consensus->reports->majority_said_lost)
			ereport(LOG, (consensus->config.write_quorum == 0
							  ? errmsg("paxoskv: this node can reach a majority of the nodes again after %s",
									   duration)
							  : errmsg("paxoskv: this node can reach a quorum again after %s", duration)));
		consensus->reports->majority_said_lost = false;
		consensus->reports->majority_lost_ms = 0;
		return;
	}
	if (consensus->reports->majority_lost_ms == 0)
		consensus->reports->majority_lost_ms = consensus->no_quorum_since_ms;
	if (consensus->now_ms - consensus->reports->majority_lost_ms < (uint64) paxoskv_election_timeout)
		return;
	if (consensus->reports->majority_said_lost)
	{
		if (log_limit_pass(&consensus->reports->majority_reminder, consensus->now_ms, NULL))
			say_majority_lost(consensus);
	}
	else if (log_limit_pass(&consensus->reports->majority, consensus->now_ms, NULL))
	{
		consensus->reports->majority_said_lost = true;
		log_limit_begin(&consensus->reports->majority_reminder, consensus->now_ms);
		say_majority_lost(consensus);
	}
}

/* ---------------------------------------------------------------- formation */

static struct formation_key formation_key(ConsensusWorker *consensus)
{
	const struct formation *formation = &consensus->formation;
	struct formation_key key = {.outsider = formation->state == FORMATION_OUTSIDER};

	for (uint32 i = 0; i < formation->options.n_peers; i++)
		key.troubles[i] = formation->peers[i].trouble;
	return key;
}

/* Whether it is time to say what keeps the cluster from forming: when it has been so for a while. */
static bool unformed_is_due(ConsensusWorker *consensus)
{
	struct formation_key key = formation_key(consensus);

	consensus->reports->forming.burst = CHANGES_BURST;
	if (consensus->reports->unformed_since_ms == 0 ||
		memcmp(&key, &consensus->reports->unformed, sizeof(key)) != 0)
	{
		consensus->reports->unformed = key;
		consensus->reports->unformed_since_ms = consensus->now_ms;
	}
	if (consensus->now_ms - consensus->reports->unformed_since_ms < FORMING_MS)
		return false;
	if (consensus->reports->forming.pause_ms != 0 &&
		memcmp(&key, &consensus->reports->unformed_said, sizeof(key)) == 0)
		return log_limit_pass(&consensus->reports->forming_reminder, consensus->now_ms, NULL);
	if (!log_limit_pass(&consensus->reports->forming, consensus->now_ms, NULL))
		return false;
	consensus->reports->unformed_said = key;
	log_limit_begin(&consensus->reports->forming_reminder, consensus->now_ms);
	return true;
}

static void report_unformed(ConsensusWorker *consensus)
{
	char detail[512];

	if (!unformed_is_due(consensus))
		return;
	if (consensus->admission == ADMIT_JOINING)
	{
		joining_describe(consensus, detail, sizeof(detail));
		ereport(LOG, (errmsg("paxoskv: this server is waiting to be added to the cluster"),
					  errdetail("%s", detail)));
		return;
	}
	formation_describe(consensus, detail, sizeof(detail));
	if (detail[0] == '\0')
		strlcpy(detail, "All nodes have been contacted, but not all have agreed yet.", sizeof(detail));
	if (consensus->reports->unformed.outsider)
		ereport(LOG, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					  errmsg("paxoskv: this server is not a member of the cluster"), errdetail("%s", detail),
					  errhint("Move its original log directory back; never use a backup of it. If it is "
							  "lost, replace the node with paxos_replace_node().")));
	else
		ereport(LOG,
				(errmsg("paxoskv: the cluster has not formed yet"), errdetail("%s", detail),
				 errhint("A cluster forms once all nodes in paxoskv.peers are running with the same list.")));
}

/* Said once each start: who wrote it believes that it counts. */
static void report_settings(ConsensusWorker *consensus)
{
	char text[sizeof(consensus->detail)];

	formation_describe_settings(consensus, text, sizeof(text));
	if (text[0] != '\0')
		ereport(LOG, (errcode(ERRCODE_CONFIG_FILE_ERROR), errmsg("paxoskv: a setting has no effect"),
					  errdetail("%s", text),
					  errhint("Correct the setting, and restart the server. To change the members of an "
							  "existing cluster, use paxos_set_nodes().")));
}

void report_member(ConsensusWorker *consensus)
{
	const struct paxos_config *config = &consensus->config;
	char nodes[PAXOS_MAX_MEMBERS * 16] = "";
	size_t used = 0;

	for (uint32 i = 0; i < config->n_members && used < sizeof(nodes); i++)
		used += snprintf(nodes + used, sizeof(nodes) - used, "%s%u", i > 0 ? ", " : "",
						 config->members[i].node_id);
	ereport(LOG, (errmsg("paxoskv: this is node %d of cluster \"%s\" (nodes %s); its log ends at slot %llu",
						 paxoskv_node_id, paxoskv_cluster_name, nodes,
						 (unsigned long long) consensus->state.paxos.end)));
	report_settings(consensus);
}

void report_cluster(ConsensusWorker *consensus, bool majority_lost)
{
	if (consensus->core != NULL)
	{
		report_leader(consensus);
		report_majority(consensus, majority_lost);
	}
	else if (!formation_alone(&consensus->formation))
		report_unformed(consensus);
}

void report_start(ConsensusWorker *consensus)
{
	consensus->reports = consensus_part(consensus->reports, sizeof(*consensus->reports));
}
