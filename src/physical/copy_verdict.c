/*
 * copy_verdict.c - what the copy checker has found out about this node's data, for all other processes.
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"

#include "physical/board.h"
#include "physical/copy_verdict.h"
#include "physical/data_files.h"
#include "physical/initial_sizes.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* A clone need not wait for another comparison if the last one ended within this time, or within so many times its own duration. */
#define FRESH_MS 500
#define FRESH_FACTOR 10

#define board (&physical_board->copy)

void copy_verdict_attach(void)
{
	pg_atomic_init_u32(&board->checker_procno, (uint32) NO_PROC);
	pg_atomic_init_u32(&board->is_incomplete, file_exists(INCOMPLETE_FILE));
	pg_atomic_init_u32(&board->is_unchecked, initial_sizes_exist());
	pg_atomic_init_u32(&board->is_wanted, 0);
	pg_atomic_init_u64(&board->fresh_until_ms, 0);
}

bool copy_is_incomplete(void)
{
	return pg_atomic_read_u32(&board->is_incomplete) != 0;
}

bool copy_is_unchecked(void)
{
	return pg_atomic_read_u32(&board->is_unchecked) != 0;
}

void copy_wake_checker(void)
{
	shmem_wake_proc((int) pg_atomic_read_u32(&board->checker_procno));
}

bool copy_is_freshly_checked(void)
{
	if (clock_ms() < pg_atomic_read_u64(&board->fresh_until_ms))
		return true;
	if (pg_atomic_exchange_u32(&board->is_wanted, 1) == 0)
		copy_wake_checker();
	return false;
}

void copy_refuse_if_incomplete(void)
{
	if (copy_is_incomplete())
		ereport(FATAL, (errcode(ERRCODE_DATA_CORRUPTED),
						errmsg("node %d cannot be copied, because it lacks data that another node has",
							   paxoskv_node_id),
						errhint("Connect to another node, and see paxos_health().")));
}

/* ---------------------------------------------------------------- for the copy checker */

bool copy_check_is_wanted(void)
{
	return pg_atomic_read_u32(&board->is_wanted) != 0;
}

void copy_end_wait(uint64 duration_ms)
{
	pg_atomic_write_u64(&board->fresh_until_ms, clock_ms() + Max(FRESH_MS, FRESH_FACTOR * duration_ms));
	pg_atomic_write_u32(&board->is_wanted, 0);
}

void copy_note_checked(void)
{
	pg_atomic_write_u32(&board->is_unchecked, 0);
}

void copy_reread_verdict(void)
{
	if (copy_is_incomplete())
		pg_atomic_write_u32(&board->is_incomplete, file_exists(INCOMPLETE_FILE));
}

/* Replay can hide the loss from later comparisons, so the verdict has to outlast a restart. */
void copy_note_finding(const char *finding)
{
	pg_atomic_write_u32(&board->is_incomplete, 1);
	ereport(WARNING,
			(errcode(ERRCODE_DATA_CORRUPTED), errmsg("this node lacks data that another node has"),
			 errdetail_internal("%s", finding),
			 errhint("Check this node's disks. It serves no reads until it has cloned a primary, which it "
					 "does automatically.")));
	if (symlink(finding, INCOMPLETE_FILE) != 0)
		ereport(FATAL, (errcode_for_file_access(),
						errmsg("could not create symbolic link \"%s\": %m", INCOMPLETE_FILE)));
	fsync_fname(NODE_DIRECTORY, true);
}
