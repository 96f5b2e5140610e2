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

#include "backup.h"
#include "output.h"
#include "request.h"
#include "restore.h"
#include "say.h"
#include "scratch.h"

#define CHANGES_SHOWN "100"
#define KEYS_TABLE "public.restored_keys"

/* With these, a value's text is exact and means the same on both servers.  Row security must not hide rows silently. */
#define SESSION_SETTINGS                                                                                     \
	"SET search_path = pg_catalog, pg_temp; SET client_encoding = UTF8; SET DateStyle = ISO; "               \
	"SET lock_timeout = '10s'; SET IntervalStyle = postgres; SET extra_float_digits = 3; SET row_security "  \
	"= off; SET xmloption = "                                                                                \
	"content"

/* The texts are SQL, and belong to "owned". */
struct part
{
	const struct arguments *arguments;
	struct connection cluster; /* not opened with --into */
	PGconn *target;
	struct scratch scratch;
	struct texts owned;
	bool is_unknown; /* whether the target was changed */

	const char *table;   /* in the target; NULL for the keys of a cluster */
	const char *source;  /* FROM clause in the scratch server */
	const char *current; /* FROM clause in the target */
	const char *columns; /* those that can be written */
	const char *key;     /* the columns of the primary key, or NULL */
	const char *others;  /* the columns outside of it, or NULL */
	const char *create;  /* creates the table */
	const char *owner;   /* of the table in the backup, unquoted */

	const char *changes; /* a query with the columns action, key, old_table, old_row and new_row */
};

static const char *keep(struct part *part, char *text)
{
	texts_add(&part->owned, text);
	return text;
}

static const char *literal(struct part *part, const char *text)
{
	char *escaped = escape_quotes(text, '\'');
	const char *quoted = keep(part, format_text("E'%s'", escaped));

	free(escaped);
	return quoted;
}

/* Returns NULL after reporting an error. */
static PGresult *execute(PGconn *server, const char *sql)
{
	PGresult *result = interrupt_came() ? NULL : PQexec(server, sql);
	ExecStatusType status = PQresultStatus(result);
	char *trouble;

	if (status == PGRES_TUPLES_OK || status == PGRES_COMMAND_OK || status == PGRES_COPY_IN ||
		status == PGRES_COPY_OUT)
		return result;
	trouble = result == NULL && interrupt_came() ? copy_text("canceled") : trouble_text(result, server);
	complain("%s", trouble);
	free(trouble);
	PQclear(result);
	return NULL;
}

/* Takes over the statement. */
static bool run(struct part *part, PGconn *server, char *sql)
{
	PGresult *result = execute(server, keep(part, sql));

	PQclear(result);
	return result != NULL;
}

static const char *field(struct part *part, const PGresult *rows, int column)
{
	return PQgetisnull(rows, 0, column) ? NULL : keep(part, copy_text(PQgetvalue(rows, 0, column)));
}

/* Takes over the query, which has one value.  Returns NULL after reporting an error. */
static const char *value_of(struct part *part, char *sql)
{
	PGresult *row = execute(part->target, keep(part, sql));
	const char *value = row != NULL ? field(part, row, 0) : NULL;

	PQclear(row);
	return value;
}

/* ---------------------------------------------------------------- the target */

/* Tables in primary mode are writable only on the primary.  If it is not among the hosts, the server's error says where it is. */
static bool connect_to_cluster(struct part *part)
{
	const struct statement question = {
		.query = {"SELECT term IS NULL OR primary_id OPERATOR(pg_catalog.=) node_id FROM @paxos_status()"}};
	const struct statement anything = {.query = {"SELECT true"}};
	enum exit_status status;
	bool is_found = false;

	for (int i = 0; i <= part->cluster.n_nodes && !is_found; i++)
	{
		bool takes_any = i == part->cluster.n_nodes;
		PGresult *row;

		connection_pin(&part->cluster, takes_any ? -1 : i);
		set_silent(!takes_any);
		row = ask(&part->cluster, takes_any ? &anything : &question, timeout_of(part->arguments), &status);
		is_found = row != NULL && PQgetvalue(row, 0, 0)[0] == 't';
		PQclear(row);
	}
	set_silent(false);
	part->target = is_found ? part->cluster.server : NULL;
	return is_found && PQsetnonblocking(part->target, 0) == 0;
}

