/*
 * client.h - what a backend asks of the workers: submit a command, wait for a read, look at status and log.
 *
 * Every function here waits interruptibly and raises its errors itself (docs/reference/sqlstates.md lists
 * them): what was refused is certainly not applied, and 40003 means that it may have been.  Callers check
 * only their own arguments.
 *
 * What commands, conditions, names and entries are made of comes with it from the core: data and no more.
 */
#ifndef PAXOSKV_CLIENT_CLIENT_H
#define PAXOSKV_CLIENT_CLIENT_H

#include "postgres.h"

#include "executor/execdesc.h"

#include "pg_compat.h"

#include "datatype/timestamp.h"
#include "lib/stringinfo.h"

#include "libs/command/condition.h"
#include "libs/command/outcome.h"
#include "paxos/paxos.h"
#include "libs/command/state_compare.h"
#include "store/shared/node_status.h"
#include "store/shared/settings.h"
#include "store/shared/snapshot.h"

/* The bytes of a text argument, detoasted; they live as long as the call. */
typedef struct TextArgument
{
	const char *data;
	uint32 length;
} TextArgument;

/* What apply says of a command that took effect. */
typedef struct ClientResult
{
	uint64 revision;    /* its slot, plus a shard's offset (N12); 0 if it has no single one */
	uint8 verdict;      /* only from command_submit_here(): an enum shard_verdict */
	bool is_repeated;   /* O2: the result is that of an earlier command */
	int64 rows_removed; /* delete, clear: keys that were there */
	bool succeeded;     /* all its preconditions held */
	/* what each operation that was done did, in their order (client_next_detail()); palloc'd, NULL: nothing */
	const char *details;
	uint32 details_length;
} ClientResult;

/* Takes the next detail; false: there is none.  *at counts bytes, from 0. */
extern bool client_next_detail(const ClientResult *result, uint32 *at, struct operation_result *detail);

/*
 * Submits one command and waits until this node has applied it.  The operations have been checked.
 * Refuses in a read-only transaction, on a standby, while not preloaded, and where
 * paxoskv.in_transaction = error forbids it.
 *
 * With a request id (length 0: none): if that command is applied already, its first result is returned (O2);
 * 22023 if the id belongs to another command, 55000 if it was given up.  42501 for the store's own partition,
 * or if the user lacks a privilege on a key; 53400 if the command would exceed a quota.
 */
extern ClientResult client_submit(const struct operation *operations, uint32 n_operations,
								  const char *request_id, uint32 request_id_length);

/* The same for operations on the store's own partition, which nobody else may change. */
extern ClientResult client_submit_own(const struct operation *operations, uint32 n_operations,
									  const char *request_id, uint32 request_id_length);

/*
 * O2: whether a command with that request id is applied here already, *result is its first result then; the operations say as
 * much of it as its digest is made of.
 */
extern bool client_is_remembered(const struct operation *operations, uint32 n_operations,
								 const char *request_id, uint32 request_id_length, ClientResult *result);

/* O4: submits a fence, likewise; what it changed is told by client_outcome(). */
extern void client_give_up(const struct fence *fence);

/*
 * O5: what became of a request id, or of a command by its name (s<session>-<number>), as this node's tables have it: wait
 * for a read first.  *revision: its slot where that is kept, else 0.
 */
extern ClientOutcome client_outcome(const char *request_id, uint32 length, uint64 *revision);

/* How many commands of this session were applied so far. */
extern uint64 client_commands_applied(void);

/*
 * In a PG_CATCH block: raises the cancel (57014) that is being handled again as 40003, because it came after
 * a command of the statement was applied; context: one that outlives the block.
 */
pg_noreturn extern void client_raise_cancelled_late(MemoryContext context);

/*
 * Waits until this node has applied whatever a read of that level must see.  Returns the slot reached.
 * Afterwards the caller reads the table with a fresh snapshot (GetLatestSnapshot()).
 */
extern uint64 client_wait_for_read(ReadLevel level);
/*
 * Like a linearizable read, but needs no database, and returns false if that is refused or not done by the deadline.  On a standby in
 * physical mode, it makes only the control state current, and not the tables.
 */
extern bool client_try_sync(uint64 deadline);
/* Its first half: sets *slot to one that covers all acknowledged commands. */
extern bool client_try_read_index(uint64 deadline, uint64 *slot);
/* U42: on a standby in physical mode, waits for what the level must see, and returns READ_LOCAL.  Elsewhere it returns the level. */
extern ReadLevel client_await_standby(ReadLevel level);
/* U42: physical mode sets this.  It waits until a standby's tables have all acknowledged commands, or raises an error. */
extern void (*client_await_keys)(void);
/* Waits until this node has applied the slot, but gives up at the deadline, or as soon as apply cannot go on.  Returns false if the tables may lack it. */
extern bool client_try_await_applied(uint64 slot, uint64 deadline);

/* R7: a call of the executor, whose gets share a read index. */
typedef struct QueryRun
{
	MemoryContext memory; /* of its plan's expressions; NULL while the plan starts */
	uint64 read_index;    /* 0 until there is one */
	uint64 commands;      /* client_commands_applied() at that time */
	QueryDesc *query;
	uint64 max_rows; /* after which the executor returns, or 0 */
	bool has_waited; /* R8: for the plain queries of the STABLE functions that it calls */
	struct QueryRun *outer;
} QueryRun;

/* The innermost one, or NULL.  It is set by hooks.c. */
extern QueryRun *query_stack;

