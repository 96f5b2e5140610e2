/*
 * paxos.h - the consensus core: the one public header of src/paxos/'s protocol.
 *
 * The core is one node of a Multi-Paxos cluster, stepped by its host.  It is pure: no I/O, no clock, no
 * allocation, no PostgreSQL.  The PostgreSQL worker and the simulator host the very
 * same code.  Rules are cited by name (B3, X2, D7); docs/internals/consensus.md has them.
 *
 * How a host drives it:
 *
 *	 paxos_tick(p, now)				time is an input; call it before feeding a batch
 *	 paxos_recv / _propose / _read / ...	feed inputs
 *	 while (paxos_next_write(p, &w))	after EACH input: hand every write to the log, in order
 *	 while (paxos_next_message(p, &m))	after any number of inputs: send
 *	 while (paxos_next_event(p, &e))	... and learn what happened
 *	 (sync the log)  paxos_durable(p, id)	every write up to id is durable; then messages and events again
 *
 * Nothing is promised, accepted or counted before it is durable: a message that vouches for state is given
 * out by paxos_next_message() only after paxos_durable() covered that state.  Accepts and Syncs vouch for
 * nothing and leave at once, so that followers write while the leader does.
 *
 * Messages are made when they are pulled, from state, not queued: what is owed to a peer is at most one of
 * each kind, so whatever peers do or fail to do, the core needs only the memory that the host passes to
 * paxos_create().
 *
 * Ownership: bytes passed in (entries of a message, a command) must stay valid until paxos_next_write()
 * has returned false; a command's bytes until PAXOS_EVENT_RESOLVED or the core is destroyed (X2).  What a
 * call gives out is valid until the next call of the same function.
 */
#ifndef PAXOSKV_PAXOS_PAXOS_H
#define PAXOSKV_PAXOS_PAXOS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Voters, learners and those leaving of one configuration, at most. */
#define PAXOS_MAX_MEMBERS 9
/* The longest "host:port". */
#define PAXOS_ADDRESS_MAX 255
/* Why a configuration was changed, in words, at most. */
#define PAXOS_REASON_MAX 120
/* Entries in one message or write, at most. */
#define PAXOS_MAX_BATCH 256
/* Every node accepts entries up to this size, header included, whatever its own clients may submit. */
#define PAXOS_MAX_ENTRY_BYTES (64u << 20)
/* The largest paxos_options.window_bytes. */
#define PAXOS_MAX_WINDOW_BYTES (4u << 20)
/* The longest read lease. */
#define PAXOS_MAX_READ_LEASE_MS 10000

/* ---------------------------------------------------------------- words */

/* B1: totally ordered by round, then priority, then node id.  All zero: none. */
struct paxos_ballot
{
	uint64_t round;
	uint32_t priority;
	uint32_t node_id;
};

/* Cluster id, store id: 128 random bits.  All zero: none. */
struct paxos_id
{
	uint8_t bytes[16];
};

static inline bool paxos_id_equal(const struct paxos_id *a, const struct paxos_id *b)
{
	return memcmp(a->bytes, b->bytes, sizeof(a->bytes)) == 0;
}

/* All zero. */
static inline bool paxos_id_is_none(const struct paxos_id *id)
{
	static const struct paxos_id none;

	return paxos_id_equal(id, &none);
}

/*
 * An entry: what a slot holds.  Its bytes are encoded once, by the node that makes it (entry.h), and are
 * opaque to everything below apply but for the header.
 */
struct paxos_entry
{
	const uint8_t *bytes;
	uint32_t length; /* bytes, header included */
};

/* X7: a node announces its major version of PostgreSQL as one of the bits 15 to 47 of its features. */
#define FEATURE_MAJOR(major) (1ull << ((major) < 16 ? 15 : (major)))

/* F1: a voter is a (node id, store id) pair. */
struct paxos_member
{
	uint32_t node_id; /* 1 .. */
	bool learner;     /* receives the log, does not vote */
	bool leaving;     /* C10: nor that, though "learner" is set: it is a member no more, and is told so */
	struct paxos_id store_id;
	uint64_t features;                   /* X7: what it announced when it became a member */
	char address[PAXOS_ADDRESS_MAX + 1]; /* host:port */
};

