/*
 * outsiders.c - keeps WAL that a failover can lose from all but the voters, and keeps its other readers from delaying a shutdown (U30).
 *
 * PostgreSQL sends and decodes whatever is flushed locally.  A reader that got ahead of the majority would keep commits that a failover
 * undoes, and then diverge, or skip those that take their place in the WAL.  So every message of a WAL sender passes one gate, which waits
 * until the WAL that the message reveals is *safe*: a majority has it, in a term that is established.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "replication/walreceiver.h"
#include "replication/walsender_private.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "tcop/pquery.h"
#include "utils/fmgrprotos.h"
#include "utils/pg_lsn.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/outsiders.h"
#include "physical/senders.h"
#include "physical/session/builtins.h"
#include "physical/term/term.h"
#include "store/client/port.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

/* A message with WAL has its type, its position, the end of the sender's WAL, and the time. */
#define WAL_HEADER_BYTES 25
/* A wait polls once a millisecond at first, and slows down to this. */
#define POLL_MAX_MS 50
#define ARCHIVER_POLL_MS 5
#define STALL_MS 1000

/* ---------------------------------------------------------------- the safe position */

/* Returns the end of the WAL that a sender of this node could read. */
static struct wal_position own_end(void)
{
	struct wal_position received;
	struct wal_position end;

	if (!RecoveryInProgress())
	{
		end.lsn = GetFlushRecPtr(&end.timeline);
		return end;
	}
	end.lsn = GetXLogReplayRecPtr(&end.timeline);
	received.lsn = GetWalRcvFlushRecPtr(NULL, &received.timeline);
	return received.timeline == end.timeline ? position_max(end, received) : end;
}

/* The primary has all that a standby has received, so with three voters those two suffice.  Any others count as far as they have reported. */
static uint64 find_majority_lsn(const struct control *control, struct wal_position end)
{
	uint32 holders =
		control_bit_of(control, control->primary_id) | control_bit_of(control, (uint32) paxoskv_node_id);
	uint64 best = 0;

	for (int i = -1; i < (int) control->config.n_members; i++)
	{
		struct wal_position tried = {end.timeline,
									 i < 0 ? end.lsn : Min(end.lsn, control->nodes[i].floor.lsn)};
		uint32 places = holders;

		for (uint32 k = 0; k < control->config.n_members; k++)
			places |= (uint32) !position_is_before(control->nodes[k].floor, tried) << k;
		if (voters_have_majority(control->voters, places) &&
			voters_have_majority(control->next_voters, places))
			best = Max(best, tried.lsn);
	}
	return best;
}

/* Returns 0 if this standby cannot tell at the moment, or if this primary's term has yet to be established. */
static uint64 find_safe_lsn(struct wal_position end)
{
	struct control *control = physical_read_control();
	uint32 own = control_bit_of(control, (uint32) paxoskv_node_id);
	uint64 lsn = 0;

	if (!physical_is_current(control))
		lsn = 0;
	else if (((control->voters.places | control->next_voters.places) & own) == 0 &&
			 term_node_is_unwanted((uint32) paxoskv_node_id) &&
			 pg_atomic_read_u32(&physical_board->may_read) != 0)
		lsn = end.lsn; /* a replica has got its WAL through this gate */
	else if (control->is_established && control->term == end.timeline)
		lsn = RecoveryInProgress() ? find_majority_lsn(control, end) : Min(end.lsn, senders_majority_lsn());
	pfree(control);
	return lsn;
}

/* The result is remembered, because it stays true when the term ends.  A primary's standbys acknowledge its shutdown checkpoint only then. */
static struct wal_position find_safe_position(void)
{
	SendersBoard *board = &physical_board->senders;
	struct wal_position safe = own_end();

