/*
 * test_shard_directory.c - how declarations become moves, and the rebalancer.
 *
 * The steps of a move and reattaching depend on what happens concurrently, so test/sim/shards covers them.
 */
#include "shard_host.h"
#include "unit.h"

#define RANGES_MAX 24

static void is_map(const struct shard_directory *directory, const char *expected, const char *what)
{
	const char *got = describe_map(&directory->map);

	if (!ok(strcmp(got, expected) == 0, "%s", what))
		printf("# got \"%s\", expected \"%s\"\n", got, expected);
}

static void declare(struct shard_directory *directory, struct shard_span span, const char *target)
{
	shard_directory_declare(directory, &span, target);
	shard_directory_advance(directory);
}

static void split(struct shard_directory *directory, const char *partition, const char *key)
{
	(void) shard_map_split(&directory->map, shard_text_of(partition), shard_text_of(key));
	shard_directory_advance(directory);
}

static void close_move(struct shard_directory *directory, bool has_moved, bool has_failed)
{
	shard_directory_close_move(directory, has_moved, has_failed);
	shard_directory_advance(directory);
}

/* Returns the number of moves. */
static uint32_t finish_moves(struct shard_directory *directory)
{
	uint32_t n = 0;

	for (; directory->plan.number != 0 && n <= RANGES_MAX; n++)
		close_move(directory, true, false);
	return n;
}

static void test_one_move_at_a_time(void)
{
	struct shard_directory *directory = directory_of(3);
	uint64_t number;

	split(directory, "p", "m");
	is_u64(shard_directory_count_ranges(directory, shard_text_of("p")), 2, "a split makes two ranges");
	is_u64(shard_directory_count_ranges(directory, shard_text_of("q")), 1,
		   "an unlisted partition is one range");
	declare(directory, key_of("p", "x"), "b");
	number = directory->plan.number;
	is_u64(number, directory->version, "a move is numbered by the version that opens it");
	declare(directory, key_of("p", "a"), "c");
	is_map(directory, "p:=a>c p:m=a>b", "a key names the range that contains it");
	ok(directory->plan.number == number && !shard_directory_is_canceled(directory),
	   "a second declaration leaves the open move alone");
	close_move(directory, true, false);
	ok(directory->plan.number > number && strcmp(directory->plan.destination, "c") == 0,
	   "closing a move opens the next");
	close_move(directory, true, false);
	is_map(directory, "p:=c p:m=b", "both ranges arrive");
	declare(directory, range_of("p", "", NULL), "b");
	is_u64(finish_moves(directory), 1, "moving a partition skips what is there already");
	is_map(directory, "p:=b", "it undoes the split");
	declare(directory, range_of("p", "", NULL), "a");
	(void) finish_moves(directory);
	is_map(directory, "", "a whole partition in the first shard needs no entry");
}

static void test_cancellation(void)
{
	struct shard_directory *directory = directory_of(2);

	declare(directory, range_of("p", "", NULL), "b");
	declare(directory, range_of("p", "", NULL), "a");
	ok(shard_directory_is_canceled(directory), "declaring the opposite cancels a move");
	ok(!shard_directory_is_vacant(directory, "b"), "its destination cannot be removed until it is closed");
	close_move(directory, true, false);
	is_map(directory, "p:=b>a", "a cancellation that came too late moves the range back");
	(void) finish_moves(directory);

	declare(directory, range_of("p", "", NULL), "b");
	close_move(directory, false, false);
	ok(directory->plan.number != 0, "a dropped move is opened again if it is still wanted");
	close_move(directory, false, true);
	ok(directory->plan.number == 0 && directory->map.n == 0, "a failed move is not");
}

static void test_removal(void)
{
	struct shard_directory *directory = directory_of(3);

	split(directory, "p", "m");
	declare(directory, key_of("p", "m"), "b");
	declare(directory, range_of("q", "", NULL), "b");
	close_move(directory, true, false);
	directory->members[1].is_leaving = true;
	shard_directory_advance(directory);
	ok(shard_directory_is_canceled(directory), "a move to a leaving shard is canceled");
	close_move(directory, false, false);
	ok(!shard_directory_is_vacant(directory, "b"), "the shard is not vacant while it has a range");
	(void) finish_moves(directory);
	is_map(directory, "p:=a p:m=c", "its ranges go to the shards with the fewest");
	ok(shard_directory_is_vacant(directory, "b"), "then it is vacant");
	shard_directory_remove(directory, "b");
	ok(shard_directory_member(directory, "b") == NULL && shard_directory_index(directory, "c") == 1 &&
		   directory->n_members == 2,
	   "removing it keeps the others");
}

/* ---------------------------------------------------------------- the rebalancer */

struct balance
{
	double squares;
	uint64_t smallest;
	uint64_t largest;
};

static struct balance balance_of(const struct shard_directory *directory, const uint64_t *bytes)
{
	struct balance balance = {.smallest = UINT64_MAX};

	for (uint32_t shard = 0; shard < directory->n_members; shard++)
	{
		uint64_t size = 0;

		for (uint32_t i = 0; i < directory->map.n; i++)
			if (shard_directory_index(directory, directory->map.ranges[i].target) == (int) shard)
				size += bytes[i];
		if (directory->members[shard].is_leaving && size == 0)
			continue;
		balance.squares += (double) size * (double) size;
		balance.smallest = size < balance.smallest ? size : balance.smallest;
		balance.largest = size > balance.largest ? size : balance.largest;
	}
	return balance;
}

