/*
 * local_wal.c - reads this node's WAL before the server starts, to find out what its data files may contain.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/timeline.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogreader.h"
#include "access/xlogrecovery.h"
#include "access/xlogutils.h"
#include "catalog/pg_control.h"
#include "storage/fd.h"
#include "storage/shmem.h"

#include "physical/local_wal.h"
#include "physical/node_file.h"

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

/* Reads from "start" to the end of the WAL.  The reader's EndRecPtr and ReadRecPtr mean nothing afterwards, so this returns them. */
static XLogReaderState *find_last_record(List *history, XLogRecPtr start, XLogRecPtr *last, XLogRecPtr *end)
{
	XLogReaderState *reader = local_wal_begin_reading(history, start);
	char *error;

	*last = *end = InvalidXLogRecPtr;
	while (XLogReadRecord(reader, &error) != NULL)
	{
		*last = reader->ReadRecPtr;
		*end = reader->EndRecPtr;
	}
	return reader;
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

/*
 * A rewind moves the minimum recovery point to a later timeline than that of "excused", which has covered all earlier acknowledgments.  The
 * fields for a backup's label would not do, because the end of any base backup that began at the same checkpoint resets them.
 */
bool local_wal_is_rewind_unfinished(void)
{
	static const volatile ControlFileData *file = NULL;

	if (node_file->excused.timeline == 0 || position_is_before(node_file->excused, node_file->acknowledged))
		return false;
	if (file == NULL)
		file = local_wal_control_file();
	return file->minRecoveryPointTLI > node_file->excused.timeline &&
		   GetXLogReplayRecPtr(NULL) < file->minRecoveryPoint;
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
	XLogRecPtr last;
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
		XLogReaderFree(find_last_record(history, file->checkPoint, &last, &file->minRecoveryPoint));
	if (file->minRecoveryPoint != InvalidXLogRecPtr)
		file->minRecoveryPointTLI = tliOfPointInHistory(file->minRecoveryPoint - 1, history);
}

/* ---------------------------------------------------------------- hint bits */

/* Returns where the last timeline that both histories have ends in either.  No timeline is begun twice (U6). */
static XLogRecPtr find_fork(List *history, List *source_history)
{
	XLogRecPtr fork = InvalidXLogRecPtr;
	ListCell *cell;

	foreach (cell, source_history)
	{
		TimeLineID timeline;
		uint32 high;
		uint32 low;

		if (sscanf(lfirst(cell), "%u %X/%X", &timeline, &high, &low) == 3 && tliInHistory(timeline, history))
		{
			XLogRecPtr own_end = tliSwitchPoint(timeline, history, NULL);

			fork = (uint64) high << 32 | low;
			if (own_end != InvalidXLogRecPtr)
				fork = Min(fork, own_end);
		}
	}
	return fork;
}

/* Returns the transaction that the record ends, if any. */
static TransactionId ended_transaction(XLogReaderState *reader)
{
	uint8 info = XLogRecGetInfo(reader);
	xl_xact_parsed_commit commit;
	xl_xact_parsed_abort abort;

	switch (XLogRecGetRmid(reader) == RM_XACT_ID ? info & XLOG_XACT_OPMASK : -1)
	{
		case XLOG_XACT_COMMIT:
			return XLogRecGetXid(reader);
		case XLOG_XACT_COMMIT_PREPARED:
			ParseCommitRecord(info, (xl_xact_commit *) XLogRecGetData(reader), &commit);
			return commit.twophase_xid;
		case XLOG_XACT_ABORT_PREPARED:
			ParseAbortRecord(info, (xl_xact_abort *) XLogRecGetData(reader), &abort);
			return abort.twophase_xid;
		default:
			/* Any other transaction that has aborted beyond the fork counts as aborted on the primary too. */
			return InvalidTransactionId;
	}
}

/*
 * A query on a standby sets hint bits without WAL, and they reach the disk if replay has dirtied the page.  pg_rewind and the recovery after
 * it restore only the pages that were changed since the last checkpoint before the fork.  So wrong hints can remain, but only for a
 * transaction that began before that checkpoint and has ended beyond the fork.
 */
bool local_wal_may_leave_hints(uint64 checkpoint, struct wal_position end, List *source_history)
{
	List *history = readTimeLineHistory(end.timeline);
	XLogRecPtr fork = find_fork(history, source_history);
	TransactionId oldest = InvalidTransactionId;
	XLogRecPtr at;
	XLogReaderState *reader = find_last_record(history, checkpoint, &at, &end.lsn);
	char *error;

	for (; at != InvalidXLogRecPtr; at = XLogRecGetPrev(reader))
	{
		TransactionId ended;
		uint8 kind;

		if (at < fork && !TransactionIdIsValid(oldest))
			return false;
		XLogBeginRead(reader, at);
		if (XLogReadRecord(reader, &error) == NULL)
			break;
		ended = at >= fork ? ended_transaction(reader) : InvalidTransactionId;
		if (TransactionIdIsValid(ended) &&
			(!TransactionIdIsValid(oldest) || TransactionIdPrecedes(ended, oldest)))
			oldest = ended;
		kind = XLogRecGetInfo(reader) & ~XLR_INFO_MASK;
		if (at < fork && XLogRecGetRmid(reader) == RM_XLOG_ID &&
			(kind == XLOG_CHECKPOINT_ONLINE || kind == XLOG_CHECKPOINT_SHUTDOWN))
			return TransactionIdPrecedes(
				oldest, XidFromFullTransactionId(((const CheckPoint *) XLogRecGetData(reader))->nextXid));
	}
	return true;
}
