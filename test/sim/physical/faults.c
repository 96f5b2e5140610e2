/*
 * faults.c - what happens to the machines, and what administrators ask for.
 */
#include "sim.h"

static uint32_t duration_ms(void)
{
	return below(world.timeout_ms << below(4));
}

/* A new machine, or a new disk under the old node ID. */
void provision(struct node *node)
{
	server_stop(node, 0);
	node->store = (uint32_t) ++world.last_id;
	node->data = data_of_new_system();
	node->notes = (struct notes){0};
	node->image.system_id = node->led_term = 0;
	node->has_stored = false;
	node->lost = node->acknowledged = (struct wal_position){0};
	node->base = world.nodes[0].base;
	node->learned_slot = node->base.slot;
}

/* ---------------------------------------------------------------- faults that lose nothing durable */

static void crash(struct node *node)
{
	server_stop(node, duration_ms());
}

static void stop_cleanly(struct node *node)
{
	if (node->server.life != 0)
		node->server.stop_ms = world.now_ms + 1 + below(1000);
}

static bool has_lost_disk(void)
{
	EACH_NODE (node)
		if (store_of(&world.control.config, node->id) != 0 &&
			store_of(&world.control.config, node->id) != node->store)
			return true;
	return false;
}

static void lose_power(struct node *node)
{
	struct data *data = &node->data;
	uint32_t n_unflushed = (uint32_t) (lsn_of(data->written) - lsn_of(data->flushed));

	data->written = wal_at(data->written, lsn_of(data->flushed) + below(n_unflushed + 1));
	flush_wal(node);
	node->notes.acknowledged = node->notes.synced;
	crash(node);
}

static void black_out(struct node *victim)
{
	EACH_NODE (node)
		if (node->store != 0)
			lose_power(node);
}

static void restart_worker(struct node *node)
{
	if (node->server.life == 0)
		return;
	node->server.origin = (struct control_origin){node->id, ++world.last_id, 0};
	node->server.is_in_flight = false;
}

static void stall(struct node *node)
{
	enum stall kind = below(STALLS);

	node->stalled_ms[kind] = world.now_ms + duration_ms();
	TRACE(node, "has stall %d until %" PRIu64, kind, node->stalled_ms[kind]);
}

/* A node that hears nothing of the log while its WAL flows, or the reverse, or neither. */
static void partition(struct node *victim)
{
	uint64_t until_ms = world.now_ms + duration_ms();
	uint32_t links = 1 + below(3);

	EACH_NODE (node)
	{
		bool is_cut = node == victim || chance(25);

		if ((links & 1) != 0)
			node->stalled_ms[STALL_WAL_LINK] = is_cut ? until_ms : 0;
		if ((links & 2) != 0)
			node->stalled_ms[STALL_LOG_LINK] = is_cut ? until_ms : 0;
	}
}

static void reset_connection(struct node *node)
{
	node->server.is_fencing = true;
	if (chance(50))
		node->stalled_ms[STALL_RECEIVE] = world.now_ms + duration_ms();
}

static void overflow_slot(struct node *node)
{
	node->data.oldest_lsn = lsn_of(node->data.checkpoint);
}

/* ---------------------------------------------------------------- damage */

static struct wal_position floor_of(const struct node *node)
{
	int place = control_place(&world.control, node->id);

	return place >= 0 ? world.control.nodes[place].floor : (struct wal_position){0};
}

static struct wal_position end_of(const struct data *data, const struct notes *notes)
{
	struct wal_position stored = position_of(notes->stored.last);

	return data->is_replaceable ? stored : position_max(position_of(data->flushed), stored);
}

static bool has_all_its_wal(const struct node *node)
{
	return !position_is_before(end_of(&node->data, &node->notes), position_max(node->lost, floor_of(node)));
}

/* A node that has begun to store WAL has given up its data. */
static bool has_sound_data(const struct node *node)
{
	const struct data *data = &node->data;

	return has_cluster_data(node) && !data->is_incomplete && !node->has_stored &&
		   !is_storing(&node->server) && lsn_of(data->needed) <= lsn_of(data->flushed) &&
		   !position_is_before(data->flushed->position, node->lost);
}

