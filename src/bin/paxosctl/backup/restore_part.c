/*
 * restore_part.c - brings back some keys, into a live cluster or into a table of an ordinary database.
 *
 * The selected keys of the backup are copied into a temporary table of the target.  The target then computes the differences, and
 * only those keys are changed, with ordinary writes.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "key_batches.h"
#include "key_rows.h"
#include "output.h"
#include "part.h"
#include "request.h"
#include "restore.h"
#include "say.h"
#include "shard_list.h"
#include "times.h"

#define CHANGES_SHOWN "100"

/* ---------------------------------------------------------------- the target */

/* Leased keys are left alone, and only the first shard knows which those are. */
static bool connect_to_cluster(struct part *part, const struct connection *model)
{
	part->given = connection_duplicate(model, "-c statement_timeout=0");
	if (!connect_to_first_shard(&part->first_shard, &part->given, timeout_of(part->arguments),
								"SELECT cluster_id FROM @paxos_status()"))
		return false;
	if (part->first_shard.n_nodes > 0)
		part->target = &part->first_shard;
	return true;
}

static bool connect_to_target(struct part *part, const struct connection *model)
{
	const struct statement anything = {.query = {"SELECT true"}};
	const struct arguments into = {.option[OPTION_DBNAME] = part->arguments->option[OPTION_INTO],
								   .option[OPTION_NO_PASSWORD] = part->arguments->option[OPTION_NO_PASSWORD]};

	part->target = &part->given;
	if (part->fills_table ? !connection_prepare(&part->given, &into) : !connect_to_cluster(part, model))
		return false;
	part->target->accepts_plain_server = part->fills_table;
	/* Unlike the later statements, this one may try several hosts. */
	return ask_status(part->target, &anything, timeout_of(part->arguments)) == EXIT_DONE &&
		   part_configure(part);
}

/* ---------------------------------------------------------------- what is restored */

/* Returns the condition on which the backup's key w replaces key k of the cluster.  A TTL on either side starts over or ends. */
static const char *needs_write(struct part *part)
{
	const char *has_ttl =
		part->first_shard.n_nodes > 0
			? part_format(part, "%s.paxos_ttl(k.key, k.partition) IS NOT NULL", part->target->schema)
			: HAS_TTL;

	return part_format(part, "(w.key, w.value) IS DISTINCT FROM (k.key, k.value) OR w.ttl_ms > 0 OR %s",
					   has_ttl);
}

/* With shards, the comparison reads keys that are newer than its snapshot.  Only a later statement can tell which of them are leased. */
static bool spare_leased_keys(struct part *part)
{
	return part_run(part, format_text("DELETE FROM pg_temp.changes WHERE key IN "
									  "(SELECT k.key FROM %s AS k, paxoskv.kv AS l WHERE " ATTACHES_KEY ")",
									  part_selection(part, "paxoskv.kv", "true")));
}

/* Fills pg_temp.changes. */
static bool find_changes(struct part *part)
{
	const char *current = part_current_keys(part);
	const char *differs = part->fills_table ? "(w.key, w.value, w.revision, w.written_at) IS DISTINCT FROM "
											  "(k.key, k.value, k.revision, k.written_at)"
											: needs_write(part);

	return current != NULL &&
		   part_run(
			   part,
			   format_text(
				   "CREATE TEMP TABLE changes AS SELECT CASE WHEN w.key IS NULL THEN 'delete' "
				   "WHEN k.key IS NULL THEN 'insert' ELSE 'update' END AS action, partition, key, w.value, "
				   "w.revision, "
				   "w.written_at, w.ttl_ms FROM %s AS w FULL JOIN %s AS k USING (partition, key) WHERE %s",
				   part->wanted, current, differs)) &&
		   (part->fills_table || spare_leased_keys(part));
}

/* ---------------------------------------------------------------- changing the target */

struct changes
{
	struct key_batches batches;
	bool are_valid;
};

static void on_change(void *context, const PGresult *row)
{
	struct changes *changes = context;
	const struct key_write write = {PQgetvalue(row, 0, 0), PQgetvalue(row, 0, 1),
									PQgetisnull(row, 0, 2) ? NULL : PQgetvalue(row, 0, 2),
									strtod(PQgetvalue(row, 0, 3), NULL)};

	changes->are_valid = changes->are_valid && batches_add(&changes->batches, &write);
}

static bool write_keys(struct part *part)
{
	struct changes changes = {.are_valid = true};
	const struct statement list = {
		.query =
			{.text = "SELECT partition, key, value, ttl_ms / 1e3 FROM pg_temp.changes ORDER BY key USING ~<~",
			 .on_row = on_change,
			 .context = &changes},
		.is_verbatim = true,
		.no_limit = true,
		.in_transaction = true,
		.keeps_interrupt = true};
	enum exit_status status = EXIT_NOT_DONE;

	/* The batches can continue on another node, which part_configure() has not prepared. */
	connection_set(part->target, "client_encoding", "UTF8");
	if (batches_begin(&changes.batches, part->target, timeout_of(part->arguments)) &&
		ask_status(part->target, &list, timeout_of(part->arguments)) == EXIT_DONE && changes.are_valid)
		status = batches_write(&changes.batches);
	batches_free(&changes.batches);
	part->is_unknown = status == EXIT_UNKNOWN;
	return status == EXIT_DONE;
}

