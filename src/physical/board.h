/*
 * board.h - the shared memory of physical mode, in which PostgreSQL's WAL carries the whole server, and the log only decides who the
 * primary is.  docs/internals/physical.md has the rules.
 *
 *	 rules/				the control state and all decisions; pure
 *	 events.c			what src/hooks.c and the relay tell this folder
 *	 redo.c				wraps the redo functions
 *	 board.c			shared memory
 *	 control_host.c		the control state as the consensus worker's state machine
 *	 steward_worker.c	gathers the facts for those decisions, and carries them out
 *	 switchover.c		the choice of a successor, and the drain that precedes a transfer
 *	 transfer_functions.c	paxos_transfer_primary() and paxos_set_failover()
 *	 wal_keeper.c		retains WAL for the other members, and does whatever else may wait for a disk
 *	 disk_space.c		full disks, the space that unarchived WAL takes, and the room for a clone
 *	 runaways.c			stops the transactions that are about to fill a disk
 *	 condition.c		what the health checks need to know about this node and the other members
 *	 login_prober.c		makes the logins that a failover and the relay would need, at each other voter
 *	 access.c			decides from their results which nodes the others could follow
 *	 receiver.c			the WAL receiver's connection, and the fence
 *	 stored_wal.c		the WAL that a voter without data receives and acknowledges
 *	 fetch.c			appends another member's WAL before an election
 *	 wal_transfer.c		carries that WAL between the consensus workers
 *	 wal_writer.c		writes stored and fetched WAL into segment files
 *	 replay.c			clears the way for replay, and estimates and limits its backlog
 *	 apply_delay.c		lets a replica delay its replay
 *	 senders.c			admits other nodes on the primary, and counts their acknowledgments
 *	 reserve.c			keeps WAL senders and a replication slot available for the members
 *	 replay_locks.c		makes room for replay in a standby's lock table
 *	 timelines.c		timeline history files, and promotion
 *	 archiving.c		keeps the WAL archive complete across changes of the primary
 *	 slots.c			tells which nodes have the shared replication slots, and keeps slots from resuming with a gap
 *	 slot_copies.c		copies those slots from the primary
 *	 outsiders.c		keeps WAL that a failover can lose from all but the voters
 *	 archive_gate.c		does the same for the archive
 *	 commit.c			commits that only a quorum can end, and tickets in the WAL
 *	 statements.c		which statements may run on this node
 *	 readers.c			the sessions that stay on a standby for bounded or fresh reads
 *	 freshness.c		proves that this node has all acknowledged commits, and bounds how far it is behind
 *	 postmaster.c		starts every server as a standby, and restarts it under the same process ID
 *	 member_guard.c		keeps the data from being used or changed outside the cluster
 *	 local_wal.c		finds the end of the WAL in a directory, and a former primary's recovery point
 *	 node_file.c		what a node remembers about its own data
 *	 rejoin.c			replaces the data directory with a clone
 *	 old_files.c		keeps the files of discarded data for a delta restore
 *	 copy_checker.c		compares this node's data with that of the others
 *	 copy_verdict.c		what it has found
 *	 comparison.c		finds the files, pages and prepared transactions that this node lacks
 *	 initial_sizes.c	notes the sizes of the files before recovery can change them
 *	 data_files.c		moves and removes the files that PostgreSQL has made, and no others
 *	 tablespaces.c		keeps the links in pg_tblspc in line with the cluster's tablespaces
 *	 database_copies.c	keeps replay from copying a database whose source may have changed
 *	 unreadable.c		finds the files that would make a clone fail
 *	 tunnel.c			runs pg_basebackup against the primary, with the cluster's credentials
 */
#ifndef PAXOSKV_PHYSICAL_BOARD_H
#define PAXOSKV_PHYSICAL_BOARD_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/spin.h"

#include "libs/command/members.h"
#include "physical/rules/steward.h"

/* Each holds one command until that has been folded. */
typedef enum Mailbox
{
	MAILBOX_STEWARD,
	MAILBOX_TRANSFER,
	MAILBOXES
} Mailbox;

/* U3: lets the WAL receiver leave its parked state once, in that term. */
typedef struct Permit
{
	uint64 term;                /* 0 if there is none */
	enum steward_action action; /* ACTION_FOLLOW, ACTION_STORE or ACTION_FETCH */
	struct wal_position reach;  /* of the data */
	uint32 donor_id;
	struct wal_position offered; /* the end of the donor's WAL */
	bool is_offer_stored;
	bool has_lost_wal;
} Permit;

