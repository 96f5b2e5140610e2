/*
 * commit.c - closes the holes of synchronous replication, and puts the tickets of relayed sessions into the WAL.
 *
 * PostgreSQL ends a commit's wait for its standbys on a cancel request or a termination, and the commit then becomes visible, although a
 * failover can still lose it.  So both signals are blocked from our pre-commit callback until the transaction has ended: the *shield*.
 * If the wait ends without a quorum all the same, the server crashes before anyone is told of the commit.
 */
#include "postgres.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "access/htup_details.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xloginsert.h"
#include "catalog/pg_class.h"
#include "catalog/pg_control.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "port/pg_bswap.h"
#include "replication/logicalworker.h"
#include "replication/syncrep.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/syscache.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/commit.h"
#include "physical/node_file.h"
#include "physical/postmaster.h"
#include "physical/replay.h"
#include "physical/runaways.h"
#include "physical/senders.h"
#include "physical/subscriptions.h"
#include "libs/command/conversation.h"
#include "physical/session/effects.h"
#include "physical/session/session.h"
#include "physical/term/term.h"
#include "store/client/command.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "store/shared/settings.h"
#include "physical/term/tickets.h"
#include "store/shared/workers.h"

#define TIMEOUT_RETRY_MS 100

static struct
{
	bool is_raised;
	bool must_wait; /* PostgreSQL skips the wait if the commit record is the transaction's only WAL */
	bool had_cancel;
	bool had_termination;
	sigset_t usual_mask;
	TimeoutId timer;
	ErrorContextCallback watcher;
} shield = {.timer = MAX_TIMEOUTS};

static const int shielded_signals[] = {SIGINT, SIGTERM};
static struct sigaction usual_actions[NSIG];
static pthread_t main_thread;

static bool has_counted = false;

/* ---------------------------------------------------------------- the shield */

/*
 * In the extended protocol, a statement's CommandComplete waits in the buffer until the commit has ended, and some drivers take it for the
 * acknowledgment.  So the error replaces it.  If the client has got a part of a message, it only sees the connection end.
 */
static void end_connection(const char *error, size_t length)
{
	char messages[512] = {RELAY_MESSAGE, 0, 0, 0, 5, REPORT_VOID};
	size_t at = session_status.ticket != 0 ? 6 : 0;
	uint32 header = pg_hton32((uint32) (sizeof(header) + length));

	messages[at++] = REPLY_ERROR;
	memcpy(messages + at, &header, sizeof(header));
	memcpy(messages + at + sizeof(header), error, length);
	replies_send_last(messages, at + sizeof(header) + length);
	whereToSendOutput = DestNone;
}

/*
 * The backend has to go on waiting, but its client need not.  This runs in a signal handler, so it only acts while the process is asleep,
 * and calls nothing that can report an error.
 */
static void give_up_client(void)
{
	static const char error[] =
		"SFATAL\0VFATAL\0C40003\0"
		"Mterminating connection because the commit was not replicated within paxoskv.commit_timeout\0"
		"DThe transaction may or may not be committed.\0"
		"HReconnect, and check whether the changes are there before repeating them.\0";
	uint32 event = MyProc->wait_event_info;

	if (whereToSendOutput != DestRemote ||
		(event != WAIT_EVENT_SYNC_REP && event != WAIT_EVENT_CLIENT_WRITE &&
		 !wait_is_of_class(event, PG_WAIT_LOCK) && !wait_is_of_class(event, PG_WAIT_LWLOCK)))
		return;
	end_connection(error, sizeof(error));
	ClientConnectionLost = InterruptPending = true;
}

static void set_synchronous_commit(const char *level)
{
	(void) set_config_option("synchronous_commit", level, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true,
							 0, false);
}

/* A signal that the main thread has blocked goes to any other, such as one that PL/Python has started. */
static void handle_in_main_thread(int number, siginfo_t *sender, void *context)
{
	/* The warning about an immediate shutdown would flush the reply; see end_connection(). */
	if (number == SIGQUIT && shield.is_raised)
		whereToSendOutput = DestNone;
	if (number == SIGINT && runaways_ignore_signal(sender))
		return;
	if (!pthread_equal(pthread_self(), main_thread))
		(void) pthread_kill(main_thread, number);
	else if ((usual_actions[number].sa_flags & SA_SIGINFO) != 0)
		usual_actions[number].sa_sigaction(number, sender, context);
	else
		usual_actions[number].sa_handler(number);
}

