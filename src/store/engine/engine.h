/*
 * engine.h - the table of callbacks through which the store knows the table engines.
 *
 * An engine replicates users' tables through the store's log.  src/engines.c lists the engines.  The store calls them in that order, and works
 * without any.  Any member may be NULL, except that an engine with a "schema" must have check(), execute() and skip_ddl().
 */
#ifndef PAXOSKV_STORE_ENGINE_ENGINE_H
#define PAXOSKV_STORE_ENGINE_ENGINE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "libs/command/command.h"
#include "libs/command/outcome.h"
#include "store/catalog/disk_space.h"
#include "store/shared/primary_board.h"
#include "store/shared/snapshot.h"
#include "store/shared/state_board.h"

struct ClientVerified;
struct WriteSet;

/* The parts of the replicated state that an engine reads or updates in a batch.  They outlive the batch. */
typedef struct ReplayTarget
{
	const uint64 *applied;    /* the last slot applied */
	struct state_hash *hash;  /* the state hash */
	uint64 *definition;       /* the slot of the newest DDL statement */
	bool *is_full;            /* an engine sets this to end the batch after the current command */
	void (*before_ddl)(void); /* releases clients whose commands the DDL invalidates (W18) */
} ReplayTarget;

/* How far an engine has come that replays the primary's transactions after apply has received them. */
typedef struct EngineProgress
{
	uint64 received_slot; /* no transaction that awaits replay ends after this slot */
	uint64 replayed_slot; /* the tables hold every command through this slot */
	TimestampTz ddl_time; /* when replay last committed DDL; in the future during such a commit */
	bool is_stopped;      /* replay has stopped, or the tables are known to differ from the primary's */
	bool builds_index;    /* a unique index is not built yet, so this node cannot be the primary (M26) */
} EngineProgress;

typedef void (*ChunkWriter)(SnapshotChunkKind kind, uint8 table, const void *payload, uint64 length);

typedef struct ChunkReader
{
	/* Returns the current chunk.  Its payload is valid until next() is called. */
	const SnapshotChunk *(*current)(const uint8 **payload);
	void (*next)(void);
} ChunkReader;

typedef struct CopyHost
{
	/* Whether the cluster can do without this node's old copy.  A restore has none. */
	bool (*may_discard)(void);
	void (*before_commit)(void); /* may be NULL, like the next two */
	void (*after_stream)(void);  /* the end marker has been read */
	void (*report)(SnapshotPhase phase, uint64 work_done, uint64 work_total);
} CopyHost;

typedef struct CopyLoad
{
	ChunkReader reader;
	const CopyHost *host;
	uint32 version; /* the snapshot's format */
	bool rebuilds;  /* this node's own tables cannot be read, and must not be reused */
} CopyLoad;

typedef enum RowsHeld
{
	ROWS_NONE,
	ROWS_LOCKED, /* possibly */
	ROWS_CHANGED
} RowsHeld;

/* What a statement is about to do with a relation. */
typedef enum RelationUse
{
	USE_READ, /* only reported during a restore, after a removal, and under SERIALIZABLE */
	USE_WRITE,
	USE_LOCK_ROWS, /* FOR KEY SHARE counts as USE_WRITE */
	USE_TRUNCATE,
	USE_LOCK_TABLE,
	USE_REWRITE_IN_BLOCK,
	USE_ATTACH /* creates or changes something that belongs or refers to it, such as a trigger */
} RelationUse;

