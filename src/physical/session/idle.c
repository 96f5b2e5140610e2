/*
 * idle.c - waits for a session's next request, and holds that back during a transfer (M40).
 *
 * An idle point is a ReadyForQuery outside a transaction.  PostgreSQL runs no extension code in a backend that waits for its client, so the
 * session waits inside the call that sends that message.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "store/client/port.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "physical/session/effects.h"
#include "physical/session/session.h"
#include "physical/session/tracking.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"

#define HOLD_POLL_MS 500
/* After a commit, a session may stay this long for a call of currval() or lastval(), and this often during one drain. */
#define LINGER_MS 250
#define LINGERS_MAX 3

/* The server would put off a reload until the next request.  If the session moved first, it would keep the old values for good. */
static void follow_reload(void)
{
	if (ConfigReloadPending)
	{
		ConfigReloadPending = false;
		HOLD_CANCEL_INTERRUPTS();
		ProcessConfigFile(PGC_SIGHUP);
		RESUME_CANCEL_INTERRUPTS();
	}
	if (tracking.login_reload_time != PgReloadTime)
		tracking_report_login();
}

static bool wait_for_request(long timeout_ms)
{
	follow_reload();
	return replies_wait_for_client(timeout_ms) && !replies_discard_input();
}

static bool is_draining(void)
{
	return pg_atomic_read_u32(&primary_board->is_draining) != DRAIN_NONE;
}

/* The values of currval() and lastval() cannot move.  Returns whether a request has come. */
static bool linger(void)
{
	uint64 deadline = clock_ms() + LINGER_MS;

	tracking.lingers = is_draining() ? tracking.lingers + 1 : 0;
	while (tracking.lingers <= LINGERS_MAX && request_time_left(deadline) > 0)
		if (wait_for_request(request_time_left(deadline)))
			return true;
	return false;
}

static bool is_own_term_draining(void)
{
	return is_draining() && term_lasts(term_of_session());
}

static void await_end_of_drain(void)
{
	HOLD_CANCEL_INTERRUPTS();
	primary_follow_term(true);
	while (is_own_term_draining())
		term_sleep(HOLD_POLL_MS);
	primary_follow_term(false);
	RESUME_CANCEL_INTERRUPTS();
}

/* A request has come during a drain.  Returns true if the transfer was given up.  Otherwise a cancel request stays pending. */
static bool hold_request(pg_atomic_uint32 *phase)
{
	uint32 idle;

	disable_timeout(IDLE_SESSION_TIMEOUT, false);
	/* A suspended drain can resume at any moment.  Passing through SESSION_IDLE lets it either hold this session or wait for it. */
	do
	{
		await_end_of_drain();
		if (tracking_has_term_ended())
			return false;
		idle = SESSION_IDLE;
		(void) pg_atomic_exchange_u32(phase, SESSION_IDLE);
		if (is_own_term_draining() || tracking_has_term_ended())
			pg_atomic_write_u32(phase, SESSION_HELD);
	} while (!pg_atomic_compare_exchange_u32(phase, &idle, SESSION_BUSY));
	tracking.is_canceled |= QueryCancelPending;
	return !tracking_has_term_ended();
}

bool session_await_request(void)
{
	pg_atomic_uint32 *phase = &tracking.own->phase;
	uint32 idle = SESSION_IDLE;
	bool was_spared = pg_atomic_read_u32(phase) == SESSION_SPARED;
	bool has_request = false;

	follow_reload();
	if (!tracking.is_idle || session_status.pin != PIN_NONE || term_of_session() == 0)
		return true;
	if (tracking.may_ask_for_sequence && !was_spared && linger())
		return true;
	(void) pg_atomic_exchange_u32(phase, was_spared || is_draining() ? SESSION_HELD : SESSION_IDLE);
	while (!has_request && (pg_atomic_read_u32(phase) == SESSION_IDLE || !tracking_has_term_ended()))
		has_request = wait_for_request(-1);
	/* As in any idle backend, a cancel request that precedes the request means nothing. */
	QueryCancelPending = false;
	return has_request && (pg_atomic_compare_exchange_u32(phase, &idle, SESSION_BUSY) || hold_request(phase));
}
