/*
 * primary_board.h - the term in shared memory: who holds it, whether this node may write, and which sessions depend on it.
 *
 * This is in the store because its workers publish and extend the term.  The rules are in docs/internals/serving.md.
 *
 *	 the apply worker	 publishes the keys under "primary/" whenever a command changes them (apply/term.c)
 *	 the term keeper	 claims, renews and releases this node's term (frozen/keeper.c)
 *	 the consensus worker extends the lease by pulses (consensus/pulses.c)
 *	 the replay worker	 belongs to the engine.  It catches up, and then activates a term that the keeper has claimed
 *	 backends			 register while they write, so that the end of a term can wait for them
 */
#ifndef PAXOSKV_SHARED_PRIMARY_BOARD_H
#define PAXOSKV_SHARED_PRIMARY_BOARD_H

#include "postgres.h"

#include "lib/ilist.h"
#include "nodes/pg_list.h"
#include "port/atomics.h"
#include "storage/condition_variable.h"
#include "storage/lwlock.h"
#include "storage/spin.h"

#include "libs/command/conversation.h"
#include "libs/command/term_lease.h"
#include "paxos/paxos.h"
#include "store/shared/workers.h"

/*
 * The keys of primary mode, in MEMBERS_PARTITION.
 *
 *	 term		"<node ID>", or "0 <preferred successor>" if vacant.  Its revision is the term.
 *	 alive		the primary's timeout in milliseconds, then the number of its sessions of relayed roles, if any, and
 *				TERM_STARTING until it serves.  Each new revision renews its term.
 *	 successor	"<node ID>": paxos_transfer_primary() has asked for that node, if this is newer than the term.
 *	 node/<ID>	lines: SQL address, "ok" or "stopped" for replay, major version, locale, available extensions, compression, "rounds",
 *				and "failing" while replay retries after any error, or else "working".
 *	 report/<ID> the node's replay lag and fitness (frozen/term/report.h).
 *	 relay/<ID>	the nodes to which that one could not relay a session (likewise).
 *	 mark		"<ticket> <number>": a relayed session is about to have an effect that has no ticket (M42).
 *	 adopted	empty.  Written when a schema is adopted whose rows are not in the log, so an archive needs a new base backup.
 *	 xids		a 64-bit transaction ID above all that the primaries' transactions can have stored (M49).
 */
#define PRIMARY_KEY_PREFIX "primary/"
#define PRIMARY_KEY_TERM "primary/term"
#define PRIMARY_KEY_ALIVE "primary/alive"
#define PRIMARY_KEY_SUCCESSOR "primary/successor"
#define TRANSFER_WITHDRAWN "0" /* that key's value until the primary confirms a withdrawal (M37) */
#define PRIMARY_KEY_NODE "primary/node/"
#define PRIMARY_KEY_REPORT "primary/report/"
#define PRIMARY_KEY_RELAY "primary/relay/"
#define PRIMARY_KEY_MARK "primary/mark"
#define PRIMARY_KEY_ADOPTED "primary/adopted"
#define PRIMARY_KEY_XIDS "primary/xids"
/* Written by each node whose stopped replay a snapshot has repaired (Z5). */
#define PRIMARY_KEY_HEALED "primary/healed"

/* Ends the value of PRIMARY_KEY_ALIVE until the primary serves. */
#define TERM_STARTING " starting"

/* The keys as this node has applied them. */
typedef struct TermView
{
	uint64 term;            /* 0: primary mode is not in use, or the tables have not been read yet */
	uint32 primary_id;      /* 0: the term is vacant */
	uint32 successor;       /* the node that is asked to take over, or 0 */
	uint64 request;         /* revision of this term's transfer request or unconfirmed withdrawal, or 0 */
	uint64 alive;           /* revision of the last renewal */
	uint64 xid_ceiling;     /* the value of PRIMARY_KEY_XIDS, or 0 */
	uint32 timeout_ms;      /* the primary's paxoskv.primary_timeout */
	uint32 n_sessions;      /* how many sessions would follow the term to its next holder */
	uint32 last_primary_id; /* primary_id, or in a vacant term the last one that this server has seen */
	bool is_starting;       /* the primary has claimed the term, but does not serve yet */
	char address[PAXOS_ADDRESS_MAX + 1]; /* the primary's paxoskv.sql_address as "host:port", or "" */
	char successor_address[PAXOS_ADDRESS_MAX + 1];
} TermView;

