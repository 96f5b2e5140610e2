/*
 * copy_steps.c - runs the steps of a snapshot, and gets past those that fail for a reason that a copy must survive.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "commands/defrem.h"
#include "common/hashfn.h"
#include "parser/parser.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "store/backup/backup.h"
#include "store/catalog/store_tables.h"
#include "libs/command/row.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/copies/copy_steps.h"
#include "frozen/logical/copies/extension_tables.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/replay/skipped.h"
#include "frozen/logical/roles.h"

/* For the rows of one subtransaction.  They are too few for replay_row() to leave the indexes to a rebuild. */
#define HELD_ROWS_MAX 5000
#define HELD_BYTES_MAX (4 << 20)

/* How the rows of the current table differ from what this node's table takes.  In TopMemoryContext. */
static struct
{
	int n_defaults;
	StringInfoData defaults;
	StringInfoData row;
	List *unmatched; /* the fields of a STEP_TABLE for which a table has yet to be made up */
	/* A restore that skips errors holds the rows back, and selects their table anew in each subtransaction. */
	char *schema;
	char *name;
	List *held; /* of bytea, in "memory" */
	MemoryContext memory;
	bool has_warned;
} rows;

void copy_steps_read(BufFile *file, StepVisitor visit, void *argument)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	StringInfoData pending;
	char piece[BLCKSZ];
	size_t length;

	initStringInfo(&pending);
	MemoryContextSwitchTo(context);
	if (BufFileSeek(file, 0, 0, SEEK_SET) != 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not rewind a temporary file: %m")));
	while ((length = BufFileRead(file, piece, sizeof(piece))) > 0)
		steps_cut(&pending, piece, length, visit, argument);
	BufFileClose(file);
	pfree(pending.data);
}

/* Like replay_try(), for work that may fail while it has tables open.  A rollback must not undo the rebuild of earlier indexes. */
static ErrorData *try_with_tables(void (*work)(void *argument), void *argument)
{
	ErrorData *error;

	replay_close_tables();
	replay_rebuild_indexes();
	if ((error = replay_try(work, argument)) != NULL)
		replay_forget_tables();
	return error;
}

typedef struct StepCall
{
	StepReplay *replay;
	enum step_kind kind;
	const char *payload;
	uint32 length;
} StepCall;

static void call_step(void *argument)
{
	const StepCall *call = argument;

	replay_step(call->replay, call->kind, call->payload, call->length);
}

static ErrorData *try_step(StepReplay *replay, enum step_kind kind, const char *payload, uint32 length)
{
	replay_close_tables();
	if (kind == STEP_DDL)
		replay_rebuild_indexes();
	return replay_try(call_step, &(StepCall){replay, kind, payload, length});
}

static ErrorData *try_ddl(StepReplay *replay, const List *fields)
{
	StringInfo step = step_of_fields(STEP_DDL, fields);

	return try_step(replay, STEP_DDL, step->data + STEP_HEADER_BYTES, (uint32) step->len - STEP_HEADER_BYTES);
}

/* ---------------------------------------------------------------- statements that pg_restore could not run */

static bool is_about_duplicates(const ErrorData *error)
{
	return error != NULL && (error->sqlerrcode == ERRCODE_UNIQUE_VIOLATION ||
							 error->sqlerrcode == ERRCODE_EXCLUSION_VIOLATION);
}

static BufFile *rows_aside;

static void write_aside(const char *bytes, Size length)
{
	BufFileWrite(rows_aside, unconstify(char *, bytes), length);
}

/* An index build checks constraints and, since PostgreSQL 17, ignores the search_path.  Inserting the rows afterwards does neither. */
static ErrorData *try_on_empty_table(StepReplay *replay, const List *fields, Oid table)
{
	ErrorData *error;

	rows_aside = BufFileCreateTemp(false);
	send_all_rows(write_aside, table);
	replay_empty_table(table);
	error = try_ddl(replay, fields);
	copy_steps_read(rows_aside, replay_step, replay);
	replay_close_tables();
	return error;
}

