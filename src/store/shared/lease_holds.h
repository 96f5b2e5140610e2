/*
 * lease_holds.h - the shared table of leases that connections of this server have taken.  leases/holds.c uses it.
 */
#ifndef PAXOSKV_SHARED_LEASE_HOLDS_H
#define PAXOSKV_SHARED_LEASE_HOLDS_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "storage/lwlock.h"
#include "utils/hsearch.h"

#include "libs/command/leases.h"

#define LEASE_HOLDS_MAX 100000

/* Written by the connection that took the lease; removed by it or by the lease keeper.  All under lease_holds_lock. */
typedef struct LeaseHoldEntry
{
	char name[LEASE_NAME_LENGTH + 1];
	uint8 holds;             /* a set of LeaseHold */
	uint64 holder;           /* identifies the connection */
	uint64 number;           /* of the lease; 0 until the command that begins it has been applied */
	TimestampTz transaction; /* start time of the transaction that took it */
	TimestampTz since;       /* when it was taken; for a lock that was waited for, when the wait ended */
	uint64 kept_until_ms;    /* K8: by boot_clock_ms(); until then HOLD_LIFE outlasts the connection */
} LeaseHoldEntry;

extern HTAB *lease_holds;
extern LWLock *lease_holds_lock;

extern Size lease_holds_shmem_size(void);
extern void lease_holds_attach(LWLock *lock);

#endif /* PAXOSKV_SHARED_LEASE_HOLDS_H */
