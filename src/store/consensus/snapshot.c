/*
 * snapshot.c - T5 in the consensus worker: tables sent to others and got from them, in its loop and at its start.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"

#include "store/consensus/snapshot.h"

/* ---------------------------------------------------------------- the transport */

void snapshot_stream_open(void *consensus, enum transport_stream which, uint32 node_id)
{
	if (which == STREAM_DIALED)
		receive_stream_open(consensus);
	else
		send_stream_open(consensus, node_id);
}

bool snapshot_stream_bytes(void *consensus, enum transport_stream which, const uint8 *bytes, uint32 length)
{
	if (which == STREAM_DIALED)
		return receive_stream_bytes(consensus, bytes, length);
	send_stream_bytes(consensus, bytes, length);
	return true;
}

void snapshot_stream_end(void *consensus, enum transport_stream which, const char *reason)
{
	if (which == STREAM_DIALED)
		receive_stream_end(consensus, reason);
	else
		send_stream_end(consensus, reason);
}

/* ---------------------------------------------------------------- the loop */

void snapshot_step(ConsensusWorker *consensus)
{
	bool connected = consensus->transport != NULL && consensus->core != NULL;

	receive_step(consensus, connected);
	if (connected)
		send_step(consensus);
	snapshot_jobs_step(consensus);
}

uint64 snapshot_next_deadline(ConsensusWorker *consensus)
{
	uint64 deadline = Min(receive_next_deadline(consensus), send_next_deadline(consensus));

	return Min(deadline, snapshot_jobs_next_deadline(consensus));
}

/* ---------------------------------------------------------------- start */

static bool is_left_over(void)
{
	bool ready = snapshot_database_is_ready();

	for (int i = 0; i < SNAPSHOT_ROLES; i++)
		if (pg_atomic_read_u32(&side_of((SnapshotRole) i)->pid) != 0)
			return true;
	return ready && pg_atomic_read_u32(&shared_snapshot()->held) != 0;
}

void snapshot_abandon(ConsensusWorker *consensus)
{
	receive_start(consensus);
	send_start(consensus);
	for (int i = 0; i < SNAPSHOT_ROLES; i++)
		snapshot_end_job(side_of((SnapshotRole) i));
	pg_atomic_write_u32(&shared_snapshot()->hold, 0);
	shmem_wake_apply();
}

void snapshot_start(ConsensusWorker *consensus)
{
	snapshot_jobs_start(consensus);
	snapshot_abandon(consensus);
	/* One that may commit does; then the apply worker says what there is. */
	while (is_left_over())
	{
		(void) snapshot_end_old_workers(consensus);
		CHECK_FOR_INTERRUPTS();
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | WL_TIMEOUT, SNAPSHOT_POLL_MS,
						 compat_wait_event("PaxoskvStart"));
		ResetLatch(MyLatch);
	}
}
