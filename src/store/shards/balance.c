/*
 * balance.c - measures ranges, and declares splits and moves.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "store/catalog/policy_rows.h"
#include "store/client/watch_wait.h"
#include "store/leases/commands.h"
#include "store/shards/admin.h"
#include "store/shards/directory.h"
#include "store/shards/route.h"

#define POLL_MS 5
/* A waiter asks the first shard itself this often, in case that cannot reach the waiter's shard. */
#define POLLS_PER_FETCH 400
#define KEYS_PER_HEARTBEAT 1024
#define KEYS_PER_SLICE 10000

/* ---------------------------------------------------------------- measuring */

ShardCall shard_measure_call(const struct shard_member *shard, const struct shard_span *span,
							 ShardMeasure what)
{
	ShardCall call = {.shard = shard, .method = METHOD_MEASURE};

	shard_span_write(&call.arguments, span);
	shard_write_number(&call.arguments, what);
	return call;
}

ShardSize shard_measure_result(struct shard_reader *reply)
{
	ShardSize size;

	size.keys = shard_read_number(reply);
	size.bytes = shard_read_number(reply);
	size.is_leased = shard_read_number(reply) != 0;
	size.median = shard_read_text(reply);
	shard_check_message(reply);
	return size;
}

static ShardSize measure(const struct shard_directory *directory, const struct shard_range *range,
						 ShardMeasure what)
{
	ShardCall call = shard_measure_call(shard_directory_member(directory, range->owner), &range->span, what);

	return shard_measure_result(shard_call(&call));
}

/* Counts up to that many keys.  The median is set to the key that follows them. */
static ShardSize scan_range(const struct shard_span *span, uint64 max_keys, ShardReply *reply)
{
	KeyRange range = shard_key_range(span);
	ShardSize size = {.median = shard_text_of("")};
	KvScan scan;

	kv_scan_begin(&scan, &range, GetActiveSnapshot());
	while (kv_scan_next(&scan))
	{
		if (size.keys == max_keys)
		{
			size.median = (struct shard_text){pnstrdup(scan.key, scan.key_length), scan.key_length};
			break;
		}
		if (++size.keys % KEYS_PER_HEARTBEAT == 0)
			shard_reply_heartbeat(reply);
		size.bytes += (uint64) scan.key_length + scan.value_length;
	}
	kv_scan_end(&scan);
	return size;
}

void shard_serve_measure(struct shard_reader *arguments, ShardReply *reply)
{
	struct shard_span span = shard_span_read(arguments);
	ShardMeasure what = (ShardMeasure) shard_read_small(arguments, MEASURE_SLICE);
	ShardSize size = {0};
	Relation table;

	shard_check_message(arguments);
	(void) client_wait_for_read(READ_LINEARIZABLE);
	if ((what == MEASURE_LEASES || what == MEASURE_SLICE) && shard_has_leased_key(&span, NULL))
		leases_forget_detached_keys();
	table = shard_begin_snapshot();
	if (what != MEASURE_LEASES)
		size = scan_range(&span, what == MEASURE_SLICE ? KEYS_PER_SLICE : PG_UINT64_MAX, reply);
	if (what == MEASURE_MEDIAN && size.keys >= 2)
		size.median = scan_range(&span, size.keys / 2, reply).median;
	shard_write_number(&reply->fields, size.keys);
	shard_write_number(&reply->fields, size.bytes);
	shard_write_number(&reply->fields, shard_has_leased_key(&span, GetActiveSnapshot()));
	shard_write_text(&reply->fields, size.median);
	shard_end_snapshot(table);
}

void shard_serve_partitions(struct shard_reader *arguments, ShardReply *reply)
{
	Relation table;

	(void) client_wait_for_read(READ_LINEARIZABLE);
	table = shard_begin_snapshot();
	for (const char *partition = ""; (partition = kv_next_user_partition(partition)) != NULL;
		 shard_reply_heartbeat(reply))
		shard_write_string(&reply->fields, partition);
	shard_end_snapshot(table);
}

