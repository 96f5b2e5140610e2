/*
 * checker.h - finds divergence between the nodes' copies of the replicated schemas (M24).
 */
#ifndef PAXOSKV_REPLICATED_PRIMARY_CHECKER_H
#define PAXOSKV_REPLICATED_PRIMARY_CHECKER_H

#include "postgres.h"

#include "client/client.h"

/* For the term keeper, in a transaction: starts the checker if it has work on the primary, and compares the results. */
extern void checker_schedule(void);
/* For the replay worker, right after it has committed a STEP_CHECK: returns when the checker has its snapshot. */
extern void checker_start_at(uint64 slot);
/* True from a failed comparison until a snapshot is loaded. */
extern bool checker_has_found_divergence(void);

/* For paxos_verify(): runs a check, waits for it up to paxoskv.commit_timeout, and adds its verdicts to those for the store. */
extern void checker_verify(ClientVerified *nodes, int n);

#endif /* PAXOSKV_REPLICATED_PRIMARY_CHECKER_H */
