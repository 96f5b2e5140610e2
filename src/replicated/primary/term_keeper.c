/*
 * term_keeper.c - the background worker that claims, renews and releases this node's term (M2).
 *
 * The term is a lease.  The primary renews it five times per paxoskv.primary_timeout, and stops serving after 0.8 of that time
 * has passed since it submitted the last renewal that was chosen.  Another node claims the term a full timeout after it has seen
 * that renewal, by compare-and-swap.  Data never depends on this timing, because every command checks the term (M1); advisory
 * locks and the freshness of reads do.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/log_limit.h"
#include "client/command.h"
#include "client/members.h"
#include "replicated/primary/blockers.h"
#include "replicated/primary/checker.h"
#include "replicated/primary/commit.h"
#include "replicated/primary/objects.h"
#include "replicated/primary/relay_role.h"
#include "replicated/primary/term.h"
#include "shared/clock.h"
#include "shared/shmem.h"
#include "shared/workers.h"

#define TURN_MS 25
#define CHORES_MS 1000
#define CHECKER_MS 200
/* How long a vacant term is left to the node that was asked to take it. */
#define SUCCESSOR_GRACE_MS 1000
/* After a timeout, the leader gets a head start: as the primary it saves a network hop. */
#define FOLLOWER_DELAY_MS 100
/* How long terminated sessions get to release their locks before the term is given away. */
#define SESSIONS_EXIT_MS 100
/* A primary whose apply worker has made no progress for this many timeouts gives up. */
#define STALLED_APPLY_TIMEOUTS 10
#define LEAD_ATTEMPTS 3

/* All times are by boot_clock_ms(). */
typedef struct Keeper
{
	TermView view;
	uint64 changed_ms; /* when the term or its last renewal was seen to change */
	uint64 renewed_ms; /* when the last renewal that was chosen had been submitted */
	uint64 drain_until_ms;
	uint64 chores_ms;
	uint64 checker_ms;
	int lead_attempts;
	unsigned int first_chore;
	bool is_described;
	bool described_as_stopped;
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

	return boot_clock_ms() < patience->until_ms && (patience->needs_verdict || !is_chosen);
}

static CommandFate submit(const struct operation *operations, uint32 n, Patience patience, uint64 *slot)
{
	CommandWatch watch = {.keep_waiting = keep_waiting, .argument = &patience};

	return command_submit_watched(operations, n, "", &watch, slot);
}

static uint64 lease_ms(void)
{
	return (uint64) paxoskv_primary_timeout * 4 / 5;
}

/* ---------------------------------------------------------------- as a secondary */

