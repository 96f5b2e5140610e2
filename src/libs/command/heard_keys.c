/*
 * heard_keys.c - see heard_keys.h.
 */
#include "libs/command/heard_keys.h"

#include "base/crc32c.h"
#include "libs/command/shards.h"

static uint64_t larger(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

uint32_t heard_keys_bucket(const char *partition, uint32_t partition_length, const char *key,
						   uint32_t key_length)
{
	return crc32c(crc32c(0, partition, partition_length), key, key_length) % HEARD_KEYS_BUCKETS;
}

/* Whether the operation changes at most the key that it names.  That is false for kinds that are added later. */
static bool changes_only_its_key(const struct operation *operation)
{
	/* A grant or a revoke can change the outcome of any read. */
	if (operation_changes_policy(operation))
		return false;
	return operation_is_on_one_key(operation) || operation->kind == OPERATION_STATEMENT;
}

/* Returns false if the operation may change any key. */
static bool note_operation(struct heard_keys *keys, const struct operation *operation, uint64_t slot)
{
	uint64_t *last;

	if (!changes_only_its_key(operation))
		return false;
	if (!operation_is_on_one_key(operation) || !operation_type(operation)->writes)
		return true;
	last = &keys->slots[heard_keys_bucket(operation->partition, operation->partition_length, operation->key,
										  operation->key_length)];
	*last = larger(*last, slot);
	return true;
}

static bool note_entry(struct heard_keys *keys, const struct paxos_entry *entry, uint64_t slot)
{
	struct command_reader reader;
	struct operation operation;
	enum decode_result result;

	if (command_open(&reader, entry) != DECODE_OK)
		return false;
	while ((result = command_next(&reader, &operation)) == DECODE_OK)
		if (!note_operation(keys, &operation, slot))
			return false;
	return result == DECODE_END;
}

void heard_keys_note(struct heard_keys *keys, const struct paxos_write *write)
{
	if (write->type == PAXOS_WRITE_INSTALL || write->type == PAXOS_WRITE_ENTER)
		keys->all_keys = keys->through = write->end;
	if (write->type != PAXOS_WRITE_APPEND)
		return;
	if (write->first_slot != keys->through + 1)
		keys->all_keys = write->first_slot - 1;
	for (uint32_t i = 0; i < write->n_entries; i++)
		if (!note_entry(keys, &write->entries[i], write->first_slot + i))
			keys->all_keys = write->first_slot + i;
	keys->through = write->first_slot + write->n_entries - 1;
}

uint64_t heard_keys_index(const struct heard_keys *keys, const struct paxos_read_lease *lease,
						  uint32_t bucket)
{
	uint64_t slot = larger(keys->all_keys, keys->slots[bucket]);

	return lease->in_log && keys->through == lease->index && slot < lease->index ? slot : lease->index;
}

/* ---------------------------------------------------------------- reads that pass a long delete */

static bool operation_may_change_keys(const struct operation *operation, const struct key_range *keys)
{
	if (is_own_key_with_prefix(operation, SHARD_PREFIX))
		return true;
	if ((operation_is_range_delete(operation) || operation_type(operation)->scope == SCOPE_PARTITION) &&
		!is_internal_partition(operation->partition, operation->partition_length))
		return operation_meets_range(operation, keys);
	if (!changes_only_its_key(operation))
		return true;
	return operation_is_of_keys(operation) && operation_type(operation)->writes &&
		   operation_meets_range(operation, keys);
}

bool entry_may_change_keys(const struct paxos_entry *entry, const struct key_range *keys)
{
	struct command_reader reader;
	struct operation operation;
	enum decode_result result;

	if (command_open(&reader, entry) != DECODE_OK)
		return reader.header.kind != ENTRY_NOOP && reader.header.kind != ENTRY_OPEN_SESSION &&
			   reader.header.kind != ENTRY_FENCE;
	while ((result = command_next(&reader, &operation)) == DECODE_OK)
		if (operation_may_change_keys(&operation, keys))
			return true;
	return result != DECODE_END;
}
