/*
 * hold.c - holds back moves and transactions across shards while a backup takes its snapshots (N18).
 */
#include "postgres.h"

#include "store/shards/admin.h"
#include "store/shards/directory.h"
#include "store/shards/worker.h"
#include "store/shared/clock.h"

#define POLL_US 5000L
/* Each try leaves the backup half of the time until its first hold expires. */
#define TRY_MS (SHARD_HOLD_MS / 2)
/* The purge of a large range can take a while. */
#define WAIT_MS 120000
#define RETRY_US 500000L

typedef struct Hold
{
	const char *token;
	const struct shard_directory *directory;
	uint64 revisions[SHARDS_MAX]; /* of the rows that hold the moves */
	uint64 deadline;
} Hold;

static bool wait_a_moment(const Hold *hold)
{
	shard_sleep(POLL_US);
	return clock_ms() < hold->deadline;
}

/* Waits for another backup's hold to end. */
static bool hold_moves(Hold *hold, uint32 index)
{
	struct operation operations[] = {shard_row_require(SHARD_HOLD_MOVES, 0),
									 shard_row_put(SHARD_HOLD_MOVES, shard_text_of(hold->token))};
	ClientResult result;

	while (
		(result = shard_submit(&hold->directory->members[index], operations, lengthof(operations))).verdict !=
		SHARD_DONE)
	{
		shard_sleep(10 * POLL_US);
		if (!wait_a_moment(hold))
			return false;
	}
	hold->revisions[index] = result.revision;
	return true;
}

/* The first row must be the one that was written, or a hold that has expired would look unbroken. */
static bool hold_prepares(const Hold *hold, uint32 index)
{
	struct operation operations[] = {shard_row_require(SHARD_HOLD_MOVES, hold->revisions[index]),
									 shard_row_put(SHARD_HOLD_PREPARES, shard_text_of(hold->token))};

	return shard_submit(&hold->directory->members[index], operations, lengthof(operations)).verdict ==
		   SHARD_DONE;
}

static bool is_range_in_transit(const Hold *hold)
{
	const struct shard_directory *directory = directory_fetch(&hold->directory->members[0]).directory;
	struct shard_move move;

	if (directory->plan.number == 0)
		return false;
	move = shard_move_decode(
		shard_rows_find(
			shard_fetch_rows(shard_directory_member(directory, directory->plan.source), SHARD_MOVE).rows,
			SHARD_MOVE)
			.value);
	/* A later move at the source means that this one has just ended, and another may have to be waited for. */
	return move.number > directory->plan.number ||
		   (move.number == directory->plan.number && move.state == MOVE_RELEASED);
}

/* The first shard's hold also keeps shards from being added and removed, so the list is read after it. */
static bool try_to_hold(Hold *hold)
{
	if (!hold_moves(hold, 0))
		return false;
	hold->deadline = clock_ms() + TRY_MS;
	hold->directory = directory_fetch(&hold->directory->members[0]).directory;
	for (uint32 i = 1; i < hold->directory->n_members; i++)
		if (!hold_moves(hold, i))
			return false;
	while (is_range_in_transit(hold))
		if (!wait_a_moment(hold))
			return false;
	for (uint32 i = 0; i < hold->directory->n_members; i++)
		if (!hold_prepares(hold, i))
			return false;
	for (uint32 i = 0; i < hold->directory->n_members; i++)
		while (shard_fetch_rows(&hold->directory->members[i], SHARD_INTENT).rows != NIL)
			if (!wait_a_moment(hold))
				return false;
	return true;
}

const char *shard_hold(void)
{
	uint64 deadline = clock_ms() + WAIT_MS;
	Hold hold = {.directory = directory_edit().directory};

	/* If a shard is down, the others should not be held until their holds expire. */
	for (uint32 i = 1; i < hold.directory->n_members; i++)
		(void) shard_fetch_rows(&hold.directory->members[i], SHARD_SELF);
	for (;;)
	{
		hold.token = shard_random_name();
		hold.deadline = deadline;
		if (try_to_hold(&hold))
			return hold.token;
		(void) shard_release_hold(hold.token);
		if (clock_ms() >= deadline)
			ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
							errmsg("could not hold the shards for a backup"),
							errdetail("A move or a transaction across shards did not end within %d seconds.",
									  WAIT_MS / 1000),
							errhint("See paxoskv.shards and paxoskv.ranges, and then retry.")));
		shard_sleep(RETRY_US);
	}
}

/* Returns whether the shard had both rows of this hold. */
static bool release_shard(const struct shard_member *shard, const char *token)
{
	struct operation operations[] = {shard_row_operation(OPERATION_DELETE, SHARD_HOLD_MOVES),
									 shard_row_operation(OPERATION_DELETE, SHARD_HOLD_PREPARES)};

	condition_set_value(&operations[0], COMPARE_EQUAL, token, (uint32) strlen(token),
						palloc(strlen(token) + 1));
	return shard_submit(shard, operations, lengthof(operations)).rows_removed == lengthof(operations);
}

/* The first shard comes last, because the next backup begins there. */
bool shard_release_hold(const char *token)
{
	const struct shard_directory *directory = directory_edit().directory;
	bool was_unbroken = true;

	for (uint32 i = directory->n_members; i-- > 0;)
		was_unbroken &= release_shard(&directory->members[i], token);
	return was_unbroken;
}
