/*
 * directory.c - the first shard's directory and policy, and their copies in the other shards.
 *
 * Anybody may bring a copy up to date.  It reads the copy first and the original second, and requires the copy to be unchanged when
 * it writes.  So a copy never goes back in time.
 */
#include "postgres.h"

#include "store/catalog/policy_rows.h"
#include "store/shards/directory.h"
#include "store/shards/route.h"

#define RETRY_US 10000L
#define POLICY_ROWS_PER_COMMAND 1000

/* ---------------------------------------------------------------- the original */

DirectoryEdit directory_fetch(const struct shard_member *first)
{
	ShardRow row = shard_rows_find(shard_fetch_rows(first, SHARD_DIRECTORY).rows, SHARD_DIRECTORY);
	DirectoryEdit edit = {*first, shard_directory_decode(row.value), row.revision, NULL};

	shard_check_message(&(struct shard_reader){.failed = edit.directory == NULL});
	return edit;
}

DirectoryEdit directory_edit(void)
{
	return directory_fetch(&shard_require_state()->directory->members[0]);
}

bool directory_store(DirectoryEdit *edit)
{
	struct operation operations[3];
	uint32 n = 0;

	shard_directory_advance(edit->directory);
	operations[n++] = shard_row_require(SHARD_DIRECTORY, edit->revision);
	if (edit->absent_row != NULL)
		operations[n++] = shard_row_require(edit->absent_row, 0);
	operations[n++] = shard_row_put(SHARD_DIRECTORY, shard_directory_encode(edit->directory));
	if (shard_submit(&edit->first, operations, n).verdict == SHARD_DONE)
		return true;
	shard_sleep(RETRY_US);
	return false;
}

const struct shard_member *directory_require_member(const struct shard_directory *directory, const char *name)
{
	const struct shard_member *member = shard_directory_member(directory, name);

	if (member == NULL)
		ereport(ERROR, (errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("shard \"%s\" does not exist", name),
						errhint("See paxoskv.shards for the names of the shards.")));
	return member;
}

/* ---------------------------------------------------------------- copies */

typedef struct Sync
{
	const struct shard_member *first;
	const struct shard_member *shard;
	ShardCall *failed;
	bool is_outdated; /* somebody else has written the copy meanwhile */
} Sync;

static bool try_call(Sync *sync, ShardCall *call)
{
	uint64 applied = client_commands_applied();

	if (sync->failed != NULL || sync->is_outdated)
		return false;
	if (!shard_try_call(call))
		sync->failed = memcpy(palloc(sizeof(*call)), call, sizeof(*call));
	command_discount(applied);
	return sync->failed == NULL;
}

static List *fetch(Sync *sync, const struct shard_member *shard, const char *prefixes)
{
	ShardCall call = shard_rows_call(shard, prefixes);

	return try_call(sync, &call) ? shard_rows_result(&call.reply).rows : NIL;
}

static void store(Sync *sync, const struct operation *operations, uint32 n)
{
	ShardCall call =
		shard_submit_call(sync->shard, &(Command){.operations = operations, .n_operations = n}, EFFECT_NONE);

	if (try_call(sync, &call))
		sync->is_outdated = shard_submit_result(&call.reply).verdict != SHARD_DONE;
}

static void add(struct shard_writer *operations, struct operation operation)
{
	shard_write_bytes(operations, &operation, sizeof(operation));
}

static bool is_copied(const ShardRow *row)
{
	return shard_row_suffix(row, POLICY_USAGE) == NULL && strcmp(row->key, POLICY_VERSION_KEY) != 0;
}

/*
 * Returns the operations that turn the copy into the original, both of which are sorted.  Puts come first, so that no restriction
 * is missing in between.  "renewals" gets the restrictions that were rewritten with the same value, whose revisions V3 goes by.
 */
static struct shard_writer diff_policy(const List *original, const List *copy, uint64 copied_at,
									   struct shard_writer *renewals)
{
	struct shard_writer puts = {0};
	struct shard_writer deletes = {0};

	for (int i = 0, j = 0; i < list_length(original) || j < list_length(copy);)
	{
		const ShardRow *wanted = i < list_length(original) ? list_nth(original, i) : NULL;
		const ShardRow *found = j < list_length(copy) ? list_nth(copy, j) : NULL;
		int order = wanted == NULL ? 1 : found == NULL ? -1 : strcmp(wanted->key, found->key);

		if (order == 0 && wanted->revision > copied_at && shard_row_suffix(wanted, POLICY_RESTRICTED) != NULL)
			add(renewals, shard_row_put(wanted->key, wanted->value));
		else if (order <= 0 && is_copied(wanted) &&
				 (order < 0 || shard_text_compare(wanted->value, found->value) != 0))
			add(&puts, shard_row_put(wanted->key, wanted->value));
		if (order > 0 && is_copied(found))
			add(&deletes, shard_row_operation(OPERATION_DELETE, found->key));
		if (order > 0 && shard_row_suffix(found, POLICY_QUOTA) != NULL)
			add(&deletes,
				shard_row_operation(OPERATION_DELETE,
									policy_key(POLICY_USAGE, shard_row_suffix(found, POLICY_QUOTA))));
		i += order <= 0;
		j += order >= 0;
	}
	shard_write_bytes(&puts, deletes.data, deletes.length);
	return puts;
}

