/*
 * read.c - a backend's half of a read: asks what it must see, and waits until this node has applied that.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"

#include "base/bytes.h"
#include "store/client/call_stats.h"
#include "store/client/client.h"
#include "store/client/request.h"
#include "pg_compat.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"

/* The names of the extension's own partitions begin with this. */
#define OWN_PARTITIONS "paxoskv:"
#define APPLY_POLL_MS 10
/* R6: each read fetches the entries that it passes, so it must not burden the consensus worker with a large backlog. */
#define PASSED_BYTES_MAX (1 << 20)

QueryRun *query_stack = NULL;

/* What a read has to see. */
typedef struct Wanted
{
	ReadLevel level;
	uint32 bucket;                /* of heard_keys.h, or ANY_KEY */
	const struct key_range *keys; /* NULL unless it only reads these keys of a user */
	QueryRun *run;                /* NULL unless it may share that one's read index */
} Wanted;

static bool is_in_long_delete(void)
{
	return pg_atomic_read_u64(&paxos_shared->long_delete_slot) ==
		   pg_atomic_read_u64(&paxos_shared->applied_slot) + 1;
}

/* R6: whether the keys are the same in every state from the applied one through that slot. */
static bool are_unchanged_through(const struct key_range *keys, uint64 last)
{
	uint64 slot = pg_atomic_read_u64(&paxos_shared->applied_slot) + 1;
	StringInfoData entries;
	bool are_unchanged = true;
	int at = 0;

	initStringInfo(&entries);
	for (; are_unchanged && slot <= last; slot++)
	{
		struct paxos_entry entry;

		if (at == entries.len &&
			(at > PASSED_BYTES_MAX || client_read_entries(slot, &entries) != slot || at == entries.len))
			break;
		entry = (struct paxos_entry){(const uint8 *) entries.data + at + 4,
									 get_u32((const uint8 *) entries.data + at)};
		are_unchanged = !entry_may_change_keys(&entry, keys);
		at += 4 + (int) entry.length;
	}
	pfree(entries.data);
	return are_unchanged && slot > last;
}

/*
 * Waits until this node's applied slot or revision has reached that value, unless apply stops first.  Returns false at the deadline, and
 * also during a long delete if "stops_for_delete" is set.
 */
static bool await_applied(pg_atomic_uint64 *applied, uint64 value, uint64 deadline, bool stops_for_delete)
{
	PaxosShared *shared = paxos_shared;
	long left = 1;

	if (pg_atomic_read_u64(applied) >= value)
		return true;
	ConditionVariablePrepareToSleep(&shared->applied_cv);
	while (pg_atomic_read_u64(applied) < value)
	{
		Admission admission = (Admission) pg_atomic_read_u32(&shared->admission);

		/* The slot of a revision is not known before it has been applied. */
		shmem_await_slot(applied == &shared->applied_slot ? value
														  : pg_atomic_read_u64(&shared->applied_slot) + 1);
		if (admission == ADMIT_APPLY_STOPPED || admission == ADMIT_DIVERGED)
		{
			ConditionVariableCancelSleep();
			client_refuse(REFUSED_READ, admission);
		}
		if ((left = stops_for_delete && is_in_long_delete() ? 0 : request_time_left(deadline)) <= 0)
			break;
		(void) ConditionVariableTimedSleep(&shared->applied_cv, left, compat_wait_event("PaxoskvApplied"));
	}
	ConditionVariableCancelSleep();
	return left > 0;
}

/* Returns the value reached. */
static uint64 wait_applied(pg_atomic_uint64 *applied, uint64 value, uint64 deadline)
{
	if (!await_applied(applied, value, deadline, false))
		client_refuse_not_applied(value, pg_atomic_read_u64(applied));
	return pg_atomic_read_u64(applied);
}

/*
 * Q3, Q7.  Returns false if the read must take the ordinary path.  The extension's own workers read all the time, so they must not
 * keep a lease alive.
 */
static bool read_under_lease(uint32 bucket)
{
	uint64 index;

	if (paxoskv_read_lease == 0 || MyBgworkerEntry != NULL)
		return false;
	read_lease_ask();
	if (!read_lease_find_index(bucket, &index))
		return false;
	return index <= pg_atomic_read_u64(&paxos_shared->applied_slot) ||
		   await_applied(&paxos_shared->applied_slot, index,
						 clock_ms() + Min(paxoskv_heartbeat_interval, paxoskv_commit_timeout / 2), true);
}

