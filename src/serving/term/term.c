/*
 * term.c - a session's side of the term, and the keys in which nodes describe themselves.
 */
#include "postgres.h"

#include "access/transam.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/ipc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/host_port.h"
#include "store/catalog/kv_lookup.h"
#include "store/catalog/policy_rows.h"
#include "store/catalog/system_catalogs.h"
#include "store/client/members.h"
#include "store/client/relation_locks.h"
#include "store/client/request.h"
#include "serving/term/replicator.h"
#include "serving/term/term.h"
#include "store/client/errors.h"
#include "store/engine/engine.h"
#include "store/shared/workers.h"

#define POLL_MS 20

static uint64 session_term = 0;
static uint64 transaction_term = 0;
/* The session stays bound when it transfers the primary, because it was bound at login. */
static bool is_bound_for_good = false;

/* ---------------------------------------------------------------- sessions */

static void unbind(int code, Datum argument)
{
	session_term = 0;
	(void) pg_atomic_exchange_u32(&primary_own_backend()->pid, 0);
	pg_atomic_write_u32(&primary_own_backend()->relay_node, 0);
	pg_atomic_write_u32(&primary_own_backend()->phase, SESSION_FIXED);
	pg_atomic_write_u32(&primary_own_backend()->pin, PIN_NONE);
	pg_atomic_write_u32(&primary_own_backend()->is_awaited, 0);
	for (int i = 0; i < TOLD_PIDS; i++)
		pg_atomic_write_u32(&primary_own_backend()->told_pids[i], 0);
}

/* M40: a session that is on its way to an idle point must be able to finish its transaction. */
static bool is_stopped_by_drain(void)
{
	uint32 drain = pg_atomic_read_u32(&primary_board->is_draining);

	return drain == DRAIN_WRITERS ||
		   (drain == DRAIN_SESSIONS &&
			(session_term == 0 || pg_atomic_read_u32(&primary_own_backend()->phase) != SESSION_BUSY));
}

/* See primary_end_term() for why the term is read again after registering. */
static bool bind_session(bool ignores_drain)
{
	static bool is_registered = false;
	uint64 term = primary_active_term();

	if (term == 0 || (is_stopped_by_drain() && !ignores_drain))
		return false;
	if (!is_registered)
		before_shmem_exit(unbind, (Datum) 0);
	is_registered = true;
	(void) pg_atomic_exchange_u32(&primary_own_backend()->pid, (uint32) MyProcPid);
	if (session_term == 0)
		session_term = term;
	return primary_active_term() == session_term;
}

static bool bind_for_good(SessionPhase phase)
{
	(void) pg_atomic_exchange_u32(&primary_own_backend()->phase, phase);
	is_bound_for_good = bind_session(phase == SESSION_SPARED);
	if (!is_bound_for_good)
		unbind(0, (Datum) 0);
	return is_bound_for_good;
}

bool term_bind_session(void)
{
	return bind_for_good(SESSION_FIXED);
}

/*
 * M40: a login does not wait for a drain, because clients limit its duration.  The session is held at its first idle point instead, and the
 * end of the term spares it until then.  A login trigger would run statements before that point.
 */
bool term_bind_movable_session(void)
{
	return bind_for_good(compat_has_login_triggers() ? SESSION_BUSY : SESSION_SPARED);
}

uint64 term_of_session(void)
{
	return session_term;
}

void term_leave(void)
{
	unbind(0, (Datum) 0);
}

bool term_lasts(uint64 term)
{
	return (paxoskv_physical ? pg_atomic_read_u64(&primary_board->claimed_term) : primary_active_term()) ==
		   term;
}

static pg_noinline bool await_lease(void)
{
	uint64 deadline = request_deadline();

	while (primary_active_term() != session_term && term_lasts(session_term) &&
		   request_time_left(deadline) > 0)
		term_sleep(POLL_MS);
	return primary_active_term() == session_term;
}

void term_check_session(void)
{
	if (session_term == 0)
		return;
	if (pg_atomic_read_u32(&primary_own_backend()->phase) == SESSION_SPARED)
		(void) pg_atomic_exchange_u32(&primary_own_backend()->phase, SESSION_BUSY);
	if (primary_active_term() == session_term || await_lease())
		return;
	/* The last schema is no longer replicated, and this node's copy is as good as any. */
	if (pg_atomic_read_u64(&primary_board->term) == 0)
	{
		unbind(0, (Datum) 0);
		return;
	}
	ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN),
					errmsg("terminating connection because this node is no longer the primary"),
					errhint("Reconnect, and repeat the transaction.")));
}

