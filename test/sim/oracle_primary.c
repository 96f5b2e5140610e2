/*
 * oracle_primary.c - the invariants of primary mode.
 *
 * S19: a node holds a valid lease only while its term is the last one chosen, so no two nodes serve at once.
 * S20: every chosen transaction finds the old versions of its rows, and every acknowledged one is chosen.
 * S21: a node's tables plus its queue equal the log through its applied index, also after a crash or a snapshot.
 * S22: no number of the sequence is stored twice.
 * S25: a node whose major version no majority runs claims the term only after a long time without a primary.
 * L9: after healing there is a primary, commits succeed, and all nodes replay them.
 * L10: disks or keepers that merely stall do not end a term.
 * L11: pulses do not keep a term for longer than their bound.
 */
#include "primary.h"

#include <string.h>

/* ---------------------------------------------------------------- the lease */

/* A clock that jumps breaks the assumption of every lease.  The data must be safe all the same (M1). */
static bool clocks_are_sound(const struct world *w)
{
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		if (w->nodes[i].clock_offset_ms != w->primary->clock_offsets_ms[i])
			return false;
	return true;
}

/* A lease becomes wrong only when it is extended or when a term is chosen, and both call this. */
void oracle_primary_lease(struct world *w, const struct node *n)
{
	const struct server *server = server_of(w, n);
	/* The stall's timer may restart once, when a raised timeout falls again. */
	sim_time timeout_ms =
		server->raised_timeout_ms != 0 ? 2 * server->raised_timeout_ms : w->primary->timeout_ms;
	sim_time bound = (TERM_STALL_TIMEOUTS + 2) * timeout_ms * SIM_MS;

	if (!term_lease_is_valid(&server->lease, node_clock_ms(w, n)))
		return;
	if (server->lease.term != w->primary->term && clocks_are_sound(w))
		world_fail(w, "S19", "n%u may serve in term %u, and term %u has begun", n->id,
				   (unsigned) server->lease.term, (unsigned) w->primary->term);
	if (!w->primary->has_reloads && w->now > server->progress_at + bound)
		world_fail(w, "L11", "n%u keeps term %u for %u ms without a renewal", n->id,
				   (unsigned) server->lease.term, (unsigned) ((w->now - server->progress_at) / SIM_MS));
}

void oracle_primary_claims(struct world *w, const struct node *n)
{
	const struct server *server = server_of(w, n);
	struct term_majors majors = server->facts.majors;
	/* The node's clock may run fast. */
	sim_time bound = (sim_time) (TERM_TOO_NEW_TIMEOUTS - 2) * server->keeper.keys.timeout_ms * SIM_MS;

	if (majors.n_voters - majors.n_older <= majors.n_voters / 2 && w->now < server->progress_at + bound &&
		clocks_are_sound(w))
		world_fail(w, "S25", "n%u claims the term, and %u of %u voters are older", n->id, majors.n_older,
				   majors.n_voters);
}

void oracle_primary_term_ends(struct world *w, const struct node *n, const char *reason)
{
	if (w->primary->is_calm && w->phase < PHASE_CONVERGE)
		world_fail(w, "L10", "no node has failed, and n%u ends its term: %s", n->id, reason);
}

/* ---------------------------------------------------------------- the chosen log */

/* Returns the first row whose old version is not there, or SIM_SCHEMA_ROWS. */
static uint32_t redo(uint32_t values[SIM_SCHEMA_ROWS], const struct transaction *transaction)
{
	for (uint32_t i = 0; i < transaction->n_parts; i++)
	{
		if (values[transaction->rows[i]] != transaction->old_values[i])
			return transaction->rows[i];
		values[transaction->rows[i]] = transaction->id;
	}
	return SIM_SCHEMA_ROWS;
}

static void fold_part(struct world *w, uint64_t slot, struct transaction *transaction, uint32_t index)
{
	struct primary *primary = w->primary;
	struct chosen_part *part = &primary->parts[primary->n_parts];

	*part = (struct chosen_part){
		.slot = slot, .transaction = transaction, .is_last = index + 1 == transaction->n_parts};
	if (primary->n_parts > 0)
		memcpy(part->values, part[-1].values, sizeof(part->values));
	transaction->places[index] = primary->n_parts++;
	if (!part->is_last)
		return;
	if (redo(part->values, transaction) != SIM_SCHEMA_ROWS)
		world_fail(w, "S20", "transaction %u in slot %u has read an old row, and no node can replay it",
				   transaction->id, (unsigned) slot);
	if (primary->is_stored[transaction->number])
		world_fail(w, "S22", "transaction %u stores number %u a second time", transaction->id,
				   transaction->number);
	primary->is_stored[transaction->number] = transaction->is_chosen = true;
}

