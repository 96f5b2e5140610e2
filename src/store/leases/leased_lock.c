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
	/* This shows the session in paxoskv.lease_sessions.  A lease without a TTL is there already. */
	if (lease->terms.node_id == 0)
	{
		lease_hold(lease->name, HOLD_MARK);
		lease_hold_confirm(lease->name, lease->number);
	}
	result = lease_change_submit(&change);
	return result.succeeded ? result.revision : 0;
}

/* Returns false if the place was gone. */
static bool leave_queue(const Lease *lease, const char *key, uint64 token)
{
	LeaseChange change = {0};

	lease_change_end_place(&change, lease, key, token);
	if (!lease_change_submit(&change).succeeded)
		return false;
	deferred_writes_note_deleted(change.operations, change.n);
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

uint64 leased_lock_acquire(uint64 number, TextArgument name, uint64 deadline)
{
	uint64 applied = client_commands_applied();
	const char *key;
	Lease lease;
	uint64 token;

	client_require_database();
	privileges_check_lock(name);
	require_cluster_version(VERSION_WITH_LEASED_LOCKS, "locks that belong to a lease");
	require_lease(number, &lease);
	key = place_key(name, &lease);
	while ((token = lease_place_token(key)) == 0 || !confirm_place(lease.number, key, token))
	{
		if ((token = join_queue(&lease, key)) != 0)
			break;
		require_lease(lease.number, &lease);
	}
	if (lease_predecessor(name, token) == NULL)
		return token;
	/* An interrupted wait has a known outcome: the lease keeps its place, and has not got the lock. */
	if (deadline > clock_ms())
		command_discount(applied);
	if (lock_await_turn(name, key, token, deadline) == TURN_TIMED_OUT)
		return 0;
	return confirm_place(lease.number, key, token) ? token : 0;
}

uint64 leased_lock_try(uint64 number, TextArgument name)
{
	uint64 token = leased_lock_acquire(number, name, 0);

	if (token == 0)
		(void) leased_lock_release(number, name);
	return token;
}

bool leased_lock_release(uint64 number, TextArgument name)
{
	Lease lease;

	client_require_database();
	/* This node may not know the lease's latest place yet. */
	for (bool is_confirmed = false; lease_look_up(number, &lease); is_confirmed = true)
	{
		const char *key = place_key(name, &lease);
		uint64 token = lease.terms.lock_length == 0 ? lease_place_token(key) : 0;

		lease_check_privileges(&lease);
		if (token != 0 && leave_queue(&lease, key, token))
			return true;
		if (is_confirmed)
			break;
		(void) client_wait_for_read(READ_LINEARIZABLE);
	}
	return false;
}
