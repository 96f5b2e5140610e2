/*
 * policy.c - the SQL functions that manage privileges on keys, quotas and histories, and the row filter that enforces the privileges.
 *
 * Each change is one command on the rows that command/policy.h describes.  It takes effect at once, whatever the transaction does.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/supportnodes.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/varlena.h"

#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/catalog/history_rows.h"
#include "store/catalog/predefined_roles.h"
#include "store/client/command.h"
#include "store/client/privileges.h"
#include "store/features/features.h"
#include "store/protect/protect.h"
#include "store/shards/directory.h"
#include "store/shards/route.h"
#include "store/shared/shmem.h"

PG_FUNCTION_INFO_V1(paxos_grant);
PG_FUNCTION_INFO_V1(paxos_revoke);
PG_FUNCTION_INFO_V1(paxos_restrict);
PG_FUNCTION_INFO_V1(paxos_unrestrict);
PG_FUNCTION_INFO_V1(paxos_set_quota);
PG_FUNCTION_INFO_V1(paxos_drop_quota);
PG_FUNCTION_INFO_V1(paxos_keep_history);
PG_FUNCTION_INFO_V1(paxoskv_read_grants);
PG_FUNCTION_INFO_V1(paxoskv_may_read);
PG_FUNCTION_INFO_V1(paxoskv_may_read_support);

#define GRANT_COLUMNS 5

/* ---------------------------------------------------------------- commands */

typedef struct PolicyChange
{
	struct operation operations[4 + 2 * N_PRIVILEGES];
	uint32 n;
	const char *quota_partition; /* if the change sets a quota */
} PolicyChange;

static struct operation *add(PolicyChange *change, enum operation_kind kind, const char *key,
							 const char *value)
{
	size_t length = strlen(MEMBERS_PARTITION) + strlen(key);

	if (length > COMMAND_KEY_BYTES_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
						errmsg("names are too long for a grant, quota or history"),
						errdetail("Partition, prefix and role together exceed the maximum by %zu bytes.",
								  length - COMMAND_KEY_BYTES_MAX)));
	Assert(change->n < lengthof(change->operations));
	change->operations[change->n] = policy_operation(kind, key, value);
	return &change->operations[change->n++];
}

/* EXECUTE is not enough, because many scripts grant it on all functions of a schema. */
static void begin_change(PolicyChange *change, const char *function)
{
	if (!user_has_role(ADMIN_ROLE))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied for %s", function),
				 errdetail("Only roles with the privileges of %s can change grants, quotas and histories.",
						   ADMIN_ROLE)));
	client_check_may_write(function);
	change->n = 0;
	change->quota_partition = NULL;
	(void) add(change, OPERATION_PUT, POLICY_VERSION_KEY, POLICY_VERSION);
}

/* The request ID is the last argument of all these functions. */
static ClientResult submit_change(const PolicyChange *change, FunctionCallInfo fcinfo)
{
	TextArgument request_id = sql_request_id_argument(fcinfo, PG_NARGS() - 1);

	require_known_operations(change->operations, change->n);
	(void) client_wait_for_read(READ_LINEARIZABLE);
	if (shard_active_state() != NULL)
	{
		client_check_write_allowed();
		return directory_change_policy(
			&(Command){change->operations, change->n, request_id.data, request_id.length, NULL, 0},
			change->quota_partition);
	}
	return command_submit(change->operations, change->n, request_id.data, request_id.length);
}

/* ---------------------------------------------------------------- arguments */

static char *string_argument(FunctionCallInfo fcinfo, int position, const char *name)
{
	TextArgument text = sql_text_argument(fcinfo, position, name);

	return pnstrdup(text.data, text.length);
}

static char *partition_argument(FunctionCallInfo fcinfo, int position)
{
	sql_check_partition(sql_text_argument(fcinfo, position, "partition"));
	return string_argument(fcinfo, position, "partition");
}

pg_noreturn static void refuse_privileges(const char *list)
{
	ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid privileges: \"%s\"", list),
					errhint("Use 'read', 'write' or 'read, write'.")));
}

