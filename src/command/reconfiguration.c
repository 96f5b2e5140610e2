/*
 * reconfiguration.c - PROTOCOL G2 to G5: from the configuration there is to the nodes that are wanted, one step at a time.
 *
 * Servers that are wanted and have come become learners first; learners that have what the others have get votes; who is
 * not wanted goes.  A step is computed anew from what there is, so whoever leads finishes what another began.
 */
#include "command/members.h"

#include <stdio.h>
#include <string.h>

#include "paxos/formation.h"
#include "paxos/quorum.h"

/* ---------------------------------------------------------------- configurations */

static struct paxos_member *find_member(struct paxos_config *config, uint32_t node_id)
{
	int place = config_find(config, node_id);

	return place < 0 ? NULL : &config->members[place];
}

static bool is_voter(const struct paxos_member *member)
{
	return !member->learner;
}

static uint32_t n_voters(const struct paxos_config *config)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < config->n_members; i++)
		n += is_voter(&config->members[i]);
	return n;
}

static void drop_member(struct paxos_config *config, uint32_t node_id)
{
	int place = config_find(config, node_id);

	if (place < 0)
		return;
	memmove(&config->members[place], &config->members[place + 1],
			(config->n_members - (uint32_t) place - 1) * sizeof(config->members[0]));
	config->n_members--;
	memset(&config->members[config->n_members], 0, sizeof(config->members[0]));
}

/* Who leaves has its place only as long as nobody else needs it. */
static void make_room(struct paxos_config *config)
{
	for (uint32_t i = 0; i < config->n_members && config->n_members == PAXOS_MAX_MEMBERS; i++)
		if (config->members[i].leaving)
			drop_member(config, config->members[i].node_id);
}

/* By rising id.  False: there is no room. */
static bool put_member(struct paxos_config *config, const struct paxos_member *member)
{
	uint32_t place = 0;

	drop_member(config, member->node_id);
	make_room(config);
	if (config->n_members == PAXOS_MAX_MEMBERS)
		return false;
	while (place < config->n_members && config->members[place].node_id < member->node_id)
		place++;
	memmove(&config->members[place + 1], &config->members[place],
			(config->n_members - place) * sizeof(config->members[0]));
	config->members[place] = *member;
	config->n_members++;
	return true;
}

/* ---------------------------------------------------------------- servers */

/* The server of that id with that store; NULL: nothing is heard of it. */
static const struct plan_server *find_server(const struct plan_view *view, uint32_t node_id,
											 const struct paxos_id *store_id)
{
	for (uint32_t i = 0; i < view->n_servers; i++)
		if (view->servers[i].node_id == node_id && paxos_id_equal(&view->servers[i].store_id, store_id))
			return &view->servers[i];
	return NULL;
}

/*
 * An empty server that may become that node: one with another store than the member's, if there is one.  C11: but a store that
 * was removed before it had joined has taken no part yet.
 */
static const struct plan_server *find_newcomer(const struct plan_view *view, uint32_t node_id)
{
	const struct declared_node *declared = declared_find(view->declared, node_id);
	int place = config_find(view->config, node_id);

	for (uint32_t i = 0; i < view->n_servers; i++)
	{
		const struct plan_server *server = &view->servers[i];

		if (server->node_id != node_id || !server->live)
			continue;
		if (declared != NULL && paxos_id_equal(&server->store_id, &declared->not_store))
			continue;
		if (place < 0 || !paxos_id_equal(&server->store_id, &view->config->members[place].store_id) ||
			(server->empty && view->config->members[place].leaving))
			return server;
	}
	return NULL;
}

static bool is_good(const struct plan_view *view, const struct paxos_member *member)
{
	const struct plan_server *server = find_server(view, member->node_id, &member->store_id);

	return server != NULL && server->live && server->caught_up;
}

static uint32_t n_good(const struct plan_view *view, const struct paxos_config *config)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < config->n_members; i++)
		n += is_voter(&config->members[i]) && is_good(view, &config->members[i]);
	return n;
}

/* How many failures it bears now; below 0: it can't choose anything. */
static int slack(const struct plan_view *view, const struct paxos_config *config)
{
	return (int) n_good(view, config) - (int) quorum_phase2_size(n_voters(config));
}

