/*
 * steps.c - cuts a stream into steps, and replays those that are not rows: DDL, the list of objects, and sequences.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "commands/matview.h"
#include "commands/schemacmds.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/crc32c.h"
#include "catalog/store_tables.h"
#include "command/row.h"
#include "multiwriter/ddl_execute.h"
#include "primary/capture/ddl_digest.h"
#include "primary/capture/ddl_effects.h"
#include "primary/capture/ddl_target.h"
#include "primary/capture/move.h"
#include "primary/capture/sequences.h"
#include "primary/catalogs/index_choices.h"
#include "primary/catalogs/type_oids.h"
#include "primary/database_objects.h"
#include "primary/local_objects.h"
#include "primary/replay/index_build.h"
#include "primary/replay/replay.h"
#include "primary/replay/skipped.h"
#include "primary/replay/validation.h"
#include "primary/roles.h"
#include "primary/term/comparison.h"
#include "primary/term/term.h"
#include "shared/settings.h"
#include "shared/workers.h"

static bool is_replaying_ddl = false;
bool replay_suspends_domains = false;

static bool is_true(const char *field)
{
	return field != NULL && strcmp(field, "t") == 0;
}

static int64 number_of(const char *field)
{
	if (field == NULL)
		step_refuse_malformed();
	return pg_strtoint64(field);
}

/* ---------------------------------------------------------------- adapting a statement to this node */

static char *local_role_name(char *name, const List *fields)
{
	if (strcmp(name, list_nth(fields, DDL_BOOTSTRAP_ROLE)) == 0)
		return GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false);
	return name;
}

/* The session's user, the bootstrap superuser and the database may have other names here. */
static void adapt_names(Node *statement, const List *fields)
{
	ListCell *cell;

	foreach (cell, statement_roles(statement))
	{
		RoleSpec *role = lfirst(cell);

		if (role->roletype == ROLESPEC_SESSION_USER)
			*role = (RoleSpec){T_RoleSpec, ROLESPEC_CSTRING, list_nth(fields, DDL_SESSION_ROLE), -1};
		if (role->roletype == ROLESPEC_CSTRING)
			role->rolename = local_role_name(role->rolename, fields);
	}
	foreach (cell, IsA(statement, GrantRoleStmt) ? ((GrantRoleStmt *) statement)->granted_roles : NIL)
		lfirst_node(AccessPriv, cell)->priv_name =
			local_role_name(lfirst_node(AccessPriv, cell)->priv_name, fields);
	if (IsA(statement, GrantStmt) && ((GrantStmt *) statement)->objtype == OBJECT_DATABASE)
		((GrantStmt *) statement)->objects = list_make1(makeString(get_database_name(MyDatabaseId)));
	if (IsA(statement, AlterOwnerStmt) && ((AlterOwnerStmt *) statement)->objectType == OBJECT_DATABASE)
		((AlterOwnerStmt *) statement)->object = (Node *) makeString(get_database_name(MyDatabaseId));
	if (IsA(statement, AlterDatabaseStmt))
		((AlterDatabaseStmt *) statement)->dbname = get_database_name(MyDatabaseId);
	if (IsA(statement, CommentStmt) && ((CommentStmt *) statement)->objtype == OBJECT_DATABASE)
		((CommentStmt *) statement)->object = (Node *) makeString(get_database_name(MyDatabaseId));
}

