/*
 * shard.c - one shard as a state machine: a small version of the apply worker, around the product's guard.
 *
 * The shard's Paxos log is taken for granted, so a command or a linearizable read is one atomic step.
 */
#include <assert.h>

#include "base/bytes.h"
#include "libs/command/condition.h"
#include "model.h"

struct shard shards[SHARDS];

/* ---------------------------------------------------------------- rows */

const struct row *find_row(const struct shard *shard, const char *key)
{
	for (int i = 0; i < shard->n_rows; i++)
		if (strcmp(shard->rows[i].key, key) == 0)
			return &shard->rows[i];
	return NULL;
}

uint64_t row_revision(const struct shard *shard, const char *key)
{
	const struct row *row = find_row(shard, key);

	return row != NULL ? row->revision : 0;
}

static void decode_row(struct shard *shard, const char *key, struct shard_text value)
{
	if (strcmp(key, SHARD_SELF) == 0)
		shard->is_attached = strcmp(shard_self_decode(value).cluster_id, shard->cluster_id) == 0;
	else if (strcmp(key, SHARD_MOVE) == 0)
		shard->move = shard_move_decode(value);
	else if (strcmp(key, SHARD_DIRECTORY) == 0)
	{
		shard->directory = shard_directory_decode(value);
		assert(shard->directory != NULL);
		/* A cluster stops answering as soon as it has been removed, which is the worst case. */
		foreach (other, shard == &shards[FIRST_SHARD] ? ALL_SHARDS & ~members_of(shard->directory) : 0)
			shards[other].is_removed = true;
	}
	else if (strcmp(key, SHARD_OWN) == 0)
	{
		shard->own = shard_own_decode(value);
		shard->owned_keys = 0;
		for (int owned = 0; owned < options.n_keys; owned++)
		{
			struct shard_span span = span_of_key(owned);

			if (shard_map_owns_all(&shard->own, shard->name, &span))
				shard->owned_keys |= BIT(owned);
		}
	}
}

/* A value without data deletes the row. */
void put_row(struct shard *shard, const char *key, struct shard_text value)
{
	struct row *rows = shard_alloc((size_t) (shard->n_rows + 1) * sizeof(*rows));
	int n = 0;

	for (int i = 0; i < shard->n_rows; i++)
		if (strcmp(shard->rows[i].key, key) != 0)
			rows[n++] = shard->rows[i];
	if (value.data != NULL)
		rows[n++] = (struct row){key, value, shard->revision};
	shard->rows = rows;
	shard->n_rows = n;
	decode_row(shard, key, value);
}

bool is_record(const struct row *row)
{
	return strncmp(row->key, SHARD_RECORD, strlen(SHARD_RECORD)) == 0;
}

bool has_records(const struct shard *shard)
{
	for (int i = 0; i < shard->n_rows; i++)
		if (is_record(&shard->rows[i]))
			return true;
	return false;
}

bool has_move_state(const struct shard *shard, uint64_t number, enum shard_move_state state)
{
	return shard->move.number == number && shard->move.state == state;
}

void empty_ring(struct shard *shard)
{
	shard->ring_start = shard->revision;
	memset(shard->ring_revisions, 0, sizeof(shard->ring_revisions));
}

static const char *key_of(const struct operation *operation)
{
	return shard_text_copy((struct shard_text){operation->key, operation->key_length});
}

/* Returns the number of a user's key, or NOBODY for one of the shard's own rows. */
static int user_key_of(const struct operation *operation)
{
	return operation->partition_length == 1 ? operation->key[0] - 'a' : NOBODY;
}

static struct key_state read_row(const struct shard *shard, const struct operation *operation)
{
	int key = user_key_of(operation);
	struct row row = {0};
	const struct row *found;

	if (key != NOBODY && shard->values[key] != 0)
		row = (struct row){NULL, text_of_value(shard->values[key]), shard->revisions[key]};
	else if (key == NOBODY && (found = find_row(shard, key_of(operation))) != NULL)
		row = *found;
	return (struct key_state){
		row.value.data != NULL, row.revision, 0, row.value.data, row.value.length, 0, {0}};
}

/* ---------------------------------------------------------------- intents */