static bool is_intact(const struct node *node)
{
	return store_of(&world.control.config, node->id) == node->store && !node->data.is_rogue &&
		   has_all_its_wal(node) && (node->is_witness || has_sound_data(node));
}

/* Whether this node's data leads to all WAL that the nodes have stored.  It is for the rules to keep the WAL in between. */
static bool could_catch_up(const struct node *heir)
{
	Wal end = heir->data.written;
	bool may_grow = heir->server.term != 0 || heir->server.receiver > RECEIVER_PARKED;

	EACH_NODE (node)
	{
		Wal last = is_storing(&node->server) ? node->server.incoming.last : node->notes.stored.last;

		if (position_is_before(end->position, position_of(last)) &&
			(!wal_is_prefix(end, last) || (may_grow && heir->server.steward.term < last->position.timeline)))
			return false;
	}
	return true;
}

/* Stored WAL is of no use without a voter that has data to replay it on. */
static bool has_heir(const struct node *victim)
{
	const struct control *control = &world.control;

	EACH_NODE (node)
		if (node != victim && !node->is_witness && node->store != 0 && is_intact(node) &&
			(control_bit_of(control, node->id) & control->voters.places & control->next_voters.places) != 0 &&
			could_catch_up(node))
			return true;
	return false;
}

static bool is_enough(struct voter_set set, uint32_t intact, bool needs_majority)
{
	return 2 * (uint32_t) __builtin_popcount(set.places & intact) >= set.size + needs_majority;
}

/* Like a node that has yet to clone, a witness that has yet to store WAL cannot make up for another voter. */
static bool can_stand_in(const struct node *node)
{
	return is_intact(node) && (!node->is_witness || node->notes.stored.last != NULL);
}

/* Of every set of voters, present or planned, half must stay intact.  The log itself needs a majority of disks. */
static bool may_damage(const struct node *victim, bool loses_log)
{
	const struct control *control = &world.control;
	uint32_t planned = world.declared | (control->primary_id != 0 ? 1u << control->primary_id : 0);
	bool needs_majority = loses_log || has_lost_disk();
	uint32_t intact = 0;
	uint32_t intact_ids = 0;

	if (world.is_ruinous)
		return true;
	EACH_NODE (node)
		if (node != victim && node != world.cramped && node->store != 0 && can_stand_in(node))
		{
			intact |= 1u << control_place(control, node->id);
			intact_ids |= 1u << node->id;
		}
	return has_heir(victim) && is_enough(control->voters, intact, needs_majority) &&
		   is_enough(control->next_voters, intact, needs_majority) &&
		   is_enough(control_voters_of(control, &control->config), intact, needs_majority) &&
		   is_enough((struct voter_set){world.declared, __builtin_popcount(world.declared)}, intact_ids,
					 needs_majority) &&
		   is_enough((struct voter_set){planned, __builtin_popcount(planned)}, intact_ids, needs_majority);
}

/* No rule can cope with a loss that leaves no trace in the notes or in the published floor. */
static void replace_data(struct node *node, struct data data, struct notes notes)
{
	struct wal_position had = position_max(floor_of(node), notes.acknowledged);
	struct wal_position end = end_of(&data, &notes);
	bool is_shown = position_is_before(end, had) && !position_equals(had, notes.excused);

	if (!is_intact(node) || !may_damage(node, false) || !is_shown)
		return;
	TRACE(node, "is damaged");
	node->lost = position_max(position_max(position_of(node->data.written), node->acknowledged), had);
	node->data = data;
	node->notes = notes;
	node->notes.synced = notes.acknowledged;
	crash(node);
}

static void damage_wal(struct node *node)
{
	struct data data = node->data;
	struct notes notes = node->notes;
	uint32_t n_records = (uint32_t) (lsn_of(data.flushed) - lsn_of(data.checkpoint));

	if (n_records < 2)
		return;
	data.written = data.flushed = wal_at(data.flushed, lsn_of(data.checkpoint) + below(n_records - 1));
	/* The newest timeline's segment is gone, but not its history file. */
	if (lsn_of(node->data.flushed->fork) >= lsn_of(data.checkpoint) && chance(50))
		data.written = data.flushed = node->data.flushed->fork;
	if (chance(50))
		notes.acknowledged = notes.synced;
	replace_data(node, data, notes);
}

