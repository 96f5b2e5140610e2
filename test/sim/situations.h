/*
 * situations.h - rare situations that the simulator is meant to reach.  A batch reports those that none of its seeds
 * reached, and a named scenario can require that its story led to one.
 */
#ifndef SIM_SITUATIONS_H
#define SIM_SITUATIONS_H

#include <stdbool.h>
#include <stdint.h>

enum situation
{
	SITUATION_HISTORY,
	SITUATION_HISTORY_OWES_ANSWER,
	SITUATION_HISTORY_AS_PROPOSER,
	SITUATION_HISTORY_DAMAGED,
	SITUATION_HISTORY_TRIMMED,
	SITUATION_HISTORY_SNAPSHOT,
	SITUATION_HISTORY_SOURCE_TRIMMED,
	SITUATION_HISTORY_FIRST_LEADER,
	SITUATION_HISTORY_CRASH,
	SITUATION_READ_BEFORE_STOP_CHOSEN,
	SITUATION_READ_AFTER_STOP_CHOSEN,
	SITUATION_READ_WHILE_ENTERING,
	SITUATION_ENTERING_CRASH,
	SITUATION_REPAIR_FROM_DAMAGED,
	SITUATION_REPAIR_FROM_DAMAGED_OTHER_BALLOT,
	SITUATION_REPAIR_TRIMMED,
	SITUATION_START_CRASH,
	SITUATION_START_CRASH_THEN_POWER_LOSS,
	SITUATION_ADOPTION_TRIMMED,
	SITUATION_ADOPTION_SOURCE_TRIMMED,
	SITUATION_ADOPTION_STOP_SIGN,
	SITUATION_ADOPTION_DOUBTFUL,
	SITUATION_SYNC_TRIMMED,
	SITUATION_SNAPSHOT_WHILE_PROPOSING,
	SITUATION_BACKUP_LOADED,
	SITUATION_JUMP_DAMAGED,
	SITUATION_CLONE_STALE,
	SITUATION_CLONE_LATER_EPOCH,
	SITUATION_CLONE_DAMAGED,
	SITUATION_CLONE_CRASH,
	SITUATION_LOG_KEPT,
	SITUATION_LOG_OUT_OF_ROOM,
	SITUATIONS
};

struct node;
struct paxos_message;
struct world;

void situation_note(struct world *w, enum situation situation);
bool situation_was_reached(const struct world *w, enum situation situation);
const char *situation_text(enum situation situation);

bool situations_is_in_history(const struct node *n);

/* The core of n has processed an input, is about to be ticked, or sends a message. */
void situations_after_input(struct world *w, const struct node *n);
void situations_before_tick(struct node *n);
void situations_sent(struct world *w, const struct node *n, const struct paxos_message *m);
/* The core of n is about to learn of a trim or a snapshot, or n is about to crash. */
void situations_before_trim(struct world *w, const struct node *n);
void situations_before_snapshot(struct world *w, const struct node *n);
void situations_before_crash(struct world *w, const struct node *n);

/* Prints the situations that few or none of n_seeds seeds reached; seeds[] has a count for each situation. */
void situations_report(const uint64_t seeds[SITUATIONS], uint64_t n_seeds);

#endif /* SIM_SITUATIONS_H */
