/*
 * lease.h - the life of a lease, as functions of leases and of locks need it.  Each is one command, or several tries of one.
 */
#ifndef PAXOSKV_LEASES_LEASE_H
#define PAXOSKV_LEASES_LEASE_H

#include "postgres.h"

#include "store/client/client.h"
#include "store/leases/commands.h"
#include "store/leases/holds.h"

/* ttl_ms 0: it lives with this connection. */
extern struct lease_terms lease_terms_of(uint64 ttl_ms);

/* K6 */
extern bool lease_is_long(uint64 ttl_ms);

/* The keeper's last count of the leases, and one for each slot since. */
extern uint64 lease_count_at_most(void);

/* Of a call without a request id. */
#define LEASE_NO_REQUEST (&(const LeaseRequest){.id = ""})

/* Begins one with these terms.  Where an earlier call with that request id has, only the number is filled in. */
extern void lease_begin(Lease *lease, struct lease_terms terms, const LeaseRequest *request);

/* Whether this node has the lease with that name now. */
extern bool lease_exists(const char *name);

/* Another sign of life; with_terms: it is a lock's, and its holder gives it these terms.  False: it has ended. */
extern bool lease_renew(const Lease *lease, bool with_terms);

/* Renews all that have not ended, normally in one command.  The leases are as for lease_look_up_many(). */
extern void lease_renew_many(Lease *leases, uint32 n);

/* False: it had ended, and not by a call with that request id. */
extern bool lease_end(uint64 number, const LeaseRequest *request);

/* This connection lets go of it: if it lived with the connection, it ends now. */
extern void lease_let_go(const char *lease);

/* 42704 */
pg_noreturn extern void lease_raise_ended(int64 number);

/* ---- lock.c */

#define LOCK_NO_DEADLINE PG_UINT64_MAX

/* Returns the fencing token, or 0 if another client holds the lock and "waits" is false.  A TTL of 0 ties it to the connection. */
extern uint64 lock_acquire(TextArgument name, uint64 requested_ttl_ms, bool waits);

typedef enum LockTurn
{
	TURN_HAS_COME,
	TURN_TIMED_OUT,
	TURN_PLACE_GONE
} LockTurn;

/*
 * Waits until the place with that key and token is the first in its queue, as far as this node knows.  A wait with a deadline, by
 * clock_ms(), ends early if a timeout or a transfer of the primary would interrupt it.  For any other, lock_timeout raises 55P03.
 */
extern LockTurn lock_await_turn(TextArgument name, const char *place, uint64 token, uint64 deadline);
/* Returns false if this connection does not hold the lock. */
extern bool lock_release(TextArgument name);
/* Whether a lock that was released has to last until the transaction ends, because COMMIT checks its token (K15). */
extern bool lock_release_is_pending(TextArgument name);
/* Adds the ends of those locks to the deferred writes, just before COMMIT submits them. */
extern void lock_release_with_commit(void);
/* Called by hooks.c when a transaction has ended, and its deferred writes have been submitted or dropped. */
extern void lock_release_pending(void);

/* ---- leased_lock.c */

/* Returns the fencing token, or 0 if the deadline has passed or the lease has left the queue.  In the first case it keeps its place. */
extern uint64 leased_lock_acquire(uint64 number, TextArgument name, uint64 deadline);
/* Returns the fencing token, or else leaves the queue and returns 0. */
extern uint64 leased_lock_try(uint64 number, TextArgument name);
/* Returns false if the lock has no place with that token. */
extern bool leased_lock_release(TextArgument name, uint64 token);

/* ---------------------------------------------------------------- batching keep-alives */

/*
 * Keep-alives that wait a moment for each other.
 */

/* lease_renew(), up to a twentieth of an election timeout later where the cluster has many leases. */
extern bool lease_renew_with_others(const Lease *lease);

/* Gives a lock that is held with this token a new TTL, for a session in another shard.  Returns false if it is not held. */
extern bool lock_acquire_again(TextArgument name, uint64 token, uint64 ttl_ms);

#endif /* PAXOSKV_LEASES_LEASE_H */
