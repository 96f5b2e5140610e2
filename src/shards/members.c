/*
 * members.c - adds shards to a store, reattaches restored and forced ones, and removes them (N14).
 *
 * Each of these takes several commands in several clusters.  They are ordered so that no key ever has two owners, and so that calling
 * the function again completes what an interrupted call has left.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "shards/admin.h"
#include "shards/directory.h"
#include "shards/route.h"
#include "shards/rules/moves.h"

/* A reattached shard has lost its latest revisions, and this jump keeps them from being used again. */
#define REATTACH_JUMP (UINT64CONST(1) << 32)
#define STATE_ROWS                                                                                           \
	SHARD_SELF " " SHARD_OWN " " SHARD_MOVE " " SHARD_DIRECTORY " " SHARD_FLOOR " " SHARD_POLICY             \
			   " " POLICY_VERSION_KEY

/* A cluster that an administrator has named. */
typedef struct Candidate
{
	struct shard_member member;
	ShardRows found;
	bool is_shard;
	struct shard_self self;
	const struct shard_directory *directory; /* its copy, or NULL */
} Candidate;

/* ---------------------------------------------------------------- looking at a cluster */

static void check_name(const char *name)
{
	size_t length = strlen(name);

	if (length == 0 || length > SHARD_NAME_MAX ||
		strspn(name, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-") != length)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid shard name: \"%s\"", name),
						errhint("Use 1 to %d letters, digits, hyphens and underscores.", SHARD_NAME_MAX)));
}

static void take_rows(Candidate *candidate, ShardRows found)
{
	ShardRow self = shard_rows_find(found.rows, SHARD_SELF);

	candidate->found = found;
	candidate->member.cluster_id = found.cluster_id;
	candidate->is_shard = self.revision != 0;
	candidate->self = shard_self_decode(self.value);
	candidate->directory = shard_directory_decode(shard_rows_find(found.rows, SHARD_DIRECTORY).value);
}

/* Tries each address on its own, so that a mistake in any of them shows now, and not when the other nodes have failed. */
static Candidate probe(const char *name, const char *addresses)
{
	Candidate candidate = {.member = {name, NULL, NULL, false}};
	List *failed = NIL;
	ListCell *cell;

	check_name(name);
	foreach (cell, shard_parse_addresses(addresses))
	{
		struct shard_member *node = palloc(sizeof(*node));
		ShardCall *call = palloc(sizeof(*call));
		const char *known_id = candidate.member.cluster_id;

		*node = (struct shard_member){name, lfirst(cell), "", false};
		*call = shard_rows_call(node, STATE_ROWS);
		if (shard_try_call(call))
			take_rows(&candidate, shard_rows_result(&call->reply));
		else
			failed = lappend(failed, call);
		shard_disconnect(node);
		if (known_id != NULL && strcmp(known_id, candidate.member.cluster_id) != 0)
			ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
							errmsg("the addresses of shard \"%s\" belong to different clusters", name),
							errdetail("The server at %s is not in the same cluster as those before it.",
									  node->addresses)));
		candidate.member.addresses = candidate.member.addresses == NULL
										 ? node->addresses
										 : psprintf("%s,%s", candidate.member.addresses, node->addresses);
	}
	if (candidate.member.cluster_id == NULL)
		shard_raise_failure(linitial(failed));
	foreach (cell, failed)
		ereport(WARNING,
				(errmsg("could not check the node of shard \"%s\" at %s: %s", name,
						((ShardCall *) lfirst(cell))->address, ((ShardCall *) lfirst(cell))->message)));
	return candidate;
}

/* Returns "" if the cluster has nothing that keeps it from becoming a new shard. */
static const char *describe_contents(bool was_shard)
{
	KeyRange leases =
		key_range_of_prefix(LEASES_PARTITION, strlen(LEASES_PARTITION), "lease/", strlen("lease/"));
	const char *partition = kv_next_user_partition("");
	bool has_leases;
	KvScan scan;

	if (partition != NULL)
		return psprintf("keys in partition \"%s\"", partition);
	kv_scan_begin(&scan, &leases, GetActiveSnapshot());
	has_leases = kv_scan_next(&scan);
	kv_scan_end(&scan);
	if (has_leases)
		return "leases or locks";
	if (!was_shard &&
		(shard_rows_read(POLICY_RESTRICTED, NULL) != NIL || shard_rows_read(POLICY_QUOTA, NULL) != NIL))
		return "restricted partitions or quotas";
	return "";
}

void shard_serve_check_join(struct shard_reader *arguments, ShardReply *reply)
{
	bool was_shard = shard_read_number(arguments) != 0;
	struct shard_member first = {0};
	ShardCall call;
	Relation table;

	first.name = shard_read_string(arguments);
	first.addresses = shard_read_string(arguments);
	first.cluster_id = shard_read_string(arguments);
	shard_check_message(arguments);
	/* If the new shard could not call the others, the first move to it would wait forever. */
	call = shard_rows_call(&first, SHARD_SELF);
	if (!shard_try_call(&call))
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the new shard cannot call shard \"%s\"", first.name),
			 errdetail("Its call to %s failed: %s.", call.address, call.message),
			 errhint(
				 "Check paxoskv.shard_conninfo on the new shard's nodes, and pg_hba.conf on the others.")));
	(void) client_wait_for_read(READ_LINEARIZABLE);
	table = shard_begin_snapshot();
	shard_write_string(&reply->fields, describe_contents(was_shard));
	shard_end_snapshot(table);
}

