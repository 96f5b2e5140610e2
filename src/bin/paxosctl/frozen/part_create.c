/*
 * part_create.c - creates the table or the partitions that the target of a partial restore lacks.
 *
 * The definitions come from pg_dump.  The database of --into can lack anything that they refer to, and then gets just the columns.
 */
#include "backup/part.h"
#include "say.h"

/* Names the table's writable columns "columns", and all types that they are arrays or domains of "types". */
#define WITH_COLUMN_TYPES                                                                                    \
	"WITH RECURSIVE columns AS (SELECT attnum, attname, atttypid, atttypmod FROM pg_attribute "              \
	"WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''), "             \
	"types (id) AS (SELECT atttypid FROM columns UNION "                                                     \
	"SELECT unnest(ARRAY[typelem, typbasetype]) FROM types JOIN pg_type ON oid = id) "

static bool is_into(const struct part *part)
{
	return part->arguments->option[OPTION_INTO] != NULL;
}

const char *part_tree(struct part *part)
{
	const char *name = part_literal(part, part->table);

	return part_format(part, "(SELECT %s::regclass UNION SELECT relid FROM pg_partition_tree(%s))", name,
					   name);
}

/* Sets *script to the SQL that creates the table and partitions that the target lacks, or to NULL if it has them all. */
static bool dump_missing_tables(struct part *part, char **script)
{
	const char *names = part_value_in_backup(
		part, format_text("SELECT array_agg(format('\"%%s\".\"%%s\"', replace(nspname, '\"', '\"\"'), "
						  "replace(relname, '\"', '\"\"'))) FROM pg_class AS c "
						  "JOIN pg_namespace AS n ON n.oid = relnamespace WHERE c.oid IN %s",
						  part_tree(part)));
	PGresult *missing;
	bool dumped;

	*script = NULL;
	if (names == NULL)
		return false;
	/* If the table itself is missing, a namesake of one of its partitions must be an error. */
	part->missing =
		part_value_of(part, format_text("SELECT ARRAY(SELECT name FROM unnest(%s::text[]) AS name "
										"WHERE to_regclass(name) IS NULL OR to_regclass(%s) IS NULL)",
										part_literal(part, names), part_literal(part, part->table)));
	if (part->missing == NULL)
		return false;
	missing = part_execute(part->target,
						   part_format(part, "SELECT unnest(%s::text[])", part_literal(part, part->missing)));
	dumped =
		missing != NULL && (PQntuples(missing) == 0 ||
							(*script = scratch_dump_tables(&part->scratch, missing, !is_into(part))) != NULL);
	PQclear(missing);
	return dumped;
}

/* ---------------------------------------------------------------- in an ordinary database */

/* CREATE SCHEMA IF NOT EXISTS would need a privilege even if the schema exists. */
static bool create_missing_schemas(struct part *part)
{
	const char *names =
		part_value_in_backup(part, format_text("SELECT array_agg(DISTINCT nspname) FROM pg_class AS c JOIN "
											   "pg_namespace AS n ON n.oid = relnamespace "
											   "WHERE c.oid IN %s",
											   part_tree(part)));
	const char *create =
		names == NULL
			? NULL
			: part_value_of(part, format_text("SELECT coalesce(string_agg(format('CREATE SCHEMA %%I;', "
											  "name), ''), '') FROM unnest(%s::text[]) AS name "
											  "WHERE to_regnamespace(quote_ident(name)) IS NULL",
											  part_literal(part, names)));

	return create != NULL && (create[0] == '\0' || part_run(part, part->target, copy_text(create)));
}

/* Creates the extensions and enums that the columns need.  A column whose type cannot be created gets another one. */
static bool create_missing_types(struct part *part)
{
	PGresult *types = part_execute(
		part->scratch.server,
		part_format(part,
					WITH_COLUMN_TYPES
					"SELECT id::regtype, schema, CASE WHEN extname IS NOT NULL "
					"THEN format('CREATE EXTENSION %%I SCHEMA %%s CASCADE', extname, schema) "
					"ELSE format('CREATE TYPE %%s AS ENUM (%%s)', id::regtype, "
					"(SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder) "
					"FROM pg_enum WHERE enumtypid = id)) END "
					"FROM types JOIN pg_type AS t ON t.oid = id "
					"LEFT JOIN pg_depend ON classid = t.tableoid AND objid = id AND deptype = 'e' "
					"LEFT JOIN pg_extension AS e ON e.oid = refobjid, "
					"CAST(coalesce(extnamespace, typnamespace) AS regnamespace) AS schema "
					"WHERE extname <> 'paxoskv' OR (extname IS NULL AND typtype = 'e')",
					part_literal(part, part->table)));
	bool done = types != NULL;

	for (int i = 0; done && i < PQntuples(types); i++)
	{
		const char *schema = part_literal(part, PQgetvalue(types, i, 1));
		const char *create = part_value_of(
			part,
			format_text(
				"SELECT CASE WHEN to_regtype(%s) IS NOT NULL THEN '' ELSE concat("
				"CASE WHEN to_regnamespace(%s) IS NULL THEN 'CREATE SCHEMA ' || %s || '; ' END, %s) END",
				part_literal(part, PQgetvalue(types, i, 0)), schema, schema,
				part_literal(part, PQgetvalue(types, i, 2))));
		const char *trouble;

		done = create != NULL;
		if (done && create[0] != '\0' && (trouble = part_try(part, copy_text(create))) != NULL)
			remark("could not create type %s: %s", PQgetvalue(types, i, 0), trouble);
	}
	PQclear(types);
	return done;
}