/* C10: what it shows is of another day, and never gets newer. */
static void notice_removed(void)
{
	static bool told = false;

	if (told || pg_atomic_read_u32(&paxos_shared->admission) != ADMIT_REMOVED)
		return;
	told = true;
	ereport(NOTICE, (errmsg("this node was removed from the cluster"),
					 errdetail("Its data is as of slot %llu.",
							   (unsigned long long) pg_atomic_read_u64(&paxos_shared->applied_slot))));
}

/* R7: a command of this session may have taken a lock, after which it has to see what the previous holder wrote. */
static uint64 find_read_index(const Wanted *wanted, uint64 deadline)
{
	QueryRun *run = wanted->run;
	uint64 index;

	if (run != NULL && run->read_index != 0 && run->commands == client_commands_applied())
		return run->read_index;
	index = request_slot(REQUEST_READ, wanted->level == READ_LEADER, deadline);
	if (run != NULL)
	{
		run->read_index = index;
		run->commands = client_commands_applied();
	}
	return index;
}

static uint64 wait_for_read(Call *call, const Wanted *wanted)
{
	pg_atomic_uint64 *applied = &paxos_shared->applied_slot;
	bool is_sole_voter;
	uint64 deadline;
	uint64 index;

	if (wanted->level == READ_LOCAL)
	{
		request_check_not_restoring();
		notice_removed();
		return pg_atomic_read_u64(&paxos_shared->applied_slot);
	}
	client_require_primary();
	request_check_not_diverged(REQUEST_READ, false);
	request_check_admission(REQUEST_READ, false);
	is_sole_voter = read_lease_find_sole_index(&index);
	if (!is_sole_voter && wanted->level == READ_LINEARIZABLE && read_under_lease(wanted->bucket))
	{
		call->kind = CALL_READ_LEASE;
		return pg_atomic_read_u64(&paxos_shared->applied_slot);
	}
	deadline = request_deadline();
	if (!is_sole_voter)
		index = find_read_index(wanted, deadline);
	if (wanted->keys != NULL && !await_applied(applied, index, deadline, true) && is_in_long_delete() &&
		are_unchanged_through(wanted->keys, index))
		return pg_atomic_read_u64(applied);
	return wait_applied(applied, index, deadline);
}

static uint64 wait_for_value(pg_atomic_uint64 *applied, uint64 value)
{
	client_require_primary();
	request_check_not_diverged(REQUEST_READ, false);
	/* What is applied stays so, whatever has become of this node; what is not may never be. */
	if (pg_atomic_read_u64(applied) < value)
		request_check_admission(REQUEST_READ, false);
	return wait_applied(applied, value, request_deadline());
}

/* Either, counted with the time that it took. */
static uint64 wait_counted(CallKind kind, const Wanted *wanted, uint64 value, bool is_revision)
{
	Call call;
	uint64 reached = 0;

	client_require_preloaded();
	client_require_database();
	call = call_begins(kind);
	PG_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
	{
		reached = kind == CALL_WAIT ? wait_for_value(is_revision ? &paxos_shared->applied_revision
																 : &paxos_shared->applied_slot,
													 value)
									: wait_for_read(&call, wanted);
	}
	PG_END_ENSURE_ERROR_CLEANUP(call_failed, PointerGetDatum(&call));
	call_done(&call);
	return reached;
}

static CallKind kind_of(ReadLevel level)
{
	if (level == READ_LOCAL)
		return CALL_READ_LOCAL;
	return level == READ_LEADER ? CALL_READ_LEADER : CALL_READ_LINEARIZABLE;
}

uint64 client_wait_for_read(ReadLevel level)
{
	return wait_counted(kind_of(level), &(Wanted){.level = level, .bucket = ANY_KEY}, 0, false);
}

void (*client_await_keys)(void) = NULL;

ReadLevel client_await_standby(ReadLevel level)
{
	if (level == READ_LOCAL || client_await_keys == NULL || !RecoveryInProgress())
		return level;
	client_require_preloaded();
	client_require_database();
	client_await_keys();
	return READ_LOCAL;
}

/* Apply writes some of the extension's own keys without a command that names them. */
static bool is_users_partition(const char *partition, uint32 length)
{
	return length < strlen(OWN_PARTITIONS) || memcmp(partition, OWN_PARTITIONS, strlen(OWN_PARTITIONS)) != 0;
}

