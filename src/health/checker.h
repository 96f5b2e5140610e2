/*
 * checker.h - what the files with health checks share.
 */
#ifndef PAXOSKV_HEALTH_CHECKER_H
#define PAXOSKV_HEALTH_CHECKER_H

#include "postgres.h"

#include "health/evidence.h"
#include "health/health.h"
#include "store/shared/settings.h"

#define REPLAY_LAG_MS 5000

#define SEE_STATUS "See paxos_status() and the server log on that node."
#define REPLACE_NODE                                                                                         \
	"If it is lost, run \"paxosctl join --force\" on an empty server, or call paxos_replace_node()."
#define REPLACE_DATA "create the file paxoskv_replace.signal in its data directory."

typedef struct Checker
{
	const Evidence *evidence;
	const char *check;
	const NodeEvidence *node; /* NULL in a check of the whole cluster */
	Health health;
} Checker;

static inline void report(Checker *checker, HealthVerdict verdict, const char *problem, const char *remedy)
{
	health_add(&checker->health, (HealthProblem){verdict, checker->node != NULL ? checker->node->id : 0,
												 checker->check, problem, remedy});
}

/* Returns NULL unless the node answers. */
static inline const NodeEvidence *find_node(const Evidence *evidence, uint32 id)
{
	for (int i = 0; i < evidence->n_nodes; i++)
		if (evidence->nodes[i].id == id && evidence->nodes[i].answers)
			return &evidence->nodes[i];
	return NULL;
}

/* In physical mode nobody streams during a failover, which is no fault of the standbys. */
static inline bool is_failing_over(const Evidence *evidence)
{
	return find_node(evidence, evidence->view.primary_id) == NULL;
}

#endif /* PAXOSKV_HEALTH_CHECKER_H */