bool term_is_ours(void)
{
	return pg_atomic_read_u64(&primary_board->claimed_term) != 0;
}

void term_unbind_session(void)
{
	PrimaryBackend *own = primary_own_backend();
	bool can_move = pg_atomic_read_u32(&own->pin) == PIN_NONE && !compat_in_transaction_block();

	if (!is_bound_for_good)
		unbind(0, (Datum) 0);
	else if (pg_atomic_read_u32(&own->phase) == SESSION_BUSY)
		pg_atomic_write_u32(&own->phase, can_move ? SESSION_SPARED : SESSION_FIXED);
}

void term_sleep(long timeout_ms)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, timeout_ms,
					 compat_wait_event("PaxoskvPrimary"));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}

void term_wait_for_change(void)
{
	(void) ConditionVariableTimedSleep(&primary_board->changed_cv, POLL_MS,
									   compat_wait_event("PaxoskvPrimary"));
}

/* ---------------------------------------------------------------- transactions */

/* The keeper records a term that it has won before it resets the flag, so callers read them in the opposite order. */
static bool is_claiming(void)
{
	bool is_set = pg_atomic_read_u32(&primary_board->is_claiming) != 0;

	pg_read_barrier();
	return is_set;
}

static bool may_become_primary(void)
{
	if (RecoveryInProgress())
		return false;
	return is_claiming() || term_is_ours() || pg_atomic_read_u32(&primary_board->is_loaded) == 0 ||
		   primary_read_view().primary_id == (uint32) paxoskv_node_id;
}

pg_noreturn static void refuse_on_secondary(const char *what)
{
	uint32 primary_id = primary_read_view().primary_id;

	ereport(
		ERROR,
		(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errmsg("cannot %s on a secondary", what),
		 primary_id != 0 && primary_id != (uint32) paxoskv_node_id
			 ? errdetail("Only the primary, node %u, can change replicated schemas and roles.", primary_id)
			 : errdetail("The cluster has no primary at the moment."),
		 errhint("Connect to the primary, or add the role to paxoskv.relay_roles. To create a schema, role "
				 "or extension on this node only, set paxoskv.new_objects to \"local\".")));
}

/* Whether a writer of the term is waiting for our locks, directly or behind other transactions. */
static bool blockers_delay_writer(void)
{
	MemoryContext memory =
		AllocSetContextCreate(CurTransactionContext, "paxoskv blockers", ALLOCSET_SMALL_SIZES);
	MemoryContext context = MemoryContextSwitchTo(memory);
	List *pids = NIL;
	bool found;

	for (int i = 0; i < MaxBackends; i++)
		if (pg_atomic_read_u32(&primary_board->backends[i].is_writing) != 0 &&
			GetPGProcByNumber(i)->waitLock != NULL)
			pids = lappend_int(pids, GetPGProcByNumber(i)->pid);
	for (int i = 0; i < list_length(pids); i++)
		pids = list_concat_unique_int(pids, blockers_of(list_nth_int(pids, i)));
	found = list_member_int(pids, MyProcPid);
	MemoryContextSwitchTo(context);
	MemoryContextDelete(memory);
	return found;
}

/*
 * The deadlock detector cannot see a cycle that passes through the drain.  Once the drain waits only for writers, other waiters do not
 * count, or clients that take turns with a lock would keep it from ending.
 */
static bool drain_needs_our_locks(void)
{
	return pg_atomic_read_u32(&primary_board->is_draining) == DRAIN_SESSIONS ? blockers_have_waiters()
																			 : blockers_delay_writer();
}

static bool try_begin_write(void)
{
	bool ignores_drain;

	term_check_session();
	ignores_drain = is_stopped_by_drain() && drain_needs_our_locks();
	primary_set_writing(true);
	if (bind_session(ignores_drain))
		return true;
	primary_set_writing(false);
	return false;
}

uint64 term_begin_write(const char *what)
{
	uint64 deadline = 0;

	if (transaction_term != 0)
		return transaction_term;
	if (worker_kind != WORKER_OTHER)
		ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errmsg("cannot %s during replay", what)));
	while (!try_begin_write())
	{
		/* The term keeper limits a drain.  If it gives up the transfer, this node is still the primary. */
		if (deadline == 0 || primary_active_term() != 0)
			deadline = request_deadline();
		if (!may_become_primary() || request_time_left(deadline) <= 0)
			refuse_on_secondary(what);
		term_wait_for_change();
	}
	ConditionVariableCancelSleep();
	Assert(session_term != 0);
	transaction_term = session_term;
	return transaction_term;
}

