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
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/privileges.h"
#include "store/client/relation_locks.h"
#include "store/leases/lease.h"
#include "store/leases/wait.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/shmem.h"

/* Only its predecessor wakes a waiter, so it checks this often that its own lease exists. */
#define CHECK_MS 1000

typedef struct Lock
{
	TextArgument name;
	uint64 ttl_ms; /* 0: as long as the connection lives */
	bool waits;
	Lease place; /* this connection's in the queue; number 0: it has none */
} Lock;

/* K15: the leases that paxos_unlock() has left for the end of the transaction, in TopMemoryContext. */
static List *pending_releases = NIL;

/* ---------------------------------------------------------------- the queue */

static bool is_mine(const char *lease)
{
	return lease_is_mine(lease, HOLD_LIFE) || lease_is_mine(lease, HOLD_MARK);
}

/* A connection that is not waiting can only have the first place.  A place of paxos_lease_lock() has no terms, and is no connection's (K19). */
static void find_own_place(Lock *lock)
{
	struct lease_terms terms;
	const char *name;
	LeaseRow first;

	lock->place.number = 0;
	if (lease_holder() == 0 || !lease_first_place(lock->name, &first))
		return;
	name = first.key + first.key_length - LEASE_NAME_LENGTH;
	if (!is_mine(name) || !lease_read_value(first.value, first.value_length, &terms))
		return;
	strlcpy(lock->place.name, name, sizeof(lock->place.name));
	lock->place.number = first.create_revision;
}

static struct lease_terms terms_of(const Lock *lock, uint64 ttl_ms)
{
	struct lease_terms terms = lease_terms_of(ttl_ms);

	terms.lock = lock->name.data;
	terms.lock_length = lock->name.length;
	return terms;
}

/* Whether VACUUM FULL could make apply wait for this transaction. */
static bool may_block_apply(void)
{
	Oid store = get_namespace_oid(PAXOSKV_SCHEMA, true);
	ListCell *cell;

	foreach (cell, locks_relations())
		if (get_rel_namespace(lfirst_oid(cell)) == store)
			return true;
	return false;
}

static void end_wait(int code, Datum wait)
{
	lease_wait_end((LeaseWait *) DatumGetPointer(wait));
}

/* A lease that leaves the queue and joins it again has the same key, with a later token. */
static bool is_ahead(const char *place, uint64 token)
{
	uint64 its_token = lease_place_token(place);

	return its_token != 0 && its_token < token;
}

/*
 * Waits until the place with that key is no longer ahead of the token, or for CHECK_MS at most.  Returns whether it is gone.
 *
 * W24.  The lock is released through apply.  A waiter that apply may be waiting for therefore checks that apply moves, and fails
 * after paxoskv.commit_timeout like any other wait for it.
 */
static bool wait_for_place(const char *place, uint64 token, uint64 deadline, bool watches_apply)
{
	LeaseWait wait;

	lease_wait_begin(&wait, place);
	PG_ENSURE_ERROR_CLEANUP(end_wait, PointerGetDatum(&wait));
	{
		if (is_ahead(place, token))
			lease_wait(&wait, Min(deadline, clock_ms() + CHECK_MS));
	}
	PG_END_ENSURE_ERROR_CLEANUP(end_wait, PointerGetDatum(&wait));
	lease_wait_end(&wait);
	if (watches_apply && clock_ms() < deadline)
		(void) client_wait_for_applied(pg_atomic_read_u64(&paxos_shared->chosen_slot));
	return !is_ahead(place, token);
}

static bool is_over(uint64 deadline)
{
	return deadline != LOCK_NO_DEADLINE && (watch_wait_time_left(deadline) == 0 || primary_awaits_session());
}

