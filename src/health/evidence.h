/*
 * evidence.h - the facts on which the health checks are based.
 */
#ifndef PAXOSKV_HEALTH_EVIDENCE_H
#define PAXOSKV_HEALTH_EVIDENCE_H

#include "postgres.h"

#include "paxos/quorum.h"
#include "physical/condition.h"
#include "store/shared/primary_board.h"
#include "store/shared/shmem.h"

typedef struct NodeEvidence
{
	uint32 id;
	const MemberStatus *status;
	bool answers;  /* it has answered just now */
	uint32 vitals; /* 0 unless it answers */
	uint32 relay_roles;
	uint32 connections;
	uint32 connection_limit;
	struct state_details details;
	const char *configuration; /* see shared/vitals.h; NULL if the node has told none */
	WalMember wal;             /* in physical mode */
} NodeEvidence;

typedef struct Evidence
{
	NodeStatus status;
	Admission admission;
	bool has_synced;    /* a linearizable read has succeeded */
	uint64 log_end;     /* this node's, when it first answered */
	bool has_committed; /* that slot has been chosen */
	bool can_read_keys;
	struct quorums quorums;
	TermView view; /* only the latest term and its primary */
	int n_nodes;   /* without those that are leaving */
	NodeEvidence nodes[PAXOS_MAX_MEMBERS];
} Evidence;

extern Evidence *evidence_gather(void);
/* Returns what the node has last reported in physical mode, without asking it.  The result has no status. */
extern NodeEvidence evidence_recall(uint32 node_id);

#endif /* PAXOSKV_HEALTH_EVIDENCE_H */
