/*
 * shards.c - classifies and checks the operations that concern shards.
 */
#include "libs/command/shards.h"

#include "base/bytes.h"
#include "libs/command/outcome.h"

static bool is_lease_row(const struct operation *operation, const char *prefix)
{
	return is_leases_partition(operation->partition, operation->partition_length) &&
		   operation->key_length >= strlen(prefix) && memcmp(operation->key, prefix, strlen(prefix)) == 0;
}

bool operation_has_owner(const struct operation *operation)
{
	if (!operation_is_of_keys(operation))
		return false;
	/* No transaction can hold the keeper's other rows, and K8 relies on their commands never being refused. */
	return !is_internal_partition(operation->partition, operation->partition_length) ||
		   is_lease_row(operation, "lease/") || is_lease_row(operation, "lock/") ||
		   is_lease_row(operation, "key/") || is_lease_row(operation, "number/");
}

/* The policy's rows are compared with the stamps of commands, which are revisions. */
bool row_counts_in_slots(const char *partition, uint32_t partition_length, const char *key,
						 uint32_t key_length)
{
	return is_members_partition(partition, partition_length) &&
		   (key_length < strlen(POLICY_PREFIX) || memcmp(key, POLICY_PREFIX, strlen(POLICY_PREFIX)) != 0);
}

void shard_note_smallest(struct operation *smallest, const struct operation *operation)
{
	int order = -1;

	if (!operation_has_owner(operation))
		return;
	if (smallest->kind != 0)
		order = compare_bytes(operation->partition, operation->partition_length, smallest->partition,
							  smallest->partition_length);
	if (order == 0)
		order = compare_bytes(operation->key, operation->key_length, smallest->key, smallest->key_length);
	if (order < 0)
		*smallest = *operation;
}

bool shard_attached_key(const struct operation *row, struct operation *attached)
{
	uint64_t length = 0;
	uint32_t at;

	if (!is_lease_row(row, "key/"))
		return false;
	at = lease_read_number(row->value, row->value_length, &length) + 1;
	if (length > COMMAND_KEY_BYTES_MAX || at + length > row->value_length)
		return false;
	*attached = (struct operation){.kind = OPERATION_GET,
								   .partition = row->value + at,
								   .partition_length = (uint16_t) length,
								   .key = row->value + at + length,
								   .key_length = row->value_length - at - (uint32_t) length};
	return true;
}

enum operation_failure shard_reported_failure(const struct operation *operation)
{
	return operation->kind == OPERATION_FAIL ? (enum operation_failure)(uint8_t) operation->operand[0]
											 : FAILURE_NONE;
}

/* Adds the number of an OPERATION_ANSWER's results to *n_puts.  Returns false unless they are all complete, and those of puts. */
static bool count_answered_puts(const struct operation *answer, uint32_t *n_puts)
{
	struct operation_result result;

	for (uint32_t at = 0; at < answer->value_length; (*n_puts)++)
	{
		at += SHARD_POSITION_BYTES;
		if (at > answer->value_length || !result_decode(answer->value, answer->value_length, &at, &result) ||
			result.kind != OPERATION_PUT)
			return false;
	}
	return true;
}

uint32_t shard_rebuild_details(const struct operation *operations, uint32_t n, bool succeeded,
							   uint8_t *details)
{
	uint32_t n_puts = 0;
	uint32_t length = 0;

	for (const struct operation *operation = operations; operation < operations + n; operation++)
	{
		struct operation_result result = {.kind = operation->kind};

		if (!operation_is_done(operation, succeeded))
			continue;
		if (operation->kind == OPERATION_PUT)
			n_puts += operation_has_owner(operation);
		else if (operation->kind == OPERATION_ANSWER && count_answered_puts(operation, &n_puts))
			result.row.value_length = operation->value_length;
		else
			return 0;
		if (details != NULL)
			result_encode(details + length, &result);
		length += RESULT_DETAIL_BYTES;
		if (details != NULL && result.row.value_length > 0)
			memcpy(details + length, operation->value, result.row.value_length);
		length += result.row.value_length;
	}
	return n_puts <= REMEMBERED_DETAILS_MAX / RESULT_DETAIL_BYTES ? length : 0;
}

