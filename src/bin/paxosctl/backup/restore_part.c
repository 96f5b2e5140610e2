/*
 * restore_part.c - brings back some keys or one table, into a live cluster or an ordinary database.
 *
 * The backup is restored into a scratch server, and the selected rows are copied from there into a temporary table of the target.
 * The target then computes the differences, and changes only those rows, with ordinary writes.  Both sessions have only
 * pg_catalog in their search_path, and rows are compared as text, so no type needs an equality operator.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "output.h"
#include "part.h"
#include "request.h"
#include "restore.h"
#include "say.h"
#include "shard_list.h"
#include "times.h"

#define CHANGES_SHOWN "100"

/* ---------------------------------------------------------------- the target */

/* Tables in primary mode are writable only on the primary.  If it is not among the hosts, the server's error says where it is. */
static bool connect_to_cluster(struct part *part)
{
	const struct statement question = {
		.query = {"SELECT term IS NULL OR primary_id OPERATOR(pg_catalog.=) node_id FROM @paxos_status()"}};
	const struct statement anything = {.query = {"SELECT true"}};
	bool is_found = false;

	for (int i = 0; i <= part->cluster.n_nodes && !is_found; i++)
	{
		bool takes_any = i == part->cluster.n_nodes;
		PGresult *row;

		connection_pin(&part->cluster, takes_any ? -1 : i);
		set_silent(!takes_any);
		row = ask(&part->cluster, takes_any ? &anything : &question, timeout_of(part->arguments), NULL);
		is_found = row != NULL && PQgetvalue(row, 0, 0)[0] == 't';
		PQclear(row);
	}
	set_silent(false);
	part->target = is_found ? part->cluster.server : NULL;
	return is_found && PQsetnonblocking(part->target, 0) == 0;
}

/* Leased keys are left alone, and only the first shard knows which those are. */
static bool move_to_first_shard(struct part *part)
{
	const struct statement anything = {.query = {"SELECT true"}};
	enum exit_status status = EXIT_DONE;

	connection_pin(&part->cluster, -1);
	if (!connect_to_first_shard(&part->first_shard, &part->cluster, timeout_of(part->arguments),
								"SELECT cluster_id FROM @paxos_status()"))
		return false;
	if (part->first_shard.n_nodes > 0)
		status = ask_status(&part->first_shard, &anything, timeout_of(part->arguments));
	part->target = part_target_cluster(part)->server;
	return status == EXIT_DONE && PQsetnonblocking(part->target, 0) == 0;
}

static bool connect_to_target(struct part *part)
{
	const char *const keywords[] = {"dbname", "fallback_application_name", NULL};
	const char *const values[] = {part->arguments->option[OPTION_INTO], "paxosctl", NULL};

	if (values[0] == NULL)
		return connect_to_cluster(part) &&
			   (part->arguments->option[OPTION_TABLE] != NULL || move_to_first_shard(part));
	part->target = PQconnectdbParams(keywords, values, true);
	if (PQstatus(part->target) != CONNECTION_OK)
		complain("%s", part_keep(part, trouble_text(NULL, part->target)));
	return PQstatus(part->target) == CONNECTION_OK;
}

/* ---------------------------------------------------------------- what is restored */

static bool select_table(struct part *part)
{
	const char *name = part->arguments->option[OPTION_TABLE];
	PGresult *rows = part_execute(
		part->scratch.server,
		part_format(part,
					"SELECT format('\"%%s\".\"%%s\"', replace(nspname, '\"', '\"\"'), replace(relname, "
					"'\"', '\"\"')), "
					"relkind = 'r', string_agg(quote_ident(attname), ', ' ORDER BY attnum), "
					"string_agg(quote_ident(attname), ', ' ORDER BY attnum) FILTER (WHERE attnum = ANY "
					"(conkey)), "
					"string_agg(quote_ident(attname), ', ' ORDER BY attnum) FILTER (WHERE attnum <> ALL "
					"(conkey) AND attidentity <> 'a'), pg_get_userbyid(min(relowner)), "
					"bool_or(nspname = 'replicated' AND nspname NOT IN (SELECT name FROM paxoskv.schemas)) "
					"FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace "
					"JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND "
					"attgenerated = '' "
					"LEFT JOIN pg_constraint ON conrelid = c.oid AND contype = 'p' AND NOT EXISTS "
					"(SELECT FROM pg_attribute AS g "
					"WHERE g.attrelid = c.oid AND g.attnum = ANY (conkey) AND g.attgenerated <> '') "
					"WHERE relkind IN ('r', 'p') AND nspname NOT IN ('pg_catalog', "
					"'information_schema', 'paxoskv') "
					"AND %s IN (relname::text, nspname || '.' || relname) GROUP BY 1, 2",
					part_literal(part, name)));
	bool is_found = PQntuples(rows) == 1;

	if (is_found)
	{
		part->table = part_field(part, rows, 0);
		part->source = part->current =
			part_format(part, "%s%s", PQgetvalue(rows, 0, 1)[0] == 't' ? "ONLY " : "", part->table);
		part->columns = part_field(part, rows, 2);
		part->key = part_field(part, rows, 3);
		part->others = part_field(part, rows, 4);
		part->owner = part_field(part, rows, 5);
		part->is_multi_writer =
			part->arguments->option[OPTION_INTO] == NULL && PQgetvalue(rows, 0, 6)[0] == 't';
	}
	else if (rows != NULL)
		complain("the backup has %s named \"%s\"\nHINT:  Write SCHEMA.TABLE, in its exact case and without "
				 "quotes.",
				 PQntuples(rows) == 0 ? "no table" : "several tables", name);
	PQclear(rows);
	return is_found;
}