/* Raises an error if a node is too old.  Returns what the cluster has that the store would hide or replace, or "". */
static const char *check_join(const Candidate *candidate, const struct shard_member *first)
{
	ShardCall call = {.shard = &candidate->member, .method = METHOD_CHECK_JOIN};

	shard_write_number(&call.arguments, candidate->is_shard);
	shard_write_string(&call.arguments, first->name);
	shard_write_string(&call.arguments, first->addresses);
	shard_write_string(&call.arguments, first->cluster_id);
	return shard_read_string(shard_call(&call));
}

static void refuse_contents(const Candidate *candidate, const char *contents)
{
	if (contents[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot add shard \"%s\", because its cluster is not empty", candidate->member.name),
				 errdetail("It has %s. Nothing was changed.", contents),
				 errhint("Check the addresses. Only the first shard can bring data into a store.")));
}

/* ---------------------------------------------------------------- new shards */

/* The command begins with the policy's version, so that from then on no command counts as applied just because it is chosen (V6). */
static bool become_shard(const Candidate *candidate, const char *store_id,
						 const struct shard_directory *directory)
{
	struct shard_self self = {candidate->member.name, candidate->member.cluster_id, store_id};
	struct shard_map own = {.first_shard = directory->map.first_shard};
	struct operation operations[] = {
		shard_row_put(POLICY_VERSION_KEY, shard_text_of(POLICY_VERSION)),
		shard_row_require(SHARD_SELF, shard_rows_find(candidate->found.rows, SHARD_SELF).revision),
		shard_row_put(SHARD_SELF, shard_self_encode(&self)), shard_row_put(SHARD_OWN, shard_own_encode(&own)),
		shard_row_put(SHARD_DIRECTORY, shard_directory_encode(directory))};

	return shard_submit(&candidate->member, operations, lengthof(operations)).verdict == SHARD_DONE;
}

static bool add_first(const Candidate *candidate)
{
	struct shard_directory *directory = palloc0(sizeof(*directory));

	if (strcmp(candidate->member.cluster_id, shard_live_cluster_id()) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the first shard must be this cluster"),
				 errdetail("This cluster is not a shard yet, and the addresses belong to another one."),
				 errhint("Call paxos_add_shard() with this cluster's own addresses first.")));
	if (candidate->is_shard)
		return false;
	(void) check_join(candidate, &candidate->member);
	directory->version = 1;
	directory->members[directory->n_members++] = candidate->member;
	directory->map.first_shard = candidate->member.name;
	return become_shard(candidate, candidate->member.cluster_id, directory);
}

static void check_new_member(const ShardState *state, const struct shard_directory *directory,
							 const Candidate *candidate)
{
	for (uint32 i = 0; i < directory->n_members; i++)
		if (strcmp(directory->members[i].cluster_id, candidate->member.cluster_id) == 0)
			ereport(ERROR, (errcode(ERRCODE_DUPLICATE_OBJECT),
							errmsg("that cluster is shard \"%s\" already", directory->members[i].name),
							errhint("Check the addresses. Each shard needs a cluster of its own.")));
	if (candidate->is_shard && strcmp(candidate->self.store_id, state->self.store_id) != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("that cluster is shard \"%s\" of another store", candidate->self.name),
						errhint("Check the addresses. Each shard needs a cluster of its own.")));
	if (directory->n_members == SHARDS_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("too many shards"),
						errdetail("The limit is %d.", SHARDS_MAX)));
}

/*
 * The cluster refuses all keys from its first command on, because its directory does not list it.  A key that was written just
 * before that shows in the second check.
 */
static bool add_new(const ShardState *state, DirectoryEdit *edit, const Candidate *candidate)
{
	struct operation undo[] = {shard_row_operation(OPERATION_DELETE, SHARD_SELF),
							   shard_row_operation(OPERATION_DELETE, SHARD_OWN),
							   shard_row_operation(OPERATION_DELETE, SHARD_DIRECTORY)};
	const char *contents;

	check_new_member(state, edit->directory, candidate);
	refuse_contents(candidate, check_join(candidate, &edit->first));
	/* No shard may still take the name for that of a removed one, which would answer that it has no commit records. */
	for (uint32 i = 1; i < edit->directory->n_members; i++)
		directory_sync(&edit->first, &edit->directory->members[i]);
	if (!become_shard(candidate, state->self.store_id, edit->directory))
		return false;
	if ((contents = check_join(candidate, &edit->first))[0] != '\0' && !candidate->is_shard)
		(void) shard_submit(&candidate->member, undo, lengthof(undo));
	refuse_contents(candidate, contents);
	edit->directory->members[edit->directory->n_members++] = candidate->member;
	edit->absent_row = SHARD_HOLD_MOVES; /* N18 */
	if (!directory_store(edit))
		return false;
	if (strcmp(candidate->found.cluster_name, paxoskv_cluster_name) == 0)
		ereport(WARNING,
				(errmsg("shard \"%s\" has the same paxoskv.cluster_name as this one", candidate->member.name),
				 errdetail("Monitoring tells clusters apart by that name.")));
	return true;
}

