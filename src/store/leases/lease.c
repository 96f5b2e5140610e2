/*
 * lease.c - the life of a lease: it begins, is kept alive, ends.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/errors.h"
#include "libs/command/shards.h"
#include "store/features/features.h"
#include "store/leases/lease.h"
#include "store/leases/wait.h"
#include "store/shards/state/state.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"

/* In election timeouts. */
#define TTL_LONG 60

/* ---------------------------------------------------------------- terms */

struct lease_terms lease_terms_of(uint64 ttl_ms)
{
	if (ttl_ms > 0)
		return (struct lease_terms){.ttl_ms = ttl_ms};
	return (struct lease_terms){.ttl_ms = lease_connection_ttl_ms(), .node_id = (uint32) paxoskv_node_id};
}

bool lease_is_long(uint64 ttl_ms)
{
	return ttl_ms >= TTL_LONG * (uint64) paxoskv_election_timeout;
}

void lease_raise_ended(int64 number)
{
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("lease %lld does not exist", (long long) number),
			 errdetail("It has ended or never existed. Nothing was written."),
			 errhint("Create a new lease, and assume that the keys and locks of this one are gone.")));
}

/* ---------------------------------------------------------------- how many */

/* A slot begins one lease at most.  The keeper may have read a slot that does not count as applied yet. */
uint64 lease_count_at_most(void)
{
	uint64 without;
	uint64 applied;

	if (paxos_shared == NULL)
		return 0;
	without = pg_atomic_read_u64(&paxos_shared->slots_without_lease);
	applied = client_applied_revision();
	return applied - Min(applied, without);
}

/* How many there are, where that may be the limit; else 0, and the table is not read. */
static uint64 count_near_limit(void)
{
	uint64 n;

	if (lease_count_at_most() < (uint64) paxoskv_max_leases)
		return 0;
	(void) client_wait_for_read(READ_LINEARIZABLE);
	PushActiveSnapshot(GetLatestSnapshot());
	n = lease_count();
	PopActiveSnapshot();
	return n;
}

/* K9 */
static void check_room(uint64 n)
{
	if (n >= (uint64) paxoskv_max_leases)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("too many leases"),
						errdetail("The cluster has %llu, and paxoskv.max_leases is %d. Nothing was written.",
								  (unsigned long long) n, paxoskv_max_leases),
						errhint("End unused leases (see paxoskv.leases), share one lease among several keys, "
								"or raise the limit.")));
}

/* ---------------------------------------------------------------- its life */

static void make_name(char name[LEASE_NAME_LENGTH + 1], bool is_indexed)
{
	uint64 applied = client_applied_revision();
	uint64 random;

	if (!pg_strong_random(&random, sizeof(random)))
		ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate random bytes")));
	lease_name(name, is_indexed ? applied | LEASE_INDEXED : applied, random);
}

/* Returns whether the lease lived with this connection. */
static bool release_holds(const char *lease)
{
	bool was_held = lease_is_mine(lease, HOLD_LIFE);

	lease_release(lease, HOLD_MARK);
	lease_release(lease, HOLD_LIFE);
	return was_held;
}

void lease_let_go(const char *lease)
{
	if (release_holds(lease))
		lease_wake();
}

/* It connects a moment after the cluster has formed. */
static void wait_for_worker(void)
{
	uint64 until = clock_ms() + (uint64) paxoskv_commit_timeout;

	while (!lease_keeper_runs())
	{
		if (clock_ms() >= until)
			ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
							errmsg("the lease keeper is not running on this node"),
							errdetail("The lease could not be renewed without it, and is being ended."),
							errhint("Raise max_worker_processes and restart the server, or specify a TTL.")));
		lease_nap(10);
	}
}

bool lease_exists(const char *name)
{
	Lease lease;
	bool found;

	PushActiveSnapshot(GetLatestSnapshot());
	found = lease_find_named(name, &lease);
	PopActiveSnapshot();
	return found;
}

