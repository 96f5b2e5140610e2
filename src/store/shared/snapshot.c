/*
 * snapshot.c - T5 in shared memory: its beginning, and the ring of bytes between two processes.
 */
#include "postgres.h"

#include "store/shared/shmem.h"
#include "store/shared/snapshot.h"

void snapshot_shmem_init(SnapshotShared *shared)
{
	for (int i = 0; i < SNAPSHOT_ROLES; i++)
	{
		SnapshotSide *side = &shared->sides[i];

		pg_atomic_init_u32(&side->job, 0);
		pg_atomic_init_u32(&side->procno, (uint32) NO_PROC);
		pg_atomic_init_u32(&side->step, STEP_WORKING);
		pg_atomic_init_u32(&side->phase, SNAPSHOT_NONE);
		pg_atomic_init_u32(&side->pid, 0);
		pg_atomic_init_u64(&side->slot, 0);
		pg_atomic_init_u64(&side->rows_total, 0);
		pg_atomic_init_u64(&side->rows_done, 0);
		pg_atomic_init_u64(&side->bytes_total, 0);
		pg_atomic_init_u64(&side->bytes_done, 0);
		pg_atomic_init_u64(&side->expected_end, 0);
		pg_atomic_init_u64(&side->awaited_byte, 0);
		pg_atomic_init_u64(&side->ring.written, 0);
		pg_atomic_init_u64(&side->ring.consumed, 0);
	}
	pg_atomic_init_u32(&shared->hold, 0);
	pg_atomic_init_u32(&shared->held, 0);
	pg_atomic_init_u64(&shared->loads, 0);
	pg_atomic_init_u64(&shared->loads_seen, 0);
	ConditionVariableInit(&shared->answered_cv);
}

uint64 snapshot_ring_put(SnapshotRing *ring, const void *bytes, uint64 length)
{
	uint64 written = pg_atomic_read_u64(&ring->written);
	/* The other process can raise this at any time, and Min() evaluates its arguments twice. */
	uint64 room = snapshot_ring_room(ring);
	uint64 n = Min(length, room);
	uint64 place = written % SNAPSHOT_RING_BYTES;
	uint64 first = Min(n, SNAPSHOT_RING_BYTES - place);

	pg_memory_barrier(); /* what was consumed has been read */
	memcpy(ring->bytes + place, bytes, first);
	memcpy(ring->bytes, (const uint8 *) bytes + first, n - first);
	pg_write_barrier();
	pg_atomic_write_u64(&ring->written, written + n);
	return n;
}

uint64 snapshot_ring_get(SnapshotRing *ring, void *bytes, uint64 length)
{
	uint64 consumed = pg_atomic_read_u64(&ring->consumed);
	uint64 filled = snapshot_ring_filled(ring); /* read once, as above */
	uint64 n = Min(length, filled);
	uint64 place = consumed % SNAPSHOT_RING_BYTES;
	uint64 first = Min(n, SNAPSHOT_RING_BYTES - place);

	pg_read_barrier();
	memcpy(bytes, ring->bytes + place, first);
	memcpy((uint8 *) bytes + first, ring->bytes, n - first);
	pg_memory_barrier();
	pg_atomic_write_u64(&ring->consumed, consumed + n);
	return n;
}
