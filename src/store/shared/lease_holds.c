/*
 * lease_holds.c - allocates the shared table of leases that connections of this server have taken.
 */
#include "postgres.h"

#include "storage/shmem.h"

#include "store/shared/lease_holds.h"

/* Memory for further entries is reserved, but not touched until they are needed. */
#define INITIAL_ENTRIES 256

HTAB *lease_holds = NULL;
LWLock *lease_holds_lock = NULL;

Size lease_holds_shmem_size(void)
{
	return hash_estimate_size(LEASE_HOLDS_MAX, sizeof(LeaseHoldEntry));
}

void lease_holds_attach(LWLock *lock)
{
	HASHCTL options = {.keysize = LEASE_NAME_LENGTH + 1, .entrysize = sizeof(LeaseHoldEntry)};

	lease_holds_lock = lock;
	lease_holds = ShmemInitHash("paxoskv lease holds", INITIAL_ENTRIES, LEASE_HOLDS_MAX, &options,
								HASH_ELEM | HASH_STRINGS);
}
