/*
 * leases.c - the SQL functions of leases and locks.
 */
#include "postgres.h"

#include "access/xact.h"
#include "store/catalog/caller.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "funcapi.h"
#include "lib/qunique.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/client/command.h"
#include "store/client/errors.h"
#include "store/client/deferred_writes.h"
#include "store/client/privileges.h"
#include "store/client/watch_wait.h"
#include "store/leases/holds.h"
#include "store/leases/lease.h"
#include "store/shards/functions.h"
#include "store/shared/clock.h"

/* The renewal of this many leases fits in one command of the default size, unless they are locks with long names. */
#define RENEWED_MAX 10000
/* The shortest TTL is a second, or three election timeouts if that is less. */
#define TTL_MIN_MS Min(1000, 3 * (int64) paxoskv_election_timeout)
/* This is above the documented limit, because 0.5.0 counted a year as 360 days and so accepted almost 102 of them. */
#define LEASE_TTL_MAX_MS (102 * 365.0 * SECS_PER_DAY * 1000)

PG_FUNCTION_INFO_V1(paxos_lease);
PG_FUNCTION_INFO_V1(paxos_lease_put);
PG_FUNCTION_INFO_V1(paxos_lease_put_any);
PG_FUNCTION_INFO_V1(paxos_keep_alive);
PG_FUNCTION_INFO_V1(paxos_keep_alive_many);
PG_FUNCTION_INFO_V1(paxos_end_lease);
PG_FUNCTION_INFO_V1(paxoskv_lease_key);
PG_FUNCTION_INFO_V1(paxoskv_lease_of);
PG_FUNCTION_INFO_V1(paxos_lock);
PG_FUNCTION_INFO_V1(paxos_try_lock);
PG_FUNCTION_INFO_V1(paxos_unlock);
PG_FUNCTION_INFO_V1(paxos_lease_lock);
PG_FUNCTION_INFO_V1(paxos_lease_try_lock);
PG_FUNCTION_INFO_V1(paxos_lease_unlock);
PG_FUNCTION_INFO_V1(paxoskv_read_lease_sessions);

/* ---------------------------------------------------------------- leases */

static uint64 lease_argument(FunctionCallInfo fcinfo, int position)
{
	sql_require_argument(fcinfo, position, "lease");
	if (PG_GETARG_INT64(position) <= 0)
		lease_raise_ended(PG_GETARG_INT64(position));
	return (uint64) PG_GETARG_INT64(position);
}

/* Returns the TTL in milliseconds, or 0 for NULL: the lease lasts as long as the connection. */
static uint64 lease_ttl_argument(FunctionCallInfo fcinfo, int position)
{
	int64 least = TTL_MIN_MS;
	double ms;

	if (PG_ARGISNULL(position))
		return 0;
	ms = sql_interval_ms(PG_GETARG_DATUM(position));
	if (ms < (double) least || ms > LEASE_TTL_MAX_MS)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("lease TTL is out of range"),
						errdetail("The TTL must be between %lld ms and 100 years.", (long long) least),
						errhint("Pass NULL for a lease that lasts as long as the connection.")));
	return (uint64) ms;
}

/* The first shard cannot tell when a connection to another shard ends. */
static bool begins_elsewhere(uint64 ttl_ms)
{
	if (!shard_leases_are_elsewhere())
		return false;
	if (ttl_ms == 0)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("a lease or lock without a TTL needs a connection to the first shard"),
						errhint("Specify a TTL, or connect to shard \"%s\".",
								shard_require_state()->directory->members[0].name)));
	return true;
}

static LeaseRequest request_argument(FunctionCallInfo fcinfo, int position, const char *asked)
{
	TextArgument id = sql_request_id_argument(fcinfo, position);

	return lease_request(id.data, id.length, asked);
}

/* K11: a retry may reach a node of 0.5.0, so the digest has the TTL as that version counts it. */
static const char *asked_of_lease(const Interval *ttl)
{
	return psprintf("lease " INT64_FORMAT,
					ttl->time / 1000 +
						(ttl->day + (int64) ttl->month * DAYS_PER_MONTH) * SECS_PER_DAY * 1000);
}

