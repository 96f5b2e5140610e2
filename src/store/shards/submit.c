/*
 * submit.c - both sides of METHOD_SUBMIT and METHOD_ROWS.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "store/apply/apply.h"
#include "store/client/large_delete.h"
#include "store/client/members.h"
#include "store/client/request_history.h"
#include "store/features/features.h"
#include "store/shards/submit.h"

/* ---------------------------------------------------------------- calling */

ShardCall shard_submit_call(const struct shard_member *shard, const Command *command, ShardEffect effect)
{
	ShardCall call = {.shard = shard, .method = METHOD_SUBMIT, .effect = effect};
	struct paxos_entry entry = command_as_entry(command);

	shard_write_number(&call.arguments, command->checked != NULL ? command->n_checked : 0);
	shard_write_text(&call.arguments, (struct shard_text){(const char *) entry.bytes, entry.length});
	if (command->request_id_length > 0)
		call.request_id = pnstrdup(command->request_id, command->request_id_length);
	return call;
}

enum shard_verdict shard_read_verdict(struct shard_reader *reply)
{
	enum shard_verdict verdict = (enum shard_verdict) shard_read_small(reply, SHARD_GAP);

	shard_check_message(reply);
	return verdict;
}

ClientResult shard_submit_result(struct shard_reader *reply)
{
	ClientResult result = {.verdict = (uint8) shard_read_verdict(reply)};
	struct shard_text details;

	if (result.verdict != SHARD_DONE)
		return result;
	result.revision = shard_read_number(reply);
	result.rows_removed = (int64) shard_read_number(reply);
	result.succeeded = shard_read_number(reply) != 0;
	result.is_repeated = shard_read_number(reply) != 0;
	details = shard_read_text(reply);
	shard_check_message(reply);
	result.details = details.data;
	result.details_length = details.length;
	return result;
}

ClientResult shard_submit(const struct shard_member *shard, const struct operation *operations, uint32 n)
{
	ShardCall call =
		shard_submit_call(shard, &(Command){.operations = operations, .n_operations = n}, EFFECT_WRITE);
	uint64 applied = client_commands_applied();
	ClientResult result = shard_submit_result(shard_call(&call));

	command_discount(applied);
	return result;
}

ShardCall shard_rows_call(const struct shard_member *shard, const char *prefixes)
{
	ShardCall call = {.shard = shard, .method = METHOD_ROWS};

	for (const char *at = prefixes; *at != '\0'; at += strspn(at, " "))
	{
		size_t length = strcspn(at, " ");

		shard_write_text(&call.arguments, (struct shard_text){at, (uint32) length});
		at += length;
	}
	return call;
}

ShardRows shard_rows_result(struct shard_reader *reply)
{
	ShardRows result = {0};

	result.cluster_id = shard_read_string(reply);
	result.cluster_name = shard_read_string(reply);
	result.revision = shard_read_number(reply);
	while (shard_reader_has_more(reply))
	{
		ShardRow *row = palloc0(sizeof(*row));

		row->key = shard_read_string(reply);
		row->value = shard_text_of(shard_read_string(reply));
		row->revision = shard_read_number(reply);
		row->written_at = (TimestampTz) shard_read_number(reply);
		result.rows = lappend(result.rows, row);
	}
	shard_check_message(reply);
	return result;
}

ShardRows shard_fetch_rows(const struct shard_member *shard, const char *prefixes)
{
	ShardCall call = shard_rows_call(shard, prefixes);

	return shard_rows_result(shard_call(&call));
}

char *shard_random_name(void)
{
	struct paxos_id random;

	if (!pg_strong_random(&random, sizeof(random)))
		ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate random bytes")));
	return shard_cluster_id_text(&random);
}

/* ---------------------------------------------------------------- serving */

struct operation *shard_decode_command(struct shard_text text, uint32 n_more, Command *command)
{
	ApplyEntry entry = {.entry = {(const uint8 *) text.data, text.length}};
	struct operation *operations;
	struct command_reader reader;
	const char *why = "it is not a command";

	if (command_open(&reader, &entry.entry) != DECODE_OK || apply_check(&entry, 1, &why) != 1)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION), errmsg("invalid command from another shard: %s", why)));
	operations = palloc((reader.n_operations + n_more) * sizeof(*operations));
	*command =
		(Command){operations, reader.n_operations, reader.request_id, reader.request_id_length, NULL, 0};
	for (uint32 i = 0; i < command->n_operations; i++)
		(void) command_next(&reader, &operations[i]);
	return operations;
}

static bool has_key(const struct operation *operation, const char *key)
{
	return is_own_key_with_prefix(operation, key) && operation->key_length == strlen(key);
}

