/*
 * part_table.c - writes the rows of a partial restore into a table: in one transaction, or in batches for the multi-writer mode.
 */
#include <stdlib.h>
#include <string.h>

#include "backup/part.h"
#include "say.h"

/* A quarter of the default paxoskv.max_command_size.  It also keeps a batch below the limit on rows. */
#define BATCH_BYTES "1000000"

#define WRITTEN_TABLES                                                                                       \
	"(SELECT relid, n_tup_ins + n_tup_upd + n_tup_del AS writes FROM pg_stat_xact_user_tables "              \
	"WHERE n_tup_ins + n_tup_upd + n_tup_del > 0 AND schemaname !~ '^pg_temp' "                              \
	"AND schemaname <> 'paxoskv') AS written"

/* Returns the hint for a target table that cannot take the backup's rows. */
static const char *restore_elsewhere(const struct part *part)
{
	if (part->arguments->option[OPTION_INTO] != NULL)
		return "Restore the table into an empty database, and copy the rows that you need from there.";
	return "Use --into to restore the table into an empty database, and copy the rows that you need from "
		   "there.";
}

/* ---------------------------------------------------------------- the changes */

/* Deletions come first and insertions last, to make room in unique indexes.  Returns the numbers of the batches. */
static PGresult *list_changes(struct part *part)
{
	return part_execute(
		part->target,
		part_format(part,
					"CREATE TEMP TABLE paxosctl_changes AS SELECT *, sum(bytes + 200) OVER "
					"(ORDER BY action <> 'delete', action <> 'update', key ROWS UNBOUNDED PRECEDING) "
					"/ " BATCH_BYTES " AS batch FROM %s AS c; "
					"CREATE INDEX ON pg_temp.paxosctl_changes (batch); ANALYZE pg_temp.paxosctl_changes; "
					"SELECT DISTINCT batch FROM pg_temp.paxosctl_changes ORDER BY 1",
					part->changes));
}

/* Returns the condition that the target has no writable columns besides those of the backup. */
static const char *has_same_columns(struct part *part)
{
	return part_format(part,
					   "(SELECT count(*) FROM pg_attribute WHERE attrelid = %s::regclass "
					   "AND attnum > 0 AND NOT attisdropped AND attgenerated = '') = "
					   "(SELECT relnatts FROM pg_class WHERE oid = 'pg_temp.wanted'::regclass)",
					   part_literal(part, part->table));
}

/* Rows with the same key would all be made copies of one row.  Comparing whole rows avoids that, but cannot keep added columns. */
bool part_check_key(struct part *part)
{
	const char *is_unique;
	const char *can_replace;

	if (part->key == NULL || part->is_multi_writer)
		return true;
	is_unique = part_value_of(
		part,
		format_text(
			"SELECT CASE WHEN EXISTS (SELECT FROM pg_constraint JOIN pg_index ON indexrelid = conindid "
			"WHERE conrelid = %s::regclass AND indisvalid AND pg_get_constraintdef(oid) = 'PRIMARY KEY (' || "
			"%s || ')') "
			"THEN true ELSE (SELECT count(*) = count(DISTINCT ROW(%s)::text COLLATE \"C\") FROM %s) END",
			part_literal(part, part->table), part_literal(part, part->key), part->key, part->current));
	if (is_unique == NULL || is_unique[0] == 't')
		return is_unique != NULL;
	can_replace = part_value_of(part, format_text("SELECT %s", has_same_columns(part)));
	if (can_replace != NULL && can_replace[0] == 'f')
		complain("table %s has several rows with the same (%s), and columns that the backup lacks\n"
				 "DETAIL:  Its rows cannot be matched by the primary key that it has in the backup.\n"
				 "HINT:  %s",
				 part->table, part->key, restore_elsewhere(part));
	part->key = part->others = NULL;
	return can_replace != NULL && can_replace[0] == 't';
}

/*
 * UPDATE checks unique indexes row by row, so it cannot swap two values.  Deleting the rows and inserting them again can, but would
 * set off the actions of foreign keys, and lose columns that the backup lacks.  Returns "t" if it is both useful and harmless.
 */
