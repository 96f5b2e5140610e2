/*
 * test_shard_rows.c - the encoding of a shard's rows: fixed examples of the format, round trips, and damaged rows.
 */
#include "shard_host.h"
#include "store/shards/rules/rows.h"
#include "unit.h"

static bool is_text(struct shard_text text, const char *expected)
{
	return shard_text_compare(text, shard_text_of(expected)) == 0;
}

/* The copy has no terminator, so that a sanitizer notices a read past its end. */
static struct shard_text exact_copy(struct shard_text text, uint32_t length)
{
	return (struct shard_text){memcpy(shard_alloc(length), text.data, length), length};
}

static void test_fields(void)
{
	static const char *const bad_numbers[] = {"", " ", "12", "12:", "-1 ", "1x ", "18446744073709551616 "};
	static const char *const bad_strings[] = {"", ":", "1:", "1:a", "2:a ", "1:ab ", "4294967297:a "};
	struct shard_writer writer = {0};
	struct shard_reader reader;

	shard_write_number(&writer, UINT64_MAX);
	shard_write_string(&writer, "1:a b");
	shard_write_string(&writer, "");
	shard_write_number(&writer, 8);
	ok(is_text(shard_written(&writer), "18446744073709551615 5:1:a b 0: 8 "), "fields are readable text");
	reader = shard_reader_of(shard_written(&writer));
	is_u64(shard_read_number(&reader), UINT64_MAX, "the largest number is read back");
	ok(is_text(shard_read_text(&reader), "1:a b"), "a string may contain the separators");
	ok(is_text(shard_read_text(&reader), "") && shard_reader_has_more(&reader), "a string may be empty");
	ok(shard_read_small(&reader, 7) == 0 && reader.failed, "a number above its limit fails the reader");

	for (size_t i = 0; i < sizeof(bad_numbers) / sizeof(*bad_numbers); i++)
	{
		reader = shard_reader_of(shard_text_of(bad_numbers[i]));
		ok(shard_read_number(&reader) == 0 && reader.failed, "\"%s\" is no number", bad_numbers[i]);
	}
	for (size_t i = 0; i < sizeof(bad_strings) / sizeof(*bad_strings); i++)
	{
		reader = shard_reader_of(shard_text_of(bad_strings[i]));
		ok(shard_read_text(&reader).length == 0 && reader.failed, "\"%s\" is no string", bad_strings[i]);
	}
}

static struct shard_text example_directory(void)
{
	struct shard_directory *directory = directory_of(3);
	struct shard_span upper = range_of("p", "m", NULL);
	struct shard_span other = range_of("q", "", NULL);

	directory->members[2].is_leaving = true;
	directory->rebalance_ms = 60000;
	shard_map_assign(&directory->map, &upper, "b", 0);
	shard_map_assign(&directory->map, &other, "c", 0);
	shard_directory_advance(directory);
	return shard_directory_encode(directory);
}

static struct shard_text example_own(void)
{
	struct shard_map own = {.first_shard = "a"};
	struct shard_span middle = range_of("p", "f", "m");

	shard_map_assign(&own, &middle, "b", 4711);
	return shard_own_encode(&own);
}

static struct shard_text example_move(void)
{
	struct shard_move move = {.number = 7,
							  .state = MOVE_COPYING,
							  .span = range_of("p", "f", "m"),
							  .through = 100,
							  .ids_through = 90,
							  .next = shard_text_of("g"),
							  .copied_keys = 12};

	return shard_move_encode(&move);
}

static struct shard_text example_self(void)
{
	return shard_self_encode(&(struct shard_self){"b", "0123", "abcd"});
}

/* Each of these decodes a row, and returns its encoding, or no data if the row was rejected. */
static struct shard_text recode_directory(struct shard_text row)
{
	struct shard_directory *directory = shard_directory_decode(row);

	return directory != NULL ? shard_directory_encode(directory) : (struct shard_text){0};
}

static struct shard_text recode_own(struct shard_text row)
{
	struct shard_map own = shard_own_decode(row);

	return own.n > 0 || own.first_shard[0] != '\0' ? shard_own_encode(&own) : (struct shard_text){0};
}

static struct shard_text recode_move(struct shard_text row)
{
	struct shard_move move = shard_move_decode(row);

	return move.number > 0 || move.state != MOVE_NONE ? shard_move_encode(&move) : (struct shard_text){0};
}

static struct shard_text recode_self(struct shard_text row)
{
	struct shard_self self = shard_self_decode(row);

	return self.cluster_id[0] != '\0' ? shard_self_encode(&self) : (struct shard_text){0};
}