bool shard_open_part(struct command_reader *part, const struct operation *prepare)
{
	struct paxos_entry entry = {(const uint8_t *) prepare->value, prepare->value_length};

	return prepare->kind == OPERATION_PREPARE && command_open(part, &entry) == DECODE_OK;
}

/* A part has no features, so it cannot contain another one. */
static bool is_valid_part(const struct operation *prepare)
{
	struct command_reader part;
	struct operation operation;
	enum decode_result result;

	if (!shard_open_part(&part, prepare) || part.header.features != 0)
		return false;
	while ((result = command_next(&part, &operation)) == DECODE_OK)
		if (!operation_has_owner(&operation) || !operation_is_on_one_key(&operation))
			return false;
	return result == DECODE_END;
}

/* The name goes into the intent's row, where a space ends it. */
static bool is_valid_home(const struct operation *prepare)
{
	for (uint32_t i = 0; i < prepare->operand_length; i++)
		if (prepare->operand[i] <= ' ' || prepare->operand[i] > '~')
			return false;
	return prepare->operand_length > 0;
}

static bool has_fields_of_its_kind(const struct operation *operation)
{
	const uint8_t *operand = (const uint8_t *) operation->operand;
	bool is_on_keys = operation->partition_length > 0 && operation->value_kind <= VALUE_TEXT &&
					  !is_internal_partition(operation->partition, operation->partition_length);
	bool is_bytes = operation->value_kind == VALUE_BYTES && operation->partition_length == 0;

	switch (operation->kind)
	{
		case OPERATION_REQUIRE:
			return is_own_key_with_prefix(operation, "") && operation->value_kind == VALUE_NONE &&
				   operation->precondition == PRECONDITION_REVISION &&
				   operation->operand_length == PRECONDITION_NUMBER_BYTES && operand[0] == COMPARE_EQUAL;
		case OPERATION_PREPARE:
			return is_own_key_with_prefix(operation, SHARD_INTENT) && operation->value_kind == VALUE_BYTES &&
				   is_valid_home(operation) && is_valid_part(operation);
		case OPERATION_FINISH:
			return is_own_key_with_prefix(operation, SHARD_INTENT) && operation->value_kind == VALUE_NONE &&
				   operation->operand_length == 1 && operand[0] <= BRANCH_ELSE;
		case OPERATION_ANSWER:
			return is_bytes && operation->key_length == STATEMENT_DIGEST_BYTES;
		case OPERATION_IMPORT:
			return (is_on_keys || (is_history_partition(operation->partition, operation->partition_length) &&
								   operation->value_kind == VALUE_TEXT)) &&
				   operation->key_length > 0 &&
				   (operation->operand_length == SHARD_IMPORT_BYTES ||
					operation->operand_length == SHARD_IMPORT_BYTES + EXPIRY_BYTES) &&
				   get_u64(operand) <= SHARD_REVISION_MAX && get_u64(operand + 8) <= SHARD_REVISION_MAX;
		case OPERATION_REMEMBER:
			return is_bytes && operation->key_length > 0 && operation->key_length <= COMMAND_REQUEST_ID_MAX;
		case OPERATION_RAISE:
			return operation->value_kind == VALUE_NONE && operation->operand_length == SHARD_RAISE_BYTES &&
				   get_u64(operand) <= SHARD_REVISION_MAX;
		case OPERATION_FAIL:
			return is_on_keys && operation->operand_length == 1 && operand[0] != FAILURE_NONE;
		case OPERATION_PURGE:
		case OPERATION_RELEASE:
			return is_on_keys;
		default:
			return false;
	}
}

enum decode_result shard_operation_check(const struct operation *operation, const char **what)
{
	if (operation_name_is_too_long(operation) ||
		(operation->value_kind == VALUE_NONE && operation->value_length != 0) ||
		operation->branch > (operation->kind == OPERATION_ANSWER || operation->kind == OPERATION_FAIL
								 ? BRANCH_ELSE
								 : BRANCH_ALWAYS) ||
		(operation->precondition != PRECONDITION_NONE && operation->kind != OPERATION_REQUIRE) ||
		!has_fields_of_its_kind(operation))
		return decode_malformed(what, "an operation of a shard lacks required fields");
	return DECODE_OK;
}
