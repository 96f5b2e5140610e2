/*
 * freshness.h - proves that this node has all acknowledged commits (U42), and bounds how far it is behind (U43).
 */
#ifndef PAXOSKV_PHYSICAL_FRESHNESS_H
#define PAXOSKV_PHYSICAL_FRESHNESS_H

#include "postgres.h"

/*
 * Waits until a new snapshot would see every commit that was acknowledged before the call.  Returns false at the deadline, or if a cancel
 * request is pending while the caller holds those off.  All commands that were acknowledged by then are in *slot or before it.
 */
extern bool freshness_await(uint64 deadline, uint64 *slot);
/* Likewise, until the store's tables have that slot.  Only for the store's database. */
extern bool freshness_await_keys(uint64 deadline, uint64 slot);
/* Whether this node has all commits that are older than paxoskv.max_standby_lag.  This can wait for a second. */
extern bool freshness_is_within_bound(void);

/* The WAL keeper calls this in each turn. */
extern void freshness_measure(void);

#endif /* PAXOSKV_PHYSICAL_FRESHNESS_H */
