/*
 * command.c - commands to bytes and back, and the full check of an entry (T4).
 *
 * What decodes here is what apply executes: every length is compared with what is left before it is used,
 * sums are made in 64 bits, and every byte of an entry is accounted for.
 */
#include "libs/command/command.h"

#include <string.h>

#include "base/bytes.h"
#include "libs/command/ddl_inputs.h"
#include "libs/command/row.h"
#include "libs/command/shards.h"
#include "libs/command/steps.h"

/* An operation's fixed part: its length, then kinds and lengths of its four strings. */
#define OPERATION_LENGTH_BYTES 4
#define OPERATION_FIXED_BYTES 18
/* A command's fixed part: length of the request id, number of operations. */
#define COMMAND_FIXED_BYTES 3
#define TTL_BYTES 8
#define VALUE_KIND_HAS_TTL 128u
#define TTL_IS_KEPT (UINT64_C(1) << 63)

/* ---------------------------------------------------------------- making a command */

static uint64_t operation_bytes(const struct operation *operation)
{
	return (uint64_t) OPERATION_FIXED_BYTES + operation->partition_length + operation->key_length +
		   operation->value_length + operation->operand_length +
		   (operation_has_ttl(operation) ? TTL_BYTES : 0);
}

uint32_t operation_version(const struct operation *operation, const char **feature)
{
	bool compares = operation_is_of_keys(operation) && operation->precondition >= PRECONDITION_VALUE;

	if (operation_has_ttl(operation) ||
		(operation->kind == OPERATION_IMPORT && operation->operand_length > SHARD_IMPORT_BYTES))
		*feature = "keys with a TTL";
	else if (operation->precondition == PRECONDITION_DECIMAL ||
			 (compares && operation->operand[0] > COMPARE_GREATER))
		*feature = "numeric comparisons, <= and >=";
	else if (is_own_key_with_prefix(operation, POLICY_HISTORY))
		*feature = "the history of keys";
	else
	{
		*feature = operation_type(operation)->name;
		return operation_type(operation)->version;
	}
	return 6;
}

size_t command_size(uint32_t request_id_length, const struct operation *operations, uint32_t n_operations)
{
	uint64_t size = ENTRY_HEADER_BYTES + COMMAND_FIXED_BYTES + (uint64_t) request_id_length;

	if (request_id_length > COMMAND_REQUEST_ID_MAX)
		return 0;
	if (n_operations == 0 || n_operations > COMMAND_OPERATIONS_MAX)
		return 0;
	for (uint32_t i = 0; i < n_operations; i++)
	{
		const struct operation *operation = &operations[i];

		if (operation_name_is_too_long(operation))
			return 0;
		/* At most 2^16 operations of less than 2^34 bytes each: this can't overflow. */
		size += OPERATION_LENGTH_BYTES + operation_bytes(operation);
	}
	return size > PAXOS_MAX_ENTRY_BYTES ? 0 : (size_t) size;
}

static uint8_t *put_bytes(uint8_t *at, const void *bytes, uint32_t length)
{
	if (length > 0)
		memcpy(at, bytes, length);
	return at + length;
}

static uint8_t *put_operation(uint8_t *at, const struct operation *operation)
{
	put_u32(at, (uint32_t) operation_bytes(operation));
	at[4] = operation->kind;
	at[5] = operation->value_kind | (operation_has_ttl(operation) ? VALUE_KIND_HAS_TTL : 0);
	at[6] = operation->precondition;
	at[7] = operation->branch;
	put_u16(at + 8, operation->partition_length);
	put_u32(at + 10, operation->key_length);
	put_u32(at + 14, operation->value_length);
	put_u32(at + 18, operation->operand_length);
	at += OPERATION_LENGTH_BYTES + OPERATION_FIXED_BYTES;
	at = put_bytes(at, operation->partition, operation->partition_length);
	at = put_bytes(at, operation->key, operation->key_length);
	at = put_bytes(at, operation->value, operation->value_length);
	at = put_bytes(at, operation->operand, operation->operand_length);
	if (!operation_has_ttl(operation))
		return at;
	put_u64(at, operation->ttl_ms | (operation->keeps_ttl ? TTL_IS_KEPT : 0));
	return at + TTL_BYTES;
}

