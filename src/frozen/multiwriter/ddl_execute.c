/*
 * ddl_execute.c - runs DDL in schema "replicated" so that it has the same result on every node (W10, W11,
 * W21).
 *
 * The origin's trial, apply and the snapshot loader all use ddl_execute().  It pins the settings and the
 * clock, substitutes the values that the origin computed, runs the statement, and then adds capture triggers,
 * divides new sequences and updates the hashes.  Its cost depends on the relations that the statement
 * touches, not on how many exist.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/pg_namespace.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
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
#include "base/bytes.h"
#include "libs/command/ddl_inputs.h"
#include "libs/command/row.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/ddl_rehash.h"
#include "frozen/multiwriter/format_support.h"
#include "frozen/multiwriter/release.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/rows/row_writer.h"
#include "frozen/rows/table.h"

/* ---------------------------------------------------------------- values of added columns */

static List *added_columns(const Node *statement)
{
	List *columns = NIL;
	ListCell *cell;

	if (IsA(statement, AlterTableStmt))
		foreach (cell, ((const AlterTableStmt *) statement)->cmds)
			if (lfirst_node(AlterTableCmd, cell)->subtype == AT_AddColumn)
				columns = lappend(columns, lfirst_node(AlterTableCmd, cell)->def);
	return columns;
}

/* Returns the column's DEFAULT clause, or NULL. */
static Constraint *default_clause(const ColumnDef *column)
{
	ListCell *cell;

	foreach (cell, column->constraints)
		if (lfirst_node(Constraint, cell)->contype == CONSTR_DEFAULT)
			return lfirst(cell);
	return NULL;
}

/*
 * The column, if the clause has added it with a default of its own or of its domain.  NULL for IF NOT EXISTS of an existing
 * column, and for serial, identity and generated columns, which cannot have a DEFAULT clause.
 */
static ReplicatedColumn *find_defaulted(ReplicatedTable *table, const ColumnDef *clause, AttrNumber first_new)
{
	AttrNumber number = get_attnum(RelationGetRelid(table->relation), clause->colname);
	Form_pg_attribute attribute;

	if (number < first_new)
		return NULL;
	attribute = TupleDescAttr(RelationGetDescr(table->relation), number - 1);
	if (default_clause(clause) == NULL && (attribute->atthasdef || attribute->attidentity != '\0' ||
										   get_typdefault(attribute->atttypid) == NULL))
		return NULL;
	for (int i = 0; i < table->n_columns; i++)
		if (table->columns[i].number == number)
			return &table->columns[i];
	return NULL;
}

static void append_value(StringInfo to, ReplicatedTable *table, ReplicatedColumn *column, AddedValues which)
{
	uint8 head[ROW_COLUMN_BYTES];
	const char *text = "";
	bool is_null = true;

	if (column != NULL && which == ADDED_STORED)
	{
		Datum value = getmissingattr(RelationGetDescr(table->relation), column->number, &is_null);

		if (!is_null)
			text = replicated_checked_text(table, column, value);
	}
	row_put_column(head,
				   column == NULL ? ROW_UNCHANGED
				   : is_null      ? ROW_NULL
								  : ROW_TEXT,
				   (uint32) strlen(text));
	appendBinaryStringInfo(to, (char *) head, sizeof(head));
	appendStringInfoString(to, text);
}

bool added_columns_append(StringInfo to, const Node *statement, Oid id, AttrNumber first_new,
						  AddedValues which)
{
	List *clauses = OidIsValid(id) ? added_columns(statement) : NIL;
	ReplicatedTable *table = clauses != NIL ? replicated_open_keyless(id, AccessShareLock) : NULL;
	uint8 count[ROW_HEADER_BYTES];
	bool replaces = false;
	ListCell *cell;

	put_u16(count, (uint16) list_length(clauses));
	appendBinaryStringInfo(to, (char *) count, sizeof(count));
	foreach (cell, clauses)
	{
		const ColumnDef *clause = lfirst_node(ColumnDef, cell);
		ReplicatedColumn *column =
			which == ADDED_AS_WRITTEN ? NULL : find_defaulted(table, clause, first_new);

		/* New columns are numbered in the order of their clauses; a later IF NOT EXISTS of the same name adds nothing. */
		first_new = (AttrNumber) Max(first_new, get_attnum(id, clause->colname) + 1);
		append_value(to, table, column, which);
		replaces |= column != NULL;
	}
	if (table != NULL)
		replicated_close(table);
	return replaces;
}

