/*
 * maintenance.h - periodic work for replicated tables, which the lease keeper runs about once a second.
 */
#ifndef PAXOSKV_MULTIWRITER_OPTIMISTIC_MAINTENANCE_H
#define PAXOSKV_MULTIWRITER_OPTIMISTIC_MAINTENANCE_H

#include "postgres.h"

/* Does the work if it is due, in its own transactions, and logs any error.  "leads" is true on the leader. */
extern void replicated_maintain(bool leads, void (*guard_logins)(void));
/* Whether this database has ever had multi-writer tables.  If so, each round of maintenance calls guard_logins() in a transaction. */
extern bool replicated_is_in_use(void);

#endif /* PAXOSKV_MULTIWRITER_OPTIMISTIC_MAINTENANCE_H */
