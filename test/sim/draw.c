/*
 * draw.c - what a seed draws: the cluster, its load, and which faults are frequent.
 *
 * What comes later draws from a stream of its own: seeds without it stay what they were.
 */
#include "sim.h"

#include <string.h>

#define LONG_CHAOS_MS 60000
#define FAR_WINDOW_BYTES (32u << 10)
/* This stream selects none of the kept seeds that are older than the theme, so they keep their meaning. */
#define STREAM_RACES 2000096

static uint32_t draw_n_nodes(struct rng *r)
{
	uint64_t die = rng_below(r, 100);

	if (die < 12)
		return 1;
	if (die < 72)
		return 3;
	return die < 92 ? 5 : 7;
}

/* A few seeds are about one thing that needs more than a fault now and then. */
static void draw_themes(struct rng *r, struct sim_config *c)
{
	if (rng_chance(r, 30) && c->n_nodes <= 5)
	{
		/* A shape of connectivity for minutes. */
		c->chaos_ms = rng_between(r, LONG_CHAOS_MS / 1000, 240) * 1000;
		c->fault_gap_ms = (uint32_t) rng_between(r, 2000, 20000);
		c->fault_weights[FAULT_GRAPH] = 20;
		c->think_us = 400000;
	}
	else if (rng_chance(r, 40))
	{
		/* Old copies of a log come to life among peers that know better (X1). */
		for (int i = 0; i < FAULTS; i++)
			c->fault_weights[i] /= 4;
		c->fault_weights[FAULT_RESTORE] = c->fault_weights[FAULT_CLONE] = 10;
	}
	else if (rng_chance(r, 70))
	{
		/* Only doubtful copies are left (D8): what a sync covers is many sectors, some of which are lost. */
		c->power_storms = true;
		c->fault_gap_ms = c->election_timeout_ms * 4;
		c->fault_weights[FAULT_ALL_LOSE_POWER] = 60;
		c->value_bytes = c->value_bytes < 512 ? 512 : c->value_bytes;
		c->window_bytes = c->window_bytes < 8192 ? 8192 : c->window_bytes;
		c->n_clients = SIM_CLIENTS;
		c->think_us = 10000;
		c->sync_us = c->sync_us < 10000 ? 10000 : c->sync_us;
	}
}

/* Each kind of fault is absent, rare or frequent, so that rare combinations are common somewhere. */
static void draw_faults(struct rng *r, struct sim_config *c)
{
	static const uint32_t weights[] = {0, 0, 1, 4, 10};

	for (size_t i = 0; i <= FAULT_LEADER; i++)
		c->fault_weights[i] = weights[rng_below(r, 5)];
	c->chaos_ms = c->election_timeout_ms * rng_between(r, 8, 40);
	c->fault_gap_ms = rng_chance(r, 50)
						  ? 0
						  : (uint32_t) rng_between(r, c->election_timeout_ms / 4, c->election_timeout_ms * 4);
	c->fault_weights[FAULT_ALL_LOSE_POWER]++;
	/* What can't be undone is for few seeds: the rest of such a one has fewer nodes. */
	for (int i = FAULT_WIPE; i <= FAULT_CLONE; i++)
		c->fault_weights[i] = rng_chance(r, 150) ? 1 + (uint32_t) rng_below(r, 6) : 0;
	c->core_checks_runs = rng_chance(r, 300);
	c->rot_anywhere = rng_chance(r, 80);
	if (c->rot_anywhere)
		c->fault_weights[FAULT_ROT] = 10;
	c->crash_in_call = (uint32_t) rng_below(r, 4) * 250;
	draw_themes(r, c);
	c->final = rng_chance(r, 600) ? FINAL_WHOLE : (enum final_shape) rng_below(r, FINAL_SHAPES);
}

