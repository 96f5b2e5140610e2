/*
 * workers.c - the table of background workers, and the start-up, settings and main loop that they share.
 */
#include "postgres.h"

#include <malloc.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/latch.h"
#include "storage/pmsignal.h"
#include "tcop/tcopprot.h"
#include "utils/backend_status.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "store/shared/injection.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

#define REUSED_MEMORY_BYTES (16 * 1024 * 1024)

WorkerKind worker_kind = WORKER_OTHER;

/* ---------------------------------------------------------------- the table */

typedef enum WorkerLifetime
{
	FOR_ONE_JOB,  /* launched on demand, and ignores reloads of the configuration */
	WHILE_IN_USE, /* launched by the consensus worker whenever its feature is in use */
	PERMANENT     /* registered at server start, so that parallel queries cannot take its slot */
} WorkerLifetime;

typedef enum WorkerMode
{
	BOTH_MODES,
	KEYS_ONLY,
	PHYSICAL_ONLY,
	WORKER_MODES
} WorkerMode;

/* When it may start in physical mode. */
typedef enum WorkerStart
{
	AFTER_RECOVERY,
	DURING_RECOVERY, /* once the data is consistent */
	BEFORE_RECOVERY  /* it then connects to no database */
} WorkerStart;

typedef struct WorkerType
{
	const char *name;     /* pg_stat_activity.backend_type */
	const char *function; /* its entry point */
	WorkerLifetime lifetime;
	WorkerMode mode;
	WorkerStart physical_start;
	WorkerKind kind;
	int extra_slots;           /* how many more than one may run at a time */
	bool connects_itself;      /* it needs another database than the store's, or must also run without one */
	bool notifies_launcher;    /* the launcher's latch is set when it starts and exits */
	const char *wait_event;    /* between the turns of worker_loop() */
	int election_timeouts;     /* if not 0, how long it may wait for a lock or a majority */
	WorkerSetting settings[2]; /* in addition to those of worker_override_settings() */
} WorkerType;