static bool connect_to_target(struct part *part)
{
	const char *const keywords[] = {"dbname", "fallback_application_name", NULL};
	const char *const values[] = {part->arguments->option[OPTION_INTO], "paxosctl", NULL};

	if (values[0] == NULL)
		return connect_to_cluster(part);
	part->target = PQconnectdbParams(keywords, values, true);
	if (PQstatus(part->target) != CONNECTION_OK)
		complain("%s", keep(part, trouble_text(NULL, part->target)));
	return PQstatus(part->target) == CONNECTION_OK;
}

/* ---------------------------------------------------------------- what is restored */

static void select_keys(struct part *part)
{
	const char *const *option = part->arguments->option;
	const char *partition =
		literal(part, option[OPTION_PARTITION] != NULL ? option[OPTION_PARTITION] : "default");

	/* A key that goes with a lease (command/leases.h) belongs to a running client, and is left alone. */
	part->source = keep(
		part,
		format_text(
			"(SELECT * FROM paxoskv.kv AS k WHERE partition = %s AND starts_with(key, %s) AND NOT EXISTS ("
			"SELECT FROM paxoskv.kv AS l WHERE l.partition = 'paxoskv:leases' AND starts_with(l.key, 'key/') "
			"AND l.revision = k.revision AND l.value = octet_length(k.partition) || ':' || k.partition || "
			"k.key))",
			partition, literal(part, option[OPTION_PREFIX] != NULL ? option[OPTION_PREFIX] : "")));
	part->current = part->source;
	part->key = "partition, key";
	part->columns = "partition, key, value";
	if (option[OPTION_INTO] == NULL)
		return;
	part->current = part->table = KEYS_TABLE;
	part->others = "value, revision, written_at";
	part->columns = "partition, key, value, revision, written_at";
	part->create = "CREATE TABLE " KEYS_TABLE " (partition text, key text, value text, revision bigint, "
				   "written_at timestamptz, PRIMARY KEY (partition, key))";
}

