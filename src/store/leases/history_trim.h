/*
 * history_trim.h - keeps each history of keys within its limits (K13).  These functions are for the leader's keeper.
 */
#ifndef PAXOSKV_LEASES_HISTORY_TRIM_H
#define PAXOSKV_LEASES_HISTORY_TRIM_H

#include "postgres.h"

/* In the transaction of a turn.  Returns for how long there have been histories, which need the cluster's clock, or 0 if there are none. */
extern uint64 history_is_kept_for_ms(void);
/* Whether that function has last found any. */
extern bool history_is_kept(void);
/* Later in the same turn.  It submits at most one command, within the budget of cleanup_cost(), and returns whether it has more to do. */
extern bool history_trim(int64 budget);

#endif /* PAXOSKV_LEASES_HISTORY_TRIM_H */
