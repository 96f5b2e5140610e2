/*
 * read_lease.c - see read_lease.h.
 */
#include "postgres.h"

#include "storage/spin.h"

#include "store/shared/clock.h"
#include "store/shared/read_lease.h"

/* A change takes nanoseconds, unless the worker is descheduled during it.  The read then takes the ordinary path. */
#define ATTEMPTS 100

static SharedReadLease *shared;

void read_lease_attach(SharedReadLease *memory, bool first)
{
	shared = memory;
	if (!first)
		return;
	pg_atomic_init_u32(&shared->has_readers, 0);
	pg_atomic_init_u32(&shared->version, 0);
}

/* ---------------------------------------------------------------- the consensus worker */

/* Both steps are full barriers.  The version may be odd already, if an earlier worker exited during a change. */
static void begin_change(void)
{
	(void) pg_atomic_fetch_or_u32(&shared->version, 1);
}

static void end_change(void)
{
	(void) pg_atomic_fetch_add_u32(&shared->version, 1);
}

void read_lease_reset(void)
{
	begin_change();
	shared->lease = (struct paxos_read_lease){0};
	memset(&shared->keys, 0, sizeof(shared->keys));
	end_change();
}

void read_lease_set(const struct paxos_read_lease *lease)
{
	if (lease->until_ms == shared->lease.until_ms && lease->index == shared->lease.index &&
		lease->in_log == shared->lease.in_log)
		return;
	begin_change();
	shared->lease = *lease;
	end_change();
}

void read_lease_note_write(const struct paxos_write *write)
{
	begin_change();
	heard_keys_note(&shared->keys, write);
	end_change();
}

bool read_lease_take_readers(void)
{
	return pg_atomic_read_u32(&shared->has_readers) != 0 &&
		   pg_atomic_exchange_u32(&shared->has_readers, 0) != 0;
}

/* ---------------------------------------------------------------- backends */

void read_lease_ask(void)
{
	if (pg_atomic_read_u32(&shared->has_readers) == 0)
		pg_atomic_write_u32(&shared->has_readers, 1);
}

/* Returns the end of the lease, or 0. */
static uint64 find_index(uint32 bucket, uint64 *index)
{
	for (int i = 0; i < ATTEMPTS; i++)
	{
		uint32 version = pg_atomic_read_u32(&shared->version);
		struct paxos_read_lease lease;

		pg_read_barrier();
		lease = shared->lease;
		*index = bucket == ANY_KEY ? lease.index : heard_keys_index(&shared->keys, &lease, bucket);
		pg_read_barrier();
		if (version % 2 == 0 && version == pg_atomic_read_u32(&shared->version))
			return lease.until_ms;
		SPIN_DELAY();
	}
	return 0;
}

bool read_lease_find_index(uint32 bucket, uint64 *index)
{
	uint64 until_ms = find_index(bucket, index);

	return until_ms != 0 && boot_clock_ms() < until_ms;
}

bool read_lease_find_sole_index(uint64 *index)
{
	return find_index(ANY_KEY, index) == PG_UINT64_MAX;
}
