/*
 * policy.h - the policy, that is, privileges on keys and quotas, as rows of the store (section V of docs/internals/store.md).  Pure.
 *
 * The rows are in MEMBERS_PARTITION, so the state hash, snapshots and backups cover them.  This is version 1 of their format:
 *
 *	 policy/version                  "1".  Every command that changes the policy begins with a put of this key.
 *	 policy/restricted/<partition>   "".  The partition needs grants; an empty name stands for all partitions.  Its revision is
 *	                                 that of the last command that took a privilege away (V3).
 *	 policy/grant/<length>/<partition>/<read or write>/<length>/<role>/<prefix>
 *	                                 "".  The lengths are in bytes, and role "public" is everyone.
 *	 policy/quota/<partition>        "<keys> <bytes>": the limits, with -1 for none.
 *	 policy/usage/<partition>        "<keys> <bytes>".  Apply maintains it while the partition has a quota.
 *	 policy/history/<length>/<partition>/<prefix>
 *	                                 "<retention in ms> <bytes>": the limits of the history of those keys (cluster version 6)
 */
#ifndef PAXOSKV_COMMAND_POLICY_H
#define PAXOSKV_COMMAND_POLICY_H

#include "libs/command/partitions.h"
#include "libs/command/version.h"

#define POLICY_VERSION "1"
#define POLICY_PREFIX "policy/"
#define POLICY_VERSION_KEY POLICY_PREFIX "version"
#define POLICY_RESTRICTED POLICY_PREFIX "restricted/"
#define POLICY_GRANT POLICY_PREFIX "grant/"
#define POLICY_QUOTA POLICY_PREFIX "quota/"
#define POLICY_USAGE POLICY_PREFIX "usage/"
#define POLICY_HISTORY POLICY_PREFIX "history/"

/* For the purpose of privileges, the name of a lock is a key of this partition. */
#define LOCKS_PARTITION "paxoskv:locks"

static inline bool is_locks_partition(const char *partition, uint32_t length)
{
	return length == sizeof(LOCKS_PARTITION) - 1 && memcmp(partition, LOCKS_PARTITION, length) == 0;
}

static inline bool operation_raises_version(const struct operation *operation)
{
	return is_own_key_with_prefix(operation, VERSION_PREFIX) && operation->kind == OPERATION_PUT;
}

/* Returns the number in the key of such an operation. */
static inline uint32_t operation_raised_version(const struct operation *put)
{
	uint32_t version = 0;

	for (uint32_t i = sizeof(VERSION_PREFIX) - 1; i < put->key_length; i++)
		version = 10 * version + (uint32_t) (put->key[i] - '0');
	return version;
}

static inline bool operation_changes_policy(const struct operation *operation)
{
	return operation_type(operation)->writes && is_own_key_with_prefix(operation, POLICY_PREFIX);
}

bool entry_changes_policy(const struct paxos_entry *entry);

/*
 * Returns whether the policy governs the operation, and sets *governed to it as the policy sees it: unchanged if it is on users'
 * keys, and as a put in LOCKS_PARTITION if it requests a lock.  Apply never refuses a command without such an operation.
 */
bool policy_governs(const struct operation *operation, struct operation *governed);

#endif /* PAXOSKV_COMMAND_POLICY_H */