/* With --into, a type that the target lacks is replaced by its base type if it is a domain, or else by text. */
const char *part_needed_columns(struct part *part)
{
	const char *columns = part_value_in_backup(
		part, format_text(
				  WITH_COLUMN_TYPES
				  "SELECT string_agg(format('(%%s, %%L, %%L, %%L)', attnum, attname, "
				  "format_type(atttypid, atttypmod), format_type(nullif(typbasetype, 0), typtypmod)), ', ') "
				  "FROM columns JOIN pg_type ON oid = atttypid",
				  part_literal(part, part->table)));

	if (columns == NULL)
		return NULL;
	return part_value_of(part, format_text("SELECT array_agg(format('%%I %%s', name, %s) ORDER BY number) "
										   "FROM (VALUES %s) AS c (number, name, own, base)",
										   is_into(part)
											   ? "CASE WHEN to_regtype(own) IS NOT NULL THEN own "
												 "WHEN to_regtype(base) IS NOT NULL THEN base ELSE 'text' END"
											   : "own",
										   columns));
}

/*
 * A check constraint can call any function, and would let the table's original owner run code as the role that restores it.  Adding
 * one as NOT VALID evaluates nothing.  Its comment lets a later restore tell it from the constraints of the target's own users.
 * An inherited constraint has to be dropped from the ancestor first, and stays if it has been validated there.
 */
const char *part_suspend_checks(struct part *part)
{
	PGresult *scripts;
	char *sql;
	const char *add = NULL;

	if (!is_into(part) || part->create != NULL)
		return "SELECT";
	sql = format_text(
		SAFE_SEARCH_PATH
		"; WITH RECURSIVE family (id) AS (%s UNION "
		"SELECT inhparent::regclass FROM family JOIN pg_inherits ON inhrelid = id) "
		"SELECT concat('SELECT;', string_agg(format('ALTER TABLE %%s DROP CONSTRAINT %%I;', "
		"id, conname), '' ORDER BY coninhcount > 0, id)), "
		"concat('" SAFE_SEARCH_PATH ";', string_agg(format('ALTER TABLE %%s ADD CONSTRAINT %%I %%s %%s; "
		"COMMENT ON CONSTRAINT %%2$I ON %%1$s IS %%5$L;', id, conname, "
		"pg_get_constraintdef(c.oid), CASE WHEN convalidated THEN 'NOT VALID' END, mark), '')) "
		"FROM family JOIN pg_constraint AS c ON conrelid = id JOIN pg_class AS t ON t.oid = id, "
		"CAST('restored by paxosctl' AS text) AS mark "
		"WHERE contype = 'c' AND conislocal AND pg_has_role(relowner, 'USAGE') "
		"AND NOT EXISTS (SELECT FROM pg_inherits JOIN pg_constraint AS p ON p.conrelid = inhparent "
		"WHERE inhrelid = id AND p.conname = c.conname AND p.convalidated) "
		"AND (id IN (SELECT to_regclass(unnest(%s::text[]))) "
		"OR (NOT convalidated AND obj_description(c.oid, 'pg_constraint') = mark))",
		part_tree(part), part_literal(part, part->missing));
	scripts = part_execute(part->target, part_keep(part, sql));
	if (scripts != NULL && part_run(part, part->target, copy_text(PQgetvalue(scripts, 0, 0))))
		add = part_field(part, scripts, 1);
	PQclear(scripts);
	return add;
}

static bool create_in_other_database(struct part *part, const char *script)
{
	const char *trouble;
	const char *columns;

	if (!create_missing_schemas(part) || !create_missing_types(part))
		return false;
	if ((trouble = part_try(part, copy_text(script))) == NULL)
		return true;
	if ((columns = part_needed_columns(part)) == NULL ||
		(columns = part_value_of(part, format_text("SELECT array_to_string(%s::text[], ', ')",
												   part_literal(part, columns)))) == NULL)
		return false;
	remark("the table gets only the columns (%s), because its definition fails in this database: %s", columns,
		   trouble);
	return part_run(part, part->target, format_text("CREATE TABLE %s (%s)", part->table, columns));
}

/* ---------------------------------------------------------------- in either target */

/* pg_dump's script changes the session's settings, so they are set again. */
bool part_create_table(struct part *part)
{
	char *script;

	if (part->create != NULL)
		return part_run(part, part->target, copy_text(part->create));
	if (!dump_missing_tables(part, &script))
		return false;
	if (script == NULL)
	{
		complain("table %s has just been created by another session\nHINT:  Run the command again.",
				 part->table);
		return false;
	}
	return (is_into(part) ? create_in_other_database(part, part_keep(part, script))
						  : part_run(part, part->target, script)) &&
		   part_run(part, part->target, copy_text(SESSION_SETTINGS));
}

/* If the partitions have been renamed or rearranged instead, the rows may well fit the current ones. */
bool part_create_partitions(struct part *part)
{
	const char *trouble;
	char *script;

	if (!dump_missing_tables(part, &script))
		return false;
	if (script == NULL)
		return true;
	if ((trouble = part_try(part, script)) != NULL)
		remark("could not create the missing partitions of table %s: %s", part->table, trouble);
	else
		remark("the restore includes the missing partitions of table %s", part->table);
	return part_run(part, part->target, copy_text(SESSION_SETTINGS));
}
