/*
 * leases.c - holders and keepers of leases.
 *
 * In seeds of theme "leases" the first clients are holders: each has a row of partition p1, which nobody else writes to,
 * keeps it alive, and goes away now and then.  Every node has a keeper, as the lease keeper of a server is: a client that looks
 * at its own node's table, counts time by command/leases.c, and ends what has run out where its node leads.
 * In some seeds the leases are long ones (K6): the keepers tick, in one more row of p1.
 *
 * S17: no lease ends before its time.  L8: one that nobody keeps alive ends.
 */
#include "sim.h"

#include <stdlib.h>
#include <string.h>

#include "libs/command/leases.h"

#define HOLDERS 3
#define CLOCK_ROW (SIM_KEYS + HOLDERS)

/* What a tick writes.  Tables here hold no values, so this is kept by the tick's request. */
struct tick
{
	uint64_t time_ms;
	struct lease_mark marks[HOLDERS];
	uint32_t n_marks;
};

/* What a row says of itself, and what its holder knows. */
struct lease
{
	uint64_t held;       /* the holder's: its lease; 0: none */
	sim_time kept;       /* when its last acknowledged sign of life was sent */
	sim_time away_until; /* the holder is gone */
	uint64_t ended;      /* the last one that a keeper ended ... */
	sim_time ended_at;
	uint32_t clock_rate; /* ... by that clock, which had jumped unnoticed */
	uint64_t jumps_ms;
};

struct keeper
{
	uint64_t life; /* the node's that it belongs to */
	struct lease_clock clock;
	struct lease_life lives[HOLDERS];
	uint64_t leases[HOLDERS]; /* as it read them last; 0: none */
	uint64_t revisions[HOLDERS];
	uint64_t through; /* the slot of that reading */
	uint64_t tick_revision;
	const struct request *ticking; /* its tick of the last turn */
	bool has_read;
};

struct leases
{
	uint64_t ttl_ms;
	bool are_long;
	struct tick *ticks; /* by a request's "lease" */
	uint32_t n_ticks;
	struct lease rows[HOLDERS];
	struct keeper keepers[SIM_MACHINES + 1];
};

/* ---------------------------------------------------------------- judging */

/* Whoever counts by a clock that runs fast may be early by as much. */
static void judge(struct world *w, uint32_t i)
{
	const struct lease *lease = &w->leases->rows[i];
	sim_time lasted = lease->ended_at - lease->kept;

	if (lease->held == 0 || lease->held != lease->ended)
		return;
	if (lease->ended_at < lease->kept)
		world_fail(w, "S17", "lease %u of client %u is kept alive after its end", (unsigned) lease->held, i);
	if (lasted * lease->clock_rate / 1000 + lease->jumps_ms * SIM_MS < w->leases->ttl_ms * SIM_MS)
		world_fail(w, "S17", "lease %u of client %u ends after %u ms, and was to last %u",
				   (unsigned) lease->held, i, (unsigned) (lasted / SIM_MS), (unsigned) w->leases->ttl_ms);
}

void leases_folded(struct world *w, const struct request *request)
{
	struct lease *lease;

	if (w->leases == NULL || request->client < SIM_CLIENTS || !request->effect_succeeded ||
		request->rows[0] == CLOCK_ROW)
		return;
	lease = &w->leases->rows[request->rows[0] - SIM_KEYS];
	lease->ended = request->lease;
	lease->ended_at = w->now;
	lease->clock_rate = 0;
	lease->jumps_ms = 0;
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		if (i != request->node && !w->leases->are_long) /* any node may have counted for a long one */
			continue;
		if (w->nodes[i].clock_rate > lease->clock_rate)
			lease->clock_rate = w->nodes[i].clock_rate;
		lease->jumps_ms += w->nodes[i].small_jumps_ms;
	}
	judge(w, request->rows[0] - SIM_KEYS);
}

void leases_check_ended(struct world *w, const struct table *table)
{
	for (uint32_t i = 0; w->leases != NULL && i < HOLDERS; i++)
		if (table->rows[SIM_KEYS + i].present)
			world_fail(w, "L8", "lease %u of client %u never ends",
					   (unsigned) table->rows[SIM_KEYS + i].create_revision, i);
}

