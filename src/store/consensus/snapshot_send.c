/*
 * snapshot_send.c - T5 in the consensus worker: this node's table for another one that asks for it over a stream.
 */
#include "postgres.h"

#include "libs/command/snapshot_format.h"
#include "store/consensus/snapshot.h"
#include "store/shared/primary_board.h"

/* A receiver that neither takes bytes nor says that it is at work for so long is dropped. */
#define STALL_MS 300000
/* If our own worker does nothing for so long, as when it waits for a lock, the receiver is better off with another node. */
#define IDLE_MS 30000
/* In one turn of the loop. */
#define PIECES_PER_TURN 4

typedef enum Sending
{
	SEND_IDLE,
	SEND_ASKED,   /* a stream is open, what it wants will come */
	SEND_READING, /* a worker reads the table */
	SEND_LAST     /* all is in the ring or beyond; the receiver ends it */
} Sending;

struct Sender
{
	Sending step;
	uint32 receiver;
	uint64 progress_ms;
	uint64 worked_ms; /* when our worker was last seen to work, or to be ahead of the receiver */
	BackgroundWorkerHandle *worker;
	bool busy; /* there is more to move at once */
	bool ends; /* when what is queued is sent */
	struct log_limit troubles;
};

/* ---------------------------------------------------------------- sending */

static void end_sending(ConsensusWorker *consensus)
{
	transport_stream_close(consensus->transport, STREAM_ACCEPTED);
	if (consensus->sender->step >= SEND_READING && !consensus->sender->ends) /* it was not refused */
		metrics_count_transfer(SNAPSHOT_SENDING, consensus->sender->step == SEND_LAST,
							   pg_atomic_read_u64(&side_of(SNAPSHOT_SENDING)->bytes_done));
	snapshot_end_job(side_of(SNAPSHOT_SENDING));
	consensus->sender->step = SEND_IDLE;
	consensus->sender->ends = consensus->sender->busy = false;
}

static void say_trouble(ConsensusWorker *consensus, const char *reason)
{
	if (log_limit_pass(&consensus->sender->troubles, consensus->now_ms, NULL))
		ereport(LOG, (errmsg("paxoskv could not send a snapshot to node %u: %s", consensus->sender->receiver,
							 reason)));
}

/* Tells the receiver why, before anything else was said. */
static void refuse_sending(ConsensusWorker *consensus, const char *reason)
{
	uint8 bytes[SNAPSHOT_CHUNK_HEADER_BYTES + SNAPSHOT_TEXT_MAX];
	uint32 length = (uint32) Min(strlen(reason), SNAPSHOT_TEXT_MAX);

	snapshot_put_chunk(bytes, CHUNK_ERROR, 0, reason, length);
	memcpy(bytes + SNAPSHOT_CHUNK_HEADER_BYTES, reason, length);
	(void) transport_stream_send(consensus->transport, STREAM_ACCEPTED, bytes,
								 SNAPSHOT_CHUNK_HEADER_BYTES + length);
	consensus->sender->step = SEND_LAST;
	consensus->sender->ends = true;
	consensus->sender->progress_ms = consensus->now_ms;
}

static void take_request(ConsensusWorker *consensus, const uint8 *bytes, uint32 length)
{
	uint64 slot;

	if (!snapshot_get_request(bytes, length, &slot))
		refuse_sending(consensus, "the request is not supported by the sender's version");
	else if (pg_atomic_read_u32(&paxos_shared->state.diverged) != 0)
		refuse_sending(consensus, "the sender has diverged from the cluster");
	else if (!snapshot_database_is_ready() || pg_atomic_read_u32(&shared_snapshot()->hold) != 0 ||
			 pg_atomic_read_u64(&paxos_shared->applied_slot) < slot)
		refuse_sending(consensus, "the sender has not applied the requested slot");
	else if (!snapshot_start_worker(consensus, SNAPSHOT_SENDING, &consensus->sender->worker))
		refuse_sending(consensus, "all background workers are in use on the sender");
	else
	{
		consensus->sender->step = SEND_READING;
		consensus->sender->progress_ms = consensus->sender->worked_ms = consensus->now_ms;
		ereport(LOG, (errmsg("paxoskv is sending a snapshot to node %u", consensus->sender->receiver)));
	}
}

