/*
 * directory.c - changes of the directory, and the choice of moves.
 */
#include "store/shards/rules/directory.h"

#include "store/shards/rules/rows.h"

/* Shards are balanced once the smallest has this share of the largest one's size. */
#define BALANCED_PERCENT 80

int shard_directory_index(const struct shard_directory *directory, const char *name)
{
	for (uint32_t i = 0; i < directory->n_members; i++)
		if (strcmp(directory->members[i].name, name) == 0)
			return (int) i;
	return -1;
}

const struct shard_member *shard_directory_member(const struct shard_directory *directory, const char *name)
{
	int index = shard_directory_index(directory, name);

	return index >= 0 ? &directory->members[index] : NULL;
}

uint32_t shard_directory_count_ranges(const struct shard_directory *directory, struct shard_text partition)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < directory->map.n; i++)
		n += shard_text_compare(directory->map.ranges[i].span.partition, partition) == 0;
	return n > 0 ? n : 1;
}

bool shard_directory_is_vacant(const struct shard_directory *directory, const char *name)
{
	for (uint32_t i = 0; i < directory->map.n; i++)
		if (strcmp(directory->map.ranges[i].owner, name) == 0 ||
			strcmp(directory->map.ranges[i].target, name) == 0)
			return false;
	return directory->plan.number == 0 || strcmp(directory->plan.destination, name) != 0;
}

bool shard_directory_is_canceled(const struct shard_directory *directory)
{
	return strcmp(shard_map_find(&directory->map, &directory->plan.span).target,
				  directory->plan.destination) != 0;
}

/* ---------------------------------------------------------------- changes */

void shard_directory_declare(struct shard_directory *directory, const struct shard_span *span,
							 const char *target)
{
	(void) shard_map_split(&directory->map, span->partition, shard_text_of(""));
	for (uint32_t i = 0; i < directory->map.n; i++)
	{
		struct shard_range *range = &directory->map.ranges[i];

		if (shard_spans_overlap(&range->span, span))
			range->target = target;
		if (shard_text_compare(range->span.partition, span->partition) == 0)
			range->merges = !span->is_key;
	}
}

void shard_directory_close_move(struct shard_directory *directory, bool has_moved, bool has_failed)
{
	const struct shard_plan *plan = &directory->plan;

	/* The target is left as it is, so a cancellation that came too late moves the range back. */
	for (uint32_t i = 0; i < directory->map.n; i++)
	{
		struct shard_range *range = &directory->map.ranges[i];

		if (has_moved && shard_spans_overlap(&range->span, &plan->span))
			range->owner = plan->destination;
		if (has_failed && shard_spans_overlap(&range->span, &plan->span))
			range->target = range->owner;
	}
	directory->plan = (struct shard_plan){0};
}

void shard_directory_remove(struct shard_directory *directory, const char *name)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < directory->n_members; i++)
		if (strcmp(directory->members[i].name, name) != 0)
			directory->members[n++] = directory->members[i];
	directory->n_members = n;
}

/* Returns the staying shard that is the target of the fewest ranges.  The first shard never leaves. */
static const char *least_loaded(const struct shard_directory *directory)
{
	uint32_t counts[SHARDS_MAX] = {0};
	uint32_t best = 0;

	for (uint32_t i = 0; i < directory->map.n; i++)
		counts[shard_directory_index(directory, directory->map.ranges[i].target)]++;
	for (uint32_t i = 1; i < directory->n_members; i++)
		if (!directory->members[i].is_leaving && counts[i] < counts[best])
			best = i;
	return directory->members[best].name;
}

/* The first shard owns unlisted partitions anyway, so that moving partitions back makes room in the directory. */
static void drop_default_ranges(struct shard_map *map)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < map->n; i++)
	{
		const struct shard_range *range = &map->ranges[i];

		if (range->span.start.length > 0 || range->span.end.data != NULL ||
			strcmp(range->owner, map->first_shard) != 0 || strcmp(range->target, map->first_shard) != 0)
			map->ranges[n++] = *range;
	}
	map->n = n;
}

void shard_directory_advance(struct shard_directory *directory)
{
	struct shard_map *map = &directory->map;

	directory->version++;
	for (uint32_t i = 0; i < map->n; i++)
		if (shard_directory_member(directory, map->ranges[i].target)->is_leaving)
			map->ranges[i].target = least_loaded(directory);
	/* The range of an open move keeps its entry and its boundaries. */
	if (directory->plan.number != 0)
		return;
	shard_map_merge(map, true);
	drop_default_ranges(map);
	for (uint32_t i = 0; i < map->n && directory->plan.number == 0; i++)
		if (strcmp(map->ranges[i].owner, map->ranges[i].target) != 0)
			directory->plan = (struct shard_plan){directory->version, map->ranges[i].span,
												  map->ranges[i].owner, map->ranges[i].target};
}

/* ---------------------------------------------------------------- rebalancing */

