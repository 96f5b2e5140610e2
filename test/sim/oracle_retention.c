/*
 * oracle_retention.c - L14: a log is kept for members that are behind, but only within its room (T8).
 *
 * Who is live and how far it has applied is taken from the heartbeats that were delivered, not from the core.
 */
#include "libs/command/retention.h"
#include "oracle.h"

/* A claim does not outlast the life or the epoch of the node that honors it. */
static struct claim *claim_of(struct world *w, const struct node *n, uint32_t peer)
{
	struct claim *claim = &w->oracle->witnesses[n->id].claims[peer];

	if (claim->life != n->life || claim->epoch != n->config.epoch)
		*claim = (struct claim){.life = n->life, .epoch = n->config.epoch, .applied = claim->applied};
	return claim;
}

void oracle_heartbeat_delivered(struct world *w, const struct node *n, const struct paxos_message *m)
{
	struct claim *claim = claim_of(w, n, m->from);

	if (claim->applied < m->heartbeat.applied)
		claim->applied = m->heartbeat.applied;
	/* A node that is entering an epoch hears nothing, and no node hears an outdated run. */
	if (m->epoch == n->config.epoch &&
		m->epoch == epoch_of_ballot(w->oracle->witnesses[n->id].taken.promise) &&
		m->run == w->nodes[m->from].log_state.run && !n->released)
		claim->live_until_ms = node_clock_ms(w, n) + w->config.election_timeout_ms;
}

void oracle_check_retention(struct world *w, const struct node *n, uint64_t wanted, uint64_t first_slot)
{
	uint64_t now_ms = node_clock_ms(w, n);
	uint64_t bytes = plog_bytes(n->log);
	uint64_t room = (bytes > w->config.disk_bytes ? bytes : w->config.disk_bytes) / 2;
	uint64_t oldest_in_room = plog_retained_from(n->log, room);

	if (first_slot > wanted)
		world_fail(w, "T2", "n%u trims up to slot %u for lack of room, but may only up to %u", n->id,
				   (unsigned) first_slot, (unsigned) wanted);
	if (first_slot < wanted && first_slot < oldest_in_room && oldest_in_room > n->first_slot)
		world_fail(w, "L14", "n%u keeps slot %u, for which it has no room", n->id, (unsigned) first_slot);
	for (uint32_t i = 0; i < n->config.n_members; i++)
	{
		uint32_t peer = n->config.members[i].node_id;
		struct claim *claim = claim_of(w, n, peer);

		if (claim->applied + 1 >= wanted || n->config.members[i].leaving)
			claim->kept_until_ms = 0;
		else if (now_ms < claim->live_until_ms && net_connected(w, n->id, peer))
			claim->kept_until_ms = now_ms + RETENTION_GRACE_MS;
		if (now_ms >= claim->kept_until_ms)
			continue;
		if (first_slot <= claim->applied + 1)
			situation_note(w, SITUATION_LOG_KEPT);
		else if (first_slot > oldest_in_room)
			world_fail(w, "L14", "n%u has room, but trims up to slot %u while n%u has applied only %u", n->id,
					   (unsigned) first_slot, peer, (unsigned) claim->applied);
		else if (first_slot > n->first_slot)
			situation_note(w, SITUATION_LOG_OUT_OF_ROOM);
	}
}
