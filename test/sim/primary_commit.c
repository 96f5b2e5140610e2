/*
 * primary_commit.c - sessions, the replay queue and the replay worker (M1, M3 to M8, M19, M20, M45 to M47).
 *
 * This follows capture/commit.c, capture/sequences.c and replay/worker.c of src/frozen/logical, which need PostgreSQL.  A transaction locks and
 * reads some rows, and overwrites each with its own id.  It also stores a number of the schema's one sequence.
 */
#include "primary.h"

#define POLL_US (50 * SIM_MS)

/* ---------------------------------------------------------------- the replay queue (M5) */

static void queue_set(struct schema *schema, uint32_t place, bool is_queued)
{
	uint64_t bit = UINT64_C(1) << place % 64;

	schema->queue[place / 64] =
		is_queued ? schema->queue[place / 64] | bit : schema->queue[place / 64] & ~bit;
}

bool queue_has_receipt(const struct schema *schema, uint32_t place)
{
	return (schema->receipts[place / 64] >> place % 64 & 1) != 0;
}

static void redeem_receipts(struct schema *schema)
{
	for (uint32_t i = 0; i < SIM_PARTS / 64; i++)
	{
		uint64_t pairs = schema->queue[i] & schema->receipts[i];

		schema->queue[i] &= ~pairs;
		schema->receipts[i] &= ~pairs;
	}
}

uint32_t queue_next(const struct primary *primary, const struct schema *schema, uint32_t from)
{
	for (; from < primary->n_parts; from = from / 64 * 64 + 64)
	{
		uint64_t rest = (schema->queue[from / 64] & ~schema->receipts[from / 64]) >> from % 64;

		if (rest != 0)
			return from + (uint32_t) __builtin_ctzll(rest);
	}
	return primary->n_parts;
}

static struct transaction *first_queued(const struct primary *primary, const struct schema *schema)
{
	for (uint32_t i = queue_next(primary, schema, 0); i < primary->n_parts;
		 i = queue_next(primary, schema, i + 1))
		if (primary->parts[i].is_last)
			return primary->parts[i].transaction;
	return NULL;
}

bool queue_has_backlog(const struct primary *primary, const struct schema *schema)
{
	return first_queued(primary, schema) != NULL;
}

static void take_from_queue(struct schema *schema, const struct transaction *transaction)
{
	for (uint32_t i = 0; i < transaction->n_parts; i++)
		queue_set(schema, transaction->places[i], false);
}

static void write_rows(struct world *w, const struct node *n, struct schema *schema,
					   const struct transaction *transaction)
{
	for (uint32_t i = 0; i < transaction->n_parts; i++)
	{
		if (schema->values[transaction->rows[i]] != transaction->old_values[i])
			world_fail(w, "S20", "n%u: transaction %u does not find the old version of row %u", n->id,
					   transaction->id, transaction->rows[i]);
		schema->values[transaction->rows[i]] = transaction->id;
	}
}

static void replay_steps(struct world *w, const struct node *n, struct schema *schema,
						 const struct transaction *transaction)
{
	write_rows(w, n, schema, transaction);
	if (transaction->position > schema->sequence)
		schema->sequence = transaction->position;
}

/* M46, as in replay/direct.c.  Chance stands for the transactions that it declines, fails at or has no time for. */
static bool replays_directly(struct world *w, const struct node *n, const struct schema *schema,
							 const struct transaction *transaction)
{
	const struct transaction *speculated = server_of(w, n)->speculated;

	/* Apply would wait for the row's lock until its timeout. */
	if (speculated != NULL && speculated->rows[0] == transaction->rows[0])
		return false;
	if (!server_of(w, n)->has_consent || transaction->n_parts > 1)
		return false;
	if (queue_has_backlog(w->primary, schema))
		return false;
	if (queue_has_receipt(schema, transaction->places[0]))
		return false;
	return rng_chance(&w->primary->rng, 800);
}

