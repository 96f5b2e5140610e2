/*
 * login_changes.h - tells a lagging secondary that a role's login has changed (M35).
 *
 * A transaction that changes roles also writes keys, which every node applies at once.  A key's revision is the slot of that
 * transaction, so the change is pending for as long as the slot is in the replay queue.  Roles share a fixed number of keys.
 */
#ifndef PAXOSKV_PRIMARY_LOGIN_CHANGES_H
#define PAXOSKV_PRIMARY_LOGIN_CHANGES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* On the primary.  NULL stands for all roles. */
extern void login_changes_note(const char *role);
/* Returns the keys that the transaction has to write. */
extern List *login_changes_keys(void);
extern void login_changes_forget(void);

/* Whether this node has applied a change that may concern the role, but not replayed it. */
extern bool login_changes_are_pending(const char *role);

#endif /* PAXOSKV_PRIMARY_LOGIN_CHANGES_H */