/*
 * To check a table's definition, PostgreSQL evaluates its constant calls, but it stores no result.  Such a call runs as the function's
 * owner (M16), and can need privileges or rows that come later in the dump.  The relation cache must not keep the substitutes.
 */
static bool succeeds_without_calls(StepReplay *replay, const List *fields)
{
	bool succeeds;

	InvalidateSystemCaches();
	replay_skips_confined_calls = true;
	succeeds = try_ddl(replay, fields) == NULL;
	replay_skips_confined_calls = false;
	InvalidateSystemCaches();
	return succeeds;
}

/*
 * pg_restore fails if a function of an index or generated column uses unqualified names, or if a changed function or collation has made
 * keys equal.  Replay accepts both (M14, M16), so a copy must too.
 */
static ErrorData *retry(StepReplay *replay, List *fields, ErrorData *error)
{
	Node *statement = linitial_node(RawStmt, raw_parser(list_nth(fields, DDL_SQL), RAW_PARSE_DEFAULT))->stmt;
	Oid table = statement_relation(statement);

	/* This server's package may not be trusted, as the sender's is. */
	if (IsA(statement, CreateExtensionStmt) && error->sqlerrcode == ERRCODE_INSUFFICIENT_PRIVILEGE)
		return try_ddl(replay, list_concat(ddl_fields_of_sql(list_nth(fields, DDL_SQL), NULL),
										   list_copy_tail(fields, DDL_FIELDS)));
	if (is_about_missing_name(error))
	{
		const char *path =
			replay_search_path(OidIsValid(table) ? relation_owner(table) : BOOTSTRAP_SUPERUSERID);

		fields = list_concat(fields, list_make2("search_path", pstrdup(path)));
		error = try_ddl(replay, fields);
	}
	if (is_about_duplicates(error))
		ereport(
			WARNING,
			(errmsg("paxoskv is copying rows of table \"%s\" that violate a unique or exclusion constraint",
					get_rel_name(table))));
	if ((is_about_missing_name(error) || is_about_duplicates(error)) && relation_has_replicated_rows(table))
		return try_on_empty_table(replay, fields, table);
	if (error != NULL &&
		(IsA(statement, CreateStmt) || IsA(statement, CreateForeignTableStmt) ||
		 IsA(statement, AlterTableStmt)) &&
		succeeds_without_calls(replay, fields))
		return NULL;
	return error;
}

/* ---------------------------------------------------------------- rows that do not match their table */

/* Returns NULL if there is no such table. */
static char *own_checksum(const char *schema, const char *name)
{
	Oid id = get_relname_relid(name, get_namespace_oid(schema, true));
	ReplicatedTable *table;
	uint32 checksum;

	if (!relation_has_replicated_rows(id))
		return NULL;
	table = objects_open_table(id, RowExclusiveLock);
	checksum = columns_checksum(table);
	replicated_close(table);
	return psprintf("%u", checksum);
}

static void select_now(char *schema, char *name)
{
	replay_select_table(list_make4(schema, name, own_checksum(schema, name), "hashed"), true);
}

static void select_own_table(char *schema, char *name)
{
	if (restore_skips_errors)
	{
		rows.schema = MemoryContextStrdup(TopMemoryContext, schema);
		rows.name = MemoryContextStrdup(TopMemoryContext, name);
		rows.has_warned = false;
	}
	else
		select_now(schema, name);
}

static void select_table(const CopyStep *step)
{
	List *fields = step_fields(step->payload, step->length, 4);
	const char *checksum;
	MemoryContext context;

	if (list_member_ptr(fields, NULL))
		step_refuse_malformed();
	replay_leave_table();
	rows.name = NULL;
	rows.unmatched = NIL;
	checksum = own_checksum(linitial(fields), lsecond(fields));
	if (rows.n_defaults > 0 || (checksum != NULL && strcmp(checksum, lthird(fields)) == 0))
	{
		select_own_table(linitial(fields), lsecond(fields));
		return;
	}
	context = MemoryContextSwitchTo(TopMemoryContext);
	rows.unmatched = step_fields(step->payload, step->length, 4);
	MemoryContextSwitchTo(context);
}

