/*
 * login.c - decides where a session runs (M22).
 *
 * A session is routed when its startup transaction is about to commit.  By then PostgreSQL has applied everything that this
 * node has to say about the client: pg_hba.conf, LOGIN, CONNECT, connection limits, reserved slots and startup options.  The
 * backend is also visible in pg_stat_activity.  No hook runs later.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "physical/events.h"
#include "postmaster/postmaster.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "utils/guc.h"

#include "pg_compat.h"
#include "physical/apply_delay.h"
#include "physical/readers.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "physical/link/dial.h"
#include "physical/relay/gate.h"
#include "physical/relay/move.h"
#include "physical/relay/prober.h"
#include "physical/relay/relay.h"
#include "physical/relay/remote.h"
#include "physical/guard/relay_role.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

#define POLL_MS 20
#define RETRY_MAX_MS 500
/* An attempt gets this long even if paxoskv.commit_timeout leaves less. */
#define ATTEMPT_MIN_MS 1000

static bool is_logging_in = false;

/* ---------------------------------------------------------------- routing */

static Claim make_claim(uint64 term)
{
	const char *authn_id = compat_authenticated_identity(MyProcPort);

	return (Claim){.term = term,
				   .role = MyProcPort->user_name,
				   .is_bootstrap_superuser = GetAuthenticatedUserId() == BOOTSTRAP_SUPERUSERID,
				   .password_hash = gate_password_hash(),
				   .auth_method = MyProcPort->hba->auth_method,
				   .authn_id = authn_id != NULL ? authn_id : ""};
}

static bool try_run_here(void)
{
	Claim claim = make_claim(0);

	if (!term_bind_movable_session())
		return false;
	move_begin_direct(&claim);
	return true;
}

/* Returns why the attempt has failed, or NULL if the session was relayed until this node became the primary. */
static const char *try_relay(const TermView *view, uint64 deadline)
{
	Link link = {.term = view->term,
				 .deadline =
					 Max(deadline, clock_ms() + (uint64) Max(ATTEMPT_MIN_MS, paxoskv_election_timeout))};
	Claim claim = make_claim(view->term);
	bool is_admitted;

	gate_begin_wait();
	is_admitted = dial_primary(&link, view, &claim);
	gate_end_wait();
	if (is_admitted)
	{
		move_begin_relayed(&claim, &link, view->primary_id);
		return NULL;
	}
	if (link.hint != NULL)
		ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
						errmsg("could not relay the session to the primary, node %u at %s", view->primary_id,
							   view->address),
						errdetail("%s", link.failure), errhint("%s", link.hint)));
	return psprintf("The primary is node %u at %s. %s", view->primary_id, view->address, link.failure);
}

/* False for a moment after the server has started, until the consensus worker has published the members. */
static bool is_other_member(uint32 node_id)
{
	MembersView *members = palloc(sizeof(MembersView));
	bool is_member;

	client_copy_members(members);
	is_member = config_find(&members->config, node_id) >= 0;
	pfree(members);
	return is_member && node_id != (uint32) paxoskv_node_id;
}

/* A node that is cut off or stuck would otherwise make every client wait before it tries the next host. */
static bool has_long_lost_primary(const TermView *view)
{
	uint64 seen_ms = pg_atomic_read_u64(&primary_board->primary_seen_ms);
	uint64 patience_ms = view->timeout_ms;

	if (!gate_is_cut_off())
		patience_ms += (uint64) paxoskv_commit_timeout;
	return seen_ms != 0 && boot_clock_ms() > seen_ms + patience_ms;
}

