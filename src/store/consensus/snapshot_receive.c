/*
 * snapshot_receive.c - T5 in the consensus worker: when this node needs another's table, whose it takes, and the steps
 * by which it becomes this node's.  Whatever ends them before the commit leaves the old table, and it begins anew:
 *
 *	 the apply worker stands still -> a stream is dialed and a worker started -> it has loaded and verified the table
 *	 -> the log says "installing as of that slot", durably -> the worker commits, durably -> the log begins behind the
 *	 slot, the core is told -> the apply worker reads what there is now and goes on
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "storage/ipc.h"
#include "utils/timestamp.h"

#include "libs/command/clone.h"
#include "libs/command/snapshot_format.h"
#include "store/consensus/snapshot.h"
#include "store/shared/settings.h"

/* A source that is not heard for so long is dropped.  If it is heard, it judges its own worker. */
#define STALL_MS 30000
/* How long to look for a node that can send its table before somebody who asked is told that there is none. */
#define PATIENCE_MS 5000
/* How long to look for one that does not lead: a lost connection is there again by then, in the ordinary case. */
#define FOLLOWER_WAIT_MS 2000
/* After a failure, at most; a node that failed is passed over as long where there is another. */
#define RETRY_MAX_MS 10000

typedef enum Receiving
{
	RECEIVE_IDLE,
	RECEIVE_HOLDING,   /* the apply worker is asked to stand still */
	RECEIVE_DIALING,   /* ... does, and a source is chosen */
	RECEIVE_LOADING,   /* its bytes come, and a worker takes them */
	RECEIVE_RESTORING, /* the log says so: the worker may commit */
	RECEIVE_TRIMMING,  /* it has */
	RECEIVE_RELEASING  /* the apply worker goes on, with one table or the other */
} Receiving;

struct Receiver
{
	Receiving step;
	uint32 source;
	uint64 wanted;
	uint64 since_ms;    /* when this step began */
	uint64 progress_ms; /* when the source last gave bytes or answered, or none were needed */
	uint64 progress_at; /* how many had come by then */
	uint64 check_ms;    /* when the worker was last checked for signs of work */
	/* merging with this node's own tables failed because of what they are: replace them without reading them */
	bool replace;
	bool waited; /* for a better source than there is */
	bool loaded;
	bool ended; /* the stream; "reason" says why */
	uint64 retry_ms;
	uint64 pause_ms;
	uint64 queued_until_ms; /* a source that was busy is passed over until then */
	uint64 full_until_ms;   /* the log had no space for its record: when it is tried again */
	BackgroundWorkerHandle *worker;
	struct
	{
		uint32 node_id;
		uint64 since_ms;
		uint64 until_ms;
	} failed[PAXOS_MAX_MEMBERS]; /* passed over */
	char reason[2 * SNAPSHOT_TEXT_MAX];
	uint64 answering; /* what was asked when this began */
	uint64 asked_ms;  /* when somebody first asked for what is not answered */
	/* Indexed by a hash of the source, so that one node's refusal does not hide why another's snapshot fails. */
	struct log_limit troubles[PAXOS_MAX_MEMBERS];
};

static const char being_cloned[] = "this node is being cloned";
static const char no_source[] = "No connected node has applied at least as much as this one and has data "
								"that is not suspected of divergence.";

/* ---------------------------------------------------------------- whoever asked for it */

static void answer_asked(ConsensusWorker *consensus, bool ok, const char *refusal)
{
	SnapshotShared *shared = shared_snapshot();

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	shared->answered = consensus->receiver->answering;
	if (ok)
	{
		shared->answered_ok = consensus->receiver->answering;
		shared->answered_slot = side_of(SNAPSHOT_RECEIVING)->restored.slot;
	}
	strlcpy(shared->refusal, refusal, sizeof(shared->refusal));
	LWLockRelease(paxos_shared->status_lock);
	ConditionVariableBroadcast(&shared->answered_cv);
	consensus->receiver->asked_ms = 0;
	consensus->receiver->waited = false;
}

