/*
 * script_checks.c - checks an extension's script in the session that runs it (M48).
 *
 * Every node runs the script of a replicated extension, so it must not need local objects.  No other node runs that of a local
 * extension, so it must not change replicated ones.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/script_checks.h"
#include "frozen/logical/roles.h"
#include "frozen/rows/table.h"
#include "serving/term/term.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

/* ---------------------------------------------------------------- what is running */

/* Counts the calls that fmgr_hook sees, from that of an event trigger inward. */
static int event_trigger_depth = 0;

uint64 temporary_objects_checksum(void)
{
	uint64 sum = 0;
	Oid schema;
	Oid toast_schema;
	ListCell *cell;

	GetTempNamespaceState(&schema, &toast_schema);
	foreach (cell, OidIsValid(schema) ? dependents_of(NamespaceRelationId, schema) : NIL)
		sum += ((Dependency *) lfirst(cell))->object.objectId;
	return sum;
}

bool script_watches_function(Oid function)
{
	return creating_extension && get_func_rettype(function) == EVENT_TRIGGEROID;
}

static bool is_new(Oid catalog, Oid object)
{
	return effects_have_created(effects_observed(), (ObjectAddress){catalog, object, 0});
}

/* What a script creates is listed only afterwards. */
static bool was_local(Oid catalog, Oid object)
{
	return object_placement(catalog, object) == PLACED_LOCAL && !is_new(catalog, object);
}

/* Returns PLACED_NOWHERE if there is nothing to check.  Every node updates our own extension for itself. */
static Placement script_placement(void)
{
	const char *name;
	Oid schema;

	if (!creating_extension || effects_observed() == NULL || worker_kind != WORKER_OTHER)
		return PLACED_NOWHERE;
	name = get_extension_name(CurrentExtensionObject);
	if (name == NULL || strcmp(name, PAXOSKV_EXTENSION) == 0)
		return PLACED_NOWHERE;
	if (objects_contain(LISTED_EXTENSION, name))
		return PLACED_REPLICATED;
	if (effects_observed()->is_local || !is_new(ExtensionRelationId, CurrentExtensionObject))
		return PLACED_LOCAL;
	schema = extension_schema(CurrentExtensionObject);
	if (paxoskv_new_objects != NEW_OBJECTS_LOCAL)
		return was_local(NamespaceRelationId, schema) ? PLACED_LOCAL : PLACED_REPLICATED;
	/* In a replicated schema, the extension is refused afterwards, with a better message. */
	return object_placement(NamespaceRelationId, schema) == PLACED_REPLICATED ? PLACED_NOWHERE : PLACED_LOCAL;
}

/* Event triggers do not fire in replay, so one must neither leave a temporary table to the script nor drop one for it. */
void script_note_call(FmgrHookEventType event, Oid function)
{
	static uint64 checksum;

	if (event_trigger_depth > 0)
	{
		event_trigger_depth += event == FHET_START ? 1 : -1;
		if (event_trigger_depth == 0 && event == FHET_END && script_placement() == PLACED_REPLICATED &&
			temporary_objects_checksum() != checksum)
			refuse_nested_ddl();
	}
	else if (event == FHET_START && script_watches_function(function))
	{
		checksum = temporary_objects_checksum();
		event_trigger_depth = 1;
	}
}

/* ---------------------------------------------------------------- objects */

/* Event triggers do not fire in replay, so they may use local objects. */
static void refuse_if_local(Oid catalog, Oid object)
{
	if (OidIsValid(object) && event_trigger_depth == 0 && script_placement() == PLACED_REPLICATED &&
		was_local(catalog, object))
		refuse_mixed_statement();
}

/* Code that the script calls may have found the name in this node's catalogs, so its reads are not checked. */
void script_check_read(Oid relation)
{
	if (creating_extension && effects_observed() != NULL && statement_nesting == effects_observed()->nesting)
		refuse_if_local(RelationRelationId, relation);
}

/* Even a statement that changes no row here can change some in replay, which follows the transactions that commit meanwhile. */
void script_check_write(Oid table)
{
	ListCell *cell;

	if (script_placement() != PLACED_REPLICATED)
		return;
	/* Replay skips such a write unless it has changed a row here, so a cascade need not send a user's table. */
	if (effects_in_trigger() && getExtensionOfObject(RelationRelationId, table) != CurrentExtensionObject)
		return;
	refuse_if_local(RelationRelationId, table);
	foreach (cell, find_all_inheritors(table, NoLock, NULL))
		effects_note_script_write(lfirst_oid(cell));
}

char *script_name_table(Oid table)
{
	return quote_qualified_identifier(get_namespace_name(get_rel_namespace(table)), get_rel_name(table));
}

List *script_name_tables(const List *tables)
{
	List *names = NIL;
	ListCell *cell;

	foreach (cell, tables)
		if (relation_is_replicated(lfirst_oid(cell)))
			names = lappend(names, script_name_table(lfirst_oid(cell)));
	return names;
}

static void check_named_schema(Oid schema)
{
	if (effects_observed()->needs_names && statement_nesting == effects_observed()->nesting + 1 &&
		!isAnyTempNamespace(schema) &&
		schema != extension_schema(get_extension_oid(PAXOSKV_EXTENSION, false)))
		refuse_if_local(NamespaceRelationId, schema);
}

