/*
 * apply.h - the apply worker's own files among themselves.
 *
 *	 worker.c			start, batches and main loop; worker.h lists its other files
 *	 batch.c			T3: executes a batch of entries, in slot order
 *	 fold.c				the keys that a batch changes, in memory
 *	 policy.c, quotas.c	refuse commands because of revoked privileges or quotas (V)
 *	 shards.c			refuses commands on keys that a shard does not own, and executes those of shards (N)
 *	 store_rows.c		reads and writes single rows of the store's tables
 *	 store_sql.c		what needs a SQL statement: the first state, and clearing a partition
 *	 request_history.c	request IDs, abandoned numbers and closed sessions (O)
 *	 members.c			the cluster's nodes (C14, G1)
 *
 *
 * The tables it relies on (the install script makes them):
 *
 *	 paxoskv.kv	   (partition text, key text, value text, value_kind smallint, revision bigint,
 *					create_revision bigint, written_at timestamptz, hash bytea)
 *	 paxoskv.state (only_row boolean, store_id bytea, applied_slot bigint, state_hash bytea, row_count bigint,
 *					config bytea, sessions bytea, request_count bigint, newest_dropped bigint, diverged text):
 *					no row until the first batch
 *	 paxoskv.requests, paxoskv.void_numbers, paxoskv.closed_sessions: see apply/request_history.c
 */
#ifndef PAXOSKV_APPLY_APPLY_H
#define PAXOSKV_APPLY_APPLY_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "storage/dsm.h"
#include "storage/itemptr.h"

#include "store/catalog/store_tables.h"
#include "libs/command/members.h"
#include "libs/command/outcome.h"
#include "libs/command/session.h"
#include "libs/command/state_compare.h"
#include "store/shared/state_board.h"

/* What is stored together with the rows (T1).  A batch works on a copy, adopted after its commit (X5). */
typedef struct ApplyState
{
	bool stored;           /* the table has its row ... */
	ItemPointerData place; /* ... here */
	struct paxos_id store_id;
	char diverged[DIVERGENCE_MAX]; /* T3: why nothing more is applied; "": it goes on */
	uint64 applied;
	struct state_hash hash;
	int64 rows;
	struct session_table sessions;
	struct state_points points; /* T3; not stored */
	struct paxos_config config; /* C14: of the epoch of the slot that comes next */
	bool config_changed;        /* since it was stored */
	bool members_changed; /* since they were told: what is declared of the nodes, or the configuration */
	int64 request_count;  /* request ids remembered (O2) */
	/* the slot of the newest request id that was forgotten; 0: none was */
	uint64 newest_dropped;
	uint64 policy_generation; /* of the cache in policy.c that fits this state, or 0; not stored */
	uint64 shards_generation; /* likewise for shards.c */
	int64 history_bytes;      /* of the records that are not committed yet; not stored */
	uint64 revision_offset;   /* N12; a row has it */
} ApplyState;

static inline uint64 apply_revision(const ApplyState *state)
{
	return state->applied + state->revision_offset;
}

typedef struct ApplyEntry
{
	uint64 slot;
	struct paxos_entry entry;
	bool given_up; /* T6: it only uses up its number */
} ApplyEntry;

/* paxoskv.kv, open in a transaction. */
typedef struct StoreRows StoreRows;

typedef enum ApplyOutcome
{
	APPLY_DONE,      /* executed, or its id was remembered: the result is the first one's */
	APPLY_CONFLICT,  /* O1: no effect, another command has its id */
	APPLY_GIVEN_UP,  /* O4: no effect, its number or its id is fenced */
	APPLY_TOO_OLD,   /* O3: no effect */
	APPLY_STALE,     /* V3: no effect */
	APPLY_GUARDED,   /* N1: no effect; the result's verdict says why */
	APPLY_FAILED,    /* no effect; the details are a FailedOperation */
	APPLY_OVER_QUOTA /* V5: no effect; the details are a QuotaExcess */
} ApplyOutcome;

/* What a command did, for its client. */
typedef struct ApplyResult
{
	ApplyOutcome outcome;
	uint64 session;
	uint64 number;
	uint64 slot;
	uint64 revision;
	uint8 verdict;
	bool is_repeated;
	int64 rows_removed;
	bool succeeded;    /* its preconditions held */
	bool details_lost; /* they are too large to be handed over */
	/* what each operation did (client/client.h); NULL where the command has neither gets nor branches */
	char *details;
	uint32 details_length;
	dsm_handle segment; /* the publisher's: large details on their way to a client */
} ApplyResult;

/* One key of a batch: as the table has it, and as it will be. */
typedef struct ApplyRow
{
	/* the key: the hash table's; pointers into entries */
	const char *partition;
	const char *key;
	uint32 partition_length;
	uint32 key_length;
	uint32 key_hash;  /* of both */
	bool is_imported; /* by a move, which names its keys in order */
	/* in the table */
	bool stored;
	ItemPointerData place;
	uint64 stored_since; /* of its expiry */
	/* in the state's hash */
	bool counted;
	struct state_hash counted_hash;
	/* folded; at first as the table has it, without the value: store_read_value() */
	bool dirty;     /* since it was written */
	bool uncounted; /* since it was counted */
	bool exists;
	const char *value; /* NULL: as the table has it */
	uint32 value_length;
	uint8 value_kind;
	uint64 revision;
	uint64 create_revision;
	int64 written_at_us;
	struct key_expiry expiry;
	struct state_hash hash;
	/* its last event of this batch (events.c), and of which slot that is; 0: it has none */
	int event;
	uint64 event_slot;
	/* as it was before the command of that event */
	struct VisibleRow
	{
		bool exists;
		ItemPointerData place;
		uint32 value_length;
		const char *value;
		uint64 create_revision;
	} visible;
	/* its state in the dry run with this number */
	struct key_state *planned;
	uint64 plan_number;
} ApplyRow;

