/*
 * router.c - what a backend does with a call: it routes, coordinates transactions across shards, reads, and gives up request IDs.
 *
 * This mirrors route.c, commit.c, read.c and outcome.c in src/store/shards.
 */
#include "model.h"

/* Stands for paxoskv.commit_timeout. */
#define TRIES 12

struct router new_router(void)
{
	const struct shard_directory *directory = shards[FIRST_SHARD].directory;

	return (struct router){.directory = directory, .map = directory->map};
}

const struct shard_directory *read_directory(void)
{
	const struct shard *first = look_at(FIRST_SHARD);

	if (first == NULL)
		return NULL;
	learn_directory(first->directory);
	return first->directory;
}

static int owner_of(const struct shard_map *map, int key)
{
	struct shard_span span = span_of_key(key);

	return shard_number(shard_map_find(map, &span).owner);
}

/* The backend may be on any shard, whose copy of the directory may be out of date. */
static void reload_directory(struct router *router)
{
	const struct shard_directory *copy = shards[random_below(SHARDS)].directory;

	if (copy->version >= router->directory->version)
		router->directory = copy;
	router->map = router->directory->map;
	learn_directory(router->directory);
}

/* Prepares the next try after a refusal of these keys. */
static void recover(struct router *router, const struct answer *refusal, unsigned keys)
{
	if (refusal->status == STATUS_NOT_HERE && refusal->shard->is_attached && random_below(10) < 7)
	{
		unsigned foreign = keys & ~refusal->shard->owned_keys;
		struct shard_span key = span_of_key(LOWEST(foreign != 0 ? foreign : keys));
		struct shard_range range = shard_map_find(&refusal->shard->own, &key);

		if (range.owner[0] != '\0')
			shard_map_assign(&router->map, &range.span, range.owner, 0);
		return;
	}
	sleep_for(1 + random_below(12));
	if (refusal->status == STATUS_NOT_HERE || refusal->status == STATUS_GONE)
		reload_directory(router);
}

/* ---------------------------------------------------------------- commands */

/* One try of a command. */
struct attempt
{
	const struct command *command;
	const struct transaction *transaction;
	struct shard_split split;
	const char *name;
	struct shard_votes votes;
	unsigned refused_keys;
};

static unsigned keys_of_part(const struct shard_part *part)
{
	unsigned keys = 0;

	for (uint32_t i = 0; i < part->n; i++)
	{
		struct shard_span span = shard_span_of_operation(&part->operations[i]);

		keys |= keys_in(&span);
	}
	return keys;
}

static struct call call_for(const struct attempt *attempt, const struct shard_part *part,
							struct paxos_entry command)
{
	int shard = shard_number(part->shard);

	return (struct call){.shard = shard,
						 .command = command,
						 .transaction = attempt->transaction,
						 .skips_ownership = planted == BUG_writes_checked_at_origin &&
											(keys_of_part(part) & ~shards[shard].owned_keys) == 0};
}

/* A prepare is sent once, and one without an answer ends the attempt (N6). */
static struct answer prepare_others(struct attempt *attempt)
{
	const struct shard_part *others = attempt->split.parts + 1;
	int n = (int) attempt->split.n_parts - 1;
	struct call calls[SHARDS];

	for (int i = 0; i < n; i++)
	{
		uint32_t length;
		const struct operation *operations =
			shard_prepare_command(&others[i], attempt->name, attempt->split.parts[0].shard, &length);

		calls[i] = call_for(attempt, &others[i], encode_command(operations, length, 0));
	}
	call_all(calls, n);
	for (int i = 0; i < n; i++)
	{
		struct answer answer = calls[i].answer;

		if (answer.status == STATUS_LOST && planted == BUG_prepare_sent_again)
			answer = call_one(calls[i]);
		if (answer.status == STATUS_LOST)
			return (struct answer){.status = STATUS_BUSY};
		if (answer.status != STATUS_DONE)
		{
			attempt->refused_keys = keys_of_part(&others[i]);
			return answer;
		}
		if (!shard_add_vote(&attempt->votes, &others[i], answer.details))
			fail("the result of a prepare does not fit its part");
	}
	return (struct answer){.status = STATUS_DONE};
}

/* A decision is sent once too.  Without an answer, the outcome is unknown and is left to the workers (N6). */
static struct answer decide(const struct attempt *attempt, uint64_t generation)
{
	int request_id = attempt->transaction->request_id;
	struct paxos_entry whole = encode_command(attempt->command->operations, attempt->command->n, request_id);
	uint8_t digest[STATEMENT_DIGEST_BYTES];
	struct shard_decision decision = {attempt->name, generation,
									  request_id != 0 ? (const char *) digest : NULL};
	const struct operation *operations;
	struct answer answer;
	struct call call;
	uint32_t n;

	state_hash_to_bytes(command_digest(&whole), digest);
	operations = shard_decide_command(&attempt->split, &attempt->votes, &decision, &n);
	call = call_for(attempt, &attempt->split.parts[0], encode_command(operations, n, request_id));
	maybe_stall();
	answer = call_one(call);
	if (answer.status == STATUS_LOST && planted == BUG_decision_sent_again)
		answer = call_one(call);
	if (answer.status == STATUS_LOST && planted == BUG_no_record_means_not_applied &&
		ask_home(call.shard, attempt->name) == SHARD_ABORTED)
		answer.status = STATUS_BUSY;
	return answer;
}