static const char *replaces_rows(struct part *part)
{
	return part_value_of(
		part,
		format_text(
			"SELECT EXISTS (SELECT FROM pg_index WHERE indrelid IN %s AND (indisunique OR indisexclusion) "
			"AND NOT indisprimary) "
			"AND NOT EXISTS (SELECT FROM pg_constraint WHERE confrelid IN %s AND confdeltype <> 'a') "
			"AND %s",
			part_tree(part), part_tree(part), has_same_columns(part)));
}

/* Without a lock on the table, another row may have taken the place of a listed one, so its key is compared too. */
static const char *old_row_condition(struct part *part)
{
	if (!part->is_multi_writer || part->key == NULL)
		return "t.ctid = c.old_row AND t.tableoid = c.old_table";
	return part_format(part, "t.ctid = c.old_row AND (SELECT ROW(%s)::text FROM (SELECT t.*) AS r) = c.key",
					   part->key);
}

/*
 * This is one statement, so that foreign keys are checked only after all changes.  The counts make its parts run in order.
 * "selection" is a condition on the listed changes.
 */
static bool write_changes(struct part *part, const char *selection, bool replaces)
{
	const char *is_old_row = old_row_condition(part);
	const char *replaced = replaces ? "c.action = 'update'" : "false";
	const char *update = replaces || part->others == NULL
							 ? "TABLE deleted"
							 : part_format(part,
										   "UPDATE %s AS t SET (%s) = (SELECT %s FROM pg_temp.wanted WHERE "
										   "ctid = c.new_row) FROM listed AS c "
										   "WHERE c.action = 'update' AND %s AND (SELECT pg_catalog.count(*) "
										   "FROM deleted) >= 0 RETURNING 1",
										   part->current, part->others, part->others, is_old_row);

	return part_run(
		part, part->target,
		format_text(OWN_SEARCH_PATH
					"; SET CONSTRAINTS ALL DEFERRED; "
					"WITH listed AS NOT MATERIALIZED (SELECT * FROM pg_temp.paxosctl_changes WHERE %s), "
					"deleted AS (DELETE FROM %s AS t USING listed AS c WHERE (c.action = 'delete' OR %s) AND "
					"%s RETURNING 1), "
					"updated AS (%s) "
					"INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM pg_temp.wanted "
					"WHERE ctid IN (SELECT new_row FROM listed AS c WHERE c.action = 'insert' OR %s) "
					"AND (SELECT pg_catalog.count(*) FROM updated) >= 0; " SAFE_SEARCH_PATH,
					selection, part->current, replaced, is_old_row, update, part->table, part->columns,
					part->columns, replaced));
}

/* ---------------------------------------------------------------- in one transaction */

/* The rows in the backup already have the effects of triggers and rules.  Returns the SQL that enables them again, or NULL. */
static const char *disable_triggers(struct part *part)
{
	const char *active = part_format(part,
									 "FROM (SELECT tgrelid::regclass, 'TRIGGER', tgname, tgenabled FROM "
									 "pg_trigger WHERE NOT tgisinternal UNION ALL "
									 "SELECT ev_class, 'RULE', rulename, ev_enabled FROM pg_rewrite) AS a "
									 "(owner, kind, name, enabled) "
									 "WHERE owner IN %s AND enabled IN ('O', 'A')",
									 part_tree(part));
	const char *enable = part_value_of(
		part, format_text("SELECT 'SET CONSTRAINTS ALL IMMEDIATE;' || coalesce(string_agg(format('ALTER "
						  "TABLE ONLY %%s ENABLE %%s %%s %%I;', "
						  "owner, CASE enabled WHEN 'A' THEN 'ALWAYS' END, kind, name), ''), '') %s",
						  active));
	const char *disable =
		enable == NULL
			? NULL
			: part_value_of(part, format_text("SELECT 'SELECT;' || coalesce(string_agg(format('ALTER TABLE "
											  "ONLY %%s DISABLE %%s %%I;', owner, kind, name), ''), '') %s",
											  active));

	return disable != NULL && part_run(part, part->target, copy_text(disable)) ? enable : NULL;
}

/* DDL can write to other tables too, through an extension's script or an event trigger, so those writes are counted beforehand. */
static const char *count_earlier_writes(struct part *part)
{
	return part_value_of(part,
						 copy_text("SELECT ARRAY(SELECT ROW(relid, writes)::text FROM " WRITTEN_TABLES ")"));
}

