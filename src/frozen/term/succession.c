/*
 * succession.c - judges the possible successors of the primary, and transfers the term to one of them.
 */
#include "postgres.h"

#include "commands/sequence.h"
#include "miscadmin.h"

#include "store/client/command.h"
#include "store/client/errors.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "libs/command/preference.h"
#include "frozen/term/majors.h"
#include "frozen/term/succession.h"
#include "serving/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* In units of paxoskv.commit_timeout: one for open transactions, and two for the successor's replay. */
#define TRANSFER_TIMEOUTS 3
/* In units of paxoskv.primary_timeout: by then, a successor that has claimed the term normally serves or has handed over (M34). */
#define STARTING_TIMEOUTS 3

/* ---------------------------------------------------------------- successors */

static MembersView *members(void)
{
	MembersView *view = palloc(sizeof(MembersView));

	client_copy_members(view);
	return view;
}

static const char *own_obstacle(const MembersView *view, uint32 node_id)
{
	int place = config_find(&view->config, node_id);
	const char *replay = term_node_fact(node_id, NODE_REPLAY);
	NodeReport report;

	if (place < 0)
		return "It is not a member of the cluster.";
	if (view->config.members[place].learner)
		return "It is not a voting member.";
	if (!view->servers[place].live)
		return "It is not reachable.";
	if (majors_prevent_takeover(node_id))
		return "Its major version of PostgreSQL is too new until a majority of the voters is upgraded.";
	if (replay != NULL && strcmp(replay, "ok") != 0)
		return "Its replay has stopped.";
	if (!node_report_read(node_id, &report) || report.fitness == FIT)
		return NULL;
	if (report.fitness == UNFIT_STORAGE)
		return "Its storage is failing.";
	if (report.fitness == UNFIT_XIDS)
		return "Its transaction IDs are still behind the primary's.";
	return report.fitness == UNFIT_STOPPING ? "It is shutting down."
											: "Its database's disk is full or read-only.";
}

/* A new node may not have published anything yet. */
static bool is_ready(const MembersView *view, uint32 node_id)
{
	NodeReport report;

	(void) node_report_read(node_id, &report);
	return term_node_fact(node_id, NODE_REPLAY) != NULL && own_obstacle(view, node_id) == NULL &&
		   !term_node_has_fact(node_id, NODE_PROGRESS, "failing") &&
		   Max(report.lag_ms, report.catch_up_ms) < (uint64) paxoskv_primary_timeout;
}

bool succession_is_leaving(uint32 node_id)
{
	const MembersView *view;

	if (!term_node_is_unwanted(node_id))
		return false;
	view = members();
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		uint32 other = view->config.members[i].node_id;

		if (!term_node_is_unwanted(other) && is_ready(view, other))
			return true;
	}
	return false;
}

const char *succession_obstacle(uint32 node_id)
{
	const MembersView *view = members();
	int place = config_find(&view->config, node_id);

	if (place >= 0 && !view->config.members[place].learner && succession_is_leaving(node_id))
		return "It is leaving the cluster or becoming a replica.";
	return own_obstacle(view, node_id);
}

const char *succession_failover_obstacle(uint32 node_id)
{
	const char *obstacle = succession_obstacle(node_id);

	if (obstacle == NULL && term_node_has_fact(node_id, NODE_PROGRESS, "failing"))
		return "Its replay is failing.";
	return obstacle;
}

const char *succession_slots_obstacle(uint32 node_id)
{
	NodeReport report;

	if (node_report_read(node_id, &report) && report.is_full)
		return "It has too few free connection slots for the primary's sessions.";
	return NULL;
}

bool succession_lacks_relay(uint32 node_id)
{
	const MembersView *view = members();
	uint32 primary_id = primary_read_view().primary_id;
	bool has_witness = false;

	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		uint32 from = view->config.members[i].node_id;
		uint64 revision;

		if (from == node_id || from == primary_id || !view->servers[i].live)
			continue;
		if (relay_problem_find(from, node_id, &revision) == NULL)
			return false;
		has_witness = true;
	}
	return has_witness;
}

bool succession_is_unreachable(uint32 node_id)
{
	const MembersView *view = members();
	/* Only probes of this term count against the primary.  A former one stays unreachable until a probe succeeds. */
	TermView term = primary_read_view();
	uint64 oldest = term.primary_id == node_id ? term.term : 0;
	int n_witnesses = 0;

	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const RelayProblem *problem;
		uint64 revision;

		if (view->config.members[i].node_id == node_id || !view->servers[i].live)
			continue;
		problem = relay_problem_find(view->config.members[i].node_id, node_id, &revision);
		if (problem == NULL || !problem->is_unreachable || revision < oldest)
			return false;
		n_witnesses++;
	}
	return n_witnesses >= 2;
}