/* Only a timeout from before the healing excuses a late failover.  The margin is for slow clocks. */
static void fold_timeout(struct world *w, const struct request *request)
{
	sim_time timeout = (sim_time) request->primary->timeout_ms * SIM_MS;
	bool is_from_faults = w->phase < PHASE_HEALED || request->submitted < w->phase_began;

	w->primary->timeout_ends_at = is_from_faults ? w->now + timeout + timeout / 8 : 0;
}

void oracle_primary_folded(struct world *w, const struct request *request)
{
	if (request->primary == NULL || !request->effect_succeeded)
		return;
	if (request->primary->transaction != NULL)
		fold_part(w, request->applied, request->primary->transaction, request->primary->part);
	if (request->primary->timeout_ms != 0)
		fold_timeout(w, request);
	if (request->rows[0] != ROW_TERM)
		return;
	TRACE(&w->trace, "term %u is chosen, with primary n%u", request->applied, request->primary->primary_id);
	w->primary->term = request->applied;
	w->n_terms += request->primary->primary_id != 0;
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		oracle_primary_lease(w, &w->nodes[i]);
}

void oracle_primary_acknowledged(struct world *w, const struct transaction *transaction)
{
	if (!transaction->is_chosen)
		world_fail(w, "S20", "transaction %u is acknowledged, but not chosen", transaction->id);
	w->primary->last_commit_at = w->now;
	w->n_commits++;
}

/* ---------------------------------------------------------------- tables */

static void check_queued(struct world *w, const struct node *n, const struct table *table,
						 const struct transaction *transaction, uint32_t values[SIM_SCHEMA_ROWS])
{
	for (uint32_t i = 0; i < transaction->n_parts; i++)
		if (queue_next(w->primary, &table->schema, transaction->places[i]) != transaction->places[i])
			world_fail(w, "S21", "n%u lacks part %u of transaction %u", n->id, i, transaction->id);
	if (redo(values, transaction) != SIM_SCHEMA_ROWS)
		world_fail(w, "S21", "n%u has transaction %u in its queue, and cannot replay it", n->id,
				   transaction->id);
}

/* M45: redoes what the tables lack before their last early commit.  Returns the number of parts that "values" then reflects. */
static uint32_t fill_gaps(struct world *w, const struct node *n, const struct schema *schema,
						  uint32_t n_applied, uint32_t values[SIM_SCHEMA_ROWS])
{
	const struct chosen_part *parts = w->primary->parts;
	uint32_t end = w->primary->n_parts;

	while (end > n_applied && !queue_has_receipt(schema, end - 1))
		end--;
	for (uint32_t i = n_applied; i < end; i++)
		if (parts[i].is_last && !queue_has_receipt(schema, i) &&
			redo(values, parts[i].transaction) != SIM_SCHEMA_ROWS)
			world_fail(w, "S21", "n%u could not replay transaction %u after its early commits", n->id,
					   parts[i].transaction->id);
	return end;
}

void oracle_primary_table(struct world *w, const struct node *n, const struct table *table)
{
	const struct primary *primary = w->primary;
	uint32_t values[SIM_SCHEMA_ROWS];
	uint32_t n_applied;

	if (primary == NULL)
		return;
	memcpy(values, table->schema.values, sizeof(values));
	for (uint32_t i = queue_next(primary, &table->schema, 0); i < primary->n_parts;
		 i = queue_next(primary, &table->schema, i + 1))
		if (primary->parts[i].is_last)
			check_queued(w, n, table, primary->parts[i].transaction, values);
	for (n_applied = primary->n_parts; n_applied > 0; n_applied--)
		if (primary->parts[n_applied - 1].slot <= table->applied)
			break;
	n_applied = fill_gaps(w, n, &table->schema, n_applied, values);
	for (uint32_t row = 0; row < SIM_SCHEMA_ROWS; row++)
		if (values[row] != (n_applied > 0 ? primary->parts[n_applied - 1].values[row] : 0))
			world_fail(w, "S21", "n%u: row %u plus the queue is not the log through slot %u", n->id, row,
					   (unsigned) table->applied);
}

/* ---------------------------------------------------------------- liveness */

sim_time oracle_primary_timeout_end(const struct world *w)
{
	return w->primary != NULL ? w->primary->timeout_ends_at : 0;
}

void oracle_primary_steady(struct world *w)
{
	uint32_t n_active = 0;

	if (w->primary == NULL)
		return;
	for (uint32_t i = 1; i <= w->config.n_nodes; i++)
		n_active += server_active_term(w, &w->nodes[i]) != 0;
	if (n_active != 1)
		world_fail(w, "L9", "everything is healed, and %u nodes are the primary", n_active);
	if (w->primary->last_commit_at < w->phase_began)
		world_fail(w, "L9", "there is a primary, and no commit succeeds");
}

void oracle_primary_converged(struct world *w, const struct node *n)
{
	if (w->primary != NULL && queue_has_backlog(w->primary, &n->database.table.schema))
		world_fail(w, "L9", "n%u never replays its queue", n->id);
}
