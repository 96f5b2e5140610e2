/*
 * range_window.c - finds the part of a range that a query needs: its conditions on the key, its direction, and its LIMIT.
 *
 * The conditions stay in the plan as filters, so a window only has to contain the rows that pass them.
 */
#include "postgres.h"

#include "access/stratnum.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "nodes/supportnodes.h"
#include "optimizer/clauses.h"
#include "optimizer/optimizer.h"
#include "optimizer/paths.h"
#include "optimizer/restrictinfo.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "store/client/row_limit.h"
#include "store/planner/planner.h"
#include "store/planner/range_window.h"

/* Besides the B-tree strategies, an expression can be the value of a LIMIT or an OFFSET, or the array in "key = ANY (array)". */
#define USE_AS_ROW_COUNT 0
#define USE_AS_LIST (-1)

/* The index sorts a list again at each restart, so a longer one is left to the filter if other conditions change between restarts. */
#define REPEATED_LIST_MAX 100

/* A description is a list of integers, which ends with the use of each expression. */
enum
{
	DESCRIBES_BACKWARD,
	DESCRIBES_ONE_ROW,
	DESCRIBES_USES
};

/* ---------------------------------------------------------------- planning */

static bool is_key(const RelOptInfo *relation, const Node *node)
{
	while (IsA(node, RelabelType))
		node = (const Node *) ((const RelabelType *) node)->arg;
	return IsA(node, Var) && ((const Var *) node)->varno == (int) relation->relid &&
		   ((const Var *) node)->varattno == KV_KEY;
}

static bool is_only_relation(const PlannerInfo *root, const RelOptInfo *relation)
{
	return bms_equal(root->all_baserels, relation->relids);
}

/* Returns the strategy of the operator by which the query sorts the keys, or 0.  A window function sees the rows before they are sorted. */
static int sort_strategy(const PlannerInfo *root, const RelOptInfo *relation)
{
	SortGroupClause *first;
	Node *sorted;

	if (root->parse->sortClause == NIL || root->parse->hasWindowFuncs || !is_only_relation(root, relation))
		return 0;
	first = linitial(root->parse->sortClause);
	sorted = get_sortgroupclause_expr(first, root->processed_tlist);
	return is_key(relation, sorted) ? bytewise_strategy(first->sortop, exprCollation(sorted)) : 0;
}

List *range_window_order(PlannerInfo *root, const RelOptInfo *relation, bool may_go_backward)
{
	int strategy = sort_strategy(root, relation);

	if (strategy == 0 || (strategy == BTGreaterStrategyNumber && !may_go_backward))
		return NIL;
	return make_pathkeys_for_sortclauses(root, list_make1(linitial(root->parse->sortClause)),
										 root->processed_tlist);
}

/* Whether all that the query computes from the rows is this aggregate of the key. */
static bool only_aggregates(const PlannerInfo *root, const RelOptInfo *relation, Oid function)
{
	const Query *query = root->parse;
	ListCell *cell;

	if (!query->hasAggs || query->groupClause != NIL || query->groupingSets != NIL ||
		!is_only_relation(root, relation))
		return false;
	foreach (cell,
			 pull_var_clause((Node *) list_make2(root->processed_tlist, query->havingQual),
							 PVC_INCLUDE_AGGREGATES | PVC_RECURSE_WINDOWFUNCS | PVC_INCLUDE_PLACEHOLDERS))
	{
		const Aggref *aggregate = lfirst(cell);

		if (!IsA(aggregate, Aggref) || aggregate->aggfnoid != function || aggregate->aggfilter != NULL ||
			aggregate->inputcollid != C_COLLATION_OID ||
			!is_key(relation, (Node *) linitial_node(TargetEntry, aggregate->args)->expr))
			return false;
	}
	return true;
}

static bool is_independent(const RelOptInfo *relation, Node *value, Relids relations)
{
	return !bms_overlap(relations, relation->relids) && !contain_volatile_functions(value);
}

/* Returns the strategy of a condition "key operator value", and sets the value.  For any other condition, it returns 0. */
static int find_bound(const RelOptInfo *relation, const RestrictInfo *condition, Node **value)
{
	const OpExpr *clause = (const OpExpr *) condition->clause;
	int strategy;

	if (!IsA(clause, OpExpr) || (strategy = bytewise_strategy(clause->opno, clause->inputcollid)) == 0)
		return 0;
	*value = lsecond(clause->args);
	if (is_key(relation, linitial(clause->args)) && is_independent(relation, *value, condition->right_relids))
		return strategy;
	*value = linitial(clause->args);
	if (is_key(relation, lsecond(clause->args)) && is_independent(relation, *value, condition->left_relids))
		return BTMaxStrategyNumber + 1 - strategy;
	return 0;
}

