/*
 * commit.c - closes the holes of synchronous replication, and puts the tickets of relayed sessions into the WAL.
 *
 * PostgreSQL ends a commit's wait for its standbys on a cancel request or a termination, and the commit then becomes visible, although a
 * failover can still lose it.  So both signals are blocked from our pre-commit callback until the transaction has ended: the *shield*.
 */
#include "postgres.h"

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
#include "replication/logicalworker.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/syscache.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/bytes.h"
#include "pg_compat.h"
#include "engines/physical/board.h"
#include "engines/physical/commit.h"
#include "engines/physical/node_file.h"
#include "engines/physical/postmaster.h"
#include "engines/physical/senders.h"
#include "serving/session/effects.h"
#include "serving/session/session.h"
#include "serving/term/term.h"
#include "store/client/command.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "store/shared/settings.h"
#include "store/shared/tickets.h"
#include "store/shared/workers.h"

/*
 * The data of an XLOG_NOOP record, which a server without the extension ignores: 'K', the kind, the ticket, and the low bits of a number.
 * With its header, the record takes 40 bytes.
 */
#define TICKET_BYTES 14
#define TICKET_MAGIC 'K'
#define TICKET_COMMIT 'c' /* the session has made that many commits, if the record's transaction commits */
#define TICKET_MARK 'm'
#define TIMEOUT_RETRY_MS 100

static struct
{
	bool is_raised;
	bool had_cancel;
	bool had_termination;
	sigset_t usual_mask;
	TimeoutId timer;
} shield = {.timer = MAX_TIMEOUTS};

static bool has_counted = false;

/* ---------------------------------------------------------------- the shield */

/*
 * The backend has to go on waiting, but its client need not.  This runs in a signal handler, so it only acts while the process is asleep
 * at a point where it cannot be sending anything.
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
		(event != WAIT_EVENT_SYNC_REP && event >> 24 != PG_WAIT_LOCK >> 24 &&
		 event >> 24 != PG_WAIT_LWLOCK >> 24))
		return;
	replies_send_last(REPLY_ERROR, error, sizeof(error));
	whereToSendOutput = DestNone;
	ClientConnectionLost = InterruptPending = true;
}

static void set_synchronous_commit(const char *level)
{
	(void) set_config_option("synchronous_commit", level, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true,
							 0, false);
}

static void raise_shield(void)
{
	sigset_t signals;

	if (synchronous_commit < SYNCHRONOUS_COMMIT_REMOTE_FLUSH)
		set_synchronous_commit("on");
	if (shield.timer == MAX_TIMEOUTS && MyProcPort != NULL)
		shield.timer = RegisterTimeout(USER_TIMEOUT, give_up_client);
	CHECK_FOR_INTERRUPTS();
	(void) sigemptyset(&signals);
	(void) sigaddset(&signals, SIGINT);
	(void) sigaddset(&signals, SIGTERM);
	(void) sigprocmask(SIG_BLOCK, &signals, &shield.usual_mask);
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
	/* The death of the postmaster has ended the wait.  Exiting properly would release the locks, and send notifications. */
	if (ProcDiePending && !postmaster_is_alive())
		_exit(2);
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

/* ---------------------------------------------------------------- tickets */

static XLogRecPtr log_ticket(char kind, uint64 number)
{
	uint8 data[TICKET_BYTES] = {TICKET_MAGIC, (uint8) kind};

	put_u64(data + 2, session_status.ticket);
	put_u32(data + 10, (uint32) number);
	XLogBeginInsert();
	XLogRegisterData((char *) data, sizeof(data));
	return XLogInsert(RM_XLOG_ID, XLOG_NOOP);
}

/* Nothing has happened yet, so this wait needs no shield. */
void physical_await_quorum(uint64 end)
{
	uint64 deadline = request_deadline();

	XLogFlush(end);
	while (senders_quorum_lsn() < end)
	{
		if (request_time_left(deadline) == 0)
			ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
							errmsg("an internal command that must precede this statement timed out"),
							errdetail("Nothing was changed."), errhint("Retry the transaction.")));
		term_sleep(1);
	}
}

void physical_mark(uint64 mark)
{
	physical_await_quorum(log_ticket(TICKET_MARK, mark));
}

static void (*next_xlog_redo)(XLogReaderState *record);

static void redo_xlog(XLogReaderState *record)
{
	const uint8 *data = (const uint8 *) XLogRecGetData(record);
	uint8 kind = XLogRecGetInfo(record) & ~XLR_INFO_MASK;

	next_xlog_redo(record);
	/* U19: a rewind goes back to the last checkpoint in the WAL, however old this server's restartpoint is. */
	if (kind == XLOG_CHECKPOINT_ONLINE || kind == XLOG_CHECKPOINT_SHUTDOWN)
		pg_atomic_write_u64(&physical_board->keep_lsn, ((const CheckPoint *) XLogRecGetData(record))->redo);
	if (kind != XLOG_NOOP || XLogRecGetDataLen(record) != TICKET_BYTES || data[0] != TICKET_MAGIC)
		return;
	if (data[1] == TICKET_MARK)
		ticket_note_mark(get_u64(data + 2), get_u32(data + 10));
	else
		ticket_note_attempt(get_u64(data + 2), get_u32(data + 10), XLogRecGetXid(record));
}

/* A resource manager of our own would make the WAL unreadable for a server without the extension. */
void physical_wrap_redo(void)
{
	next_xlog_redo = RmgrTable[RM_XLOG_ID].rm_redo;
	RmgrTable[RM_XLOG_ID].rm_redo = redo_xlog;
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
	if (!physical_needs_quorum(event))
		return;
	(void) term_begin_write("commit");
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
	if (event == XACT_EVENT_PRE_COMMIT)
	{
		session_announce_commit();
		session_count_commit();
		has_counted = true;
		if (session_status.ticket != 0)
			(void) log_ticket(TICKET_COMMIT, session_status.commits);
	}
	raise_shield();
}

/* A transaction that has written no WAL before its commit record does not flush that. */
static void note_commit(XLogRecPtr end)
{
	if (shield.is_raised && end != InvalidXLogRecPtr && !XLogNeedsFlush(end))
		node_file_note((struct wal_position){GetWALInsertionTimeLine(), end});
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
	if (event == XACT_EVENT_COMMIT)
		note_commit(XactLastCommitEnd);
	lower_shield(event != XACT_EVENT_ABORT && statement_nesting == 0);
	term_end_write();
}

/* After an error, the end of the transaction lowers the shield. */
void physical_finish_prepared(RunStatement next, void *argument)
{
	if (!RecoveryInProgress() && !physical_commits_locally())
	{
		(void) term_begin_write("finish a prepared transaction");
		raise_shield();
	}
	next(argument);
	note_commit(XactLastRecEnd);
	lower_shield(true);
}
