/*
 * sleep.c - pauses between retries.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"

#include "pg_compat.h"
#include "store/shards/state/state.h"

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