/* Returns the array of a condition "key = ANY (array)", which IN is too, and otherwise NULL. */
static Node *find_list(const RelOptInfo *relation, const RestrictInfo *condition)
{
	const ScalarArrayOpExpr *clause = (const ScalarArrayOpExpr *) condition->clause;

	if (!IsA(clause, ScalarArrayOpExpr) || !clause->useOr ||
		bytewise_strategy(clause->opno, clause->inputcollid) != BTEqualStrategyNumber ||
		!is_key(relation, linitial(clause->args)) || contain_var_clause(lsecond(clause->args)) ||
		contain_volatile_functions(lsecond(clause->args)))
		return NULL;
	return lsecond(clause->args);
}

/*
 * Returns the bounds that an index would get for LIKE, ~ or starts_with() with a constant pattern, as RestrictInfos.  Other support functions
 * may expect a real index in the request.
 */
static List *bounds_of_pattern(PlannerInfo *root, const RelOptInfo *relation, Node *clause)
{
	SupportRequestIndexCondition request = {.type = T_SupportRequestIndexCondition,
											.root = root,
											.node = clause,
											.opfamily = TEXT_BTREE_FAM_OID,
											.indexcollation = C_COLLATION_OID};
	List *arguments;
	List *bounds;
	ListCell *cell;
	Oid support;

	if (!is_opclause(clause) && !is_funcclause(clause))
		return NIL;
	request.funcid =
		is_opclause(clause) ? get_opcode(((OpExpr *) clause)->opno) : ((FuncExpr *) clause)->funcid;
	arguments = is_opclause(clause) ? ((OpExpr *) clause)->args : ((FuncExpr *) clause)->args;
	support = get_func_support(request.funcid);
	if ((support != F_TEXTLIKE_SUPPORT && support != F_TEXTREGEXEQ_SUPPORT &&
		 support != F_TEXT_STARTS_WITH_SUPPORT) ||
		!is_key(relation, linitial(arguments)))
		return NIL;
	bounds = (List *) DatumGetPointer(OidFunctionCall1(support, PointerGetDatum(&request)));
	foreach (cell, bounds)
		lfirst(cell) = make_simple_restrictinfo(root, lfirst(cell));
	return bounds;
}

static bool is_key_member(PlannerInfo *root, RelOptInfo *relation, EquivalenceClass *class,
						  EquivalenceMember *member, void *unused)
{
	return is_key(relation, (Node *) member->em_expr);
}

List *range_window_join_conditions(PlannerInfo *root, RelOptInfo *relation)
{
	List *candidates = relation->joininfo;
	List *conditions = NIL;
	ListCell *cell;
	Node *value;

	if (relation->has_eclass_joins)
		candidates = list_concat_copy(
			candidates, generate_implied_equalities_for_column(root, relation, is_key_member, NULL,
															   relation->lateral_referencers));
	foreach (cell, candidates)
		if (join_clause_is_movable_to(lfirst(cell), relation) &&
			find_bound(relation, lfirst(cell), &value) == BTEqualStrategyNumber)
			conditions = lappend(conditions, lfirst(cell));
	return conditions;
}

/* Whether the LIMIT counts the scan's rows, in their order. */
static bool limits_scan(const PlannerInfo *root, const RelOptInfo *relation)
{
	const Query *query = root->parse;

	return query->limitCount != NULL && is_only_relation(root, relation) && !query->hasAggs &&
		   !query->hasWindowFuncs && !query->hasTargetSRFs && query->groupClause == NIL &&
		   query->groupingSets == NIL && query->distinctClause == NIL && !root->hasHavingQual &&
		   (query->sortClause == NIL || sort_strategy(root, relation) != 0) &&
		   !contain_volatile_functions((Node *) list_make2(query->limitCount, query->limitOffset));
}