/* A connection's is held before it is there: if its begin fails, or nobody knows, nobody holds it and it ends. */
static void begin_for_connection(Lease *lease, LeaseChange *change, const LeaseRequest *request)
{
	lease_change_renew_node(change);
	lease_hold(lease->name, HOLD_LIFE);
	PG_TRY();
	{
		lease->number = lease_change_submit_once(change, request).revision;
		lease_hold_confirm(lease->name, lease->number);
		if (request->length > 0 && !lease_exists(lease->name)) /* an earlier call's command came first */
			lease_let_go(lease->name);
		wait_for_worker();
	}
	PG_CATCH();
	{
		lease_let_go(lease->name);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

void lease_begin(Lease *lease, struct lease_terms terms, const LeaseRequest *request)
{
	LeaseChange change = {0};
	ClientResult first = {0};
	uint64 n;

	client_require_database();
	n = count_near_limit(); /* before the id is looked up: the first call's lease may be among them */
	if (lease_request_is_done(request, &first))
	{
		lease->number = first.revision;
		return;
	}
	check_room(n);
	make_name(lease->name, try_cluster_version(operation_types[OPERATION_BEGIN_LEASE].version));
	lease->token = 0;
	lease->terms = terms;
	lease_change_renew(&change, lease)->kind =
		lease_is_indexed(lease->name) ? OPERATION_BEGIN_LEASE : OPERATION_PUT;
	if (terms.lock_length > 0)
		lease_change_place(&change, lease);
	if (terms.node_id != 0)
		begin_for_connection(lease, &change, request);
	else
		lease->number = lease_change_submit_once(&change, request).revision;
}

bool lease_renew(const Lease *lease, bool with_terms)
{
	LeaseChange change = {0};

	lease_change_require(lease_change_renew(&change, lease), PRECONDITION_CREATE_REVISION, lease->number);
	if (with_terms)
		lease_change_place(&change, lease);
	/* K8 goes by this node's last renewal, which may be old */
	if (with_terms && lease->terms.node_id != 0)
		lease_change_renew_node(&change);
	return lease_change_submit(&change).succeeded;
}

/* Returns SHARD_BUSY as the verdict instead of waiting for an intent. */
static void submit_unless_held(const LeaseChange *change, ClientResult *result)
{
	command_retry_limit_ms = 1;
	PG_TRY();
	{
		*result = lease_change_submit(change);
	}
	PG_FINALLY();
	{
		command_retry_limit_ms = 0;
	}
	PG_END_TRY();
}

/*
 * The command has no effect if one of the leases ends before it is applied.  While leases keep ending, a retry with all the others
 * could fail until those have expired too, so each half is retried on its own.  The same goes for leases that intents hold, which
 * are appended to *held.
 */
static void renew_free(Lease *leases, uint32 n, List **held)
{
	ClientResult result;
	LeaseChange change = {0};

	CHECK_FOR_INTERRUPTS();
	lease_look_up_many(leases, n);
	for (uint32 i = 0; i < n; i++)
	{
		/* An error would let all the other leases expire. */
		if (leases[i].revision != 0 && !lease_is_permitted(&leases[i]))
		{
			lease_report_denial(&leases[i], WARNING);
			leases[i].revision = 0;
		}
		if (leases[i].revision == 0)
			continue;
		lease_change_require(lease_change_renew(&change, &leases[i]), PRECONDITION_CREATE_REVISION,
							 leases[i].number);
	}
	if (change.n == 0)
		return;
	submit_unless_held(&change, &result);
	if (result.succeeded)
		return;
	if (n == 1)
	{
		if (result.verdict == SHARD_BUSY)
			*held = lappend(*held, leases);
		else
			leases[0].revision = 0;
		return;
	}
	renew_free(leases, n / 2, held);
	renew_free(leases + n / 2, n - n / 2, held);
}

/* Returns the leases that are still held.  Those of intents up to old_slot cost no command, which leaves the time to the others. */
static List *renew_held(const List *leases, uint64 old_slot)
{
	struct shard_holdings old = {0};
	List *held = NIL;
	ListCell *cell;

	shard_intents_read(&old, NULL, old_slot);
	foreach (cell, leases)
	{
		LeaseChange change = {0};
		struct shard_span row = shard_span_of_operation(lease_change_renew(&change, lfirst(cell)));

		if (shard_holds(&old, &row, false))
			held = lappend(held, lfirst(cell));
		else
			renew_free(lfirst(cell), 1, &held);
	}
	return held;
}

/* Waits for held leases for only a third of the shortest TTL, so that the caller can renew the others again in time. */
void lease_renew_many(Lease *leases, uint32 n)
{
	uint64 until = clock_ms() + (uint64) Min(paxoskv_election_timeout, paxoskv_commit_timeout);
	uint64 old_slot;
	List *held = NIL;

	renew_free(leases, n, &held);
	old_slot = pg_atomic_read_u64(&paxos_shared->applied_slot);
	for (int round = 1; held != NIL; round++)
	{
		lease_nap(20);
		held = renew_held(held, old_slot);
		/* A busy lease needs a few rounds, even if finding the held ones has used up the time. */
		if (held != NIL && round >= 5 && clock_ms() >= until)
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
					 errmsg("could not renew lease %llu",
							(unsigned long long) ((Lease *) linitial(held))->number),
					 errdetail(
						 "A transaction across shards holds it. All leases that are not held were renewed."),
					 errhint("Retry the call. See paxoskv.shards for old intents and unreachable shards.")));
	}
}

