/*
 * internal.h - the core's own state and the calls between its files.
 *
 * Volatile and durable values are separate: "taken" is what this node has handed to its log, "durable" what
 * the host has said is on disk.  Only durable values leave the node in a message that vouches for them.
 */
#ifndef PAXOSKV_PAXOS_INTERNAL_H
#define PAXOSKV_PAXOS_INTERNAL_H

#include "paxos/control.h"
#include "paxos/formation.h"
#include "paxos/holes.h"
#include "paxos/paxos.h"
#include "paxos/quorum.h"

/* States a condition that must hold.  The host's handler does not return. */
#define PAXOS_ASSERT(p, condition)                                                                           \
	do                                                                                                       \
	{                                                                                                        \
		if (!(condition))                                                                                    \
			(p)->host.assert_failed((p)->host.context, #condition, __FILE__, __LINE__);                      \
	} while (0)

/*
 * Bytes of entries in one message, unless a single entry is larger: no more than a window, but not so few
 * that a small window makes a Sync slow.
 */
#define MESSAGE_BYTES_MAX (512u * 1024)
#define MESSAGE_BYTES_MIN (16u * 1024)
/* Messages in flight to one follower. */
#define FLIGHT_MAX 256
/* R5: the most read requests that a node has in flight. */
#define READS_IN_FLIGHT 16
/* Writes handed out and not drained, and their entries: what one input can cause at most. */
#define OUTBOX_WRITES 8
#define OUTBOX_ENTRIES (2 * PAXOS_MAX_BATCH + 8)
/* Writes drained and not durable; later ones merge into the newest when full. */
#define PENDING_MAX 1024
/* X4: what the smallest command costs in the window, so that a window bounds commands, too. */
#define COMMAND_COST_EXTRA 208
#define COMMAND_COST_MIN 256
/* A6: marks of cumulative bytes by slot. */
#define BYTE_MARKS 2048
/* E1: heartbeat rounds whose answers count, the present one among them: those of an election timeout. */
#define ROUNDS_HEARD 5
/* C7: the last ballot of an epoch that is over.  Whose log has accepted it holds what was chosen there, and no more. */
#define LAST_BALLOT ((struct paxos_ballot){PAXOS_LAST_ROUND, UINT32_MAX, UINT32_MAX})

/* Where a log ends: what P1 and D7 compare. */
struct log_position
{
	struct paxos_ballot ballot;
	uint64_t slot;
};

/* A write the host has and has not yet called durable; what becomes durable with it. */
struct pending_write
{
	uint64_t id;
	struct paxos_ballot promise;  /* none: unchanged */
	struct paxos_ballot accepted; /* none: log unchanged */
	uint64_t end;
	bool heals; /* an INSTALL: damage is gone with it (D7) */
};

/* One message in flight to a follower: through which slot, and its bytes. */
struct flight
{
	uint64_t through;
	uint32_t bytes;
};

/* What a proposer knows of an acceptor's log, by its Promise at the proposer's ballot. */
struct promise_info
{
	bool valid;
	struct paxos_ballot accepted;
	uint64_t first_slot;
	uint64_t end;
	uint64_t chosen;
	uint64_t run;
	struct paxos_damage damage;
	struct paxos_holders holders;
};

/* What is owed to one peer and leaves once writes through "after" are durable. */
struct owed
{
	bool owed;
	struct paxos_ballot ballot;
	uint64_t after;
};

enum progress
{
	PROGRESS_NONE = 0, /* no Promise at our ballot yet */
	PROGRESS_SYNC,     /* Y1: its log is being made ours */
	PROGRESS_ACCEPT    /* A1: its accepted ballot is ours */
};

/* What a follower that catches up is sent at a time (catch_up.c). */
struct burst
{
	uint64_t bytes;
	uint64_t begun_ms;
	bool sent;              /* all of it: answers are awaited, or it rests */
	uint64_t rest_until_ms; /* 0: not all answered */
	uint64_t log_bytes;     /* bytes_taken when the burst before was sent */
	bool log_grows;         /* it did since */
};

/* The leader's view of one follower.  Meaningful while this node proposes; cleared with its role. */
struct follower
{
	bool owe_prepare;
	struct promise_info promise;
	enum progress progress;
	uint64_t base;     /* SYNC: base slot */
	uint64_t sync_end; /* SYNC: its last slot */
	uint64_t next;     /* next slot to send */
	uint64_t match;    /* durable there at our ballot; only rises within one ballot */
	bool owe_probe;    /* nothing came back for a while: ask where it stands */
	uint64_t moved_ms; /* last progress, or last probe */
	uint64_t gap_slot; /* last GAP acted on, and when: a flight lost as a whole causes one resend */
	uint64_t gap_ms;
	uint64_t chosen_sent; /* A5: chosen index last sent */
	uint64_t awaited;     /* A3: the slot of its newest command, for which a client waits there */
	uint32_t flight_head;
	uint32_t n_flights;
	uint32_t flight_bytes;
	struct flight flights[FLIGHT_MAX];
	struct burst burst;
	/* Q4 */
	struct paxos_holders holders; /* named with "match" */
	uint64_t heard;
	uint64_t heard_run;
	uint64_t noticed;
	uint64_t notice_due_ms;
};

/* Leader: one origin of commands (X4), itself included.  Cleared by connection and ballot. */
struct origin
{
	uint64_t received; /* cost of commands received or known lost */
	uint64_t freed;    /* ... of those chosen or lost */
	uint64_t told;     /* grant last told; 0: none */
	bool owe_reply;
	bool refuse; /* the reply says "not leader" */
	uint64_t sequence;
};

/* A retransmission timer (backoff.c). */
struct backoff
{
	uint64_t since_ms;
	uint64_t ms;
	uint64_t longest_ms;
};

/* D7, as the one that lacks something: what this peer was asked. */
struct asked
{
	uint64_t cursor; /* the next slot to ask for */
	uint64_t sequence;
	uint64_t slot; /* slot .. end are asked for */
	uint64_t end;
	struct backoff backoff;
	bool waits;
	bool passed; /* it was asked for all that is missing, since it is connected */
	uint64_t passed_ms;
};

/* D7, as one that may have it. */
struct repair_owed
{
	bool owed;
	struct paxos_ballot accepted;
	uint64_t slot;
	uint64_t end;
	uint64_t chosen;
	uint64_t sequence;
};

/* Q4: this node's obligation to a lease holder. */
struct binding
{
	uint32_t run;          /* the holder's; 0: not bound */
	uint64_t asked_ms;     /* of that run's latest request that was granted */
	uint32_t unstarted_ms; /* the length of a grant since the last tick; 0: none */
	uint32_t longest_ms;
	uint64_t until_ms;
};

struct peer_lease
{
	/* as its grantor */
	struct binding binding;
	bool owe_grant;
	struct paxos_lease_grant grant;
	struct log_position
		samples[2]; /* Q6: this node's position at the peer's last request, and the one before */
	uint64_t sampled_until_ms;
	bool has_met_run; /* Q5 */
	/* as its holder */
	bool owe_ask;
	uint64_t held_until_ms; /* by the holder's clock */
	/* Q8: what its last heartbeat said */
	uint64_t knowing_run;
	bool is_older;
};

struct peer
{
	struct paxos_member member;
	bool connected;

	/* X1: the highest run met, and the first heartbeat round asked after meeting it */
	uint64_t run_met;
	uint64_t run_met_round;
	uint64_t other_run; /* tell it that this run is shut out; 0: nothing to tell */
	bool tell_both;
	bool runs_heard; /* ... and the highest once it is heard: the connection may be with the lower one */

	/* F6: how far its log went, and the first heartbeat round asked after that was heard */
	struct paxos_watermark watermark;
	uint64_t watermark_round;
	uint64_t forgot_run; /* this run, in that epoch, says less, and is not heard; 0: none */
	uint64_t forgot_epoch;
	bool owe_forgot;

	/* E: what its last answer said */
	bool owe_heartbeat;
	bool owe_heartbeat_reply;
	uint64_t reply_round;
	uint64_t answered_round;
	struct paxos_ballot own;
	struct paxos_ballot followed;
	struct log_position log;
	struct paxos_damage damage;
	bool content;
	bool accepting;
	bool ready;
	uint64_t connected_ms;
	uint64_t epoch;         /* C7: where its last message came from; 0: none came */
	uint64_t round_trip_ms; /* what its answers take, the slow ones of late */
	uint64_t heard_ms;
	uint64_t applied;

	/* as acceptor, to this proposer */
	struct owed promise;
	struct owed refuse;
	struct owed accepted;
	uint64_t accepted_told; /* highest Accepted given out at the present ballot */
	bool owe_gap;
	bool owe_sync_progress;
	bool sync_resend; /* the progress says "send from there again" */
	bool owe_chunk;   /* P1: this candidate pulls our log ... */
	struct paxos_ballot chunk_ballot;
	struct paxos_ballot chunk_accepted; /* the accepted ballot that was promised */
	uint64_t chunk_slot;                /* ... behind this slot */

	struct asked asked;
	struct repair_owed repair_owed;

	/* C7, as one that may know: the question that is to be answered */
	bool owe_history;
	uint64_t history_sequence;
	uint64_t history_after;
	uint64_t history_pause_until_ms; /* C7: it had no entries for this node, and is not asked before then */

	struct follower follower;
	struct origin origin;
	struct peer_lease lease;

	/* R: as leader, a read request of this node, and its part in the quorum round */
	bool read_waiting;
	bool read_leader_only;
	uint64_t read_sequence;
	uint64_t read_round; /* the round that must be confirmed */
	bool owe_read_reply;
	uint64_t read_reply_index;
	bool owe_round;
	uint64_t round_acked;
	/* as acceptor */
	bool owe_round_reply;
	struct paxos_ballot round_reply_ballot;
	uint64_t round_reply;
};

/* Y1: a Sync being staged; "ballot" none: none. */
struct staging
{
	struct paxos_ballot ballot;
	uint64_t base;
	uint64_t end;
	uint64_t through; /* staged so far */
	uint64_t after;   /* id of the last stage write */
};

/* D7: this node's log lacks slots, and gets them back. */
struct repair
{
	bool active;
	struct paxos_holes holes; /* what is missing and not yet handed to the log */
	uint64_t after;           /* id of the last REPAIR write */
	uint64_t since_ms;
	bool nowhere; /* whoever can be asked was asked for all of it, in vain */
};

/* C2: the entry that ends an epoch, and what it says; slot 0: there is none. */
struct stop_sign
{
	uint64_t slot;
	struct paxos_config next;
};

/* C4: the next epoch, while it is not durable that this node is in it. */
struct entering
{
	bool active;
	bool leads; /* C5 */
	uint64_t slot;
	uint64_t after; /* id of the ENTER write */
	struct paxos_config config;
	uint8_t bytes[FORMATION_BLOB_MAX];
};

/* C7: this node missed the end of its epoch, and stages what was chosen from "base" on. */
struct history
{
	uint64_t
		since_ms; /* when a peer of a later epoch was heard first, or the last attempt ended; 0: none was */
	bool active;
	uint32_t source; /* index in peers */
	uint64_t base;
	uint64_t through;
	uint64_t after; /* id of the last stage write */
	bool installed; /* C7: at the last ballot; when that is durable all of the log is chosen */
	bool owe_ask;
	uint64_t sequence;
	uint64_t progress_ms;
	struct backoff backoff;
};

/* P1: the log this candidate adopts. */
struct adoption
{
	bool active;
	uint32_t source; /* index in peers */
	bool all_voters; /* D8 */
	struct paxos_ballot accepted;
	uint64_t base;
	uint64_t end;
	uint64_t through;
	uint64_t after; /* id of the last stage write */
	bool owe_pull;
	struct backoff backoff;
};

/* X2: a numbered command of this node; its bytes are the host's. */
struct command
{
	const uint8_t *bytes;
	uint32_t length;
};

/* This node as an origin: its session and its unresolved commands, first .. last. */
struct proposer
{
	uint64_t session; /* 0: not open */
	uint64_t first_unresolved;
	uint64_t last_number;
	uint64_t next_to_send;
	bool owe_session_event;
	bool has_fence;    /* O4: a fence on one of its numbers is chosen */
	uint64_t jumped;   /* X3: a snapshot says that numbers through this one are resolved */
	uint32_t capacity; /* of the ring, by number % capacity */
	struct command *commands;
	/* X3, X4: since this connection and ballot */
	struct paxos_ballot ballot; /* the leader's, whom it sends to */
	bool usable;                /* ... and that leader is ready and reachable */
	uint64_t bytes_sent;
	uint64_t granted;
	uint64_t sequence;  /* of resends */
	bool barrier_known; /* gaps in slots up to barrier cause no resend */
	uint64_t barrier;
	struct backoff backoff; /* until what is unresolved goes again */
	bool owe_open;          /* send or append the OpenSession */
	struct backoff open_backoff;
	uint8_t open_bytes[OPEN_SESSION_ENTRY_BYTES];
};

/* Leader: the commands in its log that are not chosen, for X4's windows. */
struct unchosen
{
	uint64_t slot;
	uint32_t cost;
	uint32_t origin; /* index in peers */
};

/* This node as a reader (R2), one request under way. */
struct reader
{
	uint64_t last_token;
	uint64_t answered_token;
	uint64_t linearizable_token; /* highest token of that level */
	bool asked;
	bool owe_request;
	struct paxos_ballot ballot; /* whom it asked */
	uint64_t sequence;
	uint64_t token;                   /* the latest request serves tokens up to this one */
	uint64_t asked_ms;                /* when that request was made */
	uint64_t n_earlier;               /* R5: how many requests directly before it are unanswered */
	uint64_t tokens[READS_IN_FLIGHT]; /* "token" of each unanswered request, by its sequence */
	bool leader_only;
	struct backoff backoff;
	bool owe_event;
	uint64_t event_token;
	uint64_t event_index;
};

/* This node as the holder of a read lease. */
struct holder
{
	uint32_t length_ms; /* 0: it wants none */
	/* by the clock of paxos_want_read_lease() */
	uint64_t asked_ms;
	uint64_t returned_ms;
	uint64_t until_ms;
	/* by the clock of the ticks */
	uint64_t ask_due_ms;
	uint64_t reports_until_ms; /* until then a grantor may be bound to it */

	struct log_position floor;
	struct log_position notice;
	bool notice_stops;
	struct log_position reported;
	bool owe_heard;
};

/* This node as a grantor of read leases. */
struct grantor
{
	struct paxos_holders holders;
	/* Q5 */
	uint32_t recorded_ms; /* no grant is longer */
	uint64_t record_needed_ms;
	bool owe_record;
	uint32_t to_record_ms;
	uint64_t unsure_until_ms; /* an earlier run's grants may be in use until then; 0: no longer */
};

struct byte_mark
{
	uint64_t slot;
	uint64_t bytes; /* taken by Accepts through slot */
};

struct paxos
{
	struct paxos_config config;
	struct paxos_options options;
	struct paxos_host host;
	uint32_t self; /* index in peers */
	uint32_t n_peers;
	struct quorums quorums;
	uint64_t now_ms;
	uint64_t woke_ms; /* when it last went on after it had stood still for two rounds */
	uint64_t random;

	/* handed to the log, durable or not */
	struct paxos_ballot promise;
	struct paxos_ballot accepted;
	uint64_t end;
	uint64_t first_slot;
	struct paxos_damage damage;
	/* said by the host to be on disk */
	struct
	{
		uint64_t id;
		struct paxos_ballot promise;
		struct paxos_ballot accepted;
		uint64_t end;
		struct paxos_damage damage;
	} durable;
	uint64_t last_write_id;
	struct pending_write pending[PENDING_MAX];
	uint32_t pending_head;
	uint32_t n_pending;

	/* role */
	enum paxos_role role;
	struct paxos_ballot own; /* none unless candidate or leader, of this run (B2) */
	uint64_t own_round;      /* the first heartbeat round asked after that was taken */
	struct paxos_ballot followed;
	struct paxos_ballot highest_met; /* E5 */
	struct adoption adoption;
	struct log_position adopted; /* leader: the log it adopted, without what it appended (Y2) */
	uint64_t noop_slot;          /* leader: P3 */
	uint64_t progress_ms;        /* E6: candidate */
	uint64_t connected_ms;       /* E7: last round in which it was quorum-connected */
	struct staging staging;
	struct repair repair;

	/* epochs */
	struct stop_sign stop;   /* in this log, behind which nothing is put */
	struct stop_sign staged; /* among what is staged */
	struct entering entering;
	struct history history;
	uint8_t stop_bytes[STOP_SIGN_BYTES_MAX]; /* of the one being proposed, or sent as History (C16) */
	bool released;                           /* C10 */
	bool owe_entered_event;
	bool owe_released_event;

	/* election */
	uint64_t round;
	uint64_t round_end_ms;
	uint64_t rounds_begun_ms[ROUNDS_HEARD]; /* by round % ROUNDS_HEARD */
	bool round_seen;                        /* a round has ended in this run */
	bool content;
	uint32_t grace_rounds; /* E4 */
	bool host_accepting;
	bool quorum_connected;   /* the accepting voters that answered the last round are a write quorum */
	bool can_elect;          /* they are also an election quorum */
	uint32_t hurried_rounds; /* E7: how many more the leader's reset connection shortens */
	struct paxos_ballot reset_ballot; /* ... the ballot of that leader, and when it was reset */
	uint64_t reset_ms;
	uint64_t slow_flush_ms; /* E9: how long recent flushes took, or 0 if they were fast */
	uint64_t needed_ms; /* E9: the last round in which the others had no election quorum without this node */
	bool tolerates_slow_disks;

	/* chosen */
	struct paxos_ballot leader_chosen_ballot;
	uint64_t leader_chosen; /* A5: as told at leader_chosen_ballot */
	uint64_t chosen;        /* chosen and durable here */
	bool contradicted;      /* another's log that must have that ended before it */
	uint64_t scanned;       /* own session folded through */
	uint64_t applied;
	struct byte_mark marks[BYTE_MARKS];
	uint32_t mark_head;
	uint32_t n_marks;
	uint64_t bytes_taken;
	uint64_t bytes_applied;

	/* T5: this node's log ends before another's begins, as peers[behind_source] said; 0: it doesn't */
	uint64_t behind;
	uint32_t behind_source;
	uint64_t behind_told; /* the slot of the last BEHIND event */

	/* reads, as leader */
	uint64_t read_round_sent;
	uint64_t read_round_confirmed;
	uint64_t read_round_ms;

	struct holder holder;
	struct grantor grantor;
	uint32_t named_holders; /* Q4, as leader: a bit for each member that an acceptance waits for */

	struct reader reader;
	struct proposer proposer;
	struct unchosen *unchosen;
	uint32_t unchosen_capacity;
	uint32_t unchosen_head;
	uint32_t n_unchosen;

	/* what the host has not drained yet */
	struct paxos_write writes[OUTBOX_WRITES];
	uint32_t write_head;
	uint32_t n_writes;
	struct paxos_entry write_entries[OUTBOX_ENTRIES];
	uint32_t n_write_entries;
	struct paxos_entry message_entries[PAXOS_MAX_BATCH];
	uint8_t noop_bytes[ENTRY_HEADER_BYTES];
	uint64_t event_chosen; /* last CHOSEN event given out */
	bool owe_role_event;
	bool owe_shut_out_event;
	uint32_t forgot_by; /* F6: who said that this node's log went through forgot_end; 0: nobody */
	uint64_t forgot_end;
	uint64_t unrecoverable_slot; /* owe the event; 0: not */

	uint64_t elections;
	uint64_t refused;
	uint64_t round_trip_max_ms;

	struct peer peers[PAXOS_MAX_MEMBERS];
};

/* ballots */
static inline bool ballot_none(struct paxos_ballot b)
{
	return b.round == 0 && b.node_id == 0;
}

static inline bool ballot_equal(struct paxos_ballot a, struct paxos_ballot b)
{
	return paxos_ballot_compare(a, b) == 0;
}

/* C7: nobody leads at it, and nobody may go above it. */
static inline bool ballot_is_last(struct paxos_ballot b)
{
	return ballot_equal(b, LAST_BALLOT);
}

static inline bool ballot_above(struct paxos_ballot a, struct paxos_ballot b)
{
	return paxos_ballot_compare(a, b) > 0;
}

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static inline uint64_t max_u64(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

static inline bool is_proposing(const struct paxos *p)
{
	return p->role == PAXOS_CANDIDATE || p->role == PAXOS_LEADER;
}

extern const struct paxos_ballot no_ballot;

/* The kind of an entry whose length was checked. */
static inline bool is_stop_sign(const struct paxos_entry *entry)
{
	return entry->bytes[1] == ENTRY_STOP_SIGN;
}

/* paxos.c */
struct peer *find_peer(struct paxos *p, uint32_t node_id);
void set_peers(struct paxos *p);

/* epoch.c: from one configuration to the next */
uint32_t entries_of_epoch(const struct paxos *p, uint64_t previous_slot, const struct paxos_entry *entries,
						  uint32_t n_entries);
bool stop_signs_sound(const struct paxos *p, const struct paxos_message *m);
void note_stop_sign(const struct paxos *p, struct stop_sign *stop, uint64_t slot,
					const struct paxos_entry *entry);
void epoch_create(struct paxos *p, const struct paxos_durable_state *state);
void find_stop_sign(struct paxos *p);
void enter_if_ended(struct paxos *p);
void enter_by_snapshot(struct paxos *p, const struct paxos_config *config, uint64_t slot);
void entering_durable(struct paxos *p);
void hear_leader_chosen(struct paxos *p, uint64_t chosen);
void hear_successor(struct paxos *p, const struct paxos_message *m);
bool is_leaving(const struct paxos *p);
/* C16: whether this node is entering an epoch after a jump.  The host has then already discarded the log. */
bool is_jumping(const struct paxos *p);

/* watermarks.c: F6, who says less than before */
bool has_forgotten(struct paxos *p, struct peer *peer, const struct paxos_message *m);
void remember_watermark(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool send_forgot(struct paxos *p, struct peer *peer, struct paxos_message *m);

/* history.c: what a node missed of its epoch's end */
void hear_other_epoch(struct paxos *p, struct peer *peer, const struct paxos_message *m);
void history_tick(struct paxos *p);
void history_durable(struct paxos *p);
void recv_history_ask(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_history(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool send_history_ask(struct paxos *p, struct peer *peer, struct paxos_message *m);
bool send_history(struct paxos *p, struct peer *peer, struct paxos_message *m);

/* backoff.c */
void backoff_start(const struct paxos *p, struct backoff *backoff, const struct peer *peer, uint64_t ms);
void backoff_start_large(const struct paxos *p, struct backoff *backoff, const struct peer *peer);
bool backoff_expired(const struct paxos *p, struct backoff *backoff);

/* writes.c: hands writes to the host, and learns that they are durable */
bool writes_have_room(const struct paxos *p, uint32_t n_entries);
void write_promise(struct paxos *p, struct paxos_ballot ballot);
void write_append(struct paxos *p, const struct paxos_entry *entries, uint32_t n_entries);
void write_stage(struct paxos *p, struct paxos_ballot ballot, uint64_t base, uint64_t first_slot,
				 const struct paxos_entry *entries, uint32_t n_entries);
void write_install(struct paxos *p, struct paxos_ballot ballot, uint64_t base, uint64_t end);
void write_repair(struct paxos *p, uint64_t first_slot, const struct paxos_entry *entries,
				  uint32_t n_entries);
void write_last_install(struct paxos *p, uint64_t base, uint64_t end);
void write_enter(struct paxos *p, uint64_t epoch, struct paxos_ballot ballot, uint64_t slot,
				 const struct paxos_entry *config);
void writes_durable(struct paxos *p, uint64_t id);
bool over_unapplied_limit(const struct paxos *p);
void forget_applied_bytes(struct paxos *p);

/* role.c */
void take_over(struct paxos *p);
void become_leader(struct paxos *p);
void step_down(struct paxos *p);
void take_promise(struct paxos *p, struct paxos_ballot ballot);
void withdraw_answers(struct paxos *p);
void enter_as(struct paxos *p, bool leader);
void shut_out(struct paxos *p);

/* election.c */
void meet_ballot(struct paxos *p, struct paxos_ballot ballot);
void hear_own_ballot(struct paxos *p, struct paxos_ballot ballot);
void follow(struct paxos *p, struct paxos_ballot ballot);
void begin_round(struct paxos *p);
void leader_reset(struct paxos *p, uint64_t round_trip_ms);
void election_tick(struct paxos *p);
bool self_accepting(const struct paxos *p);
bool answers_heartbeats(const struct paxos *p, uint32_t i);
void recv_heartbeat(struct paxos *p, struct peer *peer, const struct paxos_message *m);
void recv_heartbeat_reply(struct paxos *p, struct peer *peer, const struct paxos_message *m);
void send_heartbeat(struct paxos *p, struct peer *peer, bool reply, struct paxos_message *m);

/* phase1.c: Prepare, Promise, and the adoption of a log */
bool recv_prepare(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_promise(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_refuse(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_pull(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_chunk(struct paxos *p, struct peer *peer, const struct paxos_message *m);
void phase1_durable(struct paxos *p);
bool phase1_is_pulling(const struct paxos *p);
void phase1_tick(struct paxos *p);
void phase1_repaired(struct paxos *p);
void owe_promise(struct paxos *p, struct peer *peer, struct paxos_ballot ballot);
void owe_refuse(struct paxos *p, struct peer *peer, struct paxos_ballot ballot);
bool send_phase1(struct paxos *p, struct peer *peer, struct paxos_message *m);
bool send_chunk(struct paxos *p, struct peer *peer, struct paxos_message *m);

/* sync.c */
uint64_t sync_base(const struct promise_info *promise, struct log_position adopted);
void start_follower(struct paxos *p, struct peer *peer);
bool recv_sync(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_sync_progress(struct paxos *p, struct peer *peer, const struct paxos_message *m);
void staging_durable(struct paxos *p);
bool send_sync(struct paxos *p, struct peer *peer, struct paxos_message *m);
bool send_sync_progress(struct paxos *p, struct peer *peer, struct paxos_message *m);

/* repair.c: D7, single records from peers */
void repair_create(struct paxos *p, const struct paxos_holes *holes);
void repair_durable(struct paxos *p);
void repair_trimmed(struct paxos *p, uint64_t first_slot);
void repair_forget_peer(struct peer *peer);
void repair_tick(struct paxos *p);
bool recv_repair_ask(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_repair(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool send_repair_ask(struct paxos *p, struct peer *peer, struct paxos_message *m);
bool send_repair(struct paxos *p, struct peer *peer, struct paxos_message *m);

/* phase2.c */
bool recv_accept(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_accepted(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_gap(struct paxos *p, struct peer *peer, const struct paxos_message *m);
void hear_chosen(struct paxos *p, struct paxos_ballot ballot, uint64_t chosen);
void raise_match(struct follower *f, uint64_t through, const struct paxos_holders *holders);
void advance_chosen(struct paxos *p);
void followers_tick(struct paxos *p);
void flights_clear(struct follower *f);
void flight_add(struct paxos *p, struct follower *f, uint64_t through, uint32_t bytes);
void flights_done(struct follower *f, uint64_t through);
bool flights_full(const struct paxos *p, const struct follower *f);
bool load_entries(struct paxos *p, uint64_t first_slot, uint64_t last_slot, struct paxos_message *m,
				  uint32_t *bytes);
bool send_accept(struct paxos *p, struct peer *peer, struct paxos_message *m);
bool send_accepted(struct paxos *p, struct peer *peer, struct paxos_message *m);

/* catch_up.c: at what pace */
bool catch_up_rests(const struct paxos *p, struct follower *f);
void catch_up_sends(const struct paxos *p, struct follower *f, uint32_t bytes);
void catch_up_answered(const struct paxos *p, struct follower *f);
uint64_t catch_up_deadline(const struct paxos *p);

/* behind.c: logs that are trimmed, tables that are restored */
uint64_t proven_first_slot(const struct paxos *p);
uint64_t snapshot_needed(const struct paxos *p);
void fall_behind(struct paxos *p, const struct peer *peer, uint64_t slot);
void behind_tick(struct paxos *p, bool source_answers);
bool lacks_trimmed(const struct paxos *p, const struct follower *f);
bool send_trimmed(struct paxos *p, struct peer *peer, struct paxos_message *m);
bool recv_trimmed(struct paxos *p, struct peer *peer, const struct paxos_message *m);

/* reads.c */
void reads_reset_leader(struct paxos *p);
void reads_disconnected(struct paxos *p, const struct peer *peer);
void reads_tick(struct paxos *p);
uint64_t reads_deadline(const struct paxos *p);
void reads_pump(struct paxos *p);
void reader_ask(struct paxos *p);
bool recv_read_request(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_read_reply(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_read_round(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_read_round_reply(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool send_reads(struct paxos *p, struct peer *peer, struct paxos_message *m);

/* read_lease.c */
void read_lease_create(struct paxos *p, uint32_t recorded_ms);
void read_lease_enter(struct paxos *p);
void grantor_tick(struct paxos *p);
uint64_t read_lease_deadline(const struct paxos *p);
void forget_grants_of(struct paxos *p, struct peer *grantor);
void note_run_is_met(struct paxos *p, struct peer *peer);
bool may_vouch_to(const struct paxos *p, const struct peer *peer);
/* Returns how far an acceptance counts, and adds its holders to named_holders. */
uint64_t count_acceptance(struct paxos *p, uint64_t through, const struct paxos_holders *holders);
bool recv_lease_ask(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_lease_grant(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_notice(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_heard(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool send_read_lease(struct paxos *p, struct peer *peer, struct paxos_message *m);
bool send_notice(struct paxos *p, struct peer *peer, struct paxos_message *m);

/* forward.c: commands, from their origin to the leader's log */
uint32_t command_cost(uint32_t length);
void origin_reset(struct origin *origin);
void origins_chosen(struct paxos *p, uint64_t chosen);
void proposer_check_leader(struct paxos *p);
void proposer_resend(struct paxos *p);
void proposer_pump(struct paxos *p);
void proposer_tick(struct paxos *p);
bool proposer_scan(struct paxos *p, struct paxos_event *event);
void proposer_restored(struct paxos *p, const struct paxos_restored *restored, bool stays);
bool recv_forward(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool recv_forward_reply(struct paxos *p, struct peer *peer, const struct paxos_message *m);
bool send_forward(struct paxos *p, struct peer *peer, struct paxos_message *m);
bool send_forward_reply(struct paxos *p, struct peer *peer, struct paxos_message *m);

#endif /* PAXOSKV_PAXOS_INTERNAL_H */
