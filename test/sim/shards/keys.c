/*
 * keys.c - translates the model's numbers into the keys, values and commands that the product's code works on.
 *
 * Key 0 is "a" in partition "p", key 1 is "b", and so on; the last few may lie in partition "q".  Shard 0 is named "a".
 */
#include <assert.h>

#include "base/bytes.h"
#include "libs/command/condition.h"
#include "model.h"

static const char *const letters[KEYS] = {"a", "b", "c", "d", "e", "f"};

void *copy_of(const void *bytes, size_t size)
{
	void *copy = shard_alloc(size);

	return size > 0 ? memcpy(copy, bytes, size) : copy;
}

const char *text_of_number(const char *prefix, int number)
{
	size_t length = strlen(prefix);
	char *text = memcpy(shard_alloc(length + 5), prefix, length);

	assert(number < 10000);
	for (size_t i = length + 4; i > length; number /= 10)
		text[--i] = (char) ('0' + number % 10);
	return text;
}

const char *shard_name(int shard)
{
	return letters[shard];
}

int shard_number(const char *name)
{
	return name[0] != '\0' ? name[0] - 'a' : NOBODY;
}

unsigned members_of(const struct shard_directory *directory)
{
	unsigned members = 0;

	for (uint32_t i = 0; i < directory->n_members; i++)
		members |= BIT(shard_number(directory->members[i].name));
	return members;
}

/* ---------------------------------------------------------------- keys and values */

struct shard_span span_of_key(int key)
{
	return shard_span_of_key((struct shard_text){key < options.second_partition ? "p" : "q", 1},
							 (struct shard_text){letters[key], 1});
}

unsigned keys_in(const struct shard_span *span)
{
	unsigned keys = 0;

	for (int key = 0; key < options.n_keys; key++)
	{
		struct shard_span one = span_of_key(key);

		if (shard_span_contains(span, one.partition, one.start))
			keys |= BIT(key);
	}
	return keys;
}

unsigned keys_of(const struct transaction *transaction)
{
	return transaction->checks | transaction->gets[0] | transaction->gets[1] | transaction->writes[0] |
		   transaction->writes[1];
}

int value_of(const char *text, uint32_t length)
{
	int value = 0;

	for (uint32_t i = 0; i < length; i++)
		value = 10 * value + text[i] - '0';
	return value;
}

struct shard_text text_of_value(int value)
{
	return value != 0 ? shard_text_of(text_of_number("", value)) : (struct shard_text){0};
}

/* ---------------------------------------------------------------- commands */

void add_operation(struct command *command, struct operation operation)
{
	assert(command->n < COMMAND_CAPACITY);
	command->operations[command->n++] = operation;
}

struct operation key_operation(enum operation_kind kind, int key, int value)
{
	struct shard_span span = span_of_key(key);

	span.end = text_of_value(value);
	return shard_span_operation(kind, &span);
}

struct paxos_entry encode_command(const struct operation *operations, uint32_t n, int request_id)
{
	struct shard_text id = request_id != 0 ? text_of_value(request_id) : shard_text_of("");
	size_t size = command_size(id.length, operations, n);
	uint8_t *bytes = shard_alloc(size);

	command_encode(bytes, 1, 0, 0, id.data, id.length, operations, n);
	entry_set_number(bytes, 1, 1);
	if (options.shares_holds)
		command_set_sharing(bytes, (uint32_t) size);
	return (struct paxos_entry){bytes, (uint32_t) size};
}

static struct operation check_of(int key, int expected)
{
	struct operation check = key_operation(OPERATION_CHECK, key, 0);
	struct shard_text value = text_of_value(expected);

	check.precondition = PRECONDITION_ABSENT;
	if (expected != 0)
		condition_set_value(&check, COMPARE_EQUAL, value.data, value.length, shard_alloc(value.length + 1));
	return check;
}

void transaction_command(const struct transaction *transaction, struct command *command)
{
	command->n = 0;
	foreach (key, transaction->checks)
		add_operation(command, check_of(key, transaction->expected[key]));
	for (int branch = 0; branch < 2; branch++)
	{
		const int *values = transaction->values[branch];
		uint32_t first = command->n;

		foreach (key, transaction->gets[branch])
			add_operation(command, key_operation(OPERATION_GET, key, 0));
		foreach (key, transaction->writes[branch])
			add_operation(command, key_operation(values[key] != 0 ? OPERATION_PUT : OPERATION_DELETE, key,
												 values[key]));
		for (uint32_t i = first; i < command->n && transaction->checks != 0; i++)
			command->operations[i].branch = branch == 1 ? BRANCH_THEN : BRANCH_ELSE;
	}
}

struct result result_of_details(const struct command *command, bool succeeded, struct shard_text details)
{
	struct result result = {.branch = succeeded};
	uint32_t at = 0;

	for (uint32_t i = 0; i < command->n && at + RESULT_DETAIL_BYTES <= details.length; i++)
	{
		const struct operation *operation = &command->operations[i];
		uint32_t length;

		if (!operation_is_done(operation, succeeded))
			continue;
		at += RESULT_DETAIL_BYTES;
		length = get_u32((const uint8_t *) details.data + at - 4);
		if (operation->kind == OPERATION_GET)
			result.seen[operation->key[0] - 'a'] = value_of(details.data + at, length);
		at += length;
	}
	return result;
}
