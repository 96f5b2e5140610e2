/*
 * removal_notice.c - C10: tells a node that it has been removed, after the configuration has ceased to list it.
 *
 * A leaving node is listed only while it answers or nothing else changes.  One that was down or cut off for longer calls the
 * members as a guest.  They send it their configuration, and it releases itself when it is not in there.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

#define TELL_MS 1000

/* Only a configuration that a quorum has entered proves that nobody needs the guest's log. */
static void tell_former_members(ConsensusWorker *consensus)
{
	struct transport_guest guests[TRANSPORT_MAX_GUESTS];
	uint32 n = consensus->status.settled && consensus->status.epoch == consensus->config.epoch
				   ? transport_guests(consensus->transport, guests)
				   : 0;

	for (uint32 i = 0; i < n; i++)
	{
		struct formation_message message;

		if (guests[i].epoch >= consensus->config.epoch ||
			config_find(&consensus->config, guests[i].node_id) >= 0 ||
			!paxos_id_equal(&guests[i].cluster_id, &consensus->config.cluster_id))
			continue;
		formation_ask(&consensus->formation, guests[i].node_id, &message);
		(void) transport_send_formation(consensus->transport, &message);
	}
}

void dismissal_hear(ConsensusWorker *consensus, const struct formation_message *message)
{
	const struct paxos_config *config = &message->proposal;

	if (consensus->core != NULL && message->type == FORMATION_CONFIG && config_valid(config) &&
		paxos_id_equal(&config->cluster_id, &consensus->config.cluster_id) &&
		config->epoch > consensus->config.epoch && config_find(config, (uint32) paxoskv_node_id) < 0)
		consensus->dismissed = true;
}

void dismissal_step(ConsensusWorker *consensus)
{
	static uint64 due_ms = 0;

	/* Not in dismissal_hear(): this destroys the transport, which is calling that function. */
	if (consensus->dismissed)
		epoch_released(consensus);
	if (consensus->core == NULL || consensus->transport == NULL || consensus->now_ms < due_ms)
		return;
	due_ms = consensus->now_ms + TELL_MS;
	tell_former_members(consensus);
}
