/*
 * switchover.c - chooses a successor, and drains the primary's sessions for it.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/bgwriter.h"

#include "libs/command/preference.h"
#include "physical/access.h"
#include "physical/board.h"
#include "physical/slots.h"
#include "physical/switchover.h"
#include "physical/term/drain.h"
#include "physical/term/term.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/storage_faults.h"

/* The shutdown checkpoint has to write the pages that were changed since the last checkpoint began, at most this long ago. */
#define RECENT_CHECKPOINT_MS 1000
/* U56: how long a forced transfer waits for open transactions. */
#define FORCED_DRAIN_MS 1000

/* ---------------------------------------------------------------- successors */

bool switchover_primary_answers(const struct control *control, uint32 live)
{
	return (control_bit_of(control, control->primary_id) & live) != 0;
}

/* An emergency is worth the loss of a replication slot. */
const char *switchover_find_obstacle(const struct control *control, uint32 live, uint32 node_id,
									 enum transfer_cause cause)
{
	int place = control_place(control, node_id);

	if (place < 0)
		return "It is not a member of the cluster.";
	if ((control_witnesses(control) >> place & 1) != 0)
		return "It is a witness, which has no data.";
	if (((control->voters.places & control->next_voters.places) >> place & 1) == 0 ||
		control->config.members[place].learner)
		return "It is not a voting member.";
	if ((live >> place & 1) == 0)
		return "It is not reachable.";
	if (node_id == control->primary_id)
		return NULL;
	if (term_node_is_unwanted(node_id))
		return "It is leaving the cluster or becoming a replica.";
	/* U50: in the election, the node fetches any WAL that it lacks. */
	if (!switchover_primary_answers(control, live))
		return cause == CAUSE_FORCE ? NULL : "The cluster has no primary, or the primary does not answer.";
	/* U35: a primary that its standbys cannot reach then resigns, even in a pause. */
	if (cause == CAUSE_FORCE && control_has_flag(control, place, REPORT_IS_CUT_OFF))
		return NULL;
	if (!control_has_flag(control, place, REPORT_IS_READY))
		return "It has not caught up with the primary.";
	if (cause != CAUSE_FORCE && cause != CAUSE_LEAVING && slots_differ(node_id, control->primary_id))
		return LACKS_SLOTS;
	return access_obstacle(control, live, node_id);
}

static bool outranks(uint32 node_id, uint32 other_id)
{
	bool result;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	result = preference_outranks(&paxos_shared->members.declared, node_id, other_id);
	LWLockRelease(paxos_shared->status_lock);
	return result;
}

static uint64 life_of(const struct steward_facts *facts, uint32 node_id)
{
	int place = control_place(facts->control, node_id);

	return place >= 0 && (facts->live >> place & 1) != 0 ? facts->control->nodes[place].report.life : 0;
}

/*
 * G8: returns whether the node has been the best successor for long enough, without a restart.  Otherwise a node that keeps crashing would keep
 * taking over.  A burst of writes makes any standby lag, so a lag restarts the wait only if it lasts just as long.  This has to be called in every
 * turn, so that it notices an interruption.
 */
static bool has_proven_stable(const struct steward_facts *facts, uint32 node_id)
{
	static uint32 watched_id = 0;
	static uint64 watched_life = 0;
	static uint64 since_ms;
	static uint64 ready_ms;
	uint64 wait_ms = PREFERENCE_WAIT_TIMEOUTS * (uint64) paxoskv_election_timeout;
	uint64 life = life_of(facts, node_id);

	if (life != watched_life && watched_life != 0 && life_of(facts, watched_id) == watched_life &&
		(node_id == 0 || outranks(watched_id, node_id)) && facts->now_ms < ready_ms + wait_ms)
		return false;
	if (life != watched_life)
		since_ms = facts->now_ms;
	watched_id = node_id;
	watched_life = life;
	ready_ms = facts->now_ms;
	return life != 0 && facts->now_ms >= since_ms + wait_ms;
}

static uint32 find_best_successor(const struct steward_facts *facts, enum transfer_cause cause)
{
	const struct control *control = facts->control;
	uint32 best = 0;

	for (uint32 i = 0; i < control->config.n_members; i++)
	{
		uint32 node_id = control->config.members[i].node_id;

		if (node_id != facts->node_id &&
			switchover_find_obstacle(control, facts->live, node_id, cause) == NULL &&
			(best == 0 || outranks(node_id, best)))
			best = node_id;
	}
	return best;
}

/* U35: unlike a resignation, a transfer ensures that the node which the others can follow wins. */
static bool must_hand_over(const struct steward_facts *facts, uint32 successor)
{
	/* U36: a damaged standby does not count as ready, so the primary would not resign.  It can follow the successor all the same. */
	return facts->is_incomplete || access_is_primary_closed(facts->control, facts->live, successor) ||
		   (facts->is_unfit && storage_is_only_damaged() &&
			voters_have_majority(facts->control->next_voters, facts->senders));
}

struct control_transfer switchover_find_relief(const struct steward_facts *facts)
{
	const struct control *control = facts->control;
	/* The end of an override is folded before the new preference is applied, and the old ones must not count meanwhile. */
	bool heeds_preferences = !control->is_pinned && !control->is_paused &&
							 pg_atomic_read_u64(&paxos_shared->applied_slot) >=
								 pg_atomic_read_u64(&physical_board->preference_slot);
	uint32 best = find_best_successor(facts, CAUSE_PREFERENCE);
	uint32 any = best != 0 ? best : find_best_successor(facts, CAUSE_LEAVING);

