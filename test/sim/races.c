/*
 * races.c - faults that strike in the middle of a procedure (theme "races").
 *
 * An adoption, a Sync, a repair or the end of an epoch takes a few milliseconds, so faults at random times seldom hit one, and
 * almost never two that overlap.  Here the messages and writes of these procedures trigger the faults.
 */
#include "libs/log/format.h"
#include "oracle.h"

#include <string.h>

#define STREAM_TRIGGERS 40
/* Each strike has a stream of its own, counted from this one. */
#define STREAM_STRIKES 500000

enum strike
{
	STRIKE_TRIM,
	STRIKE_CORRUPT,
	STRIKE_CLONE,
	STRIKE_CRASH,
	STRIKE_ISOLATE,
	STRIKE_SLOW_DISK,
	STRIKE_SLOW_LINKS,
	STRIKE_LOSE_DATABASE,
	STRIKE_NEW_QUORUM,
	STRIKES
};

/* Any strike can follow any moment, but these are the most likely, at the node that acts and at its peer. */
static const struct
{
	enum strike at_node;
	enum strike at_peer;
} likely[MOMENT_KINDS] = {
	[MOMENT_LEADS] = {STRIKE_NEW_QUORUM, STRIKE_NEW_QUORUM},
	[MOMENT_ADOPTS] = {STRIKE_TRIM, STRIKE_TRIM},
	[MOMENT_SERVES] = {STRIKE_TRIM, STRIKE_CORRUPT},
	[MOMENT_STAGES] = {STRIKE_TRIM, STRIKE_TRIM},
	[MOMENT_INSTALLS] = {STRIKE_CORRUPT, STRIKE_CORRUPT},
	[MOMENT_REPAIRS] = {STRIKE_TRIM, STRIKE_CORRUPT},
	[MOMENT_FALLS_BEHIND] = {STRIKE_CLONE, STRIKE_TRIM},
	[MOMENT_ENDS_EPOCH] = {STRIKE_SLOW_DISK, STRIKE_ISOLATE},
	[MOMENT_ASKS_HISTORY] = {STRIKE_CORRUPT, STRIKE_CORRUPT},
	[MOMENT_ENTERS] = {STRIKE_CLONE, STRIKE_CRASH},
};

static sim_time timeout_of(const struct world *w)
{
	return w->config.election_timeout_ms * SIM_MS;
}

/* ---------------------------------------------------------------- connectivity */

static void cut_until(struct world *w, uint32_t a, uint32_t b, sim_time until)
{
	net_hold_cut(w, a, b, until);
	net_hold_cut(w, b, a, until);
}

/* Returns one of a set of nodes that is not empty. */
static uint32_t draw_node(struct world *w, uint32_t nodes)
{
	for (uint64_t skip = rng_below(&w->fault_rng, (uint64_t) __builtin_popcount(nodes)); skip > 0; skip--)
		nodes &= nodes - 1;
	return (uint32_t) __builtin_ctz(nodes);
}

/*
 * Leaves only the links from one voter to a bare quorum without the leader.  That voter has usually missed the leader's whole
 * ballot, so it must adopt another log, and the nodes that are left out keep tails that are not chosen.
 */
static void force_new_quorum(struct world *w, uint32_t leader)
{
	const struct witness *witnesses = w->oracle->witnesses;
	uint32_t voters = w->voters & ~(1u << leader);
	sim_time length = rng_between(&w->fault_rng, timeout_of(w), 4 * timeout_of(w));
	uint32_t outdated = 0;
	uint32_t reached;
	uint32_t hub;

	if ((uint32_t) __builtin_popcount(voters) < world_election_quorum(w))
		return;
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		if (paxos_ballot_compare(witnesses[i].durable.accepted, witnesses[leader].durable.accepted) < 0)
			outdated |= voters & (1u << i);
	hub = draw_node(w, outdated != 0 && rng_chance(&w->fault_rng, 800) ? outdated : voters);
	reached = ~w->voters | 1u << hub;
	for (uint32_t i = 1; i < world_election_quorum(w); i++)
		reached |= 1u << draw_node(w, voters & ~reached);
	net_heal_all(w, true);
	for (uint32_t a = 1; a <= w->config.n_nodes; a++)
		for (uint32_t b = a + 1; b <= w->config.n_nodes; b++)
			if ((a != hub && b != hub) || (reached >> a & reached >> b & 1) == 0)
				cut_until(w, a, b, w->now + length);
	world_schedule(w, length, (struct event){.kind = EVENT_HEAL_ALL});
}

/* The nodes of the group reach only each other for a while, so that no intact node can help them first. */
static void set_apart(struct world *w, uint32_t group)
{
	sim_time length = rng_between(&w->fault_rng, timeout_of(w) / 2, 2 * timeout_of(w));

	net_heal_all(w, true);
	for (uint32_t a = 1; a <= w->config.n_nodes; a++)
		for (uint32_t b = a + 1; b <= w->config.n_nodes; b++)
			if ((group >> a & 1) != (group >> b & 1))
				cut_until(w, a, b, w->now + length);
	world_schedule(w, length, (struct event){.kind = EVENT_HEAL_ALL});
}