static void draw_times(struct rng *r, struct sim_config *c)
{
	uint32_t round_us;

	c->election_timeout_ms = (uint32_t) rng_between(r, 150, 1000);
	c->heartbeat_ms = c->election_timeout_ms / (uint32_t) rng_between(r, 8, 12);
	round_us = c->election_timeout_ms * 1000 / 5;
	/* E1: a round exceeds the slowest round trip. */
	c->delay_us = (uint32_t) rng_skewed(r, 100, round_us / 4);
	c->sync_us = (uint32_t) rng_skewed(r, 50, 20000);
	c->tell_us = rng_chance(r, 500) ? 0 : (uint32_t) rng_skewed(r, 1, 5000);
	c->send_us = rng_chance(r, 500) ? 0 : (uint32_t) rng_skewed(r, 1, 3000);
	c->apply_us = (uint32_t) rng_skewed(r, 10, 20000);
	c->apply_batch = (uint32_t) rng_skewed(r, 1, 64);
	c->think_us = (uint32_t) rng_skewed(r, 10000, 400000);
	c->deadline_ms = (uint32_t) rng_between(r, c->election_timeout_ms / 2, c->election_timeout_ms * 5);
}

/* A6: above the sum of all windows, in which one command of any size may always be in flight. */
static void draw_unapplied(struct sim_config *c)
{
	c->unapplied_bytes_max =
		(c->window_bytes + (SIM_BATCH_KEYS + 1) * (uint64_t) c->big_value_bytes) * (c->n_nodes + 2);
	if (!c->tight_apply)
		c->unapplied_bytes_max *= 64;
}

static void draw_first(struct rng *r, struct sim_config *c)
{
	memset(c, 0, sizeof(*c));
	c->n_nodes = draw_n_nodes(r);
	c->n_clients = (uint32_t) rng_between(r, 1, SIM_CLIENTS);
	draw_times(r, c);
	c->priorities = rng_chance(r, 300);
	c->window_bytes = 512u << rng_below(r, 8);
	c->segment_bytes = (64u << 10) << rng_below(r, 3);
	c->cache_bytes = rng_chance(r, 300) ? 1024 : 1u << 20;
	c->min_free_segments = rng_below(r, 3);
	c->lossy = rng_chance(r, 400);
	if (c->lossy)
	{
		c->drop = rng_chance(r, 300) ? 0 : (uint32_t) rng_skewed(r, 1, 200);
		if (rng_chance(r, 100))
			c->drop = 500;
		c->duplicate = rng_chance(r, 300) ? 0 : (uint32_t) rng_skewed(r, 1, 200);
		c->late = rng_chance(r, 300) ? 0 : (uint32_t) rng_skewed(r, 1, 100);
	}
	c->value_bytes = 8u << rng_below(r, 8);
	c->big_value_bytes = rng_chance(r, 800) ? c->value_bytes : (uint32_t) rng_between(r, 4096, 80000);
	c->tight_apply = rng_chance(r, 100);
	c->read_share = (uint32_t) rng_below(r, 700);
	c->id_share = rng_chance(r, 400) ? (uint32_t) rng_below(r, 500) : 0;
	c->condition_share = rng_chance(r, 500) ? (uint32_t) rng_below(r, 500) : 0;
	c->ids_kept = (uint32_t) rng_skewed(r, 2, SIM_IDS);
	c->closed_kept = (uint32_t) rng_between(r, 1, SIM_CLOSED);
	draw_faults(r, c);
	draw_unapplied(c);
}

/* The cluster forms under wipes (F2 to F4).  A stream of its own: the other seeds stay what they were. */
static void draw_early_faults(uint64_t seed, struct sim_config *c)
{
	struct rng r;

	rng_seed(&r, seed, 3);
	if (!rng_chance(&r, 30) || c->fault_gap_ms == 0)
		return;
	c->early_faults = true;
	c->fault_weights[FAULT_WIPE] = 20;
}

/*
 * How much of its log a node keeps, and what becomes of databases and of snapshots: the same for a seed's other draws,
 * whatever is drawn here.
 */
