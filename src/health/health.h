/*
 * health.h - judges whether this cluster serves its clients, and whether it would after the loss of any one node.
 *
 * evidence.c asks the members, within a time limit, and checks.c judges their answers.  shards.c adds the other shards.
 */
#ifndef PAXOSKV_HEALTH_HEALTH_H
#define PAXOSKV_HEALTH_HEALTH_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Shards exchange these numbers. */
typedef enum HealthVerdict
{
	HEALTHY = 0,
	DEGRADED = 1,
	UNAVAILABLE = 2
} HealthVerdict;

typedef struct HealthProblem
{
	HealthVerdict verdict;
	uint32 node_id; /* 0 if it concerns no single node */
	const char *check;
	const char *problem;
	const char *remedy;
} HealthProblem;

typedef struct Health
{
	List *problems;
	HealthProblem advice; /* shown if there are no problems; it does not change the verdict */
	bool
		is_current; /* this node has confirmed that its keys are current, and can read them without waiting */
} Health;

/* Needs a transaction.  Works in every state of the node, writes nothing, and waits for at most health_patience_ms(). */
extern Health health_of_cluster(void);
extern uint64 health_patience_ms(void);
extern void health_add(Health *health, HealthProblem problem);
/* Returns why the node could not take over as the primary, as a sentence, or NULL. */
extern const char *health_obstacle(uint32 node_id);
/* Locks paxoskv.kv and its indexes for reading, unless that would mean waiting. */
extern bool health_try_lock_keys(void);

#endif /* PAXOSKV_HEALTH_HEALTH_H */
