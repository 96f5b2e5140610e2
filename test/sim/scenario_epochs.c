/*
 * scenario_epochs.c - changes of the members where random seeds are unlikely to go: who missed the ends of epochs, who is
 * released too early, and a log that goes on behind a stop sign, as a version wrote it that knew none (PROTOCOL section C).
 */
#include "scenario.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define VARIATIONS 40

enum
{
	BACK, /* thousandths of an election timeout */
	ENDS
};

static bool can_change(struct world *w, uint64_t unused)
{
	uint32_t leader = leader_of(w);

	return leader != 0 && paxos_can_change(w->nodes[leader].core);
}

/* By whoever leads, as soon as it can; it is there when a quorum has entered. */
static void change(struct world *w, uint32_t voters, uint32_t learners, uint32_t first, bool listed)
{
	expect(w, until(w, can_change, 0, 20), "L7", "no leader can change anything");
	expect(w, changes_propose(w, leader_of(w), voters, learners, first, listed), "L7",
		   "nobody proposes a change");
}

static bool is_settled(struct world *w, uint64_t epoch)
{
	return epochs_settled(w)->epoch >= epoch;
}

/* ---------------------------------------------------------------- who missed one end, or several */

static struct world *start_missed(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(start % 2 == 0 ? 3 : 5, start);

	/* In every second variation the others' logs forget how the first of them ended. */
	if (start / 2 % 2 == 1)
	{
		config.trim_us = 5000;
		config.retain_slots = true;
		config.retention_slots = 2;
	}
	return led_world(play, start, &config);
}

static bool is_last_and_has_all(struct world *w, uint64_t node)
{
	const struct node *n = &w->nodes[node];

	return n->state == NODE_RUNNING && n->config.epoch == w->epochs.n_chosen &&
		   n->database.table.applied == oracle_chosen(w);
}

static void play_missed(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t leader = leader_of(w);
	uint32_t away = w->seed % 3 == 1 ? leader : other_than(w, leader, 0);
	uint32_t ends = 1 + (uint32_t) (w->seed / 4 % 8);
	sim_time began;

	if (w->seed % 3 == 0)
		stop_node(w, away, true);
	else
		isolate(w, away);
	/* What the leader still takes nobody hears of; its log may end behind the table that it gets. */
	for (uint32_t i = 0; i < SIM_CLIENTS - 1 && away == leader; i++)
		put(w, away);
	expect(w, until(w, led_by_another, away, 10), "L3", "nobody takes over from n%u", away);
	for (uint32_t i = 1; i <= ends; i++)
	{
		uint32_t first = other_than(w, away, 0);

		change(w, w->voters, 0, first, true);
		expect(w, until(w, is_settled, 1 + i, 20), "L7", "no quorum enters epoch %u", 1 + i);
		put_done(w, first, 10);
	}
	everything_well(w);
	began = w->now;
	expect(w, until(w, is_last_and_has_all, away, 6 + ends), "L7", "n%u is back, and missed %u ends for good",
		   away, ends);
	m->values[BACK] = timeouts_since(w, began);
	m->values[ENDS] = ends;
	expect_recovery(w);
}

static void report_missed(const struct measured *all, uint64_t n)
{
	report_distribution("election timeouts until it is back", all, n, BACK);
	printf("  ends missed: at most %" PRIu64 "\n", measured_most(all, n, ENDS));
}

static void report_back(const struct measured *all, uint64_t n)
{
	report_distribution("election timeouts until a put is acknowledged", all, n, BACK);
}

/* ---------------------------------------------------------------- the named leader misses the end */

/* What happens to the late node once it has started History. */
enum interruption
{
	NOT_INTERRUPTED,
	TRIMS,
	SOURCES_TRIM,
	LOSES_POWER,
	INTERRUPTIONS
};

/* Each interruption is tried at this many moments, MOMENT_EVENTS events apart. */
#define MOMENTS 4
#define MOMENT_EVENTS 9

