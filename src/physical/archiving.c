/*
 * archiving.c - keeps the WAL archive complete across changes of the primary.
 *
 * PostgreSQL marks whatever a standby receives as archived, so the segments that a failed primary had yet to archive would be missing for
 * good.  It also never archives a filler.  At either gap, a restore ends early and reports success.
 *
 * So a new primary queues those segments.  If it lacks some, as a fresh clone does, it fetches them from the other members.
 */
#include "postgres.h"

#include <signal.h>
#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/pgarch.h"
#include "storage/copydir.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "physical/archiving.h"
#include "physical/board.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/slots.h"
#include "physical/timelines.h"
#include "physical/tunnel.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/*
 * A failover cannot wait for a whole backlog to be rewritten.  Only its oldest segments can be in the archive already, and its newest is
 * the likeliest to be incomplete.
 */
#define CLEARED_SEGMENTS_MAX 16
/* No segment is smaller than one query's share, and a row has to fit into a message between nodes. */
#define QUERY_BYTES (1024 * 1024)
#define ROW_BYTES (32 * 1024)
#define ARCHIVER_RETRY_MS 10000
#define FETCH_PAUSE_MS 1000
#define FETCH_PATIENCE_TIMEOUTS 15
#define FETCHED_FILE XLOGDIR "/pgsql_tmp_fetched"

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

/* Returns 0 if that is not the name of a segment. */
static XLogSegNo segment_of(const char *name)
{
	TimeLineID timeline;
	XLogSegNo segment = 0;

	if (IsXLogFileName(name))
		XLogFromFileName(name, &timeline, &segment, wal_segment_size);
	return segment;
}

/* A former primary can have the only copy.  Segments beyond the fork are of no use, and the last one is incomplete. */
void archiving_keep_segments(const struct control *control, struct wal_position end)
{
	uint64 end_lsn = end.timeline == control->term ? end.lsn : Min(end.lsn, control->fork.lsn);
	uint64 first_lsn = Min(control->archived_lsn != 0 ? control->archived_lsn : end_lsn, slots_oldest_lsn());
	ListCell *cell;

	pg_atomic_write_u32(&physical_board->has_copied_slots, 0);
	if (first_lsn >= end_lsn || !file_try_make_directory(UNARCHIVED_WAL))
		return;
	foreach (cell, file_names_in(XLOGDIR))
	{
		const char *path = file_join(XLOGDIR, lfirst(cell));
		XLogSegNo segment = segment_of(lfirst(cell));

		if (segment >= first_lsn / wal_segment_size && segment < end_lsn / wal_segment_size &&
			link(path, file_join(UNARCHIVED_WAL, lfirst(cell))) != 0 && errno != EEXIST)
			ereport(LOG, (errcode_for_file_access(), errmsg("could not link file \"%s\": %m", path)));
	}
	fsync_fname(UNARCHIVED_WAL, true);
}

static bool may_be_unarchived(const struct control *control, const char *name)
{
	return control->archived_lsn != 0 && segment_of(name) >= control->archived_lsn / wal_segment_size;
}

bool archiving_take_kept_segment(const struct control *control, const char *name, const char *path)
{
	char *kept = file_join(UNARCHIVED_WAL, name);

	if (!may_be_unarchived(control, name) || !file_exists(kept))
		return rename(kept, path) == 0;
	(void) unlink(path);
	copy_file(kept, unconstify(char *, path));
	return true;
}

/* U38: like other unarchived WAL, these are given up for lack of space. */
static void drop_kept_segments(void)
{
	List *names = file_names_in(UNARCHIVED_WAL);
	const struct control *control = names != NIL ? physical_read_control() : NULL;
	ListCell *cell;

	foreach (cell, control != NULL && physical_is_current(control) ? names : NIL)
		if ((!may_be_unarchived(control, lfirst(cell)) &&
			 pg_atomic_read_u32(&physical_board->has_copied_slots) != 0) ||
			(RecoveryInProgress() && disk_lacks_wal_bytes() > 0))
			file_remove_tree(file_join(UNARCHIVED_WAL, lfirst(cell)));
}

/* Returns false if this node does not have the file. */
static bool queue(const char *name)
{
	if (access(file_join(XLOGDIR, name), F_OK) != 0)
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
			n_cleared += clear_padding(timelines_segment_name(segment, history), segment);
		if (!queue(timelines_segment_name(segment, history)))
			missing = segment;
	}
	pg_atomic_write_u64(&physical_board->missing_lsn, missing != 0 ? (missing + 1) * wal_segment_size : 0);
	pg_atomic_write_u64(&physical_board->archived_lsn, first * wal_segment_size);
}

