/*
 * dump.c - the worker that makes a backup: a manifest, followed by the snapshot that a new node would get (Z1).
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/snapmgr.h"

#include "store/backup/backup.h"
#include "store/backup/job.h"
#include "store/shared/shmem.h"
#include "store/shared/throttle.h"
#include "store/shared/workers.h"
#include "store/snapshot/send.h"

#define PAUSE_FACTOR 14

static void write_chunk(SnapshotChunkKind kind, uint8 table, const void *payload, uint64 length)
{
	uint8 header[SNAPSHOT_CHUNK_HEADER_BYTES];

	snapshot_put_chunk(header, kind, table, payload, length);
	/* These tell the client that the snapshot is taken, so that it can release the other shards (N18). */
	job_write(header, sizeof(header), payload, length, kind == CHUNK_MANIFEST || kind == CHUNK_HEADER);
	if (job_kind() != JOB_FAST_BACKUP)
		throttle(PAUSE_FACTOR);
}

static void count_out(int code, Datum argument)
{
	pg_atomic_fetch_sub_u32(&paxos_shared->backup.backups_running, 1);
}

static void count_in(void)
{
	before_shmem_exit(count_out, (Datum) 0);
	if (pg_atomic_add_fetch_u32(&paxos_shared->backup.backups_running, 1) > BACKUPS_MAX)
		ereport(ERROR, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
						errmsg("too many backups are running on this node"),
						errdetail("At most %d can run at a time.", BACKUPS_MAX),
						errhint("Retry later, or use another node.")));
}

static JobResult make_backup(void)
{
	StringInfo manifest;

	count_in();
	worker_begin_transaction("making a backup");
	PushActiveSnapshot(GetLatestSnapshot());
	manifest = manifest_make(manifest_describe(), snapshot_prepare());
	write_chunk(CHUNK_MANIFEST, 0, manifest->data, (uint64) manifest->len);
	snapshot_write_all(write_chunk);
	PopActiveSnapshot();
	worker_end_transaction();
	return (JobResult){0};
}

void paxoskv_backup_main(Datum arg)
{
	job_run(make_backup);
}
