/*
 * login.c - decides where a session runs, and admits relayed sessions on the primary (M22, M23).
 *
 * A session is routed when its startup transaction is about to commit.  By then PostgreSQL has applied everything that this
 * node has to say about the client: pg_hba.conf, LOGIN, CONNECT, connection limits, reserved slots and startup options.  The
 * backend is also visible in pg_stat_activity, and can read which roles are replicated.  No hook runs later.
 *
 * On the primary, ClientAuthentication_hook replaces the relay role's name by that of the client's role before PostgreSQL looks
 * it up.  The same checks then run again, and the session has no other identity that RESET SESSION AUTHORIZATION could restore.
 */
#include "postgres.h"

#include <openssl/sha.h>

#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "libpq/crypt.h"
#include "pgstat.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/ps_status.h"
#include "utils/varlena.h"

#include "pg_compat.h"
#include "client/members.h"
#include "client/request.h"
#include "primary/objects.h"
#include "primary/relay/dial.h"
#include "primary/relay/forward.h"
#include "primary/relay/relay.h"
#include "primary/relay_role.h"
#include "primary/term/term.h"
#include "shared/clock.h"
#include "shared/settings.h"

#define POLL_MS 20
#define RETRY_MAX_MS 500
/* An attempt gets this long even if paxoskv.commit_timeout leaves less. */
#define ATTEMPT_MIN_MS 1000
#define PROOF_MESSAGE_MAX (64 * 1024)

static bool is_logging_in = false;
/* On the primary: what the secondary has said about this session, or NULL if the client is connected directly. */
static Claim *received_claim = NULL;

/* ---------------------------------------------------------------- roles */

static bool is_in_relay_roles(const char *name)
{
	Oid role = get_role_oid(name, true);
	List *entries;
	ListCell *cell;

	if (!OidIsValid(role) || !SplitGUCList(pstrdup(paxoskv_relay_roles), ',', &entries))
		return false;
	foreach (cell, entries)
	{
		const char *entry = lfirst(cell);
		Oid group = entry[0] == '+' ? get_role_oid(entry + 1, true) : InvalidOid;

		if (OidIsValid(group) ? is_member_of_role_nosuper(role, group) : strcmp(entry, name) == 0)
			return true;
	}
	return false;
}

/*
 * Local roles of two nodes are different roles, even if they have the same name.  The exception is the bootstrap superuser, who
 * can read the node's credentials anyway.
 */
static void require_shared_role(const char *name, bool is_bootstrap_superuser)
{
	if (is_bootstrap_superuser ? GetAuthenticatedUserId() == BOOTSTRAP_SUPERUSERID
							   : objects_contain(LISTED_ROLE, name))
		return;
	ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
					errmsg("cannot relay a session of role \"%s\", which is local to node %d", name,
						   paxoskv_node_id),
					errhint("Use a replicated role, or connect with the option paxoskv.relay=off.")));
}

/* Returns "" if the role has no valid password. */
static const char *hash_password(const char *role)
{
	const char *reason;
	const char *verifier = get_role_password(role, &reason);
	uint8 hash[SHA256_DIGEST_LENGTH];
	char *text = palloc0(2 * sizeof(hash) + 1);

	if (verifier == NULL)
		return text;
	if (SHA256((const uint8 *) verifier, strlen(verifier), hash) == NULL)
		elog(FATAL, "could not compute a hash");
	(void) hex_encode((const char *) hash, sizeof(hash), text);
	return text;
}

static bool is_password_method(int method)
{
	return method == uaPassword || method == uaMD5 || method == uaSCRAM;
}

/* ---------------------------------------------------------------- on the primary */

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
		strcmp(lsecond(options), RELAY_PROTOCOL) != 0 || am_walsender ||
		strcmp(port->database_name, paxoskv_database) != 0)
		ereport(FATAL,
				(errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
				 errmsg("role \"%s\" is reserved for relaying sessions to paxoskv.database", RELAY_ROLE)));
	/* The exchange reads the node's credentials, which nobody should be able to cause where the relay is not in use. */
	if (paxoskv_relay_roles[0] == '\0')
		ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
						errmsg("no role is in paxoskv.relay_roles on the primary, node %d", paxoskv_node_id),
						errhint("Give paxoskv.relay_roles the same value on all nodes.")));
	port->guc_options = list_copy_tail(options, 2);
	if (!proof_receive_claim(&channel, claim))
		ereport(FATAL,
				(errcode(ERRCODE_SQLSERVER_REJECTED_ESTABLISHMENT_OF_SQLCONNECTION),
				 errmsg("could not authenticate the relaying node"),
				 errdetail("%s", channel.refusal ? channel.refusal : "It did not complete the exchange.")));
	return claim;
}

