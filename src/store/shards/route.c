/*
 * route.c - sends a command to the owner of its keys, follows refusals, and backs off while keys are held or moving.
 */
#include "postgres.h"

#include "common/pg_prng.h"
#include "mb/pg_wchar.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "store/client/call_stats.h"
#include "store/client/request.h"
#include "store/shards/route.h"
#include "store/shared/clock.h"

#define BACKOFF_MIN_US 250
#define BACKOFF_MAX_US 8000
/* After this long, the cause is probably a fault and not contention, so each refused try is just one more log entry. */
#define SLOW_AFTER_MS 500
#define SLOW_BACKOFF_US 50000
#define PAUSE_AFTER_MS 50
#define PAUSE_MAX_MS 200

ShardState *shard_active_state(void)
{
	ShardState *state = shard_state();

	if (state != NULL && !shard_is_attached(state))
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("shard \"%s\" is detached", state->self.name),
			 errdetail("It was restored, forced into a new cluster or replaced, so other shards may own its "
					   "keys by now. Nothing was changed."),
			 errhint(
				 "Call paxos_add_shard() with its name and addresses, or paxos_reattach_shards() if several "
				 "shards are detached.")));
	if (state != NULL && shard_directory_member(state->directory, state->self.name) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("shard \"%s\" is not part of its store", state->self.name),
				 errdetail("It was removed, or has not been added completely. Nothing was changed."),
				 errhint("Connect to another shard, or add this one with paxos_add_shard() from there.")));
	return state;
}

ShardState *shard_require_state(void)
{
	ShardState *state;

	client_require_preloaded();
	client_require_database();
	if (shard_state() == NULL)
		(void) client_wait_for_read(READ_LINEARIZABLE);
	if ((state = shard_active_state()) == NULL)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("this store has no shards"),
						errhint("Make this cluster the first shard with paxos_add_shard().")));
	return state;
}

/* ---------------------------------------------------------------- retries */

ShardRetry shard_retry_begin(Refused refused)
{
	return (ShardRetry){.refused = refused,
						.begun_ms = clock_ms(),
						.deadline = command_retry_limit_ms > 0 ? clock_ms() + (uint64) command_retry_limit_ms
															   : request_deadline(),
						.caller = CurrentMemoryContext};
}

pg_noreturn static void refuse_late(const ShardRetry *retry, enum shard_verdict verdict)
{
	call_note_refusal(REFUSAL_TIMEOUT);
	if (verdict == SHARD_NOT_HERE)
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
						errmsg("could not find the shard that owns a key within paxoskv.commit_timeout"),
						errdetail("Its range is probably between two shards. %s",
								  client_explain_refusal(retry->refused)),
						errhint("Retry the call. See paxoskv.ranges for the move, and paxoskv.shards for "
								"what holds it up.")));
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
					errmsg("could not get past transactions across shards within paxoskv.commit_timeout"),
					errdetail("Such a transaction holds its keys until its outcome is known, and a backup "
							  "that is starting holds back new ones. %s",
							  client_explain_refusal(retry->refused)),
					errhint("Retry the call. See paxoskv.shards for old intents and unreachable shards.")));
}

/* The shard's worker also lifts pauses, but it may be waiting for the very shard that keeps this call waiting. */
static void lift_pause(ShardRetry *retry)
{
	if (retry->paused != NULL)
		shard_set_pause(retry->paused, false);
	retry->paused = NULL;
}

/* The wait is random, so that two transactions that have refused each other do not meet again. */
void shard_retry_wait(ShardRetry *retry, enum shard_verdict verdict)
{
	long longest = Min(BACKOFF_MIN_US << Min(retry->n_tries, 10), BACKOFF_MAX_US);
	bool is_late = request_time_left(retry->deadline) <= 0;

	if (is_late || clock_ms() >= retry->paused_ms + PAUSE_MAX_MS)
		lift_pause(retry);
	if (is_late)
		refuse_late(retry, verdict);
	if (clock_ms() > retry->begun_ms + SLOW_AFTER_MS)
		longest = SLOW_BACKOFF_US;
	shards_count(COUNT_RETRIES);
	if (retry->n_tries++ > 0 || verdict == SHARD_BUSY)
		shard_sleep((long) pg_prng_uint64_range(&pg_global_prng_state, longest / 4, longest));
	if (retry->memory == NULL)
		retry->memory = AllocSetContextCreate(retry->caller, "paxoskv retry", ALLOCSET_DEFAULT_SIZES);
	MemoryContextReset(retry->memory);
	MemoryContextSwitchTo(retry->memory);
}

