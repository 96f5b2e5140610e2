/*
 * export.c - "paxosctl export": writes keys as JSON Lines, in the format of docs/reference/paxosctl.md.
 *
 * Only the table has a key's value, TTL and lease in one snapshot, so this queries it directly, in each shard.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "backup.h"
#include "command.h"
#include "key_rows.h"
#include "progress.h"
#include "request.h"
#include "say.h"
#include "shard_snapshots.h"

#define FIRST_LINE "{\"format\":\"paxoskv\",\"version\":1}\n"
#define LAST_LINE "{\"end\":true}\n"

/* The index can find a prefix only within a partition.  This lists them with one probe each. */
#define PARTITIONS                                                                                           \
	"ARRAY(WITH RECURSIVE p (name) AS (SELECT ''::text UNION ALL SELECT (SELECT partition FROM paxoskv.kv "  \
	"WHERE partition ~>~ name ORDER BY partition USING ~<~ LIMIT 1) COLLATE \"default\" FROM p WHERE name "  \
	"IS NOT NULL) TABLE p)"

/*
 * Returns a line for each key, or NULL for a leased one.  $1 is the partition or NULL, and $2 the prefix.  A TTL is rounded up, and an
 * overdue key gets the least that a write accepts, because no key may expire early.
 */
static const char keys_query[] =
	"SELECT CASE WHEN l.key IS NULL THEN format('{\"partition\":%s,\"key\":%s,\"value\":%s%s}\n', "
	"to_json(k.partition), to_json(k.key), to_json(k.value), "
	"',\"ttl\":' || ceil(least(" TTL_SECONDS ", CASE WHEN " HAS_TTL " THEN "
	"greatest(" EXPIRY_EPOCH " - extract(epoch FROM now()), 1) END))) END "
	"FROM paxoskv.kv AS k LEFT JOIN paxoskv.kv AS l ON " ATTACHES_KEY " "
	"WHERE (k.partition = $1 OR $1 IS NULL AND k.partition NOT IN ('paxoskv:cluster', 'paxoskv:commits', "
	"'paxoskv:history', 'paxoskv:leases', 'paxosctl_joins', 'paxosctl_upgrade') "
	"AND ($2 = '' OR k.partition = ANY (" PARTITIONS "))) "
	"AND starts_with(k.key, $2) AND paxoskv.owns(k.partition, k.key) "
	"ORDER BY k.partition USING ~<~, k.key USING ~<~";

struct export
{
	const struct arguments *arguments;
	struct connection connection;
	struct file_writer *writer;
	uint64_t bytes;
	long long keys, leased;
	bool has_failed;
};

static const char *consistency_of(const struct arguments *arguments)
{
	return option_or(arguments, OPTION_CONSISTENCY, "linearizable");
}

static bool begin_snapshot(struct connection *connection, const struct arguments *arguments)
{
	char *level = escape_quotes(consistency_of(arguments), '\'');
	char *set_level = format_text("SET LOCAL paxoskv.read_consistency = E'%s'", level);
	const char *const steps[] = {
		"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", set_level,
		"SET LOCAL search_path = pg_catalog, pg_temp",
		/* With outdated statistics, the planner would compare each key with every leased one. */
		"SET LOCAL enable_nestloop = off",
		/* It could also compare each key with the whole list of partitions. */
		arguments->option[OPTION_PREFIX] != NULL ? "SET LOCAL enable_seqscan = off"
												 : "SET LOCAL enable_seqscan = on",
		/* Naming the keys in the first query makes the snapshot wait for that consistency. */
		"SELECT paxoskv.may_read('paxoskv:leases', 'key/'), EXISTS (SELECT FROM paxoskv.data LIMIT 0)"};
	struct statement step = {.is_verbatim = true, .in_transaction = true, .keeps_interrupt = true};
	PGresult *result = NULL;
	bool sees_all;

	for (size_t i = 0; i < sizeof steps / sizeof steps[0] && (i == 0 || result != NULL); i++)
	{
		PQclear(result);
		step.query.text = steps[i];
		result = ask(connection, &step, timeout_of(arguments), NULL);
	}
	/* Row security would silently hide some keys, and which of the others are leased. */
	sees_all = result != NULL && PQgetvalue(result, 0, 0)[0] == 't';
	if (result != NULL && !sees_all)
		complain("permission denied to export from a store with restricted partitions\n"
				 "HINT:  Connect as a superuser, or as a member of paxoskv_admin or pg_read_all_data.");
	PQclear(result);
	free(set_level);
	free(level);
	return sees_all;
}

