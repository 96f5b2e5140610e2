/*
 * diverged.c - T3, the apply worker's half: it applies nothing more where its rows are not the cluster's.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "store/apply/worker.h"
#include "store/shared/workers.h"

/* How often to try to store that its rows are not the cluster's. */
#define STORE_AGAIN_MS 30000

static void store_diverged(ApplyWorker *apply, const char *why)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		apply_begin_transaction("recording why apply has stopped");
		PushActiveSnapshot(GetTransactionSnapshot());
		store_write_diverged(why);
		PopActiveSnapshot();
		worker_end_transaction();
		strlcpy(apply->state.diverged, why, sizeof(apply->state.diverged));
	}
	PG_CATCH();
	{
		ErrorData *error = apply_take_error(context);

		if (apply_is_reminder_due(apply))
			ereport(LOG, (errcode(error->sqlerrcode),
						  errmsg("paxoskv could not record why apply has stopped: %s", error->message)));
		FreeErrorData(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
}

static void explain(char why[DIVERGENCE_MAX])
{
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	state_board_explain(why);
	LWLockRelease(paxos_shared->status_lock);
}

static bool is_stored(const ApplyWorker *apply, const char *why)
{
	return strcmp(apply->state.diverged, why) == 0;
}

/* Applies nothing more, in this life or a later one: until the tables are made anew, or another's rows come (T5). */
static void stay_stopped(ApplyWorker *apply)
{
	char why[DIVERGENCE_MAX];

	explain(why);
	ereport(
		LOG,
		(errcode(ERRCODE_DATA_CORRUPTED),
		 errmsg("paxoskv apply has stopped: this node has diverged from the cluster"), errdetail("%s", why),
		 errhint("This node rejects reads and writes; the other nodes continue. %s", state_board_advice())));
	apply_report(apply, DATABASE_READY, true, why);
	for (uint64 tried_ms = 0; !apply_is_hold_asked();)
	{
		bool due = tried_ms == 0 || clock_ms() - tried_ms >= STORE_AGAIN_MS;

		if (apply_recover_if_asked(apply, NULL, NULL))
			return;
		/* Until it is stored it is tried again; there is a row to store it in once something was applied. */
		if (apply->state.stored && !is_stored(apply, why) && due)
		{
			tried_ms = clock_ms();
			store_diverged(apply, why);
		}
		if (is_stored(apply, why))
			tried_ms = 0;
		apply_wait(is_stored(apply, why) ? -1 : STORE_AGAIN_MS);
		(void) worker_reload_settings();
		explain(why); /* by now the logs may have been compared */
	}
}

bool apply_stop_if_diverged(ApplyWorker *apply)
{
	if (pg_atomic_read_u32(&paxos_shared->state.diverged) == 0)
		return false;
	stay_stopped(apply);
	return true;
}

void apply_forget_divergence(void)
{
	StateBoard *board = &paxos_shared->state;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	state_board_recall("");
	pg_atomic_write_u32(&board->diverged, 0);
	LWLockRelease(paxos_shared->status_lock);
	pg_atomic_fetch_add_u64(&board->changes, 1);
}

void apply_publish_divergence(ApplyWorker *apply)
{
	StateBoard *board = &paxos_shared->state;

	if (apply->state.diverged[0] == '\0')
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	state_board_recall(apply->state.diverged);
	pg_atomic_write_u32(&board->diverged, 1);
	LWLockRelease(paxos_shared->status_lock);
}
