/*
 * shard_snapshots.c - connects to all shards, and holds back moves and transactions across shards while they take their snapshots.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "backup.h"
#include "request.h"
#include "say.h"
#include "shard_list.h"

#define LEAST_ATTEMPTS 3
#define RETRY_MS 200

bool snapshots_find_shards(struct shard_snapshots *store, struct connection *connection)
{
	const struct arguments *arguments = store->arguments;
	const char *consistency = arguments->option[OPTION_CONSISTENCY];

	store->timeout_ms = timeout_of(arguments);
	if (arguments->option[OPTION_THIS_SHARD] != NULL)
		return true;
	if (!shard_list_read(connection, store->timeout_ms, &store->shards) ||
		!shard_list_override(store->shards, arguments->words + 1, arguments->count - 1))
		return false;
	if (store->shards == NULL)
		return true;
	if (consistency == NULL || strcasecmp(consistency, "linearizable") == 0)
		return shard_list_check_member(connection, store->timeout_ms, store->shards, BACKUP_ID_QUERY);
	complain("cannot %s a sharded store with --consistency %s\n"
			 "HINT:  If a shard has no majority, %s each shard separately with --this-shard.",
			 store->verb, consistency, store->verb);
	return false;
}

enum attempt snapshots_repeat(struct shard_snapshots *store, char *trouble)
{
	free(store->trouble);
	store->trouble = trouble;
	return ATTEMPT_REPEAT;
}

/* Connects to a node that has a majority.  An address can have come to mean another cluster, so the ID is checked too (N14). */
static bool connect_to_shard(struct shard_snapshots *store, struct connection *connection, int shard)
{
	static const struct statement identify = {.query = {BACKUP_ID_QUERY}, .keeps_interrupt = true};
	const char *name = PQgetvalue(store->shards, shard, SHARD_NAME);
	const char *addresses = PQgetvalue(store->shards, shard, SHARD_ADDRESSES);
	enum exit_status status = EXIT_DONE;

	for (int left = connection->n_nodes; left > 0 && status == EXIT_DONE; left--)
	{
		PGresult *row = ask(connection, &identify, store->timeout_ms, &status);
		bool is_right = row != NULL && strcmp(PQgetvalue(row, 0, 0),
											  PQgetvalue(store->shards, shard, SHARD_CLUSTER_ID)) == 0;

		PQclear(row);
		if (is_right)
			return true;
		connection_leave(connection, NULL);
	}
	if (status == EXIT_DONE)
		complain("could not %s shard \"%s\": another cluster answers at %s\n"
				 "HINT:  Correct its addresses with \"paxosctl shards add\".",
				 store->verb, name, addresses);
	else if (!interrupt_came())
		complain("could not %s shard \"%s\" at %s\n"
				 "HINT:  paxosctl must be able to log in to each shard with the same credentials. "
				 "To use other addresses, or to bypass a pooler, add %s=ADDRESSES. "
				 "To %s only the shard of --host, add --this-shard.",
				 store->verb, name, addresses, name, store->verb);
	return false;
}

/* The next attempt begins with the shard's next node. */
static void stop_source(struct source *source)
{
	if (source->connection.server != NULL && !source->has_ended &&
		PQtransactionStatus(source->connection.server) == PQTRANS_ACTIVE)
		connection_cancel(&source->connection);
	if (source->connection.server != NULL)
		connection_leave(&source->connection, NULL);
	PQclear(source->row);
	source->row = NULL;
	source->has_ended = false;
}

/* Clients are waiting for this, so it is also done after Ctrl-C. */
static enum attempt release_hold(struct shard_snapshots *store, const char *token, enum attempt so_far)
{
	const struct statement release = {.query = {"SELECT @paxos_release_shards($1)", {token}, 1},
									  .keeps_interrupt = true};
	bool was_interrupted = interrupt_came();
	PGresult *row;
	bool has_lasted;