/* Both lists are sorted. */
void shard_add_partitions(struct shard_map *map, struct shard_reader *reply)
{
	struct shard_writer ranges = {0};
	uint32 next = 0;

	while (shard_reader_has_more(reply))
	{
		struct shard_range range = {.span = shard_span_of_partition(shard_read_text(reply)),
									.owner = map->first_shard,
									.target = map->first_shard};
		int order = -1;

		for (; next < map->n &&
			   (order = shard_text_compare(map->ranges[next].span.partition, range.span.partition)) < 0;
			 next++)
			shard_write_bytes(&ranges, &map->ranges[next], sizeof(range));
		if (order != 0)
			shard_write_bytes(&ranges, &range, sizeof(range));
	}
	shard_check_message(reply);
	shard_write_bytes(&ranges, map->ranges + next, (map->n - next) * sizeof(*map->ranges));
	map->ranges = (struct shard_range *) ranges.data;
	map->n = (uint32) (ranges.length / sizeof(*map->ranges));
}

/* ---------------------------------------------------------------- waiting */

static void describe_wait(void *argument)
{
	errcontext("waiting for a change of the shards, which continues in the background");
}

/* This node's shard may be the one that is being removed. */
static const ShardState *own_state(void)
{
	const ShardState *state = shard_state();

	return state != NULL ? state : shard_require_state();
}

const struct shard_directory *shard_await_directory(uint64 version)
{
	ErrorContextCallback callback = {error_context_stack, describe_wait, NULL};
	const struct shard_directory *directory = own_state()->directory;

	error_context_stack = &callback;
	for (uint32 polls = 1; directory->version < version; polls++)
	{
		client_sleep_without_snapshot(POLL_MS);
		directory = own_state()->directory;
		if (polls % POLLS_PER_FETCH == 0 && directory->version < version)
		{
			ShardCall call = shard_rows_call(&directory->members[0], SHARD_DIRECTORY);
			const struct shard_directory *fetched = NULL;

			if (!shard_is_first(own_state()) && shard_try_call(&call))
				fetched = shard_directory_decode(
					shard_rows_find(shard_rows_result(&call.reply).rows, SHARD_DIRECTORY).value);
			if (fetched != NULL)
				directory = fetched;
		}
	}
	error_context_stack = callback.previous;
	return directory;
}

static void refuse_if_leased(const struct shard_directory *directory, const struct shard_range *range)
{
	if (measure(directory, range, MEASURE_LEASES).is_leased)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot move a range that has keys with a lease"),
			 errdetail("A lease and its keys end in one command, so they stay in the first shard."),
			 errhint(
				 "End those leases, or split the partition so that the range does not have their keys.")));
}

/* Returns a range of the span that is not at rest in that shard, or NULL. */
static const struct shard_range *find_unmoved(const struct shard_directory *directory,
											  const struct shard_span *span, const char *shard)
{
	struct shard_range *first = palloc(sizeof(*first));

	*first = shard_map_find(&directory->map, span);
	if (strcmp(first->owner, shard) != 0 || strcmp(first->target, shard) != 0 ||
		(directory->plan.number != 0 && shard_spans_overlap(&directory->plan.span, span)))
		return first;
	for (const struct shard_range *range = directory->map.ranges;
		 range < directory->map.ranges + directory->map.n; range++)
		if (shard_spans_overlap(&range->span, span) &&
			(strcmp(range->owner, shard) != 0 || strcmp(range->target, shard) != 0))
			return range;
	return NULL;
}

void shard_await_move(const struct shard_span *span, const char *destination)
{
	const struct shard_directory *directory = directory_edit().directory;
	const struct shard_range *range;

	while ((range = find_unmoved(directory, span, destination)) != NULL)
	{
		if (strcmp(range->target, destination) != 0)
		{
			refuse_if_leased(directory, range);
			ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
							errmsg("the move to shard \"%s\" was canceled", destination),
							errdetail("The range is now meant to be in shard \"%s\".", range->target)));
		}
		directory = shard_await_directory(directory->version + 1);
	}
	directory_sync_all(directory, DEBUG1);
}