void script_check_access(ObjectAccessType access, Oid object, void *argument)
{
	if (!creating_extension || effects_observed() == NULL)
		return;
	if (access == OAT_NAMESPACE_SEARCH && ((ObjectAccessNamespaceSearch *) argument)->ereport_on_violation)
		check_named_schema(object);
	else if (access == OAT_FUNCTION_EXECUTE && statement_nesting == effects_observed()->nesting)
		refuse_if_local(ProcedureRelationId, object);
	else if (access == OAT_TRUNCATE && script_placement() == PLACED_LOCAL && relation_is_replicated(object))
		refuse_mixed_statement();
}

/* ---------------------------------------------------------------- statements */

/*
 * The hook does not report every statement, so each is judged by its text too.  What a user can keep on one node by setting
 * paxoskv.new_objects, such as a grant on a built-in object, is local in such a script.
 */
static void check_local_statement(const Node *statement)
{
	int settings = NewGUCNestLevel();

	(void) set_config_option("paxoskv.new_objects", "local", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true,
							 0, false);
	if (statement_is_ddl(statement) && statement_placement(copyObjectImpl(statement)) == PLACED_REPLICATED)
		refuse_mixed_statement();
	AtEOXact_GUC(true, settings);
}

/*
 * These steps precede that of the script, so they must have each role as it was before the script changed it.  A trusted script runs
 * as a superuser, but must not make its caller a replicated role.
 */
static void replicate_named_roles(const Node *statement)
{
	ListCell *cell;

	foreach (cell, ddl_named_roles(unconstify(Node *, statement)))
	{
		Oid role = lfirst_oid(cell);

		if (!was_local(AuthIdRelationId, role) ||
			(role == effects_observed()->author && !superuser_arg(role)))
			continue;
		(void) term_begin_write("change replicated objects");
		(void) ddl_lock(ExclusiveLock, true);
		PushActiveSnapshot(GetTransactionSnapshot());
		roles_require_replicated(list_make1_oid(role));
		PopActiveSnapshot();
	}
}

/* Whether the statement fails on a node that lacks an object which it looks up. */
static bool needs_its_names(const Node *statement)
{
	return !IsA(statement, DoStmt) && !IsA(statement, CallStmt) &&
		   !(IsA(statement, DropStmt) && ((const DropStmt *) statement)->missing_ok);
}

/*
 * M16: in replay, SET ROLE would reach the worker's own privileges, and so would a cursor that is held until the commit.  The primary
 * has the same limits, so that it refuses what would fail there.
 */
static void run_confined(const Node *statement, RunStatement run, void *argument)
{
	int limits = SECURITY_LOCAL_USERID_CHANGE |
				 (IsA(statement, DeclareCursorStmt) ? SECURITY_RESTRICTED_OPERATION : 0);
	int security;
	Oid role;

	GetUserIdAndSecContext(&role, &security);
	SetUserIdAndSecContext(role, security | limits);
	run(argument);
	SetUserIdAndSecContext(role, security);
}

/* This is the only DDL that an event trigger may run. */
static bool creates_or_drops_temporary_table(const Node *statement)
{
	const DropStmt *drop = (const DropStmt *) statement;
	ListCell *cell;

	if (IsA(statement, CreateStmt))
		return ((const CreateStmt *) statement)->relation->relpersistence == RELPERSISTENCE_TEMP;
	if (IsA(statement, CreateTableAsStmt))
		return ((const CreateTableAsStmt *) statement)->into->rel->relpersistence == RELPERSISTENCE_TEMP;
	if (!IsA(drop, DropStmt) || drop->removeType != OBJECT_TABLE)
		return false;
	foreach (cell, drop->objects)
	{
		Oid table = RangeVarGetRelid(makeRangeVarFromNameList(lfirst(cell)), NoLock, true);

		if (OidIsValid(table) && !isTempNamespace(get_rel_namespace(table)))
			return false;
	}
	return true;
}

static void run_replicated_statement(const Node *statement, RunStatement run, void *argument)
{
	StatementEffects *effects = effects_observed();

	if ((event_trigger_depth > 0 ? !creates_or_drops_temporary_table(statement) : effects_in_trigger()) &&
		statement_is_ddl(statement))
		refuse_nested_ddl();
	/* Other nodes would have renamed it already, when they changed their list. */
	if (IsA(statement, RenameStmt) && statement_is_about_roles(statement))
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot rename a role in the script of a replicated extension"),
						errhint("Rename it in a separate statement instead." PHYSICAL_MODE_HINT)));
	replicate_named_roles(statement);
	effects->needs_names = statement_nesting == effects->nesting + 1 && needs_its_names(statement);
	run_confined(statement, run, argument);
	effects->needs_names = false;
}

void script_run_statement(const Node *statement, RunStatement run, void *argument)
{
	StatementEffects *effects = effects_observed();
	Placement placement = script_placement();

	if (placement == PLACED_LOCAL)
		check_local_statement(statement);
	if (placement == PLACED_REPLICATED)
		run_replicated_statement(statement, run, argument);
	else if (effects == NULL || effects->replay_skips == NULL)
		run(argument);
	else if (!effects->replay_skips(statement))
		run_confined(statement, run, argument);
	if (effects != NULL)
		effects_number_types(effects, statement);
}
