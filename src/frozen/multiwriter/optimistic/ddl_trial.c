/*
 * ddl_trial.c - runs a DDL statement on its origin and rolls it back.
 *
 * The statement first runs as written, and its result is validated.  If it has computed values, it runs again
 * the way that apply will run it, with those values in place of the expressions.  Nothing is thus submitted
 * in a form that has not succeeded once.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "storage/bufmgr.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/bytes.h"
#include "store/catalog/store_tables.h"
#include "store/catalog/system_catalogs.h"
#include "store/client/relation_locks.h"
#include "libs/command/ddl_inputs.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/ddl_validate.h"
#include "frozen/multiwriter/optimistic/ddl_trial.h"
#include "frozen/rows/capture.h"
#include "frozen/rows/table.h"
#include "store/shared/settings.h"

/* Room in the command for its header and request id, and for the check of a table. */
#define COMMAND_RESERVE_BYTES 512
#define TABLE_CHECK_BYTES (32 + NAMEDATALEN)
/* Rows are not collected if the table has more than would fit at this size each, or too many blocks. */
#define SMALL_ROW_BYTES 16
#define SMALL_TABLE_BLOCKS 32768

/* One run in a subtransaction. */
typedef struct Run
{
	Trial *trial;
	bool sends_rows;    /* send the new rows if the statement rewrites its table */
	Size reserved;      /* size of the command without the inputs */
	bool too_large;     /* the rows do not fit after all */
	bool has_values;    /* values travel, so apply will not run it as written */
	const List *hidden; /* catalog rows to delete first, as "<catalog's OID> <OID> <TID>" */
	int n_dependencies; /* that the statement has recorded */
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

	Assert(inputs->len >= DDL_INPUTS_HEAD_BYTES);

	put_u32((uint8 *) inputs->data + 8, (uint32) (inputs->len - DDL_INPUTS_HEAD_BYTES));
	return replaces;
}

StringInfoData trial_empty_inputs(TimestampTz clock)
{
	StringInfoData inputs = inputs_with_clock(clock);

	(void) append_added_values(&inputs, NULL, &(DdlEffects){0}, ADDED_AS_WRITTEN);
	return inputs;
}

/* Returns whether the table's rows might fit in one command. */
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

/*
 * Appends the rewritten table's rows to the inputs.  Their constraints were validated against the other
 * tables that the statement touched, so those must not change either until the command is applied.
 */
static void collect_rows(Run *run, const DdlEffects *effects)
{
	ReplicatedTable *table = replicated_open_id(effects->table, AccessShareLock);
	ListCell *cell;

	Assert(OidIsValid(effects->table));
	Assert(run->sends_rows);

	run->reserved = strlen(run->trial->sql) + COMMAND_RESERVE_BYTES +
					(Size) list_length(effects->relations) * TABLE_CHECK_BYTES;
	appendStringInfoChar(&run->trial->inputs, DDL_INPUTS_ROWS_FOLLOW);
	replicated_scan(table, collect_row, run);
	replicated_close(table);
	foreach (cell, effects->relations)
		if (replicated_is_table(lfirst_oid(cell)))
			run->trial->relies_on = lappend(run->trial->relies_on, get_rel_name(lfirst_oid(cell)));
}

/* Gathers what the statement has computed, which apply uses instead of computing it again (W21). */
static void collect_inputs(Run *run, const Node *statement, const DdlEffects *effects)
{
	AddedValues which = !effects->rewritten ? ADDED_STORED : run->sends_rows ? ADDED_NULL : ADDED_AS_WRITTEN;

	Assert(run->trial->is_format_2);

	run->trial->inputs = inputs_with_clock(run->trial->clock);
	run->has_values =
		append_added_values(&run->trial->inputs, statement, effects, which) || which == ADDED_NULL;
	if (which == ADDED_NULL)
		collect_rows(run, effects);
}

/* ---------------------------------------------------------------- function bodies */

/*
 * Apply creates a function without checking a quoted body, which may refer to objects that only some nodes
 * have.  The origin checks it as CREATE FUNCTION would, with the session's search_path, since that is how the
 * function will be called.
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
		ddl_refuse("DDL that calls a function that writes rows",
				   "The rows that the function writes would be lost.",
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

	Assert(IsSubTransaction());

	(void) capture_notes(&n_notes);
	run->sends_rows = run->sends_rows && is_small(ddl_target_table(statement));
	ddl_validate_statement(statement, !run->sends_rows);
	replicated_unpin_settings(settings);
	trial->inputs = trial->is_format_2 ? trial_empty_inputs(trial->clock) : (StringInfoData){0};
	trial->relies_on = NIL;
	effects = run_with_inputs(trial);
	check_nothing_written(n_notes);
	run->n_dependencies = list_length(catalog_query("SELECT 1 FROM pg_depend WHERE xmin = $1::xid",
													psprintf("%u", GetCurrentTransactionIdIfAny())));
	/* Validate with a snapshot that sees the result, and without operators from the caller's search_path. */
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