/* ---------------------------------------------------------------- splits and moves */

static void check_room(const struct shard_directory *directory)
{
	if (directory->map.n > SHARD_RANGES_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("too many ranges"),
						errdetail("The limit is %d, not counting whole partitions in the first shard.",
								  SHARD_RANGES_MAX),
						errhint("Move a whole partition with paxos_move_range(), which undoes its splits.")));
}

static struct shard_text find_median(const struct shard_directory *directory, struct shard_text partition)
{
	struct shard_map map = directory->map;
	ShardSize largest = {0};

	for (uint32 i = shard_map_split(&map, partition, shard_text_of(""));
		 i < map.n && shard_text_compare(map.ranges[i].span.partition, partition) == 0; i++)
	{
		ShardSize size = measure(directory, &map.ranges[i], MEASURE_MEDIAN);

		if (size.median.length > 0 && size.bytes > largest.bytes)
			largest = size;
	}
	if (largest.median.length == 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("no range of partition \"%s\" has two keys", shard_text_copy(partition)),
						errhint("Pass the key at which to split it.")));
	return largest.median;
}

/* The range of the open move keeps its boundaries, so a split of that range waits for the end of the move. */
struct shard_text shard_split_range(struct shard_text partition, const struct shard_text *key)
{
	const char *quota = policy_key(POLICY_QUOTA, shard_text_copy(partition));
	struct shard_text at = key != NULL ? *key : find_median(directory_edit().directory, partition);
	DirectoryEdit edit;

	for (;;)
	{
		ShardCall call = {.method = METHOD_ROWS};
		uint32 index;

		edit = directory_edit();
		call.shard = &edit.first;
		shard_write_string(&call.arguments, quota);
		if (shard_rows_find(shard_rows_result(shard_call(&call)).rows, quota).revision != 0)
			ereport(
				ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot split partition \"%s\", because it has a quota", shard_text_copy(partition)),
				 errdetail("Each shard counts only its own keys, so together they could exceed the quota."),
				 errhint("Drop the quota with paxos_drop_quota(), or move the partition as a whole.")));
		if (edit.directory->plan.number != 0 &&
			shard_span_contains(&edit.directory->plan.span, partition, at))
		{
			(void) shard_await_directory(edit.directory->version + 1);
			continue;
		}
		index = shard_map_split(&edit.directory->map, partition, at);
		edit.directory->map.ranges[index].merges = false;
		check_room(edit.directory);
		/* A name that is too long for a quota's row cannot have one. */
		edit.absent_row = strlen(MEMBERS_PARTITION) + strlen(quota) <= COMMAND_KEY_BYTES_MAX ? quota : NULL;
		if (directory_store(&edit))
			break;
	}
	directory_sync_all(edit.directory, DEBUG1);
	return at;
}

/* Measuring also shows that both ends answer, before anything is declared.  A cancellation needs neither. */
static void check_move(const struct shard_directory *directory, const struct shard_span *span,
					   const struct shard_member *destination)
{
	bool moves = false;

	if (destination->is_leaving)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("shard \"%s\" is being removed", destination->name),
						errhint("Choose another shard, or cancel the removal with paxos_add_shard().")));
	for (const struct shard_range *range = directory->map.ranges;
		 range < directory->map.ranges + directory->map.n; range++)
		if (shard_spans_overlap(&range->span, span) && strcmp(range->owner, destination->name) != 0)
		{
			refuse_if_leased(directory, range);
			moves = true;
		}
	if (moves)
		(void) shard_fetch_rows(destination, SHARD_SELF);
}