const struct intent *find_intent(const struct shard *shard, const char *key)
{
	for (int i = 0; i < shard->n_intents; i++)
		if (strcmp(shard->intents[i].key, key) == 0)
			return &shard->intents[i];
	return NULL;
}

/* Replaces the intent with that key by the new one, or by none. */
static void put_intent(struct shard *shard, const char *key, const struct intent *intent)
{
	struct intent *intents = shard_alloc((size_t) (shard->n_intents + 1) * sizeof(*intents));
	int n = 0;

	for (int i = 0; i < shard->n_intents; i++)
		if (strcmp(shard->intents[i].key, key) != 0)
			intents[n++] = shard->intents[i];
	if (intent != NULL)
		intents[n++] = *intent;
	shard->intents = intents;
	shard->n_intents = n;
}

static void prepare(struct shard *shard, const struct operation *operation,
					const struct transaction *transaction)
{
	struct paxos_entry part = {(const uint8_t *) operation->value, operation->value_length};
	struct intent intent = {key_of(operation), shard_number(operation->operand), part, shard_intent_of(&part),
							transaction};
	uint32_t n_held = 0;

	for (uint32_t i = 0; i < intent.held.n_keys; i++)
		if (intent.held.keys[i].is_written || planted != BUG_only_writes_held)
			intent.held.keys[n_held++] = intent.held.keys[i];
	intent.held.n_keys = n_held;
	for (uint32_t i = 0; i < n_held && planted == BUG_written_keys_shared; i++)
		intent.held.keys[i].is_written = false;
	put_intent(shard, intent.key, &intent);
}

static void write_row(struct shard *shard, const struct operation *operation,
					  const struct transaction *transaction)
{
	struct shard_text value = {operation->kind == OPERATION_PUT ? operation->value : NULL,
							   operation->value_length};
	int key = user_key_of(operation);

	if (key == NOBODY)
	{
		struct row row = {key_of(operation), value, 0};

		put_row(shard, row.key, value);
		if (is_record(&row) && value.data != NULL)
			oracle_note_ended(row.key, true);
		return;
	}
	shard->values[key] = shard->ring_values[key] = value_of(value.data, value.length);
	shard->revisions[key] = shard->ring_revisions[key] = shard->revision;
	oracle_note_write(transaction, key, shard->values[key]);
}

/* A finish has no effect without its intent (N8). */
static void finish(struct shard *shard, const struct operation *operation, const struct call *call)
{
	const struct intent *intent = find_intent(shard, key_of(operation));
	uint8_t branch = (uint8_t) operation->operand[0];
	struct command_reader part;
	struct operation inner;

	if (intent != NULL && branch == SHARD_ABORTED)
		oracle_note_ended(intent->key, false);
	if (intent == NULL && planted == BUG_finish_without_intent)
		intent = call->known_intent;
	if (intent == NULL)
		return;
	put_intent(shard, intent->key, NULL);
	(void) command_open(&part, &intent->part);
	while (branch != SHARD_ABORTED && command_next(&part, &inner) == DECODE_OK)
		if (inner.kind != OPERATION_GET && operation_is_done(&inner, branch == BRANCH_THEN))
			write_row(shard, &inner, intent->transaction);
}

/* ---------------------------------------------------------------- refusing a command */

struct shard_holdings holdings_of(const struct shard *shard)
{
	struct shard_intent *intents = shard_alloc((size_t) shard->n_intents * sizeof(*intents));

	for (int i = 0; i < shard->n_intents; i++)
		intents[i] = shard->intents[i].held;
	return (struct shard_holdings){shard->name, shard->is_attached, shard->own, intents,
								   (uint32_t) shard->n_intents};
}

static bool has_leased_key(const struct shard *shard, const struct operation *release)
{
	struct shard_span span = shard_span_of_operation(release);

	for (int i = 0; i < shard->n_rows; i++)
	{
		struct operation row = shard_row_put(shard->rows[i].key, shard->rows[i].value);
		struct operation attached;

		row.partition = LEASES_PARTITION;
		row.partition_length = strlen(LEASES_PARTITION);
		if (shard_attached_key(&row, &attached) && (keys_in(&span) & BIT(user_key_of(&attached))) != 0)
			return true;
	}
	return false;
}

