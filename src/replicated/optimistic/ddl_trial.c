/*
 * ddl_trial.c - runs a DDL statement on its origin and rolls it back.
 *
 * It runs as written first.  If it has computed values, it runs once more the way that all nodes will run it, with these values in
 * place of the expressions, so that nothing is submitted which apply has not been seen to do.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "storage/bufmgr.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/bytes.h"
#include "catalog/store_tables.h"
#include "client/relation_locks.h"
#include "command/ddl_inputs.h"
#include "command/row.h"
#include "replicated/capture.h"
#include "replicated/ddl_execute.h"
#include "replicated/ddl_validate.h"
#include "replicated/optimistic/ddl_trial.h"
#include "replicated/table.h"
#include "shared/settings.h"

/* Room in the command for its header and request id, and for the check of a table. */
#define COMMAND_RESERVE_BYTES 512
#define TABLE_CHECK_BYTES (32 + NAMEDATALEN)
/* Rows are not even collected from a table with more rows than could fit at this size each, or with more than so many blocks. */
#define SMALL_ROW_BYTES 16
#define SMALL_TABLE_BLOCKS 32768

/* One run in a subtransaction. */
typedef struct Run
{
	Trial *trial;
	bool sends_rows; /* if the statement rewrites its table */
	Size reserved;   /* bytes of the command beside the inputs */
	bool too_large;  /* the rows do not fit after all */
	bool has_values; /* some travel, so that the nodes will not run it as written */
} Run;

typedef void (*RunStep)(Run *run);

/* ---------------------------------------------------------------- inputs */

static StringInfoData inputs_with_clock(TimestampTz clock)
{
	StringInfoData inputs;

	initStringInfo(&inputs);
	appendStringInfoSpaces(&inputs, DDL_INPUTS_HEAD_BYTES);
	put_u64((uint8 *) inputs.data, (uint64) clock);
	return inputs;
}

static bool append_added_values(StringInfo inputs, const Node *statement, const DdlEffects *effects,
								AddedValues which)
{
	bool replaces = added_columns_append(inputs, statement, effects->table, effects->first_new, which);

	put_u32((uint8 *) inputs->data + 8, (uint32) (inputs->len - DDL_INPUTS_HEAD_BYTES));
	return replaces;
}

StringInfoData trial_empty_inputs(TimestampTz clock)
{
	StringInfoData inputs = inputs_with_clock(clock);

	(void) append_added_values(&inputs, NULL, &(DdlEffects){0}, ADDED_AS_WRITTEN);
	return inputs;
}

static bool is_small(Oid table)
{
	Relation relation = OidIsValid(table) ? try_table_open(table, AccessShareLock) : NULL;
	TableState state;
	bool small;

	if (relation == NULL)
		return false;
	(void) table_state_read(RelationGetRelationName(relation), &state);
	small = state.rows <= paxoskv_max_command_size / SMALL_ROW_BYTES &&
			RelationGetNumberOfBlocks(relation) <= SMALL_TABLE_BLOCKS;
	table_close(relation, NoLock);
	return small;
}

static void collect_row(ReplicatedTable *table, TupleTableSlot *row, void *argument)
{
	Run *run = argument;
	Trial *trial = run->trial;

	if (run->too_large)
		return;
	replicated_append_listed_row(&trial->inputs, table, row);
	run->too_large = (Size) trial->inputs.len + run->reserved > (Size) paxoskv_max_command_size;
}

/* Constraints were validated against the other tables that it has touched, so those must stay as they are, too. */
static void collect_rows(Run *run, const DdlEffects *effects)
{
	ReplicatedTable *table = replicated_open_id(effects->table, AccessShareLock);
	ListCell *cell;

	run->reserved = strlen(run->trial->sql) + COMMAND_RESERVE_BYTES +
					(Size) list_length(effects->relations) * TABLE_CHECK_BYTES;
	appendStringInfoChar(&run->trial->inputs, DDL_INPUTS_ROWS_FOLLOW);
	replicated_scan(table, collect_row, run);
	replicated_close(table);
	foreach (cell, effects->relations)
		if (replicated_is_table(lfirst_oid(cell)))
			run->trial->relies_on = lappend(run->trial->relies_on, get_rel_name(lfirst_oid(cell)));
}

