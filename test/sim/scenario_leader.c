/*
 * scenario_leader.c - a leader that can't lead, though its links are fine: its disk stalls, its process is frozen for a
 * while and goes on as if nothing had been, or dies.  And one that lives, though its connections are reset.
 */
#include "scenario.h"

#include <inttypes.h>
#include <stdio.h>

#define VARIATIONS 100
#define STALL_MS 2000
#define FROZEN_TIMEOUTS 10
#define RESETS 8

enum
{
	RECOVERY, /* thousandths of an election timeout until a put is acknowledged again */
	ELECTIONS,
	REPLACED, /* ... until another node leads, where the old one still answers */
	READ      /* ... until the read at the woken leader is answered */
};

static struct world *start(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(start % 2 == 0 ? 3 : 5, start);

	return led_world(play, start, &config);
}

/* In every second pair of variations a connection is back long before a quarter of a round is over. */
static bool soon_back(uint64_t start)
{
	return start % 4 >= 2;
}

static struct world *start_reset(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(start % 2 == 0 ? 3 : 5, start);

	if (soon_back(start))
		config.election_timeout_ms = 5000;
	return led_world(play, start, &config);
}

static void report(const struct measured *all, uint64_t n)
{
	if (measured_sum(all, n, RECOVERY) > 0)
		report_distribution("election timeouts until a put is acknowledged", all, n, RECOVERY);
	if (measured_sum(all, n, REPLACED) > 0)
		report_distribution("... until another node leads", all, n, REPLACED);
	if (measured_sum(all, n, READ) > 0)
		report_distribution("... from waking until the old leader answers a read", all, n, READ);
	printf("  elections: %.2f a case, at most %" PRIu64 "\n",
		   (double) measured_sum(all, n, ELECTIONS) / (double) n, measured_most(all, n, ELECTIONS));
}

static void expect_no_election(struct world *w, uint32_t node, const char *when)
{
	uint64_t before = elections(w);

	for (uint32_t i = 0; i < 6; i++)
	{
		put_done(w, node, 1);
		pass(w, 5);
	}
	expect(w, elections(w) == before, "L2", "%u elections %s", (unsigned) (elections(w) - before), when);
}

/* E2, E7: another node takes over, although the old leader answers every heartbeat. */
static void play_stalled_disk(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t old = leader_of(w);
	uint32_t other = other_than(w, old, 0);
	uint64_t before = elections(w);
	sim_time began = w->now;

	w->nodes[old].slow_disk = STALL_MS * SIM_MS;
	TRACE(&w->trace, "---- n%u: a sync takes %u ms", old, STALL_MS);
	put_done(w, other, 4);
	m->values[RECOVERY] = timeouts_since(w, began);
	expect(w, until(w, led_by_another, old, 4), "E7", "n%u leads on, with a disk that stalls", old);
	m->values[REPLACED] = timeouts_since(w, began);
	expect_no_election(w, other, "while the disk stalls");
	w->nodes[old].slow_disk = 0;
	expect_no_election(w, other, "after the disk is fast again");
	m->values[ELECTIONS] = elections(w) - before;
	expect(w, m->values[ELECTIONS] <= 2, "L2", "%u elections", (unsigned) m->values[ELECTIONS]);
	expect_recovery(w);
}

static struct world *start_slow(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(start % 2 == 0 ? 3 : 5, start);

	config.themes |= THEME_SYNCS;
	return led_world(play, start, &config);
}

/* E9: in every fifth variation, the leader dies before any node has noticed that its disk is slow. */
static void play_slow_disks(struct world *w, uint64_t which, struct measured *m)
{
	uint64_t flush = 1 + w->seed % 3; /* in election timeouts */
	uint32_t old = leader_of(w);
	uint32_t other = other_than(w, old, 0);
	uint64_t before = elections(w);
	sim_time began;

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		w->nodes[i].slow_disk = timeouts(w, flush);
		w->nodes[i].promises_block = true;
	}
	for (uint32_t i = 0; i < w->seed % 5; i++)
	{
		put_done(w, other, 4 * flush);
		w->nodes[old].frozen_until = w->now + (i == 2 ? timeouts(w, flush) : 0);
	}
	expect(w, elections(w) == before, "L2", "an election, although all disks are equally slow");
	stop_node(w, old, false);
	began = w->now;
	put_done(w, other, 20 * flush);
	m->values[RECOVERY] = timeouts_since(w, began);
	m->values[ELECTIONS] = elections(w) - before;
	everything_well(w);
	expect_recovery(w);
}

static bool awake(struct world *w, uint64_t node)
{
	return w->nodes[node].frozen_until <= w->now;
}