/* Makes a literal of unknown type, which the column's input function reads as it reads values in rows. */
static Node *literal_of(struct row_column value)
{
	A_Const *literal = makeNode(A_Const);

	literal->location = -1;
	literal->isnull = value.format == ROW_NULL;
	if (!literal->isnull)
		literal->val.sval = *makeString(pnstrdup(value.bytes, value.length));
	return (Node *) literal;
}

/* Replaces the column's default with the value, and returns the command that restores the real default. */
static AlterTableCmd *substitute_default(ColumnDef *column, struct row_column value)
{
	AlterTableCmd *restore = makeNode(AlterTableCmd);
	Constraint *clause = default_clause(column);

	if (clause == NULL)
	{
		clause = makeNode(Constraint);
		clause->contype = CONSTR_DEFAULT;
		clause->location = -1;
		column->constraints = lappend(column->constraints, clause);
	}
	restore->subtype = AT_ColumnDefault;
	restore->name = column->colname;
	restore->def = clause->raw_expr; /* NULL means DROP DEFAULT, leaving the domain's */
	clause->raw_expr = literal_of(value);
	return restore;
}

Node *added_columns_substitute(Node *statement, const char *values)
{
	struct row_reader reader = row_open(values);
	List *clauses = added_columns(statement);
	List *commands = NIL;
	AlterTableStmt *restore;

	for (int i = 0; i < Min(reader.n_columns, list_length(clauses)); i++)
	{
		struct row_column value = row_next(&reader);

		if (value.format != ROW_UNCHANGED)
			commands = lappend(commands, substitute_default(list_nth_node(ColumnDef, clauses, i), value));
	}
	if (commands == NIL)
		return NULL;
	restore = makeNode(AlterTableStmt);
	restore->relation = copyObjectImpl(((AlterTableStmt *) statement)->relation);
	restore->objtype = OBJECT_TABLE;
	restore->cmds = commands;
	return (Node *) restore;
}

/* ---------------------------------------------------------------- the running statement */

/* The capture trigger ignores its argument, which is only there to be seen in psql's \d. */
#define CAPTURE_NOTE "replicated; rows, bytes and the slot that last changed it: TABLE paxoskv.tables"

static bool running = false;
/*
 * The last foreign schema in which a name was looked up, and its value right after the user's statement.  The
 * statements that we run afterwards refer to schema "paxoskv", which must not count.
 */
static Oid last_searched_schema = InvalidOid;
static Oid other_schema = InvalidOid;

bool ddl_is_executing(void)
{
	return running;
}

void ddl_note_schema(Oid schema)
{
	if (running && schema != PG_CATALOG_NAMESPACE && schema != replicated_schema())
		last_searched_schema = schema;
}

Oid ddl_other_schema(void)
{
	return other_schema;
}

/* ---------------------------------------------------------------- locking all tables */

bool ddl_lock_tables(List **tables)
{
	uint64 newest;
	ListCell *cell;

	Assert(ActiveSnapshotSet());

	InvalidateCatalogSnapshot();
	*tables = replicated_tables();
	foreach (cell, *tables)
		LockRelationOid(lfirst_oid(cell), AccessShareLock);
	PushActiveSnapshot(GetLatestSnapshot());
	newest = definition_newest();
	PopActiveSnapshot();
	return newest == definition_newest();
}

void ddl_unlock_tables(const List *tables)
{
	ListCell *cell;

	foreach (cell, tables)
		UnlockRelationOid(lfirst_oid(cell), AccessShareLock);
}

List *ddl_lock_tables_and_push_snapshot(void)
{
	for (;;)
	{
		List *tables;

		PushActiveSnapshot(GetLatestSnapshot());
		if (ddl_lock_tables(&tables))
			return tables;
		PopActiveSnapshot();
		ddl_unlock_tables(tables);
	}
}

/* ---------------------------------------------------------------- parsing */