static void draw_trimming(uint64_t seed, struct sim_config *c)
{
	static const uint32_t weights[] = {0, 0, 1, 4};
	struct rng r;

	rng_seed(&r, seed, 4);
	c->chunk_rows = (uint32_t) rng_skewed(&r, 1, SIM_ROWS);
	c->spoiled_chunks = rng_chance(&r, 300) ? (uint32_t) rng_between(&r, 1, 50) : 0;
	c->snapshot_faults = 40 * (uint32_t) rng_below(&r, 4);
	c->fault_weights[FAULT_DATABASE] = weights[rng_below(&r, 4)];
	if (c->rot_anywhere || c->n_nodes < 3)
		c->fault_weights[FAULT_DATABASE] = 0;
	if (rng_chance(&r, 450))
		return;
	c->trim_us = (uint32_t) rng_skewed(&r, 1000, 500000);
	/* Where chaos lasts for minutes, trims many times a millisecond would be most of what a run may take. */
	if (c->chaos_ms >= LONG_CHAOS_MS && c->trim_us < c->chaos_ms / 20)
		c->trim_us = (uint32_t) (c->chaos_ms / 20);
	c->retain_slots = rng_chance(&r, 700);
	c->retention_slots = rng_chance(&r, 300) ? 0 : rng_skewed(&r, 0, 400);
	c->segment_bytes = (32u << 10) << rng_below(&r, 3);
	c->retention_bytes = c->segment_bytes * rng_below(&r, 4);
	c->trim_files_max = (uint32_t) rng_below(&r, 3);
}

/* ---------------------------------------------------------------- drawn since, each from a stream of its own */

/*
 * As between regions: a message always takes about as long, and a round trip several heartbeat intervals, or even longer
 * than a round (E1).
 */
static void draw_far_links(struct rng *r, struct sim_config *c)
{
	uint32_t round_us = c->election_timeout_ms * 200;

	c->themes |= THEME_FAR;
	c->delay_us = (uint32_t) rng_skewed(r, 100, round_us / 20);
	c->send_us = rng_chance(r, 500) ? 0 : (uint32_t) rng_skewed(r, 1, round_us / 50);
	c->link_us = (uint32_t) rng_between(r, round_us / 8, round_us * 7 / 10);
	c->far_nodes = rng_chance(r, 700) ? ~0u : 2u << rng_below(r, c->n_nodes);
	if (c->window_bytes < FAR_WINDOW_BYTES) /* less would take minutes for what a moment brings */
		c->window_bytes = FAR_WINDOW_BYTES;
	c->heartbeat_ms = 5 + (uint32_t) rng_between(r, c->link_us / 4000, c->link_us / 1500);
}

/* Reads of all levels side by side at whoever leads, while another takes over. */
static void draw_deposed(struct rng *r, struct sim_config *c)
{
	c->themes |= THEME_DEPOSED;
	for (int i = 0; i < FAULTS; i++)
		c->fault_weights[i] /= 4;
	c->fault_weights[FAULT_LEADER] = 20;
	c->fault_weights[FAULT_SHAPE] = 20; /* around the leader, too */
	c->fault_gap_ms = c->election_timeout_ms * 3;
	c->n_clients = SIM_CLIENTS;
	c->loyal = true;
	c->read_share = 200;
	c->leader_share = (uint32_t) rng_between(r, 950, 995);
	c->think_us = (uint32_t) rng_between(r, 10000, 50000);
	c->send_us = (uint32_t) rng_between(r, 1000, 10000);
	c->election_timeout_ms = (uint32_t) rng_between(r, 500, 1000);
	c->heartbeat_ms = c->election_timeout_ms / 10;
	c->deadline_ms = c->election_timeout_ms * 4;
}

