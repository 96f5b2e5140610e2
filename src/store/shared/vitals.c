/*
 * vitals.c - measures this server's disks, process slots and settings for paxos_health().
 */
#include "postgres.h"

#include <sys/statvfs.h>

#include "access/xlog_internal.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/pidfile.h"
#include "utils/varlena.h"

#include "base/state_hash.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/vitals.h"

#define MEASURE_MS 250
#define DISK_LOW_BYTES (UINT64CONST(1) << 30)
/* Jobs such as snapshots can take turns in one slot. */
#define SPARE_WORKER_SLOTS 1

/* A smart shutdown sends workers no signal, but the postmaster announces it in its lock file. */
bool server_is_stopping(void)
{
	FILE *file = AllocateFile("postmaster.pid", "r");
	char line[MAXPGPATH];
	bool found = false;

	if (file == NULL)
		return false;
	for (int number = 1; fgets(line, sizeof(line), file) != NULL; number++)
		found |= number == LOCK_FILE_LINE_PM_STATUS &&
				 strncmp(line, PM_STATUS_STOPPING, strlen(PM_STATUS_STOPPING)) == 0;
	(void) FreeFile(file);
	return found;
}

bool disk_has_less_than(const char *path, uint64 bytes, int divisor)
{
	struct statvfs disk;

	if (statvfs(path, &disk) != 0)
		return errno == EIO;
	return (disk.f_flag & ST_RDONLY) != 0 || (disk.f_files != 0 && disk.f_favail == 0) ||
		   (disk.f_bavail < disk.f_blocks / divisor && (uint64) disk.f_bavail * disk.f_frsize < bytes);
}

static bool is_disk_low(const char *path)
{
	return disk_has_less_than(path, DISK_LOW_BYTES, 10);
}

/* A tablespace that is being created or dropped may have no directory, which does not count. */
static bool is_any_tablespace_low(void)
{
	DIR *directory = AllocateDir("pg_tblspc");
	bool is_low = is_disk_low("base");
	char path[MAXPGPATH];

	for (struct dirent *entry; !is_low && (entry = ReadDirExtended(directory, "pg_tblspc", DEBUG1)) != NULL;)
	{
		snprintf(path, sizeof(path), "pg_tblspc/%s", entry->d_name);
		is_low = entry->d_name[0] != '.' && is_disk_low(path);
	}
	(void) FreeDir(directory);
	return is_low;
}

static bool is_data_disk_low(void)
{
	return is_disk_low(DatabasePath != NULL ? DatabasePath : "base") || is_disk_low(XLOGDIR);
}

/* The server then keeps its old rules, certificate or settings, and could not start again.  Only these messages tell of that. */
static void note_reload(const ErrorData *error)
{
	const char *message = error->message_id;

	if (strcmp(message, "received SIGHUP, reloading configuration files") == 0)
		pg_atomic_write_u32(&paxos_shared->state.vitals.reload, 0);
	else if (error->sqlerrcode == ERRCODE_INVALID_PARAMETER_VALUE ||
			 strstr(message, " was not reloaded") != NULL ||
			 strstr(message, "; no changes were applied") != NULL)
		pg_atomic_write_u32(&paxos_shared->state.vitals.reload, VITAL_RELOAD_FAILED);
}

void vitals_note_error(const ErrorData *error)
{
	if (!IsUnderPostmaster && paxos_shared != NULL && error->message_id != NULL)
		note_reload(error);
	/* Any role can raise this SQLSTATE, so it only prompts a measurement. */
	if (error->sqlerrcode == ERRCODE_DISK_FULL && DatabasePath != NULL && is_data_disk_low())
		(void) pg_atomic_fetch_or_u32(&paxos_shared->state.vitals.measured, VITAL_DATA_DISK_LOW);
}

/*
 * Whether a PGPROC of that free list is in use, except by a parallel worker, which soon gives it back.  PostgreSQL 15 leaves the process ID
 * in a PGPROC at exit, but it does disown the latch.
 */
static bool is_in_use(const PGPROC *process, const void *free_list)
{
	return (const void *) process->procgloballist == free_list && process->procLatch.owner_pid != 0 &&
		   (process->lockGroupLeader == NULL || process->lockGroupLeader == process);
}

static int count_processes(const void *free_list)
{
	int n = 0;

	for (int i = 0; i < MaxBackends; i++)
		n += is_in_use(GetPGProcByNumber(i), free_list);
	return n;
}

static int setting_or_zero(const char *name)
{
	const char *value = GetConfigOption(name, true, false);

	return value != NULL ? (int) strtol(value, NULL, 10) : 0;
}

static uint32 measure_connections(VitalsBoard *board)
{
	int limit = MaxConnections - setting_or_zero("superuser_reserved_connections") -
				setting_or_zero("reserved_connections");
	int used = count_processes(&ProcGlobal->freeProcs);

	pg_atomic_write_u32(&board->connections, (uint32) used);
	pg_atomic_write_u32(&board->connection_limit, (uint32) limit);
	return used >= limit ? VITAL_CONNECTIONS_FULL : used > limit * 9 / 10 ? VITAL_CONNECTIONS_LOW : 0;
}

/* The order of the roles and their quoting do not matter. */
static uint32 hash_relay_roles(void)
{
	uint32 hash = 0;
	List *roles;
	ListCell *cell;

	if (!SplitGUCList(pstrdup(paxoskv_relay_roles), ',', &roles) || roles == NIL)
		return 0;
	foreach (cell, roles)
		hash += (uint32) state_hash_bytes(0, lfirst(cell), (uint32) strlen(lfirst(cell))).low;
	return hash | 1;
}

void vitals_measure(void)
{
	VitalsBoard *board = &paxos_shared->state.vitals;
	char log_directory[MAXPGPATH];
	uint32 vitals;

	if (clock_ms() < pg_atomic_read_u64(&board->measured_ms) + MEASURE_MS)
		return;
	vitals = measure_connections(board);
	paxoskv_settings_log_directory(log_directory);
	if (is_disk_low(log_directory))
		vitals |= VITAL_LOG_DISK_LOW;
	if (is_data_disk_low() || (paxoskv_physical && is_any_tablespace_low()))
		vitals |= VITAL_DATA_DISK_LOW;
	if (max_worker_processes - count_processes(&ProcGlobal->bgworkerFreeProcs) < SPARE_WORKER_SLOTS)
		vitals |= VITAL_WORKER_SLOTS_LOW;
	if (server_is_stopping())
		vitals |= VITAL_STOPPING;
	pg_atomic_write_u32(&board->measured, vitals);
	pg_atomic_write_u32(&board->relay_roles, hash_relay_roles());
	pg_atomic_write_u64(&board->measured_ms, clock_ms());
}

uint64 vitals_ask(void)
{
	StateBoard *board = &paxos_shared->state;
	uint64 now = clock_ms();
	uint64 asked = 0;

	while (asked < now && !pg_atomic_compare_exchange_u64(&board->vitals.asked_ms, &asked, now))
		continue;
	pg_atomic_fetch_add_u64(&board->changes, 1);
	shmem_wake_consensus();
	return now;
}
