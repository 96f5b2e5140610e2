/*
 * ddl.c - runs a STEP_DDL with the role, settings and clock of its author, and checks its effects (M12, M16, M29).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "parser/parse_coerce.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "frozen/logical/board.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/logical/capture/ddl_digest.h"
#include "frozen/logical/capture/ddl_effects.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/catalogs/index_choices.h"
#include "frozen/logical/database_objects.h"
#include "frozen/logical/local_objects.h"
#include "frozen/logical/replay/adaptation.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/replay/script.h"
#include "frozen/logical/replay/suspended_domains.h"
#include "frozen/logical/roles.h"
#include "serving/term/term.h"
#include "store/shared/workers.h"

static bool is_replaying_ddl = false;
static bool confines_functions = false;
static bool defines_partition_key = false;
static Oid index_owner = InvalidOid; /* if the confined statement is about an index */
bool replay_suspends_domains = false;
bool replay_skips_confined_calls = false;

bool replay_skips_query(const QueryDesc *query)
{
	return is_replaying_ddl && (creating_extension ? script_skips_query(query) : is_foreign_key_query(query));
}

/* M16: a dump runs as a superuser, and PostgreSQL evaluates constant calls of users' functions even for an empty table. */
static Oid unprivileged_owner(Oid function)
{
	HeapTuple tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	Oid owner = HeapTupleIsValid(tuple) ? ((Form_pg_proc) GETSTRUCT(tuple))->proowner : BOOTSTRAP_SUPERUSERID;

	if (HeapTupleIsValid(tuple))
		ReleaseSysCache(tuple);
	return superuser_arg(owner) ? InvalidOid : owner;
}

static bool needs_other_role(Oid function)
{
	return confines_functions && superuser() && OidIsValid(unprivileged_owner(function));
}

/* What such a trigger writes arrives as rows.  For a secondary's own DDL, it could not write at all. */
static bool is_silenced(Oid function)
{
	if (script_silences(function))
		return true;
	return (worker_kind == WORKER_SCHEMA_REPLAY || worker_kind == WORKER_SNAPSHOT_LOADER ||
			(primary_is_in_use() && !term_is_ours())) &&
		   event_trigger_needs_primary(function);
}

static Datum do_nothing(PG_FUNCTION_ARGS)
{
	const TriggerData *trigger = (TriggerData *) fcinfo->context;

	if (!CALLED_AS_TRIGGER(fcinfo))
		PG_RETURN_VOID();
	return PointerGetDatum(TRIGGER_FIRED_BY_UPDATE(trigger->tg_event) ? trigger->tg_newtuple
																	  : trigger->tg_trigtuple);
}

/* NULL would reduce a partition key such as "a % f()" to a constant, which PostgreSQL rejects. */
static Datum return_substitute(PG_FUNCTION_ARGS)
{
	static const char categories[] = {TYPCATEGORY_BOOLEAN, TYPCATEGORY_DATETIME, TYPCATEGORY_NUMERIC,
									  TYPCATEGORY_STRING, TYPCATEGORY_TIMESPAN};
	Oid type = getBaseType(get_func_rettype(fcinfo->flinfo->fn_oid));
	Oid input;
	Oid parameter;

	if (!defines_partition_key || memchr(categories, TypeCategory(type), sizeof(categories)) == NULL)
		PG_RETURN_NULL();
	getTypeInputInfo(type, &input, &parameter);
	return OidInputFunctionCall(input, TypeCategory(type) == TYPCATEGORY_DATETIME ? "now" : "1", parameter,
								-1);
}

bool replay_confines_function(Oid function)
{
	return needs_other_role(function) || is_silenced(function);
}