static enum status guard(const struct shard *shard, const struct call *call, struct command_reader command)
{
	struct shard_holdings holdings = holdings_of(shard);
	struct operation operation;
	enum shard_verdict verdict;

	if (call->skips_ownership)
		holdings.own = (struct shard_map){.first_shard = shard->name};
	if (planted == BUG_writes_pass_intents && call->transaction != NULL)
		holdings.n_intents = 0;
	if ((verdict = shard_guard_command(&holdings, command)) != SHARD_DONE)
		return verdict == SHARD_NOT_HERE ? STATUS_NOT_HERE
			   : verdict == SHARD_BUSY   ? STATUS_BUSY
										 : STATUS_REQUIRED;
	while (command_next(&command, &operation) == DECODE_OK)
	{
		if (operation.kind == OPERATION_REQUIRE)
		{
			struct key_state row = read_row(shard, &operation);

			if (!condition_holds(&operation, &row))
				return STATUS_REQUIRED;
		}
		if (operation.kind == OPERATION_RELEASE && planted != BUG_release_with_leases &&
			has_leased_key(shard, &operation))
			return STATUS_LEASED;
	}
	return STATUS_DONE;
}

/* ---------------------------------------------------------------- executing a command */

/* A part of a purge is one key here, so that every purge takes several commands. */
static struct shard_text purge(struct shard *shard, const struct operation *operation)
{
	struct shard_span span = shard_span_of_operation(operation);

	foreach (key, keys_in(&span))
		if (shard->values[key] != 0)
		{
			shard->values[key] = 0;
			return span_of_key(key).start;
		}
	return shard_text_of("");
}

static void apply_move_operation(struct shard *shard, const struct operation *operation,
								 struct answer *answer)
{
	const uint8_t *operand = (const uint8_t *) operation->operand;
	struct remembered remembered = {0};

	if (operation->kind == OPERATION_PURGE)
		answer->purged_key = purge(shard, operation);
	else if (operation->kind == OPERATION_IMPORT)
	{
		shard->values[user_key_of(operation)] = value_of(operation->value, operation->value_length);
		shard->revisions[user_key_of(operation)] = get_u64(operand);
	}
	else if (operation->kind == OPERATION_RAISE)
	{
		if (shard->revision < get_u64(operand))
			shard->revision = get_u64(operand);
		shard->has_expired_ids |= operand[8] != 0;
	}
	else if (operation->kind == OPERATION_REMEMBER)
	{
		if (!remembered_decode(operation->value, operation->value_length, &remembered))
			fail("an exported request ID is malformed");
		import_request(shard, value_of(operation->key, operation->key_length), remembered);
	}
}

static void write_detail(struct shard_writer *details, const struct shard *shard,
						 const struct operation *operation)
{
	uint8_t head[RESULT_DETAIL_BYTES] = {operation->kind};
	struct key_state row = {0};

	if (operation->kind == OPERATION_GET)
		row = read_row(shard, operation);
	else if (operation->kind == OPERATION_ANSWER)
		row = (struct key_state){.value = operation->value, .value_length = operation->value_length};
	put_u64(head + 1, row.exists);
	put_u64(head + 9, row.revision);
	put_u32(head + RESULT_DETAIL_BYTES - 4, row.value_length);
	shard_write_bytes(details, head, sizeof(head));
	shard_write_bytes(details, row.value, row.value_length);
}

static bool checks_hold(const struct shard *shard, struct command_reader command)
{
	struct operation operation;

	while (command_next(&command, &operation) == DECODE_OK)
		if (operation.kind == OPERATION_CHECK)
		{
			struct key_state row = read_row(shard, &operation);

			if (!condition_holds(&operation, &row))
				return false;
		}
	return true;
}

static struct answer execute(struct shard *shard, const struct call *call, struct command_reader command)
{
	struct answer answer = {.status = STATUS_DONE, .succeeded = checks_hold(shard, command)};
	struct shard_writer details = {0};
	struct operation operation;

	while (command_next(&command, &operation) == DECODE_OK)
	{
		if (!operation_is_done(&operation, answer.succeeded))
			continue;
		if (call->transaction != NULL)
			write_detail(&details, shard, &operation);
		if (operation.kind == OPERATION_PUT || operation.kind == OPERATION_DELETE)
			write_row(shard, &operation, call->transaction);
		else if (operation.kind == OPERATION_PREPARE)
			prepare(shard, &operation, call->transaction);
		else if (operation.kind == OPERATION_FINISH)
			finish(shard, &operation, call);
		else
			apply_move_operation(shard, &operation, &answer);
	}
	answer.details = shard_written(&details);
	return answer;
}