Datum paxos_lease(PG_FUNCTION_ARGS)
{
	LeaseRequest request;
	uint64 ttl_ms;
	Lease lease;

	client_check_may_write("paxos_lease()");
	ttl_ms = lease_ttl_argument(fcinfo, 0);
	if (begins_elsewhere(ttl_ms))
		return shard_call_first(fcinfo, sql_request_id_argument(fcinfo, 1), false);
	request =
		request_argument(fcinfo, 1, asked_of_lease(ttl_ms > 0 ? PG_GETARG_INTERVAL_P(0) : &(Interval){0}));
	lease_begin(&lease, lease_terms_of(ttl_ms), &request);
	PG_RETURN_INT64((int64) lease.number);
}

static const char *asked_of_put(uint64 number, const struct operation *put)
{
	return psprintf("put " UINT64_FORMAT " %u %u %.*s%.*s%.*s", number, put->partition_length,
					put->key_length, put->partition_length, put->partition, (int) put->key_length, put->key,
					(int) put->value_length, put->value);
}

Datum paxos_lease_put(PG_FUNCTION_ARGS)
{
	struct operation put = {.kind = OPERATION_PUT};
	LeaseChange change = {0};
	ClientResult result = {0};
	TextArgument key;
	TextArgument partition;
	LeaseRequest request;
	List *checks = NIL;
	Lease lease;
	uint64 number;
	bool found;

	client_check_may_write("paxos_lease_put()");
	if (shard_leases_are_elsewhere())
		return shard_call_first(fcinfo, sql_request_id_argument(fcinfo, 4), false);
	number = lease_argument(fcinfo, 0);
	key = sql_text_argument(fcinfo, 1, "key");
	sql_operation_set_value(&put, sql_text_argument(fcinfo, 2, "value"));
	partition = sql_text_argument(fcinfo, 3, "partition");
	sql_operation_set_checked_key(&put, partition, key);
	client_check_partition(&put);
	request = request_argument(fcinfo, 4, asked_of_put(number, &put));
	found = lease_look_up(number, &lease);
	/* in this order: the first call may have done it, and the lease be gone since */
	if (!lease_request_is_done(&request, &result) && found)
	{
		lease_check_privileges(&lease);
		/* K16: after this put, COMMIT could no longer tell whether the key was as the transaction has seen it. */
		checks = deferred_writes_checks(pnstrdup(partition.data, partition.length),
										pnstrdup(key.data, key.length));
		for (int i = 0; i < list_length(checks); i++)
			lease_change_append(&change, list_nth(checks, i));
		lease_change_use(&change, &lease, BRANCH_ALWAYS);
		lease_change_append(&change, &put);
		lease_change_attach(&change, &lease, &put);
		lease_change_check_keys(&change, &lease);
		result = lease_change_submit_once(&change, &request);
	}
	if (!result.succeeded && checks != NIL && lease_look_up(number, &lease))
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("could not serialize access due to concurrent update"),
						errdetail("The key has changed since this transaction read it. Nothing was written."),
						errhint("Retry the transaction.")));
	if (!result.succeeded)
		lease_raise_ended((int64) number);
	deferred_writes_supersede(&put, checks, result.revision);
	PG_RETURN_INT64((int64) result.revision);
}

/* The arguments are copied, because the executor reuses those that are constant. */
Datum paxos_lease_put_any(PG_FUNCTION_ARGS)
{
	LOCAL_FCINFO(call, FUNC_MAX_ARGS);

	memcpy(call, fcinfo, SizeForFunctionCallInfo(PG_NARGS()));
	call->args[2].value = sql_text_datum(sql_any_argument(fcinfo, 2, "value"));
	return paxos_lease_put(call);
}

