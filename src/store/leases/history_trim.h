/*
 * history_trim.h - keeps each history of keys within its limits (K13).
 */
#ifndef PAXOSKV_LEASES_HISTORY_TRIM_H
#define PAXOSKV_LEASES_HISTORY_TRIM_H

#include "postgres.h"

/* For the leader's keeper, in the transaction of a turn.  It submits at most one command, and returns whether it has more to do. */
extern bool history_trim(void);

#endif /* PAXOSKV_LEASES_HISTORY_TRIM_H */