/* Without a primary key, equal rows are told apart by numbering them. */
static void describe_changes(struct part *part)
{
	const char *key = part_keep(
		part, part->key != NULL
				  ? format_text("ROW(%s)::text", part->key)
				  : format_text("ROW(%s)::text || ' #' || row_number() OVER (PARTITION BY ROW(%s)::text)",
								part->columns, part->columns));
	const char *select = part_format(
		part, "SELECT (%s) COLLATE \"C\" AS id, ROW(%s)::text COLLATE \"C\" AS content", key, part->columns);

	part->changes = part_format(
		part,
		"(SELECT CASE WHEN w.id IS NULL THEN 'delete' WHEN c.id IS NULL THEN 'insert' ELSE 'update' END "
		"AS action, id AS key, old_table, old_row, new_row, "
		"coalesce(octet_length(w.content), 0) + coalesce(octet_length(c.content), 0) AS bytes "
		"FROM (%s, ctid AS new_row FROM pg_temp.wanted) AS w "
		"FULL JOIN (%s, %s FROM %s AS t WHERE %s) AS c USING (id) "
		"WHERE w.content IS DISTINCT FROM c.content)",
		select, select,
		part->table != NULL ? "tableoid AS old_table, ctid AS old_row"
							: "partition AS old_table, key AS old_row",
		part->current, part->scope != NULL ? part->scope : "true");
}

static bool copy_rows(struct part *part)
{
	bool copied =
		part_run(part, part->target,
				 format_text("CREATE TEMP TABLE wanted AS SELECT %s FROM %s AS t LIMIT 0", part->columns,
							 part->current)) &&
		part_copy(part, part->scratch.server,
				  format_text("COPY (SELECT %s FROM %s AS t) TO STDOUT", part->columns, part->source),
				  part->target, copy_text(OWN_SEARCH_PATH "; COPY pg_temp.wanted FROM STDIN")) &&
		part_run(part, part->target, copy_text(SAFE_SEARCH_PATH));

	/* A key that the target has, but that "current" leaves out, is leased. */
	if (copied && part->table == NULL)
		copied =
			part_run(part, part->target,
					 format_text("DELETE FROM pg_temp.wanted AS w WHERE EXISTS (SELECT FROM %s AS k "
								 "WHERE k.partition = w.partition AND k.key = w.key) AND NOT EXISTS (SELECT "
								 "FROM %s AS c WHERE c.key = w.key)",
								 part->all_keys, part->current));
	return copied && part_run(part, part->target, copy_text("ANALYZE pg_temp.wanted"));
}

/* ---------------------------------------------------------------- changing the target */

static bool write_keys(struct part *part)
{
	const char *schema = part_target_cluster(part)->schema;
	const char *ttl_argument;

	/* The argument is left out unless it is needed, because releases before 0.6.0 do not have it. */
	if (!part_copy_ttls(part) ||
		(ttl_argument = part_value_of(
			 part, copy_text("SELECT coalesce((SELECT ', ttl => t.ttl' FROM pg_temp.ttls LIMIT 1), '')"))) ==
			NULL)
		return false;
	return part_commit(part,
					   format_text("SELECT count(CASE action WHEN 'delete' THEN %s.paxos_delete(old_row, "
								   "partition => old_table)::text "
								   "ELSE %s.paxos_put(w.key, w.value, partition => w.partition%s)::text END) "
								   "FROM (SELECT * FROM %s AS c ORDER BY key) AS c LEFT JOIN pg_temp.wanted "
								   "AS w ON w.ctid = new_row LEFT JOIN pg_temp.ttls AS t ON t.key = w.key",
								   schema, schema, ttl_argument, part->changes));
}

static bool show_changes(struct part *part, struct session *session)
{
	PGresult *rows = part_execute(
		part->target, part_format(part, "SELECT action, key FROM %s AS c ORDER BY key LIMIT " CHANGES_SHOWN,
								  part->changes));

	if (rows != NULL)
		print_table(part->arguments, &session->connection, rows);
	PQclear(rows);
	return rows != NULL;
}

