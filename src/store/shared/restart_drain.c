/*
 * restart_drain.c - ends the sessions between their transactions before a planned restart.
 *
 * A smart shutdown would wait for idle sessions too, and a fast one interrupts transactions.  So the server first admits no new logins and
 * transactions, and waits for those that are open.  The fast shutdown that follows finds only idle sessions.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/timestamp.h"

#include "base/role_names.h"
#include "store/shared/primary_board.h"
#include "store/shared/restart_drain.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* In units of paxoskv.commit_timeout, as for a transfer. */
#define DRAIN_TIMEOUTS 3
/* A session that has just read a request has no transaction yet. */
#define DRAIN_MIN_MS 50
/* A watch, or a wait for a lock, need never end. */
#define WAITER_GRACE_MS 1000

static TimestampTz begun_at(void)
{
	return (TimestampTz) pg_atomic_read_u64(&paxos_shared->restart_drain_at);
}

bool restart_is_draining(void)
{
	return begun_at() != 0;
}

void restart_drain_begin(void)
{
	(void) pg_atomic_exchange_u64(&paxos_shared->restart_drain_at, (uint64) GetCurrentTimestamp());
	primary_wake_followers();
}

/* A relay has no transaction of its own, but exits once its session is idle. */
static bool is_busy(int procno, bool ignores_waiters)
{
	const volatile PGPROC *process = GetPGProcByNumber(procno);
	uint32 event = shmem_wait_event_of(procno);

	if (pg_atomic_read_u32(&primary_board->backends[procno].follows_term) != 0)
		return true;
	if (!LocalTransactionIdIsValid(compat_local_transaction_id(process)))
		return false;
	return !ignores_waiters || TransactionIdIsValid(process->xid) ||
		   (event != (PG_WAIT_LOCK | LOCKTAG_ADVISORY) && event != compat_wait_event("PaxoskvWatch") &&
			event != compat_wait_event("PaxoskvLease"));
}

bool restart_drain_is_done(void)
{
	int64 elapsed_ms = (GetCurrentTimestamp() - begun_at()) / 1000;

	if (elapsed_ms < 0 || elapsed_ms >= DRAIN_TIMEOUTS * (int64) paxoskv_commit_timeout)
		return true;
	/* The processes of clients come first. */
	for (int i = 0; i < MaxConnections; i++)
		if (is_busy(i, elapsed_ms >= WAITER_GRACE_MS))
			return false;
	return elapsed_ms >= DRAIN_MIN_MS;
}

/* With this SQLSTATE, a driver tries its next host. */
void restart_drain_check_login(const char *role)
{
	if (restart_is_draining() && !am_walsender && strcmp(role, RELAY_ROLE) != 0)
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW), errmsg("node %d is about to restart", paxoskv_node_id),
				 errhint("Connect to another node.")));
}

void restart_drain_end_session(void)
{
	ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN),
					errmsg("terminating connection because node %d is about to restart", paxoskv_node_id),
					errdetail("No transaction was interrupted."), errhint("Reconnect to any node.")));
	pg_unreachable();
}

void restart_drain_check_statement(void)
{
	if (restart_is_draining() && MyBackendType == B_BACKEND &&
		GetCurrentTransactionStartTimestamp() > begun_at())
		restart_drain_end_session();
}
