/*
 * situations.c - notes which rare situations a run reaches.
 *
 * This is the only part of the simulator that reads the core's private state.  It judges nothing, draws no random numbers
 * and writes no trace, so a situation can be added without changing what any seed does.
 */
#include "sim.h"

#include <inttypes.h>
#include <stdio.h>

#include "paxos/internal.h"

/* A situation is reported as rare if fewer than one in this many seeds reach it. */
#define RARE_ONE_IN 500

static const char *const texts[] = {
	[SITUATION_HISTORY] = "a node catches up by History",
	[SITUATION_HISTORY_OWES_ANSWER] = "a node starts History while it owes an answer",
	[SITUATION_HISTORY_AS_PROPOSER] = "a leader or candidate starts History",
	[SITUATION_HISTORY_DAMAGED] = "a damaged node catches up by History",
	[SITUATION_HISTORY_TRIMMED] = "a node trims its log during History",
	[SITUATION_HISTORY_SNAPSHOT] = "a node installs a snapshot during History",
	[SITUATION_HISTORY_SOURCE_TRIMMED] = "the source of History has trimmed the requested entries",
	[SITUATION_HISTORY_FIRST_LEADER] = "the named first leader enters its epoch by History",
	[SITUATION_HISTORY_CRASH] = "a node crashes during History",
	[SITUATION_READ_BEFORE_STOP_CHOSEN] = "a read waits at a leader whose stop sign is not yet chosen",
	[SITUATION_READ_AFTER_STOP_CHOSEN] = "a read waits at a leader whose stop sign is chosen",
	[SITUATION_READ_WHILE_ENTERING] = "a read waits at a node that is entering an epoch",
	[SITUATION_ENTERING_CRASH] = "a node crashes while entering an epoch",
	[SITUATION_REPAIR_FROM_DAMAGED] = "a damaged log repairs another",
	[SITUATION_REPAIR_FROM_DAMAGED_OTHER_BALLOT] = "a damaged log repairs one of another ballot",
	[SITUATION_REPAIR_TRIMMED] = "a log is trimmed during its repair",
	[SITUATION_START_CRASH] = "a node crashes during recovery",
	[SITUATION_START_CRASH_THEN_POWER_LOSS] = "power fails after a crash during recovery",
	[SITUATION_ADOPTION_TRIMMED] = "a candidate trims its log during adoption",
	[SITUATION_ADOPTION_SOURCE_TRIMMED] = "a node trims its log while a candidate adopts it",
	[SITUATION_ADOPTION_STOP_SIGN] = "a candidate pulls a stop sign",
	[SITUATION_ADOPTION_DOUBTFUL] = "a candidate pulls a doubtful log",
	[SITUATION_SYNC_TRIMMED] = "a follower trims its log while it stages a Sync",
	[SITUATION_SNAPSHOT_WHILE_PROPOSING] = "a leader or candidate installs a snapshot",
	[SITUATION_BACKUP_LOADED] = "the restorer loads a backup after a jump",
	[SITUATION_JUMP_DAMAGED] = "a log loses the record by which it jumped",
	[SITUATION_CLONE_STALE] = "a clone is older than the database that it replaces",
	[SITUATION_CLONE_LATER_EPOCH] = "a clone is of a later epoch than the log",
	[SITUATION_CLONE_DAMAGED] = "a node with a damaged log adopts a clone",
	[SITUATION_CLONE_CRASH] = "a node crashes while it adopts a clone",
	[SITUATION_LOG_KEPT] = "a log is kept for a member that is behind",
	[SITUATION_LOG_OUT_OF_ROOM] = "a log has no room for what a member needs",
};

_Static_assert(sizeof(texts) / sizeof(texts[0]) == SITUATIONS, "every situation has a text");
_Static_assert(SITUATIONS <= 64, "world.situations has a bit for each");

void situation_note(struct world *w, enum situation situation)
{
	w->situations |= UINT64_C(1) << situation;
}

bool situation_was_reached(const struct world *w, enum situation situation)
{
	return (w->situations >> situation & 1) != 0;
}

const char *situation_text(enum situation situation)
{
	return texts[situation];
}

static void note_if(struct world *w, enum situation situation, bool holds)
{
	if (holds)
		situation_note(w, situation);
}

/* ---------------------------------------------------------------- observing a node */

bool situations_is_in_history(const struct node *n)
{
	return n->core != NULL && n->core->history.active;
}

static bool owes_answer(const struct paxos *p)
{
	for (uint32_t i = 0; i < p->n_peers; i++)
	{
		const struct peer *peer = &p->peers[i];

		if (peer->promise.owed || peer->accepted.owed || peer->owe_gap || peer->owe_sync_progress ||
			peer->owe_chunk)
			return true;
	}
	return false;
}

static bool has_waiting_read(const struct paxos *p)
{
	for (uint32_t i = 0; i < p->n_peers; i++)
		if (p->peers[i].read_waiting)
			return true;
	return false;
}

