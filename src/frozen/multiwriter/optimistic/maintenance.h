/*
 * maintenance.h - periodic work for replicated tables, which the lease keeper runs about once a second.
 */
#ifndef PAXOSKV_MULTIWRITER_OPTIMISTIC_MAINTENANCE_H
#define PAXOSKV_MULTIWRITER_OPTIMISTIC_MAINTENANCE_H

#include "postgres.h"

/* Does the work if it is due, in its own transactions, and logs any error.  "leads" is true on the leader. */
extern void replicated_maintain(bool leads);
/* False only if it has had none.  Logins call this, so it neither waits for a lock nor reads a page. */
extern bool replicated_may_be_in_use(void);

#endif /* PAXOSKV_MULTIWRITER_OPTIMISTIC_MAINTENANCE_H */
