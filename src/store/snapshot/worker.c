/*
 * worker.c - what the workers that send and load a table are made of: their life, their settings, and the ring
 * of bytes between them and the consensus worker.
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/string.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/shared/shmem.h"
#include "store/shared/snapshot.h"
#include "store/shared/workers.h"

static SnapshotSide *own_side = NULL;

/* ---------------------------------------------------------------- the ring */

void snapshot_write(SnapshotWorker *worker, const void *bytes, uint64 length)
{
	const uint8 *p = bytes;

	while (length > 0)
	{
		uint64 n = snapshot_ring_put(&worker->side->ring, p, length);

		p += n;
		length -= n;
		shmem_wake_consensus();
		if (length > 0)
			snapshot_worker_wait(worker, -1);
	}
}

void snapshot_read(SnapshotWorker *worker, void *bytes, uint64 length)
{
	uint8 *p = bytes;

	while (length > 0)
	{
		uint64 n = snapshot_ring_get(&worker->side->ring, p, length);

		p += n;
		length -= n;
		/* Only where it may have waited for room: this is done for each small piece of a chunk. */
		if (n > 0 && snapshot_ring_room(&worker->side->ring) >= SNAPSHOT_RING_BYTES / 2)
			shmem_wake_consensus();
		if (length == 0)
			break;
		pg_atomic_write_u64(&worker->side->awaited_byte,
							pg_atomic_read_u64(&worker->side->ring.consumed) + 1);
		snapshot_worker_wait(worker, -1);
	}
}

/* ---------------------------------------------------------------- life */

static void detach(int code, Datum arg)
{
	pg_atomic_write_u32(&own_side->procno, (uint32) NO_PROC);
	pg_write_barrier();
	pg_atomic_write_u32(&own_side->pid, 0);
	shmem_wake_consensus();
	shmem_wake_apply();
}

/* Another one's life may not be over yet, or this one's job is: whoever is there alone may work. */
static void take_place(Datum argument)
{
	uint32 job = DatumGetUInt32(argument);
	uint32 nobody = 0;

	if (pg_atomic_read_u32(&own_side->job) != job ||
		!pg_atomic_compare_exchange_u32(&own_side->pid, &nobody, (uint32) MyProcPid))
		proc_exit(0);
	before_shmem_exit(detach, (Datum) 0);
	if (pg_atomic_read_u32(&own_side->job) != job)
		proc_exit(0);
	pg_atomic_write_u32(&own_side->procno, (uint32) compat_my_procno());
}

void snapshot_worker_start(SnapshotWorker *worker, SnapshotRole role, uint32 job)
{
	worker->side = own_side = &paxos_shared->snapshot.sides[role];
	worker->job = job;
	worker_start(take_place);
}

void snapshot_worker_step(SnapshotWorker *worker, SnapshotStep step)
{
	pg_write_barrier();
	pg_atomic_write_u32(&worker->side->step, step);
	shmem_wake_consensus();
}

void snapshot_worker_report_header(SnapshotWorker *worker, const SnapshotHeader *header)
{
	pg_atomic_write_u64(&worker->side->slot, header->slot);
	pg_atomic_write_u64(&worker->side->rows_total, header->rows);
	pg_atomic_write_u64(&worker->side->bytes_total, header->disk_bytes);
}

void snapshot_worker_estimate(SnapshotWorker *worker, uint64 done, uint64 total)
{
	static TimestampTz started;
	static uint64 started_total = 0;
	TimestampTz now = GetCurrentTimestamp();

	if (total != started_total || done == 0)
		started = now;
	started_total = total;
	/* The first thousandth says too little. */
	pg_atomic_write_u64(&worker->side->expected_end,
						done > total / 1000 && done <= total
							? (uint64) started +
								  (uint64) ((double) (now - started) * (double) total / (double) done)
							: 0);
}

void snapshot_worker_wait(SnapshotWorker *worker, long timeout_ms)
{
	int events = WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | (timeout_ms >= 0 ? WL_TIMEOUT : 0);

	if (pg_atomic_read_u32(&worker->side->job) != worker->job)
		proc_exit(0);
	(void) WaitLatch(MyLatch, events, timeout_ms, compat_wait_event("PaxoskvSnapshot"));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	if (pg_atomic_read_u32(&worker->side->job) != worker->job)
		proc_exit(0);
}

void snapshot_worker_failed(SnapshotWorker *worker)
{
	ErrorData *error;

	MemoryContextSwitchTo(TopMemoryContext);
	error = CopyErrorData();
	FlushErrorState();
	AbortOutOfAnyTransaction();
	strlcpy(worker->side->error, error->message, sizeof(worker->side->error));
	if (error->detail != NULL)
	{
		strlcat(worker->side->error, ": ", sizeof(worker->side->error));
		strlcat(worker->side->error, error->detail, sizeof(worker->side->error));
		/* The text becomes part of another sentence. */
		if (pg_str_endswith(worker->side->error, "."))
			worker->side->error[strlen(worker->side->error) - 1] = '\0';
	}
	if (error->context != NULL)
	{
		strlcat(worker->side->error, "; in ", sizeof(worker->side->error));
		strlcat(worker->side->error, error->context, sizeof(worker->side->error));
	}
	worker->side->error[pg_encoding_verifymbstr(GetDatabaseEncoding(), worker->side->error,
												(int) strlen(worker->side->error))] = '\0';
	snapshot_worker_step(worker, STEP_FAILED);
	proc_exit(0);
}
