/*
 * transfer_functions.c - paxos_transfer_primary() and paxos_set_failover(), which submit an administrator's commands and report their outcome.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "storage/procsignal.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/pgstat_internal.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "libs/command/version.h"
#include "physical/board.h"
#include "physical/switchover.h"
#include "physical/tunnel.h"
#include "physical/term/term.h"
#include "store/client/errors.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "store/features/features.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define POLL_MS 5
#define FORCE_HINT "To take over all the same, run \"paxosctl transfer-primary --force %u\"."

/* ---------------------------------------------------------------- a caller on the former primary */

/* If the next term needs this node's vote or its disk, the session has to end first. */
static bool may_outlast_shutdown(const struct control *control)
{
	uint32 others = physical_live_places(control) & ~control_bit_of(control, (uint32) paxoskv_node_id);

	return !RecoveryInProgress() && control->former_shuts_down && MyProcPort != NULL &&
		   steward_is_dispensable(control, others, (uint32) paxoskv_node_id) &&
		   !control_lacks_room(control, others);
}

/* This runs in a signal handler. */
static void end_if_idle(void)
{
	if (!proc_exit_inprogress &&
		(MyProc->wait_event_info == WAIT_EVENT_CLIENT_READ || whereToSendOutput == DestNone))
		ProcDiePending = InterruptPending = true;
}

/*
 * The successor cannot take over before the shutdown checkpoint, which waits for all sessions to end, but not for WAL senders.  So the caller
 * passes for one of those until it has its result.  Like a logical sender, it only reads meanwhile.
 */
static void outlast_shutdown(void)
{
	pqsignal(SIGTERM, SIG_IGN);
	ProcDiePending = false;
	ExitOnAnyError = true;
	am_walsender = true;
	MarkPostmasterChildWalSender();
	am_walsender = false;
	SendPostmasterSignal(PMSIGNAL_ADVANCE_STATE_MACHINE);
	enable_timeout_every(RegisterTimeout(USER_TIMEOUT, end_if_idle), GetCurrentTimestamp(), 10 * POLL_MS);
}

/*
 * This node's consensus worker is gone, so the caller asks the successor itself.  That admits the login only as the primary of the term, and
 * runs a COPY only once it serves.
 */
static bool ask_successor(struct control *control, uint32 node_id)
{
	uint64 deadline = request_deadline();
	List *none;
	bool serves;

	while (!(serves = tunnel_query_member(control, node_id, NULL, "COPY (SELECT WHERE false) TO STDOUT",
										  &none) == NULL) &&
		   request_time_left(deadline) > 0)
		term_sleep(20 * POLL_MS);
	/* The statistics have been saved, so this session's are lost.  Only PostgreSQL's assertions would mind that, by this flag. */
	pgStatLocal.shmem->is_shutdown = false;
	control->primary_id = serves ? node_id : 0;
	return serves;
}

/* ---------------------------------------------------------------- paxos_transfer_primary() */

/* Sleeps, and updates the caller's copy of the control state.  Returns false at the deadline. */
static bool look_again(struct control **control, uint64 deadline)
{
	term_sleep(POLL_MS);
	/* The caller may be holding off interrupts, and a DROP DATABASE or its replay would then hold up the transfer until it times out. */
	if (ProcSignalBarrierPending)
		ProcessProcSignalBarrier();
	pfree(*control);
	*control = physical_read_control();
	return request_time_left(deadline) > 0;
}

/* Returns whether the command has been folded in time. */
static bool submit(struct control **control, struct control_command command)
{
	uint64 deadline = request_deadline();

	while (!physical_post(MAILBOX_TRANSFER, &command))
		if (!look_again(control, deadline))
			return false;
	while (physical_is_posted(MAILBOX_TRANSFER))
		if (!look_again(control, deadline))
			return false;
	(void) look_again(control, deadline);
	return true;
}

/* A node that has only just joined the term needs a moment to report that it is ready. */
static struct control *check_transfer(struct control_transfer transfer)
{
	uint32 node_id = transfer.successor;
	bool is_forced = transfer.cause == CAUSE_FORCE;
	struct control *control = physical_read_control();
	uint64 deadline = clock_ms() + (uint64) Min(paxoskv_commit_timeout, paxoskv_primary_timeout);
	const char *obstacle;