/* From the ring to the socket. */
static void pump_sending(ConsensusWorker *consensus, SnapshotSide *side)
{
	static uint8 piece[TRANSPORT_STREAM_PIECE];
	int n = 0;

	while (n < PIECES_PER_TURN && snapshot_ring_filled(&side->ring) > 0 &&
		   transport_stream_has_room(consensus->transport, STREAM_ACCEPTED))
	{
		uint64 length = snapshot_ring_get(&side->ring, piece, sizeof(piece));

		if (!transport_stream_send(consensus->transport, STREAM_ACCEPTED, piece, (uint32) length))
		{
			say_trouble(consensus, "out of memory");
			end_sending(consensus);
			return;
		}
		n++;
	}
	if (n == 0)
		return;
	consensus->sender->progress_ms = consensus->now_ms;
	snapshot_wake_worker(side);
	transport_flush(consensus->transport);
	consensus->sender->busy = snapshot_ring_filled(&side->ring) > 0 &&
							  transport_stream_has_room(consensus->transport, STREAM_ACCEPTED);
}

static bool is_worker_idle(ConsensusWorker *consensus, SnapshotSide *side)
{
	struct Sender *sender = consensus->sender;

	if (sender->step != SEND_READING || consensus->now_ms < sender->worked_ms + SNAPSHOT_WORK_CHECK_MS)
		return false;
	if (snapshot_ring_filled(&side->ring) > 0)
		sender->worked_ms = consensus->now_ms;
	else if (snapshot_has_worked(consensus, SNAPSHOT_SENDING))
		sender->worked_ms = sender->progress_ms = consensus->now_ms;
	return consensus->now_ms >= sender->worked_ms + IDLE_MS;
}

void send_step(ConsensusWorker *consensus)
{
	SnapshotSide *side = side_of(SNAPSHOT_SENDING);
	bool stopped;

	consensus->sender->busy = false;
	if (consensus->sender->step == SEND_IDLE)
		return;
	stopped = consensus->sender->step == SEND_READING && snapshot_has_stopped(consensus->sender->worker);
	if (consensus->sender->step == SEND_READING && step_of(side) == STEP_FAILED)
	{
		say_trouble(consensus, side->error);
		end_sending(consensus);
		return;
	}
	if (consensus->sender->step == SEND_READING && step_of(side) == STEP_SENT)
		consensus->sender->step = SEND_LAST;
	else if (stopped || is_worker_idle(consensus, side))
	{
		say_trouble(consensus, stopped ? "the snapshot sender was terminated"
									   : "the snapshot sender has been blocked for 30 seconds");
		end_sending(consensus);
		return;
	}
	if (!consensus->sender->ends)
		pump_sending(consensus, side);
	if (consensus->sender->step != SEND_IDLE &&
		(consensus->sender->ends ? transport_stream_is_sent(consensus->transport, STREAM_ACCEPTED)
								 : consensus->now_ms >= consensus->sender->progress_ms + STALL_MS))
		end_sending(consensus);
}

static bool is_learner(const ConsensusWorker *consensus, uint32 node_id)
{
	int place = config_find(&consensus->config, node_id);

	return place >= 0 && consensus->config.members[place].learner;
}

/* ---------------------------------------------------------------- the stream */

void send_stream_open(ConsensusWorker *consensus, uint32 node_id)
{
	if (consensus->sender->step != SEND_IDLE ||
		!snapshot_is_free(SNAPSHOT_SENDING, &consensus->sender->worker))
	{
		transport_stream_close(consensus->transport, STREAM_ACCEPTED);
		return;
	}
	consensus->sender->receiver = node_id;
	consensus->sender->step = SEND_ASKED;
	consensus->sender->progress_ms = consensus->now_ms;
	side_of(SNAPSHOT_SENDING)->is_for_learner = is_learner(consensus, node_id);
	snapshot_begin_job(consensus, side_of(SNAPSHOT_SENDING), node_id, SNAPSHOT_STARTING);
}

void send_stream_bytes(ConsensusWorker *consensus, const uint8 *bytes, uint32 length)
{
	if (consensus->sender->step == SEND_ASKED)
		take_request(consensus, bytes, length);
	else
		consensus->sender->progress_ms = consensus->now_ms;
}

void send_stream_end(ConsensusWorker *consensus, const char *reason)
{
	if (consensus->sender->step == SEND_READING && step_of(side_of(SNAPSHOT_SENDING)) != STEP_SENT)
		say_trouble(consensus, reason);
	if (consensus->sender->step != SEND_IDLE)
		end_sending(consensus);
}

/* ---------------------------------------------------------------- the loop */

void send_start(ConsensusWorker *consensus)
{
	consensus->sender = consensus_part(consensus->sender, sizeof(*consensus->sender));
}

uint64 send_next_deadline(ConsensusWorker *consensus)
{
	if (consensus->sender->busy)
		return 0;
	return consensus->sender->step != SEND_IDLE ? consensus->now_ms + SNAPSHOT_POLL_MS : UINT64_MAX;
}