static void privileges_argument(FunctionCallInfo fcinfo, int position, bool wanted[N_PRIVILEGES])
{
	const char *list = string_argument(fcinfo, position, "privileges");
	List *words;
	ListCell *cell;

	if (!SplitIdentifierString(pstrdup(list), ',', &words) || words == NIL)
		refuse_privileges(list);
	foreach (cell, words)
	{
		bool is_known = false;

		for (int i = 0; i < N_PRIVILEGES; i++)
			if (strcmp(lfirst(cell), privilege_names[i]) == 0 || strcmp(lfirst(cell), "all") == 0)
				wanted[i] = is_known = true;
		if (!is_known)
			refuse_privileges(list);
	}
}

/* Returns the keys of the grants that the arguments of paxos_grant() or paxos_revoke() name.  *grant gets their common part. */
static List *grant_arguments(FunctionCallInfo fcinfo, KeyGrant *grant)
{
	bool wanted[N_PRIVILEGES] = {false};
	List *keys = NIL;

	grant->role = string_argument(fcinfo, 0, "role");
	privileges_argument(fcinfo, 1, wanted);
	grant->partition = partition_argument(fcinfo, 2);
	grant->prefix = string_argument(fcinfo, 3, "prefix");
	for (int i = 0; i < N_PRIVILEGES; i++)
	{
		grant->privilege = (KeyPrivilege) i;
		if (wanted[i])
			keys = lappend(keys, policy_grant_key(grant));
	}
	return keys;
}

static bool role_exists(const char *name)
{
	return strcmp(name, PUBLIC_ROLE) == 0 ||
		   (strlen(name) < NAMEDATALEN && OidIsValid(get_role_oid(name, true)));
}

/* ---------------------------------------------------------------- privileges */

static void add_grants(PolicyChange *change, const List *keys, enum operation_branch branch)
{
	ListCell *cell;

	foreach (cell, keys)
		add(change, OPERATION_PUT, lfirst(cell), "")->branch = (uint8) branch;
}

/* If the partition is restricted already, its row is left alone, so that no write in flight has to be checked again (V3). */
Datum paxos_grant(PG_FUNCTION_ARGS)
{
	PolicyChange change;
	ClientResult result;
	KeyGrant grant;
	List *keys;

	begin_change(&change, "paxos_grant()");
	keys = grant_arguments(fcinfo, &grant);
	if (!role_exists(grant.role))
		ereport(
			ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("role \"%s\" does not exist", grant.role),
			 errhint(
				 "Pass the name in its exact case and without double quotes, or 'public' for all roles.")));
	add(&change, OPERATION_PUT, policy_key(POLICY_RESTRICTED, grant.partition), "")->precondition =
		PRECONDITION_ABSENT;
	add_grants(&change, keys, BRANCH_THEN);
	add(&change, OPERATION_PUT, POLICY_VERSION_KEY, POLICY_VERSION)->branch = BRANCH_ELSE;
	add_grants(&change, keys, BRANCH_ELSE);
	result = submit_change(&change, fcinfo);
	if (result.succeeded)
		ereport(NOTICE, (errmsg("partition \"%s\" is now restricted", grant.partition),
						 errdetail("Other roles need a grant to use its keys.")));
	PG_RETURN_INT64((int64) result.revision);
}

/* Only a restricted partition has grants, and it stays restricted. */
Datum paxos_revoke(PG_FUNCTION_ARGS)
{
	PolicyChange change;
	KeyGrant grant;
	ListCell *cell;

	begin_change(&change, "paxos_revoke()");
	foreach (cell, grant_arguments(fcinfo, &grant))
		(void) add(&change, OPERATION_DELETE, lfirst(cell), NULL);
	add(&change, OPERATION_PUT, policy_key(POLICY_RESTRICTED, grant.partition), "")->precondition =
		PRECONDITION_EXISTS;
	PG_RETURN_BOOL(submit_change(&change, fcinfo).rows_removed > 0);
}

Datum paxos_restrict(PG_FUNCTION_ARGS)
{
	PolicyChange change;

	begin_change(&change, "paxos_restrict()");
	(void) add(&change, OPERATION_PUT,
			   policy_key(POLICY_RESTRICTED, PG_ARGISNULL(0) ? "" : partition_argument(fcinfo, 0)), "");
	PG_RETURN_INT64((int64) submit_change(&change, fcinfo).revision);
}

/*
 * If all partitions are restricted, dropping the grants of one takes privileges away.  Then the row for all partitions is written
 * again, so that apply refuses the writes that relied on them (V3).
 */
