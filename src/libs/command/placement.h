/*
 * placement.h - how the nodes of a cluster are spread over zones, and what the loss of each zone would do (G11).  Pure.
 */
#ifndef PAXOSKV_COMMAND_PLACEMENT_H
#define PAXOSKV_COMMAND_PLACEMENT_H

#include "libs/command/members.h"
#include "paxos/quorum.h"

struct zone
{
	const char *name; /* points into the declarations; "" stands for all nodes without a zone */
	uint32_t voters;
	uint32_t replicas;
	uint32_t good_voters; /* those that answer and are caught up */
};

struct placement
{
	struct quorums quorums;
	uint32_t good_voters;
	uint32_t n_zones;
	struct zone zones[DECLARED_MAX + PAXOS_MAX_MEMBERS];
};

/* The placement of a configuration.  Without a view, all voters count as good. */
void placement_of(struct placement *placement, const struct paxos_config *config,
				  const struct declared_set *declared, const struct plan_view *view);

/* The placement once all declarations have been carried out.  With a view, present voters that are not good stay so. */
void placement_wanted(struct placement *placement, const struct paxos_config *config,
					  const struct declared_set *declared, const struct plan_view *view);

/* Whether the zone's voters are a write quorum, so that a write may exist only there. */
bool zone_commits_alone(const struct placement *placement, const struct zone *zone);
/* Whether the good voters outside the zone are an election quorum. */
bool zone_is_dispensable(const struct placement *placement, const struct zone *zone);

/* G11: whether "next" lacks one of the two guarantees, although the cluster has it now and will have it in the end. */
bool placement_is_worse(const struct placement *next, const struct placement *now,
						const struct placement *wanted);

#endif /* PAXOSKV_COMMAND_PLACEMENT_H */
