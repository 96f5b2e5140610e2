/*
 * protect.c - which tables are protected, and the errors for touching them.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "parser/parsetree.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "store/catalog/store_tables.h"
#include "store/catalog/system_catalogs.h"
#include "store/client/client.h"
#include "store/client/request.h"
#include "store/protect/protect.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

/* The table that keeps its long values in that relation; InvalidOid: none. */
static Oid toasted_table(Oid toast)
{
	ListCell *cell;

	foreach (cell, dependencies_of(RelationRelationId, toast))
	{
		const Dependency *dependency = lfirst(cell);

		if (dependency->type == DEPENDENCY_INTERNAL && dependency->object.classId == RelationRelationId)
			return dependency->object.objectId;
	}
	return InvalidOid;
}

/*
 * The table that an index or a TOAST relation belongs to, the relation itself otherwise; InvalidOid where it
 * is not, or no longer, visible.
 */
static Oid table_of(Oid relation)
{
	char kind = get_rel_relkind(relation);

	if (kind == RELKIND_INDEX)
	{
		relation = IndexGetRelation(relation, true);
		kind = OidIsValid(relation) ? get_rel_relkind(relation) : '\0';
	}
	if (kind == RELKIND_TOASTVALUE)
		return toasted_table(relation);
	return kind == RELKIND_RELATION ? relation : InvalidOid;
}

bool protect_is_protected(Oid relation)
{
	Oid schema;
	Oid home;
	Oid table;
	Oid extension;

	/* Cheap tests first: this runs for each result relation of every statement of the server. */
	if (!OidIsValid(relation) || am_state_writer())
		return false;
	schema = get_namespace_oid(PAXOSKV_SCHEMA, true);
	home = OidIsValid(schema) ? get_rel_namespace(relation) : InvalidOid;
	if (!OidIsValid(home) || (home != schema && home != PG_TOAST_NAMESPACE))
		return false;
	table = table_of(relation);
	if (!OidIsValid(table) || get_rel_namespace(table) != schema)
		return false;
	extension = getExtensionOfObject(RelationRelationId, table);
	if (!OidIsValid(extension) || extension != get_extension_oid(PAXOSKV_EXTENSION, true))
		return false;
	return !(creating_extension && CurrentExtensionObject == extension);
}

bool protect_store_has_state(void)
{
	Relation table = store_open_table("state");
	SysScanDesc scan = systable_beginscan(table, InvalidOid, false, NULL, 0, NULL);
	bool found = HeapTupleIsValid(systable_getnext(scan));

	systable_endscan(scan);
	table_close(table, AccessShareLock);
	return found;
}

bool protect_keeps_state(Oid relation)
{
	return protect_is_protected(relation) && (client_in_store_database() || protect_store_has_state());
}

List *protect_tables(void)
{
	List *tables = NIL;
	ListCell *cell;

	foreach (cell, relations_of_schema(get_namespace_oid(PAXOSKV_SCHEMA, true), RELKIND_RELATION))
		if (protect_is_protected(lfirst_oid(cell)))
			tables = lappend_oid(tables, lfirst_oid(cell));
	return tables;
}

/* ---------------------------------------------------------------- errors */

#define WHY_PROTECTED "Its contents are derived from the replicated log and must be the same on all nodes."

/* For whoever did not mean this table, but all of them. */
#define LEAVE_OUT                                                                                            \
	" Tools that process all tables should skip schema " PAXOSKV_SCHEMA                                      \
	" (pg_repack: --exclude-extension=" PAXOSKV_EXTENSION ")."

static char *table_name(Oid relation)
{
	Oid table = table_of(relation);

	return get_rel_name(OidIsValid(table) ? table : relation);
}

void protect_refuse_rows(Oid relation)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
		 errmsg("cannot change rows of table \"%s.%s\"", PAXOSKV_SCHEMA, table_name(relation)),
		 errdetail(WHY_PROTECTED),
		 client_in_store_database()
			 ? errhint("Use paxos_put(), paxos_batch(), paxos_delete(), paxos_clear() or paxos_clear_all().")
			 : errhint("This database is a copy of the store's database. Copy the rows into a table of your "
					   "own, or drop the extension here.")));
}

