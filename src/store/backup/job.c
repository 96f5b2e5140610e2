/*
 * job.c - starts the worker of a backup or restore, and carries bytes and its error between it and the backend.
 */
#include "postgres.h"

/* As in client/replies.c, this avoids the Kerberos headers. */
#undef ENABLE_GSS
#include "access/xact.h"
#include "libpq/libpq.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/shm_mq.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

#include "pg_compat.h"
#include "store/backup/backup.h"
#include "store/backup/job.h"
#include "store/catalog/store_tables.h"
#include "store/shared/clock.h"
#include "store/shared/workers.h"

#define QUEUE_BYTES (2u << 20)
#define TEXT_BYTES 1024
#define STALL_SECONDS 300

/* The start of the shared segment; the queue follows.  */
typedef struct JobShared
{
	JobKind kind;
	Oid user;
	/* The worker writes the rest, and the backend reads it after the worker's exit. */
	bool has_succeeded;
	JobResult result;
	int sqlstate; /* 0 unless it has raised an error */
	char message[TEXT_BYTES];
	char detail[TEXT_BYTES];
	char hint[TEXT_BYTES];
	char context[TEXT_BYTES];
} JobShared;

struct BackupJob
{
	dsm_segment *segment;
	JobShared *shared;
	shm_mq_handle *queue; /* NULL once detached */
	BackgroundWorkerHandle *worker;
	MemoryContextCallback cleanup;
};

static shm_mq *queue_of(JobShared *shared)
{
	return (shm_mq *) ((char *) shared + MAXALIGN(sizeof(JobShared)));
}

/* ---------------------------------------------------------------- in the backend */

static void end_job(void *argument)
{
	BackupJob *job = argument;

	if (job->worker != NULL)
		TerminateBackgroundWorker(job->worker);
	dsm_detach(job->segment);
}

BackupJob *job_start(JobKind kind)
{
	bool restores = kind == JOB_RESTORE;
	BackupJob *job = palloc0(sizeof(*job));
	shm_mq *queue;

	job->segment = dsm_create(MAXALIGN(sizeof(JobShared)) + QUEUE_BYTES, 0);
	dsm_pin_mapping(job->segment);
	job->cleanup = (MemoryContextCallback){.func = end_job, .arg = job};
	MemoryContextRegisterResetCallback(CurrentMemoryContext, &job->cleanup);
	job->shared = memset(dsm_segment_address(job->segment), 0, sizeof(JobShared));
	job->shared->kind = kind;
	job->shared->user = GetUserId();
	queue = shm_mq_create(queue_of(job->shared), QUEUE_BYTES);
	if (restores)
		shm_mq_set_sender(queue, MyProc);
	else
		shm_mq_set_receiver(queue, MyProc);
	job->worker =
		worker_launch_job(restores ? RESTORE_WORKER : BACKUP_WORKER, dsm_segment_handle(job->segment));
	if (job->worker == NULL)
		ereport(ERROR, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
						errmsg("could not start the %s: all background workers are in use",
							   restores ? "restore" : "backup"),
						errhint_worker_slots()));
	job->queue = shm_mq_attach(queue, job->segment, job->worker);
	return job;
}

/*
 * While the backend waits for a restore, its snapshot must not keep deleted rows alive, because a replayed CREATE INDEX would evaluate its
 * expressions on them.  The flag would also hide a transaction ID.  The end of the transaction clears it.
 */
static void hide_snapshot(const BackupJob *job, bool is_hidden)
{
	if (job->shared->kind != JOB_RESTORE || IsSubTransaction() ||
		TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	LWLockAcquire(ProcArrayLock, LW_EXCLUSIVE);
	MyProc->statusFlags =
		is_hidden ? MyProc->statusFlags | PROC_IN_VACUUM : MyProc->statusFlags & ~PROC_IN_VACUUM;
	ProcGlobal->statusFlags[MyProc->pgxactoff] = MyProc->statusFlags;
	LWLockRelease(ProcArrayLock);
}

JobResult job_finish(BackupJob *job)
{
	const JobShared *shared = job->shared;

	if (job->queue != NULL)
		shm_mq_detach(job->queue);
	job->queue = NULL;
	hide_snapshot(job, true);
	if (WaitForBackgroundWorkerShutdown(job->worker) == BGWH_POSTMASTER_DIED)
		proc_exit(1);
	hide_snapshot(job, false);
	if (shared->has_succeeded)
		return shared->result;
	if (shared->sqlstate == 0)
		ereport(ERROR,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("the %s worker was terminated", shared->kind == JOB_RESTORE ? "restore" : "backup"),
				 shared->kind != JOB_RESTORE
					 ? errdetail("One possible cause is that it blocked the replay of DDL.")
					 : 0,
				 errhint("See the server log for the cause, and retry.")));
	/* The last line of the context tells paxosctl that the restore has not committed. */
	ereport(ERROR, (errcode(shared->sqlstate), errmsg_internal("%s", shared->message),
					shared->detail[0] != '\0' ? errdetail_internal("%s", shared->detail) : 0,
					shared->hint[0] != '\0' ? errhint("%s", shared->hint) : 0,
					shared->context[0] != '\0' ? errcontext("%s", shared->context) : 0,
					shared->kind == JOB_RESTORE ? errcontext("paxoskv restore worker") : 0));
}

