/*
 * admin_functions.c - keeps blanket grants from giving access to the administrative functions.
 *
 * A blanket grant is GRANT ON ALL FUNCTIONS or a default privilege.  Grants by name must keep working, and an ACL does not record
 * how an entry was made, so the administrative functions are left out when the grant is made.
 *
 * Blanket grants from before 0.5.0, or from a dump or a loop over pg_proc, do include them.  Such a grant is recognized because it
 * also covers a marker: a function that no role needs.  It is then ignored at each call, and reported in the status.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/regproc.h"
#include "utils/syscache.h"

#include "store/api/admin_functions.h"
#include "store/api/extension.h"
#include "store/catalog/predefined_roles.h"
#include "store/catalog/store_tables.h"

/* Every function of the extension is administrative unless it is listed here.  The most frequent calls come first. */
static const char *const ordinary_functions[] = {
	/* keys */
	"paxos_get", "paxos_put", "may_read", "paxos_txn", "paxos_get_bytea", "paxos_get_row", "paxos_get_many",
	"paxos_range", "paxos_prefix", "paxos_sync", "paxos_wait", "paxos_watch", "paxos_watch_stream",
	"paxos_put_bytea", "paxos_batch", "paxos_batch_json", "paxos_insert", "paxos_update", "paxos_cas",
	"paxos_cas_revision", "paxos_increment", "paxos_delete", "paxos_delete_prefix", "paxos_delete_range",
	"paxos_outcome", "paxos_request_id", "paxos_ttl", "paxos_history", "paxos_as_of", "paxos_as_of_time",
	"paxos_execute", "owns", "read_definitions", "paxos_shard_addresses",
	/* leases and locks */
	"paxos_lease", "paxos_lease_put", "paxos_keep_alive", "paxos_keep_alive_many", "paxos_end_lease",
	"lease_of", "lease_key", "paxos_lock", "paxos_try_lock", "paxos_unlock", "paxos_lease_lock",
	"paxos_lease_try_lock", "paxos_lease_unlock",
	/* monitoring */
	"paxos_status", "paxos_health", "read_successors", "read_pins", "read_nodes", "read_member",
	"read_changes", "read_configuration", "read_snapshot_progress", "read_snapshot_remaining", "read_zones",
	"read_quorums", "read_lease_sessions", "read_shards", "read_ranges", "measure_range", "read_stat_log",
	"read_stat_calls", "read_stat_refusals", "read_stat_syncs", "read_stat_transfers", "read_stat_node",
	"read_stat_shard", "read_stat_physical", "read_stat_failover", "read_join_state",
	"read_stat_configuration",
	/* granted to PUBLIC, because they require paxoskv_backup or the REPLICATION attribute instead */
	"paxos_backup", "paxos_archive_read", "paxos_archive_report", "paxos_archive_drop", "paxos_hold_shards",
	"paxos_release_shards", "paxos_backup_report", NULL};

/* The install script grants these to paxoskv_admin. */
static const char *const operator_functions[] = {
	/* maintenance */
	"paxos_clear", "paxos_clear_all", "paxos_log", "paxos_trim", "paxos_verify", "paxos_resync",
	"paxos_stat_reset",
	/* membership */
	"paxos_add_node", "paxos_remove_node", "paxos_replace_node", "paxos_move_node", "paxos_set_nodes",
	"paxos_transfer_leader", "paxos_alter_node", "paxos_set_write_quorum", "paxos_transfer_primary",
	"paxos_set_failover",
	/* shards */
	"paxos_split", "paxos_move_range", "paxos_rebalance", "paxos_remove_shard",
	/* privileges, quotas and history */
	"paxos_grant", "paxos_revoke", "paxos_restrict", "paxos_unrestrict", "paxos_set_quota",
	"paxos_drop_quota", "paxos_keep_history", "read_grants", NULL};