/* The effect of DDL must not depend on the settings of the session or of the node. */
static const char *const pinned_settings[][2] = {
	{"search_path", REPLICATED_SCHEMA},
	{"default_tablespace", ""},
	{"default_table_access_method", "heap"},
	{"default_toast_compression", "pglz"},
	{"check_function_bodies", "off"},
	{"session_replication_role", "replica"}, /* disables local event triggers */
	/* These determine how the statement is parsed. */
	{"backslash_quote", "on"},
	{"timezone_abbreviations", "Default"},
	{"array_nulls", "on"},
	{"standard_conforming_strings", "on"},
	{"transform_null_equals", "off"},
	/* These determine how existing values are converted. */
	{"bytea_output", "hex"},
	{"datestyle", "ISO, YMD"},
	{"extra_float_digits", "1"},
	{"intervalstyle", "postgres"},
	{"timezone", "UTC"},
	{"xmlbinary", "base64"},
	{"xmloption", "content"},
};

int ddl_pin_settings(void)
{
	int level = NewGUCNestLevel();

	for (int i = 0; i < (int) lengthof(pinned_settings); i++)
		(void) set_config_option(pinned_settings[i][0], pinned_settings[i][1], PGC_SUSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
	return level;
}

Node *ddl_parse(const char *sql)
{
	int settings = ddl_pin_settings();
	Node *statement = linitial_node(RawStmt, raw_parser(sql, RAW_PARSE_DEFAULT))->stmt;

	replicated_unpin_settings(settings);
	return statement;
}

Oid ddl_target_table(const Node *statement)
{
	const RangeVar *name = IsA(statement, IndexStmt)        ? ((const IndexStmt *) statement)->relation
						   : IsA(statement, AlterTableStmt) ? ((const AlterTableStmt *) statement)->relation
															: NULL;
	Oid table = name != NULL ? get_relname_relid(name->relname, replicated_schema()) : InvalidOid;

	return replicated_is_table(table) ? table : InvalidOid;
}

/* ---------------------------------------------------------------- what a statement touches */

/*
 * Any change to a relation invalidates its relcache entry, so a callback sees every relation that the running
 * statement touches, even through CASCADE.  Messages from other processes only add harmless extra entries.  A
 * reset of the whole cache can be ignored, because a process always receives its own invalidations one by
 * one.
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

/* Locks and returns the touched relations of the schema that still exist.  An index stands for its table. */
static List *touched_relations(void)
{
	List *relations = NIL;
	ListCell *cell;

	Assert(running);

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
 * Sets the transaction and statement start times, which 'now' and 'today' in a literal, now() and
 * current_date all read (W21).
 *
 * The variables are private to xact.c.  Their only setter with explicit values is meant for parallel workers
 * and asserts IsParallelWorker(), so we pose as one for that call, which does nothing but assign them.  The
 * caller must restore the real times, also after an error.
 */
void ddl_set_clock(TimestampTz transaction, TimestampTz statement)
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
	run_statement(ddl_parse(sql), sql);
}

static void add_capture_trigger(Oid table)
{
	if (OidIsValid(get_trigger_oid(table, CAPTURE_TRIGGER, true)))
		return;
	run_text(psprintf("CREATE TRIGGER " CAPTURE_TRIGGER " AFTER INSERT OR UPDATE OR DELETE ON %s "
					  "FOR EACH ROW EXECUTE FUNCTION paxoskv.capture('" CAPTURE_NOTE "')",
					  replicated_qualified_name(table)));
	run_text(
		psprintf("ALTER TABLE %s ENABLE ALWAYS TRIGGER " CAPTURE_TRIGGER, replicated_qualified_name(table)));
}

/*
 * Every replicated view is owned by a superuser, and a view reads with its owner's privileges, bypassing row
 * security.  So views on a table with FORCE ROW LEVEL SECURITY are made to use the caller's privileges.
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
		run_text(psprintf("ALTER VIEW %s SET (security_invoker = true)",
						  replicated_qualified_name(
							  DatumGetObjectId(SPI_getbinval(views->vals[i], views->tupdesc, 1, &is_null)))));
	SPI_finish();
	replicated_unpin_settings(settings);
}

/* Gives new tables their capture trigger, and moves sequences into this node's share (W13). */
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

/*
 * Returns the table's relfilenode, whose change reveals a rewrite.  The lock that is kept ensures that only
 * our statement can change it.
 */
static Oid file_of(Oid table, AttrNumber *n_columns)
{
	Relation relation = table_open(table, AccessShareLock);
	Oid file = relation->rd_rel->relfilenode;

	*n_columns = RelationGetNumberOfAttributes(relation);
	table_close(relation, NoLock);
	return file;
}

/* The statement has run on an empty table, which now gets the rows that the origin computed (W21). */
static void insert_rows(Oid id, const struct ddl_inputs *inputs)
{
	ReplicatedTable *table = replicated_open_id(id, RowExclusiveLock);

	Assert(inputs->rows != NULL);

	PushActiveSnapshot(GetLatestSnapshot());
	rows_insert_list(table, inputs->rows, inputs->rows_length);
	PopActiveSnapshot();
	replicated_close(table);
	CommandCounterIncrement();
}

static DdlEffects change_schema(Node *statement, const char *sql, const struct ddl_inputs *inputs)
{
	DdlEffects effects = {.table = ddl_target_table(statement)};
	Node *defaults =
		inputs->added_values != NULL ? added_columns_substitute(statement, inputs->added_values) : NULL;
	AttrNumber n_columns = 0;
	Oid file = OidIsValid(effects.table) ? file_of(effects.table, &n_columns) : InvalidOid;

	effects.first_new = (AttrNumber) (n_columns + 1);
	if (inputs->rows != NULL)
		rewrite_table(effects.table, false);
	last_searched_schema = InvalidOid;
	run_statement(statement, sql);
	if (defaults != NULL)
		run_statement(defaults, sql);
	other_schema = last_searched_schema;
	if (inputs->rows != NULL)
		insert_rows(effects.table, inputs);
	effects.rewritten =
		inputs->rows != NULL || (OidIsValid(file) && file_of(effects.table, &n_columns) != file);
	effects.relations = touched_relations();
	return effects;
}

static DdlEffects run_definition(const Definition *definition, const struct ddl_inputs *inputs,
								 struct state_hash *hash)
{
	Node *statement = ddl_parse(definition->sql);
	ShapeChange change = {.before = RegisterSnapshot(GetLatestSnapshot()),
						  .slot = definition->slot,
						  .is_format_2 = definition->inputs != NULL,
						  .checks_rows = definition->inputs != NULL || definition->slot == 0};
	DdlEffects effects = change_schema(statement, definition->sql, inputs);

	Assert(running);

	change.relations = list_concat_unique_oid(list_copy(invalidated), effects.relations);
	change.rewritten = effects.rewritten ? effects.table : InvalidOid;
	complete_relations(effects.relations, change.before);
	if (IsA(statement, ViewStmt) || IsA(statement, AlterTableStmt))
		enforce_row_security_in_views();
	/* During a trial, apply may have written rows until the tables were locked, so take a new snapshot. */
	PushActiveSnapshot(GetLatestSnapshot());
	table_shapes_update(&change, hash);
	if (effects.rewritten)
		sequences_advance_past_rows(effects.table);
	PopActiveSnapshot();
	UnregisterSnapshot(change.before);
	return effects;
}

/*
 * The switch to table format 2 is a DDL command with an empty statement.  It makes up for steps that version
 * 0.3.0 did not take (W22).
 */
static void switch_format(void)
{
	ListCell *cell;

	enforce_row_security_in_views();
	foreach (cell, replicated_tables())
		sequences_advance_past_rows(lfirst_oid(cell));
}

DdlEffects ddl_execute(const Definition *definition, struct state_hash *hash)
{
	TimestampTz transaction_start = GetCurrentTransactionStartTimestamp();
	TimestampTz statement_start = GetCurrentStatementStartTimestamp();
	int settings = ddl_pin_settings();
	struct ddl_inputs inputs = {0};
	DdlEffects effects = {0};

	Assert(IsTransactionState());
	Assert(definition->sql != NULL);

	table_support_require(definition->inputs != NULL);
	if (definition->inputs != NULL &&
		!ddl_inputs_decode(definition->inputs, definition->inputs_length, &inputs))
		elog(ERROR, "could not decode the inputs of a DDL statement");
	watch_invalidations();
	running = true;
	PG_TRY();
	{
		if (definition->inputs != NULL)
			ddl_set_clock(inputs.clock_us, inputs.clock_us);
		if (definition->sql[0] == '\0')
			switch_format();
		else if (strcmp(definition->sql, RELEASE_SQL) == 0)
			release_schema(hash);
		else
			effects = run_definition(definition, &inputs, hash);
	}
	PG_FINALLY();
	{
		running = false;
		ddl_set_clock(transaction_start, statement_start);
	}
	PG_END_TRY();
	AtEOXact_GUC(true, settings);
	return effects;
}
