/*
 * object_access.c - which changes of a protected table's definition are refused, by whatever command.
 *
 * The server reports each change while it is made, by OID, so that no name or way around can hide it; an error
 * takes it back.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_trigger.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "store/catalog/system_catalogs.h"
#include "store/client/client.h"
#include "store/protect/protect.h"

/* ---------------------------------------------------------------- what may be adjusted */

/* Of these the server's own behaviour on a table depends, and nothing that the rows say. */
static bool adjusts(const AlterTableCmd *command)
{
	ListCell *cell;

	switch (command->subtype)
	{
		case AT_SetRelOptions:
		case AT_ResetRelOptions:
			/* It would let dead rows pile up for a replication slot. */
			foreach (cell, castNode(List, command->def))
				if (strcmp(lfirst_node(DefElem, cell)->defname, "user_catalog_table") == 0)
					return false;
			return true;
		case AT_SetStatistics:
		case AT_SetOptions:
		case AT_ResetOptions:
		case AT_SetTableSpace:
		case AT_ClusterOn:
		case AT_DropCluster:
		case AT_ChangeOwner:
			return true;
		case AT_EnableTrigAll:
		case AT_DisableTrigAll:
		case AT_EnableTrigUser:
		case AT_DisableTrigUser:
			/* There are none, but pg_restore --disable-triggers and test frameworks say so all the same. */
			return !client_in_store_database();
		default:
			return false;
	}
}

bool protect_only_adjusts(const AlterTableStmt *alter)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
		if (!adjusts(lfirst_node(AlterTableCmd, cell)))
			return false;
	return true;
}

static Waiver waiver = {0};

static const char *adjusting_command(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_AlterTableStmt:
			return protect_only_adjusts((const AlterTableStmt *) command) ? "ALTER TABLE" : NULL;
		case T_AlterTableMoveAllStmt:
			return "ALTER TABLE ALL IN TABLESPACE";
		case T_ReassignOwnedStmt:
			return "REASSIGN OWNED";
		default:
			return NULL;
	}
}

Waiver protect_begin_waiver(PlannedStmt *statement, bool is_top_level)
{
	Waiver outer = waiver;

	waiver.drop = protect_drops_extension(statement->utilityStmt);
	waiver.adjusting = adjusting_command(statement->utilityStmt);
	waiver.in_block = waiver.adjusting != NULL && IsInTransactionBlock(is_top_level);
	return outer;
}

void protect_end_waiver(Waiver outer)
{
	waiver = outer;
}

/* These lock the table until their transaction ends: that must be at once, also in a client's pipeline. */
static void check_adjustment(Oid relation)
{
	if (waiver.in_block)
		protect_refuse_table_lock(relation, waiver.adjusting);
	MyXactFlags |= XACT_FLAGS_NEEDIMMEDIATECOMMIT;
}

/* ---------------------------------------------------------------- what is touched */

/* What of an object is a relation: the catalog's index over OIDs, its OID column, the relation's column. */
typedef struct OwningColumn
{
	Oid catalog;
	Oid index;
	AttrNumber oid_column;
	AttrNumber relation_column;
} OwningColumn;

static const OwningColumn owning_columns[] = {
	{TriggerRelationId, TriggerOidIndexId, Anum_pg_trigger_oid, Anum_pg_trigger_tgrelid},
	{RewriteRelationId, RewriteOidIndexId, Anum_pg_rewrite_oid, Anum_pg_rewrite_ev_class},
	{PolicyRelationId, PolicyOidIndexId, Anum_pg_policy_oid, Anum_pg_policy_polrelid},
	{ConstraintRelationId, ConstraintOidIndexId, Anum_pg_constraint_oid, Anum_pg_constraint_conrelid},
	{ConstraintRelationId, ConstraintOidIndexId, Anum_pg_constraint_oid, Anum_pg_constraint_confrelid},
};

/* The relation that a trigger, rule, policy or constraint belongs or refers to, also one made just now. */
static Oid owning_relation(const OwningColumn *column, Oid object)
{
	Relation catalog = table_open(column->catalog, AccessShareLock);
	Oid relation = InvalidOid;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;
	bool is_null;

	ScanKeyInit(&key, column->oid_column, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object));
	scan = systable_beginscan(catalog, column->index, true, SnapshotSelf, 1, &key);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple))
		relation = DatumGetObjectId(
			heap_getattr(tuple, column->relation_column, RelationGetDescr(catalog), &is_null));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return relation;
}

