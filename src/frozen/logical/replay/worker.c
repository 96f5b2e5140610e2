/*
 * worker.c - the background worker that moves transactions from the replay queue into the tables (M5, M6).
 *
 * It runs apart from the apply worker, so that a long index build or a step that fails delays no key, lock or lease.  It rests while
 * this node is the primary, and while apply keeps up by itself (direct.c).
 * When the node has won a term, the worker first drains the queue, and then lets sessions write.
 *
 * Replay is not bound by temp_file_limit, because the primary may have sorted in memory what has to go to disk here (M6).
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/log_limit.h"
#include "frozen/logical/board.h"
#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/replay/dead_rows.h"
#include "frozen/logical/replay/index_build.h"
#include "frozen/logical/replay/parts.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/replay/skipped.h"
#include "frozen/logical/replay/speculation.h"
#include "frozen/logical/keeper/comparison.h"
#include "frozen/logical/keeper/healing.h"
#include "frozen/logical/keeper/pacing.h"
#include "serving/term/term.h"
#include "frozen/rows/table.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define BATCH_TRANSACTIONS 256
/* Readers and the primary's pacing see progress only when a batch ends. */
#define BATCH_US 100000
/* A batch costs more than replaying a transaction, so the next one waits this long, unless a reader wakes the worker. */
#define GATHER_MS 10
#define IDLE_MS 1000
#define CONSENT_MS (2 * IDLE_MS)
#define WRITERS_POLL_MS 10
#define INDEX_POLL_MS 50
#define RETRY_FIRST_MS 100
#define RETRY_MAX_MS 10000
#define RESTORE_RETRY_MAX_MS 2000
/* An error of a transient class stops replay if it lasts this long. */
#define TRANSIENT_MS 20000
/* A step that keeps failing gets a snapshot after this long, and then at doubling intervals. */
#define COPY_FIRST_MS 10000
/* If nothing else can help, the first request is made at once.  It fails if the only source is busy with another node. */
#define COPY_URGENT_MS 1000
#define COPY_MAX_MS (60 * 60 * 1000)

typedef struct ReplayWorker
{
	uint64 position; /* no transaction in the queue ends at or before this slot */
	uint32 loads;    /* the board's count when "position" was last valid */
	uint64 swept_term;
	uint64 seen_term;
	uint64 attempted_slot; /* of the last transaction that this turn has begun to replay, or 0 */
	bool is_at_index;      /* this turn is building a pending index */
	const char *skip_reason;
	bool is_cut_short; /* the last batch has not seen the end of the queue */
	bool has_no_unlogged_rows;
	bool has_no_leftover_indexes;
	bool knows_index;    /* the board says which index is pending */
	bool knows_settings; /* the database still has these: */
	const char *settings;
	uint64 speculated_slot; /* the last part that this batch has read ahead of its transaction's end, or 0 */
	int batch_limit;
	uint64 retry_ms; /* clock_ms() of the next attempt after an error */
	uint64 pause_ms;
	uint64 transient_ms; /* until when the errors since the last success count as transient, or 0 */
	uint64 copy_ms;      /* when to ask for a snapshot; 0 while replay works */
	uint64 copy_pause_ms;
	struct log_limit errors;
	long sleep_ms;               /* after the current turn */
	void (*before_commit)(void); /* set in a restore, which uses few other fields */
} ReplayWorker;

/* ---------------------------------------------------------------- excluding the snapshot loader */

static LOCKTAG lock_tag(void)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, LOCK_SCHEMA_REPLAY);
	return tag;
}

void replay_lock(void)
{
	LOCKTAG tag = lock_tag();

	(void) LockAcquire(&tag, ShareLock, false, false);
	AcceptInvalidationMessages();
}

void replay_lock_for_life(void)
{
	LOCKTAG tag = lock_tag();

	(void) LockAcquire(&tag, ExclusiveLock, true, false);
	AcceptInvalidationMessages();
}

/* ---------------------------------------------------------------- consenting to direct replay (M46) */

/* The consent expires, because a node whose replay worker hangs cannot become the primary, and so must show a lag. */
static void set_consent(bool consents)
{
	(void) pg_atomic_exchange_u64(&logical_board->consent_ms, consents ? clock_ms() + CONSENT_MS : 0);
}

