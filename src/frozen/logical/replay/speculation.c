/*
 * speculation.c - replays the leading parts of a large transaction while it is still running on the primary (M47).
 *
 * The replay worker does this when it would otherwise be idle, and apply replays the small transactions that commit meanwhile.  The
 * work may be for a transaction that never commits, so it must hold up nothing, and its errors mean nothing.  In any doubt it is
 * rolled back, and the parts are replayed from the queue after COMMIT.
 */
#include "postgres.h"

#include "access/table.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

#include "frozen/logical/board.h"
#include "frozen/logical/replay/parts.h"
#include "frozen/logical/replay/speculation.h"
#include "store/client/relation_locks.h"
#include "store/shared/clock.h"

#define POLL_MS 10
/* For a single step, including any wait for a lock. */
#define STEP_TIMEOUT_MS 500
/* An open transaction keeps VACUUM from removing dead rows. */
#define IDLE_TIMEOUT_MS 60000
/* A rollback leaves dead rows behind.  These limit their amount, and the share of the time that can go into making them. */
#define BYTES_MAX (UINT64CONST(256) << 20)
#define BACKOFF_FACTOR 10

typedef struct Speculation
{
	StepReplay *replay;
	void (*on_poll)(void);
	Relation queue;
	uint64 term;
	uint64 part_slot; /* of the last part that was read, or 0 */
	uint64 seen_slot; /* of the last one that has arrived, which is further during a pause */
	uint64 next_slot; /* where to look for its successor */
	uint64 bytes;
	uint64 polled_ms;
	bool is_paused;      /* all further steps have to wait for COMMIT */
	StringInfoData held; /* those of them that have been cut already */
} Speculation;

static bool is_active = false;
static uint64 tried_slot = 0;
static uint64 work_ms = 0;
static uint64 retry_ms = 0;

bool speculation_is_due(void)
{
	return pg_atomic_read_u64(&logical_board->begun_slot) != tried_slot && clock_ms() >= retry_ms;
}

static void poll_conditions(Speculation *speculation)
{
	if (pg_atomic_read_u64(&primary_board->term) != speculation->term || primary_cannot_replay())
		elog(ERROR, "the term has ended, or this node needs a snapshot");
	if (blockers_have_waiters())
		elog(ERROR, "another process is waiting for a lock");
	speculation->is_paused |= primary_has_backlog() || speculation->bytes >= BYTES_MAX;
	speculation->polled_ms = clock_ms();
	speculation->on_poll();
}

/* Other steps can have effects that a rollback does not undo, as on a sequence, or take locks that everybody needs. */
static bool may_run_ahead(enum step_kind kind, const char *payload, uint32 length)
{
	/* Waiting for this lock would block new readers, and could cancel old ones. */
	if (kind == STEP_EMPTY)
	{
		List *fields = step_fields(payload, length, 2);

		replay_leave_table();
		return ConditionalLockRelationOid(replay_find_relation(linitial(fields), lsecond(fields), NoLock),
										  AccessExclusiveLock);
	}
	return kind == STEP_TABLE || kind == STEP_INSERT || kind == STEP_UPDATE || kind == STEP_DELETE;
}

static void visit_step(void *argument, enum step_kind kind, const char *payload, uint32 length)
{
	Speculation *speculation = argument;
	uint64 elapsed_ms = clock_ms() - speculation->polled_ms;

	if (elapsed_ms >= POLL_MS)
	{
		work_ms += elapsed_ms;
		poll_conditions(speculation);
		enable_timeout_after(STATEMENT_TIMEOUT, STEP_TIMEOUT_MS);
	}
	speculation->bytes += length;
	speculation->is_paused = speculation->is_paused || !may_run_ahead(kind, payload, length);
	if (speculation->is_paused)
		appendBinaryStringInfo(&speculation->held, payload - STEP_HEADER_BYTES, STEP_HEADER_BYTES + length);
	else
		replay_step(speculation->replay, kind, payload, length);
}

/* Returns false if the next part has not arrived. */
static bool replay_next_part(Speculation *speculation)
{
	Snapshot snapshot = RegisterSnapshot(GetLatestSnapshot());
	QueueScan scan = replay_queue_scan(speculation->queue, speculation->next_slot, snapshot);
	bool is_found = false;
	QueuedPart part;

	while (!is_found && replay_queue_next(&scan, &part) && !part.is_last)
	{
		speculation->next_slot = part.slot + 1;
		is_found = part.previous == speculation->seen_slot && part.term == speculation->term;
	}
	if (is_found)
		speculation->seen_slot = part.slot;
	if (is_found && !speculation->is_paused)
	{
		replay_refresh_snapshot();
		enable_timeout_after(STATEMENT_TIMEOUT, STEP_TIMEOUT_MS);
		parts_cut_one(&part, &speculation->replay->pending, visit_step, speculation);
		replay_stop_timer();
		speculation->part_slot = part.slot;
	}
	replay_queue_end(&scan);
	UnregisterSnapshot(snapshot);
	return is_found;
}

static void follow_parts(Speculation *speculation)
{
	uint64 active_ms = clock_ms();

	while (!primary_has_backlog())
	{
		CHECK_FOR_INTERRUPTS();
		poll_conditions(speculation);
		if (replay_next_part(speculation))
			active_ms = clock_ms();
		else if (speculation->part_slot == 0)
			return;
		else if (clock_ms() >= active_ms + IDLE_TIMEOUT_MS)
			elog(ERROR, "the transaction has not ended in time");
		else
		{
			(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, POLL_MS,
							 compat_wait_event("PaxoskvReplay"));
			ResetLatch(MyLatch);
		}
	}
}

uint64 speculation_run(StepReplay *replay, void (*on_poll)(void))
{
	Speculation speculation = {.replay = replay,
							   .on_poll = on_poll,
							   .term = pg_atomic_read_u64(&primary_board->term),
							   .next_slot = pg_atomic_read_u64(&logical_board->begun_slot)};

	Assert(replay->pending.len == 0);
	is_active = true;
	tried_slot = speculation.next_slot;
	work_ms = 0;
	pgstat_report_activity(STATE_RUNNING, "replaying a transaction ahead of its commit");
	initStringInfo(&speculation.held);
	speculation.queue = replay_queue_open(RowExclusiveLock);
	follow_parts(&speculation);
	table_close(speculation.queue, NoLock);
	appendBinaryStringInfo(&speculation.held, replay->pending.data, replay->pending.len);
	replay->pending = speculation.held;
	return speculation.part_slot;
}

bool speculation_end(const ErrorData *error)
{
	bool was_active = is_active;

	is_active = false;
	if (was_active && error != NULL)
	{
		replay_stop_timer();
		if (error->sqlerrcode == ERRCODE_QUERY_CANCELED)
			work_ms += STEP_TIMEOUT_MS;
		retry_ms = clock_ms() + BACKOFF_FACTOR * work_ms;
		elog(DEBUG1, "paxoskv has rolled back a speculative replay: %s", error->message);
	}
	return was_active;
}