void command_encode(uint8_t *bytes, uint32_t node_id, uint64_t stamp, int64_t origin_time_us,
					const char *request_id, uint32_t request_id_length, const struct operation *operations,
					uint32_t n_operations)
{
	struct entry_header header = {
		.version = ENTRY_VERSION,
		.kind = ENTRY_COMMAND,
		.stamp = request_id_length > 0 ? stamp : 0,
		.origin_time_us = origin_time_us,
		.node_id = node_id,
	};
	uint8_t *at = bytes + ENTRY_HEADER_BYTES;

	*at++ = (uint8_t) request_id_length;
	at = put_bytes(at, request_id, request_id_length);
	put_u16(at, (uint16_t) n_operations);
	at += 2;
	for (uint32_t i = 0; i < n_operations; i++)
	{
		at = put_operation(at, &operations[i]);
		if (operation_is_of_tables(&operations[i]))
			header.features |= ENTRY_FEATURE_TABLES;
		if (operation_is_of_format_2(&operations[i]))
			header.features |= ENTRY_FEATURE_TABLES_2;
		if (operations[i].kind == OPERATION_STEPS)
			header.features |= ENTRY_FEATURE_STEPS;
		if (operation_is_of_shards(&operations[i]))
			header.features |= ENTRY_FEATURE_SHARDS;
	}
	header.body_length = (uint32_t) (at - bytes - ENTRY_HEADER_BYTES);
	entry_encode_header(bytes, &header);
}

void command_set_stamp(uint8_t *bytes, uint32_t length, uint64_t stamp)
{
	struct entry_header header;

	if (!entry_decode_header(&(struct paxos_entry){bytes, length}, &header))
		return;
	header.stamp = stamp;
	entry_encode_header(bytes, &header);
}

void command_set_sharing(uint8_t *bytes, uint32_t length)
{
	struct entry_header header;

	if (!entry_decode_header(&(struct paxos_entry){bytes, length}, &header))
		return;
	header.features |= ENTRY_FEATURE_SHARING;
	entry_encode_header(bytes, &header);
}

/* ---------------------------------------------------------------- reading one */

static enum decode_result reader_open(struct command_reader *reader, const struct paxos_entry *entry,
									  const char **what)
{
	enum decode_result result;
	const uint8_t *body = NULL;
	uint32_t length;

	memset(reader, 0, sizeof(*reader));
	result = entry_check_header(entry, &reader->header, what);
	if (result != DECODE_OK)
		return result;
	if (reader->header.kind != ENTRY_COMMAND)
		return decode_unknown(what, "the entry is not a command");

	body = entry->bytes + ENTRY_HEADER_BYTES;
	length = reader->header.body_length;
	if (length < COMMAND_FIXED_BYTES || length - COMMAND_FIXED_BYTES < body[0])
		return decode_malformed(what, "the command is shorter than its request id");
	reader->request_id_length = body[0];
	reader->request_id = (const char *) body + 1;
	reader->n_operations = get_u16(body + 1 + reader->request_id_length);
	if (reader->n_operations == 0)
		return decode_malformed(what, "the command has no operations");
	reader->remaining = reader->n_operations;
	reader->next = body + COMMAND_FIXED_BYTES + reader->request_id_length;
	reader->end = body + length;
	return DECODE_OK;
}

static bool has_valid_operand(const struct operation *operation)
{
	struct ddl_inputs inputs;

	if (operation->precondition == PRECONDITION_ROW)
		return operation->operand_length == PRECONDITION_ROW_BYTES;
	if (operation->kind == OPERATION_SEQUENCE)
		return operation->operand_length == SEQUENCE_NUMBER_BYTES;
	return operation->operand_length == 0 ||
		   (operation->kind == OPERATION_DEFINE &&
			ddl_inputs_decode(operation->operand, operation->operand_length, &inputs));
}