static PartitionBoundSpec *parse_bound(const char *bound)
{
	int settings = NewGUCNestLevel();
	RawStmt *raw;

	(void) set_config_option("standard_conforming_strings", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	raw = linitial(raw_parser(psprintf("CREATE TABLE p PARTITION OF t %s", bound), RAW_PARSE_DEFAULT));
	AtEOXact_GUC(true, settings);
	return castNode(CreateStmt, raw->stmt)->partbound;
}

static Node *null_literal(void)
{
	A_Const *literal = makeNode(A_Const);

	literal->isnull = true;
	literal->location = -1;
	return (Node *) literal;
}

/* This node's position may lie outside the new bounds.  The primary's follows at the end of the transaction. */
static List *adapt_sequence_options(List *options)
{
	bool has_bounds = false;
	ListCell *cell;

	foreach (cell, options)
	{
		const char *option = lfirst_node(DefElem, cell)->defname;

		if (strcmp(option, "restart") == 0)
			return options;
		has_bounds |=
			strcmp(option, "minvalue") == 0 || strcmp(option, "maxvalue") == 0 || strcmp(option, "as") == 0;
	}
	return has_bounds ? lappend(options, makeDefElem("restart", NULL, -1)) : options;
}

static void adapt_alter_table(AlterTableStmt *alter, const char *result)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		AlterTableCmd *command = lfirst(cell);

		if (command->subtype == AT_DropColumn || command->subtype == AT_DropConstraint)
			command->behavior = DROP_CASCADE; /* this node may have local views */
		if (command->subtype == AT_SetIdentity)
			command->def = (Node *) adapt_sequence_options((List *) command->def);
		/* The table has been emptied, and the expression may use objects that only the primary has. */
		if (command->subtype == AT_AlterColumnType && result != NULL &&
			castNode(ColumnDef, command->def)->raw_default != NULL)
			castNode(ColumnDef, command->def)->raw_default = null_literal();
		if (command->subtype == AT_AttachPartition && result != NULL)
			castNode(PartitionCmd, command->def)->bound = parse_bound(result);
	}
}

