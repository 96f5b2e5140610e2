/*
 * primary_board.h - the term in shared memory: who holds it, whether this node may write, and which sessions depend on it.
 *
 * Only physical mode has a term.  This is in the store because its workers and views read it.  The rules are in docs/internals/serving.md.
 *
 *	 the steward		 claims, activates, renews and releases this node's term, and publishes the view
 *	 the consensus worker publishes the latest term, and extends the lease by pulses (consensus/pulses.c)
 *	 backends			 register while they write, so that the end of a term can wait for them
 */
#ifndef PAXOSKV_SHARED_PRIMARY_BOARD_H
#define PAXOSKV_SHARED_PRIMARY_BOARD_H

#include "postgres.h"

#include "lib/ilist.h"
#include "port/atomics.h"
#include "storage/condition_variable.h"
#include "storage/lwlock.h"
#include "storage/spin.h"

#include "libs/command/conversation.h"
#include "libs/command/term_lease.h"
#include "paxos/paxos.h"

/* The term that this node has joined. */
typedef struct TermView
{
	uint64 term;            /* 0 outside physical mode, and 1 until this node has joined one */
	uint32 primary_id;      /* 0: the term is vacant */
	uint64 alive;           /* slot of the last renewal */
	uint32 timeout_ms;      /* the primary's paxoskv.primary_timeout */
	uint32 last_primary_id; /* primary_id, or in a vacant term the last one that this server has seen */
	char address[PAXOS_ADDRESS_MAX + 1]; /* the primary's paxoskv.sql_address as "host:port", or "" */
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

/* What replay has seen of the backend to which a process relays (M41).  Protected by the mutex. */
typedef struct TicketBox
{
	slock_t mutex;
	uint64 ticket;
	TransactionId xid; /* U22: if valid, the last commit counts only if this transaction has committed */
	struct ticket_record record;
} TicketBox;

#define TOLD_PIDS 16
/* Idle sessions take up to this long to follow the term. */
#define SESSIONS_ARRIVE_MS 3000

/* One for each PGPROC, written by its process unless noted. */
typedef struct PrimaryBackend
{
	pg_atomic_uint32 pid;          /* nonzero if the session must end with the term (M3) */
	pg_atomic_uint32 is_writing;   /* its transaction may have written, or locked rows */
	pg_atomic_uint32 relay_node;   /* the node that relays its session, or 0; also reset by relay_watch.c */
	pg_atomic_uint32 phase;        /* a SessionPhase */
	pg_atomic_uint32 pin;          /* an enum session_pin */
	pg_atomic_uint32 follows_term; /* see primary_follow_term() */
	pg_atomic_uint32 routed_pid;   /* see primary_note_routed_session() */
	pg_atomic_uint32 is_awaited;   /* set by the steward, and reset when the transaction has ended (M40) */
	pg_atomic_uint32 told_pids[TOLD_PIDS]; /* see physical/session/process_ids.h; 0 if unused */
	pg_atomic_uint64
		namesake_left_ms;   /* any process: when a session with one of this one's IDs has last ended */
	dlist_node writer_link; /* in "writers" while is_writing is set; protected by the board's lock */
	TicketBox tickets;
} PrimaryBackend;

typedef struct PrimaryBoard
{
	/* Protects the fields up to "term", and "lease" and "writers". */
	LWLock *lock;
	TermView view;
	uint64 latest_term;       /* by the control state, even before this node has joined it */
	uint32 latest_primary_id; /* 0 until that term is established */
	char trouble[256];        /* why this node does not stream, as a sentence */
	pg_atomic_uint64 term;    /* a copy of view.term, for reading without the lock */

	/* The term that this node's steward has won, or 0.  Anybody may reset it, through primary_end_term(). */
	pg_atomic_uint64 claimed_term;
	/* The same, once replay has caught up and sessions may write. */
	pg_atomic_uint64 active_term;
	pg_atomic_uint64 promoted_ms; /* the steward: when it last set that, by boot_clock_ms() */
	pg_atomic_uint64
		listing_term; /* the last term in which a session of a relayed role has listed the processes */
	pg_atomic_uint64 valid_until_ms; /* a copy of lease.until_ms, for reading without the lock */
	struct term_lease lease;         /* by boot_clock_ms(); see primary_lock_lease() */
	pg_atomic_uint32 is_draining;    /* a DrainPhase */
	pg_atomic_uint32 is_retiring;    /* the steward: this former primary is about to restart (U14) */
	pg_atomic_uint64 tickets;        /* how many have been issued */

	pg_atomic_uint64 primary_seen_ms; /* the steward: when the term or its renewal last changed */

	pg_atomic_uint32 steward_procno; /* NO_PROC while it is not running */
	dlist_head writers;              /* so that commits and replay need not look at all backends */

	/* Broadcast when the view, active_term or is_draining changes. */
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
/* Like primary_read_view(), but it has the latest term and its primary even before this node has joined that term. */
extern TermView primary_read_latest_view(void);
/* Why this node does not stream, or an empty string.  The result is palloc'd. */
extern void primary_set_trouble(const char *sentence);
extern char *primary_read_trouble(void);

/*
 * A follower's latch is set when the term changes or becomes active here, and when a drain is given up.  A condition variable would not
 * do: on PostgreSQL 15, waiters that also watch a socket would pass its signal round forever.
 */
extern void primary_follow_term(bool follows);
extern void primary_wake_followers(void);
/* M34: until it exits, this process runs or relays a session that belongs on the primary. */
extern void primary_note_routed_session(void);
extern bool primary_is_routed_session(void);

/* Gives exclusive access to the lease, which is ended first if its term has been.  Only the steward begins one. */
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
/* Registers this backend's transaction as writing, or ends that.  It is a full memory barrier. */
extern void primary_set_writing(bool is_writing);
extern bool primary_has_writers(void);

extern void primary_attach_steward(void);
extern bool primary_steward_is_running(void);
extern void primary_wake_steward(void);

#endif /* PAXOSKV_SHARED_PRIMARY_BOARD_H */
