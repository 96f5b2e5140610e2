/*
 * shards.c - the SQL functions that manage shards and hold them for backups.
 */
#include "postgres.h"

#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/catalog/predefined_roles.h"
#include "store/shards/admin.h"
#include "store/shards/route.h"
#include "store/shards/serve.h"

#define REBALANCE_COLUMNS 6
#define REBALANCE_INTERVAL_MIN_MS 1000
#define REBALANCE_INTERVAL_MAX_MS (366 * 86400000.0)

PG_FUNCTION_INFO_V1(paxos_add_shard);
PG_FUNCTION_INFO_V1(paxos_reattach_shards);
PG_FUNCTION_INFO_V1(paxos_remove_shard);
PG_FUNCTION_INFO_V1(paxos_split);
PG_FUNCTION_INFO_V1(paxos_move_range);
PG_FUNCTION_INFO_V1(paxos_rebalance);
PG_FUNCTION_INFO_V1(paxos_hold_shards);
PG_FUNCTION_INFO_V1(paxos_release_shards);
PG_FUNCTION_INFO_V1(paxoskv_shard_call);

/* ---------------------------------------------------------------- privileges and arguments */

/* N16: whoever chooses an address gets the password in paxoskv.shard_conninfo sent there. */
static void check_may_set_addresses(const char *function)
{
	if (!superuser())
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("must be superuser to add a shard")));
	client_require_preloaded();
	client_check_may_write(function);
}

/* EXECUTE is not enough, because many scripts grant it on all functions of a schema. */
static void check_may_manage(const char *function)
{
	if (!user_has_role(ADMIN_ROLE))
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied for %s", function),
						errdetail("Only roles with the privileges of %s can change shards and ranges.",
								  ADMIN_ROLE)));
	client_check_may_write(function);
	(void) shard_require_state();
}

static struct shard_text text_argument(FunctionCallInfo fcinfo, int position, const char *name)
{
	TextArgument text = sql_text_argument(fcinfo, position, name);

	(void) pg_verify_mbstr(PG_UTF8, text.data, (int) text.length, false);
	return (struct shard_text){pnstrdup(text.data, text.length), text.length};
}

/* Returns a key, or the whole partition if the key is NULL. */
static struct shard_span span_arguments(FunctionCallInfo fcinfo, int partition_position, int key_position)
{
	struct shard_text partition = text_argument(fcinfo, partition_position, "partition");
	struct shard_text key =
		PG_ARGISNULL(key_position) ? shard_text_of("") : text_argument(fcinfo, key_position, "key");

	sql_check_partition((TextArgument){partition.data, partition.length});
	if (is_internal_partition(partition.data, partition.length) ||
		is_locks_partition(partition.data, partition.length))
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("cannot split or move internal partition \"%s\"", partition.data)));
	if (key.length > 0)
		sql_check_key((TextArgument){partition.data, partition.length}, (TextArgument){key.data, key.length});
	return PG_ARGISNULL(key_position) ? shard_span_of_partition(partition)
									  : shard_span_of_key(partition, key);
}

static List *string_list_argument(FunctionCallInfo fcinfo, int position, const char *name)
{
	int n;
	const TextArgument *elements = sql_text_array_argument(fcinfo, position, name, &n);
	List *strings = NIL;

	for (int i = 0; i < n; i++)
		strings = lappend(strings, pnstrdup(elements[i].data, elements[i].length));
	return strings;
}

/* ---------------------------------------------------------------- shards */

Datum paxos_add_shard(PG_FUNCTION_ARGS)
{
	check_may_set_addresses("paxos_add_shard()");
	shard_add(text_argument(fcinfo, 0, "name").data, text_argument(fcinfo, 1, "addresses").data,
			  !PG_ARGISNULL(2) && PG_GETARG_BOOL(2));
	PG_RETURN_VOID();
}

