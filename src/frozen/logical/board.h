/*
 * board.h - the logical engine's state in shared memory, and its keys.  Nothing outside the engine uses either.
 */
#ifndef PAXOSKV_ENGINES_LOGICAL_BOARD_H
#define PAXOSKV_ENGINES_LOGICAL_BOARD_H

#include "postgres.h"

#include "frozen/term/report.h"
#include "store/engine/engine.h"
#include "store/shared/primary_board.h"

/*
 * These keys lie beside those of shared/primary_board.h.
 *
 *	 login/<N>	empty.  Written by a transaction that changes who may log in (login_changes.h).
 *	 healing	"<node ID>": that node has the turn to replace its copy (keeper/healing.c).
 *	 check		empty.  A new revision asks the primary to have all nodes compare their tables.
 *	 check/<ID>	"<slot> <hash>": the node's result of the last comparison of the tables.  After several rounds, it
 *				begins with "from <slot of the first> ".
 *	 round/<ID>	the node's progress in a comparison (keeper/rounds.h).
 */
#define PRIMARY_KEY_LOGIN "primary/login/"
#define PRIMARY_KEY_HEALING "primary/healing"
#define PRIMARY_KEY_CHECK_REQUEST "primary/check"
#define PRIMARY_KEY_CHECK "primary/check/"
#define PRIMARY_KEY_SCHEMA "primary/schema/"
#define PRIMARY_KEY_DIFFERENCE "primary/difference/"
#define PRIMARY_KEY_ROUND "primary/round/"

/* The bits of has_diverged, which say how this node knows that its copy differs.  Loading a snapshot replaces them. */
#define DIVERGED_IN_COMPARISON 1u
#define DIVERGED_IN_REPLAY 2u /* also cleared if the step succeeds after all */
/* Each of these accompanies DIVERGED_IN_COMPARISON, and keeps the node from requesting a snapshot by itself. */
#define DIVERGED_DISPUTED 4u /* no majority has confirmed the primary's copy, which may be the wrong one */
#define DIVERGED_IN_COPY 8u  /* its snapshot differed from the source, and the next one would too */
#define DIVERGED_ALL 15u

typedef struct Pace
{
	pg_atomic_uint32 cost_us; /* replay: how long a unit typically takes */
	pg_atomic_uint64 spent;   /* backends add what they have committed, */
	pg_atomic_uint64 credit;  /* and wait until the keeper has raised this to the sum */
} Pace;

/* The values of replay_stopped, other than 0.  Both count as stopped, but the second is worth waiting for. */
#define REPLAY_STOPPED 1u
#define REPLAY_RESUMING                                                                                      \
	2u /* a snapshot has been loaded since, and replay has neither succeeded nor failed yet */

#define CLEANUP_PARTS 1 /* delete the parts that belong to no transaction (M20) */
#define CLEANUP_ALL 3   /* and send the positions of all sequences (M19) */

#define MOVED_SEQUENCES_MAX 512

/* Sequences that have advanced since a command last carried them (M19). */
typedef struct MovedSequences
{
	uint64 moves;      /* counts all additions */
	uint64 overflowed; /* "moves" when an addition last found no room, or 0 */
	int n;
	struct
	{
		Oid sequence;
		uint64 move;
	} entries[MOVED_SEQUENCES_MAX];
} MovedSequences;

#define SENT_RANGES 61

/* The values that commits have read from a sequence since all nodes were last given its exact position (M19). */
typedef struct SentRange
{
	Oid sequence;
	uint64 term;
	int64 low;
	int64 high;
	bool low_is_called;
	bool high_is_called;
} SentRange;

/* The index that a worker builds beside replay (M26).  Only the replay worker writes this, except for has_ended. */
typedef struct IndexBuild
{
	pg_atomic_uint32 table;      /* its OID, or InvalidOid if no index is pending */
	pg_atomic_uint32 is_unique;  /* the node cannot be the primary without it */
	pg_atomic_uint32 is_awaited; /* replay has come to a step that needs it */
	pg_atomic_uint32 has_ended;  /* the builder has exited, with or without success */
} IndexBuild;

typedef struct TableLocation
{
	Oid database;
	Oid relation;
	Oid tablespace;
	Oid file;
} TableLocation;

/* One for each PGPROC, written by its process. */
typedef struct LogicalBackend
{
	pg_atomic_uint64 parts_after; /* a slot before the parts that it has submitted (M20), or 0 */
	pg_atomic_uint32 xid;         /* nonzero while its command may have been submitted (M7) */
} LogicalBackend;