static bool can_choose(const struct plan_view *view, const struct paxos_config *config)
{
	return n_voters(config) > 0 && slack(view, config) >= 0;
}

/* ---------------------------------------------------------------- what is wanted */

static bool is_wanted(const struct plan_view *view, uint32_t node_id)
{
	return declared_wanted(view->declared, view->config, node_id);
}

/* How many failures the wanted cluster will bear. */
static int wanted_slack(const struct plan_view *view)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < view->declared->n; i++)
		n += view->declared->nodes[i].wanted;
	for (uint32_t i = 0; i < view->config->n_members; i++)
	{
		const struct paxos_member *member = &view->config->members[i];

		n += !member->leaving && declared_find(view->declared, member->node_id) == NULL;
	}
	return (int) n - (int) quorum_phase2_size(n);
}

/* The member's place is for another store of its id: its disk is lost, and an empty server is there. */
static bool is_lost(const struct plan_view *view, const struct paxos_member *member)
{
	const struct declared_node *declared = declared_find(view->declared, member->node_id);

	return (declared != NULL && paxos_id_equal(&declared->not_store, &member->store_id)) ||
		   view->replace == member->node_id;
}

/* ---------------------------------------------------------------- reasons */

static void add_reason(struct paxos_config *next, uint32_t node_id, const char *what, const char *force)
{
	size_t used = strlen(next->reason);
	char reason[2 * PAXOS_REASON_MAX];
	size_t length;

	snprintf(reason, sizeof(reason), "%snode %u %s%s%s", used > 0 ? ", " : "", node_id, what,
			 force[0] != '\0' ? ": " : "", force);
	length = strlen(reason) < PAXOS_REASON_MAX - used ? strlen(reason) : PAXOS_REASON_MAX - used;
	/* Not in the middle of a character. */
	while (((unsigned char) reason[length] & 0xc0) == 0x80)
		length--;
	memcpy(next->reason + used, reason, length);
	next->reason[used + length] = '\0';
}

/* ---------------------------------------------------------------- steps */

/* G3: wanted servers that have come learn.  A lost disk of their id goes in the same step. */
static bool add_learners(const struct plan_view *view, struct paxos_config *next)
{
	bool changed = false;

	for (uint32_t i = 0; i < view->n_servers; i++)
	{
		const struct plan_server *server = &view->servers[i];
		const struct declared_node *declared = declared_find(view->declared, server->node_id);
		const struct paxos_member *member = find_member(next, server->node_id);
		struct paxos_member learner = {.node_id = server->node_id,
									   .learner = true,
									   .store_id = server->store_id,
									   .features = server->features};
		struct paxos_config tried = *next;

		if (!server->live || !server->able || !is_wanted(view, server->node_id) ||
			(declared == NULL && view->replace != server->node_id) ||
			find_newcomer(view, server->node_id) != server ||
			(member != NULL && !member->leaving && !is_lost(view, member)))
			continue;
		memcpy(learner.address,
			   declared != NULL && declared->address[0] != '\0' ? declared->address : server->address,
			   sizeof(learner.address));
		if (learner.address[0] == '\0' && member != NULL)
			memcpy(learner.address, member->address, sizeof(learner.address));
		if (!put_member(&tried, &learner) || n_voters(&tried) == 0)
			continue;
		*next = tried;
		add_reason(next, server->node_id, member != NULL && !member->leaving ? "has a new disk" : "comes",
				   "");
		changed = true;
	}
	return changed;
}

static bool promote_learners(const struct plan_view *view, struct paxos_config *next)
{
	bool changed = false;

	for (uint32_t i = 0; i < next->n_members; i++)
	{
		struct paxos_member *member = &next->members[i];

		if (!member->learner || member->leaving || !is_wanted(view, member->node_id) ||
			!is_good(view, member))
			continue;
		member->learner = false;
		add_reason(next, member->node_id, "votes", "");
		changed = true;
	}
	return changed;
}

/* C10: who goes is listed as long as there is room, so that it hears of it. */
static void let_go(struct paxos_config *config, const struct paxos_member *member)
{
	struct paxos_member leaving = *member;

	leaving.learner = leaving.leaving = true;
	(void) put_member(config, &leaving);
}

