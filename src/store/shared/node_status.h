/*
 * node_status.h - what a node publishes of itself and of the others, for everybody to read.
 */
#ifndef PAXOSKV_SHARED_NODE_STATUS_H
#define PAXOSKV_SHARED_NODE_STATUS_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "libs/command/members.h"

/* One member, as this node sees it. */
typedef struct MemberStatus
{
	uint32 node_id;
	char address[PAXOS_ADDRESS_MAX + 1];
	bool voter;
	bool leader;
	bool connected;
	bool self;
	bool applied_known;
	uint64 applied_slot;
	uint64 end_slot;
	int64 bytes_behind;        /* -1: not known here (only the leader knows) */
	TimestampTz last_heard_at; /* 0: never */
	char trouble[256];         /* formation: what is wrong with it, "" if nothing */
	uint64 epoch;              /* 0: not known */
	char state[16];            /* voter, replica, copying, leaving; "" while there is no cluster */
	struct node_options options;
	bool encryption_known; /* there is a connection with it */
	bool encrypted;
	char protocol[16];               /* "TLSv1.3"; "": clear text */
	TimestampTz certificate_ends_at; /* 0: it has shown none */
} MemberStatus;

typedef struct NodeStatus
{
	uint32 node_id;
	char cluster_name[64];
	struct paxos_id cluster_id;
	struct paxos_id store_id;
	/* leader, follower, candidate, unformed, joining, removed, outsider, fenced, dormant, damaged or starting */
	char role[16];
	uint32 leader_id; /* 0: none known */
	struct paxos_ballot ballot;
	uint64 epoch;
	uint64 session;
	uint64 run;
	bool quorum;
	uint64 first_slot;
	uint64 last_slot;
	uint64 chosen_slot;
	uint64 applied_slot;
	uint64 log_bytes;
	uint64 scrub_slot;       /* the next to be read of the old log, which is being read again; 0: it is not */
	TimestampTz scrubbed_at; /* when all of it was read last; 0: not yet */
	uint64 elections;
	uint64 commands;    /* numbered by this node since the server started */
	uint64 syncs;       /* of the log since then */
	char detail[512];   /* why it is dormant, damaged or unformed; "" if nothing */
	char join_state[8]; /* "new" or "lost" while it waits for a member to add or replace it; otherwise "" */
	int n_nodes;
	MemberStatus nodes[PAXOS_MAX_MEMBERS];
} NodeStatus;

#endif /* PAXOSKV_SHARED_NODE_STATUS_H */
