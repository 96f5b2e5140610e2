/*
 * members.c - adds shards to a store and removes them (N14).  reattach.c takes over if the shard is known.
 *
 * Each of these takes several commands in several clusters.  They are ordered so that no key ever has two owners, and so that calling
 * the function again completes what an interrupted call has left.
 */
#include "postgres.h"

#include "store/shards/candidate.h"
#include "store/shards/directory.h"
#include "store/shards/route.h"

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
	(void) candidate_check_join(candidate, &candidate->member);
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
	candidate_refuse_contents(candidate, candidate_check_join(candidate, &edit->first));
	/* No shard may still take the name for that of a removed one, which would answer that it has no commit records. */
	for (uint32 i = 1; i < edit->directory->n_members; i++)
		directory_sync(&edit->first, &edit->directory->members[i]);
	if (!become_shard(candidate, state->self.store_id, edit->directory))
		return false;
	if ((contents = candidate_check_join(candidate, &edit->first))[0] != '\0' && !candidate->is_shard)
		(void) shard_submit(&candidate->member, undo, lengthof(undo));
	candidate_refuse_contents(candidate, contents);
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
		Candidate candidate = candidate_probe(name, addresses);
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
		candidates_reattach(state, &candidate, 1, is_forced);
		return;
	}
}

void shard_reattach_all(const List *names, const List *addresses, bool is_forced)
{
	Candidate *candidates = palloc(list_length(names) * sizeof(*candidates));

	(void) client_wait_for_read(READ_LINEARIZABLE);
	for (int i = 0; i < list_length(names); i++)
	{
		candidates[i] = candidate_probe(list_nth(names, i), list_nth(addresses, i));
		for (int j = 0; j < i; j++)
			if (strcmp(candidates[j].member.name, candidates[i].member.name) == 0)
				ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
								errmsg("shard \"%s\" is listed more than once", candidates[i].member.name)));
	}
	candidates_reattach(shard_state() != NULL ? shard_state() : shard_require_state(), candidates,
						list_length(names), is_forced);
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
