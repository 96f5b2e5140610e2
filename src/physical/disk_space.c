/*
 * disk_space.c - what a node does when its disk runs out of space.
 *
 * Handing over helps only if the successor will not fill its disk in the same way, as it would with the temporary files of the same queries,
 * or with the WAL for an archive that is down.  So the primary stays in those cases.  Before unarchived WAL fills the disk and crashes it,
 * it refuses writes until the archive works again.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "access/xlogrecovery.h"
#include "common/file_utils.h"
#include "common/relpath.h"
#include "replication/slot.h"
#include "replication/walreceiver.h"
#include "storage/fd.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/node_file.h"
#include "physical/tablespaces.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/vitals.h"

#define MB ((uint64) 1024 * 1024)
/* A query that fills the disk fails, and frees the space at once. */
#define FULL_MS 3000
/* The reserves are for what is written between two turns. */
#define WAL_RESERVE_SEGMENTS_MIN 6
#define DATA_RESERVE_SEGMENTS_MIN 4
#define RESERVE_BYTES_MAX (4096 * MB)
/* What initdb makes, without its WAL. */
#define EMPTY_DATA_BYTES (32 * MB)
#define BALLAST_FILE NODE_DIRECTORY "/ballast"
#define BALLAST_BYTES (8 * MB)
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

/* Returns 1% of that file system, within bounds. */
static uint64 reserve_of(const char *path, int n_segments_min)
{
	struct statvfs disk;
	uint64 share = statvfs(path, &disk) == 0 ? (uint64) disk.f_blocks * disk.f_frsize / 100 : 0;

	return Max((uint64) n_segments_min * wal_segment_size, Min(share, RESERVE_BYTES_MAX));
}

bool disk_is_full(int n_segments)
{
	uint64 bytes = (uint64) n_segments * wal_segment_size;

	return disk_has_less_than("base", bytes, 1) || disk_has_less_than(XLOGDIR, bytes, 1);
}

/* ---------------------------------------------------------------- the ballast */

void disk_keep_ballast(void)
{
	int file;

	if (file_exists(BALLAST_FILE) || disk_is_full(2) ||
		(file = BasicOpenFile(BALLAST_FILE, O_WRONLY | O_CREAT)) < 0)
		return;
	if (posix_fallocate(file, 0, BALLAST_BYTES) != 0)
		(void) disk_drop_ballast();
	(void) close(file);
}

bool disk_drop_ballast(void)
{
	return unlink(BALLAST_FILE) == 0;
}

/* ---------------------------------------------------------------- WAL */

static uint64 standby_reserve(void)
{
	return reserve_of(XLOGDIR, WAL_RESERVE_SEGMENTS_MIN);
}

/* The primary stops first, so that a standby with a disk of the same size never has to give up unarchived WAL. */
static uint64 primary_reserve(void)
{
	return standby_reserve() * 3 / 2;
}

/* New WAL goes into these first. */
static uint64 recycled_bytes(void)
{
	XLogRecPtr end = RecoveryInProgress() ? Max(GetWalRcvFlushRecPtr(NULL, NULL), node_file->acknowledged.lsn)
										  : GetInsertRecPtr();
	uint64 bytes = 0;
	ListCell *cell;

	foreach (cell, file_names_in(XLOGDIR))
	{
		TimeLineID timeline;
		XLogSegNo segment;

		if (!IsXLogFileName((char *) lfirst(cell)))
			continue;
		XLogFromFileName((char *) lfirst(cell), &timeline, &segment, wal_segment_size);
		bytes += segment > end / wal_segment_size ? wal_segment_size : 0;
	}
	return bytes;
}

/* The directory is read only if that can matter, because it may have very many files. */
static uint64 wal_room(void)
{
	uint64 room = disk_room(XLOGDIR);

	return room < primary_reserve() ? room + recycled_bytes() : room;
}

uint64 disk_lacks_wal_bytes(void)
{
	uint64 reserve = standby_reserve();
	uint64 room = wal_room();

	return reserve - Min(reserve, room);
}