typedef struct TableEngine
{
	/* The schema in which apply itself writes the engine's tables; see applied_tables.h. */
	const char *schema;
	/* Whether the engine needs that schema, but a user has taken its name. */
	bool (*lacks_schema)(void);

	/* ---- Apply calls these in its transaction, in the apply worker and in a restore.  The results must be the same on all nodes. */

	/* Apply starts, or resumes after a snapshot.  The slot is not published yet. */
	void (*start)(uint64 applied);
	/* Returns the slot of the newest DDL statement in "schema", or 0. */
	uint64 (*schema_version)(void);
	void (*begin_batch)(ReplayTarget target);
	/* Evaluates a precondition on the tables in "schema". */
	bool (*check)(const struct operation *operation);
	/* Applies a command's operations on those tables.  Returns false if the command must have no effect. */
	bool (*execute)(uint64 slot, const struct paxos_entry *entry);
	/* Takes an OPERATION_STEPS whose command has taken effect. */
	void (*receive)(uint64 slot, const struct operation *operation);
	/* An operator has given up the DDL in that slot (T6). */
	void (*skip_ddl)(uint64 slot);
	void (*end_batch)(uint64 applied);

	/* ---- These follow the end of apply's transaction. */

	/* After an abort.  Returns true if the error only means that the batch has to be repeated. */
	bool (*wants_retry)(const ErrorData *error);
	/* After a commit, and before the term and the applied slot are published. */
	void (*publish)(uint64 applied);
	/* After the applied slot has been published. */
	void (*wake)(void);

	/* ---- Sending a snapshot or making a backup calls these in order, in one transaction. */

	/* Locks out whatever an MVCC snapshot could not look past.  The caller then takes its snapshot. */
	void (*lock_copy)(void);
	/* Only for a backup.  Adds fields to the manifest, or returns false if the caller must take a newer snapshot. */
	bool (*begin_backup)(List **manifest);
	/* Adds the size of the tables outside "schema", and raises the version to the oldest snapshot format that can carry all. */
	void (*prepare_copy)(TableSize *size, uint32 *version);
	void (*send_copy)(ChunkWriter writer);

	/* ---- Loading a snapshot or a backup calls these in order. */

	/* Starts at the current chunk.  Returns true if the load is staged, in which case the next two commit as they go (M28). */
	bool (*begin_load)(const CopyLoad *load);
	/* Reads up to the end marker. */
	void (*continue_load)(void);
	/* The end marker has been verified. */
	void (*finish_load)(void);
	/* The last transaction of a snapshot from another node has committed. */
	void (*note_new_copy)(void);

	/* ---- Restores and clones */

	/* Returns the description of any object that a restore would overwrite, or NULL. */
	const char *(*find_data)(void);
	/* Raises an error if this field of a manifest rules out a restore on this server. */
	void (*check_manifest)(const char *name, const char *value);
	/* Keeps the engine's workers away from the tables until this process exits. */
	void (*begin_restore)(void);
	/* Whether the active snapshot sees a transaction that was received but not replayed. */
	bool (*has_unreplayed)(void);
	/* Replays those in the restore worker, in transactions of its own. */
	void (*replay_restored)(void (*before_commit)(void));
	/* In the restore's last transaction. */
	void (*end_restore)(void);
	/* In apply's transaction: this database is a physical copy of that node's. */
	void (*adopt_clone)(uint32 donor);

	/* ---- COMMIT of a transaction block, for the engine with a "schema" (commit/commit.c) */

	RowsHeld (*rows_held)(void);
	/* Returns the changed rows as a command, with the preconditions (struct operation) that make_checks() returns. */
	struct WriteSet (*take_changes)(List *(*make_checks)(void) );
	/* Makes the precondition that no DDL comes before the command.  Returns false if there has never been any DDL. */
	bool (*make_schema_check)(struct operation *check);
	/* Whether the active snapshot shows that the table was changed after that slot, or dropped. */
	bool (*has_changed)(Oid table, uint64 slot);

	/* For an engine that replicates the WAL: waits until no failover can lose it through that position, or raises an error. */
	void (*await_wal)(uint64 lsn);
	/* Likewise.  The command with this request ID was applied, but may only have announced a transaction, whose outcome then counts. */
	ClientOutcome (*final_outcome)(const char *id, uint32 length, bool waits);

	/* ---- Protection */

	/* Whether the engine replicates this relation, which is outside "schema". */
	bool (*owns_relation)(Oid relation);
	/* Raises an error if the engine forbids this use of any relation.  "command" is for the message, and may be NULL. */
	void (*check_use)(Oid relation, RelationUse use, const char *command);
	/* Likewise for any object that a statement has created, changed or dropped. */
	void (*check_object)(Oid catalog, Oid object);

	/* ---- State, verification and repair */

	/* Whether the database may have tables of this engine.  Logins call this, so it must not wait for a lock. */
	bool (*is_in_use)(void);
	/* The lease keeper calls this on every turn, outside a transaction.  It must catch its errors, and wait only briefly (K8). */
	void (*maintain)(bool leads);
	/* Only reads shared memory.  The consensus worker calls it often. */
	EngineProgress (*progress)(void);
	/* Returns why replay is stopped or retrying, or an empty string; palloc'd. */
	char *(*replay_error)(void);
	/* For paxos_sync(): waits until this session can see the commands through that slot. */
	void (*await_replay)(uint64 slot);
	/* Adds the tables in "schema" to a recount of the state hash.  Returns false if the caller must take a newer snapshot. */
	bool (*recount)(Recount *recount, bool repairs);
	/* For paxos_verify(): compares the tables outside "schema", and adds to the verdicts on these nodes. */
	void (*verify)(struct ClientVerified *nodes, int n);
	/* For paxos_recover(), if replay has stopped: returns "<slot> <error>" for each transaction that it had to skip. */
	List *(*recover)(bool force);
} TableEngine;

/* Ends with NULL. */
extern const TableEngine *const *table_engines;
/* In _PG_init(), once the settings are known.  Returns false if paxoskv must stay inactive. */
extern bool engines_choose(void);
/* A session that uses no engine does without their hooks.  This brings them back, before something that may be a first use. */
extern void engines_wake(void);

/* Runs the following statement for each engine that has that member. */
#define foreach_engine(engine, member)                                                                       \
	for (const TableEngine *const *next_engine = table_engines, *engine; (engine = *next_engine++) != NULL;) \
		if (engine->member == NULL)                                                                          \
			continue;                                                                                        \
		else

/* ---- engine.c */

/* Pushes a new snapshot, and repeats that until use() returns true for every engine.  Nothing is undone, so only the first may decline. */
extern void engines_push_snapshot(bool (*use)(const TableEngine *engine, void *argument), void *argument);
/* Must be called for every error that aborts a batch. */
extern bool engines_want_retry(const ErrorData *error);
extern bool engines_have_unreplayed(void);
extern bool engines_own_relation(Oid relation);
extern void engines_check_use(Oid relation, RelationUse use, const char *command);
extern void engines_check_object(Oid catalog, Oid object);
extern uint64 engines_schema_version(void);

/* All zeroes if no engine replays anything. */
extern EngineProgress engines_progress(void);

/* Whether the queue may hold transactions that replay has not seen, or a unique index is still being built. */
extern bool primary_has_backlog(void);
/* Whether replay has stopped or waits for a staged load, or the copy is known to differ. */
extern bool primary_cannot_replay(void);
/* Returns a palloc'd copy of the reason why replay is stopped or retrying. */
extern char *primary_read_replay_error(void);
/* Like primary_read_view(), but in physical mode it has the latest term and its primary even before this node has joined that term. */
extern TermView primary_read_latest_view(void);

/* Whether the workers of primary mode are needed. */
extern bool primary_is_in_use(void);

#endif /* PAXOSKV_STORE_ENGINE_ENGINE_H */