bool term_await_claim(void)
{
	if (worker_kind == WORKER_OTHER && is_claiming())
	{
		uint64 deadline = request_deadline();

		while (is_claiming() && request_time_left(deadline) > 0)
			term_wait_for_change();
		ConditionVariableCancelSleep();
		if (request_time_left(deadline) <= 0 && !term_is_ours())
			refuse_on_secondary("change replicated objects");
	}
	return term_is_ours();
}

bool term_await(void)
{
	uint64 deadline;

	if (transaction_term != 0 || primary_active_term() != 0)
		return true;
	deadline = request_deadline();
	while (primary_active_term() == 0 && may_become_primary() && request_time_left(deadline) > 0)
		term_wait_for_change();
	ConditionVariableCancelSleep();
	return primary_active_term() != 0;
}

uint64 term_of_transaction(void)
{
	return transaction_term;
}

void term_end_write(void)
{
	PrimaryBackend *own;

	if (transaction_term == 0)
		return;
	own = primary_own_backend();
	transaction_term = 0;
	primary_set_writing(false);
	/* A session that can move is awaited until its idle point. */
	if (pg_atomic_read_u32(&own->phase) != SESSION_BUSY || pg_atomic_read_u32(&own->pin) > PIN_UNREPORTED)
		pg_atomic_write_u32(&own->is_awaited, 0);
	if (primary_active_term() == 0 || pg_atomic_read_u32(&primary_board->is_draining) != 0)
	{
		primary_wake(TERM_KEEPER);
		primary_wake(REPLAY_WORKER);
	}
}

/* ---------------------------------------------------------------- beginning a term */

bool term_activate(uint64 term)
{
	uint64 ceiling = primary_read_view().xid_ceiling;

	if (U64FromFullTransactionId(ReadNextFullTransactionId()) < ceiling)
		return false;
	pg_atomic_write_u64(&primary_board->xid_floor, ceiling);
	primary_note_promotion();
	(void) pg_atomic_exchange_u64(&primary_board->active_term, term);
	/* The term may have ended meanwhile, and then whoever ended it may not have seen it active. */
	if (pg_atomic_read_u64(&primary_board->claimed_term) != term)
	{
		pg_atomic_write_u64(&primary_board->active_term, 0);
		return false;
	}
	ConditionVariableBroadcast(&primary_board->changed_cv);
	primary_wake_followers();
	ereport(LOG, (errmsg("paxoskv node %d is the primary in term " UINT64_FORMAT, paxoskv_node_id, term)));
	return true;
}

static void withdraw_wish(int code, Datum argument)
{
	pg_atomic_fetch_sub_u32(&primary_board->is_wanted, 1);
}

static void check_not_replica(void)
{
	MembersView *view = palloc(sizeof(MembersView));

	client_copy_members(view);
	if (declared_options(&view->declared, (uint32) paxoskv_node_id)->replica)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("a replica cannot become the primary"),
						errhint("Connect to a voter; paxoskv.nodes lists them.")));
}

void term_claim_first(void)
{
	uint64 deadline = request_deadline();

	if (pg_atomic_read_u64(&primary_board->term) == 0)
		check_not_replica();
	pg_atomic_fetch_add_u32(&primary_board->is_wanted, 1);
	PG_ENSURE_ERROR_CLEANUP(withdraw_wish, (Datum) 0);
	{
		shmem_wake_consensus();
		while (pg_atomic_read_u64(&primary_board->term) == 0 && request_time_left(deadline) > 0)
			term_wait_for_change();
		ConditionVariableCancelSleep();
	}
	PG_END_ENSURE_ERROR_CLEANUP(withdraw_wish, (Datum) 0);
	withdraw_wish(0, (Datum) 0);
	if (pg_atomic_read_u64(&primary_board->term) == 0)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node could not become the primary within paxoskv.commit_timeout"),
			 errhint("Check that a majority of the nodes is reachable, and that max_worker_processes leaves "
					 "room for two more workers.")));
}

bool term_node_is_live(uint32 node_id)
{
	MembersView *view = palloc(sizeof(MembersView));
	bool is_live = false;

	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
		is_live |= view->config.members[i].node_id == node_id && view->servers[i].live;
	pfree(view);
	return is_live;
}

