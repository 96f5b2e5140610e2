/*
 * storage_faults.h - whether this server's storage works, judged by what its processes get from it (M34).
 *
 *	 storage_faults.c			 classifies the errors of all processes, and keeps the verdict
 *	 consensus/storage_watch.c	 finds I/O that is overdue, and starts the prober
 *	 health/storage_prober.c	 repeats the failed access until it works
 */
#ifndef PAXOSKV_SHARED_STORAGE_FAULTS_H
#define PAXOSKV_SHARED_STORAGE_FAULTS_H

#include "postgres.h"

/* In the data directory while the prober can reproduce a fault.  Base backups skip a file with this prefix. */
#define STORAGE_FAULT_FILE "pgsql_tmp_paxoskv_fault"

/* Sizes the board, which is private to storage_faults.c, and attaches to it. */
extern Size storage_board_size(void);
extern void storage_board_attach(void);

typedef enum StorageError
{
	STORAGE_UNRELATED,
	STORAGE_DOUBTFUL, /* a client may have provoked it, so it counts only if the prober gets it too */
	STORAGE_CERTAIN
} StorageError;

extern StorageError storage_classify(const ErrorData *error);
/* For each error that is logged, and in PG_CATCH() for one that may never be.  The latter copies it into that context. */
extern void storage_note_error(const ErrorData *error);
extern void storage_note_caught_error(MemoryContext context);

extern void storage_note_failure(void);
/* An access that had failed repeatedly works again. */
extern void storage_note_repair(void);

/* Whether the storage has just failed. */
extern bool storage_is_failing(void);
/* U36: whether a primary in physical mode should hand over.  That restarts it, so the prober first gets the time to save the fault. */
extern bool storage_demands_handover(void);
/* For the prober, after an attempt.  Returns whether a handover was waiting for that, and now depends on storage_note_failure(). */
extern bool storage_end_examination(void);

/* The latest error, for the prober. */
typedef struct StorageLead
{
	int sqlstate;
	char message[256];
} StorageLead;

extern bool storage_has_lead(void);
/* Returns false if there has been no error since the last call. */
extern bool storage_take_lead(StorageLead *lead);
/* Returns the database of the file that the error names, or InvalidOid if it names none or a shared one. */
extern Oid storage_database_of(const StorageLead *lead);

/* What the prober can reproduce.  In physical mode it exits after each attempt, so that it keeps nobody from dropping the database. */
typedef struct StorageFault
{
	StorageLead lead;
	bool is_confirmed;
	bool is_truncated; /* later insertions make the blocks readable, but do not bring their rows back */
} StorageFault;

extern void storage_remember_fault(const StorageFault *fault);
extern StorageFault storage_recall_fault(void);
/* Whether the known fault is in the contents of a file, on a disk that works. */
extern bool storage_is_only_damaged(void);

#endif /* PAXOSKV_SHARED_STORAGE_FAULTS_H */
