/*
 * shards.c - commands about the shards of a store, and the ranges of keys that they own.
 */
#include <stdlib.h>

#include "command.h"
#include "request.h"
#include "shard_list.h"

/* The functions declare a change and wait for it, and declaring it again changes nothing. */
static enum exit_status change(struct session *session, const struct arguments *arguments, struct query query)
{
	const struct statement statement = {.query = query, .effect = EFFECT_SHARDS, .no_limit = true};

	return ask_status(&session->connection, &statement, timeout_of(arguments));
}

/* ---------------------------------------------------------------- shards */

enum exit_status run_shards(struct session *session, const struct arguments *arguments)
{
	/* The server waits for each shard that does not answer, and has its own limit for that. */
	const struct statement list = {
		.query =
			{arguments->option[OPTION_LONG] != NULL
				 ? "SELECT * FROM paxoskv.shards ORDER BY NOT is_first, name"
				 : "SELECT name, addresses, state, is_first, revision, intents, detail FROM paxoskv.shards"
				   " ORDER BY NOT is_first, name"},
		.no_limit = true};

	return request_table(session, arguments, &list);
}

enum exit_status run_shards_add(struct session *session, const struct arguments *arguments)
{
	const char *force = arguments->option[OPTION_FORCE] != NULL ? "true" : "false";

	return change(session, arguments,
				  (struct query){.text = "SELECT @paxos_add_shard($1, $2, $3::boolean)",
								 .values = {arguments->words[0], arguments->words[1], force},
								 .count = 3});
}

enum exit_status run_shards_remove(struct session *session, const struct arguments *arguments)
{
	return change(session, arguments,
				  (struct query){
					  .text = "SELECT @paxos_remove_shard($1)", .values = {arguments->words[0]}, .count = 1});
}

enum exit_status run_shards_reattach(struct session *session, const struct arguments *arguments)
{
	struct shard_arguments shards = {0};
	enum exit_status status = EXIT_NOT_DONE;

	if (shard_arguments_parse(&shards, arguments->words, arguments->count))
		status = shards_reattach(&session->connection, &shards, arguments->option[OPTION_FORCE] != NULL,
								 timeout_of(arguments));
	shard_arguments_free(&shards);
	return status;
}

enum exit_status run_shards_rebalance(struct session *session, const struct arguments *arguments)
{
	const struct statement rebalance = {
		.query = {"SELECT * FROM @paxos_rebalance($1::interval)", {arguments->option[OPTION_EVERY]}, 1},
		.effect = EFFECT_SHARDS,
		.no_limit = true};

	return request_table(session, arguments, &rebalance);
}

/* ---------------------------------------------------------------- ranges */

enum exit_status run_ranges(struct session *session, const struct arguments *arguments)
{
	char *text = format_text(
		"SELECT %s FROM paxoskv.ranges WHERE $1 IS NULL OR partition OPERATOR(pg_catalog.=) $1"
		" ORDER BY partition COLLATE pg_catalog.\"C\", start_key COLLATE pg_catalog.\"C\" NULLS FIRST",
		arguments->option[OPTION_LONG] != NULL
			? "*"
			: "partition, start_key, end_key, shard, moving_to, move_state, copied_keys");
	const struct statement list = {.query = {text, {arguments->option[OPTION_PARTITION]}, 1},
								   .no_limit = true};
	enum exit_status status = request_table(session, arguments, &list);

	free(text);
	return status;
}

/* A split at the median is not idempotent: each call finds a new one. */
enum exit_status run_ranges_split(struct session *session, const struct arguments *arguments)
{
	const char *key = arguments->count > 0 ? arguments->words[0] : NULL;
	const struct statement split = {
		.query = {"SELECT @paxos_split($1, $2) AS key", {key, partition_of(arguments)}, 2},
		.effect = key != NULL ? EFFECT_SHARDS : EFFECT_ONCE,
		.no_limit = true};

	return request_value(session, arguments, &split);
}

enum exit_status run_ranges_move(struct session *session, const struct arguments *arguments)
{
	const char *key = arguments->count > 1 ? arguments->words[1] : NULL;

	return change(session, arguments,
				  (struct query){.text = "SELECT @paxos_move_range($1, $2, $3)",
								 .values = {arguments->words[0], partition_of(arguments), key},
								 .count = 3});
}
