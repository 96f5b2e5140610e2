/*
 * key_privileges.c - keeps PostgreSQL's own commands in line with privileges on keys.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/rls.h"

#include "client/privileges.h"
#include "protect/protect.h"
#include "shared/shmem.h"
#include "shared/workers.h"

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
		   table == store_find_relation("kv") && privileges_are_limited(PRIVILEGE_READ);
}

/* ---------------------------------------------------------------- pg_dump */

static const RangeVar *copied_table(const CopyStmt *copy)
{
	const SelectStmt *select = (const SelectStmt *) copy->query;

	if (select == NULL || !IsA(select, SelectStmt))
		return copy->relation;
	return list_length(select->fromClause) == 1 && IsA(linitial(select->fromClause), RangeVar)
			   ? linitial(select->fromClause)
			   : NULL;
}

/*
 * pg_dump turns row_security off, so that it gets an error instead of a partial table.  That error is needless if the policy of
 * paxoskv.kv hides nothing from the role.
 */
bool protect_copy_sees_all_keys(const Node *command)
{
	const RangeVar *table;

	if (row_security || !IsA(command, CopyStmt) || ((const CopyStmt *) command)->is_from)
		return false;
	table = copied_table((const CopyStmt *) command);
	return table != NULL && strcmp(table->relname, "kv") == 0 && OidIsValid(store_find_relation("kv")) &&
		   RangeVarGetRelid(table, NoLock, true) == store_find_relation("kv") &&
		   !privileges_are_limited(PRIVILEGE_READ);
}
