/*
 * restore_shards.c - restores the backup of a sharded store into one empty cluster per shard, and reattaches them (N14, N18).
 *
 * The clusters are loaded in a single pass over the file, and commit one after another at its end.  A restored shard is detached,
 * so no client sees a part of the store.  When the command is repeated, it skips the shards that have committed.  It recognizes them
 * by the row of the hold under which the backup was taken, so that it never joins shards of different backups.
 */
#include <stdlib.h>
#include <string.h>

#include "store/shards/rules/rows.h"

#include "backup.h"
#include "request.h"
#include "restore.h"
#include "say.h"
#include "shard_list.h"

struct store_restore
{
	const struct arguments *arguments;
	int64_t timeout_ms;
	struct restore_plan plan;
	struct shard_arguments shards;
	/* These three are in the order of the arguments. */
	struct restore *restores;
	struct texts cluster_ids;
	struct texts holds; /* as in struct contents, or "" */
	int count;
};

/* ---------------------------------------------------------------- the clusters */

/* Returns what identifies the cluster of the pinned node, which the caller frees, or NULL after reporting an error. */
static char *identify_node(struct store_restore *store, struct connection *connection)
{
	/* This proves that it has a majority.  A cluster that awaits the rest of a restore refuses it. */
	static const struct statement sync = {
		.query = {"SELECT @paxos_sync()"}, .handled_sqlstate = "55000", .keeps_interrupt = true};
	/* A single node has no cluster ID before its first write, so its start time stands in for that. */
	static const struct statement identify = {
		.query =
			{"SELECT cluster_id, pg_catalog.current_setting('is_superuser')::boolean,"
			 " pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time()) FROM @paxos_status()"},
		.keeps_interrupt = true};
	enum exit_status synced = ask_status(connection, &sync, store->timeout_ms);
	char *id = NULL;
	PGresult *row;

	if ((synced != EXIT_DONE && strcmp(connection->sqlstate, sync.handled_sqlstate) != 0) ||
		(row = ask(connection, &identify, store->timeout_ms, NULL)) == NULL)
		return NULL;
	if (PQgetvalue(row, 0, 1)[0] != 't')
		complain("must be superuser to restore a backup");
	else if (PQgetisnull(row, 0, 0) && synced != EXIT_DONE)
		complain("a node belongs to no cluster yet\nHINT:  See \"paxosctl status\".");
	else
		id = copy_text(PQgetvalue(row, 0, PQgetisnull(row, 0, 0) ? 2 : 0));
	PQclear(row);
	return id;
}

/* Every address is checked, because the store keeps them.  The restore always goes through the first, so that it can be repeated. */
static bool identify_cluster(struct store_restore *store, struct connection *connection)
{
	char *id = NULL;

	for (int i = connection->n_nodes - 1; i >= 0; i--)
	{
		char *other = id;

		connection_pin(connection, i);
		id = identify_node(store, connection);
		if (id != NULL && other != NULL && strcmp(id, other) != 0)
		{
			complain("the addresses belong to different clusters");
			free(id);
			id = NULL;
		}
		free(other);
		if (id == NULL)
			return false;
	}
	texts_add(&store->cluster_ids, id);
	for (int i = 0; i < store->cluster_ids.count - 1; i++)
	{
		if (strcmp(store->cluster_ids.item[i], id) != 0)
			continue;
		complain("the same cluster is given for shard \"%s\"", store->restores[i].shard);
		return false;
	}
	return true;
}

enum
{
	FOUND_SHARD,
	FOUND_STATE,
	FOUND_HOLD,
	FOUND_KEYS
};

/* The server checks again, and more thoroughly, but by then the clusters of other shards would be closed. */
static bool check_is_empty(struct store_restore *store, struct restore *restore)
{
	static const struct statement inspect = {
		.query = {"SELECT (SELECT name FROM paxoskv.stat_shard), (SELECT state FROM paxoskv.stat_shard),"
				  " (SELECT pg_catalog.concat(revision, ' ', value) FROM paxoskv.kv"
				  " WHERE partition OPERATOR(pg_catalog.=) $1 AND key OPERATOR(pg_catalog.=) $2),"
				  " EXISTS (SELECT FROM paxoskv.kv"
				  " WHERE partition OPERATOR(pg_catalog.<>) $1 AND partition OPERATOR(pg_catalog.<>) "
				  "'paxoskv:leases' AND partition OPERATOR(pg_catalog.<>) 'paxoskv:history')",
				  {MEMBERS_PARTITION, SHARD_HOLD_PREPARES},
				  2},
		.handled_sqlstate = "55000",
		.keeps_interrupt = true};
	PGresult *row = ask(&restore->connection, &inspect, store->timeout_ms, NULL);
	bool is_usable = false;

	texts_add(&store->holds, copy_text(row != NULL ? PQgetvalue(row, 0, FOUND_HOLD) : ""));
	/* A cluster that awaits the rest of a restore cannot be read. */
	if (row == NULL)
		return strcmp(restore->connection.sqlstate, inspect.handled_sqlstate) == 0;
	if (strcmp(PQgetvalue(row, 0, FOUND_STATE), "detached") == 0 &&
		strcmp(PQgetvalue(row, 0, FOUND_SHARD), restore->shard) == 0)
		is_usable = restore->is_skipped = true;
	else if (!PQgetisnull(row, 0, FOUND_SHARD))
		complain("cannot restore into a cluster that is already shard \"%s\" of a store\n"
				 "HINT:  Restore into new clusters. If only the last step of this restore was interrupted, "
				 "finish it with "
				 "\"paxosctl shards reattach\" on the first shard.",
				 PQgetvalue(row, 0, FOUND_SHARD));
	else if (PQgetvalue(row, 0, FOUND_KEYS)[0] == 't')
		complain("cannot restore into a cluster that holds data\nHINT:  Restore into a new cluster, or "
				 "delete all keys first.");
	else
		is_usable = true;
	PQclear(row);
	return is_usable;
}