/* Calls nest, but only the outermost one is made as a superuser, so one saved identity is enough. */
void replay_confine_function(FmgrHookEventType event, FmgrInfo *function)
{
	static int depth = 0;
	static Oid caller;
	static int security;

	if (event == FHET_START && is_silenced(function->fn_oid))
		function->fn_addr = do_nothing;
	if (event == FHET_START && depth > 0)
		depth++;
	else if (event == FHET_START && needs_other_role(function->fn_oid))
	{
		GetUserIdAndSecContext(&caller, &security);
		SetUserIdAndSecContext(OidIsValid(index_owner) ? index_owner : unprivileged_owner(function->fn_oid),
							   security);
		depth = 1;
		if (replay_skips_confined_calls)
			function->fn_addr = return_substitute;
	}
	else if (event != FHET_START && depth > 0 && --depth == 0)
		SetUserIdAndSecContext(caller, security);
}

static void run_raw(Node *statement, const char *sql)
{
	RawStmt raw = {.type = T_RawStmt, .stmt = statement};
	ListCell *cell;

	PushActiveSnapshot(GetTransactionSnapshot());
	foreach (cell,
			 pg_plan_queries(pg_analyze_and_rewrite_fixedparams(&raw, sql, NULL, 0, NULL), sql, 0, NULL))
	{
		replay_expects_statement = true;
		ProcessUtility(lfirst(cell), sql, false, PROCESS_UTILITY_QUERY, NULL, NULL, None_Receiver, NULL);
	}
	PopActiveSnapshot();
	CommandCounterIncrement();
}

static void store_function_settings(Oid function, char *settings)
{
	Relation catalog = table_open(ProcedureRelationId, RowExclusiveLock);
	HeapTuple tuple = SearchSysCacheCopy1(PROCOID, ObjectIdGetDatum(function));
	Datum value = OidInputFunctionCall(F_ARRAY_IN, settings, TEXTOID, -1);
	bool is_null = strcmp(settings, "{}") == 0;
	int column = Anum_pg_proc_proconfig;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for function %u", function);
	tuple = heap_modify_tuple_by_cols(tuple, RelationGetDescr(catalog), 1, &column, &value, &is_null);
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
}

typedef struct DdlStep
{
	const List *fields;
	bool is_snapshot;
	bool runs_script;
	Oid table;
	char *function_settings;
	List *digest;
	List *grantor;
	StatementEffects effects;
} DdlStep;

/*
 * M27: DROP OWNED would drop local tables, REASSIGN OWNED could fail on a local object, and a snapshot would repeat old statements on
 * objects that were created since.
 */
static List *hide_spared_objects(Node *statement, bool is_snapshot)
{
	List *roles;

	if (!IsA(statement, DropOwnedStmt) && !IsA(statement, ReassignOwnedStmt))
		return NIL;
	roles = ddl_named_roles(statement);
	/* The last is the new owner, whose objects a local transaction may be changing. */
	if (IsA(statement, ReassignOwnedStmt))
		roles = list_delete_last(roles);
	local_objects_hide(roles, is_snapshot ? SPARE_LOCAL_PRIVILEGES : SPARE_LOCAL_OBJECTS);
	return roles;
}

/* Only the utility hook lets the statement change the owner of schema "replicated". */
static void run_reassign(void *statement)
{
	run_raw(statement, "REASSIGN OWNED");
}

/* The author may lack a privilege that only a local object needs, and some kinds of objects must have a superuser as their owner. */
static void reassign_local_objects(Node *statement, const List *roles)
{
	const ErrorData *error;

	local_objects_hide(roles, SPARE_PAXOSKV);
	if ((error = replay_try(run_reassign, statement)) != NULL)
		ereport(WARNING, (errmsg("paxoskv could not reassign this node's local objects: %s", error->message),
						  errdetail("A replayed REASSIGN OWNED has changed only the replicated objects."),
						  errhint("Change the owners of the local objects with ALTER ... OWNER TO.")));
	local_objects_reveal(roles);
}

/* PostgreSQL clears this flag lazily, and rejects ADD COLUMN with SET NOT NULL in one statement while it is set. */
static void forget_dropped_partitions(Oid table)
{
	if (get_rel_relkind(table) != RELKIND_PARTITIONED_TABLE || !has_subclass(table) ||
		find_inheritance_children(table, NoLock) != NIL)
		return;
	LockRelationOid(table, ShareUpdateExclusiveLock);
	SetRelationHasSubclass(table, false);
	CommandCounterIncrement();
}

