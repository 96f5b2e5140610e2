/*
 * condition.h - what the health checks need to know in physical mode.
 */
#ifndef PAXOSKV_PHYSICAL_CONDITION_H
#define PAXOSKV_PHYSICAL_CONDITION_H

#include "postgres.h"

/* What a member does. */
typedef enum MemberState
{
	MEMBER_DOWN,
	MEMBER_PRIMARY,
	MEMBER_STREAMING,
	MEMBER_WITNESS, /* the same, for a witness */
	MEMBER_CATCHING_UP,
	MEMBER_WAITING, /* it does not stream, for none of the following reasons */
	MEMBER_DELAYED,
	MEMBER_CLONING, /* from here on, its WAL is no part of the primary's */
	MEMBER_FOREIGN_DATA,
	MEMBER_LOST_WAL
} MemberState;

typedef struct WalMember
{
	MemberState state;
	bool votes;          /* it is a WAL voter, and is to remain one */
	bool is_witness;     /* in any state */
	bool acknowledges;   /* it stores the primary's WAL, with or without data */
	bool is_out_of_room; /* for that WAL */
	bool is_incomplete;  /* U47 */
	bool has_checksums;  /* neither of these is set while that is unknown */
	bool lacks_checksums;
	bool has_position;       /* the next two are known */
	uint64 lag_bytes;        /* by the last reports, which are up to half of paxoskv.primary_timeout apart */
	uint64 retained_bytes;   /* of WAL, which the others keep for it */
	const char *sql_address; /* NULL or empty until it has reported one */
	const char *login_obstacle; /* U34: why the others could not follow it, or NULL */
} WalMember;

/* For the WAL keeper, at every turn: publishes this node's vitals. */
extern void condition_measure(void);
/* "vitals" are those that the member has last reported, or 0 if it does not answer. */
extern WalMember condition_of_member(uint32 node_id, uint32 vitals);

#endif /* PAXOSKV_PHYSICAL_CONDITION_H */