/* For each of the two schemas, one that 0.3.0 had and one that 0.4.0 added.  The update to 0.8.0 drops the first and the last. */
static const char *const markers[] = {"paxos_define", "paxos_restore_finish", "extension_created",
									  "restore_ddl", NULL};

/* ---------------------------------------------------------------- catalog lookups */

static bool is_listed(const char *name, const char *const *list)
{
	for (; *list != NULL; list++)
		if (strcmp(name, *list) == 0)
			return true;
	return false;
}

static bool is_administrative(Form_pg_proc function)
{
	return function->oid >= FirstNormalObjectId &&
		   !is_listed(NameStr(function->proname), ordinary_functions) &&
		   extension_has_function(function->oid);
}

/* Returns copies of the pg_proc rows of a schema, or of all schemas for InvalidOid. */
static List *routines_in(Oid schema)
{
	Relation catalog = table_open(ProcedureRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	List *routines = NIL;

	for (HeapTuple tuple; HeapTupleIsValid(tuple = systable_getnext(scan));)
		if (!OidIsValid(schema) || ((Form_pg_proc) GETSTRUCT(tuple))->pronamespace == schema)
			routines = lappend(routines, heap_copytuple(tuple));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return routines;
}

/* Returns the roles in a function's ACL, which can include ACL_ID_PUBLIC. */
static List *grantees_of(HeapTuple function)
{
	bool is_null;
	Datum datum = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_proacl, &is_null);
	Acl *acl = is_null ? NULL : DatumGetAclP(datum);
	List *roles = NIL;
	AclItem *items;

	if (acl == NULL)
		return NIL;
	/* An ACL contains no nulls.  ACL_DAT() allows for them in a way that -Wsign-compare rejects. */
	items = (AclItem *) ((char *) acl + ARR_OVERHEAD_NONULLS(1));
	for (int i = 0; i < ACL_NUM(acl); i++)
		roles = list_append_unique_oid(roles, items[i].ai_grantee);
	return roles;
}

/* Whether the install script grants this administrative function to the role. */
static bool is_installed_grant(Form_pg_proc function, Oid role)
{
	const char *name = NameStr(function->proname);

	if (role == ACL_ID_PUBLIC)
		return false;
	if (strcmp(name, "shard_call") == 0)
		return role == get_role_oid(SHARD_ROLE, true);
	return is_listed(name, operator_functions) && role == get_role_oid(ADMIN_ROLE, true);
}

/* Returns the roles in a function's ACL, except for its owner and those that the install script puts there. */
static List *other_grantees_of(HeapTuple tuple)
{
	Form_pg_proc function = (Form_pg_proc) GETSTRUCT(tuple);
	List *roles = list_delete_oid(grantees_of(tuple), function->proowner);
	ListCell *cell;

	foreach (cell, roles)
		if (is_installed_grant(function, lfirst_oid(cell)))
			roles = foreach_delete_current(roles, cell);
	return roles;
}

static const char *quote_grantee(Oid role)
{
	return role == ACL_ID_PUBLIC ? "PUBLIC" : quote_identifier(GetUserNameFromId(role, false));
}

/* ---------------------------------------------------------------- new blanket grants */

static ObjectWithArgs *signature_of(Form_pg_proc function)
{
	ObjectWithArgs *signature = makeNode(ObjectWithArgs);

	signature->objname = list_make2(makeString(get_namespace_name(function->pronamespace)),
									makeString(NameStr(function->proname)));
	for (int i = 0; i < function->pronargs; i++)
	{
		FunctionParameter *parameter = makeNode(FunctionParameter);

		/* Without explicit modes, the types could also match another routine's OUT parameters. */
		parameter->mode = FUNC_PARAM_IN;
		parameter->argType = makeTypeNameFromOid(function->proargtypes.values[i], -1);
		signature->objargs = lappend(signature->objargs, parameter->argType);
		signature->objfuncargs = lappend(signature->objfuncargs, parameter);
	}
	return signature;
}