/* Whoever was away is sent many segments, in many messages, while all go on trimming. */
static void draw_long_transfers(struct rng *r, struct sim_config *c)
{
	c->themes |= THEME_LONG;
	c->window_bytes = 512u << rng_below(r, 6);
	c->value_bytes = c->big_value_bytes = 1024u << rng_below(r, 4);
	c->segment_bytes = 32u << 10;
	c->cache_bytes = 1024;
	c->n_clients = SIM_CLIENTS;
	c->think_us = (uint32_t) rng_between(r, 1000, 50000);
	c->trim_us = (uint32_t) rng_skewed(r, 1000, 50000);
	c->retain_slots = true;
	c->retention_slots = rng_chance(r, 500) ? 0 : rng_skewed(r, 0, 100);
	c->fault_weights[FAULT_LEADER] = c->fault_weights[FAULT_ISOLATE] = 10;
	c->fault_weights[FAULT_FREEZE] = c->fault_weights[FAULT_APPLY_STALLS] = 10;
	if (rng_chance(r, 500))
		draw_far_links(r, c);
	if (rng_chance(r, 500))
	{
		c->lossy = true;
		c->old_news = (uint32_t) rng_between(r, 200, 900);
		c->apply_us = 500;
		c->trim_us = 2000;
	}
}

/* Two bad places in one log, one of them among its markers; on two nodes at a time, where there are five. */
static void draw_two_spots(struct rng *r, struct sim_config *c)
{
	c->themes |= THEME_SPOTS;
	c->rot_twice = true;
	c->fault_weights[FAULT_ROT] = 20;
	c->fault_weights[FAULT_LEADER] = c->fault_weights[FAULT_ISOLATE] = 10;
	c->fault_gap_ms = c->election_timeout_ms * 2;
	c->think_us = (uint32_t) rng_between(r, 20000, 200000);
	if (rng_chance(r, 800))
		c->n_nodes = 5;
}

/* Commands larger than a window, a segment and a message of a Sync; few, for each is copied everywhere. */
static void draw_large_values(struct rng *r, struct sim_config *c)
{
	c->themes |= THEME_LARGE;
	c->big_value_bytes = (uint32_t) rng_skewed(r, 80000, SIM_VALUE_MAX);
	c->think_us = (uint32_t) rng_between(r, 50000, 400000);
}

static void draw_theme(uint64_t seed, struct sim_config *c)
{
	struct rng r;
	uint64_t die;

	rng_seed(&r, seed, 5);
	die = rng_below(&r, 1000);
	if (c->n_nodes < 3 || c->chaos_ms >= LONG_CHAOS_MS)
		return;
	if (die < 30)
		draw_far_links(&r, c);
	else if (die < 60)
		draw_deposed(&r, c);
	else if (die < 100)
		draw_long_transfers(&r, c);
	else if (die < 130 && !c->rot_anywhere && !c->power_storms)
		draw_two_spots(&r, c);
	else if (die < 138)
		draw_large_values(&r, c);
}

/* Even numbers of voters, and learners. */
static void draw_members(uint64_t seed, struct sim_config *c)
{
	struct rng r;

	rng_seed(&r, seed, 6);
	if (rng_chance(&r, 40))
	{
		c->themes |= THEME_MEMBERS;
		c->n_nodes = 2 * (uint32_t) rng_between(&r, 1, 3);
	}
	if (c->n_nodes > 1 && rng_chance(&r, 40))
	{
		c->themes |= THEME_MEMBERS;
		c->n_learners = (uint32_t) rng_between(&r, 1, c->n_nodes / 2);
	}
	if (c->n_nodes < 3)
		c->fault_weights[FAULT_DATABASE] = 0;
}

/* Starts that die, and what of the disk nobody asked for in a long time. */
static void draw_host(uint64_t seed, struct sim_config *c)
{
	struct rng r;

	rng_seed(&r, seed, 8);
	if (rng_chance(&r, 60))
	{
		c->themes |= THEME_STARTS;
		c->start_dies = (uint32_t) rng_between(&r, 100, 700);
		c->fault_weights[FAULT_PROCESS_DIES] = 20;
		c->min_free_segments = 1 + rng_below(&r, 2);
		c->sync_us = (uint32_t) rng_between(&r, 5000, 30000);
	}
	if (rng_chance(&r, 40))
	{
		c->themes |= THEME_SCRUB;
		c->scrub_us = (uint32_t) rng_between(&r, 20000, 200000);
		c->fault_weights[FAULT_ROT] = 20;
		/* so that there is something old, and nobody has it in memory */
		c->segment_bytes = 32u << 10;
		c->cache_bytes = 1024;
		c->retention_slots += 300;
		c->retention_bytes += 8 * c->segment_bytes;
	}
}