/* Whether somebody waits for a table that none is known to need. */
static bool is_asked(ConsensusWorker *consensus)
{
	SnapshotShared *shared = shared_snapshot();
	bool asked;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	asked = shared->asked != shared->answered;
	consensus->receiver->answering = shared->asked;
	LWLockRelease(paxos_shared->status_lock);
	if (asked && consensus->receiver->asked_ms == 0)
		consensus->receiver->asked_ms = consensus->now_ms;
	return asked;
}

/* ---------------------------------------------------------------- whose table */

/* Or, where somebody waits, since he asked: each node is tried once for him, however long that takes. */
static bool has_failed_lately(ConsensusWorker *consensus, uint32 node_id)
{
	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
		if (consensus->receiver->failed[i].node_id == node_id &&
			(consensus->now_ms < consensus->receiver->failed[i].until_ms ||
			 (consensus->receiver->asked_ms != 0 &&
			  consensus->receiver->failed[i].since_ms >= consensus->receiver->asked_ms)))
			return true;
	return false;
}

/* A node that was only busy does not count as tried. */
static void note_failure(ConsensusWorker *consensus, uint32 node_id, bool was_busy)
{
	int place = 0;

	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
	{
		if (consensus->receiver->failed[i].node_id == node_id)
		{
			place = i;
			break;
		}
		if (consensus->receiver->failed[i].until_ms < consensus->receiver->failed[place].until_ms)
			place = i;
	}
	consensus->receiver->failed[place].node_id = node_id;
	consensus->receiver->failed[place].since_ms = was_busy ? 0 : consensus->now_ms;
	consensus->receiver->failed[place].until_ms = consensus->now_ms + RETRY_MAX_MS;
	if (was_busy)
		consensus->receiver->queued_until_ms = consensus->receiver->failed[place].until_ms;
}

/* C7: how much one of a later epoch has applied is not heard; who has too little says so when it is asked. */
static bool may_have_applied(ConsensusWorker *consensus, const struct paxos_peer_status *peer, uint64 wanted)
{
	return peer->epoch > consensus->status.epoch || (peer->applied >= wanted && peer->applied != 0);
}

/*
 * The best node to take a table from: one that has not failed lately, then one whose log is whole (its table is as good
 * as any, and verified, but it has enough to do), then a follower, then who has applied most.
 */
static uint32 choose_source(ConsensusWorker *consensus, uint64 wanted)
{
	const struct paxos_peer_status *best = NULL;
	int best_rank = -1;

	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];
		int rank = (has_failed_lately(consensus, peer->node_id) ? 0 : 4) + (peer->damaged ? 0 : 2) +
				   (peer->node_id != consensus->status.leader_id ? 1 : 0);

		if (peer->node_id == (uint32) paxoskv_node_id || !peer->connected || state_in_doubt(peer->node_id) ||
			!may_have_applied(consensus, peer, wanted))
			continue;
		if (rank < best_rank || (rank == best_rank && peer->applied <= best->applied))
			continue;
		best = peer;
		best_rank = rank;
	}
	return best == NULL ? 0 : best->node_id;
}

/*
 * Whether a follower may be there in a moment: one that is not connected yet, or has not said that it has applied as
 * much.  Who was connected first would send its table otherwise, and that is the leader as often as not.
 */
static bool is_worth_a_wait(ConsensusWorker *consensus, uint32 source, uint64 wanted)
{
	uint32 leader_id = consensus->status.leader_id;

	if (leader_id != 0 && source != leader_id)
		return false;
	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];

		if (peer->node_id == (uint32) paxoskv_node_id || peer->node_id == source || peer->damaged ||
			state_in_doubt(peer->node_id) || has_failed_lately(consensus, peer->node_id))
			continue;
		if (leader_id == 0 || !peer->connected || !may_have_applied(consensus, peer, wanted))
			return true;
	}
	return false;
}

