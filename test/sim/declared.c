/*
 * declared.c - PROTOCOL G: an administrator declares the nodes, and every leader takes the steps of command/reconfiguration.c towards them.
 *
 * While faults strike, the administrator changes its mind all the time, also in the middle of a change.  When all is healed it
 * only does what the manual says: it replaces lost disks, and empties servers that are wanted again.  L7: then the voters come to be
 * those that are wanted, in few steps.
 */
#include "sim.h"

#include <string.h>

#define STEPS_HEALED_MAX (4 * SIM_NODES)
/* G4, in election timeouts. */
#define PATIENCE 4

/* ---------------------------------------------------------------- the administrator */

static bool is_wanted(const struct world *w, uint32_t node)
{
	return declared_wanted(&w->declarations.last, epochs_latest(w), node);
}

static bool is_wanted_voter(const struct world *w, uint32_t node)
{
	return declared_voter(&w->declarations.last, epochs_latest(w), node);
}

static uint32_t wanted_voters(const struct world *w)
{
	uint32_t nodes = 0;

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		nodes |= (uint32_t) is_wanted_voter(w, i) << i;
	return nodes;
}

/* As a row, which is how apply hands it on. */
static void declare_row(struct world *w, const char *key, const char *value, uint32_t length)
{
	struct declarations *d = &w->declarations;

	d->before = d->last;
	d->slot = oracle_chosen(w);
	d->moved_at = w->now;
	declared_take(&d->last, &epochs_latest(w)->cluster_id, key, (uint32_t) strlen(key), value, length);
}

static void declare(struct world *w, struct declared_node node)
{
	char key[MEMBERS_KEY_MAX];
	char value[MEMBERS_VALUE_MAX];

	TRACE(&w->trace, "---- n%u is declared: wanted %u, with another disk %u", node.node_id, node.wanted,
		  !paxos_id_is_none(&node.not_store));
	declared_key(node.node_id, key);
	declare_row(w, key, value, declared_value(&epochs_latest(w)->cluster_id, &node, value));
}

static void declare_leader(struct world *w, uint32_t node)
{
	const struct paxos_config *config = epochs_latest(w);
	char value[MEMBERS_VALUE_MAX];

	TRACE(&w->trace, "---- n%u is declared to lead", node);
	declare_row(w, "leader", value, declared_leader(&config->cluster_id, node, config->epoch, false, value));
}

/* Defaults are deleted rows, so the set is built anew from the rows of all options, as apply does. */
static void declare_options(struct world *w, struct node_options changed)
{
	struct declarations *d = &w->declarations;
	struct declared_set before = d->last;
	char key[MEMBERS_KEY_MAX];
	char value[MEMBERS_VALUE_MAX];

	TRACE(&w->trace, "---- n%u is declared: replica %u, preference %u less 2", changed.node_id,
		  changed.replica, changed.preference + 2);
	d->last.n_options = 0;
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		for (enum node_option option = 0; option < NODE_OPTIONS; option++)
		{
			const struct node_options *options =
				i == changed.node_id ? &changed : declared_options(&before, i);

			declared_option_key(i, option, key);
			declare_row(w, key, value,
						declared_option(&epochs_latest(w)->cluster_id, options, option, value));
		}
	d->before = before;
}

static void declare_write_quorum(struct world *w, uint32_t size)
{
	char value[MEMBERS_VALUE_MAX];

	TRACE(&w->trace, "---- a write quorum of %u is declared", size);
	declare_row(w, "write_quorum", value, declared_setting(&epochs_latest(w)->cluster_id, size, value));
}

static void alter_node(struct world *w, uint32_t node)
{
	struct rng *r = &w->change_rng;
	struct node_options options = {.node_id = node, .preference = (int32_t) rng_below(r, 4) - 1};

	options.replica = rng_chance(r, 250) && wanted_voters(w) != 1u << node;
	options.zone[0] = "abc"[rng_below(r, 3)];
	declare_options(w, options);
}

static void remove_node(struct world *w, uint32_t node)
{
	if (is_wanted(w, node) && wanted_voters(w) != 1u << node)
		declare(w, (struct declared_node){.node_id = node});
}

/* paxos_replace_node() with one id, where an empty server stands in a member's place. */
static void replace_lost_disk(struct world *w, const struct node *n)
{
	const struct paxos_config *config = epochs_latest(w);
	const struct declared_node *declared = declared_find(&w->declarations.last, n->id);
	int place = config_find(config, n->id);

	if (place < 0 || !is_wanted(w, n->id) || !n->joins || config_member_of(config, n) != NULL ||
		(declared != NULL && paxos_id_equal(&declared->not_store, &config->members[place].store_id)))
		return;
	declare(w, (struct declared_node){
				   .node_id = n->id, .wanted = true, .not_store = config->members[place].store_id});
}

/* C11: it has left, and was not there to hear of it. */
static void empty_former_member(struct world *w, struct node *n)
{
	const struct paxos_member *member = config_member_of(epochs_latest(w), n);

	if (!is_wanted(w, n->id) || n->joins || n->state == NODE_DOWN || epochs_settled(w) != epochs_latest(w) ||
		(member != NULL && !member->leaving))
		return;
	w->declarations.moved_at = w->now;
	n->released = true;
	changes_retire(w, n);
}