/* Monitoring queries count the names that end in "worker", so no name may change. */
static const WorkerType worker_types[] = {
	[CONSENSUS_WORKER] = {"paxoskv consensus worker", "paxoskv_consensus_main", PERMANENT, BOTH_MODES,
						  BEFORE_RECOVERY, .connects_itself = true},
	[APPLY_WORKER] = {"paxoskv apply worker", "paxoskv_apply_main", PERMANENT, .kind = WORKER_APPLY,
					  .connects_itself = true},
	[LEASE_KEEPER] = {"paxoskv lease keeper", "paxoskv_lease_main", PERMANENT, .wait_event = "PaxoskvLease",
					  .election_timeouts = 1, .settings = {{"paxoskv.in_transaction", "allow"}}},
	[SHARD_WORKER] = {"paxoskv shard worker", "paxoskv_shard_main", WHILE_IN_USE, KEYS_ONLY,
					  .wait_event = "PaxoskvShard", .election_timeouts = 5},
	[RECOUNT_WORKER] = {"paxoskv recount worker", "paxoskv_recount_main", .lifetime = FOR_ONE_JOB},
	[SETTLE_WORKER] = {"paxoskv settle worker", "paxoskv_settle_main", FOR_ONE_JOB, KEYS_ONLY,
					   .wait_event = "PaxoskvSettle"},
	[SNAPSHOT_SENDER] = {"paxoskv snapshot sender", "paxoskv_snapshot_send_main", FOR_ONE_JOB, KEYS_ONLY,
						 .notifies_launcher = true, .settings = {{"synchronous_commit", "local"}}},
	[SNAPSHOT_RECEIVER] = {"paxoskv snapshot receiver", "paxoskv_snapshot_load_main", FOR_ONE_JOB, KEYS_ONLY,
						   .kind = WORKER_SNAPSHOT_LOADER, .notifies_launcher = true,
						   .settings = {{"synchronous_commit", "local"}, {"temp_file_limit", "-1"}}},
	[BACKUP_WORKER] = {"paxoskv backup", "paxoskv_backup_main", FOR_ONE_JOB, KEYS_ONLY,
					   .extra_slots = BACKUPS_MAX - 1, .notifies_launcher = true,
					   .settings = {{"synchronous_commit", "off"}, {"temp_file_limit", "-1"}}},
	[RESTORE_WORKER] = {"paxoskv restore", "paxoskv_restore_main", FOR_ONE_JOB, KEYS_ONLY,
						.notifies_launcher = true,
						.settings = {{"synchronous_commit", "off"}, {"temp_file_limit", "-1"}}},
	[STORAGE_PROBER] = {"paxoskv storage prober", "paxoskv_storage_prober_main", FOR_ONE_JOB, BOTH_MODES,
						DURING_RECOVERY, .connects_itself = true, .wait_event = "PaxoskvStorage",
						.election_timeouts = 1},
	[RANGE_DELETER] = {"paxoskv range deleter", "paxoskv_range_deleter_main", FOR_ONE_JOB,
					   .kind = WORKER_RANGE_DELETER},
	[STEWARD] = {"paxoskv steward", "paxoskv_steward_main", PERMANENT, PHYSICAL_ONLY, BEFORE_RECOVERY,
				 .connects_itself = true, .wait_event = "PaxoskvPrimary"},
	[WAL_KEEPER] = {"paxoskv WAL keeper", "paxoskv_wal_keeper_main", PERMANENT, PHYSICAL_ONLY,
					BEFORE_RECOVERY, .connects_itself = true, .wait_event = "PaxoskvStorage"},
	[ROLE_KEEPER] = {"paxoskv role keeper", "paxoskv_role_keeper_main", FOR_ONE_JOB, PHYSICAL_ONLY,
					 .connects_itself = true, .kind = WORKER_ROLE_KEEPER, .election_timeouts = 1},
	[LOGIN_PROBER] = {"paxoskv login prober", "paxoskv_login_prober_main", PERMANENT, PHYSICAL_ONLY,
					  BEFORE_RECOVERY, .connects_itself = true, .wait_event = "PaxoskvRelay"},
	[COPY_CHECKER] = {"paxoskv copy checker", "paxoskv_copy_checker_main", PERMANENT, PHYSICAL_ONLY,
					  BEFORE_RECOVERY, .connects_itself = true, .wait_event = "PaxoskvStorage"},
	/* It has to read catalogs without a primary, and on a witness, which takes an empty search path for that of a dump. */
	[CONFIGURATION_WORKER] = {"paxoskv configurator", "paxoskv_configuration_main", FOR_ONE_JOB, BOTH_MODES,
							  DURING_RECOVERY, .election_timeouts = 5,
							  .settings = {{"search_path", "pg_catalog"}, {"paxoskv.standby_reads", "off"}}},
};

StaticAssertDecl(lengthof(worker_types) == WORKER_IDS, "each worker needs a row");

const char *worker_name(WorkerId id)
{
	return worker_types[id].name;
}

int workers_slots_needed(void)
{
	int n[WORKER_MODES] = {0};

	for (WorkerId id = 0; id < WORKER_IDS; id++)
		n[worker_types[id].mode] += 1 + worker_types[id].extra_slots;
	return n[BOTH_MODES] + Max(n[KEYS_ONLY], n[PHYSICAL_ONLY]);
}

int errhint_worker_slots(void)
{
	return errhint(
		"Increase max_worker_processes and restart the server. paxoskv needs up to %d worker slots, "
		"in addition to those of parallel queries and other extensions.",
		workers_slots_needed());
}

/* ---------------------------------------------------------------- launching */

