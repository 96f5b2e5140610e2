/*
 * probe.c - J1: before a server is declared, a backend asks whether the one at its address could join at all.
 *
 * Only empty servers call a cluster.  Without this look, one that belongs to another cluster would be waited for in vain.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"

static void answer(uint64 number, enum handshake_refusal refusal, bool found_node)
{
	MembersBoard *board = &paxos_shared->members;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->probe.answered = number;
	board->probe.refusal = refusal;
	board->probe.found_node = found_node;
	LWLockRelease(paxos_shared->status_lock);
	ConditionVariableBroadcast(&board->changed_cv);
}

static void begin(ConsensusWorker *consensus)
{
	MembersProbe *probe = &paxos_shared->members.probe;
	char address[PAXOS_ADDRESS_MAX + 1];
	uint32 node_id;
	bool answered;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	consensus->probe_begun = pg_atomic_read_u64(&probe->asked);
	node_id = probe->node_id;
	strlcpy(address, probe->address, sizeof(address));
	answered = probe->answered == consensus->probe_begun; /* by an earlier worker */
	LWLockRelease(paxos_shared->status_lock);
	if (answered)
		return;
	if (consensus->transport != NULL)
		transport_probe(consensus->transport, node_id, address);
	else
		answer(consensus->probe_begun, REFUSE_NOT, false);
}

void probe_step(ConsensusWorker *consensus)
{
	enum handshake_refusal refusal;

	if (pg_atomic_read_u64(&paxos_shared->members.probe.asked) != consensus->probe_begun)
		begin(consensus);
	if (consensus->transport != NULL && transport_probe_ended(consensus->transport, &refusal))
		answer(consensus->probe_begun, refusal, transport_probe_found_node(consensus->transport));
}