	if (term_of_transaction() != 0 || TransactionIdIsValid(GetTopTransactionIdIfAny()))
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("cannot transfer the primary in a transaction that has changed replicated objects")));
	do
		obstacle =
			!physical_is_current(control)            ? "This node has not caught up with the log."
			: !is_forced && !control->is_established ? "The cluster has no primary at the moment."
			: !is_forced && control->transfer.successor != 0 && control->transfer.successor != node_id
				? "A transfer to another node is under way."
				: switchover_find_obstacle(control, physical_live_places(control), node_id, transfer.cause);
	while (obstacle != NULL && control_place(control, node_id) >= 0 && look_again(&control, deadline));
	if (obstacle != NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("node %u cannot become the primary now", node_id),
						errdetail("%s Nothing was changed.", obstacle),
						!is_forced && !switchover_primary_answers(control, physical_live_places(control))
							? errhint(FORCE_HINT, node_id)
							: errhint("See paxos_health() for the state of each node.")));
	return control;
}

/* Returns whether the outcome is known.  The primary's resignation names the request, so the log decides between it and a withdrawal. */
static bool await_resignation(struct control **control, struct control_transfer transfer)
{
	uint32 node_id = transfer.successor;
	uint64 deadline = clock_ms() + TRANSFER_TIMEOUTS * (uint64) paxoskv_commit_timeout;
	uint64 term = (*control)->term;
	struct control_command withdrawal = {CONTROL_TRANSFER, .report.term = term};

	if (!submit(control,
				(struct control_command){CONTROL_TRANSFER, .report.term = term, .transfer = transfer}))
		return false;
	while ((*control)->term == term && (*control)->transfer.successor == node_id && !QueryCancelPending &&
		   !ProcDiePending)
		if (!look_again(control, deadline))
			break;
	if ((*control)->term == term && (*control)->transfer.successor == node_id && !submit(control, withdrawal))
		return false;
	return (*control)->term != term || (*control)->transfer.successor != node_id;
}

/* Returns whether the next primary serves.  The caller's own node should know it too, if it can. */
static bool await_successor(struct control **control)
{
	uint64 deadline = request_deadline();

	while (!(*control)->is_established || pg_atomic_read_u64(&primary_board->term) < (*control)->term)
		if (!look_again(control, deadline))
			break;
	return (*control)->is_established;
}

/*
 * U4: on a standby, the caller's snapshot would hold up replay, so that the election would have to cancel it.  A statement that reads no
 * table has no use for that snapshot.  Replay may already have seen it, and then waits for the virtual transaction, whatever its xmin.
 */
static void release_snapshot(void)
{
	const PlannedStmt *plan = ActivePortal != NULL ? PortalGetPrimaryStmt(ActivePortal) : NULL;

	if (!RecoveryInProgress() || IsTransactionBlock() || statement_nesting != 1 || plan == NULL ||
		plan->relationOids != NIL)
		return;
	InvalidateCatalogSnapshot();
	MyProc->xmin = InvalidTransactionId;
	VirtualXactLockTableCleanup();
}

/* Returns the process that has kept the primary's latest transfer waiting, or 0. */
static uint32 find_blocker(uint32 primary_id)
{
	StateBoard *board = &paxos_shared->state;
	uint32 pid = 0;

	if (term_is_ours())
		return pg_atomic_read_u32(&board->vitals.transfer_blocker);
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (const NodeState *node = board->nodes; node < board->nodes + board->n_nodes; node++)
		if (node->node_id == primary_id)
			pid = node->details.transfer_blocker;
	LWLockRelease(paxos_shared->status_lock);
	return pid;
}

pg_noreturn static void report_failure(struct control_transfer transfer, const struct control *control,
									   bool is_unchanged)
{
	uint32 node_id = transfer.successor;
	const char *obstacle =
		switchover_find_obstacle(control, physical_live_places(control), node_id, transfer.cause);
	uint32 blocker = find_blocker(control->primary_id);
	const char *start_problem = configuration_board_start_problem(control->primary_id);

	if (is_unchanged && transfer.cause == CAUSE_FORCE && obstacle == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node %u did not become the primary", node_id),
				 errdetail("Node %u has not handed over. It could still be serving reads, so it cannot be "
						   "replaced until it has been silent for paxoskv.primary_timeout, which is %u ms.",
						   control->primary_id, control->renewal.timeout_ms),
				 errhint("Repeat the transfer after that time, and see paxos_health().")));
	if (is_unchanged && transfer.cause != CAUSE_FORCE && start_problem[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node %u did not become the primary", node_id),
				 errdetail("Node %u has to restart for that, and its trial start has failed: %s. The primary "
						   "and its sessions are unchanged.",
						   control->primary_id, start_problem),
				 errhint("Correct that node's files or the shared configuration, and repeat the transfer.")));
	if (obstacle == NULL && blocker != 0)
		obstacle = psprintf("Process %u on node %u did not finish its transaction in time.", blocker,
							control->primary_id);
	ereport(
		ERROR,
		(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
		 errmsg("node %u did not become the primary", node_id),
		 is_unchanged ? errdetail("%s The primary and its sessions are unchanged.",
								  obstacle != NULL ? obstacle : "Open transactions did not finish in time.")
					  : errdetail("Node %u has taken over instead.", control->primary_id),
		 is_unchanged ? errhint("Look for long transactions in pg_stat_activity on the primary, or increase "
								"paxoskv.commit_timeout in this session. " FORCE_HINT,
								node_id)
					  : errhint("Repeat the transfer when node %u is streaming again.", node_id)));
}