/* Once the floor covers all that the node has acknowledged, the loss needs no trace. */
static void damage_stored_wal(struct node *node)
{
	struct notes notes = node->notes;
	struct run *stored = &notes.stored;
	struct wal_position floor = floor_of(node);
	struct wal_position had;

	if (stored->last == NULL)
		return;
	stored->last = wal_at(stored->last,
						  lsn_of(stored->last) - 1 -
							  below(chance(50) ? 3 : (uint32_t) lsn_of(stored->last)) % lsn_of(stored->last));
	if (lsn_of(stored->last) < stored->first_lsn)
		*stored = (struct run){0};
	if (chance(50))
		notes.acknowledged = notes.synced;
	had = position_max(floor, notes.acknowledged);
	if (!may_damage(node, false) || (position_is_before(floor, node->acknowledged) &&
									 (!position_is_before(end_of(&node->data, &notes), had) ||
									  (position_equals(had, floor) && position_equals(had, notes.excused)))))
		return;
	TRACE(node, "loses stored WAL");
	node->lost = position_max(node->lost, position_max(node->acknowledged, had));
	notes.synced = notes.acknowledged;
	node->notes = notes;
	crash(node);
}

static void use_image(struct node *node)
{
	if (node->image.system_id != 0)
		replace_data(node, node->image, node->image_notes);
	if (!is_intact(node))
		return;
	node->image = node->data;
	node->image.written = node->image.flushed;
	node->image_notes = node->notes;
}

/* Only a comparison between the primary and a streaming standby finds that. */
static void lose_file(struct node *node)
{
	bool has_peer =
		node->server.steward.state == STEWARD_FOLLOWING && node->server.receiver == RECEIVER_STREAMING;

	EACH_SENDER (sender, &node->server)
		has_peer |= sender->standby != NULL && sender->standby->server.errand == ACTION_FOLLOW;
	if (has_peer && is_intact(node) && may_damage(node, false))
		node->data.is_incomplete = true;
}

static void promote_by_hand(struct node *node)
{
	if (node->server.life == 0 || node->server.term != 0 || !is_intact(node) || !may_damage(node, false))
		return;
	node->lost = position_max(node->lost, position_of(node->data.written));
	node->data.is_rogue = true;
	node->server.receiver = RECEIVER_ABSENT;
}

static void lose_disk(struct node *node)
{
	/* Until the first election, no rule can tell the seed's data from an empty database. */
	if ((world.declared >> node->id & 1) != 0 && world.control.system_id != 0 && may_damage(node, true))
		provision(node);
}

/* ---------------------------------------------------------------- administrators */

static void change_timeout(struct node *node)
{
	node->timeout_ms = world.timeout_ms / 2 << below(3);
	/* That lets commands with different timeouts be in flight together. */
	if (chance(50))
		restart_worker(node);
}

static void request_transfer(struct node *node)
{
	const struct paxos_config *config = &node->server.control.config;
	bool withdraws = node->server.control.transfer.successor != 0 || chance(10);

	if (node->server.life == 0)
		return;
	node->server.request =
		(struct control_command){.kind = CONTROL_TRANSFER, .report.term = node->server.control.term};
	if (!withdraws)
		node->server.request.transfer =
			(struct control_transfer){config->members[below(config->n_members)].node_id, CAUSE_REQUEST};
	if (world.has_pauses && chance(50))
		node->server.request.kind = chance(50) ? CONTROL_PAUSE : CONTROL_RESUME;
	else if (world.has_pauses && chance(70))
		node->server.request.transfer =
			(struct control_transfer){config->members[below(config->n_members)].node_id, CAUSE_FORCE};
}

/* The operator restarts a witness as a node that is to have data. */
static void convert_witness(struct node *node)
{
	if (!node->is_witness)
		return;
	node->is_witness = false;
	crash(node);
}