/*
 * PostgreSQL fails the whole statement at a function on which the user has no privilege at all, and the extension usually shares its
 * schema with an application.
 */
static bool is_omitted(const GrantStmt *grant, Form_pg_proc function)
{
	bool has_privilege = DatumGetBool(DirectFunctionCall2(
		has_function_privilege_id, ObjectIdGetDatum(function->oid), CStringGetTextDatum("EXECUTE")));

	if (has_privilege)
		return grant->is_grant && is_administrative(function);
	return extension_has_function(function->oid);
}

PlannedStmt *admin_functions_omit_from_grant(PlannedStmt *statement)
{
	GrantStmt *grant = (GrantStmt *) statement->utilityStmt;
	List *routines = NIL;
	List *granted = NIL;
	bool omits = false;
	ListCell *cell;

	if (!IsA(grant, GrantStmt) || grant->targtype != ACL_TARGET_ALL_IN_SCHEMA ||
		(grant->objtype != OBJECT_FUNCTION && grant->objtype != OBJECT_ROUTINE))
		return statement;
	foreach (cell, grant->objects)
		routines = list_concat(routines, routines_in(LookupExplicitNamespace(strVal(lfirst(cell)), false)));
	foreach (cell, routines)
	{
		Form_pg_proc routine = (Form_pg_proc) GETSTRUCT((HeapTuple) lfirst(cell));

		if (is_omitted(grant, routine))
			omits = true;
		else if (grant->objtype == OBJECT_ROUTINE || routine->prokind != PROKIND_PROCEDURE)
			granted = lappend(granted, signature_of(routine));
	}
	if (!omits)
		return statement;
	ereport(NOTICE, (errmsg("skipping the administrative functions of paxoskv"),
					 grant->is_grant ? errhint("Grant them by name, or grant the role %s.", ADMIN_ROLE) : 0));
	statement = copyObject(statement);
	grant = (GrantStmt *) statement->utilityStmt;
	grant->objects = granted;
	/* PostgreSQL accepts an empty list of schemas, but not of functions. */
	if (granted != NIL)
		grant->targtype = ACL_TARGET_OBJECT;
	return statement;
}

/* This also revokes what the role has granted to others. */
static void revoke_from(Form_pg_proc function, Oid role)
{
	const char *name = format_procedure_qualified(function->oid);

	if (SPI_exec(psprintf("REVOKE ALL ON ROUTINE %s FROM %s CASCADE", name, quote_grantee(role)), 0) !=
		SPI_OK_UTILITY)
		elog(ERROR, "could not revoke the privileges on function %s", name);
}

static void revoke_from_others(HeapTuple function)
{
	ListCell *cell;

	foreach (cell, other_grantees_of(function))
		revoke_from((Form_pg_proc) GETSTRUCT(function), lfirst_oid(cell));
}

void admin_functions_revoke_defaults(void)
{
	List *routines;
	ListCell *cell;

	SPI_connect();
	routines = routines_in(InvalidOid);
	foreach (cell, routines)
		if (is_administrative((Form_pg_proc) GETSTRUCT((HeapTuple) lfirst(cell))))
			revoke_from_others(lfirst(cell));
	SPI_finish();
}

/* ---------------------------------------------------------------- existing blanket grants */

/* Returns the roles that have been granted a marker, and sets *schema to its schema if there are any. */
static List *grantees_of_marker(const char *name, Oid *schema)
{
	CatCList *candidates = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum(name));
	List *roles = NIL;

	for (int i = 0; i < candidates->n_members && roles == NIL; i++)
	{
		HeapTuple tuple = &candidates->members[i]->tuple;
		Form_pg_proc function = (Form_pg_proc) GETSTRUCT(tuple);

		*schema = function->pronamespace;
		roles = other_grantees_of(tuple);
		if (roles != NIL && !extension_has_function(function->oid))
			roles = NIL;
	}
	ReleaseSysCacheList(candidates);
	return roles;
}

