/*
 * disk_space.c - what a node does when its disk runs out of space.
 *
 * Handing over helps only if the successor will not fill its disk in the same way, as it would with the temporary files of the same queries,
 * or with the WAL for an archive that is down.  So the primary stays in those cases.  Before unarchived WAL fills the disk and crashes it,
 * it refuses writes until the archive works again.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "common/file_utils.h"
#include "replication/slot.h"
#include "storage/fd.h"

#include "pg_compat.h"
#include "engines/physical/board.h"
#include "engines/physical/data_files.h"
#include "engines/physical/disk_space.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/vitals.h"

#define MB ((uint64) 1024 * 1024)
/* A query that fills the disk fails, and frees the space at once. */
#define FULL_MS 3000
/* A standby keeps this much free for the WAL that arrives between two turns: 1% of the disk, within these bounds. */
#define RESERVE_SEGMENTS_MIN 6
#define RESERVE_BYTES_MAX (4096 * MB)
/* What initdb makes, without its WAL. */
#define EMPTY_DATA_BYTES (32 * MB)
#define BTRFS_MAGIC 0x9123683E
#define ZFS_MAGIC 0x2FC12FC1

uint64 disk_room(const char *path)
{
	struct statvfs disk;

	return statvfs(path, &disk) == 0 ? (uint64) disk.f_bavail * disk.f_frsize : PG_UINT64_MAX;
}

/* Files may come and go meanwhile.  Only the path itself may be a symbolic link. */
static uint64 tree_bytes(const char *path)
{
	DIR *directory = opendir(path);
	uint64 bytes = 0;

	if (directory == NULL)
		return 0;
	for (const struct dirent *entry; (entry = readdir(directory)) != NULL;)
	{
		char *child = file_join(path, entry->d_name);
		struct stat status;

		if (entry->d_name[0] != '.' && lstat(child, &status) == 0)
			bytes += S_ISDIR(status.st_mode) ? tree_bytes(child) : (uint64) status.st_blocks * 512;
		pfree(child);
	}
	(void) closedir(directory);
	return bytes;
}

bool disk_is_full(int n_segments)
{
	uint64 bytes = (uint64) n_segments * wal_segment_size;

	return disk_has_less_than("base", bytes, 1) || disk_has_less_than(XLOGDIR, bytes, 1);
}

/* ---------------------------------------------------------------- WAL */

static uint64 standby_reserve(void)
{
	struct statvfs disk;
	uint64 share = statvfs(XLOGDIR, &disk) == 0 ? (uint64) disk.f_blocks * disk.f_frsize / 100 : 0;

	return Max((uint64) RESERVE_SEGMENTS_MIN * wal_segment_size, Min(share, RESERVE_BYTES_MAX));
}

/* The primary stops first, so that a standby with a disk of the same size never has to give up unarchived WAL. */
static uint64 primary_reserve(void)
{
	return standby_reserve() * 3 / 2;
}

uint64 disk_lacks_wal_bytes(void)
{
	uint64 reserve = standby_reserve();

	return reserve - Min(reserve, disk_room(XLOGDIR));
}

static XLogRecPtr oldest_needed_lsn(XLogRecPtr lsn)
{
	XLogRecPtr unsummarized = compat_oldest_unsummarized_lsn();

	lsn -= Min(lsn, (uint64) wal_keep_size_mb * MB);
	if (unsummarized != InvalidXLogRecPtr)
		lsn = Min(lsn, unsummarized);
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		SpinLockAcquire(&slot->mutex);
		if (slot->in_use && slot->data.restart_lsn != InvalidXLogRecPtr)
			lsn = Min(lsn, slot->data.restart_lsn);
		SpinLockRelease(&slot->mutex);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return lsn;
}

/* PostgreSQL does this only at a restartpoint, which needs a new checkpoint record, for which a standby with a full disk has no room. */
void disk_free_wal(XLogRecPtr redo)
{
	bool archives = XLogArchivingAlways() || !RecoveryInProgress();
	XLogSegNo first;
	ListCell *cell;

	if (disk_room(XLOGDIR) >= primary_reserve())
		return;
	first = oldest_needed_lsn(redo) / wal_segment_size;
	foreach (cell, file_names_in(XLOGDIR))
	{
		const char *name = lfirst(cell);
		TimeLineID timeline;
		XLogSegNo segment;

		if (!IsXLogFileName(name))
			continue;
		XLogFromFileName(name, &timeline, &segment, wal_segment_size);
		if (segment < first && (!archives || XLogArchiveCheckDone(name)) &&
			unlink(file_join(XLOGDIR, name)) == 0)
			XLogArchiveCleanup(name);
	}
}

/* ---------------------------------------------------------------- an outage of the archive */