/* Returns how long a lease lasts at least, if its renewal was asked for at that time. */
static Datum remaining_time(Lease *lease, uint64 asked_ms)
{
	Interval *left = palloc0(sizeof(Interval));
	uint64 passed;

	/* A lock's terms change, and this node may have been behind. */
	if (lease->terms.lock_length > 0 && !lease_look_up(lease->number, lease))
		lease->terms.ttl_ms = 0;
	passed = clock_ms() - asked_ms + 1;
	left->time = passed < lease->terms.ttl_ms ? (int64) (lease->terms.ttl_ms - passed) * 1000 : 0;
	return IntervalPGetDatum(left);
}

Datum paxos_keep_alive(PG_FUNCTION_ARGS)
{
	uint64 asked_ms = clock_ms();
	uint64 number;
	Lease lease;

	client_check_may_write("paxos_keep_alive()");
	if (shard_leases_are_elsewhere())
		return shard_call_first(fcinfo, (TextArgument){0}, false);
	number = lease_argument(fcinfo, 0);
	if (!lease_look_up(number, &lease) || !lease_renew_with_others(&lease))
		lease_raise_ended((int64) number);
	return remaining_time(&lease, asked_ms);
}

static int compare_numbers(const void *left, const void *right)
{
	int64 a = DatumGetInt64(*(const Datum *) left);
	int64 b = DatumGetInt64(*(const Datum *) right);

	return (a > b) - (a < b);
}

/* Returns the distinct numbers in ascending order. */
static Datum *lease_array_argument(FunctionCallInfo fcinfo, int position, int *n)
{
	ArrayType *array = PG_ARGISNULL(position) ? NULL : PG_GETARG_ARRAYTYPE_P(position);
	Datum *numbers;

	if (array == NULL || array_contains_nulls(array))
		ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
						errmsg("parameter \"%s\" must not be null or contain nulls", "leases")));
	if (ArrayGetNItems(ARR_NDIM(array), ARR_DIMS(array)) > RENEWED_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("too many leases in one call"),
						errdetail("The limit is %d. Nothing was written.", RENEWED_MAX),
						errhint("Renew them in several calls.")));
	deconstruct_array(array, INT8OID, sizeof(int64), FLOAT8PASSBYVAL, TYPALIGN_DOUBLE, &numbers, NULL, n);
	qsort(numbers, *n, sizeof(Datum), compare_numbers);
	*n = (int) qunique(numbers, *n, sizeof(Datum), compare_numbers);
	return numbers;
}

Datum paxos_keep_alive_many(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	uint64 asked_ms = clock_ms();
	Datum *numbers;
	Lease *leases;
	int first = 0; /* no lease has a number below 1 */
	int n;

	client_check_may_write("paxos_keep_alive_many()");
	if (shard_leases_are_elsewhere())
		return shard_call_first(fcinfo, (TextArgument){0}, false);
	numbers = lease_array_argument(fcinfo, 0, &n);
	InitMaterializedSRF(fcinfo, 0);
	leases = palloc0(n * sizeof(Lease));
	while (first < n && DatumGetInt64(numbers[first]) <= 0)
		first++;
	for (int i = first; i < n; i++)
		leases[i].number = (uint64) DatumGetInt64(numbers[i]);
	lease_renew_many(leases + first, (uint32) (n - first));
	for (int i = 0; i < n; i++)
	{
		bool nulls[] = {false, leases[i].revision == 0};
		Datum values[] = {numbers[i], nulls[1] ? (Datum) 0 : remaining_time(&leases[i], asked_ms)};

		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	PG_RETURN_NULL();
}

Datum paxos_end_lease(PG_FUNCTION_ARGS)
{
	LeaseRequest request;
	uint64 number;

	client_check_may_write("paxos_end_lease()");
	if (shard_leases_are_elsewhere())
		return shard_call_first(fcinfo, sql_request_id_argument(fcinfo, 1), false);
	if (!PG_ARGISNULL(0) && PG_GETARG_INT64(0) <= 0)
		PG_RETURN_BOOL(false);
	number = lease_argument(fcinfo, 0);
	request = request_argument(fcinfo, 1, psprintf("end " UINT64_FORMAT, number));
	PG_RETURN_BOOL(lease_end(number, &request));
}

Datum paxoskv_lease_key(PG_FUNCTION_ARGS)
{
	char key[LEASE_KEY_MAX];
	Lease lease;

	if (PG_GETARG_INT64(0) <= 0 || !lease_find((uint64) PG_GETARG_INT64(0), &lease) ||
		(lease.terms.lock_length > 0 &&
		 !privileges_allow_key(PRIVILEGE_READ, (TextArgument){LOCKS_PARTITION, strlen(LOCKS_PARTITION)},
							   (TextArgument){lease.terms.lock, lease.terms.lock_length})))
		PG_RETURN_NULL();
	lease_key(key, lease.name);
	PG_RETURN_TEXT_P(cstring_to_text(key));
}

Datum paxoskv_lease_of(PG_FUNCTION_ARGS)
{
	TextArgument partition = sql_text_argument(fcinfo, 0, "partition");
	TextArgument key = sql_text_argument(fcinfo, 1, "key");
	Lease lease;
	bool found;

	client_require_database();
	/* A deferred write always detaches its key. */
	if (deferred_writes_find(partition, key) != NULL)
	{
		privileges_check_read(partition, key);
		PG_RETURN_NULL();
	}
	if (shard_leases_are_elsewhere())
		return shard_ask_first(fcinfo);
	(void) client_wait_for_read(READ_LINEARIZABLE);
	privileges_check_read(partition, key);
	PushActiveSnapshot(GetLatestSnapshot());
	found = lease_find_of_key(partition, key, &lease);
	PopActiveSnapshot();
	if (!found)
		PG_RETURN_NULL();
	PG_RETURN_INT64((int64) lease.number);
}

/* ---------------------------------------------------------------- locks */

static TextArgument lock_name_argument(FunctionCallInfo fcinfo, int position)
{
	TextArgument name = sql_text_argument(fcinfo, position, "name");

	if (name.length == 0 || name.length > LEASE_LOCK_MAX)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("parameter \"%s\" must be 1 to %d bytes long", "name", LEASE_LOCK_MAX)));
	return name;
}

