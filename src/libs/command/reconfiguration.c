/*
 * reconfiguration.c - PROTOCOL G2 to G12: from the configuration there is to the nodes that are wanted, one step at a time.
 *
 * Servers that are wanted and have come become learners first; learners that have what the others have get votes; who is
 * not wanted goes.  A step is computed anew from what there is, so whoever leads finishes what another began.
 */
#include "libs/command/members.h"

#include <stdio.h>
#include <string.h>

#include "libs/command/placement.h"
#include "libs/command/preference.h"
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

/* A set of members has a bit for each place in the current configuration. */
typedef uint32_t member_set;

static bool is_among(const struct plan_view *view, member_set set, uint32_t node_id)
{
	int place = config_find(view->config, node_id);

	return place >= 0 && (set & (1u << place)) != 0;
}

static member_set select_members(const struct plan_view *view,
								 bool (*qualifies)(const struct plan_view *, const struct paxos_member *))
{
	member_set set = 0;

	for (uint32_t i = 0; i < view->config->n_members; i++)
		if (qualifies(view, &view->config->members[i]))
			set |= 1u << i;
	return set;
}

static uint32_t n_voters(const struct paxos_config *config)
{
	return quorums_of(config).voters;
}

/* G12: the value that a configuration holds for a write quorum of at most that size. */
static uint32_t fit_write_quorum(const struct paxos_config *config, uint32_t size)
{
	return size < quorum_majority(n_voters(config)) ? size : 0;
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

static bool has_room(const struct paxos_config *config)
{
	for (uint32_t i = 0; i < config->n_members; i++)
		if (config->members[i].leaving)
			return true;
	return config->n_members < PAXOS_MAX_MEMBERS;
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

const struct plan_server *plan_server_of(const struct plan_view *view, const struct paxos_member *member)
{
	for (uint32_t i = 0; i < view->n_servers; i++)
		if (view->servers[i].node_id == member->node_id &&
			paxos_id_equal(&view->servers[i].store_id, &member->store_id))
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

bool plan_is_good(const struct plan_view *view, const struct paxos_member *member)
{
	const struct plan_server *server = plan_server_of(view, member);

	return server != NULL && server->live && server->caught_up;
}

static uint32_t n_good(const struct plan_view *view, const struct paxos_config *config)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < config->n_members; i++)
		n += is_voter(&config->members[i]) && plan_is_good(view, &config->members[i]);
	return n;
}

/* How many more failures it tolerates; below 0, it could not elect a leader. */
static int slack(const struct plan_view *view, const struct paxos_config *config)
{
	return (int) n_good(view, config) - (int) quorums_of(config).election;
}

/*
 * G5.  With a small write quorum, a leader can outlive its election quorum.  Removing the dead voters is the way out of that, so
 * such a leader may take steps that make it no worse.
 */
static bool stays_available(const struct plan_view *view, const struct paxos_config *next)
{
	int left = slack(view, next);

	return n_good(view, next) >= quorums_of(next).write && (left >= 0 || left >= slack(view, view->config));
}

/* G14: every majority of the voters must include one that can become the primary.  Not even force overrides this. */
static bool has_data_majority(const struct plan_view *view, const struct paxos_config *next)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < next->n_members; i++)
	{
		const struct plan_server *server = plan_server_of(view, &next->members[i]);

		n += is_voter(&next->members[i]) && (server == NULL || !server->lacks_data);
	}
	return n >= quorum_majority(n_voters(next));
}

static bool weakens_zones(const struct plan_view *view, const struct paxos_config *next)
{
	struct placement now;
	struct placement then;
	struct placement wanted;

	placement_of(&now, view->config, view->declared, view);
	placement_of(&then, next, view->declared, view);
	placement_wanted(&wanted, view->config, view->declared, view);
	return placement_is_worse(&then, &now, &wanted);
}

/* ---------------------------------------------------------------- what is wanted */

static bool is_wanted(const struct plan_view *view, uint32_t node_id)
{
	return declared_wanted(view->declared, view->config, node_id);
}

static bool is_wanted_voter(const struct plan_view *view, uint32_t node_id)
{
	return declared_voter(view->declared, view->config, node_id);
}