/* ---------------------------------------------------------------- serving a call */

static struct answer repeat(const struct remembered *remembered, struct state_hash digest)
{
	enum request_verdict verdict = request_judge(remembered, digest, 0, 0);

	if (verdict == REQUEST_CONFLICT)
		fail("a retry was taken for a different command");
	return (struct answer){.status = verdict == REQUEST_REPEATED ? STATUS_REPEATED : STATUS_GIVEN_UP,
						   .succeeded = remembered->succeeded,
						   .details = {remembered->details, remembered->details_length}};
}

/* A request ID is remembered with its command's smallest key (N13). */
static void remember_result(struct shard *shard, int id, const struct call *call,
							struct command_reader command, const struct answer *answer)
{
	struct operation smallest = {0};
	struct operation operation;

	while (command_next(&command, &operation) == DECODE_OK)
		shard_note_smallest(&smallest, &operation);
	oracle_note_applied(id);
	remember_request(shard, id,
					 (struct remembered){.kind = REMEMBERED_COMMAND,
										 .digest = command_digest(&call->command),
										 .succeeded = answer->succeeded,
										 .details = answer->details.data,
										 .details_length = answer->details.length,
										 .partition = smallest.partition,
										 .partition_length = smallest.partition_length,
										 .key = smallest.key,
										 .key_length = smallest.key_length});
}

static struct answer serve_fence(struct shard *shard, int id)
{
	const struct request *request = find_request(shard, id);

	shard->revision++;
	if (request != NULL)
		return repeat(&request->remembered, request->remembered.digest);
	remember_request(shard, id, (struct remembered){.kind = fence_kind(shard->has_expired_ids)});
	return (struct answer){.status = STATUS_GIVEN_UP};
}

/* The guard comes before the lookup of the request ID, and a refusal leaves no trace (N1). */
static struct answer serve_command(struct shard *shard, const struct call *call)
{
	const struct request *request;
	struct command_reader command;
	struct answer answer = {0};
	const char *what;
	bool expires;
	int id;

	if (entry_check(&call->command, &what) != DECODE_OK)
	{
		fail(what);
		return answer;
	}
	(void) command_open(&command, &call->command);
	id = value_of(command.request_id, command.request_id_length);
	expires = id != 0 && call->transaction->expires;
	/* Nothing is promised for a retry that comes after an ordinary request ID has been forgotten. */
	if (!expires && oracle_has_expired(id))
		return answer;
	shard->revision++;
	answer.status = guard(shard, call, command);
	request = find_request(shard, id);
	/* The error for a command that was given up describes only this attempt, because an earlier one may have been forgotten. */
	if (request != NULL && request->remembered.kind != REMEMBERED_COMMAND && oracle_has_expired(id) &&
		answer.status == STATUS_DONE)
		answer.status = STATUS_BUSY;
	if (request != NULL && (answer.status == STATUS_DONE || planted == BUG_id_before_guard))
		return repeat(&request->remembered, command_digest(&call->command));
	if (answer.status == STATUS_DONE && expires && may_be_forgotten(shard, call->transaction))
		answer.status = STATUS_BUSY;
	if (answer.status == STATUS_DONE)
		answer = execute(shard, call, command);
	if (id != 0 && answer.status == STATUS_DONE)
		remember_result(shard, id, call, command, &answer);
	else if (id != 0 && planted == BUG_refusal_remembered)
		remember_request(
			shard, id,
			(struct remembered){.kind = REMEMBERED_COMMAND, .digest = command_digest(&call->command)});
	return answer;
}

struct answer shard_serve(struct shard *shard, const struct call *call)
{
	struct answer answer = {.status = STATUS_DONE};

	if (call->fenced_id != 0)
		answer = serve_fence(shard, call->fenced_id);
	else if (call->command.bytes != NULL)
		answer = serve_command(shard, call);
	oracle_check_owners();
	answer.shard = copy_of(shard, sizeof(*shard));
	return answer;
}