void primary_apply(struct world *w, const struct node *n, struct table *table,
				   const struct entry_header *header)
{
	const struct primary_command *command =
		w->primary != NULL ? request_of_command(w, header)->primary : NULL;

	if (command == NULL)
		return;
	if (command->transaction != NULL && replays_directly(w, n, &table->schema, command->transaction))
		replay_steps(w, n, &table->schema, command->transaction);
	else if (command->transaction != NULL)
		queue_set(&table->schema, command->transaction->places[command->part], true);
	redeem_receipts(&table->schema);
}

static void commit_locally(struct world *w, struct node *n)
{
	oracle_primary_table(w, n, &n->database.table);
	database_commit(w, n);
}

/* ---------------------------------------------------------------- sessions */

bool server_has_writers(const struct server *server)
{
	for (uint32_t i = 0; i < SIM_SESSIONS; i++)
		if (server->backends[i].state != SESSION_IDLE)
			return true;
	return false;
}

static bool is_locked(const struct server *server, uint32_t row)
{
	for (const struct backend *other = server->backends; other < server->backends + SIM_SESSIONS; other++)
	{
		if (other->state == SESSION_IDLE || other->state == SESSION_ORPHANED)
			continue;
		for (uint32_t i = 0; i < other->transaction->n_parts; i++)
			if (other->transaction->rows[i] == row)
				return true;
	}
	return false;
}

/* nextval() is not transactional, and is durable only with a later commit. */
static uint32_t take_number(struct node *n, struct server *server, struct backend *backend)
{
	uint32_t spare = server->spare_number;

	server->spare_number = 0;
	backend->drew_number = spare == 0;
	if (spare != 0)
		return spare;
	server->last_move = ++n->database.table.schema.sequence;
	return n->database.table.schema.sequence;
}

/* Chaos leaves some of the parts that a seed may have to the later phases. */
static bool has_room(const struct world *w)
{
	uint32_t limit =
		w->phase < PHASE_STEADY ? SIM_PARTS * 3 / 4 : SIM_PARTS - SIM_NODES * SIM_SESSIONS * PARTS_MAX;

	return w->primary->n_transactions < limit && w->primary->n_submitted_parts < limit;
}

static void begin(struct world *w, struct node *n, struct server *server, struct backend *backend)
{
	struct primary *primary = w->primary;
	struct transaction *transaction = &primary->transactions[primary->n_transactions];
	uint32_t n_parts =
		rng_chance(&primary->rng, 200) ? (uint32_t) rng_between(&primary->rng, 2, PARTS_MAX) : 1;
	uint32_t first = (uint32_t) rng_below(&primary->rng, SIM_SCHEMA_ROWS);

	*transaction = (struct transaction){
		.id = primary->n_transactions + 1, .term = server->active_term, .n_parts = n_parts};
	for (uint32_t i = 0; i < n_parts; i++)
	{
		transaction->rows[i] = (first + i) % SIM_SCHEMA_ROWS;
		transaction->old_values[i] = n->database.table.schema.values[transaction->rows[i]];
		if (is_locked(server, transaction->rows[i]))
			return;
	}
	primary->n_transactions++;
	*backend = (struct backend){.state = SESSION_OPEN, .transaction = transaction};
	transaction->number = take_number(n, server, backend);
	TRACE(&w->trace, "n%u begins transaction %u in term %u: %u rows from %u, number %u", n->id,
		  transaction->id, transaction->term, n_parts, first, transaction->number);
}

static void end_transaction(struct world *w, struct node *n, struct backend *backend, const char *how)
{
	TRACE(&w->trace, "n%u transaction %u %s", n->id, backend->transaction->id, TRACE_STRING(how));
	backend->state = SESSION_IDLE;
}

/* M19: a commit carries the sequence if it is in the shared set, whoever moved it. */
static void read_moved_sequence(const struct node *n, struct server *server, struct backend *backend)
{
	if (backend->drew_number || server->last_move != 0)
		backend->transaction->position = n->database.table.schema.sequence;
	backend->carried_move = server->last_move;
}