/* The secondary may have learned of the term before this node has, or before this node has caught up. */
static void bind_to_term(uint64 term)
{
	uint64 deadline = request_deadline();

	while (primary_active_term() != term || !term_bind_session())
	{
		if (pg_atomic_read_u64(&primary_board->term) > term || request_time_left(deadline) == 0)
			ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
							errmsg("node %d is not serving as the primary", paxoskv_node_id)));
		(void) ConditionVariableTimedSleep(&primary_board->changed_cv, POLL_MS,
										   compat_wait_event("PaxoskvPrimary"));
	}
	ConditionVariableCancelSleep();
	AcceptInvalidationMessages();
}

static void check_claim(const Claim *claim)
{
	if (strcmp(claim->role, RELAY_ROLE) == 0 || !is_in_relay_roles(claim->role))
		ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
						errmsg("role \"%s\" is not in paxoskv.relay_roles on the primary, node %d",
							   claim->role, paxoskv_node_id),
						errhint("Give paxoskv.relay_roles the same value on all nodes.")));
	/* A secondary that lags behind may still accept a password that has been changed. */
	if (is_password_method(claim->auth_method) && !claim->is_bootstrap_superuser &&
		(claim->password_hash[0] == '\0' || strcmp(claim->password_hash, hash_password(claim->role)) != 0))
		ereport(FATAL,
				(errcode(ERRCODE_INVALID_PASSWORD),
				 errmsg("password authentication failed for user \"%s\"", claim->role),
				 errdetail_log("The password that the relaying node has accepted is not the current one.")));
}

/* Otherwise the sessions of a secondary that has vanished would keep their locks for hours. */
static void set_keepalive_defaults(void)
{
	SetConfigOption("tcp_keepalives_idle", CppAsString2(KEEPALIVE_SECONDS), PGC_USERSET,
					PGC_S_DYNAMIC_DEFAULT);
	SetConfigOption("tcp_keepalives_interval", CppAsString2(KEEPALIVE_SECONDS), PGC_USERSET,
					PGC_S_DYNAMIC_DEFAULT);
	SetConfigOption("tcp_keepalives_count", CppAsString2(KEEPALIVE_PROBES), PGC_USERSET,
					PGC_S_DYNAMIC_DEFAULT);
}

static void admit_relayed_session(Port *port)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	Claim *claim = authenticate_secondary(port);

	MemoryContextSwitchTo(context);
	bind_to_term(claim->term);
	check_claim(claim);
	/* InitPostgres() holds a pointer to this string, which is as long as a name can be. */
	strlcpy(port->user_name, claim->role, sizeof(RELAY_ROLE));
	compat_set_authenticated_identity(port, claim->authn_id[0] != '\0' ? claim->authn_id : NULL,
									  (UserAuth) Min(claim->auth_method, USER_AUTH_LAST));
	set_keepalive_defaults();
	received_claim = claim;
}

/* ---------------------------------------------------------------- on the client's node */

/* Taken right after authentication, before a change of the password can become visible. */
static const char *own_password_hash = "";

pg_noreturn static void become_relay(Link *link, uint32 primary_id)
{
	char activity[64];

	ConditionVariableCancelSleep();
	/* This process never returns to the commit that called it, so it commits here, which also releases the snapshot. */
	CommitTransactionCommand();
	SetProcessingMode(NormalProcessing);
	snprintf(activity, sizeof(activity), "relayed to node %u", primary_id);
	set_ps_display(activity);
	pgstat_report_connect(MyDatabaseId);
	pgstat_report_activity(STATE_IDLE, activity);
	forward_session(link);
}