static bool select_table(struct part *part)
{
	const char *name = part->arguments->option[OPTION_TABLE];
	PGresult *rows = execute(
		part->scratch.server,
		keep(part,
			 format_text(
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
				 literal(part, name))));
	bool is_found = PQntuples(rows) == 1;

	if (is_found)
	{
		part->table = field(part, rows, 0);
		part->source = part->current =
			keep(part, format_text("%s%s", PQgetvalue(rows, 0, 1)[0] == 't' ? "ONLY " : "", part->table));
		part->columns = field(part, rows, 2);
		part->key = field(part, rows, 3);
		part->others = field(part, rows, 4);
		part->owner = field(part, rows, 5);
		if (part->arguments->option[OPTION_INTO] == NULL && PQgetvalue(rows, 0, 6)[0] == 't')
		{
			complain(
				"cannot restore a table of the multi-writer mode into the cluster\n"
				"HINT:  Use --into to restore it into an ordinary database, and copy the rows from there.");
			is_found = false;
		}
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
	const char *key = keep(
		part, part->key != NULL
				  ? format_text("ROW(%s)::text", part->key)
				  : format_text("ROW(%s)::text || ' #' || row_number() OVER (PARTITION BY ROW(%s)::text)",
								part->columns, part->columns));
	const char *select =
		keep(part, format_text("SELECT (%s) COLLATE \"C\" AS id, ROW(%s)::text COLLATE \"C\" AS content", key,
							   part->columns));

	part->changes = keep(
		part,
		format_text(
			"(SELECT CASE WHEN w.id IS NULL THEN 'delete' WHEN c.id IS NULL THEN 'insert' ELSE 'update' END "
			"AS action, id AS key, old_table, old_row, new_row FROM (%s, ctid AS new_row FROM "
			"pg_temp.wanted) AS w "
			"FULL JOIN (%s, %s FROM %s AS t) AS c USING (id) WHERE w.content IS DISTINCT FROM c.content)",
			select, select,
			part->table != NULL ? "tableoid AS old_table, ctid AS old_row"
								: "partition AS old_table, key AS old_row",
			part->current));
}

static bool copy_rows(struct part *part)
{
	PGconn *from = part->scratch.server;
	char *row;
	int length;
	bool copied;

	if (!run(part, part->target,
			 format_text("CREATE TEMP TABLE wanted AS SELECT %s FROM %s AS t LIMIT 0", part->columns,
						 part->current)) ||
		!run(part, from,
			 format_text("COPY (SELECT %s FROM %s AS t) TO STDOUT", part->columns, part->source)) ||
		!run(part, part->target, copy_text("COPY pg_temp.wanted FROM STDIN")))
		return false;
	for (copied = true; copied && (length = PQgetCopyData(from, &row, false)) > 0; PQfreemem(row))
		copied = PQputCopyData(part->target, row, length) == 1 && !interrupt_came();
	/* A row that is missing from the copy would be deleted from the target, so both ends must confirm that it is complete. */
	copied = copied && PQputCopyEnd(part->target, NULL) == 1;
	for (int end = 0; end < 2 && copied; end++)
	{
		PGconn *server = end == 0 ? from : part->target;
		PGresult *result = PQgetResult(server);

		if (!(copied = PQresultStatus(result) == PGRES_COMMAND_OK))
			complain("%s", keep(part, trouble_text(result, server)));
		PQclear(result);
	}
	if (!copied)
		complain("could not copy the rows from the temporary server");
	/* A key that the target has, but that "current" leaves out, is leased. */
	if (copied && part->table == NULL)
		copied = run(part, part->target,
					 format_text("DELETE FROM pg_temp.wanted AS w WHERE EXISTS (SELECT FROM paxoskv.kv AS k "
								 "WHERE k.partition = w.partition AND k.key = w.key) AND NOT EXISTS (SELECT "
								 "FROM %s AS c WHERE c.key = w.key)",
								 part->current));
	return copied && run(part, part->target, copy_text("ANALYZE pg_temp.wanted"));
}

/* ---------------------------------------------------------------- changing the target */

/* After the first write, an error that leaves the outcome open must not be reported as a failure. */
static bool commit(struct part *part, char *sql)
{
	bool is_sent = !interrupt_came();
	bool done = run(part, part->target, sql);

	part->is_unknown = !done && is_sent;
	return done;
}

static bool write_keys(struct part *part)
{
	const char *schema = part->cluster.schema;

	return commit(part, format_text("SELECT count(CASE action WHEN 'delete' THEN %s.paxos_delete(old_row, "
									"partition => old_table)::text "
									"ELSE %s.paxos_put(w.key, w.value, partition => w.partition)::text END) "
									"FROM (SELECT * FROM %s AS c ORDER BY key) AS c LEFT JOIN pg_temp.wanted "
									"AS w ON w.ctid = new_row",
									schema, schema, part->changes));
}

/* The table and its partitions, as a list of OIDs. */
static const char *tree_of(struct part *part)
{
	const char *name = literal(part, part->table);

	return keep(
		part, format_text("(SELECT %s::regclass UNION SELECT relid FROM pg_partition_tree(%s))", name, name));
}

/* The rows in the backup already have the effects of the triggers.  Returns the SQL that enables them again, or NULL. */
static const char *disable_triggers(struct part *part)
{
	const char *triggers = keep(
		part,
		format_text("FROM pg_trigger WHERE tgrelid IN %s AND NOT tgisinternal AND tgenabled IN ('O', 'A')",
					tree_of(part)));
	const char *enable =
		value_of(part, format_text("SELECT 'SET CONSTRAINTS ALL IMMEDIATE;' || "
								   "coalesce(string_agg(format('ALTER TABLE ONLY %%s ENABLE %%s "
								   "TRIGGER %%I;', tgrelid::regclass, CASE tgenabled WHEN 'A' THEN 'ALWAYS' "
								   "END, tgname), ''), '') %s",
								   triggers));
	const char *disable =
		enable == NULL ? NULL
					   : value_of(part, format_text("SELECT 'SELECT;' || coalesce(string_agg(format('ALTER "
													"TABLE ONLY %%s DISABLE TRIGGER %%I;', "
													"tgrelid::regclass, tgname), ''), '') %s",
													triggers));

	return disable != NULL && run(part, part->target, copy_text(disable)) ? enable : NULL;
}

/* Foreign keys with CASCADE or SET NULL can change rows that the user has not asked to restore. */
static bool check_side_effects(struct part *part)
{
	const char *changed = value_of(
		part, format_text("SELECT coalesce(min(relid::regclass::text), '') FROM pg_stat_xact_user_tables "
						  "WHERE n_tup_upd + n_tup_del > 0 AND relid NOT IN %s AND schemaname <> 'paxoskv'",
						  tree_of(part)));

	if (changed != NULL && changed[0] == '\0')
		changed = value_of(part, format_text("SELECT coalesce(min(%s), '') FROM %s AS c",
											 literal(part, part->table), part->changes));
	if (changed != NULL && changed[0] != '\0')
		complain("restoring the table would leave other changes in table %s, so nothing was changed\n"
				 "DETAIL:  A foreign key cascades there, or a column cannot be written.\n"
				 "HINT:  Use --into to restore it into an ordinary database, and copy the rows that you need "
				 "from there.",
				 changed);
	return changed != NULL && changed[0] == '\0';
}

static bool write_rows(struct part *part)
{
	const char *enable_triggers = disable_triggers(part);

	if (enable_triggers == NULL ||
		!run(part, part->target,
			 format_text("DELETE FROM %s WHERE (tableoid, ctid) IN (SELECT old_table, old_row FROM %s AS c "
						 "WHERE action = 'delete')",
						 part->current, part->changes)) ||
		(part->others != NULL &&
		 !run(part, part->target,
			  format_text("UPDATE %s AS t SET (%s) = (SELECT %s FROM pg_temp.wanted WHERE ctid = c.new_row) "
						  "FROM %s AS c "
						  "WHERE c.action = 'update' AND t.tableoid = c.old_table AND t.ctid = c.old_row",
						  part->current, part->others, part->others, part->changes))) ||
		!run(part, part->target,
			 format_text("INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM pg_temp.wanted "
						 "WHERE ctid IN (SELECT new_row FROM %s AS c WHERE action = 'insert')",
						 part->table, part->columns, part->columns, part->changes)) ||
		!run(part, part->target, copy_text(enable_triggers)) || !check_side_effects(part))
		return false;
	return commit(part, copy_text("COMMIT"));
}

static bool create_table(struct part *part)
{
	const char *create = part->create;

	if (create == NULL)
	{
		char *script =
			scratch_dump_table(&part->scratch, part->table, part->arguments->option[OPTION_INTO] == NULL);

		if (script == NULL)
			return false;
		create = keep(part, script);
	}
	return run(part, part->target, copy_text(create)) && run(part, part->target, copy_text(SESSION_SETTINGS));
}

/* A sequence that was dropped or restarted would repeat the values of restored rows. */
static bool advance_sequences(struct part *part)
{
	PGresult *statements = execute(
		part->target,
		keep(part, format_text(
					   "SELECT format('SELECT setval(%%1$L, max(%%2$I)) FROM pg_temp.wanted "
					   "HAVING max(%%2$I) > coalesce(pg_sequence_last_value(%%1$L), 0)', s, attname) "
					   "FROM pg_attribute, pg_get_serial_sequence(attrelid::regclass::text, attname) AS s "
					   "WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped AND s IS NOT NULL",
					   literal(part, part->table))));
	bool done = statements != NULL;

	for (int i = 0; done && i < PQntuples(statements); i++)
		done = run(part, part->target, copy_text(PQgetvalue(statements, i, 0)));
	PQclear(statements);
	return done;
}

static bool show_changes(struct part *part, struct session *session)
{
	PGresult *rows =
		execute(part->target,
				keep(part, format_text("SELECT action, key FROM %s AS c ORDER BY key LIMIT " CHANGES_SHOWN,
									   part->changes)));

	if (rows != NULL)
		print_table(part->arguments, &session->connection, rows);
	PQclear(rows);
	return rows != NULL;
}

/* Constraints, domains and index expressions run as the role that writes, so the owner must gain no privileges by that. */
static bool check_owner(struct part *part)
{
	bool keeps_owner = part->owner != NULL && part->arguments->option[OPTION_INTO] == NULL;
	const char *owner = value_of(
		part, format_text("SELECT coalesce(min(rolname::text), '') FROM pg_roles WHERE NOT pg_has_role(oid, "
						  "session_user, 'MEMBER') "
						  "AND oid = coalesce((SELECT relowner FROM pg_class WHERE oid = to_regclass(%s)), "
						  "(SELECT oid FROM pg_roles WHERE rolname = %s))",
						  literal(part, part->table), keeps_owner ? literal(part, part->owner) : "NULL"));

	if (owner != NULL && owner[0] != '\0')
		complain("table %s must be restored as its owner, \"%s\"\n"
				 "DETAIL:  Functions that the table uses would otherwise run with your privileges.\n"
				 "HINT:  Connect as that role.",
				 part->table, owner);
	return owner != NULL && owner[0] == '\0';
}

/* Leaves a table's transaction open, so that a dry run or an error rolls back when the connection is closed. */
static bool prepare_target(struct part *part, bool is_dry)
{
	const char *exists;

	if (part->table == NULL)
		return run(part, part->target, format_text("SELECT %s.paxos_sync()", part->cluster.schema));
	if (!run(part, part->target, copy_text("BEGIN ISOLATION LEVEL READ COMMITTED")) ||
		(exists = value_of(
			 part, format_text("SELECT to_regclass(%s) IS NOT NULL", literal(part, part->table)))) == NULL)
		return false;
	if (!check_owner(part))
		return false;
	if (exists[0] == 'f')
	{
		remark(is_dry ? "table %s would be created" : "creating table %s", part->table);
		return create_table(part);
	}
	return is_dry ||
		   run(part, part->target, format_text("LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE", part->current));
}

static bool bring_back(struct part *part, struct session *session, uint64_t revision)
{
	bool is_dry = part->arguments->option[OPTION_DRY_RUN] != NULL;

	const char *counts;

	describe_changes(part);
	if (!prepare_target(part, is_dry) || !copy_rows(part) ||
		(counts = value_of(
			 part,
			 format_text(
				 "SELECT format('%%s to insert, %%s to update, %%s to delete', "
				 "count(*) FILTER (WHERE action = 'insert'), count(*) FILTER (WHERE action = 'update'), "
				 "count(*) FILTER (WHERE action = 'delete')) FROM %s AS c",
				 part->changes))) == NULL)
		return false;
	remark("as of revision %" PRIu64 ": %s", revision, counts);
	if (is_dry)
		return show_changes(part, session);
	if (part->table != NULL ? !advance_sequences(part) || !write_rows(part) : !write_keys(part))
		return false;
	printf("restored %s as of revision %" PRIu64 "\n",
		   part->arguments->option[OPTION_TABLE] != NULL ? "the table" : "the keys", revision);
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

enum exit_status restore_part(struct session *session, const struct arguments *arguments)
{
	struct part part = {.arguments = arguments,
						.cluster = connection_duplicate(&session->connection, "-c statement_timeout=0")};
	struct restore_plan plan = {0};
	const char *superuser;
	bool done = check_options(arguments) && connect_to_target(&part) &&
				run(&part, part.target, copy_text(SESSION_SETTINGS)) &&
				(superuser = value_of(&part, copy_text("SELECT pg_get_userbyid(10)"))) != NULL &&
				plan_restore(&plan, arguments) && scratch_restore(&part.scratch, &plan, superuser) &&
				run(&part, part.scratch.server, copy_text(SESSION_SETTINGS));

	if (done && arguments->option[OPTION_TABLE] == NULL)
		select_keys(&part);
	done = done && (part.source != NULL || select_table(&part)) && bring_back(&part, session, plan.revision);
	if (part.is_unknown)
		complain("some or all of the changes may have been made\nHINT:  Run the same command again. It "
				 "writes only what still differs.");
	if (arguments->option[OPTION_INTO] != NULL)
		PQfinish(part.target);
	connection_leave(&part.cluster, NULL);
	scratch_remove(&part.scratch);
	archive_free(&plan.archive);
	texts_free(&part.owned);
	return done ? EXIT_DONE : part.is_unknown ? EXIT_UNKNOWN : EXIT_NOT_DONE;
}
