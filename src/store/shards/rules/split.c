/*
 * split.c - the commands of a transaction across shards (N4 to N7).
 */
#include "store/shards/rules/split.h"

#include "base/bytes.h"
#include "libs/command/condition.h"
#include "store/shards/rules/guard.h"
#include "store/shards/rules/rows.h"

/* The model in test/sim/shards can lower this limit. */
#ifndef HOME_OPERATIONS_MAX
#define HOME_OPERATIONS_MAX (COMMAND_OPERATIONS_MAX - DECISION_OWN_OPERATIONS)
#endif
#define ANSWERS_BYTES_MAX (2 * REMEMBERED_DETAILS_MAX)

/* ---------------------------------------------------------------- splitting */

static bool attaches_foreign_key(const struct shard_map *map, const struct operation *operation)
{
	struct operation attached;
	struct shard_span span;

	if (!operation_type(operation)->stores || !shard_attached_key(operation, &attached))
		return false;
	span = shard_span_of_operation(&attached);
	return !shard_map_owns_all(map, map->first_shard, &span);
}

static uint32_t part_of(struct shard_split *split, const char *shard)
{
	for (uint32_t i = 0; i < split->n_parts; i++)
		if (strcmp(split->parts[i].shard, shard) == 0)
			return i;
	split->parts[split->n_parts] = (struct shard_part){.shard = shard};
	return split->n_parts++;
}

static void fill_parts(struct shard_split *split, const struct operation *operations, const uint8_t *parts,
					   uint32_t n)
{
	for (uint32_t i = 0; i < split->n_parts; i++)
	{
		struct shard_part *part = &split->parts[i];

		part->operations = shard_alloc(part->n * sizeof(*part->operations));
		part->positions = shard_alloc(part->n * sizeof(*part->positions));
		part->n = 0;
	}
	for (uint32_t i = 0; i < n; i++)
	{
		struct shard_part *part = &split->parts[parts[i]];

		part->operations[part->n] = operations[i];
		part->positions[part->n++] = i;
	}
}

static bool have_same_key(const struct operation *a, const struct operation *b)
{
	return operation_covers_key(a, b->partition, b->partition_length, b->key, b->key_length);
}

/*
 * N5: makes room in the decision by moving a few keys to a part that the home prepares like any other shard.  The smallest key stays,
 * because the request ID is remembered under it.  Nothing moves if a key is attached to a lease, which needs both rows in one command.
 */
static void relieve_home(struct shard_split *split, const struct operation *operations, uint8_t *parts,
						 uint32_t n, const struct operation *smallest)
{
	struct shard_part *home = &split->parts[0];
	struct shard_part excess = {.shard = home->shard};
	struct operation attached;

	for (uint32_t i = 0; i < n; i++)
		if (operation_type(&operations[i])->stores && shard_attached_key(&operations[i], &attached))
			return;
	for (uint32_t i = 0; i < n && home->n > HOME_OPERATIONS_MAX; i++)
	{
		if (parts[i] != 0 || !operation_has_owner(&operations[i]) || have_same_key(&operations[i], smallest))
			continue;
		for (uint32_t j = i; j < n; j++)
			if (operation_has_owner(&operations[j]) && have_same_key(&operations[i], &operations[j]))
			{
				parts[j] = (uint8_t) split->n_parts;
				home->n--;
				excess.n++;
			}
	}
	/* The other shards have so few operations that there is room for another part. */
	if (excess.n > 0)
		split->parts[split->n_parts++] = excess;
}