/* F5: the table that a cluster begins with, as if all of it had been chosen up to that slot; slot 0: an empty one. */
struct paxos_base
{
	uint64_t slot;
	/* Of its rows; none where it is empty.  After a jump (C16), the store ID of the node that is to provide them. */
	struct paxos_id hash;
};

/* C7: of an epoch's last ballot, which says that the log holds what was chosen there, and no more. */
#define PAXOS_LAST_ROUND (UINT64_MAX / 2 - 1)

/* C1: one configuration; its epoch starts at 1 and each stop sign adds one. */
struct paxos_config
{
	uint64_t epoch;
	struct paxos_id cluster_id;
	uint32_t request_ids_kept; /* O2: part of the replicated configuration */
	uint32_t write_quorum;     /* G12: at least 2 and less than a majority, or 0 for a majority */
	uint32_t n_members;
	struct paxos_member members[PAXOS_MAX_MEMBERS]; /* by rising node id */
	struct paxos_base base;                         /* what epoch 1, or the last jump, began behind */
	uint64_t start; /* C2: the slot of the stop sign that made it, or to which that jumped; 0: of epoch 1 */
	uint32_t first_leader;             /* C5: the node that leads it at once; 0: none */
	bool same_members;                 /* only who leads has changed */
	bool first_members;                /* and so it was in every epoch so far */
	char reason[PAXOS_REASON_MAX + 1]; /* in words; "": none was given */
};

/*
 * D7: what a damaged node knows of its own damage.  "Named" is the highest (ballot, slot) that its markers
 * and its intact prefix name; lowest_written is the lowest slot that any bad record, or any record behind
 * the first bad one, wrote (by its marker; 1 where that is not known).
 */
struct paxos_damage
{
	bool damaged;
	bool doubtful; /* D6: every bad copy lies under the marker of an unfinished sync only */
	struct paxos_ballot named_ballot;
	uint64_t named_slot;
	uint64_t lowest_written;
	bool repairing;       /* what is missing is known (struct paxos_holes), and some node may have it */
	uint64_t lost_slot;   /* ... or every node has said that it lacks this one, too; 0: not so */
	uint64_t named_epoch; /* of that ballot (C1); the log's alone, the core names what is of its own epoch */
};

/* Ranges of slots that holes.h deals with; more is not told apart. */
#define PAXOS_MAX_HOLES 64

/* first .. last */
struct paxos_slots
{
	uint64_t first;
	uint64_t last;
};

/*
 * D7: records that rotted in a log of which all else is known: the log ends at "end", at the accepted ballot, and lacks
 * these slots, by rising slot.  None: damage of another kind, or no damage.
 */
struct paxos_holes
{
	uint64_t end;
	uint32_t n;
	struct paxos_slots at[PAXOS_MAX_HOLES];
};

/* What recovery found; all of it durable. */
struct paxos_durable_state
{
	uint64_t promise_epoch; /* C1: of the promise; 0: nothing was promised */
	struct paxos_ballot promise;
	uint64_t epoch;               /* C1: of the accepted ballot; 0: the log holds nothing */
	struct paxos_ballot accepted; /* the ballot of the last Sync, adoption or Accept in the log */
	uint64_t first_slot;          /* the log holds first_slot .. end; the table what is before; 1 at first */
	uint64_t end;                 /* last slot of the (intact) log; first_slot - 1 when empty */
	uint64_t applied; /* slots the database has applied, durably or not; where chosen begins.  Below
					   * first_slot - 1: the database is older than the log and needs another's table (T5) */
	struct paxos_damage damage;
	struct paxos_holes
		holes; /* while damaged: what, put back, makes the log whole; "end" above is before the first */
	uint32_t longest_grant_ms; /* Q5: the last length of PAXOS_EVENT_RECORD_GRANTS; 0: none */
};

/* F6: how far a member's log went, by its own word: the highest (epoch, accepted ballot, end) that was heard. */
struct paxos_watermark
{
	uint32_t node_id;
	struct paxos_id store_id;
	uint64_t run; /* in which it said so */
	uint64_t epoch;
	struct paxos_ballot accepted;
	uint64_t end;
};