/* Only physical mode starts workers before the end of recovery (U1), so any other hot standby has none. */
static BackgroundWorker describe(WorkerId id, uint32 argument)
{
	const WorkerType *type = &worker_types[id];
	BackgroundWorker worker = {.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION,
							   .bgw_start_time = BgWorkerStart_RecoveryFinished,
							   .bgw_restart_time = type->lifetime == PERMANENT ? 1 : BGW_NEVER_RESTART,
							   .bgw_library_name = "paxoskv",
							   .bgw_main_arg = UInt32GetDatum(argument),
							   .bgw_extra = {(char) id},
							   .bgw_notify_pid = type->notifies_launcher ? MyProcPid : 0};

	if (paxoskv_physical && type->physical_start == BEFORE_RECOVERY)
	{
		worker.bgw_flags = BGWORKER_SHMEM_ACCESS;
		worker.bgw_start_time = BgWorkerStart_PostmasterStart;
	}
	if (paxoskv_physical && type->physical_start == DURING_RECOVERY)
		worker.bgw_start_time = BgWorkerStart_ConsistentState;
	strlcpy(worker.bgw_name, type->name, BGW_MAXLEN);
	strlcpy(worker.bgw_type, type->name, BGW_MAXLEN);
	strlcpy(worker.bgw_function_name, type->function, BGW_MAXLEN);
	return worker;
}

static const WorkerType *own_type(void)
{
	return &worker_types[(uint8) MyBgworkerEntry->bgw_extra[0]];
}

static const struct config_int *parallel_workers;

/* Any role can raise max_parallel_workers, and one query could then take the slots of all workers that are launched on demand. */
static bool limit_parallel_workers(int *value, void **extra, GucSource source)
{
	if (source > PGC_S_ARGV)
		*value = Min(*value, Max(parallel_workers->reset_val, max_worker_processes - workers_slots_needed()));
	return true;
}

void workers_register(void)
{
	struct config_int *setting = (struct config_int *) setting_find("max_parallel_workers");

	parallel_workers = setting;
	setting->check_hook = limit_parallel_workers;
	for (WorkerId id = 0; id < WORKER_IDS; id++)
	{
		BackgroundWorker worker = describe(id, 0);

		if (worker_types[id].lifetime == PERMANENT &&
			(worker_types[id].mode != PHYSICAL_ONLY || paxoskv_physical))
			RegisterBackgroundWorker(&worker);
	}
}

/*
 * PostgreSQL 15's postmaster decides how long to sleep before it handles pending signals.  If a worker exits just then, it is not
 * restarted for up to a minute, unless a new connection or another signal arrives.
 */
void workers_remind_postmaster(void)
{
	SendPostmasterSignal(PMSIGNAL_BACKGROUND_WORKER_CHANGE);
}

bool worker_launch(WorkerId id)
{
	BackgroundWorker worker = describe(id, 0);

	Assert(worker_types[id].lifetime != PERMANENT);
	return RegisterDynamicBackgroundWorker(&worker, NULL);
}

BackgroundWorkerHandle *worker_launch_job(WorkerId id, uint32 argument)
{
	BackgroundWorker worker = describe(id, argument);
	BackgroundWorkerHandle *handle;

	Assert(worker_types[id].lifetime == FOR_ONE_JOB);
	return RegisterDynamicBackgroundWorker(&worker, &handle) ? handle : NULL;
}

/* ---------------------------------------------------------------- settings */

void worker_apply_settings(const WorkerSetting *settings, int n)
{
	for (int i = 0; i < n && settings[i][0] != NULL; i++)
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
	worker_apply_settings(common, lengthof(common));
	worker_apply_settings(own, n);
}

/* Neither a lost majority nor a locked table may keep such a worker from its other duties. */
static void limit_waits(void)
{
	char timeout[32];
	const WorkerSetting settings[] = {{"paxoskv.commit_timeout", timeout}, {"lock_timeout", timeout}};

	if (own_type()->election_timeouts == 0)
		return;
	snprintf(timeout, sizeof(timeout), "%dms", own_type()->election_timeouts * paxoskv_election_timeout);
	worker_apply_settings(settings, lengthof(settings));
}

bool worker_reload_settings(void)
{
	if (!ConfigReloadPending)
		return false;
	ConfigReloadPending = false;
	ProcessConfigFile(PGC_SIGHUP);
	limit_waits();
	return true;
}

/* ---------------------------------------------------------------- a worker's life */

