/*
 * read_leases.c - theme "read-leases": the host's side of read leases, and their oracle (S23, L12, L13).
 *
 * A read can begin at any moment, so the oracle does not wait for one.  Whenever a node publishes a lease, and whenever a node
 * learns that another slot is chosen, it checks every lease that is valid, for every key.
 */
#include "sim.h"

#include <stdlib.h>
#include <string.h>

#include "libs/command/heard_keys.h"
#include "paxos/message_fields.h"

struct reader_node
{
	/* in shared memory */
	struct paxos_read_lease lease;
	struct heard_keys keys;

	uint32_t length_ms; /* that it asks for now; 0: none */
	sim_time changes_at;
	sim_time held_at; /* when it last had a valid lease, or wanted none */
	bool is_older;    /* it runs a version without read leases */
};

struct read_leases
{
	struct rng rng;
	uint32_t buckets[SIM_ROWS];
	uint64_t visible;           /* some node has learned that this slot is chosen */
	uint64_t written[SIM_ROWS]; /* the last visible slot that wrote each row */
	sim_time untrusted_until;   /* a clock has jumped, so a grantor may have ended its binding early */
	uint64_t awaited;           /* L12: chosen at awaited_since, and not visible then */
	sim_time awaited_since;
	struct reader_node nodes[SIM_MACHINES + 1];
};

static sim_time longest_lease(const struct world *w)
{
	return (sim_time) w->config.read_lease_ms * SIM_MS;
}

void read_leases_init(struct world *w)
{
	struct read_leases *r;

	if ((w->config.themes & THEME_READ_LEASES) == 0)
		return;
	r = w->read_leases = calloc(1, sizeof(*r));
	rng_seed(&r->rng, w->draws, 35);
	for (uint32_t row = 0; row < SIM_ROWS; row++)
	{
		const char partition[] = {'p', (char) ('0' + row / SIM_KEYS)};
		const char key[] = {'k', (char) ('0' + row % SIM_KEYS / 10), (char) ('0' + row % SIM_KEYS % 10)};

		r->buckets[row] = heard_keys_bucket(partition, sizeof(partition), key, sizeof(key));
	}
	if (rng_chance(&r->rng, 150))
		r->nodes[1 + rng_below(&r->rng, w->config.n_nodes)].is_older = true;
}

/* The extremes that the protocol allows, unless another kind of lease needs better clocks. */
uint32_t read_leases_clock_rate(struct world *w, uint32_t drawn)
{
	if ((w->config.themes & THEME_READ_LEASES) == 0)
		return drawn;
	if ((w->config.themes & THEME_LEASES) != 0)
		return drawn;
	return drawn % 2 == 0 ? 900 : 1100;
}

/* ---------------------------------------------------------------- the oracle */

static bool holds_lease(const struct world *w, const struct node *n)
{
	return n->state == NODE_RUNNING && node_clock_ms(w, n) < w->read_leases->nodes[n->id].lease.until_ms;
}

static void check_lease(struct world *w, const struct node *n)
{
	const struct read_leases *r = w->read_leases;
	const struct reader_node *reader = &r->nodes[n->id];

	if (!holds_lease(w, n) || w->now < r->untrusted_until)
		return;
	if (reader->lease.index < r->visible)
		world_fail(w, "S23", "a lease read at n%u waits for slot %u, but slot %u is visible", n->id,
				   (unsigned) reader->lease.index, (unsigned) r->visible);
	for (uint32_t row = 0; row < SIM_ROWS; row++)
		if (heard_keys_index(&reader->keys, &reader->lease, r->buckets[row]) < r->written[row])
			world_fail(w, "S23", "a lease read of row %u at n%u does not wait for its write in slot %u", row,
					   n->id, (unsigned) r->written[row]);
}

static void note_written(struct read_leases *r, const struct request *request, uint64_t slot)
{
	if (request == NULL || request->kind == REQUEST_FENCE)
		return;
	for (uint32_t row = 0; row < SIM_ROWS; row++)
		if (request->kind == REQUEST_CLEAR_ALL ||
			(request->kind == REQUEST_CLEAR && row / SIM_KEYS == request->rows[0] / SIM_KEYS))
			r->written[row] = slot;
	for (uint32_t i = 0; i < request->n_rows && request->kind != REQUEST_CLEAR_ALL; i++)
		r->written[request->rows[i]] = slot;
}

void read_leases_visible(struct world *w, uint64_t slot)
{
	struct read_leases *r = w->read_leases;

	if (r == NULL || slot <= r->visible)
		return;
	while (r->visible < slot)
	{
		r->visible++;
		note_written(r, model_executed(oracle_model(w), r->visible), r->visible);
	}
	for (uint32_t i = 1; i <= w->n_machines; i++)
		check_lease(w, &w->nodes[i]);
}

void read_leases_clock_jumped(struct world *w)
{
	if (w->read_leases != NULL)
		w->read_leases->untrusted_until = w->now + longest_lease(w);
}

/* Whether the leader has had an entry chosen.  One that has not may be waiting for a voter's snapshot, which L3 judges. */
static bool has_working_leader(struct world *w)
{
	uint32_t leader = world_leader(w, true);
	struct paxos_status status;

	if (leader == 0)
		return false;
	paxos_status(w->nodes[leader].core, &status);
	return oracle_led(w, epoch_ballot(status.epoch, status.ballot));
}