/* ---------------------------------------------------------------- holders */

bool leases_is_holder(const struct world *w, uint32_t client)
{
	return w->leases != NULL && client < HOLDERS;
}

bool leases_is_away(const struct world *w, uint32_t client)
{
	return leases_is_holder(w, client) && w->phase < PHASE_HEALED &&
		   w->now < w->leases->rows[client].away_until;
}

void leases_draw(struct world *w, struct client *c, struct request *request)
{
	struct lease *lease = &w->leases->rows[c->id];

	request->kind = REQUEST_PUT;
	request->n_rows = 1;
	request->rows[0] = SIM_KEYS + c->id;
	request->lease = lease->held;
	request->condition = lease->held == 0 ? PRECONDITION_ABSENT : PRECONDITION_CREATE_REVISION;
	request->condition_number = lease->held;
}

void leases_answered(struct world *w, struct client *c, const struct request *request)
{
	struct lease *lease = &w->leases->rows[c->id];

	if (request->state == REQUEST_DONE && request->succeeded)
	{
		lease->held = request->lease != 0 ? request->lease : request->slot;
		lease->kept = request->submitted;
		judge(w, c->id);
	}
	else if (request->state == REQUEST_DONE)
		lease->held = 0;
	if (rng_chance(&c->rng, 50))
	{
		lease->held = 0;
		lease->away_until = w->now + rng_between(&c->rng, 1, 3 * w->leases->ttl_ms) * SIM_MS;
	}
	else if (w->leases->are_long && rng_chance(&c->rng, 500)) /* its next sign of life races with the end */
		lease->away_until = w->now + w->leases->ttl_ms * rng_between(&c->rng, 70, 150) / 100 * SIM_MS;
}

/* ---------------------------------------------------------------- keepers */

static void read_rows(struct keeper *k, const struct node *n)
{
	for (uint32_t i = 0; i < HOLDERS; i++)
	{
		const struct table_row *row = &n->database.table.rows[SIM_KEYS + i];
		uint64_t lease = row->present ? row->create_revision : 0;

		if (k->leases[i] != lease)
			memset(&k->lives[i], 0, sizeof(k->lives[i]));
		k->leases[i] = lease;
		k->revisions[i] = row->revision;
	}
	k->through = n->database.table.applied;
	k->tick_revision =
		n->database.table.rows[CLOCK_ROW].present ? n->database.table.rows[CLOCK_ROW].revision : 0;
	k->has_read = true;
}

static bool leads(const struct node *n)
{
	struct paxos_status status;

	if (n->state != NODE_RUNNING)
		return false;
	paxos_status(n->core, &status);
	return status.role == PAXOS_LEADER && status.quorum;
}

/* Some time may have passed since it read the rows.  HOLDERS: none has run out. */
static uint32_t find_ended(struct world *w, struct keeper *k, struct node *n)
{
	bool able = leads(n);
	uint32_t ended = HOLDERS;

	lease_turn(&k->clock, node_clock_ms(w, n), able);
	for (uint32_t i = 0; i < HOLDERS; i++)
	{
		if (k->leases[i] == 0)
			continue;
		lease_see(&k->clock, &k->lives[i], k->revisions[i]);
		if (able && lease_has_run_out(&k->clock, &k->lives[i], w->leases->ttl_ms))
			ended = i;
	}
	k->has_read = false;
	return ended;
}

static void end_lease(struct world *w, struct client *c, const struct keeper *k, uint32_t i)
{
	struct request *request = client_new_request(w, c);

	request->kind = REQUEST_DELETE;
	request->n_rows = 1;
	request->rows[0] = SIM_KEYS + i;
	request->lease = k->leases[i];
	request->condition = PRECONDITION_REVISION;
	request->condition_number = k->lives[i].revision;
	client_submit(w, c, request);
}

/* The marks that leases count from, with a new one for those that have none. */
static struct tick next_tick(const struct keeper *k, const struct tick *last, uint64_t time_ms)
{
	struct tick next = {.time_ms = time_ms};
	bool needed[HOLDERS + 1] = {false};