/* N16: apply relies on being the only writer of intents and the offset, and would stop at a policy of an unknown version. */
static bool may_be_sent(const struct operation *operation)
{
	bool is_write = operation->kind == OPERATION_PUT || operation->kind == OPERATION_DELETE;

	if (operation_is_of_tables(operation) || operation->kind == OPERATION_STEPS ||
		operation->kind == OPERATION_CLEAR_ALL)
		return operation->kind == OPERATION_STATEMENT;
	if (operation_is_of_shards(operation) || operation->kind == OPERATION_GET ||
		operation->kind == OPERATION_CHECK ||
		!is_internal_partition(operation->partition, operation->partition_length))
		return true;
	if (is_leases_partition(operation->partition, operation->partition_length))
		return is_write;
	if (has_key(operation, POLICY_VERSION_KEY))
		return operation->kind == OPERATION_PUT && compare_bytes(operation->value, operation->value_length,
																 POLICY_VERSION, strlen(POLICY_VERSION)) == 0;
	if (is_own_key_with_prefix(operation, POLICY_GRANT) && operation->kind == OPERATION_DELETE_PREFIX)
		return true;
	return is_write &&
		   (is_own_key_with_prefix(operation, POLICY_PREFIX) ||
			(is_own_key_with_prefix(operation, SHARD_PREFIX) && !has_key(operation, SHARD_OFFSET) &&
			 !is_own_key_with_prefix(operation, SHARD_INTENT)));
}

bool shard_owns_command(const ShardState *state, const Command *command)
{
	struct shard_holdings shard = shard_holdings_of(state);

	for (uint32 i = 0; i < command->n_operations; i++)
	{
		struct shard_span span = shard_span_of_operation(&command->operations[i]);

		if (operation_has_owner(&command->operations[i]) && !shard_owns(&shard, &span))
			return false;
	}
	return true;
}

/* Spares the log a command that would be refused.  This node may just not have applied the takeover yet. */
static bool may_own(const Command *command)
{
	const ShardState *state = shard_state();

	if (state == NULL || shard_owns_command(state, command))
		return true;
	(void) client_wait_for_read(READ_LINEARIZABLE);
	return (state = shard_state()) == NULL || shard_owns_command(state, command);
}

void shard_reply_verdict(ShardReply *reply, enum shard_verdict verdict)
{
	const ShardState *state = verdict == SHARD_NOT_HERE ? shard_state() : NULL;

	shard_write_number(&reply->fields, verdict);
	if (state != NULL)
		shard_map_write(&reply->fields, &state->own);
}

/* A retry gets its first result here even if some of its keys have left.  may_own() has let this node catch up. */
static bool knows_request(const Command *command)
{
	struct remembered remembered;
	uint64 applied;

	return command->request_id_length > 0 &&
		   client_look_up_request(command->request_id, command->request_id_length, &remembered, &applied) &&
		   remembered.kind == REMEMBERED_COMMAND;
}

void shard_serve_submit(struct shard_reader *arguments, ShardReply *reply)
{
	uint32 n_checked = shard_read_small(arguments, COMMAND_OPERATIONS_MAX);
	ClientResult result = {.verdict = SHARD_NOT_HERE};
	struct operation *last;
	Command command;
	Command part;

	last = shard_decode_command(shard_read_text(arguments), 0, &command) + command.n_operations - 1;
	client_check_may_write("a paxoskv write");
	for (uint32 i = 0; i < command.n_operations; i++)
		arguments->failed |= !may_be_sent(&command.operations[i]);
	shard_check_message(arguments);
	part = command;
	if (last->kind == OPERATION_PREPARE)
	{
		/* The finish may come from a worker, so the part itself has to name its author. */
		uint8 *bytes = memcpy(palloc(last->value_length), last->value, last->value_length);

		entry_set_role_tag(bytes, command_role_tag());
		last->value = (const char *) bytes;
		(void) shard_decode_command((struct shard_text){last->value, last->value_length}, 0, &part);
	}
	command.checked = n_checked > 0 ? part.operations : NULL;
	command.n_checked = Min(n_checked, part.n_operations);
	require_known_operations(part.operations, part.n_operations);
	if (last->kind == OPERATION_PREPARE && (shard_must_yield_to_write(last) || large_delete_excludes(&part)))
		result.verdict = SHARD_BUSY;
	else if (may_own(&part) || knows_request(&command))
		result = command_submit_here(&command);
	shard_reply_verdict(reply, (enum shard_verdict) result.verdict);
	if (result.verdict != SHARD_DONE)
		return;
	shard_write_number(&reply->fields, result.revision);
	shard_write_number(&reply->fields, (uint64) result.rows_removed);
	shard_write_number(&reply->fields, result.succeeded);
	shard_write_number(&reply->fields, result.is_repeated);
	shard_write_text(&reply->fields, (struct shard_text){result.details, result.details_length});
}

void shard_serve_rows(struct shard_reader *arguments, ShardReply *reply)
{
	Relation table;

	/* A cluster of one node forms at its first command, and has no ID before. */
	if (shard_live_cluster_id()[0] == '\0')
		client_look_at_members(palloc(sizeof(MembersView)));
	(void) client_wait_for_read(READ_LINEARIZABLE);
	table = shard_begin_snapshot();
	shard_write_string(&reply->fields, shard_live_cluster_id());
	shard_write_string(&reply->fields, paxoskv_cluster_name);
	shard_write_number(&reply->fields, shard_applied_revision());
	while (shard_reader_has_more(arguments))
	{
		ListCell *cell;

		foreach (cell, shard_rows_read(shard_read_string(arguments), GetActiveSnapshot()))
		{
			const ShardRow *row = lfirst(cell);

			shard_write_string(&reply->fields, row->key);
			shard_write_text(&reply->fields, row->value);
			shard_write_number(&reply->fields, row->revision);
			shard_write_number(&reply->fields, (uint64) row->written_at);
		}
	}
	shard_end_snapshot(table);
	shard_check_message(arguments);
}
