/*
 * workers.c - registration of the background workers, their settings, and what pg_stat_activity says of them.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "utils/backend_status.h"
#include "utils/guc.h"

#include "shared/workers.h"

WorkerKind worker_kind = WORKER_OTHER;

/* ---------------------------------------------------------------- registration */

static BackgroundWorker worker_of(const char *name, const char *function, int restart_s)
{
	BackgroundWorker worker = {0};

	strlcpy(worker.bgw_name, name, BGW_MAXLEN);
	strlcpy(worker.bgw_type, name, BGW_MAXLEN);
	worker.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION;
	worker.bgw_start_time = BgWorkerStart_RecoveryFinished;
	worker.bgw_restart_time = restart_s;
	strlcpy(worker.bgw_library_name, "paxoskv", sizeof(worker.bgw_library_name));
	strlcpy(worker.bgw_function_name, function, BGW_MAXLEN);
	return worker;
}

/*
 * Static, so that they can't find all slots taken; restarted after a second; not before recovery is over,
 * so a hot standby has none.
 */
static void register_one(const char *name, const char *function)
{
	BackgroundWorker worker = worker_of(name, function, 1);

	RegisterBackgroundWorker(&worker);
}

BackgroundWorkerHandle *workers_start_recount(uint32 number)
{
	BackgroundWorker worker = worker_of("paxoskv recount worker", "paxoskv_recount_main", BGW_NEVER_RESTART);
	BackgroundWorkerHandle *handle = NULL;

	worker.bgw_main_arg = UInt32GetDatum(number);
	return RegisterDynamicBackgroundWorker(&worker, &handle) ? handle : NULL;
}

bool workers_start_settle(void)
{
	BackgroundWorker worker = worker_of("paxoskv settle worker", "paxoskv_settle_main", BGW_NEVER_RESTART);

	return RegisterDynamicBackgroundWorker(&worker, NULL);
}

bool workers_start_shard(void)
{
	BackgroundWorker worker = worker_of("paxoskv shard worker", "paxoskv_shard_main", BGW_NEVER_RESTART);

	return RegisterDynamicBackgroundWorker(&worker, NULL);
}

bool workers_start_primary(PrimaryWorker kind)
{
	static const char *const workers[PRIMARY_WORKERS][2] = {
		[PRIMARY_KEEPER] = {"paxoskv term keeper", "paxoskv_term_keeper_main"},
		[PRIMARY_REPLAY] = {"paxoskv replay worker", "paxoskv_replay_main"},
		[PRIMARY_CHECKER] = {"paxoskv schema checker", "paxoskv_checker_main"},
		[PRIMARY_INDEX_BUILDER] = {"paxoskv index builder", "paxoskv_index_builder_main"},
	};
	BackgroundWorker worker = worker_of(workers[kind][0], workers[kind][1], BGW_NEVER_RESTART);

	return RegisterDynamicBackgroundWorker(&worker, NULL);
}

BackgroundWorkerHandle *workers_start_snapshot(SnapshotRole role, uint32 job)
{
	bool sends = role == SNAPSHOT_SENDING;
	BackgroundWorker worker =
		worker_of(sends ? SENDER_WORKER_TYPE : "paxoskv snapshot receiver",
				  sends ? "paxoskv_snapshot_send_main" : "paxoskv_snapshot_load_main", BGW_NEVER_RESTART);
	BackgroundWorkerHandle *handle = NULL;

	worker.bgw_main_arg = UInt32GetDatum(job);
	worker.bgw_notify_pid = MyProcPid; /* that it ended is noticed at once */
	return RegisterDynamicBackgroundWorker(&worker, &handle) ? handle : NULL;
}

