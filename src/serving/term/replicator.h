/*
 * replicator.h - what serving needs from the engine that replicates the primary's data.
 *
 * The engine decides which node is the primary, and serving keeps the sessions.  The engine's part of the bargain is this:
 *
 * - A transaction calls term_begin_write() before it changes replicated data, and its commit is conditional on that term.
 * - The engine reports how far this node has come through the "progress" of its TableEngine.
 * - Its REPLAY_WORKER is woken when this node claims or loses a term.  Once it has caught up, it calls term_activate().
 */
#ifndef PAXOSKV_SERVING_TERM_REPLICATOR_H
#define PAXOSKV_SERVING_TERM_REPLICATOR_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "store/client/port.h"
#include "store/engine/engine.h"
#include "store/shared/primary_board.h"

/* What a member does in physical mode. */
typedef enum MemberState
{
	MEMBER_DOWN,
	MEMBER_PRIMARY,
	MEMBER_STREAMING,
	MEMBER_CATCHING_UP,
	MEMBER_WAITING, /* it does not stream, for none of the following reasons */
	MEMBER_CLONING, /* from here on, its WAL is no part of the primary's */
	MEMBER_FOREIGN_DATA,
	MEMBER_LOST_WAL
} MemberState;

typedef struct WalMember
{
	MemberState state;
	bool votes;         /* it is a WAL voter, and is to remain one */
	bool is_incomplete; /* U47 */
	bool has_checksums; /* neither of these is set while that is unknown */
	bool lacks_checksums;
	bool has_position;       /* the next two are known */
	uint64 lag_bytes;        /* by the last reports, which are up to half of paxoskv.primary_timeout apart */
	uint64 retained_bytes;   /* of WAL, which the others keep for it */
	const char *sql_address; /* NULL or empty until it has reported one */
	const char *login_obstacle; /* U34: why the others could not follow it, or NULL */
} WalMember;

/* What primary mode knows of a node.  Each obstacle is a sentence, or NULL. */
typedef struct Successor
{
	const char *obstacle;          /* to a transfer */
	const char *failover_obstacle; /* which includes that one */
	const char *slots_obstacle;
	bool lacks_relay;
	bool has_lag; /* the next one is known */
	uint64 lag_ms;
} Successor;

struct Checker;

typedef struct Replicator
{
	/* ---- Backends call these in a transaction. */

	/* Whether the catalogs show any replicated data.  Until apply has started, there is no term to tell. */
	bool (*has_data)(void);
	/* Whether the role of that name is the same role on all nodes. */
	bool (*role_is_shared)(const char *name);
	/* Whether this node has received a change to that role, but not replayed it (M35). */
	bool (*role_is_stale)(const char *name);
	/* Whether a type that is not built in has the same OID on all nodes. */
	bool (*type_is_shared)(Oid type);
	/* M19: these carry the sequence numbers that the session has drawn, and that the log may lack, to the next primary. */
	void (*save_draws)(StringInfo record);
	void (*restore_draws)(StringInfo record);
	/* Whether there are any to save, or else whether they have changed since the last time.  This needs no transaction. */
	bool (*has_draws)(bool only_changes);
	/* paxos_transfer_primary().  Returns the new term. */
	uint64 (*transfer)(uint32 node_id);

	/* ---- Physical mode has these in place of the log's keys and the term keeper.  They are NULL otherwise. */

	/* Waits until this node has replayed all that the primary has committed so far.  Returns false if it cannot, in time. */
	bool (*catch_up)(uint64 deadline);
	/* U43: whether this node can serve reads within paxoskv.max_standby_lag. */
	bool (*is_within_lag_bound)(void);
	/* U44: paxoskv.standby_reads keeps this session here.  The login fails if the node cannot serve it. */
	void (*begin_reading)(void);
	/* M42: makes a mark of this session durable. */
	void (*mark)(uint64 mark);
	/* Another node has proved its identity, and logs in for the engine's own purposes.  Raises FATAL, or sets the session's role. */
	void (*admit_peer)(Port *port, uint32 node_id, const char *request);
	/* "vitals" are those that the member has last reported, or 0 if it does not answer. */
	WalMember (*describe_member)(uint32 node_id, uint32 vitals);
	/* U37: returns the voter for whose replay a failover would wait, and for how long.  Returns 0 if too few voters are running. */
	uint32 (*find_awaited)(uint64 *replay_ms);

	/* ---- Primary mode has these for serving/health.  They are NULL otherwise. */

	/* Runs the check that the checker names. */
	void (*check_health)(struct Checker *checker);
	Successor (*describe_successor)(uint32 node_id);
} Replicator;

/* Defined in src/engines.c.  It is NULL outside physical mode in a library without the frozen engines, where there is never a term. */
extern const Replicator *replicator;

#endif /* PAXOSKV_SERVING_TERM_REPLICATOR_H */
