/*
 * reattach.c - puts restored, forced and replaced shards back into their store (N14).
 *
 * This takes several commands in several clusters.  They are ordered so that no key ever has two owners, and so that a repeated call
 * completes what an interrupted one has left.  rules/moves.c decides which shard gets which range.
 */
#include "postgres.h"

#include "base/bytes.h"
#include "store/shards/candidate.h"
#include "store/shards/directory.h"
#include "store/shards/route.h"
#include "store/shards/rules/moves.h"

/* A reattached shard has lost its latest revisions, and this jump keeps them from being used again. */
#define REATTACH_JUMP (UINT64CONST(1) << 32)

typedef struct Reattachment
{
	const ShardState *state;
	Candidate *candidates;
	int n_candidates;
	bool is_forced;
	DirectoryEdit edit;
	struct shard_report reports[SHARDS_MAX];
	ShardRows rows[SHARDS_MAX];
} Reattachment;

static const Candidate *candidate_named(const Reattachment *job, const char *name)
{
	for (int i = 0; i < job->n_candidates; i++)
		if (strcmp(job->candidates[i].member.name, name) == 0)
			return &job->candidates[i];
	return NULL;
}

static const struct shard_member *current_member(const Reattachment *job, const struct shard_member *listed)
{
	const Candidate *candidate = candidate_named(job, listed->name);

	return candidate != NULL ? &candidate->member : listed;
}

static bool is_detached(const Candidate *candidate)
{
	return candidate != NULL && strcmp(candidate->self.cluster_id, candidate->member.cluster_id) != 0;
}

static bool adopt_if_newer(Reattachment *job, struct shard_text text)
{
	struct shard_directory *copy = shard_directory_decode(text);

	if (copy == NULL || copy->version <= job->edit.directory->version)
		return false;
	job->edit.directory = copy;
	return true;
}

/*
 * A detached first shard may have lost changes of the directory that other shards still have.  Its own list can lack shards, and
 * can name some that are gone.  So only the shards of the newest list have to answer.
 */
static void find_newest_directory(Reattachment *job)
{
	const struct shard_member *first = &job->state->directory->members[0];
	ShardCall failed = {0};

	job->edit = directory_fetch(current_member(job, first));
	if (!is_detached(candidate_named(job, first->name)) &&
		strcmp(job->edit.first.cluster_id, first->cluster_id) == 0)
		return;
	if (candidate_named(job, job->state->self.name) == NULL)
		(void) adopt_if_newer(job, shard_directory_encode(job->state->directory));
	for (int i = 0; i < job->n_candidates; i++)
		(void) adopt_if_newer(job, shard_rows_find(job->candidates[i].found.rows, SHARD_DIRECTORY).value);
	for (uint32 i = 1; i < job->edit.directory->n_members; i++)
	{
		ShardCall call =
			shard_rows_call(current_member(job, &job->edit.directory->members[i]), SHARD_DIRECTORY);

		if (!shard_try_call(&call))
			failed = call;
		else if (adopt_if_newer(job,
								shard_rows_find(shard_rows_result(&call.reply).rows, SHARD_DIRECTORY).value))
		{
			failed.shard = NULL;
			i = 0;
		}
	}
	if (failed.shard != NULL)
		shard_raise_failure(&failed);
}

static void check_identity(const Reattachment *job, const Candidate *candidate)
{
	const char *name = candidate->member.name;

	if (candidate->is_shard ? strcmp(candidate->self.name, name) == 0 &&
								  strcmp(candidate->self.store_id, job->state->self.store_id) == 0
							: job->is_forced && strcmp(name, job->state->directory->members[0].name) != 0)
		return;
	ereport(
		ERROR,
		(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
		 errmsg("that cluster is not shard \"%s\" of this store", name),
		 errdetail("It has never had that shard's data. Nothing was changed."),
		 errhint(
			 "Check the addresses. If a shard other than the first is lost and has no backup, force => true "
			 "replaces it with an empty cluster.")));
}

/* A node without a majority counts, because it will serve again when the others return.  The replacement may reuse addresses. */
static bool is_running(const struct shard_member *old, const struct shard_member *replacement)
{
	ListCell *cell;

	foreach (cell, shard_parse_addresses(old->addresses))
	{
		struct shard_member node = {old->name, lfirst(cell), old->cluster_id, false};
		bool is_reused =
			strstr(psprintf(",%s,", replacement->addresses), psprintf(",%s,", node.addresses)) != NULL;
		ShardCall call = shard_rows_call(&node, SHARD_SELF);
		bool answers = shard_try_call(&call);

		shard_disconnect(&node);
		if (answers || (call.sqlstate == ERRCODE_INSUFFICIENT_RESOURCES && !is_reused))
			return true;
	}
	return false;
}

