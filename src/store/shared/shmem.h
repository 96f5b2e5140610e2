/*
 * shmem.h - what backends, consensus worker and apply worker share.
 *
 * One struct in main shared memory, then the pool of requests, the map of numbers, the arena for large
 * commands and the feed of chosen entries.  Each field's comment names who writes it and under which lock.
 *
 * A request is held by up to three parties (HOLD_*); each drops its own hold when it is done with it, and
 * who drops the last one frees it.  So a command outlives its backend as long as the core needs its bytes
 * (X2), and nobody waits for anybody to free it.  Its state moves by compare-and-swap:
 *
 *	 SUBMITTED -> WITHDRAWN   by the client: certainly not applied
 *	 SUBMITTED -> NUMBERED    by the consensus worker, before the first byte leaves (X2)
 *	 SUBMITTED -> DONE        by the consensus worker: refused; or a read, log or trim request answered
 *	 NUMBERED  -> DONE        by the apply worker (its verdict) or the consensus worker (unknown)
 *
 * What a reader takes in several steps may change between them:
 *	 a request          its bytes and its answer stay while anybody holds it; the answer is written once, before DONE
 *	 an entry           of the log comes in pieces; each says of which entry it is (client/log.c)
 *	 the feed           begins anew only where the reader asked for it, and the reader takes only what it asked for last
 *	 the status, the state board, the configuration    are copied whole under status_lock
 *	 progress of a table, without lock                 is read again if its job has changed (client/resync.c)
 */
#ifndef PAXOSKV_SHARED_SHMEM_H
#define PAXOSKV_SHARED_SHMEM_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/condition_variable.h"
#include "storage/dsm.h"
#include "storage/lwlock.h"
#include "storage/spin.h"

#include "store/shared/answers.h"
#include "store/shared/backup_board.h"
#include "store/shared/members_board.h"
#include "store/shared/metrics.h"
#include "store/shared/node_status.h"
#include "store/shared/policy_board.h"
#include "store/shared/read_lease.h"
#include "store/shared/shard_board.h"
#include "store/shared/snapshot.h"
#include "store/shared/state_board.h"

/* Commands up to this size lie in their request, larger ones in the arena. */
#define REQUEST_INLINE_BYTES 960
#define REQUEST_INLINE_DETAILS 256
#define NO_REQUEST UINT32_MAX
#define NO_PROC (-1)

typedef enum RequestKind
{
	REQUEST_COMMAND = 1,
	REQUEST_READ,
	REQUEST_LOG,
	REQUEST_TRIM
} RequestKind;

typedef enum RequestState
{
	REQUEST_FREE = 0, /* or being filled by its client */
	REQUEST_SUBMITTED,
	REQUEST_WITHDRAWN,
	REQUEST_NUMBERED,
	REQUEST_DONE
} RequestState;

#define HOLD_CLIENT 1u
#define HOLD_CONSENSUS 2u
#define HOLD_APPLY 4u

typedef enum RequestOutcome
{
	OUTCOME_NONE = 0,
	OUTCOME_OK,
	OUTCOME_RESULT_LOST, /* applied in "slot"; what it removed was not kept (X6) */
	OUTCOME_UNKNOWN,     /* X6: the worker that numbered it ended */
	OUTCOME_REFUSED,     /* certainly not applied: "admission" says why */
	OUTCOME_CONFLICT,    /* O1: nor this, its request id belongs to another command */
	OUTCOME_GIVEN_UP,    /* O4: nor this */
	OUTCOME_TOO_OLD,     /* O3: nor this copy; an earlier one may have been */
	OUTCOME_STALE,       /* V3: not applied, because privileges were revoked after they had been checked */
	OUTCOME_FAILED,      /* not applied; the details are a FailedOperation */
	OUTCOME_OVER_QUOTA,  /* V5: not applied; the details are a QuotaExcess */
	OUTCOME_GUARDED,     /* N1: not applied; "verdict" says why */
	OUTCOME_BEHIND       /* log request: nothing is known to be chosen there */
} RequestOutcome;

/* The way back into a cluster for a server that can't use its log: the end of a hint. */
#define JOIN_ANEW                                                                                            \
	"move this server's log directory aside, set paxoskv.join to the address of another node, restart this " \
	"server, and call paxos_replace_node() on that node."