static void wrap_handler(int number)
{
	struct sigaction action;

	(void) sigaction(number, NULL, &action);
	if (action.sa_handler == SIG_IGN || action.sa_handler == SIG_DFL)
		return;
	usual_actions[number] = action;
	action.sa_sigaction = handle_in_main_thread;
	action.sa_flags |= SA_SIGINFO;
	(void) sigaction(number, &action, NULL);
}

/* Any other way of ending this process would show the commit to other sessions.  A crash leaves it to the next election. */
pg_noreturn static void crash_without_quorum(void)
{
	static const char error[] =
		"SFATAL\0VFATAL\0C40003\0"
		"Mterminating connection because the wait for the commit has ended before a majority had it\0"
		"DThe transaction may or may not be committed.\0";

	if (whereToSendOutput == DestRemote)
		end_connection(error, sizeof(error));
	error_context_stack = NULL;
	ereport(PANIC, (errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
					errmsg("the wait for a commit has ended before a majority had it"),
					errhint("An extension may have interrupted the wait.")));
	pg_unreachable();
}

/*
 * PostgreSQL warns before it gives up the wait, and the commit is still invisible then.  A message that interrupts the sleep comes from a
 * signal handler, and the wait goes on.
 */
static void watch_messages(void *unused)
{
	if (shield.is_raised && MyProc->syncRepState == SYNC_REP_WAITING &&
		MyProc->wait_event_info != WAIT_EVENT_SYNC_REP &&
		(geterrcode() == ERRCODE_WARNING || geterrcode() == ERRCODE_ADMIN_SHUTDOWN))
		crash_without_quorum();
}

void physical_prepare_signals(void)
{
	if (shield.watcher.callback != NULL)
		return;
	main_thread = pthread_self();
	for (size_t i = 0; i < lengthof(shielded_signals); i++)
		wrap_handler(shielded_signals[i]);
	wrap_handler(SIGQUIT);
	if (MyProcPort != NULL)
		shield.timer = RegisterTimeout(USER_TIMEOUT, give_up_client);
	shield.watcher.callback = watch_messages;
}

static void raise_shield(bool must_wait)
{
	sigset_t signals;

	if (synchronous_commit < SYNCHRONOUS_COMMIT_REMOTE_FLUSH)
		set_synchronous_commit("on");
	physical_prepare_signals();
	CHECK_FOR_INTERRUPTS();
	(void) sigemptyset(&signals);
	for (size_t i = 0; i < lengthof(shielded_signals); i++)
		(void) sigaddset(&signals, shielded_signals[i]);
	(void) sigprocmask(SIG_BLOCK, &signals, &shield.usual_mask);
	shield.must_wait = must_wait;
	shield.watcher.previous = error_context_stack;
	error_context_stack = &shield.watcher;
	shield.had_cancel = QueryCancelPending;
	shield.had_termination = ProcDiePending;
	QueryCancelPending = ProcDiePending = false;
	shield.is_raised = true;
	if (MyProcPort != NULL)
		enable_timeout_every(shield.timer,
							 TimestampTzPlusMilliseconds(GetCurrentTimestamp(), paxoskv_commit_timeout),
							 TIMEOUT_RETRY_MS);
}

/* If "drops_cancel" is set, the client's statement has taken effect, and must not be reported as canceled. */
static void lower_shield(bool drops_cancel)
{
	if (!shield.is_raised)
		return;
	if (error_context_stack == &shield.watcher)
		error_context_stack = shield.watcher.previous;
	shield.is_raised = false;
	if (MyProcPort != NULL)
		disable_timeout(shield.timer, false);
	(void) sigprocmask(SIG_SETMASK, &shield.usual_mask, NULL);
	if (shield.had_cancel)
		QueryCancelPending = InterruptPending = true;
	if (shield.had_termination)
		ProcDiePending = InterruptPending = true;
	if (drops_cancel)
		QueryCancelPending = false;
}

/* ---------------------------------------------------------------- transactions */

/* An exiting backend only drops its temporary objects. */
bool physical_commits_locally(void)
{
	return worker_kind != WORKER_OTHER || MyBackendType == B_AUTOVAC_WORKER || proc_exit_inprogress;
}

static bool has_written(XactEvent event)
{
	return event == XACT_EVENT_PRE_PREPARE || TransactionIdIsValid(GetTopTransactionIdIfAny());
}

bool physical_needs_quorum(XactEvent event)
{
	return has_written(event) && !physical_commits_locally() && !RecoveryInProgress();
}

