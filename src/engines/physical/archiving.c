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

#include "engines/physical/archiving.h"
#include "engines/physical/board.h"

/* The segment that contains a fork is complete only on the new timeline, so the last byte decides. */
static char *segment_name(XLogSegNo segment, List *history)
{
	char *name = palloc(MAXFNAMELEN);

	XLogFileName(name, tliOfPointInHistory((segment + 1) * wal_segment_size - 1, history), segment,
				 wal_segment_size);
	return name;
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
	char name[MAXFNAMELEN];
	List *history;

	if (!XLogArchivingActive())
		return;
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
		if (!queue(segment_name(segment, history)))
			missing = segment;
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
	List *history;

	if (segment == 0 || RecoveryInProgress() || segment >= GetFlushRecPtr(NULL) / wal_segment_size)
		return;
	history = readTimeLineHistory(GetWALInsertionTimeLine());
	while (segment < GetFlushRecPtr(NULL) / wal_segment_size &&
		   !XLogArchiveIsBusy(segment_name(segment, history)))
		segment++;
	pg_atomic_write_u64(&physical_board->archived_lsn, segment * wal_segment_size);
}
