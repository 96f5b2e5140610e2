/*
 * workers.h - the background workers: launching them, and the start-up and main loop that they share.
 */
#ifndef PAXOSKV_SHARED_WORKERS_H
#define PAXOSKV_SHARED_WORKERS_H

#include "postgres.h"

#include "postmaster/bgworker.h"
#include "storage/dsm.h"

#include "store/shared/snapshot.h"

/* The rows of the table in workers.c. */
typedef enum WorkerId
{
	CONSENSUS_WORKER,
	APPLY_WORKER,
	LEASE_KEEPER,
	SHARD_WORKER,
	RECOUNT_WORKER,
	SETTLE_WORKER,
	SNAPSHOT_SENDER,
	SNAPSHOT_RECEIVER,
	BACKUP_WORKER,
	RESTORE_WORKER,
	STORAGE_PROBER,
	RANGE_DELETER,
	STEWARD,
	WAL_KEEPER,
	ROLE_KEEPER,
	LOGIN_PROBER,
	COPY_CHECKER,
	CONFIGURATION_WORKER,
	WORKER_IDS
} WorkerId;

/* More could take the background workers that the node needs for snapshots. */
#define BACKUPS_MAX 2

extern PGDLLEXPORT void paxoskv_consensus_main(Datum arg);
extern PGDLLEXPORT void paxoskv_apply_main(Datum arg);
extern PGDLLEXPORT void paxoskv_lease_main(Datum arg);
extern PGDLLEXPORT void paxoskv_recount_main(Datum arg);
extern PGDLLEXPORT void paxoskv_snapshot_send_main(Datum arg);
extern PGDLLEXPORT void paxoskv_snapshot_load_main(Datum arg);
extern PGDLLEXPORT void paxoskv_backup_main(Datum arg);
extern PGDLLEXPORT void paxoskv_restore_main(Datum arg);
extern PGDLLEXPORT void paxoskv_settle_main(Datum arg);
extern PGDLLEXPORT void paxoskv_storage_prober_main(Datum arg);
extern PGDLLEXPORT void paxoskv_range_deleter_main(Datum arg);
extern PGDLLEXPORT void paxoskv_steward_main(Datum arg);
extern PGDLLEXPORT void paxoskv_wal_keeper_main(Datum arg);
extern PGDLLEXPORT void paxoskv_role_keeper_main(Datum arg);
extern PGDLLEXPORT void paxoskv_login_prober_main(Datum arg);
extern PGDLLEXPORT void paxoskv_copy_checker_main(Datum arg);
extern PGDLLEXPORT void paxoskv_configuration_main(Datum arg);
extern PGDLLEXPORT void paxoskv_shard_main(Datum arg);

/* As pg_stat_activity.backend_type shows it. */
extern const char *worker_name(WorkerId id);

/* Registers the permanent workers; in _PG_init while preloading. */
extern void workers_register(void);
/* The consensus and apply workers call this about once a second while the other is not running. */
extern void workers_remind_postmaster(void);
/* Starts one of the others.  Returns false if no worker slot is free. */
extern bool worker_launch(WorkerId id);
/* The same with an argument for its entry point.  Returns a palloc'd handle, or NULL. */
extern BackgroundWorkerHandle *worker_launch_job(WorkerId id, uint32 argument);
/* Returns how many worker slots a node needs at most. */
extern int workers_slots_needed(void);
/* For ereport() if no worker slot is free: a hint that gives that number. */
extern int errhint_worker_slots(void);

/*
 * Every entry point calls this to set up its signals, connection and settings.  The optional callback gets the entry point's
 * argument, and may wait or exit.
 */
extern void worker_start(void (*before_connecting)(Datum argument));
/* For a worker that connects itself: opens that database, or paxoskv.database if the OID is invalid. */
extern void worker_connect(Oid database);

/*
 * Calls "turn" until it returns WORKER_DONE.  Any other result is the longest time to sleep on the latch before the next turn, in
 * milliseconds.  Each turn begins with an empty memory context, and must end outside a transaction.
 */
#define WORKER_DONE (-1L)
extern void worker_loop(long (*turn)(void *state, bool has_new_settings), void *state);
/* Runs "work", and returns NULL.  After an error, aborts the transaction and returns the error in the caller's memory context. */
extern ErrorData *worker_try(void (*work)(void *argument), void *argument);

/* A setting's name and value. */
typedef const char *const WorkerSetting[2];
/*
 * For a worker that is connected to the store's database: settings that it works with, whatever ALTER DATABASE or ALTER ROLE
 * ... SET say; n more of its own.
 */
extern void worker_override_settings(const WorkerSetting *own, int n);
/* Overrides only these, and skips those that this major version lacks. */
extern void worker_apply_settings(const WorkerSetting *settings, int n);

/* Reads the configuration files again if that was asked for; whether it was. */
extern bool worker_reload_settings(void);

/*
 * A worker's transaction as monitors see it: it begins now, and is for that activity.  Otherwise PostgreSQL says that it
 * began with the worker.  Who ends one, by an error too, is idle until the next.
 */
extern void worker_begin_transaction(const char *activity);
extern void worker_end_transaction(void);
extern void worker_is_idle(void);
/* For PG_CATCH(): aborts the transaction, and returns a copy of the error in the given memory context. */
extern ErrorData *worker_abort_transaction(MemoryContext context);

/* The prefix of the names of the prepared transactions that the settle worker finishes. */
#define PREPARED_PREFIX "paxoskv:"

/* Returns the end of the last record that has been inserted into the WAL. */
extern uint64 worker_wal_end(void);
/* Waits until all that this server has committed is on its disk. */
extern void worker_flush_wal(void);

typedef enum WorkerKind
{
	WORKER_OTHER, /* any other process, backends included */
	WORKER_APPLY,
	WORKER_SNAPSHOT_LOADER,
	WORKER_RANGE_DELETER,
	WORKER_ROLE_KEEPER
} WorkerKind;

/* Set by worker_start(). */
extern WorkerKind worker_kind;

static inline bool am_apply_worker(void)
{
	return worker_kind == WORKER_APPLY;
}

/* Whether this process changes rows as the log or a snapshot dictates, which no other process may do. */
static inline bool am_state_writer(void)
{
	return worker_kind == WORKER_APPLY || worker_kind == WORKER_SNAPSHOT_LOADER ||
		   worker_kind == WORKER_RANGE_DELETER;
}

#endif /* PAXOSKV_SHARED_WORKERS_H */
