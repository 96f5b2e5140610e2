/*
 * sleep.c - pauses between retries, and the steps at which tests can suspend a process.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/latch.h"
#include "utils/guc.h"
#include "utils/wait_event.h"

#include "pg_compat.h"
#include "store/shards/state/state.h"
#include "store/shared/settings.h"

void shard_sleep(long microseconds)
{
	if (microseconds < 2000)
		pg_usleep(microseconds);
	else
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, microseconds / 1000,
						 compat_wait_event("PaxoskvShard"));
		ResetLatch(MyLatch);
	}
	CHECK_FOR_INTERRUPTS();
}

/* The setting can list several steps, and no name of a step contains another. */
static bool is_suspended_at(const char *step)
{
	return strstr(paxoskv_shard_suspend_at, step) != NULL;
}

void shard_suspend_at(const char *step)
{
	if (!is_suspended_at(step))
		return;
	ereport(LOG, (errmsg("paxoskv is suspended at step \"%s\"", step)));
	while (is_suspended_at(step))
	{
		shard_sleep(20 * 1000L);
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
	}
}
