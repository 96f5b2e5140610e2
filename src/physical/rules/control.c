/*
 * control.c - folds the commands of physical mode: reports, elections, changes of the WAL voters, and transfers.
 */
#include "physical/rules/control.h"

#include "paxos/formation.h"

/* Term 1 stands for "no primary yet" in a node's view, and timeline 1 is always in use. */
#define FIRST_TERM 2

bool position_is_in_history(struct wal_position position, const struct wal_position *ends, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++)
		if (ends[i].timeline == position.timeline)
			return position.lsn <= ends[i].lsn;
	return false;
}

/* ---------------------------------------------------------------- members and voters */

int control_place(const struct control *control, uint32_t node_id)
{
	return config_keeps(&control->config, node_id) ? config_find(&control->config, node_id) : -1;
}

uint32_t control_bit_of(const struct control *control, uint32_t node_id)
{
	int place = control_place(control, node_id);

	return place >= 0 ? 1u << place : 0;
}

/* F1: a new disk under an old node ID is another voter. */
static int find_member(const struct paxos_config *config, const struct paxos_member *member)
{
	int place = config_find(config, member->node_id);

	return place >= 0 && paxos_id_equal(&config->members[place].store_id, &member->store_id) ? place : -1;
}

struct voter_set control_voters_of(const struct control *control, const struct paxos_config *config)
{
	struct voter_set set = {0};

	for (uint32_t i = 0; i < config->n_members; i++)
	{
		int place = find_member(&control->config, &config->members[i]);

		if (config->members[i].learner)
			continue;
		set.size++;
		if (place >= 0)
			set.places |= 1u << place;
	}
	return set;
}

bool voters_have_majority(struct voter_set set, uint32_t places)
{
	return 2 * (uint32_t) __builtin_popcount(set.places & places) > set.size;
}

bool control_voters_are_changing(const struct control *control)
{
	return control->voters.places != control->next_voters.places ||
		   control->voters.size != control->next_voters.size;
}

bool control_has_report_of(const struct control *control, int place, uint64_t life)
{
	return place >= 0 && control->nodes[place].report.life == life;
}

bool control_has_flag(const struct control *control, int place, enum report_flag flag)
{
	const struct control_report *report = &control->nodes[place].report;

	return report->term == control->term && (report->flags & flag) != 0;
}

uint64_t control_primary_lsn(const struct control *control)
{
	int place = control_place(control, control->primary_id);

	return place >= 0 ? control->nodes[place].report.position.lsn : 0;
}

/* The places of the members whose last report, of whatever term, has any of these flags. */
static uint32_t last_reported(const struct control *control, uint32_t flags)
{
	uint32_t places = 0;

	for (uint32_t i = 0; i < control->config.n_members; i++)
		places |= (uint32_t) ((control->nodes[i].report.flags & flags) != 0) << i;
	return places;
}

uint32_t control_witnesses(const struct control *control)
{
	return last_reported(control, REPORT_IS_WITNESS);
}

static bool is_quorum(const struct control *control, uint32_t places)
{
	return voters_have_majority(control->voters, places) &&
		   voters_have_majority(control->next_voters, places);
}

/*
 * How far that member is known to have had the primary's history.  A position on an earlier timeline may be beyond a fork, but keep_lsn is
 * lowered to each fork (U19).  A standby's result does not fall when it restarts or is lost, because a witness may then be the only way on.
 */
static uint64_t held_lsn(const struct control *control, uint32_t place, bool as_data)
{
	const struct control_node *node = &control->nodes[place];

	if (node->floor.timeline == control->term &&
		(!as_data || control->config.members[place].node_id == control->primary_id))
		return node->floor.lsn;
	return (node->report.flags & REPORT_HAS_JOINED) != 0 ? node->report.keep_lsn : 0;
}

uint64_t control_majority_lsn(const struct control *control, bool as_data)
{
	uint64_t highest = 0;

	for (uint32_t i = 0; i < control->config.n_members; i++)
	{
		uint64_t lsn = held_lsn(control, i, as_data);
		uint32_t places = 0;

		for (uint32_t j = 0; j < control->config.n_members; j++)
			places |= (uint32_t) (held_lsn(control, j, as_data) >= lsn) << j;
		if (lsn > highest && is_quorum(control, places))
			highest = lsn;
	}
	return highest;
}

