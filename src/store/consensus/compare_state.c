/*
 * compare_state.c - T3: tells the other members what this node's state is, hears theirs, compares, and has it
 * recounted when somebody asks, and now and then.
 *
 * Beside the core and not part of it: nothing here changes what is chosen.  A node whose state is found not to be the
 * cluster's stops applying (apply/diverged.c); it goes on voting, as its log is as good as before.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "postmaster/bgworker.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

#define TELL_MS 1000
/* While a recount is asked for. */
#define TELL_SOON_MS 100
/* After a recount that could not be done; by itself each time twice as long, as what prevents it may stay. */
#define RETRY_MS 1000
#define RETRY_MAX_MS 600000
#define WARNING_INTERVAL_MS 60000

/* A member's question, this node's own too. */
typedef struct Asker
{
	uint64 asked; /* 0: it asks nothing */
	uint64 asked_slot;
	uint64 counting; /* what the present recount will answer, 0: nothing */
	uint64 answered;
	uint64 log_asked; /* from which slot on it wants to know what this node's log has, 0: it doesn't */
	uint64 vitals_asked;
	bool wants_configuration; /* which is too large to be part of every message */
} Asker;

struct StateExchange
{
	uint64 seen_changes;
	uint64 due_ms;
	Asker askers[PAXOS_MAX_MEMBERS]; /* by place among the members */
	struct state_recount recount;    /* the last one */
	uint64 recounted_ms;
	double interval_part; /* of paxoskv.verify_interval, until the next one by itself */
	uint32 counting;      /* the recount under way, 0: none */
	BackgroundWorkerHandle *worker;
	uint64 retry_ms;
	uint64 pause_ms;
	uint64 own_retry_ms;
	uint64 warned_ms;
	bool difference_warned;
	uint32 recoveries; /* of the state that was last looked at */
	bool stale;        /* what is being counted are other tables than there are now */
};

/* ---------------------------------------------------------------- members */

/* A cluster of one has its member before it has formed. */
static int n_members(ConsensusWorker *consensus)
{
	int n = 0;

	if (consensus->config.n_members == 0)
		return formation_alone(&consensus->formation) ? 1 : 0;
	for (uint32 i = 0; i < consensus->config.n_members; i++)
		n += !consensus->config.members[i].leaving;
	return n;
}

/* The i-th of those that stay. */
static const struct paxos_member *member_at(ConsensusWorker *consensus, int i)
{
	const struct paxos_member *member = consensus->config.members;

	for (; member->leaving || i > 0; member++)
		i -= !member->leaving;
	return member;
}

static uint32 member_id(ConsensusWorker *consensus, int i)
{
	return consensus->config.n_members == 0 ? (uint32) paxoskv_node_id : member_at(consensus, i)->node_id;
}

static bool is_self(ConsensusWorker *consensus, int i)
{
	return member_id(consensus, i) == (uint32) paxoskv_node_id;
}

static bool is_connected(ConsensusWorker *consensus, int i)
{
	return is_self(consensus, i) || (consensus->transport != NULL &&
									 transport_connected(consensus->transport, member_id(consensus, i)));
}

/* What of the board is known without being told; this node's own question with it. */
static void publish_members(ConsensusWorker *consensus)
{
	StateBoard *board = &paxos_shared->state;
	uint32 vitals = own_vitals(consensus);
	struct state_details details = own_details(consensus);

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->n_nodes = n_members(consensus);
	for (int i = 0; i < board->n_nodes; i++)
	{
		NodeState *node = &board->nodes[i];
		bool asks = board->question_until > GetCurrentTimestamp();

		if (node->node_id != member_id(consensus, i))
			memset(node, 0, sizeof(*node));
		node->node_id = member_id(consensus, i);
		node->voter = consensus->config.n_members == 0 || !member_at(consensus, i)->learner;
		node->connected = is_connected(consensus, i);
		if (is_self(consensus, i))
		{
			node->diverged = pg_atomic_read_u32(&board->diverged) != 0;
			node->vitals = vitals;
			node->details = details;
			strlcpy(node->configuration, own_configuration(), sizeof(node->configuration));
			board->log_end = consensus->status.end;
			node->relay_roles = pg_atomic_read_u32(&board->vitals.relay_roles);
			node->connections = pg_atomic_read_u32(&board->vitals.connections);
			node->connection_limit = pg_atomic_read_u32(&board->vitals.connection_limit);
			node->vitals_answered = pg_atomic_read_u64(&board->vitals.asked_ms);
			consensus->exchange->askers[i].asked = asks ? board->question : 0;
			consensus->exchange->askers[i].asked_slot = board->question_slot;
		}
		else if (!node->connected)
		{
			node->stopped = false; /* It may be applying again when it returns. */
			consensus->exchange->askers[i].asked = 0;
		}
	}
	LWLockRelease(paxos_shared->status_lock);
}

