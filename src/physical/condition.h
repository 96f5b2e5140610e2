/*
 * condition.h - what the health checks need to know in physical mode.
 */
#ifndef PAXOSKV_PHYSICAL_CONDITION_H
#define PAXOSKV_PHYSICAL_CONDITION_H

#include "postgres.h"

#include "serving/term/replicator.h"

/* For the WAL keeper, at every turn: publishes this node's vitals. */
extern void condition_measure(void);
/* See Replicator.describe_member. */
extern WalMember condition_of_member(uint32 node_id, uint32 vitals);

#endif /* PAXOSKV_PHYSICAL_CONDITION_H */
