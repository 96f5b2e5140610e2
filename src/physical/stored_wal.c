/*
 * stored_wal.c - receives, acknowledges and trims the WAL of a voter without data.
 *
 * pg_receivewal cannot begin at a given position, leave an abandoned timeline, or note a position before it acknowledges it (U17).  So the
 * parked WAL receiver does this itself, without the startup process.  The files have PostgreSQL's names, and can serve a restore.
 *
 * Nothing but those files says where the stored WAL ends, so each receiver reads the last of them before it parks.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "libpq/pqformat.h"
#include "postmaster/interrupt.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/local_wal.h"
#include "physical/receiver.h"
#include "physical/stored_wal.h"
#include "physical/timelines.h"
#include "physical/wal_writer.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

#define WAIT_MS 20
#define TEND_MS 200
/* A sender ignores acknowledgments until it has caught up, and may then have nothing more to send.  So they are repeated, soon at first. */
#define REPEAT_MIN_MS 5
/* If WAL keeps arriving, it is acknowledged after this much. */
#define BATCH_BYTES (1024 * 1024)
#define BACKLOG_BYTES_MAX ((uint64) 1024 * 1024 * 1024)

typedef struct Stream
{
	Link *link;
	WalWriter writer;
	XLogRecPtr flushed;
	XLogRecPtr
		record_end; /* the last one that was noted, or else the one from which this stream was wanted */
	bool has_room;
	uint64 tended_ms;
	uint64 heard_ms;
} Stream;

static struct wal_position end;
/* The last record begins in this segment or later, and has to be kept to show where the WAL ends. */
static XLogSegNo last_record_segment;

#define board (&physical_board->receiver)

static void publish_end(struct wal_position position)
{
	SpinLockAcquire(&board->mutex);
	board->stored = end = position;
	SpinLockRelease(&board->mutex);
}

/* ---------------------------------------------------------------- the files */

static int compare_descending(const ListCell *a, const ListCell *b)
{
	return strcmp(lfirst(b), lfirst(a));
}

/* Returns their names, from the newest timeline's last one down. */
static List *list_segments(void)
{
	List *names = file_names_in(STORED_WAL);
	ListCell *cell;

	foreach (cell, names)
		if (!IsXLogFileName((char *) lfirst(cell)))
			names = foreach_delete_current(names, cell);
	list_sort(names, compare_descending);
	return names;
}

static List *read_history(TimeLineID timeline)
{
	FILE *file = AllocateFile(psprintf(STORED_WAL "/%08X.history", timeline), "r");
	StringInfo text = makeStringInfo();

	for (int c; file != NULL && (c = getc(file)) != EOF;)
		appendStringInfoChar(text, (char) c);
	if (file != NULL)
		(void) FreeFile(file);
	return timelines_parse_history(text->data, timeline);
}

/* Returns the end of the timeline's WAL if a record begins in that file, or else 0. */
static struct wal_position find_end_from(const char *name)
{
	const char *path = file_join(STORED_WAL, name);
	struct wal_position found;
	struct stat status;
	List *history;

	if (stat(path, &status) != 0 || !IsValidWalSegSize(status.st_size))
		return (struct wal_position){0};
	/* The node's own database may have another size.  It then never streams for that database. */
	wal_segment_size = (int) status.st_size;
	XLogFromFileName(name, &found.timeline, &last_record_segment, wal_segment_size);
	history = read_history(found.timeline);
	found.lsn = local_wal_find_end(STORED_WAL, history, last_record_segment);
	return found.lsn > ((const TimeLineHistoryEntry *) linitial(history))->begin ? found
																				 : (struct wal_position){0};
}

void stored_wal_find_end(void)
{
	struct wal_position found = {0};
	ListCell *cell;

	/* The steward first removes what an earlier cluster has left. */
	for (struct control *control;
		 file_exists(STORED_WAL) && !physical_is_current(control = physical_read_control()); pfree(control))
		receiver_pause(WAIT_MS);
	foreach (cell, list_segments())
		if ((found = find_end_from(lfirst(cell))).lsn != 0)
			break;
	publish_end(found);
}

void stored_wal_drop_behind(struct wal_position position)
{
	if (end.lsn == 0 || position_is_before(position, end))
		return;
	file_remove_tree(STORED_WAL);
	publish_end((struct wal_position){0});
}