bool state_diverged(uint32 node_id)
{
	const NodeState *node = state_find_node(node_id);

	return node != NULL && node->diverged;
}

/* Without the lock: nobody but this worker writes the members' part. */
static uint32 most_recoveries(void)
{
	const StateBoard *board = &paxos_shared->state;
	uint32 most = 0;

	for (int i = 0; i < board->n_nodes; i++)
		most = Max(most, board->nodes[i].recoveries);
	return most;
}

bool state_in_doubt(uint32 node_id)
{
	const NodeState *node = state_find_node(node_id);

	return node != NULL && (node->diverged || node->recoveries < most_recoveries());
}

/* A node whose log has writes that the others lost keeps its state: an administrator has to look at both first (T3). */
bool state_awaits_recovered(void)
{
	StateBoard *board = &paxos_shared->state;
	uint32 most = most_recoveries();
	bool awaits;

	if (most == 0)
		return false;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	awaits = board->recoveries < most && paxos_shared->report.stopped && board->logs.lost.first == 0;
	LWLockRelease(paxos_shared->status_lock);
	return awaits;
}

void state_describe_trouble(uint32 node_id, char *text, size_t size)
{
	const StateBoard *board = &paxos_shared->state;
	bool self = node_id == (uint32) paxoskv_node_id;

	for (int i = 0; i < board->n_nodes; i++)
	{
		const NodeState *node = &board->nodes[i];
		const struct paxos_slots *lost = self ? &board->logs.lost : &node->lost;

		if (node->node_id != node_id)
			continue;
		if (lost->first != 0)
			snprintf(text, size, "it has acknowledged writes that other nodes lost, in slots %llu to %llu",
					 (unsigned long long) lost->first, (unsigned long long) lost->last);
		else if (node->diverged)
			strlcpy(text, "it has diverged from the cluster", size);
	}
}

/* ---------------------------------------------------------------- stopping */

static void append(char *text, size_t size, const char *format, ...) pg_attribute_printf(3, 4);

static void append(char *text, size_t size, const char *format, ...)
{
	size_t used = strlen(text);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text + used, size - used, format, arguments);
	va_end(arguments);
}

static void append_state(char *text, size_t size, const struct state_point *state)
{
	append(text, size, "state hash %016llx%016llx with %llu rows", (unsigned long long) state->hash.high,
		   (unsigned long long) state->hash.low, (unsigned long long) state->rows);
}

/* Tells the apply worker to stop; it says so in the log and remembers it. */
static void diverge(ConsensusWorker *consensus, const char *why)
{
	StateBoard *board = &paxos_shared->state;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	if (pg_atomic_read_u32(&board->diverged) == 0)
	{
		strlcpy(board->divergence, why, sizeof(board->divergence));
		pg_atomic_write_u32(&board->diverged, 1);
	}
	LWLockRelease(paxos_shared->status_lock);
	consensus->status_due = true;
	shmem_wake_apply();
}

static void diverge_by_recount(ConsensusWorker *consensus, const Recount *recount)
{
	char why[DIVERGENCE_MAX] = "";

	append(why, sizeof(why), "Rows were changed outside of the log: at slot %llu the tables have ",
		   (unsigned long long) recount->result.kept.slot);
	append_state(why, sizeof(why), &recount->result.found);
	append(why, sizeof(why), ", but the applied commands produce ");
	append_state(why, sizeof(why), &recount->result.kept);
	append(why, sizeof(why), ".%s%s", recount->detail[0] != '\0' ? " " : "", recount->detail);
	diverge(consensus, why);
}

/* ---------------------------------------------------------------- comparing */