enum shard_split_result shard_split_command(const struct shard_map *map, const struct operation *operations,
											uint32_t n, struct shard_split *split)
{
	uint8_t *parts = shard_alloc(n);
	struct operation smallest = {0};
	struct shard_span span;
	bool deletes_range = false;

	for (uint32_t i = 0; i < n; i++)
		shard_note_smallest(&smallest, &operations[i]);
	span = shard_span_of_operation(&smallest);
	split->n_parts = 0;
	(void) part_of(split, shard_map_find(map, &span).owner); /* N5 */
	for (uint32_t i = 0; i < n; i++)
	{
		if (operation_has_owner(&operations[i]))
		{
			const char *owner;

			span = shard_span_of_operation(&operations[i]);
			if ((owner = shard_map_owner(map, &span, NULL)) == NULL)
				return SPLIT_RANGE_ACROSS;
			if (attaches_foreign_key(map, &operations[i]))
				return SPLIT_LEASED_KEY;
			deletes_range |= !span.is_key;
			parts[i] = (uint8_t) part_of(split, owner);
		}
		split->parts[parts[i]].n++;
	}
	if (split->n_parts > 1 && !deletes_range && split->parts[0].n > HOME_OPERATIONS_MAX &&
		n <= COMMAND_OPERATIONS_MAX)
		relieve_home(split, operations, parts, n, &smallest);
	fill_parts(split, operations, parts, n);
	return deletes_range && split->n_parts > 1 ? SPLIT_RANGE_ACROSS : SPLIT_DONE;
}

/* ---------------------------------------------------------------- preparing and finishing */

static const char *key_of(const char *prefix, const char *attempt)
{
	struct shard_writer key = {0};

	shard_write_bytes(&key, prefix, strlen(prefix));
	shard_write_bytes(&key, attempt, strlen(attempt));
	return key.data;
}

/* Returns the distinct keys whose rows the part's outcome depends on, sorted. */
static struct shard_held_key *keys_to_read(const struct shard_part *part, uint32_t *n_keys)
{
	struct shard_held_key *keys = shard_alloc(part->n * sizeof(*keys));
	uint32_t n = 0;

	for (uint32_t i = 0; i < part->n; i++)
	{
		struct shard_span span = shard_span_of_operation(&part->operations[i]);

		if (!operation_overwrites(&part->operations[i]) ||
			part->operations[i].precondition != PRECONDITION_NONE)
			keys[n++] = (struct shard_held_key){.partition = span.partition, .key = span.start};
	}
	shard_sort_keys(keys, n);
	*n_keys = 0;
	for (uint32_t i = 0; i < n; i++)
		if (i == 0 || shard_text_compare(keys[i].key, keys[*n_keys - 1].key) != 0 ||
			shard_text_compare(keys[i].partition, keys[*n_keys - 1].partition) != 0)
			keys[(*n_keys)++] = keys[i];
	return keys;
}

struct operation *shard_prepare_command(const struct shard_part *part, const char *attempt, const char *home,
										uint32_t *n)
{
	const struct shard_held_key *keys = keys_to_read(part, n);
	struct operation *operations = shard_alloc((*n + PREPARE_OWN_OPERATIONS) * sizeof(*operations));
	struct operation prepare = shard_row_operation(OPERATION_PREPARE, key_of(SHARD_INTENT, attempt));
	size_t size = command_size(0, part->operations, part->n);
	uint8_t *encoded = shard_alloc(size);

	for (uint32_t i = 0; i < *n; i++)
	{
		struct shard_span span = shard_span_of_key(keys[i].partition, keys[i].key);

		operations[i] = shard_span_operation(OPERATION_GET, &span);
	}
	command_encode(encoded, 0, 0, 0, "", 0, part->operations, part->n);
	prepare.value_kind = VALUE_BYTES;
	prepare.value = (const char *) encoded;
	prepare.value_length = (uint32_t) size;
	prepare.operand = home;
	prepare.operand_length = (uint32_t) strlen(home);
	operations[(*n)++] = shard_row_require(SHARD_PAUSE, 0);
	operations[(*n)++] = shard_row_require(SHARD_HOLD_PREPARES, 0);
	operations[(*n)++] = prepare;
	return operations;
}

struct operation shard_finish_operation(const char *attempt, uint8_t branch)
{
	struct operation finish = shard_row_operation(OPERATION_FINISH, key_of(SHARD_INTENT, attempt));

	finish.operand = memcpy(shard_alloc(1), &branch, 1);
	finish.operand_length = 1;
	return finish;
}

/* ---------------------------------------------------------------- evaluating a prepared part */

struct known_rows
{
	const struct shard_held_key *keys;
	struct key_state *rows;
	uint32_t n;
};

