/*
 * role_list.c - tells a session in any database whether a role is replicated.
 *
 * Roles belong to the whole server, but their list is a table of the store's database.  Other sessions read its pages without the
 * relation cache, as CREATE DATABASE reads its template's pg_class.  Unlike a copy in shared memory, that is never out of date.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "storage/smgr.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "frozen/logical/board.h"
#include "serving/guard/relay_role.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "frozen/logical/role_list.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

void role_list_publish(void)
{
	Relation table = store_open_table(LIST_TABLE);
	TableLocation location = {.database = MyDatabaseId,
							  .relation = RelationGetRelid(table),
							  .tablespace = OidIsValid(table->rd_rel->reltablespace)
												? table->rd_rel->reltablespace
												: MyDatabaseTableSpace,
							  .file = table->rd_rel->relfilenode};

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	logical_board->object_list = location;
	LWLockRelease(paxos_shared->status_lock);
	table_close(table, AccessShareLock);
}

/* A dirty snapshot also shows the roles that an open transaction is adding.  Both columns have a fixed width and no alignment. */
static List *append_page(List *objects, Buffer buffer, Oid relation)
{
	Page page = BufferGetPage(buffer);
	OffsetNumber last = PageGetMaxOffsetNumber(page);
	SnapshotData dirty;

	InitDirtySnapshot(dirty);
	for (OffsetNumber offset = FirstOffsetNumber; offset <= last; offset++)
	{
		ItemId item = PageGetItemId(page, offset);
		HeapTupleData tuple = {.t_len = ItemIdGetLength(item), .t_tableOid = relation};

		if (!ItemIdIsNormal(item))
			continue;
		tuple.t_data = (HeapTupleHeader) PageGetItem(page, item);
		ItemPointerSet(&tuple.t_self, BufferGetBlockNumber(buffer), offset);
		if (HeapTupleSatisfiesVisibility(&tuple, &dirty, buffer))
			objects = lappend(objects,
							  memcpy(palloc(sizeof(ListedObject)), GETSTRUCT(&tuple), sizeof(ListedObject)));
	}
	return objects;
}

/* Returns NIL if VACUUM FULL has replaced the file since its location was published. */
static List *read_objects(TableLocation location)
{
	RelFileLocator file = {location.tablespace, location.database, location.file};
	LockRelId lock = {.relId = location.relation, .dbId = location.database};
	List *objects = NIL;
	SMgrRelation storage;
	BlockNumber n_blocks;

	LockRelationId(&lock, AccessShareLock);
	storage = smgropen(file, COMPAT_NOT_TEMPORARY);
	n_blocks = smgrexists(storage, MAIN_FORKNUM) ? smgrnblocks(storage, MAIN_FORKNUM) : 0;
	for (BlockNumber block = 0; block < n_blocks; block++)
	{
		Buffer buffer = ReadBufferWithoutRelcache(file, MAIN_FORKNUM, block, RBM_NORMAL, NULL, true);

		LockBuffer(buffer, BUFFER_LOCK_SHARE);
		objects = append_page(objects, buffer, location.relation);
		UnlockReleaseBuffer(buffer);
	}
	UnlockRelationId(&lock, AccessShareLock);
	return objects;
}

static bool is_listed(const char *role)
{
	TableLocation location;
	List *objects;
	bool is_complete;
	ListCell *cell;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	location = logical_board->object_list;
	LWLockRelease(paxos_shared->status_lock);
	objects = OidIsValid(location.relation) ? read_objects(location) : NIL;
	is_complete = objects != NIL;
	foreach (cell, objects)
	{
		const ListedObject *object = lfirst(cell);

		if (object->kind == LISTED_ROLE && strcmp(NameStr(object->name), role) == 0)
			return true;
		is_complete &= object->kind != LISTED_INCOMPLETE;
	}
	if (!is_complete)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("could not determine whether role \"%s\" is replicated", role),
						errdetail("This node has not loaded the list of replicated roles yet."),
						errhint("Retry, or run the statement in database \"%s\".", paxoskv_database)));
	return false;
}

Placement role_placement(Oid role)
{
	Placement placement = object_placement(AuthIdRelationId, role);

	if (placement == PLACED_LOCAL && !client_in_store_database() && is_listed(GetUserNameFromId(role, false)))
		return PLACED_REPLICATED;
	return placement;
}

List *relay_roles_find_local(void)
{
	Relation list = paxoskv_relay_roles[0] != '\0' ? store_try_open_table("replicated_objects") : NULL;
	List *names = NIL;
	Relation catalog;
	SysScanDesc scan;
	HeapTuple tuple;

	if (list == NULL)
		return NIL;
	catalog = table_open(AuthIdRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (objects_are_replicated() && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_authid role = (Form_pg_authid) GETSTRUCT(tuple);
		const char *name = NameStr(role->rolname);

		if (role->rolcanlogin && role->oid != BOOTSTRAP_SUPERUSERID && !objects_contain(LISTED_ROLE, name) &&
			is_in_relay_roles(name))
			names = lappend(names, pstrdup(name));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	table_close(list, AccessShareLock);
	return names;
}
