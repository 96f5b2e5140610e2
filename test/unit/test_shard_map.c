/*
 * test_shard_map.c - spans, the map of ranges against an array with an owner for each key, and the guard (N1, N2, N4, N10).
 */
#include "shard_host.h"
#include "store/shards/rules/guard.h"
#include "store/shards/rules/rows.h"
#include "store/shards/rules/split.h"
#include "unit.h"

/* In order.  Some are prefixes of others, and the last has a byte that is negative as a char. */
static const char *const keys[] = {"", "a", "aa", "ab", "b", "ba", "c", "\xc3\xa4"};
static const char *const partitions[] = {"p", "pp", "q"};
static const char *const names[] = {"a", "b", "c"};

#define KEYS 8
#define PARTITIONS 3

struct naive_map
{
	const char *owner[PARTITIONS][KEYS];
	uint64_t since[PARTITIONS][KEYS];
};

static struct shard_span span_between(uint32_t partition, uint32_t from, uint32_t to)
{
	return range_of(partitions[partition], keys[from], to < KEYS ? keys[to] : NULL);
}

static bool agrees_on_span(const struct shard_map *map, const struct naive_map *naive, uint32_t partition,
						   uint32_t from, uint32_t to)
{
	struct shard_span span = span_between(partition, from, to);
	uint64_t since = 0;
	const char *owner = shard_map_owner(map, &span, &since);

	for (uint32_t name = 0; name < 3; name++)
	{
		uint32_t owned = 0;

		for (uint32_t key = from; key < to; key++)
			owned += strcmp(naive->owner[partition][key], names[name]) == 0;
		if (shard_map_owns_any(map, names[name], &span) != (owned > 0) ||
			shard_map_owns_all(map, names[name], &span) != (owned == to - from))
			return false;
	}
	/* Merging may raise "since", which only costs a watcher a listing. */
	for (uint32_t key = from; key < to && owner != NULL; key++)
		if (since < naive->since[partition][key])
			return false;
	return true;
}

static bool agrees(const struct shard_map *map, const struct naive_map *naive)
{
	for (uint32_t partition = 0; partition < PARTITIONS; partition++)
		for (uint32_t from = 0; from < KEYS; from++)
		{
			struct shard_span key = key_of(partitions[partition], keys[from]);
			struct shard_range range = shard_map_find(map, &key);

			if (strcmp(range.owner, naive->owner[partition][from]) != 0 ||
				!shard_span_contains(&range.span, key.partition, key.start) ||
				!shard_map_owns_all(map, range.owner, &range.span))
				return false;
			for (uint32_t to = from + 1; to <= KEYS; to++)
				if (!agrees_on_span(map, naive, partition, from, to))
					return false;
		}
	return true;
}

static void change_both(struct shard_map *map, struct naive_map *naive)
{
	uint32_t partition = random_below(PARTITIONS);
	uint32_t from = random_below(KEYS);
	uint32_t to = from + 1 + random_below(KEYS - from);
	struct shard_span span = span_between(partition, from, to);
	const char *owner = names[random_below(3)];
	uint64_t since = random_below(100);

	switch (random_below(6))
	{
		case 0:
			(void) shard_map_split(map, span.partition, span.start);
			return;
		case 1:
			shard_map_merge(map, false);
			return;
		case 2:
			*map = shard_own_decode(shard_own_encode(map));
			return;
	}
	shard_map_assign(map, &span, owner, since);
	for (uint32_t key = from; key < to; key++)
	{
		naive->owner[partition][key] = owner;
		naive->since[partition][key] = since;
	}
}

static void test_against_naive_map(void)
{
	uint32_t wrong = 0;
	uint32_t changed_copies = 0;
	uint32_t unmerged = 0;

	for (int round = 0; round < 150; round++, shard_free_all())
	{
		struct shard_map map = {.first_shard = "a"};
		struct naive_map naive = {0};

		for (uint32_t i = 0; i < PARTITIONS * KEYS; i++)
			naive.owner[i / KEYS][i % KEYS] = "a";
		for (int step = 0; step < 20; step++)
		{
			struct shard_map copy = map;
			struct shard_text before = shard_own_encode(&copy);

			change_both(&map, &naive);
			wrong += !agrees(&map, &naive);
			changed_copies += shard_text_compare(shard_own_encode(&copy), before) != 0;
		}
		shard_map_merge(&map, false);
		for (uint32_t i = 1; i < map.n; i++)
			unmerged += map.ranges[i].span.start.length > 0 &&
						strcmp(map.ranges[i].owner, map.ranges[i - 1].owner) == 0;
	}
	is_u64(wrong, 0, "after random changes, each span has the same owners as in an array");
	is_u64(changed_copies, 0, "a change leaves copies of the map alone");
	is_u64(unmerged, 0, "merging leaves no neighbors with the same owner");
}