/* Of an operation on replicated tables: its value, its key, and a precondition that fits. */
static enum decode_result tables_check(const struct operation *operation, const char **what)
{
	static const struct
	{
		uint8_t value_kind;
		uint8_t precondition;
		bool has_key;
		bool has_partition;
	} shapes[] = {
		[OPERATION_ROW_INSERT] = {VALUE_ROW, PRECONDITION_NONE, false, true},
		[OPERATION_ROW_UPDATE] = {VALUE_ROW, PRECONDITION_ROW, true, true},
		[OPERATION_ROW_DELETE] = {VALUE_NONE, PRECONDITION_ROW, true, true},
		[OPERATION_DEFINE] = {VALUE_SQL, PRECONDITION_NONE, false, false},
		[OPERATION_STATEMENT] = {VALUE_TEXT, PRECONDITION_NONE, true, false},
		[OPERATION_SEQUENCE] = {VALUE_NONE, PRECONDITION_NONE, false, true},
	};

	if (operation->value_kind != shapes[operation->kind].value_kind ||
		operation->precondition != shapes[operation->kind].precondition ||
		(operation->key_length > 0) != shapes[operation->kind].has_key ||
		(operation->partition_length > 0) != shapes[operation->kind].has_partition ||
		!has_valid_operand(operation) || operation->branch != BRANCH_ALWAYS)
		return decode_malformed(what, "an operation on a replicated table lacks required fields");
	if (operation->kind == OPERATION_STATEMENT && operation->key_length != STATEMENT_DIGEST_BYTES)
		return decode_malformed(what, "a statement's digest has the wrong length");
	if (operation->precondition == PRECONDITION_ROW && !row_is_whole(operation->key, operation->key_length))
		return decode_malformed(what, "a row's key cannot be read");
	if (operation->value_kind == VALUE_ROW && !row_is_whole(operation->value, operation->value_length))
		return decode_malformed(what, "a row cannot be read");
	return DECODE_OK;
}

/* A check of a replicated table, or of all their definitions. */
static enum decode_result slot_check(const struct operation *operation, const char **what)
{
	if (operation->kind != OPERATION_CHECK || operation->branch != BRANCH_ALWAYS ||
		operation->value_kind != VALUE_NONE || operation->value_length != 0 || operation->key_length != 0 ||
		(operation->operand_length != PRECONDITION_SLOT_BYTES && !operation_is_of_format_2(operation)) ||
		(operation->partition_length > 0) != (operation->precondition == PRECONDITION_TABLE))
		return decode_malformed(what, "a check of replicated tables lacks required fields");
	if (operation_is_of_format_2(operation) &&
		((uint8_t) operation->operand[PRECONDITION_BASE_FLAGS_AT] & ~BASE_SKIPS_FOREIGN_KEYS) != 0)
		return decode_unknown(what, "the command has a flag that this version of paxoskv does not support");
	return DECODE_OK;
}

/* The steps themselves are checked only when they are replayed, so that a bad one cannot stop apply. */
static enum decode_result steps_check(const struct operation *operation, const char **what)
{
	uint32_t expanded = 0;
	uint8_t flags;

	if (operation->value_kind != VALUE_STEPS || operation->precondition != PRECONDITION_NONE ||
		operation->branch != BRANCH_ALWAYS || operation->partition_length != 0 ||
		operation->key_length != STEPS_KEY_BYTES || operation->operand_length != 0)
		return decode_malformed(what, "a part of a transaction lacks required fields");
	flags = steps_key_decode(operation->key).flags;
	if ((flags & ~(STEPS_LAST | STEPS_COMPRESSED)) != 0)
		return decode_unknown(what, "the command has a flag that this version of paxoskv does not support");
	if ((flags & STEPS_COMPRESSED) == 0)
		return DECODE_OK;
	if (operation->value_length > STEPS_LENGTH_BYTES)
		expanded = get_u32((const uint8_t *) operation->value);
	if (expanded <= operation->value_length || expanded > STEPS_PART_BYTES_MAX)
		return decode_malformed(what, "a compressed part of a transaction has an invalid length");
	return DECODE_OK;
}

/* What a precondition needs, and where one may stand. */
static enum decode_result precondition_check(const struct operation *operation, const char **what)
{
	bool compares = operation->precondition >= PRECONDITION_VALUE;

