/*
 * recovery.h - paxos_recover() for a cluster that has lost its primary while no node could take over (M32).
 */
#ifndef PAXOSKV_PRIMARY_TERM_RECOVERY_H
#define PAXOSKV_PRIMARY_TERM_RECOVERY_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Lets this node become the primary.  Returns "<slot> <error>" for each transaction that it had to skip. */
extern List *primary_recover(bool force);

/* Returns the slot at which replay has stopped.  It is 0 if replay works, or if the copy is incomplete or has failed a comparison. */
extern uint64 recovery_stop_slot(void);

#endif /* PAXOSKV_PRIMARY_TERM_RECOVERY_H */
