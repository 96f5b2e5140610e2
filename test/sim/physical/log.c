/*
 * log.c - the Paxos log, which is taken for granted: one order of entries, available to the side that has a majority.
 *
 * It delays, repeats and drops commands.  Each node folds and trims it at its own pace, and the primary proposes its stop signs.
 */
#include "base/bytes.h"
#include "sim.h"

static struct entry entries[SLOTS_MAX];
static struct entry pending[PENDING_MAX];

const struct entry *log_entry(uint64_t slot)
{
	return &entries[slot];
}

/* Returns 0 for a node that is no member. */
uint32_t store_of(const struct paxos_config *config, uint32_t node_id)
{
	int place = config_find(config, node_id);

	return place < 0 || config->members[place].leaving ? 0 : get_u32(config->members[place].store_id.bytes);
}

void config_add(struct paxos_config *config, uint32_t node_id, uint32_t store, bool is_learner)
{
	struct paxos_member *member = &config->members[config->n_members++];

	*member = (struct paxos_member){.node_id = node_id, .learner = is_learner};
	put_u32(member->store_id.bytes, store);
}

bool log_connects(const struct node *a, const struct node *b)
{
	return is_running(a) && is_running(b) && is_stalled(a, STALL_LOG_LINK) == is_stalled(b, STALL_LOG_LINK);
}

bool log_has_quorum(const struct node *node)
{
	const struct paxos_config *config = &world.control.config;
	int balance = 0;

	for (const struct paxos_member *m = config->members; m < config->members + config->n_members; m++)
	{
		const struct node *voter = node_of(m->node_id);

		if (!m->learner)
			balance += voter->store == get_u32(m->store_id.bytes) && log_connects(node, voter) ? 1 : -1;
	}
	return balance > 0;
}

/* ---------------------------------------------------------------- appending */

static struct entry *enqueue(const struct node *node)
{
	struct entry *entry = &pending[world.n_pending++];

	CONTROL_ASSERT(world.n_pending < PENDING_MAX);
	*entry = (struct entry){.store = node->store, .due_ms = world.now_ms};
	return entry;
}

void log_submit(struct node *node, const struct control_command *command)
{
	struct entry *entry = enqueue(node);

	node->server.origin.number++;
	node->server.is_in_flight = true;
	node->server.command_slot = 0;
	entry->origin = node->server.origin;
	entry->length = control_command_encode(command, entry->bytes);
	if (is_stalled(node, STALL_SUBMIT))
		entry->due_ms = node->stalled_ms[STALL_SUBMIT];
	if (!world.is_calm && world.n_pending < PENDING_MAX / 2 && chance(5))
	{
		struct entry *copy = enqueue(node);

		*copy = *entry;
		copy->due_ms += below(4 * world.timeout_ms);
	}
}

static void fold_next(struct control *control)
{
	const struct entry *entry = &entries[++control->slot];
	struct control_command command;
	struct paxos_config config;

	if (entry->origin.node_id != 0)
	{
		CONTROL_ASSERT(control_command_decode(&command, entry->bytes, entry->length));
		control_apply(control, entry->origin, &command);
		return;
	}
	CONTROL_ASSERT(config_decode(&config, entry->bytes, entry->length));
	control_reconfigure(control, &config);
}

static bool is_after(struct control_origin a, struct control_origin b)
{
	return a.session != b.session ? a.session > b.session : a.number > b.number;
}

static void learn_config(struct node *node)
{
	if (node->config.epoch != world.control.config.epoch && log_has_quorum(node))
		node->config = world.control.config;
}

static void append(const struct entry *proposal)
{
	struct control *control = &world.control;
	struct entry *entry = &entries[control->slot + 1];
	uint32_t id = proposal->origin.node_id;
	uint32_t primary_id = control->primary_id;
	struct control_command c = {0};
	struct paxos_config config;
	static struct control before;

	CONTROL_ASSERT(control->slot + 2 < SLOTS_MAX);
	if (id != 0 && store_of(&control->config, id) != proposal->store)
	{
		node_of(id)->server.is_in_flight &= node_of(id)->store != proposal->store;
		return;
	}
	/* U11: the leader must have folded every ANNOUNCE in its log, or it might drop the next voters. */
	if (id == 0 && (!config_decode(&config, proposal->bytes, proposal->length) ||
					config.epoch != control->config.epoch + 1 || config.start <= world.announce_slot))
		return;
	*entry = *proposal;
	entry->is_stale = id != 0 && !is_after(entry->origin, world.latest[id]);
	if (!entry->is_stale)
		world.latest[id] = entry->origin;
	if (control->is_paused)
		before = *control;
	before.is_paused = control->is_paused;
	fold_next(control);
	oracle_pause(&before, id);
	if (id != 0 && !entry->is_stale && !is_after(node_of(id)->server.origin, entry->origin))
		node_of(id)->server.command_slot = control->slot;
	if (id != 0)
		control_command_decode(&c, entry->bytes, entry->length);
	if (c.kind == CONTROL_ANNOUNCE)
		world.announce_slot = control->slot;
	EACH_NODE (node)
		learn_config(node);
	TRACE(NULL,
		  "slot %" PRIu64 " from %u%s: kind %u, term %" PRIu64 ", flags %04x, at %u/%" PRIu64
		  " => term %" PRIu64 ", primary %u%s, voters %x/%u, next %x/%u",
		  control->slot, id, entry->is_stale ? " (stale)" : "", c.kind, c.report.term, c.report.flags,
		  c.report.position.timeline, c.report.position.lsn, control->term, control->primary_id,
		  control->is_established ? " established" : "", control->voters.places, control->voters.size,
		  control->next_voters.places, control->next_voters.size);
	if (id != 0)
		oracle_vote(node_of(id));
	if (id != 0 && id == primary_id && control->primary_id == 0 && c.slot != 0)
		oracle_transfer(id, c.slot);
}

