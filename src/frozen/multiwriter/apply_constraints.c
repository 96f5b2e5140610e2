/*
 * apply_constraints.c - checks foreign keys during replay (W6), and tells constraint violations from local errors (W7).
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/resowner.h"

#include "store/catalog/store_tables.h"
#include "frozen/multiwriter/apply.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/rows/row_writer.h"
#include "frozen/rows/table.h"

/* ---------------------------------------------------------------- foreign keys */

/*
 * Apply checks foreign keys by calling PostgreSQL's referential integrity trigger functions directly (W6).
 *
 * The origin has already performed actions such as CASCADE and SET NULL, and the affected rows are in the
 * command.  So every key is checked as NO ACTION here, and a referencing row that another command has added
 * in the meantime makes this one have no effect.
 */

bool foreign_keys_concern(Relation table)
{
	const TriggerDesc *triggers = table->trigdesc;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (RI_FKey_trigger_type(triggers->triggers[i].tgfoid) != RI_TRIGGER_NONE)
			return true;
	return false;
}

/* Calls a trigger function as the trigger manager would.  For an insert, "old" is the inserted row. */
static void call_ri_trigger(PGFunction check, Relation table, Trigger *trigger, TriggerEvent event,
							TupleTableSlot *old, TupleTableSlot *new)
{
	LOCAL_FCINFO(fcinfo, 0);
	TriggerData data = {
		.type = T_TriggerData,
		.tg_event = event | TRIGGER_EVENT_ROW | TRIGGER_EVENT_AFTER,
		.tg_relation = table,
		.tg_trigger = trigger,
		.tg_trigslot = old,
		.tg_newslot = new,
	};

	Assert(old != NULL);

	data.tg_trigtuple = ExecFetchSlotHeapTuple(old, false, NULL);
	data.tg_newtuple = new != NULL ? ExecFetchSlotHeapTuple(new, false, NULL) : NULL;
	InitFunctionCallInfoData(*fcinfo, NULL, 0, InvalidOid, (Node *) &data, NULL);
	check(fcinfo);
}

/* Checks the referencing side: the row that this one refers to must exist. */
static void check_referring(Relation table, Trigger *trigger, TupleTableSlot *old, TupleTableSlot *new)
{
	if (new != NULL && (trigger->tgtype & TRIGGER_TYPE_INSERT) != 0 &&
		(old == NULL || RI_FKey_fk_upd_check_required(trigger, table, old, new)))
		call_ri_trigger(RI_FKey_check_ins, table, trigger, TRIGGER_EVENT_INSERT, new, NULL);
}

/* Checks the referenced side: no row may still refer to a key that is gone. */
static void check_referred(Relation table, Trigger *trigger, TupleTableSlot *old, TupleTableSlot *new)
{
	if (old == NULL)
		return;
	if (new == NULL && (trigger->tgtype & TRIGGER_TYPE_DELETE) != 0)
		call_ri_trigger(RI_FKey_noaction_del, table, trigger, TRIGGER_EVENT_DELETE, old, NULL);
	else if (new != NULL && (trigger->tgtype & TRIGGER_TYPE_UPDATE) != 0 &&
			 RI_FKey_pk_upd_check_required(trigger, table, old, new))
		call_ri_trigger(RI_FKey_noaction_upd, table, trigger, TRIGGER_EVENT_UPDATE, old, new);
}

void foreign_keys_check(Relation table, TupleTableSlot *old, TupleTableSlot *new)
{
	const TriggerDesc *triggers = table->trigdesc;

	Assert(triggers != NULL);
	Assert(old != NULL || new != NULL);

	for (int i = 0; i < triggers->numtriggers; i++)
	{
		Trigger *trigger = &triggers->triggers[i];
		int type = RI_FKey_trigger_type(trigger->tgfoid);

		if (type == RI_TRIGGER_FK)
			check_referring(table, trigger, old, new);
		else if (type == RI_TRIGGER_PK)
			check_referred(table, trigger, old, new);
	}
}

/* ---------------------------------------------------------------- deterministic errors */

static bool is_constraint_violation(int sqlstate)
{
	return ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION;
}

/* These errors mean that a value is too long for an index, cannot be converted, or is rejected by a function. */
static bool is_of_value(int sqlstate)
{
	int category = ERRCODE_TO_CATEGORY(sqlstate);

	return sqlstate == ERRCODE_PROGRAM_LIMIT_EXCEEDED || category == ERRCODE_DATA_EXCEPTION ||
		   category == ERRCODE_PLPGSQL_ERROR;
}

/*
 * Recognizes "row is too big" by the function that raises it.  The SQLSTATE is not enough, because a single
 * node also raises 54000 when it runs out of transaction IDs or multixacts.
 */
static bool is_too_large(const ErrorData *error)
{
	return error->sqlerrcode == ERRCODE_PROGRAM_LIMIT_EXCEEDED && error->funcname != NULL &&
		   strcmp(error->funcname, "RelationGetBufferForTuple") == 0;
}