/* Why commands and reads are refused now, as the consensus worker sees it. */
typedef enum Admission
{
	ADMIT = 0,
	ADMIT_STARTING,     /* the worker is coming up: submit and wait */
	ADMIT_NO_QUORUM,    /* 53000 */
	ADMIT_APPLY_BEHIND, /* 53000, commands only */
	ADMIT_DISK_FULL,    /* 53100 */
	ADMIT_UNFORMED,     /* 55000 from here on; the status' detail says more */
	ADMIT_JOINING,
	ADMIT_OUTSIDER,
	ADMIT_SHUT_OUT,
	ADMIT_FORGOT, /* F6 */
	ADMIT_APPLY_STOPPED,
	ADMIT_DIVERGED,
	ADMIT_REMOVED,   /* C10 */
	ADMIT_RESTORING, /* C16 */
	ADMIT_DORMANT
} Admission;

/* D1: what this server's log directory is, and what its administrator says of that (open_log.c). */
typedef enum LogOrigin
{
	LOG_OWN = 0, /* or not known yet */
	LOG_COPIED,
	LOG_ADOPTED /* a copy that is to be the log: it was moved, and the original is gone */
} LogOrigin;

/* For so long apply waits for a transaction of this server's users before it asks it to go. */
#define PREEMPT_MS 100

typedef struct Request
{
	pg_atomic_uint32 state; /* see above */
	pg_atomic_uint32 holds;
	uint32 next; /* queue or free list; queue_lock */

	/* written by the client before SUBMITTED */
	RequestKind kind;
	int procno;
	bool leader_only; /* REQUEST_READ */
	bool has_request_id;
	bool can_fail;      /* one of its operations can make apply refuse the command */
	bool is_governed;   /* the policy can make apply refuse the command (V6) */
	uint32 length;      /* of the command; REQUEST_LOG: capacity of the buffer */
	uint32 arena_page;  /* first page, if arena_pages > 0 */
	uint32 arena_pages; /* 0: inline */
	uint64 log_slot;    /* REQUEST_LOG; 0: the first one */
	uint64 log_offset;
	bool log_many; /* as many whole entries as fit, each after its 4 bytes of length */

	/* written by the consensus worker before NUMBERED */
	uint64 session;
	uint64 number;
	/* written by the consensus worker once it is chosen: first whether it may have no effect, as it may have been given up
	 * (O4), then its slot; 0: not known to be chosen */
	bool may_be_void;
	pg_atomic_uint64 chosen_slot;

	/* written by who sets DONE, before it */
	RequestOutcome outcome;
	Admission admission;
	uint64 slot;
	uint64 revision;  /* N12 */
	uint8 verdict;    /* OUTCOME_GUARDED: an enum shard_verdict */
	bool is_repeated; /* O2: the result is that of an earlier command */
	int64 rows_removed;
	bool details_lost; /* OUTCOME_RESULT_LOST: they are too large */
	bool succeeded;    /* a command's preconditions held */
	/* what its operations did: in the pinned segment, or in "details" if that is DSM_HANDLE_INVALID */
	uint32 details_length;
	dsm_handle details_segment;
	uint64 log_total; /* REQUEST_LOG: the entry's length; with log_many, the bytes used */
	uint64 log_epoch;
	struct paxos_ballot log_ballot;

	uint64 data[REQUEST_INLINE_BYTES / sizeof(uint64)];
	char details[REQUEST_INLINE_DETAILS];
} Request;

/* What the apply worker knows of the database; written by it under status_lock. */
typedef enum DatabaseState
{
	DATABASE_UNKNOWN = 0, /* not looked yet */
	DATABASE_MISSING,
	EXTENSION_MISSING,
	EXTENSION_TOO_OLD,
	ENGINE_IN_USE,    /* see legacy/table_engines.h */
	STATE_UNREADABLE, /* whether it follows a log is not known */
	BASE_UNREADABLE,  /* F5 */
	DATABASE_READY
} DatabaseState;

/* The oldest version of the SQL objects with which this library works. */
#define EXTENSION_OLDEST "0.7.0"
#define EXTENSION_TOO_OLD_DETAIL "Extension paxoskv is older than version " EXTENSION_OLDEST "."
#define EXTENSION_TOO_OLD_HINT "Run ALTER EXTENSION paxoskv UPDATE."

/* Where the log was that the database follows, as far as its tables know */
typedef struct LogPlace
{
	char directory[MAXPGPATH]; /* "": not known */
	bool upgraded;             /* another server had it: pg_upgrade has made this one of that */
} LogPlace;