uint64_t control_keep_lsn(const struct control *control)
{
	uint32_t witnesses = control_witnesses(control);
	uint64_t skipped_lsn = witnesses != 0 ? control_majority_lsn(control, true) : 0;
	uint64_t oldest = control->archived_lsn;

	for (uint32_t i = 0; i < control->config.n_members; i++)
	{
		uint64_t lsn = control->nodes[i].report.keep_lsn;

		/* U48: a witness that has been away skips what a majority has as data. */
		if ((witnesses >> i & 1) != 0 && lsn < skipped_lsn)
			lsn = skipped_lsn;
		if (lsn != 0 && (oldest == 0 || lsn < oldest))
			oldest = lsn;
	}
	return oldest;
}

bool control_lacks_room(const struct control *control, uint32_t senders)
{
	uint32_t active = senders | control_bit_of(control, control->primary_id);
	uint32_t cramped = active & last_reported(control, REPORT_IS_OUT_OF_ROOM);

	return cramped != 0 && !voters_have_majority(control->next_voters, active & ~cramped);
}

void control_init(struct control *control, const struct paxos_config *config)
{
	memset(control, 0, sizeof(*control));
	control->slot = control->durable_slot = config->base.slot;
	control->config = *config;
	control->term = FIRST_TERM;
	control->generation = 1;
	control->voters = control->next_voters = control_voters_of(control, config);
}

void control_reconfigure(struct control *control, const struct paxos_config *config)
{
	struct control_node nodes[PAXOS_MAX_MEMBERS] = {0};
	uint32_t voters = 0;
	uint32_t next_voters = 0;

	for (uint32_t i = 0; i < config->n_members; i++)
	{
		int place = find_member(&control->config, &config->members[i]);

		if (place < 0 || config->members[i].leaving)
			continue;
		nodes[i] = control->nodes[place];
		voters |= (control->voters.places >> place & 1) << i;
		next_voters |= (control->next_voters.places >> place & 1) << i;
	}
	memcpy(control->nodes, nodes, sizeof(nodes));
	control->voters.places = voters;
	control->next_voters.places = next_voters;
	control->config = *config;
}

/* ---------------------------------------------------------------- reports */

static void renew(struct control *control, const struct control_renewal *renewal)
{
	control->renewal_slot = control->slot;
	control->renewal = *renewal;
	if (renewal->generation != control->generation)
		return;
	/* U10, U11: a majority of the next voters has all that was ever acknowledged, so elections need the old ones no longer. */
	control->is_established = true;
	control->voters = control->next_voters;
	control->archived_lsn = renewal->archived_lsn;
	if (renewal->durable_slot > control->durable_slot)
		control->durable_slot = renewal->durable_slot;
}

static void take_report(struct control *control, int place, const struct control_command *command)
{
	const struct control_report *report = &command->report;
	struct control_node *node = &control->nodes[place];
	uint64_t keep_lsn = node->report.keep_lsn;
	uint32_t joined = node->report.flags & REPORT_HAS_JOINED;
	bool has_our_data = control->system_id != 0 && report->system_id == control->system_id;

	/* U19: a node without data is about to clone, and will then need the WAL from about here on. */
	if (has_our_data && report->keep_lsn != 0 && report->term == control->term)
	{
		keep_lsn = report->keep_lsn;
		joined = (report->flags & REPORT_IS_WITNESS) == 0 ? REPORT_HAS_JOINED : 0;
	}
	else if (keep_lsn == 0)
		keep_lsn = control_keep_lsn(control);
	node->report = *report;
	node->report.keep_lsn = keep_lsn;
	node->report.flags |= joined;
	if (has_our_data)
		node->floor = position_max(node->floor, report->position);
	if (control_has_flag(control, place, REPORT_VOTES))
		node->voted_term = control->term;
	/* U50: a winner that relied on this vote would lack the WAL that the node goes on to fetch. */
	if (control_has_flag(control, place, REPORT_FETCHES))
		node->voted_term = 0;
	if (control_has_flag(control, place, REPORT_RENEWS) && report->life == control->primary_life &&
		control->config.members[place].node_id == control->primary_id)
		renew(control, &command->renewal);
}