/* ---------------------------------------------------------------- messages */

/* What each says, and who answers what: docs/internals/consensus.md. */
enum paxos_message_type
{
	PAXOS_HEARTBEAT = 1,
	PAXOS_HEARTBEAT_REPLY,
	PAXOS_PREPARE,
	PAXOS_PROMISE,
	PAXOS_PULL,
	PAXOS_CHUNK,
	PAXOS_SYNC,
	PAXOS_SYNC_PROGRESS,
	PAXOS_ACCEPT,
	PAXOS_ACCEPTED,
	PAXOS_GAP,
	PAXOS_CHOSEN,
	PAXOS_REFUSE,
	PAXOS_FORWARD,
	PAXOS_FORWARD_REPLY,
	PAXOS_READ_REQUEST,
	PAXOS_READ_REPLY,
	PAXOS_READ_ROUND,
	PAXOS_READ_ROUND_REPLY,
	PAXOS_TWO_RUNS,
	PAXOS_TRIMMED,
	PAXOS_REPAIR_ASK,
	PAXOS_REPAIR,
	PAXOS_HISTORY_ASK,
	PAXOS_HISTORY,
	PAXOS_LEASE_ASK,
	PAXOS_LEASE_GRANT,
	PAXOS_NOTICE,
	PAXOS_HEARD
};

#define PAXOS_MESSAGE_TYPES (PAXOS_HEARD + 1)

/* Q4: the run of each lease holder to which the sender is bound, by its place in the configuration; 0: not bound to it. */
struct paxos_holders
{
	uint32_t n; /* 0 if it is bound to none */
	uint32_t runs[PAXOS_MAX_MEMBERS];
};

/* HEARTBEAT, once a round to each peer, and HEARTBEAT_REPLY: how the sender stands (E1). */
struct paxos_heartbeat
{
	/* of the one who asks; the reply repeats it */
	uint64_t round;
	/* the highest ballot that the sender follows (E3) */
	struct paxos_ballot followed;
	/* the sender's log: its accepted ballot and last slot, durable */
	struct paxos_ballot accepted;
	uint64_t end;
	uint64_t chosen;
	/* for status only */
	uint64_t applied;
	/* with its leader, or with itself as one (E4) */
	bool content;
	/* it can take writes (E2), damage left aside */
	bool accepting;
	/* it leads and takes commands: its own no-op is in its log (P3) */
	bool ready;
	/* Q8: false in versions before 0.4.0 */
	bool knows_read_leases;
	struct paxos_damage damage;
};

/* PROMISE, to who proposes at that ballot: what the sender's log holds (P1).  To a leader also "I need a Sync" (Y2). */
struct paxos_promise
{
	struct paxos_ballot accepted;
	/* the log holds first_slot .. end */
	uint64_t first_slot;
	uint64_t end;
	uint64_t chosen;
	/* the sender's: a Sync that heals its damage must name it (D7) */
	uint64_t run;
	struct paxos_damage damage;
	/* at the ballot that it has accepted already, a Promise also counts as an Accepted */
	struct paxos_holders holders;
};

/* REFUSE: the ballot of a Prepare, Sync or Accept is below what the sender has promised (B5). */
struct paxos_refuse
{
	struct paxos_ballot promise;
};

/* PULL: a candidate asks for the log that it adopts, behind that slot (P1). */
struct paxos_pull
{
	/* the accepted ballot that was promised */
	struct paxos_ballot accepted;
	uint64_t after_slot;
	/* D8 applies: a doubtful log may serve its intact prefix */
	bool all_voters;
};

/* CHUNK: the next entries of that log. */
struct paxos_chunk
{
	struct paxos_ballot accepted;
	uint64_t end;
};

/* SYNC: the next entries of the leader's log, which becomes the follower's from behind the base through the end (Y1). */
struct paxos_sync
{
	uint64_t base;
	uint64_t end;
	uint64_t chosen;
	/* the run of the damaged follower that it heals (D7); 0: of an undamaged one */
	uint64_t heals_run;
};

