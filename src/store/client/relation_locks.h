/*
 * relation_locks.h - locks on relations that a transaction gives up before it ends, because apply needs them.
 */
#ifndef PAXOSKV_CLIENT_RELATION_LOCKS_H
#define PAXOSKV_CLIENT_RELATION_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

/* The last field of the tags of our own advisory locks.  Those of users have 1 and 2. */
typedef enum PrivateLock
{
	LOCK_PREPARED = 17,
	LOCK_SERIALIZABLE_COMMIT = 31
} PrivateLock;

/* The relations, other than system catalogs, that this backend has locked; possibly with duplicates.  Not cheap. */
extern List *locks_relations(void);

/* Of that mode, on each of these; what a cursor or statement that still runs has locked stays. */
extern void locks_release(const List *relations, LOCKMODE mode);

/* Whether this transaction has locked it in that mode or a stronger one. */
extern bool locks_held(Oid relation, LOCKMODE weakest);

/* Returns the processes whose locks keep that one waiting, as pg_blocking_pids() does.  Needs no transaction. */
extern List *blockers_of(int pid);
/* Whether this process is one of those, for any process in the list.  Frees the list. */
extern bool blocks_any_of(List *pids);

/* Whether any process is waiting for a lock of this transaction. */
extern bool blockers_have_waiters(void);

#endif /* PAXOSKV_CLIENT_RELATION_LOCKS_H */
