/*
 * lock.c - cluster-wide locks.
 *
 * A lock is a queue of leases with its name: the one that began first has it, and its number is the token.  Numbers rise, so
 * tokens do, and whoever waits has his turn.  While he waits his lease lives with his connection, whatever it lives by later:
 * who is gone, or was cancelled, is no longer in the way.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/privileges.h"
#include "store/client/relation_locks.h"
#include "store/engine/applied_tables.h"
#include "store/leases/lease.h"
#include "store/leases/wait.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"

/* As good as for ever. */
#define WITHOUT_END_MS (UINT64CONST(1) << 40)
#define APPLY_CHECK_MS 1000

typedef struct Lock
{
	TextArgument name;
	uint64 ttl_ms; /* 0: as long as the connection lives */
	bool waits;
	Lease place;  /* this connection's in the queue; number 0: it has none */
	uint64 first; /* who has it; 0: nobody */
} Lock;

/* ---------------------------------------------------------------- the queue */

static bool is_mine(const char *lease)
{
	return lease_is_mine(lease, HOLD_LIFE) || lease_is_mine(lease, HOLD_MARK);
}

/* Who is in the queue, as this node has it. */
static void read_queue(Lock *lock)
{
	char from[LEASE_KEY_MAX];
	char below[LEASE_KEY_MAX];
	uint32 length = lease_lock_key(from, lock->name.data, lock->name.length, "");
	LeaseWalk walk;
	LeaseRow row;

	lock->first = lock->place.number = 0;
	memcpy(below, from, length + 1);
	below[length - 1] = '0'; /* behind '/' */
	PushActiveSnapshot(GetLatestSnapshot());
	lease_walk_begin(&walk, from, below, ForwardScanDirection);
	while (lease_walk_next(&walk, &row))
	{
		if (lock->first == 0 || row.create_revision < lock->first)
			lock->first = row.create_revision;
		if (!is_mine(row.key + length))
			continue;
		strlcpy(lock->place.name, row.key + length, sizeof(lock->place.name));
		lock->place.number = row.create_revision;
	}
	lease_walk_end(&walk);
	PopActiveSnapshot();
}

static struct lease_terms terms_of(const Lock *lock, uint64 ttl_ms)
{
	struct lease_terms terms = lease_terms_of(ttl_ms);

	terms.lock = lock->name.data;
	terms.lock_length = lock->name.length;
	return terms;
}

static void enter(Lock *lock)
{
	lease_begin(&lock->place, terms_of(lock, 0), LEASE_NO_REQUEST);
	read_queue(lock);
}

/* Whether DDL or VACUUM FULL could make apply wait for this transaction. */
static bool may_block_apply(void)
{
	Oid store = get_namespace_oid(PAXOSKV_SCHEMA, true);
	ListCell *cell;

	foreach (cell, locks_relations())
		if (get_rel_namespace(lfirst_oid(cell)) == store || replicated_is_table(lfirst_oid(cell)))
			return true;
	return false;
}

/*
 * W24.  The lock is released through apply.  A waiter that apply may be waiting for therefore checks that apply moves, and fails
 * after paxoskv.commit_timeout like any other wait for it.
 */
static void wait_for_change(LeaseWait *wait, uint64 deadline, bool watches_apply)
{
	lease_wait(wait, watches_apply ? Min(deadline, clock_ms() + APPLY_CHECK_MS) : deadline);
	if (watches_apply && clock_ms() < deadline)
		(void) client_wait_for_applied(pg_atomic_read_u64(&paxos_shared->chosen_slot));
}

static void wait_for_turn(Lock *lock)
{
	uint64 deadline = clock_ms() + (LockTimeout > 0 ? (uint64) LockTimeout : WITHOUT_END_MS);
	uint64 number = lock->place.number;
	bool watches_apply = may_block_apply();
	char prefix[LEASE_KEY_MAX];
	LeaseWait wait;

	lease_lock_key(prefix, lock->name.data, lock->name.length, "");
	lease_wait_begin(&wait, prefix);
	for (read_queue(lock); lock->place.number == number && lock->first != number && clock_ms() < deadline;
		 read_queue(lock))
		wait_for_change(&wait, deadline, watches_apply);
	lease_wait_end(&wait);
	if (lock->place.number != number)
		lease_raise_ended((int64) number);
	if (lock->first != number)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("could not acquire lock \"%.*s\" within lock_timeout", (int) lock->name.length,
						lock->name.data),
				 errdetail("The timeout is %d ms. This session has left the lock's queue.", LockTimeout),
				 errhint("See paxoskv.locks for the current holder.")));
}

/* ---------------------------------------------------------------- having it */

