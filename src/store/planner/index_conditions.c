/*
 * index_conditions.c - gives the planner index conditions that it does not find itself.
 *
 * Keys have the collation "C", and PostgreSQL uses an index only for conditions with the index's collation and operator family.  So a
 * condition is restated, for the choice of an index only, where another one means the same:
 *
 * - Equality is the same under "C" and under the database's collation.  Otherwise a join with a key, or a comparison with a variable that
 *   holds one, could not use the index of an ordinary text column.
 * - ~>=~ and its relatives are the ordinary operators under "C".
 * - A view of paxoskv.kv can say how to find the row for a value of one of its columns; see restate_hint().
 *
 * The original conditions remain as filters.
 */
#include "postgres.h"

#include <limits.h>

#include "access/stratnum.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_operator.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "optimizer/paths.h"
#include "optimizer/restrictinfo.h"
#include "parser/parse_coerce.h"
#include "utils/lsyscache.h"

#include "libs/command/leases.h"
#include "libs/command/members.h"
#include "store/planner/planner.h"

/* The database's collation is always deterministic. */
static bool has_bytewise_equality(Oid collation)
{
	return collation == C_COLLATION_OID || collation == DEFAULT_COLLATION_OID;
}

static Oid text_operator(int strategy)
{
	return get_opfamily_member(TEXT_BTREE_FAM_OID, TEXTOID, TEXTOID, (int16) strategy);
}

int bytewise_strategy(Oid operator, Oid collation)
{
	int strategy;

	if (operator== TextEqualOperator)
		return has_bytewise_equality(collation) ? BTEqualStrategyNumber : 0;
	if ((strategy = get_op_opfamily_strategy(operator, TEXT_PATTERN_BTREE_FAM_OID)) != 0)
		return strategy;
	strategy = get_op_opfamily_strategy(operator, TEXT_BTREE_FAM_OID);
	return collation == C_COLLATION_OID && strategy != 0 && text_operator(strategy) == operator? strategy : 0;
}

/* ---------------------------------------------------------------- other collations and operators */

typedef struct Restating
{
	RelOptInfo *relation;
	bool is_kv;
	bool has_changed;
} Restating;

/* Returns the other of the two collations if an index has it for the operand, and otherwise InvalidOid.  That of paxoskv.kv counts always. */
static Oid find_index_collation(const Restating *restating, Node *operand, Oid collation)
{
	ListCell *cell;

	foreach (cell, restating->relation->indexlist)
	{
		IndexOptInfo *index = lfirst(cell);

		for (int i = 0; i < index->nkeycolumns; i++)
			if (has_bytewise_equality(index->indexcollations[i]) &&
				(restating->is_kv || index->indexcollations[i] != collation) &&
				match_index_to_operand(operand, i, index))
				return index->indexcollations[i];
	}
	return InvalidOid;
}

static void adapt_operator(Restating *restating, const List *operands, Oid *operator, Oid * function,
						   Oid *collation)
{
	int strategy =
		*operator== TextEqualOperator || restating->is_kv ? bytewise_strategy(*operator, * collation) : 0;
	Oid wanted;

	if (strategy == 0 ||
		(!OidIsValid(wanted = find_index_collation(restating, linitial(operands), *collation)) &&
		 !OidIsValid(wanted = find_index_collation(restating, lsecond(operands), *collation))))
		return;
	if (strategy != BTEqualStrategyNumber)
		wanted = C_COLLATION_OID;
	restating->has_changed |= *operator!= text_operator(strategy) || *collation != wanted;
	*operator= text_operator(strategy);
	*function = get_opcode(*operator);
	*collation = wanted;
}

static void *copy_node(const void *node, size_t size)
{
	return memcpy(palloc(size), node, size);
}

