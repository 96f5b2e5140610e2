/*
 * commit.c - coordinates one attempt of a transaction across shards: prepare, decide, finish (N4 to N8).
 *
 * The coordinator's work after the prepares only saves time.  Wherever it stops, the workers settle the attempt (settle.c).
 */
#include "postgres.h"

#include "store/shards/request_id.h"
#include "store/shards/route.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"

#define PREPARE_MIN_MS 500

typedef struct Attempt
{
	ShardState *state;
	const Command *command;
	const struct shard_split *split;
	const char *name;
	uint64 deadline;
	bool is_read;
	struct shard_votes votes;
	ShardCall *prepares; /* one for each part but the home's */
	int n_prepares;
	bool has_sent_decision;
	const ShardCall *over_quota; /* a prepare that a quota has refused, if the command has a request ID */
} Attempt;

static const struct shard_member *shard_of_part(const Attempt *attempt, uint32 part)
{
	return shard_directory_member(attempt->state->directory, attempt->split->parts[part].shard);
}

static uint64 *cached_generation(const Attempt *attempt)
{
	return &attempt->state->generations[shard_directory_index(attempt->state->directory,
															  attempt->split->parts[0].shard)];
}

/* N7: any value that was read before the prepares is safe.  An outdated one costs a retry. */
static uint64 generation_of_home(const Attempt *attempt)
{
	uint64 *cached = cached_generation(attempt);

	if (*cached == 0)
		*cached = 1 + shard_rows_find(shard_fetch_rows(shard_of_part(attempt, 0), SHARD_GENERATION).rows,
									  SHARD_GENERATION)
						  .revision;
	return *cached - 1;
}

static void finish(const Attempt *attempt, uint8 branch)
{
	struct operation operation = shard_finish_operation(attempt->name, branch);

	for (int i = 0; i < attempt->n_prepares; i++)
	{
		ShardCall call;

		if (attempt->prepares[i].status != CALL_ANSWERED && attempt->prepares[i].status != CALL_LOST)
			continue;
		call = shard_submit_call(attempt->prepares[i].shard,
								 &(Command){.operations = &operation, .n_operations = 1}, EFFECT_INTERNAL);
		shard_post_call(&call);
	}
}

pg_noreturn static void refuse_large_result(const ShardCall *call)
{
	ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
					errmsg("the keys of a transaction across shards have too much data"),
					errdetail("In shard \"%s\", the values that it reads, checks or deletes exceed %u MB. "
							  "Nothing was changed.",
							  call->shard->name, RESULT_DETAILS_MAX >> 20),
					errhint("Split it into smaller transactions.")));
}

/* "n_own" of the command's operations are those that the protocol adds. */
static void check_operation_count(const char *shard, const Command *command, uint32 n_own)
{
	if (command->n_operations > COMMAND_OPERATIONS_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
						errmsg("too many operations in one transaction across shards"),
						errdetail("Shard \"%s\" has %u of them, and the limit is %u. Nothing was changed.",
								  shard, command->n_operations - n_own, COMMAND_OPERATIONS_MAX - n_own),
						errhint("Split it into smaller transactions.")));
}

/* The other cause of a lost result, a restart of the apply worker, is worth another attempt. */
static bool has_too_large_result(const ShardCall *call)
{
	return shard_result_is_lost(call) && call->is_result_too_large;
}

/* ---------------------------------------------------------------- preparing */

/*
 * Even this shard's part goes over a link, so that it runs in parallel, and a cancel is not taken for a late one (W19).  A prepare
 * that times out holds its keys until the workers settle it, so a very short paxoskv.commit_timeout does not apply to it.
 */
static void send_prepares(Attempt *attempt)
{
	int n = (int) attempt->split->n_parts - 1;

	attempt->prepares = palloc(n * sizeof(ShardCall));
	for (int i = 0; i < n; i++)
	{
		const struct shard_part *part = &attempt->split->parts[i + 1];
		Command command = {.checked = attempt->command->checked != NULL ? part->operations : NULL,
						   .n_checked = part->n};

		command.operations =
			shard_prepare_command(part, attempt->name, attempt->split->parts[0].shard, &command.n_operations);
		check_operation_count(part->shard, &command, PREPARE_OWN_OPERATIONS);
		attempt->prepares[i] =
			shard_submit_call(shard_of_part(attempt, (uint32) i + 1), &command, EFFECT_INTERNAL);
		attempt->prepares[i].deadline = Max(attempt->deadline, clock_ms() + PREPARE_MIN_MS);
		if (attempt->command->request_id_length > 0)
			attempt->prepares[i].request_id =
				pnstrdup(attempt->command->request_id, attempt->command->request_id_length);
	}
	attempt->n_prepares = n;
	shard_try_calls(attempt->prepares, n);
}

