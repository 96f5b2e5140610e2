/*
 * world.c - virtual time: the event queue, and the phases of a run.
 */
#include "sim.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

/* A run that needs more events than this never ends. */
#define EVENT_BUDGET 4000000u

/* ---------------------------------------------------------------- failure */

void world_fail(struct world *w, const char *rule, const char *format, ...)
{
	va_list arguments;

	fflush(stdout);
	trace_print_tail(&w->trace, stdout, 60);
	printf("seed %" PRIu64 " failed at %" PRIu64 ".%03" PRIu64 " ms, after %" PRIu64 " seeds, %" PRIu64
		   " events, %" PRIu32 " faults\nbroken: %s: ",
		   w->seed, w->now / 1000, w->now % 1000, w->n_seeds, w->dispatched, w->n_faults, rule);
	va_start(arguments, format);
	vprintf(format, arguments);
	va_end(arguments);
	putchar('\n');
	failure_end(w, rule);
}

/* ---------------------------------------------------------------- event queue: a binary heap */

static bool before(const struct event *a, const struct event *b)
{
	return a->at != b->at ? a->at < b->at : a->sequence < b->sequence;
}

static void push(struct world *w, const struct event *event)
{
	uint32_t i;

	if (w->n_events == w->heap_capacity)
	{
		w->heap_capacity = w->heap_capacity == 0 ? 1024 : w->heap_capacity * 2;
		w->heap = realloc(w->heap, w->heap_capacity * sizeof(*w->heap));
	}
	i = w->n_events++;
	while (i > 0 && before(event, &w->heap[(i - 1) / 2]))
	{
		w->heap[i] = w->heap[(i - 1) / 2];
		i = (i - 1) / 2;
	}
	w->heap[i] = *event;
}

static struct event pop(struct world *w)
{
	struct event first = w->heap[0];
	struct event last = w->heap[--w->n_events];
	uint32_t i = 0;

	for (;;)
	{
		uint32_t child = 2 * i + 1;

		if (child >= w->n_events)
			break;
		if (child + 1 < w->n_events && before(&w->heap[child + 1], &w->heap[child]))
			child++;
		if (!before(&w->heap[child], &last))
			break;
		w->heap[i] = w->heap[child];
		i = child;
	}
	w->heap[i] = last;
	return first;
}

void world_schedule(struct world *w, sim_time delay, struct event event)
{
	event.at = w->now + delay;
	event.sequence = w->next_sequence++;
	push(w, &event);
}

/* ---------------------------------------------------------------- what a seed draws */

static void override_config(struct sim_config *c, const struct sim_overrides *o)
{
	if (o->config != NULL)
		*c = *o->config;
	if (o->n_clients > 0 && o->n_clients < c->n_clients)
		c->n_clients = o->n_clients;
	if (o->chaos_ms > 0 && o->chaos_ms < c->chaos_ms)
		c->chaos_ms = o->chaos_ms;
	if (o->not_lossy)
	{
		c->lossy = false;
		c->drop = c->duplicate = c->late = 0;
	}
	if (o->final_whole)
		c->final = FINAL_WHOLE;
	if (o->no_delays)
		c->tell_us = c->send_us = c->apply_us = 0;
}

static void trace_config(struct world *w)
{
	const struct sim_config *c = &w->config;

	TRACE(&w->trace, "world: %u nodes, %u clients, election timeout %u ms, delay %u us, sync %u us, lossy %u",
		  c->n_nodes, c->n_clients, c->election_timeout_ms, c->delay_us, c->sync_us, c->lossy);
	TRACE(&w->trace, "world: window %u, segment %u, cache %u, values %u / %u, chaos %u ms, final shape %u",
		  c->window_bytes, c->segment_bytes, c->cache_bytes, c->value_bytes, c->big_value_bytes, c->chaos_ms,
		  c->final);
	TRACE(&w->trace, "world: trims every %u us, by slots %u, keeps %u slots or %u bytes", c->trim_us,
		  c->retain_slots, c->retention_slots, c->retention_bytes);
}

/* ---------------------------------------------------------------- making and freeing */

struct world *world_new(uint64_t seed, bool print_trace, const struct sim_overrides *overrides)
{
	struct world *w = calloc(1, sizeof(*w));

	w->seed = seed;
	trace_init(&w->trace, print_trace);
	rng_seed(&w->rng, seed, 1);
	draw_config(seed, &w->rng, &w->config);
	if (overrides != NULL)
		w->overrides = *overrides;
	override_config(&w->config, &w->overrides);
	w->draws = seed + ((uint64_t) w->overrides.variant << 40);
	if (w->overrides.variant > 0)
		rng_seed(&w->rng, w->draws, 1);
	rng_seed(&w->host_rng, w->draws, 9);
	trace_config(w);
	w->oracle = oracle_new(w);
	w->n_machines = w->config.n_nodes;
	w->voters = (2u << (w->config.n_nodes - w->config.n_empty - w->config.n_learners)) - 2;
	net_init(w);
	watchers_init(w);
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		node_init(w, i);
	for (uint32_t i = 0; i < w->config.n_clients; i++)
		client_init(w, i);
	leases_init(w);
	read_leases_init(w);
	faults_init(w);
	races_init(w);
	changes_init(w);
	restore_init(w);
	world_enter_phase(w, PHASE_CHAOS);
	return w;
}

