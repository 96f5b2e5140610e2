/*
 * checker.h - finds divergence between the nodes' copies of the replicated schemas (M24).
 */
#ifndef PAXOSKV_REPLICATED_PRIMARY_CHECKER_H
#define PAXOSKV_REPLICATED_PRIMARY_CHECKER_H

#include "postgres.h"

/* For the term keeper, about once a second, in a transaction: starts a check if one is due, and compares the results. */
extern void checker_schedule(void);
/* For the replay worker, right after it has committed a STEP_CHECK: returns when the checker has its snapshot. */
extern void checker_start_at(uint64 slot);
/* True from a failed comparison until a snapshot is loaded. */
extern bool checker_has_found_divergence(void);

#endif /* PAXOSKV_REPLICATED_PRIMARY_CHECKER_H */