/* U42: an answer of the primary, which also counts for all earlier pings. */
typedef struct Pong
{
	uint64 ping;
	uint64 term;
	uint64 lsn; /* the end of its WAL */
} Pong;

typedef struct ReceiverBoard
{
	slock_t mutex;
	int procno; /* NO_PROC unless a WAL receiver is running */
	Permit permit;
	uint64 n_fences; /* a connection ends when this changes */
	bool is_parked;
	bool is_streaming;
	uint64 received_ms;
	uint64 verdict_term;
	enum stream_verdict verdict;
	uint64 pings_asked;
	Pong pong;
	bool is_storing;            /* U48: the stream is not replayed */
	uint64 too_old_term;        /* the last one whose primary lacked WAL that was to be stored */
	struct wal_position stored; /* see struct steward_facts */
} ReceiverBoard;

#define FILE_PART_NAME_BYTES 28
#define TRANSFER_BYTES (256 * 1024)

/* A part of a WAL segment or of a timeline history file. */
typedef struct FilePart
{
	bool is_stored; /* it is in STORED_WAL, and not in pg_wal */
	uint32 offset;
	uint32 length; /* at most */
	char name[FILE_PART_NAME_BYTES];
} FilePart;

/* See wal_transfer.c.  The WAL receiver writes requests, and the consensus worker answers them, under the lock of the PrimaryBoard. */
typedef struct TransferBoard
{
	uint64 number;
	uint32 donor_id;
	FilePart part;
	enum job_state state;
	uint32 length;
	char bytes[TRANSFER_BYTES];
} TransferBoard;

/* See freshness.c. */
typedef struct FreshnessBoard
{
	slock_t mutex;
	int runner; /* the backend that runs round n_begun, or NO_PROC */
	uint64 n_begun;
	uint64 alive_ms; /* when a backend was last seen to run a round */
	uint64 n_passed;
	uint64 slot;           /* the read index of round n_passed */
	pg_atomic_uint32 ends; /* the futex at which backends await the end of a round */
	bool is_wanted;        /* a session has asked for the next field, so the WAL keeper maintains it */
	uint64 current_ms;     /* this node has all commits from before that time, by boot_clock_ms(); or 0 */
} FreshnessBoard;

typedef struct Sender
{
	uint32 node_id; /* 0 if the entry is free */
	pid_t pid;
	bool is_stored; /* U48: its node has no data to compare or to take over with */
} Sender;

typedef struct SendersBoard
{
	slock_t mutex;
	uint64 term;    /* 0 while no sender is admitted */
	uint32 only_id; /* if set, no other node is admitted */
	uint32 voter_ids[PAXOS_MAX_MEMBERS];
	int quorum; /* how many standbys among those have to acknowledge a commit */
	Sender senders[PAXOS_MAX_MEMBERS];
	struct wal_position safe;  /* see outsiders.c */
	uint64 earlier_quorum_lsn; /* of the voters that are no longer counted; protected by SyncRepLock */
} SendersBoard;

/* See copy_verdict.c.  The copy checker writes all of this, and a sender sets is_wanted. */
typedef struct CopyBoard
{
	pg_atomic_uint32 checker_procno; /* NO_PROC until it has started */
	pg_atomic_uint32 is_incomplete;
	pg_atomic_uint32 is_unchecked;
	pg_atomic_uint32 is_wanted;      /* a clone is waiting for a comparison */
	pg_atomic_uint64 fresh_until_ms; /* until then, a clone need not */
} CopyBoard;