static void check_for_orphans(struct world *w, const struct node *n, const struct server *server)
{
	for (uint32_t i = 0; i < SIM_SESSIONS; i++)
		if (server->backends[i].state == SESSION_ORPHANED)
			server_end_term(w, n, "a commit has found an orphan");
}

static void submit_part(struct world *w, struct node *n, enum process_kind kind, struct backend *backend)
{
	struct server *server = server_of(w, n);
	struct transaction *transaction = backend->transaction;
	const struct row_operation operations[] = {
		{.row = ROW_TERM, .checks = true, .revision = transaction->term}, {.row = ROW_STEPS, .writes = true}};

	if (backend->next_part == 0)
		read_moved_sequence(n, server, backend);
	if (backend->next_part + 1 == transaction->n_parts)
		check_for_orphans(w, n, server);
	if (server_active_term(w, n) != transaction->term)
	{
		end_transaction(w, n, backend, "ends with its term");
		return;
	}
	backend->state = SESSION_WAITING;
	w->primary->n_submitted_parts++;
	process_submit(w, n, kind, operations, 2,
				   (struct primary_command){.transaction = transaction, .part = backend->next_part++});
}

/* The session keeps the number that it has drawn, and a later transaction stores it. */
static void roll_back(struct world *w, struct node *n, struct server *server, struct backend *backend)
{
	if (server->active_term == backend->transaction->term)
		server->spare_number = backend->transaction->number;
	end_transaction(w, n, backend, "is rolled back");
}

static void become_orphan(struct world *w, const struct node *n, struct backend *backend)
{
	TRACE(&w->trace, "n%u transaction %u is an orphan", n->id, backend->transaction->id);
	backend->state = SESSION_ORPHANED;
}

/* Whether all slots between those two have transactions of the primary, and so cannot have changed the term. */
static bool has_only_steps_between(const struct primary *primary, uint64_t after, uint64_t before)
{
	uint64_t n = 0;

	for (uint32_t i = primary->n_parts; i > 0 && primary->parts[i - 1].slot > after; i--)
		n += primary->parts[i - 1].slot < before;
	return after + n + 1 == before;
}

/* M45, as in consensus/early_commit.c. */
void primary_resolved(struct world *w, const struct node *n, const struct request *request)
{
	const struct transaction *transaction = request->primary != NULL ? request->primary->transaction : NULL;
	struct server *server;

	if (transaction == NULL || !w->primary->commits_early || transaction->n_parts > 1)
		return;
	server = server_of(w, n);
	if (!has_only_steps_between(w->primary, n->database.table.applied, request->slot) ||
		server->view.term != transaction->term)
		return;
	if (!transaction->is_chosen)
		world_fail(w, "S20", "n%u lets transaction %u commit early, but it has no effect", n->id,
				   transaction->id);
	for (uint32_t i = 0; i < SIM_SESSIONS; i++)
		if (server->processes[PROCESS_SESSION + i].request == request)
			server->backends[i].early_slot = request->slot;
	primary_answered(w, request);
}

static void await_verdict(struct world *w, struct node *n, enum process_kind kind, struct backend *backend)
{
	const struct request *request = server_of(w, n)->processes[kind].request;
	bool is_last = backend->next_part == backend->transaction->n_parts;

	if (backend->early_slot != 0)
	{
		(void) process_take_request(w, n, kind);
		backend->state = SESSION_COMMITTING;
		if (n->database.table.applied >= backend->early_slot)
			backend->early_slot = 0;
		return;
	}
	if (request_is_pending(request) && server_active_term(w, n) == backend->transaction->term &&
		!primary_mishap(w, 4))
		return;
	(void) process_take_request(w, n, kind);
	if (request->state == REQUEST_DONE && request->succeeded)
		backend->state = is_last ? SESSION_COMMITTING : SESSION_OPEN;
	else if (is_last && request->state == REQUEST_UNKNOWN)
		become_orphan(w, n, backend);
	else
		end_transaction(w, n, backend, "has had no effect");
}