/* L12: holders delay a write, but never for long. */
static void check_writes_continue(struct world *w)
{
	struct read_leases *r = w->read_leases;
	sim_time patience = 2 * longest_lease(w) + 4 * w->config.election_timeout_ms * SIM_MS;

	if (r->visible >= r->awaited || w->phase == PHASE_CHAOS || w->disturbed_at > r->awaited_since ||
		!has_working_leader(w))
	{
		r->awaited = oracle_chosen(w);
		r->awaited_since = w->now;
	}
	else if (w->now > r->awaited_since + patience)
		world_fail(w, "L12", "slot %u is chosen and there is a leader, but no node learns of it",
				   (unsigned) r->awaited);
}

/* L13.  Round trips may take longer than a lease where links are slow, and a node that needs a snapshot has none (Q3). */
static void check_lease_is_granted(struct world *w, const struct node *n)
{
	struct read_leases *r = w->read_leases;
	struct reader_node *reader = &r->nodes[n->id];
	sim_time round_trip = 2 * (w->config.link_us + w->config.delay_us + w->config.send_us);
	bool is_owed = w->phase >= PHASE_STEADY && w->healed_judged && !w->stopped_safely && !w->config.lossy &&
				   !w->config.tight_apply && !world_lost(w, n->id) && !oracle_damaged(w, n->id) &&
				   n->fetch == NULL && 4 * round_trip < reader->length_ms * SIM_MS;

	for (uint32_t i = 1; i <= w->n_machines; i++)
		is_owed &= !r->nodes[i].is_older;
	if (!is_owed || holds_lease(w, n))
		reader->held_at = w->now;
	else if (w->now > reader->held_at + 2 * longest_lease(w) + 2 * w->config.election_timeout_ms * SIM_MS)
		world_fail(w, "L13", "all is well, and n%u gets no read lease", n->id);
}

/* ---------------------------------------------------------------- the consensus worker */

void read_leases_node_starts(struct world *w, const struct node *n)
{
	struct read_leases *r = w->read_leases;

	if (r != NULL)
		r->nodes[n->id] = (struct reader_node){
			.held_at = w->now, .is_older = r->nodes[n->id].is_older && rng_chance(&r->rng, 800)};
}

/* Readers come and go, and the setting is reloaded. */
static void draw_length(struct world *w, struct reader_node *reader)
{
	struct rng *rng = &w->read_leases->rng;
	uint32_t longest_ms = w->config.read_lease_ms;

	reader->length_ms =
		rng_chance(rng, 700) ? longest_ms : (uint32_t) rng_between(rng, longest_ms / 2, longest_ms);
	if (reader->is_older || rng_chance(rng, 300))
		reader->length_ms = 0;
	reader->changes_at = w->now + rng_skewed(rng, 1, 40 * w->config.election_timeout_ms * SIM_MS);
}

void read_leases_tick(struct world *w, struct node *n)
{
	struct reader_node *reader;

	if (w->read_leases == NULL)
		return;
	reader = &w->read_leases->nodes[n->id];
	if (w->now >= reader->changes_at)
		draw_length(w, reader);
	paxos_want_read_lease(n->core, reader->length_ms, node_clock_ms(w, n));
	check_writes_continue(w);
	check_lease_is_granted(w, n);
}

void read_leases_written(struct world *w, const struct node *n, const struct paxos_write *write)
{
	struct reader_node *reader = w->read_leases != NULL ? &w->read_leases->nodes[n->id] : NULL;

	if (reader != NULL && (reader->length_ms != 0 || write->type != PAXOS_WRITE_APPEND))
		heard_keys_note(&reader->keys, write);
}

void read_leases_publish(struct world *w, const struct node *n)
{
	struct paxos_read_lease *published;
	struct paxos_read_lease lease;

	if (w->read_leases == NULL)
		return;
	published = &w->read_leases->nodes[n->id].lease;
	paxos_read_lease(n->core, &lease);
	if (lease.until_ms == published->until_ms && lease.index == published->index &&
		lease.in_log == published->in_log)
		return;
	TRACE(&w->trace, "n%u publishes a lease until %u (now %u), index %u", n->id, lease.until_ms,
		  node_clock_ms(w, n), lease.index);
	*published = lease;
	check_lease(w, n);
}

void read_leases_record(struct world *w, struct node *n, uint32_t length_ms)
{
	struct plog_error error;
	enum plog_code code = plog_set_longest_grant(n->log, length_ms, &error);

	TRACE(&w->trace, "n%u records grants of %u ms: code %u", n->id, length_ms, code);
	if (code == PLOG_OK)
		paxos_grants_recorded(n->core, length_ms);
	else if (code != PLOG_NO_SPACE)
		node_log_failed(w, n, code, &error);
}

/* The worker reads its clock once, and then receives whatever has arrived by the time it gets to it. */
bool read_leases_skips_tick(struct world *w, const struct paxos_message *m)
{
	return m->type == PAXOS_LEASE_ASK && rng_chance(&w->read_leases->rng, 500);
}

bool read_leases_translate(const struct world *w, uint32_t from, uint32_t to, struct paxos_message *m)
{
	const struct read_leases *r = w->read_leases;

	if (r == NULL || (!r->nodes[from].is_older && !r->nodes[to].is_older))
		return true;
	if (r->nodes[from].is_older)
		message_set_flag(m, FIELD_READ_LEASES, false);
	if (message_field(m, FIELD_HOLDERS) != NULL)
		memset(message_field(m, FIELD_HOLDERS), 0, sizeof(struct paxos_holders));
	return m->type < PAXOS_LEASE_ASK;
}

/* ---------------------------------------------------------------- backends */

bool read_leases_find_index(struct world *w, const struct node *n, uint64_t *index)
{
	if (w->read_leases == NULL || !holds_lease(w, n) || w->now < w->read_leases->untrusted_until)
		return false;
	*index = w->read_leases->nodes[n->id].lease.index;
	w->n_lease_reads++;
	return true;
}
