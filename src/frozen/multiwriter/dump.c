/*
 * dump.c - paxos_dump_tables(): a psql script that restores the replicated tables, as of one snapshot.
 *
 * The script repeats the DDL history on empty tables, and then inserts the rows in statements that each fit in a command.  Rows
 * must come back as they were and in any order, so nothing may fire or be checked meanwhile: session_replication_role turns off
 * ordinary triggers and foreign keys, and DDL suspends the rest.
 *
 * It also works in a database that was restored from pg_dump, where the tables are ordinary ones.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "libs/command/ddl_inputs.h"
#include "libs/command/row.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/release.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/multiwriter/snapshot.h"
#include "frozen/rows/table.h"
#include "store/shared/settings.h"

/* The target size of an INSERT, counted as a command counts it, and the overhead of each row. */
#define INSERT_BYTES (256 * 1024)
#define ROW_OPERATION_BYTES (32 + NAMEDATALEN)

#define SCRIPT_HEAD                                                                                          \
	"-- The multi-writer tables of a paxoskv cluster.  Restore them with psql -f; add -v rows_only=1 if "    \
	"the tables exist.\n"                                                                                    \
	"\\set ON_ERROR_STOP on\n"                                                                               \
	"SET array_nulls = on;\n"                                                                                \
	"SET check_function_bodies = off;\n"                                                                     \
	"SET intervalstyle = postgres;\n"                                                                        \
	"SET session_replication_role = replica;\n"                                                              \
	"SET statement_timeout = 0;\n"                                                                           \
	"SET xmloption = content;"
#define UNLESS_ROWS_ONLY "\\if :{?rows_only}\n\\else"

/* For each trigger and constraint that would still act on restored rows: DDL that suspends it, and DDL that brings it back. */
static const char *const suspensions =
	"SELECT format('ALTER TABLE %s DISABLE TRIGGER %I', tgrelid::regclass, tgname), "
	"format('ALTER TABLE %s ENABLE %s TRIGGER %I', tgrelid::regclass, "
	"CASE tgenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END, tgname), NULL "
	"FROM pg_trigger JOIN pg_class AS c ON c.oid = tgrelid "
	"WHERE relnamespace = '" REPLICATED_SCHEMA "'::regnamespace AND tgenabled IN ('A', 'R') "
	"AND tgname <> '" CAPTURE_TRIGGER "' "
	"UNION ALL "
	"SELECT format('ALTER %s %s DROP CONSTRAINT %I', kind, owner, conname), "
	"format('ALTER %s %s ADD CONSTRAINT %I %s', kind, owner, conname, pg_get_constraintdef(oid)), "
	"format('COMMENT ON CONSTRAINT %I ON %s %s IS ', conname, nullif(kind, 'TABLE'), owner) || "
	"quote_literal(obj_description(oid, 'pg_constraint')) "
	"FROM pg_constraint, LATERAL (SELECT CASE contypid WHEN 0 THEN 'TABLE' ELSE 'DOMAIN' END AS kind, "
	"CASE contypid WHEN 0 THEN conrelid::regclass::text ELSE contypid::regtype::text END AS owner) AS o "
	"WHERE connamespace = '" REPLICATED_SCHEMA
	"'::regnamespace AND contype IN ('c', 'n') AND NOT convalidated "
	"ORDER BY 1";

typedef struct Dump
{
	ReturnSetInfo *result;
	char *insert;          /* start of an INSERT into the current table */
	StringInfoData values; /* rows collected for the next INSERT */
	Size bytes;            /* their size in a command */
} Dump;

static void emit(const Dump *dump, const char *line)
{
	Datum text = CStringGetTextDatum(line);
	bool is_null = false;

	tuplestore_putvalues(dump->result->setResult, dump->result->setDesc, &text, &is_null);
	pfree(DatumGetPointer(text));
}

/* ---------------------------------------------------------------- DDL */

/* A NULL clock means the time of the restore. \gset keeps psql from printing the result. */
static void emit_ddl(const Dump *dump, const char *sql, const char *clock)
{
	emit(dump, psprintf("SELECT paxoskv.restore_ddl(%s, %s) AS revision \\gset", quote_literal_cstr(sql),
						clock != NULL ? quote_literal_cstr(clock) : "NULL"));
}

static void emit_history(const Dump *dump, const List *definitions)
{
	ListCell *cell;

	foreach (cell, definitions)
	{
		const Definition *definition = lfirst(cell);
		struct ddl_inputs inputs;
		bool has_clock = definition->inputs != NULL &&
						 ddl_inputs_decode(definition->inputs, definition->inputs_length, &inputs);

		if (definition->sql[0] != '\0')
			emit_ddl(dump, definition->sql, has_clock ? timestamptz_to_str(inputs.clock_us) : NULL);
	}
}