Datum paxos_unrestrict(PG_FUNCTION_ARGS)
{
	static const enum operation_branch branches[] = {BRANCH_THEN, BRANCH_ELSE};
	PolicyChange change;
	const char *partition;

	begin_change(&change, "paxos_unrestrict()");
	if (PG_ARGISNULL(0))
	{
		(void) add(&change, OPERATION_DELETE, POLICY_RESTRICTED, NULL);
		PG_RETURN_BOOL(submit_change(&change, fcinfo).rows_removed > 0);
	}
	partition = partition_argument(fcinfo, 0);
	add(&change, OPERATION_PUT, POLICY_RESTRICTED, "")->precondition = PRECONDITION_EXISTS;
	add(&change, OPERATION_PUT, POLICY_VERSION_KEY, POLICY_VERSION)->branch = BRANCH_ELSE;
	for (size_t i = 0; i < lengthof(branches); i++)
	{
		add(&change, OPERATION_DELETE, policy_key(POLICY_RESTRICTED, partition), NULL)->branch =
			(uint8) branches[i];
		add(&change, OPERATION_DELETE_PREFIX, policy_grants_prefix(partition), NULL)->branch =
			(uint8) branches[i];
	}
	PG_RETURN_BOOL(submit_change(&change, fcinfo).rows_removed > 0);
}

Datum paxoskv_read_grants(PG_FUNCTION_ARGS)
{
	ListCell *cell;

	InitMaterializedSRF(fcinfo, 0);
	foreach (cell, policy_exists() ? policy_grants(NULL) : NIL)
	{
		const KeyGrant *grant = lfirst(cell);
		RowBuilder row = row_begin(GRANT_COLUMNS);

		row_add_text_or_null(&row, grant->role);
		row_add_text_or_null(&row, privilege_names[grant->privilege]);
		row_add_text_or_null(&row, grant->partition);
		row_add_bytes_as_text(&row, grant->prefix, (uint32) strlen(grant->prefix));
		row_add_bool(&row, role_exists(grant->role));
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* ---------------------------------------------------------------- the row filter */

/* The holder of a lock must be able to see that it still holds it. */
static bool may_read(TextArgument partition, TextArgument key)
{
	return privileges_allow_key(PRIVILEGE_READ, partition, key) ||
		   (is_locks_partition(partition.data, partition.length) &&
			privileges_allow_key(PRIVILEGE_WRITE, partition, key));
}

/* This runs for each row of paxoskv.kv that a query reads, so the first call of a query finds out whether there is any need. */
Datum paxoskv_may_read(PG_FUNCTION_ARGS)
{
	static bool answers[] = {false, true};
	const bool *is_limited = fcinfo->flinfo->fn_extra;
	TextArgument partition = sql_text_of_datum(PG_GETARG_DATUM(0));
	TextArgument key = sql_text_of_datum(PG_GETARG_DATUM(1));

	if (is_limited == NULL)
		is_limited = fcinfo->flinfo->fn_extra = &answers[privileges_are_limited(PRIVILEGE_READ)];
	PG_RETURN_BOOL((!*is_limited || may_read(partition, key)) && !privileges_hide_key(partition, key));
}

/*
 * By default, the planner would expect the filter to remove two thirds of the rows.
 *
 * On a node that has started without the library, this is also the only code of ours that every query on its stale keys runs.
 */
Datum paxoskv_may_read_support(PG_FUNCTION_ARGS)
{
	Node *request = (Node *) PG_GETARG_POINTER(0);

	if (paxos_shared == NULL && !superuser() && !RecoveryInProgress() && protect_store_has_state())
		client_require_preloaded();
	if (!IsA(request, SupportRequestSelectivity))
		PG_RETURN_POINTER(NULL);
	((SupportRequestSelectivity *) request)->selectivity = 1.0;
	PG_RETURN_POINTER(request);
}

/* ---------------------------------------------------------------- quotas */

static int64 limit_argument(FunctionCallInfo fcinfo, int position, const char *name)
{
	if (PG_ARGISNULL(position))
		return UNLIMITED;
	if (PG_GETARG_INT64(position) < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("parameter \"%s\" must not be negative", name), errhint("Pass NULL for no limit.")));
	return PG_GETARG_INT64(position);
}

Datum paxos_set_quota(PG_FUNCTION_ARGS)
{
	PolicyChange change;
	const char *partition;
	Usage limits;

	begin_change(&change, "paxos_set_quota()");
	partition = partition_argument(fcinfo, 0);
	if (is_internal_partition(partition, (uint32) strlen(partition)) ||
		is_locks_partition(partition, (uint32) strlen(partition)))
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("cannot set a quota on internal partition \"%s\"", partition),
						errhint("Use paxoskv.max_leases to limit the number of leases and locks.")));
	change.quota_partition = partition;
	limits.bytes = limit_argument(fcinfo, 1, "max_bytes");
	limits.keys = limit_argument(fcinfo, 2, "max_keys");
	(void) add(&change, OPERATION_PUT, policy_key(POLICY_QUOTA, partition), usage_to_text(limits));
	PG_RETURN_INT64((int64) submit_change(&change, fcinfo).revision);
}

