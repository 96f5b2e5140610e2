/*
 * outcome.c - asks all shards what became of a request ID, because any of them may have had its command (N13).
 */
#include "postgres.h"

#include "store/client/request_history.h"
#include "store/shards/directory.h"
#include "store/shards/route.h"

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
}

/* One shard that has applied it settles the question, even if others cannot be reached. */
static ClientOutcome ask_all(const struct shard_directory *directory, TextArgument id, bool gives_up,
							 uint64 *revision)
{
	ClientOutcome outcome = CLIENT_NOT_APPLIED;
	ShardCall failed = {0};

	for (uint32 i = 0; i < directory->n_members; i++)
	{
		ShardCall call = {.shard = &directory->members[i], .method = METHOD_OUTCOME};
		ClientOutcome answer;

		shard_write_text(&call.arguments, (struct shard_text){id.data, id.length});
		shard_write_number(&call.arguments, gives_up);
		if (!shard_try_call(&call))
		{
			failed = call;
			continue;
		}
		answer = (ClientOutcome) shard_read_small(&call.reply, CLIENT_UNKNOWN);
		*revision = shard_read_number(&call.reply);
		shard_check_message(&call.reply);
		if (answer == CLIENT_APPLIED)
			return answer;
		if (answer == CLIENT_UNKNOWN)
			outcome = answer;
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
