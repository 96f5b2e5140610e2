/*
 * policy.c - which operations change the policy, and which are subject to it.
 */
#include "libs/command/policy.h"

bool entry_changes_policy(const struct paxos_entry *entry)
{
	struct command_reader reader;
	struct operation first;

	return command_open(&reader, entry) == DECODE_OK && command_next(&reader, &first) == DECODE_OK &&
		   operation_changes_policy(&first);
}

/* A request for a lock puts the key lock/<length>/<name>/<lease> (command/leases.h). */
static bool requests_lock(const struct operation *operation, struct operation *governed)
{
	uint32_t at = sizeof("lock/") - 1;
	uint64_t length;

	if (!operation_type(operation)->stores || operation->key_length <= at ||
		memcmp(operation->key, "lock/", at) != 0)
		return false;
	at += lease_read_number(operation->key + at, operation->key_length - at, &length) + 1;
	if (at + length > operation->key_length)
		return false;
	*governed = (struct operation){.kind = OPERATION_PUT,
								   .partition = LOCKS_PARTITION,
								   .partition_length = sizeof(LOCKS_PARTITION) - 1,
								   .key = operation->key + at,
								   .key_length = (uint32_t) length};
	return true;
}

bool policy_governs(const struct operation *operation, struct operation *governed)
{
	if (!operation_is_of_keys(operation))
		return false;
	if (is_internal_partition(operation->partition, operation->partition_length))
		return is_leases_partition(operation->partition, operation->partition_length) &&
			   requests_lock(operation, governed);
	*governed = *operation;
	return true;
}
