/*
 * drain.c - brings the primary's sessions to rest before a transfer.
 *
 * Hundreds of logins at once would take longer than the rest of the pause.  So the sessions first log in at the successor one after
 * another, while they go on working here.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"

#include "primary/term/drain.h"
#include "primary/term/term.h"
#include "shared/clock.h"
#include "shared/settings.h"
#include "shared/shmem.h"
#include "shared/watch.h"

#define LOGIN_INTERVAL_US 15000
/* How long a drain waits for a session to release its advisory locks, and for one that is itself waiting for a lock. */
#define LOCK_HOLDER_GRACE_MS 100
#define WAITER_GRACE_MS 1000

static struct
{
	int next_procno;
	uint64 due_us;
	uint64 interval_us;
} preparing;

/* ---------------------------------------------------------------- preparing */

static bool can_move(PrimaryBackend *backend)
{
	return pg_atomic_read_u32(&backend->phase) != SESSION_FIXED &&
		   pg_atomic_read_u32(&backend->pin) <= PIN_UNREPORTED;
}

/* The caller of a transfer allows three times paxoskv.commit_timeout, of which this takes half of one at most. */
void drain_begin_preparing(void)
{
	uint64 n = 1;

	for (int i = 0; i < MaxBackends; i++)
		n += can_move(&primary_board->backends[i]);
	preparing.next_procno = 0;
	preparing.due_us = boot_clock_ms() * 1000;
	preparing.interval_us = Min(LOGIN_INTERVAL_US, (uint64) paxoskv_commit_timeout * 500 / n);
}

/* The successor's own relays need no login. */
bool drain_prepare_sessions(uint32 successor)
{
	uint64 now_us = boot_clock_ms() * 1000;

	for (; preparing.next_procno < MaxBackends && preparing.due_us <= now_us; preparing.next_procno++)
	{
		PrimaryBackend *backend = &primary_board->backends[preparing.next_procno];

		if (!can_move(backend) || pg_atomic_read_u32(&backend->relay_node) == successor)
			continue;
		pg_atomic_write_u32(&backend->must_prepare, 1);
		shmem_wake_proc(preparing.next_procno);
		preparing.due_us += preparing.interval_us;
	}
	return preparing.due_us <= now_us;
}

/* ---------------------------------------------------------------- draining */

static bool is_worth_waiting_for(int procno, uint64 waited_ms)
{
	PrimaryBackend *backend = &primary_board->backends[procno];
	uint32 pin = pg_atomic_read_u32(&backend->pin);
	uint32 event = *(volatile uint32 *) &GetPGProcByNumber(procno)->wait_event_info;

	if (primary_hold_session(backend) != SESSION_BUSY)
		return false;
	if (pin != PIN_NONE && pin != PIN_UNREPORTED)
		return pin == PIN_LOCK && waited_ms < LOCK_HOLDER_GRACE_MS;
	return waited_ms < WAITER_GRACE_MS || pg_atomic_read_u32(&backend->is_writing) != 0 ||
		   (event != (PG_WAIT_LOCK | LOCKTAG_ADVISORY) && event >> 24 != PG_WAIT_EXTENSION >> 24);
}

/* First the sessions that can move come to rest, and then the remaining writers. */
bool drain_has_work(uint64 limit_ms)
{
	static uint64 since_ms = 0;
	uint64 now = boot_clock_ms();
	uint32 phase = DRAIN_NONE;
	bool has_busy_sessions = false;

	if (pg_atomic_compare_exchange_u32(&primary_board->is_draining, &phase, DRAIN_SESSIONS))
	{
		since_ms = now;
		watch_wake_all();
	}
	for (int i = 0; i < MaxBackends; i++)
		has_busy_sessions |= is_worth_waiting_for(i, now - since_ms);
	/* The last tenth is for the commits that are under way. */
	if (!has_busy_sessions || now >= since_ms + limit_ms * 9 / 10)
		(void) pg_atomic_exchange_u32(&primary_board->is_draining, DRAIN_WRITERS);
	return has_busy_sessions || primary_has_writers();
}
