/*
 * old_copy.h - removes this node's replicated objects to make way for those of a snapshot.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_OLD_COPY_H
#define PAXOSKV_PRIMARY_COPIES_OLD_COPY_H

#include "frozen/logical/objects.h"

/* Notes which schemas, extensions and roles are replicated.  Call it before the others.  Returns whether the schemas have objects. */
extern bool old_copy_survey(void);
/* Whether the lock table has room for dropping them in one transaction. */
extern bool old_copy_fits_locks(void);
extern uint64 old_copy_bytes(void);
/* Raises an error if dropping them is bound to fail halfway. */
extern void old_copy_check_drop(bool is_staged);

/*
 * Drops the objects one at a time, calling "pause", which may commit, in between.  If the current schema is to be loaded, their names stay
 * listed, and an extension that local objects use is kept.
 */
extern void old_copy_drop(bool is_for_current_schema, void (*pause)(void));
/* The snapshot has an object of that name. */
extern void old_copy_confirm(ListedKind kind, const char *name);
extern void old_copy_drop_unconfirmed(void (*pause)(void));

/* Replication was stopped while this node was away.  Its copy is out of date, but it is the user's to drop. */
extern void old_copy_keep_as_local(void);

#endif /* PAXOSKV_PRIMARY_COPIES_OLD_COPY_H */