static void commit(struct world *w, struct node *n, struct server *server, struct backend *backend)
{
	uint32_t place = backend->transaction->places[0];

	write_rows(w, n, &n->database.table.schema, backend->transaction);
	if (backend->early_slot != 0)
		n->database.table.schema.receipts[place / 64] |= UINT64_C(1) << place % 64;
	else
		take_from_queue(&n->database.table.schema, backend->transaction);
	commit_locally(w, n);
	if (server->last_move <= backend->carried_move)
		server->last_move = 0;
	oracle_primary_acknowledged(w, backend->transaction);
	end_transaction(w, n, backend, "is committed");
}

static void finish_abort(struct world *w, struct node *n, struct server *server, struct backend *backend)
{
	if (server->lease.term == backend->transaction->term)
		server_end_term(w, n, "a transaction is an orphan");
	end_transaction(w, n, backend, "has aborted");
}

static void ask_for_transfer(struct world *w, struct node *n, enum process_kind kind)
{
	uint32_t successor = (uint32_t) rng_between(&w->primary->rng, 1, w->config.n_nodes);

	TRACE(&w->trace, "n%u asks for a transfer to n%u", n->id, successor);
	process_submit(w, n, kind, &(struct row_operation){.row = ROW_SUCCESSOR, .writes = true}, 1,
				   (struct primary_command){.successor = successor});
}

static void idle(struct world *w, struct node *n, enum process_kind kind, struct backend *backend)
{
	struct server *server = server_of(w, n);

	if (server->processes[kind].request != NULL)
		(void) process_take_request(w, n, kind);
	else if (server_active_term(w, n) == 0 || server->is_draining || !has_room(w))
		return;
	else if (primary_mishap(w, 3))
		ask_for_transfer(w, n, kind);
	else
		begin(w, n, server, backend);
}

/* After chaos, nothing is checked that needs many commits. */
static sim_time pause_of(struct world *w, const struct backend *backend)
{
	struct primary *primary = w->primary;

	if (backend->state == SESSION_IDLE)
		return rng_between(&primary->rng, 1, primary->think_us * (w->phase == PHASE_CHAOS ? 1 : 2));
	if (backend->state == SESSION_WAITING)
		return POLL_US;
	return rng_skewed(&primary->rng, 1, backend->state == SESSION_ORPHANED ? primary->think_us : POLL_US);
}

void session_turn(struct world *w, struct node *n, enum process_kind kind)
{
	struct server *server = server_of(w, n);
	struct backend *backend = &server->backends[kind - PROCESS_SESSION];

	if (backend->state == SESSION_IDLE)
		idle(w, n, kind, backend);
	else if (backend->state == SESSION_OPEN && w->phase == PHASE_CHAOS && rng_chance(&w->primary->rng, 150))
		roll_back(w, n, server, backend);
	else if (backend->state == SESSION_OPEN)
		submit_part(w, n, kind, backend);
	else if (backend->state == SESSION_WAITING)
		await_verdict(w, n, kind, backend);
	else if (backend->state == SESSION_COMMITTING && primary_mishap(w, 4))
		become_orphan(w, n, backend);
	else if (backend->state == SESSION_COMMITTING)
		commit(w, n, server, backend);
	else
		finish_abort(w, n, server, backend);
	if (backend->state != SESSION_IDLE || server->active_term != 0 || server->processes[kind].request != NULL)
		process_wake(w, n, kind, pause_of(w, backend));
}

/* ---------------------------------------------------------------- the replay worker */

