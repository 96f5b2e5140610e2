/*
 * snapshot.h - T5: the consensus worker's files for tables on their way, among themselves.
 *
 *	 consensus/snapshot.c	 the turn of the loop; what an earlier life left
 *	 consensus/snapshot_job.c		 jobs and their workers
 *	 consensus/snapshot_receive.c	 a table for this node
 *	 consensus/snapshot_send.c		 this node's for another one
 */
#ifndef PAXOSKV_CONSENSUS_SNAPSHOT_H
#define PAXOSKV_CONSENSUS_SNAPSHOT_H

#include "store/consensus/consensus.h"

#include "postmaster/bgworker.h"

#define SNAPSHOT_POLL_MS 50
/* How often a worker is checked for signs of work. */
#define SNAPSHOT_WORK_CHECK_MS 1000
#define SNAPSHOT_RETRY_MS 500

/* ---- consensus/snapshot_job.c */

static inline SnapshotShared *shared_snapshot(void)
{
	return &paxos_shared->snapshot;
}

static inline SnapshotSide *side_of(SnapshotRole role)
{
	return &paxos_shared->snapshot.sides[role];
}

static inline SnapshotStep step_of(SnapshotSide *side)
{
	SnapshotStep step = (SnapshotStep) pg_atomic_read_u32(&side->step);

	pg_read_barrier();
	return step;
}

/* Rises, over all lives' jobs and holds; never 0. */
extern uint32 snapshot_number(ConsensusWorker *consensus);
extern void snapshot_begin_job(ConsensusWorker *consensus, SnapshotSide *side, uint32 peer,
							   SnapshotPhase phase);
extern void snapshot_end_job(SnapshotSide *side);
extern void snapshot_wake_worker(SnapshotSide *side);
/* Whether the worker has done anything since the last call. */
extern bool snapshot_has_worked(ConsensusWorker *consensus, SnapshotRole role);
/* For the side's job.  False, and said now and then: there is no place for one. */
extern bool snapshot_start_worker(ConsensusWorker *consensus, SnapshotRole role,
								  BackgroundWorkerHandle **worker);
extern bool snapshot_has_stopped(BackgroundWorkerHandle *worker);
/* Whether the side's worker is gone, so that its ring is free; forgets it. */
extern bool snapshot_is_free(SnapshotRole role, BackgroundWorkerHandle **worker);
/* Whether the database could be read, or written. */
extern bool snapshot_database_is_ready(void);
extern void snapshot_jobs_start(ConsensusWorker *consensus);
/* Sees to workers whose job is over. */
extern void snapshot_jobs_step(ConsensusWorker *consensus);
extern uint64 snapshot_jobs_next_deadline(ConsensusWorker *consensus);
/* What that does, at once; false: there is none. */
extern bool snapshot_end_old_workers(ConsensusWorker *consensus);

/* ---- consensus/snapshot_receive.c */

extern void receive_start(ConsensusWorker *consensus);
/* connected: there are others, and a core. */
extern void receive_step(ConsensusWorker *consensus, bool connected);
extern uint64 receive_next_deadline(ConsensusWorker *consensus);
extern void receive_stream_open(ConsensusWorker *consensus);
extern bool receive_stream_bytes(ConsensusWorker *consensus, const uint8 *bytes, uint32 length);
extern void receive_stream_end(ConsensusWorker *consensus, const char *reason);

/* ---- consensus/snapshot_send.c */

extern void send_start(ConsensusWorker *consensus);
extern void send_step(ConsensusWorker *consensus);
extern uint64 send_next_deadline(ConsensusWorker *consensus);
extern void send_stream_open(ConsensusWorker *consensus, uint32 node_id);
extern void send_stream_bytes(ConsensusWorker *consensus, const uint8 *bytes, uint32 length);
extern void send_stream_end(ConsensusWorker *consensus, const char *reason);

#endif /* PAXOSKV_CONSENSUS_SNAPSHOT_H */