/* ---------------------------------------------------------------- its end */

static bool submit_end(LeaseChange *change, const LeaseRequest *request)
{
	if (!lease_change_submit_once(change, request).succeeded)
		return false;
	deferred_writes_note_deleted(change->operations, change->n);
	return true;
}

/* This can only be repeated for a key that is written without the lease meanwhile, which happens once to each. */
static void end_closed(const char *name)
{
	for (bool exists = true; exists;)
	{
		LeaseChange change = {.is_exempt = true};
		Lease lease;

		CHECK_FOR_INTERRUPTS();
		PushActiveSnapshot(GetLatestSnapshot());
		if ((exists = lease_find_named(name, &lease)))
			lease_change_end(&change, &lease, false);
		PopActiveSnapshot();
		if (exists && submit_end(&change, LEASE_NO_REQUEST))
			return;
	}
}

/* Closing has decided the lease's end, so no error may say that the call had no effect. */
static void finish_closing(const char *name, uint64 number)
{
	MemoryContext context = CurrentMemoryContext;
	char why[256];

	PG_TRY();
	{
		end_closed(name);
	}
	PG_CATCH();
	{
		client_error_as_sentence(context, why, sizeof(why));
		ereport(ERROR, (errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
						errmsg("lease %llu has ended, but its keys and its lock may still exist",
							   (unsigned long long) number),
						errdetail_internal("%s", why), errhint("They are deleted automatically.")));
	}
	PG_END_TRY();
}

/*
 * K14.  The command names all keys, so that privileges and intents apply to them.  It fails if one was attached meanwhile, and a busy holder
 * could keep that up forever.  So the second attempt closes the lease first.
 */
bool lease_end(uint64 number, const LeaseRequest *request)
{
	ClientResult first = {0};
	bool has_ended = false;
	uint64 own_number = number; /* The caller may have named the lease by a token. */
	const char *closed;
	Lease lease;

	for (bool closes = false; !has_ended && lease_look_up(number, &lease); closes = true)
	{
		LeaseChange change = {0};

		own_number = lease.number;
		PushActiveSnapshot(GetLatestSnapshot());
		if (lease_find(number, &lease))
		{
			lease_change_authorize_end(&change, &lease);
			if (closes)
				lease_change_close(&change, &lease);
			else
				lease_change_end(&change, &lease, false);
		}
		PopActiveSnapshot();
		if (change.n > 0 && submit_end(&change, request))
		{
			(void) release_holds(lease.name);
			has_ended = true;
		}
		CHECK_FOR_INTERRUPTS();
	}
	/* Whoever has closed it, the keys must be gone when this call returns. */
	if ((closed = lease_name_if_closed(own_number)) != NULL)
		finish_closing(closed, own_number);
	return has_ended || lease_request_is_done(request, &first);
}

/* ---------------------------------------------------------------- batching keep-alives */

/*
 * Keep-alives that wait a moment for each other.
 *
 * What a command costs the workers is mostly its round, its sync and its transaction, and commands that come together share
 * these.  So where keep-alives are many, each waits for the next of some moments that all nodes have in common, as far as their
 * clocks agree.  A clock that is wrong only makes the crowds smaller.
 */

/* With fewer leases there is little to share. */
#define MANY_LEASES 1000
/* So many of these moments an election timeout has; the shortest ttl has 60 then. */
#define MOMENTS 20

/* clock_ms() when this connection's last keep-alive was answered. */
static uint64 answered_ms = 0;

/*
 * A short lease is kept alive by a timer, and nobody waits for that.  A long one may be kept alive whenever it is used.  A
 * connection that asks for one after the other has no time to spare.
 */
static bool has_time(const Lease *lease, uint64 step_ms)
{
	return !lease_is_long(lease->terms.ttl_ms) && clock_ms() > answered_ms + step_ms;
}

static void wait_for_moment(uint64 step_ms)
{
	uint64 now = clock_ms();
	uint64 until = now + step_ms - (uint64) (GetCurrentTimestamp() / 1000) % step_ms;

	for (; now < until; now = clock_ms())
		lease_nap(until - now);
}

bool lease_renew_with_others(const Lease *lease)
{
	uint64 step_ms = Max((uint64) paxoskv_election_timeout / MOMENTS, 1);
	bool alive;

	lease_check_privileges(lease);
	if (lease_count_at_most() >= MANY_LEASES && has_time(lease, step_ms))
		wait_for_moment(step_ms);
	alive = lease_renew(lease, false);
	answered_ms = clock_ms();
	return alive;
}