List *range_window_plan(PlannerInfo *root, const RelOptInfo *relation, const List *conditions,
						List **expressions)
{
	bool wants_last = only_aggregates(root, relation, F_MAX_TEXT);
	bool needs_one_row = wants_last || only_aggregates(root, relation, F_MIN_TEXT);
	List *description =
		list_make2_int(wants_last || sort_strategy(root, relation) == BTGreaterStrategyNumber, needs_one_row);
	List *with_patterns = list_copy(conditions);
	bool has_filter = false;
	ListCell *cell;

	foreach (cell, conditions)
		with_patterns =
			list_concat(with_patterns,
						bounds_of_pattern(root, relation, (Node *) lfirst_node(RestrictInfo, cell)->clause));
	foreach (cell, with_patterns)
	{
		Node *value;
		int strategy = find_bound(relation, lfirst(cell), &value);

		/* A list counts as a filter, because shards of 0.7.0 and the transaction's own writes go by the bounds alone. */
		has_filter |= strategy == 0;
		if (strategy == 0 && (value = find_list(relation, lfirst(cell))) == NULL)
			continue;
		description = lappend_int(description, strategy != 0 ? strategy : USE_AS_LIST);
		*expressions = lappend(*expressions, value);
	}
	if (has_filter || !(needs_one_row || limits_scan(root, relation)))
		return description;
	foreach (cell, needs_one_row ? list_make1(makeConst(INT8OID, -1, InvalidOid, sizeof(int64),
														Int64GetDatum(1), false, FLOAT8PASSBYVAL))
								 : list_make2(root->parse->limitCount, root->parse->limitOffset))
		if (lfirst(cell) != NULL)
		{
			description = lappend_int(description, USE_AS_ROW_COUNT);
			*expressions = lappend(*expressions, lfirst(cell));
		}
	return description;
}

/* ---------------------------------------------------------------- execution */

void range_window_begin(WindowState *state, const List *description, List *expressions, PlanState *node)
{
	if (description == NIL)
		return;
	*state = (WindowState){.uses = list_copy_tail(description, DESCRIBES_USES),
						   .expressions = ExecInitExprList(expressions, node),
						   .is_backward = list_nth_int(description, DESCRIBES_BACKWARD),
						   .needs_one_row = list_nth_int(description, DESCRIBES_ONE_ROW)};
	for (int i = 0; i < list_length(expressions); i++)
		if (expression_may_change(list_nth(expressions, i)))
			state->changing = bms_add_member(state->changing, i);
}

/* Returns the bounds of the keys that satisfy "key operator value". */
static KeyRange bounds_of_condition(int strategy, TextArgument value)
{
	KeyRange key = key_range_of_key("", 0, value.data, value.length);

	switch (strategy)
	{
		case BTLessStrategyNumber:
			return (KeyRange){.end = key.start, .end_length = key.start_length};
		case BTLessEqualStrategyNumber:
			return (KeyRange){.end = key.end, .end_length = key.end_length};
		case BTGreaterEqualStrategyNumber:
			return (KeyRange){.start = key.start, .start_length = key.start_length};
		case BTGreaterStrategyNumber:
			return (KeyRange){.start = key.end, .start_length = key.end_length};
		default:
			Assert(strategy == BTEqualStrategyNumber);
			return key;
	}
}

RowWindow range_window_evaluate(const WindowState *state, ExprContext *context)
{
	RowWindow window = {.is_backward = state->is_backward};
	bool is_limited = list_member_int(state->uses, USE_AS_ROW_COUNT) && bms_is_empty(state->changing);
	ListCell *use;
	ListCell *expression;

	forboth(use, state->uses, expression, state->expressions)
	{
		bool is_fixed = !bms_is_member(list_cell_number(state->uses, use), state->changing);
		bool is_null;
		Datum value = ExecEvalExpr(lfirst(expression), context, &is_null);

		if (lfirst_int(use) == USE_AS_LIST)
		{
			ArrayType *keys = is_null ? construct_empty_array(TEXTOID) : DatumGetArrayTypeP(value);

			if (is_fixed)
				window.fixed_keys = keys;
			if (!is_fixed || bms_is_empty(state->changing) ||
				ArrayGetNItems(ARR_NDIM(keys), ARR_DIMS(keys)) <= REPEATED_LIST_MAX)
				window.keys = keys;
		}
		else if (lfirst_int(use) != USE_AS_ROW_COUNT)
		{
			KeyRange bounds = is_null ? (KeyRange){.end = ""}
									  : bounds_of_condition(lfirst_int(use), sql_text_of_datum(value));

			window.bounds = key_range_intersect(window.bounds, bounds);
			if (is_fixed)
				window.fixed_bounds = key_range_intersect(window.fixed_bounds, bounds);
		}
		else if (is_null || DatumGetUInt64(value) > PG_INT32_MAX)
			is_limited = false;
		else
			window.max_rows += DatumGetUInt64(value);
	}
	if (!is_limited)
		window.max_rows = PG_UINT64_MAX;
	return window;
}
