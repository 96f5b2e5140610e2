/*
 * format_support.c - which table format this node's database, and the whole cluster, can apply.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "utils/lsyscache.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "engines/multiwriter/format_support.h"
#include "engines/multiwriter/release.h"
#include "engines/rows/table.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

static bool has_table(const char *name)
{
	return OidIsValid(store_find_relation(name));
}

static enum table_support find_support(void)
{
	if (!has_table("ddl_history"))
		return TABLES_OLD_EXTENSION;
	if (!OidIsValid(replicated_schema()) && release_slot() == 0)
		return TABLES_SCHEMA_TAKEN;
	return has_table("recent_writes") ? TABLES_FORMAT_2 : TABLES_FORMAT_1;
}

enum table_support table_support_publish(void)
{
	StateBoard *board = &paxos_shared->state;
	enum table_support support = find_support();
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

/* The primary message includes the remedy, because a stopped apply worker shows only that in its status. */
void table_support_refuse(uint32 node_id, enum table_support support)
{
	if (support == TABLES_SCHEMA_TAKEN)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("node %u cannot have multi-writer tables until its own schema \"%s\" is renamed", node_id,
					REPLICATED_SCHEMA),
			 errhint("Rename schema \"%s\" on node %u with ALTER SCHEMA. paxoskv then creates its own schema"
					 " automatically.",
					 REPLICATED_SCHEMA, node_id)));
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					errmsg("node %u needs ALTER EXTENSION paxoskv UPDATE for multi-writer tables", node_id),
					errhint("Run ALTER EXTENSION %s UPDATE on each node.", PAXOSKV_EXTENSION)));
}

void table_support_require(bool format_2)
{
	enum table_support support = find_support();

	if (support < (format_2 ? TABLES_FORMAT_2 : TABLES_FORMAT_1))
		table_support_refuse((uint32) paxoskv_node_id, support);
}

/* A node that reports nothing runs 0.3.0, or has been down since this one started, and counts as format 1. */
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

void table_support_create_schema(void)
{
	ObjectAddress schema;
	ObjectAddress extension;

	if (find_support() != TABLES_SCHEMA_TAKEN || OidIsValid(get_namespace_oid(REPLICATED_SCHEMA, true)))
		return;
	ObjectAddressSet(extension, ExtensionRelationId, get_extension_oid(PAXOSKV_EXTENSION, false));
	ObjectAddressSet(schema, NamespaceRelationId,
					 NamespaceCreate(REPLICATED_SCHEMA, BOOTSTRAP_SUPERUSERID, false));
	recordDependencyOn(&schema, &extension, DEPENDENCY_EXTENSION);
	CommandCounterIncrement();
}
