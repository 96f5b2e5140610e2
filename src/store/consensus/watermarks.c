/*
 * watermarks.c - F6: saves and restores the peers' watermarks, and reports a peer that has fallen below its own.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"

/* How often it is written, if it has changed: at most so much is lost with a killed process. */
#define KEEP_MS 2000

struct Watermarks
{
	struct paxos_watermark kept[PAXOS_MAX_MEMBERS];
	uint32 n_kept;
	uint64 due_ms;
	struct log_limit failures;
	uint32 refused[PAXOS_MAX_MEMBERS]; /* node ids, by their place in the status; 0: it is heard */
};

void watermarks_load(ConsensusWorker *consensus)
{
	struct Watermarks *v = consensus->watermarks = consensus_part(consensus->watermarks, sizeof(*v));

	v->n_kept = plog_read_watermarks(consensus->log, v->kept);
	paxos_recall(consensus->core, v->kept, v->n_kept);
}

void watermarks_save(ConsensusWorker *consensus)
{
	struct Watermarks *v = consensus->watermarks;
	struct paxos_watermark now[PAXOS_MAX_MEMBERS] = {0};
	uint32 n;
	int result;

	if (consensus->core == NULL || consensus->log == NULL || v == NULL)
		return;
	n = paxos_watermarks(consensus->core, now);
	if (n == v->n_kept && memcmp(now, v->kept, n * sizeof(now[0])) == 0)
		return;
	result = plog_write_watermarks(consensus->log, now, n);
	if (result < 0)
	{
		errno = -result;
		if (log_limit_pass(&v->failures, consensus->now_ms, NULL))
			ereport(LOG, (errmsg("paxoskv could not save the log positions of the other nodes: %m")));
		return;
	}
	memcpy(v->kept, now, sizeof(now));
	v->n_kept = n;
}

static void report_refused(ConsensusWorker *consensus, uint32 node_id)
{
	int place = config_find(&consensus->config, node_id);

	ereport(LOG,
			(errmsg("paxoskv: node %u has lost acknowledged log entries and is now ignored", node_id),
			 errdetail("Its log ends before the position that it reported earlier, so it is an older copy."),
			 errhint("On that server, move the log directory aside, set paxoskv.join, and restart. Then run "
					 "here: SELECT paxos_replace_node(%u, %u, '%s').",
					 node_id, node_id, place < 0 ? "host:port" : consensus->config.members[place].address)));
}

void watermarks_step(ConsensusWorker *consensus)
{
	struct Watermarks *v = consensus->watermarks;

	if (consensus->core == NULL)
		return;
	if (consensus->now_ms >= v->due_ms)
	{
		v->due_ms = consensus->now_ms + KEEP_MS;
		watermarks_save(consensus);
	}
	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];

		if (peer->forgot && v->refused[i] != peer->node_id)
			report_refused(consensus, peer->node_id);
		v->refused[i] = peer->forgot ? peer->node_id : 0;
	}
}