/* Each connection inherits from the one before, so that a password is asked for only once. */
static bool check_clusters(struct store_restore *store, const struct connection *model)
{
	for (int i = 0; i < store->count; i++)
	{
		struct restore *restore = &store->restores[i];

		if (!connection_to_addresses(&restore->connection, model, store->shards.addresses.item[i]) ||
			!identify_cluster(store, &restore->connection) || !check_is_empty(store, restore))
		{
			complain("cannot restore shard \"%s\" into %s; nothing was changed", restore->shard,
					 store->shards.addresses.item[i]);
			return false;
		}
		model = &restore->connection;
	}
	return true;
}

static bool check_skipped(const struct store_restore *store, const struct contents *backup)
{
	for (int i = 0; i < store->count; i++)
	{
		const char *name = store->restores[i].shard;
		const char *hold = contents_find_shard(backup, name)->hold;

		if (!store->restores[i].is_skipped || (hold != NULL && strcmp(hold, store->holds.item[i]) == 0))
			continue;
		complain("the cluster at %s holds shard \"%s\", but not from this backup\n"
				 "HINT:  Restore the backup that it came from, or replace it with a new cluster.",
				 store->shards.addresses.item[i], name);
		return false;
	}
	return true;
}

/* ---------------------------------------------------------------- the restore */

/* A pipe has not been read yet, so what depends on its contents is checked later. */
static bool prepare(struct store_restore *store, const struct connection *model)
{
	const struct contents *backup = &store->plan.contents;

	return plan_restore(&store->plan, store->arguments) &&
		   (!backup->is_complete || restore_check_shards(store->restores, store->count, backup)) &&
		   check_clusters(store, model) && (!backup->is_complete || check_skipped(store, backup));
}

static bool finish_all(struct store_restore *store)
{
	for (int i = 0; i < store->count; i++)
	{
		struct restore *restore = &store->restores[i];

		if (restore->is_skipped)
			remark("shard %s has already been restored from this backup", restore->shard);
		else if (!restore_finish(restore))
		{
			complain("could not restore shard \"%s\"", restore->shard);
			return false;
		}
	}
	return true;
}

static enum exit_status reattach(struct store_restore *store, const char *first_shard)
{
	struct restore *first = store->restores;

	while (strcmp(first->shard, first_shard) != 0)
		first++;
	if (interrupt_came())
		return EXIT_NOT_DONE;
	return shards_reattach(&first->connection, &store->shards, false, store->timeout_ms);
}

static void explain_failure(const struct store_restore *store)
{
	bool has_begun = false;

	for (int i = 0; i < store->count; i++)
		has_begun |= store->restores[i].has_begun || store->restores[i].may_have_begun ||
					 store->restores[i].is_skipped;
	if (has_begun)
		complain("the restore did not finish, and its clusters do not serve clients\n"
				 "HINT:  Run the same command again. It skips the shards that are complete.");
}

static enum exit_status restore_and_reattach(struct store_restore *store)
{
	struct contents backup = {0};
	enum exit_status status = EXIT_NOT_DONE;

	if (restore_send_base(store->restores, store->count, &backup) && check_skipped(store, &backup) &&
		finish_all(store))
		status = reattach(store, backup.shards[0].shard_name);
	if (status == EXIT_DONE)
		remark("reattached all shards; the store is open");
	else if (status == EXIT_NOT_DONE)
		explain_failure(store);
	contents_free(&backup);
	return status;
}

enum exit_status restore_shards(struct session *session, const struct arguments *arguments)
{
	struct connection model = connection_duplicate(&session->connection, DIRECT_OPTIONS);
	struct store_restore store = {.arguments = arguments, .timeout_ms = timeout_of(arguments)};
	enum exit_status status = EXIT_NOT_DONE;

	if (shard_arguments_parse(&store.shards, arguments->words + 1, arguments->count - 1))
	{
		store.count = store.shards.names.count;
		store.restores = resize(NULL, (size_t) store.count * sizeof *store.restores);
	}
	for (int i = 0; i < store.count; i++)
		store.restores[i] = (struct restore){
			.arguments = arguments, .plan = &store.plan, .shard = store.shards.names.item[i]};
	if (store.count > 0 && prepare(&store, &model))
		status = arguments->option[OPTION_DRY_RUN] != NULL ? EXIT_DONE : restore_and_reattach(&store);
	if (status == EXIT_DONE && arguments->option[OPTION_DRY_RUN] != NULL)
		restore_print_plan(&store.plan, NULL);
	for (int i = 0; i < store.count; i++)
	{
		if (store.restores[i].connection.n_nodes > 0)
			restore_release(&store.restores[i]);
		connection_free(&store.restores[i].connection);
	}
	free(store.restores);
	texts_free(&store.cluster_ids);
	texts_free(&store.holds);
	shard_arguments_free(&store.shards);
	plan_free(&store.plan);
	return status;
}
