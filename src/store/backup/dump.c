/*
 * dump.c - the worker that makes a backup: a manifest, followed by the snapshot that a new node would get (Z1).
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/snapmgr.h"

#include "store/backup/backup.h"
#include "store/backup/job.h"
#include "store/catalog/kv_lookup.h"
#include "store/catalog/replay_queue.h"
#include "engines/multiwriter/ddl_execute.h"
#include "engines/multiwriter/snapshot.h"
#include "engines/logical/copies/snapshot.h"
#include "store/shared/shmem.h"
#include "store/shared/throttle.h"
#include "store/shared/workers.h"
#include "store/snapshot/send.h"

/* More could take the background workers that the node needs for snapshots. */
#define BACKUPS_MAX 2
#define PAUSE_FACTOR 14

static void write_chunk(SnapshotChunkKind kind, uint8 table, const void *payload, uint64 length)
{
	uint8 header[SNAPSHOT_CHUNK_HEADER_BYTES];

	snapshot_put_chunk(header, kind, table, payload, length);
	/* These tell the client that the snapshot is taken, and other shards must not wait for the dump of the schema (N18). */
	job_write(header, sizeof(header), payload, length, kind == CHUNK_MANIFEST || kind == CHUNK_HEADER);
	if (job_kind() != JOB_FAST_BACKUP)
		throttle(PAUSE_FACTOR);
}

/* The rows of an adopted schema are not in the queue, so the backup would lack them (M8). */
static void check_adoption(void)
{
	uint64 slot;

	(void) lookup_text(MEMBERS_PARTITION, PRIMARY_KEY_ADOPTED, &slot);
	if (replay_queue_has(slot))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("this node has not yet copied the rows of a newly replicated schema"),
						errhint("Retry later, or take the backup on the primary.")));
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

/* Nobody retries a backup, so unlike a node's snapshot it locks the multi-writer tables from the start. */
static void push_snapshot(void)
{
	for (;;)
	{
		List *tables;

		PushActiveSnapshot(GetLatestSnapshot());
		if (replicated_fix_contents(&tables))
			return;
		PopActiveSnapshot();
		ddl_unlock_tables(tables);
	}
}

static JobResult make_backup(void)
{
	List *fields;
	StringInfo manifest;

	count_in();
	worker_begin_transaction("making a backup");
	primary_snapshot_lock();
	push_snapshot();
	check_adoption();
	fields = manifest_describe();
	manifest = manifest_make(fields, snapshot_prepare());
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
