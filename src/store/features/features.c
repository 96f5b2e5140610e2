/*
 * features.c - raises the cluster version, and keeps new features from being used before that (X7).
 */
#include "postgres.h"

#include "store/catalog/policy_rows.h"
#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/members.h"
#include "store/features/features.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

static void record(const char *key)
{
	struct operation put = policy_operation(OPERATION_PUT, key, "");

	command_submit_preparatory(&put, 1);
}

static void refuse_old_extension(uint32 node_id, const char *feature)
{
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					errmsg("node %u is not known to support %s", node_id, feature),
					errdetail("It has not reported that its extension is up to date. Nothing was changed."),
					errhint("Run ALTER EXTENSION paxoskv UPDATE on each node, and then retry.")));
}

/* ---------------------------------------------------------------- the cluster version */

/* The cluster can be downgraded until a node updates its extension, so only such a node raises the version. */
static bool has_extension_of(uint32 version)
{
	return store_has_extension_version(psprintf("0.%u.0", version));
}

/* Returns a member that keeps the cluster below this version, or 0. */
static uint32 member_in_the_way(uint32 version)
{
	(void) client_wait_for_read(READ_LINEARIZABLE);
	if (shmem_cluster_version() >= version)
		return 0;
	client_look_at_members(palloc(sizeof(MembersView)));
	return client_member_without(version);
}

bool try_cluster_version(uint32 version)
{
	if (shmem_cluster_version() < version && (!has_extension_of(version) || member_in_the_way(version) != 0))
		return false;
	if (shmem_cluster_version() < version)
		record(psprintf(VERSION_PREFIX "%u", version));
	return true;
}

void require_cluster_version(uint32 version, const char *feature)
{
	uint32 node_id;

	if (shmem_cluster_version() >= version)
		return;
	if ((node_id = member_in_the_way(version)) != 0)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("node %u is not known to support %s", node_id, feature),
			 errdetail("It runs an older version of paxoskv, or has not connected since this node started. "
					   "Nothing was changed."),
			 errhint("Upgrade it, start it, or remove it with paxos_remove_node(), and then retry.")));
	if (shmem_cluster_version() >= version)
		return;
	if (!has_extension_of(version))
		refuse_old_extension((uint32) paxoskv_node_id, feature);
	record(psprintf(VERSION_PREFIX "%u", version));
}

void require_known_operations(const struct operation *operations, uint32 n)
{
	for (uint32 i = 0; i < n; i++)
	{
		const char *feature;
		uint32 version = operation_version(&operations[i], &feature);

		if (version != 0)
			require_cluster_version(version, feature);
	}
}

/* Whether all members run this version, and some of them joined with an older one.  Physical mode cannot wait for a first use (U48). */
static bool is_version_due(void)
{
	const MembersView *view = &paxos_shared->members.view;
	bool some_were_older = false;
	bool all_are_current = true;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		some_were_older |= version_in_features(view->config.members[i].features) < VERSION_CURRENT;
		all_are_current &= version_in_features(view->servers[i].features) >= VERSION_CURRENT ||
						   (view->config.members[i].leaving && !view->servers[i].live);
	}
	LWLockRelease(paxos_shared->status_lock);
	return (some_were_older || paxoskv_physical) && all_are_current;
}

/* Standbys learn the version only from the log, and a cluster that begins with restored tables has no such entry yet. */
static void announce_to_standbys(void)
{
	static uint32 announced = VERSION_ON_STANDBYS - 1;
	uint32 version = shmem_cluster_version();

	if (version > announced)
		record(psprintf(VERSION_PREFIX "%u", version));
	announced = Max(announced, version);
}

void raise_cluster_version_after_upgrade(void)
{
	if (paxoskv_physical)
		announce_to_standbys();
	if (shmem_cluster_version() < VERSION_CURRENT && is_version_due() && has_extension_of(VERSION_CURRENT))
		require_cluster_version(VERSION_CURRENT, "this version");
}