Datum paxos_drop_quota(PG_FUNCTION_ARGS)
{
	PolicyChange change;
	const char *partition;

	begin_change(&change, "paxos_drop_quota()");
	partition = partition_argument(fcinfo, 0);
	(void) add(&change, OPERATION_DELETE, policy_key(POLICY_QUOTA, partition), NULL);
	(void) add(&change, OPERATION_DELETE, policy_key(POLICY_USAGE, partition), NULL);
	PG_RETURN_BOOL(submit_change(&change, fcinfo).rows_removed > 0);
}

/* ---------------------------------------------------------------- histories */

#define HISTORY_BYTES_DEFAULT (64 * 1024 * 1024)

/* Each history has its own floor and its own limits, which would contradict each other for a key that is in two. */
static void check_new_history(const char *partition, const char *prefix)
{
	List *histories = history_kept(NULL, NULL, CurrentMemoryContext);
	ListCell *cell;

	foreach (cell, histories)
	{
		const KeptHistory *other = lfirst(cell);

		if (strcmp(other->keys.partition, partition) != 0 ||
			strncmp(other->keys.start, prefix, Min(other->keys.start_length, strlen(prefix))) != 0)
			continue;
		if (strcmp(other->keys.start, prefix) == 0)
			return;
		ereport(
			ERROR,
			(errcode(ERRCODE_DUPLICATE_OBJECT),
			 errmsg("prefix \"%s\" overlaps prefix \"%s\", which already has a history", prefix,
					other->keys.start),
			 errhint("Remove that history first, by calling paxos_keep_history() with a null retention.")));
	}
	if (list_length(histories) >= HISTORIES_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("too many prefixes have a history"),
						errdetail("The limit is %d.", HISTORIES_MAX),
						errhint("Keep one history for a common prefix.")));
}

Datum paxos_keep_history(PG_FUNCTION_ARGS)
{
	const char *prefix = string_argument(fcinfo, 0, "prefix");
	const char *partition = partition_argument(fcinfo, 2);
	const char *key = history_name(POLICY_HISTORY, partition, prefix);
	double retention_ms = PG_ARGISNULL(1) ? 0 : sql_interval_ms(PG_GETARG_DATUM(1));
	int64 max_bytes = PG_ARGISNULL(3) ? HISTORY_BYTES_DEFAULT : PG_GETARG_INT64(3);
	const char *limits;
	uint64 revision;
	PolicyChange change;

	begin_change(&change, "paxos_keep_history()");
	if (PG_ARGISNULL(1))
	{
		(void) add(&change, OPERATION_DELETE, key, NULL);
		PG_RETURN_INT64((int64) submit_change(&change, fcinfo).revision);
	}
	if (retention_ms < 1000 || retention_ms > (double) TTL_MS_MAX || max_bytes < 1)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("limit of the history is out of range"),
				 errdetail("The retention must be between one second and 100 years, and \"max_bytes\" must "
						   "be positive."),
				 errhint("Pass a null retention to remove a history.")));
	if (is_internal_partition(partition, (uint32) strlen(partition)) ||
		is_locks_partition(partition, (uint32) strlen(partition)))
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
						errmsg("partition \"%s\" is reserved for paxoskv", partition)));
	(void) client_wait_for_read(READ_LINEARIZABLE);
	check_new_history(partition, prefix);
	/* A call that only changes the retention must not shrink the history. */
	if (PG_ARGISNULL(3) && (limits = policy_read(key, &revision)) != NULL)
		max_bytes = strtoi64(limits + strcspn(limits, " "), NULL, 10);
	(void) add(&change, OPERATION_PUT, key,
			   psprintf(INT64_FORMAT " " INT64_FORMAT, (int64) retention_ms, max_bytes));
	PG_RETURN_INT64((int64) submit_change(&change, fcinfo).revision);
}
