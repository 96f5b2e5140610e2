/*
 * workers.h - the background workers: their registration and their mains.
 */
#ifndef PAXOSKV_SHARED_WORKERS_H
#define PAXOSKV_SHARED_WORKERS_H

#include "postgres.h"

#include "postmaster/bgworker.h"
#include "storage/dsm.h"

#include "shared/primary_board.h"
#include "shared/snapshot.h"

/* Registers the static workers; in _PG_init while preloading. */
extern void workers_register(void);

extern PGDLLEXPORT void paxoskv_consensus_main(Datum arg);
extern PGDLLEXPORT void paxoskv_apply_main(Datum arg);
extern PGDLLEXPORT void paxoskv_lease_main(Datum arg);

/* A setting's name and value. */
typedef const char *const WorkerSetting[2];
/*
 * For a worker that is connected to the store's database: settings that it works with, whatever ALTER DATABASE or ALTER ROLE
 * ... SET say; n more of its own.
 */
extern void worker_override_settings(const WorkerSetting *own, int n);

/* Installs the SIGHUP handler.  A long-lived worker calls it before it unblocks signals. */
extern void worker_handle_reloads(void);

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

/* T3: starts a worker that recounts the state once and ends; its result is to carry that number.  NULL: there is no
 * room for one. */
extern BackgroundWorkerHandle *workers_start_recount(uint32 number);
extern PGDLLEXPORT void paxoskv_recount_main(Datum arg);

/* T5: starts a worker that sends or loads a table once; job: shared memory has it.  NULL: there is no room for one. */
extern BackgroundWorkerHandle *workers_start_snapshot(SnapshotRole role, uint32 job);
extern PGDLLEXPORT void paxoskv_snapshot_send_main(Datum arg);
extern PGDLLEXPORT void paxoskv_snapshot_load_main(Datum arg);

/* Starts the worker of a backup or restore, which finds its job in that segment.  Returns NULL if no worker slot is free. */
extern BackgroundWorkerHandle *workers_start_backup(bool restores, dsm_handle segment);
extern PGDLLEXPORT void paxoskv_backup_main(Datum arg);
extern PGDLLEXPORT void paxoskv_restore_main(Datum arg);

/* Starts a worker that settles transactions that are prepared and wait for a command.  False: there is no room for one. */
extern bool workers_start_settle(void);
/* How the names of the prepared transactions begin that it settles. */
#define PREPARED_PREFIX "paxoskv:"
extern PGDLLEXPORT void paxoskv_settle_main(Datum arg);

/* Starts a worker of primary mode.  Returns false if no background worker slot is free. */
extern bool workers_start_primary(PrimaryWorker worker);
extern PGDLLEXPORT void paxoskv_term_keeper_main(Datum arg);
extern PGDLLEXPORT void paxoskv_replay_main(Datum arg);
extern PGDLLEXPORT void paxoskv_checker_main(Datum arg);
extern PGDLLEXPORT void paxoskv_index_builder_main(Datum arg);

/* Starts the worker that settles transactions across shards and moves ranges.  Returns false if no worker slot is free. */
extern bool workers_start_shard(void);
extern PGDLLEXPORT void paxoskv_shard_main(Datum arg);

/* Waits until all that this server has committed is on its disk. */
extern void worker_flush_wal(void);

typedef enum WorkerKind
{
	WORKER_OTHER, /* any other process, backends included */
	WORKER_APPLY,
	WORKER_SNAPSHOT_LOADER,
	WORKER_SCHEMA_REPLAY /* runs users' code, so it gets none of the exemptions of the two above */
} WorkerKind;

/* Set by the worker's main function. */
extern WorkerKind worker_kind;

static inline bool am_apply_worker(void)
{
	return worker_kind == WORKER_APPLY;
}

/* Whether this process changes rows as the log or a snapshot dictates, which no other process may do. */
static inline bool am_replay_worker(void)
{
	return worker_kind == WORKER_APPLY || worker_kind == WORKER_SNAPSHOT_LOADER;
}

/* As pg_stat_activity.backend_type shows them. */
#define SENDER_WORKER_TYPE "paxoskv snapshot sender"
#define BACKUP_WORKER_TYPE "paxoskv backup"

#endif /* PAXOSKV_SHARED_WORKERS_H */
