/*
 * definition.c - runs DDL in schema "replicated", with the same result on each node (W10, W11, W21).
 *
 * The origin's trial, apply and the snapshot loader all come through definition_run().  Its cost depends on the relations that
 * the statement touches, not on how many there are.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/pg_namespace.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "command/ddl_inputs.h"
#include "tables/added_columns.h"
#include "tables/definition.h"
#include "tables/replicated.h"
#include "tables/rewrite.h"
#include "tables/row_writer.h"
#include "tables/sequences.h"
#include "tables/support.h"
#include "tables/table_shape.h"

/* The trigger's argument is there to be read in psql's \d, which shows nothing that changes with the rows. */
#define CAPTURE_NOTE "replicated; rows, bytes and the slot that last changed it: TABLE paxoskv.tables"

static bool running = false;
/* The last other schema in which a name was looked up, and what that was when the last definition's own text had run. */
static Oid looked_into = InvalidOid;
static Oid other_schema = InvalidOid;

bool definition_is_running(void)
{
	return running;
}

void definition_note_schema(Oid schema)
{
	if (running && schema != PG_CATALOG_NAMESPACE && schema != replicated_schema())
		looked_into = schema;
}

Oid definition_other_schema(void)
{
	return other_schema;
}

bool definition_lock_tables(List **tables)
{
	uint64 newest;
	ListCell *cell;

	InvalidateCatalogSnapshot();
	*tables = replicated_tables();
	foreach (cell, *tables)
		LockRelationOid(lfirst_oid(cell), AccessShareLock);
	PushActiveSnapshot(GetLatestSnapshot());
	newest = definition_newest();
	PopActiveSnapshot();
	return newest == definition_newest();
}

void definition_unlock_tables(const List *tables)
{
	ListCell *cell;

	foreach (cell, tables)
		UnlockRelationOid(lfirst_oid(cell), AccessShareLock);
}

List *definition_lock_tables_and_push_snapshot(void)
{
	for (;;)
	{
		List *tables;

		PushActiveSnapshot(GetLatestSnapshot());
		if (definition_lock_tables(&tables))
			return tables;
		PopActiveSnapshot();
		definition_unlock_tables(tables);
	}
}

/* ---------------------------------------------------------------- reading a statement */

/* What a definition does must not depend on who runs it, or where. */
int definition_pin_settings(void)
{
	static const char *const settings[][2] = {
		{"search_path", REPLICATED_SCHEMA},
		{"default_tablespace", ""},
		{"default_table_access_method", "heap"},
		{"default_toast_compression", "pglz"},
		{"check_function_bodies", "off"},
		{"session_replication_role", "replica"}, /* no event triggers of this node */
		/* what its text means */
		{"backslash_quote", "on"},
		{"timezone_abbreviations", "Default"},
		{"array_nulls", "on"},
		{"standard_conforming_strings", "on"},
		{"transform_null_equals", "off"},
		/* how existing values are converted */
		{"bytea_output", "hex"},
		{"datestyle", "ISO, YMD"},
		{"extra_float_digits", "1"},
		{"intervalstyle", "postgres"},
		{"timezone", "UTC"},
		{"xmlbinary", "base64"},
		{"xmloption", "content"},
	};
	int level = NewGUCNestLevel();

	for (int i = 0; i < (int) lengthof(settings); i++)
		(void) set_config_option(settings[i][0], settings[i][1], PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE,
								 true, 0, false);
	return level;
}

Node *definition_parse(const char *sql)
{
	int settings = definition_pin_settings();
	Node *statement = linitial_node(RawStmt, raw_parser(sql, RAW_PARSE_DEFAULT))->stmt;

	replicated_unpin_settings(settings);
	return statement;
}

Oid definition_table(const Node *statement)
{
	const RangeVar *name = IsA(statement, IndexStmt)        ? ((const IndexStmt *) statement)->relation
						   : IsA(statement, AlterTableStmt) ? ((const AlterTableStmt *) statement)->relation
															: NULL;
	Oid table = name != NULL ? get_relname_relid(name->relname, replicated_schema()) : InvalidOid;

	return replicated_is_table(table) ? table : InvalidOid;
}

/* ---------------------------------------------------------------- what a statement touches */

/*
 * Whatever changes a relation invalidates its cache entry, so these are all that the running statement has touched, CASCADE
 * included.  Messages of other processes add harmless ones.  A reset of the whole cache can be ignored, because a process gets
 * its own invalidations one by one in any case.
 */
static List *invalidated = NIL;

static void note_invalidation(Datum argument, Oid relation)
{
	MemoryContext context;

	if (!running || relation < FirstNormalObjectId)
		return;
	context = MemoryContextSwitchTo(TopMemoryContext);
	invalidated = list_append_unique_oid(invalidated, relation);
	MemoryContextSwitchTo(context);
}