/* Writes one command's worth of the difference.  Only the command that completes the copy records the original's revision. */
static void sync_policy(Sync *sync)
{
	List *copy = fetch(sync, sync->shard, POLICY_PREFIX " " SHARD_POLICY);
	ShardRow stamp = shard_rows_find(copy, SHARD_POLICY);
	List *original = fetch(sync, sync->first, POLICY_PREFIX);
	size_t room = POLICY_ROWS_PER_COMMAND * sizeof(struct operation);
	struct shard_writer renewals = {0};
	struct shard_writer command = {0};
	struct shard_writer diff;

	if (stamp.revision != 0)
		copy = list_delete_last(copy);
	diff = diff_policy(original, copy, strtou64(stamp.value.data, NULL, 10), &renewals);
	add(&command, shard_row_put(POLICY_VERSION_KEY, shard_text_of(POLICY_VERSION)));
	add(&command, shard_row_require(SHARD_POLICY, stamp.revision));
	shard_write_bytes(&command, diff.data, Min(diff.length, room));
	if (diff.length <= room)
	{
		shard_write_bytes(&command, renewals.data, renewals.length);
		stamp.value =
			shard_text_of(psprintf(UINT64_FORMAT, shard_rows_find(original, POLICY_VERSION_KEY).revision));
	}
	add(&command, shard_row_put(SHARD_POLICY, stamp.value));
	store(sync, (struct operation *) command.data, (uint32) (command.length / sizeof(struct operation)));
	sync->is_outdated |= diff.length > room;
}

static uint64 version_of(ShardRow row)
{
	const struct shard_directory *directory = shard_directory_decode(row.value);

	return directory != NULL ? directory->version : 0;
}

/* The policy comes first, so that a new shard has it before it begins to serve. */
static void sync_once(Sync *sync)
{
	List *copies = fetch(sync, sync->shard, SHARD_DIRECTORY " " SHARD_POLICY);
	List *originals = fetch(sync, sync->first, SHARD_DIRECTORY " " POLICY_VERSION_KEY);
	ShardRow copy = shard_rows_find(copies, SHARD_DIRECTORY);
	ShardRow original = shard_rows_find(originals, SHARD_DIRECTORY);
	struct operation operations[] = {shard_row_require(SHARD_DIRECTORY, copy.revision),
									 shard_row_put(SHARD_DIRECTORY, original.value)};

	/* N14: the original is older only in a first shard that has been replaced. */
	if (version_of(original) < version_of(copy))
		return;
	if (strtou64(shard_rows_find(copies, SHARD_POLICY).value.data, NULL, 10) !=
		shard_rows_find(originals, POLICY_VERSION_KEY).revision)
		sync_policy(sync);
	if (shard_text_compare(copy.value, original.value) != 0)
		store(sync, operations, lengthof(operations));
}

const ShardCall *directory_try_sync(const struct shard_member *first, const struct shard_member *shard)
{
	Sync sync = {first, shard, NULL, strcmp(first->name, shard->name) != 0};

	while (sync.is_outdated && sync.failed == NULL)
	{
		sync.is_outdated = false;
		sync_once(&sync);
	}
	return sync.failed;
}

void directory_sync(const struct shard_member *first, const struct shard_member *shard)
{
	const ShardCall *failed = directory_try_sync(first, shard);

	if (failed != NULL)
		shard_raise_failure(failed);
}

void directory_sync_all(const struct shard_directory *directory, int level)
{
	for (uint32 i = 1; i < directory->n_members; i++)
	{
		const ShardCall *failed = directory_try_sync(&directory->members[0], &directory->members[i]);

		if (failed != NULL)
			ereport(level, (errmsg("the change has not reached shard \"%s\" yet", directory->members[i].name),
							errdetail("The call to %s failed: %s.", failed->address, failed->message),
							errhint("It takes effect there as soon as the first shard can reach that one.")));
	}
}

/* ---------------------------------------------------------------- changes of the policy */

/* This is one command, because the new revision of the policy also says that nothing is left to recover. */
void directory_recover_policy(const struct shard_member *first, const struct shard_member *shard)
{
	struct shard_writer command = {0};
	struct shard_writer diff = diff_policy(shard_fetch_rows(shard, POLICY_PREFIX).rows,
										   shard_fetch_rows(first, POLICY_PREFIX).rows, PG_UINT64_MAX, NULL);

	add(&command, shard_row_put(POLICY_VERSION_KEY, shard_text_of(POLICY_VERSION)));
	shard_write_bytes(&command, diff.data, diff.length);
	(void) shard_submit(first, (struct operation *) command.data,
						(uint32) (command.length / sizeof(struct operation)));
}

static bool is_split(const struct shard_directory *directory, const char *partition)
{
	return partition != NULL && shard_directory_count_ranges(directory, shard_text_of(partition)) > 1;
}

/* A split partition cannot have a quota.  If a concurrent split commits first, the new quota is dropped again. */
ClientResult directory_change_policy(const Command *command, const char *quota_partition)
{
	DirectoryEdit before = directory_edit();
	ShardCall call = shard_submit_call(&before.first, command, EFFECT_WRITE);
	ClientResult result;

	if (!is_split(before.directory, quota_partition))
	{
		const struct shard_directory *after;

		result = shard_submit_result(shard_call(&call));
		if (call.address != NULL)
			command_note_forwarded();
		after = quota_partition != NULL ? directory_fetch(&before.first).directory : before.directory;
		if (!is_split(after, quota_partition))
		{
			directory_sync_all(after, WARNING);
			return result;
		}
		(void) shard_submit(
			&before.first,
			(struct operation[]){
				command->operations[0],
				shard_row_operation(OPERATION_DELETE, policy_key(POLICY_QUOTA, quota_partition)),
				shard_row_operation(OPERATION_DELETE, policy_key(POLICY_USAGE, quota_partition))},
			3);
	}
	ereport(
		ERROR,
		(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
		 errmsg("cannot set a quota on partition \"%s\", because it is split", quota_partition),
		 errdetail("Each shard counts only its own keys, so together they could exceed the quota."),
		 errhint("Move the whole partition to one shard with paxos_move_range(), which undoes its splits.")));
}
