/*
 * table_support.c - which of the extension's tables this node's database has, and what the other nodes report (W22).
 */
#include "postgres.h"

#include "store/catalog/store_tables.h"
#include "store/engine/engine.h"
#include "store/engine/table_support.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

static bool has_table(const char *name)
{
	return OidIsValid(store_find_relation(name));
}

enum table_support table_support_find(void)
{
	if (!has_table("ddl_history"))
		return TABLES_OLD_EXTENSION;
	foreach_engine (engine, lacks_schema)
	{
		if (engine->lacks_schema())
			return TABLES_SCHEMA_TAKEN;
	}
	return has_table("recent_writes") ? TABLES_FORMAT_2 : TABLES_FORMAT_1;
}

enum table_support table_support_publish(void)
{
	StateBoard *board = &paxos_shared->state;
	enum table_support support = table_support_find();
	bool changed;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	changed = board->table_support != support;
	board->table_support = support;
	LWLockRelease(paxos_shared->status_lock);
	if (changed)
	{
		pg_atomic_fetch_add_u64(&board->changes, 1);
		shmem_wake_consensus();
	}
	return support;
}

/* A node that has been down since this one started counts as format 1. */
static enum table_support support_of(const NodeState *node)
{
	if (node->node_id == (uint32) paxoskv_node_id)
		return Max(paxos_shared->state.table_support, TABLES_UNKNOWN);
	if (node->connected && (!node->heard || node->table_support == TABLES_UNKNOWN))
		return TABLES_UNKNOWN;
	return node->table_support <= TABLES_UNKNOWN ? TABLES_FORMAT_1
												 : Min(node->table_support, TABLES_FORMAT_2);
}

/* A node that is known to be unable is worse than one that has not reported yet. */
static bool is_worse(enum table_support support, enum table_support other)
{
	if (support == TABLES_UNKNOWN || other == TABLES_UNKNOWN)
		return support == TABLES_UNKNOWN ? other >= TABLES_FORMAT_1 : support < TABLES_FORMAT_1;
	return support < other;
}

enum table_support table_support_of_cluster(uint32 *node_id)
{
	const StateBoard *board = &paxos_shared->state;
	enum table_support least = TABLES_UNKNOWN;

	*node_id = (uint32) paxoskv_node_id;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (int i = 0; i < board->n_nodes; i++)
		if (i == 0 || is_worse(support_of(&board->nodes[i]), least))
		{
			least = support_of(&board->nodes[i]);
			*node_id = board->nodes[i].node_id;
		}
	LWLockRelease(paxos_shared->status_lock);
	return least;
}
