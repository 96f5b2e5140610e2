/*
 * comparison.h - finds divergence between the nodes' copies of the replicated schemas (M24).
 */
#ifndef PAXOSKV_PRIMARY_TERM_COMPARISON_H
#define PAXOSKV_PRIMARY_TERM_COMPARISON_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "store/client/client.h"
#include "frozen/logical/keeper/rounds.h"
#include "frozen/logical/keeper/schema_summary.h"

/* For the term keeper, in a transaction: starts the checker if it has work on the primary, and compares the results. */
extern void checker_schedule(void);
/* For the replay worker, at a STEP_CHECK. */
extern void checker_note_step(const List *fields);
/* Likewise, right after it has committed that step: returns when the checker has its snapshot. */
extern void checker_start_at(uint64 slot);
/* True from a failed comparison until a snapshot is loaded. */
extern bool checker_has_found_divergence(void);
/* Raises an error in that case, with a hint if the node will not repair itself. */
extern void checker_refuse_if_diverged(int sqlstate);
#define INEXACT_COPY_HINT                                                                                    \
	"Run paxosctl clone on this node, or change the objects that differ on the primary and call "            \
	"paxos_resync() here."
/* Whether the node's last result differs from that of a majority.  Needs a transaction. */
extern bool checker_is_outvoted(uint32 node_id);

/* For the checker: whether a comparison was requested after this node's last one began, and publishing a round. */
extern bool checker_is_requested(void);
extern void checker_publish(const Round *round, const SchemaSummary *summary);

/* For paxos_verify(): runs a check, waits for it up to paxoskv.commit_timeout, and adds its verdicts to those for the store. */
extern void checker_verify(ClientVerified *nodes, int n);

#endif /* PAXOSKV_PRIMARY_TERM_COMPARISON_H */
