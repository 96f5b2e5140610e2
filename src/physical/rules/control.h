/*
 * control.h - the control state of physical mode: the term, its primary, and the WAL voters.  Pure.
 *
 * Every node folds this state from the log, without a database, so it is available during recovery too.  No decision here uses a clock.
 * A term is also the timeline on which its primary writes.  docs/internals/physical.md has the rules and the formats.
 */
#ifndef PAXOSKV_PHYSICAL_RULES_CONTROL_H
#define PAXOSKV_PHYSICAL_RULES_CONTROL_H

#include "paxos/paxos.h"

/* The key, in the cluster's own partition, whose puts carry the commands. */
#define CONTROL_KEY "physical/control"
#define CONTROL_COMMAND_BYTES_MAX 512
#define CONTROL_BYTES_MAX 16384

/* The host defines this.  It must not return. */
_Noreturn void control_assert_failed(const char *condition, const char *file, int line);
#define CONTROL_ASSERT(condition)                                                                            \
	((condition) ? (void) 0 : control_assert_failed(#condition, __FILE__, __LINE__))

/* ---------------------------------------------------------------- positions */

/* The end of a record, with that record's timeline.  All zero for a node without the cluster's data. */
struct wal_position
{
	uint32_t timeline;
	uint64_t lsn;
};

/* U5: the timeline decides first, because a longer WAL of an older term may end with records that were never acknowledged. */
static inline bool position_is_before(struct wal_position a, struct wal_position b)
{
	return a.timeline != b.timeline ? a.timeline < b.timeline : a.lsn < b.lsn;
}

static inline bool position_equals(struct wal_position a, struct wal_position b)
{
	return a.timeline == b.timeline && a.lsn == b.lsn;
}

static inline struct wal_position position_max(struct wal_position a, struct wal_position b)
{
	return position_is_before(a, b) ? b : a;
}

/* U8: "ends" has the last position of each timeline in a primary's WAL. */
bool position_is_in_history(struct wal_position position, const struct wal_position *ends, uint32_t n);

/* ---------------------------------------------------------------- commands */

enum control_kind
{
	CONTROL_REPORT = 1, /* a node describes itself; the primary's report also renews its lease */
	CONTROL_CLAIM,      /* a candidate takes the vacant term */
	CONTROL_DEPOSE,     /* ends the term */
	CONTROL_ANNOUNCE,   /* the primary names the next WAL voters */
	CONTROL_TRANSFER,   /* requests a switchover, or withdraws the request */
	CONTROL_PAUSE,      /* U55; these two belong to no term */
	CONTROL_RESUME
};

enum report_flag
{
	REPORT_VOTES = 1 << 0, /* the node will never again acknowledge WAL to the primary of an earlier term */
	REPORT_IS_CANDIDATE = 1 << 1,
	REPORT_IS_REPLACEABLE = 1 << 2, /* the operator permits replacing its data */
	REPORT_IS_READY = 1 << 3,       /* it streams from this term's primary, and its replay keeps up */
	REPORT_IS_CUT_OFF = 1 << 4,     /* it could follow the primary, but gets no WAL */
	REPORT_RENEWS = 1 << 5,
	REPORT_IS_DAMAGED = 1 << 6, /* it cannot replay all the WAL that it is known to have had */
	REPORT_SHUTS_DOWN = 1 << 7, /* U23: with the primary's own DEPOSE, a shutdown checkpoint will follow */
	REPORT_IS_INCOMPLETE =
		1 << 8, /* U47: it lacks a file, a page or a prepared transaction that another node has */
	/* Only the health checks use these two. */
	REPORT_HAS_CHECKSUMS = 1 << 9,
	REPORT_LACKS_CHECKSUMS = 1 << 10,
	REPORT_IS_WITNESS = 1 << 11,     /* U48: it is never to have data */
	REPORT_STORES_WAL = 1 << 12,     /* U48: its position is the end of its stored WAL, and not of its data */
	REPORT_OFFERS_WAL = 1 << 13,     /* U50: its WAL ends at its position, and can be fetched */
	REPORT_FETCHES = 1 << 14,        /* U50: it withdraws its vote, because its WAL is about to grow */
	REPORT_IS_OUT_OF_ROOM = 1 << 15, /* U49: it can store only a little more WAL */
	/* U49: its data has reached keep_lsn, which it has not just inherited.  The fold adds this flag, and keeps it. */
	REPORT_HAS_JOINED = 1 << 16
};

struct control_report
{
	uint64_t term;
	uint64_t life; /* random, and new with each start of the server */
	uint32_t flags;
	uint64_t system_id;
	struct wal_position position;        /* durable on that node, and not beyond the end of its WAL */
	uint64_t keep_lsn;                   /* U19: it may need the WAL from here on; or 0 */
	char address[PAXOS_ADDRESS_MAX + 1]; /* of its SQL port */
};

struct control_renewal
{
	uint64_t sent_ms; /* by the primary's clock, which no other node interprets */
	uint32_t timeout_ms;
	uint64_t generation;   /* U10: a majority of these voters has acknowledged the barrier; or 0 */
	uint64_t durable_slot; /* U25: a majority has the rows of this slot in its WAL */
	uint64_t archived_lsn; /* U26: the archive has all WAL before this; 0 if archiving is off */
};

enum transfer_cause
{
	CAUSE_REQUEST = 1, /* paxos_transfer_primary() */
	CAUSE_PREFERENCE,
	CAUSE_LEAVING,
	CAUSE_FORCE /* U56 */
};

struct control_transfer
{
	uint32_t successor; /* 0 if there is no transfer */
	uint32_t cause;
};

/* A command names its term in report.term, so a late or repeated one is harmless. */
struct control_command
{
	uint32_t kind;
	struct control_report report;
	/* REPORT */
	struct control_renewal renewal;
	/* DEPOSE: the renewal that has timed out, or the request that the primary carries out; 0 if the primary just resigns. */
	uint64_t slot;
	/* ANNOUNCE */
	uint64_t epoch;
	uint64_t generation; /* the current one */
	uint32_t voters;
	/* TRANSFER */
	struct control_transfer transfer;
};

/* Where an entry comes from.  One node's commands are ordered by session, and then by number. */
struct control_origin
{
	uint32_t node_id;
	uint64_t session;
	uint64_t number;
};

/* ---------------------------------------------------------------- the state */

struct control_node
{
	uint64_t session; /* of its latest command */
	uint64_t number;
	struct control_report report;
	uint64_t voted_term;
	struct wal_position
		floor; /* U16: the highest position that it has reported, which is what its vote counts as */
};

/* A voter that the configuration has dropped loses its bit, but still counts in the size. */
struct voter_set
{
	uint32_t places; /* a bit for each place in the configuration */
	uint32_t size;
};

struct control
{
	uint64_t slot; /* the last one that was folded */
	struct paxos_config config;
	struct control_node nodes[PAXOS_MAX_MEMBERS]; /* by place in the configuration */
	uint64_t system_id;                           /* 0 until the first election */

	uint64_t term;
	uint32_t primary_id; /* 0 if the term is vacant */
	uint64_t primary_life;
	uint32_t former_id;       /* the primary of the previous term */
	bool former_shuts_down;   /* U23; it only delays votes, so it is not saved */
	bool former_restarts;     /* U51; likewise */
	struct wal_position fork; /* where the term's timeline begins */
	bool is_established;      /* U10 */
	bool is_pinned;           /* an administrator has chosen the primary, so preferences do not apply */
	uint64_t renewal_slot;    /* of the last renewal, or of the claim */
	struct control_renewal renewal;
	uint64_t durable_slot;
	uint64_t archived_lsn;

	/* U11: the two sets differ while the voters are changing.  Each change begins a generation. */
	struct voter_set voters;
	struct voter_set next_voters;
	uint64_t generation;

	/* A request lasts until it is withdrawn, or until the next term is claimed. */
	struct control_transfer transfer;
	uint64_t transfer_slot;
	uint32_t requester_id;

	bool is_paused; /* U55 */
};

/* The state of a cluster that has just formed. */
void control_init(struct control *control, const struct paxos_config *config);
/* Folds a command, or the configuration of a stop sign.  The caller advances control->slot first. */
void control_apply(struct control *control, struct control_origin origin,
				   const struct control_command *command);
void control_reconfigure(struct control *control, const struct paxos_config *config);

/* Returns the node's place, or -1 if it is no member or is leaving. */
int control_place(const struct control *control, uint32_t node_id);
/* Returns the set that has only that node's place, or an empty one. */
uint32_t control_bit_of(const struct control *control, uint32_t node_id);
/* U55, U56: whether a term may end because of a fault. */
bool control_may_depose(const struct control *control);
/* Whether that node's claim would succeed now. */
bool control_can_win(const struct control *control, int place);
/* U1: whatever an earlier life of a node has seen or promised precedes this life's first report in the log.  The place may be -1. */
bool control_has_report_of(const struct control *control, int place, uint64_t life);
/* Whether the node's last report is of this term, and has that flag. */
bool control_has_flag(const struct control *control, int place, enum report_flag flag);
bool voters_have_majority(struct voter_set set, uint32_t places);
bool control_voters_are_changing(const struct control *control);
/* The voters of a configuration that is about to follow the current one, by their places in the current one. */
struct voter_set control_voters_of(const struct control *control, const struct paxos_config *config);
/* The position in the primary's last report, or 0 if there is no primary. */
uint64_t control_primary_lsn(const struct control *control);
/* U19: the oldest position that any member or the archive needs, or 0 if none has reported one. */
uint64_t control_keep_lsn(const struct control *control);
/* The places of the members whose last report is that of a witness. */
uint32_t control_witnesses(const struct control *control);
/*
 * U48, U49: a majority of the voters has had all of the primary's WAL before this position.  With "as_data", stored WAL does not count.  Returns 0
 * if no such position is known.
 */
uint64_t control_majority_lsn(const struct control *control, bool as_data);
/* U49: whether commits depend on a witness that has no room for them, given the places of the members that have a WAL sender. */
bool control_lacks_room(const struct control *control, uint32_t senders);

/* ---------------------------------------------------------------- formats (control_format.c) */

/* These return the length. */
uint32_t control_command_encode(const struct control_command *command,
								uint8_t bytes[CONTROL_COMMAND_BYTES_MAX]);
uint32_t control_encode(const struct control *control, uint8_t bytes[CONTROL_BYTES_MAX]);
/* These return false if the bytes are corrupt, or of another version. */
bool control_command_decode(struct control_command *command, const uint8_t *bytes, uint32_t length);
bool control_decode(struct control *control, const uint8_t *bytes, uint32_t length);

#endif /* PAXOSKV_PHYSICAL_RULES_CONTROL_H */