Datum paxos_reattach_shards(PG_FUNCTION_ARGS)
{
	List *names;
	List *addresses;

	check_may_set_addresses("paxos_reattach_shards()");
	names = string_list_argument(fcinfo, 0, "names");
	addresses = string_list_argument(fcinfo, 1, "addresses");
	if (list_length(names) != list_length(addresses))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("parameters \"%s\" and \"%s\" must have the same length", "names", "addresses"),
				 errdetail("They have %d and %d elements.", list_length(names), list_length(addresses))));
	shard_reattach_all(names, addresses, !PG_ARGISNULL(2) && PG_GETARG_BOOL(2));
	PG_RETURN_VOID();
}

Datum paxos_remove_shard(PG_FUNCTION_ARGS)
{
	check_may_manage("paxos_remove_shard()");
	shard_remove(text_argument(fcinfo, 0, "name").data);
	PG_RETURN_VOID();
}

/* ---------------------------------------------------------------- ranges */

Datum paxos_split(PG_FUNCTION_ARGS)
{
	struct shard_span at;
	struct shard_text key;

	check_may_manage("paxos_split()");
	at = span_arguments(fcinfo, 1, 0);
	if (at.is_key)
		sql_check_key((TextArgument){at.partition.data, at.partition.length},
					  (TextArgument){at.start.data, at.start.length});
	key = shard_split_range(at.partition, at.is_key ? &at.start : NULL);
	PG_RETURN_DATUM(sql_text_datum((TextArgument){key.data, key.length}));
}

Datum paxos_move_range(PG_FUNCTION_ARGS)
{
	struct shard_span span;

	check_may_manage("paxos_move_range()");
	span = span_arguments(fcinfo, 1, 2);
	shard_move_range(text_argument(fcinfo, 0, "shard").data, &span);
	PG_RETURN_VOID();
}

static uint64 interval_argument(FunctionCallInfo fcinfo, int position)
{
	const Interval *every = PG_GETARG_INTERVAL_P(position);
	double ms = (double) every->time / 1000 +
				(every->day + (double) every->month * DAYS_PER_MONTH) * (SECS_PER_DAY * 1000.0);

	if (ms != 0 && (ms < REBALANCE_INTERVAL_MIN_MS || ms > REBALANCE_INTERVAL_MAX_MS))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("rebalancing interval is out of range"),
				 errhint("Pass an interval from one second to one year, or '0' to stop rebalancing.")));
	return (uint64) ms;
}

Datum paxos_rebalance(PG_FUNCTION_ARGS)
{
	ListCell *cell;

	check_may_manage("paxos_rebalance()");
	InitMaterializedSRF(fcinfo, 0);
	if (!PG_ARGISNULL(0))
		shard_set_rebalance_interval(interval_argument(fcinfo, 0));
	if (!PG_ARGISNULL(0) && interval_argument(fcinfo, 0) == 0)
		PG_RETURN_NULL();
	foreach (cell, shard_declare_balance(NULL))
	{
		const struct shard_range *move = lfirst(cell);
		RowBuilder row = row_begin(REBALANCE_COLUMNS);

		shard_await_move(&move->span, move->target);
		row_add_text_or_null(&row, shard_text_copy(move->span.partition));
		row_add_text_or_null(&row, shard_text_copy(move->span.start));
		row_add_text_or_null(&row, shard_text_copy(move->span.end));
		row_add_text_or_null(&row, move->owner);
		row_add_text_or_null(&row, move->target);
		row_add_int64(&row, move->since);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* ---------------------------------------------------------------- backups */

Datum paxos_hold_shards(PG_FUNCTION_ARGS)
{
	sql_check_may_back_up();
	PG_RETURN_TEXT_P(cstring_to_text(shard_hold()));
}

Datum paxos_release_shards(PG_FUNCTION_ARGS)
{
	sql_check_may_back_up();
	PG_RETURN_BOOL(shard_release_hold(text_argument(fcinfo, 0, "token").data));
}

/* ---------------------------------------------------------------- calls from other shards */

Datum paxoskv_shard_call(PG_FUNCTION_ARGS)
{
	shard_serve_request(fcinfo, sql_text_argument(fcinfo, 0, "request")); /* a bytea is stored as text is */
	PG_RETURN_NULL();
}
