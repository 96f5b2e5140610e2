/*
 * primary_term.c - term keepers and pulses (M2).
 *
 * All decisions are those of command/term_lease.c.  This file does what frozen/keeper.c and consensus/pulses.c
 * do around them.
 */
#include "primary.h"

#define TURNS_PER_TIMEOUT 12

/* ---------------------------------------------------------------- shared memory */

static const struct primary_command *value_of(struct world *w, const struct table_row *row)
{
	const struct request *writer = row->present ? model_executed(oracle_model(w), row->revision) : NULL;

	return writer != NULL ? writer->primary : NULL;
}

static struct term_keys read_keys(struct world *w, const struct table *table)
{
	const struct primary_command *term = value_of(w, &table->rows[ROW_TERM]);
	const struct primary_command *alive = value_of(w, &table->rows[ROW_ALIVE]);
	const struct primary_command *successor = value_of(w, &table->rows[ROW_SUCCESSOR]);
	struct term_keys keys = {0};

	if (term == NULL || alive == NULL)
		return keys;
	keys = (struct term_keys){.term = table->rows[ROW_TERM].revision,
							  .primary_id = term->primary_id,
							  .successor = term->successor,
							  .alive = table->rows[ROW_ALIVE].revision,
							  .timeout_ms = alive->timeout_ms};
	if (successor != NULL && table->rows[ROW_SUCCESSOR].revision > keys.term)
		keys.successor = successor->successor;
	return keys;
}

void primary_publish(struct world *w, struct node *n)
{
	struct term_keys keys;
	struct server *server;

	if (w->primary == NULL)
		return;
	server = server_of(w, n);
	keys = read_keys(w, &n->database.table);
	if (server->lease.term != 0 && keys.term > server->lease.term)
		server_end_term(w, n, "apply has found a later one");
	if (keys.term != server->view.term || keys.alive != server->view.alive || keys.term == 0)
		process_wake(w, n, PROCESS_KEEPER, rng_skewed(&w->primary->rng, 1, 3 * SIM_MS));
	server->view = keys;
	replay_speculate(w, n);
	if (server->active_term == 0 && queue_has_backlog(w->primary, &n->database.table.schema))
		process_wake(w, n, PROCESS_REPLAY, rng_skewed(&w->primary->rng, 1, 50 * SIM_MS));
}

uint64_t server_active_term(const struct world *w, const struct node *n)
{
	const struct server *server = server_of(w, n);

	return term_lease_is_valid(&server->lease, node_clock_ms(w, n)) ? server->active_term : 0;
}

void server_end_term(struct world *w, const struct node *n, const char *reason)
{
	struct server *server = server_of(w, n);

	if (server->lease.term == 0)
		return;
	TRACE(&w->trace, "n%u ends term %u: %s", n->id, server->lease.term, TRACE_STRING(reason));
	oracle_primary_term_ends(w, n, reason);
	term_lease_end(&server->lease);
	server->active_term = 0;
	server->spare_number = 0;
	for (enum process_kind kind = PROCESS_KEEPER; kind <= PROCESS_REPLAY; kind++)
		process_wake(w, n, kind, rng_skewed(&w->primary->rng, 1, 30 * SIM_MS));
}

/* ---------------------------------------------------------------- pulses */

static void lease_changed(struct world *w, const struct node *n)
{
	const struct server *server = server_of(w, n);
	uint64_t now_ms = node_clock_ms(w, n);
	uint64_t due_ms = term_pulses_due_ms(&server->pulses, &server->lease, now_ms);

	oracle_primary_lease(w, n);
	if (due_ms != UINT64_MAX)
		process_wake(w, n, PROCESS_PULSES, due_ms > now_ms ? (due_ms - now_ms) * SIM_MS : 1);
}

void pulses_turn(struct world *w, struct node *n)
{
	struct server *server = server_of(w, n);
	struct term_pulse out[PAXOS_MAX_MEMBERS];
	uint32_t count =
		term_send_pulses(&server->pulses, &server->lease, &n->config, n->node_id, node_clock_ms(w, n), out);

	for (uint32_t i = 0; i < count; i++)
		net_send_pulse(w, n->id, &out[i]);
	lease_changed(w, n);
}

void primary_receive(struct world *w, struct node *n, const struct term_pulse *pulse)
{
	struct server *server = server_of(w, n);
	uint64_t until_ms = server->lease.until_ms;
	struct term_pulse echo;

	if (term_recv_pulse(&server->pulses, &server->lease, &n->config, pulse, node_clock_ms(w, n), &echo))
		net_send_pulse(w, n->id, &echo);
	if (server->lease.until_ms == until_ms)
		return;
	TRACE(&w->trace, "n%u extends its lease by %u ms", n->id, server->lease.until_ms - until_ms);
	w->n_extensions++;
	lease_changed(w, n);
}