/* ---------------------------------------------------------------- known shards */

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
		take_rows(candidate, shard_fetch_rows(&candidate->member, STATE_ROWS));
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
	struct operation operations[] = {
		shard_row_require(SHARD_SELF, shard_rows_find(job->rows[index].rows, SHARD_SELF).revision),
		raise_to(revision),
		shard_row_put(SHARD_SELF, shard_self_encode(&self)),
		shard_row_put(SHARD_GENERATION, shard_text_of("")),
		shard_row_operation(OPERATION_DELETE, SHARD_HOLD_MOVES),
		shard_row_operation(OPERATION_DELETE, SHARD_HOLD_PREPARES),
		{0},
		{0}};
	const struct shard_plan *plan = &job->edit.directory->plan;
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

static void reattach(const ShardState *state, Candidate *candidates, int n, bool is_forced)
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
			refuse_contents(&candidates[i],
							check_join(&candidates[i], current_member(job, &state->directory->members[0])));
	}
	/* A copy of a shard must not change the store that it was copied from, except by taking its place. */
	if (!shard_is_attached(state) && (candidate_named(job, state->self.name) == NULL))
		(void) shard_active_state();
	while (!try_reattach(job))
		;
	directory_sync_all(job->edit.directory, WARNING);
	(void) client_wait_for_read(READ_LINEARIZABLE);
}

/* ---------------------------------------------------------------- the functions */

/* A first shard that lists no other has nobody to ask whether shards were added in the time that it has lost. */
static void refuse_if_alone(const ShardState *state)
{
	if (!shard_is_attached(state) && shard_is_first(state) && state->directory->n_members == 1)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("shard \"%s\" cannot tell whether its store has other shards", state->self.name),
				 errdetail(
					 "If it has lost the addition of one, keys would have two owners. Nothing was changed."),
				 errhint("Make this call on another shard. If there is none, add force => true.")));
}

void shard_add(const char *name, const char *addresses, bool is_forced)
{
	for (;;)
	{
		Candidate candidate = probe(name, addresses);
		const ShardState *state;
		DirectoryEdit edit;

		(void) client_wait_for_read(READ_LINEARIZABLE);
		if ((state = shard_state()) == NULL)
		{
			if (add_first(&candidate))
				return;
			continue;
		}
		if (shard_directory_member(state->directory, name) == NULL)
		{
			edit = directory_edit();
			if (shard_directory_member(edit.directory, name) == NULL)
			{
				if (!add_new(state, &edit, &candidate))
					continue;
				directory_sync_all(edit.directory, WARNING);
				(void) client_wait_for_read(READ_LINEARIZABLE);
				return;
			}
		}
		if (!is_forced)
			refuse_if_alone(state);
		reattach(state, &candidate, 1, is_forced);
		return;
	}
}

void shard_reattach_all(const List *names, const List *addresses, bool is_forced)
{
	Candidate *candidates = palloc(list_length(names) * sizeof(*candidates));

	(void) client_wait_for_read(READ_LINEARIZABLE);
	for (int i = 0; i < list_length(names); i++)
	{
		candidates[i] = probe(list_nth(names, i), list_nth(addresses, i));
		for (int j = 0; j < i; j++)
			if (strcmp(candidates[j].member.name, candidates[i].member.name) == 0)
				ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
								errmsg("shard \"%s\" is listed more than once", candidates[i].member.name)));
	}
	reattach(shard_state() != NULL ? shard_state() : shard_require_state(), candidates, list_length(names),
			 is_forced);
}

void shard_remove(const char *name)
{
	const struct shard_directory *directory;
	const struct shard_member *listed;
	struct shard_member shard;
	DirectoryEdit edit;

	do
	{
		edit = directory_edit();
		shard = *directory_require_member(edit.directory, name);
		if (shard_directory_index(edit.directory, name) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("cannot remove the first shard"),
					 errdetail("It has the directory, the leases and all new partitions."),
					 errhint("To move it to other servers, replace its nodes with paxos_replace_node().")));
		(void) shard_fetch_rows(&shard, SHARD_SELF);
		edit.directory->members[shard_directory_index(edit.directory, name)].is_leaving = true;
		if (!shard_directory_is_vacant(edit.directory, name))
			shard_check_destinations(edit.directory);
	} while (!directory_store(&edit));
	for (directory = edit.directory; (listed = shard_directory_member(directory, name)) != NULL;
		 directory = shard_await_directory(directory->version + 1))
		if (!listed->is_leaving)
			ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
							errmsg("the removal of shard \"%s\" was canceled", name),
							errdetail("It has been added again.")));
	(void) directory_try_sync(&edit.first, &shard);
	directory_sync_all(directory, DEBUG1);
}
