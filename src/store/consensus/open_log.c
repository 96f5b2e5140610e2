/*
 * open_log.c - the log is found, waited for where another process or a full disk is in the way, and read.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "pgstat.h"
#include "storage/fd.h"

#include "store/consensus/consensus.h"
#include "libs/log/file_ops.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

#define CACHE_BYTES (UINT64CONST(16) << 20)
#define MIN_FREE_SEGMENTS 2
/* So many files go in one turn of the loop, when the log is trimmed. */
#define TRIM_FILES 2
/* While a long log is read: how often the server's log says so, as of its own recovery, and the status. */
#define PROGRESS_LOG_MS 10000
#define PROGRESS_STATUS_MS 500
/* How long to wait for whoever has locked the log. */
#define LOCK_WAIT_MS 30000

/* For what the log calls without a context: a process has one worker. */
static ConsensusWorker *own_worker;

/* The log makes its directory, too; PostgreSQL knows which mode one in the data directory has. */
static void find_log_directory(ConsensusWorker *consensus)
{
	char parent[MAXPGPATH];

	paxoskv_settings_log_directory(consensus->log_directory);
	if (paxoskv_log_directory[0] != '\0')
		return;
	strlcpy(parent, consensus->log_directory, sizeof(parent));
	get_parent_directory(parent);
	(void) MakePGDirectory(parent);
}

/* While the log is not open yet: what it waits for, in paxos_status(). */
static void publish_start(const char *detail)
{
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(paxos_shared->status.detail, detail, sizeof(paxos_shared->status.detail));
	LWLockRelease(paxos_shared->status_lock);
}

/*
 * The log calls this while it does what takes long.  The worker may have to end, and DROP DATABASE of any database waits
 * until every process has looked (ProcSignalBarrier).
 */
static void while_log_works(uint64_t done, uint64_t total)
{
	static uint64 begun_ms;
	static uint64 published_ms;
	static uint64 logged_ms;
	uint64 now = clock_ms();
	char detail[128];

	/* In the midst of a call the log can't be closed; the process' end closes its files. */
	if (ProcDiePending)
		own_worker->log = NULL;
	CHECK_FOR_INTERRUPTS();
	if (total == 0)
		return;
	if (begun_ms == 0)
		begun_ms = published_ms = logged_ms = now;
	if (now >= published_ms + PROGRESS_STATUS_MS)
	{
		published_ms = now;
		snprintf(detail, sizeof(detail), "The log is being read: %llu of %llu MB.",
				 (unsigned long long) (done >> 20), (unsigned long long) (total >> 20));
		publish_start(detail);
	}
	if (now >= logged_ms + PROGRESS_LOG_MS)
	{
		logged_ms = now;
		ereport(LOG, (errmsg("paxoskv log is being read, elapsed time: %llu s, %llu of %llu MB",
							 (unsigned long long) (now - begun_ms) / 1000, (unsigned long long) (done >> 20),
							 (unsigned long long) (total >> 20))));
	}
}

/* Before the log is open: lets a second pass, in which everybody who asks is told why. */
static void wait_to_open(ConsensusWorker *consensus, Admission admission)
{
	consensus->admission = admission;
	pg_atomic_write_u32(&paxos_shared->admission, admission);
	consensus_wait_refusing(consensus, true, compat_wait_event("PaxoskvStart"));
}

static void wait_for_space(ConsensusWorker *consensus, const struct plog_error *error)
{
	static struct log_limit limit;

	consensus->now_ms = clock_ms();
	if (log_limit_pass(&limit, consensus->now_ms, NULL))
		ereport(LOG,
				(errcode(ERRCODE_DISK_FULL), errmsg("paxoskv log is out of disk space: %s", error->message),
				 errdetail("The log will be opened when space is available.")));
	publish_start("The log's disk is full.");
	wait_to_open(consensus, ADMIT_DISK_FULL);
}

/*
 * A container that is being replaced may hold the log a little longer.  Whoever has it after that is another server, which
 * must not lose it when it is restarted.  False: no use to wait any more.
 */
static bool wait_for_lock(ConsensusWorker *consensus, const struct plog_error *error)
{
	static uint64 begun_ms;
	uint64 now = clock_ms();
	char detail[sizeof(error->message) + 2];

	if (begun_ms == 0)
		begun_ms = now;
	if (now >= begun_ms + LOCK_WAIT_MS)
		return false;
	snprintf(detail, sizeof(detail), "%s.", error->message);
	consensus_begin_sentence(detail);
	publish_start(detail);
	wait_to_open(consensus, ADMIT_STARTING);
	return true;
}