/*
 * The next epoch names a leader that does not learn of it in time.  That node is cut off, or its disk is so slow that it
 * still owes the old leader an answer when it hears of the new epoch.
 */
static struct world *start_late(const struct play *play, uint32_t start)
{
	struct sim_config config = slow_transfer_config(start % 2 == 0 ? 3 : 5, start);
	struct world *w = led_world(play, start, &config);

	expect(w, until(w, at_rest, 0, 4), "L4", "a put does not reach every table");
	pass(w, 1); /* heartbeats spread what is applied, so that it can be trimmed (T2) */
	return w;
}

static uint64_t count_late(struct world *w)
{
	return INTERRUPTIONS * MOMENTS;
}

static bool is_in_history(struct world *w, uint64_t node)
{
	return situations_is_in_history(&w->nodes[node]);
}

static void interrupt_history(struct world *w, uint32_t late, enum interruption interruption)
{
	if (interruption == TRIMS)
		trim_now(w, late);
	else if (interruption == LOSES_POWER)
		stop_node(w, late, true);
	for (uint32_t i = 1; i <= w->config.n_nodes && interruption == SOURCES_TRIM; i++)
		if (i != late)
			trim_now(w, i);
}

static void play_late(struct world *w, uint64_t which, struct measured *m)
{
	enum interruption interruption = (enum interruption)(which % INTERRUPTIONS);
	uint32_t leader = leader_of(w);
	uint32_t late = other_than(w, leader, 0);
	bool slow_disk = w->seed / 2 % 2 == 1;
	sim_time began;
	uint64_t read;

	if (slow_disk)
		w->nodes[late].slow_disk = timeouts(w, 3);
	else
		isolate(w, late);
	for (int i = 0; i < 8; i++)
		put_done(w, leader, 2);
	change(w, w->voters, 0, late, true);
	expect(w, until(w, is_settled, 2, 20), "L7", "no quorum enters epoch 2");
	if (!slow_disk)
		put_done(w, leader, 10);
	read = get(w, late);
	net_heal_all(w, true);
	began = w->now;
	expect(w, until(w, is_in_history, late, 4), "C7", "n%u does not ask how its epoch ended", late);
	if (slow_disk)
		expect_reached(w, SITUATION_HISTORY_OWES_ANSWER);
	for (uint64_t i = 0; i < which / INTERRUPTIONS * MOMENT_EVENTS; i++)
		world_step(w);
	interrupt_history(w, late, interruption);
	if (which == TRIMS)
		expect_reached(w, SITUATION_HISTORY_TRIMMED);
	everything_well(w);
	expect(w, until(w, is_last_and_has_all, late, 12), "L7", "n%u does not catch up", late);
	m->values[BACK] = timeouts_since(w, began);
	m->values[ENDS] = 1;
	if (interruption == NOT_INTERRUPTED && !slow_disk)
		expect_reached(w, SITUATION_HISTORY_FIRST_LEADER);
	expect_recovery(w);
	expect(w, is_done(w, read) || interruption == LOSES_POWER, "C13", "n%u fails a read", late);
}

/* ---------------------------------------------------------------- who leaves has the only copies */

#define FOUNDERS 0xeu
#define NEWCOMERS 0x30u

static struct world *start_leaving(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(5, start);
	struct world *w;

	config.n_empty = 2;
	config.change_us = 1; /* they may change; the story says when */
	w = led_world(play, start, &config);
	change(w, FOUNDERS, NEWCOMERS, leader_of(w), true);
	expect(w, until(w, is_settled, 2, 20) && until(w, at_rest, 0, 20), "L7", "two servers don't join");
	return w;
}

static bool is_released(struct world *w, uint64_t node)
{
	return w->nodes[node].released || w->n_retired >= 2;
}

/*
 * The leader makes the two learners voters in the place of the other founders, and they hear nothing of it.  Then its disk is
 * lost: what is chosen lies with those that leave, who must still be there.
 */
