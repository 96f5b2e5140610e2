/*
 * readers.c - the sessions that paxoskv.standby_reads keeps on their node (U44).
 *
 * A transaction has to be checked before it is even parsed, because the table that it names may be new, and PostgreSQL has no hook that early.
 * So the session waits for its next request inside the call that sends ReadyForQuery.  It holds no snapshot or lock there, which could block
 * the replay that it waits for.  If a transaction has begun on a path that this file does not know, its first query fails.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/async.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "utils/inval.h"
#include "tcop/tcopprot.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/freshness.h"
#include "physical/readers.h"
#include "physical/term/term.h"
#include "store/client/port.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

/* The replies to Parse, Close and Describe, and those that can come at any time. */
#define PREPARING_REPLIES "13tTn"
#define ASYNCHRONOUS_REPLIES "ANS"
/* How long the WAL receiver sends feedback after another session has read keys. */
#define FEEDBACK_MS (10 * 60 * 1000)

/* The level of paxoskv.standby_reads for which the current transaction, or else the next one, has been checked. */
static int confirmed = STANDBY_READS_OFF;
static int confirmed_lag_ms;
static bool was_canceled = false;

/* What the client has had done since the last ReadyForQuery. */
static enum
{
	PROGRESS_NONE,
	PROGRESS_PREPARES,
	PROGRESS_RUNS,
	PROGRESS_OWN_SYNC
} progress = PROGRESS_RUNS;

/* Whether the client has sent another statement after the utility statement that began at sequel_time, without a ReadyForQuery in between. */
static enum
{
	SEQUEL_NONE,
	SEQUEL_IN_STRING,
	SEQUEL_UNKNOWN
} sequel = SEQUEL_NONE;
static TimestampTz sequel_time;

/* A session that is bound to a term runs on the primary anyway, and may move. */
static bool is_reader(void)
{
	return paxoskv_standby_reads != STANDBY_READS_OFF && term_of_session() == 0 && MyProcPort != NULL &&
		   !am_walsender;
}

/* ---------------------------------------------------------------- checking a transaction */

static const char *explain_failure(bool is_fresh)
{
	if (!is_fresh)
		return "It cannot confirm that it is within paxoskv.max_standby_lag of the primary.";
	return "It could not confirm within paxoskv.commit_timeout that it has all commits.";
}

static bool needs_check(void)
{
	return is_reader() && (confirmed < paxoskv_standby_reads || (confirmed == STANDBY_READS_BOUNDED &&
																 paxoskv_max_standby_lag < confirmed_lag_ms));
}

/* Two sessions can overwrite each other's value, which the next statement of a reader corrects. */
static void ask_for_feedback(uint64 until_ms)
{
	if (pg_atomic_read_u64(&physical_board->feedback_until_ms) < until_ms)
		pg_atomic_write_u64(&physical_board->feedback_until_ms, until_ms);
}

/*
 * An error in the middle of a reply would break the protocol, so a cancel request takes effect at the next statement.  Any other failure ends
 * the session: its pool replaces it, and the driver then skips this node.
 */
static void confirm(void)
{
	bool is_fresh = paxoskv_standby_reads == STANDBY_READS_FRESH;
	bool exited_on_error = ExitOnAnyError;
	bool is_good;
	uint64 slot;

	HOLD_CANCEL_INTERRUPTS();
	ExitOnAnyError = true;
	is_good = is_fresh ? freshness_await(request_deadline(), &slot) : freshness_is_within_bound();
	/* A transaction that has already started would otherwise keep the functions and roles that this backend has cached. */
	if (IsTransactionState())
		AcceptInvalidationMessages();
	ExitOnAnyError = exited_on_error;
	if ((was_canceled = !is_good && QueryCancelPending))
		QueryCancelPending = false;
	RESUME_CANCEL_INTERRUPTS();
	confirmed = is_good ? paxoskv_standby_reads : STANDBY_READS_OFF;
	confirmed_lag_ms = paxoskv_max_standby_lag;
	if (!is_good && !was_canceled)
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("the data of node %d may be too old", paxoskv_node_id),
				 errdetail_internal("%s", explain_failure(is_fresh)), errhint("Connect to another node.")));
}

/* ---------------------------------------------------------------- noticing where one begins */

/* Returns the type of the client's next message, and waits for that as the server would. */
static int peek_message(void)
{
	int type;

	pq_startmsgread();
	type = pq_peekbyte();
	pq_endmsgread();
	return type;
}

static void after_ready(void)
{
	int type;

	if (IsTransactionOrTransactionBlock())
		return;
	confirmed = STANDBY_READS_OFF;
	was_canceled = false;
	if (!is_reader())
		return;
	while (!replies_wait_for_client(-1) || replies_discard_input())
		if (notifyInterruptPending)
			ProcessNotifyInterrupt(true);
	/* As in any idle backend, a cancel request that precedes the request means nothing. */
	QueryCancelPending = false;
	if ((type = peek_message()) == 'X' || type == EOF)
		return;
	if (IdleSessionTimeout > 0)
		disable_timeout(IDLE_SESSION_TIMEOUT, false);
	confirm();
}

