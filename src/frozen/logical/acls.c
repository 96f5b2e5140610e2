/*
 * acls.c - reads and changes single privileges in the catalogs.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_parameter_acl.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "frozen/logical/acls.h"
#include "frozen/logical/spool.h"

/* ---------------------------------------------------------------- changing */

/* Where the ACL of an object or a column is stored. */
typedef struct AclLocation
{
	Oid catalog;
	int cache;
	int column;
	ObjectType type; /* for acldefault() */
	Oid owner;
} AclLocation;

static HeapTuple copy_row(int cache, const ObjectAddress *object)
{
	HeapTuple row = SearchSysCacheCopy(cache, ObjectIdGetDatum(object->objectId),
									   Int16GetDatum((int16) object->objectSubId), 0, 0);

	if (row == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("the object of this grant does not exist")));
	return row;
}

static AclLocation locate(const ObjectAddress *object)
{
	Oid catalog = object->classId;
	ObjectType type;
	bool is_null;
	Oid owner;
	int cache;

	if (catalog == ParameterAclRelationId)
		return (AclLocation){catalog, PARAMETERACLOID, Anum_pg_parameter_acl_paracl, OBJECT_PARAMETER_ACL,
							 BOOTSTRAP_SUPERUSERID};
	cache = get_object_catcache_oid(catalog);
	owner = DatumGetObjectId(
		SysCacheGetAttr(cache, copy_row(cache, object), get_object_attnum_owner(catalog), &is_null));
	if (object->objectSubId != 0)
		return (AclLocation){AttributeRelationId, ATTNUM, Anum_pg_attribute_attacl, OBJECT_COLUMN, owner};
	type = get_object_type(catalog, object->objectId);
	if (catalog == RelationRelationId && type != OBJECT_SEQUENCE)
		type = OBJECT_TABLE;
	return (AclLocation){catalog, cache, get_object_attnum_acl(catalog), type, owner};
}

/* ALL is what an owner has by default. */
static AclItem make_item(const AclEntry *entry, const AclLocation *location)
{
	AclItem item = {.ai_grantee = entry->grantee, .ai_grantor = entry->grantor};
	Oid owner = location->owner;
	AclMode mode;

	if (entry->privilege != NULL)
	{
		Datum name = CStringGetTextDatum(entry->privilege);

		mode = DatumGetAclItemP(DirectFunctionCall4(makeaclitem, 0, 0, name, BoolGetDatum(false)))->ai_privs;
	}
	else if (location->type == OBJECT_COLUMN)
		mode = ACL_ALL_RIGHTS_COLUMN;
	else
		mode = aclmask(acldefault(location->type, owner), owner, owner, ACLITEM_ALL_PRIV_BITS, ACLMASK_ALL);
	ACLITEM_SET_PRIVS_GOPTIONS(item, mode, entry->is_grantable ? mode : ACL_NO_RIGHTS);
	return item;
}