/* The nodes drawn so far form the cluster, and empty servers are added. */
static void allow_changes(uint64_t seed, struct rng *r, struct sim_config *c)
{
	c->n_empty = (uint32_t) rng_between(r, 1, SIM_NODES - c->n_nodes);
	c->n_nodes += c->n_empty;
	c->change_us = (uint32_t) rng_skewed(r, 20000, 2000000);
	c->fault_weights[FAULT_RESTORE] = c->fault_weights[FAULT_CLONE] = 0;
	c->fault_weights[FAULT_WIPE] = (uint32_t) rng_below(r, 3);
	c->fault_weights[FAULT_LEADER] += (uint32_t) rng_below(r, 10);
	if (seed % 4 != 1 || c->final == FINAL_MINORITY || c->final == FINAL_SOURCE_DIES)
		c->final = FINAL_WHOLE;
}

/* Members come and go, beside all other faults but those that nobody could bear then. */
static void draw_changes(uint64_t seed, struct sim_config *c)
{
	struct rng r;
	uint64_t die;
	bool drawn;

	rng_seed(&r, seed, 10);
	drawn = rng_chance(&r, 60);
	if ((!drawn && !rng_chance(&r, 20)) || c->themes != 0 || c->chaos_ms >= LONG_CHAOS_MS ||
		c->rot_anywhere || c->power_storms || c->early_faults)
		return;
	c->themes |= drawn ? THEME_CHANGES : THEME_DECLARED;
	die = rng_below(&r, 100);
	c->n_nodes = die < 20 ? 1 : die < 80 ? 3 : 5;
	allow_changes(seed, &r, c);
}

/* As the host's syncs are.  Otherwise a sync covers all that was written until it ends, which a disk may do, too. */
static void draw_syncs(uint64_t seed, struct sim_config *c)
{
	struct rng r;

	rng_seed(&r, seed, 11);
	if (rng_chance(&r, 150))
		c->themes |= THEME_SYNCS;
}

/* Some clients hold leases; not where clients stay with whoever led, as those mostly read. */
static void draw_leases(uint64_t seed, struct sim_config *c)
{
	struct rng r;

	rng_seed(&r, seed, 12);
	if (!rng_chance(&r, 60) || c->loyal)
		return;
	c->themes |= THEME_LEASES;
	c->fault_weights[FAULT_CLOCK] += (uint32_t) rng_below(&r, 10);
	c->fault_weights[FAULT_FREEZE] += (uint32_t) rng_below(&r, 10);
	if (c->think_us > c->election_timeout_ms * 500)
		c->think_us = c->election_timeout_ms * 500;
}

/* A backup is restored into 1 to 5 nodes.  The jump discards the request history, so clients use no request IDs. */
static void draw_restore(uint64_t seed, struct sim_config *c)
{
	const uint32_t compatible = THEME_FAR | THEME_SPOTS | THEME_STARTS | THEME_SCRUB | THEME_SYNCS;
	struct rng r;

	rng_seed(&r, seed, 33);
	if (!rng_chance(&r, 30) || (c->themes & ~compatible) != 0 || c->chaos_ms >= LONG_CHAOS_MS ||
		c->rot_anywhere || c->early_faults)
		return;
	c->n_nodes = (uint32_t) rng_between(&r, 1, 5);
	c->id_share = 0;
	c->fault_weights[FAULT_RESTORE] = c->fault_weights[FAULT_CLONE] = 0;
	c->fault_weights[FAULT_LEADER] += (uint32_t) rng_below(&r, 10);
	if (c->n_nodes < 3)
		c->fault_weights[FAULT_DATABASE] = 0;
	if (c->themes == 0 && !c->power_storms && rng_chance(&r, 400))
	{
		c->themes |= THEME_CHANGES;
		allow_changes(seed, &r, c);
	}
	else if (c->n_nodes > 1 && rng_chance(&r, 300))
	{
		c->themes |= THEME_MEMBERS;
		c->n_learners = (uint32_t) rng_between(&r, 1, c->n_nodes / 2);
	}
	c->themes |= THEME_RESTORE;
}