/* Foreign keys with CASCADE or SET NULL can change rows that the user has not asked to restore. */
static bool check_side_effects(struct part *part, const char *earlier_writes)
{
	const char *changed = part_value_of(
		part, format_text("SELECT coalesce(min(relid::regclass::text), '') FROM " WRITTEN_TABLES
						  " WHERE relid NOT IN %s AND ROW(relid, writes)::text <> ALL (%s::text[])",
						  part_tree(part), part_literal(part, earlier_writes)));

	if (changed != NULL && changed[0] == '\0')
		changed = part_value_of(part, format_text("SELECT coalesce(min(%s), '') FROM %s AS c",
												  part_literal(part, part->table), part->changes));
	if (changed != NULL && changed[0] != '\0')
		complain("restoring the table would leave other changes in table %s, so nothing was changed\n"
				 "DETAIL:  A foreign key cascades there, or a column cannot be written.\n"
				 "HINT:  %s",
				 changed, restore_elsewhere(part));
	return changed != NULL && changed[0] == '\0';
}

/* check_side_effects() would see nothing. */
static bool check_has_statistics(struct part *part)
{
	const char *is_on = part_value_of(part, copy_text("SELECT current_setting('track_counts')::boolean"));

	if (is_on != NULL && is_on[0] == 'f')
		complain("restoring a table needs track_counts, which is off");
	return is_on != NULL && is_on[0] == 't';
}

static bool write_at_once(struct part *part)
{
	const char *replaces = check_has_statistics(part) ? replaces_rows(part) : NULL;
	const char *add_checks = replaces != NULL ? part_suspend_checks(part) : NULL;
	const char *enable_triggers = add_checks != NULL ? disable_triggers(part) : NULL;
	const char *earlier_writes = enable_triggers != NULL ? count_earlier_writes(part) : NULL;

	return earlier_writes != NULL && write_changes(part, "true", replaces[0] == 't') &&
		   check_side_effects(part, earlier_writes) &&
		   part_run(part, part->target, copy_text(enable_triggers)) &&
		   part_run(part, part->target, copy_text(add_checks)) &&
		   (!part->forces_row_security ||
			part_run(part, part->target,
					 format_text("ALTER TABLE %s FORCE ROW LEVEL SECURITY", part->table))) &&
		   part_commit(part, copy_text("COMMIT"));
}

/* ---------------------------------------------------------------- in batches */

/* The replica role is the only way to keep a multi-writer table's triggers from firing, but it also skips the foreign keys. */
static bool check_foreign_keys(struct part *part)
{
	PGresult *checks = part_execute(
		part->target,
		part_format(part,
					"SELECT conname, conrelid::regclass, "
					"format('SELECT EXISTS (SELECT FROM %%s AS c WHERE ROW(%%s) IS NOT NULL AND '"
					" || 'NOT EXISTS (SELECT FROM %%s AS p WHERE ROW(%%s) = ROW(%%2$s)))', "
					"coalesce(nullif(conrelid, t)::regclass, 'pg_temp.wanted'), referencing, "
					"coalesce(nullif(confrelid, t)::regclass, 'pg_temp.wanted'), referenced) "
					"FROM pg_constraint, to_regclass(%s) AS t, LATERAL ("
					"SELECT string_agg('c.' || quote_ident(c.attname), ', ') AS referencing, "
					"string_agg('p.' || quote_ident(p.attname), ', ') AS referenced "
					"FROM unnest(conkey, confkey) AS k (c_number, p_number) "
					"JOIN pg_attribute AS c ON c.attrelid = conrelid AND c.attnum = c_number "
					"JOIN pg_attribute AS p ON p.attrelid = confrelid AND p.attnum = p_number) AS columns "
					"WHERE contype = 'f' AND convalidated AND t IN (conrelid, confrelid)",
					part_literal(part, part->table)));
	bool holds = checks != NULL;

	for (int i = 0; holds && i < PQntuples(checks); i++)
	{
		const char *is_violated = part_value_of(part, copy_text(PQgetvalue(checks, i, 2)));

		holds = is_violated != NULL && is_violated[0] == 'f';
		if (!holds && is_violated != NULL)
			complain(
				"restoring the table would violate foreign key \"%s\" of table %s, so nothing was changed\n"
				"HINT:  Restore the referenced table first, or drop the constraint for the time being.",
				PQgetvalue(checks, i, 0), PQgetvalue(checks, i, 1));
	}
	PQclear(checks);
	return holds;
}