/* Returns only if the session is to run on this node. */
static void route_to_primary(void)
{
	uint64 deadline = request_deadline();
	long retry_ms = POLL_MS;

	primary_note_routed_session();
	primary_follow_term(true);
	while (primary_active_term() == 0 || !try_run_here())
	{
		TermView view = primary_read_view();
		const char *reason = "The cluster has no primary, or this node cannot reach a majority.";
		long pause_ms = POLL_MS;

		if (pg_atomic_read_u32(&primary_board->is_retiring) != 0)
			gate_refuse("It is about to restart as a standby.");
		if (apply_delay_is_in_effect())
			gate_refuse("It is a delayed replica, which relays no sessions.");
		if (is_other_member(view.primary_id))
		{
			reason = try_relay(&view, !gate_is_cut_off() && !has_long_lost_primary(&view) ? deadline : 0);
			if (reason == NULL)
				return;
			pause_ms = retry_ms;
			retry_ms = Min(2 * retry_ms, RETRY_MAX_MS);
		}
		/* The steward limits a drain, and the handover that follows needs time of its own. */
		if (primary_active_term() != 0)
			deadline = request_deadline();
		/* Clients that give up and retry would otherwise fill all connection slots during a failover. */
		if (!pq_check_connection())
			proc_exit(0);
		if (request_time_left(deadline) == 0 || has_long_lost_primary(&view))
			ereport(FATAL,
					(errcode(ERRCODE_CANNOT_CONNECT_NOW),
					 errmsg("could not reach a primary within paxoskv.commit_timeout"),
					 errdetail("%s", reason),
					 errhint("Retry, or connect with the option paxoskv.relay=off to read on this node.")));
		gate_begin_wait();
		if (pg_atomic_read_u64(&primary_board->term) == view.term)
			term_sleep(Min(pause_ms, request_time_left(deadline)));
		gate_end_wait();
	}
	primary_follow_term(false);
	gate_recheck_role();
}

/* For a relayed role that has connected with paxoskv.relay=off.  The default gives way to the client's own startup options. */
static void stay_on_this_node(void)
{
	/* A standby is read-only as it is, and the session may write once that has been promoted. */
	if (RecoveryInProgress())
		return;
	/* A transfer that is draining the writers may yet be given up, and the session must not stay read-only then. */
	while (primary_active_term() != 0 && !term_bind_session())
		term_wait_for_change();
	ConditionVariableCancelSleep();
	if (!term_bind_session())
		SetConfigOption("default_transaction_read_only", "on", PGC_USERSET, PGC_S_DATABASE_USER);
}

/* U44: the session is read-only on the primary too, so that the application behaves alike on all nodes. */
static void stay_for_reading(void)
{
	gate_begin_wait();
	readers_begin_session();
	gate_end_wait();
	gate_recheck_role();
	SetConfigOption("default_transaction_read_only", "on", PGC_USERSET, PGC_S_DATABASE_USER);
}

static void route(void)
{
	if (paxoskv_standby_reads != STANDBY_READS_OFF)
		stay_for_reading();
	else if (!is_in_relay_roles(MyProcPort->user_name))
		return;
	else if (paxoskv_relay)
		route_to_primary();
	else
		stay_on_this_node();
}

/* ---------------------------------------------------------------- hooks */

static void admit(Port *port)
{
	bool is_relay = strcmp(port->user_name, RELAY_ROLE) == 0;

	if (is_relay ? !remote_admit(port) : am_walsender)
		return;
	if (!is_relay)
		gate_begin(port, true);
	gate_note_role(port);
	is_logging_in = true;
}

static bool is_client(const Port *port)
{
	return !am_walsender && strcmp(port->user_name, RELAY_ROLE) != 0;
}

void relay_after_authentication(Port *port, int status)
{
	if (!paxoskv_physical)
		return;
	prober_note_client(port);
	gate_refuse_without_data(port);
	if (status == STATUS_ERROR && is_client(port))
		gate_begin(port, false);
	if (status != STATUS_OK)
	{
		physical_login_failed(port->user_name);
		return;
	}
	physical_login_passed(port->user_name);
	admit(port);
}

void relay_correct_error(ErrorData *error)
{
	if (!paxoskv_physical)
		return;
	/* During a login, these can only be conflicts with recovery, which another node may not have. */
	if (MyProcPort != NULL && IsInitProcessingMode() &&
		(ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_TRANSACTION_ROLLBACK ||
		 error->sqlerrcode == ERRCODE_DATABASE_DROPPED))
		error->sqlerrcode = ERRCODE_CANNOT_CONNECT_NOW;
	if (ClientAuthInProgress && error->sqlerrcode == ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION &&
		IsTransactionState() && is_client(MyProcPort))
		gate_correct_rejection(MyProcPort, error);
}

void relay_xact_event(XactEvent event)
{
	if (!is_logging_in || event != XACT_EVENT_PRE_COMMIT)
		return;
	is_logging_in = false;
	prober_finish_login();
	if (!remote_begin_session())
		route();
}
