/*
 * expiry.h - the lease keeper's part in the expiry of keys (K12).  It calls these functions in this order, in the transaction of each turn.
 */
#ifndef PAXOSKV_LEASES_EXPIRY_H
#define PAXOSKV_LEASES_EXPIRY_H

#include "postgres.h"

#include "store/leases/cluster_clock.h"

/* On every node: that revision had been applied here when the keeper's own clock showed that time. */
extern void expiry_add_mark(struct lease_mark mark);
/* The same for the last mark of a turn, which has its time. */
extern void expiry_mark(struct lease_mark now, bool leads);

/* The others are for the leader.  Returns for how long there may have been keys with a TTL, or 0 if there are none. */
extern uint64 expiry_has_keys_for_ms(void);
/* Takes the cluster's marks after a tick of this turn.  "are_new" says that another leader had ticked last. */
extern void expiry_credit(Marks marks, bool are_new);
/* Submits a command that deletes expired keys, up to about twice the budget of cleanup_cost().  Returns whether it has more to do. */
extern bool expiry_delete_keys(int64 budget);
/* Whether the marks belong to the present state, which a restore may have replaced during this turn. */
extern bool expiry_marks_are_valid(void);
/* Returns how long ago the revision was written at least. */
extern uint64 expiry_age_ms(uint64 revision);

#endif /* PAXOSKV_LEASES_EXPIRY_H */
