/*
 * row_limit.c - tells a set-returning function how many of its rows the query will use.
 *
 * A Function Scan collects all rows of its function before it returns the first, so LIMIT alone saves nothing.  But a Limit node has computed
 * its bounds by the time it asks for a row, and the function can find them in the running plan.
 */
#include "postgres.h"

#include "catalog/pg_collation_d.h"
#include "catalog/pg_operator_d.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"

#include "store/client/client.h"
#include "store/client/row_limit.h"

typedef struct LimitSearch
{
	const ExprContext *call; /* identifies the scan that is calling */
	AttrNumber key_column;
	const LimitState *found;
} LimitSearch;

static bool has_executor_parameter(Node *node, void *unused)
{
	if (node == NULL)
		return false;
	return (IsA(node, Param) && ((Param *) node)->paramkind == PARAM_EXEC) || IsA(node, SubPlan) ||
		   expression_tree_walker(node, has_executor_parameter, NULL);
}

bool expression_may_change(Node *expression)
{
	return has_executor_parameter(expression, NULL) || contain_volatile_functions(expression);
}

/* The planner does not know the order of a function's rows, so it sorts them even by their key. */
static bool keeps_order(const Sort *sort, AttrNumber key_column)
{
	const Var *first = (Var *) get_tle_by_resno(outerPlan(sort)->targetlist, sort->sortColIdx[0])->expr;

	return key_column != InvalidAttrNumber && IsA(first, Var) && first->varattno == key_column &&
		   sort->sortOperators[0] == TextLessOperator && sort->collations[0] == C_COLLATION_OID;
}

/* Whether the node returns one row for each row of the call, in the same order. */
static bool passes_rows(const PlanState *node, const LimitSearch *search)
{
	if (IsA(node, SortState) && keeps_order((const Sort *) node->plan, search->key_column))
		node = outerPlanState(node);
	return IsA(node, FunctionScanState) && node->ps_ExprContext == search->call && node->qual == NULL &&
		   ((const FunctionScanState *) node)->simple;
}

static bool find_limit(PlanState *node, void *argument)
{
	LimitSearch *search = argument;

	if (!IsA(node, LimitState) || !passes_rows(outerPlanState(node), search))
		return planstate_tree_walker(node, find_limit, search);
	search->found = (const LimitState *) node;
	return true;
}

uint64 row_limit_of_call(FunctionCallInfo fcinfo, AttrNumber key_column)
{
	LimitSearch search = {((ReturnSetInfo *) fcinfo->resultinfo)->econtext, key_column, NULL};
	const Limit *plan;

	if (running_query() == NULL || !find_limit(running_query()->query->planstate, &search) ||
		search.found->noCount)
		return PG_UINT64_MAX;
	plan = (const Limit *) search.found->ps.plan;
	/* A repeated scan gets the same rows without another call, even if its limit has risen. */
	if (plan->limitOption == LIMIT_OPTION_WITH_TIES || expression_may_change(plan->limitCount) ||
		expression_may_change(plan->limitOffset))
		return PG_UINT64_MAX;
	return (uint64) search.found->offset + (uint64) search.found->count;
}

bool row_limit_is_reached(const ReturnSetInfo *result, uint64 limit)
{
	return (uint64) tuplestore_tuple_count(result->setResult) >= limit;
}