/* How many failures the wanted cluster will bear. */
static int wanted_slack(const struct plan_view *view)
{
	struct placement wanted;

	placement_wanted(&wanted, view->config, view->declared, NULL);
	return (int) wanted.quorums.voters - (int) wanted.quorums.election;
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

		if (!server->live || !is_wanted(view, server->node_id) ||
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

static bool is_promotable(const struct plan_view *view, const struct paxos_member *member)
{
	return member->learner && !member->leaving && is_wanted_voter(view, member->node_id) &&
		   plan_is_good(view, member);
}

static bool promote_learners(const struct plan_view *view, struct paxos_config *next, member_set held)
{
	bool changed = false;

	for (uint32_t i = 0; i < next->n_members; i++)
	{
		struct paxos_member *member = &next->members[i];

		if (!is_promotable(view, member) || is_among(view, held, member->node_id))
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

		if (is_wanted_voter(view, view->declared->nodes[i].node_id) &&
			(place < 0 || next->members[place].learner))
			return true;
	}
	for (uint32_t i = 0; i < next->n_members; i++) /* a former replica need not have a declaration */
		if (next->members[i].learner && !next->members[i].leaving &&
			is_wanted_voter(view, next->members[i].node_id))
			return true;
	return false;
}

static bool is_live_voter(const struct plan_view *view, uint32_t node_id)
{
	int place = config_find(view->config, node_id);
	const struct plan_server *server = place < 0 ? NULL : plan_server_of(view, &view->config->members[place]);

	return server != NULL && server->live && is_voter(&view->config->members[place]);
}

/*
 * M34: an unwanted primary releases its term when a voter that stays could take over.  Until such a voter has the term, those that
 * are to go may have the only usable copies.
 */
static bool awaits_primary(const struct plan_view *view, const struct paxos_member *member)
{
	return view->needs_primary && is_live_voter(view, member->node_id) &&
		   !is_wanted_voter(view, member->node_id) &&
		   !(is_live_voter(view, view->primary_id) && is_wanted_voter(view, view->primary_id));
}

/* Or are to: one that has just come was not heard as a member yet. */
static bool some_copy(const struct plan_view *view, const struct paxos_config *config)
{
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		const struct paxos_member *member = &config->members[i];

		if (member->learner && !member->leaving && is_wanted_voter(view, member->node_id) &&
			!plan_is_good(view, member))
			return true;
	}
	return false;
}

/* Whether a new voter has called and lacks only a place.  A learner that is still copying has to finish first. */
static bool some_need_room(const struct plan_view *view, const struct paxos_config *config)
{
	if (has_room(config) || some_copy(view, config))
		return false;
	for (uint32_t i = 0; i < view->n_servers; i++)
	{
		const struct plan_server *server = &view->servers[i];

		if (is_wanted_voter(view, server->node_id) && !config_keeps(view->config, server->node_id) &&
			find_newcomer(view, server->node_id) == server)
			return true;
	}
	return false;
}

/* G4, G5: whether it may go before others vote.  For one that never comes no good node goes, however long that takes. */
static bool may_go(const struct plan_view *view, const struct paxos_config *next,
				   const struct paxos_config *without, const struct paxos_member *member)
{
	const struct plan_server *server = plan_server_of(view, member);
	/* A voter that is only restarting still counts, because its vote will be missed until the newcomer has one. */
	int returning =
		server != NULL && server->may_return && !plan_is_good(view, member) && some_are_to_come(view, next);
	int left = slack(view, without);

	if (!stays_available(view, without))
		return false;
	/* M34 keeps the old voters while new ones are promoted, which can fill the configuration.  Then no better step will come. */
	if (view->needs_primary && !view->patient && some_need_room(view, next) && has_room(without))
		return true;
	return (!view->patient && !some_are_to_come(view, next)) || left >= slack(view, next) + returning ||
		   left >= wanted_slack(view) || left >= slack(view, view->config) + returning;
}

static bool remove_unwanted(const struct plan_view *view, struct paxos_config *next, member_set held)
{
	bool changed = false;

	for (uint32_t i = 0; i < view->config->n_members; i++)
	{
		const struct paxos_member *member = &view->config->members[i];
		const struct declared_node *declared = declared_find(view->declared, member->node_id);
		const char *force = declared != NULL ? declared->force : "";
		struct paxos_config tried = *next;

		if (member->leaving || is_wanted(view, member->node_id) ||
			(force[0] == '\0' && is_among(view, held, member->node_id)))
			continue;
		let_go(&tried, member);
		if (n_voters(&tried) == 0 ||
			(is_voter(member) && force[0] == '\0' && !may_go(view, next, &tried, member)))
			continue;
		*next = tried;
		add_reason(next, member->node_id, "leaves", force);
		changed = true;
	}
	return changed;
}

/* G10: taking a vote away is as risky as a removal. */
static bool demote_replicas(const struct plan_view *view, struct paxos_config *next, member_set held)
{
	bool changed = false;

	for (uint32_t i = 0; i < next->n_members; i++)
	{
		uint32_t node_id = next->members[i].node_id;
		struct paxos_config tried = *next;

		if (!is_voter(&next->members[i]) || !is_wanted(view, node_id) || is_wanted_voter(view, node_id))
			continue;
		tried.members[i].learner = true;
		if (is_among(view, held, node_id) || !may_go(view, next, &tried, &next->members[i]))
			continue;
		*next = tried;
		add_reason(next, node_id, "becomes a replica", "");
		changed = true;
	}
	return changed;
}

/* What the node itself says, or else what an administrator declared; NULL: the member's address is that, or nothing is known. */
static const char *new_address(const struct plan_view *view, const struct paxos_member *member)
{
	const struct declared_node *declared = declared_find(view->declared, member->node_id);
	const struct plan_server *server = plan_server_of(view, member);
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
		const struct plan_server *server = plan_server_of(view, member);

		if (member->leaving && (server == NULL || !server->live))
			drop_member(next, member->node_id);
	}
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

static bool is_acceptable(const struct plan_view *view, const struct paxos_config *next)
{
	if (view->outdated)
		return false;
	if (!has_data_majority(view, next))
		return false;
	if (is_forced(view, next))
		return true;
	/* G4: two come together, where another one still copies. */
	if (view->patient && some_copy(view, next) && n_voters(next) % 2 == 0 &&
		n_voters(next) > n_voters(view->config))
		return false;
	return stays_available(view, next) && !weakens_zones(view, next);
}

/*
 * Changes the members that are not held, and those that are removed by force.  Leaves *next alone if there is no acceptable
 * change, so that a step that has to wait holds up no other.
 */
static bool change_voters(const struct plan_view *view, struct paxos_config *next, member_set held)
{
	struct paxos_config tried = *next;
	bool changed = promote_learners(view, &tried, held);

	changed |= remove_unwanted(view, &tried, held);
	changed |= demote_replicas(view, &tried, held);
	if (!changed || !is_acceptable(view, &tried))
		return false;
	*next = tried;
	return true;
}

static bool is_successor(const struct plan_view *view, const struct paxos_member *member)
{
	return is_live_voter(view, member->node_id) && is_wanted_voter(view, member->node_id);
}

static bool may_change_vote(const struct plan_view *view, const struct paxos_member *member)
{
	return is_promotable(view, member) || (is_voter(member) && !is_wanted_voter(view, member->node_id) &&
										   member->node_id != view->primary_id);
}

/* Any promotion ranks above making room for a learner, and then the fewest live voters go.  Returns 0 if the step does neither. */
static uint32_t merit_of(const struct plan_view *view, const struct paxos_config *next, bool needs_room)
{
	uint32_t n_kept = 0;
	bool promotes = false;

	for (uint32_t i = 0; i < next->n_members; i++)
	{
		const struct paxos_member *member = &next->members[i];
		const struct paxos_member *before =
			&view->config->members[config_find(view->config, member->node_id)];

		n_kept += is_voter(member) && is_live_voter(view, member->node_id);
		promotes |= is_voter(member) && !is_voter(before);
	}
	if (promotes)
		return PAXOS_MAX_MEMBERS + n_kept;
	return needs_room && has_room(next) ? n_kept : 0;
}

/*
 * M34: the last resort in physical mode.  The old voters wait for a successor, but the successor may be waiting for them: for a place
 * in a full configuration, or because its zone would have too many votes (G11).  So try each subset of the pending changes, of
 * which there are at most 256.  That is safe only while the primary is live, because its copy is the one known to be usable.
 */
static bool change_some_voters(const struct plan_view *view, struct paxos_config *next)
{
	const struct paxos_config unchanged = *next;
	member_set pending = select_members(view, may_change_vote);
	bool needs_room = some_need_room(view, next);
	uint32_t best = 0;

	if (!view->needs_primary || !is_live_voter(view, view->primary_id) ||
		(view->patient && some_copy(view, next)))
		return false;
	/* Once a successor votes, it is the primary's turn. */
	if (!is_wanted_voter(view, view->primary_id) && select_members(view, is_successor) != 0)
		return false;
	if (!needs_room && select_members(view, is_promotable) == 0)
		return false;
	for (member_set subset = pending; subset != 0; subset = (subset - 1) & pending)
	{
		struct paxos_config tried = unchanged;
		uint32_t merit = change_voters(view, &tried, ~subset) ? merit_of(view, &tried, needs_room) : 0;

		if (merit <= best)
			continue;
		best = merit;
		*next = tried;
	}
	return best > 0;
}

bool plan_write_quorum_is_pending(const struct paxos_config *config, const struct declared_set *declared)
{
	return config->write_quorum != fit_write_quorum(config, declared->write_quorum);
}

/* G12 */
static bool change_write_quorum(const struct plan_view *view, struct paxos_config *next)
{
	struct paxos_config tried = *next;

	tried.write_quorum = fit_write_quorum(next, view->declared->write_quorum);
	if (tried.write_quorum == next->write_quorum || !is_acceptable(view, &tried))
		return false;
	*next = tried;
	snprintf(next->reason, sizeof(next->reason), "the write quorum is %u of %u", quorums_of(next).write,
			 n_voters(next));
	return true;
}

/* C5: who plans, if it stays; else the good voter with the highest preference. */
static void choose_leader(const struct plan_view *view, struct paxos_config *next)
{
	const struct paxos_member *self = find_member(next, view->leader_id);

	if (self != NULL && is_voter(self))
	{
		next->first_leader = view->leader_id;
		return;
	}
	for (uint32_t i = 0; i < next->n_members; i++)
	{
		const struct paxos_member *member = &next->members[i];

		if (is_voter(member) && plan_is_good(view, member) &&
			(next->first_leader == 0 ||
			 preference_outranks(view->declared, member->node_id, next->first_leader)))
			next->first_leader = member->node_id;
	}
}

/* G7: nothing changes but who leads. */
static bool hand_over(const struct plan_view *view, struct paxos_config *next, uint32_t node_id,
					  const char *what)
{
	const struct paxos_member *target = find_member(next, node_id);

	if (target == NULL || !is_voter(target) || !plan_is_good(view, target))
		return false;
	add_reason(next, node_id, what, "");
	next->first_leader = node_id;
	return true;
}

/* A leader that is asked to stay starts a new epoch too if it is outranked, because that is what overrides preferences (G9). */
static bool is_transfer_requested(const struct plan_view *view)
{
	const struct declared_set *declared = view->declared;

	return declared->leader_epoch == view->config->epoch &&
		   (declared->leader != view->leader_id ||
			preference_is_outranked(declared, view->config, view->leader_id));
}

/* A handover can end in an election, so one that nobody has asked for waits until an election could succeed. */
static bool change_leader(const struct plan_view *view, struct paxos_config *next)
{
	if (is_transfer_requested(view) && hand_over(view, next, view->declared->leader, "leads"))
		return true;
	return !view->outdated && slack(view, next) >= 0 &&
		   hand_over(view, next, view->preferred, PREFERENCE_REASON);
}

bool plan_step(const struct plan_view *view, struct paxos_config *next)
{
	*next = *view->config;
	memset(next->reason, 0, sizeof(next->reason));
	next->first_leader = 0;
	forget_leaving(view, next);
	if (!add_learners(view, next))
	{
		member_set held = select_members(view, awaits_primary);
		bool changed = change_voters(view, next, held) ||
					   change_voters(view, next, held | select_members(view, is_promotable)) ||
					   change_write_quorum(view, next) || change_some_voters(view, next);

		changed |= update_addresses(view, next);
		if (!changed && !change_leader(view, next))
			return false;
	}
	next->write_quorum = fit_write_quorum(next, next->write_quorum);
	if (next->first_leader == 0)
		choose_leader(view, next);
	return true;
}

/* ---------------------------------------------------------------- for people */

/* Why the leader does not give this member a vote, or take it away. */
static enum plan_wait wait_for_vote(const struct plan_view *view, int place)
{
	struct paxos_config next;

	if (view->outdated || plan_step(view, &next))
		return WAIT_STEP;
	next = *view->config;
	next.members[place].learner = !next.members[place].learner;
	if (!stays_available(view, &next))
		return WAIT_MAJORITY;
	if (!has_data_majority(view, &next))
		return WAIT_DATA;
	if (awaits_primary(view, &view->config->members[place]))
		return WAIT_PRIMARY;
	return weakens_zones(view, &next) ? WAIT_ZONES : WAIT_OTHERS;
}

static enum plan_wait wait_for_newcomer(const struct plan_view *view, uint32_t node_id)
{
	struct paxos_config next;

	if (find_newcomer(view, node_id) == NULL)
		return WAIT_CALL;
	return plan_step(view, &next) ? WAIT_STEP : WAIT_ROOM;
}

/* G10: a replica that is merely down or behind is no pending change. */
static bool awaits_first_copy(const struct plan_view *view, const struct paxos_member *member)
{
	const struct plan_server *server = plan_server_of(view, member);

	return server != NULL && (server->live || server->empty) && server->applied == 0;
}

enum plan_wait plan_wait(const struct plan_view *view, uint32_t node_id)
{
	int place = config_find(view->config, node_id);
	const struct paxos_member *member =
		config_keeps(view->config, node_id) ? &view->config->members[place] : NULL;

	if (!is_wanted(view, node_id))
		return member == NULL ? WAIT_NOTHING : wait_for_vote(view, place);
	if (member == NULL || is_lost(view, member))
		return wait_for_newcomer(view, node_id);
	if (is_voter(member) != is_wanted_voter(view, node_id))
		return is_voter(member) || plan_is_good(view, member) ? wait_for_vote(view, place) : WAIT_COPY;
	if (!is_voter(member) && awaits_first_copy(view, member))
		return WAIT_COPY;
	return new_address(view, member) == NULL ? WAIT_NOTHING : WAIT_STEP;
}
