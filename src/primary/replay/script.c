/*
 * script.c - replays CREATE EXTENSION and ALTER EXTENSION UPDATE (M48).
 *
 * The rows that a script writes are replaced afterwards, but it still has to succeed.  So unlike other DDL, it gets its temporary
 * tables, triggers and foreign key actions.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "primary/capture/ddl_target.h"
#include "primary/replay/replay.h"
#include "primary/replay/script.h"
#include "primary/spool.h"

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
static bool is_old_step = false; /* from version 0.4.0 */

/* ---------------------------------------------------------------- inside the script */

/* A deferred trigger fires after the script on the primary, so what it writes arrives as ordinary rows. */
bool script_silences(Oid function)
{
	Oid result = phase != SCRIPT_NONE ? get_func_rettype(function) : InvalidOid;

	if (result != TRIGGEROID)
		return result == EVENT_TRIGGEROID;
	return phase == SCRIPT_ENDING || !OidIsValid(getExtensionOfObject(ProcedureRelationId, function));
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
	if (phase == SCRIPT_NONE || is_old_step)
		return false;
	return IsA(statement, AlterDatabaseSetStmt) ||
		   (replay_suspends_domains && is_outdated_by_dump(statement));
}

/* M16: SET ROLE would reach the worker's own privileges, and so would a cursor that is held until the commit. */
void script_run_as_in_replay(const Node *statement, RunStatement run, void *argument)
{
	int limits = SECURITY_LOCAL_USERID_CHANGE |
				 (IsA(statement, DeclareCursorStmt) ? SECURITY_RESTRICTED_OPERATION : 0);
	int security;
	Oid role;

	if (is_skipped(statement))
		return;
	GetUserIdAndSecContext(&role, &security);
	SetUserIdAndSecContext(role, security | limits);
	run(argument);
	SetUserIdAndSecContext(role, security);
}

/* ---------------------------------------------------------------- around it */

/* The step has this setting only if its author had turned triggers off. */
static bool fires_triggers(const List *fields)
{
	for (int i = DDL_FIELDS; i < list_length(fields); i += 2)
		if (strcmp(list_nth(fields, i), "session_replication_role") == 0)
			return false;
	return !is_old_step;
}

/* It would hide a table from later statements of other roles.  The primary has refused such a script, unless it acts differently here. */
static void check_no_temporary_tables(void)
{
	ListCell *cell;

	foreach (cell, effects_objects(effects_observed(), RelationRelationId, true))
		if (isTempNamespace(get_rel_namespace(lfirst_oid(cell))))
			ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
							errmsg("extension script has not dropped temporary relation \"%s\"",
								   get_rel_name(lfirst_oid(cell)))));
}

void script_replay(Node *statement, const List *fields, void (*run)(Node *statement, const char *sql))
{
	const char *own_path = pstrdup(GetConfigOptionResetString("search_path"));
	int security;
	Oid role;

	is_old_step = step_attachment(fields, ATTACHED_DIGEST) == NIL && !replay_suspends_domains;
	if (fires_triggers(fields))
		(void) set_config_option("session_replication_role", "origin", PGC_SUSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
	/* A script can look at the value to which RESET would set the search_path, which in a worker has no user's schema. */
	SetConfigOption("search_path",
					linitial(catalog_query(DEFAULT_SEARCH_PATH, pstrdup(namespace_search_path))), PGC_SUSET,
					PGC_S_OVERRIDE);
	GetUserIdAndSecContext(&role, &security);
	SetUserIdAndSecContext(role, security & ~SECURITY_RESTRICTED_OPERATION);
	PG_TRY();
	{
		phase = SCRIPT_RUNNING;
		run(statement, list_nth(fields, DDL_SQL));
		phase = SCRIPT_ENDING;
		AfterTriggerFireDeferred();
	}
	PG_FINALLY();
	{
		phase = SCRIPT_NONE;
		SetConfigOption("search_path", own_path, PGC_SUSET, PGC_S_OVERRIDE);
	}
	PG_END_TRY();
	SetUserIdAndSecContext(role, security);
	check_no_temporary_tables();
}