typedef struct LogicalBoard
{
	/* Protects "replay_error", "check_round", "sequences" and "sent_ranges". */
	LWLock lock;

	pg_atomic_uint32 needs_cleanup;   /* CLEANUP_ flags */
	pg_atomic_uint64 abandoned_parts; /* at most this many, of ended transactions, are still in the queue */
	pg_atomic_uint64
		ddl_orphan_term;            /* the last term in which a transaction with DDL became an orphan (M7) */
	pg_atomic_uint64 repaired_term; /* the checker: the last one in which it has looked for misplaced rows */

	pg_atomic_uint64 queued_slot;    /* apply: no transaction in the queue ends after this slot */
	pg_atomic_uint64 begun_slot;     /* apply: the first part of the latest transaction that has several */
	pg_atomic_uint64 replayed_slot;  /* replay: the tables hold every command through this slot */
	pg_atomic_uint32 loads;          /* the snapshot loader adds one before it replaces the queue */
	pg_atomic_uint32 replay_gathers; /* replay will look at the queue shortly, so apply need not wake it */
	pg_atomic_uint64 consent_ms;     /* replay: until when apply may replay directly (M46), by clock_ms() */
	pg_atomic_uint32 replay_stopped;
	pg_atomic_uint64 copy_xid; /* the loader: the full ID of the last transaction of its last load, or 0 */
	char replay_error[512];    /* why replay is stopped or retrying, or "" */

	/* The full ID of replay's last transaction, or 0.  Written by the replay worker just before it commits. */
	pg_atomic_uint64 replay_xid;
	/* When replay last finished committing DDL, or 0; DT_NOEND during such a commit.  Written by the process that commits. */
	pg_atomic_uint64 ddl_time;

	char check_round[256];        /* see round_post() */
	pg_atomic_uint64 check_slot;  /* replay is paused at this slot until the checker has taken its snapshot */
	pg_atomic_uint64 hashed_slot; /* the checker's last result, until it has been compared with a majority */
	pg_atomic_uint32 has_diverged; /* DIVERGED_ bits, which the keeper saves in the list of objects */

	uint32 loaded_divergence; /* the loader: replaces has_diverged once it has committed */

	pg_atomic_uint32 wants_copy;    /* set by replay, and reset by the keeper when it is this node's turn */
	pg_atomic_uint64 recovery_slot; /* paxos_recover(): replay skips what fails before this slot; or 0 */
	pg_atomic_uint32 analyze_requests;    /* a new term or copy adds one, and the analyzer resets it */
	pg_atomic_uint64 sequence_reset_slot; /* no later command is known to have moved a sequence back */
	pg_atomic_uint64 sequence_readings;   /* orders the positions of cycling sequences */

	pg_atomic_uint32 slot_cost_us;    /* replay: how long it typically takes per slot of the log */
	pg_atomic_uint32 replaying_class; /* replay: the PaceClass of its transaction so far; never PACE_SLOW */
	pg_atomic_uint32 is_paced;        /* the keeper: commits need credit (M36) */
	pg_atomic_uint32 slow_signatures[SLOW_CHANGES];  /* replay: the changes that are slow here; 0 if unused */
	pg_atomic_uint32 paced_signatures[SLOW_CHANGES]; /* the keeper: those that are slow on the successor */
	Pace paces[PACE_CLASSES];

	TableLocation object_list; /* the keeper, under status_lock: see role_list.c */

	uint64 next_xid_ceiling; /* see choose_xid_ceiling(), which also has its lock */

	MovedSequences sequences;
	SentRange sent_ranges[SENT_RANGES]; /* a cache, by the remainder of the OID */
	IndexBuild index_build;
	LogicalBackend backends[FLEXIBLE_ARRAY_MEMBER];
} LogicalBoard;

/* NULL unless the library is preloaded. */
extern LogicalBoard *logical_board;

extern Size logical_board_size(void);
extern void logical_board_attach(void);

extern LogicalBackend *logical_own_backend(void);
/* Returns the LogicalBackend of each writer whose command may have been submitted (M7). */
extern List *primary_writers_in_doubt(void);

/* These are callbacks of the TableEngine. */
extern EngineProgress logical_progress(void);
extern char *logical_replay_error(void);
extern void primary_note_new_copy(void);

#endif /* PAXOSKV_ENGINES_LOGICAL_BOARD_H */
