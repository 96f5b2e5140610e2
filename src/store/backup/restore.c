/*
 * restore.c - the worker that loads a backup, replays the archived log after it, and makes the result this cluster's state (Z2, Z3).
 *
 * Its input is a snapshot, any number of CHUNK_LOG, and a second end marker.  It can take many transactions, but only the last
 * one writes paxoskv.state.  Until then the node counts as lacking the state, and refuses its readers.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "store/apply/events.h"
#include "store/apply/worker.h"
#include "store/backup/backup.h"
#include "store/backup/job.h"
#include "store/catalog/store_tables.h"
#include "store/shared/workers.h"
#include "store/snapshot/load.h"

#define POLL_US 10000

typedef struct Restore
{
	ApplyState state;           /* that of the old cluster, until takeover_state() */
	struct paxos_config config; /* this cluster's */
	List *own_keys;
	ApplyEntry entries[APPLY_BATCH_ENTRIES];
	ApplyResult results[APPLY_BATCH_ENTRIES];
} Restore;

pg_noreturn static void refuse_input(const char *detail)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("the backup cannot be restored"),
					errdetail_internal("%s", detail)));
}

/* ---------------------------------------------------------------- having the tables to ourselves */

static void release_tables(int code, Datum argument)
{
	/* This callback runs before the one that would abort the transaction. */
	AbortOutOfAnyTransaction();
	pg_atomic_write_u32(&paxos_shared->backup.restore_pid, 0);
	shmem_wake_apply();
}

static void claim_tables(Restore *restore)
{
	BackupBoard *board = &paxos_shared->backup;
	uint32 nobody = 0;
	bool is_known;

	if (!pg_atomic_compare_exchange_u32(&board->restore_pid, &nobody, (uint32) MyProcPid))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_IN_USE), errmsg("another restore is running"),
						errdetail("Its worker has process ID %u.", nobody)));
	before_shmem_exit(release_tables, (Datum) 0);
	/* No new fetch of a snapshot starts from here on, and a running one finds no node that has the state. */
	while (pg_atomic_read_u32(&board->apply_waits_for) != (uint32) MyProcPid ||
		   pg_atomic_read_u32(&paxos_shared->snapshot.hold) != 0)
	{
		shmem_wake_apply();
		CHECK_FOR_INTERRUPTS();
		pg_usleep(POLL_US);
	}
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	is_known = config_decode(&restore->config, paxos_shared->config, paxos_shared->config_length);
	LWLockRelease(paxos_shared->status_lock);
	if (!is_known || !config_has_jumped(&restore->config))
		elog(ERROR, "the cluster is not waiting for a restore");
}

/*
 * The shared memory may be a moment behind a restore that has just finished, but the table is not.  The consensus worker also withdraws
 * its word while it has not heard from a majority, or the configuration is changing, and that is no reason to give up.
 */
static void check_still_awaited(const Restore *restore)
{
	BackupBoard *board = &paxos_shared->backup;
	uint64 slot = restore->config.base.slot;

	while (store_applied_slot() >= slot || pg_atomic_read_u64(&board->awaited_slot) != slot)
	{
		if (store_applied_slot() >= slot || pg_atomic_read_u64(&board->restored_slot) >= slot)
			ereport(ERROR, (errcode(ERRCODE_OBJECT_IN_USE), errmsg("another restore has just finished"),
							errhint("Check that the cluster has the data that you expect.")));
		pgstat_report_activity(STATE_RUNNING, "waiting for a majority of the nodes");
		CHECK_FOR_INTERRUPTS();
		pg_usleep(POLL_US);
	}
}

/* ---------------------------------------------------------------- the base backup */

static void advance_snapshot(void)
{
	CommandCounterIncrement();
	PopActiveSnapshot();
	PushActiveSnapshot(GetTransactionSnapshot());
}

/* The result's "differs" is of no use, because paxoskv.state still describes the empty cluster. */
static void verify(const ApplyState *state)
{
	Recount recount;

	advance_snapshot();
	recount_tables(&recount);
	if (recount.detail[0] != '\0')
		refuse_input(recount.detail);
	if (!state_same(&recount.result.found,
					&(struct state_point){.rows = (uint64) state->rows, .hash = state->hash}))
		refuse_input(
			psprintf("The rows do not match the state hash of revision " UINT64_FORMAT ".", state->applied));
}

static void load_base(Restore *restore)
{
	static const SnapshotSource source = {.read = job_read, .refuse_tables = backup_refuse_tables};
	const SnapshotHeader *header = load_begin(&source);
	ApplyState *state = &restore->state;

	worker_begin_transaction("restoring a backup");
	PushActiveSnapshot(GetTransactionSnapshot());
	check_still_awaited(restore);
	restore->own_keys = takeover_save_own_keys(&restore->config);
	*state = (ApplyState){.applied = header->slot,
						  .hash = header->hash,
						  .rows = (int64) header->rows,
						  .request_count = (int64) header->request_count,
						  .newest_dropped = header->newest_dropped};
	/* "paxosctl restore --cancel" sends the state of a cluster that has applied nothing, and so has no configuration. */
	if (header->slot > 0)
		load_decode_header(&state->sessions, &state->config);
	load_tables();
	verify(state);
	SPI_connect();
	store_prepare();
	SPI_finish();
}

/* ---------------------------------------------------------------- the archived log */