static void finish_others(const struct attempt *attempt, uint8_t branch)
{
	struct operation finish = shard_finish_operation(attempt->name, branch);
	int n = (int) attempt->split.n_parts - 1;
	struct call calls[SHARDS];

	for (int i = 0; i < n; i++)
		calls[i] = (struct call){.shard = shard_number(attempt->split.parts[i + 1].shard),
								 .command = encode_command(&finish, 1, 0)};
	call_all(calls, n);
}

static struct answer commit_across(struct router *router, struct attempt *attempt)
{
	int home = shard_number(attempt->split.parts[0].shard);
	const struct shard_member *member = shard_directory_member(known_directory(), shard_name(home));
	struct answer answer;
	uint8_t branch;

	if (member == NULL)
		return (struct answer){.status = STATUS_GONE};
	/* A generation means something only in the cluster that it was read from, and only if that was before the prepares (N7). */
	if (router->generation_cluster_ids[home] == NULL ||
		strcmp(router->generation_cluster_ids[home], member->cluster_id) != 0)
		router->generations[home] = 0;
	router->generation_cluster_ids[home] = member->cluster_id;
	attempt->name = text_of_number("", unique_number());
	answer = prepare_others(attempt);
	if (answer.status == STATUS_DONE)
	{
		answer = decide(attempt, router->generations[home]);
		if (answer.shard != NULL)
			router->generations[home] = row_revision(answer.shard, SHARD_GENERATION);
	}
	branch = answer.status != STATUS_DONE ? SHARD_ABORTED : answer.succeeded ? BRANCH_THEN : BRANCH_ELSE;
	if (answer.status != STATUS_LOST || planted == BUG_abort_when_unknown)
		finish_others(attempt, branch);
	if (answer.status == STATUS_DONE)
	{
		counts.across++;
		answer.details =
			shard_merge_details(attempt->command->operations, attempt->command->n, answer.succeeded,
								answer.details, shard_written(&attempt->votes.answers[branch]));
	}
	return answer;
}

/* The first execution of a repeated command may have been a decision, however the retry was split. */
static struct result result_of(const struct command *command, const struct answer *answer)
{
	struct shard_text details = answer->details;
	struct shard_text answers;

	if (answer->status == STATUS_GIVEN_UP)
		return (struct result){.branch = NOT_APPLIED};
	if (answer->status == STATUS_REPEATED && shard_find_answers(details, &answers))
		details = shard_merge_details(command->operations, command->n, answer->succeeded, details, answers);
	return result_of_details(command, answer->succeeded, details);
}

static struct answer try_command(struct router *router, struct attempt *attempt)
{
	const struct command *command = attempt->command;
	struct shard_part *parts = attempt->split.parts;

	if (planted == BUG_any_home && attempt->split.n_parts > 1 && random_below(2) == 0)
	{
		struct shard_part home = parts[0];

		parts[0] = parts[1];
		parts[1] = home;
	}
	attempt->refused_keys = keys_of_part(&parts[0]);
	if (attempt->split.n_parts > 1)
		return commit_across(router, attempt);
	return call_one(
		call_for(attempt, &parts[0],
				 encode_command(command->operations, command->n, attempt->transaction->request_id)));
}

enum status route_command(struct router *router, const struct command *command,
						  const struct transaction *transaction, struct result *result)
{
	for (int tries = 0; tries < TRIES; tries++)
	{
		struct attempt attempt = {.command = command, .transaction = transaction};
		struct answer answer;

		if (shard_split_command(&router->map, command->operations, command->n, &attempt.split) != SPLIT_DONE)
			return STATUS_BUSY;
		answer = try_command(router, &attempt);
		if (answer.status == STATUS_LOST)
			return STATUS_LOST;
		if (answer.status == STATUS_DONE || answer.status == STATUS_REPEATED ||
			answer.status == STATUS_GIVEN_UP)
		{
			*result = result_of(command, &answer);
			return STATUS_DONE;
		}
		recover(router, &answer, attempt.refused_keys);
	}
	return STATUS_BUSY;
}

/* ---------------------------------------------------------------- giving up */

/* A fence may have been imported from a shard that never had the result, so its own kind proves nothing (O5). */
static bool may_have_expired(const struct shard *shard, int id)
{
	const struct request *fence = find_request(shard, id);

	if (planted == BUG_old_fence_trusted)
		return fence == NULL || fence->remembered.kind != REMEMBERED_GIVEN_UP;
	return shard->has_expired_ids && planted != BUG_expiry_ignored;
}

/* Returns a shard's answer with the result, or else STATUS_GIVEN_UP for "not applied" and STATUS_LOST for "unknown". */
static struct answer fence_all(const struct shard_directory *directory, int id)
{
	enum status status = STATUS_GIVEN_UP;