void world_free(struct world *w)
{
	for (uint32_t i = 0; i < w->n_events; i++)
		if (w->heap[i].kind == EVENT_DELIVER)
			net_free_packet(w->heap[i].data);
		else if (w->heap[i].kind == EVENT_HANDSHAKE)
			free(w->heap[i].data);
	for (uint32_t i = 1; i <= w->n_machines; i++)
		node_free(w, &w->nodes[i]);
	net_free(w);
	copies_free(w);
	epochs_free(w);
	for (uint64_t i = 0; i < w->n_requests; i++)
	{
		free(w->requests[i]->bytes);
		free(w->requests[i]->kept);
		free(w->requests[i]);
	}
	oracle_free(w->oracle);
	watchers_free(w);
	leases_free(w);
	free(w->read_leases);
	free(w->requests);
	free(w->intents);
	free(w->heap);
	free(w);
}

/* ---------------------------------------------------------------- phases */

static const char *const phase_names[] = {
	"", "chaos", "faults stop but for the final shape", "healed", "steady", "converge", "end"};

/* C7: whoever missed the ends of many epochs learns of them one by one. */
static sim_time epochs_behind(const struct world *w)
{
	uint64_t lowest = w->epochs.n_chosen;

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		if (w->nodes[i].config.epoch > 0 && w->nodes[i].config.epoch < lowest)
			lowest = w->nodes[i].config.epoch;
	return w->epochs.n_chosen - lowest;
}

static sim_time phase_length(const struct world *w)
{
	sim_time timeout = w->config.election_timeout_ms * SIM_MS;

	switch (w->phase)
	{
		case PHASE_CHAOS:
			return w->config.chaos_ms * SIM_MS;
		case PHASE_PARTIAL:
			return w->config.final == FINAL_WHOLE ? 0 : 12 * timeout + 3000 * SIM_MS;
		case PHASE_HEALED:
			return 12 * timeout + 3000 * SIM_MS + epochs_behind(w) * timeout / 2;
		case PHASE_STEADY:
			return 6 * timeout + 1000 * SIM_MS;
		case PHASE_CONVERGE:
			return 6 * timeout + w->config.deadline_ms * SIM_MS + 2000 * SIM_MS;
		case PHASE_END:
			break;
	}
	return 0;
}

void world_enter_phase(struct world *w, enum phase phase)
{
	w->phase = phase;
	w->phase_began = w->disturbed_at = w->now;
	TRACE(&w->trace, "---- phase: %s", TRACE_STRING(phase_names[phase]));
	for (uint32_t i = 0; i < w->config.n_clients; i++)
		w->clients[i].ok_in_phase = 0;
	if (phase == PHASE_PARTIAL)
	{
		faults_stop(w);
		faults_final_shape(w);
	}
	if (phase == PHASE_HEALED)
		faults_stop(w);
	if ((phase == PHASE_PARTIAL && w->config.final != FINAL_WHOLE) || phase == PHASE_HEALED)
		world_schedule(w, w->config.election_timeout_ms * SIM_MS / 5, (struct event){.kind = EVENT_WATCH});
	if (phase == PHASE_CONVERGE)
		world_schedule(w, phase_length(w) / 2, (struct event){.kind = EVENT_WATCH});
	if (phase == PHASE_END)
		w->finished = true;
	else
		world_schedule(w, phase_length(w), (struct event){.kind = EVENT_PHASE});
}

/*
 * Leaders work towards what is declared when all is healed, too: that phase is counted from their last step.
 */
static void end_phase(struct world *w)
{
	sim_time end = w->declarations.moved_at > w->phase_began ? w->declarations.moved_at + phase_length(w) : 0;

	if (w->phase == PHASE_HEALED && end > w->now)
	{
		world_schedule(w, end - w->now, (struct event){.kind = EVENT_PHASE});
		return;
	}
	liveness_phase_ends(w);
	world_enter_phase(w, w->phase + 1);
}

/* Those that form it, until it has formed. */
uint32_t world_voters(const struct world *w)
{
	return (uint32_t) __builtin_popcount(w->voters);
}

bool world_is_voter(const struct world *w, uint32_t node)
{
	return ((w->voters >> node) & 1) != 0;
}

uint32_t world_majority(const struct world *w)
{
	return world_voters(w) / 2 + 1;
}

uint32_t world_election_quorum(const struct world *w)
{
	return w->formed ? config_election_quorum(epochs_settled(w)) : world_majority(w);
}

uint32_t world_minority(const struct world *w)
{
	return (world_voters(w) - 1) / 2;
}