/* Parts of an earlier term that are left when the queue is drained will never get their last part. */
static void sweep_earlier_terms(const struct primary *primary, struct schema *schema, uint64_t term)
{
	for (uint32_t i = queue_next(primary, schema, 0); i < primary->n_parts;
		 i = queue_next(primary, schema, i + 1))
		if (primary->parts[i].transaction->term < term)
			queue_set(schema, i, false);
}

/* M47, as in replay/speculation.c.  A missing old row only ends the attempt. */
void replay_speculate(struct world *w, const struct node *n)
{
	const struct schema *schema = &n->database.table.schema;
	struct server *server = server_of(w, n);
	const struct transaction *latest = NULL;

	if (!server->has_consent || server->speculated != NULL || queue_has_backlog(w->primary, schema))
		return;
	for (uint32_t i = queue_next(w->primary, schema, 0); i < w->primary->n_parts;
		 i = queue_next(w->primary, schema, i + 1))
		latest = w->primary->parts[i].transaction;
	if (latest != NULL && schema->values[latest->rows[0]] == latest->old_values[0])
		server->speculated = latest;
}

/* Commits the speculative row with the rest of the first transaction in the queue, or rolls it back. */
static void end_speculation(struct world *w, struct node *n)
{
	struct schema *schema = &n->database.table.schema;
	const struct transaction *first = first_queued(w->primary, schema);
	const struct transaction *speculated = server_of(w, n)->speculated;
	struct transaction rest;

	server_of(w, n)->speculated = NULL;
	if (speculated == NULL || first != speculated)
		return;
	rest = *speculated;
	schema->values[rest.rows[0]] = rest.old_values[0] = rest.id;
	replay_steps(w, n, schema, &rest);
	take_from_queue(schema, first);
}

/* Returns whether the queue is drained. */
static bool replay_batch(struct world *w, struct node *n)
{
	struct schema *schema = &n->database.table.schema;
	const struct transaction *transaction = first_queued(w->primary, schema);

	for (uint64_t left = rng_skewed(&w->primary->rng, 1, 16); left > 0 && transaction != NULL; left--)
	{
		TRACE(&w->trace, "n%u replays transaction %u", n->id, transaction->id);
		replay_steps(w, n, schema, transaction);
		take_from_queue(schema, transaction);
		transaction = first_queued(w->primary, schema);
	}
	if (transaction == NULL)
		sweep_earlier_terms(w->primary, schema, server_of(w, n)->view.term);
	commit_locally(w, n);
	return transaction == NULL;
}

static void activate(struct world *w, const struct node *n, struct server *server)
{
	uint64_t term = server->drained_for;

	server->drained_for = 0;
	if (server->lease.term != term)
		return;
	TRACE(&w->trace, "n%u is the primary in term %u", n->id, term);
	server->active_term = term;
	for (enum process_kind kind = PROCESS_SESSION; kind < PROCESS_REPLAY; kind++)
		process_wake(w, n, kind, rng_skewed(&w->primary->rng, 1, w->primary->think_us));
}

void replay_turn(struct world *w, struct node *n)
{
	struct server *server = server_of(w, n);

	if (server->drained_for != 0)
		activate(w, n, server);
	if (server->active_term != 0)
		return;
	server->has_consent = false;
	end_speculation(w, n);
	/* M3: until they end, the last term's transactions may still take their own steps from the queue. */
	if (!server_has_writers(server) && replay_batch(w, n))
	{
		server->drained_for = server->lease.term;
		server->has_consent = w->primary->replays_directly && server->drained_for == 0;
		if (server->drained_for == 0)
			return;
	}
	process_wake(w, n, PROCESS_REPLAY, rng_skewed(&w->primary->rng, SIM_MS, POLL_US));
}

/* ---------------------------------------------------------------- snapshots (M8) */

bool primary_stop_writing(struct world *w, struct node *n)
{
	if (w->primary == NULL)
		return true;
	server_end_term(w, n, "a snapshot is being loaded");
	server_of(w, n)->speculated = NULL;
	return !server_has_writers(server_of(w, n));
}
