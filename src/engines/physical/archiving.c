/*
 * archiving.c - keeps the WAL archive complete across changes of the primary.
 *
 * PostgreSQL marks whatever a standby receives as archived, so the segments that a failed primary had yet to archive would be missing for
 * good.  It also never archives a filler.  At either gap, a restore ends early and reports success.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "engines/physical/archiving.h"
#include "engines/physical/board.h"

/*
 * A failover cannot wait for a whole backlog to be rewritten.  Only its oldest segments can be in the archive already, and its newest is
 * the likeliest to be incomplete.
 */
#define CLEARED_SEGMENTS_MAX 16

/* The segment that contains a fork is complete only on the new timeline, so the last byte decides. */
static char *segment_name(XLogSegNo segment, List *history)
{
	char *name = palloc(MAXFNAMELEN);

	XLogFileName(name, tliOfPointInHistory((segment + 1) * wal_segment_size - 1, history), segment,
				 wal_segment_size);
	return name;
}

static bool has_wal_page(int file, XLogSegNo segment, int offset)
{
	XLogPageHeaderData header;

	return pread(file, &header, sizeof(header), offset) != sizeof(header) ||
		   header.xlp_pageaddr == segment * wal_segment_size + offset;
}

/*
 * After a switch record, replay moves on without waiting for the zeros that fill the segment, so a standby may still have the end of a
 * recycled file there.  An archive that has the primary's copy would reject this one for good.  Returns whether the segment has such an end.
 */
static bool clear_padding(const char *name, XLogSegNo segment)
{
	static const char zeros[XLOG_BLCKSZ];
	int file = OpenTransientFile(psprintf(XLOGDIR "/%s", name), O_RDWR);
	bool is_padded = file >= 0 && !has_wal_page(file, segment, wal_segment_size - XLOG_BLCKSZ);
	int offset = 0;

	while (is_padded && has_wal_page(file, segment, offset))
		offset += XLOG_BLCKSZ;
	while (is_padded && offset < wal_segment_size && pwrite(file, zeros, XLOG_BLCKSZ, offset) == XLOG_BLCKSZ)
		offset += XLOG_BLCKSZ;
	if (file >= 0)
		(void) CloseTransientFile(file);
	return is_padded;
}

/* Returns false if this node does not have the file. */
static bool queue(const char *name)
{
	if (access(psprintf(XLOGDIR "/%s", name), F_OK) != 0)
		return false;
	XLogArchiveCleanup(name);
	XLogArchiveNotify(name);
	return true;
}

/* A crash may lose the status files, but then the next promotion begins at the same position. */
void archiving_take_over(const struct control *control)
{
	XLogSegNo end = control->fork.lsn / wal_segment_size;
	XLogSegNo first = control->archived_lsn != 0 ? Min(control->archived_lsn / wal_segment_size, end) : end;
	TimeLineID timeline = control->fork.timeline;
	XLogSegNo missing = 0;
	int n_cleared = 0;
	char name[MAXFNAMELEN];
	List *history;

	if (!XLogArchivingActive())
		return;
	/* PostgreSQL would archive this as a partial segment.  No restore reads those, and two winners' copies can differ under one name. */
	XLogFileName(name, timeline, end, wal_segment_size);
	if (XLogSegmentOffset(control->fork.lsn, wal_segment_size) != 0)
		XLogArchiveForceDone(name);
	history = readTimeLineHistory(timeline);
	/* The archiver takes history files first, so it has those of all timelines of which it has a segment. */
	if (control->archived_lsn != 0)
		timeline = tliOfPointInHistory(first * wal_segment_size - 1, history);
	while (++timeline < control->term)
	{
		TLHistoryFileName(name, timeline);
		(void) queue(name);
	}
	for (XLogSegNo segment = first; segment < end; segment++)
	{
		if (n_cleared < CLEARED_SEGMENTS_MAX || segment == end - 1)
			n_cleared += clear_padding(segment_name(segment, history), segment);
		if (!queue(segment_name(segment, history)))
			missing = segment;
	}
	if (missing != 0)
		ereport(WARNING,
				(errmsg("the WAL archive may lack segments up to %s", segment_name(missing, history)),
				 errdetail("The previous primary had not archived them, and this node does not have them."),
				 errhint("Take a new backup.")));
	pg_atomic_write_u64(&physical_board->archived_lsn, first * wal_segment_size);
}

void archiving_follow(void)
{
	XLogSegNo segment = pg_atomic_read_u64(&physical_board->archived_lsn) / wal_segment_size;
	static List *history = NIL;

	if (segment == 0 || RecoveryInProgress() || segment >= GetFlushRecPtr(NULL) / wal_segment_size)
		return;
	/* A primary's timeline changes only with a restart. */
	if (history == NIL)
	{
		MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

		history = readTimeLineHistory(GetWALInsertionTimeLine());
		MemoryContextSwitchTo(context);
	}
	while (segment < GetFlushRecPtr(NULL) / wal_segment_size &&
		   !XLogArchiveIsBusy(segment_name(segment, history)))
		segment++;
	pg_atomic_write_u64(&physical_board->archived_lsn, segment * wal_segment_size);
}
