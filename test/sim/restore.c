/*
 * restore.c - restores a backup into a formed cluster (C16), as the workers do.
 *
 * Until the jump, clients mostly clear the tables, so that their commands race with it.  A leader jumps when the rule allows.
 * Afterwards each node that has an older session restarts, the restorer loads the backup, perhaps after some failed attempts,
 * and the others fetch it as a snapshot (snapshot.c).
 */
#include "sim.h"

#define LOOK_US (60 * SIM_MS)
/* The oracle's arrays are indexed by slot, so jumps are short.  They still pass the unchosen tail of a deposed leader. */
#define JUMP_SLOTS_MIN 100
#define JUMP_SLOTS_MAX 400

static struct paxos_status status_of(const struct node *n)
{
	struct paxos_status status;

	paxos_status(n->core, &status);
	return status;
}

/* What must happen eventually does so with that chance per mille during chaos, and at once afterwards. */
static bool happens(struct world *w, uint32_t chance)
{
	return w->phase != PHASE_CHAOS || rng_chance(&w->restore.rng, chance);
}

/* Ends the node's life, with or without its machine, with that chance per mille. */
static bool crashes(struct world *w, struct node *n, uint32_t chance)
{
	if (w->phase != PHASE_CHAOS || !rng_chance(&w->restore.rng, chance))
		return false;
	n->disk.dead = true;
	n->disk.alone = rng_chance(&w->restore.rng, 500);
	return true;
}

/* ---------------------------------------------------------------- the backup */

void restore_read_backup(const struct world *w, const struct paxos_config *config, struct table *table)
{
	struct rng r;

	rng_seed(&r, w->draws, 31);
	*table = (struct table){.applied = config->start, .epoch = config->epoch};
	for (uint32_t i = 0; i < SIM_ROWS; i++)
	{
		struct table_row *row = &table->rows[i];

		if (rng_chance(&r, 300))
			continue;
		row->present = true;
		row->revision = row->create_revision = rng_between(&r, 1, config->start);
		row->value_digest = rng_next(&r);
		row->hash.low = rng_next(&r);
		table->hash = state_hash_add(table->hash, row->hash);
	}
}

bool table_has_rows(const struct table *table)
{
	for (uint32_t i = 0; i < SIM_ROWS; i++)
		if (table->rows[i].present)
			return true;
	return false;
}

/* ---------------------------------------------------------------- what the rest of the world asks */

bool restore_is_planned(const struct world *w)
{
	return (w->config.themes & THEME_RESTORE) != 0 && w->restore.slot == 0 && w->phase == PHASE_CHAOS;
}

bool restore_is_pending(const struct world *w)
{
	uint32_t holders = 0;

	if (!w->restore.proposed || w->restore.completed_at != 0)
		return false;
	for (uint32_t i = 1; i <= w->config.n_nodes && w->restore.slot != 0; i++)
		holders += world_is_voter(w, i) && w->nodes[i].database.flushed.applied >= w->restore.slot;
	return holders < world_majority(w);
}

bool restore_refuses_work(const struct node *n)
{
	struct paxos_status status;
	uint32_t holders = 0;

	if (!config_has_jumped(&n->config))
		return false;
	status = status_of(n);
	for (uint32_t i = 0; i < status.n_peers; i++)
		holders += !n->config.members[i].learner && status.peers[i].applied >= n->config.start;
	return holders <= (uint32_t) __builtin_popcount(config_voters(&n->config)) / 2;
}

bool restore_ends_run(struct world *w, struct node *n, const struct paxos_config *config)
{
	if (n->session == 0 || n->session > config->base.slot)
		return false;
	TRACE(&w->trace, "n%u restarts: session %u is from before the jump", n->id, n->session);
	n->dying = true;
	return true;
}

/* ---------------------------------------------------------------- the jump */

/* Also true if the log cannot be read. */
static bool has_unapplied_command(struct world *w, struct node *n, uint64_t end)
{
	for (uint64_t slot = n->database.table.applied + 1; slot <= end; slot++)
	{
		struct paxos_entry entry;
		struct entry_header header;
		struct plog_error error;
		enum plog_code code = plog_read(n->log, slot, &entry, &error);

		if (code != PLOG_OK)
			node_log_failed(w, n, code, &error);
		if (code != PLOG_OK || !entry_decode_header(&entry, &header) || entry_is_numbered(header.kind))
			return true;
	}
	return false;
}