static Datum token_or_null(FunctionCallInfo fcinfo, uint64 token)
{
	fcinfo->isnull = token == 0;
	PG_RETURN_INT64((int64) token);
}

static Datum acquire(FunctionCallInfo fcinfo, bool waits)
{
	TextArgument name = lock_name_argument(fcinfo, 0);
	uint64 ttl_ms = lease_ttl_argument(fcinfo, 1);

	if (begins_elsewhere(ttl_ms))
		return shard_lock_in_first(fcinfo, name, ttl_ms, waits);
	return token_or_null(fcinfo, lock_acquire(name, ttl_ms, waits));
}

static void check_isolation(const char *function)
{
	if (IsolationUsesXactSnapshot() && !caller_is_remote())
		ereport(ERROR, (errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
						errmsg("%s cannot run in a REPEATABLE READ or SERIALIZABLE transaction", function),
						errdetail("The transaction's snapshot would predate the acquisition of the lock."),
						errhint("Call %s before BEGIN, under READ COMMITTED.", function)));
}

Datum paxos_lock(PG_FUNCTION_ARGS)
{
	client_check_may_write("paxos_lock()");
	check_isolation("paxos_lock()");
	return acquire(fcinfo, true);
}

Datum paxos_try_lock(PG_FUNCTION_ARGS)
{
	client_check_may_write("paxos_try_lock()");
	return acquire(fcinfo, false);
}

static bool has_deferred_write(void)
{
	uint32 n;
	const struct operation *operations = deferred_writes_operations(&n);

	while (n > 0 && !operation_type(&operations[n - 1])->writes)
		n--;
	return n > 0;
}

static void warn_of_early_release(TextArgument name, const char *function)
{
	if (has_deferred_write() && !lock_release_is_pending(name))
		ereport(WARNING,
				(errmsg("lock \"%.*s\" was released before the transaction's writes to keys are visible",
						(int) name.length, name.data),
				 errhint("Call %s after COMMIT.", function)));
}