void replay_drop_invalid_index(Oid table, const char *name)
{
	ObjectAddress index = {RelationRelationId, get_relname_relid(name, get_rel_namespace(table)), 0};

	if (get_rel_relkind(index.objectId) != RELKIND_INDEX || get_index_isvalid(index.objectId))
		return;
	LockRelationOid(table, AccessExclusiveLock);
	performDeletion(&index, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
}

/* An interrupted CREATE INDEX CONCURRENTLY, as the primary or in the index builder, may have left an index of that name. */
static void adapt_index(IndexStmt *index, char *name, const List *column_names)
{
	List *columns = list_concat_copy(index->indexParams, index->indexIncludingParams);

	for (int i = 0; i < Min(list_length(columns), list_length(column_names)); i++)
		list_nth_node(IndexElem, columns, i)->indexcolname = list_nth(column_names, i);
	index->concurrent = false;
	if (name == NULL)
		return;
	index->idxname = name;
	replay_drop_invalid_index(RangeVarGetRelid(index->relation, ShareLock, false), name);
}

/*
 * A function's settings are copied from the primary.  FROM CURRENT would mean something else here, a setting's library may not be
 * loaded, and "role" cannot even be validated in a security-restricted operation.
 */
static void remove_function_settings(List **options)
{
	ListCell *cell;

	foreach (cell, *options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "set") == 0)
			*options = foreach_delete_current(*options, cell);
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

/* CREATE TABLE AS arrives as a list of columns, whose types and collations may be in schemas that its role cannot search. */
static void resolve_column_types(CreateStmt *create)
{
	Identity identity = replay_become(BOOTSTRAP_SUPERUSERID);
	ListCell *cell;

	foreach (cell, create->tableElts)
	{
		ColumnDef *column = lfirst(cell);
		int32 modifier;
		Oid type;

		if (!IsA(column, ColumnDef) || column->typeName == NULL)
			continue;
		if (column->collClause != NULL && list_length(column->collClause->collname) == 2)
		{
			column->collOid = get_collation_oid(column->collClause->collname, false);
			column->collClause = NULL;
		}
		if (list_length(column->typeName->names) != 2 ||
			strcmp(strVal(linitial(column->typeName->names)), "pg_catalog") == 0)
			continue;
		typenameTypeIdAndMod(NULL, column->typeName, &type, &modifier);
		column->typeName = makeTypeNameFromOid(type, modifier);
	}
	replay_restore(identity);
}

static bool query_has(const char *query, const char *argument, const char *value)
{
	ListCell *cell;

	foreach (cell, catalog_query(query, argument))
		if (strcmp(lfirst(cell), value) == 0)
			return true;
	return false;
}

#define DEFAULT_VERSION "SELECT default_version FROM pg_available_extensions WHERE name = $1"
#define INSTALLABLE_VERSIONS "SELECT version FROM pg_available_extension_versions WHERE name = $1"
#define REACHABLE_VERSIONS                                                                                   \
	"SELECT target FROM pg_extension, pg_extension_update_paths(extname) WHERE extname = $1 AND source = "   \
	"extversion "                                                                                            \
	"AND path IS NOT NULL UNION ALL SELECT extversion FROM pg_extension WHERE extname = $1"

/*
 * A package may have been upgraded since a copy's statement ran.  Like pg_restore, we then take the version that it has.  Returns false
 * if the statement has to be skipped.
 */
static bool adapt_extension_version(Node *statement)
{
	bool creates = IsA(statement, CreateExtensionStmt);
	const char *name;
	List **options;
	ListCell *cell;

	if (!creates && !IsA(statement, AlterExtensionStmt))
		return true;
	name =
		creates ? ((CreateExtensionStmt *) statement)->extname : ((AlterExtensionStmt *) statement)->extname;
	options = creates ? &((CreateExtensionStmt *) statement)->options
					  : &((AlterExtensionStmt *) statement)->options;
	foreach (cell, *options)
	{
		const char *version = strcmp(lfirst_node(DefElem, cell)->defname, "new_version") == 0
								  ? defGetString(lfirst(cell))
								  : NULL;

		if (version == NULL || query_has(DEFAULT_VERSION, name, version) ||
			query_has(creates ? INSTALLABLE_VERSIONS : REACHABLE_VERSIONS, name, version))
			continue;
		ereport(
			WARNING,
			(errmsg("paxoskv cannot install version \"%s\" of extension \"%s\", and uses another one",
					version, name),
			 errhint("If other nodes still have that version, run ALTER EXTENSION UPDATE on the primary.")));
		*options = list_delete_cell(*options, cell);
		return creates;
	}
	return true;
}

static void adapt_statement(Node *statement, const List *fields)
{
	char *result = list_nth(fields, DDL_RESULT);

	adapt_names(statement, fields);
	if (IsA(statement, AlterTableStmt))
		adapt_alter_table((AlterTableStmt *) statement, result);
	else if (IsA(statement, IndexStmt))
		adapt_index((IndexStmt *) statement, result, step_attachment(fields, ATTACHED_INDEX_COLUMNS));
	else if (IsA(statement, CreateFunctionStmt) && result != NULL)
		remove_function_settings(&((CreateFunctionStmt *) statement)->options);
	else if (IsA(statement, AlterFunctionStmt) && result != NULL)
		remove_function_settings(&((AlterFunctionStmt *) statement)->actions);
	else if (IsA(statement, AlterSeqStmt))
		((AlterSeqStmt *) statement)->options = adapt_sequence_options(((AlterSeqStmt *) statement)->options);
	else if (IsA(statement, CreateStmt) && result != NULL)
		((CreateStmt *) statement)->partbound = parse_bound(result);
	else if (IsA(statement, CreateStmt))
		resolve_column_types((CreateStmt *) statement);
	else if (IsA(statement, CreateForeignTableStmt) && result != NULL)
		((CreateStmt *) statement)->relation->schemaname = result; /* IMPORT FOREIGN SCHEMA omits it */
	else if (IsA(statement, DropOwnedStmt))
		((DropOwnedStmt *) statement)->behavior = DROP_CASCADE;
	else if (IsA(statement, CreateTableAsStmt))
		((CreateTableAsStmt *) statement)->into->skipData = true;
	else if (IsA(statement, DropStmt))
	{
		DropStmt *drop = (DropStmt *) statement;

		/* The primary may have had an invalid index that no other node has, and this node may have local views. */
		drop->missing_ok |= drop->removeType == OBJECT_INDEX;
		drop->behavior = DROP_CASCADE;
		drop->concurrent = false;
	}
}

/* ---------------------------------------------------------------- DDL */

bool replay_skips_query(const QueryDesc *query)
{
	return is_replaying_ddl && !creating_extension && is_foreign_key_query(query);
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
	return is_replaying_ddl && superuser() && OidIsValid(unprivileged_owner(function));
}

/* What such a trigger writes arrives as rows.  For a secondary's own DDL, it could not write at all. */
static bool is_silenced(Oid function)
{
	return primary_is_in_use() && (worker_kind != WORKER_OTHER || !term_is_ours()) &&
		   is_replicated_event_trigger(function);
}

static Datum do_nothing(PG_FUNCTION_ARGS)
{
	PG_RETURN_VOID();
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
		SetUserIdAndSecContext(unprivileged_owner(function->fn_oid), security);
		depth = 1;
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

#define DEFAULT_SEARCH_PATH                                                                                  \
	"SELECT concat_ws(', ', nullif($1, ''), coalesce((SELECT option_value FROM pg_db_role_setting "          \
	"JOIN pg_database ON oid = setdatabase, pg_options_to_table(setconfig) WHERE setrole = 0 "               \
	"AND datname = current_database() AND option_name = 'search_path'), 'public'))"

/* An extension's script can look at the value to which RESET would set the search_path, which in a worker has no user's schema. */
static void run_script(Node *statement, const char *sql)
{
	const char *own = pstrdup(GetConfigOptionResetString("search_path"));

	SetConfigOption("search_path",
					linitial(catalog_query(DEFAULT_SEARCH_PATH, pstrdup(namespace_search_path))), PGC_SUSET,
					PGC_S_OVERRIDE);
	PG_TRY();
	{
		run_raw(statement, sql);
	}
	PG_FINALLY();
	{
		SetConfigOption("search_path", own, PGC_SUSET, PGC_S_OVERRIDE);
	}
	PG_END_TRY();
}

typedef struct DdlStep
{
	const List *fields;
	bool is_snapshot;
	Oid table;
	char *function_settings;
	List *digest;
	StatementEffects effects;
} DdlStep;

static char *decode_added_values(const char *hex)
{
	char *values = palloc(strlen(hex) / 2 + 1);

	if (!row_is_whole(values, (uint32) hex_decode(hex, strlen(hex), values)))
		step_refuse_malformed();
	return values;
}

/* M27: DROP OWNED would drop local tables, and a snapshot would repeat old statements on objects that were created since. */
static List *roles_with_spared_objects(Node *statement, bool is_snapshot)
{
	if (IsA(statement, DropOwnedStmt) || (is_snapshot && IsA(statement, ReassignOwnedStmt)))
		return ddl_named_roles(statement);
	return NIL;
}

/*
 * Replaces the defaults of added columns with the primary's values, and returns the statements that restore them afterwards.  A child that
 * already has such a column keeps its own default, so if there is one, the statement cannot simply recurse.
 */
static List *default_restorers(AlterTableStmt *alter, const char *values, Oid table)
{
	AlterTableStmt *restore = (AlterTableStmt *) added_columns_substitute((Node *) alter, values);
	List *statements = NIL;
	bool can_recurse = true;
	ListCell *member;
	ListCell *cell;

	if (restore == NULL)
		return NIL;
	foreach (cell, restore->cmds)
		if (alter_sets_default(alter, lfirst_node(AlterTableCmd, cell)->name))
			restore->cmds = foreach_delete_current(restore->cmds, cell);
	if (restore->cmds == NIL)
		return NIL;
	LockRelationOid(table, AccessExclusiveLock);
	foreach (member, find_all_inheritors(table, AccessExclusiveLock, NULL))
	{
		AlterTableStmt *own = makeNode(AlterTableStmt);
		Oid id = lfirst_oid(member);

		own->objtype = OBJECT_TABLE;
		own->relation = makeRangeVar(get_namespace_name(get_rel_namespace(id)), get_rel_name(id), -1);
		own->relation->inh = false;
		foreach (cell, restore->cmds)
			if (get_attnum(id, lfirst_node(AlterTableCmd, cell)->name) == InvalidAttrNumber)
				own->cmds = lappend(own->cmds, copyObjectImpl(lfirst(cell)));
		can_recurse &= list_length(own->cmds) == list_length(restore->cmds);
		if (own->cmds != NIL)
			statements = lappend(statements, own);
	}
	return can_recurse ? list_make1(restore) : statements;
}

static void run_ddl(void *argument)
{
	DdlStep *step = argument;
	const char *sql = list_nth(step->fields, DDL_SQL);
	const char *added = list_nth(step->fields, DDL_ADDED_VALUES);
	List *parsed = raw_parser(sql, RAW_PARSE_DEFAULT);
	Node *statement;
	List *restorers = NIL;
	List *spared;
	ListCell *cell;

	if (list_length(parsed) != 1)
		step_refuse_malformed();
	statement = linitial_node(RawStmt, parsed)->stmt;
	if (step->is_snapshot && !adapt_extension_version(statement))
		return;
	storage_lock_for_ddl(statement);
	sequences_prepare_for_ddl(statement);
	adapt_statement(statement, step->fields);
	if (step->digest != NIL)
		digest_note_targets(&step->effects, statement);
	/* Looking at the triggers of all partitions for each one that is attached would take quadratic time. */
	if (IsA(statement, AlterTableStmt) &&
		linitial_node(AlterTableCmd, ((AlterTableStmt *) statement)->cmds)->subtype != AT_AttachPartition)
		step->table = statement_relation(statement);
	if (IsA(statement, CreateFunctionStmt) || IsA(statement, AlterFunctionStmt))
		step->function_settings = list_nth(step->fields, DDL_RESULT);
	if (added != NULL && OidIsValid(step->table))
		restorers = default_restorers((AlterTableStmt *) statement, decode_added_values(added), step->table);
	spared = roles_with_spared_objects(statement, step->is_snapshot);
	local_objects_hide(spared, step->is_snapshot);
	key_indexes_adopt(step_attachment(step->fields, ATTACHED_KEY_INDEXES));
	if (IsA(statement, CreateExtensionStmt) || IsA(statement, AlterExtensionStmt))
		run_script(statement, sql);
	else
		run_without_validation(statement, sql, run_raw);
	effects_number_types(&step->effects, statement);
	index_names_adopt(effects_objects(&step->effects, RelationRelationId, true),
					  step_attachment(step->fields, ATTACHED_INDEX_NAMES));
	if (replay_suspends_domains)
		domain_suspend_checks(statement);
	local_objects_reveal(spared);
	foreach (cell, restorers)
		run_raw(lfirst(cell), sql);
}

static void describe_ddl(void *sql)
{
	/* A role's statement contains its password verifier, and a user mapping's may contain a password. */
	if (strncmp(sql, "ALTER ROLE ", strlen("ALTER ROLE ")) != 0 && strcasestr(sql, "OPTIONS") == NULL)
		errcontext("replay of statement: %.*s", pg_mbcliplen(sql, (int) strlen(sql), 300),
				   (const char *) sql);
}

Oid replay_ddl_role(const List *fields)
{
	return get_role_oid(local_role_name(list_nth(fields, DDL_ROLE), fields), false);
}

/* The queries that validate foreign keys are planned although they are skipped, and a policy may need the writer's settings. */
static Identity become_author(const List *fields)
{
	Identity identity = replay_become(replay_ddl_role(fields));
	int security;
	Oid role;

	GetUserIdAndSecContext(&role, &security);
	SetUserIdAndSecContext(role, security | SECURITY_NOFORCE_RLS);
	return identity;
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
	step.effects.wanted_type_oids = step_attachment(fields, ATTACHED_TYPE_OIDS);
	/* Only the steps of version 0.4.0 have neither a digest nor a dump around them. */
	step.effects.skips_settings = step.digest != NIL || replay_suspends_domains;
	replay_set_settings(fields, GUC_ACTION_SAVE);
	identity = become_author(fields);
	PG_TRY();
	{
		error_context_stack = &callback;
		is_replaying_ddl = true;
		ddl_set_clock(number_of(list_nth(fields, DDL_TRANSACTION_TIME)),
					  number_of(list_nth(fields, DDL_STATEMENT_TIME)));
		effects_observe(&step.effects, run_ddl, &step);
	}
	PG_FINALLY();
	{
		is_replaying_ddl = false;
		ddl_set_clock(transaction_start, statement_start);
	}
	PG_END_TRY();
	replay_restore(identity);
	AtEOXact_GUC(false, settings);
	effects_ensure_triggers(&step.effects, step.table);
	if (step.function_settings != NULL)
		store_function_settings(effects_function(&step.effects), step.function_settings);
	CommandCounterIncrement();
	/* A restore has no other copy to turn to. */
	error_context_stack = &callback;
	digest_check(&step.effects, step.digest, is_snapshot ? WARNING : ERROR);
	error_context_stack = callback.previous;
}

/* ---------------------------------------------------------------- the list of replicated objects */

void replay_stop_replicating(const char *schema)
{
	ListCell *cell;

	foreach (cell, relations_of_schema(get_namespace_oid(schema, false), RELKIND_RELATION))
		capture_trigger_drop(lfirst_oid(cell));
}

/* One call drops all objects, because some can only be dropped along with their table or extension. */
void replay_drop_schema(const char *name)
{
	ObjectAddress schema = {NamespaceRelationId, get_namespace_oid(name, true), 0};
	ObjectAddresses *contents = new_object_addresses();
	ListCell *cell;

	if (!OidIsValid(schema.objectId))
		return;
	foreach (cell, objects_in_schema(schema.objectId))
		add_exact_object_address(lfirst(cell), contents);
	if (schema.objectId != extension_schema(get_extension_oid(PAXOSKV_EXTENSION, false)))
		add_exact_object_address(&schema, contents);
	performMultipleDeletions(contents, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
	CommandCounterIncrement();
}

Oid replay_find_empty_schema(const char *name)
{
	Oid schema = get_namespace_oid(name, true);

	if (OidIsValid(schema) && objects_in_schema(schema) != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_SCHEMA),
				 errmsg("schema \"%s\" is replicated, but this node has its own objects in it, such as %s",
						name, getObjectDescription(linitial(objects_in_schema(schema)), false))));
	return schema;
}

static void adopt_schema(const char *name)
{
	if (!OidIsValid(replay_find_empty_schema(name)))
		run_sql(psprintf("CREATE SCHEMA %s", quote_identifier(name)));
	privileges_reset_for_schema(name);
}

/* With IF NOT EXISTS, the next statement would take over a local schema, and the next snapshot would drop its tables. */
static void make_room_for_schema(const char *name)
{
	if (OidIsValid(replay_find_empty_schema(name)))
		replay_drop_schema(name);
}

/*
 * The history may create a schema that was dropped, renamed or stopped later, and whose name is now that of a local schema.  The
 * local one is moved out of the way until the snapshot is loaded.
 */
static char *name_aside(const char *name)
{
	return psprintf("paxoskv_aside_%08x", crc32c(0, name, strlen(name)));
}

static void set_schema_aside(StepReplay *replay, const char *name)
{
	Oid schema = get_namespace_oid(name, true);
	MemoryContext context;

	if (!OidIsValid(schema) || objects_contain(LISTED_SCHEMA, name) || objects_in_schema(schema) == NIL)
		return;
	(void) RenameSchema(name, name_aside(name));
	CommandCounterIncrement();
	context = MemoryContextSwitchTo(MemoryContextGetParent(replay->step_memory));
	replay->schemas_aside = lappend(replay->schemas_aside, makeString(pstrdup(name)));
	MemoryContextSwitchTo(context);
}

static void restore_schema(const char *name)
{
	if (OidIsValid(get_namespace_oid(name, true)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_SCHEMA),
				 errmsg("schema \"%s\" is replicated, but this node has its own objects in it", name)));
	(void) RenameSchema(name_aside(name), name);
	CommandCounterIncrement();
}

