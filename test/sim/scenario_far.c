/*
 * scenario_far.c - nodes far from each other: round trips that are long beside the heartbeat interval or a round of the
 * election, and links on which a large record takes several round trips, or election timeouts.
 *
 * Nothing fails but what the story says, and all is slow all the time, from formation on.  So an answer often comes when
 * its question has been asked again: it must count (R2, P1, D7).
 */
#include "disk.h"
#include "scenario.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define VARIATIONS 4
#define ROUNDS 6
/* What a disk, a worker that gathers and a jittery link add to what round trips take. */
#define EXTRA_MS 60
#define RECORD_BYTES 100000u
/* How long a record of that size takes on a thin link. */
#define RECORD_TIMEOUTS 3

/* How far, and with which settings. */
static const struct distance
{
	uint32_t round_trip_ms;
	uint32_t election_timeout_ms;
	uint32_t heartbeat_ms;
} distances[] = {
	{150, 1000, 100}, /* the defaults, across a continent */
	{200, 1000, 100}, /* a round of the election */
	{300, 1000, 100}, /* ... and around the world */
	{250, 3000, 100}, {300, 3000, 10}, {30, 500, 10}, {1, 1000, 100},
};

#define N_DISTANCES (sizeof(distances) / sizeof(distances[0]))

enum
{
	LEADER_PUT, /* thousandths of a round trip, at worst */
	LEADER_GET,
	FOLLOWER_PUT,
	FOLLOWER_GET
};

/* Of the other two, in thousandths of an election timeout. */
enum
{
	TAKEOVER,
	RESTART,
	BLACKOUT
};

enum
{
	PUT,
	ADOPTED,
	REPAIRED
};

static const struct distance *distance_of(const struct world *w)
{
	return &distances[w->seed % N_DISTANCES];
}

/* Healing makes links fast; these stay long. */
static void be_far(struct world *w)
{
	w->network.slow_us = distance_of(w)->round_trip_ms * SIM_MS / 2;
}

static struct world *start(const struct play *play, uint32_t start)
{
	const struct distance *distance = &distances[start % N_DISTANCES];
	struct sim_config config = quiet_config(start / N_DISTANCES % 2 == 0 ? 3 : 5, start);
	struct sim_overrides overrides = {
		.config = &config, .scenario = play->scenario->name, .scenario_case = play->next_case};
	struct world *w;

	config.election_timeout_ms = distance->election_timeout_ms;
	config.heartbeat_ms = distance->heartbeat_ms;
	config.delay_us = 2000;
	w = world_new(start, play->trace, &overrides);
	for (uint32_t i = 1; i <= config.n_nodes; i++)
		w->nodes[i].disk.write_back = 0;
	be_far(w);
	expect(w, until(w, at_rest, 0, 30), "L1", "no cluster forms");
	return w;
}

/* ---------------------------------------------------------------- requests */

/* Answered within so many round trips. */
static void ask(struct world *w, uint32_t node, bool write, uint32_t round_trips, uint64_t *worst)
{
	uint32_t round_trip_ms = distance_of(w)->round_trip_ms;
	sim_time began = w->now;
	uint64_t id = write ? put(w, node) : get(w, node);
	uint64_t took;

	expect(w, until(w, answered, id, 30) && is_done(w, id), "L1", "a %s at n%u is not answered",
		   write ? "put" : "read", node);
	took = (w->now - began) / SIM_MS;
	expect(w, took <= round_trips * round_trip_ms + EXTRA_MS, "L1", "a %s at n%u took %u ms",
		   write ? "put" : "read", node, (unsigned) took);
	if (took * 1000 / round_trip_ms > *worst)
		*worst = took * 1000 / round_trip_ms;
}

static void play_requests(struct world *w, uint64_t which, struct measured *m)
{
	uint64_t before = elections(w);

	for (uint32_t i = 0; i < ROUNDS; i++)
	{
		uint32_t leader = leader_of(w);
		uint32_t follower = other_than(w, leader, 0);

		ask(w, leader, true, 1, &m->values[LEADER_PUT]);
		ask(w, leader, false, 1, &m->values[LEADER_GET]);
		ask(w, follower, true, 2, &m->values[FOLLOWER_PUT]);
		ask(w, follower, false, 2, &m->values[FOLLOWER_GET]);
		pass(w, 5);
	}
	expect(w, elections(w) == before, "L2", "%u elections, and nodes are only far from each other",
		   (unsigned) (elections(w) - before));
}

