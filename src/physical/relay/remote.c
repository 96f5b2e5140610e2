/*
 * remote.c - admits a relayed session on the primary, and ties its life to that of its client (M22, M23, M33).
 *
 * ClientAuthentication_hook replaces the relay role's name by that of the client's role before PostgreSQL looks it up.  The usual
 * checks then run again, and the session has no other identity that RESET SESSION AUTHORIZATION could restore.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "physical/senders.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "physical/relay/gate.h"
#include "physical/link/link.h"
#include "physical/relay/prober.h"
#include "physical/link/proof.h"
#include "physical/relay/remote.h"
#include "physical/guard/relay_role.h"
#include "physical/session/session.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "physical/term/tickets.h"

/* An exit takes about as much CPU time as a login, so a parked backend stays for one to three times this. */
#define EXIT_DELAY_MS 1000
#define EXIT_POLL_MS 500
#define PROOF_MESSAGE_MAX (64 * 1024)

static Claim *received_claim = NULL;
static uint64 readies = 0; /* the ReadyForQuery messages so far; the relay ignores the reports of a login */

/* ---------------------------------------------------------------- the login */

static bool send_to_secondary(void *argument, const char *body, int length)
{
	return pq_putmessage(RELAY_MESSAGE, body, length) == 0 && pq_flush() == 0;
}

static bool receive_from_secondary(void *argument, StringInfo body)
{
	/* PostgreSQL looks at interrupts only if a read blocks, which a peer can prevent. */
	CHECK_FOR_INTERRUPTS();
	initStringInfo(body);
	pq_startmsgread();
	return pq_getbyte() == RELAY_MESSAGE && pq_getmessage(body, PROOF_MESSAGE_MAX) == 0;
}

static Claim *authenticate_secondary(Port *port)
{
	Channel channel = {send_to_secondary, receive_from_secondary, NULL, port_ssl(port), NULL};
	Claim *claim = palloc(sizeof(Claim));
	const List *options = port->guc_options;

	if (list_length(options) < 2 || strcmp(linitial(options), RELAY_PARAMETER) != 0 ||
		strcmp(lsecond(options), RELAY_PROTOCOL) != 0)
		ereport(FATAL,
				(errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
				 errmsg("role \"%s\" is reserved for relaying sessions to paxoskv.database", RELAY_ROLE)));
	port->guc_options = list_copy_tail(options, 2);
	/* Just after a start, the other node would be taken for a stranger. */
	if (paxos_shared->members.view.config.n_members == 0)
		ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
						errmsg("node %d is not serving as the primary", paxoskv_node_id)));
	if (!proof_receive_claim(&channel, claim))
		ereport(FATAL,
				(errcode(ERRCODE_SQLSERVER_REJECTED_ESTABLISHMENT_OF_SQLCONNECTION),
				 errmsg("could not authenticate the relaying node"),
				 errdetail("%s", channel.refusal ? channel.refusal : "It did not complete the exchange.")));
	return claim;
}

/* The secondary may have learned of the term before this node has, or before this node has caught up. */
static void bind_to_term(const Claim *claim)
{
	uint64 deadline = request_deadline();

	primary_follow_term(true);
	while (primary_active_term() != claim->term || !term_bind_movable_session())
	{
		if (pg_atomic_read_u64(&primary_board->term) > claim->term ||
			pg_atomic_read_u32(&primary_board->is_retiring) != 0 || request_time_left(deadline) == 0)
			ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
							errmsg("node %d is not serving as the primary", paxoskv_node_id)));
		term_sleep(request_time_left(deadline));
	}
	primary_follow_term(false);
	pg_atomic_write_u32(&primary_own_backend()->relay_node, claim->node_id);
}

static void check_claim(const Claim *claim)
{
	if (strcmp(claim->role, RELAY_ROLE) == 0 || !is_in_relay_roles(claim->role))
		ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
						errmsg("role \"%s\" is not in paxoskv.relay_roles on the primary, node %d",
							   claim->role, paxoskv_node_id),
						errhint("Give paxoskv.relay_roles the same value on all nodes.")));
	/* A secondary that lags behind may still accept a password that has been changed.  Such a change ends no open session, though. */
	if (!claim->resumes && is_password_method(claim->auth_method) && !claim->is_bootstrap_superuser &&
		(claim->password_hash[0] == '\0' || strcmp(claim->password_hash, hash_password(claim->role)) != 0))
		ereport(FATAL,
				(errcode(ERRCODE_INVALID_PASSWORD),
				 errmsg("password authentication failed for user \"%s\"", claim->role),
				 errdetail_log("The password that the relaying node has accepted is not the current one.")));
}

