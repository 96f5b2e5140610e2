/*
 * history.c - paxos_history(), paxos_as_of() and paxos_as_of_time(), which read the earlier versions of keys (K13).
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/catalog/history_dates.h"
#include "store/client/privileges.h"
#include "store/client/row_limit.h"
#include "store/shards/functions.h"
#include "store/shared/clock.h"

PG_FUNCTION_INFO_V1(paxos_history);
PG_FUNCTION_INFO_V1(paxos_as_of);
PG_FUNCTION_INFO_V1(paxos_as_of_time);

#define HISTORY_COLUMNS 6
/* PostgreSQL 17 no longer defines snapshot_too_old. */
#define ERRCODE_REVISION_GONE MAKE_SQLSTATE('7', '2', '0', '0', '0')

typedef struct HistoryRead
{
	FunctionCallInfo fcinfo;
	KeyRange keys;
	bool is_one_key;
	ShardRead wanted;
	void (*give_rows)(struct HistoryRead *read, const KeptHistory *kept);
	uint64 revision;       /* for paxos_as_of() */
	HistoryDates *dates;   /* for paxos_history() */
	AttrNumber key_column; /* of the result, if it has one row for each key */
	MemoryContext row_memory;
	List *roles; /* of RoleNames, as they were needed */
} HistoryRead;

static HistoryDates *read_dates(const HistoryRead *read, const KeptHistory *kept)
{
	Witness start = {.revision = pg_atomic_read_u64(&paxos_shared->policy.start_revision)};

	pg_read_barrier();
	start.date = (TimestampTz) pg_atomic_read_u64(&paxos_shared->policy.start_date);
	return history_dates_read(kept, &read->keys, read->is_one_key, start);
}

static bool wants_more(const HistoryRead *read)
{
	return !row_limit_is_reached((ReturnSetInfo *) read->fcinfo->resultinfo, read->wanted.max_rows);
}

/* ---------------------------------------------------------------- paxos_history() */

typedef struct RoleName
{
	uint32 tag;
	char name[NAMEDATALEN];
} RoleName;

static void look_up_role(RoleName *role)
{
	Relation table = table_open(AuthIdRelationId, AccessShareLock);
	TableScanDesc scan = table_beginscan_catalog(table, 0, NULL);
	HeapTuple tuple;

	snprintf(role->name, sizeof(role->name), "unknown (tag %08x)", role->tag);
	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
		if (entry_role_tag(NameStr(((Form_pg_authid) GETSTRUCT(tuple))->rolname)) == role->tag)
			strlcpy(role->name, NameStr(((Form_pg_authid) GETSTRUCT(tuple))->rolname), sizeof(role->name));
	table_endscan(scan);
	table_close(table, AccessShareLock);
}

/* Z6: a command has only a hash of its role's name. */
static const char *role_name(HistoryRead *read, uint32 tag)
{
	RoleName *role;
	ListCell *cell;

	if (tag == 0)
		return "";
	foreach (cell, read->roles)
		if (((RoleName *) lfirst(cell))->tag == tag)
			return ((RoleName *) lfirst(cell))->name;
	role = palloc(sizeof(*role));
	role->tag = tag;
	look_up_role(role);
	read->roles = lappend(read->roles, role);
	return role->name;
}

static bool give_change(const KeyChange *change, void *argument)
{
	HistoryRead *read = argument;
	const char *role = role_name(read, change->role_tag);
	MemoryContext caller = MemoryContextSwitchTo(read->row_memory);
	RowBuilder row = row_begin(HISTORY_COLUMNS);

	row_add_bytes_as_text(&row, change->key, change->key_length);
	row_add_int64(&row, change->revision);
	row_add_text_or_null(&row, change->after.exists ? "put" : change->is_expiry ? "expire" : "delete");
	if (change->after.exists)
		row_add_bytes_as_text(&row, change->after.value, change->after.value_length);
	else
		row_add_null(&row);
	row_add(&row, TimestampTzGetDatum(history_date_of(read->dates, change)));
	row_add_text_or_null(&row, role);
	row_put(read->fcinfo, &row);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(read->row_memory);
	return wants_more(read);
}

static void give_changes(HistoryRead *read, const KeptHistory *kept)
{
	read->dates = read_dates(read, kept);
	history_walk(&read->keys, 0, HISTORY_END, ALL_KEYS, give_change, read);
}