static uint32_t smallest_shard(const struct shard_directory *directory, const uint64_t *sizes)
{
	uint32_t smallest = 0;

	for (uint32_t i = 1; i < directory->n_members; i++)
		if (!directory->members[i].is_leaving && sizes[i] < sizes[smallest])
			smallest = i;
	return smallest;
}

/*
 * Returns the range whose move to the smallest shard lowers the sum of the squared sizes most, or -1.  A move must close a tenth
 * of the gap between its two shards, so that two large ranges of almost the same size are not shuffled back and forth.
 */
static int choose_range(const struct shard_directory *directory, const uint64_t *bytes, const bool *is_pinned,
						const uint64_t *sizes, uint32_t smallest)
{
	double best_gain = 0;
	int best = -1;

	for (uint32_t i = 0; i < directory->map.n; i++)
	{
		uint64_t size = sizes[shard_directory_index(directory, directory->map.ranges[i].target)];
		double gap = (double) size - (double) sizes[smallest];
		double gain = (double) bytes[i] * (gap - (double) bytes[i]);

		if (is_pinned[i] || (double) sizes[smallest] * 100 >= (double) size * BALANCED_PERCENT ||
			(double) bytes[i] > 0.95 * gap || gain <= best_gain)
			continue;
		best_gain = gain;
		best = (int) i;
	}
	return best;
}

uint32_t shard_directory_rebalance(struct shard_directory *directory, const uint64_t *bytes,
								   const bool *is_pinned)
{
	struct shard_range *ranges = directory->map.ranges;
	bool *stays = shard_alloc(directory->map.n + 1);
	uint64_t sizes[SHARDS_MAX] = {0};
	uint32_t n_moves = 0;

	for (uint32_t i = 0; i < directory->map.n; i++)
	{
		sizes[shard_directory_index(directory, ranges[i].target)] += bytes[i];
		stays[i] = is_pinned[i];
	}
	for (;; n_moves++)
	{
		uint32_t smallest = smallest_shard(directory, sizes);
		int chosen = choose_range(directory, bytes, stays, sizes, smallest);

		if (chosen < 0)
			return n_moves;
		sizes[shard_directory_index(directory, ranges[chosen].target)] -= bytes[chosen];
		sizes[smallest] += bytes[chosen];
		ranges[chosen].target = directory->members[smallest].name;
		stays[chosen] = true;
	}
}

/* ---------------------------------------------------------------- encoding */

struct shard_text shard_directory_encode(const struct shard_directory *directory)
{
	struct shard_writer writer = {0};

	shard_write_number(&writer, SHARD_FORMAT);
	shard_write_number(&writer, directory->version);
	shard_write_number(&writer, directory->rebalance_ms);
	shard_write_number(&writer, directory->n_members);
	for (uint32_t i = 0; i < directory->n_members; i++)
	{
		shard_write_string(&writer, directory->members[i].name);
		shard_write_string(&writer, directory->members[i].addresses);
		shard_write_string(&writer, directory->members[i].cluster_id);
		shard_write_number(&writer, directory->members[i].is_leaving);
	}
	shard_map_write(&writer, &directory->map);
	shard_write_number(&writer, directory->plan.number);
	if (directory->plan.number != 0)
	{
		shard_span_write(&writer, &directory->plan.span);
		shard_write_string(&writer, directory->plan.source);
		shard_write_string(&writer, directory->plan.destination);
	}
	return shard_written(&writer);
}

static bool names_only_members(const struct shard_directory *directory)
{
	const struct shard_plan *plan = &directory->plan;

	for (uint32_t i = 0; i < directory->map.n; i++)
		if (shard_directory_index(directory, directory->map.ranges[i].owner) < 0 ||
			shard_directory_index(directory, directory->map.ranges[i].target) < 0)
			return false;
	return shard_directory_index(directory, directory->map.first_shard) == 0 &&
		   (plan->number == 0 || (shard_directory_index(directory, plan->source) >= 0 &&
								  shard_directory_index(directory, plan->destination) >= 0));
}

struct shard_directory *shard_directory_decode(struct shard_text text)
{
	struct shard_directory *directory = shard_alloc(sizeof(*directory));
	struct shard_reader reader = shard_row_open(text);

	directory->version = shard_read_number(&reader);
	directory->rebalance_ms = shard_read_number(&reader);
	directory->n_members = shard_read_small(&reader, SHARDS_MAX);
	for (uint32_t i = 0; i < directory->n_members; i++)
	{
		directory->members[i].name = shard_read_string(&reader);
		directory->members[i].addresses = shard_read_string(&reader);
		directory->members[i].cluster_id = shard_read_string(&reader);
		directory->members[i].is_leaving = shard_read_small(&reader, 1) != 0;
	}
	directory->map = shard_map_read(&reader);
	directory->plan.number = shard_read_number(&reader);
	if (directory->plan.number != 0)
	{
		directory->plan.span = shard_span_read(&reader);
		directory->plan.source = shard_read_string(&reader);
		directory->plan.destination = shard_read_string(&reader);
	}
	return !reader.failed && names_only_members(directory) ? directory : NULL;
}