/* U49: while there is space, it also waits for the archive, so that the two have all WAL between them if the data is lost. */
static void trim(Stream *stream)
{
	const struct control *control = physical_read_control();
	XLogRecPtr lsn = control_majority_lsn(control, true);
	ListCell *cell;

	if (control->archived_lsn != 0)
		lsn = disk_is_low_for_storing() ? Max(lsn, control->archived_lsn) : Min(lsn, control->archived_lsn);
	foreach (cell, list_segments())
	{
		TimeLineID timeline;
		XLogSegNo segment;

		XLogFromFileName((char *) lfirst(cell), &timeline, &segment, wal_segment_size);
		if (segment < Min(Min(lsn, stream->flushed) / wal_segment_size, last_record_segment))
			file_remove_tree(file_join(STORED_WAL, lfirst(cell)));
	}
	stream->has_room = disk_watch_storing(lsn, stream->flushed);
	stream->tended_ms = clock_ms();
}

/* ---------------------------------------------------------------- the stream */

static void send_status(Stream *stream)
{
	StringInfoData message;

	initStringInfo(&message);
	pq_sendbyte(&message, STATUS_UPDATE);
	/* Written, flushed and applied */
	pq_sendint64(&message, stream->flushed);
	pq_sendint64(&message, stream->flushed);
	pq_sendint64(&message, InvalidXLogRecPtr);
	pq_sendint64(&message, GetCurrentTimestamp());
	pq_sendbyte(&message, clock_ms() > stream->heard_ms + (uint64) paxoskv_primary_timeout / 4);
	if (!link_send(stream->link, 'd', message.data, message.len))
		receiver_fail();
}

/* U17: a sender breaks off only at the end of a record or of a page. */
static void acknowledge(Stream *stream)
{
	WalWriter *writer = &stream->writer;
	struct wal_position position = {wal_writer_timeline(writer), writer->lsn};

	if (stream->flushed != writer->lsn)
		wal_writer_flush(writer);
	stream->flushed = writer->lsn;
	if (position.lsn % XLOG_BLCKSZ != 0 && position.lsn > stream->record_end && !writer->is_new &&
		position_is_before(end, position))
	{
		node_file_note(position);
		publish_end(position);
		last_record_segment = stream->record_end / wal_segment_size;
		stream->record_end = position.lsn;
	}
	send_status(stream);
}

/* Bytes that belong into a later timeline's file are ignored, because its stream repeats them. */
static void take_message(Stream *stream, StringInfo body)
{
	WalWriter *writer = &stream->writer;
	TimeLineID timeline = wal_writer_timeline(writer);

	stream->heard_ms = clock_ms();
	if (pq_getmsgbyte(body) != WAL_DATA)
		return;
	if ((XLogRecPtr) pq_getmsgint64(body) != writer->lsn)
		elog(FATAL, "the primary has sent WAL out of order");
	(void) pq_getmsgbytes(body, 2 * sizeof(int64));
	while (body->cursor < body->len && wal_writer_timeline(writer) == timeline)
	{
		int length = Min(body->len - body->cursor,
						 wal_segment_size - (int) XLogSegmentOffset(writer->lsn, wal_segment_size));

		wal_writer_write(writer, pq_getmsgbytes(body, length), length);
	}
	receiver_note_progress();
}

/* The WAL stays with the primary meanwhile, which is not to blame for that. */
static void await_room(Stream *stream)
{
	acknowledge(stream);
	receiver_pause(TEND_MS);
	if (receiver_is_fenced())
		proc_exit(0);
	receiver_note_progress();
	stream->heard_ms = clock_ms();
}

