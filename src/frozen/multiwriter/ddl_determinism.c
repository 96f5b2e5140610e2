/*
 * ddl_determinism.c - checks that the expressions, collations and dependencies in DDL give the same result on
 * every node (W11).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "common/keywords.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/scanner.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/ddl_validate.h"
#include "frozen/rows/table.h"

void ddl_refuse(const char *what, const char *why, const char *instead)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("cannot replicate %s", what),
					errdetail("%s", why), errhint("%s" PHYSICAL_MODE_HINT, instead)));
}

/* ---------------------------------------------------------------- locales */

/* Returns whether the function's result depends on its input collation, although it may be IMMUTABLE. */
static bool function_uses_locale(Oid function, void *context)
{
	switch (function)
	{
		case F_LOWER_TEXT:
		case F_UPPER_TEXT:
		case F_INITCAP:
#ifdef F_CASEFOLD
		case F_CASEFOLD:
#endif
		case F_TEXTICLIKE:
		case F_TEXTICNLIKE:
		case F_TEXTREGEXEQ:
		case F_TEXTREGEXNE:
		case F_TEXTICREGEXEQ:
		case F_TEXTICREGEXNE:
		case F_TEXT_LT:
		case F_TEXT_LE:
		case F_TEXT_GT:
		case F_TEXT_GE:
		case F_BPCHARLT:
		case F_BPCHARLE:
		case F_BPCHARGT:
		case F_BPCHARGE:
		case F_BPCHARICLIKE:
		case F_BPCHARICNLIKE:
		case F_BPCHARREGEXEQ:
		case F_BPCHARREGEXNE:
		case F_BPCHARICREGEXEQ:
		case F_BPCHARICREGEXNE:
		case F_SUBSTRING_TEXT_TEXT:
		case F_ARRAY_LT:
		case F_ARRAY_LE:
		case F_ARRAY_GT:
		case F_ARRAY_GE:
		case F_BTTEXTCMP:
		case F_TEXT_LARGER:
		case F_TEXT_SMALLER:
			return true;
		default:
			return strncmp(get_func_name(function), "regexp_", strlen("regexp_")) == 0;
	}
}

static bool node_uses_locale(Node *node)
{
	/* The text search parser uses the database's locale, whatever collation is specified. */
	if (IsA(node, Const))
		return exprType(node) == REGCONFIGOID;
	if (IsA(node, RowCompareExpr))
		return list_member_oid(((RowCompareExpr *) node)->inputcollids, DEFAULT_COLLATION_OID);
	return exprInputCollation(node) == DEFAULT_COLLATION_OID &&
		   (IsA(node, MinMaxExpr) || check_functions_in_node(node, function_uses_locale, NULL));
}

/* Returns whether an expression depends on the database's locale, which may differ between nodes. */
static bool locale_walker(Node *node, void *context)
{
	return node != NULL && (node_uses_locale(node) || expression_tree_walker(node, locale_walker, context));
}

/* ---------------------------------------------------------------- collations */

/* The token numbers of IDENT and UIDENT, which parser/scanner.h guarantees. */
#define TOKEN_NAME 258
#define TOKEN_UNICODE_NAME 259

/* These collations need no library.  If this major version lacks one, PostgreSQL raises the error. */
static bool is_built_in(const char *collation)
{
	static const char *const names[] = {"default", "C", "POSIX", "ucs_basic", "pg_c_utf8", "pg_unicode_fast"};

	for (int i = 0; i < (int) lengthof(names); i++)
		if (strcmp(collation, names[i]) == 0)
			return true;
	return false;
}