/* Who has which state at that slot, as a sentence. */
static void describe(ConsensusWorker *consensus, char *text, size_t size, uint64 slot,
					 const struct state_point *const *those)
{
	append(text, size, "At slot %llu", (unsigned long long) slot);
	for (int i = 0, n = 0; i < n_members(consensus); i++)
	{
		if (those[i] == NULL)
			continue;
		append(text, size, "%s node %u has ", n++ > 0 ? "," : "", member_id(consensus, i));
		append_state(text, size, those[i]);
	}
	append(text, size, ".");
}

/* status_lock is held.  *text says what differs, if the verdict is not STATE_AGREES. */
static enum state_verdict judge(ConsensusWorker *consensus, const struct state_point *own, char *text,
								size_t size)
{
	const StateBoard *board = &paxos_shared->state;
	const struct state_point *those[PAXOS_MAX_MEMBERS];
	const struct state_point *voters[PAXOS_MAX_MEMBERS];
	uint32 n_voters = 0;
	uint32 n_lost = 0;
	enum state_verdict verdict;

	for (int i = 0; i < board->n_nodes; i++)
	{
		/* T6: it will take this node's state, and until then says as little as one that is not heard from. */
		bool superseded = !is_self(consensus, i) && board->nodes[i].recoveries < board->recoveries;

		those[i] = is_self(consensus, i) ? own
				   : superseded          ? NULL
										 : state_points_find(&board->nodes[i].points, own->slot);
		if (!board->nodes[i].voter)
			continue;
		voters[n_voters++] = those[i];
		n_lost += those[i] == NULL && !superseded && state_is_lost(&board->nodes[i], own->slot);
	}
	verdict = state_judge(own, voters, n_voters, n_lost);
	text[0] = '\0';
	if (verdict == STATE_MINORITY)
		append(text, size, "This node's state differs from that of a majority of the nodes. ");
	if (verdict == STATE_NO_MAJORITY)
		append(text, size, "No state can be shared by a majority of the nodes. ");
	if (verdict != STATE_AGREES)
		describe(consensus, text, size, own->slot, those);
	return verdict;
}

/* At all slots that this node keeps; the first verdict that stops it counts.  Whether anybody's state differs. */
static bool compare(ConsensusWorker *consensus)
{
	const StateBoard *board = &paxos_shared->state;
	enum state_verdict worst = STATE_AGREES;
	char why[DIVERGENCE_MAX] = "";
	char text[DIVERGENCE_MAX];

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (int i = 0; i < STATE_POINTS_MAX && worst < STATE_MINORITY; i++)
	{
		const struct state_point *own = &board->points.points[i];
		enum state_verdict verdict =
			own->slot == 0 ? STATE_AGREES : judge(consensus, own, text, sizeof(text));

		if (verdict <= worst)
			continue;
		worst = verdict;
		strlcpy(why, text, sizeof(why));
	}
	LWLockRelease(paxos_shared->status_lock);
	if (worst >= STATE_MINORITY)
		diverge(consensus, why);
	if (worst == STATE_UNDECIDED && !consensus->exchange->difference_warned)
		ereport(WARNING, (errmsg("paxoskv: the state hashes of two nodes differ"), errdetail("%s", why),
						  errhint("Bring the other nodes online to determine which one has diverged.")));
	consensus->exchange->difference_warned = worst == STATE_UNDECIDED;
	return worst != STATE_AGREES;
}

/* ---------------------------------------------------------------- recounting */

/* Who is answered by a recount that begins now; false: nobody has to be. */
static bool someone_waits(ConsensusWorker *consensus, uint64 *slot)
{
	bool waits = false;

	*slot = 0;
	for (int i = 0; i < n_members(consensus); i++)
	{
		Asker *asker = &consensus->exchange->askers[i];

		asker->counting = asker->asked != asker->answered ? asker->asked : 0;
		if (asker->counting == 0)
			continue;
		waits = true;
		*slot = Max(*slot, asker->asked_slot);
	}
	return waits;
}

/* A node that has stopped won't get further. */
static bool is_applied(uint64 slot)
{
	PaxosShared *shared = paxos_shared;
	bool ready;
	bool stopped;

	LWLockAcquire(shared->status_lock, LW_SHARED);
	ready = shared->report.database == DATABASE_READY;
	stopped = shared->report.stopped;
	LWLockRelease(shared->status_lock);
	return ready && (stopped || pg_atomic_read_u64(&shared->applied_slot) >= slot);
}