static void begin_batch(void)
{
	worker_begin_transaction("replaying the archived log");
	PushActiveSnapshot(GetTransactionSnapshot());
}

static void end_batch(void)
{
	PopActiveSnapshot();
	worker_end_transaction();
	(void) pgstat_report_stat(false); /* autovacuum goes by it */
}

/* Applies the entries as the apply worker does, in as many transactions as that takes. */
static void apply_entries(Restore *restore, int n)
{
	const char *why;
	int done = apply_check(restore->entries, n, &why);

	if (done < n && entry_needs_engine(&restore->entries[done].entry))
		backup_refuse_tables();
	if (done < n)
		refuse_input(psprintf("Revision " UINT64_FORMAT " of the archived log cannot be applied: %s.",
							  restore->entries[done].slot, why));
	for (done = 0; done < n; done = (int) (restore->state.applied + 1 - restore->entries[0].slot))
	{
		begin_batch();
		events_begin();
		(void) apply_fold(restore->entries + done, n - done, 0, &restore->state, restore->results,
						  CurrentMemoryContext);
		end_batch();
	}
}

static void describe_position(void *restore)
{
	errcontext("replay of the archived log, near revision " UINT64_FORMAT,
			   ((Restore *) restore)->state.applied);
}

static void replay_chunk(Restore *restore, const uint8 *payload, uint64 length)
{
	MemoryContext context = CurrentMemoryContext;
	LogChunkReader reader;

	if (!log_chunk_open(&reader, payload, length) || reader.slot != restore->state.applied + 1)
		refuse_input(psprintf("The archived log does not continue after revision " UINT64_FORMAT ".",
							  restore->state.applied));
	while (reader.next < reader.end)
	{
		int n = 0;

		while (n < APPLY_BATCH_ENTRIES &&
			   log_chunk_next(&reader, &restore->entries[n].slot, &restore->entries[n].entry))
			n++;
		apply_entries(restore, n);
		MemoryContextSwitchTo(context);
	}
}

/* Commits the base, replays the log, and returns in a new transaction when the chunk after the log has been read. */
static const SnapshotChunk *replay_log(Restore *restore, const SnapshotChunk *chunk, const uint8 *payload)
{
	ErrorContextCallback callback = {error_context_stack, describe_position, restore};
	MemoryContext context =
		AllocSetContextCreate(TopMemoryContext, "paxoskv restore", ALLOCSET_DEFAULT_SIZES);

	takeover_create_marker(restore->own_keys);
	end_batch();
	apply_override_settings();
	SetConfigOption("lock_timeout", "0", PGC_SUSET, PGC_S_OVERRIDE);
	error_context_stack = &callback;
	for (; chunk->kind == CHUNK_LOG; chunk = load_next_chunk(&payload))
	{
		MemoryContextSwitchTo(context);
		replay_chunk(restore, payload, chunk->length);
		MemoryContextReset(context);
	}
	error_context_stack = callback.previous;
	begin_batch();
	verify(&restore->state);
	return chunk;
}

/* ---------------------------------------------------------------- the new state */

static void commit_state(const ApplyState *state)
{
	const struct paxos_member *self =
		&state->config.members[config_find(&state->config, config_restorer(&state->config))];
	bytea *sessions = DatumGetByteaP(store_sessions_datum(&state->sessions));
	uint8 config[CONFIG_BYTES_MAX];
	SnapshotHeader header = {.slot = state->applied,
							 .hash = state->hash,
							 .rows = (uint64) state->rows,
							 .request_count = (uint64) state->request_count,
							 .newest_dropped = state->newest_dropped,
							 .config = config,
							 .config_length = config_encode(&state->config, config, sizeof(config)),
							 .sessions = (const uint8 *) VARDATA(sessions),
							 .sessions_length = VARSIZE(sessions) - VARHDRSZ};

	advance_snapshot();
	load_write_state(&header, &self->store_id);
	PopActiveSnapshot();
	/* Nothing may end this process between the commit and the report of its success. */
	HOLD_INTERRUPTS();
	ForceSyncCommit();
	worker_end_transaction();
	pg_atomic_fetch_add_u64(&paxos_shared->snapshot.loads, 1);
}

static JobResult restore_backup(void)
{
	Restore *restore = MemoryContextAllocZero(TopMemoryContext, sizeof(*restore));
	const SnapshotChunk *chunk;
	const uint8 *payload;
	JobResult result;

	worker_kind = WORKER_SNAPSHOT_LOADER;
	claim_tables(restore);
	load_base(restore);
	chunk = load_next_chunk(&payload);
	if (chunk->kind == CHUNK_LOG)
		chunk = replay_log(restore, chunk, payload);
	if (chunk->kind != CHUNK_END || restore->state.applied >= restore->config.base.slot)
		refuse_input("It does not end where it was announced to.");
	check_still_awaited(restore);
	result = (JobResult){restore->state.applied, restore->state.hash};
	events_begin();
	takeover_state(&restore->state, &restore->config, restore->own_keys);
	commit_state(&restore->state);
	ereport(LOG, (errmsg("paxoskv has restored a backup as of revision " UINT64_FORMAT, result.revision),
				  errdetail("Revisions continue after " UINT64_FORMAT ".", restore->state.applied)));
	return result;
}

void paxoskv_restore_main(Datum arg)
{
	job_run(restore_backup);
}