static bool has_consented(void)
{
	return pg_atomic_read_u64(&logical_board->consent_ms) != 0;
}

static void renew_consent(void)
{
	set_consent(has_consented());
}

/* ---------------------------------------------------------------- one transaction */

void replay_use_database_settings(void)
{
	static const char query[] =
		"SELECT setting FROM pg_db_role_setting, unnest(setconfig) AS setting WHERE setdatabase = $1::oid "
		"AND setrole = 0 AND setting ~ '=' AND setting !~* "
		"'^(paxoskv[.]|session_authorization=|transaction_)'";
	ListCell *cell;

	foreach (cell, catalog_query(query, psprintf("%u", MyDatabaseId)))
	{
		const char *setting = lfirst(cell);
		const char *equals = strchr(setting, '=');

		(void) set_config_option(pnstrdup(setting, equals - setting), equals + 1, PGC_SUSET, PGC_S_DATABASE,
								 GUC_ACTION_SET, true, DEBUG1, false);
	}
}

static void replay_paced_step(void *replay, enum step_kind kind, const char *payload, uint32 length)
{
	pacing_note_step(kind, length);
	replay_step(replay, kind, payload, length);
	/* The step has flushed the previous table's buffered changes, which count towards that table. */
	if (kind == STEP_TABLE)
		pacing_note_table(payload, length);
}

static void replay_transaction(StepReplay *replay, Relation queue, uint64 speculated_slot,
							   const QueuedPart *last)
{
	Assert(last->is_last);
	pacing_begin_replay();
	parts_cut_through(queue, speculated_slot, last->previous, &replay->pending, replay_paced_step, replay);
	parts_cut_one(last, &replay->pending, replay_paced_step, replay);
	replay_end_stream(replay);
	simple_heap_delete(queue, unconstify(ItemPointerData *, &last->tid));
	replay_queue_remove(queue, last->previous);
	if (replay->sweep_slot != 0)
		replay_queue_sweep(queue, 0, replay->sweep_slot);
	replay->sweep_slot = 0;
	/* The rest of a transaction says nothing about the cost of its class. */
	if (speculated_slot == 0)
		pacing_end_replay();
}

/* ---------------------------------------------------------------- one batch */

/* The loader counts itself and then resets the position, so a position of the old tables cannot outlast that. */
static void publish_position(const ReplayWorker *worker, uint64 slot)
{
	(void) pg_atomic_exchange_u64(&logical_board->replayed_slot, slot);
	if (pg_atomic_read_u32(&logical_board->loads) != worker->loads)
		pg_atomic_write_u64(&logical_board->replayed_slot, 0);
	ConditionVariableBroadcast(&primary_board->changed_cv);
}

/* M16: users' functions may read the settings of ALTER DATABASE.  Only a new process can forget one, and it is started at once. */
static void exit_if_settings_changed(ReplayWorker *worker)
{
	if (strcmp(replay_default_settings(), worker->settings) != 0)
		proc_exit(0);
	worker->knows_settings = true;
}

/* The first error after a snapshot is always logged, because it may be the reason for the next snapshot. */
static void note_loads(ReplayWorker *worker, uint32 loads)
{
	if (loads != worker->loads)
		worker->errors = (struct log_limit){0};
	worker->loads = loads;
}

/* Takes the lock that excludes the snapshot loader. */
static void begin_transaction(ReplayWorker *worker, const char *activity)
{
	uint32 loads;

	worker_begin_transaction(activity);
	replay_lock();
	/* Other processes replace functions too, as when this node is the primary. */
	replay_forget_inlined_functions();
	primary_set_incomplete(objects_are_incomplete());
	if (objects_are_incomplete())
		ereport(ERROR, (errcode(ERRCODE_COPY_NEEDED), errmsg("the loading of a snapshot was interrupted")));
	loads = pg_atomic_read_u32(&logical_board->loads);
	if (loads != worker->loads)
		worker->position = 0;
	if (loads != worker->loads || !worker->knows_settings)
		exit_if_settings_changed(worker);
	if (loads != worker->loads || !worker->knows_index)
		index_build_publish();
	worker->knows_index = true;
	note_loads(worker, loads);
}