/* A key that is only overwritten was not read.  It gets the spare row after the last. */
static struct key_state *row_of(const struct known_rows *known, const struct operation *operation)
{
	struct shard_span span = shard_span_of_operation(operation);
	uint32_t i = shard_search_keys(known->keys, known->n, &span);

	return &known->rows[i < known->n &&
								shard_span_contains(&span, known->keys[i].partition, known->keys[i].key)
							? i
							: known->n];
}

static void write_answer(struct shard_writer *answers, uint32_t position,
						 const struct operation_result *result)
{
	uint8_t head[SHARD_POSITION_BYTES + RESULT_DETAIL_BYTES];

	put_u32(head, position);
	result_encode(head + SHARD_POSITION_BYTES, result);
	shard_write_bytes(answers, head, sizeof(head));
	if (result->row.exists)
		shard_write_bytes(answers, result->row.value, result->row.value_length);
}

/* Only the home knows which branch is taken, and whether the command is a retry, so the failure has to happen there. */
static struct operation *failure_for_home(const struct operation *failed, uint8_t failure, uint8_t branch)
{
	struct shard_span span = shard_span_of_operation(failed);
	struct operation *fail = shard_alloc(sizeof(*fail));

	*fail = shard_span_operation(OPERATION_FAIL, &span);
	fail->branch = branch;
	fail->operand = memcpy(shard_alloc(1), &failure, 1);
	fail->operand_length = 1;
	return fail;
}

/* Runs one branch on a copy of the rows.  What the branch itself writes has no revision until the finish. */
static void run_branch(struct shard_votes *votes, const struct shard_part *part, struct known_rows known,
					   uint8_t branch)
{
	size_t size = (known.n + 1) * sizeof(*known.rows);

	known.rows = memcpy(shard_alloc(size), known.rows, size);
	for (uint32_t i = 0; i < part->n; i++)
	{
		const struct operation *operation = &part->operations[i];
		struct write_context write = {0};
		struct operation_result result;
		enum operation_failure failure;

		if (!operation_is_done(operation, branch == BRANCH_THEN))
			continue;
		if (operation_type(operation)->computes)
			write.buffer = shard_alloc(COMPUTED_VALUE_BYTES);
		failure = evaluate(operation, write, row_of(&known, operation), &result);
		if (failure != FAILURE_NONE && votes->failures[branch] == NULL)
			votes->failures[branch] = failure_for_home(operation, (uint8_t) failure, branch);
		write_answer(&votes->answers[branch], part->positions[i], &result);
	}
}

bool shard_add_vote(struct shard_votes *votes, const struct shard_part *part, struct shard_text details)
{
	struct known_rows known;

	known.keys = keys_to_read(part, &known.n);
	known.rows = shard_alloc((known.n + 1) * sizeof(*known.rows));
	for (uint32_t i = 0, at = 0; i < known.n; i++)
	{
		struct operation_result read;

		if (!result_decode(details.data, details.length, &at, &read))
			return false;
		known.rows[i] = read.row;
	}
	for (uint32_t i = 0; i < part->n; i++)
		votes->has_failed_check |=
			!condition_holds(&part->operations[i], row_of(&known, &part->operations[i]));
	run_branch(votes, part, known, BRANCH_THEN);
	run_branch(votes, part, known, BRANCH_ELSE);
	return true;
}

/* ---------------------------------------------------------------- deciding */

/* A plain batch returns no details.  Giving its decision branches would make its result too large to remember. */
static bool is_plain_batch(const struct shard_split *split)
{
	for (const struct shard_part *part = split->parts; part < split->parts + split->n_parts; part++)
		for (uint32_t i = 0; i < part->n; i++)
			if (!operation_is_plain_write(&part->operations[i]))
				return false;
	return true;
}

static struct operation record_of(const struct shard_split *split, const char *attempt, uint8_t branch)
{
	struct shard_writer value = {0};
	struct operation put;