/* Triggers and constraints run as the role that writes, so the table's owner must gain no privileges by that. */
static bool check_owner(struct part *part)
{
	const char *owner = part_value_of(
		part,
		copy_text("SELECT coalesce(min(pg_get_userbyid(relowner)::text), '') FROM pg_class WHERE oid = "
				  "to_regclass('" KEYS_TABLE "') AND NOT pg_has_role(relowner, current_user, 'MEMBER')"));

	if (owner != NULL && owner[0] != '\0')
		complain("table " KEYS_TABLE " must be restored as its owner, \"%s\"\n"
				 "DETAIL:  Functions that the table uses would otherwise run with your privileges.\n"
				 "HINT:  Connect as that role, or as a member of it with PGOPTIONS='-c role=NAME'.",
				 owner);
	return owner != NULL && owner[0] == '\0';
}

/* The transaction stays open, so a dry run or an error rolls back on disconnecting. */
static bool prepare_table(struct part *part, bool is_dry)
{
	/* IF NOT EXISTS would need the privilege to create tables in any case. */
	const char *existing = part_value_of(part, copy_text("SELECT to_regclass('" KEYS_TABLE "')"));

	if (existing == NULL || !part_run(part, copy_text("BEGIN ISOLATION LEVEL READ COMMITTED")))
		return false;
	if (existing[0] == '\0')
		return part_run(part, copy_text("CREATE TABLE " KEYS_TABLE
										" (partition text, key text, value text, revision bigint, "
										"written_at timestamptz, PRIMARY KEY (partition, key))"));
	return (is_dry || part_run(part, copy_text("LOCK TABLE " KEYS_TABLE " IN SHARE ROW EXCLUSIVE MODE"))) &&
		   check_owner(part);
}

static bool write_table(struct part *part)
{
	return part_run(part,
					copy_text("WITH deleted AS (DELETE FROM " KEYS_TABLE " WHERE (partition, key) IN "
							  "(SELECT partition, key FROM pg_temp.changes WHERE action = 'delete')) "
							  "INSERT INTO " KEYS_TABLE " (partition, key, value, revision, written_at) "
							  "SELECT partition, key, value, revision, written_at FROM pg_temp.changes WHERE "
							  "action <> 'delete' "
							  "ON CONFLICT (partition, key) DO UPDATE SET (value, revision, written_at) = "
							  "(excluded.value, excluded.revision, excluded.written_at)")) &&
		   part_commit(part, copy_text("COMMIT"));
}

static bool show_changes(struct part *part, struct session *session)
{
	PGresult *rows = part_execute(part, "SELECT action, ROW(partition, key)::text COLLATE \"C\" AS key "
										"FROM pg_temp.changes ORDER BY 2 LIMIT " CHANGES_SHOWN);

	if (rows != NULL)
		print_table(part->arguments, &session->connection, rows);
	PQclear(rows);
	return rows != NULL;
}

/* The shards of a store have no common revision, and a shard's slots are not its revisions (N12). */
static const char *describe_point(struct part *part, const struct restore_plan *plan)
{
	if (plan->contents.n_shards > 0)
		return part_keep(
			part, time_text(plan->shard != NULL ? plan->time_us : contents_time(plan->contents.shards)));
	return part_format(part, "%s %" PRIu64, plan->contents.is_shard ? "slot" : "revision", plan->revision);
}

static bool bring_back(struct part *part, struct session *session, const char *point)
{
	bool is_dry = part->arguments->option[OPTION_DRY_RUN] != NULL;
	const char *counts;

	if ((part->fills_table && !prepare_table(part, is_dry)) || !find_changes(part))
		return false;
	counts = part_value_of(
		part,
		copy_text("SELECT format('%s to insert, %s to update, %s to delete', "
				  "count(*) FILTER (WHERE action = 'insert'), count(*) FILTER (WHERE action = 'update'), "
				  "count(*) FILTER (WHERE action = 'delete')) FROM pg_temp.changes"));
	if (counts == NULL)
		return false;
	remark("as of %s: %s", point, counts);
	if (is_dry)
		return show_changes(part, session);
	if (!(part->fills_table ? write_table(part) : write_keys(part)))
		return false;
	printf("restored the keys as of %s\n", point);
	return true;
}

static bool check_options(const struct arguments *arguments)
{
	const char *const *option = arguments->option;

	if (option[OPTION_PARTITION] == NULL && option[OPTION_PREFIX] == NULL)
		complain("--into needs --partition or --prefix");
	else if (option[OPTION_PARTITION] != NULL &&
			 is_reserved_partition(option[OPTION_PARTITION], strlen(option[OPTION_PARTITION])))
		complain("partition \"%s\" is reserved for paxoskv", option[OPTION_PARTITION]);
	else if (!is_directory(arguments->words[0]) && !is_regular_file(arguments->words[0]))
		complain("\"%s\" is not a file or directory", arguments->words[0]);
	else
		return true;
	return false;
}

enum exit_status restore_part(struct session *session, const struct arguments *arguments)
{
	struct part part = {.arguments = arguments, .fills_table = arguments->option[OPTION_INTO] != NULL};
	struct restore_plan plan = {0};
	bool done;

	interrupt_on_termination(true);
	done = check_options(arguments) && connect_to_target(&part, &session->connection) &&
		   part_read_backup(&part, &plan) && bring_back(&part, session, describe_point(&part, &plan));
	if (part.is_unknown && part.fills_table)
		complain("some or all of the changes may have been made\nHINT:  Run the same command again. It "
				 "writes only what still differs.");
	PQfinish(part.given.server);
	connection_free(&part.first_shard);
	plan_free(&plan);
	texts_free(&part.owned);
	interrupt_on_termination(false);
	return done ? EXIT_DONE : part.is_unknown ? EXIT_UNKNOWN : EXIT_NOT_DONE;
}