/* DDL ends its batch, because a new enum label cannot be used before it is committed.  Returns whether the queue is drained. */
static bool replay_queued(ReplayWorker *worker, StepReplay *replay, uint64 *position)
{
	Relation queue = replay_queue_open(RowExclusiveLock);
	Snapshot snapshot = RegisterSnapshot(GetLatestSnapshot());
	QueueScan scan = replay_queue_scan(queue, *position + 1, snapshot);
	bool is_drained = false;
	uint64 begun_us = metrics_clock_us();
	uint64 start = *position;
	QueuedPart part;
	int n = 0;

	replay_refresh_snapshot();
	while (!is_drained && (n == 0 || (n < worker->batch_limit && !replay->has_ddl && !replay->wants_check &&
									  metrics_clock_us() < begun_us + BATCH_US)))
	{
		is_drained = !replay_queue_next(&scan, &part);
		if (is_drained || !part.is_last)
			continue;
		Assert(part.slot > *position);
		worker->attempted_slot = part.slot;
		replay_transaction(replay, queue, n == 0 ? worker->speculated_slot : 0, &part);
		*position = part.slot;
		n++;
	}
	if (n == 0 && worker->speculated_slot != 0)
		elog(ERROR, "no transaction continues slot " UINT64_FORMAT, worker->speculated_slot);
	if (n > 0 && start != 0)
		pacing_note_batch(metrics_clock_us() - begun_us, *position - start);
	replay_queue_end(&scan);
	UnregisterSnapshot(snapshot);
	table_close(queue, NoLock);
	return is_drained;
}

/* Parts of an earlier term that are left when the queue is drained will never get their last part. */
static void sweep_earlier_terms(uint64 term)
{
	Relation queue = replay_queue_open(RowExclusiveLock);

	replay_queue_sweep(queue, term, 0);
	table_close(queue, NoLock);
}

/*
 * M12: the invalid indexes of a former primary exist on no other node, but could still reject rows and take up names.  A table whose lock
 * is taken may have an index build in progress, or just a vacuum, so the next batch tries again.
 */
static void drop_leftover_indexes(ReplayWorker *worker)
{
	bool is_done = true;
	ListCell *cell;

	begin_transaction(worker, "dropping invalid indexes");
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach (cell, catalog_query("SELECT DISTINCT indrelid FROM pg_index WHERE NOT indisvalid", NULL))
	{
		Oid table = atooid(lfirst(cell));

		if (!relation_is_replicated(table))
			continue;
		if (ConditionalLockRelationOid(table, ShareUpdateExclusiveLock))
			replay_drop_invalid_indexes(table);
		else
			is_done = false;
	}
	PopActiveSnapshot();
	worker_end_transaction();
	worker->has_no_leftover_indexes = is_done;
}

/* Returns whether the queue is drained. */
static bool replay_batch(ReplayWorker *worker, bool speculates)
{
	uint64 term = pg_atomic_read_u64(&primary_board->term);
	uint64 position;
	uint64 queued;
	StepReplay replay;
	bool is_drained;
	uint32 primary_id = worker->has_no_leftover_indexes ? 0 : primary_read_view().primary_id;

	if (primary_id != 0 && primary_id != (uint32) paxoskv_node_id)
		drop_leftover_indexes(worker);
	begin_transaction(worker, "replaying the primary's transactions");
	replay_begin(&replay, false);
	worker->speculated_slot = speculates ? speculation_run(&replay, renew_consent) : 0;
	set_consent(false);
	/* The slots that apply has replayed meanwhile must not count towards this batch's speed. */
	position =
		worker->position != 0 ? Max(worker->position, pg_atomic_read_u64(&logical_board->replayed_slot)) : 0;
	/* Read before the snapshot is taken, which therefore sees everything up to it. */
	queued = pg_atomic_read_u64(&logical_board->queued_slot);
	pg_read_barrier();
	is_drained = replay_queued(worker, &replay, &position);
	if (is_drained && term != worker->swept_term)
		sweep_earlier_terms(term);
	replay_finish(&replay);
	if (replay.has_ddl)
	{
		index_build_publish();
		worker->knows_settings = false;
	}
	injection_point("replay_uncommitted");
	worker_end_transaction();
	(void) speculation_end(NULL);
	worker->attempted_slot = 0;
	worker->position = position;
	if (is_drained)
		worker->swept_term = term;
	publish_position(worker, is_drained ? Max(queued, position) : position);
	if (replay.wants_check)
		checker_start_at(position);
	return is_drained;
}

