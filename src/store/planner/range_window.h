/*
 * range_window.h - finds the part of a range that a query needs, for range_scan.c.
 */
#ifndef PAXOSKV_PLANNER_RANGE_WINDOW_H
#define PAXOSKV_PLANNER_RANGE_WINDOW_H

#include "postgres.h"

#include "nodes/execnodes.h"
#include "nodes/pathnodes.h"

#include "store/api/range.h"

/* Returns the query's order if a scan of the relation can provide it, and otherwise NIL. */
extern List *range_window_order(PlannerInfo *root, const RelOptInfo *relation, bool may_go_backward);
/* Returns the RestrictInfos that equate the key with something from other relations. */
extern List *range_window_join_conditions(PlannerInfo *root, RelOptInfo *relation);
/* Returns a description of the window for the plan, and appends the expressions that it needs. */
extern List *range_window_plan(PlannerInfo *root, const RelOptInfo *relation, const List *conditions,
							   List **expressions);

typedef struct WindowState
{
	const List *uses;    /* of each expression: a B-tree strategy, USE_AS_ROW_COUNT or USE_AS_LIST */
	List *expressions;   /* ExprStates */
	Bitmapset *changing; /* the positions of those that can have another value at a restart */
	bool is_backward;
	bool needs_one_row; /* the first that passes the query's conditions */
} WindowState;

/* The description is NIL for the whole range. */
extern void range_window_begin(WindowState *state, const List *description, List *expressions,
							   PlanState *node);
/* The bounds are allocated in the current memory context, or point into the executor's. */
extern RowWindow range_window_evaluate(const WindowState *state, ExprContext *context);

#endif /* PAXOSKV_PLANNER_RANGE_WINDOW_H */