/* A former primary keeps the indexes whose concurrent builds failed there, and a rebuild would make them valid. */
void replay_drop_invalid_indexes(Oid table)
{
	ListCell *cell;

	foreach (cell, catalog_rows(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid, table))
	{
		Form_pg_index index = (Form_pg_index) GETSTRUCT(((CatalogRow *) lfirst(cell))->tuple);
		const char *name = index->indisvalid ? NULL : get_rel_name(index->indexrelid);

		if (name != NULL && !get_rel_relispartition(index->indexrelid))
			replay_drop_invalid_index(table, name);
	}
}

/* Returns the partitioned table for whose new indexes PostgreSQL looks among those of the partitions, or InvalidOid. */
static Oid recursively_indexed_table(const Node *statement)
{
	const AlterTableCmd *command =
		IsA(statement, AlterTableStmt) ? linitial(((const AlterTableStmt *) statement)->cmds) : NULL;
	Oid table = InvalidOid;

	if (IsA(statement, IndexStmt) && ((const IndexStmt *) statement)->relation->inh)
		table = statement_relation(statement);
	else if (command != NULL && command->subtype == AT_AttachPartition)
		table = RangeVarGetRelid(castNode(PartitionCmd, command->def)->name, NoLock, true);
	return get_rel_relkind(table) == RELKIND_PARTITIONED_TABLE ? table : InvalidOid;
}

/*
 * ALTER TABLE may need their names, or recreate them in any table to which it recurses.  A new partitioned index would attach them, and
 * become invalid itself.
 */
static void drop_invalid_indexes_below(Oid table)
{
	ListCell *cell;

	if (!OidIsValid(table))
		return;
	foreach (cell, find_all_inheritors(table, NoLock, NULL))
		if (relation_is_replicated(lfirst_oid(cell)))
			replay_drop_invalid_indexes(lfirst_oid(cell));
}

/* Attaching an index evaluates the expressions of both, so that counts only if they have the same owner. */
static bool is_about_index(const Node *statement)
{
	const AlterTableStmt *alter = (const AlterTableStmt *) statement;
	const AlterTableCmd *command;

	if (!IsA(alter, AlterTableStmt))
		return IsA(statement, IndexStmt);
	command = linitial(alter->cmds);
	if (alter->objtype == OBJECT_INDEX && command->subtype == AT_AttachPartition)
		return relation_owner(RangeVarGetRelid(alter->relation, NoLock, false)) ==
			   relation_owner(RangeVarGetRelid(castNode(PartitionCmd, command->def)->name, NoLock, false));
	return alter->objtype == OBJECT_INDEX ||
		   (command->subtype == AT_AddConstraint &&
			castNode(Constraint, command->def)->contype == CONSTR_EXCLUSION);
}

/*
 * M16: only a dump gives a statement more privileges than its author had.  Inside a history of 0.4.0, the empty search_path identifies
 * one.  The functions of an index always run as its table's owner, even if that is a superuser.
 */
static void choose_confinement(const DdlStep *step, Node *statement)
{
	bool is_of_dump = replay_suspends_domains || (step->digest == NIL && namespace_search_path[0] == '\0');
	Oid indexed = is_of_dump && is_about_index(statement) ? statement_relation(statement) : InvalidOid;

	index_owner = OidIsValid(indexed) ? relation_owner(indexed) : InvalidOid;
	defines_partition_key = IsA(statement, CreateStmt) && ((CreateStmt *) statement)->partspec != NULL;
	confines_functions = is_of_dump && !superuser_arg(index_owner);
	/* M50: as in pg_restore, the index is built under the database's settings. */
	if (OidIsValid(indexed))
		use_unpinned_settings(replay_default_settings(), true);
}