/* ---------------------------------------------------------------- the keeper's commands */

static void submit(struct world *w, struct node *n, enum term_action action,
				   const struct row_operation operations[2], struct primary_command command)
{
	struct server *server = server_of(w, n);

	if (action == TERM_CLAIM)
		server->raised_timeout_ms = 0;
	if (command.timeout_ms > server->timeout_ms && command.timeout_ms > server->raised_timeout_ms)
		server->raised_timeout_ms = command.timeout_ms;
	server->awaited = action;
	server->submitted_ms = node_clock_ms(w, n);
	server->patience_ms = action == TERM_CLAIM ? TERM_STALL_TIMEOUTS * server->timeout_ms
											   : term_lease_ms(server->timeout_ms) / 4;
	process_submit(w, n, PROCESS_KEEPER, operations, operations[1].writes ? 2 : 1, command);
}

static uint32_t next_timeout_ms(const struct server *server)
{
	return term_timeout_ms(&server->keeper, server->timeout_ms);
}

static void claim(struct world *w, struct node *n, struct server *server)
{
	const struct row_operation operations[] = {
		{.row = ROW_TERM, .checks = true, .revision = server->keeper.keys.term, .writes = true},
		{.row = ROW_ALIVE, .checks = true, .revision = server->keeper.keys.alive, .writes = true}};

	TRACE(&w->trace, "n%u claims the term after %u", n->id, server->keeper.keys.term);
	oracle_primary_claims(w, n);
	submit(w, n, TERM_CLAIM, operations,
		   (struct primary_command){.primary_id = n->node_id, .timeout_ms = next_timeout_ms(server)});
}

static void renew(struct world *w, struct node *n, struct server *server)
{
	const struct row_operation operations[] = {
		{.row = ROW_TERM, .checks = true, .revision = server->lease.term},
		{.row = ROW_ALIVE, .writes = true}};

	term_begin_renewal(&server->lease, node_clock_ms(w, n), next_timeout_ms(server));
	lease_changed(w, n);
	submit(w, n, TERM_RENEW, operations, (struct primary_command){.timeout_ms = next_timeout_ms(server)});
}

static void release(struct world *w, struct node *n, enum term_action action, uint32_t successor)
{
	const struct row_operation operations[2] = {
		{.row = ROW_TERM, .checks = true, .revision = server_of(w, n)->lease.term, .writes = true}};

	server_end_term(w, n, "it is released");
	submit(w, n, action, operations, (struct primary_command){.successor = successor});
}

static bool keeps_waiting(const struct server *server, const struct request *request, uint64_t now_ms)
{
	if (!request_is_pending(request))
		return false;
	if (server->awaited == TERM_RENEW)
		return request->slot == 0 && term_lease_is_valid(&server->lease, now_ms);
	return now_ms < server->submitted_ms + server->patience_ms;
}

static void take_result(struct world *w, struct node *n, struct server *server)
{
	const struct request *request = process_take_request(w, n, PROCESS_KEEPER);
	bool is_applied = request->state == REQUEST_DONE && request->succeeded;
	bool is_chosen = request->state == REQUEST_UNKNOWN && request->slot != 0;

	if (server->awaited == TERM_CLAIM && is_applied)
	{
		TRACE(&w->trace, "n%u has won term %u", n->id, request->slot);
		server->is_draining = false;
		server->progress_at = w->now;
		term_claimed(&server->keeper, &server->lease, request->slot, server->submitted_ms,
					 request->primary->timeout_ms, node_clock_ms(w, n));
		process_wake(w, n, PROCESS_REPLAY, rng_skewed(&w->primary->rng, 1, 3 * SIM_MS));
	}
	else if (server->awaited == TERM_RENEW && (is_applied || is_chosen))
		term_renewed(&server->keeper, &server->lease, server->submitted_ms, request->primary->timeout_ms,
					 node_clock_ms(w, n));
	lease_changed(w, n);
}

/* ---------------------------------------------------------------- the keeper's turn */

static struct term_majors compare_majors(const struct world *w, const struct node *n)
{
	struct term_majors majors = {0};

