/*
 * test_shard_split.c - a command that is split, prepared, decided and finished does what it would do in a single store.
 */
#include "base/bytes.h"
#include "libs/command/condition.h"
#include "shard_host.h"
#include "store/shards/rules/rows.h"
#include "store/shards/rules/split.h"
#include "unit.h"

#define KEYS 6
#define OPERATIONS_MAX 10

static const char *const keys[KEYS] = {"a", "b", "c", "d", "e", "f"};
static const char *const values[] = {"", "x", "yy"};
static const char *const names[] = {"a", "b", "c"};

/* Each key has one owner, so one array serves all shards. */
struct store
{
	struct key_state rows[KEYS];
};

struct outcome
{
	bool succeeded;
	struct shard_text details;
	uint8_t recorded_branch;
};

/* ---------------------------------------------------------------- a single store */

static bool is_on_keys(const struct operation *operation)
{
	return operation->partition_length == 1;
}

/* A row's time is ten times its revision here. */
static void write_detail(struct shard_writer *details, uint8_t kind, uint64_t count, struct key_state row)
{
	uint8_t head[RESULT_DETAIL_BYTES] = {kind};

	put_u64(head + 1, count);
	put_u64(head + 9, row.revision);
	put_u64(head + 17, row.create_revision);
	put_u64(head + 25, row.revision * 10);
	put_u32(head + 33, row.value_length);
	shard_write_bytes(details, head, sizeof(head));
	shard_write_bytes(details, row.value, row.value_length);
}

/* New revisions are 0, which is what a transaction across shards reports for the rows that it has written itself. */
static struct outcome run_branch(struct store *store, const struct operation *operations, uint32_t n,
								 bool succeeded)
{
	struct outcome outcome = {.succeeded = succeeded};
	struct shard_writer details = {0};

	for (const struct operation *operation = operations; operation < operations + n; operation++)
	{
		struct key_state none = {0};
		struct key_state *row = is_on_keys(operation) ? &store->rows[operation->key[0] - 'a'] : &none;
		struct key_state written = {true, 0,  row->create_revision, operation->value, operation->value_length,
									0,    {0}};

		if (!operation_is_done(operation, succeeded) || operation->kind == OPERATION_PREPARE)
			continue;
		write_detail(&details, operation->kind, operation->kind != OPERATION_PUT && row->exists,
					 operation->kind == OPERATION_GET      ? *row
					 : operation->kind == OPERATION_ANSWER ? written
														   : none);
		if (operation->kind == OPERATION_PUT && !is_on_keys(operation))
			outcome.recorded_branch = (uint8_t) (operation->value[0] - '0');
		else if (operation->kind == OPERATION_PUT || operation->kind == OPERATION_DELETE)
			*row = operation->kind == OPERATION_PUT ? written : none;
	}
	outcome.details = shard_written(&details);
	return outcome;
}

static struct outcome run(struct store *store, const struct operation *operations, uint32_t n)
{
	static const struct key_state self = {.exists = true};
	bool succeeded = true;

	for (const struct operation *operation = operations; operation < operations + n; operation++)
		if (operation->kind != OPERATION_REQUIRE)
			succeeded &= condition_holds(
				operation, is_on_keys(operation) ? &store->rows[operation->key[0] - 'a'] : &self);
	return run_branch(store, operations, n, succeeded);
}

static bool is_same_store(const struct store *a, const struct store *b)
{
	for (int key = 0; key < KEYS; key++)
		if (a->rows[key].exists != b->rows[key].exists || a->rows[key].revision != b->rows[key].revision ||
			a->rows[key].value != b->rows[key].value)
			return false;
	return true;
}

/* ---------------------------------------------------------------- random commands */

static struct operation operation_on(enum operation_kind kind, const char *partition, const char *key,
									 const char *value)
{
	struct shard_span span = range_of(partition, key, value);

	return shard_span_operation(kind, &span);
}

static void add_precondition(struct operation *operation)
{
	enum operation_comparison comparison = COMPARE_EQUAL + random_below(4);
	const char *value = values[random_below(3)];
	char *operand = shard_alloc(PRECONDITION_NUMBER_BYTES);

	operation->precondition = (uint8_t) (PRECONDITION_ABSENT + random_below(5));
	if (operation->precondition == PRECONDITION_VALUE)
		condition_set_value(operation, comparison, value, (uint32_t) strlen(value), operand);
	else if (operation->precondition > PRECONDITION_VALUE)
		condition_set_number(operation, operation->precondition, comparison, random_below(5), operand);
}

