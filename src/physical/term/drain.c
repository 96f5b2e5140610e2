/*
 * drain.c - brings the primary's sessions to rest before a transfer.
 *
 * Holding the sessions is an outage for as long as the last transaction takes.  So the primary first waits for the open ones, holding nobody.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"

#include "physical/term/drain.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/watch.h"

/* How long a drain waits for a session to release its advisory locks, and for one that is itself waiting for a lock. */
#define LOCK_HOLDER_GRACE_MS 100
#define WAITER_GRACE_MS 1000
/* See suspend_if_stuck(). */
#define STUCK_MS 300
#define SUSPENSION_MS 100
#define SUSPENSIONS_END_MS 2000
/* The first drain of a transfer ends if no transaction does within this share of its time limit. */
#define STALL_DIVISOR 5
#define DRAINS_MAX 2
/* Publishing the process that a transfer waits for takes a commit, so a short wait is not reported. */
#define BLOCKER_MS 250

/* A round waits for the transactions that are open at its beginning.  The second one catches the long ones that began during the first. */
static struct
{
	int rounds_left;
	uint64 since_ms; /* when the round began */
	uint32 blocker;
	int n_back_offs;
	bool
		are_long_common; /* the second round was long too, so the first drain has to sit such transactions out */
} awaiting;

static struct
{
	uint64 since_ms;    /* 0 unless a drain is under way */
	uint64 held_ms;     /* when it began or was last resumed */
	int n_unfinished;   /* busy sessions and writers */
	uint64 progress_ms; /* when that number last changed */
	uint64 resume_ms;   /* when the last suspension ends */
} draining;

/* ---------------------------------------------------------------- waiting for long transactions */

/*
 * Such a wait need never end, as for the standby of a leader election.  Nor need one for a client that has stopped in the middle of a
 * request, or that does not read an answer which needs no snapshot, such as a watch's.  Neither has a transaction that is worth saving.
 */
static bool is_waiter(int procno)
{
	const volatile PGPROC *process = GetPGProcByNumber(procno);
	uint32 event = shmem_wait_event_of(procno);

	if (event == WAIT_EVENT_CLIENT_READ)
		return !LocalTransactionIdIsValid(compat_local_transaction_id(process));
	if (event == WAIT_EVENT_CLIENT_WRITE)
		return !TransactionIdIsValid(process->xmin);
	return event == (PG_WAIT_LOCK | LOCKTAG_ADVISORY) || event >> 24 == PG_WAIT_EXTENSION >> 24;
}

static bool would_hold_up_drain(int procno)
{
	PrimaryBackend *backend = &primary_board->backends[procno];

	return pg_atomic_read_u32(&backend->is_writing) != 0 ||
		   (pg_atomic_read_u32(&backend->phase) == SESSION_BUSY &&
			pg_atomic_read_u32(&backend->pin) <= PIN_UNREPORTED && !is_waiter(procno));
}

static void begin_round(int rounds_left)
{
	awaiting.rounds_left = rounds_left;
	awaiting.since_ms = boot_clock_ms();
	for (int i = 0; i < MaxBackends; i++)
		pg_atomic_write_u32(&primary_board->backends[i].is_awaited, would_hold_up_drain(i));
}

/* Returns a process that the round is still waiting for, or 0. */
static uint32 find_awaited(void)
{
	for (int i = 0; i < MaxBackends; i++)
		if (pg_atomic_read_u32(&primary_board->backends[i].is_awaited) != 0 && would_hold_up_drain(i))
			return (uint32) GetPGProcByNumber(i)->pid;
	return 0;
}

static void set_blocker(uint32 pid)
{
	if (pid != 0 && pid != awaiting.blocker)
		ereport(
			LOG,
			(errmsg("paxoskv is waiting for the transaction of process %u before it transfers the primary",
					pid)));
	awaiting.blocker = pid;
}

void drain_begin_waiting(void)
{
	memset(&awaiting, 0, sizeof(awaiting));
	begin_round(2);
}

bool drain_is_futile(void)
{
	return awaiting.n_back_offs >= DRAINS_MAX;
}

bool drain_await_transactions(bool is_ready)
{
	uint32 pid = awaiting.rounds_left > 0 ? find_awaited() : 0;

	if (drain_is_futile())
		return false;
	if (pid == 0 || boot_clock_ms() >= awaiting.since_ms + BLOCKER_MS)
		set_blocker(pid);
	if (pid == 0 && awaiting.rounds_left == 1)
	{
		awaiting.rounds_left = 0;
		awaiting.are_long_common =
			awaiting.n_back_offs == 0 &&
			(awaiting.are_long_common ||
			 boot_clock_ms() >= awaiting.since_ms + (uint64) paxoskv_commit_timeout / STALL_DIVISOR);
	}
	else if (pid == 0 && awaiting.rounds_left > 1 && is_ready)
		begin_round(1);
	return awaiting.rounds_left == 0;
}

