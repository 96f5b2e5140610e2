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

static inline bool is_internal_partition(const char *partition, uint32_t length)
{
	return is_members_partition(partition, length) || is_leases_partition(partition, length) ||
		   is_commits_partition(partition, length);
}

#endif /* PAXOSKV_COMMAND_PARTITIONS_H */