uint32 succession_find_best(int *n_voters)
{
	const MembersView *view = members();
	uint64 best_ms = PG_UINT64_MAX;
	uint32 best = 0;

	*n_voters = 0;
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		uint32 node_id = view->config.members[i].node_id;
		NodeReport report;
		uint64 behind_ms;

		if (node_id == (uint32) paxoskv_node_id || view->config.members[i].learner)
			continue;
		(*n_voters)++;
		if (succession_failover_obstacle(node_id) != NULL)
			continue;
		(void) node_report_read(node_id, &report);
		/* Being full or suspect only breaks a tie, because the writers are held to the pace of the best node (M36). */
		behind_ms =
			Max(report.catch_up_ms, report.lag_ms) + (report.is_full ? 1 : 0) + (report.is_suspect ? 2 : 0);
		if (behind_ms > best_ms ||
			(behind_ms == best_ms && !preference_outranks(&view->declared, node_id, best)))
			continue;
		best = node_id;
		best_ms = behind_ms;
	}
	return best;
}

/* ---------------------------------------------------------------- transfers */

static void check_connection_slots(uint32 node_id)
{
	const char *obstacle = succession_slots_obstacle(node_id);

	if (obstacle != NULL && node_id != primary_read_view().primary_id)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("node %u cannot become the primary now", node_id),
						errdetail("%s Nothing was changed.", obstacle),
						errhint("Close some of its sessions, or increase its \"max_connections\".")));
}

static void check_transfer(uint32 node_id)
{
	MembersView *view = palloc(sizeof(MembersView));
	const char *obstacle;

	if (pg_atomic_read_u64(&primary_board->term) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("the cluster has no primary"),
				 errdetail("No schema is replicated."), errhint("Call paxos_replicate() first.")));
	if (term_of_transaction() != 0)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("cannot transfer the primary in a transaction that has changed replicated objects")));
	client_look_at_members(view);
	if ((obstacle = succession_obstacle(node_id)) != NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("node %u cannot become the primary now", node_id),
						errdetail("%s Nothing was changed.", obstacle),
						errhint("See paxoskv.nodes for the state of each node.")));
	check_connection_slots(node_id);
}

static void warn_of_relay(uint32 node_id)
{
	const MembersView *view = members();
	const RelayProblem *problem;
	uint64 revision;

	for (uint32 i = 0; i < view->config.n_members; i++)
		if (view->servers[i].live &&
			(problem = relay_problem_find(view->config.members[i].node_id, node_id, &revision)) != NULL)
			ereport(WARNING, (errmsg("node %u cannot relay sessions to node %u",
									 view->config.members[i].node_id, node_id),
							  errdetail_internal("%s", problem->reason), errhint("%s", problem->hint)));
}

/* G9: otherwise a preferred leader would ask for the term back at once.  Returns whether the override is new. */
static bool override_preferences(uint32 node_id)
{
	const MembersView *view = members();
	bool is_new = !view->overrides_preferences || view->declared.leader != node_id;

	if (!preference_is_outranked(&view->declared, &view->config, node_id))
		return false;
	(void) client_transfer_leader(node_id, TRANSFER_ON_REQUEST);
	return is_new;
}

/* M37: until the successor serves, it may still give the term away again (M34). */
static bool is_transfer_pending(const TermView *view, uint32 node_id)
{
	if (view->primary_id == node_id)
		return view->is_starting;
	return view->successor == node_id || view->primary_id == 0;
}

static bool is_taking_over(const TermView *view, uint32 node_id)
{
	return view->primary_id == node_id || (view->primary_id == 0 && view->successor == node_id);
}

/* Returns when the request has been carried out or replaced, at the deadline, or on a cancel request. */
static TermView await_transfer(uint32 node_id, uint64 deadline)
{
	TermView view = primary_read_view();

	while (is_transfer_pending(&view, node_id) && request_time_left(deadline) > 0 && !QueryCancelPending)
	{
		injection_point("transfer_pending");
		term_wait_for_change();
		view = primary_read_view();
	}
	ConditionVariableCancelSleep();
	return view;
}

/*
 * M37: withdraws the request if it still stands, and waits for the primary to confirm that.  Until then it may still release its term, so even
 * a canceled call waits, though no longer than the other nodes would wait for a silent primary.
 */
static void withdraw(TermView view, uint64 asked)
{
	char operand[PRECONDITION_NUMBER_BYTES];
	const struct operation operations[] = {term_check(PRIMARY_KEY_SUCCESSOR, asked, operand),
										   term_put(PRIMARY_KEY_SUCCESSOR, TRANSFER_WITHDRAWN)};
	uint64 deadline = request_deadline();
	const CommandWatch watch = {.keep_waiting = request_is_in_time, .argument = &deadline};
	uint64 slot;

	if (view.request == asked)
		(void) command_submit_watched(operations, lengthof(operations), "", &watch, &slot);
	deadline = Min(deadline, clock_ms() + view.timeout_ms);
	while ((view = primary_read_view()).request != 0 && view.successor == 0 &&
		   request_time_left(deadline) > 0)
		term_wait_for_change();
	ConditionVariableCancelSleep();
}

