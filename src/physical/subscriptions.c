/*
 * subscriptions.c - lets a subscription commit without waiting for a majority (U58).
 *
 * Nobody is told of such a commit but the publisher, so the wait moves before the messages to it.  A failover can then lose only
 * transactions that the publisher still has.  It loses the replication origin's progress with them, so they are applied again exactly once.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"
#include "replication/worker_internal.h"
#include "storage/latch.h"
#include "utils/wait_event.h"

#include "physical/senders.h"
#include "physical/subscriptions.h"

#define POLL_MAX_MS 100

static walrcv_send_fn next_send = NULL;

/* A table's first copy also drops a slot at the publisher, and a parallel worker has no connection. */
static bool is_main_worker(void)
{
	return IsLogicalWorker() && !OidIsValid(MyLogicalRepWorker->relid) && LogRepWorkerWalRcvConn != NULL;
}

bool subscription_defers_wait(void)
{
	return is_main_worker() && synchronous_commit < SYNCHRONOUS_COMMIT_REMOTE_FLUSH;
}

static void send_after_majority(WalReceiverConn *connection, const char *message, int length)
{
	if (is_main_worker())
	{
		XLogRecPtr flushed;

		/* This flushes the origin's last commit, which an earlier worker may have made. */
		(void) replorigin_session_get_progress(true);
		flushed = GetFlushRecPtr(NULL);
		for (long pause_ms = 1; !senders_had_quorum(flushed); pause_ms = Min(2 * pause_ms, POLL_MAX_MS))
		{
			(void) WaitLatch(NULL, WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, pause_ms, WAIT_EVENT_SYNC_REP);
			CHECK_FOR_INTERRUPTS();
		}
	}
	next_send(connection, message, length);
}

void subscriptions_install(WalReceiverFunctionsType *functions)
{
	next_send = functions->walrcv_send;
	functions->walrcv_send = send_after_majority;
}