/* C6: the stop sign, the word that it is chosen and the followers' answer to that, and the put itself. */
static void play_change(struct world *w, uint64_t which, struct measured *m)
{
	w->config.send_us = 0; /* as the worker: what is to be sent leaves before a sync begins */
	for (uint32_t i = 0; i < ROUNDS; i++)
	{
		uint32_t leader = leader_of(w);

		expect(w, changes_propose(w, leader, w->voters, 0, leader, true), "L7", "n%u proposes no change",
			   leader);
		ask(w, leader, true, 3, &m->values[LEADER_PUT]);
		pass(w, 5);
		expect(w, leader_of(w) == leader, "L2", "n%u was named, and another node leads", leader);
	}
}

/* ---------------------------------------------------------------- recovery */

/* Healing makes links fast, and these stay long. */
static void all_is_well(struct world *w)
{
	everything_well(w);
	be_far(w);
}

/* How long it takes until a put through that node is acknowledged, tried again as often as it is refused. */
static uint64_t served_after(struct world *w, uint32_t node, uint64_t n_timeouts)
{
	sim_time began = w->now;
	uint64_t id;

	do
	{
		id = put(w, node);
		until(w, answered, id, n_timeouts);
	} while (!is_done(w, id) && w->now < began + timeouts(w, n_timeouts));
	expect(w, is_done(w, id), "L1", "n%u does not serve again within %u election timeouts", node,
		   (unsigned) n_timeouts);
	return timeouts_since(w, began);
}

static void rest(struct world *w, uint64_t n_timeouts, const char *after)
{
	expect(w, until(w, at_rest, 0, n_timeouts), "L1", "no rest after %s", after);
}

/* The leader dies; all die and start again; nobody hears anybody for 1 to 16 election timeouts. */
static void play_recovery(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t leader = leader_of(w);
	uint64_t before;
	sim_time began;

	stop_node(w, leader, true);
	m->values[TAKEOVER] = served_after(w, other_than(w, leader, 0), 4);
	before = elections(w);
	all_is_well(w);
	rest(w, 10, "the leader was replaced");
	expect(w, elections(w) == before, "L2", "the old leader is back, and there are elections");

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		stop_node(w, i, true);
	all_is_well(w);
	began = w->now;
	rest(w, 4, "all have started again");
	m->values[RESTART] = timeouts_since(w, began);

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		isolate(w, i);
	pass(w, 1 + w->seed % 16);
	all_is_well(w);
	m->values[BLACKOUT] = served_after(w, 1, 4);
	rest(w, 10, "a blackout");
}

/* ---------------------------------------------------------------- large records on thin links */

static void value_bytes(struct world *w, uint32_t bytes)
{
	w->config.value_bytes = w->config.big_value_bytes = bytes;
}

static void thin_links(struct world *w)
{
	for (uint32_t a = 1; a <= w->config.n_nodes; a++)
		for (uint32_t b = 1; b <= w->config.n_nodes; b++)
			w->network.directions[a][b].byte_ns =
				(uint32_t) (timeouts(w, RECORD_TIMEOUTS) * 1000 / RECORD_BYTES);
}

/* E6: it is on its way for longer than an election timeout, and its leader stays. */
static void play_put(struct world *w, struct measured *m)
{
	uint64_t before = elections(w);

	value_bytes(w, RECORD_BYTES);
	thin_links(w);
	m->values[PUT] = served_after(w, leader_of(w), RECORD_TIMEOUTS + 2);
	expect(w, elections(w) == before, "L2", "a large record is on its way, and there are elections");
}

/* P1: the leader dies, and one of those that could follow it lacks the record. */
static void play_adopted(struct world *w, struct measured *m)
{
	uint32_t leader = leader_of(w);
	uint32_t without = other_than(w, leader, 0);

	isolate(w, without);
	value_bytes(w, RECORD_BYTES);
	put_done(w, leader, 4);
	value_bytes(w, 100);
	stop_node(w, leader, true);
	net_heal_all(w, true);
	be_far(w);
	thin_links(w);
	m->values[ADOPTED] = served_after(w, without, 10 * RECORD_TIMEOUTS);
}