static bool is_recount_due(ConsensusWorker *consensus)
{
	double interval_ms = (double) paxoskv_verify_interval * 1000 * consensus->exchange->interval_part;

	return paxoskv_verify_interval > 0 && consensus->now_ms >= consensus->exchange->own_retry_ms &&
		   consensus->now_ms - consensus->exchange->recounted_ms >= (uint64) interval_ms;
}

/* Something prevents it now. */
static void put_recount_off(ConsensusWorker *consensus)
{
	consensus->exchange->stale = false;
	consensus->exchange->counting = 0;
	consensus->exchange->pause_ms = Min(Max(2 * consensus->exchange->pause_ms, RETRY_MS), RETRY_MAX_MS);
	consensus->exchange->own_retry_ms = consensus->now_ms + consensus->exchange->pause_ms;
	consensus->exchange->retry_ms = consensus->now_ms + RETRY_MS;
}

static void start_recount(ConsensusWorker *consensus)
{
	StateBoard *board = &paxos_shared->state;
	MemoryContext context;
	uint64 slot;
	bool waits;

	if (consensus->exchange->counting != 0 || consensus->now_ms < consensus->exchange->retry_ms ||
		RecoveryInProgress())
		return;
	waits = someone_waits(consensus, &slot);
	if (!waits && !is_recount_due(consensus))
		return;
	/* During a restore, the tables need not match their state row (Z3). */
	if (!is_applied(slot) || pg_atomic_read_u32(&paxos_shared->backup.lacks_state) != 0)
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	consensus->exchange->counting = ++board->counting;
	LWLockRelease(paxos_shared->status_lock);
	context = MemoryContextSwitchTo(TopMemoryContext);
	consensus->exchange->worker = worker_launch_job(RECOUNT_WORKER, consensus->exchange->counting);
	MemoryContextSwitchTo(context);
	if (consensus->exchange->worker != NULL)
		return;
	put_recount_off(consensus);
	if (consensus->exchange->warned_ms != 0 &&
		consensus->now_ms < consensus->exchange->warned_ms + WARNING_INTERVAL_MS)
		return;
	consensus->exchange->warned_ms = consensus->now_ms;
	ereport(WARNING, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					  errmsg("paxoskv could not recompute the state hash: all background workers are in use"),
					  errhint_worker_slots()));
}

/* Its answers go out with the next message, to this node's own backends at once. */
static void take_result(ConsensusWorker *consensus, const Recount *recount)
{
	StateBoard *board = &paxos_shared->state;

	consensus->exchange->recount = recount->result;
	consensus->exchange->recounted_ms = consensus->now_ms;
	consensus->exchange->interval_part = 1;
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < n_members(consensus); i++)
	{
		if (consensus->exchange->askers[i].counting == 0)
			continue;
		consensus->exchange->askers[i].answered = consensus->exchange->askers[i].counting;
		if (!is_self(consensus, i))
			continue;
		board->nodes[i].answered = consensus->exchange->askers[i].answered;
		board->nodes[i].recount = recount->result;
	}
	LWLockRelease(paxos_shared->status_lock);
	if (recount->result.differs)
		diverge_by_recount(consensus, recount);
}

static void finish_recount(ConsensusWorker *consensus)
{
	StateBoard *board = &paxos_shared->state;
	Recount recount;
	bool stopped;
	bool done;
	pid_t pid;

	if (consensus->exchange->counting == 0)
		return;
	stopped = GetBackgroundWorkerPid(consensus->exchange->worker, &pid) == BGWH_STOPPED;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	done = board->counted == consensus->exchange->counting;
	recount = board->recount;
	LWLockRelease(paxos_shared->status_lock);
	if (!done && !stopped)
		return;
	pfree(consensus->exchange->worker);
	if (!done) /* its error is in the log */
	{
		put_recount_off(consensus);
		return;
	}
	if (consensus->exchange->stale)
	{
		consensus->exchange->stale = false;
		consensus->exchange->counting = 0; /* begun anew at once */
		return;
	}
	consensus->exchange->counting = 0;
	consensus->exchange->pause_ms = consensus->exchange->own_retry_ms = 0;
	take_result(consensus, &recount);
}

/* ---------------------------------------------------------------- telling and hearing */

