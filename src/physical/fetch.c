/*
 * fetch.c - appends another member's WAL to that of this node's data.
 *
 * This can stop anywhere.  The node then has a part of that WAL, as after any stream, and the next fence tells how much.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "storage/ipc.h"

#include "physical/fetch.h"
#include "physical/receiver.h"
#include "physical/timelines.h"
#include "physical/wal_transfer.h"
#include "physical/wal_writer.h"

#define WAIT_MS 100

typedef struct Fetch
{
	uint32 donor_id;
	bool is_stored;
	StringInfoData history;
	WalWriter writer;
} Fetch;

/* The startup process may replay any byte as soon as this process has exited, for whatever reason. */
static void finish(int code, Datum argument)
{
	wal_transfer_request(0, NULL);
	wal_writer_flush(&((Fetch *) DatumGetPointer(argument))->writer);
}

pg_noreturn static void give_up(const Fetch *fetch, const char *reason)
{
	ereport(LOG, (errmsg("paxoskv could not fetch WAL from node %u", fetch->donor_id),
				  errdetail_internal("%s", reason)));
	proc_exit(0);
}

/* Writes a part of a segment, or appends a history file to fetch->history. */
static void download(Fetch *fetch, const char *name, uint32 offset, uint32 length)
{
	static char bytes[TRANSFER_BYTES];
	FilePart part = {fetch->is_stored, offset, length, ""};
	enum job_state state;
	uint32 n;

	strlcpy(part.name, name, sizeof(part.name));
	wal_transfer_request(fetch->donor_id, &part);
	do
	{
		state = wal_transfer_read(bytes, &n);
		if (receiver_is_fenced())
			give_up(fetch, "That node has not answered in time, or the election has ended.");
		if (state == JOB_FAILED || n > length)
			give_up(fetch, psprintf("That node has not supplied the file \"%s\".", name));
		length -= n;
		if (n == 0 && state == JOB_PENDING)
			receiver_pause(WAIT_MS);
		if (n == 0)
			continue;
		if (IsXLogFileName(name))
			wal_writer_write(&fetch->writer, bytes, n);
		else
			appendBinaryStringInfo(&fetch->history, bytes, (int) n);
		receiver_note_progress();
	} while (state == JOB_PENDING);
}

void fetch_wal(Permit permit)
{
	static Fetch fetch = {.writer.file = -1};
	WalWriter *writer = &fetch.writer;
	struct wal_position end = permit.offered;
	char name[MAXFNAMELEN];

	fetch.donor_id = permit.donor_id;
	fetch.is_stored = permit.is_offer_stored;
	initStringInfo(&fetch.history);
	before_shmem_exit(finish, PointerGetDatum(&fetch));
	TLHistoryFileName(name, end.timeline);
	if (end.timeline != permit.reach.timeline)
		download(&fetch, name, 0, PG_INT32_MAX);
	*writer = wal_writer_begin(XLOGDIR, permit.reach, permit.reach.lsn, fetch.history.data, end.timeline);
	if (!timelines_contain(writer->history, permit.reach))
		give_up(&fetch, "Its WAL has diverged from this node's.");
	while (writer->lsn < end.lsn)
	{
		uint32 offset = XLogSegmentOffset(writer->lsn, wal_segment_size);

		download(&fetch, timelines_segment_name(writer->lsn / wal_segment_size, writer->history), offset,
				 (uint32) Min(end.lsn - writer->lsn, wal_segment_size - offset));
	}
	ereport(LOG, (errmsg("paxoskv has fetched WAL from node %u", fetch.donor_id),
				  errdetail("It goes from %X/%X to %X/%X on timeline %u.", LSN_FORMAT_ARGS(permit.reach.lsn),
							LSN_FORMAT_ARGS(end.lsn), end.timeline)));
	proc_exit(0);
}
