/*
 * wait.h - waiting until leases change, and waking who ends them.
 */
#ifndef PAXOSKV_LEASES_WAIT_H
#define PAXOSKV_LEASES_WAIT_H

#include "postgres.h"

#include "store/client/watch_wait.h"

/* No row's key begins with this prefix: who waits for it is woken only when a connection of this node lets go of a lease. */
#define LEASES_LET_GO "-"

typedef struct LeaseWait
{
	WatchWait watch;
	bool polls; /* this node keeps no changes to watch */
} LeaseWait;

/* For rows whose keys begin so; from here on nothing is missed. */
extern void lease_wait_begin(LeaseWait *wait, const char *prefix);
/* Until one may have changed, or until then (clock_ms()), or shorter. */
extern void lease_wait(LeaseWait *wait, uint64 until);
extern void lease_wait_end(LeaseWait *wait);

/* So long at most. */
extern void lease_nap(uint64 ms);

/* Has this node's lease keeper look at once: a connection has let go of a lease. */
extern void lease_wake(void);

#endif /* PAXOSKV_LEASES_WAIT_H */
