/*
 * events.c - what the core says has happened goes to those whom it concerns.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

static void on_shut_out(ConsensusWorker *consensus)
{
	consensus_stay_dormant(consensus, "fenced", ADMIT_SHUT_OUT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "another instance of this node is running",
						   "Either two servers are using the same node ID and copies of the same log, or "
						   "this server was rolled back to a state before its last start.",
						   "Stop both servers, and do not use either log again. Then " JOIN_ANEW);
}

/* F6 */
static void on_forgot(ConsensusWorker *consensus, uint64 slot, uint32 teller)
{
	const struct paxos_config *config = &consensus->config;
	uint32 id = (uint32) paxoskv_node_id;
	char detail[300];
	char hint[300 + PAXOS_ADDRESS_MAX];

	snprintf(detail, sizeof(detail),
			 "This log once reached slot %llu, according to node %u, but is now an older copy. Either the "
			 "machine or its disk was rolled back to an image, or the disk lost synced writes.",
			 (unsigned long long) slot, teller);
	snprintf(hint, sizeof(hint),
			 "Move this server's log directory aside, set paxoskv.join to the address of another node, "
			 "restart this server, and run on that node: SELECT paxos_replace_node(%u, %u, '%s').",
			 id, id, config->members[config_find(config, id)].address);
	consensus_stay_dormant(consensus, "fenced", ADMIT_FORGOT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "this node's log has lost acknowledged entries", detail, hint);
}

static void on_unrecoverable(ConsensusWorker *consensus, uint64 slot)
{
	char place[PLOG_PLACE_MAX];
	char detail[300];

	if (plog_place(consensus->log, slot, place))
		snprintf(detail, sizeof(detail),
				 "Slot %llu is corrupt on every node that stored it; on this node, in %s.",
				 (unsigned long long) slot, place);
	else
		snprintf(detail, sizeof(detail), "Slot %llu is corrupt on every node that stored it.",
				 (unsigned long long) slot);
	consensus_stay_dormant(
		consensus, "damaged", ADMIT_DORMANT, ERRCODE_DATA_CORRUPTED, "the cluster's log cannot be recovered",
		detail,
		"Run pg_dump on the node with the highest applied_slot, or on the last primary if there was one, and "
		"restore the dump into a new cluster, as "
		"described in docs/operating/dumps.md. Keep all log directories, because the dump lacks any writes "
		"that were not applied. Never restore a log directory from a backup.");
}

static void on_event(ConsensusWorker *consensus, const struct paxos_event *event)
{
	switch (event->type)
	{
		case PAXOS_EVENT_CHOSEN:
			consensus->chosen = event->slot;
			/* A5: this life began at the applied index; what the last one published does not fall. */
			if (event->slot > pg_atomic_read_u64(&paxos_shared->chosen_slot))
				pg_atomic_write_u64(&paxos_shared->chosen_slot, event->slot);
			break;
		case PAXOS_EVENT_READ:
			requests_read_answered(consensus, event->number, event->ok, event->slot);
			break;
		case PAXOS_EVENT_SESSION:
			consensus->session = event->number;
			consensus->last_number = 0;
			/* A client whose first write is done can ask paxos_status() for the session that names it. */
			status_refresh(consensus, true);
			status_publish(consensus, true);
			break;
		case PAXOS_EVENT_RESOLVED:
			if (state_machine->resolved != NULL)
				state_machine->resolved(consensus, event->number, event->slot);
			requests_resolved(consensus, event->number, event->slot, event->ok,
							  paxos_may_be_void(consensus->core));
			break;
		case PAXOS_EVENT_ROLE:
			status_refresh(consensus, true);
			status_publish(consensus, true);
			break;
		case PAXOS_EVENT_SHUT_OUT:
			on_shut_out(consensus);
			break;
		case PAXOS_EVENT_FORGOT:
			on_forgot(consensus, event->slot, (uint32) event->number);
			break;
		case PAXOS_EVENT_ENTERED:
			epoch_entered(consensus);
			break;
		case PAXOS_EVENT_RELEASED:
			epoch_released(consensus);
			break;
		case PAXOS_EVENT_BEHIND: /* status_refresh() takes it from the core's status */
			break;
		case PAXOS_EVENT_UNRECOVERABLE:
			on_unrecoverable(consensus, event->slot);
			break;
		case PAXOS_EVENT_RECORD_GRANTS:
			/* This waits for two flushes.  On a slow disk, that could cost this node the leadership, so the others grant. */
			if (!sync_is_slow(consensus))
				host_record_grants(consensus, (uint32) event->number);
			break;
	}
	consensus->status_due = true;
}

void events_pump(ConsensusWorker *consensus)
{
	struct paxos_event event;

	while (paxos_next_event(consensus->core, &event))
		on_event(consensus, &event);
}
