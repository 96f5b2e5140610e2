/*
 * privileges.h - checks the current user's privileges on keys (V1 to V3).
 *
 * The checks use the grants that this node has applied.  A read must therefore check after it has taken its snapshot, so that it
 * cannot see a key that was written after a revoke.  The functions that check raise 42501.
 */
#ifndef PAXOSKV_CLIENT_PRIVILEGES_H
#define PAXOSKV_CLIENT_PRIVILEGES_H

#include "postgres.h"

#include "store/catalog/kv_scan.h"
#include "store/catalog/policy_rows.h"
#include "store/client/client.h"

/* Returns false if the user has the privilege on all keys, because no partition is restricted or the role is exempt. */
extern bool privileges_are_limited(KeyPrivilege privilege);
/* These may be called any number of times after that has returned true. */
extern bool privileges_allow_key(KeyPrivilege privilege, TextArgument partition, TextArgument key);
extern bool privileges_allow_range(KeyPrivilege privilege, const KeyRange *range);

extern bool privileges_restrict_partition(TextArgument partition);

extern void privileges_check_read(TextArgument partition, TextArgument key);
/* The user must be able to read the whole range, because a result with keys left out would be taken for complete. */
extern void privileges_check_range(const KeyRange *range);

/*
 * Checks the operations of a command, and returns the stamp that lets apply refuse it if this node has missed a revoke.  Before it
 * denies access, it waits for the grants that this node may have missed.
 */
extern uint64 privileges_check_command(const struct operation *operations, uint32 n_operations,
									   bool has_request_id);
/* Likewise for a lock. */
extern void privileges_check_lock(TextArgument name);
/* Whether the key is one of the shared configuration, and the current user may not see those. */
extern bool privileges_hide_key(TextArgument partition, TextArgument key);
/* Whether there is such a key. */
extern bool privileges_hide_configuration(void);

#endif /* PAXOSKV_CLIENT_PRIVILEGES_H */