/* Only a copy of the whole store may exist beside its original. */
static void check_originals_are_gone(const Reattachment *job)
{
	const struct shard_directory *directory = job->edit.directory;
	bool is_whole_copy = true;

	for (const struct shard_member *old = directory->members; old < directory->members + directory->n_members;
		 old++)
		is_whole_copy &= strcmp(current_member(job, old)->cluster_id, old->cluster_id) != 0;
	for (const struct shard_member *old = directory->members;
		 !is_whole_copy && old < directory->members + directory->n_members; old++)
	{
		const struct shard_member *replacement = current_member(job, old);

		if (strcmp(replacement->cluster_id, old->cluster_id) != 0 && is_running(old, replacement))
			ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
							errmsg("shard \"%s\" is still running at %s", old->name, old->addresses),
							errdetail("Its keys would have two owners. Nothing was changed."),
							errhint("Stop all nodes of the old cluster for good, and then retry.")));
	}
}

void shard_detach(const struct shard_member *shard, ShardRow self)
{
	struct shard_self detached = shard_self_decode(self.value);
	struct operation operations[2];

	detached.cluster_id = "";
	operations[0] = shard_row_require(SHARD_SELF, self.revision);
	operations[1] = shard_row_put(SHARD_SELF, shard_self_encode(&detached));
	(void) shard_submit(shard, operations, lengthof(operations));
}

/* A cluster that takes its place back from its replacement has missed moves, just as a restored one has. */
static void detach_if_returning(const struct shard_directory *directory, Candidate *candidate)
{
	const struct shard_member *listed = directory_require_member(directory, candidate->member.name);

	while (!is_detached(candidate) && strcmp(listed->cluster_id, candidate->member.cluster_id) != 0)
	{
		shard_detach(&candidate->member, shard_rows_find(candidate->found.rows, SHARD_SELF));
		candidate_take_rows(candidate, shard_fetch_rows(&candidate->member, STATE_ROWS));
	}
}

/*
 * A copy that may rest on revisions which its source has lost starts over.  That also refuses a takeover that is on its way, so the
 * report stays true.  Returns false if the shard's worker was faster.
 */
static bool fetch_report(Reattachment *job, uint32 index)
{
	const struct shard_member *shard = &job->edit.directory->members[index];
	const struct shard_plan *plan = &job->edit.directory->plan;
	List *rows = (job->rows[index] = shard_fetch_rows(shard, STATE_ROWS)).rows;
	ShardRow row = shard_rows_find(rows, SHARD_MOVE);
	struct shard_report *report = &job->reports[index];
	const struct shard_directory *copy = shard_directory_decode(shard_rows_find(rows, SHARD_DIRECTORY).value);
	struct operation restart[2];

	/* A copy is never replaced by a lower version, and a restored shard can have any. */
	if (copy != NULL)
		job->edit.directory->version = Max(job->edit.directory->version, copy->version);
	report->is_reattached =
		strcmp(shard_self_decode(shard_rows_find(rows, SHARD_SELF).value).cluster_id, shard->cluster_id) != 0;
	report->own = shard_own_decode(shard_rows_find(rows, SHARD_OWN).value);
	report->move = shard_move_decode(row.value);
	if (report->is_reattached && candidate_named(job, shard->name) == NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("shard \"%s\" is detached, too", shard->name),
						errhint("Pass all detached shards to paxos_reattach_shards().")));
	if (report->move.state != MOVE_COPYING ||
		(plan->number == report->move.number && !is_detached(candidate_named(job, plan->source))))
		return true;
	report->move.state = MOVE_CLEARING;
	restart[0] = shard_row_require(SHARD_MOVE, row.revision);
	restart[1] = shard_row_put(SHARD_MOVE, shard_move_encode(&report->move));
	return shard_submit(shard, restart, lengthof(restart)).verdict == SHARD_DONE;
}

/* The request IDs of the lost commands are lost too, so "not applied" can no longer be certain (O5). */
static struct operation raise_to(uint64 revision)
{
	uint8 *operand = palloc(SHARD_RAISE_BYTES);

	put_u64(operand, revision);
	operand[8] = true;
	return (struct operation){
		.kind = OPERATION_RAISE, .operand = (const char *) operand, .operand_length = SHARD_RAISE_BYTES};
}

static bool attach(const Reattachment *job, uint32 index, struct shard_map own, uint64 revision)
{
	const struct shard_member *shard = &job->edit.directory->members[index];
	struct shard_self self = {shard->name, shard->cluster_id, job->state->self.store_id};
	const struct shard_plan *plan = &job->edit.directory->plan;
	struct operation operations[] = {
		shard_row_require(SHARD_SELF, shard_rows_find(job->rows[index].rows, SHARD_SELF).revision),
		raise_to(revision),
		/* O7: a cluster that takes its place back keeps its ID, and has not seen the request IDs that its replacement has applied. */
		shard_row_put(SHARD_TAKEOVER, shard_text_of(psprintf(UINT64_FORMAT, revision))),
		shard_row_put(SHARD_SELF, shard_self_encode(&self)),
		shard_row_put(SHARD_GENERATION, shard_text_of("")),
		shard_row_put(SHARD_REATTACHED, shard_text_of(psprintf(UINT64_FORMAT, plan->number))),
		shard_row_operation(OPERATION_DELETE, SHARD_HOLD_MOVES),
		shard_row_operation(OPERATION_DELETE, SHARD_HOLD_PREPARES),
		{0},
		{0}};
	uint32 n = lengthof(operations) - 2;

	for (uint32 i = 0; i < own.n; i++)
		own.ranges[i].since = revision;
	operations[n++] = shard_row_put(SHARD_OWN, shard_own_encode(&own));
	/* The source of the open move may have lost its release.  It must not keep a range that it does not own. */
	if (plan->number > job->reports[index].move.number && strcmp(plan->source, shard->name) == 0 &&
		!shard_map_owns_all(&own, shard->name, &plan->span))
		operations[n++] = shard_row_put(
			SHARD_MOVE, shard_move_encode(&(struct shard_move){
							.number = plan->number, .state = MOVE_RELEASED, .span = plan->span}));
	directory_sync(&job->edit.first, shard);
	return shard_submit(shard, operations, n).verdict == SHARD_DONE;
}