static uint64 request_switchover(struct control_transfer transfer)
{
	uint32 node_id = transfer.successor;
	ErrorContextCallback unknown_outcome = {
		error_context_stack, client_mark_transfer_unknown,
		psprintf("The transfer could not be withdrawn for certain, so node %u may still become the primary.",
				 node_id)};
	struct control *control;
	uint64 former_term;
	bool is_known;
	bool outlasts;

	injection_point("transfer_request");
	release_snapshot();
	control = check_transfer(transfer);
	/* A forced transfer can also fill a vacant term. */
	former_term = control->primary_id != 0 ? control->term : control->term - 1;
	term_unbind_session();
	error_context_stack = &unknown_outcome;
	HOLD_INTERRUPTS();
	is_known = await_resignation(&control, transfer);
	if ((outlasts = control->term != former_term && may_outlast_shutdown(control)))
		outlast_shutdown();
	RESUME_INTERRUPTS();
	if (!is_known || (control->term != former_term &&
					  !(outlasts ? ask_successor(control, node_id) : await_successor(&control))))
		ereport(ERROR, (errmsg("timed out waiting for node %u to become the primary", node_id)));
	error_context_stack = unknown_outcome.previous;
	if (control->primary_id == node_id)
	{
		/* A cancel request has come too late. */
		QueryCancelPending = false;
		return control->term;
	}
	CHECK_FOR_INTERRUPTS();
	report_failure(transfer, control, control->term == former_term);
}

static void check_call(const char *function, FunctionCallInfo fcinfo, const char *const *parameters)
{
	client_require_preloaded();
	client_require_database();
	/* A standby can make these calls too, although its transactions are read-only. */
	if (RecoveryInProgress())
		client_check_session_may_write(function);
	else
		client_check_may_write(function);
	for (int i = 0; i < PG_NARGS(); i++)
		if (PG_ARGISNULL(i))
			ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
							errmsg("parameter \"%s\" must not be null", parameters[i])));
	if (!paxoskv_physical)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("this cluster has no primary"),
				 errdetail("Only a cluster in physical mode has one."),
				 errhint("To choose the leader of the log, use paxos_transfer_leader().")));
}

PG_FUNCTION_INFO_V1(paxos_transfer_primary);

Datum paxos_transfer_primary(PG_FUNCTION_ARGS)
{
	bool is_forced;

	check_call("paxos_transfer_primary()", fcinfo, (const char *[]){"node_id", "force"});
	if ((is_forced = PG_NARGS() > 1 && PG_GETARG_BOOL(1)))
		require_cluster_version(VERSION_WITH_PAUSE, "forced transfers");
	PG_RETURN_INT64((int64) request_switchover(
		(struct control_transfer){(uint32) PG_GETARG_INT32(0), is_forced ? CAUSE_FORCE : CAUSE_REQUEST}));
}

PG_FUNCTION_INFO_V1(paxos_set_failover);

Datum paxos_set_failover(PG_FUNCTION_ARGS)
{
	ErrorContextCallback unknown_outcome = {error_context_stack, client_mark_transfer_unknown,
											"The change may still take effect."};
	struct control *control;

	check_call("paxos_set_failover()", fcinfo, (const char *[]){"automatic"});
	require_cluster_version(VERSION_WITH_PAUSE, "pausing failover");
	release_snapshot();
	control = physical_read_control();
	error_context_stack = &unknown_outcome;
	if (!submit(&control,
				(struct control_command){.kind = PG_GETARG_BOOL(0) ? CONTROL_RESUME : CONTROL_PAUSE}))
		ereport(ERROR, (errmsg("timed out waiting for a majority of the nodes")));
	error_context_stack = unknown_outcome.previous;
	PG_RETURN_VOID();
}