	shard_write_number(&value, branch == BRANCH_ELSE ? BRANCH_ELSE : BRANCH_THEN);
	for (uint32_t i = 1; i < split->n_parts; i++)
		shard_write_string(&value, split->parts[i].shard);
	put = shard_row_put(key_of(SHARD_RECORD, attempt), shard_written(&value));
	put.branch = branch;
	return put;
}

/* Answers are cut off at a size that apply records as lost, and that shard_rebuild_details() has no use for. */
static struct operation answer_of(const struct shard_votes *votes, const char *digest, uint8_t branch)
{
	struct shard_text answers = shard_written(&votes->answers[branch]);

	return (struct operation){.kind = OPERATION_ANSWER,
							  .branch = branch,
							  .key = digest,
							  .key_length = STATEMENT_DIGEST_BYTES,
							  .value_kind = VALUE_BYTES,
							  .value = answers.data,
							  .value_length =
								  answers.length > ANSWERS_BYTES_MAX ? ANSWERS_BYTES_MAX : answers.length};
}

struct operation *shard_decide_command(const struct shard_split *split, const struct shard_votes *votes,
									   const struct shard_decision *decision, uint32_t *n)
{
	const struct shard_part *home = &split->parts[0];
	struct operation *operations = shard_alloc((home->n + DECISION_OWN_OPERATIONS) * sizeof(*operations));
	bool is_plain = is_plain_batch(split);

	memcpy(operations, home->operations, home->n * sizeof(*operations));
	*n = home->n;
	operations[(*n)++] = shard_row_require(SHARD_GENERATION, decision->generation);
	if (votes->has_failed_check)
	{
		/* Every shard has this row, so the check fails. */
		operations[*n] = shard_row_operation(OPERATION_CHECK, SHARD_SELF);
		operations[(*n)++].precondition = PRECONDITION_ABSENT;
	}
	for (uint8_t branch = BRANCH_ALWAYS; branch <= (uint8_t) BRANCH_ELSE; branch++)
	{
		if ((branch == BRANCH_ALWAYS) != is_plain)
			continue;
		if (votes->failures[branch] != NULL)
			operations[(*n)++] = *votes->failures[branch];
		operations[(*n)++] = record_of(split, decision->attempt, branch);
		if (decision->digest != NULL)
			operations[(*n)++] = answer_of(votes, decision->digest, branch);
	}
	return operations;
}

/* ---------------------------------------------------------------- the result */

bool shard_find_answers(struct shard_text details, struct shard_text *answers)
{
	struct operation_result result;

	for (uint32_t at = 0; result_decode(details.data, details.length, &at, &result);)
		if (operation_types[result.kind].answers && operation_types[result.kind].family == FAMILY_SHARDS)
		{
			*answers = (struct shard_text){result.row.value, result.row.value_length};
			return true;
		}
	return false;
}

/* Takes the first detail off the text.  Its data is NULL if there is no whole one. */
static struct shard_text take_detail(struct shard_text *details)
{
	struct shard_text detail = {details->data, 0};
	struct operation_result result;

	if (!result_decode(details->data, details->length, &detail.length, &result))
		return (struct shard_text){0};
	*details = (struct shard_text){details->data + detail.length, details->length - detail.length};
	return detail;
}

struct shard_text shard_merge_details(const struct operation *operations, uint32_t n, bool succeeded,
									  struct shard_text home_details, struct shard_text answers)
{
	struct shard_text *answered = shard_alloc(n * sizeof(*answered));
	struct shard_writer merged = {0};

	while (answers.length > SHARD_POSITION_BYTES)
	{
		uint32_t position = get_u32((const uint8_t *) answers.data);
		struct shard_text detail;

		answers =
			(struct shard_text){answers.data + SHARD_POSITION_BYTES, answers.length - SHARD_POSITION_BYTES};
		detail = take_detail(&answers);
		if (position < n)
			answered[position] = detail;
	}
	for (uint32_t i = 0; i < n; i++)
	{
		struct shard_text detail = answered[i];

		if (!operation_is_done(&operations[i], succeeded))
			continue;
		if (detail.data == NULL)
			detail = take_detail(&home_details);
		shard_write_bytes(&merged, detail.data, detail.length);
	}
	return shard_written(&merged);
}