/* Returns only if the attempt has failed, with the reason. */
static const char *try_relay(const TermView *view, uint64 deadline)
{
	const char *authn_id = compat_authenticated_identity(MyProcPort);
	Link link = {.term = view->term, .deadline = Max(deadline, clock_ms() + ATTEMPT_MIN_MS)};
	Claim claim = {.term = view->term,
				   .role = MyProcPort->user_name,
				   .is_bootstrap_superuser = GetAuthenticatedUserId() == BOOTSTRAP_SUPERUSERID,
				   .password_hash = own_password_hash,
				   .auth_method = MyProcPort->hba->auth_method,
				   .authn_id = authn_id != NULL ? authn_id : ""};

	require_shared_role(claim.role, claim.is_bootstrap_superuser);
	if (dial_primary(&link, view, &claim))
		become_relay(&link, view->primary_id);
	return psprintf("The primary is node %u at %s. %s", view->primary_id, view->address, link.failure);
}

/* Until the apply worker has started, only the tables can tell. */
static bool is_primary_mode(void)
{
	if (pg_atomic_read_u32(&primary_board->is_loaded) != 0)
		return pg_atomic_read_u64(&primary_board->term) != 0;
	return objects_are_replicated();
}

/* False for a moment after the server has started, until the consensus worker has published the members. */
static bool is_other_member(uint32 node_id)
{
	MembersView *members = palloc(sizeof(MembersView));
	bool is_member = false;

	client_copy_members(members);
	for (uint32 i = 0; i < members->config.n_members; i++)
		is_member |= members->config.members[i].node_id == node_id;
	pfree(members);
	return is_member && node_id != (uint32) paxoskv_node_id;
}

/* Returns only if the session is to run on this node. */
static void route_to_primary(void)
{
	uint64 deadline = request_deadline();
	long retry_ms = POLL_MS;

	while (is_primary_mode() && !term_bind_session())
	{
		TermView view = primary_read_view();
		const char *reason = "The cluster has no primary, or this node cannot reach a majority.";
		long pause_ms = POLL_MS;

		if (is_other_member(view.primary_id))
		{
			reason = try_relay(&view, deadline);
			pause_ms = retry_ms;
			retry_ms = Min(2 * retry_ms, RETRY_MAX_MS);
		}
		/* Clients that give up and retry would otherwise fill all connection slots during a failover. */
		if (!pq_check_connection())
			proc_exit(0);
		if (request_time_left(deadline) == 0)
			ereport(FATAL,
					(errcode(ERRCODE_CANNOT_CONNECT_NOW),
					 errmsg("could not reach a primary within paxoskv.commit_timeout"),
					 errdetail("%s", reason),
					 errhint("Retry, or connect with the option paxoskv.relay=off to read on this node.")));
		ConditionVariablePrepareToSleep(&primary_board->new_term_cv);
		if (pg_atomic_read_u64(&primary_board->term) == view.term)
			(void) ConditionVariableTimedSleep(&primary_board->new_term_cv,
											   Min(pause_ms, request_time_left(deadline)),
											   compat_wait_event("PaxoskvPrimary"));
	}
	ConditionVariableCancelSleep();
}

/* The default gives way to the client's own startup options. */
static void stay_on_this_node(void)
{
	bool is_primary;

	if (!is_primary_mode())
		return;
	is_primary = is_in_relay_roles(MyProcPort->user_name) ? term_bind_session() : primary_active_term() != 0;
	if (!is_primary)
		SetConfigOption("default_transaction_read_only", "on", PGC_USERSET, PGC_S_DATABASE_USER);
}

/* ---------------------------------------------------------------- hooks */

void relay_client_authenticated(Port *port)
{
	if (strcmp(port->user_name, RELAY_ROLE) == 0)
		admit_relayed_session(port);
	else if (am_walsender || strcmp(port->database_name, paxoskv_database) != 0 || RecoveryInProgress())
		return;
	else if (paxoskv_relay_roles[0] != '\0' && is_password_method(port->hba->auth_method))
		own_password_hash = MemoryContextStrdup(TopMemoryContext, hash_password(port->user_name));
	is_logging_in = true;
}

void relay_xact_event(XactEvent event)
{
	if (!is_logging_in || event != XACT_EVENT_PRE_COMMIT)
		return;
	is_logging_in = false;
	if (received_claim != NULL)
		require_shared_role(received_claim->role, received_claim->is_bootstrap_superuser);
	else if (!paxoskv_relay)
		stay_on_this_node();
	else if (paxoskv_relay_roles[0] != '\0' && is_in_relay_roles(MyProcPort->user_name))
		route_to_primary();
}