static void tell(ConsensusWorker *consensus, int i)
{
	static struct state_message message; /* too large for comfort on the stack */
	StateBoard *board = &paxos_shared->state;
	Asker *asker = &consensus->exchange->askers[i];

	memset(&message, 0, sizeof(message));
	message.from = (uint32) paxoskv_node_id;
	message.to = member_id(consensus, i);
	message.epoch = consensus->config.epoch;
	message.diverged = pg_atomic_read_u32(&board->diverged) != 0;
	message.answered = asker->answered;
	message.recount = consensus->exchange->recount;
	message.compares_logs = compare_logs_can(consensus);
	message.log_asked = compare_logs_question(consensus, message.to);
	if (asker->log_asked != 0 && message.compares_logs)
		compare_logs_read(consensus, asker->log_asked, &message.log);
	asker->log_asked = 0;
	message.vitals = own_vitals(consensus);
	message.relay_roles = pg_atomic_read_u32(&board->vitals.relay_roles);
	message.connections = pg_atomic_read_u32(&board->vitals.connections);
	message.connection_limit = pg_atomic_read_u32(&board->vitals.connection_limit);
	message.vitals_asked = pg_atomic_read_u64(&board->vitals.asked_ms);
	message.vitals_answered = asker->vitals_asked;
	message.details = own_details(consensus);
	if (asker->wants_configuration)
		strlcpy(message.configuration, own_configuration(), sizeof(message.configuration));
	asker->wants_configuration = false;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	message.points = board->points;
	message.lost = board->logs.lost;
	message.stopped = paxos_shared->report.stopped;
	message.recoveries = board->recoveries;
	message.table_support = TABLES_SCHEMA_TAKEN;
	if (board->question_until > GetCurrentTimestamp())
	{
		message.asked = board->question;
		message.asked_slot = board->question_slot;
	}
	LWLockRelease(paxos_shared->status_lock);
	(void) transport_send_state(consensus->transport, &message);
}

static void tell_all(ConsensusWorker *consensus)
{
	if (consensus->transport == NULL || consensus->core == NULL)
		return;
	for (int i = 0; i < n_members(consensus); i++)
		if (!is_self(consensus, i) && is_connected(consensus, i))
			tell(consensus, i);
	transport_flush(consensus->transport);
}

/* Of the i-th member, in the same epoch. */
static void hear_state(ConsensusWorker *consensus, int i, const struct state_message *message)
{
	StateBoard *board = &paxos_shared->state;
	Asker *asker = &consensus->exchange->askers[i];

	if (message->asked != 0 && message->asked != asker->asked)
		consensus->exchange->due_ms = consensus->now_ms;
	asker->asked = message->asked;
	asker->asked_slot = message->asked_slot;
	board->nodes[i].points = message->points;
	/* One of an earlier life's question is not this one's. */
	if (message->answered > board->nodes[i].answered && message->answered <= board->question)
	{
		board->nodes[i].answered = message->answered;
		board->nodes[i].recount = message->recount;
	}
}

void state_heard(ConsensusWorker *consensus, const struct state_message *message)
{
	StateBoard *board = &paxos_shared->state;
	int i = 0;

	while (i < board->n_nodes && board->nodes[i].node_id != message->from)
		i++;
	if (i >= n_members(consensus) || i >= board->n_nodes)
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	if (message->epoch == consensus->config.epoch)
		hear_state(consensus, i, message);
	if (board->nodes[i].diverged != message->diverged || board->nodes[i].lost.first != message->lost.first)
		consensus->status_due = true;
	board->nodes[i].diverged = message->diverged;
	board->nodes[i].lost = message->lost;
	board->nodes[i].compares_logs = message->compares_logs;
	board->nodes[i].heard = true;
	board->nodes[i].stopped = message->stopped;
	board->nodes[i].recoveries = message->recoveries;
	board->nodes[i].vitals = message->vitals;
	board->nodes[i].relay_roles = message->relay_roles;
	board->nodes[i].connections = message->connections;
	board->nodes[i].connection_limit = message->connection_limit;
	board->nodes[i].details = message->details;
	if (message->configuration[0] != '\0')
		strlcpy(board->nodes[i].configuration, message->configuration, STATE_CONFIGURATION_MAX);
	/* A larger number answers a question from before this machine was restarted. */
	if (message->vitals_answered <= pg_atomic_read_u64(&board->vitals.asked_ms))
		board->nodes[i].vitals_answered = message->vitals_answered;
	LWLockRelease(paxos_shared->status_lock);
	ConditionVariableBroadcast(&board->heard_cv);
	shared_configuration_heard(&message->details.configuration);
	compare_logs_answered(consensus, message);
	consensus->exchange->askers[i].log_asked = message->log_asked;
	if (message->log_asked == 0 && message->vitals_asked == consensus->exchange->askers[i].vitals_asked)
		return;
	consensus->exchange->askers[i].vitals_asked = message->vitals_asked;
	consensus->exchange->askers[i].wants_configuration = true;
	tell(consensus, i);
}