/*
 * Rewriting a table (VACUUM FULL, CLUSTER, REINDEX) alters and drops things too, but says that it does so for
 * the server's own ends.
 */
static bool is_internal(ObjectAccessType access, void *argument)
{
	if (argument == NULL)
		return false;
	switch (access)
	{
		case OAT_POST_CREATE:
			return ((ObjectAccessPostCreate *) argument)->is_internal;
		case OAT_POST_ALTER:
			return ((ObjectAccessPostAlter *) argument)->is_internal;
		case OAT_DROP:
			return (((ObjectAccessDrop *) argument)->dropflags & PERFORM_DELETION_INTERNAL) != 0;
		default:
			return false;
	}
}

static void check_relation(ObjectAccessType access, Oid relation, int column)
{
	if (!protect_is_protected(relation))
		return;
	if (access == OAT_POST_ALTER && waiver.adjusting != NULL)
	{
		if (protect_keeps_state(relation))
			check_adjustment(relation);
	}
	else if (access == OAT_DROP && column == 0) /* also of an index, which goes before its table */
		protect_refuse_drop(relation);
	else
		protect_refuse_definition(relation);
}

static void check_inheritance(Oid child, void *argument)
{
	Oid parent = argument ? ((ObjectAccessPostAlter *) argument)->auxiliary_id : InvalidOid;

	if (protect_is_protected(child))
		protect_refuse_definition(child);
	if (protect_is_protected(parent))
		protect_refuse_definition(parent);
}

/* A foreign key's triggers on the table it refers to are internal, and as unwanted. */
static void check_owned(ObjectAccessType access, Oid catalog, Oid object)
{
	for (size_t i = 0; i < lengthof(owning_columns); i++)
	{
		Oid relation;

		if (owning_columns[i].catalog != catalog)
			continue;
		relation = owning_relation(&owning_columns[i], object);
		if (protect_is_protected(relation) && access == OAT_DROP)
			protect_refuse_drop(relation);
		if (protect_is_protected(relation))
			protect_refuse_definition(relation);
	}
}

/*
 * An overload with default arguments would make every call of a backup function ambiguous, and so stop backups, archiving, and the
 * restore of any archive that contains it.  Older functions stay open to overloading, because released versions allowed it.
 */
static void check_function_name(Oid function)
{
	static const char *const reserved[] = {
		"paxos_backup",        "paxos_archive_read",  "paxos_archive_report", "paxos_archive_drop",
		"paxos_restore_begin", "paxos_restore_write", "paxos_restore_finish"};
	Relation catalog = table_open(ProcedureRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&key, Anum_pg_proc_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(function));
	scan = systable_beginscan(catalog, ProcedureOidIndexId, true, SnapshotSelf, 1, &key);
	tuple = systable_getnext(scan);
	for (int i = 0; HeapTupleIsValid(tuple) && i < (int) lengthof(reserved); i++)
	{
		Form_pg_proc row = (Form_pg_proc) GETSTRUCT(tuple);
		Oid extension;

		if (strcmp(NameStr(row->proname), reserved[i]) == 0 &&
			OidIsValid(extension = get_extension_oid(PAXOSKV_EXTENSION, true)) &&
			row->pronamespace == extension_schema(extension))
			ereport(ERROR, (errcode(ERRCODE_RESERVED_NAME),
							errmsg("function name \"%s\" is reserved in the schema of paxoskv", reserved[i]),
							errhint("Choose another name or schema.")));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

void protect_check_definition(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument)
{
	if (access == OAT_DROP && waiver.drop && catalog == RelationRelationId && client_in_store_database() &&
		object == store_find_relation("kv"))
		client_begin_drop();
	/* ALTER TABLE, which could drop a part of one, is refused before it runs. */
	if (access == OAT_DROP && (waiver.drop || !client_in_store_database()))
		return;
	if (catalog == ProcedureRelationId && access != OAT_DROP && !superuser())
		check_function_name(object);
	if (catalog == InheritsRelationId)
		check_inheritance(object, argument);
	else if (catalog != RelationRelationId)
		check_owned(access, catalog, object);
	else if (!is_internal(access, argument))
		check_relation(access, object, column);
}