static void run_ddl(void *argument)
{
	DdlStep *step = argument;
	const char *sql = list_nth(step->fields, DDL_SQL);
	const char *added = list_nth(step->fields, DDL_ADDED_VALUES);
	List *parsed = raw_parser(sql, RAW_PARSE_DEFAULT);
	Node *statement;
	AlterTableStmt *restore = NULL;
	List *spared;
	List *hidden;
	ListCell *cell;

	if (list_length(parsed) != 1)
		step_refuse_malformed();
	statement = linitial_node(RawStmt, parsed)->stmt;
	if (step->is_snapshot && !adapt_extension_version(statement))
		return;
	choose_confinement(step, statement);
	storage_lock_for_ddl(statement);
	sequences_prepare_for_ddl(statement);
	adapt_statement(statement, step->fields);
	if (step->digest != NIL)
		digest_note_targets(&step->effects, statement);
	/* Looking at the triggers of all partitions for each one that is attached would take quadratic time. */
	if (IsA(statement, AlterTableStmt) &&
		linitial_node(AlterTableCmd, ((AlterTableStmt *) statement)->cmds)->subtype != AT_AttachPartition)
		step->table = statement_relation(statement);
	forget_dropped_partitions(step->table);
	if (step->digest != NIL)
		drop_invalid_indexes_below(OidIsValid(step->table) ? step->table
														   : recursively_indexed_table(statement));
	if (IsA(statement, CreateFunctionStmt) || IsA(statement, AlterFunctionStmt))
		step->function_settings = list_nth(step->fields, DDL_RESULT);
	if (added != NULL && OidIsValid(step->table))
		restore = adapt_defaults((AlterTableStmt *) statement, added);
	spared = hide_spared_objects(statement, step->is_snapshot);
	key_indexes_adopt(step_attachment(step->fields, ATTACHED_KEY_INDEXES));
	hidden = index_parents_adopt(statement, step_attachment(step->fields, ATTACHED_INDEX_NAMES));
	step->runs_script = IsA(statement, CreateExtensionStmt) || IsA(statement, AlterExtensionStmt);
	if (step->runs_script)
		script_replay(statement, step->fields, run_raw);
	else if (step->grantor != NIL)
		replay_store_grant(statement, linitial(step->grantor));
	else if (replay_suspends_domains)
		run_with_suspended_domains(statement, sql, run_raw);
	else
		run_without_validation(statement, sql, run_raw);
	index_parents_reveal(hidden);
	effects_number_types(&step->effects, statement);
	index_names_adopt(statement, effects_objects(&step->effects, RelationRelationId, true),
					  step_attachment(step->fields, ATTACHED_INDEX_NAMES));
	if (step->digest != NIL)
		(void) digest_note_indexes(&step->effects, statement);
	if (replay_suspends_domains)
		key_indexes_adopt(step_attachment(step->fields, ATTACHED_KEY_INDEXES));
	local_objects_reveal(spared);
	if (IsA(statement, ReassignOwnedStmt) && !step->is_snapshot)
		reassign_local_objects(statement, spared);
	foreach (cell, restore != NULL ? default_restorers(restore, step->table, &step->effects) : NIL)
		run_raw(lfirst(cell), sql);
}

static void describe_ddl(void *sql)
{
	/* A role's statement contains its password verifier, and a user mapping's may contain a password. */
	if (strncmp(sql, "ALTER ROLE ", strlen("ALTER ROLE ")) != 0 && strcasestr(sql, "OPTIONS") == NULL)
		errcontext("replay of statement: %.*s", pg_mbcliplen(sql, (int) strlen(sql), 300),
				   (const char *) sql);
}

/* The queries that validate foreign keys are planned although they are skipped, and a policy may need the writer's settings. */
static Identity become_author(const DdlStep *step)
{
	/* A grantor may no longer be allowed to look up the object. */
	Identity identity =
		replay_become(step->grantor != NIL ? BOOTSTRAP_SUPERUSERID : replay_ddl_role(step->fields));
	int security;
	Oid role;

	GetUserIdAndSecContext(&role, &security);
	SetUserIdAndSecContext(role, security | SECURITY_NOFORCE_RLS);
	return identity;
}

