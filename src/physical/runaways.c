/*
 * runaways.c - stops the transactions that are about to fill a disk of the primary.
 *
 * On a plain server, such a transaction fails and may then give the space back.  But a standby with slightly less room would never get as far
 * as that rollback.  And during an outage of the archive, the statements that began before the refusal go on writing WAL.
 *
 * So whenever another segment's worth of a reserve is gone, the WAL keeper signals all writers.  Only a process itself knows how much it has
 * written, so each decides in its signal handler whether it is meant.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xlog.h"
#include "executor/instrument.h"
#include "miscadmin.h"
#include "storage/proc.h"

#include "physical/disk_space.h"
#include "physical/runaways.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* A transaction that has written less is left alone. */
#define RUNAWAY_BYTES (1024 * 1024)

/* ---------------------------------------------------------------- in the WAL keeper */

static void signal_writers(void)
{
	int apply_procno = (int) pg_atomic_read_u32(&paxos_shared->apply_procno);
	int n = 0;

	for (int i = 0; i < MaxBackends; i++)
	{
		const volatile PGPROC *proc = GetPGProcByNumber(i);
		pid_t pid = proc->procLatch.owner_pid;
		bool writes = TransactionIdIsValid(proc->xid) ||
					  ((proc->statusFlags & PROC_IN_VACUUM) != 0 && disk_refuses_writes());

		if (writes && pid != 0 && i != apply_procno)
			n += sigqueue(pid, SIGINT, (union sigval){0}) == 0;
	}
	if (n > 0)
		ereport(LOG, (errcode(ERRCODE_DISK_FULL),
					  errmsg("paxoskv is canceling large transactions, because a disk is nearly full")));
}

void runaways_watch(void)
{
	static uint64 tolerated = 0;
	uint64 shortage = disk_shortage();

	if (shortage >= tolerated + wal_segment_size)
		signal_writers();
	if (shortage >= tolerated + wal_segment_size || shortage < tolerated)
		tolerated = shortage;
}

/* ---------------------------------------------------------------- in a writer */

static uint64 earlier_bytes = 0;
static volatile sig_atomic_t is_stopped = false;

/* The blocks include new ones, also those of temporary and unlogged tables. */
static uint64 written_bytes(void)
{
	return pgWalUsage.wal_bytes +
		   (uint64) (pgBufferUsage.shared_blks_written + pgBufferUsage.local_blks_written) * BLCKSZ;
}

/* PostgreSQL sends its own signals with kill(). */
bool runaways_ignore_signal(const siginfo_t *sender)
{
	if (sender->si_code != SI_QUEUE)
		return false;
	is_stopped |= written_bytes() >= earlier_bytes + RUNAWAY_BYTES;
	return !is_stopped;
}

/* A cancel request has no effect between two statements. */
void runaways_check_statement(void)
{
	if (is_stopped)
		ereport(ERROR,
				(errcode(ERRCODE_DISK_FULL),
				 errmsg("cannot go on writing in this transaction, because a disk of node %d is nearly full",
						paxoskv_node_id),
				 errhint("Free some space, or enlarge the disk. See paxos_health() for details.")));
}

void runaways_end_transaction(void)
{
	earlier_bytes = written_bytes();
	is_stopped = false;
}
