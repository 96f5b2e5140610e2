/*
 * keeper.c - the background worker that claims, renews and releases this node's term (M2).
 *
 * command/term_lease.c makes the decisions, and this worker gathers the facts and submits the commands.  Data never depends on
 * their timing, because every command checks the term (M1); advisory locks and the freshness of reads do.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_db_role_setting.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/log_limit.h"
#include "frozen/logical/board.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/keeper/analyzer.h"
#include "frozen/logical/keeper/blockers.h"
#include "frozen/logical/keeper/comparison.h"
#include "frozen/logical/keeper/healing.h"
#include "frozen/logical/keeper/pacing.h"
#include "frozen/logical/keeper/recovery.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/role_list.h"
#include "serving/guard/guard_setting.h"
#include "store/client/command.h"
#include "store/client/members.h"
#include "libs/command/preference.h"
#include "serving/guard/relay_role.h"
#include "serving/term/drain.h"
#include "frozen/term/majors.h"
#include "frozen/term/succession.h"
#include "serving/term/term.h"
#include "frozen/term/transaction_ids.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define TURN_MS 25
#define TRANSFER_TURN_MS 5
#define REPORT_MS 500
/* A request whose caller has vanished must not slow down the writers forever, or take effect at a surprising time. */
#define TRANSFER_MAX_MS (10 * 60 * 1000)
#define CHORES_MS 1000
#define WATCH_MS 200
/* How long terminated sessions get to release their locks before the term is given away. */
#define SESSIONS_EXIT_MS 100
/* G8: a preferred leader asks for the term if its replay lags by less, and waits twice as long after each request. */
#define PREFERRED_LAG_MS 200
#define PREFERRED_RETRY_MS 10000
/* A shorter time without a successor, as after the adoption of a small schema, is not reported. */
#define NO_SUCCESSOR_MS 5000
/*
 * M34: a node hands over if it does not serve within this many timeouts of its claim.  Each time that happens its limit doubles, until it
 * has served or ACTIVATION_MEMORY_MS have passed.
 */
#define ACTIVATION_TIMEOUTS 2
#define ACTIVATION_MEMORY_MS (60 * 60 * 1000)

/* All times are by boot_clock_ms(). */
typedef struct Keeper
{
	struct term_keeper state;
	struct term_majors majors;
	uint64 chores_ms;
	uint64 watch_ms;
	uint64 term_asked_ms;
	uint64 term_retry_ms;
	uint64 named_ms; /* when a pending transfer last named this node */
	unsigned int first_chore;
	bool is_described;
	bool described_as_stopped;
	bool described_as_failing;
	uint64 described_stop_slot;
	uint64 alone_since_ms; /* since when no other node could take over, or 0 */
	NodeReport report;
	char published_report[512];
	uint64 reported_ms;
	uint64 starting_ms; /* when a claim or renewal last said that this node does not serve yet */
	uint64 activation_due_ms;
	int n_missed_activations; /* since a term of this node was last active */
	const char *relief_reason;
	uint32 relief;    /* the node to which this primary is handing over because it cannot serve, or 0 */
	uint32 successor; /* the node to which a transfer has been requested, or 0 */
	uint64 transfer_since_ms;
	bool are_sessions_prepared;
	uint64 successor_slot; /* its ready_slot, or PG_UINT64_MAX if the transfer need not wait for that */
	struct log_limit errors;
} Keeper;

static volatile sig_atomic_t exit_is_requested = false;

/* ---------------------------------------------------------------- submitting */

typedef struct Patience
{
	uint64 until_ms;
	bool needs_verdict;
} Patience;

static bool keep_waiting(bool is_chosen, void *argument)
{
	const Patience *patience = argument;

	return boot_clock_ms() < patience->until_ms &&
		   (patience->needs_verdict ? !exit_is_requested : !is_chosen);
}

static CommandFate submit(const struct operation *operations, uint32 n, Patience patience)
{
	CommandWatch watch = {.keep_waiting = keep_waiting, .argument = &patience};
	uint64 slot;

	return command_submit_watched(operations, n, "", &watch, &slot);
}

/* M34: returns how many of the slots of ordinary roles a successor would need. */
static uint32 count_sessions(Keeper *keeper)
{
	uint32 n = server_count_sessions().routed;
	uint64 now = boot_clock_ms();

	if (keeper->state.is_starting)
		keeper->starting_ms = now;
	/* Until the idle sessions have arrived, a new primary repeats its predecessor's count. */
	if (now < keeper->starting_ms + SESSIONS_ARRIVE_MS)
		n = Max(n, primary_read_view().n_sessions);
	return Min(n, pg_atomic_read_u32(&paxos_shared->state.vitals.connection_limit));
}