static void replay_schema(StepReplay *replay, ListAction action, const char *name, const char *new_name)
{
	const char *needed = action == LIST_RENAME ? new_name : name;

	/* The loader has emptied such a schema, except for the extensions that it keeps. */
	if (replay->is_snapshot && (action == LIST_ADOPT || action == LIST_ADD) &&
		objects_contain(LISTED_SCHEMA, name) && OidIsValid(get_namespace_oid(name, true)))
	{
		if (action == LIST_ADOPT)
			privileges_reset_for_schema(name);
		return;
	}
	if (replay->is_snapshot && (action == LIST_ADOPT || action == LIST_ADD || action == LIST_RENAME))
		set_schema_aside(replay, needed);
	if (action == LIST_ADOPT)
		adopt_schema(name);
	else if (action == LIST_ADD || action == LIST_RENAME)
		make_room_for_schema(needed);
	else if (action == LIST_STOP && replay->is_snapshot)
		replay_drop_schema(name); /* the history has rebuilt it, but the snapshot has no rows for it */
	else if (action == LIST_STOP)
		replay_stop_replicating(name);
}

static void replay_object(StepReplay *replay, const List *fields)
{
	char *name = lthird(fields);
	ListAction action;
	ListedKind kind;

	if (linitial(fields) == NULL || lsecond(fields) == NULL || name == NULL)
		step_refuse_malformed();
	action = (ListAction) * (const char *) linitial(fields);
	kind = (ListedKind) * (const char *) lsecond(fields);
	if (action == LIST_RENAME && lfourth(fields) == NULL)
		step_refuse_malformed();
	if (kind == LISTED_ROLE && (action == LIST_ADOPT || action == LIST_ADD))
		role_replay_adopt(name, action == LIST_ADOPT);
	else if (kind == LISTED_ROLE && action == LIST_RENAME)
		role_replay_rename(name, lfourth(fields));
	else if (kind == LISTED_ROLE && action == LIST_REMOVE)
		role_replay_drop(name);
	else if (kind == LISTED_SCHEMA)
		replay_schema(replay, action, name, lfourth(fields));
	else if (is_database_object_kind(kind) && (action == LIST_ADD || action == LIST_RENAME))
		database_object_make_room(kind, action == LIST_ADD ? name : lfourth(fields));
	if (action == LIST_MOVE)
		move_replay();
	objects_change(action, kind, name, lfourth(fields));
}