/* ---- apply/batch.c */

/*
 * How many of the n entries can be applied: all, or those before the first that this version can't apply
 * (T4); then *what says why.
 */
extern int apply_check(const ApplyEntry *entries, int n, const char **what);

/*
 * Folds n checked entries into the tables and into *state, in the transaction that runs; or fewer, where what
 * they read gets large: state->applied tells.  Results of commands that took effect are put into results (n of
 * them at most), into details_context the details of those in this node's own session; returns their number.
 */
extern int apply_fold(ApplyEntry *entries, int n, uint64 own_session, ApplyState *state, ApplyResult *results,
					  MemoryContext details_context);

/* Puts and deletes keys outside of the log, as of the slot that has been applied. */
extern void apply_own(ApplyState *state, const struct operation *operations, int n, int64 date_us);

/* ---- apply/store_rows.c; all in a transaction with a snapshot */

/* Opens paxoskv.kv until store_close_rows() or the transaction's abort.  Errors: the table is gone or locked. */
extern StoreRows *store_open_rows(void);
extern void store_close_rows(StoreRows *open);
/* Fills in what the table has of n rows. */
extern void store_read_rows(StoreRows *open, ApplyRow **rows, int n);
/* Whether the table has the key, counting this transaction's own changes. */
extern bool store_has_row(const ApplyRow *row);
/* The value of a stored row that was not folded yet; palloc'd. */
extern const char *store_read_value(StoreRows *open, const ApplyRow *row, uint32 limit, uint32 *length);
/* Reads the value of a version of a row that this transaction may have replaced or deleted. */
extern const char *store_read_old_value(StoreRows *open, ItemPointerData place);
/* Puts the rows that exist in their places, and deletes those that do not; sets their places. */
extern void store_write_rows(StoreRows *open, ApplyRow **rows, int n);
extern void store_delete_row(StoreRows *open, ItemPointer place);
/*
 * Writes applied, hash, rows and sessions of a state that is stored, and the configuration where that has changed.  Error if
 * its row is not there any more.
 */
extern void store_update_state(ApplyState *state, Datum sessions);
/* Stores why nothing more is applied, durably when the transaction has committed; NULL: apply goes on. */
extern void store_write_diverged(const char *why);
/* Makes the database follow another log, likewise durably. */
extern void store_write_store_id(const struct paxos_id *store_id);
/* Deletes the rows of that table that SPI's last statement has found, by the ctid in its first column. */
extern void store_delete_found(const char *table);

/* ---- apply/store_sql.c; likewise */

extern void store_prepare(void);
/* False: the table has no row; *state is that of an empty store. */
extern bool store_read_state(ApplyState *state);
/* Error if the row is not there any more. */
extern void store_write_state(ApplyState *state);

typedef enum StoreClear
{
	CLEAR_PARTITION,
	CLEAR_ALL,
	CLEAR_ALL_BUT_MEMBERS /* but the cluster's own partition, and the history of keys */
} StoreClear;

/* Returns the rows deleted and the sum of their hashes. */
extern int64 store_clear(StoreClear what, const char *partition, uint32 partition_length,
						 struct state_hash *sum);

/* ---- apply/members.c; likewise */

#define MEMBERS_OPERATIONS 2

extern void members_prepare(void);
/*
 * What a stop sign does to the store's own partition, palloc'd, and the next configuration.  Returns the number of
 * operations.
 */
extern uint32 members_operations(const struct paxos_entry *entry, struct paxos_config *next,
								 struct operation operations[MEMBERS_OPERATIONS]);
/* What is declared of that cluster's nodes. */
extern void members_read(const struct paxos_id *cluster_id, struct declared_set *declared);
/* T6: how many recoveries the state has been through, and the key that has that number.  From 0.7.0 on, the last revision that was chosen before the latest one follows it. */
#define RECOVERIES_KEY "recoveries"
extern uint32 recoveries_read(void);
/* Returns the revision after that one, or 0. */
extern uint64 recoveries_read_end(void);

/* ---- apply/results.c */

/* ---- apply/request_history.c; likewise */

/* For each new ID.  A surplus thus shrinks without ever holding up apply. */
#define IDS_DROPPED_AT_ONCE 2

extern void request_history_prepare(void);
/* False: nothing is remembered of that id.  Details lie in the context; the id is not filled in. */
extern bool request_history_find(const char *request_id, uint32 length, struct remembered *remembered,
								 MemoryContext context);
/* O2: remembers an ID. */
extern void request_history_add(ApplyState *state, const struct remembered *remembered);
/* Drops the oldest IDs beyond "kept", but none with a revision after "through". */
extern void request_history_trim(ApplyState *state, int64 kept, uint64 through);
/* N13: deletes a remembered ID, so that an imported result can take its place. */
extern void request_history_forget(ApplyState *state, const char *request_id, uint32 length);
/* O4. */
extern bool request_history_is_void(uint64 session, uint64 number);
extern void request_history_void(ApplyState *state, uint64 session, uint64 number);
/* V6: records that the policy has refused a command, and forgets the session's old void numbers. */
extern void request_history_refuse(ApplyState *state, uint64 session, uint64 number);
/* Keeps a session that was taken out of the table; forgets those beyond CLOSED_SESSIONS_KEPT. */
extern void request_history_keep_closed(ApplyState *state, const struct session *session);

#endif /* PAXOSKV_APPLY_APPLY_H */