/* The transactions before the one that fails can still be replayed, and it may fail only because they are not committed. */
static bool retries_singly(ReplayWorker *worker)
{
	bool was_batch = worker->batch_limit > 1;

	worker->batch_limit = 1;
	return was_batch;
}

static void widen_batch(ReplayWorker *worker)
{
	worker->batch_limit = Min(2 * worker->batch_limit, BATCH_TRANSACTIONS);
}

static void restore_batches(void *state)
{
	ReplayWorker *worker = state;

	for (bool is_drained = false; !is_drained; widen_batch(worker))
	{
		uint64 position = worker->position;
		StepReplay replay;

		worker->attempted_slot = 0;
		worker_begin_transaction("replaying the archived log");
		replay_begin(&replay, true);
		is_drained = replay_queued(worker, &replay, &position);
		replay_finish(&replay);
		if (replay.has_ddl)
			replay_use_database_settings();
		worker->before_commit();
		worker_end_transaction();
		worker->position = position;
	}
}

static void skip_archived(ReplayWorker *worker, const char *reason)
{
	Assert(worker->batch_limit == 1);
	worker_begin_transaction("skipping an archived transaction");
	PushActiveSnapshot(GetTransactionSnapshot());
	skip_transaction(worker->attempted_slot, 0, reason);
	PopActiveSnapshot();
	worker_end_transaction();
	worker->position = worker->attempted_slot;
}

/* A failed restore has to start over, so errors get a few retries. */
void replay_whole_queue(uint64 *position, bool skips_errors, void (*before_commit)(void))
{
	ReplayWorker worker = {
		.position = *position, .batch_limit = BATCH_TRANSACTIONS, .before_commit = before_commit};
	long pause_ms = RETRY_FIRST_MS;
	ErrorData *error;

	while ((error = worker_try(restore_batches, &worker)) != NULL)
	{
		if (worker.position != *position)
			pause_ms = RETRY_FIRST_MS;
		*position = worker.position;
		if ((error->sqlerrcode == ERRCODE_QUERY_CANCELED && replay_error_is_transient(error)) ||
			pause_ms > RESTORE_RETRY_MAX_MS)
			ReThrowError(error);
		if (retries_singly(&worker) || replay_adapt_to(error) || dead_rows_begin_skipping())
			continue;
		if (skips_errors && worker.attempted_slot != 0 && !replay_error_is_transient(error))
			skip_archived(&worker, error->message);
		else
			pg_usleep(pause_ms * 1000);
		pause_ms *= 2;
	}
	*position = worker.position;
}

/* Returns whether an index is still pending.  Afterwards the board says so too. */
static bool tend_index(ReplayWorker *worker)
{
	IndexBuild *build = &logical_board->index_build;

	if (worker->knows_index &&
		(pg_atomic_read_u32(&build->table) == InvalidOid || primary_worker_is_running(INDEX_BUILDER)))
		return pg_atomic_read_u32(&build->table) != InvalidOid;
	worker->knows_index = false;
	begin_transaction(worker, "looking for an index to build");
	if ((worker->is_at_index = index_build_tend()))
		index_build_run_here();
	worker_end_transaction();
	worker->is_at_index = false;
	return pg_atomic_read_u32(&build->table) != InvalidOid;
}

/* ---------------------------------------------------------------- becoming the primary */

/* Emptying a table has to wait for its readers, and on a secondary most unlogged tables have never had a row. */
static void empty_unlogged_table(Oid id)
{
	Relation table = table_open(id, ShareLock);
	bool is_empty = table->rd_tableam == GetHeapamTableAmRoutine() && RelationGetNumberOfBlocks(table) == 0;

	table_close(table, ShareLock);
	if (is_empty)
		replay_drop_invalid_indexes(id);
	else
		replay_empty_table(id);
}

