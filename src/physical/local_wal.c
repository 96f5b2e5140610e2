/*
 * local_wal.c - reads this node's WAL before the server starts, to find out what its data files may contain.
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

#include "physical/local_wal.h"

/* ---------------------------------------------------------------- reading */

static void close_segment(XLogReaderState *reader)
{
	(void) close(reader->seg.ws_file);
}

/* The segment that contains a fork is complete only on the new timeline, so its last byte decides. */
static int read_page(XLogReaderState *reader, XLogRecPtr page, int length, XLogRecPtr record, char *buffer)
{
	XLogSegNo segment = page / wal_segment_size;
	char path[MAXPGPATH];
	ssize_t n;

	XLogFilePath(path, tliOfPointInHistory((segment + 1) * wal_segment_size - 1, reader->private_data),
				 segment, wal_segment_size);
	if (reader->seg.ws_segno != segment || reader->seg.ws_file < 0)
	{
		if (reader->seg.ws_file >= 0)
			close_segment(reader);
		reader->seg.ws_segno = segment;
		if ((reader->seg.ws_file = BasicOpenFile(path, O_RDONLY)) < 0 && errno == ENOENT)
			return -1;
	}
	/* An error must not pass for the end of the WAL, because replay may get further. */
	if (reader->seg.ws_file < 0 ||
		(n = pread(reader->seg.ws_file, buffer, XLOG_BLCKSZ, XLogSegmentOffset(page, wal_segment_size))) < 0)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not read file \"%s\": %m", path)));
	return n == XLOG_BLCKSZ ? XLOG_BLCKSZ : -1;
}

XLogReaderState *local_wal_begin_reading(List *history, XLogRecPtr start)
{
	XLogReaderState *reader = XLogReaderAllocate(
		wal_segment_size, NULL, XL_ROUTINE(.page_read = read_page, .segment_close = close_segment), history);

	if (reader == NULL)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	XLogBeginRead(reader, start);
	return reader;
}

/* Returns the end of the last record, or InvalidXLogRecPtr if there is none at "start". */
static XLogRecPtr find_end(List *history, XLogRecPtr start)
{
	XLogReaderState *reader = local_wal_begin_reading(history, start);
	XLogRecPtr end = InvalidXLogRecPtr;
	char *error;

	while (XLogReadRecord(reader, &error) != NULL)
		end = reader->EndRecPtr;
	XLogReaderFree(reader);
	return end;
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
	if (!InArchiveRecovery)
		ereport(FATAL,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("paxoskv cannot run physical mode on this version of PostgreSQL"),
				 errdetail("The server has begun a crash recovery despite its minimum recovery point.")));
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
		file->minRecoveryPoint = find_end(history, file->checkPoint);
	if (file->minRecoveryPoint != InvalidXLogRecPtr)
		file->minRecoveryPointTLI = tliOfPointInHistory(file->minRecoveryPoint - 1, history);
}