/* Returns for how many seconds the space will last, if WAL is written at the same rate as since the archive last advanced; or 0. */
static uint64 estimate_time_left(XLogRecPtr archived, XLogRecPtr end, uint64 room)
{
	static XLogRecPtr last_archived = InvalidXLogRecPtr;
	static XLogRecPtr end_then;
	static uint64 then_ms;

	if (archived != last_archived)
	{
		last_archived = archived;
		end_then = end;
		then_ms = clock_ms();
	}
	if (end <= end_then)
		return 0;
	return (uint64) ((double) room / (double) (end - end_then) * (double) (clock_ms() - then_ms) / 1000) + 1;
}

/* Returns whether unarchived WAL has used up the space. */
static bool watch_archive(void)
{
	XLogRecPtr archived = pg_atomic_read_u64(&physical_board->archived_lsn);
	XLogRecPtr end = GetFlushRecPtr(NULL);
	uint64 reserve = primary_reserve();
	uint64 available = disk_room(XLOGDIR);
	bool is_out = archived != 0 && available < reserve && end > archived + standby_reserve() / 2;

	if (pg_atomic_exchange_u32(&physical_board->refuses_writes, is_out) != (uint32) is_out)
		ereport(LOG,
				(is_out
					 ? errmsg("paxoskv is refusing writes, because unarchived WAL has nearly filled the disk")
					 : errmsg("paxoskv is accepting writes again")));
	pg_atomic_write_u64(&paxos_shared->state.vitals.archive_left_s,
						archived != 0 ? estimate_time_left(archived, end, available - Min(available, reserve))
									  : 0);
	return is_out;
}

void disk_check_write(void)
{
	if (pg_atomic_read_u32(&physical_board->refuses_writes) != 0)
		ereport(
			ERROR,
			(errcode(ERRCODE_DISK_FULL),
			 errmsg("cannot write while unarchived WAL nearly fills the disk of node %d", paxoskv_node_id),
			 errdetail("Nothing was changed."),
			 errhint("Repair WAL archiving, or enlarge the disk. Writes then resume automatically.")));
}

void disk_watch(void)
{
	static uint64 had_room_ms = 0;
	bool is_full = disk_is_full(1);

	if (!RecoveryInProgress())
	{
		bool is_inherited = watch_archive() ||
							(is_full && tree_bytes("base/" PG_TEMP_FILES_DIR) >= (uint64) wal_segment_size);

		if (!is_full || is_inherited || had_room_ms == 0)
			had_room_ms = clock_ms();
		is_full = clock_ms() >= had_room_ms + FULL_MS;
	}
	pg_atomic_write_u32(&physical_board->is_disk_full, is_full);
}

/* ---------------------------------------------------------------- clones */

/* A tablespace's directory need not exist yet. */
static const char *existing_ancestor(const char *path)
{
	char *ancestor = pstrdup(path);

	while (access(ancestor, F_OK) != 0 && strlen(ancestor) > 1)
		get_parent_directory(ancestor);
	return ancestor;
}

static dev_t device_of(const char *path)
{
	struct stat status;

	return stat(existing_ancestor(path), &status) == 0 ? status.st_dev : 0;
}

/* On these file systems, a file's size says little about the space that it takes. */
static bool may_compress(const char *path)
{
	struct statfs disk;

	return statfs(existing_ancestor(path), &disk) == 0 &&
		   ((uint32) disk.f_type == BTRFS_MAGIC || (uint32) disk.f_type == ZFS_MAGIC);
}

/* Returns what those of the parts need that share a file system with "path".  *own gets what this node has of them. */
static uint64 sum_parts(const List *parts, const char *path, uint64 *own)
{
	uint64 bytes = 0;
	ListCell *cell;

	*own = 0;
	foreach (cell, parts)
	{
		const ClonePart *part = lfirst(cell);

		if (device_of(part->path) != device_of(path))
			continue;
		bytes += part->bytes;
		*own += tree_bytes(part->own_files);
	}
	return bytes;
}

/* The copy also needs room for the WAL that is written meanwhile.  That is unknown, so a tight fit is tried, and blamed if the copy fails. */
bool disk_has_room_for_clone(const List *parts)
{
	uint64 lacking = 0;
	bool is_tight = false;
	bool fits_in_place = true;
	ListCell *cell;

	foreach (cell, parts)
	{
		const char *path = ((const ClonePart *) lfirst(cell))->path;
		uint64 available = disk_room(existing_ancestor(path));
		uint64 own;
		uint64 needed = sum_parts(parts, path, &own);
		uint64 freed = own - Min(own, EMPTY_DATA_BYTES + wal_segment_size);

		if (may_compress(path))
			continue;
		lacking = Max(lacking, needed - Min(needed, available));
		is_tight |= freed > 0 && available < needed + needed / 10;
		fits_in_place &= needed - Min(needed, freed) <= available;
	}
	pg_atomic_write_u64(&physical_board->clone_lacks_bytes, lacking);
	pg_atomic_write_u32(&physical_board->clone_needs_room, is_tight && fits_in_place);
	return lacking == 0;
}