/* SYNC_PROGRESS: how far the follower has staged the Sync with that base and end. */
struct paxos_sync_progress
{
	uint64_t base;
	uint64_t end;
	uint64_t staged_through;
	/* false: something is missing behind that, send it again */
	bool in_order;
};

/* ACCEPT: the next entries for the follower's log (A1).  CHOSEN: the chosen index alone (A5). */
struct paxos_accept
{
	uint64_t chosen;
};

/* ACCEPTED: the follower's log is durable through that slot, at the message's ballot (A3). */
struct paxos_accepted
{
	uint64_t through;
	struct paxos_holders holders;
};

/* GAP: an Accept begins behind the end of the follower's log (A2). */
struct paxos_gap
{
	uint64_t end;
};

/* FORWARD: commands for the leader, in order (X3). */
struct paxos_forward
{
	/* rises when all that is unresolved is sent again */
	uint64_t sequence;
	/* what was sent before these, since the connection and the ballot began */
	uint64_t bytes_before;
};

/* FORWARD_REPLY: how much may be sent (X4). */
struct paxos_forward_reply
{
	uint64_t sequence;
	/* false: the sender doesn't lead at that ballot, and grants nothing */
	bool leads;
	/* since the connection and the ballot began */
	uint64_t bytes_granted;
	/* of the leader's log */
	uint64_t end;
};

/* READ_REQUEST: a node asks the leader for a read index (R1). */
struct paxos_read_request
{
	uint64_t sequence;
	/* level "leader": no quorum round */
	bool leader_only;
};

struct paxos_read_reply
{
	/* run and request of the one who asked */
	uint64_t run;
	uint64_t sequence;
	/* false: there is no index */
	bool confirmed;
	uint64_t index;
};

/* READ_ROUND: a leader asks the voters whether its ballot still is their promise (R1). */
struct paxos_read_round
{
	uint64_t round;
};

struct paxos_read_round_reply
{
	uint64_t round;
	struct paxos_ballot promise;
};

/* TWO_RUNS: that run of the receiver's node must end: another one is alive (X1), or it has forgotten what it accepted (F6). */
struct paxos_two_runs
{
	uint64_t run;
	bool forgot;
	/* how far its log went, as the sender has heard it */
	struct paxos_ballot accepted;
	uint64_t end;
};

/* TRIMMED: the leader's log begins at first_slot, behind what the follower needs next: it needs the table (P1). */
struct paxos_trimmed
{
	uint64_t first_slot;
	uint64_t chosen;
};

/* REPAIR_ASK: a damaged node asks what the slots behind after_slot through end held (D7). */
struct paxos_repair_ask
{
	uint64_t sequence;
	/* the asking log's: it held them under that ballot, or as chosen */
	struct paxos_ballot accepted;
	uint64_t chosen;
	uint64_t after_slot;
	uint64_t end;
};

/* REPAIR: the first of these that the sender has, and those behind it.  No entries: it has none of them. */
struct paxos_repair
{
	uint64_t sequence;
	struct paxos_ballot accepted;
	uint64_t end;
};

/* HISTORY_ASK: a node that missed the end of its epoch asks what was chosen behind after_slot (C7). */
struct paxos_history_ask
{
	uint64_t sequence;
	uint64_t after_slot;
};

/* HISTORY: the next chosen entries.  No entries: the sender knows no more to be chosen, or its log begins at first_slot. */
struct paxos_history
{
	uint64_t sequence;
	uint64_t first_slot;
};

/* LEASE_ASK: a node asks a voter for a read lease (Q2), or returns it. */
struct paxos_lease_ask
{
	/* by the holder's clock */
	uint64_t asked_ms;
	/* 0: the holder no longer uses any grant that it has asked for until then */
	uint64_t length_ms;
	/* the latest log position that it has heard of from a leader (Q6) */
	struct paxos_ballot heard_ballot;
	uint64_t heard_slot;
};

struct paxos_lease_grant
{
	/* of the holder and its request */
	uint64_t run;
	uint64_t asked_ms;
	uint64_t length_ms;
	/* the floor: the grantor's log position (Q3) */
	struct paxos_ballot accepted;
	uint64_t end;
};