/* The shards of a store have no common revision, and a shard's slots are not its revisions (N12). */
static const char *describe_point(struct part *part, const struct restore_plan *plan)
{
	if (plan->contents.n_shards > 0)
		return part_keep(part, time_text(plan->time_us));
	return part_format(part, "%s %" PRIu64, plan->contents.is_shard ? "slot" : "revision", plan->revision);
}

static bool bring_back(struct part *part, struct session *session, const char *point)
{
	bool is_dry = part->arguments->option[OPTION_DRY_RUN] != NULL;
	const char *counts;

	if (((part->table == NULL || part->is_multi_writer) &&
		 !part_run(part, part->target,
				   format_text("SELECT %s.paxos_sync()", part_target_cluster(part)->schema))) ||
		(part->table == NULL && !part_read_current_keys(part)) ||
		(part->table != NULL && !part_prepare_table(part, is_dry)) || !copy_rows(part) ||
		(part->table != NULL && !part_check_key(part)))
		return false;
	describe_changes(part);
	if ((counts = part_value_of(
			 part,
			 format_text(
				 "SELECT format('%%s to insert, %%s to update, %%s to delete', "
				 "count(*) FILTER (WHERE action = 'insert'), count(*) FILTER (WHERE action = 'update'), "
				 "count(*) FILTER (WHERE action = 'delete')) FROM %s AS c",
				 part->changes))) == NULL)
		return false;
	remark("as of %s: %s", point, counts);
	if (is_dry)
		return show_changes(part, session);
	if (part->table != NULL ? !part_write_table(part) : !write_keys(part))
		return false;
	printf("restored %s as of %s\n", part->arguments->option[OPTION_TABLE] != NULL ? "the table" : "the keys",
		   point);
	return true;
}

static bool check_options(const struct arguments *arguments)
{
	const char *const *option = arguments->option;
	bool selects_keys = option[OPTION_PARTITION] != NULL || option[OPTION_PREFIX] != NULL;

	if (selects_keys == (option[OPTION_TABLE] != NULL))
		complain("select either keys, with --partition and --prefix, or one table, with --table");
	else if (option[OPTION_PARTITION] != NULL &&
			 is_reserved_partition(option[OPTION_PARTITION], strlen(option[OPTION_PARTITION])))
		complain("partition \"%s\" is reserved for paxoskv", option[OPTION_PARTITION]);
	else if (!is_directory(arguments->words[0]) && !is_regular_file(arguments->words[0]))
		complain("\"%s\" is not a file or directory", arguments->words[0]);
	else
		return true;
	return false;
}

/* Narrows the plan to the shard of --shard. */
static bool choose_shard(const struct arguments *arguments, struct restore_plan *plan)
{
	const char *name = arguments->option[OPTION_SHARD];
	const struct contents *shard = name != NULL ? plan_find_shard(&plan->contents, name) : NULL;

	if (shard != NULL)
		plan_select_shard(plan, shard);
	if (name != NULL || plan->contents.n_shards == 0 || arguments->option[OPTION_TABLE] == NULL)
		return name == NULL || shard != NULL;
	complain("the backup is of a sharded store, in which each shard has its own tables\n"
			 "HINT:  Name the table's shard with --shard, and a node of that shard with --host.");
	return false;
}

enum exit_status restore_part(struct session *session, const struct arguments *arguments)
{
	struct part part = {.arguments = arguments,
						.cluster = connection_duplicate(&session->connection, "-c statement_timeout=0")};
	struct restore_plan plan = {0};
	bool done;

	interrupt_on_termination(true);
	done = check_options(arguments) && connect_to_target(&part) &&
		   part_run(&part, part.target, copy_text(SESSION_SETTINGS)) &&
		   (part.superuser = part_value_of(&part, copy_text("SELECT pg_get_userbyid(10)"))) != NULL &&
		   plan_restore(&plan, arguments) && choose_shard(arguments, &plan);
	if (arguments->option[OPTION_TABLE] != NULL)
		done = done && part_restore_scratch(&part, &part.scratch, &plan) && select_table(&part);
	else
		done = done && part_select_keys(&part, &plan);
	done = done && bring_back(&part, session, describe_point(&part, &plan));
	if (part.is_unknown)
		complain("some or all of the changes may have been made\nHINT:  Run the same command again. It "
				 "writes only what still differs.");
	if (arguments->option[OPTION_INTO] != NULL)
		PQfinish(part.target);
	connection_leave(&part.cluster, NULL);
	connection_free(&part.first_shard);
	scratch_remove(&part.scratch);
	plan_free(&plan);
	texts_free(&part.owned);
	interrupt_on_termination(false);
	return done ? EXIT_DONE : part.is_unknown ? EXIT_UNKNOWN : EXIT_NOT_DONE;
}