/* Returns a shallow copy of a condition.  That keeps its security level, and its place among outer joins. */
static Node *restate(Node *node, void *restating)
{
	if (IsA(node, RestrictInfo))
	{
		RestrictInfo *copy = copy_node(node, sizeof(*copy));

		if (copy->orclause != NULL)
			copy->orclause = (Expr *) restate((Node *) copy->orclause, restating);
		else
			copy->clause = (Expr *) restate((Node *) copy->clause, restating);
		return (Node *) copy;
	}
	if (IsA(node, OpExpr))
	{
		OpExpr *copy = copy_node(node, sizeof(*copy));

		adapt_operator(restating, copy->args, &copy->opno, &copy->opfuncid, &copy->inputcollid);
		return (Node *) copy;
	}
	if (IsA(node, ScalarArrayOpExpr))
	{
		ScalarArrayOpExpr *copy = copy_node(node, sizeof(*copy));

		adapt_operator(restating, copy->args, &copy->opno, &copy->opfuncid, &copy->inputcollid);
		return (Node *) copy;
	}
	if (is_andclause(node) || is_orclause(node) || IsA(node, List))
		return expression_tree_mutator(node, restate, restating);
	return node;
}

/* Returns those of the conditions that restating changes.  A plan may evaluate both forms, so they must not be volatile. */
static List *restate_all(Restating *restating, const List *conditions)
{
	List *restated = NIL;
	ListCell *cell;

	foreach (cell, conditions)
	{
		Node *copy;

		restating->has_changed = false;
		copy = restate(lfirst(cell), restating);
		if (restating->has_changed &&
			!contain_volatile_functions((Node *) lfirst_node(RestrictInfo, cell)->clause))
			restated = lappend(restated, copy);
	}
	return restated;
}

typedef struct IndexColumn
{
	IndexOptInfo *index;
	int number;
} IndexColumn;

static bool has_other_collation(PlannerInfo *root, RelOptInfo *relation, EquivalenceClass *class,
								EquivalenceMember *member, void *argument)
{
	const IndexColumn *column = argument;

	return class->ec_collation != column->index->indexcollations[column->number] &&
		   has_bytewise_equality(class->ec_collation) &&
		   match_index_to_operand((Node *) member->em_expr, column->number, column->index);
}

/* Adds the equalities of inner joins, which the planner keeps as equivalence classes.  Returns whether the index has a text column. */
static bool add_implied_joins(PlannerInfo *root, IndexOptInfo *index, List **joins)
{
	bool has_text = false;

	for (IndexColumn column = {index, 0}; column.number < index->nkeycolumns; column.number++)
	{
		if (!has_bytewise_equality(index->indexcollations[column.number]))
			continue;
		has_text = true;
		if (index->rel->has_eclass_joins)
			*joins = list_concat_copy(
				*joins, generate_implied_equalities_for_column(root, index->rel, has_other_collation, &column,
															   index->rel->lateral_referencers));
	}
	return has_text;
}

/* ---------------------------------------------------------------- hints of views */

/* Replaces the expressions that a condition of the relation equates with a value. */
static Node *substitute_values(Node *node, void *relation)
{
	ListCell *cell;

	if (node == NULL)
		return NULL;
	foreach (cell, ((RelOptInfo *) relation)->baserestrictinfo)
	{
		const RestrictInfo *condition = lfirst(cell);
		const OpExpr *equality = (const OpExpr *) condition->clause;
		Node *value;

		if (condition->mergeopfamilies == NIL ||
			(OidIsValid(equality->inputcollid) && !has_bytewise_equality(equality->inputcollid)))
			continue;
		if (bms_is_empty(condition->right_relids) && equal(node, linitial(equality->args)))
			value = lsecond(equality->args);
		else if (bms_is_empty(condition->left_relids) && equal(node, lsecond(equality->args)))
			value = linitial(equality->args);
		else
			continue;
		value = coerce_to_target_type(NULL, value, exprType(value), exprType(node), -1, COERCION_IMPLICIT,
									  COERCE_IMPLICIT_CAST, -1);
		if (value != NULL)
			return value;
	}
	return expression_tree_mutator(node, substitute_values, relation);
}

/*
 * A hint has the form "key >= coalesce(key, expression)", with any operator that includes equality.  It is true and cheap for every row.  The
 * view promises that "key >= expression" is true too, which becomes an index condition if the query gives values for the columns in it.  The
 * promise is not checked, so it counts only in our own partitions.
 */
static RestrictInfo *restate_hint(PlannerInfo *root, RelOptInfo *relation, const RestrictInfo *condition)
{
	OpExpr *clause = (OpExpr *) condition->clause;
	const CoalesceExpr *hint;
	Node *bound;

	if (!IsA(clause, OpExpr) || list_length(clause->args) != 2 || !IsA(lsecond(clause->args), CoalesceExpr))
		return NULL;
	hint = lsecond(clause->args);
	if (!equal(linitial(clause->args), linitial(hint->args)) || !contain_var_clause(llast(hint->args)))
		return NULL;
	bound = substitute_values(llast(hint->args), relation);
	if (contain_var_clause(bound))
		return NULL;
	clause = copyObject(clause);
	lsecond(clause->args) = bound;
	return make_simple_restrictinfo(root, (Expr *) clause);
}

