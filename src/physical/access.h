/*
 * access.h - which voters the others could follow, judged by their test logins (U34, U35).
 *
 * "live" is always the result of physical_live_places().
 */
#ifndef PAXOSKV_PHYSICAL_ACCESS_H
#define PAXOSKV_PHYSICAL_ACCESS_H

#include "postgres.h"

#include "physical/rules/control.h"

/* Whether the member is a WAL voter, or is becoming one.  The place may be -1. */
extern bool access_is_voter(const struct control *control, int place);
/* Returns the Vitals that say whether this node takes part in the tests. */
extern uint32 access_own_vitals(const struct control *control);
/* How long logins have to fail in the same way before the primary is replaced. */
extern uint64 access_patience_ms(void);

/* Returns why a transfer to that node would lock others out, as sentences, or NULL. */
extern const char *access_obstacle(const struct control *control, uint32 live, uint32 node_id);
/* See "inaccessible" in struct steward_facts. */
extern uint32 access_inaccessible_places(const struct control *control, uint32 live);
/* On the primary: whether a majority has long been unable to log in here, for a reason other than load that the successor does not share. */
extern bool access_is_primary_closed(const struct control *control, uint32 live, uint32 successor_id);

#endif /* PAXOSKV_PHYSICAL_ACCESS_H */
