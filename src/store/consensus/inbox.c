/*
 * inbox.c - what comes from the other nodes goes to whom it is for.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"

static bool on_message(void *context, const struct paxos_message *message)
{
	ConsensusWorker *consensus = context;
	bool taken;

	if (consensus->core == NULL)
		return true;
	host_note_input(consensus, "message");
	coalesce_incoming(&consensus->coalescer, message, consensus->now_ms);
	taken = paxos_recv(consensus->core, message);
	host_pump_writes(consensus);
	return taken;
}

static bool on_formation(void *context, const struct formation_message *message)
{
	ConsensusWorker *consensus = context;
	struct formation_message answer;

	dismissal_hear(consensus, message);
	if (formation_answer(&consensus->formation, message, &answer))
		(void) transport_send_formation(consensus->transport, &answer);
	return formation_recv(&consensus->formation, message);
}

static void on_connected(void *context, uint32_t node_id)
{
	ConsensusWorker *consensus = context;

	consensus->status_due = true;
	if (consensus->core == NULL)
		return;
	host_note_input(consensus, "connected");
	paxos_connected(consensus->core, node_id);
	host_pump_writes(consensus);
}

static void on_disconnected(void *context, uint32_t node_id, bool reset)
{
	ConsensusWorker *consensus = context;

	consensus->status_due = true;
	/* paxos_recover() must not take that node's last report for current, so update the state board at once. */
	pg_atomic_fetch_add_u64(&paxos_shared->state.changes, 1);
	if (consensus->core == NULL)
		return;
	host_note_input(consensus, "disconnected");
	paxos_disconnected(consensus->core, node_id, reset);
	host_pump_writes(consensus);
}

static void on_state(void *context, const struct state_message *message)
{
	state_heard(context, message);
}

static void on_pulse(void *context, const struct term_pulse *pulse)
{
	pulses_heard(context, pulse);
}

void inbox_poll(ConsensusWorker *consensus)
{
	struct transport_callbacks callbacks = {
		.context = consensus,
		.on_message = on_message,
		.on_formation = on_formation,
		.on_connected = on_connected,
		.on_disconnected = on_disconnected,
		.on_state = on_state,
		.on_pulse = on_pulse,
		.on_stream_open = state_machine->stream_open,
		.on_stream_bytes = state_machine->stream_bytes,
		.on_stream_end = state_machine->stream_end,
	};

	consensus->is_in_inbox = true;
	blocking_flush_deliver(&callbacks);
	transport_require_version(consensus->transport, shmem_cluster_version());
	transport_poll(consensus->transport, consensus->now_ms, &callbacks);
	consensus->is_in_inbox = false;
}
