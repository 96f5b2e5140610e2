/*
 * backup.c - a backup of all shards, whose snapshots are taken at different moments while the shards hold (N18).
 *
 * This mirrors src/store/shards/hold.c.
 */
#include "model.h"

#define TRIES 30

struct hold
{
	unsigned members;
	uint64_t revisions[SHARDS]; /* of the rows that hold the moves; they stand for the backup's token */
};

static bool hold_moves(struct hold *hold, int shard)
{
	struct command command = {.n = 0};
	struct answer answer;

	add_operation(&command, shard_row_require(SHARD_HOLD_MOVES, 0));
	add_operation(&command, shard_row_put(SHARD_HOLD_MOVES, shard_text_of("")));
	if ((answer = submit(shard, &command)).status != STATUS_DONE)
		return false;
	hold->revisions[shard] = row_revision(answer.shard, SHARD_HOLD_MOVES);
	return true;
}

static bool hold_prepares(const struct hold *hold, int shard)
{
	struct command command = {.n = 0};

	add_operation(&command, shard_row_require(SHARD_HOLD_MOVES, hold->revisions[shard]));
	add_operation(&command, shard_row_put(SHARD_HOLD_PREPARES, shard_text_of("")));
	return planted == BUG_hold_allows_prepares || submit(shard, &command).status == STATUS_DONE;
}

/* Returns whether the hold has lasted in all shards.  The first shard comes last, because the next backup begins there. */
static bool release_hold(const struct hold *hold)
{
	bool has_lasted = true;

	for (int shard = SHARDS - 1; shard >= 0; shard--)
	{
		struct command command = {.n = 0};

		add_operation(&command, shard_row_require(SHARD_HOLD_MOVES, hold->revisions[shard]));
		add_operation(&command, shard_row_operation(OPERATION_DELETE, SHARD_HOLD_MOVES));
		add_operation(&command, shard_row_operation(OPERATION_DELETE, SHARD_HOLD_PREPARES));
		if (hold->revisions[shard] != 0)
			has_lasted &= submit(shard, &command).status == STATUS_DONE;
	}
	return has_lasted || planted == BUG_hold_expiry_unnoticed;
}

/* Waits until no range is between its release and the end of its move. */
static bool wait_for_move(void)
{
	for (int tries = 0; tries < TRIES; tries++)
	{
		const struct shard_directory *directory = read_directory();
		const struct shard *source;

		if (directory == NULL)
			continue;
		if (directory->plan.number == 0)
			return true;
		source = look_at(shard_number(directory->plan.source));
		if (source != NULL && source->move.number <= directory->plan.number &&
			!has_move_state(source, directory->plan.number, MOVE_RELEASED))
			return true;
	}
	return false;
}

static bool wait_for_intents(unsigned members)
{
	for (int tries = 0; tries < TRIES && members != 0; tries++)
	{
		const struct shard *seen = look_at(LOWEST(members));

		if (seen != NULL && seen->n_intents == 0)
			members &= members - 1;
	}
	return members == 0;
}

static bool take_snapshots(const struct shard *snapshots[SHARDS], unsigned members)
{
	int first = random_below(SHARDS);

	for (int i = 0; i < SHARDS; i++)
	{
		int shard = (first + i) % SHARDS;

		snapshots[shard] = NULL;
		if ((members & BIT(shard)) == 0)
			continue;
		sleep_for(random_below(60));
		if ((snapshots[shard] = look_at(shard)) == NULL)
			return false;
	}
	return true;
}

/* The first shard's hold also keeps shards from being added and removed, so their list is read after it. */
static bool hold_all(struct hold *hold)
{
	const struct shard_directory *directory;

	if (!hold_moves(hold, FIRST_SHARD) || (directory = read_directory()) == NULL)
		return false;
	hold->members = members_of(directory);
	foreach (shard, hold->members & ~BIT(FIRST_SHARD))
		if (!hold_moves(hold, shard))
			return false;
	if (planted != BUG_hold_ignores_move && !wait_for_move())
		return false;
	foreach (shard, hold->members)
		if (!hold_prepares(hold, shard))
			return false;
	return planted == BUG_hold_ignores_intents || wait_for_intents(hold->members);
}

bool take_backup(const struct shard *snapshots[SHARDS])
{
	struct hold hold = {0};
	bool is_taken = hold_all(&hold) && take_snapshots(snapshots, hold.members);

	return release_hold(&hold) && is_taken;
}