static struct operation random_operation(void)
{
	static const enum operation_kind kinds[] = {OPERATION_PUT, OPERATION_PUT,    OPERATION_GET,
												OPERATION_GET, OPERATION_DELETE, OPERATION_CHECK};
	enum operation_kind kind = kinds[random_below(6)];
	struct operation operation = operation_on(kind, "p", keys[random_below(KEYS)],
											  kind == OPERATION_PUT ? values[random_below(3)] : NULL);

	if (kind == OPERATION_CHECK || (kind != OPERATION_GET && random_below(10) == 0))
		add_precondition(&operation);
	else
		operation.branch = (uint8_t) random_below(3);
	return operation;
}

static void draw_store(struct store *store, struct shard_map *map)
{
	*store = (struct store){0};
	*map = (struct shard_map){.first_shard = "a"};
	for (int key = 0; key < KEYS; key++)
	{
		struct shard_span from_here = range_of("p", keys[key], NULL);
		const char *value = values[random_below(3)];

		shard_map_assign(map, &from_here, names[random_below(3)], 0);
		if (random_below(3) > 0)
			store->rows[key] = (struct key_state){
				true, 2 + random_below(3), 1 + random_below(2), value, (uint32_t) strlen(value), 0, {0}};
	}
}

/* ---------------------------------------------------------------- across shards */

static struct
{
	uint32_t across, failed_checks;
	uint32_t invalid_entries, wrong_digests, wrong_homes, wrong_branches, wrong_rows, wrong_details,
		wrong_retries;
} tally;

static struct paxos_entry encode_checked(const struct operation *operations, uint32_t n)
{
	size_t size = command_size(2, operations, n);
	uint8_t *bytes = shard_alloc(size);
	struct paxos_entry entry = {bytes, (uint32_t) size};
	const char *what;

	command_encode(bytes, 1, 0, 0, "id", 2, operations, n);
	entry_set_number(bytes, 1, 1);
	tally.invalid_entries += entry_check(&entry, &what) != DECODE_OK;
	return entry;
}

static struct outcome run_across(struct store *store, const struct shard_split *split,
								 struct shard_votes *votes, const struct paxos_entry *whole)
{
	uint8_t digests[2][STATEMENT_DIGEST_BYTES];
	struct shard_decision decision = {"attempt", 7, (const char *) digests[0]};
	const struct operation *operations;
	struct paxos_entry entry;
	struct outcome outcome;
	uint32_t n;

	for (const struct shard_part *part = split->parts + 1; part < split->parts + split->n_parts; part++)
	{
		operations = shard_prepare_command(part, "attempt", split->parts[0].shard, &n);
		(void) encode_checked(operations, n);
		tally.wrong_details += !shard_add_vote(votes, part, run(store, operations, n).details);
	}
	state_hash_to_bytes(command_digest(whole), digests[0]);
	operations = shard_decide_command(split, votes, &decision, &n);
	entry = encode_checked(operations, n);
	state_hash_to_bytes(command_digest(&entry), digests[1]);
	tally.wrong_digests += memcmp(digests[0], digests[1], STATEMENT_DIGEST_BYTES) != 0;
	outcome = run(store, operations, n);
	for (const struct shard_part *part = split->parts + 1; part < split->parts + split->n_parts; part++)
		(void) run_branch(store, part->operations, part->n, outcome.recorded_branch == BRANCH_THEN);
	return outcome;
}

/* A batch of plain puts has no details. */
static bool has_details(const struct operation *operations, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++)
		if (operations[i].kind == OPERATION_GET || operations[i].branch != BRANCH_ALWAYS)
			return true;
	return false;
}

static void compare_one_command(void)
{
	struct operation operations[OPERATIONS_MAX];
	uint32_t n = 2 + random_below(OPERATIONS_MAX - 1);
	struct shard_span smallest = key_of("p", "z");
	struct shard_votes votes = {0};
	struct shard_text answers[2];
	struct outcome expected, got;
	struct store single, sharded;
	struct paxos_entry whole;
	struct shard_split split;
	struct shard_map map;

	draw_store(&single, &map);
	sharded = single;
	for (uint32_t i = 0; i < n; i++)
	{
		operations[i] = random_operation();
		if (operations[i].key[0] < smallest.start.data[0])
			smallest.start.data = operations[i].key;
	}
	if (shard_split_command(&map, operations, n, &split) != SPLIT_DONE || split.n_parts == 1)
		return;
	whole = encode_checked(operations, n);
	expected = run(&single, operations, n);
	got = run_across(&sharded, &split, &votes, &whole);
	tally.across++;
	tally.failed_checks += !expected.succeeded;
	tally.wrong_homes += !shard_map_owns_all(&map, split.parts[0].shard, &smallest);
	tally.wrong_branches += got.succeeded != expected.succeeded ||
							got.recorded_branch != (expected.succeeded ? BRANCH_THEN : BRANCH_ELSE);
	tally.wrong_rows += !is_same_store(&single, &sharded);
	if (!has_details(operations, n))
		return;
	answers[0] = shard_written(&votes.answers[got.succeeded ? BRANCH_THEN : BRANCH_ELSE]);
	tally.wrong_details +=
		shard_text_compare(shard_merge_details(operations, n, got.succeeded, got.details, answers[0]),
						   expected.details) != 0;
	tally.wrong_retries += !shard_find_answers(got.details, &answers[1]) ||
						   shard_text_compare(answers[0], answers[1]) != 0 ||
						   shard_find_answers(expected.details, &answers[1]);
}