	if (!control->is_paused && must_hand_over(facts, any))
		return (struct control_transfer){any, CAUSE_LEAVING};
	if (term_node_is_unwanted(facts->node_id))
		return (struct control_transfer){best, CAUSE_LEAVING};
	if (has_proven_stable(facts, best) && heeds_preferences && outranks(best, facts->node_id) &&
		configuration_board_read().start_problem[0] == '\0')
		return (struct control_transfer){best, CAUSE_PREFERENCE};
	return (struct control_transfer){0};
}

/* ---------------------------------------------------------------- draining */

static uint64 requested_ms;
static uint64 trial;   /* from configuration_board_request_trial() */
static uint64 held_ms; /* since when sessions are being held, or 0 */

static struct
{
	uint64 requested_ms;
	XLogRecPtr lsn; /* at that time */
} checkpoint;

static void request_checkpoint(uint64 now_ms)
{
	checkpoint.requested_ms = now_ms;
	checkpoint.lsn = GetFlushRecPtr(NULL);
	RequestCheckpoint(CHECKPOINT_FORCE | CHECKPOINT_IMMEDIATE);
}

/* U23: the shutdown checkpoint falls into the pause.  Each checkpoint before it leaves less for the next, unless the disk is too slow. */
static bool is_checkpoint_recent(const struct steward_facts *facts)
{
	if (facts->now_ms > requested_ms + (uint64) paxoskv_commit_timeout)
		return true;
	if (facts->keep_lsn < checkpoint.lsn)
		return false;
	if (facts->now_ms <= checkpoint.requested_ms + RECENT_CHECKPOINT_MS)
		return true;
	request_checkpoint(facts->now_ms);
	return false;
}

/* U54: a new slot waits for the same transactions as a drain, and so tends to appear just at its end. */
static bool has_all_slots(const struct steward_facts *facts)
{
	const struct control_transfer *transfer = &facts->control->transfer;

	return transfer->cause == CAUSE_LEAVING ||
		   (!slots_are_being_created() && !slots_differ(transfer->successor, facts->node_id));
}

/* If the election needs this node's vote, the pause lasts until it has restarted.  So a voter that is restarting itself gets time to return. */
static bool is_ready(const struct steward_facts *facts)
{
	const struct control_transfer *transfer = &facts->control->transfer;

	return switchover_find_obstacle(facts->control, facts->live, transfer->successor, transfer->cause) ==
			   NULL &&
		   (facts->control->next_voters.size < 3 ||
			steward_is_dispensable(facts->control, facts->live, facts->node_id) ||
			facts->now_ms > requested_ms + 2 * (uint64) paxoskv_election_timeout) &&
		   has_all_slots(facts) && is_checkpoint_recent(facts);
}

/* Sessions do not log in at the successor in advance, because that is still a standby. */
void switchover_begin_drain(const struct steward_facts *facts)
{
	requested_ms = facts->now_ms;
	held_ms = 0;
	trial = configuration_board_request_trial();
	request_checkpoint(facts->now_ms);
	drain_begin_waiting();
}

static enum job_state drain_by_force(const struct steward_facts *facts)
{
	if (held_ms == 0 && is_checkpoint_recent(facts))
		held_ms = facts->now_ms;
	return held_ms != 0 && (!drain_has_work(FORCED_DRAIN_MS) || facts->now_ms > held_ms + FORCED_DRAIN_MS)
			   ? JOB_DONE
			   : JOB_PENDING;
}

/* CF9: this server will restart.  One that has to give up its role does so in any case, as does one that gets no verdict in time. */
static enum job_state await_trial(const struct steward_facts *facts)
{
	ConfigurationBoard board = configuration_board_read();

	if (facts->control->transfer.cause == CAUSE_LEAVING)
		return JOB_DONE;
	if (board.n_done < trial)
		return facts->now_ms > requested_ms + (uint64) paxoskv_commit_timeout ? JOB_DONE : JOB_PENDING;
	return board.start_problem[0] != '\0' ? JOB_FAILED : JOB_DONE;
}

enum job_state switchover_drain(const struct steward_facts *facts)
{
	const struct control *control = facts->control;
	uint64 limit_ms = (uint64) paxoskv_commit_timeout;
	enum job_state verdict = held_ms == 0 ? await_trial(facts) : JOB_DONE;

	if (control->transfer.cause == CAUSE_FORCE)
		return drain_by_force(facts);
	if (verdict != JOB_DONE)
		return verdict;
	if (held_ms != 0 && drain_back_off(limit_ms))
		held_ms = 0;
	else if (held_ms == 0 && drain_await_transactions(is_ready(facts)))
		held_ms = facts->now_ms;
	pg_atomic_write_u32(&paxos_shared->state.vitals.transfer_blocker, drain_blocker());
	if (held_ms != 0 && !drain_has_work(limit_ms) && has_all_slots(facts))
		return JOB_DONE;
	if (held_ms != 0)
		return facts->now_ms > held_ms + limit_ms ? JOB_FAILED : JOB_PENDING;
	/* The caller of a request has its own time limit. */
	return drain_is_futile() || (control->transfer.cause != CAUSE_REQUEST &&
								 facts->now_ms > requested_ms + TRANSFER_TIMEOUTS * limit_ms)
			   ? JOB_FAILED
			   : JOB_PENDING;
}

/* A session that is held sends its state to its relay when it wakes up, which a termination would prevent. */
bool switchover_has_sessions(void)
{
	for (int i = 0; i < MaxBackends; i++)
		if (pg_atomic_read_u32(&primary_board->backends[i].pid) != 0 &&
			pg_atomic_read_u32(&primary_board->backends[i].phase) == SESSION_HELD)
			return true;
	return false;
}