/* The rows are on disk and in backups, so their text may only change with SHARD_FORMAT. */
static const struct row_kind
{
	const char *name;
	struct shard_text (*example)(void);
	struct shard_text (*recode)(struct shard_text row);
	const char *expected;
} kinds[] = {{"directory", example_directory, recode_directory,
			  "1 2 60000 3 1:a 12:db1,db2:5433 8:0123abcd 0 1:b 12:db1,db2:5433 8:0123abcd 0 "
			  "1:c 12:db1,db2:5433 8:0123abcd 1 "
			  "1:a 3 1:p 0: 1:a 1:a 0 0 1:p 1:m 1:b 1:b 0 0 1:q 0: 1:c 1:a 0 0 2 1:q 0: 0 1:c 1:a "},
			 {"own", example_own, recode_own,
			  "1 1:a 3 1:p 0: 1:a 1:a 0 0 1:p 1:f 1:b 1:b 0 4711 1:p 1:m 1:a 1:a 0 0 "},
			 {"move", example_move, recode_move, "1 7 2 1:p 1:f 1 1:m 0 100 90 1:g 0 12 "},
			 {"self", example_self, recode_self, "1 1:b 4:0123 4:abcd "}};

static void test_example(const struct row_kind *kind)
{
	struct shard_text row = kind->example();
	struct shard_text newer = exact_copy(row, row.length);
	uint32_t accepted = 0;

	if (!ok(is_text(row, kind->expected), "row \"%s\" has the documented format", kind->name))
		printf("# got %s\n", row.data);
	ok(is_text(kind->recode(row), row.data), "it survives decoding and encoding");
	for (uint32_t length = 0; length < row.length; length++)
		accepted += kind->recode(exact_copy(row, length)).data != NULL;
	is_u64(accepted, 0, "every truncation of it is rejected");
	((char *) newer.data)[0] = '0' + SHARD_FORMAT + 1;
	ok(kind->recode(newer).data == NULL, "a newer format is rejected");
}

static void test_damage(const struct row_kind *kind)
{
	static const char likely[] = "0123456789 :abcpq";
	uint32_t accepted = 0;
	uint32_t unstable = 0;

	for (int round = 0; round < 20000; round++, shard_free_all())
	{
		struct shard_text row = kind->example();
		struct shard_text first;

		row = exact_copy(row, row.length);
		for (uint32_t n = 1 + random_below(3); n > 0; n--)
			((char *) row.data)[random_below(row.length)] = random_below(8) > 0
																? likely[random_below(sizeof(likely) - 1)]
																: (char) (1 + random_below(255));
		if ((first = kind->recode(row)).data == NULL)
			continue;
		accepted++;
		unstable += shard_text_compare(kind->recode(first), first) != 0;
	}
	ok(accepted > 0 && accepted < 20000, "damaged rows \"%s\" are partly rejected (%u accepted)", kind->name,
	   accepted);
	is_u64(unstable, 0, "those that are accepted survive another round trip");
}

static void test_inconsistent_rows(void)
{
	static const char *const maps[][2] = {
		{"1 1:a 1 1:p 1:f 1:b 1:b 0 0 ", "a partition that does not begin at the empty key"},
		{"1 1:a 2 1:q 0: 1:b 1:b 0 0 1:p 0: 1:b 1:b 0 0 ", "ranges out of order"},
		{"1 1:a 2 1:p 0: 1:b 1:b 0 0 1:p 0: 1:b 1:b 0 0 ", "a range twice"},
		{"1 1:a 4000000000 ", "more ranges than bytes"}};
	static const char *const directories[][2] = {
		{"1 1 0 0 1:a 0 0 ", "no shards"},
		{"1 1 0 2 1:b 0: 0: 0 1:a 0: 0: 0 1:a 0 0 ", "a first shard that does not come first"},
		{"1 1 0 1 1:a 0: 0: 0 1:a 1 1:p 0: 1:x 1:a 0 0 0 ", "an unknown owner"},
		{"1 1 0 1 1:a 0: 0: 0 1:a 1 1:p 0: 1:a 1:x 0 0 0 ", "an unknown target"},
		{"1 1 0 1 1:a 0: 0: 0 1:a 0 1 1:p 0: 0 1:a 1:x ", "a move to an unknown shard"}};

	for (size_t i = 0; i < sizeof(maps) / sizeof(*maps); i++)
		ok(recode_own(shard_text_of(maps[i][0])).data == NULL, "a map with %s is rejected", maps[i][1]);
	ok(shard_directory_decode(shard_text_of("1 1 0 1 1:a 0: 0: 0 1:a 0 0 ")) != NULL,
	   "the smallest directory is accepted");
	for (size_t i = 0; i < sizeof(directories) / sizeof(*directories); i++)
		ok(shard_directory_decode(shard_text_of(directories[i][0])) == NULL,
		   "a directory with %s is rejected", directories[i][1]);
}

int main(void)
{
	test_fields();
	test_inconsistent_rows();
	for (size_t i = 0; i < sizeof(kinds) / sizeof(*kinds); i++)
	{
		test_example(&kinds[i]);
		test_damage(&kinds[i]);
	}
	return done();
}
