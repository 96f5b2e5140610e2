/*
 * reattach.c - clusters that are forced or restored, and how they are added again around shard_reattach() (N14).
 *
 * This mirrors src/store/shards/reattach.c, with an administrator who names all shards.
 */
#include "model.h"

/* The servers have restarted, so the watch ring is empty. */
void replace_cluster(int number, const struct shard *state)
{
	struct shard *shard = &shards[number];

	*shard = *state;
	shard->cluster_id = text_of_number("", unique_number());
	shard->is_attached = planted == BUG_forced_shard_serves;
	empty_ring(shard);
	trace_event("replaced by an earlier state", number);
}

struct reattachment
{
	const char *cluster_ids[SHARDS]; /* found at the shards' addresses */
	unsigned detached;               /* at that time */
	const struct shard *first;       /* from before all reports */
	struct shard_directory *directory;
	const struct shard *seen[SHARDS];
	struct shard_report reports[SHARDS]; /* in the order of the directory */
};

static const struct shard *look_at_found(const struct reattachment *job, int shard)
{
	return call_one((struct call){.shard = shard, .cluster_id = job->cluster_ids[shard]}).shard;
}

/* A detached first shard may have lost changes of the directory that other shards still have. */
static bool find_newest_directory(struct reattachment *job)
{
	const struct shard *newest = job->first = look_at_found(job, FIRST_SHARD);

	if (newest == NULL)
		return false;
	foreach (shard, (job->detached & BIT(FIRST_SHARD)) != 0 ? members_of(job->first->directory) : 0)
	{
		const struct shard *seen = look_at_found(job, shard);

		if (seen == NULL)
			return false;
		if (seen->directory->version > newest->directory->version && planted != BUG_newest_directory_ignored)
			newest = seen;
	}
	job->directory = editable_directory(newest);
	for (uint32_t i = 0; i < job->directory->n_members; i++)
		job->directory->members[i].cluster_id =
			job->cluster_ids[shard_number(job->directory->members[i].name)];
	learn_directory(job->directory);
	return true;
}

/*
 * A copy that may rest on revisions which its source has lost starts over.  That also refuses a takeover that is on its way, so the
 * report stays true.
 */
static bool fetch_report(struct reattachment *job, uint32_t index)
{
	const struct shard_plan *plan = &job->directory->plan;
	int shard = shard_number(job->directory->members[index].name);
	const struct shard *seen = job->seen[shard] = look_at(shard);
	struct shard_report *report = &job->reports[index];
	struct command command = {.n = 0};

	if (seen == NULL)
		return false;
	if (job->directory->version < seen->directory->version)
		job->directory->version = seen->directory->version;
	*report =
		(struct shard_report){.is_reattached = !seen->is_attached, .own = seen->own, .move = seen->move};
	if (seen->is_attached && planted == BUG_claims_ignored)
		report->own = (struct shard_map){.first_shard = ""};
	if (planted == BUG_open_move_ignored)
		report->move.state = MOVE_NONE;
	if (seen->move.state != MOVE_COPYING || planted == BUG_copy_not_restarted ||
		(plan->number == seen->move.number && (job->detached & BIT(shard_number(plan->source))) == 0))
		return true;
	report->move.state = MOVE_CLEARING;
	add_move_row(&command, seen, &report->move);
	return submit(shard, &command).status == STATUS_DONE;
}

static bool attach(const struct shard *seen, const struct shard_map *own, const struct shard_plan *plan)
{
	struct shard_self self = {seen->name, seen->cluster_id, "store"};
	struct shard_writer number = {0};
	struct command command = {.n = 0};

	add_operation(&command, shard_row_require(SHARD_SELF, row_revision(seen, SHARD_SELF)));
	add_operation(&command, shard_row_put(SHARD_SELF, shard_self_encode(&self)));
	add_operation(&command, shard_row_put(SHARD_GENERATION, shard_text_of("")));
	shard_write_number(&number, plan->number);
	add_operation(&command, shard_row_put(SHARD_REATTACHED, shard_written(&number)));
	add_operation(&command, shard_row_operation(OPERATION_DELETE, SHARD_HOLD_MOVES));
	add_operation(&command, shard_row_operation(OPERATION_DELETE, SHARD_HOLD_PREPARES));
	add_operation(&command, shard_row_put(SHARD_OWN, shard_own_encode(own)));
	/* A source that has lost its release must not be able to keep a range that it no longer owns. */
	if (plan->number > seen->move.number && strcmp(plan->source, seen->name) == 0 &&
		!shard_map_owns_all(own, seen->name, &plan->span))
		add_move_row(
			&command, seen,
			&(struct shard_move){.number = plan->number, .state = MOVE_RELEASED, .span = plan->span});
	return sync_directory(shard_number(seen->name)) &&
		   submit(shard_number(seen->name), &command).status == STATUS_DONE;
}

/* The directory is stored first.  If it has not changed since it was read, no move has ended while the reports were collected. */
static void reattach(struct reattachment *job)
{
	struct shard_map own = {0};
	unsigned reattached = 0;

	if (!find_newest_directory(job))
		return;
	for (uint32_t i = 0; i < job->directory->n_members; i++)
	{
		if (!fetch_report(job, i))
			return;
		reattached |= job->reports[i].is_reattached ? BIT(shard_number(job->directory->members[i].name)) : 0;
	}
	if (reattached != 0)
		own = shard_reattach(job->directory, job->reports);
	if (planted == BUG_directory_overwritten && (job->first = look_at(FIRST_SHARD)) == NULL)
		return;
	if (!write_directory(job->first, job->directory, false))
		return;
	foreach (shard, reattached)
		if (!attach(job->seen[shard], &own, &job->directory->plan))
			return;
}

/* A worker detaches its cluster if another shard lists a replacement.  Replaced clusters never return here, so that must not happen. */
static void check_not_replaced(const struct shard *shard)
{
	foreach (number, shard->is_attached ? members_of(shard->directory) : 0)
	{
		const struct shard *other = &shards[number];
		const struct shard_member *listed = shard_directory_member(other->directory, shard->name);
		bool is_current =
			other->directory->version >= shard->directory->version || planted == BUG_old_copy_detaches;
		bool is_asked =
			(number == FIRST_SHARD) != (shard == &shards[FIRST_SHARD]) &&
			strcmp(shard_directory_member(shard->directory, other->name)->cluster_id, other->cluster_id) == 0;

		if (is_asked && is_current && listed != NULL && strcmp(listed->cluster_id, shard->cluster_id) != 0)
			fail("a shard takes itself for replaced");
	}
}

/* The first shard may also have lost an earlier reattachment, so that it knows an attached shard by an old cluster ID. */
void reattach_round(int me)
{
	struct reattachment job = {0};
	bool is_needed = false;

	sleep_for(ONE_OF(1, 10, 50));
	check_not_replaced(&shards[me]);
	foreach (shard, members_of(shards[me].directory))
	{
		const struct shard_member *member = shard_directory_member(shards[me].directory, shard_name(shard));

		job.cluster_ids[shard] = shards[shard].cluster_id;
		job.detached |= shards[shard].is_attached ? 0 : BIT(shard);
		is_needed |= !shards[shard].is_attached || strcmp(member->cluster_id, shards[shard].cluster_id) != 0;
	}
	if (is_needed)
		reattach(&job);
}