static uint64 number_in_row(const ShardRows *found, const char *key)
{
	return strtou64(shard_rows_find(found->rows, key).value.data, NULL, 10);
}

/* Returns the revision at which the reattached shards continue.  All shards record it, because the same one can be lost again. */
static uint64 reserve_revisions(const Reattachment *job)
{
	const struct shard_directory *directory = job->edit.directory;
	struct operation put;
	uint64 revision = 0;

	for (uint32 i = 0; i < directory->n_members; i++)
	{
		revision = Max(revision, job->rows[i].revision);
		revision = Max(revision, number_in_row(&job->rows[i], SHARD_FLOOR));
	}
	revision += REATTACH_JUMP;
	put = shard_row_put(SHARD_FLOOR, shard_text_of(psprintf(UINT64_FORMAT, revision)));
	for (uint32 i = 0; i < directory->n_members; i++)
		(void) shard_submit(&directory->members[i], &put, 1);
	return revision;
}

/*
 * N17: the first shard takes the newest copy of the policy, or it would undo the revokes that it has lost in all shards.  Its
 * revisions jump first, so that the recovered policy is newer than every copy.
 */
static void recover_policy(const Reattachment *job, uint64 revision)
{
	uint64 newest = shard_rows_find(job->rows[0].rows, POLICY_VERSION_KEY).revision;
	struct operation jump = raise_to(revision);
	const struct shard_member *source = NULL;

	for (uint32 i = 1; i < job->edit.directory->n_members; i++)
		if (number_in_row(&job->rows[i], SHARD_POLICY) > newest)
		{
			newest = number_in_row(&job->rows[i], SHARD_POLICY);
			source = &job->edit.directory->members[i];
		}
	if (source == NULL)
		return;
	(void) shard_submit(&job->edit.first, &jump, 1);
	directory_recover_policy(&job->edit.first, source);
}

/* The directory is stored first.  If it has not changed since it was read, no move has ended while the reports were collected. */
static bool try_reattach(Reattachment *job)
{
	struct shard_directory *directory;
	struct shard_map own = {0};
	bool has_detached = false;
	uint64 revision = 0;

	find_newest_directory(job);
	directory = job->edit.directory;
	check_originals_are_gone(job);
	for (int i = 0; i < job->n_candidates; i++)
	{
		detach_if_returning(directory, &job->candidates[i]);
		directory->members[shard_directory_index(directory, job->candidates[i].member.name)] =
			job->candidates[i].member;
		has_detached |= is_detached(&job->candidates[i]);
	}
	if (!has_detached)
		return directory_store(&job->edit);
	has_detached = false;
	for (uint32 i = 0; i < directory->n_members; i++)
	{
		if (!fetch_report(job, i))
			return false;
		has_detached |= job->reports[i].is_reattached;
	}
	if (has_detached)
		own = shard_reattach(directory, job->reports);
	if (!directory_store(&job->edit))
		return false;
	if (has_detached)
		revision = reserve_revisions(job);
	if (job->reports[0].is_reattached)
		recover_policy(job, revision);
	for (uint32 i = 0; i < directory->n_members; i++)
		if (job->reports[i].is_reattached && !attach(job, i, own, revision))
			return false;
	return true;
}

void candidates_reattach(const ShardState *state, Candidate *candidates, int n, bool is_forced)
{
	Reattachment *job = palloc0(sizeof(*job));

	job->state = state;
	job->candidates = candidates;
	job->n_candidates = n;
	job->is_forced = is_forced;
	for (int i = 0; i < n; i++)
	{
		check_identity(job, &candidates[i]);
		if (!candidates[i].is_shard)
			candidate_refuse_contents(
				&candidates[i],
				candidate_check_join(&candidates[i], current_member(job, &state->directory->members[0])));
	}
	/* A copy of a shard must not change the store that it was copied from, except by taking its place. */
	if (!shard_is_attached(state) && (candidate_named(job, state->self.name) == NULL))
		(void) shard_active_state();
	while (!try_reattach(job))
		;
	directory_sync_all(job->edit.directory, WARNING);
	(void) client_wait_for_read(READ_LINEARIZABLE);
}