static bool is_empty(struct world *w, struct node *n)
{
	struct paxos_status status = status_of(n);

	return status.behind == 0 && !n->database.diverged && !table_has_rows(&n->database.table) &&
		   !has_unapplied_command(w, n, status.end);
}

static void jump(struct world *w, struct node *n)
{
	struct paxos_entry entry;
	struct paxos_config next;
	struct plog_error error;
	uint64_t stop_slot = status_of(n).end + 1;
	uint64_t slot = stop_slot + rng_between(&w->restore.rng, JUMP_SLOTS_MIN, JUMP_SLOTS_MAX);

	TRACE(&w->trace, "n%u proposes a jump from slot %u to slot %u", n->id, stop_slot, slot);
	paxos_jump(n->core, slot, false);
	node_drain_writes(w, n);
	w->restore.proposed = true;
	if (n->dying || n->disk.dead)
		return;
	if (plog_read(n->log, stop_slot, &entry, &error) != PLOG_OK ||
		stop_sign_decode(&entry, &next) != DECODE_OK || next.start != slot ||
		config_restorer(&next) != n->node_id || !config_same_members(&next, &n->config))
		world_fail(w, "C16", "n%u does not write the stop sign that it was asked for", n->id);
	epochs_proposed(w, &next);
	faults_strike_soon(w, &w->restore.rng);
}

/* ---------------------------------------------------------------- the load */

static bool may_load(const struct node *n)
{
	struct paxos_status status = status_of(n);

	if (!config_has_jumped(&n->config) || config_restorer(&n->config) != n->node_id || n->fetch != NULL ||
		status.changing)
		return false;
	for (uint32_t i = 0; i < status.n_peers; i++)
		if (status.peers[i].applied >= n->config.start)
			return false;
	return true;
}

/* The load is one synchronous transaction, and the log has no RESTORING record for it. */
static void load(struct world *w, struct node *n)
{
	struct table table;

	restore_read_backup(w, &n->config, &table);
	oracle_installs(w, n, &table);
	n->database.table = table;
	n->database.diverged = false;
	database_flush(&n->database);
	TRACE(&w->trace, "n%u has loaded the backup as of slot %u", n->id, table.applied);
	situation_note(w, SITUATION_BACKUP_LOADED);
	watchers_apply_begins(w, n);
	if (crashes(w, n, 200))
		return;
	paxos_restored(n->core, &(struct paxos_restored){.slot = table.applied}, NULL);
	node_pump(w, n);
	ring_restored(w, n, 0);
	apply_schedule(w, n);
}

/* ---------------------------------------------------------------- at a start */

bool restore_trim_at_start(struct world *w, struct node *n)
{
	const struct paxos_durable_state *state = &n->log_state.paxos;
	const struct paxos_config *config = epochs_config(w, state->promise_epoch);

	if (!state->damage.damaged || config == NULL || !config_has_jumped(config) ||
		(state->first_slot > config->start && state->damage.lowest_written > config->start))
		return true;
	TRACE(&w->trace, "n%u trims its damaged log through the jump to slot %u", n->id, config->start);
	situation_note(w, SITUATION_JUMP_DAMAGED);
	n->only_recovered = false;
	return snapshot_trim_at_start(w, n, config->start);
}

/* ---------------------------------------------------------------- each node's turn */

void restore_init(struct world *w)
{
	struct restore *restore = &w->restore;

	rng_seed(&restore->rng, w->draws, 32);
	restore->begins_at = rng_below(&restore->rng, w->config.chaos_ms * SIM_MS / 2 + 1);
	restore->load_chance = (uint32_t) rng_skewed(&restore->rng, 10, 1000);
	restore->restart_chance = (uint32_t) rng_skewed(&restore->rng, 2, 1000);
}

void restore_schedule(struct world *w, struct node *n)
{
	if ((w->config.themes & THEME_RESTORE) != 0)
		world_schedule(w, rng_skewed(&w->restore.rng, SIM_MS, LOOK_US),
					   (struct event){.kind = EVENT_RESTORE, .node = n->id, .life = n->life});
}

void restore_run(struct world *w, struct node *n)
{
	struct restore *restore = &w->restore;

	if (restore->slot != 0 && restore->completed_at == 0 && !restore_is_pending(w))
		restore->completed_at = w->now;
	if (happens(w, restore->restart_chance) && restore_ends_run(w, n, &n->config))
		return;
	restore_schedule(w, n);
	if (restore_is_planned(w) && w->now >= restore->begins_at && paxos_can_change(n->core) && is_empty(w, n))
		jump(w, n);
	else if (may_load(n) && happens(w, restore->load_chance))
		load(w, n);
}