typedef struct PhysicalBoard
{
	uint64 life; /* constant */

	/* Protected by the lock of the PrimaryBoard. */
	struct control control; /* its term is 0 until the consensus worker has one */
	uint64 first_slot;
	bool is_posted[MAILBOXES];
	struct control_command commands[MAILBOXES];
	uint64 wanted_epoch; /* the configuration to which wanted_voters refers */
	uint32 wanted_voters;

	/* Written by the steward. */
	pg_atomic_uint32 has_steward_run;
	pg_atomic_uint32 may_read; /* U13: as a standby */
	pg_atomic_uint32 is_cloning;

	/* Written by the job that clones, and reset by the steward. */
	pg_atomic_uint64 clone_lacks_bytes;
	pg_atomic_uint32 clone_needs_room; /* see struct steward_facts */

	/* Written by the copy checker: this node has had all shared slots since it started. */
	pg_atomic_uint32 has_copied_slots;

	/* Written by the WAL receiver. */
	pg_atomic_uint32 is_out_of_room; /* U49 */

	/* Written by the startup process. */
	pg_atomic_uint32 replay_procno; /* NO_PROC until replay has begun */
	pg_atomic_uint32 are_slots_hidden;

	/* Written by the WAL keeper. */
	pg_atomic_uint64 keep_lsn;     /* the redo position of the last checkpoint */
	pg_atomic_uint64 archived_lsn; /* the steward sets it first, at the promotion */
	pg_atomic_uint64 missing_lsn;  /* only by the steward: this node lacks the unarchived WAL before that */
	pg_atomic_uint32 is_disk_full; /* on the primary, only if a successor would have more room */
	pg_atomic_uint32 refuses_writes;
	pg_atomic_uint32 commit_delay_ms;
	pg_atomic_uint32 is_stopping;
	pg_atomic_uint32 apply_delay_ms;
	pg_atomic_uint32 is_delayed;

	/* Written by the consensus worker. */
	pg_atomic_uint64 preference_slot; /* the last one that has set a preference */
	pg_atomic_uint64 folded_slot;     /* "control" is as of this one, even if it names an earlier one */

	/* Written by apply: the end of its last commit. */
	pg_atomic_uint64 keys_lsn;
	/* Written by readers. */
	pg_atomic_uint64 visible_slot; /* the store's tables have at least this one */
	pg_atomic_uint64 feedback_until_ms;

	pg_atomic_uint64 role_checked_ms;
	ReceiverBoard receiver;
	SendersBoard senders;
	FreshnessBoard freshness;
	CopyBoard copy;
	TransferBoard transfer;
} PhysicalBoard;

extern PhysicalBoard *physical_board;

extern void physical_board_attach(void);
/* Returns a palloc'd copy. */
extern struct control *physical_read_control(void);
/* Returns false if the mailbox is still in use. */
extern bool physical_post(Mailbox mailbox, const struct control_command *command);
extern bool physical_is_posted(Mailbox mailbox);
/* Returns the places of the members that answer. */
extern uint32 physical_live_places(const struct control *control);

/* U1: whether this life's first report has come back through the log.  Until then, the control state may be an old one. */
extern bool physical_is_current(const struct control *control);

/* The end of the WAL that this node has stored without replaying it, or 0. */
extern struct wal_position physical_stored_position(void);

/* Wakes the backend that is running a round of freshness.c, if there is one. */
extern void physical_wake_round(void);

static inline bool wait_is_of_class(uint32 wait_event, uint32 class)
{
	return wait_event >> 24 == class >> 24;
}

/* ---- For the consensus worker (control_host.c).  The first two replace the folded state. */

extern void board_begin(const struct paxos_config *config);
/* Returns false if the bytes are no state.  Otherwise it is as of *slot, in *config. */
extern bool board_decode(const uint8 *bytes, uint32 length, uint64 *slot, struct paxos_config *config);
extern uint32 board_encode(uint8 bytes[CONTROL_BYTES_MAX]);
extern void board_fold(uint64 slot, const struct paxos_entry *entry);
/* Shows the state to other processes.  Returns the last slot whose rows every future primary will have (U25). */
extern uint64 board_publish(uint64 first_slot);

/* Commands go one at a time.  They bypass the queue and admission, so that no client and no failure of apply can hold them up. */
extern bool board_next_command(struct operation *operation);
/* That command has been folded, and the result published. */
extern void board_command_is_done(void);

/* U11: names the primary, and counts a node as caught up only if its WAL is too. */
extern void board_adjust_plan(struct plan_view *view);
/* Whether the WAL voters are those of that configuration.  If not, the primary goes on to change them. */
extern bool board_permits(const struct paxos_config *next);

/* D3, D6: the last slot that was ever folded from the log with that ID, as noted outside its directory.  Call it before any fold. */
extern uint64 board_folded_slot(const struct paxos_id *store_id);
/* U29: whether the operator has ordered a new cluster for data that may have the keys of an earlier one. */
extern bool board_has_earlier_keys(void);

#endif /* PAXOSKV_PHYSICAL_BOARD_H */