Datum paxos_unlock(PG_FUNCTION_ARGS)
{
	TextArgument name;
	bool was_held;

	client_check_may_write("paxos_unlock()");
	name = lock_name_argument(fcinfo, 0);
	was_held = shard_leases_are_elsewhere() ? shard_unlock_in_first(name) : lock_release(name);
	if (was_held)
		warn_of_early_release(name, "paxos_unlock()");
	PG_RETURN_BOOL(was_held);
}

/* ---------------------------------------------------------------- locks that belong to a lease */

/* The arguments belong to the executor, which does not evaluate a constant again. */
static Datum lock_in_first_shard(FunctionCallInfo fcinfo, Interval *wait)
{
	FunctionCallInfo copy = palloc(SizeForFunctionCallInfo(3));
	Datum token;

	memcpy(copy, fcinfo, SizeForFunctionCallInfo(3));
	copy->args[2].value = IntervalPGetDatum(wait);
	token = shard_call_first(copy, (TextArgument){0}, true);
	fcinfo->isnull = copy->isnull;
	return token;
}

Datum paxos_lease_lock(PG_FUNCTION_ARGS)
{
	uint64 deadline = LOCK_NO_DEADLINE;
	Interval wait = {0};
	uint64 number;

	client_check_may_write("paxos_lease_lock()");
	/* Whatever the role's default isolation level is, a statement on its own can lock.  What follows it in a pipeline gets a new snapshot. */
	if (IsTransactionBlock() || (MyXactFlags & XACT_FLAGS_PIPELINING) ||
		!statement_is_top_level(statement_nesting - 1))
		check_isolation("paxos_lease_lock()");
	else if (IsolationUsesXactSnapshot())
		MyXactFlags |= XACT_FLAGS_NEEDIMMEDIATECOMMIT;
	if (!PG_ARGISNULL(2))
	{
		deadline = clock_ms() + (uint64) Min(Max(sql_interval_ms(PG_GETARG_DATUM(2)), 0), LEASE_TTL_MAX_MS);
		/* Another shard does not know this statement's timeout. */
		wait.time = (TimeOffset) watch_wait_time_left(deadline) * 1000;
	}
	if (shard_leases_are_elsewhere())
		return lock_in_first_shard(fcinfo, &wait);
	number = lease_argument(fcinfo, 0);
	return token_or_null(fcinfo, leased_lock_acquire(number, lock_name_argument(fcinfo, 1), deadline));
}

Datum paxos_lease_try_lock(PG_FUNCTION_ARGS)
{
	client_check_may_write("paxos_lease_try_lock()");
	if (shard_leases_are_elsewhere())
		return shard_call_first(fcinfo, (TextArgument){0}, false);
	return token_or_null(fcinfo, leased_lock_try(lease_argument(fcinfo, 0), lock_name_argument(fcinfo, 1)));
}

Datum paxos_lease_unlock(PG_FUNCTION_ARGS)
{
	TextArgument name;
	bool was_held;

	client_check_may_write("paxos_lease_unlock()");
	name = lock_name_argument(fcinfo, 0);
	sql_require_argument(fcinfo, 1, "token");
	was_held = shard_leases_are_elsewhere()
				   ? DatumGetBool(shard_call_first(fcinfo, (TextArgument){0}, false))
				   : PG_GETARG_INT64(1) > 0 && leased_lock_release(name, (uint64) PG_GETARG_INT64(1));
	if (was_held)
		warn_of_early_release(name, "paxos_lease_unlock()");
	PG_RETURN_BOOL(was_held);
}

/* ---------------------------------------------------------------- paxoskv.lease_sessions */

#define LEASE_SESSION_COLUMNS 3

Datum paxoskv_read_lease_sessions(PG_FUNCTION_ARGS)
{
	const LeaseSession *sessions;
	int count;

	client_require_preloaded();
	InitMaterializedSRF(fcinfo, 0);
	sessions = lease_sessions(&count);
	for (int i = 0; i < count; i++)
	{
		RowBuilder row = row_begin(LEASE_SESSION_COLUMNS);

		row_add_int64(&row, sessions[i].lease);
		row_add_int32(&row, (uint32) sessions[i].pid);
		row_add_int64(&row, (uint64) sessions[i].since); /* a timestamptz is an int64 */
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}