/* ---------------------------------------------------------------- other steps */

static void replay_empty(const StepReplay *replay, const List *fields)
{
	Oid id = replay_find_relation(linitial(fields), lsecond(fields), NoLock);
	Relation table;

	if (!replay->is_snapshot)
		index_build_check_replay(id);
	replay_empty_table(id);
	table = table_open(id, NoLock);
	if (table->rd_rel->relkind == RELKIND_MATVIEW)
		SetMatViewPopulatedState(table, is_true(lthird(fields)));
	table_close(table, NoLock);
}

static void replay_sequence(const List *fields)
{
	sequence_replay_position(replay_find_relation(linitial(fields), lsecond(fields), RowExclusiveLock),
							 fields);
}

/* The node that has the rows gets here if it has lost its own commit in a crash.  All other nodes depend on it. */
static void replay_adoption(const StepReplay *replay, const List *fields)
{
	const char *name = linitial(fields);
	Oid schema = name != NULL ? get_namespace_oid(name, true) : InvalidOid;
	ListCell *cell;

	if (name != NULL && name[0] == '\0')
	{
		skipped_check_recovery(!replay->is_snapshot && number_of(lsecond(fields)) == paxoskv_node_id);
		return;
	}
	if (replay->is_snapshot)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the archived log does not contain the existing rows of schema \"%s\"", name),
			 errhint("Restore to a point before the schema was replicated, or after the next base backup.")));
	if (number_of(lsecond(fields)) != paxoskv_node_id || !OidIsValid(schema) ||
		objects_in_schema(schema) == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_COPY_NEEDED),
				 errmsg("the existing rows of schema \"%s\" have to be copied from the primary", name)));
	(void) ddl_lock(ExclusiveLock, true);
	objects_change(LIST_ADOPT, LISTED_SCHEMA, name, NULL);
	foreach (cell, relations_of_schema(schema, RELKIND_RELATION))
		capture_trigger_ensure(lfirst_oid(cell));
}