static void log_error_dormant(ConsensusWorker *consensus, const struct plog_error *error, int sqlstate,
							  const char *hint)
{
	char detail[sizeof(error->message) + 2];

	snprintf(detail, sizeof(detail), "%s.", error->message);
	consensus_begin_sentence(detail);
	consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, sqlstate, "the log cannot be used", detail,
						   hint);
}

static bool is_adopted(void)
{
	return pg_atomic_read_u32(&paxos_shared->log_origin) == LOG_ADOPTED;
}

/* Only who moved it knows whether the original went on. */
pg_noreturn static void refuse_copy(ConsensusWorker *consensus)
{
	char detail[MAXPGPATH + 128];

	snprintf(detail, sizeof(detail),
			 "Directory \"%s\" was copied, and may lack entries that this node acknowledged later.",
			 consensus->log_directory);
	pg_atomic_write_u32(&paxos_shared->log_origin, LOG_COPIED);
	consensus->reason_is_over = is_adopted;
	consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "the log directory is a copy", detail,
						   "If the server was stopped during the copy, and the original has not been used "
						   "since and never will be, call paxos_adopt_log(). Otherwise " JOIN_ANEW);
}

pg_noreturn static void log_assert_failed(const char *condition, const char *file, int line)
{
	consensus_assert_failed(own_worker, condition, file, line);
}

void open_log(ConsensusWorker *consensus)
{
	struct plog_error error;
	const struct file_ops *file_ops;
	struct paxos_id store_id;
	enum plog_code code;

	own_worker = consensus;
	plog_set_assert_handler(log_assert_failed);
	find_log_directory(consensus);
	find_log(consensus);
	consensus->log_options.segment_bytes = (uint64) paxoskv_segment_size;
	consensus->log_options.cache_bytes = CACHE_BYTES;
	consensus->log_options.min_free_segments = MIN_FREE_SEGMENTS;
	consensus->log_options.trim_files_max = TRIM_FILES;
	consensus->log_options.at_work = while_log_works;
	consensus->log_options.adopt_copy = is_adopted();
	consensus_random(&store_id, sizeof(store_id));
	file_ops = sync_thread_start(&consensus->sync_fd);
	if (file_ops == NULL)
	{
		file_ops = file_ops_posix();
		consensus->sync_fd = -1;
	}
	else
		file_ops = blocking_flush_wrap(consensus, file_ops);
	for (;;)
	{
		code = plog_open(&consensus->log, consensus->log_directory, file_ops, &consensus->log_options,
						 &store_id, &consensus->state, &error);
		if (code == PLOG_NO_SPACE)
			wait_for_space(consensus, &error);
		else if (code != PLOG_LOCKED || !wait_for_lock(consensus, &error))
			break;
	}
	status_publish_starting(consensus);
	if (code == PLOG_COPY)
		refuse_copy(consensus);
	pg_atomic_write_u32(&paxos_shared->log_origin, LOG_OWN);
	if (code == PLOG_IO)
		consensus_log_failed(consensus, &error);
	if (code == PLOG_MEMORY)
		ereport(FATAL,
				(errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory"), errdetail("%s.", error.message)));
	if (code == PLOG_LOCKED)
		log_error_dormant(consensus, &error, ERRCODE_OBJECT_IN_USE,
						  "Stop the other server that uses this log directory.");
	if (code == PLOG_CORRUPT)
		log_error_dormant(consensus, &error, ERRCODE_DATA_CORRUPTED,
						  "Move the original log directory back; never use a backup of it. If it is lost or "
						  "corrupt, " JOIN_ANEW);
	if (code != PLOG_OK)
		log_error_dormant(consensus, &error, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE, NULL);
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	paxos_shared->store_id = consensus->state.store_id;
	LWLockRelease(paxos_shared->status_lock);
	if (consensus->state.tail_bytes_cut > 0)
		ereport(LOG, (errmsg("paxoskv log: discarded %llu bytes of a torn write after slot %llu",
							 (unsigned long long) consensus->state.tail_bytes_cut,
							 (unsigned long long) consensus->state.paxos.end)));
}
