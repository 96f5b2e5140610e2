/*
 * moves.c - the steps of a move (N9 to N11), and the ownership after a restore or a forced new cluster (N14).
 */
#include "store/shards/rules/moves.h"

#define LOST_VERSIONS_MAX (1u << 20)

bool shard_move_has_copy(const struct shard_move *move)
{
	return move->state == MOVE_CLEARING || move->state == MOVE_COPYING || move->state == MOVE_DROPPING;
}

enum shard_step shard_next_step(const struct shard_directory *directory, const char *name,
								const struct shard_move *move)
{
	const struct shard_plan *plan = &directory->plan;

	if (move->state == MOVE_DROPPING)
		return MOVE_STEP_CLEAR;
	/* A reattachment or a cancellation has closed the move while this shard was away. */
	if (shard_move_has_copy(move) && directory->version > move->number && plan->number != move->number)
		return MOVE_STEP_DROP;
	if (plan->number == 0 || strcmp(plan->destination, name) != 0 || move->number > plan->number)
		return MOVE_STEP_NONE;
	if (move->number < plan->number)
		return MOVE_STEP_BEGIN;
	if (move->state == MOVE_TAKEN_OVER)
		return MOVE_STEP_PURGE;
	if (move->state == MOVE_DROPPED)
		return MOVE_STEP_CLOSE;
	if (move->state == MOVE_CLEARING)
		return MOVE_STEP_CLEAR;
	return shard_directory_is_canceled(directory) ? MOVE_STEP_CANCEL : MOVE_STEP_COPY;
}

/* ---------------------------------------------------------------- purging */

void shard_purge_advance(struct shard_purge_cursor *cursor, const char *cluster_id, uint64_t move_revision,
						 struct shard_text key)
{
	*cursor = (struct shard_purge_cursor){0};
	if (key.length == 0 || key.length > sizeof(cursor->key) || strlen(cluster_id) > SHARD_CLUSTER_ID_DIGITS)
		return;
	memcpy(cursor->cluster_id, cluster_id, strlen(cluster_id) + 1);
	memcpy(cursor->key, key.data, key.length);
	cursor->key_length = key.length;
	cursor->move_revision = move_revision;
}

/* Only an import can add rows to a range that the shard does not own, and each import rewrites the row "move" (N9). */
struct shard_span shard_purge_rest(const struct shard_purge_cursor *cursor, const char *cluster_id,
								   uint64_t move_revision, struct shard_span span)
{
	struct shard_text key = {cursor->key, cursor->key_length};

	if (key.length > 0 && cursor->move_revision == move_revision &&
		strcmp(cursor->cluster_id, cluster_id) == 0 && shard_span_contains(&span, span.partition, key))
		span.start = (struct shard_text){shard_text_copy(key), key.length};
	return span;
}

/* ---------------------------------------------------------------- reattaching */

/* Adds all boundaries of the other map, so that each range has one owner in both. */
static void refine(struct shard_map *map, const struct shard_map *other)
{
	for (uint32_t i = 0; i < other->n; i++)
	{
		const struct shard_span *span = &other->ranges[i].span;
		bool is_new = shard_text_compare(shard_map_find(map, span).span.start, span->start) != 0;
		uint32_t index = shard_map_split(map, span->partition, span->start);

		map->ranges[index].merges |= is_new;
	}
}

/* Returns the index of an attached, or else of a reattached, shard that claims the range; -1 if there is none. */
static int find_claim(const struct shard_directory *directory, const struct shard_report *reports,
					  const struct shard_span *span, bool among_reattached)
{
	uint64_t newest = 0;
	int found = -1;

	for (uint32_t i = 0; i < directory->n_members; i++)
	{
		struct shard_range range = shard_map_find(&reports[i].own, span);

		if (reports[i].is_reattached != among_reattached ||
			strcmp(range.owner, directory->members[i].name) != 0)
			continue;
		/* Each takeover raises the revision, so the highest is the latest. */
		if (found < 0 || range.since > newest)
		{
			found = (int) i;
			newest = range.since;
		}
	}
	return found;
}

/* Returns a shard that has released the range without anybody taking it over; it still has all the rows. */
static int find_releaser(const struct shard_directory *directory, const struct shard_report *reports,
						 const struct shard_span *span)
{
	uint64_t newest = 0;
	int found = -1;

	for (uint32_t i = 0; i < directory->n_members; i++)
		if (reports[i].move.state == MOVE_RELEASED && reports[i].move.number > newest &&
			shard_spans_overlap(&reports[i].move.span, span))
		{
			found = (int) i;
			newest = reports[i].move.number;
		}
	return found;
}

static bool is_in_transit(const struct shard_directory *directory, const struct shard_report *reports,
						  const struct shard_span *span)
{
	const struct shard_plan *plan = &directory->plan;

	return plan->number != 0 && shard_spans_overlap(&plan->span, span) &&
		   reports[shard_directory_index(directory, plan->source)].move.number == plan->number &&
		   reports[shard_directory_index(directory, plan->source)].move.state == MOVE_RELEASED;
}

static const char *choose_owner(const struct shard_directory *directory, const struct shard_report *reports,
								const struct shard_range *range)
{
	int index = find_claim(directory, reports, &range->span, false);

	if (index >= 0)
		return directory->members[index].name;
	index = shard_directory_index(directory, range->owner);
	if (reports[index].is_reattached)
		return range->owner;
	if ((index = find_claim(directory, reports, &range->span, true)) >= 0)
		return directory->members[index].name;
	index = find_releaser(directory, reports, &range->span);
	if (index >= 0 && reports[index].is_reattached)
		return directory->members[index].name;
	for (index = 0; !reports[index].is_reattached; index++)
		;
	return directory->members[index].name;
}

struct shard_map shard_reattach(struct shard_directory *directory, const struct shard_report *reports)
{
	struct shard_map own;

	for (uint32_t i = 0; i < directory->n_members; i++)
	{
		refine(&directory->map, &reports[i].own);
		if (reports[i].move.number > directory->version)
			directory->version = reports[i].move.number;
	}
	/* A copy of a directory that the first shard has lost may still be on its way somewhere. */
	if (reports[0].is_reattached)
		directory->version += LOST_VERSIONS_MAX;
	own = directory->map;
	for (uint32_t i = 0; i < directory->map.n; i++)
	{
		struct shard_range *range = &directory->map.ranges[i];
		bool is_moving =
			directory->plan.number != 0 && shard_spans_overlap(&directory->plan.span, &range->span);
		const char *owner = choose_owner(directory, reports, range);

		if (is_moving)
		{
			/* The open move goes on, so its range is with the destination only if that has taken over. */
			const struct shard_report *destination =
				&reports[shard_directory_index(directory, directory->plan.destination)];

			if (destination->move.number == directory->plan.number &&
				destination->move.state == MOVE_TAKEN_OVER)
				owner = directory->plan.destination;
			else
				owner = is_in_transit(directory, reports, &range->span) ? "" : directory->plan.source;
		}
		shard_map_assign(&own, &range->span, owner, 0);
		if (!is_moving && strcmp(owner, range->owner) != 0)
			range->owner = range->target = owner;
	}
	return own;
}