/* The predecessor may leave without having had the lock, and then there is another one. */
LockTurn lock_await_turn(TextArgument name, const char *place, uint64 token, uint64 deadline)
{
	uint64 timeout = LockTimeout > 0 ? clock_ms() + (uint64) LockTimeout : LOCK_NO_DEADLINE;
	bool watches_apply = may_block_apply();
	MemoryContext round =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv lock wait", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(round);
	const char *predecessor = lease_predecessor(name, token);
	char ahead[LEASE_KEY_MAX];
	bool has_place = true;

	if (deadline != LOCK_NO_DEADLINE)
		deadline = Min(deadline, timeout);
	while (predecessor != NULL && has_place && !is_over(deadline))
	{
		if (clock_ms() >= timeout)
			ereport(ERROR, (errcode(ERRCODE_LOCK_NOT_AVAILABLE),
							errmsg("could not acquire lock \"%.*s\" within lock_timeout", (int) name.length,
								   name.data),
							errdetail("The timeout is %d ms.", LockTimeout),
							errhint("See paxoskv.locks for the current holder.")));
		if (predecessor != ahead)
			strlcpy(ahead, predecessor, sizeof(ahead));
		MemoryContextReset(round);
		predecessor = wait_for_place(ahead, token, Min(deadline, timeout), watches_apply)
						  ? lease_predecessor(name, token)
						  : ahead;
		has_place = lease_place_token(place) == token;
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(round);
	return !has_place ? TURN_PLACE_GONE : predecessor == NULL ? TURN_HAS_COME : TURN_TIMED_OUT;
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
	const char *predecessor;

	lease_begin(&lock->place, terms_of(lock, 0), LEASE_NO_REQUEST);
	predecessor = lease_predecessor(lock->name, lock->place.number);
	if (predecessor != NULL && !lock->waits)
	{
		(void) lease_end(lock->place.number, LEASE_NO_REQUEST);
		lease_let_go(lock->place.name);
		return false;
	}
	if (predecessor != NULL)
	{
		char place[LEASE_KEY_MAX];

		lease_lock_key(place, lock->name.data, lock->name.length, lock->place.name);
		if (lock_await_turn(lock->name, place, lock->place.number, LOCK_NO_DEADLINE) != TURN_HAS_COME)
			lease_raise_ended((int64) lock->place.number);
		lease_hold_note_granted(lock->place.name);
		/* K10: this node may be behind, and the lease may have expired during the wait. */
		if (lock->ttl_ms == 0)
			(void) client_wait_for_read(READ_LINEARIZABLE);
	}
	if (lock->ttl_ms > 0 ? !settle(lock) : !lease_exists(lock->place.name))
		lease_raise_ended((int64) lock->place.number);
	return true;
}

/* Who fails, or is cancelled, gives up his place. */
static bool try_to_take(Lock *lock)
{
	uint64 applied = client_commands_applied();
	volatile bool taken = false;

	PG_TRY();
	{
		taken = take(lock);
	}
	PG_CATCH();
	{
		command_discount(applied); /* a place that is given up is gone */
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

static char *find_pending_release(const Lock *lock)
{
	ListCell *cell;

	foreach (cell, pending_releases)
		if (lock->place.number != 0 && strcmp(lfirst(cell), lock->place.name) == 0)
			return lfirst(cell);
	return NULL;
}

/* Returns false if the lock has ended. */
static bool take_again(Lock *lock)
{
	char *pending = find_pending_release(lock);

	/* A function that asks for a ttl takes nothing from who called it. */
	if (pending == NULL && lease_is_mine(lock->place.name, HOLD_LIFE))
		lock->ttl_ms = 0;
	if (!settle(lock))
		return false;
	pending_releases = list_delete_ptr(pending_releases, pending);
	if (pending != NULL)
		pfree(pending);
	return true;
}

uint64 lock_acquire(TextArgument name, uint64 requested_ttl_ms, bool waits)
{
	Lock *lock = palloc(sizeof(Lock));

	*lock = (Lock){.name = name, .ttl_ms = requested_ttl_ms, .waits = waits};
	client_require_database();
	privileges_check_lock(name);
	if (!waits)
		(void) client_wait_for_read(READ_LINEARIZABLE);
	find_own_place(lock);
	disown_if_pooled(lock);
	if (lock->place.number != 0)
	{
		if (take_again(lock))
			return lock->place.number;
		lock->ttl_ms = requested_ttl_ms;
		lease_let_go(lock->place.name);
	}
	if (!waits && lease_first_place(name, &(LeaseRow){0}))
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

/* ---------------------------------------------------------------- releasing it */

static bool is_checked_at_commit(const Lock *lock)
{
	char place[LEASE_KEY_MAX];
	char lease[LEASE_KEY_MAX];

	lease_lock_key(place, lock->name.data, lock->name.length, lock->place.name);
	lease_key(lease, lock->place.name);
	return deferred_writes_checks(LEASES_PARTITION, place) != NIL ||
		   deferred_writes_checks(LEASES_PARTITION, lease) != NIL;
}

/* No command can be submitted while a transaction aborts, so the lock is tied to the connection, and the keeper ends it. */
static bool release_later(Lock *lock)
{
	MemoryContext caller;

	if (lease_is_mine(lock->place.name, HOLD_MARK) && !settle(lock))
		return false;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	pending_releases = lappend(pending_releases, pstrdup(lock->place.name));
	MemoryContextSwitchTo(caller);
	return true;
}

bool lock_release_is_pending(TextArgument name)
{
	Lock lock = {.name = name};

	if (pending_releases != NIL)
		find_own_place(&lock);
	return find_pending_release(&lock) != NULL;
}

/* The holds stay until the transaction has ended, so the keeper ends the leases only if the command does not. */
void lock_release_with_commit(void)
{
	LeaseChange change = {0};
	ListCell *cell;
	Lease lease;
	uint32 n;

	(void) deferred_writes_operations(&n);
	if (n == 0 || pending_releases == NIL)
		return;
	PushActiveSnapshot(GetLatestSnapshot());
	foreach (cell, pending_releases)
		if (lease_find_named(lfirst(cell), &lease))
			lease_change_end(&change, &lease, false);
	PopActiveSnapshot();
	deferred_writes_append(change.operations, change.n);
}

void lock_release_pending(void)
{
	ListCell *cell;

	foreach (cell, pending_releases)
		lease_let_go(lfirst(cell));
	list_free_deep(pending_releases);
	pending_releases = NIL;
}

bool lock_release(TextArgument name)
{
	Lock lock = {.name = name};
	bool ended;

	client_require_database();
	find_own_place(&lock);
	if (lock.place.number == 0 || find_pending_release(&lock) != NULL)
		return false;
	if (is_checked_at_commit(&lock))
		return release_later(&lock);
	ended = lease_end(lock.place.number, LEASE_NO_REQUEST);
	lease_let_go(lock.place.name);
	return ended;
}