static bool write_in_batches(struct part *part, const PGresult *batches)
{
	bool written = check_foreign_keys(part) &&
				   part_run(part, part->target, copy_text("SET session_replication_role = replica"));

	for (int i = 0; written && i < PQntuples(batches); i++)
	{
		written = part_run(part, part->target, copy_text("BEGIN ISOLATION LEVEL READ COMMITTED")) &&
				  write_changes(part, part_format(part, "batch = %s", PQgetvalue(batches, i, 0)), false) &&
				  part_commit(part, copy_text("COMMIT"));
		part->is_unknown |= !written && i > 0;
	}
	return written;
}

/* ---------------------------------------------------------------- the table itself */

/* pg_dump's script cannot be used, since replicated DDL needs the primary key in CREATE TABLE. */
static bool refuse_missing_table(struct part *part)
{
	const char *history = part_value_in_backup(
		part, format_text("SELECT coalesce(string_agg(E'\\n' || sql || ';', '' ORDER BY slot), '') "
						  "FROM paxoskv.definitions, pg_class AS c "
						  "WHERE c.oid = %s::regclass AND strpos(lower(sql), lower(relname)) > 0",
						  part_literal(part, part->table)));

	if (history != NULL)
		complain("table %s does not exist\nDETAIL:  These statements in the backup mention it:%s\n"
				 "HINT:  Create it with paxos_define(), and run this command again.",
				 part->table, history);
	return false;
}

/*
 * A sequence that was dropped or restarted would repeat the values that it had issued before the backup.  It has no last value until
 * it is used, but may have been restarted further ahead, and must then not go back.
 */
static bool advance_sequences(struct part *part)
{
	PGresult *statements = part_execute(
		part->scratch.server,
		part_format(
			part,
			"SELECT format('SELECT CASE WHEN sign(seqincrement::numeric) * (%%1$s - '"
			" || 'coalesce(pg_sequence_last_value(seqrelid), nextval(seqrelid))::numeric) > 0 '"
			" || 'THEN setval(seqrelid, %%1$s) END FROM pg_sequence '"
			" || 'WHERE seqrelid = pg_get_serial_sequence(%%2$L, %%3$L)::regclass', "
			"last_value, attrelid::regclass, attname) "
			"FROM pg_attribute, pg_sequence_last_value(pg_get_serial_sequence(attrelid::regclass::text, "
			"attname)) AS last_value "
			"WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped AND last_value IS NOT "
			"NULL",
			part_literal(part, part->table)));
	bool done = statements != NULL;

	for (int i = 0; done && i < PQntuples(statements); i++)
		done = part_run(part, part->target, copy_text(PQgetvalue(statements, i, 0)));
	PQclear(statements);
	return done;
}

/* Constraints, domains and index expressions run as the role that writes, so the owner must gain no privileges by that. */
static bool check_owner(struct part *part)
{
	bool keeps_owner = part->owner != NULL && part->arguments->option[OPTION_INTO] == NULL;
	const char *owner = part_value_of(
		part,
		format_text("SELECT coalesce(min(rolname::text), '') FROM pg_roles WHERE NOT pg_has_role(oid, "
					"current_user, 'MEMBER') "
					"AND oid = coalesce((SELECT relowner FROM pg_class WHERE oid = to_regclass(%s)), "
					"(SELECT oid FROM pg_roles WHERE rolname = %s))",
					part_literal(part, part->table), keeps_owner ? part_literal(part, part->owner) : "NULL"));

	if (owner != NULL && owner[0] != '\0')
		complain("table %s must be restored as its owner, \"%s\"\n"
				 "DETAIL:  Functions that the table uses would otherwise run with your privileges.\n"
				 "HINT:  Connect as that role, or as a member of it with PGOPTIONS='-c role=NAME'.",
				 part->table, owner);
	return owner != NULL && owner[0] == '\0';
}

/* The target would otherwise be made equal to an empty table. */
static bool check_is_logged(struct part *part)
{
	const char *unlogged =
		part_value_in_backup(part, format_text("SELECT coalesce(min(oid::regclass::text), '') FROM pg_class "
											   "WHERE relpersistence = 'u' AND oid IN %s",
											   part_tree(part)));

	if (unlogged != NULL && unlogged[0] != '\0')
		complain("the backup does not have the rows of unlogged table %s", unlogged);
	return unlogged != NULL && unlogged[0] == '\0';
}

