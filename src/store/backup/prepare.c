/*
 * prepare.c - closes an empty cluster for a restore, by having its log jump ahead (C16).  This runs in the client's backend.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "store/backup/backup.h"
#include "store/catalog/snapshot_rows.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "libs/command/shards.h"
#include "store/catalog/store_tables.h"
#include "store/shared/clock.h"

#define POLL_MS 20
/* A request for a jump that has had no effect for this long is repeated. */
#define REPEAT_MS 250

/* ---------------------------------------------------------------- whether the cluster is empty */

/* A restore would replace them with those of the backup, which could open a partition unnoticed. */
static bool is_restriction_or_quota(const char *partition, const char *key)
{
	return strcmp(partition, MEMBERS_PARTITION) == 0 &&
		   strncmp(key, POLICY_PREFIX, strlen(POLICY_PREFIX)) == 0 && strcmp(key, POLICY_VERSION_KEY) != 0;
}

static bool is_users_key(const char *partition, const char *key)
{
	if (strcmp(partition, MEMBERS_PARTITION) == 0)
		return strcmp(key, RECOVERIES_KEY) == 0; /* the other nodes would distrust a state without it (T6) */
	return strcmp(partition, LEASES_PARTITION) != 0 || strncmp(key, "lease/", strlen("lease/")) == 0;
}

/* Returns the description of some key or lease, or NULL. */
static const char *find_key(void)
{
	const char *found = NULL;
	SnapshotScan scan;

	snapshot_scan_begin(&scan, &snapshot_tables[SNAPSHOT_KV]);
	while (found == NULL && snapshot_scan_next(&scan))
	{
		char *partition = TextDatumGetCString(scan.row.values[KV_PARTITION - 1]);
		char *key = TextDatumGetCString(scan.row.values[KV_KEY - 1]);

		if (is_restriction_or_quota(partition, key))
			found = "a restricted partition or a quota (see paxoskv.restrictions and paxoskv.quotas)";
		else if (strcmp(partition, MEMBERS_PARTITION) == 0 &&
				 strncmp(key, SHARD_PREFIX, strlen(SHARD_PREFIX)) == 0)
			found = "the state of a shard (see paxoskv.stat_shard)";
		else if (is_users_key(partition, key))
			found = strcmp(partition, LEASES_PARTITION) == 0
						? "a lease or lock"
						: psprintf("key \"%s\" in partition \"%s\"", key, partition);
	}
	snapshot_scan_end(&scan);
	return found;
}

/* Returns a slot at which the cluster held no data. */
static uint64 check_empty(void)
{
	const char *found;
	uint64 slot;

	PushActiveSnapshot(GetLatestSnapshot());
	slot = store_applied_slot();
	found = find_key();
	if (found != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE), errmsg("cannot restore into a cluster that holds data"),
				 errdetail("It has %s. Nothing was changed.", found),
				 errhint("Restore into a new cluster, or delete all keys first. To bring "
						 "back only some data, add --partition or --prefix to \"paxosctl restore\".")));
	PopActiveSnapshot();
	return slot;
}

/* ---------------------------------------------------------------- the jump */

/* X7: the backup or its archive can raise the cluster version, which would lock older members out of the closed cluster. */
static void check_members(void)
{
	uint32 node_id;

	client_look_at_members(palloc(sizeof(MembersView)));
	if (shmem_cluster_version() < VERSION_CURRENT && (node_id = client_member_without(VERSION_CURRENT)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot restore while node %u is not known to run this version of paxoskv", node_id),
				 errdetail("It runs an older version, or has not connected since this node started. Nothing "
						   "was changed."),
				 errhint("Upgrade it, start it, or remove it with paxos_remove_node(), and then retry.")));
}

static void check_clock(uint64 slot, uint64 revision)
{
	if (slot <= revision)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot continue above the backup's revision " UINT64_FORMAT, revision),
						errdetail("Revisions continue from this node's clock at the start of the restore, "
								  "which gives " UINT64_FORMAT ".",
								  slot),
						errhint("Check the clock. If an earlier restore was interrupted, run \"paxosctl "
								"restore --cancel\" first.")));
}

static uint64 awaited_slot(void)
{
	return pg_atomic_read_u64(&paxos_shared->backup.awaited_slot);
}

static bool is_closed(void)
{
	return pg_atomic_read_u32(&paxos_shared->admission) == ADMIT_RESTORING || awaited_slot() != 0;
}

static bool awaits_majority(void)
{
	return pg_atomic_read_u32(&paxos_shared->backup.is_awaited) != 0 && awaited_slot() == 0;
}

static void pause_briefly(void)
{
	request_pause(POLL_MS, compat_wait_event("PaxoskvRestore"));
}

static void jump(uint64 revision)
{
	uint64 repeat_ms = 0;
	uint64 deadline;

	check_members();
	check_clock((uint64) Max(GetCurrentTimestamp(), 0), revision);
	(void) client_wait_for_read(READ_LINEARIZABLE);
	(void) check_empty();
	(void) client_transfer_leader((uint32) paxoskv_node_id, TRANSFER_AUTOMATIC);
	for (deadline = request_deadline(); !is_closed(); pause_briefly())
	{
		if (request_time_left(deadline) <= 0)
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
					 errmsg("could not close the cluster for the restore within paxoskv.commit_timeout"),
					 errdetail("Nothing was restored, but the cluster may still close."),
					 errhint("Stop the clients that are writing, and run the restore again.")));
		if (clock_ms() < repeat_ms)
			continue;
		repeat_ms = clock_ms() + REPEAT_MS;
		pg_atomic_write_u64(&paxos_shared->backup.empty_at, check_empty());
		shmem_wake_consensus();
	}
}

uint64 restore_prepare(uint64 revision)
{
	uint64 deadline = request_deadline();
	uint64 slot;

	/* After a restart, it takes a moment to find out whether a restore is pending.  A canceled restore's worker is about to exit. */
	while ((pg_atomic_read_u32(&paxos_shared->admission) == ADMIT_STARTING ||
			pg_atomic_read_u32(&paxos_shared->backup.restore_pid) != 0) &&
		   request_time_left(deadline) > 0)
		pause_briefly();
	if (!is_closed())
		jump(revision);
	for (deadline = request_deadline(); awaits_majority() && request_time_left(deadline) > 0;)
		pause_briefly();
	if ((slot = awaited_slot()) == 0)
		client_refuse(REFUSED_COMMAND, ADMIT_RESTORING);
	check_clock(slot, revision);
	return slot;
}
