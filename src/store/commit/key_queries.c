/*
 * key_queries.c - SERIALIZABLE isolation for plain queries on keys (W25).
 *
 * We do not know which keys a query depends on, so a writer that has run one fails if any key has changed since its snapshot.  Two
 * marker keys cover the time from that test to the commit.  A serializable transaction that has queried keys puts the first and checks the
 * second, and one that writes keys does the opposite.  Of two that overlap, on whatever nodes, only the first in the log commits.  The
 * markers are ordinary operations, which every version can apply.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/catalog/policy_rows.h"
#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "libs/command/partitions.h"
#include "store/commit/key_queries.h"
#include "store/shards/state/state.h"
#include "store/shared/watch.h"

#define MARKER_QUERIED "serializable/queried"
#define MARKER_WRITTEN "serializable/written"

/* ---------------------------------------------------------------- changes since the snapshot */

/* Returns false if the watch buffer does not reach back to the revision. */
static bool search_events(uint64 revision, bool *has_changed)
{
	char *partition = palloc(PG_UINT16_MAX);
	WatchCursor cursor = {0};
	WatchHead head;
	uint64 end;

	if (watch_ring() == NULL || !watch_find(&cursor, revision))
		return false;
	end = pg_atomic_read_u64(&watch_ring()->end);
	pg_read_barrier();
	for (uint64 at = cursor.position; at < end && !*has_changed; at += head.length)
	{
		if (!watch_copy(at, &head, sizeof(head)) ||
			!watch_copy(at + sizeof(head), partition, head.partition_length))
			return false;
		*has_changed = head.revision > revision && !is_internal_partition(partition, head.partition_length) &&
					   !list_member_int(command_own_revisions, (int) head.revision);
	}
	return pg_atomic_read_u64(&watch_ring()->base) <= revision;
}

/* Returns the number of users' keys, or -1 if one was written after the revision. */
static int64 count_keys(Snapshot snapshot, uint64 revision)
{
	Snapshot registered = RegisterSnapshot(snapshot);
	Relation table = store_open_table("kv");
	SysScanDesc scan = systable_beginscan(table, InvalidOid, false, registered, 0, NULL);
	HeapTuple tuple;
	int64 n = 0;

	while (n >= 0 && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool is_null;
		char *partition =
			TextDatumGetCString(heap_getattr(tuple, KV_PARTITION, RelationGetDescr(table), &is_null));
		uint64 written = DatumGetUInt64(heap_getattr(tuple, KV_REVISION, RelationGetDescr(table), &is_null));

		if (!is_internal_partition(partition, (uint32) strlen(partition)))
			n = written > revision ? -1 : n + 1;
		pfree(partition);
	}
	systable_endscan(scan);
	table_close(table, AccessShareLock);
	UnregisterSnapshot(registered);
	return n;
}

pg_noreturn static void refuse(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not commit because of concurrent changes"),
			 errdetail(
				 "Keys that the transaction has queried may have changed. The transaction was rolled back."),
			 errhint("Retry the transaction.")));
}

static void check_keys_are_unchanged(void)
{
	bool has_changed = false;
	uint64 revision;

	PushActiveSnapshot(GetTransactionSnapshot());
	revision = store_applied_slot() + shard_offset_read(GetActiveSnapshot());
	if (!search_events(revision, &has_changed))
		has_changed =
			count_keys(GetLatestSnapshot(), revision) != count_keys(GetActiveSnapshot(), PG_UINT64_MAX);
	PopActiveSnapshot();
	if (has_changed)
		refuse();
}

/* ---------------------------------------------------------------- markers */

static bool has_deferred_write(void)
{
	uint32 n;
	const struct operation *operations = deferred_writes_operations(&n);

	for (uint32 i = 0; i < n; i++)
		if (operation_type(&operations[i])->writes)
			return true;
	return false;
}

/* A deferred get makes the command check that the key is as in the snapshot. */
static struct operation get_marker(const char *key)
{
	return policy_operation(OPERATION_GET, key, NULL);
}

void key_queries_check_command(bool has_queried)
{
	struct operation operations[4];
	uint32 n = 0;

	if (has_queried)
	{
		(void) client_wait_for_read(READ_LINEARIZABLE);
		check_keys_are_unchanged();
		operations[n++] = get_marker(MARKER_WRITTEN);
	}
	if (has_deferred_write())
	{
		operations[n++] = get_marker(MARKER_QUERIED);
		operations[n++] = members_put_row(MARKER_WRITTEN, "", 0);
	}
	if (has_queried)
		operations[n++] = members_put_row(MARKER_QUERIED, "", 0);
	if (n > 0)
		(void) deferred_writes_add(operations, n, 0);
}

/* This node has applied all earlier writes once it has applied the marker.  A marker without a commit can only cause needless retries. */
void key_queries_check_local(void)
{
	struct operation marker = members_put_row(MARKER_QUERIED, "", 0);
	uint64 deadline = request_deadline();
	const CommandWatch watch = {.keep_waiting = request_is_in_time, .argument = &deadline};
	uint64 slot;

	if (command_submit_watched(&marker, 1, "", &watch, &slot) != FATE_APPLIED)
		refuse();
	check_keys_are_unchanged();
}
