/*
 * status.c - what a backend is told of this node without asking anyone, and tells it without waiting.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/table.h"

#include "store/catalog/kv_scan.h"
#include "store/client/members.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

bool client_preloaded(void)
{
	return paxos_shared != NULL;
}

/* Either between two lives, or never registered (the server's log has "too many background workers"). */
static void describe_missing_worker(NodeStatus *status)
{
	bool no_consensus = pg_atomic_read_u32(&paxos_shared->consensus_procno) == (uint32) NO_PROC;
	bool no_apply =
		pg_atomic_read_u32(&paxos_shared->apply_procno) == (uint32) NO_PROC && !RecoveryInProgress();

	if (!no_consensus && !no_apply)
		return;
	snprintf(status->detail, sizeof(status->detail),
			 "The %s worker is not running. If this persists, check the server log and max_worker_processes.",
			 no_consensus ? "consensus" : "apply");
}

void client_status(NodeStatus *status)
{
	PaxosShared *shared = paxos_shared;
	char why[DIVERGENCE_MAX];

	memset(status, 0, sizeof(*status));
	if (shared == NULL)
	{
		strlcpy(status->role, "dormant", sizeof(status->role));
		strlcpy(status->detail, "paxoskv is not in shared_preload_libraries.", sizeof(status->detail));
		return;
	}
	LWLockAcquire(shared->status_lock, LW_SHARED);
	*status = shared->status;
	if (shared->report.detail[0] != '\0' && (status->detail[0] == '\0' || shared->report.stopped))
		strlcpy(status->detail, shared->report.detail, sizeof(status->detail));
	state_board_explain(why);
	if (why[0] != '\0')
		strlcpy(status->detail, why, sizeof(status->detail));
	LWLockRelease(shared->status_lock);
	/* In this order, as both rise: what is applied was chosen before. */
	status->applied_slot = pg_atomic_read_u64(&shared->applied_slot);
	pg_read_barrier();
	status->chosen_slot = pg_atomic_read_u64(&shared->chosen_slot);
	status->last_slot = Max(status->last_slot, status->chosen_slot); /* published less often */
	status->commands = pg_atomic_read_u64(&shared->commands);
	status->syncs = pg_atomic_read_u64(&shared->syncs);
	for (int i = 0; i < status->n_nodes; i++)
		if (status->nodes[i].self && !paxoskv_physical)
			status->nodes[i].applied_slot = status->applied_slot;
	if (status->detail[0] == '\0')
		describe_missing_worker(status);
	if (RecoveryInProgress() && !paxoskv_physical)
	{
		strlcpy(status->role, "dormant", sizeof(status->role));
		strlcpy(status->detail, "This server is a standby; its workers start when it is promoted.",
				sizeof(status->detail));
	}
}

bool client_is_member(void)
{
	bool member;

	if (paxos_shared == NULL)
		return false;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	member = paxos_shared->member;
	LWLockRelease(paxos_shared->status_lock);
	return member;
}

bool client_begin_load(void)
{
	bool agreed;

	if (paxos_shared == NULL)
		return true;
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	agreed = paxos_shared->agreed;
	if (!agreed)
		paxos_shared->loads++;
	LWLockRelease(paxos_shared->status_lock);
	return !agreed;
}

void client_begin_drop(void)
{
	if (paxos_shared == NULL)
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	if (!paxos_shared->agreed)
	{
		paxos_shared->loads++;
		paxos_shared->drops++;
	}
	LWLockRelease(paxos_shared->status_lock);
}

void client_extension_created(void)
{
	if (paxos_shared != NULL)
		shmem_wake_apply();
}

bool client_read_declared_on_standby(const struct paxos_id *cluster_id, struct declared_set *declared)
{
	KeyRange range = key_range_of_prefix(MEMBERS_PARTITION, strlen(MEMBERS_PARTITION), "", 0);
	Relation table;
	KvScan scan;

	if (!paxoskv_physical || !RecoveryInProgress() || (table = store_try_open_table("kv")) == NULL)
		return false;
	memset(declared, 0, sizeof(*declared));
	for (kv_scan_begin(&scan, &range, NULL); kv_scan_next(&scan);)
		declared_take(declared, cluster_id, scan.key, scan.key_length, kv_scan_value(&scan),
					  scan.value_length);
	kv_scan_end(&scan);
	table_close(table, AccessShareLock);
	return true;
}

void client_read_node_options(NodeStatus *status)
{
	struct declared_set declared;

	if (!client_read_declared_on_standby(&status->cluster_id, &declared))
		return;
	for (MemberStatus *node = status->nodes; node < status->nodes + status->n_nodes; node++)
	{
		node->options = *declared_options(&declared, node->node_id);
		if (node->options.replica && strcmp(node->state, "copying") == 0 &&
			(!node->applied_known || node->applied_slot > 0))
			strlcpy(node->state, "replica", sizeof(node->state));
	}
}