/* A bit flips in the only record of about that size, which has a segment of its own. */
static void spoil(struct world *w, uint32_t node, uint64_t bytes)
{
	struct disk *d = &w->nodes[node].disk;
	uint32_t n = 0;

	for (uint32_t i = 0; i < d->synced.n; i++)
	{
		const char *path = d->synced.names[i].path;
		uint64_t size = 0;

		disk_platter(d, path, &size);
		if (strstr(path, "/segment.") == NULL || size < bytes || size >= bytes + RECORD_BYTES)
			continue;
		disk_spoil(d, path, size / 2, 1, false);
		n++;
	}
	w->rotten |= 1u << node;
	expect(w, n == 1, "scenario", "n%u has %u such records", node, n);
}

/* D7: no log is whole, each gets back from another what it has lost. */
static void play_repaired(struct world *w, struct measured *m)
{
	sim_time began;

	for (uint32_t i = 1; i <= 2; i++)
	{
		value_bytes(w, i * RECORD_BYTES);
		put_done(w, leader_of(w), 4);
	}
	value_bytes(w, 100);
	rest(w, 10, "two puts");
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		stop_node(w, i, false);
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		spoil(w, i, (1 + i % 2) * RECORD_BYTES);
	all_is_well(w);
	thin_links(w);
	began = w->now;
	rest(w, 25 * RECORD_TIMEOUTS, "each log has lost a large record");
	m->values[REPAIRED] = timeouts_since(w, began);
}

static uint64_t count_large(struct world *w)
{
	return 3;
}

static void play_large(struct world *w, uint64_t which, struct measured *m)
{
	static void (*const plays[])(struct world *, struct measured *) = {play_put, play_adopted, play_repaired};

	plays[which](w, m);
}

/* ---------------------------------------------------------------- the list */

static void report_requests(const struct measured *all, uint64_t n)
{
	report_distribution("round trips until a put at the leader is answered, at worst", all, n, LEADER_PUT);
	report_distribution("... a read at the leader", all, n, LEADER_GET);
	report_distribution("... a put at a follower", all, n, FOLLOWER_PUT);
	report_distribution("... a read at a follower", all, n, FOLLOWER_GET);
}

static void report_change(const struct measured *all, uint64_t n)
{
	report_distribution("round trips from the stop sign to the next put", all, n, LEADER_PUT);
}

static void report_recovery(const struct measured *all, uint64_t n)
{
	report_distribution("election timeouts until a put is acknowledged, the leader dead", all, n, TAKEOVER);
	report_distribution("... until all is at rest, after all have started again", all, n, RESTART);
	report_distribution("... until a put is acknowledged, after a blackout", all, n, BLACKOUT);
}

static void report_large(const struct measured *all, uint64_t n)
{
	printf("  at worst %.1f election timeouts until it is acknowledged, %.1f until a leader has adopted it, "
		   "%.1f until "
		   "all logs are whole\n",
		   (double) measured_most(all, n, PUT) / 1000, (double) measured_most(all, n, ADOPTED) / 1000,
		   (double) measured_most(all, n, REPAIRED) / 1000);
}

const struct scenario scenario_far = {
	.name = "far",
	.shows = "3 or 5 nodes, round trips of 1 to 300 ms: puts and reads take no more of them than they must",
	.n_starts = VARIATIONS * N_DISTANCES,
	.start = start,
	.play = play_requests,
	.report = report_requests,
};

const struct scenario scenario_far_change = {
	.name = "far-change",
	.shows = "the same nodes; an epoch ends, and the next put is acknowledged after three round trips",
	.n_starts = VARIATIONS * N_DISTANCES,
	.start = start,
	.play = play_change,
	.report = report_change,
};

const struct scenario scenario_far_recovery = {
	.name = "far-recovery",
	.shows = "the same nodes; the leader dies, all start again, nobody hears anybody for a while",
	.n_starts = VARIATIONS * N_DISTANCES,
	.start = start,
	.play = play_recovery,
	.report = report_recovery,
};

const struct scenario scenario_far_large = {
	.name = "far-large",
	.shows = "the same nodes; a record is on its way for three election timeouts: put, adopted, repaired",
	.n_starts = VARIATIONS * N_DISTANCES,
	.start = start,
	.count = count_large,
	.play = play_large,
	.report = report_large,
};