/* ---------------------------------------------------------------- paxos_as_of() and paxos_as_of_time() */

pg_noreturn static void raise_gone(uint64 revision, uint64 floor)
{
	ereport(ERROR,
			(errcode(ERRCODE_REVISION_GONE),
			 errmsg("revision %llu is no longer in the history of these keys", (unsigned long long) revision),
			 errdetail("The oldest revision that can be read is %llu.", (unsigned long long) floor),
			 errhint("Read a later revision, or restore a backup. To keep more, raise the limits with "
					 "paxos_keep_history().")));
}

static bool give_version(const KeyChange *change, void *argument)
{
	HistoryRead *read = argument;
	const ReturnSetInfo *result = (ReturnSetInfo *) read->fcinfo->resultinfo;
	const struct key_state *state = &change->after;
	MemoryContext caller;
	RowBuilder row;

	/* The floor rules this out, unless the history began while the key was on its way from another shard. */
	if (!change->is_recorded && change->revision > read->revision)
		raise_gone(read->revision, change->revision);
	if (!state->exists || change->revision > read->revision || change->until <= read->revision)
		return true;
	caller = MemoryContextSwitchTo(read->row_memory);
	row = row_begin(result->setDesc->natts);
	row_add_bytes_as_text(&row, read->keys.partition, read->keys.partition_length);
	row_add_bytes_as_text(&row, change->key, change->key_length);
	row_add_bytes_as_text(&row, state->value, state->value_length);
	row_add_int64(&row, state->revision);
	row_add_int64(&row, state->create_revision);
	row_add(&row, TimestampTzGetDatum(state->written_at_us - UNIX_EPOCH_US));
	while (row.n < result->setDesc->natts)
		row_add_null(&row);
	row_put(read->fcinfo, &row);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(read->row_memory);
	return wants_more(read);
}

/* Returns false, without any rows, if the history does not reach back to the revision.  Of one key, it can go further than its floor. */
static bool give_versions(HistoryRead *read, bool is_covered)
{
	KeyChange change = {
		.key = read->keys.start, .key_length = read->keys.start_length, .until = PG_UINT64_MAX};

	if (!read->is_one_key)
	{
		if (is_covered)
			history_walk(&read->keys, read->revision, read->revision, ALL_KEYS, give_version, read);
		return is_covered;
	}
	change.after = history_version_at(&read->keys, read->revision, is_covered ? NULL : &is_covered);
	change.revision = change.after.revision;
	if (!is_covered && (!change.after.exists || change.revision > read->revision))
		return false;
	(void) give_version(&change, read);
	return true;
}

static void give_as_of_revision(HistoryRead *read, const KeptHistory *kept)
{
	if (read->revision > shard_applied_revision())
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("revision %llu does not exist yet in this cluster",
							   (unsigned long long) read->revision),
						errhint("Pass a revision that a write, paxos_history() or paxos_sync() returned.")));
	if (!give_versions(read, read->revision >= kept->floor))
		raise_gone(read->revision, kept->floor);
}

static void give_as_of_time(HistoryRead *read, const KeptHistory *kept)
{
	TimestampTz time = DatumGetTimestampTz(read->fcinfo->args[0].value);
	const HistoryDates *dates = read_dates(read, kept);

	read->revision = history_revision_at(dates, time);
	if (!give_versions(read, time >= history_earliest_date(dates)))
		ereport(ERROR, (errcode(ERRCODE_REVISION_GONE),
						errmsg("the history of these keys does not reach back to %s",
							   pstrdup(timestamptz_to_str(time))),
						errdetail("The earliest time that can be read is %s.",
								  timestamptz_to_str(history_earliest_date(dates))),
						errhint("Read a later time, or restore a backup. To keep more, raise the limits with "
								"paxos_keep_history().")));
}

/* ---------------------------------------------------------------- all of them */

static const KeptHistory *check_history(const HistoryRead *read)
{
	const KeyRange *keys = &read->keys;
	const KeptHistory *kept;

	if (read->is_one_key)
		privileges_check_read((TextArgument){keys->partition, keys->partition_length},
							  (TextArgument){keys->start, keys->start_length});
	else
		privileges_check_range(keys);
	if ((kept = history_covering(keys)) == NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("no history is kept for these keys"),
						errdetail("They must all lie within one of the prefixes in paxoskv.histories."),
						errhint("An administrator can begin a history with paxos_keep_history().")));
	return kept;
}