static void note_function_changed(Datum changed, int cache_id, uint32 hash)
{
	*(bool *) DatumGetPointer(changed) = true;
}

/*
 * M50: PostgreSQL caches the expressions of indexes and domains with their SQL functions inlined, and keeps them when a function is
 * replaced.  New sessions on the primary use the new body, so this worker must not go on with the old one.
 */
void replay_forget_inlined_functions(void)
{
	static bool is_registered = false;
	static bool has_changed = true;

	if (!is_registered)
		CacheRegisterSyscacheCallback(PROCOID, note_function_changed, PointerGetDatum(&has_changed));
	is_registered = true;
	if (has_changed)
		InvalidateSystemCaches();
	has_changed = false;
}

void replay_ddl(const List *fields, bool is_snapshot)
{
	TimestampTz transaction_start = GetCurrentTransactionStartTimestamp();
	TimestampTz statement_start = GetCurrentStatementStartTimestamp();
	ErrorContextCallback callback = {error_context_stack, describe_ddl, list_nth(fields, DDL_SQL)};
	int settings = NewGUCNestLevel();
	DdlStep step = {.fields = fields, .is_snapshot = is_snapshot, .effects.memory = CurrentMemoryContext};
	Identity identity;

	for (int i = 0; i < list_length(fields); i++)
		if (list_nth(fields, i) == NULL && i != DDL_RESULT && i != DDL_ADDED_VALUES)
			step_refuse_malformed();
	step.digest = step_attachment(fields, ATTACHED_DIGEST);
	step.grantor = step_attachment(fields, ATTACHED_GRANTOR);
	step.effects.wanted_type_oids = step_attachment(fields, ATTACHED_TYPE_OIDS);
	replay_set_settings(fields, GUC_ACTION_SAVE);
	identity = become_author(&step);
	PG_TRY();
	{
		error_context_stack = &callback;
		is_replaying_ddl = true;
		ddl_set_clock(step_number(list_nth(fields, DDL_TRANSACTION_TIME)),
					  step_number(list_nth(fields, DDL_STATEMENT_TIME)));
		effects_observe(&step.effects, run_ddl, &step);
	}
	PG_FINALLY();
	{
		is_replaying_ddl = confines_functions = replay_skips_confined_calls = false;
		ddl_set_clock(transaction_start, statement_start);
	}
	PG_END_TRY();
	replay_restore(identity);
	AtEOXact_GUC(false, settings);
	effects_ensure_triggers(&step.effects, step.table);
	if (step.function_settings != NULL)
		store_function_settings(effects_function(&step.effects), step.function_settings);
	CommandCounterIncrement();
	replay_forget_inlined_functions();
	/* A restore has no other copy to turn to. */
	error_context_stack = &callback;
	digest_check(&step.effects, step.digest, is_snapshot ? WARNING : ERROR);
	/* The tables of an extension's script are not emptied before it, but replaced after it. */
	if (step.digest != NIL && !is_snapshot && !step.runs_script)
		digest_check_rewrites(&step.effects);
	error_context_stack = callback.previous;
}

static void run_grant(void *fields)
{
	replay_ddl(fields, false);
}

void replay_grant_if_exists(List *fields)
{
	ErrorData *error = replay_try(run_grant, fields);

	if (error == NULL)
		return;
	if (!is_about_missing_name(error) && error->sqlerrcode != ERRCODE_UNDEFINED_SCHEMA &&
		error->sqlerrcode != ERRCODE_UNDEFINED_COLUMN && error->sqlerrcode != ERRCODE_INVALID_NAME)
		ReThrowError(error);
	ereport(WARNING,
			(errcode(error->sqlerrcode),
			 errmsg("paxoskv could not copy a privilege on a built-in object: %s", error->message),
			 errdetail("The statement was: %s", (char *) list_nth(fields, DDL_SQL)),
			 errhint("If this node has the object in another schema or gets it later, set "
					 "default_transaction_read_only to \"off\" and paxoskv.new_objects to \"local\", "
					 "and repeat the statement here.")));
}