/* ---------------------------------------------------------------- step */

static void ask_for_log(ConsensusWorker *consensus)
{
	uint32 node_id = compare_logs_ask(consensus);

	for (int i = 0; i < n_members(consensus); i++)
		if (node_id != 0 && member_id(consensus, i) == node_id)
			tell(consensus, i);
	if (node_id != 0)
		transport_flush(consensus->transport);
}

static bool someone_asks(ConsensusWorker *consensus)
{
	for (int i = 0; i < n_members(consensus); i++)
		if (consensus->exchange->askers[i].asked != 0)
			return true;
	return false;
}

/*
 * T6.  A node that has missed a recovery must not serve, even if it can apply the command that was given up: it stops, and then
 * takes a snapshot.  And what was counted before a recovery says nothing about the state after it.
 */
static void notice_recovery(ConsensusWorker *consensus)
{
	const ApplyReport *report = &paxos_shared->report;
	uint32 recoveries;
	bool applies;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	recoveries = paxos_shared->state.recoveries;
	applies = report->database == DATABASE_READY && report->has_state && !report->stopped;
	LWLockRelease(paxos_shared->status_lock);
	if (applies && !consensus->loading && recoveries < most_recoveries())
		diverge(consensus, "paxos_recover() was called on another node, whose state replaces this node's.");
	if (recoveries != consensus->exchange->recoveries)
		state_forget_recount(consensus);
	consensus->exchange->recoveries = recoveries;
}

void state_step(ConsensusWorker *consensus)
{
	StateBoard *board = &paxos_shared->state;
	uint64 changes = pg_atomic_read_u64(&board->changes);

	ask_for_log(consensus);
	if (n_members(consensus) == 0 ||
		(changes == consensus->exchange->seen_changes && consensus->now_ms < consensus->exchange->due_ms))
		return;
	pg_memory_barrier();
	consensus->exchange->seen_changes = changes;
	publish_members(consensus);
	shared_configuration_step(consensus);
	notice_recovery(consensus);
	finish_recount(consensus);
	start_recount(consensus);
	compare_logs_if(consensus, pg_atomic_read_u32(&board->diverged) != 0 || compare(consensus) ||
								   consensus->status.contradicted);
	tell_all(consensus);
	ConditionVariableBroadcast(&board->heard_cv);
	consensus->exchange->due_ms = consensus->now_ms + (someone_asks(consensus) ? TELL_SOON_MS : TELL_MS);
}

void state_forget_members(ConsensusWorker *consensus)
{
	struct StateExchange *exchange = consensus->exchange;

	memset(exchange->askers, 0, sizeof(exchange->askers));
	exchange->due_ms = consensus->now_ms;
}

void state_forget_recount(ConsensusWorker *consensus)
{
	consensus->exchange->stale = consensus->exchange->counting != 0;
	consensus->exchange->recount = (struct state_recount){0};
}

uint64 state_next_deadline(ConsensusWorker *consensus)
{
	if (n_members(consensus) == 0)
		return UINT64_MAX;
	return Min(consensus->exchange->due_ms, compare_logs_next_deadline(consensus));
}

/* The first recount by itself comes after a random part of the interval, not at the same time on all nodes. */
void state_start(ConsensusWorker *consensus)
{
	uint32 part;

	consensus->exchange = consensus_part(consensus->exchange, sizeof(*consensus->exchange));
	consensus_random(&part, sizeof(part));
	consensus->exchange->recounted_ms = consensus->now_ms;
	consensus->exchange->interval_part = (double) part / UINT32_MAX;
	compare_logs_start(consensus);
	own_configuration_read();
}