uint32_t world_leader(const struct world *w, bool ready)
{
	struct paxos_ballot best = {0, 0, 0};

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
	{
		struct paxos_status status;

		if (w->nodes[i].state != NODE_RUNNING)
			continue;
		paxos_status(w->nodes[i].core, &status);
		status.ballot = epoch_ballot(status.epoch, status.ballot);
		if (status.role == PAXOS_LEADER && (!ready || (status.leader_id == i && status.quorum)) &&
			paxos_ballot_compare(status.ballot, best) > 0)
			best = status.ballot;
	}
	return best.node_id;
}

static bool is_out(const struct world *w, uint32_t node)
{
	const struct node *n = &w->nodes[node];
	const struct paxos_member *member;

	if (n->state == NODE_BROKEN || n->shut_out || n->copy)
		return true;
	if (!w->formed || (!n->wiped && w->config.change_us == 0))
		return false;
	member = config_member_of(epochs_settled(w), n);
	return member == NULL || member->leaving;
}

static bool is_founder(const struct world *w, const struct node *n)
{
	return config_member_of(epochs_config(w, 1), n) != NULL;
}

bool world_knows_nobody(const struct world *w, const struct node *n)
{
	if (w->epochs.n_chosen < 2 || n->config.epoch > 0 || !is_founder(w, n))
		return false;
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		if (i != n->id && is_founder(w, &w->nodes[i]) && !is_out(w, i))
			return false;
	return true;
}

bool world_lost(const struct world *w, uint32_t node)
{
	return is_out(w, node) || world_knows_nobody(w, &w->nodes[node]);
}

uint32_t world_n_lost(const struct world *w)
{
	uint32_t lost = 0;

	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		lost += world_lost(w, i);
	return lost;
}

/* ---------------------------------------------------------------- running */

static void dispatch(struct world *w, const struct event *event)
{
	switch (event->kind)
	{
		case EVENT_DELIVER:
			net_deliver(w, event->data);
			break;
		case EVENT_HANDSHAKE:
			net_handshake(w, event->data);
			break;
		case EVENT_WATCH:
			liveness_watch(w);
			break;
		case EVENT_CHANGE:
			changes_look(w);
			break;
		case EVENT_RETIRE:
			changes_retire(w, &w->nodes[event->a]);
			break;
		case EVENT_ADMIN:
			copies_admin(w);
			break;
		case EVENT_CONNECT:
			net_try_connect(w, (uint32_t) event->a, (uint32_t) event->b);
			break;
		case EVENT_LOSE:
			net_lose(w, event->node, (uint32_t) event->a, event->b, event->c != 0);
			break;
		case EVENT_CLIENT:
			client_event(w, (uint32_t) event->a);
			break;
		case EVENT_FALL_BACK:
			client_fall_back(w, w->requests[event->a - 1]);
			break;
		case EVENT_DEADLINE:
			client_deadline(w, w->requests[event->a - 1]);
			break;
		case EVENT_FAULT:
			faults_next(w, (uint32_t) event->a);
			break;
		case EVENT_STRIKE:
			races_strike(w, event);
			break;
		case EVENT_SOURCE_DIES:
			faults_source_dies(w, (uint32_t) event->a);
			break;
		case EVENT_HEAL_LINK:
			if (w->phase == PHASE_CHAOS)
				net_cut(w, (uint32_t) event->a, (uint32_t) event->b, false);
			break;
		case EVENT_HEAL_ALL:
			if (w->phase == PHASE_CHAOS) /* else it did when faults stopped, and a final shape stays */
				net_heal_all(w, false);
			break;
		case EVENT_FLAP:
			if (w->phase == PHASE_CHAOS)
				net_flap_event(w, (uint32_t) event->a, (uint32_t) event->b, event->c != 0);
			break;
		case EVENT_PHASE:
			end_phase(w);
			break;
		default:
			node_event(w, &w->nodes[event->node], event);
	}
}

/* A frozen process takes no part; what is meant for it waits, in order. */
static bool postponed(struct world *w, const struct event *event)
{
	struct event later = *event;
	const struct node *n;

	if (event->node == 0)
		return false;
	n = &w->nodes[event->node];
	if (n->frozen_until <= w->now)
		return false;
	later.at = n->frozen_until;
	push(w, &later);
	return true;
}

void world_step(struct world *w)
{
	struct event event;

	if (w->n_events == 0)
		world_fail(w, "world", "nothing will ever happen again");
	event = pop(w);
	w->now = event.at;
	w->trace.now_us = w->now;
	if (postponed(w, &event))
		return;
	if (++w->dispatched > EVENT_BUDGET)
		world_fail(w, "watchdog", "the run takes more than %u events", EVENT_BUDGET);
	if (event.life != 0 && event.life != w->nodes[event.node].life)
		return;
	dispatch(w, &event);
}

void world_run(struct world *w)
{
	while (!w->finished)
		world_step(w);
	TRACE(&w->trace, "end: %u events, %u messages, %u requests", w->dispatched, w->network.sent,
		  w->n_requests);
}
