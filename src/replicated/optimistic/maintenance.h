/*
 * maintenance.h - what a node does about replicated tables once a second.  The lease keeper runs it.
 */
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_MAINTENANCE_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_MAINTENANCE_H

#include "postgres.h"

/* Runs transactions of its own, if it is due, and logs its errors.  leads: this node is the leader. */
extern void replicated_maintain(bool leads);

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_MAINTENANCE_H */