static void play_leaving(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t leader = leader_of(w);
	uint32_t leaves = FOUNDERS & ~(1u << leader);
	bool listed = w->seed % 4 != 3;
	sim_time began;

	put_done(w, leader, 4);
	isolate(w, 4);
	isolate(w, 5);
	change(w, NEWCOMERS | 1u << leader, 0, leader, listed);
	pass(w, 4);
	for (uint32_t i = 1; i <= 3; i++)
		expect(w, ((leaves >> i) & 1) == 0 || !w->nodes[i].released, "C10",
			   "n%u is released, and has the only copies", i);
	copies_wipe(w, &w->nodes[leader], true);
	keep_off_once_down(w, leader);
	net_heal_all(w, true);
	began = w->now;
	expect(w, until(w, is_settled, 3, 20), "L7", "nobody tells the new voters how the epoch before ended");
	put_done(w, 4, 20);
	m->values[BACK] = timeouts_since(w, began);
	put_done(w, 5, 10);
	/* For whom there was no room in the list nobody speaks with any more: an administrator was told. */
	for (uint32_t i = 1; i <= 3 && listed; i++)
		expect(w, ((leaves >> i) & 1) == 0 || until(w, is_released, i, 20), "C10", "n%u is never released",
			   i);
}

/* ---------------------------------------------------------------- behind a stop sign */

static struct world *start_three(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(3, start);

	return led_world(play, start, &config);
}

static bool holds_stop_sign(struct world *w, uint64_t node)
{
	struct paxos_status status;

	paxos_status(w->nodes[node].core, &status);
	return status.changing && status.durable_end == status.end;
}

/*
 * An old version's leader adopted a log that ends with a stop sign, which is a kind that it does not know, and put its own
 * entries behind it.  It is upgraded, and a quorum finds that log the best.
 */
static void play_old_tail(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t leader = leader_of(w);
	uint32_t follower = other_than(w, leader, 0);
	sim_time began;

	isolate(w, leader);
	expect(w, changes_propose(w, leader, w->voters, 0, follower, true), "scenario",
		   "n%u can't change anything", leader);
	expect(w, until(w, holds_stop_sign, leader, 2), "scenario", "n%u does not write its stop sign", leader);
	for (uint32_t i = 1; i <= 3; i++)
		stop_node(w, i, true);
	node_write_behind(w, &w->nodes[leader], 1 + (uint32_t) (w->seed % 3));
	everything_well(w);
	w->nodes[w->seed % 2 == 0 ? follower : 6 - leader - follower].held_down = true;
	began = w->now;
	expect(w, until(w, is_settled, 2, 30), "L7", "the stop sign is not chosen");
	put_done(w, leader, 10);
	m->values[BACK] = timeouts_since(w, began);
	everything_well(w);
	expect_recovery(w);
}

/* ---------------------------------------------------------------- a lone voter, which others learn from */

#define LONE_CALLS 40

static struct world *start_lone(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(2, start);
	struct world *w;

	config.n_empty = 1;
	config.change_us = 1;
	w = quiet_world(play, start, &config);
	change(w, 1u << 1, 1u << 2, 1, true);
	expect(w, until(w, is_settled, 2, 20) && until(w, at_rest, 0, 20), "L7", "a server does not join");
	return w;
}

static uint64_t count_lone(struct world *w)
{
	return LONE_CALLS;
}

static bool is_down(struct world *w, uint64_t node)
{
	return w->nodes[node].state == NODE_DOWN;
}

