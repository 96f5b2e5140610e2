/*
 * large_delete.c - announces a large delete before it is submitted, and keeps other writes out of its range meanwhile (T10).
 *
 * No result depends on any of this.  If it fails, apply deletes the rows itself, and all other commands wait for that.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "pg_compat.h"
#include "store/catalog/caller.h"
#include "store/catalog/kv_scan.h"
#include "store/client/call_stats.h"
#include "store/client/errors.h"
#include "store/client/large_delete.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/delete_board.h"

/* Apply takes about 30 ms to delete this many rows.  Each chunk of a large value counts as one. */
#define LARGE_DELETE_ROWS 20000
#define CHUNK_BYTES 2000
#define PAUSE_MS 100
/* paxosctl gives a node at least a second, and ten more after each message. */
#define FIRST_REPORT_MS 500
#define REPORT_MS 5000

static bool is_large(const struct operation *operation)
{
	KeyRange range = key_range_of_operation(operation);
	Relation table = store_try_open_table("kv"); /* a wait for its lock would have no timeout */
	int64 n_rows = 0;
	KvScan scan;

	if (table == NULL)
		return false;
	kv_scan_begin(&scan, &range, NULL);
	while (n_rows < LARGE_DELETE_ROWS && kv_scan_next(&scan))
		n_rows += 1 + scan.value_length / CHUNK_BYTES;
	kv_scan_end(&scan);
	table_close(table, AccessShareLock);
	return n_rows >= LARGE_DELETE_ROWS;
}

void large_delete_report_progress(void)
{
	static TimestampTz reported = 0;
	TimestampTz begun = GetCurrentStatementStartTimestamp();
	TimestampTz now = GetCurrentTimestamp();

	if (!caller_is_remote() && !TimestampDifferenceExceeds(Max(begun, reported), now,
														   reported < begun ? FIRST_REPORT_MS : REPORT_MS))
		return;
	reported = now;
	ereport(INFO, (errmsg_internal(LARGE_DELETE_PROGRESS)));
}

static void wait_for_deleter(DeletePhase phase)
{
	large_delete_report_progress();
	delete_board_wait(phase);
}

/* Apply ignores an announcement while another delete is being prepared, and two clients can have found none at the same time. */
static void announce(const struct operation *operation, SubmitPreparatory submit)
{
	struct operation announcement = *operation;

	announcement.branch = BRANCH_ELSE;
	do
	{
		DeletePhase phase;

		while ((phase = delete_board_phase()) != DELETE_NONE && !delete_board_is_for(operation))
			wait_for_deleter(phase);
		submit(&announcement, 1);
	} while (delete_board_phase() != DELETE_NONE && !delete_board_is_for(operation));
}

bool large_delete_prepare(const Command *command, SubmitPreparatory submit)
{
	const struct operation *operation = command->operations;
	uint64 begun_ms;
	uint64 until_ms;
	DeletePhase phase;

	if (command->n_operations != 1 || operation->branch != BRANCH_ALWAYS ||
		!delete_board_accepts(operation) || MyBgworkerEntry != NULL || !is_large(operation))
		return false;
	announce(operation, submit);
	begun_ms = clock_ms();
	while ((phase = delete_board_phase()) != DELETE_READY && delete_board_is_for(operation))
		wait_for_deleter(phase);
	/* Other nodes may be a little slower, and their apply would wait for the difference. */
	until_ms = clock_ms() + (clock_ms() - begun_ms) / 4;
	for (; phase == DELETE_READY && request_time_left(until_ms) > 0; large_delete_report_progress())
		request_pause(Min(request_time_left(until_ms), PAUSE_MS), compat_wait_event("PaxoskvLargeDelete"));
	return true;
}

static bool conflicts(const Command *command)
{
	if (command->n_operations == 1 && delete_board_is_for(command->operations))
		return false;
	for (uint32 i = 0; i < command->n_operations; i++)
		if (delete_board_conflicts(&command->operations[i]))
			return true;
	return false;
}

/* The extension's own workers do not wait, because the lease keeper must not (K8). */
void large_delete_wait(const Command *command, uint64 deadline)
{
	DeletePhase phase;

	while ((phase = delete_board_phase()) != DELETE_NONE && MyBgworkerEntry == NULL && conflicts(command))
	{
		if (request_time_left(deadline) > 0)
		{
			delete_board_wait(phase);
			continue;
		}
		call_note_refusal(REFUSAL_TIMEOUT);
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
						errmsg("a large delete did not finish within paxoskv.commit_timeout"),
						errdetail("It covers a key that this command writes. %s",
								  client_explain_refusal(command->request_id_length > 0 ? REFUSED_ATTEMPT
																						: REFUSED_COMMAND)),
						errhint("Retry the call.")));
	}
}

/* Gets are let through, because a read across shards can consist of them. */
bool large_delete_excludes(const Command *part)
{
	KeyRange range = delete_board_range();

	for (uint32 i = 0; i < part->n_operations && delete_board_phase() != DELETE_NONE; i++)
		if (part->operations[i].kind != OPERATION_GET && operation_meets_range(&part->operations[i], &range))
			return true;
	return false;
}
