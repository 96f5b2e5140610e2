/*
 * optional_workers.c - starts the shard worker, which takes a worker slot only on a shard.
 *
 * The consensus worker does this because it never waits for a lock or for the database.
 */
#include "postgres.h"

#include "access/xlog.h"

#include "store/consensus/consensus.h"
#include "store/shared/workers.h"

/* A worker has this long to start before another one is launched.  A duplicate exits at once. */
#define LAUNCH_INTERVAL_MS 1000

static uint64 next_launch_ms = 0;

static bool is_shard_worker_missing(void)
{
	return pg_atomic_read_u32(&paxos_shared->shards.use) == SHARDS_PRESENT &&
		   pg_atomic_read_u32(&paxos_shared->shards.worker) == 0;
}

static bool is_apply_missing(void)
{
	return pg_atomic_read_u32(&paxos_shared->apply_procno) == (uint32) NO_PROC && !RecoveryInProgress();
}

bool optional_workers_are_missing(void)
{
	return is_apply_missing() || is_shard_worker_missing();
}

void optional_workers_step(ConsensusWorker *consensus)
{
	static struct log_limit failures;

	if (consensus->now_ms < next_launch_ms || !optional_workers_are_missing() || ending_is_asked())
		return;
	next_launch_ms = consensus->now_ms + LAUNCH_INTERVAL_MS;
	if (is_apply_missing())
		workers_remind_postmaster();
	if (is_shard_worker_missing() && !worker_launch(SHARD_WORKER) &&
		log_limit_pass(&failures, consensus->now_ms, NULL))
		ereport(LOG, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					  errmsg("paxoskv could not start the shard worker"), errhint_worker_slots()));
}

uint64 optional_workers_next_deadline(ConsensusWorker *consensus)
{
	return optional_workers_are_missing() && !ending_is_asked() ? next_launch_ms : UINT64_MAX;
}
