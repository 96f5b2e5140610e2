/*
 * steward.h - decides what a server has to do about the control state: fence, vote, promote, follow, rejoin or step down.  Pure.
 *
 * On each turn the host gathers the facts, calls steward_step(), and performs the action.  It repeats that while the state changes, and
 * then submits the command of steward_command(), if its last one has been folded.  The simulator in test/sim/physical hosts the same code.
 *
 * Clocks only decide when to act, and how long the lease lasts.  No acknowledged commit depends on them.
 */
#ifndef PAXOSKV_PHYSICAL_RULES_STEWARD_H
#define PAXOSKV_PHYSICAL_RULES_STEWARD_H

#include "physical/rules/control.h"
#include "libs/command/term_lease.h"

/* A server passes through these from top to bottom, and only a restart leads from a primary's states back to a standby's. */
enum steward_state
{
	STEWARD_STARTING, /* U1: it does not know yet whether its control state is current */
	STEWARD_FENCING,  /* it waits for its WAL receiver to park */
	STEWARD_FENCED,
	STEWARD_WITHDRAWING, /* U50: it is fenced, and waits until its vote no longer counts */
	STEWARD_FETCHING,
	STEWARD_FOLLOWING,
	STEWARD_STORING, /* U48: it receives and acknowledges WAL, but does not replay it */
	STEWARD_CLONING, /* a copy of the primary is being staged, while the node is either fenced or storing */
	STEWARD_PROMOTING,
	STEWARD_RECOUNTING, /* it waits for its WAL senders to exit, so that it can count other voters */
	STEWARD_SERVING,
	STEWARD_DRAINING,  /* a transfer has been requested */
	STEWARD_RELEASING, /* it has no lease, and waits for the successor to catch up */
	STEWARD_RESIGNED,
	STEWARD_DEPOSED,
	STEWARD_RESTARTING,
	STEWARD_STATES
};

enum steward_action
{
	ACTION_NONE,
	ACTION_FENCE, /* stop the WAL receiver, and let nothing delay replay */
	ACTION_FOLLOW, /* let the parked receiver connect once, with the stock's "needed" as this node's position */
	ACTION_STORE, /* let the parked receiver store the primary's WAL until it is fenced */
	ACTION_FETCH, /* let the parked receiver append the donor's WAL to that of the data, and have it replayed */
	ACTION_CLONE,      /* begin to stage a copy of the primary */
	ACTION_STOP_CLONE, /* give that up */
	ACTION_PROMOTE,    /* end recovery, on the term's timeline */
	ACTION_RECOUNT,    /* refuse new WAL senders, terminate the existing ones, and end any drain */
	ACTION_COUNT,      /* forget all acknowledgments, and admit senders that count the next voters */
	ACTION_BEGIN_DRAIN,
	ACTION_DRAIN,
	ACTION_END_DRAIN,
	ACTION_ISOLATE,  /* admit only the successor's sender, and terminate the others */
	ACTION_END_TERM, /* run no more statements */
	/* The others restart the server. */
	ACTION_FORGET, /* delete the timelines after that of the stock's "needed" */
	ACTION_INSTALL, /* replace the data with the staged copy, after saving steward_excuse() as the stock's "excused" */
	ACTION_DISCARD,   /* unless WAL was lost, save the floor as that; then delete the data */
	ACTION_DISOWN,    /* treat the data as foreign and replaceable from now on */
	ACTION_HAND_OVER, /* in fast mode, which sends the standbys all WAL and lets the archiver finish */
	ACTION_RESTART    /* in immediate mode */
};

/* What a standby holds while its receiver is parked, which proves that it has replayed all that it can. */
struct wal_stock
{
	uint64_t system_id;
	struct wal_position replayed;
	struct wal_position needed; /* the data files may have changes up to here; at least "replayed" (U8) */
	struct wal_position acknowledged; /* the last position that this server is known to have acknowledged */
	struct wal_position excused;      /* the WAL that its last discard or clone has left its data without */
	uint32_t newest_timeline;         /* of its history files */
	bool is_consistent;
	bool is_replaceable;
};

/* The primary's answer to a standby's position. */
enum stream_verdict
{
	VERDICT_NONE, /* the standby may follow, or there is no answer */
	VERDICT_DIVERGED,
	VERDICT_TOO_OLD /* the WAL that it needs has been removed */
};

enum job_state
{
	JOB_PENDING,
	JOB_DONE,
	JOB_FAILED
};

struct steward_facts
{
	const struct control *control;
	uint64_t now_ms; /* read after the control state */
	uint32_t node_id;
	uint64_t life;
	uint32_t timeout_ms;
	const char *address;
	uint32_t live; /* the places of the members that answer, including this one */
	uint32_t
		inaccessible; /* U35: the places of those at which too few voters can log in to establish a term */
	bool has_quorum;
	bool has_log;       /* U25: its log begins no later than after control->durable_slot */
	bool is_unfit;      /* its disk is full or failing */
	bool is_incomplete; /* U47: it lacks something that another node has; it is then unfit too */
	bool is_unchecked;  /* U46: it has not compared its data since it was started or cloned */
	uint32_t flags;     /* to report: about its checksums and its room */
	bool is_witness;    /* U48: its stock is then foreign and replaceable */
	bool can_store;     /* X7: all members can store and fetch WAL, and this one has a receiver to do it */
	bool is_stopping;
	bool is_in_recovery;
	/* On a standby, the last replayed record.  On a primary, a flushed one. */
	struct wal_position position;
	uint64_t keep_lsn;

