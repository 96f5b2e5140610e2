/*
 * clone.c - decides whether a node may adopt a physical copy of another member's database (T9).
 */
#include "libs/command/clone.h"

#include <stddef.h>

uint32_t clone_store_owner(const struct paxos_config *config, const struct paxos_id *store_id)
{
	for (uint32_t i = 0; i < config->n_members; i++)
		if (paxos_id_equal(&config->members[i].store_id, store_id))
			return config->members[i].node_id;
	return 0;
}

enum clone_verdict clone_judge(const struct clone_facts *facts)
{
	const struct paxos_config *log = facts->log_config;
	const struct paxos_config *copy = facts->copy_config;

	/* This comes first, because a copy that has brought the donor's log along does follow that log. */
	if (log == NULL || clone_store_owner(log, &facts->log_store_id) != facts->node_id)
		return CLONE_WRONG_LOG;
	if (paxos_id_equal(&facts->copy_store_id, &facts->log_store_id))
		return CLONE_OWN;
	if (!facts->has_signal)
		return CLONE_NO_SIGNAL;
	if (!paxos_id_equal(&copy->cluster_id, &log->cluster_id) ||
		clone_store_owner(copy, &facts->copy_store_id) == 0)
		return CLONE_OTHER_CLUSTER;
	if (facts->copy_diverged)
		return CLONE_DIVERGED;
	if (copy->epoch < log->epoch || facts->copy_applied + 1 < facts->log_first_slot)
		return CLONE_TOO_OLD;
	/* The node may have been removed or replaced in an epoch that its log has not seen. */
	if (clone_store_owner(copy, &facts->log_store_id) != facts->node_id)
		return CLONE_WRONG_LOG;
	return CLONE_ACCEPTED;
}
