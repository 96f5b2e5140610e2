/*
 * wait.c - waiting until leases change, and waking who ends them.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"

#include "pg_compat.h"
#include "libs/command/leases.h"
#include "store/leases/wait.h"
#include "store/shared/clock.h"
#include "store/shared/watchers.h"

/* How often a node looks that keeps no changes. */
#define POLL_MS 100
/* Where a wait ends before its time, because of statement_timeout, the next one begins that much later. */
#define NAP_MS 5

static const TextArgument partition = {LEASES_PARTITION, sizeof(LEASES_PARTITION) - 1};

void lease_nap(uint64 ms)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, (long) ms,
					 compat_wait_event("PaxoskvLease"));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}

void lease_wait_begin(LeaseWait *wait, const char *prefix)
{
	WatchBytes watched = {prefix, (uint32) strlen(prefix)};

	wait->polls = watch_ring() == NULL;
	if (!wait->polls)
		watch_wait_begin(&wait->watch, &(WatchedKeys){{partition.data, partition.length}, &watched, 1},
						 client_can_hide_snapshot(client_running_plan()));
}

void lease_wait(LeaseWait *wait, uint64 until)
{
	uint64 now = clock_ms();

	if (now >= until)
		return;
	if (wait->polls)
		lease_nap(Min(until - now, POLL_MS));
	else if (!watch_wait(&wait->watch, until) && clock_ms() + NAP_MS < until)
		lease_nap(NAP_MS);
}

void lease_wait_end(LeaseWait *wait)
{
	if (!wait->polls)
		watch_wait_end(&wait->watch);
}

/* The lease keeper sleeps as one who watches all leases, or only LEASES_LET_GO. */
void lease_wake(void)
{
	WatchHead head = {
		.kind = WATCH_PUT, .partition_length = partition.length, .key_length = strlen(LEASES_LET_GO)};

	watchers_call(&head, partition.data, LEASES_LET_GO);
}
