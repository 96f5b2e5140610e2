/*
 * members.h - a backend's half of changing the cluster's nodes (PROTOCOL G): declares what is wanted, and waits until it is so.
 */
#ifndef PAXOSKV_CLIENT_MEMBERS_H
#define PAXOSKV_CLIENT_MEMBERS_H

#include "postgres.h"

#include "store/client/client.h"
#include "store/shared/members_board.h"

/* What a call declares, in one command. */
typedef struct MembersChange
{
	struct declared_set declared; /* in any order */
	bool is_whole_list;           /* no other node is to remain, and replace_lost_after is set too */
	uint32 heir_of; /* the first node takes from this one each option that it has not set; 0: of none */

	/* These say what client/sites.c has declared, and waits for. */
	uint32 altered; /* the node that is to gain or lose its vote; 0: none */
	bool demotes;
	bool sets_write_quorum;
} MembersChange;

/* What the workers last said, without waiting; no members where they say nothing. */
extern void client_copy_members(MembersView *view);
/* U25: the workers of a standby in physical mode know no declarations, so this reads the table.  Anywhere else it returns false. */
extern bool client_read_declared_on_standby(const struct paxos_id *cluster_id, struct declared_set *declared);
/* Sleeps until the consensus worker updates its view of the members, or until the deadline. */
extern void client_sleep_on_members(uint64 deadline);
/* X7: returns a member that is not known to have at least this version, or 0. */
extern uint32 client_member_without(uint32 version);

/* The cluster as this node sees it.  A cluster of one that has not formed is formed; 55000 where this node is in none. */
extern void client_look_at_members(MembersView *view);
/* The same, but with every change that any node has acknowledged.  This needs a quorum. */
extern void client_read_members(MembersView *view);

/*
 * Returns the epoch in which it is so.  A cancel ends the wait alone: the leader goes on.  55000 if that would leave no
 * majority that answers, a node's version can't do it, or a server that is to come is not empty.
 */
extern uint64 client_change_members(const MembersChange *change, MembersView *view, const char *request_id,
									uint32 request_id_length);

/* The steps of a change, for client/sites.c. */
extern struct operation members_put_row(const char *key, const char *value, uint32 length);
extern struct operation members_delete_row(const char *key);
extern struct operation members_option_row(const MembersView *view, const struct node_options *options,
										   enum node_option option);
/* G5: raises 55000 if too few reachable voters would remain. */
extern void members_check_quorum(const MembersChange *change, const MembersView *view);
/* G14: raises 55000 if the voters with data would be no majority. */
extern void members_check_layout(const MembersChange *change, const MembersView *view);
/* Deletes what is still declared of a node that has been removed, so that its ID starts afresh.  Updates the view. */
extern void members_forget_removed(MembersView *view, uint32 node_id);
/* Waits until what was declared in that slot has been carried out, and returns the view of that moment. */
extern void members_wait_for_change(const MembersChange *change, uint64 slot, MembersView *view);

/* C15: begins a new cluster with this node alone; its id.  55000 where nothing is lost for good, or another one has more. */
extern struct paxos_id client_force_new_cluster(const char *reason);

typedef enum TransferCause
{
	TRANSFER_ON_REQUEST, /* an administrator's, which overrides preferences (G9) */
	TRANSFER_AUTOMATIC
} TransferCause;

/* Returns who leads.  node_id 0: the best placed other node.  55000 if it can't. */
extern uint32 client_transfer_leader(uint32 node_id, TransferCause cause);

/* An error context callback for a transfer that may still take place after the error.  Its argument becomes the DETAIL. */
extern void client_mark_transfer_unknown(void *detail);

#endif /* PAXOSKV_CLIENT_MEMBERS_H */