/* Wanted nodes that do not vote yet. */
static bool some_are_to_come(const struct plan_view *view, const struct paxos_config *next)
{
	for (uint32_t i = 0; i < view->declared->n; i++)
	{
		int place = config_find(next, view->declared->nodes[i].node_id);

		if (view->declared->nodes[i].wanted && (place < 0 || next->members[place].learner))
			return true;
	}
	return false;
}

/* G4, G5: whether it may go before others vote.  For one that never comes no good node goes, however long that takes. */
static bool may_go(const struct plan_view *view, const struct paxos_config *next,
				   const struct paxos_config *without)
{
	int left = slack(view, without);

	if (n_voters(without) == 0 || left < 0)
		return false;
	return (!view->patient && !some_are_to_come(view, next)) || left >= slack(view, next) ||
		   left >= wanted_slack(view) || left >= slack(view, view->config);
}

static bool remove_unwanted(const struct plan_view *view, struct paxos_config *next)
{
	bool changed = false;

	for (uint32_t i = 0; i < view->config->n_members; i++)
	{
		const struct paxos_member *member = &view->config->members[i];
		const struct declared_node *declared = declared_find(view->declared, member->node_id);
		const char *force = declared != NULL ? declared->force : "";
		struct paxos_config tried = *next;

		if (member->leaving || is_wanted(view, member->node_id))
			continue;
		let_go(&tried, member);
		if (n_voters(&tried) == 0 || (is_voter(member) && force[0] == '\0' && !may_go(view, next, &tried)))
			continue;
		*next = tried;
		add_reason(next, member->node_id, "leaves", force);
		changed = true;
	}
	return changed;
}

/* What the node itself says, or else what an administrator declared; NULL: the member's address is that, or nothing is known. */
static const char *new_address(const struct plan_view *view, const struct paxos_member *member)
{
	const struct declared_node *declared = declared_find(view->declared, member->node_id);
	const struct plan_server *server = find_server(view, member->node_id, &member->store_id);
	const char *address = server != NULL ? server->address : "";

	if (address[0] == '\0' && declared != NULL && declared->wanted)
		address = declared->address;
	return member->leaving || address[0] == '\0' || strcmp(address, member->address) == 0 ? NULL : address;
}

static bool update_addresses(const struct plan_view *view, struct paxos_config *next)
{
	bool changed = false;

	for (uint32_t i = 0; i < next->n_members; i++)
	{
		struct paxos_member *member = &next->members[i];
		const char *address = new_address(view, member);

		if (address == NULL)
			continue;
		memcpy(member->address, address, strlen(address) + 1);
		add_reason(next, member->node_id, "has moved", "");
		changed = true;
	}
	return changed;
}

/* Those who left and are gone, or have heard it. */
static void forget_leaving(const struct plan_view *view, struct paxos_config *next)
{
	for (uint32_t i = next->n_members; i > 0; i--)
	{
		const struct paxos_member *member = &next->members[i - 1];
		const struct plan_server *server = find_server(view, member->node_id, &member->store_id);

		if (member->leaving && (server == NULL || !server->live))
			drop_member(next, member->node_id);
	}
}

/* Or are to: one that has just come was not heard as a member yet. */
static bool some_copy(const struct plan_view *view, const struct paxos_config *config)
{
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		const struct paxos_member *member = &config->members[i];

		if (member->learner && !member->leaving && is_wanted(view, member->node_id) && !is_good(view, member))
			return true;
	}
	return false;
}

static bool is_forced(const struct plan_view *view, const struct paxos_config *next)
{
	for (uint32_t i = 0; i < view->declared->n; i++)
	{
		const struct declared_node *node = &view->declared->nodes[i];
		int now = config_find(view->config, node->node_id);
		int then = config_find(next, node->node_id);

		if (node->force[0] != '\0' && !node->wanted && now >= 0 && !view->config->members[now].leaving &&
			(then < 0 || next->members[then].leaving))
			return true;
	}
	return false;
}

