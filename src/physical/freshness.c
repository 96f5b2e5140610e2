/*
 * freshness.c - proves that this node has all acknowledged commits (U42), and bounds how far it is behind (U43).
 *
 * The proof is a *round*, which asks two questions at once.  The primary tells the end of its WAL, through the stream (senders.c).  But it may have been
 * replaced without knowing, so a linearizable read of the log also has to show that its term still lasts.  Neither relies on a clock.
 *
 * One backend runs a round for all that have arrived before it began.  Those that arrive meanwhile share the next one.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/freshness.h"
#include "physical/receiver.h"
#include "physical/replay.h"
#include "physical/term/term.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "store/client/request.h"
#include "store/shared/answers.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* The waits normally end when another process wakes this one, so these only cover the cases in which none does. */
#define STEP_POLL_MS 1
#define ROUND_POLL_MS 50
#define RETRY_MS 10
#define CHECK_MS 1000
#define CONFLICT_MS 100
#define TAKEOVER_MS 500
/* With one in each turn of the WAL keeper, these cover about a minute. */
#define SAMPLES_MAX 256

/* The end of one round must not wake all that await the next. */
#define ROUND_BIT(round) (1U << (round) % 2)

#define board (&physical_board->freshness)

/* ---------------------------------------------------------------- one round */

/* A statement's snapshot can block the replay that the statement waits for, and neither would go on until max_standby_streaming_delay. */
static void check_own_snapshot(void)
{
	static XLogRecPtr blocked_lsn = InvalidXLogRecPtr;
	static uint64 since_ms;

	if (!ActiveSnapshotSet() || !replay_awaits_snapshot())
		return;
	if (blocked_lsn != GetXLogReplayRecPtr(NULL))
		since_ms = clock_ms();
	blocked_lsn = GetXLogReplayRecPtr(NULL);
	if (clock_ms() > since_ms + CONFLICT_MS)
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("canceling statement due to conflict with recovery"),
						errdetail("The statement waits for replay, which may be waiting for the statement."),
						errhint("Retry it. To avoid such conflicts, do not turn off hot_standby_feedback.")));
}

static bool may_wait(uint64 deadline)
{
	CHECK_FOR_INTERRUPTS();
	check_own_snapshot();
	return !QueryCancelPending && request_time_left(deadline) > 0;
}

static uint64 current_term(void)
{
	uint64 term;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	term = physical_board->control.term;
	LWLockRelease(primary_board->lock);
	return term;
}

/* Returns whether the round is complete.  A failed one is repeated, because an answer from an earlier term proves nothing. */
static bool await_answers(uint64 ping, uint64 slot, uint64 deadline)
{
	Pong pong = {0};

	for (;; term_sleep(STEP_POLL_MS))
	{
		uint64 now_ms = clock_ms();
		bool has_folded = pg_atomic_read_u64(&physical_board->folded_slot) >= slot;

		/* Only the first answer counts, because replay may never catch up with the latest one. */
		if (ping == 0 || pong.ping < ping)
			pong = ping != 0 ? receiver_last_pong() : (Pong){.term = primary_active_term()};
		if (has_folded && pong.ping >= ping && pong.term != current_term())
			return false;
		if (has_folded && pong.ping >= ping && (ping == 0 || GetXLogReplayRecPtr(NULL) >= pong.lsn))
			return true;
		if (!may_wait(deadline) || (ping != 0 && !RecoveryInProgress()))
			return false;
		SpinLockAcquire(&board->mutex);
		board->alive_ms = now_ms;
		SpinLockRelease(&board->mutex);
	}
}

/* A question to a leader that has died gets no answer, so it is asked again. */
static bool run_round(uint64 deadline, uint64 *slot)
{
	uint64 ping = RecoveryInProgress() ? receiver_ping() : 0;

	return client_try_read_index(Min(deadline, clock_ms() + (uint64) paxoskv_election_timeout), slot) &&
		   await_answers(ping, *slot, deadline);
}

static void note_current(uint64 as_of_ms)
{
	SpinLockAcquire(&board->mutex);
	board->current_ms = Max(board->current_ms, as_of_ms);
	SpinLockRelease(&board->mutex);
}

/* The waiters of this round go on, and one of the others begins the next, unless a later round has taken over. */
static void end_round(int code, Datum argument)
{
	uint64 round = DatumGetUInt64(argument);

	SpinLockAcquire(&board->mutex);
	if (board->n_begun == round)
		board->runner = NO_PROC;
	SpinLockRelease(&board->mutex);
	futex_wake(&board->ends, ROUND_BIT(round), PG_INT32_MAX);
	futex_wake(&board->ends, ROUND_BIT(round + 1), 1);
}

