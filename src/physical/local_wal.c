/*
 * local_wal.c - reads this node's WAL without replaying it, to find out where it ends, and so what the data files may contain.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogreader.h"
#include "access/xlogrecovery.h"
#include "access/xlogutils.h"
#include "catalog/pg_control.h"
#include "storage/fd.h"
#include "storage/shmem.h"

#include "physical/data_files.h"
#include "physical/local_wal.h"
#include "physical/timelines.h"
#include "store/shared/injection.h"

typedef struct WalFiles
{
	const char *directory;
	List *history;
} WalFiles;

/* ---------------------------------------------------------------- reading */

static void close_segment(XLogReaderState *reader)
{
	(void) close(reader->seg.ws_file);
}

static char *segment_path(const WalFiles *files, XLogSegNo segment)
{
	return file_join(files->directory, timelines_segment_name(segment, files->history));
}

static int read_page(XLogReaderState *reader, XLogRecPtr page, int length, XLogRecPtr record, char *buffer)
{
	XLogSegNo segment = page / wal_segment_size;
	ssize_t n;

	if (reader->seg.ws_segno != segment || reader->seg.ws_file < 0)
	{
		if (reader->seg.ws_file >= 0)
			close_segment(reader);
		reader->seg.ws_segno = segment;
		if ((reader->seg.ws_file = BasicOpenFile(segment_path(reader->private_data, segment), O_RDONLY)) <
				0 &&
			errno == ENOENT)
			return -1;
	}
	/* An error must not pass for the end of the WAL, because replay may get further. */
	if (reader->seg.ws_file < 0 ||
		(n = pread(reader->seg.ws_file, buffer, XLOG_BLCKSZ, XLogSegmentOffset(page, wal_segment_size))) < 0)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not read file \"%s\": %m",
														  segment_path(reader->private_data, segment))));
	return n == XLOG_BLCKSZ ? XLOG_BLCKSZ : -1;
}

static XLogReaderState *make_reader(const char *directory, List *history)
{
	WalFiles *files = palloc(sizeof(*files));
	XLogReaderState *reader = XLogReaderAllocate(
		wal_segment_size, NULL, XL_ROUTINE(.page_read = read_page, .segment_close = close_segment), files);

	if (reader == NULL)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	*files = (WalFiles){directory, history};
	return reader;
}

XLogReaderState *local_wal_begin_reading(List *history, XLogRecPtr start)
{
	XLogReaderState *reader = make_reader(XLOGDIR, history);

	XLogBeginRead(reader, start);
	return reader;
}

/* Returns the end of the last record, or 0 if there is none.  A writer flushes each segment before it begins the next, but may have died in the last. */
static XLogRecPtr read_to_end(XLogReaderState *reader)
{
	XLogRecPtr end = InvalidXLogRecPtr;
	char *error;

	while (XLogReadRecord(reader, &error) != NULL)
		end = reader->EndRecPtr;
	if (end != InvalidXLogRecPtr)
		fsync_fname(segment_path(reader->private_data, (end - 1) / wal_segment_size), false);
	XLogReaderFree(reader);
	return end;
}

XLogRecPtr local_wal_find_end(const char *directory, List *history, XLogSegNo segment)
{
	XLogReaderState *reader = make_reader(directory, history);

	if (XLogFindNextRecord(reader, segment * wal_segment_size) != InvalidXLogRecPtr)
		return read_to_end(reader);
	XLogReaderFree(reader);
	return InvalidXLogRecPtr;
}

/* ---------------------------------------------------------------- the minimum recovery point */

ControlFileData *local_wal_control_file(void)
{
	bool is_found;
	ControlFileData *file = ShmemInitStruct("Control File", sizeof(ControlFileData), &is_found);

	if (!is_found)
		elog(FATAL, "could not find pg_control in shared memory");
	return file;
}

static void check_no_crash_recovery(void)
{
	injection_point("replay_start");
	if (!InArchiveRecovery)
		ereport(FATAL,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("paxoskv cannot run physical mode on this version of PostgreSQL"),
				 errdetail("The server has begun a crash recovery despite its minimum recovery point.")));
}

/* U51: no worker runs before this returns, so it skips to the last position that the node has noted.  Replay finds any damage before that. */
static XLogRecPtr find_end_after(List *history, XLogRecPtr checkpoint)
{
	struct wal_position noted = node_file->acknowledged;
	XLogRecPtr end = InvalidXLogRecPtr;

	if (noted.lsn > checkpoint && noted.timeline == ((const TimeLineHistoryEntry *) linitial(history))->tli &&
		node_file_role() == ROLE_PRIMARY)
		end = local_wal_find_end(XLOGDIR, history, (noted.lsn - 1) / wal_segment_size);
	return end > checkpoint && end >= noted.lsn ? end
												: read_to_end(local_wal_begin_reading(history, checkpoint));
}

/*
 * A former primary's data files can have changes up to the end of its WAL, but pg_control does not say where that is.  PostgreSQL would
 * begin with a crash recovery, and a process that writes a page meanwhile stops maintaining the minimum recovery point for the rest of its
 * life.  So we find the end first.  The startup process writes the change to disk, after it has flushed the WAL.
 */
void local_wal_set_recovery_point(void)
{
	ControlFileData *file = local_wal_control_file();
	List *history;

	RmgrTable[RM_XLOG_ID].rm_startup = check_no_crash_recovery;
	if (file->state == DB_IN_ARCHIVE_RECOVERY || file->state == DB_SHUTDOWNED_IN_RECOVERY)
		return;
	/* Until its first checkpoint, a primary has its timeline only in the point that its promotion has left. */
	history = readTimeLineHistory(Max(file->minRecoveryPointTLI, file->checkPointCopy.ThisTimeLineID));
	/* A clone is consistent at the end of its backup, and only needs some point before that. */
	if (access(BACKUP_LABEL_FILE, F_OK) == 0)
		file->minRecoveryPoint = file->checkPoint + 1;
	else
		file->minRecoveryPoint = find_end_after(history, file->checkPoint);
	if (file->minRecoveryPoint != InvalidXLogRecPtr)
		file->minRecoveryPointTLI = tliOfPointInHistory(file->minRecoveryPoint - 1, history);
}
