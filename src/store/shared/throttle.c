/*
 * throttle.c - see throttle.h.
 *
 * A lower priority would not do.  Each PostgreSQL process has a session of its own, and Linux's autogroup scheduling ignores nice
 * values between sessions.  Nor would it reach the processes that carry the data onward, which use about as much CPU time.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/latch.h"

#include "pg_compat.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/throttle.h"

#define SLICE_MS 20
/* The transfer's own processes compete for the CPUs too, so that alone is not enough: the log must also advance by this rate. */
#define BUSY_SLOTS_PER_SECOND 100

typedef struct Sample
{
	uint64 at_ms;
	uint64 chosen;
	uint64 running_ns;
	uint64 waiting_ns; /* on a run queue */
} Sample;

/* Where the kernel has no such file, both times stay zero, and nothing is throttled. */
static Sample take_sample(void)
{
	Sample sample = {.at_ms = clock_ms(), .chosen = pg_atomic_read_u64(&paxos_shared->chosen_slot)};
	FILE *file = AllocateFile("/proc/self/schedstat", "r");
	char line[80];

	if (file == NULL)
		return sample;
	if (fgets(line, sizeof(line), file) != NULL)
	{
		char *rest;

		sample.running_ns = strtou64(line, &rest, 10);
		sample.waiting_ns = strtou64(rest, NULL, 10);
	}
	FreeFile(file);
	return sample;
}

static bool has_competed(const Sample *start, const Sample *end)
{
	return (end->waiting_ns - start->waiting_ns) * 10 > end->running_ns - start->running_ns &&
		   (end->chosen - start->chosen) * 1000 >= BUSY_SLOTS_PER_SECOND * (end->at_ms - start->at_ms);
}

void throttle(int pause_factor)
{
	static Sample start;
	uint64 until_ms;
	Sample end;

	if (clock_ms() < start.at_ms + SLICE_MS)
		return;
	end = take_sample();
	until_ms = end.at_ms;
	if (start.at_ms != 0 && has_competed(&start, &end))
		until_ms += pause_factor * Min((end.running_ns - start.running_ns) / 1000000, 2 * SLICE_MS);
	for (uint64 now_ms = end.at_ms; now_ms < until_ms; now_ms = clock_ms())
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, (long) (until_ms - now_ms),
						 compat_wait_event("PaxoskvThrottle"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
	start = take_sample();
}