static void change_acl(const AclEntry *entry, int change)
{
	const ObjectAddress *object = &entry->object;
	AclLocation location = locate(object);
	AclItem item = make_item(entry, &location);
	Relation catalog = table_open(location.catalog, RowExclusiveLock);
	ItemPointerData place = copy_row(location.cache, object)->t_self;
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
	row = copy_row(location.cache, object);
	value = heap_getattr(row, location.column, RelationGetDescr(catalog), &is_null);
	acl = is_null ? acldefault(location.type, location.owner) : DatumGetAclP(value);
	n_old = is_null ? 0 : aclmembers(acl, &old_roles);
	/* An owner needs no grant option and cannot lose it, so naming these roles as the owner skips the check and the cascade. */
	acl = aclupdate(acl, &item, change, change == ACL_MODECHG_ADD ? entry->grantor : entry->grantee,
					DROP_RESTRICT);
	n_new = aclmembers(acl, &new_roles);
	value = PointerGetDatum(acl);
	is_null = location.type == OBJECT_COLUMN && ACL_NUM(acl) == 0;
	row = heap_modify_tuple_by_cols(row, RelationGetDescr(catalog), 1, &location.column, &value, &is_null);
	CatalogTupleUpdate(catalog, &row->t_self, row);
	UnlockTuple(catalog, &place, ExclusiveLock);
	updateAclDependencies(object->classId, object->objectId, object->objectSubId, location.owner, n_old,
						  old_roles, n_new, new_roles);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

void acl_add(const AclEntry *entry)
{
	change_acl(entry, ACL_MODECHG_ADD);
}

void acl_remove(const AclEntry *entry)
{
	change_acl(entry, ACL_MODECHG_DEL);
}

/* ---------------------------------------------------------------- reading */

/*
 * The objects whose privileges may have changed, with their initial ones.  A copy could not bring back the privileges on tables' row types,
 * pseudo-types, multiranges and untrusted languages, so those are left out.  A null ACL means the default, which is the initial state too,
 * except for a column that has lost its last privilege.
 *
 * PostgreSQL does not record the initial privileges of information_schema.  We assume that PUBLIC could read all of its relations.  That
 * errs on the safe side for the few internal ones, where a GRANT SELECT to PUBLIC is not noticed.
 */
static const char objects_with_acls[] =
	"WITH all_objects (class, id, number, schema, name, what, kind, owner, acl) AS ("
	"  SELECT tableoid, oid, 0, pronamespace, NULL, 'ROUTINE', 'f', proowner, proacl FROM pg_proc"
	"  UNION ALL SELECT tableoid, oid, 0, relnamespace, NULL, 'TABLE',"
	"   CASE relkind WHEN 'S' THEN 's' ELSE 'r' END, relowner, relacl FROM pg_class"
	"  UNION ALL SELECT c.tableoid, oid, attnum, relnamespace, quote_ident(attname), 'TABLE', 'c', relowner,"
	"   coalesce(attacl, acldefault('c', relowner)) FROM pg_class AS c JOIN pg_attribute ON attrelid = oid"
	"   WHERE NOT attisdropped AND (attacl IS NOT NULL"
	"    OR (attrelid, attnum::int) IN (SELECT objoid, objsubid FROM pg_init_privs WHERE objsubid <> 0))"
	"  UNION ALL SELECT tableoid, oid, 0, oid, NULL, 'SCHEMA', 'n', nspowner, nspacl FROM pg_namespace"
	"  UNION ALL SELECT tableoid, oid, 0, typnamespace, NULL, 'TYPE', 'T', typowner, typacl FROM pg_type"
	"   WHERE typtype IN ('b', 'd', 'e', 'r') OR typrelid IN (SELECT oid FROM pg_class WHERE relkind = 'c')"
	"  UNION ALL SELECT tableoid, oid, 0, 0, NULL, 'LANGUAGE', 'l', lanowner, lanacl FROM pg_language"
	"   WHERE lanpltrusted AND (lanispl OR lanname = 'sql')"
	"  UNION ALL SELECT tableoid, oid, 0, 0, NULL, 'DATABASE', 'd', datdba, datacl FROM pg_database"
	"  UNION ALL SELECT tableoid, oid, 0, 0, NULL, 'PARAMETER', 'p', 10, paracl FROM pg_parameter_acl),"
	" objects AS (SELECT o.*, CASE WHEN kind IN ('n', 'r') AND " IN_INFORMATION_SCHEMA
	"   THEN ARRAY[makeaclitem(0, owner, CASE kind WHEN 'n' THEN 'USAGE' ELSE 'SELECT' END, false)]"
	"   ELSE coalesce(initprivs, acldefault(kind::\"char\", owner)) END AS initial"
	"  FROM all_objects AS o LEFT JOIN pg_init_privs ON (classoid, objoid, objsubid) = (class, id, number)"
	"  WHERE acl IS NOT NULL)";

/* A type gets its catalog name, because GRANT does not accept one such as "bigint".  A parameter's name can exceed one identifier's length. */
#define PRIVILEGE_ON_OBJECT                                                                                  \
	"format('%s%s ON %s %s', privilege_type, '(' || name || ')', what,"                                      \
	" (SELECT CASE kind WHEN 'p' THEN replace(quote_ident(identity), '.', '\".\"')"                          \
	" WHEN 'T' THEN concat(o.schema, '.', o.name) ELSE identity END"                                         \
	" FROM pg_identify_object(class, id, 0) AS o))"

/* The next two queries return one text per privilege, which find_entries() parses: these fields of an AclEntry, a comma, and its statement. */
#define ENTRY_FIELDS "concat_ws(' ', class, id, number, grantee, grantor, is_grantable::int, privilege_type)"

static const char granted_privileges[] =
	"SELECT " ENTRY_FIELDS " || format(',%sGRANT %s TO %s%s', nullif(grantor, owner), " PRIVILEGE_ON_OBJECT
	", " GRANTEE ", " GRANT_OPTION ") FROM objects, aclexplode(acl) AS a";

static const char initial_privileges[] =
	"SELECT " ENTRY_FIELDS " || format(',REVOKE %s FROM %s', " PRIVILEGE_ON_OBJECT ", " GRANTEE ")"
	" FROM objects, aclexplode(initial) AS a";

/* These take the current owner for the grantor of the initial privileges, because before PostgreSQL 17, REASSIGN OWNED does not update those. */
#define IS_REVOKED                                                                                           \
	"grantee NOT IN (owner, grantor) AND NOT acl @> makeaclitem(grantee, owner, privilege_type, false)"
#define IS_ADDED                                                                                             \
	"grantor <> owner OR grantee <> owner AND (grantee, privilege_type) NOT IN"                              \
	" (SELECT i.grantee, i.privilege_type FROM aclexplode(initial) AS i)"

static List *find_entries(const char *query, const char *change, const char *condition, const char *argument)
{
	List *rows = catalog_query(
		psprintf("%s %s WHERE (%s) AND (%s)", objects_with_acls, query, change, condition), argument);
	ListCell *cell;

	foreach (cell, rows)
	{
		char *field = lfirst(cell);
		AclEntry *entry = palloc(sizeof(*entry));

		entry->object.classId = (Oid) strtoul(field, &field, 10);
		entry->object.objectId = (Oid) strtoul(field, &field, 10);
		entry->object.objectSubId = (int32) strtol(field, &field, 10);
		entry->grantee = (Oid) strtoul(field, &field, 10);
		entry->grantor = (Oid) strtoul(field, &field, 10);
		entry->is_grantable = strtoul(field, &field, 10) != 0;
		entry->statement = field + 1;
		entry->privilege = strsep(&entry->statement, ",");
		lfirst(cell) = entry;
	}
	return rows;
}

List *acls_find_added(const char *condition, const char *argument)
{
	return find_entries(granted_privileges, IS_ADDED, condition, argument);
}

/*
 * Besides the added privileges, two kinds need a GRANT.  One is an initial privilege that has gained the grant option.  The other is
 * what a role has because it became the owner of a built-in object, since that change of owner is not replicated.
 *
 * The REVOKEs come first, because revoking a privilege on a table also revokes it on the table's columns.
 */
List *acls_find_changed(const char *condition)
{
	const char *is_needed =
		psprintf(IS_ADDED " OR CASE grantee WHEN owner THEN owner <> %d AND id < %d ELSE is_grantable END",
				 BOOTSTRAP_SUPERUSERID, FirstNormalObjectId);

	return list_concat(find_entries(initial_privileges, IS_REVOKED, condition, NULL),
					   find_entries(granted_privileges, is_needed, condition, NULL));
}