/* C5: who plans, if it stays; else a good voter. */
static void choose_leader(const struct plan_view *view, struct paxos_config *next)
{
	const struct paxos_member *self = find_member(next, view->leader_id);

	if (self != NULL && is_voter(self))
		next->first_leader = view->leader_id;
	for (uint32_t i = 0; i < next->n_members && next->first_leader == 0; i++)
		if (is_voter(&next->members[i]) && is_good(view, &next->members[i]))
			next->first_leader = next->members[i].node_id;
}

/* G7: nothing changes but who leads. */
static bool transfer(const struct plan_view *view, struct paxos_config *next)
{
	const struct paxos_member *target = find_member(next, view->declared->leader);

	if (view->declared->leader_epoch != view->config->epoch || view->declared->leader == view->leader_id ||
		target == NULL || !is_voter(target) || !is_good(view, target))
		return false;
	add_reason(next, target->node_id, "leads", "");
	next->first_leader = target->node_id;
	return true;
}

bool plan_step(const struct plan_view *view, struct paxos_config *next)
{
	bool changed;

	*next = *view->config;
	memset(next->reason, 0, sizeof(next->reason));
	next->first_leader = 0;
	forget_leaving(view, next);
	if (!add_learners(view, next))
	{
		changed = promote_learners(view, next);
		changed |= remove_unwanted(view, next);
		if (changed && !is_forced(view, next) &&
			(!can_choose(view, next) || /* G4: two come together, where another one still copies */
			 (view->patient && some_copy(view, next) && n_voters(next) % 2 == 0 &&
			  n_voters(next) > n_voters(view->config))))
			return false;
		changed |= update_addresses(view, next);
		if (!changed && !transfer(view, next))
			return false;
	}
	if (next->first_leader == 0)
		choose_leader(view, next);
	return plan_too_old(view) == 0;
}

/* ---------------------------------------------------------------- for people */

uint32_t plan_too_old(const struct plan_view *view)
{
	for (uint32_t i = 0; i < view->config->n_members; i++)
	{
		const struct paxos_member *member = &view->config->members[i];
		const struct plan_server *server = find_server(view, member->node_id, &member->store_id);

		/*
		 * Also one that is to go: what ends this configuration comes to it as well, and it would not know it.  One that is
		 * silent may come back as it was: it takes no part until it is upgraded (C2, C7).
		 */
		if (!member->leaving && server != NULL && server->live && !server->able)
			return member->node_id;
	}
	return 0;
}

void plan_count(const struct plan_view *view, uint32_t without, uint32_t *live, uint32_t *needed)
{
	struct paxos_config left = *view->config;

	drop_member(&left, without);
	*live = n_good(view, &left);
	*needed = quorum_phase2_size(n_voters(&left));
}

/* Whether the others have a majority without that one. */
static bool others_suffice(const struct plan_view *view, uint32_t node_id)
{
	uint32_t live;
	uint32_t needed;

	plan_count(view, node_id, &live, &needed);
	return live > 0 && live >= needed;
}

enum plan_wait plan_wait(const struct plan_view *view, uint32_t node_id)
{
	int place = config_find(view->config, node_id);
	const struct paxos_member *member = place < 0 ? NULL : &view->config->members[place];
	bool is_member = member != NULL && !member->leaving;
	struct paxos_config next;

	if (!is_wanted(view, node_id))
	{
		if (!is_member)
			return WAIT_NOTHING;
		if (plan_step(view, &next))
			return WAIT_STEP;
		if (plan_too_old(view) != 0)
			return WAIT_UPGRADE;
		return others_suffice(view, node_id) ? WAIT_OTHERS : WAIT_MAJORITY;
	}
	if (is_member && is_voter(member) && !is_lost(view, member))
		return new_address(view, member) == NULL ? WAIT_NOTHING : WAIT_STEP;
	if (!is_member || is_lost(view, member))
	{
		if (find_newcomer(view, node_id) == NULL)
			return WAIT_CALL;
		if (plan_step(view, &next))
			return WAIT_STEP;
		return plan_too_old(view) != 0 || !find_newcomer(view, node_id)->able ? WAIT_UPGRADE : WAIT_ROOM;
	}
	if (!is_good(view, member))
		return WAIT_COPY;
	return plan_step(view, &next) ? WAIT_STEP : WAIT_OTHERS;
}
