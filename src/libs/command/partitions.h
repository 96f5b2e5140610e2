/*
 * partitions.h - the partitions that paxoskv reserves for its own keys.  Pure.
 */
#ifndef PAXOSKV_COMMAND_PARTITIONS_H
#define PAXOSKV_COMMAND_PARTITIONS_H

#include "libs/command/leases.h"
#include "libs/command/members.h"

/*
 * A transaction that changes both keys and local tables is prepared first (commit/two_phase.h).  The command with
 * its keys also puts the transaction's name into this partition, as a lasting record that it took effect.
 */
#define COMMITS_PARTITION "paxoskv:commits"

static inline bool is_commits_partition(const char *partition, uint32_t length)
{
	return length == sizeof(COMMITS_PARTITION) - 1 && memcmp(partition, COMMITS_PARTITION, length) == 0;
}

/* The versions of the shared configuration have keys with this prefix in MEMBERS_PARTITION (store/configuration/document.h). */
#define CONFIGURATION_PREFIX "configuration/"

/* O8: this key of MEMBERS_PARTITION has the revision, in decimal, through which request IDs are old enough to be dropped. */
#define OLD_REQUESTS_KEY "old_requests"

/* The earlier versions of keys; store/catalog/history_rows.h describes the rows.  Their names contain a user's key, escaped. */
#define HISTORY_PARTITION "paxoskv:history"
#define HISTORY_NAME_BYTES_MAX (2 * COMMAND_KEY_BYTES_MAX + 64)

static inline bool is_history_partition(const char *partition, uint32_t length)
{
	return length == sizeof(HISTORY_PARTITION) - 1 && memcmp(partition, HISTORY_PARTITION, length) == 0;
}

static inline bool operation_name_is_too_long(const struct operation *operation)
{
	uint64_t length = (uint64_t) operation->partition_length + operation->key_length;

	return length > COMMAND_KEY_BYTES_MAX &&
		   (length > HISTORY_NAME_BYTES_MAX ||
			!is_history_partition(operation->partition, operation->partition_length));
}

static inline bool is_internal_partition(const char *partition, uint32_t length)
{
	return is_members_partition(partition, length) || is_leases_partition(partition, length) ||
		   is_commits_partition(partition, length) || is_history_partition(partition, length);
}

#endif /* PAXOSKV_COMMAND_PARTITIONS_H */