void shard_retry_end(ShardRetry *retry)
{
	lift_pause(retry);
	MemoryContextSwitchTo(retry->caller);
}

/* This goes over a link, because the caller's own transaction may be read-only.  The worker makes up for a failure. */
void shard_set_pause(const struct shard_member *shard, bool is_paused)
{
	struct operation operation = is_paused ? shard_row_put(SHARD_PAUSE, shard_text_of(""))
										   : shard_row_operation(OPERATION_DELETE, SHARD_PAUSE);
	ShardCall call =
		shard_submit_call(shard, &(Command){.operations = &operation, .n_operations = 1}, EFFECT_INTERNAL);

	if (is_paused)
		shard_try_calls(&call, 1);
	else
		shard_post_call(&call);
}

/* Answers whether an intent that was prepared by the given slot holds any of the given spans. */
void shard_serve_is_held(struct shard_reader *arguments, ShardReply *reply)
{
	Relation table = shard_begin_snapshot();
	struct shard_holdings shard = {0};
	bool is_held = false;

	shard_intents_read(&shard, GetActiveSnapshot(), shard_read_number(arguments));
	shard_end_snapshot(table);
	while (shard_reader_has_more(arguments))
	{
		struct shard_span span = shard_span_read(arguments);
		bool is_shared;

		span.is_key = shard_read_number(arguments) != 0;
		is_shared = shard_read_number(arguments) != 0;
		shard_check_message(arguments);
		is_held |= shard_holds(&shard, &span, is_shared);
	}
	shard_check_message(arguments);
	shard_write_number(&reply->fields, is_held);
}

/* Returns false if the shard does not answer. */
static bool is_held_since(const struct shard_member *shard, uint64 slot, const struct operation *operations,
						  uint32 n)
{
	ShardCall call = {.shard = shard, .method = METHOD_IS_HELD};

	shard_write_number(&call.arguments, slot);
	for (uint32 i = 0; i < n; i++)
	{
		struct shard_span span = shard_span_of_operation(&operations[i]);

		if (span.partition.length == 0)
			continue;
		shard_span_write(&call.arguments, &span);
		shard_write_number(&call.arguments, span.is_key);
		shard_write_number(&call.arguments, operation_shares_key(&operations[i]));
	}
	return shard_try_call(&call) && shard_read_number(&call.reply) != 0;
}

/* Clock skew only affects who waits. */
bool shard_can_drain(const struct shard_member *shard, const struct operation *operations, uint32 n)
{
	ShardCall call = shard_rows_call(shard, SHARD_INTENT);
	uint64 old_slot = 0;
	ListCell *cell;

	if (!shard_try_call(&call))
		return false;
	foreach (cell, shard_rows_result(&call.reply).rows)
	{
		const ShardRow *intent = lfirst(cell);

		if (TimestampDifferenceExceeds(intent->written_at, GetCurrentTimestamp(), SLOW_AFTER_MS))
			old_slot = Max(old_slot, intent->revision);
	}
	return old_slot == 0 || !is_held_since(shard, old_slot, operations, n);
}

bool shard_retry_may_pause(const ShardRetry *retry)
{
	return retry->paused_ms == 0 && clock_ms() >= retry->begun_ms + PAUSE_AFTER_MS;
}

void shard_retry_pause(ShardRetry *retry, const struct shard_member *shard)
{
	if (shard == NULL)
		return;
	shard_set_pause(shard, true);
	retry->paused = shard;
	retry->paused_ms = clock_ms();
}

/* ---------------------------------------------------------------- routes */

static struct shard_text copy_bound(struct shard_text text)
{
	return text.data != NULL ? (struct shard_text){shard_text_copy(text), text.length} : text;
}

/* While a range is between two shards, each of them names the other, and every try corrects the same route. */
static bool reassign_in_place(ShardState *state, const struct shard_span *span, const char *owner)
{
	for (uint32 i = 0; state->routes.ranges != state->directory->map.ranges && i < state->routes.n; i++)
	{
		struct shard_range *route = &state->routes.ranges[i];

		if (shard_text_compare(route->span.partition, span->partition) == 0 &&
			shard_text_compare(route->span.start, span->start) == 0 &&
			shard_text_compare(route->span.end, span->end) == 0)
		{
			route->owner = route->target = owner;
			return true;
		}
	}
	return false;
}

