/*
 * holds.c - which connection of this server has taken a lease.
 *
 * Each such lease has an entry in a shared table, which names its holder.  The holder proves that it is alive by a single
 * session-level advisory lock, which goes away with the connection, with DISCARD ALL and with pg_advisory_unlock_all().
 *
 * One advisory lock for each lease would be simpler, but only its owner can release a lock.  An idle connection would keep
 * the locks of leases that have expired or were ended elsewhere, until the server's lock table is full.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "store/client/replies.h"
#include "store/leases/holds.h"
#include "store/leases/wait.h"
#include "store/shared/clock.h"
#include "store/shared/lease_holds.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

/* The last field of the lock tags.  Advisory locks have 1 and 2, tickets 16 and prepared transactions 17. */
#define TAG_HOLDER 18
#define TAG_KEEPER 20

/* In election timeouts. */
#define TTL_OF_CONNECTION 10

/* A holder's id has its pid in the upper half, and a random number in the lower one. */
#define HOLDER_PID(holder) ((int) ((holder) >> 32))

static uint64 my_holder = 0;
static bool is_relayed = false;
/* This connection's entries, including those that the keeper has removed. */
static uint64 my_entries = 0;
/* The entry that lease_hold_confirm() has not been called for yet; the keeper never removes it. */
static char unconfirmed[LEASE_NAME_LENGTH + 1];

/* ---------------------------------------------------------------- advisory locks */

static LOCKTAG tag_of(uint16 kind, uint64 id)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, (uint32) (id >> 32), (uint32) id, kind);
	return tag;
}

/* Tests whether the lock is held, and by this backend or another one, by acquiring it briefly. */
static LockAcquireResult try_lock(uint16 kind, uint64 id)
{
	LOCKTAG tag = tag_of(kind, id);
	LockAcquireResult result = LockAcquire(&tag, ExclusiveLock, true, true);

	if (result != LOCKACQUIRE_NOT_AVAIL)
		(void) LockRelease(&tag, ExclusiveLock, true);
	return result;
}

static bool is_alive(uint64 holder)
{
	return try_lock(TAG_HOLDER, holder) != LOCKACQUIRE_OK;
}

static bool am_holder(void)
{
	return my_holder != 0 && try_lock(TAG_HOLDER, my_holder) == LOCKACQUIRE_ALREADY_HELD;
}

void lease_keeper_announce(void)
{
	LOCKTAG tag = tag_of(TAG_KEEPER, 0);

	(void) LockAcquire(&tag, ExclusiveLock, true, false);
}

bool lease_keeper_runs(void)
{
	LOCKTAG tag = tag_of(TAG_KEEPER, 0);

	/* Backends that ask at the same moment must not take each other for the keeper. */
	if (LockAcquire(&tag, ShareLock, true, true) == LOCKACQUIRE_NOT_AVAIL)
		return true;
	(void) LockRelease(&tag, ShareLock, true);
	return false;
}

/* ---------------------------------------------------------------- the connection */

uint64 lease_connection_ttl_ms(void)
{
	return TTL_OF_CONNECTION * (uint64) paxoskv_election_timeout;
}

static void keep_holds_until(uint64 time_ms)
{
	LeaseHoldEntry *entry;
	HASH_SEQ_STATUS all;

	LWLockAcquire(lease_holds_lock, LW_EXCLUSIVE);
	hash_seq_init(&all, lease_holds);
	while ((entry = hash_seq_search(&all)) != NULL)
		if (entry->holder == my_holder)
			entry->kept_until_ms = time_ms;
	LWLockRelease(lease_holds_lock);
}

/*
 * K8: the end of a relayed session says nothing about its client, which may still be connected to a node that is frozen or cut off.  So
 * its leases last for their TTL, unless the relay shows that it knows by closing the connection.  Its other locks do not wait for that.
 */
static void before_exit_of_connection(int code, Datum argument)
{
	if (!is_relayed || my_entries == 0)
		return;
	LWLockReleaseAll();
	keep_holds_until(boot_clock_ms() + lease_connection_ttl_ms());
}

/* Its advisory locks have been released by now. */
static void on_exit_of_connection(int code, Datum argument)
{
	if (is_relayed && my_entries > 0 && replies_await_hangup(paxoskv_election_timeout))
		keep_holds_until(0);
	LWLockAcquire(lease_holds_lock, LW_EXCLUSIVE);
	(void) hash_search(lease_holds, unconfirmed, HASH_REMOVE, NULL);
	LWLockRelease(lease_holds_lock);
	lease_wake();
}