/* ---------------------------------------------------------------- elections */

/* U20: the first election decides whose data the cluster keeps, so every other voter must have been marked as replaceable. */
static bool is_only_seed(const struct control *control, int place)
{
	for (int i = 0; i < (int) control->config.n_members; i++)
		if (i != place && (control->voters.places >> i & 1) != 0 &&
			!control_has_flag(control, i, REPORT_IS_REPLACEABLE))
			return false;
	return true;
}

static bool is_candidate(const struct control *control, int place)
{
	return control_has_flag(control, place, REPORT_IS_CANDIDATE) &&
		   ((control->voters.places | control->next_voters.places) >> place & 1) != 0;
}

/* Returns the nodes whose votes the candidate has, or none if it cannot be the primary. */
static uint32_t find_supporters(const struct control *control, int place)
{
	const struct control_report *report = &control->nodes[place].report;
	uint32_t supporters = 0;

	if (!is_candidate(control, place) || report->system_id != control->system_id ||
		report->position.timeline >= control->term)
		return 0;
	for (int i = 0; i < (int) control->config.n_members; i++)
		if (control->nodes[i].voted_term == control->term &&
			!position_is_before(report->position, control->nodes[i].floor))
			supporters |= 1u << i;
	return (supporters >> place & 1) != 0 ? supporters : 0;
}

/* Half of the voters have a node in common with any majority that has acknowledged a commit. */
static bool is_half(const struct control *control, uint32_t places)
{
	return 2 * (uint32_t) __builtin_popcount(control->voters.places & places) >= control->voters.size &&
		   2 * (uint32_t) __builtin_popcount(control->next_voters.places & places) >=
			   control->next_voters.size;
}

static bool has_unusable_data(const struct control *control, int place)
{
	return control_has_flag(control, place, REPORT_IS_DAMAGED) ||
		   (control_has_flag(control, place, REPORT_VOTES) && !is_candidate(control, place));
}

/* With two or four voters, damage to half of them would block all elections.  The other half then has all that was acknowledged. */
static bool wins_despite_damage(const struct control *control, int place)
{
	uint32_t supporters = find_supporters(control, place);
	uint32_t others = (control->voters.places | control->next_voters.places) & ~supporters;

	for (int i = 0; i < (int) control->config.n_members; i++)
		if ((others >> i & 1) != 0 && !has_unusable_data(control, i))
			return false;
	return is_half(control, supporters);
}

/* U55 */
static bool is_held_back(const struct control *control, int place)
{
	uint32_t node_id = control->config.members[place].node_id;

	return control->is_paused && node_id != control->former_id && node_id != control->transfer.successor;
}

bool control_can_win(const struct control *control, int place)
{
	if (control->primary_id != 0 || !is_candidate(control, place) || is_held_back(control, place))
		return false;
	if (control->system_id == 0)
		return is_only_seed(control, place);
	return is_quorum(control, find_supporters(control, place)) || wins_despite_damage(control, place);
}

static void claim(struct control *control, int place, const struct control_command *command)
{
	struct control_node *node = &control->nodes[place];

	if (!control_can_win(control, place) || command->report.life != node->report.life)
		return;
	/* The data that seeds the cluster may have a history of its own. */
	if (control->system_id == 0 && control->term <= node->report.position.timeline)
		control->term = (uint64_t) node->report.position.timeline + 1;
	CONTROL_ASSERT(node->report.position.timeline < control->term);
	control->system_id = node->report.system_id;
	control->primary_id = control->config.members[place].node_id;
	control->primary_life = node->report.life;
	control->fork = node->floor = node->report.position;
	/* U19: positions beyond the fork no longer count, because a clone can need the WAL from there on. */
	for (uint32_t i = 0; i < control->config.n_members && command->report.keep_lsn != 0; i++)
		if (control->nodes[i].report.keep_lsn > command->report.keep_lsn)
			control->nodes[i].report.keep_lsn = command->report.keep_lsn;
	control->renewal_slot = control->slot;
	control->renewal = (struct control_renewal){.timeout_ms = command->renewal.timeout_ms};
	control->is_pinned =
		(control->transfer.cause == CAUSE_REQUEST || control->transfer.cause == CAUSE_FORCE) &&
		control->transfer.successor == control->primary_id;
	control->transfer = (struct control_transfer){0};
}