/* A transaction can also follow COMMIT or SET at once: in the same string, in a pipeline, or in a chain. */
static void after_command(void)
{
	if (sequel_time != GetCurrentStatementStartTimestamp())
		sequel = SEQUEL_NONE;
	if (needs_check() && !was_canceled && !(FirstSnapshotSet && IsolationUsesXactSnapshot()) &&
		(IsTransactionBlock() || sequel == SEQUEL_IN_STRING ||
		 (sequel == SEQUEL_UNKNOWN && strchr("PBDEC", peek_message()) != NULL)))
		confirm();
	sequel = SEQUEL_NONE;
}

/* A statement whose check was canceled is still parsed, against stale catalogs.  Whatever fails there says nothing about the cluster's. */
static bool replace_error_by_cancel(const char *body)
{
	StringInfo error;

	if (!was_canceled || strcmp(reply_field(body, PG_DIAG_SEVERITY_NONLOCALIZED), "ERROR") != 0)
		return false;
	was_canceled = false;
	error = reply_make_error(body, "57014", "canceling statement due to user request",
							 "It was waiting for this node to catch up with the primary.", "Retry it.");
	replies_send(REPLY_ERROR, error->data, (size_t) error->len);
	return true;
}

static bool before_reply(char type, const char *body, size_t length)
{
	bool is_own = type == REPLY_READY_FOR_QUERY && progress == PROGRESS_OWN_SYNC;

	if (type == REPLY_READY_FOR_QUERY)
		progress = PROGRESS_NONE;
	else if (progress <= PROGRESS_PREPARES && strchr(ASYNCHRONOUS_REPLIES, type) == NULL)
		progress = strchr(PREPARING_REPLIES, type) != NULL ? PROGRESS_PREPARES : PROGRESS_RUNS;
	if (type == REPLY_COMMAND_COMPLETE)
		after_command();
	return !is_own && !(type == REPLY_ERROR && replace_error_by_cancel(body));
}

/*
 * Some drivers prepare a statement with Flush instead of Sync, and execute it much later, in what is still the same implicit transaction.  So the
 * session ends that with a Sync of its own, whose ReadyForQuery the client does not get.
 */
static int flush(void)
{
	if (progress == PROGRESS_PREPARES && debug_query_string == NULL && is_reader() && !IsTransactionBlock() &&
		!pq_is_reading_msg() && !compat_has_buffered_input())
	{
		progress = PROGRESS_OWN_SYNC;
		disable_timeout(STATEMENT_TIMEOUT, false);
		replies_unread("S\0\0\0\4", 5);
	}
	return replies_flush();
}

void readers_follow_setting(void)
{
	if (!is_reader())
		return;
	ask_for_feedback(PG_UINT64_MAX);
	replies_set_tracker(before_reply, after_ready, flush);
}

/* A driver tries its next host only if the login fails, so that is checked like a transaction. */
void readers_begin_session(void)
{
	readers_follow_setting();
	confirm();
}

static void report_cancel(void)
{
	if (!was_canceled)
		return;
	was_canceled = false;
	ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED), errmsg("canceling statement due to user request")));
}

/* Only the simple protocol hides its portal.  In the extended one, the next message tells whether a statement follows. */
void readers_note_utility(const Utility *utility)
{
	const PlannedStmt *statement = utility->statement;
	const char *rest;

	if (utility->context != PROCESS_UTILITY_TOPLEVEL || ActivePortal == NULL)
		return;
	if (!IsAbortedTransactionBlockState())
		report_cancel();
	rest = utility->text + Max(statement->stmt_location, 0) + statement->stmt_len;
	sequel_time = GetCurrentStatementStartTimestamp();
	if (ActivePortal->visible)
		sequel = SEQUEL_UNKNOWN;
	else if (statement->stmt_len > 0 && rest[strspn(rest, "; \t\r\n")] != '\0')
		sequel = SEQUEL_IN_STRING;
	else
		sequel = SEQUEL_NONE;
}

/*
 * The transactions of a procedure count as one, because its client has sent them together.  The server also runs transactions of its own
 * while it reads a message.
 */
void readers_end_transaction(void)
{
	if (statement_nesting == 0 && !pq_is_reading_msg())
		confirmed = STANDBY_READS_OFF;
}

/* ---------------------------------------------------------------- statements */

/* A login trigger runs before the client's first query. */
void readers_check_statement(void)
{
	if (!needs_check())
		return;
	report_cancel();
	if (debug_query_string != NULL)
		ereport(
			ERROR,
			(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
			 errmsg("cannot apply paxoskv.standby_reads to a transaction that has already begun"),
			 errhint("Set it before the transaction's first query. In a pipeline, send a Sync message after "
					 "each COMMIT.")));
}

void readers_await_keys(void)
{
	uint64 deadline = request_deadline();
	uint64 slot;

	ask_for_feedback(clock_ms() + FEEDBACK_MS);
	if (freshness_await(deadline, &slot) && freshness_await_keys(deadline, slot))
		return;
	CHECK_FOR_INTERRUPTS();
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
					errmsg("node %d could not catch up with the primary", paxoskv_node_id),
					errdetail_internal("%s", explain_failure(true)),
					errhint("Retry on another node, or read with consistency 'local'.")));
}
