/*
 * joining.c - J1: an empty server asks to become a member.
 *
 * It dials the addresses of paxoskv.join, and asks whomever it reaches for the cluster's configuration, again and again.  Once
 * an administrator wants it, the leader lists it as a learner, and it begins with another node's table.
 */
#include "postgres.h"

#include "storage/ipc.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

#define ASK_MS 250
/* Nobody of the cluster answers any more: the addresses of paxoskv.join are looked up anew, in another life. */
#define LOST_MS 30000

struct Joining
{
	uint64 due_ms;
	uint64 reached_ms; /* when somebody was connected last */
	uint64 dialed;     /* the members of that epoch */
};

bool joining_is_under_way(ConsensusWorker *consensus)
{
	return consensus->formation.options.joins && consensus->core == NULL &&
		   consensus->formation.state == FORMATION_WAITING;
}

/* J1: the leader has to hear of this node, whoever was reached first. */
static void dial_members(ConsensusWorker *consensus, const struct paxos_config *config)
{
	struct transport_peer peers[PAXOS_MAX_MEMBERS];
	uint32 n = 0;

	if (consensus->joining->dialed == config->epoch)
		return;
	for (uint32 i = 0; i < config->n_members; i++)
	{
		if (config->members[i].leaving || config->members[i].node_id == (uint32) paxoskv_node_id)
			continue;
		peers[n].node_id = config->members[i].node_id;
		strlcpy(peers[n++].address, config->members[i].address, sizeof(peers[0].address));
	}
	transport_set_peers(consensus->transport, peers, n);
	consensus->joining->dialed = config->epoch;
}

void joining_step(ConsensusWorker *consensus)
{
	struct Joining *joining = consensus->joining;
	const struct paxos_config *found = formation_found(&consensus->formation);
	struct transport_guest guests[TRANSPORT_MAX_GUESTS];
	struct formation_message question;
	uint32 n;

	if (!joining_is_under_way(consensus) || consensus->transport == NULL ||
		consensus->now_ms < joining->due_ms)
		return;
	joining->due_ms = consensus->now_ms + ASK_MS;
	n = transport_guests(consensus->transport, guests);
	for (uint32 i = 0; i < n; i++)
	{
		formation_ask(&consensus->formation, guests[i].node_id, &question);
		(void) transport_send_formation(consensus->transport, &question);
	}
	if (found != NULL)
		dial_members(consensus, found);
	if (n > 0 || joining->reached_ms == 0)
		joining->reached_ms = consensus->now_ms;
	if (found != NULL && consensus->now_ms >= joining->reached_ms + LOST_MS)
	{
		ereport(LOG, (errmsg("paxoskv: lost contact with all nodes of the cluster; restarting the join")));
		proc_exit(1);
	}
	consensus->status_due = true;
}

uint64 joining_next_deadline(ConsensusWorker *consensus)
{
	return joining_is_under_way(consensus) ? consensus->joining->due_ms : UINT64_MAX;
}

const char *joining_state(ConsensusWorker *consensus)
{
	const struct paxos_config *found = formation_found(&consensus->formation);

	if (!joining_is_under_way(consensus) || found == NULL)
		return "";
	return config_keeps(found, (uint32) paxoskv_node_id) ? "lost" : "new";
}

/* What is missing: a call on any member. */
static void describe_call(ConsensusWorker *consensus, char *text, size_t size)
{
	uint32 id = (uint32) paxoskv_node_id;
	char address[PAXOS_ADDRESS_MAX + 1];

	own_address_guess(address);
	if (strcmp(joining_state(consensus), "lost") == 0)
		snprintf(text, size,
				 "The cluster has a different log directory registered for node %u. If that directory is "
				 "lost, run on a member: SELECT paxos_replace_node(%u, %u, '%s').",
				 id, id, id, address);
	else
		snprintf(
			text, size,
			"This node is not a member of the cluster yet. Run on a member: SELECT paxos_add_node(%u, '%s').",
			id, address);
}

void joining_describe(ConsensusWorker *consensus, char *text, size_t size)
{
	const struct paxos_config *found = formation_found(&consensus->formation);
	char error[TRANSPORT_ERROR_MAX];

	if (found != NULL)
		describe_call(consensus, text, size);
	else if (consensus->transport != NULL && transport_seed_error(consensus->transport, error))
		snprintf(text, size, "No node of the cluster has been reached yet (%s).", error);
	else
		strlcpy(text, "No node of the cluster has answered yet.", size);
}

void joining_start(ConsensusWorker *consensus)
{
	consensus->joining = consensus_part(consensus->joining, sizeof(*consensus->joining));
}