/* S11: in every second variation its links are gone when it wakes, so that nobody can tell it. */
static void play_frozen(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t old = leader_of(w);
	uint32_t other = other_than(w, old, 0);
	uint64_t before = elections(w);
	sim_time began = w->now;
	uint64_t early = get(w, old);
	uint64_t late;

	w->nodes[old].frozen_until = w->now + timeouts(w, FROZEN_TIMEOUTS);
	TRACE(&w->trace, "---- n%u freezes", old);
	put_done(w, other, 4);
	m->values[RECOVERY] = timeouts_since(w, began);
	expect(w, led_by_another(w, old), "L3", "n%u is frozen and leads", old);
	late = get(w, old);
	if (w->seed % 4 >= 2)
		isolate(w, old);
	until(w, awake, old, FROZEN_TIMEOUTS);
	if (w->seed % 4 >= 2)
	{
		pass(w, 3);
		expect(w, !is_done(w, late), "S11", "n%u, alone, serves a linearizable read", old);
		net_heal_all(w, true);
	}
	began = w->now;
	expect(w, until(w, answered, late, 4) && is_done(w, late) && is_done(w, early), "L1",
		   "n%u is awake and connected, and does not answer a read", old);
	m->values[READ] = timeouts_since(w, began);
	expect_no_election(w, other, "after it woke");
	m->values[ELECTIONS] = elections(w) - before;
	expect(w, m->values[ELECTIONS] <= 2, "L2", "%u elections", (unsigned) m->values[ELECTIONS]);
	expect_recovery(w);
}

static struct world *start_five(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(5, start);

	return led_world(play, start, &config);
}

/* R4: two of five are no quorum, though neither has heard of another leader. */
static void play_minority_read(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t old = leader_of(w);
	uint32_t follower = other_than(w, old, 0);
	uint64_t before = elections(w);
	uint64_t read;

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		if (i != old && i != follower)
		{
			cut(w, i, old);
			cut(w, i, follower);
		}
	put_done(w, other_than(w, old, follower), 4);
	read = get(w, follower);
	pass(w, 2);
	expect(w, !is_done(w, read), "S11", "n%u and n%u serve a linearizable read", old, follower);
	m->values[ELECTIONS] = elections(w) - before;
	everything_well(w);
	expect_recovery(w);
}

/* E7: the kernel says at once that the process is gone, and another node leads before a round is over. */
static void play_killed(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t old = leader_of(w);
	uint32_t other = other_than(w, old, 0);
	uint64_t before = elections(w);
	sim_time began = w->now;
	uint64_t early = put(w, other);

	stop_node(w, old, false);
	expect(w, until(w, led_by_another, old, 1), "E7", "n%u is dead, and nobody takes over", old);
	m->values[REPLACED] = timeouts_since(w, began);
	expect(w, until(w, answered, early, 4) && is_done(w, early), "L1", "a put is lost with the leader");
	m->values[RECOVERY] = timeouts_since(w, began);
	expect_no_election(w, other, "after another node leads");
	m->values[ELECTIONS] = elections(w) - before;
	expect(w, m->values[ELECTIONS] == 1, "E7", "%u nodes took over", (unsigned) m->values[ELECTIONS]);
	everything_well(w);
	expect_recovery(w);
}

/* E7: one follower still hears the leader, or all hear it again soon. */
static void play_reset(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t leader = leader_of(w);
	uint32_t spared = soon_back(w->seed) ? 0 : other_than(w, leader, 0);
	uint64_t before = elections(w);

	for (uint32_t times = 0; times < RESETS; times++)
	{
		for (uint32_t i = 1; i <= w->config.n_nodes; i++)
			if (i != leader && i != spared)
				net_lose(w, i, leader, w->network.directions[i][leader].generation, true);
		pass(w, 1 + times % 2);
	}
	m->values[ELECTIONS] = elections(w) - before;
	expect(w, m->values[ELECTIONS] == 0, "E7", "n%u lives, and %u others took over", leader,
		   (unsigned) m->values[ELECTIONS]);
	expect_recovery(w);
}

const struct scenario scenario_killed_leader = {
	.name = "killed-leader",
	.shows = "3 or 5 nodes; the leader's process dies while a put is under way",
	.n_starts = VARIATIONS,
	.start = start,
	.play = play_killed,
	.report = report,
};

const struct scenario scenario_reset_connections = {
	.name = "reset-connections",
	.shows = "3 or 5 nodes; the leader's connections to all others but one are reset, or all for a moment",
	.n_starts = VARIATIONS,
	.start = start_reset,
	.play = play_reset,
	.report = report,
};

const struct scenario scenario_stalled_disk = {
	.name = "stalled-disk",
	.shows = "3 or 5 nodes; a sync at the leader takes 2 s",
	.n_starts = VARIATIONS,
	.start = start,
	.play = play_stalled_disk,
	.report = report,
};

const struct scenario scenario_slow_disks = {
	.name = "slow-disks",
	.shows = "3 or 5 nodes; every flush takes 1 to 3 election timeouts, and then the leader dies",
	.n_starts = 60,
	.start = start_slow,
	.play = play_slow_disks,
	.report = report,
};

const struct scenario scenario_minority_read = {
	.name = "minority-read",
	.shows = "5 nodes; the leader is cut off with one follower, which is asked for a read when the others "
			 "have written",
	.n_starts = VARIATIONS,
	.start = start_five,
	.play = play_minority_read,
	.report = report,
};

const struct scenario scenario_frozen_leader = {
	.name = "frozen-leader",
	.shows =
		"3 or 5 nodes; the leader is frozen for 10 election timeouts, and asked for a read when it wakes",
	.n_starts = VARIATIONS,
	.start = start,
	.play = play_frozen,
	.report = report,
};
