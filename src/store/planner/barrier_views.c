/*
 * barrier_views.c - keeps index scans available through security barrier views of paxoskv.kv, such as paxoskv.data.
 *
 * The planner never pushes a join condition into a security barrier view, so a join with paxoskv.data would read the whole
 * partition.  Row security protects rows as well, without that cost: its conditions are evaluated before all others that are
 * not leakproof, and column statistics are hidden from such operators.  So we turn the WHERE clause of a simple barrier view into
 * the same kind of condition, as the rewriter does when such a view is updated.
 *
 * A view that this misses, as in an inlined SQL function or on a server without the library, stays an ordinary barrier.
 */
#include "postgres.h"

#include "nodes/nodeFuncs.h"
#include "optimizer/planner.h"

#include "store/catalog/store_tables.h"
#include "store/planner/planner.h"

/* The entry of paxoskv.kv if the query is SELECT columns FROM paxoskv.kv WHERE ..., and nothing more; else NULL. */
static RangeTblEntry *filtered_table(const Query *view)
{
	RangeTblEntry *table;
	ListCell *cell;

	if (view->hasAggs || view->hasWindowFuncs || view->hasSubLinks || view->cteList != NIL ||
		view->groupClause != NIL || view->groupingSets != NIL || view->havingQual != NULL ||
		view->distinctClause != NIL || view->sortClause != NIL || view->limitCount != NULL ||
		view->limitOffset != NULL || view->rowMarks != NIL || view->jointree->quals == NULL ||
		list_length(view->jointree->fromlist) != 1 || !IsA(linitial(view->jointree->fromlist), RangeTblRef))
		return NULL;
	foreach (cell, view->targetList)
		if (!IsA(lfirst_node(TargetEntry, cell)->expr, Var))
			return NULL;
	table = list_nth(view->rtable, linitial_node(RangeTblRef, view->jointree->fromlist)->rtindex - 1);
	return entry_is_kv(table) ? table : NULL;
}

static void convert_barrier(RangeTblEntry *entry)
{
	RangeTblEntry *table;

	if (entry->rtekind != RTE_SUBQUERY || !entry->security_barrier)
		return;
	table = filtered_table(entry->subquery);
	if (table == NULL)
		return;
	table->securityQuals = lappend(table->securityQuals, entry->subquery->jointree->quals);
	entry->subquery->jointree->quals = NULL;
	entry->security_barrier = false;
}

static bool convert_barriers(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, RangeTblEntry))
	{
		convert_barrier((RangeTblEntry *) node);
		return false;
	}
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, convert_barriers, context, QTW_EXAMINE_RTES_BEFORE);
	return expression_tree_walker(node, convert_barriers, context);
}

/* Most queries have no view or subquery, and need not be walked. */
static bool has_subqueries(const Query *query)
{
	ListCell *cell;

	foreach (cell, query->rtable)
		if (lfirst_node(RangeTblEntry, cell)->rtekind == RTE_SUBQUERY)
			return true;
	return query->hasSubLinks || query->cteList != NIL;
}

void barrier_views_rewrite(Query *query)
{
	if (has_subqueries(query))
		(void) convert_barriers((Node *) query, NULL);
}
