/*
 * planner.h - what the planner hooks do for queries on the key-value store.
 */
#ifndef PAXOSKV_PLANNER_PLANNER_H
#define PAXOSKV_PLANNER_PLANNER_H

#include "postgres.h"

#include "nodes/pathnodes.h"

/* ---- barrier_views.c */

/* Before planning: lets joins with simple security barrier views of paxoskv.kv use its index. */
extern void barrier_views_rewrite(Query *query);
extern void barrier_views_add_index_paths(PlannerInfo *root, RelOptInfo *relation, RangeTblEntry *entry);

/* ---- range_scan.c */

/* Registers the custom scan; called once, while the library is preloaded. */
extern void range_scan_register(void);
/* Replaces the function scan of paxos_get_many(), paxos_range() or paxos_prefix() with one that streams its rows. */
extern void range_scan_replace_path(PlannerInfo *root, RelOptInfo *relation, RangeTblEntry *entry);

#endif /* PAXOSKV_PLANNER_PLANNER_H */