/* Returns when the next segment belongs to a later timeline. */
static void store_timeline(Stream *stream, MemoryContext scratch)
{
	TimeLineID timeline = wal_writer_timeline(&stream->writer);
	long repeat_ms = REPEAT_MIN_MS;
	StringInfoData body;

	stream->link = receiver_start_stream(stream->writer.lsn, timeline);
	CONTROL_ASSERT(stream->link != NULL);
	stream->heard_ms = clock_ms();
	while (wal_writer_timeline(&stream->writer) == timeline)
	{
		bool has_message;

		MemoryContextSwitchTo(scratch);
		MemoryContextReset(scratch);
		if (clock_ms() >= stream->tended_ms + TEND_MS)
			trim(stream);
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
		if (!stream->has_room)
		{
			await_room(stream);
			continue;
		}
		if ((has_message = receiver_read_stream(&body) == 'd'))
			take_message(stream, &body);
		if (!has_message || stream->writer.lsn >= stream->flushed + BATCH_BYTES)
			acknowledge(stream);
		if (has_message || receiver_await_socket(WL_SOCKET_READABLE, repeat_ms))
			continue;
		repeat_ms = Min(2 * repeat_ms, TEND_MS);
		if (clock_ms() > stream->heard_ms + (uint64) paxoskv_primary_timeout &&
			!link_fail(stream->link, "That node did not answer."))
			receiver_fail();
	}
}

/* Returns the last position that the stored WAL has in common with that history, or 0. */
static XLogRecPtr find_common(List *history)
{
	ListCell *cell;

	foreach (cell, end.lsn != 0 ? read_history(end.timeline) : NIL)
	{
		const TimeLineHistoryEntry *own = lfirst(cell);
		XLogRecPtr lsn = own->end != InvalidXLogRecPtr ? own->end : end.lsn;

		if (timelines_contain(history, (struct wal_position){own->tli, lsn}))
			return lsn;
		if (tliInHistory(own->tli, history))
			return tliSwitchPoint(own->tli, history, NULL);
	}
	return InvalidXLogRecPtr;
}

/*
 * U48: the stream never begins before the end of what is stored, so no segment can get a hole.  It skips WAL that a majority has as data, except for a
 * backlog of the archive that takes only seconds, and that the primary has.
 */
static void choose_start(Stream *stream, const char *history, TimeLineID timeline)
{
	const struct control *control = physical_read_control();
	XLogRecPtr common = find_common(timelines_parse_history(history, timeline));
	XLogRecPtr start = common != InvalidXLogRecPtr ? Max(common, control_majority_lsn(control, true))
												   : control_majority_lsn(control, false);
	XLogRecPtr unarchived = Max(common, control->archived_lsn);

	if ((stream->record_end = start) == InvalidXLogRecPtr)
		proc_exit(0);
	if (paxoskv_witness && control->archived_lsn != 0 && unarchived < start &&
		start - unarchived <= BACKLOG_BYTES_MAX && board->too_old_term != timeline &&
		!disk_is_low_for_storing())
		start = unarchived;
	stream->writer = wal_writer_begin(STORED_WAL, end, start, history, timeline);
	stream->flushed = stream->writer.lsn;
}

/* U17: whatever this node may have acknowledged precedes the primary's position. */
static void note_primary_position(TimeLineID timeline)
{
	uint32 high;
	uint32 low;

	if (sscanf(lthird(receiver_query("IDENTIFY_SYSTEM")), "%X/%X", &high, &low) != 2)
		elog(FATAL, "the primary has sent an invalid position");
	node_file_note((struct wal_position){timeline, (uint64) high << 32 | low});
	node_file_sync();
}

void stored_wal_receive(Permit permit)
{
	MemoryContext scratch =
		AllocSetContextCreate(TopMemoryContext, "paxoskv stored WAL", ALLOCSET_DEFAULT_SIZES);
	TimeLineID timeline = (TimeLineID) permit.term;
	Stream stream = {0};

	receiver_log_in(permit);
	MemoryContextSwitchTo(TopMemoryContext);
	if (!parse_int(llast(receiver_query("SHOW wal_segment_size")), &wal_segment_size, GUC_UNIT_BYTE, NULL) ||
		!IsValidWalSegSize(wal_segment_size))
		elog(FATAL, "the primary has sent an invalid size of WAL segments");
	if (permit.has_lost_wal)
		note_primary_position(timeline);
	choose_start(&stream, llast(receiver_query(psprintf("TIMELINE_HISTORY %u", timeline))), timeline);
	file_make_directory(STORED_WAL);
	/* PostgreSQL would go on to the fork, from a file that a clone need not have.  So each timeline gets a connection of its own. */
	for (;; receiver_log_in(permit))
		store_timeline(&stream, scratch);
}