	if (operation->precondition > PRECONDITION_DECIMAL)
		return decode_unknown(what,
							  "the command has a precondition that this version of paxoskv does not support");
	if (compares && operation->operand_length == 0)
		return decode_malformed(what, "a precondition has nothing to compare with");
	if (compares && ((uint8_t) operation->operand[0] < COMPARE_EQUAL ||
					 (uint8_t) operation->operand[0] > COMPARE_AT_LEAST))
		return decode_unknown(what,
							  "the command has a comparison that this version of paxoskv does not support");
	if (compares && !operation_compares_value(operation) &&
		operation->operand_length != PRECONDITION_NUMBER_BYTES)
		return decode_malformed(what, "a precondition's number has the wrong length");
	if (operation->kind == OPERATION_EXPIRE &&
		(operation->precondition != PRECONDITION_NONE || operation->operand_length != EXPIRE_OPERAND_BYTES))
		return decode_malformed(what, "an expiry lacks required fields");
	if (!compares && operation->operand_length != 0 && operation->kind != OPERATION_EXPIRE)
		return decode_malformed(what, "an operation has an operand but nothing to compare it with");
	if (operation->precondition != PRECONDITION_NONE && operation->branch != BRANCH_ALWAYS)
		return decode_malformed(what, "an operation of a branch has a precondition");
	if (operation->precondition != PRECONDITION_NONE && operation_type(operation)->scope != SCOPE_KEY)
		return decode_malformed(what, "an operation without a key has a precondition");
	if (operation->kind == OPERATION_CHECK && operation->precondition == PRECONDITION_NONE)
		return decode_malformed(what, "a check has no precondition");
	return DECODE_OK;
}

/* Whether an operation means something that apply can do. */
static enum decode_result operation_check(const struct operation *operation, const char **what)
{
	if (operation_has_ttl(operation) &&
		(!operation_type(operation)->stores || operation->ttl_ms > TTL_MS_MAX))
		return decode_malformed(what, "an operation has an invalid TTL");
	if (operation->kind == OPERATION_STEPS)
		return steps_check(operation, what);
	if (operation_is_of_shards(operation))
		return shard_operation_check(operation, what);
	if (operation_type(operation)->family == FAMILY_TABLES)
		return tables_check(operation, what);
	if (operation->precondition == PRECONDITION_DEFINITION || operation->precondition == PRECONDITION_TABLE)
		return slot_check(operation, what);
	if (operation_type(operation)->family != FAMILY_KEYS)
		return decode_unknown(
			what, "the command has a kind of operation that this version of paxoskv does not support");
	if (operation->value_kind > VALUE_TEXT)
		return decode_unknown(
			what, "the command has a kind of value that this version of paxoskv does not support");
	if (operation->branch > BRANCH_ELSE)
		return decode_unknown(what, "the command has a branch that this version of paxoskv does not support");

	if (operation_name_is_too_long(operation))
		return decode_malformed(what, "an operation's partition and key are too long");
	if (operation_type(operation)->stores && operation->value_kind != VALUE_TEXT)
		return decode_malformed(what, "a put has no value");
	if (!operation_type(operation)->stores && operation_type(operation)->scope != SCOPE_RANGE &&
		operation->value_kind != VALUE_NONE)
		return decode_malformed(what, "an operation other than a put has a value");
	if (operation->value_kind == VALUE_NONE && operation->value_length != 0)
		return decode_malformed(what, "an operation has value bytes but no value type");
	if (operation->kind == OPERATION_CLEAR && operation->key_length != 0)
		return decode_malformed(what, "an operation that clears a partition has a key");
	if (operation->kind == OPERATION_CLEAR_ALL && operation->partition_length != 0)
		return decode_malformed(what, "an operation that clears all partitions names a partition");
	if (operation->kind == OPERATION_BEGIN_LEASE &&
		(!is_leases_partition(operation->partition, operation->partition_length) ||
		 operation->key_length < strlen("lease/") + LEASE_NAME_LENGTH))
		return decode_malformed(what, "a new lease has an invalid name");
	return precondition_check(operation, what);
}