/* NOTICE: the leader tells a lease holder where its log ends (Q4). */
struct paxos_notice
{
	uint64_t end;
	/* the last entry is a stop sign (Q8) */
	bool stops;
};

/* HEARD: the holder's lease reads wait for that slot of the message's ballot (Q4). */
struct paxos_heard
{
	uint64_t through;
};

/*
 * One message.  Its type says which member of the union it has (PREPARE none); no other may be read.  src/libs/transport/ turns
 * it into bytes.
 */
struct paxos_message
{
	enum paxos_message_type type;
	uint32_t from;
	uint32_t to;
	uint64_t epoch;
	/* the sender's (X1) */
	uint64_t run;
	/* what the message is about; in a heartbeat the sender's own, none if it leads nothing (E1) */
	struct paxos_ballot ballot;

	union
	{
		struct paxos_heartbeat heartbeat;
		struct paxos_promise promise;
		struct paxos_refuse refuse;
		struct paxos_pull pull;
		struct paxos_chunk chunk;
		struct paxos_sync sync;
		struct paxos_sync_progress sync_progress;
		struct paxos_accept accept;
		struct paxos_accepted accepted;
		struct paxos_gap gap;
		struct paxos_forward forward;
		struct paxos_forward_reply forward_reply;
		struct paxos_read_request read_request;
		struct paxos_read_reply read_reply;
		struct paxos_read_round read_round;
		struct paxos_read_round_reply read_round_reply;
		struct paxos_two_runs two_runs;
		struct paxos_trimmed trimmed;
		struct paxos_repair_ask repair_ask;
		struct paxos_repair repair;
		struct paxos_history_ask history_ask;
		struct paxos_history history;
		struct paxos_lease_ask lease_ask;
		struct paxos_lease_grant lease_grant;
		struct paxos_notice notice;
		struct paxos_heard heard;
	};

	/* ACCEPT, CHUNK, SYNC, REPAIR, HISTORY: entries of the slots behind previous_slot.  FORWARD: commands without a slot */
	uint64_t previous_slot;
	uint32_t n_entries;
	const struct paxos_entry *entries;
};

/* ---------------------------------------------------------------- what the host is given */

enum paxos_write_type
{
	PAXOS_WRITE_PROMISE = 1, /* both metadata copies (B4) */
	PAXOS_WRITE_APPEND,      /* entries first_slot .. at the accepted ballot */
	PAXOS_WRITE_STAGE,       /* Y1: entries of a Sync or adoption at "ballot", not yet part of the log */
	PAXOS_WRITE_INSTALL,     /* Y1: one record: cut the log behind base, install the staged entries
							  * base + 1 .. end of "ballot", the accepted ballot is "ballot"; heals damage (D7) */
	PAXOS_WRITE_REPAIR,      /* D7: what slots first_slot .. held, in holes; "ballot" is the accepted one */
	PAXOS_WRITE_ENTER /* C4: the next epoch begins: both metadata copies say its promise and keep the bytes of
								* entries[0]; then the log is cut behind base, or begins behind it, at "ballot" */
};

struct paxos_write
{
	uint64_t id; /* rises by one; paxos_durable() names it */
	enum paxos_write_type type;
	uint64_t epoch;
	struct paxos_ballot ballot;
	uint64_t first_slot; /* APPEND, STAGE, REPAIR */
	uint64_t base;       /* STAGE, INSTALL, ENTER */
	uint64_t end;        /* INSTALL */
	uint32_t n_entries;  /* APPEND, STAGE, REPAIR; ENTER: 1 */
	const struct paxos_entry *entries;
};