typedef struct ApplyReport
{
	DatabaseState database;
	bool has_state; /* the database follows a log: store_id */
	struct paxos_id store_id;
	LogPlace log_place;
	bool base_known; /* F5: only before the cluster's first command */
	struct paxos_base base;
	uint64 base_loads; /* what "loads" was then */
	bool stopped;      /* T4: apply can't go on */
	char detail[512];  /* why */
	uint64 life;       /* of the apply worker that reported */
} ApplyReport;

/*
 * The stream of chosen entries: one writer (consensus worker), one reader (apply worker).  A record is
 * {uint64 slot, uint64 length, bytes, padding to 8}; large ones pass through in pieces.
 */
typedef struct Feed
{
	uint64 size; /* bytes, a multiple of 8; constant */
	/* the apply worker: "begin again at asked_slot"; asked_slot first, then the generation */
	uint64 asked_slot;
	pg_atomic_uint64 asked;
	/* the consensus worker: the generation that the bytes belong to */
	pg_atomic_uint64 served;
	/* the consensus worker: its life; a new one breaks off the stream */
	pg_atomic_uint64 life;
	pg_atomic_uint64 written;        /* the consensus worker: bytes since the generation began */
	pg_atomic_uint64 consumed;       /* the apply worker: likewise */
	pg_atomic_uint32 writer_waiting; /* set by the consensus worker, cleared by the apply worker */
} Feed;

#define FATAL_EXITS_KEPT 3

typedef struct PaxosShared
{
	/* constants since startup */
	uint32 n_requests;
	uint32 map_size; /* a power of two, >= 2 n_requests */

	/* each worker its own; NO_PROC: not running */
	pg_atomic_uint32 consensus_procno;
	pg_atomic_uint32 apply_procno;

	/* queue and free list; queue_lock */
	slock_t queue_lock;
	uint32 free_head;
	uint32 queue_head;
	uint32 queue_tail;
	uint32 gathered_kinds; /* a bit for each kind of request that need not wake the consensus worker */
	/* signalled when a request is freed: one waiter can have it */
	ConditionVariable request_cv;

	LWLock *map_lock; /* map of numbers, and who may mark NUMBERED requests DONE */
	LWLock *status_lock;

	uint64 map_session; /* map_lock; 0: no session */

	/* the consensus worker; read without lock */
	pg_atomic_uint32 admission;
	pg_atomic_uint64 restart_drain_at; /* the consensus worker; see restart_drain.c */
	pg_atomic_uint64 chosen_slot;
	pg_atomic_uint64 log_bytes;
	pg_atomic_uint64 commands;
	pg_atomic_uint64 syncs;
	/* set by it, cleared by the apply worker: that one is to flush what it has committed */
	pg_atomic_uint32 flush_asked;

	/* a session has left a prepared transaction that waits for a command: the apply worker starts who settles it */
	pg_atomic_uint32 settle_asked;
	/* sessions that have ended and left a commit record */
	pg_atomic_uint32 commit_records_left;

	/* the consensus worker; paxos_adopt_log() makes LOG_ADOPTED of LOG_COPIED */
	pg_atomic_uint32 log_origin;

	/* the lease keeper; K9: at least so many of the applied slots have begun no lease that is still there */
	pg_atomic_uint64 slots_without_lease;
	/* the lease keeper; G7: its last turn ended with an error */
	pg_atomic_uint32 keeper_fails;

	/* the apply worker; read without lock */
	pg_atomic_uint64 applied_slot;
	/* N12: the revision of that slot; written before it */
	pg_atomic_uint64 applied_revision;
	/* T2: applied in transactions whose WAL is flushed; 0: not known */
	pg_atomic_uint64 flushed_slot;
	/* seen since the server started: nothing counts as flushed */
	pg_atomic_uint32 fsync_was_off;
	/* broadcast when applied_slot rises */
	ConditionVariable applied_cv;
	/* backends: the highest slot that one has waited for without telling the consensus worker */
	pg_atomic_uint64 awaited_slot;

	/* the consensus worker; status_lock */
	NodeStatus status;
	char hint[1024]; /* while dormant: the way out; "" if there is none */
	bool member;     /* of a formed cluster */
	/* F3, F5: this node has agreed to a cluster.  What that begins with is settled: no rows are loaded any more */
	bool agreed;
	/* the configuration, encoded (formation.h); length 0: none.  The consensus worker; status_lock */
	uint32 config_length;
	uint8 config[4096];
	struct paxos_id store_id; /* of the log */
	uint64 loads; /* COPYs into the tables and drops of them, begun before "agreed"; backends, status_lock */
	uint64 drops; /* how many of those were drops */

	/* the apply worker; status_lock */
	ApplyReport report;
	Oid database_oid; /* found by its first life, taken by the next one */
	bool by_name;     /* a life tries to connect by name; still set in the next one: it failed */

	/* either worker; status_lock: when one last ended because of a failed assertion, write or sync */
	TimestampTz fatal_exits[FATAL_EXITS_KEPT];
	char fatal_reason[512]; /* of the last one */

	/* R6, written by apply: while this is one above the applied slot, the current batch is deleting many keys. */
	pg_atomic_uint64 long_delete_slot;

	StateBoard state;
	MembersBoard members;
	SnapshotShared snapshot;
	BackupBoard backup;
	PolicyBoard policy;
	ShardBoard shards;
	AnswerWords answers; /* shared/answers.c */
	Metrics metrics;     /* shared/metrics.c */

	Feed feed;
	SharedReadLease read_lease; /* shared/read_lease.c */
} PaxosShared;

