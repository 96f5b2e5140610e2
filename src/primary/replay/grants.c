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
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg_compat.h"
#include "primary/capture/ddl_target.h"
#include "primary/replay/replay.h"
#include "primary/roles.h"

/* ---------------------------------------------------------------- privileges */

/* Where the ACL of an object or a column is stored. */
typedef struct AclLocation
{
	ObjectAddress object;
	ObjectType type; /* for acldefault() */
	Oid owner;
	Oid catalog;
	int cache;
	int column;
} AclLocation;

static HeapTuple copy_row(const AclLocation *location)
{
	HeapTuple row = SearchSysCacheCopy(location->cache, ObjectIdGetDatum(location->object.objectId),
									   Int16GetDatum((int16) location->object.objectSubId), 0, 0);

	if (row == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("the object of this grant does not exist")));
	return row;
}

static AclLocation locate_parameter(const char *name)
{
	Oid id = ParameterAclLookup(name, true);

	if (!OidIsValid(id))
		id = ParameterAclCreate(name);
	CommandCounterIncrement();
	return (AclLocation){.object = {ParameterAclRelationId, id, 0},
						 .type = OBJECT_PARAMETER_ACL,
						 .owner = BOOTSTRAP_SUPERUSERID,
						 .catalog = ParameterAclRelationId,
						 .cache = PARAMETERACLOID,
						 .column = Anum_pg_parameter_acl_paracl};
}

static AclLocation locate_object(GrantStmt *grant)
{
	const ObjectAddress *object = linitial(statement_targets((Node *) grant));
	AclLocation location = {.object = *object,
							.type = grant->objtype == OBJECT_PROCEDURE ? OBJECT_FUNCTION : grant->objtype,
							.catalog = object->classId,
							.cache = get_object_catcache_oid(object->classId),
							.column = get_object_attnum_acl(object->classId)};
	bool is_null;

	location.owner = DatumGetObjectId(SysCacheGetAttr(location.cache, copy_row(&location),
													  get_object_attnum_owner(object->classId), &is_null));
	return location;
}

static AclLocation locate_column(const AclLocation *table, const char *name)
{
	Oid id = table->object.objectId;

	return (AclLocation){.object = {RelationRelationId, id, get_attnum(id, name)},
						 .type = OBJECT_COLUMN,
						 .owner = table->owner,
						 .catalog = AttributeRelationId,
						 .cache = ATTNUM,
						 .column = Anum_pg_attribute_attacl};
}

/* NULL stands for ALL, which is what an owner has by default. */
static AclMode parse_privilege(const AclLocation *location, const char *name)
{
	if (name != NULL)
		return DatumGetAclItemP(
				   DirectFunctionCall4(makeaclitem, 0, 0, CStringGetTextDatum(name), BoolGetDatum(false)))
			->ai_privs;
	if (location->type == OBJECT_COLUMN)
		return ACL_ALL_RIGHTS_COLUMN;
	return aclmask(acldefault(location->type, location->owner), location->owner, location->owner,
				   ACLITEM_ALL_PRIV_BITS, ACLMASK_ALL);
}

static void add_item(AclLocation location, const AclItem *item)
{
	Relation catalog = table_open(location.catalog, RowExclusiveLock);
	ItemPointerData place = copy_row(&location)->t_self;
	Oid *old_roles = NULL;
	Oid *new_roles;
	int n_old;
	int n_new;
	HeapTuple row;
	Datum value;
	bool is_null;
	Acl *acl;

	/* VACUUM updates rows of pg_class and pg_database in place, under this lock. */
	LockTuple(catalog, &place, ExclusiveLock);
	AcceptInvalidationMessages();
	row = copy_row(&location);
	value = heap_getattr(row, location.column, RelationGetDescr(catalog), &is_null);
	acl = is_null ? acldefault(location.type, location.owner) : DatumGetAclP(value);
	n_old = is_null ? 0 : aclmembers(acl, &old_roles);
	/* Passing the grantor as the owner skips the check of its own grant option. */
	acl = aclupdate(acl, item, ACL_MODECHG_ADD, item->ai_grantor, DROP_RESTRICT);
	n_new = aclmembers(acl, &new_roles);
	row = heap_modify_tuple_by_cols(row, RelationGetDescr(catalog), 1, &location.column,
									&(Datum){PointerGetDatum(acl)}, &(bool){false});
	CatalogTupleUpdate(catalog, &row->t_self, row);
	UnlockTuple(catalog, &place, ExclusiveLock);
	updateAclDependencies(location.object.classId, location.object.objectId, location.object.objectSubId,
						  location.owner, n_old, old_roles, n_new, new_roles);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

static void add_privilege(AclLocation location, const GrantStmt *grant, Oid grantor, const char *name)
{
	const RoleSpec *grantee = linitial(grant->grantees);
	AclItem item = {.ai_grantee = grantee->roletype == ROLESPEC_PUBLIC ? ACL_ID_PUBLIC
																	   : get_rolespec_oid(grantee, false),
					.ai_grantor = grantor};
	AclMode mode = parse_privilege(&location, name);

	ACLITEM_SET_PRIVS_GOPTIONS(item, mode, grant->grant_option ? mode : ACL_NO_RIGHTS);
	add_item(location, &item);
}

static void store_privileges(GrantStmt *grant, Oid grantor)
{
	AclLocation location;
	ListCell *column;
	ListCell *cell;

	if (!IsA(grant, GrantStmt) || !grant->is_grant || grant->targtype != ACL_TARGET_OBJECT ||
		list_length(grant->objects) != 1 || list_length(grant->grantees) != 1)
		step_refuse_malformed();
	location = grant->objtype == OBJECT_PARAMETER_ACL ? locate_parameter(strVal(linitial(grant->objects)))
													  : locate_object(grant);
	if (grant->privileges == NIL)
		add_privilege(location, grant, grantor, NULL);
	foreach (cell, grant->privileges)
	{
		const AccessPriv *privilege = lfirst(cell);

		if (privilege->cols == NIL)
			add_privilege(location, grant, grantor, privilege->priv_name);
		foreach (column, privilege->cols)
			add_privilege(locate_column(&location, strVal(lfirst(column))), grant, grantor,
						  privilege->priv_name);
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
