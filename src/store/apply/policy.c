/*
 * policy.c - caches privileges and quotas for apply, by partition.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "store/apply/history.h"
#include "store/apply/policy.h"
#include "store/catalog/history_rows.h"
#include "store/shared/shmem.h"

/* Clients can name any number of partitions, so a larger cache is emptied. */
#define CACHED_PARTITIONS_MAX 10000

static struct
{
	uint64 generation;
	bool is_in_use;
	uint64 changed_at; /* the revision of the last change of the policy */
	uint64 all_restricted_at;
	MemoryContext memory;
	HTAB *partitions;
	PartitionPolicy *last_used;
} cache;

static uint32 hash_name(const void *key, Size size)
{
	const PartitionName *name = key;

	return hash_bytes((const unsigned char *) name->bytes, (int) name->length);
}

static int compare_names(const void *left, const void *right, Size size)
{
	const PartitionName *a = left;
	const PartitionName *b = right;

	return compare_bytes(a->bytes, a->length, b->bytes, b->length);
}

static void empty_cache(void)
{
	HASHCTL control = {.keysize = sizeof(PartitionName),
					   .entrysize = sizeof(PartitionPolicy),
					   .hash = hash_name,
					   .match = compare_names};

	cache.generation++;
	cache.last_used = NULL;
	if (cache.memory == NULL)
		cache.memory = AllocSetContextCreate(TopMemoryContext, "paxoskv policy", ALLOCSET_DEFAULT_SIZES);
	MemoryContextReset(cache.memory);
	control.hcxt = cache.memory;
	cache.partitions = hash_create("paxoskv partitions", 64, &control,
								   HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_CONTEXT);
}

void policy_load(ApplyState *state)
{
	ListCell *cell;

	if (state->policy_generation != 0 && state->policy_generation == cache.generation &&
		(!cache.is_in_use || hash_get_num_entries(cache.partitions) <= CACHED_PARTITIONS_MAX))
		return;
	empty_cache();
	foreach (cell, policy_partitions(VERSION_PREFIX, 0))
		shmem_raise_cluster_version((uint32) atoi(lfirst(cell)));
	/* This also runs after a start and after a snapshot, either of which may have brought a new version. */
	if (policy_partitions(CONFIGURATION_PREFIX, 1) != NIL)
		configuration_board_note(state->applied, false);
	cache.is_in_use = policy_exists();
	if (cache.is_in_use)
	{
		(void) policy_read(POLICY_VERSION_KEY, &cache.changed_at);
		(void) policy_read(POLICY_RESTRICTED, &cache.all_restricted_at);
	}
	history_list_backlogs();
	state->policy_generation = cache.generation;
	(void) pg_atomic_exchange_u32(&paxos_shared->policy.use,
								  cache.is_in_use ? POLICY_PRESENT : POLICY_ABSENT);
}

void policy_note_change(ApplyState *state)
{
	state->policy_generation = 0;
	(void) pg_atomic_exchange_u32(&paxos_shared->policy.use, POLICY_PRESENT);
	policy_invalidate();
	history_list_backlogs();
}

bool policy_is_in_use(void)
{
	return cache.is_in_use;
}

/* The entry is made last, so that an error cannot leave an incomplete one. */
static PartitionPolicy *read_partition(PartitionName name)
{
	char *partition = pnstrdup(name.bytes, name.length);
	PartitionPolicy policy = {.name = {MemoryContextStrdup(cache.memory, partition), name.length}};
	uint64 revision;
	const char *limits = policy_read(policy_key(POLICY_QUOTA, partition), &revision);

	(void) policy_read(policy_key(POLICY_RESTRICTED, partition), &policy.restricted_at);
	policy.restricted_at = Max(policy.restricted_at, cache.all_restricted_at);
	policy.histories = history_kept(partition, NULL, cache.memory);
	policy.has_quota = limits != NULL;
	if (policy.has_quota)
	{
		policy.limits = usage_from_text(limits, (uint32) strlen(limits));
		policy.usage_row = policy_operation(
			OPERATION_GET, MemoryContextStrdup(cache.memory, policy_key(POLICY_USAGE, partition)), NULL);
	}
	return memcpy(hash_search(cache.partitions, &policy.name, HASH_ENTER, NULL), &policy, sizeof(policy));
}

PartitionPolicy *policy_of_partition(const char *partition, uint32 length)
{
	PartitionName name = {partition, length};

	if (cache.last_used != NULL && compare_names(&cache.last_used->name, &name, sizeof(name)) == 0)
		return cache.last_used;
	cache.last_used = hash_search(cache.partitions, &name, HASH_FIND, NULL);
	if (cache.last_used == NULL)
		cache.last_used = read_partition(name);
	return cache.last_used;
}

bool policy_is_newer_than(struct command_reader command)
{
	uint64 stamp = command.header.stamp;
	struct operation operation;
	struct operation governed;

	if (stamp == 0 || stamp >= cache.changed_at)
		return false;
	while (command_next(&command, &operation) == DECODE_OK)
		if (policy_governs(&operation, &governed) &&
			(operation_type(&governed)->scope == SCOPE_STORE ||
			 stamp < policy_of_partition(governed.partition, governed.partition_length)->restricted_at))
			return true;
	return false;
}
