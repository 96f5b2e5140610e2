/*
 * outcome.c - asks all shards what became of a request ID, because any of them may have had its command (N13).
 */
#include "postgres.h"

#include "shards/directory.h"
#include "shards/route.h"

void shard_serve_outcome(struct shard_reader *arguments, ShardReply *reply)
{
	struct shard_text id = shard_read_text(arguments);
	bool gives_up = shard_read_number(arguments) != 0;
	uint64 revision;
	uint64 number;

	arguments->failed |= id.length == 0 || id.length > COMMAND_REQUEST_ID_MAX ||
						 parse_command_name(id.data, id.length, &number, &number);
	shard_check_message(arguments);
	if (gives_up)
		client_give_up(&(struct fence){.request_id = id.data, .request_id_length = id.length});
	(void) client_wait_for_read(READ_LINEARIZABLE);
	shard_write_number(&reply->fields, client_outcome(id.data, id.length, &revision));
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

static bool has_same_members(const struct shard_directory *a, const struct shard_directory *b)
{
	for (uint32 i = 0; i < a->n_members && i < b->n_members; i++)
		if (strcmp(a->members[i].cluster_id, b->members[i].cluster_id) != 0)
			return false;
	return a->n_members == b->n_members;
}

/* If a shard came or went meanwhile, the result may have moved past the questions, so all are asked again. */
ClientOutcome shard_outcome(TextArgument request_id, bool gives_up, uint64 *revision)
{
	const struct shard_directory *directory = shard_require_state()->directory;

	for (;;)
	{
		ClientOutcome outcome = ask_all(directory, request_id, gives_up, revision);
		const struct shard_directory *asked = directory;

		if (outcome == CLIENT_APPLIED)
			return outcome;
		directory = directory_fetch(&asked->members[0]).directory;
		if (has_same_members(asked, directory))
			return outcome;
	}
}
