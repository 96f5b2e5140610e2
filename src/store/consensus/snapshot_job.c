/*
 * snapshot_job.c - T5: a table on its way is a job with a number, a worker that does it, and a ring of bytes between the
 * two; a bounded piece of bytes crosses the consensus worker in a turn of its loop.
 */
#include "postgres.h"

#include <signal.h>
#include <time.h>

#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "store/consensus/snapshot.h"
#include "store/shared/workers.h"

/* So often, at SNAPSHOT_POLL_MS each, a worker whose job is over is seen before it gets a signal. */
#define POLLS_BEFORE_END 20

struct SnapshotJobs
{
	uint32 last_number;
	struct log_limit no_worker[SNAPSHOT_ROLES];
	uint32 without_job[SNAPSHOT_ROLES]; /* how often a worker was seen whose job is over */
	uint64 look_ms;
	struct timespec cpu_time[SNAPSHOT_ROLES];
};

uint32 snapshot_number(ConsensusWorker *consensus)
{
	return ++consensus->jobs->last_number;
}

void snapshot_begin_job(ConsensusWorker *consensus, SnapshotSide *side, uint32 peer, SnapshotPhase phase)
{
	side->peer = peer;
	side->started = GetCurrentTimestamp();
	side->error[0] = '\0';
	side->unfit = false;
	pg_atomic_write_u64(&side->expected_end, 0);
	pg_atomic_write_u64(&side->awaited_byte, 0);
	side->store_id = consensus->state.store_id;
	side->run = consensus->state.run;
	side->nonce = consensus->nonce;
	pg_atomic_write_u64(&side->slot, 0);
	pg_atomic_write_u64(&side->rows_total, 0);
	pg_atomic_write_u64(&side->rows_done, 0);
	pg_atomic_write_u64(&side->bytes_total, 0);
	pg_atomic_write_u64(&side->bytes_done, 0);
	pg_atomic_write_u64(&side->ring.written, 0);
	pg_atomic_write_u64(&side->ring.consumed, 0);
	pg_atomic_write_u32(&side->step, STEP_WORKING);
	pg_atomic_write_u32(&side->phase, phase);
	pg_write_barrier();
	pg_atomic_write_u32(&side->job, snapshot_number(consensus));
}

void snapshot_wake_worker(SnapshotSide *side)
{
	shmem_wake_proc((int) pg_atomic_read_u32(&side->procno));
}

/* Its worker would see it by itself, but for one that waits for a lock; one that may commit is left to do it. */
void snapshot_end_job(SnapshotSide *side)
{
	SnapshotStep step = step_of(side);
	int pid = (int) pg_atomic_read_u32(&side->pid);

	pg_atomic_write_u32(&side->job, 0);
	pg_atomic_write_u32(&side->phase, SNAPSHOT_NONE);
	snapshot_wake_worker(side);
	if (pid != 0 && (step == STEP_WORKING || step == STEP_RECEIVED || step == STEP_READY))
		(void) kill(pid, SIGTERM);
}

/* CPU time covers all kinds of work, including what PostgreSQL does without telling us.  Waiting for a lock uses a little too. */
bool snapshot_has_worked(ConsensusWorker *consensus, SnapshotRole role)
{
	struct timespec *time = &consensus->jobs->cpu_time[role];
	struct timespec before = *time;
	int procno = (int) pg_atomic_read_u32(&side_of(role)->procno);
	pid_t pid = (pid_t) pg_atomic_read_u32(&side_of(role)->pid);
	clockid_t clock;

	if (pid == 0 || procno == NO_PROC || GetPGProcByNumber(procno)->waitLock != NULL)
		return false;
	return clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, time) != 0 ||
		   time->tv_sec != before.tv_sec || time->tv_nsec != before.tv_nsec;
}

bool snapshot_has_stopped(BackgroundWorkerHandle *worker)
{
	pid_t pid;

	return worker == NULL || GetBackgroundWorkerPid(worker, &pid) == BGWH_STOPPED;
}

bool snapshot_start_worker(ConsensusWorker *consensus, SnapshotRole role, BackgroundWorkerHandle **worker)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	*worker = worker_launch_job(role == SNAPSHOT_SENDING ? SNAPSHOT_SENDER : SNAPSHOT_RECEIVER,
								pg_atomic_read_u32(&side_of(role)->job));
	MemoryContextSwitchTo(context);
	if (*worker == NULL && log_limit_pass(&consensus->jobs->no_worker[role], consensus->now_ms, NULL))
		ereport(WARNING, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
						  errmsg("paxoskv could not %s: all background workers are in use",
								 role == SNAPSHOT_SENDING ? "send a snapshot" : "load a snapshot"),
						  errhint_worker_slots()));
	return *worker != NULL;
}

bool snapshot_is_free(SnapshotRole role, BackgroundWorkerHandle **worker)
{
	/* Also one of an earlier life of this process, of which there is no handle. */
	if (!snapshot_has_stopped(*worker) || pg_atomic_read_u32(&side_of(role)->pid) != 0)
		return false;
	if (*worker != NULL)
		pfree(*worker);
	*worker = NULL;
	return true;
}

bool snapshot_database_is_ready(void)
{
	bool ready;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	ready = paxos_shared->report.database == DATABASE_READY;
	LWLockRelease(paxos_shared->status_lock);
	return ready;
}

/*
 * One whose job is over ends by itself when it looks; where it waits for a lock, or computes, it is ended.  At its
 * commit it cannot be.
 */
bool snapshot_end_old_workers(ConsensusWorker *consensus)
{
	bool any = false;

	for (int i = 0; i < SNAPSHOT_ROLES; i++)
	{
		SnapshotSide *side = side_of((SnapshotRole) i);
		uint32 pid = pg_atomic_read_u32(&side->pid);

		if (pid == 0 || pg_atomic_read_u32(&side->job) != 0)
			consensus->jobs->without_job[i] = 0;
		else if (++consensus->jobs->without_job[i] % POLLS_BEFORE_END == 0)
			(void) kill((pid_t) pid, SIGTERM);
		any |= consensus->jobs->without_job[i] > 0;
	}
	return any;
}

void snapshot_jobs_start(ConsensusWorker *consensus)
{
	consensus->jobs = consensus_part(consensus->jobs, sizeof(*consensus->jobs));
	/* Other numbers than an earlier life's. */
	consensus_random(&consensus->jobs->last_number, sizeof(consensus->jobs->last_number));
	consensus->jobs->last_number = consensus->jobs->last_number >> 2 | 1;
}

void snapshot_jobs_step(ConsensusWorker *consensus)
{
	if (consensus->now_ms >= consensus->jobs->look_ms)
		consensus->jobs->look_ms =
			snapshot_end_old_workers(consensus) ? consensus->now_ms + SNAPSHOT_POLL_MS : 0;
}

uint64 snapshot_jobs_next_deadline(ConsensusWorker *consensus)
{
	return consensus->jobs->look_ms != 0 ? consensus->jobs->look_ms : UINT64_MAX;
}
