/*
 * row_limit.h - tells a set-returning function how many of its rows the query will use.
 */
#ifndef PAXOSKV_CLIENT_ROW_LIMIT_H
#define PAXOSKV_CLIENT_ROW_LIMIT_H

#include "postgres.h"

#include "access/attnum.h"
#include "fmgr.h"
#include "nodes/execnodes.h"

/*
 * Returns the number of leading rows that the query will use at most, or PG_UINT64_MAX.  "key_column" is a text column whose values are
 * unique and in bytewise order, or InvalidAttrNumber.
 */
extern uint64 row_limit_of_call(FunctionCallInfo fcinfo, AttrNumber key_column);
/* Whether the function's tuplestore has that many rows. */
extern bool row_limit_is_reached(const ReturnSetInfo *result, uint64 limit);

/* Whether an expression of a plan can have another value when its node is scanned again. */
extern bool expression_may_change(Node *expression);

#endif /* PAXOSKV_CLIENT_ROW_LIMIT_H */