	/* As a standby */
	const struct wal_stock *stock; /* NULL unless the receiver is parked, and has no permission to connect */
	/* U48: the end of its stored WAL, or 0.  Unless the receiver is parked, this can be an earlier record. */
	struct wal_position stored;
	/* U51: the end of its WAL, if it has been the primary and has yet to replay that; or 0 */
	struct wal_position unreplayed;
	enum stream_verdict verdict; /* of the primary of control->term */
	bool is_streaming;           /* also while it stores the stream */
	struct wal_position received;
	uint64_t received_ms; /* when WAL last arrived; now, while it is being written or replayed */
	enum job_state clone;
	bool needs_room; /* the copy does not fit beside this node's data, but may fit in its place */

	/* As the primary */
	uint32_t senders; /* the places of the members that have a WAL sender */
	uint64_t flushed_lsn;
	uint64_t quorum_lsn;    /* acknowledged by a majority of the voters that ACTION_COUNT has named */
	uint64_t successor_lsn; /* acknowledged by the successor */
	uint64_t applied_slot;  /* the rows of this slot precede flushed_lsn */
	uint64_t archived_lsn;
	bool has_commits;  /* some are waiting for the quorum */
	bool has_sessions; /* some that can move to the next primary have not left yet */
	enum job_state drain;
	uint32_t wanted_voters;         /* places; 0 if no change is wanted */
	struct control_transfer relief; /* the transfer that the declared membership calls for */
};

/* All zero when the server starts. */
struct steward
{
	enum steward_state state;
	uint64_t entered_ms;
	uint64_t term;          /* the last one for which it was fenced, or in which it was promoted */
	struct wal_stock stock; /* as of the last fence */
	uint64_t reported_ms;

	/* What it has last seen of the control state, and since when. */
	uint64_t seen_term;
	uint64_t term_ms;
	uint64_t seen_renewal;
	uint64_t renewal_ms;
	uint64_t no_quorum_ms;
	struct wal_position primary_positions[2]; /* of the last renewal, and of the one before */

	/* As a standby */
	uint64_t followed_term;
	uint64_t waiting_ms; /* since when WAL has been overdue */
	uint64_t clone_due_ms;
	uint64_t clone_pause_ms;
	uint32_t donor_id;           /* U50: of the current or last fetch */
	struct wal_position offered; /* by that donor, whose later reports may have no offer */
	bool is_offer_stored;        /* it is the end of the donor's stored WAL, and not of its data */
	uint32_t tried;              /* the places of the donors that it has asked lately */
	uint64_t fetched_ms;         /* when the last fetch ended */

	/* As the primary */
	uint64_t promotion_ms; /* when that began, and later when it ended */
	uint32_t sent_timeout_ms;
	uint64_t
		shortened_ms; /* the others may go by a shorter timeout than that of any renewal sent before this */
	uint64_t generation; /* of the voters that it counts */
	uint64_t barrier_lsn;
	uint64_t sampled_slot; /* becomes durable when the quorum reaches sampled_lsn */
	uint64_t sampled_lsn;
	uint64_t durable_slot;
	uint64_t transfer_slot;
	uint64_t final_lsn;
	uint64_t relief_due_ms;
};

/* Takes one transition, if any applies.  It also maintains the lease, which pulses may extend between the calls (M2). */
enum steward_action steward_step(struct steward *steward, struct term_lease *lease,
								 const struct steward_facts *facts);
/* Returns whether there is a command to submit.  The facts must be those of the last step, which did not change the state. */
bool steward_command(struct steward *steward, struct term_lease *lease, const struct steward_facts *facts,
					 struct control_command *command);

/* Whether the stock is of another database system, or has yet to be replaced by the seed's. */
bool steward_is_foreign(const struct wal_stock *stock, const struct control *control);
/* U17: whether the node lacks WAL that it once had, and that it has not discarded. */
bool steward_has_lost_wal(const struct steward *steward, const struct steward_facts *facts);
/* U52: what the stock's "excused" has to be once the clone is installed.  The node must have noted it as acknowledged too. */
struct wal_position steward_excuse(const struct steward *steward, const struct steward_facts *facts);
/* Whether the live voters other than this node are a majority. */
bool steward_is_dispensable(const struct control *control, uint32_t live, uint32_t node_id);
/* U10, U13, U22: whether this node knows the fate of all commits of earlier terms, so that it may show its data. */
bool steward_has_joined_term(const struct steward *steward, const struct steward_facts *facts);

#endif /* PAXOSKV_PHYSICAL_RULES_STEWARD_H */
