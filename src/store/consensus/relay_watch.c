/*
 * relay_watch.c - ends the sessions that a silent or removed node has relayed to this one (M33).
 *
 * A frozen node's kernel still acknowledges packets, so TCP cannot tell.  This worker hears every member several times a second.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"

#include "store/consensus/consensus.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

#define CHECK_MS 100

static bool is_gone(const ConsensusWorker *consensus, uint32 node_id, uint64 listening_ms)
{
	int place = config_find(&consensus->config, node_id);
	uint64 heard_ms = Max(listening_ms, transport_last_heard_ms(consensus->transport, node_id));

	for (uint32 i = 0; i < consensus->status.n_peers; i++)
		if (consensus->status.peers[i].node_id == node_id)
			heard_ms = Max(heard_ms, consensus->status.peers[i].last_heard_ms);
	return place < 0 || consensus->config.members[place].leaving ||
		   consensus->now_ms >= heard_ms + (uint64) Max(paxoskv_primary_timeout, paxoskv_election_timeout);
}

void relay_watch_step(ConsensusWorker *consensus)
{
	static uint64 checked_ms = 0;
	static uint64 listening_ms = 0; /* a stall of this worker says nothing about the others */

	if (consensus->now_ms < checked_ms + CHECK_MS || consensus->transport == NULL ||
		pg_atomic_read_u64(&primary_board->active_term) == 0)
		return;
	if (consensus->now_ms > checked_ms + CHECK_MS + (uint64) paxoskv_election_timeout)
		listening_ms = consensus->now_ms;
	checked_ms = consensus->now_ms;
	for (int i = 0; i < MaxBackends; i++)
	{
		PrimaryBackend *backend = &primary_board->backends[i];
		pid_t pid = (pid_t) pg_atomic_read_u32(&backend->pid);
		uint32 node_id = pg_atomic_read_u32(&backend->relay_node);

		if (pid == 0 || node_id == 0 || node_id == (uint32) paxoskv_node_id ||
			!is_gone(consensus, node_id, listening_ms) ||
			!pg_atomic_compare_exchange_u32(&backend->relay_node, &node_id, 0))
			continue;
		ereport(
			LOG,
			(errmsg("paxoskv is terminating process %d, because node %u, which relays its session, is gone",
					(int) pid, node_id)));
		(void) kill(pid, SIGTERM);
	}
}