/* It dies in some file call while it enters another epoch: what is torn then was never synced, and no reason to stop. */
static void play_lone(struct world *w, uint64_t which, struct measured *m)
{
	sim_time began;

	keep_off_once_down(w, 1);
	w->nodes[1].disk.crash_in = which + 1;
	change(w, 1u << 1, 1u << 2, 1, true);
	if (!until(w, is_down, 1, 3))
		stop_node(w, 1, true);
	everything_well(w);
	began = w->now;
	expect(w, until(w, led_by_another, 2, 20), "L1", "the only voter does not lead again");
	put_done(w, 1, 4);
	m->values[BACK] = timeouts_since(w, began);
	expect_recovery(w);
}

/* ---------------------------------------------------------------- a write quorum of two */

static struct world *start_five(const struct play *play, uint32_t start)
{
	struct sim_config config = quiet_config(5, start);

	return led_world(play, start, &config);
}

static bool can_serve(const struct world *w, uint32_t node)
{
	struct paxos_status status;

	paxos_status(w->nodes[node].core, &status);
	return status.quorum;
}

/* The other three are a majority and a write quorum, but no election quorum. */
static void play_two_sites(struct world *w, uint64_t which, struct measured *m)
{
	uint32_t leader = leader_of(w);
	uint32_t partner = other_than(w, leader, 0);
	uint64_t ballots;
	sim_time began;

	expect(w, until(w, can_change, 0, 20), "L7", "no leader can change anything");
	changes_set_write_quorum(w, leader, 2);
	pass(w, 3);
	ballots = elections(w);
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		if (i != leader && i != partner)
		{
			cut(w, i, leader);
			cut(w, i, partner);
		}
	pass(w, 5);
	put_done(w, leader, 2);
	put_done(w, partner, 2);
	expect(w, until(w, answered, get(w, partner), 2), "G13", "the pair serves no read");
	expect(w, elections(w) == ballots, "G13", "a node takes a ballot without an election quorum");
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		expect(w, can_serve(w, i) == (i == leader || i == partner), "G13",
			   "n%u misjudges whether it can serve", i);
	everything_well(w);
	began = w->now;
	expect_recovery(w);
	expect(w, leader_of(w) == leader, "L2", "the leader is deposed when the others return");
	m->values[BACK] = timeouts_since(w, began);
}

/* ---------------------------------------------------------------- the list */

const struct scenario scenario_missed_ends = {
	.name = "missed-ends",
	.shows =
		"3 or 5 nodes; one is away while one to eight epochs end, which the others' logs may have forgotten",
	.n_starts = VARIATIONS,
	.start = start_missed,
	.play = play_missed,
	.report = report_missed,
};

const struct scenario scenario_late_leader = {
	.name = "late-leader",
	.shows = "3 or 5 nodes; the named leader of an epoch needs History, during which logs are trimmed or it "
			 "crashes",
	.n_starts = 8,
	.start = start_late,
	.count = count_late,
	.play = play_late,
	.report = report_missed,
};

const struct scenario scenario_released_early = {
	.name = "released-early",
	.shows = "two of three leave for two that hear nothing of it, and the leader's disk is lost: those that "
			 "leave have all",
	.n_starts = VARIATIONS / 2,
	.start = start_leaving,
	.play = play_leaving,
	.report = report_back,
};

const struct scenario scenario_old_tail = {
	.name = "old-tail",
	.shows = "3 nodes; the best log goes on behind a stop sign, as a version wrote it that knew none",
	.n_starts = VARIATIONS / 2,
	.start = start_three,
	.play = play_old_tail,
	.report = report_back,
};

const struct scenario scenario_lone_voter = {
	.name = "lone-voter",
	.shows = "one voter and a learner; the voter dies inside any one file call while it enters another epoch",
	.n_starts = VARIATIONS / 2,
	.start = start_lone,
	.count = count_lone,
	.play = play_lone,
	.report = report_back,
};

const struct scenario scenario_two_sites = {
	.name = "two-sites",
	.shows = "5 nodes with a write quorum of 2; the leader and one follower are cut off from the rest",
	.n_starts = VARIATIONS / 2,
	.start = start_five,
	.play = play_two_sites,
	.report = report_back,
};