/* Until replay has begun, asking for the summarizer's position is an error.  A gap in the summaries only makes the next backup a full one. */
static XLogRecPtr oldest_needed_lsn(XLogRecPtr lsn)
{
	XLogRecPtr unsummarized =
		GetXLogReplayRecPtr(NULL) != InvalidXLogRecPtr ? compat_oldest_unsummarized_lsn() : InvalidXLogRecPtr;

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
static bool watch_archive(bool is_witness_full)
{
	XLogRecPtr archived = pg_atomic_read_u64(&physical_board->archived_lsn);
	XLogRecPtr end = GetFlushRecPtr(NULL);
	uint64 reserve = primary_reserve();
	uint64 available = wal_room();
	bool is_out = archived != 0 && available < reserve && end > archived + standby_reserve() / 2;
	uint32 refuses = is_out || is_witness_full;

	pg_atomic_write_u32(&paxos_shared->state.vitals.is_witness_full, is_witness_full);
	if (pg_atomic_exchange_u32(&physical_board->refuses_writes, refuses) != refuses)
		ereport(
			LOG,
			(is_out ? errmsg("paxoskv is refusing writes, because unarchived WAL has nearly filled the disk")
			 : refuses
				 ? errmsg("paxoskv is refusing writes, because WAL has nearly filled the disk of a witness")
				 : errmsg("paxoskv is accepting writes again")));
	pg_atomic_write_u64(&paxos_shared->state.vitals.archive_left_s,
						archived != 0 ? estimate_time_left(archived, end, available - Min(available, reserve))
									  : 0);
	return is_out;
}

bool disk_refuses_writes(void)
{
	return pg_atomic_read_u32(&physical_board->refuses_writes) != 0;
}

/* ---------------------------------------------------------------- stored WAL */

bool disk_is_low_for_storing(void)
{
	return disk_room(XLOGDIR) < 2 * primary_reserve();
}

/* A witness stops well after the primary has, and still leaves room for its log.  Any other node needs the space for its clone. */
bool disk_watch_storing(XLogRecPtr start, XLogRecPtr end)
{
	uint64 reserve = primary_reserve();
	uint64 room = disk_room(XLOGDIR);
	uint64 left_s = estimate_time_left(start, end, room - Min(room, reserve));

	if (!paxoskv_witness)
		return !disk_is_low_for_storing();
	pg_atomic_write_u64(&paxos_shared->state.vitals.archive_left_s, left_s);
	pg_atomic_write_u32(&physical_board->is_out_of_room, room < reserve);
	return room >= reserve / 3;
}

/* ---------------------------------------------------------------- data */

static List *list_data_directories(void)
{
	List *paths = list_make1("base");
	ListCell *cell;

	foreach (cell, file_names_in(TABLESPACES))
		paths = lappend(paths,
						psprintf(TABLESPACES "/%s/%s", (char *) lfirst(cell), TABLESPACE_VERSION_DIRECTORY));
	return paths;
}

/* Returns the size of the temporary tables in a database's directory. */
static uint64 temporary_table_bytes(const char *path)
{
	DIR *directory = opendir(path);
	struct stat status;
	uint64 bytes = 0;

	if (directory == NULL)
		return 0;
	for (const struct dirent *entry; (entry = readdir(directory)) != NULL;)
		if (looks_like_temp_rel_name(entry->d_name) &&
			fstatat(dirfd(directory), entry->d_name, &status, 0) == 0)
			bytes += (uint64) status.st_blocks * 512;
	(void) closedir(directory);
	return bytes;
}

/* Returns the size of the temporary files and tables on the file system of that path. */
static uint64 temporary_bytes(const char *path)
{
	uint64 bytes = 0;
	ListCell *cell;
	ListCell *name;

	foreach (cell, list_data_directories())
		foreach (name, device_of(lfirst(cell)) == device_of(path) ? file_names_in(lfirst(cell)) : NIL)
			bytes += (strcmp(lfirst(name), PG_TEMP_FILES_DIR) == 0 ? tree_bytes : temporary_table_bytes)(
				file_join(lfirst(cell), lfirst(name)));
	return bytes;
}

static bool is_full_of_temporary_files(void)
{
	return temporary_bytes(disk_room("base") <= disk_room(XLOGDIR) ? "base" : XLOGDIR) >=
		   (uint64) wal_segment_size;
}

/* Temporary files do not count, because the standbys do not get them. */
uint64 disk_shortage(void)
{
	uint64 room = disk_refuses_writes() ? wal_room() : PG_UINT64_MAX;
	uint64 shortage = primary_reserve() - Min(primary_reserve(), room);
	ListCell *cell;

	foreach (cell, list_data_directories())
	{
		uint64 reserve = reserve_of(lfirst(cell), DATA_RESERVE_SEGMENTS_MIN);

		if ((room = disk_room(lfirst(cell))) < reserve && (room += temporary_bytes(lfirst(cell))) < reserve)
			shortage += reserve - room;
	}
	return shortage;
}

void disk_watch(bool is_witness_full)
{
	static uint64 had_room_ms = 0;
	bool is_full =
		disk_is_full(1) && (disk_has_less_than("base", wal_segment_size, 1) || recycled_bytes() == 0);

	if (!RecoveryInProgress())
	{
		bool is_inherited = watch_archive(is_witness_full) || (is_full && is_full_of_temporary_files());

		if (!is_full || is_inherited || had_room_ms == 0)
			had_room_ms = clock_ms();
		is_full = clock_ms() >= had_room_ms + FULL_MS;
	}
	pg_atomic_write_u32(&physical_board->is_disk_full, is_full);
}

/* ---------------------------------------------------------------- clones */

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

/* Returns what discarding would free of that much data. */
static uint64 freed_by_discarding(uint64 own)
{
	return own - Min(own, EMPTY_DATA_BYTES + wal_segment_size);
}

bool disk_has_room_for_clone(const List *parts)
{
	uint64 lacking = 0;
	bool fits_in_place = true;
	ListCell *cell;

	foreach (cell, parts)
	{
		const char *path = ((const ClonePart *) lfirst(cell))->path;
		uint64 available = disk_room(existing_ancestor(path));
		uint64 own;
		uint64 needed = sum_parts(parts, path, &own);

		if (may_compress(path))
			continue;
		lacking = Max(lacking, needed - Min(needed, available));
		fits_in_place &= needed - Min(needed, freed_by_discarding(own)) <= available;
	}
	pg_atomic_write_u64(&physical_board->clone_lacks_bytes, lacking);
	pg_atomic_write_u32(&physical_board->clone_needs_room, lacking > 0 && fits_in_place);
	return lacking == 0;
}

const char *disk_find_filled(const List *parts)
{
	ListCell *cell;

	foreach (cell, parts)
		if (disk_room(((const ClonePart *) lfirst(cell))->path) < (uint64) wal_segment_size)
			return ((const ClonePart *) lfirst(cell))->path;
	return NULL;
}

void disk_report_filled(const List *parts, const char *path)
{
	uint64 own;

	(void) sum_parts(parts, path, &own);
	pg_atomic_write_u64(&physical_board->clone_lacks_bytes, wal_segment_size);
	pg_atomic_write_u32(&physical_board->clone_needs_room, freed_by_discarding(own) > 0);
}