bytea *job_receive(BackupJob *job)
{
	Size length;
	void *bytes;
	shm_mq_result result = shm_mq_receive(job->queue, &length, &bytes, true);

	if (result == SHM_MQ_WOULD_BLOCK)
	{
		if (whereToSendOutput == DestRemote)
			(void) pq_flush();
		result = shm_mq_receive(job->queue, &length, &bytes, false);
	}
	if (result != SHM_MQ_SUCCESS)
	{
		(void) job_finish(job);
		return NULL;
	}
	return (bytea *) DatumGetPointer(store_bytes_datum(bytes, length));
}

void job_send(BackupJob *job, const void *bytes, Size length)
{
	bool is_sent;

	hide_snapshot(job, true);
	is_sent = job->queue != NULL && shm_mq_send(job->queue, length, bytes, false, true) == SHM_MQ_SUCCESS;
	hide_snapshot(job, false);
	if (is_sent)
		return;
	(void) job_finish(job);
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("the backup has data after its end marker")));
}

/* ---------------------------------------------------------------- in the worker */

static shm_mq_handle *own_queue;
static JobShared *own_job;

JobKind job_kind(void)
{
	return own_job->kind;
}

void job_write(const void *head, Size head_length, const void *rest, Size rest_length, bool is_urgent)
{
	shm_mq_iovec parts[] = {{head, head_length}, {rest, rest_length}};
	uint64 deadline = clock_ms() + STALL_SECONDS * 1000;
	shm_mq_result result;

	/* Unless the message is urgent, the receiver is woken when a quarter of the queue is full, and when we detach. */
	while ((result = shm_mq_sendv(own_queue, parts, lengthof(parts), true, is_urgent)) == SHM_MQ_WOULD_BLOCK)
	{
		/* The worker's locks would otherwise hold up DDL, and all replay behind it, for as long as the client likes. */
		if (clock_ms() >= deadline)
			ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED),
							errmsg("canceling the backup because its client has read nothing for %d seconds",
								   STALL_SECONDS)));
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, 1000, PG_WAIT_EXTENSION);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
	if (result != SHM_MQ_SUCCESS)
		proc_exit(0);
}

void job_read(void *bytes, uint64 length)
{
	static void *unread;
	static Size n_unread = 0;

	while (length > 0)
	{
		Size n;

		if (n_unread == 0 && shm_mq_receive(own_queue, &n_unread, &unread, false) != SHM_MQ_SUCCESS)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED), errmsg("the backup ends before its end marker")));
		n = Min(length, n_unread);
		memcpy(bytes, unread, n);
		bytes = (char *) bytes + n;
		unread = (char *) unread + n;
		length -= n;
		n_unread -= n;
	}
}

static void copy_text(char to[TEXT_BYTES], const char *text)
{
	if (text != NULL)
		memcpy(to, text, pg_mbcliplen(text, (int) strlen(text), TEXT_BYTES - 1));
}

static void report_error(JobShared *shared)
{
	ErrorData *error = worker_abort_transaction(TopMemoryContext);

	copy_text(shared->message, error->message);
	copy_text(shared->detail, error->detail);
	copy_text(shared->hint, error->hint);
	copy_text(shared->context, error->context);
	shared->sqlstate = error->sqlerrcode;
}

static void attach(Datum argument)
{
	dsm_segment *segment = dsm_attach(DatumGetUInt32(argument));
	JobShared *shared;

	if (segment == NULL) /* the backend has already given up */
		proc_exit(0);
	shared = dsm_segment_address(segment);
	own_job = shared;
	if (shared->kind == JOB_RESTORE)
		shm_mq_set_receiver(queue_of(shared), MyProc);
	else
		shm_mq_set_sender(queue_of(shared), MyProc);
	own_queue = shm_mq_attach(queue_of(shared), segment, NULL);
}

void job_run(JobResult (*work)(void))
{
	worker_start(attach);
	PG_TRY();
	{
		own_job->result = work();
		own_job->has_succeeded = true;
		/* Unlike the detach at exit, this one publishes the last messages. */
		shm_mq_detach(own_queue);
	}
	PG_CATCH();
	{
		report_error(own_job);
	}
	PG_END_TRY();
	proc_exit(0);
}