static bool may_share_index(ReadLevel level, MemoryContext call_site)
{
	return running_query() != NULL && running_query()->memory == call_site && level == READ_LINEARIZABLE;
}

void client_wait_for_key(ReadLevel level, TextArgument partition, TextArgument key, MemoryContext call_site)
{
	char end[COMMAND_KEY_BYTES_MAX + 1];
	struct key_range keys = {partition.data, partition.length, key.data, key.length, end, key.length + 1};
	Wanted wanted = {.level = client_await_standby(level),
					 .bucket = ANY_KEY,
					 .run = may_share_index(level, call_site) ? running_query() : NULL};

	if (is_users_partition(partition.data, partition.length) && key.length < sizeof(end))
	{
		memcpy(end, key.data, key.length);
		end[key.length] = '\1';
		wanted.keys = &keys;
		if (paxoskv_read_lease != 0)
			wanted.bucket = heard_keys_bucket(partition.data, partition.length, key.data, key.length);
	}
	(void) wait_counted(kind_of(level), &wanted, 0, false);
}

void client_wait_for_range(ReadLevel level, const struct key_range *keys)
{
	Wanted wanted = {.level = client_await_standby(level),
					 .bucket = ANY_KEY,
					 .keys = is_users_partition(keys->partition, keys->partition_length) ? keys : NULL};

	(void) wait_counted(kind_of(level), &wanted, 0, false);
}

bool client_may_lag(void)
{
	uint64 index;

	return is_in_long_delete() || (paxoskv_read_lease != 0 && read_lease_find_index(ANY_KEY, &index) &&
								   index > pg_atomic_read_u64(&paxos_shared->applied_slot));
}

bool client_try_read_index(uint64 deadline, uint64 *slot)
{
	uint32 admission = pg_atomic_read_u32(&paxos_shared->admission);
	Request *request;
	bool is_answered;
	Full full;

	if ((admission != ADMIT && admission != ADMIT_APPLY_BEHIND && admission != ADMIT_DISK_FULL) ||
		(request = shmem_request_allocate(0, &full)) == NULL)
		return false;
	HOLD_INTERRUPTS();
	request->kind = REQUEST_READ;
	request->leader_only = request->has_request_id = false;
	request_run_while(request, request_is_in_time, &deadline);
	is_answered = shmem_request_state(request) == REQUEST_DONE && request->outcome == OUTCOME_OK;
	*slot = request->slot;
	request_release(0, PointerGetDatum(request));
	RESUME_INTERRUPTS();
	return is_answered;
}

bool client_try_sync(uint64 deadline)
{
	uint64 slot;
	bool is_answered =
		pg_atomic_read_u32(&paxos_shared->admission) == ADMIT && client_try_read_index(deadline, &slot);

	/* U24: a standby applies nothing, and its consensus worker folds each slot as soon as that is chosen. */
	if (RecoveryInProgress())
		return is_answered;
	return is_answered && await_applied(&paxos_shared->applied_slot, slot, deadline, false);
}

static bool may_have_tables(void)
{
	bool result;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	result =
		paxos_shared->report.database == DATABASE_UNKNOWN || paxos_shared->report.database == DATABASE_READY;
	LWLockRelease(paxos_shared->status_lock);
	return result;
}

static bool can_apply(void)
{
	bool is_stopped;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	is_stopped = paxos_shared->report.stopped;
	LWLockRelease(paxos_shared->status_lock);
	return !is_stopped && may_have_tables();
}

bool client_try_await_applied(uint64 slot, uint64 deadline)
{
	shmem_await_slot(slot);
	while (pg_atomic_read_u64(&paxos_shared->applied_slot) < slot && can_apply() &&
		   request_time_left(deadline) > 0)
		(void) ConditionVariableTimedSleep(&paxos_shared->applied_cv, APPLY_POLL_MS,
										   compat_wait_event("PaxoskvApplied"));
	ConditionVariableCancelSleep();
	return pg_atomic_read_u64(&paxos_shared->applied_slot) >= slot || !may_have_tables();
}

uint64 client_wait_for_applied(uint64 slot)
{
	return wait_counted(CALL_WAIT, NULL, slot, false);
}

uint64 client_wait_for_revision(uint64 revision)
{
	return wait_counted(CALL_WAIT, NULL, revision, true);
}

uint64 client_applied_revision(void)
{
	pg_read_barrier();
	return paxos_shared != NULL ? pg_atomic_read_u64(&paxos_shared->applied_revision) : 0;
}