	for (uint32_t i = 0; i < HOLDERS; i++)
		if (k->leases[i] != 0)
			needed[lease_find_mark(last->marks, last->n_marks, k->lives[i].revision)] = true;
	for (uint32_t i = 0; i <= last->n_marks; i++)
		if (needed[i])
			next.marks[next.n_marks++] =
				i < last->n_marks ? last->marks[i] : (struct lease_mark){k->through, time_ms};
	return next;
}

/* False: none is due.  The nodes are to come to rest at the end of a seed. */
static bool submit_tick(struct world *w, struct client *c, struct keeper *k)
{
	struct leases *all = w->leases;
	const struct request *writer = model_executed(oracle_model(w), k->tick_revision);
	struct tick last = writer == NULL ? (struct tick){0} : all->ticks[writer->lease];
	struct lease_tick row = {k->tick_revision, last.time_ms};
	struct request *request;

	if (w->phase >= PHASE_CONVERGE || !lease_tick_is_due(&k->clock, row, all->ttl_ms / 6))
		return false;
	all->ticks = realloc(all->ticks, (all->n_ticks + 1) * sizeof(*all->ticks));
	all->ticks[all->n_ticks] = next_tick(k, &last, lease_cluster_time(&k->clock, row));
	k->ticking = request = client_new_request(w, c);
	request->kind = REQUEST_PUT;
	request->n_rows = 1;
	request->rows[0] = CLOCK_ROW;
	request->lease = all->n_ticks++;
	request->condition = PRECONDITION_REVISION;
	request->condition_number = row.revision;
	client_submit(w, c, request);
	return true;
}

static void finish_tick(struct world *w, struct keeper *k)
{
	const struct request *request = k->ticking;
	const struct tick *tick;

	k->ticking = NULL;
	if (request == NULL || request->state != REQUEST_DONE || !request->succeeded)
		return;
	tick = &w->leases->ticks[request->lease];
	lease_ticked(&k->clock, request->slot);
	for (uint32_t i = 0; i < HOLDERS; i++)
		if (k->leases[i] != 0)
			lease_credit(&k->clock, &k->lives[i], tick->marks, tick->n_marks, tick->time_ms);
}

/* Whether it has submitted a command. */
static bool take_turn(struct world *w, struct client *c, struct keeper *k, struct node *n)
{
	uint32_t ended = find_ended(w, k, n);

	if (ended == HOLDERS)
		return w->leases->are_long && leads(n) && !n->database.diverged && submit_tick(w, c, k);
	end_lease(w, c, k, ended);
	return true;
}

void leases_keep(struct world *w, struct client *c)
{
	struct node *n = &w->nodes[c->node];
	struct keeper *k = &w->leases->keepers[c->node];
	bool submitted = false;

	if (c->request != NULL)
		return;
	if (k->life != n->life)
		*k = (struct keeper){.life = n->life};
	finish_tick(w, k);
	if (!node_serves(n) || n->frozen_until > w->now)
		k->has_read = false;
	else if (k->has_read)
		submitted = take_turn(w, c, k, n);
	else
		read_rows(k, n);
	if (!submitted)
		world_schedule(
			w, k->has_read ? rng_skewed(&c->rng, 1, 500 * SIM_MS) : rng_between(&c->rng, 1, 200) * SIM_MS,
			(struct event){.kind = EVENT_CLIENT, .a = c->id});
}

void leases_free(struct world *w)
{
	if (w->leases != NULL)
		free(w->leases->ticks);
	free(w->leases);
}

void leases_init(struct world *w)
{
	struct rng r;

	if ((w->config.themes & THEME_LEASES) == 0)
		return;
	w->leases = calloc(1, sizeof(*w->leases));
	w->leases->ttl_ms = 3 * w->config.election_timeout_ms;
	rng_seed(&r, w->seed, 29);
	w->leases->are_long = rng_chance(&r, 400);
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		client_init(w, SIM_CLIENTS + i);
		w->clients[SIM_CLIENTS + i].node = i;
	}
}