/* The table's own DDL was skipped, and the rows only tell how many columns it has. */
static void make_up_table(char *schema, const char *original, int n_columns)
{
	StringInfo columns = makeStringInfo();
	char *name;

	replay_close_tables();
	replay_ddl(ddl_fields_of_sql(psprintf("CREATE SCHEMA IF NOT EXISTS %s", quote_identifier(schema)), NULL),
			   true);
	name = ChooseRelationName(original, NULL, "rescued", get_namespace_oid(schema, false), false);
	for (int i = 1; i <= n_columns; i++)
		appendStringInfo(columns, "%scolumn%d text", i > 1 ? ", " : "", i);
	replay_ddl(
		ddl_fields_of_sql(
			psprintf("CREATE TABLE %s (%s)", quote_qualified_identifier(schema, name), columns->data), NULL),
		true);
	ereport(WARNING, (errmsg("paxoskv is restoring the rows of table \"%s\" as text into table \"%s.%s\"",
							 original, schema, name)));
	select_own_table(schema, name);
}

typedef struct HeldRange
{
	StepReplay *replay;
	int first;
	int count;
} HeldRange;

static void insert_range(void *argument)
{
	const HeldRange *range = argument;

	select_now(rows.schema, rows.name);
	for (int i = range->first; i < range->first + range->count; i++)
	{
		const bytea *row = list_nth(rows.held, i);

		replay_step(range->replay, STEP_INSERT, VARDATA(row), VARSIZE(row) - VARHDRSZ);
	}
	replay_close_tables();
}

/* Z7: a subtransaction for every row would be slow, so those that fail are found by bisection. */
static void insert_or_skip(HeldRange range)
{
	const ErrorData *error = try_with_tables(insert_range, &range);
	const char *table = quote_qualified_identifier(rows.schema, rows.name);
	const bytea *row = list_nth(rows.held, range.first);
	int half = range.count / 2;

	if (error != NULL && half > 0)
	{
		insert_or_skip((HeldRange){range.replay, range.first, half});
		insert_or_skip((HeldRange){range.replay, range.first + half, range.count - half});
	}
	else if (error != NULL)
	{
		if (!rows.has_warned)
			ereport(WARNING, (errcode(error->sqlerrcode),
							  errmsg("paxoskv is skipping rows of table %s: %s", table, error->message)));
		rows.has_warned = true;
		skip_row(table, VARDATA(row), VARSIZE(row) - VARHDRSZ, error);
	}
}

void copy_rows_flush(StepReplay *replay)
{
	MemoryContext context = CurrentMemoryContext;

	if (rows.held == NIL)
		return;
	MemoryContextSwitchTo(rows.memory);
	insert_or_skip((HeldRange){replay, 0, list_length(rows.held)});
	MemoryContextSwitchTo(context);
	MemoryContextReset(rows.memory);
	rows.held = NIL;
}

static void hold_row(StepReplay *replay, const char *row, uint32 length)
{
	MemoryContext context;

	if (rows.memory == NULL)
		rows.memory = AllocSetContextCreate(TopMemoryContext, "paxoskv held rows", ALLOCSET_DEFAULT_SIZES);
	context = MemoryContextSwitchTo(rows.memory);
	rows.held = lappend(rows.held, DatumGetPointer(store_bytes_datum(row, length)));
	MemoryContextSwitchTo(context);
	if (list_length(rows.held) == HELD_ROWS_MAX ||
		MemoryContextMemAllocated(rows.memory, false) > HELD_BYTES_MAX)
		copy_rows_flush(replay);
}

void copy_row_insert(StepReplay *replay, const char *row, uint32 length)
{
	if (length < ROW_HEADER_BYTES)
		step_refuse_malformed();
	if (rows.unmatched != NIL)
		make_up_table(linitial(rows.unmatched), lsecond(rows.unmatched), row_open(row).n_columns);
	rows.unmatched = NIL;
	if (rows.n_defaults > 0)
	{
		resetStringInfo(&rows.row);
		appendBinaryStringInfo(&rows.row, row, (int) length);
		appendBinaryStringInfo(&rows.row, rows.defaults.data, rows.defaults.len);
		put_u16((uint8 *) rows.row.data, (uint16) (row_open(row).n_columns + rows.n_defaults));
		row = rows.row.data;
		length = (uint32) rows.row.len;
	}
	if (rows.name != NULL)
		hold_row(replay, row, length);
	else
		replay_step(replay, STEP_INSERT, row, length);
}

