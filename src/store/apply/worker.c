/*
 * worker.c - the apply worker: turns chosen entries into rows, many to a transaction.
 *
 * It commits asynchronously (T1): PostgreSQL may lose the last transactions in a crash, never one from the
 * middle, and the log replays them.  Trouble of the surroundings (locks, disk, memory) is waited out; what
 * can't be applied at all stops it at its slot (T4; table_error_judge() tells them apart).  Nothing is skipped, except by an administrator's paxos_recover() (T6).
 */
#include "postgres.h"

#include "access/twophase.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "store/apply/log_segments.h"
#include "store/apply/archives.h"
#include "store/apply/deleted_keys.h"
#include "store/apply/events.h"
#include "store/apply/flush.h"
#include "store/apply/large_delete.h"
#include "store/apply/policy.h"
#include "store/apply/shards.h"
#include "store/apply/worker.h"
#include "store/catalog/store_tables.h"
#include "libs/log/log.h"
#include "pg_compat.h"
#include "store/shared/backlog_board.h"
#include "store/shared/expiry_board.h"
#include "store/shared/injection.h"
#include "store/legacy/table_engines.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

#define BATCH_BYTES (4u << 20)
/* What may or may not pass is tried so often, about seven seconds, before it stops apply. */
#define DOUBTFUL_TRIES 8
/* How often what has stopped apply is tried again. */
#define STOPPED_RETRY_MS 10000

typedef enum BatchOutcome
{
	BATCH_DONE,
	BATCH_RETRY,    /* the surroundings */
	BATCH_DOUBTFUL, /* they or itself */
	BATCH_BROKEN,   /* its own fault */
} BatchOutcome;

/* ---------------------------------------------------------------- one batch */

/* F5: what is there when the first command comes is what the cluster agreed to begin with, or nothing is applied. */
static void count_what_is_there(ApplyWorker *apply, ApplyState *state)
{
	struct paxos_base base;
	Recount recount;
	uint64 loads;

	base_read(&base, &recount, &loads);
	if (!base_is_agreed(&base, &apply->config))
		ereport(ERROR, (errcode(ERRCODE_DATA_EXCEPTION),
						errmsg("the rows in database \"%s\" do not match the cluster's initial data; if "
							   "paxoskv.database was changed, change it back",
							   paxoskv_database)));
	state->hash = recount.result.found.hash;
	state->rows = (int64) recount.result.found.rows;
}

static int apply_in_transaction(ApplyWorker *apply, ApplyEntry *entries, int n, ApplyState *state)
{
	int n_results;

	apply_begin_transaction("applying commands");
	events_begin();
	PushActiveSnapshot(GetTransactionSnapshot());
	if (!apply_load_config(apply))
		elog(ERROR, "entries were chosen without a configuration");
	if (!state->stored)
	{
		LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
		state->store_id = paxos_shared->store_id;
		LWLockRelease(paxos_shared->status_lock);
		state->config = config_as_first(&apply->config);
		state->members_changed = true;
		count_what_is_there(apply, state);
		policy_load(state);
	}
	n_results =
		apply_fold(entries, n, paxos_shared->map_session, state, apply->results, apply->details_context);
	store_write_state(state);
	archives_publish(state->members_changed);
	if (!apply->log_place_noted)
		apply->log_place_noted = log_place_write(&state->store_id);
	if (state->members_changed)
	{
		members_read(&state->config.cluster_id, &apply->declared);
		apply->recoveries = recoveries_read();
	}
	PopActiveSnapshot();
	injection_point("batch_uncommitted");
	worker_end_transaction();
	state->stored = true;
	return n_results;
}

static void remind(ApplyWorker *apply, uint64 slot, const ErrorData *error)
{
	char detail[512];

	snprintf(detail, sizeof(detail), "Apply is waiting at slot %llu: %s.", (unsigned long long) slot,
			 error->message);
	if (!apply->stopped)
		apply_report(apply, DATABASE_READY, false, detail);
	if (!apply_is_reminder_due(apply))
		return;
	ereport(LOG, (errcode(error->sqlerrcode),
				  errmsg("paxoskv could not apply slot %llu and will retry: %s", (unsigned long long) slot,
						 error->message),
				  error->detail ? errdetail_internal("%s", error->detail) : 0));
}

