/*
 * switchover.h - transfers the primary on purpose: on request, for a preference, or because its node is leaving.
 */
#ifndef PAXOSKV_PHYSICAL_SWITCHOVER_H
#define PAXOSKV_PHYSICAL_SWITCHOVER_H

#include "postgres.h"

#include "physical/rules/steward.h"

/* In units of paxoskv.commit_timeout: how long a transfer waits for open transactions, and for its successor. */
#define TRANSFER_TIMEOUTS 3

/* "live" has the places of the members that answer. */
extern bool switchover_primary_answers(const struct control *control, uint32 live);
/* Returns why that node could not take over at once, or NULL. */
extern const char *switchover_find_obstacle(const struct control *control, uint32 live, uint32 node_id,
											enum transfer_cause cause);

/* For the primary's steward.  Returns the transfer that the declared membership calls for, if any. */
extern struct control_transfer switchover_find_relief(const struct steward_facts *facts);
/* See ACTION_BEGIN_DRAIN and ACTION_DRAIN. */
extern void switchover_begin_drain(const struct steward_facts *facts);
extern enum job_state switchover_drain(const struct steward_facts *facts);
/* See steward_facts.has_sessions. */
extern bool switchover_has_sessions(void);

#endif /* PAXOSKV_PHYSICAL_SWITCHOVER_H */
