/*
 * admin.c - changes of the directory: what an administrator declares, the removal of a shard, and the copies in other shards.
 */
#include "model.h"

struct shard_directory *editable_directory(const struct shard *shard)
{
	return shard_directory_decode(find_row(shard, SHARD_DIRECTORY)->value);
}

bool has_same_directory(const struct shard *a, const struct shard *b)
{
	return shard_text_compare(find_row(a, SHARD_DIRECTORY)->value, find_row(b, SHARD_DIRECTORY)->value) == 0;
}

/* Replaces a shard's directory, unless that has changed since the snapshot. */
void add_directory_row(struct command *command, const struct shard *seen,
					   const struct shard_directory *directory)
{
	add_operation(command, shard_row_require(SHARD_DIRECTORY, row_revision(seen, SHARD_DIRECTORY)));
	add_operation(command, shard_row_put(SHARD_DIRECTORY, shard_directory_encode(directory)));
}

bool write_directory(const struct shard *first, struct shard_directory *directory, bool changes_members)
{
	struct command command = {.n = 0};

	shard_directory_advance(directory);
	add_directory_row(&command, first, directory);
	if (changes_members)
		add_operation(&command, shard_row_require(SHARD_HOLD_MOVES, 0));
	return submit(FIRST_SHARD, &command).status == STATUS_DONE;
}

/* The copy is read before the original, and must be unchanged when it is replaced.  So it never goes back in time. */
bool sync_directory(int shard)
{
	const struct shard *copy = shard != FIRST_SHARD ? look_at(shard) : NULL;
	const struct shard *first = copy != NULL ? look_at(FIRST_SHARD) : NULL;
	struct command command = {.n = 0};

	if (first == NULL)
		return shard == FIRST_SHARD;
	if (has_same_directory(copy, first) || first->directory->version < copy->directory->version)
		return true;
	add_directory_row(&command, copy, first->directory);
	return submit(shard, &command).status == STATUS_DONE;
}

/* The first shard's worker.  It peeks at the other shards only to save calls that would change nothing. */
void copy_directory_round(int me)
{
	foreach (shard, members_of(known_directory()))
		if (!has_same_directory(&shards[shard], &shards[me]) && !fault_happens(options.lag_chance))
			(void) sync_directory(shard);
	sleep_for(10);
}

/* ---------------------------------------------------------------- adding and removing shards */

/* Puts an empty cluster with a new ID in the shard's place.  It gets its directory from add_member(). */
void create_shard(int number)
{
	struct shard *shard = &shards[number];
	struct shard_self self = {shard_name(number), text_of_number("", unique_number()), "store"};

	*shard =
		(struct shard){.name = self.name, .cluster_id = self.cluster_id, .revision = ONE_OF(1, 40, 1000)};
	put_row(shard, SHARD_SELF, shard_self_encode(&self));
	put_row(shard, SHARD_OWN, shard_own_encode(&(struct shard_map){.first_shard = shard_name(FIRST_SHARD)}));
}

void add_member(struct shard_directory *directory, int shard)
{
	shards[shard].is_removed = false;
	directory->members[directory->n_members++] =
		(struct shard_member){shard_name(shard), "host", shards[shard].cluster_id, false};
}

/* A vacant shard cannot get new intents or records, so one snapshot settles that it has none (N14). */
static void remove_if_drained(const struct shard *first, const char *name)
{
	struct shard_directory *directory = editable_directory(first);
	const struct shard *seen = look_at(shard_number(name));

	if (seen == NULL || seen->n_intents > 0 || shard_move_has_copy(&seen->move) ||
		(has_records(seen) && planted != BUG_removed_with_records))
		return;
	shard_directory_remove(directory, name);
	counts.removed += write_directory(first, directory, true);
}

/* The first shard's worker. */
void remove_round(int me)
{
	const struct shard *first = copy_of(&shards[me], sizeof(*first));
	const struct shard_directory *directory = first->directory;

	for (uint32_t i = 0; i < directory->n_members; i++)
		if (directory->members[i].is_leaving &&
			shard_directory_is_vacant(directory, directory->members[i].name))
			remove_if_drained(first, directory->members[i].name);
	sleep_for(5);
}

/* ---------------------------------------------------------------- declarations */

/* A declaration is one conditional write that is retried until it succeeds, so it is modeled as an atomic step. */
static void declare(struct shard_directory *directory, const char *what, int shard)
{
	shard_directory_advance(directory);
	shards[FIRST_SHARD].revision++;
	put_row(&shards[FIRST_SHARD], SHARD_DIRECTORY, shard_directory_encode(directory));
	trace_event(what, shard);
}

/* The cluster is a new one, or the very one that was removed.  It may be given the first key at once. */
static void add_shard(struct shard_directory *directory, int shard)
{
	struct shard_span first_key = span_of_key(0);

	if (random_below(3) == 0)
		create_shard(shard);
	add_member(directory, shard);
	shards[shard].revision++;
	put_row(&shards[shard], SHARD_DIRECTORY, shard_directory_encode(directory));
	if (options.n_moving_keys == 0)
		shard_directory_declare(directory, &first_key, shard_name(shard));
	declare(directory, "added", shard);
}

static void declare_move(struct shard_directory *directory, int shard)
{
	struct shard_span span = span_of_key(random_below(options.n_moving_keys));
	const struct shard_plan *plan = &directory->plan;

	if (plan->number != 0 && shard_span_contains(&plan->span, span.partition, span.start))
		return;
	if (random_below(3) == 0)
		(void) shard_map_split(&directory->map, span.partition, span.start);
	if (options.n_moving_keys == options.n_keys && random_below(6) == 0)
		span = shard_span_of_partition(span.partition);
	shard_directory_declare(directory, &span, shard_name(shard));
	declare(directory, "named as a target", shard);
}

void administer(void)
{
	struct shard_directory *directory = editable_directory(&shards[FIRST_SHARD]);
	int shard = random_below(SHARDS);
	int index = shard_directory_index(directory, shard_name(shard));

	if (index < 0)
	{
		/* A backup's hold keeps shards from being added (N18). */
		bool is_held =
			find_row(&shards[FIRST_SHARD], SHARD_HOLD_MOVES) != NULL && planted != BUG_hold_allows_new_shards;

		if (!is_held && random_below(8) == 0)
			add_shard(directory, shard);
	}
	else if (directory->plan.number != 0 && random_below(100) < options.cancel_chance)
	{
		struct shard_span key = shard_span_of_key(directory->plan.span.partition, directory->plan.span.start);

		shard_directory_declare(directory, &key, directory->plan.source);
		declare(directory, "cancels the move", FIRST_SHARD);
	}
	else if ((options.may_leave & BIT(shard)) != 0 && random_below(12) == 0)
	{
		directory->members[index].is_leaving = true;
		declare(directory, "is to leave", shard);
	}
	else if (options.n_moving_keys > 0 && !directory->members[index].is_leaving &&
			 (directory->plan.number == 0 || random_below(8) == 0))
		declare_move(directory, shard);
}