/* The id is new each time, so that leases that DISCARD ALL has given up stay given up. */
static void become_holder(void)
{
	static bool registered = false;
	uint32 random;
	LOCKTAG tag;

	if (!registered)
	{
		before_shmem_exit(before_exit_of_connection, 0);
		on_shmem_exit(on_exit_of_connection, 0);
	}
	registered = true;
	is_relayed |= pg_atomic_read_u32(&primary_own_backend()->relay_node) != 0;
	if (!pg_strong_random(&random, sizeof(random)))
		ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate random bytes")));
	my_holder = (uint64) MyProcPid << 32 | random;
	my_entries = 0;
	tag = tag_of(TAG_HOLDER, my_holder);
	(void) LockAcquire(&tag, ExclusiveLock, true, false);
}

/*
 * PGC_S_OVERRIDE changes the session's default, so ROLLBACK, RESET ALL and a configuration reload keep the value, as they keep
 * the lease.  A SET in the session still takes precedence.
 */
static void limit_setting(const char *name, int current, int limit)
{
	if (current == 0 || current > limit)
		SetConfigOption(name, psprintf("%d", limit), PGC_USERSET, PGC_S_OVERRIDE);
}

/*
 * Notices within about ten seconds that the client's machine has vanished.  Keepalives cover an idle connection only: while
 * data is unacknowledged the kernel retransmits instead, for a quarter of an hour unless tcp_user_timeout limits it.
 */
static void watch_over_client(void)
{
	if (MyProcPort == NULL)
		return;
	limit_setting("tcp_keepalives_idle", tcp_keepalives_idle, 5);
	limit_setting("tcp_keepalives_interval", tcp_keepalives_interval, 1);
	limit_setting("tcp_keepalives_count", tcp_keepalives_count, 5);
	limit_setting("tcp_user_timeout", tcp_user_timeout, 10000);
	limit_setting("client_connection_check_interval", client_connection_check_interval, 1000);
	/* The server starts this timer with the next statement, but the present one may run for long, too. */
	if (client_connection_check_interval > 0 && !get_timeout_active(CLIENT_CONNECTION_CHECK_TIMEOUT))
		enable_timeout_after(CLIENT_CONNECTION_CHECK_TIMEOUT, client_connection_check_interval);
}

/* ---------------------------------------------------------------- holds of a backend */

/* A copy of the lease's entry; all zero if there is none. */
static LeaseHoldEntry entry_of(const char *lease)
{
	LeaseHoldEntry copy = {0};
	const LeaseHoldEntry *entry;

	if (lease_holds == NULL)
		return copy;
	LWLockAcquire(lease_holds_lock, LW_SHARED);
	entry = hash_search(lease_holds, lease, HASH_FIND, NULL);
	if (entry != NULL)
		copy = *entry;
	LWLockRelease(lease_holds_lock);
	return copy;
}

/* Adds the hold, and the entry if need be.  Returns false if the table is full. */
static bool add_hold(const char *lease, LeaseHold hold)
{
	LeaseHoldEntry *entry;
	bool found;

	LWLockAcquire(lease_holds_lock, LW_EXCLUSIVE);
	entry = hash_search(lease_holds, lease,
						hash_get_num_entries(lease_holds) < LEASE_HOLDS_MAX ? HASH_ENTER_NULL : HASH_FIND,
						&found);
	if (entry != NULL && !found)
	{
		entry->holds = 0;
		entry->holder = my_holder;
		entry->number = 0;
		entry->kept_until_ms = 0;
		entry->transaction = GetCurrentTransactionStartTimestamp();
		entry->since = GetCurrentTimestamp();
		strlcpy(unconfirmed, lease, sizeof(unconfirmed));
		my_entries++;
	}
	if (entry != NULL)
		entry->holds |= hold;
	LWLockRelease(lease_holds_lock);
	return entry != NULL;
}

void lease_hold(const char *lease, LeaseHold hold)
{
	if (!am_holder())
		become_holder();
	if (hold == HOLD_LIFE)
		watch_over_client();
	if (!add_hold(lease, hold))
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
						errmsg("too many leases are held by connections to this node"),
						errdetail("The limit is %d locks and leases without a TTL. Nothing was written.",
								  LEASE_HOLDS_MAX),
						errhint("Release some of them, or connect to another node.")));
}

void lease_hold_confirm(const char *lease, uint64 number)
{
	LeaseHoldEntry *entry;

	LWLockAcquire(lease_holds_lock, LW_EXCLUSIVE);
	entry = hash_search(lease_holds, lease, HASH_FIND, NULL);
	if (entry != NULL)
		entry->number = number;
	LWLockRelease(lease_holds_lock);
	unconfirmed[0] = '\0';
}

