/*
 * leased_lock.c - locks that belong to a lease which the client already has (K19).
 *
 * Such a lock is only a place in the queue of lock.c, attached to the lease like a key.  It therefore outlasts the call and the connection
 * that have asked for it, and ends with the lease.  A lease has at most one place in each queue, which makes a retry harmless.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "libs/command/version.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/privileges.h"
#include "store/features/features.h"
#include "store/leases/lease.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"

static const char *place_key(TextArgument name, const Lease *lease)
{
	char *key = palloc(LEASE_KEY_MAX);

	lease_lock_key(key, name.data, name.length, lease->name);
	return key;
}

static void require_lease(uint64 number, Lease *lease)
{
	if (!lease_look_up(number, lease))
		lease_raise_ended((int64) number);
	if (lease->terms.lock_length > 0 || !lease_is_indexed(lease->name))
		ereport(ERROR, (errcode(ERRCODE_WRONG_OBJECT_TYPE),
						errmsg("lease %llu cannot own a lock", (unsigned long long) number),
						errdetail("It is itself a lock, or was created before release 0.6.0."),
						errhint("Create a new lease with paxos_lease().")));
	lease_check_privileges(lease);
}

/* Returns the token of the new place, or 0 if the lease has ended or already has a place. */
static uint64 join_queue(const Lease *lease, const char *key)
{
	const char *number = psprintf(UINT64_FORMAT, lease->number);
	LeaseChange change = {0};
	struct operation *place;
	ClientResult result;

	lease_change_use(&change, lease, BRANCH_ALWAYS);
	place = lease_change_add(&change, OPERATION_BEGIN_LEASE, key);
	lease_change_set_value(place, number, (uint32) strlen(number));
	lease_change_require(place, PRECONDITION_CREATE_REVISION, 0);
	lease_change_attach(&change, lease, place);
	lease_change_check_keys(&change, lease);
	result = lease_change_submit(&change);
	return result.succeeded ? result.revision : 0;
}

/* Returns false if the place was gone, or a condition that the change already has was not met. */
static bool leave_queue(LeaseChange *change, const Lease *lease, TextArgument name, uint64 token)
{
	lease_change_end_place(change, lease, place_key(name, lease), token);
	if (!lease_change_submit(change).succeeded)
		return false;
	deferred_writes_note_deleted(change->operations, change->n);
	return true;
}

/* K10: returns whether the place exists at some moment from now on.  It fails if the lease has ended. */
static bool confirm_place(uint64 number, const char *key, uint64 token)
{
	Lease lease;

	(void) client_wait_for_read(READ_LINEARIZABLE);
	require_lease(number, &lease);
	return lease_place_token(key) == token;
}

/* Returns the token of the lease's place, which exists at some moment of this call. */
static uint64 take_place(uint64 number, TextArgument name, Lease *lease)
{
	const char *key;
	uint64 token;

	client_require_database();
	privileges_check_lock(name);
	require_cluster_version(VERSION_WITH_LEASED_LOCKS, "locks that belong to a lease");
	require_lease(number, lease);
	key = place_key(name, lease);
	while ((token = lease_place_token(key)) == 0 || !confirm_place(number, key, token))
	{
		if ((token = join_queue(lease, key)) != 0)
			break;
		require_lease(number, lease);
	}
	return token;
}

uint64 leased_lock_acquire(uint64 number, TextArgument name, uint64 deadline)
{
	uint64 applied = client_commands_applied();
	Lease lease;
	uint64 token = take_place(number, name, &lease);
	const char *key = place_key(name, &lease);

	if (lease_predecessor(name, token) == NULL)
		return token;
	/* An interrupted wait has a known outcome: the lease keeps its place, and has not got the lock. */
	if (deadline > clock_ms())
		command_discount(applied);
	if (lock_await_turn(name, key, token, deadline) == TURN_TIMED_OUT)
		return 0;
	return confirm_place(number, key, token) ? token : 0;
}

/* K19: it leaves the queue only while somebody is ahead, because a retry of this call may have been granted the lock by then. */
uint64 leased_lock_try(uint64 number, TextArgument name)
{
	for (;;)
	{
		LeaseChange change = {0};
		Lease lease;
		uint64 token = take_place(number, name, &lease);
		const char *predecessor = lease_predecessor(name, token);
		uint64 ahead;

		if (predecessor == NULL)
			return token;
		if ((ahead = lease_place_token(predecessor)) == 0 || ahead > token)
			continue;
		lease_change_require(lease_change_add(&change, OPERATION_CHECK, predecessor),
							 PRECONDITION_CREATE_REVISION, ahead);
		injection_point("lock_leaving");
		if (leave_queue(&change, &lease, name, token))
			return 0;
	}
}

bool leased_lock_release(TextArgument name, uint64 token)
{
	Lease lease;

	client_require_database();
	privileges_check_lock(name);
	return lease_look_up(token, &lease) && lease.token != 0 &&
		   leave_queue(&(LeaseChange){0}, &lease, name, token);
}
