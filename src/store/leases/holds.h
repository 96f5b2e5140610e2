/*
 * holds.h - which connection of this server has taken a lease.
 */
#ifndef PAXOSKV_LEASES_HOLDS_H
#define PAXOSKV_LEASES_HOLDS_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "store/leases/keeper_cache.h"

typedef enum LeaseHold
{
	HOLD_LIFE = 1, /* the lease lives as long as the connection has this hold */
	HOLD_MARK = 2  /* it lives by its ttl; the connection may end it with paxos_unlock() */
} LeaseHold;

/* The TTL of a lease that lives with its connection. */
extern uint64 lease_connection_ttl_ms(void);

/* ---- backends */

/* 54000: this node has too many. */
extern void lease_hold(const char *lease, LeaseHold hold);
/* The lease has begun.  From now on the lease keeper removes its holds when it ends. */
extern void lease_hold_confirm(const char *lease, uint64 number);
/* The wait for a lock has ended. */
extern void lease_hold_note_granted(const char *lease);
/* Does nothing unless this connection has that hold. */
extern void lease_release(const char *lease, LeaseHold hold);
/* Counts a lock that this connection has taken in another shard, and returns lease_holder(). */
extern uint64 lease_hold_elsewhere(void);
extern void lease_release_elsewhere(uint64 holder);
/* Returns the ID under which this connection has its holds, or 0 if it has none.  DISCARD ALL gives the ID up for good. */
extern uint64 lease_holder(void);
extern bool lease_is_mine(const char *lease, LeaseHold hold);
extern bool lease_is_of_this_transaction(const char *lease);
extern bool lease_keeper_runs(void);

typedef struct LeaseSession
{
	uint64 lease;
	int pid; /* of the session that took the lease, which may have ended since */
	TimestampTz since;
} LeaseSession;

/* Returns a palloc'd array of the holds on this server. */
extern LeaseSession *lease_sessions(int *count);

/* ---- the lease keeper */

extern void lease_keeper_announce(void);
/* Whether a connection of this server has HOLD_LIFE, and its client may still be there. */
extern bool lease_is_held(const char *lease);
/* Whether a connection has taken the lease since this server started, and has not released it. */
extern bool lease_has_holds(const char *lease);
/* Terminates all connections that have a HOLD_LIFE, and returns their number. */
extern int lease_end_holders(void);
/* Removes the holds of leases that have ended. */
extern void lease_sweep_holds(const KnownLeases *known);

#endif /* PAXOSKV_LEASES_HOLDS_H */