/* Never inlined, because of PG_TRY(). */
static pg_noinline bool lead_round(uint64 round, uint64 deadline)
{
	volatile bool has_passed = false;
	uint64 begun_ms = boot_clock_ms();

	PG_ENSURE_ERROR_CLEANUP(end_round, UInt64GetDatum(round));
	{
		uint64 slot;

		if ((has_passed = run_round(deadline, &slot)))
		{
			note_current(begun_ms);
			SpinLockAcquire(&board->mutex);
			board->n_passed = Max(board->n_passed, round);
			board->slot = Max(board->slot, slot);
			SpinLockRelease(&board->mutex);
		}
		else
			term_sleep(RETRY_MS);
	}
	PG_END_ENSURE_ERROR_CLEANUP(end_round, UInt64GetDatum(round));
	end_round(0, UInt64GetDatum(round));
	return has_passed;
}

/* ---------------------------------------------------------------- sharing rounds */

bool freshness_await(uint64 deadline, uint64 *slot)
{
	uint64 needed = 0;
	bool has_passed;

	do
	{
		uint32 seen = pg_atomic_read_u32(&board->ends);
		uint64 now_ms = clock_ms();
		uint64 awaited;
		bool leads;

		SpinLockAcquire(&board->mutex);
		/* A round that is running may have asked before the caller's client has learned of a commit. */
		if (needed == 0)
			needed = board->n_begun + 1;
		has_passed = board->n_passed >= needed;
		/* The backend that runs a round may have been stopped, as by a debugger. */
		if ((leads = !has_passed && (board->runner == NO_PROC || now_ms > board->alive_ms + TAKEOVER_MS)))
		{
			board->alive_ms = now_ms;
			board->runner = compat_my_procno();
			board->n_begun++;
		}
		awaited = Max(needed, board->n_begun);
		SpinLockRelease(&board->mutex);
		if (leads)
			has_passed = lead_round(awaited, deadline);
		else if (!has_passed)
			futex_sleep(&board->ends, seen, ROUND_BIT(awaited), ROUND_POLL_MS,
						compat_wait_event("PaxoskvPrimary"));
	} while (!has_passed && may_wait(deadline));
	SpinLockAcquire(&board->mutex);
	*slot = board->slot;
	SpinLockRelease(&board->mutex);
	return has_passed;
}

/* What one backend's snapshot has shown, all later ones show too. */
static bool has_applied(uint64 slot)
{
	uint64 applied = pg_atomic_read_u64(&physical_board->visible_slot);

	if (applied >= slot)
		return true;
	PushActiveSnapshot(GetLatestSnapshot());
	applied = store_applied_slot();
	PopActiveSnapshot();
	pg_atomic_write_u64(&physical_board->visible_slot, applied);
	return applied >= slot;
}

/* U24: the primary may not have applied all acknowledged commands yet, so the WAL of one round does not always suffice. */
bool freshness_await_keys(uint64 deadline, uint64 slot)
{
	uint64 later_slot;

	while (!has_applied(slot))
		if (!may_wait(deadline) || !freshness_await(deadline, &later_slot))
			return false;
	return true;
}

/* ---------------------------------------------------------------- the bound */

/* A lagging standby cannot complete a round in time, so the WAL keeper notes when the primary has reached which position. */
void freshness_measure(void)
{
	static struct
	{
		uint64 ms;
		XLogRecPtr lsn;
	} samples[SAMPLES_MAX];
	static uint64 n_taken = 0;
	static uint64 n_replayed = 0;
	static uint64 ping = 0;
	Pong pong = receiver_last_pong();
	uint64 now_ms = boot_clock_ms();

	/* A primary that loses its majority goes on serving within the bound. */
	if (primary_active_term() != 0)
		note_current(now_ms);
	if (!RecoveryInProgress() || !*(volatile bool *) &board->is_wanted || pong.ping < ping)
		return;
	if (ping != 0 && pong.term == current_term())
		samples[n_taken++ % SAMPLES_MAX].lsn = pong.lsn;
	for (; n_replayed < n_taken && samples[n_replayed % SAMPLES_MAX].lsn <= GetXLogReplayRecPtr(NULL);
		 n_replayed++)
		note_current(samples[n_replayed % SAMPLES_MAX].ms);
	/* The newest sample gives way, so that none is lost that replay is about to reach. */
	n_taken -= n_taken - n_replayed == SAMPLES_MAX;
	/* A primary that has been cut off from the others still answers, but its renewals no longer arrive. */
	samples[n_taken % SAMPLES_MAX].ms = Min(now_ms, pg_atomic_read_u64(&primary_board->primary_seen_ms));
	ping = receiver_ping();
}

bool freshness_is_within_bound(void)
{
	uint64 deadline = clock_ms() + (uint64) Min(CHECK_MS, paxoskv_max_standby_lag);
	uint64 current_ms;
	uint64 slot;

	if (!RecoveryInProgress() && primary_active_term() != 0)
		return true;
	SpinLockAcquire(&board->mutex);
	board->is_wanted = true;
	current_ms = board->current_ms;
	SpinLockRelease(&board->mutex);
	if (current_ms != 0 && boot_clock_ms() <= current_ms + (uint64) paxoskv_max_standby_lag)
		return true;
	return freshness_await(deadline, &slot);
}
