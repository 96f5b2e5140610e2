/*
 * storage_faults.c - recognizes the errors that mean a failing disk or corrupt data, and remembers them for a while.
 */
#include "postgres.h"

#include <unistd.h>

#include "common/relpath.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "storage/spin.h"

#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/storage_faults.h"

/* This is longer than monitoring usually waits between two checks. */
#define FAILING_MS 30000
#define SUSPECT_MS (60 * 60 * 1000)
/* A fault that has come back more often is intermittent, so a successful access proves nothing. */
#define REPAIRS_MAX 2
/* On a disk that hangs, the prober never finishes. */
#define EXAMINATION_MAX_MS 5000

/* Any process writes this.  Times are by clock_ms(). */
typedef struct StorageBoard
{
	pg_atomic_uint64 failed_ms;     /* the last failure, or 0 if there was none or it has been repaired */
	pg_atomic_uint64 judged_ms;     /* the last one that is more than an error which awaits the prober */
	pg_atomic_uint64 unexamined_ms; /* the first such error, or 0 */
	pg_atomic_uint32 has_lead;
	slock_t mutex; /* protects the next two */
	StorageLead lead;
	StorageFault fault;
	uint64 repaired_ms; /* only the prober uses these two */
	int n_repairs;
} StorageBoard;

static StorageBoard *board = NULL;

Size storage_board_size(void)
{
	return sizeof(StorageBoard);
}

void storage_board_attach(void)
{
	bool was_failing = access(STORAGE_FAULT_FILE, F_OK) == 0;
	bool found;

	board = ShmemInitStruct("paxoskv storage faults", sizeof(StorageBoard), &found);
	if (found)
		return;
	memset(board, 0, sizeof(StorageBoard));
	pg_atomic_init_u64(&board->failed_ms, was_failing ? clock_ms() : 0);
	pg_atomic_init_u64(&board->judged_ms, 0);
	pg_atomic_init_u64(&board->unexamined_ms, 0);
	pg_atomic_init_u32(&board->has_lead, was_failing);
	SpinLockInit(&board->mutex);
}

/* ---------------------------------------------------------------- the verdict */

void storage_note_failure(void)
{
	pg_atomic_write_u64(&board->failed_ms, clock_ms());
	pg_atomic_write_u64(&board->judged_ms, clock_ms());
}

static void note_unexamined_failure(void)
{
	uint64 none = 0;

	(void) pg_atomic_compare_exchange_u64(&board->unexamined_ms, &none, clock_ms());
	pg_atomic_write_u64(&board->failed_ms, clock_ms());
}

bool storage_end_examination(void)
{
	return pg_atomic_exchange_u64(&board->unexamined_ms, 0) != 0;
}

void storage_note_repair(void)
{
	if (clock_ms() > board->repaired_ms + SUSPECT_MS)
		board->n_repairs = 0;
	board->repaired_ms = clock_ms();
	if (++board->n_repairs > REPAIRS_MAX)
		return;
	pg_atomic_write_u64(&board->failed_ms, 0);
	pg_atomic_write_u64(&board->judged_ms, 0);
}

static bool has_failed_within(uint64 ms)
{
	uint64 failed_ms = pg_atomic_read_u64(&board->failed_ms);

	return failed_ms != 0 && clock_ms() < failed_ms + ms;
}

bool storage_is_failing(void)
{
	return has_failed_within(FAILING_MS);
}

bool storage_demands_handover(void)
{
	uint64 judged_ms = pg_atomic_read_u64(&board->judged_ms);
	uint64 unexamined_ms = pg_atomic_read_u64(&board->unexamined_ms);

	return storage_is_failing() && ((judged_ms != 0 && clock_ms() < judged_ms + FAILING_MS) ||
									(unexamined_ms != 0 && clock_ms() > unexamined_ms + EXAMINATION_MAX_MS));
}

/* ---------------------------------------------------------------- errors */

/*
 * Any role can raise any SQLSTATE and message, but cannot choose the source file that an error names.  This has to be a list, because
 * ordinary SQL can also provoke some of PostgreSQL's own reports of corruption, for example with an index on a function that is wrongly
 * declared immutable.  If that function reads its own table, it even causes a short read in md.c.  A PL/pgSQL variable that outlives its
 * row causes the errors about TOAST chunks.
 */
static const struct
{
	const char *file;
	int sqlstate; /* 0 for any */
	StorageError kind;
	const char *function; /* NULL for any */
} sources[] = {
	{"md.c", ERRCODE_IO_ERROR, STORAGE_CERTAIN, NULL},
	{"md.c", 0, STORAGE_DOUBTFUL, NULL},
	{"fd.c", ERRCODE_IO_ERROR, STORAGE_CERTAIN, NULL},
	{"buffile.c", ERRCODE_IO_ERROR, STORAGE_CERTAIN, NULL},
	{"slru.c", ERRCODE_IO_ERROR, STORAGE_CERTAIN, NULL},
	{"sync.c", ERRCODE_IO_ERROR, STORAGE_CERTAIN, NULL},
	{"xlog.c", ERRCODE_IO_ERROR, STORAGE_CERTAIN, NULL},
	{"relmapper.c", ERRCODE_IO_ERROR, STORAGE_CERTAIN, NULL},
	{"relmapper.c", ERRCODE_UNDEFINED_FILE, STORAGE_CERTAIN, NULL},
	{"relmapper.c", ERRCODE_DATA_CORRUPTED, STORAGE_CERTAIN, NULL},
	{"miscinit.c", 0, STORAGE_CERTAIN, "ValidatePgVersion"},
	{"bufmgr.c", ERRCODE_DATA_CORRUPTED, STORAGE_CERTAIN, NULL},
	{"bufpage.c", ERRCODE_DATA_CORRUPTED, STORAGE_CERTAIN, NULL},
	{"toast_compression.c", ERRCODE_DATA_CORRUPTED, STORAGE_CERTAIN, NULL},
	{"nbtpage.c", ERRCODE_INDEX_CORRUPTED, STORAGE_CERTAIN, "_bt_checkpage"},
	{"hashutil.c", ERRCODE_INDEX_CORRUPTED, STORAGE_CERTAIN, "_hash_checkpage"},
	{"gistutil.c", ERRCODE_INDEX_CORRUPTED, STORAGE_CERTAIN, "gistcheckpage"},
};

