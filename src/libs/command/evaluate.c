/*
 * evaluate.c - runs an operation on one key, and encodes and decodes its result.
 */
#include "libs/command/evaluate.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"

/* ---------------------------------------------------------------- increments */

/*
 * Accepts decimal digits with an optional sign and surrounding white space.  Every node must agree, so this can use neither the C
 * library, which follows the locale, nor PostgreSQL's parser, which accepts more from version 16 on.
 */
static enum operation_failure parse_integer(const char *text, uint32_t length, int64_t *number)
{
	bool overflows = false;
	uint32_t at = 0;
	int sign = 1;

	if (length >= COMPUTED_INPUT_BYTES)
		return FAILURE_NOT_INTEGER;
	trim_number(&text, &length);
	if (at < length && (text[at] == '-' || text[at] == '+'))
		sign = text[at++] == '-' ? -1 : 1;
	if (at == length)
		return FAILURE_NOT_INTEGER;
	for (*number = 0; at < length; at++)
	{
		if (text[at] < '0' || text[at] > '9')
			return FAILURE_NOT_INTEGER;
		overflows |= __builtin_mul_overflow(*number, 10, number) ||
					 __builtin_add_overflow(*number, sign * (text[at] - '0'), number);
	}
	return overflows ? FAILURE_OVERFLOW : FAILURE_NONE;
}

static enum operation_failure add(const struct operation *operation, const struct key_state *state,
								  int64_t *sum)
{
	int64_t old = 0;
	enum operation_failure failure = parse_integer(operation->value, operation->value_length, sum);

	if (failure == FAILURE_NONE && state->exists)
		failure = parse_integer(state->value, state->value_length, &old);
	if (failure == FAILURE_NONE && __builtin_add_overflow(old, *sum, sum))
		failure = FAILURE_OVERFLOW;
	return failure;
}

/* ---------------------------------------------------------------- operations */

static struct key_expiry expiry_after(const struct operation *operation, struct write_context write,
									  const struct key_state *state)
{
	if (state->exists && state->expiry.ttl_ms != 0 &&
		(operation->keeps_ttl || operation_type(operation)->computes))
		return state->expiry;
	if (operation->ttl_ms == 0 || write.revision == 0)
		return (struct key_expiry){.ttl_ms = operation->ttl_ms};
	return (struct key_expiry){operation->ttl_ms, write.revision,
							   (int64_t) ((uint64_t) write.written_at_us + operation->ttl_ms * 1000)};
}

static void store(const struct operation *operation, struct write_context write, struct key_state *state,
				  const char *value, uint32_t length)
{
	*state = (struct key_state){.exists = true,
								.revision = write.revision,
								.create_revision = state->exists ? state->create_revision : write.revision,
								.value = value,
								.value_length = length,
								.written_at_us = write.written_at_us,
								.expiry = expiry_after(operation, write, state)};
}

static enum operation_failure increment(const struct operation *operation, struct write_context write,
										struct key_state *state)
{
	char text[COMPUTED_VALUE_BYTES + 1];
	int64_t sum = 0;
	enum operation_failure failure = add(operation, state, &sum);
	uint32_t length;

	if (failure != FAILURE_NONE)
		return failure;
	length = (uint32_t) snprintf(text, sizeof(text), "%" PRId64, sum);
	store(operation, write, state, memcpy(write.buffer, text, length), length);
	return FAILURE_NONE;
}

enum operation_failure evaluate(const struct operation *operation, struct write_context write,
								struct key_state *state, struct operation_result *result)
{
	enum operation_failure failure = FAILURE_NONE;

	*result = (struct operation_result){.kind = operation->kind};
	switch (operation->kind)
	{
		case OPERATION_GET:
			break;
		case OPERATION_PUT:
		case OPERATION_BEGIN_LEASE:
			store(operation, write, state, operation->value, operation->value_length);
			break;
		case OPERATION_DELETE:
			result->count = state->exists;
			*state = (struct key_state){0};
			break;
		case OPERATION_EXPIRE:
			result->count = state->exists && state->expiry.ttl_ms != 0 &&
							state->expiry.since == get_u64((const uint8_t *) operation->operand);
			if (result->count > 0)
				*state = (struct key_state){0};
			break;
		case OPERATION_INCREMENT:
			failure = increment(operation, write, state);
			break;
		default:
			failure = FAILURE_UNKNOWN_KIND;
	}
	if (failure == FAILURE_NONE && operation_type(operation)->reads && state->exists)
		*result = (struct operation_result){operation->kind, 1, *state};
	return failure;
}

uint64_t evaluate_stored_bytes(const struct operation *operation)
{
	const struct operation_type *type = operation_type(operation);

	if (!type->stores)
		return 0;
	return (uint64_t) operation->key_length +
		   (type->computes ? COMPUTED_VALUE_BYTES : operation->value_length);
}

uint32_t expiry_encode(uint8_t bytes[EXPIRY_BYTES], struct key_expiry expiry)
{
	if (expiry.ttl_ms == 0)
		return 0;
	put_u64(bytes, expiry.ttl_ms);
	put_u64(bytes + 8, expiry.since);
	put_u64(bytes + 16, (uint64_t) expiry.at_us);
	return EXPIRY_BYTES;
}

struct key_expiry expiry_decode(const uint8_t *bytes, uint32_t length)
{
	if (length != EXPIRY_BYTES)
		return (struct key_expiry){0};
	return (struct key_expiry){get_u64(bytes), get_u64(bytes + 8), (int64_t) get_u64(bytes + 16)};
}

/* ---------------------------------------------------------------- results */

enum
{
	AT_KIND = 0,
	AT_COUNT = 1,
	AT_REVISION = 9,
	AT_CREATE_REVISION = 17,
	AT_WRITTEN = 25,
	AT_VALUE_LENGTH = 33
};

_Static_assert(AT_VALUE_LENGTH + sizeof(uint32_t) == RESULT_DETAIL_BYTES, "the value follows its length");

void result_encode(uint8_t head[RESULT_DETAIL_BYTES], const struct operation_result *result)
{
	head[AT_KIND] = result->kind;
	put_u64(head + AT_COUNT, result->count);
	put_u64(head + AT_REVISION, result->row.revision);
	put_u64(head + AT_CREATE_REVISION, result->row.create_revision);
	put_u64(head + AT_WRITTEN, (uint64_t) result->row.written_at_us);
	put_u32(head + AT_VALUE_LENGTH, result->row.value_length);
}

bool result_decode(const char *details, uint32_t length, uint32_t *at, struct operation_result *result)
{
	const uint8_t *head;

	if (length - *at < RESULT_DETAIL_BYTES)
		return false;
	head = (const uint8_t *) details + *at;
	if (get_u32(head + AT_VALUE_LENGTH) > length - *at - RESULT_DETAIL_BYTES)
		return false;
	result->kind = head[AT_KIND];
	result->count = get_u64(head + AT_COUNT);
	result->row = (struct key_state){.exists = operation_types[result->kind].reads && result->count > 0,
									 .revision = get_u64(head + AT_REVISION),
									 .create_revision = get_u64(head + AT_CREATE_REVISION),
									 .value = (const char *) head + RESULT_DETAIL_BYTES,
									 .value_length = get_u32(head + AT_VALUE_LENGTH),
									 .written_at_us = (int64_t) get_u64(head + AT_WRITTEN)};
	*at += RESULT_DETAIL_BYTES + result->row.value_length;
	return true;
}