/* Runs the statement with its inputs, as apply will.  The client has already seen its notices. */
static void run_as_applied(Run *run)
{
	Assert(IsSubTransaction());
	Assert(!run->too_large);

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

/* Runs a step in a subtransaction and rolls it back, releasing its locks.  Returns its error, or NULL. */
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
	/* Any change to a catalog has assigned the subtransaction an XID. */
	run->trial->changes = TransactionIdIsValid(GetCurrentTransactionIdIfAny());
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	/*
	 * nextval() takes its lock under the top-level resource owner, so the rollback has not released it.
	 * Apply may need the sequence for this very statement (W18).
	 */
	locks_release(replicated_relations(RELKIND_SEQUENCE), RowExclusiveLock);
	return error;
}

/* ---------------------------------------------------------------- the clock in format 1 */

/* Returns whether a word such as "now" starts at this position, which must not be the first of its string. */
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
 * In table format 1, each node would evaluate 'now' with its own clock, and the parser leaves no trace of the
 * word.  To find out whether an occurrence is read as a time, run the statement with that word misspelled and
 * look for a datetime syntax error.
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
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot use 'now' or 'today' as a time in replicated DDL"),
					 errdetail(
						 "Until all nodes are upgraded, each would evaluate it with its own clock. The same "
						 "applies to 'tomorrow' and 'yesterday'."),
					 errhint("Specify the time explicitly, or use now() or current_date without quotes.")));
		pfree(misspelled);
	}
}

/* ---------------------------------------------------------------- local objects that leave no dependency */

/* The rows of local objects that PostgreSQL finds by the types that they apply to, as far as replicated DDL can use those types. */
static const char *const local_lookups =
	"WITH schemas AS (SELECT oid FROM pg_namespace WHERE nspname IN ('pg_catalog', $1)), "
	"types AS (SELECT oid FROM pg_type WHERE typnamespace IN (TABLE schemas)) "
	"SELECT concat(catalog, ' ', id, ' ', place) FROM (SELECT tableoid, ctid, oid FROM pg_cast "
	"WHERE castsource IN (TABLE types) AND casttarget IN (TABLE types) UNION ALL "
	"SELECT tableoid, ctid, oid FROM pg_operator WHERE oprnamespace IN (TABLE schemas) UNION ALL "
	"SELECT tableoid, ctid, oid FROM pg_opclass WHERE opcdefault AND opcintype IN (TABLE types) "
	"AND opcmethod IN (SELECT oid FROM pg_am WHERE amname IN ('btree', 'hash'))"
	") AS found (catalog, place, id) WHERE id >= " CppAsString2(FirstNormalObjectId);

static void run_without_local_objects(Run *run)
{
	ListCell *cell;

	foreach (cell, run->hidden)
	{
		char *place;
		Relation catalog = table_open((Oid) strtoul(lfirst(cell), &place, 10), RowExclusiveLock);

		(void) deleteDependencyRecordsFor(RelationGetRelid(catalog), (Oid) strtoul(place, &place, 10), false);
		CatalogTupleDelete(
			catalog, (ItemPointer) DatumGetPointer(DirectFunctionCall1(tidin, CStringGetDatum(place + 1))));
		table_close(catalog, NoLock);
	}
	CommandCounterIncrement();
	(void) set_config_option("client_min_messages", "error", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
							 true, 0, false);
	(void) set_config_option("check_function_bodies", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
							 true, 0, false);
	run_as_written(run);
}

/*
 * Such objects can be used in too many ways to list, so the statement runs once more as on a node that lacks them.  If it succeeds there
 * with a built-in cast instead of a function of the schema, it records fewer dependencies.
 */
static ErrorData *check_local_lookups(const Run *original)
{
	Trial trial = *original->trial;
	Run run = {.trial = &trial,
			   .sends_rows = original->sends_rows,
			   .hidden = catalog_query(local_lookups, REPLICATED_SCHEMA)};
	ErrorData *error = run.hidden != NIL ? try_step(run_without_local_objects, &run) : NULL;

	if (error != NULL && table_error_judge(error->sqlerrcode) == TABLE_ERROR_PASSES)
		return error;
	if (error != NULL || (run.hidden != NIL && run.n_dependencies != original->n_dependencies))
		ddl_refuse(
			"DDL that relies on a local cast, operator or operator class",
			error != NULL
				? psprintf("On a node without that object, the statement would fail: %s.", error->message)
				: "On a node without that object, the statement would have a different result.",
			"Call a function that was created with paxos_define() instead, or use built-in types and "
			"operators.");
	return NULL;
}

/* ---------------------------------------------------------------- entry point */

ErrorData *trial_run(Trial *trial)
{
	Run run = {.trial = trial, .sends_rows = trial->is_format_2 && trial->may_send_rows};
	ErrorData *error = try_step(run_as_written, &run);

	if (error != NULL || (error = check_local_lookups(&run)) != NULL)
		return error;
	if (!trial->is_format_2)
		check_clock_words(trial->sql);
	if (run.has_values && !run.too_large)
		error = try_step(run_as_applied, &run);
	/*
	 * Fall back to a rewrite on each node if the rows do not fit, or if the statement fails in the form that
	 * carries them.  That form runs on an emptied table, so changing the type of a referenced key fails, for
	 * example.
	 */
	if (run.too_large || (trial->relies_on != NIL && error != NULL &&
						  table_error_judge(error->sqlerrcode) != TABLE_ERROR_PASSES))
	{
		trial->may_send_rows = false;
		return trial_run(trial);
	}
	return error;
}
