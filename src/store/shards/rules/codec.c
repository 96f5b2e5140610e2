/*
 * codec.c - writes and reads numbers and strings.
 */
#include "store/shards/rules/codec.h"

#include "libs/command/condition.h"

#define DIGITS_MAX 20

int shard_text_compare(struct shard_text a, struct shard_text b)
{
	return compare_bytes(a.data, a.length, b.data, b.length);
}

char *shard_text_copy(struct shard_text text)
{
	char *copy = shard_alloc((size_t) text.length + 1);

	if (text.length > 0)
		memcpy(copy, text.data, text.length);
	return copy;
}

void shard_write_bytes(struct shard_writer *writer, const void *bytes, size_t length)
{
	if (writer->length + length >= writer->capacity)
	{
		struct shard_writer larger = {.length = writer->length,
									  .capacity = 2 * writer->length + length + 256};

		larger.data = shard_alloc(larger.capacity);
		if (writer->length > 0)
			memcpy(larger.data, writer->data, writer->length);
		*writer = larger;
	}
	if (length > 0)
		memcpy(writer->data + writer->length, bytes, length);
	writer->length += length;
	writer->data[writer->length] = '\0';
}

static void write_digits(struct shard_writer *writer, uint64_t number, char terminator)
{
	char digits[DIGITS_MAX + 1];
	size_t first = DIGITS_MAX;

	digits[first] = terminator;
	do
		digits[--first] = (char) ('0' + number % 10);
	while ((number /= 10) > 0);
	shard_write_bytes(writer, digits + first, sizeof(digits) - first);
}

void shard_write_number(struct shard_writer *writer, uint64_t number)
{
	write_digits(writer, number, ' ');
}

void shard_write_text(struct shard_writer *writer, struct shard_text text)
{
	write_digits(writer, text.length, ':');
	shard_write_bytes(writer, text.data, text.length);
	shard_write_bytes(writer, " ", 1);
}

void shard_write_string(struct shard_writer *writer, const char *string)
{
	shard_write_text(writer, shard_text_of(string));
}

/* Consumes "length" bytes and the terminator that must follow them. */
static bool consume(struct shard_reader *reader, uint64_t length, char terminator)
{
	reader->failed |= length >= reader->rest.length || reader->rest.data[length] != terminator;
	if (reader->failed)
		return false;
	reader->rest.data += length + 1;
	reader->rest.length -= (uint32_t) length + 1;
	return true;
}

static uint64_t read_digits(struct shard_reader *reader, char terminator)
{
	const char *digits = reader->rest.data;
	uint64_t number = 0;
	uint32_t n = 0;

	for (; n < reader->rest.length && digits[n] >= '0' && digits[n] <= '9'; n++)
	{
		uint64_t digit = (uint64_t) (digits[n] - '0');

		reader->failed |= number > (UINT64_MAX - digit) / 10;
		number = number * 10 + digit;
	}
	reader->failed |= n == 0;
	return consume(reader, n, terminator) ? number : 0;
}

uint64_t shard_read_number(struct shard_reader *reader)
{
	return read_digits(reader, ' ');
}

uint32_t shard_read_small(struct shard_reader *reader, uint32_t limit)
{
	uint64_t number = shard_read_number(reader);

	reader->failed |= number > limit;
	return reader->failed ? 0 : (uint32_t) number;
}

struct shard_text shard_read_text(struct shard_reader *reader)
{
	uint64_t length = read_digits(reader, ':');
	struct shard_text text = {reader->rest.data, (uint32_t) length};

	return consume(reader, length, ' ') ? text : shard_text_of("");
}

char *shard_read_string(struct shard_reader *reader)
{
	return shard_text_copy(shard_read_text(reader));
}