	if (!RecoveryInProgress() && *(volatile uint32 *) &board->safe.timeline == safe.timeline)
		safe.lsn = Min(safe.lsn, senders_majority_lsn());
	else
		safe.lsn = find_safe_lsn(safe);
	SpinLockAcquire(&board->mutex);
	if (safe.lsn != 0 && safe.lsn >= board->safe.lsn)
		board->safe = position_max(board->safe, safe);
	safe = board->safe;
	SpinLockRelease(&board->mutex);
	return safe;
}

void outsiders_note_safe_position(void)
{
	(void) find_safe_position();
}

/* With a timeline of 0, only the LSN counts. */
static bool is_safe(struct wal_position needed)
{
	static struct wal_position safe;

	if (safe.lsn < needed.lsn || safe.timeline < needed.timeline)
		safe = find_safe_position();
	return safe.lsn >= needed.lsn && safe.timeline >= needed.timeline;
}

/* Returns false at the deadline. */
static bool await_majority(struct wal_position needed, uint64 deadline)
{
	for (long turns = 0; !is_safe(needed) && !senders_serves_voter(); turns++)
	{
		if (clock_ms() >= deadline)
			return false;
		if (MyProcPort != NULL && !pq_check_connection())
			ClientConnectionLost = InterruptPending = true;
		term_sleep(Min(1 + turns / 16, POLL_MAX_MS));
	}
	return true;
}

pg_noreturn static void report_timeout(int level)
{
	ereport(level,
			(errcode(level == FATAL ? ERRCODE_CANNOT_CONNECT_NOW : ERRCODE_INSUFFICIENT_RESOURCES),
			 errmsg("node %d could not confirm that a majority has its WAL", paxoskv_node_id),
			 errdetail("It has waited for paxoskv.commit_timeout. A failover could still lose that WAL."),
			 errhint("Retry when paxos_health() shows a working primary.")));
	pg_unreachable();
}

/* ---------------------------------------------------------------- WAL senders */

/*
 * A shutdown waits until each sender's client has confirmed all WAL, for up to wal_sender_timeout.  So this signal handler terminates a sender
 * that makes no progress then, whether it waits for its client or for a majority.
 */
static void end_if_stalled(void)
{
	static uint64 last_progress = 0;
	const volatile WalSnd *own = MyWalSnd;
	uint64 progress;

	if (proc_exit_inprogress || own == NULL || pg_atomic_read_u32(&physical_board->is_stopping) == 0)
		return;
	progress = 1 + own->sentPtr + own->write + own->flush;
	if (progress == last_progress)
		ProcDiePending = InterruptPending = true;
	last_progress = progress;
}

/* An error disables all timers. */
static void watch_for_stall(void)
{
	static TimeoutId timer = MAX_TIMEOUTS;

	if (timer == MAX_TIMEOUTS)
		timer = RegisterTimeout(USER_TIMEOUT, end_if_stalled);
	if (!get_timeout_active(timer))
		enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), STALL_MS), STALL_MS);
}

/*
 * A logical sender's position is the start of the record that it is decoding.  A standby acknowledges up to the end of a record or of a page,
 * so any later position within a page covers all of that record.
 */
static XLogRecPtr find_decoded_end(void)
{
	static XLogRecPtr safe = InvalidXLogRecPtr;

	if (safe <= MyWalSnd->sentPtr || safe % XLOG_BLCKSZ == 0)
		safe = find_safe_position().lsn;
	return safe > MyWalSnd->sentPtr && safe % XLOG_BLCKSZ != 0 ? safe : own_end().lsn;
}

/* Returns the position that has to be safe before the message may be sent. */
static struct wal_position find_revealed(char type, const char *body, size_t length)
{
	bool is_logical = MyReplicationSlot != NULL && SlotIsLogical(MyReplicationSlot);
	uint64 start;