static struct operation put_alive(Keeper *keeper, uint32 timeout_ms)
{
	uint32 n_sessions = count_sessions(keeper);
	const char *sessions = n_sessions != 0 ? psprintf(" %u", n_sessions) : "";

	return term_put(PRIMARY_KEY_ALIVE,
					psprintf("%u%s%s", timeout_ms, sessions, keeper->state.is_starting ? TERM_STARTING : ""));
}

static uint64 lease_ms(void)
{
	return term_lease_ms((uint32) paxoskv_primary_timeout);
}

/* ---------------------------------------------------------------- the state of this node */

static bool is_being_replaced(void)
{
	return pg_atomic_read_u32(&paxos_shared->snapshot.hold) != 0 ||
		   pg_atomic_read_u32(&paxos_shared->state.diverged) != 0 || primary_cannot_replay();
}

static bool is_voter(bool *leads)
{
	const NodeStatus *status = &paxos_shared->status;
	bool votes = false;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	*leads = status->leader_id == status->node_id;
	for (int i = 0; i < status->n_nodes; i++)
		votes |= status->nodes[i].self && status->nodes[i].voter;
	LWLockRelease(paxos_shared->status_lock);
	return votes;
}

static bool has_quorum(void)
{
	bool quorum;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	quorum = paxos_shared->status.quorum;
	LWLockRelease(paxos_shared->status_lock);
	return quorum;
}

/* Once it has lost its vote, the node could no longer release the term, and the others would wait for the timeout. */
static bool is_leaving(void)
{
	bool leads;
	bool leaves;

	if (!term_node_is_unwanted((uint32) paxoskv_node_id))
		return false;
	if (!is_voter(&leads))
		return true;
	worker_begin_transaction("looking for a successor");
	leaves = succession_is_leaving((uint32) paxoskv_node_id);
	worker_end_transaction();
	return leaves;
}

static bool is_outranked(uint32 primary_id)
{
	const MembersView *view = &paxos_shared->members.view;
	bool outranked = false;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const struct paxos_member *member = &view->config.members[i];

		outranked |= !member->learner && view->servers[i].live && member->node_id != primary_id &&
					 preference_outranks(&view->declared, member->node_id, (uint32) paxoskv_node_id);
	}
	LWLockRelease(paxos_shared->status_lock);
	return outranked;
}

static bool is_overtaken(void)
{
	const NodeStatus *status = &paxos_shared->status;
	bool found = false;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (int i = 0; i < status->n_nodes; i++)
		found |= status->nodes[i].voter && status->nodes[i].connected &&
				 status->nodes[i].applied_slot > pg_atomic_read_u64(&paxos_shared->applied_slot);
	LWLockRelease(paxos_shared->status_lock);
	return found;
}

/* M37: the commits of the drained writers can make the successor lag again.  If that ended the drain, a batch job would prevent any transfer. */
static bool is_successor_ready(const Keeper *keeper, const TermView *view)
{
	return view->successor == keeper->successor &&
		   ((keeper->successor_slot != 0 && keeper->are_sessions_prepared) ||
			keeper->state.drain_until_ms != 0);
}

static struct term_facts gather_facts(const Keeper *keeper, const TermView *view)
{
	struct term_facts facts = {
		.keys = {.term = view->term,
				 .primary_id = view->primary_id,
				 .successor = keeper->relief != 0 && term_is_ours() ? keeper->relief : view->successor,
				 .alive = view->alive,
				 .timeout_ms = view->timeout_ms},
		.node_id = (uint32) paxoskv_node_id,
		.majors = keeper->majors,
		.has_quorum = has_quorum(),
		.is_outranked = is_outranked(view->primary_id),
		.is_leaving = is_leaving(),
		.needs_copy = is_being_replaced(),
		.is_unfit = keeper->report.fitness != FIT || primary_has_old_writers(),
		.is_full = keeper->report.is_full,
		.is_serving = primary_active_term() != 0,
		.is_overtaken = keeper->alone_since_ms == 0 && is_overtaken(),
		.successor_lags = keeper->relief == 0 && !is_successor_ready(keeper, view),
		.has_backlog = primary_has_backlog() || xids_obstacle() != NULL,
		.replay_runs = primary_replay_is_responsive(),
		.wants_first_term = pg_atomic_read_u32(&primary_board->is_wanted) != 0};