static void watch_invalidations(void)
{
	static bool registered = false;

	if (!registered)
		CacheRegisterRelcacheCallback(note_invalidation, (Datum) 0);
	registered = true;
	list_free(invalidated);
	invalidated = NIL;
}

/* Those that still exist, locked; an index also stands for its table. */
static List *touched_relations(void)
{
	List *relations = NIL;
	ListCell *cell;

	foreach (cell, list_copy(invalidated))
	{
		Oid id = lfirst_oid(cell);

		if (get_rel_relkind(id) == RELKIND_INDEX)
			id = IndexGetRelation(id, true);
		if (get_rel_namespace(id) != replicated_schema())
			continue;
		LockRelationOid(id, AccessShareLock);
		if (get_rel_namespace(id) == replicated_schema())
			relations = list_append_unique_oid(relations, id);
	}
	return relations;
}

/* ---------------------------------------------------------------- the origin's clock */

/*
 * 'now' and 'today' in a literal, now() and current_date all read these two timestamps.  PostgreSQL only offers to set them for
 * a parallel worker, and asserts that it is in one.  Nothing else looks at the worker number during the call.
 */
static void set_clock(TimestampTz transaction, TimestampTz statement)
{
	int number = ParallelWorkerNumber;

	ParallelWorkerNumber = 0;
	SetParallelStartTimestamps(transaction, statement);
	ParallelWorkerNumber = number;
}

/* ---------------------------------------------------------------- running */

static void run_statement(Node *statement, const char *sql)
{
	PlannedStmt *utility = makeNode(PlannedStmt);

	utility->commandType = CMD_UTILITY;
	utility->utilityStmt = statement;
	utility->stmt_location = -1;
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	ProcessUtility(utility, sql, true, PROCESS_UTILITY_QUERY, NULL, NULL, None_Receiver, NULL);
	PopActiveSnapshot();
	CommandCounterIncrement();
}

static void run_text(const char *sql)
{
	run_statement(definition_parse(sql), sql);
}

static char *qualified_name(Oid relation)
{
	return quote_qualified_identifier(REPLICATED_SCHEMA, get_rel_name(relation));
}

static void add_capture_trigger(Oid table)
{
	if (OidIsValid(get_trigger_oid(table, CAPTURE_TRIGGER, true)))
		return;
	run_text(psprintf("CREATE TRIGGER " CAPTURE_TRIGGER " AFTER INSERT OR UPDATE OR DELETE ON %s "
					  "FOR EACH ROW EXECUTE FUNCTION paxoskv.capture('" CAPTURE_NOTE "')",
					  qualified_name(table)));
	run_text(psprintf("ALTER TABLE %s ENABLE ALWAYS TRIGGER " CAPTURE_TRIGGER, qualified_name(table)));
}

/*
 * A superuser owns every view here, and a view reads with its owner's privileges, past all row security.  So the views that read
 * a table with FORCE ROW LEVEL SECURITY use the caller's privileges instead.
 */
#define VIEWS_PAST_ROW_SECURITY                                                                              \
	"SELECT DISTINCT v.oid FROM pg_class AS t "                                                              \
	"JOIN pg_depend AS d ON d.refclassid = 'pg_class'::regclass AND d.refobjid = t.oid "                     \
	"JOIN pg_rewrite AS r ON d.classid = 'pg_rewrite'::regclass AND r.oid = d.objid "                        \
	"JOIN pg_class AS v ON v.oid = r.ev_class AND v.relkind = 'v' AND v.relnamespace = t.relnamespace "      \
	"WHERE t.relforcerowsecurity AND NOT coalesce('security_invoker=true' = ANY (v.reloptions), false) "     \
	"AND t.relnamespace = '" REPLICATED_SCHEMA "'::regnamespace"

