/*
 * readiness.c - tells whether this one node can serve clients, and in which role.
 *
 * It is a setting instead of a function, because any role can SHOW that, in any database.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "tcop/pquery.h"
#include "utils/guc.h"

#include "physical/freshness.h"
#include "health/health.h"
#include "health/readiness.h"
#include "store/client/client.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

static bool is_leader(void)
{
	bool result;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	result = paxos_shared->status.leader_id == (uint32) paxoskv_node_id;
	LWLockRelease(paxos_shared->status_lock);
	return result;
}

static const char *show_readiness(void)
{
	/* PostgreSQL 15 also calls this for each scan of pg_settings, which must neither wait nor fail. */
	if (ActivePortal == NULL || ActivePortal->commandTag != CMDTAG_SHOW)
		return "(use SHOW)";
	if (paxos_shared == NULL || !IsTransactionState() || (RecoveryInProgress() && !paxoskv_physical))
		return "unready";
	if (primary_active_term() != 0)
		return "primary";
	if (paxoskv_physical)
		return RecoveryInProgress() && !paxoskv_witness && freshness_is_within_bound() ? "standby"
																					   : "unready";
	if (!client_try_sync(clock_ms() + health_patience_ms()))
		return "unready";
	return is_leader() ? "leader" : "follower";
}

void readiness_define(void)
{
	static char *unused;

	DefineCustomStringVariable("paxoskv.readiness",
							   "Shows whether this node can serve clients, and in which role.", NULL, &unused,
							   "", PGC_INTERNAL, GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE,
							   NULL, NULL, show_readiness);
}