void shard_move_range(const char *destination, const struct shard_span *span)
{
	DirectoryEdit edit;

	do
	{
		const struct shard_member *shard;
		uint32 n_ranges;

		edit = directory_edit();
		shard = directory_require_member(edit.directory, destination);
		n_ranges = edit.directory->map.n;
		shard_directory_declare(edit.directory, span, shard->name);
		if (edit.directory->map.n > n_ranges)
			check_room(edit.directory);
		check_move(edit.directory, span, shard);
	} while (!directory_store(&edit));
	shard_await_move(span, destination);
}

/* ---------------------------------------------------------------- rebalancing */

static ShardSize measure_in_slices(const struct shard_directory *directory, struct shard_range rest,
								   void (*yield)(void))
{
	ShardSize total = {0};

	do
	{
		ShardSize slice = measure(directory, &rest, MEASURE_SLICE);

		total.bytes += slice.bytes;
		total.is_leased |= slice.is_leased;
		rest.span.start = slice.median;
		if (yield != NULL)
			yield();
	} while (rest.span.start.length > 0);
	return total;
}

void shard_check_destinations(const struct shard_directory *directory)
{
	for (uint32 i = 1; i < directory->n_members; i++)
		if (!directory->members[i].is_leaving)
			(void) shard_fetch_rows(&directory->members[i], SHARD_SELF);
}

/* Returns the ranges that should move, with their bytes in "since". */
static List *choose_moves(struct shard_directory *directory, void (*yield)(void))
{
	ShardCall call = {.shard = &directory->members[0], .method = METHOD_PARTITIONS};
	struct shard_range *ranges;
	List *moves = NIL;
	bool *is_pinned;
	uint64 *bytes;

	shard_check_destinations(directory);
	shard_add_partitions(&directory->map, shard_call(&call));
	ranges = directory->map.ranges;
	bytes = shard_alloc((directory->map.n + 1) * sizeof(*bytes));
	is_pinned = shard_alloc(directory->map.n + 1);
	for (uint32 i = 0; i < directory->map.n; i++)
	{
		ShardSize size = measure_in_slices(directory, ranges[i], yield);

		ranges[i].since = bytes[i] = size.bytes;
		is_pinned[i] = size.is_leased || strcmp(ranges[i].owner, ranges[i].target) != 0;
	}
	(void) shard_directory_rebalance(directory, bytes, is_pinned);
	for (uint32 i = 0; i < directory->map.n; i++)
		if (!is_pinned[i] && strcmp(ranges[i].owner, ranges[i].target) != 0)
			moves = lappend(moves, &ranges[i]);
	return moves;
}

/* Measuring takes time, so a move is dropped if its range or its destination has changed since. */
static bool is_still_possible(const struct shard_directory *directory, const struct shard_range *move)
{
	const struct shard_member *destination = shard_directory_member(directory, move->target);
	struct shard_range range = shard_map_find(&directory->map, &move->span);

	return destination != NULL && !destination->is_leaving && directory->map.n < SHARD_RANGES_MAX &&
		   strcmp(range.owner, move->owner) == 0 && strcmp(range.target, move->owner) == 0 &&
		   shard_text_compare(range.span.start, move->span.start) == 0 &&
		   shard_text_compare(range.span.end, move->span.end) == 0;
}

List *shard_declare_balance(void (*yield)(void))
{
	List *moves = choose_moves(directory_edit().directory, yield);
	DirectoryEdit edit;
	List *declared;

	do
	{
		ListCell *cell;

		edit = directory_edit();
		declared = NIL;
		foreach (cell, moves)
		{
			const struct shard_range *move = lfirst(cell);
			struct shard_span key = shard_span_of_key(move->span.partition, move->span.start);

			if (!is_still_possible(edit.directory, move))
				continue;
			shard_directory_declare(edit.directory, &key, move->target);
			declared = lappend(declared, lfirst(cell));
		}
	} while (declared != NIL && !directory_store(&edit));
	return declared;
}

void shard_set_rebalance_interval(uint64 interval_ms)
{
	DirectoryEdit edit;

	do
	{
		edit = directory_edit();
		edit.directory->rebalance_ms = interval_ms;
	} while (!directory_store(&edit));
}