/* Returns the request's revision. */
static uint64 request_transfer(uint32 node_id)
{
	struct operation request = term_put(PRIMARY_KEY_SUCCESSOR, psprintf("%u", node_id));

	warn_of_relay(node_id);
	term_unbind_session();
	/* M19: this session outlives the term, and the next primary may issue the numbers that it has cached. */
	ResetSequenceCaches();
	return client_submit_own(&request, 1, "", 0).revision;
}

/* Waits for the request with that revision, if any, and withdraws it at the deadline or on a cancel request. */
static TermView await_outcome(uint32 node_id, uint64 asked)
{
	TermView view;

	if (asked != 0)
	{
		view = await_transfer(node_id, clock_ms() + TRANSFER_TIMEOUTS * (uint64) paxoskv_commit_timeout);
		if (view.term < asked && view.primary_id != node_id)
			withdraw(view, asked);
	}
	view = primary_read_view();
	/* Once the term has been released, the request cannot be withdrawn, so this wait has a time limit of its own. */
	if (is_taking_over(&view, node_id))
		view = await_transfer(node_id, clock_ms() + STARTING_TIMEOUTS * (uint64) view.timeout_ms);
	return view;
}

/* The outcome is unknown while the term is vacant, or its holder may still act on a request. */
static bool has_certainly_failed(const TermView *view, uint32 node_id)
{
	return view->primary_id != node_id && view->primary_id != 0 && view->request == 0;
}

/*
 * Carries out the transfer or undoes it, as far as possible, and installs the error callback as soon as anything has taken effect.  A cancel
 * request that arrives after the transfer has been requested is left pending.
 */
static TermView attempt_transfer(uint32 node_id, ErrorContextCallback *unknown_outcome)
{
	uint32 pinned_id = members()->overrides_preferences ? primary_read_view().primary_id : 0;
	bool has_moved_leader = override_preferences(node_id);
	uint64 asked = 0;
	TermView view;

	if (has_moved_leader)
		error_context_stack = unknown_outcome;
	if (primary_read_view().primary_id != node_id)
		asked = request_transfer(node_id);
	error_context_stack = unknown_outcome;
	HOLD_CANCEL_INTERRUPTS();
	view = await_outcome(node_id, asked);
	/* G8: the leadership goes back, because a leader that outranks the primary would request the transfer again. */
	if (has_moved_leader && has_certainly_failed(&view, node_id))
	{
		(void) client_transfer_leader(view.primary_id, view.primary_id == pinned_id ? TRANSFER_ON_REQUEST
																					: TRANSFER_AUTOMATIC);
		view = primary_read_view();
	}
	RESUME_CANCEL_INTERRUPTS();
	return view;
}

pg_noreturn static void report_failure(uint32 node_id, bool is_unchanged)
{
	const char *obstacle = succession_obstacle(node_id);
	const char *hint = "Check its replay lag with paxos_status(), and retry when it has caught up.";
	uint32 primary_id = primary_read_view().primary_id;
	NodeReport report;

	if (is_unchanged && obstacle == NULL && node_report_read(primary_id, &report) && report.blocker != 0)
	{
		obstacle = psprintf("Process %u on node %u did not finish its transaction in time.", report.blocker,
							primary_id);
		hint = "End that process with pg_terminate_backend(), or increase paxoskv.commit_timeout in this "
			   "session. If such transactions always overlap, increase it on the primary too.";
	}
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					errmsg("node %u did not become the primary", node_id),
					is_unchanged ? errdetail("%s The primary and its sessions are unchanged.",
											 obstacle != NULL ? obstacle : "It did not catch up in time.")
								 : 0,
					errhint("%s", hint)));
}

uint64 succession_transfer(uint32 node_id)
{
	ErrorContextCallback unknown_outcome = {
		error_context_stack, client_mark_transfer_unknown,
		psprintf("The transfer could not be withdrawn for certain, so node %u may still become the primary.",
				 node_id)};
	uint64 former_term;
	TermView view;

	(void) client_wait_for_read(READ_LINEARIZABLE);
	check_transfer(node_id);
	former_term = primary_read_view().term;
	view = attempt_transfer(node_id, &unknown_outcome);
	if (has_certainly_failed(&view, node_id))
		error_context_stack = unknown_outcome.previous;
	CHECK_FOR_INTERRUPTS();
	if (view.primary_id != node_id)
		report_failure(node_id, view.term == former_term);
	error_context_stack = unknown_outcome.previous;
	if (view.is_starting)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("node %u has taken over as the primary, but does not serve yet", node_id),
						errdetail("It is still waiting for its replay worker."),
						errhint("In a session that is not relayed, repeat the call to wait longer, "
								"or transfer the primary to another node.")));
	return view.term;
}