void worker_connect(Oid database)
{
	if (OidIsValid(database))
		BackgroundWorkerInitializeConnectionByOid(database, InvalidOid, BGWORKER_BYPASS_ALLOWCONN);
	else
		BackgroundWorkerInitializeConnection(paxoskv_database, NULL, BGWORKER_BYPASS_ALLOWCONN);
	worker_override_settings(own_type()->settings, lengthof(own_type()->settings));
	limit_waits();
}

void worker_start(void (*before_connecting)(Datum argument))
{
	const WorkerType *type = own_type();

	pqsignal(SIGTERM, die);
	/*
	 * PostgreSQL ignores SIGHUP in a new background worker until the worker installs a handler.  A reload since the fork would be
	 * lost, leaving the worker with the old settings for good, so it reads the files once itself.
	 */
	if (type->lifetime != FOR_ONE_JOB)
	{
		pqsignal(SIGHUP, SignalHandlerForConfigReload);
		ProcessConfigFile(PGC_SIGHUP);
	}
	/* Otherwise the memory for each copy of a large value would come from the kernel again, page by page. */
	(void) mallopt(M_MMAP_THRESHOLD, REUSED_MEMORY_BYTES / 2);
	(void) mallopt(M_TRIM_THRESHOLD, REUSED_MEMORY_BYTES);
	BackgroundWorkerUnblockSignals();
	if (before_connecting != NULL)
		before_connecting(MyBgworkerEntry->bgw_main_arg);
	if (!type->connects_itself)
		worker_connect(InvalidOid);
	worker_kind = type->kind;
}

void worker_loop(long (*turn)(void *state, bool has_new_settings), void *state)
{
	MemoryContext memory =
		AllocSetContextCreate(TopMemoryContext, "paxoskv worker turn", ALLOCSET_DEFAULT_SIZES);

	for (;;)
	{
		long pause_ms;

		MemoryContextSwitchTo(memory);
		ResetLatch(MyLatch);
		/* A cancel aborts the work in progress.  Between two turns there is none, and the error would end the worker. */
		HOLD_CANCEL_INTERRUPTS();
		CHECK_FOR_INTERRUPTS();
		RESUME_CANCEL_INTERRUPTS();
		QueryCancelPending = false;
		if ((pause_ms = turn(state, worker_reload_settings())) == WORKER_DONE)
			return;
		MemoryContextReset(memory);
		injection_point(own_type()->name);
		/* Unless it is forced, the report goes by the time of the last transaction, so an idle worker would never make it. */
		(void) pgstat_report_stat(pause_ms >= 1000);
		if (pause_ms > 0)
			(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, pause_ms,
							 compat_wait_event(own_type()->wait_event));
	}
}

ErrorData *worker_try(void (*work)(void *argument), void *argument)
{
	MemoryContext caller = CurrentMemoryContext;
	ErrorData *volatile error = NULL;

	PG_TRY();
	{
		work(argument);
	}
	PG_CATCH();
	{
		error = worker_abort_transaction(caller);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	return error;
}

/* ---------------------------------------------------------------- activity */

static MemoryContext memory_before_transaction = NULL;

void worker_begin_transaction(const char *activity)
{
	memory_before_transaction = CurrentMemoryContext;
	SetCurrentStatementStartTimestamp();
	pgstat_report_activity(STATE_RUNNING, activity);
	StartTransactionCommand();
}

void worker_end_transaction(void)
{
	CommitTransactionCommand();
	/* Before PostgreSQL 18, a transaction ends in TopMemoryContext, where the caller's next allocations would leak. */
	MemoryContextSwitchTo(memory_before_transaction);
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
	MemoryContextSwitchTo(context);
	worker_is_idle();
	return error;
}

uint64 worker_wal_end(void)
{
	XLogRecPtr end = GetXLogInsertRecPtr();

	/* Behind a page's header the next record begins, and none has ended. */
	if (XLogSegmentOffset(end, wal_segment_size) == SizeOfXLogLongPHD)
		end -= SizeOfXLogLongPHD;
	else if (end % XLOG_BLCKSZ == SizeOfXLogShortPHD)
		end -= SizeOfXLogShortPHD;
	return end;
}

void worker_flush_wal(void)
{
	XLogFlush(worker_wal_end());
}
