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
	node->image.system_id = 0;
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

static bool is_intact(const struct node *node)
{
	const struct data *data = &node->data;

	return store_of(&world.control.config, node->id) == node->store && !data->is_rogue &&
		   !data->is_replaceable && !data->is_incomplete && data->system_id == world.control.system_id &&
		   lsn_of(data->needed) <= lsn_of(data->flushed) &&
		   !position_is_before(data->flushed->position, position_max(node->lost, floor_of(node)));
}

static bool is_enough(struct voter_set set, uint32_t intact, bool needs_majority)
{
	return 2 * (uint32_t) __builtin_popcount(set.places & intact) >= set.size + needs_majority;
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
		if (node != victim && node != world.cramped && node->store != 0 && is_intact(node))
		{
			intact |= 1u << control_place(control, node->id);
			intact_ids |= 1u << node->id;
		}
	return is_enough(control->voters, intact, needs_majority) &&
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
	struct wal_position end = position_of(data.flushed);
	bool is_shown = position_is_before(end, had) && !position_equals(had, notes.excused);

	if (!is_intact(node) || !may_damage(node, false) || !is_shown)
		return;
	TRACE(node, "is damaged");
	node->lost = position_max(position_of(node->data.written), had);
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
		has_peer |= sender->standby != NULL;
	if (has_peer && is_intact(node) && may_damage(node, false))
		node->data.is_incomplete = true;
}

static void promote_by_hand(struct node *node)
{
	if (node->server.life == 0 || node->server.term != 0 || !is_intact(node) || !may_damage(node, false))
		return;
	node->lost = position_of(node->data.written);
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
}

static void declare_members(struct node *victim)
{
	uint32_t declared = chance(50) ? world.declared ^ 2u << below(NODES) : below(1u << NODES) << 1;

	EACH_NODE (node)
		if (node->data.is_rogue || node->data.is_incomplete ||
			position_is_before(position_of(node->data.flushed), node->lost))
			if (store_of(&world.control.config, node->id) != 0 && !world.is_ruinous)
				return;
	if (declared == 0 || __builtin_popcount(declared) > 5 || has_lost_disk() || world.control.system_id == 0)
		return;
	EACH_NODE (node)
		if (((declared & ~world.declared) >> node->id & 1) != 0 &&
			store_of(&world.control.config, node->id) == 0)
			provision(node);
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
			  {"image", use_image, 60, DAMAGE | RUIN},
			  {"lost file", lose_file, 20, DAMAGE | RUIN},
			  {"rogue promotion", promote_by_hand, 10, RUIN},
			  {"lost disk", lose_disk, 10, RUIN},
			  {"new timeout", change_timeout, 100, LEASES},
			  {"transfer", request_transfer, 80, 0},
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
