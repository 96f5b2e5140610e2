/*
 * health_checks.h - the health checks that only primary mode has.
 */
#ifndef PAXOSKV_FROZEN_HEALTH_CHECKS_H
#define PAXOSKV_FROZEN_HEALTH_CHECKS_H

#include "postgres.h"

#include "serving/term/replicator.h"

/* See Replicator. */
extern void primary_check_health(struct Checker *checker);
extern Successor primary_describe_successor(uint32 node_id);

#endif /* PAXOSKV_FROZEN_HEALTH_CHECKS_H */