/*
 * Only the part that was routed to that shard is corrected, since its map is out of date about the rest.  A hint that names a
 * removed shard is replaced by what the directory says.
 */
static void learn_range(ShardState *state, const struct shard_range *route, const struct shard_map *own,
						const struct shard_span *at)
{
	struct shard_range hint = shard_map_find(own, at);
	const struct shard_member *owner = shard_directory_member(state->directory, hint.owner);
	struct shard_span span;
	MemoryContext caller;

	if (owner == NULL)
	{
		hint = shard_map_find(&state->directory->map, at);
		owner = shard_directory_member(state->directory, hint.owner);
	}
	if (strcmp(owner->name, route->owner) == 0)
		return;
	span = shard_span_intersection(&route->span, &hint.span);
	if (reassign_in_place(state, &span, owner->name))
		return;
	caller = MemoryContextSwitchTo(state->memory);
	span =
		(struct shard_span){copy_bound(span.partition), copy_bound(span.start), copy_bound(span.end), false};
	shard_map_assign(&state->routes, &span, owner->name, 0);
	MemoryContextSwitchTo(caller);
}

void shard_learn(const char *shard, const struct shard_map *own, const struct shard_span *span)
{
	ShardState *state = shard_state();
	struct shard_span at = shard_span_of_key(span->partition, span->start);

	while (state != NULL)
	{
		struct shard_range route = shard_map_find(&state->routes, &at);
		struct shard_range hint = shard_map_find(own, &at);

		if (strcmp(route.owner, shard) == 0)
			learn_range(state, &route, own, &at);
		at.start = shard_span_intersection(&route.span, &hint.span).end;
		if (at.start.data == NULL || !shard_span_contains(span, at.partition, at.start))
			return;
	}
}

void shard_learn_command(const char *shard, struct shard_reader *reply, const struct operation *operations,
						 uint32 n)
{
	struct shard_map own = shard_map_read(reply);

	for (uint32 i = 0; i < n; i++)
	{
		struct shard_span span = shard_span_of_operation(&operations[i]);

		if (operation_has_owner(&operations[i]))
			shard_learn(shard, &own, &span);
	}
}

/* ---------------------------------------------------------------- what is not possible */

/*
 * Whether the operation concerns this cluster in particular: its prepared transactions or its members.  So does a change
 * of a lease that a node has put together before it knew that it is not in the first shard.
 */
static bool is_tied_to_cluster(const ShardState *state, const struct operation *operation)
{
	if (is_leases_partition(operation->partition, operation->partition_length))
		return !shard_is_first(state) && !operation_only_reads(operation);
	return is_members_partition(operation->partition, operation->partition_length) ||
		   is_commits_partition(operation->partition, operation->partition_length);
}

static void require_own_keys(const Command *command)
{
	(void) client_wait_for_read(READ_LINEARIZABLE);
	if (!shard_owns_command(shard_require_state(), command))
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("a key of another shard cannot take part in this transaction"),
			 errdetail("Tables, and writes that wait for COMMIT, are limited to this node's shard. Nothing "
					   "was changed."),
			 errhint("Use paxos_txn() outside of the transaction, connect to the shard that paxoskv.ranges "
					 "shows for the key, or move its range here.")));
}

void shard_check_deferred(const Command *command)
{
	const ShardState *state = shards_use() == SHARDS_PRESENT ? shard_active_state() : NULL;

	if (state != NULL && !shard_owns_command(state, command))
		require_own_keys(command);
}

static void check_split(enum shard_split_result result)
{
	if (result == SPLIT_RANGE_ACROSS)
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("cannot delete a range of keys across shards"),
			 errdetail(
				 "A command that clears a partition, or deletes a range or a prefix, must lie in one shard. "
				 "Nothing was changed."),
			 errhint("Call paxos_delete_range() on its own for each row of paxoskv.ranges.")));
	if (result == SPLIT_LEASED_KEY)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot attach a key outside of the first shard to a lease"),
						errdetail("A lease and its keys end in one command. Nothing was changed."),
						errhint("Use a partition that is in the first shard, or move this one there with "
								"paxos_move_range().")));
}

/* ---------------------------------------------------------------- commands */

static bool has_range_delete(const Command *command)
{
	for (uint32 i = 0; i < command->n_operations; i++)
		if (operation_is_range_delete(&command->operations[i]) || operation_is_clear(&command->operations[i]))
			return true;
	return false;
}