enum paxos_event_type
{
	PAXOS_EVENT_CHOSEN = 1, /* apply may run through "slot" (A5: chosen and durable here); only rises */
	PAXOS_EVENT_READ, /* reads up to token: "slot" is their index, or ok is false: not confirmed, ask again */
	PAXOS_EVENT_SESSION, /* this run's session is open; "number" is its name, the slot of its OpenSession */
	PAXOS_EVENT_RESOLVED, /* own command "number" lies chosen in "slot"; ok: it was next there and took effect (X5).
						   * Slot 0, not ok: a snapshot jumped over it, its result is not known here (X6) */
	PAXOS_EVENT_ROLE,     /* role, leader or ballot changed: see paxos_status() */
	PAXOS_EVENT_SHUT_OUT, /* X1: another run of this node is alive; nothing more is sent */
	PAXOS_EVENT_FORGOT,   /* F6: the same, for its log went through "slot" once, as node "number" remembers */
	PAXOS_EVENT_ENTERED, /* C4: this node is in epoch "number" now, see paxos_config(); it began behind "slot" */
	PAXOS_EVENT_RELEASED,      /* C10: it is a member no more, and nobody needs its log and table */
	PAXOS_EVENT_BEHIND,        /* T5: logs can't bring this node on; it needs a table as of "slot" or later */
	PAXOS_EVENT_UNRECOVERABLE, /* D8: the log can't be recovered; "slot" is the first that is lost */
	PAXOS_EVENT_RECORD_GRANTS /* Q5: make "number" durable as longest_grant_ms, then call paxos_grants_recorded() */
};

struct paxos_event
{
	enum paxos_event_type type;
	bool ok;
	uint64_t slot;
	uint64_t number; /* RESOLVED: number.  READ: token.  SESSION: session */
};

/* T5: the state that a snapshot brought.  What it says of this run's session, X3 needs. */
struct paxos_restored
{
	uint64_t slot;        /* the state is as of this slot */
	uint64_t session;     /* the session that this run opened; 0: none in that state */
	uint64_t last_number; /* the last number of that session */
};

/* Q3: a read is linearizable if it begins before until_ms, and waits until the node has applied "index". */
struct paxos_read_lease
{
	uint64_t until_ms; /* by the clock of paxos_want_read_lease(); 0: there is no lease */
	uint64_t index;
	bool in_log; /* this node's log ends at the index, so its entries tell which keys may have changed */
};

/* The host's half.  Both must be set. */
struct paxos_host
{
	void *context;

	/*
	 * Gives the entry that the log holds for slot (first_slot <= slot <= end of all writes handed out,
	 * durable or not).  Its bytes stay valid until the next paxos_next_message() or input.  False: it
	 * can't be read; the core gives up what it was making and the host is expected to end this life.
	 */
	bool (*read_entry)(void *context, uint64_t slot, struct paxos_entry *entry);

	/* An assertion failed.  Must not return. */
	void (*assert_failed)(void *context, const char *condition, const char *file, int line);
};

struct paxos_options
{
	uint32_t node_id;
	uint32_t priority;
	uint64_t run;   /* X1: rises with each start of the worker; durable before paxos_create() */
	uint64_t nonce; /* X1: random, of this run */
	uint64_t seed;  /* of jitter; equal seeds and inputs give equal outputs */
	uint32_t election_timeout_ms;
	uint32_t heartbeat_interval_ms;
	uint32_t window_bytes;        /* A3: in flight to each follower; X4: granted to each origin */
	uint64_t unapplied_bytes_max; /* A6 */
};

enum paxos_role
{
	PAXOS_FOLLOWER = 1,
	PAXOS_CANDIDATE, /* phase 1: collecting promises or adopting a log */
	PAXOS_LEADER, /* its ballot is installed in its own log, its no-op appended or the epoch's stop sign in it */
	PAXOS_SHUT_OUT /* X1, F6 */
};

struct paxos_peer_status
{
	uint32_t node_id;
	bool connected;
	bool answers;                 /* the last heartbeat (E1) */
	bool accepting;               /* it can take writes (E2) */
	struct paxos_ballot accepted; /* of its log, which ends at "end" */
	uint64_t last_heard_ms;       /* the tick's clock; 0: never in this run */
	uint64_t end;
	uint64_t applied;
	bool damaged;
	bool forgot;    /* F6: its log says less than it once did, and it is not heard */
	bool behind;    /* leader only: what it lacks is trimmed here */
	uint64_t epoch; /* where its last message came from; 0: none came */
	uint64_t match; /* leader only: durable there through this slot, at this leader's ballot */
};

