/*
 * tick.h - the leader's lease keeper writes down the time that has counted for long leases (K6).
 */
#ifndef PAXOSKV_SQL_LEASES_TICK_H
#define PAXOSKV_SQL_LEASES_TICK_H

#include "postgres.h"

#include "sql/leases/known.h"

/* Submits a tick if one is due.  For the leader, in a turn in which it has seen all signs of life (lease_see()). */
extern void lease_tick(KnownLeases *known, struct lease_clock *clock);

#endif /* PAXOSKV_SQL_LEASES_TICK_H */
