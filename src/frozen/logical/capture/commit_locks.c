/*
 * commit_locks.c - keeps a committing transaction from blocking the apply worker, for which it waits (M4).
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/lsyscache.h"

#include "store/catalog/store_tables.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/capture/commit_locks.h"
#include "frozen/rows/table.h"

/* Apply may be queued behind DDL or VACUUM FULL on one of its tables, which this transaction has only read. */
List *locks_that_may_block_apply(void)
{
	Oid store_schema = get_namespace_oid(PAXOSKV_SCHEMA, true);
	List *relations = NIL;
	ListCell *cell;

	foreach (cell, locks_relations())
	{
		Oid schema = get_rel_namespace(lfirst_oid(cell));

		if (OidIsValid(schema) && (schema == replicated_schema() || schema == store_schema))
			relations = lappend_oid(relations, lfirst_oid(cell));
	}
	return relations;
}

void release_locks_that_block_apply(void)
{
	locks_release(locks_that_may_block_apply(), AccessShareLock);
}

void commit_lock_acquire(const LOCKTAG *tag, LOCKMODE mode)
{
	if (LockAcquire(tag, mode, false, true) != LOCKACQUIRE_NOT_AVAIL)
		return;
	release_locks_that_block_apply();
	(void) LockAcquire(tag, mode, false, false);
}