static void begin_table(const List *fields, const List *description)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	if (rows.row.data == NULL)
	{
		initStringInfo(&rows.row);
		initStringInfo(&rows.defaults);
	}
	MemoryContextSwitchTo(context);
	resetStringInfo(&rows.defaults);
	replay_close_tables();
	rows.n_defaults = 0;
	if (description != NIL)
		rows.n_defaults =
			extension_table_adjust(linitial(fields), lsecond(fields), description, &rows.defaults);
}

/* ---------------------------------------------------------------- deferred statements */

/*
 * An extension's tables precede the users' objects, but one that users have changed can need some of those.  So its statements are
 * retried before each later definition, which may need the table in turn.
 */
typedef struct Deferred
{
	List *fields;
	uint32 failure; /* a hash of its last error message */
} Deferred;

static List *deferred = NIL; /* in TopMemoryContext */
static bool may_defer = true;

/* The last two are raised for a second primary key, and for a column that already is an identity column. */
static bool exists_already(const ErrorData *error)
{
	return error->sqlerrcode == ERRCODE_DUPLICATE_TABLE || error->sqlerrcode == ERRCODE_DUPLICATE_OBJECT ||
		   error->sqlerrcode == ERRCODE_INVALID_TABLE_DEFINITION ||
		   error->sqlerrcode == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;
}

/* "fields" is NIL for a step that is not DDL. */
static void report_skipped(const List *fields, const ErrorData *error)
{
	if (restore_skips_errors)
		skip_statement(fields != NIL ? list_nth(fields, DDL_SQL) : NULL, error);
	ereport(WARNING, (errcode(error->sqlerrcode),
					  errmsg("paxoskv is skipping a statement of a snapshot or backup: %s", error->message),
					  error->context != NULL ? errcontext("%s", error->context) : 0));
}

static void defer(const CopyStep *step)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	Deferred *statement = palloc0(sizeof(*statement));

	statement->fields = step_fields(step->payload, step->length, DDL_FIELDS);
	deferred = lappend(deferred, statement);
	MemoryContextSwitchTo(context);
}

/* Returns the table to which the statement adds a generated column, or InvalidOid.  A table that has been loaded has all its columns. */
static Oid table_with_new_expression(const List *fields)
{
	Node *statement = linitial_node(RawStmt, raw_parser(list_nth(fields, DDL_SQL), RAW_PARSE_DEFAULT))->stmt;
	Oid table = IsA(statement, AlterTableStmt) ? statement_relation(statement) : InvalidOid;
	ListCell *cell;

	foreach (cell, relation_has_replicated_rows(table) ? ((AlterTableStmt *) statement)->cmds : NIL)
	{
		const AlterTableCmd *command = lfirst(cell);
		const ColumnDef *column = (const ColumnDef *) command->def;

		if (command->subtype == AT_AddColumn && column->constraints != NIL &&
			get_attnum(table, column->colname) == InvalidAttrNumber)
			return table;
	}
	return InvalidOid;
}

/* The generation expression may fail for the rows that the extension's script has inserted.  Those will be replaced anyway. */
static void run_without_script_rows(void *fields)
{
	replay_empty_table(table_with_new_expression(fields));
	replay_ddl(fields, true);
}

static bool try_deferred(StepReplay *replay, Deferred *statement)
{
	const ErrorData *error = try_ddl(replay, statement->fields);

	if (error != NULL && OidIsValid(table_with_new_expression(statement->fields)))
		error = replay_try(run_without_script_rows, statement->fields);
	if (error == NULL || exists_already(error))
		return true;
	statement->failure = hash_bytes((const unsigned char *) error->message, (int) strlen(error->message));
	return false;
}