/* A shard that has refused is marked as unreached, because it has no intent to abort. */
static enum shard_verdict count_vote(Attempt *attempt, int index)
{
	const struct shard_part *part = &attempt->split->parts[index + 1];
	ShardCall *call = &attempt->prepares[index];
	ClientResult result = shard_submit_result(&call->reply);

	if (result.verdict == SHARD_NOT_HERE)
		shard_learn_command(part->shard, &call->reply, part->operations, part->n);
	if (result.verdict != SHARD_DONE)
		call->status = CALL_UNREACHED;
	else
		call->reply.failed |= !shard_add_vote(&attempt->votes, part,
											  (struct shard_text){result.details, result.details_length});
	shard_check_message(&call->reply);
	return result.verdict == SHARD_REQUIRED ? SHARD_BUSY : (enum shard_verdict) result.verdict;
}

/*
 * Returns SHARD_DONE if all parts are prepared, except for those that have set attempt->over_quota.  Without a decision, nothing can
 * take effect, even after a lost answer (N6).
 */
static enum shard_verdict prepare(Attempt *attempt)
{
	enum shard_verdict verdict = SHARD_DONE;
	const ShardCall *failed = NULL;

	send_prepares(attempt);
	for (int i = 0; i < attempt->n_prepares; i++)
	{
		ShardCallStatus status = attempt->prepares[i].status;
		enum shard_verdict vote = status == CALL_ANSWERED ? count_vote(attempt, i) : SHARD_BUSY;

		if (status == CALL_REJECTED && attempt->command->request_id_length > 0 &&
			attempt->prepares[i].sqlstate == ERRCODE_CONFIGURATION_LIMIT_EXCEEDED)
		{
			attempt->over_quota = &attempt->prepares[i];
			continue;
		}
		if (status == CALL_UNREACHED || status == CALL_REJECTED ||
			has_too_large_result(&attempt->prepares[i]))
			failed = &attempt->prepares[i];
		if (vote != SHARD_DONE)
			verdict = vote;
	}
	if (failed != NULL && failed->status == CALL_LOST)
		refuse_large_result(failed);
	if (failed != NULL)
		shard_raise_failure(failed);
	return verdict;
}

/* ---------------------------------------------------------------- deciding */

/* A read is retried if its decision is lost, and aborting it is always safe. */
static ClientResult send_decision(const Attempt *attempt, const struct shard_decision *decision)
{
	const struct shard_part *home = &attempt->split->parts[0];
	Command command = *attempt->command;
	ClientResult result;
	ShardCall call;

	command.operations =
		shard_decide_command(attempt->split, &attempt->votes, decision, &command.n_operations);
	check_operation_count(home->shard, &command, command.n_operations - home->n);
	command.n_checked = home->n;
	call = shard_submit_call(shard_of_part(attempt, 0), &command,
							 attempt->is_read ? EFFECT_INTERNAL : EFFECT_WRITE);
	call.needs_link = attempt->is_read;
	call.deadline = attempt->deadline;
	if (!shard_try_call(&call))
	{
		if (attempt->is_read && has_too_large_result(&call))
			refuse_large_result(&call);
		if (!attempt->is_read || call.status != CALL_LOST)
			shard_raise_failure(&call);
		return (ClientResult){.verdict = SHARD_BUSY};
	}
	result = shard_submit_result(&call.reply);
	if (result.verdict == SHARD_DONE && call.address != NULL && !attempt->is_read)
		command_note_forwarded();
	if (result.verdict == SHARD_NOT_HERE)
		shard_learn_command(home->shard, &call.reply, home->operations, home->n);
	if (result.verdict == SHARD_REQUIRED)
		*cached_generation(attempt) = 0;
	return result;
}

/*
 * N6: the intents may be aborted only if the decision certainly had no effect.  Any error but 40003 says so, unless it came after
 * the decision was applied, which the count of applied commands shows.  Errors of other classes are left to the workers, too.
 */