static bool read_here(void *argument)
{
	HistoryRead *read = argument;
	/* A standby has no apply worker to publish its revision. */
	uint64 applied = RecoveryInProgress() ? shard_applied_revision() : client_applied_revision();
	Relation table;
	bool is_here;

	/* H4: only a linearizable read can tell a revision that is not here yet from one that does not exist. */
	(void) client_wait_for_read(read->revision > applied ? READ_LINEARIZABLE : read->wanted.level);
	table = store_open_table("kv");
	if ((is_here = shard_push_snapshot(&read->wanted)))
	{
		read->give_rows(read, check_history(read));
		PopActiveSnapshot();
	}
	table_close(table, AccessShareLock);
	return is_here;
}

static TextArgument optional_text(FunctionCallInfo fcinfo, int position)
{
	return PG_ARGISNULL(position) ? (TextArgument){0} : sql_text_of_datum(PG_GETARG_DATUM(position));
}

/* The arguments from "first" on are a key, a prefix, a start key, an end key, the partition and the consistency level. */
static void read_history(HistoryRead *read, int first)
{
	FunctionCallInfo fcinfo = read->fcinfo;
	TextArgument key = optional_text(fcinfo, first);
	TextArgument prefix = optional_text(fcinfo, first + 1);
	TextArgument start = optional_text(fcinfo, first + 2);
	TextArgument end = optional_text(fcinfo, first + 3);
	TextArgument partition = sql_text_argument(fcinfo, first + 4, "partition");

	if ((key.data != NULL) + (prefix.data != NULL) + (start.data != NULL || end.data != NULL) != 1)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("exactly one of a key, a prefix and a range must be given"),
				 errhint("Pass a key, or use prefix => ..., or start_key => ... and end_key => ....")));
	sql_check_partition(partition);
	if ((read->is_one_key = key.data != NULL))
	{
		sql_check_key(partition, key);
		read->keys = key_range_of_key(partition.data, partition.length, key.data, key.length);
	}
	else if (prefix.data != NULL)
		read->keys = key_range_of_prefix(partition.data, partition.length, prefix.data, prefix.length);
	else
		read->keys = (KeyRange){partition.data, partition.length, start.data != NULL ? start.data : "",
								start.length,   end.data,         end.length};
	read->wanted.span = shard_span_of_range(&read->keys);
	read->wanted.level = sql_consistency_argument(fcinfo, first + 5);
	read->wanted.max_rows = row_limit_of_call(fcinfo, read->key_column);
	read->row_memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv history row", ALLOCSET_DEFAULT_SIZES);
	client_require_database();
	shard_route_read(fcinfo, &read->wanted, read_here, read, NULL);
}

Datum paxos_history(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, 0);
	read_history(&(HistoryRead){.fcinfo = fcinfo, .give_rows = give_changes}, 0);
	PG_RETURN_NULL();
}

Datum paxos_as_of(PG_FUNCTION_ARGS)
{
	sql_require_argument(fcinfo, 0, "revision");
	if (PG_GETARG_INT64(0) < 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("revision must not be negative"),
						errhint("Pass a revision that a write, paxos_history() or paxos_sync() returned.")));
	InitMaterializedSRF(fcinfo, 0);
	sql_check_key_value(((ReturnSetInfo *) fcinfo->resultinfo)->setDesc);
	read_history(&(HistoryRead){.fcinfo = fcinfo,
								.revision = (uint64) PG_GETARG_INT64(0),
								.key_column = KV_KEY,
								.give_rows = give_as_of_revision},
				 1);
	PG_RETURN_NULL();
}

/* As an overload of paxos_as_of(), this would make every call with an untyped literal or parameter ambiguous. */
Datum paxos_as_of_time(PG_FUNCTION_ARGS)
{
	sql_require_argument(fcinfo, 0, "moment");
	InitMaterializedSRF(fcinfo, 0);
	sql_check_key_value(((ReturnSetInfo *) fcinfo->resultinfo)->setDesc);
	read_history(&(HistoryRead){.fcinfo = fcinfo, .key_column = KV_KEY, .give_rows = give_as_of_time}, 1);
	PG_RETURN_NULL();
}
