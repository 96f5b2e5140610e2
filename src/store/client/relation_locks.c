/*
 * relation_locks.c - looks at and gives up locks of the transaction itself.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/array.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/timeout.h"

#include "pg_compat.h"
#include "store/client/relation_locks.h"

void locks_release(const List *relations, LOCKMODE mode)
{
	ResourceOwner owner = CurrentResourceOwner;
	ListCell *cell;

	CurrentResourceOwner = TopTransactionResourceOwner;
	foreach (cell, relations)
	{
		LOCKTAG tag;

		SET_LOCKTAG_RELATION(tag, MyDatabaseId, lfirst_oid(cell));
		while (compat_lock_is_held(&tag, mode) && LockRelease(&tag, mode, false))
			;
	}
	CurrentResourceOwner = owner;
}

bool locks_held(Oid relation, LOCKMODE weakest)
{
	LOCKTAG tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relation);
	for (LOCKMODE mode = weakest; mode <= AccessExclusiveLock; mode++)
		if (compat_lock_is_held(&tag, mode))
			return true;
	return false;
}

/* The backend's own lock table is private to PostgreSQL, so this takes a copy of the shared one, as pg_locks does. */
List *locks_relations(void)
{
	LockData *all = GetLockStatusData();
	List *relations = NIL;

	for (int i = 0; i < all->nelements; i++)
	{
		const LOCKTAG *tag = &all->locks[i].locktag;

		if (all->locks[i].pid == MyProcPid && tag->locktag_type == LOCKTAG_RELATION &&
			!IsCatalogRelationOid(tag->locktag_field2))
			relations = lappend_oid(relations, tag->locktag_field2);
	}
	pfree(all->locks);
	return relations;
}

/* ---------------------------------------------------------------- blocking processes */

List *blockers_of(int pid)
{
	/* Given this, the iterator needs no catalog, and so no transaction. */
	ArrayMetaState integers = {
		.element_type = INT4OID, .typlen = sizeof(int32), .typbyval = true, .typalign = TYPALIGN_INT};
	ArrayIterator pids = array_create_iterator(
		DatumGetArrayTypeP(DirectFunctionCall1(pg_blocking_pids, Int32GetDatum(pid))), 0, &integers);
	List *blockers = NIL;
	Datum value;
	bool is_null;

	while (array_iterate(pids, &value, &is_null))
		blockers = lappend_int(blockers, DatumGetInt32(value));
	return blockers;
}

bool blocks_any_of(List *pids)
{
	MemoryContext memory =
		AllocSetContextCreate(CurTransactionContext, "paxoskv blockers", ALLOCSET_SMALL_SIZES);
	MemoryContext context = MemoryContextSwitchTo(memory);
	bool found = false;
	ListCell *cell;

	foreach (cell, pids)
		found |= list_member_int(blockers_of(lfirst_int(cell)), MyProcPid);
	MemoryContextSwitchTo(context);
	MemoryContextDelete(memory);
	list_free(pids);
	return found;
}

bool blockers_have_waiters(void)
{
	List *pids = NIL;

	for (int i = 0; i < MaxBackends; i++)
		if (GetPGProcByNumber(i)->waitLock != NULL)
			pids = lappend_int(pids, GetPGProcByNumber(i)->pid);
	return blocks_any_of(pids);
}