/*
 * Small write quorums need four voters or more.  In a third of these seeds each, the members stay, change at random, or follow an
 * administrator who also declares replicas, zones and preferences.
 */
static void draw_sites(uint64_t seed, struct sim_config *c)
{
	const uint32_t compatible =
		THEME_DEPOSED | THEME_STARTS | THEME_SCRUB | THEME_SYNCS | THEME_LEASES | THEME_FAR;
	struct rng r;
	uint64_t kind;

	rng_seed(&r, seed, 36);
	if (!rng_chance(&r, c->power_storms ? 8 : 40) || (c->themes & ~compatible) != 0 ||
		c->chaos_ms >= LONG_CHAOS_MS || c->rot_anywhere || c->early_faults)
		return;
	kind =
		c->power_storms || (c->themes & ~(uint32_t) (THEME_SYNCS | THEME_LEASES)) != 0 ? 0 : rng_below(&r, 3);
	c->themes |= THEME_SITES | (kind == 2 ? THEME_DECLARED : THEME_CHANGES);
	c->n_nodes = rng_chance(&r, 50) ? (uint32_t) rng_between(&r, 6, 7) : (uint32_t) rng_between(&r, 4, 5);
	c->fixed_members = kind == 0;
	c->change_us = (uint32_t) rng_skewed(&r, 20000, c->fixed_members ? 200000 : 1000000);
	c->fault_weights[FAULT_RESTORE] = c->fault_weights[FAULT_CLONE] = 0;
	c->fault_weights[FAULT_PARTITION] += (uint32_t) rng_below(&r, 20);
	c->fault_weights[FAULT_LEADER] += (uint32_t) rng_below(&r, 10);
	/* Many nodes make every request costly, and quorums are put to the test by faults rather than by load. */
	c->n_clients = c->n_clients > 4 ? 4 : c->n_clients;
	if (!c->power_storms && rng_chance(&r, 950))
		c->think_us = c->election_timeout_ms * (uint32_t) rng_between(&r, 1000, 3000);
	if (c->final == FINAL_SOURCE_DIES || !c->fixed_members)
		c->final = FINAL_WHOLE;
	if (c->fixed_members)
		return;
	c->n_empty = 1;
	c->n_nodes++;
}

/* Read leases go with every other theme.  Restarts, pauses and cut links matter most to them. */
static void draw_read_leases(uint64_t seed, struct sim_config *c)
{
	struct rng r;

	rng_seed(&r, seed, 34);
	if (!rng_chance(&r, 100) || c->chaos_ms >= LONG_CHAOS_MS)
		return;
	c->themes |= THEME_READ_LEASES;
	c->read_lease_ms = (uint32_t) rng_between(&r, c->election_timeout_ms / 5, c->election_timeout_ms);
	if (c->read_lease_ms < 40)
		c->read_lease_ms = 40;
	c->fault_weights[FAULT_PROCESS_DIES] += (uint32_t) rng_below(&r, 10);
	c->fault_weights[FAULT_FREEZE] += (uint32_t) rng_below(&r, 10);
	c->fault_weights[FAULT_ISOLATE] += (uint32_t) rng_below(&r, 10);
}