/* Scans the tokens, because COLLATE can appear in many places and not all leave a trace in the catalogs. */
const char *find_local_collation(const char *sql)
{
	int collate = ScanKeywordTokens[ScanKeywordLookup("collate", &ScanKeywords)];
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(sql, &extra, &ScanKeywords, ScanKeywordTokens);
	const char *found = NULL;
	bool expected = false;
	core_YYSTYPE value;
	YYLTYPE at;
	int token;

	while (found == NULL && (token = core_yylex(&value, &at, scanner)) != 0)
	{
		bool is_name = expected && (token == TOKEN_NAME || token == TOKEN_UNICODE_NAME);

		if (is_name && strcmp(value.str, "pg_catalog") == 0)
			continue;
		if (is_name && !is_built_in(value.str))
			found = value.str;
		expected = token == collate || (expected && token == '.');
	}
	scanner_finish(scanner);
	return found;
}

/* ---------------------------------------------------------------- expressions */

/*
 * These checks decide whether nodes that each evaluate an expression get the same value.
 *
 * IMMUTABLE is only a promise, and a quoted function body may refer to objects that only one node has.  So a
 * user's function is accepted only if its body is an expression that was parsed at CREATE FUNCTION, which is
 * then checked like the rest.
 */

/* Everything that evaluating an expression can reach. */
typedef struct Reach
{
	const char *where;
	List *expressions; /* the expression, function bodies, domain constraints */
	List *functions;
} Reach;

static void add_expression(Reach *reach, Node *expression);

Node *stored_expression(int cache, HeapTuple row, AttrNumber column)
{
	bool is_null;
	Datum stored = SysCacheGetAttr(cache, row, column, &is_null);

	return is_null ? NULL : stringToNode(TextDatumGetCString(stored));
}

/*
 * Returns the body together with the parameter defaults, which a call does not show.  Returns NULL if the
 * body is not a plain expression.
 */
static Node *body_of(Oid id)
{
	HeapTuple function = SearchSysCacheCopy1(PROCOID, ObjectIdGetDatum(id));
	const Query *body;

	if (!HeapTupleIsValid(function))
		elog(ERROR, "cache lookup failed for function %u", id);
	body = (const Query *) stored_expression(PROCOID, function, Anum_pg_proc_prosqlbody);
	if (body == NULL || !IsA(body, Query) || body->hasSubLinks ||
		!heap_attisnull(function, Anum_pg_proc_proconfig, NULL))
		return NULL;
	return (Node *) list_make2(body->targetList,
							   stored_expression(PROCOID, function, Anum_pg_proc_proargdefaults));
}

static bool add_function(Oid function, void *argument)
{
	Reach *reach = argument;
	Node *body;

	if (function < FirstNormalObjectId)
		return false;
	body = body_of(function);
	if (body == NULL || contain_mutable_functions(body))
		ddl_refuse(psprintf("%s that calls function \"%s\"", reach->where, get_func_name(function)),
				   "Every node runs the function, whose body could refer to local objects or be mutable.",
				   "Define it with CREATE FUNCTION ... IMMUTABLE RETURN expression, without a subquery "
				   "or SET clause, and use only immutable functions and casts.");
	reach->functions = list_append_unique_oid(reach->functions, function);
	add_expression(reach, body);
	return false;
}

/*
 * Reads a domain's CHECK constraints from the catalog.  The type cache would not do, because calls with
 * constant arguments are folded away there.
 */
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

/* Adds the constraints of a domain and of its base domains.  Does nothing for other types. */
static void add_domain(Reach *reach, Oid type)
{
	ListCell *cell;

	if (get_typtype(type) != TYPTYPE_DOMAIN)
		return;
	add_domain(reach, GetSysCacheOid1(TYPEOID, Anum_pg_type_typbasetype, ObjectIdGetDatum(type)));
	foreach (cell, conditions_of(type))
	{
		if (contain_mutable_functions(lfirst(cell)))
			ddl_refuse(
				psprintf("%s with a mutable constraint of domain %s", reach->where, format_type_be(type)),
				"The constraint could accept a row on one node and reject it on another.",
				"Use a trigger, or add the constraint later as NOT VALID.");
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

List *expression_check_portable(Node *expression, const char *where)
{
	Reach reach = {.where = where};

	add_expression(&reach, expression);
	return reach.functions;
}

static bool has_node_local_value(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Var))
		return ((Var *) node)->varattno < 0;
	if (IsA(node, Const))
		return exprType(node) == REGCLASSOID || exprType(node) == REGTYPEOID ||
			   exprType(node) == REGPROCOID || exprType(node) == REGPROCEDUREOID ||
			   exprType(node) == REGNAMESPACEOID || exprType(node) == REGROLEOID;
	return expression_tree_walker(node, has_node_local_value, context);
}