void admin_functions_revoke_blanket(const char *marker)
{
	Oid schema = InvalidOid;
	List *roles = grantees_of_marker(marker, &schema);
	List *routines = roles != NIL ? routines_in(schema) : NIL;
	ListCell *cell;

	SPI_connect();
	foreach (cell, routines)
	{
		Form_pg_proc function = (Form_pg_proc) GETSTRUCT((HeapTuple) lfirst(cell));
		ListCell *role;

		foreach (role, is_administrative(function) ? roles : NIL)
			if (!is_installed_grant(function, lfirst_oid(role)))
				revoke_from(function, lfirst_oid(role));
	}
	SPI_finish();
}

static bool has_blanket_grant(Oid role, Oid schema)
{
	Oid marked = InvalidOid;

	for (const char *const *marker = markers; *marker != NULL; marker++)
		if (list_member_oid(grantees_of_marker(*marker, &marked), role) && marked == schema)
			return true;
	return false;
}

/* A predefined role must get its own functions back. */
static char *revoke_command(Oid role, Oid schema)
{
	const char *name = get_namespace_name(schema);
	char *revoke = psprintf("REVOKE ALL ON ALL FUNCTIONS IN SCHEMA %s FROM %s", quote_identifier(name),
							quote_grantee(role));
	List *routines = routines_in(schema);
	StringInfoData own;
	ListCell *cell;

	initStringInfo(&own);
	foreach (cell, routines)
	{
		Form_pg_proc function = (Form_pg_proc) GETSTRUCT((HeapTuple) lfirst(cell));

		if (is_installed_grant(function, role) && is_administrative(function))
			appendStringInfo(&own, "%s%s", own.len > 0 ? ", " : "",
							 quote_qualified_identifier(name, NameStr(function->proname)));
	}
	return own.len == 0
			   ? revoke
			   : psprintf("%s; GRANT EXECUTE ON FUNCTION %s TO %s", revoke, own.data, quote_grantee(role));
}

/* This also runs for the application's own functions, so the uncached lookup in pg_depend comes last. */
static void check_grants(HeapTuple tuple)
{
	Form_pg_proc function = (Form_pg_proc) GETSTRUCT(tuple);
	List *roles = grantees_of(tuple);
	const ListCell *blanket = NULL;
	ListCell *cell;

	foreach (cell, roles)
	{
		if (lfirst_oid(cell) != ACL_ID_PUBLIC && !has_privs_of_role(GetUserId(), lfirst_oid(cell)))
			continue;
		if (is_installed_grant(function, lfirst_oid(cell)) ||
			!has_blanket_grant(lfirst_oid(cell), function->pronamespace))
			return;
		blanket = cell;
	}
	if (blanket != NULL && is_administrative(function))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for function %s", NameStr(function->proname)),
				 errdetail("A grant on all functions of a schema does not cover the administrative functions "
						   "of paxoskv."),
				 errhint("As a superuser, run %s, repeat the grant, and then grant this function by name.",
						 revoke_command(lfirst_oid(blanket), function->pronamespace))));
}

void admin_functions_check_caller(Oid function)
{
	HeapTuple tuple;

	if (function < FirstNormalObjectId || superuser())
		return;
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple))
		return;
	if (!heap_attisnull(tuple, Anum_pg_proc_proacl, NULL) &&
		!is_listed(NameStr(((Form_pg_proc) GETSTRUCT(tuple))->proname), ordinary_functions))
		check_grants(tuple);
	ReleaseSysCache(tuple);
}

const char *admin_functions_warning(void)
{
	for (const char *const *marker = markers; *marker != NULL; marker++)
	{
		Oid schema = InvalidOid;
		List *roles = grantees_of_marker(*marker, &schema);

		if (roles != NIL)
			return psprintf("warning: a grant on all functions to %s includes administrative functions; run "
							"%s, and repeat the grants that it needs",
							quote_grantee(linitial_oid(roles)), revoke_command(linitial_oid(roles), schema));
	}
	return "";
}