static void test_spans(void)
{
	uint32_t wrong = 0;

	for (int round = 0; round < 5000; round++)
	{
		uint32_t from[2] = {random_below(KEYS), random_below(KEYS)};
		uint32_t to[2] = {from[0] + 1 + random_below(KEYS - from[0]),
						  from[1] + 1 + random_below(KEYS - from[1])};
		uint32_t partition = random_below(2);
		struct shard_span a = span_between(0, from[0], to[0]);
		struct shard_span b = span_between(partition, from[1], to[1]);
		bool overlap = partition == 0 && from[0] < to[1] && from[1] < to[0];

		wrong += shard_spans_overlap(&a, &b) != overlap;
		if (overlap)
			a = shard_span_intersection(&a, &b);
		for (uint32_t key = 0; key < KEYS && overlap; key++)
			wrong += shard_span_contains(&a, a.partition, shard_text_of(keys[key])) !=
					 (key >= from[0] && key >= from[1] && key < to[0] && key < to[1]);
	}
	is_u64(wrong, 0, "spans overlap and intersect as intervals do");
}

/* ---------------------------------------------------------------- the guard */

static struct paxos_entry encode(const struct operation *operations, uint32_t n)
{
	size_t size = command_size(0, operations, n);
	uint8_t *bytes = shard_alloc(size);

	command_encode(bytes, 1, 0, 0, "", 0, operations, n);
	return (struct paxos_entry){bytes, (uint32_t) size};
}

static struct operation operation_on(enum operation_kind kind, const char *partition, const char *key,
									 const char *value)
{
	struct shard_span span = range_of(partition, key, value);

	return shard_span_operation(kind, &span);
}

static int verdict_of(const struct shard_holdings *shard, const struct operation *operations, uint32_t n)
{
	struct paxos_entry entry = encode(operations, n);
	struct command_reader reader;

	return command_open(&reader, &entry) == DECODE_OK ? (int) shard_guard_command(shard, reader) : -1;
}

/* Shard "b" owns p from "f" to "t", and all of q.  An intent writes p:k and reads p:m. */
static struct shard_holdings example_shard(void)
{
	struct shard_holdings shard = {
		.name = "b", .is_attached = true, .own = {.first_shard = "a"}, .n_intents = 1};
	struct shard_span spans[] = {range_of("p", "f", "t"), range_of("q", "", NULL)};
	struct operation held[] = {operation_on(OPERATION_GET, "p", "m", NULL),
							   operation_on(OPERATION_PUT, "p", "k", "123")};
	struct paxos_entry part = encode(held, 2);
	struct shard_intent *intent = shard_alloc(sizeof(*intent));

	shard_map_assign(&shard.own, &spans[0], "b", 0);
	shard_map_assign(&shard.own, &spans[1], "b", 0);
	*intent = shard_intent_of(&part);
	shard.intents = intent;
	return shard;
}