	facts.is_voter = is_voter(&facts.leads);
	facts.now_ms = boot_clock_ms();
	return facts;
}

/* ---------------------------------------------------------------- as a secondary */

/* A claim that wins too late to give a lease still measures the log, and the next one asks for a longer timeout. */
static void claim(Keeper *keeper)
{
	uint32 timeout = term_timeout_ms(&keeper->state, (uint32) paxoskv_primary_timeout);
	char operands[2][PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {
		term_check(PRIMARY_KEY_TERM, keeper->state.keys.term, operands[0]),
		term_check(PRIMARY_KEY_ALIVE, keeper->state.keys.alive, operands[1]),
		term_put(PRIMARY_KEY_TERM, psprintf("%d", paxoskv_node_id)),
		put_alive(keeper, timeout),
	};
	uint64 now = boot_clock_ms();
	Patience patience = {now + TERM_STALL_TIMEOUTS * (uint64) paxoskv_primary_timeout, true};
	const CommandWatch watch = {.keep_waiting = keep_waiting, .argument = &patience};
	uint64 term;

	if (command_submit_watched(operations, lengthof(operations), "", &watch, &term) != FATE_APPLIED)
		return;
	/* After a transfer the sessions go first, because a change of the leader would hold up their commits once more. */
	if (keeper->state.keys.successor == (uint32) paxoskv_node_id && keeper->is_described)
		keeper->chores_ms = now + CHORES_MS;
	else
		keeper->chores_ms = 0;
	keeper->relief = 0;
	if (now > keeper->activation_due_ms + ACTIVATION_MEMORY_MS)
		keeper->n_missed_activations = 0;
	keeper->activation_due_ms =
		boot_clock_ms() + ((uint64) timeout * ACTIVATION_TIMEOUTS << keeper->n_missed_activations);
	drain_end();
	term_claimed(&keeper->state, primary_lock_lease(), term, now, timeout, boot_clock_ms());
	(void) pg_atomic_exchange_u64(&primary_board->claimed_term, term);
	primary_unlock_lease();
	shmem_wake_consensus();
	primary_wake(REPLAY_WORKER);
}

/* ---------------------------------------------------------------- as the primary */

static void end_term(const char *reason)
{
	primary_end_term();
	ereport(LOG, (errmsg("paxoskv is ending this node's term as primary: %s", reason)));
}

/* Pulses may extend the lease meanwhile, but they stop after TERM_STALL_TIMEOUTS. */
static bool keep_waiting_for_renewal(bool is_chosen, void *argument)
{
	return !is_chosen && !exit_is_requested && term_is_ours() &&
		   boot_clock_ms() < pg_atomic_read_u64(&primary_board->valid_until_ms);
}

static void renew(Keeper *keeper, uint64 term)
{
	uint32 timeout = term_timeout_ms(&keeper->state, (uint32) paxoskv_primary_timeout);
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {
		term_check(PRIMARY_KEY_TERM, term, operand),
		put_alive(keeper, timeout),
	};
	const CommandWatch watch = {.keep_waiting = keep_waiting_for_renewal};
	uint64 submitted = boot_clock_ms();
	struct term_lease *lease;
	CommandFate fate;
	uint64 slot;

	term_begin_renewal(primary_lock_lease(), submitted, timeout);
	primary_unlock_lease();
	fate = command_submit_watched(operations, lengthof(operations), "", &watch, &slot);
	if (fate != FATE_APPLIED && fate != FATE_CHOSEN)
		return;
	lease = primary_lock_lease();
	term_renewed(&keeper->state, lease, submitted, timeout, boot_clock_ms());
	primary_unlock_lease();
}

static bool has_bound_sessions(void)
{
	for (int i = 0; i < MaxBackends; i++)
		if (i != compat_my_procno() && pg_atomic_read_u32(&primary_board->backends[i].pid) != 0 &&
			pg_atomic_read_u32(&primary_board->backends[i].phase) < SESSION_HELD)
			return true;
	return false;
}

static void finish_term(void *argument)
{
	uint64 term = *(uint64 *) argument;
	Patience patience = {boot_clock_ms() + lease_ms() / 2, false};
	char operand[PRECONDITION_NUMBER_BYTES];
	ListCell *cell;

	worker_begin_transaction("finishing the primary's term");
	foreach (cell, moved_sequences_finish_term(term))
	{
		struct operation operations[] = {term_check(PRIMARY_KEY_TERM, term, operand),
										 *(struct operation *) lfirst(cell)};

		(void) submit(operations, lengthof(operations), patience);
	}
	worker_end_transaction();
}

/* Ends the term and marks it vacant, so that the others need not wait for the timeout. */
static void release(uint64 term, uint32 successor, const char *reason)
{
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {term_check(PRIMARY_KEY_TERM, term, operand),
									 term_put(PRIMARY_KEY_TERM, psprintf("0 %u", successor))};
	uint64 until = boot_clock_ms() + SESSIONS_EXIT_MS;
	bool has_served = primary_active_term() == term && !is_being_replaced();
	const ErrorData *error;

	injection_point("term_ending");
	end_term(reason);
	while (has_bound_sessions() && boot_clock_ms() < until)
		pg_usleep(1000);
	if (has_served && (error = worker_try(finish_term, &term)) != NULL)
		ereport(LOG, (errcode(error->sqlerrcode),
					  errmsg("paxoskv could not send the last positions of sequences: %s", error->message)));
	/* At shutdown the apply worker may be gone already. */
	(void) submit(operations, lengthof(operations),
				  (Patience){boot_clock_ms() + lease_ms() / 4, !exit_is_requested});
}

static bool is_activation_overdue(const Keeper *keeper)
{
	return primary_active_term() == 0 && boot_clock_ms() >= keeper->activation_due_ms;
}

static void hand_over(Keeper *keeper, uint64 term)
{
	if (is_activation_overdue(keeper))
	{
		keeper->n_missed_activations++;
		pg_atomic_write_u32(&primary_board->replay_is_stuck, 1);
	}
	release(term, keeper->relief, keeper->relief_reason);
}

/* M37: no session ends before the successor has replayed every commit.  A primary that cannot serve does not wait that long. */
static void transfer(Keeper *keeper, uint64 term)
{
	uint64 limit_ms = (uint64) (keeper->relief != 0 ? Min(paxoskv_commit_timeout, paxoskv_primary_timeout / 2)
													: paxoskv_commit_timeout);

	if (keeper->relief == 0 && drain_back_off(limit_ms))
	{
		keeper->state.drain_until_ms = 0;
		keeper->are_sessions_prepared = false;
		return;
	}
	if (!term_is_drained(&keeper->state, boot_clock_ms(), limit_ms, drain_has_work(limit_ms)))
		return;
	if (keeper->relief != 0)
		hand_over(keeper, term);
	else if (keeper->successor_slot != 0 && keeper->successor_slot >= engines_progress().received_slot &&
			 keeper->successor_slot >= pg_atomic_read_u64(&primary_board->early_slot))
		release(term, keeper->state.keys.successor, "a transfer was requested");
}

/* The term is not renewed meanwhile. */
static void drain_briefly(void)
{
	uint64 limit_ms = lease_ms() / 4;
	uint64 until = boot_clock_ms() + limit_ms;

	while (drain_has_work(limit_ms) && boot_clock_ms() < until)
		pg_usleep(TRANSFER_TURN_MS * 1000L);
}

static void withdraw_transfer(uint32 successor, const char *reason)
{
	struct operation withdrawal = term_put(PRIMARY_KEY_SUCCESSOR, TRANSFER_WITHDRAWN);

	if (submit(&withdrawal, 1, (Patience){boot_clock_ms() + lease_ms() / 4, true}) == FATE_APPLIED)
		ereport(LOG, (errmsg("paxoskv has given up transferring the primary to node %u", successor),
					  errdetail_internal("%s", reason)));
}

static void watch_transfer(Keeper *keeper, const TermView *view)
{
	uint64 now = boot_clock_ms();
	uint64 drain_until_ms = keeper->state.drain_until_ms;
	const char *obstacle;
	NodeReport report;
	bool are_logged_in;

	keeper->successor_slot = 0;
	if (!term_is_ours() || view->successor == 0 || view->successor == view->primary_id)
	{
		keeper->successor = 0;
		return;
	}
	if (keeper->successor != view->successor)
	{
		keeper->transfer_since_ms = now;
		drain_begin_preparing(view->successor);
	}
	keeper->successor = view->successor;
	worker_begin_transaction("transferring the primary");
	obstacle = succession_obstacle(view->successor);
	if (now > keeper->transfer_since_ms + TRANSFER_MAX_MS ||
		(drain_until_ms != 0 && now > drain_until_ms + view->timeout_ms))
		obstacle = "It did not catch up in time.";
	/* The caller learns the reason from this node's report, so that has to be published first. */
	if (drain_is_futile() && node_report_read(view->primary_id, &report) && report.blocker == drain_blocker())
		obstacle = "Open transactions did not finish in time.";
	if (obstacle == NULL)
	{
		keeper->successor_slot =
			node_report_read(view->successor, &report) ? report.ready_slot : PG_UINT64_MAX;
		/* The report may be left over from the transfer that began an earlier term. */
		if (keeper->successor_slot < view->term)
			keeper->successor_slot = 0;
		pacing_follow(&report, true);
		are_logged_in = keeper->successor_slot == PG_UINT64_MAX || drain_prepare_sessions(view->successor);
		keeper->are_sessions_prepared =
			drain_await_transactions(are_logged_in && keeper->successor_slot != 0);
	}
	/* The caller's node may have seen the successor come back before this one has. */
	else if (drain_until_ms != 0 || now > keeper->transfer_since_ms + view->timeout_ms)
		withdraw_transfer(view->successor, obstacle);
	worker_end_transaction();
}

/* M37: only this worker releases the term, so once it has seen a withdrawal, the transfer cannot take place anymore. */
static void confirm_withdrawal(const TermView *view)
{
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {term_check(PRIMARY_KEY_SUCCESSOR, view->request, operand),
									 term_put(PRIMARY_KEY_SUCCESSOR, NULL)};

	(void) submit(operations, lengthof(operations), (Patience){boot_clock_ms() + lease_ms() / 8, true});
}

static void set_claiming(bool is_claiming)
{
	if (pg_atomic_exchange_u32(&primary_board->is_claiming, is_claiming) != 0)
		ConditionVariableBroadcast(&primary_board->changed_cv);
}

static void act(Keeper *keeper, enum term_action action, uint64 term)
{
	switch (action)
	{
		case TERM_WAIT:
			break;
		case TERM_CLAIM:
			set_claiming(true);
			claim(keeper);
			set_claiming(false);
			break;
		case TERM_RENEW:
			renew(keeper, term);
			break;
		case TERM_TRANSFER:
			transfer(keeper, term);
			break;
		case TERM_RELEASE_LEAVING:
			drain_briefly();
			release(term, 0, "this node is leaving the cluster or becoming a replica");
			break;
		case TERM_RELEASE_NEEDS_COPY:
			release(term, 0, "this node needs a new copy of the data");
			break;
		case TERM_RELEASE_STUCK:
			release(term, 0, "this node has stopped applying the log, and others have not");
			break;
		case TERM_END_DEPOSED:
			end_term("another node has taken over");
			break;
		case TERM_END_LAPSED:
			end_term("it could not be renewed in time");
			break;
		case TERM_END_STALLED:
			end_term("the log or the apply worker is not making progress");
			break;
	}
}

/* ---------------------------------------------------------------- chores, in a transaction */

/* Publishes this node's key when the worker starts, after a reload, and when replay stops or resumes. */
static void describe_node(Keeper *keeper)
{
	bool is_stopped = primary_cannot_replay();
	bool is_failing = primary_read_replay_error()[0] != '\0';
	uint64 stop_slot = recovery_stop_slot();
	const char *key = psprintf(PRIMARY_KEY_NODE "%d", paxoskv_node_id);
	const char *published;
	const char *description;
	struct operation put;

	if (keeper->is_described && keeper->described_as_stopped == is_stopped &&
		keeper->described_as_failing == is_failing && keeper->described_stop_slot == stop_slot)
		return;
	published = term_read_key(key);
	description = psprintf("%s\n" UINT64_FORMAT, term_describe_node(), stop_slot);
	put = term_put(key, description);
	keeper->described_as_stopped = is_stopped;
	keeper->described_as_failing = is_failing;
	keeper->described_stop_slot = stop_slot;
	keeper->is_described =
		(published != NULL && strcmp(published, description) == 0) ||
		submit(&put, 1, (Patience){boot_clock_ms() + lease_ms() / 8, true}) == FATE_APPLIED;
}

/*
 * Publishing takes a commit, so an idle node does not, and a lagging one only twice a second.  A drain may be waiting for a successor's
 * report, though, if that covers all transactions.
 */
static void publish_report(Keeper *keeper)
{
	const char *text = node_report_text(&keeper->report);
	struct operation put = term_put(psprintf(PRIMARY_KEY_REPORT "%d", paxoskv_node_id), text);
	uint64 now = boot_clock_ms();
	bool is_urgent = keeper->report.ready_slot >= Max(engines_progress().received_slot, 1);
	CommandFate fate;

	if (strcmp(text, keeper->published_report) == 0 ||
		now < keeper->reported_ms + (is_urgent ? TRANSFER_TURN_MS : REPORT_MS))
		return;
	keeper->reported_ms = now;
	fate = submit(&put, 1, (Patience){now + lease_ms() / 8, false});
	strlcpy(keeper->published_report, fate == FATE_APPLIED || fate == FATE_CHOSEN ? text : "",
			sizeof(keeper->published_report));
}

/* On a slow log the keeper does not wait for the outcome, and a restore can replace the key. */
static void confirm_report(Keeper *keeper)
{
	const char *text = term_read_key(psprintf(PRIMARY_KEY_REPORT "%d", paxoskv_node_id));

	strlcpy(keeper->published_report, text != NULL ? text : "", sizeof(keeper->published_report));
	relay_problems_refresh();
}

/* A paxos_replicate() that is still running holds the DDL lock. */
static bool lock_if_unused(void)
{
	return !objects_are_replicated() && ddl_lock(ShareLock, false) && !objects_are_replicated();
}

/* With no replicated data left, primary mode ends, and no session needs to. */
static void dissolve_if_unused(Keeper *keeper)
{
	uint64 term = primary_active_term();
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {term_check(PRIMARY_KEY_TERM, term, operand),
									 term_put(PRIMARY_KEY_TERM, NULL), term_put(PRIMARY_KEY_ALIVE, NULL),
									 term_put(PRIMARY_KEY_SUCCESSOR, NULL)};

	if (term == 0 || !lock_if_unused())
		return;
	if (submit(operations, lengthof(operations), (Patience){boot_clock_ms() + lease_ms() / 4, true}) !=
		FATE_APPLIED)
		return;
	pg_atomic_write_u64(&primary_board->claimed_term, 0);
	pg_atomic_write_u64(&primary_board->active_term, 0);
}

/* If another node led, its failure would delay renewals by an election, and could end the term. */
static void ask_to_lead(Keeper *keeper)
{
	int timeout = paxoskv_commit_timeout;
	bool leads;

	(void) is_voter(&leads);
	if (leads || primary_active_term() == 0 ||
		primary_read_view().timeout_ms > (uint32) paxoskv_primary_timeout ||
		!term_should_ask_to_lead(&keeper->state, boot_clock_ms()))
		return;
	paxoskv_commit_timeout = (int) lease_ms() / 4;
	PG_TRY();
	{
		(void) client_transfer_leader((uint32) paxoskv_node_id, TRANSFER_FOR_PRIMARY);
	}
	PG_FINALLY();
	{
		paxoskv_commit_timeout = timeout;
	}
	PG_END_TRY();
}

static bool leads_and_outranks(uint32 primary_id)
{
	bool outranks;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	outranks = paxos_shared->status.leader_id == (uint32) paxoskv_node_id &&
			   preference_outranks(&paxos_shared->members.declared, (uint32) paxoskv_node_id, primary_id);
	LWLockRelease(paxos_shared->status_lock);
	return outranks;
}

/* The lag is measured in time, because a single slot can be an index build of many minutes. */
static bool replay_keeps_up(void)
{
	uint64 queued = engines_progress().received_slot;
	uint64 until = boot_clock_ms() + PREFERRED_LAG_MS;

	while (engines_progress().replayed_slot < queued)
	{
		if (boot_clock_ms() >= until)
			return false;
		pg_usleep(2000);
	}
	return !engines_progress().builds_index;
}

/*
 * G8: the primary follows the leadership to a preferred node.  Every transfer pauses the application, so only a node that
 * could take over at once asks for one, and less and less often.
 */
static void ask_for_term(Keeper *keeper)
{
	TermView view = primary_read_view();
	uint64 now = boot_clock_ms();
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {term_check(PRIMARY_KEY_SUCCESSOR, view.request, operand),
									 term_put(PRIMARY_KEY_SUCCESSOR, psprintf("%d", paxoskv_node_id))};

	/* M37: the caller of a failed transfer to this node needs time to move the leadership back. */
	if (now < keeper->named_ms + PREFERRED_RETRY_MS)
		return;
	if (view.primary_id == 0 || view.successor != 0 || !leads_and_outranks(view.primary_id) ||
		now < keeper->term_asked_ms + keeper->term_retry_ms)
		return;
	if (is_being_replaced() || term_node_is_unwanted((uint32) paxoskv_node_id) ||
		keeper->report.fitness != FIT || keeper->report.is_full || keeper->report.is_suspect ||
		succession_is_unreachable((uint32) paxoskv_node_id) || keeper->report.lag_ms != 0 ||
		majors_prevent_takeover((uint32) paxoskv_node_id) || !replay_keeps_up())
		return;
	if (now > keeper->term_asked_ms + PREFERENCE_MEMORY_MS)
		keeper->term_retry_ms = 0;
	keeper->term_retry_ms = Max(2 * keeper->term_retry_ms, PREFERRED_RETRY_MS);
	keeper->term_asked_ms = now;
	ereport(LOG, (errmsg("paxoskv is asking node %u to transfer the primary to this node, which is preferred",
						 view.primary_id)));
	/* A caller could not withdraw a request that ours has replaced.  A key that is older than the term is no request. */
	if (view.request == 0)
		condition_set_number(&operations[0], PRECONDITION_REVISION, COMPARE_LESS, view.term, operand);
	(void) submit(operations, lengthof(operations), (Patience){now + lease_ms() / 4, true});
}

static void maintain_logins(Keeper *keeper)
{
	relay_role_maintain();
	role_list_publish();
	/* Dropping the extension also empties the list of schemas, and must not remove the guard. */
	if (ConditionalLockRelationOid(DbRoleSettingRelationId, ShareRowExclusiveLock) &&
		objects_are_replicated())
		guard_setting_update(true);
}

/* M34: if the other nodes cannot connect to the successor either, handing over would only go round in circles. */
static bool is_less_reachable_than(uint32 successor)
{
	uint64 revision;

	return relay_problem_find((uint32) paxoskv_node_id, successor, &revision) == NULL && revision != 0 &&
		   succession_is_unreachable((uint32) paxoskv_node_id);
}

/* M34: returns why this node should hand over, or NULL. */
static const char *find_relief_reason(const Keeper *keeper, uint32 successor, const NodeReport *report)
{
	/* A secondary may only look better because it does not get the queries that fail. */
	if (keeper->report.fitness == UNFIT_STORAGE && !report->is_suspect)
		return "the database's storage is failing";
	if (keeper->report.fitness == UNFIT_DISK)
		return "the database's disk is full or read-only";
	if (keeper->report.fitness == UNFIT_STOPPING || is_less_reachable_than(successor))
		return "the server does not accept logins";
	return is_activation_overdue(keeper) ? "replay did not catch up after the term was claimed" : NULL;
}

static void watch_successors(Keeper *keeper)
{
	uint64 now = boot_clock_ms();
	int n_voters = 0;
	uint32 best = term_is_ours() ? succession_find_best(&n_voters) : 0;
	NodeReport report = {0};
	bool is_lacking;

	if (primary_active_term() != 0)
		keeper->n_missed_activations = 0;
	if (best != 0)
		(void) node_report_read(best, &report);
	keeper->relief_reason = best != 0 ? find_relief_reason(keeper, best, &report) : NULL;
	/* While every other node lags, this one would only get the term back, without its sessions. */
	keeper->relief = keeper->relief_reason != NULL && report.lag_ms == 0 ? best : 0;
	if (keeper->successor == 0)
		pacing_follow(&report, keeper->relief_reason != NULL);
	if (best != 0 || n_voters == 0)
		keeper->alone_since_ms = 0;
	else if (keeper->alone_since_ms == 0)
		keeper->alone_since_ms = now;
	is_lacking = keeper->alone_since_ms != 0 && now >= keeper->alone_since_ms + NO_SUCCESSOR_MS;
	if (pg_atomic_exchange_u32(&primary_board->lacks_successor, is_lacking) == 0 && is_lacking)
		ereport(LOG, (errmsg("paxoskv has found that no other node could take over as the primary"),
					  errhint("See replay_error in paxos_status() on the other nodes.")));
}

static void take_healing_turn(Keeper *keeper)
{
	healing_take_turn();
}

static void do_chores(Keeper *keeper)
{
	static void (*const chores[])(Keeper * keeper) = {describe_node,    maintain_logins, dissolve_if_unused,
													  ask_to_lead,      ask_for_term,    confirm_report,
													  take_healing_turn};

	keeper->chores_ms = boot_clock_ms() + CHORES_MS;
	/* Each has a transaction of its own, and they take turns to go first, so that one that keeps failing starves no other. */
	keeper->first_chore++;
	for (int i = 0; i < (int) lengthof(chores); i++)
	{
		worker_begin_transaction("maintaining the primary's term");
		chores[(keeper->first_chore + i) % lengthof(chores)](keeper);
		worker_end_transaction();
	}
}

static void watch_nodes(Keeper *keeper)
{
	keeper->watch_ms = boot_clock_ms() + WATCH_MS;
	worker_begin_transaction("watching the other nodes");
	keeper->majors = majors_compare((uint32) paxoskv_node_id);
	watch_successors(keeper);
	checker_schedule();
	healing_remember();
	worker_end_transaction();
}

/* ---------------------------------------------------------------- main loop */

static void take_turn(void *state)
{
	Keeper *keeper = state;
	TermView view = primary_read_view();
	struct term_facts facts = gather_facts(keeper, &view);
	struct term_lease *lease = primary_lock_lease();
	enum term_action action = term_decide(&keeper->state, lease, &facts);
	uint64 heard_ms = term_last_heard_ms(&keeper->state, lease);
	uint64 term = lease->term;

	primary_unlock_lease();
	if (term == 0 && view.primary_id == 0 && facts.has_backlog)
		primary_wake(REPLAY_WORKER);
	if (term != 0 && keeper->state.drain_until_ms == 0)
		drain_end();
	pg_atomic_write_u64(&primary_board->expired_renewal,
						facts.now_ms >= heard_ms + view.timeout_ms ? view.alive : 0);
	pg_atomic_write_u64(&primary_board->primary_seen_ms, keeper->state.changed_ms);
	act(keeper, action, term);
	analyzer_tend();
	blockers_cancel(&view, heard_ms);
	watch_transfer(keeper, &view);
	if (view.request != 0 && view.successor == 0 && term_is_ours())
		confirm_withdrawal(&view);
	if (term != 0)
		keeper->named_ms = 0;
	else if (view.request != 0 && view.successor == (uint32) paxoskv_node_id)
		keeper->named_ms = facts.now_ms;
	keeper->report = node_report_make(&view, pacing_report_costs);
	keeper->report.blocker = term != 0 ? drain_blocker() : 0;
	/* The vitals are measured less often, and paxos_health() must know of a shutdown before the handover ends any session. */
	if (keeper->report.fitness == UNFIT_STOPPING)
		(void) pg_atomic_fetch_or_u32(&paxos_shared->state.vitals.measured, VITAL_STOPPING);
	if (view.term != 0 && boot_clock_ms() >= keeper->chores_ms)
		do_chores(keeper);
	/* The others probe this node when it reports a reload, so the chores must have published its new address. */
	if (view.term != 0 && view.primary_id != 0)
		publish_report(keeper);
	if (view.term != 0 && boot_clock_ms() >= keeper->watch_ms)
		watch_nodes(keeper);
	xids_keep_pace();
}

static long try_turn(void *state, bool has_new_settings)
{
	Keeper *keeper = state;
	ErrorData *error;

	if (exit_is_requested || !primary_is_in_use())
		return WORKER_DONE;
	if (has_new_settings)
	{
		keeper->is_described = false;
		keeper->chores_ms = 0;
	}
	if ((error = worker_try(take_turn, keeper)) != NULL && log_limit_pass(&keeper->errors, clock_ms(), NULL))
		ereport(LOG,
				(errcode(error->sqlerrcode),
				 errmsg("paxoskv could not maintain the primary's term and will retry: %s", error->message)));
	if (error != NULL)
		set_claiming(false);
	return keeper->successor_slot != 0 || keeper->report.ready_slot != 0 ? TRANSFER_TURN_MS : TURN_MS;
}

static void request_exit(SIGNAL_ARGS)
{
	int saved_errno = errno;

	exit_is_requested = true;
	SetLatch(MyLatch);
	errno = saved_errno;
}

static void end_term_at_exit(int code, Datum argument)
{
	primary_end_term();
	set_claiming(false);
	pg_atomic_write_u32(&primary_board->lacks_successor, 0);
	pg_atomic_write_u32(&logical_board->is_paced, 0);
	pg_atomic_write_u64(&primary_board->primary_seen_ms, 0);
	pg_atomic_write_u64(&primary_board->expired_renewal, 0);
}

void paxoskv_term_keeper_main(Datum arg)
{
	Keeper keeper = {0};
	uint64 term;

	worker_start(NULL);
	pqsignal(SIGTERM, request_exit); /* so that the term is released before the exit */
	if (!primary_worker_attach(TERM_KEEPER))
		return;
	before_shmem_exit(end_term_at_exit, (Datum) 0);
	worker_loop(try_turn, &keeper);
	if ((term = pg_atomic_read_u64(&primary_board->claimed_term)) != 0)
		release(term, 0, "the term keeper is shutting down");
}