static void declare_members(struct node *victim)
{
	uint32_t declared = chance(50) ? world.declared ^ 2u << below(NODES) : below(1u << NODES) << 1;
	uint32_t newcomers = 0;
	uint32_t witnesses = 0;

	EACH_NODE (node)
		if (node->data.is_rogue || node->data.is_incomplete ||
			position_is_before(node->is_witness ? position_of(node->notes.stored.last)
												: position_of(node->data.flushed),
							   node->lost))
			if (store_of(&world.control.config, node->id) != 0 && !world.is_ruinous)
				return;
	if (declared == 0 || __builtin_popcount(declared) > 5 || has_lost_disk() || world.control.system_id == 0)
		return;
	EACH_NODE (node)
	{
		bool is_new = ((declared & ~world.declared) >> node->id & 1) != 0 &&
					  store_of(&world.control.config, node->id) == 0;

		newcomers |= (uint32_t) is_new << node->id;
		witnesses |= (uint32_t) (is_new ? world.has_witnesses && chance(40) : node->is_witness) << node->id;
	}
	if (2 * __builtin_popcount(declared & witnesses) >= __builtin_popcount(declared))
		return;
	EACH_NODE (node)
		if ((newcomers >> node->id & 1) != 0)
		{
			provision(node);
			node->is_witness = (witnesses >> node->id & 1) != 0;
		}
	world.declared = declared;
	TRACE(NULL, "declared IDs %x", declared);
}

/* A theme leaves out all other faults, so that its own coincide often. */
enum theme
{
	LEASES = 1 << 0,
	DAMAGE = 1 << 1,
	SPLITS = 1 << 2,
	RUIN = 1 << 3 /* more damage than the cluster tolerates */
};

static const struct fault
{
	const char *name;
	void (*inject)(struct node *node);
	uint32_t percent;
	uint32_t themes;
} faults[] = {{"crash", crash, 60, DAMAGE | SPLITS | RUIN},
			  {"clean stop", stop_cleanly, 20, 0},
			  {"power loss", lose_power, 40, DAMAGE | RUIN},
			  {"blackout", black_out, 10, 0},
			  {"worker restart", restart_worker, 60, LEASES},
			  {"stall", stall, 100, LEASES | DAMAGE | SPLITS | RUIN},
			  {"stall", stall, 100, 0},
			  {"partition", partition, 100, LEASES | DAMAGE | SPLITS | RUIN},
			  {"connection reset", reset_connection, 100, SPLITS},
			  {"slot overflow", overflow_slot, 10, 0},
			  {"WAL damage", damage_wal, 100, DAMAGE | RUIN},
			  {"damage to stored WAL", damage_stored_wal, 40, DAMAGE | RUIN},
			  {"image", use_image, 60, DAMAGE | RUIN},
			  {"lost file", lose_file, 20, DAMAGE | RUIN},
			  {"rogue promotion", promote_by_hand, 10, RUIN},
			  {"lost disk", lose_disk, 10, RUIN},
			  {"new timeout", change_timeout, 100, LEASES},
			  {"transfer", request_transfer, 80, 0},
			  {"conversion", convert_witness, 10, SPLITS | RUIN},
			  {"new members", declare_members, 30, RUIN}};

#define N_FAULTS (sizeof(faults) / sizeof(faults[0]))

void choose_faults(void)
{
	uint32_t theme = chance(50) ? 1u << below(4) : 0;
	uint32_t percent = chance(50) ? 50 : 75;

	world.is_ruinous = theme == RUIN;
	for (uint32_t i = 0; i < N_FAULTS; i++)
		if (theme != 0 ? (faults[i].themes & theme) != 0 : chance(percent))
			world.faults |= 1u << i;
}

/* Without a victim, it prefers the primary. */
void inject_fault(struct node *victim)
{
	uint32_t kind = below(N_FAULTS);
	const struct control *control = &world.control;

	if (victim == NULL)
		victim = node_of(control->primary_id != 0 && chance(40)
							 ? control->primary_id
							 : control->config.members[below(control->config.n_members)].node_id);
	if ((world.faults >> kind & 1) == 0 || !chance(faults[kind].percent))
		return;
	TRACE(victim, "fault: %s", faults[kind].name);
	faults[kind].inject(victim);
}