static ClientResult forward(const struct shard_member *shard, const Command *command, uint64 deadline)
{
	ShardCall call = shard_submit_call(shard, command, EFFECT_WRITE);
	ClientResult result;

	call.deadline = deadline;
	result = shard_submit_result(shard_call(&call));
	if (result.verdict == SHARD_NOT_HERE)
		shard_learn_command(shard->name, &call.reply, command->operations, command->n_operations);
	if (result.verdict == SHARD_DONE && call.address != NULL)
	{
		command_note_forwarded();
		shards_count(COUNT_FORWARDED);
	}
	return result;
}

/*
 * N13: a command that no longer fits the ranges may have been applied when it did, and its home then has the result.  The home does
 * not own all of the keys, so it cannot run the command again.
 */
static ClientResult repeat_or_refuse(ShardState *state, const Command *command, struct shard_split *split,
									 uint64 deadline)
{
	const char *home = split->parts[0].shard;
	ClientResult result = forward(shard_directory_member(state->directory, home), command, deadline);
	enum shard_split_result fit;

	if (result.verdict != SHARD_NOT_HERE)
		return result;
	/* The refusal may have corrected the route to the home, and then the next try asks there. */
	fit = shard_split_command(&shard_require_state()->routes, command->operations, command->n_operations,
							  split);
	if (strcmp(home, split->parts[0].shard) == 0)
		check_split(fit);
	return result;
}

/* *shard is set to the one that got the command, unless there were several. */
static ClientResult try_command(const Command *command, uint64 deadline, const struct shard_member **shard)
{
	ShardState *state = shard_active_state();
	struct shard_split *split;
	enum shard_split_result fit;

	*shard = state != NULL ? shard_directory_member(state->directory, state->self.name) : NULL;
	if (state == NULL || shard_owns_command(state, command))
		return command_submit_here(command);
	for (uint32 i = 0; i < command->n_operations; i++)
		if (is_tied_to_cluster(state, &command->operations[i]))
		{
			require_own_keys(command);
			return command_submit_here(command);
		}
	split = palloc(sizeof(*split));
	fit = shard_split_command(&state->routes, command->operations, command->n_operations, split);
	if (fit == SPLIT_RANGE_ACROSS && command->request_id_length > 0)
		return repeat_or_refuse(state, command, split, deadline);
	check_split(fit);
	*shard = split->n_parts == 1 ? shard_directory_member(state->directory, split->parts[0].shard) : NULL;
	if (*shard != NULL)
		return forward(*shard, command, deadline);
	return shard_commit_across(state, command, split, deadline, false);
}

/* N13: the first call may have been a transaction across shards, wherever its keys are now. */
static void complete_repeated(const Command *command, ClientResult *result)
{
	struct shard_text details = {result->details, result->details_length};
	struct shard_text answers;

	if (!result->is_repeated || !shard_find_answers(details, &answers))
		return;
	details =
		shard_merge_details(command->operations, command->n_operations, result->succeeded, details, answers);
	result->details = details.data;
	result->details_length = details.length;
}

ClientResult shard_route_command(const Command *command)
{
	ShardRetry retry = shard_retry_begin(command->request_id_length > 0 ? REFUSED_ATTEMPT : REFUSED_COMMAND);
	const struct shard_member *shard;
	ClientResult result;

	if (operation_type(&command->operations[0])->scope == SCOPE_STORE)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot clear all partitions of a store with shards"),
				 errdetail("The shards could not do that at one moment. Nothing was changed."),
				 errhint("Call paxos_clear() or paxos_delete_range() for each row of paxoskv.ranges.")));
	shard_await_posted();
	while ((result = try_command(command, retry.deadline, &shard)).verdict != SHARD_DONE)
	{
		if (result.verdict == SHARD_BUSY && command_retry_limit_ms > 0)
		{
			if (clock_ms() >= retry.begun_ms + (uint64) command_retry_limit_ms)
			{
				shard_retry_end(&retry);
				return (ClientResult){.verdict = SHARD_BUSY};
			}
			retry.deadline = request_deadline();
		}
		if (result.verdict == SHARD_BUSY && has_range_delete(command) && shard_retry_may_pause(&retry))
		{
			retry.paused_ms = clock_ms();
			if (shard != NULL && shard_can_drain(shard, command->operations, command->n_operations))
				shard_retry_pause(&retry, shard);
		}
		shard_retry_wait(&retry, (enum shard_verdict) result.verdict);
	}
	shard_retry_end(&retry);
	complete_repeated(command, &result);
	return result;
}