/* No older table is of use. */
static uint64 wanted_slot(ConsensusWorker *consensus)
{
	uint64 wanted = Max(pg_atomic_read_u64(&paxos_shared->applied_slot), consensus->status.behind);

	return Max(wanted, consensus->status.first_slot - 1);
}

/* A node that is still applying can stay ahead of every heartbeat, so its own slot counts only once apply is held. */
static uint32 likely_source(ConsensusWorker *consensus)
{
	return choose_source(consensus, consensus->admission == ADMIT ? consensus->status.first_slot - 1
																  : wanted_slot(consensus));
}

/*
 * Returns 0 if there is none.  A node counts if it has applied anything at all, because dial() waits for its next heartbeat.  Even a
 * snapshot that it has just sent can be ahead of the last one.
 */
static uint32 untried_source(ConsensusWorker *consensus)
{
	uint32 source = choose_source(consensus, 0);

	return source != 0 && !has_failed_lately(consensus, source) ? source : 0;
}

/* ---------------------------------------------------------------- receiving: ending it */

static void go_to(ConsensusWorker *consensus, Receiving step)
{
	consensus->receiver->step = step;
	consensus->loading = step != RECEIVE_IDLE;
	consensus->loading_from =
		step == RECEIVE_DIALING || step == RECEIVE_LOADING ? consensus->receiver->source : 0;
	consensus->receiver->since_ms = consensus->receiver->progress_ms = consensus->now_ms;
	consensus->receiver->progress_at = 0;
	consensus->receiver->ended &= step != RECEIVE_DIALING;
	consensus->status_due = true;
}

/* The apply worker reads its state anew before it goes on. */
static void release(ConsensusWorker *consensus, bool loaded)
{
	consensus->receiver->loaded = loaded;
	pg_atomic_write_u32(&shared_snapshot()->hold, 0);
	shmem_wake_apply();
	go_to(consensus, RECEIVE_RELEASING);
}

/* Nothing was committed, and the old tables stay. */
static void fail(ConsensusWorker *consensus, const char *reason)
{
	SnapshotSide *side = side_of(SNAPSHOT_RECEIVING);
	bool own_fault = side->unfit && !consensus->receiver->replace;
	bool was_busy = transport_stream_must_wait(consensus->transport);

	if (reason != consensus->receiver->reason)
		strlcpy(consensus->receiver->reason, reason, sizeof(consensus->receiver->reason));
	if (log_limit_pass(&consensus->receiver->troubles[consensus->receiver->source % PAXOS_MAX_MEMBERS],
					   consensus->now_ms, NULL))
		ereport(LOG,
				(errmsg("paxoskv could not load a snapshot from node %u: %s", consensus->receiver->source,
						reason),
				 own_fault ? errdetail("The next attempt will replace this node's rows without reading them.")
						   : 0));
	transport_stream_close(consensus->transport, STREAM_DIALED);
	metrics_count_transfer(SNAPSHOT_RECEIVING, false, pg_atomic_read_u64(&side->bytes_done));
	snapshot_end_job(side);
	/* It did not commit, after the log had said that it would; while that is there the log is not trimmed. */
	if (plog_restoring(consensus->log) != 0)
		host_give_up_restore(consensus);
	if (!own_fault)
		note_failure(consensus, consensus->receiver->source, was_busy);
	consensus->receiver->replace |= own_fault;
	consensus->n_failed_snapshots += !was_busy;
	consensus->receiver->pause_ms =
		Min(Max(2 * consensus->receiver->pause_ms, SNAPSHOT_RETRY_MS), RETRY_MAX_MS);
	consensus->receiver->retry_ms = consensus->now_ms + consensus->receiver->pause_ms;
	release(consensus, false);
}