/* The rows are read with the target's types, which could round them until they no longer differ from the target's. */
static bool check_columns(struct part *part)
{
	const char *columns =
		part_format(part,
					"SELECT format('%%I %%s', attname, format_type(atttypid, atttypmod)) FROM pg_attribute "
					"WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''",
					part_literal(part, part->table));
	const char *needed = part_needed_columns(part);
	const char *missing =
		needed == NULL
			? NULL
			: part_value_of(
				  part,
				  format_text(
					  "SELECT array_to_string(ARRAY(SELECT unnest(%s::text[]) EXCEPT %s ORDER BY 1), ', ')",
					  part_literal(part, needed), columns));

	if (missing != NULL && missing[0] != '\0')
		complain("columns of table %s have been dropped or changed since the backup\n"
				 "DETAIL:  In the backup, they are: %s.\n"
				 "HINT:  %s Or change the columns back first.",
				 part->table, missing, restore_elsewhere(part));
	return missing != NULL && missing[0] == '\0';
}

/*
 * Partitions are restored with their table, but inheritance children are not.  If the children have become partitions since the backup,
 * making the table equal to their former parent would delete all their rows.  If the table's rows have moved into inheritance children,
 * it would show them twice.
 */
static bool check_partitioning(struct part *part)
{
	const char *query =
		part_format(part,
					"SELECT CASE WHEN relkind = 'p' THEN 'partitioned' "
					"WHEN EXISTS (SELECT FROM pg_inherits WHERE inhparent = oid) "
					"THEN 'made an inheritance parent' ELSE '' END FROM pg_class WHERE oid = %s::regclass",
					part_literal(part, part->table));
	const char *layout = part_value_of(part, copy_text(query));
	const char *old_layout = layout != NULL ? part_value_in_backup(part, copy_text(query)) : NULL;

	if (old_layout == NULL)
		return false;
	if (layout[0] == '\0' || strcmp(layout, old_layout) == 0)
		return true;
	complain("table %s has been %s since the backup\nHINT:  %s", part->table, layout,
			 restore_elsewhere(part));
	return false;
}

/* Policies that apply to the owner too would hide rows, or reject them. */
static bool suspend_row_security(struct part *part)
{
	const char *is_active = part_value_of(
		part, format_text("SELECT row_security_active(%s::regclass)", part_literal(part, part->table)));

	part->forces_row_security = is_active != NULL && is_active[0] == 't';
	if (!part->forces_row_security)
		return is_active != NULL;
	return part_run(part, part->target,
					format_text("ALTER TABLE %s NO FORCE ROW LEVEL SECURITY", part->table));
}

bool part_prepare_table(struct part *part, bool is_dry)
{
	const char *exists;

	if ((!part->is_multi_writer &&
		 !part_run(part, part->target, copy_text("BEGIN ISOLATION LEVEL READ COMMITTED"))) ||
		(exists = part_value_of(part, format_text("SELECT to_regclass(%s) IS NOT NULL",
												  part_literal(part, part->table)))) == NULL ||
		!check_owner(part) || (part->create == NULL && !check_is_logged(part)))
		return false;
	if (part->is_multi_writer)
		return exists[0] == 't' ? check_columns(part) : refuse_missing_table(part);
	if (exists[0] == 'f')
	{
		remark(is_dry ? "table %s would be created" : "creating table %s", part->table);
		/* A new table can inherit its columns from a parent that has changed. */
		return part_create_table(part) && (part->create != NULL || check_columns(part)) &&
			   suspend_row_security(part);
	}
	return (is_dry || part_run(part, part->target,
							   format_text("LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE", part->current))) &&
		   (part->create != NULL ||
			(check_partitioning(part) && check_columns(part) && part_create_partitions(part))) &&
		   suspend_row_security(part);
}

bool part_write_table(struct part *part)
{
	PGresult *batches = list_changes(part);
	bool written = batches != NULL;

	/* In the multi-writer mode, a table's sequences follow the inserted rows automatically. */
	if (written && part->is_multi_writer)
		written = write_in_batches(part, batches);
	else if (written)
		written = (part->create != NULL || advance_sequences(part)) && write_at_once(part);
	PQclear(batches);
	return written;
}
