/*
 * protect.c - W17: nobody but apply defines anything in schema "replicated", and nothing locks rows there.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_namespace.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "frozen/multiwriter/protect.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "frozen/multiwriter/preempt.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/ddl_validate.h"
#include "frozen/rows/table.h"
#include "store/shared/settings.h"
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

pg_noreturn static void refuse_blocking(const char *what, const char *instead)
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

static void check_owner(Oid relation)
{
	if (OidIsValid(relation) && !may_define() && !ddl_is_executing() && OidIsValid(replicated_schema()) &&
		get_rel_namespace(relation) == replicated_schema())
		refuse_defining();
}

/* ---------------------------------------------------------------- rows and locks */

void protect_check_use(Oid relation, RelationUse use, const char *command)
{
	if (use == USE_ATTACH)
		check_owner(relation);
	else if (use == USE_REWRITE_IN_BLOCK)
		refuse_blocking(psprintf("%s in a transaction block", command),
						"Call it outside a transaction block.");
	else if (use == USE_READ || !replicated_is_table(relation))
		return;
	else if (use == USE_WRITE)
		preempt_register_table(relation);
	else if (use == USE_TRUNCATE)
		refuse_blocking(command, "Use DELETE, in batches if there are many rows.");
	else if (use == USE_LOCK_TABLE)
		refuse_blocking(command, "Remove the LOCK statement, and use SERIALIZABLE if necessary.");
	else
		refuse_blocking(
			"FOR UPDATE or FOR SHARE",
			"Remove the clause. COMMIT fails with 40001 if another transaction has changed the same rows "
			"or, under SERIALIZABLE, rows that this transaction has read.");
}

/* Whether the command comes to replicated tables; whoever rebuilds all of a database has no other name for them. */
static bool reindexes_replicated(const ReindexStmt *reindex)
{
	Oid relation = reindex->relation != NULL ? RangeVarGetRelid(reindex->relation, NoLock, true) : InvalidOid;

	if (OidIsValid(relation))
		return get_rel_namespace(relation) == replicated_schema();
	if (reindex->kind == REINDEX_OBJECT_SCHEMA && strcmp(reindex->name, REPLICATED_SCHEMA) != 0)
		return false;
	return (reindex->kind == REINDEX_OBJECT_SCHEMA || reindex->kind == REINDEX_OBJECT_DATABASE) &&
		   replicated_tables() != NIL;
}

void protect_check_reindex(const ReindexStmt *reindex)
{
	bool concurrently = false;
	ListCell *cell;

	foreach (cell, reindex->params)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "concurrently") == 0)
			concurrently = defGetBoolean(lfirst(cell));
	if (concurrently && OidIsValid(replicated_schema()) && reindexes_replicated(reindex))
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot use REINDEX CONCURRENTLY on multi-writer tables"),
			 errdetail("If interrupted, it would leave behind an index that the other nodes do not have."),
			 errhint("Use REINDEX without CONCURRENTLY, one node at a time; it blocks only that node. Other "
					 "schemas can be reindexed concurrently by name." PHYSICAL_MODE_HINT)));
}
