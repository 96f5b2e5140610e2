/*
 * receive.c - the worker that loads a snapshot from another node (T5).
 *
 * The keys are loaded in one transaction, so readers see either the old rows or the new ones.  They are recounted, and must have the hash
 * that the sender's state had.  Only then may the transaction commit, and only when the log says so durably.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "portability/instr_time.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "store/apply/recount.h"
#include "store/catalog/disk_space.h"
#include "store/catalog/snapshot_rows.h"
#include "store/catalog/store_tables.h"
#include "store/legacy/table_engines.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/snapshot.h"
#include "store/shared/workers.h"
#include "store/snapshot/displaced_rows.h"
#include "store/snapshot/load.h"

/* After this much work the worker rests for as long, so that the server's other work goes on. */
#define WORK_US 20000
/* It cannot be stopped while it rests, and one chunk's work may be that of a whole table. */
#define REST_MAX_MS 100
/* How often to check whether the tables can be locked. */
#define POLL_MS 20

static SnapshotWorker worker;

/* ---------------------------------------------------------------- the source */

static instr_time working_since;
static int64 worked_us; /* since the last rest */

/* Waiting for bytes does not count as work. */
static void read_bytes(void *bytes, uint64 length)
{
	snapshot_read(&worker, bytes, length);
	INSTR_TIME_SET_CURRENT(working_since);
}

static void rest_from_work(void)
{
	instr_time worked;

	INSTR_TIME_SET_CURRENT(worked);
	INSTR_TIME_SUBTRACT(worked, working_since);
	worked_us += (int64) INSTR_TIME_GET_MICROSEC(worked);
	if (worked_us < WORK_US)
		return;
	(void) WaitLatch(NULL, WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, (long) Min(worked_us / 1000, REST_MAX_MS),
					 compat_wait_event("PaxoskvSnapshotPace"));
	CHECK_FOR_INTERRUPTS();
	worked_us = 0;
}

static void after_chunk(uint64 length, uint64 keys)
{
	pg_atomic_fetch_add_u64(&worker.side->bytes_done, length);
	pg_atomic_write_u64(&worker.side->rows_done, keys);
	snapshot_worker_estimate(&worker, pg_atomic_read_u64(&worker.side->bytes_done),
							 pg_atomic_read_u64(&worker.side->bytes_total));
	/* During a restore, the cluster has no clients to yield to. */
	if (pg_atomic_read_u32(&paxos_shared->admission) != ADMIT_RESTORING)
		rest_from_work();
}

static void refuse_tables(void)
{
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					errmsg("the snapshot has tables that only paxoskv 0.7.0 can replicate"),
					errdetail("Nothing was changed."), errhint(ENGINES_HINT)));
}

/* ---------------------------------------------------------------- loading */

static void wait_for_lock(void)
{
	snapshot_worker_wait(&worker, POLL_MS);
}

static void put_files_in_place(void)
{
	pg_atomic_write_u32(&worker.side->phase, SNAPSHOT_LOCKING);
	snapshot_rewrite_finish(wait_for_lock);
}

static void verify(void)
{
	Recount recount;

	pg_atomic_write_u32(&worker.side->phase, SNAPSHOT_VERIFYING);
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	recount_tables(&recount);
	PopActiveSnapshot();
	if (recount.result.differs)
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("snapshot does not match its state hash"),
						recount.detail[0] != '\0' ? errdetail_internal("%s", recount.detail) : 0));
}

static const struct session *own_session(const struct session_table *sessions)
{
	const SnapshotSide *side = worker.side;

	for (uint32 i = 0; i < sessions->n; i++)
	{
		const struct session *session = &sessions->sessions[i];

		if (session->open && session->node_id == (uint32) paxoskv_node_id && session->run == side->run &&
			session->nonce == side->nonce && paxos_id_equal(&session->store_id, &side->store_id))
			return session;
	}
	return NULL;
}

/* From here on nobody else changes the tables. */
static void wait_for_hold(void)
{
	SnapshotShared *shared = &paxos_shared->snapshot;

	pg_atomic_write_u32(&worker.side->phase, SNAPSHOT_WAITING);
	while (pg_atomic_read_u32(&shared->held) == 0 ||
		   pg_atomic_read_u32(&shared->held) != pg_atomic_read_u32(&shared->hold))
		snapshot_worker_wait(&worker, 100);
}

/* Committed or not, nothing may end this process before it has said so. */
static void commit(void)
{
	HOLD_INTERRUPTS();
	ForceSyncCommit();
	CommitTransactionCommand();
	pg_atomic_fetch_add_u64(&paxos_shared->snapshot.loads, 1);
	snapshot_worker_step(&worker, STEP_COMMITTED);
	RESUME_INTERRUPTS();
}

static void load(void)
{
	static SnapshotSource source = {
		.read = read_bytes, .after_chunk = after_chunk, .refuse_tables = refuse_tables};
	struct session_table *sessions = palloc(sizeof(*sessions));
	const SnapshotHeader *header;
	const struct session *session;
	bool saves_old_rows;

	wait_for_hold();
	source.oldest_slot = worker.side->wanted;
	source.replace = worker.side->replace;
	header = load_begin(&source);
	snapshot_worker_report_header(&worker, header);
	pg_atomic_write_u32(&worker.side->phase, SNAPSHOT_COPYING);
	worker_begin_transaction("loading a snapshot");
	PushActiveSnapshot(GetTransactionSnapshot());
	load_decode_header(sessions, &worker.side->config);
	disk_check_capacity(header->disk_bytes);
	saves_old_rows = displaced_begin();
	load_tables();
	snapshot_worker_step(&worker, STEP_RECEIVED);
	load_write_state(header, &worker.side->store_id);
	if (worker.side->replace)
		put_files_in_place();
	PopActiveSnapshot();
	verify();
	if (saves_old_rows)
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		displaced_end();
		PopActiveSnapshot();
	}
	session = own_session(sessions);
	worker.side->restored = (struct paxos_restored){
		.slot = header->slot,
		.session = session != NULL ? session->session : 0,
		.last_number = session != NULL ? session->last_number : 0,
	};
	pg_atomic_write_u32(&worker.side->phase, SNAPSHOT_COMMITTING);
	snapshot_worker_step(&worker, STEP_READY);
	while (pg_atomic_read_u32(&worker.side->step) != STEP_GRANTED)
		snapshot_worker_wait(&worker, -1);
	commit();
}

/*
 * In a PG_CATCH block.  Pages that can't be read, an index that leads elsewhere, files that are gone: another attempt
 * would meet the same.  Locks, memory and space are none of that.
 */
static bool are_tables_unfit(void)
{
	return !load_is_reading_source() &&
		   (table_error_judge(geterrcode()) != TABLE_ERROR_PASSES || geterrcode() == ERRCODE_IO_ERROR);
}

void paxoskv_snapshot_load_main(Datum arg)
{
	snapshot_worker_start(&worker, SNAPSHOT_RECEIVING, DatumGetUInt32(arg));
	worker_is_idle();
	PG_TRY();
	{
		load();
	}
	PG_CATCH();
	{
		worker.side->unfit = are_tables_unfit();
		snapshot_worker_failed(&worker);
	}
	PG_END_TRY();
	proc_exit(0);
}
