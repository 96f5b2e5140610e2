/*
 * wal_writer.c - writes stored or fetched WAL into segment files.
 *
 * A reader prefers the newest timeline's file of a segment, but falls back to an older one, and then reads past the fork.  So a timeline's
 * first file gets its name only when it reaches beyond the fork, and after its history file.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "pgstat.h"
#include "storage/fd.h"

#include "physical/data_files.h"
#include "physical/timelines.h"
#include "physical/wal_writer.h"

#define NEW_SEGMENT "pgsql_tmp_segment"
#define NEW_HISTORY "pgsql_tmp_history"
#define ZERO_BYTES (256 * 1024)

static int open_file(const char *path, int flags)
{
	int file = BasicOpenFile(path, O_WRONLY | flags);

	if (file < 0)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not open file \"%s\": %m", path)));
	return file;
}

/* The wait event tells the steward that a pause is not the source's fault. */
static void write_file(int file, const char *path, const char *bytes, size_t length, off_t offset)
{
	pgstat_report_wait_start(WAIT_EVENT_WAL_WRITE);
	errno = ENOSPC;
	if (pwrite(file, bytes, length, offset) != (ssize_t) length)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", path)));
	pgstat_report_wait_end();
}

WalWriter wal_writer_begin(const char *directory, struct wal_position own_end, XLogRecPtr start,
						   const char *history_text, TimeLineID timeline)
{
	WalWriter writer = {.directory = directory,
						.history_text = history_text,
						.history = timelines_parse_history(history_text, timeline),
						.lsn = start,
						.file = -1};

	if (!position_equals(own_end, (struct wal_position){wal_writer_timeline(&writer), start}))
		writer.lsn -= XLogSegmentOffset(start, wal_segment_size);
	writer.known = own_end.timeline != 0 ? own_end.timeline : wal_writer_timeline(&writer) - 1;
	return writer;
}

TimeLineID wal_writer_timeline(const WalWriter *writer)
{
	return timelines_of_segment(writer->lsn / wal_segment_size, writer->history);
}

/* A file with all its blocks can be flushed without its metadata. */
static void open_segment(WalWriter *writer)
{
	static char zeros[ZERO_BYTES];
	int file;

	snprintf(writer->path, sizeof(writer->path), "%s/%s", writer->directory,
			 timelines_segment_name(writer->lsn / wal_segment_size, writer->history));
	writer->is_new = !file_exists(writer->path);
	file = writer->is_new ? open_file(file_join(writer->directory, NEW_SEGMENT), O_CREAT | O_TRUNC)
						  : open_file(writer->path, 0);
	for (int offset = 0; writer->is_new && offset < wal_segment_size; offset += ZERO_BYTES)
		write_file(file, writer->path, zeros, ZERO_BYTES, offset);
	writer->file = file;
}

static void write_histories(WalWriter *writer, TimeLineID last)
{
	const char *temporary = file_join(writer->directory, NEW_HISTORY);
	TimeLineID newest = ((const TimeLineHistoryEntry *) linitial(writer->history))->tli;

	while (writer->known < last)
	{
		const char *text = ++writer->known < newest
							   ? timelines_derive_history(writer->history_text, writer->known)
							   : writer->history_text;
		int file = open_file(temporary, O_CREAT | O_TRUNC);
		char name[MAXFNAMELEN];

		TLHistoryFileName(name, writer->known);
		write_file(file, temporary, text, strlen(text), 0);
		(void) close(file);
		(void) durable_rename(temporary, file_join(writer->directory, name), FATAL);
	}
}

static void flush_segment(WalWriter *writer, TimeLineID timeline)
{
	pgstat_report_wait_start(WAIT_EVENT_WAL_SYNC);
	if (pg_fdatasync(writer->file) != 0)
		ereport(data_sync_elevel(FATAL),
				(errcode_for_file_access(), errmsg("could not fsync file \"%s\": %m", writer->path)));
	pgstat_report_wait_end();
	if (!writer->is_new || tliOfPointInHistory(writer->lsn - 1, writer->history) != timeline)
		return;
	write_histories(writer, timeline);
	(void) durable_rename(file_join(writer->directory, NEW_SEGMENT), writer->path, FATAL);
	writer->is_new = false;
}

void wal_writer_write(WalWriter *writer, const char *bytes, size_t length)
{
	TimeLineID timeline = wal_writer_timeline(writer);
	uint32 offset = XLogSegmentOffset(writer->lsn, wal_segment_size);

	CONTROL_ASSERT(length > 0 && offset + length <= (size_t) wal_segment_size);
	if (writer->file < 0)
		open_segment(writer);
	write_file(writer->file, writer->path, bytes, length, offset);
	writer->lsn += length;
	if (offset + length < (size_t) wal_segment_size)
		return;
	flush_segment(writer, timeline);
	(void) close(writer->file);
	writer->file = -1;
}

void wal_writer_flush(WalWriter *writer)
{
	if (writer->file >= 0)
		flush_segment(writer, wal_writer_timeline(writer));
}
