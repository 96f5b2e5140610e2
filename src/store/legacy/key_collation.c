/*
 * key_collation.c - changes the collation of keys in the update from extension 0.7.0.
 *
 * ALTER COLUMN would fail if any view had one of these columns.  But nothing may keep the former collation either: its dump would be read
 * with the new one, and pg_upgrade would then keep indexes in the wrong order.  So views are parsed again, and other objects are refused.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_rewrite.h"
#include "commands/policy.h"
#include "commands/tablecmds.h"
#include "commands/view.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "parser/analyze.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "store/catalog/store_tables.h"
#include "store/legacy/key_collation.h"

/* Returns the view that the object defines, or InvalidOid.  Another session's temporary view cannot be read. */
static Oid view_of(const ObjectAddress *object)
{
	Relation rules;
	HeapTuple rule;
	Oid view;

	if (object->classId != RewriteRelationId)
		return InvalidOid;
	rules = table_open(RewriteRelationId, AccessShareLock);
	rule = get_catalog_object_by_oid(rules, Anum_pg_rewrite_oid, object->objectId);
	view = ((Form_pg_rewrite) GETSTRUCT(rule))->ev_class;
	table_close(rules, AccessShareLock);
	return ((Form_pg_rewrite) GETSTRUCT(rule))->ev_type == '0' + CMD_SELECT &&
				   get_rel_relkind(view) == RELKIND_VIEW && get_rel_persistence(view) != RELPERSISTENCE_TEMP
			   ? view
			   : InvalidOid;
}

/* The script sees to the table's own index and policy.  The row filter of a publication stores nothing. */
static bool needs_no_change(Oid relation, const FormData_pg_depend *dependency)
{
	return relation == store_relation_id("kv") &&
		   (dependency->classid == PublicationRelRelationId || dependency->deptype == DEPENDENCY_AUTO ||
			dependency->objid == get_relation_policy_oid(relation, "key_privileges", false));
}

/* Appends the views that use the column, unless they are in the list. */
static List *add_dependent_views(List *views, Oid relation, AttrNumber column)
{
	Relation dependencies = table_open(DependRelationId, AccessShareLock);
	ScanKeyData keys[3];
	SysScanDesc scan;
	HeapTuple row;

	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, RelationRelationId);
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, relation);
	ScanKeyInit(&keys[2], Anum_pg_depend_refobjsubid, BTEqualStrategyNumber, F_INT4EQ, Int32GetDatum(column));
	scan = systable_beginscan(dependencies, DependReferenceIndexId, true, NULL, lengthof(keys), keys);
	while ((row = systable_getnext(scan)) != NULL)
	{
		const FormData_pg_depend *dependency = (Form_pg_depend) GETSTRUCT(row);
		ObjectAddress object = {dependency->classid, dependency->objid, dependency->objsubid};
		Oid view = view_of(&object);

		if (OidIsValid(view))
			views = list_append_unique_oid(views, view);
		else if (!needs_no_change(relation, dependency))
			ereport(ERROR,
					(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
					 errmsg("cannot change the collation of keys because another object depends on it"),
					 errdetail(
						 "%s depends on %s.", getObjectDescription(&object, false),
						 getObjectDescription(&(ObjectAddress){RelationRelationId, relation, column}, false)),
					 errhint("Drop that object, update the extension, and create the object again, all in "
							 "one transaction.")));
	}
	systable_endscan(scan);
	table_close(dependencies, AccessShareLock);
	return views;
}

/* If that changes the column, it appends the views that have to be parsed again. */
static List *set_collation(List *views, Oid relation, AttrNumber column, Oid collation)
{
	HeapTuple row = SearchSysCacheCopyAttNum(relation, column);
	Form_pg_attribute attribute = (Form_pg_attribute) GETSTRUCT(row);
	Relation attributes;

	if (attribute->attcollation == collation)
		return views;
	if (!OidIsValid(collation))
		ereport(ERROR, (errcode(ERRCODE_INDETERMINATE_COLLATION),
						errmsg("could not determine which collation to use for view column \"%s\"",
							   NameStr(attribute->attname)),
						errhint("Add a COLLATE clause to the view, and update the extension again.")));
	find_composite_type_dependencies(get_rel_type_id(relation), NULL, get_rel_name(relation));
	attribute->attcollation = collation;
	attributes = table_open(AttributeRelationId, RowExclusiveLock);
	CatalogTupleUpdate(attributes, &row->t_self, row);
	table_close(attributes, RowExclusiveLock);
	CommandCounterIncrement();
	return add_dependent_views(views, relation, column);
}

/* Reading a constant can run the check of a domain, which must not have a superuser's privileges. */
static Query *parse_as_owner(Oid view)
{
	Relation relation = table_open(view, AccessExclusiveLock);
	Oid owner = relation->rd_rel->relowner;
	int settings = NewGUCNestLevel();
	const char *sql;
	Query *query;
	int context;
	Oid user;

	table_close(relation, NoLock);
	GetUserIdAndSecContext(&user, &context);
	SetUserIdAndSecContext(owner, context | SECURITY_RESTRICTED_OPERATION);
	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	sql = TextDatumGetCString(DirectFunctionCall1(pg_get_viewdef, view));
	query = parse_analyze_fixedparams(linitial(pg_parse_query(sql)), sql, NULL, 0, NULL);
	AtEOXact_GUC(false, settings);
	SetUserIdAndSecContext(user, context);
	return query;
}

static void name_view(void *name)
{
	errcontext("changing the collation of keys in view %s", (const char *) name);
}

static List *update_view(List *views, Oid view)
{
	ErrorContextCallback callback = {error_context_stack, name_view,
									 getObjectIdentity(&(ObjectAddress){RelationRelationId, view, 0}, false)};
	Query *query;
	ListCell *cell;

	error_context_stack = &callback;
	query = parse_as_owner(view);
	foreach (cell, query->targetList)
	{
		const TargetEntry *column = lfirst(cell);

		if (!column->resjunk)
			views = set_collation(views, view, column->resno, exprCollation((Node *) column->expr));
	}
	StoreViewQuery(view, query, true);
	CommandCounterIncrement();
	error_context_stack = callback.previous;
	return views;
}

void key_collation_update(void)
{
	List *views = NIL;

	for (AttrNumber column = KV_PARTITION; column <= KV_KEY; column++)
	{
		views = set_collation(views, store_relation_id("kv"), column, C_COLLATION_OID);
		views = set_collation(views, store_relation_id("key_value"), column, C_COLLATION_OID);
	}
	while (views != NIL)
	{
		Oid view = linitial_oid(views);

		views = update_view(list_delete_first(views), view);
	}
}
