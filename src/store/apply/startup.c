/*
 * startup.c - how the apply worker begins, in a new life or after another's rows were loaded: with what the tables
 * have, and before the first command with what the cluster agrees to begin with.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "storage/ipc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "store/apply/archives.h"
#include "store/apply/deleted_keys.h"
#include "store/apply/events.h"
#include "store/apply/flush.h"
#include "store/apply/large_delete.h"
#include "store/apply/policy.h"
#include "store/apply/shards.h"
#include "store/apply/worker.h"
#include "store/catalog/store_tables.h"
#include "store/legacy/table_engines.h"
#include "store/shared/backlog_board.h"
#include "store/shared/expiry_board.h"
#include "store/shared/settings.h"
#include "store/shared/watch.h"
#include "store/shared/workers.h"

/* F5: how often to look whether rows were loaded. */
#define BASE_POLL_MS 250

/* H1: the ring begins there before anybody hears of it. */
static void publish_applied(const ApplyWorker *apply)
{
	const ApplyState *state = &apply->state;
	/* H12: every restore and every forced new cluster has a base.  Until the first command, the state is at that slot. */
	uint64 base = state->stored ? Min(state->config.base.slot, state->applied) : state->applied;

	watch_set_line_start(Max(base, apply->recovered_end));
	watch_begin(apply_revision(state));
	apply_publish_applied(state);
}

/* ---------------------------------------------------------------- the state */

/* Makes the changes of this transaction visible to it. */
static void advance_snapshot(void)
{
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

static void store_and_reread(ApplyState *state)
{
	store_write_state(state);
	advance_snapshot();
	SPI_connect();
	(void) store_read_state(state);
	SPI_finish();
}

/* Unreadable rows must not keep apply from waiting for a snapshot.  Its first batch reads them again. */
static void read_shard(ApplyWorker *apply)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		if (apply->state.stored)
		{
			apply_begin_transaction("reading the shard's ranges");
			shards_load(&apply->state);
			worker_end_transaction();
			shards_publish();
		}
	}
	PG_CATCH();
	{
		FreeErrorData(apply_take_error(context));
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
}

/*
 * D3: in physical mode the tables follow whichever node's log, but the slots of another cluster would mean nothing in it.  U29: a cluster
 * that was formed to take them over begins beyond those.
 */
static void check_cluster(ApplyWorker *apply, ApplyState *state)
{
	struct paxos_config first;

	if (!paxoskv_physical || !state->stored || !apply_load_config(apply) ||
		paxos_id_equal(&state->config.cluster_id, &apply->config.cluster_id))
		return;
	if (state->applied >= apply->config.base.slot)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("the keys in database \"%s\" belong to another cluster", paxoskv_database)));
	first = config_as_first(&apply->config);
	events_begin();
	takeover_state(state, &first, NIL);
	state->config_changed = true;
	store_and_reread(state);
}

/*
 * In physical mode, 0.7.0 took over a state hash that included the multi-writer tables, but left those out of its recounts.  A node that
 * has diverged only for that reason is repaired here.
 */
static void forget_engines(ApplyState *state)
{
	Recount recount;

	if (!engines_forget(&state->hash) || !state->stored)
		return;
	store_and_reread(state);
	ereport(LOG, (errmsg("paxoskv has removed the former multi-writer tables from its state hash")));
	if (state->diverged[0] == '\0')
		return;
	recount_tables(&recount);
	if (recount.result.differs)
		return;
	store_write_diverged(NULL);
	advance_snapshot();
	state->diverged[0] = '\0';
	store_and_reread(state);
}

static void read_state(ApplyWorker *apply)
{
	ApplyState state;

	apply_begin_transaction("reading the applied position");
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	store_prepare();
	if (store_read_state(&state))
		log_place_read(&state.store_id, &apply->log_place);
	SPI_finish();
	check_cluster(apply, &state);
	if (paxoskv_physical)
		forget_engines(&state);
	PopActiveSnapshot();
	worker_end_transaction();
	apply->state = state;
	apply_publish_points(apply); /* first: who has stopped is judged by how far it got (state_is_lost()) */
	apply_publish_divergence(apply);
	read_shard(apply);
	flush_begin(state.applied);
}

/*
 * What is declared of the nodes lies among the rows, which need not be readable now: nothing is declared then, until they are
 * loaded anew.
 */