/* pg_upgrade drops internal triggers.  Unlogged tables start empty, as after a crash, because their rows are not replicated. */
static void prepare_tables(ReplayWorker *worker)
{
	ListCell *cell;

	begin_transaction(worker, "preparing the replicated tables");
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach (cell, objects_relations())
	{
		Oid id = lfirst_oid(cell);

		capture_trigger_ensure(id);
		if (get_rel_relkind(id) == RELKIND_RELATION && get_rel_persistence(id) == RELPERSISTENCE_UNLOGGED)
			empty_unlogged_table(id);
	}
	PopActiveSnapshot();
	worker_end_transaction();
	worker->has_no_unlogged_rows = true;
}

static void activate(ReplayWorker *worker, uint64 term)
{
	Assert(term != 0);
	prepare_tables(worker);
	worker->has_no_unlogged_rows = worker->has_no_leftover_indexes = worker->knows_settings = false;
	pg_atomic_write_u32(&logical_board->needs_cleanup, CLEANUP_ALL);
	if (term_activate(term))
		(void) pg_atomic_fetch_add_u32(&logical_board->analyze_requests, 1);
}

/* ---------------------------------------------------------------- errors */

static void set_status(bool is_stopped, const char *error)
{
	LWLockAcquire(&logical_board->lock, LW_EXCLUSIVE);
	strlcpy(logical_board->replay_error, error, sizeof(logical_board->replay_error));
	LWLockRelease(&logical_board->lock);
	pg_atomic_write_u32(&logical_board->replay_stopped, is_stopped ? REPLAY_STOPPED : 0);
	primary_wake(TERM_KEEPER);
	ConditionVariableBroadcast(&primary_board->changed_cv);
}

/* The consensus worker needs no request to complete an interrupted load. */
static void ask_for_copy_if_due(ReplayWorker *worker, bool is_urgent)
{
	uint64 now = clock_ms();

	if (worker->copy_ms == 0)
		worker->copy_ms = is_urgent ? now : now + COPY_FIRST_MS;
	if (now < worker->copy_ms || pg_atomic_read_u32(&paxos_shared->snapshot.hold) != 0 ||
		primary_is_incomplete() || pg_atomic_read_u32(&logical_board->wants_copy) != 0)
		return;
	worker->copy_pause_ms =
		Min(Max(2 * worker->copy_pause_ms, is_urgent ? COPY_URGENT_MS : 2 * COPY_FIRST_MS), COPY_MAX_MS);
	worker->copy_ms = now + worker->copy_pause_ms;
	/* After an adoption or a recovery, only one node has the data, so the others do not take turns. */
	if (is_urgent && pg_atomic_read_u32(&logical_board->has_diverged) == 0)
		healing_request_copy();
	else
		pg_atomic_write_u32(&logical_board->wants_copy, 1);
}

/* A user's function can raise any SQLSTATE, but only in the message domain of its procedural language. */
static bool is_own_error(const ErrorData *error, int sqlstate)
{
	return error->sqlerrcode == sqlstate && error->domain != NULL &&
		   strcmp(error->domain, PG_TEXTDOMAIN("postgres")) == 0;
}

/* The slot is read under the replay lock, because the snapshot loader resets it. */
static void skip_failed(void *state)
{
	ReplayWorker *worker = state;
	uint64 recovery;

	Assert(worker->batch_limit == 1);
	begin_transaction(worker, "skipping a transaction of the primary");
	recovery = pg_atomic_read_u64(&logical_board->recovery_slot);
	if (worker->attempted_slot >= recovery || (worker->attempted_slot == 0 && !worker->is_at_index))
		elog(ERROR, "no transaction that precedes the recovery has failed");
	PushActiveSnapshot(GetTransactionSnapshot());
	if (worker->is_at_index)
		skip_pending_index(recovery, worker->skip_reason);
	else
		skip_transaction(worker->attempted_slot, recovery, worker->skip_reason);
	PopActiveSnapshot();
	worker_end_transaction();
	worker->knows_index = false;
}