/*
 * From now on it lives by what the caller asked for.  That takes a command, which says as well that the lease is there still:
 * this node may not know everything yet.  False: it is not.  One that never had a ttl has the terms that it began with.
 */
static bool settle(Lock *lock)
{
	LeaseHold hold = lock->ttl_ms > 0 ? HOLD_MARK : HOLD_LIFE;

	lease_hold(lock->place.name, hold);
	lease_hold_confirm(lock->place.name, lock->place.number);
	lock->place.terms = terms_of(lock, lock->ttl_ms);
	if (!lease_renew(&lock->place, lease_is_mine(lock->place.name, HOLD_MARK)))
	{
		lease_let_go(lock->place.name);
		return false;
	}
	lease_release(lock->place.name, hold == HOLD_MARK ? HOLD_LIFE : HOLD_MARK);
	return true;
}

/* Takes a place and waits for its turn.  False: somebody has it, and it is not to be waited for. */
static bool take(Lock *lock)
{
	uint64 applied = client_commands_applied();

	enter(lock);
	if (lock->first == lock->place.number && lock->ttl_ms == 0)
		return true;
	if (lock->first != lock->place.number && !lock->waits)
	{
		(void) lease_end(lock->place.number, LEASE_NO_REQUEST);
		lease_let_go(lock->place.name);
		return false;
	}
	if (lock->first != lock->place.number)
	{
		command_discount(applied); /* a place that is given up is gone */
		wait_for_turn(lock);
		lease_hold_note_granted(lock->place.name);
	}
	if (!settle(lock))
		lease_raise_ended((int64) lock->place.number);
	return true;
}

/* Who fails, or is cancelled, gives up his place. */
static bool try_to_take(Lock *lock)
{
	volatile bool taken = false;

	PG_TRY();
	{
		taken = take(lock);
	}
	PG_CATCH();
	{
		lease_let_go(lock->place.name);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return taken;
}

/*
 * A lock with a ttl belongs to whoever knows its token, not to a connection: a pooler may have given the connection to another
 * client since.  Only within the transaction that took the lock is the caller certain to be its holder.  A later caller is
 * treated like any other client, and loses the mark, so that its paxos_unlock() cannot release the first client's lock.
 */
static void disown_if_pooled(Lock *lock)
{
	if (lock->place.number == 0 || lease_is_mine(lock->place.name, HOLD_LIFE) ||
		lease_is_of_this_transaction(lock->place.name))
		return;
	lease_release(lock->place.name, HOLD_MARK);
	lock->place = (Lease){0};
}

uint64 lock_acquire(TextArgument name, uint64 requested_ttl_ms, bool waits)
{
	Lock *lock = palloc(sizeof(Lock));

	*lock = (Lock){.name = name, .ttl_ms = requested_ttl_ms, .waits = waits};
	client_require_database();
	privileges_check_lock(name);
	if (!waits)
		(void) client_wait_for_read(READ_LINEARIZABLE);
	read_queue(lock);
	disown_if_pooled(lock);
	if (lock->place.number != 0)
	{
		/* A function that asks for a ttl takes nothing from who called it. */
		if (lease_is_mine(lock->place.name, HOLD_LIFE))
			lock->ttl_ms = 0;
		if (lock->first == lock->place.number && settle(lock))
			return lock->place.number;
		lock->ttl_ms = requested_ttl_ms;
		lease_let_go(lock->place.name);
		read_queue(lock);
	}
	if (lock->first != 0 && !waits)
		return 0;
	if (!try_to_take(lock))
		return 0;
	return lock->place.number;
}

/* The session in the other shard vouches that its current transaction took the lock.  Another backend may have served that call. */
bool lock_acquire_again(TextArgument name, uint64 token, uint64 ttl_ms)
{
	Lock lock = {.name = name, .ttl_ms = ttl_ms};

	Assert(ttl_ms > 0);
	privileges_check_lock(name);
	(void) client_wait_for_read(READ_LINEARIZABLE);
	/* A waiter's lease is tied to its connection, so one with a TTL has the lock. */
	if (!lease_look_up(token, &lock.place) || lock.place.terms.node_id != 0 ||
		compare_bytes(lock.place.terms.lock, lock.place.terms.lock_length, name.data, name.length) != 0)
		return false;
	lock.place.terms = terms_of(&lock, ttl_ms);
	return lease_renew(&lock.place, true);
}

bool lock_release(TextArgument name)
{
	Lock lock = {.name = name};
	bool ended;

	client_require_database();
	read_queue(&lock);
	if (lock.place.number == 0)
		return false;
	ended = lease_end(lock.place.number, LEASE_NO_REQUEST);
	lease_let_go(lock.place.name);
	return ended;
}
