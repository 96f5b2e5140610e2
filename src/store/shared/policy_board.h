/*
 * policy_board.h - what the processes of a node share about privileges on keys and quotas (command/policy.h).
 */
#ifndef PAXOSKV_SHARED_POLICY_BOARD_H
#define PAXOSKV_SHARED_POLICY_BOARD_H

#include "postgres.h"

#include "port/atomics.h"

#include "libs/command/version.h"

/* Whether this node's table has a policy.  Without one, backends need not read the table to check privileges. */
typedef enum PolicyUse
{
	POLICY_UNKNOWN = 0,
	POLICY_ABSENT,
	POLICY_PRESENT
} PolicyUse;

typedef struct PolicyBoard
{
	/* A PolicyUse.  Whichever worker writes the table leaves POLICY_ABSENT before it commits a policy. */
	pg_atomic_uint32 use;
	/* The size of the records of history that apply has committed since the server started. */
	pg_atomic_uint64 history_bytes;
	/* Written by apply when it begins: this revision had been applied at this TimestampTz (K18). */
	pg_atomic_uint64 start_revision;
	pg_atomic_uint64 start_date;
	/* Written by apply and, in physical mode, by the consensus worker.  It is only ever raised (X7). */
	pg_atomic_uint32 cluster_version;
	/* Written by the consensus worker: no entry that apply has yet to apply, through this slot, changes the policy (V6). */
	pg_atomic_uint64 unchanged_through;
} PolicyBoard;

/* Why apply has refused a command (V5).  It reaches the client in the details of its request. */
typedef struct QuotaExcess
{
	bool is_of_keys; /* otherwise the numbers are bytes */
	int64 limit;
	int64 used;
	int64 added;
	char partition[128]; /* truncated if necessary */
} QuotaExcess;

#endif /* PAXOSKV_SHARED_POLICY_BOARD_H */
