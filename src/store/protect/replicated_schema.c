/*
 * replicated_schema.c - W17: nobody but apply defines anything in schema "replicated", and nothing locks rows there.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "engines/multiwriter/ddl_execute.h"
#include "engines/multiwriter/ddl_validate.h"
#include "engines/logical/objects.h"
#include "store/protect/protect.h"
#include "engines/rows/table.h"
#include "store/shared/settings.h"
#include "store/shared/snapshot.h"
#include "store/shared/workers.h"

/* ---------------------------------------------------------------- errors */

static const char *how_to_define(void)
{
	if (creating_extension)
		return "Extensions are not replicated. Add SCHEMA public to CREATE EXTENSION.";
	/* A client's own statement would have been replicated if it were of a kind that can be. */
	if (paxoskv_replicate_definitions && statement_nesting <= 1)
		return "Create it in another schema, on each node that needs it. " WHAT_CAN_BE_DEFINED;
	if (paxoskv_replicate_definitions)
		return "Run it as a top-level statement, not from a function, or use paxos_define().";
	return "Use paxos_define(), or SET paxoskv.replicate_definitions = on.";
}

pg_noreturn static void refuse_defining(void)
{
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					errmsg("cannot run DDL in schema \"%s\" on one node only", REPLICATED_SCHEMA),
					errdetail("The schema must be the same on all nodes."), errhint("%s", how_to_define())));
}

pg_noreturn static void refuse_outside(void)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("paxos_define() cannot change objects outside schema \"%s\"", REPLICATED_SCHEMA),
					errdetail("Only that schema is replicated."),
					errhint("Unqualified names refer to that schema. Dependent objects in other schemas, "
							"such as views, must first be dropped on each node.")));
}

void protect_refuse_replicated(const char *what, const char *instead)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("cannot use %s on multi-writer tables", what),
			 errdetail("It would affect only this node, and would block its apply worker."),
			 errhint("%s", instead)));
}

/* ---------------------------------------------------------------- definitions */

/* With SnapshotSelf as the running command has made it, with NULL as it was before.  InvalidOid: it is in none. */
static Oid schema_of(Oid catalog, Oid object, Snapshot snapshot)
{
	AttrNumber column =
		is_objectclass_supported(catalog) ? get_object_attnum_namespace(catalog) : InvalidAttrNumber;
	Oid schema = InvalidOid;
	Relation relation;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;
	bool is_null;

	if (column == InvalidAttrNumber)
		return InvalidOid;
	relation = table_open(catalog, AccessShareLock);
	ScanKeyInit(&key, get_object_attnum_oid(catalog), BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(object));
	scan = systable_beginscan(relation, get_object_oid_index(catalog), true, snapshot, 1, &key);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple))
		schema = DatumGetObjectId(heap_getattr(tuple, column, RelationGetDescr(relation), &is_null));
	systable_endscan(scan);
	table_close(relation, AccessShareLock);
	return schema;
}

static bool may_define(void)
{
	return am_state_writer() || !client_in_store_database() ||
		   (creating_extension && CurrentExtensionObject == get_extension_oid(PAXOSKV_EXTENSION, true));
}

void protect_check_replicated(Oid catalog, Oid object)
{
	Oid schema;

	if (may_define() || !OidIsValid(replicated_schema()))
		return;
	if (catalog == NamespaceRelationId && object == replicated_schema())
		refuse_defining();
	schema = schema_of(catalog, object, SnapshotSelf);
	if (!OidIsValid(schema))
		return;
	/* SET SCHEMA has taken it out */
	if (schema != replicated_schema() && schema_of(catalog, object, NULL) == replicated_schema())
		refuse_defining();
	if (schema == replicated_schema() && !ddl_is_executing())
		refuse_defining();
	if (schema != replicated_schema() && schema != PG_TOAST_NAMESPACE && ddl_is_executing())
		refuse_outside();
}

void protect_check_replicated_owner(Oid relation)
{
	if (OidIsValid(relation) && !may_define() && !ddl_is_executing() && OidIsValid(replicated_schema()) &&
		get_rel_namespace(relation) == replicated_schema())
		refuse_defining();
}

void protect_check_own_column(Oid table, int column)
{
	const ObjectAddress address = {.classId = RelationRelationId, .objectId = table, .objectSubId = column};

	if (worker_kind != WORKER_OTHER && get_rel_namespace(table) != replicated_schema() &&
		!relation_is_replicated(table) && get_rel_persistence(table) != RELPERSISTENCE_TEMP)
		ereport(
			ERROR,
			(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
			 errmsg("cannot drop %s along with a replicated object", getObjectDescription(&address, false)),
			 errdetail("It depends on a replicated object, and its values exist only on this node."),
			 errhint("Change the column's type, or drop the column.")));
}