/* ---------------------------------------------------------------- corruption of a chosen record */

struct victim
{
	uint64_t only_slot;    /* if not 0, only the entry of this slot is eligible */
	uint64_t after_slot;   /* records from before the log had passed this slot are not */
	uint64_t total_weight; /* of the records seen so far */
	char path[DISK_PATH];
	uint64_t offset;
	uint64_t slot; /* the first that the record wrote */
};

/* Records that replace entries matter most, because their loss brings the old entries back. */
static uint64_t weigh_record(const struct victim *victim, const struct plog_record *record, uint64_t end)
{
	if (end <= victim->after_slot)
		return 0;
	if (victim->only_slot != 0)
		return record->type == PLOG_RECORD_ENTRY && record->slot == victim->only_slot;
	if (record->type == PLOG_RECORD_ENTRY || record->type == PLOG_RECORD_STAGE)
		return 1;
	if (record->type == PLOG_RECORD_RESTORING || (record->type == PLOG_RECORD_INSTALL && record->base < end))
		return 300;
	return 5;
}

static void draw_from_segment(struct world *w, const struct disk *disk, const char *path,
							  struct victim *victim)
{
	uint64_t size = 0;
	const uint8_t *bytes = disk_platter(disk, path, &size);
	struct plog_segment_header header;
	struct plog_record record;
	uint64_t end;

	if (size < PLOG_BLOCK || format_get_header(bytes, &header) != FORMAT_GOOD)
		return;
	end = header.begin.end;
	for (uint64_t at = header.data_offset; at + PLOG_RECORD_HEADER <= size;
		 at += format_padded(record.length))
	{
		uint64_t weight;

		format_get_record(bytes + at, &record);
		if (!format_length_possible(record.length, size - at) ||
			!format_record_good(bytes + at, record.length, &header.identity, at))
			return;
		weight = weigh_record(victim, &record, end);
		victim->total_weight += weight;
		if (weight > 0 && rng_below(&w->fault_rng, victim->total_weight) < weight)
		{
			strcpy(victim->path, path);
			victim->offset = at;
			victim->slot = record.type == PLOG_RECORD_INSTALL ? record.base + 1 : record.slot;
		}
		if (record.type == PLOG_RECORD_ENTRY)
			end = record.slot;
		else if (record.type == PLOG_RECORD_INSTALL)
			end = record.end;
	}
}

/* Stops the node and corrupts one of its records, unless none is eligible or the cluster could not tolerate that. */
static bool corrupt_record(struct world *w, struct node *n, struct victim *victim)
{
	if (n->state != NODE_RUNNING || !faults_may_rot(w, n) || !faults_settle(w, n))
		return false;
	for (uint32_t i = 0; i < n->disk.synced.n; i++)
		if (strstr(n->disk.synced.names[i].path, "/segment.") != NULL)
			draw_from_segment(w, &n->disk, n->disk.synced.names[i].path, victim);
	if (victim->total_weight == 0)
		return false;
	disk_spoil(&n->disk, victim->path, victim->offset, PLOG_RECORD_HEADER, false);
	w->rotten |= 1u << n->id;
	/* Without its markers, the log cannot tell which slots the record wrote. */
	if (victim->after_slot != 0 && rng_chance(&w->fault_rng, 300))
	{
		disk_spoil(&n->disk, victim->path, PLOG_MARKERS_OFFSET, PLOG_BLOCK, true);
		w->scarred |= 1u << n->id;
	}
	/* Like the worker, it waits for help before it trims past the damage. */
	n->trims_paused_until = w->now + rng_below(&w->fault_rng, 4 * timeout_of(w));
	node_die(w, n, false);
	return true;
}

/* Returns a member that has missed the start of n's epoch, or NULL. */
static const struct node *find_latecomer(const struct world *w, const struct node *n)
{
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		const struct node *other = &w->nodes[i];

		if (other->state == NODE_RUNNING && other->config.epoch < n->config.epoch &&
			config_member_of(&n->config, other) != NULL)
			return other;
	}
	return NULL;
}

/* A second node has missed or loses the same slots, and so asks the first for just what that cannot know. */
static void corrupt(struct world *w, struct node *n)
{
	const struct node *latecomer = find_latecomer(w, n);
	struct victim first = {.after_slot = latecomer != NULL ? latecomer->chosen : 0};

	if (!corrupt_record(w, n, &first))
	{
		/* A repaired log counts against the tolerated minority until a recovery has found it intact. */
		for (uint32_t i = 1; i <= w->config.n_nodes; i++)
			if ((w->rotten >> i & 1) != 0 && !oracle_damaged(w, i))
				node_die(w, &w->nodes[i], false);
		return;
	}
	if (latecomer != NULL)
	{
		set_apart(w, 1u << n->id | 1u << latecomer->id);
		return;
	}
	for (uint32_t i = 1; i < w->config.n_nodes; i++)
	{
		struct node *other = &w->nodes[1 + (n->id - 1 + i) % w->config.n_nodes];

		if (!corrupt_record(w, other, &(struct victim){.only_slot = first.slot}))
			continue;
		if (rng_chance(&w->fault_rng, 600))
			set_apart(w, 1u << n->id | 1u << other->id);
		return;
	}
}