static void enforce_row_security_in_views(void)
{
	int settings = replicated_pin_settings();
	SPITupleTable *views;
	bool is_null;

	SPI_connect();
	if (SPI_execute(VIEWS_PAST_ROW_SECURITY, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not look for views of tables with row security");
	views = SPI_tuptable;
	for (uint64 i = 0; i < views->numvals; i++)
		run_text(psprintf(
			"ALTER VIEW %s SET (security_invoker = true)",
			qualified_name(DatumGetObjectId(SPI_getbinval(views->vals[i], views->tupdesc, 1, &is_null)))));
	SPI_finish();
	replicated_unpin_settings(settings);
}

static void complete_relations(const List *relations, Snapshot before)
{
	ListCell *cell;

	foreach (cell, relations)
	{
		Oid id = lfirst_oid(cell);

		if (get_rel_relkind(id) == RELKIND_RELATION)
			add_capture_trigger(id);
		if (get_rel_relkind(id) != RELKIND_SEQUENCE)
			continue;
		if (relation_is_new(id, before))
			sequence_divide(id);
		CommandCounterIncrement();
		sequence_align(id);
	}
}

/* Locks the table, so that nothing but the statement gives it another file from now on. */
static Oid file_of(Oid table, AttrNumber *n_columns)
{
	Relation relation = table_open(table, AccessShareLock);
	Oid file = relation->rd_rel->relfilenode;

	*n_columns = RelationGetNumberOfAttributes(relation);
	table_close(relation, NoLock);
	return file;
}

/* W21: the statement runs on an empty table, and the origin's rows follow. */
static void insert_rows(Oid id, const struct ddl_inputs *inputs)
{
	ReplicatedTable *table = replicated_open_id(id, RowExclusiveLock);

	PushActiveSnapshot(GetLatestSnapshot());
	rows_insert_list(table, inputs->rows, inputs->rows_length);
	PopActiveSnapshot();
	replicated_close(table);
	CommandCounterIncrement();
}

static DefinitionEffects change_schema(Node *statement, const char *sql, const struct ddl_inputs *inputs)
{
	DefinitionEffects effects = {.table = definition_table(statement)};
	Node *defaults =
		inputs->added_values != NULL ? added_columns_substitute(statement, inputs->added_values) : NULL;
	AttrNumber n_columns = 0;
	Oid file = OidIsValid(effects.table) ? file_of(effects.table, &n_columns) : InvalidOid;

	effects.first_new = (AttrNumber) (n_columns + 1);
	if (inputs->rows != NULL)
		rewrite_table(effects.table, false);
	looked_into = InvalidOid;
	run_statement(statement, sql);
	if (defaults != NULL)
		run_statement(defaults, sql);
	other_schema = looked_into;
	if (inputs->rows != NULL)
		insert_rows(effects.table, inputs);
	effects.rewritten =
		inputs->rows != NULL || (OidIsValid(file) && file_of(effects.table, &n_columns) != file);
	effects.relations = touched_relations();
	return effects;
}

static DefinitionEffects run_definition(const Definition *definition, const struct ddl_inputs *inputs,
										struct state_hash *hash)
{
	Node *statement = definition_parse(definition->sql);
	ShapeChange change = {.before = RegisterSnapshot(GetLatestSnapshot()),
						  .slot = definition->slot,
						  .is_format_2 = definition->inputs != NULL,
						  .checks_rows = definition->inputs != NULL || definition->slot == 0};
	DefinitionEffects effects = change_schema(statement, definition->sql, inputs);

	change.relations = list_concat_unique_oid(list_copy(invalidated), effects.relations);
	change.rewritten = effects.rewritten ? effects.table : InvalidOid;
	complete_relations(effects.relations, change.before);
	if (IsA(statement, ViewStmt) || IsA(statement, AlterTableStmt))
		enforce_row_security_in_views();
	/* Rows may have been applied until the tables were locked. */
	PushActiveSnapshot(GetLatestSnapshot());
	table_shapes_update(&change, hash);
	if (effects.rewritten)
		sequences_advance_past_rows(effects.table);
	PopActiveSnapshot();
	UnregisterSnapshot(change.before);
	return effects;
}

/* What version 0.3.0 left undone is made up for when a cluster switches to format 2, by a definition without a statement. */
static void switch_format(void)
{
	ListCell *cell;

	enforce_row_security_in_views();
	foreach (cell, replicated_tables())
		sequences_advance_past_rows(lfirst_oid(cell));
}

DefinitionEffects definition_run(const Definition *definition, struct state_hash *hash)
{
	TimestampTz transaction_start = GetCurrentTransactionStartTimestamp();
	TimestampTz statement_start = GetCurrentStatementStartTimestamp();
	int settings = definition_pin_settings();
	struct ddl_inputs inputs = {0};
	DefinitionEffects effects = {0};

	table_support_require(definition->inputs != NULL);
	if (definition->inputs != NULL &&
		!ddl_inputs_decode(definition->inputs, definition->inputs_length, &inputs))
		elog(ERROR, "could not decode the inputs of a DDL statement");
	watch_invalidations();
	running = true;
	PG_TRY();
	{
		if (definition->inputs != NULL)
			set_clock(inputs.clock_us, inputs.clock_us);
		if (definition->sql[0] == '\0')
			switch_format();
		else
			effects = run_definition(definition, &inputs, hash);
	}
	PG_FINALLY();
	{
		running = false;
		set_clock(transaction_start, statement_start);
	}
	PG_END_TRY();
	AtEOXact_GUC(true, settings);
	return effects;
}