uint32 drain_blocker(void)
{
	return awaiting.blocker;
}

/* ---------------------------------------------------------------- draining */

static bool is_worth_waiting_for(int procno, uint64 waited_ms)
{
	PrimaryBackend *backend = &primary_board->backends[procno];
	uint32 pin = pg_atomic_read_u32(&backend->pin);

	if (primary_hold_session(backend) != SESSION_BUSY)
		return false;
	if (pin != PIN_NONE && pin != PIN_UNREPORTED)
		return pin == PIN_LOCK && waited_ms < LOCK_HOLDER_GRACE_MS;
	return waited_ms < WAITER_GRACE_MS || pg_atomic_read_u32(&backend->is_writing) != 0 || !is_waiter(procno);
}

static void let_sessions_go_on(void)
{
	if (pg_atomic_exchange_u32(&primary_board->is_draining, DRAIN_NONE) != DRAIN_NONE)
		primary_wake_followers();
}

/*
 * A client with an open transaction may be waiting for another of its connections, which is being held.  So all sessions get to go on for a
 * moment.  That only happens early in the drain, because the transactions that begin then must still have time to finish.
 */
static void suspend_if_stuck(uint64 now, uint64 limit_ms)
{
	if (now < draining.progress_ms + STUCK_MS ||
		now > draining.since_ms + Min(limit_ms * 2 / 5, SUSPENSIONS_END_MS))
		return;
	draining.resume_ms = now + SUSPENSION_MS;
	let_sessions_go_on();
}

/* First the sessions that can move come to rest, and then the remaining writers. */
bool drain_has_work(uint64 limit_ms)
{
	uint64 now = boot_clock_ms();
	uint32 phase = DRAIN_NONE;
	bool awaits_client = false;
	int n_busy = 0;
	int n_writers = 0;

	if (now < draining.resume_ms)
		return true;
	if (pg_atomic_compare_exchange_u32(&primary_board->is_draining, &phase, DRAIN_SESSIONS))
	{
		if (draining.since_ms == 0)
			draining.since_ms = now;
		/* The grace periods start again, because a session may have taken an advisory lock during a suspension. */
		draining.held_ms = draining.progress_ms = now;
		watch_wake_all();
	}
	for (int i = 0; i < MaxBackends; i++)
	{
		n_writers += pg_atomic_read_u32(&primary_board->backends[i].is_writing) != 0;
		if (!is_worth_waiting_for(i, now - draining.held_ms))
			continue;
		n_busy++;
		awaits_client |= shmem_wait_event_of(i) == WAIT_EVENT_CLIENT_READ;
	}
	if (n_busy + n_writers != draining.n_unfinished)
		draining.progress_ms = now;
	draining.n_unfinished = n_busy + n_writers;
	/*
	 * The last tenth is for the commits that are under way.  Until then the phase can go back: a session that a suspension has let go may
	 * only now have become busy, and the drain must not both wait for it and keep it from writing.
	 */
	phase = n_busy == 0 || now >= draining.since_ms + limit_ms * 9 / 10 ? DRAIN_WRITERS : DRAIN_SESSIONS;
	(void) pg_atomic_exchange_u32(&primary_board->is_draining, phase);
	/* Each suspension lets new long transactions begin. */
	if (awaits_client && (!awaiting.are_long_common || draining.resume_ms == 0))
		suspend_if_stuck(now, limit_ms);
	return n_busy > 0 || primary_has_writers();
}

/*
 * A long transaction can still begin just before the drain.  If that happens again, such transactions are the rule, and only holding the
 * sessions for as long as they take can make room for the transfer.
 */
bool drain_back_off(uint64 limit_ms)
{
	uint64 now = boot_clock_ms();
	bool is_stalled = awaiting.n_back_offs == 0 && !awaiting.are_long_common &&
					  now >= draining.progress_ms + limit_ms / STALL_DIVISOR;

	if (draining.since_ms == 0 || (!is_stalled && now < draining.since_ms + limit_ms * 9 / 10))
		return false;
	begin_round(1);
	set_blocker(find_awaited());
	if (awaiting.blocker == 0)
		return false;
	drain_end();
	awaiting.n_back_offs++;
	return true;
}

void drain_end(void)
{
	draining.since_ms = draining.resume_ms = 0;
	let_sessions_go_on();
}