bool remote_admit(Port *port)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	Claim *claim = authenticate_secondary(port);

	MemoryContextSwitchTo(context);
	if (claim->request != NULL)
	{
		senders_admit(port, claim->node_id, claim->request);
		if (strcmp(claim->request, PROBE_REQUEST) != 0)
			return false;
		prober_admit_peer();
		return true;
	}
	if (am_walsender)
		elog(FATAL, "cannot relay a replication connection");
	bind_to_term(claim);
	AcceptInvalidationMessages();
	check_claim(claim);
	/* InitPostgres() holds a pointer to this string, which is as long as a name can be. */
	strlcpy(port->user_name, claim->role, sizeof(RELAY_ROLE));
	compat_set_authenticated_identity(port, claim->authn_id[0] != '\0' ? claim->authn_id : NULL,
									  (UserAuth) Min(claim->auth_method, USER_AUTH_LAST));
	received_claim = claim;
	return true;
}

/* ---------------------------------------------------------------- the session */

/* PostgreSQL has applied these to the connection between the nodes, but they are meant for the client's. */
static void pass_on_tcp_settings(bool is_login)
{
	static int reported[4];
	const int settings[] = {tcp_keepalives_idle, tcp_keepalives_interval, tcp_keepalives_count,
							tcp_user_timeout};
	StringInfoData report;

	if (!is_login && memcmp(settings, reported, sizeof(settings)) == 0)
		return;
	memcpy(reported, settings, sizeof(settings));
	link_set_keepalives(MyProcPort->sock);
	if (is_login)
		return;
	initStringInfo(&report);
	pq_sendbyte(&report, REPORT_TCP_SETTINGS);
	for (int i = 0; i < (int) lengthof(settings); i++)
		pq_sendint32(&report, settings[i]);
	replies_send(RELAY_MESSAGE, report.data, (size_t) report.len);
	pfree(report.data);
}

/* An error disables all timers. */
static bool before_reply(char type, const char *body, size_t length)
{
	if (type == REPLY_READY_FOR_QUERY && (readies > 1 || !received_claim->resumes))
		pass_on_tcp_settings(false);
	if (type == REPLY_READY_FOR_QUERY || type == REPLY_ERROR)
		link_watch(MyProcPort->sock);
	return true;
}

static void receive_state(void)
{
	StringInfoData state;

	while (!replies_wait_for_client(-1))
		continue;
	initStringInfo(&state);
	HOLD_CANCEL_INTERRUPTS();
	pq_startmsgread();
	if (pq_getbyte() != RELAY_MESSAGE || pq_getmessage(&state, PQ_LARGE_MESSAGE_LIMIT) != 0)
		proc_exit(0);
	(void) pq_getmsgint64(&state); /* the term, which the claim has had too */
	gate_await_keys();
	session_resume(&state, true);
}

/* Closing a socket that has unread input would reset the connection, and the relay could lose the last replies. */
pg_noreturn static void park(void)
{
	char bytes[UNREAD_BYTES_MAX];
	uint64 exit_ms = clock_ms() + EXIT_DELAY_MS + (uint64) MyProcPid * 37 % (2 * EXIT_DELAY_MS);

	session_park();
	whereToSendOutput = DestNone;
	while (secure_read(MyProcPort, bytes, sizeof(bytes)) > 0)
		continue;
	HOLD_CANCEL_INTERRUPTS();
	link_unwatch();
	/* Even a disabled timer sets the latch once more.  If the primary comes back here, its sessions need the connection slots. */
	while (request_time_left(exit_ms) > 0 && !term_is_ours())
		term_sleep(Min(request_time_left(exit_ms), EXIT_POLL_MS));
	proc_exit(0);
}

static void after_ready(void)
{
	if (++readies == 1 && received_claim->resumes)
		receive_state();
	else if (!session_await_request())
		park();
}

/* The login has gone by names, which the relay's node has looked up in catalogs that may be outdated. */
static void report_identity(void)
{
	const uint32 oids[] = {pg_hton32(MyDatabaseId), pg_hton32(GetAuthenticatedUserId())};
	char report[1 + sizeof(oids)] = {REPORT_IDENTITY};

	memcpy(report + 1, oids, sizeof(oids));
	replies_send(RELAY_MESSAGE, report, sizeof(report));
}

bool remote_begin_session(void)
{
	if (received_claim == NULL)
		return false;
	primary_note_routed_session();
	/* check_claim() has not compared that role's password. */
	if (received_claim->is_bootstrap_superuser && GetAuthenticatedUserId() != BOOTSTRAP_SUPERUSERID)
		ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
						errmsg("role \"%s\" is no longer the bootstrap superuser", received_claim->role),
						errdetail("The relaying node has not replayed the renaming of that role yet."),
						errhint("Retry, or connect to the primary.")));
	pass_on_tcp_settings(true);
	replies_set_gate(before_reply);
	report_identity();
	session_track(ticket_issue(received_claim->procno), received_claim->pid,
				  received_claim->resumes ? START_RESUMED : START_NEW, after_ready);
	return true;
}
