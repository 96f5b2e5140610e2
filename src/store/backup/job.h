/*
 * job.h - a background worker that makes or loads a backup, and the pipe between it and the backend that serves the client.
 *
 * The work needs transactions, settings and privileges of its own, and must not be affected by those of the client's session.
 */
#ifndef PAXOSKV_BACKUP_JOB_H
#define PAXOSKV_BACKUP_JOB_H

#include "postgres.h"

#include "base/state_hash.h"

typedef enum JobKind
{
	JOB_BACKUP,
	JOB_FAST_BACKUP, /* never throttled */
	JOB_RESTORE
} JobKind;

/* What a restore has produced, before the old cluster's leases and membership were removed. */
typedef struct JobResult
{
	uint64 revision;
	struct state_hash hash;
} JobResult;

/* ---- in the backend; each of these raises the worker's error if it has failed */

typedef struct BackupJob BackupJob;

/* The job is canceled when the current memory context is reset or deleted. */
extern BackupJob *job_start(JobKind kind);
/* Returns the worker's next message, or NULL after the last. */
extern bytea *job_receive(BackupJob *job);
extern void job_send(BackupJob *job, const void *bytes, Size length);
/* Ends the input, and waits until the worker has exited. */
extern JobResult job_finish(BackupJob *job);

/* ---- in the worker */

/* Connects to the database, calls "work", and reports its result or error. */
extern void job_run(JobResult (*work)(void));
extern JobKind job_kind(void);
/* Sends both parts as one message. */
extern void job_write(const void *head, Size head_length, const void *rest, Size rest_length, bool is_urgent);
/* Reads the backend's messages as one stream.  Its end is an error. */
extern void job_read(void *bytes, uint64 length);

#endif /* PAXOSKV_BACKUP_JOB_H */