/* History starts in a tick, which also discards the answers and the role, so these are recorded beforehand. */
void situations_before_tick(struct node *n)
{
	const struct paxos *p = n->core;

	if (p->history.since_ms == 0 || p->history.active)
		return;
	n->owed_before_history = owes_answer(p);
	n->proposed_before_history = is_proposing(p);
}

void situations_after_input(struct world *w, const struct node *n)
{
	const struct paxos *p = n->core;

	if (p->history.active)
	{
		situation_note(w, SITUATION_HISTORY);
		note_if(w, SITUATION_HISTORY_OWES_ANSWER, n->owed_before_history);
		note_if(w, SITUATION_HISTORY_AS_PROPOSER, n->proposed_before_history);
		note_if(w, SITUATION_HISTORY_DAMAGED, p->damage.damaged);
	}
	if (p->entering.active)
	{
		note_if(w, SITUATION_HISTORY_FIRST_LEADER,
				ballot_is_last(p->accepted) && p->entering.config.first_leader == n->node_id);
		note_if(w, SITUATION_READ_WHILE_ENTERING, p->reader.answered_token < p->reader.last_token);
	}
	if (p->role == PAXOS_LEADER && p->stop.slot != 0 && has_waiting_read(p))
		situation_note(w, p->leader_chosen < p->stop.slot ? SITUATION_READ_BEFORE_STOP_CHOSEN
														  : SITUATION_READ_AFTER_STOP_CHOSEN);
	if (p->adoption.active)
	{
		note_if(w, SITUATION_ADOPTION_STOP_SIGN,
				p->adoption.through > p->adoption.base && p->staged.slot != 0);
		note_if(w, SITUATION_ADOPTION_DOUBTFUL, p->adoption.all_voters);
	}
}

void situations_sent(struct world *w, const struct node *n, const struct paxos_message *m)
{
	const struct paxos *p = n->core;

	if (m->type == PAXOS_HISTORY)
		note_if(w, SITUATION_HISTORY_SOURCE_TRIMMED, m->history.first_slot > m->previous_slot + 1);
	if (m->type == PAXOS_REPAIR && m->n_entries > 0 && p->damage.damaged)
		situation_note(w, ballot_equal(m->repair.accepted, p->accepted)
							  ? SITUATION_REPAIR_FROM_DAMAGED
							  : SITUATION_REPAIR_FROM_DAMAGED_OTHER_BALLOT);
}

static bool is_being_adopted(const struct world *w, const struct node *n)
{
	for (uint32_t i = 1; i <= w->n_machines; i++)
	{
		const struct paxos *p = w->nodes[i].core;

		if (p != NULL && p->adoption.active && p->adoption.through < p->adoption.end &&
			p->peers[p->adoption.source].member.node_id == n->node_id)
			return true;
	}
	return false;
}

void situations_before_trim(struct world *w, const struct node *n)
{
	const struct paxos *p = n->core;

	note_if(w, SITUATION_HISTORY_TRIMMED, p->history.active);
	note_if(w, SITUATION_REPAIR_TRIMMED, p->repair.active);
	note_if(w, SITUATION_ADOPTION_TRIMMED, p->adoption.active);
	note_if(w, SITUATION_ADOPTION_SOURCE_TRIMMED, is_being_adopted(w, n));
	note_if(w, SITUATION_SYNC_TRIMMED, !ballot_none(p->staging.ballot));
}

void situations_before_snapshot(struct world *w, const struct node *n)
{
	note_if(w, SITUATION_HISTORY_SNAPSHOT, n->core->history.active);
	note_if(w, SITUATION_SNAPSHOT_WHILE_PROPOSING, is_proposing(n->core));
}

void situations_before_crash(struct world *w, const struct node *n)
{
	note_if(w, SITUATION_START_CRASH, n->log == NULL);
	note_if(w, SITUATION_HISTORY_CRASH, situations_is_in_history(n));
	note_if(w, SITUATION_ENTERING_CRASH, n->core != NULL && n->core->entering.active);
}

/* ---------------------------------------------------------------- reporting */

void situations_report(const uint64_t seeds[SITUATIONS], uint64_t n_seeds)
{
	uint32_t reached = 0;

	for (int i = 0; i < SITUATIONS; i++)
		reached += seeds[i] > 0;
	printf("%u of %d rare situations reached\n", reached, SITUATIONS);
	for (int i = 0; i < SITUATIONS; i++)
		if (seeds[i] == 0)
			printf("  never reached: %s\n", texts[i]);
	for (int i = 0; i < SITUATIONS; i++)
		if (seeds[i] > 0 && seeds[i] * RARE_ONE_IN < n_seeds)
			printf("  reached by only %" PRIu64 " of the seeds: %s\n", seeds[i], texts[i]);
}