struct paxos_status
{
	enum paxos_role role;
	uint32_t leader_id;         /* 0: none known, or not ready */
	bool quorum;                /* enough voters answered the last round to keep or to elect a leader */
	bool forming_view;          /* no heartbeat round has ended yet */
	struct paxos_ballot ballot; /* followed, or own */
	struct paxos_ballot promise;
	struct paxos_ballot accepted;
	uint64_t epoch;
	bool settled;     /* C10: a quorum has entered this epoch */
	bool changing;    /* C2: this node's log ends with a stop sign */
	uint64_t session; /* 0: not open */
	uint64_t first_slot;
	uint64_t end; /* taken */
	uint64_t durable_end;
	uint64_t chosen;   /* known chosen and durable here, as PAXOS_EVENT_CHOSEN */
	bool contradicted; /* a log that must have all of that seems to end before it: entries may be lost (F6) */
	uint64_t applied;
	uint64_t
		missing_from; /* D7: what of the log is missing lies in these slots; 0: nothing, or it is not known */
	uint64_t missing_through;
	bool missing_everywhere; /* whoever can be asked was asked for it, in vain */
	uint64_t behind;         /* T5: a table as of this slot or later is needed; 0: none is */
	struct paxos_damage damage;
	uint64_t elections;         /* ballots this node took */
	uint64_t messages_refused;  /* malformed, of strangers, other epochs */
	uint64_t round_trip_max_ms; /* slowest answer to a heartbeat lately (E1) */
	uint32_t n_peers;
	struct paxos_peer_status peers[PAXOS_MAX_MEMBERS];
};

struct paxos;

/* ---------------------------------------------------------------- calls */

/* The size of the memory that the caller must pass to paxos_create().  The core uses no other. */
size_t paxos_memory_size(const struct paxos_options *options);

/*
 * Makes a node in "memory" (paxos_memory_size() bytes, aligned for any type, owned by the caller and freed
 * by it after the last call).  config, options and state are copied.  The node must be a member of the
 * configuration; options->run must be durable (B4).  A configuration of a later epoch than the state's is entered first.
 */
struct paxos *paxos_create(void *memory, const struct paxos_config *config,
						   const struct paxos_options *options, const struct paxos_host *host,
						   const struct paxos_durable_state *state, uint64_t now_ms);

/* F6: what the last life's paxos_watermarks() gave.  Right after paxos_create(); who is no member any more is passed over. */
void paxos_recall(struct paxos *p, const struct paxos_watermark *watermarks, uint32_t n);

/* F6: what is remembered of the others, to be kept for the next life.  Returns how many. */
uint32_t paxos_watermarks(const struct paxos *p, struct paxos_watermark watermarks[PAXOS_MAX_MEMBERS]);

/* Time passes.  now_ms is monotonic, from any origin. */
void paxos_tick(struct paxos *p, uint64_t now_ms);

/* When paxos_tick() must be called again at the latest. */
uint64_t paxos_next_deadline(const struct paxos *p);

/* A connection to that peer is up (its handshake done), or gone (E7: reset by its process' death or not). */
void paxos_connected(struct paxos *p, uint32_t node_id);
void paxos_disconnected(struct paxos *p, uint32_t node_id, bool reset);

/*
 * A message came.  It is validated; what a peer can make false is never an assertion.  False: malformed or
 * impossible, the peer should be disconnected.
 */
bool paxos_recv(struct paxos *p, const struct paxos_message *message);

/* C1: the configuration that this node is in; valid until the next input. */
const struct paxos_config *paxos_configuration(const struct paxos *p);

/*
 * G2: whether the next configuration can be proposed now: this node leads, what it began with is chosen, and no other
 * change is under way.
 */
bool paxos_can_change(const struct paxos *p);

/*
 * C2: ends this epoch.  Members, request_ids_kept, first_leader, same_members and reason are next's; the rest is filled in.  Nothing is
 * lost if it does not come to pass: who leads then proposes anew.  paxos_can_change() holds, and next is config_valid().
 */
void paxos_change(struct paxos *p, const struct paxos_config *next);

