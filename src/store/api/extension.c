/*
 * extension.c - CREATE EXTENSION, ALTER EXTENSION UPDATE, and GRANT on the extension's objects.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/parsenodes.h"
#include "utils/lsyscache.h"

#include "store/api/admin_functions.h"
#include "store/api/extension.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "store/legacy/key_collation.h"
#include "store/legacy/table_engines.h"
#include "store/shared/settings.h"

PG_FUNCTION_INFO_V1(paxoskv_extension_created);
PG_FUNCTION_INFO_V1(paxoskv_library_0_5_0);
PG_FUNCTION_INFO_V1(paxoskv_prepare_0_8_0);

/* The worker would not find an extension that is not committed yet. */
static bool created_here = false;

void extension_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_COMMIT && created_here)
		client_extension_created();
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT)
		created_here = false;
}

static void warn_not_preloaded(void)
{
	ereport(WARNING,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("paxoskv will not work until it is preloaded"),
			 errhint("Add it to shared_preload_libraries in postgresql.conf and restart the server.")));
}

/* No error: what depends on the extension in a copy of the store's database is to be restored all the same. */
static void warn_other_database(void)
{
	ereport(WARNING,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("paxoskv functions do not work in this database"),
			 errdetail("The store is in database \"%s\" (paxoskv.database). In this database, paxoskv.kv is "
					   "not replicated, and only serves as a target for restoring a dump.",
					   paxoskv_database),
			 errhint("Connect to database \"%s\" to use the store.", paxoskv_database)));
}

/* Keys are compared as bytes on all nodes alike. */
static void check_encoding(void)
{
	if (GetDatabaseEncoding() != PG_UTF8)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("paxoskv requires a database with encoding UTF8"),
						errdetail("This database has encoding %s.", GetDatabaseEncodingName()),
						errhint("Create one with CREATE DATABASE name ENCODING 'UTF8' TEMPLATE template0, "
								"and set paxoskv.database to its name.")));
}

/* Called at the end of the install script. */
Datum paxoskv_extension_created(PG_FUNCTION_ARGS)
{
	if (creating_extension)
		admin_functions_revoke_defaults();
	if (client_preloaded() && !client_in_store_database())
	{
		warn_other_database();
		PG_RETURN_VOID();
	}
	if (!client_preloaded())
		warn_not_preloaded();
	check_encoding();
	created_here = true;
	PG_RETURN_VOID();
}

/* The update script looks up this symbol, to make sure that the server no longer runs an older library. */
Datum paxoskv_library_0_5_0(PG_FUNCTION_ARGS)
{
	PG_RETURN_VOID();
}

/* The update script calls this before it changes anything. */
Datum paxoskv_prepare_0_8_0(PG_FUNCTION_ARGS)
{
	if (!creating_extension)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("this function can only be called by ALTER EXTENSION paxoskv UPDATE")));
	engines_refuse_if_in_use();
	key_collation_update();
	/* Otherwise the remaining grants would be recorded as the extension's own, and pg_dump would omit them. */
	creating_extension = false;
	admin_functions_revoke_blanket("paxos_define");
	admin_functions_revoke_blanket("restore_ddl");
	creating_extension = true;
	PG_RETURN_VOID();
}

/* ---------------------------------------------------------------- GRANT by function name */

/*
 * GRANT and REVOKE of one of our functions by its name alone.
 *
 * PostgreSQL refuses a name that several functions have.  In 0.2.0 most of ours had one form each, and scripts grant them
 * by name; those go on, and mean every form.
 */

bool extension_has_function(Oid function)
{
	Oid extension = getExtensionOfObject(ProcedureRelationId, function);

	return OidIsValid(extension) && extension == get_extension_oid("paxoskv", true);
}

/* The functions of that name; NIL where there is but one, or where some are not ours: PostgreSQL decides then. */
static List *overloads_of(const ObjectWithArgs *name)
{
	List *overloads = NIL;

	for (FuncCandidateList function =
			 FuncnameGetCandidates(name->objname, -1, NIL, false, false, false, true);
		 function != NULL; function = function->next)
	{
		ObjectWithArgs *overload;

		if (!OidIsValid(function->oid) || !extension_has_function(function->oid))
			return NIL;
		overload = makeNode(ObjectWithArgs);
		overload->objname = name->objname;
		for (int i = 0; i < function->nargs; i++)
			overload->objargs = lappend(overload->objargs, makeTypeNameFromOid(function->args[i], -1));
		overloads = lappend(overloads, overload);
	}
	return list_length(overloads) > 1 ? overloads : NIL;
}

PlannedStmt *grant_name_all_overloads(PlannedStmt *statement)
{
	GrantStmt *grant = (GrantStmt *) statement->utilityStmt;
	List *objects = NIL;
	bool changed = false;
	ListCell *cell;

	if (!IsA(grant, GrantStmt) || grant->targtype != ACL_TARGET_OBJECT ||
		(grant->objtype != OBJECT_FUNCTION && grant->objtype != OBJECT_ROUTINE))
		return statement;
	foreach (cell, grant->objects)
	{
		ObjectWithArgs *function = lfirst_node(ObjectWithArgs, cell);
		List *overloads = function->args_unspecified ? overloads_of(function) : NIL;

		objects = overloads == NIL ? lappend(objects, function) : list_concat(objects, overloads);
		changed = changed || overloads != NIL;
	}
	if (!changed)
		return statement;
	statement = copyObject(statement);
	((GrantStmt *) statement->utilityStmt)->objects = objects;
	return statement;
}
