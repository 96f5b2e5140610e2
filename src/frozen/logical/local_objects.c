/*
 * local_objects.c - what replay and snapshots may do to a node's own objects.
 *
 * The primary cannot know them.  A view that is in the way is dropped and logged, because a node that stops replay is of no use for
 * a failover.  A table is never dropped, because its rows exist nowhere else.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_publication_namespace.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_shdepend.h"
#include "miscadmin.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "frozen/logical/local_objects.h"
#include "frozen/logical/objects.h"

bool local_publications_are_saved = false;

/* ---------------------------------------------------------------- DROP ... CASCADE */

static void log_drop(const ObjectAddress *object, const List *definition)
{
	ereport(WARNING, (errmsg("paxoskv is dropping local %s", getObjectDescription(object, false)),
					  errdetail("It is in the way of a change to the replicated schemas, or of a snapshot."),
					  definition != NIL ? errhint("To create it again, use this query:\n%s",
												  (const char *) linitial(definition))
										: 0));
}

void local_objects_check_drop(Oid catalog, Oid object, int column)
{
	const ObjectAddress address = {catalog, object, column};
	char kind = catalog == RelationRelationId ? get_rel_relkind(object) : '\0';
	const ObjectAddress *whole;

	if (local_publications_are_saved &&
		(catalog == PublicationRelRelationId || catalog == PublicationNamespaceRelationId))
		return;
	/* protect_check_own_column() refuses to drop a column. */
	if (column != 0 || catalog == AuthMemRelationId || object_placement(catalog, object) != PLACED_LOCAL)
		return;
	if (kind == RELKIND_RELATION && get_rel_persistence(object) != RELPERSISTENCE_TEMP)
		ereport(ERROR, (errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
						errmsg("cannot drop %s along with a replicated object",
							   getObjectDescription(&address, false)),
						errdetail("It depends on a replicated object, and its rows exist only on this node."),
						errhint("Remove the dependency, or drop the table.")));
	whole = whole_of(catalog, object);
	/* A view is logged when its rule is dropped, because its query is gone afterwards. */
	if (whole != NULL && catalog == RewriteRelationId)
		log_drop(whole, catalog_query("SELECT pg_get_viewdef($1::oid)", psprintf("%u", whole->objectId)));
	else if (whole == NULL && kind != RELKIND_VIEW && kind != RELKIND_MATVIEW)
		log_drop(&address, NIL);
}

/* ---------------------------------------------------------------- DROP OWNED and REASSIGN OWNED */

/*
 * These statements find their objects in pg_shdepend, by the role's catalog and OID.  A hidden row has no catalog there, but is still
 * deleted with its object.
 */
#define HIDDEN InvalidOid

static bool is_spared(Form_pg_shdepend row, Spared spared)
{
	Placement placement;

	if ((row->dbid != MyDatabaseId && OidIsValid(row->dbid)) || row->classid == AuthMemRelationId)
		return false;
	placement = object_placement(row->classid, row->objid);
	if (placement == PLACED_BUILTIN)
		return row->objid >= FirstNormalObjectId && row->deptype != SHARED_DEPENDENCY_ACL;
	return placement == PLACED_LOCAL &&
		   spared >= (row->deptype == SHARED_DEPENDENCY_OWNER ? SPARE_LOCAL_OBJECTS : SPARE_LOCAL_PRIVILEGES);
}

static SysScanDesc scan_references(Relation catalog, Oid from, Oid role)
{
	ScanKeyData keys[2];

	ScanKeyInit(&keys[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(from));
	ScanKeyInit(&keys[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(role));
	return systable_beginscan(catalog, SharedDependReferenceIndexId, true, NULL, 2, keys);
}

bool role_owns_part_of_paxoskv(Oid role)
{
	Relation catalog = table_open(SharedDependRelationId, AccessShareLock);
	SysScanDesc scan = scan_references(catalog, AuthIdRelationId, role);
	bool found = false;
	HeapTuple tuple;

	while (!found && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_shdepend row = (Form_pg_shdepend) GETSTRUCT(tuple);

		found = row->deptype == SHARED_DEPENDENCY_OWNER && is_spared(row, SPARE_PAXOSKV);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

static void move_references(Oid role, Oid from, Oid to, Spared spared)
{
	Relation catalog = table_open(SharedDependRelationId, RowExclusiveLock);
	SysScanDesc scan = scan_references(catalog, from, role);
	HeapTuple tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		HeapTuple copy = heap_copytuple(tuple);
		Form_pg_shdepend row = (Form_pg_shdepend) GETSTRUCT(copy);

		row->refclassid = to;
		if (from == HIDDEN || is_spared(row, spared))
			CatalogTupleUpdate(catalog, &copy->t_self, copy);
	}
	systable_endscan(scan);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

void local_objects_hide(const List *roles, Spared spared)
{
	ListCell *cell;

	foreach (cell, roles)
		move_references(lfirst_oid(cell), AuthIdRelationId, HIDDEN, spared);
}

void local_objects_reveal(const List *roles)
{
	ListCell *cell;

	foreach (cell, roles)
		move_references(lfirst_oid(cell), HIDDEN, AuthIdRelationId, SPARE_LOCAL_PRIVILEGES);
}