/*
 * C16: ends this epoch with a jump.  The next one has the same members, and its log begins after "slot", which lies beyond the end
 * of every log.  No node has the state at that slot until this node's host provides it, as with paxos_restored().  That state has no
 * sessions, so every host must then start a new run; until it does, its core knows no leader.  paxos_can_change() holds.
 * "keeps_state" only marks the configuration for the host; see config_keeps_state().
 */
void paxos_jump(struct paxos *p, uint64_t slot, bool keeps_state);

/* Every write up to id is durable. */
void paxos_durable(struct paxos *p, uint64_t id);

/* The database has applied through slot (only rises). */
void paxos_applied(struct paxos *p, uint64_t slot);

/*
 * T2: the log begins at first_slot now; all before it is applied, and durably so.  The slots before it are not
 * read again.
 */
void paxos_trimmed(struct paxos *p, uint64_t first_slot);

/*
 * T5: another's table is installed, durably, and the log begins behind it: its entries up to that slot are gone, what
 * was accepted behind it, the accepted ballot and the promise stay.  Not before what was applied here.
 *
 * C8: config is the configuration as of that slot, or NULL: this node's.  A later one is entered, and what the log has
 * behind the table goes: it is of an epoch that is over.
 */
void paxos_restored(struct paxos *p, const struct paxos_restored *restored,
					const struct paxos_config *config);

/* E2: the host can (not) take writes: log disk full, a sync overdue. */
void paxos_set_accepting(struct paxos *p, bool accepting);

/* E9: the log has waited that long for its disk.  Must precede the next tick, and the paxos_durable() of that flush. */
void paxos_flushed(struct paxos *p, uint64_t took_ms);

/* E2, E9: a flush that has been under way for this long is overdue. */
uint64_t paxos_overdue_ms(const struct paxos *p);

/*
 * X2, X4: whether a command of that many bytes would be numbered and sent now: the session is open, a
 * ready leader is known and the window has room.
 */
bool paxos_can_propose(const struct paxos *p, uint32_t length);

/*
 * Numbers and sends a command: paxos_can_propose() holds.  "bytes" has its header (entry.h) filled in by
 * this call, session and number among it, and stays valid and unchanged until PAXOS_EVENT_RESOLVED, whether anybody waits
 * for it or not (X2).
 * Returns the number.
 */
uint64_t paxos_propose(struct paxos *p, uint8_t *bytes, uint32_t length);

/*
 * O4: whether a command that PAXOS_EVENT_RESOLVED has just told of may have no effect, because numbers of this
 * node's session were given up before it.
 */
bool paxos_may_be_void(const struct paxos *p);

/*
 * Asks for a read index (R1).  Tokens rise by one from 1 over both levels; PAXOS_EVENT_READ answers all
 * up to one.  leader_only: level "leader".
 */
uint64_t paxos_read(struct paxos *p, bool leader_only);

/*
 * Q2: asks for a read lease of that length and renews it, or returns it if the length is 0.  Call it after each tick.  clock_ms is
 * a fresh reading of a monotonic clock that keeps running while the machine is suspended.
 */
void paxos_want_read_lease(struct paxos *p, uint32_t length_ms, uint64_t clock_ms);

/*
 * Q4: the lease as it is now.  After any input, the host must publish it to the readers before it takes a message or an event.  It
 * must also withdraw the lease of an earlier run before this one takes any input.
 */
void paxos_read_lease(const struct paxos *p, struct paxos_read_lease *lease);

/* Q5: the length of PAXOS_EVENT_RECORD_GRANTS is durable.  If that fails, the host does not call this. */
void paxos_grants_recorded(struct paxos *p, uint32_t length_ms);

bool paxos_next_write(struct paxos *p, struct paxos_write *write);
bool paxos_next_message(struct paxos *p, struct paxos_message *message);
bool paxos_next_event(struct paxos *p, struct paxos_event *event);

void paxos_status(const struct paxos *p, struct paxos_status *status);

/* Ballots in order: < 0, 0, > 0. */
int paxos_ballot_compare(struct paxos_ballot a, struct paxos_ballot b);

#endif /* PAXOSKV_PAXOS_PAXOS_H */