static void collect_inputs(Run *run, const Node *statement, const DdlEffects *effects)
{
	AddedValues which = !effects->rewritten ? ADDED_STORED : run->sends_rows ? ADDED_NULL : ADDED_AS_WRITTEN;

	run->trial->inputs = inputs_with_clock(run->trial->clock);
	run->has_values =
		append_added_values(&run->trial->inputs, statement, effects, which) || which == ADDED_NULL;
	if (which == ADDED_NULL)
		collect_rows(run, effects);
}

/* ---------------------------------------------------------------- function bodies */

/*
 * Nodes create a function without looking into a quoted body, which may name what only some of them have.  The origin checks it
 * as CREATE FUNCTION would, with the search_path of the session, since that is how the function will be called.
 */
static void validate_function(Oid id)
{
	HeapTuple function = SearchSysCacheCopy1(PROCOID, ObjectIdGetDatum(id));
	HeapTuple language =
		SearchSysCacheCopy1(LANGOID, ObjectIdGetDatum(((Form_pg_proc) GETSTRUCT(function))->prolang));
	Oid validator = ((Form_pg_language) GETSTRUCT(language))->lanvalidator;
	const char *separator = namespace_search_path[0] != '\0' ? ", " : "";
	int level = NewGUCNestLevel();
	bool is_null;
	Datum settings = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_proconfig, &is_null);

	(void) set_config_option("search_path",
							 psprintf(REPLICATED_SCHEMA "%s%s", separator, namespace_search_path),
							 PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	if (!is_null)
		ProcessGUCArray(DatumGetArrayTypeP(settings), PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE);
	if (OidIsValid(validator))
		OidFunctionCall1(validator, ObjectIdGetDatum(id));
	AtEOXact_GUC(true, level);
}

/* ---------------------------------------------------------------- running */

static DdlEffects run_with_inputs(const Trial *trial)
{
	Definition definition = {.sql = unconstify(char *, trial->sql),
							 .inputs = trial->is_format_2 ? trial->inputs.data : NULL,
							 .inputs_length = (uint32) trial->inputs.len};
	struct state_hash hash = {0, 0};

	return ddl_execute(&definition, &hash);
}

/* Rows that a function has written would be rolled back with the trial, while the values that refer to them travel. */
static void check_nothing_written(int n_notes_before)
{
	int n_notes;

	(void) capture_notes(&n_notes);
	if (n_notes > n_notes_before)
		ddl_refuse("DDL that calls a function which writes rows", "These rows would be lost.",
				   "Add the column without a default, fill it with UPDATE, then set the default.");
}

static void run_as_written(Run *run)
{
	Trial *trial = run->trial;
	int settings = ddl_pin_settings();
	const Node *statement = ddl_parse_supported(trial->sql);
	DdlEffects effects;
	Oid function;
	int n_notes;

	(void) capture_notes(&n_notes);
	run->sends_rows = run->sends_rows && is_small(ddl_target_table(statement));
	ddl_validate_statement(statement, !run->sends_rows);
	replicated_unpin_settings(settings);
	trial->inputs = trial->is_format_2 ? trial_empty_inputs(trial->clock) : (StringInfoData){0};
	trial->relies_on = NIL;
	effects = run_with_inputs(trial);
	check_nothing_written(n_notes);
	/* A snapshot that sees the statement's result; and no operator or function of the caller's search_path. */
	PushActiveSnapshot(GetLatestSnapshot());
	settings = replicated_pin_settings();
	function = ddl_validate_result(statement, effects.relations, trial->is_format_2,
								   !trial->is_format_2 || (effects.rewritten && !run->sends_rows));
	if (!trial->is_restore)
		ddl_validate_new_indexes(effects.relations);
	if (trial->is_format_2)
		collect_inputs(run, statement, &effects);
	replicated_unpin_settings(settings);
	if (OidIsValid(function) && check_function_bodies)
		validate_function(function);
	PopActiveSnapshot();
}