	for (uint32_t i = 0; i < directory->n_members; i++)
	{
		struct answer answer;

		maybe_stall();
		answer = call_one((struct call){.shard = shard_number(directory->members[i].name), .fenced_id = id});
		if (answer.status == STATUS_REPEATED)
			return answer;
		if (answer.shard == NULL || may_have_expired(answer.shard, id))
			status = STATUS_LOST;
	}
	return (struct answer){.status = status};
}

/* paxos_outcome(id, give_up => true).  If shards came or went meanwhile, the result may have moved past the fences (N13). */
enum status route_give_up(const struct transaction *transaction, struct result *result)
{
	const struct shard_directory *asked;
	struct command command;
	struct answer answer;

	do
	{
		asked = known_directory();
		answer = fence_all(asked, transaction->request_id);
		if (answer.status == STATUS_REPEATED || planted == BUG_shards_listed_once)
			break;
		if (read_directory() == NULL)
			return STATUS_LOST;
	} while (asked->version != known_directory()->version);
	if (answer.status == STATUS_LOST)
		return STATUS_LOST;
	transaction_command(transaction, &command);
	*result = result_of(&command, &answer);
	return STATUS_DONE;
}

/* ---------------------------------------------------------------- reads */

/* Reduces the keys to the leading ones that have one partition and one owner, and returns their span. */
static struct shard_span leading_span(const struct shard_map *map, unsigned *keys)
{
	int first = LOWEST(*keys);
	struct shard_span span = span_of_key(first);
	int end = first + 1;

	while ((*keys & BIT(end)) != 0 && end != options.second_partition &&
		   owner_of(map, end) == owner_of(map, first))
		end++;
	*keys = BIT(end) - BIT(first);
	span.is_key = end == first + 1;
	if (!span.is_key && end < options.n_keys && end != options.second_partition)
		span.end = span_of_key(end).start;
	return span;
}

/* "met" is the snapshot in which the read was first refused; only a planted bug looks at it. */
static enum status guard_read(const struct shard *snapshot, const struct shard_span *span,
							  bool skips_ownership, const struct shard *met)
{
	struct shard_holdings holdings = holdings_of(snapshot);
	struct shard_intent *intents = shard_alloc(holdings.n_intents * sizeof(*intents));
	enum shard_verdict verdict;

	holdings.intents = intents;
	holdings.n_intents = 0;
	for (int i = 0; i < snapshot->n_intents && planted != BUG_reads_pass_intents; i++)
		if (planted != BUG_reads_wait_once || met == NULL ||
			find_intent(met, snapshot->intents[i].key) != NULL)
			intents[holdings.n_intents++] = snapshot->intents[i].held;
	if (skips_ownership)
		holdings.own = (struct shard_map){.first_shard = snapshot->name};
	verdict = shard_guard_read(&holdings, span);
	return verdict == SHARD_DONE ? STATUS_DONE : verdict == SHARD_BUSY ? STATUS_BUSY : STATUS_NOT_HERE;
}

/* Ownership and intents are checked in the snapshot of the rows (N2).  A read that keeps meeting intents pauses prepares (N3). */
const struct shard *route_read(struct router *router, unsigned *keys)
{
	struct answer answer = {.status = STATUS_LOST};
	const struct shard *met = NULL;
	unsigned wanted = *keys;
	int paused = NOBODY;

	for (int tries = 0; tries < TRIES && answer.status != STATUS_DONE; tries++)
	{
		int shard = owner_of(&router->map, LOWEST(*keys = wanted));
		struct shard_span span = leading_span(&router->map, keys);
		bool skips_ownership =
			planted == BUG_reads_checked_at_origin && (*keys & ~shards[shard].owned_keys) == 0;

		answer = call_one((struct call){.shard = shard});
		if (answer.status == STATUS_DONE)
			answer.status = guard_read(answer.shard, &span, skips_ownership, met);
		if (answer.status != STATUS_LOST && (met == NULL || answer.status != STATUS_BUSY))
			met = answer.status == STATUS_BUSY ? answer.shard : NULL;
		if (answer.status == STATUS_BUSY && tries >= 3 && paused == NOBODY)
			(void) submit_one(paused = shard, shard_row_put(SHARD_PAUSE, shard_text_of("")));
		if (answer.status == STATUS_BUSY && options.theme == THEME_SLOW_READS)
			sleep_for(random_below(150));
		if (answer.status != STATUS_DONE && answer.status != STATUS_LOST)
			recover(router, &answer, *keys);
	}
	if (paused != NOBODY)
		(void) submit_one(paused, shard_row_operation(OPERATION_DELETE, SHARD_PAUSE));
	return answer.status == STATUS_DONE ? answer.shard : NULL;
}

const struct shard *route_watch(struct router *router, int key)
{
	struct answer answer = call_one((struct call){.shard = owner_of(&router->map, key)});

	if (answer.status == STATUS_DONE && (answer.shard->owned_keys & BIT(key)) == 0)
		answer.status = STATUS_NOT_HERE;
	if (answer.status == STATUS_DONE)
		return answer.shard;
	recover(router, &answer, BIT(key));
	return NULL;
}
