/*
 * commit_locks.h - keeps a committing transaction from blocking the apply worker, for which it waits (M4).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_COMMIT_LOCKS_H
#define PAXOSKV_PRIMARY_CAPTURE_COMMIT_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lock.h"

/* Returns the OIDs of the relations.  Not cheap. */
extern List *locks_that_may_block_apply(void);
extern void release_locks_that_block_apply(void);
/* Takes a lock that other transactions hold while they wait for apply.  The deadlock detector cannot see that wait. */
extern void commit_lock_acquire(const LOCKTAG *tag, LOCKMODE mode);

#endif /* PAXOSKV_PRIMARY_CAPTURE_COMMIT_LOCKS_H */
