/*
 * disk_space.c - estimates the room that a copy needs, and checks that the database has it.
 */
#include "postgres.h"

#include <sys/statvfs.h>

#include "access/relation.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/rel.h"

#include "store/catalog/disk_space.h"

#define SAMPLED_PAGES 64
/* The bloat of a smaller relation does not matter. */
#define SAMPLING_MIN_PAGES 4096

/* By its size on disk, a bloated table would be refused on a disk that has room for its rows. */
static uint64 used_bytes(Relation relation, bool may_read)
{
	uint64 pages = RELKIND_HAS_STORAGE(relation->rd_rel->relkind) ? RelationGetNumberOfBlocks(relation) : 0;
	uint64 used = 0;

	if (!may_read || pages < SAMPLING_MIN_PAGES)
		return pages * BLCKSZ;
	for (uint64 i = 0; i < SAMPLED_PAGES; i++)
	{
		Buffer buffer = ReadBuffer(relation, (BlockNumber) (pages * i / SAMPLED_PAGES));
		Page page = BufferGetPage(buffer);

		LockBuffer(buffer, BUFFER_LOCK_SHARE);
		used += PageIsNew(page) ? 0 : BLCKSZ - PageGetExactFreeSpace(page);
		UnlockReleaseBuffer(buffer);
	}
	return used * pages / SAMPLED_PAGES;
}

/* Indexes are not read, because a damaged one must not prevent a backup.  They count as being as bloated as their table. */
static TableSize measure(Oid id, bool may_read)
{
	TableSize size = {0};
	Relation relation;
	ListCell *cell;

	if (!OidIsValid(id) || !ConditionalLockRelationOid(id, AccessShareLock))
		return size;
	if ((relation = try_relation_open(id, NoLock)) != NULL)
	{
		TableSize toast = measure(relation->rd_rel->reltoastrelid, may_read);
		uint64 whole = used_bytes(relation, false);

		size.rows = used_bytes(relation, may_read);
		foreach (cell, relation->rd_rel->relhasindex ? RelationGetIndexList(relation) : NIL)
			size.indexes += measure(lfirst_oid(cell), false).rows;
		if (size.rows < whole)
			size.indexes = (uint64) ((double) size.indexes * (double) size.rows / (double) whole);
		size = (TableSize){size.rows + toast.rows, size.indexes + toast.indexes};
		relation_close(relation, NoLock);
		/* The relation cache would otherwise grow with the number of tables. */
		RelationCacheInvalidateEntry(id);
	}
	UnlockRelationOid(id, AccessShareLock);
	return size;
}

TableSize disk_size_of(Oid table)
{
	return measure(table, true);
}

/* Some file systems report no size. */
uint64 disk_free_bytes(void)
{
	struct statvfs disk;

	if (statvfs(DatabasePath, &disk) != 0 || disk.f_blocks == 0)
		return PG_INT64_MAX;
	return (uint64) disk.f_bavail * disk.f_frsize;
}

static char *pretty(uint64 bytes)
{
	return TextDatumGetCString(DirectFunctionCall1(pg_size_pretty, Int64GetDatum((int64) bytes)));
}

/* A restore replaces at most the whole database. */
void disk_check_capacity(uint64 needed)
{
	uint64 free_bytes = disk_free_bytes();

	if (needed > free_bytes &&
		needed > free_bytes + DatumGetUInt64(
								  DirectFunctionCall1(pg_database_size_oid, ObjectIdGetDatum(MyDatabaseId))))
		ereport(ERROR, (errcode(ERRCODE_DISK_FULL), errmsg("not enough disk space for the copy"),
						errdetail("It needs about %s, and the database's file system has %s free.",
								  pretty(needed), pretty(free_bytes)),
						errhint("Free some space, or enlarge the file system.")));
}