void log_advance(void)
{
	const struct node *leader = NULL;

	EACH_NODE (node)
		if (leader == NULL && world.n_pending > 0 && log_has_quorum(node))
			leader = node;
	for (uint32_t i = 0; leader != NULL && i < world.n_pending;)
	{
		uint32_t id = pending[i].origin.node_id;

		if ((pending[i].due_ms > world.now_ms && !world.is_calm) || !chance(world.pace_percent) ||
			(id != 0 && is_stalled(node_of(id), STALL_LOG_LINK) != is_stalled(leader, STALL_LOG_LINK)))
		{
			i++;
			continue;
		}
		if (id == 0 || pending[i].origin.session == node_of(id)->server.origin.session || chance(70))
			append(&pending[i]);
		pending[i] = pending[--world.n_pending];
	}
}

/* ---------------------------------------------------------------- a node's copy */

void log_load_base(struct node *node, const struct control *base)
{
	static uint8_t bytes[CONTROL_BYTES_MAX];

	CONTROL_ASSERT(control_decode(&node->server.control, bytes, control_encode(base, bytes)));
	node->base = node->server.control;
}

void log_follow(struct node *node)
{
	struct server *server = &node->server;
	struct control *control = &server->control;
	const struct node *peer = &world.nodes[below(NODES)];

	learn_config(node);
	if (!proceeds(node, STALL_FOLD))
		return;
	if (node->learned_slot < world.control.slot && log_has_quorum(node))
	{
		if (peer->base.slot > node->learned_slot && log_connects(node, peer))
			log_load_base(node, &peer->base);
		node->learned_slot = world.control.slot;
	}
	while (control->slot < node->learned_slot)
	{
		fold_next(control);
		if (!world.is_calm && chance(10))
			break;
	}
	if (below(200) == 0)
		while (node->base.slot < control->durable_slot)
			fold_next(&node->base);
	if (server->command_slot != 0 && control->slot >= server->command_slot)
		server->is_in_flight = false;
}

/* ---------------------------------------------------------------- membership */

/* Newcomers become learners first.  The next step makes the declared nodes and the primary the voters. */
static void plan_config(const struct node *primary, struct paxos_config *next)
{
	const struct paxos_config *config = &primary->server.control.config;
	bool has_newcomer = false;

	*next = *config;
	next->n_members = 0;
	EACH_NODE (node)
		has_newcomer |= (world.declared >> node->id & 1) != 0 && store_of(config, node->id) != node->store;
	EACH_NODE (node)
	{
		uint32_t store = store_of(config, node->id);
		bool is_declared = (world.declared >> node->id & 1) != 0;

		if (is_declared && store != node->store)
			config_add(next, node->id, node->store, true);
		else if (store != 0 && has_newcomer)
			config_add(next, node->id, store, config->members[config_find(config, node->id)].learner);
		else if (store != 0)
		{
			config_add(next, node->id, store, !is_declared && node != primary);
			next->members[next->n_members - 1].leaving = !is_declared && node != primary;
		}
		if (node == primary && store != 0)
			next->members[next->n_members - 1].learner = false;
	}
}

void log_plan_members(struct node *node, struct steward_facts *facts)
{
	const struct control *control = &node->server.control;
	struct paxos_config next;
	struct voter_set wanted;
	struct entry *entry;

	if (store_of(&control->config, node->id) != node->store || control->primary_id != node->id)
		return;
	plan_config(node, &next);
	wanted = control_voters_of(control, &next);
	facts->wanted_voters = wanted.places;
	if (config_same_members(&next, &control->config))
	{
		for (uint32_t i = 0;
			 i < next.n_members && ((world.declared >> node->id & 1) == 0 || facts->is_incomplete); i++)
			if (next.members[i].node_id != node->id && control_has_flag(control, (int) i, REPORT_IS_READY) &&
				(control_witnesses(control) >> i & 1) == 0)
				facts->relief = (struct control_transfer){next.members[i].node_id, CAUSE_LEAVING};
		return;
	}
	if (control_voters_are_changing(control) || control->voters.places != wanted.places ||
		control->voters.size != wanted.size || world.now_ms < node->server.proposed_ms + 500 ||
		!log_has_quorum(node))
		return;
	node->server.proposed_ms = world.now_ms;
	next.epoch++;
	next.start = control->slot + 1;
	entry = enqueue(node);
	entry->length = config_encode(&next, entry->bytes, sizeof(entry->bytes));
}