static void test_guarded_commands(void)
{
	static const struct
	{
		enum operation_kind kind;
		const char *partition, *key, *value;
		enum shard_verdict verdict;
		const char *what;
	} cases[] = {
		{OPERATION_PUT, "p", "f", "v", SHARD_DONE, "a put at the start of a range"},
		{OPERATION_PUT, "p", "t", "v", SHARD_NOT_HERE, "a put at the end of a range"},
		{OPERATION_PUT, "r", "k", "v", SHARD_NOT_HERE, "a put in an unlisted partition"},
		{OPERATION_PUT, "p", "m", "v", SHARD_BUSY, "a put of a key that an intent only reads"},
		{OPERATION_PUT, "p", "kk", "v", SHARD_DONE, "a put of a key that extends a held one"},
		{OPERATION_PUT, "q", "k", "v", SHARD_DONE, "a put of a held key's name in another partition"},
		{OPERATION_GET, "p", "k", NULL, SHARD_BUSY, "a get of a held key"},
		{OPERATION_DELETE_RANGE, "p", "f", "k", SHARD_DONE, "a range delete that ends at a held key"},
		{OPERATION_DELETE_RANGE, "p", "l", "n", SHARD_BUSY, "a range delete over a held key"},
		{OPERATION_DELETE_RANGE, "p", "n", NULL, SHARD_NOT_HERE, "a range delete without an end"},
		{OPERATION_DELETE_PREFIX, "p", "s", NULL, SHARD_DONE, "a prefix delete just below the end"},
		{OPERATION_DELETE_PREFIX, "p", "k", NULL, SHARD_BUSY, "a prefix delete over a held key"},
		{OPERATION_CLEAR, "q", "", NULL, SHARD_DONE, "a clear of a whole partition"},
		{OPERATION_CLEAR, "p", "", NULL, SHARD_NOT_HERE, "a clear of a split partition"},
		{OPERATION_RELEASE, "p", "f", "t", SHARD_BUSY, "a release of a range with an intent"},
		{OPERATION_RELEASE, "p", "n", "t", SHARD_DONE, "a release of a range without one"},
		{OPERATION_PURGE, "p", "", "f", SHARD_DONE, "a purge of foreign keys"},
		{OPERATION_PURGE, "p", "", "g", SHARD_REQUIRED, "a purge that reaches owned keys"},
		{OPERATION_PUT, LEASES_PARTITION, "lease/1", "v", SHARD_NOT_HERE, "a lease outside the first shard"},
		{OPERATION_PUT, MEMBERS_PARTITION, SHARD_PAUSE, "", SHARD_DONE, "a put of the shard's own row"}};
	struct shard_holdings shard = example_shard();

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
	{
		struct operation operation =
			operation_on(cases[i].kind, cases[i].partition, cases[i].key, cases[i].value);

		is_u64((uint64_t) verdict_of(&shard, &operation, 1), cases[i].verdict, cases[i].what);
	}
}

static void test_other_guards(void)
{
	struct shard_holdings shard = example_shard();
	struct shard_span spans[] = {key_of("p", "m"), range_of("p", "f", "l"), range_of("p", "n", NULL)};
	struct operation put = operation_on(OPERATION_PUT, "p", "m", "v");
	struct shard_part part = {.shard = "b", .operations = &put, .n = 1};
	int64_t reserved_keys = 0;
	int64_t reserved_bytes = 0;
	uint32_t n;
	const struct operation *prepare = shard_prepare_command(&part, "attempt", "a", &n);

	is_u64((uint64_t) verdict_of(&shard, prepare, n), SHARD_BUSY, "the keys inside a prepare are guarded");
	is_u64(shard_guard_read(&shard, &spans[0]), SHARD_DONE, "a read passes an intent that only reads");
	is_u64(shard_guard_read(&shard, &spans[1]), SHARD_BUSY, "a read waits for an intent that writes");
	is_u64(shard_guard_read(&shard, &spans[2]), SHARD_NOT_HERE, "a read past the owned range is refused");
	shard_intent_add_reserved(shard.intents, shard_text_of("q"), &reserved_keys, &reserved_bytes);
	shard_intent_add_reserved(shard.intents, shard_text_of("p"), &reserved_keys, &reserved_bytes);
	ok(reserved_keys == 1 && reserved_bytes == 4, "an intent reserves room for its puts, in their partition");
	shard.is_attached = false;
	is_u64(shard_guard_read(&shard, &spans[0]), SHARD_NOT_HERE, "a detached shard owns nothing");
}

static void test_sorting(void)
{
	uint32_t wrong = 0;

	for (uint32_t n = 0; n < 100; n++)
	{
		struct shard_held_key *held = shard_alloc(n * sizeof(*held));
		uint64_t sum = 0;

		/* put_bytes has each key's rank, and shows whether one was lost or doubled. */
		for (uint32_t i = 0; i < n; i++)
		{
			uint32_t rank = random_below(PARTITIONS * KEYS);

			held[i] = (struct shard_held_key){shard_text_of(partitions[rank / KEYS]),
											  shard_text_of(keys[rank % KEYS]), false, rank};
			sum += 1ull << 2 * rank;
		}
		shard_sort_keys(held, n);
		for (uint32_t i = 0; i < n; i++)
		{
			wrong += i > 0 && held[i - 1].put_bytes > held[i].put_bytes;
			sum -= 1ull << 2 * held[i].put_bytes;
		}
		wrong += sum != 0;
	}
	is_u64(wrong, 0, "keys are sorted by partition, and then bytewise");
}

int main(void)
{
	test_spans();
	test_against_naive_map();
	test_sorting();
	test_guarded_commands();
	test_other_guards();
	return done();
}