/* ---------------------------------------------------------------- strikes */

static void clone_any(struct world *w, struct node *n)
{
	struct node *donor = &w->nodes[rng_between(&w->fault_rng, 1, w->config.n_nodes)];

	if (rng_chance(&w->fault_rng, 150))
		faults_inflict(w, FAULT_DATABASE, donor);
	clone_take(w, n, donor);
}

void races_strike(struct world *w, const struct event *event)
{
	struct node *n = &w->nodes[event->b];

	if (w->phase != PHASE_CHAOS)
		return;
	rng_seed(&w->fault_rng, w->draws, STREAM_STRIKES + w->races.n_strikes++);
	TRACE(&w->trace, "---- strike of kind %u at n%u, after moment %u", event->a, n->id, event->c);
	switch ((enum strike) event->a)
	{
		case STRIKE_TRIM:
			for (sim_time delay = 0; delay < timeout_of(w) / 4; delay = 2 * delay + 500)
				trim_force(w, n, delay);
			break;
		case STRIKE_CORRUPT:
			corrupt(w, n);
			break;
		case STRIKE_CLONE:
			clone_any(w, n);
			break;
		case STRIKE_CRASH:
			faults_inflict(w, FAULT_POWER_LOSS, n);
			break;
		case STRIKE_ISOLATE:
			faults_inflict(w, FAULT_ISOLATE, n);
			break;
		case STRIKE_SLOW_DISK:
			faults_inflict(w, FAULT_SLOW_DISK, n);
			break;
		case STRIKE_SLOW_LINKS:
			faults_inflict(w, FAULT_SLOW_LINKS, n);
			break;
		case STRIKE_LOSE_DATABASE:
			faults_inflict(w, FAULT_DATABASE, n);
			break;
		case STRIKE_NEW_QUORUM:
			force_new_quorum(w, world_leader(w, false));
			break;
		case STRIKES:
			break;
	}
}

/* ---------------------------------------------------------------- moments */

void races_init(struct world *w)
{
	rng_seed(&w->races.rng, w->draws, STREAM_TRIGGERS);
}

void races_note(struct world *w, enum moment moment, uint32_t node, uint32_t peer)
{
	struct rng *r = &w->races.rng;
	struct event event = {.kind = EVENT_STRIKE, .a = likely[moment].at_node, .b = node, .c = moment};

	if (w->config.strike_chances[moment] == 0 || w->phase != PHASE_CHAOS ||
		w->now < w->races.quiet_until[moment] || !rng_chance(r, w->config.strike_chances[moment]))
		return;
	/* Strikes cause further moments, so the cluster needs pauses to get anywhere. */
	w->races.quiet_until[moment] = w->now + rng_below(r, 3 * timeout_of(w));
	if (peer != 0 && rng_chance(r, 400))
	{
		event.a = likely[moment].at_peer;
		event.b = peer;
	}
	if (rng_chance(r, 300))
		event.a = rng_below(r, STRIKES);
	/* The fsync of this very write would be scheduled before the event. */
	if (event.a == STRIKE_SLOW_DISK)
		races_strike(w, &event);
	else
		world_schedule(w, moment == MOMENT_INSTALLS ? rng_skewed(r, 0, timeout_of(w)) : 0, event);
}

void races_sent(struct world *w, const struct paxos_message *m)
{
	if (m->type == PAXOS_CHOSEN || m->type == PAXOS_ACCEPT)
		races_note(w, MOMENT_LEADS, m->from, m->to);
	else if (m->type == PAXOS_PULL)
		races_note(w, MOMENT_ADOPTS, m->from, m->to);
	else if (m->type == PAXOS_REPAIR_ASK || (m->type == PAXOS_HISTORY_ASK && oracle_damaged(w, m->from)))
		races_note(w, MOMENT_REPAIRS, m->from, m->to);
	else if (m->type == PAXOS_TRIMMED)
		races_note(w, MOMENT_FALLS_BEHIND, m->to, m->from);
	else if (m->type == PAXOS_HISTORY_ASK)
		races_note(w, MOMENT_ASKS_HISTORY, m->from, m->to);
}

void races_received(struct world *w, const struct paxos_message *m)
{
	if (m->type == PAXOS_PULL || m->type == PAXOS_REPAIR_ASK || m->type == PAXOS_HISTORY_ASK)
		races_note(w, MOMENT_SERVES, m->to, m->from);
}

void races_written(struct world *w, const struct node *n, const struct paxos_write *write)
{
	uint32_t leader = write->ballot.round == PAXOS_LAST_ROUND ? 0 : write->ballot.node_id;

	if (write->type == PAXOS_WRITE_STAGE)
		races_note(w, MOMENT_STAGES, n->id, leader);
	else if (write->type == PAXOS_WRITE_INSTALL)
		races_note(w, MOMENT_INSTALLS, n->id, leader);
	else if (write->type == PAXOS_WRITE_ENTER)
		races_note(w, MOMENT_ENTERS, n->id, leader);
}
