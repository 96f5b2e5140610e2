/*
 * term.c - a session's side of the term.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "replication/walsender_private.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "base/host_port.h"
#include "store/client/members.h"
#include "store/client/relation_locks.h"
#include "store/client/request.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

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
	return pg_atomic_read_u64(&primary_board->claimed_term) == term;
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

static bool may_become_primary(void)
{
	if (RecoveryInProgress())
		return false;
	return term_is_ours() || primary_read_view().primary_id == (uint32) paxoskv_node_id;
}

pg_noreturn static void refuse_on_secondary(const char *what)
{
	uint32 primary_id = primary_read_view().primary_id;

	ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errmsg("cannot %s on a secondary", what),
					primary_id != 0 && primary_id != (uint32) paxoskv_node_id
						? errdetail("Only the primary, node %u, accepts writes.", primary_id)
						: errdetail("The cluster has no primary at the moment."),
					errhint("Connect to the primary, or add the role to paxoskv.relay_roles.")));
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

void term_begin_write(const char *what)
{
	uint64 deadline = 0;

	if (transaction_term != 0)
		return;
	while (!try_begin_write())
	{
		/* The steward limits a drain.  If it gives up the transfer, this node is still the primary. */
		if (deadline == 0 || primary_active_term() != 0)
			deadline = request_deadline();
		if (!may_become_primary() || request_time_left(deadline) <= 0)
			refuse_on_secondary(what);
		term_wait_for_change();
	}
	ConditionVariableCancelSleep();
	Assert(session_term != 0);
	transaction_term = session_term;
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
		primary_wake_steward();
}

/* ---------------------------------------------------------------- beginning a term */

bool term_activate(uint64 term)
{
	pg_atomic_write_u64(&primary_board->promoted_ms, boot_clock_ms());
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

/* ---------------------------------------------------------------- the quorum */

uint64 term_quorum_lsn(void)
{
	uint64 lsn;

	LWLockAcquire(SyncRepLock, LW_SHARED);
	lsn = WalSndCtl->lsn[SYNC_REP_WAIT_FLUSH];
	LWLockRelease(SyncRepLock);
	return lsn;
}

/* Nothing has happened yet, so this wait needs no shield. */
void term_await_quorum(uint64 end)
{
	uint64 deadline = request_deadline();

	XLogFlush(end);
	while (term_quorum_lsn() < end)
	{
		if (request_time_left(deadline) == 0)
			ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
							errmsg("an internal command that must precede this statement timed out"),
							errdetail("Nothing was changed."), errhint("Retry the transaction.")));
		term_sleep(1);
	}
}
