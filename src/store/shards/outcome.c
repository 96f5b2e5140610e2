/*
 * outcome.c - asks all shards what became of a request ID, because any of them may have had its command (N13).
 */
#include "postgres.h"

#include "store/client/request_history.h"
#include "store/shards/directory.h"
#include "store/shards/request_id.h"
#include "store/shards/route.h"
#include "store/shared/clock.h"

void shard_serve_outcome(struct shard_reader *arguments, ShardReply *reply)
{
	struct shard_text id = shard_read_text(arguments);
	bool gives_up = shard_read_number(arguments) != 0;
	uint64 revision;
	uint64 number;
	ClientOutcome outcome;
	bool have_expired;
	Relation table;

	arguments->failed |= id.length == 0 || id.length > COMMAND_REQUEST_ID_MAX ||
						 parse_command_name(id.data, id.length, &number, &number);
	shard_check_message(arguments);
	if (gives_up)
		client_give_up(&(struct fence){.request_id = id.data, .request_id_length = id.length});
	(void) client_wait_for_read(READ_LINEARIZABLE);
	outcome = client_outcome(id.data, id.length, &revision);
	table = shard_begin_snapshot();
	(void) client_requests_after(0, 0, &have_expired);
	shard_end_snapshot(table);
	/* O5: the fence may be from another shard, or older than a takeover, and then says nothing about the IDs that have expired. */
	shard_write_number(&reply->fields,
					   outcome == CLIENT_NOT_APPLIED && have_expired ? CLIENT_UNKNOWN : outcome);
	shard_write_number(&reply->fields, revision);
	shard_write_number(&reply->fields, client_request_unused_after(id.data, id.length));
	shard_write_number(&reply->fields, client_applied_revision());
}

typedef struct OutcomeReply
{
	ClientOutcome outcome;
	uint64 revision;
	uint64 unused_after;
	uint64 applied_revision;
} OutcomeReply;

static bool ask(ShardCall *call, TextArgument id, bool gives_up, OutcomeReply *reply)
{
	call->method = METHOD_OUTCOME;
	shard_write_text(&call->arguments, (struct shard_text){id.data, id.length});
	shard_write_number(&call->arguments, gives_up);
	if (!shard_try_call(call))
		return false;
	reply->outcome = (ClientOutcome) shard_read_small(&call->reply, CLIENT_UNKNOWN);
	reply->revision = shard_read_number(&call->reply);
	reply->unused_after = shard_read_number(&call->reply);
	reply->applied_revision = shard_read_number(&call->reply);
	shard_check_message(&call->reply);
	return true;
}

/* The reply about any request ID includes the shard's revision. */
static const TextArgument any_id = {"-", 1};

uint64 shard_ask_revision(const struct shard_member *shard, uint64 timeout_ms)
{
	ShardCall call = {.shard = shard, .probe_ms = timeout_ms, .deadline = clock_ms() + timeout_ms};
	OutcomeReply reply;

	return ask(&call, any_id, false, &reply) ? reply.applied_revision : 0;
}

uint64 shard_require_revision(const struct shard_member *shard)
{
	ShardCall call = {.shard = shard};
	OutcomeReply reply;

	if (!ask(&call, any_id, false, &reply))
		shard_raise_failure(&call);
	return reply.applied_revision;
}

/* One shard that has applied it settles the question, even if others cannot be reached. */
static ClientOutcome ask_all(const struct shard_directory *directory, TextArgument id, bool gives_up,
							 uint64 *revision)
{
	ClientOutcome outcome = CLIENT_NOT_APPLIED;
	ShardCall failed = {0};

	for (uint32 i = 0; i < directory->n_members; i++)
	{
		ShardCall call = {.shard = &directory->members[i]};
		OutcomeReply reply;

		if (!ask(&call, id, gives_up, &reply))
		{
			failed = call;
			continue;
		}
		*revision = reply.revision;
		if (reply.outcome == CLIENT_APPLIED)
			return CLIENT_APPLIED;
		if (reply.outcome == CLIENT_UNKNOWN &&
			!request_id_is_made_after(id, directory, i, reply.unused_after))
			outcome = CLIENT_UNKNOWN;
	}
	if (failed.shard != NULL)
		shard_raise_failure(&failed);
	return outcome;
}

/* If shards came or went meanwhile, the result may have moved past the questions, so all are asked again. */
ClientOutcome shard_outcome(TextArgument request_id, bool gives_up, uint64 *revision)
{
	const struct shard_directory *directory = shard_require_state()->directory;

	for (;;)
	{
		ClientOutcome outcome = ask_all(directory, request_id, gives_up, revision);
		uint64 version = directory->version;

		if (outcome == CLIENT_APPLIED)
			return outcome;
		directory = directory_fetch(&directory->members[0]).directory;
		if (directory->version == version)
			return outcome;
	}
}
