/*
 * range_deleter.c - the process that deletes the rows of a large range ahead of its command, and then applies that command (T10).
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/snapmgr.h"

#include "store/apply/events.h"
#include "store/apply/large_delete.h"
#include "store/apply/worker.h"
#include "store/catalog/kv_scan.h"
#include "store/shared/injection.h"
#include "store/shared/workers.h"

/* Lets a run of conflicting writes pass before the deleter starts over. */
#define SETTLE_US 20000
/* With this command ID, the deleter's own snapshots still see the rows.  The command then finds the table as apply would. */
#define LAST_COMMAND_ID (InvalidCommandId - 1)

/* The board's phase is one that only this process can end. */
static bool has_board = false;

static void delete_rows(void)
{
	KeyRange range = delete_board_range();
	KvScan scan;

	delete_handover->usage = (Usage){0};
	delete_handover->sum = (struct state_hash){0};
	delete_handover->is_taken = false;
	kv_scan_begin(&scan, &range, GetActiveSnapshot());
	while (delete_board_phase() == DELETE_RUNNING && kv_scan_next(&scan))
	{
		TM_FailureData failure;

		delete_handover->sum = state_hash_add(delete_handover->sum, kv_hash_of(scan.columns[KV_HASH - 1]));
		delete_handover->usage.keys++;
		delete_handover->usage.bytes += (int64) scan.key_length + scan.value_length;
		if (table_tuple_delete(scan.table, &scan.place, LAST_COMMAND_ID, GetActiveSnapshot(), InvalidSnapshot,
							   true, &failure, false) != TM_Ok)
			elog(ERROR, "a row of the store was changed concurrently");
	}
	kv_scan_end(&scan);
}

/* The client waits for its own node and a quarter longer, and that node may be slower than this one. */
static bool wait_for_command(uint64 took_ms)
{
	uint64 until = clock_ms() + Max(large_delete_patience_ms(), took_ms);

	while (delete_board_phase() == DELETE_READY)
		if (clock_ms() < until)
			delete_board_wait(DELETE_READY);
		else
			(void) delete_board_move(DELETE_READY, DELETE_YIELDING);
	return delete_board_phase() == DELETE_APPLYING;
}

/* Returns false if the command has no effect after all, as when its request ID was used before. */
static bool apply_command(void)
{
	ApplyEntry entry = {.slot = delete_handover->slot,
						.entry = {delete_handover->entry, delete_handover->length}};

	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	store_prepare();
	SPI_finish();
	events_begin();
	delete_handover->state.policy_generation = delete_handover->state.shards_generation = 0;
	(void) apply_fold(&entry, 1, 0, &delete_handover->state, &delete_handover->result, CurrentMemoryContext);
	store_write_state(&delete_handover->state);
	PopActiveSnapshot();
	return delete_handover->is_taken;
}

static void leave_board(DeletePhase to)
{
	while (has_board && !delete_board_move(delete_board_phase(), to))
		continue;
	has_board = false;
}

static void run_transaction(void)
{
	uint64 begun_ms = clock_ms();

	worker_begin_transaction("deleting a range of keys");
	LockRelationOid(store_relation_id("kv"), RowExclusiveLock);
	PushActiveSnapshot(GetTransactionSnapshot());
	delete_rows();
	PopActiveSnapshot();
	injection_point("rows_deleted");
	if (!delete_board_move(DELETE_RUNNING, DELETE_READY) || !wait_for_command(clock_ms() - begun_ms) ||
		!apply_command())
	{
		AbortCurrentTransaction();
		worker_is_idle();
		leave_board(delete_board_phase() == DELETE_YIELDING ? DELETE_HELD : DELETE_NONE);
		return;
	}
	injection_point("delete_uncommitted");
	/* If this process exited between the commit and DELETE_APPLIED, apply would assume a rollback. */
	HOLD_INTERRUPTS();
	worker_end_transaction();
	delete_handover->commit_end = XactLastCommitEnd;
	leave_board(DELETE_APPLIED);
	RESUME_INTERRUPTS();
}

static void leave_at_exit(int code, Datum argument)
{
	leave_board(DELETE_NONE);
}

/* Exit callbacks run in reverse order, so this one follows the rollback, which the connection registers. */
static void register_exit(Datum argument)
{
	before_shmem_exit(leave_at_exit, (Datum) 0);
}

/* An error ends the process, and apply then deletes the rows itself. */
void paxoskv_range_deleter_main(Datum arg)
{
	DeletePhase phase;

	worker_start(register_exit);
	apply_override_settings();
	pqsignal(SIGHUP, SignalHandlerForConfigReload); /* for the injection points */
	while ((phase = delete_board_phase()) == DELETE_HELD || phase == DELETE_OPEN)
	{
		if (!(has_board = delete_board_move(DELETE_OPEN, DELETE_RUNNING)))
		{
			delete_board_wait(phase);
			continue;
		}
		run_transaction();
		pg_usleep(SETTLE_US);
	}
	proc_exit(0);
}