/* OIDs differ between nodes.  Locales may differ too, and with them the result of lower('É'). */
void expression_check_deterministic(Node *expression, const char *where)
{
	Reach reach = {.where = where};

	add_expression(&reach, expression);
	if (has_node_local_value((Node *) reach.expressions, NULL))
		ddl_refuse(psprintf("%s that depends on a system column or an OID", where),
				   "These values differ between nodes.",
				   "Use an ordinary column, or the object's name as text.");
	if (locale_walker((Node *) reach.expressions, NULL))
		ddl_refuse(psprintf("%s that depends on the database's locale", where),
				   "Nodes with different locales could compute different values.",
				   "Specify a collation, as in lower(name COLLATE \"C\"). For text search, which ignores "
				   "collations, use an expression index or a column filled by UPDATE.");
}

/* ---------------------------------------------------------------- dependencies */

/*
 * A quoted function body records no dependencies.  That is harmless, because it runs only on the node that
 * writes a row: expression_check_portable() keeps it out of anything that all nodes evaluate.
 */

/* A TOAST table counts as part of its table.  No statement can name one, because it would have to name its schema. */
static bool is_on_all_nodes(const ObjectAddress *object)
{
	Oid schema;

	if (object->objectId < FirstNormalObjectId)
		return true;
	/* Only the constraint of CREATE CONSTRAINT TRIGGER depends on a trigger, whose own dependencies are checked too. */
	if (object->classId == TriggerRelationId)
		return true;
	if (object->classId == NamespaceRelationId)
		return object->objectId == replicated_schema();
	if (object->classId != RelationRelationId && object->classId != TypeRelationId &&
		object->classId != ProcedureRelationId && object->classId != ConstraintRelationId)
		return false;
	schema = get_object_namespace(object);
	return schema == replicated_schema() || schema == PG_TOAST_NAMESPACE;
}

static bool is_capture_trigger(const ObjectAddress *object, const List *tables)
{
	ListCell *cell;

	foreach (cell, tables)
		if (object->classId == TriggerRelationId &&
			object->objectId == get_trigger_oid(lfirst_oid(cell), CAPTURE_TRIGGER, true))
			return true;
	return false;
}

static void check_dependency(const FormData_pg_depend *dependency, const List *tables)
{
	const ObjectAddress object = {dependency->classid, dependency->objid, dependency->objsubid};
	const ObjectAddress needed = {dependency->refclassid, dependency->refobjid, dependency->refobjsubid};

	if (!is_on_all_nodes(&needed) && !is_capture_trigger(&object, tables))
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("%s depends on %s", getObjectDescription(&object, false),
							   getObjectDescription(&needed, false)),
						errdetail("Other nodes may not have that object, or may have a different one."),
						errhint("Create that object with paxos_define() too, or use a built-in one.")));
}

/* The trial's rows in pg_depend are those whose xmin is the XID of its subtransaction. */
Oid dependencies_check(const List *tables)
{
	Relation catalog = table_open(DependRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	TransactionId trial = GetCurrentTransactionIdIfAny();
	Oid function = InvalidOid;
	HeapTuple tuple;

	Assert(IsSubTransaction());

	while (TransactionIdIsValid(trial) && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		const FormData_pg_depend *dependency = (Form_pg_depend) GETSTRUCT(tuple);

		if (HeapTupleHeaderGetXmin(tuple->t_data) != trial)
			continue;
		check_dependency(dependency, tables);
		if (dependency->classid == ProcedureRelationId)
			function = dependency->objid;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return function;
}
