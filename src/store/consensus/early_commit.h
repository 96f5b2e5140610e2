/*
 * early_commit.h - lets the primary's transactions commit as soon as they are chosen (M45).
 */
#ifndef PAXOSKV_CONSENSUS_EARLY_COMMIT_H
#define PAXOSKV_CONSENSUS_EARLY_COMMIT_H

#include "store/consensus/consensus.h"

/* Must see every chosen entry before apply does.  Returns true if it has answered the entry's client, whom the caller then wakes. */
extern bool early_commit_try(ConsensusWorker *consensus, uint64 slot, const struct paxos_entry *entry,
							 Answered *answered);

#endif /* PAXOSKV_CONSENSUS_EARLY_COMMIT_H */
