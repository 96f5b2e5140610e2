/*
 * changes.c - members come and go (PROTOCOL section C): what the worker and its administrators do about it.
 *
 * Every leader looks now and then whether to propose another configuration: empty servers learn first, learners that lack
 * little get votes, voters leave, and another node leads at once.  It is drawn, but sound: what is lost already it must
 * bear, and only rarely does somebody vote who is not caught up.  Whoever is told that it may go is wiped soon after, and its
 * server joins again with another log under its old id.  In seeds of theme "declared" the steps are not drawn (declared.c).
 */
#include "sim.h"

#include <string.h>

#include "base/bytes.h"

/* A learner that lacks no more than that gets a vote; G3 counts bytes. */
#define LITTLE_SLOTS 20
#define HEALED_LOOK_US (200 * SIM_MS)

/* ---------------------------------------------------------------- what a leader sees */

static const struct paxos_peer_status *peer_of(const struct paxos_status *status, uint32_t node)
{
	for (uint32_t i = 0; i < status->n_peers; i++)
		if (status->peers[i].node_id == node)
			return &status->peers[i];
	return NULL;
}

/* It has a table, too, and not only the newest entries. */
bool changes_is_caught_up(const struct node *leader, const struct paxos_status *status, uint32_t node)
{
	const struct paxos_peer_status *peer = peer_of(status, node);

	if (node == leader->id)
		return true;
	return peer != NULL && peer->answers && !peer->damaged && peer->match + LITTLE_SLOTS >= status->end &&
		   peer->applied >= leader->config.start;
}

/* J1: a node that hears that it votes, and knows of nothing, has forgotten what it said. */
static bool has_joined(const struct paxos_status *status, uint32_t node)
{
	const struct paxos_peer_status *peer = peer_of(status, node);

	return peer != NULL && peer->applied > 0;
}

bool changes_is_waiting(const struct world *w, const struct node *leader, uint32_t node)
{
	const struct node *n = &w->nodes[node];

	return n->state == NODE_FORMING && n->joins && net_reaches(w, leader->id, node);
}

/* ---------------------------------------------------------------- the next configuration */

static struct paxos_member new_member(const struct node *n)
{
	return (struct paxos_member){.node_id = n->id, .learner = true, .store_id = n->log_state.store_id};
}

static void leave(struct paxos_member *member)
{
	member->learner = member->leaving = true;
}

/* Who is known to be released, or to be gone, need not be told any more; now and then nobody cares. */
static bool is_forgotten(struct world *w, const struct paxos_member *member)
{
	const struct node *n = &w->nodes[member->node_id];

	return n->released || !paxos_id_equal(&member->store_id, &n->log_state.store_id) ||
		   rng_chance(&w->change_rng, 20);
}

static void change_member(struct world *w, const struct node *leader, const struct paxos_status *status,
						  uint32_t node, struct paxos_member *member)
{
	struct rng *r = &w->change_rng;

	if (member->node_id != 0 && member->leaving && is_forgotten(w, member))
		member->node_id = 0;
	/* Another store takes the place of its id's old one, in the same step. */
	if (changes_is_waiting(w, leader, node) && rng_chance(r, 500))
		*member = new_member(&w->nodes[node]);
	else if (member->node_id == 0 || member->leaving)
		return;
	else if (member->learner)
		member->learner = !rng_chance(r, changes_is_caught_up(leader, status, node) ? 700
										 : has_joined(status, node)                 ? 20
																					: 0);
	else if (rng_chance(r, (w->config.themes & THEME_SITES) != 0 ? 50 : 150))
		leave(member);
	else if ((w->config.themes & THEME_SITES) != 0 && rng_chance(r, 60))
		member->learner = true;
}

/* Mostly the present leader stays; else one that is close; now and then one that may be dead or slow, or nobody. */
static uint32_t draw_first_leader(struct world *w, const struct node *leader,
								  const struct paxos_status *status, const struct paxos_config *next)
{
	uint32_t close[PAXOS_MAX_MEMBERS + 1] = {0};
	uint32_t n_close = 0;
	bool any = rng_chance(&w->change_rng, 100);

	for (uint32_t i = 0; i < next->n_members; i++)
	{
		const struct paxos_member *member = &next->members[i];

		if (member->learner)
			continue;
		if (member->node_id == leader->id && rng_chance(&w->change_rng, 600))
			return leader->id;
		if (any || changes_is_caught_up(leader, status, member->node_id))
			close[n_close++] = member->node_id;
	}
	return n_close == 0 ? 0 : close[rng_below(&w->change_rng, n_close)];
}

/* What follows from the present one; the rest is the caller's. */
static struct paxos_config next_of(const struct node *leader)
{
	struct paxos_status status;

	paxos_status(leader->core, &status);
	return (struct paxos_config){.epoch = leader->config.epoch + 1,
								 .cluster_id = leader->config.cluster_id,
								 .request_ids_kept = leader->config.request_ids_kept,
								 .base = leader->config.base,
								 .start = status.end + 1};
}

