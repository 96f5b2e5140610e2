/*
 * key_privileges.c - keeps PostgreSQL's own commands in line with privileges on keys.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/namespace.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/rls.h"

#include "store/client/privileges.h"
#include "store/protect/protect.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

/* ---------------------------------------------------------------- roles */

static bool has_grants(const char *role)
{
	ListCell *cell;

	/* Replay must follow the primary, which has made this check. */
	if (worker_kind != WORKER_OTHER || shmem_policy_use() != POLICY_PRESENT || !client_in_store_database())
		return false;
	foreach (cell, policy_grants(NULL))
		if (strcmp(((const KeyGrant *) lfirst(cell))->role, role) == 0)
			return true;
	return false;
}

/* Grants name their roles, because OIDs differ between nodes.  They would pass to the next role of that name. */
void protect_check_role_name(const char *role, const char *action)
{
	if (role != NULL && OidIsValid(get_role_oid(role, true)) && has_grants(role))
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot %s role \"%s\" because it has privileges on keys", action, role),
				 errhint("Revoke them first: SELECT paxos_revoke(role, privilege, partition, prefix) FROM "
						 "paxoskv.grants WHERE role = %s;",
						 quote_literal_cstr(role))));
}

/* ---------------------------------------------------------------- statistics */

/*
 * Row security lets leakproof operators use the statistics.  By comparing the row estimates of EXPLAIN for "value < constant", a role
 * could find out each value that ANALYZE has sampled.
 */
bool protect_hides_statistics(Oid table, AttrNumber column)
{
	return (column == KV_VALUE || column == KV_HASH) && OidIsValid(table) &&
		   table == store_find_relation("kv") &&
		   (privileges_are_limited(PRIVILEGE_READ) || privileges_hide_configuration());
}

/* ---------------------------------------------------------------- pg_dump and pg_restore */

/*
 * These programs turn row_security off, so that they get an error instead of a partial table.  The policy of paxoskv.kv must not cause
 * that error where it hides nothing.
 */

static bool is_kv(const RangeVar *table)
{
	return table != NULL && strcmp(table->relname, "kv") == 0 && OidIsValid(store_find_relation("kv")) &&
		   RangeVarGetRelid(table, NoLock, true) == store_find_relation("kv");
}

static bool names_other_table(Node *node, void *context)
{
	if (node != NULL && IsA(node, RangeVar))
		return !is_kv((const RangeVar *) node);
	return node != NULL && raw_expression_tree_walker(node, names_other_table, context);
}

static bool copies_only_kv(const CopyStmt *copy)
{
	const SelectStmt *select = (const SelectStmt *) copy->query;

	if (select == NULL)
		return !copy->is_from && is_kv(copy->relation);
	return IsA(select, SelectStmt) && list_length(select->fromClause) == 1 &&
		   IsA(linitial(select->fromClause), RangeVar) && is_kv(linitial(select->fromClause)) &&
		   !names_other_table(copy->query, NULL);
}

static List *add_relations_of_query(List *relations, Query *query)
{
	List *used;
	List *other_objects;
	bool has_row_security;

	extract_query_dependencies((Node *) query, &used, &other_objects, &has_row_security);
	return list_concat_unique_oid(relations, used);
}

/* The lock is not kept, because the caller's privileges have not been checked yet, and REFRESH takes a stronger one. */
static List *add_relations_of_view(List *relations, Oid view)
{
	Relation relation = try_relation_open(view, AccessShareLock);

	if (relation == NULL)
		return relations;
	for (int i = 0; relation->rd_rules != NULL && i < relation->rd_rules->numLocks; i++)
		if (relation->rd_rules->rules[i]->event == CMD_SELECT)
			relations = add_relations_of_query(
				relations, copyObject(linitial_node(Query, relation->rd_rules->rules[i]->actions)));
	relation_close(relation, AccessShareLock);
	return relations;
}

/* Whether paxoskv.kv, and no other table with row security, is among the relations or behind the views among them. */
static bool only_kv_has_row_security(List *relations)
{
	Oid kv = store_find_relation("kv");

	for (int i = 0; i < list_length(relations); i++)
	{
		Oid relation = list_nth_oid(relations, i);

		if (get_rel_relkind(relation) == RELKIND_VIEW)
			relations = add_relations_of_view(relations, relation);
		else if (relation != kv && check_enable_rls(relation, InvalidOid, true) != RLS_NONE)
			return false;
	}
	return list_member_oid(relations, kv);
}

static bool refreshes_from_kv(const RefreshMatViewStmt *refresh)
{
	Oid view = RangeVarGetRelid(refresh->relation, NoLock, true);

	return get_rel_relkind(view) == RELKIND_MATVIEW &&
		   only_kv_has_row_security(add_relations_of_view(NIL, view));
}

bool protect_needs_row_security(const Node *command)
{
	if (row_security)
		return false;
	switch (nodeTag(command))
	{
		case T_CopyStmt:
			return copies_only_kv((const CopyStmt *) command) && !privileges_are_limited(PRIVILEGE_READ);
		case T_DeclareCursorStmt:
			return only_kv_has_row_security(
					   add_relations_of_query(NIL, (Query *) ((const DeclareCursorStmt *) command)->query)) &&
				   !privileges_are_limited(PRIVILEGE_READ);
		case T_RefreshMatViewStmt:
			/* The view gets the keys that its owner may read, as it did before the dump. */
			return refreshes_from_kv((const RefreshMatViewStmt *) command);
		default:
			return false;
	}
}