BackgroundWorkerHandle *workers_start_backup(bool restores, dsm_handle segment)
{
	BackgroundWorker worker =
		worker_of(restores ? "paxoskv restore" : BACKUP_WORKER_TYPE,
				  restores ? "paxoskv_restore_main" : "paxoskv_backup_main", BGW_NEVER_RESTART);
	BackgroundWorkerHandle *handle = NULL;

	worker.bgw_main_arg = UInt32GetDatum(segment);
	worker.bgw_notify_pid = MyProcPid;
	return RegisterDynamicBackgroundWorker(&worker, &handle) ? handle : NULL;
}

void workers_register(void)
{
	register_one("paxoskv consensus worker", "paxoskv_consensus_main");
	register_one("paxoskv apply worker", "paxoskv_apply_main");
	/* not "worker": who has counted those, as the manual of 0.2.0 says, finds as many as before */
	register_one("paxoskv lease keeper", "paxoskv_lease_main");
}

/* ---------------------------------------------------------------- settings */

static void override_settings(const WorkerSetting *settings, int n)
{
	for (int i = 0; i < n; i++)
		if (GetConfigOption(settings[i][0], true, false) != NULL) /* not all majors have all */
			SetConfigOption(settings[i][0], settings[i][1], PGC_SUSET, PGC_S_OVERRIDE);
}

void worker_override_settings(const WorkerSetting *own, int n)
{
	static const WorkerSetting common[] = {
		{"role", "none"},
		{"search_path", ""},
		{"session_replication_role", "replica"},
		{"lock_timeout", "0"},
		{"statement_timeout", "0"},
		{"idle_in_transaction_session_timeout", "0"},
		{"transaction_timeout", "0"},
		{"default_transaction_read_only", "off"},
		{"default_transaction_isolation", "read committed"},
		{"default_transaction_deferrable", "off"},
		{"row_security", "off"},
		{"exit_on_error", "off"},
		/* all nodes have to find the same values too long for an index */
		{"default_toast_compression", "pglz"},
		/* a damaged page must be an error: as an empty one it would say that its keys are not there */
		{"zero_damaged_pages", "off"},
		{"ignore_checksum_failure", "off"},
	};

	/* ALTER DATABASE ... SET session_authorization or role would make it somebody without rights. */
	SetSessionAuthorization(BOOTSTRAP_SUPERUSERID, true);
	override_settings(common, lengthof(common));
	override_settings(own, n);
}

/*
 * PostgreSQL ignores SIGHUP in a new background worker until the worker installs a handler.  A reload since the fork would be
 * lost, leaving the worker with the old settings for good, so it reads the files once itself.
 */
void worker_handle_reloads(void)
{
	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	ProcessConfigFile(PGC_SIGHUP);
}

bool worker_reload_settings(void)
{
	if (!ConfigReloadPending)
		return false;
	ConfigReloadPending = false;
	ProcessConfigFile(PGC_SIGHUP);
	return true;
}

/* ---------------------------------------------------------------- activity */

void worker_begin_transaction(const char *activity)
{
	SetCurrentStatementStartTimestamp();
	pgstat_report_activity(STATE_RUNNING, activity);
	StartTransactionCommand();
}

void worker_end_transaction(void)
{
	CommitTransactionCommand();
	worker_is_idle();
}

void worker_is_idle(void)
{
	pgstat_report_activity(STATE_IDLE, NULL);
}

ErrorData *worker_abort_transaction(MemoryContext context)
{
	ErrorData *error;

	MemoryContextSwitchTo(context);
	error = CopyErrorData();
	FlushErrorState();
	AbortCurrentTransaction();
	worker_is_idle();
	return error;
}

void worker_flush_wal(void)
{
	XLogRecPtr end = GetXLogInsertRecPtr();

	/* Behind a page's header the next record begins, and none has ended. */
	if (XLogSegmentOffset(end, wal_segment_size) == SizeOfXLogLongPHD)
		end -= SizeOfXLogLongPHD;
	else if (end % XLOG_BLCKSZ == SizeOfXLogShortPHD)
		end -= SizeOfXLogShortPHD;
	XLogFlush(end);
}
