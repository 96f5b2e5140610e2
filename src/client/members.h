/*
 * members.h - a backend's half of changing the cluster's nodes (PROTOCOL G): declares what is wanted, and waits until it is so.
 */
#ifndef PAXOSKV_CLIENT_MEMBERS_H
#define PAXOSKV_CLIENT_MEMBERS_H

#include "postgres.h"

#include "client/client.h"
#include "shared/members_board.h"

/* What a call declares, in one command. */
typedef struct MembersChange
{
	struct declared_set declared; /* in any order */
	bool sets_replace_lost_after;
} MembersChange;

/* What the workers last said, without waiting; no members where they say nothing. */
extern void client_copy_members(MembersView *view);
/* Sleeps until the consensus worker updates its view of the members, or until the deadline. */
extern void client_sleep_on_members(uint64 deadline);
/* X7: a member that has not said that it has all of these features; 0: there is none. */
extern uint32 client_member_without(uint64 features);

/* The cluster as this node sees it.  A cluster of one that has not formed is formed; 55000 where this node is in none. */
extern void client_look_at_members(MembersView *view);

/*
 * Returns the epoch in which it is so.  A cancel ends the wait alone: the leader goes on.  55000 if that would leave no
 * majority that answers, a node's version can't do it, or a server that is to come is not empty.
 */
extern uint64 client_change_members(const MembersChange *change, const MembersView *view,
									const char *request_id, uint32 request_id_length);

/* C15: begins a new cluster with this node alone; its id.  55000 where nothing is lost for good, or another one has more. */
extern struct paxos_id client_force_new_cluster(const char *reason);

/* Returns who leads.  node_id 0: the best placed other node.  55000 if it can't. */
extern uint32 client_transfer_leader(uint32 node_id);

#endif /* PAXOSKV_CLIENT_MEMBERS_H */