	/* A query sees only what any session sees, or what its slot's snapshot has. */
	if (ActivePortal != NULL)
		return (struct wal_position){0};
	/* A new slot's snapshot has the commits before its consistent point, even those that are still waiting. */
	if (type == 'D' && is_logical)
		return (struct wal_position){0, MyReplicationSlot->data.confirmed_flush};
	/* A client that has heard of a timeline follows no other that bypasses it. */
	if (type == 'D')
		return (struct wal_position){own_end().timeline, 0};
	/* A backup is of no use without its end.  To wait for each piece would cost a round trip to the standbys. */
	if (type == 'c' && MyWalSnd->state == WALSNDSTATE_BACKUP)
		return own_end();
	if (type == 'd' && is_logical)
		return (struct wal_position){0, find_decoded_end()};
	if (type != 'd' || length < WAL_HEADER_BYTES || body[0] != 'w')
		return (struct wal_position){0};
	memcpy(&start, body + 1, sizeof(start));
	return (struct wal_position){0, pg_ntoh64(start) + length - WAL_HEADER_BYTES};
}

/* A stream waits for as long as it takes, as it does for new WAL. */
static bool pass_gate(char type, const char *body, size_t length)
{
	if (MyWalSnd == NULL || senders_serves_voter())
		return true;
	watch_for_stall();
	if (!await_majority(find_revealed(type, body, length), type == 'd' ? PG_UINT64_MAX : request_deadline()))
		report_timeout(FATAL);
	return true;
}

void outsiders_hold_back(void)
{
	replies_set_gate(pass_gate);
}

/* ---------------------------------------------------------------- the archiver */

/*
 * This covers later segments too, because pgBackRest's asynchronous mode archives all that are ready.  At a shutdown the archive gets the
 * rest in any case, since that has acknowledged commits too (U26).  The latch is left alone, or the archiver could miss its order to exit.
 */
void outsiders_hold_back_archiver(void)
{
	struct wal_position end = own_end();

	while (!is_safe(end) && pg_atomic_read_u32(&physical_board->is_stopping) == 0)
	{
		if (!PostmasterIsAlive())
			proc_exit(1);
		pg_usleep(ARCHIVER_POLL_MS * 1000L);
	}
}

/* ---------------------------------------------------------------- SQL functions */

/* These functions consume the changes, so an error afterwards would lose them.  The wait comes first, and "upto_lsn" then keeps later WAL out. */
static Datum decode(PGFunction function, FunctionCallInfo fcinfo)
{
	XLogRecPtr end = RecoveryInProgress() ? GetXLogReplayRecPtr(NULL) : worker_wal_end();

	if (!PG_ARGISNULL(1) && PG_GETARG_LSN(1) != InvalidXLogRecPtr)
		end = Min(end, PG_GETARG_LSN(1));
	if (!RecoveryInProgress())
		XLogFlush(end);
	if (!await_majority((struct wal_position){0, end}, request_deadline()))
		report_timeout(ERROR);
	fcinfo->args[1] = (NullableDatum){LSNGetDatum(end), false};
	return function(fcinfo);
}

static Datum get_changes(PG_FUNCTION_ARGS)
{
	return decode(pg_logical_slot_get_changes, fcinfo);
}

static Datum peek_changes(PG_FUNCTION_ARGS)
{
	return decode(pg_logical_slot_peek_changes, fcinfo);
}

static Datum get_binary_changes(PG_FUNCTION_ARGS)
{
	return decode(pg_logical_slot_get_binary_changes, fcinfo);
}

static Datum peek_binary_changes(PG_FUNCTION_ARGS)
{
	return decode(pg_logical_slot_peek_binary_changes, fcinfo);
}

void outsiders_wrap_builtins(void)
{
	(void) builtin_replace("pg_logical_slot_get_changes", get_changes);
	(void) builtin_replace("pg_logical_slot_peek_changes", peek_changes);
	(void) builtin_replace("pg_logical_slot_get_binary_changes", get_binary_changes);
	(void) builtin_replace("pg_logical_slot_peek_binary_changes", peek_binary_changes);
}
