/*
 * key_collation.c - changes the collation of keys in the update from extension 0.7.0.
 *
 * ALTER COLUMN would fail if any view had one of these columns.  But nothing may keep the former collation either: its dump would be read
 * with the new one, and pg_upgrade would then keep indexes in the wrong order.  So plain views are parsed again, and other objects are refused.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_type.h"
#include "commands/policy.h"
#include "commands/view.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "parser/analyze.h"
#include "rewrite/rewriteSupport.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg_compat.h"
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

/* Returns copies of the rows of pg_depend in which the object is the referenced one, or else the dependent one. */
static List *find_dependencies(const ObjectAddress *object, bool is_referenced)
{
	Relation table = table_open(DependRelationId, AccessShareLock);
	AttrNumber first = is_referenced ? Anum_pg_depend_refclassid : Anum_pg_depend_classid;
	List *rows = NIL;
	ScanKeyData keys[3];
	SysScanDesc scan;
	HeapTuple row;

	ScanKeyInit(&keys[0], first, BTEqualStrategyNumber, F_OIDEQ, object->classId);
	ScanKeyInit(&keys[1], first + 1, BTEqualStrategyNumber, F_OIDEQ, object->objectId);
	ScanKeyInit(&keys[2], first + 2, BTEqualStrategyNumber, F_INT4EQ, Int32GetDatum(object->objectSubId));
	scan = systable_beginscan(table, is_referenced ? DependReferenceIndexId : DependDependerIndexId, true,
							  NULL, lengthof(keys), keys);
	while ((row = systable_getnext(scan)) != NULL)
		rows = lappend(rows, GETSTRUCT(heap_copytuple(row)));
	systable_endscan(scan);
	table_close(table, AccessShareLock);
	return rows;
}

pg_noreturn static void refuse(const ObjectAddress *object)
{
	ereport(ERROR, (errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
					errmsg("cannot change the collation of keys because %s depends on it",
						   getObjectDescription(object, false)),
					errhint("Drop that object, update the extension, and create the object again.")));
}

/* Appends the views that use the column, unless they are in the list. */
static List *add_dependent_views(List *views, Oid relation, AttrNumber column)
{
	ListCell *cell;

	foreach (cell, find_dependencies(&(ObjectAddress){RelationRelationId, relation, column}, true))
	{
		const FormData_pg_depend *dependency = lfirst(cell);
		ObjectAddress object = {dependency->classid, dependency->objid, dependency->objsubid};
		Oid view = view_of(&object);

		if (OidIsValid(view))
			views = list_append_unique_oid(views, view);
		else if (!needs_no_change(relation, dependency))
			refuse(&object);
	}
	return views;
}

/* A column can hold such rows, also within other types, as long as no index, constraint or partitioning relies on their order. */
static void check_stored_rows(Oid type)
{
	ListCell *cell;
	ListCell *user;

	check_stack_depth();
	foreach (cell, find_dependencies(&(ObjectAddress){TypeRelationId, type, 0}, true))
	{
		const FormData_pg_depend *dependency = lfirst(cell);
		ObjectAddress object = {dependency->classid, dependency->objid, dependency->objsubid};

		if (object.classId == TypeRelationId)
			check_stored_rows(object.objectId);
		if (object.classId != RelationRelationId || dependency->deptype != DEPENDENCY_NORMAL)
			continue;
		/* A relation that depends on the type as a whole is a typed table, or an index on an expression. */
		if (object.objectSubId == 0 || get_rel_relkind(object.objectId) == RELKIND_PARTITIONED_TABLE)
			refuse(&object);
		foreach (user, find_dependencies(&object, true))
		{
			dependency = lfirst(user);
			if (dependency->classid != RewriteRelationId && dependency->classid != AttrDefaultRelationId)
				refuse(&(ObjectAddress){dependency->classid, dependency->objid, dependency->objsubid});
		}
		check_stored_rows(get_rel_type_id(object.objectId));
	}
}

/* If that changes the column, it appends the views that have to be parsed again. */
static List *set_collation(List *views, Oid relation, AttrNumber column, Oid collation)
{
	HeapTuple row = SearchSysCacheCopyAttNum(relation, column);
	Form_pg_attribute attribute = (Form_pg_attribute) GETSTRUCT(row);
	Relation attributes;

	if (attribute->attcollation == collation)
		return views;
	check_stored_rows(get_rel_type_id(relation));
	attribute->attcollation = collation;
	attributes = table_open(AttributeRelationId, RowExclusiveLock);
	CatalogTupleUpdate(attributes, &row->t_self, row);
	table_close(attributes, RowExclusiveLock);
	CommandCounterIncrement();
	return add_dependent_views(views, relation, column);
}

/*
 * Parsing a constant of a user's type could run the user's code as a superuser, and a third collation could conflict with "C" anywhere in
 * the query.  The text of USING, CASE and IS DISTINCT FROM cannot name an operator's schema, so it could resolve to another operator.
 * Built-in objects are pinned, so nothing depends on them.
 */
static bool is_safe_to_parse(const FormData_pg_depend *used)
{
	Oid collation = InvalidOid;
	int32 modifier;
	Oid type;

	if (used->refclassid == TypeRelationId)
		return used->refobjid == get_rel_type_id(store_relation_id("key_value"));
	if (used->refclassid != RelationRelationId)
		return used->refclassid == ProcedureRelationId || used->refclassid == ConstraintRelationId;
	if (used->refobjsubid > 0)
		get_atttypetypmodcoll(used->refobjid, (AttrNumber) used->refobjsubid, &type, &modifier, &collation);
	return !OidIsValid(collation) || IsPinnedObject(CollationRelationId, collation);
}

/* The caller has fixed the settings on which the text of constants depends. */
static Query *parse_again(Oid view)
{
	ObjectAddress rule = {RewriteRelationId, get_rewrite_oid(view, ViewSelectRuleName, false), 0};
	const char *sql;
	ListCell *cell;

	LockRelationOid(view, AccessExclusiveLock);
	foreach (cell, find_dependencies(&rule, false))
		if (!is_safe_to_parse(lfirst(cell)))
			refuse(&rule);
	sql = TextDatumGetCString(DirectFunctionCall1(pg_get_viewdef, view));
	return parse_analyze_fixedparams(linitial(pg_parse_query(sql)), sql, NULL, 0, NULL);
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
	query = parse_again(view);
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
	Oid schema = get_namespace_oid(PAXOSKV_SCHEMA, false);
	List *views = NIL;
	ListCell *cell;

	/* LOCK TABLE would also lock the catalogs that the views read. */
	foreach (cell, list_concat(relations_of_schema(schema, RELKIND_VIEW),
							   relations_of_schema(schema, RELKIND_RELATION)))
		LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
	for (int column = KV_PARTITION; column <= KV_KEY; column++)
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