bool control_may_depose(const struct control *control)
{
	return !control->is_paused || control->transfer.cause == CAUSE_FORCE;
}

static void depose(struct control *control, uint32_t node_id, const struct control_command *command)
{
	uint64_t slot = command->slot;
	bool is_transfer = node_id == control->primary_id && slot != 0;

	if (control->primary_id == 0)
		return;
	/* U13: a later renewal has given the primary a lease that this node has not waited out. */
	if (node_id != control->primary_id && (slot != control->renewal_slot || !control_may_depose(control)))
		return;
	if (is_transfer && (control->transfer.successor == 0 || slot != control->transfer_slot))
		return;
	control->term++;
	control->former_id = control->primary_id;
	control->former_shuts_down = (command->report.flags & REPORT_SHUTS_DOWN) != 0;
	control->former_restarts = node_id == control->primary_id && !control->former_shuts_down;
	control->primary_id = 0;
	control->is_established = false;
}

/* ---------------------------------------------------------------- voters and transfers */

static void announce(struct control *control, uint32_t node_id, const struct control_command *command)
{
	if (node_id != control->primary_id || !control->is_established || control_voters_are_changing(control) ||
		command->epoch != control->config.epoch || command->generation != control->generation ||
		command->voters == 0 || command->voters >> control->config.n_members != 0)
		return;
	control->next_voters =
		(struct voter_set){command->voters, (uint32_t) __builtin_popcount(command->voters)};
	control->generation++;
}

static void request_transfer(struct control *control, uint32_t node_id, struct control_transfer transfer)
{
	if (control->primary_id == 0 && transfer.cause != CAUSE_FORCE)
		return;
	if (transfer.successor == 0)
	{
		if (node_id == control->requester_id || node_id == control->primary_id)
			control->transfer = transfer;
	}
	else if (transfer.successor == control->primary_id)
		control->is_pinned = true;
	else if (control->transfer.successor == 0 || transfer.cause == CAUSE_FORCE)
	{
		control->transfer = transfer;
		control->transfer_slot = control->slot;
		control->requester_id = node_id;
	}
}

void control_apply(struct control *control, struct control_origin origin,
				   const struct control_command *command)
{
	int place = control_place(control, origin.node_id);
	struct control_node *node = place >= 0 ? &control->nodes[place] : NULL;

	/* X3: the log can hold a command twice, and an old copy after a newer command. */
	if (node == NULL || origin.session < node->session ||
		(origin.session == node->session && origin.number <= node->number))
		return;
	node->session = origin.session;
	node->number = origin.number;
	if (command->kind == CONTROL_REPORT)
		take_report(control, place, command);
	else if (command->kind == CONTROL_PAUSE || command->kind == CONTROL_RESUME)
		control->is_paused = command->kind == CONTROL_PAUSE;
	else if (command->report.term != control->term)
		return;
	else if (command->kind == CONTROL_CLAIM)
		claim(control, place, command);
	else if (command->kind == CONTROL_DEPOSE)
		depose(control, origin.node_id, command);
	else if (command->kind == CONTROL_ANNOUNCE)
		announce(control, origin.node_id, command);
	else if (command->kind == CONTROL_TRANSFER)
		request_transfer(control, origin.node_id, command->transfer);
	CONTROL_ASSERT(!control->is_established || control->primary_id != 0);
	CONTROL_ASSERT(control->voters.size > 0 && control->next_voters.size > 0);
}