bool term_node_is_unwanted(uint32 node_id)
{
	const struct declared_set *declared = &paxos_shared->members.declared;
	const struct declared_node *node;
	bool is_unwanted;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	node = declared_find(declared, node_id);
	is_unwanted = (node != NULL && !node->wanted) || declared_options(declared, node_id)->replica;
	LWLockRelease(paxos_shared->status_lock);
	return is_unwanted;
}

bool term_node_is_wanted_as_voter(uint32 node_id)
{
	const struct declared_set *declared = &paxos_shared->members.declared;
	const struct declared_node *node;
	bool is_wanted;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	node = declared_find(declared, node_id);
	is_wanted = node != NULL && node->wanted && !declared_options(declared, node_id)->replica;
	LWLockRelease(paxos_shared->status_lock);
	return is_wanted;
}

/* ---------------------------------------------------------------- keys */

char *term_read_key(const char *key)
{
	uint64 revision;
	char *value;

	PushActiveSnapshot(GetLatestSnapshot());
	value = lookup_text(MEMBERS_PARTITION, key, &revision);
	PopActiveSnapshot();
	return value;
}

struct operation term_put(const char *key, const char *value)
{
	return policy_operation(value != NULL ? OPERATION_PUT : OPERATION_DELETE, key, value);
}

struct operation term_check(const char *key, uint64 revision, char operand[PRECONDITION_NUMBER_BYTES])
{
	struct operation check = policy_operation(OPERATION_CHECK, key, NULL);

	condition_set_number(&check, PRECONDITION_REVISION, COMPARE_EQUAL, revision, operand);
	return check;
}

/* ---------------------------------------------------------------- what nodes say about themselves (M18) */

char *term_node_fact(uint32 node_id, NodeFact fact)
{
	char *line = term_read_key(psprintf(PRIMARY_KEY_NODE "%u", node_id));

	for (NodeFact skipped = 0; line != NULL && skipped < fact; skipped++)
		if ((line = strchr(line, '\n')) != NULL)
			line++;
	return line == NULL ? NULL : pnstrdup(line, strcspn(line, "\n"));
}

bool term_node_has_fact(uint32 node_id, NodeFact fact, const char *value)
{
	const char *published = term_node_fact(node_id, fact);

	return published != NULL && strcmp(published, value) == 0;
}

char *term_own_sql_address(void)
{
	MembersView *view = palloc(sizeof(MembersView));

	if (paxoskv_sql_address[0] != '\0')
		return paxoskv_sql_address;
	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const char *address = view->config.members[i].address;
		const char *port = host_port_parse(address).port;

		if (view->config.members[i].node_id == (uint32) paxoskv_node_id && port != NULL)
			return psprintf("%.*s%d", (int) (port - address), address, PostPortNumber);
	}
	return "";
}

#define OWN_EXTENSIONS                                                                                       \
	"SELECT string_agg(format(' %s=%s ', name, default_version), '' ORDER BY name) FROM "                    \
	"pg_available_extensions"

char *term_describe_node(void)
{
	bool is_stopped = primary_cannot_replay();

	return psprintf("%s\n%s\n%d\n%s\n%s\n" OWN_COMPRESSION "\nrounds\n%s", term_own_sql_address(),
					is_stopped ? "stopped" : "ok", PG_MAJORVERSION_NUM, catalog_locale(),
					(char *) linitial(catalog_query(OWN_EXTENSIONS, NULL)),
					primary_read_replay_error()[0] != '\0' ? "failing" : "working");
}

/* ---------------------------------------------------------------- transfers */

PG_FUNCTION_INFO_V1(paxos_transfer_primary);

Datum paxos_transfer_primary(PG_FUNCTION_ARGS)
{
	client_require_preloaded();
	client_require_database();
	/* In physical mode a standby can ask for a transfer too, although its transactions are read-only. */
	if (paxoskv_physical && RecoveryInProgress())
		client_check_session_may_write("paxos_transfer_primary()");
	else
		client_check_may_write("paxos_transfer_primary()");
	if (PG_ARGISNULL(0))
		ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
						errmsg("parameter \"%s\" must not be null", "node_id")));
	if (!paxoskv_physical)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("this cluster has no primary"),
				 errdetail("Only a cluster in physical mode has one."),
				 errhint("To choose the leader of the log, use paxos_transfer_leader().")));
	PG_RETURN_INT64((int64) replicator->transfer((uint32) PG_GETARG_INT32(0)));
}