/* Each of these themes has a variant in which its own procedures attract most of the strikes. */
static void draw_race_focus(uint64_t seed, struct rng *r, struct sim_config *c)
{
	uint64_t die = rng_below(r, 100);

	c->n_nodes = 5;
	if (die < 25)
	{
		c->themes |= THEME_LONG;
		c->lossy = true;
		c->old_news = 900;
		c->strike_chances[MOMENT_LEADS] = 200;
		c->strike_chances[MOMENT_ADOPTS] = 1000;
		c->strike_chances[MOMENT_INSTALLS] /= 8;
	}
	else if (die < 50)
	{
		c->themes |= THEME_SPOTS;
		c->rot_twice = true;
		c->strike_chances[MOMENT_LEADS] = 100;
		c->strike_chances[MOMENT_INSTALLS] = 500;
	}
	else
	{
		c->themes |= THEME_CHANGES;
		c->n_nodes = rng_chance(r, 500) ? 3 : 5;
		allow_changes(seed, r, c);
		c->n_nodes -= c->n_empty - 1;
		c->n_empty = 1;
		c->change_us = c->election_timeout_ms * (uint32_t) rng_between(r, 1000, 6000);
		c->strike_chances[MOMENT_LEADS] /= 5;
		c->strike_chances[MOMENT_REPAIRS] = 1000;
		c->strike_chances[MOMENT_ENDS_EPOCH] = c->strike_chances[MOMENT_ASKS_HISTORY] = 600;
	}
}

/* Races need many procedures rather than many commands, so the load is light and scheduled faults are few. */
static void draw_races(uint64_t seed, struct sim_config *c)
{
	static const uint32_t chances[] = {0, 30, 150, 600};
	struct rng r;

	rng_seed(&r, seed, STREAM_RACES);
	if (!rng_chance(&r, 250) || c->themes != 0 || c->n_nodes < 3 || c->chaos_ms >= LONG_CHAOS_MS ||
		c->rot_anywhere || c->power_storms || c->early_faults || c->fault_weights[FAULT_RESTORE] != 0 ||
		c->fault_weights[FAULT_CLONE] != 0)
		return;
	c->themes = THEME_RACES | (rng_chance(&r, 500) ? THEME_SYNCS : 0);
	c->election_timeout_ms = 500;
	c->heartbeat_ms = 50;
	c->deadline_ms = 500;
	c->chaos_ms = 20000;
	c->fault_gap_ms = 5000;
	c->final = FINAL_WHOLE;
	c->delay_us = (uint32_t) rng_between(&r, 2000, 20000);
	c->apply_us = (uint32_t) rng_skewed(&r, 100, 5000);
	c->drop /= 10;
	c->n_clients = 4;
	c->think_us = (uint32_t) rng_between(&r, 300000, 900000);
	c->big_value_bytes = c->value_bytes;
	c->tight_apply = false;
	c->segment_bytes = 32u << 10;
	c->trim_us = 500000;
	c->retain_slots = true;
	c->retention_slots = rng_chance(&r, 400) ? rng_below(&r, 10) : 300;
	if (rng_chance(&r, 700))
		c->disk_bytes = c->segment_bytes << rng_between(&r, 1, 5);
	for (int i = 0; i < MOMENT_KINDS; i++)
		c->strike_chances[i] = chances[rng_below(&r, 4)];
	draw_race_focus(seed, &r, c);
}

void draw_config(uint64_t seed, struct rng *r, struct sim_config *c)
{
	draw_first(r, c);
	draw_early_faults(seed, c);
	draw_trimming(seed, c);
	draw_theme(seed, c);
	draw_members(seed, c);
	draw_host(seed, c);
	draw_changes(seed, c);
	draw_syncs(seed, c);
	draw_leases(seed, c);
	draw_restore(seed, c);
	draw_sites(seed, c);
	draw_read_leases(seed, c);
	draw_races(seed, c);
	draw_unapplied(c);
}

enum theme draw_find_theme(const char *name)
{
	static const char *const names[] = {"far",     "deposed",     "long",    "spots", "large",  "members",
										"starts",  "scrub",       "changes", "syncs", "leases", "declared",
										"restore", "read-leases", "sites",   "races"};

	for (uint32_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (strcmp(name, names[i]) == 0)
			return (enum theme)(1u << i);
	return 0;
}

bool draw_has_theme(uint64_t seed, enum theme theme)
{
	struct sim_config c;
	struct rng r;

	rng_seed(&r, seed, 1);
	draw_config(seed, &r, &c);
	return (c.themes & theme) == theme;
}
