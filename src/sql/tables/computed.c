/*
 * computed.c - whether nodes that compute an expression by themselves come to the same.
 *
 * IMMUTABLE is only a promise, and a body in quotes may name what one node has.  So a function counts only where its body is an
 * expression that was parsed when it was defined: that is looked into like the rest.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "sql/tables/computed.h"
#include "sql/tables/locale.h"
#include "sql/tables/refusal.h"

/* What an expression comes to. */
typedef struct Reach
{
	const char *where;
	List *expressions; /* itself, bodies of functions, conditions of domains */
	List *functions;
} Reach;

static void add_expression(Reach *reach, Node *expression);

/* NULL: the function has none in that column. */
static Node *tree_of(HeapTuple function, AttrNumber column)
{
	bool is_null;
	Datum stored = SysCacheGetAttr(PROCOID, function, column, &is_null);

	return is_null ? NULL : stringToNode(TextDatumGetCString(stored));
}

/* With the defaults of its parameters, which a call does not show.  NULL: it is no expression that can be looked into. */
static Node *body_of(Oid id)
{
	HeapTuple function = SearchSysCacheCopy1(PROCOID, ObjectIdGetDatum(id));
	const Query *body;

	if (!HeapTupleIsValid(function))
		elog(ERROR, "cache lookup failed for function %u", id);
	body = (const Query *) tree_of(function, Anum_pg_proc_prosqlbody);
	if (body == NULL || !IsA(body, Query) || body->hasSubLinks ||
		!heap_attisnull(function, Anum_pg_proc_proconfig, NULL))
		return NULL;
	return (Node *) list_make2(body->targetList, tree_of(function, Anum_pg_proc_proargdefaults));
}

static bool add_function(Oid function, void *argument)
{
	Reach *reach = argument;
	Node *body;

	if (function < FirstNormalObjectId)
		return false;
	body = body_of(function);
	if (body == NULL || contain_mutable_functions(body))
		refusal_raise(
			psprintf("%s that calls function \"%s\"", reach->where, get_func_name(function)),
			"Each node runs it, and its body could use what only one has, or depend on time, session or "
			"chance.",
			"Write it as CREATE FUNCTION ... IMMUTABLE RETURN expression, with no subquery and no SET, "
			"and use only immutable functions and casts in it.");
	reach->functions = list_append_unique_oid(reach->functions, function);
	add_expression(reach, body);
	return false;
}

/* The CHECKs of a domain as they were written: the type cache has calls with constant arguments folded away. */
static List *conditions_of(Oid domain)
{
	Relation catalog = table_open(ConstraintRelationId, AccessShareLock);
	List *conditions = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&key, Anum_pg_constraint_contypid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(domain));
	scan = systable_beginscan(catalog, ConstraintTypidIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool is_null;
		Datum condition = heap_getattr(tuple, Anum_pg_constraint_conbin, RelationGetDescr(catalog), &is_null);

		if (!is_null)
			conditions = lappend(conditions, stringToNode(TextDatumGetCString(condition)));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return conditions;
}

/* With the domains that it is made of; nothing for another type. */
static void add_domain(Reach *reach, Oid type)
{
	ListCell *cell;

	if (get_typtype(type) != TYPTYPE_DOMAIN)
		return;
	add_domain(reach, GetSysCacheOid1(TYPEOID, Anum_pg_type_typbasetype, ObjectIdGetDatum(type)));
	foreach (cell, conditions_of(type))
	{
		if (contain_mutable_functions(lfirst(cell)))
			refusal_raise(
				psprintf("%s with a constraint of domain %s that depends on time, session or chance",
						 reach->where, format_type_be(type)),
				"Nodes could judge the same row differently.",
				"Use a trigger, or add the constraint later and as NOT VALID.");
		add_expression(reach, lfirst(cell));
	}
}

static bool add_node(Node *node, void *reach)
{
	if (node == NULL)
		return false;
	if (IsA(node, CoerceToDomain))
		add_domain(reach, exprType(node));
	(void) check_functions_in_node(node, add_function, reach);
	return expression_tree_walker(node, add_node, reach);
}

static void add_expression(Reach *reach, Node *expression)
{
	check_stack_depth(); /* a function may call itself */
	reach->expressions = lappend(reach->expressions, expression);
	(void) add_node(expression, reach);
}

List *computed_check_runs(Node *expression, const char *where)
{
	Reach reach = {.where = where};

	add_expression(&reach, expression);
	return reach.functions;
}

static bool has_local_number(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Var))
		return ((Var *) node)->varattno < 0;
	if (IsA(node, Const))
		return exprType(node) == REGCLASSOID || exprType(node) == REGTYPEOID ||
			   exprType(node) == REGPROCOID || exprType(node) == REGPROCEDUREOID ||
			   exprType(node) == REGNAMESPACEOID || exprType(node) == REGROLEOID;
	return expression_tree_walker(node, has_local_number, context);
}

/* Nodes have other OIDs; they may have other locales, and then another idea of lower('É'). */
void computed_check_same(Node *expression, const char *where)
{
	Reach reach = {.where = where};

	add_expression(&reach, expression);
	if (has_local_number((Node *) reach.expressions, NULL))
		refusal_raise(psprintf("%s that depends on a system column or an OID", where),
					  "Each node has other ones.", "Use a column of the table, or a name as text.");
	if (depends_on_locale((Node *) reach.expressions))
		refusal_raise(
			psprintf("%s that depends on the database's locale", where),
			"Nodes could come to other values, and take different rows for equal.",
			"Name a collation, as in lower(name COLLATE \"C\"). Text search has none: use an index of the "
			"expression, or a column that UPDATE fills.");
}