static BatchOutcome judge_error(ApplyWorker *apply, uint64 slot, const ErrorData *error)
{
	TableErrorKind kind = table_error_judge(error->sqlerrcode);

	/* Its tables are gone: this life began with others. */
	if (kind != TABLE_ERROR_PASSES && apply_find_extension() != apply->extension)
	{
		ereport(LOG, (errmsg("paxoskv apply worker is restarting: %s", error->message)));
		proc_exit(1);
	}
	if (kind == TABLE_ERROR_STAYS)
		return BATCH_BROKEN;
	remind(apply, slot, error);
	return kind == TABLE_ERROR_PASSES ? BATCH_RETRY : BATCH_DOUBTFUL;
}

/* Tries n entries in one transaction, or as many as it takes; *message says what broke. */
static BatchOutcome try_entries(ApplyWorker *apply, ApplyEntry *entries, int n, char *message, size_t size)
{
	ApplyState state = apply->state;
	volatile BatchOutcome outcome = BATCH_DONE;
	volatile int n_results = 0;
	MemoryContext context = CurrentMemoryContext;
	bool first;

	MemoryContextReset(apply->details_context);
	PG_TRY();
	{
		if (large_delete_apply(entries, &state, apply->results))
			n_results = 1;
		else
			n_results = apply_in_transaction(apply, entries, large_delete_limit_batch(entries, n), &state);
	}
	PG_CATCH();
	{
		ErrorData *error = apply_take_error(context);

		apply->log_place_noted = false;
		backlog_forget_all();
		outcome = judge_error(apply, entries[0].slot, error);
		strlcpy(message, error->message, size);
		FreeErrorData(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	if (outcome != BATCH_DONE)
		return outcome;
	/* Trimming assumes that it can see the records that this counts, so it must follow the commit. */
	(void) pg_atomic_fetch_add_u64(&paxos_shared->policy.history_bytes, state.history_bytes);
	state.history_bytes = 0;
	first = !apply->state.stored;
	apply->state = state;
	flush_note(state.applied);
	large_delete_proceed();
	if (apply->waits || apply->stopped)
	{
		apply->stopped = false;
		apply->stopping = (struct log_limit){0};
		apply_report(apply, DATABASE_READY, false, "");
		apply_no_longer_waits(apply);
	}
	events_publish(apply_revision(&state));
	injection_point("batch_unannounced");
	shards_publish();
	if (state.members_changed)
		apply_publish_members(apply);
	apply->state.members_changed = false;
	apply_publish_results(apply, apply->results, n_results);
	events_wake();
	flush_publish();
	if (first) /* D3: from now on the database follows one log */
		apply_report(apply, DATABASE_READY, false, "");
	pgstat_report_stat(false);
	return BATCH_DONE;
}

static int errhint_stopped(const ApplyEntry *entry, bool of_tables)
{
	if (entry_needs_engine(&entry->entry))
		return errhint(ENGINES_HINT " If the cluster has already left them, call paxos_resync() instead.");
	if (of_tables)
		return errhint("Nothing is skipped; the slot is retried every %d seconds. Fix the "
					   "cause; resync only if this node's tables are unreadable. " RESYNC_ADVICE,
					   STOPPED_RETRY_MS / 1000);
	return errhint("Nothing is skipped; the slot is retried every %d seconds. Fix the "
				   "cause; the entry may require a newer version of paxoskv. If all nodes "
				   "have stopped, call paxos_recover() on one of them.",
				   STOPPED_RETRY_MS / 1000);
}

/*
 * T4: stops at a slot, and says so in the log and in the status; tries it again now and then, and when there are new settings:
 * what somebody has defined in the database may be the cause, and he may mend it.  of_tables: the cause may be what is there,
 * and not the entry.
 */
static void stop_at(ApplyWorker *apply, const ApplyEntry *entry, const char *why, bool of_tables)
{
	uint64 slot = entry->slot;
	uint64 until = clock_ms() + STOPPED_RETRY_MS;
	char detail[512];

	snprintf(detail, sizeof(detail), "Apply has stopped at slot %llu: %s.", (unsigned long long) slot, why);
	if (log_limit_pass(&apply->stopping, clock_ms(), NULL))
		ereport(LOG, (errcode(ERRCODE_DATA_EXCEPTION),
					  errmsg("paxoskv apply has stopped at slot %llu: %s", (unsigned long long) slot, why),
					  errhint_stopped(entry, of_tables)));
	apply->stopped = true;
	apply_report(apply, DATABASE_READY, true, detail);
	while (!apply_is_hold_asked() && !apply_is_recovery_asked() && apply_wait_until(until))
		;
	(void) apply_recover_if_asked(apply, entry, why);
	if (ConfigReloadPending) /* who asks for it wants to hear of it */
		apply->stopping = (struct log_limit){0};
	(void) worker_reload_settings();
}

/* For so long, whatever is chosen meanwhile: that is no reason to try again. */
static void pause_before_retry(long pause_ms)
{
	uint64 until = clock_ms() + (uint64) pause_ms;

	while (!apply_is_hold_asked() && pg_atomic_read_u32(&paxos_shared->state.diverged) == 0 &&
		   apply_wait_until(until))
		;
	(void) worker_reload_settings();
}

/* Applies n entries, however long that takes.  False: the stream must be asked for again. */
static bool apply_entries(ApplyWorker *apply, ApplyEntry *entries, int n)
{
	long pause_ms = APPLY_RETRY_FIRST_MS;
	char message[256] = "";
	int doubts = 0;

	for (;;)
	{
		BatchOutcome outcome;

		if (apply_stop_if_diverged(apply) || apply_is_hold_asked())
			return false;
		outcome = try_entries(apply, entries, n, message, sizeof(message));
		if (outcome == BATCH_DONE && apply->state.applied == entries[n - 1].slot)
			return true;
		if (outcome == BATCH_DONE)
		{
			int done = (int) (apply->state.applied - entries[0].slot) + 1;

			entries += done;
			n -= done;
			pause_ms = APPLY_RETRY_FIRST_MS;
			doubts = 0;
			continue;
		}
		if (outcome == BATCH_DOUBTFUL && (++doubts == DOUBTFUL_TRIES || apply->stopped))
			outcome = BATCH_BROKEN;
		if (outcome == BATCH_BROKEN && n == 1)
		{
			stop_at(apply, &entries[0], message, doubts > 0 || !apply->state.stored);
			return false;
		}
		if (outcome == BATCH_BROKEN)
		{
			/* One by one, to find the one. */
			for (int i = 0; i < n; i++)
				if (!apply_entries(apply, &entries[i], 1))
					return false;
			return true;
		}
		pause_before_retry(pause_ms);
		pause_ms = Min(2 * pause_ms, APPLY_RETRY_MAX_MS);
	}
}

static void apply_batch(ApplyWorker *apply)
{
	const char *why = NULL;
	int n = apply_check(apply->entries, apply->n_entries, &why);

	if (n > 0 && !apply_entries(apply, apply->entries, n))
		feed_reader_ask(&apply->feed, apply->state.applied + 1, TopMemoryContext);
	else if (n < apply->n_entries)
	{
		stop_at(apply, &apply->entries[n], why, false);
		feed_reader_ask(&apply->feed, apply->state.applied + 1, TopMemoryContext);
	}
}

/* ---------------------------------------------------------------- loop */

/* Takes what is there, up to a batch.  An entry that is still coming in stays with the reader. */
static void collect_batch(ApplyWorker *apply)
{
	uint64 bytes = 0;

	apply->n_entries = 0;
	while (apply->n_entries < APPLY_BATCH_ENTRIES && bytes < BATCH_BYTES)
	{
		ApplyEntry *entry = &apply->entries[apply->n_entries];

		if (!feed_read(&apply->feed, &entry->slot, &entry->entry))
			return;
		bytes += entry->entry.length;
		apply->n_entries++;
	}
}

/* In physical mode the WAL keeper does this, because it also runs on a standby. */
static bool prepare_segments(void)
{
	return !paxoskv_physical && log_segments_prepare();
}

static void detach(int code, Datum arg)
{
	pg_atomic_write_u32(&paxos_shared->apply_procno, (uint32) NO_PROC);
	shmem_wake_consensus();
	/* No lock is safe to take here.  Only this process writes the step while it is "running". */
	if (paxos_shared->state.recovery.step == RECOVERY_RUNNING)
		paxos_shared->state.recovery.step = RECOVERY_INTERRUPTED;
}

static ApplyWorker *start(void)
{
	ApplyWorker *apply = MemoryContextAllocZero(TopMemoryContext, sizeof(*apply));

	worker_start(NULL);
	flush_forget();
	before_shmem_exit(detach, (Datum) 0);
	apply_connect(apply);
	pg_atomic_write_u32(&paxos_shared->apply_procno, (uint32) compat_my_procno());
	apply_override_settings();
	apply->batch_context = AllocSetContextCreate(TopMemoryContext, "paxoskv batch", ALLOCSET_DEFAULT_SIZES);
	apply->details_context =
		AllocSetContextCreate(TopMemoryContext, "paxoskv results", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(apply->batch_context);
	apply_begin(apply);
	return apply;
}

/*
 * T5: stands still, in no transaction, while another's rows are loaded.  Then begins as in a new life: with what the
 * tables have.
 */
static void stay_held(ApplyWorker *apply)
{
	SnapshotShared *snapshot = &paxos_shared->snapshot;
	BackupBoard *backup = &paxos_shared->backup;

	large_delete_stop();
	deleted_forget_all(); /* the loader may bring those keys back */
	expiry_board_invalidate();
	while (apply_is_hold_asked())
	{
		uint32 hold = pg_atomic_read_u32(&snapshot->hold);

		/* Said once: the consensus worker may wake this one each time that it is woken. */
		if (pg_atomic_exchange_u32(&snapshot->held, hold) != hold)
			shmem_wake_consensus();
		pg_atomic_write_u32(&backup->apply_waits_for, pg_atomic_read_u32(&backup->restore_pid));
		apply_wait(-1);
		(void) worker_reload_settings();
	}
	apply_begin(apply);
}

static void free_entries(ApplyWorker *apply)
{
	for (int i = 0; i < apply->n_entries; i++)
		pfree(unconstify(uint8_t *, apply->entries[i].entry.bytes));
	apply->n_entries = 0;
}

/* Prepared transactions wait for what this worker says; another one finishes them. */
static void settle_if_asked(void)
{
	if (pg_atomic_read_u32(&paxos_shared->settle_asked) == 0 || max_prepared_xacts == 0)
		return;
	if (worker_launch(SETTLE_WORKER))
		pg_atomic_write_u32(&paxos_shared->settle_asked, 0);
}

void paxoskv_apply_main(Datum arg)
{
	ApplyWorker *apply = start();

	for (;;)
	{
		apply_check_interrupts();
		(void) worker_reload_settings();
		injection_point(worker_name(APPLY_WORKER));
		if (apply_is_hold_asked() || apply->stale)
		{
			stay_held(apply);
			continue;
		}
		if (apply_stop_if_diverged(apply))
			continue;
		apply_adopt_clone_if_asked(apply);
		apply_follow_forced_jump(apply);
		settle_if_asked();
		if (feed_reader_broken(&apply->feed))
		{
			if (!apply->stopped)
				apply_report(apply, DATABASE_READY, false, "");
			feed_reader_ask(&apply->feed, apply->state.applied + 1, TopMemoryContext);
		}
		collect_batch(apply);
		if (apply->n_entries > 0)
		{
			apply_batch(apply);
			free_entries(apply);
			MemoryContextReset(apply->details_context);
			MemoryContextReset(apply->batch_context);
			MemoryContextSwitchTo(apply->batch_context);
			(void) prepare_segments();
			continue;
		}
		if (prepare_segments())
			continue;
		apply_wait(paxoskv_physical || log_segments_are_ready() ? -1 : 1000);
	}
}
