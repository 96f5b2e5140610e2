/*
 * test_row.c - rows of replicated tables as bytes: read back, cut, lied about, and what tells their hashes apart.
 */
#include "libs/command/row.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "unit.h"

/* Three columns: "ab", null, as in the old row. */
static const char sound[] = "\3\0t\2\0\0\0abn\0\0\0\0u\0\0\0\0";
#define SOUND_BYTES ((uint32_t) sizeof(sound) - 1)

static void test_read(void)
{
	struct row_reader reader = row_open(sound);
	struct row_column column;
	uint8_t head[ROW_COLUMN_BYTES];

	ok(row_is_whole(sound, SOUND_BYTES), "a row is whole");
	is_u64(reader.n_columns, 3, "it has three columns");
	column = row_next(&reader);
	ok(column.format == ROW_TEXT && column.length == 2 && memcmp(column.bytes, "ab", 2) == 0, "a text");
	column = row_next(&reader);
	ok(column.format == ROW_NULL && column.length == 0, "a null");
	column = row_next(&reader);
	ok(column.format == ROW_UNCHANGED && column.length == 0, "one as in the old row");
	row_put_column(head, ROW_TEXT, 2);
	ok(memcmp(head, sound + ROW_HEADER_BYTES, sizeof(head)) == 0, "a column's head is written as it is read");
	ok(row_is_whole("\0\0", 2), "a row without columns");
}

/* Each in memory of its own size, so that a sanitizer sees who reads beyond it. */
static bool is_whole(const char *bytes, uint32_t length)
{
	char *copy = malloc(length + 1);
	bool whole;

	memcpy(copy, bytes, length);
	copy = realloc(copy, length > 0 ? length : 1);
	whole = row_is_whole(copy, length);
	free(copy);
	return whole;
}

static bool is_whole_with(uint32_t at, uint8_t value)
{
	char bytes[sizeof(sound)];

	memcpy(bytes, sound, sizeof(sound));
	bytes[at] = (char) value;
	return is_whole(bytes, SOUND_BYTES);
}

static void test_damaged(void)
{
	unsigned cut = 0;

	for (uint32_t length = 0; length < SOUND_BYTES; length++)
		cut += is_whole(sound, length);
	is_u64(cut, 0, "no part of a row is whole");
	ok(!is_whole(sound, SOUND_BYTES + 1), "a byte behind the last column");
	ok(!is_whole_with(0, 4), "more columns than there are");
	ok(!is_whole_with(0, 2), "fewer columns than there are");
	ok(!is_whole_with(1, 1), "256 columns more");
	ok(!is_whole_with(2, 'b'), "binary values, which are none yet");
	ok(!is_whole_with(2, 0), "no format");
	ok(!is_whole_with(3, 3), "a text that reaches into the next column");
	ok(!is_whole_with(6, 0xff), "a text of 4 GB");
	ok(!is_whole_with(2, ROW_NULL), "a null with bytes");
	ok(!is_whole_with(2, ROW_UNCHANGED), "one as in the old row, with bytes");
	ok(is_whole_with(7, 'z'), "another text is as good");
}

static bool same(struct state_hash a, struct state_hash b)
{
	return a.low == b.low && a.high == b.high;
}

static void test_hashes(void)
{
	struct state_hash definition = definition_hash(7, "CREATE", 6);

	ok(same(definition, definition_hash(7, "CREATE", 6)), "a definition has one hash");
	ok(!same(definition, definition_hash(8, "CREATE", 6)), "in another slot it has another one");
	ok(!same(definition, definition_hash(7, "CREATF", 6)), "and so has another definition");
	ok(!same(definition_hash(7, NULL, 0), (struct state_hash){0, 0}),
	   "one that did not take effect counts, too");
	/* What nodes have stored is compared with what later versions compute. */
	is_u64(definition.low, UINT64_C(9105444493950281742), "the hash of a definition never changes");
}

int main(void)
{
	test_read();
	test_damaged();
	test_hashes();
	return done();
}