/* Returns false if the members are to change instead. */
static bool change_sites(struct world *w, uint32_t node)
{
	static const uint32_t sizes[] = {0, 2, 2, 2, 2, 3};
	struct rng *r = &w->change_rng;

	if ((w->config.themes & THEME_SITES) == 0 || rng_chance(r, 250))
		return false;
	if (rng_chance(r, w->declarations.last.write_quorum == 0 ? 700 : 100))
		declare_write_quorum(w, sizes[rng_below(r, sizeof(sizes) / sizeof(sizes[0]))]);
	else
		alter_node(w, node);
	return true;
}

static void change_mind(struct world *w)
{
	struct rng *r = &w->change_rng;
	uint32_t node = (uint32_t) rng_between(r, 1, w->config.n_nodes);

	if (change_sites(w, node))
		return;
	if (!is_wanted(w, node))
		declare(w, (struct declared_node){.node_id = node, .wanted = true});
	else if (rng_chance(r, 300))
		declare_leader(w, node);
	else
		remove_node(w, node);
}

void declared_administer(struct world *w)
{
	if (w->phase == PHASE_CHAOS && rng_chance(&w->change_rng, 400))
		change_mind(w);
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		if (w->phase != PHASE_HEALED && !rng_chance(&w->change_rng, 200))
			continue;
		if (w->nodes[i].state == NODE_BROKEN)
			remove_node(w, i);
		else if (world_knows_nobody(w, &w->nodes[i]))
			copies_wipe(w, &w->nodes[i], true);
		else
		{
			replace_lost_disk(w, &w->nodes[i]);
			empty_former_member(w, &w->nodes[i]);
		}
	}
}

/* ---------------------------------------------------------------- leaders */

/* As consensus/members.c: the members, and then the empty servers that call. */
static void look(struct world *w, const struct node *leader, struct plan_view *view)
{
	const struct declarations *d = &w->declarations;
	struct paxos_status status;

	paxos_status(leader->core, &status);
	*view = (struct plan_view){.config = &leader->config,
							   .declared = leader->database.table.applied >= d->slot ? &d->last : &d->before,
							   .leader_id = leader->id,
							   .patient =
								   w->now < d->moved_at + PATIENCE * w->config.election_timeout_ms * SIM_MS};
	for (uint32_t i = 0; i < leader->config.n_members; i++)
	{
		const struct paxos_member *member = &leader->config.members[i];

		view->servers[view->n_servers++] =
			(struct plan_server){.node_id = member->node_id,
								 .store_id = member->store_id,
								 .live = member->node_id == leader->id || status.peers[i].answers,
								 .caught_up = changes_is_caught_up(leader, &status, member->node_id)};
	}
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		if (changes_is_waiting(w, leader, i))
			view->servers[view->n_servers++] = (struct plan_server){
				.node_id = i, .store_id = w->nodes[i].log_state.store_id, .live = true, .empty = true};
}

/* G8.  The waits are a tenth of the real ones, so that handovers happen within a seed. */
static void observe_preferences(struct world *w, const struct node *n, struct plan_view *view)
{
	struct declarations *d = &w->declarations;
	struct preference *preference = &d->preferences[n->id];
	struct paxos_status status;
	uint64_t due_ms;

	if (d->preference_runs[n->id] != n->life)
		*preference = (struct preference){0};
	d->preference_runs[n->id] = n->life;
	paxos_status(n->core, &status);
	view->leader_id = status.leader_id;
	preference_observe(preference, view, status.ballot, w->config.election_timeout_ms, w->now / SIM_MS);
	view->preferred =
		preference_choose(preference, view, w->config.election_timeout_ms / 10, w->now / SIM_MS, &due_ms);
	view->leader_id = n->id;
}

void declared_step(struct world *w, struct node *n)
{
	struct paxos_status status;
	struct plan_view view;
	struct paxos_config next;

	look(w, n, &view);
	observe_preferences(w, n, &view);
	if (w->phase == PHASE_PARTIAL || !paxos_can_change(n->core) || !plan_step(&view, &next))
		return;
	/* No leader knows of a flipped bit that nobody has read yet: the faults' budget does. */
	if (w->phase == PHASE_CHAOS && !epochs_may_begin(w, &next))
		return;
	if (w->phase == PHASE_HEALED && ++w->declarations.steps_healed > STEPS_HEALED_MAX)
		world_fail(w, "L7", "leaders never end changing the members");
	paxos_status(n->core, &status);
	next.epoch++;
	next.start = status.end + 1;
	next.same_members = next.first_members = false;
	w->declarations.moved_at = w->now;
	changes_begin(w, n, &next);
}

/* ---------------------------------------------------------------- L7 */

void declared_check_reached(struct world *w)
{
	const struct paxos_config *config = epochs_latest(w);
	uint32_t size = w->declarations.last.write_quorum;

	if (config->write_quorum != (size <= (uint32_t) __builtin_popcount(config_voters(config)) / 2 ? size : 0))
		world_fail(w, "L7", "the write quorum never becomes the declared one");
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		const struct paxos_member *member = config_member_of(config, &w->nodes[i]);
		int place = config_find(config, i);

		if (is_wanted(w, i) && (member == NULL || member->leaving))
			world_fail(w, "L7", "n%u is wanted, and never becomes a member", i);
		if (is_wanted(w, i) && member->learner != declared_options(&w->declarations.last, i)->replica)
			world_fail(w, "L7", "n%u %s", i,
					   member->learner ? "is wanted, and never votes" : "is a replica, and votes");
		if (!is_wanted(w, i) && place >= 0 && !config->members[place].leaving)
			world_fail(w, "L7", "n%u is not wanted, and never leaves", i);
	}
}
