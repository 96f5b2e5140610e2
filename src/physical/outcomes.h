/*
 * outcomes.h - lets paxos_outcome() find out whether the transaction with a paxoskv.transaction_id has committed (U22).
 */
#ifndef PAXOSKV_PHYSICAL_OUTCOMES_H
#define PAXOSKV_PHYSICAL_OUTCOMES_H

#include "postgres.h"

#include "libs/command/outcome.h"

/* Just before a transaction that has written commits or prepares.  Raises an error if it must not. */
extern void outcomes_register(const char *id);
/* See client_final_outcome. */
extern ClientOutcome outcomes_find(const char *id, uint32 length, bool waits);

#endif /* PAXOSKV_PHYSICAL_OUTCOMES_H */