/* G12: mostly smaller than a majority, if the voters allow for that. */
static uint32_t draw_write_quorum(struct world *w, const struct paxos_config *next)
{
	uint32_t largest = (uint32_t) __builtin_popcount(config_voters(next)) / 2;

	if ((w->config.themes & THEME_SITES) == 0 || largest < 2 || rng_chance(&w->change_rng, 150))
		return 0;
	return (uint32_t) rng_between(&w->change_rng, 2, largest);
}

static void draw_next(struct world *w, const struct node *leader, const struct paxos_status *status,
					  struct paxos_config *next)
{
	struct paxos_member members[SIM_NODES + 1] = {0};
	bool leads_only = w->config.fixed_members || rng_chance(&w->change_rng, 200);

	for (uint32_t i = 0; i < leader->config.n_members; i++)
		members[leader->config.members[i].node_id] = leader->config.members[i];
	*next = next_of(leader);
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		if (!leads_only)
			change_member(w, leader, status, i, &members[i]);
		if (members[i].node_id != 0)
			next->members[next->n_members++] = members[i];
	}
	next->first_leader = draw_first_leader(w, leader, status, next);
	next->write_quorum = draw_write_quorum(w, next);
}

/* G5; mostly, for an administrator may insist. */
static bool is_sound(struct world *w, const struct node *leader, const struct paxos_status *status,
					 const struct paxos_config *next)
{
	uint32_t voters = 0;
	uint32_t caught_up = 0;

	for (uint32_t i = 0; i < next->n_members; i++)
		if (!next->members[i].learner)
		{
			voters++;
			caught_up += changes_is_caught_up(leader, status, next->members[i].node_id);
		}
	if (voters == 0 || !epochs_may_begin(w, next))
		return false;
	return caught_up >= config_election_quorum(next) || rng_chance(&w->change_rng, 50);
}

void changes_begin(struct world *w, struct node *n, const struct paxos_config *next)
{
	TRACE(&w->trace, "n%u proposes epoch %u in slot %u: voters %x of %u members, n%u leads", n->id,
		  next->epoch, next->start, config_voters(next), next->n_members, next->first_leader);
	if (next->write_quorum != 0)
		TRACE(&w->trace, "n%u proposes a write quorum of %u", n->id, next->write_quorum);
	epochs_proposed(w, next);
	races_note(w, MOMENT_ENDS_EPOCH, n->id, next->first_leader);
	paxos_change(n->core, next);
	node_pump(w, n);
}

bool changes_propose(struct world *w, uint32_t leader, uint32_t voters, uint32_t learners, uint32_t first,
					 bool listed)
{
	struct node *n = &w->nodes[leader];
	struct paxos_config next;

	if (n->state != NODE_RUNNING || !paxos_can_change(n->core))
		return false;
	next = next_of(n);
	next.first_leader = first;
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		const struct paxos_member *member = config_member_of(&n->config, &w->nodes[i]);
		struct paxos_member then = member != NULL ? *member : new_member(&w->nodes[i]);

		then.learner = ((voters >> i) & 1) == 0;
		then.leaving = then.learner && ((learners >> i) & 1) == 0;
		if ((member != NULL && listed) || !then.leaving)
			next.members[next.n_members++] = then;
	}
	changes_begin(w, n, &next);
	return true;
}

void changes_set_write_quorum(struct world *w, uint32_t leader, uint32_t size)
{
	struct node *n = &w->nodes[leader];
	struct paxos_config next = next_of(n);

	next.n_members = n->config.n_members;
	memcpy(next.members, n->config.members, sizeof(next.members));
	next.first_leader = leader;
	next.write_quorum = size;
	changes_begin(w, n, &next);
}

static void look(struct world *w, struct node *n)
{
	struct paxos_status status;
	struct paxos_config next;

	if (!paxos_can_change(n->core) || restore_refuses_work(n) || !rng_chance(&w->change_rng, 600))
		return;
	/* The point of such a seed is a long time with a small write quorum. */
	if (w->config.fixed_members && n->config.write_quorum != 0 && !rng_chance(&w->change_rng, 30))
		return;
	paxos_status(n->core, &status);
	draw_next(w, n, &status, &next);
	if (!is_sound(w, n, &status, &next))
		return;
	changes_begin(w, n, &next);
}

/*
 * C10: a leader that calls its epoch settled says that whoever left may be wiped, whether they have heard of it or not.  In
 * every fourth seed an administrator goes by that.
 */
static void believe_leader(struct world *w, const struct node *leader)
{
	struct paxos_status status;

	paxos_status(leader->core, &status);
	if (status.role != PAXOS_LEADER || !status.settled)
		return;
	if (epochs_settled(w)->epoch < status.epoch)
		world_fail(w, "C10", "n%u calls epoch %u settled, and no quorum has entered it", leader->id,
				   (unsigned) status.epoch);
	for (uint32_t i = 1; i <= w->config.n_nodes && w->seed % 4 == 1; i++)
	{
		struct node *n = &w->nodes[i];
		const struct paxos_member *member = config_member_of(&leader->config, n);

		if (member == NULL || !member->leaving || !rng_chance(&w->change_rng, 50))
			continue;
		n->released = true;
		changes_retire(w, n);
	}
}

