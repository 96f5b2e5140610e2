/*
 * preference.h - when a leader hands over to a voter of higher preference (G8, G9).  Pure.
 *
 * Every node watches the configurations go by, so that whichever leads next knows of recent handovers and of an override.  None of
 * this is durable: a node that restarts waits for the shortest time again.
 */
#ifndef PAXOSKV_COMMAND_PREFERENCE_H
#define PAXOSKV_COMMAND_PREFERENCE_H

#include "libs/command/members.h"

/* How long a voter must have been good, in election timeouts, before any doubling. */
#define PREFERENCE_WAIT_TIMEOUTS 10
/* A voter that takes longer to apply a chosen slot is not good, however few bytes it lacks. */
#define PREFERENCE_LAG_TIMEOUTS 2
#define PREFERENCE_MEMORY_MS 3600000
#define PREFERENCE_DOUBLINGS_MAX 12
/* How the reason of such a handover ends, by which the other nodes recognize it. */
#define PREFERENCE_REASON "leads, as it is preferred"

struct steady_voter
{
	uint32_t node_id;
	uint64_t since_ms;
	uint64_t awaited; /* a chosen slot that it has yet to apply */
	uint64_t awaited_since_ms;
};

/* All zero at the start. */
struct preference
{
	uint32_t leader_id;    /* the last one seen */
	uint64_t epoch;        /* likewise */
	uint64_t pinned_epoch; /* of the transfer request that made it the leader; 0: there was none */
	uint64_t handovers_ms[PREFERENCE_DOUBLINGS_MAX]; /* a ring; 0: unused */
	uint32_t n_handovers;
	uint32_t n_steady;
	struct steady_voter
		steady[PAXOS_MAX_MEMBERS]; /* the voters that have been good at every look since a time */
};

/* To be called regularly on every node.  "ballot" is the leader's. */
void preference_observe(struct preference *preference, const struct plan_view *view,
						struct paxos_ballot ballot, uint32_t election_timeout_ms, uint64_t now_ms);

/* G9: whether the leader was named by an administrator. */
bool preference_is_overridden(const struct preference *preference, const struct declared_set *declared);

/* Returns the voter to hand over to, or 0.  *due_ms is when that changes if nothing else does, or UINT64_MAX. */
uint32_t preference_choose(const struct preference *preference, const struct plan_view *view,
						   uint32_t election_timeout_ms, uint64_t now_ms, uint64_t *due_ms);

/* Whether node "a" has a higher preference than node "b". */
bool preference_outranks(const struct declared_set *declared, uint32_t a, uint32_t b);
/* Whether any voter has a higher preference than that node. */
bool preference_is_outranked(const struct declared_set *declared, const struct paxos_config *config,
							 uint32_t node_id);

#endif /* PAXOSKV_COMMAND_PREFERENCE_H */