bool archiving_has_earlier_wal(const struct control *control)
{
	return control->archived_lsn != 0 &&
		   control->archived_lsn / wal_segment_size < control->fork.lsn / wal_segment_size;
}

/* ---------------------------------------------------------------- fetching */

/* A file of that name can also be a recycled one, or another system's. */
static bool is_segment_start(const char *bytes, XLogSegNo segment, uint64 system_id)
{
	const XLogLongPageHeaderData *header = (const XLogLongPageHeaderData *) bytes;

	return header->std.xlp_pageaddr == segment * wal_segment_size && header->xlp_sysid == system_id;
}

enum job_state archiving_download(const struct control *control, uint32 node_id, XLogSegNo segment,
								  const char *name, int file)
{
	static const char query[] =
		"SELECT encode(coalesce(pg_read_binary_file('" XLOGDIR "/' || name, start, length, true), "
		"pg_read_binary_file('" UNARCHIVED_WAL "/' || name, start, length, true)), 'hex') "
		"FROM (VALUES ('%s', %d)) AS file (name, length), generate_series(%d, %d, %d) AS start";
	char *bytes = palloc(ROW_BYTES);

	for (int offset = 0; offset < wal_segment_size;)
	{
		List *rows;
		ListCell *cell;

		if (tunnel_query_member(control, node_id, NULL,
								psprintf(query, name, ROW_BYTES, offset, offset + QUERY_BYTES - 1, ROW_BYTES),
								&rows) != NULL ||
			rows == NIL)
			return JOB_PENDING;
		foreach (cell, rows)
		{
			if (lfirst(cell) == NULL || strlen(lfirst(cell)) != (size_t) 2 * ROW_BYTES)
				return JOB_FAILED;
			(void) hex_decode(lfirst(cell), (size_t) 2 * ROW_BYTES, bytes);
			if (offset == 0 && !is_segment_start(bytes, segment, control->system_id))
				return JOB_FAILED;
			if (pwrite(file, bytes, ROW_BYTES, offset) != ROW_BYTES)
				return JOB_PENDING;
			offset += ROW_BYTES;
		}
		list_free_deep(rows);
	}
	return JOB_DONE;
}

/* A member's copy is complete if its WAL goes further.  One that is down or rejoining may still turn out to have it. */
static enum job_state ask_members(XLogSegNo segment, const char *name, int file)
{
	const struct control *control = physical_read_control();
	uint32 live = physical_live_places(control);
	enum job_state result = JOB_FAILED;

	for (int i = 0; i < (int) control->config.n_members && result != JOB_DONE; i++)
	{
		uint32 node_id = control->config.members[i].node_id;
		enum job_state answer = JOB_PENDING;

		if (node_id == (uint32) paxoskv_node_id || control_place(control, node_id) < 0)
			continue;
		if ((live >> i & 1) != 0 && control->nodes[i].report.position.lsn >= (segment + 1) * wal_segment_size)
			answer = archiving_download(control, node_id, segment, name, file);
		if (answer != JOB_FAILED)
			result = answer;
	}
	return result;
}

/* A segment from before this node's clone is copied, because PostgreSQL may remove or recycle whatever is in pg_wal. */
static enum job_state obtain(XLogSegNo segment, const char *name)
{
	char *kept = file_join(UNARCHIVED_WAL, name);
	enum job_state result;
	int file;

	(void) unlink(FETCHED_FILE);
	if (file_exists(kept))
	{
		copy_file(kept, FETCHED_FILE);
		return JOB_DONE;
	}
	if ((file = OpenTransientFile(FETCHED_FILE, O_WRONLY | O_CREAT)) < 0)
		return JOB_PENDING;
	result = ask_members(segment, name, file);
	(void) CloseTransientFile(file);
	return result;
}

/* A node that stays down must not make the others fill their disks.  While archiving fails, giving its segments up would free nothing. */
static bool has_waited_in_vain(uint64 since_ms)
{
	VitalsBoard *board = &paxos_shared->state.vitals;
	uint64 retained = GetFlushRecPtr(NULL) - pg_atomic_read_u64(&physical_board->missing_lsn);

	return clock_ms() > since_ms + FETCH_PATIENCE_TIMEOUTS * (uint64) paxoskv_primary_timeout &&
		   retained > pg_atomic_read_u64(&board->wal_limit) &&
		   (pg_atomic_read_u32(&board->physical) & VITAL_ARCHIVING_FAILS) == 0;
}