void changes_look(struct world *w)
{
	bool declared = (w->config.themes & THEME_DECLARED) != 0;
	sim_time most;

	if (w->phase > (declared ? PHASE_HEALED : PHASE_CHAOS))
		return;
	if (declared && w->formed)
		declared_administer(w);
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		if (w->nodes[i].state == NODE_RUNNING && !w->nodes[i].dying && w->nodes[i].frozen_until <= w->now)
		{
			believe_leader(w, &w->nodes[i]);
			if (declared)
				declared_step(w, &w->nodes[i]);
			else
				look(w, &w->nodes[i]);
		}
	/* After many it goes on slowly: who missed them all learns of each. */
	most = w->phase == PHASE_CHAOS ? w->config.change_us * (1 + w->epochs.n_chosen / 25) : HEALED_LOOK_US;
	world_schedule(w, rng_skewed(&w->change_rng, SIM_MS, most), (struct event){.kind = EVENT_CHANGE});
}

void changes_init(struct world *w)
{
	rng_seed(&w->change_rng, w->draws, 11);
	if (w->config.change_us > 0 && !w->config.scripted)
		world_schedule(w, w->config.change_us, (struct event){.kind = EVENT_CHANGE});
}

/* ---------------------------------------------------------------- joining */

void changes_wait_to_join(struct world *w, struct node *n)
{
	n->state = NODE_FORMING;
	n->joins = true;
	world_schedule(w, rng_between(&w->change_rng, SIM_MS, 50 * SIM_MS),
				   (struct event){.kind = EVENT_JOIN, .node = n->id, .life = n->life});
}

/* J1: it asks those that it reaches. */
void changes_join(struct world *w, struct node *n)
{
	const struct paxos_config *config = NULL;

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		const struct node *other = &w->nodes[i];
		const struct paxos_member *member;

		if (other->state != NODE_RUNNING || !net_reaches(w, n->id, i))
			continue;
		member = config_member_of(&other->config, n);
		if (member != NULL && !member->leaving && (config == NULL || other->config.epoch > config->epoch))
			config = &other->config;
	}
	if (config == NULL || !config_member_of(config, n)->learner)
	{
		changes_wait_to_join(w, n);
		return;
	}
	TRACE(&w->trace, "n%u joins in epoch %u", n->id, config->epoch);
	w->n_joined++;
	n->joins = false;
	/* Not what a store before this one had agreed to: that would be written into this one's log. */
	n->formation = (struct formation){
		.options = {.node_id = n->node_id, .store_id = n->log_state.store_id, .retry_ms = 30, .joins = true}};
	formation_enter(&n->formation, config);
	node_begin(w, n, config);
}

/* ---------------------------------------------------------------- entering, leaving */

void changes_entered(struct world *w, struct node *n)
{
	struct paxos_status status;

	paxos_status(n->core, &status);
	n->config = *paxos_configuration(n->core);
	n->first_slot = status.first_slot;
	n->outrun_since = 0;
	formation_enter(&n->formation, &n->config);
	TRACE(&w->trace, "n%u is in epoch %u, behind slot %u", n->id, n->config.epoch, n->config.start);
	w->disturbed_at = w->now;
	net_new_peers(w, n->id);
}

/* C11: a store that was added again while it was empty may have joined in an old epoch, and then learns of its earlier removal. */
static bool was_removed_meanwhile(const struct world *w, const struct node *n)
{
	for (uint64_t epoch = n->config.epoch + 1; epoch < epochs_settled(w)->epoch; epoch++)
		if (config_member_of(epochs_config(w, epoch), n) == NULL)
			return true;
	return false;
}

/* C10: whoever is told so may vanish from now on. */
void changes_released(struct world *w, struct node *n)
{
	const struct paxos_member *member = config_member_of(epochs_settled(w), n);
	uint8_t blob[PLOG_CONFIG_MAX];
	struct plog_error error;
	enum plog_code code;

	TRACE(&w->trace, "n%u has left the cluster", n->id);
	if (member != NULL && !member->leaving && !(member->learner && was_removed_meanwhile(w, n)))
		world_fail(w, "C10", "n%u is released, and no quorum has entered an epoch without it", n->id);
	n->released = true;
	code = plog_set_config(n->log, blob, config_blob(&n->config, true, blob, sizeof(blob)), &error);
	if (code != PLOG_OK && !(code == PLOG_NO_SPACE && n->disk.full))
		node_log_failed(w, n, code, &error);
	world_schedule(w, rng_skewed(&w->change_rng, 0, 1000 * SIM_MS),
				   (struct event){.kind = EVENT_RETIRE, .a = n->id});
}

void changes_retire(struct world *w, struct node *n)
{
	if (!n->released)
		return;
	TRACE(&w->trace, "n%u is switched off and wiped, as it may be", n->id);
	w->n_retired++;
	n->released = false;
	copies_wipe(w, n, true);
}