/* The notices of the first run have been shown. */
static void run_as_applied(Run *run)
{
	(void) set_config_option("client_min_messages", "error", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
							 true, 0, false);
	(void) run_with_inputs(run->trial);
}

static pg_noinline void run_step(RunStep step, Run *run)
{
	replicated_limit_stack(); /* until the subtransaction ends */
	PushActiveSnapshot(GetTransactionSnapshot());
	step(run);
	PopActiveSnapshot();
}

/* Runs a step in a subtransaction and rolls it back, with its locks.  Returns its error; NULL: none. */
static ErrorData *try_step(RunStep step, Run *run)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		run_step(step, run);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	/* Writing a catalog row takes a transaction id. */
	run->trial->changes = TransactionIdIsValid(GetCurrentTransactionIdIfAny());
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	/* PostgreSQL keeps a sequence that was used locked until the transaction ends, and apply needs it. */
	locks_release(replicated_relations(RELKIND_SEQUENCE), RowExclusiveLock);
	return error;
}

/* ---------------------------------------------------------------- the clock in format 1 */

/* Whether a word begins there, after another character, that PostgreSQL reads as a time by its clock. */
static bool is_clock_word(const char *at)
{
	static const char *const words[] = {"now", "today", "tomorrow", "yesterday"};
	size_t length = 0;

	if (isalpha((unsigned char) at[-1]))
		return false;
	while (isalpha((unsigned char) at[length]))
		length++;
	for (int i = 0; i < (int) lengthof(words); i++)
		if (strlen(words[i]) == length && pg_strncasecmp(at, words[i], length) == 0)
			return true;
	return false;
}

/*
 * In format 1 each node reads 'now' by its own clock, and the parser leaves no trace of the word.  Whether such a word is read as a
 * time shows when it is misspelled.
 */
static void check_clock_words(const char *sql)
{
	for (const char *at = strpbrk(sql, "'$"); at != NULL && *++at != '\0';)
	{
		ErrorData *error;
		char *misspelled;

		if (!is_clock_word(at))
			continue;
		misspelled = pstrdup(sql);
		misspelled[at - sql] = 'q';
		error = try_step(run_as_written, &(Run){.trial = &(Trial){.sql = misspelled}});
		if (error != NULL && table_error_judge(error->sqlerrcode) == TABLE_ERROR_PASSES)
			ReThrowError(error);
		if (error != NULL && error->sqlerrcode == ERRCODE_INVALID_DATETIME_FORMAT)
			ereport(
				ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a definition cannot have 'now' or 'today' as a time"),
				 errdetail(
					 "Until all nodes are upgraded, each would read it by its own clock. The same holds for "
					 "'tomorrow' and 'yesterday'."),
				 errhint("Write the time, or use now() or current_date without quotes.")));
		pfree(misspelled);
	}
}

/* ---------------------------------------------------------------- all of it */

ErrorData *trial_run(Trial *trial)
{
	Run run = {.trial = trial, .sends_rows = trial->is_format_2 && trial->may_send_rows};
	ErrorData *error = try_step(run_as_written, &run);

	if (error != NULL)
		return error;
	if (!trial->is_format_2)
		check_clock_words(trial->sql);
	if (run.has_values && !run.too_large)
		error = try_step(run_as_applied, &run);
	/* On an empty table, a new type for a key fails for the rows that refer to it. */
	if (run.too_large || (trial->relies_on != NIL && error != NULL &&
						  table_error_judge(error->sqlerrcode) != TABLE_ERROR_PASSES))
	{
		trial->may_send_rows = false;
		return trial_run(trial);
	}
	return error;
}
