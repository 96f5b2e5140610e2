/*
 * succession.h - which node could take over from the primary, and handing the term to it (M34, M37).
 *
 * These need a transaction.
 */
#ifndef PAXOSKV_PRIMARY_TERM_SUCCESSION_H
#define PAXOSKV_PRIMARY_TERM_SUCCESSION_H

#include "postgres.h"

#include "frozen/term/report.h"

/* Whether the node is unwanted, and a voter that stays could take over.  Only then must it give up the term and claim no other. */
extern bool succession_is_leaving(uint32 node_id);
/* Returns why the node cannot take over, as a sentence, or NULL.  Replay lag is no obstacle. */
extern const char *succession_obstacle(uint32 node_id);
/* The same, but also counts replay that is retrying after an error.  A transfer can wait for that, and a failover cannot. */
extern const char *succession_failover_obstacle(uint32 node_id);
/* M34: a lack of connection slots prevents neither a failover nor a transfer whose sessions have already logged in. */
extern const char *succession_slots_obstacle(uint32 node_id);
/* Whether the last probe of the node has failed on all other secondaries that are up, of which there is at least one. */
extern bool succession_lacks_relay(uint32 node_id);
/* Returns the node other than this one that could take over soonest, or 0.  Also counts the other voters. */
extern uint32 succession_find_best(int *n_voters);
/* Whether at least two nodes have probed that one (during its term, if it is the primary), and none could connect to its SQL port. */
extern bool succession_is_unreachable(uint32 node_id);
/* See Replicator.transfer. */
extern uint64 succession_transfer(uint32 node_id);

#endif /* PAXOSKV_PRIMARY_TERM_SUCCESSION_H */
