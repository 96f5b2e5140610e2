/*
 * grants.c - stores the privileges and memberships of a copy with their original grantors (M17).
 *
 * A later REVOKE ... CASCADE must remove the same grants on every node, so the grantors matter.  But a grantor cannot always repeat its
 * GRANT: it may have lost its own option or its access to the schema, or have become a superuser.  So the catalogs are written directly.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_parameter_acl.h"
#include "commands/defrem.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg_compat.h"
#include "frozen/logical/acls.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/roles.h"

/* ---------------------------------------------------------------- privileges */

static ObjectAddress find_target(GrantStmt *grant)
{
	const char *name;

	if (grant->objtype != OBJECT_PARAMETER_ACL)
		return *(ObjectAddress *) linitial(statement_targets((Node *) grant));
	name = strVal(linitial(grant->objects));
	if (!OidIsValid(ParameterAclLookup(name, true)))
		(void) ParameterAclCreate(name);
	CommandCounterIncrement();
	return *object_address(ParameterAclRelationId, ParameterAclLookup(name, false));
}

static void store_for_columns(AclEntry entry, const List *columns)
{
	ListCell *cell;

	if (columns == NIL)
		acl_add(&entry);
	foreach (cell, columns)
	{
		entry.object.objectSubId = get_attnum(entry.object.objectId, strVal(lfirst(cell)));
		if (entry.object.objectSubId == InvalidAttrNumber)
			ereport(ERROR, (errcode(ERRCODE_UNDEFINED_COLUMN),
							errmsg("column \"%s\" does not exist", strVal(lfirst(cell)))));
		acl_add(&entry);
	}
}

static void store_privileges(GrantStmt *grant, Oid grantor)
{
	AclEntry entry = {.grantor = grantor, .grantee = ACL_ID_PUBLIC};
	ListCell *cell;

	if (!IsA(grant, GrantStmt) || !grant->is_grant || grant->targtype != ACL_TARGET_OBJECT ||
		list_length(grant->objects) != 1 || list_length(grant->grantees) != 1)
		step_refuse_malformed();
	entry.object = find_target(grant);
	entry.is_grantable = grant->grant_option;
	if (linitial_node(RoleSpec, grant->grantees)->roletype != ROLESPEC_PUBLIC)
		entry.grantee = get_rolespec_oid(linitial(grant->grantees), false);
	if (grant->privileges == NIL)
		acl_add(&entry);
	foreach (cell, grant->privileges)
	{
		entry.privilege = lfirst_node(AccessPriv, cell)->priv_name;
		store_for_columns(entry, lfirst_node(AccessPriv, cell)->cols);
	}
}

/* ---------------------------------------------------------------- memberships */

/* Columns are found by name, because PostgreSQL 15 lacks some. */
static void set_column(Datum *values, const char *name, Datum value)
{
	AttrNumber column = get_attnum(AuthMemRelationId, name);

	if (column <= 0)
		step_refuse_malformed();
	values[column - 1] = value;
}

static void store_membership(const GrantRoleStmt *grant, Oid grantor)
{
	Relation catalog = table_open(AuthMemRelationId, RowExclusiveLock);
	Oid role = get_role_oid(linitial_node(AccessPriv, grant->granted_roles)->priv_name, false);
	Oid member = get_rolespec_oid(linitial(grant->grantee_roles), false);
	Oid id =
		GetNewOidWithIndex(catalog, get_relname_relid("pg_auth_members_oid_index", PG_CATALOG_NAMESPACE), 1);
	Datum values[Natts_pg_auth_members] = {0};
	bool nulls[Natts_pg_auth_members] = {false};
	ListCell *cell;

	memberships_delete(psprintf("roleid = %u AND member = %u AND grantor = %u", role, member, grantor), NULL);
	set_column(values, "oid", ObjectIdGetDatum(id));
	set_column(values, "roleid", ObjectIdGetDatum(role));
	set_column(values, "member", ObjectIdGetDatum(member));
	set_column(values, "grantor", ObjectIdGetDatum(grantor));
	foreach (cell, compat_membership_options(grant))
		set_column(values, psprintf("%s_option", lfirst_node(DefElem, cell)->defname),
				   BoolGetDatum(defGetBoolean(lfirst(cell))));
	CatalogTupleInsert(catalog, heap_form_tuple(RelationGetDescr(catalog), values, nulls));
	recordSharedDependencyOn(object_address(AuthMemRelationId, id), object_address(AuthIdRelationId, grantor),
							 SHARED_DEPENDENCY_ACL);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

/* ---------------------------------------------------------------- either kind */

void replay_store_grant(Node *statement, const char *grantor)
{
	if (IsA(statement, GrantRoleStmt))
		store_membership((const GrantRoleStmt *) statement, get_role_oid(grantor, false));
	else
		store_privileges((GrantStmt *) statement, get_role_oid(grantor, false));
}
