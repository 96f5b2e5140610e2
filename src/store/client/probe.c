/*
 * probe.c - a backend has the consensus worker dial a server that is to become a node, and tells what it answered.
 */
#include "postgres.h"

#include "store/client/members.h"
#include "store/client/probe.h"
#include "store/client/request.h"
#include "store/shared/clock.h"

/* For the turn and the answer together.  A server that is there answers within a round trip. */
#define PROBE_MS 3000
/* A question that has no answer after so long gives way to the next one. */
#define TURN_MS 1000

typedef struct ProbeAnswer
{
	enum handshake_refusal refusal;
	bool found_node;
} ProbeAnswer;

/* The question's number; 0: another backend's is under way. */
static uint64 ask(const struct declared_node *node)
{
	MembersProbe *probe = &paxos_shared->members.probe;
	uint64 number = 0;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	if (probe->answered == pg_atomic_read_u64(&probe->asked) || clock_ms() >= probe->asked_ms + TURN_MS)
	{
		probe->asked_ms = clock_ms();
		probe->node_id = node->node_id;
		strlcpy(probe->address, node->address, sizeof(probe->address));
		number = pg_atomic_add_fetch_u64(&probe->asked, 1);
	}
	LWLockRelease(paxos_shared->status_lock);
	return number;
}

/* An answer that a later one has replaced is no reason to complain. */
static bool is_answered(uint64 number, ProbeAnswer *answer)
{
	const MembersProbe *probe = &paxos_shared->members.probe;
	bool answered;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	answered = probe->answered >= number;
	if (probe->answered == number)
		*answer = (ProbeAnswer){probe->refusal, probe->found_node};
	else if (answered)
		answer->found_node = true;
	LWLockRelease(paxos_shared->status_lock);
	return answered;
}

static ProbeAnswer probe(const struct declared_node *node, uint64 answer_ms)
{
	uint64 until_ms = clock_ms() + PROBE_MS;
	ProbeAnswer answer = {REFUSE_NOT, false};
	uint64 number;

	ConditionVariablePrepareToSleep(&paxos_shared->members.changed_cv);
	while ((number = ask(node)) == 0 && clock_ms() < until_ms)
		client_sleep_on_members(Min(until_ms, clock_ms() + TURN_MS / 4));
	until_ms = Min(until_ms, clock_ms() + answer_ms);
	shmem_wake_consensus();
	while (number != 0 && !is_answered(number, &answer) && clock_ms() < until_ms)
		client_sleep_on_members(until_ms);
	ConditionVariableCancelSleep();
	return answer;
}

/* What of its settings is in the way; NULL: nothing that its answer shows. */
static const char *wrong_setting(enum handshake_refusal refusal)
{
	switch (refusal)
	{
		case REFUSE_CLUSTER_NAME:
			return "It has a different paxoskv.cluster_name.";
		case REFUSE_SECRET_MISSING:
		case REFUSE_SECRET_UNEXPECTED:
			return "Only one of the two servers has a paxoskv.secret_file.";
		case REFUSE_OTHER_NODE:
		case REFUSE_OWN_ID:
			return "It has a different paxoskv.node_id.";
		case REFUSE_UNKNOWN_NODE:
			return "It does not have paxoskv.join set.";
		case REFUSE_OLD_RELEASE:
		case REFUSE_CLUSTER_VERSION:
			return "It runs a version of paxoskv that is too old for this cluster.";
		default:
			return NULL;
	}
}

void client_probe_server(const struct declared_node *node)
{
	enum handshake_refusal refusal = probe(node, TURN_MS).refusal;

	if (refusal == REFUSE_CLUSTER_ID)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the server at \"%s\" is not empty", node->address),
			 errdetail("It belongs to another cluster of the same name. Nothing was changed."),
			 errhint(
				 "Check the address. If it is correct and that server's data is no longer needed, stop the "
				 "server, remove its log directory, set paxoskv.join, and start it. Then run DROP EXTENSION "
				 "paxoskv there, create the extension again, restart the server, and repeat this call.")));
	if (wrong_setting(refusal) != NULL)
		ereport(NOTICE, (errmsg("the server at \"%s\" is not configured to join as node %u", node->address,
								node->node_id),
						 errdetail("%s", wrong_setting(refusal)),
						 errhint("Check the address. This call waits until an empty server with the correct "
								 "settings contacts the cluster.")));
}

void client_probe_member(const struct declared_node *node)
{
	ProbeAnswer answer = probe(node, PROBE_MS);
	bool is_another = answer.refusal == REFUSE_CLUSTER_NAME || answer.refusal == REFUSE_CLUSTER_ID ||
					  answer.refusal == REFUSE_OTHER_NODE || answer.refusal == REFUSE_OWN_ID;

	if (answer.found_node && !is_another)
		return;
	ereport(WARNING,
			(errmsg("node %u does not answer at \"%s\"", node->node_id, node->address),
			 errdetail(
				 "The change was made. Two nodes cannot connect to each other if both have wrong addresses."),
			 errhint("The port must be that of paxoskv.listen, not PostgreSQL's. Correct the address with "
					 "paxos_move_node().")));
}