/*
 * Returns whether the segment has been queued, or given up.  Until then the announced position stays, so the members keep their copies.  Only
 * one segment at a time takes space here.
 */
static bool fetch(XLogSegNo segment, const char *name)
{
	static XLogSegNo settled = 0;
	static bool has_warned = false;
	static uint64 due_ms = 0;
	static uint64 supplied_ms = 0;
	enum job_state result;

	if (segment == settled || XLogArchiveIsReadyOrDone(name))
		return true;
	if (clock_ms() < due_ms)
		return false;
	result = obtain(segment, name);
	if (result == JOB_DONE || supplied_ms == 0)
		supplied_ms = clock_ms();
	else if (has_waited_in_vain(supplied_ms))
		result = JOB_FAILED;
	primary_set_trouble(result == JOB_PENDING ? psprintf("No running node has supplied segment %s.", name)
											  : "");
	if (result == JOB_DONE && durable_rename(FETCHED_FILE, psprintf(XLOGDIR "/%s", name), LOG) == 0)
	{
		(void) clear_padding(name, segment);
		(void) queue(name);
		settled = segment;
		return true;
	}
	(void) unlink(FETCHED_FILE);
	if (!has_warned)
		ereport(
			WARNING,
			(errmsg("the WAL archive may lack segments from %s on", name),
			 errdetail("The previous primary had not archived them, and no running node has supplied them."),
			 errhint("Start the nodes that are down, or take a new backup.")));
	has_warned = true;
	if (result == JOB_FAILED)
		settled = segment;
	else
		due_ms = clock_ms() + FETCH_PAUSE_MS;
	return result == JOB_FAILED;
}

/* ---------------------------------------------------------------- archive_timeout */

static bool is_archive_down(void)
{
	return (pg_atomic_read_u32(&paxos_shared->state.vitals.physical) &
			(VITAL_ARCHIVING_FAILS | VITAL_REFUSES_WRITES)) != 0;
}

static bool check_timeout(int *seconds, void **extra, GucSource source)
{
	if (MyBackendType == B_CHECKPOINTER && is_archive_down())
		*seconds = 0;
	return true;
}

void archiving_install(void)
{
	((struct config_int *) setting_find("archive_timeout"))->check_hook = check_timeout;
}

/*
 * U38: even an idle primary writes some WAL, so archive_timeout would go on filling the disk with a segment each time, although none of
 * them gets to the archive.  Only the checkpointer uses that setting, so it reloads it whenever the archive fails or recovers.
 */
static void suspend_timeout_during_outage(void)
{
	static bool was_down = false;

	if (was_down == is_archive_down())
		return;
	was_down = !was_down;
	for (int i = 1; i <= pgstat_fetch_stat_numbackends(); i++)
		if (compat_backend_status(i)->backendStatus.st_backendType == B_CHECKPOINTER)
			(void) kill(compat_backend_status(i)->backendStatus.st_procpid, SIGHUP);
	pgstat_clear_snapshot();
}

/* ---------------------------------------------------------------- on the primary */

/* After a failure, the archiver sleeps for a minute unless a segment is completed, and none is while writes are refused. */
static void hurry_archiver(void)
{
	static uint64 due_ms = 0;

	if (!disk_refuses_writes() || clock_ms() < due_ms)
		return;
	due_ms = clock_ms() + ARCHIVER_RETRY_MS;
	PgArchWakeup();
}

void archiving_follow(void)
{
	XLogSegNo segment = pg_atomic_read_u64(&physical_board->archived_lsn) / wal_segment_size;
	XLogSegNo missing_end = pg_atomic_read_u64(&physical_board->missing_lsn) / wal_segment_size;
	static List *history = NIL;

	drop_kept_segments();
	suspend_timeout_during_outage();
	hurry_archiver();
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
		   (segment >= missing_end || fetch(segment, timelines_segment_name(segment, history))) &&
		   !XLogArchiveIsBusy(timelines_segment_name(segment, history)))
		segment++;
	pg_atomic_write_u64(&physical_board->archived_lsn, segment * wal_segment_size);
}

bool archiving_finish(void)
{
	static char last[MAXFNAMELEN];

	if (!XLogArchivingActive())
		return true;
	if (last[0] == '\0')
		XLogFileName(last, GetWALInsertionTimeLine(), (RequestXLogSwitch(false) - 1) / wal_segment_size,
					 wal_segment_size);
	return !XLogArchiveIsBusy(last);
}
