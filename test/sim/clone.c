/*
 * clone.c - a stopped node's database is replaced by a physical copy of another's (T9).
 *
 * The donor is any server, so the copy may be stale, diverged, or of another epoch.  The real clone_judge() decides, and the
 * steps are those of src/store/consensus/clone.c.  After a refusal the administrator puts the node's own database back.
 */
#include "libs/command/clone.h"
#include "sim.h"

#include <stdlib.h>

#include "base/bytes.h"

void clone_forget(struct node *n)
{
	free(n->clone);
	n->clone = NULL;
}

void clone_take(struct world *w, struct node *n, const struct node *donor)
{
	if (n->clone != NULL || n->config.n_members == 0 || donor == n || donor->config.n_members == 0 ||
		donor->database.table.applied == 0)
		return;
	n->clone = malloc(sizeof(*n->clone));
	*n->clone = (struct clone){.table = donor->database.table,
							   .store_id = donor->log_state.store_id,
							   .donor = donor->node_id,
							   .diverged = donor->database.diverged};
	TRACE(&w->trace, "n%u gets a clone of n%u as of slot %u", n->id, donor->id, n->clone->table.applied);
	/* Otherwise the copy ages until some other fault stops the node. */
	if (rng_chance(&w->fault_rng, 700))
		node_die(w, n, rng_chance(&w->fault_rng, 300));
}

static enum clone_verdict judge(const struct world *w, const struct node *n)
{
	const struct plog_state *log = &n->log_state;
	struct paxos_config config;
	bool has_config =
		log->config_length > 0 && config_decode(&config, log->config + 3, get_u16(log->config + 1));

	return clone_judge(&(struct clone_facts){.has_signal = true,
											 .node_id = n->node_id,
											 .log_store_id = log->store_id,
											 .log_config = has_config ? &config : NULL,
											 .log_first_slot = log->paxos.first_slot,
											 .copy_store_id = n->clone->store_id,
											 .copy_config = epochs_config(w, n->clone->table.epoch),
											 .copy_applied = n->clone->table.applied,
											 .copy_diverged = n->clone->diverged});
}

/* A copy that sets the database back is a partial loss of it, which only a minority may suffer at a time (T2). */
static bool replace_database(struct world *w, struct node *n)
{
	struct database *db = &n->database;
	const struct table *copy = &n->clone->table;

	if (n->released || node_is_alone(w, n))
		return false;
	if (copy->applied < db->table.applied)
	{
		if (!faults_may_impair(w, n))
			return false;
		if (db->lost_through < db->table.applied)
			db->lost_through = db->table.applied;
		situation_note(w, SITUATION_CLONE_STALE);
	}
	if (copy->epoch > n->config.epoch)
		situation_note(w, SITUATION_CLONE_LATER_EPOCH);
	if (n->log_state.paxos.damage.damaged)
		situation_note(w, SITUATION_CLONE_DAMAGED);
	db->table = *copy;
	db->diverged = false;
	database_flush(db);
	watchers_apply_begins(w, n);
	n->clone->is_in_place = true;
	return true;
}

/* Returns false if the node crashes before the next step.  It may also crash in one of that step's file calls. */
static bool survives(struct world *w, struct node *n)
{
	if (w->phase != PHASE_CHAOS || !rng_chance(&w->host_rng, 200))
		return true;
	situation_note(w, SITUATION_CLONE_CRASH);
	n->disk.alone = rng_chance(&w->host_rng, 300);
	n->disk.crash_in = rng_chance(&w->host_rng, 500) ? rng_between(&w->host_rng, 1, 6) : 0;
	n->disk.dead |= n->disk.crash_in == 0;
	return !n->disk.dead;
}

static bool write_restoring(struct world *w, struct node *n)
{
	struct plog_error error;
	enum plog_code code;

	n->only_recovered = false;
	n->log_state.restoring = n->clone->table.applied;
	code = plog_begin_restore(n->log, n->log_state.restoring, &error);
	if (code == PLOG_NO_SPACE && n->disk.full)
		n->dying = true;
	else if (code != PLOG_OK)
		node_log_failed(w, n, code, &error);
	return code == PLOG_OK;
}

bool clone_adopt_at_start(struct world *w, struct node *n)
{
	enum clone_verdict verdict;

	if (n->clone == NULL)
		return true;
	verdict = judge(w, n);
	TRACE(&w->trace, "n%u finds a clone as of slot %u: verdict %u", n->id, n->clone->table.applied, verdict);
	if (!paxos_id_equal(&n->clone->store_id, &n->log_state.store_id))
		oracle_check_clone(w, n, verdict == CLONE_ACCEPTED);
	else if (verdict != CLONE_OWN)
		world_fail(w, "S24", "n%u does not recognize the clone that it has adopted", n->id);
	if (verdict == CLONE_ACCEPTED && (n->clone->is_in_place || replace_database(w, n)))
	{
		if (!survives(w, n) || !write_restoring(w, n) || !survives(w, n))
			return false;
		n->clone->store_id = n->log_state.store_id;
		if (!survives(w, n))
			return false;
	}
	clone_forget(n);
	return survives(w, n);
}