static bool is_refusal(int sqlstate)
{
	return sqlstate == ERRCODE_INSUFFICIENT_RESOURCES || sqlstate == ERRCODE_CONFIGURATION_LIMIT_EXCEEDED ||
		   sqlstate == ERRCODE_INSUFFICIENT_PRIVILEGE || sqlstate == ERRCODE_INVALID_PARAMETER_VALUE ||
		   sqlstate == ERRCODE_INVALID_TEXT_REPRESENTATION ||
		   sqlstate == ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE ||
		   sqlstate == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE ||
		   sqlstate == ERRCODE_PROGRAM_LIMIT_EXCEEDED || sqlstate == ERRCODE_REQUEST_ID_EXPIRED;
}

/*
 * O2: a retry gets its first result even if a quota would refuse it now, and only the home remembers that result.  A node looks up
 * the request ID before it submits a command, so this lets the home's node catch up, and sends it a decision that apply is certain to
 * refuse.  Every participant has checked the caller's privileges by now, which matters because the result can contain its values.
 */
static ClientResult repeat_or_refuse(const Attempt *attempt, struct shard_decision decision)
{
	ClientResult result;

	decision.generation = SHARD_REVISION_MAX;
	(void) shard_fetch_rows(shard_of_part(attempt, 0), SHARD_GENERATION);
	result = send_decision(attempt, &decision);
	if (result.verdict == SHARD_REQUIRED)
		shard_raise_failure(attempt->over_quota);
	return result;
}

static ClientResult prepare_and_decide(Attempt *attempt, const struct shard_decision *decision)
{
	enum shard_verdict verdict = prepare(attempt);

	if (verdict != SHARD_DONE)
		return (ClientResult){.verdict = (uint8) verdict};
	if (attempt->over_quota != NULL)
		return repeat_or_refuse(attempt, *decision);
	injection_point("prepared");
	attempt->has_sent_decision = true;
	return send_decision(attempt, decision);
}

/* An error releases the keys at once if that is safe.  Otherwise a client that cancels its calls could stall all others. */
static pg_noinline void run_attempt(Attempt *attempt, const struct shard_decision *decision,
									ClientResult *result)
{
	MemoryContext context = CurrentMemoryContext;
	uint64 applied = client_commands_applied();

	PG_TRY();
	{
		*result = prepare_and_decide(attempt, decision);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		if (attempt->is_read || !attempt->has_sent_decision ||
			(is_refusal(geterrcode()) && client_commands_applied() == applied))
			finish(attempt, SHARD_ABORTED);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/* The digest is that of the whole command, so that a retry is recognized however its keys are spread by then (N13). */
static const char *digest_of(const Command *command)
{
	struct paxos_entry entry = command_as_entry(command);
	uint8 *digest = palloc(STATEMENT_DIGEST_BYTES);

	state_hash_to_bytes(command_digest(&entry), digest);
	return command->request_id_length > 0 ? (const char *) digest : NULL;
}

ClientResult shard_commit_across(ShardState *state, const Command *command, const struct shard_split *split,
								 uint64 deadline, bool is_read)
{
	Attempt attempt = {.state = state,
					   .command = command,
					   .split = split,
					   .name = shard_random_name(),
					   .deadline = deadline,
					   .is_read = is_read};
	struct shard_decision decision = {.attempt = attempt.name, .digest = is_read ? NULL : digest_of(command)};
	ClientResult result = {0};
	struct shard_text details;
	uint8 branch;

	decision.generation = generation_of_home(&attempt);
	run_attempt(&attempt, &decision, &result);
	if (result.verdict != SHARD_DONE || result.is_repeated)
	{
		finish(&attempt, SHARD_ABORTED);
		return result;
	}
	injection_point("decided");
	branch = result.succeeded ? BRANCH_THEN : BRANCH_ELSE;
	finish(&attempt, branch);
	shards_count(COUNT_CROSS_SHARD);
	details = shard_merge_details(command->operations, command->n_operations, result.succeeded,
								  (struct shard_text){result.details, result.details_length},
								  shard_written(&attempt.votes.answers[branch]));
	return (ClientResult){
		.succeeded = result.succeeded, .details = details.data, .details_length = details.length};
}