static bool skips_for_recovery(ReplayWorker *worker, const ErrorData *error)
{
	if (pg_atomic_read_u64(&logical_board->recovery_slot) == 0)
		return false;
	worker->skip_reason = error->message;
	if ((error = worker_try(skip_failed, worker)) == NULL)
		return true;
	ereport(LOG, (errcode(error->sqlerrcode),
				  errmsg("paxoskv could not skip a transaction of the primary: %s", error->message)));
	pg_atomic_write_u64(&logical_board->recovery_slot, 0);
	return false;
}

/* A snapshot needs more disk space and locks than replay does, so it is no remedy for a lack of those. */
static bool is_transient(ReplayWorker *worker, const ErrorData *error)
{
	if (worker->transient_ms == 0 || is_own_error(error, ERRCODE_DISK_FULL) ||
		is_own_error(error, ERRCODE_LOCK_NOT_AVAILABLE) || is_own_error(error, ERRCODE_T_R_DEADLOCK_DETECTED))
		worker->transient_ms = clock_ms() + TRANSIENT_MS;
	return table_error_judge(error->sqlerrcode) == TABLE_ERROR_PASSES && clock_ms() < worker->transient_ms;
}

static void handle_error(ReplayWorker *worker, const ErrorData *error)
{
	const char *remedy = is_own_error(error, ERRCODE_COPY_NEEDED) && error->hint != NULL
							 ? error->hint
							 : "Unless the cause is fixed, it loads a snapshot from another node.";
	bool is_stopped;
	bool needs_index = pending_index_was_needed();

	if (speculation_end(error) || retries_singly(worker) || replay_adapt_to(error))
		return;
	if (needs_index)
	{
		pg_atomic_write_u32(&logical_board->index_build.is_awaited, 1);
		return;
	}
	is_stopped = !is_transient(worker, error);
	if (is_stopped && (dead_rows_begin_skipping() || skips_for_recovery(worker, error)))
		return;
	if (is_own_error(error, ERRCODE_DATA_CORRUPTED))
		(void) pg_atomic_fetch_or_u32(&logical_board->has_diverged, DIVERGED_IN_REPLAY);
	set_status(is_stopped, psprintf("Replay %s after slot " UINT64_FORMAT ": %s.",
									is_stopped ? "has stopped" : "is waiting",
									pg_atomic_read_u64(&logical_board->replayed_slot), error->message));
	if (log_limit_pass(&worker->errors, clock_ms(), NULL))
		ereport(LOG, (errcode(error->sqlerrcode),
					  errmsg("paxoskv could not replay a transaction of the primary and will retry: %s",
							 error->message),
					  error->detail != NULL ? errdetail_internal("%s", error->detail) : 0,
					  error->context != NULL ? errcontext("%s", error->context) : 0,
					  is_stopped
						  ? errhint("This node keeps serving keys, but cannot become the primary. %s", remedy)
						  : 0));
	worker->pause_ms = Min(Max(2 * worker->pause_ms, RETRY_FIRST_MS), RETRY_MAX_MS);
	worker->retry_ms = clock_ms() + worker->pause_ms;
	if (is_stopped)
		ask_for_copy_if_due(worker, is_own_error(error, ERRCODE_COPY_NEEDED) ||
										is_own_error(error, ERRCODE_DATA_CORRUPTED));
}

static void note_success(ReplayWorker *worker)
{
	widen_batch(worker);
	dead_rows_reset();
	worker->transient_ms = 0;
	if (worker->pause_ms == 0 && !primary_cannot_replay())
		return;
	worker->pause_ms = worker->retry_ms = worker->copy_ms = worker->copy_pause_ms = 0;
	worker->errors = (struct log_limit){0};
	pg_atomic_write_u32(&logical_board->wants_copy, 0);
	(void) pg_atomic_fetch_and_u32(&logical_board->has_diverged, ~DIVERGED_IN_REPLAY);
	set_status(false, "");
}

/* ---------------------------------------------------------------- main loop */