	interrupt_forget();
	row = ask(&store->control, &release, store->timeout_ms, NULL);
	has_lasted = row != NULL && PQgetvalue(row, 0, 0)[0] == 't';
	PQclear(row);
	if (was_interrupted)
		raise(SIGINT);
	if (has_lasted || so_far != ATTEMPT_DONE)
		return so_far;
	return snapshots_repeat(
		store, copy_text("the hold on the shards ended before all of them had taken their snapshots"));
}

/* A shard that has been added since the list was read can already own a range. */
static bool check_same_shards(struct shard_snapshots *store)
{
	PGresult *now;
	bool is_same;

	if (!shard_list_read(&store->control, store->timeout_ms, &now))
		return false;
	is_same = PQntuples(now) == store->count;
	for (int i = 0; i < store->count && is_same; i++)
		is_same =
			strcmp(PQgetvalue(now, i, SHARD_NAME), PQgetvalue(store->shards, i, SHARD_NAME)) == 0 &&
			strcmp(PQgetvalue(now, i, SHARD_CLUSTER_ID), PQgetvalue(store->shards, i, SHARD_CLUSTER_ID)) == 0;
	if (!is_same)
		complain("a shard was added, replaced or removed in the meantime\nHINT:  Run the command again.");
	PQclear(now);
	return is_same;
}

/* All connections are made first, to keep the hold short. */
static enum attempt attempt_snapshots(struct shard_snapshots *store)
{
	static const struct statement hold = {
		.query = {"SELECT @paxos_hold_shards()"}, .no_limit = true, .keeps_interrupt = true};
	enum attempt result;
	PGresult *token;

	for (int i = 0; i < store->count; i++)
	{
		if (!connect_to_shard(store, &store->sources[i].connection, i))
			return ATTEMPT_FAILED;
	}
	if (!connect_to_shard(store, &store->control, 0) ||
		(token = ask(&store->control, &hold, store->timeout_ms, NULL)) == NULL)
		return ATTEMPT_FAILED;
	result = release_hold(store, PQgetvalue(token, 0, 0), store->take(store));
	PQclear(token);
	return result == ATTEMPT_DONE && !check_same_shards(store) ? ATTEMPT_FAILED : result;
}

/* There are enough attempts to try each node of each shard. */
static bool take_consistent_snapshots(struct shard_snapshots *store)
{
	int attempts = LEAST_ATTEMPTS;
	enum attempt result;

	for (int i = 0; i < store->count; i++)
	{
		if (attempts < store->sources[i].connection.n_nodes)
			attempts = store->sources[i].connection.n_nodes;
	}
	while ((result = attempt_snapshots(store)) == ATTEMPT_REPEAT && --attempts > 0 && !interrupt_came())
	{
		remark("starting over: %s", store->trouble);
		for (int i = 0; i < store->count; i++)
			stop_source(&store->sources[i]);
		(void) wait_until(-1, 0, now_ms() + RETRY_MS);
	}
	if (result == ATTEMPT_REPEAT)
		complain("%s", store->trouble);
	return result == ATTEMPT_DONE;
}

bool snapshots_take(struct shard_snapshots *store, const struct connection *model)
{
	bool done =
		connection_to_addresses(&store->control, model, PQgetvalue(store->shards, 0, SHARD_ADDRESSES));

	store->count = PQntuples(store->shards);
	store->sources = require_memory(calloc((size_t) store->count, sizeof(struct source)));
	for (int i = 0; i < store->count && done; i++)
	{
		store->sources[i].name = PQgetvalue(store->shards, i, SHARD_NAME);
		done = connection_to_addresses(&store->sources[i].connection, model,
									   PQgetvalue(store->shards, i, SHARD_ADDRESSES));
	}
	return done && take_consistent_snapshots(store);
}

void snapshots_free(struct shard_snapshots *store)
{
	for (int i = 0; i < store->count; i++)
	{
		stop_source(&store->sources[i]);
		connection_free(&store->sources[i].connection);
	}
	connection_free(&store->control);
	PQclear(store->shards);
	free(store->sources);
	free(store->trouble);
}