/* NULL while the library is not preloaded. */
extern PaxosShared *paxos_shared;

static inline uint32 shmem_cluster_version(void)
{
	return pg_atomic_read_u32(&paxos_shared->policy.cluster_version);
}

/* Whether that member of a cluster in physical mode is a witness.  The answer can be a second old. */
extern bool shmem_is_witness(uint32 node_id);

/* X7: fails if this node is older than that, because it must not act on any further command. */
extern void shmem_raise_cluster_version(uint32 version);

static inline PolicyUse shmem_policy_use(void)
{
	return paxos_shared != NULL ? (PolicyUse) pg_atomic_read_u32(&paxos_shared->policy.use) : POLICY_UNKNOWN;
}

/* Called by hooks.c, from shmem_request_hook and shmem_startup_hook. */
extern void shmem_request_space(void);
extern void shmem_startup(void);

extern Request *shmem_request(uint32 index);
extern uint32 shmem_request_index(const Request *request);
/* The command's or log request's bytes. */
extern uint8 *shmem_request_data(Request *request);
/* Where the map keeps the request of that number: index + 1, 0: none.  map_lock. */
extern uint32 *shmem_map_entry(uint64 number);
extern uint8 *shmem_feed_bytes(void);

typedef enum Full
{
	FULL_POOL, /* request_cv is signalled when there is a request again */
	FULL_ARENA /* this process is in the arena's line */
} Full;

/*
 * Takes a request with room for "length" bytes, its hold the client's.  NULL: there is none now, and *full says why.  The
 * caller has seen that length fits the arena at all.
 */
extern Request *shmem_request_allocate(uint32 length, Full *full);
/* Those who wait for a place or for apply look again, and whether they are admitted at all. */
extern void shmem_wake_waiting(void);
/* SUBMITTED, with a hold for the consensus worker, and wakes it. */
extern void shmem_request_submit(Request *request);
/* Drops a hold, or several; frees the request if nobody else has one. */
extern void shmem_request_drop(Request *request, uint32 hold);
/* Takes the whole queue; returns its first index, linked by "next". */
extern uint32 shmem_queue_take(void);
/* Until the queue is taken next, which the caller will do by itself, requests of that kind wake nobody. */
extern void shmem_queue_gather(RequestKind kind);
/* state from -> to; false: it was another one. */
extern bool shmem_request_move(Request *request, RequestState from, RequestState to);
extern RequestState shmem_request_state(Request *request);

extern void shmem_wake_consensus(void);
extern void shmem_wake_apply(void);
/* Has that slot applied as soon as it is chosen, instead of gathering more entries first. */
extern void shmem_await_slot(uint64 slot);
extern bool shmem_apply_is_awaited(void);
extern void shmem_wake_proc(int procno);
extern uint32 shmem_wait_event_of(int procno);
/* The apply worker is to make what it has committed durable now; flushed_slot says when it has. */
extern void shmem_ask_for_flush(void);

/* Remembers that a worker ends because of an assertion or a failed write, and which. */
extern void shmem_count_fatal_exit(const char *why);
/* Whether there were FATAL_EXITS_KEPT of them within ten minutes; why: the last one. */
extern bool shmem_too_many_fatal_exits(char *why, size_t size);

#endif /* PAXOSKV_SHARED_SHMEM_H */
