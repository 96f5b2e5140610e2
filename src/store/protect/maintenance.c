/*
 * maintenance.c - leaves the store's tables out of a VACUUM FULL or REINDEX DATABASE that the database's owner runs (W24).
 *
 * PostgreSQL lets that role rebuild tables on which it has no privilege.  Apply would wait for the rebuild, and before that for as long as
 * any reader kept it from getting its lock.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "store/catalog/system_catalogs.h"
#include "store/client/client.h"
#include "store/protect/protect.h"
#include "store/shared/settings.h"

/* VACUUM silently ignores an OID that belongs to no relation. */
#define NO_RELATION 1

static bool is_ordinary_owner(void)
{
	return !superuser() && client_in_store_database() &&
		   has_privs_of_role(GetUserId(), ROLE_PG_DATABASE_OWNER);
}

static bool is_skipped(Oid relation)
{
	return protect_is_protected(relation) && !compat_owns_relation(relation);
}

/* A top-level statement begins in its portal's memory context, so the list outlives its transactions. */
static List *other_tables(void)
{
	List *tables = NIL;
	ListCell *cell;

	foreach (cell,
			 catalog_query("SELECT oid FROM pg_class WHERE relkind IN ('r', 'm', 'p') AND NOT relisshared "
						   "AND NOT pg_is_other_temp_schema(relnamespace)",
						   NULL))
		if (!is_skipped(atooid(lfirst(cell))))
			tables = lappend_oid(tables, atooid(lfirst(cell)));
	return tables;
}

static bool is_on(const List *options, const char *name)
{
	bool result = false;
	ListCell *cell;

	foreach (cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			result = defGetBoolean(lfirst(cell));
	return result;
}

PlannedStmt *protect_omit_from_vacuum(PlannedStmt *plan)
{
	VacuumStmt *vacuum = (VacuumStmt *) plan->utilityStmt;
	List *kept;
	ListCell *cell;

	if (!IsA(vacuum, VacuumStmt) || !is_on(vacuum->options, "full") || !is_ordinary_owner())
		return plan;
	plan = copyObjectImpl(plan);
	vacuum = (VacuumStmt *) plan->utilityStmt;
	/* An empty list would mean all tables. */
	kept = list_make1(makeVacuumRelation(NULL, NO_RELATION, NIL));
	foreach (cell, vacuum->rels == NIL ? other_tables() : NIL)
		kept = lappend(kept, makeVacuumRelation(NULL, lfirst_oid(cell), NIL));
	foreach (cell, vacuum->rels)
	{
		RangeVar *name = lfirst_node(VacuumRelation, cell)->relation;

		if (is_skipped(RangeVarGetRelid(name, NoLock, true)))
			ereport(WARNING, (errmsg("skipping \"%s\" because only its owner can rebuild it", name->relname),
							  errdetail("That blocks all writes of keys.")));
		else
			kept = lappend(kept, lfirst(cell));
	}
	vacuum->rels = kept;
	return plan;
}

bool protect_reindex_database(const Node *command, bool is_top_level)
{
	const ReindexStmt *reindex = (const ReindexStmt *) command;
	ReindexParams parameters = {.options = REINDEXOPT_REPORT_PROGRESS | REINDEXOPT_MISSING_OK};
	List *tables;
	ListCell *cell;

	if (!IsA(command, ReindexStmt) || reindex->kind != REINDEX_OBJECT_DATABASE || !is_ordinary_owner() ||
		(reindex->name != NULL && strcmp(reindex->name, paxoskv_database) != 0))
		return false;
	foreach (cell, reindex->params)
	{
		const char *option = lfirst_node(DefElem, cell)->defname;

		if (strcmp(option, "verbose") != 0 && strcmp(option, "concurrently") != 0)
			ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
							errmsg("permission denied to use REINDEX option \"%s\" on the tables of paxoskv",
								   option),
							errhint("Use REINDEX SCHEMA or REINDEX TABLE.")));
	}
	/* Its locks do not conflict with writes. */
	if (is_on(reindex->params, "concurrently"))
		return false;
	PreventCommandDuringRecovery("REINDEX");
	PreventInTransactionBlock(is_top_level, "REINDEX DATABASE");
	parameters.options |= is_on(reindex->params, "verbose") ? REINDEXOPT_VERBOSE : 0;
	tables = other_tables();
	PopActiveSnapshot();
	CommitTransactionCommand();
	foreach (cell, tables)
	{
		Oid table = lfirst_oid(cell);

		StartTransactionCommand();
		PushActiveSnapshot(GetTransactionSnapshot());
		if ((COMPAT_REINDEXES_CATALOGS || !IsCatalogRelationOid(table)) &&
			get_rel_relkind(table) != RELKIND_PARTITIONED_TABLE)
			(void) compat_reindex_relation(table, REINDEX_REL_PROCESS_TOAST | REINDEX_REL_CHECK_CONSTRAINTS,
										   &parameters);
		PopActiveSnapshot();
		CommitTransactionCommand();
	}
	StartTransactionCommand();
	return true;
}
