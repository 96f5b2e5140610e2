/*
 * state_board.h - T3 in shared memory: whose state is what, who asks for a recount, and whether this node has stopped.
 *
 *	 the apply worker	points of its own state; stops when "diverged" is set
 *	 a recount worker	what it counted
 *	 consensus worker	asks, tells and hears (consensus/compare_state.c), and sets "diverged"
 *	 a backend			asks a question, waits for answers (client/verify.c)
 *
 * Where states differ, the consensus worker compares the logs, too (consensus/compare_logs.c): what to do depends on it.
 */
#ifndef PAXOSKV_SHARED_STATE_BOARD_H
#define PAXOSKV_SHARED_STATE_BOARD_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "port/atomics.h"
#include "storage/condition_variable.h"

#include "paxos/paxos.h"
#include "libs/command/state_compare.h"
#include "store/shared/configuration_board.h"
#include "store/shared/vitals.h"
#include "libs/transport/state_message.h"

/* Why a node's state is not the cluster's, in a sentence or two. */
#define DIVERGENCE_MAX 512

/* What a recount worker found. */
#define RECOUNT_DETAIL_MAX 300

typedef struct Recount
{
	struct state_recount result;
	/* a sentence that names the first row that is not as it was written; "": none is known */
	char detail[RECOUNT_DETAIL_MAX];
	uint64 requests; /* how many request ids are remembered */
} Recount;

/* A member, as it was heard last. */
typedef struct NodeState
{
	uint32 node_id;
	bool voter;
	bool connected;
	bool diverged;
	struct state_points points; /* of this node itself: see StateBoard */
	uint64 answered;            /* the last question of this node's that it answered, 0: none */
	struct state_recount recount;
	bool compares_logs;      /* it can tell what its log has */
	bool logs_compared;      /* with this node's, which has nothing else */
	struct paxos_slots lost; /* there it has acknowledged writes that others lost; first 0: none */
	bool heard;              /* it has sent a state message since this node started */
	bool stopped;            /* T6: its apply worker */
	uint32 recoveries;       /* T6: how many its state has been through */
	uint32 vitals;           /* the rest are as in struct state_message */
	uint32 relay_roles;
	uint32 connections;
	uint32 connection_limit;
	uint64 vitals_answered;
	struct state_details details;
	char configuration[STATE_CONFIGURATION_MAX]; /* the last one that was not empty */
} NodeState;

/* What comparing the logs has shown.  All zero: nothing yet. */
typedef struct LogVerdict
{
	struct paxos_slots lost; /* there this log and that of node_id have other entries, all of them chosen */
	uint32 node_id;
	uint64 same_from;   /* nothing differs from this slot on, where the latest of the logs begins */
	bool older_unknown; /* ... and the cluster has had slots before it */
} LogVerdict;

typedef enum RecoveryStep
{
	RECOVERY_IDLE,
	RECOVERY_ASKED,   /* by a backend, which may still withdraw it */
	RECOVERY_RUNNING, /* in the apply worker */
	RECOVERY_DONE,
	RECOVERY_FAILED,
	RECOVERY_INTERRUPTED /* the apply worker has exited, before or after its commit */
} RecoveryStep;

/* T6: a call of paxos_recover(), and the apply worker's answer. */
typedef struct RecoveryBoard
{
	RecoveryStep step;
	uint64 applied; /* the slot that the backend has seen applied: the request is void at any other */
	uint32 count;   /* of recoveries, with this one */
	uint64 slot;    /* of the command that was given up; 0: none was */
	uint32 origin;
	char text[DIVERGENCE_MAX]; /* what was given up, or the error */
} RecoveryBoard;

/* All of it under status_lock, but for the atomics. */
typedef struct StateBoard
{
	/* whoever has written something for the consensus worker to look at adds one */
	pg_atomic_uint64 changes;
	/* broadcast when the nodes' part has changed */
	ConditionVariable heard_cv;

	/* the apply worker */
	struct state_points points;
	uint32 recoveries; /* T6: how many this node's state has been through */
	RecoveryBoard recovery;

	/* backends: a question that rises; the slot that has to be applied before the recount; until when it is asked */
	uint64 question;
	uint64 question_slot;
	TimestampTz question_until;

	/* the consensus worker numbers the recount workers; each leaves what it counted, and its number */
	uint32 counting;
	uint32 counted;
	Recount recount;

	/* the consensus worker, by what it finds, or the apply worker, by what it stored; only a snapshot or a recovery resets it */
	pg_atomic_uint32 diverged;
	char divergence[DIVERGENCE_MAX];
	LogVerdict logs;

	/* the consensus worker */
	int n_nodes;
	NodeState nodes[PAXOS_MAX_MEMBERS];

	uint64 log_end; /* as of this node's own answer on its vitals; NodeStatus can be a second older */
	VitalsBoard vitals;
	ConfigurationBoard configuration;
} StateBoard;

/*
 * Whether a member that is not known to have a state at that slot never will.  One that has stopped behind it had one,
 * and only tells no more of it, as after a restart.
 */
static inline bool state_is_lost(const NodeState *node, uint64 slot)
{
	return node->diverged && state_points_last(&node->points) < slot;
}

/* Why this node's state is not the cluster's, with what was lost; "": it is.  status_lock is held. */
extern void state_board_explain(char text[DIVERGENCE_MAX]);
/* Takes back what that has written, in an earlier life.  status_lock is held. */
extern void state_board_recall(const char *text);
#define RESYNC_ADVICE                                                                                        \
	"Calling paxos_resync() on this node loads a snapshot from another node, and saves the rows that it "    \
	"replaces in paxoskv.displaced_rows. If all nodes have stopped, call paxos_recover() on one of them."

/* What to do on this node then; palloc'd. */
extern char *state_board_advice(void);

#endif /* PAXOSKV_SHARED_STATE_BOARD_H */