/* The ranges lie on the first n_used shards. */
static struct shard_directory *scattered_ranges(uint32_t n_shards, uint32_t n_used, uint32_t n_ranges)
{
	struct shard_directory *directory = directory_of(n_shards);

	for (uint32_t i = 0; i < n_ranges; i++)
	{
		char start[] = {i > 0 ? (char) ('a' + i) : '\0', '\0'};
		struct shard_span from_here = range_of("p", shard_text_copy(shard_text_of(start)), NULL);

		shard_map_assign(&directory->map, &from_here, directory->members[random_below(n_used)].name, 0);
	}
	return directory;
}

static struct
{
	uint32_t moves, worse, miscounted, forbidden, most_rounds;
} tally;

/* Returns whether anything has moved. */
static bool rebalance_once(struct shard_directory *directory, const uint64_t *bytes, const bool *is_pinned)
{
	struct balance before = balance_of(directory, bytes);
	uint32_t n_moves = shard_directory_rebalance(directory, bytes, is_pinned);
	struct balance after = balance_of(directory, bytes);
	uint32_t n_changed = 0;

	for (uint32_t i = 0; i < directory->map.n; i++)
	{
		struct shard_range *range = &directory->map.ranges[i];

		if (strcmp(range->owner, range->target) == 0)
			continue;
		n_changed++;
		tally.forbidden +=
			is_pinned[i] || bytes[i] == 0 || shard_directory_member(directory, range->target)->is_leaving;
		range->owner = range->target;
	}
	tally.moves += n_moves;
	tally.miscounted += n_changed != n_moves;
	tally.worse += after.largest > before.largest || after.smallest < before.smallest ||
				   (n_moves > 0 && after.squares >= before.squares);
	return n_moves > 0;
}

static void test_rebalancing_converges(void)
{
	for (int round = 0; round < 3000; round++, shard_free_all())
	{
		uint32_t n_shards = 2 + random_below(5);
		uint32_t n_used = 1 + random_below(n_shards);
		struct shard_directory *directory =
			scattered_ranges(n_shards, n_used, 2 + random_below(RANGES_MAX - 1));
		uint64_t bytes[RANGES_MAX];
		bool is_pinned[RANGES_MAX];
		uint32_t rounds = 0;

		directory->members[n_shards - 1].is_leaving = n_used < n_shards && random_below(2) == 0;
		for (uint32_t i = 0; i < RANGES_MAX; i++)
		{
			bytes[i] = random_below(random_below(4) == 0 ? 100000 : 1000) / 100;
			is_pinned[i] = random_below(8) == 0;
		}
		while (rounds < 100 && rebalance_once(directory, bytes, is_pinned))
			rounds++;
		tally.most_rounds = rounds > tally.most_rounds ? rounds : tally.most_rounds;
	}
	ok(tally.moves > 5000, "the rebalancer makes %u moves in random stores", tally.moves);
	is_u64(tally.worse, 0, "it never grows the largest shard or shrinks the smallest");
	is_u64(tally.forbidden, 0, "it moves no pinned or empty range, and none to a leaving shard");
	is_u64(tally.miscounted, 0, "it counts the ranges that it moves");
	ok(tally.most_rounds <= 5, "repeating it soon moves nothing (after %u rounds at most)",
	   tally.most_rounds);
}

static void test_rebalancing_reaches_its_goal(void)
{
	static const bool is_pinned[RANGES_MAX];
	uint64_t bytes[RANGES_MAX];
	uint32_t unbalanced = 0;

	for (int round = 0; round < 500; round++, shard_free_all())
	{
		uint32_t n_shards = 2 + random_below(2);
		struct shard_directory *directory =
			scattered_ranges(n_shards, 1 + random_below(n_shards), RANGES_MAX);
		struct balance balance;

		for (uint32_t i = 0; i < RANGES_MAX; i++)
			bytes[i] = 90 + random_below(20);
		(void) shard_directory_rebalance(directory, bytes, is_pinned);
		balance = balance_of(directory, bytes);
		unbalanced += balance.smallest * 100 < balance.largest * 80;
	}
	is_u64(unbalanced, 0, "with many small ranges, one call brings the sizes within 20%");
}

static void test_rebalancing_leaves_alone(void)
{
	struct shard_directory *directory = scattered_ranges(2, 1, 3);
	static const bool is_pinned[3];

	directory->map.ranges[2].owner = directory->map.ranges[2].target = "b";
	is_u64(shard_directory_rebalance(directory, (const uint64_t[]){95, 5, 80}, is_pinned), 0,
		   "sizes within 20% are left alone");
	is_u64(shard_directory_rebalance(directory, (const uint64_t[]){980, 20, 0},
									 (const bool[]){false, true, false}),
		   0, "a move that would almost swap the sizes is not made");
	is_u64(shard_directory_rebalance(directory, (const uint64_t[]){95, 5, 79}, is_pinned), 1,
		   "sizes just outside 20% are evened out");
}

int main(void)
{
	test_one_move_at_a_time();
	test_cancellation();
	test_removal();
	test_rebalancing_converges();
	test_rebalancing_reaches_its_goal();
	test_rebalancing_leaves_alone();
	return done();
}