static bool is_being_replaced(void)
{
	return pg_atomic_read_u32(&paxos_shared->snapshot.hold) != 0 ||
		   pg_atomic_read_u32(&paxos_shared->state.diverged) != 0 ||
		   pg_atomic_read_u32(&primary_board->replay_stopped) != 0;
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

/* Once its removal is complete, the node could no longer release the term, and the others would wait for the timeout. */
static bool is_leaving(void)
{
	const struct declared_node *node;
	bool leaves;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	node = declared_find(&paxos_shared->members.declared, (uint32) paxoskv_node_id);
	leaves = node != NULL && !node->wanted;
	LWLockRelease(paxos_shared->status_lock);
	return leaves;
}

static bool should_claim(const Keeper *keeper)
{
	const TermView *view = &keeper->view;
	uint64 unchanged_ms = boot_clock_ms() - keeper->changed_ms;
	uint32 self = (uint32) paxoskv_node_id;
	bool leads;

	if (is_being_replaced() || is_leaving() || primary_has_backlog() ||
		!primary_worker_is_running(PRIMARY_REPLAY) || !is_voter(&leads))
		return false;
	if (view->term == 0)
		return pg_atomic_read_u32(&primary_board->is_wanted) != 0;
	if (view->primary_id == 0)
		return view->successor == 0 || view->successor == self || unchanged_ms >= SUCCESSOR_GRACE_MS;
	/* Our own term has ended, and its sessions with it. */
	if (view->primary_id == self)
		return true;
	return unchanged_ms >= view->timeout_ms + (leads ? 0 : FOLLOWER_DELAY_MS);
}

static void claim(Keeper *keeper)
{
	char operands[2][PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {
		term_check(PRIMARY_KEY_TERM, keeper->view.term, operands[0]),
		term_check(PRIMARY_KEY_ALIVE, keeper->view.alive, operands[1]),
		term_put(PRIMARY_KEY_TERM, psprintf("%d", paxoskv_node_id)),
		term_put(PRIMARY_KEY_ALIVE, psprintf("%d", paxoskv_primary_timeout)),
	};
	uint64 now = boot_clock_ms();
	uint64 term;

	if (submit(operations, lengthof(operations), (Patience){now + lease_ms() / 2, true}, &term) !=
		FATE_APPLIED)
		return;
	keeper->renewed_ms = now;
	keeper->drain_until_ms = 0;
	keeper->lead_attempts = 0;
	keeper->chores_ms = 0;
	pg_atomic_write_u32(&primary_board->is_draining, 0);
	pg_atomic_write_u64(&primary_board->valid_until_ms, now + lease_ms());
	(void) pg_atomic_exchange_u64(&primary_board->claimed_term, term);
	primary_wake(PRIMARY_REPLAY);
}

/* ---------------------------------------------------------------- as the primary */

static void end_term(const char *reason)
{
	primary_end_term();
	ereport(LOG, (errmsg("paxoskv is ending this node's term as primary: %s", reason)));
}

/*
 * A renewal counts as soon as it is chosen, if that is within the lease: no other node can have claimed the term yet, so its
 * check will succeed.  Thus a slow apply worker does not cause a failover.
 */
static void renew(Keeper *keeper, uint64 term)
{
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {
		term_check(PRIMARY_KEY_TERM, term, operand),
		term_put(PRIMARY_KEY_ALIVE, psprintf("%d", paxoskv_primary_timeout)),
	};
	uint64 valid_until = pg_atomic_read_u64(&primary_board->valid_until_ms);
	uint64 now = boot_clock_ms();
	uint64 slot;
	CommandFate fate = submit(operations, lengthof(operations), (Patience){valid_until, false}, &slot);

	if ((fate != FATE_APPLIED && fate != FATE_CHOSEN) || boot_clock_ms() >= valid_until)
		return;
	keeper->renewed_ms = now;
	pg_atomic_write_u64(&primary_board->valid_until_ms, now + lease_ms());
}

static bool has_bound_sessions(void)
{
	for (int i = 0; i < MaxBackends; i++)
		if (i != compat_my_procno() && pg_atomic_read_u32(&primary_board->backends[i].pid) != 0)
			return true;
	return false;
}

/* Ends the term and marks it vacant, so that the others need not wait for the timeout. */
static void release(uint64 term, uint32 successor, const char *reason)
{
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {term_check(PRIMARY_KEY_TERM, term, operand),
									 term_put(PRIMARY_KEY_TERM, psprintf("0 %u", successor))};
	uint64 until = boot_clock_ms() + SESSIONS_EXIT_MS;
	uint64 slot;

	end_term(reason);
	while (has_bound_sessions() && boot_clock_ms() < until)
		pg_usleep(1000);
	/* At shutdown the apply worker may be gone already. */
	(void) submit(operations, lengthof(operations),
				  (Patience){boot_clock_ms() + lease_ms() / 4, !exit_is_requested}, &slot);
}

static void transfer(Keeper *keeper, uint64 term)
{
	if (keeper->drain_until_ms == 0)
		keeper->drain_until_ms = boot_clock_ms() + (uint64) paxoskv_commit_timeout;
	(void) pg_atomic_exchange_u32(&primary_board->is_draining, 1);
	if (!primary_has_writers() || boot_clock_ms() >= keeper->drain_until_ms)
		release(term, keeper->view.successor, "a transfer was requested");
}

static void hold_term(Keeper *keeper, uint64 term)
{
	uint64 now = boot_clock_ms();

	if (keeper->view.term != term)
		end_term("another node has taken over");
	else if (now >= pg_atomic_read_u64(&primary_board->valid_until_ms))
		end_term("it could not be renewed in time");
	else if (is_leaving())
		release(term, 0, "this node is leaving the cluster");
	else if (is_being_replaced())
		release(term, 0, "this node needs a new copy of the data");
	else if (now - keeper->changed_ms > STALLED_APPLY_TIMEOUTS * (uint64) paxoskv_primary_timeout)
		end_term("the apply worker is not making progress");
	else if (now >= keeper->renewed_ms + (uint64) paxoskv_primary_timeout / 5)
		renew(keeper, term);
	else if (keeper->view.successor != 0 && keeper->view.successor != (uint32) paxoskv_node_id)
		transfer(keeper, term);
}

/* ---------------------------------------------------------------- chores, in a transaction */

/* Publishes this node's key when the worker starts, after a reload, and when replay stops or resumes. */
static void describe_node(Keeper *keeper)
{
	bool is_stopped = pg_atomic_read_u32(&primary_board->replay_stopped) != 0;
	const char *key = psprintf(PRIMARY_KEY_NODE "%d", paxoskv_node_id);
	const char *published;
	const char *description;
	struct operation put;
	uint64 slot;

	if (keeper->is_described && keeper->described_as_stopped == is_stopped)
		return;
	published = term_read_key(key);
	description = term_describe_node();
	put = term_put(key, description);
	keeper->described_as_stopped = is_stopped;
	keeper->is_described =
		(published != NULL && strcmp(published, description) == 0) ||
		submit(&put, 1, (Patience){boot_clock_ms() + lease_ms() / 8, true}, &slot) == FATE_APPLIED;
}

/*
 * With no schema left, primary mode ends, and no session needs to.  A paxos_replicate() that is still running holds the DDL
 * lock.
 */
static void dissolve_if_unused(Keeper *keeper)
{
	uint64 term = primary_active_term();
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {term_check(PRIMARY_KEY_TERM, term, operand),
									 term_put(PRIMARY_KEY_TERM, NULL), term_put(PRIMARY_KEY_ALIVE, NULL),
									 term_put(PRIMARY_KEY_SUCCESSOR, NULL)};
	uint64 slot;

	if (term == 0 || objects_are_replicated() || !ddl_lock(ShareLock, false) || objects_are_replicated())
		return;
	if (submit(operations, lengthof(operations), (Patience){boot_clock_ms() + lease_ms() / 4, true}, &slot) !=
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
	if (leads || primary_active_term() == 0 || keeper->lead_attempts >= LEAD_ATTEMPTS)
		return;
	keeper->lead_attempts++;
	paxoskv_commit_timeout = (int) lease_ms() / 4;
	PG_TRY();
	{
		(void) client_transfer_leader((uint32) paxoskv_node_id);
	}
	PG_FINALLY();
	{
		paxoskv_commit_timeout = timeout;
	}
	PG_END_TRY();
}

static void maintain_relay_role(Keeper *keeper)
{
	relay_role_maintain();
}

static void do_chores(Keeper *keeper)
{
	static void (*const chores[])(Keeper * keeper) = {describe_node, maintain_relay_role, dissolve_if_unused,
													  ask_to_lead};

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

static void tend_checker(Keeper *keeper)
{
	keeper->checker_ms = boot_clock_ms() + CHECKER_MS;
	worker_begin_transaction("scheduling the comparison of the replicated schemas");
	checker_schedule();
	worker_end_transaction();
}

/* ---------------------------------------------------------------- main loop */

static void take_turn(Keeper *keeper)
{
	/* In this order, because the view has reached a term before that is claimed. */
	uint64 term = pg_atomic_read_u64(&primary_board->claimed_term);
	TermView view = primary_read_view();

	if (view.term != keeper->view.term || view.alive != keeper->view.alive || keeper->changed_ms == 0)
		keeper->changed_ms = boot_clock_ms();
	keeper->view = view;
	if (term != 0)
		hold_term(keeper, term);
	else if (view.primary_id == 0 && primary_has_backlog())
		primary_wake(PRIMARY_REPLAY);
	else if (should_claim(keeper))
		claim(keeper);
	blockers_cancel(&view, keeper->changed_ms);
	if (view.term != 0 && boot_clock_ms() >= keeper->chores_ms)
		do_chores(keeper);
	else if (view.term != 0 && boot_clock_ms() >= keeper->checker_ms)
		tend_checker(keeper);
}

static void try_turn(Keeper *keeper)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		take_turn(keeper);
	}
	PG_CATCH();
	{
		ErrorData *error = worker_abort_transaction(context);

		if (log_limit_pass(&keeper->errors, clock_ms(), NULL))
			ereport(LOG, (errcode(error->sqlerrcode),
						  errmsg("paxoskv could not maintain the primary's term and will retry: %s",
								 error->message)));
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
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
}

void paxoskv_term_keeper_main(Datum arg)
{
	static const WorkerSetting settings[] = {{"lock_timeout", "50ms"}, {"paxoskv.new_objects", "local"}};
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "paxoskv term", ALLOCSET_DEFAULT_SIZES);
	Keeper keeper = {0};
	uint64 term;

	pqsignal(SIGTERM, request_exit);
	pqsignal(SIGINT, StatementCancelHandler);
	worker_handle_reloads();
	BackgroundWorkerUnblockSignals();
	BackgroundWorkerInitializeConnection(paxoskv_database, NULL, BGWORKER_BYPASS_ALLOWCONN);
	if (!primary_worker_attach(PRIMARY_KEEPER))
		return;
	before_shmem_exit(end_term_at_exit, (Datum) 0);
	worker_override_settings(settings, lengthof(settings));
	MemoryContextSwitchTo(context);
	while (!exit_is_requested && primary_is_in_use())
	{
		try_turn(&keeper);
		MemoryContextReset(context);
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, TURN_MS,
						 compat_wait_event("PaxoskvPrimary"));
		ResetLatch(MyLatch);
		QueryCancelPending = false;
		CHECK_FOR_INTERRUPTS();
		if (worker_reload_settings())
			keeper.is_described = false;
	}
	if ((term = pg_atomic_read_u64(&primary_board->claimed_term)) != 0)
		release(term, 0, "the term keeper is shutting down");
}