/* Emits the statements in columns "first" to "last" of the "suspensions" query. */
static void emit_suspensions(const Dump *dump, int first, int last)
{
	SPI_connect();
	if (SPI_execute(suspensions, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not look for triggers and constraints");
	for (uint64 i = 0; i < SPI_processed; i++)
		for (int column = first; column <= last; column++)
		{
			const char *sql = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, column);

			if (sql != NULL)
				emit_ddl(dump, sql, NULL);
		}
	SPI_finish();
}

/* Sequences are read after the snapshot was taken, so they are past every number that its rows were given. */
static void emit_sequences(const Dump *dump, Oid schema)
{
	ListCell *cell;

	foreach (cell, relations_of_schema(schema, RELKIND_SEQUENCE))
		emit_ddl(dump,
				 psprintf("ALTER SEQUENCE %s RESTART WITH " INT64_FORMAT,
						  replicated_qualified_name(lfirst_oid(cell)), sequence_next(lfirst_oid(cell))),
				 NULL);
}

/* ---------------------------------------------------------------- rows */

static Form_pg_attribute attribute_of(const ReplicatedTable *table, int column)
{
	Assert(column >= 0);
	Assert(column < table->n_columns);

	return TupleDescAttr(RelationGetDescr(table->relation), table->columns[column].number - 1);
}

static void emit_insert(Dump *dump)
{
	if (dump->values.len > 0)
		emit(dump, psprintf("%s%s\nON CONFLICT DO NOTHING;", dump->insert, dump->values.data));
	resetStringInfo(&dump->values);
	dump->bytes = 0;
}

static void add_row(ReplicatedTable *table, TupleTableSlot *slot, void *argument)
{
	Dump *dump = argument;
	struct row_reader reader;
	StringInfoData row;

	initStringInfo(&row);
	replicated_append_row(&row, table, slot, NULL);
	if (row.len + ROW_OPERATION_BYTES > paxoskv_max_command_size)
		ereport(WARNING,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a row of table \"%s\" is too large to be restored by one INSERT",
						RelationGetRelationName(table->relation)),
				 errdetail("The row has %d bytes, which exceeds paxoskv.max_command_size.", row.len),
				 errhint("The dump includes the row. Raise the setting for the restore, or edit the dump to "
						 "write the row column by column.")));
	if (dump->bytes + (Size) row.len > INSERT_BYTES)
		emit_insert(dump);
	dump->bytes += (Size) row.len + ROW_OPERATION_BYTES;
	appendStringInfoString(&dump->values, dump->values.len > 0 ? ",\n(" : "\n(");
	reader = row_open(row.data);
	for (int i = 0; i < table->n_columns; i++)
	{
		struct row_column value = row_next(&reader);

		appendStringInfoString(&dump->values, i > 0 ? ", " : "");
		if (attribute_of(table, i)->attgenerated != '\0')
			appendStringInfoString(&dump->values, "DEFAULT");
		else
			appendStringInfoString(
				&dump->values,
				value.format == ROW_NULL ? "NULL" : quote_literal_cstr(pnstrdup(value.bytes, value.length)));
	}
	appendStringInfoChar(&dump->values, ')');
}

static void emit_rows(Dump *dump, Oid id)
{
	ReplicatedTable *table = replicated_open_id(id, AccessShareLock);
	StringInfoData insert;

	initStringInfo(&insert);
	appendStringInfo(&insert, "INSERT INTO %s (", replicated_qualified_name(id));
	for (int i = 0; i < table->n_columns; i++)
		appendStringInfo(&insert, "%s%s", i > 0 ? ", " : "",
						 quote_identifier(NameStr(attribute_of(table, i)->attname)));
	appendStringInfoString(&insert, ") OVERRIDING SYSTEM VALUE VALUES");
	dump->insert = insert.data;
	replicated_scan(table, add_row, dump);
	emit_insert(dump);
	replicated_close(table);
}

/* ---------------------------------------------------------------- the script */

/* Locks the tables and pushes a snapshot that matches their schema version (W20). */
static List *lock_tables(Oid schema)
{
	release_refuse("paxos_dump_tables()", "Use pg_dump instead.");
	if (!OidIsValid(replicated_schema()))
	{
		PushActiveSnapshot(GetLatestSnapshot());
		return relations_of_schema(schema, RELKIND_RELATION);
	}
	(void) client_wait_for_read(paxoskv_read_consistency);
	return ddl_lock_tables_and_push_snapshot();
}

void replicated_dump(ReturnSetInfo *result)
{
	Oid schema = get_namespace_oid(REPLICATED_SCHEMA, false);
	List *tables = lock_tables(schema);
	List *history = definitions_read(OidIsValid(replicated_schema()) ? "ddl_history" : "dumped_definitions");
	int settings = replicated_pin_settings();
	Dump dump = {.result = result};
	ListCell *cell;

	initStringInfo(&dump.values);
	emit(&dump, SCRIPT_HEAD);
	emit(&dump, psprintf("SET client_encoding = '%s';", pg_get_client_encoding_name()));
	emit(&dump, UNLESS_ROWS_ONLY);
	emit_history(&dump, history);
	emit_suspensions(&dump, 1, 1);
	emit_sequences(&dump, schema);
	emit(&dump, "\\endif");
	foreach (cell, tables)
		emit_rows(&dump, lfirst_oid(cell));
	emit(&dump, UNLESS_ROWS_ONLY);
	emit_suspensions(&dump, 2, 3);
	emit(&dump, "\\endif\n-- End of the dump.");
	replicated_unpin_settings(settings);
	PopActiveSnapshot();
}