/* Who asked is told when each node that could do it has failed. */
static void answer_failure(ConsensusWorker *consensus)
{
	char refusal[sizeof(consensus->receiver->reason) + 40];

	if (untried_source(consensus) != 0 || consensus->now_ms < consensus->receiver->queued_until_ms)
		return;
	snprintf(refusal, sizeof(refusal), "Node %u: %s.", consensus->receiver->source,
			 consensus->receiver->reason);
	answer_asked(consensus, false, refusal);
}

/* ---------------------------------------------------------------- receiving: step by step */

static void begin_holding(ConsensusWorker *consensus)
{
	pg_atomic_write_u32(&shared_snapshot()->hold, snapshot_number(consensus));
	shmem_wake_apply();
	go_to(consensus, RECEIVE_HOLDING);
}

/* T9: a snapshot would trim the log past the clone's copy.  A clone that was killed leaves its directory behind, but not its lock. */
static bool is_being_cloned(void)
{
	int directory;
	bool is_locked;

	if (access(CLONE_COPYING_DIRECTORY, F_OK) != 0 || (directory = open(".", O_RDONLY | O_CLOEXEC)) < 0)
		return false;
	is_locked = flock(directory, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
	close(directory);
	return is_locked;
}

static void consider(ConsensusWorker *consensus)
{
	bool asked = is_asked(consensus);

	if ((!asked && consensus->status.behind == 0 && !state_awaits_recovered()) ||
		consensus->state.restoring != 0 || consensus->now_ms < consensus->receiver->retry_ms ||
		pg_atomic_read_u32(&paxos_shared->backup.restore_pid) != 0)
		return;
	if (!snapshot_is_free(SNAPSHOT_RECEIVING, &consensus->receiver->worker))
		return;
	if (is_being_cloned())
	{
		consensus->receiver->retry_ms = consensus->now_ms + SNAPSHOT_RETRY_MS;
		if (asked)
			answer_asked(consensus, false, "This node is being cloned.");
	}
	else if (snapshot_database_is_ready() && likely_source(consensus) != 0)
		begin_holding(consensus);
	else if (asked && consensus->now_ms >= consensus->receiver->asked_ms + PATIENCE_MS)
		answer_asked(consensus, false, no_source);
}

/* There was a source, and there is none any more. */
static void give_up_looking(ConsensusWorker *consensus)
{
	if (consensus->receiver->asked_ms != 0)
		answer_asked(consensus, false, no_source);
	consensus->receiver->retry_ms = consensus->now_ms + SNAPSHOT_RETRY_MS;
	release(consensus, false);
}

static bool is_held(void)
{
	SnapshotShared *shared = shared_snapshot();

	return pg_atomic_read_u32(&shared->held) == pg_atomic_read_u32(&shared->hold);
}

/* Now this node's table does not get newer by itself. */
static void dial(ConsensusWorker *consensus)
{
	uint32 source;

	if (!is_held())
	{
		consensus->receiver->since_ms = consensus->now_ms;
		return;
	}
	consensus->receiver->wanted = wanted_slot(consensus);
	source = choose_source(consensus, consensus->receiver->wanted);
	if (source == 0)
	{
		if (consensus->now_ms >= consensus->receiver->since_ms + PATIENCE_MS)
			give_up_looking(consensus);
		return;
	}
	/* The nodes that have not been tried get a moment to report that they have caught up.  Otherwise they all count as having failed. */
	if (consensus->receiver->asked_ms != 0 && has_failed_lately(consensus, source) &&
		untried_source(consensus) != 0)
	{
		if (consensus->now_ms < consensus->receiver->since_ms + FOLLOWER_WAIT_MS)
			return;
		for (uint32 lagging; (lagging = untried_source(consensus)) != 0;)
			note_failure(consensus, lagging, false);
	}
	if (!consensus->receiver->waited && is_worth_a_wait(consensus, source, consensus->receiver->wanted) &&
		consensus->now_ms < consensus->receiver->since_ms + FOLLOWER_WAIT_MS)
		return;
	consensus->receiver->waited = true;
	consensus->receiver->source = source;
	snapshot_begin_job(consensus, side_of(SNAPSHOT_RECEIVING), source, SNAPSHOT_CONNECTING);
	side_of(SNAPSHOT_RECEIVING)->wanted = consensus->receiver->wanted;
	side_of(SNAPSHOT_RECEIVING)->replace = consensus->receiver->replace;
	go_to(consensus, RECEIVE_DIALING);
	if (!transport_stream_dial(consensus->transport, source))
		fail(consensus, "the node is no longer connected");
}

void receive_stream_open(ConsensusWorker *consensus)
{
	uint8 request[SNAPSHOT_REQUEST_BYTES];

	if (consensus->receiver->step != RECEIVE_DIALING)
		return;
	snapshot_put_request(request, consensus->receiver->wanted);
	pg_atomic_write_u32(&side_of(SNAPSHOT_RECEIVING)->phase, SNAPSHOT_STARTING);
	go_to(consensus, RECEIVE_LOADING);
	if (!transport_stream_send(consensus->transport, STREAM_DIALED, request, sizeof(request)))
		fail(consensus, "could not send the request");
	else if (!snapshot_start_worker(consensus, SNAPSHOT_RECEIVING, &consensus->receiver->worker))
		fail(consensus, "all background workers are in use on this node");
}

static void announce_loading(ConsensusWorker *consensus)
{
	const SnapshotSide *side = side_of(SNAPSHOT_RECEIVING);

	ereport(LOG,
			(errmsg("paxoskv has loaded the rows of node %u as of slot %llu", consensus->receiver->source,
					(unsigned long long) side->restored.slot),
			 errdetail("The snapshot had %llu rows and took %.1f seconds.",
					   (unsigned long long) pg_atomic_read_u64(&unconstify(SnapshotSide *, side)->rows_done),
					   (double) (GetCurrentTimestamp() - side->started) / 1000000)));
}

static void succeed(ConsensusWorker *consensus)
{
	transport_stream_close(consensus->transport, STREAM_DIALED);
	announce_loading(consensus);
	metrics_count_transfer(SNAPSHOT_RECEIVING, true,
						   pg_atomic_read_u64(&side_of(SNAPSHOT_RECEIVING)->bytes_done));
	memset(consensus->receiver->failed, 0, sizeof(consensus->receiver->failed));
	consensus->receiver->replace = consensus->receiver->waited = false;
	consensus->receiver->pause_ms = 0;
	consensus->n_failed_snapshots = 0;
	snapshot_end_job(side_of(SNAPSHOT_RECEIVING));
	release(consensus, true);
}

/* T5: the table is committed, durably. */
static void finish_restore(ConsensusWorker *consensus)
{
	const struct paxos_restored *restored = &side_of(SNAPSHOT_RECEIVING)->restored;
	const struct paxos_config *config = &side_of(SNAPSHOT_RECEIVING)->config;
	struct plog_error error;
	enum plog_code code;

	if (consensus->now_ms < consensus->receiver->full_until_ms)
		return;
	jump_restart_if_outdated(consensus, config); /* the next life finishes the load */
	host_pump_writes(consensus);
	code = plog_trim(consensus->log, restored->slot + 1, &error);
	if (code == PLOG_NO_SPACE)
	{
		consensus->receiver->full_until_ms = consensus->now_ms + SNAPSHOT_RETRY_MS;
		return;
	}
	if (code != PLOG_OK)
		consensus_log_failed(consensus, &error);
	/* C14: its session is closed in that table, which doesn't say what became of its commands. */
	if (config->epoch > consensus->config.epoch && !config_keeps(config, (uint32) paxoskv_node_id))
		requests_give_up_numbered();
	host_restored(consensus, restored, config);
	consensus->applied = Max(consensus->applied, restored->slot);
	consensus->chosen = Max(consensus->chosen, restored->slot);
	if (restored->slot > pg_atomic_read_u64(&paxos_shared->chosen_slot))
		pg_atomic_write_u64(&paxos_shared->chosen_slot, restored->slot);
	status_refresh(consensus, true);
	state_forget_recount(consensus);
	succeed(consensus);
}

/* The worker has verified the table. */
static void grant(ConsensusWorker *consensus)
{
	SnapshotSide *side = side_of(SNAPSHOT_RECEIVING);
	struct plog_error error;
	enum plog_code code;

	if (consensus->now_ms < consensus->receiver->full_until_ms)
		return;
	host_pump_writes(consensus);
	code = plog_begin_restore(consensus->log, side->restored.slot, &error);
	if (code == PLOG_NO_SPACE)
	{
		consensus->receiver->full_until_ms = consensus->now_ms + SNAPSHOT_RETRY_MS;
		return;
	}
	if (code != PLOG_OK)
		consensus_log_failed(consensus, &error);
	go_to(consensus, RECEIVE_RESTORING);
	pg_write_barrier();
	pg_atomic_write_u32(&side->step, STEP_GRANTED);
	snapshot_wake_worker(side);
}

static void lost_worker(ConsensusWorker *consensus)
{
	if (consensus->receiver->step != RECEIVE_RESTORING)
	{
		fail(consensus, "the snapshot receiver was terminated");
		return;
	}
	/* Committed or not: the next life finds out by what the apply worker reads. */
	ereport(
		LOG,
		(errmsg(
			"paxoskv consensus worker is restarting: the snapshot receiver was terminated during commit")));
	proc_exit(1);
}

static bool source_answers(const ConsensusWorker *consensus)
{
	for (uint32 i = 0; i < consensus->status.n_peers; i++)
		if (consensus->status.peers[i].node_id == consensus->receiver->source)
			return consensus->status.peers[i].answers ||
				   (consensus->status.peers[i].connected &&
					consensus->status.peers[i].epoch != consensus->status.epoch);
	return false;
}

static void check_progress(ConsensusWorker *consensus, SnapshotSide *side)
{
	struct Receiver *receiver = consensus->receiver;
	uint64 come = pg_atomic_read_u64(&side->ring.written);
	bool is_waiting = pg_atomic_read_u64(&side->awaited_byte) > come;

	if (!is_waiting || come != receiver->progress_at || source_answers(consensus))
		receiver->progress_ms = consensus->now_ms;
	receiver->progress_at = come;
	if (receiver->ended && is_waiting)
		fail(consensus, receiver->reason);
	else if (consensus->now_ms >= receiver->progress_ms + STALL_MS)
		fail(consensus, "no data received for 30 seconds");
	else if (!receiver->ended &&
			 consensus->now_ms >= Max(receiver->check_ms, receiver->since_ms) + SNAPSHOT_WORK_CHECK_MS)
	{
		receiver->check_ms = consensus->now_ms;
		if (is_being_cloned())
			fail(consensus, being_cloned);
		else if (snapshot_has_worked(consensus, SNAPSHOT_RECEIVING))
			(void) transport_stream_send(consensus->transport, STREAM_DIALED, (const uint8 *) "", 1);
	}
}

static void watch_worker(ConsensusWorker *consensus)
{
	SnapshotSide *side = side_of(SNAPSHOT_RECEIVING);
	bool stopped = snapshot_has_stopped(consensus->receiver->worker); /* before its last word is looked at */
	SnapshotStep step = step_of(side);

	if (snapshot_ring_room(&side->ring) >= SNAPSHOT_RING_BYTES / 2)
		transport_stream_resume(consensus->transport, STREAM_DIALED);
	if (step == STEP_COMMITTED)
	{
		go_to(consensus, RECEIVE_TRIMMING);
		finish_restore(consensus);
	}
	else if (step == STEP_FAILED)
		fail(consensus, side->error);
	else if (stopped)
		lost_worker(consensus);
	else if (consensus->receiver->step == RECEIVE_LOADING && step >= STEP_RECEIVED)
	{
		transport_stream_close(consensus->transport, STREAM_DIALED);
		if (step == STEP_READY && is_being_cloned())
			fail(consensus, being_cloned);
		else if (step == STEP_READY)
			grant(consensus);
	}
	else if (consensus->receiver->step == RECEIVE_LOADING)
		check_progress(consensus, side);
}

static void finish_release(ConsensusWorker *consensus)
{
	if (pg_atomic_read_u32(&shared_snapshot()->held) != 0)
		return;
	if (consensus->receiver->answering != 0 && consensus->receiver->asked_ms != 0)
	{
		if (consensus->receiver->loaded)
			answer_asked(consensus, true, "");
		else
			answer_failure(consensus);
	}
	go_to(consensus, RECEIVE_IDLE);
}

static void take_step(ConsensusWorker *consensus)
{
	switch (consensus->receiver->step)
	{
		case RECEIVE_IDLE:
			consider(consensus);
			break;
		case RECEIVE_HOLDING:
			dial(consensus);
			break;
		case RECEIVE_DIALING: /* the transport goes on with it: receive_stream_open() */
			break;
		case RECEIVE_LOADING:
		case RECEIVE_RESTORING:
			watch_worker(consensus);
			break;
		case RECEIVE_TRIMMING:
			finish_restore(consensus);
			break;
		case RECEIVE_RELEASING:
			finish_release(consensus);
			break;
	}
}

/* ---------------------------------------------------------------- receiving: the stream */

bool receive_stream_bytes(ConsensusWorker *consensus, const uint8 *bytes, uint32 length)
{
	SnapshotSide *side = side_of(SNAPSHOT_RECEIVING);

	if (consensus->receiver->step < RECEIVE_LOADING || consensus->receiver->step > RECEIVE_TRIMMING)
		return true;
	if (length > snapshot_ring_room(&side->ring))
		return false;
	snapshot_ring_put(&side->ring, bytes, length);
	snapshot_wake_worker(side);
	return true;
}

/* The bytes that have come may be all that the worker needs, or may say why there are no more. */
void receive_stream_end(ConsensusWorker *consensus, const char *reason)
{
	if (consensus->receiver->step == RECEIVE_DIALING)
		fail(consensus, reason);
	else if (consensus->receiver->step >= RECEIVE_LOADING && consensus->receiver->step <= RECEIVE_TRIMMING)
	{
		consensus->receiver->ended = true;
		strlcpy(consensus->receiver->reason, reason, sizeof(consensus->receiver->reason));
	}
}

/* ---------------------------------------------------------------- receiving: the loop */

void receive_start(ConsensusWorker *consensus)
{
	consensus->receiver = consensus_part(consensus->receiver, sizeof(*consensus->receiver));
	go_to(consensus, RECEIVE_IDLE);
}

void receive_step(ConsensusWorker *consensus, bool connected)
{
	if (connected && !formation_alone(&consensus->formation))
		take_step(consensus);
	else if (is_asked(consensus))
		answer_asked(consensus, false,
					 formation_alone(&consensus->formation) ? "This cluster has no other node."
															: "The cluster has not formed.");
}

uint64 receive_next_deadline(ConsensusWorker *consensus)
{
	if (consensus->receiver->step != RECEIVE_IDLE)
		return consensus->now_ms + SNAPSHOT_POLL_MS;
	if (consensus->status.behind != 0 || consensus->receiver->asked_ms != 0)
		return Max(consensus->receiver->retry_ms, consensus->now_ms + SNAPSHOT_POLL_MS);
	return UINT64_MAX;
}
