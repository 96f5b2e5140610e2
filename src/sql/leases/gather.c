/*
 * gather.c - keep-alives that wait a moment for each other.
 *
 * What a command costs the workers is mostly its round, its sync and its transaction, and commands that come together share
 * these.  So where keep-alives are many, each waits for the next of some moments that all nodes have in common, as far as their
 * clocks agree.  A clock that is wrong only makes the crowds smaller.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "shared/clock.h"
#include "sql/leases/gather.h"
#include "sql/leases/grant.h"
#include "sql/leases/wait.h"

/* With fewer leases there is little to share. */
#define MANY_LEASES 1000
/* So many of these moments an election timeout has; the shortest ttl has 60 then. */
#define MOMENTS 20

/* clock_ms() when this connection's last keep-alive was answered. */
static uint64 answered_ms = 0;

/*
 * A short lease is kept alive by a timer, and nobody waits for that.  A long one may be kept alive whenever it is used.  A
 * connection that asks for one after the other has no time to spare.
 */
static bool has_time(const Lease *lease, uint64 step_ms)
{
	return !lease_is_long(lease->terms.ttl_ms) && clock_ms() > answered_ms + step_ms;
}

static void wait_for_moment(uint64 step_ms)
{
	uint64 now = clock_ms();
	uint64 until = now + step_ms - (uint64) (GetCurrentTimestamp() / 1000) % step_ms;

	for (; now < until; now = clock_ms())
		lease_nap(until - now);
}

bool lease_renew_with_others(const Lease *lease)
{
	uint64 step_ms = Max((uint64) paxoskv_election_timeout / MOMENTS, 1);
	bool alive;

	if (lease_count_at_most() >= MANY_LEASES && has_time(lease, step_ms))
		wait_for_moment(step_ms);
	alive = lease_renew(lease, false);
	answered_ms = clock_ms();
	return alive;
}