static void on_key(void *context, const PGresult *row)
{
	struct export *export = context;
	size_t length = (size_t) PQgetlength(row, 0, 0);

	export->keys += length > 0;
	export->leased += length == 0;
	if (export->has_failed)
		return;
	progress_show("exporting", export->bytes += length, 0);
	if ((export->has_failed = !writer_add(export->writer, PQgetvalue(row, 0, 0), length)))
		cancel_silently();
}

static bool copy_keys(struct export *export, struct connection *connection)
{
	const struct arguments *arguments = export->arguments;
	const struct statement keys = {
		.query = {.text = keys_query,
				  .values = {arguments->option[OPTION_ALL] != NULL ? NULL : partition_of(arguments),
							 option_or(arguments, OPTION_PREFIX, "")},
				  .count = 2,
				  .on_row = on_key,
				  .context = export},
		.is_verbatim = true,
		.no_limit = true,
		.in_transaction = true,
		.keeps_interrupt = true};
	bool copied = ask_status(connection, &keys, timeout_of(arguments)) == EXIT_DONE;

	progress_end();
	set_silent(false);
	return copied && !export->has_failed;
}

static enum attempt begin_shard_snapshots(struct shard_snapshots *store)
{
	for (int i = 0; i < store->count; i++)
	{
		if (!begin_snapshot(&store->sources[i].connection, store->arguments))
			return ATTEMPT_FAILED;
	}
	return ATTEMPT_DONE;
}

static bool write_export(struct file_writer *writer, void *context)
{
	struct export *export = context;
	const struct arguments *arguments = export->arguments;
	/* Unlike the later statements, this one may try several hosts.  It also brings the node's list of shards up to date. */
	const struct statement sync = {.query = {"SELECT @paxos_sync($1)", {consistency_of(arguments)}, 1},
								   .keeps_interrupt = true};
	struct shard_snapshots store = {.verb = "export", .arguments = arguments, .take = begin_shard_snapshots};
	bool done = ask_status(&export->connection, &sync, timeout_of(arguments)) == EXIT_DONE &&
				snapshots_find_shards(&store, &export->connection) &&
				(store.shards != NULL ? snapshots_take(&store, &export->connection)
									  : begin_snapshot(&export->connection, arguments)) &&
				writer_add(writer, FIRST_LINE, strlen(FIRST_LINE));

	export->writer = writer;
	if (done && store.shards == NULL)
		done = copy_keys(export, &export->connection);
	for (int i = 0; i < store.count && done; i++)
		done = copy_keys(export, &store.sources[i].connection);
	snapshots_free(&store);
	return done && writer_add(writer, LAST_LINE, strlen(LAST_LINE));
}

enum exit_status run_export(struct session *session, const struct arguments *arguments)
{
	struct export export = {.arguments = arguments,
							.connection = connection_duplicate(&session->connection, "")};
	const char *partition = partition_of(arguments);
	bool done = false;

	connection_set(&export.connection, "client_encoding", "UTF8");
	if (arguments->option[OPTION_ALL] != NULL && arguments->option[OPTION_PARTITION] != NULL)
		complain("--all and --partition cannot be used together");
	else if (arguments->count > 1 && arguments->option[OPTION_THIS_SHARD] != NULL)
		complain("--this-shard takes only one FILE");
	else if (is_reserved_partition(partition, strlen(partition)))
		complain("partition \"%s\" is reserved for paxoskv", partition);
	else
		done = backup_write_file(arguments->words[0], "an export", write_export, &export);
	connection_leave(&export.connection, NULL);
	if (done && export.leased > 0)
		remark("keys skipped because they belong to a lease: %lld", export.leased);
	if (done)
		remark("keys exported: %lld", export.keys);
	return done ? EXIT_DONE : EXIT_NOT_DONE;
}
