/*
 * evidence.c - gathers fresh facts for the health checks: a linearizable read, and each member's answer to a question sent just now.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/rel.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "health/evidence.h"
#include "health/health.h"
#include "health/logins.h"
#include "store/shared/settings.h"

#define PATIENCE_MIN_MS 500
#define POLL_MS 10

/* A round trip may take a third of the election timeout.  A follower's read can take two (R1), and wait for an earlier round (R2). */
uint64 health_patience_ms(void)
{
	return (uint64) Max(PATIENCE_MIN_MS, paxoskv_election_timeout);
}

bool health_try_lock_keys(void)
{
	Relation table = store_try_open_table("kv");
	bool is_locked = true;
	ListCell *cell;

	if (table == NULL)
		return false;
	foreach (cell, RelationGetIndexList(table))
		is_locked &= ConditionalLockRelationOid(lfirst_oid(cell), AccessShareLock);
	table_close(table, NoLock);
	return is_locked;
}

/* A peer's text can be in any encoding, and may have been cut within a character. */
static char *to_ascii(char *text)
{
	for (char *next = text; *next != '\0'; next++)
		if (IS_HIGHBIT_SET(*next))
			*next = '?';
	return text;
}

/* "log_end" may be NULL. */
static NodeEvidence read_answer(uint32 node_id, uint64 asked, uint64 *log_end)
{
	const StateBoard *board = &paxos_shared->state;
	NodeEvidence node = {.id = node_id};

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (int i = 0; i < board->n_nodes; i++)
	{
		const NodeState *state = &board->nodes[i];

		if (state->node_id != node_id || state->vitals == 0 || state->vitals_answered < asked)
			continue;
		node.answers = true;
		node.vitals = state->vitals | (state->stopped || state->diverged ? VITAL_REFUSES_CALLS : 0);
		node.relay_roles = state->relay_roles;
		node.connections = state->connections;
		node.connection_limit = state->connection_limit;
		node.details = state->details;
		if (state->configuration[0] != '\0')
			node.configuration = to_ascii(pstrdup(state->configuration));
		if (log_end != NULL && *log_end == 0)
			*log_end = board->log_end;
	}
	LWLockRelease(paxos_shared->status_lock);
	(void) to_ascii(node.details.replay_error);
	(void) to_ascii(node.details.idle_slot);
	(void) to_ascii(node.details.missing_slot);
	(void) to_ascii(node.details.configuration.problem);
	(void) to_ascii(node.details.configuration.start_problem);
	return node;
}

NodeEvidence evidence_recall(uint32 node_id)
{
	NodeEvidence node = read_answer(node_id, 0, NULL);

	node.wal = condition_of_member(node_id, node.vitals);
	return node;
}

/* Returns false if an answer is missing that may still come. */
static bool read_answers(Evidence *evidence, MembersView *members, uint64 asked)
{
	bool is_complete = true;

	client_status(&evidence->status);
	client_copy_members(members);
	evidence->n_nodes = 0;
	for (int i = 0; i < evidence->status.n_nodes; i++)
	{
		const MemberStatus *status = &evidence->status.nodes[i];
		int place = config_find(&members->config, status->node_id);
		NodeEvidence node;

		if (place < 0 || members->config.members[place].leaving)
			continue;
		node = read_answer(status->node_id, asked, status->self ? &evidence->log_end : NULL);
		node.status = status;
		node.wal.is_witness = members->servers[place].is_witness;
		is_complete &= node.answers || !status->connected || !members->servers[place].live;
		evidence->nodes[evidence->n_nodes++] = node;
	}
	return is_complete;
}

/* A read needs no disk, so it does not show that writes work.  Any writes that are under way do. */
static void ask_members(Evidence *evidence)
{
	MembersView *members = palloc(sizeof(MembersView));
	uint64 asked = vitals_ask();
	uint64 deadline = asked + health_patience_ms();

	evidence->has_synced = client_try_sync(deadline);
	for (;;)
	{
		bool is_complete = read_answers(evidence, members, asked) && !health_awaits_logins(evidence);

		evidence->has_committed = evidence->status.chosen_slot >= evidence->log_end;
		if ((is_complete && (evidence->has_committed || !evidence->has_synced)) ||
			request_time_left(deadline) == 0)
			break;
		(void) ConditionVariableTimedSleep(&paxos_shared->state.heard_cv, POLL_MS,
										   compat_wait_event("PaxoskvApplied"));
	}
	ConditionVariableCancelSleep();
	if (members->config.n_members > 0)
		evidence->quorums = quorums_of(&members->config);
}

Evidence *evidence_gather(void)
{
	Evidence *evidence = palloc0(sizeof(Evidence));

	client_status(&evidence->status);
	evidence->admission = paxos_shared == NULL || (RecoveryInProgress() && !paxoskv_physical)
							  ? ADMIT_DORMANT
							  : (Admission) pg_atomic_read_u32(&paxos_shared->admission);
	if (evidence->admission != ADMIT && evidence->admission != ADMIT_NO_QUORUM)
		return evidence;
	ask_members(evidence);
	evidence->can_read_keys = health_try_lock_keys();
	evidence->view = primary_read_latest_view();
	if (!paxoskv_physical)
		return evidence;
	if (evidence->can_read_keys)
		client_read_node_options(&evidence->status);
	for (NodeEvidence *node = evidence->nodes; node < evidence->nodes + evidence->n_nodes; node++)
		node->wal = condition_of_member(node->id, node->vitals);
	return evidence;
}