/* A lack of space or of file descriptors is no fault of the disk, and a client can cause it. */
StorageError storage_classify(const ErrorData *error)
{
	if (error->elevel < ERROR || error->filename == NULL || error->funcname == NULL ||
		error->message == NULL || ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_INSUFFICIENT_RESOURCES)
		return STORAGE_UNRELATED;
	for (int i = 0; i < (int) lengthof(sources); i++)
		if ((sources[i].sqlstate == 0 || sources[i].sqlstate == error->sqlerrcode) &&
			strcmp(sources[i].file, error->filename) == 0 &&
			(sources[i].function == NULL || strcmp(sources[i].function, error->funcname) == 0))
			return sources[i].kind;
	return STORAGE_UNRELATED;
}

/* Only physical mode replicates the other databases, so otherwise another primary would not help their clients.  The checkpointer works for all. */
static bool serves_other_database(void)
{
	int apply = (int) pg_atomic_read_u32(&paxos_shared->apply_procno);

	return !paxoskv_physical && OidIsValid(MyDatabaseId) &&
		   (apply == NO_PROC || GetPGProcByNumber(apply)->databaseId != MyDatabaseId);
}

/* A login reports a database without its directory like an unknown one, except that its detail has the path. */
static bool lacks_directory(const ErrorData *error)
{
	return paxoskv_physical && error->sqlerrcode == ERRCODE_UNDEFINED_DATABASE && error->filename != NULL &&
		   strcmp(error->filename, "postinit.c") == 0 && error->detail != NULL &&
		   strchr(error->detail, '/') != NULL;
}

void storage_note_error(const ErrorData *error)
{
	bool is_missing = lacks_directory(error);
	StorageError kind = is_missing ? STORAGE_DOUBTFUL : storage_classify(error);

	if (kind == STORAGE_UNRELATED || MyProc == NULL || serves_other_database())
		return;
	if (kind == STORAGE_CERTAIN)
		note_unexamined_failure();
	SpinLockAcquire(&board->mutex);
	board->lead.sqlstate = is_missing ? ERRCODE_UNDEFINED_FILE : error->sqlerrcode;
	strlcpy(board->lead.message, is_missing ? error->detail : error->message, sizeof(board->lead.message));
	SpinLockRelease(&board->mutex);
	pg_atomic_write_u32(&board->has_lead, 1);
}

void storage_note_caught_error(MemoryContext context)
{
	int category = ERRCODE_TO_CATEGORY(geterrcode());
	ErrorData *error;

	if (category != ERRCODE_SYSTEM_ERROR && category != ERRCODE_INTERNAL_ERROR)
		return;
	context = MemoryContextSwitchTo(context);
	error = CopyErrorData();
	storage_note_error(error);
	FreeErrorData(error);
	MemoryContextSwitchTo(context);
}

bool storage_has_lead(void)
{
	return pg_atomic_read_u32(&board->has_lead) != 0;
}

bool storage_take_lead(StorageLead *lead)
{
	if (pg_atomic_exchange_u32(&board->has_lead, 0) == 0)
		return false;
	SpinLockAcquire(&board->mutex);
	*lead = board->lead;
	SpinLockRelease(&board->mutex);
	return true;
}

/* The process that got the error may have been writing out a page of another database, or may have none. */
Oid storage_database_of(const StorageLead *lead)
{
	static const char *const directories[] = {"base/", TABLESPACE_VERSION_DIRECTORY "/"};

	for (int i = 0; i < (int) lengthof(directories); i++)
	{
		const char *path = strstr(lead->message, directories[i]);

		if (path != NULL)
			return atooid(path + strlen(directories[i]));
	}
	return InvalidOid;
}

/* ---------------------------------------------------------------- the confirmed fault */

void storage_remember_fault(const StorageFault *fault)
{
	SpinLockAcquire(&board->mutex);
	board->fault = *fault;
	SpinLockRelease(&board->mutex);
}

StorageFault storage_recall_fault(void)
{
	StorageFault fault;

	SpinLockAcquire(&board->mutex);
	fault = board->fault;
	SpinLockRelease(&board->mutex);
	return fault;
}

bool storage_is_only_damaged(void)
{
	StorageFault fault = storage_recall_fault();

	return fault.is_confirmed &&
		   (fault.lead.sqlstate == ERRCODE_DATA_CORRUPTED || fault.lead.sqlstate == ERRCODE_UNDEFINED_FILE);
}
