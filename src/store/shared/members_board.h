/*
 * members_board.h - the cluster's nodes in shared memory: which are wanted, which there are, and what that waits for.
 *
 *	 the apply worker	  what administrators declared, as the tables have it (apply/members.c)
 *	 consensus worker	  the configuration that this node is in, and what keeps it from being as declared
 *						  (consensus/members.c)
 *	 a backend			  declares by a command, and waits here until it is so (client/members.c)
 */
#ifndef PAXOSKV_SHARED_MEMBERS_BOARD_H
#define PAXOSKV_SHARED_MEMBERS_BOARD_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "port/atomics.h"
#include "storage/condition_variable.h"

#include "libs/command/members.h"
#include "libs/transport/handshake.h"

#define MEMBER_TEXT_MAX 256

/* A node that is not as it was declared. */
typedef struct MemberWait
{
	uint32 node_id;
	bool wanted;
	enum plan_wait wait;
	char text[MEMBER_TEXT_MAX]; /* what it waits for, as a sentence without its end */
	int64 lag_bytes;            /* -1: not known here */
	TimestampTz since;
} MemberWait;

/* What the consensus worker says. */
typedef struct MembersView
{
	struct paxos_config config;                    /* no members: this node is in none */
	struct plan_server servers[PAXOS_MAX_MEMBERS]; /* by place in it: what is heard of each */
	bool settled;  /* C10: a quorum has entered it; and no end of it is under way */
	bool released; /* C10: nobody needs this node any more, and "config" is the last that it hears of */
	bool overrides_preferences; /* G9: an administrator has named the leader */
	uint64 looked;              /* "asked" when it looked at them last */
	struct declared_set declared;
	uint64 declared_slot; /* all of it is as of the declarations through this slot */
	int n_waits;
	MemberWait waits[DECLARED_MAX];
} MembersView;

/*
 * J1: what the server at an address says to this node.  When the last question is answered, or old, a backend may write its own
 * and add one to "asked"; the consensus worker answers.
 */
typedef struct MembersProbe
{
	pg_atomic_uint64 asked;
	uint64 asked_ms;
	uint32 node_id;
	char address[PAXOS_ADDRESS_MAX + 1];
	uint64 answered;
	enum handshake_refusal refusal;
	bool found_node; /* a node of paxoskv has answered */
} MembersProbe;

/* All of it under status_lock, but for the atomics. */
typedef struct MembersBoard
{
	/* the apply worker adds one where its part has changed */
	pg_atomic_uint64 changes;
	struct declared_set declared;
	uint64 declared_slot;             /* as of this slot */
	struct paxos_config table_config; /* of the epoch that the tables are in; no members: they are empty */

	/* backends add one to have a view that is not older */
	pg_atomic_uint64 asked;

	/* the consensus worker */
	MembersView view;
	/*
	 * C15: a backend adds one to "asked" when it has written the reason; the consensus worker says which was answered, and
	 * how: "" and the new cluster's id, or why not
	 */
	pg_atomic_uint64 force_asked;
	int force_callers; /* who wait for that answer; without any the question is withdrawn */
	char force_reason[PAXOS_REASON_MAX + 1];
	uint64 force_answered;
	char force_refusal[MEMBER_TEXT_MAX];
	struct paxos_id forced_cluster;
	MembersProbe probe;

	/* broadcast when what the consensus worker says has changed */
	ConditionVariable changed_cv;
} MembersBoard;

#endif /* PAXOSKV_SHARED_MEMBERS_BOARD_H */