	for (uint32_t i = 0; i < n->config.n_members; i++)
	{
		const struct paxos_member *member = &n->config.members[i];

		majors.n_voters += !member->learner;
		if (member->learner || n->node_id > w->primary->n_upgraded ||
			member->node_id <= w->primary->n_upgraded)
			continue;
		majors.n_older++;
		majors.has_older_rival |= member->node_id != server_of(w, n)->view.primary_id;
	}
	return majors;
}

static struct term_facts gather_facts(struct world *w, const struct node *n)
{
	const struct paxos_member *member = config_member_of(&n->config, n);
	struct paxos_status status;
	bool is_overtaken = false;

	paxos_status(n->core, &status);
	for (uint32_t i = 0; i < status.n_peers; i++)
		is_overtaken |= status.peers[i].applied > n->database.table.applied;
	return (struct term_facts){.keys = server_of(w, n)->view,
							   .now_ms = node_clock_ms(w, n),
							   .node_id = n->node_id,
							   .majors = compare_majors(w, n),
							   .has_quorum = status.quorum,
							   .is_voter = member != NULL && !member->learner,
							   .leads = status.leader_id == n->node_id,
							   .is_leaving = member == NULL || member->leaving,
							   .needs_copy = n->database.diverged || snapshot_is_loading(n),
							   .has_backlog = queue_has_backlog(w->primary, &n->database.table.schema),
							   .is_serving = server_active_term(w, n) != 0,
							   .is_overtaken = is_overtaken,
							   .replay_runs = true,
							   .wants_first_term = true};
}

static void decide(struct world *w, struct node *n, struct server *server)
{
	enum term_action action;

	if (server->facts.keys.alive != server->keeper.keys.alive)
		server->progress_at = w->now;
	action = term_decide(&server->keeper, &server->lease, &server->facts);
	if (server->keeper.drain_until_ms == 0)
		server->is_draining = false;
	switch (action)
	{
		case TERM_WAIT:
			break;
		case TERM_CLAIM:
			claim(w, n, server);
			break;
		case TERM_RENEW:
			renew(w, n, server);
			break;
		case TERM_TRANSFER:
			server->is_draining = true;
			if (term_is_drained(&server->keeper, node_clock_ms(w, n), server->timeout_ms,
								server_has_writers(server)))
				release(w, n, action, server->keeper.keys.successor);
			break;
		case TERM_RELEASE_LEAVING:
		case TERM_RELEASE_NEEDS_COPY:
		case TERM_RELEASE_STUCK:
			release(w, n, action, 0);
			break;
		case TERM_END_DEPOSED:
			server_end_term(w, n, "another node has taken over");
			break;
		case TERM_END_LAPSED:
			server_end_term(w, n, "its lease has lapsed");
			break;
		case TERM_END_STALLED:
			server_end_term(w, n, "no renewal is applied");
			break;
	}
}

static void reload(struct world *w, const struct node *n, struct server *server)
{
	if (w->phase != PHASE_CHAOS)
		server->timeout_ms = w->primary->timeout_ms;
	else if (w->primary->has_reloads && rng_chance(&w->primary->rng, 30))
	{
		server->timeout_ms = w->primary->timeout_ms << rng_below(&w->primary->rng, 4) >> 1;
		TRACE(&w->trace, "n%u has a timeout of %u ms", n->id, server->timeout_ms);
	}
}

/* The nodes are to come to rest at the end of a seed. */
static void stop_keeper(struct world *w, struct node *n, struct server *server)
{
	if (server->processes[PROCESS_KEEPER].request != NULL)
		(void) process_take_request(w, n, PROCESS_KEEPER);
	server_end_term(w, n, "the seed is over");
}

void keeper_turn(struct world *w, struct node *n)
{
	struct server *server = server_of(w, n);
	const struct request *request = server->processes[PROCESS_KEEPER].request;
	sim_time turn_us = (sim_time) server->timeout_ms * SIM_MS / TURNS_PER_TIMEOUT;

	if (w->phase >= PHASE_CONVERGE)
	{
		stop_keeper(w, n, server);
		return;
	}
	if (request != NULL && !keeps_waiting(server, request, node_clock_ms(w, n)))
		take_result(w, n, server);
	else if (request == NULL)
	{
		reload(w, n, server);
		if (!server->has_facts)
			server->facts = gather_facts(w, n);
		/* Now and then the keeper is descheduled, and decides on old facts. */
		server->has_facts = !server->has_facts && primary_mishap(w, 1);
		if (!server->has_facts)
			decide(w, n, server);
	}
	process_wake(w, n, PROCESS_KEEPER, rng_between(&w->primary->rng, turn_us / 2, turn_us * 3 / 2));
}
