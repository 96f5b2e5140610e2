/*
 * planner.h - what the planner and executor hooks do for queries on the key-value store.
 */
#ifndef PAXOSKV_PLANNER_PLANNER_H
#define PAXOSKV_PLANNER_PLANNER_H

#include "postgres.h"

#include "executor/executor.h"
#include "nodes/pathnodes.h"

#include "store/catalog/store_tables.h"

/* This runs for every table of every statement, and the number of columns spares most of them the lookup. */
static inline bool entry_is_kv(const RangeTblEntry *entry)
{
	return entry->rtekind == RTE_RELATION && list_length(entry->eref->colnames) >= KV_COLUMNS &&
		   entry->relid == store_find_relation("kv");
}

/* ---- barrier_views.c */

/* Before planning: lets joins with simple security barrier views of paxoskv.kv use its index. */
extern void barrier_views_rewrite(Query *query);

/* ---- index_conditions.c */

/* Returns the B-tree strategy of an operator that compares text bytewise under that collation, and otherwise 0. */
extern int bytewise_strategy(Oid operator, Oid collation);
extern void index_conditions_add_paths(PlannerInfo *root, RelOptInfo *relation, RangeTblEntry *entry);

/* ---- plain_reads.c */

/* The query's snapshot is not its caller's, so each call of the executor has to make it the active one.  PostgreSQL ignores this flag. */
#define EXEC_FLAG_OWN_SNAPSHOT (1 << 30)

static inline bool plain_reads_has_own_snapshot(const QueryDesc *query)
{
	return (query->estate->es_top_eflags & EXEC_FLAG_OWN_SNAPSHOT) != 0;
}

/* Whether a scan of paxoskv.kv is restricted to that partition. */
extern bool scans_partition(const RelOptInfo *relation, const char *partition);
extern void plain_reads_note_scan(const RelOptInfo *relation, RangeTblEntry *entry);
/* Waits as paxoskv.read_consistency requires, if the query reads keys.  Returns the flags for the executor. */
extern int plain_reads_start(QueryDesc *query, int flags);
/* The same for a utility statement, which statement_nesting already counts. */
extern void plain_reads_before_utility(const Node *command);
/* The result of the first is the argument of the second. */
extern bool plain_reads_before_planning(void);
extern void plain_reads_after_planning(bool had_used_snapshot);
/* Before a utility statement: whether to call the next function after it. */
extern bool plain_reads_utility_may_use_snapshot(PlannedStmt *statement);
/* Something other than the executor may have used the transaction's snapshot. */
extern void plain_reads_note_snapshot(void);
extern void plain_reads_end_transaction(void);

/* ---- range_scan.c */

/* Registers the custom scan; called once, while the library is preloaded. */
extern void range_scan_register(void);
/* Replaces the function scan of paxos_get_many(), paxos_range() or paxos_prefix() with one that streams its rows. */
extern void range_scan_replace_path(PlannerInfo *root, RelOptInfo *relation, RangeTblEntry *entry);

#endif /* PAXOSKV_PLANNER_PLANNER_H */