/* ---------------------------------------------------------------- paths */

static void add_paths(PlannerInfo *root, RelOptInfo *relation, const List *restrictions, const List *joins)
{
	List *own_restrictions = relation->baserestrictinfo;
	List *own_joins = relation->joininfo;
	List *of_indexes = NIL;
	ListCell *cell;

	relation->baserestrictinfo = list_concat_copy(own_restrictions, restrictions);
	relation->joininfo = list_concat_copy(own_joins, joins);
	foreach (cell, relation->indexlist)
	{
		IndexOptInfo *index = lfirst(cell);

		of_indexes = lappend(of_indexes, index->indrestrictinfo);
		index->indrestrictinfo = list_concat_copy(index->indrestrictinfo, restrictions);
	}
	create_index_paths(root, relation);
	foreach (cell, relation->indexlist)
		lfirst_node(IndexOptInfo, cell)->indrestrictinfo = list_nth(of_indexes, foreach_current_index(cell));
	relation->joininfo = own_joins;
	relation->baserestrictinfo = own_restrictions;
}

/*
 * The planner uses no condition that is not leakproof for an index of a protected table, such as key LIKE 'a%' or key = 'a' || other.id.
 * Here that is safe.  Nobody can add an index to this table, the operators of its only index are leakproof, and their other argument is
 * computed without a row of the table.  A condition that remains as a filter keeps its security level, and so its place behind the view's.
 */
static void add_paths_of_kv(PlannerInfo *root, IndexOptInfo *index, List *restrictions, const List *joins)
{
	static Oid pattern_order[] = {TEXT_PATTERN_BTREE_FAM_OID, TEXT_PATTERN_BTREE_FAM_OID};
	RelOptInfo *relation = index->rel;
	Index level = relation->baserestrict_min_security;
	List *usual_paths = relation->pathlist;
	Oid *order = index->sortopfamily;
	bool wants_pattern_order =
		root->query_pathkeys != NIL &&
		linitial_node(PathKey, root->query_pathkeys)->pk_opfamily == TEXT_PATTERN_BTREE_FAM_OID;
	RestrictInfo *hint;
	ListCell *cell;

	if (scans_partition(relation, LEASES_PARTITION) || scans_partition(relation, MEMBERS_PARTITION))
		foreach (cell, relation->baserestrictinfo)
			if ((hint = restate_hint(root, relation, lfirst(cell))) != NULL)
			{
				/* The planner often expects one row even without the hint, and would then keep the path with fewer conditions. */
				relation->pathlist = NIL;
				restrictions = lappend(restrictions, hint);
			}
	Assert(index->nkeycolumns == lengthof(pattern_order));
	relation->baserestrict_min_security = UINT_MAX;
	if (wants_pattern_order)
		index->sortopfamily = pattern_order;
	add_paths(root, relation, restrictions, joins);
	if (relation->pathlist == NIL)
		relation->pathlist = usual_paths;
	index->sortopfamily = order;
	relation->baserestrict_min_security = level;
}

void index_conditions_add_paths(PlannerInfo *root, RelOptInfo *relation, RangeTblEntry *entry)
{
	Restating restating = {.relation = relation};
	List *joins = relation->joininfo;
	bool has_text = false;
	List *restrictions;
	ListCell *cell;

	if (entry->inh || entry->tablesample != NULL)
		return;
	foreach (cell, relation->indexlist)
		has_text |= add_implied_joins(root, lfirst(cell), &joins);
	if (!has_text || IS_DUMMY_REL(relation))
		return;
	restating.is_kv = entry_is_kv(entry);
	restrictions = restate_all(&restating, relation->baserestrictinfo);
	joins = restate_all(&restating, joins);
	if (restating.is_kv)
		add_paths_of_kv(root, linitial(relation->indexlist), restrictions, joins);
	else if (restrictions != NIL || joins != NIL)
		add_paths(root, relation, restrictions, joins);
}