/* The objects exist already, so only the list and the history change. */
static void replay_passive_step(const char *step, uint32 length)
{
	List *fields;

	if (history_is_kept())
		history_append(step, length);
	if (length < STEP_HEADER_BYTES || step[0] != STEP_OBJECT)
		return;
	fields = step_fields(step + STEP_HEADER_BYTES, length - STEP_HEADER_BYTES, 4);
	if (lsecond(fields) == NULL || lthird(fields) == NULL)
		step_refuse_malformed();
	objects_change(LIST_ADD, (ListedKind) * (const char *) lsecond(fields), lthird(fields), NULL);
}

static void replay_history_step(StepReplay *replay, enum step_kind kind, const char *payload, uint32 length)
{
	if (kind == STEP_NEW_HISTORY)
		history_clear();
	else if (kind == STEP_HISTORY)
		replay_passive_step(payload, length);
	else if (!replay->is_snapshot || history_is_kept())
		history_append(payload - STEP_HEADER_BYTES, STEP_HEADER_BYTES + length);
	if (kind == STEP_DDL)
	{
		List *fields = step_fields(payload, length, DDL_FIELDS);

		if (replay->is_snapshot || !index_build_is_deferred(fields))
			replay_ddl(fields, replay->is_snapshot);
		else
			appendBinaryStringInfo(&replay->deferred, payload, (int) length);
	}
	else if (kind == STEP_OBJECT)
		replay_object(replay, step_fields(payload, length, 4));
	else if (kind == STEP_SETTINGS)
	{
		List *fields = step_fields(payload, length, 3);

		role_replay_settings(linitial(fields), is_true(lsecond(fields)), lthird(fields));
	}
}