static void read_members(ApplyWorker *apply)
{
	MemoryContext context = CurrentMemoryContext;

	memset(&apply->declared, 0, sizeof(apply->declared));
	PG_TRY();
	{
		apply_begin_transaction("reading the requested membership");
		PushActiveSnapshot(GetTransactionSnapshot());
		members_read(&apply->state.config.cluster_id, &apply->declared);
		apply->recoveries = recoveries_read();
		apply->recovered_end = recoveries_read_end();
		archives_publish(true);
		if (apply->state.stored)
			policy_load(&apply->state);
		PopActiveSnapshot();
		worker_end_transaction();
	}
	PG_CATCH();
	{
		FreeErrorData(apply_take_error(context));
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	apply_publish_members(apply);
}

static void report_unreadable(ApplyWorker *apply, const ErrorData *error)
{
	char detail[512];

	snprintf(detail, sizeof(detail), "Apply cannot start: %s.", error->message);
	apply_report(apply, STATE_UNREADABLE, table_error_judge(error->sqlerrcode) != TABLE_ERROR_PASSES, detail);
	if (apply_is_reminder_due(apply))
		ereport(LOG, (errcode(error->sqlerrcode),
					  errmsg("paxoskv apply could not read its tables and will retry: %s", error->message),
					  error->detail ? errdetail_internal("%s", error->detail) : 0));
}

/* The engines' tables have to be readable, but unreadable keys must not keep apply from waiting for a snapshot. */
static bool uses_engine(void)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool is_in_use;

	apply_begin_transaction("checking for the table engines");
	is_in_use = engines_have_tables();
	PG_TRY();
	{
		is_in_use = is_in_use || engines_are_in_use();
		worker_end_transaction();
	}
	PG_CATCH();
	{
		ErrorData *error = apply_take_error(context);

		if (table_error_judge(error->sqlerrcode) == TABLE_ERROR_PASSES)
			ReThrowError(error);
		FreeErrorData(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	return is_in_use;
}

/* Returns false, and reports the reason, if this version must leave the database alone. */
static bool is_usable(ApplyWorker *apply)
{
	bool has_engine = !paxoskv_physical && uses_engine();
	bool is_too_old;

	apply_begin_transaction("checking the extension's version");
	PushActiveSnapshot(GetTransactionSnapshot());
	is_too_old = !store_has_extension_version(EXTENSION_OLDEST);
	PopActiveSnapshot();
	worker_end_transaction();
	if (has_engine)
		apply_report(apply, ENGINE_IN_USE, false, "");
	else if (is_too_old)
	{
		apply_report(apply, EXTENSION_TOO_OLD, false, EXTENSION_TOO_OLD_DETAIL " " EXTENSION_TOO_OLD_HINT);
		if (apply_is_reminder_due(apply))
			ereport(LOG, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						  errmsg("paxoskv is waiting for its extension to be updated"),
						  errdetail(EXTENSION_TOO_OLD_DETAIL), errhint(EXTENSION_TOO_OLD_HINT)));
	}
	return !has_engine && !is_too_old;
}

static bool try_to_read_state(ApplyWorker *apply)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool done = false;

	PG_TRY();
	{
		if (is_usable(apply))
		{
			read_state(apply);
			done = true;
		}
	}
	PG_CATCH();
	{
		ErrorData *error = apply_take_error(context);

		report_unreadable(apply, error);
		FreeErrorData(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	if (!done)
		return false;
	read_members(apply);
	publish_applied(apply);
	return true;
}

/* Tables that can't be read are waited for, as an extension that is not there: a new life would find the same. */
static void wait_for_state(ApplyWorker *apply)
{
	long pause_ms = APPLY_RETRY_FIRST_MS;

	while (!try_to_read_state(apply))
	{
		uint64 until = clock_ms() + (uint64) pause_ms;

		while (apply_wait_until(until))
			;
		(void) worker_reload_settings();
		pause_ms = Min(2 * pause_ms, APPLY_RETRY_MAX_MS);
		apply_wait_for_extension(apply);
	}
	apply_no_longer_waits(apply);
}

/* ---------------------------------------------------------------- before the first command (F5) */

bool apply_load_config(ApplyWorker *apply)
{
	PaxosShared *shared = paxos_shared;
	bool ok;

	LWLockAcquire(shared->status_lock, LW_SHARED);
	ok = shared->config_length > 0 && config_decode(&apply->config, shared->config, shared->config_length);
	LWLockRelease(shared->status_lock);
	return ok;
}

static void report_base_error(ApplyWorker *apply, ErrorData *error)
{
	char detail[512];

	apply->base_known = false;
	snprintf(detail, sizeof(detail), "Could not determine the cluster's initial data: %s.", error->message);
	apply_report(apply, BASE_UNREADABLE, false, detail);
	if (apply_is_reminder_due(apply))
		ereport(LOG, (errcode(error->sqlerrcode),
					  errmsg("paxoskv could not determine the cluster's initial data: %s", error->message),
					  error->sqlerrcode == ERRCODE_DATA_EXCEPTION
						  ? errhint("Run DROP EXTENSION paxoskv to discard these rows, and then restore a "
									"dump as described in docs/operating/dumps.md.")
						  : 0));
}

static bool base_is_old(ApplyWorker *apply)
{
	bool old;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	old = !apply->base_known || apply->base_loads != paxos_shared->loads;
	LWLockRelease(paxos_shared->status_lock);
	return old;
}

/* Reads the tables, and reports what they hold. */
static void look_at_base(ApplyWorker *apply)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		Recount recount;

		apply_begin_transaction("reading the cluster's initial data");
		PushActiveSnapshot(GetTransactionSnapshot());
		base_read(&apply->base, &recount, &apply->base_loads);
		PopActiveSnapshot();
		worker_end_transaction();
		flush_begin(apply->state.applied); /* what is agreed on must outlast a crash */
		apply->base_known = true;
		apply_report(apply, DATABASE_READY, false, "");
		apply_no_longer_waits(apply);
	}
	PG_CATCH();
	{
		ErrorData *error = apply_take_error(context);

		report_base_error(apply, error);
		FreeErrorData(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
}

/* What a superuser loads until there is a cluster is what it begins with; the log then begins behind it. */
static void wait_for_cluster(ApplyWorker *apply)
{
	while (!apply->state.stored && !apply_load_config(apply))
	{
		if (apply_find_extension() != apply->extension)
			proc_exit(1);
		if (base_is_old(apply))
			look_at_base(apply);
		apply_wait(BASE_POLL_MS);
		(void) worker_reload_settings();
	}
	if (apply->state.stored)
		return;
	if (base_is_old(apply))
		look_at_base(apply);
	if (apply->base_known && base_is_agreed(&apply->base, &apply->config))
		apply->state.applied = apply->config.base.slot;
	publish_applied(apply);
}

/* ---------------------------------------------------------------- beginning */

/* T5: who loads may be about to commit, though nobody waits for it any more; then it has, or never will. */
static void wait_for_loader(void)
{
	SnapshotSide *loader = &paxos_shared->snapshot.sides[SNAPSHOT_RECEIVING];

	while (pg_atomic_read_u32(&loader->pid) != 0 && !apply_is_hold_asked())
	{
		apply_wait(APPLY_MISSING_POLL_MS);
		(void) worker_reload_settings();
	}
}

/* What the tables have.  Where they were being loaded just then it is read again before anything is applied. */
static void read_tables(ApplyWorker *apply)
{
	SnapshotShared *snapshot = &paxos_shared->snapshot;
	uint64 loads;

	apply->stale = apply_is_hold_asked();
	wait_for_loader();
	loads = pg_atomic_read_u64(&snapshot->loads);
	apply_wait_for_extension(apply);
	wait_for_state(apply);
	/* Another's rows: whatever was wrong with the old ones. */
	if (loads != pg_atomic_read_u64(&snapshot->loads_seen) && apply->state.diverged[0] == '\0')
		apply_forget_divergence();
	pg_atomic_write_u64(&snapshot->loads_seen, loads);
}

void apply_begin(ApplyWorker *apply)
{
	SnapshotShared *snapshot = &paxos_shared->snapshot;

	large_delete_stop();
	deleted_forget_all();
	read_tables(apply);
	expiry_board_invalidate();
	backlog_forget_all();
	pg_atomic_write_u64(&paxos_shared->policy.start_date, (uint64) GetCurrentTimestamp());
	pg_write_barrier();
	pg_atomic_write_u64(&paxos_shared->policy.start_revision,
						apply->state.applied + apply->state.revision_offset);
	wait_for_cluster(apply);
	apply->stopped = false;
	watch_wake_all();
	apply_report(apply, DATABASE_READY, false, "");
	apply_publish_lost_results(apply);
	feed_reader_ask(&apply->feed, apply->state.applied + 1, TopMemoryContext);
	if (!apply->stale && !apply_is_hold_asked())
		pg_atomic_write_u32(&snapshot->held, 0);
	shmem_wake_consensus();
}