/* What a transfer and the end of the term mean for a session (M40). */
typedef enum SessionPhase
{
	SESSION_FIXED, /* it cannot move, and is terminated */
	SESSION_BUSY,  /* it can move at its next idle point, for which a transfer waits */
	SESSION_IDLE,  /* it waits for a request; any process may turn this into SESSION_HELD */
	SESSION_HELD,  /* it begins no request during a drain, and moves if the term ends */
	SESSION_SPARED /* it waits in paxos_transfer_primary() or is logging in, and moves afterwards */
} SessionPhase;

typedef enum DrainPhase
{
	DRAIN_NONE,
	DRAIN_SESSIONS, /* only sessions on their way to an idle point may begin to write */
	DRAIN_WRITERS   /* no transaction may */
} DrainPhase;

/* What apply has seen of the backend to which a process relays (M41).  Protected by the mutex. */
typedef struct TicketBox
{
	slock_t mutex;
	uint64 term;
	uint64 ticket;
	uint64 slot;       /* of the last commit that was counted */
	TransactionId xid; /* U22: if valid, the last commit counts only if this transaction has committed */
	struct ticket_record record;
} TicketBox;

#define TOLD_PIDS 16
/* Idle sessions take up to this long to follow the term. */
#define SESSIONS_ARRIVE_MS 3000

/* One for each PGPROC, written by its process unless noted. */
typedef struct PrimaryBackend
{
	pg_atomic_uint32 pid;        /* nonzero if the session must end with the term (M3) */
	pg_atomic_uint32 is_writing; /* its transaction may hold rows or locks of replicated tables */
	pg_atomic_uint32 relay_node; /* the node that relays its session, or 0; also reset by relay_watch.c */
	pg_atomic_uint64 early_transaction; /* replay: see primary_note_promotion() */
	pg_atomic_uint32 phase;             /* a SessionPhase */
	pg_atomic_uint32 pin;               /* an enum session_pin */
	pg_atomic_uint32 follows_term;      /* see primary_follow_term() */
	pg_atomic_uint32 routed_pid;        /* see primary_note_routed_session() */
	pg_atomic_uint32 must_prepare;      /* the keeper: it is this session's turn to log in at the successor */
	pg_atomic_uint32 is_awaited; /* set by the keeper, and reset when the transaction has ended (M40) */
	pg_atomic_uint32 told_pids[TOLD_PIDS]; /* see serving/session/process_ids.h; 0 if unused */
	pg_atomic_uint64
		namesake_left_ms;   /* any process: when a session with one of this one's IDs has last ended */
	dlist_node writer_link; /* in "writers" while is_writing is set; protected by the board's lock */
	TicketBox tickets;
} PrimaryBackend;

/* M45: apply follows early commits after at most this long, unless somebody waits for it. */
#define EARLY_COMMIT_GATHER_MS 50

