/*
 * storage_watch.c - notices a read or write of the database that does not end, and starts the storage prober after an error (M34).
 *
 * The consensus worker does this because it never waits for the database's disk.  A wait event alone proves nothing, since a large scan
 * on a slow disk nearly always has one.  It must be the same I/O: the same page, or the same position in the WAL.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "storage/buf_internals.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "store/consensus/consensus.h"
#include "store/shared/settings.h"
#include "store/shared/storage_faults.h"
#include "store/shared/workers.h"

#define SAMPLE_MS 250
#define OVERDUE_MIN_MS 5000
#define LAUNCH_INTERVAL_MS 1000
/* In physical mode, each attempt to reproduce a known fault takes a new process. */
#define REPEAT_INTERVAL_MS 3000
/* Looking at this many takes about a millisecond. */
#define BUFFERS_PER_SAMPLE (256 * 1024)

static bool is_any_process_in(const uint32 *events, int n_events)
{
	for (int i = 0; i < (int) ProcGlobal->allProcCount; i++)
	{
		const volatile PGPROC *process = GetPGProcByNumber(i);

		for (int k = 0; k < n_events; k++)
			if (process->wait_event_info == events[k] && process->procLatch.owner_pid != 0)
				return true;
	}
	return false;
}

static bool has_io_in_progress(int buffer)
{
	return (pg_atomic_read_u32(&GetBufferDescriptor(buffer)->state) & BM_IO_IN_PROGRESS) != 0;
}

/* Follows one I/O until it ends, and then the next.  The tag is read without a lock, but it cannot change during an I/O. */
static bool is_same_page_pending(void)
{
	static const uint32 events[] = {WAIT_EVENT_DATA_FILE_READ, WAIT_EVENT_DATA_FILE_WRITE,
									WAIT_EVENT_DATA_FILE_EXTEND};
	static int buffer = 0;
	static BufferTag page;

	if (!is_any_process_in(events, lengthof(events)))
		return false;
	if (has_io_in_progress(buffer) && memcmp(&page, &GetBufferDescriptor(buffer)->tag, sizeof(page)) == 0)
		return true;
	for (int left = Min(NBuffers, BUFFERS_PER_SAMPLE); left > 0; left--)
	{
		buffer = buffer + 1 < NBuffers ? buffer + 1 : 0;
		if (has_io_in_progress(buffer))
			break;
	}
	page = GetBufferDescriptor(buffer)->tag;
	return false;
}

static bool is_same_wal_pending(void)
{
	static const uint32 events[] = {WAIT_EVENT_WAL_WRITE, WAIT_EVENT_WAL_SYNC, WAIT_EVENT_WAL_INIT_WRITE,
									WAIT_EVENT_WAL_INIT_SYNC};
	static XLogRecPtr position = InvalidXLogRecPtr;
	XLogRecPtr previous = position;

	position = is_any_process_in(events, lengthof(events)) ? GetXLogWriteRecPtr() : InvalidXLogRecPtr;
	return position != InvalidXLogRecPtr && position == previous;
}

static void watch_io(uint64 elapsed_ms)
{
	static uint64 page_ms = 0;
	static uint64 wal_ms = 0;

	page_ms = is_same_page_pending() ? page_ms + elapsed_ms : 0;
	wal_ms = is_same_wal_pending() ? wal_ms + elapsed_ms : 0;
	if (Max(page_ms, wal_ms) < (uint64) Max(OVERDUE_MIN_MS, paxoskv_primary_timeout))
		return;
	if (!storage_is_failing())
		ereport(LOG, (errmsg("paxoskv has found that I/O on %s is overdue",
							 wal_ms > page_ms ? "the WAL" : "a data file"),
					  errhint("Check the disk, and the wait events in pg_stat_activity.")));
	storage_note_failure();
}

static void tend_prober(uint64 now_ms)
{
	static BackgroundWorkerHandle *prober = NULL;
	static uint64 launched_ms = 0;
	bool repeats = paxoskv_physical && storage_recall_fault().is_confirmed;
	MemoryContext context;
	pid_t pid;

	if (!(repeats || storage_has_lead()) ||
		now_ms < launched_ms + (repeats ? REPEAT_INTERVAL_MS : LAUNCH_INTERVAL_MS) || ending_is_asked() ||
		(prober != NULL && GetBackgroundWorkerPid(prober, &pid) != BGWH_STOPPED))
		return;
	if (prober != NULL)
		pfree(prober);
	launched_ms = now_ms;
	context = MemoryContextSwitchTo(TopMemoryContext);
	prober = worker_launch_job(STORAGE_PROBER, 0);
	MemoryContextSwitchTo(context);
}

void storage_watch_step(ConsensusWorker *consensus)
{
	static uint64 sampled_ms = 0;

	if (consensus->now_ms < sampled_ms + SAMPLE_MS)
		return;
	/* A pause of the whole machine must not count against its disk. */
	watch_io(Min(consensus->now_ms - sampled_ms, 4 * SAMPLE_MS));
	sampled_ms = consensus->now_ms;
	tend_prober(consensus->now_ms);
}