/* Reads the operation at reader->next, whose length was checked, without judging it. */
static bool get_operation(const struct command_reader *reader, struct operation *operation, uint32_t *length)
{
	const uint8_t *at = reader->next;
	size_t left = (size_t) (reader->end - at);
	uint64_t ttl = 0;

	if (left < OPERATION_LENGTH_BYTES + OPERATION_FIXED_BYTES)
		return false;
	*length = get_u32(at);
	if (*length > left - OPERATION_LENGTH_BYTES)
		return false;
	operation->kind = at[4];
	operation->value_kind = at[5] & ~VALUE_KIND_HAS_TTL;
	operation->precondition = at[6];
	operation->branch = at[7];
	operation->partition_length = get_u16(at + 8);
	operation->key_length = get_u32(at + 10);
	operation->value_length = get_u32(at + 14);
	operation->operand_length = get_u32(at + 18);
	if ((at[5] & VALUE_KIND_HAS_TTL) != 0 &&
		(*length < TTL_BYTES || (ttl = get_u64(at + OPERATION_LENGTH_BYTES + *length - TTL_BYTES)) == 0))
		return false;
	operation->ttl_ms = ttl & ~TTL_IS_KEPT;
	operation->keeps_ttl = (ttl & TTL_IS_KEPT) != 0;
	if (operation_bytes(operation) != *length)
		return false;
	operation->partition = (const char *) at + OPERATION_LENGTH_BYTES + OPERATION_FIXED_BYTES;
	operation->key = operation->partition + operation->partition_length;
	operation->value = operation->key + operation->key_length;
	operation->operand = operation->value + operation->value_length;
	return true;
}

static enum decode_result reader_next(struct command_reader *reader, struct operation *operation,
									  const char **what)
{
	enum decode_result result;
	uint32_t length;

	if (reader->remaining == 0)
	{
		if (reader->next != reader->end)
			return decode_malformed(what, "the command has trailing bytes after its last operation");
		return DECODE_END;
	}
	if (!get_operation(reader, operation, &length))
		return decode_malformed(what, "an operation's lengths do not match the command's length");
	result = operation_check(operation, what);
	if (result != DECODE_OK)
		return result;
	if (operation_is_of_tables(operation) && (reader->header.features & ENTRY_FEATURE_TABLES) == 0)
		return decode_malformed(what,
								"an operation on a replicated table is in an entry without that feature");
	if (operation_is_of_format_2(operation) && (reader->header.features & ENTRY_FEATURE_TABLES_2) == 0)
		return decode_malformed(what, "an operation of table format 2 is in an entry without that feature");
	if (operation->kind == OPERATION_STEPS &&
		((reader->header.features & ENTRY_FEATURE_STEPS) == 0 || reader->remaining != 1))
		return decode_malformed(what, "a part of a transaction is misplaced in its entry");
	if (operation_is_of_shards(operation) &&
		((reader->header.features & ENTRY_FEATURE_SHARDS) == 0 ||
		 (operation->kind == OPERATION_PREPARE && reader->remaining != 1)))
		return decode_malformed(what, "an operation of a shard is misplaced in its entry");
	reader->next += OPERATION_LENGTH_BYTES + length;
	reader->remaining--;
	return DECODE_OK;
}

enum decode_result command_open(struct command_reader *reader, const struct paxos_entry *entry)
{
	const char *what;

	return reader_open(reader, entry, &what);
}

enum decode_result command_next(struct command_reader *reader, struct operation *operation)
{
	const char *what;

	return reader_next(reader, operation, &what);
}

static enum decode_result command_check(const struct paxos_entry *entry, const char **what)
{
	struct command_reader reader;
	struct operation operation;
	enum decode_result result = reader_open(&reader, entry, what);

	while (result == DECODE_OK)
		result = reader_next(&reader, &operation, what);
	return result == DECODE_END ? DECODE_OK : result;
}

enum decode_result entry_check(const struct paxos_entry *entry, const char **what)
{
	struct entry_header header;
	enum decode_result result = entry_check_header(entry, &header, what);

	if (result != DECODE_OK)
		return result;
	return header.kind == ENTRY_COMMAND ? command_check(entry, what) : control_check(entry, &header, what);
}

/* K11: a lease call with a request ID has ENTRY_FEATURE_TABLES too, but only for the operation that stores its answer. */
bool entry_needs_engine(const struct paxos_entry *entry)
{
	struct command_reader reader;
	struct operation operation;

	if (command_open(&reader, entry) != DECODE_OK)
		return false;
	if ((reader.header.features & ENTRY_FEATURE_STEPS) != 0)
		return true;
	while ((reader.header.features & ENTRY_FEATURE_TABLES) != 0 &&
		   command_next(&reader, &operation) == DECODE_OK)
		if (operation_is_of_tables(&operation) && operation.kind != OPERATION_STATEMENT)
			return true;
	return false;
}
