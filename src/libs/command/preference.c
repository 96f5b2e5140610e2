/*
 * preference.c - when a leader hands over to a voter of higher preference (G8, G9).
 */
#include "libs/command/preference.h"

bool preference_outranks(const struct declared_set *declared, uint32_t a, uint32_t b)
{
	return declared_options(declared, a)->preference > declared_options(declared, b)->preference;
}

bool preference_is_outranked(const struct declared_set *declared, const struct paxos_config *config,
							 uint32_t node_id)
{
	for (uint32_t i = 0; i < config->n_members; i++)
		if (!config->members[i].learner && preference_outranks(declared, config->members[i].node_id, node_id))
			return true;
	return false;
}

/* ---------------------------------------------------------------- observing */

/* A node that has just started cannot tell how old its first epoch is, and does not count it. */
static void observe_epoch(struct preference *preference, const struct paxos_config *config, uint64_t now_ms)
{
	if (preference->epoch != 0 && config->epoch != preference->epoch &&
		strstr(config->reason, PREFERENCE_REASON) != NULL)
		preference->handovers_ms[preference->n_handovers++ % PREFERENCE_DOUBLINGS_MAX] = now_ms;
	preference->epoch = config->epoch;
}

/* The request's row outlives the transfer, so only the epoch's first ballot shows that the node has led ever since (C5). */
static bool leads_by_request(const struct plan_view *view, struct paxos_ballot ballot)
{
	const struct declared_set *declared = view->declared;

	return declared->leader == view->leader_id && !declared->leader_is_automatic &&
		   view->config->epoch == declared->leader_epoch + 1 && ballot.round == 1;
}

static struct steady_voter find_steady(const struct preference *preference, uint32_t node_id, uint64_t now_ms)
{
	for (uint32_t i = 0; i < preference->n_steady; i++)
		if (preference->steady[i].node_id == node_id)
			return preference->steady[i];
	return (struct steady_voter){.node_id = node_id, .since_ms = now_ms};
}

static void observe_voters(struct preference *preference, const struct plan_view *view, uint64_t lag_ms,
						   uint64_t now_ms)
{
	struct preference before = *preference;

	preference->n_steady = 0;
	for (uint32_t i = 0; i < view->config->n_members; i++)
	{
		const struct paxos_member *member = &view->config->members[i];
		struct steady_voter voter = find_steady(&before, member->node_id, now_ms);

		if (member->learner || !plan_is_good(view, member))
			continue;
		if (plan_server_of(view, member)->applied >= voter.awaited)
		{
			voter.awaited = view->chosen;
			voter.awaited_since_ms = now_ms;
		}
		else if (now_ms > voter.awaited_since_ms + lag_ms)
			voter.since_ms = now_ms;
		preference->steady[preference->n_steady++] = voter;
	}
}

void preference_observe(struct preference *preference, const struct plan_view *view,
						struct paxos_ballot ballot, uint32_t election_timeout_ms, uint64_t now_ms)
{
	observe_epoch(preference, view->config, now_ms);
	if (view->leader_id != 0 && view->leader_id != preference->leader_id)
	{
		/* A deposed leader may have looked good to this node all along, and has to prove itself again. */
		preference->leader_id = view->leader_id;
		preference->n_steady = 0;
		preference->pinned_epoch = 0;
	}
	if (view->leader_id != 0 && leads_by_request(view, ballot))
		preference->pinned_epoch = view->declared->leader_epoch;
	observe_voters(preference, view, (uint64_t) PREFERENCE_LAG_TIMEOUTS * election_timeout_ms, now_ms);
}

/* ---------------------------------------------------------------- deciding */

/* Setting a preference deletes the request's row, which ends the override too. */
bool preference_is_overridden(const struct preference *preference, const struct declared_set *declared)
{
	return preference->pinned_epoch != 0 && declared->leader == preference->leader_id;
}

static uint64_t wait_ms(const struct preference *preference, uint32_t election_timeout_ms, uint64_t now_ms)
{
	uint64_t ms = (uint64_t) PREFERENCE_WAIT_TIMEOUTS * election_timeout_ms;

	for (uint32_t i = 0; i < PREFERENCE_DOUBLINGS_MAX; i++)
		if (preference->handovers_ms[i] != 0 && now_ms < preference->handovers_ms[i] + PREFERENCE_MEMORY_MS)
			ms *= 2;
	return ms;
}

uint32_t preference_choose(const struct preference *preference, const struct plan_view *view,
						   uint32_t election_timeout_ms, uint64_t now_ms, uint64_t *due_ms)
{
	uint64_t wait = wait_ms(preference, election_timeout_ms, now_ms);
	uint32_t best = view->leader_id;

	*due_ms = UINT64_MAX;
	if (view->leader_id == 0 || preference_is_overridden(preference, view->declared))
		return 0;
	for (uint32_t i = 0; i < preference->n_steady; i++)
	{
		const struct steady_voter *voter = &preference->steady[i];

		if (!preference_outranks(view->declared, voter->node_id, best) ||
			!declared_voter(view->declared, view->config, voter->node_id))
			continue;
		if (now_ms >= voter->since_ms + wait)
			best = voter->node_id;
		else if (voter->since_ms + wait < *due_ms)
			*due_ms = voter->since_ms + wait;
	}
	return best != view->leader_id ? best : 0;
}