typedef struct PrimaryBoard
{
	/* Protects "view", "lease" and "writers". */
	LWLock *lock;
	TermView view;
	pg_atomic_uint64 term;      /* a copy of view.term, for reading without the lock */
	pg_atomic_uint32 is_loaded; /* "view" has been read from the tables since the server started */

	/* The keeper is waiting for the outcome of its claim, which other nodes may already be reporting to clients. */
	pg_atomic_uint32 is_claiming;
	/* The term that this node's keeper has won, or 0.  Anybody may reset it, through primary_end_term(). */
	pg_atomic_uint64 claimed_term;
	/* The same, once replay has caught up and sessions may write. */
	pg_atomic_uint64 active_term;
	pg_atomic_uint64 promoted_ms; /* replay: when it last set that, by boot_clock_ms() */
	pg_atomic_uint64 xid_floor;   /* replay: view.xid_ceiling at that time */
	pg_atomic_uint64
		listing_term; /* the last term in which a session of a relayed role has listed the processes */
	pg_atomic_uint64 valid_until_ms; /* a copy of lease.until_ms, for reading without the lock */
	struct term_lease lease;         /* by boot_clock_ms(); see primary_lock_lease() */
	pg_atomic_uint32 is_draining;    /* a DrainPhase */
	pg_atomic_uint32 is_wanted;      /* calls of paxos_replicate() that are waiting for the first term */
	pg_atomic_uint32 is_retiring;    /* the steward: this former primary is about to restart (U14) */
	pg_atomic_uint64 tickets;        /* how many have been issued */

	pg_atomic_uint64
		early_slot; /* the consensus worker: it has let no later slot commit ahead of apply (M45) */
	pg_atomic_uint32 early_vetoes; /* senders of snapshots add one to suspend early commits */
	pg_atomic_uint32 copy_state;   /* see primary_set_incomplete() */

	pg_atomic_uint32 replay_is_stuck; /* set by the keeper, and reset when replay can go on */
	pg_atomic_uint32 lacks_successor; /* the keeper: this is the primary, and no other node could take over */
	pg_atomic_uint64 expired_renewal; /* the keeper: view.alive if the primary has timed out, or else 0 */
	pg_atomic_uint64 primary_seen_ms; /* the keeper: when the term or its renewal last changed */
	pg_atomic_uint32 wants_probe;     /* set by a backend that could not relay, and reset by the keeper */

	pg_atomic_uint32 workers[WORKER_IDS]; /* PGPROC numbers of those that have attached, or NO_PROC */
	dlist_head writers;                   /* so that commits and replay need not look at all backends */

	/* Broadcast when the view, active_term, is_claiming, is_draining or the replayed slot changes. */
	ConditionVariable changed_cv;
	PrimaryBackend backends[FLEXIBLE_ARRAY_MEMBER];
} PrimaryBoard;

/* NULL unless the library is preloaded. */
extern PrimaryBoard *primary_board;

extern Size primary_board_size(void);
extern void primary_board_attach(LWLock *lock);

extern PrimaryBackend *primary_own_backend(void);
/* The same, except that a parallel worker gets the slot of its leader. */
extern PrimaryBackend *primary_leader_backend(void);

extern TermView primary_read_view(void);
extern void primary_publish_view(const TermView *view);

/*
 * A follower's latch is set when the term changes or becomes active here, and when a drain is given up.  A condition variable would not
 * do: on PostgreSQL 15, waiters that also watch a socket would pass its signal round forever.
 */
extern void primary_follow_term(bool follows);
extern void primary_wake_followers(void);
/* M34: until it exits, this process runs or relays a session that belongs on the primary. */
extern void primary_note_routed_session(void);
extern bool primary_is_routed_session(void);

/* Gives exclusive access to the lease, which is ended first if its term has been.  Only the keeper begins one. */
extern struct term_lease *primary_lock_lease(void);
extern void primary_unlock_lease(void);

/* Returns the term in which this node's sessions may write, or 0 if there is none or its lease has expired. */
extern uint64 primary_active_term(void);
/* Stops new writes, and terminates the sessions that are bound to the term and cannot move (M3).  Any process may call it. */
extern void primary_end_term(void);
/* Keeps an idle session from beginning a request.  Returns its phase afterwards. */
extern SessionPhase primary_hold_session(PrimaryBackend *backend);
/* Whether a transfer is waiting for this session to become idle. */
extern bool primary_awaits_session(void);
/* Marks the transactions that are open now, because their snapshots may precede the end of replay. */
extern void primary_note_promotion(void);
extern bool primary_transaction_precedes_promotion(void);
/* Registers this backend's transaction as writing, or ends that.  It is a full memory barrier. */
extern void primary_set_writing(bool is_writing);
extern bool primary_has_writers(void);
/* M3: whether replay has to wait for writers of a term that has ended. */
extern bool primary_has_old_writers(void);

/* M34: false if the replay worker is not running, or is still busy with whatever kept this node's last term from becoming active. */
extern bool primary_replay_is_responsive(void);
/*
 * M28: whether a snapshot is partly loaded, for processes without a transaction.  It is set under the replay lock.  Apply does not hold that, so
 * it only provides the first value after a server start.
 */
extern bool primary_is_incomplete(void);
extern void primary_set_incomplete(bool is_incomplete);
/* Provides that first value.  Returns false if there already is one. */
extern bool primary_assume_copy_state(bool is_incomplete);

/* Registers the calling worker, or returns false if another process already has that role. */
extern bool primary_worker_attach(WorkerId worker);
extern bool primary_worker_is_running(WorkerId worker);
extern void primary_wake(WorkerId worker);

#endif /* PAXOSKV_SHARED_PRIMARY_BOARD_H */