static void replay_exclusive_step(StepReplay *replay, enum step_kind kind, const char *payload, uint32 length)
{
	replay_close_tables();
	replay->has_ddl = true;
	if (kind == STEP_EMPTY)
		replay_empty(replay, step_fields(payload, length, 3));
	else
	{
		if (!replay->is_snapshot)
			index_build_check_replay(InvalidOid);
		(void) ddl_lock(ExclusiveLock, true);
		replay_history_step(replay, kind, payload, length);
	}
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

/* In a pipeline, other statements can share the last transaction of a CREATE INDEX CONCURRENTLY.  They cannot wait for a builder. */
static void replay_deferred(StepReplay *replay)
{
	replay_ddl(step_fields(replay->deferred.data, (uint32) replay->deferred.len, DDL_FIELDS), false);
	resetStringInfo(&replay->deferred);
	CommandCounterIncrement();
	UpdateActiveSnapshotCommandId();
}

static void dispatch_step(StepReplay *replay, enum step_kind kind, const char *payload, uint32 length)
{
	if (kind == STEP_DELETE || kind == STEP_UPDATE || kind == STEP_INSERT)
	{
		replay_row(kind, payload, length);
		return;
	}
	replay_leave_table();
	if (replay->deferred.len > 0 && kind != STEP_SEQUENCE)
		replay_deferred(replay);
	if (kind == STEP_TABLE)
		replay_select_table(step_fields(payload, length, 0));
	else if (kind == STEP_SEQUENCE)
		replay_sequence(step_fields(payload, length, 5));
	else if (kind == STEP_CHECK)
	{
		checker_note_step(step_fields(payload, length, 0));
		replay->wants_check = true;
	}
	else if (kind == STEP_SWEEP)
		replay->sweep_slot = (uint64) number_of(linitial(step_fields(payload, length, 1)));
	else if (kind == STEP_COPY_NEEDED)
		replay_adoption(replay, step_fields(payload, length, 2));
	else if (kind == STEP_EMPTY || kind == STEP_DDL || kind == STEP_OBJECT || kind == STEP_SETTINGS ||
			 kind == STEP_NEW_HISTORY || kind == STEP_HISTORY)
		replay_exclusive_step(replay, kind, payload, length);
	else
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("transaction of the primary contains a step that this version of paxoskv does "
							   "not support")));
}