/* The same, but NULL if that query is still starting, and so has no plan state yet. */
static inline QueryRun *running_query(void)
{
	return query_stack != NULL && query_stack->memory != NULL ? query_stack : NULL;
}

/*
 * As client_wait_for_read(), for a read of one key, which need not wait for all writes to other keys (Q9, R6).  "call_site" is the
 * fn_mcxt of the SQL function that reads, or NULL.
 */
extern void client_wait_for_key(ReadLevel level, TextArgument partition, TextArgument key,
								MemoryContext call_site);
extern void client_wait_for_range(ReadLevel level, const struct key_range *keys);
/* Whether a read of one key may have been served before writes to other keys were applied. */
extern bool client_may_lag(void);

/* One entry of the log; bytes are palloc'd. */
typedef struct ClientLogEntry
{
	uint64 slot;
	uint64 epoch;
	struct paxos_ballot ballot;
	struct paxos_entry entry;
} ClientLogEntry;

/*
 * Reads the chosen entry in slot from this node's log, or its first one if that comes later (entry->slot says which).
 * False: nothing is known to be chosen there; entry->slot is beyond slot where the log begins behind it.
 */
extern bool client_read_log(uint64 slot, ClientLogEntry *entry);
/*
 * Appends some of the chosen entries from that slot on, each after its 4 bytes of length.  Returns the slot of the first, which is
 * a later one if the log has been trimmed.
 */
extern uint64 client_read_entries(uint64 slot, StringInfo entries);

/*
 * Has this node's log begin behind what its table holds durably and what connected nodes have applied.  Returns the first
 * slot that it has then.
 */
extern uint64 client_trim(void);

/* D1: the copy of a log that this server has becomes its log; returns once that is open. */
extern void client_adopt_log(void);

/* Copies the workers' last published status; works in every state, also while dormant. */
extern void client_status(NodeStatus *status);
/* Needs a transaction.  Adds what only the tables can tell on a standby in physical mode, which does not apply the log (U25). */
extern void client_read_node_options(NodeStatus *status);

/* Whether this server is a member of a formed cluster, and its paxoskv.database: for the 55006 refusals. */
extern bool client_is_member(void);
/*
 * F5: rows are about to be loaded into the tables, whose lock is held.  False: this server has agreed to a cluster, and
 * what that begins with is settled.
 */
extern bool client_begin_load(void);
/* F5: keeps a cluster from forming with rows that are being dropped.  The caller has locked paxoskv.kv. */
extern void client_begin_drop(void);

/* Tells the apply worker that its extension was just created, so that it looks at once. */
extern void client_extension_created(void);

/* One node's answer to paxos_verify(). */
typedef struct ClientVerified
{
	uint32 node_id;
	bool connected;
	bool answered; /* the state below is as its rows are */
	struct state_point state;
	bool judged; /* "agrees" is known */
	bool agrees;
} ClientVerified;

/*
 * T3: has all nodes recompute their states from their rows when they have applied through slot (0: through what is known
 * to be chosen now), and compares them.  Waits for paxoskv.commit_timeout at most; who has not answered by then is not
 * known.  Returns their number.  22023 if slot is not known to be chosen.
 */
extern int client_verify(uint64 slot, ClientVerified nodes[PAXOS_MAX_MEMBERS]);

/*
 * T5: has this node take the rows of another one, whatever its own are, and waits until it has; it goes on by itself when
 * the wait is cancelled.  Returns the slot that they are as of.  55000, with what was in the way, where it can't.
 */
extern uint64 client_resync(void);

/* A table on its way: a row of view paxoskv.snapshot_progress.  Totals are 0 while they are not known. */
typedef struct ClientSnapshot
{
	SnapshotRole role;
	uint32 pid; /* 0: its worker has not started yet, or ended */
	uint32 peer;
	SnapshotPhase phase;
	uint64 slot;
	uint64 rows_total;
	uint64 rows_done;
	uint64 bytes_total;
	uint64 bytes_done;
	TimestampTz started;
	TimestampTz expected_end;
} ClientSnapshot;

/* Returns their number. */
extern int client_snapshots(ClientSnapshot snapshots[SNAPSHOT_ROLES]);

/* Waits until this node has applied through slot; returns the slot reached.  53000 at paxoskv.commit_timeout. */
extern uint64 client_wait_for_applied(uint64 slot);

/* The same for a revision, which in a shard is not a slot (N12). */
extern uint64 client_wait_for_revision(uint64 revision);
extern uint64 client_applied_revision(void);

/* Whether the library was preloaded, so that there are workers and settings. */
extern bool client_preloaded(void);

/* Whether this session's database is the one that the store lives in. */
extern bool client_in_store_database(void);
/* 55000 unless it is, or the library was not preloaded, which the functions above say themselves. */
extern void client_require_database(void);
/* Refuses writes that could only fail later: read-only transaction, standby, parallel worker (25006, 25000). */
extern void client_check_may_write(const char *function_name);
/* Only the check of paxoskv.read_only, for maintenance that a read-only transaction allows. */
extern void client_check_session_may_write(const char *function_name);

/* ---------------------------------------------------------------- statement nesting */

/* The depth of nested statements, as in functions, DO and EXECUTE.  Only hooks.c changes this and the next variable. */
extern int statement_nesting;
/* The outermost statement is EXECUTE, so the statement that it runs counts as the client's own. */
extern bool statement_is_execute;

/* Whether a statement with so many others around it is the client's own. */
static inline bool statement_is_top_level(int outer)
{
	return outer == 0 || (outer == 1 && statement_is_execute);
}

#endif /* PAXOSKV_CLIENT_CLIENT_H */