void lease_hold_note_granted(const char *lease)
{
	TimestampTz now = GetCurrentTimestamp();
	LeaseHoldEntry *entry;

	LWLockAcquire(lease_holds_lock, LW_EXCLUSIVE);
	entry = hash_search(lease_holds, lease, HASH_FIND, NULL);
	if (entry != NULL)
		entry->since = now;
	LWLockRelease(lease_holds_lock);
}

static void resign_if_idle(void)
{
	LOCKTAG tag = tag_of(TAG_HOLDER, my_holder);

	if (my_entries == 0 && am_holder())
		(void) LockRelease(&tag, ExclusiveLock, true);
}

void lease_release(const char *lease, LeaseHold hold)
{
	LeaseHoldEntry *entry;

	if (my_entries == 0)
		return;
	LWLockAcquire(lease_holds_lock, LW_EXCLUSIVE);
	entry = hash_search(lease_holds, lease, HASH_FIND, NULL);
	if (entry != NULL && entry->holder == my_holder)
	{
		entry->holds &= ~hold;
		if (entry->holds == 0)
		{
			(void) hash_search(lease_holds, lease, HASH_REMOVE, NULL);
			my_entries--;
		}
	}
	LWLockRelease(lease_holds_lock);
	resign_if_idle();
}

uint64 lease_hold_elsewhere(void)
{
	if (!am_holder())
		become_holder();
	my_entries++;
	return my_holder;
}

void lease_release_elsewhere(uint64 holder)
{
	if (holder != my_holder)
		return;
	my_entries--;
	resign_if_idle();
}

uint64 lease_holder(void)
{
	return am_holder() ? my_holder : 0;
}

bool lease_is_mine(const char *lease, LeaseHold hold)
{
	LeaseHoldEntry entry = entry_of(lease);

	return (entry.holds & hold) != 0 && entry.holder == my_holder && am_holder();
}

bool lease_is_of_this_transaction(const char *lease)
{
	return entry_of(lease).transaction == GetCurrentTransactionStartTimestamp();
}

LeaseSession *lease_sessions(int *count)
{
	const LeaseHoldEntry *entry;
	LeaseSession *sessions;
	HASH_SEQ_STATUS all;

	*count = 0;
	LWLockAcquire(lease_holds_lock, LW_SHARED);
	sessions = palloc(sizeof(LeaseSession) * hash_get_num_entries(lease_holds));
	hash_seq_init(&all, lease_holds);
	while ((entry = hash_seq_search(&all)) != NULL)
		if (entry->number != 0)
			sessions[(*count)++] = (LeaseSession){entry->number, HOLDER_PID(entry->holder), entry->since};
	LWLockRelease(lease_holds_lock);
	return sessions;
}

/* ---------------------------------------------------------------- the lease keeper */

bool lease_is_held(const char *lease)
{
	LeaseHoldEntry entry = entry_of(lease);

	/* The entry is read again, because its holder may have exited since. */
	return (entry.holds & HOLD_LIFE) != 0 &&
		   (is_alive(entry.holder) || boot_clock_ms() < entry_of(lease).kept_until_ms);
}

bool lease_has_holds(const char *lease)
{
	return entry_of(lease).holds != 0;
}

int lease_end_holders(void)
{
	HASHCTL options = {.keysize = sizeof(uint64), .entrysize = sizeof(uint64), .hcxt = CurrentMemoryContext};
	HTAB *holders = hash_create("paxoskv holders", 64, &options, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	const LeaseHoldEntry *entry;
	const uint64 *holder;
	HASH_SEQ_STATUS all;
	int n = 0;

	LWLockAcquire(lease_holds_lock, LW_SHARED);
	hash_seq_init(&all, lease_holds);
	while ((entry = hash_seq_search(&all)) != NULL)
		if ((entry->holds & HOLD_LIFE) != 0)
			(void) hash_search(holders, &entry->holder, HASH_ENTER, NULL);
	LWLockRelease(lease_holds_lock);
	hash_seq_init(&all, holders);
	while ((holder = hash_seq_search(&all)) != NULL)
		if (is_alive(*holder) && kill(HOLDER_PID(*holder), SIGTERM) == 0)
			n++;
	hash_destroy(holders);
	return n;
}

void lease_sweep_holds(const KnownLeases *known)
{
	const LeaseHoldEntry *entry;
	HASH_SEQ_STATUS all;

	LWLockAcquire(lease_holds_lock, LW_EXCLUSIVE);
	hash_seq_init(&all, lease_holds);
	while ((entry = hash_seq_search(&all)) != NULL)
	{
		/* A lease that began after known->seen is missing there although it lives. */
		if (entry->number != 0 && entry->number <= known->seen &&
			hash_search(known->leases, entry->name, HASH_FIND, NULL) == NULL)
			(void) hash_search(lease_holds, entry->name, HASH_REMOVE, NULL);
	}
	LWLockRelease(lease_holds_lock);
}
