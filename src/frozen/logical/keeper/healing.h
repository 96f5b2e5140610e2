/*
 * healing.h - remembers that this node's copy differs, and replaces such copies one at a time (M24).
 */
#ifndef PAXOSKV_PRIMARY_TERM_HEALING_H
#define PAXOSKV_PRIMARY_TERM_HEALING_H

#include "postgres.h"

/* These read and write the durable copy of has_diverged.  A writer holds the replay lock. */
extern uint32 healing_saved_divergence(void);
extern void healing_save_divergence(uint32 divergence);

/* As paxos_resync() does, but without waiting for the snapshot or for this node's turn. */
extern void healing_request_copy(void);

/* Duties of the term keeper, each in a transaction. */
extern void healing_remember(void);
extern void healing_take_turn(void);

#endif /* PAXOSKV_PRIMARY_TERM_HEALING_H */
