/*
 * read_lease.h - this node's read lease (section Q of the protocol), as the consensus worker publishes it to the backends.
 *
 * Readers take no lock and usually write nothing, so they do not slow each other down.  They use a sequence lock instead: the
 * version is odd while the worker makes a change, and a reader discards what it has read if the version has moved meanwhile.
 */
#ifndef PAXOSKV_SHARED_READ_LEASE_H
#define PAXOSKV_SHARED_READ_LEASE_H

#include "postgres.h"

#include "port/atomics.h"

#include "libs/command/heard_keys.h"

/* In place of a bucket of heard_keys.h, for a read that is not limited to one key. */
#define ANY_KEY UINT32_MAX

typedef struct SharedReadLease
{
	pg_atomic_uint32
		has_readers; /* set by backends, and cleared by the worker to find out whether they are still there */
	pg_atomic_uint32 version;
	struct paxos_read_lease lease; /* until_ms is by boot_clock_ms() */
	struct heard_keys keys;
} SharedReadLease;

extern void read_lease_attach(SharedReadLease *shared, bool first);

/* For the consensus worker. */
extern void read_lease_reset(void);
extern void read_lease_set(const struct paxos_read_lease *lease);
extern void read_lease_note_write(const struct paxos_write *write);
/* Returns whether a backend has called read_lease_ask() since the last call. */
extern bool read_lease_take_readers(void);

/* For backends. */
extern void read_lease_ask(void);
/* Finds the slot that a linearizable read must wait for.  Returns false if the node has no valid lease. */
extern bool read_lease_find_index(uint32 bucket, uint64 *index);
/* Q10: the same for the only voter of its cluster, whose slot is certain to be chosen. */
extern bool read_lease_find_sole_index(uint64 *index);

#endif /* PAXOSKV_SHARED_READ_LEASE_H */