static void test_random_commands(void)
{
	for (int round = 0; round < 20000; round++, shard_free_all())
		compare_one_command();
	ok(tally.across > 10000 && tally.failed_checks > 2000 && tally.failed_checks < tally.across - 2000,
	   "%u random commands cross shards, and %u of them take the else branch", tally.across,
	   tally.failed_checks);
	is_u64(tally.invalid_entries, 0, "apply accepts each prepare and decision (T4)");
	is_u64(tally.wrong_homes, 0, "the home owns the smallest key (N5)");
	is_u64(tally.wrong_digests, 0, "a decision has the digest of the whole command");
	is_u64(tally.wrong_branches, 0, "the result and the commit record name the branch of a single store");
	is_u64(tally.wrong_rows, 0, "the rows end up as in a single store");
	is_u64(tally.wrong_details, 0, "the merged details are those of a single store");
	is_u64(tally.wrong_retries, 0, "a retry finds the other shards' answers in a decision, and nowhere else");
}

static void test_refusals(void)
{
	struct shard_map map = {.first_shard = "a"};
	struct shard_span upper = range_of("p", "m", NULL);
	struct operation operations[2] = {operation_on(OPERATION_DELETE_RANGE, "p", "a", "m"),
									  operation_on(OPERATION_PUT, "p", "x", "v")};
	struct shard_split split;

	shard_map_assign(&map, &upper, "b", 0);
	ok(shard_split_command(&map, operations, 1, &split) == SPLIT_DONE && split.n_parts == 1,
	   "a range delete may end at a boundary");
	is_u64(shard_split_command(&map, operations, 2, &split), SPLIT_RANGE_ACROSS,
		   "it may not be part of a transaction across shards");
	operations[0] = operation_on(OPERATION_DELETE_RANGE, "p", "a", "n");
	is_u64(shard_split_command(&map, operations, 1, &split), SPLIT_RANGE_ACROSS,
		   "it may not cross a boundary");
	operations[0] = operation_on(OPERATION_CLEAR, "p", "", NULL);
	is_u64(shard_split_command(&map, operations, 1, &split), SPLIT_RANGE_ACROSS, "nor may a clear");
	operations[0] = operation_on(OPERATION_PUT, LEASES_PARTITION, "key/1/1", "1:px");
	is_u64(shard_split_command(&map, operations, 2, &split), SPLIT_LEASED_KEY,
		   "a key of another shard cannot have a lease (N15)");
	operations[0] = operation_on(OPERATION_PUT, LEASES_PARTITION, "key/1/1", "1:pa");
	is_u64(shard_split_command(&map, operations, 2, &split), SPLIT_DONE, "a key of the first shard can");
}

/* Details come from another shard, so they must not be trusted (N16). */
static void test_short_details(void)
{
	struct operation get = operation_on(OPERATION_GET, "p", "a", NULL);
	struct shard_part part = {"b", &get, &(uint32_t){0}, 1};
	struct store store = {{{true, 2, 1, "yy", 2, 0, {0}}}};
	struct shard_text details = run(&store, &get, 1).details;
	struct shard_votes votes = {0};
	struct shard_text answers;
	uint32_t accepted = 0;

	for (uint32_t length = 0; length < details.length; length++)
		accepted += shard_add_vote(
			&votes, &part, (struct shard_text){memcpy(shard_alloc(length), details.data, length), length});
	is_u64(accepted, 0, "truncated details are no vote");
	ok(shard_add_vote(&votes, &part, details), "whole details are");
	answers = shard_written(&votes.answers[BRANCH_THEN]);
	for (uint32_t length = 0; length < answers.length; length++)
	{
		struct shard_text cut = {memcpy(shard_alloc(length), answers.data, length), length};

		accepted += shard_merge_details(&get, 1, true, shard_text_of(""), cut).length > 0;
	}
	is_u64(accepted, 0, "truncated answers yield no detail");
}

int main(void)
{
	test_random_commands();
	test_refusals();
	test_short_details();
	return done();
}