/* Many tables can be waiting for the same object, so of the statements that failed alike, one is tried for all. */
static void retry_deferred(StepReplay *replay)
{
	int n_before;
	ListCell *cell;

	do
	{
		List *failures = NIL;

		n_before = list_length(deferred);
		foreach (cell, deferred)
		{
			Deferred *statement = lfirst(cell);

			if (list_member_int(failures, (int) statement->failure))
				continue;
			if (try_deferred(replay, statement))
				deferred = foreach_delete_current(deferred, cell);
			else
				failures = lappend_int(failures, (int) statement->failure);
		}
	} while (list_length(deferred) < n_before);
}

/* A dump sets an object's owner after creating it, so retries wait for the next object.  Otherwise a user's function would run as a superuser (M16). */
static bool begins_object(const CopyStep *step)
{
	const char *sql = step->kind == STEP_DDL
						  ? list_nth(step_fields(step->payload, step->length, DDL_FIELDS), DDL_SQL)
						  : NULL;

	return step->kind == STEP_EMPTY || (sql != NULL && strncmp(sql, "CREATE ", strlen("CREATE ")) == 0);
}

void copy_steps_end_definitions(StepReplay *replay)
{
	ErrorData *error;
	ListCell *cell;

	retry_deferred(replay);
	foreach (cell, deferred)
		if ((error = try_ddl(replay, ((Deferred *) lfirst(cell))->fields)) != NULL)
			report_skipped(((Deferred *) lfirst(cell))->fields, error);
	deferred = NIL;
	may_defer = false;
}

/* ---------------------------------------------------------------- steps */

static bool is_optional_step(const CopyStep *step)
{
	return step->note != NIL && list_nth(step->note, NOTE_IS_OPTIONAL) != NULL;
}

static List *ddl_fields(const CopyStep *step)
{
	return step->kind == STEP_DDL ? step_fields(step->payload, step->length, DDL_FIELDS) : NIL;
}

static void run_fallible(StepReplay *replay, const CopyStep *step, bool is_optional, const List *more)
{
	bool is_table_part = is_optional && more != NIL;
	ErrorData *error;

	/* Another version of the extension may not work with this one's constraints and triggers. */
	if (is_table_part && extension_has_other_version(more))
		return;
	do
		error = try_step(replay, step->kind, step->payload, step->length);
	while (replay_adapt_to(error));
	if (is_table_part && (error == NULL || exists_already(error)))
		return;
	if (step->kind == STEP_DDL && step->is_of_dump && !is_optional && error != NULL)
		error = retry(replay, ddl_fields(step), error);
	if (error == NULL && step->kind == STEP_DDL && more != NIL)
		extension_adjust(more);
	if (error != NULL && !is_optional)
		ReThrowError(error);
	if (error != NULL && is_table_part && may_defer)
		defer(step);
	else if (error != NULL)
		report_skipped(ddl_fields(step), error);
}

static void run_step(void *argument)
{
	const CopyStep *step = argument;
	StepReplay *replay = step->replay;
	bool is_optional = is_optional_step(step);
	List *more = list_copy_tail(step->note, NOTE_FIELDS);

	if (step->kind == STEP_EMPTY)
		begin_table(step_fields(step->payload, step->length, 3), more);
	if (step->kind == STEP_TABLE && (rows.n_defaults > 0 || restore_skips_errors))
		select_table(step);
	else if (is_optional || restore_skips_errors || (step->kind == STEP_DDL && step->is_of_dump))
		run_fallible(replay, step, is_optional, more);
	else
		replay_step(replay, step->kind, step->payload, step->length);
}

/* Z7: one subtransaction surrounds the step and all its retries, so whatever fails in them leaves nothing behind. */
void copy_step_run(CopyStep *step)
{
	const ErrorData *error;

	if (deferred != NIL && !is_optional_step(step) && begins_object(step))
		retry_deferred(step->replay);
	if (!restore_skips_errors)
		run_step(step);
	else if ((error = try_with_tables(run_step, step)) != NULL)
		report_skipped(ddl_fields(step), error);
}
