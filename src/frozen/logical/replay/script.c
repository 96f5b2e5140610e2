/*
 * script.c - replays CREATE EXTENSION and ALTER EXTENSION UPDATE (M48).
 *
 * The rows that a script writes are replaced afterwards, but it still has to succeed.  So unlike other DDL, it may use temporary
 * tables, and gets triggers and foreign key actions if it fails without them.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/prepare.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/script_checks.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/replay/script.h"
#include "frozen/logical/spool.h"

#define DEFAULT_SEARCH_PATH                                                                                  \
	"SELECT concat_ws(', ', nullif($1, ''), coalesce((SELECT option_value FROM pg_db_role_setting "          \
	"JOIN pg_database ON oid = setdatabase, pg_options_to_table(setconfig) WHERE setrole = 0 "               \
	"AND datname = current_database() AND option_name = 'search_path'), 'public'))"

typedef enum ScriptPhase
{
	SCRIPT_NONE,
	SCRIPT_RUNNING,
	SCRIPT_ENDING /* its deferred triggers fire */
} ScriptPhase;

static ScriptPhase phase = SCRIPT_NONE;
static List *written_tables = NIL; /* ATTACHED_WRITTEN */
static bool is_old_step = false;   /* from version 0.4.0 */

/* ---------------------------------------------------------------- inside the script */

/* A deferred trigger fires after the script on the primary, so what it writes arrives as ordinary rows. */
bool script_silences(Oid function)
{
	Oid result = phase != SCRIPT_NONE ? get_func_rettype(function) : InvalidOid;

	if (result != TRIGGEROID)
		return result == EVENT_TRIGGEROID;
	return phase == SCRIPT_ENDING || !OidIsValid(getExtensionOfObject(ProcedureRelationId, function));
}

static bool is_replaced_afterwards(Oid table)
{
	ListCell *cell;

	foreach (cell, written_tables)
		if (strcmp(lfirst(cell), script_name_table(table)) == 0)
			return true;
	return get_rel_relkind(table) == RELKIND_PARTITIONED_TABLE ||
		   getExtensionOfObject(RelationRelationId, table) == CurrentExtensionObject;
}

/* A trigger or cascade can reach other tables here than on the primary.  A dump replaces all tables. */
bool script_skips_query(const QueryDesc *query)
{
	ListCell *table;
	ListCell *cell;

	if (phase == SCRIPT_NONE || replay_suspends_domains || is_old_step || !effects_in_trigger())
		return false;
	foreach (cell, query->plannedstmt->resultRelations)
		foreach (table, find_all_inheritors(rt_fetch(lfirst_int(cell), query->plannedstmt->rtable)->relid,
											NoLock, NULL))
			if (!is_replaced_afterwards(lfirst_oid(table)))
				return true;
	return false;
}

/* A dump has already set up the replicated roles, which users may have changed or dropped since the script ran. */
static bool is_outdated_by_dump(const Node *statement)
{
	bool is_outdated = false;
	ListCell *cell;

	if (IsA(statement, CreateRoleStmt))
		return OidIsValid(get_role_oid(((const CreateRoleStmt *) statement)->role, true));
	foreach (cell, statement_is_about_roles(statement) ? ddl_named_roles(unconstify(Node *, statement)) : NIL)
	{
		Placement placement = object_placement(AuthIdRelationId, lfirst_oid(cell));

		if (placement == PLACED_LOCAL)
			return false;
		is_outdated |= placement != PLACED_BUILTIN;
	}
	return is_outdated;
}

/* A script computes the database's settings from those of its session, so they come from the primary in a step of their own. */
static bool is_skipped(const Node *statement)
{
	if (is_old_step)
		return false;
	return IsA(statement, AlterDatabaseSetStmt) ||
		   (replay_suspends_domains && is_outdated_by_dump(statement));
}

/* ---------------------------------------------------------------- around it */

typedef struct ScriptCall
{
	Node *statement;
	const char *sql;
	void (*run)(Node *statement, const char *sql);
} ScriptCall;

static void attempt(void *argument)
{
	const ScriptCall *call = argument;
	uint64 checksum = temporary_objects_checksum();
	int security;
	Oid role;

	GetUserIdAndSecContext(&role, &security);
	SetUserIdAndSecContext(role, security & ~SECURITY_RESTRICTED_OPERATION);
	DropAllPreparedStatements(); /* those of an earlier script or attempt */
	phase = SCRIPT_RUNNING;
	call->run(copyObjectImpl(call->statement), call->sql);
	SetUserIdAndSecContext(role, security);
	/* They could capture names in other roles' statements.  The primary has refused such a script, unless it acts differently here. */
	if (temporary_objects_checksum() != checksum)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("extension script has not dropped its temporary objects")));
}

/* This is also the value that RESET gives the script. */
static void set_default(const char *name, const char *value)
{
	SetConfigOption(name, value, PGC_SUSET, PGC_S_OVERRIDE);
}

/* Triggers are the second choice, because they can depend on the author's session. */
static void run_script(ScriptCall *call)
{
	StatementEffects before = *effects_observed();

	if (replay_try(attempt, call) != NULL)
	{
		*effects_observed() = before;
		set_default("session_replication_role", "origin");
		attempt(call);
	}
	phase = SCRIPT_ENDING;
	AfterTriggerFireDeferred();
}

void script_replay(Node *statement, const List *fields, void (*run)(Node *statement, const char *sql))
{
	const char *own_path = pstrdup(GetConfigOptionResetString("search_path"));
	ScriptCall call = {statement, list_nth(fields, DDL_SQL), run};

	effects_observed()->replay_skips = is_skipped;
	written_tables = step_attachment(fields, ATTACHED_WRITTEN);
	is_old_step = step_attachment(fields, ATTACHED_DIGEST) == NIL && !replay_suspends_domains;
	/* A worker's own default has no user's schema. */
	set_default("search_path", linitial(catalog_query(DEFAULT_SEARCH_PATH, pstrdup(namespace_search_path))));
	PG_TRY();
	{
		run_script(&call);
	}
	PG_FINALLY();
	{
		phase = SCRIPT_NONE;
		set_default("search_path", own_path);
		set_default("session_replication_role", "replica");
	}
	PG_END_TRY();
}