/* A session that went on after a change of primary would silently miss the unlogged rows that it has written. */
static void pin_if_unlogged(void)
{
	ListCell *cell;

	foreach (cell, session_written_tables())
	{
		/* The transaction may have dropped the table. */
		HeapTuple row = SearchSysCache1(RELOID, ((PgStat_TableStatus *) lfirst(cell))->compat_table_id);

		if (!HeapTupleIsValid(row))
			continue;
		if (((Form_pg_class) GETSTRUCT(row))->relpersistence == RELPERSISTENCE_UNLOGGED)
			session_note_local_rows();
		ReleaseSysCache(row);
	}
}

/* This catches every way of writing, whether or not a statement has announced it. */
void physical_check_commit(XactEvent event)
{
	/* U38: these workers write without a statement.  Failing their startup transactions stops them before they begin. */
	if (MyBackendType == B_AUTOVAC_WORKER || IsLogicalWorker())
		client_check_archive_space();
	if (!physical_needs_quorum(event))
		return;
	replay_pace_commit();
	term_begin_write("commit");
	if (session_status.ticket != 0)
		pin_if_unlogged();
	/* Such a worker would later finish the transaction without passing any hook, and so without the shield. */
	if (event == XACT_EVENT_PRE_PREPARE && IsLogicalWorker())
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("subscriptions cannot use two-phase commit in physical mode"),
						errhint("Create the subscription without the option two_phase.")));
}

void physical_begin_commit(XactEvent event)
{
	if (!has_written(event) || RecoveryInProgress())
		return;
	if (physical_commits_locally())
	{
		if (synchronous_commit > SYNCHRONOUS_COMMIT_LOCAL_FLUSH)
			set_synchronous_commit("local");
		return;
	}
	if (subscription_defers_wait())
		return;
	if (event == XACT_EVENT_PRE_COMMIT)
	{
		session_announce_commit();
		session_count_commit();
		has_counted = true;
		if (session_status.ticket != 0)
			ticket_log_commit(session_status.ticket, session_status.commits);
	}
	raise_shield(event == XACT_EVENT_PRE_PREPARE || XactLastRecEnd != InvalidXLogRecPtr);
}

/* The death of the postmaster ends the wait.  Exiting properly would release the locks, and send notifications. */
static void exit_if_orphaned(void)
{
	if (ProcDiePending && !postmaster_is_alive())
		_exit(2);
}

/* A transaction that has written no WAL before its commit record does not flush that. */
static void note_commit(XLogRecPtr end)
{
	if (end != InvalidXLogRecPtr && !XLogNeedsFlush(end))
		node_file_note((struct wal_position){GetWALInsertionTimeLine(), end});
}

/* The transaction still has its locks, and its client has no answer.  Of a PREPARE's record, only the start is known by now. */
static void check_wait(XactEvent event)
{
	exit_if_orphaned();
	if (shield.must_wait &&
		!senders_had_quorum(event == XACT_EVENT_PREPARE ? ProcLastRecPtr + 1 : XactLastCommitEnd))
		crash_without_quorum();
	if (event == XACT_EVENT_COMMIT)
		note_commit(XactLastCommitEnd);
}

void physical_end_transaction(XactEvent event)
{
	/* A serialization failure can still come after our callback. */
	if (event == XACT_EVENT_ABORT && has_counted)
	{
		session_status.commits--;
		session_expect_commit();
	}
	has_counted = false;
	if (event == XACT_EVENT_COMMIT && am_state_writer() &&
		XactLastCommitEnd > pg_atomic_read_u64(&physical_board->keys_lsn))
		pg_atomic_write_u64(&physical_board->keys_lsn, XactLastCommitEnd);
	if (event != XACT_EVENT_ABORT && shield.is_raised)
		check_wait(event);
	lower_shield(event != XACT_EVENT_ABORT && statement_nesting == 0);
	term_end_write();
	runaways_end_transaction();
}

/* After an error, the end of the transaction lowers the shield. */
void physical_finish_prepared(RunStatement next, void *argument)
{
	if (RecoveryInProgress() || physical_commits_locally())
	{
		next(argument);
		return;
	}
	term_begin_write("finish a prepared transaction");
	raise_shield(false);
	next(argument);
	exit_if_orphaned();
	/* Another extension's hook may have written WAL after the wait, so a missing quorum is no reason to crash. */
	XLogFlush(XactLastRecEnd);
	while (!senders_had_quorum(XactLastRecEnd))
	{
		pg_usleep(1000);
		ProcDiePending |= !postmaster_is_alive();
		exit_if_orphaned();
	}
	note_commit(XactLastRecEnd);
	lower_shield(true);
}