/* Failing to parse a value is not a verdict, because a node with another major version may succeed. */
bool row_error_is_deterministic(const ErrorData *error, bool in_index)
{
	return is_constraint_violation(error->sqlerrcode) || is_too_large(error) ||
		   (in_index && is_of_value(error->sqlerrcode));
}

/* ---------------------------------------------------------------- errors in DDL */

/*
 * GiST and SP-GiST report an entry that does not fit their page as an internal error.  Only a row beyond the limits of
 * index_limits.h causes that, and a node whose build happens to succeed refuses the same row with 54000 afterwards.
 */
static int sqlstate_of(const ErrorData *error)
{
	bool from_index_build = error->filename != NULL && (strncmp(error->filename, "gist", 4) == 0 ||
														strncmp(error->filename, "spg", 3) == 0);

	return error->sqlerrcode == ERRCODE_INTERNAL_ERROR && from_index_build ? ERRCODE_PROGRAM_LIMIT_EXCEEDED
																		   : error->sqlerrcode;
}

/*
 * Further errors that a value can cause: the syntax errors of tsquery, tsvector and jsonpath, a function that finds no case or no
 * RETURN, and whatever a function chooses to RAISE.  Errors about names and the syntax of SQL depend on the node.
 */
static bool is_of_value_in_format_2(const ErrorData *error)
{
	int category = ERRCODE_TO_CATEGORY(error->sqlerrcode);
	const char *file = error->filename != NULL ? error->filename : "";

	if (error->funcname != NULL && strcmp(error->funcname, "exec_stmt_raise") == 0)
		return table_error_judge(error->sqlerrcode) == TABLE_ERROR_STAYS;
	if (error->sqlerrcode == ERRCODE_SYNTAX_ERROR)
		return strncmp(file, "ts", 2) == 0 || strncmp(file, "jsonpath", 8) == 0;
	return category == ERRCODE_CASE_NOT_FOUND || category == ERRCODE_CARDINALITY_VIOLATION ||
		   category == ERRCODE_SQL_ROUTINE_EXCEPTION;
}

static pg_noinline void run_on_copies(const Definition *definition, const List *tables, bool with_rows)
{
	struct state_hash hash = {0, 0};
	ListCell *cell;

	foreach (cell, tables)
		rewrite_table(lfirst_oid(cell), with_rows);
	(void) ddl_execute(definition, &hash);
}

/*
 * Runs the DDL with only the live rows in these tables, or with none, and rolls it back.  Returns the
 * SQLSTATE of its error, or 0.
 */
static pg_noinline int try_on_copies(const Definition *definition, const List *tables, bool with_rows)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		run_on_copies(definition, tables, with_rows);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	if (error != NULL && table_error_judge(sqlstate_of(error)) != TABLE_ERROR_STAYS)
		ReThrowError(error);
	return error != NULL ? sqlstate_of(error) : 0;
}

/*
 * An index build also evaluates expressions for deleted rows that some snapshot on this node can still see.
 * If the DDL succeeds without them, its failure was local and will pass.
 */
static void check_dead_rows(const ErrorData *error, const Definition *definition, Oid table)
{
	if (OidIsValid(table) && try_on_copies(definition, list_make1_oid(table), true) == 0)
		ereport(
			ERROR,
			(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
			 errmsg("could not build index because of deleted rows of replicated.%s", get_rel_name(table)),
			 errdetail("The rows are still visible to an old snapshot on this server, and caused this error:"
					   " %s.",
					   error->message),
			 errhint("End the transaction with the oldest backend_xmin in pg_stat_activity.")));
}

bool ddl_error_is_deterministic(const ErrorData *error, const Definition *definition)
{
	bool is_format_2 = definition->inputs != NULL;
	int sqlstate = is_format_2 ? sqlstate_of(error) : error->sqlerrcode;
	Oid table;

	Assert(!ddl_is_executing());

	if (definition->sql[0] == '\0')
		return false;
	table = ddl_target_table(ddl_parse(definition->sql));
	if (is_constraint_violation(sqlstate))
	{
		/* PostgreSQL names the table only where it has checked live rows.  A domain in an index expression names none. */
		if (error->table_name == NULL)
			check_dead_rows(error, definition, table);
		/* A table of this node may have a column of a replicated domain. */
		return error->schema_name == NULL || strcmp(error->schema_name, REPLICATED_SCHEMA) == 0;
	}
	if (!is_of_value(sqlstate) && sqlstate != ERRCODE_FEATURE_NOT_SUPPORTED &&
		!(is_format_2 && is_of_value_in_format_2(error)))
		return false;
	/*
	 * If the DDL fails in the same way on empty tables, rows were not the cause.  For example, 0A000 is
	 * raised for casting NaN to integer, but also for altering a column that a local view uses.
	 */
	if (try_on_copies(definition, OidIsValid(table) ? list_make1_oid(table) : replicated_tables(), false) ==
		sqlstate)
		return false;
	check_dead_rows(error, definition, table);
	return true;
}