/* ---------------------------------------------------------------- the stream */

void replay_begin(StepReplay *replay, bool is_snapshot)
{
	*replay = (StepReplay){.is_snapshot = is_snapshot};
	replay->step_memory = AllocSetContextCreate(CurrentMemoryContext, "paxoskv step", ALLOCSET_DEFAULT_SIZES);
	initStringInfo(&replay->pending);
	initStringInfo(&replay->deferred);
	replay_expects_statement = false;
	replay_rows_begin();
	type_oids_refresh_cache();
	PushCopiedSnapshot(GetLatestSnapshot());
}

void replay_step(void *argument, enum step_kind kind, const char *payload, uint32 length)
{
	StepReplay *replay = argument;
	MemoryContext context = MemoryContextSwitchTo(replay->step_memory);

	dispatch_step(replay, kind, payload, length);
	MemoryContextSwitchTo(context);
	MemoryContextReset(replay->step_memory);
}

void replay_end_stream(StepReplay *replay)
{
	if (replay->pending.len > 0)
		step_refuse_malformed();
	replay_leave_table();
}

void replay_finish(StepReplay *replay)
{
	ListCell *cell;

	replay_close_tables();
	replay_rebuild_indexes();
	foreach (cell, replay->schemas_aside)
		restore_schema(strVal(lfirst(cell)));
	PopActiveSnapshot();
}
