/*
 * commands.h - leases as this node's table has them, and the commands that change them (command/leases.h).
 *
 * Everything that reads does so with the active snapshot.
 */
#ifndef PAXOSKV_LEASES_COMMANDS_H
#define PAXOSKV_LEASES_COMMANDS_H

#include "postgres.h"

#include "store/catalog/kv_scan.h"
#include "store/client/client.h"
#include "libs/command/leases.h"

/* Its bytes are palloc'd, and terminated by a zero. */
typedef struct LeaseRow
{
	const char *key;
	uint32 key_length;
	const char *value;
	uint32 value_length;
	uint64 revision;
	uint64 create_revision;
} LeaseRow;

/* Scans the leases' partition from one key up to another, in the active snapshot.  kv_scan_end() ends that. */
extern void lease_walk_begin(KvScan *walk, const char *from, const char *below, ScanDirection direction);
extern bool lease_walk_next(KvScan *walk, LeaseRow *row);

typedef struct Lease
{
	char name[LEASE_NAME_LENGTH + 1];
	uint64 number;
	uint64
		token; /* by which it was found, or 0; the commands on it then fail if that lock has been released (K19) */
	uint64 revision; /* of the last sign of life */
	struct lease_terms terms;
} Lease;

/* Returns false if there is none, any more or yet.  The token of a lock finds the lease that owns it, whose number may be lower. */
extern bool lease_find(uint64 number, Lease *lease);
extern bool lease_find_named(const char *name, Lease *lease);
/* Finds the place of the lock's holder, and returns false if the lock is free.  It takes its own snapshot. */
extern bool lease_first_place(TextArgument lock, LeaseRow *first);
/* Returns the key of the place right before that number in the lock's queue, or NULL.  It takes its own snapshot. */
extern const char *lease_predecessor(TextArgument lock, uint64 number);
/* Returns the token of the place with that key, or 0 if there is none.  It takes its own snapshot. */
extern uint64 lease_place_token(const char *key);
extern uint64 lease_count(void);
/* Finds the lease that a key is attached to.  This scans the index entries of the keys of the leases that are older than the key, newest first. */
extern bool lease_find_of_key(TextArgument partition, TextArgument key, Lease *lease);

/* V2: whether the user may write the lease's lock and all its keys, which is needed to use, renew or end it. */
extern bool lease_is_permitted(const Lease *lease);
extern void lease_report_denial(const Lease *lease, int level);
/* Raises 42501 unless the lease is permitted. */
extern void lease_check_privileges(const Lease *lease);

/* A command in the making; palloc'd. */
typedef struct LeaseChange
{
	struct operation *operations;
	uint32 n;
	uint32 room;
	bool is_exempt; /* from the privileges on its keys */
} LeaseChange;

/* Adds an operation on a row of the leases' partition; good until the next one.  The key is copied. */
extern struct operation *lease_change_add(LeaseChange *change, uint8 kind, const char *key);
extern void lease_change_set_value(struct operation *operation, const char *value, uint32 length);
/* Only if the row's revision, or create_revision, is that one; 0: it is not there. */
extern void lease_change_require(struct operation *operation, enum operation_precondition precondition,
								 uint64 number);

/* Writes the lease's row: it is alive. */
extern struct operation *lease_change_renew(LeaseChange *change, const Lease *lease);
/* Writes the place of a lock's lease, with its terms. */
extern void lease_change_place(LeaseChange *change, const Lease *lease);
/* The connections of this node are alive. */
extern void lease_change_renew_node(LeaseChange *change);
/* Ends it with its place and its keys.  The command fails if one of its keys has changed since, or another was attached. */
extern void lease_change_end(LeaseChange *change, const Lease *lease, bool unless_renewed);
/* K19: deletes a place that is attached to the lease.  The command fails if the place no longer has that token. */
extern void lease_change_end_place(LeaseChange *change, const Lease *lease, const char *key, uint64 token);
/* K5: deletes some of the keys that a restored dump has attached to leases that it does not contain.  Adds nothing once all are gone. */
extern void lease_change_end_restored_keys(LeaseChange *change);
/* K14: takes its number away, so that nothing can be attached any more.  */
extern void lease_change_close(LeaseChange *change, const Lease *lease);
/* Returns NULL unless the lease that had this number is closed, and has not been ended yet. */
extern const char *lease_name_if_closed(uint64 number);
/* V2: raises 42501 unless the user may end the lease. */
extern void lease_change_authorize_end(LeaseChange *change, const Lease *lease);
/* K3, K14: renews a lease to which the command attaches keys.  With BRANCH_THEN, the caller must check that the lease exists. */
extern void lease_change_use(LeaseChange *change, const Lease *lease, uint8 branch);
/* Has the key that the operation puts go with the lease, in that operation's branch.  This needs lease_change_use(). */
extern void lease_change_attach(LeaseChange *change, const Lease *lease, const struct operation *put);
/* Deletes the rows that still name keys which have been deleted or detached.  They keep a range from moving (N15). */
extern void leases_forget_detached_keys(void);
/* 54000: too many keys would go with the lease. */
extern void lease_change_check_keys(const LeaseChange *change, const Lease *lease);
/* Adds an operation of the caller's, whose bytes stay his. */
extern void lease_change_append(LeaseChange *change, const struct operation *operation);

extern ClientResult lease_change_submit(const LeaseChange *change);

/*
 * K11: a call's request id.  The commands of two calls that ask the same differ: by a new lease's name, or by what the node
 * knows.  So the id is bound to a digest of what was asked.
 */
typedef struct LeaseRequest
{
	const char *id; /* the caller's bytes */
	uint32 length;  /* 0: it has none */
	char digest[STATEMENT_DIGEST_BYTES];
} LeaseRequest;

/* Asked: the function's name and its arguments, written so that no other call reads the same. */
extern LeaseRequest lease_request(const char *id, uint32 length, const char *asked);
/* Whether this node has applied a command of that call; *result is its result then.  22023: the id is another call's. */
extern bool lease_request_is_done(const LeaseRequest *request, ClientResult *result);
/* A command that fails and has no BRANCH_ELSE is not remembered, so it can be made anew under the same id. */
extern ClientResult lease_change_submit_once(LeaseChange *change, const LeaseRequest *request);

/* Finds it, if it is there at some moment of this call; needs no snapshot. */
extern bool lease_look_up(uint64 number, Lease *lease);
/* The same for leases of which only the numbers are set, distinct and ascending.  Those that have ended get revision 0. */
extern void lease_look_up_many(Lease *leases, uint32 n);
/*
 * Makes the operation a check that the lease is there, and that it holds the lock if one is named (length 0: none).  Returns
 * false if the check is certain to fail.
 */
extern bool lease_set_check(struct operation *operation, uint64 number, const char *lock, uint32 lock_length,
							Lease *lease);

/* ---------------------------------------------------------------- transactions with leases */

/*
 * A transaction of several keys that checks leases, or puts keys under them.
 */

/* A put of BRANCH_THEN whose key is to go with a lease. */
typedef struct LeasedPut
{
	uint32 place; /* among the operations */
	uint64 lease;
} LeasedPut;

/*
 * As client_submit(), but never deferred; it succeeds only if the leases of these puts are there, too, and keeps them alive.  The details of its
 * result begin with those of the operations.  The puts are sorted.
 */
extern ClientResult lease_submit_transaction(const struct operation *operations, uint32 n_operations,
											 LeasedPut *puts, uint32 n_puts, const LeaseRequest *request);

#endif /* PAXOSKV_LEASES_COMMANDS_H */