void protect_refuse_copy(Oid relation)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("cannot change rows of table \"%s.%s\"", PAXOSKV_SCHEMA, table_name(relation)),
			 errdetail("A superuser can load a dump only before the server's cluster has formed. This server "
					   "already belongs to a cluster, or has agreed to form one."),
			 errhint("Restore the dump on each server of a new cluster before it forms, or copy its rows "
					 "into a table of "
					 "your own and write them with paxos_batch().")));
}

void protect_refuse_row_locks(Oid relation)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("cannot lock rows of table \"%s.%s\"", PAXOSKV_SCHEMA, table_name(relation)),
			 errdetail("Row locks would block the apply worker, and with it every write on this node."),
			 errhint("Remove FOR UPDATE or FOR SHARE. Foreign keys cannot reference this table.")));
}

void protect_refuse_definition(Oid relation)
{
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					errmsg("cannot change table \"%s.%s\"", PAXOSKV_SCHEMA, table_name(relation)),
					errdetail(WHY_PROTECTED),
					errhint("Create a table or view of your own instead. Only ALTER EXTENSION ... UPDATE can "
							"change this table." LEAVE_OUT)));
}

void protect_refuse_drop(Oid relation)
{
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					errmsg("cannot drop table \"%s.%s\"", PAXOSKV_SCHEMA, table_name(relation)),
					errdetail("The apply worker stores replicated data in it."),
					errhint("Use DROP EXTENSION %s, once this server is no longer a member of a cluster.",
							PAXOSKV_EXTENSION)));
}

void protect_refuse_table_lock(Oid relation, const char *command)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
		 errmsg("cannot run %s on table \"%s.%s\" here", command, PAXOSKV_SCHEMA, table_name(relation)),
		 errdetail("The lock would block the apply worker until this transaction ends, so a write in the "
				   "transaction would deadlock."),
		 strncmp(command, "LOCK", 4) == 0
			 ? errhint("LOCK TABLE up to SHARE UPDATE EXCLUSIVE MODE is allowed." LEAVE_OUT)
			 : errhint(
				   "Run it as a separate statement, outside any transaction block or function." LEAVE_OUT)));
}

/* ---------------------------------------------------------------- plans */

static bool is_being_restored(void)
{
	return paxos_shared != NULL && pg_atomic_read_u32(&paxos_shared->backup.lacks_state) != 0 &&
		   MyBackendType == B_BACKEND && client_in_store_database();
}

/* C10: a removed node's rows never get newer.  The monitoring views read keys too. */
static bool is_closed_by_removal(void)
{
	return paxos_shared != NULL && pg_atomic_read_u32(&paxos_shared->admission) == ADMIT_REMOVED &&
		   paxoskv_read_consistency != READ_LOCAL && MyBackendType == B_BACKEND &&
		   client_in_store_database() && !has_privs_of_role(GetOuterUserId(), ROLE_PG_MONITOR);
}

void protect_check_read(Oid relation)
{
	if (!OidIsValid(relation))
		return;
	if (is_being_restored() && relation == store_find_relation("kv"))
		request_check_not_restoring();
	if (is_closed_by_removal() && relation == store_find_relation("kv"))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot read table \"%s\" on a node that was removed from the cluster",
							   get_rel_name(relation)),
						errhint("Connect to another node, or set paxoskv.read_consistency to \"local\" to "
								"read stale data.")));
}

void protect_check_reads(const PlannedStmt *plan)
{
	ListCell *cell;

	if (is_being_restored() || is_closed_by_removal())
		foreach (cell, plan->rtable)
			protect_check_read(lfirst_node(RangeTblEntry, cell)->relid);
}

void protect_check_plan(const PlannedStmt *plan)
{
	ListCell *cell;

	/* Children of an inheritance tree and targets of data-modifying WITH are among the result relations. */
	foreach (cell, plan->resultRelations)
	{
		Oid relation = rt_fetch(lfirst_int(cell), plan->rtable)->relid;

		if (protect_keeps_state(relation))
			protect_refuse_rows(relation);
	}
	foreach (cell, plan->rowMarks)
	{
		PlanRowMark *mark = lfirst(cell);
		Oid relation = rt_fetch(mark->rti, plan->rtable)->relid;

		if (RowMarkRequiresRowShareLock(mark->markType) && protect_keeps_state(relation))
			protect_refuse_row_locks(relation);
	}
}
