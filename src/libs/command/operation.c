/*
 * operation.c - the table of the kinds of operations, and the keys that an operation covers.
 */
#include "libs/command/operation.h"

#include <string.h>

const struct operation_type operation_types[UINT8_MAX + 1] = {
	[OPERATION_PUT] = {"put", FAMILY_KEYS, SCOPE_KEY, .writes = true, .stores = true},
	[OPERATION_DELETE] = {"delete", FAMILY_KEYS, SCOPE_KEY, .writes = true},
	[OPERATION_CLEAR] = {"clear", FAMILY_KEYS, SCOPE_PARTITION, .writes = true, .is_internal = true},
	[OPERATION_CLEAR_ALL] = {"clear_all", FAMILY_KEYS, SCOPE_STORE, .writes = true, .is_internal = true},
	[OPERATION_GET] = {"get", FAMILY_KEYS, SCOPE_KEY, .reads = true},
	[OPERATION_CHECK] = {"check", FAMILY_KEYS, SCOPE_KEY, .is_condition = true, .is_internal = true},
	[OPERATION_DELETE_RANGE] = {"delete_range", FAMILY_KEYS, SCOPE_RANGE, .writes = true},
	[OPERATION_DELETE_PREFIX] = {"delete_prefix", FAMILY_KEYS, SCOPE_PREFIX, .writes = true},
	[OPERATION_INCREMENT] = {"increment", FAMILY_KEYS, SCOPE_KEY, .reads = true, .writes = true,
							 .stores = true, .computes = true},
	[OPERATION_EXPIRE] = {"expire", FAMILY_KEYS, SCOPE_KEY, .writes = true, .is_internal = true,
						  .version = 6},
	[OPERATION_ROW_INSERT] = {"row_insert", FAMILY_TABLES, SCOPE_NONE, .writes = true},
	[OPERATION_ROW_UPDATE] = {"row_update", FAMILY_TABLES, SCOPE_NONE, .writes = true},
	[OPERATION_ROW_DELETE] = {"row_delete", FAMILY_TABLES, SCOPE_NONE, .writes = true},
	[OPERATION_DEFINE] = {"define", FAMILY_TABLES, SCOPE_NONE, .writes = true},
	[OPERATION_STATEMENT] = {"statement", FAMILY_TABLES, SCOPE_NONE, .answers = true},
	[OPERATION_SEQUENCE] = {"sequence", FAMILY_TABLES, SCOPE_NONE, .writes = true},
	[OPERATION_STEPS] = {"transaction", FAMILY_STEPS, SCOPE_NONE, .writes = true},
	[OPERATION_REQUIRE] = {"require", FAMILY_SHARDS, SCOPE_KEY, .is_condition = true},
	[OPERATION_PREPARE] = {"prepare", FAMILY_SHARDS, SCOPE_KEY, .writes = true},
	[OPERATION_FINISH] = {"finish", FAMILY_SHARDS, SCOPE_KEY, .writes = true},
	[OPERATION_ANSWER] = {"answer", FAMILY_SHARDS, SCOPE_NONE, .answers = true},
	[OPERATION_IMPORT] = {"import", FAMILY_SHARDS, SCOPE_KEY, .writes = true},
	[OPERATION_PURGE] = {"purge", FAMILY_SHARDS, SCOPE_RANGE, .writes = true},
	[OPERATION_RELEASE] = {"release", FAMILY_SHARDS, SCOPE_RANGE, .writes = false},
	[OPERATION_REMEMBER] = {"remember", FAMILY_SHARDS, SCOPE_NONE, .writes = true},
	[OPERATION_RAISE] = {"raise", FAMILY_SHARDS, SCOPE_NONE, .writes = true},
	[OPERATION_FAIL] = {"fail", FAMILY_SHARDS, SCOPE_NONE, .writes = false},
	[OPERATION_BEGIN_LEASE] = {"begin_lease", FAMILY_KEYS, SCOPE_KEY, .writes = true, .stores = true,
							   .is_internal = true, .version = 6},
};

const char *operation_kind_name(uint8_t kind)
{
	return operation_types[kind].family != FAMILY_UNKNOWN ? operation_types[kind].name : "unknown";
}

int compare_bytes(const char *a, uint32_t a_length, const char *b, uint32_t b_length)
{
	uint32_t common = a_length < b_length ? a_length : b_length;
	int order = common > 0 ? memcmp(a, b, common) : 0;

	if (order != 0)
		return order;
	return a_length < b_length ? -1 : a_length > b_length;
}

static struct key_range explicit_range(const struct operation *operation)
{
	const char *end = operation->value_length > 0 ? operation->value : "";

	return (struct key_range){.partition = operation->partition,
							  .partition_length = operation->partition_length,
							  .start = operation->key_length > 0 ? operation->key : "",
							  .start_length = operation->key_length,
							  .end = operation->value_kind != VALUE_NONE ? end : NULL,
							  .end_length = operation->value_length};
}

struct key_range operation_range(const struct operation *operation, char *buffer)
{
	struct key_range range = explicit_range(operation);

	if (operation_type(operation)->scope != SCOPE_PREFIX)
		return range;
	/* UTF8 has no byte 0xFF, so exactly the keys with the prefix lie between these bounds. */
	range.end = memcpy(buffer, range.start, range.start_length);
	range.end_length = range.start_length + 1;
	buffer[range.start_length] = (char) 0xFF;
	return range;
}

bool key_range_contains(const struct key_range *range, const char *partition, uint32_t partition_length,
						const char *key, uint32_t key_length)
{
	return compare_bytes(range->partition, range->partition_length, partition, partition_length) == 0 &&
		   compare_bytes(key, key_length, range->start, range->start_length) >= 0 &&
		   (range->end == NULL || compare_bytes(key, key_length, range->end, range->end_length) < 0);
}

static bool starts_within(const struct key_range *range, const struct key_range *other)
{
	return key_range_contains(other, range->partition, range->partition_length, range->start,
							  range->start_length);
}

bool operation_meets_range(const struct operation *operation, const struct key_range *range)
{
	uint8_t scope = operation_type(operation)->scope;
	struct key_range own = explicit_range(operation);

	if (scope == SCOPE_NONE || scope == SCOPE_STORE)
		return scope == SCOPE_STORE;
	return starts_within(&own, range) ||
		   operation_covers_key(operation, range->partition, range->partition_length, range->start,
								range->start_length);
}

bool operation_covers_key(const struct operation *operation, const char *partition, uint32_t partition_length,
						  const char *key, uint32_t key_length)
{
	uint8_t scope = operation_type(operation)->scope;
	struct key_range range;

	if (scope == SCOPE_NONE || scope == SCOPE_STORE)
		return scope == SCOPE_STORE;
	if (scope == SCOPE_RANGE || scope == SCOPE_PARTITION)
	{
		range = explicit_range(operation);
		return key_range_contains(&range, partition, partition_length, key, key_length);
	}
	if (scope == SCOPE_PREFIX && key_length > operation->key_length)
		key_length = operation->key_length;
	return compare_bytes(operation->key, operation->key_length, key, key_length) == 0 &&
		   compare_bytes(operation->partition, operation->partition_length, partition, partition_length) == 0;
}