/* Returns how long to sleep. */
static long take_turn(ReplayWorker *worker)
{
	/* Read first: every transaction of earlier terms is in the queue by the time that a term is claimed. */
	uint64 claimed = pg_atomic_read_u64(&primary_board->claimed_term);
	bool is_building;
	bool is_idle;

	checker_refuse_if_diverged(ERRCODE_COPY_NEEDED);
	is_building = tend_index(worker);
	if (pg_atomic_read_u64(&primary_board->active_term) != 0)
		return IDLE_MS;
	if (is_building && pg_atomic_read_u32(&logical_board->index_build.is_awaited) != 0)
		return INDEX_POLL_MS;
	/* M3: until they end, the last term's transactions may still take their own steps from the queue. */
	if (primary_has_writers())
		return WRITERS_POLL_MS;
	pg_atomic_write_u32(&primary_board->replay_is_stuck, 0);
	/* Only a batch that drains the queue gives consent, so an empty one has to follow DDL or a long transaction. */
	is_idle = claimed == 0 && !worker->is_cut_short && !primary_has_backlog() && worker->pause_ms == 0 &&
			  !primary_cannot_replay();
	set_consent(is_idle && has_consented());
	if (is_idle && !(has_consented() && speculation_is_due()))
		return is_building ? INDEX_POLL_MS : IDLE_MS;
	/* A former primary's rows in unlogged tables could make DDL fail. */
	if (!worker->has_no_unlogged_rows)
		prepare_tables(worker);
	worker->is_cut_short = !replay_batch(worker, is_idle);
	if (worker->is_cut_short)
	{
		note_success(worker);
		return 0;
	}
	/* Without its unique index, the table would accept duplicates. */
	if (claimed != 0 && pg_atomic_read_u32(&logical_board->index_build.is_unique) == 0)
		activate(worker, claimed);
	note_success(worker);
	set_consent(claimed == 0 && worker->has_no_leftover_indexes &&
				pg_atomic_read_u32(&logical_board->index_build.table) == InvalidOid);
	/* The keeper may be waiting for the backlog to end before it claims a vacant term. */
	if (primary_read_view().primary_id == 0)
		primary_wake(TERM_KEEPER);
	pg_atomic_write_u32(&logical_board->replay_gathers, 1);
	return GATHER_MS;
}

static void run_turn(void *state)
{
	ReplayWorker *worker = state;

	worker->attempted_slot = 0;
	worker->is_at_index = false;
	worker->sleep_ms = take_turn(worker);
}

static long try_turn(void *state, bool has_new_settings)
{
	ReplayWorker *worker = state;
	uint64 term = pg_atomic_read_u64(&primary_board->term);
	uint32 stopped = pg_atomic_read_u32(&logical_board->replay_stopped);
	ErrorData *error;

	if (!primary_is_in_use())
		return WORKER_DONE;
	(void) pg_atomic_exchange_u32(&logical_board->replay_gathers, 0);
	if (has_new_settings || stopped == REPLAY_RESUMING ||
		(stopped != 0 && pg_atomic_read_u64(&logical_board->recovery_slot) != 0))
		worker->retry_ms = 0;
	/* A new primary may be the first node in a long time that can send a snapshot. */
	if (term != worker->seen_term && worker->copy_pause_ms != 0)
	{
		worker->retry_ms = worker->copy_pause_ms = 0;
		worker->copy_ms = clock_ms();
	}
	worker->seen_term = term;
	if (pg_atomic_read_u32(&logical_board->loads) == worker->loads && clock_ms() < worker->retry_ms)
		return RETRY_FIRST_MS;
	if ((error = worker_try(run_turn, worker)) == NULL)
		return worker->sleep_ms;
	note_loads(worker, pg_atomic_read_u32(&logical_board->loads));
	worker->position = 0;
	worker->knows_index = false;
	handle_error(worker, error);
	return 0;
}

void paxoskv_replay_main(Datum arg)
{
	ReplayWorker worker = {.batch_limit = BATCH_TRANSACTIONS};

	worker_start(NULL);
	if (!primary_worker_attach(REPLAY_WORKER))
		return;
	set_consent(false);
	replicated_pin_settings_for_life();
	/* This cannot wait for the first batch, before which a snapshot may bring other settings. */
	worker_begin_transaction("reading the database's settings");
	worker.settings = MemoryContextStrdup(TopMemoryContext, replay_default_settings());
	worker_end_transaction();
	worker_loop(try_turn, &worker);
}
