/*
 * cluster_clock.h - the replicated clock, by which long leases and keys with a TTL keep their age across restarts (K6, K12).
 */
#ifndef PAXOSKV_LEASES_CLUSTER_CLOCK_H
#define PAXOSKV_LEASES_CLUSTER_CLOCK_H

#include "postgres.h"

#include "store/leases/keeper_cache.h"

typedef struct Marks
{
	struct lease_mark *marks;
	uint32 n;
	uint64 time_ms; /* of their clock */
} Marks;

/* Reads the clock and its marks with the active snapshot. */
extern Marks cluster_clock_read(void);

/*
 * Submits a tick if one is due.  The leader calls this in a turn in which it has seen all signs of life (lease_see()).  "keys_for_ms" says
 * for how long there may have been keys with a TTL or a history, and is 0 if there are none.  Returns true, with the marks, if the tick took effect.
 */
extern bool cluster_clock_tick(KnownLeases *known, struct lease_clock *clock, uint64 keys_for_ms,
							   Marks *marks);

#endif /* PAXOSKV_LEASES_CLUSTER_CLOCK_H */
